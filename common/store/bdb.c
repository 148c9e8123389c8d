/* bdb: one Berkeley DB environment for derived state. Owns the directory (by its lock), the
 * environment, the tables and at most one transaction. The environment is private to the process
 * and has no lock subsystem: it has one thread and one transaction at a time. But that thread
 * changes (opening, bdb_lend), so the library demands DB_THREAD for the environment and for every
 * table, and memory of the caller for what a table returns without a cursor. After the first
 * unexpected error, all calls fail. After damage it leaves a mark in the directory, so that the
 * next start begins with an empty database.
 *
 * The library does not notice when a file was exchanged. Therefore every table holds the same
 * random number, the seal, under a key of its own. Each checkpoint writes a new seal to all tables
 * in one transaction, so they are equal after a crash, too. A new, empty file or an older copy has
 * another seal. In a database that an older version has written, no table has a seal. */
#include "common/store/bdb_private.h"

#include <errno.h>
#include <fcntl.h>
#include <pthread.h>
#include <stdio.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include <db.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/base/str.h"
#include "common/store/bdb_room.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"
#include "common/store/lock.h"

enum {
    BDB_CACHE_DEFAULT = 4 << 20,
    BDB_LOG_FILE_BYTES = 1 << 20, /* small: recovery fills up the last one (bdb_room.h) */
    BDB_LOG_BUFFER_BYTES = 256 << 10,
    BDB_RECOVER_SECONDS_MAX = 30,
    BDB_VALUE_USUAL = 256, /* bytes */
    BDB_BAD_TRIES = 1000,
};

static const char BDB_LOCK_FILE[] = "lock";
static const char BDB_DAMAGED_FILE[] = "damaged";

struct bdb_txn {
    struct bdb *bdb;
    DB_TXN *txn;
};

/* --- errors --- */

static void bdb_on_message(const DB_ENV *env, const char *prefix, const char *message)
{
    (void) prefix;
    struct bdb *self = (struct bdb *) env->app_private;
    (void) snprintf(self->problem, sizeof(self->problem), "%s", message);
}

/* Is the cause outside the database, for example a full disk or a missing permission? */
static bool bdb_is_worldly(int error)
{
    switch (error) {
    case ENOSPC:
    case EDQUOT:
    case ENOMEM:
    case EACCES:
    case EPERM:
    case EROFS:
    case EMFILE:
    case ENFILE:
        return true;
    default:
        return false;
    }
}

int bdb_error(int error)
{
    if (error == DB_NOTFOUND) {
        return ERR_NOT_FOUND;
    }
    if (error == DB_LOCK_DEADLOCK) {
        return ERR_AGAIN;
    }
    if (bdb_is_worldly(error)) {
        return err_from_errno(error);
    }
    if (error == ETIMEDOUT) {
        return ERR_TIMEOUT;
    }
    return error == EIO ? ERR_IO : ERR_CORRUPT;
}

static void bdb_mark_damaged(const struct bdb *self)
{
    const char *path = STR_FORMAT(BDB_PATH_MAX, "%s/%s", self->dir, BDB_DAMAGED_FILE);
    int fd = open(path, O_WRONLY | O_CREAT | O_CLOEXEC | O_NOFOLLOW, BDB_FILE_MODE);
    if (fd >= 0) {
        /* if the mark is not written, the next start finds the same damage and writes it */
        (void) fsync(fd);
        (void) close(fd);
    }
}

int bdb_check(struct bdb *self, int error)
{
    if (error == 0) {
        return 0;
    }
    if (error != DB_NOTFOUND && error != DB_LOCK_DEADLOCK && !self->poisoned) {
        self->poisoned = true;
        /* A full disk causes all kinds of errors, but no damage. */
        if (!bdb_is_worldly(error) && !bdb_room_is_short(self->dir)) {
            bdb_mark_damaged(self);
        }
    }
    return bdb_error(error);
}

/* --- opening --- */

/* The library clears only the header of a new page. So with malloc, it would write whatever the
 * process has freed before, such as records, to its files. */
static void *bdb_allocate_zeroed(size_t size)
{
    void *memory = mem_try_new(size);
    return memory != NULL ? memset(memory, 0, size) : NULL;
}

static int bdb_env_open(struct bdb *self)
{
    (void) db_env_set_func_malloc(bdb_allocate_zeroed); /* cannot fail */
    (void) db_env_set_func_pwrite(bdb_room_pwrite);     /* cannot fail */
    int error = db_env_create(&self->env, 0);
    if (error != 0) {
        self->env = NULL;
        return error;
    }
    DB_ENV *env = self->env;
    env->app_private = self;
    env->set_errcall(env, bdb_on_message);
    if ((error = env->set_cachesize(env, (u_int32_t) (self->cache_bytes >> 30),
                                    (u_int32_t) (self->cache_bytes & ((1U << 30) - 1)), 1)) != 0 ||
        (error = env->set_lg_bsize(env, BDB_LOG_BUFFER_BYTES)) != 0 ||
        (error = env->set_lg_max(env, BDB_LOG_FILE_BYTES)) != 0 ||
        /* without this call, the library would take the directory from environment variables */
        (error = env->set_tmp_dir(env, ".")) != 0 ||
        (error = env->set_flags(env, DB_TXN_WRITE_NOSYNC, 1)) != 0) {
        return error;
    }
    /* No DB_USE_ENVIRON: variables such as DB_HOME are ignored. */
    return env->open(env, self->dir,
                     DB_CREATE | DB_PRIVATE | DB_RECOVER | DB_INIT_TXN | DB_INIT_LOG |
                         DB_INIT_MPOOL | DB_THREAD,
                     BDB_FILE_MODE);
}

DBT bdb_dbt(struct span bytes)
{
    DBT dbt;
    memset(&dbt, 0, sizeof(dbt));
    dbt.data = (void *) (uintptr_t) bytes.data; /* the library does not write into these bytes */
    dbt.size = (u_int32_t) bytes.size;
    return dbt;
}

int bdb_read(DB *db, DB_TXN *txn, struct span key, struct buf *out)
{
    DBT wanted = bdb_dbt(key);
    DBT found = {.flags = DB_DBT_USERMEM};
    int error = DB_BUFFER_SMALL; /* then the library has told the size */
    buf_reset(out);
    while (error == DB_BUFFER_SMALL &&
           (found.data = buf_try_reserve(out, max_u64(found.size, BDB_VALUE_USUAL))) != NULL) {
        found.ulen = (u_int32_t) min_u64(out->capacity, UINT32_MAX);
        error = db->get(db, txn, &wanted, &found, 0);
    }
    if (error == 0) {
        buf_advance(out, found.size);
    }
    return error;
}

static bool bdb_is_wipeable(const struct bdb *self, const char *name)
{
    for (unsigned i = 0; i < self->wipeable_count; i++) {
        if (strcmp(self->names[i], name) == 0) {
            return true;
        }
    }
    return false;
}

int bdb_file_open(struct bdb *self, const char *name, DB_TXN *txn, DB **ret_db)
{
    u_int32_t flags = DB_THREAD | (txn != NULL ? DB_CREATE : DB_AUTO_COMMIT);
    const char *file = BDB_FILE_NAME(name);
    bool sets_page_size = txn != NULL && bdb_is_wipeable(self, name);
    DB *db = NULL;
    int error = db_create(&db, self->env, 0);
    if (error != 0) {
        return error;
    }
    if ((error = db->set_flags(db, DB_CHKSUM)) != 0 ||
        (sets_page_size && (error = db->set_pagesize(db, BDB_WIPEABLE_PAGE_BYTES)) != 0) ||
        (error = db->open(db, txn, file, NULL, DB_BTREE, flags, BDB_FILE_MODE)) != 0) {
        (void) db->close(db, DB_NOSYNC); /* the first error is the one that is returned */
        return error;
    }
    *ret_db = db;
    return 0;
}

/* Open a table; with `txn`, create it. Returns the library's error code. */
static int bdb_table_make(struct bdb *self, const char *name, DB_TXN *txn)
{
    DB *db = NULL;
    int error = bdb_file_open(self, name, txn, &db);
    if (error != 0) {
        return error;
    }
    struct bdb_table *table = MEM_NEW(struct bdb_table);
    table->bdb = self;
    table->db = db;
    (void) snprintf(table->name, sizeof(table->name), "%s", name);
    list_push_back(&self->tables, &table->link);
    return 0;
}

/* Write a new seal into every table. */
static int bdb_seal(struct bdb *self, DB_TXN *txn)
{
    uint64_t seal = entropy_u64();
    DBT key = bdb_dbt(BDB_SEAL_KEY);
    DBT value = bdb_dbt(span_make((const uint8_t *) &seal, sizeof(seal)));
    int error = 0;
    LIST_EACH (struct bdb_table, table, &self->tables, link) {
        DB *db = table->db;
        if (error == 0) {
            error = db->put(db, txn, &key, &value, 0);
        }
    }
    return error;
}

static bool bdb_is_table_file(const char *name)
{
    size_t size = strlen(name);
    return size > 3 && size - 3 < BDB_NAME_MAX && strcmp(name + size - 3, ".db") == 0 &&
           strncmp(name, "__db", 4) != 0;
}

/* Are there tables, but no log? The library would open them, and fail much later. */
static bool bdb_lost_its_log(const char *path)
{
    bool has_table = false;
    bool has_log = false;
    struct fs_list list = fs_list_open(AT_FDCWD, path);
    while (fs_list_next(&list)) {
        has_table = has_table || bdb_is_table_file(list.name);
        has_log = has_log || strncmp(list.name, "log.", 4) == 0;
    }
    /* after an error, opening the environment reports the reason */
    return fs_list_close(&list) == 0 && has_table && !has_log;
}

static bool bdb_has_file(const char *dir, const char *name)
{
    struct stat info;
    return lstat(STR_FORMAT(BDB_PATH_MAX, "%s/%s", dir, name), &info) == 0;
}

/* Write new seals. With `creates`, create the tables first. All or nothing: after a crash, the
 * library removes tables that were created. */
static int bdb_write_seals(struct bdb *self, bool creates)
{
    DB_TXN *txn;
    int error = self->env->txn_begin(self->env, NULL, &txn, 0);
    if (error != 0) {
        return error;
    }
    for (const char *const *name = self->names; creates && error == 0 && *name != NULL; name++) {
        error = bdb_table_make(self, *name, txn);
    }
    if (error == 0) {
        error = bdb_seal(self, txn);
    }
    if (error != 0) {
        (void) txn->abort(txn); /* the first error is the one that is returned */
        return error;
    }
    return txn->commit(txn, 0);
}

/* Is the file as long as its first page says? */
static int bdb_table_check_size(const struct bdb *self, const struct bdb_table *table)
{
    struct stat info;
    DB_BTREE_STAT *numbers = NULL;
    int error = table->db->stat(table->db, NULL, &numbers, DB_FAST_STAT);
    if (error != 0) {
        return error;
    }
    uint64_t bytes = (uint64_t) numbers->bt_pagecnt * numbers->bt_pagesize;
    mem_free(numbers); /* the library has allocated this memory with malloc */
    const char *path = STR_FORMAT(BDB_PATH_MAX, "%s/%s.db", self->dir, table->name);
    if (lstat(path, &info) != 0) {
        return errno;
    }
    return (uint64_t) info.st_size < bytes ? DB_PAGE_NOTFOUND : 0;
}

/* Read the seal; 0: the table has none. */
static int bdb_table_read_seal(const struct bdb_table *table, uint64_t *ret_seal)
{
    LOCAL_BUF(value);
    int error = bdb_read(table->db, NULL, BDB_SEAL_KEY, &value);
    *ret_seal = 0;
    if (error == 0 && value.size == sizeof(*ret_seal)) {
        memcpy(ret_seal, value.data, sizeof(*ret_seal));
    }
    return error == DB_NOTFOUND ? 0 : error == DB_BUFFER_SMALL ? ENOMEM : error;
}

/* Open and check all tables: damage must be found now, while it can still be repaired. */
static int bdb_tables_open(struct bdb *self)
{
    bool has_any = false;
    for (const char *const *name = self->names; *name != NULL; name++) {
        has_any = has_any || bdb_has_file(self->dir, BDB_FILE_NAME(*name));
    }
    if (!has_any) {
        return bdb_write_seals(self, true);
    }
    uint64_t seal = 0;
    for (const char *const *name = self->names; *name != NULL; name++) {
        uint64_t own_seal;
        int error = bdb_table_make(self, *name, NULL);
        if (error != 0) {
            return error;
        }
        const struct bdb_table *table = LIST_ENTRY(self->tables.previous, struct bdb_table, link);
        if ((error = bdb_table_check_size(self, table)) != 0 ||
            (error = bdb_table_read_seal(table, &own_seal)) != 0) {
            return error;
        }
        if (name != self->names && own_seal != seal) {
            return DB_VERIFY_BAD;
        }
        seal = own_seal;
    }
    /* If the end of the library's log is lost, the library notices it when it writes the first
     * page, so write one now. */
    int error = bdb_write_seals(self, false);
    return error != 0 ? error : self->env->txn_checkpoint(self->env, 0, 0, DB_FORCE);
}

/* Close all handles of the library, also after an error. */
static void bdb_env_close(struct bdb *self)
{
    u_int32_t flags = self->poisoned ? DB_NOSYNC : 0;
    LIST_POP_EACH (struct bdb_table, table, &self->tables, link) {
        if (table->db != NULL) {                       /* a failed wipe may have closed it */
            (void) table->db->close(table->db, flags); /* unwritten changes are replayed */
        }
        mem_free(table);
    }
    if (self->env != NULL) {
        (void) self->env->close(self->env, 0);
        self->env = NULL;
    }
}

/* Recovery runs in its own thread, so that the daemon does not hang if the library never
 * returns. */
struct bdb_opening {
    struct bdb *bdb;
    pthread_mutex_t lock;
    pthread_cond_t done;
    bool is_done;
    int error;
};

static void *bdb_opening_run(void *ud)
{
    struct bdb_opening *opening = (struct bdb_opening *) ud;
    opening->error = bdb_env_open(opening->bdb);
    if (opening->error == 0) {
        opening->error = bdb_tables_open(opening->bdb);
    }
    (void) pthread_mutex_lock(&opening->lock);
    opening->is_done = true;
    (void) pthread_cond_signal(&opening->done);
    (void) pthread_mutex_unlock(&opening->lock);
    return NULL;
}

/* Wait by the monotonic clock, because the wall clock may be set in the meantime, especially while
 * a machine starts. */
static bool bdb_opening_wait(struct bdb_opening *self)
{
    struct timespec deadline;
    (void) clock_gettime(CLOCK_MONOTONIC, &deadline);
    deadline.tv_sec += BDB_RECOVER_SECONDS_MAX;
    int error = 0;
    (void) pthread_mutex_lock(&self->lock);
    while (!self->is_done && error == 0) {
        error = pthread_cond_clockwait(&self->done, &self->lock, CLOCK_MONOTONIC, &deadline);
    }
    bool is_done = self->is_done;
    (void) pthread_mutex_unlock(&self->lock);
    return is_done;
}

/* Returns 0, or an error of the library. ETIMEDOUT: the thread is still running, and still uses
 * `self`. */
static int bdb_try_open(struct bdb *self)
{
    struct bdb_opening *opening = MEM_NEW(struct bdb_opening);
    opening->bdb = self;
    (void) pthread_mutex_init(&opening->lock, NULL); /* cannot fail without attributes */
    (void) pthread_cond_init(&opening->done, NULL);
    pthread_t thread;
    int error = pthread_create(&thread, NULL, bdb_opening_run, opening);
    if (error != 0) {
        mem_free(opening);
        return error == EAGAIN ? ENOMEM : error;
    }
    if (!bdb_opening_wait(opening)) {
        (void) pthread_detach(thread);
        return ETIMEDOUT;
    }
    (void) pthread_join(thread, NULL);
    error = opening->error;
    mem_free(opening);
    if (error != 0) {
        self->poisoned = true;
        bdb_env_close(self);
        self->poisoned = false;
    }
    return error;
}

/* Create the directory DIR.bad-<time>, with a number appended if it exists. */
static int bdb_make_bad_dir(const struct bdb *self, char *path, size_t path_size)
{
    unsigned long long now = (unsigned long long) time(NULL);
    for (unsigned i = 0; i < BDB_BAD_TRIES; i++) {
        char number[16] = "";
        if (i > 0) {
            (void) snprintf(number, sizeof(number), "-%u", i);
        }
        int size = snprintf(path, path_size, "%s" BDB_BAD_SUFFIX "%llu%s", self->dir, now, number);
        if (size < 0 || (size_t) size >= path_size) {
            return ERR_TOO_LARGE;
        }
        if (mkdir(path, 0700) == 0) {
            return 0;
        }
        if (errno != EEXIST) {
            return err_from_errno(errno);
        }
    }
    return ERR_IO;
}

/* Move all files except the lock and the reserved space. Durable on return. */
static int bdb_move_files(struct fs_list *from, int to_fd)
{
    while (fs_list_next(from)) {
        if (strcmp(from->name, BDB_LOCK_FILE) != 0 && strcmp(from->name, BDB_ROOM_FILE) != 0 &&
            renameat(from->fd, from->name, to_fd, from->name) < 0) {
            return err_from_errno(errno);
        }
    }
    if (from->error != 0) {
        return from->error;
    }
    return fsync(to_fd) < 0 || fsync(from->fd) < 0 ? err_from_errno(errno) : 0;
}

static int bdb_move_aside(const struct bdb *self)
{
    char bad[BDB_PATH_MAX];
    int error = bdb_make_bad_dir(self, bad, sizeof(bad));
    if (error != 0) {
        return error;
    }
    struct fs_list from = fs_list_open(AT_FDCWD, self->dir);
    LOCAL_FD(to_fd, fs_open_dir(bad));
    error = to_fd < 0 ? to_fd : bdb_move_files(&from, to_fd);
    (void) fs_list_close(&from); /* bdb_move_files has returned its error */
    return error;
}

static void bdb_free(struct bdb *self)
{
    fs_close(self->lock_fd);
    mem_free(self->dir);
    mem_free(self);
}

/* Open the environment. Returns 0, or an error of the library. A full disk looks like damage. So if
 * this fails on a full disk, release the reserved disk space and try again. */
static int bdb_try_with_room(struct bdb *self)
{
    int result = bdb_try_open(self);
    if (result == 0 || result == ETIMEDOUT || !bdb_room_is_short(self->dir)) {
        return result;
    }
    if (bdb_room_give(self->dir)) {
        result = bdb_try_open(self);
    }
    return result != 0 && result != ETIMEDOUT && bdb_room_is_short(self->dir) ? ENOSPC : result;
}

static int bdb_open_or_rebuild(struct bdb *self, bool *ret_rebuilt)
{
    bool rebuilt = bdb_has_file(self->dir, BDB_DAMAGED_FILE) || bdb_lost_its_log(self->dir);
    int error = rebuilt ? bdb_move_aside(self) : 0;
    if (error != 0) {
        return error;
    }
    int result = bdb_try_with_room(self);
    if (result == ETIMEDOUT) {
        (void) bdb_move_aside(self); /* the next start finds an empty directory */
        return ERR_TIMEOUT;
    }
    if (result != 0 && !bdb_is_worldly(result) && !rebuilt) {
        rebuilt = true;
        error = bdb_move_aside(self);
        if (error != 0) {
            return error;
        }
        result = bdb_try_with_room(self);
    }
    *ret_rebuilt = rebuilt;
    return result != 0 ? bdb_error(result) : 0;
}

int bdb_open(const char *dir, uint64_t cache_bytes, const char *const *tables, bool *ret_rebuilt,
             struct bdb **ret_bdb)
{
    return bdb_open_wipeable(dir, cache_bytes, tables, 0, ret_rebuilt, ret_bdb);
}

int bdb_open_wipeable(const char *dir, uint64_t cache_bytes, const char *const *tables,
                      unsigned wipeable_count, bool *ret_rebuilt, struct bdb **ret_bdb)
{
    if (strlen(dir) > BDB_DIR_MAX) {
        return ERR_TOO_LARGE;
    }
    int error = fs_make_dirs(dir);
    if (error != 0) {
        return error;
    }
    if (bdb_has_file(dir, "DB_CONFIG")) {
        return ERR_BAD_FORMAT;
    }
    int pid;
    int lock_fd = dirlock_take(dir, &pid);
    if (lock_fd < 0) {
        return lock_fd;
    }
    fs_write_in_place(dir);
    struct bdb *self = MEM_NEW(struct bdb);
    self->dir = mem_strdup(dir);
    self->cache_bytes = cache_bytes != 0 ? cache_bytes : BDB_CACHE_DEFAULT;
    self->lock_fd = lock_fd;
    self->names = tables;
    self->wipeable_count = wipeable_count;
    list_init(&self->tables);
    bdb_wipe_cancel(self); /* a crash may have left a copy */

    bool rebuilt = false;
    error = bdb_open_or_rebuild(self, &rebuilt);
    if (error == ERR_TIMEOUT) {
        return error; /* the thread holds `self` and the lock until the process ends */
    }
    if (error != 0) {
        bdb_free(self);
        return error;
    }
    bdb_room_take(dir);
    *ret_rebuilt = rebuilt;
    *ret_bdb = self;
    return 0;
}

void bdb_close(struct bdb **self)
{
    struct bdb *bdb = *self;
    if (bdb == NULL) {
        return;
    }
    bdb_take_back(bdb);
    bdb_abort(&bdb->txn);
    bdb_wipe_cancel(bdb);
    (void) bdb_checkpoint(bdb); /* if this fails, the next recovery only takes longer */
    bdb_env_close(bdb);
    bdb_free(bdb);
    *self = NULL;
}

const char *bdb_problem(const struct bdb *self)
{
    return self->problem;
}

/* --- tables --- */

struct bdb_table *bdb_table(struct bdb *self, const char *name)
{
    LIST_EACH (struct bdb_table, table, &self->tables, link) {
        if (strcmp(table->name, name) == 0) {
            return table;
        }
    }
    INVARIANT(false); /* the table was not given to bdb_open */
    return NULL;
}

/* --- transactions --- */

void bdb_lend(struct bdb *self, void (*finish)(void *ud), void *ud)
{
    INVARIANT(self->finish == NULL);
    self->finish = finish;
    self->finish_ud = ud;
}

bool bdb_is_lent(const struct bdb *self)
{
    return self->finish != NULL;
}

void bdb_take_back(struct bdb *self)
{
    if (self->finish != NULL) {
        self->finish(self->finish_ud);
        self->finish = NULL;
        INVARIANT(self->txn == NULL);
    }
}

int bdb_begin(struct bdb *self, struct bdb_txn **ret_txn)
{
    bdb_take_back(self);
    INVARIANT(self->txn == NULL); /* without a lock subsystem only one transaction is safe */

    if (self->poisoned) {
        return ERR_POISONED;
    }
    DB_TXN *txn;
    int error = bdb_check(self, self->env->txn_begin(self->env, NULL, &txn, 0));
    if (error != 0) {
        return error;
    }
    self->txn = MEM_NEW(struct bdb_txn);
    self->txn->bdb = self;
    self->txn->txn = txn;
    *ret_txn = self->txn;
    return 0;
}

/* Allocate disk space for new pages that are still only in the cache. Recovery must write them
 * all, even if the disk has become full. If this fails, the next commit tries again. */
static void bdb_table_allocate(struct bdb_table *table)
{
    DB *db = table->db;
    DB_MPOOLFILE *pages = db->get_mpf(db);
    db_pgno_t last = 0;
    u_int32_t page_bytes = 0;
    int fd = -1;
    if (pages->get_last_pgno(pages, &last) != 0 || db->get_pagesize(db, &page_bytes) != 0) {
        return;
    }
    off_t missing = ((off_t) last + 1) * page_bytes - table->allocated_bytes;
    if (missing > 0 && db->fd(db, &fd) == 0 &&
        fallocate(fd, FALLOC_FL_KEEP_SIZE, table->allocated_bytes, missing) == 0) {
        table->allocated_bytes += missing;
    }
}

int bdb_commit(struct bdb_txn **txn)
{
    struct bdb *self = (*txn)->bdb;
    INVARIANT(self->txn == *txn);

    if (self->poisoned) {
        bdb_abort(txn);
        return ERR_POISONED;
    }
    LIST_EACH (struct bdb_table, table, &self->tables, link) {
        bdb_table_allocate(table);
    }
    int error = bdb_check(self, (*txn)->txn->commit((*txn)->txn, 0));
    mem_free(*txn); /* the library has freed its handle, even if commit failed */
    self->txn = NULL;
    *txn = NULL;
    return error;
}

void bdb_abort(struct bdb_txn **txn)
{
    struct bdb_txn *self = *txn;
    if (self == NULL) {
        return;
    }
    struct bdb *bdb = self->bdb;
    /* if this fails, all later calls fail */
    (void) bdb_check(bdb, self->txn->abort(self->txn));
    *txn = NULL;
    bdb->txn = NULL;
    mem_free(self);
}

/* --- values --- */

int bdb_get(struct bdb_table *table, struct bdb_txn *txn, struct span key, struct buf *out)
{
    bdb_take_back(table->bdb);
    if (table->bdb->poisoned) {
        return ERR_POISONED;
    }
    int error = bdb_read(table->db, txn != NULL ? txn->txn : NULL, key, out);
    return error == DB_BUFFER_SMALL ? ERR_NO_MEMORY : bdb_check(table->bdb, error);
}

int bdb_put(struct bdb_table *table, struct bdb_txn *txn, struct span key, struct span value)
{
    INVARIANT(txn != NULL);
    INVARIANT(key.size < UINT32_MAX && value.size < UINT32_MAX);

    if (table->bdb->poisoned) {
        return ERR_POISONED;
    }
    DBT wanted = bdb_dbt(key);
    DBT content = bdb_dbt(value);
    return bdb_check(table->bdb, table->db->put(table->db, txn->txn, &wanted, &content, 0));
}

int bdb_delete(struct bdb_table *table, struct bdb_txn *txn, struct span key)
{
    INVARIANT(txn != NULL);

    if (table->bdb->poisoned) {
        return ERR_POISONED;
    }
    DBT wanted = bdb_dbt(key);
    int error = bdb_check(table->bdb, table->db->del(table->db, txn->txn, &wanted, 0));
    return error == ERR_NOT_FOUND ? 0 : error;
}

int bdb_walk(struct bdb_table *table, struct span prefix, bdb_visit_fn *visit, void *ud)
{
    struct bdb *self = table->bdb;
    bdb_take_back(self);
    if (self->poisoned) {
        return ERR_POISONED;
    }
    DBC *cursor;
    DB_TXN *txn = self->txn != NULL ? self->txn->txn : NULL;
    int error = bdb_check(self, table->db->cursor(table->db, txn, &cursor, 0));
    if (error != 0) {
        return error;
    }
    /* A cursor has memory of its own. It ends here: in this thread, and within its transaction. */
    DBT key = bdb_dbt(prefix);
    DBT value = bdb_dbt(span_make(NULL, 0));
    u_int32_t move = prefix.size > 0 ? DB_SET_RANGE : DB_FIRST;
    bool stopped = false;
    int result = 0;
    while (!stopped && (result = cursor->get(cursor, &key, &value, move)) == 0) {
        struct span at = span_make(key.data, key.size);
        if (at.size < prefix.size || !span_equal(span_make(at.data, prefix.size), prefix)) {
            break;
        }
        move = DB_NEXT;
        if (!span_equal(at, BDB_SEAL_KEY)) {
            stopped = visit(ud, at, span_make(value.data, value.size)) != 0;
        }
    }
    error = bdb_check(self, result);
    int closed = bdb_check(self, cursor->close(cursor));
    if (error == ERR_NOT_FOUND) {
        error = 0; /* there are no more keys */
    }
    return error != 0 ? error : closed;
}

static int bdb_write_checkpoint(struct bdb *self)
{
    if (self->poisoned) {
        return ERR_POISONED;
    }
    int error = self->txn == NULL ? bdb_check(self, bdb_write_seals(self, false)) : 0;
    if (error == 0) {
        error = bdb_check(self, self->env->txn_checkpoint(self->env, 0, 0, 0));
    }
    if (error != 0) {
        return error;
    }
    error = bdb_check(self, self->env->log_archive(self->env, NULL, DB_ARCH_REMOVE));
    bdb_room_take(self->dir); /* if the reserved space was released, the disk may have room again */
    return error;
}

int bdb_checkpoint(struct bdb *self)
{
    bdb_take_back(self);
    return bdb_write_checkpoint(self);
}

int bdb_commit_durably(struct bdb_txn **txn)
{
    struct bdb *self = (*txn)->bdb;
    int error = bdb_commit(txn);
    return error == 0 ? bdb_write_checkpoint(self) : error;
}

bool bdb_has_room(const struct bdb *self, bool is_urgent)
{
    return bdb_room_allows_writing(self->dir, is_urgent);
}
