/* ack: Ack, Extend, Credit and Pull of consumers. Acks go on to logd unchanged; only the channel is
 * looked up here. They wait while the consumer returns to its member. If it cannot, one-way frames
 * are dropped, and requests end with TIMEOUT. Also handles Settle. */
#include "frontd/rgp/handle.h"

#include <assert.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"
#include "common/wire/log.view.h"
#include "common/wire/scan.h"

#include "frontd/stream/channel.h"
#include "frontd/stream/moves.h"
#include "frontd/stream/to_logd.h"
#include "frontd/topics/switch/subscription.h"
#include "frontd/base/upstream.h"

static struct ranges *acknowledged_by(const struct ack_view *ack)
{
    struct ranges *covered = ranges_new();
    VIEW_EACH (offset_range, range, ack->ranges) {
        if (range.first <= range.last && range.first != UINT64_MAX) {
            ranges_set(covered, range.first, min_u64(range.last, UINT64_MAX - 1), 0);
        }
    }
    if (ack->up_to != 0) {
        ranges_set(covered, 1, min_u64(ack->up_to, UINT64_MAX - 1), 0);
    }
    return covered;
}

/* A nack also keeps its messages out of the ranges that its frame acknowledges. */
static bool must_repeat_nack(struct nack_view nack, const struct ranges *acknowledged)
{
    struct offset_range_view range = offset_range_view(nack.range);
    struct range next;
    return nack.reject ||
           (ranges_find_from(acknowledged, range.first, &next) && next.first <= range.last);
}

/* Handle an Ack whose answer was lost. If the consumer has returned, logd has taken its nacked
 * messages back already. A second nack would be refused, or would hit their next delivery. But a
 * late Ack may name messages that the ledger does not have. */
static int handle_ack_again(struct session *self, const struct frame_view *view,
                            struct payload *owner)
{
    const struct channel *channel = session_find_consumer(self, view->channel);
    struct ack_view ack = ack_view(view->body);
    if (channel == NULL || !channel->comeback.has_kept || ack.late ||
        !catalog_has_level(self->frontd->catalog, CLUSTER_LEVEL_SEVEN)) {
        return handle_ack(self, view, owner);
    }
    LOCAL_BUF(body);
    struct ranges *acknowledged = acknowledged_by(&ack);
    struct pb_field field;
    for (struct span rest = view->body, start = rest; pb_next(&rest, &field) == 1; start = rest) {
        if (field.number != ACK__NACKS || must_repeat_nack(nack_view(field.bytes), acknowledged)) {
            buf_append(&body, span_make(start.data, start.size - rest.size));
        }
    }
    ranges_destroy(&acknowledged);
    struct frame_view shortened = *view;
    shortened.body = buf_span(&body);
    return handle_ack(self, &shortened, NULL);
}

/* Answer an Ack or Extend, or repeat it at the next leader. Returns false if it has failed. */
static bool report_end(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct channel *channel = channel_of_request(request);
    bool has_lost_member = outcome == BUS_OK &&
                           (reply->status == ERR_NOT_DELIVERED || reply->status == ERR_NOT_LEADER);
    if (has_lost_member && channel != NULL && channel->comeback.token != 0 &&
        channel->logd == request->upstream && !channel->is_ephemeral) {
        channel_follow_leader(channel); /* the refusal has come before the news */
        channel = channels_find(request->frontd->channels, request->consumer);
    }
    bool is_ok = outcome == BUS_OK && reply->status == 0;
    bool is_ack = request->answer == RAILGUN__FRAME__BODY_ACK_OK;
    if (!is_ok && channel != NULL && channel->comeback.is_keeping &&
        deferred_repeat(channel, request,
                        is_ack ? RAILGUN__FRAME__BODY_ACK : RAILGUN__FRAME__BODY_EXTEND,
                        is_ack ? handle_ack_again : handle_extend) == 0) {
        if (is_ack) {
            struct ack_view ack = ack_view(buf_span(&request->keep));
            ledger_unack(&channel->comeback.ledger, &ack);
        }
        return true;
    }
    if (is_ok && is_ack && channel != NULL && channel->comeback.token != 0) {
        ledger_answered(&channel->comeback.ledger, reply->meta);
    }
    if (channel != NULL && channel->comeback.token != 0 && has_lost_member) {
        /* the next leader goes by the ledger, so the messages may not come again */
        session_fail_request(request, ERR_TIMEOUT, "the stream's leader was lost");
    } else {
        session_pass_answer(request, outcome, reply);
    }
    return is_ok;
}

static void report_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    (void) report_end(request, outcome, reply); /* only sync acknowledgements are counted */
}

static void sync_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    bool is_over = report_end(request, outcome, reply);
    struct channel *channel = channels_find(request->frontd->channels, request->consumer);
    if (channel != NULL && is_over) {
        channel->comeback.open_syncs--;
    }
}

static void note_passed(struct channel *channel, const struct frame_view *view)
{
    struct comeback *comeback = &channel->comeback;
    if (view->field == RAILGUN__FRAME__BODY_ACK && comeback->token != 0) {
        struct ack_view ack = ack_view(view->body);
        if (ack.epoch == 0 || comeback->epoch == 0 || ack.epoch == comeback->epoch) {
            ledger_ack(&comeback->ledger, &ack, loop_now_ms(channel->session->frontd->loop));
            moves_let_go(channel);
        }
    }
}

/* Pass the frame to the logd of its consumer: as a request, or one-way if it has no corr. */
static int consumer_pass(struct session *self, const struct frame_view *view, uint16_t type,
                         uint32_t answer, request_done_fn *done)
{
    struct channel *channel = session_find_consumer(self, view->channel);
    struct request *request = NULL;
    bool is_sync = done == sync_done;
    if (channel == NULL) {
        return frame_refuse(self, view, ERR_CHANNEL, "no open consumer on this channel");
    }
    if (deferred_is_needed(channel)) {
        return deferred_add(channel, view,
                            view->field == RAILGUN__FRAME__BODY_ACK ? handle_ack : handle_extend);
    }
    if (channel->logd == NULL) {
        int result = frame_refuse(self, view, ERR_TIMEOUT,
                                  "logd restarted: what was delivered before comes again");
        if (is_sync) {
            comeback_sync_refused(channel);
        }
        return result;
    }
    if (!upstream_has_session_room(channel->logd)) {
        return ERR_AGAIN;
    }
    if (view->corr == 0) {
        note_passed(channel, view);
        channel_send(channel, type, view->body);
        return 0;
    }
    int result = session_request(self, view, done, &request);
    if (result != 0) {
        return result;
    }
    request->answer = answer;
    buf_append(&request->keep, view->body);
    note_passed(channel, view);
    channel->comeback.open_syncs += is_sync;
    if (is_sync) {
        loop_expect_pause(self->frontd->loop);
    }
    channel_ask(channel, request, type, view->body, 0);
    return 0;
}

int handle_ack(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct ack_view ack;
    (void) owner;
    if (ack_view_check(view->body, &ack) != 0) {
        return ERR_PROTOCOL;
    }
    if (ack.moved.count != 0 && !self->has_marked_corrs) { /* logd would store each of them */
        return frame_refuse(self, view, ERR_DENIED, "moved: only the relay of AMQP may say so");
    }
    to_logd_flush(self); /* the client's earlier publishes may be the results of these messages */
    if (view->corr != 0) {
        return consumer_pass(self, view, RAILGUN__BUS_TYPE__BUS_LOG_ACK,
                             RAILGUN__FRAME__BODY_ACK_OK, ack.sync ? sync_done : report_done);
    }
    if ((uint64_t) ack.ranges.count + ack.nacks.count > HOT_ACK_RANGES_MAX) {
        /* logd would refuse it, and without an answer the consumer would keep its messages for
         * ever */
        conn_fail(self->conn, ERR_TOO_LARGE, "more than 65,536 ranges and nacks in one Ack");
        return 0;
    }
    return consumer_pass(self, view, RAILGUN__BUS_TYPE__BUS_LOG_ACK_ONEWAY, 0, NULL);
}

int handle_extend(struct session *self, const struct frame_view *view, struct payload *owner)
{
    (void) owner;
    int result = scan_check(view->body, &railgun__extend__descriptor, NULL);
    if (result != 0) {
        return result;
    }
    return consumer_pass(self, view, RAILGUN__BUS_TYPE__BUS_LOG_EXTEND,
                         RAILGUN__FRAME__BODY_EXTEND_OK, report_done);
}

int handle_credit(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct credit_view credit;
    (void) owner;
    if (credit_view_check(view->body, &credit) != 0) {
        return ERR_PROTOCOL;
    }
    uint64_t bytes = credit_bytes_granted(credit.messages, credit.has_bytes, credit.bytes);
    struct channel *channel = session_find_channel(self, view->channel);
    struct subscription *subscription = session_find_subscription(self, view->channel);
    if (channel != NULL) {
        credit_grant(&channel->credit, credit.messages, bytes);
        channel_touch(channel);
        if (channel->is_queue) { /* the credit may make room for the client's next publish */
            channels_flush(self->frontd->channels);
        }
    } else if (subscription != NULL) {
        subscription_grant(subscription, credit.messages, bytes);
    } /* otherwise the channel was cancelled before this frame arrived */
    return 0;
}

static_assert(PULL__MESSAGES == CREDIT__MESSAGES && PULL__BYTES == CREDIT__BYTES, "one reader");

int handle_pull(struct session *self, const struct frame_view *view, struct payload *owner)
{
    struct pull_view credit;
    (void) owner;
    if (pull_view_check(view->body, &credit) != 0) {
        return ERR_PROTOCOL;
    }
    struct channel *channel = session_find_consumer(self, view->channel);
    if (channel == NULL) {
        return frame_refuse(self, view, ERR_CHANNEL, "no open consumer on this channel");
    }
    if (view->corr == 0 || session_corr_is_open(self, view->corr) || channel->pull != NULL) {
        return frame_refuse(self, view, ERR_BAD_REQUEST,
                            "a Pull needs a free corr, and the last one must be answered");
    }
    credit_grant(&channel->credit, credit.messages,
                 credit_bytes_granted(credit.messages, credit.has_bytes, credit.bytes));
    channel_touch(channel);
    pull_begin(channel, view->corr, pull_view(view->body).wait_ms);
    return 0;
}

/* Reports on messages that are held under a lease. The stream's leader keeps the leases, so any
 * frontd can pass a report on. */
enum { SETTLE_BYTES_MAX = 48 << 10 }; /* 1,000 receipts and a reason fit */

static const struct pass SETTLE = {.type = RAILGUN__BUS_TYPE__BUS_LOG_SETTLE,
                                   .answer = RAILGUN__FRAME__BODY_SETTLE_OK};

int handle_settle(struct session *self, const struct frame_view *view, struct payload *owner)
{
    const struct catalog_stream *stream = NULL;
    const struct catalog_group *group = NULL;
    struct settle_view settle = settle_view(view->body);
    (void) owner;
    if (view->body.size > SETTLE_BYTES_MAX) {
        return frame_refuse(self, view, ERR_TOO_LARGE, "too many receipts, or a long reason");
    }
    int result = scan_check(view->body, &railgun__settle__descriptor, NULL);
    if (result != 0) {
        return result;
    }
    result =
        session_find_stream(self, view, settle.stream, (struct span){0}, ERR_NOT_FOUND, &stream);
    if (result == 0) {
        result = session_find_group(self, view, stream, settle.group, &group);
    }
    if (result != 0) {
        return result;
    }
    LOCAL_BUF(meta);
    VIEW_WRITE(&meta, log_settle, WITH(group_id, group->group_id), WITH(settle, view->body));
    return pass_to_leader(self, view, &SETTLE, stream, buf_span(&meta));
}
