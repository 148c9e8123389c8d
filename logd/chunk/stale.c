/* stale: see the header. Owns the marks. If in doubt, it must mark a file. */
#include "logd/chunk/stale.h"

#include "logd/chunk/private.h"

void stale_mark(struct chunk_file *file)
{
    if (!file->is_stale && !places_is_evicted(file)) {
        file->is_stale = true;
        file->chunks->stale_files++;
    }
}

void stale_unmark(struct chunk_file *file)
{
    file->chunks->stale_files -= file->is_stale;
    file->is_stale = false;
}

/* The sum is that of the whole chunk. So it also shows records outside of the place. */
static bool has_removed(const struct stale_stream *stream, const struct chunk_place *place)
{
    uint64_t end = place->last + 1;
    uint64_t first = min_u64(max_u64(place->first, stream->first_offset), end);
    return place->sum.is_encoded ||
           place->sum.records != end - first - offset_set_count(stream->removed, first, end);
}

void stale_mark_stream(struct chunks *self, const struct stale_stream *stream)
{
    const struct place_list *list = places_get(self, stream->id);
    for (size_t i = 0; list != NULL && i < list->count && list->places[i].first < stream->end;
         i++) {
        if (has_removed(stream, &list->places[i])) {
            stale_mark(list->places[i].file);
        }
    }
}

void stale_retry(struct chunks *self)
{
    HASH_EACH (const struct place_list, list, self->place_lists) {
        for (size_t i = 0; i < list->count; i++) {
            list->places[i].file->is_tried = false;
        }
    }
}

size_t stale_count(const struct chunks *self)
{
    return self->stale_files;
}

int stale_finish(struct chunks *self)
{
    return self->has_strays ? ERR_CORRUPT : fs_sync_dir(self->objects.ops, self->objects.dir_fd);
}
