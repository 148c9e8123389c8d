/* needs: the rights that Kafka's requests need. A handler checks the client's request here, and may
 * then take its steps with kafka_ask_as_server. */
#ifndef FRONTD_KAFKA_CORE_NEEDS_H
#define FRONTD_KAFKA_CORE_NEEDS_H

#include "frontd/kafka/core/call.h"

enum kafka_need {
    /* for the stream of a partition */
    NEED_WRITE,
    NEED_READ,
    NEED_SEARCH,
    NEED_CREATE,
    NEED_GROW,
    NEED_CONFIGURE, /* also for the cluster */
    NEED_SHORTEN,   /* a setting that removes records */
    NEED_DELETE,    /* also for a group */
    NEED_ABORT,
    NEED_SEE,          /* also for the cluster */
    NEED_SEE_SETTINGS, /* also for the cluster */
    NEED_SEE_PRODUCERS,
    /* for a group */
    NEED_CONSUME,
    NEED_CONSUME_ALL, /* with "#", ACLs must also allow all topics */
    NEED_SEEK,
    NEED_CONFIGURE_GROUP,
    NEED_SEE_GROUP,
    NEED_SEE_GROUP_SETTINGS,
    /* for the cluster */
    NEED_ELECT,
    NEED_PRODUCER_ID,
    /* ACLs for the cluster, which stand in for the rights to single topics, groups and IDs */
    NEED_ALTER_ALL,
    NEED_LIST_ALL,
    /* for a transactional ID */
    NEED_TRANSACT,
    NEED_SEE_TXN,
};

/* Of each pair, only the second function writes a refusal to the audit log. All names are native
 * ones. The name "#" is the cluster, or with a group, all streams. */
bool kafka_may(const struct kafka_call *call, enum kafka_need need, struct span name);
bool kafka_allows(const struct kafka_call *call, enum kafka_need need, struct span name);

bool kafka_may_in(const struct kafka_call *call, enum kafka_need need, struct span stream,
                  struct span group);
bool kafka_allows_in(const struct kafka_call *call, enum kafka_need need, struct span stream,
                     struct span group);

/* For a partition that need not exist. `topic` is a valid name, as the client wrote it. */
bool kafka_may_topic(const struct kafka_call *call, enum kafka_need need, struct span topic,
                     int64_t partition);
bool kafka_allows_topic(const struct kafka_call *call, enum kafka_need need, struct span topic,
                        int64_t partition);

/* Could the user have this right for the group in some stream? That is enough to join it, and for
 * requests that then check each partition. */
bool kafka_may_group(struct kafka_call *call, enum kafka_need need, struct span group);
bool kafka_allows_group(struct kafka_call *call, enum kafka_need need, struct span group);
/* The same, but not by a rule that names only some streams and no group. Only this gives a right to
 * what belongs to no stream: the group's name, members and settings. */
bool kafka_may_by_name(struct kafka_call *call, enum kafka_need need, struct span group);
struct group_set;
/* The native groups of this name in the client's namespace. */
const struct group_set *kafka_group_set(const struct kafka_call *call, struct span group);
/* The first index from `from` on whose group the user has this right to; else groups->count. */
size_t kafka_next_allowed(const struct kafka_call *call, enum kafka_need need,
                          const struct group_set *groups, size_t from);
/* Has the user this right in a stream that has the group? */
bool kafka_may_where_used(const struct kafka_call *call, enum kafka_need need, struct span group);

/* Alter on the cluster gives this right, unless a rule denies it or an ACL denies All. */
bool kafka_may_by_cluster(const struct kafka_call *call, enum kafka_need need, struct span stream);
/* Like kafka_allows for the cluster. Returns the error for the client. */
enum kafka_error kafka_check_cluster(const struct kafka_call *call, enum kafka_need need);
/* A bit for each of Kafka's operations that the client may do with the cluster. */
int64_t kafka_cluster_operations(const struct kafka_call *call);

#endif
