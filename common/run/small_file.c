/* small_file: see the header. Owns nothing. Must never prefer the copy to a file that may be
 * intact: operators change a file without its copy, and format 3 had none. Must never let a copy be
 * older than its file, so it is written first. */
#include "common/run/small_file.h"

#include <errno.h>
#include <inttypes.h>
#include <stdio.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/uuid.h"
#include "common/run/log.h"
#include "common/store/fs.h"
#include "common/wire/pb.h"

enum { FILE_BYTES_MAX = 1 << 30, NAME_BYTES = 64, HEADER_BYTES = 10, LINE_BYTES = 16 };

/* The header is a protobuf field that no message has: number 2047, with 8 bytes. */
static const uint8_t TAG[2] = {0xf9, 0x7f};

enum form {
    MESSAGE,  /* protobuf, after the header */
    ID,       /* a UUID or a number, as text; only the copy has the header */
    CRC_LAST, /* the content ends with its own checksum */
    CRC_LINE, /* the same as a line of text */
};

static const char FROM_BACKUP[] = "take it from a backup of this folder";
static const char FROM_NODE[] = "take it from a backup of this folder, or from another node";
static const char REMOVE[] = "remove it: it is made again";
static const char BEGINS[] = "none: it begins again";

static const struct kind {
    const char *name;
    const char *remedy; /* if there is no intact copy */
    enum form form;
    bool has_copy;
    bool is_derived; /* if it is missing, its owner makes it again */
} kinds[] = {
    {"cluster-id", REMOVE, ID, true, true},
    {"node-id", REMOVE, ID, true, true},
    {"disk-id", FROM_BACKUP, ID, true, false},
    {"node-key", FROM_BACKUP, MESSAGE, true, false},
    {"authorities", FROM_NODE, MESSAGE, true, false},
    {"object-store", FROM_NODE, MESSAGE, true, false},
    {"logd-disks", BEGINS, MESSAGE, true, false},
    {"catalogue-copy", FROM_BACKUP, MESSAGE, true, false},
    {"catalogue-next", "remove it, and run `adminctl cluster status`", MESSAGE, false, false},
    {"removed-replicas", "see the log of logd", CRC_LINE, true, false},
    {"stopped-replicas", "see the log of logd", CRC_LINE, true, false},
    {"journal/starts", "none: the directory counts as an old copy", CRC_LAST, true, false},
    {"starts-seen", BEGINS, CRC_LAST, false, false},
    {"store-count", BEGINS, MESSAGE, false, false},
};

static const struct kind *kind_of(const char *name)
{
    size_t i = 0;
    while (strcmp(kinds[i].name, name) != 0) {
        i++;
        INVARIANT(i < sizeof(kinds) / sizeof(kinds[0]));
    }
    return &kinds[i];
}

/* --- one file --- */

struct file {
    char name[NAME_BYTES];
    struct buf bytes;
    struct span content; /* a part of `bytes` */
    int error;           /* ERR_BAD_FORMAT: it is damaged */
    bool is_checked;     /* a checksum shows that it is intact */
    bool is_unreadable;  /* the disk has failed; after other errors, the file may be intact */
};

static bool has_header(const struct kind *kind, bool is_copy)
{
    return kind->form == MESSAGE || (kind->form == ID && is_copy);
}

/* Do size and checksum in the header fit what follows? In format 3, more bytes may follow. */
static bool header_fits(struct span bytes)
{
    uint32_t size = bytes.size >= HEADER_BYTES ? bytes_get_u32(bytes.data + 2) : 0;
    return size != 0 && size <= bytes.size - HEADER_BYTES &&
           crc32c_extend(0, span_make(bytes.data + HEADER_BYTES, size)) ==
               bytes_get_u32(bytes.data + 6);
}

static bool ends_with_checksum(struct span bytes, enum form form)
{
    char end[LINE_BYTES + 1];
    size_t size = form == CRC_LINE ? LINE_BYTES : sizeof(uint32_t);
    if (bytes.size <= size) {
        return false;
    }
    uint32_t crc = crc32c_extend(0, span_make(bytes.data, bytes.size - size));
    (void) snprintf(end, sizeof(end), "crc32c %08" PRIx32 "\n", crc);
    if (form == CRC_LAST) {
        bytes_put_u32((uint8_t *) end, crc);
    }
    return memcmp(end, bytes.data + bytes.size - size, size) == 0;
}

/* Without a checksum, only the form can be checked. An empty `authorities` asks for new ones. */
static bool is_well_formed(struct span bytes, const struct kind *kind)
{
    struct pb_field field;
    struct uuid id;
    uint64_t number = 0;
    if (bytes.size == 0) {
        return strcmp(kind->name, "authorities") == 0;
    }
    int result = kind->form == MESSAGE;
    while (result == 1) {
        result = pb_next(&bytes, &field);
    }
    while (bytes.size != 0 && bytes.data[bytes.size - 1] == '\n') {
        bytes.size--;
    }
    return kind->form == MESSAGE                ? result == 0
           : strcmp(kind->name, "node-id") == 0 ? str_to_u64(bytes, &number) == 0 && number != 0
                                                : uuid_parse(bytes, &id) == 0;
}

static void file_read(struct file *self, const char *dir, const struct kind *kind, bool is_copy)
{
    (void) snprintf(self->name, sizeof(self->name), "%s%s", kind->name, is_copy ? ".copy" : "");
    self->error = fs_load(dir, self->name, FILE_BYTES_MAX, &self->bytes);
    /* ERR_IO also stands for a missing permission, too many open files, and more */
    self->is_unreadable =
        self->error == ERR_IO && (errno == EIO || errno == EBADMSG || errno == EUCLEAN);
    struct span bytes = self->content = buf_span(&self->bytes);
    bool has_tag = bytes.size >= sizeof(TAG) && memcmp(bytes.data, TAG, sizeof(TAG)) == 0;
    bool is_old = false;
    if (kind->form == CRC_LAST || kind->form == CRC_LINE) {
        self->is_checked = ends_with_checksum(bytes, kind->form);
    } else if (has_header(kind, is_copy) && header_fits(bytes)) {
        self->is_checked = has_tag;
        self->content = span_make(bytes.data + HEADER_BYTES, bytes.size - HEADER_BYTES);
    } else {
        is_old = !is_copy && !has_tag && is_well_formed(bytes, kind);
    }
    if (self->error == 0 && !self->is_checked && !is_old) {
        self->error = ERR_BAD_FORMAT;
    }
}

static int file_write(const char *dir, const struct kind *kind, bool is_copy, struct span content)
{
    char name[NAME_BYTES];
    uint8_t header[HEADER_BYTES] = {TAG[0], TAG[1]};
    LOCAL_SECRET(bytes);
    LOCAL_BUF(folder);
    const char *slash = strchr(kind->name, '/'); /* the folder of the file is synced */
    buf_printf(&folder, "%s%s", dir, slash != NULL ? "/journal" : "");
    (void) snprintf(name, sizeof(name), "%s%s", slash != NULL ? slash + 1 : kind->name,
                    is_copy ? ".copy" : "");
    bytes_put_u32(header + 2, (uint32_t) content.size);
    bytes_put_u32(header + 6, crc32c_extend(0, content));
    buf_append(&bytes, span_make(header, has_header(kind, is_copy) ? sizeof(header) : 0));
    buf_append(&bytes, content);
    return fs_save(buf_text(&folder), name, buf_span(&bytes));
}

/* --- a file and its copy --- */

struct pair {
    struct file file;
    struct file copy;
    const struct file *good; /* NULL: neither can be used */
};

/* Is a file without a checksum what damage has left of its copy? A new ID differs in more. */
static bool is_remains(struct span file, struct span copy, enum form form)
{
    size_t changed = 0;
    for (size_t i = 0; i < file.size && i < copy.size; i++) {
        changed += file.data[i] != copy.data[i];
    }
    return file.size == 0 || (form == ID && changed <= 1 && !span_equal(file, copy));
}

static void pair_read(struct pair *self, const char *dir, const struct kind *kind)
{
    struct file *file = &self->file;
    *self = (struct pair){.copy = {.error = ERR_NOT_FOUND}};
    file_read(file, dir, kind, false);
    if (kind->has_copy && !(kind->is_derived && file->error == ERR_NOT_FOUND)) {
        file_read(&self->copy, dir, kind, true);
    }
    if (file->error == 0 && !file->is_checked && self->copy.error == 0 &&
        is_remains(file->content, self->copy.content, kind->form)) {
        file->error = ERR_BAD_FORMAT;
    }
    bool is_lost =
        file->error == ERR_BAD_FORMAT || file->error == ERR_NOT_FOUND || file->is_unreadable;
    self->good = file->error == 0 ? file : is_lost && self->copy.error == 0 ? &self->copy : NULL;
}

static void pair_release(struct pair *self)
{
    buf_erase(&self->file.bytes);
    buf_erase(&self->copy.bytes);
}

int small_file_load(const char *dir, const char *name, struct buf *out)
{
    struct pair pair;
    pair_read(&pair, dir, kind_of(name));
    int error = pair.good != NULL ? 0 : pair.file.error;
    if (pair.good != NULL) {
        buf_append(out, pair.good->content);
    }
    pair_release(&pair);
    return error;
}

int small_file_save(const char *dir, const char *name, struct span content)
{
    const struct kind *kind = kind_of(name);
    int error = kind->has_copy ? file_write(dir, kind, true, content) : 0;
    return error != 0 ? error : file_write(dir, kind, false, content);
}

/* --- all files of a directory --- */

static void pair_report(const struct pair *self, const struct kind *kind,
                        small_file_damage_fn *found, void *ud)
{
    int error = self->file.error;
    if (error != 0 && (error != ERR_NOT_FOUND || self->good != NULL)) {
        found(ud, self->file.name, error == ERR_BAD_FORMAT ? "damaged" : err_reason(error),
              self->good != NULL ? "none: it is written again from its copy"
              : error == ERR_BAD_FORMAT || self->file.is_unreadable
                  ? kind->remedy
                  : "make it a plain file that this user can read");
    }
    if (self->copy.error == ERR_BAD_FORMAT || self->copy.is_unreadable) {
        found(ud, self->copy.name, "damaged",
              self->good != NULL ? "none: it is written again" : kind->remedy);
    }
}

static void check_all(const char *dir, bool mends, small_file_damage_fn *found, void *ud)
{
    for (const struct kind *kind = kinds; kind < kinds + sizeof(kinds) / sizeof(kinds[0]); kind++) {
        struct pair pair;
        pair_read(&pair, dir, kind);
        pair_report(&pair, kind, found, ud);
        const struct file *good = mends ? pair.good : NULL;
        /* After an error, such as a full disk, the intact one of the two is still read. */
        if (good != NULL && good->content.size != 0) {
            bool is_same = pair.copy.error == 0 && span_equal(pair.copy.content, good->content);
            if (kind->has_copy && !is_same) {
                (void) file_write(dir, kind, true, good->content);
            }
            if (pair.file.error != 0 || (!pair.file.is_checked && kind->form != ID)) {
                (void) file_write(dir, kind, false, good->content);
            }
        }
        pair_release(&pair);
    }
}

void small_files_check(const char *data_dir, small_file_damage_fn *found, void *ud)
{
    check_all(data_dir, false, found, ud);
}

void small_file_log_damage(const char *dir, const char *name, const char *problem,
                           const char *remedy)
{
    log_warn("a file is damaged", "file=\"%s/%s\" problem=\"%s\" remedy=\"%s\"", dir, name, problem,
             remedy);
}

static void log_damage(void *ud, const char *name, const char *problem, const char *remedy)
{
    small_file_log_damage(*(const char **) ud, name, problem, remedy);
}

void small_files_mend(const char *data_dir)
{
    check_all(data_dir, true, log_damage, (void *) &data_dir);
}
