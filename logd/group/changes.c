/* group_changes: builds the log entry (EntryAcks) from what members reported. */

#include "common/wire/fields.h"
#include "logd/group/private.h"

enum { HOLDERS_BYTES = 8192 }; /* of one group in one entry */

bool group_has_changes(const struct group *self)
{
    return self->is_started &&
           (group_changes_count(self) > 0 || self->cursor - 1 > self->delivered_proposed ||
            self->seek_new != 0 || self->paused_new || self->deaths.news.size > 0 ||
            self->is_note_new || self->holders_new.size > 0 || counts_have_changes(self) ||
            (self->priorities != NULL && self->priorities->has_news));
}

bool group_changes_can_wait(const struct group *self)
{
    return ranges_count(self->acked_new) == 0 && ranges_count(self->delayed_new) == 0 &&
           self->seek_new == 0 && !self->paused_new && !self->exclusive.is_to_propose &&
           self->deaths.news.size == 0 && !self->is_note_new && self->holders_new.size == 0;
}

static size_t keys_count(const struct group_keys *keys)
{
    return keys != NULL ? ranges_count(keys->behind_new) : 0;
}

size_t group_changes_count(const struct group *self)
{
    return self->is_started
               ? ranges_count(self->acked_new) + ranges_count(self->tries_new) +
                     ranges_count(self->delayed_new) + ranges_count(self->resumed_new) +
                     (self->exclusive.is_to_propose ? 1 : 0) +
                     (self->deaths.news.size > 0 ? 1 : 0) + keys_count(self->keys)
               : 0;
}

/* Append the counters of [first, last]. Every offset in tries_new has counters. */
static void tries_append(const struct group *self, struct buf *out, uint64_t first, uint64_t last)
{
    struct range range;
    uint64_t at = first;
    while (at <= last && ranges_find_from(self->tries, at, &range) && range.first <= last) {
        group_attempt_append(out, ENTRY_ACKS__OF_GROUP__ATTEMPTS, max_u64(at, range.first),
                             min_u64(last, range.last), group_tries_unpack(range.value));
        at = range.last + 1;
    }
}

/* Append the delays of [first, last], for offsets whose delay changed; 0: no longer delayed. */
static void delays_append(const struct group *self, struct buf *out, uint64_t first, uint64_t last)
{
    uint64_t at = first;
    while (at <= last) {
        struct range range;
        uint64_t until = last;
        uint64_t due_ms = 0;
        if (ranges_find_from(self->delayed, at, &range) && range.first <= last) {
            bool is_delayed = range.first <= at;
            due_ms = is_delayed ? range.value : 0;
            until = is_delayed ? min_u64(range.last, last) : range.first - 1;
        }
        group_delayed_append(out, ENTRY_ACKS__OF_GROUP__DELAYED, at, until, due_ms);
        at = until + 1;
    }
}

static void acked_append(const struct group *self, struct buf *out, uint64_t first, uint64_t last)
{
    (void) self;
    range_append(out, ENTRY_ACKS__OF_GROUP__ACKED, first, last);
}

static void resumed_append(const struct group *self, struct buf *out, uint64_t first, uint64_t last)
{
    (void) self;
    range_append(out, ENTRY_ACKS__OF_GROUP__RESUMED, first, last);
}

typedef void append_fn(const struct group *self, struct buf *out, uint64_t first, uint64_t last);

/* Append the ranges of `fresh` until `size_max` is reached. Returns the last offset appended, or
 * 0. */
static uint64_t changes_append(const struct group *self, struct buf *out, size_t size_max,
                               const struct ranges *fresh, append_fn *append,
                               struct group_changes *changes)
{
    uint64_t last = 0;
    RANGE_EACH (range, fresh) {
        if (out->size >= size_max) {
            changes->is_all = false;
            break;
        }
        append(self, out, range.first, range.last);
        changes->is_empty = false;
        last = range.last;
    }
    return last;
}

/* Append whole holders, about `bytes_max` of them. Returns their size. */
static size_t holders_append(const struct group *self, struct buf *out, size_t bytes_max)
{
    struct span rest = buf_span(&self->holders_new);
    struct pb_field field;
    size_t size = 0;
    while (size < bytes_max && pb_next(&rest, &field) == 1) {
        size = self->holders_new.size - rest.size;
    }
    buf_append(out, span_make(self->holders_new.data, size));
    return size;
}

/* Append counters before delays: applying a counter ends the delay of its message. */
void group_changes_encode(const struct group *self, struct buf *out, size_t bytes_max,
                          struct group_changes *ret_changes)
{
    struct group_changes changes = {.is_empty = true, .is_all = true};
    /* With a part of the changes, passed-over messages could count as done. */
    size_t size_max = group_scans(self) ? SIZE_MAX : out->size + bytes_max;
    pb_append_varint(out, ENTRY_ACKS__OF_GROUP__GROUP_ID, self->state.id);
    if (self->seek_new != 0) {
        pb_append_varint(out, ENTRY_ACKS__OF_GROUP__SEEK_FLOOR, self->seek_new);
        group_bypassed_append(out, ENTRY_ACKS__OF_GROUP__BYPASSED, self->bypassed);
        changes.is_empty = false;
    }
    if (self->paused_new) {
        pb_append_varint(out, ENTRY_ACKS__OF_GROUP__PAUSED, self->paused);
        changes.is_empty = false;
    }
    if (self->is_note_new) {
        pb_append_bytes(out, ENTRY_ACKS__OF_GROUP__NOTE, buf_span(&self->note));
        changes.is_empty = false;
    }
    if (self->exclusive.is_to_propose) {
        group_epoch_append(out, ENTRY_ACKS__OF_GROUP__EPOCH, self->exclusive.epoch,
                           self->exclusive.chosen->standing.name);
        changes.is_empty = false;
        changes.has_epoch = true;
    }
    if (self->cursor - 1 > self->delivered_proposed) {
        changes.delivered = self->cursor - 1;
        pb_append_varint(out, ENTRY_ACKS__OF_GROUP__DELIVERED, changes.delivered);
        changes.is_empty = false;
    }
    changes.acked_last =
        changes_append(self, out, size_max, self->acked_new, acked_append, &changes);
    changes.tries_last =
        changes_append(self, out, size_max, self->tries_new, tries_append, &changes);
    changes.delayed_last =
        changes_append(self, out, size_max, self->delayed_new, delays_append, &changes);
    changes.deaths = deaths_encode(self, out, size_max);
    (void) changes_append(self, out, SIZE_MAX, self->resumed_new, resumed_append, &changes);
    if (keys_count(self->keys) > 0) {
        group_behind_append(out, ENTRY_ACKS__OF_GROUP__BEHIND, self->keys->behind_new, NULL);
        changes.is_empty = false;
    }
    if (self->priorities != NULL) {
        lanes_encode(self, out);
        changes.is_empty &= !self->priorities->has_news;
    }
    changes.numbered_last = group_tally_append(
        &self->counting.tally, out, ENTRY_ACKS__OF_GROUP__TALLY, self->counting.proposed, size_max);
    changes.is_empty = changes.is_empty && changes.numbered_last == self->counting.proposed;
    changes.holders = holders_append(self, out, HOLDERS_BYTES);
    changes.is_all = changes.is_all && changes.holders == self->holders_new.size;
    changes.is_empty = changes.is_empty && changes.deaths + changes.holders == 0;
    changes.is_all = changes.is_all && changes.deaths == self->deaths.news.size;
    *ret_changes = changes;
}

void group_changes_proposed(struct group *self, const struct group_changes *changes)
{
    INVARIANT(!changes->is_empty);
    ranges_clear_range(self->acked_new, 0, changes->acked_last);
    ranges_clear_range(self->tries_new, 0, changes->tries_last);
    if (changes->has_epoch) {
        self->exclusive.is_to_propose = false;
    }
    ranges_clear_range(self->delayed_new, 0, changes->delayed_last);
    self->delivered_proposed = max_u64(self->delivered_proposed, changes->delivered);
    self->counting.proposed = changes->numbered_last;
    deaths_proposed(self, changes->deaths, self->seek_new != 0);
    ranges_clear(self->resumed_new);
    buf_consume(&self->holders_new, changes->holders);
    if (keys_count(self->keys) > 0) {
        ranges_clear(self->keys->behind_new);
    }
    if (self->priorities != NULL) {
        lanes_proposed(self);
    }
    self->seek_new = 0;
    self->paused_new = false;
    self->is_note_new = false;
    self->proposed++;
}

void group_changes_applied(struct group *self)
{
    if (self->is_started && self->proposed > 0) {
        self->proposed--;
        exclusive_applied(self);
    }
}
