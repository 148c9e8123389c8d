/* ids_files: see the header. Owns the folder, and the file that a thread is writing. Must write the
 * runs of a stream in order: recovery reads no record below the newest run. */
#include "logd/ids/files.h"

#include <stdio.h>
#include <stdlib.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/str.h"
#include "common/store/bdb.h"
#include "common/store/objects.h"
#include "logd/base/core.h"
#include "logd/chunk/task.h"

enum {
    NUMBER_SIZE = 17, /* in a name, with the next character */
    NAME_SIZE = 64,
    CRC_SIZE = 4,
    FILE_BYTES_MAX = 16 << 20,
    TURN_BYTES = 1 << 20,
    PAUSE_MS = 5000, /* after an error */
};

static const uint8_t MAGIC[8] = {'R', 'G', 'I', 'D', 'S', 0, 0, 1};

struct name {
    char text[NAME_SIZE];
};

struct ids_files {
    struct ids_pool *pool;
    struct objects folder; /* it is made for the first file; until then, dir_fd is -1 */
    struct list queue;     /* struct ids whose runs may lack files */
    struct wheel_timer pause;
    bool has_failed; /* the last file */
    int restore_error;
    /* The current file: */
    struct ids *ids;
    struct ids_run *run; /* NULL: none */
    uint32_t part;       /* the next one to read */
    struct name name;
    struct buf content;
    struct task task;
};

static struct name name_of(uint64_t log_group, const struct ids_run *run, const char *suffix)
{
    struct name name;
    (void) snprintf(name.text, sizeof(name.text), "%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64 "%s",
                    log_group, run->number, run->upto, suffix);
    return name;
}

static int open_folder(struct ids_files *self)
{
    const char *address = STR_FORMAT(4100, "dir:%s/ids", self->pool->logd->options.data_dir);
    return self->folder.dir_fd >= 0 ? 0 : objects_open(&self->folder, address, NULL);
}

/* Waits for the thread. Returns its result. */
static int end_file(struct ids_files *self)
{
    int error = task_end(&self->task);
    self->task = (struct task){0};
    self->ids = NULL;
    self->run = NULL;
    self->part = 0;
    buf_release(&self->content);
    return error;
}

static void files_on_end(void *ud)
{
    struct ids_files *self = ud;
    (void) end_file(self); /* the next start looks for the file */
    fs_close(self->folder.dir_fd);
    self->folder.dir_fd = -1;
}

static void files_on_pause(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    loop_wake(ud);
}

struct ids_files *ids_files_new(struct ids_pool *pool)
{
    struct logd *logd = pool->logd;
    struct ids_files *self = OWNER_NEW(logd->owner, struct ids_files);
    self->pool = pool;
    self->folder.dir_fd = -1;
    list_init(&self->queue);
    owner_timer(logd->owner, &self->pause, files_on_pause, logd->loop);
    owner_on_end(logd->workers, files_on_end, self);
    return self;
}

/* --- writing --- */

static struct ids_run *next_run(struct ids *ids)
{
    LIST_EACH (struct ids_run, run, &ids->runs, link) {
        if (!run->has_file) {
            return run;
        }
        if (run->upto > ids->files_below) {
            break;
        }
    }
    return NULL;
}

bool ids_files_want(struct ids *ids, uint64_t offset)
{
    struct ids_files *self = ids->pool->files;
    ids->files_below = max_u64(ids->files_below, offset);
    if (next_run(ids) == NULL) {
        return true;
    }
    list_push_once(&self->queue, &ids->files_link);
    loop_wake(ids->pool->logd->loop);
    return self->has_failed;
}

/* @thread task */
static int write_file(void *ud)
{
    struct ids_files *self = ud;
    uint8_t crc[CRC_SIZE];
    uint64_t free_bytes = 0;
    bytes_put_u32(crc, crc32c_extend(0, buf_span(&self->content)));
    buf_append(&self->content, span_make(crc, sizeof(crc)));
    int error = fs_free_bytes(self->folder.dir_fd, &free_bytes);
    if (error == 0 &&
        free_bytes < self->content.size + self->pool->logd->options.journal.disk_free_min) {
        return ERR_STORAGE_FULL;
    }
    error =
        error == 0 ? objects_put(&self->folder, self->name.text, buf_span(&self->content)) : error;
    return error == 0
               ? objects_delete(&self->folder, STR_FORMAT(NAME_SIZE + 4, "%s.old", self->name.text))
               : error;
}

static void on_written(void *ud)
{
    loop_wake(ud);
}

static void finish_file(struct ids_files *self, int error)
{
    struct logd *logd = self->pool->logd;
    self->run->has_file = error == 0;
    if (error != 0 && !self->has_failed) {
        log_warn(
            "message ids cannot be copied into a file",
            "dir=%s/ids error=%s reason=\"%s\" action=\"only the database has them; tried again\"",
            logd->options.data_dir, err_name(error), err_reason(error));
    }
    if (error != 0) {
        loop_timer_start(logd->loop, &self->pause, PAUSE_MS);
    }
    self->has_failed = error != 0;
    (void) end_file(self); /* the result is known */
}

/* Read some rows, and start the thread after the last one. */
static int read_rows(struct ids_files *self)
{
    size_t until = self->content.size + TURN_BYTES;
    int error = 0;
    while (error == 0 && self->part < ids_run_parts(self->run)) {
        if (self->content.size >= until) {
            return 0;
        }
        error = ids_row_append(self->ids, self->run, self->part++, &self->content);
    }
    if (error != 0) {
        logd_fail(self->pool->logd, "database failed", err_name(error));
        return error;
    }
    self->name = name_of(self->ids->of.log_group, self->run, "");
    self->task = (struct task){
        .work = write_file, .work_ud = self, .done = on_written, .done_ud = self->pool->logd->loop};
    error = open_folder(self);
    return error == 0 ? task_start(&self->task) : error;
}

bool ids_files_turn(struct ids_files *self)
{
    if (self->task.is_started && task_is_done(&self->task)) {
        finish_file(self, task_end(&self->task));
    }
    while (self->run == NULL && !list_is_empty(&self->queue) &&
           !wheel_timer_is_running(&self->pause)) {
        struct ids *ids = LIST_ENTRY(self->queue.next, struct ids, files_link);
        list_remove(&ids->files_link);
        self->run = next_run(ids);
        if (self->run != NULL) {
            self->ids = ids;
            list_push_back(&self->queue, &ids->files_link);
            buf_append(&self->content, span_make(MAGIC, sizeof(MAGIC)));
        }
    }
    if (self->run == NULL || self->task.is_started) {
        return false;
    }
    int error = read_rows(self);
    if (error != 0) {
        finish_file(self, error);
    }
    return true;
}

/* --- changes of runs. Their errors are ignored: at worst, a lost database brings an ID back --- */

void ids_files_renew(struct ids *ids, struct ids_run *run)
{
    struct ids_files *self = ids->pool->files;
    struct name name = name_of(ids->of.log_group, run, "");
    struct name old = name_of(ids->of.log_group, run, ".old");
    if (self->run == run) {
        (void) end_file(self);
    }
    if (self->folder.dir_fd >= 0) {
        (void) fs_rename(NULL, self->folder.dir_fd, name.text, old.text);
    }
    run->has_file = false;
    (void) ids_files_want(ids, run->upto);
}

void ids_files_delete(struct ids_files *self, uint64_t log_group, const struct ids_run *run)
{
    struct name name = name_of(log_group, run, "");
    struct name old = name_of(log_group, run, ".old");
    if (self->run == run) {
        (void) end_file(self);
    }
    if (self->folder.dir_fd >= 0) {
        (void) objects_delete(&self->folder, name.text);
        (void) objects_delete(&self->folder, old.text);
    }
}

void ids_files_forget(struct ids *ids)
{
    if (ids->pool->files->ids == ids) {
        (void) end_file(ids->pool->files);
    }
    list_remove(&ids->files_link);
}

/* --- at the start --- */

bool ids_files_has(const struct ids_files *self, uint64_t log_group, const struct ids_run *run)
{
    struct name name = name_of(log_group, run, "");
    return self->folder.dir_fd >= 0 && fs_has_file(self->folder.dir_fd, name.text);
}

/* Returns 0, or an error of the database. */
static int restore_run(struct ids_files *self, const char *name, uint64_t log_group,
                       uint64_t number)
{
    LOCAL_BUF(content);
    int error = bdb_has_room(self->pool->bdb, false)
                    ? fs_read_file(self->folder.dir_fd, name, FILE_BYTES_MAX, &content)
                    : ERR_STORAGE_FULL;
    size_t size = content.size - CRC_SIZE;
    if (error == 0 &&
        (content.size < sizeof(MAGIC) + CRC_SIZE ||
         memcmp(content.data, MAGIC, sizeof(MAGIC)) != 0 ||
         crc32c_extend(0, span_make(content.data, size)) != bytes_get_u32(content.data + size))) {
        error = ERR_BAD_FORMAT;
    }
    if (error == 0) {
        error = ids_rows_restore(self->pool, log_group, number,
                                 span_make(content.data + sizeof(MAGIC), size - sizeof(MAGIC)));
        if (error != ERR_BAD_FORMAT) {
            return error;
        }
    }
    log_error("message ids cannot be restored from their file",
              "file=ids/%s error=%s action=\"they are not known any more\"", name, err_name(error));
    if (error == ERR_BAD_FORMAT) {
        (void) objects_delete(&self->folder, name); /* or the next start does it */
    }
    return 0;
}

static void restore_visit(void *ud, const char *name)
{
    struct ids_files *self = ud;
    struct ids_pool *pool = self->pool;
    if (self->restore_error != 0 || strspn(name, "0123456789abcdef-") != 3 * NUMBER_SIZE - 1) {
        return;
    }
    uint8_t key[IDS_RUN_KEY_SIZE];
    uint64_t log_group = strtoull(name, NULL, 16);
    struct ids_run run = {.number = strtoull(name + NUMBER_SIZE, NULL, 16)};
    enum ids_run_state state = IDS_RUN_WRITING;
    int error = bdb_get(pool->runs, NULL, ids_run_key(key, log_group, run.number, 0), &pool->block);
    if (error != 0 && error != ERR_NOT_FOUND) {
        self->restore_error = error;
    } else if (error != 0 || !ids_head_decode(buf_span(&pool->block), &run, &state) ||
               state == IDS_RUN_WRITING) {
        self->restore_error = restore_run(self, name, log_group, run.number);
    } else if (run.upto != strtoull(name + NUMBER_SIZE + NUMBER_SIZE, NULL, 16)) {
        /* an earlier release has given the number to another run */
        (void) objects_delete(&self->folder, name);
    }
}

int ids_files_restore(struct ids_files *self)
{
    const struct logd *logd = self->pool->logd;
    if (!fs_has_file(logd->dir_fd, "ids")) {
        return 0;
    }
    self->restore_error = 0;
    int error = open_folder(self);
    error = error == 0 ? objects_clean(&self->folder) : error;
    error = error == 0 ? objects_list(&self->folder, restore_visit, self) : error;
    if (error != 0) {
        log_error("the folder with message ids cannot be read",
                  "dir=%s/ids error=%s action=\"only the database is used\"",
                  logd->options.data_dir, err_name(error));
    }
    return self->restore_error;
}
