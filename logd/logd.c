/* logd: the log daemon. It stores the persistent streams of a node, each with its own log group, in
 * one journal. This file has the main function: configuration, and callbacks for the daemon. */

#include "common/base/minmax.h"
#include "common/bus/busy.h"
#include "common/daemon/long_report.h"
#include "common/daemon/waiting.h"
#include "common/run/workers.h"
#include "common/run/time_slice.h"
#include "common/store/bdb_room.h"
#include "common/store/small_disk.h"
#include "common/store/working_room.h"
#include "logd/base/core.h"
#include "logd/detailed.h"
#include "logd/report.h"

enum { TOKEN_SIZE_MIN = 16 };

struct logd_conf {
    struct daemon_conf daemon;
    char *http_token;
    char *catalog;
    struct logd_options options; /* only the numbers of these options are used */
    uint64_t batch_records_max;
    uint64_t clock_settle_ms; /* accepted in configuration files, but has no effect */
};

#define KEY(name, type, field, text, min, max, help)                                               \
    {                                                                                              \
        name, type, offsetof(struct logd_conf, field), text, min, max, false, help                 \
    }
#define MIB(count) ((uint64_t) (count) << 20)

static const struct conf_key logd_keys[] = {
    DAEMON_KEYS(struct logd_conf, "/var/lib/railgun/logd", "8471"),
    KEY("http.token", CONF_STRING, http_token, "", 0, 256,
        "A secret of at least 16 characters. With it as a bearer token, other accounts and "
        "machines "
        "can read /metrics/detailed."),
    KEY("catalog", CONF_STRING, catalog, "raftd-0", 1, 64,
        "The raftd that keeps the catalogue of streams."),
    KEY("workers", CONF_NUMBER, options.workers, "0", 0, WORKERS_MAX,
        "Threads that compress older records, and as many that unpack them for readers; 0: one "
        "for each core, at most 4."),
    KEY("journal.file_size", CONF_SIZE, options.journal.file_bytes, "64M", MIB(1), MIB(1024),
        "Size of a journal file. Files are prepared in advance and reused."),
    KEY("journal.queue_size", CONF_SIZE, options.journal.queue_bytes_max, "64M", MIB(1), MIB(1024),
        "Data accepted from publishers and not yet on disk. Beyond it publishers wait."),
    KEY("journal.round_size", CONF_SIZE, options.journal.round_bytes_max, "4M", 64 << 10, MIB(64),
        "Most data that share one sync."),
    KEY("journal.reserve", CONF_SIZE, options.journal.reserve_bytes, "64M", MIB(1), MIB(1024),
        "Disk space held back for acknowledgements and deletions when the disk is full."),
    KEY("journal.disk_free", CONF_SIZE, options.journal.disk_free_min, "16M", 0, MIB(1 << 20),
        "Disk space that stays free for the database. Publishes get STORAGE_FULL if less than "
        "this and the working room is free."),
    KEY("journal.release_interval", CONF_DURATION, options.release_ms, "1s", 10, 3600000,
        "Interval between searches for unused journal files."),
    KEY("history.seal", CONF_BOOL, options.seals, "true", 0, 0,
        "Copy older records from the journal into compressed files. Earlier versions cannot read "
        "them."),
    KEY("history.journal", CONF_SIZE, options.seal_above, "1G", MIB(1), MIB(1 << 20),
        "Size of the journal above which its older records are copied. A burst may take eight "
        "times as much. Both are at most a tenth of the disk."),
    KEY("history.burst", CONF_DURATION, options.burst_ms, "1m", 0, 3600000,
        "Longest burst of publishes whose records are copied only afterwards; 0: none."),
    KEY("history.local", CONF_SIZE, options.local_bytes, "0", 0, MIB(1 << 20),
        "Size of these files above which they are deleted, oldest first, if the object store has "
        "their records; 0: half of the disk."),
    KEY("memory.tail", CONF_SIZE, options.tail_bytes, "32M", 0, MIB(16384),
        "Memory for the newest records of all streams. It is taken only as needed."),
    KEY("memory.cold", CONF_SIZE, options.cold_bytes, "2M", 0, MIB(4096),
        "Memory for parts of the journal that were read recently."),
    KEY("memory.compaction", CONF_SIZE, options.compaction_bytes, "64M", 1 << 20, UINT64_C(1) << 36,
        "Memory for the keys of the stream that is being compacted. More keys need more scans."),
    KEY("memory.keys", CONF_SIZE, options.keys_bytes, "128M", MIB(1), MIB(65536),
        "Memory for keys: 64 bytes for each record of a table. Summaries of keys take up to 3/8 of "
        "this amount in addition."),
    KEY("memory.ids", CONF_SIZE, options.ids_bytes, "192M", MIB(1), MIB(16384),
        "Memory for message IDs of streams with deduplication; older ones go into the database "
        "and need 1.5 bytes each."),
    KEY("db.cache", CONF_SIZE, options.db_cache_bytes, "4M", 256 << 10, MIB(1024),
        "Cache of the database."),
    KEY("db.save_interval", CONF_DURATION, options.save_ms, "1s", 50, 60000,
        "Interval between saving acknowledgements to the database. A crash replays the rest."),
    KEY("db.checkpoint_interval", CONF_DURATION, options.checkpoint_ms, "30s", 1000, 3600000,
        "Interval between checkpoints of the database."),
    KEY("retention.interval", CONF_DURATION, options.retention_ms, "1s", 10, 3600000,
        "Shortest interval between two checks of a stream's limits."),
    KEY("retention.clock_settle", CONF_DURATION, clock_settle_ms, "1h", 1000, UINT64_C(2592000000),
        "Has no effect. Ages do not depend on the wall clock."),
    KEY("groups.stalled_after", CONF_DURATION, options.stalled_after_ms, "5m", 100,
        UINT64_C(2592000000),
        "A group is called stalled when its messages have waited this long without progress."),
    KEY("groups.metrics", CONF_NUMBER, options.metrics_groups_max, "10000", 0, 1000000,
        "Groups that get all their series in /metrics/detailed. Further groups appear only while "
        "they are stalled or have dead letters."),
    KEY("limits.record_size", CONF_SIZE, options.limits.record_bytes_max, "1M", 1, MIB(32),
        "Largest record, encoded."),
    KEY("limits.batch_size", CONF_SIZE, options.limits.batch_bytes_max, "4M", 1, MIB(32),
        "Largest batch of one publish."),
    KEY("limits.batch_records", CONF_NUMBER, batch_records_max, "65536", 1, 1 << 20,
        "Maximum number of records in a batch."),
    KEY("limits.waiting", CONF_NUMBER, options.waiting_max, "16384", 1, 1 << 20,
        "Publishes that wait for space in the journal. Beyond it they get OVERLOADED."),
    KEY("limits.waiting_size", CONF_SIZE, options.waiting_bytes_max, "64M", MIB(1), MIB(4096),
        "Memory for publishes that wait for space in the journal."),
    KEY("limits.parked", CONF_NUMBER, options.parked_max, "1024", 1, 1 << 20,
        "Requests that wait for a stream to appear in the catalogue."),
    KEY("limits.park_time", CONF_DURATION, options.park_ms, "5s", 1, 60000,
        "How long requests wait for a stream to appear in the catalogue."),
    KEY("limits.readers", CONF_NUMBER, options.readers_max, "12000", 1, 1 << 20,
        "Reads that wait at the end of a stream for new records."),
};

static const struct conf_table logd_table = {
    .daemon = "logd",
    .keys = logd_keys,
    .count = sizeof(logd_keys) / sizeof(logd_keys[0]),
    .size = sizeof(struct logd_conf),
};

/* --- the process --- */

/* Report that logd has started. `problem` says what it still waits for; "": nothing. */
static void logd_tell_started(struct daemon_context *context, const char *problem)
{
    const struct logd_conf *conf = daemon_values(context);
    daemon_ready(context);
    daemon_warn(context, problem);
    waiting_tell(conf->daemon.run_dir, daemon_name(context), problem);
}

/* The level rises only when a majority of the nodes runs, so a node's start must not wait for it.
 * The bus stays unbound: requests wait in their senders. */
static void logd_tell_old_level(void *ud)
{
    logd_tell_started(ud, "waiting for the cluster to reach level 6");
}

static void logd_tell_ready(void *ud)
{
    int error = bus_bind(daemon_bus(ud));
    if (error != 0) {
        daemon_fail(ud, "the bus cannot be bound", err_name(error));
        return;
    }
    logd_tell_started(ud, "");
}

static void logd_tell_not_ready(void *ud, const char *reason)
{
    daemon_waits(ud, reason);
}

static void logd_tell_problem(void *ud, const char *problem)
{
    daemon_warn(ud, problem);
}

static void logd_tell_drained(void *ud)
{
    daemon_drained(ud);
}

static void logd_tell_fail(void *ud, const char *event, const char *detail)
{
    daemon_fail(ud, event, detail);
}

static void logd_begin_report(void *ud, uint64_t ticket, struct span ask)
{
    reporter_begin(ud, ticket, ask);
}

static void logd_end_report(void *ud, uint64_t ticket, struct span fields)
{
    daemon_end_report(ud, ticket, fields);
}

/* A file holds four batches. If their limit has its default, it may shrink to 1 MiB for that. */
static void logd_fit_to_disk(struct logd_options *options)
{
    struct journal_options *journal = &options->journal;
    uint64_t disk = small_disk_measure(options->data_dir);
    if (disk >= MIB(208) && disk < SMALL_DISK_BYTES &&
        small_disk_has_file(options->data_dir, MIB(64))) {
        return; /* it has run with the defaults, which need so much */
    }
    uint64_t batch = options->limits.batch_bytes_max;
    journal->file_bytes = small_disk_fit(disk, journal->file_bytes, MIB(64),
                                         4 * small_disk_fit(disk, batch, MIB(4), 0));
    options->limits.batch_bytes_max = min_u64(batch, journal->file_bytes / 4);
    journal->reserve_bytes = small_disk_fit(disk, journal->reserve_bytes, MIB(64), 0);
    journal->disk_free_min =
        small_disk_fit(disk, journal->disk_free_min, MIB(16), BDB_ROOM_BYTES + MIB(2));
}

static struct logd_options logd_make_options(struct daemon_context *context)
{
    const struct logd_conf *conf = daemon_values(context);
    struct logd_options options = conf->options;
    struct logd_options defaults;
    logd_options_default(&defaults);
    options.data_dir = conf->daemon.data_dir;
    options.loop = daemon_loop(context);
    options.bus = daemon_bus(context);
    options.metrics = daemon_metrics(context);
    options.catalog = conf->catalog;
    options.limits = batch_limits_default();
    options.limits.record_bytes_max = conf->options.limits.record_bytes_max;
    options.limits.batch_bytes_max = conf->options.limits.batch_bytes_max;
    options.limits.records_max = (uint32_t) conf->batch_records_max;
    options.catalog_wait_ms = LOGD_CATALOG_WAIT_MS;
    options.return_ms = LOGD_RETURN_MS;
    options.ship_above = LOGD_SHIP_ABOVE;
    options.ship_ms = LOGD_SHIP_MS;
    options.ship_look_ms = LOGD_SHIP_LOOK_MS;
    options.clean_after_ms = LOGD_CLEAN_AFTER_MS;
    options.forget_ms = defaults.forget_ms;
    options.scan_late_ms = defaults.scan_late_ms;
    options.reread_ms = defaults.reread_ms;
    options.unread_ms = defaults.unread_ms;
    options.on_ready = logd_tell_ready;
    options.on_not_ready = logd_tell_not_ready;
    options.on_old_level = logd_tell_old_level;
    options.on_problem = logd_tell_problem;
    options.on_drained = logd_tell_drained;
    options.on_fail = logd_tell_fail;
    options.ud = context;
    logd_fit_to_disk(&options);
    options.journal.working_bytes =
        working_room_bytes(&options.journal, small_disk_measure(options.data_dir));
    return options;
}

static int logd_check(const void *values, struct buf *problem)
{
    const struct logd_conf *conf = values;
    if (conf->options.limits.batch_bytes_max > conf->options.journal.file_bytes / 4) {
        buf_append_text(problem,
                        "journal.file_size: must be at least four times limits.batch_size");
        return ERR_BAD_CONFIG;
    }
    if (conf->http_token[0] != '\0' && strlen(conf->http_token) < TOKEN_SIZE_MIN) {
        buf_printf(problem, "http.token: must have at least %d characters", TOKEN_SIZE_MIN);
        return ERR_BAD_CONFIG;
    }
    return 0;
}

static int logd_start(struct daemon_context *context, void **ret_self)
{
    struct logd_options options = logd_make_options(context);
    struct logd *logd = NULL;
    bus_expect_records(options.bus, options.workers);
    int error = logd_open(&options, &logd);
    if (error != 0) {
        return error;
    }
    *ret_self = logd;
    daemon_use_long_reports(context, logd_begin_report,
                            reporter_new(logd, logd_end_report, context));
    report_add_gauges(options.metrics, logd);
    if (daemon_http(context) != NULL) {
        const struct logd_conf *conf = daemon_values(context);
        http_set_access(daemon_http(context),
                        (struct http_access){.token = conf->http_token,
                                             .remedy = "Others send the value of logd's key "
                                                       "http.token as a bearer token."});
        http_handle(daemon_http(context), "/metrics/detailed", detailed_handle, logd);
    }
    return 0; /* the bus is bound when logd is ready; earlier requests wait */
}

static void logd_on_drain(void *self)
{
    logd_drain(self);
}

/* The bus is closed already. */
static void logd_stop(void *self)
{
    struct logd *logd = self;
    if (logd != NULL) {
        logd_bus_closed(logd);
        logd_close(&logd);
    }
}

int main(int argc, char **argv)
{
    static const struct daemon_program program = {
        .name = "logd",
        .purpose = "The log of a Railgun node: keeps persistent streams, serves reads and "
                   "consumer groups.",
        .table = &logd_table,
        .check = logd_check,
        .start = logd_start,
        .drain = logd_on_drain,
        .stop = logd_stop,
        .handlers =
            {
                .on_up = logd_on_up,
                .on_down = logd_on_down,
                .on_message = logd_on_message,
                .on_credit = logd_on_credit,
            },
    };
    time_slice_set(TIME_SLICE_SHORT);
    return daemon_main(argc, argv, &program);
}
