/* places: owns the list of chunks of each stream; their first and last offsets both rise. Must
 * never delete a file with a chunk that is in a list. */
#include <sys/stat.h>

#include "common/base/invariant.h"
#include "common/base/search.h"
#include "common/run/turns.h"
#include "logd/chunk/private.h"

/* A place keeps at least 7/8 of what waste.c has measured. So a file of which 4/7 seem kept is at
 * most half waste. */
enum { KEPT_SEVENTHS = 4 };

/* Deleting takes time for each file, and for each of its bytes in the system's cache. */
enum { FILE_WORK = 128 << 10, WORK_AT_ONCE = 8 << 20 };

uint64_t places_share(uint64_t bytes, uint64_t part, uint64_t whole)
{
    return whole != 0 ? (uint64_t) ((double) bytes * (double) part / (double) whole) : 0;
}

void places_forget_file(struct chunks *self, struct chunk_file *file, bool is_deleted)
{
    leftovers_leave_file(file, is_deleted);
    stale_unmark(file);
    self->has_strays |= !is_deleted;
    self->files--;
    mem_free(file);
}

bool places_delete_file(void *chunks)
{
    struct chunks *self = chunks;
    if (list_is_empty(&self->unneeded)) {
        self->deleted_work = 0;
        return false;
    }
    struct chunk_file *file = LIST_ENTRY(self->unneeded.next, struct chunk_file, of_unneeded);
    TURN_JOB("deleting chunk files");
    list_remove(&file->of_unneeded);
    int error = file->is_damaged ? 0 : objects_delete(&self->objects, file->name);
    if (error != 0) { /* the next start tries again */
        log_warn("a chunk file cannot be deleted", "file=%s error=%s", file->name,
                 err_reason(error));
    }
    chunk_index_remove(self->index, file->name);
    self->has_deleted = true;
    places_forget_file(self, file, error == 0 && !file->is_damaged);
    return true;
}

void places_leave_file(struct chunks *self, struct chunk_file *file)
{
    if (--file->places != 0) {
        return;
    }
    self->bytes -= file->bytes;
    list_push_back(&self->unneeded, &file->of_unneeded);
    if (self->chores != NULL) {
        self->deleted_work += FILE_WORK + file->bytes;
        chore_start(self->chores, &self->deleting);
    }
    if (self->deleted_work <= WORK_AT_ONCE) {
        (void) places_delete_file(self); /* there is one */
    }
}

void places_note_evicted(struct chunk_file *file)
{
    file->chunks->bytes -= file->bytes - file->heads_bytes;
    file->bytes = file->heads_bytes;
    file->is_evicted = true;
    stale_unmark(file);
}

bool places_is_evicted(struct chunk_file *file)
{
    struct stat status;
    if (!file->is_evicted && !file->is_checked && !file->is_damaged &&
        fstatat(file->chunks->objects.dir_fd, file->name, &status, 0) == 0) {
        file->is_checked = true;
        if ((uint64_t) status.st_size == file->heads_bytes) {
            places_note_evicted(file);
            chunk_index_evict(file->chunks->index, file->name);
        }
    }
    return file->is_evicted;
}

uint64_t places_kept(const struct chunk_place *place)
{
    return place->raw_bytes - place->waste.bytes;
}

bool places_is_wasteful(const struct chunk_file *file)
{
    return file->had_waste && !file->is_evicted &&
           file->kept * 7 < file->baseline_bytes * KEPT_SEVENTHS;
}

void places_set_kept(struct chunk_file *file, uint64_t before, uint64_t after)
{
    INVARIANT(before <= file->kept);
    file->kept = file->kept - before + after;
    file->chunks->has_waste = file->chunks->has_waste || places_is_wasteful(file);
}

void places_free(struct place_list *self)
{
    mem_free(self->places - self->unused);
    mem_free(self);
}

uint64_t places_pinned(const struct place_list *self)
{
    return self->removed > self->bytes - self->bytes / 4 ? self->removed : 0;
}

size_t places_find(const struct place_list *self, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->places[at].last < offset);
    return at;
}

/* Leave room for an eighth more places, and for no others. */
static void places_fit(struct place_list *self)
{
    if (self->unused != 0) {
        self->places =
            memmove(self->places - self->unused, self->places, self->count * sizeof(*self->places));
        self->unused = 0;
    }
    self->capacity = self->count + self->count / 8 + 1;
    self->places = mem_resize(self->places, self->capacity, sizeof(*self->places));
}

void places_remove(struct chunks *chunks, struct place_list *self, size_t from, size_t to)
{
    for (size_t i = from; i < to; i++) {
        self->bytes -= self->places[i].raw_bytes;
        self->offsets -= self->places[i].last - self->places[i].first + 1;
        chunks->removed += self->places[i].raw_bytes;
        places_set_kept(self->places[i].file, places_kept(&self->places[i]), 0);
        leftovers_add(&self->stream, &self->places[i]);
        places_leave_file(chunks, self->places[i].file);
    }
    if (to == from) {
        return;
    }
    if (from == 0) { /* retention must not move a million places each time */
        self->places += to;
        self->unused += to;
        self->capacity -= to;
    } else {
        memmove(&self->places[from], &self->places[to], (self->count - to) * sizeof(*self->places));
    }
    self->count -= to - from;
    self->changes += to - from;
    if (self->count < (self->unused + self->capacity) / 2) {
        places_fit(self);
    }
}

static void places_insert(struct place_list *self, size_t at, struct chunk_place place)
{
    if (self->count == self->capacity) {
        places_fit(self);
    }
    memmove(&self->places[at + 1], &self->places[at], (self->count - at) * sizeof(*self->places));
    self->places[at] = place;
    self->count++;
    self->changes++;
    self->offsets += place.last - place.first + 1;
    self->bytes += place.raw_bytes;
    place.file->places++;
    places_set_kept(place.file, 0, places_kept(&place));
}

/* Keep only these records of a place. */
static void places_narrow(struct place_list *self, size_t at, uint64_t first, uint64_t last)
{
    struct chunk_place *place = &self->places[at];
    uint64_t raw_bytes = max_u64(
        1, places_share(place->raw_bytes, last - first + 1, place->last - place->first + 1));
    self->bytes -= place->raw_bytes - raw_bytes;
    self->offsets -= (place->last - place->first) - (last - first);
    places_set_kept(place->file, places_kept(place), raw_bytes);
    place->raw_bytes = raw_bytes;
    place->first = first;
    place->last = last;
    place->waste = (struct chunk_waste){0};
}

void places_add(struct chunks *chunks, struct place_list *self, const struct chunk_place *place)
{
    size_t from = places_find(self, place->first);
    if (from < self->count && self->places[from].first < place->first) {
        struct chunk_place *older = &self->places[from];
        if (older->last > place->last) {
            places_insert(self, from + 1, *older);
            places_narrow(self, from + 1, place->last + 1, self->places[from + 1].last);
            older = &self->places[from];
        } else {
            leftovers_add(&self->stream, older);
        }
        places_narrow(self, from, older->first, place->first - 1);
        if (!place->has_blanks) {
            older->last_ts_us = min_u64(older->last_ts_us, place->last_ts_us);
        }
        from++;
    }
    size_t to = from;
    while (to < self->count && self->places[to].last <= place->last) {
        to++;
    }
    place->file->places++; /* in case the older place is in the same file */
    places_remove(chunks, self, from, to);
    place->file->places--;
    if (from < self->count && self->places[from].first <= place->last) {
        places_narrow(self, from, place->last + 1, self->places[from].last);
    }
    places_insert(self, from, *place);
    self->measured = 0;
    for (size_t at = from != 0 ? from : 1; at < self->count; at++) {
        uint64_t before = self->places[at - 1].last_ts_us; /* times must rise for the search */
        if (at > from && self->places[at].last_ts_us >= before) {
            break;
        }
        self->places[at].last_ts_us = max_u64(self->places[at].last_ts_us, before);
    }
}

struct place_list *places_of(struct chunks *self, const struct uuid *stream)
{
    struct place_list *list = hash_get(self->place_lists, uuid_span(stream));
    if (list == NULL) {
        list = MEM_NEW(struct place_list);
        list->stream = *stream;
        (void) hash_put(self->place_lists, uuid_span(&list->stream), list);
    }
    return list;
}

struct place_list *places_get(const struct chunks *self, const struct uuid *stream)
{
    return hash_get(self->place_lists, uuid_span(stream));
}
