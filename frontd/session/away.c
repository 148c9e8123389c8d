/* away: see the header. Owns the reasons. Must never refuse the operator's socket, through which
 * the causes are examined and mended. */
#include "frontd/session/away.h"

#include "common/access/users.h"
#include "common/base/mem.h"
#include "common/run/log.h"
#include "common/wire/hold.h"

#include "frontd/catalog/catalog.h"
#include "frontd/session/session.h"

enum { LOOK_MS = 50 };

struct away {
    struct frontd *frontd;
    char *reasons[AWAY_CAUSE_COUNT]; /* NULL: the cause does not hold */
    struct wheel_timer timer;        /* runs while clients that were sent away are connected */
};

static bool is_refused_by_hold(const struct catalog *catalog, const char *name)
{
    const Railgun__User *user = users_find(catalog_users(catalog), span_or_empty(name));
    return cluster_hold_refuses(catalog_mode(catalog), user != NULL ? user->created_us : 0);
}

static bool concerns(enum away_cause cause, const struct session *session)
{
    if (session->is_owner) {
        return false;
    }
    if (cause == AWAY_OLD_LEVEL) { /* an operator may need the `cluster` commands */
        return (session->who.verbs & ACCESS_OPERATE) == 0 || session->frontd->ports != NULL;
    }
    bool is_remote = !limits_address_is_loopback(&session->address);
    return cause == AWAY_REMOVED || is_remote || session->who.user != NULL;
}

const char *away_refusal(const struct away *self, const struct session *session)
{
    for (enum away_cause cause = 0; cause < AWAY_CAUSE_COUNT; cause++) {
        if (self->reasons[cause] != NULL && concerns(cause, session) &&
            (cause != AWAY_ON_HOLD ||
             is_refused_by_hold(self->frontd->catalog, session->who.user))) {
            return self->reasons[cause];
        }
    }
    return NULL;
}

static void close_if_late(void *ud, struct conn *conn)
{
    struct away *self = ud;
    const struct session *session = conn_ud(conn);
    if (session->leaves_by_ms == 0 || conn_state(conn) != CONN_DRAINING) {
        return;
    }
    if (loop_now_ms(self->frontd->loop) >= session->leaves_by_ms) {
        conn_finish(conn);
    } else if (!wheel_timer_is_running(&self->timer)) {
        loop_timer_start(self->frontd->loop, &self->timer, LOOK_MS);
    }
}

static void away_on_timer(struct wheel_timer *timer, void *ud)
{
    struct away *self = ud;
    (void) timer;
    conn_set_each(self->frontd->conns, close_if_late, self);
}

struct sending {
    struct away *away;
    enum away_cause cause;
};

static void send_away(void *ud, struct conn *conn)
{
    const struct sending *sending = ud;
    const struct frontd *frontd = sending->away->frontd;
    struct session *session = conn_ud(conn);
    if (conn_state(conn) == CONN_READY && concerns(sending->cause, session)) {
        session_go_away(session, frontd->settings->drain_grace_ms,
                        sending->away->reasons[sending->cause]);
    }
}

void away_set(struct away *self, enum away_cause cause, const char *reason)
{
    char *old = self->reasons[cause];
    self->reasons[cause] = reason != NULL ? mem_strdup(reason) : NULL;
    if (old != NULL && reason == NULL) {
        log_info("clients are accepted again", "ended=\"%s\"", old);
    } else if (old == NULL && reason != NULL) {
        log_warn("clients are refused", "reason=\"%s\"", reason);
        if (cause != AWAY_ON_HOLD) {
            conn_set_each(self->frontd->conns, send_away, &(struct sending){self, cause});
            loop_timer_start(self->frontd->loop, &self->timer, LOOK_MS);
        }
    }
    mem_free(old);
}

static void away_end(void *ud)
{
    struct away *self = ud;
    for (size_t i = 0; i < AWAY_CAUSE_COUNT; i++) {
        MEM_FREE(self->reasons[i]);
    }
}

struct away *away_new(struct frontd *frontd)
{
    struct away *self = OWNER_NEW(frontd->owner, struct away);
    self->frontd = frontd;
    owner_timer(frontd->owner, &self->timer, away_on_timer, self);
    owner_on_end(frontd->owner, away_end, self);
    return self;
}
