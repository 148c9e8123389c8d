/* pick: see the header. Knows no stream, and allocates nothing for a single record. */
#include "logd/stream/pick.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/batch.h"
#include "common/wire/offset_set.h"

struct page_walk page_walk_begin(const struct stream_page *page)
{
    return (struct page_walk){.page = page, .rest = page->batch.bytes};
}

bool page_walk_next(struct page_walk *self)
{
    const struct stream_page *page = self->page;
    if (page->hidden != NULL && self->done < page->count) {
        page_walk_skip(self, offset_set_skip(page->hidden, page->base_offset + self->done));
    }
    struct span before = self->rest;
    if (self->done == page->count) {
        return false;
    }
    /* Batches are checked before they are stored. If one is malformed anyway, its records have
     * no keys, and the client notices it. */
    if (batch_next_key(&self->rest, &self->key) != 1) {
        self->key = (struct span){0};
    }
    self->bytes = span_make(before.data, before.size - self->rest.size);
    self->offset = page->base_offset + self->done;
    while (self->time_at < page->time_count && page->times[self->time_at].after <= self->done) {
        self->ts_us = page->times[self->time_at++].ts_us;
    }
    self->done++;
    return true;
}

/* Pass records that have bytes, until so many offsets of the page are done. */
static void pass_records(struct page_walk *self, uint32_t done)
{
    struct span passed;
    uint32_t count;
    if (done > self->done &&
        batch_slice(self->rest, 0, done - self->done, UINT64_MAX, &passed, &count) == 0) {
        self->rest = span_make(passed.data + passed.size, self->rest.size - passed.size);
        self->done += count;
    }
}

void page_walk_skip(struct page_walk *self, uint64_t offset)
{
    const struct stream_page *page = self->page;
    uint64_t before = offset - page->base_offset;
    if (before >= page->count) {
        self->done = page->count;
        return;
    }
    for (; self->done < page->count && self->time_at < page->time_count; self->time_at++) {
        const struct stream_time *time = &page->times[self->time_at];
        if (time->after - time->blanks > before) {
            break;
        }
        self->ts_us = time->ts_us;
        if (time->blanks != 0) {
            pass_records(self, time->after - time->blanks);
            self->done = time->after;
        }
    }
    pass_records(self, (uint32_t) before);
}

bool pick_add(struct pick *self, const struct page_walk *record)
{
    struct stream_page *page = &self->page;
    INVARIANT(page->count == 0 || record->offset > self->last_offset);

    if (page->time_count == 0 || page->times[page->time_count - 1].ts_us != record->ts_us) {
        if (page->time_count == STREAM_PAGE_TIMES_MAX) {
            return false;
        }
        page->times[page->time_count++] =
            (struct stream_time){.after = page->count, .ts_us = record->ts_us};
    }
    if (page->count == 0) {
        page->base_offset = record->offset;
    }
    uint64_t skip = page->count == 0 ? 0 : record->offset - self->last_offset - 1;
    uint8_t *room = buf_reserve(&self->skips, PB_VARINT_SIZE_MAX);
    buf_advance(&self->skips, (size_t) (pb_put_varint(room, skip) - room));
    buf_append(&self->records, record->bytes);
    self->last_offset = record->offset;
    page->count++;
    return true;
}

int pick_finish(struct pick *self)
{
    slice_release(&self->page.batch);
    if (self->records.size == 0) {
        return 0;
    }
    struct payload *copy = payload_copy(buf_span(&self->records));
    if (copy == NULL) {
        return ERR_NO_MEMORY;
    }
    self->page.batch = (struct slice){copy, payload_span(copy)};
    return 0;
}

void pick_append_skips(const struct pick *self, struct buf *out, uint32_t number)
{
    const struct stream_page *page = &self->page;
    if (page->count > 0 && self->last_offset - page->base_offset >= page->count) {
        pb_append_bytes(out, number, buf_span(&self->skips));
    }
}

struct hot_runs pick_runs(const struct pick *self)
{
    return hot_runs_of(&(struct hot_delivery){.base_offset = self->page.base_offset,
                                              .count = self->page.count,
                                              .skips = buf_span(&self->skips)});
}

void pick_reset(struct pick *self)
{
    slice_release(&self->page.batch);
    self->page.count = 0;
    self->page.time_count = 0;
    buf_reset(&self->records);
    buf_reset(&self->skips);
}

void pick_release(struct pick *self)
{
    pick_reset(self);
    buf_release(&self->records);
    buf_release(&self->skips);
}
