/* member_invariant: what holds for a member between two events. Only test builds check it. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/invariant.h"

static void check_pulls(const struct jet_member *self)
{
    uint64_t count = 0;
    bool has_served = false;
    LIST_EACH (const struct jet_pull, pull, &self->pulls, link) {
        INVARIANT(pull->messages != 0); /* a pull ends with its last message */
        has_served |= pull == self->served;
        count++;
    }
    INVARIANT(count == self->pull_count && count <= self->jet->pull_count);
    INVARIANT(self->served == NULL || (has_served && self->consumer.pull_corr != 0));
}

bool jet_member_invariant(const struct jet_member *self)
{
    if (self == NULL) {
        return true;
    }
    const struct gateway_consumer *consumer = &self->consumer;
    INVARIANT(hash_get(self->jet->members, buf_span(&self->key)) == self);
    INVARIANT((self->state == MEMBER_CLOSED) == (consumer->channel == 0));
    INVARIANT(self->state != MEMBER_DRAINING || self->is_pushing);
    if (self->state < MEMBER_OPEN) { /* the group has taken back all that the client held */
        INVARIANT(consumer->pull_corr == 0 && self->held_upto == 0 && self->queued_pulls == 0);
    }
    if (consumer->pull_corr == 0) { /* messages that no pull took have gone back with the Pull */
        INVARIANT(!gateway_consumer_has_returns(consumer) && self->unsent == 0);
    }
    /* An acknowledgement that no flush finds would let its message come again. */
    INVARIANT(!gateway_consumer_has_acks(consumer) || list_is_linked(&self->acking));
    check_pulls(self);
    return true;
}
