/* deliver: sends pages of the stream to the members of its groups, as far as credit, limits and
 * links allow. The publisher's bytes are sent without a copy. */

#include "common/base/str.h"
#include "common/gateways/gateway_state.h"
#include "common/run/stint.h"
#include "logd/consumers/dead_move.h"
#include "logd/consumers/body.h"
#include "logd/group/removed.h"
#include "logd/keys/selection.h"
#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/removal.h"
#include "logd/stream/retention.h"
#include "logd/stream/table.h"

/* How often the messages of a page were delivered before. Collected before the page is read. */
struct again_list {
    struct group_again items[GROUP_PAGE_TRIES_MAX];
    size_t count;
};

void groups_deliver_begin(struct buf *out, struct group *group, const struct stream_page *read)
{
    uint64_t epoch = group_replicated(group)->epoch.epoch;
    buf_reset(out);
    VIEW_WRITE(out, deliver, .epoch = epoch, WITH(base_offset, read->base_offset),
               WITH(count, read->count));
    stream_page_append_times(read, out, DELIVER__TIMES);
}

void groups_deliver_again(struct buf *out, const struct group_again *again, uint64_t last)
{
    struct group_tries tries = again->tries;
    tries.attempt += tries.attempt < UINT32_MAX ? 1 : 0; /* count this delivery, too */
    group_attempt_append(out, DELIVER__REDELIVERED, again->first, min_u64(again->last, last),
                         tries);
}

/* The link is full: block its members until groups_link_ready (or groups_link_down). */
static void link_block(struct groups *self, const struct bus_link *link)
{
    LIST_EACH (struct hosted, hosted, &self->active, active) {
        MEMBER_EACH (hosted->group, share) {
            if (member_of(share)->link == link) {
                group_block(hosted->group, share, true);
                member_of(share)->is_revived = false;
            }
        }
    }
}

void groups_tell_skipped(struct groups *self, struct hosted *hosted, struct member *member,
                         uint64_t first, uint64_t last)
{
    const struct told told = {
        .type = RAILGUN__GROUP_EVENT__TYPE__EVENT_CORRUPT, .first = first, .last = last};
    if (member != NULL) {
        groups_tell_member(self, member, &told);
    } else {
        groups_tell_all(self, hosted, &told);
    }
    groups_propose_soon(self, hosted);
    *self->count->skipped += last - first + 1;
    log_warn("damaged records are skipped",
             "log_group=%" PRIu64 " group=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64
             " action=\"reported to the consumer; they stay unacknowledged\"",
             stream_log_group(self->stream), group_replicated(hosted->group)->id, first, last);
}

bool groups_deliver_send(struct groups *self, const struct group_page *page,
                         const struct stream_page *read)
{
    struct member *member = member_of(page->member);
    if (group_page_is_watched(page)) {
        VIEW_WRITE(&self->meta, deliver, .announce = true,
                   .isolate_ms = group_page_isolate_ms(member->hosted->group, page));
    }
    const struct queue *queue = queue_of_group(member->hosted);
    if (queue != NULL && read->base_offset < queue->maybe_seen_below) {
        VIEW_WRITE(&self->meta, deliver, .maybe_seen_below = queue->maybe_seen_below);
    }
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_DELIVER,
                               .subject = member->key.consumer,
                               .meta = buf_span(&self->meta),
                               .body = read->batch};
    if (bus_event(member->link, &out) != 0) {
        link_block(self, member->link);
        return false;
    }
    return true;
}

void groups_deliver_end(struct groups *self, struct hosted *hosted, const struct group_page *page,
                        const struct stream_page *read, uint64_t redelivered)
{
    struct member *member = member_of(page->member);
    if (group_replicated(hosted->group)->limits.is_slow) {
        group_note_delivery(hosted->group, stream_steady_us(self->stream));
    }
    groups_propose_soon(self, hosted);
    away_note_first(member);
    if (member->is_revived) {
        groups_watch_helped(self, hosted, member);
    }
    *self->count->delivered += read->count;
    *self->count->redelivered += redelivered;
    if (redelivered == 0) {
        uint64_t newest_us = read->times[read->time_count - 1].ts_us;
        histogram_add(self->count->ages, stream_age_us(self->stream, newest_us));
    }
}

static void page_send(struct groups *self, struct hosted *hosted, const struct group_page *page,
                      const struct stream_page *read, const struct again_list *again)
{
    uint64_t bytes = read->batch.bytes.size;
    uint64_t last = read->base_offset + read->count - 1;
    if (!group_page_fits(hosted->group, page, read->count, bytes)) {
        return;
    }
    groups_deliver_begin(&self->meta, hosted->group, read);
    groups_append_remaining(self, page, last + 1);
    for (size_t i = 0; i < again->count && again->items[i].first <= last; i++) {
        groups_deliver_again(&self->meta, &again->items[i], last);
    }
    if (groups_deliver_send(self, page, read)) {
        groups_deliver_end(self, hosted, page, read,
                           group_delivered(hosted->group, page, read->count, bytes));
    }
}

/* Count the records at the front of the page that are older than `max_age_us`. */
static uint32_t page_count_old(const struct groups *self, uint64_t max_age_us,
                               const struct stream_page *read)
{
    uint64_t limit_us = stream_too_old(self->stream, max_age_us);
    uint32_t old = 0;
    for (uint32_t i = 0; i < read->time_count && read->times[i].ts_us < limit_us; i++) {
        old = i + 1 < read->time_count ? read->times[i + 1].after : read->count;
    }
    return old;
}

/* Records above max_age become dead letters instead of being delivered. */
static bool page_is_too_old(struct groups *self, struct hosted *hosted,
                            const struct group_page *page, struct stream_page *read)
{
    const struct group_dlq_limits *limits = &group_replicated(hosted->group)->limits.dlq;
    uint32_t old = 0;
    if (queue_of_group(hosted) != NULL) {
        old = queue_cut_expired(self, read);
    } else if (limits->is_on && limits->max_age_ms != 0) {
        old = page_count_old(self, limits->max_age_ms * 1000, read);
    }
    if (old == 0 || group_die_of_age(hosted->group, page->first, old, page->is_again) == 0) {
        return false;
    }
    groups_propose_soon(self, hosted);
    return true;
}

/* Handle a replayed message whose record was trimmed and whose copy cannot be read. */
static void copy_missing(struct groups *self, struct hosted *hosted, uint64_t offset)
{
    group_die_unread(hosted->group, offset);
    groups_propose_soon(self, hosted);
    groups_tell_all(self, hosted,
                    &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_GAP,
                                   .first = offset,
                                   .last = offset,
                                   .count = 1});
    groups_note(
        self, hosted,
        &(struct event){
            .type = RAILGUN__EVENT__TYPE__GAP, .first = offset, .last = offset, .count = 1});
}

/* A replayed message whose record is removed is read from its copy. Returns whether that is true of
 * `first`. Lowers *last, so that a read passes over no such message. */
static bool is_removed_replay(struct groups *self, const struct group *group, uint64_t first,
                              uint64_t *last)
{
    struct range removed;
    if (!offset_set_find_from(removal_hidden(self->stream), first, &removed) ||
        first >= group_cursor(group) || !group_is_reopened(group, first, *last, last)) {
        return false;
    }
    *last = min_u64(*last, max_u64(first, removed.first - 1));
    return removed.first == first && !group_is_settled(group, first);
}

/* As groups_read. With `is_whole`, the page is read as by stream_read. */
static int read_page(struct groups *self, struct hosted *hosted, bool is_whole, uint64_t first,
                     uint64_t last, uint64_t bytes_max, struct stream_page *ret_read,
                     uint64_t *ret_corrupt_last)
{
    uint64_t next = stream_stable_offset(self->stream);
    bool is_copy = first < stream_first_offset(self->stream);
    uint64_t until;
    if (is_copy && !group_is_reopened(hosted->group, first, first, &until)) {
        return ERR_AGAIN; /* it was trimmed after a seek: that counts when the seek is applied */
    }
    if (first >= next) {
        return ERR_AGAIN; /* a damaged journal has lost the end of its transaction */
    }
    *ret_corrupt_last = first;
    until = next - 1;
    is_copy = is_copy || is_removed_replay(self, hosted->group, first, &until);
    uint32_t count = (uint32_t) min_u64(min_u64(last, until) - first + 1, UINT32_MAX);
    int error =
        is_copy                            ? deadletter_read_copy(self, hosted, first, ret_read)
        : table_is_too_large(self->stream) ? ERR_QUOTA
        : !is_whole
            ? read_rate_scan(self->stream, first, count, bytes_max, ret_read, ret_corrupt_last)
            : read_rate_read(self->stream, first, count, bytes_max, ret_read, ret_corrupt_last);
    if (is_copy && error == ERR_NOT_FOUND) {
        copy_missing(self, hosted, first);
        return error;
    }
    if (error == ERR_CORRUPT || error == ERR_REMOVED) {
        *ret_corrupt_last = min_u64(max_u64(*ret_corrupt_last, first), until);
        return error;
    }
    uint64_t suppressed;
    if (error != 0 && error != ERR_AGAIN &&
        log_limit_pass(&self->read_errors, groups_now_ms(self), 1, &suppressed)) {
        log_warn("records cannot be read for a group",
                 "log_group=%" PRIu64 " group=%" PRIu64 " offset=%" PRIu64
                 " error=%s action=\"tried again with the next event\"",
                 stream_log_group(self->stream), group_replicated(hosted->group)->id, first,
                 err_name(error));
    }
    INVARIANT(error != 0 || (ret_read->base_offset == first && ret_read->count > 0));
    return error != 0 ? ERR_AGAIN : 0;
}

/* Do the summaries show that new records from `first` on do not match the filter? Then *last is the
 * last of these. Otherwise it may be lowered, so that little else is read. */
static bool is_unwanted(struct stream *stream, struct group *group, uint64_t first, uint64_t *last)
{
    const struct selection *chosen;
    uint64_t end = stream_stable_offset(stream);
    uint64_t corrupt_last;
    struct key_query query = {.filter = group_replicated(group)->filter};
    if (query.filter == NULL || !selection_can_help(stream) || first < group_cursor(group) ||
        first >= end || removal_kept(stream, first, first + 1) == 0 ||
        selection_get(stream, &query, first, &chosen, &corrupt_last) != 0) {
        return false;
    }
    uint64_t next = selection_next(chosen, first);
    bool is_far = next == chosen->end || next - first > chosen->near;
    *last = is_far ? min_u64(next, end) - 1 : min_u64(*last, selection_read_end(chosen, next) - 1);
    return is_far;
}

int groups_read(struct groups *self, struct hosted *hosted, uint64_t first, uint64_t last,
                uint64_t bytes_max, struct stream_page *ret_read, uint64_t *ret_corrupt_last)
{
    if (is_unwanted(self->stream, hosted->group, first, &last)) {
        *ret_corrupt_last = last;
        return ERR_REMOVED;
    }
    return read_page(self, hosted, false, first, last, bytes_max, ret_read, ret_corrupt_last);
}

/* Deliver consecutive records, or make them dead letters. Errors as groups_read. */
static int page_deliver_whole(struct groups *self, struct hosted *hosted, struct group_page *page,
                              uint64_t *ret_corrupt_last)
{
    struct again_list again;
    struct stream_page read = {0};
    uint64_t last = group_skip_end(hosted->group, page, page->first + page->records_max - 1);
    again.count =
        group_tries_of(hosted->group, page->first, last, again.items, GROUP_PAGE_TRIES_MAX, &last);
    page->records_max = (uint32_t) (last - page->first + 1);
    int error =
        read_page(self, hosted, true, page->first, last, page->bytes_max, &read, ret_corrupt_last);
    if (error == 0 && !page_is_too_old(self, hosted, page, &read)) {
        page_send(self, hosted, page, &read, &again);
    }
    stream_page_release(&read);
    return error;
}

/* Does the page begin with a replayed dead letter, and go on after a gap? Scattered letters then
 * share a page. Pages that begin with another message keep the order of the due times. */
static bool page_is_scattered(struct group *group, const struct group_page *page)
{
    uint64_t last = page->first + page->records_max - 1;
    uint64_t until;
    return page->is_again && group_replicated(group)->dead.reopened.count > 1 &&
           group_is_reopened(group, page->first, page->first, &until) &&
           group_skip_end(group, page, last) != last;
}

/* A removed record right before the page counts, too: `skips` tells the client to expect gaps. */
static bool page_has_gaps(struct groups *self, struct hosted *hosted, const struct group_page *page)
{
    struct range removed;
    return group_replicated(hosted->group)->limits.has_gaps ||
           (member_of(page->member)->takes_skips && page_is_scattered(hosted->group, page)) ||
           (member_of(page->member)->takes_skips &&
            offset_set_find_from(removal_hidden(self->stream), page->first - 1, &removed) &&
            removed.first < page->first + page->records_max);
}

/* Below JET_SETTING_UNTIL, the gateway drops all but the last record of each key. Does the page
 * begin with such records? Then *ret_last is the last of these. Otherwise the page may get shorter,
 * so that few of them are read. */
static bool page_is_replaced(struct groups *self, struct group *group, struct group_page *page,
                             uint64_t *ret_last)
{
    const struct group_state *state = group_replicated(group);
    struct key_query query = {.filter = state->filter, .only_last = true};
    const struct selection *chosen;
    if (page->is_again || !member_of(page->member)->counts_remaining ||
        self->finished.judging != NULL || table_peek(self->stream) != NULL ||
        str_to_u64(gateway_setting(GATEWAY_GROUP, buf_span(&state->spec), JET_SETTING_UNTIL),
                   &query.before) != 0 ||
        page->first >= query.before || query.before > stream_stable_offset(self->stream) ||
        removal_kept(self->stream, page->first, page->first + 1) == 0 ||
        selection_get(self->stream, &query, page->first, &chosen, ret_last) != 0) {
        return false;
    }
    *ret_last = min_u64(selection_next(chosen, page->first), query.before) - 1;
    page->records_max = (uint32_t) min_u64(page->records_max,
                                           selection_read_end(chosen, page->first) - page->first);
    return *ret_last >= page->first;
}

/* Deliver, skip or discard one page. Returns false if the stream cannot be read now. */
static bool page_deliver(struct groups *self, struct hosted *hosted, struct group_page *page)
{
    uint64_t last = 0;
    int error = page_is_replaced(self, hosted->group, page, &last) ? ERR_REMOVED
                : page_has_gaps(self, hosted, page)
                    ? groups_deliver_with_gaps(self, hosted, page, &last)
                    : page_deliver_whole(self, hosted, page, &last);
    if (error == ERR_REMOVED) {
        last = group_skip_end(hosted->group, page, last);
        group_filter_out(hosted->group, page->first, last);
        *self->count->filtered += last - page->first + 1;
        return true;
    }
    if (error == ERR_CORRUPT) {
        last = group_skip_end(hosted->group, page, last);
        group_skip(hosted->group, page, last);
        groups_tell_skipped(self, hosted, member_of(page->member), page->first, last);
    }
    return error == 0 || error == ERR_CORRUPT || error == ERR_NOT_FOUND;
}

/* Deliver or scan one page. Returns false if there is nothing to do. */
static bool page_next(struct groups *self, struct hosted *hosted, uint64_t end,
                      bool *ret_is_readable)
{
    struct group_page page;
    if (group_next(hosted->group, end, &page)) {
        *ret_is_readable = away_awaits_holder(member_of(page.member), page.is_again)
                               ? hosted->awaited_count == 0
                               : page_deliver(self, hosted, &page);
        return true;
    }
    return group_replicated(hosted->group)->limits.scans &&
           groups_scan(self, hosted, ret_is_readable);
}

/* If new deliveries have just stopped, tell all members. */
static void full_tell(struct groups *self, struct hosted *hosted)
{
    if (!group_became_full(hosted->group)) {
        return;
    }
    struct group_numbers numbers = group_numbers(hosted->group);
    *self->count->delay_full +=
        numbers.delayed >= group_replicated(hosted->group)->limits.delayed_max;
    groups_tell_all(self, hosted, &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_FULL});
    groups_note(self, hosted, &(struct event){.type = RAILGUN__EVENT__TYPE__GROUP_FULL});
}

/* Take back messages whose deadline has passed, and tell their members. */
static void expired_tell(struct groups *self, struct hosted *hosted)
{
    struct group_expired expired = {0};
    while (group_expire(hosted->group, &expired)) {
        struct member *member = member_of(expired.member);
        *self->count->deadlines += expired.last - expired.first + 1;
        groups_tell_member(self, member,
                           &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_DEADLINE,
                                          .first = expired.first,
                                          .last = expired.last});
        groups_note(self, hosted,
                    &(struct event){.type = RAILGUN__EVENT__TYPE__DEADLINE,
                                    .first = expired.first,
                                    .last = expired.last,
                                    .consumer = span_of(member->name)});
        groups_propose_soon(self, hosted);
    }
    if (expired.member != NULL) {
        groups_end_members(self, hosted);
    }
}

/* It rises whenever a group gets on. */
static uint64_t progress(const struct groups *self)
{
    return *self->count->delivered + *self->count->scanned + *self->count->filtered;
}

bool groups_may_read(const struct groups *self, struct hosted *hosted)
{
    return !self->is_settling && !logd_lacks_change(self->stream) && hosted->awaited_count == 0 &&
           !groups_awaits_filter(self, hosted) &&
           groups_why_closed(self, hosted, span_of("")) == NULL;
}

void groups_leave_out(struct groups *self, struct hosted *hosted, uint64_t end)
{
    struct range *left_out = &hosted->left_out;
    uint64_t first = group_cursor(hosted->group);
    group_filter_out(hosted->group, first, end - 1);
    *self->count->filtered += end - first;
    left_out->first = left_out->last + 1 == first ? left_out->first : first;
    left_out->last = end - 1;
}

/* Go past the records that have come while the group slept. Returns false if there are none. */
static bool unwanted_pass(struct groups *self, struct hosted *hosted)
{
    uint64_t first = group_cursor(hosted->group);
    uint64_t end = hosted->item.unwanted_end;
    struct group_page page;
    if (first < hosted->item.unwanted_first || first >= end || !groups_may_read(self, hosted) ||
        !group_next(hosted->group, end, &page) || page.is_again) {
        return false;
    }
    groups_leave_out(self, hosted, end);
    return true;
}

void groups_catch_up(struct groups *self, struct hosted *hosted)
{
    agenda_add(self, hosted);
    if (unwanted_pass(self, hosted)) {
        groups_touched(self, hosted);
    }
    if (removal_hidden(self->stream)->total != 0 && groups_may_read(self, hosted)) {
        groups_tick(self, hosted);
        (void) groups_drop_removed(self, hosted); /* or a later visit */
        groups_touched(self, hosted);
        group_rest(hosted->group);
    }
}

void groups_before_trim(struct groups *self, uint64_t first_offset)
{
    if (self->agenda.sleepers != NULL) {
        LIST_EACH (struct hosted, hosted, &self->active, active) {
            if (group_floor(hosted->group) + 1 < first_offset) {
                groups_catch_up(self, hosted);
            }
        }
    }
    (void) groups_propose_changes(self); /* after an error, a gap may be reported too large */
}

/* Do all that is due in one group. Returns false if it must wait until records can be read. */
static bool visit(struct groups *self, struct hosted *hosted, struct stint stint, unsigned *pages)
{
    uint64_t end = stream_stable_offset(self->stream);
    bool is_readable = groups_may_read(self, hosted) && queue_before_delivery(self, hosted);
    groups_tell_lost_tombstone(self, hosted);
    bool finishes = self->finished.judging != NULL && !hosted->is_in_memory && self->queue == NULL;
    group_tick(hosted->group, stream_wait_ms(self->stream), groups_now_ms(self));
    group_heed_removed(hosted->group, removal_hidden(self->stream),
                       retention_is_queue(self->stream) || retention_is_interest(self->stream),
                       finishes ? &self->finished.handled : NULL);
    uint64_t sweep_ms = is_readable ? groups_drop_removed(self, hosted) : UINT64_MAX;
    expired_tell(self, hosted);
    hosted->item.at_ms = groups_exclusive_turn(self, hosted);
    hosted->item.at_ms = min_u64(hosted->item.at_ms, sweep_ms);
    if (is_readable) {
        hosted->item.at_ms = min_u64(hosted->item.at_ms, groups_hand_spent(self, hosted));
    }
    groups_dead_check(self, hosted);
    uint64_t before = progress(self);
    (void) unwanted_pass(self, hosted); /* otherwise they are scanned */
    do {
        while (is_readable && *pages < GROUPS_WAKE_PAGES &&
               page_next(self, hosted, end, &is_readable)) {
            /* a table's displaced records are gone by the next turn */
            bool pauses = stint_is_over(stint) && !table_has_displaced(self->stream, 0);
            *pages = pauses ? GROUPS_WAKE_PAGES : *pages + 1;
        }
    } while (!self->is_settling && is_readable &&
             groups_watch_turn(self, hosted, progress(self) != before, end));
    queue_note_offers(self);
    groups_end_credits(self, hosted, is_readable && *pages < GROUPS_WAKE_PAGES);
    groups_propose_soon(self, hosted); /* a delay may have ended with a dead letter */
    full_tell(self, hosted);
    groups_check_one(self, hosted);
    hosted->item.at_ms = min_u64(hosted->item.at_ms, group_next_ms(hosted->group));
    if (!is_readable && !self->is_settling) {
        /* the members wait for a record that cannot be read yet: this is no error */
        hosted->item.at_ms = min_u64(hosted->item.at_ms, groups_now_ms(self) + GROUPS_STILL_MS);
        hosted->still_since_ms = 0;
    }
    return is_readable;
}

void groups_wake(struct groups *self)
{
    struct list *due = &self->agenda.due;
    struct list end; /* groups that become due again are behind it, and wait for the next call */
    unsigned pages = 0;
    self->deliver_more = false;
    agenda_collect(self);
    struct stint stint = stint_begin(); /* with a filter, one page may scan many records */
    list_push_back(due, &end);
    while (due->next != &end && pages < GROUPS_WAKE_PAGES) {
        struct hosted *hosted = LIST_ENTRY(due->next, struct hosted, item.node);
        agenda_remove(self, hosted);
        if (!visit(self, hosted, stint, &pages) || pages >= GROUPS_WAKE_PAGES) {
            agenda_add(self, hosted);
        }
        agenda_visited(self, hosted);
    }
    list_remove(&end);
    /* The next call begins with the groups that this one has not reached, or with another one. */
    if (pages >= GROUPS_WAKE_PAGES) {
        self->deliver_more = true;
    } else if (!list_is_empty(due)) {
        list_push_back(due, list_pop_front(due));
    }
}
