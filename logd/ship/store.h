/* store: logd's way to the object store: requests to tierd, which has the store's address and
 * credentials. It has no keys, and gets only encrypted objects. */
#ifndef LOGD_SHIP_STORE_H
#define LOGD_SHIP_STORE_H

#include "common/base/payload.h"
#include "common/bus/bus.h"
#include "common/chunk/chunk.h"

struct logd;
struct store;
struct stream;

struct store *store_new(struct logd *logd);

/* Is there a store that works, and the key for it? */
bool store_is_readable(const struct store *self);
/* Has a store that is not known to fail refused this one object? It may be in an archive, or the
 * store has only just failed. */
bool store_has_refused(const struct store *self, int error);
/* Is there a store that works and belongs to this cluster, and the key for it? */
bool store_is_usable(const struct store *self);
/* `store.max_lag`; 0: no store is set, or raftd has not said it. */
uint64_t store_max_lag_ms(const struct store *self);
/* Changes with the store's address. */
uint64_t store_address_hash(const struct store *self);
/* The master keys, the newest first (common/chunk/key.h); empty: not known. */
struct span store_master_keys(const struct store *self);
/* Is the stream's key still encrypted with an older master key? */
bool store_needs_wrap(const struct store *self, const struct stream *stream);

/* Requests, as in tier.proto. `done` is called exactly once, unless the store is destroyed first.
 * Return 0, or ERR_AGAIN: not possible now. */
int store_put(struct store *self, const char *name, const struct slice *content, bus_done_fn *done,
              void *ud);
int store_get(struct store *self, const char *name, uint64_t position, uint64_t size,
              bus_done_fn *done, void *ud);
/* The names after `after`, which is in `folder`. */
int store_list(struct store *self, const char *folder, const char *after, uint32_t limit,
               bus_done_fn *done, void *ud);
/* The same. It also deletes what unfinished uploads have written in the listed folders, because no
 * list shows those bytes. A running upload begins again. */
int store_list_to_erase(struct store *self, const char *folder, const char *after, uint32_t limit,
                        bus_done_fn *done, void *ud);
int store_remove(struct store *self, const char *name, bus_done_fn *done, void *ud);
int store_uncache(struct store *self, const char *folder, bus_done_fn *done, void *ud);
/* Do not wait for the result: an object that stays only wastes space. */
void store_delete(struct store *self, const char *name);
/* Likewise for the cached parts of a deleted stream: its key is gone, and they expire in a day. */
void store_forget_cached(struct store *self, const struct uuid *stream);

/* From the bus: tierd says whether the store works; raftd has other settings. */
void store_take_state(struct store *self, struct span meta);
void store_ask_settings(struct store *self);
void store_on_up(struct store *self, const struct bus_link *link);
void store_on_down(struct store *self, const struct bus_link *link);

#endif
