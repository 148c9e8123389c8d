/* bdb: Berkeley DB as a store for derived state that can be rebuilt. Commits are not synced. Each
 * transaction also stores the applied index, and the log is replayed from there. After any error
 * except NOTFOUND, KEYEXIST and DEADLOCK, end the process.
 *
 * Uses DB_PRIVATE, DB_THREAD, DB_CHKSUM and transactions, always opens with DB_RECOVER under the
 * owner's lock, and ignores DB_CONFIG and environment variables. */
#ifndef COMMON_STORE_BDB_H
#define COMMON_STORE_BDB_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

struct bdb;       /* an environment */
struct bdb_table; /* one B-tree in it; owned by the environment */
struct bdb_txn;

/* Open or create the environment in `dir` with these tables (the list ends with NULL).
 * `cache_bytes` 0: 4 MiB.
 *
 * A damaged environment is moved to DIR.bad-<time> and replaced by an empty one. *ret_rebuilt is
 * set then, and the owner replays its log from the start. An environment also counts as damaged if
 * a table's file is missing, cut short, or an older copy than the others.
 *
 * Returns 0; ERR_BAD_FORMAT if the directory contains a DB_CONFIG; ERR_LOCKED if it has another
 * owner; or ERR_TIMEOUT if recovery did not end in time: the files were moved as above, so end the
 * process. @thread owner (all calls here) */
int bdb_open(const char *dir, uint64_t cache_bytes, const char *const *tables, bool *ret_rebuilt,
             struct bdb **ret_bdb);
/* The same, and bdb_wipe_step wipes the first `wipeable_count` tables. `tables` must stay valid. */
int bdb_open_wipeable(const char *dir, uint64_t cache_bytes, const char *const *tables,
                      unsigned wipeable_count, bool *ret_rebuilt, struct bdb **ret_bdb);
void bdb_close(struct bdb **self); /* writes a checkpoint before closing; accepts NULL */

/* One of the tables given to bdb_open. Its file has the same name. */
struct bdb_table *bdb_table(struct bdb *self, const char *name);

/* One transaction at a time. bdb_commit ends the transaction, also when it fails. */
int bdb_begin(struct bdb *self, struct bdb_txn **ret_txn);
int bdb_commit(struct bdb_txn **txn); /* the commit is not synced to the disk */
void bdb_abort(struct bdb_txn **txn); /* accepts NULL */
/* bdb_commit, and then bdb_checkpoint. */
int bdb_commit_durably(struct bdb_txn **txn);

/* Leave the open transaction to another thread, which may put and delete, and must end it.
 * Without a transaction, that thread may call bdb_wipe_step. `finish` returns when it is done. */
void bdb_lend(struct bdb *self, void (*finish)(void *ud), void *ud);
bool bdb_is_lent(const struct bdb *self);
/* Call `finish` if the database is lent. All calls that read or write do this first, unless they
 * need a transaction. */
void bdb_take_back(struct bdb *self);

/* Replace the content of `out` by the value. `txn` may be NULL; uncommitted changes of an open
 * transaction are visible in any case. Returns 0, or ERR_NOT_FOUND if the key is absent. After
 * an error, `out` may be empty. */
int bdb_get(struct bdb_table *table, struct bdb_txn *txn, struct span key, struct buf *out);
int bdb_put(struct bdb_table *table, struct bdb_txn *txn, struct span key, struct span value);
/* Returns 0 even if the key is absent. */
int bdb_delete(struct bdb_table *table, struct bdb_txn *txn, struct span key);

/* Visit the keys that begin with `prefix`, in byte order, until `visit` returns non-zero. The table
 * must not change during the walk. */
typedef int bdb_visit_fn(void *ud, struct span key, struct span value);
int bdb_walk(struct bdb_table *table, struct span prefix, bdb_visit_fn *visit, void *ud);

/* Write changed pages, so that recovery is short, and remove log files that are not needed. Call it
 * every few seconds. */
int bdb_checkpoint(struct bdb *self);

/* Take a short step towards destroying all earlier values of the wipeable tables, and the folders
 * DIR.bad-*. No transaction may be open. Returns ERR_AGAIN if more steps follow; until then, the
 * wipeable tables must not change. Returns 0 when the wipe is on stable storage. Another error ends
 * the wipe, for example ERR_STORAGE_FULL. If the database itself has failed, its next call fails,
 * too. */
int bdb_wipe_step(struct bdb *self);

/* A write that finds no space takes the reserved space. If that is gone, too, it ends the use of
 * the database. So ask first. For an urgent write, which lets the owner free disk space, this gives
 * up the reserved space and accepts less. */
bool bdb_has_room(const struct bdb *self, bool is_urgent);

/* Check all pages of a table's file, without changing anything. Nobody may use the environment.
 * Returns 0; ERR_CORRUPT; ERR_INCOMPLETE if only its last pages are missing, which a crash can
 * cause; ERR_DENIED or another error of opening it; or ERR_NO_MEMORY. */
int bdb_check_file(const char *path);

/* The library's last message, for people; "" if none. Borrowed until the next call. */
const char *bdb_problem(const struct bdb *self);

#endif
