/* groups_trim: updates groups when records are removed from the stream. Records that a group had
 * not settled are counted as a gap, and its members are told the range. Also tells retention what
 * the groups still need. The replicated state is changed by group_state_trim. */
#include "logd/consumers/groups.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "logd/consumers/private.h"
#include "logd/base/logd.h"
#include "logd/stream/pick.h"
#include "logd/stream/stream.h"

enum { MATCH_PAGES_MAX = 64, MATCH_TRIES_MAX = 1000000 }; /* in one call */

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

/* Collect the filters of the durable groups. Returns how many; 0 if a group has none. */
static size_t filters_collect(const struct groups *self, const struct key_filter **ret_filters)
{
    size_t count = 0;
    struct hosted *hosted;
    for (size_t cursor = 0; (hosted = hash64_next(self->hosted, &cursor)) != NULL;) {
        const struct group_state *state = group_replicated(hosted->group);
        if (hosted->is_in_memory || groups_is_dropped(self, state->id)) {
            continue;
        }
        if (state->filter == NULL) {
            return 0;
        }
        ret_filters[count++] = state->filter;
    }
    return count;
}

bool groups_matched_upto(const struct groups *self, uint64_t *offset)
{
    const struct key_filter **filters =
        mem_new_array(hash64_count(self->hosted) + 1, sizeof(const struct key_filter *));
    size_t count = filters_collect(self, filters);
    uint64_t last = min_u64(*offset, stream_next_offset(self->stream) - 1);
    uint64_t at = count != 0 ? stream_first_offset(self->stream) : last + 1;
    uint64_t tries = 0;
    bool is_matched = true;
    for (unsigned i = 0; i < MATCH_PAGES_MAX && tries < MATCH_TRIES_MAX && is_matched && at <= last;
         i++) {
        struct stream_page read = {0};
        uint64_t corrupt_last;
        int error = stream_scan(self->stream, at, (uint32_t) min_u64(last - at + 1, UINT32_MAX),
                                GROUP_PAGE_BYTES_MAX, &read, &corrupt_last);
        if (error == ERR_CORRUPT) { /* no later group could get these records */
            at = corrupt_last + 1;
            continue;
        }
        if (error != 0) {
            break;
        }
        struct page_walk walk = page_walk_begin(&read);
        while (is_matched && tries < MATCH_TRIES_MAX && page_walk_next(&walk)) {
            is_matched = false;
            for (size_t n = 0; n < count && !is_matched; n++, tries++) {
                is_matched = key_filter_matches(filters[n], walk.key);
            }
            at += is_matched;
        }
        stream_page_release(&read);
    }
    mem_free(filters);
    *offset = min_u64(last, at - 1);
    return !is_matched || at > last;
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
