/* When a voter may leave the group of a stream. */
#include "tests/unit/logd/cluster_lib.h"

#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/cluster/replicas.h"
#include "logd/cluster/stopped.h"
#include "logd/stream/body.h"
#include "tests/lib/test.h"

/* The catalogue wants only one of the two followers, and that one is down. */
TEST_WITHIN(a_voter_stays_while_the_others_would_have_no_majority, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_agree(&trio);
    unsigned leader = trio_leader(&trio);
    unsigned down = (leader + 1) % TRIO;
    uint32_t incarnations[TRIO] = {0};
    incarnations[leader] = incarnations[down] = 1;
    trio_kill(&trio, down, 0);
    const struct replica *replica = node_stream(&trio.nodes[leader].node, TRIO_STREAM)->replica;
    uint64_t next = 11;
    while (replica_keeps_up(replica, (struct raft_id){down + 1, 1})) {
        ck_assert_uint_eq(trio_publish(&trio, next, 1), next);
        next++;
    }
    trio_place(&trio, incarnations);
    for (uint64_t end = next + 300; next < end; next++) {
        ck_assert_uint_eq(trio_publish(&trio, next, 1), next);
    }
    ck_assert(!trio.replicas.is_settled);
    trio_start(&trio, down);
    trio_settle(&trio);
    ck_assert_uint_eq(trio_publish(&trio, next, 1), next);
}

/* The stream is to move from its follower to a node that is down. */
TEST_WITHIN(a_voter_stays_until_its_successor_votes, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct raft_members members;
    trio_begin(&trio);
    unsigned leader = trio_leader(&trio);
    unsigned target = (leader + 1) % TRIO;
    uint32_t incarnations[TRIO] = {1, 1, 1};
    incarnations[target] = 0;
    trio_place(&trio, incarnations);
    trio_settle(&trio);
    trio_kill(&trio, target, 0);
    incarnations[target] = 2;
    incarnations[(leader + 2) % TRIO] = 0;
    trio_place(&trio, incarnations);
    for (uint64_t next = 1; next < 600; next++) {
        ck_assert_uint_eq(trio_publish(&trio, next, 1), next);
    }
    (void) replica_members(node_stream(&trio.nodes[leader].node, TRIO_STREAM)->replica, &members);
    ck_assert_uint_eq(raft_members_voters(&members), 2);
    trio_start(&trio, target);
    trio_settle(&trio);
}

static const struct stream *third(const struct trio *trio)
{
    return streams_find(trio->nodes[2].node.logd, TRIO_STREAM);
}

TEST_WITHIN(a_replica_on_an_old_copy_stays_until_its_group_has_removed_it, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_agree(&trio);
    ck_assert_int_eq(stopped_make_old(trio.nodes[2].node.logd), 0);
    trio_restart(&trio, 2);
    ck_assert_uint_eq(trio_publish(&trio, 11, 10), 11);
    ck_assert(stream_is_stopped(third(&trio)));
    ck_assert_uint_le(third(&trio)->next_offset, 11);

    trio_kill(&trio, 1, 0);
    trio_place(&trio, (const uint32_t[]){1, 1, 2});
    trio_restart(&trio, 2);
    ck_assert(third(&trio)->replica != NULL);
    trio_start(&trio, 1);
    trio_settle(&trio);
    trio_agree(&trio);
    ck_assert_uint_eq(third(&trio)->next_offset, 21);
    trio_check_records(&trio, 21);
}

/* The stream was moved between the snapshots of a backup: this copy may be its only one. */
TEST_WITHIN(a_replica_on_an_old_copy_stays_while_the_cluster_is_on_hold, 60)
{
    struct trio trio CLOSED_BY(trio_end);
    struct buf told CLOSED_BY(buf_release) = {0};
    trio_begin(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_agree(&trio);
    struct logd *logd = trio.nodes[2].node.logd;
    ck_assert_int_eq(stopped_make_old(logd), 0);
    size_t replica = pb_begin(&told, CATALOG_STREAM__PLACEMENT);
    pb_append_varint(&told, CATALOG_REPLICA__NODE, 4);
    pb_append_varint(&told, CATALOG_REPLICA__INCARNATION, 2);
    pb_end(&told, replica);
    pb_append_varint(&told, CATALOG_STREAM__INCARNATION, 2);

    logd->mode.is_on_hold = true;
    ck_assert_int_eq(place_leave(logd, buf_span(&told), TRIO_STREAM, 3), PLACE_OPENS);
    ck_assert(!stream_is_removed(third(&trio)));
    logd->mode.is_on_hold = false;
    ck_assert_int_eq(place_leave(logd, buf_span(&told), TRIO_STREAM, 3), PLACE_STAYS_CLOSED);
    ck_assert(stream_is_removed(third(&trio)));
}
