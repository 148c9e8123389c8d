/* coordinator: the members of Kafka's classic consumer groups in one namespace, in memory. Members
 * join, the oldest one computes the assignments, and all fetch theirs with a sync. Metadata and
 * assignments are opaque. No I/O and no clock. Results are Kafka's error codes; 0 is success. */
#ifndef FRONTD_KAFKA_GROUPS_COORDINATOR_H
#define FRONTD_KAFKA_GROUPS_COORDINATOR_H

#include "common/base/buf.h"
#include "common/base/list.h"

enum {
    COORDINATOR_BYTES_MAX = 32 << 20, /* of all groups together */
    COORDINATOR_MEMBERS_MAX = 1000,   /* of one group */
    COORDINATOR_PROTOCOLS_MAX = 16,   /* of one member */
    COORDINATOR_ID_SIZE = 104,
    COORDINATOR_SESSION_MIN_MS = 1000,
    COORDINATOR_TIMEOUT_MAX_MS = 30 * 60 * 1000,
    COORDINATOR_GATHER_MS = 300, /* a new group waits so long for a further member */
};

struct kafka_group;
struct kafka_member;
struct topic_finder;

/* What the first protocols of a member's group_join hold if its group is incremental. Those of a
 * classic member follow. */
enum {
    JOIN_TOPICS, /* its assignor, or ""; the topics that exist: a classic subscription */
    JOIN_SIZES,  /* its rack; for each of these topics the UUID, and the partitions as an I32 */
    JOIN_WANTED, /* its pattern; the array of topic names, as it has sent it */
    JOIN_PARTS,
};

/* A join or sync that waits. `done` is called once, maybe at once; it must not call the
 * coordinator. `member` is NULL after an error, and otherwise valid during the call. */
struct group_waiter {
    void (*done)(struct group_waiter *self, int error, const struct kafka_member *member);
    struct kafka_member *member; /* set by the coordinator while it waits */
    /* Set for a join: the member is the leader, but must not be told, because the assignments
     * stay. */
    bool hides_leader;
    const char *new_id;                /* with MEMBER_ID_REQUIRED; valid during the call */
    const struct topic_finder *topics; /* for a join to an incremental group (mixed.h) */
};

struct named_bytes {
    struct span name;
    struct span bytes;
};

/* Who sends a request. */
struct group_caller {
    struct span group;
    struct span member;   /* empty: it has no ID yet */
    struct span instance; /* group.instance.id; empty: not a static member */
    int64_t generation;
};

struct group_join {
    struct span instance;
    struct span client;
    struct span host;
    struct span type; /* "consumer" */
    int64_t session_ms;
    int64_t rebalance_ms;
    int32_t empty_generation; /* that of the group, if it has no members */
    /* A new member first gets only its ID, and joins again with it. So a client that gives up its
     * first join leaves no member behind, for which the others would wait. */
    bool takes_id_first;
    size_t protocol_count;
    struct named_bytes protocols[JOIN_PARTS + COORDINATOR_PROTOCOLS_MAX]; /* with their metadata */
};

/* Others may read the next two structs. */
struct kafka_member {
    struct list link;
    struct kafka_group *group;
    char id[COORDINATOR_ID_SIZE];
    struct group_join join; /* its last one; the spans point into `copy` */
    struct buf copy;
    struct buf assignment;
    struct group_waiter *waiter;
    uint64_t expires_ms; /* unless it waits */
    bool knows_id;
    /* These two belong to the consumer protocol. In a group that has become classic, the epoch is
     * the member's generation until the rebalance ends. */
    int32_t epoch;
    int32_t previous_epoch;
    /* also of that protocol, but not stored; see incremental.h */
    bool knows_epoch;
    bool is_confirmed;        /* it has named exactly its assignment */
    uint64_t revoke_until_ms; /* 0: it need not give up anything */
    uint64_t revision;        /* of streams and users when its topics were looked up; 0: never */
    size_t load;              /* its targets, while they are chosen */
};

/* What the members of a group have last read or committed for a partition. See offsets.c. */
struct group_position {
    uint64_t identity; /* of the stream; 0: none yet */
    uint64_t floor;
    uint64_t settled; /* the floor without removed records, when they read it */
    uint64_t key;
    int32_t generation; /* of the group when this was last used; not stored */
    int32_t epoch;      /* of the stream in which they have read */
    int32_t paused_in;  /* the last generation in which it was paused; 0: none. Not stored */
};
#define POSITION_UNKNOWN ((uint64_t) 1 << 63) /* this floor and higher ones are no offsets */

/* These numbers are stored. */
enum group_state { GROUP_PREPARING, GROUP_COMPLETING, GROUP_STABLE };

/* A group is here while it has members. See empty.h for the others. */
struct kafka_group {
    struct coordinator *coordinator;
    struct buf name;
    struct buf protocol;
    enum group_state state;
    bool is_incremental; /* it uses the consumer protocol */
    int32_t generation;
    struct list members; /* the oldest first: the leader */
    size_t member_count;
    struct hash64 *positions; /* by the hash of the stream's name */
    uint64_t gather_until_ms;
    uint64_t deadline_ms; /* of a state other than stable */
    struct share *shares; /* in order; NULL: not computed. Outdated while it is PREPARING */
    size_t share_count;
    size_t share_capacity;
    uint64_t withheld;        /* see closed.h */
    uint64_t closed_revision; /* when that was last checked; not stored */
};

struct coordinator *coordinator_new(void);
/* Those who wait get NOT_COORDINATOR. */
void coordinator_destroy(struct coordinator **self);

/* The next generation of each group will be higher than this one. */
void coordinator_skip_generations(struct coordinator *self, int32_t generation);

/* who->instance is used, and join->instance ignored. */
void coordinator_join(struct coordinator *self, const struct group_caller *who,
                      const struct group_join *join, struct group_waiter *waiter, uint64_t now_ms);
/* `assignments` are named by member IDs. Only those of the leader count. */
void coordinator_sync(struct coordinator *self, const struct group_caller *who,
                      const struct named_bytes *assignments, size_t count,
                      struct group_waiter *waiter, uint64_t now_ms);
int coordinator_heartbeat(struct coordinator *self, const struct group_caller *who,
                          uint64_t now_ms);
/* A static member may be named by its instance alone. */
int coordinator_leave(struct coordinator *self, const struct group_caller *who, uint64_t now_ms);
/* May the caller commit offsets? Without members, anybody may who names no generation. With
 * the consumer protocol, incremental_check decides. */
int coordinator_check_commit(struct coordinator *self, const struct group_caller *who,
                             uint64_t now_ms);
/* A new one has only its key. NULL if the group has no members, or if there is no room. */
struct group_position *coordinator_position(struct coordinator *self, struct span group,
                                            struct span stream);
/* The client of a waiter is gone. `done` is not called. */
void coordinator_cancel(struct group_waiter *waiter, uint64_t now_ms);
/* Forget the group: its members must join again. Those who wait get NOT_COORDINATOR. */
void coordinator_drop(struct coordinator *self, struct span group);
/* Apply the timeouts; call it several times a second. Returns false if nothing is left. */
bool coordinator_tick(struct coordinator *self, uint64_t now_ms);

const struct kafka_group *coordinator_find(const struct coordinator *self, struct span group);
/* Start with *cursor = 0; NULL at the end. */
const struct kafka_group *coordinator_walk(const struct coordinator *self, size_t *cursor);
const struct kafka_member *coordinator_leader(const struct kafka_group *group);
/* Does the member use the classic protocol, in a group of either kind? */
bool coordinator_is_classic(const struct kafka_member *member);
/* The generation and the protocol that a classic member is told. */
int32_t coordinator_generation(const struct kafka_member *member);
struct span coordinator_protocol(const struct kafka_member *member);
/* The member's metadata for the protocol of its group. */
struct span coordinator_metadata(const struct kafka_member *member);

#endif
