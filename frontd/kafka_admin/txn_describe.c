/* txn_describe: DescribeTransactions and ListTransactions. They only read the table. Must never
 * deny a transaction because of a failure: Flink aborts those that it finds. */
#include "frontd/kafka_admin/private.h"

#include "common/base/clock.h"
#include "common/wire/batch.h"

#include "frontd/session/auth.h"

enum { PRODUCERS_MAX = 1000 }; /* in a filter */

/* Kafka's names: two for each KafkaTxn.State, without and with streams; and one that we lack. */
static const char *const STATES[] = {"Empty",         "PrepareEpochFence", "Ongoing",
                                     "Ongoing",       "CompleteCommit",    "PrepareCommit",
                                     "CompleteAbort", "PrepareAbort",      "Dead"};

struct query {
    int error;
    int64_t count;
    struct span id; /* that is being described */
    /* ListTransactions */
    uint32_t states; /* a bit for each of STATES */
    int64_t *producers;
    int64_t producer_count;
    int64_t duration_ms;
    uint64_t offset;
    struct hash64 *listed; /* a row that changes between two pages is read twice */
    size_t error_at;
    size_t begin;
};

/* A row from before a restore or repair is like none: it has no producer. */
static struct kafka_txn_view row_of(const struct kafka_call *call, struct span id,
                                    const struct gateway_answer *answer, struct span payload)
{
    struct kafka_txn_view row = kafka_txn_view(payload);
    if (!span_equal(row.table_id, read_ok_view(answer->body).stream_id) ||
        row.state > KAFKA_TXN(ABORT) || id.size > TXN_ID_SIZE_MAX) {
        return (struct kafka_txn_view){0};
    }
    if (txn_tables_has_ended(admin_txn_tables(call), id, &row)) {
        row.streams.size = 0;
    }
    return row;
}

static uint32_t state_of(const struct kafka_txn_view *row)
{
    return 2 * row->state + (row->streams.size != 0);
}

/* Returns false if there is nothing to read, or after an error. */
static bool query_read(struct kafka_call *call, kafka_answer_fn *answer)
{
    struct query *self = call->state;
    const struct catalog_stream *table = txn_find_table(call);
    LOCAL_BUF(read);
    if (call->in.is_bad || call->out.bytes.size > ADMIN_REPLY_BYTES) {
        self->error = KAFKA_INVALID_REQUEST;
    } else if (self->error == 0 && table != NULL) {
        txn_table_put_read(&read, table, self->id, self->offset);
        kafka_ask_as_server(call, BODY(READ), buf_span(&read), answer, self);
    } else if (self->error == 0 && !call->is_catalog_confirmed) {
        self->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    return read.size != 0;
}

static struct query *query_new(struct kafka_call *call)
{
    struct query *self = call->state = KAFKA_NEW(call, 1, struct query);
    self->error = txn_check_rights(call, ACCESS_PUB | ACCESS_MANAGE);
    KAFKA_READ(&call->in, GET(ARRAY, &self->count));
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    return self;
}

/* --- DescribeTransactions --- */

static int compare_partitions(const void *left, const void *right)
{
    const struct partition *a = left;
    const struct partition *b = right;
    int order = span_compare(a->topic, b->topic);
    return order != 0 ? order : (int) (a->index - b->index);
}

static void describe_streams(struct kafka_call *call, struct span ids)
{
    struct partition *all = mem_new_array(ids.size / UUID_SIZE + 1, sizeof(*all));
    size_t begin = kafka_begin_array(&call->out);
    size_t count = 0;
    int64_t topics = 0;
    for (size_t at = 0; at + UUID_SIZE <= ids.size; at += UUID_SIZE) {
        const struct catalog_stream *stream =
            catalog_find_stream_id(call->frontd->catalog, span_make(ids.data + at, UUID_SIZE));
        if (stream != NULL && auth_sees(call->session, stream->name)) {
            all[count].index = kafka_partition_of(stream->name, &all[count].topic);
            count++;
        }
    }
    qsort(all, count, sizeof(*all), compare_partitions);
    for (size_t first = 0, i = 0; i < count; first = i, topics++) {
        KAFKA_WRITE(&call->out, PUT_BYTES(STRING, all[first].topic));
        size_t indexes = kafka_begin_array(&call->out);
        for (; i < count && span_equal(all[i].topic, all[first].topic); i++) {
            KAFKA_WRITE(&call->out, PUT(I32, all[i].index));
        }
        kafka_end_array(&call->out, indexes, (int64_t) (i - first));
        KAFKA_WRITE(&call->out, PUT_TAGS());
    }
    kafka_end_array(&call->out, begin, topics);
    mem_free(all);
}

static void describe_row(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct query *self = ud;
    struct span batch = answer->batch;
    struct batch_record record = {0};
    (void) batch_next(&batch, &record); /* without a record, the payload stays empty */
    struct kafka_txn_view row = row_of(call, self->id, answer, record.payload);
    self->error = answer->error != 0 ? KAFKA_COORDINATOR_LOAD_IN_PROGRESS : self->error;
    bool is_missing = self->error == 0 && row.producer == 0;
    KAFKA_WRITE(&call->out, PUT(I16, is_missing ? KAFKA_TRANSACTIONAL_ID_NOT_FOUND : self->error),
                PUT_BYTES(STRING, self->id), PUT_BYTES(STRING, span_of(STATES[state_of(&row)])),
                PUT(I32, (int64_t) row.timeout_ms),
                PUT(I64, row.state != KAFKA_TXN(EMPTY) ? (int64_t) row.began_ms : -1),
                PUT(I64, (int64_t) (row.producer & INT64_MAX)), PUT(I16, row.epoch));
    describe_streams(call, row.streams);
    KAFKA_WRITE(&call->out, PUT_TAGS());
}

static void describe_next(struct kafka_call *call)
{
    struct query *self = call->state;
    if (self->count-- <= 0) {
        kafka_reply(call);
        return;
    }
    KAFKA_READ(&call->in, GET_BYTES(STRING, &self->id));
    if (self->id.size == 0 || self->id.size > TXN_ID_SIZE_MAX || !query_read(call, describe_row)) {
        describe_row(call, self, &(struct gateway_answer){0});
    }
    kafka_then(call, describe_next);
}

void admin_describe_transactions(struct kafka_call *call)
{
    const struct query *self = query_new(call);
    KAFKA_WRITE(&call->out, PUT(ARRAY, self->count > 0 ? self->count : 0));
    kafka_confirm_catalog(call, describe_next);
}

static void producers_write(struct kafka_out *out, const struct partition *partition)
{
    const struct span nothing = {0};
    KAFKA_WRITE(out, PUT(I16, partition->error), PUT_BYTES(NULLABLE, nothing), PUT(ARRAY, 0));
}

/* Flink filters its ListTransactions by these producers. With none, it gets all transactions. */
void admin_describe_producers(struct kafka_call *call)
{
    struct partitions list = {0};
    (void) partitions_read(call, &list, NULL); /* null is like empty */
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    partitions_write(&call->out, &list, producers_write);
    kafka_reply(call);
}

/* --- ListTransactions --- */

static bool list_wants(const struct query *self, const struct kafka_txn_view *row)
{
    uint64_t now_ms = timesource_real_us(timesource_system()) / 1000;
    bool has_producer = self->producer_count <= 0;
    for (int64_t i = 0; i < self->producer_count; i++) {
        has_producer |= self->producers[i] == (int64_t) (row->producer & INT64_MAX);
    }
    return row->producer != 0 && has_producer && (self->states >> state_of(row) & 1) != 0 &&
           (self->duration_ms < 0 || (int64_t) (now_ms - row->began_ms) > self->duration_ms);
}

/* Clients join the lists of all brokers, so each lists only the IDs that it coordinates. */
static void list_page(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct query *self = ud;
    struct span batch = answer->batch;
    for (struct batch_record record; batch_next(&batch, &record) == 1;) {
        struct kafka_txn_view row = row_of(call, record.key, answer, record.payload);
        if (list_wants(self, &row) && groups_is_coordinator(call, record.key) &&
            hash64_put(self->listed, row.producer, self) == NULL) {
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, record.key),
                        PUT(I64, (int64_t) (row.producer & INT64_MAX)),
                        PUT_BYTES(STRING, span_of(STATES[state_of(&row)])), PUT_TAGS());
        }
    }
    self->error = answer->error != 0 ? KAFKA_COORDINATOR_LOAD_IN_PROGRESS : 0;
    self->offset = read_ok_view(answer->body).next_offset;
    if (self->offset < read_ok_view(answer->body).end_offset) {
        (void) query_read(call, list_page); /* the reply waits for it */
    }
}

static void list_reply(struct kafka_call *call)
{
    const struct query *self = call->state;
    kafka_put_number(call->out.bytes.data + self->error_at, 2, self->error);
    kafka_end_array(&call->out, self->begin, (int64_t) hash64_count(self->listed));
    kafka_reply(call);
}

static void list_begin(struct kafka_call *call)
{
    (void) query_read(call, list_page); /* without a table, the list is empty */
    kafka_then(call, list_reply);
}

static void list_end(struct kafka_call *call)
{
    hash64_destroy(&((struct query *) call->state)->listed);
}

void admin_list_transactions(struct kafka_call *call)
{
    struct query *self = query_new(call);
    int64_t unknown = 0;
    self->states = self->count > 0 ? 0 : UINT32_MAX;
    self->duration_ms = -1;
    self->error_at = call->out.bytes.size;
    KAFKA_WRITE(&call->out, PUT(I16, 0));
    size_t begin = kafka_begin_array(&call->out);
    for (struct span name = {0}; self->count > 0; self->count--) {
        uint32_t states = 0;
        KAFKA_READ(&call->in, GET_BYTES(STRING, &name));
        for (size_t i = 0; i < sizeof(STATES) / sizeof(STATES[0]); i++) {
            states |= (uint32_t) span_is(name, STATES[i]) << i;
        }
        self->states |= states;
        if (states == 0) {
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, name));
            unknown++;
        }
    }
    kafka_end_array(&call->out, begin, unknown);
    KAFKA_READ(&call->in, GET(ARRAY, &self->producer_count));
    self->error = self->producer_count > PRODUCERS_MAX ? KAFKA_INVALID_REQUEST : self->error;
    self->producers = KAFKA_NEW(call, self->producer_count, int64_t);
    for (int64_t i = 0; i < self->producer_count; i++) {
        KAFKA_READ(&call->in, GET(I64, &self->producers[i]));
    }
    KAFKA_READ(&call->in, GET(I64, &self->duration_ms, .since = 1));
    self->begin = kafka_begin_array(&call->out);
    self->listed = hash64_new();
    call->on_end = list_end;
    kafka_confirm_catalog(call, list_begin);
}
