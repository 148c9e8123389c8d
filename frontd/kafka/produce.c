/* produce: each batch becomes one atomic Publish, which is durable whatever `acks` says. The stream
 * recognises the repeats of an idempotent producer, and producers.h knows its open batches. Must
 * never report an offset for a batch that failed. */
#include "frontd/kafka/private.h"

#include "common/base/label.h"
#include "common/gateways/kafka_size.h"
#include "common/wire/mirror.h"
#include "common/wire/record_size.h"

#include "frontd/kafka/limits.h"
#include "frontd/kafka/old_records.h"
#include "frontd/kafka/partitions.h"
#include "frontd/kafka/records.h"
#include "frontd/kafka/replicas.h"
#include "frontd/kafka/topics.h"
#include "frontd/session/quotas.h"

enum {
    /* After so many bytes of records, a request goes on only when they are stored. So compression
     * cannot make a small request use much memory, or much time in one turn. */
    STEP_BYTES = 8 << 20,
    RETRY_MS = 20, /* while there is no room for a large batch */
};

struct produce {
    struct kafka_partitions partitions;
    size_t next;
    int64_t acks;
    uint64_t bad_records;
    bool must_close;
    bool waits; /* the next batch is large, and has found no room */
    struct wheel_timer timer;
};

/* --- idempotent producers --- */

/* The number of a publish, from the sequence that follows it. Sequences wrap to 0, which is no
 * number. */
static uint64_t number_of(int64_t next_sequence)
{
    return ((uint64_t) (next_sequence - 1) & INT32_MAX) + 1;
}

/* Note an idempotent batch as open. Returns whether it is surely the oldest one: a stream that
 * does not know the producer takes no other. */
static bool open_batch(struct kafka_call *call, struct kafka_partition *partition,
                       const struct kafka_batch *batch)
{
    struct produce *self = call->state;
    struct kafka_client *client = open_call_of(call)->client;
    uint64_t key = hash_bytes(partition->topic, (uint64_t) batch->producer) +
                   (uint64_t) partition->index + ((uint64_t) batch->epoch << 32);
    partition->sequences = (struct kafka_sequences){
        .key = key | UINT64_C(1) << 63,
        .first = (uint32_t) batch->sequence,
        .end = (uint32_t) (batch->sequence + batch->count) & INT32_MAX,
    };
    int result = kafka_producers_open(client, &partition->sequences);
    /* A client that has given up this connection may have stored the batch under a new epoch. */
    self->must_close =
        result < 0 || client->is_ended || client->pauses != kafka_count_pauses(call->kafka);
    return result == 1;
}

static void append_numbers(struct buf *body, const struct kafka_batch *batch, bool is_oldest)
{
    uint64_t after = number_of(batch->sequence);
    uint64_t number = number_of(batch->sequence + batch->count);
    VIEW_WRITE(body, publish, WITH(producer, (uint64_t) batch->producer | UINT64_C(1) << 63),
               WITH(number, (uint64_t) batch->epoch << HOT_EPOCH_SHIFT | number),
               WITH(oldest, is_oldest ? number : after), WITH(after, after),
               .transactional = batch->is_transactional);
}

/* --- Produce --- */

static void on_published(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct publish_ok_view ok = publish_ok_view(answer->body);
    struct kafka_partition *partition = ud;
    partition->problem = kafka_keep(call, answer->detail);
    partition->error = answer->error == ERR_WRONG_OFFSET ? KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER
                       : answer->error == ERR_FENCED && partition->sequences.key != 0
                           ? KAFKA_INVALID_PRODUCER_EPOCH
                           : kafka_error_of(answer->error);
    if (span_is(answer->detail, STREAM_IS_COPY)) { /* retries would hide the reason for minutes */
        partition->error = KAFKA_POLICY_VIOLATION;
    }
    if (answer->error == 0) {
        partition->offset = (int64_t) ok.base_offset - 1;
        partition->first_offset = (int64_t) ok.first_offset - 1;
        *call->kafka->produced += ok.count;
    }
    if (answer->error == 0 && partition->gives_append_time) {
        partition->time_ms = ok.ts_us != 0 ? (int64_t) (ok.ts_us / 1000) : -1;
    }
}

/* Refuse a batch if a record lacks a key or a timestamp that the topic needs. The reply names such
 * records, up to a limit. */
static bool has_valid_records(struct kafka_call *call, struct kafka_partition *partition,
                              struct span batch)
{
    enum { NAMED_MAX = 1000 }; /* in one reply */
    struct produce *self = call->state;
    struct kafka_times times = kafka_allowed_times(partition);
    if (!partition->is_compacted && times.last_ms == UINT64_MAX) {
        return true;
    }
    struct kafka_out list = {.version = call->out.version, .is_flexible = call->out.is_flexible};
    size_t begin = kafka_begin_array(&list);
    struct batch_record record;
    int64_t count = 0;
    for (int64_t i = 0; batch_next(&batch, &record) == 1; i++) {
        bool lacks_key = partition->is_compacted && record.key.data == NULL;
        if (!lacks_key && (!record.has_event_ms || (record.event_ms >= times.first_ms &&
                                                    record.event_ms <= times.last_ms))) {
            continue;
        }
        if (partition->error != KAFKA_INVALID_TIMESTAMP) {
            partition->error = lacks_key ? KAFKA_INVALID_RECORD : KAFKA_INVALID_TIMESTAMP;
            partition->problem =
                span_of(lacks_key ? "with cleanup.policy=compact, each record needs a key"
                                  : "a timestamp is beyond the topic's message.timestamp limits");
        }
        if (self->bad_records++ < NAMED_MAX) {
            KAFKA_WRITE(&list, PUT(I32, i), PUT(NULLABLE, 0), PUT_TAGS());
            count++;
        }
    }
    kafka_end_array(&list, begin, count);
    if (count != 0 && list.version >= 8) {
        partition->bad_records = kafka_keep(call, buf_span(&list.bytes));
    }
    buf_release(&list.bytes);
    return partition->error == KAFKA_OK;
}

/* Every write waits for a majority. A topic may ask for more replicas that are in sync. */
static bool has_replicas(struct kafka_call *call, const struct catalog_stream *stream,
                         struct kafka_partition *partition)
{
    const struct produce *self = call->state;
    uint64_t least = 0;
    if (self->acks == -1 && stream->is_replicated &&
        str_to_u64(label_of(partition->settings, "kafka.config.min.insync.replicas"), &least) ==
            0 &&
        least > 2 && kafka_lacks_replicas(call, stream, least)) {
        partition->error = KAFKA_NOT_ENOUGH_REPLICAS;
        partition->problem = span_of("fewer replicas are in sync than min.insync.replicas");
    }
    return partition->error == KAFKA_OK;
}

/* What Kafka would count for these records; UINT64_MAX: nobody compresses them. */
static uint64_t compressed_size(const struct kafka_call *call,
                                const struct kafka_partition *partition, struct span records)
{
    const struct catalog *catalog = call->frontd->catalog;
    uint64_t sent = call->kafka->plain.size != 0 ? partition->records.size : UINT64_MAX;
    if (catalog_mode(catalog)->level < CLUSTER_LEVEL_SIZES) {
        return UINT64_MAX;
    }
    return kafka_compresses_anew(partition->settings, kafka_records_codec(partition->records))
               ? min_u64(sent, kafka_size_estimate(records))
               : sent;
}

/* Returns the Publish in `scratch`, or a copy in `plain` whose records count `size` bytes. Its
 * batch is `records`, and `begin` is from kafka_begin_sized. */
static struct span with_sizes(struct kafka *kafka, size_t begin, struct span records, uint64_t size,
                              size_t size_max)
{
    enum { TAG_AND_LENGTH = 2 };
    struct span body = buf_span(&kafka->scratch);
    struct buf *out = &kafka->plain;
    if (size >= records.size) {
        return body;
    }
    buf_set(out, span_make(body.data, begin - TAG_AND_LENGTH));
    size_t batch = kafka_begin_sized(out, PUBLISH__BATCH, records.size);
    record_sizes_share(records, size, out);
    kafka_end_sized(out, batch, records.size);
    buf_append(out, span_after(body, (size_t) (records.data - body.data) + records.size));
    return out->size - batch <= size_max ? buf_span(out) : body;
}

/* Returns how many bytes it has worked on. */
static size_t publish(struct kafka_call *call, struct kafka_partition *partition)
{
    struct produce *self = call->state;
    struct kafka *kafka = call->kafka;
    struct buf *body = &kafka->scratch;
    struct kafka_batch batch;
    if (self->acks < -1 || self->acks > 1) {
        partition->error = KAFKA_INVALID_REQUIRED_ACKS;
        return 0;
    }
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    size_t size_max = kafka_unpacked_bytes_max(call->frontd, stream, partition);
    bool is_short = size_max > KAFKA_LARGE_BYTES && !kafka_has_room_for_large(call);
    bool exists = stream != NULL;
    if (!exists && partition->error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return 0;
    }
    /* The batch for an unknown topic is read, too: it comes again, and is the producer's start. */
    if (!exists) {
        buf_reset(body);
    }
    buf_reset(&kafka->plain);
    size_t begin = kafka_begin_sized(body, PUBLISH__BATCH, partition->records.size);
    size_t records_begin = body->size;
    bool is_old = call->in.version < 3 && kafka_records_are_old(partition->records);
    enum kafka_error error = (is_old ? kafka_old_records_read : kafka_records_read)(
        partition->records, is_short ? KAFKA_LARGE_BYTES : size_max, &kafka->plain, body, &batch);
    self->waits = is_short && error == KAFKA_MESSAGE_TOO_LARGE;
    if (self->waits) {
        return 0;
    }
    bool is_idempotent = (batch.producer | batch.epoch | batch.sequence) >= 0 && batch.count > 0;
    bool is_oldest = is_idempotent && open_batch(call, partition, &batch);
    if (error != KAFKA_OK) {
        partition->error = error;
        partition->problem = span_of(batch.problem);
        return size_max;
    }
    if (partition->gives_append_time != partition->has_append_time) {
        kafka_records_mark(body, records_begin, partition->gives_append_time);
    }
    kafka_end_sized(body, begin, partition->records.size);
    if (is_idempotent) {
        append_numbers(body, &batch, is_oldest);
    }
    struct span records = publish_view(buf_span(body)).batch;
    if (exists && !self->must_close && has_replicas(call, stream, partition) &&
        kafka_takes_batch(call->frontd, stream, partition, records) &&
        has_valid_records(call, partition, records)) {
        uint64_t size = compressed_size(call, partition, records);
        kafka_ask(call, BODY(PUBLISH), with_sizes(kafka, begin, records, size, size_max),
                  on_published, partition);
    }
    return body->size + kafka->plain.size;
}

static void write_partition(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_WRITE(&call->out, PUT(I16, kafka_error_for(partition->error, call->in.version < 4)),
                PUT(I64, partition->offset), PUT(I64, partition->time_ms, .since = 2),
                PUT(I64, partition->first_offset, .since = 5));
    buf_append(&call->out.bytes, partition->bad_records);
    KAFKA_WRITE(&call->out,
                PUT(ARRAY, 0, .since = partition->bad_records.size == 0 ? 8 : INT16_MAX),
                PUT_BYTES(NULLABLE, partition->problem, .since = 8));
}

static void produce_reply(struct kafka_call *call)
{
    const struct produce *self = call->state;
    uint64_t failed = 0;
    for (size_t i = 0; i < self->partitions.count; i++) {
        struct kafka_partition *each = &self->partitions.all[i];
        each->error =
            kafka_producers_end(open_call_of(call)->client, &each->sequences, each->error);
        failed += each->error != KAFKA_OK;
    }
    *call->kafka->refused += failed;
    kafka_partitions_write(&self->partitions, call, write_partition);
    KAFKA_WRITE(&call->out, PUT(I32, (int64_t) quotas_wait_ms(call->session), .since = 1));
    /* A client that wants no reply learns of a failure as in Kafka: the connection closes. */
    kafka_call_end(call, self->acks != 0 ? REPLY_READY : failed == 0 ? REPLY_NONE : REPLY_CLOSE);
}

static void produce_step(struct kafka_call *call)
{
    struct produce *self = call->state;
    size_t count = call->in.is_bad ? 0 : self->partitions.count;
    size_t bytes = 0;
    kafka_hold_large(call, 0); /* the last step is stored */
    self->waits = self->waits && !kafka_has_room_for_large(call);
    while (self->next < count && bytes < STEP_BYTES && !self->waits) {
        bytes += publish(call, &self->partitions.all[self->next]);
        self->next += !self->waits;
        if (self->must_close) {
            kafka_call_end(call, REPLY_CLOSE);
            return;
        }
    }
    if (call->kafka->plain.size + call->kafka->scratch.size > STEP_BYTES) { /* such are rare */
        buf_release(&call->kafka->plain);
        buf_release(&call->kafka->scratch);
    }
    kafka_hold_large(call, bytes);
    if (self->waits) {
        loop_timer_start(call->frontd->loop, &self->timer, RETRY_MS);
        return;
    }
    open_call_of(call)->lets_next_begin = self->next == count && !call->in.is_bad;
    kafka_then(call, self->next == count ? produce_reply : produce_step);
}

static void produce_again(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    kafka_then(ud, produce_step);
}

static void read_partition(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET_BYTES(BYTES, &partition->records));
}

static void produce_end(struct kafka_call *call)
{
    struct produce *self = call->state;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    mem_free(self->partitions.all);
}

void kafka_produce(struct kafka_call *call)
{
    struct produce *self = call->state = KAFKA_NEW(call, 1, struct produce);
    wheel_timer_init(&self->timer, produce_again, call);
    call->on_end = produce_end;
    open_call_of(call)->is_produce = true;
    KAFKA_READ(&call->in, SKIP(NULLABLE, .since = 3), GET(I16, &self->acks), SKIP(I32));
    kafka_partitions_read(&self->partitions, call, read_partition);
    produce_step(call);
}
