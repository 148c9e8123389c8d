/* state: the state of one replica, and the functions that every file of the core uses. Private to
 * common/raft.
 *
 * The state is one block without padding (the compiler checks this), so that replicas with the same
 * history have the same bytes. It ends with members_max peers (`peer`) and reads_max reads. */
#ifndef COMMON_RAFT_STATE_H
#define COMMON_RAFT_STATE_H

#include "common/base/invariant.h"
#include "common/raft/raft.h"

enum { RAFT_SLOTS = 3, RAFT_REPLIES = 2, RAFT_NO_PEER = 255 };

/* bits of raft_peer.flags */
enum {
    PEER_GRANTED = 1,      /* the peer has voted for this candidate */
    PEER_REFUSED = 2,      /* the peer has refused its vote */
    PEER_ASK = 4,          /* send a vote request */
    PEER_HEARTBEAT = 8,    /* send an APPEND, even an empty one */
    PEER_WAIT = 16,        /* PROBE: an APPEND is under way. SNAPSHOT: a chunk is under way */
    PEER_COMMIT = 32,      /* the peer does not know the commit index yet */
    PEER_TIMEOUT_NOW = 64, /* send a TIMEOUT_NOW */
    PEER_QUIESCE = 128,    /* send a QUIESCE */
    PEER_ASLEEP = 256,     /* the peer sleeps */
    PEER_DOWN = 512,       /* the session with the peer's node is lost */
    PEER_MAY_SLEEP = 2048, /* the peer was sent a QUIESCE and has not answered anything since */
    PEER_DEPARTING = 1024, /* the peer was removed from the members */
    PEER_PATIENCE = 4096,  /* the lowest bit of a four-bit number: see raft_peer_lost */
};

/* raft.ack_flags: which answers the leader must get */
enum {
    ACK_NOW = 1,      /* an APPEND_REPLY now */
    ACK_OWED = 2,     /* an APPEND_REPLY when more is durable */
    ACK_REJECT = 4,   /* the reply is a refusal */
    ACK_SNAPSHOT = 8, /* a SNAPSHOT_REPLY */
    ACK_QUIESCE = 16, /* a QUIESCE_REPLY */
    ACK_AWAKE = 32,   /* the QUIESCE_REPLY is a refusal */
};

#define RAFT_READ_UNKNOWN UINT64_MAX /* raft_waiting.index: not known yet, or not asked for yet */
#define RAFT_READ_FAILED  UINT64_MAX /* raft_waiting.round: the read has failed */
#define RAFT_NEVER        UINT64_MAX

#pragma GCC diagnostic push
#pragma GCC diagnostic error "-Wpadded"

struct raft_peer {
    struct raft_id id;
    uint8_t set : 4;
    uint8_t state : 3; /* enum raft_progress_state */
    uint8_t asked : 1; /* the last message to the peer was a QUIESCE */
    uint8_t priority;
    uint16_t flags;
    uint32_t seq;      /* number of the last message to the peer */
    raft_index match;  /* the last entry that is durable on the peer and equal to ours */
    raft_index next;   /* SNAPSHOT: the entry after the snapshot */
    raft_time contact; /* when we sent the newest message that the peer has answered; 0: none */
    raft_time sent;    /* when we last sent it something that needs an answer */
    uint64_t round;    /* the highest round that the peer has answered */
    uint64_t offset;   /* SNAPSHOT: offset of the current chunk */
    uint32_t seq_acked;
    uint32_t seq_data; /* number of the last message with entries or a chunk */
    uint32_t pos;      /* how many payload bytes were sent */
    uint32_t pos_acked;
};

/* A write with entries that is not durable yet. */
struct raft_slot {
    uint64_t wseq;
    raft_index last; /* when the write is durable, the log is durable up to this index */
    uint32_t pos;    /* position to echo when the write is durable */
    uint32_t reserved;
};

struct raft_reply { /* an answer to a candidate, or to the leader of an old term */
    struct raft_id to;
    raft_term term;
    uint8_t type; /* 0: this slot is free */
    uint8_t flags;
    uint8_t reserved[6];
};

struct raft_waiting { /* a read */
    uint64_t token;
    raft_index index; /* the index that the read must see, or RAFT_READ_UNKNOWN */
    /* The state of the read:
     * - 0: confirmed;
     * - RAFT_READ_FAILED: failed;
     * - any other value on a leader: the round that a quorum must answer;
     * - any other value on a follower: the time when the read fails. */
    uint64_t round;
    struct raft_id from; /* on a leader: the replica that sent the read */
};

struct raft {

    /* The log: not part of the hash. */
    const struct raft_log *log;
    void *log_ud;

    uint64_t group;
    struct raft_id id;
    uint64_t random;
    uint32_t election_timeout_us_min;
    uint32_t election_timeout_us_max;
    uint32_t heartbeat_us;
    uint32_t quiesce_after_us;
    uint32_t clock_drift_ppm;
    uint32_t message_bytes_max;
    uint32_t message_entries_max;
    uint32_t inflight_bytes_max;
    uint32_t inflight_messages_max;
    uint32_t uncommitted_bytes_max;
    uint32_t snapshot_chunk_bytes;
    uint32_t catchup_entries_max;
    uint8_t members_max;
    uint8_t reads_max;
    uint8_t data_copies_min;
    uint8_t pre_vote : 1;
    uint8_t check_quorum : 1;
    uint8_t lease_reads : 1;
    uint8_t commit_notices : 1;
    uint8_t reserved_bits : 4;

    uint8_t state; /* enum raft_state */
    uint8_t peer_count;
    uint8_t self; /* our own place among the peers, or RAFT_NO_PEER */
    uint8_t read_count;

    raft_term term;
    struct raft_id vote;
    struct raft_id leader;

    raft_index compacted;
    raft_term compacted_term;
    raft_index last;
    raft_term last_term;
    raft_index run_first; /* entries from here to `last` are known to have the term last_term */
    raft_index commit;
    raft_index commit_out; /* the commit index that raft_drain last returned */
    raft_index applied;
    raft_index durable;  /* the last durable entry of this replica's log */
    raft_index verified; /* up to here, the log is known to equal that of this term's leader */
    raft_index members_index;

    uint64_t wseq;
    uint64_t wseq_durable;
    uint64_t wseq_hard;       /* number of the write that contains the newest term and vote */
    raft_index written;       /* raft_drain has returned writes for entries up to here */
    raft_index truncate_from; /* 0: nothing to truncate */
    /* the snapshot that is being received; if snapshot_due is set, it must be written */
    raft_index snapshot_index;
    raft_term snapshot_term;
    uint64_t snapshot_offset;
    struct raft_slot slot[RAFT_SLOTS];

    raft_index suspect_last; /* not 0: this replica takes no part in elections */
    raft_term suspect_term;  /* the term when the replica last started */
    raft_index suspect_goal; /* the repair ends when this index is durable; 0: not known */

    raft_time now;
    /* from this time on, votes are refused for election_timeout_us_min; 0: not refused. If
     * leader_gone is set, votes are not refused, and this is when the leader was lost */
    raft_time contact;
    raft_time election_deadline;

    struct raft_reply reply[RAFT_REPLIES];

    /* A follower uses `owed` for its answers to the leader, and a leader uses `lead`. Each begins
     * at zero. */
    union {
        struct raft_owed {
            uint64_t ack_round;
            raft_time ack_sent;
            raft_index ack_refused; /* REJECT: `index` of the refused APPEND */
            raft_index ack_index;   /* REJECT: the index that the leader should try next */
            raft_index ack_durable; /* the durable index that the leader was told last */
            uint32_t ack_seq;
            uint32_t ack_pos;     /* the leader's `pos` for the received bytes */
            uint32_t pos_durable; /* the leader's `pos` for the durable bytes */
            uint32_t ack_flags;
        } owed;
        struct raft_lead {
            raft_index term_first; /* the first entry of this leadership */
            uint64_t round;
            raft_time activity;
            raft_index mark_index; /* when this entry commits, uncommitted_base becomes mark_pos */
            uint32_t mark_pos;
            uint32_t uncommitted_base;
            uint32_t proposed; /* counts the proposed bytes */
            uint32_t lead_reserved;
            raft_time heartbeat_deadline;
            raft_time quorum_deadline;
            struct raft_id transfer;
            struct raft_id transfer_to; /* the target of the last TimeoutNow */
            raft_index transfer_last;   /* the index in the last TimeoutNow */
            raft_time transfer_deadline;
        } lead;
    };
    uint8_t slot_count;
    uint8_t hard_dirty : 1;
    uint8_t state_dirty : 1;
    uint8_t members_dirty : 1;
    uint8_t snapshot_due : 1;
    uint8_t blank_due : 1;
    uint8_t send_dirty : 1;
    uint8_t quiesced : 1;
    uint8_t members_committed : 1;
    uint8_t explicit_leave : 1;
    uint8_t transfer_vote : 1; /* the leader told this candidate to campaign */
    uint8_t leaving : 1;       /* a removed leader: steps down when everything is sent */
    uint8_t lease_burnt : 1;
    uint8_t self_voted : 1; /* this replica's own vote is counted */
    uint8_t joint : 1;
    /* a candidate's log was worse than ours, so we may have to lead even with priority 0 */
    uint8_t only_hope : 1;
    /* The connection to the leader was closed at `contact`: campaign soon, and do not refuse votes
     * for the leader's sake. */
    uint8_t leader_gone : 1;
    uint8_t send_next; /* the peer to check first */

    uint32_t elections;
    uint32_t step_downs;
    uint32_t rejections;
    uint32_t retries;
    uint32_t snapshots;
    struct raft_peer peer[];
};

#pragma GCC diagnostic pop

/* --- state.c --- */
/* Returns the term of an entry, or 0 if it is before the log, compacted, or beyond its end. */
raft_term raft_term_at(const struct raft *self, raft_index index);
/* The largest index <= `index` whose term is <= `term`, not below `compacted`; 0 if even the entry
 * at `compacted` has a higher term. */
raft_index raft_find_conflict(const struct raft *self, raft_index index, raft_term term);
void raft_log_append(struct raft *self, const struct raft_entry *entry);
void raft_log_truncate(struct raft *self, raft_index from);
uint64_t raft_random(struct raft *self);
void raft_become_follower(struct raft *self, raft_term term, struct raft_id leader);
void raft_move(struct raft *self, enum raft_state state);
void raft_reply_put(struct raft *self, struct raft_id to, raft_term term, unsigned type,
                    unsigned flags);

/* --- progress.c: the peers --- */
struct raft_peer *raft_peer_find(struct raft *self, struct raft_id id);
/* Is this replica a voter? In a joint phase: a voter of the old or of the new configuration. */
bool raft_self_votes(const struct raft *self);
void raft_peer_reset(struct raft *self, struct raft_peer *peer);
void raft_peer_probe(struct raft_peer *peer, raft_index next);
/* Was the last message with data (seq_data) to this peer lost? Call this when `message` from the
 * peer shows that the data have not arrived. Heartbeats overtake large messages, so the data may
 * only be late. They count as lost when the peer has answered N newer messages. N begins at 1,
 * doubles after each loss, and halves when data arrive in good time. */
bool raft_peer_lost(struct raft_peer *peer, const struct raft_message *message);
void raft_peer_arrived(struct raft_peer *peer, const struct raft_message *message);
/* The highest index that a quorum has, so that this leader may commit it. */
raft_index raft_quorum_match(const struct raft *self);
/* A quorum has answered a message that was sent at this time, or later. UINT64_MAX: this replica
 * alone is a quorum. */
raft_time raft_quorum_contact(const struct raft *self);
/* A quorum has answered this read round, or a later one. UINT64_MAX as above. */
uint64_t raft_quorum_round(const struct raft *self);
/* A majority, including this leader, sleeps. */
bool raft_quorum_sleeps(const struct raft *self);
enum raft_tally { TALLY_OPEN, TALLY_WON, TALLY_LOST };
enum raft_tally raft_tally(const struct raft *self);

/* --- membership.c --- */
/* Make these members active. Called for each configuration entry when it enters or leaves the
 * log. */
void raft_members_activate(struct raft *self, const struct raft_members *members, raft_index index);
void raft_drop_departed(struct raft *self);
/* This leader is no longer a voter: may it step down? */
bool raft_may_leave(const struct raft *self);
bool raft_checks_quorum(const struct raft *self);

/* --- election.c --- */
bool raft_can_campaign(const struct raft *self);
void raft_election_deadline_reset(struct raft *self);
enum raft_campaign { CAMPAIGN_ASK_FIRST, CAMPAIGN_NOW, CAMPAIGN_BY_TRANSFER };
void raft_election_start(struct raft *self, enum raft_campaign kind);
void raft_election_tally(struct raft *self);
bool raft_hears_leader(const struct raft *self);
int raft_recv_vote(struct raft *self, const struct raft_message *message);
int raft_recv_vote_reply(struct raft *self, const struct raft_message *message);

/* --- append.c: follower --- */
int raft_recv_append(struct raft *self, const struct raft_message *message,
                     struct raft_taken *ret_taken);
void raft_ack_durable(struct raft *self);
void raft_ack_echo(struct raft *self, const struct raft_message *message);
/* A message from a leader has arrived. Follow this leader. Returns false if its term is over. */
bool raft_follow(struct raft *self, const struct raft_message *message);
void raft_suspect_check(struct raft *self);

/* --- replication.c: leader --- */
void raft_become_leader(struct raft *self);
void raft_leader_commit(struct raft *self);
void raft_commit_to(struct raft *self, raft_index index);
int raft_recv_append_reply(struct raft *self, const struct raft_message *message);
void raft_leader_advance(struct raft *self);
void raft_leader_heard(struct raft *self, struct raft_peer *peer,
                       const struct raft_message *message);

/* --- snapshot.c --- */
int raft_recv_snapshot(struct raft *self, const struct raft_message *message,
                       struct raft_taken *ret_taken);
int raft_recv_snapshot_reply(struct raft *self, const struct raft_message *message);
/* Is a received snapshot complete, but not durable yet? */
bool raft_is_installing(const struct raft *self);
bool raft_snapshot_begin(struct raft *self, struct raft_peer *peer);
bool raft_snapshot_send(struct raft *self, struct raft_peer *peer,
                        struct raft_message *ret_message);
void raft_snapshot_progress(struct raft *self, struct raft_peer *peer,
                            const struct raft_message *message);

/* --- readindex.c --- */
struct raft_waiting *raft_reads(struct raft *self);
void raft_reads_fail(struct raft *self);
void raft_reads_confirm(struct raft *self);
void raft_reads_commit(struct raft *self);
bool raft_reads_next(struct raft *self, struct raft_output *ret_output);
bool raft_reads_send(struct raft *self, struct raft_message *ret_message);
void raft_reads_advance(struct raft *self);
raft_time raft_reads_deadline(const struct raft *self);
int raft_recv_read(struct raft *self, const struct raft_message *message);
int raft_recv_read_reply(struct raft *self, const struct raft_message *message);
bool raft_lease_holds(const struct raft *self);

/* --- transfer.c --- */
int raft_recv_timeout_now(struct raft *self, const struct raft_message *message);
void raft_transfer_check(struct raft *self, struct raft_peer *peer);
void raft_transfer_advance(struct raft *self);

/* --- quiesce.c --- */
void raft_wake(struct raft *self);
void raft_quiesce_advance(struct raft *self);
bool raft_is_asked(const struct raft *self, const struct raft_peer *peer);
void raft_sleeper_asks(struct raft *self);
int raft_recv_quiesce(struct raft *self, const struct raft_message *message);
int raft_recv_quiesce_reply(struct raft *self, const struct raft_message *message);
/* Handle a message for another replica, perhaps one whose disk was lost. */
void raft_recv_stray(struct raft *self, const struct raft_message *message);

/* --- send.c --- */
/* Something changed: check every peer again. */
static inline void raft_touch(struct raft *self)
{
    self->send_dirty = 1;
    self->send_next = 0;
}
bool raft_send_next(struct raft *self, struct raft_message *ret_message);

#endif
