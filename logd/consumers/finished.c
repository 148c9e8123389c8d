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

struct judge {
    struct groups *groups;
    struct judging *state;
    uint64_t end; /* no record from here on is finished */
    bool keeps_bypassed;
    struct visit visit;
};

/* The question whether one record is finished. */
struct hearing {
    struct judge *judge;
    const struct page_walk *record;
    bool is_wanted;
};

static bool is_on(const struct groups *self)
{
    const struct stream *stream = self->stream;
    return stream->spec.retention != 0 && stream_leads(stream) && stream->replica != NULL &&
           (stream->spec.remove_acked || bypassed_blocks_retention(self));
}

static bool is_judging(const struct groups *self)
{
    return is_on(self) && !stream_is_gone(self->stream) &&
           stream_why_read_only(self->stream) == NULL;
}

void finished_reset(struct groups *self)
{
    struct finished *finished = &self->finished;
    offset_set_release(&finished->handled);
    if (finished->judging != NULL) {
        keepers_release(&finished->judging->keepers);
        offset_set_release(&finished->judging->unjudged);
        MEM_FREE(finished->judging);
    }
}

void finished_note_group(struct groups *self, uint64_t group_id)
{
    if (self->finished.judging != NULL) {
        keepers_note(&self->finished.judging->keepers, group_id);
    }
}

void finished_replace_group(struct groups *self, uint64_t group_id)
{
    if (self->finished.judging != NULL) {
        keepers_replace(&self->finished.judging->keepers, group_id);
    }
}

void finished_need_round(struct groups *self)
{
    if (self->finished.judging != NULL) {
        self->finished.judging->needs_round = true;
    }
}

static struct judging *judging_of(struct groups *self)
{
    if (self->finished.judging == NULL) {
        self->finished.judging = MEM_NEW(struct judging);
        keepers_init(&self->finished.judging->keepers, self);
    }
    return self->finished.judging;
}

/* Each group acknowledges the records that its filter leaves out. That finishes none of them, so
 * they are not read again for each group. */
static void add_unjudged(struct judging *state, uint64_t first, uint64_t last,
                         struct range left_out)
{
    if (state->has_owed || last < left_out.first || first > left_out.last) {
        offset_set_add(&state->unjudged, first, last);
        return;
    }
    if (first < left_out.first) {
        offset_set_add(&state->unjudged, first, left_out.first - 1);
    }
    if (last > left_out.last) {
        offset_set_add(&state->unjudged, left_out.last + 1, last);
    }
}

void finished_note_acks(struct groups *self, struct hosted *hosted, struct span of_group)
{
    finished_note_group(self, group_replicated(hosted->group)->id);
    if (!is_judging(self)) {
        return;
    }
    struct judging *state = judging_of(self);
    struct entry_acks__of_group_view acks = entry_acks__of_group_view(of_group);
    VIEW_EACH (offset_range, range, acks.acked) {
        add_unjudged(state, range.first, range.last, hosted->left_out);
    }
    VIEW_EACH (buried, buried, acks.buried) {
        offset_set_add(&state->unjudged, buried.first, buried.last);
        if (self->queue == NULL) { /* that wants all records anyway */
            offset_set_add(&self->finished.handled, buried.first, buried.last);
        }
    }
    offset_set_drop_below(&self->finished.handled, self->stream->first_offset);
    state->needs_round |= acks.seek_floor != 0;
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
static bool is_done(const struct keeper_facts *keeper, uint64_t offset, uint64_t *end)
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
static bool is_owed(const struct keeper_facts *keeper, uint64_t offset)
{
    uint64_t end = UINT64_MAX;
    return keeper->hosted != NULL && offset <= group_replicated(keeper->hosted->group)->delivered &&
           !is_done(keeper, offset, &end);
}

/* A filter_found_fn. Returns false if the group keeps the record. */
static bool lets_go(void *ud, void *keeper)
{
    struct hearing *self = ud;
    const struct keeper_facts *each = &((const struct keeper *) keeper)->facts;
    const struct page_walk *record = self->record;
    uint64_t until = UINT64_MAX;
    self->judge->visit.work += MATCH_WORK;
    if (key_filter_matches(each->filter, record->key)) {
        self->is_wanted = true;
        return is_done(each, record->offset, &until) && !is_put_off(each->hosted, record);
    }
    if (each->is_changing || is_dying(each->hosted, record->offset)) {
        self->judge->state->has_held = true;
        return false;
    }
    if (is_owed(each, record->offset)) {
        self->judge->state->has_owed = true;
        return false;
    }
    return true;
}

/* Is the record open in the group only because leaving it out is not logged yet? That happens after
 * a seek, and when a group's changes need several entries. No consumer will get such a record. */
static bool is_being_left_out(const struct keeper *keeper, const struct page_walk *record)
{
    const struct keeper_facts *facts = &keeper->facts;
    if (facts->hosted == NULL || facts->may_hold || record->offset < keeper->earlier_end ||
        key_filter_matches(facts->filter, record->key)) {
        return false;
    }
    struct range held;
    MEMBER_EACH (facts->hosted->group, member) {
        if (ranges_find(member->held, record->offset, &held)) {
            return false;
        }
    }
    return true;
}

/* The slow check of keepers_visit: ask all groups. Changes nothing. */
__attribute__((unused)) static bool all_let_go(const struct hearing *hearing)
{
    struct judging state = {0};
    struct hearing all = {.judge = &(struct judge){.state = &state}, .record = hearing->record};
    HASH64_EACH (struct keeper, keeper, hearing->judge->state->keepers.by_id) {
        if (keeper->facts.keeps && !lets_go(&all, keeper) &&
            !is_being_left_out(keeper, hearing->record)) {
            return false;
        }
    }
    return all.is_wanted == hearing->is_wanted;
}

static bool is_finished(struct judge *self, const struct page_walk *record, bool is_handled)
{
    struct hearing hearing = {.judge = self, .record = record};
    if (!keepers_visit(&self->state->keepers, record->key, lets_go, &hearing)) {
        return false;
    }
    INVARIANT_SLOW(all_let_go(&hearing));
    uint64_t end = UINT64_MAX;
    return (hearing.is_wanted || is_handled || retention_is_interest(self->groups->stream)) &&
           !(self->keeps_bypassed &&
             bypassed_is_unprocessed(self->groups, record->offset, &record->key, &end));
}

static bool judge_record(void *ud, const struct page_walk *record)
{
    struct judge *self = ud;
    bool is_handled = offset_set_has(&self->groups->finished.handled, record->offset);
    if (is_finished(self, record, is_handled)) {
        removal_hide(self->groups->stream, record->offset, record->offset);
    }
    return true;
}

/* Are all groups without a filter done with this offset? Lowers *end like is_done. */
static bool are_unfiltered_done(const struct keepers *keepers, uint64_t offset, uint64_t *end)
{
    LIST_EACH (const struct keeper, keeper, &keepers->unfiltered, unfiltered) {
        if (!is_done(&keeper->facts, offset, end)) {
            return false;
        }
    }
    return true;
}

/* Judge the records from *at to before `end`. Returns false if the rest has to wait. */
static bool judge_range(struct judge *self, uint64_t *at, uint64_t end)
{
    const struct keepers *keepers = &self->state->keepers;
    bool needs_keys = keepers->sums.needing_keys != 0;
    while (*at < end) {
        uint64_t until = end;
        bool may_go = are_unfiltered_done(keepers, *at, &until);
        if (may_go && !needs_keys && self->keeps_bypassed) {
            may_go = !bypassed_is_unprocessed(self->groups, *at, NULL, &until);
        }
        if (may_go && !needs_keys) {
            removal_hide(self->groups->stream, *at, until - 1);
        } else if (may_go && !visit_records(&self->visit, at, until)) {
            return false;
        }
        *at = until;
    }
    return true;
}

static bool judge_acks(struct judge *self)
{
    struct offset_set *unjudged = &self->state->unjudged;
    uint64_t at = 0;
    bool goes_on = true;
    for (struct range run;
         goes_on && offset_set_find_from(unjudged, at, &run) && run.first < self->end;) {
        at = run.first;
        goes_on = judge_range(self, &at, min_u64(run.last + 1, self->end));
    }
    offset_set_drop_below(unjudged, goes_on ? UINT64_MAX : at); /* a round takes the rest */
    return goes_on;
}

/* --- the groups --- */

/* Returns false if some group is not known well enough. */
static bool judge_begin(struct judge *self)
{
    struct groups *groups = self->groups;
    struct stream *stream = groups->stream;
    struct keepers *keepers = &self->state->keepers;
    bool is_interest = retention_is_interest(stream);
    if (keepers->is_interest != is_interest) {
        keepers_release(keepers);
        keepers_init(keepers, groups);
    }
    keepers_update(keepers);
    self->keeps_bypassed = bypassed_are_kept(groups);
    if (self->state->has_held && keepers->sums.holding == 0) {
        self->state->has_held = false;
        self->state->needs_round = true;
    }
    self->end = min_u64(is_interest ? groups_readers_first(groups, keepers_readers_first(keepers))
                                    : keepers->sums.end,
                        stream_stable_offset(stream));
    if (is_interest && self->end < stream_stable_offset(stream)) {
        logd_flush_at(stream->logd, stream, groups_now_ms(groups) + READERS_AGAIN_MS);
    }
    return keepers->sums.known >= stream->groups_known;
}

static bool judge_all(struct judge *self)
{
    struct judging *state = self->state;
    state->at = min_u64(state->at, self->end);
    bool are_acks_judged = judge_acks(self);
    state->is_complete = judge_range(self, &state->at, self->end);
    state->was_complete |= state->is_complete;
    if (state->is_complete && state->needs_round) {
        state->needs_round = false;
        state->at = 0;
        state->is_complete = judge_range(self, &state->at, self->end);
    }
    return state->was_complete && are_acks_judged;
}

bool finished_remove(struct groups *self)
{
    struct stream *stream = self->stream;
    if (!is_judging(self)) {
        finished_reset(self);
        return true;
    }
    struct judging *state = judging_of(self);
    state->needs_round |= state->at != 0 && (state->retention != stream->spec.retention ||
                                             state->groups_version != stream->groups_version);
    state->retention = stream->spec.retention;
    state->groups_version = stream->groups_version;
    if (finished_are_judged(&self->finished) && !state->needs_round && !state->has_held &&
        (retention_is_queue(stream) || state->at == stream_stable_offset(stream))) {
        return true;
    }
    struct judge judge = {.groups = self, .state = state};
    judge.visit = (struct visit){.stream = stream, .on_record = judge_record, .ud = &judge};
    /* While these hold, no client has been told of a group that is unknown here. */
    bool may_judge = !stream->logd->mode.is_on_hold && stream_is_open(stream) &&
                     stream->wanted.size == 0 && logd_catalog_is_complete(stream->logd) &&
                     !logd_lacks_change(stream) && judge_begin(&judge);
    if (!may_judge) {
        logd_flush_at(stream->logd, stream, groups_now_ms(self) + AGAIN_MS);
    }
    return may_judge && judge_all(&judge);
}
