/* bdb_wipe: destroys the earlier values of the wipeable tables. Those values stay in free pages, in
 * unused parts of pages, in the cache and in the log. So each table is copied into a new file, and
 * then the log moves on to a new file.
 *
 * The copy is written outside the environment, so a failure there does no harm. One rename replaces
 * the table. The library's recovery finds a table by its name, and would apply the old file's log
 * records to the new file. So a checkpoint must come directly before the rename. */
#include "common/store/bdb_private.h"

#include <errno.h>
#include <ftw.h>
#include <libgen.h>
#include <stdio.h>
#include <sys/stat.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/thread.h"
#include "common/store/bdb_room.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"

enum {
    STEP_BYTES = 256 << 10, /* whoever needs the database waits for one step */
    ROW_BYTES = 64,         /* what a row counts besides its value */
    FILLER_BYTES = 2000,    /* the library cuts a longer message */
    FOLDERS_OPEN_MAX = 8,
};

#define COPY_NAME           "copy.tmp"
#define PATH_IN(self, name) STR_FORMAT(BDB_PATH_MAX, "%s/%s", (self)->dir, (name))

static int sync_dir(const char *path)
{
    LOCAL_FD(fd, fs_open_dir(path));
    return fd < 0 ? fd : fs_sync_dir(NULL, fd);
}

static int force_checkpoint(struct bdb *self)
{
    return bdb_check(self, self->env->txn_checkpoint(self->env, 0, 0, DB_FORCE));
}

/* --- damaged databases --- */

static int remove_entry(const char *path, const struct stat *info, int type, struct FTW *place)
{
    (void) info;
    (void) type;
    (void) place;
    return remove(path);
}

static int delete_bad_dirs(const struct bdb *self)
{
    const char *parent = dirname(STR_FORMAT(BDB_PATH_MAX, "%s", self->dir));
    const char *slash = strrchr(self->dir, '/');
    const char *prefix =
        STR_FORMAT(BDB_PATH_MAX, "%s" BDB_BAD_SUFFIX, slash != NULL ? slash + 1 : self->dir);
    int error = 0;
    struct fs_list list = fs_list_open(AT_FDCWD, parent);
    while (error == 0 && fs_list_next(&list)) {
        if (strncmp(list.name, prefix, strlen(prefix)) != 0) {
            continue;
        }
        const char *path = STR_FORMAT(BDB_PATH_MAX + NAME_MAX, "%s/%s", parent, list.name);
        error = nftw(path, remove_entry, FOLDERS_OPEN_MAX, FTW_DEPTH | FTW_PHYS | FTW_MOUNT) == 0
                    ? fs_sync_dir(NULL, list.fd)
                    : err_from_errno(errno);
    }
    return fs_list_close(&list) != 0 ? list.error : error;
}

/* --- the copy of a table --- */

void bdb_wipe_cancel(struct bdb *self)
{
    if (self->wipe.copy != NULL) {
        (void) self->wipe.copy->close(self->wipe.copy, DB_NOSYNC); /* the file is deleted anyway */
    }
    buf_release(&self->wipe.next_key);
    self->wipe = (struct bdb_wipe){0};
    /* The library creates a file under the second name. The next copy fails if one remains. */
    (void) remove(PATH_IN(self, COPY_NAME));
    (void) remove(PATH_IN(self, "__db." COPY_NAME));
}

/* Does a copy fit on the disk, and leave the room that the database needs to go on? */
static bool has_room_for_copy(const struct bdb_table *table)
{
    struct stat info;
    uint64_t free_bytes = 0;
    LOCAL_FD(dir_fd, fs_open_dir(table->bdb->dir));
    if (fstatat(dir_fd, BDB_FILE_NAME(table->name), &info, 0) != 0 ||
        fs_free_bytes(dir_fd, &free_bytes) != 0) {
        return true; /* unknown: if there is no room, a write fails */
    }
    return free_bytes >= (uint64_t) info.st_size + 2 * (uint64_t) BDB_ROOM_BYTES;
}

/* Without this function, the library prints to standard error. */
static void ignore_message(const DB_ENV *env, const char *prefix, const char *message)
{
    (void) env;
    (void) prefix;
    (void) message;
}

static int begin_copy(struct bdb *self, const struct bdb_table *table)
{
    if (!has_room_for_copy(table)) {
        return ERR_STORAGE_FULL;
    }
    if (db_create(&self->wipe.copy, NULL, 0) != 0) {
        return ERR_NO_MEMORY;
    }
    DB *copy = self->wipe.copy;
    copy->set_errcall(copy, ignore_message);
    int error = 0;
    if ((error = copy->set_flags(copy, DB_CHKSUM)) != 0 ||
        (error = copy->set_pagesize(copy, BDB_WIPEABLE_PAGE_BYTES)) != 0 ||
        (error = copy->open(copy, NULL, PATH_IN(self, COPY_NAME), NULL, DB_BTREE,
                            DB_CREATE | DB_EXCL | DB_THREAD, BDB_FILE_MODE)) != 0) {
        return bdb_error(error);
    }
    return 0;
}

static int copy_rows(struct bdb *self, DBC *cursor)
{
    struct bdb_wipe *wipe = &self->wipe;
    DBT key = bdb_dbt(buf_span(&wipe->next_key));
    DBT value = {0};
    uint64_t bytes = 0;
    int result = cursor->get(cursor, &key, &value, key.size != 0 ? DB_SET_RANGE : DB_FIRST);
    for (; result == 0; result = cursor->get(cursor, &key, &value, DB_NEXT)) {
        if (bytes >= STEP_BYTES) {
            buf_set(&wipe->next_key, span_make(key.data, key.size));
            return 0;
        }
        int error = wipe->copy->put(wipe->copy, NULL, &key, &value, 0);
        if (error != 0) {
            return bdb_error(error);
        }
        bytes += value.size + ROW_BYTES;
    }
    wipe->is_copied = result == DB_NOTFOUND;
    return wipe->is_copied ? 0 : bdb_check(self, result);
}

/* Copy some rows, and sync them: one large sync at the end would hold up the journal's syncs. */
static int continue_copy(struct bdb *self, const struct bdb_table *table)
{
    DBC *cursor;
    int error = bdb_check(self, table->db->cursor(table->db, NULL, &cursor, 0));
    if (error != 0) {
        return error;
    }
    error = copy_rows(self, cursor);
    int closed = bdb_check(self, cursor->close(cursor));
    if (error != 0 || closed != 0) {
        return error != 0 ? error : closed;
    }
    error = self->wipe.copy->sync(self->wipe.copy, 0);
    return error != 0 ? bdb_error(error) : 0;
}

/* Give the copy the table's seal, which a checkpoint may have changed, and close the copy. */
static int end_copy(struct bdb *self, const struct bdb_table *table)
{
    LOCAL_BUF(seal);
    int error = bdb_check(self, bdb_read(table->db, NULL, BDB_SEAL_KEY, &seal));
    if (error != 0) {
        return error;
    }
    DB *copy = self->wipe.copy;
    DBT key = bdb_dbt(BDB_SEAL_KEY);
    DBT value = bdb_dbt(buf_span(&seal));
    error = copy->put(copy, NULL, &key, &value, 0);
    int closed = copy->close(copy, 0);
    self->wipe.copy = NULL;
    self->wipe.is_copied = false;
    buf_release(&self->wipe.next_key);
    return error != 0 || closed != 0 ? bdb_error(error != 0 ? error : closed) : 0;
}

/* Close a table's replaced file. Its pages are cleared first, because they stay in the cache, where
 * new pages would inherit their bytes. Returns the library's error code. */
static int close_replaced(DB *db)
{
    DB_MPOOLFILE *pages = db->get_mpf(db);
    db_pgno_t last = 0;
    u_int32_t page_bytes = 0;
    int error = db->get_pagesize(db, &page_bytes);
    if (error == 0) {
        error = pages->get_last_pgno(pages, &last);
    }
    for (db_pgno_t i = 1; error == 0 && i <= last; i++) { /* page 0 has no rows */
        db_pgno_t number = i;
        void *page = NULL;
        error = pages->get(pages, &number, NULL, 0, (void *) &page);
        if (error == 0) {
            memset(page, 0, page_bytes);
            error = pages->put(pages, page, DB_PRIORITY_VERY_LOW, 0);
        }
        error = error == DB_PAGE_NOTFOUND ? 0 : error;
    }
    int closed = db->close(db, DB_NOSYNC);
    return error != 0 ? error : closed;
}

static void *free_file(void *ud)
{
    int *fd = ud;
    fs_free_in_steps(*fd);
    fs_close(*fd);
    mem_free(fd);
    return NULL;
}

/* Freeing a deleted file can take as long as many steps, so a thread of its own does that.
 * Takes the descriptor. */
static void free_in_background(int fd)
{
    pthread_t thread;
    int *own = MEM_NEW(int);
    *own = fd;
    if (thread_start_masked(&thread, free_file, own) == 0) {
        (void) pthread_detach(thread); /* cannot fail: the thread exists */
    } else {
        (void) free_file(own);
    }
}

/* Continue with the copy, which has got the table's name. */
static int reopen_table(struct bdb *self, struct bdb_table *table)
{
    /* The log must get no change of the new file while a power loss can undo the rename. */
    int error = sync_dir(self->dir);
    if (error != 0) {
        self->poisoned = true;
        return error;
    }
    DB *old = table->db;
    table->db = NULL;
    table->allocated_bytes = 0;
    self->wipe.tables_done++;
    error = bdb_check(self, close_replaced(old));
    return error != 0 ? error : bdb_check(self, bdb_file_open(self, table->name, NULL, &table->db));
}

static int replace_table(struct bdb *self, struct bdb_table *table)
{
    int error = 0;
    if ((error = end_copy(self, table)) != 0 || (error = force_checkpoint(self)) != 0) {
        return error;
    }
    const char *path = PATH_IN(self, BDB_FILE_NAME(table->name));
    int old_fd = fs_open_file(NULL, AT_FDCWD, path, O_WRONLY);
    if (old_fd < 0) {
        return old_fd;
    }
    error = rename(PATH_IN(self, COPY_NAME), path) == 0 ? reopen_table(self, table)
                                                        : err_from_errno(errno);
    if (error == 0) {
        free_in_background(old_fd);
    } else {
        fs_close(old_fd);
    }
    return error;
}

/* --- the log --- */

/* Returns the library's error code. */
static int read_log_number(DB_ENV *env, uint32_t *ret_number)
{
    DB_LOG_STAT *numbers = NULL;
    int error = env->log_stat(env, &numbers, 0);
    if (error == 0) {
        *ret_number = numbers->st_cur_file;
        mem_free(numbers); /* the library has allocated this memory with malloc */
    }
    return error;
}

/* Fill the log's file with messages: the library has no call that begins a new file. Returns the
 * library's error code. */
static int fill_log_file(DB_ENV *env)
{
    uint32_t first = 0;
    int error = read_log_number(env, &first);
    for (uint32_t number = first; error == 0 && number == first;) {
        error = env->log_printf(env, NULL, "%*s", FILLER_BYTES, "");
        if (error == 0) {
            error = read_log_number(env, &number);
        }
    }
    return error;
}

static int replace_log(struct bdb *self)
{
    int error = 0;
    if ((error = bdb_check(self, fill_log_file(self->env))) != 0 ||
        (error = force_checkpoint(self)) != 0 ||
        (error = sync_dir(self->dir)) != 0 || /* the new file must outlast the old ones */
        (error = bdb_check(self, self->env->log_archive(self->env, NULL, DB_ARCH_REMOVE))) != 0) {
        return error;
    }
    /* The library does not report a file that it could not remove. */
    char **unneeded = NULL;
    error = bdb_check(self, self->env->log_archive(self->env, &unneeded, 0));
    if (error == 0 && unneeded != NULL) {
        error = ERR_IO;
    }
    mem_free((void *) unneeded);
    return error != 0 ? error : sync_dir(self->dir);
}

/* --- steps --- */

static int take_step(struct bdb *self)
{
    struct bdb_wipe *wipe = &self->wipe;
    if (self->poisoned) {
        return ERR_POISONED;
    }
    if (!wipe->has_begun) {
        wipe->has_begun = true;
        return delete_bad_dirs(self);
    }
    if (bdb_room_is_short(self->dir)) {
        return ERR_STORAGE_FULL;
    }
    if (wipe->tables_done == self->wipeable_count) {
        wipe->has_begun = false;
        return replace_log(self);
    }
    struct bdb_table *table = bdb_table(self, self->names[wipe->tables_done]);
    if (wipe->copy == NULL) {
        return begin_copy(self, table);
    }
    return wipe->is_copied ? replace_table(self, table) : continue_copy(self, table);
}

int bdb_wipe_step(struct bdb *self)
{
    INVARIANT(self->txn == NULL);
    int error = take_step(self);
    if (error == 0 && self->wipe.has_begun) {
        return ERR_AGAIN;
    }
    bdb_wipe_cancel(self);
    return error;
}
