/* table: the leader of a stream with the setting `table` knows the key, size and expiry of each
 * kept record. That index is only in memory: a new leader scans the stream. Afterwards each
 * committed record displaces older ones at once. The tables of a logd share `memory.keys`.
 *
 * All functions accept any stream, except table_get and table_hide_displaced. */
#ifndef LOGD_STREAM_TABLE_H
#define LOGD_STREAM_TABLE_H

#include "logd/stream/key_index.h"

struct batch_record;
struct logd;
struct stored;
struct stream;
struct tables;

#define TABLE_IS_SCANNING "the stream's keys are being collected"
#define TABLE_IS_TOO_LARGE                                                                         \
    "the stream's keys do not fit into memory.keys of logd: raise it, or remove records by key "   \
    "or filter"

struct tables *tables_new(struct logd *logd);
/* Scan a little. Returns true if waiting publishes and settings should be tried again. */
bool tables_turn(struct tables *self);
/* How many tables lack memory? *ret_log_group is one of them. */
uint64_t tables_count_full(const struct tables *self, uint64_t *ret_log_group);

/* Get the index of all kept records. Returns 0 or:
 * - ERR_OVERLOADED: the scan is not complete. At its end, readers and groups are woken;
 * - ERR_QUOTA: the scan has stopped for lack of memory. */
int table_get(struct stream *stream, const struct key_index **ret_index);
/* The same, but it does not speed up the scan. NULL: there is no complete index. */
const struct key_index *table_peek(const struct stream *stream);
/* Must readers wait, because displaced records are not known yet? */
bool table_is_scanning(struct stream *stream);
/* The same, but false if the index only has to drop removed records. */
bool table_lacks_records(struct stream *stream);
/* Has the scan stopped for lack of memory? Then any record may be a displaced one. */
bool table_is_too_large(struct stream *stream);
/* After table_get: find the first damaged records from `from` on, whose keys are unknown. */
bool table_find_damage(const struct stream *stream, uint64_t from, struct range *ret_range);

struct key_hash table_hash(const struct stream *stream, struct span key);
/* Read the next record of a batch, and advance *rest. Offset and expiry stay 0. */
bool table_next_record(const struct stream *stream, struct span *rest,
                       struct key_record *ret_record, struct batch_record *ret_fields);
/* Is there memory for so many more live records (key_index.h)? Dead ones make room (shed.h), so
 * they lack memory only while nothing can be removed. */
bool table_has_room(const struct stream *stream, uint64_t records);
bool table_has_room_for_dead(const struct stream *stream, uint64_t records);
/* The offset after the last of these encoded offsets that tells of a deleted key; 0: none does. */
uint64_t table_deletions_end(const struct stream *stream, struct span offsets);

/* Call it before removal_propose. Otherwise a record could be removed while the records that it
 * has displaced are not, and the next leader would show those again. Returns 0 or:
 * - ERR_AGAIN: ask again in the stream's next turn, before table_turn;
 * - ERR_CORRUPT, only if `is_by_key`: the keys of some records are unknown. */
int table_prepare_removal(struct stream *stream, bool is_by_key);
/* The same for the stream's wanted configuration. Returns false if it must wait. */
bool table_prepare_config(struct stream *stream);
/* Are some displaced records not hidden yet? Then table_turn calls retention_look. */
bool table_delays_retention(struct stream *stream);
/* Must new publishes wait for such a removal? */
bool table_holds_publishes(const struct stream *stream);

/* Displaced records stay readable until table_turn, so that consumers that wait at the end get
 * them. Are there any from this offset on? */
bool table_has_displaced(const struct stream *stream, uint64_t from);
/* If there are some, wake the consumers and call this before a new request is handled. */
void table_hide_displaced(struct stream *stream);
/* Call it in the leader's turn, after its readers and groups were woken. */
void table_turn(struct stream *stream);
/* A batch was committed. */
void table_add(struct stream *stream, const struct stored *stored);
/* These records were removed or trimmed. Very many leave the index in slices, and meanwhile the
 * table counts as scanning. */
void table_remove(struct stream *stream, uint64_t first, uint64_t last);
/* Forget the index. A leader scans again. */
void table_drop(struct stream *stream);

#endif
