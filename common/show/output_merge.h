/* output_merge: makes one result from those of a topic's partitions.
 * Lists are joined, and each row gains `partition`. Objects become one object with the same
 * members: a sum, the value on which all agree, or null. It gains `partitions`, their number, and
 * the list `by_partition`. In a table, that list has only what differs. As in Kafka, a topic has
 * one ID: that of partition 0. */
#ifndef COMMON_SHOW_OUTPUT_MERGE_H
#define COMMON_SHOW_OUTPUT_MERGE_H

#include "common/show/output.h"

struct output_merge {
    const char *topic;     /* replaces the names of the streams */
    const char *sums;      /* the members that are added up: "records bytes"; may be NULL */
    const char *failed;    /* becomes the member failed_partitions; may be NULL */
    bool is_brief;         /* a table has no by_partition */
    struct output **parts; /* one for each partition, or NULL; they are only read */
    uint32_t count;
};

/* Returns NULL if there is no part. */
struct output *output_merge(const struct output_merge *self);

#endif
