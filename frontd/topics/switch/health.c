/* health: see the header. Owns the state of each member. Must never have two pings open on one
 * connection. */
#include "frontd/topics/switch/health.h"

#include "frontd/topics/switch/open_requests.h"
#include "frontd/topics/switch/private.h"
#include "frontd/topics/switch/subscription_private.h"

enum {
    BUSY_MS = 50,
    QUIET_MS = 1000, /* before a ping, and for its answer */
    LOOK_MS = 250,   /* how often to look for the answer */
};

/* Ping the client if it is quiet. Returns true while the answer is missing. */
static bool awaits_answer(struct session *session, uint64_t now_ms)
{
    uint64_t heard_ms = conn_heard_ms(session->conn);
    if (session->pinged_ms <= heard_ms && now_ms >= heard_ms + QUIET_MS &&
        conn_ping(session->conn)) {
        session->pinged_ms = now_ms;
    }
    return session->pinged_ms > heard_ms;
}

static void health_fire(struct wheel_timer *timer, void *ud)
{
    struct subscription *self = ud;
    struct frontd *frontd = self->session->frontd;
    uint64_t now_ms = loop_now_ms(frontd->loop);
    bool awaits = awaits_answer(self->session, now_ms);
    enum member_state state = MEMBER_READY;
    if (awaits && now_ms >= self->session->pinged_ms + QUIET_MS) {
        state = MEMBER_SILENT;
    } else if (open_requests_busy_ms(frontd->open_requests, self->registration.id) >= BUSY_MS) {
        state = MEMBER_BUSY;
    }
    if (state != self->member->state) {
        self->member->state = state;
        switch_load_changed(frontd, self);
        switch_tell_soon(frontd);
    }
    if (open_requests_count(frontd->open_requests, self->registration.id) != 0) {
        loop_timer_start(frontd->loop, timer, BUSY_MS);
    } else if (awaits) {
        loop_timer_start(frontd->loop, timer, LOOK_MS);
    }
}

void health_init(struct subscription *member)
{
    wheel_timer_init(&member->member->health_timer, health_fire, member);
}

void health_release(struct subscription *member)
{
    wheel_cancel(loop_wheel(member->session->frontd->loop), &member->member->health_timer);
}

void health_watch(struct subscription *member)
{
    if (member->member != NULL) {
        loop_timer_ensure(member->session->frontd->loop, &member->member->health_timer, BUSY_MS);
    }
}

enum member_state health_state(const struct subscription *member)
{
    return member->member != NULL ? member->member->state : MEMBER_READY;
}
