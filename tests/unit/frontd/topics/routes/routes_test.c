/* routes: looks up each topic once, stays within its limits, and does not use stale routes. */
#include "frontd/topics/routes/routes.h"

#include <stdio.h>

#include "common/base/err.h"
#include "common/wire/es.h"
#include "common/wire/pb.h"
#include "tests/lib/test.h"
#include "tests/unit/frontd/topics/routes/fake.h"

static struct routes_counts counts(void)
{
    return routes_count(fake.routes);
}

/* Start with one routerd that is ready. */
static void start_with_source(uint64_t source)
{
    fake.source = source;
    routes_source_ready(fake.routes, source);
}

TEST(a_topic_is_looked_up_once)
{
    const struct route *route = NULL;
    start_with_source(1);
    ck_assert_int_eq(fake_find("a.b", &route), ROUTES_WAIT);
    ck_assert_int_eq(fake_find("a.b", &route), ROUTES_WAIT);
    ck_assert_uint_eq(fake.ask_count, 0); /* sent at the end of the turn */
    ck_assert_int_eq(fake_find("a.c", &route), ROUTES_WAIT);
    fake_turn();
    const struct fake_ask *ask = fake_next_ask();
    ck_assert_uint_eq(fake_ask_count(ask), 2);
    ck_assert(span_is(fake_ask_topic(ask, 0), "a.b"));
    ck_assert_int_eq(fake_find("a.b", &route), ROUTES_WAIT);
    fake_turn();
    ck_assert_uint_eq(fake.ask_count, 1);
    struct buf answer = {0};
    fake_append_route(&answer, (const uint64_t[]){7, 8, 0});
    /* the answer comes in two parts */
    routes_answer(fake.routes, 1, ask->number, buf_span(&answer));
    ck_assert_uint_eq(fake.progress, 1);
    ck_assert_int_eq(fake_find("a.c", &route), ROUTES_WAIT);
    buf_reset(&answer);
    fake_append_route(&answer, (const uint64_t[]){0});
    routes_answer(fake.routes, 1, ask->number, buf_span(&answer));
    buf_release(&answer);
    ck_assert_int_eq(fake_find("a.b", &route), ROUTES_FOUND);
    ck_assert_uint_eq(route->entities, 2);
    ck_assert_uint_eq(route->plain_count, 1);
    ck_assert_uint_eq(route->plain[0].ids[1], 8);
    /* a topic without subscribers has a route, too */
    ck_assert_int_eq(fake_find("a.c", &route), ROUTES_FOUND);
    ck_assert_uint_eq(route->entities, 0);
    ck_assert_uint_eq(counts().hits, 2);
    ck_assert_uint_eq(counts().misses, 2);
}

TEST(a_route_has_local_members_first_and_groups_with_names)
{
    start_with_source(1);
    const struct route *route = NULL;
    ck_assert(!fake_finds("t"));
    fake_turn();
    struct buf group CLOSED_BY(buf_release) = {0};
    struct buf empty CLOSED_BY(buf_release) = {0};
    struct buf one CLOSED_BY(buf_release) = {0};
    struct buf answer CLOSED_BY(buf_release) = {0};
    pb_append_bytes(&group, 1, span_of("workers"));
    pb_append_varint(&group, 2, 1);
    fake_append_members(&group, 3, 9, (const uint64_t[]){90, 91}, 2);
    fake_append_members(&group, 3, FAKE_LOCAL, (const uint64_t[]){30}, 1);
    pb_append_bytes(&empty, 1, span_of("nobody"));
    fake_append_members(&one, 1, 5, (const uint64_t[]){50}, 1);
    fake_append_members(&one, 1, FAKE_LOCAL, (const uint64_t[]){31, 32}, 2);
    pb_append_bytes(&one, 2, buf_span(&group));
    pb_append_bytes(&one, 2, buf_span(&empty));
    pb_append_bytes(&answer, 2, buf_span(&one));
    routes_answer(fake.routes, 1, fake_next_ask()->number, buf_span(&answer));
    ck_assert_int_eq(fake_find("t", &route), ROUTES_FOUND);
    ck_assert_uint_eq(route->entities, 4);
    ck_assert_uint_eq(route->plain_count, 2);
    ck_assert(route->plain[0].is_local && route->plain[0].frontd == FAKE_LOCAL);
    ck_assert_uint_eq(route->plain[0].count, 2);
    ck_assert_uint_eq(route->plain[0].ids[0], 31);
    ck_assert(!route->plain[1].is_local);
    ck_assert_uint_eq(route->plain[1].ids[0], 50);
    ck_assert_uint_eq(route->group_count, 1);
    ck_assert(span_is(route->groups[0].name, "workers"));
    ck_assert(route->groups[0].sticky_by_key);
    ck_assert_uint_eq(route->groups[0].member_count, 3);
    ck_assert_uint_eq(route->groups[0].count, 2);
    ck_assert(route->groups[0].members[0].is_local);
    ck_assert_uint_eq(route->groups[0].members[1].ids[1], 91);
}

TEST(a_route_over_the_fan_out_limit_is_an_error)
{
    const struct route *route = NULL;
    start_with_source(1);
    ck_assert(!fake_finds("t"));
    fake_turn();
    struct buf one CLOSED_BY(buf_release) = {0};
    struct buf answer CLOSED_BY(buf_release) = {0};
    pb_append_varint(&one, 3, (uint64_t) -ERR_QUOTA);
    pb_append_bytes(&answer, 2, buf_span(&one));
    routes_answer(fake.routes, 1, fake_next_ask()->number, buf_span(&answer));
    ck_assert_int_eq(fake_find("t", &route), ROUTES_FOUND);
    ck_assert_int_eq(route->error, ERR_QUOTA);
    ck_assert_uint_eq(route->entities, 0);
}

TEST(an_exchange_may_change_its_fan_out_limit)
{
    static const uint64_t three[] = {1, 2, 3, 0};
    const struct route *route = NULL;
    struct buf answer CLOSED_BY(buf_release) = {0};
    start_with_source(1);
    ck_assert(!fake_finds("t"));
    fake_turn();
    fake_append_route(&answer, three);
    routes_answer(fake.routes, 1, fake_next_ask()->number, buf_span(&answer));
    fake.exchange->fanout_max = 3;
    ck_assert_int_eq(fake_find("t", &route), ROUTES_FOUND);
    ck_assert_uint_eq(route->entities, 3);
    fake.exchange->fanout_max = 2;
    ck_assert_int_eq(fake_find("t", &route), ROUTES_FOUND);
    ck_assert_int_eq(route->error, ERR_QUOTA);
    ck_assert_uint_eq(route->entities, 0);
    fake.exchange->fanout_max = 0;
    ck_assert_int_eq(fake_find("t", &route), ROUTES_FOUND);
    ck_assert_int_eq(route->error, 0);
}

TEST(a_topic_with_a_malformed_answer_is_looked_up_again)
{
    start_with_source(1);
    ck_assert(!fake_finds("t"));
    fake_turn();
    struct buf answer CLOSED_BY(buf_release) = {0};
    pb_append_bytes(&answer, 2, span_make("\x0a\x05", 2));
    routes_answer(fake.routes, 1, fake_next_ask()->number, buf_span(&answer));
    ck_assert_uint_eq(fake.progress, 1);
    ck_assert(!fake_finds("t"));
    fake_turn();
    fake_answer(fake_next_ask(), 7);
    ck_assert(fake_finds("t"));
}

TEST(an_invalid_topic_is_refused_and_not_stored)
{
    const struct route *route = NULL;
    char longest[300];
    start_with_source(1);
    memset(longest, 'x', sizeof(longest));
    ck_assert_int_eq(routes_find(fake.routes, fake.exchange, span_of("a..b"), &route),
                     ROUTES_BAD_TOPIC);
    struct span too_long = span_make(longest, sizeof(longest));
    ck_assert_int_eq(routes_find(fake.routes, fake.exchange, too_long, &route), ROUTES_BAD_TOPIC);
    ck_assert_uint_eq(counts().entries, 0);
    (void) fake_resolve("", 7); /* an empty topic is valid */
}

/* --- changes --- */

TEST(a_change_of_a_topic_deletes_its_route_at_once)
{
    start_with_source(1);
    (void) fake_resolve("a.b", 7);
    (void) fake_resolve("a.c", 7);
    fake_change(1, "a.b");
    ck_assert_uint_eq(counts().entries, 1);
    ck_assert(!fake_finds("a.b"));
    ck_assert(fake_finds("a.c"));
}

TEST(a_route_that_was_found_stays_until_the_end_of_the_turn)
{
    start_with_source(1);
    const struct route *route = fake_resolve("a.b", 7);
    fake_change(1, "a.b");
    /* the address sanitizer checks that the route was not freed */
    ck_assert_uint_eq(route->plain[0].ids[0], 7);
}

TEST(a_wildcard_change_applies_when_the_route_is_next_used)
{
    start_with_source(1);
    (void) fake_resolve("a.b", 7);
    (void) fake_resolve("a", 7);
    (void) fake_resolve("b.b", 7);
    fake_change(1, "a.*.#");
    fake_change(1, "x.#");
    ck_assert_uint_eq(counts().entries, 3);
    ck_assert(fake_finds("a"));
    ck_assert(fake_finds("b.b"));
    ck_assert(!fake_finds("a.b"));
    ck_assert_uint_eq(counts().stale, 1);
    fake_change(1, "a.#");
    ck_assert(!fake_finds("a")); /* `#` also matches zero words */
    ck_assert(fake_finds("b.b"));
}

TEST(changes_of_other_exchanges_and_unknown_ones_do_not_matter)
{
    struct exchange *other = NULL;
    start_with_source(1);
    ck_assert_int_eq(
        exchanges_ref(fake.frontd.exchanges, span_of("other"), (struct span){0}, &other), 0);
    (void) fake_resolve("a.b", 7);
    struct buf exchange = {0};
    struct buf change = {0};
    pb_append_bytes(&exchange, 1, span_of("other"));
    pb_append_bytes(&change, 1, buf_span(&exchange));
    pb_append_bytes(&change, 2, span_of("a.b"));
    pb_append_bytes(&change, 2, span_of("#"));
    ck_assert_int_eq(routes_change(fake.routes, 1, buf_span(&change)), 0);
    ck_assert(fake_finds("a.b"));
    buf_release(&exchange);
    buf_release(&change);
    exchanges_unref(fake.frontd.exchanges, &other);
}

TEST(a_route_that_missed_too_many_changes_is_looked_up_again)
{
    start_with_source(1);
    (void) fake_resolve("a.b", 7);
    (void) fake_resolve("a.c", 7);
    for (int i = 0; i < ROUTES_RING_MAX; i++) {
        fake_change(1, "x.*");
    }
    ck_assert(fake_finds("a.b"));
    fake_change(1, "x.*");
    ck_assert(fake_finds("a.b"));
    ck_assert(!fake_finds("a.c"));
}

TEST(a_malformed_change_makes_all_routes_stale)
{
    start_with_source(1);
    (void) fake_resolve("a.b", 7);
    ck_assert(!fake_finds("c"));
    fake_turn();
    struct buf change CLOSED_BY(buf_release) = {0};
    pb_append_bytes(&change, 2, span_of("a.b")); /* no exchange */
    ck_assert_int_eq(routes_change(fake.routes, 1, buf_span(&change)), ERR_PROTOCOL);
    ck_assert(!fake_finds("a.b"));
    /* this answer belongs to a lookup that was sent before the change */
    fake_answer(fake_next_ask(), 7);
    ck_assert(!fake_finds("c"));
}

/* --- changes and answers overtake each other --- */

TEST(an_answer_after_a_change_from_the_same_session_is_used)
{
    start_with_source(1);
    ck_assert(!fake_finds("a.b"));
    fake_turn();
    fake_change(1, "a.b");
    fake_change(1, "a.*");
    fake_answer(fake_next_ask(), 7);
    ck_assert(fake_finds("a.b"));
}

static void overtake(const char *matcher)
{
    start_with_source(1);
    routes_source_ready(fake.routes, 2);
    ck_assert(!fake_finds("a.b"));
    fake_turn();
    fake_change(2, matcher); /* routerd 1 may answer without knowing this change */
    fake_answer(fake_next_ask(), 7);
    ck_assert(!fake_finds("a.b"));
    fake_turn();
    fake_answer(fake_next_ask(), 8);
    const struct route *route = NULL;
    ck_assert_int_eq(fake_find("a.b", &route), ROUTES_FOUND);
    ck_assert_uint_eq(route->plain[0].ids[0], 8);
}

TEST(a_topic_changed_by_another_session_is_looked_up_again)
{
    overtake("a.b");
}

TEST(a_topic_changed_by_a_wildcard_of_another_session_is_looked_up_again)
{
    overtake("*.b");
}

TEST(a_topic_that_changes_all_the_time_still_gets_a_route)
{
    start_with_source(1);
    routes_source_ready(fake.routes, 2);
    unsigned asked = 0;
    ck_assert(!fake_finds("a.b"));
    while (!fake_finds("a.b")) {
        ck_assert_uint_lt(asked++, 10);
        fake_turn();
        fake_change(2, "#");
        fake_answer(fake_next_ask(), 7);
    }
    ck_assert_uint_ge(asked, 2);
}

TEST(a_change_before_the_lookup_does_not_make_its_answer_stale)
{
    start_with_source(1);
    routes_source_ready(fake.routes, 2);
    (void) fake_resolve("x", 1);
    fake_change(2, "#");
    fake_change(2, "a.b");
    ck_assert(!fake_finds("a.b"));
    fake_change(2, "a.b"); /* the lookup of "a.b" is only sent after this change */
    fake_turn();
    fake_answer(fake_next_ask(), 7);
    ck_assert(fake_finds("a.b"));
}

/* --- sessions --- */

TEST(lookups_of_a_lost_session_are_repeated_in_order)
{
    start_with_source(1);
    ck_assert(!fake_finds("a"));
    ck_assert(!fake_finds("b"));
    fake_turn();
    ck_assert(!fake_finds("c")); /* the topic is looked up when the other routerd is back */
    routes_source_ready(fake.routes, 2);
    fake.source = 2;
    routes_source_gone(fake.routes, 1);
    fake_turn();
    const struct fake_ask *old = fake_next_ask();
    const struct fake_ask *ask = fake_next_ask();
    ck_assert_uint_eq(ask->source, 2);
    ck_assert_uint_eq(fake_ask_count(ask), 3);
    ck_assert(span_is(fake_ask_topic(ask, 0), "a"));
    ck_assert(span_is(fake_ask_topic(ask, 2), "c"));
    fake_answer(old, 7); /* ignored, because this answer comes too late */
    ck_assert(!fake_finds("a"));
}

TEST(lookups_wait_until_a_routerd_can_be_asked)
{
    ck_assert(!fake_finds("a"));
    fake_turn();
    ck_assert_uint_eq(fake.ask_count, 0);
    fake.source = 1;
    routes_source_ready(fake.routes, 1);
    fake_turn();
    ck_assert_uint_eq(fake.ask_count, 1);
    fake.source = 0; /* no credit */
    ck_assert(!fake_finds("b"));
    fake_turn();
    fake_turn();
    ck_assert_uint_eq(fake.ask_count, 1);
    fake.source = 1;
    routes_can_ask(fake.routes);
    fake_turn();
    ck_assert_uint_eq(fake.ask_count, 2);
}

TEST(routes_are_used_without_any_routerd_until_one_is_ready)
{
    start_with_source(1);
    (void) fake_resolve("a", 7);
    fake.source = 0;
    routes_source_gone(fake.routes, 1);
    ck_assert(fake_finds("a"));
    ck_assert(!fake_finds("b"));
    fake.source = 2;
    routes_source_ready(fake.routes, 2);
    ck_assert(!fake_finds("a"));
}

TEST(routes_of_a_lost_session_stay_invalid_once_another_was_ready)
{
    start_with_source(1);
    (void) fake_resolve("a", 7);
    (void) fake_resolve("b", 7);
    fake.source = 2;
    routes_source_ready(fake.routes, 2);
    ck_assert(fake_finds("a"));
    (void) fake_resolve("c", 7);
    routes_source_gone(fake.routes, 1);
    ck_assert(!fake_finds("a"));
    ck_assert(fake_finds("c"));
    fake.source = 0;
    routes_source_gone(fake.routes, 2);
    /* The route of "b" came from routerd 1, which was lost while routerd 2 was ready. */
    ck_assert(!fake_finds("b"));
    ck_assert(fake_finds("c"));
}

/* --- trust --- */

TEST(without_trust_no_route_is_used)
{
    start_with_source(1);
    (void) fake_resolve("a", 7);
    unsigned progress = fake.progress;
    routes_trust(fake.routes, false);
    ck_assert(!fake_finds("a"));
    ck_assert(!fake_finds("b"));
    fake_turn();
    ck_assert_uint_eq(fake.ask_count, 1);
    routes_trust(fake.routes, true);
    ck_assert_uint_eq(fake.progress, progress + 1);
    ck_assert(fake_finds("a"));
    routes_trust(fake.routes, true);
    ck_assert_uint_eq(fake.progress, progress + 1);
}

TEST(check_pause_is_called_once_per_turn)
{
    start_with_source(1);
    (void) fake_resolve("a", 7);
    fake_turn();
    unsigned checks = fake.pause_checks;
    ck_assert(fake_finds("a"));
    ck_assert(fake_finds("a"));
    ck_assert_uint_eq(fake.pause_checks, checks + 1);
}

/* --- limits --- */

static enum routes_result find_number(unsigned number)
{
    const struct route *route = NULL;
    char topic[32];
    (void) snprintf(topic, sizeof(topic), "topic.%u", number);
    return routes_find(fake.routes, fake.exchange, span_of(topic), &route);
}

static void append_message(struct buf *out, const char *topic)
{
    es_append(out, span_of(topic), span_of("x"), (struct span){0}, (struct span){0},
              (struct span){0});
}

TEST(topics_needed_soon_share_one_lookup)
{
    struct buf messages CLOSED_BY(buf_release) = {0};
    start_with_source(1);
    append_message(&messages, "a");
    append_message(&messages, "a");
    append_message(&messages, "not..valid");
    append_message(&messages, "b");
    routes_look_up(fake.routes, fake.exchange, buf_span(&messages));
    fake_turn();
    ck_assert_uint_eq(fake_ask_count(fake_next_ask()), 2);
    ck_assert_uint_eq(fake.ask_seen, fake.ask_count);
}

/* Answer each lookup: nobody subscribes to these topics. */
static void answer_all(void)
{
    fake_turn();
    while (fake.ask_seen < fake.ask_count) {
        const struct fake_ask *ask = fake_next_ask();
        struct buf answer = {0};
        for (size_t i = fake_ask_count(ask); i > 0; i--) {
            fake_append_route(&answer, (const uint64_t[]){0});
        }
        routes_answer(fake.routes, ask->source, ask->number, buf_span(&answer));
        buf_release(&answer);
    }
    fake_turn();
}

/* Returns how many of 100 topics remain after almost a minute in which only the first one was
 * used. */
static uint64_t topics_left(uint64_t topics_max, uint64_t exchange_topics_max)
{
    start_with_source(1);
    fake.settings.topics_max = topics_max;
    fake.exchange->topics_max = exchange_topics_max;
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_int_eq(find_number(i), ROUTES_WAIT);
    }
    answer_all();
    ck_assert_uint_eq(routes_live_topics(fake.exchange), 100); /* no topic is refused */
    for (int i = 0; i < 220; i++) {
        routes_sweep(fake.routes);
        ck_assert_int_eq(find_number(0), ROUTES_FOUND);
    }
    uint64_t left = routes_live_topics(fake.exchange);
    fake_stop();
    fake_start();
    return left;
}

TEST(unused_topics_beyond_the_limit_of_their_exchange_are_removed_sooner)
{
    ck_assert_uint_eq(topics_left(200000, 0), 100);
    ck_assert_uint_eq(topics_left(10, 0), 10);
    ck_assert_uint_eq(topics_left(200000, 10), 10);
}

TEST(unused_topics_are_removed)
{
    start_with_source(1);
    (void) fake_resolve("used", 7);
    (void) fake_resolve("idle", 7);
    for (int i = 0; i < 600; i++) { /* enough calls to visit each entry ten times */
        routes_sweep(fake.routes);
        ck_assert(fake_finds("used"));
    }
    ck_assert_uint_eq(routes_live_topics(fake.exchange), 1);
}

TEST(the_cache_is_bounded_in_entries_and_keeps_what_is_used)
{
    start_with_source(1);
    fake.settings.routes_entries_max = 1024;
    for (unsigned i = 0; i < 20000; i++) {
        if (find_number(i) != ROUTES_FOUND && i % 100 == 99) {
            answer_all();
        }
        ck_assert_uint_le(counts().entries, 1024 + 256);
        (void) find_number(0);
    }
    answer_all();
    ck_assert_uint_le(counts().entries, 1024);
    uint64_t misses = counts().misses;
    ck_assert_int_eq(find_number(0), ROUTES_FOUND);
    ck_assert_uint_le(misses, 20001);
    ck_assert_uint_gt(counts().evicted, 18000);
}

TEST(the_cache_is_bounded_in_bytes)
{
    start_with_source(1);
    fake.settings.routes_bytes_max = 1 << 20;
    for (unsigned i = 0; i < 20000; i++) {
        (void) find_number(i);
        if (i % 100 == 99) {
            fake_change(1, "some.matcher.of.no.topic.here.*");
            answer_all();
            ck_assert_uint_le(counts().bytes, 1 << 20);
        }
    }
    ck_assert_uint_gt(counts().entries, 1000);
    fake.settings.routes_bytes_max = 0;
    (void) fake_resolve("last", 7);
    fake_turn();
    ck_assert_uint_eq(counts().entries, 0);
    ck_assert_uint_eq(counts().bytes, 0);
}

TEST(topics_without_a_route_do_not_evict_known_ones)
{
    start_with_source(1);
    fake.settings.routes_entries_max = 1024;
    (void) fake_resolve("known", 7);
    fake.source = 0;
    routes_source_gone(fake.routes, 1);
    for (unsigned i = 0; i < 5000; i++) {
        ck_assert_int_eq(find_number(i), ROUTES_WAIT);
    }
    for (int i = 0; i < 3; i++) {
        fake_turn();
    }
    ck_assert(fake_finds("known"));
    ck_assert_uint_le(counts().entries, 257);
}

TEST(removing_an_entry_keeps_the_others_findable)
{
    start_with_source(1);
    for (unsigned i = 0; i < 3000; i++) {
        (void) find_number(i);
    }
    answer_all();
    for (unsigned i = 0; i < 3000; i += 2) {
        char topic[32];
        (void) snprintf(topic, sizeof(topic), "topic.%u", i);
        fake_change(1, topic);
    }
    for (unsigned i = 1; i < 3000; i += 2) {
        ck_assert(find_number(i) == ROUTES_FOUND);
    }
    ck_assert_uint_eq(routes_live_topics(fake.exchange), 1500);
}
