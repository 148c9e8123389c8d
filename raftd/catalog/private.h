/* catalog_private: the tables. Only for the files of the catalogue. */
#ifndef RAFTD_CATALOG_PRIVATE_H
#define RAFTD_CATALOG_PRIVATE_H

#include "common/access/users.h"
#include "common/base/hash.h"
#include "common/replica/results.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/rosters.h"
#include "raftd/catalog/catalog.h"
#include "raftd/catalog/index.h"
#include "raftd/spec/subject_index.h"

struct catalog {
    struct hash *streams;            /* streams by key, without deleted ones */
    struct hash64 *streams_by_group; /* streams by log group, with deleted ones */
    struct hash *groups;             /* groups by key, without those of deleted streams */
    struct hash64 *groups_by_id;     /* all groups by ID */
    struct hash *exchanges;          /* exchanges by key */
    struct catalog_index *index;
    struct uuid cluster;
    uint64_t node;
    uint64_t node_created_us;
    uint64_t applied;
    uint64_t next_log_group;
    uint64_t next_group_id;
    Railgun__CatalogNumbers lost;
    uint64_t saved_us;           /* only in the object store's copy: when it was made */
    struct cluster_table *nodes; /* NULL: the cluster was never opened to a second node */
    struct users *users;
    struct rosters rosters;
    struct cluster_mode mode;
    struct results *results; /* see catalog_results */
    bool follows;            /* catalog_follow may replace its objects */
    uint64_t snapshot;       /* number of the last snapshot */
    /* A command is being applied. Only then do deleted streams count towards limits: a forecast
     * leaves them out, because the leader ends them if a command needs their room. */
    bool is_applying;
    struct catalog_undo *undo; /* only set while steps.c tries commands */
    catalog_change_fn *on_change;
    void *ud;
};

/* Why `stream` (NULL: a new one) cannot have the subjects of `spec`, or NULL. */
const char *catalog_subjects_problem(const struct catalog *self, struct span namespace_,
                                     const struct catalog_stream *stream, const struct spec *spec);
/* Why so many streams cannot be created in this namespace, or NULL. */
const char *catalog_streams_problem(const struct catalog *self,
                                    const struct ensure_request *request, unsigned count);

/* In room.c: is the limit kept if so much is added, and so much is freed? */
bool catalog_fits_cluster(const struct catalog *self, enum catalog_resource resource,
                          uint64_t added, uint64_t freed);
bool catalog_fits_quota(const struct catalog *self, struct span namespace_,
                        enum catalog_resource resource, uint64_t added);
/* Choose the streams without which the trial's result keeps all limits. `before` is what the
 * cluster used before the trial. */
void catalog_choose_for_trial(const struct catalog *trial, struct span namespace_,
                              const struct usage *before, struct catalog_room *room);

/* An Ensure must call this before it changes an object, so that a trial can be undone. */
void catalog_before_change(const struct catalog *self, uint64_t *version, struct spec *spec);
/* Likewise, it must change some lines of an object's bindings in this way. */
void catalog_change_lines(const struct catalog *self, struct spec *spec, struct span removed,
                          struct span added);
/* Likewise, it must drop a stream in this way. The stream has no groups and no subjects. */
void catalog_drop_in_ensure(struct catalog *self, struct catalog_stream *stream);

/* The running command creates the object of this `changed_at`, or changes its settings. */
void catalog_stamp(const struct catalog *self, uint64_t *changed_at);
/* The same for a stream that comes back. Its bindings count as a change of the exchanges: one may
 * be about to be deleted because it had none. */
void catalog_stamp_return(const struct catalog *self, struct catalog_stream *stream);
/* The condition `unchanged_since`, for an exchange or else a stream. */
bool catalog_is_unchanged(const struct catalog *self, bool is_exchange, struct span namespace_,
                          struct span name, uint64_t since);
#define CATALOG_HAS_CHANGED "unchanged_since: it was changed or deleted meanwhile"
/* Change the bindings of the stream, or of the exchange if `stream` is NULL, and call on_change. */
void catalog_change_bindings(const struct catalog *self, struct catalog_stream *stream,
                             struct catalog_exchange *exchange,
                             const Railgun__BindingChange *change);
/* Are these bindings too long to travel with the other settings? */
bool catalog_has_long_bindings(const struct catalog *self, const struct spec *spec);
/* catalog_decide without the rules of queues.c. */
void catalog_decide_by_version(const struct catalog *self, const struct ensure_request *request,
                               struct ensure_decision *ret_decision);

/* Returns NULL if there is none. */
struct catalog_stream *catalog_stream_of(const struct catalog *self, struct span namespace_,
                                         struct span name);
struct catalog_group *catalog_group_of(const struct catalog *self,
                                       const struct catalog_stream *stream, struct span name);
struct catalog_exchange *catalog_exchange_of(const struct catalog *self, struct span namespace_,
                                             struct span name);

/* Replace the nodes and tokens. Takes ownership of the table. */
void catalog_set_nodes(struct catalog *self, struct cluster_table *table);

void catalog_tell(const struct catalog *self, const struct catalog_change *change);
void catalog_tell_roster(void *catalog, struct span change);
/* Store or remove a roster, and call on_change. */
void catalog_put_roster(struct catalog *self, struct span change);
void catalog_tell_mode(const struct catalog *self);

/* Add an object whose key is new. Takes ownership of it. Deleted streams and their groups are added
 * without a key. */
void catalog_add_stream(struct catalog *self, struct catalog_stream *stream);
void catalog_add_group(struct catalog *self, struct catalog_group *group);
void catalog_add_exchange(struct catalog *self, struct catalog_exchange *exchange);
/* Set the node's identity. Returns 0 or ERR_BAD_FORMAT. */
int catalog_apply_bootstrap(struct catalog *self, const Railgun__CatalogNode *message);

/* What a command says about a new stream. */
struct catalog_new {
    uint64_t now_us;
    struct uuid id;
    struct catalog_replicas founders;
    bool grows;
};
void catalog_stream_set_founders(struct catalog_stream *stream, const struct catalog_new *fresh);

/* In origins.c. Call them when a command makes a group stop naming its dead-letter stream, drops
 * a stream with its groups, or is about to rename a stream. */
void catalog_origins_leave(struct catalog *self, const struct catalog_group *group);
void catalog_origins_leave_all(struct catalog *self, const struct catalog_stream *stream);
void catalog_origins_keep_name(const struct catalog *self, struct catalog_stream *stream);

/* Create the dead-letter stream for this decision's group, if it does not exist. Call it before
 * storing the group. */
void catalog_dead_create(struct catalog *self, const struct ensure_request *request,
                         const struct catalog_new *fresh, const struct ensure_decision *decision);
/* The same for the copied groups of a stream that is promoted. No quota holds up a promotion. */
void catalog_dead_create_missing(struct catalog *self, const struct ensure_request *request,
                                 const struct catalog_new *fresh,
                                 const struct catalog_stream *stream);

/* The table of timers of this stream, or NULL. If the stream is deleted, so is the table. */
struct catalog_stream *catalog_timers_table(const struct catalog *self,
                                            const struct catalog_stream *target);
/* Is it a table that is deleted and undeleted only with its stream? */
bool catalog_timers_is_bound(const struct catalog *self, const struct catalog_stream *table);
/* Why a stream of this name cannot get a table, or NULL. */
const char *catalog_timers_name_problem(const struct catalog *self, struct span namespace_,
                                        struct span target);
/* The last step of catalog_decide. `stream` is the one that the request names, or NULL. */
void catalog_timers_decide(const struct catalog *self, const struct ensure_request *request,
                           const struct catalog_stream *stream, struct ensure_decision *decision);
/* An Ensure has stored this stream: create, change or drop its table. `before` has the former
 * numbers of its settings. */
void catalog_timers_follow(struct catalog *self, struct catalog_stream *stream,
                           const uint64_t *before, const struct catalog_new *fresh);
void catalog_timers_follow_replicas(const struct catalog *self,
                                    const struct catalog_stream *target);
/* Undelete a stream, which may have a new name, and its table, which may be NULL. */
void catalog_timers_undelete(struct catalog *self, struct catalog_stream *target,
                             struct catalog_stream *table);

/* An Ensure has stored this stream, which had `old_count` partitions: add the groups of its topic
 * to new partitions. */
void catalog_topics_follow(struct catalog *self, const struct catalog_stream *stream, bool is_new,
                           uint64_t old_count, uint64_t now_us);
/* Such a group starts at its first record. Drop a start from `wanted` that the topic's group has.
 * `group` may be NULL. */
void catalog_topics_accept_start(const struct catalog *self, const struct catalog_group *group,
                                 struct spec *wanted);

/* Remove an object from the tables and free it; `drop` also calls on_change. A stream is dropped
 * together with its groups. */
void catalog_drop_stream(struct catalog *self, struct catalog_stream *stream);
void catalog_drop_group(struct catalog *self, struct catalog_group *group);
void catalog_forget_group(struct catalog *self, struct catalog_group *group);
void catalog_drop_exchange(struct catalog *self, struct catalog_exchange *exchange);
void catalog_forget_exchange(struct catalog *self, struct catalog_exchange *exchange);

/* Take over a stored specification. Fields that an older version did not know get their default. */
void catalog_restore_spec(struct spec *to, struct spec *from);

/* The time at which a command was proposed. */
struct catalog_time {
    uint64_t now_us;    /* wall clock, to show to people */
    uint64_t steady_us; /* steady clock, for durations */
};

/* Commands. Each returns 0 with its outcome, or ERR_BAD_FORMAT. */
int catalog_apply_ensure(struct catalog *self, const Railgun__CatalogCommand *command,
                         struct ensure_decision *ret_decision);
int catalog_apply_steps(struct catalog *self, struct span compressed, uint64_t now_us,
                        struct catalog_steps *ret_steps);
int catalog_apply_delete(struct catalog *self, const Railgun__CatalogDelete *message,
                         const struct catalog_time *time, struct catalog_outcome *outcome);
int catalog_apply_undelete(struct catalog *self, const Railgun__CatalogUndelete *message,
                           struct catalog_outcome *outcome);
int catalog_apply_lock(struct catalog *self, const Railgun__CatalogLock *message,
                       struct catalog_outcome *outcome);
int catalog_apply_cluster(struct catalog *self, const Railgun__ClusterCommand *message,
                          uint64_t now_us, struct catalog_outcome *outcome);
int catalog_apply_replicas(struct catalog *self, const Railgun__CatalogReplicas *message,
                           struct catalog_outcome *outcome);
int catalog_apply_mode(struct catalog *self, const Railgun__CatalogModeChange *message,
                       uint64_t now_us);
int catalog_apply_erase(struct catalog *self, const Railgun__CatalogErase *message, uint64_t now_us,
                        struct catalog_outcome *outcome);
/* All nodes have finished the erasures up to this one. Call catalog_tell_mode afterwards. */
void catalog_note_erased(struct catalog *self, uint64_t erased, uint64_t now_us);
void catalog_apply_lost_groups(struct catalog *self, const Railgun__CatalogReplicas *message,
                               struct catalog_outcome *outcome);
void catalog_apply_repair(struct catalog *self, const Railgun__CatalogReplicas *message,
                          struct catalog_outcome *outcome);
void catalog_apply_reap(struct catalog *self, const Railgun__CatalogReap *message,
                        uint64_t steady_us);
int catalog_apply_amendment(struct catalog *self, const Railgun__CatalogAmendment *message,
                            const struct catalog_time *time, struct catalog_outcome *outcome);
/* In replies.c: keep the reply to an applied command, if the command has a stamp. */
void catalog_keep_result(struct catalog *self, struct span command,
                         const struct catalog_outcome *outcome);
/* Replace the results by those of a saved state. Returns 0 or ERR_BAD_FORMAT. */
int catalog_take_results(struct catalog *self, const Railgun__CatalogState *state);
/* Apply a UserChange. Returns 0 or ERR_BAD_FORMAT. */
int catalog_change_users(struct catalog *self, struct span change);

/* Note that changes after this revision may be lost, unless earlier ones still are. */
void catalog_set_back(struct catalog *self);
bool catalog_has_lost_group_id(const struct catalog *self, uint64_t group_id);
/* Does nothing unless the catalogue has lost the group. Call catalog_tell_mode afterwards. */
void catalog_enter_group(struct catalog *self, struct catalog_stream *stream,
                         const Railgun__CatalogGroup *message);
/* Take the next log group and group ID, and the lost numbers. */
void catalog_take_numbers(struct catalog *self, const Railgun__CatalogState *state);
/* Take all that can change in a stream, except its name. Returns 0; or ERR_BAD_FORMAT, and then
 * changes nothing. */
int catalog_stream_take(struct catalog_stream *stream, const Railgun__CatalogStream *message);
/* Take the version, settings, secrets and locks. */
void catalog_group_take(struct catalog_group *group, const Railgun__CatalogGroup *message);
/* Another stream that has this name in the namespace of `stream`, or NULL. */
const struct catalog_stream *
catalog_namesake(const struct catalog *self, const struct catalog_stream *stream, const char *name);

/* The end of the stream's grace period, if it began at `from_us`. */
uint64_t catalog_grace_end_us(const struct catalog_stream *stream, uint64_t from_us);
/* Mark the stream as deleted: its name and those of its groups become free, the rest stays. */
void catalog_mark_deleted(struct catalog *self, struct catalog_stream *stream,
                          const struct catalog_time *time);
void catalog_undelete_stream(struct catalog *self, struct catalog_stream *stream);
/* Rename a deleted stream. */
void catalog_give_name(struct catalog *self, struct catalog_stream *stream, struct span name);
/* Free the name of a stream that is deleted, and the names of its groups. */
void catalog_free_names(struct catalog *self, struct catalog_stream *stream);
/* The opposite, for a stream that comes back. The names must be free. */
void catalog_take_names(struct catalog *self, struct catalog_stream *stream);

#endif
