/* raft: the core, which runs the Raft algorithm for one replica of one group. It follows "In Search
 * of an Understandable Consensus Algorithm" (Ongaro, Ousterhout) and Ongaro's dissertation, and
 * uses their terms. docs/internals/raft.md is the guide.
 *
 * The core is pure: no clock, I/O, threads, allocation or global state. Its state is one block of
 * memory that can be copied with memcpy, hashed and compared. The same calls have the same results.
 * It never sees payloads. One thread owns it.
 *
 * The driver owns the log: an index in memory (struct raft_log) and the bytes on disk. It calls any
 * number of input functions, then raft_drain until raft_drain returns false:
 *
 *     raft_recv(raft, clock_now(), &message, &taken);  // put `taken` into the log in memory
 *     raft_propose(raft, entries, 3, &first);          // put these entries there, too
 *     while (raft_drain(raft, &output)) {
 *         switch (output.type) {
 *         case RAFT_OUTPUT_ENTRY:   // an entry of the core: put it into the log in memory
 *         case RAFT_OUTPUT_WRITE:   // queue for the disk; when durable: raft_persisted
 *         case RAFT_OUTPUT_COMMIT:  // apply up to here, then raft_applied. May propose.
 *         case RAFT_OUTPUT_SEND:    // attach the payloads and send; it may be lost
 *         ...
 *         }
 *     }
 *     wait until raft_deadline(raft), a message, or a completed write
 *     raft_advance(raft, clock_now());
 *
 * Inputs may be called between two calls of raft_drain. Execute the outputs one by one: entries and
 * writes come before everything that mentions them, and messages come last, so that entries
 * proposed while applying are sent along.
 *
 * Durability: writes are a stream with increasing `wseq`. raft_persisted(w) says that all up to w
 * are on stable storage. The core holds back messages until the term and vote they depend on are
 * durable, acknowledgements until their entries are, and commits until the entries are durable
 * here. The leader writes to its own disk while the followers receive the entries. */
#ifndef COMMON_RAFT_RAFT_H
#define COMMON_RAFT_RAFT_H

#include "common/raft/config.h"
#include "common/raft/message.h"

struct raft;

/* --- the driver's log, as the core reads it --- */

struct raft_snapshot {
    raft_index index; /* the last entry it covers; 0: there is none */
    raft_term term;
    uint64_t bytes; /* size of the content; 0: metadata only */
};

/* Reads of the log in memory. They have no side effects, never fail, and take O(log n) or less.
 * When a call gives the driver an entry, the driver must add it to this log before the next call.
 * The core asks only for indexes between the first and the last entry, except as noted. */
struct raft_log {
    raft_term (*term_at)(void *ud, raft_index index);
    /* How many entries fit into one APPEND? Returns the largest index up to `last` for which the
     * payloads of [first, index] have at most bytes_max bytes together. Returns at least `first`,
     * even if its payload alone is larger. *ret_bytes is their size. */
    raft_index (*cut)(void *ud, raft_index first, raft_index last, uint32_t bytes_max,
                      uint32_t *ret_bytes);
    /* The newest configuration at or below `index`, from an entry or from the snapshot. Returns its
     * index; 0 and no members if there never was one. */
    raft_index (*members_at)(void *ud, raft_index index, struct raft_members *ret_members);
    /* The newest snapshot that can be sent now. It covers at least all compacted entries. */
    struct raft_snapshot (*snapshot)(void *ud);
};

/* What the driver found on disk. All zero: a pristine replica, which does nothing until
 * raft_bootstrap or a leader's first message. */
struct raft_boot {
    raft_term term; /* hard state; 0: none was ever written */
    struct raft_id vote;
    /* the commit index last written with a hard state; 0 is always allowed */
    raft_index commit;
    /* the last index that was removed from the log; 0: none */
    raft_index compacted;
    raft_term compacted_term; /* the term of entry `compacted` */
    raft_index last;          /* the last entry, or `compacted` */
    /* the state machine durably has everything up to here; compacted <= applied <= last */
    raft_index applied;
    /* 0: no damage (a torn tail does not count as damage). Otherwise entries from here on were
     * durable and are damaged; `last` includes them. The replica then takes no part in elections,
     * and does not acknowledge these entries or later ones, until a leader has sent them all
     * again. */
    raft_index suspect_from;
    /* suspect_last of the last hard state (raft_write), to continue a repair that a restart
     * interrupted */
    raft_index suspect_last;
};

/* Memory for a replica with this valid configuration (raft_config_check), at most 1 KiB for 5
 * members. */
size_t raft_size(const struct raft_config *config);
/* Create a replica in `memory` (aligned to 8). `log` is borrowed for the replica's life and called
 * with `log_ud`; everything else is copied. Returns 0; ERR_BAD_CONFIG; or ERR_USAGE: size too
 * small, contradictions in `boot`, or more than members_max members. After a restart, the replica
 * votes for nobody during the first election_timeout_us_min. The core never reads entries from
 * suspect_from on. */
int raft_init(void *memory, size_t size, const struct raft_config *config,
              const struct raft_boot *boot, const struct raft_log *log, void *log_ud, raft_time now,
              struct raft **ret_raft);
/* Set the log of a replica that was copied with memcpy (raft_size bytes). */
void raft_rebind(struct raft *self, const struct raft_log *log, void *log_ud);

/* --- inputs --- */

/* Set the first configuration of a pristine replica. If it returns 0, put `members` into the log in
 * memory as entry 1 of term 1, type CONFIG. Call it on all founders with the same members, or on
 * one of them only. A single voter leads at once. ERR_ALREADY: not pristine. ERR_BAD_CONFIG: not
 * valid, without this replica, or more than members_max members. */
int raft_bootstrap(struct raft *self, const struct raft_members *members);

/* Tell the time. Call it when now >= raft_deadline(), and, after a pause, before any other input.
 * An older time than before is ignored. */
void raft_advance(struct raft *self, raft_time now);

/* What the driver must do with a received message. */
struct raft_taken {
    /* count > 0: put entries[skip .. skip + count) into the log at `first`, replacing everything
     * from there on. */
    raft_index first;
    uint32_t count;
    uint32_t skip;
    /* SNAPSHOT: store the chunk at message.offset of the snapshot being received; offset 0 begins a
     * new one. */
    bool chunk;
    /* SNAPSHOT: it is complete. Make it the base of the log in memory, with the members of the
     * message, and remove all entries. Never set if the log already has this snapshot's last entry.
     * A WRITE with RAFT_WRITE_SNAPSHOT follows. When that is durable, load the state machine and
     * call raft_applied. After damage, the state machine may be ahead of the snapshot. It may stay
     * as it is or go back to the snapshot; COMMIT continues from there. */
    bool install;
};

/* Receive a message. Read the clock for `now` after the message has arrived. Ignores messages for
 * another group or id, messages from this replica itself, and messages that a correct peer never
 * sends. Returns 0; ERR_BAD_FORMAT: ignored because of its content; ERR_POISONED: after
 * raft_failed. *ret_taken is always set. */
int raft_recv(struct raft *self, raft_time now, const struct raft_message *message,
              struct raft_taken *ret_taken);

/* Append entries of type NORMAL, all or none. The core sets their term; *ret_first is the index of
 * the first. They are committed when COMMIT reaches their index and the entry there still has this
 * term. Returns ERR_NOT_LEADER: see raft_leader. ERR_AGAIN: a transfer is under way, or raft_drain
 * was not called since the replica became leader. ERR_OVERLOADED: above uncommitted_bytes_max;
 * ERR_USAGE; ERR_POISONED. */
int raft_propose(struct raft *self, struct raft_entry *entries, uint32_t count,
                 raft_index *ret_first);

/* Change the members. The core chooses a single step or a joint phase, and ends a joint phase by
 * itself, also after a change of leader. If target->explicit_leave is set, the joint phase lasts
 * until you call this again with the new members as target.
 *
 * If it returns 0, put an entry into the log in memory: *ret_index, current term, type CONFIG,
 * *ret_members. The change is done when MEMBERS says committed and not joint. ERR_AGAIN: a change
 * or a transfer is under way, or this term has committed nothing yet. ERR_THROTTLED: a new voter is
 * not a learner yet, has not answered, or lags more than catchup_entries_max; add it as a learner
 * and ask again. ERR_NOT_LEADER; ERR_ALREADY; ERR_BAD_CONFIG; ERR_POISONED. */
int raft_propose_config(struct raft *self, const struct raft_members *target, raft_index *ret_index,
                        struct raft_members *ret_members);

/* Begin a linearizable read, also on a follower. READ with this token follows when the local state
 * machine is recent enough, or when the read has failed. Read the clock for `now` after the request
 * has arrived. Never use a token twice, not even in a later process, because old answers may arrive
 * late: begin at random or with the process's epoch. Returns ERR_AGAIN if reads_max reads are
 * waiting. ERR_NOT_LEADER: no leader is known; ERR_POISONED. */
int raft_read(struct raft *self, raft_time now, uint64_t token);

/* Hand leadership over to a voter. Ends with a STATE output, or is given up after an election
 * timeout (raft_status.transfer is none again). Returns ERR_AGAIN if a transfer is under way.
 * ERR_NOT_FOUND: no such voter, or it may not lead. ERR_ALREADY: this replica itself.
 * ERR_NOT_LEADER; ERR_POISONED. */
int raft_transfer(struct raft *self, struct raft_id to);

/* All writes up to wseq are durable. */
void raft_persisted(struct raft *self, uint64_t wseq);
/* A write failed: the replica stops for good. It sends nothing more, and all calls return
 * ERR_POISONED. */
void raft_failed(struct raft *self);
/* The state machine has applied up to index. */
void raft_applied(struct raft *self, raft_index index);

/* Call this before removing all entries up to `index` (<= applied) from the log, after a snapshot
 * or by retention. Returns 0, ERR_USAGE, or ERR_ALREADY if they were removed before. */
int raft_compacted(struct raft *self, raft_index index);

/* The transport lost a message to this node. The core sends again, one message at a time. */
void raft_unreachable(struct raft *self, uint32_t node);
/* The session with another node (node.h) has begun or ended. Losing it wakes a sleeping replica,
 * after a random delay. With quiesce_after_us, the core assumes that the nodes of new members have
 * a session. So after each output MEMBERS, report the nodes that have none. */
void raft_session(struct raft *self, raft_time now, uint32_t node, bool up);
/* All connections to the process on this node were closed, so it has probably ended. If the leader
 * was there, its followers campaign soon, instead of after an election timeout. A leader that is
 * alive keeps its office as long as a majority hears it. Ignored with lease_reads. */
void raft_disconnected(struct raft *self, raft_time now, uint32_t node);
/* Use the election timeouts of this valid configuration from the next deadline on. Does nothing
 * with lease reads, which rely on equal timeouts. */
void raft_set_timeouts(struct raft *self, const struct raft_config *config);
/* A beat that we sent at `sent` was answered in the current session. Extends the lease of a
 * sleeping leader. */
void raft_session_contact(struct raft *self, uint32_t node, raft_time sent);

/* Campaign now, for tests and operators. Returns ERR_AGAIN if it may not lead, or leads already. */
int raft_campaign(struct raft *self);

/* Quorum-loss repair, for operators only (docs/internals/raft.md). Makes `members`, which must
 * include this replica as a voter, the configuration in a new term, without asking anybody. If it
 * returns 0, put the entry into the log in memory: *ret_index, the term of raft_term_of, type
 * CONFIG. Committed entries that only the other replicas have are lost. Those replicas must never
 * return with their old incarnations. ERR_BAD_CONFIG; ERR_AGAIN: it leads, so change the members
 * normally. */
int raft_force_config(struct raft *self, const struct raft_members *members, raft_index *ret_index);

/* --- outputs --- */

enum raft_state {
    RAFT_FOLLOWER,
    RAFT_PRE_CANDIDATE,
    RAFT_CANDIDATE,
    RAFT_LEADER,
    RAFT_STOPPED, /* after raft_failed */
    RAFT_STATE_COUNT
};

enum raft_output_type {
    RAFT_OUTPUT_ENTRY,
    RAFT_OUTPUT_WRITE,
    RAFT_OUTPUT_STATE,
    RAFT_OUTPUT_MEMBERS,
    RAFT_OUTPUT_COMMIT,
    RAFT_OUTPUT_READ,
    RAFT_OUTPUT_SEND,
};

enum {
    RAFT_WRITE_HARD = 1,     /* term, vote, suspect_last and commit; commit alone causes no write */
    RAFT_WRITE_SNAPSHOT = 2, /* the received snapshot becomes durable and the log's base */
    RAFT_WRITE_TRUNCATE = 4, /* remove the entries from truncate_from on, the newest first */
    RAFT_WRITE_APPEND = 8,   /* entries first..last of the log in memory */
};

/* The parts are written in the order of the flags above. A crash may lose the last parts, but never
 * one in between. */
struct raft_write {
    uint64_t wseq;
    uint32_t flags;
    raft_term term;
    struct raft_id vote;
    /* not 0: entries are missing, and this replica may have acknowledged entries up to here */
    raft_index suspect_last;
    raft_index commit;
    raft_index snapshot_index;
    raft_term snapshot_term;
    raft_index truncate_from;
    raft_index first;
    raft_index last;
};

struct raft_output {
    enum raft_output_type type;
    union {
        struct {
            raft_index index;
            /* BLANK, or CONFIG to leave a joint phase; for CONFIG, entry.members = &members */
            struct raft_entry entry;
            struct raft_members members;
        } entry;
        struct raft_write write;
        struct {
            enum raft_state state;
            raft_term term;
            struct raft_id leader; /* none: not known */
            bool quiesced;
        } state;
        struct {
            raft_index index; /* index of the active configuration */
            bool committed;
            bool joint;
            bool member; /* this replica is a member */
            bool voter;
        } members;
        raft_index commit; /* committed, and durable on this node: apply up to it */
        struct {
            uint64_t token;
            raft_index index; /* the state machine must have applied this entry */
            int error;        /* 0, or ERR_NOT_LEADER: no answer; ask again with a new token */
        } read;
        /* APPEND: entries index + 1 .. index + count are attached by the driver */
        struct raft_message message;
    };
};

/* Get the next thing to do. Returns false if there is nothing now. */
bool raft_drain(struct raft *self, struct raft_output *ret_output);
/* When raft_advance must be called; UINT64_MAX: never (asleep, pristine, or alone). */
raft_time raft_deadline(const struct raft *self);

/* --- its state --- */

struct raft_status {
    struct raft_id id;
    enum raft_state state;
    raft_term term;
    struct raft_id vote;
    struct raft_id leader;
    struct raft_id transfer; /* the target of the current transfer; node 0: there is none */
    raft_index compacted;
    raft_index last;
    raft_term last_term;
    /* the commit index as far as this replica knows; may be higher than `durable` */
    raft_index commit;
    raft_index durable; /* the last durable entry of this replica */
    raft_index applied;
    uint64_t wseq;         /* number of the last write */
    uint64_t wseq_durable; /* number of the last write that was confirmed */
    raft_index members_index;
    bool joint;
    bool voter;
    bool quiesced;
    bool suspect;
    bool leased; /* this leader had a lease when the core was last told the time */
    uint32_t uncommitted_bytes;
    uint32_t reads;
    /* counted since raft_init: */
    uint32_t elections;  /* elections that this replica started */
    uint32_t step_downs; /* how often this replica stopped leading */
    uint32_t rejections; /* number of APPENDs that this replica refused */
    uint32_t retries;    /* how often a peer had to be sent something again */
    uint32_t snapshots;  /* snapshots that were installed */
};

enum raft_progress_state { RAFT_PROBE, RAFT_REPLICATE, RAFT_SNAPSHOT };

struct raft_progress {         /* what a leader knows of a peer */
    struct raft_member member; /* without its address, which raft_members_read returns */
    enum raft_progress_state state;
    raft_index match; /* the last entry that is durable on the peer and equal to ours */
    raft_index next;
    uint32_t inflight_bytes;
    uint32_t inflight_messages;
    raft_time contact; /* when we sent the newest message that the peer has answered; 0: never */
    uint64_t snapshot_offset;
    bool departing; /* removed: gets the configuration that removes it, then nothing */
    bool asleep;
};

void raft_status_read(const struct raft *self, struct raft_status *ret_status);
/* Read peer number i of the active configuration, which includes this replica. Returns false if
 * there are fewer. */
bool raft_progress_read(const struct raft *self, unsigned i, struct raft_progress *ret_progress);
void raft_members_read(const struct raft *self, struct raft_members *ret_members);
enum raft_state raft_state_of(const struct raft *self);
raft_term raft_term_of(const struct raft *self);
struct raft_id raft_leader(const struct raft *self);
const char *raft_state_name(enum raft_state state);

#endif
