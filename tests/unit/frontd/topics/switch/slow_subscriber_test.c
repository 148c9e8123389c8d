/* Subscriptions with the policy WAIT, on this frontd and on others. */
#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/wire/es.h"
#include "common/wire/route_lease.h"
#include "frontd/topics/switch/slow_subscriber.h"
#include "tests/unit/frontd/topics/switch/fake.h"

static const uint64_t far_ids[] = {WAIT_ID_BIT | 1001, WAIT_ID_BIT | 1002};

/* Publish 100 messages of 1,000 bytes. */
static int publish(struct conn *publisher)
{
    struct buf frame CLOSED_BY(buf_release) = {0};
    fake_messages(&frame, "a", 100, 1000);
    return fake_publish(publisher, 0, &frame);
}

/* Pass what this frontd has told neighbour 1 back to it, as if it were about far_ids[0]. */
static void echo_load(void)
{
    struct span rest = buf_span(&fake.neighbours[1].loads);
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct pb_field ids;
    ck_assert_int_eq(pb_next(&rest, &ids), 1);
    buf_append(&meta, buf_span(&fake.neighbours[1].loads));
    bytes_put_u64(meta.data + (ids.bytes.data - fake.neighbours[1].loads.data), far_ids[0]);
    switch_on_load(&fake.frontd, 1, &(struct bus_message){.meta = buf_span(&meta)});
}

static void stall(struct conn *conn, struct subscription *subscription)
{
    struct buf bytes CLOSED_BY(buf_release) = {0};
    conn->is_stalled = true;
    fake_messages(&bytes, "a", 2000, 1000);
    struct run run = fake_run(&bytes, 2000);
    ck_assert_uint_eq(subscription_offer(subscription, &run), 2000);
    fake_run_end(&run);
    fake_turn(2);
}

static uint32_t forwarded_to(uint64_t id)
{
    struct span rest = buf_span(&fake.neighbours[1].forwards);
    struct es_block_view block;
    uint32_t count = 0;
    while (es_block_next(&rest, &block) == 1) {
        count += es_block_id(&block, 0) == id ? block.count : 0;
    }
    return count;
}

TEST(a_slow_subscriber_slows_down_publishers_on_other_frontds)
{
    struct conn *publisher CLOSED_BY(fake_close) = fake_conn();
    struct conn *slow CLOSED_BY(fake_close) = fake_conn();
    struct fake_options options = {.number = 1, .policy = SUBSCRIPTION_WAIT};
    fake.neighbours[1].is_up = true;
    fake_route_plain(fake_route("a"), 1, far_ids, 1);
    ck_assert_int_eq(publish(publisher), 0);
    stall(slow, fake_subscribe(slow, options));
    echo_load();
    ck_assert_int_eq(publish(publisher), 0);
    ck_assert_int_eq(publish(publisher), ERR_AGAIN);
    fake_turn(50); /* it is not stopped for good */
    ck_assert_int_eq(publish(publisher), 0);
    ck_assert_int_eq(publish(publisher), ERR_AGAIN);
    fake_drain(slow);
    fake_turn(2);
    echo_load();
    ck_assert_int_eq(publish(publisher), 0);
    ck_assert_int_eq(publish(publisher), 0);
}

TEST(the_slowest_subscriber_is_closed_before_others_lose_their_room)
{
    struct conn *slowest CLOSED_BY(fake_close) = fake_conn();
    struct conn *slow CLOSED_BY(fake_close) = fake_conn();
    struct fake_options options = {.number = 1, .policy = SUBSCRIPTION_WAIT};
    struct subscription *first = fake_subscribe(slowest, options);
    fake.settings.outbound_total_bytes_max = 7 << 20;
    stall(slowest, first);
    stall(slowest, first);
    ck_assert_int_eq(slowest->failed, 0);
    stall(slow, fake_subscribe(slow, options));
    ck_assert_int_eq(slowest->failed, ERR_OVERLOADED);
    ck_assert_int_eq(slow->failed, 0);
}

/* Five messages come for a member of "g" that has left. */
static void forward_to_leaver(struct conn *conn, const char *topic)
{
    struct buf messages CLOSED_BY(buf_release) = {0};
    struct buf blocks CLOSED_BY(buf_release) = {0};
    struct subscription *member = fake_subscribe(
        conn, (struct fake_options){.number = 1, .group = "g", .policy = SUBSCRIPTION_WAIT});
    uint64_t id = subscription_id(member);
    subscription_cancel(member);
    fake_messages(&messages, topic, 5, 10);
    es_block_append(
        &blocks, &id, 1,
        &(struct es_block_view){.count = 5, .is_group = true, .messages = buf_span(&messages)});
    switch_on_forward(&fake.frontd, 1, &(struct bus_message){.body.bytes = buf_span(&blocks)});
    fake_turn(10);
}

TEST(messages_for_members_that_have_left_wait_separately_and_drops_are_counted)
{
    struct conn *conn CLOSED_BY(fake_close) = fake_conn();
    fake.neighbours[1].is_up = true;
    fake_route("waits")->is_waiting = true;
    fake_route_group(fake_route("a"), "g", false, 1, far_ids, 1);
    (void) fake_route("nobody");
    forward_to_leaver(conn, "waits");
    forward_to_leaver(conn, "a");
    ck_assert_uint_eq(forwarded_to(far_ids[0]), 5);
    forward_to_leaver(conn, "nobody");
    ck_assert_uint_eq(fake.exchange.counts.dropped, 5);
    fake_turn(2 * ROUTE_LEASE_MS);
    ck_assert_uint_eq(fake.exchange.counts.dropped, 10);
}

TEST(messages_for_a_waiting_member_that_has_left_go_to_another_frontd)
{
    struct conn *conn CLOSED_BY(fake_close) = fake_conn();
    struct buf messages CLOSED_BY(buf_release) = {0};
    struct buf blocks CLOSED_BY(buf_release) = {0};
    struct fake_options options = {.number = 1, .group = "g", .policy = SUBSCRIPTION_WAIT};
    struct subscription *member = fake_subscribe(conn, options);
    uint64_t id = subscription_id(member);
    struct fake_route *route = fake_route("a");
    options.number = 2;
    options.matcher = "other";
    (void) fake_subscribe(conn, options); /* in the same group, but not for this topic */
    fake.neighbours[1].is_up = true;
    fake_route_group(route, "g", false, 1, far_ids, 1);
    route->is_waiting = true;
    subscription_cancel(member);
    fake_messages(&messages, "a", 5, 10);
    es_block_append(
        &blocks, &id, 1,
        &(struct es_block_view){.count = 5, .is_group = true, .messages = buf_span(&messages)});
    switch_on_forward(&fake.frontd, 1, &(struct bus_message){.body.bytes = buf_span(&blocks)});
    fake_turn(10);
    route->is_waiting = false;
    fake_turn(10);
    ck_assert_uint_eq(forwarded_to(far_ids[0]), 5);
    ck_assert_uint_eq(fake.exchange.counts.delivered, 0);
}

TEST(a_waiting_group_spreads_over_frontds_and_leaves_out_slow_members)
{
    struct conn *publisher CLOSED_BY(fake_close) = fake_conn();
    struct conn *near CLOSED_BY(fake_close) = fake_conn();
    struct subscription *member = fake_subscribe(
        near, (struct fake_options){.number = 1, .group = "g", .policy = SUBSCRIPTION_WAIT});
    uint64_t id = subscription_id(member);
    struct fake_route *route = fake_route("a");
    fake.neighbours[1].is_up = true;
    fake_route_group(route, "g", false, -1, &id, 1);
    fake_route_group(route, "g", false, 1, far_ids, 2);
    ck_assert_int_eq(publish(publisher), 0);
    ck_assert_uint_ge(forwarded_to(far_ids[0]), 33);
    ck_assert_uint_ge(forwarded_to(far_ids[1]), 33);
    ck_assert_uint_ge(fake.exchange.counts.delivered, 33);
    stall(near, member);
    echo_load();
    buf_reset(&fake.neighbours[1].forwards);
    ck_assert_int_eq(publish(publisher), 0);
    ck_assert_int_eq(publish(publisher), 0);
    ck_assert_uint_eq(forwarded_to(far_ids[1]), 200);
}
