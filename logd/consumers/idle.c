/* groups_idle: a consumer that has credit but gets nothing, although there are messages, is
 * attached again. */

#include "logd/consumers/body.h"

static void timer_by(struct hosted *hosted, uint64_t at_ms)
{
    hosted->item.at_ms = at_ms < hosted->item.at_ms ? at_ms : hosted->item.at_ms;
}

bool groups_watch_turn(struct groups *self, struct hosted *hosted, bool has_delivered, uint64_t end)
{
    uint64_t now_ms = groups_now_ms(self);
    if (has_delivered) {
        hosted->still_since_ms = 0;
        return false;
    }
    if (hosted->still_since_ms == 0) {
        if (!group_is_standing_still(hosted->group, end)) {
            return false;
        }
        hosted->still_since_ms = now_ms;
    }
    uint64_t at_ms = hosted->still_since_ms + GROUPS_STILL_MS;
    if (now_ms < at_ms) {
        timer_by(hosted, at_ms);
        return false;
    }
    hosted->still_since_ms = 0;
    if (!group_is_standing_still(hosted->group, end)) {
        return false;
    }
    MEMBER_EACH (hosted->group, share) {
        struct member *member = member_of(share);
        member->is_revived = groups_tell_owed(self, member);
        group_block(hosted->group, share, !member->is_revived);
    }
    timer_by(hosted, now_ms + GROUPS_STILL_MS);
    return true;
}

void groups_watch_helped(struct groups *self, struct hosted *hosted, struct member *member)
{
    member->is_revived = false;
    hosted->reattached++;
    (*self->count->reattached)++;
    groups_note(self, hosted,
                &(struct event){.type = RAILGUN__EVENT__TYPE__REATTACHED,
                                .consumer = span_of(member->name)});
    log_warn("a consumer with credit got nothing and was attached again",
             "log_group=%" PRIu64 " group=%" PRIu64
             " consumer=%s action=\"counted; please report it\"",
             stream_log_group(self->stream), group_replicated(hosted->group)->id, member->name);
}
