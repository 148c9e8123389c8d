/* core: struct logd, which owns everything in the daemon. It is created from options, so that tests
 * can create one in their own process. Files that do not need its fields use logd.h.
 *
 * In each turn of the loop, messages are handled (proposals go to the journal's queue) and
 * completions are applied (answers are sent, streams become dirty). At the end, logd_turn_end wakes
 * readers and groups of dirty streams, flushes acknowledgements and submits the journal's queue. */
#ifndef LOGD_BASE_CORE_H
#define LOGD_BASE_CORE_H

#include <inttypes.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/heap.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/uuid.h"
#include "common/base/wheel.h"
#include "common/bus/bus.h"
#include "common/run/log.h"
#include "common/run/loop.h"
#include "common/run/metrics.h"
#include "common/replica/replica.h"
#include "common/run/owner.h"
#include "common/store/journal.h"
#include "common/wire/batch.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/mode.h"
#include "common/wire/packed_summary.h"
#include "logd/base/logd.h"
#include "logd/base/outboxes.h"

enum {
    LOGD_CATALOG_WAIT_MS = 2000,
    LOGD_RETURN_MS = 30000,
    LOGD_SHIP_ABOVE = 32 << 20,
    LOGD_SHIP_MS = 86400000,
    LOGD_SHIP_LOOK_MS = 1000,
    LOGD_CLEAN_AFTER_MS = 86400000,
};
#define LOGD_REREAD_MS UINT64_C(2592000000) /* 30 days */

struct logd_options {
    const char *data_dir;
    struct loop *loop;
    struct bus *bus; /* NULL: none (unit tests) */
    struct metrics *metrics;
    const struct timesource *time;  /* NULL: the system clock */
    const char *catalog;            /* the peer to watch, as "raftd-0"; NULL: no catalogue */
    struct journal_options journal; /* logd sets `dir` */
    struct batch_limits limits;
    uint64_t tail_bytes;
    uint64_t cold_bytes;
    uint64_t workers; /* see workers_count */
    uint64_t db_cache_bytes;
    uint64_t ids_bytes;         /* message IDs in memory, of all streams */
    uint64_t keys_bytes;        /* indexes of tables, and summaries of keys */
    uint64_t waiting_bytes_max; /* bytes of publishes that wait for space in the journal */
    uint64_t waiting_max;
    uint64_t parked_max; /* requests that wait for the catalogue */
    uint64_t park_ms;
    uint64_t catalog_wait_ms;    /* at the start, wait this long for the catalogue */
    uint64_t readers_max;        /* reads that wait for records */
    uint64_t scan_late_ms;       /* see readers/scanner.c */
    uint64_t return_ms;          /* how long a node must be up before its streams return to it */
    uint64_t forget_ms;          /* a stream that has ended stays in memory at least this long */
    uint64_t stalled_after_ms;   /* see consumers/stall.h */
    uint64_t metrics_groups_max; /* see detailed.c */
    uint64_t save_ms;
    uint64_t checkpoint_ms;
    uint64_t retention_ms;          /* between two checks of a stream's limits */
    uint64_t compaction_bytes;      /* for the keys of a pass */
    uint64_t release_ms;            /* between two searches for unused journal files */
    uint64_t reread_ms;             /* read all stored records once in this time */
    uint64_t unread_ms;             /* a record is lost if the disk cannot read it for so long */
    const struct fs_ops *chunk_ops; /* for tests; NULL: the system */
    bool seals;                     /* copy older records from the journal into chunks */
    uint64_t seal_above;            /* ... when the journal is larger than this */
    uint64_t burst_ms;              /* sealing waits for the end of a burst, up to this time */
    struct span store_keys;         /* the master keys of the object store; empty: none */
    uint64_t ship_above;            /* upload so many bytes together, before compression */
    uint64_t ship_ms;               /* upload all records in this interval */
    uint64_t ship_look_ms;          /* between two searches for such records */
    uint64_t clean_after_ms;        /* delete objects in the store so long after their records */
    uint64_t local_bytes;           /* evict chunks above this size; 0: half of the disk */
    /* Callbacks; each may be NULL. Pass no request before on_ready: settings may have changed while
     * logd did not run (a fence, the window of message IDs). */
    void (*on_ready)(void *ud);
    void (*on_not_ready)(void *ud, const char *reason);
    void (*on_old_level)(void *ud); /* on_ready must wait until the catalogue has level 6 */
    void (*on_problem)(void *ud, const char *problem); /* what logd cannot do; "": nothing */
    void (*on_drained)(void *ud);
    void (*on_fail)(void *ud, const char *event, const char *detail);
    void *ud;
};
void logd_options_default(struct logd_options *self);

struct logd_now {
    uint64_t real_us;   /* the wall clock, for people */
    uint64_t steady_us; /* time for durations: see common/store/steady.h */
};

struct logd_counters { /* pointers into the metrics */
    uint64_t *publishes, *records, *bytes, *refused, *overloaded, *parked, *waited;
    uint64_t *reads, *tail_hits, *cold_reads, *corrupt_ranges, *configs, *saves, *checkpoints;
    uint64_t *scanned, *unknown_events;
    uint64_t *packed, *unpacked;
    uint64_t *trimmed, *purged, *removed, *states;
    uint64_t *passes, *passes_failed;
    uint64_t *clock_jumps;
    uint64_t *timers_fired;
    struct histogram *publish_latency;
};

/* How far the watch of the catalogue has come. catalog/client.c updates it. */
struct catalog_progress {
    uint64_t revision;         /* applied here */
    uint64_t revision_heard;   /* the highest revision mentioned by a frontd */
    uint64_t revision_watched; /* raftd's revision when it accepted the watch */
    bool is_watching;          /* raftd accepted the watch of this session */
    bool in_snapshot;          /* a snapshot is arriving */
    bool has_read;             /* a complete catalogue was read since the start */
    uint64_t read_ms;          /* loop time at which that first happened */
    bool went_back;            /* the last snapshot was older than what was seen before */
    bool has_held;             /* a stream was not served, because a change was missing */
    struct hash64 *log_groups; /* of all its streams, on any node; belongs to catalog/client.c */
    /* If raftd has lost its newest changes, it may not know some streams any more. Keep all streams
     * whose log group is at most this number. 0: nothing was lost */
    uint64_t lost_log_group;
};

/* What modules call in the daemon above them. callbacks.c names the functions. */
struct logd_callbacks {
    void (*dispatch)(struct logd *self, struct bus_link *link, struct bus_message *message);
    void (*answered)(struct logd *self, uint64_t ticket);
    void (*became_ready)(struct logd *self);
    int (*adopt_cluster)(struct logd *self, const struct uuid *cluster);
    bool (*expire_group)(struct logd *self, struct stream *stream, uint64_t group_id,
                         const char *name);
    void (*load_copy)(struct stream *stream, uint64_t snapshot_at);
};

struct logd {
    struct logd_options options; /* strings are borrowed */
    const struct logd_callbacks *callbacks;
    const struct stream_listeners *listeners;
    struct loop *loop;
    struct bus *bus;
    /* `owner` has the memory and the timers of all parts. A part that uses the journal or the
 * streams on its own, perhaps in a thread, gives its end function to `workers` instead. */
    struct owner *owner;
    struct owner *workers;
    const struct timesource *time;
    struct steady *steady;
    struct logd_counters count;

    int dir_fd;
    int lock_fd;
    struct uuid cluster;      /* nil: not known yet */
    struct uuid disk;         /* see place_read_disk */
    struct buf disks;         /* see place_take_disks */
    struct cluster_mode mode; /* from the catalogue */
    bool has_heard_mirror;    /* since the start; see frontd/rgp/lost_site.h */
    struct journal *journal;
    struct loop_fd *journal_watch;
    struct replica_set *replicas;
    struct neighbours *neighbours;
    struct leads *leads;
    struct handover *handover;
    struct fitness *fitness;
    struct clocks *clocks;
    struct fetcher *fetcher;
    struct repairer *repairer;
    bool has_damage; /* that other replicas may repair */
    struct regroup *regroup;
    struct gatherer *gatherer;
    struct reports *reports;
    struct pending_repairs *pending_repairs;
    struct removed_lists *removed; /* see cluster/removed.h */
    bool has_removed;              /* this list has changed since it was written */
    bool has_given_up;             /* a stream may be in STREAM_GIVEN_UP */
    bool is_removing;              /* this node is being removed from the cluster */
    struct database *database;
    struct hash64 *streams;  /* struct stream by log group; see catalog/forget.h */
    uint64_t streams_made;   /* since the start */
    struct hash *stream_ids; /* all streams by stream ID */
    struct hash64 *groups;
    uint64_t log_group_max;
    struct tail *tail;
    struct chunks *chunks;
    struct cold *cold;
    struct unpacked *unpacked;
    struct members *members;
    struct append *append;
    struct ids_pool *ids;
    struct readers *readers;
    struct scanner *scanner;
    struct list end_watchers; /* see stream/ends.h */
    struct read_index *read_index;
    struct repeats *repeats;
    struct summaries_pool *summaries;
    struct selections *selections;
    struct tables *tables;
    struct single_reads *single_reads;
    struct read_rate *read_rate;
    struct parking *parking;
    struct retention *retention;
    struct list passes; /* of compaction; only the first one runs */
    struct release *release;
    struct wants *wants;
    struct shipper *shipper;
    struct lag *lag;
    bool lacks_store; /* raftd has said that no object store is set */
    bool needs_room;  /* the disk is nearly full, and the object store takes old records */
    struct sealer *sealer;
    struct eraser *eraser;
    bool look_at_erasures;   /* something has changed that `eraser` must see */
    uint64_t release_before; /* an erasure waits for the journal files before this position, or 0 */
    struct rereader *rereader;
    struct catalog_client *catalog;
    struct catalog_progress catalog_progress;
    struct freshness *freshness; /* belongs to `catalog`; NULL without it */
    struct events *events;
    struct remote_streams *remote_streams;
    struct dead_answers *dead_answers;
    struct forwarder *forwarder;
    struct outboxes outboxes;
    uint64_t counting_work;  /* bytes that were read in this turn to learn sizes */
    struct ranges *refusing; /* by log group: when it has last refused outputs; NULL: none has */
    /* by link id: a table of the streams that had members of that link, by log group */
    struct hash64 *links;

    struct list dirty;   /* streams with work at the end of this turn */
    struct list configs; /* streams with a configuration to propose, in order */
    /* streams to be saved: those with new control entries, and those that only got batches */
    struct list unsaved_control;
    struct list unsaved_offsets;
    uint64_t unsaved_bytes;     /* bytes of unsaved control entries: a restart would replay them */
    bool look_for_unused_files; /* the journal may hold files that nothing needs any more */
    struct heap flushes;        /* streams, sorted by the time of their next groups_flush */
    struct wheel_timer flush_timer;
    struct wheel_timer save_timer;
    struct wheel_timer ready_timer;
    struct logd_now turn_now; /* see logd_now; zeroed: not read yet */
    uint64_t durable_us;      /* the monotonic time when the journal last reported its writes */
    int64_t clock_ahead_us;   /* difference between wall clock and steady clock, when last read */
    struct wheel_timer clock_timer;
    uint64_t applied_position; /* journal position after the last applied frame */
    uint64_t idle_seconds;     /* seconds without an applied entry */
    struct buf scratch;        /* used to build the meta of a message */
    bool recovered;
    bool ready;
    bool leaving;  /* logd_drain was called */
    bool draining; /* ... and no new work is taken any more */
    bool drained;
    bool told_full; /* log and status already say that the disk is full */
    bool failed;
};

/* Loop over all streams. `break` and `continue` work as usual. */
#define STREAM_EACH(logd, item) HASH64_EACH (struct stream, item, (logd)->streams)
#define STREAM_EACH_WHILE(logd, item, condition)                                                   \
    for (size_t item##_at = 0, item##_once = 1; item##_once != 0; item##_once = 0)                 \
        for (struct stream * item;                                                                 \
             (condition) && (item = hash64_next((logd)->streams, &item##_at)) != NULL;)

/* Cancel a request on the bus, unless its ID is 0 or the bus is closed. Sets the ID to 0. */
static inline void logd_cancel_request(struct logd *self, uint64_t *request)
{
    if (*request != 0 && self->bus != NULL) {
        bus_request_cancel(self->bus, *request);
    }
    *request = 0;
}

/* Recover the data directory and start. Returns 0, or an error that has been logged. */
int logd_open(const struct logd_options *options, struct logd **ret_logd);
/* Save, checkpoint and close the journal. Accepts NULL. */
void logd_close(struct logd **self);
/* Call this when the bus is closed: no more answers are sent. */
void logd_bus_closed(struct logd *self);
/* Let other nodes lead this one's streams, then take no new work. on_drained is called when the
 * open work is done. */
void logd_drain(struct logd *self);

/* Handlers for the bus; `ud` is the logd. */
void logd_on_up(void *ud, struct bus_link *link);
void logd_on_down(void *ud, struct bus_link *link);
void logd_on_message(void *ud, struct bus_link *link, struct bus_message *message);
void logd_on_credit(void *ud, struct bus_link *link);

/* End the process; open requests are never answered. The callback (on_fail) logs the event. */
void logd_fail(struct logd *self, const char *event, const char *detail);

/* Start answering requests: the catalogue was read, or raftd is unreachable and logd continues with
 * what its log contains. */
void logd_became_ready(struct logd *self);

/* The time for entries of this turn. Both clocks are read once a turn, together. */
struct logd_now logd_now(struct logd *self);

/* Pass a request or event to its handler; also used for parked messages. */
void logd_dispatch(struct logd *self, struct bus_link *link, struct bus_message *message);

/* Call before the first logd_flush_at. */
void logd_flushes_init(struct logd *self);

/* Start housekeeping: there is something to save or a cache to shrink. It runs until nothing is
 * left to do. */
void logd_start_saving(struct logd *self);

void links_init(struct logd *self);

/* Write the cluster's id into the data directory, unless it has another one. Returns 0,
 * ERR_WRONG_CLUSTER or ERR_IO. */
int logd_adopt_cluster(struct logd *self, const struct uuid *cluster);

#endif
