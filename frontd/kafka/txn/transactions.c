/* transactions: what the requests of a transactional producer do with its row. Every broker serves
 * them. Must never open a stream that the row does not name, nor give a final error if the outcome
 * is unknown.
 *
 * A request does not name its transaction, so a delayed one could end the next transaction. But a
 * client that gives up a request also gives up its connection. So the row names a connection, and a
 * request on another one only enters its own. It must be repeated, as only a live client does. */
#include "frontd/kafka/txn/transactions.h"

#include "common/base/clock.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/base/search.h"
#include "common/run/log.h"

#include "frontd/kafka/groups/groups.h"
#include "frontd/rgp/held_topics.h"
#include "frontd/stream/to_logd.h"

enum {
    STREAMS_MAX = 50000,    /* so that a row fits into a record */
    CONSUMED_MAX = 10000,   /* the same; further ones are described as written */
    LAST_EPOCH = INT16_MAX, /* no client gets it: it only fences the one before */
};

/* --- for all requests --- */

void txn_refuse_frozen(struct kafka_call *call, const struct partitions *list, int error)
{
    const struct catalog *catalog = call->frontd->catalog;
    bool has_looked = false;
    for (struct partition *each = list->first; each != NULL; each = each->next) {
        const struct catalog_stream *stream =
            each->error == 0 ? catalog_find_stream_id(catalog, uuid_span(&each->id)) : NULL;
        if (stream == NULL || stream_spec_view(stream->spec).frozen == 0) {
            continue;
        }
        if (!has_looked && held_topics_any(catalog, stream->namespace_)) {
            return;
        }
        has_looked = true;
        each->error = error;
    }
}

const struct catalog_stream *txn_find_table(const struct kafka_call *call)
{
    return catalog_find_stream(call->frontd->catalog, call->session->namespace_,
                               span_of(KAFKA_TXN_TABLE));
}

static void table_ensured(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct txn_change *change = ud;
    if (answer->error == ERR_QUOTA) {
        log_warn("Kafka's transactions lack their table",
                 "client=%s error=\"%.*s\" action=\"refused\"", call->session->address_text,
                 (int) answer->detail.size, (const char *) answer->detail.data);
        change->error = KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED; /* clients show only this */
    }
}

static void change_row(struct kafka_call *call)
{
    struct txn_change *change = call->state;
    const struct catalog_stream *table = txn_find_table(call);
    if (change->error == 0 && table != NULL) {
        txn_tables_change(call->rooms->txn_tables, table, call);
        return;
    }
    change->error = change->error != 0 ? change->error : KAFKA_COORDINATOR_NOT_AVAILABLE;
    change->next(call);
}

/* Create the table, or move the keys of an older one to the disk. */
static void ensure_table(struct kafka_call *call)
{
    const struct catalog_stream *table = txn_find_table(call);
    LOCAL_BUF(body);
    if (table == NULL) {
        kafka_txn_put_ensure(&body);
        kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), table_ensured, call->state);
    } else if (stream_spec_view(table->spec).table) {
        VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_STREAM, .name = table->name,
                   .mode = RAILGUN__ENSURE__MODE__MODE_UPDATE_ONLY, .version = table->version + 1,
                   WITH_MESSAGE(stream, stream_spec, WITH(table, false)));
        kafka_ask_as_server(call, BODY(ENSURE), buf_span(&body), NULL, NULL);
    }
}

/* After an earlier error, it only calls `next`. */
static void txn_begin(struct kafka_call *call, txn_decide_fn *decide, kafka_step_fn *next)
{
    struct txn_change *change = call->state;
    LOCAL_BUF(key);
    change->key = kafka_keep(call, kafka_txn_key(change->id, &key));
    change->decide = decide;
    change->next = next;
    if (call->in.is_bad || change->id.size == 0) {
        change->error = KAFKA_INVALID_REQUEST;
    } else if (!kafka_allows(call, NEED_TRANSACT, change->id)) {
        change->error = KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED;
    } else if (to_logd_is_cut_off(call->frontd->logd)) {
        change->error = KAFKA_NOT_COORDINATOR;
    } else if (change->error == 0) {
        ensure_table(call);
    }
    kafka_then(call, change_row);
}

static struct txn_request *txn_read(struct kafka_call *call)
{
    struct txn_request *self = call->state = KAFKA_NEW(call, 1, struct txn_request);
    KAFKA_READ(&call->in, GET_BYTES(STRING, &self->change.id), GET(I64, &self->producer),
               GET(I16, &self->epoch));
    self->knows_fenced = call->in.version >= 2;
    return self;
}

static void txn_reply(struct kafka_call *call)
{
    const struct txn_change *change = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, change->error));
    kafka_reply(call);
}

static int fenced(const struct txn_request *self)
{
    return self->knows_fenced ? KAFKA_PRODUCER_FENCED : KAFKA_INVALID_PRODUCER_EPOCH;
}

static bool is_previous(const struct txn_request *self, const struct kafka_txn_view *row)
{
    return row->previous_producer == ((uint64_t) self->producer | PRODUCER_BIT) &&
           row->previous_epoch == self->epoch;
}

static int check_producer(const struct txn_request *self, const struct kafka_txn_view *row)
{
    if (row->producer != ((uint64_t) self->producer | PRODUCER_BIT)) {
        return KAFKA_INVALID_PRODUCER_ID_MAPPING;
    }
    return row->epoch == self->epoch && row->epoch != LAST_EPOCH ? 0 : fenced(self);
}

/* --- InitProducerId --- */

static int init_decide(struct kafka_call *call, struct kafka_txn_view *row)
{
    const struct txn_request *self = call->state;
    bool is_named = self->producer >= 0;
    if (!is_previous(self, row)) { /* else it is repeated, or resumes after a timeout */
        if (is_named && row->producer != 0 && check_producer(self, row) != 0) {
            return fenced(self);
        }
        kafka_txn_fence(row);
        row->state = KAFKA_TXN(EMPTY);
        row->timeout_ms = (uint64_t) self->timeout_ms;
        /* a producer that is replaced must not resume */
        row->previous_producer = is_named ? (uint64_t) self->producer | PRODUCER_BIT : 0;
        row->previous_epoch = is_named ? (uint32_t) self->epoch : 0;
    }
    if (row->producer == 0 || row->epoch >= LAST_EPOCH) {
        if (row->streams.size != 0) {
            return KAFKA_COORDINATOR_LOAD_IN_PROGRESS; /* they must end under the old ID */
        }
        row->producer = entropy_u64() | PRODUCER_BIT;
        row->epoch = 0;
        row->id = span_equal(self->change.id, self->change.key) ? span_of("") : self->change.id;
    }
    return 0;
}

static void init_reply(struct kafka_call *call)
{
    const struct txn_change *change = call->state;
    bool is_ok = change->error == 0;
    KAFKA_WRITE(&call->out, PUT(I32, 0), PUT(I16, change->error),
                PUT(I64, is_ok ? (int64_t) (change->row.producer & INT64_MAX) : -1),
                PUT(I16, is_ok ? (int64_t) change->row.epoch : -1));
    kafka_reply(call);
}

void txn_init_producer_id(struct kafka_call *call)
{
    struct txn_request *self = call->state = KAFKA_NEW(call, 1, struct txn_request);
    self->producer = self->epoch = -1;
    self->knows_fenced = call->in.version >= 4;
    KAFKA_READ(&call->in, GET_BYTES(NULLABLE, &self->change.id), GET(I32, &self->timeout_ms),
               GET(I64, &self->producer, .since = 3), GET(I16, &self->epoch, .since = 3));
    if ((self->producer == -1) != (self->epoch == -1)) {
        self->change.error = KAFKA_INVALID_REQUEST;
        init_reply(call);
        return;
    }
    if (self->change.id.size == 0) { /* null or empty: the producer is only idempotent */
        self->change.error = kafka_check_cluster(call, NEED_PRODUCER_ID);
        self->change.row.producer = entropy_u64();
        init_reply(call);
        return;
    }
    if (self->timeout_ms <= 0 ||
        (uint64_t) self->timeout_ms > call->frontd->settings->kafka_transaction_ms_max) {
        self->change.error = KAFKA_INVALID_TRANSACTION_TIMEOUT;
    }
    txn_begin(call, init_decide, init_reply);
}

/* --- adding partitions and positions --- */

static int compare_ids(const void *a, const void *b)
{
    return memcmp(a, b, UUID_SIZE);
}

static bool ids_have(struct span ids, const uint8_t *id)
{
    return ids.size != 0 &&
           bsearch(id, ids.data, ids.size / UUID_SIZE, UUID_SIZE, compare_ids) != NULL;
}

/* Join these IDs with those of the request's partitions that have no error. */
static struct span join_streams(struct kafka_call *call, struct span old)
{
    const struct txn_request *self = call->state;
    size_t size = 0;
    LOCAL_BUF(ids);
    buf_append(&ids, old);
    for (const struct partition *each = self->list.first; each != NULL; each = each->next) {
        buf_append(&ids, each->error == 0 ? uuid_span(&each->id) : span_of(""));
    }
    sort_items(ids.data, ids.size / UUID_SIZE, UUID_SIZE, compare_ids);
    for (size_t at = 0; at + UUID_SIZE <= ids.size; at += UUID_SIZE) {
        if (size == 0 || compare_ids(ids.data + size - UUID_SIZE, ids.data + at) != 0) {
            memmove(ids.data + size, ids.data + at, UUID_SIZE);
            size += UUID_SIZE;
        }
    }
    return kafka_keep(call, span_make(ids.data, size));
}

/* The members of `ids` that `others` lacks. */
static struct span ids_without(struct kafka_call *call, struct span ids, struct span others)
{
    LOCAL_BUF(rest);
    for (size_t at = 0; at + UUID_SIZE <= ids.size; at += UUID_SIZE) {
        buf_append(&rest,
                   span_make(ids.data + at, ids_have(others, ids.data + at) ? 0 : UUID_SIZE));
    }
    return kafka_keep(call, buf_span(&rest));
}

struct span txn_written(struct kafka_call *call, const struct kafka_txn_view *row)
{
    return ids_without(call, row->streams, row->consumed);
}

static int add_streams(struct kafka_call *call, struct kafka_txn_view *row, bool writes)
{
    struct span all = join_streams(call, row->streams);
    struct span written = txn_written(call, row);
    if (all.size / UUID_SIZE > STREAMS_MAX) {
        return KAFKA_POLICY_VIOLATION;
    }
    if (all.size != row->streams.size) {
        row->streams = all;
        row->revision = max_u64(row->revision, catalog_revision(call->frontd->catalog));
    }
    row->consumed = ids_without(call, all, writes ? join_streams(call, written) : written);
    row->consumed.size = min_u64(row->consumed.size, (size_t) CONSUMED_MAX * UUID_SIZE);
    return 0;
}

static int add_decide(struct kafka_call *call, struct kafka_txn_view *row)
{
    int error = check_producer(call->state, row);
    if (error != 0) {
        return error;
    }
    if (row->state != KAFKA_TXN(OPEN)) {
        row->state = KAFKA_TXN(OPEN);
        row->number = ((const struct txn_change *) call->state)->number;
        row->revision = 0;
        row->began_ms = max_u64(clock_real_us() / 1000, row->began_ms + 1); /* a new version */
    }
    row->ender = call->connection;
    return add_streams(call, row, true);
}

struct transaction_view txn_for_stream(const struct txn_change *change)
{
    return (struct transaction_view){.producer = change->row.producer,
                                     .epoch = change->row.epoch,
                                     .number = change->row.number,
                                     .id = change->key,
                                     .timeout_ms = change->row.timeout_ms};
}

static void add_opened(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct partition *partition = ud;
    /* A freeze waits for open transactions, so the producer must abort instead of retrying. */
    partition->error = answer->error == ERR_FENCED      ? fenced(call->state)
                       : answer->error == ERR_READ_ONLY ? KAFKA_TOPIC_AUTHORIZATION_FAILED
                                                        : groups_error_of(answer->error);
}

static void add_reply(struct kafka_call *call)
{
    const struct txn_request *self = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    partitions_write(&call->out, &self->list, partition_write_error);
    kafka_reply(call);
}

static void add_open(struct kafka_call *call)
{
    const struct txn_request *self = call->state;
    struct transaction_view transaction = txn_for_stream(&self->change);
    for (struct partition *each = self->list.first; each != NULL; each = each->next) {
        if (each->error == 0 || self->change.error == KAFKA_TRANSACTIONAL_ID_AUTHORIZATION_FAILED) {
            each->error = self->change.error;
        }
        if (each->error == 0) {
            LOCAL_BUF(body);
            VIEW_WRITE(&body, transact, .stream = each->stream, .stream_id = uuid_span(&each->id),
                       .op = RAILGUN__TRANSACT__OP__OPEN, .transaction_view = &transaction);
            kafka_ask(call, BODY(TRANSACT), buf_span(&body), add_opened, each);
        }
    }
    kafka_then(call, add_reply);
}

/* Unlike Kafka, it adds the other partitions if one is unknown: this node may hear of that one in a
 * moment, and librdkafka would give up the transaction after OPERATION_NOT_ATTEMPTED. */
void txn_add_partitions(struct kafka_call *call)
{
    struct txn_request *self = txn_read(call);
    (void) partitions_read(call, &self->list, NULL); /* null is like empty */
    partitions_check(call, &self->list, NEED_WRITE, span_of(""));
    txn_refuse_frozen(call, &self->list, KAFKA_TOPIC_AUTHORIZATION_FAILED);
    txn_begin(call, add_decide, add_open);
}

void txn_add_offsets(struct kafka_call *call)
{
    struct txn_request *self = txn_read(call);
    struct span group = {0};
    KAFKA_READ(&call->in, GET_BYTES(STRING, &group));
    if (!kafka_allows_group(call, NEED_CONSUME, groups_native_name(call, group))) {
        self->change.error = KAFKA_GROUP_AUTHORIZATION_FAILED;
    }
    txn_begin(call, add_decide, txn_reply);
}

static int positions_decide(struct kafka_call *call, struct kafka_txn_view *row)
{
    int error = check_producer(call->state, row);
    bool is_confirmed = row->committer == 0 || row->committer == call->connection;
    if (error != 0 || row->state != KAFKA_TXN(OPEN)) {
        return error != 0 ? KAFKA_INVALID_PRODUCER_EPOCH : KAFKA_INVALID_TXN_STATE;
    }
    row->committer = call->connection;
    return is_confirmed ? add_streams(call, row, false) : KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
}

void txn_add_positions(struct kafka_call *call, kafka_step_fn *next)
{
    txn_begin(call, positions_decide, next);
}

/* --- EndTxn --- */

/* May the request be about a transaction at a lost site? Flink takes "fenced" and "invalid state"
 * for a commit that has succeeded earlier, and would not notice that records are missing. */
static bool is_unknown_commit(const struct txn_request *self, const struct kafka_txn_view *row)
{
    return self->commits != 0 &&
           (self->epoch > row->epoch || (self->epoch == row->epoch &&
                                         row->state == KAFKA_TXN(EMPTY) && kafka_txn_is_copy(row)));
}

static int end_decide(struct kafka_call *call, struct kafka_txn_view *row)
{
    const struct txn_request *self = call->state;
    uint32_t wanted = self->commits != 0 ? KAFKA_TXN(COMMIT) : KAFKA_TXN(ABORT);
    int error = check_producer(self, row);
    if (error != 0 && row->guest_producer == ((uint64_t) self->producer | PRODUCER_BIT) &&
        row->guest_epoch == self->epoch && row->guest_state == wanted) {
        return 0;
    }
    if (is_unknown_commit(self, row)) {
        return KAFKA_INVALID_PRODUCER_ID_MAPPING;
    }
    if (error != 0) { /* after a timeout, Java aborts before it asks for the new epoch */
        return is_previous(self, row) && self->commits == 0 && row->state == wanted ? 0 : error;
    }
    if (row->state != KAFKA_TXN(OPEN)) {
        return row->state == wanted ? 0 : KAFKA_INVALID_TXN_STATE;
    }
    if (row->ender != call->connection) {
        row->ender = call->connection;
        return KAFKA_COORDINATOR_LOAD_IN_PROGRESS;
    }
    row->state = wanted;
    return 0;
}

void txn_end(struct kafka_call *call)
{
    struct txn_request *self = txn_read(call);
    KAFKA_READ(&call->in, GET(I8, &self->commits));
    txn_begin(call, end_decide, txn_reply);
}
