/* groups_copied: proposes the positions that a mirror has read at its source. A state that the
 * group has already takes no log entry. A restore brings dead letters in the same way. Must never
 * move a group that is neither a copied one nor in a stream that is being restored. */

#include "logd/consumers/body.h"
#include "logd/consumers/dead_move.h"
#include "logd/group/copied.h"
#include "logd/stream/body.h"

enum { STATE_BYTES_MAX = 1 << 30, NAME_SHOWN_MAX = 255 };

/* Write the CopiedGroup for the log, from the one that another cluster has sent. */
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
        error = groups_start_floor(self, &start, START_GAP_FIRST, &floor);
    }
    VIEW_WRITE(&state, group_state, WITH(floor, floor));
    VIEW_WRITE(out, copied_group, .sum = hash_bytes(buf_span(&state), 0), .part = buf_span(&state));
    return error;
}

/* A group may start or seek beyond the end, but no message there can be pending. */
static bool has_pending_from(const struct group_state *state, uint64_t end)
{
    struct range acked;
    return state->delivered >= max_u64(end, state->floor + 1) &&
           (!ranges_find(state->acked, end, &acked) || acked.last < state->delivered);
}

/* A patch alone does not tell that. */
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

/* Returns 0 if the group needs this part, 1 if it has it, or an error. */
static int part_check(const struct groups *self, const struct group_state *state, struct span bytes)
{
    struct copied_group_view part = copied_group_view(bytes);
    struct group_state whole;
    if (part.sum == state->copied_sum &&
        (state->incoming.size == 0 || part.at < state->incoming.size)) {
        return 1;
    }
    if (part.is_patch && !logd_has_level(self->stream->logd, CLUSTER_LEVEL_FIVE)) {
        return ERR_UNSUPPORTED;
    }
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

static int copy_group(struct groups *self, const struct known_group *group,
                      const struct source_group_view *source, uint64_t age_ms, uint64_t *index)
{
    struct hosted *hosted = groups_find(self, group->id);
    struct group_state unused = {.id = group->id, .name = (char[]){""}};
    LOCAL_BUF(part);
    int error = 0;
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
    if (error == 0) {
        error = part_check(self, hosted != NULL ? group_replicated(hosted->group) : &unused,
                           buf_span(&part));
    }
    if (error != 0) {
        return error < 0 ? error : 0;
    }
    buf_reset(&self->meta);
    VIEW_WRITE(&self->meta, entry_group, .group_id = group->id, .name = group->name,
               .spec = group->spec, .copied = buf_span(&part));
    error = stream_propose_control(self->stream, LOG_KIND_GROUP, buf_span(&self->meta), index);
    if (error == 0 && hosted != NULL) {
        hosted->configs++;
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
