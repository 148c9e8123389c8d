/* Sessions of a real frontd between clients and fake daemons: which frames are forwarded, delayed
 * or refused. */
/* @rooms frontd/base frontd/rgp */
#include <signal.h>
#include <sys/wait.h>

#include "common/base/err.h"
#include "common/wire/frame.h"
#include "common/wire/packed_summary.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/frontd/front_lib.h"

#define BODY(name) RAILGUN__FRAME__BODY_##name

static void expect_publish_ok(struct client *client, uint64_t corr, uint64_t offset)
{
    Railgun__Frame *frame = client_expect(client, BODY(PUBLISH_OK), corr);
    ck_assert_uint_eq(frame->publish_ok->base_offset, offset);
    SCAN_FREE(&frame);
}

/* --- hello --- */

TEST(hello_is_answered_with_the_limits)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    const char *sets[] = {"limits.channels=77", "timeouts.heartbeat=8s", NULL};
    front_open_node(&front, sets);
    client_connect(&client, &front);
    hello.has_heartbeat_ms = true;
    hello.heartbeat_ms = 3000;
    client_send(&client, 0, 5, BODY(HELLO), &hello);
    Railgun__Frame *frame = client_expect(&client, BODY(HELLO_OK), 5);
    ck_assert_uint_eq(frame->hello_ok->version, 1);
    ck_assert_uint_eq(frame->hello_ok->heartbeat_ms, 3000);
    ck_assert_uint_eq(frame->hello_ok->channels_max, 77);
    ck_assert_uint_eq(frame->hello_ok->publish_window, 16 << 20);
    ck_assert_uint_eq(frame->hello_ok->session.len, 16);
    SCAN_FREE(&frame);
    client_send(&client, 0, 6, BODY(HELLO), &hello);
    client_expect_error(&client, 6, 400);
    client_send(&client, 0, 7, BODY(AUTH), NULL);
    client_expect_error(&client, 7, 401);
}

TEST(hello_must_come_first_and_be_valid)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    front_open_node(&front, NULL);
    client_connect(&client, &front);
    client_send(&client, 0, 1, BODY(PING), NULL);
    client_expect_error(&client, 0, 101);
    client_expect_end(&client);
    client_close(&client);

    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    hello.has_version_min = true;
    hello.version_min = 2;
    hello.has_version_max = true;
    hello.version_max = 9;
    client_connect(&client, &front);
    client_send(&client, 0, 1, BODY(HELLO), &hello);
    client_expect_error(&client, 1, 103);
    client_expect_end(&client);
    client_close(&client);

    char no_name[] = "not a name";
    Railgun__Hello hello_no_name = RAILGUN__HELLO__INIT;
    hello_no_name.namespace_ = no_name;
    client_connect(&client, &front);
    client_send(&client, 0, 1, BODY(HELLO), &hello_no_name);
    client_expect_error(&client, 1, 400);
    client_expect_end(&client);
}

TEST(a_client_finds_only_the_streams_of_its_namespace)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    char other[] = "elsewhere";
    char stream[] = "orders";
    Railgun__Hello hello_elsewhere = RAILGUN__HELLO__INIT;
    Railgun__Read read = RAILGUN__READ__INIT;
    hello_elsewhere.namespace_ = other;
    read.stream = stream;
    front_open_node(&front, NULL);
    client_connect(&client, &front);
    client_send(&client, 0, 1, BODY(HELLO), &hello_elsewhere);
    Railgun__Frame *ok = client_expect(&client, BODY(HELLO_OK), 1);
    SCAN_FREE(&ok);
    client_send(&client, 0, 2, BODY(READ), &read);
    client_expect_error(&client, 2, 404);
    client_close(&client);
    client_open(&client, &front);
    client_send(&client, 0, 2, BODY(READ), &read);
    ok = client_expect(&client, BODY(READ_OK), 2);
    SCAN_FREE(&ok);
}

TEST_WITH(client, ping_is_echoed_and_unknown_frames_do_not_close)
{
    Railgun__Ping ping = RAILGUN__PING__INIT;
    uint8_t data[] = "0123456789";
    ping.has_data = true;
    ping.data = (ProtobufCBinaryData){10, data};
    client_send(client, 0, 2, BODY(PING), &ping);
    Railgun__Frame *frame = client_expect(client, BODY(PONG), 2);
    ck_assert_uint_eq(frame->pong->data.len, 10);
    SCAN_FREE(&frame);
    client_send(client, 0, 3, 200, NULL); /* a frame of a newer protocol */
    client_expect_error(client, 3, 102);
    client_send(client, 0, 4, BODY(PUBLISH_OK), NULL); /* only servers may send this frame */
    client_expect_error(client, 4, 102);
    client_send(client, 0, 5, BODY(PING), NULL);
    frame = client_expect(client, BODY(PONG), 5);
    SCAN_FREE(&frame);
}

/* --- publish --- */

TEST_WITH(client, publish_reaches_logd_with_the_same_bytes_and_is_answered)
{
    struct front *front = client->front;
    struct buf batch CLOSED_BY(buf_release) = {0};
    client_publish(client, "orders", 2, 50, 100);
    expect_publish_ok(client, 2, 1);
    batch_fill(&batch, 50, 100);
    ck_assert_uint_eq(front->seen.publish_group, 1024);
    ck_assert_uint_eq(front->seen.publish_body.size, batch.size);
    ck_assert_mem_eq(front->seen.publish_body.data, batch.data, batch.size);
    Railgun__LogPublish *meta = NULL;
    ck_assert_int_eq(SCAN_UNPACK(buf_span(&front->seen.publish_meta), railgun__log_publish, &meta),
                     0);
    ck_assert_uint_eq(meta->revision, front->revision);
    ck_assert(meta->atomic);
    SCAN_FREE(&meta);
}

TEST(publish_that_is_repeated_with_ids_is_refused_if_an_older_logd_may_have_ignored_them)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    char names[][8] = {"orders", "jobs"};
    uint8_t payload[] = "hello";
    Railgun__Record record = RAILGUN__RECORD__INIT;
    Railgun__Record *records[] = {&record};
    Railgun__RecordBatch batch = RAILGUN__RECORD_BATCH__INIT;
    Railgun__Publish publish = RAILGUN__PUBLISH__INIT;
    front_open_node(&front, NULL);
    front_add_stream_with_dedup(&front, names[1]);
    client_open(&client, &front);
    record.has_payload = true;
    record.payload = (ProtobufCBinaryData){5, payload};
    batch.n_records = 1;
    batch.records = records;
    publish.batch = &batch;
    publish.has_needs_dedup = true;
    publish.needs_dedup = true;
    publish.has_again = true;
    publish.again = true;
    publish.stream = names[0];
    client_send(&client, 0, 2, BODY(PUBLISH), &publish);
    client_expect_error(&client, 2, -ERR_TIMEOUT);
    publish.stream = names[1];
    client_send(&client, 0, 3, BODY(PUBLISH), &publish);
    expect_publish_ok(&client, 3, 1);
}

TEST_WITH(client, publish_passes_on_expectations_and_errors)
{
    struct front *front = client->front;
    Railgun__Publish publish = RAILGUN__PUBLISH__INIT;
    Railgun__Expect expect = RAILGUN__EXPECT__INIT;
    Railgun__RecordBatch batch = RAILGUN__RECORD_BATCH__INIT;
    Railgun__Record record = RAILGUN__RECORD__INIT;
    Railgun__Record *records[] = {&record};
    char stream[] = "orders";
    uint8_t fence[] = "fence";
    batch.n_records = 1;
    batch.records = records;
    publish.stream = stream;
    publish.batch = &batch;
    expect.what_case = RAILGUN__EXPECT__WHAT_NEXT_OFFSET;
    expect.next_offset = 17;
    publish.expect = &expect;
    publish.has_fence = true;
    publish.fence = (ProtobufCBinaryData){5, fence};
    publish.has_atomic = true;
    publish.atomic = false;
    front->publish_error = ERR_WRONG_OFFSET;
    client_send(client, 0, 2, BODY(PUBLISH), &publish);
    client_expect_error(client, 2, 412);
    Railgun__LogPublish *meta = NULL;
    ck_assert_int_eq(SCAN_UNPACK(buf_span(&front->seen.publish_meta), railgun__log_publish, &meta),
                     0);
    ck_assert_uint_eq(meta->expect->next_offset, 17);
    ck_assert_uint_eq(meta->fence.len, 5);
    ck_assert(!meta->atomic);
    SCAN_FREE(&meta);
}

TEST(publish_is_refused_by_frontd_without_asking_logd)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    Railgun__Publish publish = RAILGUN__PUBLISH__INIT;
    char stream[] = "orders";
    uint8_t id[16] = {0xff};
    const char *sets[] = {"limits.batch=64k", "limits.record=4k", NULL};
    front_open_node(&front, sets);
    client_open(&client, &front);
    client_publish(&client, "nope", 2, 1, 10);
    client_expect_error(&client, 2, 428);
    client_publish(&client, "a..b", 3, 1, 10);
    client_expect_error(&client, 3, 400);
    client_publish(&client, "orders", 4, 0, 0);
    client_expect_error(&client, 4, 400);
    client_publish(&client, "orders", 5, 700, 100);
    client_expect_error(&client, 5, 413);
    Railgun__RecordBatch batch = RAILGUN__RECORD_BATCH__INIT;
    Railgun__Record record = RAILGUN__RECORD__INIT;
    Railgun__Record *records[] = {&record};
    batch.n_records = 1;
    batch.records = records;
    publish.stream = stream;
    publish.batch = &batch;
    publish.has_stream_id = true;
    publish.stream_id = (ProtobufCBinaryData){16, id};
    client_send(&client, 0, 6, BODY(PUBLISH), &publish);
    client_expect_error(&client, 6, 446);
    ck_assert_uint_eq(front.seen.publishes, 0);
}

TEST_WITH(client, requests_for_a_replaced_stream_are_refused)
{
    char stream[] = "orders";
    uint8_t id[16] = {0xff};
    const ProtobufCBinaryData other = {sizeof id, id};
    Railgun__Read read = RAILGUN__READ__INIT;
    Railgun__Consume consume = RAILGUN__CONSUME__INIT;
    Railgun__Pending pending = RAILGUN__PENDING__INIT;
    Railgun__DeadLetters letters = RAILGUN__DEAD_LETTERS__INIT;
    Railgun__Purge purge = RAILGUN__PURGE__INIT;
    read.stream = consume.stream = pending.stream = letters.stream = purge.stream = stream;
    read.has_stream_id = consume.has_stream_id = pending.has_stream_id = true;
    letters.has_stream_id = purge.has_stream_id = true;
    read.stream_id = consume.stream_id = pending.stream_id = other;
    letters.stream_id = purge.stream_id = other;
    client_send(client, 0, 2, BODY(READ), &read);
    client_expect_error(client, 2, 446);
    client_send(client, 1, 3, BODY(CONSUME), &consume);
    client_expect_error(client, 3, 446);
    client_send(client, 0, 4, BODY(PENDING), &pending);
    client_expect_error(client, 4, 446);
    client_send(client, 0, 5, BODY(DEAD_LETTERS), &letters);
    client_expect_error(client, 5, 446);
    client_send(client, 0, 6, BODY(PURGE), &purge);
    client_expect_error(client, 6, 446);
}

TEST(publish_with_a_corr_in_use_is_refused)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    front_open_node(&front, NULL);
    front.hold_publishes = true;
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    client_publish(&client, "orders", 2, 1, 10);
    client_expect_error(&client, 2, 400);
    FRONT_UNTIL(&front, front.seen.ticket_count == 1);
    front_release_publishes(&front);
    expect_publish_ok(&client, 2, 1);
    front.hold_publishes = false;
    client_publish(&client, "orders", 2, 1, 10); /* the corr can be used again */
    expect_publish_ok(&client, 2, 2);
}

TEST(publish_beyond_the_window_closes)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"limits.publish_window=64k", NULL};
    front_open_node(&front, sets);
    front.hold_publishes = true;
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 600, 100); /* below the limit */
    client_publish(&client, "orders", 3, 600, 100); /* begins below the limit */
    client_publish(&client, "orders", 4, 1, 10);
    client_expect_error(&client, 0, 105);
    client_expect_end(&client);
    FRONT_UNTIL(&front, front.seen.publishes == 2);
}

TEST(publish_of_a_malformed_batch_closes)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    front_open_node(&front, NULL);
    front.publish_error = ERR_PROTOCOL;
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    client_expect_error(&client, 2, 100);
    client_expect_end(&client);
}

TEST_WITH(client, publish_of_a_packed_batch_closes)
{
    LOCAL_BUF(batch);
    LOCAL_BUF(body);
    LOCAL_BUF(frame);
    packed_append(&batch, &(struct packed_summary){.codec = PACKED_LZ4,
                                                   .count = 1,
                                                   .kafka_bytes = 9,
                                                   .plain_bytes = 9,
                                                   .unsized_bytes = 9,
                                                   .records = span_of("anything")});
    pb_append_bytes(&body, 1, span_of("orders"));
    pb_append_bytes(&body, 2, buf_span(&batch));
    frame_append(&frame, 0, 2, BODY(PUBLISH), buf_span(&body));
    client_send_bytes(client, buf_span(&frame));
    client_expect_error(client, 0, 100);
    client_expect_end(client);
    ck_assert_uint_eq(client->front->seen.publishes, 0);
}

/* --- daemons that are away --- */

TEST_WITH(client, publish_waits_for_logd_in_order)
{
    struct front *front = client->front;
    fake_stop(&front->logd);
    FRONT_UNTIL(front, front->logd.link == NULL);
    for (uint64_t i = 0; i < 20; i++) {
        client_publish(client, "orders", 10 + i, 1 + (unsigned) i % 3 * 500, 100);
    }
    for (unsigned i = 0; i < 20; i++) {
        front_turn(front);
    }
    ck_assert_uint_eq(front->seen.publishes, 0);
    fake_start(front, &front->logd, "logd-0");
    for (uint64_t i = 0; i < 20; i++) {
        expect_publish_ok(client, 10 + i, 1 + i);
    }
}

TEST(publishes_stay_in_order_without_credit)
{
    enum { PUBLISHES = 200 };
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    front_open_node(&front, NULL);
    fake_stop(&front.logd);
    FRONT_UNTIL(&front, front.logd.link == NULL);
    front.window_bytes = 100000;
    fake_start(&front, &front.logd, "logd-0");
    FRONT_UNTIL(&front, front.logd.link != NULL);
    client_open(&client, &front);
    /* When credit is short, a small publish must not overtake a large one that does not fit. */
    for (uint64_t i = 0; i < PUBLISHES; i++) {
        client_publish(&client, "orders", 10 + i, i % 2 == 0 ? 500 : 1, 100 + i / 10);
    }
    for (uint64_t i = 0; i < PUBLISHES; i++) {
        expect_publish_ok(&client, 10 + i, 1 + i);
    }
    for (unsigned i = 0; i < PUBLISHES; i++) {
        ck_assert_int_eq(front.seen.publish_sizes[i] > 10000, i % 2 == 0);
    }
}

TEST(publish_fails_with_a_certain_outcome_when_logd_is_away)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"timeouts.request=200ms", NULL};
    front_open_node(&front, sets);
    client_open(&client, &front);
    fake_stop(&front.logd);
    FRONT_UNTIL(&front, front.logd.link == NULL);
    client_publish(&client, "orders", 2, 1, 10);
    client_expect_error(&client, 2, 511);
}

TEST(publish_has_an_unknown_outcome_when_logd_dies_or_does_not_answer)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"timeouts.request=400ms", NULL};
    front_open_node(&front, sets);
    front.hold_publishes = true;
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    client_expect_error(&client, 2, 408); /* the request ends after its timeout */
    client_publish(&client, "orders", 3, 1, 10);
    FRONT_UNTIL(&front, front.seen.publishes == 2);
    fake_stop(&front.logd);
    client_expect_error(&client, 3, 408); /* the session to logd has ended */
    front.seen.ticket_count = 0;
}

TEST(publish_stops_reading_the_client_when_too_much_waits)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"limits.parked=1M", "limits.publish_window=64M", NULL};
    enum { FRAMES = 60 };
    front_open_node(&front, sets);
    client_open(&client, &front);
    fake_stop(&front.logd);
    FRONT_UNTIL(&front, front.logd.link == NULL);
    struct client other CLOSED_BY(client_close);
    client_open(&other, &front);
    for (uint64_t i = 0; i < FRAMES / 4; i++) {
        client_publish(&client, "orders", 10 + i, 1000, 100);
    }
    client_send(&other, 0, 2, BODY(PING), NULL); /* other clients are not affected */
    Railgun__Frame *frame = client_expect(&other, BODY(PONG), 2);
    SCAN_FREE(&frame);
    fake_start(&front, &front.logd, "logd-0");
    for (uint64_t i = FRAMES / 4; i < FRAMES; i++) {
        client_publish(&client, "orders", 10 + i, 1000, 100);
    }
    for (uint64_t i = 0; i < FRAMES; i++) {
        expect_publish_ok(&client, 10 + i, 1 + i);
    }
}

TEST(publish_waits_for_the_first_catalogue)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"timeouts.catalog=60s", NULL};
    front_open(&front, sets);
    front_add_stream(&front, "orders");
    fake_start(&front, &front.logd, "logd-0");
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    for (unsigned i = 0; i < 20; i++) {
        front_turn(&front);
    }
    ck_assert_uint_eq(front.seen.publishes, 0);
    fake_start(&front, &front.raftd, "raftd-0");
    expect_publish_ok(&client, 2, 1);
}

TEST(publish_fails_when_the_catalogue_does_not_come)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"timeouts.catalog=300ms", NULL};
    front_open(&front, sets);
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    client_expect_error(&client, 2, 511);
}

TEST_WITH(client, the_catalogue_stays_in_use_while_raftd_restarts)
{
    struct front *front = client->front;
    client_publish(client, "later", 2, 1, 10);
    client_expect_error(client, 2, 428);
    front_add_stream(front, "later");
    /* the change of the catalogue was sent before this publish */
    client_publish(client, "orders", 3, 1, 10);
    expect_publish_ok(client, 3, 1);
    fake_stop(&front->raftd);
    FRONT_UNTIL(front, front->raftd.link == NULL);
    client_publish(client, "orders", 4, 1, 10);
    expect_publish_ok(client, 4, 2);
    front_add_stream(front, "while-away");
    fake_start(front, &front->raftd, "raftd-0");
    Railgun__Frame *frame = NULL;
    bool found = false;
    for (uint64_t corr = 10; !found; corr++) {
        client_publish(client, "while-away", corr, 1, 10);
        frame = client_recv(client);
        found = frame->body_case == BODY(PUBLISH_OK);
        SCAN_FREE(&frame);
    }
    client_publish(client, "later", 5, 1, 10);
    frame = client_expect(client, BODY(PUBLISH_OK), 5);
    SCAN_FREE(&frame);
}

/* --- ensure, list, describe --- */

static void send_ensure(struct client *client, uint64_t corr, const char *name)
{
    Railgun__Ensure ensure = RAILGUN__ENSURE__INIT;
    char text[64];
    (void) snprintf(text, sizeof(text), "%s", name);
    ensure.has_kind = true;
    ensure.kind = RAILGUN__KIND__KIND_STREAM;
    ensure.name = text;
    client_send(client, 0, corr, BODY(ENSURE), &ensure);
}

TEST_WITH(client, ensure_is_answered_when_the_stream_can_be_used)
{
    struct front *front = client->front;
    for (uint64_t round = 0; round < 2; round++) {
        char name[32];
        front->late_changes = round == 1;
        (void) snprintf(name, sizeof(name), "made-%u", (unsigned) round);
        send_ensure(client, 10 + round, name);
        Railgun__Frame *frame = client_expect(client, BODY(ENSURE_OK), 10 + round);
        ck_assert_int_eq(frame->ensure_ok->result, RAILGUN__ENSURE_OK__RESULT__CREATED);
        SCAN_FREE(&frame);
        client_publish(client, name, 20 + round, 1, 10);
        expect_publish_ok(client, 20 + round, 1 + round);
    }
    send_ensure(client, 30, "not a name");
    client_expect_error(client, 30, 400);
    Railgun__Delete delete = RAILGUN__DELETE__INIT;
    char orders[] = "orders";
    delete.has_kind = true;
    delete.kind = RAILGUN__KIND__KIND_STREAM;
    delete.name = orders;
    client_send(client, 0, 31, BODY(DELETE), &delete);
    client_expect_error(client, 31, 404); /* the fake's error is forwarded */
}

TEST(an_exchange_is_ensured_and_deleted_in_the_namespace_of_its_session)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    char games[] = "games";
    char ticks[] = "ticks";
    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    Railgun__Ensure ensure = RAILGUN__ENSURE__INIT;
    front_open_node(&front, NULL);
    client_connect(&client, &front);
    hello.namespace_ = games;
    client_send(&client, 0, 1, BODY(HELLO), &hello);
    Railgun__Frame *frame = client_expect(&client, BODY(HELLO_OK), 1);
    SCAN_FREE(&frame);
    ensure.has_kind = true;
    ensure.kind = RAILGUN__KIND__KIND_EXCHANGE;
    ensure.name = ticks;
    client_send(&client, 0, 2, BODY(ENSURE), &ensure);
    frame = client_expect(&client, BODY(ENSURE_OK), 2);
    ck_assert_int_eq(frame->ensure_ok->result, RAILGUN__ENSURE_OK__RESULT__CREATED);
    SCAN_FREE(&frame);
    ck_assert_str_eq(front.namespace_, "games");
    char bad[] = "no good";
    ensure.name = bad;
    client_send(&client, 0, 3, BODY(ENSURE), &ensure);
    client_expect_error(&client, 3, 400);
    Railgun__Delete delete = RAILGUN__DELETE__INIT;
    delete.has_kind = true;
    delete.kind = RAILGUN__KIND__KIND_EXCHANGE;
    delete.name = ticks;
    front.namespace_[0] = 0;
    client_send(&client, 0, 4, BODY(DELETE), &delete);
    client_expect_error(&client, 4, 404); /* the fake's error is forwarded */
    ck_assert_str_eq(front.namespace_, "games");
    client_close(&client);
    client_open(&client, &front);
    client_send(&client, 0, 5, BODY(DELETE), &delete);
    client_expect_error(&client, 5, 404);
    ck_assert_str_eq(front.namespace_, "default");
}

TEST(list_goes_through_all_names_page_by_page)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    Railgun__List list = RAILGUN__LIST__INIT;
    char after[64] = "";
    unsigned pages = 0;
    unsigned items = 0;
    front_open_node(&front, NULL);
    for (unsigned i = 0; i < 25; i++) {
        char name[32];
        (void) snprintf(name, sizeof(name), "many.%02u", i);
        front_add_stream(&front, name);
    }
    client_open(&client, &front);
    send_ensure(&client, 5, "last"); /* when this is answered, all changes have arrived */
    Railgun__Frame *frame = client_expect(&client, BODY(ENSURE_OK), 5);
    SCAN_FREE(&frame);
    list.has_kind = true;
    list.kind = RAILGUN__KIND__KIND_STREAM;
    list.has_limit = true;
    list.limit = 10;
    bool more = true;
    while (more) {
        list.after = after;
        client_send(&client, 0, 6, BODY(LIST), &list);
        frame = client_expect(&client, BODY(LIST_OK), 6);
        size_t count = frame->list_ok->n_items;
        ck_assert_uint_gt(count, 0);
        for (size_t i = 0; i < count; i++) {
            ck_assert_str_gt(frame->list_ok->items[i]->name, after);
            (void) snprintf(after, sizeof(after), "%s", frame->list_ok->items[i]->name);
            items++;
        }
        more = frame->list_ok->more;
        pages++;
        SCAN_FREE(&frame);
    }
    ck_assert_uint_eq(items, 27);
    ck_assert_uint_eq(pages, 3);
}

TEST_WITH(client, describe_joins_the_configuration_and_the_numbers)
{
    Railgun__Describe describe = RAILGUN__DESCRIBE__INIT;
    char orders[] = "orders";
    char billing[] = "billing";
    describe.has_kind = true;
    describe.kind = RAILGUN__KIND__KIND_STREAM;
    describe.name = orders;
    client_send(client, 0, 2, BODY(DESCRIBE), &describe);
    Railgun__Frame *frame = client_expect(client, BODY(DESCRIBE_OK), 2);
    ck_assert_str_eq(frame->describe_ok->stream->name, "orders");
    ck_assert_uint_eq(frame->describe_ok->stream->first_offset, 42);
    ck_assert_uint_eq(frame->describe_ok->stream->groups, 1);
    ck_assert_uint_eq(frame->describe_ok->stream->log_group, 1024);
    SCAN_FREE(&frame);
    describe.kind = RAILGUN__KIND__KIND_GROUP;
    describe.group = billing;
    client_send(client, 0, 3, BODY(DESCRIBE), &describe);
    frame = client_expect(client, BODY(DESCRIBE_OK), 3);
    ck_assert_str_eq(frame->describe_ok->group->name, "billing");
    ck_assert_uint_eq(frame->describe_ok->group->floor, 42);
    ck_assert_uint_eq(frame->describe_ok->group->spec->max_in_flight, 100);
    SCAN_FREE(&frame);
    billing[0] = 'x';
    client_send(client, 0, 4, BODY(DESCRIBE), &describe);
    client_expect_error(client, 4, 404);
    client_send(client, 0, 0, BODY(DESCRIBE), &describe); /* corr 0: no answer */
    client_send(client, 0, 5, BODY(PING), NULL);
    frame = client_expect(client, BODY(PONG), 5);
    SCAN_FREE(&frame);
}

TEST_WITH(client, describe_node_names_daemons_that_are_down)
{
    struct front *front = client->front;
    Railgun__Describe describe = RAILGUN__DESCRIBE__INIT;
    fake_stop(&front->logd);
    FRONT_UNTIL(front, front->logd.link == NULL);
    describe.has_kind = true;
    describe.kind = RAILGUN__KIND__KIND_NODE;
    client_send(client, 0, 2, BODY(DESCRIBE), &describe);
    Railgun__Frame *frame = client_expect(client, BODY(DESCRIBE_OK), 2);
    Railgun__NodeInfo *node = frame->describe_ok->node;
    ck_assert_uint_eq(node->n_daemons, 4);
    ck_assert_uint_eq(node->streams, 1);
    ck_assert_uint_eq(node->connections, 1);
    for (size_t i = 0; i < 4; i++) {
        bool is_up = strncmp(node->daemons[i]->daemon, "raftd", 5) == 0 ||
                     strncmp(node->daemons[i]->daemon, "frontd", 6) == 0;
        ck_assert_str_eq(node->daemons[i]->state, is_up ? "ready" : "down");
    }
    SCAN_FREE(&frame);
}

TEST(read_is_passed_on_within_the_limits)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    Railgun__Read read = RAILGUN__READ__INIT;
    char orders[] = "orders";
    front_open_node(&front, NULL);
    front.read_records = 2000;
    client_open(&client, &front);
    read.stream = orders;
    read.has_max_bytes = true;
    read.max_bytes = UINT64_MAX;
    read.has_packed_codecs = true;
    read.packed_codecs = UINT32_MAX;
    for (uint64_t i = 0; i < 30; i++) {
        /* together these answers are more than may be queued */
        client_send(&client, 0, 2 + i, BODY(READ), &read);
    }
    for (uint64_t i = 0; i < 30; i++) {
        Railgun__Frame *frame = client_expect(&client, BODY(READ_OK), 2 + i);
        ck_assert_uint_eq(frame->read_ok->batch->n_records, 2000);
        SCAN_FREE(&frame);
    }
    /* frontd continues when less than half of the 8 MiB is queued. Then another page must fit. */
    ck_assert_uint_le(front.seen.read_max_bytes, (4 << 20) - (64 << 10));
    ck_assert_uint_eq(front.seen.read_packed_codecs, 0);
}

/* --- drain --- */

TEST(drain_lets_open_requests_finish)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    struct client idle CLOSED_BY(client_close);
    const char *sets[] = {"timeouts.drain_grace=300ms", NULL};
    front_open_node(&front, sets);
    front.hold_publishes = true;
    client_open(&client, &front);
    client_open(&idle, &front);
    client_consume(&idle, 1, 2, "billing", 10, 10000);
    Railgun__Frame *frame = client_expect(&idle, BODY(CONSUME_OK), 2);
    SCAN_FREE(&frame);
    client_publish(&client, "orders", 2, 1, 10);
    FRONT_UNTIL(&front, front.seen.ticket_count == 1);
    ck_assert_int_eq(kill(front.pid, SIGTERM), 0);
    frame = client_expect(&idle, BODY(GO_AWAY), 0);
    SCAN_FREE(&frame);
    frame = client_expect(&client, BODY(GO_AWAY), 0);
    ck_assert_uint_gt(frame->go_away->deadline_ms, 0);
    SCAN_FREE(&frame);
    client_consume(&client, 1, 3, "billing", 10, 10000);
    client_expect_error(&client, 3, 107);
    client_expect_end(&idle);
    FRONT_UNTIL(&front, front.seen.detaches == 1);
    ck_assert(!front.seen.detach_count_failed);
    front_release_publishes(&front);
    expect_publish_ok(&client, 2, 1);
    client_expect_end(&client);
    ck_assert_int_eq(front_wait_exit(&front), 0);
}

TEST(drain_serves_connections_that_wait_to_be_accepted)
{
    enum { CLIENTS = 100 };
    struct front front CLOSED_BY(front_close);
    struct client clients[CLIENTS];
    Railgun__Hello hello = RAILGUN__HELLO__INIT;
    int status = 0;
    front_open_node(&front, NULL);
    ck_assert_int_eq(kill(front.pid, SIGSTOP), 0);
    ck_assert_int_eq(waitpid(front.pid, &status, WUNTRACED), front.pid);
    for (unsigned i = 0; i < CLIENTS; i++) {
        client_connect(&clients[i], &front);
        client_send(&clients[i], 0, 1, BODY(HELLO), &hello);
    }
    ck_assert_int_eq(kill(front.pid, SIGTERM), 0);
    ck_assert_int_eq(kill(front.pid, SIGCONT), 0);
    for (unsigned i = 0; i < CLIENTS; i++) {
        Railgun__Frame *frame = client_expect(&clients[i], BODY(HELLO_OK), 1);
        SCAN_FREE(&frame);
        frame = client_expect(&clients[i], BODY(GO_AWAY), 0);
        SCAN_FREE(&frame);
    }
    client_publish(&clients[0], "orders", 2, 1, 10);
    expect_publish_ok(&clients[0], 2, 1);
    for (unsigned i = 0; i < CLIENTS; i++) {
        client_close(&clients[i]);
    }
    ck_assert_int_eq(front_wait_exit(&front), 0);
}

TEST(drain_ends_even_if_a_client_keeps_publishing)
{
    struct front front CLOSED_BY(front_close);
    struct client client CLOSED_BY(client_close);
    const char *sets[] = {"timeouts.drain_grace=200ms", NULL};
    bool is_refused = false;
    front_open_node(&front, sets);
    client_open(&client, &front);
    client_publish(&client, "orders", 2, 1, 10);
    expect_publish_ok(&client, 2, 1);
    ck_assert_int_eq(kill(front.pid, SIGTERM), 0);
    Railgun__Frame *frame = client_expect(&client, BODY(GO_AWAY), 0);
    SCAN_FREE(&frame);
    for (uint64_t corr = 3; !client.ended; corr++) {
        client_publish(&client, "orders", corr, 1, 10);
        frame = client_recv(&client);
        if (frame != NULL && frame->body_case == BODY(ERROR)) {
            ck_assert_uint_eq(frame->error->code, 107);
            is_refused = true;
        }
        SCAN_FREE(&frame);
    }
    (void) is_refused; /* the connection may have ended already */
    ck_assert_int_eq(front_wait_exit(&front), 0);
}

TEST(frontd_listens_at_any_address)
{
    struct front front CLOSED_BY(front_close);
    const char *open_to_all[] = {"listen.address=0.0.0.0", NULL};
    const char *nonsense[] = {"listen.address=not an address", NULL};
    front_open(&front, nonsense);
    ck_assert_int_eq(front.pid, 0);
    front_close(&front);
    front_open(&front, open_to_all);
    ck_assert_int_ne(front.pid, 0);
}
