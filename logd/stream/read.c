/* read: reads pages of committed records: from the tail in memory, else from the journal or a chunk
 * through the cold cache. Owns nothing between calls. Never returns a record that is uncommitted or
 * damaged; the damaged range is reported exactly. */

#include "common/base/search.h"
#include "logd/chunk/chunks.h"
#include "logd/records/unpacked.h"
#include "logd/stream/body.h"
#include "logd/stream/single_read.h"
#include "logd/stream/wants.h"

enum {
    /* a stored batch of at least this size is returned without a copy; smaller ones are joined */
    READ_WHOLE_BYTES = 64 << 10,
    SCAN_WHOLE_BYTES = 16 << 10,
    READ_PARTS_MAX = 512, /* stored batches joined into one page */
    SPARSE_READS_MAX = 8, /* after so many reads from the disk, a page ends at a removed record */
};

void stream_page_release(struct stream_page *page)
{
    slice_release(&page->batch);
    memset(page, 0, offsetof(struct stream_page, times)); /* the times take 8 KiB */
}

void stream_page_append_times(const struct stream_page *page, struct buf *out, uint32_t number)
{
    for (uint32_t i = 0; i < page->time_count; i++) {
        size_t mark = pb_begin(out, number);
        VIEW_WRITE(out, time_mark, WITH(after, page->times[i].after),
                   WITH(ts_us, page->times[i].ts_us));
        pb_end(out, mark);
    }
}

/* Returns the batch of the run that contains the offset, or NULL if it is damaged. */
static const struct stored *run_find(const struct cold_run *run, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, run->count, run->items[at].base + run->items[at].count <= offset);
    return at < run->count && run->items[at].base <= offset ? &run->items[at] : NULL;
}

/* The name of the file, if it is a chunk. */
static const char *place_of_damage(const struct stream *self, const struct cold_run *run)
{
    const struct chunk_place *place = chunks_find(self->logd->chunks, &self->id, run->first);
    return run->in_chunk && place != NULL ? chunks_file_name(place) : "read from the disk";
}

/* The run lacks these records. Mark them as damaged, unless there is another copy. Of the record at
 * `offset` there is none that can be read: cold_get has looked for it. */
static void note_gap(struct stream *self, const struct cold_run *run, uint64_t offset,
                     uint64_t first, uint64_t end)
{
    if (!run->in_chunk) {
        uint64_t other = chunks_covered(self->logd->chunks, &self->id, first);
        first = first <= offset && offset < end && offset < other ? offset : other;
    }
    for (struct range lacks; (lacks = shipped_lacks(&self->shipped, first)).first < end;
         first = lacks.last + 1) {
        lacks.last = lacks.last < end ? lacks.last : end - 1;
        stream_note_corrupt(self, lacks.first, lacks.last, place_of_damage(self, run));
    }
}

static void stream_note_damage(struct stream *self, const struct cold_run *run, uint64_t offset)
{
    uint64_t next = run->first;
    for (size_t i = 0; i < run->count; i++) {
        if (run->items[i].base > next) {
            note_gap(self, run, offset, next, run->items[i].base);
        }
        next = run->items[i].base + run->items[i].count;
    }
    if (next < run->end) {
        note_gap(self, run, offset, next, run->end);
    }
}

struct cold_stream stream_places(const struct stream *self)
{
    return (struct cold_stream){self->log_group, &self->id, &self->extents, self->shipped.end,
                                false};
}

/* May other replicas have its records? New ones that still copy them have none. */
static bool has_others(const struct stream *self)
{
    struct raft_members members;
    if (self->replica == NULL || !replica_is_member(self->replica)) {
        return false;
    }
    (void) replica_members(self->replica, &members); /* they may be about to change */
    bool has = members.count == 0;                   /* not known yet */
    for (unsigned i = 0; i < members.count && !has; i++) {
        has = (members.member[i].set & RAFT_VOTER) != 0 &&
              !raft_id_equal(members.member[i].id, replica_id(self->replica));
    }
    return has;
}

/* Does a record that the disk cannot read count as damaged? At once, if other replicas may have it;
 * otherwise only after the disk has failed for options.unread_ms. */
static bool is_unreadable(struct stream *self, uint64_t offset)
{
    struct stream_unread *unread = &self->unread;
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    uint64_t wait_ms = self->logd->options.unread_ms;
    if (has_others(self)) {
        return true;
    }
    if (unread->offset == 0 || now_ms - unread->last_ms > wait_ms) {
        *unread = (struct stream_unread){.offset = offset, .since_ms = now_ms};
    } else if (unread->offset != offset) {
        return false; /* wait until the other record is read, or counts as damaged */
    }
    unread->last_ms = now_ms;
    bool is_over = now_ms - unread->since_ms >= wait_ms;
    unread->offset = is_over ? 0 : offset; /* then the next record can be tried */
    return is_over;
}

/* `stored_below`: as in struct cold_stream */
static int read_run(struct stream *self, uint64_t offset, uint64_t stored_below,
                    struct cold_run *ret_run)
{
    struct logd *logd = self->logd;
    struct cold_stream places = stream_places(self);
    places.stored_below = stored_below;
    int error = cold_get(logd->cold, &places, offset, ret_run);
    if (error == ERR_IO && is_unreadable(self, offset)) {
        places.skips_unreadable = true;
        error = cold_get(logd->cold, &places, offset, ret_run);
    }
    if (error == ERR_NOT_FOUND) { /* see recovery_note_holes */
        uint64_t end = cold_next(logd->chunks, &places, offset, self->next_offset);
        *ret_run = (struct cold_run){.first = offset, .end = end, .damaged = true};
        error = 0;
    }
    return error;
}

/* Where the damage at `first` ends: what can be read is not lost. */
static uint64_t damage_end(const struct cold_run *run, uint64_t first, uint64_t end)
{
    end = run->end < end ? run->end : end;
    for (size_t i = 0; i < run->count; i++) {
        bool follows = run->items[i].base + run->items[i].count > first && run->items[i].base < end;
        end = follows ? run->items[i].base : end;
    }
    return end;
}

/* May records have been removed without this replica knowing it yet? */
static bool may_lack_removals(const struct stream *self)
{
    return self->replica == NULL ||
           (self->follows && (replica_leader(self->replica).node == 0 ||
                              self->applied_index < replica_last_index(self->replica)));
}

/* A blank for records that are not removed is damage. Keep only the part of the run that has the
 * offset, and no such blank. Returns 0 or ERR_AGAIN. */
static int check_blanks(struct stream *self, uint64_t offset, struct cold_run *run)
{
    const struct cold_run whole = *run;
    for (const struct stored *item = whole.items; item < whole.items + whole.count; item++) {
        uint64_t end = item->base + item->count;
        if (item->batch.bytes.size != 0 || stream_has_removed(self, item->base, end)) {
            continue;
        }
        if (end <= offset) {
            run->first = end;
            run->count -= (size_t) (item + 1 - run->items);
            run->items = item + 1;
            continue;
        }
        run->count = (size_t) (item - run->items);
        run->end = item->base > offset ? item->base : end;
        if (item->base <= offset && !stream_has_removed(self, offset, offset + 1)) {
            if (may_lack_removals(self)) {
                return ERR_AGAIN;
            }
            stream_note_corrupt(self, offset, min_u64(end, self->next_offset) - 1,
                                "a chunk has a blank in their place");
        }
        return 0;
    }
    if (run->count == whole.count) {
        cold_trust_blanks(self->logd->cold);
    }
    return 0;
}

/* This disk should have the uploaded record, but cannot read it. Let all of its place be written
 * again (ship/recall.h), so that the damaged file can go. */
static void want_mend(struct stream *self, uint64_t offset)
{
    const struct chunks *chunks = self->logd->chunks;
    const struct chunk_place *place = chunks_find(chunks, &self->id, offset);
    const struct extent *extent = cold_extent(&self->extents, offset);
    struct cold_stream places = stream_places(self);
    uint64_t end = shipped_lacks(&self->shipped, offset).first;
    uint64_t first = offset;
    struct range known;
    if (self->ship.damaged != NULL && ranges_find(self->ship.damaged, offset, &known)) {
        return;
    }
    if (place != NULL && place->first <= offset) {
        first = place->first;
        end = min_u64(end, place->last + 1);
    } else if (extent != NULL) {
        end = min_u64(end, extent->base + extent->records);
    } else {
        end = cold_next(chunks, &places, offset, end);
    }
    self->ship.damaged = self->ship.damaged != NULL ? self->ship.damaged : ranges_new();
    ranges_set(self->ship.damaged, first, max_u64(offset, end - 1), 0);
    stream_mark_unsaved(self, STREAM_UNSAVED_OFFSETS); /* see rereader_save */
    log_error("stored records are damaged",
              "log_group=%" PRIu64 " offset=%" PRIu64
              " action=\"they are read from the object store\"",
              self->log_group, offset);
}

int stream_read_run(struct stream *self, uint64_t offset, struct cold_run *ret_run)
{
    struct logd *logd = self->logd;
    bool is_stored = shipped_lacks(&self->shipped, offset).first != offset;
    int error = read_run(self, offset, is_stored ? self->shipped.end : 0, ret_run);
    uint64_t kept = offset_set_skip(&self->removal.removed, offset);
    if (error == ERR_AGAIN && kept > offset) { /* their object may be deleted */
        *ret_run =
            cold_blank(logd->cold, offset, is_stored ? min_u64(kept, self->shipped.end) : kept);
        return 0;
    }
    bool is_new = error == ERR_AGAIN && wants_add(logd, self, offset);
    if (error == ERR_AGAIN && !chunks_is_evicted(logd->chunks, &self->id, offset)) {
        want_mend(self, offset);
        if (is_new && has_others(self) && read_run(self, offset, 0, ret_run) == 0 &&
            ret_run->damaged && run_find(ret_run, offset) == NULL) {
            /* the disk gets them again from another replica */
            stream_note_corrupt(self, offset, damage_end(ret_run, offset, self->shipped.end) - 1,
                                place_of_damage(self, ret_run));
        }
    }
    if (error != 0) {
        return error;
    }
    if (ret_run->fresh) {
        (*logd->count.cold_reads)++;
    }
    if (ret_run->damaged) {
        stream_note_damage(self, ret_run, offset);
    }
    error = ret_run->has_new_blanks ? check_blanks(self, offset, ret_run) : 0;
    if (kept > offset && run_find(ret_run, offset) == NULL) {
        *ret_run = cold_blank(logd->cold, offset, damage_end(ret_run, offset, kept));
    }
    return error;
}

void stream_note_missing(struct stream *self, uint64_t first, uint64_t end)
{
    const struct chunk_place *place;
    struct cold_run run;
    int error = read_run(self, first, 0, &run);
    if (error == ERR_AGAIN && has_others(self)) { /* others may not have evicted them yet */
        place = chunks_find(self->logd->chunks, &self->id, first);
        stream_mark_corrupt(self, first, place->last < end ? place->last : end - 1);
    }
    if (error != 0) {
        return;
    }
    end = damage_end(&run, first, end);
    if (first < end) {
        stream_note_corrupt(self, first, end - 1, "missing in the object store, too");
    }
}

/* Find the stored batch that contains the offset; valid until the next call. Returns 0, ERR_CORRUPT
 * with the last damaged offset, ERR_AGAIN, ERR_IO or ERR_NO_MEMORY. */
static int stream_find_stored(struct stream *self, uint64_t offset,
                              const struct stored **ret_stored, uint64_t *ret_corrupt_last)
{
    const struct stored *stored = tail_find(&self->tail, offset);
    if (stored != NULL) {
        (*self->logd->count.tail_hits)++;
        *ret_stored = stored;
        return 0;
    }
    if (stream_is_corrupt(self, offset, ret_corrupt_last)) {
        return stream_is_repairing(self, offset) ? ERR_AGAIN : ERR_CORRUPT;
    }
    struct cold_run run;
    int error = stream_read_run(self, offset, &run);
    if (error != 0) {
        return error;
    }
    stored = run_find(&run, offset);
    if (stored == NULL) {
        INVARIANT(stream_is_corrupt(self, offset, ret_corrupt_last));
        return stream_is_repairing(self, offset) ? ERR_AGAIN : ERR_CORRUPT;
    }
    *ret_stored = stored;
    return 0;
}

/* --- building a page --- */

struct page_parts {
    struct slice slices[READ_PARTS_MAX];
    uint32_t count;
    uint64_t bytes;
};

static bool page_add_time(struct stream_page *page, uint32_t blanks, uint64_t ts_us)
{
    if (blanks == 0 && page->time_count > 0 && page->times[page->time_count - 1].ts_us == ts_us) {
        return true;
    }
    if (page->time_count == STREAM_PAGE_TIMES_MAX) {
        return false;
    }
    page->count += blanks;
    page->times[page->time_count++] = (struct stream_time){page->count, blanks, ts_us};
    return true;
}

static void page_add(struct stream_page *page, struct page_parts *parts,
                     const struct stored *stored, struct span bytes, uint32_t records)
{
    parts->slices[parts->count++] = slice_make(stored->batch.owner, bytes);
    parts->bytes += bytes.size;
    page->count += records;
}

/* May the page have this batch, from `offset` on, in its packed form? */
static bool stays_packed(const struct stream *self, const struct stream_ask *ask,
                         const struct stored *stored, uint64_t offset)
{
    struct packed_summary summary;
    uint64_t end = stored->base + stored->count;
    return batch_is_packed(stored->batch.bytes) && packed_read(stored->batch.bytes, &summary) &&
           ((ask->packed_codecs >> summary.codec & 1) != 0 ||
            summary.max_ms < ask->packed_below_ms) &&
           offset == stored->base && end <= ask->offset + ask->records_max &&
           offset_set_count(removal_hidden(self), offset, end) == 0;
}

/* Like unpacked_read. It also notes damage, and then may return ERR_AGAIN. */
static int stream_unpack(struct stream *self, const struct stored **stored, struct unpacked_ask ask)
{
    uint64_t offset = ask.offset;
    int error = unpacked_read(self->logd->unpacked, self->log_group, ask, stored);
    logd_start_saving(self->logd); /* which empties the cache later */
    if (error == ERR_CORRUPT) {
        stream_note_corrupt(self, offset, (*stored)->base + (*stored)->count - 1,
                            "a batch cannot be unpacked");
    }
    return error == ERR_CORRUPT && stream_is_repairing(self, offset) ? ERR_AGAIN : error;
}

/* Take the first part of the page from the batch that contains the offset. */
static int page_begin(struct stream *self, struct stream_page *page, struct page_parts *parts,
                      const struct stored *stored, const struct stream_ask *ask)
{
    bool is_packed = stays_packed(self, ask, stored, ask->offset);
    bool must_unpack = !is_packed && batch_is_packed(stored->batch.bytes);
    uint64_t bytes_max = must_unpack && ask->takes_rest ? UINT64_MAX : ask->bytes_max;
    struct unpacked_ask part = {ask->offset, ask->records_max, bytes_max};
    int error = must_unpack ? stream_unpack(self, &stored, part) : 0;
    if (error != 0) {
        return error;
    }
    struct span bytes = stored->batch.bytes;
    uint32_t records = stored->count;
    uint32_t skip = (uint32_t) (ask->offset - stored->base);
    if (!is_packed && (skip > 0 || records > ask->records_max || bytes.size > bytes_max)) {
        if ((skip > 0 && single_read_seek(self->logd, &stored->batch, skip, &bytes) != 0) ||
            batch_slice(bytes, 0, ask->records_max, bytes_max, &bytes, &records) != 0) {
            return ERR_CORRUPT; /* the batch was checked before it was stored */
        }
        if (records > stored->count - skip) {
            return ERR_CORRUPT;
        }
    }
    bool added = page_add_time(page, 0, stored->ts_us);
    INVARIANT(added);
    page_add(page, parts, stored, bytes, records);
    return 0;
}

/* Would the page have to read an extent from the journal, and leave a part of it unused? */
static bool begins_larger_extent(struct stream *self, uint64_t offset, uint64_t room,
                                 uint64_t whole_bytes)
{
    const struct extent *extent =
        tail_find(&self->tail, offset) == NULL ? cold_extent(&self->extents, offset) : NULL;
    return extent != NULL && extent->base == offset &&
           (extent->own_bytes > room || extent->own_bytes > max_u64(EXTENT_SPAN_MAX, whole_bytes));
}

static uint64_t count_slow_reads(const struct logd *logd)
{
    return *logd->count.cold_reads + *logd->count.unpacked;
}

/* Add the batches that follow and are smaller than whole_bytes, as long as they fit. Only with
 * ask->wants_all is the last batch cut. Removed records between the batches are not read. */
static void page_go_on(struct stream *self, struct stream_page *page, struct page_parts *parts,
                       const struct stream_ask *ask, uint64_t whole_bytes)
{
    const struct offset_set *hidden = removal_hidden(self);
    uint64_t reads_max = count_slow_reads(self->logd) + SPARSE_READS_MAX;
    uint64_t end = min_u64(page->base_offset + ask->records_max, self->next_offset);
    while (parts->count < READ_PARTS_MAX && parts->bytes < ask->bytes_max) {
        uint64_t next = page->base_offset + page->count;
        uint64_t offset = hidden->total != 0 ? offset_set_skip(hidden, next) : next;
        uint64_t room = ask->bytes_max - parts->bytes;
        const struct stored *stored;
        uint64_t ignored;
        if (offset >= end || (offset != next && count_slow_reads(self->logd) >= reads_max) ||
            (!ask->wants_all && begins_larger_extent(self, offset, room, whole_bytes)) ||
            stream_find_stored(self, offset, &stored, &ignored) != 0) {
            return; /* the next page begins there, and returns the error */
        }
        bool is_packed = stays_packed(self, ask, stored, offset);
        bool must_unpack = !is_packed && batch_is_packed(stored->batch.bytes);
        uint64_t bytes =
            must_unpack ? batch_plain_bytes(stored->batch.bytes) : stored->batch.bytes.size;
        struct unpacked_ask rest = {offset, UINT32_MAX, UINT64_MAX};
        if (bytes >= whole_bytes || (!ask->wants_all && stored->base + stored->count > end) ||
            (is_packed && ask->is_scan) ||
            (must_unpack && (bytes > room || stream_unpack(self, &stored, rest) != 0))) {
            return;
        }
        struct chunk_batch part = {stored->base, stored->count, stored->ts_us, stored->batch.bytes};
        if (chunk_batch_cut(&part, offset, end) != 0 || part.batch.size > room ||
            !page_add_time(page, (uint32_t) (offset - next), part.ts_us)) {
            return;
        }
        page_add(page, parts, stored, part.batch, part.count);
    }
}

/* Do the parts follow each other in the same memory, as in a chunk? */
static bool parts_are_joined(const struct page_parts *parts)
{
    for (uint32_t i = 1; i < parts->count; i++) {
        const struct slice *before = &parts->slices[i - 1];
        if (parts->slices[i].owner != before->owner ||
            parts->slices[i].bytes.data != before->bytes.data + before->bytes.size) {
            return false;
        }
    }
    return true;
}

/* Join all parts into one slice. A small part of a large batch is copied, because it would keep the
 * whole batch in memory until it is sent. Returns 0 or ERR_NO_MEMORY. */
static int page_join(struct stream_page *page, struct page_parts *parts)
{
    int error = 0;
    const struct slice *first = &parts->slices[0];
    if (parts_are_joined(parts) &&
        payload_size(first->owner) <= 4 * parts->bytes + SCAN_WHOLE_BYTES) {
        page->batch = slice_make(first->owner, span_make(first->bytes.data, parts->bytes));
    } else {
        struct payload *joined = payload_new(parts->bytes);
        if (joined != NULL) {
            uint8_t *at = payload_data(joined);
            for (uint32_t i = 0; i < parts->count; i++) {
                memcpy(at, parts->slices[i].bytes.data, parts->slices[i].bytes.size);
                at += parts->slices[i].bytes.size;
            }
            page->batch = (struct slice){joined, payload_span(joined)};
        } else {
            error = ERR_NO_MEMORY;
        }
    }
    for (uint32_t i = 0; i < parts->count; i++) {
        slice_release(&parts->slices[i]);
    }
    return error;
}

/* Batches of this size or more are not joined with others. */
static uint64_t whole_bytes_of(const struct stream *self, const struct stream_ask *ask)
{
    if (ask->wants_all) {
        return UINT64_MAX;
    }
    if (ask->is_scan) {
        return SCAN_WHOLE_BYTES;
    }
    if (ask->packed_codecs != 0) { /* one more Fetch costs more than a copy */
        return max_u64(ask->bytes_max / 2, READ_WHOLE_BYTES);
    }
    /* Batches that are read from the disk together go into one page. */
    return tail_find(&self->tail, ask->offset) != NULL ? READ_WHOLE_BYTES : EXTENT_SPAN_MAX;
}

int stream_read_as(struct stream *self, struct stream_ask ask, struct stream_page *ret_page,
                   uint64_t *ret_corrupt_last)
{
    INVARIANT(ask.records_max > 0);

    uint64_t offset = ask.offset;
    if (offset < self->first_offset || offset >= self->next_offset) {
        return ERR_OUT_OF_RANGE;
    }
    struct range removed;
    bool has_removed = offset_set_find_from(removal_hidden(self), offset, &removed);
    if (has_removed && removed.first == offset) {
        *ret_corrupt_last = removed.last;
        return ERR_REMOVED;
    }
    if (has_removed && !ask.is_scan && removed.first - offset < ask.records_max) {
        ask.records_max = (uint32_t) (removed.first - offset);
    }
    const struct stored *stored;
    int error = stream_find_stored(self, offset, &stored, ret_corrupt_last);
    if (error != 0) {
        return error;
    }
    /* *ret_page is written only on success. Clearing these two would take 20 KiB for each read. */
    struct stream_page page __attribute__((uninitialized));
    struct page_parts parts __attribute__((uninitialized));
    page.base_offset = offset;
    page.count = 0;
    page.time_count = 0;
    parts.count = 0;
    parts.bytes = 0;
    uint64_t unpackings = *self->logd->count.unpacked;
    error = page_begin(self, &page, &parts, stored, &ask);
    if (error != 0) {
        *ret_corrupt_last = stored->base + stored->count - 1;
        return error;
    }
    page.work =
        *self->logd->count.unpacked != unpackings ? batch_plain_bytes(stored->batch.bytes) : 0;
    bool to_the_end = offset + page.count == stored->base + stored->count;
    bool is_alone = ask.is_scan && batch_is_packed(parts.slices[0].bytes);
    ask.wants_all = ask.wants_all && parts.bytes * ask.records_max <= ask.bytes_max * page.count;
    uint64_t whole_bytes = whole_bytes_of(self, &ask);
    if (to_the_end && !is_alone && parts.bytes < whole_bytes) {
        page_go_on(self, &page, &parts, &ask, whole_bytes);
    }
    error = page_join(&page, &parts);
    if (error == 0) {
        ret_page->base_offset = page.base_offset;
        ret_page->count = page.count;
        ret_page->batch = page.batch;
        ret_page->work = max_u64(page.work, parts.bytes);
        has_removed = has_removed && removed.first < offset + page.count;
        ret_page->hidden = has_removed ? removal_hidden(self) : NULL;
        ret_page->time_count = page.time_count;
        memcpy(ret_page->times, page.times, page.time_count * sizeof(page.times[0]));
    }
    return error;
}

int stream_read(struct stream *self, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                struct stream_page *ret_page, uint64_t *ret_corrupt_last)
{
    struct stream_ask ask = {.offset = offset, .records_max = records_max, .bytes_max = bytes_max};
    return stream_read_as(self, ask, ret_page, ret_corrupt_last);
}

int stream_scan(struct stream *self, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                struct stream_page *ret_page, uint64_t *ret_corrupt_last)
{
    struct stream_ask ask = {
        .offset = offset, .records_max = records_max, .bytes_max = bytes_max, .is_scan = true};
    return stream_read_as(self, ask, ret_page, ret_corrupt_last);
}

uint64_t stream_ts_us(struct stream *self, uint64_t offset)
{
    const struct stored *stored;
    uint64_t corrupt_last;
    offset = offset_set_skip(removal_hidden(self), offset);
    if (offset >= self->next_offset) {
        return self->last_ts_us;
    }
    if (chunks_is_evicted(self->logd->chunks, &self->id, offset)) {
        return chunks_ts_us(self->logd->chunks, &self->id, offset);
    }
    if (stream_find_stored(self, offset, &stored, &corrupt_last) == 0) {
        return stored->ts_us;
    }
    const struct extent *extent = extents_find_offset(&self->extents, offset);
    return extent != NULL ? extent->last_ts_us : self->last_ts_us;
}

uint64_t stream_first_ts_us(struct stream *self)
{
    if (self->first_offset == self->next_offset) {
        return 0;
    }
    uint64_t kept = offset_set_skip(removal_hidden(self), self->first_offset);
    if (kept >= self->next_offset) {
        return self->last_ts_us;
    }
    if (self->first_ts_of != kept) {
        self->first_ts_us = stream_ts_us(self, kept);
        self->first_ts_of = kept;
    }
    return self->first_ts_us;
}

/* Where to begin to look for the first record with this time or a later one. */
static uint64_t find_time_roughly(const struct stream *self, uint64_t ts_us)
{
    uint64_t offset = chunks_find_time(self->logd->chunks, &self->id, ts_us);
    if (offset == 0) {
        const struct extent *extent = extents_find_time(&self->extents, ts_us);
        offset = extent != NULL ? extent->base : self->next_offset;
    }
    return offset_set_skip(removal_hidden(self), max_u64(offset, self->first_offset));
}

int stream_find_time(struct stream *self, uint64_t ts_us, uint64_t *ret_offset)
{
    uint64_t offset = find_time_roughly(self, ts_us);
    while ((offset = offset_set_skip(removal_hidden(self), offset)) < self->next_offset) {
        const struct stored *stored;
        uint64_t corrupt_last;
        int error = stream_find_stored(self, offset, &stored, &corrupt_last);
        if (error == ERR_CORRUPT) {
            offset = corrupt_last + 1;
            continue;
        }
        if (error != 0) {
            return error;
        }
        if (stored->ts_us >= ts_us) {
            break;
        }
        offset = stored->base + stored->count;
    }
    *ret_offset = offset;
    return 0;
}

bool stream_is_evicted(const struct stream *self, uint64_t offset)
{
    return chunks_is_evicted(self->logd->chunks, &self->id, offset);
}

int stream_find_expired(struct stream *self, uint64_t ts_us, uint64_t *ret_offset)
{
    *ret_offset = find_time_roughly(self, ts_us);
    int error =
        stream_is_evicted(self, *ret_offset) ? 0 : stream_find_time(self, ts_us, ret_offset);
    const struct offset_set *hidden = removal_hidden(self);
    if (error == 0 && ts_us <= self->last_ts_us && offset_set_has(hidden, *ret_offset - 1)) {
        /* These removed records may be young, and a reader may be among them. */
        uint64_t kept = removal_kept(self, 0, *ret_offset);
        *ret_offset = kept != 0 ? offset_set_pass(hidden, self->first_offset, kept - 1) + 1
                                : self->first_offset;
    }
    return error;
}

void stream_read_last_id(struct stream *stream, struct buf *ret_id)
{
    buf_reset(ret_id);
    if (removal_kept(stream, stream->next_offset - 1, stream->next_offset) == 0) {
        buf_append(ret_id, buf_span(&stream->last_id));
        return;
    }
    struct stream_page page;
    uint64_t corrupt_last;
    const struct stored *stored;
    if (stream_find_stored(stream, stream->next_offset - 1, &stored, &corrupt_last) != 0 ||
        batch_is_packed(stored->batch.bytes) || /* Kafka's records have no IDs */
        stream_read(stream, stream->next_offset - 1, 1, UINT64_MAX, &page, &corrupt_last) != 0) {
        return;
    }
    struct span rest = page.batch.bytes;
    struct batch_record record;
    if (batch_next(&rest, &record) == 1) {
        buf_append(ret_id, record.id);
    }
    stream_page_release(&page);
}
