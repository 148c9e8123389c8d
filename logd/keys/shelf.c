/* shelf: see the header. A file's name says all about its summary, so a start opens no file. Must
 * never hand out a page without checking it, nor take the disk's last room from publishers. */
#include "logd/keys/shelf.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/stat.h>

#include "common/base/bytes.h"
#include "common/base/crc32c.h"
#include "common/store/objects.h"
#include "logd/base/core.h"
#include "logd/chunk/chunks.h"

#define FOLDER "keys"

enum { VERSION = 1, NAME_NUMBERS = 10, PAGES_MAX = 1 << 20, UNUSED_MS = 30000, WALK_PAGES = 8 };

struct cached {
    struct list node;
    uint64_t id;
    uint64_t used_ms;
    uint8_t data[SUMMARY_PAGE_BYTES];
};

static uint64_t bytes_of(const struct shelved *self)
{
    return (uint64_t) self->summary.pages * SUMMARY_PAGE_BYTES;
}

static const char *path_of(const struct shelved *self, struct buf *out)
{
    const struct summary *summary = &self->summary;
    const uint64_t numbers[NAME_NUMBERS] = {
        VERSION,    self->log_group,  self->history,         summary->first,     summary->end,
        self->kept, summary->records, summary->record_bytes, summary->key_pages, summary->pages};
    buf_append_text(out, FOLDER "/");
    for (size_t i = 0; i < NAME_NUMBERS; i++) {
        buf_printf(out, "%" PRIx64 "-", numbers[i]);
    }
    buf_printf(out, "%08" PRIx32 ".rgk", crc32c_extend(0, buf_span(out)));
    return buf_text(out);
}

/* --- pages --- */

/* It is right only in this file, at this place. */
static uint64_t checksum_of(const struct buf *path, uint32_t page, const uint8_t *data)
{
    return crc32c_extend(crc32c_extend(page, buf_span(path)),
                         span_make(data, SUMMARY_CONTENT_BYTES));
}

static bool is_intact(const struct buf *path, uint32_t page, const uint8_t *data)
{
    return bytes_get_u64(data + SUMMARY_CONTENT_BYTES) == checksum_of(path, page, data);
}

static void forget_page(struct shelf *self, uint64_t id)
{
    struct cached *page = hash64_remove(self->pages, id);
    if (page != NULL) {
        list_remove(&page->node);
        mem_free(page);
    }
}

static void cache_page(struct shelf *self, uint64_t id, const uint8_t *data)
{
    forget_page(self, id);
    if (hash64_count(self->pages) * sizeof(struct cached) > self->logd->options.keys_bytes / 4) {
        forget_page(self, LIST_ENTRY(self->used.next, struct cached, node)->id);
    }
    struct cached *page = MEM_NEW(struct cached);
    page->id = id;
    page->used_ms = loop_now_ms(self->logd->loop);
    memcpy(page->data, data, SUMMARY_PAGE_BYTES);
    list_init(&page->node);
    list_push_back(&self->used, &page->node);
    (void) hash64_put(self->pages, id, page); /* it is new */
}

/* Put this page into the cache, unless it is damaged. During a walk, also read the next pages:
 * opening the file costs more than reading them. */
static void read_pages(struct shelved *self, uint32_t first)
{
    uint8_t data[WALK_PAGES][SUMMARY_PAGE_BYTES] __attribute__((uninitialized));
    bool is_walk = first != 0 && first == self->read_end && first < self->summary.key_pages;
    uint32_t count = is_walk ? (uint32_t) min_u64(WALK_PAGES, self->summary.key_pages - first) : 1;
    LOCAL_BUF(path);
    LOCAL_FD(fd, fs_open_file(NULL, self->shelf->logd->dir_fd, path_of(self, &path), O_RDONLY));
    if (fd < 0 || fs_pread_all(NULL, fd, data, (size_t) count * SUMMARY_PAGE_BYTES,
                               (uint64_t) first * SUMMARY_PAGE_BYTES) != 0) {
        return;
    }
    self->read_end = first + count;
    for (uint32_t i = count; i-- != 0;) { /* the wanted page last, so that no other evicts it */
        if (is_intact(&path, first + i, data[i])) {
            cache_page(self->shelf, self->number * PAGES_MAX + first + i, data[i]);
        }
    }
}

static const uint8_t *fetch_page(struct summary *summary, uint32_t number)
{
    struct shelved *item = LIST_ENTRY(summary, struct shelved, summary);
    struct shelf *self = item->shelf;
    uint64_t id = item->number * PAGES_MAX + number;
    struct cached *page = hash64_get(self->pages, id);
    if (page == NULL) {
        read_pages(item, number);
        page = hash64_get(self->pages, id);
    }
    if (page == NULL) {
        return NULL;
    }
    page->used_ms = loop_now_ms(self->logd->loop);
    list_move_back(&self->used, &page->node);
    return page->data;
}

bool shelf_age(struct shelf *self)
{
    LIST_EACH (struct cached, page, &self->used, node) {
        if (loop_now_ms(self->logd->loop) - page->used_ms < UNUSED_MS) {
            return true;
        }
        forget_page(self, page->id);
    }
    return false;
}

uint64_t shelf_memory(const struct shelf *self)
{
    return self->unsaved_bytes + hash64_count(self->pages) * sizeof(struct cached);
}

/* --- files --- */

static uint64_t *account_of(const struct shelved *self)
{
    return self->summary.content != NULL ? &self->shelf->unsaved_bytes : &self->shelf->disk_bytes;
}

struct shelved *shelved_new(struct shelf *shelf, struct shelved fields)
{
    struct shelved *self = MEM_NEW(struct shelved);
    *self = fields;
    self->shelf = shelf;
    self->number = ++shelf->numbers;
    self->summary.fetch = fetch_page;
    *account_of(self) += bytes_of(self);
    return self;
}

bool shelved_save(struct shelved *self)
{
    INVARIANT(self->summary.content != NULL && !self->is_tentative);
    const struct logd *logd = self->shelf->logd;
    struct iovec all = {self->summary.content, bytes_of(self)};
    uint64_t free_bytes = 0;
    LOCAL_BUF(path);
    if (fs_free_bytes(logd->dir_fd, &free_bytes) != 0 ||
        free_bytes < bytes_of(self) + chunks_reserve(logd->chunks)) {
        return false;
    }
    (void) mkdirat(logd->dir_fd, FOLDER, 0700); /* it usually exists */
    LOCAL_FD(fd, fs_open_file(NULL, logd->dir_fd, path_of(self, &path), O_WRONLY | O_CREAT));
    for (uint32_t i = 0; i < self->summary.pages; i++) {
        uint8_t *data = self->summary.content + (size_t) i * SUMMARY_PAGE_BYTES;
        bytes_put_u64(data + SUMMARY_CONTENT_BYTES, checksum_of(&path, i, data));
    }
    if (fd < 0 || (all.iov_len != 0 && fs_pwritev_all(NULL, fd, &all, 1, 0) != 0)) {
        (void) fs_unlink(NULL, logd->dir_fd, buf_text(&path)); /* or its checksums reveal it */
        return false;
    }
    *account_of(self) -= bytes_of(self);
    MEM_FREE(self->summary.content);
    *account_of(self) += bytes_of(self);
    return true;
}

void shelved_free(struct shelved *self)
{
    for (uint32_t i = 0; i < self->summary.pages && !list_is_empty(&self->shelf->used); i++) {
        forget_page(self->shelf, self->number * PAGES_MAX + i);
    }
    *account_of(self) -= bytes_of(self);
    mem_free(self->summary.content);
    mem_free(self);
}

void shelved_delete(struct shelved *self)
{
    LOCAL_BUF(path);
    if (self->summary.content == NULL) { /* after a failure, the next start tries again */
        (void) fs_unlink(NULL, self->shelf->logd->dir_fd, path_of(self, &path));
    }
    shelved_free(self);
}

/* Returns false if no summary has this name. */
static bool parse_name(const char *name, struct shelved *ret_item)
{
    uint64_t numbers[NAME_NUMBERS];
    const char *rest = name;
    LOCAL_BUF(path);
    for (size_t i = 0; i < NAME_NUMBERS; i++) {
        char *end;
        numbers[i] = strtoull(rest, &end, 16);
        rest = end + (*end == '-');
    }
    const struct summary summary = {.first = numbers[3],
                                    .end = numbers[4],
                                    .records = numbers[6],
                                    .record_bytes = numbers[7] & INT64_MAX,
                                    .key_pages = (uint32_t) numbers[8],
                                    .pages = (uint32_t) (numbers[9] % PAGES_MAX)};
    *ret_item = (struct shelved){
        .summary = summary, .log_group = numbers[1], .history = numbers[2], .kept = numbers[5]};
    return strcmp(path_of(ret_item, &path) + sizeof(FOLDER), name) == 0 && summary.first != 0 &&
           summary.first < summary.end && summary.end - summary.first <= SUMMARY_OFFSETS_MAX &&
           summary.key_pages <= summary.pages;
}

bool shelved_pack(const struct shelved *self, struct buf *out)
{
    LOCAL_BUF(path);
    LOCAL_FD(fd, fs_open_file(NULL, self->shelf->logd->dir_fd, path_of(self, &path), O_RDONLY));
    buf_append(out, span_after(buf_span(&path), sizeof(FOLDER)));
    buf_append_byte(out, 0);
    return fd >= 0 && fs_pread_append(NULL, fd, bytes_of(self), 0, out) == 0;
}

struct shelved *shelved_unpack(struct shelf *shelf, struct span packed)
{
    size_t size = span_find(packed, 0);
    struct shelved item;
    LOCAL_BUF(path);
    if (size == packed.size || !parse_name((const char *) packed.data, &item) ||
        packed.size - size - 1 != bytes_of(&item)) {
        return NULL;
    }
    struct span content = span_after(packed, size + 1);
    (void) path_of(&item, &path); /* the buffer has it */
    for (uint32_t i = 0; i < item.summary.pages; i++) {
        if (!is_intact(&path, i, content.data + (size_t) i * SUMMARY_PAGE_BYTES)) {
            return NULL;
        }
    }
    item.summary.content = mem_new(content.size + 1);
    span_copy(item.summary.content, content);
    return shelved_new(shelf, item);
}

/* --- the folder --- */

struct listing {
    struct shelf *shelf;
    struct objects folder;
    void (*found)(struct shelved *item);
};

static void take_name(void *ud, const char *name)
{
    struct listing *listing = ud;
    struct shelved item;
    if (parse_name(name, &item)) {
        listing->found(shelved_new(listing->shelf, item));
    } else {
        (void) objects_delete(&listing->folder, name); /* it only takes room */
    }
}

void shelf_open(struct shelf *self, struct logd *logd, void (*found)(struct shelved *item))
{
    *self = (struct shelf){.logd = logd, .pages = hash64_new()};
    list_init(&self->used);
    LOCAL_FD(fd, fs_open_file(NULL, logd->dir_fd, FOLDER, O_RDONLY | O_DIRECTORY));
    struct listing listing = {self, {.dir_fd = fd}, found};
    if (fd >= 0) {
        (void) objects_list(&listing.folder, take_name, &listing); /* the others are made again */
    }
}

bool shelf_is_in_the_way(const struct shelf *self)
{
    uint64_t free_bytes;
    return self->disk_bytes != 0 && fs_free_bytes(self->logd->dir_fd, &free_bytes) == 0 &&
           free_bytes < chunks_reserve(self->logd->chunks) / 2;
}

void shelf_sync(const struct shelf *self)
{
    LOCAL_FD(fd, fs_open_file(NULL, self->logd->dir_fd, FOLDER, O_RDONLY | O_DIRECTORY));
    if (fd >= 0) {
        (void) fs_sync_dir(NULL, fd); /* the journal reports a failing disk */
    }
}

void shelf_close(struct shelf *self)
{
    INVARIANT(shelf_memory(self) == 0 && self->disk_bytes == 0);
    hash64_destroy(&self->pages);
}
