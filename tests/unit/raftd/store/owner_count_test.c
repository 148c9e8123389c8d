/* owner_count: the leader raises the count only when most voters and most nodes have saved it. */
#include "raftd/store/owner_count.h"

#include "common/run/saver.h"
#include "raftd/base/raftd.h"
#include "tests/lib/test.h"

enum { COUNT = 7 };

/* --- the leader is node 1, and its disk saves at once; the first nodes vote --- */

static struct cluster_table table;
static unsigned voters;

const struct catalog *raftd_catalog(const struct raftd *self)
{
    (void) self;
    return NULL;
}

bool raftd_votes(const struct raftd *self, uint32_t node)
{
    (void) self;
    return node <= voters;
}

const struct cluster_table *catalog_nodes(const struct catalog *self)
{
    (void) self;
    return &table;
}

uint64_t catalog_node(const struct catalog *self)
{
    (void) self;
    return 1;
}

uint32_t catalog_level(const struct catalog *self)
{
    (void) self;
    return CLUSTER_LEVEL_SEVEN;
}

void saver_begin(struct saver *self, struct span content)
{
    (void) self, (void) content;
}

/* --- the tests --- */

/* Bit 0 of `holders` is node 1. The other nodes have saved only the count before. */
static bool is_raised(struct loop *loop, const char *folder, unsigned holders)
{
    struct owner *owner = owner_new(loop);
    struct ownership ownership = {0};
    struct owner_count *count = owner_count_new(owner, NULL, loop, folder, &ownership);
    ownership = (struct ownership){.count = COUNT};
    for (uint32_t node = 2; node <= table.node_count; node++) {
        owner_count_hear(count, node, COUNT - 1 + (holders >> (node - 1) & 1));
    }
    owner_count_raise(count, 1); /* its own count is not saved yet */
    if (ownership.count == COUNT) {
        owner_count_raise(count, 2);
    }
    owner_destroy(&owner);
    return ownership.count == COUNT + 1;
}

TEST(the_count_rises_exactly_when_most_voters_and_most_nodes_have_saved_it)
{
    static const unsigned shapes[][2] = {{3, 3}, {5, 3}, {5, 5}, {6, 5}, {7, 3}, {7, 5}};
    struct loop *loop = loop_new();
    const char *folder = test_folder();
    for (size_t i = 0; i < sizeof(shapes) / sizeof(*shapes); i++) {
        unsigned nodes = shapes[i][0];
        table.node_count = nodes;
        voters = shapes[i][1];
        for (unsigned k = 0; k < nodes; k++) {
            table.nodes[k] = (struct cluster_node){.node = k + 1, .incarnation = 1};
        }
        for (unsigned holders = 1; holders < 1U << nodes; holders += 2) {
            unsigned of_nodes = (unsigned) __builtin_popcount(holders);
            unsigned of_voters = (unsigned) __builtin_popcount(holders % (1U << voters));
            ck_assert_msg(is_raised(loop, folder, holders) ==
                              (2 * of_nodes > nodes && 2 * of_voters > voters),
                          "%u nodes, %u voters, holders %x", nodes, voters, holders);
        }
    }
    loop_destroy(&loop);
}
