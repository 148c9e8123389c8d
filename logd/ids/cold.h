/* ids_cold: message IDs in Berkeley DB. The oldest IDs of a stream are written as a run when the
 * memory for all IDs is used up, or when the journal file with their records is to be released. A
 * run consists of blocks of about a hundred IDs, selected by the first bits of their hash, so that
 * one read finds an ID. A filter in memory (12 bits per ID) avoids most reads. Runs are written and
 * deleted in small steps, a few in each turn of the loop. An incomplete run is ignored. @thread
 * loop */
#ifndef LOGD_IDS_COLD_H
#define LOGD_IDS_COLD_H

#include "logd/ids/ids.h"

struct bdb;

/* For the daemon: open the tables, and load the runs of all loaded streams. Returns 0, or an error
 * of the database. */
int ids_cold_load(struct ids_pool *pool, struct bdb *bdb);
void ids_cold_pool_release(struct ids_pool *pool);
/* Write or delete the next blocks. Returns true if there is more to do. */
bool ids_cold_turn(struct ids_pool *pool);
/* During recovery: write runs until the memory is within its limit. On a full disk, the IDs stay in
 * memory, because logd must start to make room. Returns 0, or an error of the database. */
int ids_cold_relieve(struct ids_pool *pool);

/* These functions work on one stream: */
void ids_cold_release(struct ids *ids);  /* the runs stay in the database */
void ids_cold_drop_all(struct ids *ids); /* the runs are deleted */
/* Returns 1 if the ID was found, 0 if not, or an error of the database. */
int ids_cold_find(struct ids *ids, const struct ids_key *key, struct ids_entry *ret_entry);
/* Load the filters' bits for this ID into the processor's cache, a few IDs before ids_cold_find. */
void ids_cold_prefetch(const struct ids *ids, const struct ids_key *key);
/* Asks only the filters, so it is quick, and seldom says true for an unknown ID. */
bool ids_cold_may_have(const struct ids *ids, const struct ids_key *key);
/* Remove the IDs whose window began at `start_us` or before. */
void ids_cold_expire(struct ids *ids, uint64_t start_us);
/* Remove the IDs of records below `offset`. */
void ids_cold_forget_below(struct ids *ids, uint64_t offset);
/* Remove some of the oldest IDs early. Returns how many; 0: there are none. */
uint64_t ids_cold_shrink(struct ids *ids);
/* Get the time when the window of the oldest ID began. Returns false if there are none. */
bool ids_cold_oldest(const struct ids *ids, uint64_t *ret_ts_us);
/* Forget an ID if the offset of its record is lower than `below`. Returns true if it was found. */
bool ids_cold_forget(struct ids *ids, const struct ids_key *key, uint64_t below);
/* Begin to write a run with the oldest committed IDs of records below `upto` (UINT64_MAX: all).
 * Returns false if another run is being written, or there are too few IDs. */
bool ids_cold_begin(struct ids *ids, uint64_t upto);
/* Has the database still runs that this stream has dropped? A start would give them to a new
 * replica. */
bool ids_cold_is_dropping(struct ids_pool *pool, uint64_t log_group);

#endif
