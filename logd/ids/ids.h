/* ids: the message IDs that a stream remembers, so that a record published twice is stored once. An
 * ID is remembered for the length of the stream's window. The newest IDs are in memory (hot.h),
 * older ones in Berkeley DB (cold.h) when the memory limit is reached.
 *
 * The log alone decides what is remembered: an ID is added when its record is applied, and removed
 * when its window is over (by the times in the log), when the stream has too many IDs, or by a log
 * entry. The leader adds an ID when it proposes the record, with its future offset. Until the
 * record is committed the ID is in flight, and a publish with the same ID waits. If the record is
 * not proposed after all, the ID is removed. */
#ifndef LOGD_IDS_IDS_H
#define LOGD_IDS_IDS_H

#include "common/base/buf.h"
#include "common/base/uuid.h"
#include "logd/ids/hot.h"
#include "logd/ids/key.h"
#include "logd/records/extents.h"
#include "logd/records/timeline.h"

struct ids;
struct ids_pool;
struct logd;
struct stream;

/* --- of the daemon --- */

/* All streams share one memory limit. */
struct ids_pool *ids_pool_new(struct logd *logd, uint64_t bytes_max);
uint64_t ids_pool_memory(const struct ids_pool *self);
/* Do IDs arrive faster than the database can take them? Then publishes with IDs must wait. */
bool ids_pool_is_behind(const struct ids_pool *self);
uint64_t ids_pool_count(struct ids_pool *self);

/* --- of a stream --- */

enum ids_mode { IDS_AUTO, IDS_OPTIONAL, IDS_REQUIRED, IDS_OFF }; /* as in DedupSpec */

struct ids_spec {
    enum ids_mode mode;
    uint64_t window_us; /* UINT64_MAX: forever */
    uint64_t max_ids;
    bool reject;  /* duplicates are refused */
    bool shrink;  /* when the limit is reached, the oldest are forgotten */
    bool refresh; /* a duplicate restarts the window of its ID */
};
/* Has the user asked for deduplication? Then the stream has its IDs from its first record on. */
static inline bool ids_spec_is_strict(const struct ids_spec *spec)
{
    return spec->mode == IDS_OPTIONAL || spec->mode == IDS_REQUIRED;
}
/* Read an encoded DedupSpec; absent fields have their defaults. Returns 0 or ERR_BAD_FORMAT. */
int ids_spec_read(struct span packed, struct ids_spec *ret_spec);

/* What the IDs need of their stream: pointers into it, valid as long as the IDs live. */
struct ids_stream {
    struct stream *stream; /* used for events, and to mark the stream as unsaved */
    void (*mark_unsaved)(struct stream *stream);
    uint64_t log_group;
    const struct uuid *id;
    const uint64_t *next_offset; /* the offset after the last committed record */
    const uint64_t *last_ts_us;  /* the time of the newest batch that was applied */
    /* all later entries have this time or a later one; ids_expire raises it */
    uint64_t *ts_us;
    const struct timeline *timeline;
    const struct extents *extents;
};

struct ids *ids_new(struct ids_pool *pool, const struct ids_stream *of);
void ids_destroy(struct ids **self); /* accepts NULL */
void ids_configure(struct ids *self, const struct ids_spec *spec);
const struct ids_spec *ids_spec(const struct ids *self);
/* The stream ID for the hashes (key.h). A mirror's copy has that of its source. */
const struct uuid *ids_salt(const struct ids *self);

/* Are whole records remembered (ids_mark.record), or only their payloads? Below level 7, a replica
 * with version 0.5.0 may get the hashes, and would refuse every repeat of a whole record. */
bool ids_hashes_records(const struct ids *self);

/* Update the pool's count of memory. */
void ids_account(struct ids *self);

/* The number of IDs, including those in flight. */
uint64_t ids_count(const struct ids *self);
/* Returns the memory that the IDs take. */
uint64_t ids_memory(const struct ids *self);

/* --- for a publish (append/screen.c), in this order --- */

/* Set the time to `ts_us`, and forget expired IDs. */
void ids_expire(struct ids *self, uint64_t ts_us);
/* Call this before ids_find for the same keys: see hot.h. */
static inline void ids_prefetch(const struct ids_hot *hot, const struct ids_mark *mark)
{
    ids_hot_prefetch(hot, &mark->key);
}
struct ids_hot *ids_hot(struct ids *self);
/* Returns 1 if the ID is known, 0 if it is new, or ERR_IO or another error of the database. */
int ids_find(struct ids *self, const struct ids_key *key, struct ids_entry *ret_entry);
/* Can one more ID be remembered? If not, *ret_retry_us says when the oldest expires (UINT64_MAX:
 * never). */
bool ids_has_room(struct ids *self, uint64_t ts_us, uint64_t *ret_retry_us);
/* Call this when everything added since the last call was proposed. Forgets the oldest IDs if there
 * are too many. */
void ids_settle(struct ids *self);

/* For metrics and watchers. ids_note_duplicate reports a duplicate, ids_note_mismatch a duplicate
 * that differs from the record at `offset`, and ids_note_full that there is no space for
 * another ID. */
void ids_note_duplicate(struct ids *self);
void ids_note_mismatch(struct ids *self, uint64_t offset);
void ids_note_full(struct ids *self);

/* Forget the IDs of a batch that was proposed, but will never be applied. */
void ids_take_back(struct ids *self, struct span batch, uint32_t count, uint64_t base);

/* --- for applied entries --- */

/* Add the IDs of a batch's records from offset `from` on: during recovery, and for batches that
 * another replica proposed. */
void ids_replay(struct ids *self, const struct journal_entry *entry, uint64_t from);
/* Apply an EntryIds. If it forgets IDs on request, append a DedupOk to `reply`. Returns 0 or
 * ERR_BAD_FORMAT. */
int ids_apply(struct ids *self, const struct journal_entry *entry, struct buf *reply);
/* Apply an EntryIds only to the IDs in the database. Recovery needs this while it replays control
 * entries, before ids_recover loads the IDs in memory. */
void ids_apply_cold(struct ids *self, const struct journal_entry *entry);
/* Forget the IDs of records below this offset, for a purge that asks for it. */
void ids_forget_below(struct ids *self, uint64_t offset);

/* --- saving and recovery --- */

/* Returns the offset from which recovery must read records to rebuild the IDs in memory. If there
 * are no such IDs, this is the next offset. */
uint64_t ids_from(struct ids *self);
uint64_t ids_forgotten_below(const struct ids *self);
/* The last IDs that were forgotten one by one, for mirrors. */
struct span ids_forgotten_rows(const struct ids *self);
void ids_load(struct ids *self, uint64_t from, uint64_t forgotten_below,
              struct span forgotten_rows);
/* Forget the IDs in memory, as a restart would, before ids_recover is called again. */
void ids_unload(struct ids *self);
/* After control entries were replayed: rebuild the IDs in memory from the journal. Returns 0, or an
 * error that has been logged. */
int ids_recover(struct ids *self);

/* Call this before the journal releases records below `offset`. Returns 0 if all their IDs are in
 * the database and in files (files.h); ERR_AGAIN if they are being written: ask again later. */
int ids_keep_below(struct ids *self, uint64_t offset);
/* Returns the `offset` of ids_keep_below while IDs are being written, or 0. */
uint64_t ids_keep_target(const struct ids *self);

/* --- requests --- */

/* Append the fields of a DedupOk (client.proto). */
void ids_append_numbers(struct ids *self, struct buf *meta);

#endif
