/* transact: see the header. Takes one request of a producer at a time, so each is judged by applied
 * entries alone. Must never refuse an end for good: other streams may have committed already. */
#include "logd/txn/transact.h"

#include "common/base/key_filter.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/stamp.h"
#include "logd/consumers/groups.h"
#include "logd/ids/origins.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"

enum { OPEN_MAX = 16384, REQUESTS_MAX = 16384, AGAIN_MS = 5 };

/* Returns 0 if the transaction may be opened, or get a position. */
static int open_problem(struct stream *stream, struct transact_request *self,
                        const char **ret_detail)
{
    struct origins_txn known = origins_txn(stream->origins, self->is.producer);
    struct span position = view_last_bytes(entry_open_view(buf_span(&self->entry)).positions);
    if (self->is.epoch < known.epoch) {
        *ret_detail = "the producer has a higher epoch";
        return ERR_FENCED;
    }
    if (self->is.number <= known.ended ||
        (known.open != NULL && self->is.number < known.open->is.number)) {
        *ret_detail = "the transaction has ended";
        return ERR_STALE_DELIVERY;
    }
    if (known.open == NULL && stream->txns.open_count >= OPEN_MAX) {
        *ret_detail = "too many transactions are open in the stream";
        return ERR_OVERLOADED;
    }
    /* In the first step of a freeze, the gateways decide: they know who must still finish. */
    if (stream->frozen_index != 0 &&
        (known.open == NULL || known.open->is.number != self->is.number)) {
        *ret_detail = STREAM_IS_FROZEN;
        return ERR_READ_ONLY;
    }
    if (known.open == NULL && position.size == 0 && stream_why_read_only(stream) != NULL) {
        *ret_detail = stream_why_read_only(stream);
        return ERR_READ_ONLY;
    }
    if (position.size == 0 && stream->spec.table) {
        *ret_detail = "a table takes no records in Kafka's transactions";
        return ERR_BAD_REQUEST;
    }
    return position.size != 0
               ? groups_check_position(stream->groups, position, &self->floor, ret_detail)
               : 0;
}

/* The entries that move the groups precede the END. If only they are committed, the positions are
 * still pending, and the repeated request sets them again. */
static int move_groups(struct stream *stream, struct transact_request *self)
{
    const struct producer_txn *open = producer_txns_find(stream, self->is.producer);
    int error = 0;
    if (open != NULL && open->is.number == self->is.number &&
        entry_end_view(buf_span(&self->entry)).commit) {
        struct view_list rest = entry_open_view(buf_span(&open->positions)).positions;
        for (struct span position; error == 0 && view_next_bytes(&rest, &position);) {
            error = groups_commit_position(stream->groups, position, &self->index);
        }
    }
    return error;
}

static void go_on(struct stream *stream, struct transact_request *self)
{
    struct logd *logd = stream->logd;
    if (hash64_get(stream->txns.current, self->is.producer) == NULL) {
        (void) hash64_put(stream->txns.current, self->is.producer, self);
    }
    if (hash64_get(stream->txns.current, self->is.producer) != self ||
        self->index > stream->applied_index) {
        return;
    }
    if (self->is_proposed) {
        LOCAL_BUF(ok);
        VIEW_WRITE(&ok, group_control_ok, .floor = self->floor,
                   .changed = self->type == RAILGUN__BUS_TYPE__BUS_LOG_GROUP_CONTROL);
        answer_ok(logd, self->ticket, self->type, buf_span(&ok), NULL);
        producer_txns_free_request(stream, self);
        return;
    }
    const char *detail = NULL;
    int error = self->kind == LOG_KIND_OPEN ? open_problem(stream, self, &detail)
                                            : move_groups(stream, self);
    if (error == 0) {
        error = stream_propose_control(stream, self->kind, buf_span(&self->entry), &self->index);
    }
    self->is_proposed = error == 0;
    if (error == ERR_AGAIN) {
        logd_flush_at(logd, stream, loop_now_ms(logd->loop) + AGAIN_MS);
    } else if (error != 0) {
        answer_detail(logd, self->ticket, error == ERR_POISONED ? ERR_TIMEOUT : error, detail);
        producer_txns_free_request(stream, self);
    }
}

void transact_turn(struct stream *stream)
{
    LIST_EACH (struct transact_request, request, &stream->txns.requests, node) {
        go_on(stream, request);
    }
}

/* `entry` is an EntryOpen or an EntryEnd. Both begin with the transaction. */
static void submit(const struct request *request, uint8_t kind, struct span entry)
{
    struct stream *stream = request->stream;
    struct producer_txns *txns = &stream->txns;
    struct transaction_view is = transaction_view(entry_end_view(entry).transaction);
    bool is_valid = is.producer != 0 && is.number != 0 && is.id.size <= KEY_READ_SIZE_MAX;
    int error = !is_valid                             ? ERR_BAD_REQUEST
                : request->logd->draining             ? stream_leave_error(stream)
                : txns->request_count >= REQUESTS_MAX ? ERR_OVERLOADED
                                                      : 0;
    if (error != 0) {
        answer_status(request->logd, request->message->ticket, error);
        return;
    }
    struct transact_request *self = MEM_NEW(struct transact_request);
    *self = (struct transact_request){
        .ticket = request->message->ticket, .type = request->message->type, .kind = kind};
    buf_append(&self->entry, entry);
    self->is = transaction_view(entry_end_view(buf_span(&self->entry)).transaction);
    txns->current = txns->current != NULL ? txns->current : hash64_new();
    txns->request_count++;
    list_push_back(&txns->requests, &self->node);
    go_on(stream, self);
}

void transact_handle(const struct request *request)
{
    const struct transact_view *ask = request->fields;
    const struct bus_message *message = request->message;
    struct stream *stream = request->stream;
    bool commits = ask->op == RAILGUN__TRANSACT__OP__COMMIT;
    bool is_end = commits || ask->op == RAILGUN__TRANSACT__OP__ABORT;
    bool is_other = stream_is_other(stream, ask->stream_id);
    bool lists = ask->op == RAILGUN__TRANSACT__OP__LIST;
    if (!is_end && !lists && ask->op != RAILGUN__TRANSACT__OP__OPEN) {
        answer_status(request->logd, message->ticket, ERR_BAD_REQUEST);
    } else if (!is_end && (is_other || stream_is_gone(stream))) {
        answer_status(request->logd, message->ticket,
                      is_other ? ERR_STREAM_CHANGED : ERR_STREAM_DELETED);
    } else if (lists) {
        LOCAL_BUF(ok);
        producer_txns_list(stream, ask->after, &ok);
        read_index_answer(stream, message->ticket, message->type, buf_span(&ok), NULL);
    } else if (stream_is_ending(stream)) {
        answer_ok(request->logd, message->ticket, message->type, (struct span){0}, NULL);
    } else if (is_other) { /* a repair has ended the transaction */
        read_index_answer(stream, message->ticket, message->type, (struct span){0}, NULL);
    } else {
        LOCAL_BUF(entry);
        VIEW_WRITE(&entry, entry_end, .transaction = ask->transaction, .commit = commits);
        submit(request, is_end ? LOG_KIND_END : LOG_KIND_OPEN, buf_span(&entry));
    }
}

void transact_handle_control(const struct request *request)
{
    const struct log_group_control_view *outer = request->fields;
    struct group_control_view control = group_control_view(outer->control);
    if (!control.has_transaction || control.op != RAILGUN__GROUP_CONTROL__OP__SET_FLOOR) {
        groups_handle_control(request);
        return;
    }
    LOCAL_BUF(entry);
    VIEW_WRITE(&entry, entry_open, .transaction = control.transaction);
    size_t position = pb_begin(&entry, ENTRY_OPEN__POSITIONS);
    pb_append_without(&entry, request->message->meta, STAMP_FIELD);
    VIEW_WRITE(&entry, log_group_control,
               .rank = groups_next_rank(request->groups, outer->group_id));
    pb_end(&entry, position);
    submit(request, LOG_KIND_OPEN, buf_span(&entry));
}
