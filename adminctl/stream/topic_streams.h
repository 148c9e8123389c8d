/* topic_streams: which streams, living or deleted, belong to one Kafka topic. Several topics may
 * have had the name, and a script may have deleted only partition 0. Asks nobody. */
#ifndef ADMINCTL_STREAM_TOPIC_STREAMS_H
#define ADMINCTL_STREAM_TOPIC_STREAMS_H

#include "common/base/uuid.h"

#define TOPIC_STREAM_LIVES UINT64_MAX

struct topic_stream {
    uint32_t partition;
    uint32_t count; /* in partition 0: the number of partitions; 0: unknown */
    uint64_t created_us;
    uint64_t deleted_us; /* or TOPIC_STREAM_LIVES */
    struct uuid id;
};

/* Zeroed is empty. */
struct topic_streams {
    struct topic_stream *items; /* those of partition 0 come first */
    size_t count;
    size_t first_count;
    size_t capacity;
};

void topic_streams_add(struct topic_streams *self, struct topic_stream stream);
/* Find the partition 0 to which a stream belongs. Returns NULL if that is gone for good. */
const struct topic_stream *topic_streams_owner(const struct topic_streams *self,
                                               const struct topic_stream *stream);

#endif
