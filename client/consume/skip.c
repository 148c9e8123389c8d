/* skip: drops single records of deliveries that wait. A message can be here twice: the
 * program has one copy, and the server has delivered another, because it had taken the first one
 * back. What the program says about its copy settles the other one, which must not be shown.
 * Callers that keep their copies apart ask here whether one is stale. */
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/hot.h"

#include "client/consume/consume.h"
#include "client/consume/wakeup.h"
#include "common/wire/client.view.h"

enum { REMEMBERED_RANGES_MAX = 65536 };

/* Add the part of `range` that lies within first..last. Returns the last offset added, or 0. */
static uint64_t skipped_add(struct ranges **skipped, struct range range, uint64_t first,
                            uint64_t last)
{
    first = range.first > first ? range.first : first;
    last = range.last < last ? range.last : last;
    if (first > last) {
        return 0;
    }
    if (*skipped == NULL) {
        *skipped = ranges_new();
    }
    ranges_set(*skipped, first, last, 0);
    return last;
}

void consumer_skip(struct rg_consumer *self, uint64_t first, uint64_t last)
{
    const struct range range = {.first = first, .last = last};
    LIST_EACH (struct delivery, delivery, &self->deliveries, of_queue) {
        const struct hot_delivery *head = &delivery->head;
        (void) skipped_add(&delivery->skipped, range, head->base_offset,
                           head->last_offset); /* consumer_walk finds them */
    }
    uint64_t added = skipped_add(&self->walk_skipped, range, self->walk_first, self->walk_last);
    if (added != 0 && last < UINT64_MAX - 1) { /* an open end: the book has dropped them */
        consumer_doubt(self, max_u64(first, self->walk_first), added);
    }
    if (added > atomic_load(&self->walk_skipped_last)) {
        atomic_store(&self->walk_skipped_last, added);
    }
}

void consumer_skip_open(struct rg_consumer *self, struct delivery *delivery)
{
    struct hot_runs runs = hot_runs_of(&delivery->head);
    for (struct hot_range run; self->away.doubtful != NULL && hot_runs_next(&runs, &run) &&
                               run.first < delivery->limit;) {
        ranges_clear_range(self->away.doubtful, run.first, min_u64(run.last, delivery->limit - 1));
    }
    RANGE_EACH (run, delivery->skipped) {
        consumer_doubt(self, run.first, run.last);
    }
    ranges_destroy(&self->walk_skipped);
    self->walk_skipped = delivery->skipped;
    delivery->skipped = NULL;
    atomic_store(&self->walk_skipped_last, self->walk_skipped != NULL ? UINT64_MAX : 0);
}

bool consumer_skips(const struct rg_consumer *self, uint64_t offset)
{
    struct range range;
    return self->walk_skipped != NULL && ranges_find(self->walk_skipped, offset, &range);
}

void consumer_skip_returned(struct rg_consumer *self, struct span ack)
{
    VIEW_EACH (nack, nack, ack_view(ack).nacks) {
        struct offset_range_view range = offset_range_view(nack.range);
        consumer_skip(self, range.first, range.last);
    }
}

/* --- stale deliveries --- */

void consumer_note_stale(struct rg_consumer *self, uint64_t first, uint64_t last)
{
    struct range lowest;
    self->stale = self->stale != NULL ? self->stale : ranges_new();
    ranges_set(self->stale, first, last, atomic_fetch_add(&self->stamp, 1) + 1);
    if (ranges_count(self->stale) > REMEMBERED_RANGES_MAX && ranges_lowest(self->stale, &lowest)) {
        (void) ranges_clear_range(self->stale, lowest.first, lowest.last); /* it is there */
    }
}

void consumer_note_copies(struct rg_consumer *self, const struct hot_delivery *head)
{
    struct hot_runs runs = hot_runs_of(head);
    struct hot_range run;
    struct range held;
    lock_take(&self->acks.lock);
    bool may_hold = ranges_highest(self->acks.delivered, &held) && held.last >= head->base_offset;
    while (may_hold && hot_runs_next(&runs, &run)) {
        if (ranges_find_from(self->acks.delivered, run.first, &held) && held.first <= run.last) {
            consumer_note_stale(self, run.first, run.last);
            consumer_doubt(self, run.first, run.last);
        }
    }
    lock_give(&self->acks.lock);
}

uint64_t consumer_stamp(const struct rg_consumer *consumer)
{
    return consumer->walk_stamp;
}

bool consumer_is_stale(struct rg_consumer *consumer, uint64_t offset, uint64_t stamp)
{
    struct range range;
    if (stamp == atomic_load(&consumer->stamp)) {
        return false;
    }
    client_lock(consumer->client);
    bool is_stale = ranges_find(consumer->stale, offset, &range) && range.value > stamp;
    client_unlock(consumer->client);
    return is_stale;
}

/* --- in-memory groups, which are created again at the first offset that is not acknowledged --- */

static void remember(struct rg_consumer *self, struct range done, uint64_t resume)
{
    struct range lowest;
    done.first =
        atomic_load(&self->is_strict) ? consumer_partition(self, done.first).first : done.first;
    (void) skipped_add(&self->remembered, done, 1, UINT64_MAX); /* all of it is added */
    while (ranges_lowest(self->remembered, &lowest) &&
           (lowest.last < resume || ranges_count(self->remembered) > REMEMBERED_RANGES_MAX)) {
        (void) ranges_clear_range(self->remembered, lowest.first, lowest.last); /* it is there */
    }
}

void consumer_skip_remembered(struct rg_consumer *self, struct delivery *delivery)
{
    struct range done;
    LOCAL_BUF(ack);
    uint64_t at = delivery->head.base_offset;
    uint64_t last = delivery->head.last_offset;
    while (self->remembered != NULL && ranges_find_from(self->remembered, at, &done) &&
           done.first <= last && at <= last) {
        uint64_t until = skipped_add(&delivery->skipped, done, at, last);
        acks_append_range(&ack, ACK__RANGES, done.first > at ? done.first : at, until);
        at = until + 1;
    }
    if (ack.size != 0) {
        channel_send(&self->channel, RAILGUN__FRAME__BODY_ACK, buf_span(&ack));
    }
}

/* --- answers --- */

void consumer_skip_settled(struct rg_consumer *self, struct span ack, struct span answer,
                           uint64_t resume)
{
    struct ranges *settled = ranges_new();
    struct ack_view sent = ack_view(ack);
    struct range done;
    for (struct hot_range range; hot_range_next(&sent.ranges, &range);) {
        ranges_set(settled, range.first, range.last, 0);
    }
    VIEW_EACH (nack, nack, sent.nacks) {
        if (nack.reject) {
            struct offset_range_view range = offset_range_view(nack.range);
            ranges_set(settled, range.first, range.last, 0);
        }
    }
    /* Remove the offsets for which the answer has an error. */
    VIEW_EACH (ack_result, one, ack_ok_view(answer).results) {
        if (one.first <= one.last && one.code != 0 && error_of_wire(one.code) != ERR_ALREADY) {
            (void) ranges_clear_range(settled, one.first, one.last); /* the count is not needed */
        }
    }
    for (uint64_t at = 1; ranges_find_from(settled, at, &done); at = done.last + 1) {
        consumer_skip(self, done.first, done.last);
        if (self->options.ephemeral) {
            remember(self, done, resume);
        }
    }
    ranges_destroy(&settled);
}
