/* size: see the header. Owns the stream's sums. They differ between replicas, so they must never
 * decide how an entry is applied. */
#include "logd/stream/size.h"

#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"
#include "logd/stream/retention.h"
#include "logd/stream/table.h"
#include "logd/stream/trim.h"
#include "logd/stream/visit.h"

enum {
    RECORD_WORK = 32,        /* besides its bytes */
    TURN_WORK = 2 << 20,     /* for all streams together */
    STEP_WORK = 16 << 10,    /* a read costs at least so much */
    OLD_BYTES_MAX = 1 << 30, /* more chunks without sums are not read only to count them */
    FETCH_PARTS = 32,        /* see size_count */
    QUOTA_DISK_PER_BYTE = 4,
    AT_QUOTA_MS = 30000, /* longer than frontd waits between two questions */
};

static struct sums *sums_of(struct stream *stream)
{
    sums_fit(&stream->size.sums, stream->first_offset, stream->next_offset);
    return &stream->size.sums;
}

void size_add(struct stream *stream, const struct stored *batch, uint64_t size)
{
    uint64_t records = batch->batch.bytes.size != 0 ? batch->count : 0;
    struct sum run = {.first = batch->base,
                      .end = batch->base + batch->count,
                      .records = records,
                      .size = size,
                      .work = batch_plain_bytes(batch->batch.bytes) + records * RECORD_WORK,
                      .is_measured = true};
    sums_fit(&stream->size.sums, stream->first_offset, batch->base);
    sums_append(&stream->size.sums, run, removal_hidden(stream));
}

void size_forget(struct stream *stream, uint64_t first, uint64_t last)
{
    sums_forget(&stream->size.sums, first, last);
}

void size_follow(struct stream *stream)
{
    sums_check(&stream->size.sums, removal_logged(stream));
    stream->size.is_wanted = false;
}

void size_save(struct stream *stream, struct buf *state)
{
    size_t begin = pb_begin(state, STREAM_STATE__SIZES);
    sums_write(sums_of(stream), state);
    pb_end(state, begin);
}

void size_load(struct stream *stream, struct span sizes)
{
    sums_read(&stream->size.sums, sizes);
    sums_check(sums_of(stream), removal_logged(stream));
}

uint64_t size_at_most(struct stream *stream)
{
    const struct key_index *index = table_peek(stream);
    if (index != NULL) {
        return index->live.bytes;
    }
    const struct sums *sums = sums_of(stream);
    uint64_t size = sums->size[SUM_EXACT] + sums->size[SUM_STALE];
    if (sums->runs[SUM_UNKNOWN] == 0) {
        return size;
    }
    /* The stored bytes of the first extent are an estimate. */
    return max_u64(size, trim_live_bytes(stream) + EXTENT_SPAN_MAX);
}

/* --- counting --- */

static bool is_evicted(const struct stream *stream, uint64_t offset)
{
    return chunks_is_evicted(stream->logd->chunks, &stream->id, offset);
}

static bool may_read(struct stream *stream, uint64_t offset)
{
    uint64_t limit = stream->spec.max_bytes;
    return !is_evicted(stream, offset) ||
           (limit != 0 && size_at_most(stream) > limit + limit / FETCH_PARTS);
}

/* The place of the record, if the sum in its chunk's head may stand for reading it. The records of
 * a chunk without a sum then count as they are encoded, as they did when it was written. */
static const struct chunk_place *find_summed(const struct stream *stream, uint64_t offset)
{
    const struct chunks *chunks = stream->logd->chunks;
    const struct chunk_place *place = chunks_find(chunks, &stream->id, offset);
    bool is_good = place != NULL && place->first <= offset &&
                   (!place->sum.is_encoded || chunks_bytes(chunks, &stream->id) > OLD_BYTES_MAX ||
                    is_evicted(stream, offset));
    return is_good ? place : NULL;
}

/* An eviction moves the last records to a chunk of their own, but the old head still counts them.
 * Only their number shows that, so the result stays an estimate. */
static struct chunk_sum sum_without_tail(const struct stream *stream,
                                         const struct chunk_place *place)
{
    struct chunk_sum sum = place->sum;
    const struct chunk_place *tail = find_summed(stream, place->last + 1);
    if (tail != NULL && sum.records == tail->last + 1 - place->first &&
        tail->sum.records == tail->last - place->last && tail->sum.size < sum.size) {
        sum.records -= tail->sum.records;
        sum.size -= tail->sum.size;
    }
    return sum;
}

struct counting {
    struct sum part;
    struct sums *sums;
};

static bool count_record(void *ud, const struct page_walk *record)
{
    struct counting *self = ud;
    if (self->part.work >= sums_work_max(self->sums)) {
        self->part.end = record->offset;
        sums_put(self->sums, self->part);
        self->part = (struct sum){.first = record->offset, .is_measured = true};
    }
    self->part.records++;
    self->part.size += batch_measure(record->bytes).size;
    self->part.work += record->bytes.size + RECORD_WORK;
    return true;
}

/* Count the offsets from `at` to before `end`. Returns false if some have to wait. */
static bool count_by_reading(struct stream *stream, uint64_t at, uint64_t end, bool is_paced)
{
    struct logd *logd = stream->logd;
    struct counting counting = {{.first = at, .is_measured = true}, &stream->size.sums};
    struct visit visit = {
        .stream = stream, .on_record = count_record, .ud = &counting, .is_paced = is_paced};
    if (logd->counting_work >= TURN_WORK) {
        logd_flush_at(logd, stream, loop_now_ms(logd->loop) + 1);
        return false;
    }
    bool is_done = visit_records(&visit, &at, end);
    logd->counting_work += max_u64(visit.work, STEP_WORK);
    if (at > counting.part.first) {
        counting.part.end = at;
        sums_put(counting.sums, counting.part);
    }
    return is_done;
}

/* Count the beginning of a run, or move *from past the run. Returns false if it has to wait. */
static bool count_step(struct stream *stream, struct sum run, bool is_paced, uint64_t *from)
{
    const struct chunk_place *place = find_summed(stream, run.first);
    struct sum part = {.first = run.first,
                       .end = place != NULL ? min_u64(run.end, place->last + 1) : run.end};
    uint64_t kept = removal_kept(stream, part.first, part.end);
    if (kept == 0) {
        sums_put(&stream->size.sums, part);
    } else if (place != NULL && (kept == place->sum.records || run.state == SUM_UNKNOWN)) {
        bool is_exact = kept == place->sum.records;
        struct chunk_sum sum = is_exact ? place->sum : sum_without_tail(stream, place);
        part.records = sum.records;
        part.size = sum.size;
        part.work = place->raw_bytes + kept * RECORD_WORK;
        part.state = is_exact ? SUM_EXACT : SUM_STALE;
        sums_put(&stream->size.sums, part);
    } else if (may_read(stream, run.first)) {
        return count_by_reading(stream, part.first, part.end, is_paced);
    } else {
        *from = run.end;
    }
    return true;
}

static bool count_all(struct stream *stream, bool is_paced)
{
    struct sums *sums = sums_of(stream);
    const struct sum *run;
    bool goes_on = true;
    for (uint64_t from = 0; goes_on && (run = sums_find_inexact(sums, from)) != NULL;) {
        if (run->state == SUM_UNKNOWN) {
            stream_mark_unsaved(stream, STREAM_UNSAVED_OFFSETS);
        }
        goes_on = count_step(stream, *run, is_paced, &from);
    }
    stream->size.is_wanted |= !goes_on;
    return goes_on;
}

bool size_count(struct stream *stream, uint64_t *ret_size)
{
    const struct key_index *index = table_peek(stream);
    bool is_done = index != NULL || count_all(stream, false);
    *ret_size = index != NULL ? index->live.bytes : stream->size.sums.size[SUM_EXACT];
    return is_done;
}

void size_turn(struct stream *stream)
{
    if (stream->size.is_wanted && (table_peek(stream) != NULL || count_all(stream, true))) {
        stream->size.is_wanted = false;
        retention_look(stream);
    }
}

/* --- cutting --- */

struct cutting {
    uint64_t excess;
    const struct visit *visit;
};

static bool cut_record(void *ud, const struct page_walk *record)
{
    struct cutting *self = ud;
    /* The run may still count damaged records. Others must not go in their place. */
    bool must_go = self->excess != 0 && !self->visit->met_damage;
    self->excess -= min_u64(self->excess, batch_measure(record->bytes).size);
    return must_go;
}

/* The first offset to keep in a run whose size is above `excess`. A sum that was taken over may
 * count encoded bytes (find_summed), and records must not go for the difference. So such a run is
 * measured first, and cut by the next check. */
static uint64_t cut_run(struct stream *stream, struct sum run, uint64_t excess)
{
    uint64_t at = run.first;
    struct cutting cutting = {excess, NULL};
    struct visit visit = {.stream = stream, .on_record = cut_record, .ud = &cutting};
    cutting.visit = &visit;
    if (is_evicted(stream, at) && excess <= stream->spec.max_bytes / FETCH_PARTS) {
        return at;
    }
    if (run.is_measured) {
        stream->size.is_wanted |= !visit_records(&visit, &at, run.end);
        return at;
    }
    size_forget(stream, at, at);
    if (count_by_reading(stream, at, run.end, false)) {
        logd_mark_dirty(stream->logd, stream);
    }
    stream->size.is_wanted = true;
    return at;
}

uint64_t size_cut(struct stream *stream, uint64_t excess)
{
    const struct key_index *index = table_peek(stream);
    if (index != NULL) {
        return key_index_offset_after(index, (struct key_sum){.bytes = excess});
    }
    const struct sums *sums = sums_of(stream);
    uint64_t cut = stream->first_offset;
    for (size_t i = 0; i < sums->count && excess != 0; i++) {
        const struct sum *run = &sums->items[i];
        uint64_t size = run->state == SUM_EXACT ? run->size : 0;
        if (size > excess) {
            return cut_run(stream, *run, excess);
        }
        excess -= size;
        cut = run->end;
    }
    return cut;
}

uint64_t size_go_back(struct stream *stream, uint64_t end, uint64_t bytes)
{
    const struct sums *sums = sums_of(stream);
    uint64_t passed = 0;
    for (size_t i = sums->count; i-- > 0;) {
        const struct sum *run = &sums->items[i];
        passed += run->state == SUM_EXACT && run->end <= end ? run->size : 0;
        if (passed >= bytes) {
            return max_u64(run->first, stream->first_offset);
        }
    }
    return stream->first_offset;
}

/* --- showing --- */

static uint64_t scaled(uint64_t size, uint64_t part, uint64_t whole)
{
    return whole != 0 ? (uint64_t) ((double) size * (double) part / (double) whole) : 0;
}

/* A record that is not counted is taken to be like those of its run, or else like all others. */
static uint64_t estimate(struct stream *stream)
{
    struct sums *sums = sums_of(stream);
    uint64_t size = sums->size[SUM_EXACT];
    uint64_t unknown = 0;
    for (const struct sum *run = sums_find_inexact(sums, 0); run != NULL;
         run = sums_find_inexact(sums, run->end)) {
        uint64_t kept = removal_kept(stream, run->first, run->end);
        size += scaled(run->size, kept, run->records);
        unknown += run->records == 0 ? kept : 0;
    }
    if (unknown == 0) {
        return size;
    }
    uint64_t known = removal_kept(stream, 0, UINT64_MAX) - unknown;
    uint64_t most = trim_live_bytes(stream);
    return size + (known != 0 ? min_u64(scaled(size, unknown, known), most)
                              : scaled(most, unknown, stream->next_offset - stream->first_offset));
}

static void count_if_open(struct stream *stream)
{
    if (stream_is_open(stream) && !stream_is_deleted(stream)) {
        (void) count_all(stream, false); /* it goes on in the next turns */
    }
}

uint64_t size_shown(struct stream *stream)
{
    const struct key_index *index = table_peek(stream);
    if (index != NULL) {
        return index->kept_bytes;
    }
    count_if_open(stream);
    return estimate(stream);
}

/* The journal has its own bound, and all of it may just have become chunks. Other chunks are
 * compressed, and at most about half waste. So this concerns only records with hardly anything but
 * an ID, false sizes in a backup, removed records that wait for an absent object store, and moved
 * messages that are kept for copies (keep.h). */
static uint64_t disk_for_quota(const struct stream *stream)
{
    uint64_t disk = chunks_local_bytes(stream->logd->chunks, &stream->id);
    return (disk - min_u64(disk, stream->logd->options.seal_above)) / QUOTA_DISK_PER_BYTE;
}

uint64_t size_for_quota(struct stream *stream)
{
    const struct key_index *index = table_peek(stream);
    if (index == NULL) {
        count_if_open(stream);
    }
    return max_u64(index != NULL ? index->live.bytes : sums_of(stream)->size[SUM_EXACT],
                   disk_for_quota(stream));
}

void size_note_quota(struct stream *stream, bool is_reached)
{
    stream->size.at_quota_until_ms = is_reached ? loop_now_ms(stream->logd->loop) + AT_QUOTA_MS : 0;
}

bool size_disk_fills_quota(const struct stream *stream)
{
    return loop_now_ms(stream->logd->loop) < stream->size.at_quota_until_ms &&
           disk_for_quota(stream) > stream->size.sums.size[SUM_EXACT];
}
