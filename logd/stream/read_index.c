/* read_index: see the header. Owns copies of the requests and answers that wait. Their number is
 * limited by the credit of the bus, which counts unanswered requests. Must never let a round serve
 * a request that arrived after the round began. */
#include "logd/stream/read_index.h"

#include "logd/stream/body.h"

struct held { /* a request, or the answer to one */
    struct bus_message message;
    struct buf meta;
    uint64_t link_id; /* where the request came from; 0: this is an answer */
    size_t waits;
};

struct wait {
    struct list link;
    uint64_t round;
    struct held *held;
};

struct read_index {
    struct logd *logd;
    struct hash64 *streams; /* by log group: a list of struct wait, in order of round */
    bool is_dispatching;    /* a request that has waited */
};

struct read_index *read_index_new(struct logd *logd)
{
    struct read_index *self = OWNER_NEW(logd->owner, struct read_index);
    self->logd = logd;
    self->streams = owner_hash64(logd->owner, NULL);
    return self;
}

/* --- waiting --- */

/* Let the message wait for a round of this stream, if one is needed. *held is its copy, or NULL. */
static void wait_for(struct stream *stream, const struct bus_message *message, uint64_t link_id,
                     struct held **held)
{
    struct read_index *self = stream->logd->read_index;
    uint64_t round = stream->replica != NULL ? replica_confirm(stream->replica) : 0;
    if (round == 0) {
        return;
    }
    if (*held == NULL) {
        *held = MEM_NEW(struct held);
        **held = (struct held){.message = *message, .link_id = link_id};
        buf_append(&(*held)->meta, message->meta);
        (*held)->message.meta = buf_span(&(*held)->meta);
        (*held)->message.body = slice_ref(&message->body);
    }
    struct list *waits = hash64_get(self->streams, stream->log_group);
    if (waits == NULL) {
        waits = MEM_NEW(struct list);
        list_init(waits);
        (void) hash64_put(self->streams, stream->log_group, waits); /* it was not in the table */
    }
    struct wait *wait = MEM_NEW(struct wait);
    *wait = (struct wait){.round = round, .held = *held};
    list_push_back(waits, &wait->link);
    (*held)->waits++;
}

static void reply(struct logd *logd, const struct bus_message *answer)
{
    struct bus_outgoing out = {
        .type = answer->type, .status = answer->status, .meta = answer->meta, .body = answer->body};
    answer_send(logd, answer->ticket, &out);
}

/* Returns false if the answer need not wait. */
static bool hold_answer(struct stream *stream, const struct bus_message *answer)
{
    struct held *held = NULL;
    wait_for(stream, answer, 0, &held);
    return held != NULL;
}

void read_index_answer(struct stream *stream, uint64_t ticket, uint16_t type, struct span meta,
                       const struct slice *body)
{
    struct bus_message answer = {.type = type, .ticket = ticket, .meta = meta};
    if (body != NULL) {
        answer.body = *body;
    }
    if (!hold_answer(stream, &answer)) {
        answer_ok(stream->logd, ticket, type, meta, body);
    }
}

void read_index_error(struct stream *stream, uint64_t ticket, const struct answer_error *error)
{
    struct buf *meta = &stream->logd->scratch;
    struct bus_message answer = {.status = answer_pack_error(error, meta), .ticket = ticket};
    answer.meta = buf_span(meta);
    if (!hold_answer(stream, &answer)) {
        answer_error(stream->logd, ticket, error);
    }
}

bool read_index_request(struct stream *stream, const struct bus_link *link,
                        const struct bus_message *message)
{
    struct held *held = NULL;
    if (!stream->logd->read_index->is_dispatching) {
        wait_for(stream, message, bus_link_id(link), &held);
    }
    return held != NULL;
}

bool read_index_counts(const struct request *request)
{
    const struct log_counts_view *counts = request->fields;
    struct held *held = NULL;
    if (counts->unconfirmed) {
        return false;
    }
    VIEW_EACH (log_count, item, counts->items) {
        struct stream *stream = streams_find(request->logd, item.log_group);
        if (stream != NULL && !request->logd->read_index->is_dispatching) {
            wait_for(stream, request->message, bus_link_id(request->link), &held);
        }
    }
    return held != NULL;
}

/* --- the end of a wait --- */

static void dispatch(struct read_index *self, struct held *held)
{
    struct logd *logd = self->logd;
    struct bus_link *link;
    for (size_t at = 0; logd->bus != NULL && (link = bus_link_next(logd->bus, &at)) != NULL;) {
        if (bus_link_id(link) == held->link_id) { /* otherwise the sender is gone */
            bool was_dispatching = self->is_dispatching;
            self->is_dispatching = true;
            logd->callbacks->dispatch(logd, link, &held->message);
            self->is_dispatching = was_dispatching;
            return;
        }
    }
}

static void held_end(struct read_index *self, struct held *held, bool is_confirmed, int error)
{
    bool is_counts = held->link_id != 0 && held->message.type == RAILGUN__BUS_TYPE__BUS_LOG_COUNTS;
    if (is_confirmed && held->link_id == 0) {
        reply(self->logd, &held->message);
    } else if (is_confirmed || (is_counts && error != 0)) {
        dispatch(self, held); /* streams that are no longer led here are not counted */
    } else if (error != 0) {
        answer_status(self->logd, held->message.ticket, error);
    }
    buf_release(&held->meta);
    slice_release(&held->message.body);
    mem_free(held);
}

/* End the waits for rounds up to this one. Handlers may add new waits meanwhile. */
static void end_waits(struct stream *stream, uint64_t round, bool is_confirmed, int error)
{
    struct read_index *self = stream->logd->read_index;
    struct list *waits = hash64_get(self->streams, stream->log_group);
    struct list ended;
    if (waits == NULL) {
        return;
    }
    list_init(&ended);
    while (!list_is_empty(waits) && LIST_ENTRY(waits->next, struct wait, link)->round <= round) {
        list_push_back(&ended, list_pop_front(waits));
    }
    if (list_is_empty(waits)) {
        mem_free(hash64_remove(self->streams, stream->log_group));
    }
    LIST_POP_EACH (struct wait, wait, &ended, link) {
        if (--wait->held->waits == 0) {
            held_end(self, wait->held, is_confirmed, error);
        }
        mem_free(wait);
    }
}

void read_index_done(void *group_ud, uint64_t round)
{
    end_waits(group_ud, round, true, 0);
}

void read_index_refuse(struct stream *stream, int error)
{
    end_waits(stream, UINT64_MAX, false, error);
}
