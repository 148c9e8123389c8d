/* journal_read: reads entries from disk. Reads only what is durable or completed, so the writer may
 * continue to append to the same file. Owns a small cache of descriptors. Never returns a frame
 * whose checksums it has not verified. @thread owner */
#include "common/store/journal_private.h"

#include <fcntl.h>
#include <string.h>
#include <unistd.h>

#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/store/journal_guest.h"

enum {
    READ_STEP_BYTES = EXTENT_SPAN_MAX,
    PAGE_BYTES = 4096,         /* read alone after an error; no disk has larger sectors */
    FOLIO_BYTES_MAX = 2 << 20, /* the kernel's unit of cached data: one page or more, aligned */
};

void journal_readers_init(struct journal *self)
{
    self->readers = MEM_NEW_ARRAY(JOURNAL_READERS_MAX, struct journal_reader);
    for (unsigned i = 0; i < JOURNAL_READERS_MAX; i++) {
        self->readers[i].fd = -1;
    }
}

static void reader_close(struct journal_reader *self)
{
    if (self->fd >= 0) {
        (void) close(self->fd); /* a failed close loses nothing: the file was only read */
        self->fd = -1;
    }
}

void journal_readers_release(struct journal *self)
{
    for (unsigned i = 0; self->readers != NULL && i < JOURNAL_READERS_MAX; i++) {
        reader_close(&self->readers[i]);
    }
    MEM_FREE(self->readers);
}

void journal_readers_forget(struct journal *self, uint64_t seq)
{
    struct journal_reader *reader = &self->readers[seq % JOURNAL_READERS_MAX];
    if (reader->fd >= 0 && reader->header.seq == seq) {
        reader_close(reader);
    }
}

static bool files_find(struct journal *self, uint64_t seq, struct journal_file_header *ret_header)
{
    bool found = false;
    pthread_mutex_lock(&self->lock);
    size_t at;
    SEARCH_SORTED(at, self->file_count, self->files[at].seq < seq);
    if (at < self->file_count && self->files[at].seq == seq) {
        *ret_header = self->files[at];
        found = true;
    }
    pthread_mutex_unlock(&self->lock);
    return found;
}

/* Open the file, unless the reader has it open. Returns 0; ERR_NOT_FOUND; or ERR_IO. @thread any */
static int reader_open(struct journal *self, struct journal_reader *reader, uint64_t seq)
{
    if (reader->fd < 0 || reader->header.seq != seq) {
        struct journal_file_header header;
        if (!files_find(self, seq, &header)) {
            return ERR_NOT_FOUND;
        }
        int fd = fs_open_file(self->ops, self->dir_fd, JOURNAL_FILE_NAME(seq), O_RDONLY);
        if (fd < 0) {
            return fd;
        }
        reader_close(reader);
        *reader = (struct journal_reader){fd, header};
    }
    return 0;
}

/* The same with one of the owner's readers, which is borrowed until the next call. */
static int reader_get(struct journal *self, uint64_t seq, const struct journal_reader **ret_reader)
{
    struct journal_reader *reader = &self->readers[seq % JOURNAL_READERS_MAX];
    *ret_reader = reader;
    return reader_open(self, reader, seq);
}

void journal_forget_cached(struct journal *self, uint64_t position, uint64_t bytes)
{
    const struct journal_reader *reader = NULL;
    if (reader_get(self, position_seq(position), &reader) == 0) {
        /* The system keeps folios that are only partly in the range, so take whole ones. It may
         * also ignore this, for example if the file is in memory only. */
        uint64_t from = position_byte(position);
        uint64_t end = from + bytes + FOLIO_BYTES_MAX - 1;
        from -= from % FOLIO_BYTES_MAX;
        end -= end % FOLIO_BYTES_MAX;
        (void) posix_fadvise(reader->fd, (off_t) from, (off_t) (end - from), POSIX_FADV_DONTNEED);
    }
}

void journal_skip_unreadable(struct journal *self, bool skips)
{
    self->skips_unreadable = skips;
}

int journal_load(const struct journal *self, int fd, uint8_t *data, size_t size, uint64_t at)
{
    int error = fs_pread_all(self->ops, fd, data, size, at);
    if (error != ERR_IO || !self->skips_unreadable) {
        return error;
    }
    for (size_t done = 0; done < size;) {
        size_t page = PAGE_BYTES - (at + done) % PAGE_BYTES;
        page = page < size - done ? page : size - done;
        if (fs_pread_all(self->ops, fd, data + done, page, at + done) != 0) {
            memset(data + done, 0, page); /* no frame has such a checksum */
        }
        done += page;
    }
    return 0;
}

/* The state of one call of journal_read. */
struct reading {
    const struct journal_reader *reader;
    uint64_t group;
    journal_visit_fn *visit;
    void *ud;
    uint64_t at;  /* byte of the next frame */
    uint64_t end; /* end of the range */
    struct payload *payload;
    bool is_stopped;
};

/* Visit the frames that are completely in the loaded bytes [at, at + size). If the next frame needs
 * more bytes, returns ERR_INCOMPLETE and sets *ret_needed to how many it needs in all. */
static int read_frames(struct reading *self, uint64_t size, uint64_t *ret_needed)
{
    const uint8_t *data = payload_span(self->payload).data;
    uint64_t seq = self->reader->header.seq;
    uint64_t done = 0;
    while (done < size && !self->is_stopped) {
        struct journal_frame frame;
        uint64_t position = journal_position(seq, self->at);
        if (size - done < JOURNAL_FRAME_BYTES) {
            *ret_needed = JOURNAL_FRAME_BYTES;
            return ERR_INCOMPLETE;
        }
        if (!journal_frame_get(data + done, self->reader->header.salt, position, &frame)) {
            return ERR_CORRUPT;
        }
        uint64_t frame_bytes = journal_frame_size(frame.length);
        if (frame_bytes > size - done) {
            *ret_needed = frame_bytes;
            return ERR_INCOMPLETE;
        }
        if (frame.entry.group == self->group) {
            struct span bytes = span_make(data + done + JOURNAL_FRAME_BYTES, frame.length);
            if (crc32c_extend(0, bytes) != frame.crc_payload) {
                return ERR_CORRUPT;
            }
            if (bytes.size != 0) {
                frame.entry.payload = (struct slice){self->payload, bytes};
            }
            self->is_stopped =
                self->visit(self->ud, &frame.entry, position, (uint32_t) frame_bytes) != 0;
        }
        done += frame_bytes;
        self->at += frame_bytes;
    }
    return 0;
}

/* Load the next bytes of the range, at least `needed`, and visit the complete frames in them. */
static int read_step(struct journal *journal, struct reading *self, uint64_t *needed)
{
    uint64_t left = self->end - self->at;
    if (*needed > left) {
        return ERR_CORRUPT; /* the frame does not end inside the range that was asked for */
    }
    uint64_t size = *needed > READ_STEP_BYTES ? *needed : READ_STEP_BYTES;
    size = min_u64(size, left);
    self->payload = payload_new((size_t) size);
    if (self->payload == NULL) {
        return ERR_NO_MEMORY;
    }
    int error = journal_load(journal, self->reader->fd, payload_data(self->payload), (size_t) size,
                             self->at);
    if (error == ERR_INCOMPLETE) {
        error = ERR_CORRUPT; /* another program has truncated the file */
    }
    if (error == 0) {
        *needed = JOURNAL_FRAME_BYTES;
        error = read_frames(self, size, needed);
    }
    payload_unref(&self->payload);
    /* ERR_INCOMPLETE: the next step begins at the frame that is not complete. */
    return error == ERR_INCOMPLETE ? 0 : error;
}

int journal_read_bytes(struct journal *self, uint64_t position, void *data, size_t size)
{
    const struct journal_reader *reader;
    int error = reader_get(self, position_seq(position), &reader);
    return error == 0 ? journal_load(self, reader->fd, data, size, position_byte(position)) : error;
}

int journal_read(struct journal *self, uint64_t group, uint64_t position, uint64_t bytes,
                 journal_visit_fn *visit, void *ud, uint64_t *ret_corrupt_at)
{
    struct reading reading = {
        .group = group,
        .visit = visit,
        .ud = ud,
        .at = position_byte(position),
    };
    struct journal_file_header header;
    int error = reader_get(self, position_seq(position), &reading.reader);
    if (error == ERR_NOT_FOUND && files_find(self, position_seq(position), &header)) {
        *ret_corrupt_at = position; /* the file was not released: something else has deleted it */
        return ERR_CORRUPT;
    }
    if (error != 0) {
        return error;
    }
    uint64_t file_bytes = reading.reader->header.file_bytes;
    if (reading.at < JOURNAL_FILE_HEADER_BYTES || reading.at > file_bytes ||
        bytes > file_bytes - reading.at) {
        return ERR_OUT_OF_RANGE;
    }
    reading.end = reading.at + bytes;
    uint64_t needed = JOURNAL_FRAME_BYTES;
    while (error == 0 && reading.at < reading.end && !reading.is_stopped) {
        error = read_step(self, &reading, &needed);
    }
    if (error == ERR_CORRUPT) {
        *ret_corrupt_at = journal_position(position_seq(position), reading.at);
    }
    return error;
}

/* --- guests: @thread any --- */

struct journal_guest {
    struct journal *journal;
    struct journal_reader reader;
    struct payload *room;
};

struct journal_guest *journal_guest_new(struct journal *journal)
{
    struct journal_guest *self = MEM_NEW(struct journal_guest);
    self->journal = journal;
    self->reader.fd = -1;
    return self;
}

void journal_guest_destroy(struct journal_guest **self)
{
    if (*self != NULL) {
        reader_close(&(*self)->reader);
        payload_unref(&(*self)->room);
        MEM_FREE(*self);
    }
}

int journal_guest_prepare(struct journal_guest *self, const struct extent *extent)
{
    if (self->room == NULL || payload_size(self->room) < extent->bytes) {
        payload_unref(&self->room);
        self->room = payload_new(max_u64(extent->bytes, EXTENT_SPAN_MAX));
    }
    return self->room != NULL
               ? reader_open(self->journal, &self->reader, position_seq(extent->position))
               : ERR_NO_MEMORY;
}

int journal_guest_read(struct journal_guest *self, const struct extent *extent,
                       journal_visit_fn *visit, void *ud)
{
    int error = journal_guest_prepare(self, extent);
    struct reading reading = {.reader = &self->reader,
                              .group = extent->group,
                              .visit = visit,
                              .ud = ud,
                              .at = position_byte(extent->position),
                              .payload = self->room};
    uint64_t needed = 0;
    if (error == 0) {
        error = fs_pread_all(self->journal->ops, self->reader.fd, payload_data(self->room),
                             extent->bytes, reading.at);
    }
    error = error == 0 ? read_frames(&reading, extent->bytes, &needed) : error;
    return error == ERR_INCOMPLETE ? ERR_CORRUPT : error;
}
