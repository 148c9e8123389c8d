/* found: what the journal has of streams with several replicas, collected while it opens. Their log
 * can hold entries that were replaced by others, and entries that are not committed yet. Only the
 * committed ones are recovered; all replicas together decide about the rest. */
#ifndef LOGD_RECOVERY_FOUND_H
#define LOGD_RECOVERY_FOUND_H

#include "common/store/journal.h"

struct founds; /* what the journal has of all streams */
struct logd;
struct stream;

struct founds *founds_new(struct logd *logd);
void founds_destroy(struct founds **self);
/* Has the stream several replicas, as far as the journal knows? */
bool founds_has(const struct founds *self, const struct stream *stream);
/* Returns true if everything that the journal has of this stream belongs to a replica that this
 * disk has removed. */
bool founds_is_removed(const struct founds *self, const struct stream *stream);
/* May the journal have lost control entries or hard states of the stream? */
bool founds_is_damaged(const struct founds *self, const struct stream *stream);

/* --- from the journal's visitor --- */

/* Take an extent. While the journal shows only one replica of the stream, this does nothing and
 * returns false. */
bool founds_take_extent(struct founds *self, struct stream *stream, const struct extent *extent);
/* Take a hard state. Returns 0, or ERR_BAD_FORMAT for a newer version. */
int founds_take_hard(struct founds *self, const struct journal_entry *entry);
/* Take note of a damaged range; `known` as in journal_visitor. */
void founds_note_damage(struct founds *self, const struct journal_entry *known);

/* --- when the journal is open; only for streams with several replicas --- */

/* All entries up to this index are committed. */
uint64_t founds_committed(const struct founds *self, const struct stream *stream);
/* Give the stream the places of its committed entries. Returns 0, or an error that has been
 * logged. */
int founds_take_extents(struct founds *self, struct stream *stream);
/* If the journal lacks records before this offset, they are damaged. Later ones are no loss: the
 * leader sends them again. This function may also be called for streams with one replica. */
uint64_t founds_end_offset(const struct founds *self, const struct stream *stream);
/* Open the replica after the stream has applied the committed entries. `is_damaged`: some of these
 * entries could not be read. A replica with a damaged log stays closed, because it could vote twice
 * or differ from the other replicas. Returns 0, or an error that has been logged. */
int founds_open(struct founds *self, struct stream *stream, bool is_damaged);
/* The stream's replica is damaged, and stays closed. */
void founds_give_up(struct stream *stream);

#endif
