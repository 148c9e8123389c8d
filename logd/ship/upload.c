/* upload: see the header. Owns the upload that is going on. Must never propose an object that it
 * has not read back.
 *
 * A node has one upload at a time. When it is IDLE, `begin` takes the next due stream, and makes
 * the first of these steps that the stream needs. Each line ends in IDLE again.
 *
 *     it has no key          LOOKING ---------------------------> WRITING
 *     it needs another key   -----------------------------------> WRITING
 *     a new master key       PUTTING_HEAD ---------> WRAPPING --> WRITING
 *     its groups changed     -----------------------------------> WRITING
 *     no head or no records  PUTTING_HEAD
 *     next records are lost  -----------------------------------> WRITING
 *     otherwise              PACKING -> UPLOADING -> PROPOSING -> COMMITTING -> (PUTTING_HEAD)
 *
 *     waits for:             a thread or the store   log's room   the commit
 *
 * The order keeps a restore possible at each moment. The key is in the log before anything is
 * encrypted with it, and in a head (the stream's state) before the first object. An object is put
 * and read back before the log says that the store has it; only then may its records leave the
 * disks. A head follows the first object with a new mark, because a restore finds objects by mark.
 * A head also precedes the first object with records of Kafka's transactions, and follows each such
 * object: a restore keeps only what a state shows as committed. One also follows each object of a
 * repaired stream: without it, a restore cannot tell the object from one that was given up.
 *
 * The store's callbacks end LOOKING, PUTTING_HEAD and UPLOADING. `go_on` ends the other stages, at
 * the end of a turn. It gives up if the node no longer leads, or the mark has changed.
 *
 * From each stage, a failure leads through `end` to IDLE, usually with a pause. `end` deletes the
 * object in `name`. So `name` is emptied as soon as the object may count: when its entry is
 * proposed, or when a head was read back. No stage is saved: after a crash, the log says where to
 * go on, and readers ignore an object without an entry. */
#include "logd/ship/upload.h"

#include <openssl/crypto.h>

#include "common/base/rand.h"
#include "common/chunk/stream_head.h"
#include "common/wire/tier.view.h"
#include "logd/chunk/pack.h"
#include "logd/recovery/snapshot.h"
#include "logd/ship/keys.h"
#include "logd/ship/proof.h"
#include "logd/stream/body.h"

enum {
    FAILED_LOOKS = 5,    /* after a failure, wait for so many intervals */
    DAMAGED_LOOKS = 300, /* the same for a stream whose records or key cannot be read */
};

enum stage {
    IDLE,
    LOOKING, /* whether the store has an earlier state of a stream that has no key */
    WRITING, /* an entry without an object is proposed: the stream's key, or lost records */
    PUTTING_HEAD,
    WRAPPING,   /* the head with the newly wrapped key is stored; its entry is not proposed yet */
    PACKING,    /* a thread makes the object */
    UPLOADING,  /* the store has not answered yet */
    PROPOSING,  /* the object is stored; its entry is not proposed yet */
    COMMITTING, /* the entry is proposed */
};

struct uploader {
    struct logd *logd;
    struct store *store;
    struct due_queue *due;
    uint64_t seed;
    uint64_t *uploads; /* counters */
    uint64_t *errors;
    uint64_t pause_until_ms;
    enum stage stage;
    /* the upload that is going on: */
    uint64_t log_group;
    uint64_t mark;
    uint64_t from;  /* `shipped.end` of the stream when the upload began */
    uint64_t index; /* of the proposed entry, or of the last one in a head */
    struct pack *pack;
    struct chunk_object object;
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct slice content;
    bool is_head_old; /* a newer one was asked for while it was on its way */
    bool lacks_outputs;
    bool wraps; /* the head has the stream's key, encrypted with the new master key: */
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
};

/* --- the end of an upload --- */

static void end(struct uploader *self, int error)
{
    if (error != 0 && error != ERR_NOT_LEADER) {
        bool lacks_key = error == ERR_CORRUPT && self->stage == IDLE;
        ++*self->errors;
        log_warn("records cannot be uploaded to the object store",
                 "log_group=%" PRIu64 " offset=%" PRIu64
                 " error=%s action=\"they stay on this disk; tried again\" remedy=\"%s\"",
                 self->log_group, self->from, err_name(lacks_key ? ERR_DENIED : error),
                 lacks_key ? "the cluster lacks the master key of this stream: `adminctl store "
                             "take-over --key FILE --yes` gives it back"
                           : "");
        self->pause_until_ms =
            loop_now_ms(self->logd->loop) + self->logd->options.ship_look_ms * FAILED_LOOKS;
    }
    /* If a chunk file is not found, it was replaced meanwhile: try again soon. */
    if (error != 0 && error != ERR_NOT_FOUND && (self->stage == PACKING || self->stage == IDLE)) {
        streams_find(self->logd, self->log_group)->ship.after_ms =
            loop_now_ms(self->logd->loop) + self->logd->options.ship_look_ms * DAMAGED_LOOKS;
    }
    if (error != 0 && error != ERR_CLOSED && self->name[0] != '\0') {
        store_delete(self->store, self->name); /* it may stay: readers ignore such objects */
    }
    self->name[0] = '\0';
    self->wraps = false;
    self->stage = IDLE;
    pack_destroy(&self->pack);
    slice_release(&self->content);
    loop_wake(self->logd->loop); /* look for the next one */
}

uint64_t uploader_mark(const struct uploader *self, const struct stream *stream)
{
    uint64_t facts[] = {stream->log_group, stream->term, *self->logd->count.clock_jumps};
    return hash_bytes(span_make(facts, sizeof(facts)), self->seed) | 1;
}

/* --- entries --- */

static int propose(struct uploader *self, struct stream *stream,
                   const struct shipped_upload *upload)
{
    LOCAL_BUF(entry);
    shipped_put_entry(upload, &entry);
    int error = stream_propose_control(stream, LOG_KIND_SHIPPED, buf_span(&entry), &self->index);
    if (error == 0) {
        loop_wake(self->logd->loop); /* the replicas have had their part of this turn */
    }
    return error;
}

/* Propose an entry without an object. */
static void write_entry(struct uploader *self, struct stream *stream,
                        const struct shipped_upload *upload)
{
    int error = propose(self, stream, upload);
    self->stage = WRITING;
    if (error != 0) {
        end(self, error);
    }
}

static void make_key(struct uploader *self, struct stream *stream)
{
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    struct uuid id;
    int error = keys_make(self->store, stream, &id, wrapped);
    struct shipped_upload upload = {
        .from = self->from, .end = self->from, .key_id = &id, .key = wrapped};
    error = error == 0 ? propose(self, stream, &upload) : error;
    self->stage = WRITING;
    if (error != 0) {
        end(self, error);
    }
}

/* Write to the log that the next records are lost, so that uploads can go on after them. */
static void skip(struct uploader *self, struct stream *stream, uint64_t end_offset)
{
    write_entry(self, stream, &(struct shipped_upload){.from = self->from, .end = end_offset});
}

/* If the store already has a state of the stream, this disk has lost the records and the key. A new
 * state would replace the old one, and nobody could restore the records. Only a repair may give
 * them up. */
static void on_earlier(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct uploader *self = ud;
    struct stream *stream = streams_find(self->logd, self->log_group);
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0 && tier_list_ok_view(reply->meta).objects.count != 0) {
        log_error("the object store has records of a stream that this node has lost",
                  "log_group=%" PRIu64 " stream=\"%.*s\" action=\"nothing of it is uploaded\" "
                  "remedy=\"delete the stream, then get it back with `adminctl restore`\"",
                  self->log_group, (int) stream_name(stream).size,
                  (const char *) stream_name(stream).data);
        stream->ship.after_ms = loop_now_ms(self->logd->loop) + self->logd->options.ship_ms;
        end(self, 0);
    } else if (error != 0 || !due_can_ship(stream)) {
        end(self, error != 0 ? error : ERR_NOT_LEADER);
    } else {
        make_key(self, stream);
    }
}

static void look_for_earlier(struct uploader *self, const struct stream *stream)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_folder(&stream->id, folder);
    folder[0] = 'h';
    self->stage = LOOKING;
    int error = store_list(self->store, folder, folder, 1, on_earlier, self);
    if (error != 0) {
        end(self, error);
    }
}

/* --- uploading --- */

static void on_read_back(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct uploader *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0 && !span_equal(reply->body.bytes, self->content.bytes)) {
        error = ERR_CORRUPT;
    }
    if (error != 0) {
        end(self, error);
        return;
    }
    slice_release(&self->content);
    if (self->stage == UPLOADING) {
        self->stage = PROPOSING;
        return;
    }
    struct stream *stream = streams_find(self->logd, self->log_group);
    if (stream_is_deleted(stream)) {
        end(self, ERR_NOT_LEADER); /* also deletes the head */
        return;
    }
    stream->ship.head_index = self->index;
    stream->ship.head_term = stream->term;
    stream->ship.lacks_outputs = self->lacks_outputs;
    stream->ship.wants_head =
        stream->ship.wants_head &&
        (self->is_head_old || stream->ship.has_new_groups || !due_is_done(stream));
    mem_free(stream->ship.head);
    stream->ship.head = mem_strdup(self->name);
    self->name[0] = '\0'; /* do not delete the head */
    self->stage = WRAPPING;
    if (!self->wraps) {
        end(self, 0);
    }
}

static void on_uploaded(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct uploader *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0) {
        error = store_get(self->store, self->name, 0, 0, on_read_back, self);
    }
    if (error != 0) {
        end(self, error);
    }
}

/* --- the stream's head --- */

static void put_head(struct uploader *self, struct stream *stream, const uint8_t *wrapped)
{
    struct snapshot snapshot = {0};
    LOCAL_BUF(object);
    struct shipped shipped = stream->shipped;
    memcpy(stream->shipped.key, wrapped, CHUNK_WRAPPED_BYTES);
    snapshot_make_for_store(&snapshot, stream);
    stream->shipped = shipped;
    self->index = snapshot.applied_index;
    self->is_head_old = false;
    self->lacks_outputs = !snapshot_stores_outputs(stream);
    int error = stream_head_write(store_master_keys(self->store), &stream->shipped.key_id,
                                  span_make(wrapped, CHUNK_WRAPPED_BYTES),
                                  buf_span(&snapshot.content), &object);
    snapshot_drop(&snapshot);
    self->content.owner = error == 0 ? payload_copy(buf_span(&object)) : NULL;
    if (self->content.owner != NULL) {
        self->stage = PUTTING_HEAD;
        self->content.bytes = payload_span(self->content.owner);
        /* The newest head must have the newest name. The time of the last entry would not do: after
         * a restart, only that of the last record is known. No later entry may be older. */
        uint64_t name_us = stream_present_us(stream) + 1;
        stream->ts_us = stream_why_read_only(stream) == NULL ? name_us : stream->ts_us;
        stream_head_name(&stream->id, name_us, self->name);
        error = store_put(self->store, self->name, &self->content, on_uploaded, self);
    }
    if (error != 0 || self->content.owner == NULL) {
        end(self, error != 0 ? error : ERR_NO_MEMORY);
    }
}

/* Encrypt the stream's key with the new master key. The result is first stored in a new head, then
 * written to the stream's log. So when no log needs the old master key any more, no newest head
 * needs it either. */
static void wrap(struct uploader *self, struct stream *stream)
{
    int error = keys_wrap_again(self->store, stream, self->wrapped);
    if (error != 0) {
        end(self, error);
        return;
    }
    self->wraps = true;
    put_head(self, stream, self->wrapped);
}

/* --- the object --- */

static void on_packed(void *ud)
{
    loop_wake(ud);
}

static void pack(struct uploader *self, struct stream *stream)
{
    struct logd *logd = self->logd;
    uint8_t key[CHUNK_KEY_BYTES];
    struct chunk_options options = {
        .stream = stream->id, .key = key, .key_id = stream->shipped.key_id};
    int error = keys_open(self->store, stream, key);
    uint64_t offset = due_begin(stream);
    struct range damaged = {.first = UINT64_MAX};
    if (stream->corrupt != NULL) {
        (void) ranges_find_from(stream->corrupt, offset, &damaged);
    }
    if (stream->ship.unreadable > offset && stream->ship.unreadable < damaged.first) {
        damaged.first = stream->ship.unreadable;
    }
    if (error == 0) {
        self->pack = pack_new(logd->chunks, &stream->id, &options, offset);
        pack_fill(self->pack, damaged.first, 2 * logd->options.ship_above);
    }
    OPENSSL_cleanse(key, sizeof(key));
    self->stage = error == 0 ? PACKING : IDLE;
    error = error == 0 ? pack_start(self->pack, on_packed, logd->loop) : error;
    if (error != 0) {
        end(self, error);
    }
}

/* A chunk on this disk cannot be read. Find out which records are damaged: then they are repaired,
 * or lost. Returns whether the next upload can go on before them. */
static bool find_damage(struct uploader *self)
{
    struct stream *stream = streams_find(self->logd, self->log_group);
    struct cold_run run;
    uint64_t offset = pack_damaged(self->pack);
    uint64_t last;
    if (offset < stream->first_offset || offset >= stream->next_offset) {
        return false;
    }
    if (offset_set_has(&stream->removal.removed, offset)) {
        stream->ship.unreadable = offset;
        return true;
    }
    cold_drop(self->logd->cold, stream->log_group); /* it may have a good copy from before */
    int error = stream_read_run(stream, offset, &run);
    return error == ERR_IO || stream_is_corrupt(stream, offset, &last);
}

static void upload(struct uploader *self)
{
    int error = pack_take(self->pack, &self->content, &self->object);
    if ((error == ERR_CORRUPT || error == ERR_IO) && find_damage(self)) {
        self->stage = UPLOADING; /* so that the stream need not wait */
    }
    pack_destroy(&self->pack);
    if (error != 0) {
        end(self, error != ERR_AGAIN ? error : 0);
        return;
    }
    self->object.mark = self->mark;
    self->object.random = proof_random(self->content.bytes.size);
    chunk_object_name(&self->object, self->name);
    self->stage = UPLOADING;
    error = store_put(self->store, self->name, &self->content, on_uploaded, self);
    if (error != 0) {
        end(self, error);
    }
}

/* --- turns --- */

/* The catalogue's groups have changed, so a new head is needed. Heads are also told apart by their
 * last entry, so that needs a new entry: one with the same key. */
static void add_entry(struct uploader *self, struct stream *stream)
{
    struct shipped_upload upload = {.from = self->from,
                                    .end = self->from,
                                    .key_id = &stream->shipped.key_id,
                                    .key = stream->shipped.key};
    write_entry(self, stream, &upload);
}

static void begin(struct uploader *self)
{
    struct logd *logd = self->logd;
    if (!logd->ready || !store_is_usable(self->store) || logd->draining || logd->failed ||
        loop_now_ms(logd->loop) < self->pause_until_ms) {
        return;
    }
    uint64_t bytes = 0;
    struct stream *stream = due_next(self->due, &bytes);
    if (stream == NULL) {
        return;
    }
    self->log_group = stream->log_group;
    self->from = stream->shipped.end;
    self->mark = uploader_mark(self, stream);
    if (uuid_is_nil(&stream->shipped.key_id) && stream->repairs == 0) {
        look_for_earlier(self, stream);
    } else if (!keys_has(self->store, stream)) {
        make_key(self, stream);
    } else if (store_needs_wrap(self->store, stream)) {
        wrap(self, stream);
    } else if (stream->ship.has_new_groups) {
        add_entry(self, stream);
    } else if (bytes == 0 || stream->ship.head_index < stream->txns.first_index ||
               stream->ship.head_index == 0) { /* the key is stored before the first object */
        put_head(self, stream, stream->shipped.key);
    } else if (due_skip_lost(stream, due_begin(stream)) != due_begin(stream)) {
        skip(self, stream, due_skip_lost(stream, due_begin(stream)));
    } else {
        due_add(self->due, stream); /* then the others have their turn */
        pack(self, stream);
    }
}

/* Returns whether the entry was committed. */
static bool go_on(struct uploader *self)
{
    struct stream *stream = streams_find(self->logd, self->log_group);
    if (self->stage == PACKING && pack_is_done(self->pack)) {
        upload(self);
        return false;
    }
    if (self->stage != WRITING && self->stage != WRAPPING && self->stage != PROPOSING &&
        self->stage != COMMITTING) {
        return false;
    }
    if (!stream_may_upload(stream) || self->mark != uploader_mark(self, stream)) {
        end(self, ERR_NOT_LEADER);
    } else if (self->stage == PROPOSING) {
        int error =
            propose(self, stream,
                    &(struct shipped_upload){
                        .from = self->from, .end = self->object.last + 1, .mark = self->mark});
        if (error == 0) {
            self->stage = COMMITTING;
            self->name[0] = '\0'; /* never delete it: the next leader may commit the entry */
        } else if (error != ERR_AGAIN) {
            end(self, error);
        }
    } else if (self->stage == WRAPPING) {
        int error = propose(self, stream,
                            &(struct shipped_upload){.from = self->from,
                                                     .end = self->from,
                                                     .key_id = &stream->shipped.key_id,
                                                     .key = self->wrapped});
        self->stage = error == 0 ? WRITING : WRAPPING;
        if (error != 0 && error != ERR_AGAIN) {
            end(self, error);
        }
    } else if (stream->applied_index >= self->index) {
        *self->uploads += self->stage == COMMITTING;
        stream->ship.has_new_groups = stream->ship.has_new_groups && self->stage == COMMITTING;
        stream->ship.wants_head =
            stream->ship.wants_head || !self->wraps; /* the head must get the new object's mark */
        const struct shipped *shipped = &stream->shipped;
        bool has_new_mark = self->stage == COMMITTING && shipped->count != 0 &&
                            shipped->marks[shipped->count - 1].from == self->from;
        bool needs_state =
            self->stage == COMMITTING && (stream->txns.first_index != 0 || stream->repairs != 0);
        end(self, 0);
        if (has_new_mark || needs_state) { /* without it, `adminctl restore` lacks records */
            put_head(self, stream, stream->shipped.key);
        }
        return true;
    }
    return false;
}

bool uploader_turn(struct uploader *self)
{
    bool is_committed = self->stage != IDLE && go_on(self);
    if (self->stage == IDLE) {
        begin(self);
    }
    return is_committed;
}

void uploader_hurry(struct uploader *self, const struct stream *stream)
{
    if (stream->log_group == self->log_group && stream->applied_index != self->index) {
        self->is_head_old = true;
    }
    self->pause_until_ms = 0;
}

bool uploader_uses(const struct uploader *self, const struct stream *stream)
{
    return self->stage != IDLE && self->log_group == stream->log_group;
}

static void uploader_on_end(void *ud)
{
    struct uploader *self = ud;
    pack_destroy(&self->pack);
    slice_release(&self->content);
}

struct uploader *uploader_new(struct logd *logd, struct store *store, struct due_queue *due)
{
    struct uploader *self = OWNER_NEW(logd->owner, struct uploader);
    self->logd = logd;
    self->store = store;
    self->due = due;
    self->seed = entropy_u64();
    self->uploads = metrics_counter(logd->options.metrics, "railgun_ship_uploads_total",
                                    "Objects with records that were uploaded.");
    self->errors = metrics_counter(
        logd->options.metrics, "railgun_ship_upload_errors_total",
        "Uploads of records that failed; they are tried again, and the records stay on this disk.");
    owner_on_end(logd->workers, uploader_on_end, self);
    return self;
}
