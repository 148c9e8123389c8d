/* archive: see the header. Trusts nothing that it reads: names are only compared, never opened. */
#include "adminctl/backup/archive.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <limits.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/hex.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/store/fs.h"

#include "adminctl/base/output.h"
#include "adminctl/base/progress.h"

enum {
    BLOCK = 512,
    /* in a header: */
    AT_MODE = 100,
    AT_SIZE = 124,
    AT_TIME = 136,
    AT_SUM = 148,
    AT_TYPE = 156,
    AT_MAGIC = 257,
    AT_PREFIX = 345,
    PREFIX_BYTES = 155,

    SUM_BYTES = 32,
    SUM_TEXT = 2 * SUM_BYTES,
    READ_BYTES = 64 << 10,
};

static const char SUMS[] = "SHA256SUMS";

/* The sum of a header's bytes, with the sum itself as spaces. */
static unsigned header_sum(const uint8_t header[BLOCK])
{
    unsigned sum = 0;
    for (size_t i = 0; i < BLOCK; i++) {
        sum += i >= AT_SUM && i < AT_SUM + 8 ? ' ' : header[i];
    }
    return sum;
}

/* --- writing --- */

static const uint8_t zeros[2 * BLOCK];

static void header_fill(uint8_t header[BLOCK], const char *name, uint64_t size, uint64_t time_s)
{
    memset(header, 0, BLOCK);
    (void) snprintf((char *) header, AT_MODE, "%s", name);
    (void) snprintf((char *) header + AT_MODE, 8, "%07o", 0600);
    (void) snprintf((char *) header + AT_MODE + 8, 8, "%07o", 0);
    (void) snprintf((char *) header + AT_MODE + 16, 8, "%07o", 0);
    (void) snprintf((char *) header + AT_SIZE, 12, "%011" PRIo64, size);
    (void) snprintf((char *) header + AT_TIME, 12, "%011" PRIo64, time_s);
    header[AT_TYPE] = '0';
    memcpy(header + AT_MAGIC, "ustar", 6);
    memset(header + AT_MAGIC + 6, '0', 2); /* its version */
    (void) snprintf((char *) header + AT_SUM, 8, "%06o", header_sum(header));
    header[AT_SUM + 7] = ' ';
}

static struct span padding_of(struct span content)
{
    return span_make(zeros, (BLOCK - content.size % BLOCK) % BLOCK);
}

void archive_append(struct buf *tar, const char *name, struct span content, uint64_t time_s)
{
    header_fill(buf_reserve(tar, BLOCK), name, content.size, time_s);
    buf_advance(tar, BLOCK);
    buf_append(tar, content);
    buf_append(tar, padding_of(content));
}

void archive_append_end(struct buf *tar)
{
    buf_append(tar, span_make(zeros, sizeof(zeros)));
}

static int write_file(struct archive_writer *self, const char *name, struct span content)
{
    uint8_t header[BLOCK];
    INVARIANT(strlen(name) < AT_MODE && content.size <= ARCHIVE_FILE_BYTES_MAX);
    header_fill(header, name, content.size, self->now_s);
    int error = output_write_to(self->fd, span_make(header, BLOCK));
    error = error == 0 ? output_write_to(self->fd, content) : error;
    return error == 0 ? output_write_to(self->fd, padding_of(content)) : error;
}

int archive_write(struct archive_writer *self, const char *name, struct span content)
{
    uint8_t sum[SUM_BYTES];
    char text[SUM_TEXT + 1];
    int good = EVP_Digest(content.data, content.size, sum, NULL, EVP_sha256(), NULL);
    INVARIANT(good == 1); /* fails only without memory */
    hex_format(sum, SUM_BYTES, text);
    buf_printf(&self->sums, "%s  %s\n", text, name);
    return write_file(self, name, content);
}

int archive_write_end(struct archive_writer *self)
{
    int error = write_file(self, SUMS, buf_span(&self->sums));
    return error == 0 ? output_write_to(self->fd, span_make(zeros, sizeof(zeros))) : error;
}

void archive_writer_release(struct archive_writer *self)
{
    buf_release(&self->sums);
}

/* --- reading --- */

void archive_close(struct archive *self)
{
    mem_free(self->files);
    if (self->fd > 0) {
        (void) close(self->fd); /* nothing was written */
    }
    *self = (struct archive){0};
}

int archive_read(const struct archive *self, const struct archive_file *file, struct buf *out)
{
    buf_reset(out);
    if (file->size > ARCHIVE_FILE_BYTES_MAX) {
        errno = EFBIG;
        return ERR_IO;
    }
    uint8_t *room = buf_try_reserve(out, file->size);
    if (room == NULL) {
        return ERR_NO_MEMORY;
    }
    int error = fs_pread_all(NULL, self->fd, room, file->size, file->position);
    if (error == 0) {
        buf_advance(out, file->size);
    }
    return error;
}

const struct archive_file *archive_find(const struct archive *self, const char *prefix,
                                        size_t *ret_count)
{
    size_t first = 0;
    size_t end = self->count;
    while (first < end) {
        size_t middle = first + (end - first) / 2;
        if (strcmp(self->files[middle].name, prefix) < 0) {
            first = middle + 1;
        } else {
            end = middle;
        }
    }
    while (end < self->count && strncmp(self->files[end].name, prefix, strlen(prefix)) == 0) {
        end++;
    }
    *ret_count = end - first;
    return &self->files[first];
}

/* Say what a file is that does not begin like a tar file. */
static void explain_start(const struct archive *self, struct buf *problem)
{
    static const char *const packers[][2] = {{"\x1f\x8b", "gzip"},
                                             {"\x28\xb5\x2f\xfd", "zstd"},
                                             {"\xfd"
                                              "7zXZ",
                                              "xz"},
                                             {"BZh", "bzip2"},
                                             {"\x04\x22\x4d\x18", "lz4"}};
    uint8_t start[8] = {0};
    ssize_t size = pread(self->fd, start, sizeof(start), 0);
    for (size_t i = 0; i < sizeof(packers) / sizeof(packers[0]); i++) {
        if (memcmp(start, packers[i][0], strlen(packers[i][0])) == 0) {
            buf_printf(problem,
                       "it is compressed with %s. Decompress it first: %s -dc FILE | adminctl "
                       "stream restore -",
                       packers[i][1], packers[i][1]);
            return;
        }
    }
    bool is_text = text_has_bom(span_make(start, sizeof(start)));
    buf_append_text(problem, size == 0 ? "it is no tar file: it is empty"
                             : memcmp(start, "PK\3\4", 4) == 0
                                 ? "it is a zip file. Unpack it, and pack its files with tar"
                             : is_text
                                 ? "it is no tar file: it begins with a byte order mark, as if a "
                                   "shell or editor had saved it as text"
                                 : "it is no tar file. If it is compressed, decompress it first");
}

static struct span header_text(const uint8_t header[BLOCK], size_t at, size_t size)
{
    return span_make(header + at, strnlen((const char *) header + at, size));
}

/* Read the path of the next file from the content of a GNU or pax header. */
static void read_long_path(const struct archive *self, const struct archive_file *file, bool is_pax,
                           struct buf *path)
{
    LOCAL_BUF(content);
    bool is_read = file->size <= READ_BYTES && archive_read(self, file, &content) == 0;
    if (is_read && !is_pax) {
        buf_set(path, span_of(buf_text(&content)));
    }
    /* a pax record is "LENGTH NAME=VALUE\n"; its value may have any bytes */
    for (size_t at = 0; is_read && is_pax && at < content.size;) {
        struct span rest = span_make(content.data + at, content.size - at);
        struct span digits = str_take(&rest, ' ');
        uint64_t size = 0;
        if (str_to_u64(digits, &size) != 0 || size < digits.size + 2 || size > content.size - at) {
            break;
        }
        rest.size = size - digits.size - 2;
        if (span_is(str_take(&rest, '='), "path")) {
            buf_set(path, rest);
        }
        at += size;
    }
}

/* `path` is empty, or what an earlier header has said. */
static void name_file(const uint8_t header[BLOCK], struct buf *path, struct archive_file *file)
{
    if (path->size == 0) {
        if (memcmp(header + AT_MAGIC, "ustar", 6) == 0) { /* GNU has other fields there */
            buf_append(path, header_text(header, AT_PREFIX, PREFIX_BYTES));
            buf_append_byte(path, '/');
        }
        buf_append(path, header_text(header, 0, AT_MODE));
    }
    struct span rest = buf_span(path);
    struct span part = str_take(&rest, '/');
    for (; rest.size != 0; part = str_take(&rest, '/')) {
        if (part.size != 0 && !span_is(part, ".")) {
            file->folder = hash_bytes(part, file->folder);
        }
    }
    (void) str_escape(part, file->name, sizeof(file->name)); /* it is printed; ours stay the same */
    buf_reset(path);
}

/* Take the header at `position`. Returns the position of the next header, or 0 with the reason in
 * `problem`. */
static uint64_t take_header(struct archive *self, const uint8_t header[BLOCK], uint64_t position,
                            uint64_t end, struct buf *path, struct buf *problem)
{
    char number[13] = {0};
    struct archive_file file = {.position = position + BLOCK};
    uint8_t type = header[AT_TYPE];
    memcpy(number, header + AT_SUM, 8);
    if (strtoul(number, NULL, 8) != header_sum(header)) {
        if (position == 0) {
            explain_start(self, problem);
        } else {
            buf_printf(problem, "it is damaged at byte %" PRIu64, position);
        }
        return 0;
    }
    memcpy(number, header + AT_SIZE, 12);
    file.size = strtoull(number, NULL, 8);
    if (type == 'x' || type == 'L') {
        read_long_path(self, &file, type == 'x', path);
    } else if (type != 'K') { /* the long target of a link */
        name_file(header, path, &file);
    }
    uint64_t next = file.position + (file.size + BLOCK - 1) / BLOCK * BLOCK;
    if (file.size > end || next > end) {
        buf_printf(problem, "it is cut off: it ends at byte %" PRIu64 ", inside %s", end,
                   file.name[0] != '\0' ? file.name : "a header");
        return 0;
    }
    if (type == '0' || type == '\0') { /* a file with content */
        MEM_GROW(self->files, self->count, self->capacity, 1);
        self->files[self->count++] = file;
    }
    return next;
}

static int find_files(struct archive *self, struct buf *path, struct buf *problem)
{
    uint8_t header[BLOCK];
    struct stat info;
    uint64_t position = 0;
    if (fstat(self->fd, &info) != 0 || !S_ISREG(info.st_mode)) {
        buf_append_text(problem, "it is no regular file. For a folder: tar -cf - FOLDER | adminctl "
                                 "stream restore -");
        return ERR_BAD_FORMAT;
    }
    uint64_t end = (uint64_t) info.st_size;
    while (position + BLOCK <= end) {
        if (fs_pread_all(NULL, self->fd, header, BLOCK, position) != 0) {
            buf_printf(problem, "cannot read byte %" PRIu64 ": %s", position, strerror(errno));
            return ERR_IO;
        }
        if (memcmp(header, zeros, BLOCK) == 0) {
            return 0;
        }
        position = take_header(self, header, position, end, path, problem);
        if (position == 0) {
            return ERR_BAD_FORMAT;
        }
    }
    if (position == 0) {
        explain_start(self, problem);
    } else {
        buf_printf(problem, "it is cut off: it ends at byte %" PRIu64, end);
    }
    return ERR_BAD_FORMAT;
}

/* Compare the file with the sum at the beginning of `line`. */
static int check_sum(const struct archive *self, const struct archive_file *file, const char *line,
                     struct buf *problem)
{
    LOCAL_BUF(content);
    uint8_t sum[SUM_BYTES];
    char text[SUM_TEXT + 1];
    int error = archive_read(self, file, &content);
    if (error != 0) {
        buf_printf(problem, "cannot read %s: %s", file->name, strerror(errno));
    } else if (EVP_Digest(content.data, content.size, sum, NULL, EVP_sha256(), NULL) != 1) {
        error = ERR_NO_MEMORY;
    } else {
        hex_format(sum, SUM_BYTES, text);
        error = strncasecmp(text, line, SUM_TEXT) == 0 ? 0 : ERR_BAD_FORMAT;
        if (error != 0) {
            buf_printf(problem, "%s is damaged (bytes %" PRIu64 " to %" PRIu64 ")", file->name,
                       file->position, file->position + file->size);
        }
    }
    return error;
}

static int by_name(const void *a, const void *b)
{
    return strcmp(((const struct archive_file *) a)->name, ((const struct archive_file *) b)->name);
}

static int by_name_and_position(const void *a, const void *b)
{
    uint64_t one = ((const struct archive_file *) a)->position;
    uint64_t other = ((const struct archive_file *) b)->position;
    int order = by_name(a, b);
    return order != 0 ? order : (one > other) - (one < other);
}

/* Read the sums, and keep only the other files of their folder, sorted. If a name occurs twice, the
 * later file counts, as for tar. */
static int take_folder(struct archive *self, struct buf *sums, struct buf *problem)
{
    struct archive_file found = {0};
    LOCAL_BUF(bytes);
    size_t count = 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct archive_file *file = &self->files[i];
        if (strcmp(file->name, SUMS) == 0 && found.position != 0 && found.folder != file->folder) {
            buf_append_text(problem, "it has several backups: pack the folder of only one");
            return ERR_BAD_FORMAT;
        }
        found = strcmp(file->name, SUMS) == 0 ? *file : found;
    }
    if (found.position == 0) {
        buf_printf(problem, "it has no %s: it is no backup, or incomplete", SUMS);
        return ERR_BAD_FORMAT;
    }
    qsort(self->files, self->count, sizeof(*self->files), by_name_and_position);
    for (size_t i = 0; i < self->count; i++) {
        if (self->files[i].folder == found.folder && strcmp(self->files[i].name, SUMS) != 0) {
            count -= count != 0 && by_name(&self->files[count - 1], &self->files[i]) == 0;
            self->files[count++] = self->files[i];
        }
    }
    self->count = count;
    int error = archive_read(self, &found, &bytes);
    unsigned bad_line = text_decode(buf_span(&bytes), sums);
    if (error == 0 && bad_line != 0) {
        buf_printf(problem, "%s, line %u: " TEXT_NOT_UTF8, SUMS, bad_line);
        return ERR_BAD_FORMAT;
    }
    return error;
}

/* Check each file that the sums name, and forget the others. But refuse a chunk without a sum:
 * its records would be missing. */
static int check_sums(struct archive *self, struct span sums, struct buf *problem)
{
    bool *is_checked = MEM_NEW_ARRAY(self->count + 1, bool);
    int error = 0;
    struct progress progress;
    progress_start(&progress, "checked file", self->count, 0);
    while (error == 0 && sums.size != 0) {
        struct span line = text_trim(str_take(&sums, '\n'));
        struct archive_file wanted = {0};
        size_t at = line.size > SUM_TEXT + 2 ? SUM_TEXT + 2 : line.size;
        at += line.size > at + 2 && memcmp(line.data + at, "./", 2) == 0 ? 2 : 0;
        if (line.size == 0) {
            continue;
        }
        (void) str_escape(span_after(line, at), wanted.name,
                          sizeof(wanted.name)); /* as the names of the files */
        const struct archive_file *file =
            bsearch(&wanted, self->files, self->count, sizeof(*self->files), by_name);
        if (file == NULL || at == line.size) {
            buf_printf(problem, at == line.size ? "%s is damaged" : "%s is missing in it",
                       at == line.size ? SUMS : wanted.name);
            error = ERR_BAD_FORMAT;
        } else if (!is_checked[file - self->files]) {
            error = check_sum(self, file, (const char *) line.data, problem);
            is_checked[file - self->files] = true;
            progress_step(&progress, 1);
        }
    }
    (void) progress_stop(&progress); /* the time is not shown */
    size_t count = 0;
    for (size_t i = 0; error == 0 && i < self->count; i++) {
        const char *name = self->files[i].name;
        const char *ending = strrchr(name, '.');
        if (is_checked[i]) {
            self->files[count++] = self->files[i];
        } else if (name[0] != '.' && ending != NULL && strcmp(ending, ".rgc") == 0) {
            buf_printf(problem, "it has files without a sum in %s: %s", SUMS, name);
            error = ERR_BAD_FORMAT;
        }
    }
    self->count = count;
    mem_free(is_checked);
    return error;
}

/* Copy a pipe to a file without a name, because it is read twice. Returns the file, or -1. */
static int copy_input(int input, struct buf *problem)
{
    uint8_t bytes[READ_BYTES];
    ssize_t size = -1;
    char path[PATH_MAX];
    const char *folder = getenv("TMPDIR");
    folder = folder != NULL ? folder : "/var/tmp";
    (void) snprintf(path, sizeof(path), "%s/adminctl-XXXXXX", folder);
    int fd = mkostemp(path, O_CLOEXEC);
    if (fd >= 0) {
        (void) unlink(path); /* the file goes away with the descriptor */
    }
    while (fd >= 0 && (size = read(input, bytes, sizeof(bytes))) > 0 &&
           output_write_to(fd, span_make(bytes, (size_t) size)) == 0) {
    }
    if (size != 0) {
        buf_printf(problem, "cannot copy the input to a file in %s (TMPDIR): %s", folder,
                   strerror(errno));
        fs_close(fd);
        return -1;
    }
    return fd;
}

static int open_file(const char *path, struct buf *problem)
{
    struct stat info;
    bool is_input = strcmp(path, "-") == 0;
    int fd = is_input ? fcntl(STDIN_FILENO, F_DUPFD_CLOEXEC, STDERR_FILENO + 1)
                      : open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0 || fstat(fd, &info) != 0 || S_ISREG(info.st_mode) ||
        (!is_input && !S_ISFIFO(info.st_mode))) {
        return fd;
    }
    int copy = copy_input(fd, problem);
    (void) close(fd); /* it was only read */
    return copy;
}

int archive_open(const char *path, struct archive *ret_archive, struct buf *problem)
{
    struct archive self = {.fd = open_file(path, problem)};
    LOCAL_BUF(sums);
    LOCAL_BUF(long_path);
    if (self.fd < 0) {
        buf_append_text(problem, problem->size == 0 ? strerror(errno) : "");
        return ERR_IO;
    }
    int error = find_files(&self, &long_path, problem);
    error = error == 0 ? take_folder(&self, &sums, problem) : error;
    error = error == 0 ? check_sums(&self, buf_span(&sums), problem) : error;
    if (error != 0) {
        archive_close(&self);
        return error;
    }
    *ret_archive = self;
    return 0;
}
