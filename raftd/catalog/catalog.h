/* catalog: the cluster's metadata as a deterministic state machine: streams, consumer groups,
 * exchanges, users, and the node's identity. In memory; objects are found by name and by ID.
 * Only catalog_apply changes it (and catalog_restore_* before the first apply), so the same
 * commands give the same state on every replica and after every start. IDs are counters in the
 * state and are never reused. @thread loop */
#ifndef RAFTD_CATALOG_CATALOG_H
#define RAFTD_CATALOG_CATALOG_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/cluster.h"
#include "common/wire/mode.h"
#include "raftd/catalog/items.h"
#include "raftd/spec/ensure.h"

enum {
    CATALOG_LOG_GROUP_FIRST = 1024, /* smaller numbers are for raftd itself and future use */
    CATALOG_GROUP_ID_FIRST = 1,
    CATALOG_STREAMS_MAX = 100000,
    CATALOG_GROUPS_MAX = 100000,
    CATALOG_EXCHANGES_MAX = 10000,
    CATALOG_DELETED_QUEUES = 500, /* in a namespace; beyond that, new queues displace them */
};

struct catalog;
struct users;

/* What happened to an object. A removed object is still complete during the call. */
enum catalog_change_kind {
    CATALOG_STREAM_PUT,
    /* the stream is kept with its groups and data until its grace period ends */
    CATALOG_STREAM_DELETED,
    CATALOG_STREAM_UNDELETED,
    CATALOG_STREAM_RENAMING, /* it still has its old name */
    CATALOG_STREAM_GONE,
    CATALOG_GROUP_PUT,
    CATALOG_GROUP_GONE,
    CATALOG_EXCHANGE_PUT,
    CATALOG_EXCHANGE_GONE,
    CATALOG_BINDINGS_CHANGED, /* some lines of the long bindings of the stream or the exchange */
    CATALOG_NODES_CHANGED,    /* see catalog_nodes */
    CATALOG_USERS_CHANGED,    /* see catalog_users */
    CATALOG_MODE_CHANGED,     /* see catalog_mode */
    CATALOG_ROSTER_CHANGED,
};
struct catalog_change {
    enum catalog_change_kind kind;
    const struct catalog_stream *stream;
    const struct catalog_group *group;
    const struct catalog_exchange *exchange;
    struct span user_change; /* a UserChange; empty: all users and quotas were replaced */
    struct span roster;      /* a CatalogRoster */
    struct span bindings;    /* a BindingChange */
};
typedef void catalog_change_fn(void *ud, const struct catalog_change *change);

/* catalog_apply calls `on_change` for each object that it changes. May be NULL. */
struct catalog *catalog_new(catalog_change_fn *on_change, void *ud);
void catalog_destroy(struct catalog **self);

/* --- reading --- */
uint64_t
catalog_revision(const struct catalog *self);      /* index of the last applied command; 0: none */
uint64_t catalog_node(const struct catalog *self); /* returns 0 before the bootstrap command */
const struct uuid *catalog_cluster(const struct catalog *self);
size_t catalog_stream_count(const struct catalog *self);  /* does not count deleted streams */
size_t catalog_deleted_count(const struct catalog *self); /* counts streams in their grace period */
size_t catalog_group_count(const struct catalog *self);
size_t catalog_exchange_count(const struct catalog *self);
const struct catalog_stream *catalog_find_stream(const struct catalog *self, struct span key);
/* Also finds deleted streams. */
const struct catalog_stream *catalog_find_log_group(const struct catalog *self, uint64_t log_group);
const struct catalog_group *catalog_find_group(const struct catalog *self, struct span key);
const struct catalog_exchange *catalog_find_exchange(const struct catalog *self, struct span key);
/* Why there is no stream of this name: ERR_STREAM_DELETED if one is in its grace period, else
 * ERR_NOT_FOUND. */
int catalog_missing(const struct catalog *self, struct span namespace_, struct span name);
/* Find deleted streams whose grace period is over: writes at most `max` of their log groups, and
 * returns how many. *ret_next_us: when more are due; UINT64_MAX: never. Times are of the steady
 * clock (common/store/steady.h). */
size_t catalog_reapable(const struct catalog *self, uint64_t steady_us, uint64_t *log_groups,
                        size_t max, uint64_t *ret_next_us);
/* Returns the lowest deletion time of all streams in their grace period, by the steady clock; 0:
 * there are none. A clock that continues from this time ends no grace period early. */
uint64_t catalog_first_deleted_us(const struct catalog *self);
/* Iterate, including deleted streams and their groups: start with *cursor = 0; returns NULL at the
 * end. Apply no command before the end. */
const struct catalog_stream *catalog_next_stream(const struct catalog *self, size_t *cursor);
const struct catalog_group *catalog_next_group(const struct catalog *self, size_t *cursor);
const struct catalog_exchange *catalog_next_exchange(const struct catalog *self, size_t *cursor);

/* Returns the nodes and join tokens, or NULL if the cluster was never opened to a second node. */
const struct cluster_table *catalog_nodes(const struct catalog *self);
/* Returns the token with this id, or NULL if there is none, or it has expired. */
const struct cluster_token *catalog_find_token(const struct catalog *self, uint64_t id,
                                               uint64_t now_us);
const struct cluster_node *catalog_find_key(const struct catalog *self,
                                            const uint8_t key[CLUSTER_KEY_SIZE]);
/* Would a stream lose its records, or the majority of its replicas, without this node? If so,
 * append the reason, with the names of some of these streams, for people. */
bool catalog_needs_node(const struct catalog *self, uint32_t node, struct buf *reason);

const struct cluster_mode *catalog_mode(const struct catalog *self);
uint32_t catalog_level(const struct catalog *self);
bool catalog_is_on_hold(const struct catalog *self);

/* Never returns NULL. */
const struct users *catalog_users(const struct catalog *self);

/* The version and the settings of the object that an Ensure names; 0 and NULL: there is none. */
uint64_t catalog_stored(const struct catalog *self, struct span namespace_,
                        const Railgun__Ensure *ensure, const struct spec **ret_spec);

/* What this request would do now, if deleted streams made room for it. The caller releases the
 * decision. */
void catalog_decide(const struct catalog *self, const struct ensure_request *request,
                    struct ensure_decision *ret_decision);

/* Check the dead-letter stream of a group: may change the decision to BAD_CONFIG or QUOTA. Call it
 * after catalog_decide if the request has an ID for such a stream. */
void catalog_dead_decide(const struct catalog *self, const struct ensure_request *request,
                         struct ensure_decision *decision);
/* Has the group, which this decision creates or changes, a dead-letter stream? */
bool catalog_dead_is_named(const struct ensure_decision *decision);
/* May this request give a table of timers to a stream that exists? */
bool catalog_timers_may_create(const struct catalog *self, const struct ensure_request *request,
                               bool *ret_has_one_replica);

/* Find the streams whose records an erasure may choose by key: its stream, and that stream's table
 * of timers. Returns their number. */
size_t catalog_erasure_targets(const struct catalog *self, const Railgun__CatalogErase *message,
                               uint64_t ret_log_groups[2]);

/* --- changing --- */

enum catalog_command {
    CATALOG_BOOTSTRAP,
    CATALOG_ENSURE,
    CATALOG_DELETE,
    CATALOG_UNDELETE,
    CATALOG_REAP,
    CATALOG_LOCK,
    CATALOG_LOST,
    CATALOG_CLUSTER,
    CATALOG_ACCESS,
    CATALOG_REPLICAS,
    CATALOG_MODE,
    CATALOG_ROSTER,
    CATALOG_STEPS,
    CATALOG_AMENDMENT,
    CATALOG_ERASE,
    CATALOG_ANSWER,  /* it only keeps a result */
    CATALOG_NOTHING, /* the empty command */
};

/* The decisions about the commands of a CatalogSteps. */
struct catalog_steps {
    struct catalog_step {
        struct ensure_decision decision;
        uint64_t version_before; /* 0: the object did not exist */
    } * items;
    size_t count;
};
/* What an encoded CatalogSteps would do now. Each command sees the changes of the earlier ones; an
 * empty one counts as refused. Afterwards the catalogue is as before. Returns 0 (release the steps)
 * or ERR_BAD_FORMAT. */
int catalog_try_steps(struct catalog *self, struct span message, struct catalog_steps *ret_steps);
/* Append a CatalogSteps as the field `steps` of a command has it: compressed, because the commands
 * repeat names and nodes. Returns 0 or ERR_TOO_LARGE. */
int catalog_steps_compress(struct span message, struct buf *out);
bool catalog_steps_are_refused(const struct catalog_steps *self);
void catalog_steps_release(struct catalog_steps *self);

/* A choice of deleted streams that end early, oldest deletion first. */
struct catalog_room {
    bool (*may_end)(void *ud, const struct catalog_stream *stream);
    void *ud;
    struct hash64 *chosen; /* gets the streams by log group */
    /* for a command: a hash of the names that it ensures. It is set before may_end is called */
    uint64_t subject;
};
/* Choose the streams that are in the way of an encoded CatalogCommand with `ensure` or `steps`.
 * Chooses none unless that is enough for the command to succeed. */
void catalog_choose_for_command(const struct catalog *self, struct span command,
                                struct catalog_room *room);
/* Choose the deleted queues whose places these new queues take. */
void catalog_choose_for_queues(const struct catalog *self, const uint64_t *log_groups, size_t count,
                               struct catalog_room *room);

struct catalog_outcome {
    enum catalog_command command;
    /* why the command was refused and changed nothing; not used for ensures, see `ensure` */
    int error;
    const char *detail;            /* more about the error; never freed; may be NULL */
    struct ensure_decision ensure; /* the decision about an ensure */
    struct catalog_steps steps;    /* the decisions about several */
    struct uuid stream_id;         /* the stream that was deleted or undeleted */
    uint64_t due_us;               /* deletes: end of the grace period; 0: the stream is removed */
    enum spec_kind kind;           /* locks: the kind of the object */
    uint64_t locked;               /* locks: the fields, as in lock_paths */
    uint32_t node;                 /* CATALOG_CLUSTER: the number of the changed node */
    bool begins_grace;             /* deletes and amendments: a grace period has begun */
    bool is_join;                  /* CATALOG_CLUSTER: a node asked to join */
    bool is_unchanged;             /* steps and modes: no command was applied */
    struct span answer;            /* CatalogCommand.answer; borrowed from the command */
};
void catalog_outcome_release(struct catalog_outcome *self);

/* May logds have this stream, although the catalogue lacks it, because it has lost changes? */
bool catalog_has_lost_stream(const struct catalog *self, uint64_t log_group);
/* The log group that the next stream gets. */
uint64_t catalog_next_log_group(const struct catalog *self);
uint64_t catalog_next_group_id(const struct catalog *self);
/* Has this catalogue assigned these numbers? If not, its data are from an older copy. */
bool catalog_gave_out(const struct catalog *self, const Railgun__CatalogNumbers *numbers);
/* Streams and groups up to these numbers may exist in logd although the catalogue lacks them. */
Railgun__CatalogNumbers catalog_lost(const struct catalog *self);

/* Apply the encoded CatalogCommand with this index, which must be the next one. Returns 0 with its
 * outcome (release it), or ERR_BAD_FORMAT: this version does not know the command; then the state
 * is unchanged, and the log must not be used further. */
int catalog_apply(struct catalog *self, uint64_t index, struct span command,
                  struct catalog_outcome *ret_outcome);

/* Convert paths to a set of fields; "dedup" covers all fields in it. Returns 0, or ERR_BAD_REQUEST
 * with the first unknown path. */
int lock_read(enum spec_kind kind, char *const *paths, size_t count, uint64_t *ret_mask,
              const char **ret_unknown);
/* Convert a set of fields to paths, which are never freed. Returns their number. */
size_t lock_paths(enum spec_kind kind, uint64_t mask, char *ret_paths[SPEC_FIELDS_MAX]);

/* Load a saved state before anything is applied: streams, then their groups, and the state last.
 * Each function takes an encoded message. Returns 0 or ERR_BAD_FORMAT (then discard the catalogue).
 * Does not call on_change. */
int catalog_restore_stream(struct catalog *self, struct span message);
int catalog_restore_group(struct catalog *self, struct span message);
int catalog_restore_exchange(struct catalog *self, struct span message);
int catalog_restore_roster(struct catalog *self, struct span message);
int catalog_restore_state(struct catalog *self, struct span message);
/* Append the CatalogState to save. */
void catalog_pack_state(const struct catalog *self, struct buf *out);
/* The state has no users: they are saved as fields of CatalogChanges. Restore these in
 * their order, before the state. */
int catalog_restore_users(struct catalog *self, struct span changes);

/* Pack all objects, streams before their groups: `put` gets the fields of a CatalogChanges. */
typedef void catalog_pack_fn(void *ud, uint32_t field, struct span object);
void catalog_pack_all(const struct catalog *self, catalog_pack_fn *put, void *ud);

/* --- following another node --- */

/* Give the catalogue this identity without a bootstrap command, so that it can take snapshots. Call
 * it before or after restoring a saved state of the same cluster and node. */
void catalog_become_follower(struct catalog *self, const struct uuid *cluster, uint64_t node);
/* Replace all objects and the revision by a CatalogChanges that has a whole catalogue. After
 * ERR_BAD_FORMAT, the catalogue may be incomplete. */
int catalog_follow(struct catalog *self, struct span snapshot);

/* Append a CatalogCopy. `base` says where the log continues after the copy; catalog_take_copy
 * returns it again. */
void catalog_write_copy(const struct catalog *self, struct span base, struct buf *out);
/* Load a copy. It replaces everything except the number of this node. Later commands are applied on
 * top of the copy. Calls on_change. After ERR_BAD_FORMAT, the catalogue may be incomplete, and
 * needs another copy. */
int catalog_take_copy(struct catalog *self, struct span copy, struct span *ret_base);
/* The revision of a copy. */
uint64_t catalog_copy_revision(struct span copy);

/* What an Ensure that gives a Kafka topic more partitions would add to them. */
struct catalog_growth {
    uint64_t groups;
    bool has_push;
    bool is_too_much; /* for the cluster, or for the namespace's quota */
};
struct catalog_growth catalog_topics_growth(const struct catalog *self,
                                            const struct ensure_request *request);

#endif
