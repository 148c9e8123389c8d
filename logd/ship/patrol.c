/* patrol: see the header. Owns what is known about each object. Must never call an object damaged
 * that the store only does not give now. */
#include "logd/ship/patrol.h"

#include "common/base/str.h"
#include "common/chunk/recent.h"
#include "logd/ship/requests.h"
#include "logd/stream/body.h"

enum { SOME_OBJECTS = 8, SOME_BYTES = 2 << 20 }; /* PATROL_SOME ends after so many intact ones */

struct known {
    struct list link;
    char name[CHUNK_OBJECT_NAME_BYTES];
    uint64_t bytes;  /* that this process has written; 0: it has not */
    uint64_t listed; /* number of the last patrol that has found it */
    uint64_t read;   /* ... and that has read it */
    bool is_damaged;
};

struct patrol {
    struct logd *logd;
    patrol_done_fn *done;
    void *ud;
    struct hash *names;  /* struct known */
    struct list objects; /* the same ones, in the order in which to read them */
    struct listing listing;
    uint64_t number;
    /* the patrol that is going on: */
    enum patrol_reach reach;
    struct patrol_result result;
    struct known *reading;
    uint64_t intact;
    uint64_t intact_bytes;
};

static struct known *find_or_add(struct patrol *self, struct span name)
{
    struct known *known = hash_get(self->names, name);
    if (known == NULL) {
        known = MEM_NEW(struct known);
        (void) str_copy(known->name, sizeof(known->name), name);   /* it fits */
        (void) hash_put(self->names, span_of(known->name), known); /* it was not there */
        list_init(&known->link);
        list_push_front(&self->objects, &known->link);
    }
    known->listed = self->number;
    return known;
}

static void forget(struct patrol *self, struct known *known)
{
    list_remove(&known->link);
    mem_free(hash_remove(self->names, span_of(known->name)));
}

static void note_read(struct patrol *self, struct known *known)
{
    known->read = self->number;
    list_move_back(&self->objects, &known->link);
}

/* The series of this process need no objects that others have written. */
static void note_lost(struct patrol *self, const struct known *known)
{
    self->result.has_lost = self->result.has_lost || (known->bytes != 0 && !known->is_damaged);
}

static void end(struct patrol *self, int error)
{
    self->result.error = error;
    self->done(self->ud, &self->result);
}

/* --- reading --- */

static void read_next(struct patrol *self);

static void on_object(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct patrol *self = ud;
    struct known *known = self->reading;
    int error = request_error(outcome, reply);
    struct span content = error == 0 ? reply->body.bytes : (struct span){0};
    bool is_whole = recent_is_whole(content) && (known->bytes == 0 || known->bytes == content.size);
    bool is_newer = known->bytes == 0 && recent_has_newer_format(content);
    if (is_whole || is_newer || store_has_refused(self->listing.store, error)) {
        known->is_damaged = known->is_damaged && !is_whole;
        self->intact++;
        self->intact_bytes += content.size;
    } else if (error == ERR_NOT_FOUND) {
        note_lost(self, known);
        forget(self, known);
    } else if (error == 0) {
        note_lost(self, known);
        known->is_damaged = true;
    } else {
        end(self, error);
        return;
    }
    read_next(self);
}

static void read_next(struct patrol *self)
{
    struct store *store = self->listing.store;
    struct known *next =
        list_is_empty(&self->objects) ? NULL : LIST_ENTRY(self->objects.next, struct known, link);
    bool has_some = self->intact >= SOME_OBJECTS || self->intact_bytes >= SOME_BYTES;
    if (next == NULL || next->read == self->number || (self->reach == PATROL_SOME && has_some)) {
        end(self, 0);
        return;
    }
    self->reading = next;
    note_read(self, next);
    if (!store_is_usable(store) || store_get(store, next->name, 0, 0, on_object, self) != 0) {
        end(self, ERR_AGAIN);
    }
}

/* --- listing --- */

static void on_name(void *ud, struct span name, uint64_t bytes)
{
    struct patrol *self = ud;
    struct uuid disk;
    uint64_t time_us = 0;
    if (!recent_parse_name(name, ".rgr", &disk, &time_us)) {
        return;
    }
    struct known *known = find_or_add(self, name);
    if (known->bytes != 0 && known->bytes != bytes && !known->is_damaged) {
        known->read = 0;
        list_remove(&known->link);
        list_push_front(&self->objects, &known->link);
    }
    if (uuid_equal(&disk, &self->logd->disk)) {
        self->result.own_bytes += bytes;
        self->result.oldest_us = min_u64(self->result.oldest_us, time_us);
    }
}

static void on_names(void *ud, int error)
{
    struct patrol *self = ud;
    struct list all;
    if (error != 0) {
        end(self, error);
        return;
    }
    list_take_all(&all, &self->objects);
    LIST_POP_EACH (struct known, known, &all, link) {
        list_push_back(&self->objects, &known->link);
        if (known->listed != self->number) {
            note_lost(self, known);
            forget(self, known);
        }
    }
    read_next(self);
}

void patrol_begin(struct patrol *self, enum patrol_reach reach)
{
    char own[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_folder(&self->logd->disk, own);
    own[0] = RECENT_FOLDER[0];
    self->number++;
    self->reach = reach;
    self->result = (struct patrol_result){.oldest_us = UINT64_MAX};
    self->intact = 0;
    self->intact_bytes = 0;
    listing_start(&self->listing, reach == PATROL_ALL ? RECENT_FOLDER : own);
}

/* --- the objects --- */

const char *patrol_next_damaged(const struct patrol *self, size_t *cursor)
{
    const struct known *known;
    do {
        known = hash_next(self->names, cursor);
    } while (known != NULL && !known->is_damaged);
    return known != NULL ? known->name : NULL;
}

bool patrol_is_own(const struct patrol *self, const char *name)
{
    const struct known *known = hash_get(self->names, span_of(name));
    return known != NULL && known->bytes != 0;
}

void patrol_note_written(struct patrol *self, const char *name, uint64_t bytes)
{
    struct known *known = find_or_add(self, span_of(name));
    known->bytes = bytes;
    known->is_damaged = false;
    note_read(self, known);
}

void patrol_note_deleted(struct patrol *self, const char *name)
{
    struct known *known = hash_get(self->names, span_of(name));
    if (known != NULL) {
        forget(self, known);
    }
}

static void patrol_on_end(void *ud)
{
    struct patrol *self = ud;
    hash_destroy_all(&self->names);
    listing_release(&self->listing);
}

struct patrol *patrol_new(struct logd *logd, struct store *store, patrol_done_fn *done, void *ud)
{
    struct patrol *self = OWNER_NEW(logd->owner, struct patrol);
    self->logd = logd;
    self->done = done;
    self->ud = ud;
    self->names = hash_new();
    list_init(&self->objects);
    self->listing =
        (struct listing){.store = store, .visit = on_name, .done = on_names, .ud = self};
    owner_on_end(logd->workers, patrol_on_end, self);
    return self;
}
