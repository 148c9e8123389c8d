/* report: see the header. Reads only memory, and never wakes a stream that sleeps. */
#include "logd/report.h"

#include <sys/statvfs.h>

#include "common/daemon/report.h"
#include "common/replica/voters.h"
#include "common/wire/report.view.h"
#include "logd/base/clocks.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/fitness.h"
#include "logd/consumers/groups.h"
#include "logd/copy_report.h"
#include "logd/txn/outputs.h"
#include "logd/recovery/snapshot.h"
#include "logd/recovery/seal.h"
#include "logd/ship/lag.h"
#include "logd/ship/leave.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"
#include "logd/keys/summaries.h"
#include "logd/stream/table.h"

enum { MISSING_STREAMS_MAX = 8, STUCK_STREAMS_MAX = 100 }; /* that a report names */

#define PUT_PROBLEM(out, name, ...)                                                                \
    VIEW_WRITE(out, daemon_report,                                                                 \
               WITH_MESSAGE(problems, daemon_problem,                                              \
                            WITH(kind, RAILGUN__DAEMON_PROBLEM__KIND__##name), __VA_ARGS__))

/* A number that changes whenever a replica that is behind has got more. */
static uint64_t read_progress(const struct stream *stream)
{
    struct raft_id id;
    uint64_t lacks;
    bool is_down;
    uint64_t progress = stream->sent_bytes;
    struct raft_members members;
    (void) replica_members(stream->replica, &members); /* they need not be committed */
    for (unsigned i = 0; replica_behind(stream->replica, i, &id, &lacks, &is_down); i++) {
        const struct raft_member *member = raft_members_find(&members, id);
        if (member != NULL && (member->set & RAFT_LEARNER) != 0) {
            progress += replica_last_index(stream->replica) - lacks;
        }
    }
    return progress;
}

/* At least so much of the stream's chunks here is in the object store. Nodes of release 0.4.0 would
 * copy it all. */
static uint64_t uploaded_bytes(const struct stream *stream)
{
    const struct logd *logd = stream->logd;
    const struct chunk_place *place;
    uint64_t offset = min_u64(stream->shipped.end, stream->next_offset - 1);
    bool may_leave = !logd->lacks_store && logd_has_level(logd, CLUSTER_LEVEL_AMEND);
    uint64_t bytes = may_leave ? chunks_local_bytes(logd->chunks, &stream->id) : 0;
    while (bytes != 0 && (place = chunks_find(logd->chunks, &stream->id, offset)) != NULL) {
        bytes -= min_u64(bytes, place->raw_bytes);
        offset = place->last + 1;
    }
    return bytes;
}

/* What the reconciler needs. */
static void put_load(const struct stream *stream, struct buf *out)
{
    VIEW_WRITE(out, stream_report,
               WITH(bytes, chunks_local_bytes(stream->logd->chunks, &stream->id) +
                               extents_live_bytes(&stream->extents)),
               WITH(rate, stream_rate(stream)), WITH(progress, read_progress(stream)),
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

static bool is_learner(const struct replica *replica)
{
    struct raft_members members;
    (void) replica_members(replica, &members); /* they need not be committed */
    const struct raft_member *own = raft_members_find(&members, replica_id(replica));
    return replica_is_member(replica) && (own == NULL || (own->set & RAFT_LEARNER) != 0);
}

static void put_stream(const struct stream *stream, struct span ask, struct buf *out)
{
    struct replica_voters voters;
    struct raft_id leader = replica_leader(stream->replica);
    bool leads = stream_leads(stream);
    if (!leads && is_learner(stream->replica)) {
        VIEW_WRITE(out, stream_reports,
                   WITH_MESSAGE(streams, stream_report, WITH(log_group, stream->log_group),
                                WITH(leader, 0)));
    }
    if (!leads && (leader.node == 0 || leader.node == replica_id(stream->replica).node ||
                   !view_has_number(report_ask_view(ask).silent, leader.node))) {
        return;
    }
    replica_voters_read(stream->replica, &voters);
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
        put_load(stream, out);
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

static uint64_t count_unmended(const struct logd *logd)
{
    uint64_t count = 0;
    STREAM_EACH (logd, stream) {
        count += stream_is_removed(stream) ? 0 : count_kept(stream, stream->ship.damaged);
    }
    return count;
}

static void put_missing(const struct logd *logd, struct buf *out)
{
    struct range range;
    unsigned named = 0;
    STREAM_EACH_WHILE (logd, stream, named < MISSING_STREAMS_MAX) {
        if (count_missing(stream) != 0 && ranges_lowest(stream->ship.missing, &range)) {
            PUT_PROBLEM(out, STORE_LOST, WITH(number, count_missing(stream)),
                        WITH(log_group, stream->log_group), WITH(first, range.first),
                        WITH(last, range.last));
            named++;
        }
    }
}

static bool has_outputs_too_large(const struct stream *stream)
{
    return !snapshot_stores_outputs(stream) && stream_leads(stream) && !stream_is_gone(stream) &&
           store_max_lag_ms(shipper_store(stream->logd->shipper)) != 0;
}

static void put_large_outputs(const struct logd *logd, struct buf *out)
{
    STREAM_EACH (logd, stream) {
        if (has_outputs_too_large(stream)) {
            PUT_PROBLEM(out, OUTPUTS_TOO_LARGE, WITH(number, stream->outbox.bytes),
                        WITH(log_group, stream->log_group));
        }
    }
}

/* Each snapshot of a stream has its whole removed set. */
static void put_large_sets(const struct logd *logd, struct buf *out)
{
    enum { LARGE_SET_BYTES = 16 << 20 };
    STREAM_EACH (logd, stream) {
        uint64_t bytes = stream_leads(stream) ? offset_set_bytes(removal_logged(stream)) : 0;
        if (bytes > LARGE_SET_BYTES && !stream_is_gone(stream)) {
            PUT_PROBLEM(out, LARGE_SET, WITH(number, bytes), WITH(log_group, stream->log_group));
        }
    }
}

/* Count the open transactions of Kafka's producers in the streams that this node leads. With
 * `only_late`, count those that their coordinator should have ended. `out` may be NULL. */
static uint64_t put_transactions(const struct logd *logd, bool only_late, struct buf *out)
{
    enum { LATE_MS = 10000, NAMED_MAX = 5, ID_SHOWN_BYTES = 100 };
    uint64_t count = 0;
    STREAM_EACH (logd, stream) {
        LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
            bool is_late =
                stream_age_us(stream, each->ts_us) / 1000 > each->is.timeout_ms + LATE_MS;
            if (stream_leads(stream) && !stream_is_gone(stream) && (is_late || !only_late) &&
                ++count <= NAMED_MAX && out != NULL) {
                struct span id =
                    span_make(each->is.id.data, min_u64(each->is.id.size, ID_SHOWN_BYTES));
                PUT_PROBLEM(out, TRANSACTION_HANGS, .number = 1, .log_group = stream->log_group,
                            .cause = id);
            }
        }
    }
    return count;
}

/* One problem for each of the first streams, and one with the number of the others. */
static void put_stuck(const struct logd *logd, struct buf *out)
{
    const Railgun__DaemonProblem__Kind kind = RAILGUN__DAEMON_PROBLEM__KIND__OUTPUTS_WAIT;
    uint64_t count = 0;
    STREAM_EACH (logd, stream) {
        if (outputs_are_stuck(stream) && count++ < STUCK_STREAMS_MAX) {
            VIEW_WRITE(out, daemon_report,
                       WITH_MESSAGE(problems, daemon_problem, WITH(kind, kind), .number = 1,
                                    WITH(log_group, stream->log_group)));
        }
    }
    daemon_report_problem(out, kind, count > STUCK_STREAMS_MAX ? count - STUCK_STREAMS_MAX : 0);
}

/* One problem for each of the first streams that this logd leads. */
static void put_pushes(const struct logd *logd, struct buf *out)
{
    unsigned named = 0;
    STREAM_EACH_WHILE (logd, stream, named < MISSING_STREAMS_MAX) {
        const char *name = NULL;
        bool is_own = stream_takes_part(stream) && stream->groups != NULL && stream_leads(stream);
        uint64_t lost = is_own ? groups_lost_by_pushes(stream->groups, &name) : 0;
        if (lost != 0) {
            PUT_PROBLEM(out, PUSH_LOST, WITH(number, lost), WITH(cause, span_of(name)),
                        WITH(log_group, stream->log_group));
            named++;
        }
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

void report_write(void *ud, struct span ask, struct buf *out)
{
    enum { SEAL_TOLERATED_S = 300 };
    struct logd *logd = ud;
    uint64_t behind_s = seal_behind_s(logd);
    unsigned problems = fitness_problems(logd->fitness);
    uint64_t clock_s = (uint64_t) imaxabs(clocks_error_s(logd));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__DISK_FULL,
                          problems & FITNESS_FULL_DISK);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__DISK_SLOW,
                          problems & FITNESS_SLOW_DISK);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__DISK_LAGS,
                          fitness_lag_ms(logd->fitness));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__OLD_CATALOG,
                          problems & FITNESS_OLD_CATALOG);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__CLOCK,
                          clock_s > CLOCKS_TOLERATED_S ? clock_s : 0);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__DAMAGED, streams_lost_records(logd));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__UNMENDED, count_unmended(logd));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__STORE_BEHIND,
                          lag_overdue_s(logd->lag));
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__SEAL_BEHIND,
                          behind_s >= SEAL_TOLERATED_S ? behind_s : 0);
    put_large_sets(logd, out);
    put_large_outputs(logd, out);
    (void) put_transactions(logd, true, out);
    put_stuck(logd, out);
    put_pushes(logd, out);
    (void) copy_report_write(logd, out); /* the problems have the lag, too */
    put_tables(logd, out);
    uint64_t stopped = 0;
    uint64_t leaving = 0;
    put_missing(logd, out);
    put_disk(logd, out);
    size_t streams = pb_begin(out, DAEMON_REPORT__STREAMS);
    STREAM_EACH (logd, stream) {
        stopped +=
            stream_is_stopped(stream) && !stream_is_removed(stream) && !stream_is_gone(stream);
        leaving += leave_holds_node(stream);
        if (stream_takes_part(stream)) {
            put_stream(stream, ask, out);
        }
    }
    pb_end(out, streams);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__OLD_COPY, stopped);
    daemon_report_problem(out, RAILGUN__DAEMON_PROBLEM__KIND__LEAVING, leaving);
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct logd *logd = ud;
    uint64_t missing = 0;
    uint64_t stuck = 0;
    uint64_t too_large = 0;
    uint64_t replicas = 0;
    uint64_t leaders = 0;
    STREAM_EACH (logd, stream) {
        missing += count_missing(stream);
        stuck += outputs_are_stuck(stream);
        too_large += has_outputs_too_large(stream);
        replicas += stream_takes_part(stream);
        leaders += stream_takes_part(stream) && stream_leads(stream);
    }
    metrics_put(out, "railgun_ship_missing_records", missing,
                "Records that the object store has lost, and that were not uploaded again.");
    metrics_put(out, "railgun_seal_behind_seconds", seal_behind_s(logd),
                "How long the journal has been over twice its goal.");
    metrics_put(out, "railgun_outbox_bytes", logd->outbox_bytes,
                "Memory for outputs of transactions that wait for their targets.");
    metrics_put(out, "railgun_outbox_stuck_streams", stuck,
                "Streams whose outputs a target has refused for 30 s.");
    metrics_put(out, "railgun_outbox_not_uploaded_streams", too_large,
                "Streams with so many waiting outputs that the object store gets none of them.");
    metrics_put(out, "railgun_open_transactions", put_transactions(logd, false, NULL),
                "Open Kafka transactions, counted in each stream that this node leads.");
    metrics_put(out, "railgun_hanging_transactions", put_transactions(logd, true, NULL),
                "Those of them that are more than 10 s past their timeout.");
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
