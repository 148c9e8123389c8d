/* refusals: see the header. Owns the table, which has a row for each error of err.h. */
#include "common/base/refusals.h"

#include "common/base/causes.h"
#include "common/base/err.h"

static const struct {
    int error;
    enum refusal refusal;
} table[] = {
    /* limits: the disk, quotas of bytes and of the rate, memory for keys and IDs, full queues of
     * requests; a stream that is frozen, a copy or on hold */
    {ERR_STORAGE_FULL, REFUSAL_WAITS},
    {ERR_QUOTA, REFUSAL_WAITS},
    {ERR_THROTTLED, REFUSAL_WAITS},
    {ERR_DEDUP_FULL, REFUSAL_WAITS},
    {ERR_OVERLOADED, REFUSAL_WAITS},
    {ERR_READ_ONLY, REFUSAL_WAITS},
    {ERR_PAUSED, REFUSAL_WAITS},
    {ERR_DELAY_FULL, REFUSAL_WAITS},
    {ERR_GROUP_FULL, REFUSAL_WAITS},
    {ERR_BREAKER_OPEN, REFUSAL_WAITS},
    /* faults that pass */
    {ERR_HEARTBEAT_LOST, REFUSAL_WAITS},
    {ERR_GOING_AWAY, REFUSAL_WAITS},
    {ERR_AUTH_EXPIRED, REFUSAL_WAITS},
    {ERR_EPHEMERAL_LOST, REFUSAL_WAITS},
    {ERR_TIMEOUT, REFUSAL_WAITS},
    {ERR_INTERNAL, REFUSAL_WAITS},
    {ERR_RESPONDER_LOST, REFUSAL_WAITS},
    {ERR_NO_RESPONDERS, REFUSAL_WAITS},
    {ERR_RS_TIMEOUT, REFUSAL_WAITS},
    {ERR_NOT_LEADER, REFUSAL_WAITS},
    {ERR_NO_QUORUM, REFUSAL_WAITS},
    {ERR_CORRUPT, REFUSAL_WAITS},
    {ERR_TIER_UNAVAILABLE, REFUSAL_WAITS},
    {ERR_IO, REFUSAL_WAITS},
    {ERR_AGAIN, REFUSAL_WAITS},
    {ERR_CLOSED, REFUSAL_WAITS},
    {ERR_NO_MEMORY, REFUSAL_WAITS},
    {ERR_POISONED, REFUSAL_WAITS},
    {ERR_LOCKED, REFUSAL_WAITS},
    {ERR_EXPIRED, REFUSAL_WAITS},
    {ERR_SUPERSEDED, REFUSAL_WAITS},
    /* the stream has ended */
    {ERR_NOT_FOUND, REFUSAL_GONE},
    {ERR_ENSURE_FIRST, REFUSAL_GONE},
    {ERR_STREAM_CHANGED, REFUSAL_GONE},
    {ERR_STREAM_DELETED, REFUSAL_GONE},
    /* the message or its sender is at fault: size, rights, a fence, a condition */
    {ERR_PROTOCOL, REFUSAL_FAILS},
    {ERR_HELLO_REQUIRED, REFUSAL_FAILS},
    {ERR_UNKNOWN_FRAME, REFUSAL_FAILS},
    {ERR_VERSION, REFUSAL_FAILS},
    {ERR_CHANNEL, REFUSAL_FAILS},
    {ERR_CREDIT_VIOLATION, REFUSAL_FAILS},
    {ERR_DUPLICATE, REFUSAL_FAILS},
    {ERR_ALREADY, REFUSAL_FAILS},
    {ERR_BAD_REQUEST, REFUSAL_FAILS},
    {ERR_AUTH_FAILED, REFUSAL_FAILS},
    {ERR_DENIED, REFUSAL_FAILS},
    {ERR_NOT_DELIVERED, REFUSAL_FAILS},
    {ERR_DUPLICATE_ID, REFUSAL_FAILS},
    {ERR_WRONG_OFFSET, REFUSAL_FAILS},
    {ERR_TOO_LARGE, REFUSAL_FAILS},
    {ERR_OUT_OF_RANGE, REFUSAL_FAILS},
    {ERR_DUPLICATE_MISMATCH, REFUSAL_FAILS},
    {ERR_BAD_CONFIG, REFUSAL_FAILS},
    {ERR_STALE_DELIVERY, REFUSAL_FAILS},
    {ERR_FENCED, REFUSAL_FAILS},
    {ERR_VERSION_CONFLICT, REFUSAL_FAILS},
    {ERR_IMMUTABLE, REFUSAL_FAILS},
    {ERR_DIFFERS, REFUSAL_FAILS},
    {ERR_RS_IN_USE, REFUSAL_FAILS},
    {ERR_RS_CLOSED, REFUSAL_FAILS},
    {ERR_RS_CANCELLED, REFUSAL_FAILS},
    {ERR_UNSUPPORTED, REFUSAL_FAILS},
    {ERR_RESPONDER_FAILED, REFUSAL_FAILS},
    {ERR_INCOMPLETE, REFUSAL_FAILS},
    {ERR_USAGE, REFUSAL_FAILS},
    {ERR_BAD_FORMAT, REFUSAL_FAILS},
    {ERR_WRONG_CLUSTER, REFUSAL_FAILS},
    {ERR_REMOVED, REFUSAL_FAILS},
};

enum refusal refusal_of(int error, struct span detail)
{
    if (error == ERR_QUOTA &&
        (cause_is(CAUSE_FULL_OF_RECORDS, detail) || cause_is(CAUSE_FULL_OF_BYTES, detail))) {
        return REFUSAL_OWN_LIMIT;
    }
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        if (table[i].error == error) {
            return table[i].refusal;
        }
    }
    return REFUSAL_UNKNOWN;
}
