/* share_state: the progress of Kafka's share groups, made from the records of its topic
 * __share_group_state. Offsets are Kafka's. No I/O. */
#ifndef COPIER_KAFKA_SHARE_STATE_H
#define COPIER_KAFKA_SHARE_STATE_H

#include "common/base/hash.h"
#include "common/wire/offset_set.h"

/* One group in one partition. */
struct share_state {
    struct buf key;
    struct span group; /* these two point into `key` */
    struct span topic_id;
    int32_t partition;
    int64_t start;          /* its first unfinished offset; negative: it has not begun */
    struct offset_set done; /* the finished offsets above that, each plus 1 */
};

/* Apply the next record to a table of states. An empty value is a tombstone. Returns false if the
 * record is not understood: then no state can be trusted. */
bool share_states_apply(struct hash *states, struct span key, struct span value);
void share_states_destroy(struct hash **states);

#endif
