/* bdb_private: shared by bdb.c and bdb_wipe.c. Nobody else includes it. */
#ifndef COMMON_STORE_BDB_PRIVATE_H
#define COMMON_STORE_BDB_PRIVATE_H

#include <db.h>

#include "common/base/list.h"
#include "common/base/str.h"
#include "common/store/bdb.h"

enum {
    BDB_FILE_MODE = 0600,
    BDB_NAME_MAX = 64,
    BDB_PROBLEM_MAX = 256,
    BDB_DIR_MAX = 4000,
    BDB_PATH_MAX = BDB_DIR_MAX + 200,
    /* The library reuses a buffer of its cache for a new page of the same size, without clearing
     * the buffer. With a page size of their own, wipeable tables leave no bytes in other tables. */
    BDB_WIPEABLE_PAGE_BYTES = 2048,
};

#define BDB_FILE_NAME(table) STR_FORMAT(BDB_NAME_MAX + 4, "%s.db", (table))
#define BDB_BAD_SUFFIX       ".bad-"
#define BDB_SEAL_KEY         span_make("", 1) /* callers have no keys of one byte */

/* How far a wipe is. All zero: no wipe is under way. */
struct bdb_wipe {
    bool has_begun;
    unsigned tables_done;
    DB *copy;            /* of the next table; NULL: not begun */
    bool is_copied;      /* the copy has all rows */
    struct buf next_key; /* the first row that the copy lacks */
};

struct bdb {
    char *dir;
    uint64_t cache_bytes;
    const char *const *names; /* names of the tables */
    unsigned wipeable_count;  /* so many of the first tables */
    int lock_fd;
    DB_ENV *env;
    struct list tables; /* list of bdb_table.link */
    struct bdb_txn *txn;
    void (*finish)(void *ud); /* NULL: it is not lent */
    void *finish_ud;
    bool poisoned;
    struct bdb_wipe wipe;
    char problem[BDB_PROBLEM_MAX]; /* the library's last message */
};

struct bdb_table {
    struct list link;
    struct bdb *bdb;
    DB *db;
    off_t allocated_bytes; /* see bdb_table_allocate */
    char name[BDB_NAME_MAX];
};

/* Translate an error of the library. */
int bdb_error(int error);
/* The same, for an error of the environment. After any error but NOTFOUND, KEYEXIST and DEADLOCK,
 * all further calls fail. */
int bdb_check(struct bdb *self, int error);
DBT bdb_dbt(struct span bytes);
/* Get a value into `out`, in place of its content. Returns the library's error code, or
 * DB_BUFFER_SMALL if there is no memory. */
int bdb_read(DB *db, DB_TXN *txn, struct span key, struct buf *out);
/* Open the file of a table; with `txn`, create it. Returns the library's error code. */
int bdb_file_open(struct bdb *self, const char *name, DB_TXN *txn, DB **ret_db);

/* In bdb_wipe.c: give up the wipe that is under way, and delete its unfinished copy. */
void bdb_wipe_cancel(struct bdb *self);

#endif
