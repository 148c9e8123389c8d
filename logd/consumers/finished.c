/* finished: see the header. Reads records only if their keys matter. Must never take a record that
 * a filter has left out for an acknowledged one. */
#include "logd/consumers/finished.h"

#include "common/wire/mode.h"
#include "logd/consumers/body.h"
#include "logd/consumers/bypassed.h"
#include "logd/stream/body.h"
#include "logd/stream/retention.h"
#include "logd/stream/visit.h"

enum { MATCH_WORK = 16, AGAIN_MS = 100, READERS_AGAIN_MS = 1000 };

/* A group that keeps records. */
struct keeper {
    struct hosted *hosted; /* NULL: it has no position yet */
    const struct key_filter *filter;
    bool is_changing; /* its next filter may match any record */
};

struct judge {
    struct groups *groups;
    struct keeper *keepers;
    size_t count;
    uint64_t end; /* no record from here on is finished */
    bool needs_keys;
    bool keeps_bypassed;
    const struct key_filter *only; /* other records have no news */
    struct visit visit;
};

static bool is_on(const struct groups *self)
{
    const struct stream *stream = self->stream;
    return stream->spec.retention != 0 && stream_leads(stream) && stream->replica != NULL &&
           (stream->spec.remove_acked || bypassed_blocks_retention(self));
}

void finished_note_acks(struct groups *self, struct hosted *hosted, struct span of_group)
{
    if (!is_on(self)) {
        return;
    }
    struct entry_acks__of_group_view acks = entry_acks__of_group_view(of_group);
    VIEW_EACH (offset_range, range, acks.acked) {
        offset_set_add(&hosted->unjudged, range.first, range.last);
    }
    VIEW_EACH (buried, buried, acks.buried) {
        offset_set_add(&hosted->unjudged, buried.first, buried.last);
        if (self->queue == NULL) { /* that wants all records anyway */
            offset_set_add(&self->finished.handled, buried.first, buried.last);
        }
    }
    offset_set_drop_below(&self->finished.handled, self->stream->first_offset);
    self->finished.has_acks |= hosted->unjudged.total != 0;
    self->finished.needs_round |= acks.seek_floor != 0;
    logd_mark_dirty(self->stream->logd, self->stream);
}

void finished_before_change(struct groups *self)
{
    if (is_on(self)) { /* if the log takes nothing now, the change fails, too */
        (void) groups_propose_changes(self);
        (void) removal_log_due(self->stream);
    }
}

/* --- judging --- */

/* Is the group done with this offset? Lowers *end to where the answer may change. */
static bool is_done(const struct keeper *keeper, uint64_t offset, uint64_t *end)
{
    return keeper->hosted != NULL && group_is_done(keeper->hosted->group, offset, end);
}

/* A group that scans logs the messages that it puts off as acknowledged. */
static bool is_put_off(const struct hosted *hosted, const struct page_walk *record)
{
    const struct group_behind *behind = &group_replicated(hosted->group)->behind;
    struct range key;
    if (behind->lowest != 0 && group_replicated(hosted->group)->limits.has_priorities) {
        return ranges_find(behind->offsets, groups_priority_key(record->bytes), &key) &&
               record->offset >= key.value;
    }
    return behind->lowest != 0 && record->key.size != 0 &&
           ranges_find(
               behind->offsets,
               group_key_hash(record->key,
                              groups_key_seed(hosted->groups, group_replicated(hosted->group))),
               &key) &&
           key.value <= record->offset;
}

static bool is_dying(const struct hosted *hosted, uint64_t offset)
{
    return hosted != NULL &&
           dead_list_find(&group_replicated(hosted->group)->dead.dying, offset) != NULL;
}

/* Was it delivered, perhaps under an earlier filter, and not acknowledged? */
static bool is_owed(const struct keeper *keeper, uint64_t offset)
{
    uint64_t end = UINT64_MAX;
    return keeper->hosted != NULL && offset <= group_replicated(keeper->hosted->group)->delivered &&
           !is_done(keeper, offset, &end);
}

static bool is_finished(struct judge *self, const struct page_walk *record, bool is_wanted)
{
    for (const struct keeper *each = self->keepers; each < self->keepers + self->count; each++) {
        uint64_t until = UINT64_MAX;
        self->visit.work += MATCH_WORK;
        if (key_filter_matches(each->filter, record->key)) {
            if (!is_done(each, record->offset, &until) || is_put_off(each->hosted, record)) {
                return false;
            }
            is_wanted = true;
        } else if (each->is_changing || is_dying(each->hosted, record->offset)) {
            self->groups->finished.has_held = true;
            return false;
        } else if (is_owed(each, record->offset)) {
            self->groups->finished.has_owed = true;
            return false;
        }
    }
    uint64_t end = UINT64_MAX;
    return (is_wanted || retention_is_interest(self->groups->stream)) &&
           !(self->keeps_bypassed &&
             bypassed_is_unprocessed(self->groups, record->offset, &record->key, &end));
}

static bool judge_record(void *ud, const struct page_walk *record)
{
    struct judge *self = ud;
    bool is_handled = offset_set_has(&self->groups->finished.handled, record->offset);
    if ((is_handled || key_filter_matches(self->only, record->key)) &&
        is_finished(self, record, is_handled)) {
        removal_hide(self->groups->stream, record->offset, record->offset);
    }
    return true;
}

/* Judge the records from *at to before `end`. Returns false if the rest has to wait. */
static bool judge_range(struct judge *self, uint64_t *at, uint64_t end)
{
    while (*at < end) {
        uint64_t until = end;
        bool may_go = true;
        for (size_t i = 0; i < self->count && may_go; i++) {
            may_go = self->keepers[i].filter != NULL || is_done(&self->keepers[i], *at, &until);
        }
        if (may_go && !self->needs_keys && self->keeps_bypassed) {
            may_go = !bypassed_is_unprocessed(self->groups, *at, NULL, &until);
        }
        if (may_go && !self->needs_keys) {
            removal_hide(self->groups->stream, *at, until - 1);
        } else if (may_go && !visit_records(&self->visit, at, until)) {
            return false;
        }
        *at = until;
    }
    return true;
}

static bool judge_acks(struct judge *self, struct hosted *hosted)
{
    uint64_t at = 0;
    bool goes_on = true;
    self->only = self->groups->finished.has_owed ? NULL : group_replicated(hosted->group)->filter;
    for (struct range run;
         goes_on && offset_set_find_from(&hosted->unjudged, at, &run) && run.first < self->end;) {
        at = run.first;
        goes_on = judge_range(self, &at, min_u64(run.last + 1, self->end));
    }
    offset_set_drop_below(&hosted->unjudged,
                          goes_on ? UINT64_MAX : at); /* a round takes the rest */
    self->only = NULL;
    return goes_on;
}

/* --- the groups --- */

/* Returns false if some group is not known well enough. */
static bool judge_begin(struct judge *self)
{
    struct groups *groups = self->groups;
    struct stream *stream = groups->stream;
    bool is_interest = retention_is_interest(stream);
    bool may_hold = false;
    size_t known = 0;
    self->keeps_bypassed = bypassed_are_kept(groups);
    HASH64_EACH (struct hosted, hosted, groups->hosted) {
        const struct group_state *state = group_replicated(hosted->group);
        if (is_interest || !hosted->is_in_memory) {
            bool is_changing = groups_is_changing(groups, hosted);
            self->keepers[self->count++] = (struct keeper){hosted, state->filter, is_changing};
            self->needs_keys |= state->filter != NULL || state->behind.lowest != 0;
            self->end = max_u64(self->end, state->delivered + 1);
            may_hold |= is_changing || (state->filter != NULL && state->dead.dying.count != 0);
            known += !hosted->is_in_memory && !groups_is_dropped(groups, state->id);
        }
    }
    const struct key_filter *filter;
    for (size_t cursor = 0; groups_next_unused(groups, &cursor, &filter); known++) {
        self->keepers[self->count++] = (struct keeper){.filter = filter};
        self->needs_keys |= filter != NULL;
    }
    if (groups->finished.has_held && !may_hold) {
        groups->finished.has_held = false;
        groups->finished.needs_round = true;
    }
    self->end = min_u64(is_interest ? groups_readers_first(groups) : self->end,
                        stream_stable_offset(stream));
    if (is_interest && self->end < stream_stable_offset(stream)) {
        logd_flush_at(stream->logd, stream, groups_now_ms(groups) + READERS_AGAIN_MS);
    }
    return known >= stream->groups_known;
}

static bool judge_all(struct judge *self)
{
    struct finished *state = &self->groups->finished;
    bool has_acks = false;
    state->at = min_u64(state->at, self->end);
    HASH64_EACH (struct hosted, hosted, self->groups->hosted) {
        has_acks |= hosted->unjudged.total != 0 && !judge_acks(self, hosted);
    }
    state->has_acks = has_acks;
    state->is_complete = judge_range(self, &state->at, self->end);
    state->was_complete |= state->is_complete;
    if (state->is_complete && state->needs_round) {
        state->needs_round = false;
        state->at = 0;
        state->is_complete = judge_range(self, &state->at, self->end);
    }
    return state->was_complete && !has_acks;
}

bool finished_remove(struct groups *self)
{
    struct stream *stream = self->stream;
    struct finished *state = &self->finished;
    if (!is_on(self) || stream_is_gone(stream) || stream_why_read_only(stream) != NULL) {
        offset_set_release(&state->handled);
        *state = (struct finished){0};
        return true;
    }
    state->needs_round |= state->at != 0 && (state->retention != stream->spec.retention ||
                                             state->groups_version != stream->groups_version);
    state->retention = stream->spec.retention;
    state->groups_version = stream->groups_version;
    if (state->is_complete && !state->has_acks && !state->needs_round && !state->has_held &&
        (retention_is_queue(stream) || state->at == stream_stable_offset(stream))) {
        return true;
    }
    size_t most =
        hash64_count(self->hosted) + (self->unused != NULL ? hash64_count(self->unused) : 0);
    struct judge judge = {.groups = self,
                          .keepers = mem_new_array(most + 1, sizeof(struct keeper))};
    judge.visit = (struct visit){.stream = stream, .on_record = judge_record, .ud = &judge};
    /* While these hold, no client has been told of a group that is unknown here. */
    bool may_judge = !stream->logd->mode.is_on_hold && stream_is_open(stream) &&
                     stream->wanted.size == 0 && logd_catalog_is_complete(stream->logd) &&
                     !logd_lacks_change(stream) && judge_begin(&judge);
    bool is_complete = may_judge && judge_all(&judge);
    mem_free(judge.keepers);
    if (!may_judge) {
        logd_flush_at(stream->logd, stream, groups_now_ms(self) + AGAIN_MS);
    }
    return is_complete;
}
