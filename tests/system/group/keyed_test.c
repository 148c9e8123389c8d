/* Keyed groups and the filters of groups, with real daemons. */
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/lib/pb_find.h"
#include "tests/system/group/consumer.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/damage.h"
#include "tests/system/lib/raw.h"

enum { LONG = 30, HOUR_MS = 3600 * 1000, RECORDS_MAX = 400 };

static const char *const stream = "orders";
static const char *const group = "workers";

struct shop {
    struct node *node;
    struct rg_client *client;
    struct rg_consumer *consumer;
};

static void shop_begin(struct shop *self)
{
    *self = (struct shop){.node = NODE_UP()};
    self->client = node_client(self->node);
    ck_assert_int_eq(rg_stream_ensure(self->client, stream, NULL, NULL), RG_OK);
}

static void shop_end(struct shop *self)
{
    rg_consumer_close(&self->consumer);
    rg_close(&self->client);
    node_down(&self->node);
}

/* Publish one batch with a record for each letter, which is its key; '-': none. */
static void publish(struct rg_client *client, const char *keys)
{
    struct rg_message messages[RECORDS_MAX];
    size_t count = strlen(keys);
    for (size_t i = 0; i < count; i++) {
        messages[i] =
            (struct rg_message){.payload = {"order", 5}, .key = {keys + i, keys[i] != '-'}};
    }
    ck_assert_int_eq(rg_publish_batch(client, stream, messages, count, NULL, NULL), RG_OK);
}

static void join(struct shop *self)
{
    rg_consumer_close(&self->consumer);
    const struct rg_consume_options options = {.prefetch_messages = 4096};
    int result = rg_consume(self->client, stream, group, &options, &self->consumer);
    ck_assert_msg(result == RG_OK, "%s", rg_last_error(self->client));
}

/* Make the group with these options of adminctl, publish, and join. */
static void open_with(struct shop *self, const char *options, const char *keys)
{
    char line[256];
    (void) snprintf(line, sizeof line, "$A group ensure orders workers %s", options);
    node_expect(self->node, line, OK);
    publish(self->client, keys);
    join(self);
}

static void ack(struct shop *self, uint64_t first, uint64_t last)
{
    ck_assert_int_eq(rg_ack_sync(self->consumer, first, last), RG_OK);
}

static void process(struct shop *self, uint64_t offset)
{
    (void) expect_offset(self->consumer, offset);
    ack(self, offset, offset);
}

static void delay(struct shop *self, uint64_t offset)
{
    const struct rg_nack nack = {.delay_ms = HOUR_MS};
    ck_assert_int_eq(rg_nack_sync(self->consumer, offset, offset, &nack), RG_OK);
}

static void release(struct shop *self)
{
    ck_assert_int_eq(rg_group_release(self->client, stream, group, 0, 0, 0, NULL), RG_OK);
}

/* Offset 1 has the key 'a', and is delayed. The later records of 'a' have odd offsets up to 39, and
 * do not fit into the window. The records of 'b' between them are processed. */
static void block_a_key(struct shop *self, const char *options)
{
    char all[128];
    (void) snprintf(all, sizeof all, "--group-mode keyed --max-waiting 4 %s", options);
    open_with(self, all, "a");
    (void) expect_offset(self->consumer, 1);
    delay(self, 1);
    publish(self->client, "bababababababababababababababababababab");
    for (uint64_t offset = 2; offset <= 40; offset += 2) {
        process(self, offset);
    }
}

static void process_blocked_key(struct shop *self, uint64_t first)
{
    for (uint64_t offset = first; offset <= 39; offset += 2) {
        process(self, offset);
    }
    ck_assert(WAIT_FOR(group_number(self->node, "floor") == 40, LONG));
    ck_assert_uint_eq(group_number(self->node, "keys_behind"), 0);
    ck_assert_uint_eq(group_number(self->node, "check_errors"), 0);
}

/* --- keyed groups --- */

TEST_WITH(shop, a_keyed_group_has_one_message_of_a_key_in_flight_and_a_delay_holds_only_its_key)
{
    open_with(shop, "--group-mode keyed", "aab-b-");
    ck_assert_uint_eq(expect_offset(shop->consumer, 1).attempt, 1);
    expect_offsets(shop->consumer, 3, 4);
    (void) expect_offset(shop->consumer, 6);
    delay(shop, 1);
    ack(shop, 3, 6); /* not 5, which has not come */
    ck_assert_uint_eq(expect_offset(shop->consumer, 5).attempt, 1);
    ack(shop, 5, 5);
    ck_assert_uint_eq(group_number(shop->node, "lag"), 2);

    node_restart(shop->node, NODE_LOGD);
    publish(shop->client, "b");
    process(shop, 7);
    release(shop);
    struct rg_record record = expect_offset(shop->consumer, 1);
    ck_assert(record.attempt == 2 && record.failed == 1);
    ack(shop, 1, 1);
    ck_assert_uint_eq(expect_offset(shop->consumer, 2).attempt, 1);
}

TEST_WITH(shop, a_blocked_key_stops_no_other_and_retention_and_backup_keep_its_messages)
{
    struct rg_keyed_info info;
    node_expect(shop->node, "$A stream set orders retention=acked --allow-data-loss", OK);
    block_a_key(shop, "");
    ck_assert_int_eq(rg_group_keyed_info(shop->client, stream, group, &info), RG_OK);
    ck_assert(info.keys_behind == 1 && info.blocked_count == 1);
    const struct rg_blocked_key *key = &info.blocked[0];
    ck_assert(key->key_size == 1 && key->key[0] == 'a' && key->offset == 1 && key->delayed);
    ck_assert_uint_eq(key->behind, 3);

    release(shop);
    (void) expect_offset(shop->consumer, 1);
    node_expect(shop->node, "$A group pause orders workers", OK);
    ack(shop, 1, 1); /* now all offsets are among the acknowledged ranges */
    node_expect(shop->node,
                "$A stream backup orders $D/backup && $A stream restore $D/backup --as copy && "
                "$A group info copy workers | grep -Ec '^(floor +2|mode +keyed|max_waiting +4)$' "
                "| grep -x 3",
                OK);
    node_restart_logd(shop->node, true);
    ck_assert_uint_eq(group_number(shop->node, "floor"), 2);
    node_expect(shop->node, "$A group resume orders workers", OK);
    process_blocked_key(shop, 3);
}

static void count_full(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    (void) consumer;
    atomic_fetch_add((atomic_uint *) ud, event->type == RG_EVENT_FULL);
}

TEST_WITH(shop, max_waiting_blocked_keys_stop_the_group_and_its_members_are_told)
{
    atomic_uint full = 0;
    const struct rg_consume_options options = {.on_event = count_full, .ud = &full};
    node_expect(shop->node, "$A group ensure orders workers --group-mode keyed --max-waiting 2",
                OK);
    publish(shop->client, "abc");
    ck_assert_int_eq(rg_consume(shop->client, stream, group, &options, &shop->consumer), RG_OK);
    expect_offsets(shop->consumer, 1, 2);
    delay(shop, 1);
    ck_assert_uint_eq(full, 0);
    delay(shop, 2);
    ck_assert(WAIT_FOR(full == 1, LONG));
    ck_assert_uint_eq(group_number(shop->node, "next_offset"), 3);
    release(shop);
    process(shop, 1);
    (void) expect_offset(shop->consumer, 2);
    process(shop, 3);
    rg_consumer_close(&shop->consumer);
}

TEST_WITH(shop, a_purge_moves_a_key_that_is_behind_and_reports_a_gap)
{
    block_a_key(shop, "");
    ck_assert_int_eq(rg_stream_purge(shop->client, stream, &(struct rg_purge){.before = 30}, NULL),
                     RG_OK);
    process_blocked_key(shop, 31);
    ck_assert_uint_ge(group_number(shop->node, "gap_records"), 15);
}

TEST_WITH(shop, a_keyed_group_seeks_back_if_recovery_misses_an_entry)
{
    struct damage_place place;
    char dir[4096];
    /* The reason is in the entry that also has the key that is behind. */
    const struct rg_nack reject = {.reject = true, .reason = "find this entry"};
    open_with(shop, "--group-mode keyed --max-waiting 4 --dlq dead", "ac");
    expect_offsets(shop->consumer, 1, 2);
    delay(shop, 1);
    ck_assert_int_eq(rg_nack_sync(shop->consumer, 2, 2, &reject), RG_OK);
    publish(shop->client, "aaaaab");
    process(shop, 8);
    rg_consumer_close(&shop->consumer);
    node_kill(shop->node, NODE_LOGD);
    damage_find(node_path(shop->node, "data/logd/journal", dir), reject.reason, &place);
    damage_flip(&place, 0);
    node_restart_logd(shop->node, true);
    ck_assert_uint_eq(group_number(shop->node, "floor"), 0);
    ck_assert_uint_eq(group_number(shop->node, "lag"), 8);
    ck_assert_uint_eq(group_number(shop->node, "next_offset"), 1);
}

TEST_WITH(shop, keys_go_on_after_damaged_records)
{
    struct damage_place place;
    char dir[4096];
    const struct rg_message marked = {.payload = {"damage this", 11}, .key = {"a", 1}};
    open_with(shop, "--group-mode keyed", "a");
    ck_assert_int_eq(rg_publish_batch(shop->client, stream, &marked, 1, NULL, NULL), RG_OK);
    publish(shop->client, "ab");
    (void) expect_offset(shop->consumer, 1);
    process(shop, 4);
    rg_consumer_close(&shop->consumer);
    node_stop_all(shop->node);
    damage_find(node_path(shop->node, "data/logd/journal", dir), "damage this", &place);
    damage_flip(&place, 0);
    node_start_all(shop->node);
    join(shop);
    process(shop, 1);
    process(shop, 3);
    ck_assert_uint_eq(group_number(shop->node, "skipped"), 1);
}

TEST_WITH(shop, a_dead_letter_frees_its_key_and_goes_next_when_it_is_replayed)
{
    const struct rg_nack reject = {.reject = true};
    open_with(shop, "--group-mode keyed --max-waiting 2 --dlq dead", "aaaaa");
    for (uint64_t offset = 1; offset <= 3; offset++) {
        (void) expect_offset(shop->consumer, offset);
        ck_assert_int_eq(rg_nack_sync(shop->consumer, offset, offset, &reject), RG_OK);
    }
    (void) expect_offset(shop->consumer, 4);
    ck_assert(WAIT_FOR(group_number(shop->node, "dead") == 3, LONG));
    node_expect(shop->node, "$A stream purge orders --before 4 --yes orders", OK);
    ck_assert_int_eq(rg_dead_letters_replay(shop->client, stream, group, 0, 0, NULL),
                     RG_ERR_TOO_LARGE);
    ck_assert_int_eq(rg_dead_letters_replay(shop->client, stream, group, 2, 3, NULL), RG_OK);
    ack(shop, 4, 4);
    process(shop, 2);
    process(shop, 3);
    process(shop, 5);
}

/* Join with frames made by hand, and take offset 1. */
static struct raw *hold_first(const struct shop *shop)
{
    struct raw *raw = raw_open(shop->node);
    struct raw_delivery delivery;
    Railgun__Credit credit = RAILGUN__CREDIT__INIT;
    Railgun__Consume consume = RAILGUN__CONSUME__INIT;
    char names[2][8] = {"orders", "workers"};
    credit.has_messages = true;
    credit.messages = 10;
    consume.stream = names[0];
    consume.group = names[1];
    consume.credit = &credit;
    consume.has_takes_skips = consume.takes_skips = true;
    ck_assert(raw_send(raw, 1, 1, RAW_CONSUME, &consume.base));
    ck_assert(raw_deliver(raw, 1, LONG, &delivery));
    ck_assert(delivery.base == 1 && delivery.count == 1);
    return raw;
}

static void expect_cancel(struct raw **raw, int error)
{
    struct raw_frame frame = {0};
    while (frame.field != RAW_CANCEL) {
        ck_assert_int_eq(raw_receive(*raw, LONG, &frame), RAW_FRAME);
        ck_assert_uint_ne(frame.field, RAW_DELIVER);
    }
    ck_assert_int_eq(-(int) pb_find_varint(frame.body, CANCEL__CODE), error);
    raw_close(raw);
}

TEST_WITH(shop, a_keyed_member_is_ended_when_its_messages_are_taken_back)
{
    open_with(shop, "--group-mode keyed", "aa");
    (void) expect_offset(shop->consumer, 1);
    release(shop);
    (void) expect_offset(shop->consumer, 1); /* the library has attached again */
    rg_consumer_close(&shop->consumer);

    struct raw *raw = hold_first(shop);
    release(shop);
    expect_cancel(&raw, ERR_STALE_DELIVERY);
    raw = hold_first(shop);
    node_expect(shop->node, "$A group seek orders workers --to first --yes workers", OK);
    expect_cancel(&raw, ERR_STALE_DELIVERY);
    raw = hold_first(shop);
    /* this makes the delivery durable */
    node_expect(shop->node, "$A group resume orders workers", OK);
    node_restart(shop->node, NODE_LOGD);
    ck_assert(WAIT_FOR(group_number(shop->node, "in_flight") == 1, LONG));
    ck_assert_int_eq(raw_ack(raw, 1, 2, 2, true), -ERR_STALE_DELIVERY); /* the channel is open */
    release(shop);
    expect_cancel(&raw, ERR_STALE_DELIVERY);
    raw = hold_first(shop);
    node_expect(shop->node, "$A group set orders workers ack_wait=50ms", OK);
    expect_cancel(&raw, ERR_STALE_DELIVERY);
}

TEST_WITHIN(each_key_stays_in_order_while_the_leader_moves_and_dies, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct shop shop = {0};
    const struct rg_options options = {.connect_timeout_ms = 30000, .request_timeout_ms = 60000};
    char keys[RECORDS_MAX] = "";
    uint64_t acked[4] = {0}; /* the last offset of each key that is certainly acknowledged */
    uint64_t next[4] = {0};  /* the one after the last that was processed */
    cluster_open_healthy(&cluster, 3);
    ck_assert_int_eq(cluster_shell(&cluster, 0,
                                   "$A stream ensure orders && $A group ensure orders workers "
                                   "--group-mode keyed --max-waiting 8"),
                     0);
    ck_assert_int_eq(rg_connect(cluster.addresses[1], &options, &shop.client), RG_OK);
    for (size_t i = 0; i < 120; i++) {
        keys[i] = (char) ('a' + (i + 1) % 4);
    }
    publish(shop.client, keys);
    join(&shop);
    for (unsigned taken = 1; next[0] <= 120 || next[1] <= 120 || next[2] <= 120 || next[3] <= 120;
         taken++) {
        struct rg_record record;
        ck_assert_int_eq(rg_consumer_next(shop.consumer, 60000, &record), RG_OK);
        uint64_t key = record.offset % 4;
        ck_assert_uint_gt(record.offset, acked[key]);
        ck_assert_uint_le(record.offset, next[key] != 0 ? next[key] : 4);
        if (key == 0 && next[1] + next[2] + next[3] < 121 + 122 + 123) {
            (void) rg_nack(shop.consumer, record.offset, record.offset, 200, true); /* blocked */
            continue;
        }
        next[key] = record.offset + 4;
        acked[key] = rg_ack_sync(shop.consumer, record.offset, record.offset) == RG_OK
                         ? record.offset
                         : acked[key];
        if (taken % 45 == 0 && taken < 100) {
            rg_consumer_close(&shop.consumer); /* a drain would wait for its acknowledgements */
            ck_assert_int_eq(
                cluster_shell(&cluster, 0,
                              "n=$($A stream info orders | awk '$2 == \"leader\" {print $1}'); "
                              "$A node drain $n && $A node undrain $n"),
                0);
            join(&shop);
        }
        for (int node = 0; record.offset == 40 && record.attempt == 1 && node < 3; node++) {
            cluster_kill(&cluster, node, "logd-0");
        }
    }
    rg_consumer_close(&shop.consumer);
    rg_close(&shop.client);
}

TEST_WITHIN(a_key_that_is_behind_gets_its_messages_after_a_repair, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct shop shop = {0};
    const struct rg_options options = {.connect_timeout_ms = 30000, .request_timeout_ms = 60000};
    cluster_open_healthy(&cluster, 3);
    ck_assert_int_eq(cluster_shell(&cluster, 0,
                                   "$A stream ensure orders && $A group ensure orders workers "
                                   "--group-mode keyed --max-waiting 4"),
                     0);
    ck_assert_int_eq(rg_connect(cluster.addresses[0], &options, &shop.client), RG_OK);
    publish(shop.client, "aaaaaaaab");
    join(&shop);
    (void) expect_offset(shop.consumer, 1);
    delay(&shop, 1);
    process(&shop, 9);
    rg_consumer_close(&shop.consumer);
    rg_close(&shop.client);
    ck_assert_int_eq(cluster_shell(&cluster, 0, "$A stream verify --all"), 0);
    for (int i = 1; i < 3; i++) {
        cluster_down(&cluster, i);
    }
    for (int i = 1; i < 3; i++) {
        cluster_wipe_disk(&cluster, i, "data/logd");
        ck_assert_int_eq(cluster_up(&cluster, i, NULL), 0);
    }
    ck_assert_int_eq(cluster_shell(&cluster, 0, "$A stream repair --all --accept-loss"), 0);
    ck_assert_int_eq(rg_connect(cluster.addresses[0], &options, &shop.client), RG_OK);
    join(&shop);
    release(&shop);
    for (uint64_t offset = 1; offset <= 8; offset++) {
        process(&shop, offset);
    }
    rg_consumer_close(&shop.consumer);
    rg_close(&shop.client);
}

/* Each second record is left out, and is a range of its own in the group's log entries. */
TEST_WITHIN(the_changes_of_a_keyed_group_fit_into_the_smallest_journal_file, 120)
{
    struct shop shop = {.node =
                            NODE_UP("logd journal.file_size=1M", "logd limits.batch_size=256K")};
    char keys[RECORDS_MAX + 1] = "";
    shop.client = node_client(shop.node);
    node_expect(shop.node,
                "$A stream ensure orders && "
                "$A group ensure orders workers --group-mode keyed --filter a,b",
                OK);
    for (size_t i = 0; i < RECORDS_MAX; i++) {
        keys[i] = i % 2 == 0 ? 'a' : 'x';
    }
    for (unsigned i = 0; i < 320; i++) {
        publish(shop.client, keys);
    }
    publish(shop.client, "b");
    join(&shop);
    (void) expect_offset(shop.consumer, 1);
    process(&shop, 320 * RECORDS_MAX + 1);
    shop_end(&shop);
}

/* The records of 'x' make each message a range of its own. */
TEST_WITHIN(all_messages_of_a_keyed_group_can_come_back_in_one_entry, 120)
{
    enum { WINDOW = (1 << 20) / 64 };
    struct shop shop = {.node =
                            NODE_UP("logd journal.file_size=1M", "logd limits.batch_size=256K")};
    const struct rg_consume_options options = {.prefetch_messages = 1000000};
    shop.client = node_client(shop.node);
    node_expect(shop.node,
                "$A stream ensure orders && $A group ensure orders workers --group-mode keyed "
                "--filter 'a.*' --max-in-flight 1000000 --max-waiting 1000000 && "
                "seq 100000 | sed 's/.*/a.&:1\\nx:2/' | $A pub orders -K :",
                OK);
    ck_assert_int_eq(rg_consume(shop.client, stream, group, &options, &shop.consumer), RG_OK);
    ck_assert(WAIT_FOR(group_number(shop.node, "in_flight") >= WINDOW, LONG));
    ck_assert_uint_eq(group_number(shop.node, "in_flight"), WINDOW);
    node_expect(shop.node, "$A group pause orders workers && $A group release orders workers", OK);
    shop_end(&shop);
}

/* --- filters --- */

TEST_WITH(shop, a_filter_leaves_records_out_and_a_new_one_spares_delivered_messages)
{
    open_with(shop, "--filter a,b --max-holes 1", "axbx-axb");
    (void) expect_offset(shop->consumer, 1);
    (void) expect_offset(shop->consumer, 3);
    (void) expect_offset(shop->consumer, 6);
    process(shop, 8);
    publish(shop->client, "xxax");
    process(shop, 11);
    ck_assert_uint_eq(group_number(shop->node, "lag"), 3);

    /* A program that knows no filters leaves it as it is. */
    const struct rg_group_spec old = {.version = 2, .max_in_flight = 50};
    ck_assert_int_eq(rg_group_ensure(shop->client, stream, group, &old, NULL), RG_OK);
    node_expect(shop->node, "$A group info orders workers | grep '^filter *a,b$'", OK);

    rg_consumer_close(&shop->consumer);
    ck_assert_int_eq(rg_group_ensure_with(shop->client, stream, group,
                                          &(struct rg_group_spec){.version = 3},
                                          &(struct rg_group_keys){.filter = "a,x"}, NULL),
                     RG_OK);
    node_restart(shop->node, NODE_LOGD);
    join(shop);
    ck_assert_uint_eq(expect_offset(shop->consumer, 1).attempt, 2);
    (void) expect_offset(shop->consumer, 3);
    (void) expect_offset(shop->consumer, 6);
    ack(shop, 1, 6);
    ck_assert_uint_eq(group_number(shop->node, "floor"), 12);
}

TEST_WITH(shop, a_narrower_filter_drops_messages_that_wait_for_their_key)
{
    open_with(shop, "--group-mode keyed --filter a,b", "aab");
    (void) expect_offset(shop->consumer, 1);
    process(shop, 3);
    node_expect(shop->node, "$A group set orders workers filter=b", OK);
    ack(shop, 1, 1);
    publish(shop->client, "b");
    process(shop, 4);
    ck_assert(WAIT_FOR(group_number(shop->node, "floor") == 4, LONG));
}

/* The filter has left out the odd offsets from 3 on. 1 is a replayed dead letter whose record is
 * gone, 2 is finished, and 4 is a dead letter. */
static void widen_the_filter(struct shop *self, const char *mode, unsigned count, bool restarts)
{
    const struct rg_nack reject = {.reject = true};
    char line[128];
    (void) snprintf(line, sizeof line, "--group-mode %s --filter a --dlq dead", mode);
    node_expect(self->node, "$A stream set orders retention=acked --allow-data-loss", OK);
    open_with(self, line, "aaxa");
    (void) expect_offset(self->consumer, 1);
    ck_assert_int_eq(rg_nack_sync(self->consumer, 1, 1, &reject), RG_OK);
    process(self, 2);
    (void) expect_offset(self->consumer, 4);
    ck_assert_int_eq(rg_nack_sync(self->consumer, 4, 4, &reject), RG_OK);
    (void) snprintf(line, sizeof line,
                    "seq %u | sed 's/.*/x:1\\na:2/' | $A pub orders -K :", count);
    node_expect(self->node, line, OK);
    for (uint64_t offset = 6; offset < 6 + 2 * count; offset += 2) {
        (void) expect_offset(self->consumer, offset);
        ck_assert_int_eq(rg_ack(self->consumer, offset, offset), RG_OK);
    }
    ck_assert(WAIT_FOR(group_number(self->node, "floor") == 4 + 2 * count, LONG));
    ck_assert(WAIT_FOR(group_number(self->node, "dying") == 0, LONG));
    node_expect(self->node,
                "until $A stream info orders | grep -q '^first_offset *3$'; do sleep 0.1; done",
                OK);
    node_expect(self->node, "$A dlq replay orders workers 1", OK);
    (void) expect_offset(self->consumer, 1);
    delay(self, 1);
    if (restarts) {
        rg_consumer_close(&self->consumer);
    }

    node_expect(self->node, "$A group set orders workers filter=a,x", OK);
    ck_assert(WAIT_FOR(group_number(self->node, "lag") == 2 + count, LONG));
    if (restarts) {
        node_restart(self->node, NODE_LOGD);
        join(self);
    }
    ck_assert_int_eq(rg_group_release(self->client, stream, group, 1, 1, 0, NULL), RG_OK);
    bool has_replayed = false;
    for (uint64_t next = 3; next < 5 + 2 * count || !has_replayed;) {
        struct rg_record record;
        ck_assert_int_eq(rg_consumer_next(self->consumer, LONG * 1000, &record), RG_OK);
        ck_assert(record.offset == 1 || (record.offset == next && record.attempt == 1));
        has_replayed = has_replayed || record.offset == 1;
        next += record.offset == 1 ? 0 : 2;
        ck_assert_int_eq(rg_ack(self->consumer, record.offset, record.offset), RG_OK);
    }
    node_expect(self->node, "$A dlq replay orders workers 4", OK);
    process(self, 4);
    ck_assert_uint_eq(group_number(self->node, "check_errors"), 0);
}

TEST_WITH(shop, a_wider_filter_of_a_queue_adds_what_was_left_out_and_changes_nothing_else)
{
    widen_the_filter(shop, "shared", 1100, true); /* more ranges than one log entry takes */
}

TEST_WITH(shop, a_wider_filter_of_a_keyed_queue_adds_only_what_was_left_out)
{
    widen_the_filter(shop, "keyed", 5, false);
}

TEST_WITH(shop, a_wider_filter_of_a_strict_queue_adds_only_what_was_left_out)
{
    widen_the_filter(shop, "exclusive", 5, false);
}

TEST_WITH(shop, a_filter_keeps_strict_order_and_too_old_messages_become_dead_letters)
{
    open_with(shop, "--group-mode exclusive --filter a --dlq dead", "axaxaxa");
    for (uint64_t offset = 1; offset <= 7; offset += 2) {
        (void) expect_offset(shop->consumer, offset);
    }
    ck_assert_int_eq(rg_nack(shop->consumer, 3, 3, 0, true), RG_OK);
    ck_assert_uint_eq(expect_offset(shop->consumer, 3).failed, 1);
    process(shop, 5);
    ck_assert_uint_eq(group_number(shop->node, "floor"), 6);

    rg_consumer_close(&shop->consumer);
    publish(shop->client, "xax");
    node_expect(shop->node, "$A group set orders workers dlq.max_age=1ms", OK);
    join(shop);
    ck_assert(WAIT_FOR(group_number(shop->node, "dead") == 2, LONG));
    ck_assert_uint_eq(group_number(shop->node, "floor"), 10);
}

TEST_WITH(shop, a_consumer_that_drains_gives_back_only_the_messages_it_has_not_taken)
{
    open_with(shop, "--group-mode keyed", "abcac");
    expect_offsets(shop->consumer, 1, 3);
    ack(shop, 3, 3);
    (void) expect_offset(shop->consumer, 5);
    publish(shop->client, "db");
    (void) expect_offset(shop->consumer, 6);
    ack(shop, 1, 2); /* 4 and 7 come in one delivery, around 5 and 6 */
    ck_assert(WAIT_FOR(group_number(shop->node, "in_flight") == 4, LONG));
    ck_assert_int_eq(rg_consumer_drain(shop->consumer, 0), RG_OK);
    ck_assert(WAIT_FOR(group_number(shop->node, "in_flight") == 2, LONG));
    ack(shop, 5, 6);
}

TEST_WITH(shop, an_in_memory_group_can_be_keyed_and_have_a_filter)
{
    const struct rg_consume_options options = {.mode = RG_MODE_KEYED};
    publish(shop->client, "axab");
    ck_assert_int_eq(
        rg_consume_with(shop->client, stream, NULL, &options, "a,,b", 0, &shop->consumer),
        RG_ERR_BAD_CONFIG);
    ck_assert_int_eq(
        rg_consume_with(shop->client, stream, NULL, &options, "a,b", 0, &shop->consumer), RG_OK);
    (void) expect_offset(shop->consumer, 1);
    process(shop, 4);
    ack(shop, 1, 1);
    process(shop, 3);
}

TEST_WITH(shop, a_client_that_cannot_read_gaps_is_cancelled_and_refused)
{
    struct raw *raw = raw_open(shop->node);
    raw_consume(raw, 1, stream, group, 10);
    node_expect(shop->node, "$A group set orders workers filter=a", OK);
    expect_cancel(&raw, ERR_UNSUPPORTED);
    raw = raw_open(shop->node);
    (void) raw_post_consume(raw, 1, stream, group, 10);
    ck_assert_int_eq(raw_error_code(raw, LONG), -ERR_UNSUPPORTED);
    raw_close(&raw);
}

TEST_WITH(shop, plans_set_the_fields_of_keys_and_wrong_values_are_refused)
{
    node_expect(shop->node,
                "echo 'streams = ({name = \"orders\"; groups = ({name = \"workers\"; "
                "mode = \"keyed\"; filter = \"eu.#,us.*\"; max_waiting = 7;});});' > $D/plan && "
                "$A stream ensure -f $D/plan && $A group info orders workers | "
                "grep -Ec '^(mode +keyed|filter +eu.#,us..|max_waiting +7)$' | grep -x 3",
                OK);
    node_expect(shop->node, "$A group set orders workers dlq.max_distance=5 2>&1 | grep BAD_CONFIG",
                OK);
    node_expect(shop->node, "$A group set orders workers filter=a,,b 2>&1 | grep BAD_CONFIG", OK);
    node_expect(
        shop->node,
        "$A group set orders workers filter= && ! $A group info orders workers | grep ^filter", OK);
    node_expect(shop->node,
                "o='s -n 300 --keys 20 --blocked'; $A bench publish $o && $A bench keyed $o && "
                "$A bench filtered $o -g f --filter 'k.7.*'",
                OK);
}
