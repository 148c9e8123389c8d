/* channel: attaches consumers, subscriptions and watches, and attaches them again after a lost
 * connection. A channel that is DOWN attaches again, unless the server has refused it
 * permanently. */
#include "client/conn/call.h"
#include "client/conn/channel.h"
#include "client/conn/conn.h"

#include <stdio.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

/* --- attaching --- */

static void channel_end(struct channel *self, enum channel_state state, int code,
                        struct span detail)
{
    bool was_attached = self->state == CHANNEL_UP;
    call_cancel(self->client, &self->attach);
    if (self->number != 0) {
        /* cannot fail: the channel is in the table */
        (void) hash64_remove(self->client->channels.attached, self->number);
        self->number = 0;
    }
    self->state = state;
    self->code = code;
    (void) snprintf(self->detail, sizeof(self->detail), "%.*s", (int) detail.size,
                    detail.size != 0 ? (const char *) detail.data : "");
    if (self->kind->ended != NULL) {
        self->kind->ended(self, was_attached);
    }
    (void) pthread_cond_broadcast(&self->changed);
}

void channel_close(struct channel *self, int code, const char *detail)
{
    if (self->state == CHANNEL_ATTACHING) {
        channel_cancel(self); /* the server may still attach the consumer or subscription */
    }
    channel_end(self, CHANNEL_CLOSED, code, span_of(detail));
}

/* The server has refused or ended this channel: close it, or attach it again later if the error may
 * be temporary. */
static void channel_refused(struct channel *self, int code, struct span detail)
{
    struct rg_client *client = self->client;
    /* STALE_DELIVERY: a keyed group has taken messages back */
    if (!error_is_for_now(code) && code != ERR_TIMEOUT && code != ERR_STALE_DELIVERY) {
        channel_end(self, CHANNEL_CLOSED, code, detail);
        return;
    }
    channel_end(self, CHANNEL_DOWN, code, detail);
    self->retry_at_us = reconnect_back_off(client, &self->backoff_ms);
    client->channels.retry_us = min_u64(client->channels.retry_us, self->retry_at_us);
}

void channel_cancelled(struct rg_client *client, uint32_t number, int code, struct span detail)
{
    struct channel *self = channel_find(client, number);
    if (self != NULL) {
        channel_refused(self, code, detail);
    }
}

static void channel_answered(struct call *call)
{
    struct channel *self = call->ud;
    int result = call->result;
    if (result == 0 && call->ret_field == self->kind->answer) {
        self->state = CHANNEL_UP;
        self->backoff_ms = self->client->options.reconnect_min_ms;
        if (self->kind->attached != NULL) {
            self->kind->attached(self, call->ret_body.bytes);
        }
        self->was_up = self->was_up || self->state == CHANNEL_UP; /* `attached` may close it */
        (void) pthread_cond_broadcast(&self->changed);
    } else if (self->client->state != CLIENT_UP) {
        /* the channel attaches again on the next connection */
        channel_end(self, CHANNEL_DOWN, result, (struct span){0});
    } else {
        if (result == ERR_TIMEOUT) {
            channel_cancel(self); /* the server may still attach the consumer or subscription */
        }
        /* without an Error frame, there is no detail */
        bool is_error = call->ret_field == RAILGUN__FRAME__BODY_ERROR;
        struct span detail = is_error ? error_view(call->ret_body.bytes).detail : (struct span){0};
        channel_refused(self, result != 0 ? result : ERR_PROTOCOL, detail);
    }
    slice_release(&call->ret_body);
}

static void channel_attach(struct channel *self)
{
    struct rg_client *client = self->client;
    self->state = CHANNEL_ATTACHING;
    self->number = ++client->channels.last_number;
    (void) hash64_put(client->channels.attached, self->number, self); /* the number is new */
    buf_reset(&self->attach.body);
    self->kind->encode(self, &self->attach.body);
    self->attach.field = self->kind->request;
    self->attach.channel = self->number;
    self->attach.on_done = channel_answered;
    self->attach.ud = self;
    if (call_check_size(client, &self->attach) != 0) {
        channel_end(self, CHANNEL_CLOSED, ERR_TOO_LARGE, span_of(rg_last_error(client)));
        return;
    }
    call_start(client, &self->attach, client_request_deadline(client, client_now_us()));
}

/* --- all channels of a client --- */

void channels_init(struct rg_client *client)
{
    client->channels.attached = hash64_new();
    client->channels.retry_us = UINT64_MAX;
    list_init(&client->channels.all);
}

void channels_release(struct rg_client *client)
{
    INVARIANT(list_is_empty(&client->channels.all));
    hash64_destroy(&client->channels.attached);
}

struct channel *channel_find(const struct rg_client *client, uint32_t number)
{
    return hash64_get(client->channels.attached, number);
}

/* Attach channels that are DOWN and whose waiting time is over. */
static void channels_attach(struct rg_client *client, uint64_t now_us)
{
    client->channels.retry_us = UINT64_MAX;
    LIST_EACH (struct channel, self, &client->channels.all, of_client) {
        if (self->state != CHANNEL_DOWN || self->is_leaving) {
            continue;
        }
        if (now_us >= self->retry_at_us) {
            channel_attach(self);
        } else if (self->retry_at_us < client->channels.retry_us) {
            client->channels.retry_us = self->retry_at_us;
        }
    }
}

void channels_up(struct rg_client *client)
{
    channels_attach(client, UINT64_MAX);
}

void channels_check(struct rg_client *client, uint64_t now_us)
{
    if (now_us >= channels_next_us(client)) {
        channels_attach(client, now_us);
    }
}

uint64_t channels_next_us(const struct rg_client *client)
{
    return client->state == CLIENT_UP ? client->channels.retry_us : UINT64_MAX;
}

void channels_lost(struct rg_client *client)
{
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        if (channel->state != CHANNEL_CLOSED) {
            channel_end(channel, CHANNEL_DOWN, client->last_reason, span_of(client->last_detail));
        }
    }
}

void channels_stop(struct rg_client *client)
{
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        if (channel->state != CHANNEL_CLOSED) {
            channel_close(channel, ERR_CLOSED, "the client is closed");
        }
    }
}

/* --- opening and closing --- */

void channel_init(struct channel *self, struct rg_client *client, const struct channel_kind *kind)
{
    self->client = client;
    self->kind = kind;
    self->code = ERR_CLOSED;
    self->backoff_ms = client->options.reconnect_min_ms;
    list_init(&self->of_client);
    cond_init(&self->changed);
}

void channel_release(struct channel *self)
{
    call_release(&self->attach);
    (void) pthread_cond_destroy(&self->changed); /* no thread waits for it any more */
    client_unref(self->client);
}

static int channel_wait_up(struct channel *self)
{
    struct rg_client *client = self->client;
    uint64_t until_us = client_request_deadline(client, client_now_us());
    while (self->state != CHANNEL_UP && self->state != CHANNEL_CLOSED) {
        if (!cond_wait_until(&self->changed, &client->lock, until_us)) {
            break;
        }
    }
    if (self->state == CHANNEL_UP || self->was_up) {
        return 0;
    }
    /* while the channel waits to try again, `code` has the reason of the last refusal */
    bool was_refused = self->retry_at_us != 0;
    int code = self->state == CHANNEL_ATTACHING && !was_refused ? ERR_TIMEOUT : self->code;
    return error_note(code, "%s", self->detail[0] != 0 ? self->detail : rg_error_text(code));
}

int channel_open(struct channel *self)
{
    struct rg_client *client = self->client;
    client_lock(client);
    client_ref(client);
    list_push_back(&client->channels.all, &self->of_client);
    if (client->is_closing) {
        channel_close(self, ERR_CLOSED, "the client is closed");
    } else if (client->state == CLIENT_UP) {
        channel_attach(self);
    }
    int result = channel_wait_up(self);
    if (result < 0) {
        channel_remove(self);
    }
    client_unlock(client);
    return result;
}

void channel_leave(struct channel *self)
{
    self->is_leaving = true;
    while (self->in_callback) {
        /* the loop checks the condition */
        (void) pthread_cond_wait(&self->changed, &self->client->lock);
    }
}

void channel_remove(struct channel *self)
{
    channel_leave(self);
    channel_close(self, 0, "");
    list_remove(&self->of_client);
}

void channel_send(struct channel *self, uint32_t field, struct span body)
{
    conn_queue_frame(self->client, self->number, 0, field, body);
}

void channel_cancel(struct channel *self)
{
    if (self->client->state == CLIENT_UP) {
        channel_send(self, RAILGUN__FRAME__BODY_CANCEL, (struct span){0});
        client_wake(self->client);
    }
}

bool channel_ask(struct channel *self, uint32_t field, struct buf body)
{
    struct rg_client *client = self->client;
    struct call call = {.field = field, .channel = self->number, .body = body};
    bool is_answered =
        self->state == CHANNEL_UP && client->state == CLIENT_UP && !client->is_closing &&
        call_wait(client, &call, client_request_deadline(client, client_now_us())) == 0;
    call_release(&call);
    return is_answered;
}

int channel_wait(struct channel *self, uint64_t until_us)
{
    if (self->state == CHANNEL_CLOSED) {
        return error_note(ERR_CLOSED, "%s: %s", rg_error_name(self->code),
                          self->detail[0] != 0 ? self->detail : rg_error_text(self->code));
    }
    /* the I/O thread must not wait */
    if (client_is_io_thread(self->client) || client_now_us() >= until_us) {
        return error_note(ERR_AGAIN, "nothing came");
    }
    (void) client_wait(self->client, &self->changed, until_us, (struct on_cancel){0});
    return 0;
}
