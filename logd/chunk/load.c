/* load: finds the chunk files, and takes their records into the lists (see chunks.h). A file's
 * heads are reduced to a *summary*, which the index keeps for the next start. */
#include <stdio.h>
#include <stdlib.h>

#include "common/base/search.h"
#include "common/wire/pb.h"
#include "logd/chunk/job.h"
#include "logd/chunk/private.h"

enum {
    HEADS_BYTES = 16 << 10, /* read at once: enough for most files */
    FREE_BYTES = 256 << 20, /* left free for publishers, but at most a tenth of the disk */
    FREE_PARTS = 10,
    /* Fewer files need no index. They are read at each start, which also finds damaged heads. */
    INDEX_FILES_MIN = 1024,
};

/* For each place, a summary has the stream's ID and these varints. */
enum summary_number {
    FIRST,
    LAST,
    LAST_TS_US,
    RAW_BYTES,
    POSITION,
    HEAD_BYTES,
    STORED_BYTES, /* of the chunk's head and blocks; 0 in all but its last place */
    HAS_BLANKS,
    SUM_SIZE,
    SUM_RECORDS,
    SUM_IS_ENCODED,
    SUMMARY_NUMBERS,
};

/* --- summaries --- */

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

static void put_place(struct buf *summary, const struct chunk *chunk, const uint64_t *numbers)
{
    buf_append(summary, uuid_span(&chunk->stream));
    for (size_t i = 0; i < SUMMARY_NUMBERS; i++) {
        size_t size = pb_varint_size(numbers[i]);
        (void) pb_put_varint(buf_reserve(summary, size), numbers[i]);
        buf_advance(summary, size);
    }
}

/* Each run of consecutive records is a place. */
static void put_chunk(struct buf *summary, const struct chunk *chunk, size_t position)
{
    uint64_t numbers[SUMMARY_NUMBERS] = {
        [POSITION] = position,
        [HEAD_BYTES] = chunk->head.size,
        [HAS_BLANKS] = chunk->has_blanks,
        [SUM_SIZE] = chunk->sum.size,
        [SUM_RECORDS] = chunk->sum.records,
        [SUM_IS_ENCODED] = chunk->sum.is_encoded,
    };
    for (struct chunk_block block = {0}; chunk_block_next(chunk, &block);) {
        if (block.number != 1 && block.first != numbers[LAST] + 1) {
            numbers[LAST_TS_US] = block.ts_us; /* not later than this */
            put_place(summary, chunk, numbers);
            numbers[RAW_BYTES] = 0;
        }
        if (numbers[RAW_BYTES] == 0) {
            numbers[FIRST] = block.first;
        }
        numbers[LAST] = block.first + block.records - 1;
        numbers[RAW_BYTES] += block.raw_bytes;
    }
    numbers[LAST_TS_US] = chunk->last_ts_us;
    numbers[STORED_BYTES] = chunk->head.size + chunk->bytes;
    put_place(summary, chunk, numbers);
}

/* After an error, the summary has the chunks before the damaged head. */
static int read_summary(const struct chunks *self, const char *name, struct buf *summary)
{
    LOCAL_BUF(heads);
    int error = read_heads(self, name, &heads);
    for (size_t at = 0; error == 0 && at < heads.size;) {
        struct chunk chunk = {0};
        error = chunk_open(&chunk, span_make(heads.data + at, heads.size - at), NULL);
        if (error == 0) {
            put_chunk(summary, &chunk, at);
            at += chunk.head.size;
            chunk_close(&chunk);
        }
    }
    return error;
}

/* Returns false at the end of the summary. */
static bool take_place(struct chunk_file *file, struct span *rest)
{
    struct uuid stream;
    uint64_t numbers[SUMMARY_NUMBERS];
    if (rest->size < sizeof(stream)) {
        return false;
    }
    memcpy(&stream, rest->data, sizeof(stream));
    *rest = span_make(rest->data + sizeof(stream), rest->size - sizeof(stream));
    for (size_t i = 0; i < SUMMARY_NUMBERS; i++) {
        if (!pb_take_varint(rest, &numbers[i])) {
            return false;
        }
    }
    struct chunk_place place = {
        .first = numbers[FIRST],
        .last = numbers[LAST],
        .last_ts_us = numbers[LAST_TS_US],
        .raw_bytes = numbers[RAW_BYTES],
        .position = (uint32_t) numbers[POSITION],
        .head_bytes = (uint32_t) numbers[HEAD_BYTES],
        .file = file,
        .has_blanks = numbers[HAS_BLANKS] != 0,
        .sum = {numbers[SUM_SIZE], numbers[SUM_RECORDS], numbers[SUM_IS_ENCODED] != 0},
    };
    file->bytes += numbers[STORED_BYTES];
    file->baseline_bytes = file->all_raw_bytes += place.raw_bytes;
    file->heads_bytes = numbers[POSITION] + numbers[HEAD_BYTES];
    places_add(file->chunks, places_of(file->chunks, &stream), &place);
    return true;
}

/* --- files --- */

/* Give the result to places_leave_file. */
static struct chunk_file *take_summary(struct chunks *self, const char *name, struct span summary)
{
    struct chunk_file *file = MEM_NEW(struct chunk_file);
    (void) snprintf(file->name, sizeof(file->name), "%s", name);
    file->chunks = self;
    file->places = 1;
    list_init(&file->leftovers);
    while (take_place(file, &summary)) {
    }
    self->files++;
    self->bytes += file->bytes;
    return file;
}

static int take_file(struct chunks *self, const char *name, bool is_indexed)
{
    LOCAL_BUF(summary);
    int error = read_summary(self, name, &summary);
    struct chunk_file *file = take_summary(self, name, buf_span(&summary));
    if (error != 0) {
        log_error(
            "a chunk file cannot be read",
            "file=chunks/%s error=%s remedy=\"adminctl cluster status says if records are lost\"",
            file->name, err_name(error));
        file->is_damaged = true;
    }
    struct chunk_index_entry entry = {buf_span(&summary), places_is_evicted(file)};
    if (error == 0 && is_indexed) {
        chunk_index_put(self->index, name, entry);
    }
    places_leave_file(self, file);
    return error;
}

int chunks_take(struct chunks *self, const char *name)
{
    return take_file(self, name, self->files >= INDEX_FILES_MIN);
}

static int take_indexed(struct chunks *self, const char *name)
{
    LOCAL_BUF(summary); /* a copy: an older file may leave the index meanwhile */
    struct chunk_index_entry entry = chunk_index_get(self->index, name);
    if (entry.summary.size == 0) {
        return take_file(self, name, true);
    }
    buf_set(&summary, entry.summary);
    struct chunk_file *file = take_summary(self, name, buf_span(&summary));
    if (entry.is_evicted) {
        places_note_evicted(file);
    }
    places_leave_file(self, file);
    return 0;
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
    self->leftovers = hash_new();
    list_init(&self->unneeded);
    chore_init(&self->deleting, places_delete_file, self);
    self->index = chunk_index_new(self->objects.dir_fd);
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
        error = names.count >= INDEX_FILES_MIN ? take_indexed(self, names.items[i])
                                               : chunks_take(self, names.items[i]);
        /* Leave out a damaged file. After any other error, do not start: the file may be intact. */
        bool is_damage = error == ERR_CORRUPT || error == ERR_BAD_FORMAT || error == ERR_IO;
        error = is_damage ? 0 : error;
    }
    mem_free(names.items);
    if (error != 0) {
        chunks_close(&self);
        return error;
    }
    chunk_index_clean(self->index);
    *ret_chunks = self;
    return 0;
}

void chunks_close(struct chunks **self)
{
    if (*self == NULL) {
        return;
    }
    chore_stop(&(*self)->deleting);
    while (places_delete_file(*self)) {
    }
    HASH_EACH (struct place_list, list, (*self)->place_lists) {
        for (size_t i = 0; i < list->count; i++) {
            if (--list->places[i].file->places == 0) {
                places_forget_file(*self, list->places[i].file, false);
            }
        }
        places_free(list);
    }
    leftovers_destroy(*self);
    job_free_spare(*self);
    workers_destroy(&(*self)->workers);
    workers_destroy(&(*self)->urgent_workers);
    hash_destroy(&(*self)->place_lists);
    chunk_index_destroy(&(*self)->index);
    objects_close(&(*self)->objects);
    MEM_FREE(*self);
}
