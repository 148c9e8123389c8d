/* convert: checks one batch of a Produce against the rules of its topic, and appends its records
 * to a Publish, packed or plain. No I/O, and no state of the daemon. @thread any */
#ifndef FRONTD_KAFKA_CORE_CONVERT_H
#define FRONTD_KAFKA_CORE_CONVERT_H

#include "frontd/gateway/publish.h"
#include "frontd/kafka/core/records.h"

enum { KAFKA_NAMED_MAX = 1000 }; /* refused records that one reply names */

struct kafka_times {
    uint64_t first_ms;
    uint64_t last_ms; /* UINT64_MAX: all are allowed */
};

struct kafka_rules {
    uint64_t bytes_max;        /* of the batch without compression */
    uint64_t record_bytes_max; /* max.decompressed.message.bytes; UINT64_MAX: none */
    /* Unless it is NULL, the batch must fit `native`, or is refused for this reason. */
    const char *too_large;
    struct batch_limits native;
    struct kafka_times times;
    bool needs_keys;
    bool may_be_old;  /* in format 0 or 1 */
    bool marks_times; /* each record gets `shows_stored_time` */
    bool shows_stored_time;
    bool compresses_anew; /* Kafka would */
    bool may_pack;
    bool sets_timers;
    bool refuses_timers; /* the topic only has the name of a table of timers */
};

struct kafka_conversion {
    struct span sent;
    struct kafka_rules rules;
    struct gateway_publish publish; /* it gets the records, unless there is an error */
    struct uuid stream_id;
    struct kafka_batch batch;
    enum kafka_error error;
    struct buf bad_records; /* the numbers of the first refused ones, as I32 */
    struct buf problem;     /* batch.problem may point to it */
    size_t plain_bytes;     /* the larger of its two forms without compression */
    bool is_packed;
};

/* Returns false if the rules allow more than `room_bytes` without compression, and the batch needs
 * more. Then call it again with more room. */
bool kafka_convert(struct kafka_conversion *self, size_t room_bytes);
void kafka_conversion_release(struct kafka_conversion *self);

#endif
