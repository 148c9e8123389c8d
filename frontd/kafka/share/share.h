/* share: Kafka's share groups. Native groups have all their state (common/gateways/kafka_share.h).
 * Their members and settings are in frontd/kafka/groups.
 *
 *   share_native.c    creates the native groups, and gives them the group's settings
 *   share_starts.c    remembers since when a native group should exist
 *   share_session.c   a connection's consumers of these groups
 *   share_fetch.c     ShareFetch and ShareAcknowledge
 *   share_pull.c      gathers the records of a ShareFetch
 *   share_offsets.c   shows, moves and deletes start offsets */
#ifndef FRONTD_KAFKA_SHARE_SHARE_H
#define FRONTD_KAFKA_SHARE_SHARE_H

#include "frontd/kafka/groups/groups.h"
#include "frontd/kafka/groups/share_members.h"
#include "frontd/kafka/groups/share_type.h"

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

/* Ask for what is needed so that the native group exists, and has the present settings. The caller
 * has checked the user's right to use the group. Go on with kafka_then. */
void share_native_ensure(struct kafka_call *call, struct share_native *self);

/* --- share_starts.c: `starts` is kafka_rooms.share_starts --- */

/* The group could not be created for a worker. */
void share_start_note(struct hash64 *starts, const struct share_native *native);
/* When that first happened; 0: never. */
uint64_t share_start_us(const struct hash64 *starts, const struct share_native *native);
void share_start_forget(struct hash64 *starts, const struct share_native *native);
/* Forget the groups that no worker has asked for in a day. */
void share_starts_expire(struct hash64 *starts);

/* --- the handlers --- */

kafka_step_fn share_fetch, share_acknowledge;
kafka_step_fn share_describe_offsets, share_alter_offsets, share_delete_offsets;

#endif
