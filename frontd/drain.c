/* drain: see the header. Must end before the daemon's drain_timeout, whatever responders do. */
#include "frontd/drain.h"

#include "common/base/minmax.h"

#include "frontd/conn/listener.h"
#include "frontd/gateway/ports.h"
#include "frontd/topics/neighbours/neighbours.h"
#include "frontd/topics/responses/asked.h"
#include "frontd/topics/responses/given.h"
#include "frontd/stream/channel.h"
#include "frontd/topics/switch/switch.h"

enum {
    LOOK_MS = 20,
    HANDSHAKE_MS = 100, /* time for TCP handshakes that are in progress */
    REPLY_GRACES = 10,
};

/* The state of one pass over all clients. */
struct look {
    bool awaits_replies;
    bool is_grace_over; /* for all clients so far */
};

/* Must the client still answer a request of another client? Its requests to itself do not count:
 * they may never pause, and the client stays for them anyway. */
static bool owes_reply(const struct session *session)
{
    const struct asked_set *local = responses_asked(session->frontd->responses);
    LIST_EACH (const struct given, given, &session->awaiting, of_session) {
        if (given->key.origin != ROUTE_LOCAL ||
            asked_find(local, given->key.request)->session != session) {
            return true;
        }
    }
    return false;
}

/* Take one client through steps 2 to 4 of drain.h, as far as they are due. */
static void look_at_client(void *ud, struct conn *conn)
{
    struct look *look = ud;
    struct session *session = conn_ud(conn);
    const struct frontd *frontd = session->frontd;
    uint64_t grace_ms = frontd->settings->drain_grace_ms;
    if (conn_state(conn) == CONN_READY && !(look->awaits_replies && owes_reply(session))) {
        session_drain(session, grace_ms);
    }
    uint64_t until_ms = max_u64(session->leaves_by_ms, frontd->drain_since_ms + grace_ms);
    bool stores = look->awaits_replies && session->outlet->has_publishes != NULL &&
                  session->outlet->has_publishes(session);
    if (conn_state(conn) == CONN_READY || stores || loop_now_ms(frontd->loop) < until_ms) {
        look->is_grace_over = false;
        return;
    }
    channels_close_session(session, false);
    if (!look->awaits_replies) {
        asked_session_drained(session);
    }
    if (session_is_idle(session)) {
        conn_finish(conn);
    }
}

static void close_doors(struct frontd *frontd)
{
    frontd->is_draining = true;
    frontd->drain_since_ms = loop_now_ms(frontd->loop);
    listener_take_waiting(frontd->listener);
    listener_take_waiting(frontd->socket);
    ports_close(frontd->ports, true);
    listener_close(&frontd->listener);
    listener_close(&frontd->socket);
}

/* Tell the other frontds to send no more requests. That is needless if this frontd has no
 * subscribers. */
static void tell_neighbours(const struct frontd *frontd)
{
    if (subscriptions_count(frontd->subscriptions).count != 0) {
        neighbours_tell_stop(frontd->neighbours);
    }
}

/* Look at all clients, every LOOK_MS, until the last one is gone. Then end the drain. */
static void drain_look(struct wheel_timer *timer, void *ud)
{
    struct frontd *frontd = ud;
    const struct settings *settings = frontd->settings;
    if (!frontd->is_draining) {
        tell_neighbours(frontd);
        close_doors(frontd);
    }
    uint64_t waited_ms = loop_now_ms(frontd->loop) - frontd->drain_since_ms;
    struct look look = {
        .awaits_replies =
            waited_ms < REPLY_GRACES * settings->drain_grace_ms &&
            waited_ms + 2 * settings->drain_grace_ms < settings->daemon.drain_timeout_ms,
        .is_grace_over = true,
    };
    conn_set_each(frontd->conns, look_at_client, &look);
    frontd->is_grace_over = look.is_grace_over;
    if (conn_set_count(frontd->conns) == 0 && channels_detaching_count(frontd->channels) == 0) {
        daemon_drained(frontd->context);
        return;
    }
    loop_timer_start(frontd->loop, timer, LOOK_MS);
}

void drain_start(struct frontd *frontd)
{
    /* Stop accepting before GoAway is sent: otherwise clients could reconnect to this frontd. */
    listener_ignore_new(frontd->listener);
    ports_ignore_new(frontd->ports);
    tell_neighbours(frontd);
    owner_timer(frontd->owner, &frontd->drain_timer, drain_look, frontd);
    loop_timer_start(frontd->loop, &frontd->drain_timer, HANDSHAKE_MS);
}
