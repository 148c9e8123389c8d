/* neighbours: the logds of other nodes. They exchange Raft messages for streams with several
 * replicas. A message may be lost, because Raft sends it again. A stream with one replica needs
 * neither messages nor timers. */
#ifndef LOGD_CLUSTER_NEIGHBOURS_H
#define LOGD_CLUSTER_NEIGHBOURS_H

#include "common/base/span.h"

struct bus_link;
struct bus_message;
struct logd;
struct neighbours;
struct replica_handlers;

struct neighbours *neighbours_new(struct logd *logd);

/* Fill in the handlers for streams with several replicas. Call it before replica_set_new. */
void neighbours_handlers(struct replica_handlers *handlers);
/* Call it after replica_set_new. */
void neighbours_begin(struct neighbours *self);
/* Call it after recovery, before the first turn. Returns 0, or an error that has been logged. */
int neighbours_open(struct neighbours *self);
/* Call it for each CatalogChanges, after the bus has learnt the nodes. */
void neighbours_learn(struct neighbours *self, struct span changes);
/* May logd become ready? See old_copy.h. */
bool neighbours_let_begin(struct neighbours *self);

/* At the end of each turn, before the journal is submitted: apply what is committed, and send the
 * messages for other nodes. Returns false if there are no other nodes. */
bool neighbours_turn(struct neighbours *self);
void neighbours_on_up(struct neighbours *self, struct bus_link *link);
void neighbours_on_down(struct neighbours *self, const struct bus_link *link);
/* Call this when the replica of a new stream was opened here. */
void neighbours_opened(struct neighbours *self);
/* The session with the logd of this node; NULL: there is none now. */
struct bus_link *neighbours_link(struct neighbours *self, uint32_t node);
/* The same for a request whose answer is large, so that it holds up no heartbeat. */
struct bus_link *neighbours_link_for_data(struct neighbours *self, uint32_t node);
/* Handle BUS_LOG_RAFT, BUS_STARTS or BUS_ECHO. Returns false for other messages. */
bool neighbours_receive(struct neighbours *self, struct bus_link *link,
                        const struct bus_message *message);

#endif
