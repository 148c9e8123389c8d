/* Changes of the replicas that streams have. */
#include "tests/lib/test.h"

#include <string.h>

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"
#include "raftd/leader/plan_io.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { FIRST_GROUP = CATALOG_LOG_GROUP_FIRST };

/* A stream that has one replica, in a cluster of four nodes. */
static struct catalog *catalog_begin(void)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog = catalog_new(NULL, NULL);
    command_bootstrap(&command, 1);
    ck_assert_int_eq(apply(catalog, &command), 0);
    buf_reset(&command);
    command_ensure_stream(&command, "orders", 1, "", 1);
    ck_assert_int_eq(apply(catalog, &command), 0);
    for (uint32_t node = 1; node <= 4; node++) {
        put_disk(catalog, node, (uint8_t) node);
    }
    return catalog;
}

static int place(struct catalog *catalog, const uint32_t *nodes, size_t count)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    size_t replicas = pb_begin(&command, CATALOG_COMMAND__REPLICAS);
    pb_append_varint(&command, CATALOG_REPLICAS__LOG_GROUP, FIRST_GROUP);
    for (size_t i = 0; i < count; i++) {
        pb_append_varint(&command, CATALOG_REPLICAS__NODES, nodes[i]);
    }
    pb_end(&command, replicas);
    return apply(catalog, &command);
}

#define PLACE(catalog, ...)                                                                        \
    place((catalog), (const uint32_t[]){__VA_ARGS__},                                              \
          sizeof((const uint32_t[]){__VA_ARGS__}) / sizeof(uint32_t))

struct told {
    uint32_t node, incarnation;
};

/* Send a report of the stream's leader about these replicas. `field` is ADDS or MEMBERS. */
static int tell(struct catalog *catalog, uint32_t field, uint64_t report, const struct told *told,
                size_t count)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    size_t replicas = pb_begin(&command, CATALOG_COMMAND__REPLICAS);
    pb_append_varint(&command, CATALOG_REPLICAS__LOG_GROUP, FIRST_GROUP);
    pb_append_varint(&command, CATALOG_REPLICAS__REPORT, report);
    pb_append_varint(&command, CATALOG_REPLICAS__ALL_VOTE, 1);
    for (size_t i = 0; i < count; i++) {
        size_t replica = pb_begin(&command, field);
        pb_append_varint(&command, CATALOG_REPLICA__NODE, told[i].node);
        pb_append_varint(&command, CATALOG_REPLICA__INCARNATION, told[i].incarnation);
        pb_end(&command, replica);
    }
    pb_end(&command, replicas);
    return apply(catalog, &command);
}

#define TELL(catalog, field, report, ...)                                                          \
    tell((catalog), (field), (report), (const struct told[]){__VA_ARGS__},                         \
         sizeof((const struct told[]){__VA_ARGS__}) / sizeof(struct told))

static const struct catalog_placement *placement_of(const struct catalog *catalog)
{
    return find_stream(catalog, "orders")->placement;
}

static uint32_t incarnation_on(const struct catalog *catalog, uint32_t node)
{
    const struct catalog_replicas *wanted = &placement_of(catalog)->wanted;
    for (unsigned i = 0; i < wanted->count; i++) {
        if (wanted->items[i].node == node) {
            return wanted->items[i].incarnation;
        }
    }
    return 0;
}

static bool needs_node(const struct catalog *catalog, uint32_t node)
{
    struct buf reason CLOSED_BY(buf_release) = {0};
    bool is_needed = catalog_needs_node(catalog, node, &reason);
    ck_assert_int_eq(strstr(buf_text(&reason), "default/orders") != NULL, is_needed);
    return is_needed;
}

TEST(a_stream_grows_and_its_leader_reports_the_members)
{
    struct catalog *catalog = catalog_begin();
    ck_assert_ptr_null(placement_of(catalog));
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(incarnation_on(catalog, 1), 1); /* the first replica keeps its data */
    ck_assert_uint_eq(incarnation_on(catalog, 2), 2);
    ck_assert_uint_eq(incarnation_on(catalog, 3), 3);
    ck_assert_uint_eq(placement_of(catalog)->member_count, 1);
    ck_assert(needs_node(catalog, 1)); /* the others have no records yet */

    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__ADDS, 100, {2, 2}, {3, 3}), 0);
    ck_assert_uint_eq(placement_of(catalog)->member_count, 3);
    ck_assert(!placement_of(catalog)->is_settled);
    ck_assert(needs_node(catalog, 1));
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__MEMBERS, 120, {1, 1}, {2, 2}, {3, 3}), 0);
    ck_assert(placement_of(catalog)->is_settled);
    ck_assert(!needs_node(catalog, 1));
    catalog_destroy(&catalog);
}

TEST(the_first_streams_that_need_a_node_are_named)
{
    struct buf reason CLOSED_BY(buf_release) = {0};
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog = catalog_begin();
    for (uint8_t i = 2; i <= 5; i++) {
        const char name[] = {(char) ('0' + i), '\0'};
        buf_reset(&command);
        command_ensure_stream(&command, name, 1, "", i);
        ck_assert_int_eq(apply(catalog, &command), 0);
    }
    ck_assert(catalog_needs_node(catalog, 1, &reason));
    ck_assert_ptr_nonnull(strstr(buf_text(&reason), " and 2 more"));
    catalog_destroy(&catalog);
}

TEST(only_replicas_of_the_placement_may_be_added)
{
    struct catalog *catalog = catalog_begin();
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__ADDS, 9, {2, 2}), ERR_NOT_FOUND);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_int_eq(PLACE(catalog, 1, 3, 4), 0);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__ADDS, 9, {3, 3}, {2, 2}), ERR_NOT_FOUND);
    ck_assert_uint_eq(placement_of(catalog)->member_count, 1);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 2), ERR_BAD_CONFIG);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 9), ERR_NOT_FOUND);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3, 4, 5, 6), ERR_BAD_CONFIG);
    catalog_destroy(&catalog);
}

/* If the late report counted, nodes 2 and 3 would remove their data, although they are members. */
TEST(a_late_report_does_not_remove_a_replica_that_was_added_since)
{
    struct catalog *catalog = catalog_begin();
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__ADDS, 100, {2, 2}, {3, 3}), 0);
    ck_assert_int_eq(PLACE(catalog, 1), 0);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__MEMBERS, 99, {1, 1}), ERR_ALREADY);
    ck_assert_uint_eq(placement_of(catalog)->member_count, 3);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__MEMBERS, 130, {1, 1}), 0);
    ck_assert_uint_eq(placement_of(catalog)->member_count, 1);
    ck_assert(placement_of(catalog)->is_settled);
    catalog_destroy(&catalog);
}

/* A replica that came back without its data could vote a second time. */
TEST(a_replica_that_was_given_up_never_comes_back)
{
    struct catalog *catalog = catalog_begin();
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__ADDS, 100, {2, 2}, {3, 3}), 0);
    ck_assert_int_eq(PLACE(catalog, 1, 3, 4), 0);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(incarnation_on(catalog, 2), 2); /* this replica was still a member */
    ck_assert_int_eq(PLACE(catalog, 1, 3, 4), 0);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__MEMBERS, 130, {1, 1}, {3, 3}), 0);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(incarnation_on(catalog, 2), 6);
    catalog_destroy(&catalog);
}

TEST(a_lost_disk_gets_a_new_replica_and_the_old_one_counts_until_the_group_has_changed)
{
    struct catalog *catalog = catalog_begin();
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__ADDS, 100, {2, 2}, {3, 3}), 0);
    put_disk(catalog, 2, 77);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(incarnation_on(catalog, 2), 4);
    ck_assert_uint_eq(placement_of(catalog)->member_count, 3);
    put_disk(catalog, 2, 2); /* the old disk is mounted again */
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(incarnation_on(catalog, 2), 2);
    catalog_destroy(&catalog);
}

/* raftd may have chosen the nodes before it knew that the first disk is gone. The stream waits for
 * that disk, because only that disk has its records. */
TEST(a_stream_without_its_first_disk_does_not_grow)
{
    struct catalog *catalog = catalog_begin();
    put_disk(catalog, 1, 77);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), ERR_NOT_FOUND);
    ck_assert_ptr_null(placement_of(catalog));
    put_disk(catalog, 1, 1);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    catalog_destroy(&catalog);
}

TEST(the_replicas_of_a_stream_are_saved)
{
    struct catalog *catalog = catalog_begin();
    struct buf saved CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__ADDS, 100, {2, 2}, {3, 3}), 0);
    catalog_stream_pack(find_stream(catalog, "orders"), &saved);
    struct catalog *other = catalog_new(NULL, NULL);
    ck_assert_int_eq(catalog_restore_stream(other, buf_span(&saved)), 0);
    struct buf again CLOSED_BY(buf_release) = {0};
    catalog_stream_pack(find_stream(other, "orders"), &again);
    ck_assert(span_equal(buf_span(&saved), buf_span(&again)));
    ck_assert_uint_eq(placement_of(other)->report, 100);
    ck_assert_uint_eq(placement_of(other)->incarnation, 3);
    catalog_destroy(&other);
    catalog_destroy(&catalog);
}

/* --- which nodes --- */

/* The nodes that the stream should get, one bit each; 0: no change. `up` has such bits, too. */
static unsigned renew(const struct catalog *catalog, unsigned up)
{
    struct plan plan CLOSED_BY(plan_io_release) = {0};
    struct history history CLOSED_BY(history_release) = {0};
    unsigned chosen = 0;
    plan_io_read(&plan, catalog, NULL, 0);
    for (size_t i = 0; i < plan.node_count; i++) {
        plan.nodes[i].is_up = plan.nodes[i].is_well = (up >> plan.nodes[i].number & 1) != 0;
    }
    plan.streams[0].has_leader = true;
    plan_decide(&plan, &history);
    for (size_t i = 0; plan.change_count != 0 && i < plan.streams[0].count; i++) {
        chosen |= 1U << plan.nodes[plan.streams[0].nodes[i]].number;
    }
    return chosen;
}

/* A change of the reconciler: from the nodes 1, 2 and `before` to 1, 2 and `after`. */
static int replace(struct catalog *catalog, uint32_t before, uint32_t after)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    size_t replicas = pb_begin(&command, CATALOG_COMMAND__REPLICAS);
    pb_append_varint(&command, CATALOG_REPLICAS__LOG_GROUP, FIRST_GROUP);
    for (uint32_t node = 1; node <= 3; node++) {
        pb_append_varint(&command, CATALOG_REPLICAS__NODES, node < 3 ? node : after);
        pb_append_varint(&command, CATALOG_REPLICAS__BEFORE, node < 3 ? node : before);
    }
    pb_end(&command, replicas);
    return apply(catalog, &command);
}

TEST(a_change_that_was_computed_from_another_placement_is_refused)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_begin();
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_int_eq(replace(catalog, 3, 4), 0);
    ck_assert_int_eq(replace(catalog, 3, 3), ERR_DIFFERS);
}

TEST(a_stream_gets_new_replicas_when_there_are_nodes_for_them)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct catalog *catalog = catalog_begin();
    ck_assert_uint_eq(renew(catalog, 0x06), 0); /* only two nodes are up */
    ck_assert_uint_eq(renew(catalog, 0x0e), 0x0e);
    ck_assert_uint_eq(renew(catalog, 0x0c), 0x0e); /* node 1 stays: it has the records */
    put_disk(catalog, 1, 77);
    ck_assert_uint_eq(renew(catalog, 0x0e), 0); /* the records are on the first disk */
    put_disk(catalog, 1, 1);
    ck_assert_uint_eq(renew(catalog, 0x0e), 0x0e);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(renew(catalog, 0x02), 0); /* nodes that are down may come back */
    put_disk(catalog, 2, 77);
    ck_assert_uint_eq(renew(catalog, 0x1e), 0x0e);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(renew(catalog, 0x1e), 0);
    command_node(&command, 3, false);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_uint_eq(renew(catalog, 0x0e), 0);
    buf_reset(&command);
    command_drain(&command, 4, CLUSTER_DRAINED);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_uint_eq(renew(catalog, 0x1e), 0); /* node 4 is drained, so it gets no replica */
    buf_reset(&command);
    command_drain(&command, 4, 0);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_uint_eq(renew(catalog, 0x1e), 0x16);
    ck_assert_int_eq(PLACE(catalog, 1), 0);
    ck_assert_uint_eq(renew(catalog, 0x1e), 0); /* the user chose one replica */
    catalog_destroy(&catalog);
}

/* --- repairs --- */

enum { REPAIR_TERM = 9 };

/* Let a stream continue on node 2. `name`: of a stream that the catalogue has lost, or NULL. */
static int repair(struct catalog *catalog, uint64_t log_group, uint32_t known, const char *name)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    struct uuid id;
    memset(id.bytes, 2,
           sizeof(id.bytes)); /* the disk, the sender ID, and the ID of a lost stream */
    size_t replicas = pb_begin(&command, CATALOG_COMMAND__REPLICAS);
    pb_append_varint(&command, CATALOG_REPLICAS__LOG_GROUP, log_group);
    pb_append_varint(&command, CATALOG_REPLICAS__KNOWN_INCARNATION, known);
    size_t part = pb_begin(&command, CATALOG_REPLICAS__SURVIVOR);
    pb_append_varint(&command, CATALOG_REPLICA__NODE, 2);
    pb_append_varint(&command, CATALOG_REPLICA__INCARNATION, 7);
    pb_append_bytes(&command, CATALOG_REPLICA__DISK, uuid_span(&id));
    pb_end(&command, part);
    part = pb_begin(&command, CATALOG_REPLICAS__REPAIR);
    pb_append_bytes(&command, CATALOG_REPAIR__SENDER_ID, uuid_span(&id));
    pb_append_varint(&command, CATALOG_REPAIR__TERM, REPAIR_TERM);
    pb_append_varint(&command, CATALOG_REPAIR__COUNT, 1);
    pb_end(&command, part);
    if (name != NULL) {
        part = pb_begin(&command, CATALOG_REPLICAS__STREAM);
        pb_append_bytes(&command, CATALOG_STREAM__NAMESPACE, span_of("default"));
        pb_append_bytes(&command, CATALOG_STREAM__NAME, span_of(name));
        pb_append_bytes(&command, CATALOG_STREAM__STREAM_ID, uuid_span(&id));
        pb_append_bytes(&command, CATALOG_STREAM__SPEC, (struct span){0});
        pb_end(&command, part);
    }
    pb_end(&command, replicas);
    return apply(catalog, &command);
}

TEST(a_repaired_stream_grows_only_after_its_survivor_has_reported)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_begin();
    const struct catalog_stream *stream = find_stream(catalog, "orders");
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_int_eq(repair(catalog, FIRST_GROUP, 1, NULL), ERR_DIFFERS);
    ck_assert_int_eq(repair(catalog, FIRST_GROUP, 3, NULL), 0);
    ck_assert(!uuid_equal(catalog_stream_sender(stream), &stream->id));

    uint64_t lost_leader = (uint64_t) (REPAIR_TERM - 1) << 32 | 5;
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__MEMBERS, lost_leader, {1, 1}), ERR_ALREADY);
    ck_assert_uint_eq(renew(catalog, 0x0e), 0);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), ERR_NO_QUORUM);

    uint64_t survivor = (uint64_t) (REPAIR_TERM + 1) << 32 | 1;
    ck_assert_int_eq(TELL(catalog, CATALOG_REPLICAS__MEMBERS, survivor, {2, 7}), 0);
    ck_assert_uint_eq(renew(catalog, 0x0e), 0x0e);
    ck_assert_int_eq(PLACE(catalog, 1, 2, 3), 0);
    ck_assert_uint_eq(incarnation_on(catalog, 2), 7);
    ck_assert_uint_eq(incarnation_on(catalog, 1), 8);
}

TEST(a_repair_enters_only_streams_whose_numbers_were_lost)
{
    struct catalog *catalog CLOSED_BY(catalog_destroy) = catalog_begin();
    struct buf command CLOSED_BY(buf_release) = {0};
    ck_assert_int_eq(repair(catalog, FIRST_GROUP + 1, 0, "late"), ERR_NOT_FOUND);
    command_lost(&command, FIRST_GROUP + 1, 0);
    ck_assert_int_eq(apply(catalog, &command), 0);
    ck_assert_int_eq(repair(catalog, FIRST_GROUP + 1, 0, "orders"), ERR_STREAM_CHANGED);
    ck_assert_int_eq(repair(catalog, FIRST_GROUP + 1, 0, "late"), 0);
    ck_assert_uint_eq(find_stream(catalog, "late")->log_group, FIRST_GROUP + 1);
}
