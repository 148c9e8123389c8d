/* partition_list: the lists of partitions in requests and replies. They are freed with the call. */
#ifndef FRONTD_KAFKA_CORE_PARTITION_LIST_H
#define FRONTD_KAFKA_CORE_PARTITION_LIST_H

#include "frontd/kafka/core/handlers.h"

struct partition {
    struct partition *next;
    struct span topic;
    int64_t index;
    struct span stream;   /* empty if `error` was set from the start */
    struct uuid id;       /* of that stream */
    struct span group;    /* the native name */
    int64_t offset;       /* Kafka's; -1: none */
    int64_t epoch;        /* the leader epoch of a committed offset; -1: none */
    struct span metadata; /* of a committed offset */
    int64_t lag;          /* of a share group */
    int tries;            /* of a commit */
    int error;
    struct span message; /* of the error; may be null */
    void *state;         /* for the handler, like call->state */
};
struct partitions {
    struct partition *first;
    struct partition *last;
    bool sees_all; /* an ACL for the cluster stands in for the rights to the topics */
};
typedef void partition_read_fn(struct kafka_in *in, struct partition *partition);
typedef void partition_write_fn(struct kafka_out *out, const struct partition *partition);

/* Sets `error` if the user cannot see such a partition. */
struct partition *partitions_add(struct kafka_call *call, struct partitions *self,
                                 struct span topic, int64_t index);
/* Add the partition of this stream, whatever the user may see. */
void partitions_add_stream(struct kafka_call *call, struct partitions *self,
                           const struct catalog_stream *stream);
/* Add all that the user may see. */
void partitions_add_all(struct kafka_call *call, struct partitions *self);
/* Read an array of topics with their partitions. `read` takes what follows a partition's index, and
 * may be NULL. Returns false if the array is null. */
bool partitions_read(struct kafka_call *call, struct partitions *self, partition_read_fn *read);
/* Give an error to those for which the user lacks this right. `group` may be empty. */
void partitions_check(const struct kafka_call *call, struct partitions *self, enum kafka_need need,
                      struct span group);
/* Write such an array. `write` adds what follows the index, without the tags. */
void partitions_write(struct kafka_out *out, const struct partitions *self,
                      partition_write_fn *write);
partition_write_fn partition_write_error;
partition_write_fn partition_write_outcome; /* the error and its message */
/* The stream that has the partition's name now, or NULL. */
const struct catalog_stream *partition_stream(const struct kafka_call *call,
                                              const struct partition *partition);

#endif
