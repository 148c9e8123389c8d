/* journal_recover: what a journal does when it opens. Files with an .idx are trusted (their data is
 * verified when it is read); the others are scanned. Then damage is compared with the highest
 * durable_upto of all intact headers and of <seq>.begun:
 *
 *   at or above it   a torn tail, never acknowledged: copied to trash/, then cut off
 *   below it         corruption: reported and left in place, never cut or deleted
 *
 * What the disk cannot read is corruption, too, wherever it is. So is what may have been in the
 * missing part of a file: no power failure makes a file shorter, or removes it.
 *
 * If the last file ends cleanly, new entries are appended to it. Otherwise it gets an end mark, and
 * a new file begins. Every step may be interrupted and repeated with the same result. */
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/store/fs.h"
#include "common/store/fs_list.h"
#include "common/store/journal_private.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/mem.h"

enum {
    TRASH_BYTES_MAX = 16 << 20,
    TRASH_STEP_BYTES = 256 << 10,
    INDEX_BYTES_MAX = 512 << 20,
    GAP_FILES_MAX = 64, /* a wider gap is reported as one range */
    FILE_BYTES_LIMIT = 1 << 30,
};

/* One file of the sequence, and what recovery knows about it. */
struct recovered {
    struct journal_file_header header;
    uint64_t missing;   /* number of files missing before this one */
    uint64_t size;      /* on the disk */
    bool is_gone;       /* the newest file that was begun is missing */
    bool is_indexed;    /* the content of the file was read from its .idx */
    bool is_headless;   /* both headers of the file are damaged */
    bool is_blank;      /* the disk cannot read the headers, and no frame was written after them */
    bool is_unreadable; /* both headers are damaged, and the salt cannot be found in any frame */
    /* the file has damage below durable_upto: it is not changed and gets no .idx */
    bool is_corrupt;
    uint32_t cut_at; /* != 0: from here on, the file contains an incomplete write */
    struct journal_scan scan;
};

struct recovery {
    struct journal *journal;
    const struct journal_visitor *visitor;
    struct journal_recovery *found;
    struct recovered *files; /* oldest first */
    size_t count, capacity;
    uint64_t durable_upto;
};

static void report_flaw(const struct recovery *self, const char *name, const char *problem,
                        const char *remedy)
{
    if (self->visitor->on_flaw != NULL) {
        self->visitor->on_flaw(self->visitor->ud, name, problem, remedy);
    }
}

/* --- 1. which files are there --- */

static void add_file(struct recovery *self, const struct recovered *file)
{
    MEM_GROW(self->files, self->count, self->capacity, 64);
    self->files[self->count] = *file;
    journal_scan_init(&self->files[self->count++].scan);
}

static void sort_files(struct recovery *self)
{
    SORT_BY(self->files, self->count, header.seq);
    for (size_t i = 1; i < self->count; i++) {
        self->files[i].missing = self->files[i].header.seq - self->files[i - 1].header.seq - 1;
    }
}

static int list_files(struct recovery *self)
{
    struct journal *journal = self->journal;
    struct fs_list list = fs_list_open(journal->dir_fd, ".");
    while (fs_list_next(&list)) {
        uint64_t seq = 0;
        if (journal_name_seq(list.name, ".jnl", &seq)) {
            add_file(self, &(struct recovered){.header = {.seq = seq}});
        } else if (journal_name_seq(list.name, ".begun", &seq) && seq > journal->begun_seq) {
            journal->begun_seq = seq;
        } else if (journal_name_seq(list.name, ".idx", &seq)) {
            const char *name = JOURNAL_FILE_NAME(seq);
            if (!fs_has_file(journal->dir_fd, name)) { /* a release removes the index first */
                report_flaw(self, name, "the file is missing",
                            "put it back if you have it. Else its records are copied from other "
                            "nodes, or reported as damaged");
                if (!journal->read_only) { /* no release would; if it fails, the next start does */
                    (void) fs_unlink(journal->ops, journal->dir_fd, list.name);
                }
            }
        }
    }
    sort_files(self);
    return fs_list_close(&list);
}

/* --- 2. what is in them --- */

/* Read the file's header. If neither copy is intact or readable, or it is the header of another
 * file, returns ERR_CORRUPT and takes the size from the file system. */
static int load_header(struct recovery *self, struct recovered *file, int fd)
{
    uint8_t block[JOURNAL_FILE_HEADER_BYTES];
    struct journal_file_header header = {0};
    struct stat info;
    if (fstat(fd, &info) != 0) {
        return err_from_errno(errno);
    }
    file->size = (uint64_t) info.st_size;
    int error = fs_pread_all(self->journal->ops, fd, block, sizeof(block), 0);
    if (error == 0) {
        error = journal_file_header_get(block, &header);
    }
    if (error == 0 &&
        (header.seq != file->header.seq || header.file_bytes % JOURNAL_ALIGN != 0 ||
         header.file_bytes < JOURNAL_FILE_HEADER_BYTES || header.file_bytes > FILE_BYTES_LIMIT)) {
        error = ERR_CORRUPT;
    }
    if (error == 0) {
        file->header = header;
        if (header.version > journal_version(self->journal)) {
            atomic_store(&self->journal->version, header.version);
        }
        return 0;
    }
    if (error == ERR_INCOMPLETE || error == ERR_CORRUPT || error == ERR_IO) {
        file->is_blank = error == ERR_IO; /* until a frame is found */
        uint64_t bytes = (uint64_t) info.st_size;
        bytes = bytes < FILE_BYTES_LIMIT ? bytes : FILE_BYTES_LIMIT;
        bytes = bytes > JOURNAL_FILE_HEADER_BYTES ? bytes : self->journal->file_bytes;
        file->header.file_bytes = bytes - bytes % JOURNAL_ALIGN;
        return ERR_CORRUPT;
    }
    return error;
}

/* Returns false if there is no .idx, if it belongs to an earlier use of the file, or if the file is
 * shorter than the .idx says. */
static bool load_index(struct recovery *self, struct recovered *file)
{
    LOCAL_BUF(bytes);
    uint64_t salt = 0;
    uint32_t end = 0;
    const char *name = JOURNAL_INDEX_NAME(file->header.seq);
    int error = fs_read_file(self->journal->dir_fd, name, INDEX_BYTES_MAX, &bytes);
    error = error != 0 ? error
                       : journal_index_decode(&file->scan.index, buf_span(&bytes), file->header.seq,
                                              &salt, &end);
    if (error == ERR_CORRUPT) {
        report_flaw(self, name, "damaged", "none: it is made again");
    }
    bool is_right = error == 0 && (file->is_headless || salt == file->header.salt) &&
                    file->size >= end && end <= file->header.file_bytes;
    if (!is_right) {
        journal_index_release(&file->scan.index);
        journal_index_init(&file->scan.index);
        return false;
    }
    file->header.salt = salt;
    file->scan.end = end;
    file->scan.durable_upto = journal_position(file->header.seq, end);
    return true;
}

static int scan_one(struct recovery *self, struct recovered *file, const char *name, int fd)
{
    struct journal *journal = self->journal;
    int scan_fd = fd;
    if (!journal->read_only) {
        /* First sync what an earlier process wrote. Then read from the disk itself, because after a
         * failed sync the page cache may contain data that the disk does not have. */
        int error = fs_datasync(journal->ops, fd);
        if (error != 0) {
            return error;
        }
        int direct = fs_open_file(journal->ops, journal->dir_fd, name, O_RDONLY | O_DIRECT);
        scan_fd = direct >= 0 ? direct : fd;
        if (direct < 0) {
            /* O_DIRECT may not work: then drop the page cache instead */
            (void) posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
        }
    }
    int error = 0;
    if (file->is_headless) {
        error = journal_scan_salt(journal->ops, scan_fd, &file->header, &file->header.salt);
        file->is_unreadable = error == ERR_NOT_FOUND || error == ERR_CORRUPT;
        file->is_blank = file->is_blank && error == ERR_NOT_FOUND;
    }
    if (error == 0) {
        error = journal_scan_file(&file->scan, journal->ops, scan_fd, &file->header);
    }
    if (scan_fd != fd) {
        (void) close(scan_fd); /* a failed close loses nothing: the file was only read */
    }
    self->found->files_scanned++;
    self->found->frames_scanned += file->scan.frames;
    return file->is_unreadable ? 0 : error;
}

static int load_one(struct recovery *self, struct recovered *file)
{
    struct journal *journal = self->journal;
    const char *name = JOURNAL_FILE_NAME(file->header.seq);
    LOCAL_FD(fd, fs_open_file(journal->ops, journal->dir_fd, name,
                              journal->read_only ? O_RDONLY : O_RDWR));
    if (fd < 0) {
        return fd;
    }
    int error = load_header(self, file, fd);
    if (error == ERR_CORRUPT) {
        file->is_headless = true;
        error = 0;
    }
    if (error == 0) {
        file->is_indexed = load_index(self, file);
        if (!file->is_indexed) {
            error = scan_one(self, file, name, fd);
        }
    }
    self->found->files++;
    return error;
}

/* --- 3. what that means --- */

/* Was the file prepared ahead, but never written to? */
static bool is_unused(const struct recovered *file)
{
    const struct journal_scan *scan = &file->scan;
    return !file->is_indexed && (!file->is_headless || file->is_blank) && scan->frames == 0 &&
           scan->bad_count == 0 && scan->dirty_end == 0;
}

static bool is_short(const struct recovered *file)
{
    return file->size < file->header.file_bytes;
}

/* Was the file cut within its frames, or so near their end that more may have followed? */
static bool has_lost_its_end(const struct recovered *file)
{
    uint32_t end = file->scan.dirty_end > file->scan.end ? file->scan.dirty_end : file->scan.end;
    end = end > JOURNAL_FILE_HEADER_BYTES ? end : JOURNAL_FILE_HEADER_BYTES;
    return is_short(file) && !file->is_indexed && !file->scan.has_end_mark &&
           file->size < (uint64_t) end + JOURNAL_FRAME_BYTES;
}

/* May this file, which is not the first, be given up? One that was cut short had no frames if the
 * file before it was still in use. */
static bool is_spare(const struct recovery *self, const struct recovered *file)
{
    const struct recovered *before = file - 1;
    if (file->header.seq <= self->journal->begun_seq && !file->is_blank) {
        return false;
    }
    if (!has_lost_its_end(file)) {
        return is_unused(file);
    }
    return file->scan.frames == 0 && !before->is_indexed && !before->is_headless &&
           !before->scan.has_end_mark && before->scan.dirty_end == 0 && !has_lost_its_end(before);
}

/* Add the newest file that was begun, if it is missing. If a later file has frames, the journal
 * was continued in format 3, which does not note begun files, and the file may be released. */
static void add_gone(struct recovery *self)
{
    uint64_t seq = self->journal->begun_seq;
    for (size_t i = 0; i < self->count; i++) {
        const struct recovered *file = &self->files[i];
        if (file->header.seq == seq || (file->header.seq > seq && !is_unused(file))) {
            return;
        }
    }
    if (seq != 0) {
        add_file(self, &(struct recovered){
                           .header = {.seq = seq, .file_bytes = self->journal->file_bytes},
                           .is_gone = true,
                           .is_headless = true,
                           .is_unreadable = true});
        sort_files(self);
    }
}

/* The end of the range that must consist of intact frames, because it is known to be durable. */
static uint64_t expected_end(const struct recovery *self, const struct recovered *file)
{
    uint64_t durable_seq = position_seq(self->durable_upto);
    if (durable_seq == file->header.seq) {
        return position_byte(self->durable_upto);
    }
    /* Each file gets an end mark before the next one is begun. A later file was written, so this
     * one must be intact up to its end mark. */
    return durable_seq > file->header.seq ? file->header.file_bytes : 0;
}

static void judge_torn(struct recovery *self, struct recovered *file, uint32_t cut_at)
{
    struct journal_scan *scan = &file->scan;
    uint32_t dirty_end = scan->dirty_end > scan->end ? scan->dirty_end : scan->end;
    file->cut_at = cut_at;
    scan->dirty_end = dirty_end;
    scan->end = cut_at;
    self->found->torn_bytes += dirty_end - cut_at;
    journal_index_cut(&scan->index, journal_position(file->header.seq, cut_at));
}

static void judge_one(struct recovery *self, struct recovered *file)
{
    struct journal_scan *scan = &file->scan;
    uint64_t seq = file->header.seq;
    if (file->is_indexed) {
        return;
    }
    if (file->is_headless) {
        file->is_corrupt = true;
        struct journal_bad head = {.position = journal_position(seq, 0),
                                   .bytes = file->is_unreadable ? file->header.file_bytes
                                                                : JOURNAL_FILE_HEADER_BYTES};
        journal_scan_add_bad(scan, &head);
        struct journal_bad last = scan->bad[scan->bad_count - 1];
        for (size_t i = scan->bad_count - 1; i > 0; i--) {
            scan->bad[i] = scan->bad[i - 1];
        }
        scan->bad[0] = last;
        if (file->is_unreadable) {
            return;
        }
    }
    for (size_t i = file->is_headless ? 1 : 0; i < scan->bad_count; i++) {
        if (scan->bad[i].position >= self->durable_upto && !scan->bad[i].is_unreadable) {
            judge_torn(self, file, position_byte(scan->bad[i].position));
            scan->bad_count = i;
            return;
        }
        file->is_corrupt = true;
    }
    uint64_t expected = expected_end(self, file);
    if (!scan->has_end_mark && expected > scan->end) {
        struct journal_bad rest = {.position = journal_position(seq, scan->end),
                                   .bytes = expected - scan->end};
        journal_scan_add_bad(scan, &rest);
        file->is_corrupt = true;
        scan->end = (uint32_t) expected;
    }
    if (!scan->has_end_mark && scan->dirty_end > scan->end) {
        judge_torn(self, file, scan->end);
    }
}

static void report_corrupt(struct recovery *self, const struct journal_bad *bad)
{
    self->found->corrupt_ranges++;
    if (self->visitor->on_corrupt != NULL) {
        self->visitor->on_corrupt(self->visitor->ud, bad->position, bad->bytes,
                                  bad->is_known ? &bad->known : NULL);
    }
}

static void report_missing(struct recovery *self, const struct recovered *file)
{
    uint64_t first = file->header.seq - file->missing;
    if (file->missing > GAP_FILES_MAX) {
        struct journal_bad gap = {.position = journal_position(first, 0),
                                  .bytes = file->missing << 32};
        report_corrupt(self, &gap);
        return;
    }
    for (uint64_t seq = first; seq < file->header.seq; seq++) {
        struct journal_bad gap = {.position = journal_position(seq, 0),
                                  .bytes = self->journal->file_bytes};
        report_corrupt(self, &gap);
    }
}

static void report_short(const struct recovery *self, const struct recovered *file)
{
    if (is_short(file) && !file->is_corrupt) {
        const char *name = JOURNAL_FILE_NAME(file->header.seq);
        report_flaw(self, name, "cut short", "none: no entry is missing");
    }
}

static void report_one(struct recovery *self, const struct recovered *file)
{
    const struct journal_scan *scan = &file->scan;
    report_missing(self, file);
    report_short(self, file);
    uint64_t from = 0;
    for (size_t i = 0; i < scan->bad_count; i++) {
        journal_index_visit(&scan->index, self->visitor, from, scan->bad[i].position);
        report_corrupt(self, &scan->bad[i]);
        from = scan->bad[i].position;
    }
    journal_index_visit(&scan->index, self->visitor, from, UINT64_MAX);
}

/* --- 4. making the disk agree --- */

static int open_trash(struct journal *journal)
{
    if (mkdirat(journal->dir_fd, JOURNAL_TRASH_NAME, 0700) != 0 && errno != EEXIST) {
        return err_from_errno(errno);
    }
    int fd = openat(journal->dir_fd, JOURNAL_TRASH_NAME,
                    O_RDONLY | O_DIRECTORY | O_NOFOLLOW | O_CLOEXEC);
    return fd >= 0 ? fd : err_from_errno(errno);
}

/* Copy the bytes that will be cut off. The copy is named by position, so that a repeated step
 * replaces it. */
static int copy_to_trash(struct journal *journal, const struct recovered *file, int fd)
{
    uint64_t size = file->scan.dirty_end - file->cut_at;
    size = size < TRASH_BYTES_MAX ? size : TRASH_BYTES_MAX;
    const char *name =
        STR_FORMAT(64, "torn-%010" PRIu64 "-%" PRIu32, file->header.seq, file->cut_at);
    LOCAL_FD(trash_fd, open_trash(journal));
    if (trash_fd < 0) {
        return trash_fd;
    }
    int out = fs_open_file(journal->ops, trash_fd, name, O_WRONLY | O_CREAT | O_TRUNC);
    int error = out < 0 ? out : 0;
    uint8_t *bytes = mem_new(TRASH_STEP_BYTES);
    for (uint64_t done = 0; error == 0 && done < size;) {
        size_t step = size - done < TRASH_STEP_BYTES ? (size_t) (size - done) : TRASH_STEP_BYTES;
        size_t got = 0;
        error = fs_pread_some(journal->ops, fd, bytes, step, file->cut_at + done, &got);
        if (error == ERR_IO) { /* leave a hole in the copy */
            error = 0;
            got = 0;
        }
        struct iovec part = {bytes, got};
        if (error == 0) {
            error = fs_pwritev_all(journal->ops, out, &part, 1, done);
        }
        done += step;
    }
    mem_free(bytes);
    if (error == 0) {
        error = fs_datasync(journal->ops, out);
    }
    fs_close(out);
    if (error == 0) {
        error = fs_sync_dir(journal->ops, trash_fd);
    }
    /* A full disk must not prevent the start: these bytes were never acknowledged. */
    return error == ERR_STORAGE_FULL ? 0 : error;
}

/* Write a mark that says that nothing follows in the file. */
static int put_end_mark(struct recovery *self, struct recovered *file, int fd)
{
    struct journal_scan *scan = &file->scan;
    uint64_t at = journal_frame_size(scan->end) - JOURNAL_FRAME_BYTES; /* `end`, aligned */
    if (scan->has_end_mark || at + JOURNAL_FRAME_BYTES > file->header.file_bytes) {
        return 0;
    }
    uint8_t bytes[JOURNAL_FRAME_BYTES];
    uint64_t position = journal_position(file->header.seq, at);
    struct journal_frame frame = {
        .entry = {.type = JOURNAL_MARK},
        .flags = JOURNAL_FLAG_END,
        .durable_upto = position > self->durable_upto ? position : self->durable_upto,
    };
    journal_frame_put(&frame, file->header.salt, position, bytes);
    struct iovec part = {bytes, sizeof(bytes)};
    int error = fs_pwritev_all(self->journal->ops, fd, &part, 1, at);
    if (error == 0) {
        error = fs_datasync(self->journal->ops, fd);
    }
    if (error == 0) {
        scan->end = (uint32_t) at + JOURNAL_FRAME_BYTES;
        scan->has_end_mark = true;
        self->durable_upto =
            max_u64(self->durable_upto, journal_position(file->header.seq, scan->end));
    }
    return error;
}

/* Write the end mark of a file that is not appended to any more, and remove its torn tail. The tail
 * is first copied, then the end mark is written, then the tail is filled with zeros. So an
 * interruption leaves either the torn tail or an ended file. */
static int end_file(struct recovery *self, struct recovered *file)
{
    struct journal *journal = self->journal;
    uint32_t dirty_end = file->scan.dirty_end;
    const char *name = JOURNAL_FILE_NAME(file->header.seq);
    LOCAL_FD(fd, fs_open_file(journal->ops, journal->dir_fd, name, O_RDWR));
    if (fd < 0) {
        return fd;
    }
    int error = file->cut_at != 0 ? copy_to_trash(journal, file, fd) : 0;
    if (error == 0) {
        error = put_end_mark(self, file, fd);
    }
    if (error == 0 && dirty_end > file->scan.end) {
        error = journal_file_fill(journal->ops, fd, file->scan.end, dirty_end - file->scan.end);
    }
    return error;
}

static int write_index(struct recovery *self, const struct recovered *file)
{
    struct journal *journal = self->journal;
    LOCAL_BUF(bytes);
    const char *name = JOURNAL_INDEX_NAME(file->header.seq);
    journal_index_encode(&file->scan.index, file->header.seq, file->header.salt, file->scan.end,
                         &bytes);
    int error = fs_write_file(journal->ops, journal->dir_fd, name, buf_span(&bytes));
    return error == ERR_STORAGE_FULL ? 0 : error; /* the next start scans the file again */
}

static int repair_one(struct recovery *self, struct recovered *file, bool is_active)
{
    int error = 0;
    if (file->is_gone) { /* an empty file in its place is reported at every start, too */
        const char *name = JOURNAL_FILE_NAME(file->header.seq);
        int fd = fs_open_file(self->journal->ops, self->journal->dir_fd, name, O_WRONLY | O_CREAT);
        fs_close(fd);
        return fd < 0 ? fd : fs_sync_dir(self->journal->ops, self->journal->dir_fd);
    }
    if (file->is_indexed || is_active || file->is_unreadable) {
        return 0;
    }
    bool needs_end = !file->scan.has_end_mark || file->scan.dirty_end > file->scan.end;
    if (needs_end) {
        error = end_file(self, file);
    }
    if (error == 0 && !file->is_corrupt) {
        error = write_index(self, file);
    }
    return error;
}

/* Turn files that were prepared but never used into spare files. */
static int drop_unused(struct recovery *self)
{
    while (self->count > 1 && is_spare(self, &self->files[self->count - 1])) {
        struct recovered *file = &self->files[self->count - 1];
        if (file->missing != 0) {
            return 0; /* keep the file: its number shows which files of the sequence are missing */
        }
        report_short(self, file);
        if (!self->journal->read_only) {
            int error = journal_prepare_recycle(self->journal, &file->header);
            if (error != 0) {
                return error;
            }
        }
        journal_scan_release(&file->scan);
        self->count--;
    }
    return 0;
}

/* --- 5. going on --- */

static bool always(struct journal *journal)
{
    (void) journal;
    return true;
}

static int begin_new_file(struct recovery *self, uint64_t seq)
{
    struct journal *journal = self->journal;
    uint64_t quick = JOURNAL_QUICK_BYTES;
    /* A node with a small reserve is meant to take little space. */
    uint64_t bytes = journal->file_bytes <= quick ? journal->file_bytes
                                                  : min_u64(quick, journal->reserve_wanted_bytes);
    journal->preparer.next_seq = seq;
    int error = journal_prepare_file(journal, bytes, always, &journal->writer.file);
    if (error == ERR_STORAGE_FULL) {
        if (!journal->reserve_ready) {
            return error;
        }
        error = journal_prepare_from_reserve(journal, &journal->writer.file);
        journal->reserve_ready = false;
    }
    if (error != 0) {
        return error;
    }
    journal->writer.end = JOURNAL_FILE_HEADER_BYTES;
    journal_index_init(&journal->writer.index);
    journal_files_add(journal, &journal->writer.file.header);
    return 0;
}

/* Continue to append to the last file, which ended cleanly. */
static int continue_file(struct recovery *self, struct recovered *file)
{
    struct journal *journal = self->journal;
    const char *name = JOURNAL_FILE_NAME(file->header.seq);
    int fd = fs_open_file(journal->ops, journal->dir_fd, name, O_RDWR);
    if (fd < 0) {
        return fd;
    }
    journal->writer.file = (struct journal_file){file->header, fd};
    journal->writer.end = file->scan.end;
    journal->writer.index = file->scan.index;
    journal_index_init(&file->scan.index);
    journal->preparer.next_seq = file->header.seq + 1;
    return 0;
}

static int take_over(struct recovery *self)
{
    struct recovered *last = self->count > 0 ? &self->files[self->count - 1] : NULL;
    bool go_on = last != NULL && !last->is_indexed && !last->is_corrupt && last->cut_at == 0 &&
                 !last->scan.has_end_mark && !last->scan.is_unreadable && !is_short(last);
    for (size_t i = 0; i < self->count; i++) {
        int error = repair_one(self, &self->files[i], go_on && i + 1 == self->count);
        if (error != 0) {
            return error;
        }
    }
    int error = journal_prepare_reserve(self->journal);
    if (error == 0 && !self->journal->reserve_ready && self->count == 0) {
        error = ERR_STORAGE_FULL; /* for a new journal, it is better to fail at once */
    }
    if (error != 0) {
        return error;
    }
    error = go_on ? continue_file(self, last)
                  : begin_new_file(self, last != NULL ? last->header.seq + 1 : 1);
    if (error == 0) {
        uint64_t seq = self->journal->writer.file.header.seq;
        journal_note_begin(self->journal, seq);
        /* Entries that were found behind the noted position count from now on, too. */
        journal_note_write(self->journal,
                           journal_position(seq, go_on ? last->scan.entries_end : 0));
    }
    return error;
}

static int recover_files(struct recovery *self)
{
    int error = list_files(self);
    for (size_t i = 0; i < self->count && error == 0; i++) {
        error = load_one(self, &self->files[i]);
    }
    if (error == 0) {
        add_gone(self);
        error = drop_unused(self);
    }
    if (error != 0) {
        return error;
    }
    self->durable_upto = journal_note_read(self->journal);
    for (size_t i = 0; i < self->count; i++) {
        const struct recovered *file = &self->files[i];
        uint64_t durable_upto = has_lost_its_end(file)
                                    ? journal_position(file->header.seq, file->header.file_bytes)
                                    : file->scan.durable_upto;
        self->durable_upto = max_u64(self->durable_upto, durable_upto);
    }
    for (size_t i = 0; i < self->count; i++) {
        judge_one(self, &self->files[i]);
        report_one(self, &self->files[i]);
        journal_files_add(self->journal, &self->files[i].header);
    }
    if (self->count != 0) {
        const struct recovered *last = &self->files[self->count - 1];
        self->journal->recovered_upto = journal_position(
            last->header.seq, last->is_unreadable ? last->header.file_bytes : last->scan.end);
    } else if (journal_version(self->journal) < JOURNAL_VERSION_NEW) {
        atomic_store(&self->journal->version, JOURNAL_VERSION_NEW);
    }
    return self->journal->read_only ? 0 : take_over(self);
}

int journal_recover(struct journal *journal, const struct journal_visitor *visitor,
                    struct journal_recovery *ret_recovery)
{
    static const struct journal_visitor nobody;
    struct journal_recovery found = {0};
    struct recovery self = {
        .journal = journal,
        .visitor = visitor != NULL ? visitor : &nobody,
        .found = &found,
    };
    int error = 0;
    if (!journal->read_only) {
        error = journal_prepare_look(journal);
        if (error == 0) {
            error = fs_sync_dir(journal->ops, journal->dir_fd);
        }
    }
    if (error == 0) {
        error = recover_files(&self);
    }
    for (size_t i = 0; i < self.count; i++) {
        journal_scan_release(&self.files[i].scan);
    }
    mem_free(self.files);
    found.copies_on_write = fs_copies_on_write(journal->dir_fd);
    if (error == 0 && ret_recovery != NULL) {
        *ret_recovery = found;
    }
    return error;
}
