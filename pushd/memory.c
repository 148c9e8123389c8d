/* memory: see the header. The file has pairs of key and value, 8 bytes each. */
#include "pushd/memory.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/run/log.h"
#include "common/run/side_files.h"
#include "common/store/fs.h"

enum { PAIR_SIZE = 16, SIZE_LIMIT = 200000 * PAIR_SIZE };

struct memory {
    char *dir;
    struct buf pairs;
    struct hash64 *ends; /* by key: where its pair ends in `pairs` */
    bool has_changed;
};

static void set_end(struct memory *self, size_t end)
{
    /* NOLINTNEXTLINE(performance-no-int-to-ptr): it is never used as a pointer */
    (void) hash64_put(self->ends, bytes_get_u64(self->pairs.data + end - PAIR_SIZE), (void *) end);
}

static void warn(const struct memory *self, int error)
{
    log_warn("pushd cannot use its file",
             "file=%s/memory error=%s action=\"it may not notice a stream that is made again\"",
             self->dir, err_name(error));
}

struct memory *memory_open(const char *dir)
{
    struct memory *self = MEM_NEW(struct memory);
    side_files_start();
    self->dir = mem_strdup(dir);
    self->ends = hash64_new();
    int error = fs_load(dir, "memory", SIZE_LIMIT, &self->pairs);
    if (error != 0 && error != ERR_NOT_FOUND) {
        warn(self, error);
    }
    self->pairs.size -= self->pairs.size % PAIR_SIZE;
    for (size_t end = PAIR_SIZE; end <= self->pairs.size; end += PAIR_SIZE) {
        set_end(self, end);
    }
    return self;
}

void memory_destroy(struct memory **self)
{
    mem_free((*self)->dir);
    buf_release(&(*self)->pairs);
    hash64_destroy(&(*self)->ends);
    MEM_FREE(*self);
}

uint64_t memory_get(const struct memory *self, uint64_t key)
{
    size_t end = (size_t) hash64_get(self->ends, key);
    return end != 0 ? bytes_get_u64(self->pairs.data + end - 8) : 0;
}

void memory_put(struct memory *self, uint64_t key, uint64_t value)
{
    if (memory_get(self, key) == value) {
        return;
    }
    if (hash64_get(self->ends, key) == NULL) {
        if (self->pairs.size == SIZE_LIMIT) { /* the pushes that still exist are noted again */
            buf_reset(&self->pairs);
            hash64_destroy(&self->ends);
            self->ends = hash64_new();
        }
        bytes_put_u64(buf_reserve(&self->pairs, PAIR_SIZE), key);
        buf_advance(&self->pairs, PAIR_SIZE);
        set_end(self, self->pairs.size);
    }
    bytes_put_u64(self->pairs.data + (size_t) hash64_get(self->ends, key) - 8, value);
    self->has_changed = true;
}

void memory_save(struct memory *self)
{
    if (self->has_changed) {
        self->has_changed = false;
        side_files_make_dirs(self->dir);
        int error = side_files_put(self->dir, "memory", buf_span(&self->pairs));
        if (error != 0) {
            warn(self, error);
        }
    }
}
