/* newest: takes those records out of a partition's page whose keys have a newer record in another
 * partition. So `last_per_key` gives a key once, with the record that a read of that key gives. */
#include "frontd/stream/partitions/private.h"

#include "common/wire/batch.h"

struct page_record {
    uint64_t offset;
    uint64_t ts_us;
    struct span raw;
    bool is_outdated;
};

void newest_begin(struct newest *self, struct job *job, const struct topic *topic,
                  uint32_t partition, struct span meta, struct span batch)
{
    struct read_ok_view page = read_ok_view(meta);
    struct batch_record record;
    uint64_t offset = page.base_offset;
    self->partition = partition;
    self->records = MEM_NEW_ARRAY(page.count, struct page_record);
    for (; self->count < page.count && batch_next(&batch, &record) == 1; self->count++) {
        uint64_t skip = 0;
        (void) view_next_number(&page.skips, &skip); /* a page without gaps has no list */
        offset += skip;
        self->records[self->count] = (struct page_record){.offset = offset++, .raw = record.raw};
        elsewhere_add(&self->elsewhere, record.key, partition, self->count);
    }
    VIEW_EACH (time_mark, mark, page.times) {
        if (mark.after < self->count) {
            self->records[mark.after].ts_us = mark.ts_us;
        }
    }
    for (uint32_t i = 1; i < self->count; i++) {
        struct page_record *each = &self->records[i];
        each->ts_us = each->ts_us != 0 ? each->ts_us : each[-1].ts_us;
    }
    elsewhere_ask(&self->elsewhere, job, topic);
}

bool newest_outdates(struct newest *self, const struct found *found)
{
    struct page_record *record = &self->records[found->sought->number];
    bool is_newer = is_newer_record(found->ts_us, found->partition, record->ts_us, self->partition);
    record->is_outdated |= is_newer;
    self->has_outdated |= is_newer;
    return is_newer;
}

bool newest_rewrite(const struct newest *self, struct buf *meta, struct slice *batch)
{
    struct read_ok_view page = read_ok_view(buf_span(meta));
    const struct page_record *last = NULL;
    LOCAL_BUF(rewritten);
    LOCAL_BUF(records);
    LOCAL_BUF(skips);
    page.count = 0;
    page.base_offset = page.next_offset;
    for (const struct page_record *each = self->records; each < self->records + self->count;
         each++) {
        if (each->is_outdated) {
            continue;
        }
        if (last == NULL || each->ts_us != last->ts_us) {
            VIEW_WRITE(
                &rewritten, read_ok,
                WITH_MESSAGE(times, time_mark, WITH(after, page.count), WITH(ts_us, each->ts_us)));
        }
        append_number(&skips, last != NULL ? each->offset - last->offset - 1 : 0);
        pb_append_bytes(&records, RECORD_BATCH__RECORDS, each->raw);
        page.base_offset = page.count++ == 0 ? each->offset : page.base_offset;
        last = each;
    }
    struct payload *copy = last != NULL ? payload_copy(buf_span(&records)) : NULL;
    if (last != NULL && copy == NULL) {
        return false;
    }
    if (last != NULL) {
        pb_append_bytes(&rewritten, READ_OK__SKIPS, buf_span(&skips));
    }
    page.times = page.skips = (struct view_list){0};
    buf_set(meta, read_ok_view_write(&rewritten, &page));
    slice_release(batch);
    *batch = copy != NULL ? (struct slice){copy, payload_span(copy)} : (struct slice){0};
    return true;
}

void newest_release(struct newest *self)
{
    elsewhere_release(&self->elsewhere);
    mem_free(self->records);
    *self = (struct newest){0};
}
