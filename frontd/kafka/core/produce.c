/* produce: each batch becomes one atomic Publish, which is durable whatever `acks` says. The stream
 * recognises the repeats of an idempotent producer, and producers.h knows its open batches. Must
 * never report an offset for a batch that failed.
 *
 * A request is converted in steps: by the loop if that is quick, else by a worker. A connection has
 * one step at a time, so its batches stay in order. */
#include "frontd/kafka/core/private.h"

#include "common/base/invariant.h"
#include "common/base/label.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/mirror.h"

#include "frontd/kafka/core/limits.h"
#include "frontd/kafka/core/partitions.h"
#include "frontd/kafka/core/records.h"
#include "frontd/kafka/core/replicas.h"
#include "frontd/kafka/core/topics.h"
#include "frontd/session/quotas.h"

enum {
    /* After so many bytes of records, a request goes on only when they are stored. So compression
     * cannot make a small request use much memory, or keep a worker for long. */
    STEP_BYTES = 8 << 20,
    /* Less work than copying so many bytes is not worth waking a worker. */
    QUICK_BYTES = 512 << 10,
    CODEC_COST = 16, /* of a byte that needs a codec, compared with one that is copied */
    ROOM_GROWTH = 4,
    RETRY_MS = 20, /* while there is no room for a large batch */
};

struct step {
    struct kafka_conversion *conversions;
    size_t count;      /* how many it may convert; afterwards, how many it has converted */
    size_t room_bytes; /* for each batch without compression */
    size_t bytes_max;
    bool lacks_room; /* for the next batch */
};

struct produce {
    struct kafka_partitions partitions;
    struct kafka_conversion *conversions; /* one for each partition */
    size_t next;
    struct step step; /* while the pool has `work`, it also has this and the conversions */
    struct work work;
    int64_t acks;
    struct span transactional_id;
    uint64_t bad_records;
    bool must_close;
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

/* The fields by which the stream recognises a repeated or a missing batch. */
static struct publish_view numbers_of(const struct kafka_batch *batch, bool is_oldest)
{
    uint64_t after = number_of(batch->sequence);
    uint64_t number = number_of(batch->sequence + batch->count);
    return (struct publish_view){.producer = (uint64_t) batch->producer | UINT64_C(1) << 63,
                                 .number = (uint64_t) batch->epoch << HOT_EPOCH_SHIFT | number,
                                 .oldest = is_oldest ? number : after,
                                 .after = after,
                                 .transactional = batch->is_transactional};
}

/* May the client write to the request's transaction? The stream checks that the producer has the
 * transactional ID. Without an ID, a batch could enter any transaction, so only an operator without
 * rules may leave the ID out. */
static bool may_transact(const struct kafka_call *call)
{
    const struct produce *self = call->state;
    const struct identity *who = &call->session->who;
    if (self->transactional_id.size == 0) {
        return (who->verbs & ACCESS_OPERATE) != 0 && who->rules == NULL;
    }
    return kafka_allows(call, NEED_TRANSACT, self->transactional_id);
}

/* --- Produce --- */

static void on_published(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    const struct produce *self = call->state;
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
    if (answer->error == ERR_BAD_REQUEST &&
        self->conversions[partition - self->partitions.all].rules.sets_timers) {
        partition->error = KAFKA_INVALID_RECORD;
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

/* The reply names the records that lack a key or a timestamp that the topic needs. */
static void name_bad_records(struct kafka_call *call, struct kafka_partition *partition,
                             struct span numbers)
{
    struct produce *self = call->state;
    struct kafka_in in = {.rest = numbers};
    struct kafka_out list = {.version = call->out.version, .is_flexible = call->out.is_flexible};
    size_t begin = kafka_begin_array(&list);
    int64_t count = 0;
    for (; in.rest.size != 0 && self->bad_records++ < KAFKA_NAMED_MAX; count++) {
        int64_t number = 0;
        KAFKA_READ(&in, GET(I32, &number));
        KAFKA_WRITE(&list, PUT(I32, number), PUT(NULLABLE, 0), PUT_TAGS());
    }
    kafka_end_array(&list, begin, count);
    if (count != 0 && list.version >= 8) {
        partition->bad_records = kafka_keep(call, buf_span(&list.bytes));
    }
    buf_release(&list.bytes);
}

/* Every write waits for a majority. A topic may ask for more replicas that are in sync. */
static void check_replicas(struct kafka_call *call, const struct catalog_stream *stream,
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
}

/* A conversion that gets no rules is left out. */
static bool is_prepared(const struct kafka_conversion *conversion)
{
    return conversion->rules.bytes_max != 0;
}

/* Take from the catalogue all that the conversion needs. Returns its cost, as for QUICK_BYTES. */
static uint64_t prepare(struct kafka_call *call, struct kafka_partition *partition,
                        struct kafka_conversion *conversion)
{
    struct produce *self = call->state;
    if (self->acks < -1 || self->acks > 1) {
        partition->error = KAFKA_INVALID_REQUIRED_ACKS;
        return 0;
    }
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    /* The batch for an unknown topic is read, too: it comes again, and is the producer's start. */
    if (stream == NULL && partition->error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return 0;
    }
    conversion->sent = partition->records;
    conversion->rules = kafka_rules_of(call, stream, partition);
    if (stream != NULL) {
        check_replicas(call, stream, partition);
        conversion->stream_id = stream->id;
        gateway_publish_begin(&conversion->publish, stream->name, partition->records.size);
        kafka_call_count(call, conversion->publish.bytes.size);
    }
    bool is_slow = kafka_records_codec(partition->records) != PACKED_NONE ||
                   conversion->rules.may_be_old || conversion->rules.compresses_anew ||
                   conversion->rules.sets_timers;
    return partition->records.size * (is_slow ? CODEC_COST : 1);
}

/* Send the converted batch to its stream, or set the partition's error. */
static void publish(struct kafka_call *call, struct kafka_partition *partition,
                    struct kafka_conversion *conversion)
{
    const struct produce *self = call->state;
    const struct kafka_batch *batch = &conversion->batch;
    struct publish_view fields = {0};
    if ((batch->producer | batch->epoch | batch->sequence) >= 0 && batch->count > 0) {
        fields = numbers_of(batch, open_batch(call, partition, batch));
    }
    if (partition->error != KAFKA_OK || self->must_close) {
        return;
    }
    if (conversion->error != KAFKA_OK) {
        partition->error = conversion->error;
        partition->problem = kafka_keep(call, span_of(batch->problem));
        name_bad_records(call, partition, buf_span(&conversion->bad_records));
    } else if (batch->is_transactional && !may_transact(call)) {
        partition->error = KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    } else {
        LOCAL_BUF(key);
        if (batch->is_transactional) {
            fields.transaction_id = kafka_txn_key(self->transactional_id, &key);
        }
        kafka_await(call, gateway_publish_ask(&conversion->publish, kafka_inner(call), 0, &fields),
                    &conversion->stream_id, on_published, partition);
    }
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

static void log_unacknowledged(const struct kafka_call *call, const struct kafka_partition *failed)
{
    uint64_t suppressed;
    if (log_limit_pass(&call->kafka->unacknowledged_log, loop_now_ms(call->frontd->loop), 1,
                       &suppressed)) {
        log_warn("records of a Kafka producer with acks=0 were not stored",
                 "address=%s topic=\"%s\" kafka_error=%d detail=\"%s\" suppressed=%" PRIu64
                 " action=\"the connection is closed\"",
                 call->session->address_text, STR_ESCAPE(128, failed->topic), (int) failed->error,
                 STR_ESCAPE(256, failed->problem), suppressed);
    }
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
        if (each->error != KAFKA_OK && self->acks == 0) {
            log_unacknowledged(call, each);
        }
    }
    *call->kafka->refused += failed;
    kafka_partitions_write(&self->partitions, call, write_partition);
    KAFKA_WRITE(&call->out, PUT(I32, (int64_t) quotas_wait_ms(call->session), .since = 1));
    /* A client that wants no reply learns of a failure as in Kafka: the connection closes. */
    kafka_call_end(call, self->acks != 0 ? REPLY_READY : failed == 0 ? REPLY_NONE : REPLY_CLOSE);
}

/* --- steps --- */

/* @thread any */
static void step_run(void *ud)
{
    const struct kafka_call *call = ud;
    struct step *step = &((struct produce *) call->state)->step;
    size_t done = 0;
    for (size_t bytes = 0; done < step->count && bytes < step->bytes_max; done++) {
        struct kafka_conversion *each = &step->conversions[done];
        if (is_prepared(each) && !kafka_convert(each, step->room_bytes)) {
            step->lacks_room = true;
            break;
        }
        bytes += each->plain_bytes;
    }
    step->count = done;
}

static void produce_step(struct kafka_call *call);

static void step_done(void *ud)
{
    struct kafka_call *call = ud;
    struct produce *self = call->state;
    struct kafka_client *client = open_call_of(call)->client;
    size_t bytes = 0;
    size_t largest = 0;
    INVARIANT(client->calls.previous == &open_call_of(call)->of_client);
    self->must_close = conn_state(client->gateway.conn) >= CONN_CLOSING;
    for (size_t i = 0; i < self->step.count && !self->must_close; i++, self->next++) {
        struct kafka_conversion *each = &self->conversions[self->next];
        publish(call, &self->partitions.all[self->next], each);
        kafka_conversion_release(each);
        if (each->error == KAFKA_OK) {
            bytes += each->plain_bytes;
            largest = max_u64(largest, each->plain_bytes);
        }
    }
    kafka_hold_large(call, bytes);
    if (self->must_close) {
        kafka_call_end(call, REPLY_CLOSE);
        return;
    }
    client->batch_room_bytes =
        self->step.lacks_room ? ROOM_GROWTH * self->step.room_bytes
                              : max_u64(largest + largest / 4, client->batch_room_bytes / 16 * 15);
    open_call_of(call)->lets_next_begin = self->next == self->partitions.count;
    kafka_then(call, self->next == self->partitions.count ? produce_reply : produce_step);
}

static void step_begin(struct produce *self, size_t room_bytes, size_t bytes_max)
{
    self->step = (struct step){.conversions = self->conversions + self->next,
                               .count = self->partitions.count - self->next,
                               .room_bytes = room_bytes,
                               .bytes_max = bytes_max};
}

/* Give the next batches to a worker. Only a batch that has proved to be large waits for room. */
static void produce_step(struct kafka_call *call)
{
    struct produce *self = call->state;
    size_t wanted = max_u64(open_call_of(call)->client->batch_room_bytes, KAFKA_LARGE_BYTES);
    kafka_hold_large(call, 0); /* the last step is stored */
    bool has_room = wanted == KAFKA_LARGE_BYTES || kafka_has_room_for_large(call);
    if (!has_room && self->step.lacks_room) {
        loop_timer_start(call->frontd->loop, &self->timer, RETRY_MS);
        return;
    }
    step_begin(self, has_room ? wanted : KAFKA_LARGE_BYTES, STEP_BYTES);
    kafka_hold_large(call, min_u64(self->step.room_bytes, call->frontd->settings->frame_bytes_max));
    if (call->kafka->workers != NULL) {
        workers_add(call->kafka->workers, &self->work);
        loop_expect_pause(call->frontd->loop);
    } else {
        step_run(call);
        step_done(call);
    }
}

static void produce_again(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    kafka_then(ud, produce_step);
}

/* --- the request --- */

static void read_partition(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET_BYTES(BYTES, &partition->records));
}

static void produce_end(struct kafka_call *call)
{
    struct produce *self = call->state;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    if (call->kafka->workers != NULL) {
        workers_cancel(call->kafka->workers, &self->work);
    }
    for (size_t i = self->next; i < self->partitions.count; i++) {
        kafka_conversion_release(&self->conversions[i]);
    }
    mem_free(self->partitions.all);
}

void kafka_produce(struct kafka_call *call)
{
    struct produce *self = call->state = KAFKA_NEW(call, 1, struct produce);
    wheel_timer_init(&self->timer, produce_again, call);
    self->work = (struct work){.run = step_run, .done = step_done, .ud = call};
    call->on_end = produce_end;
    open_call_of(call)->is_produce = true;
    KAFKA_READ(&call->in, GET_BYTES(NULLABLE, &self->transactional_id, .since = 3),
               GET(I16, &self->acks), SKIP(I32));
    kafka_partitions_read(&self->partitions, call, read_partition);
    self->conversions = KAFKA_NEW(call, (int64_t) self->partitions.count, struct kafka_conversion);
    if (call->in.is_bad) {
        kafka_reply(call);
        return;
    }
    uint64_t cost = 0;
    for (size_t i = 0; i < self->partitions.count; i++) {
        cost += prepare(call, &self->partitions.all[i], &self->conversions[i]);
    }
    if (max_u64(cost, open_call_of(call)->client->batch_room_bytes) > QUICK_BYTES) {
        produce_step(call);
    } else {
        step_begin(self, QUICK_BYTES, KAFKA_LARGE_BYTES);
        step_run(call);
        step_done(call);
    }
}
