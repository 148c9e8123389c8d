/* handover: another replica begins to lead a stream, without a failover: consumers get nothing
 * twice, and publishers notice a pause of some milliseconds. That happens
 *
 * - when this node is drained, or this logd ends;
 * - when this logd has a problem (fitness.h) and another has a lesser one. Publishers do not wait
 *   for consumers then, so messages that these hold are delivered again;
 * - when the stream moves to other nodes, or a user asks its leader to step down;
 * - when the node that should lead the stream is back, or the catalogue names another one. This is
 *   the first node of its placement. */
#ifndef LOGD_CLUSTER_HANDOVER_H
#define LOGD_CLUSTER_HANDOVER_H

#include "common/base/span.h"

struct handover;
struct logd;

struct handover *handover_new(struct logd *logd);

/* The node that should lead this stream (replica_handlers.first_node). */
uint32_t handover_first_node(void *group_ud);

/* The catalogue says which nodes are drained or being removed. `nodes` is a ClusterTable. */
void handover_take_nodes(struct handover *self, struct span nodes);
/* This node has begun to lead a stream, or a stream has got other replicas. */
void handover_look(struct handover *self);
/* The problems of this logd or of another one have changed. */
void handover_hurry(struct handover *self);

/* Before this logd ends: let others lead all streams. handover_has_left returns true when that is
 * done, or took too long. */
void handover_leave(struct handover *self);
bool handover_has_left(const struct handover *self);

#endif
