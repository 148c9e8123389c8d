/* majority: see the header. Asks the catalogue's leader only while most machines are not reached. The
 * leader answers only with a majority of voters, so of two halves at most one goes on. Counts
 * rounds, not time, so that a pause of this process proves nothing. */
#include "frontd/stream/majority.h"

#include "common/wire/bus.pb-c.h"

#include "frontd/catalog/peers.h"
#include "frontd/catalog/to_raftd.h"
#include "frontd/stream/to_logd.h"

enum { ROUND_MS = 500, QUESTION_MS = 2000, TRUST_ROUNDS = 6 /* an election takes less */ };

struct majority {
    struct frontd *frontd;
    unsigned leader_rounds; /* for which the leader's last answer still counts */
    unsigned tie_rounds;    /* for which a half goes on without an answer */
    struct wheel_timer timer;
};

/* The machines that are reached, less those that are missed. */
static int balance_of(const struct frontd *frontd)
{
    const struct peers *peers = frontd->peers;
    int16_t sides[CLUSTER_NODES_MAX] = {0}; /* of each machine. 1: reached; -1: missed */
    int balance = 0;
    if (peers->node_count <= 1) {
        return 1;
    }
    WALK_EACH (const struct upstream, logd, to_logd_next, frontd->logd) {
        int machine = peers_machine_of(peers, to_logd_node(frontd, logd));
        if (machine >= 0 && upstream_link(logd) != NULL) {
            sides[machine] = 1;
        } else if (machine >= 0 && sides[machine] == 0 && !upstream_rests(logd)) {
            sides[machine] = -1;
        }
    }
    for (size_t i = 0; i < peers->machine_count; i++) {
        balance += sides[i];
    }
    return balance;
}

bool majority_is_lost(const struct majority *self)
{
    return self->leader_rounds == 0 && balance_of(self->frontd) < (self->tie_rounds != 0 ? 0 : 1);
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct majority *self = ud;
    if (outcome == BUS_OK && reply->status == 0) {
        self->leader_rounds = TRUST_ROUNDS;
    }
}

static void on_round(struct wheel_timer *timer, void *ud)
{
    const struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_CATALOG_REVISION};
    struct majority *self = ud;
    loop_timer_start(self->frontd->loop, timer, ROUND_MS);
    if (balance_of(self->frontd) > 0) {
        self->leader_rounds = 0;
        self->tie_rounds = TRUST_ROUNDS;
        return;
    }
    self->leader_rounds -= self->leader_rounds != 0;
    self->tie_rounds -= self->tie_rounds != 0;
    struct bus_link *raftd = upstream_link(to_raftd_upstream(self->frontd->raftd));
    (void) bus_request(raftd, &out, QUESTION_MS, on_answer, self, NULL); /* a silent round */
}

struct majority *majority_new(struct frontd *frontd)
{
    struct majority *self = OWNER_NEW(frontd->owner, struct majority);
    *self = (struct majority){.frontd = frontd, .tie_rounds = TRUST_ROUNDS};
    owner_timer(frontd->owner, &self->timer, on_round, self);
    loop_timer_start(frontd->loop, &self->timer, ROUND_MS);
    return self;
}
