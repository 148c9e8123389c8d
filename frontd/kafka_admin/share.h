/* share: Kafka's share groups. Native groups have all their state (common/gateways/kafka_share.h).
 *
 *   share_members.c   heartbeats, which give each member all partitions of its topics
 *   share_native.c    creates the native groups, and gives them the group's settings
 *   share_starts.c    remembers since when a native group should exist
 *   share_session.c   a connection's consumers of these groups
 *   share_fetch.c     ShareFetch and ShareAcknowledge
 *   share_pull.c      gathers the records of a ShareFetch
 *   share_offsets.c   shows, moves and deletes start offsets */
#ifndef FRONTD_KAFKA_ADMIN_SHARE_H
#define FRONTD_KAFKA_ADMIN_SHARE_H

#include "frontd/kafka_admin/private.h"

static inline bool share_has_level(const struct kafka_call *call)
{
    return catalog_mode(call->frontd->catalog)->level >= CLUSTER_LEVEL_FIVE;
}

/* --- share_members.c --- */

/* The members of one namespace's share groups. */
struct share_members;

struct share_members *share_members_new(void);
void share_members_destroy(struct share_members **self);
/* Remove silent members. Returns false if nothing is left. */
bool share_members_tick(struct share_members *self, uint64_t now_ms);
uint64_t share_members_count(const struct share_members *self);
/* Walk over the names of the groups that have members, as with hash_next. */
const struct buf *share_members_walk(const struct share_members *self, size_t *cursor);
/* Like admin_coordinator. */
struct share_members *admin_share_members(const struct kafka_call *call);

bool share_has_members(const struct kafka_call *call, struct span name);

/* --- share_native.c --- */

/* A share group in one stream. The spans must last as long as the call. */
struct share_native {
    struct span name;
    struct span group; /* the native name */
    struct uuid stream;
    int error; /* ERR_... */
    struct span problem;
    uint64_t asked_us; /* set by share_native_ensure */
    uint64_t since_ms; /* of the search for its first record */
};

bool share_is_native(const struct catalog_group *group);
/* Is there a share group of this name, with members or with native groups? */
bool share_exists(const struct kafka_call *call, struct span name, struct span native);
/* Set *error, now or before the next step, unless a share group can have this name. */
void share_check_type(struct kafka_call *call, struct span name, struct span native, int *error);
/* Does a consumer hold or await records in the group that this DescribeOk is about? */
bool share_is_at_work(struct span describe_ok);
/* The message for an error of a whole group; mostly null. */
struct span share_problem(int error);
/* Ask for what is needed so that the native group exists, and has the present settings. The caller
 * has checked the user's right to use the group. Go on with kafka_then. */
void share_native_ensure(struct kafka_call *call, struct share_native *self);

/* --- share_starts.c --- */

/* The table of this gateway. Its values can be given to mem_free. */
struct hash64 *admin_share_starts(const struct kafka_call *call);
/* The group could not be created for a worker. */
void share_start_note(struct hash64 *starts, const struct share_native *native);
/* When that first happened; 0: never. */
uint64_t share_start_us(const struct hash64 *starts, const struct share_native *native);
void share_start_forget(struct hash64 *starts, const struct share_native *native);
/* Forget the groups that no worker has asked for in a day. */
void share_starts_expire(struct hash64 *starts);

/* --- the handlers --- */

kafka_step_fn share_heartbeat, share_describe, share_fetch, share_acknowledge;
kafka_step_fn share_describe_offsets, share_alter_offsets, share_delete_offsets;

#endif
