/* txn_producers: DescribeProducers, and WriteTxnMarkers, with which an operator aborts what it
 * shows. Must never give a shorter list because of a failure: with an empty one, Flink aborts the
 * transactions of other jobs. Must never abort only a part of a transaction. */
#include "frontd/kafka/txn/transactions.h"

#include "frontd/session/auth.h"

enum { PRODUCERS_BYTES_MAX = 256 << 20 }; /* of one reply */

/* Both requests work on one partition after the other. */
struct visit {
    struct txn_request request;
    struct partition *at;
    /* DescribeProducers */
    struct kafka_out producers; /* of this partition */
    /* WriteTxnMarkers */
    struct transaction_view open; /* in this partition; no producer: none */
};

/* Ask the current partition for a page of its producers, from the first ID above `after`. */
static void ask_producers(struct kafka_call *call, uint64_t after, kafka_answer_fn *answer)
{
    struct visit *self = call->state;
    LOCAL_BUF(body);
    VIEW_WRITE(&body, transact, .stream = self->at->stream, .stream_id = uuid_span(&self->at->id),
               .op = RAILGUN__TRANSACT__OP__LIST, .after = after);
    kafka_ask_as_server(call, BODY(TRANSACT), buf_span(&body), answer, self);
}

/* Go to the next partition without an error. Returns false if there is none. */
static bool visit_next(struct kafka_call *call)
{
    struct visit *self = call->state;
    do {
        self->at = self->at != NULL ? self->at->next : self->request.list.first;
    } while (self->at != NULL && self->at->error != 0);
    return self->at != NULL && !call->in.is_bad;
}

/* Note the result for the current partition. Each failure becomes NOT_LEADER_OR_FOLLOWER, because
 * admin clients repeat these requests after no other error. */
static void visit_note(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct visit *self = ud;
    (void) call;
    self->at->error = answer->error != 0 ? KAFKA_NOT_LEADER_OR_FOLLOWER : 0;
}

/* --- DescribeProducers --- */

/* The state of a partition that was visited. */
struct producer_list {
    int64_t count;
    struct span encoded;
};

static void describe_page(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct visit *self = ud;
    struct producer_list *found = self->at->state;
    struct transact_ok_view page =
        transact_ok_view(answer->error == 0 ? answer->body : span_of(""));
    visit_note(call, self, answer);
    VIEW_EACH (producer_info, each, page.producers) {
        found->count++;
        /* coordinators have no epochs here, so the first one has ended every transaction */
        KAFKA_WRITE(&self->producers, PUT(I64, (int64_t) (each.producer & INT64_MAX)),
                    PUT(I32, each.epoch), PUT(I32, (int64_t) each.number - 1),
                    PUT(I64, (int64_t) (each.ts_us / 1000)), PUT(I32, each.ended ? 0 : -1),
                    PUT(I64, (int64_t) (each.first_offset - 1)), PUT_TAGS());
    }
    if (call->kept_bytes > PRODUCERS_BYTES_MAX) {
        self->at->error = KAFKA_MESSAGE_TOO_LARGE;
    } else if (page.next != 0) {
        ask_producers(call, page.next, describe_page);
    } else {
        found->encoded = kafka_keep(call, buf_span(&self->producers.bytes));
    }
}

static void describe_write(struct kafka_out *out, const struct partition *partition)
{
    const struct producer_list *found = partition->error == 0 ? partition->state : NULL;
    KAFKA_WRITE(out, PUT(I16, partition->error), PUT_BYTES(NULLABLE, (struct span){0}),
                PUT(ARRAY, found != NULL ? found->count : 0));
    buf_append(&out->bytes, found != NULL ? found->encoded : span_of(""));
}

static void describe_next(struct kafka_call *call)
{
    struct visit *self = call->state;
    if (visit_next(call)) {
        self->at->state = KAFKA_NEW(call, 1, struct producer_list);
        buf_reset(&self->producers.bytes);
        ask_producers(call, 0, describe_page);
        kafka_then(call, describe_next);
        return;
    }
    KAFKA_WRITE(&call->out, PUT(I32, 0));
    partitions_write(&call->out, &self->request.list, describe_write);
    kafka_reply(call);
}

static void describe_end(struct kafka_call *call)
{
    buf_release(&((struct visit *) call->state)->producers.bytes);
}

static void describe_begin(struct kafka_call *call)
{
    struct visit *self = call->state = KAFKA_NEW(call, 1, struct visit);
    self->producers.is_flexible = true;
    call->on_end = describe_end;
    (void) partitions_read(call, &self->request.list, NULL); /* null is like empty */
    partitions_check(call, &self->request.list, NEED_SEE_PRODUCERS, span_of(""));
    describe_next(call);
}

void txn_describe_producers(struct kafka_call *call)
{
    kafka_refresh_catalog(call, describe_begin);
}

/* --- WriteTxnMarkers --- */

static kafka_step_fn abort_next;

/* Keep the producer's open transaction in this partition, and check the request's epoch. */
static void abort_found(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct visit *self = ud;
    visit_note(call, self, answer);
    VIEW_EACH (producer_info, each, transact_ok_view(answer->body).producers) {
        if (answer->error == 0 &&
            each.producer == ((uint64_t) self->request.producer | PRODUCER_BIT)) {
            self->open = transaction_view(kafka_keep(call, each.open));
            self->at->error = each.epoch > self->request.epoch ? KAFKA_INVALID_PRODUCER_EPOCH : 0;
        }
    }
}

/* Fence the producer if its row in the table of transactions shows this transaction as open. Refuse
 * the abort if the row shows it as committed. */
static int abort_decide(struct kafka_call *call, struct kafka_txn_view *row)
{
    const struct visit *self = call->state;
    bool is_named = row->producer == self->open.producer && row->number == self->open.number;
    if (is_named && row->state == KAFKA_TXN(OPEN)) {
        kafka_txn_fence(row);
    }
    return is_named && row->state == KAFKA_TXN(COMMIT) ? KAFKA_INVALID_TXN_STATE : 0;
}

/* Abort the transaction in the partition itself. That has an effect only if no row of the table
 * knew of the transaction. */
static void abort_in_stream(struct kafka_call *call)
{
    struct visit *self = call->state;
    int error = self->request.change.error;
    self->at->error =
        error == KAFKA_COORDINATOR_NOT_AVAILABLE ? KAFKA_NOT_LEADER_OR_FOLLOWER : error;
    if (error == 0) {
        LOCAL_BUF(body);
        VIEW_WRITE(&body, transact, .stream = self->at->stream,
                   .stream_id = uuid_span(&self->at->id), .op = RAILGUN__TRANSACT__OP__ABORT,
                   .transaction = self->open.encoded);
        kafka_ask_as_server(call, BODY(TRANSACT), buf_span(&body), visit_note, self);
    }
    kafka_then(call, abort_next);
}

/* May the user fence the producer with this transactional ID, as an abort does? The right to manage
 * the stream is enough only if no rule protects the ID. */
static bool may_fence(const struct kafka_call *call, struct span id)
{
    const struct rules_wish wish = {.verb = ACCESS_PUB, .kind = RULES_TXN, .name = id};
    bool is_open = !auth_is_reserved(call->session, RULES_TXN, id) ||
                   kafka_may(call, NEED_ALTER_ALL, span_of("#"));
    return (is_open && rules_denial(call->session->who.rules, &wish) == NULL) ||
           kafka_allows(call, NEED_TRANSACT, id);
}

/* Abort the transaction in the table of transactions, so that it ends in all its partitions. */
static void abort_in_row(struct kafka_call *call)
{
    struct visit *self = call->state;
    const struct catalog_stream *table = txn_find_table(call);
    if (self->open.producer != 0 && !may_fence(call, self->open.id)) {
        self->at->error = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
    }
    if (self->at->error != 0 || self->open.producer == 0) {
        abort_next(call);
        return;
    }
    self->request.change =
        (struct txn_change){.key = self->open.id, .decide = abort_decide, .next = abort_in_stream};
    if (table != NULL && self->open.id.size != 0) {
        txn_tables_change(call->rooms->txn_tables, table, call);
    } else {
        self->request.change.error = call->is_catalog_confirmed ? 0 : KAFKA_NOT_LEADER_OR_FOLLOWER;
        abort_in_stream(call);
    }
}

static void abort_confirm(struct kafka_call *call)
{
    kafka_confirm_catalog(call, abort_in_row);
}

/* Abort in the next partition, or reply after the last one. The steps for each partition are
 * abort_found, abort_confirm, abort_in_row and abort_in_stream. */
static void abort_next(struct kafka_call *call)
{
    struct visit *self = call->state;
    if (visit_next(call)) {
        self->open = (struct transaction_view){0};
        ask_producers(call, ((uint64_t) self->request.producer | PRODUCER_BIT) - 1, abort_found);
        kafka_then(call, abort_confirm);
        return;
    }
    KAFKA_WRITE(&call->out, PUT(ARRAY, 1), PUT(I64, self->request.producer));
    partitions_write(&call->out, &self->request.list, partition_write_error);
    KAFKA_WRITE(&call->out, PUT_TAGS());
    kafka_reply(call);
}

/* Handle WriteTxnMarkers. Accepts only one marker, which must be an abort: only Kafka's brokers
 * send commits, or several markers. */
void txn_write_markers(struct kafka_call *call)
{
    struct visit *self = call->state = KAFKA_NEW(call, 1, struct visit);
    struct txn_request *request = &self->request;
    int64_t markers = 0;
    KAFKA_READ(&call->in, GET(ARRAY, &markers), GET(I64, &request->producer),
               GET(I16, &request->epoch), GET(I8, &request->commits));
    call->in.is_bad |= markers != 1;
    (void) partitions_read(call, &request->list, NULL); /* null is like empty */
    for (struct partition *each = request->list.first; each != NULL; each = each->next) {
        if (each->error == 0 &&
            (request->commits != 0 || !(kafka_may_by_cluster(call, NEED_ABORT, each->stream) ||
                                        kafka_allows(call, NEED_ABORT, each->stream)))) {
            each->error = KAFKA_CLUSTER_AUTHORIZATION_FAILED;
        }
    }
    abort_next(call);
}
