/* proof: see the header. Looks for the objects of one stream after the other. */
#include "logd/ship/proof.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/chunk/object.h"
#include "common/run/log.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"
#include "logd/stream/trim.h"

enum { LIST_MAX = 1000, MISSING_PAUSE_MS = 600000 };

struct proof {
    struct logd *logd;
    struct store *store;
    uint64_t store_number; /* rises when the object store changes */
    struct hash64 *proven; /* streams */
    bool is_busy;
    /* what it looks for: */
    uint64_t log_group;
    uint64_t for_number;
    uint64_t offset; /* the store has the records before it */
    uint64_t end;
    struct shipped_mark mark;
    uint64_t mark_end; /* where the next mark begins, or `end` */
    char after[CHUNK_OBJECT_NAME_BYTES];
};

static void on_listed(void *ud, enum bus_outcome outcome, const struct bus_message *reply);

static void list(struct proof *self)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_folder(&self->mark.stream, folder);
    self->is_busy = store_list(self->store, folder, self->after, LIST_MAX, on_listed, self) == 0;
}

/* Look for the object with the next record. */
static void look(struct proof *self, struct stream *stream)
{
    const struct shipped *shipped = &stream->shipped;
    struct range lacks = shipped_lacks(shipped, self->offset);
    self->offset = lacks.first == self->offset ? lacks.last + 1 : self->offset; /* lost records */
    const struct shipped_mark *mark = shipped_find(shipped, self->offset);
    if (self->offset >= self->end) {
        (void) hash64_put(self->proven, stream->log_group, stream);
    } else if (mark != NULL) {
        bool is_last = mark == &shipped->marks[shipped->count - 1];
        self->mark = *mark;
        self->mark_end = is_last || mark[1].from > self->end ? self->end : mark[1].from;
        chunk_object_before(&mark->stream, self->offset, self->after);
        list(self);
    }
}

/* Records that this disk does not have either were lost before. */
static uint64_t skip_lost(const struct proof *self, const struct stream *stream)
{
    const struct chunk_place *place = chunks_find(self->logd->chunks, &stream->id, self->offset);
    return place != NULL && place->first > self->offset ? place->first : self->offset;
}

enum found { FOUND, MISSING, NOT_YET };

/* Go on to the end of the objects that follow each other. Those with other marks are useless. */
static enum found find(struct proof *self, const struct stream *stream, struct span names)
{
    struct pb_field field;
    bool has_more = false;
    while (self->offset < self->mark_end && pb_next(&names, &field) == 1) {
        struct chunk_object object;
        struct span name = pb_find_bytes(field.bytes, TIER_OBJECT__NAME);
        has_more = field.number == TIER_LIST_OK__MORE ? field.value != 0 : has_more;
        if (field.number != TIER_LIST_OK__OBJECTS || field.type != PB_BYTES ||
            str_copy(self->after, sizeof(self->after), name) != 0 ||
            chunk_object_parse(name, &object) != 0 || object.mark != self->mark.mark) {
            continue;
        }
        self->offset = object.first > self->offset ? skip_lost(self, stream) : self->offset;
        if (object.first > self->offset) {
            return MISSING;
        }
        self->offset = object.last >= self->offset ? object.last + 1 : self->offset;
    }
    return self->offset >= self->mark_end ? FOUND : has_more ? NOT_YET : MISSING;
}

static void on_listed(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct proof *self = ud;
    struct stream *stream = streams_find(self->logd, self->log_group);
    self->is_busy = false;
    if (outcome != BUS_OK || reply->status != 0 || stream == NULL ||
        self->for_number != self->store_number) {
        return;
    }
    enum found found = find(self, stream, reply->meta);
    if (found == NOT_YET) {
        list(self);
    } else if (found == MISSING && self->offset >= stream->first_offset) {
        log_error("the object store does not have the records that were uploaded",
                  "log_group=%" PRIu64 " offset=%" PRIu64
                  " action=\"the stream's files stay on this disk\"",
                  self->log_group, self->offset);
        stream->ship.check_after_ms = loop_now_ms(self->logd->loop) + MISSING_PAUSE_MS;
    } else if (found == FOUND) {
        self->offset = self->mark_end;
        look(self, stream);
    }
}

uint64_t proof_stored_below(void *ud, const struct uuid *id)
{
    struct proof *self = ud;
    uint64_t below = trim_stored_below(self->logd, id);
    struct stream *stream = hash_get(self->logd->stream_ids, uuid_span(id));
    if (below == 0 || stream == NULL || hash64_get(self->proven, stream->log_group) != NULL) {
        return below;
    }
    if (!self->is_busy && stream->shipped.end > stream->first_offset &&
        loop_now_ms(self->logd->loop) >= stream->ship.check_after_ms) {
        self->log_group = stream->log_group;
        self->for_number = self->store_number;
        self->offset = stream->first_offset;
        self->end = stream->shipped.end;
        look(self, stream);
    }
    return 0;
}

/* Records that the store lacked may be there now. */
static void forget_missing(struct stream *stream)
{
    struct range lacks = {.last = 0};
    while (stream->corrupt != NULL && lacks.last < stream->shipped.end) {
        uint64_t from = lacks.last + 1;
        lacks = shipped_lacks(&stream->shipped, from);
        if (from < lacks.first) {
            (void) ranges_clear_range(stream->corrupt, from, lacks.first - 1);
        }
    }
}

void proof_forget(struct proof *self)
{
    size_t cursor = 0;
    struct stream *stream;
    self->store_number++;
    hash64_destroy(&self->proven);
    self->proven = hash64_new();
    while ((stream = hash64_next(self->logd->streams, &cursor)) != NULL) {
        forget_missing(stream);
    }
}

struct proof *proof_new(struct logd *logd, struct store *store)
{
    struct proof *self = MEM_NEW(struct proof);
    self->logd = logd;
    self->store = store;
    self->proven = hash64_new();
    return self;
}

void proof_destroy(struct proof **self)
{
    if (*self != NULL) {
        hash64_destroy(&(*self)->proven);
        MEM_FREE(*self);
    }
}
