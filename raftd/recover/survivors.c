/* survivors: see the header. Must never allow a recovery that overlooks a node: the node would be
 * removed with its records, or go on with the old catalogue. */
#include "raftd/recover/survivors.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/recover.view.h"

int survivor_read(struct span message, uint32_t node, struct survivor *ret_survivor)
{
    struct survivor one = {.node = node};
    struct cluster_mode mode;
    struct pb_field field;
    int error = PB_READ(message, PB_TO(RECOVER_STEP_OK__LEADER, &one.leader),
                        PB_TO(RECOVER_STEP_OK__REVISION, &one.revision),
                        PB_TO(RECOVER_STEP_OK__LAST_TERM, &one.last_term),
                        PB_TO(RECOVER_STEP_OK__LAST_INDEX, &one.last_index));
    int known_error = PB_READ(recover_step_ok_view(message).known,
                              PB_TO(RECOVER_KNOWN__REVISION, &one.known.revision),
                              PB_TO(RECOVER_KNOWN__TERM, &one.known.term),
                              PB_TO(RECOVER_KNOWN__LOG_GROUP, &one.known.log_group),
                              PB_TO(RECOVER_KNOWN__GROUP_ID, &one.known.group_id),
                              PB_TO(RECOVER_KNOWN__NODE, &one.known.node));
    if (error != 0 || known_error != 0 ||
        cluster_mode_read(recover_step_ok_view(message).mode, &mode) != 0) {
        return ERR_BAD_FORMAT;
    }
    while (pb_next(&message, &field) == 1) {
        if (field.number == RECOVER_STEP_OK__NODES && one.node_count == CLUSTER_NODES_MAX) {
            return ERR_BAD_FORMAT;
        }
        if (field.number == RECOVER_STEP_OK__NODES) {
            one.nodes[one.node_count++] = (uint32_t) field.value;
        }
    }
    one.began_at = mode.began_at;
    one.is_on_hold = mode.is_on_hold;
    *ret_survivor = one;
    return 0;
}

bool survivor_lists(const struct survivor *self, uint32_t node)
{
    for (size_t i = 0; i < self->node_count; i++) {
        if (self->nodes[i] == node) {
            return true;
        }
    }
    return false;
}

/* --- the newest catalogue --- */

static bool is_newer(const struct survivor *a, const struct survivor *b)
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

const struct survivor *survivors_newest(const struct survivors *self)
{
    const struct survivor *newest = &self->items[0];
    for (size_t i = 1; i < self->count; i++) {
        newest = is_newer(&self->items[i], newest) ? &self->items[i] : newest;
    }
    return newest;
}

struct catalog_known survivors_known(const struct survivors *self)
{
    struct catalog_known known = {0};
    for (size_t i = 0; i < self->count; i++) {
        catalog_known_add(&known, &self->items[i].known);
    }
    return known;
}

/* --- the decision --- */

static const struct survivor *find(const struct survivors *self, uint32_t node)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->items[i].node == node) {
            return &self->items[i];
        }
    }
    return NULL;
}

static int judge_names(const struct survivors *self, const struct catalog_loss *loss,
                       struct buf *detail)
{
    uint32_t highest = survivors_known(self).node;
    for (size_t i = 0; i < loss->node_count; i++) {
        if (loss->nodes[i] == 0 || loss->nodes[i] > highest) {
            buf_printf(detail, "there is no node %" PRIu32, loss->nodes[i]);
            return ERR_NOT_FOUND;
        }
    }
    return 0;
}

static int judge_with_leader(const struct survivors *self, const struct survivor *leader,
                             const struct catalog_loss *loss, struct buf *detail)
{
    bool is_recovered = leader->is_on_hold;
    for (size_t i = 0; i < loss->node_count; i++) {
        is_recovered = is_recovered && !survivor_lists(leader, loss->nodes[i]);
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
        const struct survivor *one = find(self, leader->nodes[i]);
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

static int judge_answers(const struct survivors *self, const struct survivor *newest,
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

int survivors_judge(const struct survivors *self, const struct catalog_loss *loss, uint32_t own,
                    struct buf *detail)
{
    const struct survivor *newest = survivors_newest(self);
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
    if (error == 0 && (!survivor_lists(newest, own) || !survivor_lists(newest, newest->node))) {
        buf_printf(detail,
                   "node %" PRIu32 " was removed from the cluster. Stop it, and run the command on "
                   "a node that stays",
                   survivor_lists(newest, own) ? newest->node : own);
        error = ERR_BAD_REQUEST;
    }
    return error != 0 ? error : judge_answers(self, newest, loss, detail);
}
