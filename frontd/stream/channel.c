/* channel: see the header. Finds consumers by their number, and by connection and channel. Decides
 * when to pass credit on to logd. Must never let logd send more than the connection's output queue
 * may hold. */
#include "frontd/stream/channel.h"

#include "common/base/search.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

#include "frontd/stream/leaders.h"
#include "frontd/stream/memory_group.h"
#include "frontd/stream/moves.h"
#include "frontd/stream/to_logd.h"
#include "frontd/base/upstream.h"

enum { RETRY_MS = 250, SPARE_PART = 8, READER_BYTES_MAX = 64 << 10 };

static const struct sm_state channel_states[CHANNEL_STATE_COUNT] = {
    [CHANNEL_ENSURING] = {"ensuring", SM_TO(CHANNEL_ATTACHING) | SM_TO(CHANNEL_GONE)},
    [CHANNEL_ATTACHING] = {"attaching",
                           SM_TO(CHANNEL_OPEN) | SM_TO(CHANNEL_CLOSING) | SM_TO(CHANNEL_GONE)},
    [CHANNEL_OPEN] = {"open", SM_TO(CHANNEL_LOST) | SM_TO(CHANNEL_DRAINING) |
                                  SM_TO(CHANNEL_CLOSING) | SM_TO(CHANNEL_GONE)},
    [CHANNEL_LOST] = {"lost", SM_TO(CHANNEL_REATTACHING) | SM_TO(CHANNEL_GONE)},
    [CHANNEL_REATTACHING] = {"reattaching", SM_TO(CHANNEL_OPEN) | SM_TO(CHANNEL_LOST) |
                                                SM_TO(CHANNEL_CLOSING) | SM_TO(CHANNEL_GONE)},
    [CHANNEL_DRAINING] = {"draining",
                          SM_TO(CHANNEL_LOST) | SM_TO(CHANNEL_CLOSING) | SM_TO(CHANNEL_GONE)},
    [CHANNEL_CLOSING] = {"closing", SM_TO(CHANNEL_GONE)},
    [CHANNEL_GONE] = {"gone", 0},
};

struct channels {
    struct frontd *frontd;
    struct hash64 *by_consumer;
    struct list dirty; /* channels that may have credit to pass on */
    uint64_t last_consumer;
    uint64_t detaching;
    uint64_t users_serial;
    uint64_t streams_serial;
    struct wheel_timer retry_timer;
};

static void channels_turn_end(void *ud);
static void channels_retry_fire(struct wheel_timer *timer, void *ud);

struct channels *channels_new(struct frontd *frontd)
{
    struct channels *self = OWNER_NEW(frontd->owner, struct channels);
    self->frontd = frontd;
    self->by_consumer = owner_hash64(frontd->owner, NULL);
    list_init(&self->dirty);
    owner_timer(frontd->owner, &self->retry_timer, channels_retry_fire, self);
    loop_on_turn_end(frontd->loop, channels_turn_end, self);
    return self;
}

uint64_t channels_count(const struct channels *self)
{
    return hash64_count(self->by_consumer);
}

uint64_t channels_detaching_count(const struct channels *self)
{
    return self->detaching;
}

struct channel *channels_find(const struct channels *self, uint64_t consumer)
{
    return hash64_get(self->by_consumer, consumer);
}

struct channel *channels_next(const struct channels *self, size_t *cursor)
{
    return hash64_next(self->by_consumer, cursor);
}

bool channels_users_have_changed(struct channels *self)
{
    uint64_t before = self->users_serial;
    self->users_serial = catalog_users_serial(self->frontd->catalog);
    return self->users_serial != before;
}

bool channels_streams_have_changed(struct channels *self)
{
    uint64_t before = self->streams_serial;
    self->streams_serial = catalog_streams_serial(self->frontd->catalog);
    return self->streams_serial != before;
}

struct channel *session_find_channel(const struct session *session, uint32_t number)
{
    return session->by_number != NULL ? hash64_get(session->by_number, number) : NULL;
}

struct channel *session_find_consumer(const struct session *session, uint32_t number)
{
    struct channel *self = session_find_channel(session, number);
    return self != NULL && self->corr == 0 && self->sm.state != CHANNEL_CLOSING ? self : NULL;
}

struct channel *channel_open(struct session *session, uint32_t number, uint64_t corr,
                             struct span consume)
{
    struct channels *channels = session->frontd->channels;
    struct channel *self = MEM_NEW(struct channel);
    self->session = session;
    self->number = number;
    self->consumer = ++channels->last_consumer;
    self->corr = corr;
    self->is_servers_own = session_is_marked(session, corr, SESSION_CORR_OWN);
    self->since_ms = loop_now_ms(session->frontd->loop);
    sm_init(&self->sm, "channel", channel_states, CHANNEL_ENSURING);
    buf_append(&self->consume_bytes, consume);
    self->consume = consume_view(buf_span(&self->consume_bytes));
    comeback_init(&self->comeback, consume);
    deferred_init(self);
    list_init(&self->of_dirty);
    list_push_back(&session->channels, &self->of_session);
    session->channel_count++;
    if (session->by_number == NULL) {
        session->by_number = hash64_new();
    }
    /* the key was not in the table */
    (void) hash64_put(session->by_number, number, self);
    /* the key was not in the table */
    (void) hash64_put(channels->by_consumer, self->consumer, self);
    session_corr_open(session, corr);
    return self;
}

void channel_remove(struct channel *self)
{
    struct session *session = self->session;
    sm_move(&self->sm, CHANNEL_GONE);
    pull_finish(self, (struct span){0});
    deferred_release(self);
    line_close(session->frontd->lines, &self->txns);
    session_corr_close(session, self->leave_corr);
    if (self->leave_corr != 0 && !session->is_dead) {
        session_send(session, self->number, self->leave_corr, RAILGUN__FRAME__BODY_CANCEL_OK,
                     (struct span){0});
    }
    ledger_drop_held(&self->comeback.ledger);
    moves_let_go(self);
    ledger_release(&self->comeback.ledger);
    session_corr_close(session, self->corr);
    (void) hash64_remove(session->by_number, self->number);
    (void) hash64_remove(session->frontd->channels->by_consumer, self->consumer);
    list_remove(&self->of_session);
    list_remove(&self->of_dirty);
    session->channel_count--;
    buf_release(&self->consume_bytes);
    mem_free(self);
}

/* --- credit --- */

void channel_touch(struct channel *self)
{
    list_push_once(&self->session->frontd->channels->dirty, &self->of_dirty);
}

void channels_touch_session(struct session *session)
{
    LIST_EACH (struct channel, channel, &session->channels, of_session) {
        channel_touch(channel);
    }
}

/* How many bytes may be on their way from logd to this channel. */
static uint64_t channel_share(const struct channel *self)
{
    const struct frontd *frontd = self->session->frontd;
    const struct settings *settings = frontd->settings;
    if (conn_outbound_bytes(self->session->conn) >= settings->outbound_bytes_max / 2) {
        conn_want_room(self->session->conn);
        return 0;
    }
    uint64_t total = conn_set_outbound_bytes(frontd->conns);
    uint64_t total_max = settings->outbound_total_bytes_max;
    if (total >= total_max / 2) {
        /* Slow subscribers may hold that much for good. So clients that read get a little. */
        channels_retry_later(frontd->channels);
        if (total >= total_max - total_max / SPARE_PART ||
            conn_outbound_bytes(self->session->conn) >= READER_BYTES_MAX) {
            return 0;
        }
        total_max /= SPARE_PART;
    }
    return credit_share(settings->outbound_bytes_max, self->session->channel_count, total_max,
                        channels_count(frontd->channels));
}

/* Send logd new credit for the consumer. Returns false if the link has no bus credit. */
static bool channel_tell(struct channel *self, struct bus_link *link)
{
    struct credit credit = self->credit;
    uint64_t messages = 0;
    uint64_t bytes = 0;
    if (self->sm.state != CHANNEL_OPEN || self->is_leaving || comeback_waits(self) ||
        pull_is_ending(self) || !credit_tell(&credit, channel_share(self), &messages, &bytes)) {
        return true;
    }
    uint8_t meta[(PB_TAG_SIZE_MAX + PB_VARINT_SIZE_MAX) * 2];
    uint8_t *end = pb_put_varint(pb_put_tag(meta, CREDIT__MESSAGES, PB_VARINT), messages);
    end = pb_put_varint(pb_put_tag(end, CREDIT__BYTES, PB_VARINT), bytes);
    struct bus_outgoing out = {
        .type = RAILGUN__BUS_TYPE__BUS_LOG_CREDIT,
        .subject = self->consumer,
        .meta = span_make(meta, (size_t) (end - meta)),
    };
    if (bus_event(link, &out) != 0) {
        return false;
    }
    self->credit = credit;
    return true;
}

void channels_flush(struct channels *self)
{
    struct list due;
    list_take_all(&due, &self->dirty);
    LIST_POP_EACH (struct channel, channel, &due, of_dirty) {
        struct bus_link *link = channel->logd != NULL ? upstream_link(channel->logd) : NULL;
        if (link != NULL && !channel_tell(channel, link)) {
            /* try again when the link has credit */
            list_push_back(&self->dirty, &channel->of_dirty);
        }
    }
}

static void channels_turn_end(void *ud)
{
    struct channels *self = ud;
    if (!list_is_empty(&self->dirty) && self->frontd->logd != NULL) {
        channels_flush(self);
    }
}

/* --- sessions to logd --- */

void channels_retry_later(struct channels *self)
{
    loop_timer_ensure(self->frontd->loop, &self->retry_timer, RETRY_MS);
}

/* The former leader may answer late or never. So end the Acks and Extends that it has, while they
 * can still be repeated at the next leader (rgp/ack.c). */
static void channel_abandon_reports(const struct channel *self)
{
    if (!self->comeback.is_keeping) {
        return;
    }
    LIST_EACH (struct request, request, &self->session->requests, of_session) {
        bool is_report = request->answer == RAILGUN__FRAME__BODY_ACK_OK ||
                         request->answer == RAILGUN__FRAME__BODY_EXTEND_OK;
        if (is_report && request->consumer == self->consumer && request->bus_id != 0) {
            upstream_abandon(request->upstream, request);
        }
    }
}

/* Attach channels again after a new session to logd began. Do it in the order in which the
 * consumers first came, so that those of an exclusive group keep their place. */
static void channels_attach_lost(struct channels *self)
{
    uint64_t *consumers = MEM_NEW_ARRAY(channels_count(self) + 1, uint64_t);
    size_t count = 0;
    struct channel *channel = NULL;
    for (size_t cursor = 0; (channel = channels_next(self, &cursor)) != NULL;) {
        if (channel->sm.state == CHANNEL_LOST) {
            consumers[count++] = channel->consumer;
        }
    }
    SORT_NUMBERS(consumers, count);
    for (size_t i = 0; i < count; i++) {
        channel = channels_find(self, consumers[i]);
        if (channel != NULL && channel->sm.state == CHANNEL_LOST) {
            channel_abandon_reports(channel);
            channel_attach(channel); /* channel_attach may remove the channel */
        }
    }
    mem_free(consumers);
}

void channels_logd_up(struct channels *self)
{
    channels_attach_lost(self);
    HASH64_EACH (struct channel, channel, self->by_consumer) {
        channel_touch(channel);
    }
}

static void channels_retry_fire(struct wheel_timer *timer, void *ud)
{
    struct channels *self = ud;
    (void) timer;
    if (to_logd_is_linked(self->frontd->logd)) {
        channels_logd_up(self);
    }
}

/* The channel's logd has forgotten the consumer. */
static void channel_lose(struct channel *self)
{
    self->logd = NULL;
    if (self->txns != NULL && self->sm.state != CHANNEL_CLOSING && comeback_may_keep(self)) {
        line_aim(self->txns, NULL, 0); /* until it is attached again */
    } else {
        line_close(self->session->frontd->lines, &self->txns);
    }
    if (self->is_ephemeral && self->sm.state == CHANNEL_OPEN) {
        memory_group_lost(self);
    } else if (self->sm.state == CHANNEL_OPEN ||
               (self->sm.state == CHANNEL_DRAINING && self->comeback.token != 0)) {
        sm_move(&self->sm, CHANNEL_LOST);
        self->since_ms = loop_now_ms(self->session->frontd->loop);
        comeback_begin(self);
    } else if (self->sm.state == CHANNEL_REATTACHING) {
        sm_move(&self->sm, CHANNEL_LOST);
    }
}

void channel_follow_leader(struct channel *self)
{
    struct channels *channels = self->session->frontd->channels;
    loop_timer_start(channels->frontd->loop, &channels->retry_timer, 0);
    channel_lose(self);
}

struct channel *channel_of_request(const struct request *request)
{
    struct channel *self = channels_find(request->frontd->channels, request->consumer);
    if (self != NULL && self->logd != NULL && upstream_link(self->logd) == NULL) {
        channel_lose(self);
    }
    return channels_find(request->frontd->channels, request->consumer);
}

void channels_logd_down(struct channels *self, const struct upstream *logd)
{
    HASH64_EACH (struct channel, channel, self->by_consumer) {
        if (channel->logd == logd) {
            channel_lose(channel); /* may remove this entry, which hash64_next allows */
        }
    }
}

void channels_follow_leaders(struct channels *self)
{
    HASH64_EACH (struct channel, channel, self->by_consumer) {
        bool has_leader =
            channel->is_replicated || leaders_know(self->frontd->leaders, channel->log_group);
        if (has_leader && channel->logd != NULL &&
            channel->logd != leaders_find(self->frontd->leaders, channel->log_group)) {
            channel_follow_leader(channel);
        }
    }
}

/* --- leaving --- */

void channel_ask(struct channel *self, struct request *request, uint16_t type, struct span meta,
                 uint64_t wait_ms)
{
    struct bus_outgoing out = {.type = type, .subject = self->consumer, .meta = meta};
    request->consumer = self->consumer;
    request->is_session_bound = true;
    upstream_ask(self->logd, request, &out,
                 self->session->frontd->settings->request_timeout_ms + wait_ms);
}

void channel_send(struct channel *self, uint16_t type, struct span meta)
{
    struct bus_outgoing out = {.type = type, .subject = self->consumer, .meta = meta};
    upstream_tell(self->logd, frontd_request_new(self->session->frontd, NULL), &out);
}

void channel_tell_leaving(struct channel *self)
{
    LOCAL_BUF(meta);
    if (self->is_leaving && self->sm.state == CHANNEL_OPEN &&
        list_is_empty(&self->deferred.frames)) {
        channel_send(self, RAILGUN__BUS_TYPE__BUS_LOG_DETACH,
                     VIEW_WRITE(&meta, log_detach, .drain = true));
    }
}

static void detach_done(struct request *request, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    struct frontd *frontd = request->frontd;
    (void) reply;
    frontd->channels->detaching--;
    const struct bus_link *link = upstream_link(request->upstream);
    if (outcome != BUS_OK && link != NULL && bus_link_id(link) == request->number) {
        /* Detach again: otherwise logd would keep messages for this consumer for ever. */
        channel_detach(frontd, request->upstream, request->consumer, false);
    }
}

static void detach_send(struct frontd *frontd, struct upstream *logd, uint64_t consumer,
                        const struct log_detach_view *detach)
{
    const struct bus_link *link = logd != NULL ? upstream_link(logd) : NULL;
    if (link == NULL) {
        return; /* the member ended with the session */
    }
    LOCAL_BUF(meta);
    log_detach_view_write(&meta, detach);
    struct request *request = frontd_request_new(frontd, detach_done);
    request->consumer = consumer;
    request->number = bus_link_id(link);
    request->is_session_bound = true;
    frontd->channels->detaching++;
    struct bus_outgoing out = {
        .type = RAILGUN__BUS_TYPE__BUS_LOG_DETACH, .subject = consumer, .meta = buf_span(&meta)};
    upstream_ask(logd, request, &out, frontd->settings->request_timeout_ms);
}

void channel_detach(struct frontd *frontd, struct upstream *logd, uint64_t consumer,
                    bool count_failed)
{
    detach_send(frontd, logd, consumer,
                &(struct log_detach_view){WITH(count_failed, count_failed)});
}

void channels_close_session(struct session *session, bool count_failed)
{
    while (!list_is_empty(&session->channels)) {
        struct channel *channel = LIST_ENTRY(session->channels.next, struct channel, of_session);
        if (channel->sm.state != CHANNEL_ENSURING && channel->sm.state != CHANNEL_LOST) {
            bool is_lost = count_failed && channel->sm.state != CHANNEL_DRAINING;
            bool is_sent_away = session->frontd->is_draining || session->leaves_by_ms != 0;
            struct log_detach_view detach = {WITH(count_failed, is_lost),
                                             .goes_away = is_sent_away && channel->consume.returns};
            detach.return_ms = detach.goes_away ? comeback_return_ms(channel) : 0;
            detach_send(session->frontd, channel->logd, channel->consumer, &detach);
        }
        channel_remove(channel);
    }
}
