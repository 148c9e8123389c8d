/* joining: join tokens, and the port at which machines show them. Every node of the cluster opens
 * its port while a token is valid, and forwards the questions of machines to the leader, which
 * decides. */
#ifndef RAFTD_CLUSTER_JOINING_H
#define RAFTD_CLUSTER_JOINING_H

#include <stdbool.h>
#include <stdint.h>

#include "common/bus/bus.h"
#include "common/run/owner.h"
#include "raftd/catalog/catalog.h"

struct raftd;
struct joining;
struct secret;

/* Borrows everything. `advertise`: the address for other nodes; "": found automatically. Machines
 * that show the token of `secret` may join, too. */
struct joining *joining_new(struct owner *owner, struct raftd *raftd, struct loop *loop,
                            const char *advertise, const struct secret *secret);

/* The tokens, or the identity of this node, may have changed. */
void joining_look(struct joining *self);
/* Open the port before there is a token, to see whether it can be used. */
int joining_open_port(struct joining *self);
void joining_close_port(struct joining *self);

/* This node's frontd listens on all addresses. Then nodes that join with its tokens do so, too. */
void joining_set_everywhere(struct joining *self, bool is_everywhere);

/* Make a token. Call joining_token to get it when the command of `ticket` has been applied. Returns
 * 0, or an error with a detail for people. */
int joining_invite(struct joining *self, uint64_t ticket, uint64_t ttl_ms, uint32_t uses,
                   struct buf *detail);
/* Move the text of the token to `out`. Returns false if this ticket asked for none. */
bool joining_token(struct joining *self, uint64_t ticket, struct buf *out);

/* The key of all commands that change ClusterNode.down_s. While one is pending, no other may be
 * computed from the catalogue's old values. */
#define JOINING_DOWN_KEY "plan"
/* Let the leader correct the marks of replaced members (succession.h). */
void joining_review(struct joining *self);

/* Another node forwards the question of a machine. */
void joining_ask(struct joining *self, const struct bus_message *message);
/* A CATALOG_CLUSTER command was applied. */
void joining_applied(struct joining *self, const struct catalog_outcome *outcome);
/* Another node leads now, so the outcome of open questions is unknown: the machines ask again. */
void joining_end(struct joining *self);

#endif
