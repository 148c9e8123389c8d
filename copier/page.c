/* page: see the header. */
#include "copier/page.h"

#include "client/base/batch_reader.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/record_size.h"

struct page_record {
    uint64_t offset;
    uint64_t ts_us;
    size_t end; /* of its bytes in the batch */
};

static const struct page_record *record_at(const struct page *self, size_t index)
{
    return (const struct page_record *) (const void *) self->records.data + index;
}

void page_release(struct page *self)
{
    buf_release(&self->batch);
    buf_release(&self->records);
    self->count = 0;
}

void page_add(struct page *self, uint64_t offset, uint64_t ts_us)
{
    INVARIANT(offset >= self->next);
    uint64_t before_us = self->count != 0 ? record_at(self, self->count - 1)->ts_us : 0;
    struct page_record record = {offset, max_u64(ts_us, before_us), self->batch.size};
    buf_append(&self->records, span_make(&record, sizeof(record)));
    self->count++;
    self->next = offset + 1;
}

uint64_t page_offset(const struct page *self, uint32_t index)
{
    return index < self->count ? record_at(self, index)->offset : self->next;
}

struct span page_bytes(const struct page *self, uint32_t first, uint32_t end)
{
    size_t from = first != 0 ? record_at(self, first - 1)->end : 0;
    return first < end ? span_make(self->batch.data + from, record_at(self, end - 1)->end - from)
                       : span_of("");
}

/* `batch` has one record. Only some copiers note the type of a timestamp, so that always goes. */
static void derived_drop(struct buf *batch, bool drops_all)
{
    static const uint32_t fields[] = {RECORD__SHOWS_STORED_TIME, RECORD__IS_NULL, RECORD__REPLACES,
                                      RECORD__TTL_MS};
    struct span rest = buf_span(batch);
    struct batch_record record;
    struct span raw = batch_next(&rest, &record) == 1 ? record.raw : rest;
    for (size_t i = 0; i < (drops_all ? sizeof(fields) / sizeof(fields[0]) : 1); i++) {
        LOCAL_BUF(kept);
        pb_append_without(&kept, raw, fields[i]);
        buf_set(batch, buf_span(&kept));
        raw = buf_span(batch);
    }
}

bool page_has_same(const struct page *self, uint32_t index, const struct page *other,
                   uint32_t other_index)
{
    LOCAL_BUF(ours);
    LOCAL_BUF(theirs);
    record_sizes_drop(page_bytes(self, index, index + 1), &ours);
    record_sizes_drop(page_bytes(other, other_index, other_index + 1), &theirs);
    if (!span_equal(buf_span(&ours), buf_span(&theirs))) {
        bool drops_all = self->has_derived_fields || other->has_derived_fields;
        derived_drop(&ours, drops_all);
        derived_drop(&theirs, drops_all);
    }
    return span_equal(buf_span(&ours), buf_span(&theirs));
}

void page_set_size(struct page *self, uint64_t size)
{
    struct page_record *records = (struct page_record *) (void *) self->records.data;
    struct buf plain = self->batch;
    struct pb_field field;
    self->batch = (struct buf){0};
    record_sizes_share(buf_span(&plain), size, &self->batch);
    buf_release(&plain);
    struct span rest = buf_span(&self->batch);
    for (uint32_t i = 0; i < self->count && pb_next(&rest, &field) == 1; i++) {
        records[i].end = self->batch.size - rest.size;
    }
}

uint32_t page_find(const struct page *self, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, record_at(self, at)->offset < offset);
    return (uint32_t) at;
}

void page_cut(struct page *self, uint64_t end)
{
    self->count = page_find(self, end);
    self->batch.size = page_bytes(self, 0, self->count).size;
    self->records.size = self->count * sizeof(struct page_record);
    self->next = end;
}

int page_take(struct page *self, struct span answer, uint64_t below)
{
    struct hot_delivery delivery;
    struct walk walk = {0};
    struct rg_record record;
    int result = hot_read_ok_read(answer, &delivery);
    if (result < 0) {
        return result;
    }
    walk_open(&walk, &(struct slice){0}, &delivery, WALK_READ_OK);
    for (struct span at = walk.rest; (result = walk_next(&walk, &record)) == 1; at = walk.rest) {
        if (record.offset >= self->next && record.offset < below) {
            buf_append(&self->batch, span_make(at.data, at.size - walk.rest.size));
            page_add(self, record.offset, record.ts_us);
        }
    }
    self->next = max_u64(self->next, min_u64(delivery.next_offset, below));
    return result;
}

void page_write(const struct page *self, uint64_t from, uint32_t end, struct buf *out)
{
    uint32_t first = page_find(self, from);
    bool has_gaps = page_offset(self, end) - from != end - first;
    pb_append_varint(out, RESTORE__BASE_OFFSET, from);
    for (uint32_t i = first; i < end; i++) {
        uint64_t ts_us = record_at(self, i)->ts_us;
        if (i == first || ts_us != record_at(self, i - 1)->ts_us) {
            VIEW_WRITE(out, restore,
                       WITH_MESSAGE(times, time_mark, WITH(after, i - first), WITH(ts_us, ts_us)));
        }
    }
    for (uint32_t i = first; has_gaps && i <= end; from = page_offset(self, i++) + 1) {
        pb_append_varint(out, RESTORE__SKIPS, page_offset(self, i) - from);
    }
    VIEW_WRITE(out, restore, .batch = page_bytes(self, first, end));
}
