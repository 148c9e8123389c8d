/* host: runs one replica: connects the core (raft.h) with a storage (storage.h), a network and a
 * state machine, and answers requests when they are done. It is the simplest correct driver, for
 * first programs, small clusters and tests. A daemon with thousands of groups drives the core
 * itself, without copies. The caller passes the time. The host has no threads of its own, and only
 * one thread may use it.
 *
 *     raft_host_recv(host, now, bytes);  // when a packet has arrived
 *     raft_host_advance(host, now);      // at raft_host_deadline
 *     raft_host_turn(host);              // after each of these, and after the storage has completed
 *                                        // writes: sends, applies, answers
 *
 * Callbacks are called only from raft_host_turn and raft_host_stop. They may make requests, but not
 * call these two. */
#ifndef EXAMPLES_RAFT_HOST_H
#define EXAMPLES_RAFT_HOST_H

#include "examples/raft/packet.h"
#include "examples/raft/trace.h"

struct raft_host;

struct raft_host_metrics {
    struct raft_status status; /* id, state, term, leader, last, applied, ... */
    struct raft_members members;
    raft_index snapshot;
    int error; /* the reason if the host has stopped for good; otherwise 0 */
};

/* For tracing: either a received message, or an output that is about to be handled. Borrowed. */
struct raft_host_event {
    raft_time now; /* the time of the last call */
    const struct raft_message *received;
    int error; /* `received`: the result of raft_recv */
    const struct raft_output *output;
};

struct raft_host_callbacks {
    /* Send a packet to a node. It may be lost, delayed, reordered or duplicated, but not changed.
     * `packet` is borrowed. */
    void (*send)(void *ud, uint32_t node, struct span packet);
    /* Apply a NORMAL entry to the state machine. The result (0 or the application's error) and
     * *ret_response (owned) go to the caller of raft_host_write. */
    int (*apply)(void *ud, raft_index index, struct span payload, struct slice *ret_response);
    /* Return the whole state as bytes (owned by the caller). A result other than 0 means: not
     * possible now, try again later. */
    int (*snapshot)(void *ud, struct slice *ret_state);
    /* Replace the state by this snapshot, which contains everything up to `index`. */
    void (*restore)(void *ud, raft_index index, struct span state);
    /* The metrics have changed. May be NULL. */
    void (*changed)(void *ud, const struct raft_host_metrics *metrics);
    /* Called for each message and output, for logs and counters (trace.h makes text of them). May
     * be NULL. */
    void (*trace)(void *ud, const struct raft_host_event *event);
    void *ud;
};

struct raft_host_options {
    struct raft_config config; /* the caller must set group, id and seed */
    struct raft_storage *storage;
    struct raft_host_callbacks callbacks;
    /* The last index that is durable in the state machine. If the stored snapshot is newer,
     * raft_host_start calls `restore`. */
    raft_index applied;
    uint32_t snapshot_entries; /* default 5000: take a snapshot after so many entries; 0: never */
    /* default 1000: entries that are kept before a snapshot, for followers that lag */
    uint32_t keep_entries;
    uint32_t requests_max; /* default 65536: requests that may wait together */
};

/* The outcome of a request:
 * - 0: done;
 * - ERR_NOT_LEADER: a write was certainly not done, a read was not confirmed, and a change was left
 *   to the next leader; see `leader`;
 * - ERR_CLOSED, ERR_POISONED: unknown, because the replica stopped first;
 * - otherwise the application's error. */
struct raft_host_outcome {
    int error;
    /* write, change: the index of its entry; read: everything up to this index is applied */
    raft_index index;
    struct slice response; /* write: the response of `apply`; borrowed */
    /* write with ERR_NOT_LEADER: the payload, to be sent to `leader`; borrowed */
    struct slice payload;
    struct raft_id leader; /* none: not known */
};
typedef void raft_host_done(void *ud, const struct raft_host_outcome *outcome);

void raft_host_options_init(struct raft_host_options *self);
/* Returns 0; ERR_BAD_CONFIG; ERR_USAGE; ERR_NO_MEMORY; or ERR_CORRUPT if its snapshot is damaged. A
 * replica that never was a member does nothing until it is contacted. */
int raft_host_start(const struct raft_host_options *options, raft_time now,
                    struct raft_host **ret_host);
/* Every waiting request ends with ERR_CLOSED. Afterwards no callback is called, and the caller owns
 * the storage again. Accepts NULL. */
void raft_host_stop(struct raft_host **self);

/* --- inputs --- */
/* Handle bytes from another replica. If it returns ERR_BAD_FORMAT, ERR_INCOMPLETE, ERR_TOO_LARGE or
 * ERR_NO_MEMORY, the bytes were ignored. May also return ERR_POISONED. */
int raft_host_recv(struct raft_host *self, raft_time now, struct span packet);
void raft_host_advance(struct raft_host *self, raft_time now);
raft_time raft_host_deadline(const struct raft_host *self);
void raft_host_turn(struct raft_host *self);

/* --- requests: if one returns 0, `done` is called later; after an error it never is --- */
/* Set the first configuration of a pristine replica. This replica is added as a voter if it is
 * missing. Call it on every founder with the same members, or on one founder only. May return
 * ERR_ALREADY or ERR_BAD_CONFIG. */
int raft_host_initialize(struct raft_host *self, const struct raft_members *members);
/* Write an entry. Done when it is committed and applied here. The payload is taken only if this
 * function returns 0. Returns ERR_NOT_LEADER (raft_host_leader says who leads), ERR_AGAIN or
 * ERR_OVERLOADED. */
int raft_host_write(struct raft_host *self, const struct slice *payload, raft_host_done *done,
                    void *ud);
/* A linearizable read. Done when this replica has applied everything that was committed at the time
 * of this call. A quorum or a lease confirms that the leader was not replaced. Only the leader
 * answers; with `any` a follower asks its leader. May return ERR_NOT_LEADER or ERR_AGAIN. */
int raft_host_read(struct raft_host *self, raft_time now, bool any, raft_host_done *done, void *ud);
/* Add a learner. Done when it has enough of the log to become a voter. Returns ERR_NOT_LEADER;
 * ERR_ALREADY if it is a member; or ERR_AGAIN if a change is under way. */
int raft_host_add_learner(struct raft_host *self, struct raft_id id, raft_host_done *done,
                          void *ud);
/* Change the members to `target`. New voters are learners first, until they have the log; then
 * follows a single step or a joint phase. Done when the change is committed. Returns
 * ERR_NOT_LEADER; ERR_ALREADY; ERR_BAD_CONFIG if nobody could lead; or ERR_AGAIN if a change is
 * under way. */
int raft_host_change(struct raft_host *self, const struct raft_members *target,
                     raft_host_done *done, void *ud);

/* --- its state --- */
struct raft_id raft_host_leader(const struct raft_host *self);
void raft_host_metrics(const struct raft_host *self, struct raft_host_metrics *ret_metrics);
/* For raft_transfer, raft_progress_read and similar functions. Never call raft_drain. */
struct raft *raft_host_core(struct raft_host *self);

#endif
