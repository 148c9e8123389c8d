/* pull: what consumers need that ask for one batch at a time: ending their credit, and counting the
 * messages that remain. */

#include "logd/consumers/body.h"
#include "logd/stream/pick.h"
#include "logd/stream/removal.h"

enum { LOOK_AHEAD_PAGES = 64 };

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

/* The first offset from `at` on that may match the group's filter. */
static uint64_t match_from(struct groups *self, struct hosted *hosted, uint64_t at, uint64_t end)
{
    const struct key_filter *filter = group_replicated(hosted->group)->filter;
    bool is_found = filter == NULL || at < stream_first_offset(self->stream);
    at = offset_set_skip(removal_hidden(self->stream), at);
    for (unsigned i = 0; i < LOOK_AHEAD_PAGES && !is_found && at < end; i++) {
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
        while (!is_found && page_walk_next(&walk)) {
            is_found = key_filter_matches(filter, walk.key);
            at = walk.offset + !is_found;
        }
        at = offset_set_skip(removal_hidden(self->stream), at);
        stream_page_release(&read);
    }
    return at;
}

void groups_append_remaining(struct groups *self, const struct group_page *page, uint64_t next)
{
    const struct member *member = member_of(page->member);
    if (member->counts_remaining) {
        uint64_t end = stream_stable_offset(self->stream);
        uint64_t at = page->is_again ? group_cursor(member->hosted->group) : next;
        at = match_from(self, member->hosted, at, end);
        pb_append_varint(&self->meta, DELIVER__REMAINING, removal_kept(self->stream, at, end));
    }
}
