/* prefetch: how many messages a consumer asks for. Its own prefetch is credit.
 *
 * A global prefetch is shared by the consumers of a channel. They pull in turn, and one whose queue
 * is empty keeps a credit of 1. So too many may come: deliver.c gives the surplus back.
 *
 * Consumers of a lower priority get messages only while this one has no room. So logd is told when
 * the credit is less than the room (logd/group/precedence.h). */
#include "frontd/amqp/core/consumer.h"

#include <inttypes.h>

#include "common/base/minmax.h"

#include "frontd/stream/channel.h"

enum { CREDIT_MAX = 2000, PULL_BYTES = 64 << 20 };

static bool is_shared(const struct amqp_consumer *self)
{
    return self->channel->global_prefetch != 0 && !self->no_ack && !amqp_consumer_gets(self);
}

static uint64_t less(uint64_t limit, uint64_t used)
{
    return limit - min_u64(limit, used);
}

static uint64_t own_room(const struct amqp_consumer *self)
{
    return self->no_ack          ? less(CREDIT_MAX, amqp_unwritten_count(self))
           : self->prefetch != 0 ? less(self->prefetch, self->held)
                                 : CREDIT_MAX;
}

bool amqp_prefetch_allows(const struct amqp_consumer *self)
{
    return !is_shared(self) || self->channel->prefetched < self->channel->global_prefetch;
}

void amqp_prefetch_count(struct amqp_consumer *self, bool is_more)
{
    uint64_t change = is_more ? 1 : UINT64_MAX;
    self->held += change;
    self->channel->prefetched += amqp_consumer_gets(self) ? 0 : change;
    self->channel->may_share = true;
}

static bool may_ask(const struct amqp_consumer *self)
{
    return self->state == AMQP_ACTIVE && !amqp_consumer_gets(self) && self->member.pull_corr == 0;
}

static void grant_up_to(struct amqp_consumer *self, uint64_t credit)
{
    if (credit > self->credit) {
        amqp_consumer_send_verdicts(self); /* what it has requeued comes first */
        gateway_consumer_grant(&self->member, credit - self->credit);
        self->credit = credit;
    }
}

/* Afterwards, it has no credit. */
static void pull(struct amqp_consumer *self, uint64_t count)
{
    amqp_consumer_send_verdicts(self);
    self->credit = count;
    (void) gateway_consumer_pull(&self->member, NULL, count, PULL_BYTES, 0); /* returns NULL */
}

/* Would the consumer take more than its credit? With a global prefetch, the answer changes only
 * when its queue runs empty or its channel stays full, so that a busy worker seldom reports. */
static bool has_more_room(const struct amqp_consumer *self)
{
    if (!is_shared(self)) {
        return self->no_ack || self->prefetch == 0 || own_room(self) > self->credit;
    }
    if (self->has_found_none && self->credit != 0) {
        return true;
    }
    return self->has_more_room && amqp_prefetch_allows(self) && own_room(self) != 0;
}

/* Tell logd if that has changed. logd forgets it whenever the session attaches the member again. */
static void report_room(struct amqp_consumer *self)
{
    bool has_more = has_more_room(self);
    if (self->state != AMQP_ACTIVE || amqp_consumer_gets(self) ||
        (!has_more && !self->has_more_room)) {
        return;
    }
    const struct channel *channel =
        session_find_channel(self->channel->client->gateway.session, self->member.channel);
    if (channel == NULL || channel->sm.state != CHANNEL_OPEN ||
        (has_more == self->has_more_room && channel->attach_serial == self->attach_serial)) {
        return;
    }
    self->has_more_room = has_more;
    self->attach_serial = channel->attach_serial;
    amqp_consumer_send_verdicts(self);
    gateway_consumer_note_queued(&self->member, has_more);
    (void) gateway_consumer_ack(&self->member, NULL); /* returns NULL */
}

static void share(struct amqp_channel *channel)
{
    uint64_t room = less(channel->global_prefetch, channel->prefetched);
    uint64_t sharers = 0;
    uint64_t busy = 0;
    struct list served;
    list_init(&served);
    LIST_EACH (const struct amqp_consumer, each, &channel->consumers, of_channel) {
        if (is_shared(each) && each->state == AMQP_ACTIVE) {
            sharers++;
            busy += !each->has_found_none;
            room = less(room, each->member.pull_corr != 0 ? each->credit : 0);
        }
    }
    uint64_t part = max_u64(room / max_u64(busy, 1), 1);
    LIST_EACH (struct amqp_consumer, each, &channel->consumers, of_channel) {
        uint64_t count = min_u64(min_u64(part, room), own_room(each));
        if (!is_shared(each) || !may_ask(each) || gateway_consumer_has_returns(&each->member)) {
            continue;
        }
        if (sharers == 1) {
            grant_up_to(each, count);
        } else if (each->has_found_none) {
            grant_up_to(each, min_u64(own_room(each), 1));
        } else if (each->credit == 0 && count != 0) {
            pull(each, count);
            room -= count;
            list_move_back(&served, &each->of_channel);
        }
        report_room(each);
    }
    list_move_all(&channel->consumers, &served);
}

void amqp_prefetch_fill(struct amqp_consumer *self)
{
    struct amqp_channel *channel = self->channel;
    if (channel->client->stage != AMQP_SERVES || channel->farewell.size != 0) {
        return;
    }
    if (may_ask(self) && gateway_consumer_has_returns(&self->member)) {
        pull(self, 0);
    } else if (may_ask(self) && !is_shared(self)) {
        bool has_plenty = self->credit > CREDIT_MAX / 2;
        grant_up_to(self, has_plenty ? 0 : own_room(self));
    }
    if (channel->global_prefetch != 0 && channel->may_share) {
        channel->may_share = false;
        share(channel);
    }
    report_room(self);
}

void amqp_qos(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    const struct amqp_method *method = &channel->method;
    bool is_global = method->global || channel->client->has_global_prefetch;
    if (method->prefetch_size != 0) {
        amqp_fail(channel, AMQP_NOT_IMPLEMENTED, "prefetch_size!=0 (%" PRIu64 ")",
                  method->prefetch_size);
        return;
    }
    channel->prefetch = is_global ? channel->prefetch : (uint32_t) method->count;
    channel->global_prefetch = is_global ? (uint32_t) method->count : 0;
    channel->may_share = true;
    LIST_EACH (struct amqp_consumer, each, &channel->consumers, of_channel) {
        amqp_consumer_touch(each);
    }
    amqp_done(channel, &(struct amqp_method){.id = AMQP_BASIC_QOS_OK});
}
