/* groups_copied: proposes the positions of groups that a mirror has read at its source. A restore
 * brings dead letters in the same way. Must never move a group that is neither a copied one nor in
 * a stream that is being restored.
 *
 * A position arrives as an encoded GroupState. Each CopiedGroup carries a piece of it:
 * - A *part* is the bytes from `at` on. If `more` is set, the group only collects them in
 *   `incoming`. The last part joins all parts, and replaces the group's state in one step.
 * - A *patch* arrives in parts, too, but describes only the offsets in its `windows`. The group
 *   keeps what it knows about other offsets, so it must have a copied state already.
 * - The *sum* is a hash of the whole state, and is the same in all its parts. The group keeps the
 *   last sum in `copied_sum`. So a repeated part takes no log entry, and parts of two states are
 *   never joined.
 *
 * An example: a state with the sum 7 comes as {at 0, more}, {at 500, more} and {at 1000}. If the
 * second part comes twice, its repeat is ignored. If the second part is lost, the third gets
 * ERR_DIFFERS, and the copier begins again at 0.
 *
 * This file checks parts on the leader. logd/group/copied.c applies them on every replica. */

#include "logd/consumers/body.h"
#include "logd/consumers/dead_move.h"
#include "logd/group/copied.h"
#include "logd/stream/body.h"

enum { STATE_BYTES_MAX = 1 << 30, NAME_SHOWN_MAX = 255 };

/* Translate the CopiedGroup that another cluster has sent into one for the log. The dead-letter
 * streams get their log groups here, and the source's clocks become differences from ours. */
static void part_from_state(struct groups *self, struct span state, uint64_t age_ms,
                            struct buf *out)
{
    struct copied_group_view part = copied_group_view(state);
    VIEW_EACH (copied_dlq, dlq, part.dlqs) {
        VIEW_WRITE(out, copied_group,
                   WITH_MESSAGE(dlqs, copied_dlq, .log_group = dlq.log_group,
                                .here = deadletter_find_stream(self, dlq.name)));
    }
    /* The state counts as new when one of these streams appears. */
    uint64_t sum = hash_bytes(buf_span(out), part.sum);
    VIEW_WRITE(out, copied_group, .sum = sum, .at = part.at, .part = part.part, .more = part.more,
               .wait_ms = stream_wait_ms(self->stream) - age_ms - part.wait_ms,
               .is_patch = part.is_patch,
               .steady_us = stream_steady_us(self->stream) - age_ms * 1000 - part.steady_us);
}

/* Build the part from a floor and a note. A group without a floor was recreated at the source, and
 * has not been used since. */
static int part_from_floor(struct groups *self, const struct source_group_view *source,
                           struct span spec, struct buf *out)
{
    uint64_t floor = source->floor;
    struct start start;
    int error = 0;
    LOCAL_BUF(state);
    if (source->has_floor) {
        error = floor < self->stream->next_proposed ? 0 : ERR_BAD_REQUEST;
        VIEW_WRITE(&state, group_state,
                   WITH_MESSAGE(note, group_note, WITH(text, source->note), WITH(floor, floor),
                                WITH(settled, floor)));
    } else if (start_of_spec(spec, &start) == 0) {
        start.allow_future = true;
        error = groups_start_floor(self, &start, spec, START_GAP_FIRST, &floor);
    }
    VIEW_WRITE(&state, group_state, WITH(floor, floor));
    VIEW_WRITE(out, copied_group, .sum = hash_bytes(buf_span(&state), 0), .part = buf_span(&state));
    return error;
}

/* Does the state have a pending message at offset `end` or later? A group may start or seek beyond
 * the stream's end, but no message there can be pending. */
static bool has_pending_from(const struct group_state *state, uint64_t end)
{
    struct range acked;
    return state->delivered >= max_u64(end, state->floor + 1) &&
           (!ranges_find(state->acked, end, &acked) || acked.last < state->delivered);
}

/* Would a message at offset `end` or later be pending after the patch whose last part is `part`?
 * The patch alone does not tell, so this applies it to a copy of the state. */
static bool patch_leaves_pending(const struct group_state *state, struct span part, uint64_t end)
{
    struct group_state trial;
    LOCAL_BUF(bytes);
    group_state_encode(state, &bytes);
    if (group_state_decode(&trial, buf_span(&bytes)) != 0) {
        return true;
    }
    group_copied_apply(&trial, part);
    bool has_pending = has_pending_from(&trial, end);
    group_state_release(&trial);
    return has_pending;
}

/* Has the group applied this part already? */
static bool has_part(const struct group_state *state, const struct copied_group_view *part)
{
    bool is_complete = state->incoming.size == 0;
    return part->sum == state->copied_sum && (is_complete || part->at < state->incoming.size);
}

/* Check a part that the group lacks. Returns 0; ERR_DIFFERS if it does not continue what the group
 * has; or ERR_BAD_REQUEST if it is malformed, or the whole state is ahead of the stream. */
static int part_check(const struct groups *self, const struct group_state *state, struct span bytes)
{
    struct copied_group_view part = copied_group_view(bytes);
    struct group_state whole;
    INVARIANT(!has_part(state, &part));
    if (!group_copied_follows(state, &part) || (part.is_patch && state->copied_sum == 0)) {
        return ERR_DIFFERS;
    }
    if (part.more) {
        return part.part.size != 0 && part.at < STATE_BYTES_MAX ? 0 : ERR_BAD_REQUEST;
    }
    if (group_copied_join(state, &part, &whole) != 0) {
        return ERR_BAD_REQUEST;
    }
    uint64_t end = self->stream->next_proposed;
    bool is_ahead = part.is_patch && max_u64(whole.delivered, state->delivered) >= end
                        ? patch_leaves_pending(state, bytes, end)
                        : has_pending_from(&whole, end);
    /* Epochs must never wrap round: readers of the log refuse the epoch 0. */
    is_ahead |= whole.epoch.epoch > INT64_MAX;
    group_state_release(&whole);
    return is_ahead ? ERR_BAD_REQUEST : 0;
}

/* Propose one group's part, unless the group has it. *index gets the index of the entry. */
static int copy_group(struct groups *self, const struct known_group *group,
                      const struct source_group_view *source, uint64_t age_ms, uint64_t *index)
{
    struct hosted *hosted = groups_find(self, group->id);
    struct group_state unused = {.id = group->id, .name = (char[]){""}};
    LOCAL_BUF(part);
    int error = 0;
    INVARIANT(groups_is_copied(self, group->spec) || self->stream->is_restoring);
    if (hosted != NULL && groups_is_changing(self, hosted)) {
        return ERR_AGAIN;
    }
    if (source->state.size != 0) {
        part_from_state(self, source->state, age_ms, &part);
    } else if (source->has_floor || hosted != NULL) {
        error = part_from_floor(self, source, group->spec, &part);
    } else {
        return 0;
    }
    const struct group_state *state = hosted != NULL ? group_replicated(hosted->group) : &unused;
    struct copied_group_view fields = copied_group_view(buf_span(&part));
    if (error != 0 || has_part(state, &fields)) {
        return error;
    }
    error = part_check(self, state, buf_span(&part));
    if (error != 0) {
        return error;
    }
    buf_reset(&self->meta);
    VIEW_WRITE(&self->meta, entry_group, .group_id = group->id, .name = group->name,
               .spec = group->spec, .copied = buf_span(&part));
    error = stream_propose_control(self->stream, LOG_KIND_GROUP, buf_span(&self->meta), index);
    if (error == 0 && hosted != NULL) {
        groups_config_proposed(self, hosted);
    }
    return error;
}

int groups_copy(struct groups *self, struct view_list groups, uint64_t age_ms, uint64_t *index,
                struct buf *detail)
{
    struct known_group *all = groups_known(self);
    struct hash *by_name = hash_new();
    int error = 0;
    for (struct known_group *group = all; group->id != 0; group++) {
        if (groups_is_copied(self, group->spec) || self->stream->is_restoring) {
            (void) hash_put(by_name, group->name, group); /* the newest one counts */
        }
    }
    VIEW_EACH (source_group, source, groups) {
        const struct known_group *group = hash_get(by_name, source.name);
        int result = group != NULL ? copy_group(self, group, &source, age_ms, index) : ERR_AGAIN;
        if (result != 0 && (error == 0 || error == ERR_BAD_REQUEST)) {
            error = result;
            buf_reset(detail);
            buf_printf(detail, "the position of group '%.*s' cannot be taken%s",
                       (int) min_u64(source.name.size, NAME_SHOWN_MAX), source.name.data,
                       group != NULL ? "" : ": it is not known as a copied one");
        }
    }
    hash_destroy(&by_name);
    mem_free(all);
    return error;
}
