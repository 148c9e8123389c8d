/* drain: leaves a group in an orderly way, because the program wants it, or because the
 * server ends and the consumer moves to another one. The server delivers nothing more. Records that
 * the caller has not taken go back to the server at once. The caller can acknowledge the others
 * until the server reports that none are left. A consumer that loses its server meanwhile returns
 * to its messages (away.h), and drains on. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "client/consume/consume.h"
#include "client/consume/wakeup.h"

enum { LOOK_US = 10000, IDLE_CHECK_US = 500000, IDLE_GAP_US = 2000000 };
enum { IDLE_AWAY_MS = 600 * 1000 }; /* finished jobs wait so long for a node that was stopped */

void consumer_give_back_walk(struct rg_consumer *self)
{
    struct hot_runs runs = walk_runs(&self->walk);
    struct hot_range run;
    if (self->walk.left == 0 || self->walk_generation != atomic_load(&self->generation)) {
        return;
    }
    while (hot_runs_next(&runs, &run)) {
        struct nack_item nack = {
            .first = run.first, .last = run.last, .has_delay = true, .is_unseen = true};
        consumer_nack(self, &nack); /* invalid records are left out */
    }
    walk_close(&self->walk);
}

static void drain_done(struct call *call)
{
    struct rg_consumer *self = call->ud;
    /* any other result means that the consumer has left the group */
    int result = call->result == ERR_TIMEOUT ? ERR_TIMEOUT : 0;
    struct range held;
    bool returns = self->client->state != CLIENT_UP && self->away.token != 0 &&
                   acks_find_held(&self->acks, 0, &held);
    slice_release(&call->ret_body);
    if (self->leaves_by_us != 0 && !returns) {
        channel_close(&self->channel, result, result == 0 ? "drained" : "no answer in time");
    }
}

/* Lock held; the consumer is attached. */
static void drain_begin(struct rg_consumer *self, uint64_t drain_ms, uint64_t deadline_us)
{
    Railgun__Cancel cancel = {MESSAGE(cancel), WITH(drain, true), WITH(drain_ms, drain_ms)};
    struct rg_client *client = self->client;
    atomic_store(&self->is_draining, true);
    consumer_give_back_queue(self);
    busy_plan_give_back(self); /* the program may not ask again for a long time */
    buf_reset(&self->drain.body);
    scan_pack(&self->drain.body, &cancel.base);
    self->drain.field = RAILGUN__FRAME__BODY_CANCEL;
    self->drain.channel = self->channel.number;
    self->drain.on_done = drain_done;
    self->drain.ud = self;
    call_start(client, &self->drain, deadline_us);
    consumer_schedule(self); /* when pushing, the I/O thread gives the current delivery back */
    (void) pthread_cond_broadcast(&self->channel.changed);
    client_wake(client);
}

void consumers_move(struct rg_client *client, uint64_t drain_ms)
{
    LIST_FOREACH (&client->channels.all, node) {
        struct rg_consumer *self = consumer_of(LIST_ENTRY(node, struct channel, of_client));
        if (self != NULL && self->channel.state == CHANNEL_UP && !atomic_load(&self->is_draining)) {
            self->is_moving = true;
            drain_begin(self, drain_ms, client->drain_deadline_us);
        }
    }
}

void consumer_drain_rest(struct rg_consumer *self)
{
    uint64_t now_us = client_now_us();
    self->idle_us = 0;
    uint64_t until_us = max_u64(self->leaves_by_us, now_us + 1); /* 0 ms would mean the default */
    drain_begin(self, (until_us - now_us + 999) / 1000,
                client_request_deadline(self->client, until_us));
}

/* A program may never settle some message. It must not wait for itself for ever. */
void consumer_drain_waits(struct rg_consumer *self)
{
    if (!self->drains_until_idle || self->channel.state == CHANNEL_CLOSED) {
        return;
    }
    uint64_t count = acks_count_open(&self->acks);
    uint64_t now_us = client_now_us();
    bool is_idle = count == self->idle_count && atomic_load(&self->busy.jobs) == 0;
    /* Between two distant calls, it has probably worked. */
    self->idle_us = is_idle ? self->idle_us + min_u64(now_us - self->waited_us, IDLE_GAP_US) : 0;
    self->idle_count = count;
    self->waited_us = now_us;
    uint64_t limit_ms = consumer_is_away(self) ? IDLE_AWAY_MS : DRAIN_MS_DEFAULT;
    bool is_over = self->idle_us >= limit_ms * 1000;
    if (is_over && consumer_is_away(self)) {
        self->away.until_us = now_us;
    } else if (is_over) {
        channel_cancel(&self->channel);
        channel_close(&self->channel, 0, "drained");
        client_wake(self->client);
    }
}

uint64_t consumer_drain_check(struct rg_consumer *self, uint64_t now_us)
{
    if (!self->drains_until_idle || self->channel.state == CHANNEL_CLOSED) {
        return UINT64_MAX;
    }
    if (now_us >= self->idle_check_us) { /* only the program can show that it still waits */
        self->idle_check_us = now_us + IDLE_CHECK_US;
        consumer_look_again(self);
    }
    return self->idle_check_us;
}

/* Lock held. `drain_ms` 0: no limit. */
static void drain_ask(struct rg_consumer *self, uint64_t drain_ms)
{
    self->drains_until_idle = drain_ms == 0;
    drain_ms = drain_ms != 0 ? drain_ms : UINT32_MAX;
    (void) pthread_cond_signal(&self->client->second_sender.changed);
    self->leaves_by_us = client_now_us() + drain_ms * 1000;
    atomic_store(&self->is_draining, true);
    if (self->is_moving || consumer_is_away(self) || self->channel.state == CHANNEL_CLOSED) {
        return;
    }
    if (self->channel.state == CHANNEL_UP) {
        drain_begin(self, drain_ms, client_request_deadline(self->client, self->leaves_by_us));
    } else {
        channel_close(&self->channel, 0, "drained");
    }
}

int rg_consumer_drain(struct rg_consumer *consumer, uint32_t timeout_ms)
{
    if (consumer == NULL) {
        return error_note(ERR_USAGE, "rg_consumer_drain: consumer is NULL");
    }
    struct rg_client *client = consumer->client;
    int result = client_check(client, "rg_consumer_drain");
    if (result < 0) {
        return result;
    }
    client_lock(client);
    if (consumer->leaves_by_us == 0) {
        drain_ask(consumer, timeout_ms != 0 ? timeout_ms : consumer->group_drain_ms);
    }
    client_unlock(client);
    return 0;
}

uint64_t consumer_drain_left_us(struct rg_consumer *consumer)
{
    if (consumer == NULL || consumer->client->is_forked) {
        return 0;
    }
    client_lock(consumer->client);
    uint64_t left_us = consumer->leaves_by_us - min_u64(consumer->leaves_by_us, client_now_us());
    client_unlock(consumer->client);
    return left_us;
}

/* --- closing the client. Other threads may close consumers while these functions wait --- */

static bool reports_await_return(struct rg_client *client)
{
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        struct rg_consumer *self = consumer_of(channel);
        if (self != NULL && consumer_is_away(self) &&
            (acks_are_waiting(&self->acks) || self->commits.live != 0)) {
            return true;
        }
    }
    return false;
}

/* Returns the channel of a consumer whose reports may wait in frontd for a new leader, or 0. */
static uint32_t take_unconfirmed(struct rg_client *client)
{
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        struct rg_consumer *self = consumer_of(channel);
        if (self != NULL && channel->state == CHANNEL_UP && self->away.token != 0 &&
            self->walk_last != 0 && !self->away.is_flushed) {
            self->away.is_flushed = true;
            acks_send(self);
            return channel->number;
        }
    }
    return 0;
}

void consumers_flush(struct rg_client *client, uint64_t deadline_us)
{
    while (reports_await_return(client) && client_now_us() < deadline_us) {
        /* the loop checks the condition */
        (void) cond_wait_until(&client->first_over, &client->lock, client_now_us() + LOOK_US);
    }
    for (uint32_t number; client->state == CLIENT_UP && client_now_us() < deadline_us &&
                          (number = take_unconfirmed(client)) != 0;) {
        struct call call = {.field = RAILGUN__FRAME__BODY_EXTEND, .channel = number};
        (void) call_wait(client, &call, deadline_us); /* any answer comes after the reports */
        call_release(&call);
    }
}

bool consumers_leave(struct rg_client *client)
{
    bool has_left = false;
    bool has_received = false;
    LIST_EACH (struct channel, channel, &client->channels.all, of_client) {
        struct rg_consumer *self = consumer_of(channel);
        if (self != NULL && channel->state == CHANNEL_UP && !channel->is_leaving) {
            has_left = true;
            has_received |= self->walk_last != 0 || !list_is_empty(&self->deliveries);
            acks_send(self);
            channel_cancel(channel);
            channel_close(channel, ERR_CLOSED, "the client is closed");
        }
    }
    if (has_received && client->state == CLIENT_UP && !client->last_ping.is_open) {
        client->last_ping.field = RAILGUN__FRAME__BODY_PING;
        call_start(client, &client->last_ping, client->close_deadline_us);
    }
    client_wake(client);
    return has_left;
}
