/* catalog_log: raftd's log on disk: Raft group 1 in a journal of its own, with one CatalogCommand
 * per entry. Owns the journal, the replica set and the replica.
 *
 * On a node that was always alone, the log needs no other node. catalog_log_grow begins a group
 * with this node. The log of a node that joined belongs to a group from the start, and waits until
 * the leader adds this node. @thread loop */
#ifndef RAFTD_CATALOG_LOG_H
#define RAFTD_CATALOG_LOG_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/replica/replica.h"
#include "common/store/journal.h"
#include "raftd/catalog/catalog.h"

struct catalog_log;

enum { CATALOG_LOG_GROUP = 1, CATALOG_LOG_KIND_COMMAND = 1 };

struct catalog_log_handlers {
    /* An entry is committed. Called in order of index, never inside catalog_log_propose. An empty
     * command is an entry of Raft itself, and changes nothing. After a start, the first entries may
     * already be in the catalogue. */
    void (*apply)(void *ud, uint64_t index, struct span command);
    void (*poisoned)(void *ud, const char *cause); /* called once; the process must end */
    void *ud;

    /* For a group of several nodes, as in replica_handlers: */
    void (*send)(void *ud, uint32_t node, struct span message);
    void (*lead)(void *ud);
    /* called when the leader changes; `leader` 0: there is none */
    void (*follow)(void *ud, uint32_t leader);
    void (*cut)(void *ud, uint64_t from);
    void (*behind)(void *ud);
    void (*confirmed)(void *ud, uint64_t round);
};

/* `joined`: the number of this node if it has joined a cluster; the other nodes then fill an empty
 * log. 0: it has not joined one, and an empty log begins a new cluster. Returns 0, an error of
 * journal_open, or ERR_CORRUPT if entries that other nodes rely on cannot be read. */
int catalog_log_open(const struct journal_options *options, uint32_t joined,
                     const struct catalog_log_handlers *handlers,
                     struct journal_recovery *ret_recovery, struct catalog_log **ret_log);
void catalog_log_close(struct catalog_log **self); /* accepts NULL */

/* Write a new log that has only this encoded replica_hard: it continues from a copy of the
 * catalogue. Returns 0 when that is on disk, ERR_BAD_FORMAT, or an error of the journal. */
int catalog_log_create(const struct journal_options *options, struct span hard);

uint64_t catalog_log_last_index(const struct catalog_log *self);
uint64_t catalog_log_last_term(const struct catalog_log *self); /* 0: the log is empty */
/* Apply all entries that `catalog` lacks, also those that are not committed. */
void catalog_log_apply_rest(const struct catalog_log *self, struct catalog *catalog);

/* Visit the committed commands after `applied_index`, oldest first. Call it before the first
 * propose. Returns ERR_CORRUPT if a command may be missing; `problem` says why. An error of `visit`
 * ends the replay and is returned. */
typedef int catalog_log_visit_fn(void *ud, uint64_t index, struct span command);
int catalog_log_replay(struct catalog_log *self, uint64_t applied_index,
                       catalog_log_visit_fn *visit, void *ud, struct buf *problem);

/* Visit the last `count` committed commands in the same way. Call it before catalog_log_replay.
 * Returns ERR_CORRUPT if the log no longer has them all. */
int catalog_log_visit_last(struct catalog_log *self, uint64_t count, catalog_log_visit_fn *visit,
                           void *ud);

/* Append the log's first command, which has the cluster's identity, to `out`. Call it before
 * catalog_log_replay. Returns ERR_NOT_FOUND if the log is empty; or ERR_CORRUPT if it cannot be
 * read. */
int catalog_log_first(struct catalog_log *self, struct buf *out);

/* Like replica_propose, for one command. */
int catalog_log_propose(struct catalog_log *self, struct span command, uint64_t *ret_index);

struct journal *catalog_log_journal(const struct catalog_log *self);
/* Where the last applied entry is in the journal; 0: none was applied since the replay. */
uint64_t catalog_log_applied_position(const struct catalog_log *self);

int catalog_log_fd(const struct catalog_log *self); /* journal_fd */
void catalog_log_poll(struct catalog_log *self);
/* Handle what the calls of this turn have caused, and start writing. Call it at the end of each
 * turn. */
void catalog_log_submit(struct catalog_log *self);

/* --- a group of several nodes --- */

/* This node's ID in the group; incarnation 0: the node is alone. An empty journal always gets a new
 * incarnation, so a node that lost its disk never votes twice. */
struct raft_id catalog_log_id(const struct catalog_log *self);
/* Is this node only a learner without a priority? Then no other node relies on this log. */
bool catalog_log_only_learns(const struct catalog_log *self);
/* Was there damage where the newest hard state may have been? */
bool catalog_log_may_lack_vote(const struct catalog_log *self);
/* If this node is outside the group, give it a new incarnation, and keep the log. So no copy of the
 * data directory has an ID that may vote later. Call it before catalog_log_replay. Returns 0, or
 * an error of replica_open_member. */
int catalog_log_renew_id(struct catalog_log *self);
/* Append a CatalogCopy: the catalogue, and the place in the log from which entries follow it. Also
 * works before a new leader has committed its first entry. The majority for that entry may include
 * the node that asks for the copy. Returns ERR_AGAIN if there can be no copy now. */
int catalog_log_copy(const struct catalog_log *self, const struct catalog *catalog,
                     struct buf *out);
/* Returns the errors of replica_grow. */
int catalog_log_grow(struct catalog_log *self, uint32_t node);
/* Returns the replica, for functions that concern its members. */
struct replica *catalog_log_replica(const struct catalog_log *self);

/* These call replica_set_advance, replica_set_deadline and replica_set_receive. */
void catalog_log_advance(struct catalog_log *self, uint64_t now_us);
uint64_t catalog_log_deadline(const struct catalog_log *self);
void catalog_log_receive(struct catalog_log *self, uint64_t now_us, struct span message);

#endif
