/* catalog: frontd's copy of raftd's catalogue: the streams, groups and exchanges, with their log
 * groups and specifications. Updated by raftd's CatalogChanges messages. */
#ifndef FRONTD_CATALOG_CATALOG_H
#define FRONTD_CATALOG_CATALOG_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/hash.h"
#include "common/base/line_set.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/wire/mode.h"
#include "common/wire/rosters.h"

struct catalog;

/* Valid until the next catalog_apply, including its spans. */
struct catalog_stream {
    struct span namespace_;
    struct span name;
    struct uuid id;
    uint64_t log_group;
    uint64_t version;
    uint64_t created_us;
    struct span spec;          /* StreamSpec message bytes, without `bindings` */
    struct span message;       /* the whole CatalogStream, with that `spec` */
    struct line_set *bindings; /* NULL: there are none */
    struct span origins;       /* as in CatalogStream */
    uint64_t deleted_us;       /* 0 if not deleted */
    uint32_t home;             /* the node of its only replica, or of its first leader */
    uint32_t partitions;       /* of the Kafka topic that it may begin: see topic.h */
    bool is_replicated;        /* it has several replicas, one of which leads */
    bool is_mirror;            /* it stands for a mirror, and lists leave it out */
    /* Parts of `spec` that are needed for all streams at once: */
    bool is_timers;        /* it has `timers_of` */
    bool belongs_to_queue; /* as in gateway_state.h */
    bool claims_memory;    /* JetStream shows it with `storage: memory` */
    uint32_t replicas;
    uint64_t max_bytes;
    size_t group_count;
};

struct catalog_group {
    struct span stream; /* the name of the group's stream */
    struct span name;
    uint64_t group_id;
    uint64_t log_group;
    uint64_t version;
    uint64_t created_us;
    struct span spec;    /* GroupSpec message bytes */
    struct span message; /* the whole CatalogGroup */
};

/* An exchange of ephemeral messages that was created by Ensure. */
struct catalog_exchange {
    struct span namespace_;
    struct span name;
    uint64_t version;
    uint64_t created_us;
    struct span spec;          /* ExchangeSpec message bytes, without `bindings` */
    struct line_set *bindings; /* NULL: there are none */
};

struct users;

struct catalog *catalog_new(void);
void catalog_destroy(struct catalog **self);

/* Apply a CatalogChanges message. Returns 0, or ERR_PROTOCOL if it is malformed. After this error,
 * a part of it may be applied, so watch again from revision 0. */
int catalog_apply(struct catalog *self, struct span changes);

/* Called during catalog_apply when a stream comes or goes. One that changes goes and comes. */
typedef void catalog_stream_fn(void *ud, const struct catalog_stream *stream, bool has_come);
/* There is only one listener; NULL: none. */
void catalog_listen(struct catalog *self, catalog_stream_fn *on_stream, void *ud);

/* What has happened to a stream or a group. The first catalogue creates all that it has. */
struct catalog_event {
    enum catalog_action { CATALOG_CREATED, CATALOG_UPDATED, CATALOG_DELETED } action;
    const struct catalog_stream *stream;
    const struct catalog_group *group; /* NULL: it is about the stream */
    struct span old_spec;              /* of an updated group */
    bool is_with_stream;               /* the group is deleted because its stream is */
};
/* Like catalog_listen. The catalogue is in the middle of a change during the call. */
typedef void catalog_event_fn(void *ud, const struct catalog_event *event);
void catalog_follow(struct catalog *self, catalog_event_fn *on_event, void *ud);

/* raftd has answered the watch. The catalogue is complete when it reaches this revision. */
void catalog_watched(struct catalog *self, uint64_t revision);
/* The session to raftd is over: a snapshot that was arriving will start again. */
void catalog_unwatched(struct catalog *self);
/* Forget the revision, so that the next watch sends everything. Entries stay until then. */
void catalog_distrust(struct catalog *self);

/* Was a whole catalogue ever received? */
bool catalog_is_known(const struct catalog *self);
/* All changes up to this revision are applied. */
uint64_t catalog_revision(const struct catalog *self);

const struct cluster_mode *catalog_mode(const struct catalog *self);

/* Has the cluster reached this level? False until the catalogue has arrived. */
static inline bool catalog_has_level(const struct catalog *self, uint32_t level)
{
    return catalog_mode(self)->level >= level;
}

/* Is the cluster known to be below the lowest level at which this version serves clients? Then
 * frontd serves only what the `cluster` commands need. */
static inline bool catalog_has_old_level(const struct catalog *self)
{
    return !catalog_has_level(self, CLUSTER_LEVEL_SIX) && catalog_is_known(self);
}
#define OLD_LEVEL_REFUSAL                                                                          \
    "old_level: the data is below level 6. Run `adminctl cluster upgrade`, or upgrade a "          \
    "majority of the nodes"
/* Follows the name of a feature that is refused below level 7. */
#define NEEDS_UPGRADE                                                                              \
    "needs level 7. When all nodes have this version, run `adminctl cluster upgrade`"

const struct rosters *catalog_rosters(const struct catalog *self);

/* The users of the cluster; never NULL. */
const struct users *catalog_users(const struct catalog *self);
/* Increases whenever the users change. */
uint64_t catalog_users_serial(const struct catalog *self);
/* Increases whenever a stream comes, changes or goes. */
uint64_t catalog_streams_serial(const struct catalog *self);
/* Increases whenever a group that a mirror copies comes, changes or goes. */
uint64_t catalog_copied_serial(const struct catalog *self);

size_t catalog_stream_count(const struct catalog *self);
size_t catalog_group_count(const struct catalog *self);
size_t catalog_exchange_count(const struct catalog *self);

/* The last deleted stream of that name that can still be restored, or NULL. */
const struct catalog_stream *catalog_find_deleted(const struct catalog *self,
                                                  struct span namespace_, struct span name);
/* The time until which a deleted stream can be restored. */
uint64_t catalog_undelete_until_us(const struct catalog_stream *stream);
/* Iterate over deleted streams in no order: start with *cursor = 0; NULL at the end. */
const struct catalog_stream *catalog_next_deleted(const struct catalog *self, size_t *cursor);
/* Iterate in the same way over the streams that are not deleted. */
const struct catalog_stream *catalog_walk_streams(const struct catalog *self, size_t *cursor);
/* Iterate in the same way over their groups. *ret_stream is the stream of the group. */
const struct catalog_group *catalog_walk_groups(const struct catalog *self, size_t *cursor,
                                                const struct catalog_stream **ret_stream);
/* The same, only for groups that may be a push, or a push consumer of JetStream. */
const struct catalog_group *catalog_walk_pushes(const struct catalog *self, size_t *cursor,
                                                const struct catalog_stream **ret_stream);
/* Iterate in the same way over the exchanges of all namespaces. */
const struct catalog_exchange *catalog_walk_exchanges(const struct catalog *self, size_t *cursor);

/* The functions below ignore deleted entries. They return NULL if nothing is found. */
const struct catalog_stream *catalog_find_stream(const struct catalog *self, struct span namespace_,
                                                 struct span name);
const struct catalog_stream *catalog_find_stream_id(const struct catalog *self, struct span id);
const struct catalog_stream *catalog_find_log_group(const struct catalog *self, uint64_t log_group);
/* Also true for a stream that can be undeleted. */
bool catalog_has_log_group(const struct catalog *self, uint64_t log_group);
/* `stream` may be NULL: then there is no such group. */
const struct catalog_group *catalog_find_group(const struct catalog *self,
                                               const struct catalog_stream *stream,
                                               struct span name);

const struct catalog_exchange *catalog_find_exchange(const struct catalog *self,
                                                     struct span namespace_, struct span name);

/* Returns the namespace's first stream in order of name that comes after `after` and begins with
 * `prefix`, or NULL. */
const struct catalog_stream *catalog_next_stream(struct catalog *self, struct span namespace_,
                                                 struct span after, struct span prefix);
/* Returns the namespace's first group, in order of stream and name, that comes after (after_stream,
 * after_group) and whose name begins with `prefix`, or NULL. If `only` is not empty, only the
 * stream of that name is searched. */
const struct catalog_group *catalog_next_group(struct catalog *self, struct span namespace_,
                                               struct span after_stream, struct span after_group,
                                               struct span only, struct span prefix);

/* Returns the namespace's first exchange in order of name that comes after `after` and begins with
 * `prefix`, or NULL. */
const struct catalog_exchange *catalog_next_exchange(struct catalog *self, struct span namespace_,
                                                     struct span after, struct span prefix);

#endif
