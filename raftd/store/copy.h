/* copy: keeps a copy of the catalogue in the object store, for `adminctl restore`: all
 * streams and groups, the users, quotas and exchanges. It says which streams are live; their
 * records and positions are in objects that logd makes.
 *
 * The copy is written under two names, one after the other. So one request that arrives late, or
 * one lost object, does not hide the newest copy. @thread loop */
#ifndef RAFTD_STORE_COPY_H
#define RAFTD_STORE_COPY_H

#include <stdbool.h>
#include <stdint.h>

#include "common/run/owner.h"

struct loop;
struct object_store;
struct raftd;

/* A change is copied at once, but after each copy there is a pause of up to `look_ms`. */
struct store_copy;
struct store_copy *store_copy_new(struct owner *owner, struct raftd *raftd,
                                  struct object_store *store, struct loop *loop, uint64_t look_ms);

/* These three do nothing unless this node leads the catalogue, and the cluster may change the
 * store. */
/* Check that the store still has the copy, and write it if not. At `owned_ms`, the store
 * belonged to this cluster. */
void store_copy_look(struct store_copy *self, uint64_t owned_ms);
/* The same, but compare all bytes even of a large copy. */
void store_copy_doubt(struct store_copy *self);
/* If something has changed, write it without a pause. */
void store_copy_write(struct store_copy *self);

/* Another store is used, or another node leads and may have written it: write the copy again. */
void store_copy_forget(struct store_copy *self);
/* Has the store a copy that is encrypted with the newest master key? */
bool store_copy_has_key(const struct store_copy *self);
/* For how long the store has lacked a change; 0: it lacks none, or another node leads. */
uint64_t store_copy_lag_ms(const struct store_copy *self);
/* As in StoreInfo. */
uint64_t store_copy_checked_ms(const struct store_copy *self);

#endif
