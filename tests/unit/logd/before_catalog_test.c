/* Decisions that logd must delay until it has read the catalogue, which may have changed while logd
 * was stopped. */
#include <stdio.h>

#include "common/daemon/freshness.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/pb.h"
#include "logd/catalog/client.h"
#include "logd/consumers/groups.h"
#include "logd/ids/ids.h"
#include "logd/base/kinds.h"
#include "logd/stream/retention.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/node_lib.h"

enum { LIVE = 5, NIGHTLY = 6, RECORDS = 10 };

/* Set the catalogue to one stream with this setting and these groups. */
static void catalog_is(struct node *node, uint32_t field, uint64_t value, uint64_t last_group)
{
    struct buf spec CLOSED_BY(buf_release) = {0};
    pb_append_varint(&spec, field, value);
    snapshot_begin(&node->changes, ++node->revision, false);
    catalog_stream_append(&node->changes, NODE_STREAM, 1, buf_span(&spec));
    for (uint64_t id = LIVE; id <= last_group; id++) {
        struct buf group = {0};
        char name[16];
        (void) snprintf(name, sizeof(name), "g%u", (unsigned) id);
        pb_append_varint(&group, 1, id);
        pb_append_varint(&group, 2, NODE_STREAM);
        pb_append_bytes(&group, 3, span_of(name));
        pb_append_bytes(&group, 5, (struct span){0});
        pb_append_bytes(&node->changes, 6, buf_span(&group));
        buf_release(&group);
    }
}

static bool is_current(void *ud)
{
    const struct node *node = ud;
    return logd_catalog_is_current(node->logd);
}

static bool is_settled(void *ud)
{
    const struct stream *stream = node_stream(ud, NODE_STREAM);
    return stream->wanted.size == 0 && replica_in_flight(stream->replica) == 0;
}

/* Let the group LIVE acknowledge everything. The other groups have no position. */
static void live_takes_all(struct node *node)
{
    struct stream *stream = node_stream(node, NODE_STREAM);
    struct buf entry = {0};
    uint64_t index;
    pb_append_varint(&entry, 1, LIVE);
    pb_append_bytes(&entry, 2, span_of("g5"));
    pb_append_varint(&entry, 3, stream->next_offset - 1);
    ck_assert_int_eq(stream_propose_control(stream, LOG_KIND_GROUP, buf_span(&entry), &index), 0);
    buf_release(&entry);
    node_run_until(node, is_settled, node);
}

static uint64_t first_after_a_look(struct node *node)
{
    struct stream *stream = node_stream(node, NODE_STREAM);
    node_run_until(node, is_settled, node);
    retention_look(stream);
    node_run_until(node, is_settled, node);
    return stream->first_offset;
}

/* Restart logd, first while raftd does not answer, then with raftd. */
static void check_kept_over_restarts(struct node *node, bool loses_database)
{
    for (unsigned life = 0; life < 2; life++) {
        node_stop(node);
        if (loses_database) {
            node_remove_db(node);
        }
        node->mute = life == 0;
        node->options.catalog_wait_ms = node->mute ? 1 : 60000;
        node_start(node);
        ck_assert_uint_eq(first_after_a_look(node), 1);
    }
    ck_assert(is_current(node));
}

TEST(acked_records_are_kept_for_a_group_that_only_the_catalogue_knows)
{
    for (unsigned i = 0; i < 2; i++) {
        struct node node;
        node_init(&node);
        catalog_is(&node, 8, 1, NIGHTLY);
        node_start(&node);
        (void) node_publish(&node, NODE_STREAM, 1, RECORDS, 10);
        live_takes_all(&node);
        ck_assert_uint_eq(first_after_a_look(&node), 1);
        check_kept_over_restarts(&node, i == 1);
        node_end(&node);
    }
}

TEST(acked_records_are_removed_when_raftd_is_back_and_the_group_was_deleted)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    catalog_is(&node, 8, 1, NIGHTLY);
    node.options.retention_ms = 10;
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM, 1, RECORDS, 10);
    live_takes_all(&node);
    ck_assert_uint_eq(first_after_a_look(&node), 1);
    node_stop(&node);
    catalog_is(&node, 8, 1, LIVE);
    node_start(&node);
    node_run_until(&node, is_current, &node);
    ck_assert_uint_eq(first_after_a_look(&node), RECORDS + 1);
}

TEST(acked_records_are_kept_while_another_group_is_being_deleted)
{
    struct node node CLOSED_BY(node_end);
    node_init(&node);
    catalog_is(&node, 8, 1, NIGHTLY);
    node_start(&node);
    (void) node_publish(&node, NODE_STREAM, 1, RECORDS, 10);
    live_takes_all(&node);
    struct stream *stream = node_stream(&node, NODE_STREAM);
    /* The catalogue removes the group, but the log entry that removes it is not applied yet. */
    struct buf changes = {0};
    pb_append_varint(&changes, 1, ++node.revision);
    pb_append_varint(&changes, 7, LIVE);
    catalog_client_on_changes(node.logd->catalog, bus_peer_link(bus_connect(node.bus, "raftd-0")),
                              buf_span(&changes));
    buf_release(&changes);
    ck_assert_uint_eq(groups_count(stream->groups), 1);
    retention_look(stream);
    node_run_until(&node, is_settled, &node);
    ck_assert_uint_eq(stream->first_offset, 1);
}

TEST(a_limit_that_was_raised_while_logd_was_down_loses_nothing)
{
    static const struct {
        uint32_t field;
        uint64_t small, large;
    } limits[] = {{2, 60000, 86400000}, {3, 100, 1 << 20}, {4, 3, 1000}};
    struct timesource_manual hands = {.monotonic_us = UINT64_C(3000000000),
                                      .real_us = UINT64_C(1700000000000000)};
    struct timesource time = timesource_manual_make(&hands);
    for (size_t i = 0; i < sizeof(limits) / sizeof(limits[0]); i++) {
        struct node node;
        node_init(&node);
        node.options.time = &time;
        node.options.retention_ms = 3600000; /* so that nothing is removed while logd runs */
        catalog_is(&node, limits[i].field, limits[i].small, 0);
        node_start(&node);
        node_run_until(&node, is_settled, &node);
        (void) node_publish(&node, NODE_STREAM, 1, RECORDS, 100);
        ck_assert_uint_eq(node_stream(&node, NODE_STREAM)->first_offset, 1);
        hands.monotonic_us += 120000000;
        hands.real_us += 120000000;
        catalog_is(&node, limits[i].field, limits[i].large, 0);
        check_kept_over_restarts(&node, false);
        node_end(&node);
    }
}

TEST_WITH(node, a_longer_window_of_message_ids_holds_before_it_is_in_the_log)
{
    for (unsigned i = 0; i < 2; i++) {
        struct buf dedup = {0};
        struct buf spec = {0};
        struct buf changes = {0};
        pb_append_varint(&dedup, 1, IDS_OPTIONAL);
        pb_append_varint(&dedup, 2, i == 0 ? 1000 : 5000);
        pb_append_bytes(&spec, 7, buf_span(&dedup));
        pb_append_varint(&changes, 1, ++node->revision);
        catalog_stream_append(&changes, 2000, 1 + i, buf_span(&spec));
        catalog_client_on_changes(node->logd->catalog,
                                  bus_peer_link(bus_connect(node->bus, "raftd-0")),
                                  buf_span(&changes));
        const struct stream *stream = node_stream(node, 2000);
        ck_assert_uint_ne(stream->wanted.size, 0);
        ck_assert_uint_eq(ids_spec(stream->ids)->window_us, i == 0 ? 1000000 : 5000000);
        buf_release(&dedup);
        buf_release(&spec);
        buf_release(&changes);
    }
}

static bool was_asked(void *ud)
{
    const struct node *node = ud;
    return node->watches == 2;
}

/* logd.c binds the bus only when logd is ready. So a fence that was set while logd was down applies
 * to the very first request. */
TEST(requests_wait_until_the_catalogue_was_read_or_raftd_stays_away)
{
    struct node node CLOSED_BY(node_release);
    node_init(&node);
    node.options.catalog_wait_ms = 600000;
    node_start(&node);
    node_stop(&node);
    for (unsigned i = 0; i < 2; i++) {
        bool stays_away = i == 1;
        node.mute = true;
        node.watches = 1;
        node.options.catalog_wait_ms = stays_away ? 1 : 600000;
        ck_assert_int_eq(node_open(&node), 0);
        node_run_until(&node, was_asked, &node);
        if (stays_away) {
            node_run_until(&node, node_is_ready, &node);
            ck_assert(!logd_has_read_catalog(node.logd));
        } else {
            ck_assert(!node.ready);
        }
        node_stop(&node);
    }
}

TEST_WITH(node, the_catalogue_is_complete_without_a_lease)
{
    LOCAL_BUF(seen);
    node_run_until(node, is_current, node);
    VIEW_WRITE(&seen, log_seen, .revision = node->revision + 100, .is_first = true);
    freshness_hear(node->logd->freshness, buf_span(&seen));
    ck_assert(!logd_catalog_is_leased(node->logd)); /* raftd's next answer would renew it */
    ck_assert(logd_catalog_is_complete(node->logd));
}
