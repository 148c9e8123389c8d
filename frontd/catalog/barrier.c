/* barrier: see the header. Owns at most one open question. Questions are numbered, and a mark is
 * the number of the next question. Must never pass a mark by a question that was sent before the
 * mark was taken. */
#include "frontd/catalog/barrier.h"

#include "common/base/backoff.h"
#include "common/base/causes.h"
#include "common/base/minmax.h"
#include "common/daemon/freshness.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.view.h"
#include "common/wire/mirror.h"

#include "frontd/base/frontd.h"
#include "frontd/base/upstream.h"
#include "frontd/catalog/catalog.h"

enum {
    ROUND_MS = 50,
    ROUND_MS_MAX = 500, /* a longer round is a stall of this process, and not raftd's silence */
    /* The first timeout is short, because the answer may be lost. Slow links need more. */
    QUESTION_MS_FIRST = 1000,
    QUESTION_MS_MAX = 8000,
    LAG_MS_MAX = 1000, /* then ask again: a recovery can set the leader's revision back */
    LEASE_MS = FRESHNESS_GRACE_MS / 2,
};

struct question {
    uint64_t number;
    uint64_t asked_ms;
    uint64_t revision; /* the leader's answer */
};

struct barrier {
    struct frontd *frontd;
    struct upstream *const *raftd;
    struct question last;     /* the last one that was sent */
    struct question answered; /* the copy does not have its revision yet; number 0: none */
    struct question passed;   /* the last one whose revision the copy has reached */
    uint64_t wanted;          /* the highest mark that was checked */
    uint64_t failed;          /* the highest mark of a wait that has failed */
    uint64_t request;         /* of the bus; 0: no question is open */
    unsigned failures;        /* questions in a row without an answer */
    uint64_t silent_ms;       /* for how long marks have waited without progress */
    uint64_t round_ms;        /* when the current round began */
    struct wheel_timer timer; /* runs while a mark has not passed */
    struct list waiters;
};

static uint64_t now_of(const struct barrier *self)
{
    return loop_now_ms(self->frontd->loop);
}

static bool is_wanted(const struct barrier *self)
{
    return self->wanted > self->passed.number;
}

static void wake_all(struct barrier *self)
{
    struct list due;
    list_take_all(&due, &self->waiters);
    LIST_POP_EACH (struct barrier_waiter, waiter, &due, link) {
        waiter->wake(waiter);
    }
}

/* --- questions --- */

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct barrier *self = ud;
    self->request = 0;
    if (outcome != BUS_OK || reply->status != 0) {
        self->failures++; /* the next round asks again */
        return;
    }
    self->failures = 0;
    self->last.revision = catalog_watch_ok_view(reply->meta).revision;
    /* Keep an earlier, lower answer: a copy that always lags would never reach the newest. */
    if (self->answered.number == 0 || self->last.revision <= self->answered.revision) {
        self->answered = self->last;
    }
    barrier_catalog_changed(self);
}

static void ask(struct barrier *self)
{
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION};
    bool awaits_copy =
        self->answered.number != 0 && now_of(self) < self->last.asked_ms + LAG_MS_MAX;
    if (self->request != 0 || awaits_copy || !is_wanted(self)) {
        return;
    }
    uint64_t timeout_ms = backoff_after(self->failures, QUESTION_MS_FIRST, QUESTION_MS_MAX);
    struct bus_link *link = upstream_link(*self->raftd);
    if (bus_request(link, &out, timeout_ms, on_answer, self, &self->request) != 0) {
        self->request = 0; /* the next round asks again */
        return;
    }
    self->last = (struct question){.number = self->last.number + 1, .asked_ms = now_of(self)};
}

static void begin_round(struct barrier *self)
{
    self->round_ms = now_of(self);
    loop_timer_start(self->frontd->loop, &self->timer, ROUND_MS);
    ask(self);
}

/* Waiters are woken in each round, so that they notice their time limits. */
static void end_round(struct wheel_timer *timer, void *ud)
{
    struct barrier *self = ud;
    (void) timer;
    self->silent_ms += min_u64(now_of(self) - self->round_ms, ROUND_MS_MAX);
    begin_round(self);
    wake_all(self);
}

void barrier_catalog_changed(struct barrier *self)
{
    if (self->answered.number == 0 ||
        self->answered.revision > catalog_revision(self->frontd->catalog)) {
        return;
    }
    self->passed = self->answered;
    self->answered.number = 0;
    self->silent_ms = 0;
    wheel_cancel(loop_wheel(self->frontd->loop), &self->timer);
    if (is_wanted(self)) {
        begin_round(self);
    }
    wake_all(self);
}

void barrier_raftd_changed(struct barrier *self)
{
    if (self->request != 0) {
        bus_request_cancel(self->frontd->bus, self->request);
        self->request = 0;
    }
    self->failures = 0;
    self->silent_ms = 0;
    ask(self);
}

/* --- marks --- */

uint64_t barrier_mark(const struct barrier *self)
{
    return self->last.number + 1;
}

bool barrier_has_passed(struct barrier *self, uint64_t mark, struct barrier_waiter *waiter)
{
    /* Compare the revision, too: frontd may since have reloaded its catalogue from a raftd that
     * lags. */
    if (mark <= self->passed.number &&
        self->passed.revision <= catalog_revision(self->frontd->catalog)) {
        return true;
    }
    list_move_back(&self->waiters, &waiter->link);
    self->wanted = max_u64(self->wanted, max_u64(mark, self->passed.number + 1));
    if (!wheel_timer_is_running(&self->timer)) {
        begin_round(self);
    }
    return false;
}

enum barrier_state barrier_check(struct barrier *self, struct barrier_wait *wait,
                                 uint64_t patience_ms, struct barrier_waiter *waiter)
{
    if (wait->mark == 0) {
        *wait = (struct barrier_wait){.mark = barrier_mark(self), .since_ms = now_of(self)};
    }
    wait->has_failed = false;
    if (barrier_has_passed(self, wait->mark, waiter)) {
        return BARRIER_PASSED;
    }
    if (now_of(self) < wait->since_ms + patience_ms && !barrier_is_silent(self, patience_ms)) {
        return BARRIER_WAITS;
    }
    wait->has_failed = true;
    self->failed = max_u64(self->failed, wait->mark);
    return BARRIER_FAILED;
}

bool barrier_is_silent(const struct barrier *self, uint64_t ms)
{
    return self->silent_ms >= ms;
}

bool barrier_is_in_doubt(const struct barrier *self)
{
    return self->failed > self->passed.number;
}

const char *barrier_problem(const struct barrier *self)
{
    if (freshness_is_stuck(self->frontd->freshness)) {
        return NODE_IS_OUTDATED;
    }
    if (upstream_link(*self->raftd) == NULL) {
        return "raftd is not reachable";
    }
    return PHRASE_TOO_FEW_NODES " are reachable, or raftd does not answer";
}

bool barrier_has_lease(const struct barrier *self)
{
    return self->passed.number != 0 && now_of(self) < self->passed.asked_ms + LEASE_MS &&
           self->passed.revision <= catalog_revision(self->frontd->catalog);
}

uint64_t barrier_question_count(const struct barrier *self)
{
    return self->last.number;
}

struct barrier *barrier_new(struct frontd *frontd, struct upstream *const *raftd)
{
    struct barrier *self = OWNER_NEW(frontd->owner, struct barrier);
    self->frontd = frontd;
    self->raftd = raftd;
    list_init(&self->waiters);
    owner_timer(frontd->owner, &self->timer, end_round, self);
    return self;
}
