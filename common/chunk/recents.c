/* recents: see the header. Owns the temporary file, and the keys of the streams. Must never
 * continue a stream with records of another history. */
#include "common/chunk/recents.h"

#include <fcntl.h>
#include <stdlib.h>
#include <sys/mman.h>

#include <openssl/crypto.h>

#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/chunk/key.h"
#include "common/store/fs.h"
#include "common/wire/batch.h"
#include "common/wire/log.view.h"
#include "common/wire/packed_summary.h"

enum { NAMED_MAX = 100 }; /* objects in a message */

struct place { /* of a part in the file */
    uint64_t position;
    uint64_t size;
    uint64_t series;
    struct recent_state state;
};

struct parts { /* of one stream */
    struct uuid stream;
    struct place newest;
    struct buf places; /* an array: the parts that have records */
    struct buf all;    /* the same with those that have only a state */
    bool is_needed;    /* the head does not replace the newest one */
    bool is_older;     /* the head is newer than all */
    uint8_t key[CHUNK_KEY_BYTES];
};

struct recents {
    struct hash *streams; /* struct parts by ID */
    struct hash *names;   /* the objects that were read */
    struct hash *damaged; /* those of them that are read again, because they may be put back */
    struct hash *newer;   /* those of `damaged` that a newer release may have written */
    int fd;
    uint64_t size;
    struct buf problems;
    size_t problem_count;
    struct buf text;    /* the problems, and the damaged objects */
    struct buf stored;  /* a part, */
    struct buf content; /* and its RecentContent */
};

void recents_add_problem(struct recents *self, const char *name, const char *problem)
{
    if (++self->problem_count <= NAMED_MAX) {
        buf_printf(&self->problems, "\n  %s: %s", name, problem);
    }
}

const char *recents_problems(struct recents *self)
{
    const char *name;
    size_t count = self->problem_count;
    buf_set(&self->text, buf_span(&self->problems));
    for (size_t at = 0; count++ < NAMED_MAX && (name = hash_next(self->damaged, &at)) != NULL;) {
        buf_printf(&self->text, "\n  %s: %s", name,
                   hash_get(self->newer, span_of(name)) != NULL
                       ? "it is damaged, or comes from a newer release"
                       : "it is damaged");
    }
    return buf_text(&self->text);
}

bool recents_have_damage(const struct recents *self)
{
    return hash_count(self->damaged) != 0;
}

bool recents_have_newer_format(const struct recents *self)
{
    return hash_count(self->newer) != 0;
}

/* --- objects --- */

struct recents *recents_new(const char *folder)
{
    struct recents *self = MEM_NEW(struct recents);
    self->streams = hash_new();
    self->names = hash_new();
    self->damaged = hash_new();
    self->newer = hash_new();
    self->fd = open(folder, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);
    /* A container may have no folder that can be written. */
    self->fd = self->fd >= 0 ? self->fd : memfd_create("recent", MFD_CLOEXEC);
    return self;
}

bool recents_lack(const struct recents *self, struct span name)
{
    struct uuid disk;
    uint64_t time_us = 0;
    return recent_parse_name(name, ".rgr", &disk, &time_us) &&
           (hash_get(self->names, name) == NULL || hash_get(self->damaged, name) != NULL);
}

static void add_part(struct recents *self, const struct recent_part *part, uint64_t position)
{
    struct place place = {position, part->stored.size, part->series, part->state};
    struct parts *parts = hash_get(self->streams, uuid_span(&part->stream));
    if (parts == NULL) {
        parts = MEM_NEW(struct parts);
        *parts = (struct parts){.stream = part->stream, .newest = place};
        (void) hash_put(self->streams, uuid_span(&parts->stream), parts); /* it was not there */
    }
    if (recent_is_newer(&place.state, &parts->newest.state)) {
        parts->newest = place;
    }
    buf_append(&parts->all, span_make(&place, sizeof(place)));
    if (place.state.first != place.state.end) {
        buf_append(&parts->places, span_make(&place, sizeof(place)));
    }
}

int recents_add(struct recents *self, const char *name, struct span object)
{
    struct recent_reader reader = {.rest = object};
    struct recent_part part;
    struct iovec all = {(void *) (uintptr_t) object.data, object.size}; /* only read */
    char *known = hash_get(self->names, span_of(name));
    if (known != NULL && !recent_is_whole(object)) {
        return 0; /* its intact parts are in the file */
    }
    int error = object.size != 0 ? fs_pwritev_all(NULL, self->fd, &all, 1, self->size) : 0;
    if (error != 0) {
        return error;
    }
    if (known == NULL) {
        known = mem_strdup(name);
        (void) hash_put(self->names, span_of(known), known); /* it was not there */
    }
    while (recent_next(&reader, &part)) {
        add_part(self, &part, self->size + (uint64_t) (part.stored.data - object.data));
    }
    if (reader.is_damaged) {
        (void) hash_put(self->damaged, span_of(known), known); /* it was not there */
    } else {
        (void) hash_remove(self->damaged, span_of(known)); /* `names` owns it */
    }
    if (reader.is_damaged && recent_has_newer_format(object)) {
        (void) hash_put(self->newer, span_of(known), known); /* it was not there */
    } else {
        (void) hash_remove(self->newer, span_of(known)); /* `names` owns it */
    }
    self->size += object.size;
    return 0;
}

void recents_destroy(struct recents **self)
{
    if (*self == NULL) {
        return;
    }
    HASH_EACH (struct parts, parts, (*self)->streams) {
        OPENSSL_cleanse(parts->key, sizeof(parts->key));
        buf_release(&parts->places);
        buf_release(&parts->all);
        mem_free(parts);
    }
    fs_close((*self)->fd);
    hash_destroy(&(*self)->streams);
    hash_destroy_all(&(*self)->names);
    hash_destroy(&(*self)->damaged);
    hash_destroy(&(*self)->newer);
    buf_release(&(*self)->problems);
    buf_release(&(*self)->text);
    buf_release(&(*self)->stored);
    buf_release(&(*self)->content);
    MEM_FREE(*self);
}

/* --- the state of a stream --- */

/* Decrypt a part into self->content. */
static bool open_part(struct recents *self, const struct parts *parts, const struct place *place)
{
    struct recent_part part;
    buf_reset(&self->stored);
    uint8_t *bytes = buf_reserve(&self->stored, place->size);
    int error = fs_pread_all(NULL, self->fd, bytes, place->size, place->position);
    error = error == 0 ? recent_part_read(span_make(bytes, place->size), &part) : error;
    error = error == 0 ? recent_open(&part, parts->key, &self->content) : error;
    if (error != 0) {
        const char *id = UUID_TEXT(&parts->stream);
        recents_add_problem(self, id, "the key of this stream does not open its recent changes");
    }
    return error == 0;
}

static struct span open_state(const struct recents *self)
{
    struct recent_content_view content = recent_content_view(buf_span(&self->content));
    return content.has_new_state ? content.new_state : content.state; /* formats 4 to 6 */
}

/* By series, then by offset. */
static int compare_places(const void *a, const void *b)
{
    const struct place *left = a;
    const struct place *right = b;
    if (left->series != right->series) {
        return left->series < right->series ? -1 : 1;
    }
    return left->state.first < right->state.first ? -1 : left->state.first > right->state.first;
}

const struct recent_state *recents_newest(const struct recents *self, const struct uuid *id)
{
    const struct parts *parts = hash_get(self->streams, uuid_span(id));
    return parts != NULL ? &parts->newest.state : NULL;
}

bool recents_take_state(struct recents *self, const struct uuid *id, struct span masters,
                        struct span head, struct buf *state)
{
    struct recent_state of_head;
    struct uuid key_id;
    struct span stream = state_content_view(buf_span(state)).stream;
    struct span config = stream_state_view(stream).config;
    struct parts *parts = hash_get(self->streams, uuid_span(id));
    if (parts == NULL || recent_state_read(buf_span(state), &of_head) != 0 ||
        uuid_from_bytes(stream_head_view(head).key_id, &key_id) != 0 ||
        chunk_key_unwrap(masters, &key_id, stream_head_view(head).wrapped, parts->key) != 0) {
        return false;
    }
    if (!span_equal(entry_config_view(config).stream_id, uuid_span(id))) {
        of_head = (struct recent_state){0}; /* of a relative: each part is newer */
    }
    parts->is_needed = !recent_is_replaced(&parts->newest.state, &of_head);
    parts->is_older = !recent_is_newer(&parts->newest.state, &of_head);
    if (!parts->is_older && open_part(self, parts, &parts->newest)) {
        buf_set(state, open_state(self));
    }
    return !parts->is_older && parts->newest.state.saved_us < of_head.saved_us;
}

void recents_offer(struct recents *self, const struct uuid *id, struct saved_set *set)
{
    const struct parts *parts = hash_get(self->streams, uuid_span(id));
    const struct place *best = NULL;
    for (size_t at = 0; parts != NULL && at <= parts->places.size; at += sizeof(*best)) {
        const struct place *place =
            at < parts->places.size ? (const void *) (parts->places.data + at) : &parts->newest;
        if (place->state.repairs == set->repairs && place->state.end <= set->end &&
            (best == NULL || recent_is_newer(&place->state, &best->state))) {
            best = place;
        }
    }
    if (best != NULL && open_part(self, parts, best)) {
        (void) saved_set_offer(set, open_state(self)); /* a head may still be newer */
    }
}

static int compare_entries(const void *a, const void *b)
{
    uint64_t left = ((const struct place *) a)->state.applied_index;
    uint64_t right = ((const struct place *) b)->state.applied_index;
    return (left < right) - (left > right);
}

void recents_look_back(struct recents *self, const struct uuid *id, recents_state_fn *visit,
                       void *ud)
{
    struct parts *parts = hash_get(self->streams, uuid_span(id));
    if (parts == NULL) {
        return;
    }
    struct place *places = (struct place *) (void *) parts->all.data;
    size_t count = parts->all.size / sizeof(*places);
    qsort(places, count, sizeof(*places), compare_entries);
    for (size_t i = 0; i < count; i++) {
        if (recent_is_same_history(&places[i].state, &parts->newest.state) &&
            open_part(self, parts, &places[i]) && visit(ud, open_state(self))) {
            parts->is_needed = true;
            return;
        }
    }
}

/* --- its records --- */

static const struct parts *find_needed(const struct recents *self, const struct uuid *lost)
{
    const struct parts *parts = hash_get(self->streams, uuid_span(lost));
    return parts != NULL && parts->is_needed ? parts : NULL;
}

uint64_t recents_end(const struct recents *self, const struct uuid *lost)
{
    const struct parts *parts = find_needed(self, lost);
    return parts != NULL ? parts->newest.state.end : 0;
}

uint64_t recents_next(const struct recents *self, const struct uuid *lost, uint64_t offset)
{
    const struct parts *parts = find_needed(self, lost);
    uint64_t next = UINT64_MAX;
    for (size_t i = 0; parts != NULL && i < parts->places.size / sizeof(struct place); i++) {
        const struct place *place = (const struct place *) (const void *) parts->places.data + i;
        if (place->series == parts->newest.series && place->state.first > offset &&
            place->state.first < next) {
            next = place->state.first;
        }
    }
    return next;
}

/* The parts of one series. */
struct series {
    const struct place *places;
    size_t count;
    uint64_t end; /* they have all wanted records before this offset */
};

/* The series of the newest part has everything, unless the store has lost an object. Then an
 * earlier one may have more. */
static struct series choose_series(const struct parts *parts, uint64_t from)
{
    const struct place *places = (const struct place *) (const void *) parts->places.data;
    const struct recent_state *newest = &parts->newest.state;
    size_t count = parts->places.size / sizeof(struct place);
    struct series best = {.end = from};
    for (size_t i = 0; i < count;) {
        struct series series = {&places[i], 0, from};
        for (; i < count && places[i].series == series.places->series; i++) {
            const struct recent_state *state = &places[i].state;
            bool is_same_history = recent_is_same_history(state, newest) &&
                                   state->end <= newest->end &&
                                   state->applied_index <= newest->applied_index;
            if (is_same_history && state->first <= series.end && state->end > series.end) {
                series.end = state->end;
            }
            series.count++;
        }
        if (series.end > best.end ||
            (series.end == best.end && series.places->series == parts->newest.series)) {
            best = series;
        }
    }
    return best;
}

/* Check the form of a batch, and count its records. */
static bool count_records(struct chunk_batch *batch)
{
    struct packed_summary summary;
    if (batch_is_packed(batch->batch)) {
        return packed_read(batch->batch, &summary) && summary.count == batch->count;
    }
    return batch->batch.size == 0 ||
           batch_slice(batch->batch, 0, UINT32_MAX, UINT64_MAX, &batch->batch, &batch->count) == 0;
}

/* Visit the records of the open part from walk->next on. Returns false if the walk ends here. */
static bool walk_part(const struct recents *self, const struct place *place,
                      struct recents_walk *walk)
{
    struct chunk_batch batch = {.base = place->state.first};
    struct view_list rest = recent_content_view(buf_span(&self->content)).batches;
    LOCAL_BUF(plain);
    while (recent_batch_next(&rest, &batch)) {
        struct chunk_batch new = batch;
        if (walk->next >= batch.base + batch.count) {
            continue;
        }
        /* After a data directory was set back, the stream's objects have later records than the
         * parts from before. These do not continue them. */
        new.ts_us = batch.batch.size != 0 ? batch.ts_us : walk->ts_us;
        if (new.ts_us < walk->ts_us || batch.base > walk->next ||
            chunk_batch_cut_any(&new, walk->next, UINT64_MAX, &plain) != 0 ||
            !count_records(&new) || !walk->visit(walk->ud, &new)) {
            return false;
        }
        walk->next += new.count;
        walk->ts_us = new.ts_us;
    }
    return true;
}

void recents_walk(struct recents *self, const struct uuid *id, struct recents_walk *walk)
{
    const struct parts *parts = find_needed(self, id);
    if (parts == NULL || parts->places.size == 0) {
        return;
    }
    qsort(parts->places.data, parts->places.size / sizeof(struct place), sizeof(struct place),
          compare_places);
    struct series series = choose_series(parts, walk->next);
    for (size_t i = 0; i < series.count; i++) {
        const struct place *place = &series.places[i];
        if (place->state.first <= walk->next && place->state.end > walk->next &&
            place->state.end <= series.end &&
            (!open_part(self, parts, place) || !walk_part(self, place, walk))) {
            return;
        }
    }
}
