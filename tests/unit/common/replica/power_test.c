/* The storage of logd and raftd when the power fails. A node with several groups votes, takes and
 * replaces entries, copies entries and states, and releases old files. Before each sync, a second
 * node starts from what a failure would leave, and must keep all promises of the first. */
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/replica/private.h"
#include "tests/lib/test.h"
#include "tests/unit/common/replica/follower.h"

enum { GROUPS = 4, LIVES = 4, ROUNDS = 14, ENTRY_BYTES_MAX = 24000 };

struct run {
    struct follower *node;
    char *copy_dir;
    struct prng prng;
    unsigned cuts, torn, votes, truncations, restores, copies, compactions;
    uint64_t released_bytes;
};

static unsigned below(struct run *self, uint64_t limit)
{
    return (unsigned) prng_below(&self->prng, limit);
}

/* A node for what a failure leaves of the disk of `old`. */
static struct follower *after_failure(struct follower *old, enum power_loss loss, const char *dir)
{
    struct follower *self = follower_new(dir, GROUPS);
    self->groups[0].is_own = true;
    self->entry_bytes_max = ENTRY_BYTES_MAX;
    /* one write of the core needs several syncs, and sometimes finds the journal busy */
    self->options.round_bytes_max = 48 << 10;
    self->options.queue_bytes_max = 128 << 10;
    if (old != NULL) {
        power_copy(&old->power, loss, dir);
        /* promises count also if they were made meanwhile: the sync has not returned */
        pthread_mutex_lock(&old->lock);
        memcpy(self->known, old->known, GROUPS * sizeof(self->known[0]));
        pthread_mutex_unlock(&old->lock);
    }
    return self;
}

static void cut_power(void *ud)
{
    struct run *self = ud;
    for (enum power_loss loss = 0; loss < POWER_LOSSES; loss++) {
        struct follower *next = after_failure(self->node, loss, self->copy_dir);
        follower_start_and_check(next);
        self->torn += next->recovery.torn_bytes != 0;
        follower_free(&next);
    }
    self->cuts++;
}

/* --- what happens to the node --- */

static void elect(struct run *self, struct group *group)
{
    const struct known *known = group->known;
    raft_index last = known->commit + below(self, known->last - known->commit + 1);
    self->truncations += last < known->stored;
    group_change_leader(group, last);
    group_add(group, 1);
    if (below(self, 3) == 0) { /* the term is written first, and the vote later */
        group_ask_for_vote(group, false);
    }
    if (below(self, 4) != 0) {
        group_ask_for_vote(group, true);
    }
}

/* The others commit entries without this node, which then gets their state. */
static void restore(struct run *self, struct group *group)
{
    group_add(group, below(self, 3));
    group_commit(group, group->known->last);
    follower_settle(self->node);
    struct replica_hard base = group_snapshot(group);
    raft_index applied = group->applied;
    group_save(group, base.commit);
    int error = replica_restore(group->replica, &base);
    ck_assert(error == 0 || error == ERR_ALREADY);
    group->applied = error == 0 ? base.commit : applied;
    self->restores += error == 0;
}

/* The same, but it gets their entries. */
static void copy(struct run *self, struct group *group)
{
    const uint16_t *term_at = group->known->term_at;
    int error;
    group_add(group, below(self, 4));
    group_commit(group, group->known->last);
    follower_settle(self->node);
    for (raft_index i = replica_copy_begin(group->replica, group->applied) + 1;
         i <= group->known->commit; i++) {
        struct journal_entry entry = group_entry(group, i, term_at[i], term_at[i - 1]);
        while ((error = replica_copy(group->replica, &entry)) == ERR_AGAIN) {
            follower_settle(self->node);
        }
        ck_assert_int_eq(error, 0);
        slice_release(&entry.payload);
    }
    self->copies += group->replica->core->is_copying;
    while ((error = replica_copy_end(group->replica, true)) == ERR_AGAIN) {
        follower_settle(self->node);
    }
    ck_assert_int_eq(error, 0);
}

static void act(struct run *self, struct group *group)
{
    const struct known *known = group->known;
    unsigned what = below(self, 16);
    if (what < 4) {
        elect(self, group);
    }
    if (what == 0 || what == 4) {
        restore(self, group);
    } else if (what == 1 || what == 5) {
        copy(self, group);
    } else if (what != 2) {
        group_commit(group, known->commit + below(self, known->last - known->commit + 1));
        group_add(group, below(self, 6));
        group_send(group);
    }
}

/* The group without other members is alone at first, and then becomes a member that leads. */
static void propose(struct group *group, bool grows)
{
    uint64_t index;
    int error = grows ? replica_grow(group->replica, (struct raft_id){1, 1}) : 0;
    ck_assert(error == 0 || error == ERR_ALREADY || error == ERR_AGAIN);
    struct journal_entry entry =
        group_entry(group, replica_last_index(group->replica) + 1, replica_term(group->replica), 0);
    error = replica_propose(group->replica, entry.kind, 0, 0, 0, &entry.payload, &index);
    ck_assert(error == 0 || error == ERR_AGAIN || error == ERR_NOT_LEADER);
    slice_release(&entry.payload);
}

static void play_round(struct run *self, unsigned life)
{
    struct follower *node = self->node;
    for (unsigned i = 0; i < 4; i++) {
        struct group *group = &node->groups[1 + below(self, GROUPS - 1)];
        act(self, group);
    }
    propose(&node->groups[0], life != 0);
    replica_set_turn(node->set);
}

/* The power may also fail while the node recovers. At the end it fails for this node, too. */
static void live(struct run *self, unsigned life)
{
    struct follower *node = self->node;
    node->power.before_sync = cut_power;
    node->power.ud = self;
    follower_start_and_check(node);
    node->set->window_bytes_max = 0; /* so that few entries stay in memory */
    for (unsigned round = 0; round < ROUNDS; round++) {
        play_round(self, life);
        for (unsigned i = 1; i < GROUPS; i++) {
            const struct core *core = node->groups[i].replica->core;
            self->compactions += core->trail.base > node->known[i].saved;
            self->votes += node->known[i].vote_term == node->known[i].term;
        }
        follower_settle(node);
        if (round % 3 == 2) {
            follower_release(node);
        }
    }
    play_round(self, life);
    struct journal_stats stats = journal_stats_read(node->journal);
    self->released_bytes += stats.released_bytes;
    node->power.is_off = true;
    follower_settle(node);
    follower_stop(node);
}

static void run(uint64_t seed)
{
    struct run self = {.copy_dir = mem_strdup(test_folder())};
    self.node = after_failure(NULL, 0, test_folder());
    prng_init(&self.prng, seed);
    for (unsigned life = 0; life < LIVES; life++) {
        live(&self, life);
        struct follower *next = after_failure(self.node, life % POWER_LOSSES, test_folder());
        follower_free(&self.node);
        self.node = next;
    }
    follower_start_and_check(self.node);
    ck_assert_uint_gt(self.node->known[0].stored, ROUNDS);
    ck_assert(replica_is_member(self.node->groups[0].replica));
    follower_free(&self.node);
    mem_free(self.copy_dir);
    ck_assert_uint_gt(self.cuts, LIVES * ROUNDS);
    ck_assert_uint_gt(self.torn, LIVES * ROUNDS);
    ck_assert(self.votes > 0 && self.truncations > 0 && self.restores > 0 && self.copies > 0);
    ck_assert(self.compactions > 0 && self.released_bytes > 0);
}

TEST_WITHIN(every_group_comes_back_when_the_power_goes_at_any_sync, 300)
{
    run(test_seed());
}
