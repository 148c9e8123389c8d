/* A replica that has copied a log with gaps, or returns to a node, is loaded while logd runs. */
#include <stdio.h>

#include "common/base/err.h"
#include "common/replica/private.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/kinds.h"
#include "logd/chunk/chunks.h"
#include "logd/consumers/groups.h"
#include "logd/ids/private.h"
#include "logd/recovery/snapshot.h"
#include "logd/stream/peaks.h"
#include "tests/lib/test.h"
#include "tests/unit/logd/cluster_lib.h"

enum { BATCH = 1000, KEPT_FROM = 20, GROUP = 7 };

struct moving {
    struct trio trio;
    uint64_t count; /* of records; each has its number as its ID */
    uint32_t incarnation;
};

static struct logd *third_logd(const struct moving *self)
{
    return self->trio.nodes[2].node.logd;
}

static struct stream *third(const struct moving *self)
{
    return streams_find(third_logd(self), TRIO_STREAM);
}

static struct stream *leader(struct moving *self)
{
    return node_stream(&self->trio.nodes[trio_leader(&self->trio)].node, TRIO_STREAM);
}

static void publish(struct moving *self)
{
    struct buf batch CLOSED_BY(buf_release) = {0};
    struct buf meta CLOSED_BY(buf_release) = {0};
    struct answer answer CLOSED_BY(answer_clear) = {0};
    for (unsigned i = 0; i < BATCH; i++) {
        char text[200];
        int size = snprintf(text, sizeof(text), "%0190u", (unsigned) self->count + i);
        batch_append(&batch, span_of(text), span_make(text + size - 8, 8), (struct span){0},
                     (struct span){0});
    }
    pb_append_fixed64(&meta, LOG_PUBLISH__PRODUCER, 77);
    pb_append_varint(&meta, LOG_PUBLISH__NUMBER, self->count + 1);
    pb_append_varint(&meta, LOG_PUBLISH__OLDEST, 1);
    struct payload *payload = payload_copy(buf_span(&batch));
    struct slice body = {payload, payload_span(payload)};
    do { /* its number makes it safe to send it again */
        answer_clear(&answer);
        node_ask(&self->trio.nodes[trio_leader(&self->trio)].node,
                 RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH, TRIO_STREAM, buf_span(&meta), &body, &answer);
    } while (answer.status == ERR_NOT_LEADER);
    slice_release(&body);
    ck_assert_int_eq(answer.status, 0);
    self->count += BATCH;
}

static void put_group(struct moving *self, uint64_t group_id, bool is_deleted)
{
    struct buf entry CLOSED_BY(buf_release) = {0};
    uint64_t index;
    pb_append_varint(&entry, ENTRY_GROUP__GROUP_ID, group_id);
    pb_append_bytes(&entry, ENTRY_GROUP__NAME, span_of(group_id == GROUP ? "a" : "b"));
    pb_append_varint(&entry, ENTRY_GROUP__FLOOR, self->count);
    pb_append_varint(&entry, ENTRY_GROUP__DELETED, is_deleted);
    ck_assert_int_eq(stream_propose_control(leader(self), LOG_KIND_GROUP, buf_span(&entry), &index),
                     0);
}

/* Publish until the leader has the entries that exist now neither in its journal nor in memory. */
static void outrun(struct moving *self)
{
    uint64_t index = leader(self)->applied_index + KEPT_FROM;
    while (leader(self)->extents.items[0].first_index <= index ||
           leader(self)->replica->core->trail.base <= index) {
        publish(self);
    }
}

static void place_third(struct moving *self, bool is_wanted)
{
    trio_place(&self->trio, (const uint32_t[]){1, 1, is_wanted ? ++self->incarnation : 0});
}

static bool third_is_removed(void *ud)
{
    return stream_is_removed(third(ud)) && third(ud)->replica == NULL && third(ud)->holds == 0;
}

static void withdraw(struct moving *self)
{
    place_third(self, false);
    trio_settle(&self->trio);
    trio_run_until(&self->trio, third_is_removed, self);
}

static void begin(struct moving *self)
{
    *self = (struct moving){.incarnation = 1};
    trio_init(&self->trio);
    self->trio.has_ids = true;
    for (unsigned i = 0; i < TRIO; i++) {
        node_seal_early(&self->trio.nodes[i].node.options);
        self->trio.nodes[i].node.options.release_ms = 10;
    }
    trio_open(&self->trio);
    publish(self);
    put_group(self, GROUP, false);
    publish(self);
    trio_agree(&self->trio);
}

static void end(struct moving *self)
{
    trio_end(&self->trio);
}

/* While the third node is away, one group takes the place of another. */
static void go_on_without_third(struct moving *self)
{
    put_group(self, GROUP, true);
    put_group(self, GROUP + 1, false);
    outrun(self);
}

static uint64_t digest(struct stream *stream)
{
    struct snapshot snapshot = {0};
    peaks_destroy(&stream->peaks);    /* they are only a cache, which a replay does not fill */
    sums_release(&stream->size.sums); /* the same */
    snapshot_make(&snapshot, stream);
    uint64_t hash = hash_bytes(buf_span(&snapshot.content), ids_count(stream->ids));
    snapshot_drop(&snapshot);
    return hash;
}

static void check_third(struct moving *self)
{
    trio_agree(&self->trio);
    ck_assert(!third_logd(self)->failed);
    ck_assert_ptr_null(third(self)->corrupt);
    ck_assert_uint_eq(third(self)->next_offset, self->count + 1);
    ck_assert_uint_eq(ids_count(third(self)->ids), self->count);
    ck_assert_uint_eq(groups_count(third(self)->groups), groups_count(leader(self)->groups));
    /* Retention would wait for ever for a group that is deleted, but still counted. */
    ck_assert_uint_eq(third(self)->groups_known, groups_count(third(self)->groups));
}

static bool has_gap(void *ud)
{
    const struct stream *stream = third(ud);
    return stream != NULL && stream->replica != NULL && stream->replica->core->copy_has_gap;
}

static bool has_no_gap(void *ud)
{
    return !has_gap(ud);
}

TEST_WITHIN(a_loaded_copy_is_what_a_restart_would_make_of_it, 120)
{
    struct moving moving CLOSED_BY(end);
    begin(&moving);
    trio_kill(&moving.trio, 2, 0);
    go_on_without_third(&moving);
    moving.trio.nodes[2].node.options.save_ms = UINT32_MAX; /* the restart loads the copy again */
    moving.trio.nodes[2].node.options.release_ms = UINT32_MAX;
    trio_start(&moving.trio, 2);
    trio_run_until(&moving.trio, has_gap, &moving);
    trio_run_until(&moving.trio, has_no_gap, &moving);
    ck_assert_uint_eq(groups_count(third(&moving)->groups), 1);
    uint64_t loaded = digest(third(&moving));
    uint64_t index = third(&moving)->applied_index;
    trio_kill(&moving.trio, 2, 0);
    trio_start(&moving.trio, 2);
    ck_assert_uint_eq(third(&moving)->applied_index, index);
    ck_assert_uint_eq(digest(third(&moving)), loaded);
    check_third(&moving);
}

TEST_WITHIN(a_replica_returns_many_times_to_one_process, 120)
{
    struct moving moving CLOSED_BY(end);
    begin(&moving);
    withdraw(&moving);
    go_on_without_third(&moving);
    for (unsigned round = 0; round < 3; round++) {
        place_third(&moving, true);
        trio_settle(&moving.trio);
        publish(&moving);
        check_third(&moving);
        if (round != 2) {
            withdraw(&moving);
        }
    }
    trio_save(&moving.trio, 2);
    trio_restart(&moving.trio, 2);
    check_third(&moving);
}

static bool has_chunks(void *ud)
{
    return chunks_files(third_logd(ud)->chunks) != 0;
}

static bool has_ids(void *ud)
{
    return !list_is_empty(&third_logd(ud)->ids->copied);
}

static bool is_closed(void *ud)
{
    return has_gap(ud) && third(ud)->replica->core->raft == NULL;
}

/* Run until a step of the copy is reached. The last ones may be too short to be seen. */
static void run_to(struct moving *self, node_until_fn *is_reached)
{
    trio_run_until(&self->trio, has_gap, self);
    while (has_gap(self) && !is_reached(self)) {
        trio_turn(&self->trio);
    }
}

TEST_WITHIN(a_returning_replica_is_killed_at_each_step_of_its_copy, 120)
{
    node_until_fn *const steps[] = {has_gap, has_chunks, has_ids, is_closed, has_no_gap};
    struct moving moving CLOSED_BY(end);
    begin(&moving);
    withdraw(&moving);
    go_on_without_third(&moving);
    for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        place_third(&moving, true);
        run_to(&moving, steps[i]);
        trio_restart(&moving.trio, 2);
        trio_settle(&moving.trio);
        check_third(&moving);
        withdraw(&moving);
    }
}

TEST_WITHIN(a_copy_that_is_withdrawn_leaves_nothing_behind, 120)
{
    node_until_fn *const steps[] = {has_chunks, has_ids};
    struct moving moving CLOSED_BY(end);
    begin(&moving);
    withdraw(&moving);
    go_on_without_third(&moving);
    trio_restart(&moving.trio, 2); /* it forgets the stream's ID */
    for (unsigned i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        place_third(&moving, true);
        run_to(&moving, steps[i]);
        moving.trio.replicas.members = moving.trio.replicas.wanted = (struct raft_members){0};
        for (uint32_t node = 1; node < TRIO; node++) { /* the catalogue says so at once */
            (void) raft_members_put(&moving.trio.replicas.members, (struct raft_id){node, 1},
                                    RAFT_VOTER, 1);
        }
        withdraw(&moving);
        ck_assert(!has_chunks(&moving));
        ck_assert(!has_ids(&moving));
    }
}

TEST_WITHIN(each_replica_knows_how_fast_its_stream_grows, 60)
{
    struct moving moving CLOSED_BY(end);
    begin(&moving);
    struct stream *stream = third(&moving);
    uint64_t bytes = stream->rate.bytes + stream->rate.bytes_before;
    ck_assert_uint_gt(stream_rate(stream), 0);
    ck_assert_uint_le(stream_rate(stream), bytes / 30);
    ck_assert_uint_ge(bytes, (uint64_t) BATCH * 200);
    stream->rate.period -= 2; /* a minute later */
    ck_assert_uint_eq(stream_rate(stream), 0);
}

static bool has_replica(void *ud)
{
    return third(ud)->replica != NULL;
}

TEST_WITHIN(a_new_replica_waits_for_the_chunk_jobs_of_the_old_one, 60)
{
    struct moving moving CLOSED_BY(end);
    begin(&moving);
    withdraw(&moving);
    third(&moving)->holds++;
    place_third(&moving, true);
    for (unsigned i = 0; i < 5; i++) {
        publish(&moving);
    }
    ck_assert(!has_replica(&moving));
    third(&moving)->holds--;
    trio_run_until(&moving.trio, has_replica, &moving);
    trio_settle(&moving.trio);
    check_third(&moving);
}

/* The journal releases nothing that replica_needs covers. */
TEST_WITHIN(the_journal_keeps_a_copy_that_is_not_loaded_yet, 120)
{
    struct moving moving CLOSED_BY(end);
    begin(&moving);
    withdraw(&moving);
    go_on_without_third(&moving);
    place_third(&moving, true);
    trio_run_until(&moving.trio, has_gap, &moving);
    bool is_renewed = false; /* as the search for unused files does */
    while (has_gap(&moving)) {
        struct replica *replica = third(&moving)->replica;
        const struct replica_found *copy = &replica->core->after_gap;
        ck_assert(copy->count == 0 || replica_needs(replica) <= copy->extents[0].position);
        is_renewed = is_renewed || (copy->count != 0 && replica_renew(replica) == 0);
        trio_turn(&moving.trio);
    }
    trio_settle(&moving.trio);
    check_third(&moving);
}
