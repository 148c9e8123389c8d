/* join: see the header. Owns its place in the list of streams. Must never choose records that
 * cannot be stored again, or it would choose them for ever. Must never let a head take the place of
 * records that are on this disk, or on their way to it. */
#include "logd/recovery/join.h"

#include "common/chunk/writer.h"
#include "common/run/turns.h"
#include "logd/recovery/plan.h"
#include "logd/stream/body.h"

enum {
    SMALL_BYTES = 2 << 20,
    SMALL_BYTES_MIN = 256 << 10, /* less than a full chunk of a table */
    JOURNAL_PARTS = 8,           /* a chunk with 1/8 of the journal is not small */
    HEAD_WEIGHT = 8,             /* so a joined head never has too many blocks */
    ROW_PLACES = 128,
    WINDOW_PLACES = 8 * ROW_PLACES, /* looked at together */
    STEP_WORK = 8192,               /* one for each stream and each place */
    HEAD_WORK = 4,
    BUSY_PAUSE_MS = 10, /* between steps that find something */
};

/* Only places of the same kind are joined. */
enum kind {
    STUCK, /* it stays as it is */
    LOCAL,
    UPLOADED, /* together with newer records, they could not be evicted */
    EVICTED,
    EVICTED_WITHOUT_SUM,
};

struct joiner {
    struct logd *logd;
    void (*due)(void *ud);
    void *ud;
    struct wheel_timer timer;
    bool is_due;
    bool is_outdated; /* another pass must follow this one */
    size_t cursor;    /* 0: between passes */
    uint64_t log_group;
    uint64_t offset; /* where to go on in that stream; 0: it is done */
    uint64_t *joins; /* counter */
};

struct step {
    chunks_rest_fn *visit;
    void *ud;
    uint64_t work;
    uint64_t room;  /* on the disk */
    uint64_t bytes; /* of the visited records */
    uint64_t rows;
    struct chunk_place *places; /* WINDOW_PLACES */
    struct buf *heads;          /* that were joined */
    size_t head_count;
};

struct row_rule join_rule(const struct stream *stream, uint64_t small_bytes, size_t pieces_max)
{
    return (struct row_rule){small_bytes, pieces_max, stream->spec.max_bytes,
                             stream->spec.table ? 0 : stream->spec.max_age_ms};
}

/* --- places --- */

static enum kind kind_of(const struct stream *stream, const struct chunk_place *place)
{
    struct range damaged;
    uint64_t first = max_u64(place->first, stream->first_offset);
    bool is_large = place->raw_bytes >= SMALL_BYTES &&
                    offset_set_count(&stream->removal.removed, first, place->last + 1) == 0;
    if (is_large || place->last >= stream->next_offset ||
        (stream->corrupt != NULL && ranges_find_from(stream->corrupt, first, &damaged) &&
         damaged.first <= place->last)) {
        return STUCK;
    }
    bool is_uploaded = shipped_lacks(&stream->shipped, first).first > place->last;
    if (!chunks_is_evicted(stream->logd->chunks, &stream->id, place->first)) {
        return is_uploaded ? UPLOADED : LOCAL;
    }
    if (!is_uploaded || stream->ship.missing != NULL) {
        return STUCK;
    }
    return place->sum.is_encoded ? EVICTED_WITHOUT_SUM : EVICTED;
}

/* The waste of an evicted place cannot be measured, so its records count as equally large. */
static uint64_t kept_bytes(const struct stream *stream, const struct chunk_place *place,
                           enum kind kind)
{
    if (kind < EVICTED) {
        return place->raw_bytes - place->waste.bytes;
    }
    uint64_t end = place->last + 1;
    uint64_t kept =
        end - place->first - offset_set_count(&stream->removal.removed, place->first, end);
    return kept == 0 ? 0
                     : max_u64(place->raw_bytes / max_u64(place->sum.records, kept) * kept,
                               (uint64_t) place->head_bytes * HEAD_WEIGHT);
}

/* --- heads --- */

/* A head that cannot be read stays as it is. The scan for damage reports it. */
static void join_heads(struct step *step, const struct stream *stream,
                       const struct chunk_place *places, size_t count)
{
    struct chunk_stretch *parts = MEM_NEW_ARRAY(count, struct chunk_stretch);
    struct buf joined = {0};
    int error = 0;
    for (size_t i = 0; i < count && error == 0; i++) {
        LOCAL_BUF(head);
        parts[i] = (struct chunk_stretch){.first = places[i].first,
                                          .end = places[i].last + 1,
                                          .last_ts_us = places[i].last_ts_us};
        error = chunks_read(stream->logd->chunks, &places[i], 0, places[i].head_bytes, &head);
        error = error == 0 ? chunk_open(&parts[i].chunk, buf_span(&head), NULL) : error;
    }
    if (error == 0 && chunk_join_heads(parts, count, &stream->removal.removed, &joined) == 0) {
        step->heads = mem_resize(step->heads, step->head_count + 1, sizeof(*step->heads));
        step->heads[step->head_count++] = joined;
    }
    for (size_t i = 0; i < count; i++) {
        chunk_close(&parts[i].chunk);
    }
    mem_free(parts);
    step->work += count * HEAD_WORK;
}

/* In this turn: a thread could finish after a repair has brought the records back. After an error,
 * the old heads stay for the next pass. */
static void store_heads(struct step *step, struct chunks *chunks)
{
    LOCAL_BUF(file);
    if (step->head_count != 0 && chunk_join(step->heads, step->head_count, &file) == 0 &&
        chunks_add(chunks, buf_span(&file), chunks_reserve(chunks)) == 0) {
        step->rows += step->head_count;
    }
    for (size_t i = 0; i < step->head_count; i++) {
        buf_release(&step->heads[i]);
    }
    mem_free(step->heads);
}

/* --- steps --- */

static bool is_full(const struct step *step)
{
    return step->work >= STEP_WORK || step->bytes >= PLAN_BYTES / 2;
}

/* Look at some places from `offset` on. Returns where to go on; 0: there are no more. */
static uint64_t look_at(struct step *step, const struct stream *stream, uint64_t offset)
{
    const struct logd *logd = stream->logd;
    struct chunk_place *places = step->places;
    struct row_piece pieces[WINDOW_PLACES];
    uint64_t small = stream->spec.table ? 0 : logd->options.seal_above / JOURNAL_PARTS;
    struct row_rule rule =
        join_rule(stream, max_u64(SMALL_BYTES_MIN, min_u64(small, SMALL_BYTES)), ROW_PLACES);
    const struct chunk_place *place;
    enum kind before = STUCK;
    size_t count = 0;
    while (count < WINDOW_PLACES &&
           (place = chunks_find(logd->chunks, &stream->id, offset)) != NULL) {
        enum kind kind = kind_of(stream, place);
        bool follows = kind == before && kind != STUCK && place->first == offset;
        places[count] = *place;
        pieces[count++] =
            (struct row_piece){kept_bytes(stream, place, kind), place->last_ts_us, follows};
        before = kind;
        offset = place->last + 1;
    }
    size_t at = 0;
    size_t end = count == WINDOW_PLACES ? count - ROW_PLACES : count;
    while (at < end && !is_full(step)) {
        struct row row = row_find(&rule, &pieces[at], count - at);
        if (row.count != 0 && kind_of(stream, &places[at]) >= EVICTED) {
            join_heads(step, stream, &places[at], row.count);
        } else if (row.count != 0 && step->bytes + row.bytes <= step->room) {
            step->visit(step->ud, &stream->id,
                        &(struct chunk_rest){places[at].first, places[at + row.count - 1].last + 1,
                                             row.bytes});
            step->bytes += row.bytes;
            step->rows++;
        }
        at += max_u64(row.count, 1);
    }
    step->work += count;
    return at < count ? places[at].first : 0;
}

/* A replica that gets records from others has a hold. */
static bool can_join(const struct stream *stream)
{
    return stream != NULL && stream_may_seal(stream) && !stream->is_restoring && stream->holds == 0;
}

/* Joining frees little of the disk, so it leaves most of the room to others. */
static uint64_t find_room(const struct logd *logd)
{
    uint64_t free_bytes = 0;
    uint64_t reserve = chunks_reserve(logd->chunks) + logd->options.journal.disk_free_min;
    int error = fs_free_bytes(logd->dir_fd, &free_bytes);
    return error == 0 && free_bytes > reserve ? (free_bytes - reserve) / 4 : 0;
}

void joiner_step(struct joiner *self, chunks_rest_fn *visit, void *ud)
{
    struct logd *logd = self->logd;
    if (!self->is_due) {
        return;
    }
    struct step step = {.visit = visit, .ud = ud, .room = find_room(logd)};
    const struct stream *stream = streams_find(logd, self->log_group);
    step.places = mem_resize(NULL, WINDOW_PLACES, sizeof(*step.places));
    self->is_due = false;
    self->is_outdated = self->is_outdated && self->cursor != 0;
    self->offset = can_join(stream) ? self->offset : 0;
    while (!is_full(&step)) {
        if (self->offset != 0) {
            self->offset = look_at(&step, stream, self->offset);
        } else if ((stream = hash64_resume(logd->streams, &self->cursor)) != NULL) {
            self->log_group = stream->log_group;
            self->offset = can_join(stream) ? stream->first_offset : 0;
            step.work++;
        } else {
            self->cursor = 0;
            break;
        }
    }
    mem_free(step.places);
    store_heads(&step, logd->chunks);
    *self->joins += step.rows;
    self->is_outdated = self->is_outdated || step.rows != 0;
    if (self->cursor != 0 || self->is_outdated) {
        bool is_busy = self->cursor != 0 && step.rows != 0;
        loop_timer_start(logd->loop, &self->timer, is_busy ? BUSY_PAUSE_MS : logd->options.save_ms);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("joining chunks");
    (void) timer;
    struct joiner *self = ud;
    self->is_due = true;
    self->due(self->ud);
}

void joiner_note(struct joiner *self)
{
    self->is_outdated = true;
    if (chunks_files(self->logd->chunks) != 0) {
        loop_timer_ensure(self->logd->loop, &self->timer, self->logd->options.save_ms);
    }
}

struct joiner *joiner_new(struct logd *logd, void (*due)(void *ud), void *ud)
{
    struct joiner *self = OWNER_NEW(logd->owner, struct joiner);
    self->logd = logd;
    self->due = due;
    self->ud = ud;
    self->joins = metrics_counter(logd->options.metrics, "railgun_chunk_joins_total",
                                  "How often small chunks were chosen to be joined into one.");
    owner_timer(logd->owner, &self->timer, on_timer, self);
    return self;
}
