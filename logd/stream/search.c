/* search: see the header. Scans a limited number of bytes, so that other requests do not wait long.
 * Must never move past damaged records without reporting them, unless they cannot matter. */
#include "logd/stream/search.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "logd/stream/body.h"
#include "logd/stream/last_keys.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/peaks.h"

enum {
    SCAN_BYTES = 4 << 20, /* for one request */
    STEP_BYTES = 1 << 20,
    SMALL_TABLE_BYTES = 2 << 20, /* is read faster than SCAN_BYTES of records */
};

const char *search_init(struct search *self, const struct read_view *read)
{
    uint64_t reaches_ms = read->has_reaches_ms ? read->reaches_ms : UINT64_MAX;
    *self = (struct search){.last_per_key = read->last_per_key,
                            .is_by_time = read->highest || reaches_ms != UINT64_MAX,
                            .wanted_ms = read->highest ? PEAKS_HIGHEST : reaches_ms};
    if (self->is_by_time && (read->filter.size != 0 || read->key.size != 0 || self->last_per_key)) {
        return "not with a search by time";
    }
    const char *problem = read->key.size > KEY_READ_SIZE_MAX ? "the key is longer than 4,096 bytes"
                                                             : key_filter_check(read->filter);
    if (problem == NULL) {
        self->filter = key_filter_new(read->filter);
        buf_append(&self->key, read->key);
    }
    return problem;
}

void search_release(struct search *self)
{
    key_filter_destroy(&self->filter);
    buf_release(&self->key);
}

bool search_is_set(const struct search *self)
{
    return self->filter != NULL || self->key.size != 0 || self->last_per_key || self->is_by_time;
}

bool search_is_spent(const struct search *self)
{
    return self->scanned >= SCAN_BYTES;
}

/* One call of search_run. */
struct scan {
    struct search *search;
    struct stream *stream;
    const struct key_table *table; /* NULL: without last_per_key */
    uint64_t offset;
    uint64_t end; /* no record from here on is wanted */
    uint32_t records_max;
    uint64_t bytes_max;
};

static bool is_wanted(const struct scan *self, const struct page_walk *record)
{
    const struct search *search = self->search;
    return (search->key.size == 0 || span_equal(record->key, buf_span(&search->key))) &&
           key_filter_matches(search->filter, record->key) &&
           (self->table == NULL || key_table_get(self->table, record->key) == record->offset);
}

/* Returns false if the pick is full. */
static bool scan_page(struct scan *self, const struct stream_page *page, struct pick *pick)
{
    for (struct page_walk walk = page_walk_begin(page); page_walk_next(&walk); self->offset++) {
        if (!is_wanted(self, &walk)) {
            continue;
        }
        if ((pick->page.count != 0 && pick->records.size + walk.bytes.size > self->bytes_max) ||
            !pick_add(pick, &walk)) {
            return false;
        }
        if (pick->page.count == self->records_max) {
            self->offset++;
            return false;
        }
    }
    return true;
}

/* Let the table tell which records need no scan. Returns 0, or ERR_CORRUPT with the range. */
static int scan_narrow(struct scan *self, uint64_t *ret_corrupt_last)
{
    struct span key = buf_span(&self->search->key);
    struct range damaged = {0};
    uint64_t next = self->offset;
    if (key.size != 0) {
        uint64_t newest = key_table_get(self->table, key);
        if (last_keys_find_damage(self->stream, max_u64(newest, self->offset), &damaged)) {
            self->offset = damaged.first; /* a newer record may be there */
            *ret_corrupt_last = damaged.last;
            return ERR_CORRUPT;
        }
        next = newest >= self->offset ? newest : self->end;
        self->end = min_u64(next + 1, self->end);
    } else if (key_table_bytes(self->table) <= SMALL_TABLE_BYTES) {
        next = min_u64(key_table_lowest(self->table, self->offset), self->end);
        bool has_damage = last_keys_find_damage(self->stream, self->offset, &damaged);
        next = has_damage ? min_u64(next, damaged.first) : next;
    }
    self->offset = next;
    return 0;
}

int search_run(struct search *self, struct stream *stream, uint64_t *offset, uint32_t records_max,
               uint64_t bytes_max, struct pick *pick, uint64_t *ret_corrupt_last)
{
    struct scan scan = {self, stream, NULL, *offset, stream->next_offset, records_max, bytes_max};
    if (*offset < stream->first_offset || *offset >= stream->next_offset) {
        return ERR_OUT_OF_RANGE;
    }
    if (self->is_by_time) {
        return peaks_search(stream, self->wanted_ms, offset, pick, ret_corrupt_last);
    }
    int error = self->last_per_key ? last_keys_get(stream, &scan.table) : 0;
    if (error == 0 && self->last_per_key) {
        error = scan_narrow(&scan, ret_corrupt_last);
    }
    uint64_t begin = scan.offset;
    for (bool goes_on = true; error == 0 && goes_on && scan.offset < scan.end;) {
        struct stream_page page;
        uint32_t records = (uint32_t) min_u64(scan.end - scan.offset, UINT32_MAX);
        error = read_rate_scan(stream, scan.offset, records, STEP_BYTES, &page, ret_corrupt_last);
        if (error == 0) {
            self->scanned += page.batch.bytes.size;
            goes_on = scan_page(&scan, &page, pick) && !search_is_spent(self);
            stream_page_release(&page);
        }
    }
    *stream->logd->count.scanned += scan.offset - begin;
    if (error != 0 && scan.offset == begin) {
        /* After ERR_AGAIN the key may have a newer record, and this one may be removed. */
        *offset = error == ERR_CORRUPT ? begin : *offset;
        return error;
    }
    /* After an error, the next request begins there and gets it. */
    *offset = scan.offset == scan.end ? stream->next_offset : scan.offset;
    return pick_finish(pick);
}
