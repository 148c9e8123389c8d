/* voters: see the header. Computes values, and changes nothing. */
#include "raftd/cluster/voters.h"

#include <string.h>

/* A learner that has a priority keeps its log when it restarts (catalog/log.h), because the group
 * may rely on it as a voter. So a node gets its priority before it becomes a voter, and loses it
 * only after it has stopped being one. */
enum { VOTERS = 3, PRIORITY_NONE = 0, PRIORITY = 1 };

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

/* Give a priority to chosen learners that have none. Returns false if there are none. */
static bool prepare(const struct raft_members *chosen, struct raft_members *now)
{
    bool is_changed = false;
    for (unsigned i = 0; i < chosen->count; i++) {
        struct raft_id id = chosen->member[i].id;
        if (!votes(now, id) && raft_members_find(now, id)->priority == PRIORITY_NONE) {
            put(now, id, RAFT_LEARNER, PRIORITY);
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
    return now_ms >= self->since_ms[at] + VOTERS_AWAY_MS ? VOTERS_LOST : VOTERS_DOWN;
}

enum { RANK_NEW = 2, RANKS = 4 };

/* Nodes with a lower rank are chosen first. Returns RANKS if the node must not be chosen. */
static unsigned rank(bool votes_now, enum voters_state state)
{
    return votes_now ? (state == VOTERS_UP     ? 0
                        : state == VOTERS_DOWN ? 1
                                               : 3)
                     : (state == VOTERS_UP ? RANK_NEW : RANKS);
}

static void choose(const struct cluster_table *nodes, const struct raft_members *now,
                   const enum voters_state *states, struct raft_members *ret_chosen)
{
    unsigned wanted = nodes->node_count >= VOTERS ? VOTERS : 1;
    struct raft_id newest = {0, 0};
    for (unsigned next = 0; next < RANKS; next++) {
        for (uint32_t number = 1; number < nodes->next_node && ret_chosen->count < wanted;
             number++) {
            const struct cluster_node *node = cluster_table_find(nodes, number);
            struct raft_id id = node != NULL ? id_of(node, now) : (struct raft_id){0, 0};
            if (raft_members_find(now, id) != NULL &&
                rank(votes(now, id), states[node - nodes->nodes]) == next) {
                put(ret_chosen, id, RAFT_VOTER, PRIORITY);
                newest = next == RANK_NEW ? id : newest;
            }
        }
    }
    /* Two voters are worse than one: if either fails, the group cannot decide anything. */
    if (ret_chosen->count == 2 && !raft_id_is_none(newest)) {
        raft_members_remove(ret_chosen, newest);
    }
}

void voters_choose(const struct cluster_table *nodes, const struct raft_members *now,
                   const enum voters_state *states, struct raft_members *ret_members)
{
    struct raft_members chosen = {0};
    struct raft_members prepared = *now;
    choose(nodes, now, states, &chosen);
    if (prepare(&chosen, &prepared)) {
        *ret_members = prepared;
        return;
    }
    *ret_members = chosen;
    for (uint32_t number = 1; number < nodes->next_node; number++) {
        const struct cluster_node *node = cluster_table_find(nodes, number);
        struct raft_id id = node != NULL ? id_of(node, now) : (struct raft_id){0, 0};
        if (!raft_id_is_none(id) && raft_members_find(&chosen, id) == NULL) {
            put(ret_members, id, RAFT_LEARNER, votes(now, id) ? PRIORITY : PRIORITY_NONE);
        }
    }
}
