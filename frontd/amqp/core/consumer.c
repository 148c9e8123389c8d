/* consumer: see the header. Owns the consumers. AMQP cannot take a delivery back, so if a member
 * loses its messages, the connection must close. */
#include "frontd/amqp/core/consumer.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/wire/fields.h"

#include "frontd/amqp/core/objects.h"

enum { GET_IDLE_MS = 1500 };

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name

void amqp_consumer_touch(struct amqp_consumer *self)
{
    list_push_once(&self->channel->client->touched, &self->of_touched);
    gateway_wake(self->call.client);
}

static const struct catalog_stream *stream_of(const struct amqp_consumer *self)
{
    return catalog_find_log_group(self->call.client->frontd->catalog, self->log_group);
}

static void close_for_loss(const struct amqp_consumer *self, const char *why)
{
    amqp_close(self->channel->client, AMQP_CONNECTION_FORCED, 0,
               STR_FORMAT(600, "unacknowledged messages of queue '%.*s' come again: %s",
                          AMQP_TEXT(self->queue), why));
}

static struct gateway_call *asking(struct amqp_consumer *self)
{
    list_push_once(&self->channel->asking, &self->of_asking);
    return &self->call;
}

/* Only a durable Ack has a note: whether it finishes messages. Otherwise it may fail, because it
 * only returns messages, which come again anyway. The other requests need no answers. */
static void consumer_answered(struct gateway_call *call, void *note,
                              const struct gateway_answer *answer)
{
    struct amqp_consumer *self = (struct amqp_consumer *) call;
    const struct err_info *info = answer->error != 0 ? err_find(answer->error) : NULL;
    self->open_syncs -= note != NULL;
    if (note != NULL && *(const bool *) note && stream_of(self) != NULL && info != NULL &&
        (info->class_ == ERR_CLASS_RETRY || info->class_ == ERR_CLASS_UNSURE)) {
        close_for_loss(self, "its leader has not confirmed the acknowledgements");
    }
    amqp_consumer_touch(self);
}

bool amqp_consumers_are_idle(struct amqp_channel *channel)
{
    return list_is_empty(&channel->asking);
}

/* --- life cycle --- */

struct amqp_consumer *amqp_consumer_new(struct amqp_channel *channel, enum amqp_consumer_kind kind,
                                        const struct amqp_source *source)
{
    struct amqp_client *client = channel->client;
    struct amqp_consumer *self = MEM_NEW(struct amqp_consumer);
    gateway_call_begin(&self->call, &client->gateway, consumer_answered);
    self->channel = channel;
    self->member.of = &client->members;
    gateway_consumer_begin(&self->member);
    list_push_back(&channel->consumers, &self->of_channel);
    list_init(&self->of_asking);
    list_init(&self->of_touched);
    list_init(&self->of_unwritten);
    buf_append_byte(&self->key, (uint8_t) kind);
    buf_append(&self->key, kind == AMQP_GETS ? channel->method.queue : channel->method.consumer);
    buf_append(&self->queue, channel->method.queue);
    self->log_group = source->stream->log_group;
    self->timeout_ms = source->consumer_timeout_ms;
    self->is_quorum = source->is_quorum;
    self->ends_queue = source->is_auto_delete && kind == AMQP_CONSUMES;
    self->no_ack = channel->method.no_ack;
    self->prefetch = channel->prefetch;
    self->used_ms = UINT64_MAX;
    if (channel->consumer_by_key == NULL) {
        channel->consumer_by_key = hash_new();
    }
    (void) hash_put(channel->consumer_by_key, buf_span(&self->key), self); /* the key is free */
    return self;
}

struct amqp_consumer *amqp_consumer_find(const struct amqp_channel *channel,
                                         enum amqp_consumer_kind kind, struct span name)
{
    LOCAL_BUF(key);
    buf_append_byte(&key, (uint8_t) kind);
    buf_append(&key, name);
    return channel->consumer_by_key != NULL ? hash_get(channel->consumer_by_key, buf_span(&key))
                                            : NULL;
}

static void stop(struct amqp_consumer *self, bool has_left)
{
    if (self->state < AMQP_LEAVING) {
        (void) hash_remove(self->channel->consumer_by_key, buf_span(&self->key)); /* returns it */
    }
    self->state = has_left ? AMQP_LEFT : AMQP_LEAVING;
    self->channel->may_share = true;
    amqp_consumer_touch(self);
}

static void consumer_free(struct amqp_consumer *self)
{
    gateway_call_end(&self->call);
    gateway_consumer_forget(&self->member);
    list_remove(&self->of_channel);
    list_remove(&self->of_asking);
    list_remove(&self->of_touched);
    list_remove(&self->of_unwritten);
    buf_release(&self->key);
    buf_release(&self->queue);
    buf_release(&self->unwritten);
    buf_release(&self->got);
    mem_free(self);
}

void amqp_consumers_free(struct amqp_channel *channel)
{
    hash_destroy(&channel->consumer_by_key);
    LIST_POP_EACH (struct amqp_consumer, self, &channel->consumers, of_channel) {
        consumer_free(self);
    }
    channel->prefetched = channel->prefetch = channel->global_prefetch = 0;
}

/* --- verdicts --- */

static void sync_verdicts(struct amqp_consumer *self)
{
    if (self->member.channel != 0 &&
        (self->is_unsynced || gateway_consumer_has_acks(&self->member))) {
        gateway_consumer_ack(&self->member, asking(self))->note =
            mem_copy(&self->has_finished_some, sizeof(bool));
        self->has_finished_some = self->is_unsynced = false;
        self->open_syncs++;
    }
}

void amqp_consumer_send_verdicts(struct amqp_consumer *self)
{
    if (self->member.channel == 0) {
        gateway_consumer_drop(&self->member);
    } else if (self->state >= AMQP_LEAVING) {
        sync_verdicts(self); /* the member may end with these, and then cannot be asked */
    } else if (gateway_consumer_has_acks(&self->member)) {
        (void) gateway_consumer_ack(&self->member, NULL); /* returns NULL */
        self->is_unsynced = true;
    }
}

void amqp_consumers_sync(struct amqp_channel *channel)
{
    LIST_EACH (struct amqp_consumer, self, &channel->consumers, of_channel) {
        sync_verdicts(self);
    }
}

/* --- leaving --- */

static void leave_end(struct gateway_call *call)
{
    struct amqp_consumer *self = (struct amqp_consumer *) call;
    const struct catalog_stream *stream = stream_of(self);
    stop(self, true);
    if (self->ends_queue && stream != NULL) {
        amqp_ask_control(call, stream,
                         (struct group_control_view){.op = RAILGUN__GROUP_CONTROL__OP__END,
                                                     .if_no_consumers = true});
    }
}

void amqp_consumer_leave(struct amqp_consumer *self)
{
    stop(self, false);
    sync_verdicts(self);
    gateway_consumer_drain(&self->member);
    /* This changes nothing, but its answer follows the last delivery. */
    (void) gateway_consumer_extend(&self->member, asking(self));
    gateway_then(&self->call, leave_end);
}

void amqp_consumer_drop(struct amqp_consumer *self)
{
    gateway_consumer_close(&self->member);
    stop(self, true);
}

/* No drain: the next single active consumer would begin before the messages are back. */
void amqp_consumers_halt(struct amqp_channel *channel)
{
    amqp_consumers_sync(channel);
    LIST_EACH (struct amqp_consumer, self, &channel->consumers, of_channel) {
        if (self->state >= AMQP_LEAVING) {
            continue;
        }
        stop(self, amqp_consumer_gets(self));
        if (self->member.pull_corr != 0) {
            (void) gateway_consumer_extend(&self->member, asking(self)); /* it follows the Pull */
        } else if (self->credit != 0) {
            (void) gateway_consumer_pull(&self->member, asking(self), 0, 0, 0);
        }
    }
}

static void abandon(struct amqp_consumer *self)
{
    const struct amqp_client *client = self->channel->client;
    amqp_accept_written(self, client->stage == AMQP_SERVES || client->owes_close_ok);
    gateway_consumer_end_pull(&self->member);
    sync_verdicts(self);
    if (self->member.channel != 0) {
        (void) gateway_consumer_abandon(&self->member, asking(self)); /* it needs no note */
        gateway_consumer_forget(&self->member);
    }
}

void amqp_consumers_abandon(struct amqp_channel *channel)
{
    LIST_EACH (struct amqp_consumer, self, &channel->consumers, of_channel) {
        if (self->state == AMQP_LEFT) { /* first, because their messages may be older */
            abandon(self);
        }
    }
    LIST_EACH (struct amqp_consumer, self, &channel->consumers, of_channel) {
        if (self->state == AMQP_LEAVING) {
            abandon(self);
            gateway_then(&self->call, leave_end);
        }
    }
}

/* --- what the session says --- */

/* Without its member, messages would come again that the client holds, or takes for settled. */
static bool needs_member(const struct amqp_consumer *self)
{
    return self->held != 0 || gateway_consumer_has_acks(&self->member) || self->is_unsynced ||
           self->open_syncs != 0;
}

static void on_cancel(struct amqp_consumer *self, struct cancel_view cancel)
{
    int error = -(int) cancel.code;
    bool is_consumer = self->state == AMQP_ACTIVE && !amqp_consumer_gets(self);
    LOCAL_BUF(text);
    if (error != ERR_STREAM_DELETED && error != ERR_NOT_FOUND && stream_of(self) != NULL) {
        gateway_error_text(&text, error, cancel.detail);
        if (is_consumer || needs_member(self)) {
            close_for_loss(self, buf_text(&text));
        }
    } else if (is_consumer && self->channel->client->takes_cancel) {
        amqp_send(self->channel,
                  &(struct amqp_method){.id = AMQP_BASIC_CANCEL,
                                        .consumer = amqp_consumer_tag(self),
                                        .no_wait = true},
                  NULL);
    }
}

static void on_event(const struct amqp_consumer *self, uint64_t type)
{
    if (needs_member(self) &&
        (type == EVENT(REWOUND) || type == EVENT(DEADLINE) || type == EVENT(SEEK)) &&
        stream_of(self) != NULL) {
        close_for_loss(self, "its leader has taken them back");
    }
}

void amqp_consumers_frame(struct amqp_client *client, const struct gateway_answer *frame)
{
    struct gateway_consumer *member = gateway_consumers_find(&client->members, frame->channel);
    if (member == NULL) {
        return;
    }
    struct amqp_consumer *self = LIST_ENTRY(member, struct amqp_consumer, member);
    if (frame->type == BODY(DELIVER) && amqp_consumer_gets(self)) {
        buf_set(&self->got, frame->body);
        pb_append_bytes(&self->got, DELIVER__BATCH, frame->batch);
    } else if (frame->type == BODY(DELIVER)) {
        amqp_deliver(self, frame->body, frame->batch, 0);
    } else if (frame->corr != 0 && frame->corr == member->pull_corr) {
        self->has_found_none = self->credit != 0;
        self->credit = 0;
        self->channel->may_share = true;
        gateway_consumer_end_pull(member);
    } else if (frame->type == BODY(GROUP_EVENT)) {
        on_event(self, group_event_view(frame->body).type);
    } else if (frame->type == BODY(CANCEL) || frame->type == BODY(CANCEL_OK)) {
        if (frame->type == BODY(CANCEL)) {
            on_cancel(self, cancel_view(frame->body));
        }
        gateway_consumer_forget(member);
        stop(self, true);
    }
    amqp_consumer_touch(self);
    INVARIANT_SLOW(amqp_consumer_invariant(self));
}

void amqp_consumers_check_rights(struct session *session)
{
    struct amqp_client *client = session->outlet_ud;
    HASH64_EACH (struct gateway_consumer, member, client->members.by_channel) {
        const struct amqp_consumer *self = LIST_ENTRY(member, struct amqp_consumer, member);
        const struct catalog_stream *stream = stream_of(self);
        if (stream != NULL && !amqp_may_read(client, stream)) {
            amqp_channel_close(
                self->channel, AMQP_ACCESS_REFUSED, 0,
                STR_FORMAT(300, "read access to queue '%.*s' in vhost '%s' refused for user '%s'",
                           AMQP_TEXT(self->queue), client->vhost, client->login));
        }
    }
}

/* --- work --- */

static void consumer_flush(struct amqp_consumer *self)
{
    if (gateway_call_is_due(&self->call)) {
        gateway_call_go_on(&self->call);
    }
    if (self->member.pull_corr == 0 && (self->state == AMQP_LEFT || self->credit == 0)) {
        self->channel->may_share |= gateway_consumer_has_returns(&self->member);
        gateway_consumer_end_pull(&self->member); /* what it gives back cannot come straight back */
    }
    amqp_consumer_send_verdicts(self);
    amqp_prefetch_fill(self);
    INVARIANT_SLOW(amqp_consumer_invariant(self));
    if (self->call.next == NULL && list_is_empty(&self->call.frames)) {
        list_remove(&self->of_asking);
        if (self->member.channel == 0 && self->held == 0) {
            consumer_free(self);
        }
    }
}

void amqp_consumers_flush(struct amqp_client *client)
{
    LIST_EACH (struct amqp_consumer, self, &client->unwritten, of_unwritten) {
        amqp_accept_written(self, false);
    }
    LIST_POP_EACH (struct amqp_consumer, self, &client->touched, of_touched) {
        consumer_flush(self);
        gateway_wake(&client->gateway); /* a command may wait for this */
    }
}

/* Only a member can tell the next leader what it has acknowledged. So it stays until a later tick
 * finds that stored. */
static void leave_idle(struct amqp_consumer *self)
{
    if (needs_member(self)) {
        sync_verdicts(self);
        amqp_consumer_touch(self);
    } else {
        amqp_consumer_leave(self);
    }
}

void amqp_consumers_tick(struct amqp_channel *channel, bool is_client_gone)
{
    uint64_t now_ms = amqp_now_ms(channel->client);
    LIST_EACH (struct amqp_consumer, self, &channel->consumers, of_channel) {
        if (is_client_gone && self->member.channel != 0) {
            amqp_consumer_drop(self);
        } else if (self->state == AMQP_ACTIVE && self->used_ms != UINT64_MAX &&
                   now_ms >= self->used_ms + GET_IDLE_MS && self->held == 0) {
            leave_idle(self);
        }
    }
}
