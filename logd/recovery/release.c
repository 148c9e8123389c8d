/* release: see the header. Owns the snapshot being written. A search visits all streams, so it
 * happens at most once in options.release_ms, and only after something has changed. Must never
 * release a file that is needed for replay, or to rebuild a lost database. */
#include "logd/recovery/release.h"

#include "common/run/turns.h"
#include "logd/cluster/fetch.h"
#include "logd/ids/ids.h"
#include "logd/recovery/seal.h"
#include "logd/recovery/snapshot.h"
#include "logd/recovery/database.h"
#include "logd/consumers/groups.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum {
    RELEASE_GAIN = 4, /* write snapshots only if this many times their size is released */
    RELEASE_SNAPSHOTS_PER_LOOK = 256,
    RELEASE_SNAPSHOT_BYTES_PER_LOOK = 1 << 20,
    /* estimated size of a stream's first snapshot, without its groups */
    SNAPSHOT_GUESS_BYTES = 512,
    SNAPSHOT_GUESS_GROUP_BYTES = 128,
};

struct release {
    struct logd *logd;
    struct wheel_timer timer;
    struct snapshot snapshot;
    uint64_t agreed_upto; /* files up to this one are released when agreed_save is done */
    uint64_t agreed_save; /* the number of a save of the database, from database_hurry */
    /* Files are released only when the database has the message IDs of their trimmed records. True
     * while the IDs of the files up to ids_upto are being written. */
    bool waits_for_ids;
    uint64_t ids_upto;
};

/* The oldest file with records of the stream. */
static uint64_t needs_records(const struct stream *stream)
{
    const struct extents *extents = &stream->extents;
    if (stream_is_damaged(stream)) {
        return 0;
    }
    return extents->live < extents->count ? journal_file_of(extents->items[extents->live].position)
                                          : UINT64_MAX;
}

/* The oldest file with any entry of the stream. */
static uint64_t needs_any(const struct stream *stream)
{
    uint64_t records = needs_records(stream);
    uint64_t needed = extents_needed(&stream->extents, stream->state_index);
    return needed != UINT64_MAX && journal_file_of(needed) < records ? journal_file_of(needed)
                                                                     : records;
}

static uint64_t snapshot_guess(const struct stream *stream)
{
    return stream->state_bytes != 0
               ? stream->state_bytes
               : SNAPSHOT_GUESS_BYTES + SNAPSHOT_GUESS_GROUP_BYTES * groups_count(stream->groups);
}

/* The newest file that no stream needs for its records. */
static uint64_t look_for_records(const struct release *self)
{
    struct logd *logd = self->logd;
    /* the journal is writing this file */
    uint64_t oldest = journal_file_of(journal_durable_upto(logd->journal));
    STREAM_EACH_WHILE (logd, stream, oldest != 0) {
        oldest = min_u64(oldest, needs_records(stream));
    }
    return oldest != 0 ? oldest - 1 : 0;
}

/* Find the oldest file that is needed for control entries, and the size of the snapshots that would
 * free the files up to `upto`. */
static void look_for_control(const struct release *self, uint64_t upto, uint64_t *ret_oldest,
                             uint64_t *ret_cost)
{
    uint64_t oldest = UINT64_MAX;
    uint64_t cost = 0;
    STREAM_EACH (self->logd, stream) {
        uint64_t needed = needs_any(stream);
        oldest = min_u64(oldest, needed);
        if (needed <= upto && stream->state_proposed <= stream->applied_index) {
            cost += snapshot_guess(stream) + stream->outbox.bytes;
        }
    }
    *ret_oldest = oldest;
    *ret_cost = cost;
}

/* Continue the current snapshot. Returns true if it waits for room in the journal. */
static bool snapshot_waits(struct release *self)
{
    if (self->snapshot.stream != NULL && snapshot_go_on(&self->snapshot) == ERR_AGAIN) {
        return true;
    }
    snapshot_drop(&self->snapshot);
    return false;
}

/* Write a snapshot of each stream that has control entries in the files up to `upto`, or whose
 * other replicas need a snapshot. If another node leads the stream, ask it for one. */
static void write_snapshots(struct release *self, uint64_t upto)
{
    unsigned count = 0;
    unsigned asked = 0;
    uint64_t bytes = 0;
    STREAM_EACH (self->logd, stream) {
        bool is_wanted = stream->state_wanted > stream->state_index;
        if ((!is_wanted && (upto == 0 || needs_any(stream) > upto)) || stream_is_ending(stream) ||
            stream->state_proposed > stream->applied_index) {
            continue;
        }
        if (!stream_leads(stream)) {
            if (upto != 0 && stream->replica != NULL && asked < RELEASE_SNAPSHOTS_PER_LOOK) {
                fetch_ask_snapshot(stream);
                asked++;
            }
            continue;
        }
        snapshot_make(&self->snapshot, stream);
        count++;
        bytes += self->snapshot.content.size;
        if (snapshot_waits(self) || count >= RELEASE_SNAPSHOTS_PER_LOOK ||
            bytes >= RELEASE_SNAPSHOT_BYTES_PER_LOOK) {
            return;
        }
    }
}

static void release_files(struct release *self, uint64_t upto)
{
    struct logd *logd = self->logd;
    struct journal_stats stats = journal_stats_read(logd->journal);
    uint64_t bytes = journal_file_bytes(logd->journal, stats.first_seq, upto);
    journal_release_before(logd->journal, (upto + 1) << 32);
    STREAM_EACH (logd, stream) {
        if (stream->replica != NULL && replica_is_member(stream->replica)) {
            trim_extents(stream); /* forget the extents that the journal has released */
        }
    }
    log_info("journal files released", "first=%" PRIu64 " last=%" PRIu64 " bytes=%" PRIu64,
             stats.first_seq, upto, bytes);
}

/* Without its database, a replica uses a snapshot only if the journal says that it is committed.
 * Returns true if the journal says so of all snapshots that replace the agreed files. */
static bool save_commits(struct logd *logd)
{
    bool is_done = true;
    STREAM_EACH (logd, stream) {
        if (stream->commit_to_save == 0 || stream->replica == NULL ||
            replica_save_commit(stream->replica, stream->commit_to_save)) {
            stream->commit_to_save = 0;
        } else {
            is_done = false;
        }
    }
    return is_done;
}

/* Decide to release the files up to `upto` as soon as the database has saved the current state.
 * They will not be needed later, because first offsets never decrease. */
static void agree(struct release *self, uint64_t upto)
{
    self->agreed_upto = upto;
    self->agreed_save = database_hurry(self->logd->database);
    STREAM_EACH (self->logd, stream) {
        if (stream->state_agreed != stream->state_index) {
            stream->state_agreed = stream->state_index;
            stream->commit_to_save = stream->applied_index;
        }
    }
    (void) save_commits(self->logd); /* release_agreed waits for it */
}

/* Release the agreed files if the database has saved its state. Returns true if the save is not
 * done yet. */
static bool release_agreed(struct release *self, uint64_t first_seq)
{
    struct logd *logd = self->logd;
    if (self->agreed_upto < first_seq) {
        return false;
    }
    if (!database_has_saved(logd->database, self->agreed_save)) {
        return true;
    }
    if (journal_file_of(database_saved_position(logd->database)) <= self->agreed_upto) {
        /* Save again: an ordinary save may not move the position. No save moves it past the last
         * applied entry, and a full follower may write only hard states after that entry. */
        uint64_t applied = journal_file_of(logd->applied_position);
        if (applied > first_seq) {
            agree(self, min_u64(self->agreed_upto, applied - 1));
        }
        return true;
    }
    if (!save_commits(logd)) {
        return true;
    }
    release_files(self, self->agreed_upto);
    return false;
}

/* Before files are released, write the message IDs of their records to the database: those of
 * removed records, and of records in chunks.
 * Returns the newest file that is not needed for IDs; UINT64_MAX: still being written. */
static uint64_t look_for_ids(struct release *self, uint64_t upto)
{
    bool is_done = true;
    STREAM_EACH (self->logd, stream) {
        if (stream->ids == NULL) {
            continue;
        }
        uint64_t target =
            self->waits_for_ids ? ids_keep_target(stream->ids) : stream->extents.first_offset;
        is_done = (target == 0 || ids_keep_below(stream->ids, target) == 0) && is_done;
    }
    if (!self->waits_for_ids) {
        self->ids_upto = upto;
    }
    self->waits_for_ids = !is_done;
    return is_done ? min_u64(upto, self->ids_upto) : UINT64_MAX;
}

/* Returns the oldest file that a replica needs. Replicas that need a file up to `upto` are told to
 * write their hard states again, at the end of the journal. */
static uint64_t look_for_replicas(const struct release *self, uint64_t upto)
{
    uint64_t oldest = UINT64_MAX;
    STREAM_EACH (self->logd, stream) {
        uint64_t needed =
            stream->replica != NULL ? journal_file_of(replica_needs(stream->replica)) : UINT64_MAX;
        if (needed <= upto && replica_renew(stream->replica) != 0) {
            return 0; /* it is busy, and those after it were not asked */
        }
        oldest = min_u64(oldest, needed);
    }
    return oldest;
}

/* Search once. Returns true if something is in progress: then search again soon. */
static bool look(struct release *self)
{
    struct logd *logd = self->logd;
    if (snapshot_waits(self)) {
        return true;
    }
    write_snapshots(self, 0);
    if (self->snapshot.stream != NULL) {
        return true;
    }
    struct journal_stats stats = journal_stats_read(logd->journal);
    /* First release the files agreed on before, so that a stream that is trimmed all the time does
     * not delay them. */
    bool is_agreed = release_agreed(self, stats.first_seq);
    stats = journal_stats_read(logd->journal);
    uint64_t upto = look_for_records(self);
    if (is_agreed || upto < stats.first_seq) {
        return is_agreed;
    }
    upto = look_for_ids(self, upto);
    if (upto == UINT64_MAX || upto < stats.first_seq) {
        return upto == UINT64_MAX;
    }
    uint64_t control = UINT64_MAX;
    uint64_t cost = 0;
    look_for_control(self, upto, &control, &cost);
    control = min_u64(control, look_for_replicas(self, upto));
    if (control == 0) {
        return true; /* a replica does not know yet what it needs */
    }
    bool is_under_way = control <= upto;
    if (cost != 0) {
        uint64_t gain = journal_file_bytes(logd->journal, stats.first_seq, upto);
        if (logd->release_before != 0 ||
            gain / (journal_is_full(logd->journal) ? 1 : RELEASE_GAIN) >= cost) {
            write_snapshots(self, upto);
        } else {
            is_under_way = false;
        }
    }
    upto = min_u64(upto, control - 1);
    if (upto >= stats.first_seq) {
        agree(self, upto);
    }
    return upto >= stats.first_seq || is_under_way;
}

void release_look(struct release *self)
{
    struct logd *logd = self->logd;
    if (logd->journal == NULL || !logd->recovered || logd->failed || logd->draining) {
        return;
    }
    if (!logd_has_level(logd, CLUSTER_LEVEL_SIX) || look(self)) {
        release_note(self);
    }
}

static void release_on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("releasing journal files");
    (void) timer;
    struct release *self = ud;
    struct logd *logd = self->logd;
    release_look(self);
    if (logd->journal == NULL || logd->failed || logd->draining || !seal_is_hurried(logd)) {
        return;
    }
    /* The save and the sealer would otherwise wait for their next second. */
    int error = database_has_saved(logd->database, self->agreed_save)
                    ? 0
                    : database_save(logd->database, loop_now_ms(logd->loop));
    if (error != 0) {
        logd_fail(logd, "database failed", err_name(error));
        return;
    }
    sealer_look(logd->sealer);
    release_note(self);
}

static void release_on_end(void *ud)
{
    struct release *self = ud;
    snapshot_drop(&self->snapshot);
}

struct release *release_new(struct logd *logd)
{
    struct release *self = OWNER_NEW(logd->owner, struct release);
    self->logd = logd;
    owner_timer(logd->owner, &self->timer, release_on_timer, self);
    owner_on_end(logd->workers, release_on_end, self);
    return self;
}

void release_note(struct release *self)
{
    enum { HURRIED_MS = 100, STREAMS_PER_MS = 20 }; /* each look walks all streams */
    const struct logd *logd = self->logd;
    uint64_t wait_ms = logd->options.release_ms;
    if (logd->journal != NULL && (seal_is_hurried(logd) || logd->release_before != 0)) {
        wait_ms = min_u64(wait_ms, HURRIED_MS + hash64_count(logd->streams) / STREAMS_PER_MS);
    }
    loop_timer_ensure(logd->loop, &self->timer, wait_ms);
}

uint64_t release_pinned_bytes(const struct release *self, const struct stream *stream)
{
    struct logd *logd = self->logd;
    uint64_t own = needs_records(stream);
    uint64_t others = journal_file_of(journal_durable_upto(logd->journal));
    if (own >= others) {
        return 0;
    }
    STREAM_EACH_WHILE (logd, other, own < others) {
        if (other != stream) {
            others = min_u64(others, needs_records(other));
        }
    }
    return own < others ? journal_file_bytes(logd->journal, own, others - 1) : 0;
}

bool release_uses(const struct release *self, const struct stream *stream)
{
    return self->snapshot.stream == stream;
}
