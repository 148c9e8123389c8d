/* raftd: what the daemon's parts may call. main owns it; pointers are valid as long as the daemon
 * runs. */
#ifndef RAFTD_BASE_RAFTD_H
#define RAFTD_BASE_RAFTD_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"
#include "common/bus/bus.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/catalog.pb-c.h"
#include "common/wire/message.h"
#include "common/wire/view.h"
#include "raftd/catalog/catalog.h"
#include "raftd/catalog/watch.h"

struct authorities;
struct belonging;
struct changes;
struct claim;
struct generation;
struct raftd;
struct joining;
struct leader;
struct membership;
struct quorum;
struct reconciler;
struct replica;
struct resign;
struct steady;
struct survey;

struct bus *raftd_bus(struct raftd *self);
const struct catalog *raftd_catalog(const struct raftd *self);
uint32_t raftd_node(const struct raftd *self); /* 0 before the bootstrap command */
const char *raftd_data_dir(const struct raftd *self);
struct watch *raftd_watch(struct raftd *self);

/* Answer a request. Returns false if the sender is gone. */
bool raftd_reply(struct raftd *self, uint64_t ticket, Railgun__BusType type, struct span meta);

/* Let the next leader answer a request that this leader has admitted. */
void raftd_pass_on(struct raftd *self, const struct bus_message *message);
struct changes *raftd_changes(const struct raftd *self);

/* Is a command for this key (of a stream or exchange) proposed and not applied yet? If
 * so, propose each further request for this key, too: the answer depends on that command. */
bool raftd_is_pending(const struct raftd *self, struct span key);

/* A command with these fields. It lives until the end of the block. */
#define RAFTD_COMMAND(...) (&(Railgun__CatalogCommand){MESSAGE(catalog_command), __VA_ARGS__})
/* The same for a command that changes the nodes or the tokens. */
#define RAFTD_CLUSTER_COMMAND(...)                                                                 \
    RAFTD_COMMAND(.cluster = &(Railgun__ClusterCommand){MESSAGE(cluster_command), __VA_ARGS__})

/* Propose the command; sets its time. When it is applied, handle_applied answers the request
 * `ticket`. If it cannot be proposed, the request is answered with an error here, and the
 * result is false. */
bool raftd_propose(struct raftd *self, Railgun__CatalogCommand *command, uint64_t ticket,
                   struct span key);
/* Can the log hold a command with a field of this size? */
bool raftd_log_takes(const struct raftd *self, size_t bytes);
/* catalog_try_steps for this raftd's catalogue. */
int raftd_try_steps(struct raftd *self, struct span message, struct catalog_steps *ret_steps);
/* Propose a command without a request. An error is logged, and nothing else happens. If `command`
 * is NULL, propose only the raise of an old level (level.h). */
int raftd_propose_own(struct raftd *self, Railgun__CatalogCommand *command);

/* Is this node the leader of the catalogue? */
bool raftd_leads(const struct raftd *self);
/* Is this leader asking another node to lead? Meanwhile it can propose nothing. */
bool raftd_hands_over(const struct raftd *self);
struct leader *raftd_leader(const struct raftd *self);
/* The node that leads, as Raft or a supernode says; 0: none is known. */
uint32_t raftd_leader_node(const struct raftd *self);
/* Does the node with this number vote on changes of the catalogue? */
bool raftd_votes(const struct raftd *self, uint32_t node);
/* This node's incarnation in the group; 0: the node is alone. */
uint32_t raftd_incarnation(const struct raftd *self);

struct membership *raftd_membership(const struct raftd *self);
const struct belonging *raftd_belonging(const struct raftd *self);
struct joining *raftd_joining(const struct raftd *self);
struct quorum *raftd_quorum(const struct raftd *self);
struct authorities *raftd_authorities(const struct raftd *self);
struct generation *raftd_generation(const struct raftd *self);
struct claim *raftd_claim(const struct raftd *self);
const struct resign *raftd_resign(const struct raftd *self);
struct reconciler *raftd_reconciler(const struct raftd *self);
struct survey *raftd_survey(const struct raftd *self);
const struct replica *raftd_replica(const struct raftd *self); /* of the catalogue's log */

/* The clock for durations. raftd_propose writes its time into each command. */
struct steady *raftd_steady(struct raftd *self);

#endif
