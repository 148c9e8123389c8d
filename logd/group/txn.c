/* group_txn: see the header. */
#include "logd/group/txn.h"

#include "common/wire/offset_set.h"
#include "logd/group/private.h"

const char *group_txn_check(const struct group *self, const struct group_member *member,
                            uint64_t after, uint64_t first, uint64_t last)
{
    struct range held;
    for (uint64_t at = first; at <= last; at = held.last + 1) {
        if (!ranges_find(member->held, at, &held)) {
            return "the consumer does not hold all of these messages";
        }
    }
    if (exclusive_is_strict(self) && ranges_find_from(member->held, after + 1, &held) &&
        max_u64(held.first, after + 1) < first) {
        return "in strict order, a transaction must not skip a message that the consumer holds";
    }
    return NULL;
}

void group_txn_take(struct group *self, struct group_member *member, uint64_t first, uint64_t last)
{
    exclusive_check_ack(self, member);
    group_let_go(self, member, first, last);
    group_settle(self, first, last);
    deaths_acked(self, first, last);
    member->acked += range_length(first, last);
    if (self->handled != NULL) {
        offset_set_add(self->handled, first, last);
    }
    group_member_changed(self, member);
}

uint64_t group_txn_take_from_any(struct group *self, uint64_t first, uint64_t last)
{
    uint64_t count = 0;
    group_start(self);
    INVARIANT(last < self->cursor);
    MEMBER_EACH (self, member) {
        struct range held;
        while (ranges_find_from(member->held, first, &held) && held.first <= last) {
            held = (struct range){max_u64(held.first, first), min_u64(held.last, last), 0};
            group_txn_take(self, member, held.first, held.last);
            count += range_length(held.first, held.last);
        }
    }
    for (uint64_t at = first; at <= last; at++) {
        if (!group_is_settled(self, at)) {
            group_take_out(self, at, at);
            group_settle(self, at, at);
            deaths_acked(self, at, at);
            if (self->handled != NULL) {
                offset_set_add(self->handled, at, at);
            }
            count++;
        }
    }
    group_head_moved(self);
    return count;
}

bool group_txn_is_ordered(const struct group *self)
{
    return exclusive_is_strict(self);
}

void group_txn_proposed(struct group *self)
{
    self->proposed++;
    INVARIANT_SLOW(group_check_step(self));
}

bool group_hold_for_outputs(struct group *self, bool outputs_wait)
{
    bool has_changed = self->outputs_wait != outputs_wait;
    self->outputs_wait = outputs_wait;
    return has_changed;
}
