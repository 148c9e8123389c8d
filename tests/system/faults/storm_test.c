/* Daemons are killed with -9 while clients publish and consume: acknowledged records are stored
 * once, in order, at their offset, and every request ends. The checker judges each run. */
#include "tests/lib/test.h"
#include "tests/system/lib/load.h"
#include "tests/system/lib/raw.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/wire/scan.h"

enum { LONG = 30 };

struct storm {
    struct load_options load;
    unsigned kills;
    bool kills_all; /* all daemons at once; otherwise they take turns */
    /* records after the last kill, because the checker excuses errors near a fault */
    uint64_t calm;
};

#define LOAD(...)                                                                                  \
    {                                                                                              \
        .stream = "orders", .group = "workers", .producers = 3, .consumers = 3,                    \
        .batch_records = 20, .window = 16, .payload_bytes = 100, __VA_ARGS__                       \
    }
#define PLAIN(...) LOAD(.pause_us = 1000, .nack_per_mille = 10, .sync_percent = 30, __VA_ARGS__)
/* with message IDs and retries */
#define WITH_IDS(...)                                                                              \
    LOAD(.pause_us = 2000, .nack_per_mille = 5, .sync_percent = 50, .seed = 3, .with_ids = true,   \
         __VA_ARGS__)
#define DEAD_LETTERS .poison_per_mille = 2, .max_failed = 3, .dlq = "orders.dead"

/* An operator replaces the active member while it holds messages. */
static void replace_active(struct node *node, struct history *history)
{
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    Railgun__DescribeOk *ok = raw_describe(raw, "orders", "workers");
    char stream[] = "orders";
    char group[] = "workers";
    Railgun__GroupControl control = RAILGUN__GROUP_CONTROL__INIT;
    control.stream = stream;
    control.group = group;
    control.has_op = true;
    control.op = RAILGUN__GROUP_CONTROL__OP__RELEASE;
    for (size_t i = 0; i < ok->group->n_members; i++) {
        const Railgun__MemberInfo *member = ok->group->members[i];
        if (member->active) {
            struct raw_frame frame;
            control.has_member = true;
            control.member = member->member;
            history_fault_began(history);
            ck_assert(raw_send(raw, 0, 99, RAW_GROUP_CONTROL, &control.base));
            (void) raw_receive(raw, LONG, &frame); /* the connection may be closed already */
            history_fault_ended(history);
        }
    }
    SCAN_FREE(&ok);
}

static void kill_and_start(struct node *node, const struct storm *storm, unsigned round,
                           struct history *history, struct prng *prng)
{
    enum node_daemon daemon = (enum node_daemon)(round % NODE_DAEMONS);
    wait_for_progress(history, storm->kills_all ? 500 : 200 + prng_below(prng, 500));
    /* sleep for a random time, so that the daemon is killed at any moment */
    (void) poll(NULL, 0, (int) prng_below(prng, 300));
    history_fault_began(history);
    if (storm->kills_all) {
        node_kill_all(node);
        node_start_all(node);
    } else {
        node_kill(node, daemon);
        (void) poll(NULL, 0, (int) prng_below(prng, 200));
        node_run(node, daemon);
    }
    history_fault_ended(history);
}

static void run(struct storm storm)
{
    struct prng prng;
    storm.load.seed *= test_seed();
    prng_init(&prng, storm.load.seed);
    /* Small journal files, so that some kills happen while logd begins a new one. Either it seals
     * them soon, or it saves its database often. */
    struct node *node CLOSED_BY(node_down) =
        storm.load.with_ids ? NODE_UP("logd journal.file_size=1M", "logd limits.batch_size=256k",
                                      "logd db.save_interval=100ms")
                            : NODE_UP("logd journal.file_size=1M", "logd limits.batch_size=256k",
                                      "logd history.seal=true", "logd history.journal=1M");
    struct history *history CLOSED_BY(history_destroy) = history_new(NULL);
    load_prepare(node, &storm.load);
    struct load *load = load_start(node, history, &storm.load);
    for (unsigned round = 0; round < storm.kills; round++) {
        kill_and_start(node, &storm, round, history, &prng);
        if (storm.load.is_strict) {
            wait_for_progress(history, 200);
            replace_active(node, history);
            wait_for_progress(history, 200); /* the next kill would disconnect the former owner */
        }
    }
    wait_for_progress(history, storm.calm);
    ck_assert_uint_gt(load_finish(&load, LONG), 2000);
    if (storm.kills == 0 || storm.load.with_ids) { /* then every outcome is known in the end */
        ck_assert_uint_eq(history_count(history, OUTCOME_FAIL), 0);
        ck_assert_uint_eq(history_count(history, OUTCOME_UNKNOWN), 0);
    }
}

TEST_WITHIN(without_faults_nothing_is_lost_doubled_or_redelivered, 60)
{
    run((struct storm){PLAIN(.seed = 1), .calm = 20000});
}

TEST_WITHIN(consumers_that_come_and_go_lose_nothing, 60)
{
    run((struct storm){PLAIN(.seed = 1, .leave_per_mille = 20), .calm = 20000});
}

TEST_WITHIN(daemons_killed_at_random_moments_lose_nothing_acknowledged, 120)
{
    run((struct storm){PLAIN(.seed = 7), .kills = 20, .calm = 1000});
}

TEST_WITHIN(all_daemons_killed_at_once_lose_nothing_acknowledged, 120)
{
    run((struct storm){PLAIN(.seed = 1), .kills = 4, .kills_all = true, .calm = 500});
}

/* The planted bugs of logd are searched by the tests whose names contain "in_a_storm". */

TEST_WITHIN(a_shared_group_with_delays_and_dead_letters_keeps_its_promises_in_a_storm, 120)
{
    /* The delay must outlast a restart, or a forgotten one would not show. */
    run((struct storm){WITH_IDS(DEAD_LETTERS, .nack_delay_ms = 1000), .kills = 12, .calm = 15000});
}

TEST_WITHIN(a_strict_exclusive_group_with_dead_letters_keeps_its_promises_in_a_storm, 120)
{
    run((struct storm){WITH_IDS(DEAD_LETTERS, .is_strict = true, .slow_per_mille = 10), .kills = 12,
                       .calm = 15000});
}

/* Slow consumers fall behind retention. */
TEST_WITHIN(a_group_that_retention_overtakes_keeps_its_promises_in_a_storm, 120)
{
    run((struct storm){WITH_IDS(.max_records = 2000, .slow_per_mille = 200), .kills = 12,
                       .calm = 15000});
}

/* Returns the code of the answer; 0: the stream exists. */
static int ensure_numbered(struct raw *raw, unsigned number)
{
    Railgun__Ensure request = RAILGUN__ENSURE__INIT;
    struct raw_frame frame;
    char name[32];
    (void) snprintf(name, sizeof(name), "made.%u", number);
    request.has_kind = true;
    request.kind = RAILGUN__KIND__KIND_STREAM;
    request.name = name;
    ck_assert(raw_send(raw, 0, number, RAW_ENSURE, &request.base));
    do {
        ck_assert_int_eq(raw_receive(raw, LONG, &frame), RAW_FRAME);
    } while (frame.corr != number);
    return raw_code_of(&frame);
}

TEST_WITHIN(streams_made_while_raftd_is_killed_are_never_forgotten, 120)
{
    enum { STREAMS = 200, EVERY = 20 };
    struct node *node CLOSED_BY(node_down) = NODE_UP();
    bool made[STREAMS + 1] = {false};
    char name[32];
    int code = 0;
    struct raw *raw CLOSED_BY(raw_close) = raw_open(node);
    for (unsigned i = 1; i <= STREAMS; i++) {
        /* raftd is killed while requests are open: the restarted one answers them */
        if (i % EVERY == 0) {
            node_kill(node, NODE_RAFTD);
            node_start(node, NODE_RAFTD);
        }
        code = ensure_numbered(raw, i);
        made[i] = code == 0;
        ck_assert_msg(code == 0 || i % EVERY == 0, "stream %u: %d", i, code);
    }
    raw_close(&raw);
    node_kill_all(node);
    node_start_all(node);
    raw = raw_open(node);
    for (unsigned i = 1; i <= STREAMS; i++) {
        (void) snprintf(name, sizeof(name), "made.%u", i);
        if (made[i]) {
            ck_assert_msg(raw_publish(raw, name, "x", &code) == 1, "%s: %d", name, code);
        }
    }
}
