/* brokers: the nodes that serve Kafka clients now, and where clients reach them. */
#ifndef FRONTD_KAFKA_CORE_BROKERS_H
#define FRONTD_KAFKA_CORE_BROKERS_H

#include "common/wire/view.h"

#include "frontd/kafka/core/call.h"

struct kafka_broker {
    int64_t id; /* the node's number */
    struct span host;
    int64_t port;
    bool is_self;
    bool is_out_of_reach;
    bool is_drained;
    struct span rack; /* its cluster.zone; null: it has none */
};

/* The live brokers in the order of their numbers. This one is always among them. They are freed
 * with the call. A node that is cut off from most others also lists the brokers that are out of its
 * reach: clients should turn to those. */
const struct kafka_broker *kafka_brokers(struct kafka_call *call, size_t *ret_count);
/* The same with those that are down. They are out of reach. */
const struct kafka_broker *kafka_all_brokers(struct kafka_call *call, size_t *ret_count);
/* Is the broker of this other node live? */
bool kafka_is_live(const struct frontd *frontd, uint32_t node);
bool kafka_is_in_cluster(const struct frontd *frontd);
/* Has this node of a cluster missed the stream's leader for longer than an election takes? The time
 * counts from the first call that finds none, and again after 10 s without a call. */
bool kafka_misses_leader(const struct kafka_call *call, const struct catalog_stream *stream);
/* The broker that clients should use for a stream: the node that leads it, if that is one of these;
 * else this one, or one out of reach if the leader is. Every broker serves every stream. -1: it
 * has no leader. */
int64_t kafka_leader(const struct kafka_call *call, const struct catalog_stream *stream,
                     const struct kafka_broker *brokers, size_t count);
/* The broker that admin clients should use: the first one, or one out of reach if this node is cut
 * off. Every broker serves their requests. */
int64_t kafka_controller(const struct frontd *frontd, const struct kafka_broker *brokers,
                         size_t count);
/* The cluster's ID as text; freed with the call. */
struct span kafka_cluster_id(struct kafka_call *call);

/* The ClusterNodes of the newest table. */
struct view_list kafka_nodes(const struct frontd *frontd);

#endif
