/* EsPublish: batches of messages, waiting frames and refusals. */
#include <string.h>

#include "common/base/err.h"
#include "common/wire/pb.h"
#include "tests/unit/frontd/topics/switch/fake.h"

extern session_handler_fn handle_es_publish;

struct fixture {
    struct conn *publisher;
    struct conn *reader;
    struct subscription *subscription;
    uint64_t id;
    struct buf frame;
    struct fake_received got;
};

static void open_all(struct fixture *self)
{
    *self = (struct fixture){0};
    self->publisher = fake_conn();
    self->reader = fake_conn();
    self->subscription = fake_subscribe(self->reader, (struct fake_options){.number = 1});
    self->id = subscription_id(self->subscription);
}

static void close_all(struct fixture *self)
{
    buf_release(&self->frame);
    buf_release(&self->got.payloads);
    fake_close(&self->publisher);
    fake_close(&self->reader);
}

static const char *received(struct fixture *self)
{
    fake_receive(self->reader, &self->got);
    return buf_text(&self->got.payloads);
}

TEST(consecutive_messages_with_one_topic_are_one_lookup_and_one_frame)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route_plain(fake_route("a"), -1, &f.id, 1);
    fake_messages(&f.frame, "a", 512, 16);
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    ck_assert_uint_eq(fake.lookups, 1);
    (void) received(&f);
    ck_assert_uint_eq(f.got.messages, 512);
    ck_assert_uint_eq(f.got.frames, 1);
    ck_assert_uint_eq(fake.exchange.counts.published, 512);
    ck_assert_uint_eq(f.publisher->sends, 0);
}

TEST(topics_with_the_same_subscription_share_a_frame)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route_plain(fake_route("a"), -1, &f.id, 1);
    fake_route_plain(fake_route("b"), -1, &f.id, 1);
    (void) fake_route("nobody");
    fake_message(&f.frame, "a", "1");
    fake_message(&f.frame, "b", "2");
    fake_message(&f.frame, "a", "3");
    fake_message(&f.frame, "nobody", "4");
    fake_message(&f.frame, "b", "5");
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    ck_assert_str_eq(received(&f), "1235");
    ck_assert_uint_eq(f.got.frames, 2);
    ck_assert_uint_eq(fake.exchange.counts.unmatched, 1);
}

TEST(a_receipt_tells_how_many_each_message_matched)
{
    struct fixture f CLOSED_BY(close_all);
    struct frame_view view;
    struct pb_field field;
    open_all(&f);
    uint64_t none[] = {1, 2};
    fake_route_plain(fake_route("a"), -1, &f.id, 1);
    fake_route_plain(fake_route("two"), -1, none, 2);
    fake_route("many")->route.entities = 300;
    (void) fake_route("nobody");
    fake_message(&f.frame, "a", "1");
    fake_message(&f.frame, "two", "2");
    fake_message(&f.frame, "two", "3");
    fake_message(&f.frame, "nobody", "4");
    fake_message(&f.frame, "many", "5");
    ck_assert_int_eq(fake_publish(f.publisher, 77, &f.frame), 0);
    ck_assert(fake_frame(f.publisher, &view));
    ck_assert_uint_eq(view.field, RAILGUN__FRAME__BODY_ES_PUBLISH_OK);
    ck_assert_uint_eq(view.corr, 77);
    ck_assert_int_eq(pb_next(&view.body, &field), 1);
    ck_assert(span_equal(field.bytes, span_make("\x01\x02\x02\x00\xac\x02", 6)));
    ck_assert_uint_eq(view.body.size, 0);
    /* a frame without messages */
    buf_reset(&f.frame);
    ck_assert_int_eq(fake_publish(f.publisher, 78, &f.frame), 0);
    ck_assert(fake_frame(f.publisher, &view));
    ck_assert_uint_eq(view.body.size, 0);
}

/* Publish a frame with three messages, to "known", "late" and "later". The last two topics have no
 * route yet. */
static void publish_late(struct fixture *f, uint64_t corr, struct fake_route **late,
                         struct fake_route **later)
{
    *late = fake_route("late");
    *later = fake_route("later");
    fake_route_plain(*late, -1, &f->id, 1);
    fake_route_plain(*later, -1, &f->id, 1);
    fake_route_plain(fake_route("known"), -1, &f->id, 1);
    (*late)->is_waiting = true;
    (*later)->is_waiting = true;
    fake_message(&f->frame, "known", "1");
    fake_message(&f->frame, "late", "2");
    fake_message(&f->frame, "later", "3");
    ck_assert_int_eq(fake_publish(f->publisher, corr, &f->frame), 0);
    buf_reset(&f->frame);
    fake_message(&f->frame, "known", "4");
    ck_assert_int_eq(fake_publish(f->publisher, 0, &f->frame), 0);
    ck_assert_str_eq(received(f), "");
    ck_assert_uint_gt(inlets_waiting_bytes(fake.frontd.inlets), 0);
}

static void routes_came(void)
{
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
}

TEST(a_frame_is_published_up_to_the_first_topic_without_a_route)
{
    struct fixture f CLOSED_BY(close_all);
    struct fake_route *late = NULL;
    struct fake_route *later = NULL;
    open_all(&f);
    publish_late(&f, 0, &late, &later);
    unsigned before = fake.lookups;
    routes_came();
    /* Two topics of the frame have no route. Only the first one is looked up, and gets no
     * answer. */
    ck_assert_uint_eq(fake.lookups, before + 1);
    late->is_waiting = false;
    routes_came();
    ck_assert_str_eq(received(&f), "12");
    ck_assert_uint_eq(fake.exchange.counts.published, 2);
    /* the route was removed from the cache, because it is no longer needed */
    late->is_waiting = true;
    later->is_waiting = false;
    routes_came();
    ck_assert_str_eq(received(&f), "1234");
    ck_assert_uint_eq(fake.exchange.counts.published, 4);
    ck_assert_uint_eq(inlets_waiting_bytes(fake.frontd.inlets), 0);
}

TEST(a_frame_with_a_receipt_is_published_as_a_whole)
{
    struct fixture f CLOSED_BY(close_all);
    struct frame_view view;
    struct fake_route *late = NULL;
    struct fake_route *later = NULL;
    open_all(&f);
    publish_late(&f, 7, &late, &later);
    late->is_waiting = false;
    routes_came();
    ck_assert_str_eq(received(&f), "");
    later->is_waiting = false;
    routes_came();
    ck_assert_str_eq(received(&f), "1234");
    ck_assert(fake_frame(f.publisher, &view));
    ck_assert_uint_eq(view.field, RAILGUN__FRAME__BODY_ES_PUBLISH_OK);
}

TEST(the_rest_of_a_frame_that_waits_too_long_is_refused)
{
    struct fixture f CLOSED_BY(close_all);
    struct fake_route *late = NULL;
    struct fake_route *later = NULL;
    open_all(&f);
    publish_late(&f, 0, &late, &later);
    late->is_waiting = false;
    routes_came();
    fake_turn(10100);
    ck_assert_str_eq(received(&f), "12");
    ck_assert_uint_eq(fake.exchange.counts.published, 4);
    ck_assert_uint_eq(fake.exchange.counts.refused, 2); /* the next frame is refused, too */
}

/* A publisher that is faster than its lookups is slowed down. */
TEST(frames_may_wait_while_earlier_ones_make_progress)
{
    struct fixture f CLOSED_BY(close_all);
    struct fake_route *routes[8];
    char topic[8][8];
    open_all(&f);
    for (unsigned i = 0; i < 8; i++) {
        (void) snprintf(topic[i], sizeof(topic[i]), "t%u", i);
        routes[i] = fake_route(topic[i]);
        fake_route_plain(routes[i], -1, &f.id, 1);
        routes[i]->is_waiting = true;
        buf_reset(&f.frame);
        fake_message(&f.frame, topic[i], "x");
        ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    }
    for (unsigned i = 0; i < 8; i++) {
        fake_turn(9000);
        routes[i]->is_waiting = false;
        routes_came();
    }
    ck_assert_str_eq(received(&f), "xxxxxxxx");
    ck_assert_uint_eq(fake.exchange.counts.refused, 0);
}

TEST(frames_after_a_waiting_one_are_looked_up_together)
{
    enum { FRAMES = 10 };
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    struct fake_route *late = fake_route("late");
    fake_route_plain(late, -1, &f.id, 1);
    late->is_waiting = true;
    fake_message(&f.frame, "late", "x");
    for (int i = 0; i < FRAMES; i++) {
        ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    }
    routes_came();
    ck_assert_uint_eq(fake.looked_up, FRAMES - 1);
    routes_came(); /* another call has no effect */
    ck_assert_uint_eq(fake.looked_up, FRAMES - 1);
    late->is_waiting = false;
    routes_came();
    ck_assert_str_eq(received(&f), "xxxxxxxxxx");
}

TEST(a_frame_that_waits_too_long_is_refused)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route("late")->is_waiting = true;
    fake_route_plain(fake_route("known"), -1, &f.id, 1);
    fake_message(&f.frame, "late", "1");
    fake_message(&f.frame, "known", "2");
    ck_assert_int_eq(fake_publish(f.publisher, 5, &f.frame), 0);
    buf_reset(&f.frame);
    fake_turn(5000);
    fake_message(&f.frame, "known", "3");
    ck_assert_int_eq(fake_publish(f.publisher, 6, &f.frame), 0);
    fake_turn(4999);
    struct frame_view view;
    ck_assert(!fake_frame(f.publisher, &view));
    fake_turn(100);
    fake_expect_error(f.publisher, 5, ERR_NO_QUORUM, "routerd is not reachable");
    ck_assert_uint_eq(fake.exchange.counts.refused, 2);
    fake_turn(1);
    ck_assert_str_eq(received(&f), "3");
}

TEST(frames_that_wait_when_their_connection_closes_count_as_refused)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route("late")->is_waiting = true;
    fake_message(&f.frame, "late", "1");
    fake_message(&f.frame, "late", "2");
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    fake_close(&f.publisher);
    ck_assert_uint_eq(fake.exchange.counts.refused, 2);
    ck_assert_uint_eq(inlets_waiting_bytes(fake.frontd.inlets), 0);
    f.publisher = fake_conn();
}

TEST(a_connection_with_too_many_waiting_bytes_is_not_read)
{
    struct fixture f CLOSED_BY(close_all);
    unsigned taken = 0;
    open_all(&f);
    fake.settings.es_waiting_bytes_max = 100000;
    struct fake_route *late = fake_route("late");
    fake_route_plain(late, -1, &f.id, 1);
    late->is_waiting = true;
    fake_messages(&f.frame, "late", 100, 100);
    while (fake_publish(f.publisher, 0, &f.frame) == 0) {
        taken++;
        ck_assert_uint_lt(taken, 100);
    }
    ck_assert_uint_gt(taken, 5);
    ck_assert_uint_le(inlets_waiting_bytes(fake.frontd.inlets), 100000);
    ck_assert_uint_eq(f.publisher->retries, 0);
    late->is_waiting = false;
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
    ck_assert_uint_eq(f.publisher->retries, 1);
    (void) received(&f);
    ck_assert_uint_eq(f.got.messages, taken * 100);
}

TEST(waiting_bytes_are_limited_for_all_connections_together)
{
    struct fixture f;
    open_all(&f);
    fake.settings.es_waiting_total_bytes_max = 30000;
    struct fake_route *late = fake_route("late");
    fake_route_plain(late, -1, &f.id, 1);
    late->is_waiting = true;
    fake_messages(&f.frame, "late", 100, 100);
    struct conn *other = fake_conn();
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    ck_assert_int_eq(fake_publish(other, 0, &f.frame), 0);
    struct conn *third = fake_conn();
    ck_assert_int_eq(fake_publish(third, 0, &f.frame), ERR_AGAIN);
    late->is_waiting = false;
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
    ck_assert_uint_eq(third->retries, 1);
    ck_assert_int_eq(fake_publish(third, 0, &f.frame), 0);
    fake_close(&other);
    fake_close(&third);
    close_all(&f);
}

TEST(waiting_frames_of_a_session_are_spread_over_turns)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    struct fake_route *late = fake_route("late");
    fake_route_plain(late, -1, &f.id, 1);
    late->is_waiting = true;
    fake_message(&f.frame, "late", "x");
    for (unsigned i = 0; i < 100; i++) {
        ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    }
    late->is_waiting = false;
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
    (void) received(&f);
    ck_assert_uint_eq(f.got.messages, 64);
    fake_turn(0);
    (void) received(&f);
    ck_assert_uint_eq(f.got.messages, 100);
}

TEST(a_publisher_with_a_large_fanout_waits_for_the_next_turn)
{
    enum { COUNT = 64 };
    static struct conn *conns[COUNT];
    static uint64_t ids[COUNT];
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    for (unsigned i = 0; i < COUNT; i++) {
        conns[i] = fake_conn();
        ids[i] = subscription_id(fake_subscribe(conns[i], (struct fake_options){.number = 1}));
    }
    fake_route_plain(fake_route("a"), -1, ids, COUNT);
    fake_route_plain(fake_route("b"), -1, &f.id, 1);
    fake_messages(&f.frame, "a", 512, 100);
    /* Two frames of 54 KiB, each for 64 clients, are more than es_turn_bytes. */
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    buf_reset(&f.frame);
    fake_message(&f.frame, "b", "x");
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), ERR_AGAIN);
    struct conn *other = fake_conn();
    ck_assert_int_eq(fake_publish(other, 0, &f.frame), 0);
    fake_turn(0);
    fake_turn(0);
    ck_assert_uint_eq(f.publisher->retries, 1);
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    ck_assert_str_eq(received(&f), "xx");
    fake_close(&other);
    for (unsigned i = 0; i < COUNT; i++) {
        fake_close(&conns[i]);
    }
}

TEST(subscribers_of_a_small_run_share_one_copy)
{
    struct fixture f CLOSED_BY(close_all);
    uint64_t ids[3];
    struct conn *conns[3];
    open_all(&f);
    for (unsigned i = 0; i < 3; i++) {
        conns[i] = fake_conn();
        conns[i]->is_stalled = true;
        ids[i] = subscription_id(fake_subscribe(conns[i], (struct fake_options){.number = 1}));
    }
    fake_route_plain(fake_route("a"), -1, ids, 3);
    fake_messages(&f.frame, "a", 100, 100);
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    ck_assert_uint_eq(conns[0]->held_count, 1);
    ck_assert_ptr_eq(conns[0]->held[0], conns[2]->held[0]);
    for (unsigned i = 0; i < 3; i++) {
        fake_close(&conns[i]);
    }
}

TEST(a_frame_with_a_bad_message_and_a_receipt_is_refused)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route_plain(fake_route("a"), -1, &f.id, 1);
    fake_message(&f.frame, "a", "1");
    fake_message(&f.frame, "a", "2");
    fake_message(&f.frame, "a..b", "3");
    fake_message(&f.frame, "a", "4");
    ck_assert_int_eq(fake_publish(f.publisher, 9, &f.frame), FRAME_ANSWERED);
    struct frame_view view;
    ck_assert(fake_frame(f.publisher, &view));
    f.publisher->out_read = 0;
    fake_expect_error(f.publisher, 9, ERR_BAD_REQUEST, "message 2: topic: empty word");
    ck_assert_str_eq(received(&f), "");
    ck_assert_uint_eq(fake.exchange.counts.refused, 4);
}

TEST(without_a_receipt_only_bad_messages_are_refused)
{
    struct fixture f CLOSED_BY(close_all);
    char long_topic[300];
    open_all(&f);
    memset(long_topic, 'a', sizeof(long_topic));
    long_topic[299] = '\0';
    fake_route_plain(fake_route("a"), -1, &f.id, 1);
    fake_route("wide")->route.error = ERR_QUOTA;
    fake.settings.record_bytes_max = 1000;
    fake_message(&f.frame, "a..b", "0");
    fake_message(&f.frame, "a", "1");
    fake_message(&f.frame, "a..b", "2");
    fake_message(&f.frame, "a..b", "3");
    fake_message(&f.frame, "a", "4");
    fake_message(&f.frame, long_topic, "5");
    fake_message(&f.frame, "a.", "6");
    fake_message(&f.frame, "wide", "7");
    fake_messages(&f.frame, "a", 1, 2000);
    fake_message(&f.frame, "a", "8");
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    ck_assert_str_eq(received(&f), "148");
    ck_assert_uint_eq(fake.exchange.counts.refused, 7);
    ck_assert_uint_eq(fake.exchange.counts.published, 10);
}

TEST(an_error_names_the_limit)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route("wide")->route.error = ERR_QUOTA;
    fake_message(&f.frame, "wide", "7");
    ck_assert_int_eq(fake_publish(f.publisher, 1, &f.frame), FRAME_ANSWERED);
    fake_expect_error(f.publisher, 1, ERR_QUOTA, "message 0: the message has too many receivers");
}

TEST(clients_may_not_set_reply_to)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route_plain(fake_route("a"), -1, &f.id, 1);
    struct buf message CLOSED_BY(buf_release) = {0};
    pb_append_bytes(&message, 1, span_of("a"));
    pb_append_bytes(&message, 5, span_of("forged"));
    fake_message(&f.frame, "a", "1");
    pb_append_bytes(&f.frame, 15, buf_span(&message));
    ck_assert_int_eq(fake_publish(f.publisher, 1, &f.frame), FRAME_ANSWERED);
    fake_expect_error(f.publisher, 1, ERR_BAD_REQUEST,
                      "message 1: reply_to: clients may only set '>' and a topic");
}

TEST(a_malformed_frame_closes_the_connection_even_after_waiting)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    struct fake_route *late = fake_route("late");
    late->is_waiting = true;
    fake_message(&f.frame, "late", "1");
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    buf_append(&f.frame, span_make("\x7a\x05", 2));
    ck_assert_int_eq(fake_publish(f.reader, 0, &f.frame), ERR_PROTOCOL);
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    buf_reset(&f.frame);
    fake_message(&f.frame, "late", "behind");
    ck_assert_int_eq(fake_publish(f.publisher, 0, &f.frame), 0);
    late->is_waiting = false;
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
    ck_assert_int_eq(f.publisher->failed, ERR_PROTOCOL);
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
    /* only the first message, which was valid */
    ck_assert_uint_eq(fake.exchange.counts.published, 1);
}

TEST(a_neighbour_without_room_makes_the_publisher_wait)
{
    struct fixture f CLOSED_BY(close_all);
    uint64_t far = 99;
    open_all(&f);
    fake.neighbours[2].is_up = true;
    fake.neighbours[2].is_full = true;
    struct fake_route *route = fake_route("a");
    fake_route_plain(route, -1, &f.id, 1);
    fake_route_plain(route, 2, &far, 1);
    fake_message(&f.frame, "a", "1");
    ck_assert_int_eq(fake_publish(f.publisher, 5, &f.frame), 0);
    ck_assert_str_eq(received(&f), "");
    fake.neighbours[2].is_full = false;
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
    ck_assert_str_eq(received(&f), "1");
    ck_assert_uint_gt(fake.neighbours[2].forwards.size, 0);
    fake.neighbours[2].is_full = true;
    ck_assert_int_eq(fake_publish(f.publisher, 6, &f.frame), 0);
    struct frame_view view;
    ck_assert(fake_frame(f.publisher, &view));
    fake_turn(10100);
    fake_expect_error(f.publisher, 6, ERR_OVERLOADED, "another frontd accepts no more messages");
}

TEST(an_unknown_exchange_is_refused_once_the_catalogue_is_known)
{
    struct fixture f CLOSED_BY(close_all);
    open_all(&f);
    fake_route_plain(fake_route("a"), -1, &f.id, 1);
    fake_message(&f.frame, "a", "1");
    fake.exchange_error = ERR_NOT_FOUND;
    ck_assert_int_eq(fake_publish(f.publisher, 5, &f.frame), FRAME_ANSWERED);
    fake_expect_error(f.publisher, 5, ERR_NOT_FOUND, "no such exchange");
    fake.exchange_error = ERR_AGAIN;
    ck_assert_int_eq(fake_publish(f.publisher, 6, &f.frame), 0);
    fake.exchange_error = 0;
    inlets_progress(fake.frontd.inlets);
    fake_turn(0);
    ck_assert_str_eq(received(&f), "1");
}
