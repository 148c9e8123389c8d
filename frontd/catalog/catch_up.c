/* catch_up: see the header. Owns at most one question for the leader's revision, whatever clients
 * send. Counts rounds, not time, so that another stall does not use up the wait. Must never trust
 * the answer to a question from before a stall. */
#include "frontd/catalog/catch_up.h"

#include "common/base/minmax.h"
#include "common/run/log.h"
#include "common/run/stall.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"

#include "frontd/base/frontd.h"
#include "frontd/base/upstream.h"
#include "frontd/catalog/catalog.h"
#include "frontd/catalog/peers.h"
#include "frontd/conn/gate.h"

enum {
    ROUND_MS = 250,
    STALL_MS = 750, /* a change waits twice as long for a frontd (logd/catalog/confirm.c) */
    WAIT_ROUNDS = 12,
    QUESTION_MS = 2000,
};

struct catch_up {
    struct frontd *frontd;
    struct upstream *const *raftd;
    void (*on_change)(struct frontd *frontd);
    enum catch_up_start start;
    bool is_raftd_confirmed;
    bool has_catalog;
    bool is_behind;       /* it may have missed a change */
    unsigned rounds_left; /* for which input may wait; only a calm round renews them */
    uint64_t revision;    /* the leader's; UINT64_MAX: not known yet */
    uint64_t question;    /* 0: none is open */
    struct stall_watch stalls;
};

static void end_if_reached(struct catch_up *self)
{
    uint64_t revision = catalog_revision(self->frontd->catalog);
    if (!self->is_behind || revision < self->revision) {
        return;
    }
    bool was_refusing = self->start == CATCH_UP_UNCONFIRMED;
    self->is_behind = false;
    self->start = CATCH_UP_CONFIRMED;
    if (was_refusing) {
        log_info("this node has caught up, and accepts logins", "revision=%" PRIu64, revision);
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

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct catch_up *self = ud;
    self->question = 0;
    if (outcome == BUS_OK && reply->status == 0) {
        self->revision = min_u64(self->revision, catalog_watch_ok_view(reply->meta).revision);
        end_if_reached(self);
    }
}

static void ask(struct catch_up *self)
{
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION};
    struct bus_link *link = upstream_link(*self->raftd);
    if (bus_request(link, &out, QUESTION_MS, on_answer, self, &self->question) != 0) {
        self->question = 0; /* the next round asks again */
    }
}

static void begin(struct catch_up *self)
{
    self->is_behind = true;
    if (self->question != 0) {
        bus_request_cancel(self->frontd->bus, self->question);
    }
    self->revision = UINT64_MAX;
    ask(self);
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
    if (self->is_behind && self->question == 0) {
        ask(self);
    }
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
    end_if_reached(self);
}

struct catch_up *catch_up_new(struct frontd *frontd, struct upstream *const *raftd,
                              void (*on_change)(struct frontd *frontd))
{
    struct catch_up *self = OWNER_NEW(frontd->owner, struct catch_up);
    *self = (struct catch_up){
        .frontd = frontd,
        .raftd = raftd,
        .on_change = on_change,
        .rounds_left = WAIT_ROUNDS,
        .stalls = {frontd->loop, ROUND_MS, STALL_MS, on_stall, on_round, .ud = self}};
    stall_watch_start(&self->stalls, frontd->owner);
    conn_set_use_gate(frontd->conns, input_waits, self);
    return self;
}
