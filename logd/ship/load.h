/* load: fetches records that only the object store has, for readers and groups that wait for them
 * (stream/wants.h). Each fetch brings about 2 MiB of records into the cache. */
#ifndef LOGD_SHIP_LOAD_H
#define LOGD_SHIP_LOAD_H

#include "logd/ship/store.h"

struct loader;

struct loader *loader_new(struct logd *logd, struct store *store);

/* Begin to fetch wanted records. Call it at the end of each turn, and once a second. */
void loader_turn(struct loader *self);

#endif
