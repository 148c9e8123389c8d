/* letter: reads a record of the relay's stream. Owns a copy of it. A queue's native publishers
 * choose their headers, so only those that logd adds may say where a dead letter goes. */
#include "frontd/amqp/relay/private.h"

#include "common/gateways/amqp_death.h"
#include "common/gateways/amqp_queue.h"

#include "frontd/amqp/routing/delay.h"

static const char *reason_of(struct span native)
{
    return span_is(native, "REJECTED")     ? "rejected"
           : span_is(native, "MAX_AGE")    ? "expired"
           : span_is(native, "MAX_FAILED") ? "delivery_limit"
                                           : "maxlen";
}

/* Find the queue, if its dead letters wait for a route. */
static bool find_keeper(struct amqp_routes *routes, struct span namespace_, struct span name,
                        struct buf *room, struct amqp_declared *ret_queue)
{
    const struct catalog_stream *stream = amqp_routes_stream(routes, namespace_, name);
    return stream != NULL && amqp_queue_read(stream->name, stream->spec, room, ret_queue) &&
           amqp_queue_keeps_dead_letters(ret_queue);
}

static void letter_read(struct letter *self, const struct batch_record *record, uint64_t ts_us,
                        struct amqp_routes *routes, struct span namespace_)
{
    struct amqp_sending *sending = &self->sending;
    struct span rest = record->raw;
    struct span reason = {0};
    struct span text = span_of("");
    struct span delayer = {0};
    struct span value;
    struct amqp_note note;
    for (struct span name; batch_header_next(&rest, &name, &value) == 1;) {
        reason = span_is(name, AMQP_REASON_HEADER) ? value : reason;
        text = span_is(name, AMQP_NOTE_HEADER) ? value : text;
        delayer = span_is(name, AMQP_DELAY_HEADER) ? value : delayer;
    }
    if (reason.size == 0 && delayer.size != 0) {
        self->kind = LETTER_DELAYED;
        sending->exchange = delayer;
        sending->message = amqp_message_of_letter(record, span_of(""), &self->table);
    } else if (reason.size != 0 && amqp_note_read(text, &self->note, &note)) {
        LOCAL_BUF(table);
        struct amqp_declared queue;
        if (self->failed != 0 &&
            find_keeper(routes, namespace_, note.queue, &self->declared, &queue)) {
            /* its policy may have been corrected */
            note.exchange = amqp_queue_dead_exchange(&queue);
            note.key = amqp_queue_dead_key(&queue);
        }
        const struct amqp_death death = {note.queue, reason_of(reason), ts_us / 1000000,
                                         note.exchange, note.key};
        const struct catalog_stream *source = amqp_routes_stream(routes, namespace_, note.queue);
        self->kind = LETTER_DEAD;
        self->queue = note.queue;
        self->has_source = source != NULL && source->created_us <= ts_us;
        sending->exchange = note.exchange;
        sending->message = amqp_message_of_letter(record, note.queue, &table);
        amqp_death_apply(&death, &sending->message, &self->table);
    }
}

struct letter *letter_new(const struct record_walk *walk, struct amqp_routes *routes,
                          struct span namespace_)
{
    struct letter *self = MEM_NEW(struct letter);
    struct batch_record record;
    list_init(&self->link);
    self->offset = walk->offset;
    self->failed = walk->failed;
    batch_append(&self->record, span_of(""), span_of(""), span_of(""), walk->record.raw);
    struct span copy = buf_span(&self->record);
    if (batch_next(&copy, &record) == 1) {
        letter_read(self, &record, walk->ts_us, routes, namespace_);
    }
    return self;
}

void letter_free(struct letter *self)
{
    list_remove(&self->link);
    buf_release(&self->sending.served);
    buf_release(&self->tried);
    buf_release(&self->record);
    buf_release(&self->note);
    buf_release(&self->declared);
    buf_release(&self->table);
    mem_free(self);
}

bool letter_is_in_cycle(const struct letter *self, const struct catalog_stream *stream)
{
    LOCAL_BUF(name);
    if (self->kind != LETTER_DEAD) {
        return false;
    }
    amqp_name_decode(&name, stream->name, stream_spec_view(stream->spec).gateway);
    return amqp_death_is_cycle(&self->sending.message, buf_span(&name));
}

bool letter_awaits_route(const struct letter *self, struct amqp_routes *routes,
                         struct span namespace_)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    return self->kind == LETTER_DEAD && find_keeper(routes, namespace_, self->queue, &room, &queue);
}
