/* reread: see the header. Owns the file that remembers the place, and changes no other file. */
#include "logd/chunk/reread.h"

#include <inttypes.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/chunk/check.h"
#include "common/store/fs_list.h"
#include "common/store/journal.h"

enum {
    STATE_BYTES_MAX = 256,
    STEP_BYTES = 1 << 20,
    ROUND_LISTS = 256, /* the folders are listed about so often in a round */
    QUEUE_FILES = 8192,
};

static const char STATE_FILE[] = "reread";

/* --- the place --- */

void reread_load(struct reread *self)
{
    LOCAL_BUF(text);
    if (fs_read_file(self->dir_fd, STATE_FILE, STATE_BYTES_MAX, &text) == 0) {
        char *rest = NULL; /* if the file is damaged, some files are read too early or too late */
        self->read_us = strtoull(buf_text(&text), &rest, 10);
        self->ended_us = strtoull(rest, &rest, 10);
        self->files = strtoull(rest, &rest, 10);
        rest += strspn(rest, " ");
        (void) snprintf(self->file, sizeof(self->file), "%.*s", (int) strcspn(rest, "\n"), rest);
    }
}

static void save(const struct reread *self)
{
    LOCAL_BUF(text);
    buf_printf(&text, "%" PRIu64 " %" PRIu64 " %" PRIu64 " %s\n", self->read_us, self->ended_us,
               self->files, self->file);
    /* after an error, the next process reads some files again */
    (void) fs_write_file(NULL, self->dir_fd, STATE_FILE, buf_span(&text));
}

/* --- the next file --- */

/* Keep the first `most` names of the queue. */
static void sort_queue(struct reread *self, size_t most)
{
    sort_items(self->queue, self->queued, sizeof(*self->queue), compare_texts);
    self->queued = self->queued < most ? self->queued : most;
}

/* Full files of the journal have an index. The others are checked at each start. */
static void look(struct reread *self, const char *folder, const char *ending)
{
    char last[REREAD_NAME_BYTES] = "~"; /* later names do not fit into the queue */
    struct fs_list list = fs_list_open(self->dir_fd, folder);
    while (fs_list_next(&list)) {
        char name[REREAD_NAME_BYTES];
        if (strlen(list.name) <= strlen(ending) || !str_ends_with(list.name, ending) ||
            snprintf(name, sizeof(name), "%s/%s", folder, list.name) >= (int) sizeof(name)) {
            continue;
        }
        self->files++;
        if (strcmp(name, self->file) > 0 && strcmp(name, last) < 0) {
            memcpy(self->queue[self->queued++], name, sizeof(name));
        }
        if (self->queued == (size_t) 2 * QUEUE_FILES) {
            sort_queue(self, QUEUE_FILES);
            memcpy(last, self->queue[QUEUE_FILES - 1], sizeof(last));
        }
    }
    (void) fs_list_close(&list); /* files that were missed are read in the next round */
}

static void choose_file(struct reread *self)
{
    if (self->taken == self->queued) {
        self->queue = mem_resize(self->queue, (size_t) 2 * QUEUE_FILES, sizeof(*self->queue));
        self->files = self->taken = self->queued = 0;
        look(self, "chunks", ".rgc");
        look(self, "journal", ".idx");
        sort_queue(self, min_u64(self->files / ROUND_LISTS + 1, QUEUE_FILES));
    }
    self->file[0] = '\0';
    if (self->taken < self->queued) {
        memcpy(self->file, self->queue[self->taken++], sizeof(self->file));
    }
}

void reread_release(struct reread *self)
{
    MEM_FREE(self->queue);
}

/* --- reading it --- */

struct reading {
    struct reread *reread;
    int fd;
    uint64_t bytes; /* since the last pause */
};

/* Returns false if the call is to end. */
static bool pause_after(struct reading *self, uint64_t bytes)
{
    self->bytes += bytes;
    for (; self->bytes >= STEP_BYTES && !atomic_load(&self->reread->is_stopped);
         self->bytes -= STEP_BYTES) {
        (void) poll(NULL, 0, (int) self->reread->pause_ms);
    }
    return !atomic_load(&self->reread->is_stopped);
}

static int on_frame(void *ud, const struct journal_entry *entry, uint64_t position,
                    uint32_t frame_bytes)
{
    (void) entry;
    (void) position;
    return !pause_after(ud, frame_bytes);
}

static void on_corrupt(void *ud, uint64_t position, uint64_t bytes,
                       const struct journal_entry *known)
{
    (void) known;
    struct reread *self = ((struct reading *) ud)->reread;
    self->from = self->is_damaged ? self->from : position;
    self->upto = position + bytes;
    self->is_damaged = true;
    (void) pause_after(ud, bytes);
}

static int get_bytes(void *ud, uint64_t position, size_t size, struct buf *out)
{
    struct reading *self = ud;
    return pause_after(self, size) ? fs_pread_append(NULL, self->fd, size, position, out)
                                   : ERR_NO_MEMORY;
}

static void on_block(void *ud, const struct uuid *stream, const struct chunk_block *block,
                     bool is_intact)
{
    (void) stream;
    (void) block;
    struct reread *self = ((struct reading *) ud)->reread;
    self->is_damaged = self->is_damaged || !is_intact;
}

static void read_chunks(struct reading *self)
{
    struct reread *reread = self->reread;
    const struct chunk_check check = {get_bytes, on_block, self};
    self->fd = fs_open_file(NULL, reread->dir_fd, reread->file, O_RDONLY);
    if (self->fd < 0) {
        return; /* deleted */
    }
    (void) posix_fadvise(self->fd, 0, 0, POSIX_FADV_DONTNEED); /* do not read the page cache */
    int error = chunk_check(&check);
    reread->is_damaged = reread->is_damaged || (error != 0 && error != ERR_NO_MEMORY);
    (void) posix_fadvise(self->fd, 0, 0, POSIX_FADV_DONTNEED); /* free the page cache for others */
    (void) close(self->fd); /* a failed close loses nothing: the file was only read */
}

static void read_journal(struct reading *self, uint64_t seq)
{
    const struct journal_walker walker = {on_frame, on_corrupt, self};
    int dir_fd = openat(self->reread->dir_fd, "journal", O_RDONLY | O_DIRECTORY | O_CLOEXEC);
    if (dir_fd >= 0) {
        /* after an error, the next round tries again */
        (void) journal_check_file(dir_fd, NULL, seq, &walker);
        (void) close(dir_fd);
    }
}

int reread_next(void *ud)
{
    struct reread *self = ud;
    struct reading reading = {.reread = self};
    choose_file(self);
    self->is_damaged = false;
    self->from = self->upto = 0;
    if (strncmp(self->file, "chunks/", 7) == 0) {
        read_chunks(&reading);
    } else if (self->file[0] != '\0') {
        read_journal(&reading, strtoull(self->file + strlen("journal/"), NULL, 10));
    }
    /* A journal file that is released loses its index first. Then it is cut short, or reused. */
    self->is_damaged = self->is_damaged && fs_has_file(self->dir_fd, self->file);
    self->read_us = timesource_real_us(timesource_system());
    if (self->file[0] == '\0') {
        self->ended_us = self->read_us;
    }
    if (!atomic_load(&self->is_stopped)) {
        save(self);
    }
    return 0;
}
