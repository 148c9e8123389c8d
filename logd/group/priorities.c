/* priorities: chooses the lane whose messages are next, and resumes them (priorities.h). Owns the
 * goal of the scan, and the claims of the weights. Must never serve a lane instead of one whose
 * turn it is, even if that one has to be read first. */

#include "logd/group/private.h"

enum {
    OUTRUN_RECORDS = 4096, /* if the scan is outrun, a page is delivered after so many records */
    TURN_RECORDS_MAX = 16, /* in one page, while several weights have messages */
    PAGE_OFFSETS_MIN = 8,  /* some may turn out to be removed, or too old */
};

static bool has_messages(const struct group *self, const struct lane *lane)
{
    return ranges_count(lane->owed) != 0 ||
           ((ranges_count(lane->fresh) != 0 || passed_from(&lane->passed) != 0) &&
            !group_holds_up_new(self));
}

/* --- weights: each delivery raises the claims of those that wait, and the one served pays --- */

/* The priorities above the last weight share it. */
static uint32_t weight_index(const struct group *self, uint32_t priority)
{
    return (uint32_t) min_u64(priority, self->state.limits.weight_count - 1);
}

/* Returns a bit for each weight that has messages. */
static uint32_t weights_waiting(const struct group *self)
{
    uint32_t bits = 0;
    LANE_EACH (lane, self) {
        bits |= has_messages(self, lane) ? 1U << weight_index(self, lane->priority) : 0;
    }
    return bits;
}

static int64_t claim_of(const struct group *self, const struct lane *lane)
{
    uint32_t index = weight_index(self, lane->priority);
    return self->priorities->claims[index] + self->state.limits.weights[index];
}

void priorities_delivering(struct group *self, const struct group_page *page, uint32_t count)
{
    const struct group_limits *limits = &self->state.limits;
    if (turns_apply(self)) { /* lanes_remove counts the messages of the lanes */
        self->priorities->served += page->among == self->requeued.next ? count : 0;
        return;
    }
    uint32_t waiting = limits->weight_count != 0 ? weights_waiting(self) : 0;
    for (uint32_t i = 0; i < limits->weight_count; i++) {
        int64_t earned = (waiting >> i & 1) != 0 ? (int64_t) count * limits->weights[i] : 0;
        self->priorities->claims[i] += earned;
        self->priorities->claims[weight_index(self, page->priority)] -= earned;
    }
}

struct lane *priorities_choose(const struct group *self)
{
    struct lane *best = NULL;
    if (turns_apply(self)) {
        return turns_next(self).lane;
    }
    LANE_EACH (lane, self) {
        if (!has_messages(self, lane)) {
            continue;
        }
        if (self->state.limits.weight_count == 0) {
            return lane;
        }
        best = best == NULL || claim_of(self, lane) > claim_of(self, best) ? lane : best;
    }
    return best;
}

/* --- the next page --- */

void priorities_forget_goal(struct group *self)
{
    self->priorities->goal = 0;
    self->priorities->is_outrun &= self->member_count != 0;
}

/* The goal does not move with the stream's end, or fast publishers would stop all deliveries. */
static bool has_scanned_enough(struct group *self, uint64_t end)
{
    struct group_priorities *priorities = self->priorities;
    uint64_t left = end - min_u64(end, self->cursor);
    if (priorities->goal == 0) {
        priorities->goal_length = priorities->is_outrun ? min_u64(left, OUTRUN_RECORDS) : left;
        priorities->goal = self->cursor + priorities->goal_length;
    }
    if (self->cursor < priorities->goal && left != 0) {
        return false;
    }
    priorities->is_outrun = left >= max_u64(priorities->goal_length, OUTRUN_RECORDS);
    return true;
}

/* It begins before the lane is empty, so that the log mostly has a message before its delivery. */
static void resume_some(struct group *self, struct lane *lane)
{
    struct passed *passed = &lane->passed;
    uint64_t fresh = ranges_total(lane->fresh);
    uint64_t room = fresh <= lanes_share(self) / 2 ? lanes_share(self) - fresh : 0;
    while (room != 0 && passed->listed != 0) {
        uint64_t first = passed_take(passed);
        uint64_t last = first;
        while (--room != 0 && passed->listed != 0 && passed->first == last + 1) {
            last = passed_take(passed);
        }
        group_resume(self, first, last);
        ranges_set(self->priorities->known, first, last, lane->priority);
        group_make_ready(self, first, last, 0, 0);
    }
}

/* A message that was given back unseen is fresh, but may be older than one that is owed. */
static void keep_places(const struct lane *lane, struct group_page *page)
{
    struct range owed;
    struct range fresh;
    if (ranges_lowest(lane->owed, &owed) && ranges_lowest(lane->fresh, &fresh)) {
        page->among = owed.first < fresh.first ? lane->owed : lane->fresh;
        page->last = max_u64(owed.first, fresh.first) - 1;
    }
}

bool priorities_next(struct group *self, uint64_t end, struct group_page *page)
{
    if (!has_scanned_enough(self, end)) {
        return false;
    }
    struct lane *lane = priorities_choose(self);
    if (lane != NULL) {
        resume_some(self, lane);
        page->priority = lane->priority;
        page->among = ranges_count(lane->owed) != 0 ? lane->owed : lane->fresh;
        if (group_has_rule(self, NULL, RULE_KEEPS_PLACES)) {
            keep_places(lane, page);
        }
        if (ranges_count(page->among) == 0) {
            return false;
        }
    } else if (turns_apply(self) && turns_next(self).is_requeued) {
        page->among = self->requeued.next;
    }
    self->priorities->goal = 0;
    return true;
}

void priorities_cut(const struct group *self, struct group_page *page)
{
    const struct group_limits *limits = &self->state.limits;
    if (turns_apply(self)) {
        struct turn turn = turns_next(self);
        page->records_max = (uint32_t) min_u64(page->records_max, turn.count);
        page->last = min_u64(page->last, turn.last);
    } else if (limits->weight_count != 0) {
        uint32_t index = weight_index(self, page->priority);
        if (weights_waiting(self) != 1U << index) {
            page->records_max = (uint32_t) min_u64(
                page->records_max, min_u64(limits->weights[index], TURN_RECORDS_MAX));
        }
    }
    uint64_t left = max_u64(page->records_max, PAGE_OFFSETS_MIN);
    RANGE_EACH (run, page->among) { /* no more is read than the page needs */
        if (range_length(run.first, run.last) >= left) {
            page->last = min_u64(page->last, run.first + left - 1);
            break;
        }
        left -= range_length(run.first, run.last);
    }
}
