/* Programs use two replicated streams through three nodes. Links fail, daemons and nodes hang and
 * die, disks are full, slow, empty or old, files are damaged, and clocks are wrong. Meanwhile an
 * operator changes the catalogue, and drains and removes nodes. Nothing acknowledged is lost,
 * repeated or reordered, no node says `ok` during an outage, and all replicas are equal in the end.
 * A pipeline of transactions, whose workers are killed, stores each output once.
 *
 * `make partitions` repeats these tests with more faults and other seeds. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster_storm.h"
#include "tests/system/lib/pipeline.h"

#include <poll.h>
#include <stdlib.h>

enum { SHORT_PAUSE_US = 5000, LONG_PAUSE_US = 50000 };

static uint64_t setting(const char *name, uint64_t usual_value)
{
    const char *text = getenv(name);
    return text != NULL ? strtoull(text, NULL, 10) : usual_value;
}

static int some_node(struct storm *storm)
{
    return (int) prng_below(&storm->prng, STORM_NODES);
}

/* One fault, and sometimes a second one on another node. Most end before they are reported. */
static void pass_quickly(struct storm *storm, enum fault fault, uint64_t round)
{
    int node = some_node(storm);
    int other = (node + 1 + (int) prng_below(&storm->prng, STORM_NODES - 1)) % STORM_NODES;
    enum fault second = round % 4 == 3
                            ? (enum fault)(CUT_OFF + prng_below(&storm->prng, DRAINED - CUT_OFF))
                            : NO_FAULT;
    fault_set_some_clock(storm);
    fault_begin(storm, fault, node);
    storm_wait_for_progress(storm); /* the other two nodes are enough */
    fault_begin(storm, second, other);
    /* after 12 s, requests have failed, and daemons have given up their sessions */
    (void) poll(NULL, 0, round % 5 == 4 ? 12000 : (int) prng_below(&storm->prng, 1000));
    if (second == CRASHED) { /* it can only start when it reaches another node */
        fault_end(storm, fault, node);
        fault_end(storm, second, other);
    } else {
        fault_end(storm, second, other);
        fault_end(storm, fault, node);
    }
    storm_wait_for_progress(storm);
}

/* One fault that lasts while an operator works. */
static void last_long(struct storm *storm, enum fault fault, enum change change)
{
    struct probe probe;
    int node = some_node(storm);
    probe_prepare(&probe, storm, change, node);
    fault_begin(storm, fault, node);
    probe_change(&probe, storm, fault_spared_node(node));
    fault_wait_noticed(storm, fault, node);
    storm_tell("all nodes have noticed it");
    storm_wait_for_progress(storm);
    pipeline_wait_for_progress(storm->pipeline, fault_spared_node(node));
    fault_check_operator(storm, fault, node);
    fault_check_health(storm, fault, node);
    fault_end(storm, fault, node);
    storm_wait_for_progress(storm);
    storm_wait_ok(storm);
    storm_tell("all nodes say ok");
    probe_check(&probe, storm);
}

static void run_long_faults(const enum fault *faults, size_t count, uint64_t usual_rounds)
{
    uint64_t seed = test_seed();
    uint64_t rounds = setting("PARTITION_LONG_FAULTS", usual_rounds);
    struct storm storm;
    if (!storm_begin(&storm, seed, LONG_PAUSE_US)) {
        return;
    }
    for (uint64_t i = 0; i < rounds; i++) {
        uint64_t turn = seed - 1 + i;
        last_long(&storm, faults[turn % count], (enum change)((turn + turn / count) % CHANGES));
    }
    storm_end(&storm);
}

TEST_WITHIN(replicated_streams_survive_failing_links_and_nodes, 240)
{
    uint64_t seed = test_seed();
    uint64_t rounds = setting("PARTITION_FAULTS", 4);
    struct storm storm;
    if (!storm_begin(&storm, seed, SHORT_PAUSE_US)) {
        return;
    }
    for (uint64_t i = 0; i < rounds; i++) {
        pass_quickly(&storm, (enum fault)(CUT_OFF + (seed + i) % (DRAINED - CUT_OFF)), i);
    }
    storm_end(&storm);
}

TEST_WITHIN(replicated_streams_survive_failing_stores_and_majorities, 300)
{
    uint64_t seed = test_seed();
    uint64_t rounds = setting("PARTITION_LONG_FAULTS", 1);
    struct storm storm;
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_STORE_MAX_LAG", "2s", 1), 0);
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_STORE_LOOK_EVERY", "500ms", 1), 0);
    if (!storm_begin(&storm, seed, LONG_PAUSE_US)) {
        return;
    }
    disaster_set_store(&storm);
    for (uint64_t i = 0; i < rounds; i++) {
        disaster_lose_objects(&storm, some_node(&storm));
        disaster_lose_majority(&storm, some_node(&storm), (seed + i) % 2 != 0);
    }
    storm_end(&storm);
}

TEST_WITHIN(replicated_streams_survive_failing_daemons_while_an_operator_works, 300)
{
    static const enum fault faults[] = {RAFTD_HANGS,  PARTED,  LOGD_HANGS,    CUT_OFF,
                                        FRONTD_HANGS, ONE_WAY, ROUTERD_HANGS, FULL_DISK,
                                        STILL,        MUTE,    DEAF};
    run_long_faults(faults, sizeof(faults) / sizeof(faults[0]), 3);
}

TEST_WITHIN(replicated_streams_survive_failing_disks_and_replaced_nodes, 300)
{
    static const enum fault faults[] = {OLD_WITNESS, REPLACED, DAMAGED, LOGD_WIPED,
                                        DRAINED,     DAMAGED,  OLD_COPY};
    run_long_faults(faults, sizeof(faults) / sizeof(faults[0]), 3);
}
