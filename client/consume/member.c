/* member: what all files of a consumer need: waking the threads that serve it, queueing its events,
 * and encoding its offsets. Calls no other file of this room. */
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "client/base/to_wire.h"
#include "client/consume/consume.h"
#include "client/consume/wakeup.h"

enum { DOUBTFUL_RANGES_MAX = 4096, LOOK_US = 500 * 1000 };

struct rg_consumer *consumer_of(struct channel *channel)
{
    return channel != NULL && channel->kind->request == RAILGUN__FRAME__BODY_CONSUME
               ? LIST_ENTRY(channel, struct rg_consumer, channel)
               : NULL;
}

void delivery_free(struct delivery *delivery)
{
    list_remove(&delivery->of_queue);
    slice_release(&delivery->body);
    ranges_destroy(&delivery->skipped);
    mem_free(delivery);
}

bool consumer_is_strict(const struct rg_consumer *consumer)
{
    return atomic_load(&consumer->is_strict);
}

bool consumer_is_cumulative(const struct rg_consumer *consumer)
{
    return atomic_load(&consumer->is_strict) && (consumer->flags & RG_CONSUME_TRANSACTIONAL) == 0;
}

/* --- waking --- */

void consumer_schedule(struct rg_consumer *self)
{
    list_push_once(&self->client->busy, &self->of_busy);
}

void consumer_tell(struct rg_consumer *self, struct rg_event event, struct span detail)
{
    if (self->options.on_event == NULL || self->channel.is_leaving) {
        return;
    }
    struct event_item *item = MEM_NEW(struct event_item);
    item->detail = mem_text(detail.data, detail.size);
    item->event = event;
    item->event.detail = item->detail;
    list_push_back(&self->events, &item->of_queue);
    consumer_schedule(self);
}

void consumer_wake(struct rg_consumer *self)
{
    (void) pthread_cond_broadcast(&self->channel.changed);
    if (self->wake != NULL) {
        self->wake(self->wake_ud);
    }
}

void consumer_look_again(struct rg_consumer *self)
{
    consumer_wake(self);
    consumer_schedule(self);
    client_wake(self->client);
}

void consumer_set_wakeup(struct rg_consumer *consumer, void (*wake)(void *ud), void *ud)
{
    if (consumer != NULL && !consumer->client->is_forked) {
        client_lock(consumer->client);
        consumer->wake = wake;
        consumer->wake_ud = ud;
        client_unlock(consumer->client);
    }
}

void consumer_note_topic(struct rg_consumer *self)
{
    if (!atomic_exchange(&self->is_topic, true)) {
        places_note_topic(self->client, span_of(self->stream));
    }
}

bool consumer_orders_together(const struct rg_consumer *consumer, uint64_t one, uint64_t other)
{
    return consumer_partition(consumer, one).last == consumer_partition(consumer, other).last;
}

void consumer_expect_rewinds(struct rg_consumer *self, struct span ack)
{
    if (!atomic_load(&self->is_topic) || !atomic_load(&self->is_strict)) {
        return;
    }
    VIEW_EACH (nack, nack, ack_view(ack).nacks) {
        struct hot_range partition = consumer_partition(self, offset_range_view(nack.range).first);
        self->rewinding = self->rewinding != NULL ? self->rewinding : ranges_new();
        ranges_set(self->rewinding, partition.last, partition.last, 0);
    }
}

void consumer_rewound(struct rg_consumer *self)
{
    if (self->rewinding != NULL && ranges_count(self->rewinding) != 0) {
        return;
    }
    if (atomic_exchange(&self->is_rewinding, false) && self->options.on_message != NULL) {
        consumer_schedule(self); /* continue to push messages */
        client_wake(self->client);
    }
    consumer_wake(self);
}

void consumer_set_ack_wait(struct rg_consumer *consumer, uint64_t ack_wait_ms)
{
    consumer->ack_wait_ms = ack_wait_ms;
    consumer->extend_us = client_now_us() + ack_wait_ms * 1000 / EXTENDS_IN_WAIT;
    consumer->busy.check_us = 0;
    consumer->client->second_sender.is_wanted = true;
    (void) pthread_cond_signal(&consumer->client->second_sender.changed);
}

bool consumer_must_await_return(struct rg_consumer *self)
{
    if (consumer_is_away(self)) {
        self->away.until_us =
            min_u64(self->away.until_us, client_request_deadline(self->client, client_now_us()));
        return true;
    }
    /* After the drain of a consumer that moves, its connection is about to end. */
    return self->is_moving && !self->drain.is_open && self->channel.state == CHANNEL_UP;
}

void consumer_await_return(struct rg_consumer *self)
{
    while (consumer_must_await_return(self)) {
        /* the loop checks the condition */
        (void) cond_wait_until(&self->channel.changed, &self->client->lock,
                               client_now_us() + LOOK_US);
    }
}

void consumer_doubt(struct rg_consumer *self, uint64_t first, uint64_t last)
{
    struct away *away = &self->away;
    struct range lowest;
    struct range next;
    away->doubtful = away->doubtful != NULL ? away->doubtful : ranges_new();
    ranges_set(away->doubtful, first, last, 0);
    if (ranges_count(away->doubtful) > DOUBTFUL_RANGES_MAX &&
        ranges_lowest(away->doubtful, &lowest) &&
        ranges_find_from(away->doubtful, lowest.last + 1, &next)) {
        ranges_set(away->doubtful, lowest.first, next.first, 0);
    }
}

/* --- encoding --- */

void acks_append_range(struct buf *out, uint32_t number, uint64_t first, uint64_t last)
{
    uint8_t bytes[2 * (PB_TAG_SIZE_MAX + PB_VARINT_SIZE_MAX)];
    uint8_t *at = pb_put_varint(pb_put_tag(bytes, OFFSET_RANGE__FIRST, PB_VARINT), first);
    at = pb_put_varint(pb_put_tag(at, OFFSET_RANGE__LAST, PB_VARINT), last);
    pb_append_bytes(out, number, span_make(bytes, (size_t) (at - bytes)));
}

void acks_append_nack(struct buf *out, const struct nack_item *nack, uint64_t first, uint64_t last)
{
    struct nack_view view = {
        WITH_MESSAGE(range, offset_range, WITH(first, first), WITH(last, last)),
        .has_delay_ms = nack->has_delay,
        .delay_ms = nack->has_delay ? nack->delay_ms : 0,
        .no_count = !nack->count,
        .reject = nack->reject,
        .has_reason = nack->reason != NULL,
        .reason = span_of_text(nack->reason),
        .unseen = nack->is_unseen,
    };
    VIEW_WRITE(out, ack, .nacks_view = &view);
}
