/* lane_scan: fills the lanes of a group with priorities (priorities.h), and passes messages over.
 * Owns nothing. Must never pass over a message that was delivered, nor make one ready while an
 * older one of its lane is passed over: it would come twice. */

#include "logd/group/private.h"

bool lane_scan_begin(struct group *self, uint64_t end, struct group_scan *scan)
{
    struct group_priorities *priorities = self->priorities;
    const struct lane *lane = priorities_choose(self);
    bool is_dry = lane != NULL && lane->passed.listed == 0 &&
                  ranges_count(lane->owed) + ranges_count(lane->fresh) == 0;
    bool is_at_goal = priorities->goal != 0 && self->cursor >= priorities->goal;
    if (is_dry && (is_at_goal || self->cursor >= end)) {
        priorities->goal = 0; /* an urgent record may come meanwhile */
        *scan = (struct group_scan){
            .kind = GROUP_SCAN_BEHIND, .at = lane->passed.unlisted_from, .last = self->cursor - 1};
    } else {
        *scan = (struct group_scan){.kind = GROUP_SCAN_NEW, .at = self->cursor, .last = end - 1};
    }
    scan->first = scan->at;
    scan->run_first = scan->at;
    return scan->at <= scan->last;
}

static bool add_new(struct group *self, struct group_scan *scan, struct lane *lane)
{
    if (passed_from(&lane->passed) != 0 || ranges_total(lane->fresh) >= lanes_share(self)) {
        passed_add(&lane->passed, scan->at, self->state.limits.waiting_max);
        scan->passed++;
        return true;
    }
    ranges_set(self->priorities->known, scan->at, scan->at, lane->priority);
    group_make_ready(self, scan->at, scan->at, 0, 0);
    return false;
}

/* `lane` is NULL if the filter leaves the record out. */
static void add_pending(struct group *self, struct group_scan *scan, struct lane *lane)
{
    uint64_t offset = scan->at;
    uint64_t from = lane != NULL ? passed_from(&lane->passed) : 0;
    bool is_among_passed = from != 0 && offset >= from; /* it was damaged, or left out */
    struct range ready;
    if (is_among_passed) {
        passed_doubt(&lane->passed, self->cursor);
    }
    if (lane == NULL || (is_among_passed && !group_is_owed(self, offset))) {
        group_filter_out(self, offset, offset);
        scan->filtered += lane == NULL ? 1 : 0;
        return;
    }
    ranges_set(self->priorities->known, offset, offset, lane->priority);
    if (ranges_find(self->ready, offset, &ready) && lanes_take(self, ready)) {
        lanes_add(self, offset, offset);
    }
}

static bool is_reached(const struct group *self, const struct group_scan *scan,
                       const struct lane *lane)
{
    return passed_is_reached(&lane->passed, scan->first, scan->at, self->state.limits.waiting_max);
}

bool lane_scan_add(struct group *self, struct group_scan *scan, uint64_t key)
{
    struct lane *lane = key != GROUP_KEY_FILTERED ? lanes_get(self, key) : NULL;
    switch (scan->kind) {
    case GROUP_SCAN_NEW:
        scan->filtered += lane == NULL ? 1 : 0;
        return lane == NULL || add_new(self, scan, lane);
    case GROUP_SCAN_PENDING:
        if (ranges_clear_range(self->priorities->unread, scan->at, scan->at) != 0) {
            add_pending(self, scan, lane);
        }
        break;
    case GROUP_SCAN_BEHIND: /* one that is not settled was damaged at the first scan */
        if (lane != NULL && is_reached(self, scan, lane) && group_is_settled(self, scan->at)) {
            passed_found(&lane->passed, scan->at);
        }
        break;
    }
    return false;
}

void lane_scan_end(struct group *self, const struct group_scan *scan)
{
    if (scan->kind == GROUP_SCAN_BEHIND) {
        LANE_EACH (lane, self) {
            passed_skip(&lane->passed, is_reached(self, scan, lane) ? scan->at : 0, self->cursor);
        }
        self->priorities->has_news = true;
    } else if (scan->kind == GROUP_SCAN_NEW && scan->at > scan->last) {
        self->priorities->is_outrun = false;
    }
}
