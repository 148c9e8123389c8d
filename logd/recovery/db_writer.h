/* db_writer: writes transactions of logd's database in another thread, one at a time. Whoever uses
 * the database meanwhile waits for that transaction, so all changes keep their order.
 * @thread the loop's */
#ifndef LOGD_RECOVERY_DB_WRITER_H
#define LOGD_RECOVERY_DB_WRITER_H

#include "common/store/bdb.h"

struct chore;
struct db_writer;
struct loop;

/* It starts `then` after each transaction. Returns NULL if there is no free file descriptor. */
struct db_writer *db_writer_new(struct bdb *bdb, struct loop *loop, struct chore *then);
/* Finishes a started transaction. Accepts NULL. */
void db_writer_destroy(struct db_writer **self);

/* Add a change to the next transaction. The bytes are copied. The database must not be lent. */
void db_writer_put(struct db_writer *self, struct bdb_table *table, struct span key,
                   struct span value);
void db_writer_delete(struct db_writer *self, struct bdb_table *table, struct span key);
/* Like db_writer_put, but it takes the memory of `value`, and leaves it empty. */
void db_writer_move(struct db_writer *self, struct bdb_table *table, struct span key,
                    struct buf *value);
/* The same, but the memory is kept after the write, because new memory is slow to touch.
 * db_writer_reuse empties `value`, and gives it that memory if it has less. */
void db_writer_lend(struct db_writer *self, struct bdb_table *table, struct span key,
                    struct buf *value);
void db_writer_reuse(struct db_writer *self, struct buf *value);
/* Write the changes. Until that is done, the database is lent. Errors as bdb_begin. */
int db_writer_start(struct db_writer *self, bool with_checkpoint);
/* Call bdb_wipe_step in the thread. Until that is done, the database is lent. *ret_result is valid
 * after db_writer_finish. */
void db_writer_wipe(struct db_writer *self, int *ret_result);
/* Wait for the last transaction, and return its result. */
int db_writer_finish(struct db_writer *self);

#endif
