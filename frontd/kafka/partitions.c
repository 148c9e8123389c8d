/* partitions: see the header. */
#include "frontd/kafka/partitions.h"

#include <assert.h>

#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/kafka/private.h"
#include "frontd/kafka/topics.h"

void kafka_partitions_read(struct kafka_partitions *self, struct kafka_call *call,
                           kafka_partition_fn *read)
{
    struct kafka_in *in = &call->in;
    int64_t topics = 0;
    KAFKA_READ(in, GET(ARRAY, &topics));
    for (; topics > 0 && !in->is_bad; topics--) {
        struct span topic = {0};
        int64_t count = 0;
        KAFKA_READ(in, {.kind = self->has_ids ? KAFKA_UUID : KAFKA_STRING, .to_bytes = &topic},
                   GET(ARRAY, &count));
        for (; count > 0 && !in->is_bad; count--) {
            MEM_GROW(self->all, self->count, self->capacity, 2);
            struct kafka_partition *partition = &self->all[self->count++];
            *partition = (struct kafka_partition){
                .topic = topic, .offset = -1, .time_ms = -1, .first_offset = -1, .end_offset = -1};
            KAFKA_READ(in, GET(I32, &partition->index));
            read(call, partition);
            KAFKA_READ(in, SKIP(TAGS));
        }
        KAFKA_READ(in, SKIP(TAGS));
    }
    kafka_call_count(call, self->capacity * sizeof(*self->all));
}

void kafka_partitions_write(const struct kafka_partitions *self, struct kafka_call *call,
                            kafka_partition_fn *write)
{
    struct kafka_out *out = &call->out;
    int64_t topics = 0;
    for (size_t i = 0; i < self->count; i++) {
        topics += i == 0 || self->all[i].topic.data != self->all[i - 1].topic.data;
    }
    KAFKA_WRITE(out, PUT(ARRAY, topics));
    for (size_t i = 0, end = 0; i < self->count;) {
        struct span topic = self->all[i].topic;
        while (end < self->count && self->all[end].topic.data == topic.data) {
            end++;
        }
        KAFKA_WRITE(out, {.kind = self->has_ids ? KAFKA_UUID : KAFKA_STRING, .bytes = topic},
                    PUT(ARRAY, (int64_t) (end - i)));
        for (; i < end; i++) {
            KAFKA_WRITE(out, PUT(I32, self->all[i].index));
            write(call, &self->all[i]);
            KAFKA_WRITE(out, PUT_TAGS());
        }
        KAFKA_WRITE(out, PUT_TAGS());
    }
}

static_assert(PUBLISH__STREAM == READ__STREAM, "kafka_partition_begin writes both");

const struct catalog_stream *kafka_partition_begin(const struct kafka_partitions *self,
                                                   struct kafka_call *call,
                                                   struct kafka_partition *partition)
{
    const struct catalog_stream *stream = NULL;
    struct span topic = partition->topic;
    if (self->has_ids) {
        stream = kafka_find_topic_id(call, topic);
        if (stream == NULL) {
            partition->error = KAFKA_UNKNOWN_TOPIC_ID;
            return NULL;
        }
        topic = stream->name;
    }
    partition->error = kafka_find_partition(call, topic, partition->index, &stream);
    if (partition->error != KAFKA_OK) {
        return NULL;
    }
    const struct catalog_stream *first =
        partition->index == 0
            ? stream
            : catalog_find_stream(call->frontd->catalog, stream->namespace_, topic);
    partition->has_append_time = kafka_has_append_time(first);
    partition->is_compacted = kafka_is_compacted(first);
    buf_reset(&call->kafka->scratch);
    pb_append_bytes(&call->kafka->scratch, READ__STREAM, stream->name);
    return stream;
}
