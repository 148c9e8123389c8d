/* Groups, other frontds, and the load that they report about members. */
#include <stdio.h>
#include <string.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/es.h"
#include "common/wire/pb.h"
#include "frontd/topics/switch/reroute.h"
#include "tests/unit/frontd/topics/switch/fake.h"

enum { MEMBERS = 4 };

struct fixture {
    struct conn *conns[MEMBERS];
    struct subscription *members[MEMBERS];
    uint64_t ids[MEMBERS];
    struct fake_route *route;
};

static void open_group(struct fixture *self, struct fake_options options)
{
    *self = (struct fixture){0};
    for (unsigned i = 0; i < MEMBERS; i++) {
        self->conns[i] = fake_conn();
        options.number = 1;
        options.group = "workers";
        self->members[i] = fake_subscribe(self->conns[i], options);
        self->ids[i] = subscription_id(self->members[i]);
    }
    self->route = fake_route("a");
    fake_route_group(self->route, "workers", options.sticky, -1, self->ids, MEMBERS);
}

static void close_group(struct fixture *self)
{
    for (unsigned i = 0; i < MEMBERS; i++) {
        if (self->conns[i] != NULL) {
            fake_close(&self->conns[i]);
        }
    }
}

static struct switch_result pass(struct fixture *self, unsigned count, uint64_t request)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct switch_result result;
    fake_messages(&bytes, "a", count, 100);
    struct run run = fake_run(&bytes, count);
    run.request = request;
    switch_run(&fake.frontd, &fake.exchange, &self->route->route, &run, &result);
    fake_run_end(&run);
    return result;
}

static uint64_t got(struct conn *conn)
{
    struct fake_received received = {0};
    fake_receive(conn, &received);
    buf_release(&received.payloads);
    return received.messages;
}

TEST(a_long_run_is_split_evenly_among_the_members)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){0});
    struct switch_result result = pass(&f, 514, 0);
    ck_assert_uint_eq(result.receivers, MEMBERS);
    uint64_t sum = 0;
    for (unsigned i = 0; i < MEMBERS; i++) {
        uint64_t count = got(f.conns[i]);
        ck_assert_uint_ge(count, 128);
        ck_assert_uint_le(count, 129);
        sum += count;
    }
    ck_assert_uint_eq(sum, 514);
    ck_assert_uint_eq(fake.exchange.counts.matched, 514);
}

TEST(single_messages_are_spread_over_the_members)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){0});
    for (unsigned i = 0; i < 400; i++) {
        ck_assert_uint_eq(pass(&f, 1, 0).receivers, 1);
    }
    for (unsigned i = 0; i < MEMBERS; i++) {
        ck_assert_uint_gt(got(f.conns[i]), 40);
    }
}

TEST(only_members_with_credit_get_messages)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){.needs_credit = true});
    subscription_grant(f.members[1], 10, 1 << 20);
    subscription_grant(f.members[3], 30, 1 << 20);
    (void) pass(&f, 100, 0);
    ck_assert_uint_eq(got(f.conns[0]), 0);
    ck_assert_uint_eq(got(f.conns[1]), 10);
    ck_assert_uint_eq(got(f.conns[3]), 30);
    ck_assert_uint_eq(fake.exchange.counts.matched, 100);
    ck_assert_uint_eq(fake.exchange.counts.dropped, 60);
    ck_assert_uint_eq(fake.exchange.queued, 0);
    ck_assert_uint_eq(pass(&f, 1, 0).receivers, 0);
}

TEST(a_stalled_member_gets_less_than_the_others)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){0});
    f.conns[2]->is_stalled = true;
    for (unsigned i = 0; i < 100; i++) {
        (void) pass(&f, 512, 0);
    }
    ck_assert_uint_lt(f.conns[2]->outbound, fake.settings.es_outbound_bytes / 2 + (16 << 10));
    ck_assert_uint_eq(fake.exchange.counts.dropped, 0);
    f.conns[2]->is_stalled = false;
    fake_drain(f.conns[2]);
}

TEST(when_all_members_are_full_the_rest_is_dropped)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){.messages_max = 100});
    for (unsigned i = 0; i < MEMBERS; i++) {
        f.conns[i]->is_stalled = true;
    }
    for (unsigned i = 0; i < 200; i++) {
        (void) pass(&f, 512, 0);
        ck_assert(fake.exchange.counts.matched == (i + 1) * 512);
        ck_assert(fake.exchange.counts.matched == fake.exchange.counts.delivered +
                                                      fake.exchange.counts.dropped +
                                                      fake.exchange.queued);
    }
    ck_assert_uint_eq(fake.exchange.queued, MEMBERS * 100);
}

TEST(remote_members_get_the_same_share_as_local_ones)
{
    struct fixture f CLOSED_BY(close_group);
    uint64_t far[] = {1001, 1002};
    open_group(&f, (struct fake_options){.needs_credit = true});
    fake.neighbours[1].is_up = true;
    fake_route_group(f.route, "workers", false, 1, far, 2);
    subscription_grant(f.members[0], 100, 1 << 20);
    struct switch_result result = pass(&f, 15, 0);
    ck_assert(result.is_forwarded);
    struct span rest = buf_span(&fake.neighbours[1].forwards);
    struct es_block_view block;
    uint32_t count = 0;
    while (es_block_next(&rest, &block) == 1) {
        ck_assert(block.is_group);
        ck_assert_uint_eq(block.ids.count, 1);
        ck_assert_uint_eq(block.count, 5);
        count += block.count;
    }
    ck_assert_uint_eq(count, 10);
    /* Only the frontd that receives the message counts it. */
    ck_assert_uint_eq(fake.exchange.counts.matched, 5);
}

/* Receive an EsLoad about two members. */
static void tell_load(unsigned from, const uint64_t *ids, uint64_t queued, bool has_credit)
{
    struct buf meta CLOSED_BY(buf_release) = {0};
    uint8_t bytes[16];
    bytes_put_u64(bytes, ids[0]);
    bytes_put_u64(bytes + 8, ids[1]);
    uint8_t loads[2] = {(uint8_t) queued, 0};
    uint8_t credits[2] = {has_credit ? 1 : 0, 1};
    pb_append_bytes(&meta, 1, span_make(bytes, 16));
    pb_append_bytes(&meta, 2, span_make(loads, 2));
    pb_append_bytes(&meta, 3, span_make(credits, 2));
    struct bus_message message = {.meta = buf_span(&meta)};
    switch_on_load(&fake.frontd, from, &message);
}

TEST(remote_members_without_credit_get_no_messages)
{
    struct fixture f CLOSED_BY(close_group);
    uint64_t far[] = {1001, 1002};
    struct es_block_view block;
    open_group(&f, (struct fake_options){.needs_credit = true});
    fake.neighbours[1].is_up = true;
    fake_route_group(f.route, "workers", false, 1, far, 2);
    tell_load(1, far, 100, false);
    for (unsigned i = 0; i < 20; i++) {
        (void) pass(&f, i % 2 + 1, 0);
    }
    struct span rest = buf_span(&fake.neighbours[1].forwards);
    while (es_block_next(&rest, &block) == 1) {
        ck_assert_uint_eq(es_block_id(&block, 0), 1002);
    }
    buf_reset(&fake.neighbours[1].forwards);
    tell_load(1, far, 0, true);
    bool is_seen = false;
    for (unsigned i = 0; i < 100; i++) {
        (void) pass(&f, 1, 0);
    }
    rest = buf_span(&fake.neighbours[1].forwards);
    while (es_block_next(&rest, &block) == 1) {
        is_seen = is_seen || es_block_id(&block, 0) == 1001;
    }
    ck_assert(is_seen);
    /* When a neighbour is lost, its loads are forgotten. */
    tell_load(1, far, 100, false);
    switch_neighbour_lost(&fake.frontd, 1);
}

TEST(messages_without_any_member_are_counted_as_dropped)
{
    struct fixture f CLOSED_BY(close_group);
    uint64_t far[] = {1001, 1002};
    open_group(&f, (struct fake_options){.needs_credit = true});
    fake_route_group(f.route, "workers", false, 1, far, 2); /* this neighbour has no session */
    fake_route_plain(f.route, 1, far, 2);
    ck_assert_uint_eq(pass(&f, 10, 0).receivers, 0);
    ck_assert_uint_eq(fake.exchange.counts.matched, 30);
    ck_assert_uint_eq(fake.exchange.counts.dropped, 30);
}

TEST(a_frontd_gets_one_copy_for_all_its_subscriptions)
{
    struct fixture f CLOSED_BY(close_group);
    uint64_t far[] = {1001, 1002};
    open_group(&f, (struct fake_options){0});
    fake.neighbours[3].is_up = true;
    struct fake_route *route = fake_route("plain");
    fake_route_plain(route, 3, far, 2);
    f.route = route;
    struct switch_result result = pass(&f, 7, 0);
    ck_assert_uint_eq(result.receivers, 2);
    struct span rest = buf_span(&fake.neighbours[3].forwards);
    struct es_block_view block;
    ck_assert_int_eq(es_block_next(&rest, &block), 1);
    ck_assert_uint_eq(block.ids.count, 2);
    ck_assert_uint_eq(block.count, 7);
    ck_assert(!block.is_group);
    ck_assert_int_eq(es_block_next(&rest, &block), 0);
}

static void pass_keys(struct fixture *self, const char *const *keys, unsigned count)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    struct switch_result result;
    for (unsigned i = 0; i < count; i++) {
        es_append(&bytes, span_of("a"), span_of(keys[i]), span_of(keys[i]), (struct span){0},
                  (struct span){0});
    }
    struct run run = fake_run(&bytes, count);
    switch_run(&fake.frontd, &fake.exchange, &self->route->route, &run, &result);
    fake_run_end(&run);
}

static int holder_of(struct fixture *self, char key)
{
    int holder = -1;
    for (unsigned i = 0; i < MEMBERS; i++) {
        struct fake_received received = {0};
        self->conns[i]->out_read = 0;
        fake_receive(self->conns[i], &received);
        if (received.payloads.size != 0 &&
            memchr(received.payloads.data, key, received.payloads.size) != NULL) {
            ck_assert_int_eq(holder, -1);
            holder = (int) i;
        }
        buf_release(&received.payloads);
    }
    return holder;
}

TEST(the_same_key_goes_to_the_same_member)
{
    static const char *const keys[] = {"a", "b", "c", "d", "e", "f", "g", "h", "i", "j", "k", "l"};
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){.sticky = true});
    for (unsigned i = 0; i < 5; i++) {
        pass_keys(&f, keys, 12);
        pass_keys(&f, keys + 3, 1);
    }
    unsigned used = 0;
    for (unsigned i = 0; i < 12; i++) {
        int holder = holder_of(&f, keys[i][0]);
        ck_assert_int_ge(holder, 0);
        used |= 1U << holder;
    }
    ck_assert_uint_ne(used & (used - 1), 0); /* the messages were divided among several members */
    ck_assert_uint_eq(fake.exchange.counts.delivered, 65);
    /* Messages without a key go to any member. */
    (void) pass(&f, 100, 0);
    ck_assert_uint_eq(fake.exchange.counts.delivered, 165);
}

TEST(a_key_keeps_its_member_when_another_one_leaves)
{
    struct fixture f CLOSED_BY(close_group);
    const char *key = "k";
    open_group(&f, (struct fake_options){.sticky = true});
    pass_keys(&f, &key, 1);
    int holder = holder_of(&f, 'k');
    int other = (holder + 1) % MEMBERS;
    fake_close(&f.conns[other]);
    f.conns[other] = fake_conn();
    pass_keys(&f, &key, 1);
    ck_assert_int_eq(holder_of(&f, 'k'), holder);
}

/* --- messages from other frontds --- */

static void forward(const uint64_t *ids, uint32_t id_count, uint32_t count, uint32_t told_count,
                    bool is_group, uint64_t request)
{
    struct buf body CLOSED_BY(buf_release) = {0};
    struct buf messages CLOSED_BY(buf_release) = {0};
    fake_messages(&messages, "a", count, 10);
    es_block_append(&body, ids, id_count,
                    &(struct es_block_view){.count = told_count,
                                            .is_group = is_group,
                                            .request = request,
                                            .timeout_ms = 1000,
                                            .messages = buf_span(&messages)});
    struct payload *owner CLOSED_BY(payload_unref) = payload_copy(buf_span(&body));
    struct bus_message message = {.body = {owner, payload_span(owner)}};
    switch_on_forward(&fake.frontd, 2, &message);
}

TEST(forwarded_messages_are_delivered)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){0});
    forward(f.ids, 2, 5, 5, false, 0);
    ck_assert_uint_eq(got(f.conns[0]), 5);
    ck_assert_uint_eq(got(f.conns[1]), 5);
    ck_assert_uint_eq(got(f.conns[2]), 0);
    ck_assert_uint_eq(fake.exchange.counts.matched, 10);
}

TEST(forwarded_messages_with_a_wrong_count_are_ignored)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){0});
    forward(f.ids, 1, 5, 6, false, 0);
    forward(f.ids, 1, 5, 4, false, 0);
    forward(f.ids, 0, 5, 5, false, 0);
    forward(f.ids, 1, 2, 2, false, 7); /* a request has exactly one message */
    ck_assert_uint_eq(got(f.conns[0]), 0);
    ck_assert_uint_eq(fake.undelivered, 1);
}

TEST(another_member_gets_messages_forwarded_to_one_that_left)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){0});
    subscription_cancel(f.members[0]);
    forward(f.ids, 1, 5, 5, true, 0);
    ck_assert_uint_eq(fake.exchange.counts.delivered, 5);
}

TEST(another_member_gets_messages_forwarded_to_one_without_credit)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){.needs_credit = true});
    subscription_grant(f.members[2], 3, 1 << 20);
    forward(f.ids, 1, 5, 5, true, 0);
    ck_assert_uint_eq(got(f.conns[2]), 3);
    ck_assert_uint_eq(fake.exchange.counts.matched, 5);
    ck_assert_uint_eq(fake.exchange.counts.dropped, 2);
}

TEST(a_forwarded_request_that_nobody_takes_is_reported)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){.needs_credit = true});
    forward(f.ids, 1, 1, 1, true, 4711);
    ck_assert_uint_eq(fake.undelivered, 1);
    ck_assert_uint_eq(fake.undelivered_origin, 2);
    ck_assert_uint_eq(fake.undelivered_request, 4711);
    subscription_grant(f.members[3], 1, 1000);
    forward(f.ids, 1, 1, 1, true, 4712);
    ck_assert_uint_eq(fake.delivered_request, 4712);
    ck_assert_uint_eq(fake.undelivered, 1);
    uint64_t nobody = 12345;
    forward(&nobody, 1, 1, 1, false, 4713);
    ck_assert_uint_eq(fake.undelivered_request, 4713);
}

/* --- reports to other frontds --- */

static unsigned told_ids(unsigned neighbour)
{
    struct span rest = buf_span(&fake.neighbours[neighbour].loads);
    struct pb_field field;
    ck_assert_int_eq(pb_next(&rest, &field), 1);
    return (unsigned) field.bytes.size / 8;
}

TEST(only_loads_of_busy_members_are_sent_after_a_delay)
{
    struct fixture f CLOSED_BY(close_group);
    fake.neighbours[1].is_up = true;
    open_group(&f, (struct fake_options){.needs_credit = true, .messages = 1, .bytes = 1000});
    fake.neighbours[1].is_up = true;
    for (unsigned i = 0; i < MEMBERS; i++) {
        (void) pass(&f, 1, 0);
    }
    ck_assert_uint_eq(fake.neighbours[1].load_count, 0);
    fake_turn(49);
    ck_assert_uint_eq(fake.neighbours[1].load_count, 0);
    fake_turn(1);
    ck_assert_uint_eq(fake.neighbours[1].load_count, 1);
    ck_assert_uint_eq(told_ids(1), MEMBERS);
    fake_turn(50);
    /* nothing is sent, because the load has not changed */
    ck_assert_uint_eq(fake.neighbours[1].load_count, 1);
    subscription_grant(f.members[0], 1, 1000);
    fake_turn(50);
    ck_assert_uint_eq(fake.neighbours[1].load_count, 2);
    ck_assert_uint_eq(told_ids(1), 1);
    /* A new neighbour is told about the three members that are not idle. */
    fake.neighbours[2].is_up = true;
    switch_neighbour_up(&fake.frontd, 2);
    ck_assert_uint_eq(fake.neighbours[2].load_count, 1);
    ck_assert_uint_eq(told_ids(2), 3);
    /* A member that leaves is reported as idle. */
    subscription_cancel(f.members[1]);
    fake_turn(50);
    ck_assert_uint_eq(told_ids(2), 1);
}

TEST(a_group_with_a_local_member_does_not_wait_for_a_full_neighbour)
{
    struct fixture f CLOSED_BY(close_group);
    uint64_t far[] = {1001, 1002};
    open_group(&f, (struct fake_options){.needs_credit = true, .messages = 1, .bytes = 1000});
    fake.neighbours[1].is_up = true;
    fake.neighbours[1].is_full = true;
    fake_route_group(f.route, "workers", false, 1, far, 2);
    ck_assert(switch_has_room(&fake.frontd, &f.route->route));
    for (unsigned i = 0; i < MEMBERS; i++) {
        (void) pass(&f, 1, 0);
    }
    ck_assert(!switch_has_room(&fake.frontd, &f.route->route));
    fake.neighbours[1].is_full = false;
    ck_assert(switch_has_room(&fake.frontd, &f.route->route));
}

TEST(a_sticky_group_waits_for_a_full_neighbour)
{
    struct fixture f CLOSED_BY(close_group);
    uint64_t far[] = {1001, 1002};
    open_group(&f, (struct fake_options){.sticky = true});
    fake.neighbours[1].is_up = true;
    fake.neighbours[1].is_full = true;
    fake_route_group(f.route, "workers", true, 1, far, 2);
    /* the message must wait, because only one member may get messages with its key */
    ck_assert(!switch_has_room(&fake.frontd, &f.route->route));
    fake.neighbours[1].is_full = false;
    ck_assert(switch_has_room(&fake.frontd, &f.route->route));
}

TEST(an_unconfirmed_member_takes_messages_from_other_frontds)
{
    struct fixture f CLOSED_BY(close_group);
    struct conn *conn = NULL;
    fake.neighbours[1].is_up = true;
    f = (struct fixture){.conns = {conn = fake_conn()}};
    f.members[0] = fake_subscribe(
        conn, (struct fake_options){.number = 1, .group = "workers", .is_unconfirmed = true});
    f.ids[0] = subscription_id(f.members[0]);
    fake_turn(50);
    ck_assert_uint_eq(fake.neighbours[1].load_count, 0);
    ck_assert(!subscription_has_credit(f.members[0])); /* local publishers may not use its credit */
    forward(f.ids, 1, 5, 5, true, 0);
    ck_assert_uint_eq(got(conn), 0);
    subscriptions_on_confirmed(fake.frontd.subscriptions, fake.last_added);
    ck_assert_uint_eq(got(conn), 5);
    ck_assert_uint_eq(fake.exchange.counts.delivered, 5);
}

TEST(queued_messages_of_a_member_that_leaves_go_to_the_others)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){.messages_max = 100});
    for (unsigned i = 0; i < MEMBERS; i++) {
        f.conns[i]->is_stalled = true;
    }
    while (fake.exchange.counts.dropped == 0) {
        (void) pass(&f, 1000, 0);
    }
    ck_assert_uint_eq(fake.exchange.queued, MEMBERS * 100);
    uint64_t dropped = fake.exchange.counts.dropped;
    for (unsigned i = 1; i < MEMBERS; i++) {
        f.conns[i]->is_stalled = false;
        fake_drain(f.conns[i]);
    }
    ck_assert_uint_eq(fake.exchange.queued, 100);
    fake_close(&f.conns[0]);
    ck_assert_uint_eq(fake.exchange.queued, 0);
    ck_assert_uint_eq(fake.exchange.counts.dropped, dropped);
    f.conns[0] = fake_conn();
}

TEST(a_member_that_answers_no_ping_is_skipped_until_it_answers)
{
    struct fixture f CLOSED_BY(close_group);
    open_group(&f, (struct fake_options){0});
    f.conns[0]->frozen_ms = loop_now_ms(&fake.loop);
    for (unsigned i = 0; i < 25; i++) {
        (void) pass(&f, MEMBERS, 0);
        fake_turn(100);
    }
    ck_assert_uint_eq(f.conns[0]->pings, 1);
    ck_assert_uint_eq(f.conns[1]->pings, 0);
    (void) got(f.conns[0]);
    (void) pass(&f, 400, 0);
    ck_assert_uint_eq(got(f.conns[0]), 0);
    f.conns[0]->frozen_ms = 0;
    fake_turn(250);
    (void) pass(&f, 400, 0);
    ck_assert_uint_eq(got(f.conns[0]), 100);
}

TEST(a_member_that_let_a_request_expire_comes_last_for_a_while)
{
    struct fixture f CLOSED_BY(close_group);
    struct open_requests *open = fake.frontd.open_requests;
    open_group(&f, (struct fake_options){0});
    open_requests_add(open, f.ids[0]);
    open_requests_expired(open, f.ids[0]);
    open_requests_remove(open, f.ids[0]);
    for (unsigned i = 1; i < MEMBERS; i++) {
        (void) pass(&f, 1, i);
    }
    for (unsigned i = 0; i < MEMBERS; i++) {
        ck_assert_uint_eq(got(f.conns[i]), i != 0);
    }
    fake_turn(OPEN_REQUESTS_EXPIRED_MS);
    (void) pass(&f, 1, 9);
    ck_assert_uint_eq(got(f.conns[0]), 1);
}

TEST(messages_that_no_member_takes_do_not_circle_for_ever)
{
    struct fixture f CLOSED_BY(close_group);
    uint64_t far = 1001;
    struct buf *sent = &fake.neighbours[1].forwards;
    open_group(&f, (struct fake_options){.needs_credit = true});
    fake.neighbours[1].is_up = true;
    fake_route_group(f.route, "workers", false, 1, &far, 1);
    forward(f.ids, 1, 5, 5, true, 0);
    for (unsigned i = 0; i < REROUTE_DETOURS_MAX; i++) {
        struct buf back CLOSED_BY(buf_release) = {0};
        struct es_block_view block;
        fake_turn(10);
        struct span rest = buf_span(sent);
        ck_assert_int_eq(es_block_next(&rest, &block), 1);
        es_block_append(&back, f.ids, 1, &block);
        buf_reset(sent);
        switch_on_forward(&fake.frontd, 1, &(struct bus_message){.body.bytes = buf_span(&back)});
    }
    fake_turn(10);
    ck_assert_uint_eq(sent->size, 0);
    ck_assert_uint_eq(fake.exchange.counts.dropped, 5);
}
