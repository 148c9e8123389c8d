/* Requests about a stream with several replicas follow its leader. One fake logd plays all
 * leaders. */
#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/front_lib.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

enum { ORDERS = 1024 };

static void lead_stream(struct front *front, uint64_t log_group, uint64_t term, bool ended)
{
    struct buf leads CLOSED_BY(buf_release) = {0};
    size_t stream = pb_begin(&leads, LOG_LEADS__STREAMS);
    pb_append_varint(&leads, LOG_LEAD__LOG_GROUP, log_group);
    pb_append_varint(&leads, LOG_LEAD__TERM, term);
    pb_append_varint(&leads, LOG_LEAD__ENDED, ended);
    pb_end(&leads, stream);
    fake_event(&front->logd, RAILGUN__BUS_TYPE__BUS_LOG_LEADS, 0, buf_span(&leads),
               (struct span){0});
}

static void lead(struct front *front, uint64_t term, bool ended)
{
    lead_stream(front, ORDERS, term, ended);
}

static struct pb_field last_publish(const struct front *front, uint32_t number)
{
    struct span rest = buf_span(&front->seen.publish_meta);
    struct pb_field field;
    struct pb_field found = {0};
    while (pb_next(&rest, &field) == 1) {
        found = field.number == number ? field : found;
    }
    return found;
}

static void expect_stored(struct client *client, uint64_t corr)
{
    Railgun__Frame *frame = client_expect(client, BODY(PUBLISH_OK), corr);
    SCAN_FREE(&frame);
}

/* Give the stream "orders" three replicas. The answer to the Ensure shows that frontd knows of
 * it. */
static void replicate(struct client *client, uint64_t corr)
{
    Railgun__Ensure ensure = RAILGUN__ENSURE__INIT;
    char name[] = "other";
    front_replicate(client->front);
    ensure.has_kind = 1;
    ensure.kind = RAILGUN__KIND__KIND_STREAM;
    ensure.name = name;
    client_send(client, 0, corr, BODY(ENSURE), &ensure);
    Railgun__Frame *frame = client_expect(client, BODY(ENSURE_OK), corr);
    SCAN_FREE(&frame);
}

static void lose_logd(struct front *front)
{
    fake_stop(&front->logd);
    front->seen.ticket_count = 0;
    fake_start(front, &front->logd, "logd-0");
    FRONT_UNTIL(front, front->logd.link != NULL);
}

TEST_WITH(client, a_publish_waits_for_a_leader_and_names_its_term)
{
    struct front *front = client->front;
    replicate(client, 100);
    client_publish(client, "orders", 1, 1, 10);
    lead(front, 7, false);
    expect_stored(client, 1);
    ck_assert_uint_eq(front->seen.publishes, 1);
    ck_assert_uint_eq(last_publish(front, LOG_PUBLISH__TERM).value, 7);
    ck_assert_uint_eq(last_publish(front, LOG_PUBLISH__NUMBER).value, 1);
    ck_assert_uint_eq(last_publish(front, LOG_PUBLISH__OLDEST).value, 1);
    ck_assert_uint_ne(last_publish(front, LOG_PUBLISH__PRODUCER).value, 0);
}

/* The stream may get more replicas before the client sends the publish again. */
TEST_WITH(client, the_numbers_of_a_publish_are_stored_also_with_one_replica)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    struct buf body CLOSED_BY(buf_release) = {0};
    struct buf frame CLOSED_BY(buf_release) = {0};
    batch_fill(&batch, 1, 10);
    pb_append_bytes(&body, PUBLISH__STREAM, span_of("orders"));
    pb_append_bytes(&body, PUBLISH__BATCH, buf_span(&batch));
    pb_append_fixed64(&body, PUBLISH__PRODUCER, 77);
    pb_append_varint(&body, PUBLISH__NUMBER, 5);
    pb_append_varint(&body, PUBLISH__OLDEST, 4);
    frame_append(&frame, 0, 1, BODY(PUBLISH), buf_span(&body));
    client_send_bytes(client, buf_span(&frame));
    expect_stored(client, 1);
    ck_assert_uint_eq(last_publish(client->front, LOG_PUBLISH__PRODUCER).value, 77);
    ck_assert_uint_eq(last_publish(client->front, LOG_PUBLISH__NUMBER).value, 5);
    ck_assert_uint_eq(last_publish(client->front, LOG_PUBLISH__OLDEST).value, 4);
}

TEST_WITH(client, publishes_without_an_answer_are_sent_to_the_next_leader_in_order)
{
    struct front *front = client->front;
    replicate(client, 100);
    lead(front, 1, false);
    front->hold_publishes = true;
    for (unsigned i = 1; i <= 3; i++) {
        client_publish(client, "orders", i, i, 10);
    }
    FRONT_UNTIL(front, front->seen.publishes == 3);
    lose_logd(front);
    front->hold_publishes = false;
    client_publish(client, "orders", 4, 4, 10);
    lead(front, 2, false);
    for (unsigned i = 1; i <= 4; i++) {
        expect_stored(client, i);
    }
    ck_assert_uint_eq(front->seen.publishes, 7);
    for (unsigned i = 3; i < 6; i++) {
        ck_assert_uint_lt(front->seen.publish_sizes[i], front->seen.publish_sizes[i + 1]);
    }
    ck_assert_uint_eq(last_publish(front, LOG_PUBLISH__TERM).value, 2);
    ck_assert_uint_eq(last_publish(front, LOG_PUBLISH__NUMBER).value, 4);
}

TEST_WITH(client, a_refusal_by_a_former_leader_is_not_shown_to_the_client)
{
    struct front *front = client->front;
    replicate(client, 100);
    lead(front, 1, false);
    front->publish_error = ERR_NOT_LEADER;
    client_publish(client, "orders", 1, 1, 10);
    FRONT_UNTIL(front, front->seen.publishes == 1);
    front->publish_error = 0;
    lead(front, 1, true);
    lead(front, 3, false);
    expect_stored(client, 1);
    lead(front, 2, false); /* a late report about an earlier leader */
    client_publish(client, "orders", 2, 1, 10);
    expect_stored(client, 2);
    ck_assert_uint_eq(last_publish(front, LOG_PUBLISH__TERM).value, 3);
}

/* The refusal arrives when frontd already knows the new leader, which is not announced again. */
TEST_WITH(client, a_late_refusal_by_a_former_leader_stops_nothing)
{
    struct front *front = client->front;
    Railgun__Purge purge = RAILGUN__PURGE__INIT;
    char stream[] = "orders";
    purge.stream = stream;
    replicate(client, 100);
    lead(front, 1, false);
    front->hold_purges = true;
    client_send(client, 0, 1, BODY(PURGE), &purge);
    FRONT_UNTIL(front, front->seen.purge_ticket != 0);
    front->hold_purges = false;
    lead(front, 1, true);
    lead(front, 2, false);
    struct client other; /* the purge holds back the publishes of its own connection */
    client_open(&other, front);
    client_publish(&other, "orders", 2, 1, 10);
    expect_stored(&other, 2);
    client_close(&other);
    ck_assert_int_eq(
        bus_reply_error(front->logd.bus, front->seen.purge_ticket, ERR_NOT_LEADER, NULL), 0);
    Railgun__Frame *frame = client_expect(client, BODY(PURGE_OK), 1);
    SCAN_FREE(&frame);
    client_publish(client, "orders", 3, 1, 10);
    expect_stored(client, 3);
}

TEST_WITH(client, consumers_are_attached_at_the_next_leader_unnoticed)
{
    struct front *front = client->front;
    replicate(client, 100);
    lead(front, 1, false);
    client_consume(client, 3, 1, "billing", 10, 1000);
    Railgun__Frame *frame = client_expect(client, BODY(CONSUME_OK), 1);
    SCAN_FREE(&frame);
    lead(front, 1, true);
    lead(front, 2, false);
    FRONT_UNTIL(front, front->seen.attaches == 2);
    lose_logd(front);
    lead(front, 3, false);
    FRONT_UNTIL(front, front->seen.attaches == 3);
    client_publish(client, "orders", 2, 1, 10);
    expect_stored(client, 2); /* the client got no other frame before this one */
}

TEST(without_a_leader_requests_fail_in_time)
{
    struct front front;
    struct client client;
    front_open_node(&front, (const char *const[]){"timeouts.request=300ms", NULL});
    client_open(&client, &front);
    replicate(&client, 100);
    client_publish(&client, "orders", 1, 1, 10);
    client_expect_error(&client, 1, -ERR_NO_QUORUM);
    lead(&front, 1, false);
    front.hold_publishes = true;
    client_publish(&client, "orders", 2, 1, 10);
    FRONT_UNTIL(&front, front.seen.publishes == 1);
    lose_logd(&front);
    client_expect_error(&client, 2, -ERR_TIMEOUT); /* the record may have been stored */
    client_close(&client);
    front_close(&front);
}

/* If frontd still knew of that leader, the second publish would wait for the next one. */
TEST_WITH(client, a_stream_that_the_catalogue_lacks_is_forgotten_when_its_leader_ends)
{
    struct front *front = client->front;
    lead_stream(front, front->next_log_group, 1, false);
    lead_stream(front, front->next_log_group, 1, true);
    client_publish(client, "orders", 1, 1, 10);
    expect_stored(client, 1);
    replicate(client, 100); /* gives that number to the stream "other" */
    client_publish(client, "other", 2, 1, 10);
    expect_stored(client, 2);
}
