/* dead_move: copies a group's dying messages into its dead-letter stream; when a copy is committed,
 * the group's log records it. Each message is moved exactly once: its ID is made of (stream, group,
 * offset, round), so a copy that is appended again after a crash is a duplicate. One batch of a
 * group is in flight at a time. @thread loop
 *
 * A copy has the payload, key and headers of the record, and these headers: rg-dlq-stream,
 * rg-dlq-group, rg-dlq-offset, rg-dlq-ts (µs), rg-dlq-reason, rg-dlq-failed, rg-dlq-attempts, and,
 * if known, rg-dlq-last-error and rg-dlq-consumer. Former headers that begin with rg-dlq- are
 * replaced. The limits on headers do not apply to copies. */
#ifndef LOGD_CONSUMERS_DEAD_MOVE_H
#define LOGD_CONSUMERS_DEAD_MOVE_H

#include "common/base/buf.h"
#include "common/base/uuid.h"
#include "logd/consumers/forward.h"

struct dead_letters;
struct groups;
struct hosted;
struct stream_page;

/* Continue moving messages of this group. Returns the loop time of the next call; UINT64_MAX: after
 * the next event. */
uint64_t deadletter_move(struct groups *groups, struct hosted *hosted, uint64_t now_ms);

/* The log group of the stream with this name in the same namespace; 0: there is none. */
uint64_t deadletter_find_stream(struct groups *groups, struct span name);
/* The name of the stream that holds the copy of a dead letter; empty: it was deleted. Borrowed. */
struct span deadletter_copy_in(struct groups *groups, struct hosted *hosted,
                               const struct dead_letters *letters);

/* Read the copy of a replayed message, with its original offset and time. Returns ERR_NOT_FOUND if
 * it cannot be read, or ERR_AGAIN if it cannot be read yet. */
int deadletter_read_copy(struct groups *groups, struct hosted *hosted, uint64_t offset,
                         struct stream_page *ret_page);

/* --- dead_record.c --- */

/* A Dead.Reason as text: "MAX_FAILED". */
const char *deadletter_reason(uint32_t reason);

/* The origin of a dead letter. */
struct deadletter_origin {
    struct span stream; /* name of the stream */
    struct span group;
    struct span stream_id;   /* the stream's ID as text */
    bool has_kafka_headers;  /* the copies have them beside ours */
    struct span stream_spec; /* these two may note the names that Kafka clients use */
    struct span group_spec;
    struct span note;  /* dlq.note */
    uint64_t key_seed; /* of a restored group: a part of its earlier stream's ID; else 0 */
};
/* Write the ID of a dead letter's copy, at most 128 bytes, to `out`. */
void deadletter_id(const struct deadletter_origin *origin, uint64_t offset, uint32_t round,
                   struct buf *out);
/* Append the copy of a message to `batch`. `record` is the message, or an earlier copy of it, as a
 * batch of one record. `offset` and `ts_us` are those of the message in its stream. */
void deadletter_append(const struct deadletter_origin *origin, const struct dead_letters *letters,
                       uint64_t offset, uint64_t ts_us, struct span record, struct buf *batch);
/* Is this record the copy of the message at `offset`? *ret_ts_us: the original's time. */
bool deadletter_is_copy(const struct deadletter_origin *origin, uint64_t offset, struct span record,
                        uint64_t *ret_ts_us);

/* Find the stream with the copies of these dead letters. The group may have a newer dead-letter
 * stream now. */
struct forward_target deadletter_copies(struct groups *groups, struct hosted *hosted,
                                        const struct dead_letters *letters);

#endif
