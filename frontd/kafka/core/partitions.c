/* partitions: see the header. */
#include "frontd/kafka/core/partitions.h"

#include <assert.h>

#include "common/base/label.h"

#include "frontd/kafka/core/epochs.h"
#include "frontd/kafka/core/topics.h"

enum {
    PAGE_RECORDS_MAX = 65536,
    REPEATS_MAX = 256, /* a request with more partitions must name each only once */
};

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

static void free_state(struct kafka_call *call)
{
    const struct kafka_partitions *self = call->state;
    mem_free(self->all);
}

struct kafka_partitions *kafka_partitions_for(struct kafka_call *call, kafka_partition_fn *read)
{
    struct kafka_partitions *self = call->state = KAFKA_NEW(call, 1, struct kafka_partitions);
    call->on_end = free_state;
    kafka_partitions_read(self, call, read);
    call->in.is_bad |= self->count > REPEATS_MAX && kafka_partitions_repeat(self);
    return self;
}

/* Move *at to the next topic. Returns how many partitions of this one the reply has. */
static int64_t pass_topic(const struct kafka_partitions *self, size_t *at)
{
    const uint8_t *topic = self->all[*at].topic.data;
    int64_t count = 0;
    for (; *at < self->count && self->all[*at].topic.data == topic; ++*at) {
        count += !self->all[*at].is_left_out;
    }
    return count;
}

void kafka_partitions_write(const struct kafka_partitions *self, struct kafka_call *call,
                            kafka_partition_fn *write)
{
    struct kafka_out *out = &call->out;
    int64_t topics = 0;
    for (size_t end = 0; end < self->count;) {
        topics += pass_topic(self, &end) != 0;
    }
    KAFKA_WRITE(out, PUT(ARRAY, topics));
    for (size_t i = 0, end = 0; i < self->count; i = end) {
        int64_t count = pass_topic(self, &end);
        if (count == 0) {
            continue;
        }
        KAFKA_WRITE(
            out, {.kind = self->has_ids ? KAFKA_UUID : KAFKA_STRING, .bytes = self->all[i].topic},
            PUT(ARRAY, count));
        for (; i < end; i++) {
            if (self->all[i].is_left_out) {
                continue;
            }
            if (self->has_error_first) {
                KAFKA_WRITE(out, PUT(I16, self->all[i].error));
            }
            KAFKA_WRITE(out, PUT(I32, self->all[i].index));
            write(call, &self->all[i]);
            KAFKA_WRITE(out, PUT_TAGS());
        }
        KAFKA_WRITE(out, PUT_TAGS());
    }
}

static void take_settings(struct kafka_partition *partition, const struct catalog_stream *first)
{
    struct span lines = partition->settings =
        gateway_state_of(GATEWAY_STREAM, first->spec).settings;
    struct span type = label_of(lines, "kafka.config.message.timestamp.type");
    struct span first_type = label_of(lines, KAFKA_SETTING_PREFIX KAFKA_NOTE_TIME_TYPE);
    partition->has_mixed_times = first_type.size != 0;
    partition->has_append_time = span_is(first_type.size != 0 ? first_type : type, "LogAppendTime");
    partition->gives_append_time = span_is(type, "LogAppendTime");
    partition->is_compacted =
        (kafka_policy_bits(label_of(lines, "kafka.config.cleanup.policy")) & 1) != 0;
}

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
        topic = kafka_topic_name(stream);
    }
    partition->error = kafka_find_partition(call, topic, partition->index, &stream);
    if (partition->error != KAFKA_OK) {
        return NULL;
    }
    take_settings(partition, partition->index == 0 ? stream : kafka_first_stream(call, topic));
    partition->epoch = kafka_epoch(stream);
    buf_reset(&call->kafka->scratch);
    pb_append_bytes(&call->kafka->scratch, READ__STREAM, stream->name);
    return stream;
}

struct span kafka_partition_read(struct kafka_call *call, const struct kafka_partition *partition,
                                 unsigned at, uint64_t from, uint64_t bytes_max)
{
    struct buf *body = &call->kafka->scratch;
    gateway_put_start(body, READ__START, at, from);
    pb_append_varint(body, READ__TAKES_SKIPS, 1);
    pb_append_varint(body, READ__UNCOMMITTED, !partition->is_committed);
    pb_append_varint(body, READ__MAX_RECORDS, PAGE_RECORDS_MAX);
    pb_append_varint(body, READ__MAX_BYTES, max_u64(bytes_max, 1)); /* at least one record comes */
    return buf_span(body);
}

void kafka_partition_ask(struct kafka_call *call, struct kafka_partition *partition, unsigned at,
                         uint64_t from, uint64_t bytes_max, kafka_answer_fn *answer)
{
    kafka_ask(call, BODY(READ), kafka_partition_read(call, partition, at, from, bytes_max), answer,
              partition);
}

void kafka_partition_ask_ends(struct kafka_call *call, struct kafka_partition *partition,
                              kafka_answer_fn *answer)
{
    struct span read = kafka_partition_read(call, partition, AT(LAST_N), 0, 1);
    if (kafka_may(call, NEED_SEE, read_view(read).stream)) {
        kafka_ask_as_server(call, BODY(READ), read, answer, partition);
    } else {
        kafka_ask(call, BODY(READ), read, answer, partition);
    }
}

int64_t kafka_offset_in(const struct gateway_answer *answer, uint64_t offset)
{
    return answer->error == 0 ? (int64_t) offset - 1 : -1;
}

uint64_t kafka_partition_key(const struct kafka_partition *partition)
{
    return (hash_bytes(partition->topic, 0) + (uint64_t) partition->index) | UINT64_C(1) << 63;
}

bool kafka_partitions_repeat(const struct kafka_partitions *self)
{
    struct hash64 *seen = hash64_new();
    for (size_t i = 0; i < self->count; i++) {
        struct kafka_partition *each = &self->all[i];
        (void) hash64_put(seen, kafka_partition_key(each), each); /* the count tells */
    }
    size_t count = hash64_count(seen);
    hash64_destroy(&seen);
    return count != self->count;
}
