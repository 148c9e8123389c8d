/* txn_describe: DescribeTransactions and ListTransactions. They only read the table. Must never
 * deny a transaction because of a failure: Flink aborts those that it finds. */
#include "frontd/kafka/txn/transactions.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/wire/batch.h"

#include "frontd/base/pattern.h"
#include "frontd/kafka/groups/groups.h"
#include "frontd/session/auth.h"

/* Kafka's names: two for each KafkaTxn.State, without and with streams; and one that we lack. */
static const char *const STATES[] = {"Empty",         "PrepareEpochFence", "Ongoing",
                                     "Ongoing",       "CompleteCommit",    "PrepareCommit",
                                     "CompleteAbort", "PrepareAbort",      "Dead"};

/* The bits of those that a row below the settled offset can have. */
enum { FINISHED_STATES = 1 << 0 | 1 << 4 | 1 << 6 };

struct query {
    int error;
    int64_t count;
    struct span id; /* that is being described */
    bool is_allowed;
    /* ListTransactions */
    uint32_t states;          /* a bit for each of STATES */
    struct hash64 *producers; /* empty: all */
    struct pattern *pattern;  /* NULL: all IDs */
    uint64_t work;            /* of the pattern, in this page */
    int64_t duration_ms;
    uint64_t offset;
    struct hash64 *listed; /* a row that changes between two pages is read twice */
    size_t error_at;
    size_t begin;
};

/* A row from before a restore or repair is like none: it has no producer. */
static struct kafka_txn_view row_of(const struct kafka_call *call, struct span key,
                                    const struct gateway_answer *answer, struct span payload)
{
    struct kafka_txn_view row = kafka_txn_view(payload);
    if (!span_equal(row.table_id, read_ok_view(answer->body).stream_id) ||
        row.state > KAFKA_TXN(ABORT) || max_u64(key.size, row.id.size) > INT16_MAX ||
        txn_row_has_expired(call->frontd, &row)) {
        return (struct kafka_txn_view){0};
    }
    row.id = row.id.size != 0 ? row.id : key;
    if (txn_tables_has_ended(call->rooms->txn_tables, key, &row)) {
        row.streams.size = 0;
    }
    return row;
}

static uint32_t state_of(const struct kafka_txn_view *row)
{
    return 2 * row->state + (row->streams.size != 0);
}

static int64_t start_ms_of(const struct kafka_txn_view *row)
{
    return state_of(row) != 0 ? (int64_t) (row->began_ms & INT64_MAX) : -1;
}

/* Returns false if there is nothing to read, or after an error. */
static bool query_read(struct kafka_call *call, kafka_answer_fn *answer)
{
    struct query *self = call->state;
    const struct catalog_stream *table = txn_find_table(call);
    LOCAL_BUF(read);
    if (call->in.is_bad || call->out.bytes.size > KAFKA_REPLY_BYTES) {
        self->error = KAFKA_INVALID_REQUEST;
    } else if (self->error == 0 && table != NULL) {
        LOCAL_BUF(key);
        txn_table_put_read(&read, table, kafka_txn_key(self->id, &key), self->offset);
        kafka_ask_as_server(call, BODY(READ), buf_span(&read), answer, self);
    } else if (self->error == 0 && !call->is_catalog_confirmed) {
        self->error = KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    return read.size != 0;
}

static struct query *query_new(struct kafka_call *call)
{
    struct query *self = call->state = KAFKA_NEW(call, 1, struct query);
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
            all[count].index = kafka_topic_of(stream, &all[count].topic);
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
    struct kafka_txn_view row = row_of(call, record.key, answer, record.payload);
    self->error = answer->error != 0 ? KAFKA_COORDINATOR_LOAD_IN_PROGRESS : self->error;
    int missing = self->id.size != 0 ? KAFKA_TRANSACTIONAL_ID_NOT_FOUND : KAFKA_INVALID_REQUEST;
    int error = self->error == 0 && row.producer == 0 ? missing : self->error;
    error = self->is_allowed ? error : KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    KAFKA_WRITE(&call->out, PUT(I16, error), PUT_BYTES(STRING, self->id),
                PUT_BYTES(STRING, span_of(error == 0 ? STATES[state_of(&row)] : "")),
                PUT(I32, (int64_t) row.timeout_ms), PUT(I64, start_ms_of(&row)),
                PUT(I64, (int64_t) (row.producer & INT64_MAX)), PUT(I16, row.epoch));
    describe_streams(call, txn_written(call, &row));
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
    self->is_allowed = kafka_allows(call, NEED_SEE_TXN, self->id);
    if (!self->is_allowed || self->id.size == 0 || !query_read(call, describe_row)) {
        describe_row(call, self, &(struct gateway_answer){0});
    }
    kafka_then(call, describe_next);
}

void txn_describe(struct kafka_call *call)
{
    const struct query *self = query_new(call);
    KAFKA_WRITE(&call->out, PUT(ARRAY, self->count > 0 ? self->count : 0));
    kafka_confirm_catalog(call, describe_next);
}

/* --- ListTransactions --- */

static bool list_wants(struct query *self, const struct kafka_txn_view *row)
{
    int64_t now_ms = (int64_t) (clock_real_us() / 1000);
    bool wants = self->error == 0 && row->producer != 0 &&
                 (self->states >> state_of(row) & 1) != 0 &&
                 (hash64_count(self->producers) == 0 ||
                  hash64_get(self->producers, row->producer) != NULL) &&
                 (self->duration_ms < 0 || now_ms - start_ms_of(row) > self->duration_ms) &&
                 (self->pattern == NULL || pattern_accepts(self->pattern, row->id, &self->work));
    self->error = self->work > PATTERN_WORK_MAX ? KAFKA_INVALID_REGULAR_EXPRESSION : self->error;
    return wants;
}

/* Clients join the lists of all brokers, so each lists only the IDs that it coordinates. */
static void list_page(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct query *self = ud;
    struct span batch = answer->batch;
    if (answer->error == ERR_OUT_OF_RANGE && self->offset != 0) { /* these rows have expired */
        self->offset = 0;
        (void) query_read(call, list_page); /* the reply waits for it */
        return;
    }
    self->work = 0;
    for (struct batch_record record; batch_next(&batch, &record) == 1;) {
        struct kafka_txn_view row = row_of(call, record.key, answer, record.payload);
        if (kafka_may(call, NEED_SEE_TXN, row.id) && list_wants(self, &row) &&
            groups_is_coordinator(call, row.id) &&
            hash64_put(self->listed, row.producer, self) == NULL) {
            KAFKA_WRITE(&call->out, PUT_BYTES(STRING, row.id),
                        PUT(I64, (int64_t) (row.producer & INT64_MAX)),
                        PUT_BYTES(STRING, span_of(STATES[state_of(&row)])), PUT_TAGS());
        }
    }
    self->error = answer->error != 0 ? KAFKA_COORDINATOR_LOAD_IN_PROGRESS : self->error;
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
    struct query *self = call->state;
    const struct catalog_stream *table = txn_find_table(call);
    if (table != NULL && (self->states & FINISHED_STATES) == 0) {
        self->offset = txn_tables_settled(call->rooms->txn_tables, table);
    }
    (void) query_read(call, list_page); /* without a table, the list is empty */
    kafka_then(call, list_reply);
}

static void list_end(struct kafka_call *call)
{
    struct query *self = call->state;
    hash64_destroy(&self->listed);
    hash64_destroy(&self->producers);
    pattern_destroy(&self->pattern);
}

/* Flink names each producer once for each partition, so there may be more than KAFKA_ITEMS_MAX. */
static void list_read_producers(struct kafka_call *call)
{
    struct query *self = call->state;
    struct kafka_in ids = {.rest = kafka_take_numbers(&call->in, sizeof(int64_t))};
    self->producers = hash64_new();
    for (int64_t id = 0; ids.rest.size != 0 && self->error == 0;) {
        KAFKA_READ(&ids, GET(I64, &id));
        /* a negative ID matches no row; each may come again */
        (void) hash64_put(self->producers, id >= 0 ? (uint64_t) id | PRODUCER_BIT : 1, self);
    }
}

void txn_list(struct kafka_call *call)
{
    struct query *self = query_new(call);
    int64_t unknown = 0;
    self->states = self->count > 0 ? 0 : UINT32_MAX;
    self->duration_ms = -1;
    self->error = kafka_has_rights(call) ? 0 : KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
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
    list_read_producers(call);
    struct span pattern = {0};
    KAFKA_READ(&call->in, GET(I64, &self->duration_ms, .since = 1),
               GET_BYTES(NULLABLE, &pattern, .since = 2));
    if (pattern.size != 0 && self->error == 0) {
        self->pattern = pattern_new(pattern);
        self->error = self->pattern == NULL ? KAFKA_INVALID_REGULAR_EXPRESSION : 0;
    }
    self->begin = kafka_begin_array(&call->out);
    self->listed = hash64_new();
    call->on_end = list_end;
    kafka_confirm_catalog(call, list_begin);
}
