/* comeback: see the header. */
#include "frontd/stream/comeback.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

#include "frontd/conn/silence.h"
#include "frontd/stream/attach.h"
#include "frontd/stream/channel.h"

enum { PONG_MS = 2000 }; /* a client that answers no Ping must not wait for ever */
/* How long a member may be away: if its client can go to another node, and if it cannot. */
enum { RETURN_MS = 10000, RETURN_HERE_MS = 5000 };

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name

/* --- the claim --- */

void comeback_init(struct comeback *self, struct span consume)
{
    struct comeback_view claim = comeback_view(consume_view(consume).comeback);
    *self = (struct comeback){.is_back = claim.encoded.size != 0,
                              .epoch = claim.epoch,
                              .is_planned = claim.planned,
                              .token = claim.token};
    ledger_init(&self->ledger, &claim);
}

void comeback_on_event(struct comeback *self, struct span event)
{
    struct group_event_view view = group_event_view(event);
    uint64_t type = view.type;
    ledger_event(&self->ledger, &view);
    self->token = view.token != 0 ? view.token : self->token;
    if (type == EVENT(ACTIVE) || type == EVENT(STANDBY)) {
        self->epoch = type == EVENT(ACTIVE) ? view.epoch : 0;
        self->is_planned = false;
    }
}

bool comeback_has_work(const struct channel *channel)
{
    return channel->comeback.is_keeping && (ranges_count(channel->comeback.ledger.held) != 0 ||
                                            !list_is_empty(&channel->deferred.frames));
}

void comeback_append(const struct channel *channel, struct span group_spec, struct buf *attach)
{
    const struct comeback *self = &channel->comeback;
    bool may_move = channel->consume.returns && !group_spec_view(group_spec).has_push;
    VIEW_WRITE(attach, log_attach, .return_ms = may_move ? RETURN_MS : RETURN_HERE_MS,
               .is_new_channel = channel->corr != 0);
    if (self->is_back) {
        size_t claim = pb_begin(attach, LOG_ATTACH__COMEBACK);
        VIEW_WRITE(attach, comeback, WITH(epoch, self->epoch), WITH(planned, self->is_planned),
                   .token = self->token, .has_reports = comeback_has_work(channel));
        ledger_append(&self->ledger, attach, loop_now_ms(channel->session->frontd->loop));
        pb_end(attach, claim);
    }
}

uint32_t comeback_return_ms(const struct channel *channel)
{
    const struct session *session = channel->session;
    if (session->is_dead) {
        return RETURN_MS; /* the client is on its way, or dead */
    }
    /* A client that has not reacted to GoAway may be blocked for as long as it may be silent. */
    uint64_t late_ms = channel->sm.state == CHANNEL_OPEN ? conn_silence_ms_max(session->conn)
                                                         : conn_announced_silence_ms(session->conn);
    if (!list_is_empty(&session->asked)) { /* it stays for the replies */
        late_ms += session->frontd->settings->daemon.drain_timeout_ms;
    }
    return (uint32_t) min_u64(RETURN_MS + late_ms, UINT32_MAX);
}

/* --- the messages --- */

/* End the channel if a repeated acknowledgement could do harm, and return true then. A client
 * without Hello.drops_copies may repeat a sync acknowledgement after EVENT_REWOUND, and show the
 * message again. In a keyed group, a late acknowledgement must not free a key whose message has
 * come again. */
static bool cancel_if_unsure(struct channel *channel)
{
    if (!channel->comeback.is_keyed &&
        (channel->session->drops_copies || channel->comeback.open_syncs == 0)) {
        return false;
    }
    channel_detach(channel->session->frontd, channel->logd, channel->consumer, false);
    attach_refuse(channel, ERR_NO_QUORUM,
                  "the stream's leader was lost: what is not acknowledged comes again");
    return true;
}

void comeback_sync_refused(struct channel *channel)
{
    channel->comeback.open_syncs++;
    if (channel->sm.state == CHANNEL_LOST || channel->sm.state == CHANNEL_REATTACHING) {
        (void) cancel_if_unsure(channel); /* nothing else follows */
    }
}

bool comeback_may_keep(const struct channel *channel)
{
    return channel->comeback.token != 0 && ledger_is_sure(&channel->comeback.ledger);
}

void comeback_begin(struct channel *channel)
{
    struct comeback *self = &channel->comeback;
    self->is_back = true;
    self->is_keeping = comeback_may_keep(channel);
    if (!self->is_keeping) {
        comeback_give_up(channel);
    }
}

void comeback_end(struct channel *channel, struct span consume_ok, bool is_first)
{
    struct comeback *self = &channel->comeback;
    struct frontd *frontd = channel->session->frontd;
    struct consume_ok_view ok = consume_ok_view(consume_ok);
    struct group_spec_view spec = group_spec_view(ok.spec);
    uint64_t consumer = channel->consumer;
    struct range highest;
    LOCAL_BUF(body);
    bool must_tell = !is_first && channel->consume.returns && ok.token != self->token;
    self->token = ok.token;
    self->has_kept = ok.kept;
    self->is_keyed = spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_KEYED;
    self->ledger.is_transactional = ok.transactional;
    self->ledger.is_strict = spec.mode == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE &&
                             spec.order == RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT;
    if (!ok.kept) {
        ledger_clear(&self->ledger);
    } else if (ranges_highest(self->ledger.held, &highest)) {
        self->delivered_last = max_u64(self->delivered_last, highest.last);
    }
    self->is_planned = self->is_planned && !ok.kept;
    if (self->is_keeping && !ok.kept) {
        comeback_give_up(channel);
    } else if (self->is_keeping) {
        self->is_keeping = false;
        deferred_resume(channel);
    }
    if (must_tell && channels_find(frontd->channels, consumer) != NULL) {
        session_send(channel->session, channel->number, 0, RAILGUN__FRAME__BODY_GROUP_EVENT,
                     VIEW_WRITE(&body, group_event, WITH(token, ok.token)));
    }
}

void comeback_give_up(struct channel *channel)
{
    struct comeback *self = &channel->comeback;
    struct session *session = channel->session;
    self->is_keeping = self->has_kept = false;
    ledger_drop_held(&self->ledger);
    deferred_resume(channel);
    if (channel->sm.state == CHANNEL_REATTACHING) { /* that attempt still names the messages */
        sm_move(&channel->sm, CHANNEL_LOST);
        channels_retry_later(session->frontd->channels);
    }
    if (cancel_if_unsure(channel) || self->delivered_last == 0) {
        return;
    }
    LOCAL_BUF(body);
    VIEW_WRITE(&body, group_event, WITH(type, EVENT(REWOUND)),
               WITH_MESSAGE(range, offset_range, .first = 1, WITH(last, self->delivered_last)));
    session_send(session, channel->number, 0, RAILGUN__FRAME__BODY_GROUP_EVENT, buf_span(&body));

    uint8_t consumer[sizeof(uint64_t)];
    bytes_put_u64(consumer, channel->consumer);
    buf_reset(&body);
    pb_append_bytes(&body, PING__DATA, span_make(consumer, sizeof(consumer)));
    session_send(session, 0, 0, RAILGUN__FRAME__BODY_PING, buf_span(&body));
    self->delivered_last = 0;
    self->pong_by_ms = loop_now_ms(session->frontd->loop) + PONG_MS;
}

bool comeback_waits(struct channel *channel)
{
    const struct frontd *frontd = channel->session->frontd;
    if (deferred_is_needed(channel)) {
        return true;
    }
    if (channel->comeback.pong_by_ms == 0 ||
        loop_now_ms(frontd->loop) >= channel->comeback.pong_by_ms) {
        return false;
    }
    channels_retry_later(frontd->channels);
    return true;
}

void comeback_on_pong(struct session *session, struct span pong)
{
    struct span data = pong_view(pong).data;
    struct channel *channel =
        data.size == sizeof(uint64_t)
            ? channels_find(session->frontd->channels, bytes_get_u64(data.data))
            : NULL;
    if (channel != NULL && channel->session == session) {
        channel->comeback.pong_by_ms = 0;
        channel_touch(channel);
    }
}
