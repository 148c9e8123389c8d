#include "tests/unit/common/store/journal_lib.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdio.h>
#include <string.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "tests/lib/test.h"

struct journal_options lib_options(const char *dir)
{
    return (struct journal_options){
        .dir = dir, .file_bytes = LIB_FILE_BYTES, .reserve_bytes = LIB_FILE_BYTES};
}

/* --- what recovery reports --- */

static void note_position(struct seen *self, uint64_t position)
{
    ck_assert(position >= self->last_position);
    self->last_position = position;
}

static void seen_extent(void *ud, const struct extent *extent)
{
    struct seen *self = ud;
    ck_assert(self->extent_count < LIB_ITEMS_MAX);
    note_position(self, extent->position);
    self->extents[self->extent_count++] = *extent;
}

static void seen_control(void *ud, const struct journal_entry *entry)
{
    struct seen *self = ud;
    ck_assert(self->control_count < LIB_ITEMS_MAX);
    ck_assert(lib_payload_is_right(entry->group, entry->index, entry->payload.bytes));
    self->controls[self->control_count++] = (struct seen_control){
        entry->type, entry->group, entry->term, entry->index, entry->payload.bytes.size};
}

static void seen_corrupt(void *ud, uint64_t position, uint64_t bytes,
                         const struct journal_entry *known)
{
    struct seen *self = ud;
    note_position(self, position);
    ck_assert(bytes > 0);
    if (self->corrupt_count < sizeof(self->corrupt) / sizeof(self->corrupt[0])) {
        struct seen_corrupt *one = &self->corrupt[self->corrupt_count++];
        *one = (struct seen_corrupt){.position = position, .bytes = bytes};
        if (known != NULL) {
            one->is_known = true;
            one->group = known->group;
            one->index = known->index;
        }
    }
}

int lib_try_open(const struct journal_options *options, struct seen *seen,
                 struct journal **ret_journal)
{
    struct journal_visitor visitor = {seen_extent, seen_control, seen_corrupt, NULL, seen};
    if (seen == NULL) {
        return journal_open(options, NULL, NULL, ret_journal);
    }
    seen->extent_count = 0;
    seen->control_count = 0;
    seen->corrupt_count = 0;
    seen->last_position = 0;
    return journal_open(options, &visitor, &seen->recovery, ret_journal);
}

struct journal *lib_open(const char *dir, struct seen *seen)
{
    struct journal_options options = lib_options(dir);
    struct journal *journal = NULL;
    ck_assert(lib_try_open(&options, seen, &journal) == 0);
    return journal;
}

/* --- entries --- */

enum { ROW_BYTES = 256 };

static uint8_t rows[256][ROW_BYTES]; /* by their first byte */

__attribute__((constructor)) static void fill_rows(void)
{
    for (unsigned first = 0; first < 256; first++) {
        for (unsigned i = 0; i < ROW_BYTES; i++) {
            rows[first][i] = (uint8_t) (first + i * 13);
        }
    }
}

/* Returns the row that a payload has at a multiple of ROW_BYTES. */
static const uint8_t *row_at(uint64_t group, uint64_t index, size_t at)
{
    return rows[(uint8_t) (group * 31 + index * 7 + at / ROW_BYTES)];
}

static size_t row_size(size_t size, size_t at)
{
    return size - at < ROW_BYTES ? size - at : ROW_BYTES;
}

struct payload *lib_payload(uint64_t group, uint64_t index, size_t size)
{
    struct payload *payload = payload_new(size);
    ck_assert(payload != NULL);
    for (size_t at = 0; at < size; at += ROW_BYTES) {
        memcpy(payload_data(payload) + at, row_at(group, index, at), row_size(size, at));
    }
    return payload;
}

bool lib_payload_is_right(uint64_t group, uint64_t index, struct span bytes)
{
    for (size_t at = 0; at < bytes.size; at += ROW_BYTES) {
        if (memcmp(bytes.data + at, row_at(group, index, at), row_size(bytes.size, at)) != 0) {
            return false;
        }
    }
    return true;
}

static int append(struct journal *journal, enum journal_type type, uint64_t group, uint64_t index,
                  uint32_t count, size_t size)
{
    struct payload *payload CLOSED_BY(payload_unref) = lib_payload(group, index, size);
    struct journal_entry entry = {
        .type = type,
        .kind = 7,
        .group = group,
        .term = 3,
        .index = index,
        .base = count != 0 ? index : 0,
        .count = count,
        .ts_us = index * 1000,
        .payload = {payload, payload_span(payload)},
    };
    uint64_t wseq = 0;
    int error = journal_append(journal, &entry, &wseq);
    return error;
}

int lib_append(struct journal *journal, uint64_t group, uint64_t index, size_t size)
{
    return append(journal, JOURNAL_ENTRY, group, index, 1, size);
}

int lib_append_control(struct journal *journal, enum journal_type type, uint64_t group,
                       uint64_t index, size_t size)
{
    return append(journal, type, group, index, 0, size);
}

/* --- completions --- */

void lib_note_done(void *ud, const struct journal_done *one)
{
    struct lib_done *self = ud;
    if (self->last_wseq != 0) {
        ck_assert(one->wseq == self->last_wseq + 1);
    }
    self->last_wseq = one->wseq;
    self->last_error = one->error;
    if (one->error == 0) {
        ck_assert(one->position > self->last_position);
        self->last_position = one->position;
        self->good++;
    } else {
        self->bad++;
    }
    self->count++;
}

void lib_wait(struct journal *journal, struct lib_done *done, unsigned count)
{
    while (done->count < count) {
        struct pollfd waiting = {journal_fd(journal), POLLIN, 0};
        ck_assert(test_in_time(poll(&waiting, 1, 9000) >= 1));
        (void) journal_poll(journal, lib_note_done, done);
    }
}

void lib_fill(struct journal *journal, uint64_t group, uint64_t first, unsigned count, size_t size)
{
    struct lib_done done = {0};
    for (unsigned i = 0; i < count; i++) {
        int error = lib_append(journal, group, first + i, size);
        while (error == ERR_AGAIN) { /* the next file may not be ready yet */
            journal_submit(journal);
            lib_wait(journal, &done, done.good + done.bad + (done.good + done.bad < i ? 1 : 0));
            error = lib_append(journal, group, first + i, size);
        }
        ck_assert(error == 0);
    }
    journal_submit(journal);
    lib_wait(journal, &done, count);
    ck_assert(done.good == count);
}

/* --- reading back --- */

struct reading {
    const struct extent *extent;
    uint64_t next_index;
    int count;
};

static int check_entry(void *ud, const struct journal_entry *entry, uint64_t position,
                       uint32_t frame_bytes)
{
    struct reading *self = ud;
    if (entry->type != JOURNAL_ENTRY) {
        return 0;
    }
    ck_assert(entry->group == self->extent->group);
    ck_assert(entry->index == self->next_index);
    ck_assert(position >= self->extent->position);
    ck_assert(position + frame_bytes <= self->extent->position + self->extent->bytes);
    ck_assert(lib_payload_is_right(entry->group, entry->index, entry->payload.bytes));
    self->next_index++;
    self->count++;
    return 0;
}

int lib_read_extent(struct journal *journal, const struct extent *extent, uint64_t *ret_corrupt_at)
{
    struct reading reading = {extent, extent->first_index, 0};
    int error = journal_read(journal, extent->group, extent->position, extent->bytes, check_entry,
                             &reading, ret_corrupt_at);
    if (error == 0) {
        ck_assert(reading.next_index == extent->last_index + 1);
    }
    return error != 0 ? error : reading.count;
}

uint64_t lib_count_group(struct journal *journal, const struct seen *seen, uint64_t group)
{
    uint64_t count = 0;
    for (size_t i = 0; i < seen->extent_count; i++) {
        if (seen->extents[i].group == group) {
            uint64_t corrupt_at = 0;
            int result = lib_read_extent(journal, &seen->extents[i], &corrupt_at);
            ck_assert(result > 0);
            count += (uint64_t) result;
        }
    }
    return count;
}

/* --- files --- */

static const char *path_of(const char *dir, const char *name)
{
    static char path[4][1024];
    static unsigned turn;
    turn = (turn + 1) % 4;
    (void) snprintf(path[turn], sizeof(path[turn]), "%s/%s", dir, name);
    return path[turn];
}

uint8_t *lib_load(const char *dir, const char *name, size_t *ret_size)
{
    int fd = open(path_of(dir, name), O_RDONLY);
    struct stat info;
    ck_assert(fd >= 0);
    ck_assert(fstat(fd, &info) == 0);
    uint8_t *data = mem_new((size_t) info.st_size + 1);
    ck_assert_ptr_nonnull(data);
    ck_assert(read(fd, data, (size_t) info.st_size) == info.st_size);
    (void) close(fd);
    *ret_size = (size_t) info.st_size;
    return data;
}

void lib_save(const char *dir, const char *name, const void *data, size_t size)
{
    int fd = open(path_of(dir, name), O_WRONLY | O_CREAT | O_TRUNC, 0600);
    ck_assert(fd >= 0);
    ck_assert(write(fd, data, size) == (ssize_t) size);
    (void) close(fd);
}

void lib_remove(const char *dir, const char *name)
{
    ck_assert(unlink(path_of(dir, name)) == 0);
}

bool lib_exists(const char *dir, const char *name)
{
    return access(path_of(dir, name), F_OK) == 0;
}

void lib_empty_dir(const char *dir)
{
    DIR *listing = opendir(dir);
    ck_assert_ptr_nonnull(listing);
    for (struct dirent *one = readdir(listing); one != NULL; one = readdir(listing)) {
        if (one->d_name[0] == '.') {
            continue;
        }
        if (one->d_type == DT_DIR) {
            char below[1024];
            (void) snprintf(below, sizeof(below), "%s/%s", dir, one->d_name);
            lib_empty_dir(below);
            (void) rmdir(below);
        } else {
            (void) unlink(path_of(dir, one->d_name));
        }
    }
    (void) closedir(listing);
}

void lib_copy_dir(const char *from, const char *to)
{
    DIR *listing = opendir(from);
    ck_assert_ptr_nonnull(listing);
    for (struct dirent *one = readdir(listing); one != NULL; one = readdir(listing)) {
        /* A journal that runs may rename or delete a file that it prepares, or has released. */
        int fd = one->d_type == DT_REG ? openat(dirfd(listing), one->d_name, O_RDONLY) : -1;
        ck_assert(fd >= 0 || one->d_type != DT_REG || errno == ENOENT);
        if (fd >= 0) {
            char number[16];
            size_t size = 0;
            (void) snprintf(number, sizeof(number), "%d", fd);
            uint8_t *data = lib_load("/proc/self/fd", number, &size);
            lib_save(to, one->d_name, data, size);
            mem_free(data);
            (void) close(fd);
        }
    }
    (void) closedir(listing);
}

bool lib_eventually(bool (*is_true)(void *ud), void *ud)
{
    for (int i = 0; i < 900; i++) {
        if (is_true(ud)) {
            return true;
        }
        struct timespec pause = {.tv_nsec = 10000000};
        (void) nanosleep(&pause, NULL);
    }
    return false;
}

static bool has_wipe_position(void *journal)
{
    return journal_wipe_position(journal) != 0;
}

uint64_t lib_await_wipe_position(struct journal *journal)
{
    ck_assert(lib_eventually(has_wipe_position, journal));
    return journal_wipe_position(journal);
}

static bool finishes_wipe(void *journal)
{
    return journal_wipe_finish(journal);
}

void lib_finish_wipe(struct journal *journal, uint64_t position)
{
    journal_release_before(journal, position);
    ck_assert(lib_eventually(finishes_wipe, journal));
}
