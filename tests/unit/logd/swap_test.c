/* Moves within a machine. Node N shares its machine with node N + 3. @rooms logd/cluster */
#include "tests/unit/logd/cluster_lib.h"

#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/stream/body.h"
#include "tests/lib/test.h"

/* A step is a change of the members or the leader that any node knows, or of their commit. */
struct move {
    struct trio *trio;
    struct {
        struct raft_members members;
        struct raft_id leader;
        bool is_committed;
    } seen[TRIO_NODES_MAX];
    unsigned steps;
    unsigned last_step;
};

static void check_apart(const struct raft_members *members, unsigned half)
{
    unsigned voters[TRIO] = {0};
    for (unsigned i = 0; i < members->count; i++) {
        unsigned *count = &voters[members->member[i].id.node % TRIO];
        *count += (members->member[i].set & half) != 0;
        if (*count > 1) {
            ck_abort_msg("two voters share a machine");
        }
    }
}

static bool has_arrived(void *ud)
{
    struct move *self = ud;
    bool is_step = false;
    for (unsigned i = 0; i < self->trio->count; i++) {
        const struct trio_node *node = &self->trio->nodes[i];
        const struct stream *stream =
            node->runs ? streams_find(node->node.logd, TRIO_STREAM) : NULL;
        struct raft_members members;
        if (stream == NULL || stream->replica == NULL) {
            continue;
        }
        bool is_committed = replica_members(stream->replica, &members);
        check_apart(&members, RAFT_VOTER);
        check_apart(&members, RAFT_OLD);
        is_step = is_step || !raft_members_equal(&members, &self->seen[i].members) ||
                  !raft_id_equal(replica_leader(stream->replica), self->seen[i].leader) ||
                  is_committed != self->seen[i].is_committed;
        self->seen[i].members = members;
        self->seen[i].leader = replica_leader(stream->replica);
        self->seen[i].is_committed = is_committed;
    }
    self->steps += is_step;
    return self->steps >= self->last_step || self->trio->replicas.is_settled;
}

static void run_steps(struct trio *trio, unsigned count)
{
    trio_run_until(trio, has_arrived, &(struct move){.trio = trio, .last_step = count});
}

static void move_all(bool is_single, const uint32_t *incarnations)
{
    struct trio trio CLOSED_BY(trio_end);
    trio_init_nodes(&trio, TRIO_NODES_MAX);
    trio.is_single = is_single;
    trio_open(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    trio_place(&trio, incarnations);
    run_steps(&trio, UINT_MAX);
    trio_check_records(&trio, 11);
}

TEST_WITHIN(all_replicas_move_within_their_machines_without_a_pair_of_voters, 60)
{
    move_all(false, (const uint32_t[]){0, 0, 0, 2, 2, 2});
}

TEST_WITHIN(a_single_replica_grows_and_moves_within_its_machine_without_a_pair_of_voters, 60)
{
    move_all(true, (const uint32_t[]){0, 2, 2, 2, 0, 0});
}

/* A placement has pairs if its machines were named later. */
TEST_WITHIN(moves_between_any_placements_end, 120)
{
    struct trio trio CLOSED_BY(trio_end);
    uint32_t incarnations[TRIO_NODES_MAX] = {1, 1, 1};
    /* a bit for each node */
    const unsigned placements[] = {013, 031, 037, 070, 010, 001, 016, 011, 007, 025, 040, 004};
    trio_init_nodes(&trio, TRIO_NODES_MAX);
    trio_open(&trio);
    ck_assert_uint_eq(trio_publish(&trio, 1, 10), 1);
    for (unsigned at = 0; at < sizeof(placements) / sizeof(placements[0]); at++) {
        for (unsigned i = 0; i < TRIO_NODES_MAX; i++) {
            uint32_t kept = incarnations[i] != 0 ? incarnations[i] : at + 2;
            incarnations[i] = (placements[at] >> i & 1) != 0 ? kept : 0;
        }
        trio_place(&trio, incarnations);
        trio_settle(&trio);
    }
    trio_check_records(&trio, 11);
}

/* Publish one record as frontd does: its number makes it safe to send it again. */
static void publish_once(struct trio *trio, uint64_t offset)
{
    struct answer answer CLOSED_BY(answer_clear) = {0};
    struct slice batch = batch_make("r", offset, 1, 100);
    LOCAL_BUF(meta);
    pb_append_fixed64(&meta, LOG_PUBLISH__PRODUCER, 7);
    pb_append_varint(&meta, LOG_PUBLISH__NUMBER, offset);
    pb_append_varint(&meta, LOG_PUBLISH__OLDEST, offset);
    do {
        answer_clear(&answer);
        node_ask(&trio->nodes[trio_leader(trio)].node, RAILGUN__BUS_TYPE__BUS_LOG_PUBLISH,
                 TRIO_STREAM, buf_span(&meta), &batch, &answer);
    } while (answer.status == ERR_NOT_LEADER);
    slice_release(&batch);
    ck_assert_uint_eq(meta_number(buf_span(&answer.meta), PUBLISH_OK__BASE_OFFSET), offset);
}

/* The leader's replica moves to and fro. `victim` counts from the leader's machine. */
static void kill_at_each_step(unsigned victim)
{
    struct trio trio CLOSED_BY(trio_end);
    uint32_t incarnations[TRIO_NODES_MAX] = {1, 1, 1};
    uint64_t next = 1;
    trio_init_nodes(&trio, TRIO_NODES_MAX);
    trio_open(&trio);
    for (unsigned step = 1; step + 1 < TRIO_INCARNATIONS; step++) {
        publish_once(&trio, next);
        unsigned leader = trio_leader(&trio);
        unsigned machine = (leader + victim) % TRIO;
        incarnations[leader] = 0;
        incarnations[(leader + TRIO) % TRIO_NODES_MAX] = step + 1;
        trio_place(&trio, incarnations);
        run_steps(&trio, step);
        if (trio.replicas.is_settled) {
            ck_assert_uint_gt(step, 5);
            break;
        }
        trio_kill(&trio, machine, 0);
        trio_kill(&trio, machine + TRIO, 0);
        publish_once(&trio, next + 1);
        next += 2;
        trio_check_records(&trio, next);
        trio_start(&trio, machine);
        trio_start(&trio, machine + TRIO);
        run_steps(&trio, UINT_MAX);
    }
}

TEST_WITHIN(a_stream_goes_on_if_the_machine_of_its_move_fails_at_any_step, 300)
{
    kill_at_each_step(0);
}

TEST_WITHIN(a_stream_goes_on_if_the_next_machine_fails_at_any_step_of_a_move, 300)
{
    kill_at_each_step(1);
}

TEST_WITHIN(a_stream_goes_on_if_the_third_machine_fails_at_any_step_of_a_move, 300)
{
    kill_at_each_step(2);
}
