/* consumer_invariant: what holds for a consumer between two events. Only test builds check it. */
#include "frontd/amqp/core/consumer.h"

#include "common/base/invariant.h"

static void check_deliveries(const struct amqp_consumer *self)
{
    const struct amqp_channel *channel = self->channel;
    uint64_t unsettled = channel->unacked.count - channel->unacked.settled_count +
                         channel->postponed.count - channel->postponed.settled_count +
                         channel->judged.count;
    bool is_alone = channel->consumers.next == channel->consumers.previous;
    INVARIANT(is_alone ? self->held == unsettled : self->held <= unsettled);
    INVARIANT((self->unwritten.size != 0) == list_is_linked(&self->of_unwritten));
    if (amqp_consumer_gets(self)) {
        INVARIANT(self->credit == 0);
    } else if (!self->no_ack) {
        INVARIANT(self->held <= channel->prefetched);
        INVARIANT(self->prefetch == 0 || self->held + self->credit <= self->prefetch);
    }
}

bool amqp_consumer_invariant(const struct amqp_consumer *self)
{
    bool is_found = hash_get(self->channel->consumer_by_key, buf_span(&self->key)) == self;
    INVARIANT(is_found == (self->state < AMQP_LEAVING));
    INVARIANT(self->member.channel != 0 || self->state >= AMQP_LEAVING);
    if (self->state == AMQP_JOINING) {
        INVARIANT(self->held == 0 && self->credit == 0 && self->member.pull_corr == 0);
    }
    /* A verdict that no flush finds would let its message come again. */
    INVARIANT(!gateway_consumer_has_acks(&self->member) || list_is_linked(&self->of_touched));
    /* The channel must not close before its verdicts are durable. */
    INVARIANT(self->open_syncs == 0 || list_is_linked(&self->of_asking));
    check_deliveries(self);
    return true;
}
