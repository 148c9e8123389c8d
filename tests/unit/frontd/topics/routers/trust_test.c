/* Leases: for which routerds this frontd waits, and when it may use its own routes. */
#include "common/base/err.h"
#include "common/wire/route_lease.h"
#include "tests/lib/test.h"
#include "tests/unit/frontd/topics/routers/fake.h"

enum {
    SYNCED = RAILGUN__BUS_TYPE__BUS_ROUTE_SYNCED,
    LOOKUP = RAILGUN__BUS_TYPE__BUS_ROUTE_LOOKUP,
    TICK_MS = 150, /* slightly more than one tick */
    PROBE_MS = 600,
};

static void die(unsigned instance)
{
    fake_down(instance);
    fake_live(instance, false);
}

/* A registration that routerd 0 has confirmed, but routerd 1 has not. */
static struct registration *half_confirmed(void)
{
    fake_make_ready(0);
    fake_make_ready(1);
    struct registration *one = fake_add_confirmed(11);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    return one;
}

TEST(a_dead_routerd_delays_confirmations_until_its_lease_ends)
{
    struct registration *one = half_confirmed();
    die(1);
    fake_pass(ROUTE_LEASE_MS - TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_pass(2 * TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_free(&one);
}

TEST(a_routerd_that_died_before_it_was_ready_delays_nothing)
{
    fake_make_ready(0);
    fake_live(1, true);
    fake_up(1);
    struct registration *one = fake_add_confirmed(11);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    die(1);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_free(&one);
}

TEST(a_live_routerd_without_a_session_is_given_up_after_the_lease)
{
    struct registration *one = half_confirmed();
    fake_down(1);
    fake_pass(ROUTE_LEASE_MS - TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_pass(2 * TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_free(&one);
}

TEST(a_silent_routerd_is_given_up_after_the_lease_unless_it_answers)
{
    struct registration *one = half_confirmed();
    fake.peers[1].is_mute = true;
    for (int i = 0; i < 10; i++) {
        fake_pass(1000);
        fake_changes(1, NULL, false, 0); /* routerd 1 is busy, but alive */
    }
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_pass(ROUTE_LEASE_MS - TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_pass(PROBE_MS + TICK_MS);
    ck_assert_uint_eq(fake.confirmed_count, 1);
    fake_free(&one);
}

/* Count the probes that a routerd gets in 10 s. */
static unsigned probes_sent(unsigned instance)
{
    const struct bus_peer *peer = &fake.peers[instance];
    size_t before = peer->sent_count;
    unsigned count = 0;
    fake_pass(10000);
    for (size_t i = before; i < peer->sent_count; i++) {
        count += peer->sent[i].is_request;
    }
    return count;
}

TEST(routerds_are_probed_more_often_while_something_waits_for_them)
{
    struct registration *one = half_confirmed();
    ck_assert_uint_ge(probes_sent(0), 30);
    fake_confirm(1, one->serial);
    ck_assert_uint_le(probes_sent(0), 20);
    ck_assert_uint_ge(probes_sent(0), 10);
    fake_free(&one);
}

TEST(routes_of_a_silent_routerd_are_not_used_when_there_is_another)
{
    fake_make_ready(0);
    ck_assert_uint_eq(fake_resolve("a", 5), 0);
    fake_make_ready(1);
    fake.peers[0].is_mute = true;
    fake_pass(ROUTE_PAUSE_MS - TICK_MS);
    ck_assert(fake_finds("a"));
    fake_pass(PROBE_MS + 2 * TICK_MS);
    ck_assert_uint_eq(fake_resolve("a", 5), 1);
    ck_assert_uint_eq(fake_resolve("b", 5), 1);
    ck_assert_uint_eq(fake_resolve("c", 5), 1);
    fake.peers[0].is_mute = false;
    fake_pass(100);
    ck_assert_uint_eq(fake_resolve("d", 5), 0); /* routerd 0 is asked again */
    fake_pass(5000);
    ck_assert(fake_finds("a"));
}

TEST(routes_of_a_silent_routerd_are_used_until_there_is_another)
{
    fake_make_ready(0);
    (void) fake_resolve("a", 5);
    fake.peers[0].is_mute = true;
    fake_pass(10000);
    ck_assert(fake_finds("a"));
    fake_make_ready(1);
    ck_assert(!fake_finds("a"));
}

TEST(one_routerd_alone_that_was_silent_does_not_make_its_routes_stale)
{
    fake_make_ready(0);
    (void) fake_resolve("a", 5);
    fake.peers[0].is_mute = true;
    fake_pass(3000);
    fake.peers[0].is_mute = false;
    fake_pass(100);
    ck_assert(fake_finds("a"));
}

TEST(a_frontd_without_a_session_to_a_live_routerd_does_not_trust_itself)
{
    fake_make_ready(0);
    fake_make_ready(1);
    (void) fake_resolve("a", 5); /* the route comes from routerd 0 */
    fake_down(1);
    fake_pass(ROUTE_PAUSE_MS - TICK_MS);
    ck_assert(fake_finds("a"));
    fake_pass(2 * TICK_MS);
    ck_assert(!fake_finds("a"));
    uint64_t round = fake_number(fake_expect(0, SYNCED), 1);
    fake_changes(0, NULL, true, round);
    ck_assert(!fake_finds("a"));
    fake_up(1);
    fake_reset(1);
    ck_assert(!fake_finds("a"));
    round = fake_number(fake_expect(1, SYNCED), 1);
    unsigned progress = fake.progress;
    fake_changes(1, NULL, true, round);
    ck_assert(fake_finds("a"));
    ck_assert_uint_eq(fake.progress, progress + 1);
}

TEST(trust_returns_when_the_missing_routerd_is_given_up)
{
    fake_make_ready(0);
    (void) fake_resolve("a", 5);
    fake_live(1, true); /* runs, but never connects */
    fake_pass(ROUTE_PAUSE_MS + TICK_MS);
    ck_assert(!fake_finds("a"));
    uint64_t round = fake_number(fake_expect(0, SYNCED), 1);
    fake_changes(0, NULL, true, round - 1); /* the answer to an earlier probe */
    fake_pass(ROUTE_LEASE_MS);
    ck_assert(!fake_finds("a"));
    fake_changes(0, NULL, true, round);
    ck_assert(fake_finds("a"));
    fake_pass(10000);
    ck_assert(fake_finds("a"));
}

TEST(without_any_routerd_routes_are_trusted)
{
    fake_make_ready(0);
    (void) fake_resolve("a", 5);
    die(0);
    fake_pass(30000);
    ck_assert(fake_finds("a"));
}

/* --- a frontd that was suspended --- */

static void stand_still(uint64_t ms)
{
    fake.loop.now_ms += ms;
}

TEST(a_stopped_frontd_uses_no_route_until_all_routerds_have_answered)
{
    fake_make_ready(0);
    fake_make_ready(1);
    (void) fake_resolve("a", 5);
    fake_pass(500);
    unsigned looks = fake.looks;
    stand_still(ROUTE_PAUSE_MS + 1);
    ck_assert(!fake_finds("a")); /* the route is invalid at once, before any timer */
    ck_assert_uint_gt(fake.looks, looks);
    fake_turn();
    uint64_t first = fake_number(fake_expect(0, SYNCED), 1);
    uint64_t second = fake_number(fake_expect(1, SYNCED), 1);
    fake_changes(1, NULL, true, second);
    ck_assert(!fake_finds("a"));
    fake_changes(0, "x.y", true, first);
    ck_assert(fake_finds("a"));
}

TEST(a_short_stop_does_not_matter)
{
    fake_make_ready(0);
    (void) fake_resolve("a", 5);
    fake_pass(500);
    stand_still(ROUTE_PAUSE_MS - TICK_MS);
    ck_assert(fake_finds("a"));
}

TEST(a_stopped_frontd_does_not_consider_routerds_silent)
{
    struct registration *one = half_confirmed();
    fake_pass(500);
    fake.peers[1].is_mute = true;
    fake_pass(PROBE_MS); /* a probe is on its way */
    stand_still(60000);
    fake_pass(100);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake.peers[1].is_mute = false;
    fake_pass(10000);
    ck_assert_uint_eq(fake.confirmed_count, 0);
    fake_free(&one);
}

TEST(a_second_stop_needs_new_answers)
{
    fake_make_ready(0);
    (void) fake_resolve("a", 5);
    stand_still(ROUTE_PAUSE_MS + 1);
    ck_assert(!fake_finds("a"));
    fake_turn();
    uint64_t first = fake_number(fake_expect(0, SYNCED), 1);
    stand_still(ROUTE_PAUSE_MS + 1);
    ck_assert(!fake_finds("a"));
    fake_turn();
    uint64_t second = fake_number(fake_expect(0, SYNCED), 1);
    fake_changes(0, NULL, true, first);
    ck_assert(!fake_finds("a"));
    fake_changes(0, NULL, true, second);
    ck_assert(fake_finds("a"));
}
