/* comeback: see the header. Uses only frames that every released library understands. */
#include "frontd/stream/comeback.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/pb.h"

#include "frontd/stream/attach.h"
#include "frontd/stream/channel.h"

enum { PONG_MS = 2000 }; /* a client that answers no Ping must not wait for ever */

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name

/* --- the claim --- */

void comeback_init(struct comeback *self, struct span consume)
{
    struct comeback_view claim = comeback_view(consume_view(consume).comeback);
    *self = (struct comeback){
        .is_back = claim.encoded.size != 0, .epoch = claim.epoch, .is_planned = claim.planned};
}

void comeback_on_event(struct comeback *self, struct span event)
{
    uint64_t type = group_event_view(event).type;
    if (type == EVENT(ACTIVE) || type == EVENT(STANDBY)) {
        self->epoch = type == EVENT(ACTIVE) ? group_event_view(event).epoch : 0;
        self->is_planned = false;
    }
}

void comeback_append(const struct comeback *self, struct buf *attach)
{
    if (self->is_back) {
        VIEW_WRITE(attach, log_attach,
                   WITH_MESSAGE(comeback, comeback, WITH(epoch, self->epoch),
                                WITH(planned, self->is_planned)));
    }
}

/* --- the messages --- */

/* Older libraries let the program repeat a sync acknowledgement even after EVENT_REWOUND, and then
 * show the message again. Only the end of the channel makes them forget it. In a keyed group,
 * a late acknowledgement must not free a key whose message has come again. Returns true if the
 * channel was removed for one of these reasons. */
static bool cancel_if_unsure(struct channel *channel)
{
    if (!channel->comeback.is_keyed &&
        (channel->session->drops_copies || channel->comeback.open_syncs == 0)) {
        return false;
    }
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

void comeback_begin(struct channel *channel)
{
    struct comeback *self = &channel->comeback;
    struct session *session = channel->session;
    self->is_back = true;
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
