/* search: see the header. Scans a limited number of bytes, so that other requests do not wait long.
 * Must never move past damaged records without reporting them, unless they cannot matter. */
#include "logd/readers/search.h"

#include "logd/stream/body.h"
#include "logd/keys/last_keys.h"
#include "logd/stream/read_rate.h"
#include "logd/readers/peaks.h"
#include "logd/stream/single_read.h"
#include "logd/stream/table.h"

enum {
    SCAN_BYTES = 4 << 20, /* for one request */
    STEP_BYTES = 1 << 20,
    SINGLE_BYTES = 1 << 10,       /* a record that is read alone counts so much more */
    UNPACED_BYTES_MAX = 16 << 10, /* of such a record */
    SMALL_TABLE_BYTES = 2 << 20,  /* is read faster than SCAN_BYTES of records */
};

/* Does the filter match only the key with the same text? */
static bool is_one_key(struct span filter)
{
    bool is_plain = filter.size != 0;
    for (size_t i = 0; i < filter.size && is_plain; i++) {
        is_plain = strchr("*#, ", filter.data[i]) == NULL;
    }
    return is_plain;
}

const char *search_init(struct search *self, const struct read_view *read)
{
    uint64_t reaches_ms = read->has_reaches_ms ? read->reaches_ms : UINT64_MAX;
    *self = (struct search){.last_per_key = read->last_per_key,
                            .only_counts = read->count_matches,
                            .is_uncommitted = read->uncommitted && !read->last_per_key,
                            .is_by_time = read->highest || reaches_ms != UINT64_MAX,
                            .wanted_ms = read->highest ? PEAKS_HIGHEST : reaches_ms};
    if (self->is_by_time && (read->filter.size != 0 || read->key.size != 0 || self->last_per_key ||
                             self->only_counts)) {
        return "not with a search by time";
    }
    const char *problem = read->key.size > KEY_READ_SIZE_MAX ? "the key is longer than 4,096 bytes"
                                                             : key_filter_check(read->filter);
    if (problem == NULL && read->key.size == 0 && is_one_key(read->filter)) {
        buf_append(&self->key, read->filter);
    } else if (problem == NULL) {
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
    return self->filter != NULL || self->key.size != 0 || self->last_per_key || self->is_by_time ||
           self->only_counts;
}

uint64_t search_end(const struct search *self, const struct stream *stream)
{
    return self->is_uncommitted ? stream->next_offset : stream_stable_offset(stream);
}

bool search_is_spent(const struct search *self)
{
    return self->scanned >= SCAN_BYTES;
}

/* One call of search_run. */
struct scan {
    struct search *search;
    struct stream *stream;
    const struct key_table *table; /* NULL: without last_per_key, or with an index */
    const struct key_index *index; /* NULL: the stream has none */
    uint64_t offset;
    uint64_t end; /* no record from here on is wanted */
    uint32_t records_max;
    uint64_t bytes_max;
};

static uint64_t newest_of(const struct scan *self, struct span key)
{
    if (self->index == NULL) {
        return key_table_get(self->table, key);
    }
    /* A count tells what a group will get, and that includes overdue records. */
    const struct key_record *record =
        (self->search->only_counts ? key_index_newest
                                   : key_index_current)(self->index, table_hash(self->stream, key));
    return record != NULL ? record->offset : 0;
}

static bool is_wanted(const struct scan *self, const struct page_walk *record)
{
    const struct search *search = self->search;
    return (search->key.size == 0 || span_equal(record->key, buf_span(&search->key))) &&
           key_filter_matches(search->filter, record->key) &&
           (!search->last_per_key || newest_of(self, record->key) == record->offset);
}

static void count_match(struct search *self, uint64_t offset)
{
    self->first_match = self->matches++ == 0 ? offset : self->first_match;
}

/* Returns false if the pick is full. */
static bool scan_page(struct scan *self, const struct stream_page *page, struct pick *pick)
{
    for (struct page_walk walk = page_walk_begin(page); page_walk_next(&walk);) {
        if (!is_wanted(self, &walk)) {
            continue;
        }
        if (self->search->only_counts) {
            count_match(self->search, walk.offset);
            continue;
        }
        self->offset = walk.offset;
        if ((pick->page.count != 0 && pick->records.size + walk.bytes.size > self->bytes_max) ||
            !pick_add(pick, &walk)) {
            return false;
        }
        if (pick->page.count == self->records_max) {
            self->offset++;
            return false;
        }
    }
    self->offset = page->base_offset + page->count;
    return true;
}

static int scan_pages(struct scan *self, struct pick *pick, uint64_t *ret_corrupt_last)
{
    const struct offset_set *hidden = removal_hidden(self->stream);
    for (bool goes_on = true;;) {
        struct stream_page page;
        self->offset = min_u64(offset_set_skip(hidden, self->offset), self->end);
        if (!goes_on || self->offset == self->end) {
            return 0;
        }
        uint32_t records = (uint32_t) min_u64(self->end - self->offset, UINT32_MAX);
        int error = read_rate_scan(self->stream, self->offset, records, STEP_BYTES, &page,
                                   ret_corrupt_last);
        if (error != 0) {
            return error;
        }
        self->search->scanned += page.batch.bytes.size;
        goes_on = scan_page(self, &page, pick) && !search_is_spent(self->search);
        stream_page_release(&page);
    }
}

/* Does the index alone know which records match? */
static bool can_jump(const struct scan *self)
{
    const struct search *search = self->search;
    struct range damaged;
    return self->index != NULL && search->filter == NULL &&
           (search->key.size != 0 || search->only_counts) &&
           !table_find_damage(self->stream, self->offset, &damaged) &&
           (search->last_per_key || !table_has_displaced(self->stream, self->offset));
}

static int scan_index(struct scan *self, struct pick *pick, uint64_t *ret_corrupt_last)
{
    struct search *search = self->search;
    struct span key = buf_span(&search->key);
    const struct key_record *record =
        key.size != 0 ? key_index_from(self->index, table_hash(self->stream, key), self->offset)
                      : key_index_at(self->index, self->offset);
    for (bool goes_on = true; record != NULL;
         record = (key.size != 0 ? key_index_newer : key_index_next)(self->index, record)) {
        struct stream_page page;
        self->offset = record->offset;
        if (search->only_counts) {
            if (record->is_newest || !search->last_per_key) {
                count_match(search, record->offset);
            }
            continue;
        }
        if (!goes_on) {
            return 0;
        }
        int error =
            key_record_bytes(record) <= UNPACED_BYTES_MAX
                ? single_read(self->stream, record->offset, &page, ret_corrupt_last)
                : read_rate_read(self->stream, record->offset, 1, 1, &page, ret_corrupt_last);
        if (error != 0) {
            return error;
        }
        search->scanned += key_record_bytes(record) + SINGLE_BYTES;
        goes_on = scan_page(self, &page, pick) && !search_is_spent(search);
        stream_page_release(&page);
        if (self->offset == record->offset) {
            return 0; /* the pick has no room for it */
        }
    }
    self->offset = self->end;
    return 0;
}

/* Let the table tell which records need no scan. Returns 0, or ERR_CORRUPT with the range. */
static int scan_narrow(struct scan *self, uint64_t *ret_corrupt_last)
{
    struct span key = buf_span(&self->search->key);
    struct range damaged = {0};
    uint64_t next = self->offset;
    if (key.size != 0) {
        uint64_t newest = newest_of(self, key);
        if ((self->index != NULL ? table_find_damage : last_keys_find_damage)(
                self->stream, max_u64(newest, self->offset), &damaged)) {
            self->offset = damaged.first; /* a newer record may be there */
            *ret_corrupt_last = damaged.last;
            return ERR_CORRUPT;
        }
        next = newest >= self->offset ? newest : self->end;
        self->end = min_u64(next + 1, self->end);
    } else if (self->table != NULL && key_table_bytes(self->table) <= SMALL_TABLE_BYTES) {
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
    uint64_t end = search_end(self, stream);
    struct scan scan = {self, stream, NULL, NULL, *offset, end, records_max, bytes_max};
    if (*offset < stream->first_offset || *offset >= end) {
        return ERR_OUT_OF_RANGE;
    }
    if (self->is_by_time) {
        return peaks_search(stream, self->wanted_ms, offset, end, pick, ret_corrupt_last);
    }
    int error = stream->spec.table   ? table_get(stream, &scan.index)
                : self->last_per_key ? last_keys_get(stream, buf_span(&self->key), &scan.table)
                                     : 0;
    if (error == ERR_QUOTA && !self->last_per_key) {
        error = 0; /* so the records of a table that is too large can still be removed */
    }
    if (error == 0 && self->last_per_key) {
        error = scan_narrow(&scan, ret_corrupt_last);
    }
    uint64_t begin = scan.offset;
    if (error == 0 && can_jump(&scan)) {
        error = scan_index(&scan, pick, ret_corrupt_last);
        begin = pick->page.count == 0 ? scan.offset : begin;
    } else if (error == 0) {
        begin = offset_set_skip(removal_hidden(stream), begin);
        error = scan_pages(&scan, pick, ret_corrupt_last);
        *stream->logd->count.scanned += scan.offset - min_u64(begin, scan.offset);
    }
    if (error != 0 && scan.offset == begin) {
        /* After ERR_AGAIN the key may have a newer record, and this one may be removed. */
        *offset = error == ERR_CORRUPT ? begin : *offset;
        return error;
    }
    /* After an error, the next request begins there and gets it. */
    *offset = scan.offset == scan.end ? end : scan.offset;
    return pick_finish(pick);
}
