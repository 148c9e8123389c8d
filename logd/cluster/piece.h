/* piece: committed entries of a stream's log as bytes, for a replica on another node that lacks
 * them. Each is a head of PIECE_HEAD_BYTES, little-endian, and the payload. */
#ifndef LOGD_CLUSTER_PIECE_H
#define LOGD_CLUSTER_PIECE_H

#include "common/store/journal.h"

struct stream;

enum { PIECE_HEAD_BYTES = 48 };

/* Append the applied entries after the index `after`, until `out` has `bytes_max`. Entries that the
 * journal has released are missing; a snapshot in a later entry replaces them. The piece ends
 * before a damaged entry; if this is the first one, the function returns ERR_CORRUPT. `skips_lost`:
 * instead, it begins with the next entry that can be read. *ret_is_last: there are no more
 * entries. */
int piece_read(const struct stream *stream, uint64_t after, bool skips_lost, size_t bytes_max,
               struct buf *out, bool *ret_is_last);

/* Append records from offset `from` on, or from the first one, wherever they are, until `out` has
 * `bytes_max`. They are entries without index and term. Returns 0;
 * ERR_OUT_OF_RANGE: there are none, or this replica does not know yet that they are committed;
 * ERR_CORRUPT: those up to *ret_last cannot be read; or another error of stream_read_run. */
int piece_read_records(struct stream *stream, uint64_t from, size_t bytes_max, struct buf *out,
                       uint64_t *ret_last);

/* Returns ERR_CORRUPT if the record at `from` was evicted; *ret_last: up to there. Else 0. */
int piece_find_evicted(const struct stream *stream, uint64_t from, uint64_t *ret_last);

/* If it was checked that the object store has the record at `from`, append the heads of its chunk
 * and of the next ones, until `out` has `bytes_max`. Another replica needs no more than these. Else
 * append nothing. `of_uploaded`: an upload is enough; the check comes before this copy goes. */
int piece_read_heads(const struct stream *stream, uint64_t from, bool of_uploaded, size_t bytes_max,
                     struct buf *out);

/* Read the next entry of a stream's piece, and advance. Its payload is borrowed from the piece.
 * Returns 1 for an entry, 0 at the end, or ERR_BAD_FORMAT. */
int piece_next(struct slice *piece, uint64_t log_group, struct journal_entry *ret_entry);

#endif
