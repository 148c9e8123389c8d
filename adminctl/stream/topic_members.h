/* topic_members: finds the streams that `stream delete` and `stream undelete` of a topic act on. */
#ifndef ADMINCTL_STREAM_TOPIC_MEMBERS_H
#define ADMINCTL_STREAM_TOPIC_MEMBERS_H

#include "common/gateways/kafka_topic.h"

#include "adminctl/base/partitions.h"
#include "adminctl/stream/topic_streams.h"

struct topic_wish {
    const struct uuid *id; /* of partition 0; may be NULL */
    bool with_deleted;
    bool is_for_good;     /* they are to be deleted so that they cannot come back */
    bool prefers_deleted; /* to a topic that has the name now */
};

/* Zeroed is empty. */
struct topic_members {
    struct topic_stream of[KAFKA_PARTITIONS_MAX]; /* a missing one has a nil ID */
    uint32_t living;
    uint32_t deleted;
    uint32_t strangers; /* living streams that only have the name of a partition */
};

/* Corrects chosen->count. It is at most 1 if the wish names no one topic: the server will say why.
 * Returns 0, or an exit code after printing the error. */
int topic_members_find(struct topic_members *self, struct ctl *ctl, struct topic_wish wish,
                       struct partitions *chosen);

#endif
