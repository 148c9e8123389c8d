/* voters: see the header. Computes values, and changes nothing. */
#include "raftd/cluster/voters.h"

#include "common/base/search.h"
#include "common/wire/machines.h"
#include "raftd/catalog/succession.h"

/* A learner that has a priority keeps its log when it restarts (catalog/log.h), because the group
 * may rely on it as a voter. So a node gets its priority before it becomes a voter, and loses it
 * only after it has stopped being one. */
enum { PRIORITY_NONE = 0, PRIORITY = 1 };
enum { VOTERS = 3, VOTERS_MANY = 5, NODES_MANY = 9 };

/* The ID that a node should have in the group; node 0: none. A node that was not heard from since
 * the group began keeps its present ID. */
static struct raft_id id_of(const struct cluster_node *node, const struct raft_members *now)
{
    for (unsigned i = 0; i < now->count && node->incarnation == 0; i++) {
        if (now->member[i].id.node == node->node) {
            return now->member[i].id;
        }
    }
    return (struct raft_id){node->incarnation != 0 ? node->node : 0, node->incarnation};
}

static bool votes(const struct raft_members *members, struct raft_id id)
{
    const struct raft_member *member = raft_members_find(members, id);
    return member != NULL && (member->set & RAFT_VOTER) != 0;
}

static void put(struct raft_members *members, struct raft_id id, unsigned set, unsigned priority)
{
    /* if the list is full, other nodes are added later */
    (void) raft_members_put(members, id, set, priority);
}

/* Let chosen nodes learn, and then give them a priority. Returns false if all have one. */
static bool prepare(const struct raft_members *chosen, struct raft_members *now)
{
    bool is_changed = false;
    for (unsigned i = 0; i < chosen->count; i++) {
        struct raft_id id = chosen->member[i].id;
        const struct raft_member *member = raft_members_find(now, id);
        if (member == NULL || (!votes(now, id) && member->priority == PRIORITY_NONE)) {
            put(now, id, RAFT_LEARNER, member == NULL ? PRIORITY_NONE : PRIORITY);
            is_changed = true;
        }
    }
    return is_changed;
}

enum voters_state voters_see(struct voters_away *self, uint32_t node, bool is_up, uint64_t now_ms)
{
    size_t at = 0;
    while (at < self->count && self->nodes[at] != node) {
        at++;
    }
    if (is_up) {
        if (at < self->count) {
            self->count--;
            self->nodes[at] = self->nodes[self->count];
            self->since_ms[at] = self->since_ms[self->count];
        }
        return VOTERS_UP;
    }
    if (at == CLUSTER_NODES_MAX) {
        /* Most entries are of removed nodes. The others are made again, and only wait longer. */
        self->count = 0;
        at = 0;
    }
    if (at == self->count) {
        self->nodes[at] = node;
        self->since_ms[at] = now_ms;
        self->count++;
    }
    return now_ms >= self->since_ms[at] + self->lost_after_ms ? VOTERS_LOST : VOTERS_DOWN;
}

void voters_give_up(const struct cluster_table *nodes, uint64_t after_ms, enum voters_state *states)
{
    for (size_t i = 0; i < nodes->node_count; i++) {
        const struct cluster_node *successor = succession_successor(nodes, &nodes->nodes[i]);
        bool is_succeeded = successor != NULL && successor->incarnation != 0 &&
                            states[successor - nodes->nodes] == VOTERS_UP;
        if (states[i] == VOTERS_DOWN &&
            (is_succeeded || (uint64_t) nodes->nodes[i].down_s * 1000 >= after_ms)) {
            states[i] = VOTERS_LOST;
        }
    }
}

bool voters_leave_others_out(const struct cluster_table *nodes)
{
    return nodes->node_count > VOTERS;
}

struct choice {
    const struct raft_members *now;
    bool is_open; /* see voters_leave_others_out */
    bool counts_machines;
    /* Of two machines, this node's gets the majority, as frontd expects in a tie. Else NULL. */
    const struct cluster_node *first;
    unsigned wanted;
    struct raft_members chosen;
    const struct cluster_node *nodes[VOTERS_MANY]; /* the chosen ones */
    unsigned down;                                 /* how many of them are not up */
    uint32_t successors[RAFT_MEMBERS_MAX];         /* of the voters in `now`; 0: none */
};

/* The node with the lowest rank is chosen next. Returns UINT64_MAX if this one must not be. */
static uint64_t rank(const struct choice *self, const struct cluster_node *node,
                     enum voters_state state)
{
    struct raft_id id = id_of(node, self->now);
    bool is_member = raft_members_find(self->now, id) != NULL;
    bool votes_now = votes(self->now, id);
    if (raft_id_is_none(id) || raft_members_find(&self->chosen, id) != NULL ||
        !(votes_now || (state == VOTERS_UP && (is_member || self->is_open)))) {
        return UINT64_MAX;
    }
    /* Neither a zone nor a machine is a reason to choose a majority that is down. */
    bool stops = state != VOTERS_UP && 2 * (self->down + 1) >= self->wanted;
    bool is_lost = state == VOTERS_LOST || stops;
    uint64_t unfit = is_lost ? 3 : self->is_open && node->drained != 0 ? 2 - votes_now : 0;
    bool is_next = is_member || search_u32(self->successors, self->now->count, node->node);
    uint64_t change = votes_now ? state != VOTERS_UP : 3 - is_next;
    uint64_t neighbours = 0;
    uint64_t siblings = 0;
    for (unsigned i = 0; i < self->chosen.count; i++) {
        neighbours += strcmp(self->nodes[i]->zone, node->zone) == 0;
        siblings += cluster_share_machine(self->nodes[i], node);
    }
    bool is_paired = self->counts_machines && siblings != 0;
    if (is_paired && !votes_now) {
        return UINT64_MAX;
    }
    bool is_second =
        self->first != NULL && self->first != node && !cluster_share_machine(self->first, node);
    return (uint64_t) stops << 53 | (uint64_t) is_paired << 52 | unfit << 48 | siblings << 44 |
           (uint64_t) is_second << 43 | neighbours << 40 | change << 32 | node->node;
}

static void choose(struct choice *self, const struct cluster_table *nodes,
                   const enum voters_state *states)
{
    struct raft_id newest = {0, 0};
    while (self->chosen.count < self->wanted) {
        uint64_t lowest = UINT64_MAX;
        size_t best = 0;
        for (size_t i = 0; i < nodes->node_count; i++) {
            uint64_t one = rank(self, &nodes->nodes[i], states[i]);
            best = one < lowest ? i : best;
            lowest = one < lowest ? one : lowest;
        }
        if (lowest == UINT64_MAX) {
            break;
        }
        struct raft_id id = id_of(&nodes->nodes[best], self->now);
        self->nodes[self->chosen.count] = &nodes->nodes[best];
        self->down += states[best] != VOTERS_UP;
        put(&self->chosen, id, RAFT_VOTER, PRIORITY);
        newest = votes(self->now, id) ? newest : id;
    }
    /* Two voters are worse than one: if either fails, the group cannot decide anything. */
    if (self->chosen.count == 2 && !raft_id_is_none(newest)) {
        raft_members_remove(&self->chosen, newest);
    }
}

void voters_choose(const struct cluster_table *nodes, const struct raft_members *now,
                   const enum voters_state *states, struct raft_members *ret_members)
{
    struct choice choice = {.now = now, .is_open = voters_leave_others_out(nodes)};
    size_t machines = cluster_machines(nodes, NULL);
    choice.counts_machines = machines >= VOTERS;
    choice.first = machines == 2 && nodes->node_count >= VOTERS ? &nodes->nodes[0] : NULL;
    size_t count = choice.counts_machines ? machines : nodes->node_count;
    choice.wanted = choice.is_open && count >= NODES_MANY ? VOTERS_MANY
                    : count >= VOTERS                     ? VOTERS
                                                          : 1;
    for (unsigned i = 0; i < now->count; i++) {
        const struct cluster_node *node = cluster_table_find(nodes, now->member[i].id.node);
        const struct cluster_node *successor = node != NULL && votes(now, now->member[i].id)
                                                   ? succession_successor(nodes, node)
                                                   : NULL;
        choice.successors[i] = successor != NULL ? successor->node : 0;
    }
    choose(&choice, nodes, states);
    *ret_members = *now;
    for (unsigned i = 0; choice.is_open && i < now->count; i++) {
        struct raft_id id = now->member[i].id;
        if (!votes(now, id) && raft_members_find(&choice.chosen, id) == NULL) {
            raft_members_remove(ret_members, id);
        }
    }
    if (prepare(&choice.chosen, ret_members)) {
        return;
    }
    *ret_members = choice.chosen;
    for (size_t i = 0; i < nodes->node_count; i++) {
        struct raft_id id = id_of(&nodes->nodes[i], now);
        if (!raft_id_is_none(id) && raft_members_find(&choice.chosen, id) == NULL &&
            (!choice.is_open || votes(now, id))) {
            put(ret_members, id, RAFT_LEARNER, votes(now, id) ? PRIORITY : PRIORITY_NONE);
        }
    }
}
