/* seal: see the header. Owns the list of streams that are due, and the chunk file that is being
 * made. Leaves out only damaged records. Does not decide what the journal may release: trim_extents
 * looks at the chunks that are on stable storage. */
#include "logd/recovery/seal.h"

#include <malloc.h>

#include "common/run/turns.h"
#include "common/store/bdb.h"
#include "logd/chunk/chunks.h"
#include "logd/chunk/job.h"
#include "logd/chunk/stale.h"
#include "logd/chunk/waste.h"
#include "logd/recovery/backlog.h"
#include "logd/recovery/database.h"
#include "logd/recovery/join.h"
#include "logd/recovery/plan.h"
#include "logd/recovery/survey.h"
#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/trim.h"

enum {
    ALONE_BYTES = 4 << 20,  /* a stream with more records gets a file of its own */
    TURN_BYTES = 256 << 10, /* read in one turn, if the loop has to */
    TURN_RUNS = 32,
    TURN_ITEMS = 4096,            /* listed in one turn, for the workers to read */
    COPIED_BYTES_MIN = 128 << 10, /* smaller chunks are compressed again when they are joined */
    REST_MS = 3000,               /* without a job for so long, the buffers are freed */
    PAUSE_MS = 5000,              /* after an error */
    HURRIED_PAUSE_MS = 500,
    HURRY_SECONDS = 5,     /* after the last applied entry */
    LEAST_BYTES = 1 << 20, /* with less room, copy nothing */
    SMALL_BYTES = 4 << 20, /* see least_reserve */
};

struct due {
    struct stream *stream;
    uint64_t bytes;
    /* store these records of a chunk again; `end` 0: copy records from the journal */
    uint64_t first;
    uint64_t end;
    bool is_blank; /* they are from stream->to_blank */
};

struct sealer {
    struct logd *logd;
    struct due *due; /* the largest first */
    size_t count;
    uint64_t rounds;  /* that have begun */
    size_t begin;     /* the first stream of `job` */
    size_t next;      /* the next one, or the one that is being read */
    uint64_t most;    /* how much goes into the next file */
    uint64_t reserve; /* how much stays free on the disk */
    struct job *job;
    bool is_running; /* the job */
    bool is_careful; /* the loop reads all records of this job, because the workers have failed */
    uint64_t turn_bytes; /* what the loop has read in this turn */
    bool is_reading;     /* from the stream `next`: */
    uint64_t offset;
    uint64_t end;
    int error;               /* why a stream could not be copied since the last look */
    uint64_t pause_until_ms; /* after an error; 0: none */
    bool has_told;           /* about the error */
    bool was_full;           /* the disk, at the end of the last round */
    bool unpins;             /* this round is that of find_pins */
    bool thins;              /* this round is that of find_waste or find_rows */
    struct joiner *joiner;
    struct survey *survey;
    bool borrows;           /* it has the journal's reserve, or may need it */
    bool is_surveyed;       /* since the last find_waste */
    uint64_t thin_after_ms; /* after an error; 0: none */
    bool has_blanks;        /* the job has new ones */
    bool destroys;          /* some replace the last copy of their records on this disk */
    uint64_t save;          /* of database_hurry, for which the job waits; 0: none */
    struct wheel_timer rest_timer;
    struct wheel_timer pace_timer; /* while it runs, the next job waits */
    struct backlog backlog;
};

static void on_surveyed(void *ud);
static void on_join_due(void *ud);

static void sealer_on_end(void *ud)
{
    struct sealer *self = ud;
    job_destroy(&self->job);
    mem_free(self->due);
}

static void on_rest_timer(struct wheel_timer *timer, void *ud)
{
    const struct sealer *self = ud;
    (void) timer;
    /* Trimming takes milliseconds, which publishers would notice. */
    bool trims = job_has_spare(self->logd->chunks) && self->logd->idle_seconds != 0;
    job_free_spare(self->logd->chunks);
    if (trims) {
        (void) malloc_trim(0); /* returns free memory to the system */
    }
}

/* The timer only wakes the loop. */
static void on_pace_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    (void) ud;
}

struct sealer *sealer_new(struct logd *logd)
{
    struct sealer *self = OWNER_NEW(logd->owner, struct sealer);
    self->logd = logd;
    self->survey = survey_new(logd, on_surveyed, self);
    self->joiner = joiner_new(logd, on_join_due, self);
    owner_timer(logd->owner, &self->rest_timer, on_rest_timer, self);
    owner_timer(logd->owner, &self->pace_timer, on_pace_timer, self);
    owner_on_end(logd->workers, sealer_on_end, self);
    return self;
}

/* --- what is due --- */

uint64_t seal_behind_s(const struct logd *logd)
{
    return logd->sealer != NULL ? backlog_behind_s(&logd->sealer->backlog, logd) : 0;
}

static int compare(const void *a, const void *b)
{
    uint64_t left = ((const struct due *) a)->bytes;
    uint64_t right = ((const struct due *) b)->bytes;
    return left < right ? 1 : left > right ? -1 : 0;
}

static void add_due(struct sealer *self, struct due due)
{
    self->due = mem_resize(self->due, self->count + 1, sizeof(*self->due));
    self->due[self->count++] = due;
    due.stream->holds++;
}

/* Records of a file that is to be joined with others. */
static void on_rest(void *ud, const struct uuid *id, const struct chunk_rest *rest)
{
    const struct logd *logd = ud;
    struct stream *stream = hash_get(logd->stream_ids, uuid_span(id));
    if (stream != NULL && stream_may_seal(stream)) {
        add_due(logd->sealer, (struct due){stream, rest->bytes, rest->first, rest->end, false});
    }
}

/* What stays free on the disk when a copy makes more room than it takes. A small copy also fits on
 * a disk that is almost full, which would otherwise stay so. */
static uint64_t least_reserve(const struct logd *logd, uint64_t free_bytes)
{
    uint64_t least = logd->options.journal.disk_free_min;
    if (journal_is_full(logd->journal)) {
        return least / 2;
    }
    least += logd->options.journal.working_bytes;
    if (logd->needs_room || free_bytes >= least + LEAST_BYTES + SMALL_BYTES) {
        return least + LEAST_BYTES;
    }
    return max_u64(least / 2, free_bytes - min_u64(free_bytes, SMALL_BYTES));
}

/* Is a good part of the journal removed? Then returns the oldest file with records, or else 0.
 * *ret_bytes is about the most that the copy of a file takes. */
static uint64_t find_pinned_file(const struct logd *logd, uint64_t *ret_bytes)
{
    uint64_t last = journal_durable_upto(logd->journal) >> 32;
    uint64_t oldest = last;
    uint64_t live = 0;
    STREAM_EACH (logd, stream) {
        const struct extent *item =
            extents_find_offset(&stream->extents, stream->extents.first_offset);
        if (item != NULL && stream_may_seal(stream)) {
            oldest = min_u64(oldest, item->position >> 32);
            /* if the disk needs room, all records are uploaded soon */
            live += trim_journal_bytes(stream,
                                       logd->needs_room ? UINT64_MAX : survey_blanks_below(stream));
        }
    }
    if (oldest == last) {
        return 0;
    }
    uint64_t bytes =
        journal_file_bytes(logd->journal, journal_stats_read(logd->journal).first_seq, last - 1);
    *ret_bytes = 0;
    STREAM_EACH (logd, stream) {
        *ret_bytes =
            min_u64(live, *ret_bytes + plan_bytes_below(&stream->extents, (oldest + 1) << 32));
    }
    return live <= bytes / 2 || live + logd->options.journal.file_bytes <= bytes ? oldest : 0;
}

/* Is there room for the next file? If the disk needs room, copies may use what is left for
 * publishers: they leave the disk again, and so does the journal file that they come from. The
 * database keeps its part. */
static bool has_room(struct sealer *self)
{
    const struct logd *logd = self->logd;
    uint64_t free_bytes = 0;
    self->reserve = chunks_reserve(logd->chunks);
    self->most = PLAN_BYTES;
    if ((logd->needs_room || self->unpins || self->thins) &&
        fs_free_bytes(logd->dir_fd, &free_bytes) == 0) {
        self->reserve = least_reserve(logd, free_bytes);
        uint64_t bytes = 0;
        /* Another program may have taken that part. A copy that frees more must still be made. */
        if (journal_is_full(logd->journal) &&
            (self->thins ||
             (self->unpins && find_pinned_file(logd, &bytes) != 0 && bytes <= free_bytes / 2))) {
            self->reserve = min_u64(self->reserve, free_bytes / 2);
        }
        uint64_t room = free_bytes > self->reserve ? free_bytes - self->reserve : 0;
        self->most = room < PLAN_BYTES ? room : PLAN_BYTES;
    }
    return self->thins || self->most >= LEAST_BYTES; /* waste_find takes only what fits */
}

/* Files are released in order, so kept records must be copied before the removed ones behind them
 * give any space back. If a full disk has no room for that, the journal lends its reserve. */
static void borrow_room(struct sealer *self)
{
    const struct logd *logd = self->logd;
    const struct journal_options *options = &logd->options.journal;
    uint64_t bytes = 0;
    uint64_t free_bytes = 0;
    self->borrows =
        journal_is_full(logd->journal) && find_pinned_file(logd, &bytes) != 0 &&
        fs_free_bytes(logd->dir_fd, &free_bytes) == 0 &&
        free_bytes < options->disk_free_min + options->reserve_bytes + 2 * options->file_bytes;
    bytes += least_reserve(logd, free_bytes) + LEAST_BYTES;
    if (!self->borrows) {
        journal_end_loan(logd->journal);
    } else if (free_bytes < bytes) {
        (void) journal_lend(logd->journal, bytes - free_bytes); /* or the next look tries again */
    }
    if (self->borrows) {
        logd_start_saving(self->logd); /* its timer brings the next look */
    }
}

/* A full disk has no room for the usual copies, so a few old records would keep a journal that is
 * mostly removed. Then the records of the oldest file that has any are due, and no others. */
static void find_pins(struct sealer *self)
{
    struct logd *logd = self->logd;
    uint64_t copy_bytes;
    uint64_t oldest = find_pinned_file(logd, &copy_bytes);
    if (oldest == 0) {
        return;
    }
    STREAM_EACH (logd, stream) {
        uint64_t bytes = plan_bytes_below(&stream->extents, (oldest + 1) << 32);
        if (bytes != 0 && stream_may_seal(stream)) {
            add_due(self, (struct due){.stream = stream, .bytes = bytes});
        }
    }
}

static void find_due(struct sealer *self)
{
    struct logd *logd = self->logd;
    uint64_t position = backlog_due_position(&self->backlog, logd);
    struct plan plan;
    STREAM_EACH (logd, stream) {
        uint64_t due = stream->ship.upto > stream->extents.first_offset ? UINT64_MAX : position;
        if (due != 0 && stream_may_seal(stream) &&
            plan_chunk(&stream->extents, due, PLAN_BYTES, &plan)) {
            add_due(self, (struct due){.stream = stream, .bytes = plan.bytes});
        }
    }
    chunks_find_rests(logd->chunks, trim_stored_below, on_rest, logd);
}

static void find_unreadable(struct sealer *self)
{
    STREAM_EACH (self->logd, stream) {
        struct range range = {0};
        while (stream->to_blank != NULL && stream_may_seal(stream) &&
               ranges_find_from(stream->to_blank, range.last + 1, &range)) {
            add_due(self, (struct due){stream, 0, range.first, range.last + 1, true});
        }
    }
}

static void find_in_journal(struct sealer *self)
{
    struct logd *logd = self->logd;
    borrow_room(self);
    self->unpins = !logd->needs_room && journal_is_full(logd->journal);
    if (self->unpins && has_room(self)) {
        find_pins(self);
    }
    self->unpins = self->count != 0;
    if (!self->unpins && !has_room(self)) {
        return; /* the next upload makes room */
    }
    self->pause_until_ms = 0;
    if (!self->unpins) {
        find_due(self);
    }
    find_unreadable(self);
}

/* Files with many removed records. */
static void find_waste(struct sealer *self)
{
    struct logd *logd = self->logd;
    self->is_surveyed = false;
    self->thins = true;
    if (loop_now_ms(logd->loop) < self->thin_after_ms || !has_room(self) ||
        waste_find(logd->chunks, self->most < PLAN_BYTES ? self->most : UINT64_MAX,
                   journal_is_full(logd->journal), on_rest, logd)) {
        survey_note(self->survey);
    }
}

/* Files with erased records, or else small chunks. */
static void find_rows(struct sealer *self)
{
    struct logd *logd = self->logd;
    bool is_paused = loop_now_ms(logd->loop) < self->thin_after_ms;
    self->thins = true;
    if (!is_paused && stale_count(logd->chunks) != 0 && has_room(self)) {
        waste_find_stale(logd->chunks, self->most < PLAN_BYTES ? self->most : UINT64_MAX, on_rest,
                         logd);
    }
    if (self->count != 0) {
        return;
    }
    self->reserve = chunks_reserve(logd->chunks);
    self->most = PLAN_BYTES;
    if (is_paused) {
        joiner_note(self->joiner);
    } else {
        joiner_step(self->joiner, on_rest, logd);
    }
    self->thins = self->count != 0;
}

/* Joining and the journal take turns if both have work. */
static void begin_round(struct sealer *self)
{
    struct logd *logd = self->logd;
    if (self->job != NULL || logd->failed || logd->draining) {
        return;
    }
    bool has_thinned = self->thins;
    if (self->is_surveyed) {
        find_waste(self);
    }
    if (self->count == 0 && !has_thinned) {
        find_rows(self);
    }
    self->thins = self->count != 0;
    if (!self->thins && loop_now_ms(logd->loop) >= self->pause_until_ms) {
        find_in_journal(self);
    }
    if (self->count == 0) {
        find_rows(self);
    }
    if (self->count != 0) {
        qsort(self->due, self->count, sizeof(*self->due), compare);
        self->rounds++;
        self->begin = 0;
        self->next = 0;
        self->job = job_new(logd->chunks, self->reserve);
        loop_wake(logd->loop);
    }
}

static void on_surveyed(void *ud)
{
    struct sealer *self = ud;
    self->is_surveyed = true;
    begin_round(self);
}

static void on_join_due(void *ud)
{
    begin_round(ud);
}

void sealer_look(struct sealer *self)
{
    TURN_JOB("sealing");
    backlog_look(&self->backlog, self->logd);
    bool is_erasing = self->logd->release_before != 0 || stale_count(self->logd->chunks) != 0;
    if (self->logd->options.seals || is_erasing) {
        survey_note(self->survey);
        joiner_note(self->joiner);
        begin_round(self);
    }
}

bool seal_is_hurried(const struct logd *logd)
{
    return journal_is_full(logd->journal) && logd->idle_seconds < HURRY_SECONDS;
}

uint64_t sealer_round(const struct sealer *self)
{
    return self->count != 0 ? self->rounds : 0;
}

bool sealer_waits(const struct sealer *self)
{
    return self->pause_until_ms != 0 || self->borrows || self->backlog.burst_room != 0;
}

/* --- reading --- */

/* Begin with the next stream. Returns false if the file has enough, or if there is none. */
static bool begin_stream(struct sealer *self)
{
    uint64_t bytes = job_bytes(self->job);
    bool is_alone = self->due[self->begin].bytes >= ALONE_BYTES;
    if (self->next == self->count ||
        (bytes != 0 && (is_alone || bytes + self->due[self->next].bytes > self->most))) {
        return false;
    }
    const struct due *due = &self->due[self->next];
    struct stream *stream = due->stream;
    struct plan plan = {.first = due->first, .end = due->end};
    if (due->end == 0 && stream_may_seal(stream)) {
        /* else there is nothing to read */
        (void) plan_chunk(&stream->extents, UINT64_MAX,
                          self->unpins ? min_u64(due->bytes, self->most) : self->most, &plan);
    }
    self->offset = plan.first;
    self->end = plan.end;
    self->is_reading = true;
    job_begin_stream(self->job, &stream->id, stream->spec.table);
    return true;
}

/* Add a blank if the next records are removed, and below `below`. Returns the offset at which the
 * next blank begins. */
static uint64_t add_blank(struct sealer *self, const struct stream *stream, uint64_t below)
{
    struct range run;
    while (self->offset < below &&
           offset_set_find_from(&stream->removal.removed, self->offset, &run)) {
        if (run.first > self->offset) {
            return run.first < below ? run.first : UINT64_MAX;
        }
        uint64_t count = min_u64(min_u64(run.last + 1, below) - self->offset, CHUNK_BLANK_MAX);
        job_add(self->job, self->offset, (uint32_t) count, 0, (struct span){0});
        self->offset += count;
        self->has_blanks = true;
        self->destroys = self->destroys || self->due[self->next].end != 0;
    }
    return UINT64_MAX;
}

/* Copy a batch from self->offset on, if it has this record. */
static int add_batch(struct sealer *self, const struct stream *stream, const struct stored *item,
                     uint64_t below)
{
    LOCAL_BUF(plain);
    struct chunk_batch rest = {item->base, item->count, item->ts_us, item->batch.bytes};
    uint64_t end = min_u64(item->base + item->count, self->end);
    int error = 0;
    while (error == 0 && item->base <= self->offset && self->offset < end) {
        uint64_t upto = min_u64(add_blank(self, stream, below), end);
        struct chunk_batch part;
        error = chunk_batch_take(&rest, self->offset, upto, &plain, &part);
        if (error == 0 && part.count != 0) {
            job_add(self->job, part.base, part.count, part.ts_us, part.batch);
            self->offset += part.count;
        }
    }
    self->turn_bytes += max_u64(item->batch.bytes.size, plain.size);
    return error;
}

/* Can the place's blocks be copied as they are? */
static bool is_whole_chunk(const struct chunk_place *place, uint64_t first, uint64_t end)
{
    return place->first == first && place->last < end && !place->has_blanks &&
           !place->sum.is_encoded && place->sum.records == place->last + 1 - first &&
           place->raw_bytes >= COPIED_BYTES_MIN;
}

/* Leave the reading of the next records before `end` to the workers. Returns false if the loop has
 * to read them. */
static bool hand_over(struct sealer *self, const struct stream *stream, uint64_t end)
{
    const struct logd *logd = self->logd;
    const struct extent *extent = cold_extent(&stream->extents, self->offset);
    const struct chunk_place *place =
        extent == NULL ? chunks_find(logd->chunks, &stream->id, self->offset) : NULL;
    struct range damaged;
    if (stream->corrupt != NULL && ranges_find_from(stream->corrupt, self->offset, &damaged) &&
        damaged.first < self->end) {
        return false;
    }
    if (extent != NULL && !extent->is_cut && !extent->is_damaged) {
        end = min_u64(end, extent->base + extent->records);
        job_add_extent(self->job, logd->journal, extent, self->offset, end);
        self->offset = end;
        return true;
    }
    if (place == NULL || !is_whole_chunk(place, self->offset, end)) {
        return false;
    }
    job_add_chunk(self->job, place);
    self->offset = place->last + 1;
    return true;
}

/* Copy the next run of the stream, up to its first damaged record. The next call finds another copy
 * of this record, or leaves it out. */
static int read_run(struct sealer *self, struct stream *stream)
{
    const struct due *due = &self->due[self->next];
    struct cold_run run;
    uint64_t begin = self->offset;
    uint64_t last;
    uint64_t below = min_u64(self->end, due->end != 0 ? survey_waste_below(stream)
                                                      : survey_blanks_below(stream));
    uint64_t blank = add_blank(self, stream, due->is_blank ? self->end : below);
    if (self->offset != begin) {
        return 0;
    }
    if (stream_is_corrupt(stream, begin, &last)) {
        self->offset = last + 1;
        return 0;
    }
    if (chunks_is_evicted(self->logd->chunks, &stream->id, begin)) {
        self->offset = self->end; /* they have left the disk meanwhile */
        return 0;
    }
    if (!self->is_careful && hand_over(self, stream, min_u64(blank, self->end))) {
        return 0;
    }
    self->turn_bytes += TURN_BYTES / TURN_RUNS;
    int error = stream_read_run(stream, self->offset, &run);
    for (size_t i = 0; error == 0 && i < run.count && self->offset < self->end; i++) {
        error = add_batch(self, stream, &run.items[i], below);
    }
    bool is_stuck = self->offset == begin && !stream_is_corrupt(stream, begin, &last);
    return error == 0 && is_stuck ? ERR_CORRUPT : error;
}

/* Read a little. Returns false if the file has enough. */
static bool read_some(struct sealer *self)
{
    self->turn_bytes = 0;
    for (unsigned i = 0; i < TURN_ITEMS && self->turn_bytes < TURN_BYTES; i++) {
        if (!self->is_reading && !begin_stream(self)) {
            return false;
        }
        struct stream *stream = self->due[self->next].stream;
        if (self->offset < stream->first_offset) { /* the records were removed meanwhile */
            job_drop_stream(self->job);
            job_begin_stream(self->job, &stream->id, stream->spec.table);
            self->offset = stream->first_offset;
        }
        bool is_unread = stream_may_seal(stream) && self->offset < self->end;
        int error = is_unread ? read_run(self, stream) : 0;
        bool is_good = stream_may_seal(stream); /* else it was deleted */
        if (is_good && error != 0) {
            self->error = error;
        }
        if (!is_good || error != 0) {
            job_drop_stream(self->job);
            self->offset = self->end;
        }
        /* It is far more than was measured if an object store was set meanwhile, or if batches
         * were unpacked. */
        if (self->offset >= self->end || job_bytes(self->job) > WASTE_KEPT_BYTES) {
            if (self->thins && error == 0) { /* thousands of tiny runs would slow the cache down */
                cold_trim(self->logd->cold, stream->log_group, self->offset);
            }
            self->is_reading = false;
            self->next++;
        }
    }
    return true;
}

/* --- the file --- */

/* An error here does not hold up the journal. */
static void end_thinning(struct sealer *self)
{
    const struct logd *logd = self->logd;
    if (self->error != 0 && self->thin_after_ms == 0) {
        log_warn("chunks cannot be joined or made smaller",
                 "dir=%s/chunks error=%s reason=\"%s\" action=\"tried again\"",
                 logd->options.data_dir, err_name(self->error), err_reason(self->error));
    }
    uint64_t pause_ms = seal_is_hurried(logd) ? HURRIED_PAUSE_MS : PAUSE_MS;
    self->thin_after_ms = self->error != 0 ? loop_now_ms(logd->loop) + pause_ms : 0;
    self->is_surveyed = false;
    self->error = 0;
    sealer_look(self);
}

/* All streams that were due have had their turn. */
static void end_round(struct sealer *self)
{
    struct logd *logd = self->logd;
    while (self->count != 0) {
        self->due[--self->count].stream->holds--;
    }
    if (self->thins) {
        end_thinning(self);
        return;
    }
    self->was_full = self->error == ERR_STORAGE_FULL && logd->needs_room && !self->was_full;
    if (self->was_full) {
        self->error = 0; /* publishers were faster: the next upload makes room */
        return;
    }
    if (self->error != 0 && !self->has_told) {
        log_warn("older records cannot be copied into chunks",
                 "dir=%s/chunks error=%s reason=\"%s\" action=\"they stay in the journal; tried "
                 "again\"",
                 logd->options.data_dir, err_name(self->error), err_reason(self->error));
    }
    self->has_told = self->error != 0;
    if (self->error != 0) {
        self->pause_until_ms =
            loop_now_ms(logd->loop) + (seal_is_hurried(logd) ? HURRIED_PAUSE_MS : PAUSE_MS);
        logd_start_saving(logd); /* its timer ends the pause */
    }
    self->error = 0;
    sealer_look(self);
}

static void end_job(struct sealer *self, int error)
{
    struct logd *logd = self->logd;
    /* Only the loop can judge damage and find other copies. It also learns how much room the blanks
     * really save (start_job). */
    self->is_careful = !self->is_careful && self->is_running &&
                       (error == ERR_AGAIN || (error == ERR_STORAGE_FULL && self->has_blanks));
    if (self->is_careful) {
        self->next = self->begin;
    } else if (error != 0) {
        self->error = error;
        self->next = self->count;
    }
    for (size_t i = self->begin; error == 0 && i < self->next; i++) {
        struct stream *stream = self->due[i].stream;
        if (self->due[i].is_blank && stream->to_blank != NULL) {
            (void) ranges_clear_range(stream->to_blank, self->due[i].first, self->due[i].end - 1);
            cold_drop(logd->cold, stream->log_group);
        }
        trim_chunks(stream); /* the stream may have removed the records meanwhile */
        if (stream_is_kept(stream)) {
            trim_extents(stream);
        }
    }
    logd->look_for_unused_files = true;
    job_destroy(&self->job);
    loop_timer_start(logd->loop, &self->rest_timer, REST_MS);
    logd_start_saving(logd); /* its timer brings more looks, until the buffers are freed */
    self->is_running = false;
    self->has_blanks = false;
    self->destroys = false;
    self->save = 0;
    self->begin = self->next;
    if (self->next < self->count && has_room(self)) {
        self->job = job_new(logd->chunks, self->reserve);
    } else {
        end_round(self);
    }
}

/* Before bytes are destroyed, the database must have their removal and their message IDs. The entry
 * in the journal is not enough: if it were damaged, the blanks would be, too. Returns 0, ERR_AGAIN
 * or another error. */
static int save_removals(struct sealer *self)
{
    struct logd *logd = self->logd;
    if (self->save != 0 && database_has_saved(logd->database, self->save)) {
        return 0;
    }
    if (!bdb_has_room(database_bdb(logd->database), true)) {
        return ERR_STORAGE_FULL;
    }
    self->save = self->save != 0 ? self->save : database_hurry(logd->database);
    int error = database_save(logd->database, loop_now_ms(logd->loop));
    if (error != 0) {
        logd_fail(logd, "database failed", err_name(error));
    }
    return error != 0 ? error : ERR_AGAIN;
}

/* Does the disk, an upload, an erasure or a stream's removal wait for the end of this round? */
static bool is_awaited(const struct sealer *self)
{
    const struct logd *logd = self->logd;
    uint64_t free_bytes = 0;
    for (size_t i = 0; i < self->count; i++) {
        if (!stream_may_seal(self->due[i].stream)) {
            return true;
        }
    }
    STREAM_EACH (logd, stream) {
        if (stream->ship.upto > stream->extents.first_offset) {
            return true;
        }
    }
    return logd->needs_room || logd->release_before != 0 ||
           fs_free_bytes(logd->dir_fd, &free_bytes) != 0 ||
           free_bytes < chunks_reserve(logd->chunks) + 2 * backlog_journal_goal(logd);
}

/* A low priority is not enough: it counts neither for the disk nor against other services. */
static void pace_next_job(struct sealer *self)
{
    uint64_t ms = read_rate_seal_ms(self->logd->read_rate, job_bytes(self->job));
    if (ms != 0 && !self->thins && !is_awaited(self)) {
        loop_timer_start(self->logd->loop, &self->pace_timer, ms);
    }
}

static int start_job(struct sealer *self)
{
    uint64_t planned = 0;
    for (size_t i = self->begin; i < self->next; i++) {
        planned += self->due[i].bytes;
    }
    uint64_t free_bytes = 0;
    if (self->has_blanks && job_bytes(self->job) < planned / 2 &&
        fs_free_bytes(self->logd->dir_fd, &free_bytes) == 0) {
        job_set_reserve(self->job, min_u64(self->reserve, least_reserve(self->logd, free_bytes)));
    }
    int error = self->destroys ? save_removals(self) : 0;
    if (error == 0) {
        if (backlog_is_behind(&self->backlog, self->logd)) {
            job_hurry(self->job);
        } else {
            pace_next_job(self);
        }
        job_start(self->job);
    }
    return error;
}

static bool job_turn(struct sealer *self)
{
    if (self->job == NULL ||
        (self->is_running ? !job_is_done(self->job) : wheel_timer_is_running(&self->pace_timer))) {
        return false;
    }
    if (self->is_running) {
        end_job(self, job_take(self->job));
        return self->job != NULL;
    }
    if (self->save == 0 && read_some(self)) {
        return true;
    }
    if (job_bytes(self->job) == 0) { /* all records were removed meanwhile */
        end_job(self, 0);
        return self->job != NULL;
    }
    int error = start_job(self);
    if (error == ERR_AGAIN) {
        return !bdb_is_lent(database_bdb(self->logd->database)); /* its return wakes the loop */
    }
    self->is_running = error == 0;
    if (error != 0) {
        end_job(self, error);
    }
    return false;
}

bool sealer_turn(struct sealer *self)
{
    TURN_JOB("sealing");
    if (job_has_spare(self->logd->chunks)) { /* others make files, too */
        loop_timer_ensure(self->logd->loop, &self->rest_timer, REST_MS);
    }
    bool is_busy = survey_turn(self->survey);
    return job_turn(self) || is_busy;
}
