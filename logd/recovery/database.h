/* database: logd's Berkeley DB. It stores what was derived from each stream's log, together with
 * the index up to which it was applied, in one transaction. It is written with a delay, so a little
 * is replayed after a crash. Tables:
 *
 *   streams  log group (8 bytes, big-endian)     -> StreamState
 *   groups   log group, group id (8 bytes each)  -> GroupState
 *   applied  "position", "revision"              -> 8 bytes, little-endian
 *
 * `position`: the other tables contain everything below this position of the journal. `revision`:
 * the highest revision of the catalogue ever seen. */
#ifndef LOGD_RECOVERY_DATABASE_H
#define LOGD_RECOVERY_DATABASE_H

#include "logd/stream/body.h"

struct bdb;
struct database;

/* Open DIR/db. Logs errors. *ret_rebuilt: the database was lost or damaged, and is empty now. */
int database_open(struct logd *logd, const char *dir, uint64_t cache_bytes, bool *ret_rebuilt,
                  struct database **ret_database);
void database_close(struct database **self);
/* The Berkeley DB environment, which also has tables of other modules. */
struct bdb *database_bdb(const struct database *self);

/* Create the saved streams with their groups. After ERR_CORRUPT, opening the database again
 * rebuilds it. Other errors are logged. */
int database_load(struct database *self);

/* Everything below this position of the journal was applied and saved. */
uint64_t database_saved_position(const struct database *self);
uint64_t database_revision(const struct database *self);
void database_set_revision(struct database *self, uint64_t revision);

/* Encode the stream as a StreamState of log.proto. */
void database_encode_stream(const struct stream *stream, struct buf *out);
/* Set the stream's state from a StreamState. Returns 0 or ERR_BAD_FORMAT. */
int database_decode_stream(struct stream *stream, struct span value);

/* Delete the rows of this stream and its groups, before anything else is saved. */
void database_forget(struct database *self, uint64_t log_group);

/* Save everything soon, and write it to stable storage. Returns a number. When database_has_saved
 * returns true for this number, everything up to now is on stable storage. */
uint64_t database_hurry(struct database *self);
/* Like database_hurry. When this save is done, no file of the database has an earlier value of
 * `streams` or `groups`, and the folders db.bad-* are deleted. Without disk room, it waits, while
 * other saves go on. So its number is only for database_has_saved, and not for comparisons. */
uint64_t database_wipe(struct database *self);
bool database_has_saved(const struct database *self, uint64_t number);
/* Is the stream's current state committed? This may wait for the transaction that has it. */
bool database_has_stream(struct database *self, const struct stream *stream);
/* Is there anything left to save? */
bool database_is_dirty(const struct database *self);

/* Begin to save a limited number of the unsaved streams, unless a save is under way. It goes on in
 * later turns. After an error the daemon must end. */
int database_save(struct database *self, uint64_t now_ms);
/* Save everything and checkpoint. */
int database_save_all(struct database *self);
/* What rereader_save gave at the last checkpoint. Valid until the database is used again. */
struct span database_suspects(struct database *self);

#endif
