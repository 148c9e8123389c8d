/* The catalogues of three nodes in one process: a founder that was alone gets two others, and
 * nothing that was committed is lost, whoever stops between any two steps. */
#include "tests/lib/test.h"

#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "raftd/cluster/voters.h"
#include "raftd/catalog/recovery.h"
#include "tests/lib/pb_find.h"
#include "tests/unit/raftd/catalog_lib.h"

enum { NODES = 3, MESSAGES = 4096, STEPS = 20000 };

struct node {
    uint32_t number;
    char dir[200];
    struct recovery parts;
    struct cluster_identity identity; /* the identity of a node that joined */
    bool is_open;
    bool is_behind;
};

struct message {
    uint32_t to;
    struct buf bytes;
};

static struct node nodes[NODES + 1];
static struct message messages[MESSAGES];
static size_t message_count;
static uint64_t committed; /* the highest revision that a leader has applied */

/* --- handlers --- */

static void on_apply(void *ud, uint64_t index, struct span command)
{
    struct node *node = ud;
    struct catalog_outcome outcome;
    if (index > catalog_revision(node->parts.catalog)) {
        ck_assert_int_eq(catalog_apply(node->parts.catalog, index, command, &outcome), 0);
        catalog_outcome_release(&outcome);
    }
    committed = index > committed ? index : committed;
}

static void on_poisoned(void *ud, const char *cause)
{
    (void) ud;
    ck_abort_msg("%s", cause);
}

static void on_send(void *ud, uint32_t to, struct span bytes)
{
    (void) ud;
    if (to <= NODES && message_count < MESSAGES) {
        messages[message_count].to = to;
        buf_append(&messages[message_count++].bytes, bytes);
    }
}

static void on_lead(void *ud)
{
    (void) ud;
}

static void on_follow(void *ud, uint32_t leader)
{
    (void) ud, (void) leader;
}

static void on_cut(void *ud, uint64_t from)
{
    const struct node *node = ud;
    ck_assert_uint_gt(from, catalog_revision(node->parts.catalog));
}

static void on_behind(void *ud)
{
    ((struct node *) ud)->is_behind = true;
}

static void on_change(void *ud, const struct catalog_change *change)
{
    const struct node *node = ud;
    if (node->parts.store != NULL) {
        catalog_store_put(node->parts.store, change);
    }
}

/* --- starting and stopping nodes --- */

static void node_open(struct node *self)
{
    self->parts = (struct recovery){
        .data_dir = self->dir,
        .journal = {.file_bytes = 1 << 20, .reserve_bytes = 1 << 20},
        .handlers = {on_apply, on_poisoned, self, on_send, on_lead, on_follow, on_cut, on_behind},
        .on_change = on_change,
        .on_change_ud = self,
        .time = timesource_system(),
        .joined = self->number != CLUSTER_FOUNDER ? &self->identity : NULL,
        .identity = uuid_is_nil(&self->identity.cluster) ? NULL : &self->identity,
    };
    self->is_behind = false;
    ck_assert_int_eq(recovery_run(&self->parts), 0);
    self->is_open = true;
}

static void node_stop(struct node *self)
{
    if (self->is_open) {
        self->is_open = false;
        recovery_release(&self->parts);
    }
}

static void begin(void)
{
    for (uint32_t i = 1; i <= NODES; i++) {
        struct node *node = &nodes[i];
        node->number = i;
        (void) snprintf(node->dir, sizeof(node->dir), "%s/%u", test_folder(), i);
        node->identity = (struct cluster_identity){.self.node = i};
        if (i == CLUSTER_FOUNDER) {
            node_open(node);
        } else {
            node->identity.cluster = *catalog_cluster(nodes[1].parts.catalog);
            node_open(node);
        }
    }
}

static void end(void)
{
    for (uint32_t i = 1; i <= NODES; i++) {
        node_stop(&nodes[i]);
    }
    for (size_t i = 0; i < MESSAGES; i++) {
        buf_release(&messages[i].bytes);
    }
}

static struct node *leader(void)
{
    struct node *found = NULL;
    uint64_t term = 0;
    for (uint32_t i = 1; i <= NODES; i++) {
        const struct replica *replica =
            nodes[i].is_open ? catalog_log_replica(nodes[i].parts.log) : NULL;
        if (replica != NULL && replica_leads(replica) && replica_term(replica) >= term) {
            found = &nodes[i];
            term = replica_term(replica);
        }
    }
    return found;
}

/* Take a copy of the catalogue, as quorum_catch_up and raftd_take_copy do. */
static void take_copy(struct node *self)
{
    struct replica *replica = catalog_log_replica(self->parts.log);
    uint32_t known = replica_leader(replica).node; /* a node outside the group knows none */
    const struct node *from = &nodes[known != 0 ? known : CLUSTER_FOUNDER];
    struct buf copy CLOSED_BY(buf_release) = {0};
    struct replica_hard base;
    struct span log;
    if (!from->is_open || catalog_log_copy(from->parts.log, from->parts.catalog, &copy) != 0) {
        return;
    }
    ck_assert_int_eq(
        replica_hard_decode(pb_find_bytes(buf_span(&copy), CATALOG_COPY__LOG), 0, &base), 0);
    ck_assert_int_eq(recovery_write_copy(&self->parts, buf_span(&copy)), 0);
    if (replica_restore(replica, &base) == 0) {
        ck_assert_int_eq(catalog_take_copy(self->parts.catalog, buf_span(&copy), &log), 0);
        ck_assert_uint_eq(catalog_revision(self->parts.catalog), base.commit);
    }
    self->is_behind = false;
}

static void lose_messages(void)
{
    while (message_count != 0) {
        buf_release(&messages[--message_count].bytes);
    }
}

static void step(void)
{
    static struct message now[MESSAGES];
    size_t count = message_count;
    memcpy(now, messages, count * sizeof(now[0]));
    memset(messages, 0, count * sizeof(now[0]));
    message_count = 0;
    uint64_t time_us = timesource_monotonic_us(timesource_system());
    for (size_t i = 0; i < count; i++) {
        if (nodes[now[i].to].is_open) {
            catalog_log_receive(nodes[now[i].to].parts.log, time_us, buf_span(&now[i].bytes));
        }
        buf_release(&now[i].bytes);
    }
    struct pollfd waiting[NODES];
    nfds_t open = 0;
    for (uint32_t i = 1; i <= NODES; i++) {
        struct node *node = &nodes[i];
        if (node->is_open) {
            catalog_log_advance(node->parts.log, time_us);
            catalog_log_poll(node->parts.log);
            catalog_log_submit(node->parts.log);
            if (node->is_behind) {
                take_copy(node);
            }
            waiting[open++] =
                (struct pollfd){.fd = catalog_log_fd(node->parts.log), .events = POLLIN};
        }
    }
    if (message_count == 0) {
        (void) poll(waiting, open, 2);
    }
}

/* --- changing the cluster --- */

/* Commit one more command, whichever node leads. */
static void change(struct prng *prng)
{
    struct buf command CLOSED_BY(buf_release) = {0};
    uint64_t index = 0;
    for (int i = 0; i < STEPS; i++) {
        struct node *node = leader();
        if (node != NULL && index != 0 && catalog_revision(node->parts.catalog) >= index) {
            return;
        }
        if (node != NULL && index == 0) {
            buf_reset(&command);
            command_random(prng, catalog_revision(node->parts.catalog) + 1, &command);
            if (catalog_log_propose(node->parts.log, buf_span(&command), &index) != 0) {
                index = 0;
            }
        }
        step();
    }
    ck_abort_msg("nothing is committed");
}

/* Take the next step towards three voters. Returns true if there are three. */
static bool grow(void)
{
    struct cluster_table table = {.node_count = NODES, .next_node = NODES + 1};
    enum voters_state states[NODES];
    struct raft_members now;
    struct raft_members target;
    struct node *node = leader();
    if (node == NULL) {
        return false;
    }
    if (catalog_log_id(node->parts.log).node == 0) {
        (void) catalog_log_grow(node->parts.log, node->number);
        return false;
    }
    for (uint32_t i = 1; i <= NODES; i++) {
        states[i - 1] = nodes[i].is_open ? VOTERS_UP : VOTERS_DOWN;
        table.nodes[i - 1].node = i;
        table.nodes[i - 1].incarnation =
            nodes[i].is_open ? catalog_log_id(nodes[i].parts.log).incarnation : 0;
    }
    (void) replica_members(catalog_log_replica(node->parts.log), &now);
    voters_choose(&table, &now, states, &target);
    unsigned voters = 0;
    for (unsigned i = 0; i < target.count; i++) {
        voters += (target.member[i].set & RAFT_VOTER) != 0;
    }
    return replica_set_members(catalog_log_replica(node->parts.log), &target) == ERR_ALREADY &&
           voters == NODES;
}

/* Returns a hash that must be equal on every node: it does not include the node's own number. */
static uint64_t digest_of(const struct node *node)
{
    struct catalog *catalog = node->parts.catalog;
    struct uuid cluster = *catalog_cluster(catalog);
    catalog_become_follower(catalog, &cluster, CLUSTER_FOUNDER);
    uint64_t digest = catalog_digest(catalog);
    catalog_become_follower(catalog, &cluster, node->number);
    return digest;
}

static void agree(void)
{
    for (int i = 0; i < STEPS; i++) {
        bool is_equal = leader() != NULL;
        for (uint32_t k = 1; k <= NODES; k++) {
            is_equal = is_equal && catalog_revision(nodes[k].parts.catalog) >= committed &&
                       catalog_revision(nodes[k].parts.catalog) ==
                           catalog_revision(nodes[1].parts.catalog);
        }
        if (is_equal) {
            ck_assert_uint_eq(digest_of(&nodes[2]), digest_of(&nodes[1]));
            ck_assert_uint_eq(digest_of(&nodes[3]), digest_of(&nodes[1]));
            return;
        }
        step();
    }
    ck_abort_msg("the catalogues differ");
}

TEST_WITHIN(a_founder_gets_two_more_voters_and_any_node_can_stop, 60)
{
    struct prng prng;
    prng_init(&prng, 1);
    begin();
    for (int i = 0; i < 50; i++) {
        change(&prng);
    }
    for (int i = 0; i < STEPS && !grow(); i++) {
        step();
    }
    ck_assert(grow());
    nodes[1].identity.cluster = nodes[2].identity.cluster;
    for (uint32_t i = 1; i <= NODES; i++) {
        char command[300];
        node_stop(&nodes[i]);
        for (int k = 0; k < 10; k++) {
            change(&prng);
        }
        /* remove the database: the log and the copy have everything that was in it */
        (void) snprintf(command, sizeof(command), "rm -r '%s/db'", nodes[i].dir);
        ck_assert_int_eq(system(command), 0);
        node_open(&nodes[i]);
    }
    agree();
    end();
}

/* Each run stops the founder and one other node, after a different number of steps. */
TEST_WITHIN(a_crash_while_the_cluster_grows_loses_nothing, 120)
{
    for (int after = 0; after < 40; after += 7) {
        struct prng prng;
        prng_init(&prng, (uint64_t) after);
        char command[300];
        committed = 0;
        message_count = 0;
        begin();
        for (int i = 0; i < 5; i++) {
            change(&prng);
        }
        for (int i = 0; i < after; i++) {
            (void) grow();
            step();
        }
        node_stop(&nodes[1]);
        node_open(&nodes[1]);
        uint32_t other = 2 + (uint32_t) prng_below(&prng, 2);
        node_stop(&nodes[other]);
        node_open(&nodes[other]);
        for (int i = 0; i < STEPS && !grow(); i++) {
            step();
        }
        ck_assert_uint_ge(catalog_revision(leader()->parts.catalog), committed);
        change(&prng);
        agree();
        end();
        (void) snprintf(command, sizeof(command), "rm -rf '%s'/*", test_folder());
        ck_assert_int_eq(system(command), 0);
    }
}

/* Nodes 1 and 2 must be enough, although node 2 has missed many changes and node 3 is stopped. */
TEST_WITHIN(a_leader_that_restarted_goes_on_with_a_node_that_missed_much, 60)
{
    struct prng prng;
    prng_init(&prng, 1);
    committed = 0;
    begin();
    for (int i = 0; i < STEPS && !grow(); i++) {
        step();
    }
    nodes[1].identity.cluster = nodes[2].identity.cluster;
    node_stop(&nodes[2]);
    for (int i = 0; i < 20; i++) {
        change(&prng);
    }
    /* when node 3 is elected, the nodes store the current commit index */
    while (leader() != &nodes[3]) {
        (void) replica_transfer(catalog_log_replica(nodes[1].parts.log),
                                catalog_log_id(nodes[3].parts.log));
        step();
    }
    for (int i = 0; i < 20; i++) {
        change(&prng);
    }
    const struct recovery *parts =
        &nodes[1].parts; /* the database of node 1 is newer than its hard state */
    ck_assert_int_eq(catalog_store_commit(parts->store, parts->catalog), 0);
    node_stop(&nodes[3]);
    node_stop(&nodes[1]);
    lose_messages();
    node_open(&nodes[1]);
    node_open(&nodes[2]);
    change(&prng);
    node_open(&nodes[3]);
    agree();
    end();
}

/* The founder has begun to change to three voters, but only its own disk has the change. */
TEST_WITHIN(nodes_that_restart_before_they_know_that_they_vote_are_still_voters, 60)
{
    struct prng prng;
    struct raft_members members = {0};
    prng_init(&prng, 1);
    committed = 0;
    begin();
    while (raft_members_voters(&members) < NODES) {
        ck_assert(!grow());
        (void) replica_members(catalog_log_replica(nodes[1].parts.log), &members);
        if (raft_members_voters(&members) < NODES) {
            step();
        }
    }
    for (int i = 0; i < 10; i++) {
        lose_messages();
        step();
    }
    lose_messages();
    nodes[1].identity.cluster = nodes[2].identity.cluster;
    for (uint32_t i = 1; i <= NODES; i++) {
        node_stop(&nodes[i]);
        node_open(&nodes[i]);
    }
    (void) replica_members(catalog_log_replica(nodes[1].parts.log), &members);
    ck_assert_uint_eq(raft_members_voters(&members), NODES);
    change(&prng);
    agree();
    end();
}

/* Take steps until the group has a voter and these learners. */
static void set_learners(uint32_t count, uint32_t incarnation)
{
    struct catalog_log *log = nodes[1].parts.log;
    struct raft_members members = {0};
    (void) raft_members_put(&members, catalog_log_id(log), RAFT_VOTER, 1);
    for (uint32_t i = 0; i < count; i++) {
        (void) raft_members_put(&members, (struct raft_id){100 + i, incarnation}, RAFT_LEARNER, 0);
    }
    for (int i = 0; i < STEPS; i++) {
        if (replica_set_members(catalog_log_replica(log), &members) == ERR_ALREADY) {
            return;
        }
        step();
    }
    ck_abort_msg("the learners are not in the group");
}

/* Each node has lost its log in the restart, so it returns as a new member. */
TEST_WITHIN(a_large_cluster_takes_back_nodes_that_all_restart_at_once, 60)
{
    committed = 0;
    nodes[1].number = 1;
    (void) snprintf(nodes[1].dir, sizeof(nodes[1].dir), "%s/1", test_folder());
    node_open(&nodes[1]);
    ck_assert_int_eq(catalog_log_grow(nodes[1].parts.log, 1), 0);
    set_learners(RAFT_MEMBERS_MAX - 2, 1);
    set_learners(RAFT_MEMBERS_MAX - 2, 2);
    end();
}

TEST_WITHIN(a_log_outside_the_group_is_kept_but_gets_a_new_incarnation_at_each_start, 60)
{
    struct prng prng;
    struct node *ordinary = &nodes[2];
    prng_init(&prng, 1);
    begin();
    ck_assert_int_eq(catalog_log_grow(nodes[1].parts.log, 1), 0);
    change(&prng);
    ordinary->is_behind = true; /* it gets a copy */
    for (int i = 0; i < STEPS && catalog_log_last_term(ordinary->parts.log) == 0; i++) {
        step();
    }
    uint64_t term = catalog_log_last_term(ordinary->parts.log);
    uint64_t index = catalog_log_last_index(ordinary->parts.log);
    struct raft_id before = catalog_log_id(ordinary->parts.log);
    ck_assert_uint_ne(term, 0);
    node_stop(ordinary);
    node_open(ordinary);
    ck_assert_uint_ne(catalog_log_id(ordinary->parts.log).incarnation, before.incarnation);
    ck_assert_uint_eq(catalog_log_last_term(ordinary->parts.log), term);
    ck_assert_uint_eq(catalog_log_last_index(ordinary->parts.log), index);
    end();
}
