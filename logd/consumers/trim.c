/* groups_trim: updates groups when records are removed from the stream. Records that a group had
 * not settled are counted as a gap, and its members are told the range. Also tells retention what
 * the groups still need. The replicated state is changed by group_state_trim. */
#include "logd/consumers/groups.h"

#include "common/wire/client.pb-c.h"
#include "logd/consumers/private.h"
#include "logd/base/logd.h"
#include "logd/stream/stream.h"

/* Mark a group as unsaved, unless it exists only in memory. */
static void hosted_note_unsaved(struct groups *self, struct hosted *hosted)
{
    if (!hosted->is_in_memory && !list_is_linked(&hosted->unsaved)) {
        list_push_back(&self->unsaved, &hosted->unsaved);
    }
}

void groups_trim_one(struct groups *self, struct hosted *hosted, uint64_t first_offset)
{
    uint64_t floor = group_state_floor(group_replicated(hosted->group));
    if (floor + 1 >= first_offset) {
        return;
    }
    uint64_t gap = group_trim(hosted->group, first_offset);
    hosted_note_unsaved(self, hosted);
    if (gap != 0) {
        const struct told told = {.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_GAP,
                                  .first = floor + 1,
                                  .last = first_offset - 1,
                                  .count = gap};
        if (events_are_own(logd_events(stream_logd(self->stream)), self->stream)) {
            *self->count.gap_records += gap;
        }
        groups_tell_all(self, hosted, &told);
        groups_note(self, hosted,
                    &(struct event){.type = RAILGUN__EVENT__TYPE__GAP,
                                    .first = told.first,
                                    .last = told.last,
                                    .count = gap});
    }
    groups_touched(self, hosted);
}

void groups_trim(struct groups *self, uint64_t first_offset)
{
    size_t cursor = 0;
    struct hosted *hosted;
    while ((hosted = hash64_next(self->hosted, &cursor)) != NULL) {
        groups_trim_one(self, hosted, first_offset);
    }
}

size_t groups_settled_upto(const struct groups *self, uint64_t *ret_offset)
{
    uint64_t lowest = UINT64_MAX;
    size_t count = 0;
    size_t cursor = 0;
    struct hosted *hosted;
    while ((hosted = hash64_next(self->hosted, &cursor)) != NULL) {
        uint64_t floor = group_state_floor(group_replicated(hosted->group));
        if (!hosted->is_in_memory &&
            !groups_is_dropped(self, group_replicated(hosted->group)->id)) {
            uint64_t dying = groups_dying_first(hosted);
            lowest = floor < lowest ? floor : lowest;
            /* dying messages still have to be read */
            lowest = dying <= lowest ? dying - 1 : lowest;
            count++;
        }
    }
    *ret_offset = lowest;
    return count;
}

/* --- all groups of a stream --- */

int groups_visit(struct groups *self, groups_save_fn *visit, void *ud)
{
    size_t cursor = 0;
    struct hosted *hosted;
    int error = 0;
    while (error == 0 && (hosted = hash64_next(self->hosted, &cursor)) != NULL) {
        if (hosted->is_in_memory) {
            continue;
        }
        const struct group_state *state = group_replicated(hosted->group);
        buf_reset(&self->meta);
        group_state_encode(state, &self->meta);
        error = visit(ud, state->id, false, buf_span(&self->meta));
    }
    return error;
}

void groups_mark_unsaved(struct groups *self)
{
    size_t cursor = 0;
    struct hosted *hosted;
    while ((hosted = hash64_next(self->hosted, &cursor)) != NULL) {
        hosted_note_unsaved(self, hosted);
    }
}
