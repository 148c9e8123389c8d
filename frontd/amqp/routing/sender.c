/* sender: see the header. Owns the copies that wait for room in the publisher: they are only
 * references, so a large message for many queues needs little memory. Must never call a message
 * stored while one of its copies is open. */
#include "frontd/amqp/routing/sender.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/amqp/routing/delay.h"
#include "frontd/gateway/chains.h"
#include "frontd/gateway/publisher.h"
#include "frontd/session/named_rules.h"

enum { SCRATCH_KEPT_MAX = 4096 };

/* Comes back with the publisher's result. */
struct note {
    struct amqp_sending *sending;
    uint64_t log_group;
    bool is_overflow; /* that queue has refused the copy, which goes to the relay instead */
};

/* In `waiting`, the name of its delayer follows. */
struct copy {
    struct note note;
    struct amqp_target target; /* its stream is looked up again */
    uint64_t delay_ms;
    size_t delayer_size; /* 0: it is no timer */
};

struct amqp_sender {
    struct gateway_client *client;
    const struct amqp_routing *routing;
    const struct amqp_sender_events *events;
    void *ud;
    struct gateway_publisher *publisher;
    const struct chains *chains;
    uint64_t streams_serial; /* of the catalogue, when no copy was open for a replaced stream */
    struct amqp_hold_waiter waiter;
    struct buf waiting; /* the copies of one message, and those that overflow */
    size_t waiting_from;
    struct list rerouted; /* sendings that have lost a stream */
    struct buf headers;
};

/* --- outcomes --- */

static void forget_served(struct buf *served, uint64_t log_group)
{
    for (size_t at = 0; at < served->size; at += sizeof(log_group)) {
        if (bytes_load_u64(served->data + at) == log_group) {
            served->size -= sizeof(log_group);
            memmove(served->data + at, served->data + served->size, sizeof(log_group));
            return;
        }
    }
}

static void copy_end(struct amqp_sender *self, struct note note, int error)
{
    struct amqp_sending *sending = note.sending;
    if (error != 0) {
        forget_served(&sending->served, note.log_group);
    }
    if (error != 0 && error != ERR_STREAM_DELETED && (error != ERR_QUOTA || sending->error == 0)) {
        sending->error = error;
    }
    if (error == ERR_STREAM_DELETED) { /* at once, or later messages would overtake it */
        sending->mark = barrier_mark(self->client->frontd->barrier);
        list_push_once(&self->rerouted, &sending->link);
        gateway_wake(self->client);
    }
    if (--sending->open_copies != 0 || list_is_linked(&sending->link)) {
        return;
    }
    self->events->on_outcome(self->ud, sending,
                             sending->error != 0         ? AMQP_REFUSED
                             : sending->served.size != 0 ? AMQP_STORED
                                                         : AMQP_UNROUTABLE);
}

/* Let a copy that a full queue has refused become a dead letter, if the queue asks for that. */
static bool overflow_begin(struct amqp_sender *self, struct note note)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    const struct catalog_stream *stream =
        catalog_find_log_group(self->client->frontd->catalog, note.log_group);
    if (note.is_overflow || stream == NULL ||
        !amqp_queue_read(stream->name, stream->spec, &room, &queue) ||
        !amqp_queue_dead_letters_refused(&queue)) {
        return false;
    }
    if (!self->events->passes_overflow_on && note.sending->error == 0) {
        note.sending->error = ERR_QUOTA;
    }
    const struct copy copy = {.note = {note.sending, note.log_group, .is_overflow = true}};
    buf_append(&self->waiting, span_make(&copy, sizeof(copy)));
    gateway_wake(self->client);
    return true;
}

static void on_results(void *ud, struct gateway_results *results)
{
    struct amqp_sender *self = ud;
    while (gateway_results_next(results)) {
        struct note note;
        memcpy(&note, results->note.data, sizeof(note));
        int error = results->outcome == GATEWAY_FAILED ? -(int) results->error.code : 0;
        if (error == 0 && !note.is_overflow && self->events->on_copy != NULL) {
            self->events->on_copy(self->ud, note.sending, note.log_group, results->offset);
        }
        if (error != ERR_QUOTA || !overflow_begin(self, note)) {
            copy_end(self, note, error);
        }
    }
}

/* --- copies --- */

static void put_headers(const struct amqp_message *message, const struct amqp_target *target,
                        struct buf *headers)
{
    struct span priority = message->properties[AMQP_PRIORITY];
    uint64_t ttl_ms = 0;
    amqp_message_put_headers(message, headers);
    if (target->is_queue && amqp_message_expiration(message, &ttl_ms)) {
        pb_append_varint(headers, RECORD__TTL_MS, max_u64(ttl_ms, 1));
    }
    if (priority.size != 0 && priority.data[0] != 0 && target->priority_max != 0) {
        pb_append_varint(headers, RECORD__PRIORITY,
                         min_u64(priority.data[0], target->priority_max));
    } else if (priority.size != 0 && priority.data[0] > AMQP_NORMAL_PRIORITY_MAX) {
        pb_append_varint(headers, RECORD__PRIORITY, 1); /* only a quorum queue's group heeds it */
    }
}

static void put_overflow_headers(const struct amqp_message *message,
                                 const struct catalog_stream *full, struct buf *headers)
{
    LOCAL_BUF(room);
    LOCAL_BUF(note);
    struct amqp_declared queue;
    if (amqp_queue_read(full->name, full->spec, &room, &queue) &&
        amqp_queue_dead_exchange(&queue).data != NULL) { /* or the relay drops the letter */
        amqp_note_put(&note, &queue);
    }
    amqp_message_put_headers(message, headers);
    batch_header_append(headers, span_of(AMQP_REASON_HEADER), span_of("MAX_READY"));
    batch_header_append(headers, span_of(AMQP_NOTE_HEADER), buf_span(&note));
}

/* The relay's stream or its table of timers; NULL if a user's own stream has that name, or none. */
static const struct catalog_stream *find_relay(const struct amqp_sender *self, const char *name)
{
    const struct catalog_stream *stream = session_stream(self->client->session, span_of(name));
    return stream != NULL &&
                   named_rules_is_relay(named_rules_of(self->client->session), stream->name)
               ? stream
               : NULL;
}

static bool is_late(const struct amqp_sender *self, const struct amqp_sending *sending)
{
    return sending->give_up_ms != 0 &&
           loop_now_ms(self->client->frontd->loop) >= sending->give_up_ms;
}

/* Returns false if it has to wait. */
static bool copy_publish(struct amqp_sender *self, const struct copy *copy, struct span delayer)
{
    const struct catalog_stream *stream = copy->target.stream;
    const struct amqp_message *message = &copy->note.sending->message;
    LOCAL_BUF(key);
    if (gateway_publisher_is_full(self->publisher)) {
        return false;
    }
    buf_reset(&self->headers);
    if (copy->note.is_overflow) {
        put_overflow_headers(message, stream, &self->headers);
        stream = find_relay(self, AMQP_RELAY_STREAM);
    } else if (delayer.size != 0) {
        amqp_delay_put(message, delayer, copy->delay_ms, &key, &self->headers);
    } else {
        put_headers(message, &copy->target, &self->headers);
    }
    gateway_publisher_add(self->publisher,
                          &(struct gateway_message){
                              .stream = stream->name,
                              .stream_id = stream->id,
                              .give_up_ms = copy->note.sending->give_up_ms,
                              .payload = message->body,
                              .key = delayer.size != 0 ? buf_span(&key) : message->key,
                              .headers = buf_span(&self->headers),
                              .note = span_make(&copy->note, sizeof(copy->note)),
                          });
    return true;
}

static void copy_begin(struct amqp_sender *self, struct copy *copy, struct span delayer)
{
    struct amqp_sending *sending = copy->note.sending;
    copy->note.log_group = copy->target.stream->log_group;
    copy->delayer_size = delayer.size;
    sending->open_copies++;
    buf_append(&sending->served, span_make(&copy->note.log_group, sizeof(uint64_t)));
    if (self->waiting.size != 0 || !copy_publish(self, copy, delayer)) {
        buf_append(&self->waiting, span_make(copy, sizeof(*copy)));
        buf_append(&self->waiting, delayer);
    }
}

static void publish_waiting(struct amqp_sender *self)
{
    while (self->waiting_from < self->waiting.size) {
        const uint8_t *at = self->waiting.data + self->waiting_from;
        struct copy copy;
        memcpy(&copy, at, sizeof(copy));
        copy.target.stream =
            catalog_find_log_group(self->client->frontd->catalog, copy.note.log_group);
        if (copy.target.stream == NULL) {
            copy_end(self, copy.note, ERR_STREAM_DELETED);
        } else if (copy.note.is_overflow && find_relay(self, AMQP_RELAY_STREAM) == NULL) {
            copy_end(self, copy.note, ERR_NOT_FOUND);
        } else if (!copy_publish(self, &copy, span_make(at + sizeof(copy), copy.delayer_size))) {
            if (!is_late(self, copy.note.sending)) {
                return;
            }
            copy_end(self, copy.note, ERR_TIMEOUT);
        }
        self->waiting_from += sizeof(copy) + copy.delayer_size;
        gateway_wake(self->client);
    }
    buf_release(&self->waiting);
    self->waiting_from = 0;
}

/* --- routing --- */

static bool route(struct amqp_sender *self, const struct amqp_sending *sending, bool may_use_cache,
                  struct amqp_route *ret_route)
{
    struct amqp_holds *holds = self->routing->holds;
    if (self->waiting.size != 0 ||
        (!may_use_cache && !amqp_holds_may_route(holds, sending->mark, &self->waiter))) {
        return false;
    }
    *ret_route = amqp_routes_find(self->routing->routes, self->client->session->namespace_,
                                  sending->exchange, &sending->message, sending->lot);
    return !may_use_cache || ret_route->is_complete ||
           amqp_holds_may_route(holds, sending->mark, &self->waiter);
}

bool amqp_sender_route(struct amqp_sender *self, const struct amqp_sending *sending,
                       struct amqp_route *ret_route)
{
    uint64_t serial = catalog_streams_serial(self->client->frontd->catalog);
    if (!list_is_empty(&self->rerouted) ||
        (serial != self->streams_serial && chains_have_replaced(self->chains))) {
        return false; /* it would overtake what is routed again */
    }
    self->streams_serial = serial;
    return route(self, sending, sending->exchange.size == 0, ret_route);
}

static void send_timers(struct amqp_sender *self, struct amqp_sending *sending,
                        const struct amqp_route *route, const struct hash64 *served)
{
    struct copy copy = {.note.sending = sending, .delay_ms = route->delay_ms};
    copy.target.stream = find_relay(self, AMQP_DELAY_TABLE);
    if (copy.target.stream == NULL) {
        sending->error = ERR_NOT_FOUND;
        return;
    }
    /* With several, it is not known which ones have their timers. */
    bool is_served = served != NULL && route->delayer_count == 1 &&
                     hash64_get(served, copy.target.stream->log_group) != NULL;
    for (size_t i = 0; !is_served && i < route->delayer_count; i++) {
        copy_begin(self, &copy, route->delayers[i]);
    }
}

void amqp_sender_send(struct amqp_sender *self, struct amqp_sending *sending,
                      const struct amqp_route *route)
{
    struct hash64 *served = sending->served.size != 0 ? hash64_new() : NULL;
    for (size_t at = 0; at < sending->served.size; at += sizeof(uint64_t)) {
        (void) hash64_put(served, bytes_load_u64(sending->served.data + at), sending);
    }
    if (sending->patience_ms != 0 && sending->give_up_ms == 0) {
        sending->give_up_ms = loop_now_ms(self->client->frontd->loop) + sending->patience_ms;
    }
    list_init(&sending->link);
    sending->open_copies++; /* until all have begun */
    for (size_t i = 0; i < route->target_count; i++) {
        struct copy copy = {.note.sending = sending, .target = route->targets[i]};
        if ((served == NULL || hash64_get(served, copy.target.stream->log_group) == NULL) &&
            (self->events->wants == NULL || self->events->wants(self->ud, sending, &copy.target))) {
            copy_begin(self, &copy, span_of(""));
        }
    }
    if (route->delayer_count != 0) {
        send_timers(self, sending, route, served);
    }
    hash64_destroy(&served);
    copy_end(self, (struct note){.sending = sending}, 0);
}

void amqp_sender_flush(struct amqp_sender *self)
{
    publish_waiting(self);
    LIST_EACH (struct amqp_sending, sending, &self->rerouted, link) {
        struct amqp_route found;
        if (!route(self, sending, false, &found)) {
            if (!is_late(self, sending)) {
                break;
            }
            sending->error = ERR_TIMEOUT;
            found = (struct amqp_route){0};
        }
        list_remove(&sending->link);
        amqp_sender_send(self, sending, &found);
        gateway_wake(self->client);
    }
    gateway_publisher_flush(self->publisher);
    if (self->headers.capacity > SCRATCH_KEPT_MAX) {
        buf_release(&self->headers);
    }
}

int amqp_sender_trouble(const struct amqp_sender *self)
{
    return chains_trouble(self->chains);
}

/* --- life cycle --- */

struct amqp_sender *amqp_sender_new(struct gateway_client *client,
                                    const struct amqp_routing *routing,
                                    const struct amqp_sender_events *events, void *ud)
{
    struct amqp_sender *self = MEM_NEW(struct amqp_sender);
    *self = (struct amqp_sender){client, routing, events, ud, .waiter.client = client};
    self->publisher = gateway_publisher_new(client, self, on_results);
    self->chains = gateway_publisher_persist(self->publisher, routing->producers);
    list_init(&self->waiter.link);
    list_init(&self->rerouted);
    return self;
}

void amqp_sender_destroy(struct amqp_sender **self)
{
    if (*self != NULL) {
        gateway_publisher_destroy(&(*self)->publisher);
        list_remove(&(*self)->waiter.link);
        buf_release(&(*self)->waiting);
        buf_release(&(*self)->headers);
        MEM_FREE(*self);
    }
}
