/* standby: see the header. Owns the connection to the raftd of one other node. Asks for the
 * leader's revision twice a second. Counts rounds, not time, so that a pause of this process proves
 * nothing about raftd. Must never choose a raftd that has not just answered for the leader. */
#include "frontd/catalog/standby.h"

#include "common/bus/nodes.h"
#include "common/wire/bus.pb-c.h"

enum { ROUND_MS = 500, QUESTION_MS = 2000, SILENT_ROUNDS = 3 };

struct candidate {
    struct standby *of;
    struct upstream *raftd;
    unsigned rounds; /* since its last answer */
};

struct standby {
    struct frontd *frontd;
    struct upstream_options options;
    struct candidate own;
    struct candidate other; /* its raftd is NULL until one is needed */
    standby_use_fn *use;
    void *ud;
    struct wheel_timer timer;
};

static void leave_other(struct standby *self)
{
    self->use(self->ud, self->own.raftd);
    if (self->other.raftd != NULL && !upstream_rests(self->other.raftd)) {
        upstream_rest(self->other.raftd);
    }
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct candidate *candidate = ud;
    struct standby *self = candidate->of;
    if (outcome != BUS_OK || reply->status != 0) {
        return;
    }
    candidate->rounds = 0;
    if (candidate == &self->own || self->own.rounds >= SILENT_ROUNDS) {
        self->use(self->ud, candidate->raftd);
    }
}

static void ask(struct candidate *self)
{
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION};
    struct bus_link *link = upstream_link(self->raftd);
    self->rounds++;
    if (link != NULL) {
        (void) bus_request(link, &out, QUESTION_MS, on_answer, self, NULL); /* a silent round */
    }
}

static void try_next_node(struct standby *self)
{
    struct bus *bus = self->frontd->bus;
    uint32_t node = bus_next_node(bus, self->options.node);
    node = node != 0 ? node : bus_next_node(bus, 0);
    leave_other(self);
    self->options.node = node;
    self->other.rounds = 0;
    if (self->other.raftd == NULL) {
        self->other.raftd = upstream_new(&self->options);
    } else {
        upstream_use_node(self->other.raftd, node);
        upstream_wake(self->other.raftd);
    }
}

static bool is_possible(const struct standby *self)
{
    return bus_next_node(self->frontd->bus, 0) != 0;
}

static void begin_round(struct wheel_timer *timer, void *ud)
{
    struct standby *self = ud;
    loop_timer_start(self->frontd->loop, timer, ROUND_MS);
    if (!is_possible(self)) {
        leave_other(self);
        return;
    }
    ask(&self->own);
    if (self->own.rounds < SILENT_ROUNDS) {
        leave_other(self);
    } else if (self->other.raftd == NULL || upstream_rests(self->other.raftd) ||
               self->other.rounds >= SILENT_ROUNDS) {
        try_next_node(self);
    } else {
        ask(&self->other);
    }
}

bool standby_on_up(struct standby *self, const struct bus_link *link)
{
    if (self->other.raftd == NULL || !upstream_notice(self->other.raftd, link)) {
        return false;
    }
    ask(&self->other);
    return true;
}

bool standby_on_down(struct standby *self, const struct bus_link *link)
{
    if (self->other.raftd == NULL || !upstream_is(self->other.raftd, link)) {
        return false;
    }
    self->use(self->ud, self->own.raftd);
    upstream_down(self->other.raftd);
    return true;
}

struct standby *standby_new(struct frontd *frontd, struct upstream *own,
                            const struct upstream_options *options, standby_use_fn *use, void *ud)
{
    struct standby *self = MEM_NEW(struct standby);
    *self = (struct standby){.frontd = frontd,
                             .options = *options,
                             .own = {.of = self, .raftd = own},
                             .other = {.of = self},
                             .use = use,
                             .ud = ud};
    wheel_timer_init(&self->timer, begin_round, self);
    loop_timer_start(frontd->loop, &self->timer, ROUND_MS);
    return self;
}

void standby_destroy(struct standby **self)
{
    if (*self == NULL) {
        return;
    }
    wheel_cancel(loop_wheel((*self)->frontd->loop), &(*self)->timer);
    if ((*self)->other.raftd != NULL) {
        upstream_bus_closed((*self)->other.raftd);
        upstream_destroy(&(*self)->other.raftd);
    }
    MEM_FREE(*self);
}
