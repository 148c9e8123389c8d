/* chunks: see the header. Stores and reads the files, and counts the bytes of streams. */
#include "logd/chunk/chunks.h"
#include "logd/chunk/private.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/invariant.h"
#include "common/base/rand.h"
#include "common/base/search.h"
#include "common/run/loop_chores.h"

/* --- files --- */

int chunks_set_workers(struct chunks *self, struct loop *loop, unsigned count)
{
    INVARIANT(self->workers == NULL && count != 0);
    self->worker_count = count;
    self->chores = loop != NULL ? loop_chores(loop) : NULL;
    self->workers = workers_new(&(struct workers_options){
        .name = "seal", .count = count, .is_background = true, .loop = loop});
    self->urgent_workers =
        workers_new(&(struct workers_options){.name = "seal-urgent", .count = count, .loop = loop});
    return self->workers != NULL && self->urgent_workers != NULL ? 0 : ERR_NO_MEMORY;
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

int chunks_store(const struct chunks *self, const char *name, const struct span *parts,
                 size_t count, uint64_t reserve)
{
    uint64_t needed = reserve;
    for (size_t i = 0; i < count; i++) {
        needed += parts[i].size;
    }
    uint64_t free_bytes = 0;
    int error = fs_free_bytes(self->objects.dir_fd, &free_bytes);
    if (error == 0 && free_bytes < needed) {
        error = ERR_STORAGE_FULL;
    }
    error = error == 0 ? objects_put_parts(&self->objects, name, parts, count) : error;
    if (error != 0) {
        (void) objects_delete(&self->objects, name); /* if it stays, the next start finds it */
    }
    return error;
}

int chunks_add(struct chunks *self, struct span content, uint64_t reserve)
{
    char name[CHUNKS_NAME_BYTES];
    chunks_next_name(self, name);
    int error = chunks_store(self, name, &content, 1, reserve);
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
        uint64_t end = list->places[list->count - 1].last + 1;
        if (list->offsets == end - list->places[0].first) {
            return end; /* there is no gap */
        }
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

int chunks_open_head(const struct chunks *self, const struct chunk_place *place,
                     struct chunk *ret_chunk)
{
    LOCAL_BUF(head);
    int error = chunks_read(self, place, 0, place->head_bytes, &head);
    return error == 0 ? chunk_open(ret_chunk, buf_span(&head), NULL) : error;
}

struct chunk_address chunks_address(const struct chunk_place *place)
{
    struct chunk_address address = {.position = place->position, .head_bytes = place->head_bytes};
    memcpy(address.file, place->file->name, sizeof(address.file));
    return address;
}

int chunks_read_at(const struct chunks *self, const struct chunk_address *address,
                   const struct chunk *chunk, const struct chunk_block *block, struct buf *content,
                   struct chunk_records *ret_records)
{
    LOCAL_BUF(compressed);
    struct buf *stored = block->bytes == block->raw_bytes ? content : &compressed;
    buf_reset(stored);
    int error = chunks_read_file(
        self, address->file, (uint64_t) address->position + block->position, block->bytes, stored);
    return error == 0 ? chunk_read_stored(chunk, block, buf_span(stored), content, ret_records)
                      : error;
}

int chunks_read_stored(const struct chunks *self, const struct chunk_place *place, uint64_t offset,
                       struct chunk_block *ret_block, struct buf *content,
                       struct chunk_records *ret_records)
{
    struct chunk chunk = {0};
    int error = places_is_evicted(place->file) ? ERR_AGAIN : chunks_open_head(self, place, &chunk);
    if (error == 0 &&
        (!chunk_find_offset(&chunk, offset, ret_block) || ret_block->first > offset)) {
        error = ERR_CORRUPT; /* another file has taken this one's name */
    }
    if (error == 0) {
        struct chunk_address address = chunks_address(place);
        error = chunks_read_at(self, &address, &chunk, ret_block, content, ret_records);
    }
    chunk_close(&chunk);
    return error;
}

int chunks_read_block(const struct chunks *self, const struct chunk_place *place, uint64_t offset,
                      struct chunk_block *ret_block, struct buf *content,
                      struct chunk_records *ret_records)
{
    int error = chunks_read_stored(self, place, offset, ret_block, content, ret_records);
    return error == 0 ? chunk_unpack(content, ret_records) : error;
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
    if (chunks_open_head(self, place, &chunk) == 0 && chunk_find_time(&chunk, ts_us, &block) &&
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
    if (place != NULL && place->first <= offset && chunks_open_head(self, place, &chunk) == 0) {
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
    if (chunks_open_head(self, place, &chunk) != 0) {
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
    enum { ERROR_PARTS = 256 };
    struct place_list *list = places_get(self, stream);
    if (list == NULL || list->changes <= list->count / ERROR_PARTS) {
        return list != NULL ? list->local_bytes : 0;
    }
    uint64_t bytes = 0;
    for (size_t i = 0; i < list->count; i++) {
        const struct chunk_place *place = &list->places[i];
        const struct chunk_file *file = place->file;
        if (!file->is_evicted) {
            bytes += places_share(file->bytes, place->raw_bytes, file->all_raw_bytes);
        }
    }
    list->changes = 0;
    list->local_bytes = bytes;
    return list->local_bytes;
}

void chunks_trim(struct chunks *self, const struct uuid *stream, uint64_t first_offset)
{
    struct place_list *list = places_get(self, stream);
    if (list == NULL) {
        return;
    }
    uint64_t pinned = places_pinned(list);
    places_remove(self, list, 0, places_find(list, first_offset));
    if (list->count == 0) {
        (void) hash_remove(self->place_lists, uuid_span(stream));
        places_free(list);
    } else {
        list->removed = list->places[0].first < first_offset
                            ? bytes_before(self, &list->places[0], first_offset)
                            : 0;
        self->removed += places_pinned(list) - min_u64(places_pinned(list), pinned);
    }
}

void chunks_drop_unknown(struct chunks *self, bool (*is_known)(void *ud, const struct uuid *stream),
                         void *ud)
{
    HASH_EACH (const struct place_list, list, self->place_lists) {
        struct uuid stream = list->stream;
        if (!is_known(ud, &stream)) {
            chunks_trim(self, &stream, UINT64_MAX);
        }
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
