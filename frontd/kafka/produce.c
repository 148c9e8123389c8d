/* produce: each batch becomes one atomic Publish, which is durable whatever `acks` says. The stream
 * recognises the repeats of an idempotent producer, so nothing is kept here. Must never report an
 * offset for a batch that failed. */
#include "frontd/kafka/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/kafka/partitions.h"
#include "frontd/kafka/records.h"

enum {
    /* After so many bytes of records, a request goes on only when they are stored. So compression
     * cannot make a small request use much memory, or much time in one turn. */
    STEP_BYTES = 8 << 20,
    STARTS_MAX = 16384,
};

struct produce {
    struct kafka_partitions partitions;
    size_t next;
    int64_t acks;
};

/* --- idempotent producers --- */

void kafka_init_producer_id(struct kafka_call *call)
{
    struct span transaction = {0};
    KAFKA_READ(&call->in, GET_BYTES(NULLABLE, &transaction));
    enum kafka_error error = transaction.size != 0 ? KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED
                             : open_call_of(call)->client->login != LOGIN_ASKED
                                 ? KAFKA_CLUSTER_AUTHORIZATION_FAILED
                                 : KAFKA_OK;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, error),
                PUT(I64, error == KAFKA_OK ? (int64_t) (entropy_u64() >> 1) : -1),
                PUT(I16, error == KAFKA_OK ? 0 : -1));
    kafka_reply(call);
}

/* The same on all nodes and in all releases. IDs are random, so they need no more mixing. */
static uint64_t producer_of(const struct kafka_batch *batch)
{
    return ((uint64_t) batch->producer + (uint64_t) batch->epoch * UINT64_C(0x9e3779b97f4a7c15)) |
           UINT64_C(1) << 63;
}

/* The number of a publish, from the sequence that follows it. Sequences wrap to 0, which is no
 * number. */
static uint64_t number_of(int64_t next_sequence)
{
    return ((uint64_t) (next_sequence - 1) & INT32_MAX) + 1;
}

/* A stream that does not know the producer takes only its oldest open batch. A failed batch is
 * still open: the client repeats it, but may send later ones before it reads the error. So `starts`
 * has the first sequence that was not followed by a success. Is that this batch? */
static bool is_start(struct kafka_client *client, struct kafka_partition *partition,
                     const struct kafka_batch *batch)
{
    uintptr_t number = (uintptr_t) number_of(batch->sequence);
    if (client->starts == NULL || hash64_count(client->starts) == STARTS_MAX) {
        hash64_destroy(&client->starts);
        client->starts = hash64_new();
    }
    partition->start_key =
        hash_bytes(partition->topic, producer_of(batch)) + (uint64_t) partition->index;
    uintptr_t start = (uintptr_t) hash64_get(client->starts, partition->start_key);
    if (start == 0) {
        (void) hash64_put(client->starts, partition->start_key, (void *) number); /* it was new */
    }
    return start == 0 || start == number;
}

static void append_numbers(struct kafka_call *call, struct kafka_partition *partition,
                           const struct kafka_batch *batch)
{
    struct buf *body = &call->kafka->scratch;
    uint64_t after = number_of(batch->sequence);
    uint64_t number = number_of(batch->sequence + batch->count);
    bool is_oldest = is_start(open_call_of(call)->client, partition, batch);
    pb_append_fixed64(body, PUBLISH__PRODUCER, producer_of(batch));
    pb_append_varint(body, PUBLISH__NUMBER, number);
    pb_append_varint(body, PUBLISH__OLDEST, is_oldest ? number : after);
    pb_append_varint(body, PUBLISH__AFTER, after);
}

/* --- Produce --- */

static void on_published(struct kafka_call *call, void *ud, const struct kafka_answer *answer)
{
    struct kafka_partition *partition = ud;
    struct hash64 *starts = open_call_of(call)->client->starts;
    partition->problem = kafka_keep(call, answer->detail);
    partition->error = answer->error == ERR_WRONG_OFFSET ? KAFKA_OUT_OF_ORDER_SEQUENCE_NUMBER
                                                         : kafka_error_of(answer->error);
    if (answer->error == 0) {
        partition->offset = (int64_t) pb_find_varint(answer->body, PUBLISH_OK__BASE_OFFSET) - 1;
        *call->kafka->produced += pb_find_varint(answer->body, PUBLISH_OK__COUNT);
    }
    if (answer->error == 0 && starts != NULL) {
        (void) hash64_remove(starts, partition->start_key); /* holds a number */
    }
}

/* Returns how many bytes it has worked on. */
static size_t publish(struct kafka_call *call, struct kafka_partition *partition)
{
    const struct produce *self = call->state;
    struct kafka *kafka = call->kafka;
    struct buf *body = &kafka->scratch;
    size_t size_max = call->frontd->settings->batch_bytes_max;
    struct kafka_batch batch;
    if (self->acks < -1 || self->acks > 1) {
        partition->error = KAFKA_INVALID_REQUIRED_ACKS;
        return 0;
    }
    bool exists = kafka_partition_begin(&self->partitions, call, partition) != NULL;
    if (!exists && partition->error != KAFKA_UNKNOWN_TOPIC_OR_PARTITION) {
        return 0;
    }
    /* The batch for an unknown topic is read, too: it comes again, and is the producer's start. */
    if (!exists) {
        buf_reset(body);
    }
    buf_reset(&kafka->plain);
    size_t begin = pb_begin(body, PUBLISH__BATCH);
    enum kafka_error error =
        kafka_records_read(partition->records, size_max, &kafka->plain, body, &batch);
    if (error != KAFKA_OK) {
        partition->error = error;
        partition->problem = span_of(batch.problem);
        return size_max;
    }
    pb_end(body, begin);
    if (batch.producer >= 0 && batch.sequence >= 0) {
        append_numbers(call, partition, &batch);
    }
    if (exists) {
        kafka_ask(call, RAILGUN__FRAME__BODY_PUBLISH, buf_span(body), on_published, partition);
    }
    return body->size + kafka->plain.size;
}

static void write_partition(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_WRITE(&call->out, PUT(I16, partition->error), PUT(I64, partition->offset),
                PUT(I64, -1, .since = 2), PUT(I64, -1, .since = 5), PUT(ARRAY, 0, .since = 8),
                PUT_BYTES(NULLABLE, partition->problem, .since = 8));
}

static void produce_reply(struct kafka_call *call)
{
    const struct produce *self = call->state;
    uint64_t failed = 0;
    for (size_t i = 0; i < self->partitions.count; i++) {
        failed += self->partitions.all[i].error != KAFKA_OK;
    }
    *call->kafka->refused += failed;
    kafka_partitions_write(&self->partitions, call, write_partition);
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1));
    /* A client that wants no reply learns of a failure as in Kafka: the connection closes. */
    kafka_call_end(call, self->acks != 0 ? REPLY_READY : failed == 0 ? REPLY_NONE : REPLY_CLOSE);
}

static void produce_step(struct kafka_call *call)
{
    struct produce *self = call->state;
    size_t count = call->in.is_bad ? 0 : self->partitions.count;
    for (size_t bytes = 0; self->next < count && bytes < STEP_BYTES; self->next++) {
        bytes += publish(call, &self->partitions.all[self->next]);
    }
    open_call_of(call)->lets_next_begin = self->next == count && !call->in.is_bad;
    kafka_then(call, self->next == count ? produce_reply : produce_step);
}

static void read_partition(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET_BYTES(BYTES, &partition->records));
}

static void produce_end(struct kafka_call *call)
{
    struct produce *self = call->state;
    mem_free(self->partitions.all);
}

void kafka_produce(struct kafka_call *call)
{
    struct produce *self = call->state = KAFKA_NEW(call, 1, struct produce);
    call->on_end = produce_end;
    open_call_of(call)->is_produce = true;
    KAFKA_READ(&call->in, SKIP(NULLABLE, .since = 3), GET(I16, &self->acks), SKIP(I32));
    kafka_partitions_read(&self->partitions, call, read_partition);
    produce_step(call);
}
