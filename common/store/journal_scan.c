/* journal_scan: reads a journal file frame by frame and reports what is intact, what is damaged and
 * where it ends. After all files were read, journal_recover.c decides whether damage is a torn tail
 * or corruption. Bytes that the disk cannot read are damaged, too; they may have been acknowledged.
 * Owns a read window; changes nothing on disk. Must accept any bytes. Must read each byte only a few
 * times, so that a hostile file cannot make it slow. */
#include "common/store/journal_private.h"

#include <string.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    WINDOW_BYTES = 1 << 20,
    WINDOW_ALIGN = 4096, /* O_DIRECT needs offset, size and memory aligned to this */
    PIECE_BYTES = 256 << 10,
    SALTS_MAX = 8,
    /* with more unreadable blocks in one file, the disk itself fails, and may work again later */
    UNREADABLE_MAX = 128,
};

/* A sliding window on the file. Bytes after its end read as zeros. */
struct window {
    const struct fs_ops *ops;
    int fd;
    uint8_t *memory;
    uint8_t *data; /* aligned inside memory */
    uint64_t start;
    size_t size;    /* valid bytes in data */
    uint64_t limit; /* where the file ends */
    int error;      /* the first error; after it, all bytes are zeros */
    /* blocks of WINDOW_ALIGN bytes in `data` that the disk cannot read; they are zeros */
    bool unreadable[WINDOW_BYTES / WINDOW_ALIGN];
    unsigned unreadable_count; /* in the whole file */
    uint64_t unreadable_end;   /* the end of the last such block that window_at has returned */
};

static int window_init(struct window *self, const struct fs_ops *ops, int fd, uint64_t limit)
{
    *self = (struct window){.ops = ops, .fd = fd, .limit = limit};
    size_t size = limit < WINDOW_BYTES ? (size_t) limit + WINDOW_ALIGN : WINDOW_BYTES;
    self->memory = mem_try_new(size + WINDOW_ALIGN);
    if (self->memory == NULL) {
        return ERR_NO_MEMORY;
    }
    size_t skip = (WINDOW_ALIGN - (uintptr_t) self->memory % WINDOW_ALIGN) % WINDOW_ALIGN;
    self->data = self->memory + skip;
    return 0;
}

static void window_release(struct window *self)
{
    MEM_FREE(self->memory);
}

/* Load the window block by block, because the disk cannot read all of it. */
static void load_blocks(struct window *self)
{
    for (size_t at = 0; at < self->size; at += WINDOW_ALIGN) {
        size_t got = 0;
        bool fails = fs_pread_some(self->ops, self->fd, self->data + at, WINDOW_ALIGN,
                                   self->start + at, &got) != 0;
        self->unreadable[at / WINDOW_ALIGN] = fails;
        self->unreadable_count += fails;
        got = fails ? 0 : got;
        memset(self->data + at + got, 0, WINDOW_ALIGN - got);
    }
    self->error = self->unreadable_count > UNREADABLE_MAX ? ERR_IO : 0;
}

static void window_load(struct window *self, uint64_t at)
{
    self->start = at - at % WINDOW_ALIGN;
    uint64_t left = self->limit - self->start;
    left += (WINDOW_ALIGN - left % WINDOW_ALIGN) % WINDOW_ALIGN;
    self->size = left < WINDOW_BYTES ? (size_t) left : WINDOW_BYTES;
    size_t got = 0;
    memset(self->unreadable, 0, sizeof(self->unreadable));
    if (self->error == 0) {
        int error = fs_pread_some(self->ops, self->fd, self->data, self->size, self->start, &got);
        if (error == ERR_IO) {
            load_blocks(self);
            return;
        }
        if (error != 0) {
            self->error = error;
            got = 0;
        }
    }
    memset(self->data + got, 0, self->size - got);
}

static void note_unreadable(struct window *self, uint64_t at, size_t size)
{
    for (uint64_t block = at - at % WINDOW_ALIGN; block < at + size; block += WINDOW_ALIGN) {
        if (self->unreadable[(block - self->start) / WINDOW_ALIGN]) {
            self->unreadable_end = block + WINDOW_ALIGN;
        }
    }
}

/* Returns `size` bytes at `at`, both within the limit. Valid until the next call. */
static const uint8_t *window_at(struct window *self, uint64_t at, size_t size)
{
    INVARIANT(size <= WINDOW_BYTES - WINDOW_ALIGN);
    INVARIANT(at <= self->limit && size <= self->limit - at);
    if (at < self->start || at + size > self->start + self->size) {
        window_load(self, at);
    }
    if (self->unreadable_count != 0) {
        note_unreadable(self, at, size);
    }
    return self->data + (at - self->start);
}

static bool is_all_zero(const uint8_t *at, size_t size)
{
    return size == 0 || (at[0] == 0 && memcmp(at, at + 1, size - 1) == 0);
}

void journal_scan_init(struct journal_scan *self)
{
    *self = (struct journal_scan){0};
    journal_index_init(&self->index);
}

void journal_scan_release(struct journal_scan *self)
{
    journal_index_release(&self->index);
    MEM_FREE(self->bad);
}

void journal_scan_add_bad(struct journal_scan *self, const struct journal_bad *bad)
{
    MEM_GROW(self->bad, self->bad_count, self->bad_capacity, 4);
    self->bad[self->bad_count++] = *bad;
}

/* Is there an intact header at this position, with a frame that lies completely inside the file? */
static bool frame_at(struct window *window, const struct journal_file_header *header, uint64_t at,
                     struct journal_frame *ret_frame)
{
    if (window->limit - at < JOURNAL_FRAME_BYTES) {
        return false;
    }
    const uint8_t *bytes = window_at(window, at, JOURNAL_FRAME_BYTES);
    return journal_frame_get(bytes, header->salt, journal_position(header->seq, at), ret_frame) &&
           journal_frame_size(ret_frame->length) <= window->limit - at;
}

/* Check the payload; hard states and truncations are copied into `keep`. */
static bool payload_is_intact(struct window *window, const struct journal_frame *frame, uint64_t at,
                              struct buf *keep)
{
    uint32_t crc = 0;
    uint64_t left = frame->length;
    at += JOURNAL_FRAME_BYTES;
    while (left > 0) {
        size_t piece = left < PIECE_BYTES ? (size_t) left : PIECE_BYTES;
        const uint8_t *bytes = window_at(window, at, piece);
        crc = crc32c_extend(crc, span_make(bytes, piece));
        if (keep != NULL) {
            if (buf_try_reserve(keep, piece) == NULL) {
                window->error = ERR_NO_MEMORY;
                return false;
            }
            buf_append(keep, span_make(bytes, piece));
        }
        at += piece;
        left -= piece;
    }
    return crc == frame->crc_payload;
}

/* Find the next intact header at or after `from`. Returns `limit` if there is none. Sets *remains
 * to the end of each skipped block that contains anything but zeros. */
static uint64_t resync(struct window *window, const struct journal_file_header *header,
                       uint64_t from, uint64_t *remains)
{
    struct journal_frame frame;
    uint64_t at = from;
    while (window->limit > at) {
        uint64_t left = window->limit - at;
        /* Check one block at a time: a block of zeros needs only one comparison. */
        uint64_t step = WINDOW_ALIGN - at % WINDOW_ALIGN;
        size_t size = left < step ? (size_t) left : (size_t) step;
        const uint8_t *bytes = window_at(window, at, size);
        if (!is_all_zero(bytes, size)) {
            for (size_t i = 0; i + JOURNAL_ALIGN <= size; i += JOURNAL_ALIGN) {
                bytes = window_at(window, at, size);
                if (bytes_get_u32(bytes + i) == JOURNAL_FRAME_MAGIC &&
                    frame_at(window, header, at + i, &frame)) {
                    return at + i;
                }
            }
            *remains = at + size;
        }
        at += size;
    }
    return window->limit;
}

/* Handle one frame with an intact header: add it, or note that its payload is damaged. Returns
 * where the next frame begins. */
static uint64_t scan_frame(struct journal_scan *self, struct window *window, uint64_t seq,
                           uint64_t at, const struct journal_frame *frame, struct buf *payload)
{
    uint64_t position = journal_position(seq, at);
    uint64_t size = journal_frame_size(frame->length);
    bool is_control =
        frame->entry.type == JOURNAL_HARD_STATE || frame->entry.type == JOURNAL_TRUNCATE;

    self->durable_upto = max_u64(self->durable_upto, frame->durable_upto);
    buf_reset(payload);
    if (!payload_is_intact(window, frame, at, is_control ? payload : NULL)) {
        struct journal_bad bad = {position, size, true, window->unreadable_end > at, frame->entry};
        journal_scan_add_bad(self, &bad);
        journal_index_break(&self->index);
        return at + size;
    }
    self->frames++;
    if (frame->entry.group != 0) {
        self->entries_end = (uint32_t) (at + size);
        int error = journal_index_add(&self->index, &frame->entry, buf_span(payload), position,
                                      (uint32_t) size);
        if (error != 0) {
            window->error = error;
        }
    }
    if (frame->entry.type == JOURNAL_MARK && (frame->flags & JOURNAL_FLAG_END) != 0) {
        self->has_end_mark = true;
    }
    return at + size;
}

/* Check the bytes after the last frame: they are zeros, or belong to a write that was never
 * finished. */
static void scan_remains(struct journal_scan *self, struct window *window,
                         const struct journal_file_header *header, uint64_t remains)
{
    uint64_t at = self->end;
    if (header->is_fresh) {
        /* This use of the file began with all zeros, so any other bytes are from an unfinished
         * write. */
        self->dirty_end = remains > at ? (uint32_t) remains : 0;
    } else if (window->limit - at >= JOURNAL_FRAME_BYTES &&
               journal_frame_looks_ours(window_at(window, at, JOURNAL_FRAME_BYTES), header->salt,
                                        journal_position(header->seq, at))) {
        self->dirty_end = (uint32_t) at + JOURNAL_FRAME_BYTES;
    }
}

static void add_unknown(struct journal_scan *self, uint64_t seq, uint64_t from, uint64_t end,
                        bool is_unreadable)
{
    struct journal_bad bad = {
        .position = journal_position(seq, from),
        .bytes = end - from,
        .is_unreadable = is_unreadable,
    };
    journal_scan_add_bad(self, &bad);
    journal_index_break(&self->index);
}

/* The disk cannot read the next header, and no later one is intact. Frames may be there, but not
 * where a frame of an earlier use of the file is left. */
static void scan_unreadable(struct journal_scan *self, struct window *window, uint64_t seq,
                            uint64_t remains)
{
    struct journal_frame old;
    uint64_t salt = 0;
    uint64_t end = window->unreadable_end;
    uint64_t last = remains > end ? remains : end;
    while (end < last && (window->limit - end < JOURNAL_FRAME_BYTES ||
                          !journal_frame_salt(window_at(window, end, JOURNAL_FRAME_BYTES),
                                              journal_position(seq, end), &old, &salt))) {
        end += JOURNAL_ALIGN;
    }
    add_unknown(self, seq, self->end, end, true);
    self->end = (uint32_t) end;
}

static void scan_frames(struct journal_scan *self, struct window *window,
                        const struct journal_file_header *header, struct buf *payload)
{
    struct journal_frame frame;
    uint64_t at = JOURNAL_FILE_HEADER_BYTES;
    uint64_t remains = 0;
    while (window->error == 0) {
        if (!self->has_end_mark && frame_at(window, header, at, &frame)) {
            at = scan_frame(self, window, header->seq, at, &frame, payload);
            continue;
        }
        self->end = (uint32_t) at;
        bool is_unreadable = !self->has_end_mark && window->unreadable_end > at;
        uint64_t next = resync(window, header, at, &remains);
        if (next == window->limit && is_unreadable) {
            scan_unreadable(self, window, header->seq, remains);
            return;
        }
        if (next == window->limit) {
            scan_remains(self, window, header, remains);
            return;
        }
        if (self->has_end_mark) {
            /* Frames after the end mark belong to a torn tail, whose removal was interrupted. */
            self->dirty_end = (uint32_t) window->limit;
            return;
        }
        add_unknown(self, header->seq, at, next, window->unreadable_end > at);
        at = next;
    }
}

int journal_scan_file(struct journal_scan *self, const struct fs_ops *ops, int fd,
                      const struct journal_file_header *header)
{
    struct window window;
    int error = window_init(&window, ops, fd, header->file_bytes);
    if (error != 0) {
        return error;
    }
    LOCAL_BUF(payload);
    scan_frames(self, &window, header, &payload);
    self->bytes = self->end - JOURNAL_FILE_HEADER_BYTES;
    self->is_unreadable = window.unreadable_count != 0;
    error = window.error;
    window_release(&window);
    return error;
}

/* --- a file that lost both its headers --- */

struct salt_votes {
    uint64_t salt[SALTS_MAX];
    uint64_t votes[SALTS_MAX];
    size_t count;
};

static void salt_vote(struct salt_votes *self, uint64_t salt)
{
    for (size_t i = 0; i < self->count; i++) {
        if (self->salt[i] == salt) {
            self->votes[i]++;
            return;
        }
    }
    if (self->count < SALTS_MAX) {
        self->salt[self->count] = salt;
        self->votes[self->count++] = 1;
    }
}

/* Was the frame written in the current use of the file? Old frames remain when a file is reused,
 * but their durable_upto is lower. In a current frame, it is a position in this file or in the
 * previous one. In an old frame, it is in a still older file. */
static bool is_of_this_life(const struct journal_frame *frame, uint64_t seq)
{
    uint64_t durable_seq = position_seq(frame->durable_upto);
    return durable_seq == seq || durable_seq + 1 == seq;
}

int journal_scan_salt(const struct fs_ops *ops, int fd, const struct journal_file_header *header,
                      uint64_t *ret_salt)
{
    struct window window;
    int error = window_init(&window, ops, fd, header->file_bytes);
    if (error != 0) {
        return error;
    }
    struct salt_votes votes = {0};
    uint64_t at = JOURNAL_FILE_HEADER_BYTES;
    while (window.error == 0 && window.limit >= at + JOURNAL_FRAME_BYTES) {
        struct journal_frame frame;
        uint64_t salt = 0;
        const uint8_t *bytes = window_at(&window, at, JOURNAL_FRAME_BYTES);
        uint64_t size = JOURNAL_ALIGN;
        if (bytes_get_u32(bytes) == JOURNAL_FRAME_MAGIC &&
            journal_frame_salt(bytes, journal_position(header->seq, at), &frame, &salt) &&
            is_of_this_life(&frame, header->seq)) {
            salt_vote(&votes, salt);
            size = journal_frame_size(frame.length);
        }
        at += size;
    }
    bool is_unreadable = window.unreadable_count != 0;
    error = window.error;
    window_release(&window);
    size_t best = 0;
    for (size_t i = 1; i < votes.count; i++) {
        best = votes.votes[i] > votes.votes[best] ? i : best;
    }
    if (error == 0 && votes.count == 0) {
        error = is_unreadable ? ERR_CORRUPT : ERR_NOT_FOUND;
    }
    if (error == 0) {
        *ret_salt = votes.salt[best];
    }
    return error;
}
