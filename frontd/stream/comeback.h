/* comeback: what a consumer keeps and loses when frontd attaches it again, at another logd or at a
 * restarted one.
 *
 * It returns to its member (logd/consumers/away.h), and keeps its messages. frontd names them for
 * the client (ledger.h), and holds the client's frames back meanwhile (deferred.h).
 *
 * If that fails, it loses them. The client still has copies, and an acknowledgement of such a copy
 * would settle the new delivery, which the program then gets after all. So the client gets
 * EVENT_REWOUND and a Ping, and nothing is delivered until its Pong shows that no such
 * acknowledgement is on its way.
 *
 * It keeps its claim to be the active consumer of an exclusive group (Comeback in client.proto). */
#ifndef FRONTD_STREAM_COMEBACK_H
#define FRONTD_STREAM_COMEBACK_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "frontd/stream/ledger.h"

struct channel;
struct session;

/* Part of struct channel. */
struct comeback {
    uint64_t token;  /* of its member; 0: it cannot return */
    bool is_keeping; /* it has no member now, and the client has not been told */
    bool has_kept;   /* its last return has succeeded, so logd has followed the ledger */
    struct ledger ledger;
    bool is_keyed;           /* its group is: if messages are lost, the channel ends */
    bool is_back;            /* the consumer was attached before, here or on another connection */
    uint64_t epoch;          /* in which it is active; 0: it is not */
    bool is_planned;         /* a handover was announced */
    uint64_t delivered_last; /* the highest offset since it was attached; 0: none */
    uint64_t open_syncs;     /* sync acknowledgements without a good answer */
    uint64_t pong_by_ms;     /* it gets nothing until a Pong comes or this time; 0: not so */
};

/* Take the claim from the client's Consume. */
void comeback_init(struct comeback *self, struct span consume);
/* Follow a GroupEvent for the consumer. */
void comeback_on_event(struct comeback *self, struct span event);
/* Append the claim to a LogAttach. */
void comeback_append(const struct channel *channel, struct span group_spec, struct buf *attach);
/* How long the member may be away, now that this frontd sends its client away. */
uint32_t comeback_return_ms(const struct channel *channel);

/* Can the consumer try to keep its messages? */
bool comeback_may_keep(const struct channel *channel);
/* The channel has lost its member. Each of these three may cancel and remove the channel. */
void comeback_begin(struct channel *channel);
/* Take its messages back. */
void comeback_give_up(struct channel *channel);
/* The channel is open with this ConsumeOk. `is_first`: the client gets it. */
void comeback_end(struct channel *channel, struct span consume_ok, bool is_first);
/* Is the consumer returning for messages or frames? */
bool comeback_has_work(const struct channel *channel);
/* A sync acknowledgement was refused because the member is lost. May cancel and remove the
 * channel. */
void comeback_sync_refused(struct channel *channel);
/* Must deliveries still wait, for the client's frames or its Pong? */
bool comeback_waits(struct channel *channel);
/* The client has sent this Pong. */
void comeback_on_pong(struct session *session, struct span pong);

#endif
