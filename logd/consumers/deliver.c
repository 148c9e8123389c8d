/* deliver: sends pages of the stream to the members of its groups, as far as credit, limits and
 * links allow. The publisher's bytes are sent without a copy. */
#include "logd/consumers/groups.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/consumers/dead_move.h"
#include "logd/consumers/private.h"
#include "logd/base/logd.h"
#include "logd/stream/pace.h"
#include "logd/stream/stream.h"

/* How often the messages of a page were delivered before. Collected before the page is read. */
struct again_list {
    struct group_again items[GROUP_PAGE_TRIES_MAX];
    size_t count;
};

static void deliver_encode(struct buf *out, uint64_t epoch, const struct stream_page *page,
                           const struct again_list *again)
{
    uint64_t last = page->base_offset + page->count - 1;
    buf_reset(out);
    if (epoch != 0) {
        pb_append_varint(out, DELIVER__EPOCH, epoch);
    }
    pb_append_varint(out, DELIVER__BASE_OFFSET, page->base_offset);
    pb_append_varint(out, DELIVER__COUNT, page->count);
    stream_page_append_times(page, out, DELIVER__TIMES);
    for (size_t i = 0; i < again->count && again->items[i].first <= last; i++) {
        const struct group_again *item = &again->items[i];
        struct group_tries tries = item->tries;
        tries.attempt += tries.attempt < UINT32_MAX ? 1 : 0; /* count this delivery, too */
        group_attempt_append(out, DELIVER__REDELIVERED, item->first,
                             item->last < last ? item->last : last, tries);
    }
}

/* The link is full: block its members until groups_link_ready (or groups_link_down). */
static void link_block(struct groups *self, const struct bus_link *link)
{
    LIST_FOREACH (&self->active, node) {
        struct group *group = LIST_ENTRY(node, struct hosted, active)->group;
        for (struct group_member *share = group_member_next(group, NULL); share != NULL;
             share = group_member_next(group, share)) {
            if (member_of(share)->link == link) {
                group_block(group, share, true);
                member_of(share)->is_revived = false;
            }
        }
    }
}

/* Skip the damaged records at the beginning of a page, and report them to the member that would
 * have received the page. */
static void page_skip(struct groups *self, struct hosted *hosted, const struct group_page *page,
                      uint64_t corrupt_last)
{
    struct member *member = member_of(page->member);
    uint64_t next = stream_next_offset(self->stream);
    uint64_t last = corrupt_last < page->first ? page->first : corrupt_last;
    last = group_skip_end(hosted->group, page, last < next ? last : next - 1);
    group_skip(hosted->group, page, last);
    groups_tell_member(self, member,
                       &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_CORRUPT,
                                      .first = page->first,
                                      .last = last});
    groups_propose_soon(self, hosted);
    *self->count.skipped += last - page->first + 1;
    log_warn("damaged records are skipped",
             "log_group=%" PRIu64 " group=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64
             " action=\"reported to the consumer; they stay unacknowledged\"",
             stream_log_group(self->stream), group_replicated(hosted->group)->id, page->first,
             last);
}

static void page_send(struct groups *self, struct hosted *hosted, const struct group_page *page,
                      const struct stream_page *read, const struct again_list *again)
{
    struct member *member = member_of(page->member);
    uint64_t bytes = read->batch.bytes.size;
    if (!group_page_fits(hosted->group, page, read->count, bytes)) {
        return;
    }
    deliver_encode(&self->meta, group_replicated(hosted->group)->epoch.epoch, read, again);
    struct bus_outgoing out = {.type = RAILGUN__BUS_TYPE__BUS_LOG_DELIVER,
                               .subject = member->key.consumer,
                               .meta = buf_span(&self->meta),
                               .body = read->batch};
    if (bus_event(member->link, &out) != 0) {
        link_block(self, member->link);
        return;
    }
    group_delivered(hosted->group, page, read->count, bytes);
    groups_propose_soon(self, hosted);
    if (member->is_revived) {
        groups_watch_helped(self, hosted, member);
    }
    *self->count.delivered += read->count;
    if (page->is_again) {
        *self->count.redelivered += read->count;
    } else {
        uint64_t newest_us = read->times[read->time_count - 1].ts_us;
        histogram_add(self->count.ages, stream_age_us(self->stream, newest_us));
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
                            const struct group_page *page, const struct stream_page *read)
{
    const struct group_dlq_limits *limits = &group_replicated(hosted->group)->limits.dlq;
    if (!limits->is_on || limits->max_age_ms == 0) {
        return false;
    }
    uint32_t old = page_count_old(self, limits->max_age_ms * 1000, read);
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

/* Deliver, skip or discard one page. Returns false if the stream cannot be read now. */
static bool page_deliver(struct groups *self, struct hosted *hosted, struct group_page *page)
{
    struct again_list again;
    struct stream_page read = {0};
    uint64_t last;
    uint64_t corrupt_last = page->first;
    again.count = group_tries_of(hosted->group, page->first, page->first + page->records_max - 1,
                                 again.items, GROUP_PAGE_TRIES_MAX, &last);
    page->records_max = (uint32_t) (last - page->first + 1);
    bool is_copy = page->first < stream_first_offset(self->stream);
    int error = is_copy ? deadletter_read_copy(self, hosted, page->first, &read)
                        : pace_read(self->stream, page->first, page->records_max, page->bytes_max,
                                    &read, &corrupt_last);
    if (is_copy && error == ERR_NOT_FOUND) {
        copy_missing(self, hosted, page->first);
        return true;
    }
    if (error == ERR_CORRUPT) {
        page_skip(self, hosted, page, corrupt_last);
        return true;
    }
    uint64_t suppressed;
    if (error != 0 && error != ERR_AGAIN &&
        log_limit_pass(&self->read_errors, groups_now_ms(self), 1, &suppressed)) {
        log_warn("records cannot be read for a group",
                 "log_group=%" PRIu64 " group=%" PRIu64 " offset=%" PRIu64
                 " error=%s action=\"tried again with the next event\"",
                 stream_log_group(self->stream), group_replicated(hosted->group)->id, page->first,
                 err_name(error));
    }
    if (error != 0) {
        return false;
    }
    INVARIANT(read.base_offset == page->first && read.count > 0);
    if (!is_copy && page_is_too_old(self, hosted, page, &read)) {
        stream_page_release(&read);
        return true;
    }
    page_send(self, hosted, page, &read, &again);
    stream_page_release(&read);
    return true;
}

/* If new deliveries have just stopped, tell all members. */
static void full_tell(struct groups *self, struct hosted *hosted)
{
    if (!group_became_full(hosted->group)) {
        return;
    }
    groups_tell_all(self, hosted, &(struct told){.type = RAILGUN__GROUP_EVENT__TYPE__EVENT_FULL});
    groups_note(self, hosted, &(struct event){.type = RAILGUN__EVENT__TYPE__GROUP_FULL});
}

/* Take back messages whose deadline has passed, and tell their members. */
static void expired_tell(struct groups *self, struct hosted *hosted)
{
    struct group_expired expired;
    while (group_expire(hosted->group, &expired)) {
        struct member *member = member_of(expired.member);
        *self->count.deadlines += expired.last - expired.first + 1;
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
}

void groups_wake(struct groups *self)
{
    uint64_t end = stream_next_offset(self->stream);
    unsigned pages = 0;
    bool must_wait = false;
    self->deliver_more = false;
    self->timer_at_ms = UINT64_MAX;
    LIST_FOREACH (&self->active, node) {
        struct hosted *hosted = LIST_ENTRY(node, struct hosted, active);
        struct group_page page;
        bool is_readable = !self->is_settling && !logd_lacks_change(self->stream);
        groups_tick(self, hosted);
        expired_tell(self, hosted);
        uint64_t choose_ms = groups_exclusive_turn(self, hosted);
        self->timer_at_ms = choose_ms < self->timer_at_ms ? choose_ms : self->timer_at_ms;
        groups_dead_check(self, hosted);
        uint64_t delivered = *self->count.delivered;
        do {
            while (is_readable && pages < GROUPS_WAKE_PAGES &&
                   group_next(hosted->group, end, &page)) {
                is_readable = page_deliver(self, hosted, &page);
                pages++;
            }
        } while (!self->is_settling && is_readable &&
                 groups_watch_turn(self, hosted, *self->count.delivered != delivered, end));
        full_tell(self, hosted);
        groups_check_one(self, hosted);
        uint64_t at_ms = group_next_ms(hosted->group);
        if (!is_readable && !self->is_settling) {
            /* the members wait for a record that cannot be read yet: this is no error */
            uint64_t again_ms = groups_now_ms(self) + GROUPS_STILL_MS;
            at_ms = again_ms < at_ms ? again_ms : at_ms;
            hosted->still_since_ms = 0;
            must_wait = true;
        }
        self->timer_at_ms = at_ms < self->timer_at_ms ? at_ms : self->timer_at_ms;
    }
    if (pages >= GROUPS_WAKE_PAGES) {
        self->deliver_more = true;
        must_wait = true;
    }
    if (must_wait) { /* begin with another group in the next call */
        list_push_back(&self->active, list_pop_front(&self->active));
    }
}
