/* The wall clock of one of a stream's three nodes is wrong, or its machine is restarted. */
#include "tests/unit/logd/cluster_lib.h"

#include "logd/base/clocks.h"
#include "logd/cluster/fitness.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"

enum { FIRST = TRIO_STREAM % TRIO, HOURS_S = 5 * 3600, SECOND_US = 1000000 };
enum { SOME_PROBLEM = 2 * FITNESS_FULL_DISK }; /* logd neither sets nor clears it */

struct skewed {
    struct trio trio;
    struct timesource times[TRIO];
    struct machine {
        int64_t ahead_s;
        int64_t counted_s; /* added to its counter */
    } machines[TRIO];
    unsigned asked; /* the node that a wait is about */
    uint64_t next;
};

static uint64_t right_us(void)
{
    return timesource_real_us(timesource_system());
}

static uint64_t on_monotonic(void *ud)
{
    const struct machine *machine = ud;
    return timesource_monotonic_us(timesource_system()) +
           (uint64_t) (machine->counted_s * SECOND_US);
}

static uint64_t on_real(void *ud)
{
    const struct machine *machine = ud;
    return right_us() + (uint64_t) (machine->ahead_s * SECOND_US);
}

/* The node that leads first starts with this clock. */
static void skewed_open(struct skewed *self, int64_t ahead_s)
{
    trio_init(&self->trio);
    self->next = 1;
    for (unsigned i = 0; i < TRIO; i++) {
        self->machines[i] = (struct machine){i == FIRST ? ahead_s : 0, HOURS_S};
        self->times[i] = (struct timesource){on_monotonic, on_real, &self->machines[i], NULL};
        self->trio.nodes[i].node.options.time = &self->times[i];
    }
    trio_open(&self->trio);
}

static void skewed_end(struct skewed *self)
{
    trio_end(&self->trio);
}

static struct stream *leading(struct skewed *self)
{
    return node_stream(&self->trio.nodes[trio_leader(&self->trio)].node, TRIO_STREAM);
}

/* Does the node know how wrong its clock is? A correction needs both other clocks. */
static bool knows_error(void *ud)
{
    struct skewed *self = ud;
    struct logd *logd = self->trio.nodes[self->asked].node.logd;
    int64_t missed_s = clocks_error_s(logd) - self->machines[self->asked].ahead_s;
    int64_t left_s = (int64_t) (clocks_real_us(logd) - right_us()) / SECOND_US;
    return llabs(missed_s) <= 1 && llabs(left_s) <= 1 &&
           fitness_well_since_ms(logd->fitness, (self->asked + 1) % TRIO + 1) != 0 &&
           fitness_well_since_ms(logd->fitness, (self->asked + 2) % TRIO + 1) != 0;
}

/* Publish a record, and check its time and the age of the first one. */
static void check_times(struct skewed *self, uint64_t began_us)
{
    uint64_t before_us = right_us();
    self->next = trio_publish(&self->trio, self->next, 1) + 1;
    struct stream *stream = leading(self);
    ck_assert_uint_ge(stream->last_ts_us, before_us - 5 * SECOND_US);
    ck_assert_uint_le(stream->last_ts_us, right_us() + 5 * SECOND_US);
    ck_assert_uint_le(stream_age_us(stream, stream_first_ts_us(stream)),
                      right_us() - began_us + 5 * SECOND_US);
}

static bool follows(void *ud)
{
    struct skewed *self = ud;
    return !stream_leads(node_stream(&self->trio.nodes[self->asked].node, TRIO_STREAM));
}

static void change_leader(struct skewed *self)
{
    self->asked = trio_leader(&self->trio);
    fitness_set(self->trio.nodes[self->asked].node.logd->fitness, SOME_PROBLEM, true);
    trio_run_until(&self->trio, follows, self);
}

static void check_from_the_start(int64_t ahead_s)
{
    struct skewed skewed CLOSED_BY(skewed_end);
    uint64_t began_us = right_us();
    skewed_open(&skewed, ahead_s);
    skewed.asked = trio_leader(&skewed.trio);
    trio_run_until(&skewed.trio, knows_error, &skewed);
    check_times(&skewed, began_us);
    change_leader(&skewed);
    check_times(&skewed, began_us);
}

TEST(a_leader_whose_clock_is_ahead_from_the_start_stores_the_right_times)
{
    check_from_the_start(HOURS_S);
}

TEST(a_leader_whose_clock_is_behind_from_the_start_stores_the_right_times)
{
    check_from_the_start(-HOURS_S);
}

TEST(a_new_stream_believes_the_earlier_of_two_clocks)
{
    struct skewed skewed CLOSED_BY(skewed_end);
    uint64_t began_us = right_us();
    skewed_open(&skewed, HOURS_S);
    trio_kill(&skewed.trio, (FIRST + 1) % TRIO, 0);
    check_times(&skewed, began_us);
    check_times(&skewed, began_us);
}

static bool clocks_differ(void *ud)
{
    struct skewed *self = ud;
    return llabs(clocks_error_s(self->trio.nodes[self->asked].node.logd)) > CLOCKS_TOLERATED_S;
}

static bool clocks_agree(void *ud)
{
    return !clocks_differ(ud);
}

TEST(a_clock_that_is_set_wrong_changes_no_times_and_is_noticed_until_it_is_right_again)
{
    struct skewed skewed CLOSED_BY(skewed_end);
    uint64_t began_us = right_us();
    skewed_open(&skewed, 0);
    unsigned wrong = skewed.asked = trio_leader(&skewed.trio);
    trio_run_until(&skewed.trio, knows_error, &skewed);
    check_times(&skewed, began_us);
    ck_assert(clocks_agree(&skewed));
    for (int64_t sign = 1; sign >= -1; sign -= 2) {
        skewed.machines[wrong].ahead_s = sign * HOURS_S;
        check_times(&skewed, began_us);
        ck_assert(clocks_differ(&skewed));
    }
    change_leader(&skewed);
    trio_run_until(&skewed.trio, clocks_differ, &skewed);
    check_times(&skewed, began_us);
    skewed.machines[wrong].ahead_s = 0;
    trio_run_until(&skewed.trio, clocks_agree, &skewed);
}

static bool is_empty(void *ud)
{
    const struct stream *stream = leading(ud);
    return stream->first_offset == stream->next_offset;
}

TEST(records_are_removed_by_age_while_a_clock_is_wrong)
{
    struct skewed skewed CLOSED_BY(skewed_end);
    skewed_open(&skewed, HOURS_S);
    (void) trio_publish(&skewed.trio, 1, 1);
    skewed.asked = FIRST;
    trio_run_until(&skewed.trio, knows_error, &skewed);
    struct stream *stream = leading(&skewed);
    retention_configure(stream->logd->retention, stream,
                        &(struct retention_limits){.max_age_ms = 1});
    trio_run_until(&skewed.trio, is_empty, &skewed);
}

/* --- quiet streams --- */

static bool takes_over(void *ud)
{
    struct skewed *self = ud;
    for (unsigned i = 0; i < TRIO; i++) {
        fitness_set(self->trio.nodes[i].node.logd->fitness, SOME_PROBLEM, i != self->asked);
    }
    return !follows(self);
}

/* Let this node lead. Returns the age of the newest record, rounded to hours. */
static uint64_t age_at(struct skewed *self, unsigned node)
{
    self->asked = node;
    trio_run_until(&self->trio, takes_over, self);
    struct stream *stream = node_stream(&self->trio.nodes[node].node, TRIO_STREAM);
    return (stream_age_us(stream, stream->last_ts_us) / SECOND_US + 1800) / 3600;
}

static void check_return(bool loses_database)
{
    struct skewed skewed CLOSED_BY(skewed_end);
    skewed_open(&skewed, 0);
    (void) trio_publish(&skewed.trio, 1, 1);
    trio_agree(&skewed.trio);
    trio_save(&skewed.trio, FIRST);
    trio_kill(&skewed.trio, FIRST, 0);
    for (unsigned i = 0; i < TRIO; i++) {
        skewed.machines[i] = (struct machine){HOURS_S, i == FIRST ? 0 : 2 * HOURS_S};
    }
    if (loses_database) {
        node_remove_db(&skewed.trio.nodes[FIRST].node);
    }
    trio_start(&skewed.trio, FIRST);
    ck_assert_uint_eq(age_at(&skewed, FIRST), HOURS_S / 3600);
    (void) trio_publish(&skewed.trio, 2, 1);
    ck_assert_uint_eq(age_at(&skewed, (FIRST + 1) % TRIO), 0);
}

TEST(a_machine_that_was_off_continues_the_time_of_a_quiet_stream)
{
    check_return(false);
}

TEST(a_replica_without_its_database_continues_the_time_of_a_quiet_stream)
{
    check_return(true);
}

TEST(a_replica_that_returns_after_quiet_elections_does_not_set_the_time_back)
{
    struct skewed skewed CLOSED_BY(skewed_end);
    skewed_open(&skewed, 0);
    (void) trio_publish(&skewed.trio, 1, 1);
    for (unsigned i = 1; i <= TRIO + 1; i++) {
        ck_assert_uint_eq(age_at(&skewed, (FIRST + i) % TRIO), 0);
        trio_agree(&skewed.trio);
    }
    trio_kill(&skewed.trio, FIRST, 0);
    for (unsigned i = 0; i < TRIO; i++) {
        skewed.machines[i] = (struct machine){HOURS_S, INT64_C(2) * HOURS_S};
    }
    node_remove_db(&skewed.trio.nodes[FIRST].node);
    trio_start(&skewed.trio, FIRST);
    ck_assert_uint_eq(age_at(&skewed, FIRST), HOURS_S / 3600);
}
