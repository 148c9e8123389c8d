/* private: shared by replica.c (sets, and replicas that are alone) and core*.c. */
#ifndef COMMON_REPLICA_PRIVATE_H
#define COMMON_REPLICA_PRIVATE_H

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/heap.h"
#include "common/base/list.h"
#include "common/raft/node.h"
#include "common/raft/raft.h"
#include "common/raft/trail.h"
#include "common/replica/patience.h"
#include "common/replica/replica.h"

struct replica_set {
    struct journal *journal;
    struct replica_handlers handlers;
    struct hash64 *groups; /* table of struct replica by group */
    bool poisoned;
    /* a group was closed with entries in flight: the set must not be polled any more */
    bool abandoned;
    /* used if the set has members: */
    bool has_members;
    raft_time now;
    struct raft_config config;
    uint64_t epoch;             /* 0: members never sleep */
    struct raft_node *sessions; /* NULL: there is no member yet, or they never sleep */
    struct patience patience;
    uint32_t stretch; /* the factor that the timeouts in `config` and `sessions` have now */
    struct heap timers;
    struct list dirty; /* replicas that have something to do at the end of the turn */
    struct buf out;
    struct core_message *incoming;
    uint64_t window_bytes; /* memory of the entries of all replicas */
    uint64_t window_bytes_max;
    struct hash64 *full_nodes; /* other nodes whose disks are full: see core_room.c */
};

struct replica {
    struct replica_set *set;
    uint64_t group;
    uint64_t term;
    uint64_t last_index;
    uint64_t commit_index;
    void *ud;
    /* Entries [commit_index + 1, last_index], a ring: the entry of an index lies at index &
     * (capacity - 1). */
    struct journal_entry *queue;
    size_t capacity;   /* 0 or a power of two */
    struct core *core; /* NULL: the replica is alone */
};

enum { CORE_ENTRIES_MAX = 1024 }; /* entries in one message */

struct core_write { /* a write of the core, and the journal frame that completes it */
    uint64_t journal_wseq;
    uint64_t wseq;
};

struct core_offer { /* entries that were sent to a node whose disk is full */
    uint32_t node;
    raft_index index; /* they follow this one */
    raft_time at;
};

struct core_lag { /* a follower that lacks entries */
    struct raft_id id;
    raft_index match;
    raft_time since; /* when `match` was first seen; 0: it lacks nothing */
};

struct core_pace { /* how fast a follower gets committed entries */
    struct raft_id id;
    raft_index goal; /* the commit index at the time `since` */
    raft_time since;
    uint64_t goal_bytes;   /* what it lacked then */
    uint64_t proven_bytes; /* so much has reached it in time lately */
};

struct core { /* the Raft core of a member, and its other data */
    struct replica *replica;
    struct raft *raft; /* NULL: waits until its hard state is on disk */
    struct raft_id id;
    struct raft_trail trail; /* the window: entries that other members may still need */
    uint64_t trail_bytes;
    uint64_t counted_bytes;   /* the part of trail_bytes that the set has counted */
    struct replica_hard hard; /* the hard state that was last written */
    uint64_t hard_wseq;       /* number of the frame that contains `hard` */
    bool writes_hard;         /* that frame is not on disk yet */
    uint64_t needs;           /* see replica_needs; 0: not known */
    /* ignore completions of earlier frames: they are from before this replica was opened */
    uint64_t first_wseq;
    uint64_t begin_wseq;       /* the core starts when this frame is on disk */
    struct core_write *writes; /* a ring */
    size_t write_first, write_count, write_capacity;
    struct list copies;         /* core_copy.c: entries on their way to the disk */
    struct replica_hard copied; /* the hard state after the last copied entry */
    bool is_copying;            /* `copied` is ahead of the core's log */
    bool copy_has_gap;
    struct replica_found after_gap; /* where the copied entries after the gap are */
    bool must_load;                 /* see replica_copy_gap */
    struct raft_write write;        /* a write that the journal has not completely accepted yet */
    uint32_t write_left;            /* the flags of this write that are still to be done */
    raft_index write_next;
    struct heap_node timer;
    raft_time deadline;
    struct list dirty;
    /* the replica was alone before, and its proposals from then may still be in flight */
    bool grows;
    bool will_lead;  /* the replica was alone, and will be the first leader */
    bool is_paused;  /* see replica_pause */
    bool is_stopped; /* see replica_stop */
    bool in_turn;
    bool is_closed; /* the replica was closed inside its own turn: it is freed afterwards */
    /* the term in which it leads, as reported to the owner; 0: it does not lead */
    raft_term leads;
    struct raft_id leader; /* the leader, as reported to the owner */
    struct core_offer offer;
    raft_time misses_since; /* core_room.c: a node with room is missing from the majority */
    raft_time missed_at;    /* when that was last seen; 0: it is over */
    raft_term led;          /* the last term in which it led */
    raft_term handed;       /* see replica_was_handed_over: the term after the last transfer */
    bool applies_own;       /* see replica_applies_own */
    bool declines;          /* see replica_decline */
    uint64_t round;         /* see replica_confirm: the last round that has begun */
    bool is_in_round;       /* ... and has not ended */
    bool wants_round;
    bool is_asleep;       /* its last turn has set no timer */
    raft_time woke_at;    /* when its last sleep ended */
    raft_index led_from;  /* the commit index when it began to lead */
    raft_time watched_at; /* core_followers.c: when `lags` was updated */
    struct core_lag lags[RAFT_MEMBERS_MAX];
    struct core_pace paces[RAFT_MEMBERS_MAX];
    struct core_lag commit_lag; /* like `lags`, for its commit index */
    raft_time rests_until;      /* until then, all messages from and to it are lost */
};

struct core_message { /* a received message */
    struct raft_entry entries[CORE_ENTRIES_MAX];
    struct raft_trail_note notes[CORE_ENTRIES_MAX];
    struct span payloads[CORE_ENTRIES_MAX];
    struct raft_members *members;
    size_t members_capacity;
};

static inline uint8_t core_entry_type(uint8_t kind)
{
    return kind == REPLICA_KIND_BLANK     ? RAFT_ENTRY_BLANK
           : kind == REPLICA_KIND_MEMBERS ? RAFT_ENTRY_CONFIG
                                          : RAFT_ENTRY_NORMAL;
}

/* An entry of the window, as the journal has it. The payload is borrowed. */
static inline struct journal_entry core_entry(const struct core *self, raft_index index,
                                              const struct raft_trail_entry *own)
{
    return (struct journal_entry){.type = JOURNAL_ENTRY,
                                  .kind = own->note.kind,
                                  .group = self->replica->group,
                                  .term = own->term,
                                  .index = index,
                                  .base = own->note.base,
                                  .count = own->note.count,
                                  .ts_us = own->note.ts_us,
                                  .payload = own->payload};
}

/* replica.c */
void replica_set_poison(struct replica_set *self);

/* core.c */
struct core *core_new(struct replica *replica, struct raft_id id);
void core_close(struct core *self);
/* The replica has something to do at the end of the turn. */
void core_touch(struct core *self);
/* Do all work of the replica, which may free it. Returns false if the journal is busy. */
bool core_turn(struct core *self);
/* Start the core with the hard state, and with the trail's entries after it. `suspect_from`: as in
 * raft_boot. */
int core_begin(struct core *self, raft_index suspect_from, raft_index last);
int core_put(struct core *self, raft_index index, const struct raft_entry *entry,
             const struct raft_trail_note *note, const struct slice *payload);
/* Update the total size of all windows. Returns how many bytes of applied entries this window may
 * keep. */
uint64_t core_count_bytes(struct core *self);
int core_propose(struct core *self, const struct journal_entry *entry, uint64_t *ret_index);
/* Tell the owner when the replica has become the leader, or is no longer the leader. */
void core_tell(struct core *self);

/* core_disk.c */
/* Write the hard state, with what is committed now. Returns 0, or an error of journal_append. */
int core_write_hard(struct core *self, uint64_t *ret_wseq);
/* Has Raft yet to begin, or to finish a write? */
bool core_is_busy(const struct core *self);
/* Continue the core's write. Returns false if the journal is busy. */
bool core_write(struct core *self);
void core_done(struct core *self, const struct journal_done *done);
/* Read the entries after the hard state into the trail. *ret_last: the last entry that should
 * exist. */
int core_read(struct core *self, const struct replica_found *found, raft_index *ret_last);

/* core.c: start the core again after `base`, once `base` is on disk. Returns 0 or an error of
 * journal_append. */
int core_restart(struct core *self, const struct replica_hard *base);

/* core_copy.c */
/* Returns true if `done` is about the frame of a copied entry. */
bool core_copy_done(struct core *self, const struct journal_done *done);
void core_copy_drop(struct core *self);

/* core_followers.c */
/* Note which followers make progress, and make way for them if none does. Cheap enough for each
 * turn. */
void core_watch_followers(struct core *self);
static inline bool core_is_silent(const struct core *self)
{
    return self->is_paused || self->replica->set->now < self->rests_until;
}
/* Has it lacked entries for some seconds and stored none of them, or none of this leader yet? It
 * may still answer heartbeats. */
bool core_follower_is_stalled(const struct core *self, const struct raft_progress *progress);
/* Could the follower take part in the next commit without delay? It must have all committed
 * entries, or lack only as many bytes as it gets in a moment. */
bool core_follower_is_close(const struct core *self, const struct raft_progress *progress);
bool core_follower_answers(const struct core *self, const struct raft_progress *progress);

/* core_room.c */
/* May this leader propose records? Returns 0; ERR_STORAGE_FULL: no majority has room;
 * ERR_OVERLOADED: they should wait for a replica that has room to lead, or to answer. */
int core_check_room(struct core *self, const struct journal_entry *entry);
/* End a received message before the first entry with records, if the disk has no room for it. */
void core_fit_message(const struct core *self, const struct core_message *decoded,
                      size_t message_bytes, struct raft_message *header);
/* Would this message only repeat what a node with a full disk has just left out? */
bool core_holds_back(struct core *self, const struct raft_message *message);

/* sessions.c */
/* Answer the heartbeats of other nodes from now on. */
void sessions_begin(const struct core *core);
/* Begin sessions with the nodes of the other members, and tell the core which are not up. */
void sessions_meet(const struct core *core);
void sessions_advance(struct replica_set *self);
int sessions_receive(struct replica_set *self, struct span message);

/* core_message.c */
void core_send(struct core *self, const struct raft_message *message);
/* Decode bytes from outside. The header points into `self`. */
int core_decode(struct core_message *self, struct span message, struct raft_message *ret_header);
void core_message_free(struct core_message **self);

#endif
