/* topic: finds the partitions of a Kafka topic in the catalogue. Each partition is a stream.
 * A plain stream, and a partition called by its own name, count as topics with one partition. */
#ifndef FRONTD_CATALOG_TOPIC_H
#define FRONTD_CATALOG_TOPIC_H

#include "common/base/name.h"

#include "frontd/catalog/catalog.h"

/* After a topic's name, it names partition 0 alone. */
#define TOPIC_FIRST_SUFFIX "._p0"

/* Valid until the catalogue changes. */
struct topic {
    const struct catalog_stream *first;
    struct span name; /* as Kafka's clients know it */
    uint32_t count;
};

struct topic topic_begun_by(const struct catalog_stream *stream);
/* The name of a partition's stream. It may point into `room`. */
struct span topic_stream_name(const struct topic *self, uint32_t partition,
                              char room[NAME_SIZE_MAX]);
/* NULL: the partition's stream is missing. */
const struct catalog_stream *topic_partition(const struct catalog *catalog,
                                             const struct topic *self, uint32_t partition);
/* The stream that a client's name stands for: NAME for NAME._p0, unless a stream has that name. */
struct span topic_real_name(const struct catalog *catalog, struct span namespace_,
                            struct span name);

#endif
