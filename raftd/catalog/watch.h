/* watch: sends every change of the catalogue to its watchers, once and in order. A watcher that
 * keeps up is served from a ring of the last changes; one that is further behind gets a snapshot.
 * @thread loop */
#ifndef RAFTD_CATALOG_WATCH_H
#define RAFTD_CATALOG_WATCH_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/span.h"
#include "raftd/catalog/catalog.h"

struct bus_link;
struct watch;

enum {
    WATCH_HISTORY_MAX = 1024,          /* revisions to keep */
    WATCH_HISTORY_BYTES_MAX = 8 << 20, /* largest total size of these changes */
    WATCH_EVENT_BYTES = 256 << 10,     /* approximate size of an event */
};

/* Send one CatalogChanges event. Returns 0, ERR_AGAIN (watch_ready tells when to try again), or
 * another error: then the session ends. */
typedef int watch_send_fn(void *ud, struct bus_link *link, struct span changes);

/* Borrows the catalogue. Earlier changes are not known: a watcher that lacks some of them gets a
 * snapshot. */
struct watch *watch_new(const struct catalog *catalog, watch_send_fn *send, void *ud);
void watch_destroy(struct watch **self);

/* Add one change of the command being applied. Call it from the catalogue's on_change. */
void watch_put(struct watch *self, const struct catalog_change *change);
/* The command is applied: the changes since the last call belong to the catalogue's current
 * revision. */
void watch_seal(struct watch *self);
/* The catalogue was replaced by a copy: forget all changes, and give every watcher a snapshot. */
void watch_restart(struct watch *self);

/* Add a watcher that knows everything up to `after_revision` (0: nothing). It replaces an earlier
 * watcher of this link. */
void watch_add(struct watch *self, struct bus_link *link, uint64_t after_revision);
void watch_remove(struct watch *self, const struct bus_link *link);
/* The link has credit again. */
void watch_ready(struct watch *self, const struct bus_link *link);

/* Send what can be sent. Call it at the end of a turn. */
void watch_flush(struct watch *self);

size_t watch_count(const struct watch *self);

#endif
