/* ship: see the header. Owns the upload that is going on. Must never propose an object that it has
 * not read back, and never evict what is not committed. */
#include "logd/ship/ship.h"

#include <inttypes.h>

#include <openssl/crypto.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/rand.h"
#include "common/chunk/stream_head.h"
#include "common/store/fs.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "logd/base/kinds.h"
#include "logd/chunk/chunks.h"
#include "logd/chunk/pack.h"
#include "logd/recovery/seal.h"
#include "logd/recovery/snapshot.h"
#include "logd/ship/clean.h"
#include "logd/ship/load.h"
#include "logd/ship/proof.h"
#include "logd/ship/store.h"
#include "logd/stream/body.h"
#include "logd/stream/lead.h"
#include "logd/stream/trim.h"

enum {
    FAILED_LOOKS = 5,    /* after a failure, wait for so many intervals */
    DAMAGED_LOOKS = 300, /* the same for a stream whose records or key cannot be read */
    FIRST_ROUND = 24,    /* the first round begins after 1/24 of its interval */
    CROWDED_PART = 32,   /* if the disk needs room, upload objects of 1/32 of the usual size */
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

struct shipper {
    struct logd *logd;
    struct store *store;
    struct loader *loader;
    struct proof *proof;
    struct cleaner *cleaner;
    struct wheel_timer timer;
    uint64_t seed;
    uint64_t *uploads; /* counters */
    uint64_t *errors;
    uint64_t pause_until_ms;
    bool is_crowded;   /* the disk has more old records than it should */
    uint64_t round_ms; /* when to upload all records, also those of streams with few */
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
    bool wraps; /* the head has the stream's key, encrypted with the new master key: */
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
};

/* --- the end of an upload --- */

static void end(struct shipper *self, int error)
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
        streams_find(self->logd, self->log_group)->ship_after_ms =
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

/* --- what to upload --- */

/* The mark for what this node uploads while it leads the stream. It changes with each start and
 * election. It also changes when the wall clock is set, because a virtual machine may be set back
 * together with its memory. */
static uint64_t mark_of(const struct shipper *self, const struct stream *stream)
{
    uint64_t facts[] = {stream->log_group, stream->term, *self->logd->count.clock_jumps};
    return hash_bytes(span_make(facts, sizeof(facts)), self->seed) | 1;
}

/* Can this node write into the stream's log? */
static bool can_write(const struct stream *stream)
{
    return stream_leads(stream) && stream_is_open(stream) && !stream->deleted &&
           !stream->deleting && !stream->is_lost && !stream->is_removed &&
           !uuid_is_nil(&stream->id);
}

static bool can_ship(const struct stream *stream)
{
    return can_write(stream) && !stream_is_gone(stream) &&
           stream->ship_after_ms <= loop_now_ms(stream->logd->loop);
}

static uint64_t begin_of(const struct stream *stream)
{
    uint64_t end = stream->shipped.end;
    return end > stream->first_offset ? end : stream->first_offset;
}

/* The first record from `offset` on that is not lost. */
static uint64_t skip_lost(const struct stream *stream, uint64_t offset)
{
    uint64_t last;
    while (stream_is_corrupt(stream, offset, &last) && !stream_is_repairing(stream, offset)) {
        offset = last + 1;
    }
    return offset < stream->next_offset ? offset : stream->next_offset;
}

/* Is everything uploaded that was wanted? Nothing that follows a damaged record is uploaded before
 * it is repaired or lost. */
static bool has_shipped(const struct stream *stream)
{
    uint64_t begin = begin_of(stream);
    return begin >= stream->ship_upto || stream_is_repairing(stream, begin);
}

/* The size of the records that are to be uploaded now; 0: none. */
static uint64_t due_bytes(const struct shipper *self, const struct stream *stream)
{
    const struct logd_options *options = &self->logd->options;
    const struct chunk_place *place;
    uint64_t begin = begin_of(stream);
    uint64_t offset = skip_lost(stream, begin);
    uint64_t bytes = offset != begin; /* lost records have none, but must be skipped */
    uint64_t enough = self->is_crowded ? options->ship_above / CROWDED_PART : options->ship_above;
    bool is_wanted = begin < stream->ship_upto;
    while (bytes < options->ship_above && !stream_is_repairing(stream, offset) &&
           (place = chunks_find(self->logd->chunks, &stream->id, offset)) != NULL &&
           place->first <= offset) {
        bytes += place->raw_bytes;
        offset = skip_lost(stream, place->last + 1);
    }
    return is_wanted || bytes >= enough ? bytes : 0;
}

/* The stream with most to upload. *ret_bytes is 0 if only its head is wanted. */
static struct stream *find_due(const struct shipper *self, uint64_t *ret_bytes)
{
    size_t cursor = 0;
    struct stream *found = NULL;
    struct stream *stream;
    *ret_bytes = 0;
    while ((stream = hash64_next(self->logd->streams, &cursor)) != NULL) {
        bool can = can_ship(stream);
        uint64_t bytes = can ? due_bytes(self, stream) : 0;
        /* The state of a stream that is being restored would hide the one that it comes from. */
        bool needs_head = can && stream->wants_head && !stream->is_restoring &&
                          has_shipped(stream) && found == NULL;
        if (bytes > *ret_bytes || needs_head) {
            *ret_bytes = bytes;
            found = stream;
        }
    }
    return found;
}

/* A stream whose key is to be encrypted with the new master key; NULL: none. Streams that can still
 * be undeleted need it, too. */
static struct stream *find_wrap(const struct shipper *self)
{
    size_t cursor = 0;
    struct stream *stream;
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    do {
        stream = hash64_next(self->logd->streams, &cursor);
    } while (stream != NULL && !(store_needs_wrap(self->store, stream) && can_write(stream) &&
                                 !stream->is_restoring && stream->ship_after_ms <= now_ms));
    return stream;
}

/* --- entries --- */

static int propose(struct shipper *self, struct stream *stream, const struct shipped_upload *upload)
{
    struct buf entry = {0};
    shipped_put_entry(upload, &entry);
    int error = stream_propose_control(stream, LOG_KIND_SHIPPED, buf_span(&entry), &self->index);
    buf_release(&entry);
    return error;
}

static void make_key(struct shipper *self, struct stream *stream)
{
    uint8_t key[CHUNK_KEY_BYTES];
    uint8_t wrapped[CHUNK_WRAPPED_BYTES];
    struct uuid id = stream->shipped.key_id;
    id = uuid_is_nil(&id) ? uuid_random() : id; /* replicas ignore a key with another id */
    entropy_fill(key, sizeof(key));
    int error = chunk_key_wrap(store_master_keys(self->store).data, &id, key, wrapped);
    OPENSSL_cleanse(key, sizeof(key));
    struct shipped_upload upload = {
        .from = self->from, .end = self->from, .key_id = &id, .key = wrapped};
    error = error == 0 ? propose(self, stream, &upload) : error;
    self->stage = WRITING;
    if (error != 0) {
        end(self, error);
    }
}

/* Write to the log that the next records are lost, so that uploads can go on after them. */
static void skip(struct shipper *self, struct stream *stream, uint64_t end_offset)
{
    int error =
        propose(self, stream, &(struct shipped_upload){.from = self->from, .end = end_offset});
    self->stage = WRITING;
    if (error != 0) {
        end(self, error);
    }
}

/* If the store already has a state of the stream, this disk has lost the records and the key. A new
 * state would replace the old one, and nobody could restore the records. */
static void on_earlier(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct shipper *self = ud;
    struct stream *stream = streams_find(self->logd, self->log_group);
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0 && pb_find_bytes(reply->meta, TIER_LIST_OK__OBJECTS).data != NULL) {
        log_error("the object store has records of a stream that this node has lost",
                  "log_group=%" PRIu64 " stream=\"%.*s\" action=\"nothing of it is uploaded\" "
                  "remedy=\"delete the stream, then get it back with `adminctl restore`\"",
                  self->log_group, (int) stream_name(stream).size,
                  (const char *) stream_name(stream).data);
        stream->ship_after_ms = loop_now_ms(self->logd->loop) + self->logd->options.ship_ms;
        end(self, 0);
    } else if (error != 0 || !can_ship(stream)) {
        end(self, error != 0 ? error : ERR_NOT_LEADER);
    } else {
        make_key(self, stream);
    }
}

static void look_for_earlier(struct shipper *self, const struct stream *stream)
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
    struct shipper *self = ud;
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
    if (stream->deleted) {
        end(self, ERR_NOT_LEADER); /* also deletes the head */
        return;
    }
    stream->head_index = self->index;
    stream->wants_head = stream->wants_head && (stream->has_new_groups || !has_shipped(stream));
    self->name[0] = '\0'; /* do not delete the head */
    self->stage = WRAPPING;
    if (!self->wraps) {
        end(self, 0);
    }
}

static void on_uploaded(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct shipper *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error == 0) {
        error = store_get(self->store, self->name, 0, 0, on_read_back, self);
    }
    if (error != 0) {
        end(self, error);
    }
}

/* --- the stream's head --- */

static void put_head(struct shipper *self, struct stream *stream, const uint8_t *wrapped)
{
    struct snapshot snapshot = {0};
    struct buf object = {0};
    struct shipped shipped = stream->shipped;
    memcpy(stream->shipped.key, wrapped, CHUNK_WRAPPED_BYTES);
    snapshot_make(&snapshot, stream);
    snapshot_add_unused_groups(&snapshot);
    stream->shipped = shipped;
    self->index = snapshot.applied_index;
    int error = stream_head_write(store_master_keys(self->store), &stream->shipped.key_id,
                                  span_make(wrapped, CHUNK_WRAPPED_BYTES),
                                  buf_span(&snapshot.content), &object);
    snapshot_drop(&snapshot);
    self->content.owner = error == 0 ? payload_copy(buf_span(&object)) : NULL;
    buf_release(&object);
    if (self->content.owner != NULL) {
        self->stage = PUTTING_HEAD;
        self->content.bytes = payload_span(self->content.owner);
        /* a head with a new key must have the newest name */
        stream_head_name(&stream->id, stream->ts_us + self->wraps, self->name);
        error = store_put(self->store, self->name, &self->content, on_uploaded, self);
    }
    if (error != 0 || self->content.owner == NULL) {
        end(self, error != 0 ? error : ERR_NO_MEMORY);
    }
}

/* Encrypt the stream's key with the new master key. The result is first stored in a new head, then
 * written to the stream's log. So when no log needs the old master key any more, no newest head
 * needs it either. */
static void wrap(struct shipper *self, struct stream *stream)
{
    uint8_t key[CHUNK_KEY_BYTES];
    struct span masters = store_master_keys(self->store);
    int error = chunk_key_unwrap(masters, &stream->shipped.key_id,
                                 span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES), key);
    error = error == 0 ? chunk_key_wrap(masters.data, &stream->shipped.key_id, key, self->wrapped)
                       : error;
    OPENSSL_cleanse(key, sizeof(key));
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

static void pack(struct shipper *self, struct stream *stream)
{
    struct logd *logd = self->logd;
    uint8_t key[CHUNK_KEY_BYTES];
    struct chunk_options options = {
        .stream = stream->id, .key = key, .key_id = stream->shipped.key_id};
    int error = chunk_key_unwrap(store_master_keys(self->store), &options.key_id,
                                 span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES), key);
    uint64_t offset = begin_of(stream);
    self->pack = error == 0 ? pack_new(logd->chunks, &options, offset) : NULL;
    OPENSSL_cleanse(key, sizeof(key));
    const struct chunk_place *place;
    uint64_t bytes = 0;
    struct range damaged = {.first = UINT64_MAX};
    if (stream->corrupt != NULL) {
        (void) ranges_find_from(stream->corrupt, offset, &damaged);
    }
    while (error == 0 && bytes < 2 * logd->options.ship_above && offset < damaged.first &&
           (place = chunks_find(logd->chunks, &stream->id, offset)) != NULL &&
           place->first <= offset) {
        struct chunk_place part = *place;
        part.last = part.last < damaged.first ? part.last : damaged.first - 1;
        pack_add(self->pack, &part);
        bytes += part.raw_bytes;
        offset = part.last + 1;
    }
    self->stage = error == 0 ? PACKING : IDLE;
    error = error == 0 ? pack_start(self->pack, on_packed, logd->loop) : error;
    if (error != 0) {
        end(self, error);
    }
}

static void release_content(void *hint)
{
    mem_free(hint);
}

/* A chunk on this disk cannot be read. Find out which records are damaged: then they are repaired,
 * or lost. Returns whether the next upload can go on before them. */
static bool find_damage(struct shipper *self)
{
    struct stream *stream = streams_find(self->logd, self->log_group);
    struct cold_run run;
    uint64_t offset = pack_damaged(self->pack);
    uint64_t last;
    if (offset < stream->first_offset || offset >= stream->next_offset) {
        return false;
    }
    cold_drop(self->logd->cold, stream->log_group); /* it may have a good copy from before */
    int error = stream_read_run(stream, offset, &run);
    return error == ERR_IO || stream_is_corrupt(stream, offset, &last);
}

static void upload(struct shipper *self)
{
    struct buf content = {0};
    int error = pack_take(self->pack, &content, &self->object);
    if ((error == ERR_CORRUPT || error == ERR_IO) && find_damage(self)) {
        self->stage = UPLOADING; /* so that the stream need not wait */
    }
    pack_destroy(&self->pack);
    if (error == 0) {
        self->content.owner =
            payload_wrap(content.data, content.size, release_content, content.data);
        error = self->content.owner == NULL ? ERR_NO_MEMORY : 0;
    }
    if (error != 0) {
        buf_release(&content);
        end(self, error);
        return;
    }
    self->content.bytes = payload_span(self->content.owner);
    self->object.mark = self->mark;
    self->object.random = entropy_u64();
    chunk_object_name(&self->object, self->name);
    self->stage = UPLOADING;
    error = store_put(self->store, self->name, &self->content, on_uploaded, self);
    if (error != 0) {
        end(self, error);
    }
}

/* --- turns --- */

/* Does the stream have a key that can be used? A key that no master key opens is replaced if
 * nothing was uploaded with it: a leader that did not know the new master key yet may have proposed
 * it. */
static bool has_key(const struct shipper *self, const struct stream *stream)
{
    uint8_t key[CHUNK_KEY_BYTES];
    const struct shipped *shipped = &stream->shipped;
    bool has = !uuid_is_nil(&shipped->key_id) &&
               (shipped->count != 0 ||
                chunk_key_unwrap(store_master_keys(self->store), &shipped->key_id,
                                 span_make(shipped->key, CHUNK_WRAPPED_BYTES), key) == 0);
    OPENSSL_cleanse(key, sizeof(key));
    return has;
}

/* The catalogue's groups have changed, so a new head is needed. The time of the last entry is in its
 * name, so that needs a new entry: one with the same key. */
static void add_entry(struct shipper *self, struct stream *stream)
{
    struct shipped_upload upload = {.from = self->from,
                                    .end = self->from,
                                    .key_id = &stream->shipped.key_id,
                                    .key = stream->shipped.key};
    int error = propose(self, stream, &upload);
    self->stage = WRITING;
    if (error != 0) {
        end(self, error);
    }
}

static void begin(struct shipper *self)
{
    struct logd *logd = self->logd;
    if (!logd->ready || !store_is_usable(self->store) || logd->draining || logd->failed ||
        loop_now_ms(logd->loop) < self->pause_until_ms) {
        return;
    }
    uint64_t bytes = 0;
    struct stream *stream = find_wrap(self);
    stream = stream != NULL ? stream : find_due(self, &bytes);
    if (stream == NULL) {
        self->pause_until_ms = loop_now_ms(logd->loop) + logd->options.ship_look_ms;
        return;
    }
    self->log_group = stream->log_group;
    self->from = stream->shipped.end;
    self->mark = mark_of(self, stream);
    if (uuid_is_nil(&stream->shipped.key_id)) {
        look_for_earlier(self, stream);
    } else if (!has_key(self, stream)) {
        make_key(self, stream);
    } else if (store_needs_wrap(self->store, stream)) {
        wrap(self, stream);
    } else if (stream->has_new_groups) {
        add_entry(self, stream);
    } else if (bytes == 0 ||
               stream->head_index == 0) { /* the key is stored before the first object */
        put_head(self, stream, stream->shipped.key);
    } else if (skip_lost(stream, begin_of(stream)) != begin_of(stream)) {
        skip(self, stream, skip_lost(stream, begin_of(stream)));
    } else {
        pack(self, stream);
    }
}

/* How many bytes are missing until the disk has enough room for publishers and for a new journal
 * file. */
static uint64_t missing_bytes(const struct logd *logd)
{
    const struct journal_options *journal = &logd->options.journal;
    uint64_t wanted = chunks_reserve(logd->chunks) + journal->disk_free_min + journal->file_bytes;
    uint64_t free_bytes = 0;
    int error = fs_free_bytes(logd->dir_fd, &free_bytes);
    return error == 0 && free_bytes < wanted ? wanted - free_bytes : 0;
}

/* Delete old records of which the store has a copy, if this disk has too many of them, or too
 * little room. */
static void evict(struct shipper *self)
{
    struct logd *logd = self->logd;
    uint64_t bytes = chunks_disk_bytes(logd->chunks);
    uint64_t missing = missing_bytes(logd);
    uint64_t left = bytes > missing ? bytes - missing : 0;
    uint64_t most = logd->options.local_bytes;
    most = most != 0 ? most : fs_total_bytes(logd->options.data_dir) / 2;
    most = most < left ? most : left;
    chunks_evict(logd->chunks, most, proof_stored_below, self->proof);
    self->is_crowded = chunks_disk_bytes(logd->chunks) > most;
    logd->needs_room = missing != 0;
    if (logd->needs_room) {
        sealer_look(logd->sealer);
    }
}

static void go_on(struct shipper *self)
{
    struct stream *stream = streams_find(self->logd, self->log_group);
    if (self->stage == PACKING && pack_is_done(self->pack)) {
        upload(self);
        return;
    }
    if (self->stage != WRITING && self->stage != WRAPPING && self->stage != PROPOSING &&
        self->stage != COMMITTING) {
        return;
    }
    if (!can_write(stream) || self->mark != mark_of(self, stream)) {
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
        stream->has_new_groups = stream->has_new_groups && self->stage == COMMITTING;
        stream->wants_head =
            stream->wants_head || !self->wraps; /* the head must get the new object's mark */
        const struct shipped *shipped = &stream->shipped;
        bool has_new_mark = self->stage == COMMITTING && shipped->count != 0 &&
                            shipped->marks[shipped->count - 1].from == self->from;
        end(self, 0);
        if (has_new_mark) { /* without it, `adminctl restore` does not find the next objects */
            put_head(self, stream, stream->shipped.key);
        }
        if (self->logd->needs_room) {
            evict(self);
        }
    }
}

static void begin_round(struct shipper *self)
{
    size_t cursor = 0;
    struct stream *stream;
    self->round_ms = loop_now_ms(self->logd->loop) + self->logd->options.ship_ms;
    cleaner_begin(self->cleaner);
    while ((stream = hash64_next(self->logd->streams, &cursor)) != NULL) {
        if (can_ship(stream)) {
            shipper_ship(self, stream);
        }
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct shipper *self = ud;
    struct logd *logd = self->logd;
    logd->needs_room = false;                          /* without a store */
    if (logd->ready && store_is_usable(self->store)) { /* before that, it may be an old copy */
        if (loop_now_ms(logd->loop) >= self->round_ms) {
            begin_round(self);
        }
        cleaner_look(self->cleaner);
        evict(self);
    }
    loop_timer_start(logd->loop, timer,
                     logd->options.ship_look_ms); /* the turn after it looks for uploads */
}

void shipper_turn(struct shipper *self)
{
    if (self->stage != IDLE) {
        go_on(self);
    }
    if (self->stage == IDLE) {
        begin(self);
    }
    loader_turn(self->loader);
    proof_turn(self->proof);
    cleaner_turn(self->cleaner);
}

struct shipper *shipper_new(struct logd *logd)
{
    struct shipper *self = MEM_NEW(struct shipper);
    self->logd = logd;
    self->store = store_new(logd);
    self->loader = loader_new(logd, self->store);
    self->proof = proof_new(logd, self->store);
    self->cleaner = cleaner_new(logd, self->store);
    self->seed = entropy_u64();
    self->uploads = metrics_counter(logd->options.metrics, "railgun_ship_uploads_total");
    self->errors = metrics_counter(logd->options.metrics, "railgun_ship_upload_errors_total");
    wheel_timer_init(&self->timer, on_timer, self);
    return self;
}

void shipper_destroy(struct shipper **self)
{
    if (*self == NULL) {
        return;
    }
    wheel_cancel(loop_wheel((*self)->logd->loop), &(*self)->timer);
    pack_destroy(&(*self)->pack);
    slice_release(&(*self)->content);
    cleaner_destroy(&(*self)->cleaner);
    loader_destroy(&(*self)->loader);
    proof_destroy(&(*self)->proof);
    store_destroy(&(*self)->store);
    MEM_FREE(*self);
}

void shipper_ship(struct shipper *self, struct stream *stream)
{
    stream->ship_upto = stream->next_offset;
    stream->wants_head = stream->has_new_groups || stream->head_index != stream->applied_index;
    self->pause_until_ms = 0;
    logd_start_saving(self->logd); /* this also looks for records to copy into chunks */
}

void shipper_receive(struct shipper *self, const struct bus_message *message)
{
    if (message->type == RAILGUN__BUS_TYPE__BUS_CATALOG_STORE) {
        store_ask_settings(self->store);
        return;
    }
    store_take_state(self->store, message->meta);
    proof_forget(self->proof);
    if (!wheel_timer_is_running(&self->timer)) {
        self->round_ms = loop_now_ms(self->logd->loop) + self->logd->options.ship_ms / FIRST_ROUND;
        loop_timer_start(self->logd->loop, &self->timer, 0);
    }
}

struct store *shipper_store(const struct shipper *self)
{
    return self->store;
}

void shipper_on_up(struct shipper *self, const struct bus_link *link)
{
    store_on_up(self->store, link);
}

void shipper_on_down(struct shipper *self, const struct bus_link *link)
{
    store_on_down(self->store, link);
}
