/* report: see the header. Never wakes a stream that sleeps. Reads only memory, except once for the
 * oldest record of a relay. */
#include "logd/report.h"

#include <stdlib.h>
#include <sys/statvfs.h>

#include "common/base/str.h"
#include "common/daemon/report.h"
#include "common/replica/voters.h"
#include "common/run/loop_chores.h"
#include "common/run/turns.h"
#include "common/schedule/zone.h"
#include "common/wire/report.view.h"
#include "logd/base/clocks.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fitness.h"
#include "logd/consumers/groups.h"
#include "logd/copy_report.h"
#include "logd/erase/eraser.h"
#include "logd/txn/outputs.h"
#include "logd/recovery/snapshot.h"
#include "logd/recovery/seal.h"
#include "logd/ship/lag.h"
#include "logd/ship/leave.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"
#include "logd/keys/summaries.h"
#include "logd/stream/table.h"
#include "logd/timers/timers.h"

enum { MISSING_STREAMS_MAX = 8, STUCK_STREAMS_MAX = 100 }; /* that a report names */
enum { REPORT_WITHIN_MS = 500 }; /* well before raftd takes logd for hung */

struct reporter {
    struct logd *logd;
    reporter_done_fn *done;
    void *ud;
    struct list reports;
};

/* Problems of one kind. */
struct findings {
    uint64_t count;
    struct buf named; /* fields of a DaemonReport */
};

struct report {
    struct list link;
    struct reporter *reporter;
    struct chore chore;
    uint64_t ticket;
    struct buf ask;
    uint64_t began_ms;
    uint64_t *log_groups;
    size_t count;
    size_t next;
    /* of the streams before `next`: */
    struct buf streams; /* a StreamReports */
    struct buf large_sets;
    struct buf large_outputs;
    struct findings hanging;
    struct findings stuck;
    struct findings pushes;
    struct findings timers; /* also relays */
    struct findings missing;
    uint64_t unmended;
    uint64_t stopped;
    uint64_t leaving;
};

#define PUT_PROBLEM(out, name, ...)                                                                \
    VIEW_WRITE(out, daemon_report,                                                                 \
               WITH_MESSAGE(problems, daemon_problem,                                              \
                            WITH(kind, RAILGUN__DAEMON_PROBLEM__KIND__##name), __VA_ARGS__))
/* A problem that has only a number; 0: there is no problem. */
#define PUT_NUMBER(out, name, number)                                                              \
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__##name, number)

/* Return how many bytes of the stream's local chunks are at least in the object store. */
static uint64_t uploaded_bytes(const struct stream *stream)
{
    const struct logd *logd = stream->logd;
    const struct chunk_place *place;
    uint64_t offset = min_u64(stream->shipped.end, stream->next_offset - 1);
    uint64_t bytes = logd->lacks_store ? 0 : chunks_local_bytes(logd->chunks, &stream->id);
    while (bytes != 0 && (place = chunks_find(logd->chunks, &stream->id, offset)) != NULL) {
        bytes -= min_u64(bytes, place->raw_bytes);
        offset = place->last + 1;
    }
    return bytes;
}

/* What the reconciler needs. `progress` changes whenever a replica that is behind has got more. */
static void put_load(const struct stream *stream, uint64_t learned, struct buf *out)
{
    VIEW_WRITE(out, stream_report,
               WITH(bytes, chunks_local_bytes(stream->logd->chunks, &stream->id) +
                               extents_live_bytes(&stream->extents)),
               WITH(rate, stream_rate(stream)), WITH(progress, stream->sent_bytes + learned),
               .uploaded_bytes = uploaded_bytes(stream));
}

static void put_disk(const struct logd *logd, struct buf *out)
{
    struct statvfs disk;
    if (fstatvfs(logd->dir_fd, &disk) == 0) { /* as df: blocks that are reserved do not count */
        uint64_t used = disk.f_blocks - disk.f_bfree;
        VIEW_WRITE(out, daemon_report, WITH(disk_bytes, (used + disk.f_bavail) * disk.f_frsize),
                   WITH(disk_used, used * disk.f_frsize));
    }
}

static void put_stream(const struct stream *stream, struct span ask, struct buf *out)
{
    struct replica_voters voters;
    struct raft_id leader = replica_leader(stream->replica);
    bool leads = stream_leads(stream);
    replica_voters_read(stream->replica, &voters);
    if (!leads && voters.is_learner) {
        VIEW_WRITE(out, stream_reports,
                   WITH_MESSAGE(streams, stream_report, WITH(log_group, stream->log_group),
                                WITH(leader, 0)));
    }
    if (!leads && (leader.node == 0 || leader.node == replica_id(stream->replica).node ||
                   !view_has_number(report_ask_view(ask).silent, leader.node))) {
        return;
    }
    size_t item = pb_begin(out, STREAM_REPORTS__STREAMS);
    VIEW_WRITE(out, stream_report, WITH(log_group, stream->log_group),
               WITH(term, replica_term(stream->replica)));
    for (unsigned i = 0; i < voters.count; i++) {
        pb_append_varint(out, STREAM_REPORT__VOTERS, voters.nodes[i]);
    }
    VIEW_WRITE(out, stream_report, WITH(caught_up, voters.caught_up),
               .changing = voters.is_changing);
    if (!leads) {
        pb_append_varint(out, STREAM_REPORT__LEADER, leader.node);
    } else {
        put_load(stream, voters.learned, out);
    }
    pb_end(out, item);
}

/* The kept records with these offsets; NULL: none. */
static uint64_t count_kept(const struct stream *stream, const struct ranges *offsets)
{
    struct range range = {0};
    uint64_t count = 0;
    while (offsets != NULL && !stream_is_gone(stream) &&
           ranges_find_from(offsets, range.last + 1, &range)) {
        count += removal_kept(stream, range.first, range.last + 1);
    }
    return count;
}

static uint64_t count_missing(const struct stream *stream)
{
    return count_kept(stream, stream->ship.missing);
}

static void find_missing(const struct stream *stream, struct findings *found)
{
    struct range range;
    if (found->count < MISSING_STREAMS_MAX && count_missing(stream) != 0 &&
        ranges_lowest(stream->ship.missing, &range)) {
        PUT_PROBLEM(&found->named, STORE_LOST, WITH(number, count_missing(stream)),
                    WITH(log_group, stream->log_group), WITH(first, range.first),
                    WITH(last, range.last));
        found->count++;
    }
}

static bool has_outputs_too_large(const struct stream *stream)
{
    return !snapshot_stores_outputs(stream) && stream_leads(stream) && !stream_is_gone(stream) &&
           store_max_lag_ms(shipper_store(stream->logd->shipper)) != 0;
}

/* Each snapshot of a stream has its whole removed set. */
static void put_large_set(const struct stream *stream, struct buf *out)
{
    enum { LARGE_SET_BYTES = 16 << 20 };
    uint64_t bytes = stream_leads(stream) ? offset_set_bytes(removal_logged(stream)) : 0;
    if (bytes > LARGE_SET_BYTES && !stream_is_gone(stream)) {
        PUT_PROBLEM(out, LARGE_SET, WITH(number, bytes), WITH(log_group, stream->log_group));
    }
}

/* Find the transactions of Kafka's producers that their coordinator should have ended. Returns the
 * number of all open ones. Only the stream's leader counts them. */
static uint64_t find_hanging(const struct stream *stream, struct findings *found)
{
    enum { LATE_MS = 10000, NAMED_MAX = 5, ID_SHOWN_BYTES = 100 };
    uint64_t count = 0;
    if (list_is_empty(&stream->txns.open) || !stream_leads(stream) || stream_is_gone(stream)) {
        return 0;
    }
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        bool is_late = stream_age_us(stream, each->ts_us) / 1000 > each->is.timeout_ms + LATE_MS;
        if (is_late && found->count++ < NAMED_MAX) {
            struct span id = span_make(each->is.id.data, min_u64(each->is.id.size, ID_SHOWN_BYTES));
            PUT_PROBLEM(&found->named, TRANSACTION_HANGS, .number = 1,
                        .log_group = stream->log_group, .cause = id);
        }
        count++;
    }
    return count;
}

static void find_pushes(const struct stream *stream, struct findings *found)
{
    const char *name = NULL;
    bool is_own = stream_takes_part(stream) && stream->groups != NULL && stream_leads(stream);
    uint64_t lost = is_own ? groups_lost_by_pushes(stream->groups, &name) : 0;
    if (lost != 0 && found->count++ < MISSING_STREAMS_MAX) {
        PUT_PROBLEM(&found->named, PUSH_LOST, WITH(number, lost), WITH(cause, span_of(name)),
                    WITH(log_group, stream->log_group));
    }
}

static void find_late_timers(const struct stream *stream, struct findings *found)
{
    enum { LATE_MS = 60000 };
    struct timers_state_view state = timers_state(stream);
    if (state.late_ms >= LATE_MS && found->count++ < STUCK_STREAMS_MAX) {
        PUT_PROBLEM(&found->named, TIMERS_LATE, .number = state.late_ms, .cause = state.held,
                    .log_group = stream->log_group);
    }
}

/* A relay's stream is called _NAME.relay, has timers, and keeps only what is yet to pass on. */
static void find_late_relay(struct stream *stream, struct findings *found)
{
    enum { LATE_MS = 60000 };
    struct span name = stream_name(stream);
    if (!span_begins_with(str_take(&name, '.'), span_of("_")) || !span_is(name, "relay") ||
        !stream_leads(stream) || stream_is_gone(stream) || !stream_settings(stream)->remove_acked ||
        !stream_spec_view(entry_config_view(buf_span(&stream->config)).spec).timers ||
        stream_why_read_only(stream) != NULL ||
        removal_kept(stream, stream->first_offset, stream->next_offset) == 0) {
        return;
    }
    uint64_t ts_us = stream_first_ts_us(stream);
    uint64_t age_ms = ts_us != 0 ? stream_age_us(stream, ts_us) / 1000 : 0;
    if (age_ms >= LATE_MS && found->count++ < STUCK_STREAMS_MAX) {
        PUT_PROBLEM(&found->named, RELAY_LATE, .number = age_ms, .log_group = stream->log_group);
    }
}

static void report_visit(struct report *self, struct stream *stream)
{
    if (!stream_is_removed(stream)) {
        self->unmended += count_kept(stream, stream->ship.damaged);
        self->stopped += stream_is_stopped(stream) && !stream_is_gone(stream);
    }
    self->leaving += leave_holds_node(stream);
    put_large_set(stream, &self->large_sets);
    if (has_outputs_too_large(stream)) {
        PUT_PROBLEM(&self->large_outputs, OUTPUTS_TOO_LARGE, WITH(number, stream->outbox.bytes),
                    WITH(log_group, stream->log_group));
    }
    if (outputs_are_stuck(stream) && self->stuck.count++ < STUCK_STREAMS_MAX) {
        PUT_PROBLEM(&self->stuck.named, OUTPUTS_WAIT, .number = 1,
                    WITH(log_group, stream->log_group));
    }
    if (stream_is_closed(stream) && stream->outbox.bytes != 0) {
        PUT_PROBLEM(&self->stuck.named, DELETED_HAS_OUTPUTS, .number = 1,
                    WITH(log_group, stream->log_group));
    }
    (void) find_hanging(stream, &self->hanging); /* an open one is no problem */
    find_pushes(stream, &self->pushes);
    find_late_timers(stream, &self->timers);
    find_late_relay(stream, &self->timers);
    find_missing(stream, &self->missing);
    if (stream_takes_part(stream)) {
        put_stream(stream, buf_span(&self->ask), &self->streams);
    }
}

static void put_tables(const struct logd *logd, struct buf *out)
{
    uint64_t log_group = 0;
    uint64_t count = tables_count_full(logd->tables, &log_group);
    count += summaries_lack_room(logd, &log_group);
    if (count != 0) {
        PUT_PROBLEM(out, KEYS_FULL, WITH(number, count), WITH(log_group, log_group));
    }
}

/* With an object store, even removed records leave the disk only after their upload. */
static void put_full_disk(const struct logd *logd, struct buf *out)
{
    uint64_t bytes = 0;
    STREAM_EACH_WHILE (logd, stream, !logd->lacks_store) {
        const struct chunk_place *place;
        for (uint64_t offset = stream->shipped.end;
             (place = chunks_find(logd->chunks, &stream->id, offset)) != NULL;
             offset = place->last + 1) {
            bytes += place->raw_bytes;
        }
    }
    const char *cause = STR_FORMAT(
        96, "%" PRIu64 " MiB of kept or removed records wait for their upload", bytes >> 20);
    PUT_PROBLEM(out, DISK_FULL, WITH(number, 1), .cause = span_of(bytes >> 20 != 0 ? cause : ""));
}

static void report_write(const struct report *self, struct buf *out)
{
    enum { SEAL_TOLERATED_S = 300 };
    struct logd *logd = self->reporter->logd;
    uint64_t behind_s = seal_behind_s(logd);
    unsigned problems = fitness_problems(logd->fitness);
    uint64_t clock_s = (uint64_t) imaxabs(clocks_error_s(logd));
    if (problems & FITNESS_FULL_DISK) {
        put_full_disk(logd, out);
    }
    PUT_NUMBER(out, DISK_SLOW, problems & FITNESS_SLOW_DISK);
    PUT_NUMBER(out, DISK_LAGS, fitness_lag_ms(logd->fitness));
    PUT_NUMBER(out, OLD_CATALOG, problems & FITNESS_OLD_CATALOG);
    PUT_NUMBER(out, CLOCK, clock_s > CLOCKS_TOLERATED_S ? clock_s : 0);
    PUT_NUMBER(out, DAMAGED, streams_lost_records(logd));
    PUT_NUMBER(out, UNMENDED, self->unmended);
    PUT_NUMBER(out, STORE_BEHIND, lag_overdue_s(logd->lag));
    PUT_NUMBER(out, SEAL_BEHIND, behind_s >= SEAL_TOLERATED_S ? behind_s : 0);
    buf_append(out, buf_span(&self->large_sets));
    buf_append(out, buf_span(&self->large_outputs));
    buf_append(out, buf_span(&self->hanging.named));
    buf_append(out, buf_span(&self->stuck.named));
    PUT_NUMBER(out, OUTPUTS_WAIT,
               self->stuck.count - min_u64(self->stuck.count, STUCK_STREAMS_MAX));
    buf_append(out, buf_span(&self->pushes.named));
    buf_append(out, buf_span(&self->timers.named));
    (void) copy_report_write(logd, out); /* the problems have the lag, too */
    put_tables(logd, out);
    buf_append(out, buf_span(&self->missing.named));
    put_disk(logd, out);
    eraser_report(logd->eraser, out);
    outputs_report_refusing(logd, out);
    pb_append_bytes(out, DAEMON_REPORT__STREAMS, buf_span(&self->streams));
    PUT_NUMBER(out, OLD_COPY, self->stopped);
    PUT_NUMBER(out, LEAVING, self->leaving);
}

static void report_free(struct report *self)
{
    list_remove(&self->link);
    chore_stop(&self->chore);
    buf_release(&self->ask);
    buf_release(&self->streams);
    buf_release(&self->large_sets);
    buf_release(&self->large_outputs);
    buf_release(&self->hanging.named);
    buf_release(&self->stuck.named);
    buf_release(&self->pushes.named);
    buf_release(&self->timers.named);
    buf_release(&self->missing.named);
    mem_free(self->log_groups);
    mem_free(self);
}

/* If the chores get too little time, the steps become larger. */
static bool report_step(void *ud)
{
    TURN_JOB("reporting the health of streams");
    struct report *self = ud;
    const struct reporter *reporter = self->reporter;
    uint64_t spent_ms = loop_now_ms(reporter->logd->loop) - self->began_ms;
    uint64_t end =
        max_u64(self->next + REPORT_STEP_STREAMS, self->count * spent_ms / REPORT_WITHIN_MS);
    while (self->next < min_u64(end, self->count)) {
        struct stream *stream = streams_find(reporter->logd, self->log_groups[self->next++]);
        if (stream != NULL) {
            report_visit(self, stream);
        }
    }
    if (self->next < self->count) {
        return true;
    }
    LOCAL_BUF(fields);
    report_write(self, &fields);
    reporter->done(reporter->ud, self->ticket, buf_span(&fields));
    report_free(self);
    return false;
}

void reporter_begin(struct reporter *self, uint64_t ticket, struct span ask)
{
    struct logd *logd = self->logd;
    struct report *report = MEM_NEW(struct report);
    report->reporter = self;
    report->ticket = ticket;
    report->began_ms = loop_now_ms(logd->loop);
    buf_append(&report->ask, ask);
    report->log_groups = MEM_NEW_ARRAY(hash64_count(logd->streams), uint64_t);
    STREAM_EACH (logd, stream) {
        report->log_groups[report->count++] = stream->log_group;
    }
    list_push_back(&self->reports, &report->link);
    chore_init(&report->chore, report_step, report);
    if (report_step(report)) {
        chore_start(loop_chores(logd->loop), &report->chore);
    }
}

static void reporter_on_end(void *ud)
{
    struct reporter *self = ud;
    LIST_EACH (struct report, report, &self->reports, link) {
        report_free(report);
    }
}

struct reporter *reporter_new(struct logd *logd, reporter_done_fn *done, void *ud)
{
    struct reporter *self = OWNER_NEW(logd->owner, struct reporter);
    *self = (struct reporter){.logd = logd, .done = done, .ud = ud};
    list_init(&self->reports);
    owner_on_end(logd->owner, reporter_on_end, self);
    return self;
}

static uint64_t tzdata_number(void)
{
    char *letter = NULL;
    uint64_t year = strtoull(zone_data_version(), &letter, 10);
    return *letter >= 'a' ? year * 100 + (uint64_t) (*letter - 'a' + 1) : 0;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct logd *logd = ud;
    uint64_t missing = 0;
    uint64_t stuck = 0;
    uint64_t too_large = 0;
    uint64_t replicas = 0;
    uint64_t leaders = 0;
    uint64_t transactions = 0;
    uint64_t timers = 0;
    uint64_t late_ms = 0;
    struct findings hanging = {0};
    STREAM_EACH (logd, stream) {
        struct timers_state_view state = timers_state(stream);
        timers += state.waiting;
        late_ms = max_u64(late_ms, state.late_ms);
        transactions += find_hanging(stream, &hanging);
        missing += count_missing(stream);
        stuck += outputs_are_stuck(stream);
        too_large += has_outputs_too_large(stream);
        replicas += stream_takes_part(stream);
        leaders += stream_takes_part(stream) && stream_leads(stream);
    }
    buf_release(&hanging.named);
    metrics_put(out, "railgun_ship_missing_records", missing,
                "Records that the object store has lost, and that were not uploaded again.");
    metrics_put(out, "railgun_seal_behind_seconds", seal_behind_s(logd),
                "How long the journal has been over twice its goal.");
    metrics_put(out, "railgun_outbox_bytes", logd->outboxes.bytes,
                "Memory for outputs of transactions that wait for their targets.");
    metrics_put(out, "railgun_outbox_stuck_streams", stuck,
                "Streams whose outputs a target has refused for 30 s.");
    metrics_put(out, "railgun_outbox_not_uploaded_streams", too_large,
                "Streams with so many waiting outputs that the object store gets none of them.");
    metrics_put(out, "railgun_open_transactions", transactions,
                "Open Kafka transactions, counted in each stream that this node leads.");
    metrics_put(out, "railgun_hanging_transactions", hanging.count,
                "Those of them that are more than 10 s past their timeout.");
    metrics_put(out, "railgun_timers", timers,
                "Waiting timers and schedules in the tables that this node leads.");
    metrics_put(out, "railgun_timers_late_seconds", late_ms / 1000,
                "The longest time for which such a timer has been overdue or held.");
    metrics_put(out, "railgun_tzdata_version", tzdata_number(),
                "The version of the time zones: 202502 is 2025b. It should be equal on all nodes.");
    LOCAL_BUF(problems);
    metrics_put(out, "railgun_mirror_lag_seconds",
                (copy_report_write(logd, &problems) + 999) / 1000,
                "The longest time since a copy that this node leads was known to be complete.");
    metrics_put(out, "railgun_replicas", replicas, "Replicas of streams on this node.");
    metrics_put(out, "railgun_leaders", leaders, "Streams that this node leads.");
}

void report_add_gauges(struct metrics *metrics, struct logd *logd)
{
    metrics_source(metrics, put_metrics, logd);
}
