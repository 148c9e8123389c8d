/* reclaim: frees disk space of chunk files (see chunks.h). Evicts records that the object store
 * has, and finds files that are worth joining because few of their records are needed. */
#include <stdlib.h>

#include "common/base/search.h"

#include "logd/chunk/private.h"

enum {
    REMOVED_PARTS = 100,   /* look for files to join when 1/100 of all records was removed */
    REST_BYTES = 16 << 20, /* joined at once, before compression */
    OLDEST_FILES = 4096,   /* evicted at once, at least */
};

/* --- records that are in the object store, too --- */

bool chunks_is_evicted(const struct chunks *self, const struct uuid *stream, uint64_t offset)
{
    const struct chunk_place *place = chunks_find(self, stream, offset);
    return place != NULL && place->first <= offset && places_is_evicted(place->file);
}

bool chunks_check_evicted(const struct chunks *self, const struct uuid *stream, size_t files_max)
{
    const struct place_list *list = places_get(self, stream);
    for (size_t at = 0; list != NULL && at < list->count; at++) {
        struct chunk_file *file = list->places[at].file;
        if (file->is_checked || file->is_evicted) {
            continue;
        }
        if (files_max == 0) {
            return false;
        }
        (void) places_is_evicted(file); /* it remembers the result */
        files_max -= file->is_checked;  /* a file that is gone must not hold up the others */
    }
    return true;
}

void chunks_keep(struct chunks *self, const struct uuid *stream, uint64_t first, uint64_t last)
{
    const struct place_list *list = places_get(self, stream);
    for (size_t at = list != NULL ? places_find(list, first) : 0;
         list != NULL && at < list->count && list->places[at].first <= last; at++) {
        list->places[at].file->is_kept = true;
    }
}

static int older_first(const void *a, const void *b)
{
    return strcmp((*(struct chunk_file *const *) a)->name, (*(struct chunk_file *const *) b)->name);
}

/* The oldest of the files that were offered. */
struct oldest {
    const char *after;  /* only files with later names count */
    const char *before; /* and with earlier ones; NULL: all */
    struct chunk_file *files[2 * OLDEST_FILES];
    size_t count;
};

static void offer_file(struct oldest *self, struct chunk_file *file)
{
    if (self->count == (size_t) 2 * OLDEST_FILES) {
        sort_items(self->files, self->count, sizeof(struct chunk_file *), older_first);
        self->count = OLDEST_FILES;
        self->before = self->files[self->count]->name;
    }
    if (strcmp(file->name, self->after) > 0 &&
        (self->before == NULL || strcmp(file->name, self->before) < 0)) {
        self->files[self->count++] = file;
    }
}

/* Find the files whose records are all in the object store. */
static void find_stored(const struct chunks *self, chunks_stored_fn *stored_below, void *ud,
                        struct oldest *oldest)
{
    for (unsigned round = 0; round < 2; round++) {
        HASH_EACH (const struct place_list, list, self->place_lists) {
            uint64_t below = round != 0 ? stored_below(ud, &list->stream) : 0;
            for (size_t i = 0; i < list->count; i++) {
                struct chunk_file *file = list->places[i].file;
                file->stored = round != 0 ? file->stored + (list->places[i].last < below) : 0;
                file->is_chosen = false;
                bool is_stored = round != 0 && file->stored == file->places;
                if (is_stored && !file->is_evicted && !file->is_damaged && !file->is_kept) {
                    offer_file(oldest, file);
                }
            }
        }
    }
    sort_items(oldest->files, oldest->count, sizeof(struct chunk_file *), older_first);
}

static int by_file(const void *a, const void *b)
{
    return strcmp(((const struct chunk_part *) a)->file, ((const struct chunk_part *) b)->file);
}

size_t chunks_find_stored(const struct chunks *self, chunks_stored_fn *stored_below, void *ud,
                          const char *after, uint64_t bytes, struct chunk_part **ret_parts)
{
    *ret_parts = NULL;
    if (bytes == 0) {
        return 0;
    }
    size_t places = 0;
    struct oldest *oldest = MEM_NEW(struct oldest);
    oldest->after = after;
    find_stored(self, stored_below, ud, oldest);
    for (size_t i = 0; i < oldest->count && bytes != 0; i++) {
        struct chunk_file *file = oldest->files[i];
        file->is_chosen = true;
        places += file->places;
        bytes -= min_u64(bytes, file->bytes - file->heads_bytes);
    }
    mem_free(oldest);
    if (places == 0) {
        return 0;
    }
    struct chunk_part *parts = MEM_NEW_ARRAY(places, struct chunk_part);
    size_t count = 0;
    HASH_EACH (const struct place_list, list, self->place_lists) {
        for (size_t i = 0; i < list->count; i++) {
            const struct chunk_place *place = &list->places[i];
            if (place->file->is_chosen) {
                parts[count] = (struct chunk_part){"", list->stream, place->first, place->last};
                memcpy(parts[count++].file, place->file->name, CHUNKS_NAME_BYTES);
            }
        }
    }
    qsort(parts, count, sizeof(*parts), by_file);
    *ret_parts = parts;
    return count;
}

/* Returns NULL if the file was deleted, or newer files have the first records of all its parts. */
static struct chunk_file *find_file(const struct chunks *self, const struct chunk_part *parts,
                                    size_t count)
{
    for (size_t i = 0; i < count; i++) {
        const struct chunk_place *place = chunks_find(self, &parts[i].stream, parts[i].first);
        if (place != NULL && strcmp(place->file->name, parts[i].file) == 0) {
            return place->file;
        }
    }
    return NULL;
}

void chunks_evict(struct chunks *self, const struct chunk_part *parts, size_t count)
{
    struct chunk_file *file = find_file(self, parts, count);
    if (file == NULL || file->is_kept) {
        return;
    }
    int error = objects_cut(&self->objects, file->name, file->heads_bytes);
    if (error != 0) {
        log_warn("a chunk file cannot be made smaller", "file=%s error=%s", file->name,
                 err_reason(error));
        return;
    }
    places_note_evicted(file);
    chunk_index_evict(self->index, file->name);
    for (size_t i = 0; i < count; i++) {
        struct place_list *list = places_get(self, &parts[i].stream);
        if (list != NULL) {
            list->changes++;
        }
    }
}

void chunks_set_crowded(struct chunks *self, bool is_crowded)
{
    self->is_above = is_crowded;
}

/* --- files that are needed only for a few records --- */

static uint64_t bytes_from(const struct place_list *list, const struct chunk_place *place,
                           uint64_t from)
{
    uint64_t records = place->last - place->first + 1;
    uint64_t left = place->last + 1 > from ? place->last + 1 - from : 0;
    uint64_t trimmed =
        place == list->places ? min_u64(places_pinned(list), place->raw_bytes - 1) : 0;
    return min_u64(left < records ? places_share(place->raw_bytes, left, records)
                                  : place->raw_bytes,
                   place->raw_bytes - trimmed);
}

static void choose_file(struct chunk_file *file, uint64_t *bytes)
{
    if (!file->is_joined && !file->is_damaged && file->rest != 0 &&
        file->rest < file->baseline_bytes / 2 && *bytes + file->rest <= REST_BYTES &&
        !places_is_evicted(file)) {
        file->is_joined = true;
        file->baseline_bytes = file->rest;
        *bytes += file->rest;
    }
}

void chunks_find_rests(struct chunks *self, chunks_stored_fn *stored_below, chunks_rest_fn *visit,
                       void *ud)
{
    uint64_t bytes = 0;
    if (!self->is_above && self->removed <= self->bytes / REMOVED_PARTS) {
        return;
    }
    for (unsigned round = 0; round < 3; round++) {
        HASH_EACH (const struct place_list, list, self->place_lists) {
            uint64_t from = self->is_above && round != 0 ? stored_below(ud, &list->stream) : 0;
            for (size_t i = 0; i < list->count; i++) {
                const struct chunk_place *place = &list->places[i];
                struct chunk_file *file = place->file;
                if (round < 2) {
                    file->is_joined = false;
                    file->rest = round == 0 ? 0 : file->rest + bytes_from(list, place, from);
                    continue;
                }
                choose_file(file, &bytes);
                if (file->is_joined && from <= place->last) {
                    visit(ud, &list->stream,
                          &(struct chunk_rest){from > place->first ? from : place->first,
                                               place->last + 1, bytes_from(list, place, from)});
                }
            }
        }
    }
    self->removed = 0;
    self->is_above = false;
}
