/* deliver: turns logd's events into frames for clients. Must never copy the bytes of a batch. */
#include "frontd/stream/deliver.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/hot.h"

#include "frontd/stream/attach.h"
#include "frontd/stream/channel.h"
#include "frontd/stream/crowd.h"
#include "frontd/stream/ends.h"
#include "frontd/stream/leaders.h"
#include "frontd/stream/watchers.h"
#include "frontd/stream/memory_group.h"
#include "frontd/stream/moves.h"

/* The client could not read the frame, and would connect again and again. */
static void cancel_too_large(struct frontd *frontd, struct channel *channel, const char *problem)
{
    LOCAL_BUF(cancel);
    VIEW_WRITE(&cancel, cancel, WITH(code, (uint32_t) -ERR_TOO_LARGE),
               WITH(detail, span_of(problem)));
    channel_detach(frontd, channel->logd, channel->consumer, false);
    session_send(channel->session, channel->number, 0, RAILGUN__FRAME__BODY_CANCEL,
                 buf_span(&cancel));
    channel_remove(channel);
}

static void excess_release(struct request *request)
{
    (void) crowd_leave(request); /* it has waited */
    bus_release(request->frontd->bus, request->bus_id);
    frontd_request_end(request->frontd, request);
}

/* A record is larger than the consumer's credit, and logd may have one for each other consumer.
 * Only the credit of the bus can hold those back. */
static void excess_take(struct session *session, struct bus_message *message)
{
    conn_allow_excess(session->conn, message->body.bytes.size);
    if (crowd_must_wait(session, message->body.bytes.size)) {
        struct request *request = frontd_request_new(session->frontd, NULL);
        request->bus_id = message->ticket;
        bus_message_hold(message);
        crowd_wait(request, message->body.bytes.size, excess_release);
    }
}

static void deliver_batch(struct frontd *frontd, struct channel *channel,
                          struct bus_message *message)
{
    struct hot_delivery delivery;
    if (hot_deliver_read(message->meta, &delivery) != 0) {
        log_error("logd sent a delivery that cannot be read",
                  "consumer=%" PRIu64 " action=\"it is not delivered\"", channel->consumer);
        return;
    }
    const char *problem =
        session_frame_problem(channel->session, message->meta, message->body.bytes);
    if (problem != NULL && delivery.count == 1) {
        cancel_too_large(frontd, channel, problem);
        return;
    }
    if (channel->credit.delivered_bytes + message->body.bytes.size > channel->credit.told_bytes) {
        excess_take(channel->session, message);
    }
    if (channel->has_jobs) {
        moves_hold(channel, delivery.count, message->body.bytes.size);
    }
    session_send_batch(channel->session, channel->number, 0, RAILGUN__FRAME__BODY_DELIVER,
                       message->meta, &message->body);
    credit_delivered(&channel->credit, delivery.count, message->body.bytes.size);
    channel->comeback.delivered_last =
        max_u64(channel->comeback.delivered_last, delivery.last_offset);
    if (channel->comeback.token != 0) {
        ledger_delivered(&channel->comeback.ledger, &delivery);
    }
    ++*frontd->counters.deliveries;
    *frontd->counters.delivered_records += delivery.count;
    if (credit_is_held_back(&channel->credit)) {
        channel_touch(channel);
    }
    pull_delivered(channel);
}

/* Close a consumer that logd has ended, unless it can go on at the next leader. */
static void deliver_cancel(struct channel *channel, struct span cancel)
{
    struct session *session = channel->session;
    uint64_t code = cancel_view(cancel).code;
    if (channel->corr == 0 && code == (uint64_t) -ERR_NOT_LEADER && !channel->is_ephemeral) {
        channel_follow_leader(channel);
        return;
    }
    if (channel->corr == 0) {
        if (!channel->is_leaving || code != (uint64_t) -ERR_RS_CANCELLED) {
            session_send(session, channel->number, 0, RAILGUN__FRAME__BODY_CANCEL, cancel);
        }
        channel_remove(channel);
        return;
    }
    attach_refuse(channel, code != 0 && code < 1000 ? -(int) code : ERR_INTERNAL, NULL);
}

void deliver_message(struct frontd *frontd, struct upstream *logd, struct bus_message *message)
{
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_LEADS) {
        leaders_learn(frontd->leaders, logd, message->meta);
        return;
    }
    bool has_moved = message->type == RAILGUN__BUS_TYPE__BUS_LOG_END_MOVED;
    if (has_moved || message->type == RAILGUN__BUS_TYPE__BUS_LOG_END_UNKNOWN) {
        ends_forget(frontd, message->subject, has_moved);
        return;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_GIVEN_UP) {
        watchers_on_given_up(frontd->watchers, message);
        return;
    }
    if (message->type == RAILGUN__BUS_TYPE__BUS_LOG_EVENTS) {
        watchers_on_events(frontd->watchers, message);
        return;
    }
    struct channel *channel = channels_find(frontd->channels, message->subject);
    /* Ignore events for consumers that are gone, being cancelled, or no longer at this logd. */
    if (channel == NULL || channel->sm.state == CHANNEL_CLOSING ||
        (channel->logd != logd && channel->sm.state != CHANNEL_ATTACHING)) {
        return;
    }
    switch (message->type) {
    case RAILGUN__BUS_TYPE__BUS_LOG_DELIVER:
        deliver_batch(frontd, channel, message);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_HANDOVER:
        channel->comeback.is_planned = true;
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_EVENT:
        comeback_on_event(&channel->comeback, message->meta);
        session_send(channel->session, channel->number, 0, RAILGUN__FRAME__BODY_GROUP_EVENT,
                     message->meta);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_FLOOR:
        memory_group_floor(channel, message->meta);
        break;
    case RAILGUN__BUS_TYPE__BUS_LOG_CANCEL:
        deliver_cancel(channel, message->meta);
        break;
    default:
        break;
    }
}
