/* frontd repeats its requests to logd and raftd after temporary faults, and keeps their order. The
 * test gives the answers of both daemons. @rooms frontd/base frontd/rgp */
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "common/wire/mode.h"
#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/front_lib.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name
#define BUS(name)  RAILGUN__BUS_TYPE__BUS_##name

static void send_body(struct client *client, uint64_t corr, uint32_t field, struct span body)
{
    LOCAL_BUF(frame);
    frame_append(&frame, 0, corr, field, body);
    client_send_bytes(client, buf_span(&frame));
}

static void expect(struct client *client, uint32_t field, uint64_t corr)
{
    Railgun__Frame *frame = client_expect(client, field, corr);
    SCAN_FREE(&frame);
}

static void purge(struct client *client, uint64_t corr)
{
    LOCAL_BUF(body);
    send_body(client, corr, BODY(PURGE), VIEW_WRITE(&body, purge, .stream = span_of("orders")));
}

/* Such changes are pipelined. */
static void set_floor(struct client *client, uint64_t corr)
{
    LOCAL_BUF(body);
    send_body(client, corr, BODY(GROUP_CONTROL),
              VIEW_WRITE(&body, group_control, .stream = span_of("orders"),
                         .group = span_of("billing"), .op = RAILGUN__GROUP_CONTROL__OP__SET_FLOOR));
}

static void pause_group(struct client *client, uint64_t corr)
{
    LOCAL_BUF(body);
    send_body(client, corr, BODY(GROUP_CONTROL),
              VIEW_WRITE(&body, group_control, .stream = span_of("orders"),
                         .group = span_of("billing"), .op = RAILGUN__GROUP_CONTROL__OP__PAUSE));
}

static void delete_group(struct client *client, uint64_t corr)
{
    LOCAL_BUF(body);
    send_body(client, corr, BODY(DELETE),
              VIEW_WRITE(&body, delete, .kind = RAILGUN__KIND__KIND_GROUP,
                         .name = span_of("orders"), .group = span_of("billing")));
}

/* Returns when frontd has handled the client's earlier frames. */
static void ping(struct client *client)
{
    send_body(client, 999, BODY(PING), (struct span){0});
    expect(client, BODY(PONG), 999);
}

/* The answer to the Ensure shows that frontd knows the level. */
static void begin(struct client *client, uint32_t level)
{
    LOCAL_BUF(body);
    front_set_level(client->front, level);
    send_body(
        client, 998, BODY(ENSURE),
        VIEW_WRITE(&body, ensure, .kind = RAILGUN__KIND__KIND_STREAM, .name = span_of("other")));
    expect(client, BODY(ENSURE_OK), 998);
    client->front->logd.is_manual = true;
    client->front->raftd.is_manual = true;
}

/* Wait for the daemon's request with this index, which must have this type. */
static struct fake_request asked(struct fake *daemon, unsigned index, uint16_t type)
{
    FRONT_UNTIL(daemon->front, daemon->asked_count > index);
    ck_assert_uint_eq(daemon->asked[index].type, type);
    return daemon->asked[index];
}

static void answer(struct fake *daemon, unsigned index, uint16_t type, int status)
{
    uint64_t ticket = asked(daemon, index, type).ticket;
    ck_assert_int_eq(status != 0 ? bus_reply_error(daemon->bus, ticket, status, "fake")
                                 : bus_reply(daemon->bus, ticket, &(struct bus_outgoing){0}),
                     0);
}

static void restart(struct fake *daemon)
{
    fake_stop(daemon);
    fake_start(daemon->front, daemon, daemon->name);
}

TEST_WITH(client, a_change_without_an_answer_is_sent_again_with_its_stamp)
{
    struct fake *logd = &client->front->logd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    purge(client, 1);
    struct fake_request first = asked(logd, 0, BUS(LOG_PURGE));
    restart(logd);
    struct fake_request second = asked(logd, 1, BUS(LOG_PURGE));
    ck_assert(first.expires && second.expires && !first.stamp.again && second.stamp.again);
    ck_assert_uint_ne(first.stamp.origin, 0);
    ck_assert_uint_eq(second.stamp.origin, first.stamp.origin);
    ck_assert_uint_eq(second.stamp.number, first.stamp.number);
    ck_assert_uint_eq(second.stamp.oldest, first.stamp.number);
    answer(logd, 1, BUS(LOG_PURGE), 0);
    expect(client, BODY(PURGE_OK), 1);
}

TEST_WITH(client, at_level_6_only_a_harmless_request_is_sent_again)
{
    struct fake *logd = &client->front->logd;
    begin(client, CLUSTER_LEVEL_SIX);
    set_floor(client, 1);
    pause_group(client, 2);
    ck_assert_uint_eq(asked(logd, 1, BUS(LOG_GROUP_CONTROL)).stamp.origin, 0);
    restart(logd);
    client_expect_error(client, 1, -ERR_TIMEOUT);
    answer(logd, 2, BUS(LOG_GROUP_CONTROL), 0);
    expect(client, BODY(GROUP_CONTROL_OK), 2);
}

TEST_WITH(client, the_stamp_of_a_client_is_removed)
{
    LOCAL_BUF(body);
    begin(client, CLUSTER_LEVEL_SIX);
    VIEW_WRITE(&body, purge, .stream = span_of("orders"));
    stamp_append(&body, &(struct stamp){.origin = 7, .number = 1});
    send_body(client, 1, BODY(PURGE), buf_span(&body));
    ck_assert_uint_eq(asked(&client->front->logd, 0, BUS(LOG_PURGE)).stamp.origin, 0);
}

TEST_WITH(client, publishes_to_one_replica_keep_their_order_while_logd_stops_and_starts)
{
    struct fake *logd = &client->front->logd;
    struct client other;
    client_open(&other, client->front);
    begin(client, CLUSTER_LEVEL_SEVEN);
    client_publish(client, "orders", 1, 1, 10);
    (void) asked(logd, 0, BUS(LOG_PUBLISH));
    client_publish(&other, "orders", 2, 2, 10);
    (void) asked(logd, 1, BUS(LOG_PUBLISH));
    answer(logd, 0, BUS(LOG_PUBLISH), ERR_GOING_AWAY);
    fake_stop(logd);
    client_publish(client, "orders", 3, 3, 10);
    ping(client);
    unsigned before = logd->asked_count;
    fake_start(client->front, logd, "logd-0");
    for (unsigned i = 0; i < 3; i++) {
        answer(logd, before + i, BUS(LOG_PUBLISH), 0);
        ck_assert_uint_eq(logd->asked[before + i].number, logd->asked[0].number + i);
    }
    expect(client, BODY(PUBLISH_OK), 1);
    expect(&other, BODY(PUBLISH_OK), 2);
    expect(client, BODY(PUBLISH_OK), 3);
    client_close(&other);
}

TEST_WITH(client, a_purge_holds_back_only_the_publishes_of_its_connection)
{
    struct fake *logd = &client->front->logd;
    struct client other;
    client_open(&other, client->front);
    begin(client, CLUSTER_LEVEL_SEVEN);
    purge(client, 1);
    client_publish(client, "orders", 2, 1, 10);
    ping(client);
    client_publish(&other, "orders", 3, 2, 10);
    struct fake_request passing = asked(logd, 1, BUS(LOG_PUBLISH));
    answer(logd, 0, BUS(LOG_PURGE), ERR_OVERLOADED);
    answer(logd, 2, BUS(LOG_PURGE), 0);
    struct fake_request held = asked(logd, 3, BUS(LOG_PUBLISH));
    ck_assert_uint_lt(held.body_size, passing.body_size);
    ck_assert_uint_gt(held.number, passing.number);
    restart(logd); /* the numbers must rise in the next session, too */
    ck_assert_uint_eq(asked(logd, 4, BUS(LOG_PUBLISH)).number, passing.number);
    ck_assert_uint_eq(asked(logd, 5, BUS(LOG_PUBLISH)).number, held.number);
    expect(client, BODY(PURGE_OK), 1);
    client_close(&other);
}

TEST_WITH(client, purges_that_expire_in_the_line_are_never_sent_and_free_no_later_publish)
{
    struct fake *logd = &client->front->logd;
    LOCAL_BUF(body);
    LOCAL_BUF(frames);
    begin(client, CLUSTER_LEVEL_SEVEN);
    purge(client, 1);
    (void) asked(logd, 0, BUS(LOG_PURGE));
    VIEW_WRITE(&body, purge, .stream = span_of("orders"));
    for (uint64_t corr = 2; corr <= 4; corr++) {
        frame_append_timed(&frames, 0, corr, 100, BODY(PURGE), buf_span(&body));
    }
    client_send_bytes(client, buf_span(&frames));
    client_publish(client, "orders", 5, 1, 10);
    for (uint64_t corr = 2; corr <= 4; corr++) {
        client_expect_error(client, corr, -ERR_NO_QUORUM);
    }
    ping(client);
    ck_assert_uint_eq(logd->asked_count, 1);
    answer(logd, 0, BUS(LOG_PURGE), 0);
    (void) asked(logd, 1, BUS(LOG_PUBLISH));
}

TEST_WITH(client, refused_changes_are_repeated_in_their_order)
{
    struct fake *logd = &client->front->logd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    set_floor(client, 1);
    set_floor(client, 2);
    answer(logd, 1, BUS(LOG_GROUP_CONTROL), ERR_OVERLOADED);
    answer(logd, 0, BUS(LOG_GROUP_CONTROL), ERR_OVERLOADED);
    for (unsigned i = 0; i < 2; i++) {
        struct stamp stamp = asked(logd, 2 + i, BUS(LOG_GROUP_CONTROL)).stamp;
        ck_assert(stamp.number == logd->asked[i].stamp.number && !stamp.again);
        answer(logd, 2 + i, BUS(LOG_GROUP_CONTROL), 0);
        expect(client, BODY(GROUP_CONTROL_OK), 1 + i);
    }
}

TEST_WITH(client, a_refused_change_is_not_repeated_after_a_later_one_has_acted)
{
    struct fake *logd = &client->front->logd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    set_floor(client, 1);
    set_floor(client, 2);
    (void) asked(logd, 1, BUS(LOG_GROUP_CONTROL));
    answer(logd, 0, BUS(LOG_GROUP_CONTROL), ERR_OVERLOADED);
    answer(logd, 1, BUS(LOG_GROUP_CONTROL), 0);
    expect(client, BODY(GROUP_CONTROL_OK), 2);
    client_expect_error(client, 1, -ERR_OVERLOADED);
    ck_assert_uint_eq(logd->asked_count, 2);
}

TEST_WITH(client, a_refusal_does_not_hide_that_an_earlier_attempt_may_have_acted)
{
    struct fake *logd = &client->front->logd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    purge(client, 1);
    answer(logd, 0, BUS(LOG_PURGE), ERR_NO_QUORUM);
    client_expect_error(client, 1, -ERR_NO_QUORUM);
    purge(client, 2);
    (void) asked(logd, 1, BUS(LOG_PURGE));
    restart(logd);
    answer(logd, 2, BUS(LOG_PURGE), ERR_NO_QUORUM);
    client_expect_error(client, 2, -ERR_TIMEOUT);
}

TEST_WITH(client, only_the_publishes_of_a_closed_connection_are_repeated)
{
    struct front *front = client->front;
    struct client other;
    client_open(&other, front);
    begin(client, CLUSTER_LEVEL_SEVEN);
    client_publish(&other, "orders", 1, 1, 10);
    pause_group(&other, 2);
    client_publish(&other, "orders", 3, 1, 10); /* it waits for the pause */
    (void) asked(&front->logd, 1, BUS(LOG_GROUP_CONTROL));
    ck_assert_int_eq(shutdown(other.fd, SHUT_WR), 0);
    client_expect_end(&other);
    client_close(&other);
    ping(client);
    restart(&front->logd);
    (void) asked(&front->logd, 2, BUS(LOG_PUBLISH));
    (void) asked(&front->logd, 3, BUS(LOG_PUBLISH));
    purge(client, 4);
    (void) asked(&front->logd, 4, BUS(LOG_PURGE));
}

TEST_WITH(client, a_change_of_the_catalogue_outlasts_an_election_and_a_restart)
{
    struct fake *raftd = &client->front->raftd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    delete_group(client, 1);
    answer(raftd, 0, BUS(CATALOG_DELETE), ERR_NOT_LEADER);
    ck_assert(!asked(raftd, 1, BUS(CATALOG_DELETE)).stamp.again);
    restart(raftd);
    struct stamp last = asked(raftd, 2, BUS(CATALOG_DELETE)).stamp;
    ck_assert(last.again && last.number == raftd->asked[0].stamp.number);
    answer(raftd, 2, BUS(CATALOG_DELETE), 0);
    expect(client, BODY(DELETE_OK), 1);
}

static void delete_stream(struct client *client, uint64_t corr, const char *name)
{
    LOCAL_BUF(body);
    send_body(client, corr, BODY(DELETE),
              VIEW_WRITE(&body, delete, .kind = RAILGUN__KIND__KIND_STREAM, .name = span_of(name)));
}

TEST_WITH(client, a_change_of_the_catalogue_waits_for_an_earlier_one_of_the_same_object)
{
    struct fake *raftd = &client->front->raftd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    delete_stream(client, 1, "same");
    delete_stream(client, 2, "same");
    ping(client);
    answer(raftd, 0, BUS(CATALOG_DELETE), ERR_TIMEOUT);
    ck_assert_uint_eq(asked(raftd, 1, BUS(CATALOG_DELETE)).stamp.number,
                      raftd->asked[0].stamp.number);
    answer(raftd, 1, BUS(CATALOG_DELETE), 0);
    expect(client, BODY(DELETE_OK), 1);
    answer(raftd, 2, BUS(CATALOG_DELETE), 0);
    expect(client, BODY(DELETE_OK), 2);
}

static void delete_orders(struct client *client, uint64_t corr)
{
    delete_stream(client, corr, "orders");
}

TEST_WITH(client, a_change_of_a_group_or_its_stream_waits_for_an_earlier_one_of_either)
{
    void (*const pairs[][2])(struct client *, uint64_t) = {
        {delete_group, delete_group}, {delete_group, delete_orders}, {delete_orders, delete_group}};
    struct fake *raftd = &client->front->raftd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    for (unsigned i = 0; i < 3; i++) {
        pairs[i][0](client, 1);
        pairs[i][1](client, 2);
        ping(client);
        answer(raftd, 3 * i, BUS(CATALOG_DELETE), ERR_TIMEOUT);
        ck_assert(asked(raftd, 3 * i + 1, BUS(CATALOG_DELETE)).stamp.again);
        answer(raftd, 3 * i + 1, BUS(CATALOG_DELETE), 0);
        expect(client, BODY(DELETE_OK), 1);
        answer(raftd, 3 * i + 2, BUS(CATALOG_DELETE), 0);
        expect(client, BODY(DELETE_OK), 2);
    }
}

/* Answer a deletion with the revision that the catalogue gets next. */
static void answer_deletion(struct fake *raftd, unsigned index)
{
    LOCAL_BUF(meta);
    bus_answer(raftd->bus, asked(raftd, index, BUS(CATALOG_DELETE)).ticket, BUS(CATALOG_DELETE),
               VIEW_WRITE(&meta, delete_ok, .revision = raftd->front->revision + 1));
}

static void expect_deleted(struct client *client, uint64_t corr, size_t unconfirmed)
{
    Railgun__Frame *frame = client_expect(client, BODY(DELETE_OK), corr);
    ck_assert_uint_eq(frame->delete_ok->n_unconfirmed, unconfirmed);
    SCAN_FREE(&frame);
}

TEST_WITH(client, changes_share_a_confirmation_only_if_its_revision_has_them)
{
    struct front *front = client->front;
    begin(client, CLUSTER_LEVEL_SEVEN);
    front->hold_seen = true;
    delete_stream(client, 1, "first");
    delete_stream(client, 2, "second");
    delete_stream(client, 3, "third");
    (void) asked(&front->raftd, 2, BUS(CATALOG_DELETE));
    answer_deletion(&front->raftd, 0);
    answer_deletion(&front->raftd, 1);
    front_add_stream(front, "one");
    answer_deletion(&front->raftd, 2);
    front_add_stream(front, "two");
    answer(&front->logd, 1, BUS(LOG_SEEN), 0);
    expect_deleted(client, 3, 0);
    answer(&front->logd, 0, BUS(LOG_SEEN), ERR_BAD_REQUEST);
    expect_deleted(client, 1, 1);
    expect_deleted(client, 2, 1);
    ck_assert_uint_eq(front->logd.asked_count, 2);
}

TEST_WITH(client, changes_that_share_a_confirmation_are_logged_before_a_later_change)
{
    struct front *front = client->front;
    begin(client, CLUSTER_LEVEL_SEVEN);
    front->hold_seen = true;
    delete_stream(client, 1, "first");
    delete_stream(client, 2, "second");
    delete_stream(client, 3, "third");
    (void) asked(&front->raftd, 2, BUS(CATALOG_DELETE));
    answer_deletion(&front->raftd, 0);
    answer_deletion(&front->raftd, 1);
    front_add_stream(front, "one");
    answer_deletion(&front->raftd, 2);
    front_add_stream(front, "two");
    ck_assert_uint_eq(front_wait_for_log(front, "stream=\"third\""), 1);
    ck_assert_uint_eq(front_count_in_log(front, "stream=\"first\""), 1);
    ck_assert_uint_eq(front_count_in_log(front, "stream=\"second\""), 1);
    answer(&front->logd, 0, BUS(LOG_SEEN), 0);
    answer(&front->logd, 1, BUS(LOG_SEEN), 0);
    for (uint64_t corr = 1; corr <= 3; corr++) {
        expect_deleted(client, corr, 0);
    }
    delete_stream(client, 4, "last");
    answer(&front->raftd, 3, BUS(CATALOG_DELETE), ERR_BAD_REQUEST);
    ck_assert_uint_eq(front_wait_for_log(front, "stream=\"last\""), 1);
    ck_assert_uint_eq(front_count_in_log(front, "stream=\"second\""), 1);
}

TEST_WITH(client, a_change_of_the_catalogue_is_repeated_after_a_later_one_of_another_object)
{
    struct fake *raftd = &client->front->raftd;
    begin(client, CLUSTER_LEVEL_SEVEN);
    delete_stream(client, 1, "first");
    delete_stream(client, 2, "second");
    (void) asked(raftd, 1, BUS(CATALOG_DELETE));
    answer(raftd, 0, BUS(CATALOG_DELETE), ERR_TIMEOUT);
    answer(raftd, 1, BUS(CATALOG_DELETE), 0);
    expect(client, BODY(DELETE_OK), 2);
    answer(raftd, 2, BUS(CATALOG_DELETE), 0);
    expect(client, BODY(DELETE_OK), 1);
}

TEST_WITH(client, a_superseded_change_is_refused_if_its_client_may_have_given_up)
{
    begin(client, CLUSTER_LEVEL_SEVEN);
    delete_group(client, 1);
    answer(&client->front->raftd, 0, BUS(CATALOG_DELETE), ERR_SUPERSEDED);
    client_expect_error(client, 1, -ERR_NO_QUORUM);
}

/* Its Ack has the corr 2, and is logd's first request. */
static void consume_and_ack(struct client *client)
{
    LOCAL_BUF(body);
    LOCAL_BUF(frame);
    client->front->member_token = 5;
    begin(client, CLUSTER_LEVEL_SEVEN);
    client_consume(client, 3, 1, "billing", 10, 1000);
    expect(client, BODY(CONSUME_OK), 1);
    frame_append(&frame, 3, 2, BODY(ACK), VIEW_WRITE(&body, ack, .sync = true));
    client_send_bytes(client, buf_span(&frame));
    (void) asked(&client->front->logd, 0, BUS(LOG_ACK));
}

static void expect_repeated_ack(struct client *client)
{
    answer(&client->front->logd, 1, BUS(LOG_ACK), 0);
    expect(client, BODY(ACK_OK), 2);
    ck_assert_uint_eq(client->front->seen.attaches, 2);
}

TEST_WITH(client, an_ack_that_a_former_leader_refuses_is_repeated_after_the_comeback)
{
    consume_and_ack(client);
    answer(&client->front->logd, 0, BUS(LOG_ACK), ERR_NOT_LEADER);
    expect_repeated_ack(client);
}

TEST_WITH(client, an_ack_that_a_former_leader_keeps_is_repeated_after_the_comeback)
{
    LOCAL_BUF(body);
    consume_and_ack(client);
    fake_event(&client->front->logd, BUS(LOG_CANCEL), client->front->seen.consumer,
               VIEW_WRITE(&body, cancel, .code = -ERR_NOT_LEADER), (struct span){0});
    expect_repeated_ack(client);
}

TEST_WITH(client, pipelined_changes_are_carried_out_although_their_connection_has_closed)
{
    struct front *front = client->front;
    struct client other;
    client_open(&other, front);
    begin(client, CLUSTER_LEVEL_SEVEN);
    pause_group(&other, 1);
    pause_group(&other, 2);
    ping(&other);
    ck_assert_int_eq(shutdown(other.fd, SHUT_WR), 0);
    client_expect_end(&other);
    client_close(&other);
    ping(client);
    answer(&front->logd, 0, BUS(LOG_GROUP_CONTROL), 0);
    (void) asked(&front->logd, 1, BUS(LOG_GROUP_CONTROL));
}

TEST_WITH(client, a_consumer_is_attached_after_the_earlier_changes_of_its_connection)
{
    struct front *front = client->front;
    begin(client, CLUSTER_LEVEL_SEVEN);
    pause_group(client, 1);
    client_consume(client, 3, 2, "billing", 10, 1000);
    ping(client);
    answer(&front->logd, 0, BUS(LOG_GROUP_CONTROL), ERR_OVERLOADED);
    (void) asked(&front->logd, 1, BUS(LOG_GROUP_CONTROL));
    ck_assert_uint_eq(front->seen.attaches, 0);
    answer(&front->logd, 1, BUS(LOG_GROUP_CONTROL), 0);
    expect(client, BODY(GROUP_CONTROL_OK), 1);
    expect(client, BODY(CONSUME_OK), 2);
}

TEST_WITH(client, the_transaction_of_a_consumer_is_repeated_after_its_comeback)
{
    LOCAL_BUF(body);
    LOCAL_BUF(frame);
    struct fake *logd = &client->front->logd;
    client->front->member_token = 5;
    begin(client, CLUSTER_LEVEL_SEVEN);
    client_consume(client, 3, 1, "billing", 10, 1000);
    expect(client, BODY(CONSUME_OK), 1);
    VIEW_WRITE(&body, txn, WITH_MESSAGE(ranges, offset_range, .first = 1, WITH(last, 1)));
    frame_append(&frame, 3, 2, BODY(TXN), buf_span(&body));
    client_send_bytes(client, buf_span(&frame));
    struct stamp first = asked(logd, 0, BUS(LOG_TXN)).stamp;
    restart(logd);
    struct stamp second = asked(logd, 1, BUS(LOG_TXN)).stamp;
    ck_assert_uint_eq(client->front->seen.attaches, 2);
    ck_assert(second.again && second.origin == first.origin && second.number == first.number);
    answer(logd, 1, BUS(LOG_TXN), 0);
    expect(client, BODY(TXN_OK), 2);
}
