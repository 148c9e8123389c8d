/* keepers: see the header. Owns the keepers, and never changes a group. Must never leave out a
 * group that keeps a record. */
#include "logd/consumers/keepers.h"

#include "logd/consumers/body.h"
#include "logd/stream/retention.h"

static uint64_t reader_first(const struct heap_node *reader)
{
    return ((const struct keeper *) (const void *) reader)->facts.reader_first;
}

static bool reader_less(const struct heap_node *a, const struct heap_node *b)
{
    return reader_first(a) < reader_first(b);
}

/* --- what a group is now --- */

static struct keeper_facts facts_of(const struct keepers *self, uint64_t group_id)
{
    struct hosted *hosted = groups_find(self->groups, group_id);
    struct keeper_facts facts = {0};
    if (hosted == NULL) {
        facts.keeps = groups_unused_watch(self->groups, group_id, &facts.filter) != NULL;
        facts.is_known = facts.keeps;
        facts.needs_keys = facts.filter != NULL;
        return facts;
    }
    if (hosted->is_in_memory && !self->is_interest) {
        return facts;
    }
    const struct group_state *state = group_replicated(hosted->group);
    bool is_changing = groups_is_changing(self->groups, hosted);
    return (struct keeper_facts){
        .hosted = hosted,
        .filter = state->filter,
        .end = state->delivered + 1,
        .reader_first = self->is_interest ? groups_reader_first(hosted) : 0,
        .keeps = true,
        .is_known = !hosted->is_in_memory && !groups_is_dropped(self->groups, group_id),
        .needs_keys = state->filter != NULL || state->behind.lowest != 0,
        .is_changing = is_changing,
        .may_hold = is_changing || (state->filter != NULL && state->dead.dying.count != 0)};
}

static bool is_unsure(const struct keepers *self, const struct keeper *keeper)
{
    const struct keeper_facts *facts = &keeper->facts;
    uint64_t first = stream_first_offset(self->groups->stream);
    uint64_t end = min_u64(keeper->earlier_end, facts->end);
    uint64_t done_end = end;
    return facts->may_hold ||
           (facts->filter != NULL && first < end &&
            (!group_is_done(facts->hosted->group, first, &done_end) || done_end < end));
}

/* --- keeping up --- */

static void sums_add(struct keeper_sums *sums, const struct keeper_facts *facts)
{
    sums->known += facts->is_known;
    sums->needing_keys += facts->needs_keys;
    sums->holding += facts->may_hold;
    sums->end = max_u64(sums->end, facts->end);
}

static void set_facts(struct keepers *self, struct keeper *keeper, struct keeper_facts facts)
{
    const struct keeper_facts *old = &keeper->facts;
    self->sums.known -= old->is_known;
    self->sums.needing_keys -= old->needs_keys;
    self->sums.holding -= old->may_hold;
    self->is_end_stale |= facts.end < old->end && old->end == self->sums.end;
    sums_add(&self->sums, &facts);
    if (old->reader_first != 0) {
        heap_remove(&self->readers, &keeper->reader);
    }
    keeper->facts = facts;
    if (facts.reader_first != 0) {
        heap_push(&self->readers, &keeper->reader);
    }
}

/* Give a new keeper its place, which stays until keepers_replace. */
static void place(struct keepers *self, struct keeper *keeper)
{
    const struct keeper_facts *facts = &keeper->facts;
    if (facts->filter == NULL) {
        list_push_back(&self->unfiltered, &keeper->unfiltered);
        return;
    }
    self->by_filter = self->by_filter != NULL ? self->by_filter : filter_index_new();
    keeper->place = filter_index_add(self->by_filter, facts->filter, keeper);
    if (facts->hosted != NULL) {
        keeper->earlier_end = max_u64(facts->end, group_cursor(facts->hosted->group));
    }
}

static void keeper_new(struct keepers *self, uint64_t group_id)
{
    struct keeper *keeper = MEM_NEW(struct keeper);
    keeper->group_id = group_id;
    list_init(&keeper->unfiltered);
    list_push_back(&self->unsure, &keeper->unsure);
    hash64_put(self->by_id, group_id, keeper);
}

static void keeper_destroy(struct keepers *self, struct keeper *keeper)
{
    set_facts(self, keeper, (struct keeper_facts){0});
    if (keeper->place != NULL) {
        filter_index_remove(self->by_filter, &keeper->place);
    }
    list_remove(&keeper->unfiltered);
    list_remove(&keeper->unsure);
    hash64_remove(self->by_id, keeper->group_id);
    mem_free(keeper);
}

void keepers_init(struct keepers *self, struct groups *groups)
{
    *self = (struct keepers){.groups = groups,
                             .by_id = hash64_new(),
                             .is_interest = retention_is_interest(groups->stream)};
    list_init(&self->unfiltered);
    list_init(&self->unsure);
    heap_init(&self->readers, reader_less);
    HASH64_EACH (struct hosted, hosted, groups->hosted) {
        keeper_new(self, group_replicated(hosted->group)->id);
    }
    uint64_t group_id;
    for (size_t cursor = 0; groups_next_unused(groups, &cursor, &group_id);) {
        keeper_new(self, group_id);
    }
}

void keepers_release(struct keepers *self)
{
    HASH64_EACH (struct keeper, keeper, self->by_id) {
        keeper_destroy(self, keeper);
    }
    hash64_destroy(&self->by_id);
    filter_index_destroy(&self->by_filter);
    heap_release(&self->readers);
}

void keepers_note(struct keepers *self, uint64_t group_id)
{
    struct keeper *keeper = hash64_get(self->by_id, group_id);
    if (keeper != NULL) {
        list_push_once(&self->unsure, &keeper->unsure);
    }
}

void keepers_replace(struct keepers *self, uint64_t group_id)
{
    struct keeper *keeper = hash64_get(self->by_id, group_id);
    if (keeper != NULL) {
        keeper_destroy(self, keeper);
    }
    if (groups_known_one(self->groups, group_id).id != 0) {
        keeper_new(self, group_id);
    }
}

void keepers_update(struct keepers *self)
{
    LIST_EACH (struct keeper, keeper, &self->unsure, unsure) {
        bool has_place = keeper->facts.keeps;
        set_facts(self, keeper, facts_of(self, keeper->group_id));
        if (keeper->facts.keeps && !has_place) {
            place(self, keeper);
        }
        if (!is_unsure(self, keeper)) {
            list_remove(&keeper->unsure);
        }
    }
    if (self->is_end_stale) { /* only after a seek, a deletion or a new configuration */
        self->is_end_stale = false;
        self->sums.end = 0;
        HASH64_EACH (const struct keeper, keeper, self->by_id) {
            self->sums.end = max_u64(self->sums.end, keeper->facts.end);
        }
    }
    INVARIANT_SLOW(keepers_invariant(self));
}

/* --- reading --- */

bool keepers_visit(const struct keepers *self, struct span key, filter_found_fn *visit, void *ud)
{
    LIST_EACH (struct keeper, keeper, &self->unfiltered, unfiltered) {
        if (!visit(ud, keeper)) {
            return false;
        }
    }
    if (!filter_index_find(self->by_filter, key, visit, ud)) {
        return false;
    }
    LIST_EACH (struct keeper, keeper, &self->unsure, unsure) {
        if (!visit(ud, keeper)) {
            return false;
        }
    }
    return true;
}

uint64_t keepers_readers_first(const struct keepers *self)
{
    return self->readers.count != 0 ? reader_first(heap_peek(&self->readers)) : 0;
}

/* --- checking --- */

static bool is_current(const struct keepers *self, uint64_t group_id, struct keeper_sums *sums)
{
    const struct keeper *keeper = hash64_get(self->by_id, group_id);
    if (keeper == NULL) {
        return false;
    }
    const struct keeper_facts *kept = &keeper->facts;
    struct keeper_facts now = facts_of(self, group_id);
    sums_add(sums, &now);
    return kept->hosted == now.hosted && kept->filter == now.filter && kept->end == now.end &&
           kept->reader_first == now.reader_first && kept->keeps == now.keeps &&
           kept->is_changing == now.is_changing && kept->may_hold == now.may_hold &&
           (keeper->place != NULL) == (now.filter != NULL) &&
           list_is_linked(&keeper->unfiltered) == (now.keeps && now.filter == NULL) &&
           list_is_linked(&keeper->unsure) == is_unsure(self, keeper);
}

bool keepers_invariant(const struct keepers *self)
{
    struct keeper_sums sums = {0};
    size_t count = hash64_count(self->groups->hosted);
    bool are_current = true;
    HASH64_EACH (struct hosted, hosted, self->groups->hosted) {
        are_current &= is_current(self, group_replicated(hosted->group)->id, &sums);
    }
    uint64_t group_id;
    for (size_t cursor = 0; groups_next_unused(self->groups, &cursor, &group_id); count++) {
        are_current &= is_current(self, group_id, &sums);
    }
    return are_current && count == hash64_count(self->by_id) && sums.known == self->sums.known &&
           sums.needing_keys == self->sums.needing_keys && sums.holding == self->sums.holding &&
           sums.end == self->sums.end;
}
