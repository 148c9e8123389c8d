/* waste: see the header. Owns `waste` of each place. Must never choose records again that were just
 * stored again, unless more was removed. */
#include "logd/chunk/waste.h"

#include "common/wire/batch.h"
#include "logd/chunk/private.h"

enum {
    ERROR_PARTS = 8,            /* a place keeps at least 7/8 of what was measured */
    BLANKS_BYTES_MAX = 4 << 10, /* a larger place has more than blanks */
    FULL_DISK_PARTS = 8,        /* on a full disk, it is worth a copy to free 1/8 of a file */
    REST_BYTES = 8 << 20,
    READ_BYTES_MIN = 4 << 10, /* what reading a block costs at least */
};

/* --- measuring --- */

/* How many offsets of the place need no bytes? */
static uint64_t count_removed(const struct waste_stream *stream, const struct chunk_place *place)
{
    uint64_t first = min_u64(max_u64(place->first, stream->first_offset), place->last + 1);
    return first - place->first +
           offset_set_count(stream->removed, first, min_u64(place->last + 1, stream->below));
}

static void measure_batch(const struct waste_stream *stream, struct chunk_batch batch,
                          struct chunk_waste *waste)
{
    struct span key;
    size_t before = batch.batch.size;
    for (uint64_t offset = batch.base; batch_next_key(&batch.batch, &key) == 1; offset++) {
        size_t size = before - batch.batch.size;
        before = batch.batch.size;
        waste->read += size;
        if (offset < stream->first_offset ||
            (offset < stream->below && offset_set_has(stream->removed, offset))) {
            waste->found += size;
        } else {
            waste->largest = max_u64(waste->largest, size);
        }
    }
}

/* Returns how much was read. What cannot be read counts as kept. */
static uint64_t measure_block(const struct chunks *self, const struct waste_stream *stream,
                              struct chunk_place *place)
{
    LOCAL_BUF(content);
    struct chunk_waste *waste = &place->waste;
    struct chunk_block block = {0};
    struct chunk_records records;
    struct chunk_batch batch;
    int error = chunks_read_block(self, place, waste->next, &block, &content, &records);
    while (error == 0 && chunk_batch_next(&records, &batch) == 1 &&
           chunk_batch_cut(&batch, place->first, place->last + 1) == 0) {
        measure_batch(stream, batch, waste);
    }
    if (error != 0) {
        waste->read += block.raw_bytes;
        waste->largest = place->raw_bytes; /* so it is tried again after the next removal */
    }
    uint64_t end = block.first + block.records;
    waste->next = end > waste->next && end <= place->last ? end : 0;
    if (waste->next == 0) {
        waste->bytes = places_share(place->raw_bytes, waste->found, waste->read);
    }
    return max_u64(max_u64(block.raw_bytes, content.size), READ_BYTES_MIN);
}

/* Damaged records stay in their file, so there is no use in storing such a place again. */
static bool is_stuck(const struct waste_stream *stream, const struct chunk_place *place)
{
    struct range range;
    uint64_t offset = max_u64(place->first, stream->first_offset);
    while (stream->corrupt != NULL && ranges_find(stream->corrupt, offset, &range)) {
        offset = range.last + 1;
    }
    return offset > place->last || place->file->is_evicted || place->file->is_damaged;
}

/* Decide whether the place is to be read. Returns false if that was postponed. */
static bool begin_place(const struct waste_stream *stream, struct chunk_place *place,
                        bool is_thorough)
{
    struct chunk_waste *waste = &place->waste;
    uint64_t offsets = place->last - place->first + 1;
    uint64_t removed = count_removed(stream, place);
    if (removed == waste->removed) {
        return true;
    }
    if (removed == offsets && place->raw_bytes > BLANKS_BYTES_MAX) {
        *waste = (struct chunk_waste){.removed = removed, .bytes = place->raw_bytes};
        return true;
    }
    uint64_t new = removed - waste->removed;
    if (waste->largest != 0 && removed > waste->removed && removed != offsets) {
        if (new <= (waste->read - waste->found) / ERROR_PARTS / waste->largest) {
            return true;
        }
        if (new <= (offsets - waste->removed) / ERROR_PARTS && !is_thorough) {
            return false;
        }
    }
    *waste = (struct chunk_waste){.removed = removed, .bytes = waste->bytes, .next = place->first};
    return true;
}

/* The next place after this one that has removed records. */
static size_t next_place(const struct place_list *list, const struct waste_stream *stream,
                         size_t at)
{
    struct range run;
    return offset_set_find_from(stream->removed, list->places[at].last + 1, &run)
               ? places_find(list, run.first)
               : list->count;
}

bool waste_measure(struct chunks *self, const struct waste_stream *stream, uint64_t bytes_max,
                   struct waste_walk *walk)
{
    struct place_list *list = places_get(self, stream->id);
    /* It rises with each removal and each upload. */
    uint64_t progress = stream->removed->total + 2 * stream->first_offset + stream->below;
    if (list == NULL || (walk->offset == 0 && list->measured == progress)) {
        return true;
    }
    list->measured = walk->offset == 0 ? progress : list->measured;
    for (size_t at = places_find(list, walk->offset); at < list->count;
         at = next_place(list, stream, at)) {
        struct chunk_place *place = &list->places[at];
        uint64_t kept = places_kept(place);
        if (is_stuck(stream, place)) {
            place->waste = (struct chunk_waste){0};
        } else if (place->waste.next == 0 && !begin_place(stream, place, walk->is_thorough)) {
            walk->has_postponed = true;
            list->measured = 0;
        }
        while (place->waste.next != 0 && walk->bytes < bytes_max) {
            walk->bytes += measure_block(self, stream, place);
        }
        place->file->had_waste = place->file->had_waste || place->waste.bytes != 0;
        places_set_kept(place->file, kept, places_kept(place));
        if (place->waste.next != 0) {
            walk->offset = place->first;
            return false;
        }
    }
    return true;
}

/* --- choosing --- */

/* A full disk may have nothing else to free. Here, places that were trimmed away count, too. */
static bool helps_full_disk(struct chunk_file *file)
{
    return file->kept < file->baseline_bytes - file->baseline_bytes / FULL_DISK_PARTS &&
           !file->is_damaged && !places_is_evicted(file);
}

enum aim { AIM_HALF, AIM_FULL_DISK, AIM_STALE };

static bool is_worth_it(const struct chunk_place *place, enum aim aim)
{
    struct chunk_file *file = place->file;
    if (aim == AIM_STALE) {
        return file->is_stale && !file->is_tried;
    }
    return aim == AIM_FULL_DISK ? helps_full_disk(file)
                                : place->waste.bytes != 0 && places_is_wasteful(file);
}

/* Returns true if a file did not fit. */
static bool choose_files(const struct chunks *self, uint64_t room, enum aim aim)
{
    uint64_t left = WASTE_KEPT_BYTES;
    bool has_more = false;
    for (unsigned round = 0; round < 2; round++) {
        HASH_EACH (const struct place_list, list, self->place_lists) {
            for (size_t i = 0; i < list->count; i++) {
                const struct chunk_place *place = &list->places[i];
                struct chunk_file *file = place->file;
                if (round == 0) {
                    file->is_joined = false;
                } else if (!file->is_joined && is_worth_it(place, aim)) {
                    uint64_t stored = places_share(file->bytes, file->kept, file->all_raw_bytes);
                    bool is_alone = aim == AIM_STALE && left == WASTE_KEPT_BYTES;
                    file->is_joined = (file->kept <= left || is_alone) && stored <= room;
                    file->is_tried |= aim == AIM_STALE && file->is_joined;
                    left -= file->is_joined ? min_u64(left, file->kept) : 0;
                    room -= file->is_joined ? stored : 0;
                    has_more = has_more || !file->is_joined;
                }
            }
        }
    }
    return has_more;
}

/* Pass a row of places in chosen files, or else one place. Returns whether it was such a row. */
static bool take_row(const struct place_list *list, size_t *at, struct chunk_rest *ret_rest)
{
    struct chunk_rest rest = {list->places[*at].first, list->places[*at].first, 0};
    for (; *at < list->count && rest.bytes < REST_BYTES; (*at)++) {
        const struct chunk_place *place = &list->places[*at];
        if (place->first != rest.end || !place->file->is_joined) {
            break;
        }
        rest.bytes += places_kept(place);
        rest.end = place->last + 1;
    }
    *at += rest.end == rest.first;
    *ret_rest = rest;
    return rest.end != rest.first;
}

/* Returns whether any file was chosen. */
static bool visit_chosen(const struct chunks *self, chunks_rest_fn *visit, void *ud)
{
    struct chunk_rest rest;
    bool has_any = false;
    HASH_EACH (const struct place_list, list, self->place_lists) {
        for (size_t at = 0; at < list->count;) {
            if (take_row(list, &at, &rest)) {
                has_any = true;
                visit(ud, &list->stream, &rest);
            }
        }
    }
    return has_any;
}

bool waste_find(struct chunks *self, uint64_t room, bool is_full, chunks_rest_fn *visit, void *ud)
{
    if (!self->has_waste && !is_full) {
        return false;
    }
    bool has_more = choose_files(self, room, is_full ? AIM_FULL_DISK : AIM_HALF);
    self->has_waste = visit_chosen(self, visit, ud) || has_more; /* the caller may fail */
    return has_more;
}

void waste_find_stale(struct chunks *self, uint64_t room, chunks_rest_fn *visit, void *ud)
{
    (void) choose_files(self, room, AIM_STALE); /* the next call finds the others */
    (void) visit_chosen(self, visit, ud);
}
