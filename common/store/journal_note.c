/* journal_note: the file <seq>.begun, which says how far the journal is synced, and the thread that
 * syncs this note. No round waits for that thread. A note that is missing, damaged or outdated
 * raises no alarm. Must never get a position before the journal is synced up to it. */
#include "common/store/journal_private.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/str.h"

enum {
    NOTE_BYTES = 12,
    SYNC_AFTER_MS = 500, /* so that a note is on the disk within a second */
};

#define NOTE_NAME(seq) STR_FORMAT(JOURNAL_NAME_BYTES, "%010" PRIu32 ".begun", (uint32_t) (seq))

static void want_sync(struct journal *journal)
{
    if (!atomic_exchange(&journal->note.is_unsynced, true)) {
        pthread_mutex_lock(&journal->lock);
        pthread_cond_signal(&journal->note.wake);
        pthread_mutex_unlock(&journal->lock);
    }
}

void journal_note_begin(struct journal *journal, uint64_t seq)
{
    struct journal_note *self = &journal->note;
    /* if that fails, a new one is created */
    (void) fs_rename(NULL, journal->dir_fd, NOTE_NAME(journal->begun_seq), NOTE_NAME(seq));
    int fd = fs_open_file(NULL, journal->dir_fd, NOTE_NAME(seq), O_WRONLY | O_CREAT);
    if (atomic_load(&self->fd) < 0) {
        atomic_store(&self->fd, fd);
    } else if (fd >= 0) { /* keep the number: the other thread may be about to use it */
        (void) dup3(fd, atomic_load(&self->fd), O_CLOEXEC);
        fs_close(fd);
    }
    journal->begun_seq = seq;
    atomic_store(&self->is_renamed, true);
    want_sync(journal);
}

void journal_note_write(struct journal *journal, uint64_t position)
{
    uint8_t bytes[NOTE_BYTES];
    struct iovec part = {bytes, sizeof(bytes)};
    bytes_put_u64(bytes, position);
    bytes_put_u32(bytes + sizeof(position), crc32c_extend(0, span_make(bytes, sizeof(position))));
    if (fs_pwritev_all(NULL, atomic_load(&journal->note.fd), &part, 1, 0) == 0) {
        want_sync(journal);
    }
}

/* Name and content reach the disk separately. A position in a later file shows only that the named
 * one is complete. */
uint64_t journal_note_read(const struct journal *journal)
{
    uint8_t bytes[NOTE_BYTES] = {0};
    LOCAL_FD(fd, fs_open_file(NULL, journal->dir_fd, NOTE_NAME(journal->begun_seq), O_RDONLY));
    int error = fd < 0 ? fd : fs_pread_all(NULL, fd, bytes, sizeof(bytes), 0);
    uint64_t position = bytes_get_u64(bytes);
    uint32_t crc = crc32c_extend(0, span_make(bytes, sizeof(position)));
    bool is_intact = error == 0 && crc == bytes_get_u32(bytes + sizeof(position));
    return is_intact ? min_u64(position, journal_position(journal->begun_seq + 1, 0)) : 0;
}

/* --- the thread --- */

static void sync_note(struct journal *journal)
{
    struct journal_note *self = &journal->note;
    if (!atomic_exchange(&self->is_unsynced, false) || atomic_load(&self->fd) < 0 ||
        atomic_load(&journal->is_poisoned)) {
        return;
    }
    int error = fs_datasync(self->ops, atomic_load(&self->fd));
    if (error == 0 && atomic_exchange(&self->is_renamed, false)) {
        error = fs_sync_dir(self->ops, journal->dir_fd);
    }
    if (error != 0 && error != ERR_STORAGE_FULL) {
        atomic_store(&journal->system_errno, errno);
        journal_poison(journal);
    }
}

void *journal_note_main(void *arg)
{
    struct journal *journal = arg;
    struct journal_note *self = &journal->note;
    for (bool is_last = false; !is_last;) {
        pthread_mutex_lock(&journal->lock);
        while (!self->is_stopping && !atomic_load(&self->is_unsynced)) {
            (void) pthread_cond_wait(&self->wake, &journal->lock);
        }
        if (!self->is_stopping) {
            (void) journal_wait_locked(journal, &self->wake, SYNC_AFTER_MS); /* or earlier */
        }
        is_last = self->is_stopping;
        pthread_mutex_unlock(&journal->lock);
        sync_note(journal);
    }
    return NULL;
}
