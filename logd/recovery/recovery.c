/* recovery: opens a data directory. The journal reports the extents of every log group, and
 * Berkeley DB has the applied state; the entries after that are read and applied again. So the time
 * depends on what was written since the last save, not on the amount of data.
 *
 * Reading a damaged offset returns CORRUPT. An offset is damaged if the journal has lost its
 * record. There are two signs of that: the offset is missing between two extents; or it is above
 * the last extent, and the database or the header of a damaged frame shows that it was assigned.
 * New offsets and indexes begin above the highest that can ever have been assigned. Never truncates
 * or removes a stream.
 *
 * A replica that has copied a log with gaps is loaded by the same steps while logd runs. */

#include "common/base/str.h"
#include "common/run/small_file.h"
#include "common/run/workers.h"
#include "common/store/objects.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/removed.h"
#include "logd/cluster/neighbours.h"
#include "logd/consumers/groups.h"
#include "logd/ids/copy.h"
#include "logd/ids/ids.h"
#include "logd/records/unpacked.h"
#include "logd/recovery/found.h"
#include "logd/recovery/snapshot.h"
#include "logd/recovery/database.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum {
    /* smallest size of a frame; a damaged range of N bytes had at most N / 80 entries */
    FRAME_BYTES_MIN = 80,
    RECORD_BYTES_MIN = 2, /* smallest size of a record: a tag and a length */
};

struct damaged_bytes {
    uint64_t position;
    uint64_t bytes;
};

struct recovery {
    struct logd *logd;
    struct founds *founds;         /* streams with several replicas */
    struct damaged_bytes *unknown; /* damaged ranges of unknown log groups */
    size_t unknown_count;
    int error;
    char dir[4100]; /* of the journal */
};

/* --- what the journal reports --- */

static void recovery_on_extent(void *ud, const struct extent *extent)
{
    struct recovery *self = ud;
    if (removed_is_deleted(self->logd, extent->group)) {
        return;
    }
    struct stream *stream = streams_get_or_make(self->logd, extent->group);
    if (founds_take_extent(self->founds, stream, extent)) {
        return;
    }
    int error = extents_push(&stream->extents, extent);
    if (error != 0 && self->error == 0) {
        log_error("the journal's entries are out of order",
                  "log_group=%" PRIu64 " position=%" PRIx64 " first_index=%" PRIu64
                  " after=%" PRIu64 " action=\"not started\"",
                  extent->group, extent->position, extent->first_index,
                  extents_last_index(&stream->extents));
        self->error = error;
    }
}

static void recovery_on_control(void *ud, const struct journal_entry *entry)
{
    struct recovery *self = ud;
    int error =
        entry->type == JOURNAL_HARD_STATE ? founds_take_hard(self->founds, entry) : ERR_BAD_FORMAT;
    if (error != 0 && self->error == 0) {
        log_error("the journal has something unknown",
                  "log_group=%" PRIu64
                  " type=%d action=\"not started; a newer version wrote this\"",
                  entry->group, entry->type);
        self->error = error;
    }
}

static void recovery_on_corrupt(void *ud, uint64_t position, uint64_t bytes,
                                const struct journal_entry *known)
{
    struct recovery *self = ud;
    log_error(
        "the journal is damaged",
        "file=\"%s/%010" PRIu64 ".jnl\" position=%" PRIx64 " bytes=%" PRIu64 " log_group=%" PRIu64
        " action=\"its records are copied from other replicas; else reads return CORRUPT\""
        " remedy=\"adminctl cluster status says if something is lost\"",
        self->dir, journal_file_of(position), position, bytes, known != NULL ? known->group : 0);
    founds_note_damage(self->founds, known);
    if (known == NULL) {
        self->unknown = mem_resize(self->unknown, self->unknown_count + 1, sizeof(*self->unknown));
        self->unknown[self->unknown_count++] = (struct damaged_bytes){position, bytes};
        return;
    }
    if (known->type == JOURNAL_ENTRY) {
        struct extent extent = extent_of(known, position, (uint32_t) bytes);
        extent.is_damaged = true;
        recovery_on_extent(self, &extent);
    }
}

static void recovery_on_flaw(void *ud, const char *name, const char *problem, const char *remedy)
{
    const struct recovery *self = ud;
    small_file_log_damage(self->dir, name, problem, remedy);
}

/* --- ends and holes of a stream --- */

/* Returns the size of the damaged ranges that may have held newer entries of this stream. Nobody
 * knows which log groups their entries belonged to. */
static uint64_t recovery_suspect_bytes(const struct recovery *self, const struct stream *stream)
{
    uint64_t saved = database_saved_position(self->logd->database);
    uint64_t end = 0;
    if (stream->extents.count != 0) {
        const struct extent *last = &stream->extents.items[stream->extents.count - 1];
        end = last->position + last->bytes;
    }
    uint64_t bytes = 0;
    for (size_t i = 0; i < self->unknown_count; i++) {
        const struct damaged_bytes *range = &self->unknown[i];
        uint64_t range_end = range->position + range->bytes;
        if (range_end > saved && range->position >= end) {
            bytes += range_end - max_u64(range->position, saved);
        }
    }
    return bytes;
}

/* Report lost entries: consumer groups may return to an earlier state. Entries up to `known` were
 * loaded from the database. */
static void recovery_check_indexes(const struct stream *stream, uint64_t known, uint64_t last_index)
{
    uint64_t next = 1;
    for (size_t i = 0; i <= stream->extents.count; i++) {
        bool at_end = i == stream->extents.count;
        uint64_t first = at_end ? last_index + 1 : stream->extents.items[i].first_index;
        if (first > next && first - 1 > known) {
            log_error(
                "entries of a stream's log are lost",
                "log_group=%" PRIu64 " first_index=%" PRIu64 " last_index=%" PRIu64
                " action=\"served without them; consumer groups may get some messages again\"",
                stream->log_group, next, first - 1);
        }
        next = at_end ? next : stream->extents.items[i].last_index + 1;
    }
}

/* Are the stream's first records missing, but not because the journal is damaged? Then there is no
 * gap between its first entry and the first record that is left. */
static bool begins_late(const struct stream *stream, uint64_t found)
{
    const struct extents *extents = &stream->extents;
    size_t i = 0;
    if (chunks_covered(stream->logd->chunks, &stream->id, found) > found) {
        return true;
    }
    while (i + 1 < extents->count && extents->items[i].records == 0 &&
           extents->items[i + 1].first_index == extents->items[i].last_index + 1) {
        i++;
    }
    return i < extents->count && extents->items[i].records != 0;
}

/* `is_member`: the stream has several replicas. If its first records are not in the journal and not
 * in chunks, they were removed, and this replica does not know yet that this is committed. */
static void recovery_note_holes(struct stream *stream, uint64_t next_offset, bool is_member)
{
    const struct chunks *chunks = stream->logd->chunks;
    struct cold_stream places = stream_places(stream);
    uint64_t next = stream->first_offset;
    uint64_t found = cold_next(chunks, &places, next, next_offset);
    next = is_member && found < next_offset && begins_late(stream, found) ? found : next;
    while ((next = cold_covered(chunks, &places, next, next_offset)) < next_offset) {
        struct range lacks = shipped_lacks(&stream->shipped, next);
        uint64_t end = cold_next(chunks, &places, next, next_offset);
        end = lacks.last < end ? lacks.last + 1 : end;
        if (lacks.first < end) {
            stream_note_corrupt(stream, lacks.first, end - 1,
                                end < next_offset ? "missing in the journal"
                                                  : "missing at the end of the journal");
        }
        next = end;
    }
}

static void recovery_take_time(struct stream *stream)
{
    if (stream->extents.count != 0) {
        const struct extent *last = &stream->extents.items[stream->extents.count - 1];
        stream->ts_us = max_u64(stream->ts_us, last->last_ts_us);
    }
}

/* Find the last index that was assigned, as far as it is known, and set next_offset. */
static uint64_t recovery_find_end(struct recovery *self, struct stream *stream)
{
    uint64_t last_index = max_u64(extents_last_index(&stream->extents), stream->applied_saved);
    uint64_t next_offset = max_u64(extents_end_offset(&stream->extents), stream->next_offset);
    if (founds_has(self->founds, stream)) {
        last_index = founds_committed(self->founds, stream);
    }
    recovery_take_time(stream);
    stream->next_offset = next_offset;
    stream->next_proposed = next_offset;
    return last_index;
}

/* Remove the extents of damaged entries. They were needed only to find the end of the log. Their
 * offsets become holes. */
static void recovery_drop_damaged(struct stream *stream)
{
    struct extents found = stream->extents;
    size_t first = 0;
    while (first < found.count && !found.items[first].is_damaged) {
        first++;
    }
    if (first == found.count) {
        return;
    }
    stream->extents = (struct extents){0};
    for (size_t i = 0; i < found.count; i++) {
        if (!found.items[i].is_damaged) {
            (void) extents_push(&stream->extents, &found.items[i]); /* they were in order */
        }
    }
    extents_release(&found);
}

/* Does the next chunk end at a time before that of this offset? */
static bool has_older_chunk(const struct stream *stream, uint64_t offset, uint64_t ts_us)
{
    const struct chunk_place *place = chunks_find(stream->logd->chunks, &stream->id, offset);
    return place != NULL && !place->has_blanks && place->last_ts_us != 0 &&
           place->last_ts_us < ts_us;
}

/* Chunks that a repair has given up may have stayed: in data of format 5, or in a file that could
 * not be read then. Their times reveal them. They go only where the journal has all records. */
static int recovery_disown_older(const struct stream *stream)
{
    uint64_t end = stream->next_offset;
    if (stream->repairs == 0 || stream->extents.count == 0 || stream_has_foreign_times(stream)) {
        return 0;
    }
    /* The time of the last entry: other times of the stream may be only upper bounds. */
    uint64_t last_us = stream->extents.items[stream->extents.count - 1].last_ts_us;
    uint64_t from = has_older_chunk(stream, end, last_us) ? end : 0;
    for (size_t i = stream->extents.count; i-- > 0;) {
        const struct extent *extent = &stream->extents.items[i];
        if (extent->records != 0 && extent->base + extent->records == end) {
            /* a leader's first entry has no time */
            uint64_t first_us = max_u64(extent->first_ts_us, i != 0 ? extent[-1].last_ts_us : 0);
            end = extent->base;
            from = has_older_chunk(stream, end, first_us) ? end : from;
        }
    }
    int error = from != 0 ? ERR_AGAIN : 0;
    while (error == ERR_AGAIN) {
        error = chunks_disown(stream->logd->chunks, &stream->id, from);
    }
    if (error != 0) {
        log_error("chunks from before a repair cannot be dropped",
                  "log_group=%" PRIu64 " error=%s action=\"not started\" remedy=\"check the disk, "
                  "and make room on it\"",
                  stream->log_group, err_name(error));
    }
    return error;
}

/* After the replay: mark missing offsets, and allow for entries in damaged ranges. Returns the
 * highest index that can ever have been assigned. */
static uint64_t recovery_settle(const struct recovery *self, struct stream *stream, uint64_t known,
                                uint64_t last_index)
{
    last_index = max_u64(last_index, stream->applied_index);
    if (!stream_is_deleted(stream)) {
        uint64_t suspect =
            founds_has(self->founds, stream) ? 0 : recovery_suspect_bytes(self, stream);
        if (suspect != 0) {
            last_index += suspect / FRAME_BYTES_MIN + 1;
            stream->next_offset += suspect / RECORD_BYTES_MIN;
        }
        recovery_check_indexes(stream, known, last_index);
        bool is_member = founds_has(self->founds, stream);
        recovery_note_holes(stream, founds_end_offset(self->founds, stream), is_member);
        if (is_member) {
            extents_keep(&stream->extents, 1); /* all of them: other replicas may need them */
        }
        trim_extents(stream);
    }
    trim_chunks(stream);
    stream->next_proposed = stream->next_offset;
    return last_index;
}

/* --- replay --- */

struct replay {
    struct stream *stream;
    uint64_t applied;
    uint64_t next; /* the index that should come next */
    bool has_missed;
    int error;
};

/* The replay goes on with this entry. */
static void replay_reach(struct replay *self, uint64_t index)
{
    if (index > self->next && self->stream->groups != NULL) {
        groups_miss_entry(self->stream->groups);
        self->has_missed = true;
    }
    self->next = max_u64(self->next, index + 1);
}

static int replay_visit(void *ud, const struct journal_entry *entry, uint64_t position,
                        uint32_t frame_bytes)
{
    (void) frame_bytes;
    struct replay *self = ud;
    struct stream *stream = self->stream;
    if (entry->type != JOURNAL_ENTRY || entry->index <= stream->applied_index) {
        return 0;
    }
    replay_reach(self, entry->index);
    if (entry->count != 0) {
        stream->last_ts_us = entry->ts_us;
        stream_apply_origin(stream, entry);
        removal_apply_blank(stream, entry);
        return 0;
    }
    stream->applied_index = entry->index;
    self->applied++;
    int error = stream_apply_control(stream, entry);
    if (error != 0) {
        log_error("an entry of a stream's log cannot be understood",
                  "log_group=%" PRIu64 " index=%" PRIu64 " kind=%u position=%" PRIx64
                  " action=\"not started; a newer version may have written it\"",
                  stream->log_group, entry->index, entry->kind, position);
        self->error = error;
        return 1;
    }
    return 0;
}

/* Are entries missing after those in the database, because they were released or are damaged? */
static bool recovery_has_gap(const struct stream *stream)
{
    uint64_t next = stream->applied_saved + 1;
    size_t i = extents_find_index(&stream->extents, next);
    for (; i < stream->extents.count; i++) {
        const struct extent *extent = &stream->extents.items[i];
        if (extent->first_index > next) {
            return true;
        }
        next = extent->last_index + 1;
    }
    return false;
}

/* Has neither the database nor the journal the oldest entries? A follower whose disk is full may
 * release them without a snapshot (trim_ahead). If it then loses its database, it is useless. */
static bool recovery_lacks_beginning(const struct stream *stream, uint64_t last_index)
{
    return !stream_is_deleted(stream) && last_index > stream->applied_saved &&
           (stream->extents.count == 0 ||
            stream->extents.items[0].first_index > stream->applied_saved + 1);
}

/* Apply the journal's entries after stream->applied_index. Batches are read, too, for their
 * origins: a publish may be repeated after the restart. */
static int recovery_replay(struct stream *stream, uint64_t last_index, bool *ret_damaged)
{
    struct replay replay = {.stream = stream, .next = stream->applied_index + 1};
    *ret_damaged = false;
    size_t i = extents_find_index(&stream->extents, stream->applied_index + 1);
    while (i < stream->extents.count && replay.error == 0) {
        /* a copy, because deleting the stream releases the extents */
        struct extent extent = stream->extents.items[i++];
        bool damaged = false;
        int error = cold_walk(stream->logd->journal, &extent, replay_visit, &replay, &damaged);
        if (error != 0) {
            log_error("the journal cannot be read",
                      "log_group=%" PRIu64 " position=%" PRIx64 " error=%s action=\"not started\"",
                      stream->log_group, extent.position, err_name(error));
            return error;
        }
        if (damaged) {
            *ret_damaged = true;
            log_error("entries of a stream's log are damaged",
                      "log_group=%" PRIu64 " first_index=%" PRIu64 " last_index=%" PRIu64
                      " action=\"served without them; consumer groups may be redelivered "
                      "something\"",
                      stream->log_group, extent.first_index, extent.last_index);
        }
    }
    if (replay.has_missed || *ret_damaged || replay.next <= last_index) {
        stream->last_ts_us = stream->ts_us; /* an entry that was not seen may have had records */
    }
    if (replay.has_missed && stream->groups != NULL) {
        groups_seek_back(stream->groups);
    }
    if (replay.applied != 0 || replay.has_missed) {
        stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    }
    return replay.error;
}

/* The journal may have lost records at its end that are in a chunk. */
static void recovery_add_chunks(struct stream *stream)
{
    const struct chunks *chunks = stream->logd->chunks;
    uint64_t end = chunks_end(chunks, &stream->id);
    if (end > stream->next_offset) {
        uint64_t last_ts_us = chunks_find(chunks, &stream->id, end - 1)->last_ts_us;
        stream->next_offset = end;
        stream->last_ts_us = max_u64(stream->last_ts_us, last_ts_us);
        stream->ts_us = max_u64(stream->ts_us, last_ts_us);
    }
}

/* It may also have lost records that were removed. New records must not get their offsets. */
static void recovery_add_removed(struct stream *stream)
{
    struct range run;
    while (offset_set_find_from(&stream->removal.removed, stream->next_offset, &run)) {
        stream->next_offset = run.last + 1;
    }
}

/* What recovery_apply has met. */
struct applied {
    uint64_t known; /* the entries up to this one were in the database or in a snapshot */
    bool has_snapshot;
    bool is_damaged;
};

/* Bring the stream from the state of stream->applied_saved to that of the entry `last_index`.
 * Returns 0, or an error that has been logged. */
static int recovery_apply(struct stream *stream, bool is_member, uint64_t snapshot_at,
                          uint64_t last_index, struct applied *ret_applied)
{
    bool found = false;
    bool is_damaged = false;
    uint64_t from = max_u64(snapshot_at, stream->applied_saved + 1);
    int error = recovery_has_gap(stream) ? snapshot_recover(stream, from, &found) : 0;
    if (error != 0) {
        log_error("a snapshot in a stream's log cannot be read",
                  "log_group=%" PRIu64 " error=%s action=\"not started\"", stream->log_group,
                  err_name(error));
    } else if (found && stream->ids != NULL) {
        error = ids_copy_take(stream->ids);
    }
    recovery_take_time(stream); /* a snapshot has an earlier one */
    bool lacks_beginning = is_member && !found && recovery_lacks_beginning(stream, last_index);
    *ret_applied = (struct applied){.known = stream->applied_index, .has_snapshot = found};
    error = error == 0 ? recovery_replay(stream, last_index, &is_damaged) : error;
    ret_applied->is_damaged = is_damaged || lacks_beginning;
    if (!is_member) {
        recovery_add_chunks(stream);
        recovery_add_removed(stream);
    }
    return error == 0 && stream->ids != NULL ? ids_recover(stream->ids) : error;
}

static int recovery_finish_stream(struct recovery *self, struct stream *stream)
{
    if (stream->applied_saved == 0 && removed_upto(self->logd, stream->log_group) != 0) {
        stream->groups_replaced = true; /* the database may have the groups of a removed replica */
    }
    if (founds_is_removed(self->founds, stream)) {
        stream_follow(stream);
        uint32_t begun = removed_begun(self->logd, stream->log_group);
        if (begun > removed_upto(self->logd, stream->log_group) &&
            founds_is_damaged(self->founds, stream)) { /* nothing of the next replica is left */
            stream->incarnation = begun;
            return founds_open(self->founds, stream, true);
        }
        extents_release(&stream->extents);
        return 0;
    }
    bool is_member = founds_has(self->founds, stream);
    int error = is_member ? founds_take_extents(self->founds, stream) : 0;
    if (error != 0) {
        return error;
    }
    uint64_t saved_next = stream->next_offset;
    uint64_t last_index = recovery_find_end(self, stream);
    recovery_drop_damaged(stream);
    struct applied applied;
    error = recovery_apply(stream, is_member, 0, last_index, &applied);
    error = error == 0 && !applied.is_damaged ? recovery_disown_older(stream) : error;
    if (error != 0) {
        return error;
    }
    bool found = applied.has_snapshot;
    last_index = recovery_settle(self, stream, applied.known, last_index);
    if (stream_is_deleted(stream)) { /* it was saved as deleted, but its extents were found again */
        extents_release(&stream->extents);
        stream->first_offset = stream->next_offset;
    } else if (stream->config.size == 0 && !is_member) {
        log_error("a stream's configuration is lost",
                  "log_group=%" PRIu64
                  " action=\"served without a name until the catalogue gives it\"",
                  stream->log_group);
    }
    if (found || stream->applied_index != last_index || saved_next != stream->next_offset) {
        stream->applied_index = last_index;
        stream_mark_unsaved(stream, found ? STREAM_UNSAVED_CONTROL : STREAM_UNSAVED_OFFSETS);
    }
    if (is_member || stream->incarnation != 0) {
        return founds_open(self->founds, stream, applied.is_damaged);
    }
    uint64_t term = 1;
    stream->replica =
        replica_open(self->logd->replicas, stream->log_group, term, last_index, stream);
    return 0;
}

/* --- a copy, while logd runs --- */

/* Let the stream look as if it had been saved now, and read again with the copy in the journal. */
static int recovery_unload(struct stream *stream, const struct replica_found *copy)
{
    struct logd *logd = stream->logd;
    int error = 0;
    tail_drop(logd->tail, &stream->tail);
    unpacked_drop(logd->unpacked, stream->log_group);
    cold_drop(logd->cold, stream->log_group);
    ranges_destroy(&stream->corrupt);
    if (stream->ids != NULL) {
        ids_unload(stream->ids);
    }
    for (size_t i = 0; i < copy->count && error == 0 && !stream_is_deleted(stream); i++) {
        const struct extent *extent = &copy->extents[i];
        error = extents_push(&stream->extents, extent);
        logd->applied_position = max_u64(logd->applied_position, extent->position + extent->bytes);
    }
    stream->applied_saved = stream->applied_index;
    stream->next_offset = max_u64(stream->next_offset, extents_end_offset(&stream->extents));
    return error;
}

void recovery_load_copy(struct stream *stream, uint64_t snapshot_at)
{
    struct replica *replica = stream->replica;
    const struct replica_found *copy = replica_copy_gap(replica);
    uint64_t last_index = replica_found_last(copy);
    struct applied applied = {0};
    stream->replica = NULL; /* so entries are applied as during recovery */
    int error = recovery_unload(stream, copy);
    error = error == 0 ? recovery_apply(stream, true, snapshot_at, last_index, &applied) : error;
    if (error == 0 && !stream_is_deleted(stream)) {
        recovery_note_holes(stream, stream->next_offset, true);
    }
    stream->replica = replica;
    stream->applied_index = max_u64(stream->applied_index, last_index);
    stream->next_proposed = stream->next_offset;
    if (error != 0) {
        logd_fail(stream->logd, "a copied replica cannot be loaded", err_name(error));
    } else if (applied.is_damaged) {
        replica_close(&stream->replica);
        founds_give_up(stream);
    } else {
        stream_recover_clock(stream, false);
        trim_extents(stream);
        trim_chunks(stream);
        stream_doubt_corrupt(stream);
        stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
        stream->logd->look_for_unused_files = true;
        replica_copy_resume(replica);
    }
}

/* --- the start --- */

static void recovery_on_poisoned(void *set_ud)
{
    struct logd *logd = set_ud;
    const char *detail =
        STR_FORMAT(200, "a write or sync failed: %s; what was not acknowledged is unknown",
                   journal_failure(logd->journal));
    logd_fail(logd, "journal poisoned", detail);
}

/* Warn if the disk has no room for two journal files, the reserve, and the space that stays free.
 * With less, publishing stops when the first file is full, and removing records does not help. */
static void warn_of_small_disk(const struct logd *logd)
{
    const struct journal_options *journal = &logd->options.journal;
    uint64_t needed = 2 * journal->file_bytes + journal->reserve_bytes + journal->disk_free_min;
    uint64_t total = fs_total_bytes(logd->options.data_dir);
    if (total < needed) {
        log_warn("the disk is too small for these settings",
                 "dir=%s bytes=%" PRIu64 " needed=%" PRIu64
                 " action=\"it may soon refuse to publish: set journal.file_size, journal.reserve"
                 " and limits.batch_size lower\"",
                 logd->options.data_dir, total, needed);
    }
}

static int recovery_open_journal(struct recovery *self)
{
    struct logd *logd = self->logd;
    const char *dir = self->dir;
    (void) snprintf(self->dir, sizeof(self->dir), "%s/journal", logd->options.data_dir);
    struct journal_options options = logd->options.journal;
    options.dir = dir;
    struct journal_visitor visitor = {
        .on_extent = recovery_on_extent,
        .on_control = recovery_on_control,
        .on_corrupt = recovery_on_corrupt,
        .on_flaw = recovery_on_flaw,
        .ud = self,
    };
    struct journal_recovery found = {0};
    warn_of_small_disk(logd);
    int error = journal_open(&options, &visitor, &found, &logd->journal);
    if (error != 0) {
        log_error("the journal cannot be opened",
                  "dir=%s error=%s reason=\"%s\" action=\"not started\"", dir, err_name(error),
                  err_reason(error));
        return error;
    }
    log_info("journal open",
             "files=%" PRIu64 " scanned=%" PRIu64 " frames_scanned=%" PRIu64 " torn_bytes=%" PRIu64
             " corrupt_ranges=%" PRIu64,
             found.files, found.files_scanned, found.frames_scanned, found.torn_bytes,
             found.corrupt_ranges);
    if (found.copies_on_write) {
        log_warn("this file system cannot reserve disk space",
                 "dir=%s reason=\"it copies on write\""
                 " action=\"never let it get full: the journal may fail then\"",
                 dir);
    }
    return self->error;
}

static int recovery_open_chunks(struct logd *logd)
{
    const char *dir = STR_FORMAT(4100, "%s/chunks", logd->options.data_dir);
    int error = chunks_open(dir, logd->options.chunk_ops, &logd->chunks);
    if (error == 0) {
        error = chunks_set_workers(logd->chunks, logd->loop, workers_count(logd->options.workers));
    }
    if (error != 0) {
        log_error("the folder with chunks cannot be opened",
                  "dir=%s error=%s reason=\"%s\" action=\"not started\"", dir, err_name(error),
                  err_reason(error));
    }
    return error;
}

static void on_journal_file(void *ud, const char *name)
{
    bool *has_file = ud;
    *has_file = *has_file || strstr(name, ".jnl") != NULL;
}

/* Without journal and database, streams would begin again with offset 1, and readers would get the
 * old records from chunks instead of the new ones. */
static int recovery_check_journal(const struct logd *logd)
{
    struct objects files;
    LOCAL_BUF(dir);
    bool has_file = false;
    if (chunks_files(logd->chunks) == 0 || hash64_count(logd->streams) != 0) {
        return 0;
    }
    buf_printf(&dir, "dir:%s/journal", logd->options.data_dir);
    int error = objects_open(&files, buf_text(&dir), NULL);
    if (error == 0) {
        error = objects_list(&files, on_journal_file, &has_file);
        objects_close(&files);
    }
    if (error == 0 && !has_file) {
        error = ERR_NOT_FOUND;
        log_error("the journal is missing, but there are older records",
                  "dir=%s/journal action=\"not started\" remedy=\"bring the journal back; without "
                  "it, move the whole data directory away: streams with replicas are copied from "
                  "the other nodes\"",
                  logd->options.data_dir);
    }
    return error;
}

/* Create the replicas and the reader of old records. Both need the open journal. */
static void recovery_begin_replicas(struct logd *logd)
{
    struct replica_handlers handlers = {
        .apply = stream_apply, .poisoned = recovery_on_poisoned, .set_ud = logd};
    neighbours_handlers(&handlers);
    logd->replicas = replica_set_new(logd->journal, &handlers);
    neighbours_begin(logd->neighbours);
    logd->cold = cold_new(logd->loop, logd->journal, logd->chunks, logd->options.cold_bytes,
                          workers_count(logd->options.workers));
}

static int recover_streams(struct recovery *self)
{
    struct logd *logd = self->logd;
    int error = recovery_open_journal(self);
    if (error != 0) {
        return error;
    }
    recovery_begin_replicas(logd);
    journal_skip_unreadable(logd->journal, true);
    STREAM_EACH (logd, stream) {
        error = recovery_finish_stream(self, stream);
        if (error != 0) {
            return error;
        }
    }
    journal_skip_unreadable(logd->journal, false);
    logd->applied_position = journal_durable_upto(logd->journal);
    return ids_copy_drop(logd->ids, 0);
}

int recovery_run(struct logd *logd)
{
    int error = recovery_open_chunks(logd);
    if (error != 0) {
        return error;
    }
    error = recovery_check_journal(logd);
    if (error != 0) {
        return error;
    }
    struct recovery self = {.logd = logd, .founds = founds_new(logd)};
    error = recover_streams(&self);
    founds_destroy(&self.founds);
    mem_free(self.unknown);
    return error;
}
