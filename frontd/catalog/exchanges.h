/* exchanges: the exchanges in the catalogue, by namespace and name. catalog.c calls it for each
 * change. */
#ifndef FRONTD_CATALOG_EXCHANGES_H
#define FRONTD_CATALOG_EXCHANGES_H

#include <stddef.h>
#include <stdint.h>

#include "common/base/span.h"

struct catalog_exchange; /* catalog.h */
struct catalog_exchanges;
struct catalog_observer;

/* It borrows `observer`. */
struct catalog_exchanges *catalog_exchanges_new(const struct catalog_observer *observer);
void catalog_exchanges_destroy(struct catalog_exchanges **self); /* accepts NULL */

/* Apply a CatalogExchange message: add, change or remove the exchange. Returns 0 or ERR_PROTOCOL.
 * `generation` is the number of the snapshot; see catalog_exchanges_sweep. */
int catalog_exchanges_put(struct catalog_exchanges *self, struct span message, uint64_t generation);
int catalog_exchanges_drop(struct catalog_exchanges *self, struct span message);
/* Remove all entries of other generations. */
void catalog_exchanges_sweep(struct catalog_exchanges *self, uint64_t generation);

size_t catalog_exchanges_count(const struct catalog_exchanges *self);
/* See catalog_walk_exchanges. */
const struct catalog_exchange *catalog_exchanges_walk(const struct catalog_exchanges *self,
                                                      size_t *cursor);
/* See catalog_find_exchange and catalog_next_exchange. */
const struct catalog_exchange *catalog_exchanges_find(const struct catalog_exchanges *self,
                                                      struct span namespace_, struct span name);
const struct catalog_exchange *catalog_exchanges_next(struct catalog_exchanges *self,
                                                      struct span namespace_, struct span after,
                                                      struct span prefix);

#endif
