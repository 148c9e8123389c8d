/* group_claim: late reports. A member takes delivered messages back, and then reports on them as
 * usual. Must never touch a message that is new or skipped, nor a group that keeps an order. */

#include "logd/group/private.h"

static void claim_from(struct group *self, struct group_member *member, const struct ranges *map,
                       uint64_t first, uint64_t last)
{
    bool is_held = map != self->delayed && map != self->ready;
    struct range range;
    while (ranges_find_from(map, first, &range) && range.first <= last) {
        uint64_t from = max_u64(first, range.first);
        uint64_t until = min_u64(last, range.last);
        if (map == self->delayed) {
            ranges_set(self->delayed_new, from, until, 0);
        }
        if (!is_held) {
            /* The last attempt goes on, so it has not failed after all. */
            group_count_try(self, from, until, 0, -1);
        }
        group_take_out(self, from, until);
        if (is_held && range.value > self->now_ms) {
            group_hold_spent(self, member, from, until);
        } else {
            group_hold(self, member, from, until);
        }
        self->held += range_length(from, until);
        group_head_moved(self);
    }
}

void group_claim(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    struct range held;
    if (first == 0 || first > last || group_scans(self) || self->exclusive.is_on ||
        (ranges_find(member->held, first, &held) && held.last >= last)) {
        return;
    }
    claim_from(self, member, self->ready, first, last);
    claim_from(self, member, self->delayed, first, last);
    MEMBER_EACH (self, other) {
        if (other != member) {
            claim_from(self, member, other->held, first, last);
        }
    }
    group_member_changed(self, member);
    INVARIANT_SLOW(group_check_step(self));
}

void group_claim_up_to(struct group *self, struct group_member *member, uint64_t up_to)
{
    struct range tried;
    if (up_to >= self->cursor) {
        return;
    }
    for (uint64_t at = 1; ranges_find_from(self->tries, at, &tried) && tried.first < up_to;
         at = tried.last + 1) {
        if (group_tries_unpack(tried.value).failed != 0) {
            group_claim(self, member, max_u64(at, tried.first), min_u64(tried.last, up_to));
        }
    }
    group_claim(self, member, up_to, up_to);
}
