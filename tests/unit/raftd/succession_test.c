/* A node that joins at the address of a member. The model has the real catalogue, plan and choice of
 * voters. Machines lose their disks, get old ones back, are cut off, and leaders change. */
#include "tests/lib/test.h"

#include <stdio.h>
#include <string.h>

#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/wire/message.h"
#include "raftd/catalog/succession.h"
#include "raftd/cluster/voters.h"
#include "raftd/leader/plan_io.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { PLACES_MAX = 5, NUMBERS_MAX = 64, STREAMS = 6, STEPS = 120, CALM_STEPS = 60, RUNS = 100 };

/* The group of a stream's log. A voter has all acknowledged records. */
struct log {
    uint32_t voters[CATALOG_REPLICAS_MAX];
    unsigned count;
};

struct model {
    struct prng prng;
    struct catalog *catalog;
    struct history history;
    struct raft_members members;
    uint64_t now_ms;
    unsigned places;              /* addresses, each with one machine */
    uint32_t running[PLACES_MAX]; /* the node whose disk is in the machine; 0: an empty disk */
    uint32_t shelved[PLACES_MAX]; /* the node of the disk that was there before */
    bool is_cut[PLACES_MAX];
    bool was_replaced[NUMBERS_MAX]; /* has another disk ever run at its address? */
    struct log logs[STREAMS];
};

static const struct cluster_table *table_of(const struct model *self)
{
    return catalog_nodes(self->catalog);
}

static bool is_up(void *ud, uint32_t node)
{
    const struct model *self = ud;
    for (unsigned i = 0; i < self->places; i++) {
        if (self->running[i] == node) {
            return !self->is_cut[i] && cluster_table_find(table_of(self), node) != NULL;
        }
    }
    return false;
}

static bool has_majority(struct model *self, const uint32_t *nodes, unsigned count)
{
    unsigned up = 0;
    for (unsigned i = 0; i < count; i++) {
        up += is_up(self, nodes[i]);
    }
    return 2 * up > count;
}

static struct replica_voters voters_of(const struct raft_members *members)
{
    struct replica_voters voters = {0};
    for (unsigned i = 0; i < members->count; i++) {
        if ((members->member[i].set & RAFT_VOTER) != 0) {
            voters.nodes[voters.count++] = members->member[i].id.node;
        }
    }
    return voters;
}

static bool has_quorum(struct model *self)
{
    struct replica_voters voters = voters_of(&self->members);
    return has_majority(self, voters.nodes, voters.count);
}

/* --- the catalogue --- */

static int change(struct model *self, Railgun__CatalogCommand command)
{
    uint8_t bytes[1000];
    LOCAL_BUF(packed);
    buf_append(&packed, span_make(bytes, railgun__catalog_command__pack(&command, bytes)));
    return apply(self->catalog, &packed);
}

#define CHANGE(self, ...)                                                                          \
    change((self), (Railgun__CatalogCommand){MESSAGE(catalog_command), __VA_ARGS__})
#define CHANGE_NODES(self, ...)                                                                    \
    ck_assert_int_eq(                                                                              \
        CHANGE((self),                                                                             \
               .cluster = &(Railgun__ClusterCommand){MESSAGE(cluster_command), __VA_ARGS__}),      \
        0)

static void put_marks(struct model *self, const struct succession_marks *marks)
{
    for (size_t i = 0; i < marks->count; i++) {
        Railgun__ClusterNode node = {MESSAGE(cluster_node), WITH(node, marks->items[i].node),
                                     WITH(down_s, marks->items[i].down_s)};
        Railgun__ClusterNode *list = &node;
        CHANGE_NODES(self, .n_down = 1, .down = &list);
    }
}

/* `is_cut_short`: the leader fails between the marks and the join. */
static void join(struct model *self, unsigned place, bool is_cut_short)
{
    uint32_t number = table_of(self) != NULL ? table_of(self)->next_node : CLUSTER_FOUNDER;
    struct cluster_node node = {.node = number,
                                .public_key = {(uint8_t) number},
                                .host = "host",
                                .port = (uint16_t) (1000 + place),
                                .incarnation = 1,
                                .disk = {{(uint8_t) number}}};
    struct succession_marks marks;
    LOCAL_BUF(packed);
    ck_assert_uint_lt(number, NUMBERS_MAX);
    ck_assert(succession_join(table_of(self), &node, is_up, self, &marks));
    put_marks(self, &marks);
    if (!is_cut_short) {
        cluster_node_write(&node, &packed);
        Railgun__ClusterNode *message =
            railgun__cluster_node__unpack(NULL, packed.size, packed.data);
        CHANGE_NODES(self, .put_node = message);
        railgun__cluster_node__free_unpacked(message, NULL);
        self->running[place] = number;
    }
}

static void place(struct model *self, unsigned stream, uint32_t *nodes, unsigned count)
{
    Railgun__CatalogReplicas replicas = {MESSAGE(catalog_replicas),
                                         WITH(log_group, CATALOG_LOG_GROUP_FIRST + stream),
                                         .n_nodes = count, .nodes = nodes};
    ck_assert_int_eq(CHANGE(self, .replicas = &replicas), 0);
}

static const struct catalog_placement *placement_of(const struct model *self, unsigned stream)
{
    return catalog_find_log_group(self->catalog, CATALOG_LOG_GROUP_FIRST + stream)->placement;
}

/* The stream's leader has copied the records, changes the voters, and reports that. */
static void regroup(struct model *self, unsigned stream)
{
    const struct catalog_replicas wanted = placement_of(self, stream)->wanted;
    struct log *log = &self->logs[stream];
    Railgun__CatalogReplica replicas[CATALOG_REPLICAS_MAX];
    Railgun__CatalogReplica *list[CATALOG_REPLICAS_MAX];
    struct log next = {.count = wanted.count};
    for (unsigned i = 0; i < wanted.count; i++) {
        next.voters[i] = wanted.items[i].node;
        if (!search_u32(log->voters, log->count, next.voters[i]) && !is_up(self, next.voters[i])) {
            return;
        }
        replicas[i] =
            (Railgun__CatalogReplica){MESSAGE(catalog_replica), WITH(node, next.voters[i]),
                                      WITH(incarnation, wanted.items[i].incarnation)};
        list[i] = &replicas[i];
    }
    Railgun__CatalogReplicas report = {MESSAGE(catalog_replicas),
                                       WITH(log_group, CATALOG_LOG_GROUP_FIRST + stream),
                                       WITH(report, placement_of(self, stream)->report + 1),
                                       WITH(all_vote, true),
                                       .n_adds = wanted.count,
                                       .adds = list};
    ck_assert_int_eq(CHANGE(self, .replicas = &report), 0);
    report.report++;
    report.n_adds = 0;
    report.n_members = wanted.count;
    report.members = list;
    ck_assert_int_eq(CHANGE(self, .replicas = &report), 0);
    *log = next;
}

/* --- the leader --- */

static struct reports *collect(struct model *self)
{
    struct reports *reports = reports_new(table_of(self)->node_count);
    for (size_t i = 0; i < reports->count; i++) {
        uint32_t node = table_of(self)->nodes[i].node;
        reports->nodes[i] =
            (struct report){.index = i,
                            .node = node,
                            .is_up = is_up(self, node),
                            .logd = is_up(self, node) ? REPORT_LOGD_REPORTS : REPORT_LOGD_DOWN};
    }
    SORT_BY(reports->nodes, reports->count, node);
    for (unsigned i = 0; i < STREAMS; i++) {
        const struct log *log = &self->logs[i];
        struct stream_state state = {.has_size = true,
                                     .voters = {.count = log->count, .caught_up = UINT32_MAX}};
        for (unsigned k = 0; k < log->count; k++) {
            state.voters.nodes[k] = log->voters[k];
            state.leader = is_up(self, log->voters[k]) ? log->voters[k] : state.leader;
        }
        (void) hash64_put(reports->streams, CATALOG_LOG_GROUP_FIRST + i,
                          mem_copy(&state, sizeof(state)));
    }
    return reports;
}

static void remove_node(struct model *self, uint32_t node)
{
    struct replica_voters voters = voters_of(&self->members);
    if (search_u32(voters.nodes, voters.count, node)) {
        return;
    }
    ck_assert_msg(self->was_replaced[node] && !is_up(self, node), "node %u is harmed", node);
    for (unsigned i = 0; i < STREAMS; i++) {
        ck_assert(!search_u32(self->logs[i].voters, self->logs[i].count, node));
    }
    CHANGE_NODES(self, WITH(remove_node, node));
}

static void reconcile(struct model *self)
{
    struct reports *reports = collect(self);
    struct plan plan = {0};
    plan_io_read(&plan, self->catalog, reports, 0);
    plan.now_ms = self->now_ms;
    plan.settings.is_balance_off = true;
    plan_decide(&plan, &self->history);
    for (size_t i = 0; i < plan.change_count; i++) {
        const struct plan_stream *stream = &plan.streams[plan.changes[i]];
        uint32_t nodes[CATALOG_REPLICAS_MAX];
        for (unsigned k = 0; k < stream->count; k++) {
            nodes[k] = plan.nodes[stream->nodes[k]].number;
        }
        place(self, (unsigned) (stream->log_group - CATALOG_LOG_GROUP_FIRST), nodes, stream->count);
    }
    for (size_t i = 0; i < plan.node_count; i++) {
        if (plan_forgets(&plan, &plan.nodes[i])) {
            remove_node(self, plan.nodes[i].number);
        }
    }
    plan_io_release(&plan);
    reports_destroy(&reports);
}

static void choose_voters(struct model *self)
{
    enum voters_state states[NUMBERS_MAX];
    struct raft_members next;
    for (size_t i = 0; i < table_of(self)->node_count; i++) {
        states[i] = is_up(self, table_of(self)->nodes[i].node) ? VOTERS_UP : VOTERS_DOWN;
    }
    voters_give_up(table_of(self), VOTERS_AWAY_MS, states);
    voters_choose(table_of(self), &self->members, states, &next);
    struct replica_voters voters = voters_of(&next);
    ck_assert_msg(has_majority(self, voters.nodes, voters.count), "a change costs the quorum");
    self->members = next;
}

/* One second, in which each part may act. All of a run is shorter than repair_after. */
static void work(struct model *self)
{
    struct succession_marks marks;
    self->now_ms += 1000;
    if (!has_quorum(self)) {
        history_release(&self->history);
        return;
    }
    succession_review(table_of(self), is_up, self, &marks);
    put_marks(self, &marks);
    for (unsigned i = 0; i < self->places; i++) {
        if (self->running[i] == 0 && !self->is_cut[i]) {
            join(self, i, prng_below(&self->prng, 4) == 0);
        }
    }
    if (prng_below(&self->prng, 2) == 0) {
        choose_voters(self);
    }
    if (prng_below(&self->prng, 4) != 0) {
        reconcile(self);
    }
    for (unsigned i = 0; i < STREAMS; i++) {
        if (!placement_of(self, i)->is_settled && prng_below(&self->prng, 2) == 0 &&
            has_majority(self, self->logs[i].voters, self->logs[i].count)) {
            regroup(self, i);
        }
    }
}

/* --- the machines --- */

static bool is_ready(struct model *self, unsigned place)
{
    const struct cluster_node *node = cluster_table_find(table_of(self), self->running[place]);
    struct replica_voters voters = voters_of(&self->members);
    return node != NULL && !self->is_cut[place] && has_quorum(self) &&
           succession_awaited(self->catalog, &voters, node) == 0;
}

static bool all_are_ready(struct model *self)
{
    for (unsigned i = 0; i < self->places; i++) {
        if (!is_ready(self, i)) {
            return false;
        }
    }
    return true;
}

/* `node` 0: an empty disk. */
static void swap_disk(struct model *self, unsigned place, uint32_t node)
{
    self->was_replaced[self->running[place]] = true;
    self->shelved[place] = self->running[place] != 0 ? self->running[place] : self->shelved[place];
    self->running[place] = node;
}

/* `has_single`: the first stream has one replica. */
static void model_open(struct model *self, unsigned places, uint64_t seed, bool has_single)
{
    LOCAL_BUF(command);
    *self = (struct model){.catalog = catalog_bootstrapped(), .places = places};
    prng_init(&self->prng, seed);
    for (unsigned i = 0; i < STREAMS; i++) {
        command_ensure_stream(&command, (char[]){(char) ('a' + i), 0}, 1, "", (uint8_t) (i + 1));
        ck_assert_int_eq(apply_and_reset(self->catalog, &command), 0);
    }
    for (unsigned i = 0; i < places; i++) {
        join(self, i, false);
    }
    (void) raft_members_put(&self->members, (struct raft_id){1, 1}, RAFT_VOTER, 1);
    for (unsigned i = 0; i < 4; i++) {
        choose_voters(self);
    }
    for (unsigned i = 0; i < STREAMS; i++) {
        uint32_t nodes[] = {i % places + 1, (i + 1) % places + 1, (i + 2) % places + 1};
        place(self, i, nodes, places < 3 || (has_single && i == 0) ? 1 : 3);
        regroup(self, i);
    }
}

static void model_close(struct model *self)
{
    history_release(&self->history);
    catalog_destroy(&self->catalog);
}

/* If all nodes are ready, every vote and every replica is on a disk that runs. */
static void check_readiness(struct model *self)
{
    struct replica_voters voters = voters_of(&self->members);
    if (!all_are_ready(self)) {
        return;
    }
    for (unsigned i = 0; i < voters.count; i++) {
        ck_assert(is_up(self, voters.nodes[i]));
    }
    for (unsigned i = 0; i < STREAMS; i++) {
        for (unsigned k = 0; k < self->logs[i].count; k++) {
            ck_assert(is_up(self, self->logs[i].voters[k]));
        }
    }
}

static void calm(struct model *self)
{
    memset(self->is_cut, 0, sizeof(self->is_cut));
    for (unsigned step = 0; step < CALM_STEPS; step++) {
        work(self);
    }
}

TEST(disks_that_are_replaced_whenever_all_nodes_are_ready_lose_nothing)
{
    for (unsigned run = 0; run < RUNS; run++) {
        struct model model;
        model_open(&model, 3 + run % 3, test_seed() + run, false);
        for (unsigned step = 0; step < STEPS; step++) {
            if (all_are_ready(&model)) {
                swap_disk(&model, (unsigned) prng_below(&model.prng, model.places), 0);
            }
            work(&model);
            check_readiness(&model);
        }
        calm(&model);
        ck_assert(all_are_ready(&model));
        ck_assert_uint_eq(table_of(&model)->node_count, model.places);
        ck_assert_uint_gt(table_of(&model)->next_node, model.places + 3);
        model_close(&model);
    }
}

/* remove_node and choose_voters check the harm. */
TEST(no_order_of_cuts_empty_disks_and_old_disks_harms_a_member_or_feigns_readiness)
{
    for (unsigned run = 0; run < 5 * RUNS; run++) {
        struct model model;
        model_open(&model, 1 + run % PLACES_MAX, test_seed() + run, run % 2 == 0);
        for (unsigned step = 0; step < STEPS; step++) {
            unsigned at = (unsigned) prng_below(&model.prng, model.places);
            uint64_t fault = prng_below(&model.prng, 24);
            if (fault == 0) {
                swap_disk(&model, at, 0);
            } else if (fault <= 2 && model.shelved[at] != 0) {
                swap_disk(&model, at, model.shelved[at]);
            } else if (fault == 3) {
                history_release(&model.history);
            } else if (fault <= 12) {
                model.is_cut[at] = fault == 4;
            }
            work(&model);
            check_readiness(&model);
        }
        model_close(&model);
    }
}

TEST(a_successor_gets_the_vote_and_the_replicas_although_other_nodes_could)
{
    struct model model;
    model_open(&model, 5, test_seed(), false);
    struct model before = model;
    swap_disk(&model, 1, 0);
    calm(&model);
    struct replica_voters voters = voters_of(&model.members);
    ck_assert(search_u32(voters.nodes, voters.count, 6));
    for (unsigned i = 0; i < STREAMS; i++) {
        ck_assert(search_u32(model.logs[i].voters, 3, 6) ==
                  search_u32(before.logs[i].voters, 3, 2));
    }
    model_close(&model);
}

TEST(a_member_with_an_only_replica_stays_and_takes_its_place_back)
{
    struct model model;
    model_open(&model, 3, test_seed(), true);
    swap_disk(&model, 0, 0);
    calm(&model);
    ck_assert(!is_ready(&model, 0) && is_ready(&model, 1));
    swap_disk(&model, 0, 1);
    calm(&model);
    ck_assert(all_are_ready(&model));
    ck_assert_ptr_null(cluster_table_find(table_of(&model), 4));
    model_close(&model);
}

TEST(a_node_cannot_join_at_the_address_of_a_member_that_runs)
{
    struct model model;
    struct succession_marks marks;
    model_open(&model, 3, test_seed(), false);
    struct cluster_node node = table_of(&model)->nodes[1];
    ck_assert(succession_join(table_of(&model), &node, is_up, &model, &marks)); /* it asks again */
    ck_assert_uint_eq(marks.count, 0);
    node.public_key[0] = 99;
    ck_assert(!succession_join(table_of(&model), &node, is_up, &model, &marks));
    model_close(&model);
}

/* A leader of release 0.5.0 admits the node without a mark. */
TEST(without_a_mark_nobody_is_replaced_and_the_new_node_is_not_ready)
{
    struct model model;
    model_open(&model, 3, test_seed(), false);
    swap_disk(&model, 2, 0);
    join(&model, 2, false);
    put_marks(&model, &(struct succession_marks){.items = {{.node = 3}}, .count = 1});
    calm(&model);
    ck_assert(!is_ready(&model, 2));
    ck_assert_uint_eq(table_of(&model)->node_count, 4);
    model_close(&model);
}
