/* lanes: sorts the ready messages of a group by priority (priorities.h). Owns the lanes. Must never
 * change which messages are ready. */

#include "common/base/mem.h"
#include "common/wire/client.view.h"
#include "logd/group/private.h"

static struct span filter_of(const struct group *self)
{
    return group_spec_view(buf_span(&self->state.spec)).filter;
}

void lanes_new(struct group *self)
{
    self->priorities = MEM_NEW(struct group_priorities);
    self->priorities->known = ranges_new();
    self->priorities->unread = ranges_new();
    buf_set(&self->priorities->filter, filter_of(self));
}

void lanes_start(struct group *self)
{
    lanes_new(self);
    group_unread_all(self);
    RANGE_EACH (key, self->state.behind.offsets) {
        struct lane *lane = lanes_get(self, key.first);
        uint64_t until = key.last;
        lane->proposed_from = key.value;
        lane->proposed_count = group_value_at(self->state.behind.counts, key.first, &until);
        lane->passed.unlisted_from = lane->proposed_from;
        lane->passed.unlisted = lane->proposed_count;
        passed_skip(&lane->passed, 0, self->cursor);
    }
}

void lanes_destroy(struct group *self)
{
    struct group_priorities *priorities = self->priorities;
    while (priorities->highest != NULL) {
        struct lane *lane = priorities->highest;
        priorities->highest = lane->lower;
        ranges_destroy(&lane->owed);
        ranges_destroy(&lane->fresh);
        passed_release(&lane->passed);
        mem_free(lane);
    }
    ranges_destroy(&priorities->known);
    ranges_destroy(&priorities->unread);
    buf_release(&priorities->filter);
    MEM_FREE(self->priorities);
}

static uint32_t priority_of(uint64_t key)
{
    return (uint32_t) min_u64(key / 2 - 1, GROUP_PRIORITY_MAX);
}

struct lane *lanes_get(struct group *self, uint64_t key)
{
    struct group_priorities *priorities = self->priorities;
    uint32_t priority = priority_of(key);
    if (priorities->lanes[priority] == NULL) {
        struct lane **link = &priorities->highest;
        while (*link != NULL && (*link)->priority > priority) {
            link = &(*link)->lower;
        }
        struct lane *lane = MEM_NEW(struct lane);
        *lane = (struct lane){
            .priority = priority, .lower = *link, .owed = ranges_new(), .fresh = ranges_new()};
        *link = lane;
        priorities->lanes[priority] = lane;
    }
    return priorities->lanes[priority];
}

uint64_t lanes_share(const struct group *self)
{
    return max_u64(group_window(self) / (GROUP_PRIORITY_MAX + 1), 1);
}

/* --- events --- */

/* Find the first messages in [at, last] that have the same known priority. Returns their lane, or
 * NULL. */
static struct lane *known_from(const struct group *self, uint64_t at, uint64_t last,
                               struct range *ret_run)
{
    if (at > last || !ranges_find_from(self->priorities->known, at, ret_run) ||
        ret_run->first > last) {
        return NULL;
    }
    ret_run->first = max_u64(ret_run->first, at);
    ret_run->last = min_u64(ret_run->last, last);
    return self->priorities->lanes[ret_run->value];
}

bool lanes_take(const struct group *self, struct range ready)
{
    bool is_requeued = self->requeued.serial != 0 && ready.value != 0;
    return ready.value != GROUP_IN_LINE && !is_requeued;
}

void lanes_add(struct group *self, uint64_t first, uint64_t last)
{
    struct range run;
    for (struct lane *lane; (lane = known_from(self, first, last, &run)) != NULL;
         first = run.last + 1) {
        bool is_owed = group_value_at(self->tries, run.first, &run.last) != 0 ||
                       group_is_reopened(self, run.first, run.last, &run.last);
        ranges_set(is_owed ? lane->owed : lane->fresh, run.first, run.last, 0);
    }
}

void lanes_remove(struct group *self, uint64_t first, uint64_t last)
{
    struct range run;
    for (struct lane *lane; (lane = known_from(self, first, last, &run)) != NULL;
         first = run.last + 1) {
        ranges_clear_range(lane->owed, run.first, run.last);
        self->priorities->served += ranges_clear_range(lane->fresh, run.first, run.last);
    }
}

void lanes_settle(struct group *self, uint64_t first, uint64_t last)
{
    ranges_clear_range(self->priorities->known, first, last);
    ranges_clear_range(self->priorities->unread, first, last);
}

void lanes_trim(struct group *self, uint64_t last)
{
    LANE_EACH (lane, self) {
        uint64_t from = passed_from(&lane->passed);
        if (from != lane->proposed_from || (from != 0 && from <= last)) {
            passed_trim(&lane->passed, last + 1, self->cursor);
            self->priorities->has_news = true;
        }
    }
}

void lanes_reconfigured(struct group *self)
{
    struct group_priorities *priorities = self->priorities;
    memset(priorities->claims, 0, sizeof priorities->claims);
    if (!span_equal(buf_span(&priorities->filter), filter_of(self))) {
        buf_set(&priorities->filter, filter_of(self));
        LANE_EACH (lane, self) {
            passed_doubt(&lane->passed, self->cursor);
        }
    }
}

/* --- the log --- */

void lanes_encode(const struct group *self, struct buf *out)
{
    LANE_EACH (lane, self) {
        uint64_t from = passed_from(&lane->passed);
        uint64_t count = passed_count(&lane->passed);
        if (from != lane->proposed_from || count != lane->proposed_count) {
            VIEW_WRITE(out, entry_acks__of_group,
                       WITH_MESSAGE(behind, behind, .key = group_priority_key(lane->priority),
                                    .offset = from, .count = count));
        }
    }
}

void lanes_proposed(struct group *self)
{
    LANE_EACH (lane, self) {
        lane->proposed_from = passed_from(&lane->passed);
        lane->proposed_count = passed_count(&lane->passed);
    }
    self->priorities->has_news = false;
}

/* --- questions --- */

bool group_is_passed_over(const struct group *self, uint64_t offset, uint64_t key)
{
    uint64_t until = key;
    uint64_t from = group_value_at(self->state.behind.offsets, key, &until);
    if (self->priorities != NULL) {
        const struct lane *lane = self->priorities->lanes[priority_of(key)];
        from = lane != NULL ? passed_from(&lane->passed) : 0;
    }
    return from != 0 && offset >= from;
}

struct lanes_sum lanes_sum(const struct group *self)
{
    struct lanes_sum sum = {.passed_from = UINT64_MAX};
    LANE_EACH (lane, self) {
        uint64_t from = passed_from(&lane->passed);
        sum.fresh += ranges_total(lane->fresh);
        sum.passed += passed_count(&lane->passed);
        sum.passed_from = from != 0 ? min_u64(sum.passed_from, from) : sum.passed_from;
    }
    return sum;
}

/* The lanes have exactly the ready messages that are not unread, suspects or requeued. */
bool lanes_invariant(const struct group *self)
{
    uint64_t sorted = 0;
    struct range found;
    LANE_EACH (lane, self) {
        sorted += ranges_total(lane->owed) + ranges_total(lane->fresh);
    }
    RANGE_EACH (run, self->ready) {
        for (uint64_t at = run.first; at <= run.last && lanes_take(self, run); at++) {
            const struct lane *lane = known_from(self, at, at, &found);
            if (lane == NULL
                    ? !ranges_find(self->priorities->unread, at, &found)
                    : ranges_find(lane->owed, at, &found) == ranges_find(lane->fresh, at, &found)) {
                return false;
            }
            sorted -= lane != NULL ? 1 : 0;
        }
    }
    return sorted == 0;
}
