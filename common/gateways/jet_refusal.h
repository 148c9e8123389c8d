/* jet_refusal: all refusals of JetStream. Programs decide by the code or by the words, so both are
 * those of nats-server. A *hint* of ours may follow the words. But some programs compare the whole
 * description, so never add a hint where there is none. No I/O. */
#ifndef COMMON_GATEWAYS_JET_REFUSAL_H
#define COMMON_GATEWAYS_JET_REFUSAL_H

#include "common/base/buf.h"

/* Name, err_code, status and words. If the words end with a space, the hint continues them. Rows
 * without words are for reasons of our own. */
#define JET_REFUSALS(X)                                                                            \
    X(JET_BAD_REQUEST, 10003, 400, "")                                                             \
    X(JET_BAD_CHOICE, 10003, 400, "bad request")                                                   \
    X(JET_TOO_FEW_NODES, 10005, 400, "no suitable peers for placement")                            \
    X(JET_NO_SUCCESSOR, 10005, 400, "")                                                            \
    X(JET_UNAVAILABLE, 10008, 503, "JetStream system temporarily unavailable")                     \
    X(JET_NEEDS_CLUSTER, 10010, 503, "JetStream clustering support required")                      \
    X(JET_FIXED_DELIVER_POLICY, 10012, 500, "deliver policy can not be updated")                   \
    X(JET_FIXED_START_SEQUENCE, 10012, 500, "start sequence can not be updated")                   \
    X(JET_FIXED_START_TIME, 10012, 500, "start time can not be updated")                           \
    X(JET_FIXED_ACK_POLICY, 10012, 500, "ack policy can not be updated")                           \
    X(JET_FIXED_REPLAY_POLICY, 10012, 500, "replay policy can not be updated")                     \
    X(JET_STAYS_PULL, 10012, 500, "can not update pull consumer to push based")                    \
    X(JET_STAYS_PUSH, 10012, 500, "can not update push consumer to pull based")                    \
    X(JET_NAME_IN_USE, 10013, 400, "consumer name already in use")                                 \
    X(JET_NO_CONSUMER, 10014, 404, "consumer not found")                                           \
    X(JET_OTHER_DURABLE, 10017, 400,                                                               \
      "consumer name in subject does not match durable name in request")                           \
    X(JET_NOT_DURABLE, 10018, 400,                                                                 \
      "consumer expected to be durable but a durable name was not set")                            \
    X(JET_NOT_EPHEMERAL, 10020, 400,                                                               \
      "consumer expected to be ephemeral but a durable name was set in request")                   \
    X(JET_BAD_JSON, 10025, 400, "invalid JSON")                                                    \
    X(JET_TOO_MANY_CONSUMERS, 10026, 400, "maximum consumers limit reached")                       \
    X(JET_NO_MESSAGE, 10037, 404, "no message found")                                              \
    X(JET_REFUSED, 10052, 500, "")                                                                 \
    X(JET_BAD_SUBJECT, 10052, 500, "invalid subject")                                              \
    X(JET_BAD_STREAM_NAME, 10052, 500,                                                             \
      "stream name is required and can not contain '.', '*', '>', '\\', '/'")                      \
    X(JET_LONG_STREAM_NAME, 10052, 500, "stream name is too long, maximum allowed is 255")         \
    X(JET_LONG_STREAM_DESCRIPTION, 10052, 500,                                                     \
      "stream description is too long, maximum allowed is 4096")                                   \
    X(JET_TOO_MANY_REPLICAS, 10052, 500, "maximum replicas is 5")                                  \
    X(JET_NEW_IS_SEALED, 10052, 500, "stream configuration for create can not be sealed")          \
    X(JET_ROLLUP_NEEDS_PURGE, 10052, 500, "roll-ups require the purge permission")                 \
    X(JET_NEEDS_DISCARD_NEW, 10052, 500,                                                           \
      "discard new per subject requires discard new policy to be set")                             \
    X(JET_NEEDS_SUBJECT_LIMIT, 10052, 500,                                                         \
      "discard new per subject requires max msgs per subject > 0")                                 \
    X(JET_MARKER_NEEDS_TTL, 10052, 500,                                                            \
      "subject delete marker cannot be set if message TTLs are disabled")                          \
    X(JET_MARKER_NEEDS_ROLLUP, 10052, 500,                                                         \
      "subject delete marker cannot be set if roll-ups are disabled")                              \
    X(JET_FIXED_RETENTION, 10052, 500,                                                             \
      "stream configuration update can not change retention policy to/from workqueue")             \
    X(JET_STAYS_SEALED, 10052, 500, "stream configuration update can not unseal a sealed stream")  \
    X(JET_KEEPS_DENY_DELETE, 10052, 500,                                                           \
      "stream configuration update can not cancel deny message deletes")                           \
    X(JET_KEEPS_DENY_PURGE, 10052, 500, "stream configuration update can not cancel deny purge")   \
    X(JET_KEEPS_TTL, 10052, 500, "message TTL status can not be disabled")                         \
    X(JET_KEEPS_SCHEDULES, 10052, 500, "message schedules can not be disabled")                    \
    X(JET_SCHEDULES_NEED_ROLLUP, 10052, 500,                                                       \
      "message scheduling cannot be set if roll-ups are disabled")                                 \
    X(JET_TOO_LARGE, 10054, 400, "message size exceeds maximum allowed")                           \
    X(JET_OTHER_STREAM, 10056, 400, "stream name in subject does not match request")               \
    X(JET_NOTHING_TO_DELETE, 10057, 500, "no message found")                                       \
    X(JET_BEYOND_END, 10057, 500, "stream store EOF")                                              \
    X(JET_DENIES_DELETE, 10057, 500, "message delete not permitted")                               \
    X(JET_STREAM_EXISTS, 10058, 400, "stream name already in use with a different configuration")  \
    X(JET_NO_STREAM, 10059, 404, "stream not found")                                               \
    X(JET_WRONG_STREAM, 10060, 400, "expected stream does not match")                              \
    X(JET_OVERLAP, 10065, 400, "subjects overlap with an existing stream")                         \
    X(JET_CONSUMERS_ABOVE, 10069, 500, "change to limits violates consumers: ")                    \
    X(JET_WRONG_LAST_ID, 10070, 400, "wrong last msg ID: ")                                        \
    X(JET_WRONG_SEQUENCE, 10071, 400, "wrong last sequence: ")                                     \
    X(JET_NOT_CLUSTERED, 10074, 500, "replicas > 1 not supported in non-clustered mode")           \
    X(JET_NOT_STORED, 10077, 503, "")                                                              \
    X(JET_FULL_SUBJECT, 10077, 503, "maximum messages per subject exceeded")                       \
    X(JET_TOO_MANY_MESSAGES, 10077, 503, "maximum messages exceeded")                              \
    X(JET_TOO_MANY_BYTES, 10077, 503, "maximum bytes exceeded")                                    \
    X(JET_DELIVERS_TO_WILDCARD, 10079, 400, "consumer deliver subject has wildcards")              \
    X(JET_PULL_NEEDS_ACKS, 10084, 400,                                                             \
      "consumer in pull mode requires explicit ack policy on workqueue stream")                    \
    X(JET_PULL_WITH_RATE, 10086, 400, "consumer in pull mode can not have rate limit set")         \
    X(JET_BAD_START, 10094, 400, "consumer delivery policy is deliver ")                           \
    X(JET_BAD_SAMPLING, 10095, 400, "failed to parse consumer sampling configuration: ")           \
    X(JET_HEADERS_TOO_LARGE, 10097, 400, "header size exceeds maximum allowed of 64k")             \
    X(JET_QUEUE_NEEDS_ACKS, 10098, 400, "workqueue stream requires explicit ack")                  \
    X(JET_QUEUE_UNFILTERED, 10099, 400,                                                            \
      "multiple non-filtered consumers not allowed on workqueue stream")                           \
    X(JET_QUEUE_OVERLAP, 10100, 400, "filtered consumer not unique on workqueue stream")           \
    X(JET_QUEUE_NEEDS_ALL, 10101, 400, "consumer must be deliver all on workqueue stream")         \
    X(JET_LONG_DESCRIPTION, 10107, 400,                                                            \
      "consumer description is too long, maximum allowed is 4096")                                 \
    X(JET_SEALED, 10109, 400, "invalid operation on sealed stream")                                \
    X(JET_DENIES_PURGE, 10110, 500, "stream purge not permitted")                                  \
    X(JET_MAY_NOT_ROLL_UP, 10111, 500, "")                                                         \
    X(JET_NO_ROLLUP, 10111, 500, "rollup not permitted")                                           \
    X(JET_BAD_ROLLUP, 10111, 500, "rollup value invalid: ")                                        \
    X(JET_BAD_DELIVER_SUBJECT, 10112, 400, "invalid push consumer deliver subject")                \
    X(JET_STREAM_OFFLINE, 10118, 500, "stream is offline")                                         \
    X(JET_CONSUMER_OFFLINE, 10119, 500, "consumer is offline")                                     \
    X(JET_TOO_MANY_PENDING, 10121, 400, "consumer max ack pending exceeds system limit of ")       \
    X(JET_OTHER_FILTER, 10131, 400,                                                                \
      "Consumer create request did not match filtered subject from create subject")                \
    X(JET_NEGATIVE_REPLICAS, 10133, 400, "replicas count cannot be negative")                      \
    X(JET_TWO_FILTERS, 10136, 400,                                                                 \
      "consumer cannot have both FilterSubject and FilterSubjects specified")                      \
    X(JET_FILTER_AND_MORE, 10137, 400,                                                             \
      "consumer with multiple subject filters cannot use subject based API")                       \
    X(JET_FILTERS_OVERLAP, 10138, 400, "consumer subject filters cannot overlap")                  \
    X(JET_EMPTY_FILTER, 10139, 400, "consumer filter in FilterSubjects cannot be empty")           \
    X(JET_CONSUMER_EXISTS, 10148, 400, "consumer already exists")                                  \
    X(JET_NOTHING_TO_UPDATE, 10149, 400, "consumer does not exist")                                \
    X(JET_TOO_LONG_INACTIVE, 10153, 400, "consumer inactive threshold exceeds system limit of ")   \
    X(JET_PEDANTIC, 10157, 400, "pedantic mode: ")                                                 \
    X(JET_PEDANTIC_WINDOW, 10157, 400,                                                             \
      "pedantic mode: duplicate window cannot be bigger than max age")                             \
    X(JET_PEDANTIC_BACKOFF, 10157, 400,                                                            \
      "pedantic mode: first backoff value has to equal batch AckWait")                             \
    X(JET_BAD_TTL, 10165, 400, "invalid per-message TTL")                                          \
    X(JET_NO_TTL, 10166, 400, "per-message TTL is disabled")                                       \
    X(JET_NO_COUNTERS, 10168, 400, "message counters is disabled")                                 \
    X(JET_NO_ATOMIC_BATCHES, 10174, 400, "atomic publish is disabled")                             \
    X(JET_NEGATIVE_BACKOFF, 10184, 400, "consumer backoff needs to be positive")                   \
    X(JET_LEVEL_TOO_LOW, 10185, 412, "JetStream minimum api level required")                       \
    X(JET_NO_SCHEDULES, 10188, 400, "message schedules is disabled")                               \
    X(JET_BAD_SCHEDULE, 10189, 400, "message schedules pattern is invalid")                        \
    X(JET_BAD_SCHEDULE_TARGET, 10190, 400, "message schedules target is invalid")                  \
    X(JET_BAD_SCHEDULE_TTL, 10191, 400, "message schedules invalid per-message TTL")               \
    X(JET_BAD_SCHEDULE_ROLLUP, 10192, 400, "message schedules invalid rollup")                     \
    X(JET_NO_EXPECTED_SEQUENCE, 10193, 400,                                                        \
      "missing sequence for expected last sequence per subject")                                   \
    X(JET_BAD_SCHEDULE_SOURCE, 10203, 400, "message schedules source is invalid")                  \
    X(JET_BAD_RESET, 10204, 400, "invalid reset: ")                                                \
    X(JET_NO_FAST_BATCHES, 10205, 400, "batch publish is disabled")                                \
    X(JET_BAD_SCHEDULER, 10212, 400, "message schedules invalid scheduler")                        \
    X(JET_BAD_SCHEDULE_ZONE, 10223, 400, "message schedules time zone is invalid")

/* These number the rows. To compare one with an answer, use jet_err_code. */
enum jet_refusal {
    JET_ACCEPTED,
#define X(name, err_code, status, words) name,
    JET_REFUSALS(X)
#undef X
};

unsigned jet_err_code(enum jet_refusal refusal);
unsigned jet_status(enum jet_refusal refusal);
/* Append the words and the hint, which may be empty. */
void jet_description_append(struct buf *out, enum jet_refusal refusal, const char *hint);
/* Append a duration as Go writes it. */
void jet_duration_append(struct buf *out, uint64_t ms);

#endif
