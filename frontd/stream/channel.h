/* channel: a consumer: one channel of a client's connection, and a member of a group at logd.
 *
 * The channel lasts from Consume to Cancel. It loses its member when logd restarts or the stream
 * gets another leader. Then frontd attaches it again, and the client only notices a pause.
 *
 *   Consume
 *      │    the group is known           logd agrees      Cancel with drain or lease
 *   ENSURING ───────────────► ATTACHING ───────────► OPEN ─────────────────────► DRAINING
 *                                                    │  ▲
 *                           the member has ended     │  │ logd agrees
 *                        ┌───────────────────────────┘  │
 *                        ▼   a logd is there, or timer  │
 *                      LOST ─────────────────────► REATTACHING
 *                        ▲                              │
 *                        └──────────────────────────────┘
 *                          no answer, or "try again"
 *
 *   OPEN, DRAINING ── plain Cancel ──► CLOSING        every state ──► GONE
 *
 * ENSURING     If the group does not exist, raftd creates it, and the channel waits until the
 *              catalogue shows it (rgp/consume.c).
 * ATTACHING    logd is making the consumer a member (attach.c). The client waits for ConsumeOk.
 * OPEN         Deliveries arrive (deliver.c), and new credit goes to logd (credit.h, pull.h).
 * LOST         logd is gone or leads no more. The consumer tries to keep its messages (comeback.h).
 *              A DRAINING channel gets here, too, and repeats its Cancel later.
 * REATTACHING  Like ATTACHING, from the kept Consume, but the client gets no answer. Each attempt
 *              has a serial number, and only the answer to the last one counts.
 * DRAINING     The client is leaving (rgp/cancel.c). It gets the deliveries that are on their way,
 *              and may still acknowledge. logd answers when the member holds nothing, at the time
 *              limit, or when it has made the lease.
 * CLOSING      The client has cancelled, and logd is told. Deliveries are dropped.
 * GONE         channel_remove has freed the channel. That happens:
 *              - when logd has answered a Cancel; or at once, if the channel has no member;
 *              - when the connection closes, or logd ends the member for good;
 *              - when the stream or the group is gone, or raftd or logd refuses the consumer;
 *              - when the member ends and no new one can take over safely: in an in-memory group
 *                (memory_group.h), in a keyed group, and for some older clients (comeback.c);
 *              - when this node is cut off from the stream's leader for too long (cut_off.h).
 *
 * Three rules hold in all states:
 * - `corr` is set until Consume is answered. Until then, the client hears of the end by an Error,
 *   and later by a Cancel (attach_refuse).
 * - A member must not outlive its channel, or it would keep its messages for ever. So a Detach is
 *   repeated until logd answers, and a member that logd makes for a removed channel is detached.
 * - A channel may go while a request is open. So requests keep the consumer number, no pointer.
 *
 * The consumer number is frontd's own and never re-used. Bus messages about a consumer have it as
 * their subject. */
#ifndef FRONTD_STREAM_CHANNEL_H
#define FRONTD_STREAM_CHANNEL_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/sm.h"
#include "common/wire/client.view.h"

#include "frontd/stream/comeback.h"
#include "frontd/stream/credit.h"
#include "frontd/stream/deferred.h"
#include "frontd/stream/pull.h"
#include "frontd/session/session.h"

enum channel_state {
    CHANNEL_ENSURING,
    CHANNEL_ATTACHING,
    CHANNEL_OPEN,
    CHANNEL_LOST,
    CHANNEL_REATTACHING,
    CHANNEL_DRAINING,
    CHANNEL_CLOSING,
    CHANNEL_GONE,
    CHANNEL_STATE_COUNT,
};

struct line;
struct upstream;

struct channel {
    struct session *session;
    struct upstream *logd; /* the logd where the consumer is a member; NULL: none */
    struct list of_session;
    struct list of_dirty; /* member of a list while the channel may have credit to send */
    struct sm sm;
    uint32_t number;   /* channel number chosen by the client */
    uint64_t consumer; /* consumer ID chosen by frontd */
    uint64_t corr;     /* the `corr` of Consume, until it is answered */
    /* the Consume message, needed again after a restart of logd */
    struct buf consume_bytes;
    struct consume_view consume; /* points into these bytes */
    struct credit credit;
    struct comeback comeback;
    struct deferred deferred;
    struct line *txns;      /* its open transactions; NULL until it has one */
    struct pull *pull;      /* the open Pull; NULL: none */
    uint64_t since_ms;      /* time of Consume, or when the member was lost */
    uint64_t log_group;     /* log group of the stream; 0: not attached yet */
    bool is_replicated;     /* the stream has several replicas */
    uint64_t attach_serial; /* number of the last attempt: answers to earlier ones are ignored */
    bool is_servers_own;    /* its Consume had SESSION_CORR_OWN */
    bool created;           /* the group was created for this consumer */
    bool is_ephemeral; /* its group is in logd's memory only, and ends with the session to logd */
    /* for in-memory groups: everything up to this offset is acknowledged, according to logd */
    uint64_t floor;
    bool is_queue;
    bool has_jobs; /* see moves_has_jobs */
    uint64_t held_jobs;
    uint64_t held_job_bytes; /* an estimate: each finished job takes away an equal part */
    /* It drains a queue. That may take hours, so no request stays open at logd,
     * and the channel goes through the states of one that is OPEN. */
    bool is_leaving;
    uint64_t leave_corr; /* of that Cancel */
};

struct channels;
struct channels *channels_new(struct frontd *frontd);
uint64_t channels_count(const struct channels *self);
/* Consumers whose detach logd has not confirmed yet. */
uint64_t channels_detaching_count(const struct channels *self);
/* Returns NULL if there is no such consumer. */
struct channel *channels_find(const struct channels *self, uint64_t consumer);
/* Walk: start with *cursor = 0; NULL at the end. The current channel may be removed. */
struct channel *channels_next(const struct channels *self, size_t *cursor);
/* Have the users changed since the last call? */
bool channels_users_have_changed(struct channels *self);
/* The same for the streams. */
bool channels_streams_have_changed(struct channels *self);

/* Create a channel for a Consume frame; its body is copied. The channel number must be free. */
struct channel *channel_open(struct session *session, uint32_t number, uint64_t corr,
                             struct span consume);
/* Remove a channel without a message to logd. */
void channel_remove(struct channel *self);
struct channel *session_find_channel(const struct session *session, uint32_t number);

/* The same for a consumer that may acknowledge: it got ConsumeOk, and is not CLOSING. */
struct channel *session_find_consumer(const struct session *session, uint32_t number);

/* At the end of the turn, pass the client's credit on to logd, as far as the output has room. */
void channel_touch(struct channel *self);
/* The session's output has room again: logd may be told of more credit for all its consumers. */
void channels_touch_session(struct session *session);
/* The link to logd has credit again. */
void channels_flush(struct channels *self);
/* Attaching a channel again failed: retry all such channels in a moment. */
void channels_retry_later(struct channels *self);

/* A session to a logd began or ended. */
void channels_logd_up(struct channels *self);
void channels_logd_down(struct channels *self, const struct upstream *logd);
/* The channel's logd leads no more, and has removed the member: attach it at the next leader. This
 * may remove the channel. */
void channel_follow_leader(struct channel *self);
/* The channel of a request that has ended; NULL: it is gone. If the session to logd has ended, the
 * channel knows that afterwards. */
struct channel *channel_of_request(const struct request *request);
/* Some streams have new leaders: attach their consumers to the logds that lead now. */
void channels_follow_leaders(struct channels *self);

/* Send the channel's logd a request about the consumer, or a one-way message. */
void channel_ask(struct channel *self, struct request *request, uint16_t type, struct span meta,
                 uint64_t wait_ms);
void channel_send(struct channel *self, uint16_t type, struct span meta);

/* Tell logd if the channel is leaving, unless deferred frames must go first. logd sends a Cancel
 * when the member holds nothing. */
void channel_tell_leaving(struct channel *self);
/* Ask logd to make the consumer a member of its group, as the catalogue shows it (attach.c). This
 * may remove the channel. */
void channel_attach(struct channel *self);
/* Tell this logd that the consumer is gone. Does nothing if `logd` is NULL. With `count_failed`,
 * it may have crashed. */
void channel_detach(struct frontd *frontd, struct upstream *logd, uint64_t consumer,
                    bool count_failed);
/* The connection is closed or finishing: detach and remove all its consumers. */
void channels_close_session(struct session *session, bool count_failed);

#endif
