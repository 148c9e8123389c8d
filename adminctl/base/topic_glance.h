/* topic_glance: what a list says about a whole Kafka topic. It needs no leader. */
#ifndef ADMINCTL_BASE_TOPIC_GLANCE_H
#define ADMINCTL_BASE_TOPIC_GLANCE_H

#include "common/gateways/kafka_topic.h"

#include "adminctl/base/ctl.h"

struct topic_glance {
    uint32_t leaderless; /* so many partitions */
    uint32_t first_leaderless;
    bool is_leaderless[KAFKA_PARTITIONS_MAX];
};

/* Prints nothing. After an error, all is zero. */
struct topic_glance topic_glance(struct ctl *ctl, const char *topic);

#endif
