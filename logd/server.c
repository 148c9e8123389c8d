/* server: the daemon as a whole: opens everything in the right order, ends each turn, does
 * housekeeping, drains and closes. Owns every part. Must never answer a publish before the journal
 * has it, and never continue after the journal or the database failed. */

#include <malloc.h>

#include "common/base/str.h"
#include "common/bus/bundle.h"
#include "common/run/small_file.h"
#include "common/run/stint.h"
#include "common/run/turns.h"
#include "common/store/lock.h"
#include "common/store/steady.h"
#include "logd/append/append.h"
#include "logd/callbacks.h"
#include "logd/catalog/client.h"
#include "logd/chunk/chunks.h"
#include "logd/chunk/job.h"
#include "logd/cluster/leads.h"
#include "logd/cluster/fetch.h"
#include "logd/cluster/fitness.h"
#include "logd/cluster/handover.h"
#include "logd/cluster/neighbours.h"
#include "logd/cluster/regroup.h"
#include "logd/cluster/repair.h"
#include "logd/cluster/replicas.h"
#include "logd/cluster/removed.h"
#include "logd/cluster/stopped.h"
#include "logd/consumers/finished.h"
#include "logd/consumers/remote.h"
#include "logd/consumers/dead_elsewhere.h"
#include "logd/consumers/forward.h"
#include "logd/readers/remove_request.h"
#include "logd/txn/outputs.h"
#include "logd/base/clocks.h"
#include "logd/base/events.h"
#include "logd/consumers/groups.h"
#include "logd/erase/eraser.h"
#include "logd/ids/cold.h"
#include "logd/catalog/parking.h"
#include "logd/stream/read_index.h"
#include "logd/keys/compaction.h"
#include "logd/keys/selection.h"
#include "logd/keys/summaries.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/ends.h"
#include "logd/readers/readers.h"
#include "logd/readers/scanner.h"
#include "logd/records/unpacked.h"
#include "logd/stream/repeats.h"
#include "logd/stream/rereader.h"
#include "logd/recovery/release.h"
#include "logd/recovery/seal.h"
#include "logd/repair/gather.h"
#include "logd/repair/reports.h"
#include "logd/repair/survivor.h"
#include "logd/ship/lag.h"
#include "logd/ship/ship.h"
#include "logd/stream/retention.h"
#include "logd/recovery/database.h"
#include "logd/stream/body.h"
#include "logd/stream/wants.h"
#include "logd/stream/single_read.h"
#include "logd/stream/table.h"
#include "logd/timers/timers.h"
#include "logd/txn/transact.h"

/* Free disk space that an outbox needs, as a multiple of its size. A save puts the old and the new
 * value into the database's log, and a purge needs a snapshot in the journal. */
enum { OUTBOX_DISK_COPIES = 3 };

enum {
    TAIL_IDLE_SECONDS = 20, /* after this time without new records, the tail shrinks to an eighth */
    DRAIN_FLUSH_AHEAD_MS = 60000,
};

static const char CLUSTER_FILE[] = "cluster-id";

void logd_options_default(struct logd_options *self)
{
    *self = (struct logd_options){
        .limits = batch_limits_default(),
        .tail_bytes = 32 << 20,
        .cold_bytes = 2 << 20,
        .ids_bytes = 192 << 20,
        .keys_bytes = 128 << 20,
        .waiting_bytes_max = 64 << 20,
        .waiting_max = 16384,
        .parked_max = 1024,
        .park_ms = 5000,
        .catalog_wait_ms = LOGD_CATALOG_WAIT_MS,
        .return_ms = LOGD_RETURN_MS,
        .readers_max = 12000,
        .scan_late_ms = 100,
        .stalled_after_ms = 300000,
        .metrics_groups_max = 10000,
        .forget_ms = 1000,
        .save_ms = 1000,
        .checkpoint_ms = 30000,
        .retention_ms = 1000,
        .compaction_bytes = 64 << 20,
        .release_ms = 1000,
        .reread_ms = LOGD_REREAD_MS,
        .unread_ms = 60000,
        .seal_above = UINT64_C(1) << 30,
        .burst_ms = 60000,
        .ship_above = LOGD_SHIP_ABOVE,
        .ship_ms = LOGD_SHIP_MS,
        .ship_look_ms = LOGD_SHIP_LOOK_MS,
        .clean_after_ms = LOGD_CLEAN_AFTER_MS,
    };
}

/* --- becoming ready --- */

void logd_became_ready(struct logd *self)
{
    if (self->ready || !neighbours_let_begin(self->neighbours)) {
        return;
    }
    self->ready = true;
    wheel_cancel(loop_wheel(self->loop), &self->ready_timer);
    sealer_look(self->sealer); /* an earlier version may have left a large journal */
    STREAM_EACH (self, stream) {
        if (stream->groups != NULL) {
            groups_resume(stream->groups);
            groups_freeze_take_over(stream->groups);
        }
    }
    outputs_catalog_changed(self);
    if (self->options.on_ready != NULL) {
        self->options.on_ready(self->options.ud);
    }
}

static void logd_on_ready_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    log_warn(
        "the catalogue cannot be read or changed",
        "action=\"streams keep their last configuration; retention removes nothing until raftd is "
        "back\"");
    logd_became_ready(ud);
}

/* --- the end of a turn --- */

static void logd_take_no_work(struct logd *self)
{
    self->draining = true;
    parking_refuse(self->parking, ERR_GOING_AWAY);
    STREAM_EACH (self, stream) {
        readers_refuse(stream, stream_leave_error(stream));
        /* propose acknowledgements now instead of batching them */
        if (stream->groups != NULL && stream_leads(stream)) {
            groups_keep_deadlines(stream->groups);
            (void) groups_flush(stream->groups, loop_now_ms(self->loop) + DRAIN_FLUSH_AHEAD_MS);
        }
    }
    loop_wake(self->loop); /* the end of that turn checks whether everything is answered */
}

/* A publish whose stream has lost its majority may never be decided. Its client repeats it. */
static bool logd_has_answered_all(struct logd *self)
{
    uint64_t undecided = 0;
    STREAM_EACH (self, stream) {
        if (stream->replica != NULL && replica_leader(stream->replica).node == 0) {
            LIST_FOREACH (&stream->publishes, node) {
                undecided++;
            }
        }
    }
    return append_open_count(self->append) == undecided;
}

static void logd_end_drain(struct logd *self)
{
    self->drained = true;
    if (self->options.on_drained != NULL) {
        self->options.on_drained(self->options.ud);
    }
}

static void logd_check_drained(struct logd *self)
{
    if (self->leaving && !self->draining && handover_has_left(self->handover)) {
        logd_take_no_work(self);
    } else if (self->draining && !self->drained && logd_has_answered_all(self) &&
               journal_queued_bytes(self->journal) == 0) {
        logd_end_drain(self);
    }
}

static void logd_turn_stream(struct logd *self, struct stream *stream)
{
    TURN_JOB("serving readers and groups, or removing records", .stream = stream->log_group);
    if (stream->has_fresh) {
        stream->has_fresh = false;
        readers_wake(stream);
    }
    if (stream->groups == NULL || !stream_leads(stream)) {
        return;
    }
    transact_turn(stream);
    (void) finished_remove(stream->groups); /* it arranges another turn */
    groups_freeze_turn(stream->groups);
    groups_wake(stream->groups);
    remove_requests_turn(stream);
    timers_turn(stream);
    table_turn(stream);
    compaction_turn(stream);
    size_turn(stream);
    removal_turn(stream);
    /* While draining, do not wait to batch acknowledgements. After a clean stop, acknowledged
     * messages must not be delivered again. */
    uint64_t now_ms = self->draining ? UINT64_MAX : loop_now_ms(self->loop);
    uint64_t at_ms = groups_flush(stream->groups, now_ms);
    if (at_ms != UINT64_MAX) {
        logd_flush_at(self, stream, at_ms);
    }
}

static void logd_take_completions(struct logd *self)
{
    TURN_JOB("applying what the journal has stored");
    if (self->failed) {
        return;
    }
    self->durable_us = timesource_monotonic_us(timesource_system());
    /* Set the time first, because replica_set_poll may begin a group. A group that begins with an
     * old time waits for a leader. */
    replica_set_advance(self->replicas, loop_now_us(self->loop));
    (void) replica_set_poll(self->replicas);
    if (self->failed) {
        return;
    }
    streams_propose_configs(self);
    append_retry(self->append);
}

static void logd_on_completions(void *ud, unsigned events)
{
    (void) events;
    logd_take_completions(ud);
}

/* Log and status say when the disk gets full and when it has room again. */
static void logd_tell_room(struct logd *self)
{
    bool is_full = journal_is_full(self->journal);
    if (!self->ready || is_full == self->told_full) {
        return;
    }
    self->told_full = is_full;
    if (self->options.on_problem != NULL) {
        self->options.on_problem(self->options.ud,
                                 is_full ? "the disk is full, so nothing can be published: free "
                                           "some space, or let streams keep less"
                                         : "");
    }
    if (is_full) {
        log_warn("the disk is full",
                 "dir=%s action=\"no records are stored here until there is free space\"",
                 self->options.data_dir);
    } else {
        log_info("the disk has free space again", "dir=%s", self->options.data_dir);
    }
}

/* Let streams with several replicas apply entries and send messages. */
static void logd_turn_neighbours(struct logd *self)
{
    TURN_JOB("replicating");
    bool has_neighbours = neighbours_turn(self->neighbours);
    /* A repaired stream applies its entries here, even on a lone node. */
    bool has_waiting = append_has_waiting(self->append) || !list_is_empty(&self->configs);
    if ((has_neighbours || has_waiting) && !self->failed) {
        streams_propose_configs(self);
        append_retry(self->append);
        (void) neighbours_turn(self->neighbours); /* send what was just proposed */
    }
    leads_turn(self->leads);
}

/* Do not let answers and Raft's messages wait for the work that follows, which may use the disk. */
static void logd_send_now(struct logd *self)
{
    if (self->bus != NULL) {
        ends_flush(self);
        bus_flush(self->bus);
    }
}

static void logd_turn_replicas(struct logd *self)
{
    TURN_JOB("replicating");
    replica_set_turn(self->replicas);
}

static void logd_turn_end(void *ud)
{
    TURN_JOB("writing the journal");
    struct logd *self = ud;
    if (self->failed || self->journal == NULL || !logd_has_level(self, CLUSTER_LEVEL_SIX)) {
        return;
    }
    /* First learn which streams this node no longer leads. If this process has hung, other nodes
     * may lead them now, and have acknowledgements that are unknown here. So nothing of these
     * streams may be delivered. */
    logd_turn_replicas(self);
    /* Handle only the streams that are dirty already. If others become dirty meanwhile, they wait
     * for the next turn. Otherwise this turn might never end. */
    struct list dirty;
    readers_turn(self->readers);
    read_rate_begin_turn(self->read_rate);
    list_take_all(&dirty, &self->dirty);
    struct stint stint = stint_begin();
    size_t served = 0; /* the first may be that of read_rate in every turn */
    LIST_POP_EACH (struct stream, stream, &dirty, dirty_link) {
        logd_turn_stream(self, stream);
        if (++served > 1 && !self->leaving && stint_is_over(stint)) {
            break;
        }
    }
    list_move_all(&dirty, &self->dirty); /* those that are left come first in the next turn */
    list_take_all(&self->dirty, &dirty);
    read_rate_end_turn(self->read_rate);
    self->counting_work = 0;
    if (tables_turn(self->tables)) {
        streams_propose_configs(self);
        append_retry(self->append);
    }
    logd_turn_neighbours(self);
    events_flush(self->events);
    logd_send_now(self); /* followers write while this thread does */
    if (journal_submit_now(self->journal)) {
        logd_take_completions(self);
        logd_turn_neighbours(self);
        if (self->failed) {
            return;
        }
        journal_submit(self->journal); /* submit proposals for which there is space now */
        logd_send_now(self);
    }
    bool is_busy = ids_cold_turn(self->ids);
    is_busy = sealer_turn(self->sealer) || is_busy;
    lag_turn(self->lag);
    shipper_turn(self->shipper);
    eraser_turn(self->eraser);
    if (!self->failed && append_retry_ids(self->append)) {
        is_busy = true; /* the journal takes these publishes in the next turn */
    }
    if (self->look_for_unused_files) {
        self->look_for_unused_files = false;
        release_note(self->release);
    }
    journal_keep_free(self->journal, OUTBOX_DISK_COPIES * self->outboxes.bytes);
    logd_tell_room(self);
    fitness_turn(self->fitness);
    ends_flush(self);
    if (!list_is_empty(&self->dirty) || is_busy) {
        loop_wake(self->loop);
    }
    self->turn_now = (struct logd_now){0};
    logd_check_drained(self);
}

/* --- housekeeping, only while there is something to do, so that an idle daemon sleeps --- */

static void logd_age_caches(struct logd *self)
{
    TURN_JOB("freeing caches");
    self->idle_seconds++;
    unpacked_age(self->unpacked);
    if (self->idle_seconds % TAIL_IDLE_SECONDS == 0) {
        tail_shrink(self->tail, self->options.tail_bytes / 8);
        cold_age(self->cold);
        (void) malloc_trim(0); /* returns free memory to the system */
    }
}

static bool logd_has_chores(const struct logd *self)
{
    return database_is_dirty(self->database) || self->has_removed || self->has_damage ||
           sealer_waits(self->sealer) || job_has_spare(self->chunks) ||
           cold_bytes(self->cold) != 0 || unpacked_bytes(self->unpacked) != 0 ||
           tail_bytes(self->tail) > self->options.tail_bytes / 8 || !list_is_empty(&self->configs);
}

static void logd_on_save_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct logd *self = ud;
    if (self->failed || !logd_has_level(self, CLUSTER_LEVEL_SIX)) {
        return;
    }
    logd_send_now(self);
    int error = database_save(self->database, loop_now_ms(self->loop));
    if (error != 0) {
        logd_fail(self, "database failed", err_name(error));
    }
    sealer_look(self->sealer);
    repairer_look(self->repairer);
    logd_age_caches(self);
    if (self->has_removed) {
        place_end(self);
    }
    streams_propose_configs(self);
    if (logd_has_chores(self)) {
        loop_timer_start(self->loop, &self->save_timer, self->options.save_ms);
    }
}

/* --- the cluster --- */

static int logd_read_cluster(struct logd *self)
{
    LOCAL_BUF(text);
    int error = small_file_load(self->options.data_dir, CLUSTER_FILE, &text);
    if (error == 0) {
        while (text.size > 0 && text.data[text.size - 1] == '\n') {
            text.size--;
        }
        error = uuid_parse(buf_span(&text), &self->cluster);
    } else if (error == ERR_NOT_FOUND) {
        error = 0;
    }
    if (error != 0) {
        log_error("the cluster id cannot be read",
                  "file=%s/%s error=%s reason=\"%s\" action=\"not started\"",
                  self->options.data_dir, CLUSTER_FILE, err_name(error), err_reason(error));
    } else if (!uuid_is_nil(&self->cluster) && self->bus != NULL) {
        bus_set_cluster(self->bus, &self->cluster);
    }
    return error;
}

int logd_adopt_cluster(struct logd *self, const struct uuid *cluster)
{
    if (!uuid_is_nil(&self->cluster)) {
        return uuid_equal(&self->cluster, cluster) ? 0 : ERR_WRONG_CLUSTER;
    }
    const char *text = STR_FORMAT(UUID_TEXT_SIZE + 1, "%s\n", UUID_TEXT(cluster));
    int error = small_file_save(self->options.data_dir, CLUSTER_FILE, span_of(text));
    if (error != 0) {
        log_error("the cluster id cannot be written",
                  "file=%s/%s error=%s reason=\"%s\" action=\"asked again later\"",
                  self->options.data_dir, CLUSTER_FILE, err_name(error), err_reason(error));
        return error;
    }
    self->cluster = *cluster;
    if (self->bus != NULL) {
        bus_set_cluster(self->bus, cluster);
    }
    log_info("joined a cluster", "cluster=%s", UUID_TEXT(cluster));
    return 0;
}

/* --- opening and closing --- */

/* If the free space is unknown, report a large value, so that there is no false warning. */
static uint64_t gauge_disk_free(void *ud)
{
    const struct logd *self = ud;
    uint64_t bytes = 0;
    return fs_free_bytes(self->dir_fd, &bytes) == 0 ? bytes : UINT64_MAX;
}

static void read_sync_times(void *ud, struct histogram *histogram)
{
    const struct logd *self = ud;
    struct journal_stats stats = journal_stats_read(self->journal);
    *histogram = stats.sync_times;
}

static void logd_make_counters(struct logd *self)
{
    struct metrics *metrics = self->options.metrics;
    self->count = (struct logd_counters){
        .publishes = metrics_counter(metrics, "railgun_publish_batches_total", "Batches stored."),
        .records = metrics_counter(metrics, "railgun_publish_records_total", "Records stored."),
        .bytes = metrics_counter(metrics, "railgun_publish_bytes_total", "Bytes stored."),
        .refused =
            metrics_counter(metrics, "railgun_publish_refused_total", "Batches that were refused."),
        .overloaded =
            metrics_counter(metrics, "railgun_overloaded_total",
                            "In frontd: connections closed, because clients read too slowly. In "
                            "logd: requests refused, because too many waited."),
        .parked =
            metrics_counter(metrics, "railgun_parked_total",
                            "Requests that waited until their stream appeared in the catalogue."),
        .waited = metrics_counter(
            metrics, "railgun_publish_waited_total",
            "Batches that had to wait for space in the journal or for another batch."),
        .reads = metrics_counter(metrics, "railgun_reads_total", "Requests to read records."),
        .scanned = metrics_counter(metrics, "railgun_read_scanned_records_total",
                                   "Records that reads by key have looked at."),
        .tail_hits = metrics_counter(metrics, "railgun_read_tail_hits_total",
                                     "Reads of records that came from memory."),
        .cold_reads = metrics_counter(metrics, "railgun_read_cold_total",
                                      "Reads of records that came from disk."),
        .packed =
            metrics_counter(metrics, "railgun_packed_batches_total",
                            "Batches that were stored here with their producer's compression."),
        .unpacked =
            metrics_counter(metrics, "railgun_unpacked_batches_total",
                            "How often a packed batch was decompressed to read its records."),
        .corrupt_ranges =
            metrics_counter(metrics, "railgun_corrupt_ranges",
                            "Damaged ranges of records that were found since the start."),
        .configs = metrics_counter(metrics, "railgun_stream_configs_total",
                                   "Configurations written to the logs of streams."),
        .saves = metrics_counter(metrics, "railgun_state_saves_total", "Writes to the database."),
        .checkpoints = metrics_counter(metrics, "railgun_state_checkpoints_total",
                                       "Checkpoints of the database."),
        .unknown_events = metrics_counter(metrics, "railgun_unknown_events_total",
                                          "Messages from other daemons that were of an unknown "
                                          "kind, or for a consumer that has left."),
        .trimmed = metrics_counter(metrics, "railgun_retention_trimmed_records_total",
                                   "Records removed by the limits of their stream."),
        .passes = metrics_counter(metrics, "railgun_compactions_total", "Finished compactions."),
        .passes_failed = metrics_counter(metrics, "railgun_compaction_errors_total",
                                         "Compactions that could not be finished."),
        .purged =
            metrics_counter(metrics, "railgun_purged_records_total", "Records removed by purging."),
        .removed =
            metrics_counter(metrics, "railgun_removed_records_total",
                            "Single records removed: on request, displaced, expired or done."),
        .states = metrics_counter(
            metrics, "railgun_stream_states_total",
            "Snapshots of streams, written so that journal files could be released."),
        .timers_fired = metrics_counter(metrics, "railgun_timers_fired_total",
                                        "Runs of timers that their streams have stored."),
        .clock_jumps = metrics_counter(metrics, "railgun_retention_clock_jumps_total",
                                       "How often the wall clock was set by a minute or more."),
        .publish_latency = metrics_histogram(
            metrics, "railgun_publish_latency_seconds",
            "Time from the arrival of a batch in logd until it is on stable storage.", NULL, NULL),
    };
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct logd *self = ud;
    struct journal_stats journal = journal_stats_read(self->journal);
    metrics_put(out, "railgun_streams", hash64_count(self->streams),
                "Streams stored here, including deleted ones that are not erased yet.");
    metrics_put(out, "railgun_tail_bytes", tail_bytes(self->tail),
                "Memory for the newest records.");
    metrics_put(out, "railgun_journal_queued_bytes", journal_queued_bytes(self->journal),
                "Data accepted and not yet on disk.");
    metrics_put(out, "railgun_journal_full", journal_is_full(self->journal),
                "1 while publishes are refused because the disk is full, otherwise 0.");
    metrics_put(out, "railgun_chunk_files", chunks_files(self->chunks),
                "Files with older records.");
    metrics_put(out, "railgun_chunk_bytes", chunks_disk_bytes(self->chunks),
                "Size of the files with older records.");
    metrics_put(out, "railgun_lost_records", streams_lost_records(ud),
                "Damaged records of which no other copy exists.");
    metrics_put(out, "railgun_reread_ended_seconds", rereader_ended_us(self->rereader) / 1000000,
                "When all stored records were last read to find damage (Unix time; 0: not yet).");
    metrics_put(out, "railgun_disk_free_bytes", gauge_disk_free(ud),
                "Free space on the disk that has the records.");
    metrics_put(out, "railgun_disk_size_bytes", fs_total_bytes(self->options.data_dir),
                "Size of the disk that has the records.");
    metrics_put(out, "railgun_unpacked_bytes_total", unpacked_total(self->unpacked),
                "Bytes of records that were decompressed from packed batches to read them.");
    metrics_put(out, "railgun_journal_rounds_total", journal.rounds, "Syncs of the journal.");
    metrics_put(out, "railgun_journal_frames_total", journal.frames,
                "Entries written to the journal.");
    metrics_put(out, "railgun_journal_bytes_total", journal.bytes, "Bytes written to the journal.");
    metrics_put(out, "railgun_journal_files", journal.files, "Journal files that are needed.");
    metrics_put(out, "railgun_journal_disk_bytes", journal.disk_bytes,
                "Size of the journal files that are needed.");
    metrics_put(out, "railgun_journal_released_bytes_total", journal.released_bytes,
                "Size of the journal files that were released.");
    metrics_put(out, "railgun_journal_sync_us_total", journal.sync_us_total,
                "Time spent in syncs of the journal.");
    metrics_put(out, "railgun_journal_sync_us_max", journal.sync_us_max,
                "Longest sync of the journal since the start.");
    metrics_put(out, "railgun_journal_write_us_total", journal.write_us_total,
                "Time spent writing to the journal.");
}

/* Lock the data directory, and read its small files. */
static int logd_open_dir(struct logd *self)
{
    const char *dir = self->options.data_dir;
    int error = fs_make_dirs(dir);
    if (error == 0) {
        self->dir_fd = fs_open_dir(dir);
        error = self->dir_fd < 0 ? self->dir_fd : 0;
    }
    if (error != 0) {
        log_error("the data directory cannot be opened",
                  "dir=%s error=%s reason=\"%s\" action=\"not started\"", dir, err_name(error),
                  err_reason(error));
        return error;
    }
    int pid = 0;
    self->lock_fd = dirlock_take(dir, &pid);
    if (self->lock_fd == ERR_LOCKED) {
        log_error("the data directory is in use", "dir=%s pid=%d error=%s action=\"not started\"",
                  dir, pid, err_name(self->lock_fd));
    } else if (self->lock_fd < 0) {
        log_error("the data directory cannot be written",
                  "dir=%s error=%s reason=\"%s\" action=\"not started\"", dir,
                  err_name(self->lock_fd), err_reason(self->lock_fd));
    }
    if (self->lock_fd < 0) {
        return self->lock_fd;
    }
    small_files_mend(dir);
    error = logd_read_cluster(self);
    if (error != 0) {
        return error;
    }
    error = place_read_disk(self);
    return error != 0 ? error : removed_read(self);
}

/* Returns the steady time of the newest entry of all streams that are alone; 0: there is none.
 * Other streams may have the clock of another machine. */
static uint64_t logd_last_entry_us(const struct logd *self)
{
    uint64_t real_us = timesource_real_us(self->time);
    uint64_t last_us = 0;
    STREAM_EACH (self, stream) {
        if (stream->incarnation != 0) {
            continue;
        }
        uint64_t at_us = timeline_steady(&stream->timeline, stream->ts_us);
        if (stream->timeline.count == 0 && at_us > real_us) {
            at_us = real_us; /* the wall clock was ahead when the entry was written */
        }
        at_us -= stream->clock.log.ahead_us;
        last_us = at_us > last_us && at_us <= INT64_MAX ? at_us : last_us;
    }
    return last_us;
}

static void logd_on_clock_timer(struct wheel_timer *timer, void *ud)
{
    struct logd *self = ud;
    steady_save(self->steady);
    loop_timer_start(self->loop, timer, STEADY_SAVE_MS);
}

/* The file of the steady clock may be missing: it was lost, or the data are of an older version.
 * Then the clock continues from the last entry, so that a wrong wall clock does not make records
 * seem older than they are. */
static void logd_start_clock(struct logd *self, bool found)
{
    uint64_t last_us = found ? 0 : logd_last_entry_us(self);
    if (last_us != 0) {
        steady_begin_at(self->steady, last_us);
    }
    self->clock_ahead_us = (int64_t) (timesource_real_us(self->time) - steady_us(self->steady));
    logd_renew_now(self);
    STREAM_EACH (self, stream) {
        stream_recover_clock(stream, !found);
    }
    self->turn_now = (struct logd_now){0};
    loop_timer_start(self->loop, &self->clock_timer, STEADY_SAVE_MS);
}

static int logd_load_state(struct logd *self)
{
    bool rebuilt = false;
    int error = database_open(self, self->options.data_dir, self->options.db_cache_bytes, &rebuilt,
                              &self->database);
    if (error == 0 && rebuilt) {
        log_warn("the database was damaged", "dir=%s/db action=\"rebuilt from the journal\"",
                 self->options.data_dir);
    }
    if (error == 0) {
        error = database_load(self->database);
    }
    return error == 0 ? ids_cold_load(self->ids, database_bdb(self->database)) : error;
}

/* Drop what was loaded before the database was found to be damaged. */
static void logd_forget_streams(struct logd *self)
{
    streams_destroy_all(self);
    self->streams = hash64_new();
    self->stream_ids = hash_new();
    hash64_destroy_all(&self->groups);
    self->groups = hash64_new();
    ids_cold_pool_release(self->ids);
}

/* Open the database, and rebuild it from the journal if it turns out to be damaged. */
static int logd_open_database(struct logd *self)
{
    int error = logd_load_state(self);
    if (error != ERR_CORRUPT) {
        return error;
    }
    database_close(&self->database);
    logd_forget_streams(self);
    return logd_load_state(self);
}

static int logd_open_data(struct logd *self)
{
    int error = logd_open_dir(self);
    if (error != 0) {
        return error;
    }
    bool has_clock = false;
    self->steady = steady_open(self->dir_fd, self->time, &has_clock);
    error = logd_open_database(self);
    if (error != 0) {
        return error;
    }
    error = recovery_run(self);
    if (error != 0) {
        return error;
    }
    error = neighbours_open(self->neighbours);
    if (error != 0) {
        return error;
    }
    stopped_begin(self);
    logd_start_clock(self, has_clock);
    return 0;
}

static struct logd *logd_new(const struct logd_options *options)
{
    struct logd *self = MEM_NEW(struct logd);
    self->options = *options;
    callbacks_set(self);
    self->loop = options->loop;
    self->bus = options->bus;
    self->time = options->time != NULL ? options->time : timesource_system();
    self->owner = owner_new(self->loop);
    self->workers = owner_new(self->loop);
    self->dir_fd = -1;
    self->lock_fd = -1;
    list_init(&self->dirty);
    list_init(&self->outboxes.targets);
    list_init(&self->passes);
    list_init(&self->end_watchers);
    list_init(&self->configs);
    list_init(&self->unsaved_control);
    list_init(&self->unsaved_offsets);
    logd_flushes_init(self);
    owner_timer(self->owner, &self->save_timer, logd_on_save_timer, self);
    owner_timer(self->owner, &self->ready_timer, logd_on_ready_timer, self);
    owner_timer(self->owner, &self->clock_timer, logd_on_clock_timer, self);
    logd_make_counters(self);
    self->streams = hash64_new();
    self->stream_ids = hash_new();
    links_init(self);
    self->groups = hash64_new();
    self->tail = tail_new(options->tail_bytes);
    self->unpacked = unpacked_new(options->tail_bytes / 4, self->count.unpacked);
    self->members = members_new();
    self->neighbours = neighbours_new(self);
    self->handover = handover_new(self);
    self->fitness = fitness_new(self);
    self->clocks = clocks_new(self);
    self->leads = leads_new(self);
    self->fetcher = fetcher_new(self);
    self->repairer = repairer_new(self);
    self->regroup = regroup_new(self);
    self->removed = removed_new(self);
    self->ids = ids_pool_new(self, options->ids_bytes);
    self->readers = readers_new(self);
    self->scanner = scanner_new(self);
    self->read_index = read_index_new(self);
    self->repeats = repeats_new(self);
    self->read_rate = read_rate_new(self);
    self->selections = selections_new(self);
    self->tables = tables_new(self);
    self->single_reads = single_reads_new(self);
    self->parking = parking_new(self);
    self->retention = retention_new(self);
    self->release = release_new(self);
    self->sealer = sealer_new(self);
    self->wants = wants_new(self);
    self->shipper = shipper_new(self);
    self->gatherer = gatherer_new(self);
    self->lag = lag_new(self);
    self->events = events_new(self, stream_path, stream_reports);
    self->remote_streams = remote_streams_new(self);
    self->dead_answers = dead_answers_new(self);
    self->forwarder = forwarder_new(self);
    self->eraser = eraser_new(self);
    /* Parts end in reverse order. These must end before the gatherer and the forwarder. */
    self->pending_repairs = pending_repairs_new(self);
    self->reports = reports_new(self);
    self->append = append_new(self);
    return self;
}

static struct span logd_path_of(void *ud, uint64_t log_group)
{
    const struct stream *stream = streams_find(ud, log_group);
    return stream != NULL ? stream_path(stream) : span_of("");
}

int logd_open(const struct logd_options *options, struct logd **ret_logd)
{
    struct logd *self = logd_new(options);
    uint64_t began_us = timesource_monotonic_us(self->time);
    int error = logd_open_data(self);
    if (error == 0) {
        self->journal_watch = loop_fd_add(self->loop, journal_fd(self->journal), LOOP_READ,
                                          logd_on_completions, self);
        error = self->journal_watch == NULL ? ERR_IO : 0;
    }
    if (error != 0) {
        logd_close(&self);
        return error;
    }
    self->recovered = true;
    summaries_open(self);
    self->rereader = rereader_new(self, database_suspects(self->database));
    release_note(self->release);
    metrics_source(options->metrics, put_metrics, self);
    (void) metrics_histogram(options->metrics, "railgun_journal_sync_seconds",
                             "Duration of each sync of the journal.", read_sync_times, self);
    turns_name_streams(logd_path_of, self);
    loop_on_turn_end(self->loop, logd_turn_end, self);
    log_info("recovered", "streams=%zu ms=%" PRIu64, hash64_count(self->streams),
             (timesource_monotonic_us(self->time) - began_us) / 1000);
    if (self->bus != NULL && options->catalog != NULL) {
        self->catalog = catalog_client_new(self, options->catalog);
    }
    *ret_logd = self;
    if (self->catalog == NULL) {
        logd_became_ready(self);
        return 0;
    }
    if (logd_has_level(self, CLUSTER_LEVEL_SIX) && !uuid_is_nil(&self->cluster)) {
        loop_timer_start(self->loop, &self->ready_timer, options->catalog_wait_ms);
    }
    if (options->on_not_ready != NULL) {
        options->on_not_ready(options->ud, "waiting for raftd");
    }
    return 0;
}

void logd_bus_closed(struct logd *self)
{
    self->bus = NULL;
}

void logd_drain(struct logd *self)
{
    if (!logd_has_level(self, CLUSTER_LEVEL_SIX)) { /* it has taken no work */
        logd_end_drain(self);
        return;
    }
    self->leaving = true;
    handover_leave(self->handover);
    logd_check_drained(self);
}

void logd_close(struct logd **self)
{
    struct logd *logd = *self;
    if (logd == NULL) {
        return;
    }
    loop_fd_remove(&logd->journal_watch);
    if (logd->recovered && !logd->failed) {
        int error = database_save_all(logd->database);
        if (error != 0) {
            log_error("the database cannot be saved",
                      "error=%s action=\"the journal is replayed at the next start\"",
                      err_name(error));
        }
    }
    owner_destroy(&logd->workers);
    journal_close(&logd->journal);
    tail_shrink(logd->tail, 0); /* dropping everything at once is faster than stream by stream */
    streams_destroy_all(logd);
    replica_set_destroy(&logd->replicas);
    owner_destroy(&logd->owner); /* its parts may still use the chunks and the database */
    cold_destroy(&logd->cold);
    unpacked_destroy(&logd->unpacked);
    chunks_close(&logd->chunks);
    tail_destroy(&logd->tail);
    members_destroy(&logd->members);
    hash64_destroy_all(&logd->groups);
    database_close(&logd->database);
    steady_close(&logd->steady);
    heap_release(&logd->flushes);
    buf_release(&logd->scratch);
    buf_release(&logd->disks);
    ranges_destroy(&logd->refusing);
    fs_close(logd->dir_fd);
    fs_close(logd->lock_fd); /* releases the lock */
    MEM_FREE(*self);
}
