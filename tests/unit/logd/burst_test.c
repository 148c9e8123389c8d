/* Sealing waits while the journal is written in a burst.
 * @rooms logd/recovery */
#include "logd/recovery/burst.h"

#include "common/base/clock.h"
#include "logd/recovery/backlog.h"
#include "logd/recovery/seal.h"
#include "logd/stream/body.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum { FAST = BURST_BYTES_PER_S + (1 << 20), SLOW = BURST_BYTES_PER_S / 2, LONGEST_MS = 60000 };

/* Write for some seconds. Returns whether a burst is under way afterwards. */
static bool bursts_after(struct burst *burst, uint64_t seconds, uint64_t bytes_per_s)
{
    for (uint64_t i = 0; i < seconds; i++) {
        burst_sample(burst, burst->sampled_ms + 1000, burst->sampled_bytes + bytes_per_s);
    }
    return burst_is_under_way(burst, burst->sampled_ms, LONGEST_MS);
}

TEST(a_burst_begins_with_a_high_rate_and_outlasts_a_short_pause)
{
    struct burst burst = {0};
    ck_assert(!bursts_after(&burst, 10, SLOW));
    ck_assert(bursts_after(&burst, 1, FAST));
    ck_assert(!burst_is_under_way(&burst, burst.sampled_ms, 0));
    ck_assert(bursts_after(&burst, BURST_PAUSE_MS / 1000 - 1, 0));
    ck_assert(!bursts_after(&burst, 1, 0));
}

TEST(one_large_batch_is_no_burst)
{
    struct burst burst = {0};
    burst_sample(&burst, 10, 4 << 20);
    ck_assert(!burst_is_under_way(&burst, 10, LONGEST_MS));
}

TEST(a_load_that_goes_on_is_no_burst_until_it_has_paused)
{
    struct burst burst = {0};
    ck_assert(bursts_after(&burst, LONGEST_MS / 1000, FAST));
    for (unsigned i = 0; i < 100; i++) {
        ck_assert(!bursts_after(&burst, 1, FAST));
        ck_assert(!bursts_after(&burst, 2, SLOW));
    }
    ck_assert(!bursts_after(&burst, BURST_PAUSE_MS / 1000, SLOW));
    ck_assert(bursts_after(&burst, 1, FAST));
}

/* --- in a logd, whose clock stands still until the test moves it --- */

enum { GOAL_FILES = 26 };

static struct timesource_manual hands;

static void pass_ms(struct node *node, uint64_t ms)
{
    hands.monotonic_us += ms * 1000;
    hands.real_us += ms * 1000;
    sealer_look(node->logd->sealer);
}

static void fill_up_to(struct node *node, uint64_t file)
{
    while (node_last_file(node) < file) {
        (void) node_publish(node, NODE_STREAM, node_stream(node, NODE_STREAM)->next_offset, 200,
                            1000);
    }
}

/* Leaves a journal of over twice its goal, of which nothing is being sealed. */
static void write_burst(struct node *node)
{
    static struct timesource time;
    hands = (struct timesource_manual){.monotonic_us = 1000000,
                                       .real_us = timesource_real_us(timesource_system())};
    time = timesource_manual_make(&hands);
    node_init(node);
    node_seal_early(&node->options);
    node->options.time = &time;
    node->options.seal_above = GOAL_FILES * node->options.journal.file_bytes;
    node_start(node);
    uint64_t first = node_last_file(node);
    fill_up_to(node, first + GOAL_FILES - 2);
    pass_ms(node, 500);
    fill_up_to(node, first + GOAL_FILES + GOAL_FILES + 4);
    pass_ms(node, 1000);
    pass_ms(node, 2000);
    ck_assert_uint_eq(sealer_round(node->logd->sealer), 0);
    ck_assert_uint_eq(journal_stats_read(node->logd->journal).first_seq, first);
}

static bool is_at_goal(void *ud)
{
    const struct node *node = ud;
    hands.monotonic_us += 10000;
    return journal_stats_read(node->logd->journal).first_seq + GOAL_FILES >= node_last_file(node);
}

TEST(the_records_of_a_burst_are_sealed_afterwards_and_sealing_is_not_behind)
{
    struct node node CLOSED_BY(node_end);
    write_burst(&node);
    struct backlog backlog = {0};
    ck_assert(backlog_is_behind(&backlog, node.logd)); /* if no burst had written them */
    backlog.burst_bytes = node.options.seal_above;
    backlog_look(&backlog, node.logd);
    ck_assert(!backlog_is_behind(&backlog, node.logd));
    node_run_until(&node, is_at_goal, &node);
    node_check_records(&node, NODE_STREAM, 1, 201, 0);
}

TEST(a_disk_that_needs_room_does_not_wait_for_the_end_of_a_burst)
{
    struct node node CLOSED_BY(node_end);
    write_burst(&node);
    node.logd->needs_room = true;
    sealer_look(node.logd->sealer);
    ck_assert_uint_ne(sealer_round(node.logd->sealer), 0);
}
