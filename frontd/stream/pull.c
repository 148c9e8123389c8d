/* pull: see the header. Must never answer while logd may still have credit. */
#include "frontd/stream/pull.h"

#include "common/base/mem.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "frontd/stream/channel.h"

enum { RETRY_MS = 100, NEXT_LEADER_MS = 3000 };

struct pull {
    uint64_t corr;
    struct credit before; /* the channel's numbers at the beginning */
    bool is_ending;
    bool has_lost_leader;
    uint64_t next_leader_by_ms; /* 0: it does not wait for the next leader */
    struct wheel_timer timer;   /* does not run while logd is asked */
};

bool pull_is_ending(const struct channel *channel)
{
    return channel->pull != NULL && channel->pull->is_ending;
}

void pull_finish(struct channel *channel, struct span more_fields)
{
    struct session *session = channel->session;
    struct pull *pull = channel->pull;
    struct credit *credit = &channel->credit;
    LOCAL_BUF(body);
    if (pull == NULL) {
        return;
    }
    uint64_t corr = pull->corr;
    VIEW_WRITE(&body, pull_ok,
               WITH(messages, credit->delivered_messages - pull->before.delivered_messages),
               WITH(bytes, credit->delivered_bytes - pull->before.delivered_bytes));
    buf_append(&body, more_fields);
    *credit = (struct credit){0};
    wheel_cancel(loop_wheel(session->frontd->loop), &pull->timer);
    MEM_FREE(channel->pull);
    session_corr_close(session, corr);
    if (!session->is_dead) {
        session_send(session, channel->number, corr, RAILGUN__FRAME__BODY_PULL_OK, buf_span(&body));
    }
}

static bool is_used_up(const struct credit *credit)
{
    return credit->delivered_messages >= credit->granted_messages ||
           credit->delivered_bytes >= credit->granted_bytes;
}

/* Only a leader that has got the credit may say that a queue has no more. */
static bool needs_leader(const struct channel *channel)
{
    return channel->is_queue && !channel->is_leaving && !is_used_up(&channel->credit);
}

/* A Pull without a wait asks whether there are messages. After a fault, the next leader says so. */
static bool awaits_leader(const struct channel *channel)
{
    struct pull *pull = channel->pull;
    pull->has_lost_leader |=
        channel->sm.state == CHANNEL_LOST || channel->sm.state == CHANNEL_REATTACHING;
    return needs_leader(channel) ||
           (pull->has_lost_leader && !channel->is_leaving && !is_used_up(&channel->credit) &&
            loop_now_ms(channel->session->frontd->loop) < pull->next_leader_by_ms);
}

static bool has_told_credit(const struct channel *channel)
{
    const struct credit *credit = &channel->credit;
    return channel->sm.state == CHANNEL_OPEN && credit->told_messages >= credit->granted_messages &&
           credit->told_bytes > credit->delivered_bytes;
}

static void credit_ended(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct channel *channel = channels_find(request->frontd->channels, request->consumer);
    if (channel == NULL || channel->pull == NULL) {
        return;
    }
    if (outcome == BUS_OK && reply->status == 0 &&
        (reply->meta.size != 0 || !needs_leader(channel))) {
        pull_finish(channel, reply->meta);
    } else {
        channel->pull->has_lost_leader = true;
        loop_timer_start(request->frontd->loop, &channel->pull->timer, RETRY_MS);
    }
}

static void pull_end(struct wheel_timer *timer, void *ud)
{
    struct channel *channel = ud;
    struct frontd *frontd = channel->session->frontd;
    bool awaits = awaits_leader(channel);
    if (awaits) {
        channel->pull->is_ending = false;
        channel_touch(channel);
    }
    channels_flush(frontd->channels); /* logd must get the credit first */
    if (awaits && !has_told_credit(channel)) {
        loop_timer_start(frontd->loop, timer, RETRY_MS);
        return;
    }
    channel->pull->is_ending = true;
    if (channel->sm.state == CHANNEL_LOST) {
        pull_finish(channel, (struct span){0}); /* the credit has ended with the member */
    } else if (channel->logd == NULL) {
        loop_timer_start(frontd->loop, timer, RETRY_MS);
    } else {
        struct request *request = frontd_request_new(frontd, credit_ended);
        channel_ask(channel, request, RAILGUN__BUS_TYPE__BUS_LOG_END_CREDIT, (struct span){0}, 0);
    }
}

void pull_begin(struct channel *channel, uint64_t corr, uint64_t wait_ms)
{
    struct pull *pull = MEM_NEW(struct pull);
    pull->corr = corr;
    pull->before = channel->credit;
    if (wait_ms == 0) {
        pull->next_leader_by_ms = loop_now_ms(channel->session->frontd->loop) + NEXT_LEADER_MS;
    }
    wheel_timer_init(&pull->timer, pull_end, channel);
    channel->pull = pull;
    session_corr_open(channel->session, corr);
    if (wait_ms == 0 || is_used_up(&channel->credit)) {
        pull_end(&pull->timer, channel);
    } else {
        loop_timer_start(channel->session->frontd->loop, &pull->timer, wait_ms);
    }
}

void pull_end_now(struct channel *channel)
{
    if (channel != NULL && channel->pull != NULL && !channel->pull->is_ending) {
        loop_timer_start(channel->session->frontd->loop, &channel->pull->timer, 0);
    }
}

void pull_delivered(struct channel *channel)
{
    struct pull *pull = channel->pull;
    if (pull != NULL && !pull->is_ending && is_used_up(&channel->credit)) {
        wheel_cancel(loop_wheel(channel->session->frontd->loop), &pull->timer);
        pull_end(&pull->timer, channel);
    }
}
