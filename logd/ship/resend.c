/* resend: see the header. Owns the object that is being made or stored. Must never put records into
 * an object whose mark is not theirs. */
#include "logd/ship/resend.h"

#include <openssl/crypto.h>

#include "logd/chunk/chunks.h"
#include "logd/chunk/pack.h"
#include "logd/ship/keys.h"
#include "logd/ship/proof.h"
#include "logd/stream/body.h"

struct resender {
    struct logd *logd;
    struct store *store;
    uint64_t *resends; /* counters */
    uint64_t *errors;
    struct stream *stream; /* NULL: it has ended */
    uint64_t offset;       /* the records before it have had their turn */
    uint64_t end;          /* of the next object, if it ends before a damaged record; else 0 */
    uint64_t mark;
    struct pack *pack; /* NULL: no object is being made */
    bool is_putting;
    bool has_sent;
    struct chunk_object object;
    char name[CHUNK_OBJECT_NAME_BYTES];
};

static void fail(struct resender *self, int error)
{
    ++*self->errors;
    log_warn("records that the object store has lost cannot be uploaded again",
             "log_group=%" PRIu64 " offset=%" PRIu64
             " error=%s action=\"they stay on this disk; tried again\"",
             self->stream->log_group, self->offset, err_name(error));
    self->stream = NULL;
}

static void on_stored(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct resender *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    self->is_putting = false;
    if (stream_is_deleted(self->stream)) { /* its other objects may be gone already */
        store_delete(self->store, self->name);
    } else if (error != 0) {
        fail(self, error);
    } else {
        log_warn("records that the object store had lost were uploaded again",
                 "log_group=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64
                 " remedy=\"make sure that nothing else deletes or changes objects\"",
                 self->stream->log_group, self->object.first, self->object.last);
        ++*self->resends;
        self->has_sent = true;
        self->offset = self->object.last + 1;
    }
}

/* A block on this disk is damaged, too. Upload the records before it. If there are none, let the
 * other replicas send it, and go on after it. */
static void pass_damage(struct resender *self, uint64_t offset)
{
    uint64_t last = offset;
    if (offset > self->offset) {
        self->end = offset;
        return;
    }
    if (offset >= self->stream->first_offset && !stream_is_corrupt(self->stream, offset, &last)) {
        cold_drop(self->logd->cold, self->stream->log_group); /* it may have a copy from before */
        stream_note_missing(self->stream, offset, self->stream->shipped.end);
    }
    const struct chunk_place *place = chunks_find(self->logd->chunks, &self->stream->id, offset);
    if (!stream_is_corrupt(self->stream, offset, &last)) {
        last = place != NULL ? place->last : offset;
    }
    self->offset = last + 1;
}

static void put(struct resender *self)
{
    struct slice content = {0};
    int error = pack_take(self->pack, &content, &self->object);
    uint64_t damaged = pack_damaged(self->pack);
    pack_destroy(&self->pack);
    if (error == ERR_AGAIN) {
        return;
    }
    if (error == ERR_CORRUPT || error == ERR_IO) {
        pass_damage(self, damaged);
        return;
    }
    if (error == 0) {
        self->object.mark = self->mark;
        self->object.random = proof_random(content.bytes.size);
        chunk_object_name(&self->object, self->name);
        error = store_is_usable(self->store)
                    ? store_put(self->store, self->name, &content, on_stored, self)
                    : ERR_AGAIN;
    }
    slice_release(&content);
    self->is_putting = error == 0;
    if (error != 0) {
        fail(self, error);
    }
}

static void on_packed(void *ud)
{
    loop_wake(ud);
}

/* Make an object with records from `offset` to before `end`, as far as they have the same mark. */
static void pack(struct resender *self, const struct shipped_mark *mark, uint64_t end)
{
    struct logd *logd = self->logd;
    const struct stream *stream = self->stream;
    const struct shipped *shipped = &stream->shipped;
    uint8_t key[CHUNK_KEY_BYTES];
    struct chunk_options options = {.stream = mark->stream, .key = key, .key_id = shipped->key_id};
    uint64_t mark_end = mark == &shipped->marks[shipped->count - 1] ? shipped->end : mark[1].from;
    end = mark_end < end ? mark_end : end;
    end = self->end != 0 && self->end < end ? self->end : end;
    self->end = 0;
    self->mark = mark->mark;
    int error = keys_open(self->store, stream, key) == 0 ? 0 : ERR_DENIED;
    if (error == 0) {
        self->pack = pack_new(logd->chunks, &stream->id, &options, self->offset);
        pack_fill(self->pack, end, 2 * logd->options.ship_above);
        error = pack_start(self->pack, on_packed, logd->loop);
    }
    OPENSSL_cleanse(key, sizeof(key));
    if (error != 0) {
        pack_destroy(&self->pack);
        fail(self, error);
    }
}

static void step(struct resender *self)
{
    const struct stream *stream = self->stream;
    const struct chunks *chunks = self->logd->chunks;
    const struct chunk_place *place = NULL;
    struct range missing = {0};
    self->offset = self->offset > stream->first_offset ? self->offset : stream->first_offset;
    self->offset = offset_set_skip(&stream->removal.removed, self->offset);
    if (stream->ship.missing != NULL && !stream_is_deleted(stream) &&
        store_is_usable(self->store) && (stream_leads(stream) || !erasure_may_lag(stream)) &&
        ranges_find_from(stream->ship.missing, self->offset, &missing)) {
        self->offset = missing.first > self->offset ? missing.first : self->offset;
        place = chunks_find(chunks, &stream->id, self->offset);
    }
    const struct shipped_mark *mark = shipped_find(&stream->shipped, self->offset);
    if (place == NULL) {
        self->stream = NULL;
    } else if (place->first > self->offset) {
        self->offset = place->first;
    } else if (mark == NULL || chunks_is_evicted(chunks, &stream->id, self->offset)) {
        self->offset = place->last + 1;
    } else {
        /* An object's name has the time of a chunk's last record, so do not cut off its end. */
        uint64_t end = offset_set_skip(&stream->removal.removed, missing.last + 1);
        place = chunks_find(chunks, &stream->id, missing.last);
        pack(self, mark, place != NULL && place->last < end ? place->last + 1 : end);
    }
}

bool resender_turn(struct resender *self)
{
    if (self->pack != NULL && pack_is_done(self->pack)) {
        put(self);
    }
    while (self->stream != NULL && self->pack == NULL && !self->is_putting) {
        step(self);
    }
    return self->stream == NULL;
}

void resender_begin(struct resender *self, struct stream *stream)
{
    self->stream = stream;
    self->offset = 0;
    self->end = 0;
    self->has_sent = false;
}

bool resender_has_sent(const struct resender *self)
{
    return self->has_sent;
}

static void resender_on_end(void *ud)
{
    struct resender *self = ud;
    pack_destroy(&self->pack);
}

struct resender *resender_new(struct logd *logd, struct store *store)
{
    struct resender *self = OWNER_NEW(logd->owner, struct resender);
    self->logd = logd;
    self->store = store;
    self->resends = metrics_counter(logd->options.metrics, "railgun_ship_reuploads_total",
                                    "Objects that were uploaded because the store had lost some.");
    self->errors = metrics_counter(
        logd->options.metrics, "railgun_ship_upload_errors_total",
        "Uploads of records that failed; they are tried again, and the records stay on this disk.");
    owner_on_end(logd->workers, resender_on_end, self);
    return self;
}
