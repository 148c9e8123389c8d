/* journal_wipe: removes all old bytes from the journal's folder. A reused file keeps the frames of
 * its earlier use, so during a wipe the preparer deletes files instead of reusing them. The writer
 * leaves its file early, until it has begun a fresh one: the wipe's file. A next file that was made
 * from a spare is begun and ended like any other, so the sequence never has a gap.
 *
 * Owns no state on disk: a restart ends the wipe. Must never use the reserve, or make the journal
 * full. */
#include "common/store/journal_private.h"

#include "common/base/err.h"
#include "common/store/fs_list.h"

/* --- the owner --- */

void journal_wipe_begin(struct journal *self)
{
    pthread_mutex_lock(&self->lock);
    atomic_store(&self->wipe.is_on, true);
    atomic_store(&self->wipe.seq, 0);
    self->wipe.last_wseq = self->wseq_next - 1;
    self->wipe.is_clean = false;
    pthread_cond_signal(&self->preparer_wake);
    pthread_cond_signal(&self->writer_wake);
    pthread_mutex_unlock(&self->lock);
}

uint64_t journal_wipe_position(const struct journal *self)
{
    uint64_t position = journal_position(atomic_load(&self->wipe.seq), 0);
    return journal_durable_upto(self) >= position ? position : 0;
}

bool journal_wipe_finish(struct journal *self)
{
    pthread_mutex_lock(&self->lock);
    if (self->wipe.is_clean) {
        atomic_store(&self->wipe.is_on, false);
        atomic_store(&self->wipe.seq, 0);
    }
    pthread_mutex_unlock(&self->lock);
    return !atomic_load(&self->wipe.is_on);
}

/* --- the writer --- */

bool journal_wipe_needs_file(const struct journal *self)
{
    return atomic_load(&self->wipe.is_on) && atomic_load(&self->wipe.seq) == 0 &&
           !atomic_load(&self->is_poisoned);
}

static bool has_placed_old_entries(const struct journal *self)
{
    return self->writer.placed_wseq >= self->wipe.last_wseq;
}

bool journal_wipe_ends_file_locked(const struct journal *self)
{
    return journal_wipe_needs_file(self) && self->next_state == JOURNAL_NEXT_READY &&
           !atomic_load(&self->is_full) && has_placed_old_entries(self);
}

void journal_wipe_note_file_locked(struct journal *self)
{
    if (!journal_wipe_needs_file(self)) {
        return;
    }
    if (self->writer.file.header.is_fresh && has_placed_old_entries(self)) {
        atomic_store(&self->wipe.seq, self->writer.file.header.seq);
    }
    pthread_cond_signal(&self->preparer_wake);
}

/* --- the preparer --- */

static int empty_trash(struct journal *self)
{
    int error = 0;
    struct fs_list list = fs_list_open(self->dir_fd, JOURNAL_TRASH_NAME);
    while (error == 0 && fs_list_next(&list)) {
        error = fs_unlink(self->ops, list.fd, list.name);
    }
    if (error == 0 && list.fd >= 0) {
        error = fs_sync_dir(self->ops, list.fd);
    }
    int list_error = fs_list_close(&list);
    return error != 0 || list_error == ERR_NOT_FOUND ? error : list_error;
}

/* Delete the trash, and spare files that the preparer has given up after an error. */
static int delete_remains(struct journal *self)
{
    for (unsigned slot = 0; slot < JOURNAL_SPARES_MAX; slot++) {
        int error = fs_unlink(self->ops, self->dir_fd, JOURNAL_SPARE_NAME(slot));
        if (error != 0) {
            return error;
        }
    }
    int error = empty_trash(self);
    return error != 0 ? error : fs_sync_dir(self->ops, self->dir_fd);
}

static bool clean_locked(struct journal *self, uint64_t seq)
{
    pthread_mutex_unlock(&self->lock);
    int error = delete_remains(self);
    pthread_mutex_lock(&self->lock);
    if (error == ERR_IO) {
        journal_poison_locked(self);
    }
    self->wipe.is_clean = error == 0 && atomic_load(&self->wipe.seq) == seq;
    if (self->wipe.is_clean) {
        journal_notify(self);
    }
    return error == 0;
}

bool journal_wipe_work_locked(struct journal *self)
{
    if (!atomic_load(&self->wipe.is_on) || self->wipe.is_clean || self->is_stopping_preparer ||
        atomic_load(&self->is_poisoned)) {
        return false;
    }
    if (journal_prepare_has_spare(self)) {
        pthread_mutex_unlock(&self->lock);
        journal_prepare_delete_spare(self);
        pthread_mutex_lock(&self->lock);
        return true;
    }
    uint64_t seq = atomic_load(&self->wipe.seq);
    if (seq == 0) {
        return journal_prepare_early_locked(self);
    }
    return self->files[0].seq >= seq && clean_locked(self, seq);
}
