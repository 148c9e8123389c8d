/* claim: decides whether this cluster may change what is in the object store, and owns the store's
 * settings. The raftd that leads the catalogue looks at the object `owner` (owner.h) and
 * tells the others. @thread loop */
#ifndef RAFTD_STORE_CLAIM_H
#define RAFTD_STORE_CLAIM_H

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/bus/bus.h"
#include "common/daemon/daemon.h"
#include "common/run/owner.h"

struct catch_up;
struct claim;
struct object_store;
struct raftd;
struct raftd_conf;
struct store_copy;

/* Returns an error of object_store_open. */
int claim_open(struct owner *owner, struct raftd *raftd, struct daemon_context *context,
               const struct raftd_conf *conf, struct claim **ret_claim);
struct object_store *claim_store(const struct claim *self);
struct store_copy *claim_copy(const struct claim *self);
struct catch_up *claim_catch_up(const struct claim *self);
/* May objects be stored and deleted now? */
bool claim_may_change(const struct claim *self);

/* May this cluster use a store whose object `owner` has this content? It may if there is none. */
bool claim_accepts(const struct claim *self, struct span owner);
/* The store was changed. `takes`: it has no owner, or an operator wants it nevertheless. */
void claim_begin(struct claim *self, bool takes);

/* The hold has begun or ended. */
void claim_look(struct claim *self);

/* Append the nodes that still need the older master keys, for people: "node 2, node 3". */
void claim_old_keys_for(const struct claim *self, struct buf *out);

/* Are the disks an old copy of the cluster that has written the store last? */
bool claim_is_behind(const struct claim *self);
/* Does the status of raftd say that the store must not be changed? */
bool claim_has_problem(const struct claim *self);

/* Forget the older master keys if nobody needs them any more. */
void claim_drop_old_keys(struct claim *self);

void claim_on_up(struct claim *self, struct bus_link *link);
void claim_on_event(struct claim *self, struct bus_link *link, const struct bus_message *message);
/* Answer the request BUS_CATALOG_STORE. */
void claim_give(struct claim *self, const struct bus_link *link, const struct bus_message *message);

#endif
