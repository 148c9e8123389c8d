/* groups_trim: updates groups when records are removed from the stream. Records that a group had
 * not settled are counted as a gap, and its members are told the range. Also tells retention what
 * the groups still need. The replicated state is changed by group_state_trim. */

#include "logd/consumers/body.h"
#include "logd/consumers/push_report.h"
#include "logd/group/removed.h"
#include "logd/stream/lead.h"
#include "logd/stream/pick.h"
#include "logd/stream/removal.h"
#include "logd/stream/retention.h"

enum { MATCH_PAGES_MAX = 64, MATCH_TRIES_MAX = 1000000 }; /* in one call */
enum { LEFT_OUT_RANGES_MAX = 100000, READERS_PERIOD_MS = 2000 };
enum { WITHDRAWN_EVENTS_MAX = 16 }; /* for one removal and member; the last one spans the rest */

/* Mark a group as unsaved, unless it exists only in memory. */
static void hosted_note_unsaved(struct groups *self, struct hosted *hosted)
{
    if (!hosted->is_in_memory && !list_is_linked(&hosted->unsaved)) {
        list_push_back(&self->unsaved, &hosted->unsaved);
    }
}

static void trim_one(struct groups *self, struct hosted *hosted, uint64_t first_offset,
                     bool is_purge)
{
    uint64_t floor = group_state_floor(group_replicated(hosted->group));
    if (floor + 1 >= first_offset) {
        return;
    }
    uint64_t gap = group_trim_kept(hosted->group, first_offset, removal_logged(self->stream));
    hosted_note_unsaved(self, hosted);
    news_note(hosted, floor + 1, first_offset - 1);
    if (groups_is_copied(self, buf_span(&group_replicated(hosted->group)->spec))) {
        group_replicated(hosted->group)->gap_records -= gap; /* only the source knows its gaps */
    } else if (gap != 0) {
        const struct told told = {.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_GAP,
                                  .first = floor + 1,
                                  .last = first_offset - 1,
                                  .count = gap,
                                  .is_withdrawn = is_purge};
        if (events_are_own(logd_events(stream_logd(self->stream)), self->stream)) {
            *self->count->gap_records += gap;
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

void groups_trim_one(struct groups *self, struct hosted *hosted, uint64_t first_offset)
{
    trim_one(self, hosted, first_offset, false);
}

void groups_trim(struct groups *self, uint64_t first_offset, bool is_purge)
{
    bool leads = stream_leads(self->stream) && /* and does not replay its log */
                 events_are_own(logd_events(stream_logd(self->stream)), self->stream);
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        bool has_note = leads && group_note(hosted->group).size != 0;
        uint64_t settled = has_note ? groups_settled(hosted) : 0;
        trim_one(self, hosted, first_offset, is_purge);
        if (has_note && groups_settled(hosted) != settled) {
            groups_carry_commit(self, hosted, settled);
        }
    }
}

static void tell_holder(struct groups *self, struct member *member,
                        const struct offset_set *offsets)
{
    struct told told = {.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_GAP, .is_withdrawn = true};
    unsigned events = 0;
    RANGE_EACH (held, member->share.held) {
        for (struct range run;
             offset_set_find_from(offsets, held.first, &run) && run.first <= held.last;
             held.first = told.last + 1) {
            if (told.count != 0 && run.first != told.last + 1 && ++events < WITHDRAWN_EVENTS_MAX) {
                groups_tell_member(self, member, &told);
                told.count = 0;
            }
            told.first = told.count == 0 ? run.first : told.first;
            told.last = min_u64(run.last, held.last);
            told.count += told.last - run.first + 1;
        }
    }
    if (told.count != 0) {
        groups_tell_member(self, member, &told);
    }
}

void groups_tell_withdrawn(struct groups *self, const struct offset_set *offsets)
{
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        MEMBER_EACH (hosted->group, share) {
            tell_holder(self, member_of(share), offsets);
        }
    }
}

void groups_tell_lost_tombstone(struct groups *self, struct hosted *hosted)
{
    uint64_t offset = hosted->lost_tombstone;
    if (offset == 0 || group_member_count(hosted->group) == 0) {
        return;
    }
    hosted->lost_tombstone = 0;
    /* If the group has got further, an earlier leader has told it. */
    if (group_state_floor(group_replicated(hosted->group)) <
        max_u64(offset + 1, stream_first_offset(self->stream))) {
        groups_tell_all(self, hosted,
                        &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_GAP,
                                       .first = offset,
                                       .last = offset,
                                       .count = 1});
    }
}

void groups_lose_tombstone(struct groups *self, uint64_t offset)
{
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        const struct group_state *state = group_replicated(hosted->group);
        struct range acked;
        /* The position of a group that waits for a match may lag. */
        bool may_sleep = state->filter != NULL && group_member_count(hosted->group) != 0;
        if (!hosted->is_in_memory && !may_sleep && state->delivered != 0 &&
            group_state_floor(state) < offset && !ranges_find(state->acked, offset, &acked)) {
            hosted->lost_tombstone = offset;
            groups_tell_lost_tombstone(self, hosted);
        }
    }
}

static bool is_durable(const struct groups *self, const struct hosted *hosted)
{
    return !hosted->is_in_memory && !groups_is_dropped(self, group_replicated(hosted->group)->id);
}

static bool keeps_records(const struct groups *self, const struct hosted *hosted)
{
    return hosted->is_in_memory ? retention_is_interest(self->stream) : is_durable(self, hosted);
}

size_t groups_settled_upto(const struct groups *self, uint64_t *ret_offset)
{
    uint64_t lowest = UINT64_MAX;
    size_t count = 0;
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        uint64_t floor = group_state_floor(group_replicated(hosted->group));
        if (keeps_records(self, hosted)) {
            uint64_t dying = groups_dying_first(hosted);
            lowest = floor < lowest ? floor : lowest;
            /* dying messages still have to be read */
            lowest = dying <= lowest ? dying - 1 : lowest;
            count += !hosted->is_in_memory;
        }
    }
    for (size_t i = 0; i < 2 && retention_is_interest(self->stream); i++) {
        lowest = min_u64(lowest, self->readers_first[i] - 1);
    }
    *ret_offset = lowest;
    return count;
}

/* A group's filter, for the records from `first` on. */
struct want {
    struct hosted *hosted;
    const struct key_filter *filter;
    uint64_t first;
};

/* Move *at over the records up to `last` that some group wants, or with `are_wanted` false, that
 * none wants. Returns false if it has stopped only because not all could be read now. */
static bool walk_over(const struct groups *self, const struct want *wants, size_t count,
                      bool are_wanted, uint64_t *at, uint64_t last)
{
    uint64_t tries = 0;
    bool goes_on = true;
    for (unsigned i = 0; i < MATCH_PAGES_MAX && tries < MATCH_TRIES_MAX && goes_on && *at <= last;
         i++) {
        struct stream_page read = {0};
        uint64_t corrupt_last;
        int error = stream_scan(self->stream, *at, (uint32_t) min_u64(last - *at + 1, UINT32_MAX),
                                GROUP_PAGE_BYTES_MAX, &read, &corrupt_last);
        if (error == ERR_REMOVED) {
            *at = corrupt_last + 1;
            continue;
        }
        if (error == ERR_CORRUPT) { /* no later group could get them, but today's must be told */
            goes_on = are_wanted;
            *at = goes_on ? corrupt_last + 1 : *at;
            continue;
        }
        if (error != 0) {
            break;
        }
        struct page_walk walk = page_walk_begin(&read);
        while (goes_on && tries < MATCH_TRIES_MAX && page_walk_next(&walk)) {
            bool is_wanted = false;
            *at = walk.offset;
            for (size_t n = 0; n < count && !is_wanted; n++, tries++) {
                is_wanted = wants[n].first <= *at && key_filter_matches(wants[n].filter, walk.key);
            }
            goes_on = is_wanted == are_wanted;
            *at += goes_on;
        }
        stream_page_release(&read);
    }
    return !goes_on || *at > last;
}

bool groups_matched_upto(const struct groups *self, uint64_t *offset)
{
    struct want *wants = mem_new_array(hash64_count(self->hosted) + 1, sizeof(*wants));
    size_t count = 0;
    uint64_t last = min_u64(*offset, stream_stable_offset(self->stream) - 1);
    uint64_t at = stream_first_offset(self->stream);
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        if (is_durable(self, hosted)) {
            wants[count].filter = group_replicated(hosted->group)->filter;
            at = wants[count++].filter == NULL ? last + 1 : at; /* it wants all */
        }
    }
    bool is_complete = walk_over(self, wants, count, true, &at, last);
    mem_free(wants);
    *offset = min_u64(last, at - 1);
    return is_complete;
}

bool groups_find_left_out(const struct groups *self, struct hosted *hosted, struct span filter,
                          uint64_t *at, struct ranges *found)
{
    struct key_filter *wanted = key_filter_new(filter);
    const struct key_filter *old = group_replicated(hosted->group)->filter;
    uint64_t end = min_u64(group_cursor(hosted->group), stream_stable_offset(self->stream));
    ranges_clear_range(found, 0, stream_first_offset(self->stream) - 1);
    *at = max_u64(*at, stream_first_offset(self->stream));
    for (unsigned i = 0; i < MATCH_PAGES_MAX && *at < end; i++) {
        struct stream_page read = {0};
        uint64_t corrupt_last = *at;
        int error = stream_scan(self->stream, *at, (uint32_t) min_u64(end - *at, UINT32_MAX),
                                GROUP_PAGE_BYTES_MAX, &read, &corrupt_last);
        if (error != 0 && error != ERR_CORRUPT && error != ERR_REMOVED) {
            break;
        }
        *at = error != 0 ? corrupt_last + 1 : *at;
        for (struct page_walk walk = page_walk_begin(&read); error == 0 && page_walk_next(&walk);
             ++*at) {
            struct range highest;
            *at = walk.offset;
            if (key_filter_matches(wanted, walk.key) && !key_filter_matches(old, walk.key)) {
                /* beyond the limit, the finished messages in between come again */
                bool is_full =
                    ranges_count(found) >= LEFT_OUT_RANGES_MAX && ranges_highest(found, &highest);
                ranges_set(found, is_full ? highest.last : *at, *at, 0);
            }
        }
        stream_page_release(&read);
    }
    key_filter_destroy(&wanted);
    return *at >= end;
}

/* A reader is a group that expires and has no deadline, such as an ordered consumer of JetStream.
 * After a lost connection its client may replace it by one that begins a little earlier. So an
 * interest stream waits a moment longer for it. */
uint64_t groups_reader_first(const struct hosted *hosted)
{
    const struct group_state *state = group_replicated(hosted->group);
    bool is_reader = state->limits.inactive_ttl_ms != 0 && state->limits.ack_wait_ms == 0;
    return is_reader ? state->floor + 1 : 0;
}

/* The lower of two offsets, where 0 means none. */
static uint64_t lower_offset(uint64_t a, uint64_t b)
{
    return min_u64(a - 1, b - 1) + 1;
}

uint64_t groups_readers_first(struct groups *self, uint64_t lowest)
{
    uint64_t *first = self->readers_first;
    if (groups_now_ms(self) >= self->readers_period_ms) {
        self->readers_period_ms = groups_now_ms(self) + READERS_PERIOD_MS;
        first[1] = first[0];
        first[0] = 0;
    }
    first[0] = lower_offset(first[0], lowest);
    lowest = lower_offset(first[0], first[1]);
    return lowest != 0 ? lowest : UINT64_MAX;
}

static bool waits_for_readers(struct groups *self)
{
    uint64_t lowest = 0;
    HASH64_EACH (const struct hosted, hosted, self->hosted) {
        lowest = lower_offset(lowest, groups_reader_first(hosted));
    }
    return groups_readers_first(self, lowest) != UINT64_MAX;
}

/* Does only its filter decide whether the group may go past its next new records? */
static bool may_leave_out(const struct groups *self, struct hosted *hosted)
{
    const struct group_state *state = group_replicated(hosted->group);
    return state->filter != NULL && !state->limits.scans && !state->limits.is_exclusive &&
           !group_is_paused(hosted->group) && hosted->configs == 0 &&
           group_cursor(hosted->group) >= stream_first_offset(self->stream) &&
           groups_why_closed(self, hosted, span_of("")) == NULL;
}

bool groups_apply_filters(struct groups *self, bool is_to_end)
{
    if (self->is_settling || logd_lacks_change(self->stream)) {
        return false;
    }
    struct want *wants = mem_new_array(hash64_count(self->hosted) + 1, sizeof(*wants));
    size_t count = 0;
    uint64_t last = is_to_end ? UINT64_MAX : 0;
    uint64_t at = UINT64_MAX;
    bool must_look_again = retention_is_interest(self->stream) && waits_for_readers(self);
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        const struct group_state *state = group_replicated(hosted->group);
        uint64_t first = group_cursor(hosted->group);
        if (!keeps_records(self, hosted)) {
            continue;
        }
        must_look_again |= hosted->is_in_memory; /* retention is not told of its progress or end */
        last = max_u64(last, state->floor);
        if (!may_leave_out(self, hosted)) {
            continue;
        }
        if (hosted->item.state != AGENDA_SLEEPS) {
            wants[count++] = (struct want){hosted, state->filter, first};
            at = min_u64(at, first);
        } else if (first < stream_stable_offset(self->stream)) {
            /* The agenda has compared the keys, and moves the group some seconds later. That is too
             * late if only a trim makes room. */
            must_look_again = true;
            if (self->finished.judging == NULL) {
                groups_catch_up(self, hosted);
            }
        }
    }
    last = min_u64(last, stream_stable_offset(self->stream) - 1);
    bool is_complete = walk_over(self, wants, count, false, &at, last);
    for (const struct want *want = wants; want < wants + count; want++) {
        if (want->first < at) {
            groups_tick(self, want->hosted);
            groups_leave_out(self, want->hosted, at);
            groups_touched(self, want->hosted);
        }
    }
    mem_free(wants);
    return is_complete && !must_look_again;
}

/* --- all groups of a stream --- */

bool groups_forget_answers(struct groups *self)
{
    bool has_changed = false;
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        if (push_report_forget_answer(hosted->group)) {
            groups_touched(self, hosted);
            has_changed = true;
        }
    }
    return has_changed;
}

uint64_t groups_lost_by_pushes(const struct groups *self, const char **ret_name)
{
    uint64_t sum = 0;
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        uint64_t lost = push_report_lost(hosted->group);
        if (lost != 0 && is_durable(self, hosted)) {
            sum += lost;
            *ret_name = group_replicated(hosted->group)->name;
        }
    }
    return sum;
}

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
    HASH64_EACH (struct hosted, hosted, self->hosted) {
        hosted_note_unsaved(self, hosted);
    }
}
