/* round: see the header. Owns the file with the number of the last finished erasure. Must write
 * that number only when everything before it is on stable storage. Destroys nothing itself: each
 * stage hurries a mechanism that keeps all other records. */
#include "logd/erase/round.h"

#include "logd/chunk/stale.h"
#include "logd/erase/wanted.h"
#include "logd/ids/ids.h"
#include "logd/keys/summaries.h"
#include "logd/recovery/database.h"
#include "logd/recovery/release.h"
#include "logd/recovery/seal.h"
#include "logd/recovery/survey.h"
#include "logd/ship/lag.h"
#include "logd/ship/moment.h"
#include "logd/ship/sweep.h"

enum {
    GATHER_MS = 1000,   /* for further requests of the same program */
    LEADERS_MS = 10000, /* for leaders to get their streams ready */
    RETRY_MS = 2000,    /* at least, before a stage tries again */
    TRIES_MAX = 4,
    RETRY_SLOWDOWN = 4, /* a sweep waits so many times its own duration */
};

static const char DONE_FILE[] = "erased";

struct erase_round {
    struct logd *logd;
    struct wanted *wanted;
    uint64_t *rounds;  /* counter */
    bool has_read;     /* DONE_FILE */
    uint64_t cleaned;  /* the disk has finished the erasures up to this one */
    uint64_t sweeping; /* the running sweep of the store finishes these; 0: there is none */
    uint64_t done;
    uint64_t swept_ms;       /* when the last sweep began */
    uint64_t sweep_again_ms; /* 0: no sweep has failed */
    uint64_t seen;           /* the cluster's newest erasure when the last round began */
    uint64_t began_ms;       /* of the last round; 0: there was none */
    uint64_t due_ms;         /* since when another round is needed; 0: it is not */
    /* the running round: */
    const struct stage *stage; /* NULL: there is none */
    uint64_t upto;
    size_t streams;
    uint64_t awaited;  /* a round of the sealer, or a save of the database */
    uint64_t retry_ms; /* of stale files */
    size_t left;       /* stale files at the last try */
    unsigned tries;    /* that have not changed their number */
    bool is_stuck;     /* the last round has left stale files, and so has finished nothing */
};

static uint64_t now_ms(const struct erase_round *self)
{
    return loop_now_ms(self->logd->loop);
}

/* --- the stages: `begin` is called once, and then `is_over` until it returns true --- */

/* Until then, the replica may still get records, or its row in the database has some. */
static bool is_leaving(const struct stream *stream)
{
    if (!stream_is_deleted(stream)) {
        return stream_is_ending(stream) || stream_is_removed(stream);
    }
    return stream->replica != NULL ? replica_is_member(stream->replica) : stream_has_data(stream);
}

static void leaving_begin(struct erase_round *self)
{
    STREAM_EACH (self->logd, stream) {
        stream->erasure.is_awaited = is_leaving(stream);
    }
}

static bool leaving_is_over(struct erase_round *self)
{
    bool is_over = true;
    STREAM_EACH_WHILE (self->logd, stream, is_over) {
        is_over = !stream->erasure.is_awaited || !is_leaving(stream);
    }
    return is_over;
}

static void journal_begin(struct erase_round *self)
{
    journal_wipe_begin(self->logd->journal);
}

static bool journal_is_over(struct erase_round *self)
{
    struct logd *logd = self->logd;
    logd->release_before = journal_wipe_position(logd->journal);
    if (logd->release_before == 0) {
        return false;
    }
    if (journal_wipe_finish(logd->journal)) {
        logd->release_before = 0;
        return true;
    }
    if (journal_queued_bytes(logd->journal) == 0) { /* no entry may ever follow on an idle node */
        logd->applied_position = max_u64(logd->applied_position, logd->release_before);
    }
    sealer_look(logd->sealer);
    release_note(logd->release);
    return false;
}

/* From then on, every copy of a chunk has blanks for the erased records. */
static bool ids_are_over(struct erase_round *self)
{
    bool is_over = true;
    STREAM_EACH (self->logd, stream) {
        uint64_t end = stream->erasure.ready_end;
        if (stream->erasure.in_round != 0 && stream_may_seal(stream) &&
            stream->first_offset < end && survey_waste_below(stream) < end) {
            bool has_older_target = stream->ids != NULL && ids_keep_target(stream->ids) != 0;
            is_over = survey_save_ids(stream) && !has_older_target && is_over;
        }
    }
    return is_over;
}

static void copies_begin(struct erase_round *self)
{
    self->awaited = sealer_round(self->logd->sealer);
}

static bool copies_are_over(struct erase_round *self)
{
    return self->awaited == 0 || sealer_round(self->logd->sealer) != self->awaited;
}

static bool has_erased(void *ud, const struct uuid *id)
{
    const struct logd *logd = ud;
    const struct stream *stream = hash_get(logd->stream_ids, uuid_span(id));
    return stream == NULL || !stream_is_kept(stream) || stream->erasure.in_round != 0;
}

static void chunks_begin(struct erase_round *self)
{
    struct logd *logd = self->logd;
    STREAM_EACH (logd, stream) {
        if (stream->erasure.in_round != 0) {
            stale_mark_stream(logd->chunks, &(struct stale_stream){
                                                &stream->id, removal_logged(stream),
                                                stream->first_offset, stream->erasure.ready_end});
        }
    }
    stale_mark_leftovers(logd->chunks, has_erased, logd);
    self->left = 0;
}

/* Give up the stage if no file goes away, so that further rounds can clean all other files. */
static bool chunks_are_over(struct erase_round *self)
{
    struct logd *logd = self->logd;
    size_t left = stale_count(logd->chunks);
    if (left != 0 && (now_ms(self) < self->retry_ms || sealer_round(logd->sealer) != 0)) {
        sealer_look(logd->sealer);
        return false;
    }
    self->tries = left == self->left ? self->tries + 1 : 0;
    self->left = left;
    if (left != 0 && self->tries < TRIES_MAX) {
        self->retry_ms = now_ms(self) + RETRY_MS;
        stale_retry(logd->chunks);
        sealer_look(logd->sealer);
        return false;
    }
    bool was_stuck = self->is_stuck;
    self->is_stuck = left != 0 || stale_finish(logd->chunks) != 0;
    if (self->is_stuck && !was_stuck) {
        log_warn(
            "an erasure waits for chunk files that cannot be rewritten",
            "dir=%s/chunks action=\"tried again\" remedy=\"free some space, and mend or remove "
            "the records that adminctl stream verify --all names. If adminctl fsck names a "
            "file that cannot be read, stop logd and delete the file\"",
            logd->options.data_dir);
    }
    return true;
}

static void keys_begin(struct erase_round *self)
{
    STREAM_EACH (self->logd, stream) {
        if (stream->erasure.in_round != 0) {
            summaries_erase(stream);
        }
    }
}

static bool keys_are_over(struct erase_round *self)
{
    bool is_over = true;
    STREAM_EACH_WHILE (self->logd, stream, is_over) {
        is_over = stream->erasure.in_round == 0 || !summaries_are_erasing(stream);
    }
    return is_over && summaries_sync_erased(self->logd);
}

static void database_begin(struct erase_round *self)
{
    self->awaited = database_wipe(self->logd->database);
}

static bool database_is_over(struct erase_round *self)
{
    return database_has_saved(self->logd->database, self->awaited);
}

static const struct stage {
    erase_place place;
    void (*begin)(struct erase_round *self); /* may be NULL */
    bool (*is_over)(struct erase_round *self);
} STAGES[] = {
    {PLACE(REPLICA), leaving_begin, leaving_is_over},
    {PLACE(JOURNAL), journal_begin, journal_is_over},
    {PLACE(CHUNKS), NULL, ids_are_over},
    {PLACE(CHUNKS), copies_begin, copies_are_over},
    {PLACE(CHUNKS), chunks_begin, chunks_are_over},
    {PLACE(KEYS), keys_begin, keys_are_over},
    {PLACE(DATABASE), database_begin, database_is_over},
    {0},
};

/* --- rounds --- */

struct plan {
    uint64_t upto;    /* a round would finish the erasures up to this one */
    uint64_t ready;   /* the oldest erasure that a stream of that round has finished here */
    size_t streams;   /* of that round */
    bool has_waiting; /* some replicas are not ready yet */
};

static bool is_ready(const struct stream *stream)
{
    return stream->erasure.here < stream->erasure.ready && stream_may_seal(stream);
}

/* A replica that is not ready may leave the node instead, and then needs a later round. */
static struct plan make_plan(const struct erase_round *self)
{
    struct plan plan = {.upto = self->logd->mode.erasures.newest, .ready = UINT64_MAX};
    STREAM_EACH (self->logd, stream) {
        const struct erasure *erasure = &stream->erasure;
        uint64_t covered = is_ready(stream) ? erasure->ready : erasure->here;
        if (is_ready(stream)) {
            plan.streams++;
            plan.ready = min_u64(plan.ready, erasure->here);
        }
        if (stream_has_data(stream) && stream_is_kept(stream) && !stream_is_ending(stream) &&
            covered < wanted_of(self->wanted, stream)) {
            plan.upto = min_u64(plan.upto, max_u64(erasure->clear_upto, covered));
            plan.has_waiting = true;
        }
    }
    return plan;
}

static bool may_begin(struct erase_round *self, const struct plan *plan)
{
    const struct logd *logd = self->logd;
    self->due_ms = self->due_ms != 0 ? self->due_ms : now_ms(self);
    uint64_t waited_ms = now_ms(self) - self->due_ms;
    if (plan->has_waiting && waited_ms < LEADERS_MS) {
        return false;
    }
    if (erase_is_hurried(logd, min_u64(self->done, plan->ready))) {
        return true;
    }
    return waited_ms >= GATHER_MS &&
           (self->began_ms == 0 || now_ms(self) >= self->began_ms + erase_pause_ms(logd));
}

static void enter(struct erase_round *self, const struct stage *stage)
{
    self->stage = stage;
    self->retry_ms = 0;
    if (stage->begin != NULL) {
        stage->begin(self);
    }
}

static void begin(struct erase_round *self, const struct plan *plan)
{
    self->seen = self->logd->mode.erasures.newest;
    self->began_ms = now_ms(self);
    self->due_ms = 0;
    self->upto = plan->upto;
    self->streams = plan->streams;
    STREAM_EACH (self->logd, stream) {
        stream->erasure.in_round = is_ready(stream) ? stream->erasure.ready : 0;
    }
    enter(self, STAGES);
}

/* If a stream has left the round, its chunks may have stayed. */
static void end(struct erase_round *self)
{
    struct logd *logd = self->logd;
    size_t streams = 0;
    STREAM_EACH (logd, stream) {
        if (stream->erasure.in_round != 0 && stream_may_seal(stream) && !self->is_stuck) {
            stream->erasure.here = stream->erasure.in_round;
            stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
            streams++;
        }
        stream->erasure.in_round = 0;
    }
    self->cleaned = streams == self->streams && !self->is_stuck ? self->upto : 0;
    self->stage = NULL;
    ++*self->rounds;
    if (self->is_stuck) {
        return;
    }
    log_info("erased records have left this disk", "erasure=%" PRIu64 " streams=%zu ms=%" PRIu64,
             self->upto, streams, now_ms(self) - self->began_ms);
}

/* --- the node's objects with recent changes --- */

static void recent_begin(struct erase_round *self)
{
    self->swept_ms = now_ms(self);
    self->sweep_again_ms = 0;
    sweeper_erase(lag_sweeper(self->logd->lag),
                  (struct sweep_erasure){wanted_of_id, wanted_has_disk, self->wanted});
}

static bool recent_is_over(struct erase_round *self)
{
    int error = self->logd->lacks_store ? 0 : sweeper_erase_error(lag_sweeper(self->logd->lag));
    if (error == ERR_AGAIN && self->sweep_again_ms == 0) {
        /* The sweep's duration may include an outage of the store, or a suspended process. */
        uint64_t pause_ms = (now_ms(self) - self->swept_ms) * RETRY_SLOWDOWN;
        self->sweep_again_ms =
            now_ms(self) + RETRY_MS + min_u64(pause_ms, erase_pause_ms(self->logd));
    } else if (error == ERR_AGAIN && now_ms(self) >= self->sweep_again_ms) {
        recent_begin(self);
    }
    return error == 0;
}

/* The sweep may wait for any stream's leader, so it must not hold up the next round. */
static bool sweep(struct erase_round *self)
{
    if (self->sweeping == 0 && self->cleaned > self->done) {
        self->sweeping = self->cleaned;
        recent_begin(self);
    }
    if (self->sweeping == 0 || !recent_is_over(self)) {
        return self->sweeping != 0;
    }
    self->done = self->sweeping;
    self->sweeping = 0;
    (void) moment_write(self->logd->dir_fd, DONE_FILE,
                        self->done); /* or a start repeats the round */
    return self->cleaned > self->done;
}

/* --- steps --- */

bool erase_round_step(struct erase_round *self, erase_place *ret_place)
{
    uint64_t newest = self->logd->mode.erasures.newest;
    if (!self->has_read) {
        self->has_read = true;
        self->done = self->cleaned = self->seen = moment_read(self->logd->dir_fd, DONE_FILE);
    }
    self->done = self->done <= newest ? self->done : 0; /* the catalogue was set back */
    self->cleaned = self->cleaned <= newest ? self->cleaned : 0;
    bool is_due = false;
    if (self->stage == NULL) {
        struct plan plan = make_plan(self);
        is_due = plan.streams != 0 || plan.upto > self->cleaned || newest > self->seen;
        if (is_due && may_begin(self, &plan)) {
            begin(self, &plan);
        }
    }
    while (self->stage != NULL && self->stage->is_over(self)) {
        enter(self, self->stage + 1);
        if (self->stage->is_over == NULL) {
            end(self);
        }
    }
    bool is_sweeping = sweep(self);
    *ret_place = self->stage != NULL ? self->stage->place
                 : self->is_stuck    ? PLACE(CHUNKS)
                 : is_sweeping       ? PLACE(STORE)
                                     : PLACE(TURN);
    return self->stage != NULL || is_sweeping || is_due;
}

uint64_t erase_round_done(const struct erase_round *self)
{
    return self->done;
}

struct erase_round *erase_round_new(struct logd *logd, struct wanted *wanted)
{
    struct erase_round *self = OWNER_NEW(logd->owner, struct erase_round);
    self->logd = logd;
    self->wanted = wanted;
    self->rounds = metrics_counter(logd->options.metrics, "railgun_erase_rounds_total",
                                   "Rounds in which this node has cleaned its files of erased "
                                   "records.");
    return self;
}
