/* A model of the automatic raise to level 6. Three nodes of three releases replicate a log, while
 * nodes are lost, disks fill up, and leaders change. The catalogues and the leader's rule are the
 * product's own. */
/* @rooms raftd/base */
#include "raftd/base/level.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "raftd/base/raftd.h"
#include "raftd/catalog/new_generation.h"
#include "tests/lib/test.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { NODES = 3, STEPS = 120, ENTRIES_MAX = 4 * STEPS, RUNS = 400 };
enum release { EARLIER = 5, PREVIOUS = 6, THIS = 7 }; /* the highest level that it supports */

struct entry {
    struct buf command;
    unsigned term;
    uint32_t level; /* that the command sets; 0: none */
    bool needs_six; /* this release has proposed it, and it is no raise */
};

struct node {
    struct world *world;
    enum release release;
    bool is_lost;
    unsigned room; /* for so many more entries */
    unsigned term;
    const struct entry *log[ENTRIES_MAX];
    size_t count;
    size_t committed;
    struct catalog *catalog;
};

struct world {
    struct prng prng;
    struct node nodes[NODES];
    struct node *leader;
    struct entry entries[ENTRIES_MAX];
    size_t entry_count;
    uint32_t ordered_level; /* the highest one that `cluster upgrade` has asked for */
};

static int append(void *ud, Railgun__CatalogCommand *command)
{
    struct node *node = ud;
    if (node->room == 0) {
        return ERR_STORAGE_FULL;
    }
    struct entry *entry = &node->world->entries[node->world->entry_count++];
    entry->term = node->term;
    entry->level = command->mode != NULL ? command->mode->level : 0;
    entry->needs_six = node->release == THIS && entry->level != CLUSTER_LEVEL_SIX;
    scan_pack(&entry->command, &command->base);
    node->log[node->count++] = entry;
    node->room--;
    return 0;
}

static void propose(struct node *node, Railgun__CatalogCommand *command)
{
    if (node->release == THIS) {
        (void) level_raise_and_append(node->catalog, command, append, node);
    } else if (command != NULL) {
        (void) append(node, command);
    }
}

/* A release stops at a level that it does not know. */
static void apply_up_to(const struct node *node, struct catalog *catalog, size_t count)
{
    while (catalog_revision(catalog) < count &&
           node->log[catalog_revision(catalog)]->level <= node->release) {
        const struct entry *entry = node->log[catalog_revision(catalog)];
        ck_assert(!entry->needs_six || catalog_level(catalog) >= CLUSTER_LEVEL_SIX);
        (void) apply(catalog, &entry->command);
        ck_assert_uint_le(catalog_level(catalog),
                          max_u64(node->world->ordered_level, CLUSTER_LEVEL_SIX));
    }
}

static bool admits(const struct node *self, const struct node *peer)
{
    return !self->is_lost && peer->release >= catalog_level(self->catalog) &&
           (self->release != THIS || peer->release >= PREVIOUS);
}

static bool are_linked(const struct node *a, const struct node *b)
{
    return admits(a, b) && admits(b, a);
}

static bool has_newer_log(const struct node *a, const struct node *b)
{
    unsigned term_a = a->log[a->count - 1]->term;
    unsigned term_b = b->log[b->count - 1]->term;
    return term_a != term_b ? term_a > term_b : a->count > b->count;
}

static void elect(struct world *self, struct node *candidate)
{
    unsigned votes = 0;
    unsigned term = 0;
    for (struct node *node = self->nodes; node < self->nodes + NODES; node++) {
        votes += are_linked(candidate, node) && !has_newer_log(node, candidate);
        term = (unsigned) max_u64(term, node->term);
    }
    if (2 * votes > NODES) {
        self->leader = candidate;
        candidate->term = term + 1;
    }
}

/* The follower drops the entries that the leader lacks, and takes one more. */
static void replicate(struct node *leader, struct node *follower)
{
    size_t same = 0;
    if (!are_linked(leader, follower)) {
        return;
    }
    while (same < min_u64(leader->count, follower->count) &&
           leader->log[same] == follower->log[same]) {
        same++;
    }
    if (same < leader->count && follower->room != 0) {
        follower->log[same] = leader->log[same];
        follower->count = ++same;
        follower->room--;
    }
    if (follower != leader && leader->log[same - 1]->term == leader->term) {
        leader->committed = max_u64(leader->committed, same);
    }
    follower->committed = max_u64(follower->committed, min_u64(leader->committed, same));
    apply_up_to(follower, follower->catalog, follower->committed);
    apply_up_to(leader, leader->catalog, leader->committed);
}

static void upgrade_cluster(struct world *self)
{
    for (const struct node *node = self->nodes; node < self->nodes + NODES; node++) {
        if (!are_linked(self->leader, node) || node->release < self->leader->release) {
            return;
        }
    }
    Railgun__CatalogModeChange change = {MESSAGE(catalog_mode_change),
                                         WITH(level, self->leader->release)};
    self->ordered_level = (uint32_t) max_u64(self->ordered_level, change.level);
    propose(self->leader, RAFTD_COMMAND(.mode = &change));
}

/* Without its database, the node comes to the same catalogue. Alone, it recovers to level 6. */
static void replay_and_recover(const struct node *node)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_new(NULL, NULL);
    apply_up_to(node, catalog, catalog_revision(node->catalog));
    ck_assert_uint_eq(catalog_digest(catalog), catalog_digest(node->catalog));
    if (node->release == THIS) {
        apply_up_to(node, catalog, node->count);
        uint32_t before = catalog_level(catalog);
        catalog_begin_generation(catalog, &(struct catalog_loss){.generation = 1});
        ck_assert_uint_eq(catalog_level(catalog), max_u64(before, CLUSTER_LEVEL_SIX));
    }
}

static void propose_work(struct world *self)
{
    LOCAL_BUF(bytes);
    LOCAL_MESSAGE(Railgun__CatalogCommand, command);
    command_random(&self->prng, 2 + self->entry_count, &bytes);
    ck_assert_int_eq(SCAN_UNPACK(buf_span(&bytes), railgun__catalog_command, &command), 0);
    propose(self->leader, command);
}

static void step(struct world *self)
{
    struct node *node = &self->nodes[prng_below(&self->prng, NODES)];
    uint64_t choice = prng_below(&self->prng, 40);
    if (choice < 2) {
        node->is_lost = !node->is_lost;
    } else if (choice < 5) {
        node->room = choice == 2 ? (unsigned) prng_below(&self->prng, 3) : ENTRIES_MAX;
    } else if (choice == 5) {
        node->release = node->release == EARLIER ? PREVIOUS : THIS;
    } else if (choice == 6) {
        replay_and_recover(node);
    } else if (choice < 11 || self->leader == NULL || self->leader->is_lost) {
        elect(self, node);
    } else if (choice == 11) {
        upgrade_cluster(self);
    } else if (choice < 14) {
        propose(self->leader, NULL);
    } else if (choice < 20) {
        propose_work(self);
    } else {
        replicate(self->leader, node);
    }
}

/* All nodes have the same committed log at an old level. */
static void begin(struct world *self)
{
    struct entry *entries = self->entries;
    command_bootstrap(&entries[0].command, 7);
    command_node(&entries[1].command, 1, true);
    command_level(&entries[2].command, 2 + (uint32_t) prng_below(&self->prng, 4));
    self->entry_count = 3;
    for (struct node *node = self->nodes; node < self->nodes + NODES; node++) {
        *node = (struct node){.world = self,
                              .release = EARLIER + prng_below(&self->prng, 3),
                              .room = ENTRIES_MAX,
                              .log = {&entries[0], &entries[1], &entries[2]},
                              .count = 3,
                              .committed = 3,
                              .catalog = catalog_new(NULL, NULL)};
        apply_up_to(node, node->catalog, node->committed);
    }
}

/* One node is lost for good. The other two get this release and free disks, and reach level 6. */
static void finish(struct world *self)
{
    struct node *pair = self->nodes;
    self->nodes[2].is_lost = true;
    for (struct node *node = pair; node < pair + 2; node++) {
        node->is_lost = false;
        node->release = THIS;
        node->room = ENTRIES_MAX;
    }
    size_t best = has_newer_log(&pair[1], &pair[0]);
    elect(self, &pair[best]);
    propose(self->leader, NULL);
    for (size_t i = 0; i <= self->leader->count; i++) {
        replicate(self->leader, &pair[!best]);
    }
    ck_assert(!level_is_old(pair[0].catalog) && !level_is_old(pair[1].catalog));
}

TEST_WITHIN(no_command_of_this_release_is_applied_below_level_6_and_a_majority_reaches_it, 60)
{
    static struct world world;
    for (uint64_t run = 0; run < RUNS; run++) {
        world = (struct world){0};
        prng_init(&world.prng, test_seed() * RUNS + run);
        begin(&world);
        for (unsigned i = 0; i < STEPS; i++) {
            step(&world);
        }
        finish(&world);
        for (size_t i = 0; i < world.entry_count; i++) {
            buf_release(&world.entries[i].command);
        }
        for (size_t i = 0; i < NODES; i++) {
            catalog_destroy(&world.nodes[i].catalog);
        }
    }
}
