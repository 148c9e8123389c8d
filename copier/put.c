/* put: writes pages, states and remarks to a copy. Never asks the source. */
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "copier/copy.h"

enum {
    FULL_US = 60000000,
    PIECE_RECORDS_MAX = 32768,
    STATE_PIECE_BYTES = 100 << 10,
    FRAME_EXTRA_BYTES = 1024,
};

/* Returns the offset below which records may be removed before their state is stored. A finished
 * job stays until the copies have its outputs. A state is stored only after its records, so a full
 * site makes room for those as soon as the state's needs are met. */
static uint64_t removable_below(struct copy *self)
{
    const struct source_state *state = &self->attempt.state;
    if (!self->mirror->type->has_pipelines || self->next <= 1 ||
        stream_spec_view(buf_span(&self->attempt.info.spec)).retention == 0) {
        return UINT64_MAX;
    }
    uint64_t full_us = self->mirror->full_us;
    bool is_full = full_us != 0 && client_now_us() <= full_us + FULL_US;
    if (!is_full || !self->attempt.has_state || needs_check(self) != NEEDS_MET) {
        return 0;
    }
    return state->keep_from != 0 ? min_u64(state->keep_from, state->first) : state->first;
}

int put_first(struct copy *self, uint64_t end)
{
    struct attempt *attempt = &self->attempt;
    uint64_t first = min_u64(attempt->info.first, end);
    if (first <= max_u64(attempt->first, 1) || (settings_are_keyed(self) && self->next > 1)) {
        return 0;
    }
    first = min_u64(first, removable_below(self));
    if (first <= max_u64(attempt->first, 1)) {
        return 0;
    }
    attempt->first = first;
    return copy_tell(self,
                     (struct copy_view){.source_id = buf_span(&attempt->info.id),
                                        WITH_MESSAGE(state, source_state, .first_offset = first)});
}

/* logd may take only a part of a request. A record that it refuses is found by halving. */
int put_page(struct copy *self, const struct page *page)
{
    const struct attempt *attempt = &self->attempt;
    client_lock(self->mirror->home);
    struct server_limits limits = self->mirror->home->limits;
    client_unlock(self->mirror->home);
    for (uint32_t most = PIECE_RECORDS_MAX; self->next < page->next;) {
        LOCAL_BUF(piece);
        uint64_t before = self->next;
        uint32_t first = page_find(page, before);
        uint32_t count = (uint32_t) min_u64(page->count - first, most);
        if (count == 0 && page_offset(page, first) == before) {
            buf_printf(&self->why,
                       "the record at offset %" PRIu64 " is beyond the limits of this "
                       "site: raise them, or use `mirror skip`",
                       before);
            return ERR_TOO_LARGE;
        }
        if (page->refused == before) {
            buf_printf(&self->why,
                       "the message %" PRIu64 " has a subject that Railgun refuses: "
                       "delete it at the source, or use `mirror skip`",
                       before);
            return ERR_TOO_LARGE;
        }
        if (page->refused > before) {
            count = (uint32_t) min_u64(count, page_find(page, page->refused) - first);
        }
        page_write(page, before, first + count, &piece);
        int result =
            piece.size + FRAME_EXTRA_BYTES > limits.frame_bytes_max
                ? ERR_TOO_LARGE
                : copy_tell(self, (struct copy_view){.source_id = buf_span(&attempt->info.id),
                                                     .source_end = attempt->info.end,
                                                     .version = attempt->info.version,
                                                     .page = buf_span(&piece)});
        if (result == ERR_TOO_LARGE && count != 0) {
            most = count / 2;
        } else if (result != 0 || self->next <= before) {
            return result != 0 ? result : error_note(ERR_AGAIN, "the copy takes no records");
        }
    }
    return 0;
}

/* Send some fields of the state, and empty `part`. */
static int put_part(struct copy *self, struct buf *part, uint64_t state_us)
{
    VIEW_WRITE(part, source_state, .end_offset = self->attempt.state.end,
               .age_ms = (client_now_us() - self->attempt.needs.read_us) / 1000);
    struct copy_view request = {.source_id = buf_span(&self->attempt.info.id),
                                .version = self->attempt.info.version,
                                .state = buf_span(part),
                                .state_us = state_us};
    int result = copy_tell(self, request);
    if (result == ERR_BAD_REQUEST && source_state_view(request.state).groups.count != 0) {
        LOCAL_BUF(rest); /* logd has taken the other groups, and nothing else */
        (void) site_explain(result, "at this site", &self->attempt.refused); /* returns `result` */
        pb_append_without(&rest, request.state, SOURCE_STATE__GROUPS);
        request.state = VIEW_WRITE(&rest, source_state, WITH(frozen, 0));
        result = copy_tell(self, request);
    }
    buf_reset(part);
    return result;
}

int put_remarks(struct copy *self)
{
    LOCAL_BUF(remarks);
    struct copy_view request = {0};
    int result = copy_collect_remarks(self, &remarks);
    site_put_remarks(self->mirror->home, &self->info, &remarks, &request);
    return result == 0 && request.has_remarks ? copy_tell(self, request) : result;
}

int put_swept(struct copy *self)
{
    const struct offset_set *gone = &self->sweep.gone;
    int result = 0;
    for (uint64_t at = 1; result == 0 && gone->total != 0 && at < self->next;) {
        LOCAL_BUF(removed);
        at = offset_set_write(gone, at, self->next, STATE_PIECE_BYTES, &removed);
        result = copy_tell(self, (struct copy_view){WITH_MESSAGE(state, source_state,
                                                                 .removed = buf_span(&removed))});
    }
    if (result == 0) {
        sweep_note_removed(self);
    }
    return result;
}

/* A work queue keeps moved messages until a request for its state says that the copy has them. */
static bool source_may_keep(const struct copy *self)
{
    return self->mirror->type->has_pipelines && self->attempt.state.copier.end < self->next &&
           stream_spec_view(buf_span(&self->attempt.info.spec)).retention != 0;
}

/* An erasure may begin only when the copy has removed its records: those below `removed_end`. */
static int put_last_part(struct copy *self, struct buf *part, uint64_t removed_end)
{
    int result = put_part(self, part, self->attempt.state_sight.stamp_us);
    return result == 0 ? erasure_begin(self, removed_end) : result;
}

int put_state(struct copy *self, bool removes)
{
    const struct attempt *attempt = &self->attempt;
    const struct source_state *state = &attempt->state;
    LOCAL_BUF(part);
    int result = settings_apply_groups(self);
    result = result == 0 ? put_remarks(self) : result;
    VIEW_EACH (source_group, group, source_state_view(buf_span(&state->groups)).groups) {
        if (result == 0 && !group.unchanged && settings_has_group(self, &group)) {
            result = part.size >= STATE_PIECE_BYTES ? put_part(self, &part, 0) : 0;
            pb_append_bytes(&part, SOURCE_STATE__GROUPS, group.encoded);
        }
    }
    uint64_t end = state->keep_from != 0 ? min_u64(state->keep_from, state->end) : state->end;
    for (uint64_t at = state->first; result == 0 && removes && at < end;) {
        LOCAL_BUF(removed);
        at = offset_set_write(&state->removed, at, end, STATE_PIECE_BYTES, &removed);
        VIEW_WRITE(&part, source_state, .removed = buf_span(&removed));
        result = at < end ? put_part(self, &part, 0) : 0;
    }
    bool is_whole = removes && attempt->taken.size == 0 && attempt->refused.size == 0 &&
                    attempt->left_out.size == 0 && attempt->info.end == state->end &&
                    !sweep_is_in_doubt(self) && !erasure_is_due(self);
    VIEW_WRITE(&part, source_state, .first_offset = removes ? min_u64(state->first, end) : 0,
               .frozen = is_whole ? state->frozen : 0, .epochs_above = state->epochs_above,
               .timer_mark = buf_span(&state->timer_mark));
    result = result == 0 ? put_last_part(self, &part, removes ? end : 0) : result;
    /* A promotion waits for the next frozen state, or for ten still seconds. */
    self->attempt.may_rest = is_whole && attempt->refused.size == 0 && !source_may_keep(self) &&
                             !self->attempt.erasure.is_refused &&
                             (state->frozen == 0) == self->mirror->type->can_freeze;
    known_stored(self, removes && state->keep_from == 0); /* an error ends the attempt */
    return result;
}
