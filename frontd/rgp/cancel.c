/* cancel: a client leaves a channel, at once or by draining. When draining, nothing more is
 * delivered, but the consumer may still acknowledge what it holds. CancelOk follows when it holds
 * nothing, or after the time limit, which logd enforces. With a lease, the channel closes at once,
 * and logd keeps what the consumer holds (ack.c). */
#include "frontd/rgp/handle.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/log.view.h"

#include "frontd/catalog/peers.h"
#include "frontd/stream/channel.h"
#include "frontd/topics/switch/subscription.h"
#include "frontd/base/upstream.h"
#include "frontd/stream/watchers.h"

static deferred_fn cancel_consumer;

static void cancel_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    struct frontd *frontd = request->frontd;
    struct channel *channel = channel_of_request(request);
    if (request->session == NULL) {
        return;
    }
    if (channel != NULL && channel->sm.state == CHANNEL_DRAINING && outcome == BUS_OK &&
        reply->status == ERR_NOT_LEADER && channel->logd == request->upstream) {
        channel_follow_leader(channel); /* the refusal has come before the news */
        channel = channels_find(frontd->channels, request->consumer);
    }
    if (channel != NULL && channel->sm.state != CHANNEL_DRAINING &&
        channel->sm.state != CHANNEL_CLOSING) { /* the leader has changed meanwhile */
        if (deferred_repeat(channel, request, RAILGUN__FRAME__BODY_CANCEL, cancel_consumer) == 0) {
            return;
        }
        channel_detach(frontd, channel->logd, channel->consumer, false);
    }
    if (channel != NULL) { /* NULL: another Cancel has removed the channel */
        const struct bus_link *link = upstream_link(request->upstream);
        if (outcome != BUS_OK && link != NULL && bus_link_id(link) == request->number) {
            /* no answer in time: detach again */
            channel_detach(frontd, request->upstream, channel->consumer, false);
        }
        channel_remove(channel);
    }
    if (request->corr != 0) {
        bool is_ok = outcome == BUS_OK && reply->status == 0;
        session_send(request->session, request->channel, request->corr,
                     RAILGUN__FRAME__BODY_CANCEL_OK, is_ok ? reply->meta : (struct span){0});
    }
}

static void lease_done(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    if (request->session != NULL && outcome == BUS_OK && reply->status == ERR_QUOTA) {
        struct channel *channel = channels_find(request->frontd->channels, request->consumer);
        if (channel != NULL) {
            channel_remove(channel);
        }
        session_send_error(request->session, request->channel, request->corr, ERR_OVERLOADED,
                           "the group has too many leases");
        return;
    }
    cancel_done(request, outcome, reply);
}

/* logd has no member for this consumer, so it ends at once. */
static int cancel_now(struct session *self, const struct frame_view *view, struct channel *channel)
{
    if (channel->corr != 0) {
        session_send_error(self, channel->number, channel->corr, ERR_RS_CANCELLED,
                           "the channel was cancelled");
    }
    channel_remove(channel);
    return session_reply(self, view, RAILGUN__FRAME__BODY_CANCEL_OK, (struct span){0});
}

static int cancel_ask(struct session *self, const struct frame_view *view, struct channel *channel,
                      const struct cancel_view *cancel)
{
    const struct bus_link *link = channel->logd != NULL ? upstream_link(channel->logd) : NULL;
    struct request *request = NULL;
    if (channel->sm.state == CHANNEL_ENSURING || channel->sm.state == CHANNEL_LOST ||
        link == NULL) {
        return cancel_now(self, view, channel);
    }
    int result = session_request(self, view, cancel_done, &request);
    if (result != 0) {
        return result;
    }
    if (channel->corr != 0) {
        session_send_error(self, channel->number, channel->corr, ERR_RS_CANCELLED,
                           "the channel was cancelled");
        session_corr_close(self, channel->corr);
        channel->corr = 0;
    }
    /* in other states the consumer holds nothing */
    bool is_lease = cancel->lease && channel->sm.state == CHANNEL_OPEN;
    bool is_drain = cancel->drain && !is_lease && channel->sm.state == CHANNEL_OPEN;
    /* deliveries that are on their way belong to the lease, so they must reach the client */
    sm_move(&channel->sm, is_drain || is_lease ? CHANNEL_DRAINING : CHANNEL_CLOSING);
    request->done = is_lease ? lease_done : cancel_done;
    request->number = bus_link_id(link);
    buf_append(&request->keep, view->body);
    LOCAL_BUF(meta);
    struct log_detach_view detach = {
        WITH(count_failed, cancel->count_failed),
        /* After GoAway, the library leaves only to attach at another node. */
        .comes_back =
            is_drain && conn_state(self->conn) == CONN_DRAINING && self->frontd->peers->count != 0,
        .goes_away =
            is_drain && conn_state(self->conn) == CONN_DRAINING && channel->consume.returns,
        .drain = is_drain,
        .has_drain_ms = is_drain && cancel->has_drain_ms,
        .drain_ms = is_drain ? min_u64(cancel->drain_ms, UINT32_MAX) : 0,
        .lease = is_lease,
        .has_lease_ms = is_lease,
        .lease_ms = is_lease ? cancel->lease_ms : 0,
    };
    detach.return_ms = detach.goes_away ? comeback_return_ms(channel) : 0;
    channel_ask(channel, request, RAILGUN__BUS_TYPE__BUS_LOG_DETACH,
                log_detach_view_write(&meta, &detach), is_drain ? UINT32_MAX : 0);
    return 0;
}

static int cancel_leave(struct session *self, const struct frame_view *view,
                        struct channel *channel)
{
    if (session_corr_is_open(self, view->corr)) {
        return frame_refuse(self, view, ERR_BAD_REQUEST, "corr is in use by an open request");
    }
    channel->is_leaving = true;
    channel->leave_corr = view->corr;
    session_corr_open(self, view->corr);
    channel_tell_leaving(channel);
    return 0;
}

static int cancel_consumer(struct session *self, const struct frame_view *view,
                           struct payload *owner)
{
    struct cancel_view cancel = cancel_view(view->body);
    struct channel *channel = session_find_channel(self, view->channel);
    (void) owner;
    if (channel == NULL || channel->sm.state == CHANNEL_CLOSING ||
        ((channel->sm.state == CHANNEL_DRAINING || channel->is_leaving) && cancel.drain)) {
        return frame_refuse(self, view, ERR_CHANNEL, "nothing is open on this channel");
    }
    if (channel->is_queue && channel->corr == 0 && cancel.drain && cancel.drain_ms == 0 &&
        !cancel.lease && !(channel->consume.returns && conn_state(self->conn) == CONN_DRAINING)) {
        return cancel_leave(self, view, channel);
    }
    /* The last acknowledgements of a consumer that drains may have been lost with the leader. With
     * strict deadlines, a delivery that was lost on its way would wait for its deadline. */
    bool needs_member = comeback_has_work(channel) || channel->consume.strict_deadlines ||
                        (cancel.drain && ledger_has_reports(&channel->comeback.ledger));
    if (deferred_is_needed(channel) && (!channel->comeback.is_keeping || needs_member)) {
        return deferred_add(channel, view, cancel_consumer);
    }
    return cancel_ask(self, view, channel, &cancel);
}

int handle_cancel(struct session *self, const struct frame_view *view, const Railgun__Frame *frame)
{
    (void) frame;
    struct subscription *subscription = session_find_subscription(self, view->channel);
    if (subscription != NULL || watchers_cancel(self->frontd->watchers, self, view->channel)) {
        if (subscription != NULL) {
            subscription_cancel(subscription);
        }
        return session_reply(self, view, RAILGUN__FRAME__BODY_CANCEL_OK, (struct span){0});
    }
    return cancel_consumer(self, view, NULL);
}
