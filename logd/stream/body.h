/* stream_body: struct stream, for the files that work on its fields. Everyone else uses
 * stream.h. */
#ifndef LOGD_STREAM_BODY_H
#define LOGD_STREAM_BODY_H

#include "common/base/heap.h"
#include "common/base/list.h"
#include "common/base/ranges.h"
#include "common/wire/client.view.h"
#include "common/wire/log.view.h"
#include "logd/base/answer.h"
#include "logd/base/core.h"
#include "logd/base/kinds.h"
#include "logd/base/waits.h"
#include "logd/chunk/shipped.h"
#include "logd/ids/received.h"
#include "logd/records/cold.h"
#include "logd/records/extents.h"
#include "logd/records/log_clock.h"
#include "logd/records/outbox.h"
#include "logd/stream/copy.h"
#include "logd/stream/erasure.h"
#include "logd/stream/lead.h"
#include "logd/stream/listeners.h"
#include "logd/stream/producer_txns.h"
#include "logd/stream/removal.h"
#include "logd/stream/ship_state.h"
#include "logd/stream/size.h"
#include "logd/stream/status.h"
#include "logd/stream/stream.h"
#include "logd/records/tail.h"
#include "logd/records/timeline.h"

enum stream_unsaved {
    STREAM_SAVED,
    STREAM_UNSAVED_OFFSETS, /* only batches were added: the journal has them, so saving can wait */
    STREAM_UNSAVED_CONTROL,
};

struct stream_flush {
    struct heap_node node; /* member of logd.flushes while the stream waits */
    uint64_t at_ms;
};

struct stream_clock { /* see clock.c */
    struct log_clock log;
    uint64_t off_us;     /* replicated: the log's clock for delays minus its steady clock */
    bool has_news;       /* off_us has changed, and the leader has to log it */
    bool has_open_mark;  /* the timeline has marks whose entry is not applied */
    uint64_t applied_us; /* time of the newest applied entry; 0: none yet */
    uint64_t marked_us;  /* time of the newest applied mark, if has_open_mark */
};

struct stream_rate { /* bytes of batches, by the time of their entries: see stream_rate */
    uint64_t period;
    uint64_t bytes;
    uint64_t bytes_before; /* in the period before */
};

struct compaction {   /* see keys/compaction.h */
    struct buf swept; /* replicated: an encoded Swept */
    /* On the leader: */
    struct pass *pass; /* it runs or waits in logd.passes; NULL: none */
    uint64_t not_before_ms;
    uint64_t needed_below; /* keys were deleted below this offset on a full disk, or at a quota */
};

enum { STREAM_MEMBERS_MAX = 8 }; /* that the catalogue lists */

struct stream {
    struct logd *logd;
    uint64_t log_group;
    struct replica *replica; /* NULL during recovery */
    struct groups *groups;   /* NULL after the stream was deleted */
    uint32_t groups_known;   /* groups in logd.groups, including those without a position */
    uint32_t groups_version; /* rises when the catalogue's groups change */

    /* values from the last applied EntryConfig: */
    struct stream_settings spec; /* points into `config` */
    struct buf config;           /* encoded; empty: none applied yet */
    struct uuid id;              /* nil: not known yet */
    /* after a repair, offsets are used again, and clients know the stream by this ID; else nil */
    struct uuid sender_id;
    uint32_t repairs; /* how often it was repaired */
    /* the level at which this leader has logged the beginning of `ids`; 0: it has not */
    uint32_t ids_begun_level;
    uint64_t version;
    uint64_t record_bytes_max; /* 0: the daemon's limit */
    struct ids *ids;           /* NULL: it has not got a message ID yet; see dedup.h */
    struct fetches *fetches;   /* see fetches.h */
    uint64_t lost_from;        /* as in CatalogRepair; 0: it was never repaired */
    struct origins *origins;   /* NULL: no publish had an origin */
    struct buf fence;          /* empty: none */
    uint64_t fence_version;    /* changes with the fence */
    struct buf last_id;        /* ID of the newest record, in case all records are removed */
    uint64_t frozen_index;     /* the entry that has set FROZEN_YES; 0: the stream is not frozen */
    /* The stream gets records only from a backup (restore.h), and nobody else may use it. The times
     * in its log are those of the records: they stand still between them. */
    bool is_restoring; /* unlike spec.restoring, set before the first configuration is committed */
    bool is_copy;      /* it gets records only from a copier, or it stands for a mirror */

    bool follows;        /* this replica does not lead: see lead.h */
    uint32_t first_node; /* of the stream's placement; 0: not known */
    uint64_t term;       /* the term in which this replica was last elected; 0: never */
    /* since when this replica tries to let another one lead; 0: it does not */
    uint64_t ends_since_ms;
    /* before this time, this replica does not try to let another one lead */
    uint64_t stays_until_ms;
    uint64_t heir_index;     /* the entry that its heir must store before it votes; 0: none */
    uint64_t ended_term;     /* the catalogue asks the leader of this term to step down */
    uint64_t leads_since_ms; /* loop time when this node became the leader */
    /* the nodes of its members, as the catalogue lists them; 0: none */
    uint32_t member_nodes[STREAM_MEMBERS_MAX];

    struct stream_status status;
    bool is_only_copy;      /* the catalogue says that no other node can serve the stream */
    bool is_seen_elsewhere; /* its uploaded records, while this node is being removed */
    uint32_t incarnation;   /* 0: the first one */
    uint32_t holds;         /* copies and chunk jobs that work for the replica: see stream_reset */
    uint64_t sent_bytes;    /* that other replicas have copied from this one */
    struct stream_rate rate;

    uint64_t closed_us; /* when the catalogue has deleted it */
    struct buf wanted;  /* EntryConfig to be proposed or in flight; empty: none */
    /* the index of the wanted configuration while it is in flight; otherwise 0 */
    uint64_t wanted_index;
    struct list config_link;

    uint64_t first_offset;
    uint64_t next_offset;   /* the offset after the last committed record */
    uint64_t next_proposed; /* the offset of the next batch to propose; >= next_offset */
    /* New entries get this time or a later one. Proposed entries, applied entries and ids_expire
     * raise it. */
    uint64_t ts_us;
    uint64_t last_ts_us;      /* time of the newest applied batch */
    struct timeline timeline; /* converts these times to the steady clock */
    struct stream_clock clock;

    uint64_t first_ts_us; /* time of the record at first_ts_of, if it was read before */
    uint64_t first_ts_of;
    /* an applied snapshot (EntryState) contains the entries up to this one */
    uint64_t state_index;
    uint64_t state_agreed;   /* state_index at the last decision to release files */
    uint64_t commit_to_save; /* that release waits for this commit index; 0: it does not */
    uint64_t state_proposed; /* index of the last EntryState proposed since the start */
    uint64_t state_bytes;    /* size of the last snapshot without its outbox; 0: not known */
    uint64_t state_wanted;   /* another replica needs a snapshot with the entries up to this one */
    struct retained *retained; /* the stream's limits (retention.c); NULL: none */
    uint64_t trim_index;       /* of the last trim that this leader has proposed */
    struct waits waits;        /* requests whose TRIM or IDS entry is in flight, oldest first */
    struct waits restores;     /* the same for restores and copies */
    struct list removes;       /* see remove_request.h */

    const struct copy *copy;
    struct removal removal;
    struct erasure erasure;
    struct producer_txns txns;
    struct compaction compaction;
    struct stream_size size;
    struct shipped shipped;   /* what is in the object store */
    struct outbox outbox;     /* as the source of transactions */
    struct received received; /* as their target */
    struct ship_state ship;
    struct extents extents;
    struct tail_stream tail;
    struct ranges *corrupt;  /* offsets that cannot be read; NULL: none */
    struct ranges *to_blank; /* removed ones that cannot be read: the sealer stores blanks */
    struct stream_unread {   /* the disk has failed to read this record: */
        uint64_t offset;     /* 0: none */
        uint64_t since_ms;
        uint64_t last_ms;
    } unread;
    struct list publishes; /* publishes in flight, oldest first */
    struct list held;      /* publishes that wait for one in flight, oldest first */
    struct list held_link;
    struct list readers;  /* reads that wait for records */
    struct list watchers; /* reads that wait for a record of one key */
    struct list read_rate_link;
    struct summaries *summaries; /* of its keys; NULL: none */
    struct table *table;         /* NULL: the stream is no table, or this replica does not lead */
    struct timers *timers;       /* only on the leader of a table of timers */
    struct admission *admission; /* see append/admit.c; NULL: not needed so far */
    struct peaks *peaks;         /* NULL: none */

    enum stream_unsaved unsaved;
    bool in_sweep;
    bool groups_replaced; /* the database may hold groups that no longer exist */
    bool has_fresh;       /* records were committed since groups_wake */
    bool keep_has_begun;  /* this leader has judged what it must keep: see keep.c */
    struct list unsaved_link;
    uint64_t save_at_ms; /* until then, the stream is saved only together with all others */
    uint64_t save_debt;  /* bytes that its log must grow by until a save is worth its cost */
    /* index of the last applied entry; equals the commit index after recovery */
    uint64_t applied_index;
    uint64_t applied_saved; /* index loaded from Berkeley DB: replay begins after it */

    struct list dirty_link;
    struct stream_flush flush;
};

struct stream *stream_new(struct logd *logd, uint64_t log_group);
/* Call it when nothing is in flight, or when the journal is closed. Accepts NULL. */
void stream_destroy(struct stream **self);
/* Make a stream whose replica was removed empty, for a new replica. Its ID and the catalogue's
 * groups stay. `holds` must be 0: a job of the old replica would store its records in the new
 * one. */
void stream_reset(struct stream *self);
/* Set the stream's ID, unless it has one. */
void stream_take_id(struct stream *self, const struct uuid *id);
/* Bytes that were appended per second, in the last 30 s. */
uint64_t stream_rate(const struct stream *self);

/* --- applying --- */
/* Apply a committed entry (replica_handlers.apply). */
void stream_apply(void *group_ud, const struct journal_entry *entry, uint64_t position,
                  uint32_t frame_bytes);
/* Apply a control entry, also during recovery. Returns 0 or ERR_BAD_FORMAT. */
int stream_apply_control(struct stream *self, const struct journal_entry *entry);
/* Remember who published or forwarded a batch; also during recovery. */
void stream_apply_origin(struct stream *self, const struct journal_entry *entry);
/* Apply an encoded EntryConfig. Returns 0, or ERR_BAD_FORMAT with nothing changed. */
int stream_take_config(struct stream *self, struct span packed);
/* Remember the message IDs of records from this offset on, unless the stream does already. */
void stream_begin_ids(struct stream *self, uint64_t offset);

/* Returns the stream's path in the catalogue (common/base/name.h); empty: no configuration yet.
 * Borrowed. */
struct span stream_path(const struct stream *self);
/* Returns the stream's name without the namespace. Streams in other namespaces may have the same
 * name. */
struct span stream_name(const struct stream *self);

/* The stream has changed since it was saved. The save does not wait for its log to grow. */
void stream_mark_unsaved(struct stream *self, enum stream_unsaved how);

/* The value of a range in `corrupt`: are its records lost, or may other replicas have them? */
enum { CORRUPT_LOST, CORRUPT_OPEN };
/* Is the damaged record still being looked for (cluster/repair.h)? */
bool stream_is_repairing(const struct stream *self, uint64_t offset);
/* This replica has become a member: others may have its damaged records. */
void stream_doubt_corrupt(struct stream *self);
/* Remember that these offsets cannot be read, and let other replicas send them. */
void stream_mark_corrupt(struct stream *self, uint64_t first, uint64_t last);
/* The same. Each range is logged and counted once. */
void stream_note_corrupt(struct stream *self, uint64_t first, uint64_t last, const char *why);
/* Removed records are no damage: let each range of `corrupt` begin and end with a kept record. */
void stream_narrow_corrupt(struct stream *self);
/* Are all records from `first` to before `end` trimmed, or in the removed set? */
bool stream_has_removed(const struct stream *self, uint64_t first, uint64_t end);
/* The object store has lost the records from `first` to before `end`. Look for them elsewhere. */
void stream_note_missing(struct stream *self, uint64_t first, uint64_t end);
bool stream_is_corrupt(const struct stream *self, uint64_t offset, uint64_t *ret_last);

/* Where the stream's older records are, for cold.h. */
struct cold_stream stream_places(const struct stream *self);
/* Get the run of stored batches with this offset from the disk, and remember which of them are
 * damaged. The offset is in the stream, and is not known as corrupt. The run may have blanks, but
 * only for removed records. Returns 0, ERR_AGAIN, ERR_IO or ERR_NO_MEMORY. */
int stream_read_run(struct stream *self, uint64_t offset, struct cold_run *ret_run);

/* The time for a new entry, never before the last one. If the wall clock was set, an entry that
 * says so is proposed first. */
uint64_t stream_stamp_us(struct stream *self);
/* The current time, on the same scale as stream_stamp_us, without proposing anything. */
uint64_t stream_now_us(const struct stream *self);
/* Both stand still while the stream is read-only, so that older records can follow. This time
 * advances even then. Never give it to an entry. */
uint64_t stream_present_us(const struct stream *self);
/* The median of the wall clocks of the stream's nodes. */
uint64_t stream_wall_us(const struct stream *self);
/* Do its entries get the times of a mirror's source, or of a backup? */
bool stream_has_foreign_times(const struct stream *self);
/* The log's steady clock now. */
uint64_t stream_steady_us(const struct stream *self);
/* The stored time that was `age_us` before `ts_us`. */
uint64_t stream_before_us(const struct stream *self, uint64_t ts_us, uint64_t age_us);
/* Apply an EntryClock. Returns 0 or ERR_BAD_FORMAT. */
int stream_apply_clock(struct stream *self, const struct journal_entry *entry);
/* Read the clocks from a StreamState. A snapshot has no `ahead_us` values, so those stay. */
void stream_load_clock(struct stream *self, const struct stream_state_view *state);
void stream_save_clock(const struct stream *self, struct buf *state);
/* Call it when recovery has applied entries. `is_steady_lost`: the machine's steady clock does not
 * continue the one with which the stream was saved. */
void stream_recover_clock(struct stream *self, bool is_steady_lost);
/* Set the clock by the wall clocks, because the log has foreign times. */
void stream_assume_clock(struct stream *self);
/* An entry was applied. `is_foreign`: the stream had foreign times before that. */
void stream_heed_clock(struct stream *self, uint64_t term, uint64_t ts_us, bool is_foreign);
/* Replicas tell each other the time. Returns false if this one does not know it. */
bool stream_tell_clock(const struct stream *self, struct log_time *ret_time);
void stream_hear_clock(struct stream *self, const struct log_time *told, uint32_t node,
                       bool is_leader);
/* Call these when this replica begins to lead, and when another one does. */
void stream_lead_clock(struct stream *self);
/* Another node may have told the date. */
void stream_confirm_clock(struct stream *self);
void stream_follow_clock(struct stream *self);

/* The stream was deleted or undeleted in the catalogue. Readers and consumers are told; records,
 * groups and their positions stay. */
void stream_set_closed(struct stream *self, bool closed);

/* Can entries be proposed now? Only after the configuration, the first entry, was proposed. */
bool stream_is_open(const struct stream *self);

/* Write this configuration (an encoded EntryConfig, copied) to the log. streams_propose_configs
 * proposes it. */
void stream_want_config(struct stream *self, struct span packed);

/* Is this EntryConfig outdated? A freeze or a promotion keeps the version, but raises
 * `epochs_above`. */
bool stream_has_newer_config(const struct stream *self, struct span packed);
/* A new leader proposes the wanted configuration. A follower returns to the last applied one. */
void stream_lead_config(struct stream *self);
void stream_follow_config(struct stream *self);

/* The ID of the newest committed record, even if it is trimmed; empty: it has none, or it cannot be
 * read. */
void stream_read_last_id(struct stream *stream, struct buf *ret_id);

/* --- the table --- */
struct stream *streams_find(const struct logd *logd, uint64_t log_group);
struct stream *streams_get_or_make(struct logd *logd, uint64_t log_group);
/* Destroy the stream. Only for catalog/forget.h. */
void streams_remove(struct logd *logd, struct stream *stream);
/* Propose waiting configurations, as far as the journal has room. */
void streams_propose_configs(struct logd *logd);
void streams_destroy_all(struct logd *logd);
/* How many stored records are damaged, although all possible copies were looked for? */
uint64_t streams_lost_records(const struct logd *logd);

/* --- recovery --- */
/* Open the journal, find the extents of every stream, and replay what Berkeley DB does not contain.
 * Returns 0, or an error that has been logged. */
int recovery_run(struct logd *logd);
/* Load the copy for which the stream's replica waits (replica_copy_gap), as recovery would. No
 * snapshot before the entry `snapshot_at` is needed. If the copy is damaged, the replica is
 * closed. */
void recovery_load_copy(struct stream *stream, uint64_t snapshot_at);

#endif
