/* pull: what consumers need that ask for one batch at a time: ending their credit, counting
 * deliveries and the messages that remain, and giving messages up while nobody asks. */

#include "logd/consumers/body.h"
#include "logd/group/counts.h"
#include "logd/stream/body.h"
#include "logd/stream/pick.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/removal.h"

enum {
    LOOK_AHEAD_PAGES = 64,
    EXACT_RECORDS = 256, /* so near the end, the matches of a filter are counted */
    SPENT_PER_TURN = 1024,
    SPENT_TURN_MS = 10,
};

void member_end_credit(struct member *member)
{
    if (member->end_ticket == 0) {
        return;
    }
    if (member->hosted != NULL) {
        group_end_credit(member->hosted->group, &member->share);
    }
    groups_answer(member->groups, member->end_ticket, RAILGUN__BUS_TYPE__BUS_LOG_END_CREDIT, NULL);
    member->end_ticket = 0;
    member->groups->ending_count--;
}

void member_handle_end_credit(struct member *member, struct bus_message *message)
{
    /* frontd asks again when it has waited too long, such as for records from the object store */
    bool is_due =
        member->end_ticket != 0 || member->hosted == NULL || member->share.credit_messages == 0;
    member_end_credit(member);
    member->end_ticket = message->ticket;
    member->groups->ending_count += message->ticket != 0;
    if (is_due) {
        member_end_credit(member);
    } else {
        groups_touched(member->groups, member->hosted);
    }
}

void groups_end_credits(struct groups *self, struct hosted *hosted, bool is_idle)
{
    for (struct group_member *share = group_member_next(hosted->group, NULL);
         share != NULL && self->ending_count != 0;
         share = group_member_next(hosted->group, share)) {
        if ((is_idle && !share->is_blocked) || share->credit_messages == 0) {
            member_end_credit(member_of(share));
        }
    }
}

/* At most so many records from `at` on match the group's filter. */
static uint64_t matches_from(struct groups *self, struct hosted *hosted, uint64_t at, uint64_t end)
{
    const struct key_filter *filter = group_replicated(hosted->group)->filter;
    bool is_done = filter == NULL || at < stream_first_offset(self->stream);
    uint64_t matches = 0;
    uint64_t bytes = 0;
    at = offset_set_skip(removal_hidden(self->stream), at);
    read_rate_lend(self->stream, true); /* programs wait for the count 0 */
    for (unsigned i = 0; i < LOOK_AHEAD_PAGES && !is_done && at < end; i++) {
        struct stream_page read = {0};
        uint64_t corrupt_last;
        int error =
            groups_read(self, hosted, at, end - 1, GROUP_PAGE_BYTES_MAX, &read, &corrupt_last);
        if (error == ERR_REMOVED) {
            at = corrupt_last + 1;
            continue;
        }
        if (error != 0) {
            break;
        }
        struct page_walk walk = page_walk_begin(&read);
        while (!is_done && page_walk_next(&walk)) {
            matches += key_filter_matches(filter, walk.key);
            at = walk.offset + 1;
            bytes += walk.bytes.size;
            is_done = matches != 0 && (end - at > EXACT_RECORDS || bytes > GROUP_PAGE_BYTES_MAX);
        }
        at = offset_set_skip(removal_hidden(self->stream), at);
        stream_page_release(&read);
    }
    read_rate_lend(self->stream, false);
    return matches + removal_kept(self->stream, at, end);
}

void groups_append_remaining(struct groups *self, const struct group_page *page, uint64_t next)
{
    const struct member *member = member_of(page->member);
    struct hosted *hosted = member->hosted;
    if (member->counts_remaining) {
        uint64_t at = page->is_again ? group_cursor(hosted->group) : next;
        pb_append_varint(&self->meta, DELIVER__REMAINING,
                         matches_from(self, hosted, at, stream_stable_offset(self->stream)) +
                             group_unseen_from(hosted->group, next));
    }
    if (member->share.is_jetstream) {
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
        while (share->is_jetstream && member_of(share)->link != NULL && !share->is_blocked) {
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
