/* pull: what consumers need that ask for one batch at a time: ending their credit, counting
 * deliveries and the messages that remain, and giving messages up while nobody asks. */

#include "logd/consumers/body.h"
#include "logd/group/counts.h"
#include "logd/group/head.h"
#include "logd/stream/body.h"
#include "logd/stream/read_index.h"

enum { SPENT_PER_TURN = 1024, SPENT_TURN_MS = 10 };

/* With `counts`, the member of a queue is told that it has got all that it could. */
static void end_credit(struct member *member, bool counts)
{
    struct groups *groups = member->groups;
    bool has_credit = member->share.credit_messages != 0;
    LOCAL_BUF(reply);
    if (member->end_ticket == 0) {
        return;
    }
    if (member->hosted != NULL) {
        group_end_credit(member->hosted->group, &member->share);
    }
    if (counts && member->hosted != NULL && queue_of_group(member->hosted) != NULL) {
        (void) queue_tidy(groups); /* the turns do the rest */
        queue_append_counts(groups, group_replicated(member->hosted->group)->id, PULL_OK__QUEUE,
                            &reply);
    }
    if (has_credit && !stream_leads(groups->stream)) {
        groups_refuse(groups, member->end_ticket, ERR_NOT_LEADER, NULL);
    } else if (has_credit && reply.size != 0) { /* another leader might have more */
        read_index_answer(groups->stream, member->end_ticket, RAILGUN__BUS_TYPE__BUS_LOG_END_CREDIT,
                          buf_span(&reply), NULL);
    } else {
        groups_answer(groups, member->end_ticket, RAILGUN__BUS_TYPE__BUS_LOG_END_CREDIT, &reply);
    }
    member->end_ticket = 0;
    member->groups->ending_count--;
}

void member_end_credit(struct member *member)
{
    end_credit(member, false);
}

void member_handle_end_credit(struct member *member, struct bus_message *message)
{
    if (member->end_ticket != 0 && queue_of_group(member->hosted) != NULL) {
        groups_refuse(member->groups, member->end_ticket, ERR_TIMEOUT, NULL);
        member->end_ticket = 0; /* a queue must not seem empty, so the wait goes on */
        member->groups->ending_count--;
    }
    /* frontd asks again when it has waited too long, such as for records from the object store */
    bool is_due =
        member->end_ticket != 0 || member->hosted == NULL || member->share.credit_messages == 0;
    member_end_credit(member);
    member->end_ticket = message->ticket;
    member->groups->ending_count += message->ticket != 0;
    if (is_due) {
        end_credit(member, true);
    } else {
        groups_touched(member->groups, member->hosted);
    }
}

void groups_end_credits(struct groups *self, struct hosted *hosted, bool is_idle)
{
    if (queue_of_group(hosted) != NULL && group_is_congested(hosted->group)) {
        is_idle = is_idle && queue_is_jammed(self);
    }
    for (struct group_member *share = group_member_next(hosted->group, NULL);
         share != NULL && self->ending_count != 0;
         share = group_member_next(hosted->group, share)) {
        if ((is_idle && !share->is_blocked && !share->awaits_log) || share->credit_messages == 0 ||
            share->is_busy) {
            end_credit(member_of(share), true);
        }
    }
}

void groups_append_remaining(struct groups *self, const struct group_page *page, uint64_t next)
{
    const struct member *member = member_of(page->member);
    struct hosted *hosted = member->hosted;
    if (member->counts_remaining) {
        uint64_t at = page->is_again ? group_cursor(hosted->group) : next;
        pb_append_varint(&self->meta, DELIVER__REMAINING,
                         groups_count_ahead(self, hosted, at) +
                             group_unseen_from(hosted->group, next));
    }
    if (member_has_rule(member, RULE_NUMBERS_DELIVERIES)) {
        VIEW_WRITE(&self->meta, deliver, .sequence = group_next_sequence(hosted->group));
        hosted->delivered_us = stream_wall_us(self->stream);
    }
}

void groups_append_delivery_counts(struct groups *self, struct hosted *hosted)
{
    struct group_counts_view counts;
    if (!group_counts(hosted->group, stream_wait_ms(self->stream), &counts)) {
        return;
    }
    MEMBER_EACH (hosted->group, share) {
        const struct member *member = member_of(share);
        counts.pulls += member->queued_pulls;
        counts.pulls += share->credit_messages != 0 && member->end_ticket == 0;
    }
    counts.delivered_us = hosted->delivered_us;
    counts.acked_us = hosted->acked_us;
    size_t begin = pb_begin(&self->meta, GROUP_INFO__COUNTS);
    group_counts_view_write(&self->meta, &counts);
    pb_end(&self->meta, begin);
}

uint64_t groups_hand_spent(struct groups *self, struct hosted *hosted)
{
    uint64_t left = SPENT_PER_TURN;
    struct group_again spent;
    if (group_replicated(hosted->group)->limits.deliveries_max == 0) {
        return UINT64_MAX;
    }
    MEMBER_EACH (hosted->group, share) {
        /* an event that had to wait behind others might be joined with them */
        while (group_has_rule(hosted->group, share, RULE_TAKES_SPENT) &&
               member_of(share)->link != NULL && !share->is_blocked) {
            if (left == 0 || !group_hand_spent(hosted->group, share, left, &spent)) {
                return left == 0 ? groups_now_ms(self) + SPENT_TURN_MS : UINT64_MAX;
            }
            left -= spent.last - spent.first + 1;
            groups_tell_member(
                self, member_of(share),
                &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_SPENT,
                               .first = spent.first,
                               .last = spent.last,
                               .count = min_u64(spent.tries.attempt, spent.tries.failed)});
        }
    }
    return UINT64_MAX;
}
