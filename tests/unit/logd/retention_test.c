/* Retention: which records each limit removes; changes of the wall clock remove none; random events
 * compared with a model. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/rand.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/pb.h"
#include "logd/recovery/release.h"
#include "logd/stream/retention.h"
#include "logd/stream/trim.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

#define MINUTE_US UINT64_C(60000000)
#define HOUR_US   (60 * MINUTE_US)
#define YEAR_US   (365 * 24 * HOUR_US)

/* --- deciding --- */

TEST(each_limit_removes_the_right_records)
{
    static const struct {
        struct retention_limits limits;
        struct retention_facts facts;
        uint64_t first;
    } table[] = {
        {{0}, {.first_offset = 1, .next_offset = 100, .bytes = 1000}, 1},
        {{.max_records = 100}, {.first_offset = 1, .next_offset = 100}, 1},
        {{.max_records = 99}, {.first_offset = 1, .next_offset = 100}, 1},
        {{.max_records = 98}, {.first_offset = 1, .next_offset = 100}, 2},
        {{.max_records = 1}, {.first_offset = 1, .next_offset = 100}, 99},
        {{.max_records = 1}, {.first_offset = 100, .next_offset = 100}, 100},
        {{.max_records = 1}, {.first_offset = 1, .next_offset = 1}, 1},
        {{.max_bytes = 1000},
         {.first_offset = 1, .next_offset = 9, .bytes = 1000, .bytes_cut = 5},
         1},
        {{.max_bytes = 999},
         {.first_offset = 1, .next_offset = 9, .bytes = 1000, .bytes_cut = 5},
         5},
        /* the newest record stays, whatever its size */
        {{.max_bytes = 1}, {.first_offset = 1, .next_offset = 9, .bytes = 1000, .bytes_cut = 9}, 8},
        {{.max_bytes = 1}, {.first_offset = 8, .next_offset = 9, .bytes = 1000, .bytes_cut = 9}, 8},
        /* max_age may remove all records */
        {{.max_age_ms = 1}, {.first_offset = 1, .next_offset = 9, .age_cut = 4}, 4},
        {{.max_age_ms = 1}, {.first_offset = 1, .next_offset = 9, .age_cut = 9}, 9},
        {{.max_age_ms = 1}, {.first_offset = 1, .next_offset = 9, .age_cut = 20}, 9},
        /* the limit that removes most decides */
        {{.max_records = 5, .max_age_ms = 1},
         {.first_offset = 1, .next_offset = 9, .age_cut = 2},
         4},
        {{.max_records = 5, .max_age_ms = 1},
         {.first_offset = 1, .next_offset = 9, .age_cut = 7},
         7},
        /* acked: the groups decide; without groups nothing is removed */
        {{.acked = true}, {.first_offset = 1, .next_offset = 9}, 1},
        {{.acked = true},
         {.first_offset = 1, .next_offset = 9, .has_groups = true, .settled_upto = 0},
         1},
        {{.acked = true},
         {.first_offset = 1, .next_offset = 9, .has_groups = true, .settled_upto = 3},
         4},
        {{.acked = true},
         {.first_offset = 1, .next_offset = 9, .has_groups = true, .settled_upto = 8},
         9},
        {{.acked = true}, /* a group that starts in the future */
         {.first_offset = 1, .next_offset = 9, .has_groups = true, .settled_upto = 70},
         9},
        {{.acked = true},
         {.first_offset = 5, .next_offset = 9, .has_groups = true, .settled_upto = 2},
         5},
        {{.acked = true, .max_records = 1},
         {.first_offset = 1, .next_offset = 9, .has_groups = true, .settled_upto = 3},
         4},
        {{.acked = true, .max_records = 1, .force = true},
         {.first_offset = 1, .next_offset = 9, .has_groups = true, .settled_upto = 3},
         8},
        {{.acked = true, .max_records = 6, .force = true},
         {.first_offset = 1, .next_offset = 9, .has_groups = true, .settled_upto = 5},
         6},
        {{.acked = true, .max_age_ms = 1, .force = true},
         {.first_offset = 1, .next_offset = 9, .age_cut = 3},
         3},
    };
    for (size_t i = 0; i < sizeof(table) / sizeof(table[0]); i++) {
        uint64_t first = retention_decide(&table[i].limits, &table[i].facts);
        ck_assert_msg(first == table[i].first, "row %zu: %lu, not %lu", i, first, table[i].first);
    }
}

/* --- clocks --- */

struct timed {
    struct node node;
    struct timesource_manual hands;
    struct timesource time;
};

static void spec_set(struct node *node, uint32_t field, uint64_t value)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    pb_append_varint(&spec, field, value);
    snapshot_begin(&node->changes, node->revision, false);
    catalog_stream_append(&node->changes, NODE_STREAM, 1, buf_span(&spec));
}

static void timed_start(struct timed *timed, uint64_t max_age_ms)
{
    node_init(&timed->node);
    timed->hands =
        (struct timesource_manual){.monotonic_us = 50 * MINUTE_US, .real_us = 55 * YEAR_US};
    timed->time = timesource_manual_make(&timed->hands);
    timed->node.options.time = &timed->time;
    spec_set(&timed->node, 2, max_age_ms);
    node_start(&timed->node);
}

static void pass(struct timed *timed, uint64_t us)
{
    timed->hands.monotonic_us += us;
    timed->hands.real_us += us;
}

/* Check the limits, and wait until the proposed trim is applied. */
static uint64_t look_and_apply(struct timed *timed)
{
    struct stream *stream = node_stream(&timed->node, NODE_STREAM);
    retention_look(stream);
    struct answer info;
    for (unsigned i = 0; i < 2; i++) { /* wait for a turn of the loop, and then for the sync */
        node_ask(&timed->node, RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO, NODE_STREAM,
                 (struct span){0}, NULL, &info);
        answer_clear(&info);
    }
    while (replica_in_flight(stream->replica) != 0) {
        node_ask(&timed->node, RAILGUN__BUS_TYPE__BUS_LOG_STREAM_INFO, NODE_STREAM,
                 (struct span){0}, NULL, &info);
        answer_clear(&info);
    }
    return stream->first_offset;
}

TEST(records_are_removed_when_they_are_too_old_and_not_before)
{
    struct timed timed;
    timed_start(&timed, 60000);
    (void) node_publish(&timed.node, NODE_STREAM, 1, 10, 100);
    pass(&timed, MINUTE_US / 2);
    (void) node_publish(&timed.node, NODE_STREAM, 11, 10, 100);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, MINUTE_US / 2 - 1000);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 2000);
    ck_assert_uint_eq(look_and_apply(&timed), 11); /* the cut is at the end of a batch */
    pass(&timed, MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 21);
    node_end(&timed.node);
}

/* Publish 100 records, then set the wall clock. They must stay until they are an hour old. */
static void check_age_after_jump(int64_t by_us, bool restart)
{
    struct timed timed;
    timed_start(&timed, 3600000);
    (void) node_publish(&timed.node, NODE_STREAM, 1, 100, 100);
    pass(&timed, 30 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    if (restart) {
        node_stop(&timed.node);
    }
    timed.hands.real_us += (uint64_t) by_us;
    if (restart) {
        node_start(&timed.node);
    }
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    (void) node_publish(&timed.node, NODE_STREAM, 101, 1, 100);
    pass(&timed, 29 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 2 * MINUTE_US);
    /* only a few records are older than an hour now */
    ck_assert_uint_eq(look_and_apply(&timed), 17);
    ck_assert_uint_eq(look_and_apply(&timed), 17);
    ck_assert_uint_eq(
        *metrics_counter(timed.node.metrics, "railgun_retention_clock_jumps_total", ""), !restart);
    node_end(&timed.node);
}

TEST(setting_the_clock_does_not_change_the_age_of_records)
{
    check_age_after_jump(10 * (int64_t) YEAR_US, false);
    check_age_after_jump(-10 * (int64_t) YEAR_US, false);
    check_age_after_jump(3 * (int64_t) HOUR_US, false);
    check_age_after_jump(-3 * (int64_t) HOUR_US, false);
    check_age_after_jump(10 * (int64_t) YEAR_US, true);
    check_age_after_jump(-10 * (int64_t) YEAR_US, true);
}

/* Time during which the machine is off does not count, because its length is unknown. */
TEST(records_do_not_grow_old_while_the_machine_is_off)
{
    struct timed timed;
    timed_start(&timed, 3600000);
    (void) node_publish(&timed.node, NODE_STREAM, 1, 100, 100);
    pass(&timed, 30 * MINUTE_US);
    node_stop(&timed.node);
    timed.hands.real_us += YEAR_US;
    timed.hands.monotonic_us = MINUTE_US; /* this clock begins at 0 when the machine starts */
    node_start(&timed.node);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 29 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 2 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 17);
    node_end(&timed.node);
}

static void stop_and_lose_clock(struct timed *timed)
{
    char path[4200];
    node_stop(&timed->node);
    (void) snprintf(path, sizeof(path), "%s/clock", timed->node.options.data_dir);
    ck_assert_int_eq(unlink(path), 0);
}

/* The clock's file is missing in data of an older version, and in some copies. */
TEST(without_its_file_the_clock_continues_from_the_last_entry)
{
    struct timed timed;
    timed_start(&timed, 3600000);
    (void) node_publish(&timed.node, NODE_STREAM, 1, 100, 100);
    stop_and_lose_clock(&timed);
    timed.hands.real_us += YEAR_US;
    node_start(&timed.node);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 61 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 17);
    node_end(&timed.node);
}

/* The first entry of a new stream has a time of the wall clock, which is unrelated to the steady
 * clock. */
TEST(a_new_stream_makes_no_record_older_when_the_clock_is_lost)
{
    struct timed timed;
    timed_start(&timed, 3600000);
    (void) node_publish(&timed.node, NODE_STREAM, 1, 100, 100);
    node_stop(&timed.node);
    timed.hands.real_us += YEAR_US;
    timed.hands.monotonic_us = MINUTE_US; /* the machine was off for a year */
    catalog_stream_append(&timed.node.changes, NODE_STREAM + 1, 1, (struct span){0});
    node_start(&timed.node);
    while (!stream_is_open(node_stream(&timed.node, NODE_STREAM + 1))) {
        (void) look_and_apply(&timed);
    }
    stop_and_lose_clock(&timed);
    node_start(&timed.node);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 61 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 17);
    node_end(&timed.node);
}

/* Records with a future date must also be removed if nothing is published any more. */
TEST(records_dated_in_the_future_by_an_older_version_are_removed_in_time)
{
    struct timed timed;
    timed_start(&timed, 3600000);
    (void) node_publish(&timed.node, NODE_STREAM, 1, 100, 100);
    stop_and_lose_clock(&timed);
    timed.hands.real_us -= YEAR_US; /* the wall clock was a year ahead, and was corrected */
    node_start(&timed.node);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 59 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 1);
    pass(&timed, 2 * MINUTE_US);
    ck_assert_uint_eq(look_and_apply(&timed), 17);
    node_end(&timed.node);
}

TEST(a_clock_that_jumps_back_and_forth_removes_nothing)
{
    struct timed timed;
    timed_start(&timed, 3600000);
    (void) node_publish(&timed.node, NODE_STREAM, 1, 100, 100);
    for (unsigned i = 0; i < 200; i++) {
        timed.hands.real_us += i % 2 == 0 ? 10 * YEAR_US : 0;
        timed.hands.real_us -= i % 2 == 1 ? 10 * YEAR_US : 0;
        ck_assert_uint_eq(look_and_apply(&timed), 1);
        timed.hands.monotonic_us += 1000000;
        timed.hands.real_us += 1000000;
    }
    node_end(&timed.node);
}

TEST(old_records_of_a_large_stream_are_removed_within_ten_minutes)
{
    struct timed timed;
    timed_start(&timed, 3600000);
    for (uint64_t i = 0; i < 10; i++) {
        (void) node_publish(&timed.node, NODE_STREAM, 1 + i * 100, 100, 10);
    }
    pass(&timed, 2 * HOUR_US);
    ck_assert_uint_eq(look_and_apply(&timed), 101);
    ck_assert_uint_eq(look_and_apply(&timed), 101);
    node_end(&timed.node);
}

/* Random jumps of the clocks: the age of records must follow from the time that really passed. */
enum { LIVES_STEPS = 100, LIVES_RECORDS_MAX = 20 * LIVES_STEPS + 1 };

struct lives {
    struct timed timed;
    struct prng rand;
    uint64_t true_us; /* how long the machine was on, in total */
    uint64_t made_us[LIVES_RECORDS_MAX];
    uint64_t next;
};

static void lives_pass(struct lives *self, uint64_t us)
{
    pass(&self->timed, us);
    self->true_us += us;
}

/* Check the limits. Returns the first record that is not too old; some before it may still be
 * there. */
static uint64_t lives_look(struct lives *self)
{
    struct stream *stream = node_stream(&self->timed.node, NODE_STREAM);
    uint64_t cut;
    (void) look_and_apply(&self->timed);
    ck_assert_int_eq(stream_find_time(stream, stream_too_old(stream, HOUR_US), &cut), 0);
    for (uint64_t offset = 1; offset < cut; offset++) {
        ck_assert_uint_ge(self->true_us - self->made_us[offset] + 300000, HOUR_US);
    }
    return cut;
}

static void lives_restart(struct lives *self)
{
    struct timed *timed = &self->timed;
    char command[4300];
    node_stop(&timed->node);
    uint64_t how = prng_below(&self->rand, 16);
    if ((how & 1) != 0) { /* the machine is restarted, too */
        timed->hands.real_us += prng_below(&self->rand, 2) * prng_below(&self->rand, YEAR_US);
        timed->hands.monotonic_us = MINUTE_US;
    }
    if ((how & 2) != 0) {
        node_remove_db(&timed->node);
    }
    if ((how & 12) == 12) {
        (void) snprintf(command, sizeof(command), "rm '%s/clock'", timed->node.options.data_dir);
        ck_assert_int_eq(system(command), 0); // NOLINT: a path of our own
    }
    node_start(&timed->node);
}

static void lives_step(struct lives *self)
{
    static const uint64_t jumps_us[] = {200000, 5000000, HOUR_US, 30 * 24 * HOUR_US, YEAR_US};
    uint64_t dice = prng_below(&self->rand, 100);
    if (dice < 50) {
        uint32_t count = (uint32_t) prng_below(&self->rand, 20) + 1;
        for (uint32_t i = 0; i < count; i++) {
            self->made_us[self->next + i] = self->true_us;
        }
        (void) node_publish(&self->timed.node, NODE_STREAM, self->next, count, 10);
        self->next += count;
    } else if (dice < 75) {
        lives_pass(self, prng_below(&self->rand, 10 * MINUTE_US));
    } else if (dice < 90) {
        uint64_t by_us = jumps_us[prng_below(&self->rand, 5)];
        self->timed.hands.real_us += prng_below(&self->rand, 2) == 0 ? by_us : 0 - by_us;
    } else {
        lives_restart(self);
    }
    (void) lives_look(self);
}

TEST_WITHIN(no_record_leaves_early_whatever_happens_to_clocks_and_files, 60)
{
    uint64_t seed = test_seed();
    static struct lives lives;
    lives = (struct lives){.next = 1, .true_us = YEAR_US};
    prng_init(&lives.rand, seed);
    timed_start(&lives.timed, 3600000);
    for (unsigned i = 0; i < LIVES_STEPS; i++) {
        lives_step(&lives);
    }
    lives_pass(&lives, 2 * HOUR_US);
    ck_assert_uint_eq(lives_look(&lives), lives.next); /* now all records are removed */
    node_end(&lives.timed.node);
}

/* --- random events, compared with a model --- */

struct model {
    uint64_t first;
    uint64_t next;
};

static void random_purge(struct node *node, struct prng *rand, struct model *model)
{
    uint64_t kept = model->next - model->first;
    uint64_t before = model->first + prng_below(rand, kept + 1);
    struct buf meta = {0};
    pb_append_varint(&meta, 2, before);
    struct answer answer;
    node_ask(node, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, NODE_STREAM, buf_span(&meta), NULL, &answer);
    ck_assert_int_eq(answer.status, 0);
    ck_assert_uint_eq(meta_number(buf_span(&answer.meta), 1), before - model->first);
    answer_clear(&answer);
    buf_release(&meta);
    model->first = before;
}

static void random_restart(struct node *node, struct prng *rand)
{
    node_stop(node);
    if (prng_below(rand, 2) == 0) {
        node_remove_db(node);
    }
    node_start(node);
}

TEST_WITHIN(retention_agrees_with_a_model_over_random_events, 120)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    struct prng rand;
    uint64_t seed = test_seed();
    prng_init(&rand, seed);
    node.options.journal.file_bytes = 1 << 20;
    node.options.limits.batch_bytes_max = 256 << 10;
    node.options.release_ms = 1;
    node.options.checkpoint_ms = 20;
    node_start(&node);
    struct model model = {1, 1};
    for (unsigned step = 0; step < 400; step++) {
        uint64_t dice = prng_below(&rand, 100);
        if (dice < 75) {
            uint32_t count = (uint32_t) (1 + prng_below(&rand, 40));
            ck_assert_uint_eq(node_publish(&node, NODE_STREAM, model.next, count,
                                           10 + (size_t) prng_below(&rand, 3000)),
                              model.next);
            model.next += count;
        } else if (dice < 95) {
            random_purge(&node, &rand, &model);
        } else {
            random_restart(&node, &rand);
        }
        struct stream *stream = node_stream(&node, NODE_STREAM);
        ck_assert_uint_eq(stream->first_offset, model.first);
        ck_assert_uint_eq(stream->next_offset, model.next);
        ck_assert_ptr_null(stream->corrupt);
        if (step % 20 == 0 && model.first < model.next) {
            node_check_records(&node, NODE_STREAM, model.first, model.next, 0);
        }
    }
    struct journal_stats stats = journal_stats_read(node.logd->journal);
    ck_assert_uint_gt(stats.first_seq, 1);
}
