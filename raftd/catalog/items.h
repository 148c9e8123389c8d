/* catalog_items: the objects of the catalogue, as structs and as messages for other daemons and for
 * Berkeley DB. */
#ifndef RAFTD_CATALOG_ITEMS_H
#define RAFTD_CATALOG_ITEMS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/list.h"
#include "common/base/name.h"
#include "common/base/span.h"
#include "common/base/uuid.h"
#include "common/wire/catalog.pb-c.h"
#include "raftd/spec/spec.h"

enum { CATALOG_REPLICAS_USUAL = 3, CATALOG_REPLICAS_MAX = 5, CATALOG_MEMBERS_MAX = 8 };

/* One copy of a stream. */
struct catalog_replica {
    uint32_t node;
    uint32_t incarnation;
    struct uuid disk;
};

struct catalog_replicas {
    struct catalog_replica items[CATALOG_REPLICAS_MAX];
    unsigned count;
};

/* The last repair of a stream, as in CatalogRepair. */
struct catalog_repair {
    uint32_t incarnation; /* 0: there was none */
    struct uuid sender_id;
    uint64_t term;
    uint64_t lost_from;
    uint64_t revision;
    uint32_t count;
    uint32_t replicas;
    bool is_pending;
    bool is_fresh;
    bool with_store;
};

/* The replicas of a stream, once they have changed. Until then, see catalog_stream.founders. */
struct catalog_placement {
    struct catalog_replicas wanted;
    struct catalog_replica members[CATALOG_MEMBERS_MAX]; /* in the group, or soon will be */
    unsigned member_count;
    uint64_t report;      /* number of the newest report about the members */
    uint32_t incarnation; /* highest one given to a replica so far */
    bool is_settled;      /* the members are the wanted ones, and all vote */
    bool is_manual;       /* an operator chose the nodes, so the stream is not balanced */
    uint64_t ended_term;  /* the leader of this term must hand over */
    struct catalog_repair repair;
};

/* What is limited for all streams together. */
enum catalog_resource {
    CATALOG_STREAMS,
    CATALOG_GROUPS,
    CATALOG_FILTER_BYTES,
    CATALOG_BINDING_BYTES,
    CATALOG_RESOURCES,
};

struct catalog_stream {
    char *key;        /* owned: "namespace/name" */
    const char *name; /* points into the key */
    struct uuid id;
    uint64_t log_group;
    uint64_t version;
    uint64_t created_us;
    uint64_t changed_at; /* a revision; 0: below level 6 */
    uint64_t deleted_us; /* 0: not deleted */
    uint64_t deleted_steady_us;
    struct buf former_name;           /* so that an Undelete with a new name can be repeated */
    struct buf origins;               /* as in CatalogStream */
    uint64_t erasure;                 /* the number of its newest erasure; 0: none */
    uint64_t locked;                  /* fields that an Ensure does not change, one bit each */
    struct catalog_replicas founders; /* empty: the stream began with one replica, on node 1 */
    bool grows; /* its one founder is not the user's choice: it gets more replicas when it can */
    bool is_lowered; /* a user has taken replicas away, so `replicas: 1` means one */
    struct catalog_placement *placement; /* owned; NULL: its replicas are `founders` */
    struct spec spec;
    struct list groups; /* list of catalog_group.link */
    size_t group_count;
    uint64_t snapshot; /* in a follower: the last snapshot that contained the stream */
    /* Only index.c changes these: */
    uint64_t uses[CATALOG_RESOURCES]; /* with its groups */
    struct namespace_usage *counted_in;
    struct deleted_stream *as_deleted; /* NULL: it is not deleted */
};

struct catalog_group {
    struct list link;
    struct catalog_stream *stream;
    char *key;        /* owned: "namespace/stream/group" */
    const char *name; /* points into the key */
    uint64_t id;
    uint64_t version;
    uint64_t created_us;
    uint64_t locked; /* locked fields, one bit each */
    struct spec spec;
    uint64_t snapshot; /* in a follower: the last snapshot that contained the group */
    /* Only index.c changes these: */
    bool is_counted;
    uint64_t filter_bytes;
    uint64_t dlq_hash;
    struct list dlq_link;
};

struct catalog_exchange {
    char *key;        /* owned: "namespace/name" */
    const char *name; /* points into the key */
    uint64_t version;
    uint64_t created_us;
    uint64_t changed_at; /* as in a stream */
    struct spec spec;
    uint64_t snapshot;      /* in a follower: the last snapshot that contained the exchange */
    uint64_t binding_bytes; /* as index.c has counted them */
};

struct span catalog_stream_namespace(const struct catalog_stream *self); /* borrowed */

/* A list of replicas as protobuf messages, with the memory that these point to. */
struct catalog_replica_messages {
    Railgun__CatalogReplica items[CATALOG_REPLICAS_MAX];
    Railgun__CatalogReplica *pointers[CATALOG_REPLICAS_MAX];
};
void catalog_replicas_pack(struct catalog_replicas *self,
                           struct catalog_replica_messages *ret_messages);
/* Returns 0 or ERR_BAD_FORMAT. */
int catalog_replicas_from(Railgun__CatalogReplica *const *messages, size_t count,
                          struct catalog_replicas *ret_replicas);

/* Returns 0 or ERR_BAD_FORMAT. *ret_placement is owned, or NULL. */
int catalog_placement_from(const Railgun__CatalogStream *message,
                           struct catalog_placement **ret_placement);

/* The same for the last repair. `message` may be NULL. */
void catalog_repair_pack(const struct catalog_repair *self, struct buf *out);
int catalog_repair_from(const Railgun__CatalogRepair *message, struct catalog_repair *ret_repair);
/* The ID by which clients know the stream. It changes with each repair. */
const struct uuid *catalog_stream_sender(const struct catalog_stream *self);
/* How many replicas the stream gets if the cluster has enough nodes. */
unsigned catalog_stream_replicas_due(const struct catalog_stream *self);

/* NAME-NUMBER, for a lost object whose name another one has by now. */
void catalog_numbered_name(const char *name, uint64_t number, char ret_name[NAME_SIZE_MAX + 1]);

/* Create an object with only key and name set. */
struct catalog_stream *catalog_stream_new(struct span namespace_, struct span name);
/* Changes its key and those of its groups, so none of them may be in a table by name. */
void catalog_stream_rename(struct catalog_stream *self, struct span name);
struct catalog_group *catalog_group_new(struct catalog_stream *stream, struct span name);
struct catalog_exchange *catalog_exchange_new(struct span namespace_, struct span name);
void catalog_stream_destroy(struct catalog_stream **self); /* the groups must be freed before */
void catalog_group_destroy(struct catalog_group **self);   /* removes the group from its stream */
void catalog_exchange_destroy(struct catalog_exchange **self);

/* Append the object as a CatalogStream, CatalogGroup or CatalogExchange. */
void catalog_stream_pack(const struct catalog_stream *self, struct buf *out);
void catalog_group_pack(const struct catalog_group *self, struct buf *out);
void catalog_exchange_pack(const struct catalog_exchange *self, struct buf *out);
/* Append only the namespace and name of an object. */
void catalog_exchange_pack_name(const struct catalog_exchange *self, struct buf *out);

#endif
