/* groups_tell: sends events to members and operators. If a member's link does not accept an event,
 * the event waits and is sent before anything else for that member. Operators (logd/base/events.h)
 * may miss events. */

#include "common/wire/log.pb-c.h"
#include "logd/consumers/body.h"

static int told_send(struct groups *self, const struct member *member, const struct told *told)
{
    buf_reset(&self->meta);
    pb_append_varint(&self->meta, GROUP_EVENT__TYPE, (uint64_t) told->type);
    if (told->first != 0) {
        range_append(&self->meta, GROUP_EVENT__RANGE, told->first, told->last);
    }
    VIEW_WRITE(&self->meta, group_event, .count = told->count, .epoch = told->epoch,
               .token = told->token, .is_withdrawn = told->is_withdrawn);
    return member_tell(member, RAILGUN__BUS_TYPE__BUS_LOG_EVENT, buf_span(&self->meta));
}

/* Pauses and withdrawals make a member stop, so each of the two has a place beyond the limit. */
enum { OWED_PLACES = MEMBER_OWED_MAX + 2 };

static bool is_about_pause(const struct told *told)
{
    return told->type == RAILGUN__GROUP_EVENT__TYPE__EVENT_PAUSED ||
           told->type == RAILGUN__GROUP_EVENT__TYPE__EVENT_BREAKER ||
           told->type == RAILGUN__GROUP_EVENT__TYPE__EVENT_RESUMED;
}

/* Returns whether `kept` now stands for both events. */
static bool told_join(struct told *kept, const struct told *told)
{
    if (is_about_pause(kept) && is_about_pause(told)) {
        *kept = *told;
        return true;
    }
    if (kept->type != told->type || told->first == 0 || kept->first == 0) {
        return false;
    }
    kept->first = min_u64(kept->first, told->first);
    kept->last = max_u64(kept->last, told->last);
    kept->count += told->count;
    kept->is_withdrawn |= told->is_withdrawn;
    return true;
}

static void told_keep(struct member *member, const struct told *told)
{
    for (unsigned end = member->owed_count; end >= MEMBER_OWED_MAX; end--) {
        if (told_join(&member->owed[end - 1], told)) {
            return;
        }
    }
    if (member->owed_count < MEMBER_OWED_MAX || is_about_pause(told) || told->is_withdrawn) {
        INVARIANT(member->owed_count < OWED_PLACES);
        if (member->owed == NULL) {
            member->owed = mem_new(OWED_PLACES * sizeof *member->owed);
        }
        member->owed[member->owed_count++] = *told;
    }
}

void groups_tell_member(struct groups *self, struct member *member, const struct told *told)
{
    if (member->link == NULL) {
        return;
    }
    if (member->owed_count == 0 && told_send(self, member, told) != ERR_AGAIN) {
        return; /* sent; or the link is lost, and the member will be removed */
    }
    told_keep(member, told);
    group_block(member->hosted->group, &member->share, true); /* blocked until groups_link_ready */
}

void groups_tell_all(struct groups *self, struct hosted *hosted, const struct told *told)
{
    MEMBER_EACH (hosted->group, share) {
        groups_tell_member(self, member_of(share), told);
    }
}

void groups_tell_paused(struct groups *self, struct member *member)
{
    uint32_t paused = group_pause_reason(member->hosted->group);
    if (paused == RAILGUN__GROUP_PAUSE__NOT_PAUSED) {
        return;
    }
    struct told told = {.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_PAUSED};
    if (paused == RAILGUN__GROUP_PAUSE__PAUSED_BY_BREAKER) {
        told.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_BREAKER;
    }
    groups_tell_member(self, member, &told);
}

bool groups_tell_owed(struct groups *self, struct member *member)
{
    unsigned told = 0;
    while (told < member->owed_count && told_send(self, member, &member->owed[told]) != ERR_AGAIN) {
        told++;
    }
    member->owed_count -= told;
    if (member->owed_count > 0) {
        memmove(member->owed, member->owed + told, member->owed_count * sizeof *member->owed);
        return false;
    }
    MEM_FREE(member->owed);
    return true;
}

void groups_note(struct groups *self, const struct hosted *hosted, struct event *event)
{
    const struct group_state *state = group_replicated(hosted->group);
    event->group = span_of(state->name);
    events_note(logd_events(stream_logd(self->stream)), self->stream, event);
}
