/* journal_check: visits every frame of one file once, in order, and reports its damage. Owns
 * nothing between calls. Must never return a payload whose checksum is wrong. @thread any */
#include "common/store/journal_private.h"

#include <errno.h>
#include <fcntl.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/crc32c.h"
#include "common/base/err.h"

enum { WALK_STEP_BYTES = 1 << 20, SECTOR_BYTES = 4096, INDEX_BYTES_MAX = 512 << 20 };

struct walk {
    const struct journal_walker *walker;
    struct journal_file_header header;
    const struct fs_ops *ops;
    int fd;
    uint64_t at;  /* byte of the next frame */
    uint64_t end; /* end of the last frame */
    uint64_t bad; /* where the current damage began; 0: none */
    bool is_ended;
    bool is_stopped;
};

static void damage_end(struct walk *self)
{
    if (self->bad != 0 && self->walker->on_corrupt != NULL) {
        self->walker->on_corrupt(self->walker->ud, journal_position(self->header.seq, self->bad),
                                 self->at - self->bad, NULL);
    }
    self->bad = 0;
}

static void visit(struct walk *self, struct journal_frame *frame, struct payload *payload,
                  struct span bytes)
{
    uint64_t position = journal_position(self->header.seq, self->at);
    uint64_t frame_bytes = journal_frame_size(frame->length);
    if (crc32c_extend(0, bytes) != frame->crc_payload) {
        if (self->walker->on_corrupt != NULL) {
            self->walker->on_corrupt(self->walker->ud, position, frame_bytes, &frame->entry);
        }
        return;
    }
    if (frame->entry.type == JOURNAL_MARK) {
        self->is_ended = (frame->flags & JOURNAL_FLAG_END) != 0;
        return;
    }
    if (bytes.size != 0) {
        frame->entry.payload = (struct slice){payload, bytes};
    }
    self->is_stopped = self->walker->on_frame(self->walker->ud, &frame->entry, position,
                                              (uint32_t) frame_bytes) != 0;
}

/* Visit the frames that are completely in [data, data + size); the first one is at self->at.
 * Returns the size of the next frame if it is not completely there, else 0. */
static uint64_t walk_bytes(struct walk *self, struct payload *payload, uint64_t size)
{
    const uint8_t *data = payload_span(payload).data;
    uint64_t done = 0;
    while (size - done >= JOURNAL_FRAME_BYTES && !self->is_ended && !self->is_stopped) {
        struct journal_frame frame;
        uint64_t position = journal_position(self->header.seq, self->at);
        if (!journal_frame_get(data + done, self->header.salt, position, &frame)) {
            self->bad = self->bad == 0 ? self->at : self->bad;
            self->at += JOURNAL_ALIGN;
            done += JOURNAL_ALIGN;
            continue;
        }
        uint64_t frame_bytes = journal_frame_size(frame.length);
        if (frame_bytes > size - done) {
            return frame_bytes;
        }
        damage_end(self);
        visit(self, &frame, payload, span_make(data + done + JOURNAL_FRAME_BYTES, frame.length));
        self->at += frame_bytes;
        done += frame_bytes;
    }
    return 0;
}

/* Read `size` bytes at self->at, or fewer at the end of the file. What the disk cannot read
 * becomes zeros, and so counts as damaged. */
static int read_bytes(const struct walk *self, uint8_t *data, size_t size, size_t *ret_got)
{
    int error = fs_pread_some(self->ops, self->fd, data, size, self->at, ret_got);
    if (error != ERR_IO) {
        return error;
    }
    size_t done = 0;
    size_t got = 1;
    for (error = 0; error == 0 && done < size && got != 0; done += got) {
        size_t step = SECTOR_BYTES - (size_t) ((self->at + done) % SECTOR_BYTES);
        step = step < size - done ? step : size - done;
        error = fs_pread_some(self->ops, self->fd, data + done, step, self->at + done, &got);
        if (error == ERR_IO) {
            memset(data + done, 0, step);
            got = step;
            error = 0;
        }
    }
    *ret_got = done;
    return error;
}

static int walk_file(struct walk *self)
{
    uint64_t end = self->end;
    uint64_t needed = 0;
    self->at = JOURNAL_FILE_HEADER_BYTES;
    while (!self->is_ended && !self->is_stopped && self->at + JOURNAL_FRAME_BYTES <= end) {
        uint64_t size = needed > WALK_STEP_BYTES ? needed : WALK_STEP_BYTES;
        size = size < end - self->at ? size : end - self->at;
        if (needed > size) { /* the header is intact, but its size is impossible */
            self->bad = self->bad == 0 ? self->at : self->bad;
            self->at += JOURNAL_ALIGN;
            needed = 0;
            continue;
        }
        struct payload *payload = payload_new((size_t) size);
        if (payload == NULL) {
            return ERR_NO_MEMORY;
        }
        size_t got = 0;
        int error = read_bytes(self, payload_data(payload), (size_t) size, &got);
        if (error == 0) {
            needed = walk_bytes(self, payload, got);
        }
        payload_unref(&payload);
        if (error != 0) {
            return error;
        }
        if (got < size) {
            break;
        }
    }
    return 0;
}

/* Where the file ends, and its salt. Returns false if it has no usable index. */
static bool read_index(int dir_fd, struct walk *self)
{
    LOCAL_BUF(bytes);
    struct journal_index index;
    uint32_t end = 0;
    journal_index_init(&index);
    const char *name = JOURNAL_INDEX_NAME(self->header.seq);
    bool is_right = fs_read_file(dir_fd, name, INDEX_BYTES_MAX, &bytes) == 0 &&
                    journal_index_decode(&index, buf_span(&bytes), self->header.seq,
                                         &self->header.salt, &end) == 0;
    journal_index_release(&index);
    self->end = end;
    return is_right;
}

/* Read the header, and find out where the file ends. */
static int begin_check(int dir_fd, struct walk *self, bool *ret_is_full)
{
    uint8_t block[JOURNAL_FILE_HEADER_BYTES] = {0};
    struct journal_file_header header = {0};
    struct stat info;
    size_t got = 0;
    uint64_t seq = self->header.seq;
    int error = fstat(self->fd, &info) != 0 ? err_from_errno(errno)
                                            : read_bytes(self, block, sizeof(block), &got);
    if (error != 0) {
        return error;
    }
    error = journal_file_header_get(block, &header);
    bool is_intact = error == 0 && header.seq == seq;
    *ret_is_full = read_index(dir_fd, self) && (!is_intact || header.salt == self->header.salt);
    if (error == ERR_BAD_FORMAT) {
        return error;
    }
    if (!*ret_is_full) {
        self->end = (uint64_t) info.st_size < UINT32_MAX ? (uint64_t) info.st_size : 0;
        self->header =
            (struct journal_file_header){.seq = seq, .salt = header.salt, .file_bytes = self->end};
        error = is_intact
                    ? 0
                    : journal_scan_salt(self->ops, self->fd, &self->header, &self->header.salt);
        /* if there is no salt, no frame is intact */
        return error == ERR_NOT_FOUND || error == ERR_CORRUPT ? 0 : error;
    }
    if (!is_intact && self->walker->on_corrupt != NULL) {
        self->walker->on_corrupt(self->walker->ud, journal_position(seq, 0), sizeof(block), NULL);
    }
    return 0;
}

int journal_check_file(int dir_fd, const struct fs_ops *ops, uint64_t seq,
                       const struct journal_walker *walker)
{
    struct journal_walker quiet = *walker;
    struct walk walk = {.walker = walker, .header = {.seq = seq}, .ops = ops};
    bool is_full = false;
    walk.fd = fs_open_file(ops, dir_fd, JOURNAL_FILE_NAME(seq), O_RDONLY);
    if (walk.fd < 0) {
        return walk.fd;
    }
    (void) posix_fadvise(walk.fd, 0, 0, POSIX_FADV_DONTNEED); /* do not read the page cache */
    int error = begin_check(dir_fd, &walk, &is_full);
    if (!is_full) {
        quiet.on_corrupt = NULL;
        walk.walker = &quiet;
    }
    error = error == 0 ? walk_file(&walk) : error;
    if (error == 0 && is_full && !walk.is_ended && !walk.is_stopped) {
        walk.bad = walk.bad == 0 ? walk.at : walk.bad; /* the end mark, too, is damaged */
        walk.at = walk.end;
        damage_end(&walk);
    }
    (void) posix_fadvise(walk.fd, 0, 0, POSIX_FADV_DONTNEED); /* free the page cache for others */
    (void) close(walk.fd); /* a failed close loses nothing: the file was only read */
    return error;
}
