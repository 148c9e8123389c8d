/* catalog_store: a copy of the catalogue in Berkeley DB, so that a start need not replay the whole
 * log. Changes are collected in one transaction, which also contains the applied index and is
 * committed from time to time. What a crash loses is replayed from the log. If the copy is in
 * doubt, it is emptied and rebuilt from the log. @thread loop */
#ifndef RAFTD_CATALOG_STORE_H
#define RAFTD_CATALOG_STORE_H

#include <stdbool.h>
#include <stdint.h>

#include "raftd/catalog/catalog.h"

struct catalog_store;

/* Returns 0 or an error of bdb_open. *ret_rebuilt: the database was damaged and is empty now. */
int catalog_store_open(const char *dir, uint64_t cache_bytes, bool *ret_rebuilt,
                       struct catalog_store **ret_store);
/* Uncommitted changes are lost. Accepts NULL. */
void catalog_store_close(struct catalog_store **self);

/* Load the last commit into a new catalogue; its revision stays 0 if nothing was saved. After
 * ERR_BAD_FORMAT (unknown content), clear the store, and replay the log into another catalogue. */
int catalog_store_load(struct catalog_store *self, struct catalog *catalog);
/* Remove everything. */
int catalog_store_clear(struct catalog_store *self);

/* Add one change; call it from the catalogue's on_change. */
void catalog_store_put(struct catalog_store *self, const struct catalog_change *change);
/* Commit all changes together with the catalogue's revision. Does nothing if the revision is
 * unchanged. After an error the store is unusable: close it. */
int catalog_store_commit(struct catalog_store *self, const struct catalog *catalog);
/* Should the commit wait? It writes long bindings whole, so it waits until there is a change for
 * each KiB of them. Thus the cost of a change does not depend on their length. */
bool catalog_store_defers(const struct catalog_store *self);
/* Number of uncommitted changes. */
uint64_t catalog_store_pending(const struct catalog_store *self);
/* Would a checkpoint free much space? */
bool catalog_store_has_long_log(const struct catalog_store *self);
/* These call bdb_checkpoint and bdb_problem. */
int catalog_store_checkpoint(struct catalog_store *self);
const char *catalog_store_problem(const struct catalog_store *self);

#endif
