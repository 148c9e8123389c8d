/* journal_writer: the writer thread. It takes what was submitted, writes it with as few calls as
 * possible, syncs once, and then returns the completions. It owns the file that is appended to.
 * While the writer rests, the owner's thread may do one round in its place (journal_submit_now). A
 * round has these steps, in this order:
 *
 *   1 place   each entry gets its position; headers go to an arena, payloads are listed, not copied
 *   2 write   one pwritev; a large round has several, and the disk begins with each at once
 *   3 sync    fdatasync: from here on the round is durable
 *   4 done    durable_upto advances, then the owner is told
 *
 * If step 2 or 3 fails, the journal is poisoned and nothing is repeated. A round may end one file
 * and begin the next: the old file is ended and synced before the first byte goes to the new
 * one. */
#include "common/store/journal_private.h"

#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "common/base/clock.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

/* After a large round, the owner's thread leaves so many to the writer, as after a slow sync. It
 * has the next batches to check meanwhile. */
enum { BULK_ROUNDS = 8 };
/* The disk writes one piece of a round while the next piece is copied into the page cache. */
enum { PIECE_BYTES = 256 << 10 };

void journal_writer_init(struct journal_writer *self)
{
    self->file.fd = -1;
    list_init(&self->work);
}

void journal_writer_release(struct journal_writer *self)
{
    journal_index_release(&self->index);
    if (self->file.fd >= 0) {
        (void) close(self->file.fd); /* nothing is lost: everything that was confirmed is synced */
        self->file.fd = -1;
    }
}

static uint64_t writer_position(const struct journal_writer *self)
{
    return journal_position(self->file.header.seq, self->end);
}

/* --- gathering a write --- */

/* Reserve the next `size` bytes of the arena, as part of the write. The caller has made room. */
static uint8_t *gather_arena(struct journal_writer *self, size_t size)
{
    uint8_t *at = self->arena + self->arena_used;
    self->arena_used += size;
    struct iovec *last = self->part_count > 0 ? &self->parts[self->part_count - 1] : NULL;
    if (last != NULL && (uint8_t *) last->iov_base + last->iov_len == at) {
        last->iov_len += size;
    } else {
        self->parts[self->part_count++] = (struct iovec){at, size};
    }
    return at;
}

static void gather_payload(struct journal_writer *self, struct span bytes)
{
    if (bytes.size == 0) {
        return;
    }
    if (bytes.size <= JOURNAL_COPY_MAX) {
        memcpy(gather_arena(self, bytes.size), bytes.data, bytes.size);
        return;
    }
    struct iovec *part = &self->parts[self->part_count++];
    /* iov_base is no pointer to const, so copy the pointer with memcpy */
    memcpy(&part->iov_base, &bytes.data, sizeof(part->iov_base));
    part->iov_len = bytes.size;
}

/* Add one frame to the next write. It must fit into the file and into the arena. */
static void gather_frame(struct journal *journal, const struct journal_entry *entry, uint8_t flags)
{
    struct journal_writer *self = &journal->writer;
    struct span payload = entry->payload.bytes;
    uint64_t size = journal_frame_size(payload.size);
    struct journal_frame frame = {
        .entry = *entry,
        .flags = flags,
        .length = (uint32_t) payload.size,
        .durable_upto = atomic_load(&journal->durable_upto),
        .crc_payload = crc32c_extend(0, payload),
    };
    journal_frame_put(&frame, self->file.header.salt, writer_position(self),
                      gather_arena(self, JOURNAL_FRAME_BYTES));
    gather_payload(self, payload);
    size_t padding = (size_t) (size - JOURNAL_FRAME_BYTES - payload.size);
    if (padding != 0) {
        memset(gather_arena(self, padding), 0, padding);
    }
    self->end += (uint32_t) size;
    self->gathered += size;
}

/* Write the collected frames. On failure, poison the journal. */
static void writer_flush(struct journal *journal)
{
    struct journal_writer *self = &journal->writer;
    if (self->part_count == 0 || atomic_load(&journal->is_poisoned)) {
        return;
    }
    uint64_t begin = clock_now_us();
    int error = fs_pwritev_all(journal->ops, self->file.fd, self->parts, self->part_count,
                               self->end - self->gathered);
    if (error != 0) {
        atomic_store(&journal->system_errno, errno);
    }
    uint64_t took = clock_now_us() - begin;
    pthread_mutex_lock(&journal->lock);
    journal->stats.write_us_total += took;
    uint64_t wake_bytes = journal->preparer.wake_bytes;
    bool was_below = journal->stats.bytes < wake_bytes;
    journal->stats.bytes += self->gathered;
    bool wakes = was_below && journal->stats.bytes >= wake_bytes;
    pthread_mutex_unlock(&journal->lock);
    if (wakes) {
        pthread_cond_signal(&journal->preparer_wake);
    }
    self->part_count = 0;
    self->arena_used = 0;
    self->gathered = 0;
    if (error != 0) {
        journal_poison(journal);
    }
}

static void writer_note_sync_time(struct journal *journal, uint64_t took_us)
{
    unsigned left = atomic_load_explicit(&journal->slow_rounds, memory_order_relaxed);
    uint64_t rounds = took_us > JOURNAL_SLOW_SYNC_US ? took_us / JOURNAL_SLOW_ROUND_US : 0;
    rounds = max_u64(min_u64(rounds, JOURNAL_SLOW_ROUNDS), left > 0 ? left - 1 : 0);
    atomic_store_explicit(&journal->slow_rounds, (unsigned) rounds, memory_order_relaxed);
}

/* A file that was deleted can still be written and synced, but its frames are lost with the
 * process. So poison the journal then. Not fstat: after it, Linux writes the inode more often. */
static bool writer_has_file(struct journal *journal, uint64_t seq)
{
    if (faccessat(journal->dir_fd, JOURNAL_FILE_NAME(seq), F_OK, 0) == 0 || errno != ENOENT) {
        return true;
    }
    atomic_store(&journal->system_errno, ENOENT);
    journal_poison(journal);
    return false;
}

/* Sync what was written, and update durable_upto. */
static void writer_sync(struct journal *journal)
{
    struct journal_writer *self = &journal->writer;
    writer_flush(journal);
    if (atomic_load(&journal->is_poisoned)) {
        return;
    }
    uint64_t begin = clock_now_us();
    int error = fs_datasync(journal->ops, self->file.fd);
    if (error != 0) {
        atomic_store(&journal->system_errno, errno);
        /* the page cache cannot be trusted after this, so there is no second attempt */
        journal_poison(journal);
        return;
    }
    uint64_t took = clock_now_us() - begin;
    if (!writer_has_file(journal, self->file.header.seq)) {
        return;
    }
    atomic_store(&journal->durable_upto, writer_position(self));
    writer_note_sync_time(journal, took);
    pthread_mutex_lock(&journal->lock);
    journal->stats.rounds++;
    journal->stats.sync_us_total += took;
    histogram_add(&journal->stats.sync_times, took);
    journal->stats.sync_us_max = max_u64(journal->stats.sync_us_max, took);
    pthread_mutex_unlock(&journal->lock);
}

/* --- files --- */

void journal_writer_show_room(struct journal *journal)
{
    const struct journal_writer *self = &journal->writer;
    uint64_t used = (uint64_t) self->end + JOURNAL_ROOM_SLACK;
    uint64_t size = self->file.header.file_bytes;
    atomic_store(&journal->room, self->is_ended || used > size ? 0 : size - used);
}

/* Is there space for this frame and the end mark after it? */
static bool writer_fits(const struct journal_writer *self, uint64_t size)
{
    return !self->is_ended &&
           self->end + size + JOURNAL_FRAME_BYTES <= self->file.header.file_bytes;
}

/* Make room in the arena and the list for one more frame. */
static void writer_make_room(struct journal *journal)
{
    struct journal_writer *self = &journal->writer;
    uint64_t size = self->gathered;
    if (size < PIECE_BYTES && self->part_count + 3 <= JOURNAL_PARTS_MAX &&
        self->arena_used + JOURNAL_FRAME_BYTES + JOURNAL_COPY_MAX + JOURNAL_ALIGN <=
            JOURNAL_ARENA_BYTES) {
        return;
    }
    writer_flush(journal);
    uint64_t begin = clock_now_us();
    fs_start_writeback(self->file.fd, self->end - size, size); /* waits if the disk is busy */
    uint64_t took = clock_now_us() - begin;
    pthread_mutex_lock(&journal->lock);
    journal->stats.write_us_total += took;
    pthread_mutex_unlock(&journal->lock);
}

static void writer_put_mark(struct journal *journal, uint8_t flags)
{
    const struct journal_entry mark = {.type = JOURNAL_MARK};
    writer_make_room(journal);
    gather_frame(journal, &mark, flags);
    if ((flags & JOURNAL_FLAG_END) != 0) {
        journal->writer.is_ended = true;
    }
}

/* Everything in the file is durable, and the file is complete: pass its index to the preparer. */
static void writer_finish_file(struct journal *journal)
{
    struct journal_writer *self = &journal->writer;
    if (!self->is_ended) {
        writer_put_mark(journal, JOURNAL_FLAG_END);
    }
    writer_sync(journal);
    if (atomic_load(&journal->is_poisoned)) {
        return;
    }
    struct journal_finished *finished = MEM_NEW(struct journal_finished);
    finished->header = self->file.header;
    finished->end = self->end;
    finished->index = self->index;
    journal_index_init(&self->index);
    (void) close(self->file.fd); /* a failed close loses nothing: the file is synced */
    self->file.fd = -1;
    pthread_mutex_lock(&journal->lock);
    list_push_back(&journal->finished, &finished->node);
    pthread_cond_signal(&journal->preparer_wake);
    pthread_mutex_unlock(&journal->lock);
}

static void writer_ask_next(struct journal *journal)
{
    journal->writer.next_asked = true;
    pthread_mutex_lock(&journal->lock);
    journal->next_wanted = true;
    pthread_cond_signal(&journal->preparer_wake);
    pthread_mutex_unlock(&journal->lock);
}

/* Wait until the next file is ready. If the disk is full and the frame fits into the reserve, use
 * the reserve. May return ERR_STORAGE_FULL or ERR_POISONED. */
static int writer_await_next(struct journal *journal, bool may_use_reserve)
{
    int error = 0;
    pthread_mutex_lock(&journal->lock);
    journal->next_urgent = true;
    journal->next_wanted = true;
    pthread_cond_signal(&journal->preparer_wake);
    while (journal->next_state != JOURNAL_NEXT_READY) {
        if (atomic_load(&journal->is_poisoned)) {
            error = ERR_POISONED;
            break;
        }
        if (journal->next_failed) {
            if (!may_use_reserve || !journal->reserve_ready) {
                error = ERR_STORAGE_FULL;
                break;
            }
            journal->reserve_wanted = true;
            pthread_cond_signal(&journal->preparer_wake);
        }
        (void) pthread_cond_wait(&journal->next_change, &journal->lock);
    }
    journal->next_urgent = false;
    journal->reserve_wanted = false;
    pthread_mutex_unlock(&journal->lock);
    return error;
}

/* Continue in the next file, which is ready. Returns 0 or ERR_POISONED. */
static int writer_begin_next(struct journal *journal)
{
    struct journal_writer *self = &journal->writer;
    writer_finish_file(journal);
    if (atomic_load(&journal->is_poisoned) ||
        !writer_has_file(journal, self->file.header.seq + 1)) {
        return ERR_POISONED;
    }
    pthread_mutex_lock(&journal->lock);
    self->file = journal->next;
    journal->next_state = JOURNAL_NEXT_NONE;
    journal->next.fd = -1;
    journal_files_add(journal, &self->file.header);
    journal_wipe_note_file_locked(journal);
    pthread_mutex_unlock(&journal->lock);
    journal_note_begin(journal, self->file.header.seq);
    self->end = JOURNAL_FILE_HEADER_BYTES;
    self->is_ended = false;
    self->next_asked = false;
    journal_writer_show_room(journal);
    return 0;
}

/* Wait for a next file that takes a frame of this size, and continue there. */
static int writer_rotate(struct journal *journal, uint64_t size)
{
    bool fits_reserve =
        JOURNAL_FILE_HEADER_BYTES + size + JOURNAL_FRAME_BYTES <= journal->reserve_bytes;
    int error = writer_await_next(journal, fits_reserve);
    return error != 0 ? error : writer_begin_next(journal);
}

/* --- rounds --- */

/* Give the entry its position. Space was promised when the entry was accepted. So if there is
 * none, the journal has failed, as after a failed write. Returns 0 or ERR_POISONED. */
static int writer_place(struct journal *journal, struct journal_slot *slot)
{
    struct journal_writer *self = &journal->writer;
    while (!writer_fits(self, slot->frame_bytes)) {
        if (writer_rotate(journal, slot->frame_bytes) != 0) {
            journal_poison(journal);
            return ERR_POISONED;
        }
    }
    writer_make_room(journal);
    if (atomic_load(&journal->is_poisoned)) {
        return ERR_POISONED;
    }
    slot->position = writer_position(self);
    self->placed_wseq = slot->wseq;
    gather_frame(journal, &slot->entry, 0);
    /* If memory for the index is missing, poison the journal, as after a failed write: an
     * incomplete .idx would be worse than a missing one. */
    if (journal_index_add(&self->index, &slot->entry, slot->entry.payload.bytes, slot->position,
                          slot->frame_bytes) != 0) {
        journal_poison(journal);
        return ERR_POISONED;
    }
    return 0;
}

/* Take blocks for one write from the work list. Returns their size. */
static uint64_t writer_take_round(struct journal *journal, struct list *ret_round)
{
    uint64_t bytes = 0;
    list_init(ret_round);
    while (bytes < journal->round_bytes_max) {
        struct list *node = list_pop_front(&journal->writer.work);
        if (node == NULL) {
            break;
        }
        bytes += LIST_ENTRY(node, struct journal_block, node)->bytes;
        list_push_back(ret_round, node);
    }
    return bytes;
}

void journal_writer_round(struct journal *journal)
{
    struct journal_writer *self = &journal->writer;
    struct list round;
    uint64_t placed = 0;
    if (writer_take_round(journal, &round) > JOURNAL_LENT_BYTES_MAX &&
        atomic_load(&journal->slow_rounds) < BULK_ROUNDS) {
        atomic_store(&journal->slow_rounds, BULK_ROUNDS);
    }
    LIST_EACH (struct journal_block, block, &round, node) {
        for (unsigned i = 0; i < block->count; i++) {
            struct journal_slot *slot = &block->slots[i];
            slot->error = atomic_load_explicit(&journal->is_poisoned, memory_order_relaxed)
                              ? ERR_POISONED
                              : writer_place(journal, slot);
            placed += slot->error == 0;
        }
    }
    if (placed != 0) {
        writer_sync(journal);
        journal_note_write(journal, atomic_load(&journal->durable_upto));
        self->mark_due = true;
    }
    if (atomic_load(&journal->is_poisoned)) {
        uint64_t durable_upto = atomic_load(&journal->durable_upto);
        LIST_EACH (struct journal_block, block, &round, node) {
            for (unsigned i = 0; i < block->count; i++) {
                struct journal_slot *slot = &block->slots[i];
                if (slot->error == 0 && slot->position >= durable_upto) {
                    slot->error = ERR_POISONED;
                }
            }
        }
    }
    /* Update the room before the owner gets the completions: from then on, the owner no longer
     * counts these frames as queued. */
    journal_writer_show_room(journal);
    pthread_mutex_lock(&journal->lock);
    journal->stats.frames += placed;
    list_move_all(&journal->done, &round);
    pthread_mutex_unlock(&journal->lock);
    if (!self->next_asked && self->end >= self->file.header.file_bytes / 8) {
        writer_ask_next(journal);
    }
}

/* Write a mark that says that the last round is durable. Without it, damage in that round would
 * look like a torn tail. */
static void writer_mark(struct journal *journal, bool synced)
{
    struct journal_writer *self = &journal->writer;
    self->mark_due = false;
    if (self->is_ended || atomic_load(&journal->is_poisoned)) {
        return;
    }
    /* If nothing more fits into the file after this mark, it is also the end mark. */
    writer_put_mark(journal, writer_fits(self, JOURNAL_FRAME_BYTES) ? 0 : JOURNAL_FLAG_END);
    if (synced) {
        writer_sync(journal);
    } else {
        writer_flush(journal);
    }
    journal_writer_show_room(journal);
}

/* Leave the current file early, for a wipe. The synced mark moves durable_upto into the next file,
 * even if no entry follows. */
static void writer_leave_file_locked(struct journal *journal)
{
    pthread_mutex_unlock(&journal->lock);
    if (writer_begin_next(journal) == 0) {
        writer_mark(journal, true);
    }
    journal_notify(journal);
    pthread_mutex_lock(&journal->lock);
}

/* How long the mark must still wait after the last round that the owner's thread wrote. */
static int writer_pause_left_ms(const struct journal *journal)
{
    uint64_t passed_ms = (clock_now_us() - journal->returned_us) / 1000;
    return passed_ms < JOURNAL_IDLE_MARK_MS ? JOURNAL_IDLE_MARK_MS - (int) passed_ms : 0;
}

/* Wait until there is work or, if a mark is due, for a limited time. Returns true if that time has
 * passed without a round, so that the mark must be written. */
static bool writer_rest_locked(struct journal *journal)
{
    bool is_over = false;
    journal->writer_rests = true;
    journal->writer_rests_long = !journal->writer_lent && !journal->writer.mark_due;
    if (journal->writer_rests_long) {
        (void) pthread_cond_wait(&journal->writer_wake, &journal->lock);
    } else {
        int left_ms = writer_pause_left_ms(journal);
        is_over = !journal_wait_locked(journal, &journal->writer_wake,
                                       left_ms != 0 ? left_ms : JOURNAL_IDLE_MARK_MS) &&
                  writer_pause_left_ms(journal) == 0;
    }
    journal->writer_rests = false;
    return is_over;
}

/* Move submitted blocks to the work list. Waits if there are none, and while the writer is lent.
 * Returns false to stop the thread. */
static bool writer_take_work(struct journal *journal)
{
    struct journal_writer *self = &journal->writer;
    bool go_on = true;
    pthread_mutex_lock(&journal->lock);
    for (;;) {
        if (!journal->writer_lent && journal_wipe_ends_file_locked(journal)) {
            writer_leave_file_locked(journal);
            continue;
        }
        if (!journal->writer_lent && !list_is_empty(&journal->submitted)) {
            break;
        }
        if (journal->is_stopping_writer && !journal->writer_lent) {
            go_on = false;
            break;
        }
        bool is_over = writer_rest_locked(journal);
        if (is_over && !journal->writer_lent && list_is_empty(&journal->submitted)) {
            pthread_mutex_unlock(&journal->lock);
            writer_mark(journal, false);
            pthread_mutex_lock(&journal->lock);
        }
    }
    list_move_all(&self->work, &journal->submitted);
    pthread_mutex_unlock(&journal->lock);
    return go_on;
}

void *journal_writer_main(void *arg)
{
    struct journal *journal = arg;
    while (writer_take_work(journal)) {
        while (!list_is_empty(&journal->writer.work)) {
            journal_writer_round(journal);
            journal_notify(journal);
        }
    }
    writer_mark(journal, true);
    return NULL;
}
