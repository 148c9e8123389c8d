/* bypassed: see the header. Owns nothing. Must never take a record that nobody has got for an
 * acknowledged one. */
#include "logd/consumers/bypassed.h"

#include "common/gateways/gateway_state.h"
#include "logd/consumers/body.h"
#include "logd/consumers/fetches.h"
#include "logd/stream/body.h"
#include "logd/stream/retention.h"
#include "logd/stream/visit.h"

enum { MATCH_WORK = 16 };

/* --- moving a group --- */

/* Returns the offsets that a move from `before` to `floor` passes without acknowledging them. */
static struct range passed_by_move(const struct stream *stream, const struct hosted *hosted,
                                   const struct group_control_view *control, uint64_t before,
                                   uint64_t floor)
{
    struct range passed = {.first = before + 1, .last = floor};
    if (control == NULL) {
        return passed;
    }
    if (control->op == RAILGUN__GROUP_CONTROL__OP__SET_FLOOR) {
        bool is_judged = control->fetcher != 0 && stream_settings(stream)->retention != 0;
        passed = is_judged ? fetches_missed(stream, hosted, control->fetcher, before, floor)
                           : (struct range){0};
    } else if (control->has_bypassed || control->allow_data_loss ||
               stream_settings(stream)->restoring) {
        struct offset_range_view given = offset_range_view(control->bypassed);
        passed =
            (struct range){.first = max_u64(given.first, 1), .last = min_u64(given.last, floor)};
    } else if (hosted != NULL && group_replicated(hosted->group)->limits.is_push) {
        /* pushd seeks to the receiver's position, which acknowledges what was posted */
        passed.first = max_u64(passed.first, group_cursor(hosted->group));
    }
    return passed;
}

/* Offsets beyond the stream's end count: a group may start there. */
static bool has_records(const struct stream *stream, struct range range)
{
    return range.first <= range.last && range.last != 0 &&
           (range.last >= stream_next_offset(stream) ||
            removal_kept(stream, range.first, range.last + 1) != 0);
}

struct range bypassed_after_move(const struct groups *self, const struct hosted *hosted,
                                 const struct group_control_view *control, uint64_t floor)
{
    const struct stream *stream = self->stream;
    uint64_t before = hosted != NULL ? group_floor(hosted->group) : stream_first_offset(stream) - 1;
    struct range earlier = hosted != NULL ? group_bypassed(hosted->group) : (struct range){0};
    struct range passed = passed_by_move(stream, hosted, control, before, floor);
    earlier.last = min_u64(earlier.last, floor);
    if (!has_records(stream, earlier)) {
        return has_records(stream, passed) ? passed : (struct range){0};
    }
    if (has_records(stream, passed)) {
        earlier.first = min_u64(earlier.first, passed.first);
        earlier.last = max_u64(earlier.last, passed.last);
    }
    return earlier;
}

/* --- judging records --- */

/* Returns NULL unless the group is durable. */
static const struct group_state *durable_state(const struct hosted *hosted)
{
    const struct group_state *state = group_replicated(hosted->group);
    return hosted->is_in_memory || groups_is_dropped(hosted->groups, state->id) ? NULL : state;
}

void bypassed_note(struct groups *self, const struct hosted *hosted)
{
    self->bypassed_last =
        max_u64(self->bypassed_last, group_replicated(hosted->group)->bypassed.last);
}

__attribute__((unused)) static bool are_all_noted(const struct groups *self)
{
    HASH64_EACH (const struct hosted, hosted, self->hosted) {
        const struct group_state *state = durable_state(hosted);
        if (state != NULL && state->bypassed.last > self->bypassed_last) {
            return false;
        }
    }
    return true;
}

bool bypassed_are_kept(const struct groups *self)
{
    const struct stream *stream = self->stream;
    INVARIANT_SLOW(are_all_noted(self));
    if (self->bypassed_last < stream_first_offset(stream)) {
        return false;
    }
    struct span spec = entry_config_view(buf_span(&stream->config)).spec;
    return !retention_is_interest(stream) ||
           gateway_setting(GATEWAY_STREAM, spec, JET_SETTING_CONFIG).size == 0;
}

bool bypassed_is_unprocessed(const struct groups *self, uint64_t offset, const struct span *key,
                             uint64_t *end)
{
    if (offset > self->bypassed_last) {
        return false;
    }
    bool is_bypassed = false;
    bool is_acked = false;
    HASH64_EACH (const struct hosted, hosted, self->hosted) {
        const struct group_state *state = durable_state(hosted);
        if (state == NULL || (key != NULL && !key_filter_matches(state->filter, *key))) {
            continue;
        }
        struct range range = state->bypassed;
        bool is_inside = range.first <= offset && offset <= range.last;
        if (offset <= range.last) {
            *end = min_u64(*end, is_inside ? range.last + 1 : range.first);
        }
        is_bypassed |= is_inside;
        is_acked |= !is_inside && (key != NULL || state->filter == NULL);
    }
    return is_bypassed && !is_acked;
}

bool bypassed_blocks_retention(const struct groups *self)
{
    uint64_t offset = retention_unmatched(self->stream);
    uint64_t end = UINT64_MAX;
    return offset != 0 && bypassed_is_unprocessed(self, offset, NULL, &end);
}

struct search {
    const struct groups *groups;
    struct visit visit;
};

static bool is_processed(void *ud, const struct page_walk *record)
{
    struct search *self = ud;
    uint64_t end = UINT64_MAX;
    self->visit.work += MATCH_WORK * hash64_count(self->groups->hosted);
    return !bypassed_is_unprocessed(self->groups, record->offset, &record->key, &end);
}

bool groups_processed_upto(const struct groups *self, uint64_t *offset)
{
    if (!bypassed_are_kept(self)) {
        return true;
    }
    struct search search = {.groups = self};
    search.visit = (struct visit){.stream = self->stream, .on_record = is_processed, .ud = &search};
    for (uint64_t at = stream_first_offset(self->stream); at <= *offset;) {
        uint64_t end = *offset + 1;
        if (!bypassed_is_unprocessed(self, at, NULL, &end)) {
            at = end;
            continue;
        }
        bool is_complete = visit_records(&search.visit, &at, end);
        if (at < end) {
            *offset = at - 1;
            return is_complete;
        }
    }
    return true;
}
