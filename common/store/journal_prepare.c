/* journal_prepare: the preparer thread, which does everything that must not delay the writer. It
 * prepares the next file before the current one is full, writes the .idx of finished files, takes
 * back released files, holds the reserve and watches the free space. It owns the spare files. It
 * must never touch a file that the writer appends to.
 *
 * Full disk: a reserve file is kept for this case. When there is no space for the next file (or
 * less than disk_free_min is free), the journal is full: it refuses data entries, but still accepts
 * control entries, which go to the reserve when the current file is full. Data entries that were
 * accepted before may also go to the reserve: their space was promised (journal_promise). While the
 * journal is full, free space is checked every FULL_RECHECK_MS. The reserve is restored first, then
 * the next file. If less than disk_free_min is free, a check deletes as many spare files as needed;
 * if the reserve does not fit, one.
 *
 * The journal is also full if the working room (working_room.h) is not free. It then still prepares
 * files, for moves. */
#include "common/store/fs.h"
#include "common/store/fs_list.h"
#include "common/store/journal_private.h"

#include <fcntl.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    FULL_RECHECK_MS = 200,
    KEPT_RESERVE_PARTS = 16, /* this part of the reserve is never lent */
    ROOM_RECHECK_MS = 1000,
    KEPT_STEP_BYTES = 4 << 20, /* check at once if so much more must be kept free */
    FILL_STEP_BYTES = 1 << 20,
    /* The writer's syncs wait for each step. So after a step, the preparer pauses until the writer
     * has written a quarter as much, within these limits. An idle writer gets the shortest pause,
     * so the zeros are written soon after the load that has caused them. */
    FILL_PAUSE_MS_MIN = 2,
    FILL_PAUSE_MS_MAX = 100,
    FILL_WRITER_BYTES = FILL_STEP_BYTES / 4,
    /* Zeros make only small syncs faster. While rounds have this size, they would halve the disk's
     * rate for records. */
    BULK_ROUND_BYTES = 48 << 10,
    BULK_LOOK_MS = 100,
};

/* --- room --- */

bool journal_prepare_has_room(struct journal *self, uint64_t bytes)
{
    uint64_t free_bytes = 0;
    uint64_t least = self->disk_free_min + atomic_load(&self->kept_free);
    if (atomic_load(&self->is_lending)) {
        return false;
    }
    if (self->disk_free_min == 0) {
        return true;
    }
    if (fs_free_bytes(self->dir_fd, &free_bytes) != 0) {
        return true; /* the free space is unknown: if there is none, the allocation will fail */
    }
    return free_bytes >= least && free_bytes - least >= bytes;
}

/* Files that are prepared or spare take entries without taking free space. So what those entries
 * need besides can grow far beyond it before the next regular check. */
static bool is_check_due(struct journal *self)
{
    return self->disk_free_min != 0 &&
           atomic_load(&self->kept_free) >= atomic_load(&self->kept_checked) + KEPT_STEP_BYTES;
}

void journal_keep_free(struct journal *self, uint64_t bytes)
{
    atomic_store_explicit(&self->kept_free, bytes, memory_order_relaxed);
    if (is_check_due(self)) {
        pthread_mutex_lock(&self->lock);
        pthread_cond_signal(&self->preparer_wake);
        pthread_mutex_unlock(&self->lock);
    }
}

/* Is the file as good as a new one? It must have all of its disk space. If new files in this
 * directory do not copy on write (fs.h), this one must not do so, either. */
static bool holds_room(const struct journal *self, int fd, uint64_t bytes)
{
    struct stat info;
    return fstat(fd, &info) == 0 && (uint64_t) info.st_size == bytes &&
           (uint64_t) info.st_blocks * 512 >= bytes &&
           fs_copies_on_write(fd) == fs_copies_on_write(self->dir_fd);
}

static bool has_room_for_whole_reserve(const struct journal *self)
{
    uint64_t free_bytes = 0;
    return !atomic_load(&self->is_lending) && fs_free_bytes(self->dir_fd, &free_bytes) == 0 &&
           free_bytes >= self->disk_free_min + self->reserve_wanted_bytes;
}

/* Use a reserve that journal_give_room has made smaller, until there is room for a whole one. */
static bool is_small_reserve(struct journal *self, int fd)
{
    struct stat info;
    uint64_t bytes = fstat(fd, &info) == 0 ? (uint64_t) info.st_size : 0;
    if (bytes < JOURNAL_RESERVE_MIN || bytes >= self->reserve_bytes ||
        !holds_room(self, fd, bytes) || has_room_for_whole_reserve(self)) {
        return false;
    }
    self->reserve_bytes = bytes;
    return true;
}

int journal_prepare_reserve(struct journal *self)
{
    int fd = fs_open_file(self->ops, self->dir_fd, JOURNAL_RESERVE_NAME, O_RDWR);
    if (fd >= 0) {
        bool is_right = holds_room(self, fd, self->reserve_bytes) || is_small_reserve(self, fd);
        (void) close(fd); /* a failed close loses nothing: nothing was written */
        if (is_right) {
            self->reserve_ready = true;
            return 0;
        }
    } else if (fd != ERR_NOT_FOUND) {
        return fd;
    }
    /* Create it under another name first, so that an existing reserve is always complete. */
    fd = journal_file_allocate(self->ops, self->dir_fd, JOURNAL_RESERVE_NAME ".tmp",
                               self->reserve_bytes);
    if (fd == ERR_STORAGE_FULL) {
        return 0;
    }
    if (fd < 0) {
        return fd;
    }
    int error = fs_datasync(self->ops, fd);
    (void) close(fd); /* a failed close loses nothing: the file is synced */
    if (error == 0) {
        error =
            fs_rename(self->ops, self->dir_fd, JOURNAL_RESERVE_NAME ".tmp", JOURNAL_RESERVE_NAME);
    }
    if (error == 0) {
        error = fs_sync_dir(self->ops, self->dir_fd);
    }
    if (error == 0) {
        self->reserve_ready = true;
    }
    return error;
}

int journal_prepare_from_reserve(struct journal *self, struct journal_file *ret_file)
{
    if (self->preparer.next_seq > UINT32_MAX) {
        return ERR_STORAGE_FULL;
    }
    int fd = fs_open_file(self->ops, self->dir_fd, JOURNAL_RESERVE_NAME, O_RDWR);
    if (fd < 0) {
        return fd;
    }
    struct journal_file file = {
        .header = {.seq = self->preparer.next_seq,
                   .file_bytes = self->reserve_bytes,
                   .previous = self->preparer.next_seq - 1,
                   .is_fresh = true,
                   .version = journal_version(self)},
        .fd = fd,
    };
    int error = journal_file_adopt(self->ops, self->dir_fd, JOURNAL_RESERVE_NAME, fd, &file.header);
    if (error != 0) {
        (void) close(fd); /* the error is reported already */
        return error;
    }
    self->preparer.next_seq++;
    *ret_file = file;
    return 0;
}

/* --- files --- */

/* Take a spare file of the right size. Returns false if there is none. */
static bool take_spare(struct journal *self, uint64_t bytes, unsigned *ret_slot, int *ret_fd)
{
    for (unsigned slot = 0; slot < JOURNAL_SPARES_MAX; slot++) {
        if (!self->preparer.spares[slot]) {
            continue;
        }
        const char *name = JOURNAL_SPARE_NAME(slot);
        self->preparer.spares[slot] = false;
        int fd = fs_open_file(self->ops, self->dir_fd, name, O_RDWR);
        if (fd < 0) {
            continue;
        }
        if (holds_room(self, fd, bytes)) {
            *ret_slot = slot;
            *ret_fd = fd;
            return true;
        }
        (void) close(fd); /* a file of the wrong size, from another configuration */
        (void) fs_unlink(self->ops, self->dir_fd, name);
    }
    return false;
}

static int fill_file(struct journal *self, int fd, uint64_t bytes,
                     bool (*keep_filling)(struct journal *))
{
    for (uint64_t at = 0; at < bytes && keep_filling(self); at += FILL_STEP_BYTES) {
        uint64_t step = bytes - at < FILL_STEP_BYTES ? bytes - at : FILL_STEP_BYTES;
        int error = journal_file_fill(self->ops, fd, at, step);
        if (error != 0) {
            return error;
        }
    }
    return 0;
}

int journal_prepare_file(struct journal *self, uint64_t bytes,
                         bool (*keep_filling)(struct journal *), struct journal_file *ret_file)
{
    char name[JOURNAL_NAME_BYTES];
    unsigned slot = 0;
    struct journal_file file = {
        .header = {.seq = self->preparer.next_seq,
                   .file_bytes = self->file_bytes,
                   .previous = self->preparer.next_seq - 1,
                   .version = journal_version(self)},
    };
    int error = 0;
    if (file.header.seq > UINT32_MAX) {
        return ERR_STORAGE_FULL; /* 2^32 files: the sequence is used up */
    }
    bool is_wiping = atomic_load(&self->wipe.is_on);
    if (is_wiping) {
        journal_prepare_delete_spare(self); /* the new file may need its space */
    }
    if (!is_wiping && take_spare(self, self->file_bytes, &slot, &file.fd)) {
        journal_spare_name(slot, name);
    } else {
        if (!journal_prepare_has_room(self, bytes)) {
            return ERR_STORAGE_FULL;
        }
        (void) snprintf(name, sizeof(name), "%s", JOURNAL_TMP_NAME);
        file.header.file_bytes = bytes;
        file.header.is_fresh = true;
        file.fd = journal_file_allocate(self->ops, self->dir_fd, name, bytes);
        if (file.fd < 0) {
            return file.fd;
        }
        error = fill_file(self, file.fd, bytes, keep_filling);
    }
    if (error == 0) {
        error = journal_file_adopt(self->ops, self->dir_fd, name, file.fd, &file.header);
    }
    if (error != 0) {
        (void) close(file.fd); /* the error is reported already */
        return error;
    }
    self->preparer.next_seq++;
    *ret_file = file;
    return 0;
}

/* Returns JOURNAL_SPARES_MAX if there is no spare file. */
static unsigned first_spare(const struct journal *self)
{
    unsigned slot = 0;
    while (slot < JOURNAL_SPARES_MAX && !self->preparer.spares[slot]) {
        slot++;
    }
    return slot;
}

bool journal_prepare_has_spare(const struct journal *self)
{
    return first_spare(self) < JOURNAL_SPARES_MAX;
}

void journal_prepare_delete_spare(struct journal *self)
{
    unsigned slot = first_spare(self);
    if (slot == JOURNAL_SPARES_MAX) {
        return;
    }
    const char *name = JOURNAL_SPARE_NAME(slot);
    LOCAL_FD(fd, fs_open_file(NULL, self->dir_fd, name, O_WRONLY));
    self->preparer.spares[slot] = false;
    int error = fs_unlink(self->ops, self->dir_fd, name);
    if (error == 0) {
        error = fs_sync_dir(self->ops, self->dir_fd);
    }
    if (error == ERR_IO) {
        journal_poison(self);
    } else if (error == 0 && fd >= 0) {
        fs_free_in_steps(fd);
    }
}

int journal_prepare_recycle(struct journal *self, const struct journal_file_header *header)
{
    const char *name = JOURNAL_FILE_NAME(header->seq);
    LOCAL_FD(fd, fs_open_file(NULL, self->dir_fd, name, O_WRONLY));
    int error = fs_unlink(self->ops, self->dir_fd, JOURNAL_INDEX_NAME(header->seq));
    unsigned slot = 0;
    while (slot < JOURNAL_SPARES_MAX && self->preparer.spares[slot]) {
        slot++;
    }
    if (error == 0) {
        if (slot < JOURNAL_SPARES_MAX && header->file_bytes == self->file_bytes &&
            !atomic_load(&self->wipe.is_on)) {
            error = fs_rename(self->ops, self->dir_fd, name, JOURNAL_SPARE_NAME(slot));
            if (error == 0) {
                self->preparer.spares[slot] = true;
            } else if (error == ERR_NOT_FOUND) {
                error = 0; /* a missing file is no problem: it is not needed any more */
            }
        } else {
            error = fs_unlink(self->ops, self->dir_fd, name);
        }
    }
    /* Sync after each removal: after a power loss, no file in the middle of the sequence may be
     * missing. */
    error = error == 0 ? fs_sync_dir(self->ops, self->dir_fd) : error;
    if (error == 0 && fd >= 0) {
        fs_free_in_steps(fd);
    }
    return error;
}

static bool is_remain(const char *name)
{
    static const char *const remains[] = {JOURNAL_TMP_NAME, JOURNAL_RESERVE_NAME ".tmp"};
    for (size_t i = 0; i < sizeof(remains) / sizeof(remains[0]); i++) {
        if (strcmp(name, remains[i]) == 0) {
            return true;
        }
    }
    uint64_t seq = 0;
    return journal_name_seq(name, ".idx.tmp", &seq);
}

int journal_prepare_look(struct journal *self)
{
    int error = 0;
    struct fs_list list = fs_list_open(self->dir_fd, ".");
    while (error == 0 && fs_list_next(&list)) {
        if (is_remain(list.name)) {
            error = fs_unlink(self->ops, self->dir_fd, list.name);
        }
        for (unsigned slot = 0; slot < JOURNAL_SPARES_MAX; slot++) {
            if (strcmp(list.name, JOURNAL_SPARE_NAME(slot)) == 0) {
                self->preparer.spares[slot] = true;
            }
        }
    }
    return fs_list_close(&list) != 0 ? list.error : error;
}

bool journal_give_room(const char *dir)
{
    struct stat info;
    LOCAL_FD(dir_fd, fs_open_dir(dir));
    if (dir_fd < 0) {
        return false;
    }
    bool has_given = unlinkat(dir_fd, JOURNAL_TMP_NAME, 0) == 0;
    for (unsigned slot = 0; slot < JOURNAL_SPARES_MAX; slot++) {
        has_given = unlinkat(dir_fd, JOURNAL_SPARE_NAME(slot), 0) == 0 || has_given;
    }
    int fd = has_given ? -1 : fs_open_file(NULL, dir_fd, JOURNAL_RESERVE_NAME, O_RDWR);
    if (fd >= 0) {
        has_given = fstat(fd, &info) == 0 && info.st_size / 2 >= JOURNAL_RESERVE_MIN &&
                    ftruncate(fd, info.st_size / 2) == 0;
        (void) close(fd); /* if the size is not on stable storage, the file is whole again */
    }
    /* A reserve is of no use to a daemon that cannot start. It is made again when there is room. */
    return has_given || unlinkat(dir_fd, JOURNAL_RESERVE_NAME, 0) == 0;
}

bool journal_lend(struct journal *self, uint64_t bytes)
{
    uint64_t kept =
        max_u64(self->reserve_wanted_bytes / KEPT_RESERVE_PARTS / JOURNAL_RESERVE_MIN, 1) *
        JOURNAL_RESERVE_MIN;
    pthread_mutex_lock(&self->lock);
    /* The reserve may have been promised to the entries in the queue. */
    bool lends = atomic_load(&self->is_full) && self->reserve_ready && !self->reserve_wanted &&
                 self->queued_bytes == 0 && self->reserve_bytes >= kept + bytes;
    LOCAL_FD(fd, lends ? fs_open_file(self->ops, self->dir_fd, JOURNAL_RESERVE_NAME, O_RDWR) : -1);
    if (fd >= 0) {
        atomic_store(&self->is_lending, true);
        lends = ftruncate(fd, (off_t) kept) == 0;
        self->reserve_bytes = lends ? kept : self->reserve_bytes;
        atomic_store(&self->is_lending, lends);
    }
    pthread_mutex_unlock(&self->lock);
    return fd >= 0 && lends;
}

void journal_end_loan(struct journal *self)
{
    atomic_store(&self->is_lending, false);
}

/* --- the thread; functions named *_locked are called with the lock held and may drop it for a
 * while --- */

static void wait_locked(struct journal *self, int timeout_ms)
{
    if (timeout_ms < 0) {
        (void) pthread_cond_wait(&self->preparer_wake, &self->lock);
        return;
    }
    (void) journal_wait_locked(self, &self->preparer_wake, timeout_ms);
}

/* Wait while the writer's rounds are large. Returns false if the file cannot wait any longer. */
static bool outwait_bulk_locked(struct journal *self)
{
    for (;;) {
        uint64_t bytes = self->stats.bytes - self->preparer.seen_bytes;
        uint64_t rounds = self->stats.rounds - self->preparer.seen_rounds;
        self->preparer.seen_bytes = self->stats.bytes;
        self->preparer.seen_rounds = self->stats.rounds;
        if (bytes < max_u64(rounds, 1) * BULK_ROUND_BYTES) {
            return true;
        }
        if (self->next_urgent || self->is_stopping_preparer || atomic_load(&self->is_full) ||
            is_check_due(self) || atomic_load(&self->room) < self->file_bytes / 2) {
            return false;
        }
        wait_locked(self, BULK_LOOK_MS);
    }
}

/* Returns false if the file cannot wait any longer. */
static bool pause_filling_locked(struct journal *self, int timeout_ms)
{
    wait_locked(self, timeout_ms);
    return !self->next_urgent && !self->is_stopping_preparer;
}

/* Should the preparer continue to fill a new file with zeros? Only while nobody waits for the file.
 * Without the zeros, writing to it works, too, but is slower. */
static bool preparer_keeps_filling(struct journal *self)
{
    bool has_room = journal_prepare_has_room(self, 0);
    pthread_mutex_lock(&self->lock);
    bool is_idle = self->stats.bytes == self->preparer.seen_bytes; /* since the last step */
    bool go_on = outwait_bulk_locked(self) && !self->next_urgent && !self->is_stopping_preparer;
    bool has_other_work = !has_room || atomic_load(&self->is_full) ||
                          (atomic_load(&self->wipe.is_on) && !self->wipe.is_clean) ||
                          !list_is_empty(&self->finished) || !list_is_empty(&self->released);
    uint64_t until_bytes = self->stats.bytes + FILL_WRITER_BYTES;
    go_on = go_on && pause_filling_locked(self, FILL_PAUSE_MS_MIN);
    if (go_on && !is_idle && !has_other_work && self->stats.bytes < until_bytes) {
        self->preparer.wake_bytes = until_bytes;
        go_on = pause_filling_locked(self, FILL_PAUSE_MS_MAX - FILL_PAUSE_MS_MIN);
        self->preparer.wake_bytes = 0;
    }
    pthread_mutex_unlock(&self->lock);
    return go_on && !atomic_load(&self->is_poisoned);
}

static void full_changed_locked(struct journal *self)
{
    bool is_full = self->next_failed || !self->reserve_ready || !self->preparer.is_room_ok;
    if (atomic_exchange(&self->is_full, is_full) != is_full) {
        journal_notify(self); /* the owner tells the operator */
    }
}

static void write_index_locked(struct journal *self)
{
    struct journal_finished *finished =
        LIST_ENTRY(list_pop_front(&self->finished), struct journal_finished, node);
    pthread_mutex_unlock(&self->lock);
    LOCAL_BUF(bytes);
    const char *name = JOURNAL_INDEX_NAME(finished->header.seq);
    journal_index_encode(&finished->index, finished->header.seq, finished->header.salt,
                         finished->end, &bytes);
    int error = atomic_load(&self->is_poisoned)
                    ? 0
                    : fs_write_file(self->ops, self->dir_fd, name, buf_span(&bytes));
    journal_index_release(&finished->index);
    mem_free(finished);
    /* On a full disk there is no .idx: the next start scans the file and writes it then. */
    pthread_mutex_lock(&self->lock);
    if (error != 0 && error != ERR_STORAGE_FULL) {
        journal_poison_locked(self);
    }
}

static void recycle_locked(struct journal *self)
{
    struct journal_released *released =
        LIST_ENTRY(list_pop_front(&self->released), struct journal_released, node);
    pthread_mutex_unlock(&self->lock);
    int error =
        atomic_load(&self->is_poisoned) ? 0 : journal_prepare_recycle(self, &released->header);
    mem_free(released);
    pthread_mutex_lock(&self->lock);
    if (error == 0) {
        self->stats.files_recycled++;
    } else {
        journal_poison_locked(self);
    }
}

/* Note the result of preparing the next file: it is ready, the disk is full, or the journal has
 * failed. */
static void next_made_locked(struct journal *self, int error, const struct journal_file *file,
                             bool from_reserve)
{
    if (error == 0) {
        self->next = *file;
        self->next_state = JOURNAL_NEXT_READY;
        self->next_wanted = false;
        self->next_urgent = false;
        self->next_failed = from_reserve;
        self->reserve_wanted = false;
        if (from_reserve) {
            self->reserve_ready = false;
        }
    } else if (error == ERR_STORAGE_FULL) {
        self->next_failed = true;
        if (from_reserve) {
            self->reserve_ready = false; /* the reserve was used up, and there is still no file */
            self->reserve_wanted = false;
        }
    } else {
        journal_poison_locked(self);
    }
    full_changed_locked(self);
    pthread_cond_broadcast(&self->next_change);
    journal_notify(self); /* the owner may wait for this space */
}

/* Delete a spare file, because the disk is full. Returns false if there is none. */
static bool drop_spare(struct journal *self)
{
    unsigned slot = first_spare(self);
    if (slot == JOURNAL_SPARES_MAX) {
        return false;
    }
    const char *name = JOURNAL_SPARE_NAME(slot);
    self->preparer.spares[slot] = false;
    return fs_unlink(self->ops, self->dir_fd, name) == 0;
}

/* Delete spare files until enough space is free. Returns false if that is not reached. */
static bool make_room(struct journal *self)
{
    while (!journal_prepare_has_room(self, self->working_bytes)) {
        if (!drop_spare(self)) {
            return false;
        }
    }
    return true;
}

static void make_next_locked(struct journal *self, bool from_reserve)
{
    pthread_mutex_unlock(&self->lock);
    struct journal_file file = {0};
    (void) make_room(self); /* once a spare file is in use, it cannot give its space back */
    int error = from_reserve
                    ? journal_prepare_from_reserve(self, &file)
                    : journal_prepare_file(self, self->file_bytes, preparer_keeps_filling, &file);
    bool has_taken_working_room = self->working_bytes != 0 && !make_room(self);
    pthread_mutex_lock(&self->lock);
    self->preparer.is_room_ok = self->preparer.is_room_ok && !has_taken_working_room;
    next_made_locked(self, error, &file, from_reserve);
}

bool journal_prepare_early_locked(struct journal *self)
{
    if (self->next_state != JOURNAL_NEXT_NONE || atomic_load(&self->is_full)) {
        return false;
    }
    pthread_mutex_unlock(&self->lock);
    struct journal_file file = {0};
    int error = journal_prepare_has_room(self, self->file_bytes + self->working_bytes)
                    ? journal_prepare_file(self, self->file_bytes, preparer_keeps_filling, &file)
                    : ERR_STORAGE_FULL;
    pthread_mutex_lock(&self->lock);
    if (error == ERR_STORAGE_FULL && !self->next_wanted) {
        return false; /* the writer needs no file, so the journal is not full */
    }
    if (error != ERR_STORAGE_FULL) {
        next_made_locked(self, error, &file, false);
    }
    return true;
}

/* Would the whole reserve fit if the spare files were deleted? */
static bool has_room_with_spare(struct journal *self)
{
    uint64_t bytes = self->reserve_wanted_bytes;
    for (unsigned slot = 0; slot < JOURNAL_SPARES_MAX; slot++) {
        bytes -= self->preparer.spares[slot] ? min_u64(bytes, self->file_bytes) : 0;
    }
    return journal_prepare_has_room(self, bytes);
}

/* Check the free space again. The reserve is restored before the next file is prepared. */
static void recheck_locked(struct journal *self)
{
    if (self->reserve_bytes < self->reserve_wanted_bytes && has_room_for_whole_reserve(self) &&
        journal_prepare_has_room(self, self->reserve_wanted_bytes)) {
        self->reserve_bytes = self->reserve_wanted_bytes;
        self->reserve_ready = false; /* make a new one */
    }
    bool had_reserve = self->reserve_ready;
    bool is_small = self->reserve_bytes < self->reserve_wanted_bytes;
    bool was_room_ok = self->preparer.is_room_ok;
    pthread_mutex_unlock(&self->lock);
    atomic_store(&self->kept_checked, atomic_load(&self->kept_free));
    bool is_room_ok = make_room(self);
    bool is_ready = had_reserve;
    int error = 0;
    if (!had_reserve && journal_prepare_has_room(self, self->reserve_bytes)) {
        self->reserve_ready = false;
        error = journal_prepare_reserve(self);
        is_ready = self->reserve_ready;
    }
    if (!is_ready || (is_small && has_room_with_spare(self))) {
        (void) drop_spare(self); /* if there was one, the next check may find room */
    }
    bool has_room_for_moves =
        self->working_bytes != 0 && journal_prepare_has_room(self, self->file_bytes);
    pthread_mutex_lock(&self->lock);
    self->reserve_ready = is_ready;
    self->preparer.is_room_ok = is_room_ok;
    if (error != 0 && error != ERR_STORAGE_FULL) {
        journal_poison_locked(self);
    }
    bool may_prepare = is_ready && (is_room_ok || has_room_for_moves);
    if (may_prepare && self->next_state == JOURNAL_NEXT_NONE && self->next_failed) {
        make_next_locked(self, false);
    } else if (is_ready && is_room_ok && self->next_state == JOURNAL_NEXT_READY) {
        self->next_failed = false;
    }
    if (had_reserve != is_ready || was_room_ok != is_room_ok || self->next_failed) {
        pthread_cond_broadcast(&self->next_change);
    }
    full_changed_locked(self);
}

/* Do the most urgent task. Returns false if there is nothing to do now. */
static bool work_locked(struct journal *self)
{
    if (self->next_urgent && self->next_wanted && self->next_state == JOURNAL_NEXT_NONE &&
        (!self->next_failed || (self->reserve_wanted && self->reserve_ready)) &&
        !atomic_load(&self->is_poisoned)) {
        make_next_locked(self, self->next_failed);
        return true;
    }
    if (!list_is_empty(&self->finished)) {
        write_index_locked(self);
        return true;
    }
    if (!list_is_empty(&self->released)) {
        recycle_locked(self);
        return true;
    }
    if (self->next_wanted && self->next_state == JOURNAL_NEXT_NONE && !self->next_failed &&
        !self->is_stopping_preparer && !atomic_load(&self->is_poisoned)) {
        make_next_locked(self, false);
        return true;
    }
    return journal_wipe_work_locked(self);
}

void *journal_preparer_main(void *journal)
{
    struct journal *self = journal;
    pthread_mutex_lock(&self->lock);
    for (;;) {
        if (work_locked(self)) {
            continue;
        }
        if (!list_is_empty(&self->finished) || !list_is_empty(&self->released)) {
            continue; /* they have arrived during a step of a wipe that failed */
        }
        if (self->is_stopping_preparer) {
            break;
        }
        bool is_full = atomic_load(&self->is_full);
        bool is_wiping = atomic_load(&self->wipe.is_on) && !self->wipe.is_clean;
        if (journal_wipe_needs_file(self)) {
            pthread_cond_signal(&self->writer_wake); /* the next file may be ready */
        }
        bool watches_room =
            self->disk_free_min != 0 || self->reserve_bytes < self->reserve_wanted_bytes;
        int timeout_ms = is_full || is_wiping ? FULL_RECHECK_MS
                         : watches_room       ? ROOM_RECHECK_MS
                                              : -1;
        if (atomic_load(&self->is_poisoned)) {
            timeout_ms = -1;
        }
        if (timeout_ms < 0 || !is_check_due(self)) {
            wait_locked(self, timeout_ms);
        }
        if (timeout_ms >= 0 && !self->is_stopping_preparer) {
            recheck_locked(self);
        }
    }
    pthread_mutex_unlock(&self->lock);
    return NULL;
}
