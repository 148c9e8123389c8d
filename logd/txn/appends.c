/* appends: see the header. Owns the undecided inputs, which a new leader reads from the outbox. Must
 * never acknowledge the inputs of an append that the target has refused. */
#include "logd/txn/appends.h"

#include "logd/consumers/body.h"
#include "logd/group/txn.h"
#include "logd/stream/body.h"

static struct entry_acks__of_group_view inputs_of(struct span rest)
{
    return entry_acks__of_group_view(entry_txn_view(rest).acks);
}

/* --- undecided inputs --- */

static void undecided_add(struct hash64 *undecided, struct span rest)
{
    struct entry_acks__of_group_view inputs = inputs_of(rest);
    struct ranges *of_group = hash64_get(undecided, inputs.group_id);
    if (of_group == NULL) {
        of_group = ranges_new();
        (void) hash64_put(undecided, inputs.group_id, of_group); /* the key is new */
    }
    VIEW_EACH (offset_range, range, inputs.acked) {
        ranges_set(of_group, range.first, range.last, 0);
    }
}

/* Returns the table of `struct ranges` by group. */
static struct hash64 *undecided_of(struct groups *groups)
{
    struct txns *txns = &groups->txns;
    if (txns->undecided != NULL) {
        return txns->undecided;
    }
    txns->undecided = hash64_new();
    LIST_EACH (const struct outbox_target, target, &groups->stream->outbox.targets, node) {
        LIST_EACH (const struct outbox_output, output, &target->outputs, node) {
            if (outbox_is_append(output)) {
                undecided_add(txns->undecided, output->rest.bytes);
            }
        }
    }
    return txns->undecided;
}

const struct ranges *appends_undecided(struct groups *groups, uint64_t group_id)
{
    return hash64_get(undecided_of(groups), group_id);
}

void appends_proposed(struct groups *groups, struct span rest)
{
    undecided_add(undecided_of(groups), rest);
}

static void undecided_remove(struct groups *groups, struct span rest)
{
    struct entry_acks__of_group_view inputs = inputs_of(rest);
    struct ranges *of_group = hash64_get(undecided_of(groups), inputs.group_id);
    INVARIANT(of_group != NULL);
    VIEW_EACH (offset_range, range, inputs.acked) {
        ranges_clear_range(of_group, range.first, range.last);
    }
    if (ranges_count(of_group) == 0) {
        (void) hash64_remove(groups->txns.undecided, inputs.group_id); /* returns `of_group` */
        ranges_destroy(&of_group);
    }
}

void appends_end(struct groups *groups)
{
    HASH64_EACH (struct ranges, of_group, groups->txns.undecided) {
        struct ranges *own = of_group;
        ranges_destroy(&own);
    }
    hash64_destroy(&groups->txns.undecided);
}

/* --- verdicts --- */

/* The entry also replaces the request's result, so that a repeat of the request is refused, too. */
static int propose_refusal(struct groups *groups, const struct outbox_target *target,
                           const struct outbox_output *append, uint64_t *ret_index)
{
    struct span change = entry_txn_view(append->rest.bytes).change;
    struct outbox_stored stored = target->progress.stored; /* of the outputs before the append */
    LOCAL_BUF(entry);
    LOCAL_BUF(reply);
    stored.index = append->index;
    outbox_append_stored(target, &stored, ENTRY_ACKS__FORWARDED, &entry);
    if (change.size != 0) {
        size_t field = pb_begin(&entry, ENTRY_ACKS__CHANGES);
        pb_append_without(&entry, change, STAMPED_CHANGE__REPLY);
        VIEW_WRITE(
            &entry, stamped_change,
            .reply = VIEW_WRITE(&reply, txn_result, WITH(refused_key_offset, append->key_offset)));
        pb_end(&entry, field);
    }
    return stream_propose_control(groups->stream, LOG_KIND_ACKS, buf_span(&entry), ret_index);
}

/* Inputs may have become dead letters while they were undecided. A replay would commit them again,
 * so they leave the list. Returns ERR_AGAIN while one of them may still be on its way there. */
static int drop_dead_inputs(struct group *group, struct view_list inputs)
{
    VIEW_EACH (offset_range, range, inputs) {
        bool is_any_settled = false;
        for (uint64_t at = range.first; at <= range.last; at++) {
            is_any_settled |= group_is_settled(group, at);
        }
        if (is_any_settled && group_dying_count(group) != 0) {
            return ERR_AGAIN;
        }
        if (is_any_settled) {
            group_note_dropped(group, range.first, range.last);
        }
    }
    return 0;
}

/* The group that gets the acknowledgements. NULL: it was deleted, or a repair has moved it back. */
static struct hosted *group_of(struct groups *groups, const struct outbox_output *append)
{
    struct hosted *hosted = groups_find(groups, append->group_id);
    return hosted != NULL && append->last < group_cursor(hosted->group) ? hosted : NULL;
}

static int prepare_group(struct groups *groups, struct hosted *hosted, struct view_list inputs)
{
    int error = drop_dead_inputs(hosted->group, inputs);
    return error != 0 ? error : groups_before_txn(groups, hosted);
}

static int propose_rest(struct groups *groups, const struct outbox_target *target,
                        const struct outbox_output *append, uint64_t *ret_index)
{
    struct span rest = append->rest.bytes;
    struct entry_acks__of_group_view inputs = inputs_of(rest);
    bool has_outputs = entry_txn_view(rest).outputs.count != 0;
    struct hosted *hosted = group_of(groups, append);
    LOCAL_BUF(entry);
    int error = hosted != NULL ? prepare_group(groups, hosted, inputs.acked) : 0;
    if (error != 0) {
        return error;
    }
    VIEW_WRITE(&entry, entry_txn,
               WITH_MESSAGE(acks, entry_acks__of_group, .acked = inputs.acked,
                            .group_id = hosted != NULL ? inputs.group_id : OUTBOX_NO_GROUP));
    pb_append_without(&entry, rest, ENTRY_TXN__ACKS);
    outbox_append_stored(target, &target->progress.verdict.stored,
                         has_outputs ? ENTRY_TXN__DECIDED : ENTRY_ACKS__FORWARDED, &entry);
    error = stream_propose_control(groups->stream, has_outputs ? LOG_KIND_TXN : LOG_KIND_ACKS,
                                   buf_span(&entry), ret_index);
    if (error != 0 || hosted == NULL) {
        return error;
    }
    groups_tick(groups, hosted);
    VIEW_EACH (offset_range, range, inputs.acked) {
        stall_note_acked(hosted, group_txn_take_from_any(hosted->group, range.first, range.last));
        keep_note_inputs(groups->stream, inputs.group_id, range.first, range.last);
    }
    groups_after_txn(groups, hosted, *ret_index);
    leases_end_empty(groups, hosted);
    return 0;
}

int appends_propose_verdict(struct groups *groups, const struct outbox_target *target,
                            const struct outbox_output *append, uint64_t *ret_index)
{
    int error = target->progress.verdict.is_refused
                    ? propose_refusal(groups, target, append, ret_index)
                    : propose_rest(groups, target, append, ret_index);
    if (error == 0) {
        undecided_remove(groups, append->rest.bytes);
    }
    return error;
}
