/* replica: this process's copy of a replicated log: propose, commit, apply. All groups of a daemon
 * share one journal. A replica has one of two forms:
 *
 * - *Alone*: it never had another member. An entry is committed when its own sync has returned, and
 *   the term stays 1.
 * - *Member*: it runs the Raft core (common/raft), also if the other members have left. Its hard
 *   state is in the journal (found.h). replica_grow turns a replica that is alone into a member.
 *
 * Entries are applied in order, exactly once in the life of a process. A set whose replicas are all
 * alone needs no clock and no messages. @thread loop */
#ifndef COMMON_REPLICA_REPLICA_H
#define COMMON_REPLICA_REPLICA_H

#include <stdbool.h>
#include <stdint.h>

#include "common/raft/config.h"
#include "common/replica/found.h"
#include "common/store/journal.h"

struct raft_message;
struct replica_set; /* all groups that share one journal */
struct replica;     /* one group */

/* `kind` of entries that the core makes. The owner defines other kinds. */
enum { REPLICA_KIND_BLANK = 240, REPLICA_KIND_MEMBERS = 241 };

struct replica_handlers {
    /* Apply a committed entry. Called in order of index for each group, never inside
     * replica_propose. Use slice_ref to keep `entry->payload`. `position` and `frame_bytes` say
     * where the entry is in the journal. In a group with members, ignore entries of the kinds
     * REPLICA_KIND_*. */
    void (*apply)(void *group_ud, const struct journal_entry *entry, uint64_t position,
                  uint32_t frame_bytes);
    /* The journal has failed. No more entries are applied, and the outcome of proposed ones is
     * unknown. Called once; the daemon must end. */
    void (*poisoned)(void *set_ud);
    void *set_ud;

    /* --- only for members, else NULL. Do not close a replica inside these functions. --- */

    /* Send bytes to replica_set_receive of another node. They may be lost. */
    void (*send)(void *set_ud, uint32_t node, struct span message);
    /* `send` is about to get this message. May be NULL. */
    void (*sending)(void *set_ud, const struct raft_message *message);
    /* This replica leads, and has applied everything of earlier leaders: the owner may propose. */
    void (*lead)(void *group_ud, uint64_t term);
    /* This replica does not lead. `leader` is none if it is not known. Entries that were proposed
     * here may still be committed: wait for `apply` or `cut`. */
    void (*follow)(void *group_ud, struct raft_id leader);
    /* The entries from this index on will never be applied: other entries have replaced them. */
    void (*cut)(void *group_ud, uint64_t from);
    /* The leader no longer has what this replica needs. Copy the state from a replica that has
     * applied at least `index`, then call replica_restore. Called again and again until then. */
    void (*behind)(void *group_ud, uint64_t index);
    /* This round of replica_confirm has ended. Needed only if that function is used. */
    void (*confirmed)(void *group_ud, uint64_t round);
    /* The node of the founder that is to lead a new group. NULL or 0: its number decides. */
    uint32_t (*first_node)(void *group_ud);
};

/* Borrows the journal. The owner calls replica_set_poll when journal_fd is readable. */
struct replica_set *replica_set_new(struct journal *journal,
                                    const struct replica_handlers *handlers);
/* Call it after all groups were closed. Accepts NULL. */
void replica_set_destroy(struct replica_set **self);
unsigned replica_set_poll(struct replica_set *self);

/* Open a recovered group whose last entry is last_index (0: empty). All its entries are committed.
 * `group_ud` is passed to apply. */
struct replica *replica_open(struct replica_set *set, uint64_t group, uint64_t term,
                             uint64_t last_index, void *group_ud);
/* Close a replica. May be called inside apply of this group. Accepts NULL. First wait until nothing
 * is in flight (replica_in_flight) if the replica is alone. This is not necessary if the set is
 * never polled again: the journal is poisoned, or the process ends. */
void replica_close(struct replica **self);

/* Propose an entry. It is applied later, or never if the process ends first. If it returns 0,
 * *ret_index is set. Otherwise nothing was proposed: ERR_AGAIN, ERR_TOO_LARGE, ERR_STORAGE_FULL,
 * ERR_POISONED, as for journal_append; ERR_NOT_LEADER, ERR_OVERLOADED. The owner submits the
 * journal at the end of the turn. */
int replica_propose(struct replica *self, uint8_t kind, uint64_t base, uint32_t count,
                    uint64_t ts_us, const struct slice *payload, uint64_t *ret_index);
/* The same for a move, which may use the working room of full disks (working_room.h). */
int replica_propose_move(struct replica *self, uint8_t kind, uint64_t base, uint32_t count,
                         uint64_t ts_us, const struct slice *payload, uint64_t *ret_index);
/* Would an entry with records that is no move get ERR_STORAGE_FULL? Ask only a leader. */
bool replica_is_full(struct replica *self);

const struct journal *replica_journal(const struct replica *self);
uint64_t replica_term(const struct replica *self);
uint64_t replica_last_index(const struct replica *self); /* last proposed index */
/* the last committed index; inside apply: the index of the entry being applied */
uint64_t replica_commit_index(const struct replica *self);
uint64_t replica_in_flight(const struct replica *self); /* entries proposed, not yet applied */

/* --- members --- */

/* Times and limits of members that are opened from now on; the defaults are raft_config_init's.
 * group, id and seed are ignored. */
void replica_set_configure(struct replica_set *self, const struct raft_config *config);
/* Let members sleep that have been idle for config.quiesce_after_us: they need no messages and no
 * timers until there is work, or until the leader's node fails. Their nodes exchange a heartbeat
 * instead. `epoch`: higher than that of each earlier process on this node. Call it before members
 * are opened. */
void replica_set_let_sleep(struct replica_set *self, uint64_t epoch);
/* The connection to this node was lost: do not wait for its heartbeats. */
void replica_set_lost(struct replica_set *self, raft_time now, uint32_t node);
/* The disk of another node is full, or has room again. Entries with records get ERR_STORAGE_FULL
 * while no majority has room, and ERR_OVERLOADED while only the leader has none.
 * `takes_moves`: the full disk still has working room. */
void replica_set_note_full(struct replica_set *self, uint32_t node, bool is_full, bool takes_moves);
bool replica_set_knows_full_nodes(const struct replica_set *self);
/* Call it when now >= replica_set_deadline. After a pause of the process, call it before any other
 * function. `now` is in microseconds of the steady clock. */
void replica_set_advance(struct replica_set *self, raft_time now);
raft_time replica_set_deadline(const struct replica_set *self); /* UINT64_MAX: never */
/* Handle bytes that another node passed to `send`. If it returns ERR_BAD_FORMAT, ERR_INCOMPLETE,
 * ERR_TOO_LARGE or ERR_NOT_FOUND, the bytes were ignored. */
int replica_set_receive(struct replica_set *self, raft_time now, struct span message);
/* Do what follows from all calls so far: write, send, apply. Call it at the end of each turn,
 * before the journal is submitted. */
void replica_set_turn(struct replica_set *self);

/* Open a member. `found`: what the journal has of it, applied up to replica_found_committed; NULL
 * or empty: a new replica. `founders`: the members that start the group, the same list on each;
 * NULL: wait for the leader. Returns 0; ERR_CORRUPT: entries that it may have acknowledged cannot
 * be read; ERR_USAGE: `found` has entries without a hard state, or the hard state of another
 * replica. */
int replica_open_member(struct replica_set *set, uint64_t group, struct raft_id id,
                        const struct replica_found *found, const struct raft_members *founders,
                        void *group_ud, struct replica **ret_replica);
/* Turn a replica that is alone into a member. Until `lead` is called, proposals get ERR_AGAIN. May
 * return ERR_ALREADY or an error of journal_append. */
int replica_grow(struct replica *self, struct raft_id id);

/* The first position of the journal that the replica needs for a restart; UINT64_MAX: it is alone
 * and needs none. The owner may need earlier positions for itself. */
uint64_t replica_needs(const struct replica *self);
/* Write the replica's hard state again, so that replica_needs can move beyond the present end of
 * the journal. Returns 0 or ERR_AGAIN. */
int replica_renew(struct replica *self);
/* Let the journal say that the entries up to `index` are committed, as far as the replica knows
 * that. Returns false until this is on disk: call it again. */
bool replica_save_commit(struct replica *self, uint64_t index);

bool replica_is_member(const struct replica *self);    /* it is not alone */
struct raft_id replica_id(const struct replica *self); /* none if it is alone */
bool replica_leads(const struct replica *self);        /* it may propose */
/* Was it elected? It leads only when its disk has its first entry. */
bool replica_is_elected(const struct replica *self);
struct raft_id replica_leader(const struct replica *self);
/* The newest members that the replica knows, and whether they are committed. */
bool replica_members(const struct replica *self, struct raft_members *ret_members);
/* Read how many entries member number i still lacks, as far as this leader knows, and whether it
 * does not answer. Returns false if there are fewer members, or if this replica does not lead. */
bool replica_behind(const struct replica *self, unsigned i, struct raft_id *ret_id,
                    uint64_t *ret_entries, bool *ret_is_down);
/* Take the next step towards these members; the leader calls it again and again. New members learn
 * first, then vote. If only one member is to remain, it must lead before the others leave.
 * Otherwise the group would stop for ever if this member was lost at that moment. Returns
 * ERR_ALREADY: done; ERR_AGAIN, ERR_THROTTLED if a step is under way; ERR_NOT_LEADER; or
 * ERR_BAD_CONFIG. */
int replica_set_members(struct replica *self, const struct raft_members *target);
/* Does this member answer, and have nearly all entries? Only the leader knows. Handing over to a
 * member that lags would only stop proposals for a while. */
bool replica_keeps_up(const struct replica *self, struct raft_id id);
/* Hand leadership over to another member. If `follow` is not called within an election timeout, the
 * transfer has failed. Returns ERR_THROTTLED if the target does not answer, or lags. Other errors
 * as for raft_transfer. */
int replica_transfer(struct replica *self, struct raft_id to);
/* While this is set, the replica does not campaign when its leader hands over to it. */
void replica_decline(struct replica *self, bool declines);
/* Ask a majority whether this replica still leads (read index). Returns the number of a round that
 * begins after this call: `confirmed` follows, or `follow`. Returns 0 if the replica is alone, or
 * does not lead. */
uint64_t replica_confirm(struct replica *self);
/* Inside apply: did this process propose the entry, as a member? */
bool replica_applies_own(const struct replica *self);
/* Has the previous leader asked this replica to lead in the current term? */
bool replica_was_handed_over(const struct replica *self);
/* Is a transfer under way? */
bool replica_is_transferring(const struct replica *self);

/* Begin to copy the missing committed entries, instead of the whole state. Only for a state machine
 * that can apply entries one by one; it has applied those up to `applied`. Returns the index after
 * which to copy: `applied`, more if an earlier copy was not ended, or less after damage. */
uint64_t replica_copy_begin(struct replica *self, uint64_t applied);
/* Take the next entry from the source. `apply` is called when the entry is on disk, perhaps within
 * this call. If `apply` is called again later for the same entry, ignore that call.
 *
 * Entries that the source has released are missing in the copy. Entries after such a gap are
 * stored, but not applied: see replica_copy_gap.
 *
 * During the copy, the replica votes, but takes no entries from the leader. After a crash, it keeps
 * the copied entries before the first gap, and the copy continues after them.
 *
 * Returns 0; ERR_AGAIN: try again in a later turn; ERR_BAD_FORMAT; or an error of
 * journal_append. */
int replica_copy(struct replica *self, const struct journal_entry *entry);
/* End the copy, and follow the leader from the last copied entry on. Call this when the source has
 * no more entries, or when the copy has failed (is_complete false). Also call it now and then
 * during a long copy, to save memory: a restart loads all entries that were copied since the last
 * call. Returns 0, ERR_AGAIN, or an error of journal_append. */
int replica_copy_end(struct replica *self, bool is_complete);
/* Has a copy ended in which some indexes are missing (see replica_copy)? Then returns where its
 * entries after the first gap are; else NULL. They are committed and on disk. The replica does
 * nothing until the owner has rebuilt its state from them, and calls replica_copy_resume. */
const struct replica_found *replica_copy_gap(const struct replica *self);
void replica_copy_resume(struct replica *self);

/* Get *ret_base, which another replica needs in addition to a copy of this replica's state. Call
 * this at the moment when the state is copied. `applied`: the last entry in the state; after a
 * start, it may be above the commit index. Returns 0, or ERR_AGAIN if the replica does not have
 * that entry now. */
int replica_snapshot(const struct replica *self, uint64_t applied, struct replica_hard *ret_base);
/* Call it when the state machine durably has the copied state that belongs to `base` (from
 * replica_snapshot). The replica continues from there. Returns ERR_ALREADY if the replica has
 * received everything in the meantime, so its own state stays; or an error of journal_append. */
int replica_restore(struct replica *self, const struct replica_hard *base);

#endif
