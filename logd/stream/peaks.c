/* peaks: see the header. A peak may be too high, which costs a search some time. It must never be
 * too low. */
#include "logd/stream/peaks.h"

#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"

enum {
    /* A peak covers so many bytes, and some more for each other peak. So their size and their
     * number grow like the square root of the stream's size. */
    PEAK_BYTES = 256 << 10,
    PEAK_MORE_BYTES = 1 << 10,
    SAVED_MAX = 256,
    STEP_BYTES = 1 << 20, /* that a search reads for one request */
};

struct growing { /* a peak that takes the next records, too */
    struct range peak;
    uint64_t bytes;
};

struct peaks {
    struct ranges *all; /* value: the time in ms */
    struct growing applied;
    struct growing searched;
};

static struct peaks *peaks_of(struct stream *stream)
{
    if (stream->peaks == NULL) {
        stream->peaks = MEM_NEW(struct peaks);
        stream->peaks->all = ranges_new();
    }
    return stream->peaks;
}

void peaks_destroy(struct peaks **self)
{
    if (*self != NULL) {
        ranges_destroy(&(*self)->all);
    }
    MEM_FREE(*self);
}

static void grow(struct stream *stream, struct growing *self, struct range more, uint64_t bytes)
{
    struct ranges *all = stream->peaks->all;
    if (self->bytes == 0 || more.first != self->peak.last + 1 ||
        self->bytes >= PEAK_BYTES + ranges_count(all) * PEAK_MORE_BYTES) {
        (void) ranges_clear_range(all, 0, stream->first_offset - 1); /* the count is not needed */
        *self = (struct growing){.peak = more};
    }
    self->peak.last = more.last;
    self->peak.value = max_u64(self->peak.value, more.value);
    self->bytes += bytes;
    ranges_set(all, self->peak.first, self->peak.last, self->peak.value);
}

/* The highest timestamp in a batch that was stored at `ts_us`. */
static uint64_t highest_ms(struct batch_measure measure, uint64_t ts_us)
{
    return max_u64(measure.event_ms, measure.has_untimed ? ts_us / 1000 : 0);
}

void peaks_add(struct stream *stream, const struct stored *batch, struct batch_measure measure)
{
    struct range more = {batch->base, batch->base + batch->count - 1,
                         highest_ms(measure, batch->ts_us)};
    grow(stream, &peaks_of(stream)->applied, more, batch_plain_bytes(batch->batch.bytes));
}

/* --- saving --- */

void peaks_write(const struct stream *stream, struct buf *state)
{
    const struct ranges *all = stream->peaks != NULL ? stream->peaks->all : NULL;
    uint64_t share = (stream->next_offset - stream->first_offset) / SAVED_MAX;
    struct range peak = {.last = stream->first_offset - 1};
    struct range next;
    while (all != NULL && ranges_find_from(all, peak.last + 1, &peak)) {
        while (peak.last - peak.first < share && ranges_find(all, peak.last + 1, &next)) {
            peak = (struct range){peak.first, next.last, max_u64(peak.value, next.value)};
        }
        VIEW_WRITE(state, stream_state,
                   WITH_MESSAGE(peaks, peak, WITH(first, peak.first), WITH(last, peak.last),
                                WITH(ms, peak.value)));
    }
}

void peaks_read(struct stream *stream, struct span state)
{
    peaks_destroy(&stream->peaks);
    struct view_list all = stream_state_view(state).peaks;
    for (struct span item; view_next_bytes(&all, &item);) {
        struct peak_view peak;
        int error = peak_view_read(item, &peak);
        if (error == 0 && peak.first <= peak.last && peak.last < stream->next_offset) {
            ranges_set(peaks_of(stream)->all, peak.first, peak.last,
                       peak.has_ms ? peak.ms : PEAKS_HIGHEST);
        }
    }
}

/* --- searching --- */

/* The first peak from `from` on that is high enough, or the first of the highest ones. A range
 * without a peak counts as higher than all. If there is none, `first` is 0. */
static struct range choose(struct stream *stream, uint64_t from, uint64_t end, uint64_t wanted_ms)
{
    struct range best = {0};
    for (struct range peak; from < end; from = peak.last + 1) {
        if (offset_set_find_from(removal_hidden(stream), from, &peak) && peak.first == from) {
            continue;
        }
        if (stream_is_corrupt(stream, from, &peak.last) && !stream_is_repairing(stream, from)) {
            continue;
        }
        if (!ranges_find_from(peaks_of(stream)->all, from, &peak)) {
            peak = (struct range){from, stream->next_offset - 1, PEAKS_HIGHEST};
        } else if (peak.first > from) {
            peak = (struct range){from, peak.first - 1, PEAKS_HIGHEST};
        }
        peak.first = from;
        peak.last = min_u64(peak.last, end - 1);
        if (peak.value >= wanted_ms) {
            return peak;
        }
        if (wanted_ms == PEAKS_HIGHEST && (best.first == 0 || peak.value > best.value)) {
            best = peak;
        }
    }
    return best;
}

uint64_t peaks_next_known(struct stream *stream, uint64_t wanted_ms, uint64_t end)
{
    struct range peak = choose(stream, stream->first_offset, end, wanted_ms);
    return peak.value != PEAKS_HIGHEST ? peak.first : 0;
}

/* Pick the first record that is late enough. If there is none, the page gets a lower peak. */
static void scan(struct stream *stream, const struct stream_page *page, uint64_t wanted_ms,
                 struct pick *pick)
{
    struct peaks *self = stream->peaks;
    struct range seen = {page->base_offset, page->base_offset + page->count - 1, 0};
    bool is_packed = batch_is_packed(page->batch.bytes); /* then all its records are too early */
    seen.value = is_packed ? batch_measure(page->batch.bytes).event_ms : 0;
    for (struct page_walk walk = page_walk_begin(page); !is_packed && page_walk_next(&walk);) {
        seen.value = max_u64(seen.value, highest_ms(batch_measure(walk.bytes), walk.ts_us));
        if (seen.value >= wanted_ms) {
            (void) pick_add(pick, &walk); /* cannot fail: it is empty */
            return;
        }
    }
    grow(stream, &self->searched, seen, batch_plain_bytes(page->batch.bytes));
    if (seen.last >= self->applied.peak.first) {
        self->applied.bytes = 0; /* or the next batch would undo this */
    }
    stream_mark_unsaved(stream, STREAM_UNSAVED_OFFSETS);
}

int peaks_search(struct stream *stream, uint64_t wanted_ms, uint64_t *offset, uint64_t end,
                 struct pick *pick, uint64_t *ret_corrupt_last)
{
    struct range peak = choose(stream, *offset, end, wanted_ms);
    uint64_t at = peak.first;
    int error = 0;
    wanted_ms = wanted_ms == PEAKS_HIGHEST ? peak.value : wanted_ms;
    for (uint64_t bytes = 0; at != 0 && at <= peak.last && bytes < STEP_BYTES;) {
        struct stream_page page;
        uint32_t records = (uint32_t) min_u64(peak.last - at + 1, UINT32_MAX);
        struct stream_ask ask = {.offset = at,
                                 .records_max = records,
                                 .bytes_max = STEP_BYTES,
                                 .is_scan = true,
                                 .packed_below_ms = wanted_ms};
        error = read_rate_read_as(stream, ask, &page, ret_corrupt_last);
        if (error != 0) {
            break;
        }
        scan(stream, &page, wanted_ms, pick);
        at = offset_set_skip(removal_hidden(stream), at + page.count);
        bytes += pick->page.count == 0 ? page.batch.bytes.size : STEP_BYTES;
        stream_page_release(&page);
    }
    *stream->logd->count.scanned += at - peak.first;
    if (error != 0 && at == peak.first &&
        (error != ERR_CORRUPT || !stream_is_corrupt(stream, at, ret_corrupt_last))) {
        return error;
    }
    *offset = peak.first == 0 || pick->page.count != 0 ? end : *offset;
    return pick_finish(pick);
}
