/* object_store: the address of the object store, the keys for it, and the master key that encrypts
 * what is kept there. Each raftd keeps them in DATA_DIR/object-store and gives them to the tierd
 * and the logds of its node. When two raftds connect, they bring each other up to date. */
#ifndef RAFTD_STORE_OBJECT_STORE_H
#define RAFTD_STORE_OBJECT_STORE_H

#include <stdbool.h>

#include "common/base/buf.h"
#include "common/bus/bus.h"
#include "common/wire/client.pb-c.h"
#include "raftd/store/ownership.h"

struct object_store;

/* Returns 0, or ERR_BAD_FORMAT or ERR_IO if the file cannot be read. It is not replaced, because
 * nobody else may have the master key. */
int object_store_open(struct bus *bus, const char *data_dir, struct object_store **ret_store);
void object_store_close(struct object_store **self); /* accepts NULL */

/* Use this store from now on, and tell all connected raftds, tierds and logds. NULL: none. If
 * `address` has only a store or only a cache, the other one stays. Uses the first of these master
 * keys, and keeps the others and its own while a stream needs them. Makes one if there is none at
 * all. Returns 0, ERR_NOT_FOUND for a cache without a store, or an error of the file system. */
int object_store_set(struct object_store *self, const Railgun__StoreAddress *address,
                     struct span keys);
/* `store.max_lag`, for logd and the operator. Call it before they ask. */
void object_store_set_max_lag(struct object_store *self, uint64_t max_lag_ms);
bool object_store_has_key(const struct object_store *self);
/* Is this the newest master key? */
bool object_store_is_key(const struct object_store *self, struct span key);

/* Use this master key from now on, and keep the old one. A store was set. Returns 0 or an error of
 * the file system. */
int object_store_rotate_key(struct object_store *self, struct span key);
bool object_store_has_old_keys(const struct object_store *self);
/* Do at least as many nodes have another master key in the place of this node's? */
bool object_store_doubts_key(const struct object_store *self);
/* Has this node (0: this one) said that it needs no older master key? */
bool object_store_is_done(struct object_store *self, uint32_t node);
void object_store_drop_old_keys(struct object_store *self);

/* What this cluster has taken from the one before it; NULL: nothing. */
Railgun__StoreRestored *object_store_restored(const struct object_store *self);
/* A store was set. Returns 0 or an error of the file system. */
int object_store_note_restored(struct object_store *self, Railgun__StoreRestored *restored);

/* The marks of this cluster for the object `owner`; `cluster` is left out. */
void object_store_marks(const struct object_store *self, struct ownership_marks *ret_marks);
/* Choose a new mark, and save it with this old one; 0: none. Returns 0 or an error of the disk. */
int object_store_renew_mark(struct object_store *self, uint64_t old_mark);
/* A take-over from this cluster begins; NULL: it ends. Returns 0 or an error of the file system. */
int object_store_note_taking(struct object_store *self, const struct uuid *from);
bool object_store_is_being_taken(const struct object_store *self);
/* May objects be stored and deleted? Tells the logds if it changes. `waits`: probably soon.
 * `problem`: why not, for the operator; or "". */
void object_store_allow(struct object_store *self, bool may_change, bool waits,
                        const char *problem);

/* Append ClusterOk.store: `info`, completed with the settings and the state of the store. */
void object_store_describe(const struct object_store *self, bool with_key, Railgun__StoreInfo info,
                           struct buf *out);

/* Test a store: this one, or the one in use if `address` is empty. `done` is called as by
 * bus_request. Returns ERR_CLOSED if no tierd runs on this node. */
int object_store_check(struct object_store *self, struct span address, bus_done_fn *done, void *ud);
/* Read or write the object `owner`, in the same way. `text` is NULL to read it. */
int object_store_ask_owner(struct object_store *self, const char *text, bus_done_fn *done,
                           void *ud);
/* Read or write any object, in the same way. */
int object_store_get(struct object_store *self, const char *name, bus_done_fn *done, void *ud);
int object_store_put(struct object_store *self, const char *name, struct span content,
                     bus_done_fn *done, void *ud);
/* Append all master keys, the newest first. A store was set. */
void object_store_master_keys(const struct object_store *self, struct buf *out);
/* The newest master key; empty: there is none. */
struct span object_store_master_key(const struct object_store *self);
/* The address and keys in use; NULL: none. */
const Railgun__StoreAddress *object_store_address(const struct object_store *self);
bool object_store_is_set(const struct object_store *self);
/* Send a request to the tierd of this node. Returns the same. */
int object_store_ask(struct object_store *self, const struct bus_outgoing *out, bus_done_fn *done,
                     void *ud);

/* A session begins. */
void object_store_on_up(struct object_store *self, struct bus_link *link);
/* Handle the events BUS_CATALOG_STORE and BUS_TIER_STATE. */
void object_store_on_event(struct object_store *self, struct bus_link *link,
                           const struct bus_message *message);
/* Answer the request BUS_CATALOG_STORE. */
void object_store_give(struct object_store *self, const struct bus_link *link,
                       const struct bus_message *message);

#endif
