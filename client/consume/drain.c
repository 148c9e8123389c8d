/* drain: leaves a group in an orderly way, because the program wants it, or because the
 * server ends and the consumer moves to another one. The server delivers nothing more. Records that
 * the caller has not taken go back to the server at once. The caller can acknowledge the others
 * until the server reports that none are left. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/scan.h"

#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "client/consume/consume.h"

void consumer_give_back_queue(struct rg_consumer *self)
{
    const struct nack_item at_once = {.has_delay = true}; /* not counted as failures */
    while (!list_is_empty(&self->deliveries)) {
        struct delivery *delivery = LIST_ENTRY(self->deliveries.next, struct delivery, of_queue);
        struct hot_runs runs = hot_runs_of(&delivery->head);
        struct hot_range run;
        LOCAL_BUF(ack);
        /* records from `limit` on are invalid */
        while (hot_runs_next(&runs, &run) && run.first < delivery->limit) {
            acks_append_nack(&ack, &at_once, run.first, min_u64(run.last, delivery->limit - 1));
        }
        if (ack.size != 0) {
            channel_send(&self->channel, RAILGUN__FRAME__BODY_ACK, buf_span(&ack));
        }
        delivery_free(delivery);
    }
}

void consumer_give_back_walk(struct rg_consumer *self)
{
    struct hot_runs runs = walk_runs(&self->walk);
    struct hot_range run;
    if (self->walk.left == 0 || self->walk_generation != atomic_load(&self->generation)) {
        return;
    }
    while (hot_runs_next(&runs, &run)) {
        struct nack_item nack = {.first = run.first, .last = run.last, .has_delay = true};
        consumer_nack(self, &nack); /* invalid records are left out */
    }
    walk_close(&self->walk);
}

static void drain_done(struct call *call)
{
    struct rg_consumer *self = call->ud;
    /* any other result means that the consumer has left the group */
    int result = call->result == ERR_TIMEOUT ? ERR_TIMEOUT : 0;
    slice_release(&call->ret_body);
    if (!self->is_moving) {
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
    if (atomic_load(&consumer->is_draining) || consumer->channel.state == CHANNEL_CLOSED) {
        /* if the consumer drains because it will move to another server, cancel the move */
        consumer->is_moving = false;
    } else if (consumer->channel.state != CHANNEL_UP || client->state != CLIENT_UP) {
        atomic_store(&consumer->is_draining, true);
        channel_close(&consumer->channel, 0, "drained");
    } else {
        uint64_t drain_ms = timeout_ms != 0 ? timeout_ms : consumer->group_drain_ms;
        drain_begin(consumer, drain_ms,
                    client_request_deadline(client, client_now_us() + drain_ms * 1000));
    }
    client_unlock(client);
    return 0;
}
