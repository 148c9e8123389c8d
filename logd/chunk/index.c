/* index: see the header. Owns the pages, and knows which of their entries are in use. */
#include "logd/chunk/index.h"

#include <inttypes.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/store/fs_list.h"
#include "logd/chunk/chunks.h"

#define FOLDER            ".index"
#define PAGE_PATH(number) STR_FORMAT(32, FOLDER "/%" PRIx64, (number))

enum {
    PAGE_FILES = 256,
    PAGE_BYTES_MAX = 16 << 20,
    SUMMARY_BYTES_MAX = 16 << 10, /* a file with more places is read almost as quickly */
    USED_PARTS = 4,               /* a page is rewritten when only this part is in use */
    CRC_SEED = 1,                 /* change it with the format: then old entries are ignored */
    /* an entry; one without a summary says that the file was evicted */
    AT_SIZE = 4,
    AT_NAME = 8,
    AT_EVICTED = AT_NAME + CHUNKS_NAME_BYTES,
    AT_SUMMARY,
};

struct page {
    bool is_used[PAGE_FILES];
    unsigned used;
    unsigned removed; /* since it was written */
};

struct slot {
    const char *name; /* NULL: no entry */
    struct chunk_index_entry entry;
};

struct chunk_index {
    int dir_fd;
    struct hash64 *pages; /* those in use, by number */
    /* the page that was read last: */
    uint64_t number; /* UINT64_MAX: none */
    struct buf content;
    struct slot slots[PAGE_FILES];
};

static uint64_t number_of(const char *name)
{
    return strtoull(name, NULL, 16);
}

/* --- pages --- */

static uint32_t checksum(const uint8_t *entry, size_t size)
{
    return crc32c_extend(CRC_SEED, span_make(entry + AT_SIZE, size - AT_SIZE));
}

static void encode(struct buf *out, const char *name, struct chunk_index_entry entry)
{
    uint8_t head[AT_SUMMARY] = {[AT_EVICTED] = entry.is_evicted};
    size_t begin = out->size;
    size_t size = AT_SUMMARY + entry.summary.size;
    bytes_put_u32(head + AT_SIZE, (uint32_t) size);
    memcpy(head + AT_NAME, name, strnlen(name, CHUNKS_NAME_BYTES - 1));
    buf_append(out, span_make(head, sizeof(head)));
    buf_append(out, entry.summary);
    bytes_put_u32(out->data + begin, checksum(out->data + begin, size));
}

/* `flags` is O_APPEND or O_TRUNC. */
static void write_page(const struct chunk_index *self, uint64_t number, int flags,
                       struct span bytes)
{
    (void) mkdirat(self->dir_fd, FOLDER, 0700);
    LOCAL_FD(fd, fs_open_file(NULL, self->dir_fd, PAGE_PATH(number), O_WRONLY | O_CREAT | flags));
    if (fd >= 0 && write(fd, bytes.data, bytes.size) != (ssize_t) bytes.size) {
        (void) fs_unlink(NULL, self->dir_fd, PAGE_PATH(number));
    }
}

static void read_page(struct chunk_index *self, uint64_t number)
{
    struct buf *content = &self->content;
    self->number = number;
    memset(self->slots, 0, sizeof(self->slots));
    buf_reset(content);
    (void) fs_read_file(self->dir_fd, PAGE_PATH(number), PAGE_BYTES_MAX, content);
    for (size_t at = 0; at < content->size;) {
        const uint8_t *entry = content->data + at;
        size_t size = content->size - at >= AT_SUMMARY ? bytes_get_u32(entry + AT_SIZE) : 0;
        if (size < AT_SUMMARY || size > content->size - at || entry[AT_EVICTED - 1] != 0 ||
            bytes_get_u32(entry) != checksum(entry, size)) {
            /* else it would hide the entries that are appended */
            write_page(self, number, O_TRUNC, span_make(content->data, at));
            return;
        }
        const char *name = (const char *) entry + AT_NAME;
        struct slot *slot = &self->slots[number_of(name) % PAGE_FILES];
        if (size != AT_SUMMARY) {
            slot->name = name;
            slot->entry.summary = span_make(entry + AT_SUMMARY, size - AT_SUMMARY);
        }
        if (slot->name != NULL && strcmp(slot->name, name) == 0) {
            slot->entry.is_evicted = entry[AT_EVICTED] != 0;
        }
        at += size;
    }
}

static void forget_content(struct chunk_index *self)
{
    self->number = UINT64_MAX;
    buf_release(&self->content);
}

static void shrink_page(struct chunk_index *self, uint64_t number, struct page *page)
{
    LOCAL_BUF(kept);
    read_page(self, number);
    for (size_t i = 0; i < PAGE_FILES; i++) {
        if (page->is_used[i] && self->slots[i].name != NULL) {
            encode(&kept, self->slots[i].name, self->slots[i].entry);
        }
    }
    write_page(self, number, O_TRUNC, buf_span(&kept));
    page->removed = 0;
    forget_content(self);
}

/* --- entries --- */

static void use_entry(struct chunk_index *self, uint64_t file)
{
    struct page *page = hash64_get(self->pages, file / PAGE_FILES);
    if (page == NULL) {
        page = MEM_NEW(struct page);
        (void) hash64_put(self->pages, file / PAGE_FILES, page); /* it is new */
    }
    page->used += !page->is_used[file % PAGE_FILES];
    page->is_used[file % PAGE_FILES] = true;
}

/* Returns NULL if the file has no entry. */
static struct page *find_page(const struct chunk_index *self, uint64_t file)
{
    struct page *page = hash64_get(self->pages, file / PAGE_FILES);
    return page != NULL && page->is_used[file % PAGE_FILES] ? page : NULL;
}

struct chunk_index_entry chunk_index_get(struct chunk_index *self, const char *name)
{
    uint64_t file = number_of(name);
    if (self->number != file / PAGE_FILES) {
        read_page(self, file / PAGE_FILES);
    }
    const struct slot *slot = &self->slots[file % PAGE_FILES];
    if (slot->name == NULL || strcmp(slot->name, name) != 0) {
        return (struct chunk_index_entry){0};
    }
    use_entry(self, file);
    return slot->entry;
}

void chunk_index_clean(struct chunk_index *self)
{
    struct fs_list list = fs_list_open(self->dir_fd, FOLDER);
    while (fs_list_next(&list)) {
        if (hash64_get(self->pages, number_of(list.name)) == NULL) {
            (void) fs_unlink(NULL, list.fd, list.name);
        }
    }
    (void) fs_list_close(&list);
    forget_content(self);
}

void chunk_index_put(struct chunk_index *self, const char *name, struct chunk_index_entry entry)
{
    LOCAL_BUF(bytes);
    if (entry.summary.size <= SUMMARY_BYTES_MAX) {
        encode(&bytes, name, entry);
        write_page(self, number_of(name) / PAGE_FILES, O_APPEND, buf_span(&bytes));
        use_entry(self, number_of(name));
    }
}

void chunk_index_evict(struct chunk_index *self, const char *name)
{
    if (find_page(self, number_of(name)) != NULL) {
        chunk_index_put(self, name, (struct chunk_index_entry){.is_evicted = true});
    }
}

void chunk_index_remove(struct chunk_index *self, const char *name)
{
    uint64_t file = number_of(name);
    struct page *page = find_page(self, file);
    if (page == NULL) {
        return;
    }
    page->is_used[file % PAGE_FILES] = false;
    page->removed++;
    if (--page->used == 0) {
        mem_free(hash64_remove(self->pages, file / PAGE_FILES));
        (void) fs_unlink(NULL, self->dir_fd, PAGE_PATH(file / PAGE_FILES));
    } else if (page->used * USED_PARTS <= page->used + page->removed) {
        shrink_page(self, file / PAGE_FILES, page);
    }
}

int chunk_index_outdate(const struct chunk_index *self, const char *name)
{
    LOCAL_FD(fd, fs_open_file(NULL, self->dir_fd, FOLDER, O_RDONLY | O_DIRECTORY));
    if (fd < 0) {
        return fd == ERR_NOT_FOUND ? 0 : fd;
    }
    int error = fs_unlink(NULL, self->dir_fd, PAGE_PATH(number_of(name) / PAGE_FILES));
    return error == 0 ? fs_sync_dir(NULL, fd) : error;
}

struct chunk_index *chunk_index_new(int dir_fd)
{
    struct chunk_index *self = MEM_NEW(struct chunk_index);
    self->dir_fd = dir_fd;
    self->pages = hash64_new();
    self->number = UINT64_MAX;
    return self;
}

void chunk_index_destroy(struct chunk_index **self)
{
    if (*self != NULL) {
        hash64_destroy_all(&(*self)->pages);
        buf_release(&(*self)->content);
        MEM_FREE(*self);
    }
}
