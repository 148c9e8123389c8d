/* catch_up: see the header. Counts rounds, not time, so that another stall does not use up the
 * wait. Must never trust a mark from before a stall. */
#include "frontd/catalog/catch_up.h"

#include "common/run/log.h"
#include "common/run/stall.h"

#include "frontd/base/frontd.h"
#include "frontd/catalog/barrier.h"
#include "frontd/catalog/catalog.h"
#include "frontd/catalog/peers.h"
#include "frontd/conn/gate.h"

enum {
    ROUND_MS = 250,
    STALL_MS = 750, /* a change waits twice as long for a frontd (logd/catalog/confirm.c) */
    WAIT_ROUNDS = 12,
};

struct catch_up {
    struct frontd *frontd;
    void (*on_change)(struct frontd *frontd);
    enum catch_up_start start;
    bool is_raftd_confirmed;
    bool has_catalog;
    bool is_behind;       /* it may have missed a change */
    unsigned rounds_left; /* for which input may wait; only a calm round renews them */
    uint64_t mark;        /* it is behind until this mark has passed */
    struct barrier_waiter waiter;
    struct stall_watch stalls;
};

static void end_if_reached(struct catch_up *self)
{
    if (!self->is_behind || !barrier_has_passed(self->frontd->barrier, self->mark, &self->waiter)) {
        return;
    }
    bool was_refusing = self->start == CATCH_UP_UNCONFIRMED;
    self->is_behind = false;
    self->start = CATCH_UP_CONFIRMED;
    if (was_refusing) {
        log_info("this node has caught up, and accepts logins", "revision=%" PRIu64,
                 catalog_revision(self->frontd->catalog));
        self->on_change(self->frontd);
    }
    frontd_retry(self->frontd);
}

static void refuse_logins(struct catch_up *self)
{
    self->start = CATCH_UP_UNCONFIRMED;
    log_warn("this node has not reached a majority since its start",
             "revision=%" PRIu64 " action=\"logins are refused, because they may have been "
             "revoked\" remedy=\"start the other nodes\"",
             catalog_revision(self->frontd->catalog));
    self->on_change(self->frontd);
}

static void on_wake(struct barrier_waiter *waiter)
{
    end_if_reached(LIST_ENTRY(waiter, struct catch_up, waiter));
}

static void begin(struct catch_up *self)
{
    self->is_behind = true;
    self->mark = barrier_mark(self->frontd->barrier);
    end_if_reached(self);
}

/* A long turn is a stall, too: nothing is read from raftd meanwhile. */
static void on_stall(void *ud)
{
    struct catch_up *self = ud;
    if (self->has_catalog) {
        begin(self);
    }
}

static bool input_waits(void *ud)
{
    struct catch_up *self = ud;
    stall_watch_check(&self->stalls);
    return self->is_behind && self->rounds_left != 0;
}

static void on_round(void *ud, bool has_stalled)
{
    struct catch_up *self = ud;
    if (!self->is_behind && !(has_stalled && self->has_catalog)) { /* a calm round */
        self->rounds_left = WAIT_ROUNDS;
    } else if (self->rounds_left != 0 && --self->rounds_left == 0) {
        log_info("the catalogue's leader has not confirmed the catalogue here",
                 "revision=%" PRIu64 " action=\"the last known catalogue is used\"",
                 catalog_revision(self->frontd->catalog));
        frontd_retry(self->frontd);
    }
    if (self->rounds_left == 0 && self->start == CATCH_UP_WAITING) {
        refuse_logins(self);
    }
}

void catch_up_lacks_change(struct catch_up *self)
{
    if (self->has_catalog && !self->is_behind) {
        begin(self);
    }
}

enum catch_up_start catch_up_start(const struct catch_up *self)
{
    bool is_partial = !self->has_catalog && self->frontd->peers->node_count > 1;
    return is_partial ? CATCH_UP_WAITING : self->start;
}

void catch_up_watched(struct catch_up *self, bool has_caught_up)
{
    self->is_raftd_confirmed = has_caught_up;
}

void catch_up_look(struct catch_up *self)
{
    if (!self->has_catalog && catalog_is_known(self->frontd->catalog)) {
        self->has_catalog = true;
        if (self->frontd->peers->node_count > 1) { /* this node's raftd may have been away, too */
            self->start = self->is_raftd_confirmed ? CATCH_UP_CONFIRMED : CATCH_UP_WAITING;
            begin(self);
        }
    }
}

struct catch_up *catch_up_new(struct frontd *frontd, void (*on_change)(struct frontd *frontd))
{
    struct catch_up *self = OWNER_NEW(frontd->owner, struct catch_up);
    *self = (struct catch_up){
        .frontd = frontd,
        .on_change = on_change,
        .rounds_left = WAIT_ROUNDS,
        .waiter.wake = on_wake,
        .stalls = {frontd->loop, ROUND_MS, STALL_MS, on_stall, on_round, .ud = self}};
    list_init(&self->waiter.link);
    stall_watch_start(&self->stalls, frontd->owner);
    conn_set_use_gate(frontd->conns, input_waits, self);
    return self;
}
