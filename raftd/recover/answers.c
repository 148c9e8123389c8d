/* answers: see the header. Must never allow a recovery that overlooks a node: the node would be
 * removed with its records, or go on with the old catalogue. */
#include "raftd/recover/answers.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/search.h"
#include "common/wire/recover.view.h"

int answer_read(struct span message, uint32_t node, struct recover_answer *ret_answer)
{
    struct recover_step_ok_view answer;
    struct recover_known_view known;
    struct cluster_mode mode;
    if (recover_step_ok_view_read(message, &answer) != 0 ||
        recover_known_view_read(answer.known, &known) != 0 ||
        cluster_mode_read(answer.mode, &mode) != 0 || answer.nodes.count > CLUSTER_NODES_MAX) {
        return ERR_BAD_FORMAT;
    }
    *ret_answer = (struct recover_answer){
        .node = node,
        .leader = answer.leader,
        .revision = answer.revision,
        .last_term = answer.last_term,
        .last_index = answer.last_index,
        .began_at = mode.began_at,
        .is_on_hold = mode.is_on_hold,
        .known = {.revision = known.revision,
                  .term = known.term,
                  .log_group = known.log_group,
                  .group_id = known.group_id,
                  .node = known.node},
    };
    for (uint64_t listed; view_next_number(&answer.nodes, &listed);) {
        ret_answer->nodes[ret_answer->node_count++] = (uint32_t) listed;
    }
    return 0;
}

static bool answer_lists(const struct recover_answer *self, uint32_t node)
{
    return search_u32(self->nodes, self->node_count, node);
}

/* --- the newest catalogue --- */

static bool is_newer(const struct recover_answer *a, const struct recover_answer *b)
{
    if (a->began_at != b->began_at) {
        return a->began_at > b->began_at;
    }
    /* What one knows to be committed and the other lacks is never given up. Without a term, nobody
     * can tell whether the other's uncommitted entries are the same. */
    bool has_terms = a->last_term != 0 && b->last_term != 0;
    if (a->revision > b->last_index || b->revision > a->last_index ||
        (!has_terms && a->revision != b->revision)) {
        return a->revision > b->revision;
    }
    if (has_terms && a->last_term != b->last_term) {
        return a->last_term > b->last_term;
    }
    return a->last_index != b->last_index ? a->last_index > b->last_index : a->node < b->node;
}

const struct recover_answer *answers_newest(const struct recover_answers *self)
{
    const struct recover_answer *newest = &self->items[0];
    for (size_t i = 1; i < self->count; i++) {
        newest = is_newer(&self->items[i], newest) ? &self->items[i] : newest;
    }
    return newest;
}

struct catalog_known answers_known(const struct recover_answers *self)
{
    struct catalog_known known = {0};
    for (size_t i = 0; i < self->count; i++) {
        catalog_known_add(&known, &self->items[i].known);
    }
    return known;
}

/* --- the decision --- */

static const struct recover_answer *find(const struct recover_answers *self, uint32_t node)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].node == node) {
            return &self->items[i];
        }
    }
    return NULL;
}

static int judge_names(const struct recover_answers *self, const struct catalog_loss *loss,
                       struct buf *detail)
{
    uint32_t highest = answers_known(self).node;
    for (size_t i = 0; i < loss->node_count; i++) {
        if (loss->nodes[i] == 0 || loss->nodes[i] > highest) {
            buf_printf(detail, "there is no node %" PRIu32, loss->nodes[i]);
            return ERR_NOT_FOUND;
        }
    }
    return 0;
}

static int judge_with_leader(const struct recover_answers *self,
                             const struct recover_answer *leader, const struct catalog_loss *loss,
                             struct buf *detail)
{
    bool is_recovered = leader->is_on_hold;
    for (size_t i = 0; i < loss->node_count; i++) {
        is_recovered = is_recovered && !answer_lists(leader, loss->nodes[i]);
    }
    if (!is_recovered) {
        buf_printf(
            detail,
            "the catalogue has not lost its majority: node %" PRIu32
            " leads it. Remove a lost node with `adminctl node remove N --accept-loss`, then "
            "run `adminctl stream repair --all`",
            leader->node);
        return ERR_DIFFERS;
    }
    for (size_t i = 0; i < leader->node_count; i++) {
        const struct recover_answer *one = find(self, leader->nodes[i]);
        if (one == NULL || one->began_at != leader->began_at || one->leader == 0) {
            buf_printf(detail,
                       "the catalogue is recovered, but node %" PRIu32
                       " has not taken it yet. Start that node if it is down",
                       leader->nodes[i]);
            return ERR_NO_QUORUM;
        }
    }
    return ERR_ALREADY;
}

static int judge_answers(const struct recover_answers *self, const struct recover_answer *newest,
                         const struct catalog_loss *loss, struct buf *detail)
{
    unsigned silent = 0;
    for (size_t i = 0; i < newest->node_count; i++) {
        uint32_t node = newest->nodes[i];
        if (find(self, node) == NULL && !catalog_loss_has(loss, node)) {
            buf_printf(detail, "%s%" PRIu32, silent++ == 0 ? "no answer from node " : ", ", node);
        }
    }
    if (silent != 0) {
        buf_append_text(detail, ". Start each node that still has its data; name the others in "
                                "--lost");
    }
    return silent != 0 ? ERR_NO_QUORUM : 0;
}

int answers_judge(const struct recover_answers *self, const struct catalog_loss *loss, uint32_t own,
                  struct buf *detail)
{
    const struct recover_answer *newest = answers_newest(self);
    int error = judge_names(self, loss, detail);
    for (size_t i = 0; error == 0 && i < self->count; i++) {
        if (self->items[i].leader == self->items[i].node) {
            return judge_with_leader(self, &self->items[i], loss, detail);
        }
    }
    for (size_t i = 0; error == 0 && i < self->count; i++) {
        if (self->items[i].leader != 0) {
            buf_printf(detail,
                       "node %" PRIu32 " follows node %" PRIu32
                       ", which leads the catalogue. Mend the connection to that node, or stop it",
                       self->items[i].node, self->items[i].leader);
            error = ERR_DIFFERS;
        }
    }
    if (error == 0 && (!answer_lists(newest, own) || !answer_lists(newest, newest->node))) {
        buf_printf(detail,
                   "node %" PRIu32 " was removed from the cluster. Stop it, and run the command on "
                   "a node that stays",
                   answer_lists(newest, own) ? newest->node : own);
        error = ERR_BAD_REQUEST;
    }
    return error != 0 ? error : judge_answers(self, newest, loss, detail);
}
