/* partition_list: see the header. Must keep the order of the request. */
#include "frontd/kafka/core/partition_list.h"

struct partition *partitions_add(struct kafka_call *call, struct partitions *self,
                                 struct span topic, int64_t index)
{
    const struct catalog_stream *stream = NULL;
    struct partition *partition = KAFKA_NEW(call, 1, struct partition);
    *partition = (struct partition){.topic = topic, .index = index, .offset = -1};
    partition->error = self->sees_all ? kafka_find_any_partition(call, topic, index, &stream)
                                      : kafka_find_partition(call, topic, index, &stream);
    if (partition->error == 0) {
        partition->stream = kafka_keep(call, stream->name);
        partition->id = stream->id;
    }
    *(self->last != NULL ? &self->last->next : &self->first) = partition;
    self->last = partition;
    return partition;
}

void partitions_add_stream(struct kafka_call *call, struct partitions *self,
                           const struct catalog_stream *stream)
{
    struct span topic;
    int64_t index = kafka_topic_of(stream, &topic);
    struct partition *partition = partitions_add(call, self, kafka_keep(call, topic), index);
    if (partition->error != 0) {
        partition->error = 0;
        partition->stream = kafka_keep(call, stream->name);
        partition->id = stream->id;
    }
}

void partitions_check(const struct kafka_call *call, struct partitions *self, enum kafka_need need,
                      struct span group)
{
    for (struct partition *each = self->first; each != NULL; each = each->next) {
        if (each->error == 0 && !kafka_allows_in(call, need, each->stream, group)) {
            each->error = KAFKA_TOPIC_AUTHORIZATION_FAILED;
        }
    }
}

void partitions_add_all(struct kafka_call *call, struct partitions *self)
{
    for (const struct catalog_stream *first = kafka_next_topic(call, span_of("")); first != NULL;
         first = kafka_next_topic(call, first->name)) {
        struct span topic = kafka_keep(call, kafka_topic_name(first));
        for (int64_t i = 0, count = kafka_partition_count(first); i < count; i++) {
            (void) partitions_add(call, self, topic, i);
        }
    }
}

bool partitions_read(struct kafka_call *call, struct partitions *self, partition_read_fn *read)
{
    struct kafka_in *in = &call->in;
    int64_t topics = 0;
    KAFKA_READ(in, GET(ARRAY, &topics));
    for (int64_t i = 0; i < topics && !in->is_bad; i++) {
        struct span topic = {0};
        int64_t count = 0;
        KAFKA_READ(in, GET_BYTES(STRING, &topic), GET(ARRAY, &count));
        for (int64_t j = 0; j < count && !in->is_bad; j++) {
            int64_t index = 0;
            KAFKA_READ(in, GET(I32, &index));
            struct partition *partition = partitions_add(call, self, topic, index);
            if (read != NULL) {
                read(in, partition);
            }
        }
        KAFKA_READ(in, SKIP(TAGS));
    }
    return topics >= 0;
}

void partitions_write(struct kafka_out *out, const struct partitions *self,
                      partition_write_fn *write)
{
    size_t begin = kafka_begin_array(out);
    int64_t topics = 0;
    for (const struct partition *each = self->first; each != NULL; topics++) {
        const struct partition *end = each;
        int64_t count = 0;
        for (; end != NULL && span_equal(end->topic, each->topic); end = end->next) {
            count++;
        }
        KAFKA_WRITE(out, PUT_BYTES(STRING, each->topic), PUT(ARRAY, count));
        for (; each != end; each = each->next) {
            KAFKA_WRITE(out, PUT(I32, each->index));
            write(out, each);
            KAFKA_WRITE(out, PUT_TAGS());
        }
        KAFKA_WRITE(out, PUT_TAGS());
    }
    kafka_end_array(out, begin, topics);
}

void partition_write_error(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I16, partition->error));
}

void partition_write_outcome(struct kafka_out *out, const struct partition *partition)
{
    KAFKA_WRITE(out, PUT(I16, partition->error), PUT_BYTES(NULLABLE, partition->message));
}

const struct catalog_stream *partition_stream(const struct kafka_call *call,
                                              const struct partition *partition)
{
    return catalog_find_stream(call->frontd->catalog, call->session->namespace_, partition->stream);
}
