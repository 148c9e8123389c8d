/* removal: the removed set of a stream: offsets whose records nobody can read any more. The leader
 * decides, and a log entry adds the offsets to the set, so the set is the same on all replicas.
 * Removal changes neither first_offset nor any group.
 *
 * The leader may also hide a record at once and log that a little later. Until then, the offset is
 * *due*. That is only allowed if the next leader would decide the same, as for a record that a
 * newer record of its key has displaced. A moved message is *kept* before it is due (keep.h). */
#ifndef LOGD_STREAM_REMOVAL_H
#define LOGD_STREAM_REMOVAL_H

#include "common/wire/log.view.h"
#include "common/wire/offset_set.h"
#include "logd/stream/keep.h"

struct journal_entry;
struct stream;

struct removal {
    /* Replicated; has only offsets from first_offset to before next_offset. Only this set may
     * decide what is stored, uploaded or compared. */
    struct offset_set removed;
    uint64_t forgotten_below; /* replicated: see removal_forgotten_below */
    struct buf timer_mark;    /* replicated: an encoded TimerMark */
    uint64_t ahead_from;      /* on a follower: where cluster/relief.c goes on asking */
    /* On the leader: */
    uint64_t forgetting_below; /* goes into each entry */
    uint64_t reserve_bytes;    /* of its entries since the log last had room for records */
    struct offset_set hidden;  /* removed or due offsets; empty until an offset becomes due */
    struct offset_set due;     /* not proposed yet */
    struct keep *keep;         /* NULL: not needed so far; use keep_of and keep_seen */
    uint64_t due_at_ms;
    uint64_t proposed_index; /* of the last entry of removal_propose */
};

/* The offsets that readers must skip: the removed and the due ones. */
const struct offset_set *removal_hidden(const struct stream *stream);
/* The replicated set. */
const struct offset_set *removal_logged(const struct stream *stream);
/* The number of kept records from `first` to before `end`; both may lie outside the stream. */
uint64_t removal_kept(const struct stream *stream, uint64_t first, uint64_t end);
/* Where the newest `count` kept records before `end` begin; first_offset if there are no others. */
uint64_t removal_newest(const struct stream *stream, uint64_t end, uint64_t count);

/* How many records of a key stay when the leader displaces the others; 0: all. A copy displaces
 * only with per_key 1. Otherwise its source may have removed a newer record, and kept the
 * oldest. */
uint64_t removal_per_key(const struct stream *stream);
/* Make committed records due, or keep them. */
void removal_hide(struct stream *stream, uint64_t first, uint64_t last);
/* Propose all due offsets now. Returns 0 or an error of stream_propose_control. */
int removal_log_due(struct stream *stream);
/* Propose all due offsets, and then this entry. Its records stay readable until it is applied.
 * Returns 0 or an error of stream_propose_control. */
int removal_propose(struct stream *stream, struct entry_remove_view entry, uint64_t *ret_index);
/* The same for a round of timers. `txn` is an EntryTxn with the runs; `entry` is added to it. */
int removal_propose_round(struct stream *stream, struct entry_remove_view entry, struct buf *txn);
enum { REMOVAL_ENTRY_BYTES = 128 << 10 }; /* the limit for offset_set_write */
/* The same for the lowest of these offsets, as many as fit into an entry. */
int removal_propose_oldest(struct stream *stream, const struct offset_set *offsets);
/* Is an entry of removal_propose not applied yet? */
bool removal_is_in_flight(const struct stream *stream);
/* Call it in the leader's turn. Proposes the due offsets when their time has come. */
void removal_turn(struct stream *stream);

/* The highest offset in EntryRemove.offsets. */
uint64_t removal_last_of(struct span offsets);
/* A watcher below this offset may have missed a deletion, because the tombstone is gone. */
uint64_t removal_forgotten_below(const struct stream *stream);
/* Raise it. For the tombstones of a table, removal_propose does that. */
void removal_forget_below(struct stream *stream, uint64_t offset);
/* May so many bytes of tombstones be written even if disks are full? Half of the journal's reserve
 * stays for the entries that give the space back. */
bool removal_has_reserve(const struct stream *stream, uint64_t bytes);

/* On a follower that cannot get the entries: take encoded offsets of the leader's removed set. */
void removal_take_ahead(struct stream *stream, struct span offsets);
/* Apply a committed EntryRemove, also during recovery. Returns 0 or ERR_BAD_FORMAT. */
int removal_apply(struct stream *stream, uint64_t index, struct span entry);
/* The same for an entry of kind BLANK; it ignores other kinds. */
void removal_apply_blank(struct stream *stream, const struct journal_entry *entry);
/* Remove the records of an aborted transaction. No index of keys has them yet. */
void removal_abort(struct stream *stream, const struct offset_set *offsets);
/* first_offset has risen. */
void removal_trim(struct stream *stream);
/* The replica leads no longer. */
void removal_follow(struct stream *stream);
void removal_release(struct stream *stream);

/* Append the set to a StreamState, and replace the set by that of a StreamState. */
void removal_save(const struct stream *stream, struct buf *out);
int removal_load(struct stream *stream, const struct stream_state_view *state);

#endif
