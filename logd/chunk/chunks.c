/* chunks: see the header. Finds, stores and reads the files, and counts the bytes of streams. */
#include "logd/chunk/chunks.h"
#include "logd/chunk/private.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/base/rand.h"
#include "common/base/search.h"

enum {
    HEADS_BYTES = 16 << 10, /* read at once: enough for most files */
    FREE_BYTES = 256 << 20, /* left free for publishers, but at most a tenth of the disk */
    FREE_PARTS = 10,
};

/* --- files --- */

/* Read the heads of all chunks of a file. */
static int read_heads(const struct chunks *self, const char *name, struct buf *heads)
{
    size_t size = 0;
    int error = objects_get(&self->objects, name, 0, HEADS_BYTES, heads);
    if (error == 0) {
        error = chunk_heads_bytes(buf_span(heads), &size);
    }
    if (error == 0 && size > heads->size) {
        error = objects_get(&self->objects, name, heads->size, size - heads->size, heads);
    }
    if (error == 0 && size > heads->size) {
        error = ERR_CORRUPT;
    }
    heads->size = error == 0 ? size : 0;
    return error;
}

/* Take a chunk into the list of its stream: one place for each run of consecutive records. */
static void load_chunk(struct chunks *self, const struct chunk *chunk, struct chunk_place place)
{
    struct place_list *list = places_of(self, &chunk->stream);
    struct chunk_block block = {0};
    place.head_bytes = (uint32_t) chunk->head.size;
    place.has_blanks = chunk->has_blanks;
    place.sum = chunk->sum;
    while (chunk_block_next(chunk, &block)) {
        if (block.number != 1 && block.first != place.last + 1) {
            place.last_ts_us = block.ts_us; /* not later than this */
            places_add(self, list, &place);
            place.raw_bytes = 0;
        }
        if (place.raw_bytes == 0) {
            place.first = block.first;
        }
        place.last = block.first + block.records - 1;
        place.raw_bytes += block.raw_bytes;
        place.file->raw_bytes += block.raw_bytes;
    }
    place.last_ts_us = chunk->last_ts_us;
    places_add(self, list, &place);
}

int chunks_take(struct chunks *self, const char *name)
{
    LOCAL_BUF(heads);
    struct chunk_file *file = MEM_NEW(struct chunk_file);
    (void) snprintf(file->name, sizeof(file->name), "%s", name);
    file->places = 1; /* so that load_chunk cannot delete the file */
    self->files++;
    int error = read_heads(self, name, &heads);
    for (size_t at = 0; error == 0 && at < heads.size;) {
        struct chunk chunk = {0};
        error = chunk_open(&chunk, span_make(heads.data + at, heads.size - at), NULL);
        if (error == 0) {
            file->bytes += chunk.head.size + chunk.bytes;
            load_chunk(self, &chunk, (struct chunk_place){.position = (uint32_t) at, .file = file});
            at += chunk.head.size;
            chunk_close(&chunk);
        }
    }
    file->heads_bytes = heads.size;
    if (error == 0 && objects_get(&self->objects, name, file->heads_bytes, 1, &heads) == 0 &&
        heads.size == file->heads_bytes) {
        file->is_evicted = true;
        file->bytes = file->heads_bytes;
    }
    if (error != 0) {
        log_error(
            "a chunk file cannot be read",
            "file=chunks/%s error=%s remedy=\"adminctl cluster status says if records are lost\"",
            file->name, err_name(error));
        file->is_damaged = true;
    }
    self->bytes += file->bytes;
    places_leave_file(self, file);
    return error;
}

struct names {
    char (*items)[CHUNKS_NAME_BYTES];
    size_t count;
    size_t capacity;
};

static void add_name(void *ud, const char *name)
{
    struct names *self = ud;
    if (strlen(name) >= CHUNKS_NAME_BYTES) {
        return; /* not ours */
    }
    MEM_GROW(self->items, self->count, self->capacity, 64);
    (void) snprintf(self->items[self->count++], CHUNKS_NAME_BYTES, "%s", name);
}

int chunks_open(const char *folder, const struct fs_ops *ops, struct chunks **ret_chunks)
{
    struct names names = {0};
    LOCAL_BUF(address);
    struct chunks *self = MEM_NEW(struct chunks);
    buf_printf(&address, "dir:%s", folder);
    int error = objects_open(&self->objects, buf_text(&address), ops);
    if (error != 0) {
        mem_free(self);
        return error;
    }
    self->place_lists = hash_new();
    self->reserve = fs_total_bytes(folder) / FREE_PARTS;
    self->reserve = self->reserve < FREE_BYTES ? self->reserve : FREE_BYTES;
    error = objects_clean(&self->objects);
    if (error == 0) {
        error = objects_list(&self->objects, add_name, &names);
    }
    if (error != 0) {
        mem_free(names.items);
        chunks_close(&self);
        return error;
    }
    if (names.count != 0) {
        qsort(names.items, names.count, sizeof(*names.items), compare_texts);
        self->last_number = strtoull(names.items[names.count - 1], NULL, 16);
    }
    for (size_t i = 0; i < names.count && error == 0; i++) {
        error = chunks_take(self, names.items[i]); /* has logged what is wrong */
        /* Leave out a damaged file. After any other error, do not start: the file may be intact. */
        bool is_damage = error == ERR_CORRUPT || error == ERR_BAD_FORMAT || error == ERR_IO;
        error = is_damage ? 0 : error;
    }
    mem_free(names.items);
    if (error != 0) {
        chunks_close(&self);
        return error;
    }
    *ret_chunks = self;
    return 0;
}

void chunks_close(struct chunks **self)
{
    if (*self == NULL) {
        return;
    }
    HASH_EACH (struct place_list, list, (*self)->place_lists) {
        for (size_t i = 0; i < list->count; i++) {
            if (--list->places[i].file->places == 0) {
                places_forget_file(*self, list->places[i].file);
            }
        }
        mem_free(list->places);
        mem_free(list);
    }
    hash_destroy(&(*self)->place_lists);
    objects_close(&(*self)->objects);
    MEM_FREE(*self);
}

void chunks_next_name(struct chunks *self, char ret_name[CHUNKS_NAME_BYTES])
{
    (void) snprintf(ret_name, CHUNKS_NAME_BYTES, "%016" PRIx64 "-%016" PRIx64 ".rgc",
                    ++self->last_number, entropy_u64());
}

uint64_t chunks_reserve(const struct chunks *self)
{
    return self->reserve;
}

int chunks_store(const struct chunks *self, const char *name, struct span content, uint64_t reserve)
{
    uint64_t free_bytes = 0;
    int error = fs_free_bytes(self->objects.dir_fd, &free_bytes);
    if (error == 0 && free_bytes < content.size + reserve) {
        error = ERR_STORAGE_FULL;
    }
    error = error == 0 ? objects_put(&self->objects, name, content) : error;
    if (error != 0) {
        (void) objects_delete(&self->objects, name); /* if it stays, the next start finds it */
    }
    return error;
}

int chunks_add(struct chunks *self, struct span content)
{
    char name[CHUNKS_NAME_BYTES];
    chunks_next_name(self, name);
    int error = chunks_store(self, name, content, self->reserve);
    return error == 0 ? chunks_take(self, name) : error;
}

const struct chunk_place *chunks_find(const struct chunks *self, const struct uuid *stream,
                                      uint64_t offset)
{
    const struct place_list *list = places_get(self, stream);
    size_t at = list != NULL ? places_find(list, offset) : 0;
    return list != NULL && at < list->count ? &list->places[at] : NULL;
}

uint64_t chunks_covered(const struct chunks *self, const struct uuid *stream, uint64_t from)
{
    const struct place_list *list = places_get(self, stream);
    size_t at = list != NULL ? places_find(list, from) : 0;
    for (; list != NULL && at < list->count && list->places[at].first <= from; at++) {
        from = list->places[at].last + 1;
    }
    return from;
}

uint64_t chunks_end(const struct chunks *self, const struct uuid *stream)
{
    const struct place_list *list = places_get(self, stream);
    return list != NULL ? list->places[list->count - 1].last + 1 : 0;
}

int chunks_read(const struct chunks *self, const struct chunk_place *place, uint64_t position,
                size_t size, struct buf *out)
{
    return objects_get(&self->objects, place->file->name, place->position + position, size, out);
}

static int open_chunk(const struct chunks *self, const struct chunk_place *place,
                      struct chunk *ret_chunk)
{
    LOCAL_BUF(head);
    int error = chunks_read(self, place, 0, place->head_bytes, &head);
    return error == 0 ? chunk_open(ret_chunk, buf_span(&head), NULL) : error;
}

int chunks_read_block(const struct chunks *self, const struct chunk_place *place, uint64_t offset,
                      struct chunk_block *ret_block, struct buf *content,
                      struct chunk_records *ret_records)
{
    struct chunk chunk = {0};
    LOCAL_BUF(stored);
    int error = place->file->is_evicted ? ERR_AGAIN : open_chunk(self, place, &chunk);
    if (error == 0 &&
        (!chunk_find_offset(&chunk, offset, ret_block) || ret_block->first > offset)) {
        error = ERR_CORRUPT; /* another file has taken this one's name */
    }
    if (error == 0) {
        error = chunks_read(self, place, ret_block->position, ret_block->bytes, &stored);
    }
    if (error == 0) {
        error = chunk_read(&chunk, ret_block, buf_span(&stored), content, ret_records);
    }
    chunk_close(&chunk);
    return error;
}

uint64_t chunks_find_time(const struct chunks *self, const struct uuid *stream, uint64_t ts_us)
{
    const struct place_list *list = places_get(self, stream);
    size_t at;
    SEARCH_SORTED(at, list != NULL ? list->count : 0, list->places[at].last_ts_us < ts_us);
    if (list == NULL || at == list->count) {
        return 0;
    }
    const struct chunk_place *place = &list->places[at];
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    uint64_t offset = place->first;
    if (open_chunk(self, place, &chunk) == 0 && chunk_find_time(&chunk, ts_us, &block) &&
        block.first > offset) {
        offset = block.first;
    }
    chunk_close(&chunk);
    return offset;
}

uint64_t chunks_ts_us(const struct chunks *self, const struct uuid *stream, uint64_t offset)
{
    const struct chunk_place *place = chunks_find(self, stream, offset);
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    if (place != NULL && place->first <= offset && open_chunk(self, place, &chunk) == 0) {
        (void) chunk_find_offset(&chunk, offset, &block);
        block.ts_us = block.ts_us != 0 ? block.ts_us : place->last_ts_us; /* 0: a blank */
    }
    chunk_close(&chunk);
    return block.ts_us;
}

/* --- sizes --- */

/* The bytes of the place's records before `offset`. All records of a block count as equally
 * large. */
static uint64_t bytes_before(const struct chunks *self, const struct chunk_place *place,
                             uint64_t offset)
{
    uint64_t bytes = 0;
    struct chunk chunk = {0};
    struct chunk_block block = {0};
    if (open_chunk(self, place, &chunk) != 0) {
        return 0;
    }
    while (chunk_block_next(&chunk, &block) && block.first < offset) {
        if (block.first >= place->first) {
            bytes += block.raw_bytes * min_u64(offset - block.first, block.records) / block.records;
        }
    }
    chunk_close(&chunk);
    return bytes;
}

uint64_t chunks_bytes(const struct chunks *self, const struct uuid *stream)
{
    const struct place_list *list = places_get(self, stream);
    return list != NULL ? list->bytes - list->removed : 0;
}

uint64_t chunks_local_bytes(const struct chunks *self, const struct uuid *stream)
{
    const struct place_list *list = places_get(self, stream);
    double bytes = 0;
    for (size_t i = 0; list != NULL && i < list->count; i++) {
        const struct chunk_place *place = &list->places[i];
        const struct chunk_file *file = place->file;
        if (!file->is_evicted && file->raw_bytes != 0) {
            bytes += (double) file->bytes * (double) place->raw_bytes / (double) file->raw_bytes;
        }
    }
    return (uint64_t) bytes;
}

void chunks_trim(struct chunks *self, const struct uuid *stream, uint64_t first_offset)
{
    struct place_list *list = places_get(self, stream);
    if (list == NULL) {
        return;
    }
    places_remove(self, list, 0, places_find(list, first_offset));
    if (list->count == 0) {
        (void) hash_remove(self->place_lists, uuid_span(stream));
        mem_free(list->places);
        mem_free(list);
    } else {
        list->removed = list->places[0].first < first_offset
                            ? bytes_before(self, &list->places[0], first_offset)
                            : 0;
    }
}

uint64_t chunks_files(const struct chunks *self)
{
    return self->files;
}

uint64_t chunks_disk_bytes(const struct chunks *self)
{
    return self->bytes;
}

const char *chunks_file_name(const struct chunk_place *place)
{
    return place->file->name;
}

int chunks_read_file(const struct chunks *self, const char *name, uint64_t position, size_t size,
                     struct buf *out)
{
    return objects_get(&self->objects, name, position, size, out);
}
