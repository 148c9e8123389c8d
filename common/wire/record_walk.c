/* record_walk: see the header. Owns nothing. */
#include "common/wire/record_walk.h"

struct record_walk record_walk_of_page(const struct read_ok_view *page, struct span batch)
{
    return (struct record_walk){.offset = page->base_offset - 1,
                                .count = page->count,
                                .batch = batch,
                                .skips = page->skips,
                                .times = page->times};
}

struct record_walk record_walk_of_delivery(const struct deliver_view *deliver, struct span batch)
{
    return (struct record_walk){.offset = deliver->base_offset - 1,
                                .count = deliver->count,
                                .batch = batch,
                                .skips = deliver->skips,
                                .times = deliver->times,
                                .redelivered = deliver->redelivered};
}

bool record_walk_next(struct record_walk *self)
{
    struct span bytes;
    uint64_t skip = 0;
    if (batch_next(&self->batch, &self->record) != 1) {
        return false;
    }
    self->offset += self->skips.count != 0 && view_next_number(&self->skips, &skip) ? 1 + skip : 1;
    while (self->next_time.after <= self->taken) {
        self->ts_us = self->next_time.ts_us;
        self->next_time = view_next_bytes(&self->times, &bytes)
                              ? time_mark_view(bytes)
                              : (struct time_mark_view){.after = UINT32_MAX};
    }
    while (self->redelivered.count != 0 && self->again.last < self->offset &&
           view_next_bytes(&self->redelivered, &bytes)) {
        self->again = redelivered_view(bytes);
    }
    self->is_again = self->again.first <= self->offset && self->offset <= self->again.last;
    self->attempt = self->is_again ? self->again.attempt : 1;
    self->failed = self->is_again ? self->again.failed : 0;
    self->taken++;
    return true;
}
