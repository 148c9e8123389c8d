/* search: see the header. Scans a limited number of bytes, so that other requests do not wait long.
 * Must never move past damaged records without reporting them, unless they cannot matter. */
#include "logd/readers/search.h"

#include "common/gateways/sought.h"
#include "logd/stream/body.h"
#include "logd/keys/key_search.h"
#include "logd/keys/selection.h"
#include "logd/readers/scanner.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/peaks.h"
#include "logd/stream/single_read.h"
#include "logd/stream/table.h"

enum {
    SCAN_BYTES = 4 << 20, /* for one request */
    STEP_BYTES = 1 << 20,
    SINGLE_BYTES = 1 << 10,       /* a record that is read alone counts so much more */
    UNPACED_BYTES_MAX = 16 << 10, /* of such a record */
    JUMP_BYTES = 32 << 10,        /* a read after a jump counts so much more */
    COUNT_BYTES = 16,             /* a record that is counted without reading it */
    INDEXED_BYTES = 2,            /* the same in the index of a table */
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
                            .last_before = read->last_per_key ? read->last_before : 0,
                            .only_counts = read->count_matches,
                            .is_uncommitted = read->uncommitted && !read->last_per_key,
                            .is_by_time = read->highest || reaches_ms != UINT64_MAX,
                            .wanted_ms = read->highest ? PEAKS_HIGHEST : reaches_ms};
    if (self->is_by_time && (read->filter.size != 0 || read->key.size != 0 || self->last_per_key ||
                             self->only_counts)) {
        return "not with a search by time";
    }
    if (read->has_sought) {
        struct sought sought = sought_read(read->sought);
        if (self->is_by_time || self->only_counts || sought_problem(&sought) != NULL) {
            return "`sought` needs a value, and does not go with a count or a search by time";
        }
        buf_set(&self->sought, read->sought);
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
    buf_release(&self->sought);
    scan_order_destroy(&self->order);
}

bool search_is_set(const struct search *self)
{
    return self->filter != NULL || self->key.size != 0 || self->last_per_key || self->is_by_time ||
           self->only_counts || self->last_before != 0 || self->sought.size != 0;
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
    const struct selection *chosen; /* NULL: all records */
    const struct key_index *index;  /* NULL: the stream has none */
    uint64_t offset;
    uint64_t end; /* no record from here on is wanted */
    uint32_t records_max;
    uint64_t bytes_max;
    const struct sought *sought; /* NULL: none */
};

static uint64_t newest_of(const struct scan *self, struct span key)
{
    const struct key_record *record = key_index_newest(self->index, table_hash(self->stream, key));
    return record != NULL ? record->offset : 0;
}

/* In a table: does this record count as the last one of its key? */
static bool is_last(const struct scan *self, const struct key_record *record)
{
    bool has_end = !record->is_newest && self->search->last_before != 0;
    const struct key_record *newer = has_end ? key_index_newer(self->index, record) : NULL;
    return record->is_newest || (newer != NULL && newer->offset >= self->end);
}

static bool is_last_at(const struct scan *self, uint64_t offset)
{
    const struct key_record *record = key_index_at(self->index, offset);
    return record != NULL && record->offset == offset && is_last(self, record);
}

/* Can only the newest record of one key match? */
static bool wants_newest(const struct search *self)
{
    return self->last_per_key && self->key.size != 0 && self->last_before == 0;
}

static bool is_wanted(const struct scan *self, const struct page_walk *record)
{
    const struct search *search = self->search;
    return (self->chosen == NULL || selection_has(self->chosen, record->offset)) &&
           (search->key.size == 0 || span_equal(record->key, buf_span(&search->key))) &&
           key_filter_matches(search->filter, record->key) &&
           (self->sought == NULL || sought_is_record(self->sought, record->bytes)) &&
           (!search->last_per_key || self->index == NULL ||
            newest_of(self, record->key) == record->offset ||
            (search->last_before != 0 && is_last_at(self, record->offset)));
}

/* Count the record, and move past it. Returns false if that is enough. */
static bool count_match(struct scan *self, uint64_t offset)
{
    struct search *search = self->search;
    search->first_match = search->matches++ == 0 ? offset : search->first_match;
    search->last_match = offset;
    self->offset = offset + 1;
    if (search->found != NULL) {
        offset_set_add(search->found, offset, offset);
    }
    return search->found == NULL || --self->records_max != 0;
}

/* Move past a page that has no sought record, without a look at each of its records. If the page is
 * too new, move to the end. Returns false if the page's records must be compared. */
static bool passes_page(struct scan *self, const struct stream_page *page)
{
    struct page_walk first = page_walk_begin(page);
    uint64_t before_us = self->sought->asked.before_us;
    if (before_us != 0 && page_walk_next(&first) && first.ts_us >= before_us) {
        self->offset = self->end;
        return true;
    }
    if (sought_may_be_in(self->sought, page->batch.bytes)) {
        return false;
    }
    self->search->compared += page->count;
    self->offset = page->base_offset + page->count;
    return true;
}

/* Move to the record, and past it if the pick takes it. Returns false if the pick is full. */
static bool pick_match(struct scan *self, const struct page_walk *record, struct pick *pick)
{
    self->offset = record->offset;
    if ((pick->page.count != 0 && pick->records.size + record->bytes.size > self->bytes_max) ||
        !pick_add(pick, record)) {
        return false;
    }
    self->offset++;
    return pick->page.count != self->records_max;
}

/* Returns false if the pick is full. */
static bool scan_page(struct scan *self, const struct stream_page *page, struct pick *pick)
{
    if (self->sought != NULL && passes_page(self, page)) {
        return self->offset != self->end;
    }
    for (struct page_walk walk = page_walk_begin(page); page_walk_next(&walk);) {
        self->search->compared += self->sought != NULL;
        if (!is_wanted(self, &walk)) {
            continue;
        }
        if (self->search->only_counts) {
            if (!count_match(self, walk.offset)) {
                return false;
            }
            continue;
        }
        if (!pick_match(self, &walk, pick)) {
            return false;
        }
    }
    self->offset = page->base_offset + page->count;
    return true;
}

/* Let the summaries choose among the records from the offset on. */
static int scan_select(struct scan *self, uint64_t *ret_corrupt_last)
{
    struct search *search = self->search;
    bool needs_last = search->last_per_key && self->index == NULL;
    struct key_query query = {.key = buf_span(&search->key),
                              .filter = search->filter,
                              .only_last = needs_last,
                              .fills_gaps = true,
                              .before = needs_last && search->last_before != 0 ? self->end : 0,
                              .is_census = search->only_counts && search->filter == NULL};
    if (wants_newest(search)) {
        query = (struct key_query){0}; /* scan_narrow has left one record */
    }
    int error = selection_get(self->stream, &query, self->offset, &self->chosen, ret_corrupt_last);
    search->scanned += query.work;
    return error;
}

/* Count all chosen records from the offset on, and move past the selection. */
static void count_selection(struct scan *self)
{
    struct search *search = self->search;
    uint64_t end = min_u64(self->chosen->end, self->end);
    struct selection_count count = selection_count(self->chosen, self->offset, end);
    search->first_match = search->matches == 0 ? count.first : search->first_match;
    search->last_match = count.last;
    search->matches += count.records;
    search->scanned += count.work;
    self->offset = end;
}

/* Count the chosen record at the offset without reading it, and later ones if they need no check.
 * Returns false if that is enough. */
static bool count_chosen(struct scan *self)
{
    bool checks_index = self->search->last_per_key && self->index != NULL;
    if (!checks_index && self->search->found == NULL) {
        count_selection(self);
        return true;
    }
    uint64_t offset = self->offset++;
    self->search->scanned += COUNT_BYTES;
    if (checks_index && !is_last_at(self, offset)) {
        return true;
    }
    return count_match(self, offset);
}

static int scan_pages(struct scan *self, struct pick *pick, uint64_t *ret_corrupt_last)
{
    struct search *search = self->search;
    const struct offset_set *hidden = removal_hidden(self->stream);
    for (bool goes_on = true;; goes_on = goes_on && !search_is_spent(search)) {
        struct stream_page page;
        self->offset = min_u64(offset_set_skip(hidden, self->offset), self->end);
        if (!goes_on || self->offset == self->end) {
            return 0;
        }
        bool has =
            self->chosen != NULL && !self->chosen->is_all && self->offset < self->chosen->end;
        int error = has ? 0 : scan_select(self, ret_corrupt_last);
        if (error != 0) {
            return error;
        }
        uint64_t from = self->offset;
        self->offset = selection_next(self->chosen, from);
        if (self->offset >= min_u64(self->chosen->end, self->end)) {
            continue;
        }
        if (search->only_counts && self->chosen->is_exact) {
            goes_on = count_chosen(self);
            continue;
        }
        uint64_t end = min_u64(selection_read_end(self->chosen, self->offset), self->end);
        struct stream_ask ask = {.offset = self->offset,
                                 .records_max = (uint32_t) min_u64(end - self->offset, UINT32_MAX),
                                 .bytes_max = STEP_BYTES,
                                 .is_scan = true};
        error = read_rate_read_as(self->stream, ask, &page, ret_corrupt_last);
        if (error != 0) {
            return error;
        }
        search->scanned += page.work + (self->offset != from ? JUMP_BYTES : 0);
        goes_on = scan_page(self, &page, pick);
        stream_page_release(&page);
    }
}

/* Take the scanner's matches that are still kept, and move past the searched records. */
static void take_result(struct scan *self, const struct scan_result *result, struct pick *pick)
{
    const struct scan_find *finds = (const void *) result->finds.data;
    uint64_t first = self->offset;
    size_t at = 0;
    bool has_room = true;
    for (size_t i = 0; has_room && i < result->finds.size / sizeof(*finds); at += finds[i++].size) {
        struct page_walk record = {.offset = finds[i].offset, .ts_us = finds[i].ts_us};
        if (finds[i].blanks == 0 && record.offset >= first &&
            !offset_set_has(removal_hidden(self->stream), record.offset)) {
            record.bytes = span_make(result->records.data + at, finds[i].size);
            has_room = pick_match(self, &record, pick);
        }
    }
    self->offset = has_room ? max_u64(result->next, first) : self->offset;
    self->search->compared += removal_kept(self->stream, first, self->offset);
    self->search->scanned += result->bytes;
    self->offset = has_room && result->is_too_new ? self->end : self->offset;
    self->offset = min_u64(offset_set_skip(removal_hidden(self->stream), self->offset), self->end);
}

/* Like scan_pages, but the scanner's thread does the work for a trace, if it can. */
static int scan_records(struct scan *self, struct pick *pick, uint64_t *ret_corrupt_last)
{
    struct search *search = self->search;
    if (self->sought == NULL || search->filter != NULL || search->key.size != 0 ||
        search->last_per_key) {
        return scan_pages(self, pick, ret_corrupt_last);
    }
    struct scan_ask ask = {buf_span(&search->sought), self->offset, self->end, self->records_max};
    const struct scan_result *result = NULL;
    int error = scanner_search(self->stream, ask, &search->order, &result);
    if (error == 0) {
        take_result(self, result, pick);
        scan_order_destroy(&search->order);
    }
    return error == ERR_UNSUPPORTED ? scan_pages(self, pick, ret_corrupt_last) : error;
}

/* A trace that the scanner has declined may have waited long for that, and its next request would
 * wait again. So the request stays while the loop reads its records in small turns. */
static bool awaits_turn(const struct scan *self, const struct pick *pick)
{
    return self->search->order != NULL && pick->page.count == 0 &&
           list_is_linked(&self->stream->read_rate_link) &&
           !stream_is_evicted(self->stream, self->offset);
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
    for (bool goes_on = true; record != NULL && record->offset < self->end;
         record = (key.size != 0 ? key_index_newer : key_index_next)(self->index, record)) {
        struct stream_page page __attribute__((uninitialized)); /* saves clearing 8 KiB */
        self->offset = record->offset;
        if (!goes_on) {
            return 0;
        }
        if (search->only_counts) {
            search->scanned += INDEXED_BYTES;
            goes_on = !search_is_spent(search);
            if ((!search->last_per_key || is_last(self, record)) &&
                !count_match(self, record->offset)) {
                return 0;
            }
            continue;
        }
        int error =
            key_record_bytes(record) <= UNPACED_BYTES_MAX
                ? single_read(self->stream, record->offset, &page, ret_corrupt_last)
                : read_rate_read(self->stream, record->offset, 1, 1, &page, ret_corrupt_last);
        if (error != 0) {
            return error;
        }
        search->scanned += max_u64(key_record_bytes(record), page.work) + SINGLE_BYTES;
        goes_on = scan_page(self, &page, pick) && !search_is_spent(search);
        stream_page_release(&page);
        if (self->offset == record->offset) {
            return 0; /* the pick has no room for it */
        }
    }
    self->offset = self->end;
    return 0;
}

/* Leave only the key's newest record to scan. Errors as key_search_newest. */
static int scan_narrow(struct scan *self, uint64_t *ret_corrupt_last)
{
    struct span key = buf_span(&self->search->key);
    struct range damaged = {0};
    uint64_t newest = self->index != NULL ? newest_of(self, key) : 0;
    int error = 0;
    if (self->index == NULL) {
        error = key_search_newest(self->stream, key, self->offset, &newest, &damaged);
    } else if (table_find_damage(self->stream, max_u64(newest, self->offset), &damaged)) {
        error = ERR_CORRUPT;
    }
    if (error == ERR_CORRUPT) {
        self->offset = damaged.first; /* a newer record may be there */
        *ret_corrupt_last = damaged.last;
    } else if (error == 0) {
        self->offset = newest >= self->offset ? newest : self->end;
        self->end = min_u64(self->offset + 1, self->end);
    }
    return error;
}

static bool counts_all(const struct search *self)
{
    return self->only_counts && self->matches == 0 && self->filter == NULL && self->key.size == 0 &&
           !self->last_per_key && self->found == NULL;
}

int search_run(struct search *self, struct stream *stream, uint64_t *offset, uint32_t records_max,
               uint64_t bytes_max, struct pick *pick, uint64_t *ret_corrupt_last)
{
    uint64_t end = min_u64(search_end(self, stream), self->before != 0 ? self->before : UINT64_MAX);
    if (self->last_before != 0) {
        self->last_per_key = *offset < self->last_before;
        end = self->last_per_key ? min_u64(end, self->last_before) : end;
    }
    struct scan scan = {self, stream, NULL, NULL, *offset, end, records_max, bytes_max, NULL};
    struct sought sought;
    if (self->sought.size != 0) {
        sought = sought_read(buf_span(&self->sought));
        scan.sought = &sought;
    }
    if (*offset < stream->first_offset || *offset >= end) {
        return ERR_OUT_OF_RANGE;
    }
    if (self->is_by_time) {
        return peaks_search(stream, self->wanted_ms, offset, end, pick, ret_corrupt_last);
    }
    int error = stream->spec.table ? table_get(stream, &scan.index) : 0;
    if (error == 0 && counts_all(self) && !table_has_displaced(stream, *offset)) {
        self->first_match = offset_set_skip(removal_hidden(stream), *offset);
        self->matches = removal_kept(stream, *offset, end);
        *offset = end;
        return pick_finish(pick);
    }
    if (error == ERR_QUOTA && !self->last_per_key) {
        error = 0; /* so the records of a table that is too large can still be removed */
    }
    if (error == 0 && wants_newest(self)) {
        error = scan_narrow(&scan, ret_corrupt_last);
    }
    uint64_t begin = scan.offset;
    if (error == 0 && can_jump(&scan)) {
        error = scan_index(&scan, pick, ret_corrupt_last);
        begin = pick->page.count == 0 ? scan.offset : begin;
    } else if (error == 0) {
        begin = offset_set_skip(removal_hidden(stream), begin);
        error = scan_records(&scan, pick, ret_corrupt_last);
        *stream->logd->count.scanned += scan.offset - min_u64(begin, scan.offset);
        bool has_found = pick->page.count != 0 || self->matches != 0;
        begin = error == ERR_CORRUPT && self->last_per_key && !has_found ? scan.offset : begin;
    }
    if (error == ERR_AGAIN && awaits_turn(&scan, pick)) {
        *offset = scan.offset;
        return error;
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
