/* load: see the header. Owns the fetches that are going on, and the heads of the objects that were
 * used last. An object is used only if its mark is right for the offset (chunk/shipped.h). */
#include "logd/ship/load.h"

#include <openssl/crypto.h>

#include "common/base/str.h"
#include "common/wire/tier.view.h"
#include "logd/ship/proof.h"
#include "logd/stream/body.h"
#include "logd/stream/wants.h"

enum {
    LOADS_MAX = 4,
    OBJECTS_MAX = 32, /* whose heads are kept */
    LIST_MAX = 32,
    PAGES_MAX = 16,        /* lists that are kept */
    HEAD_BYTES = 16 << 10, /* read at first: enough for most heads */
    /* a fetch ends after so many bytes of records, before compression */
    PIECE_BYTES = 4 << 20,
    /* A fetch ends after a block whose number is a multiple of this. So all nodes fetch the same
     * parts, and find them in the cache. */
    PIECE_BLOCKS = 16,
    PAUSE_MS = 500, /* after a failure */
    MISSING_PAUSE_MS = 10000,
};

struct source {    /* an object whose head was read */
    uint64_t used; /* higher: used later; 0: free */
    struct chunk_object object;
    struct chunk chunk;
};

struct page { /* the objects of a list: a reader soon needs the following ones */
    struct chunk_object objects[LIST_MAX];
    size_t count;
};

struct load {
    struct loader *loader;
    bool is_active;
    uint64_t log_group;
    uint64_t offset;
    uint64_t mark;                       /* of the object with the offset */
    struct uuid stream;                  /* in whose folder it is */
    char after[CHUNK_OBJECT_NAME_BYTES]; /* list the names after this one */
    struct chunk_object names[LIST_MAX]; /* the objects that may have the offset */
    size_t count;
    size_t next;
    bool is_recalled; /* the names or the source are from an earlier fetch */
    bool has_doubted; /* a listed object was not found */
    struct buf head;
    struct source *source;
    struct chunk_block block; /* the first one that is fetched */
    uint32_t blocks;          /* 0: none yet */
    /* the offset after them; before that, the offset after the records that have no other object */
    uint64_t end;
};

struct loader {
    struct logd *logd;
    struct store *store;
    struct load loads[LOADS_MAX];
    struct source sources[OBJECTS_MAX];
    struct page pages[PAGES_MAX];
    size_t lists;
    uint64_t uses;
    uint64_t *fetches; /* counters */
    uint64_t *errors;
};

static void source_close(struct source *self)
{
    chunk_close(&self->chunk);
    *self = (struct source){0};
}

static void loader_on_end(void *ud)
{
    struct loader *self = ud;
    for (size_t i = 0; i < OBJECTS_MAX; i++) {
        source_close(&self->sources[i]);
    }
    for (size_t i = 0; i < LOADS_MAX; i++) {
        buf_release(&self->loads[i].head);
    }
}

struct loader *loader_new(struct logd *logd, struct store *store)
{
    struct loader *self = OWNER_NEW(logd->owner, struct loader);
    self->logd = logd;
    self->store = store;
    self->fetches = metrics_counter(logd->options.metrics, "railgun_ship_fetches_total",
                                    "Reads of records from the object store.");
    self->errors = metrics_counter(
        logd->options.metrics, "railgun_ship_fetch_errors_total",
        "Reads of records from the object store that failed; they are tried again.");
    owner_on_end(logd->workers, loader_on_end, self);
    return self;
}

/* --- the end of a fetch --- */

static void end(struct load *self, uint64_t first, uint64_t end)
{
    self->is_active = false;
    buf_release(&self->head);
    ++*self->loader->fetches;
    wants_end(self->loader->logd, self->log_group, first, end);
}

/* Another fetch brings the records. If it fails, this one is tried again. */
static void leave(struct load *self)
{
    self->is_active = false;
    buf_release(&self->head);
    (void) wants_fail(self->loader->logd, self->log_group, self->offset, PAUSE_MS);
}

/* Objects may have been uploaded again under other names. */
static void forget_pages(struct loader *self)
{
    for (size_t i = 0; i < PAGES_MAX; i++) {
        self->pages[i].count = 0;
    }
}

/* Try again later. `reason` is logged; "": log nothing. Returns true if it is the first failure. */
static bool fail(struct load *self, uint64_t pause_ms, const char *reason)
{
    char name[CHUNK_OBJECT_NAME_BYTES] = "";
    self->is_active = false;
    buf_release(&self->head);
    ++*self->loader->errors;
    forget_pages(self->loader);
    if (self->source != NULL) {
        chunk_object_name(&self->source->object, name);
    } else if (self->next < self->count) {
        chunk_object_name(&self->names[self->next], name);
    }
    bool is_first = wants_fail(self->loader->logd, self->log_group, self->offset, pause_ms);
    if (is_first && reason[0] != '\0') {
        log_error("records cannot be read from the object store",
                  "log_group=%" PRIu64 " offset=%" PRIu64
                  " object=%s reason=\"%s\" action=\"trying again\"",
                  self->log_group, self->offset, name, reason);
    }
    return is_first;
}

/* No object has the records up to before `end`. This disk or another replica may have them. */
static void note_missing(const struct load *self, uint64_t end)
{
    struct stream *stream = streams_find(self->loader->logd, self->log_group);
    if (stream != NULL) {
        stream_note_missing(stream, self->offset, end);
    }
    if (stream != NULL && shipped_find(&stream->shipped, self->offset) != NULL) {
        proof_note_missing(stream, self->offset, self->offset); /* the audit finds the others */
    }
}

static void fail_missing(struct load *self)
{
    const struct stream *stream = streams_find(self->loader->logd, self->log_group);
    if (stream != NULL && offset_set_has(&stream->removal.removed, self->offset)) {
        end(self, self->offset, self->offset + 1); /* removed meanwhile */
        return;
    }
    note_missing(self, self->end);
    (void) fail(self, MISSING_PAUSE_MS,
                "no object has them: restore the object from a copy of the store, or let groups "
                "continue after these records: `adminctl group seek`");
}

/* The request to the store has failed. */
static void fail_answer(struct load *self, enum bus_outcome outcome,
                        const struct bus_message *reply)
{
    char reason[600] = "";
    if (outcome == BUS_OK) {
        (void) str_escape(error_view(reply->meta).detail, reason, sizeof(reason));
    }
    (void) fail(self, PAUSE_MS, reason);
}

/* --- records --- */

static void ask_head(struct load *self);
static void ask_list(struct load *self);

/* An erasure deletes an object as soon as it has stored the next one. So even a new list may lack
 * the right name, and is asked for once more. */
static void doubt_list(struct load *self, int error)
{
    self->is_recalled |= error == ERR_NOT_FOUND && !self->has_doubted;
    self->has_doubted |= error == ERR_NOT_FOUND;
}

/* A blank for a kept record says nothing: the disk or another object may have it. Let the block
 * begin after such blanks, and the fetch end before them. Returns 0; ERR_INCOMPLETE if the wanted
 * record is one of them; or ERR_CORRUPT. */
static int leave_out_hollows(struct load *self, const struct stream *stream,
                             struct chunk_block *block, struct chunk_records *records)
{
    struct chunk_records rest = *records;
    struct chunk_batch batch;
    int more = 0;
    while (rest.next < self->end && (more = chunk_batch_next(&rest, &batch)) == 1) {
        uint64_t end = min_u64(batch.base + batch.count, self->end);
        if (batch.batch.size != 0 || stream_has_removed(stream, batch.base, end)) {
            continue;
        }
        if (end > self->offset) {
            self->end = batch.base > self->offset ? batch.base : end;
            return batch.base > self->offset ? 0 : ERR_INCOMPLETE;
        }
        block->records -= (uint32_t) (end - block->first);
        block->first = end;
        *records = rest;
    }
    return more < 0 ? more : 0;
}

/* Where the objects with this mark of the stream end. */
static uint64_t end_of_mark(const struct shipped *shipped, const struct shipped_mark *mark)
{
    return mark == &shipped->marks[shipped->count - 1] ? shipped->end : mark[1].from;
}

/* Take the blocks that were fetched, unless a replica with another history has begun meanwhile. */
static int take_records(struct load *self, struct span bytes)
{
    const struct stream *stream = streams_find(self->loader->logd, self->log_group);
    const struct shipped_mark *mark =
        stream != NULL ? shipped_find(&stream->shipped, self->offset) : NULL;
    const struct chunk *chunk = &self->source->chunk;
    struct chunk_block block = self->block;
    int error = 0;
    if (mark == NULL || mark->mark != self->mark || !stream_is_kept(stream)) {
        return 0;
    }
    self->end = min_u64(self->end, end_of_mark(&stream->shipped, mark));
    for (uint32_t i = 0; error == 0 && i < self->blocks && block.first < self->end; i++) {
        LOCAL_BUF(content);
        struct chunk_records records;
        struct chunk_block part = block;
        size_t at = block.position - self->block.position;
        error = bytes.size < at + block.bytes
                    ? ERR_CORRUPT
                    : chunk_read_stored(chunk, &block, span_make(bytes.data + at, block.bytes),
                                        &content, &records);
        if (error == 0 && chunk->has_blanks) {
            error = leave_out_hollows(self, stream, &part, &records);
        }
        if (error == 0 && part.first < self->end) {
            error = cold_put(self->loader->logd->cold, self->log_group, &part, self->end, &records,
                             &content);
        }
        (void) chunk_block_next(chunk, &block);
    }
    return error;
}

static void on_records(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct load *self = ud;
    if (self->source->used == 0) { /* another fetch has found that the object is unusable */
        (void) fail(self, PAUSE_MS, "");
        return;
    }
    if (outcome != BUS_OK || (reply->status != 0 && reply->status != ERR_NOT_FOUND)) {
        fail_answer(self, outcome, reply);
        return;
    }
    int error = reply->status != 0 ? reply->status : take_records(self, reply->body.bytes);
    if (error == 0) {
        end(self, self->block.first, self->end);
        return;
    }
    doubt_list(self, error);
    /* the records were uploaded again, or the object was replaced */
    if (self->next + 1 < self->count || error == ERR_INCOMPLETE ||
        (error == ERR_NOT_FOUND && self->is_recalled)) {
        source_close(self->source);
        self->source = NULL;
        self->blocks = 0;
        self->next = min_u64(self->next + 1, self->count);
        buf_reset(&self->head);
        ask_head(self);
        return;
    }
    bool is_first = fail(self, PAUSE_MS, err_reason(error));
    source_close(self->source);
    if (error == ERR_CORRUPT && !is_first) { /* not only on its way */
        note_missing(self, self->block.first + self->block.records);
    }
}

/* Does another fetch bring this block? Clients ask for several pages at once. */
static bool is_coming(const struct load *self)
{
    for (size_t i = 0; i < LOADS_MAX; i++) {
        const struct load *other = &self->loader->loads[i];
        if (other != self && other->is_active && other->blocks != 0 &&
            other->source->object.random == self->source->object.random &&
            other->block.number <= self->block.number &&
            self->block.number < other->block.number + other->blocks) {
            return true;
        }
    }
    return false;
}

static void ask_records(struct load *self)
{
    const struct chunk *chunk = &self->source->chunk;
    char name[CHUNK_OBJECT_NAME_BYTES];
    uint64_t raw_bytes = 0;
    uint64_t bytes = 0;
    self->source->used = ++self->loader->uses;
    if (!chunk_find_offset(chunk, self->offset, &self->block) || self->block.first > self->offset) {
        self->end = self->block.first > self->offset ? self->block.first : self->end;
        fail_missing(self);
        return;
    }
    if (is_coming(self)) {
        leave(self);
        return;
    }
    struct chunk_block block = self->block;
    do {
        raw_bytes += block.raw_bytes;
        bytes += block.bytes;
        self->blocks++;
        self->end = block.first + block.records;
    } while (raw_bytes < PIECE_BYTES && block.number % PIECE_BLOCKS != 0 &&
             chunk_block_next(chunk, &block));
    chunk_object_name(&self->source->object, name);
    if (store_get(self->loader->store, name, self->block.position, bytes, on_records, self) != 0) {
        (void) fail(self, PAUSE_MS, "");
    }
}

/* --- the head of an object --- */

static struct source *free_source(struct loader *self)
{
    struct source *oldest = NULL;
    for (size_t i = 0; i < OBJECTS_MAX; i++) {
        struct source *source = &self->sources[i];
        bool is_busy = false;
        for (size_t j = 0; j < LOADS_MAX; j++) {
            is_busy = is_busy || (self->loads[j].is_active && self->loads[j].source == source);
        }
        if (!is_busy && (oldest == NULL || source->used < oldest->used)) {
            oldest = source;
        }
    }
    source_close(oldest);
    return oldest;
}

/* Returns ERR_DENIED if no master key opens the stream's key, or another error if the object is not
 * complete. */
static int open_head(struct load *self)
{
    const struct stream *stream = streams_find(self->loader->logd, self->log_group);
    uint8_t key[CHUNK_KEY_BYTES];
    struct chunk chunk = {0};
    if (stream == NULL) {
        return ERR_NOT_FOUND;
    }
    int error = chunk_key_unwrap(store_master_keys(self->loader->store), &stream->shipped.key_id,
                                 span_make(stream->shipped.key, CHUNK_WRAPPED_BYTES), key);
    error = error == ERR_CORRUPT ? ERR_DENIED : error;
    error = error == 0 ? chunk_open(&chunk, buf_span(&self->head), key) : error;
    OPENSSL_cleanse(key, sizeof(key));
    if (error != 0) {
        return error;
    }
    self->source = free_source(self->loader);
    self->source->object = self->names[self->next];
    self->source->chunk = chunk;
    return 0;
}

static void on_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct load *self = ud;
    size_t size = 0;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    if (error != 0 && error != ERR_NOT_FOUND) {
        fail_answer(self, outcome, reply);
        return;
    }
    if (error == 0) {
        buf_append(&self->head, reply->body.bytes);
        error = chunk_heads_bytes(buf_span(&self->head), &size);
    }
    if (error == 0 && size > self->head.size && reply->body.bytes.size != 0) {
        ask_head(self); /* the rest */
        return;
    }
    error = error == 0 ? open_head(self) : error;
    if (error == 0) {
        ask_records(self);
        return;
    }
    if (error == ERR_DENIED) {
        (void) fail(
            self, MISSING_PAUSE_MS,
            "the cluster lacks the master key for them: `adminctl store take-over --key FILE "
            "--yes` "
            "gives it back");
        return;
    }
    doubt_list(self, error);
    /* An upload that failed may have left an incomplete object. The next object has its records. */
    self->next++;
    buf_reset(&self->head);
    ask_head(self);
}

static void ask_head(struct load *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    size_t size = 0;
    if (self->next == self->count && self->is_recalled) {
        forget_pages(self->loader);
        self->is_recalled = false;
        self->count = self->next = 0;
        chunk_object_before(&self->stream, self->offset, self->after);
        ask_list(self);
        return;
    }
    if (self->next == self->count) {
        fail_missing(self);
        return;
    }
    chunk_object_name(&self->names[self->next], name);
    if (self->head.size == 0 || chunk_heads_bytes(buf_span(&self->head), &size) != 0) {
        size = HEAD_BYTES;
    }
    if (store_get(self->loader->store, name, self->head.size, size - self->head.size, on_head,
                  self) != 0) {
        (void) fail(self, PAUSE_MS, "");
    }
}

/* --- the objects that may have the offset --- */

static void on_list(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct load *self = ud;
    if (outcome != BUS_OK || reply->status != 0) {
        fail_answer(self, outcome, reply);
        return;
    }
    struct tier_list_ok_view listed = tier_list_ok_view(reply->meta);
    bool may_follow = false;
    struct page *page = &self->loader->pages[self->loader->lists++ % PAGES_MAX];
    page->count = 0;
    for (struct span item; self->count < LIST_MAX && view_next_bytes(&listed.objects, &item);) {
        struct chunk_object *object = &self->names[self->count];
        if (chunk_object_parse(tier_object_view(item).name, object) != 0) {
            continue;
        }
        chunk_object_name(object, self->after);
        if (page->count < LIST_MAX) {
            page->objects[page->count++] = *object;
        }
        /* Names are sorted by last offset. So after an object with the right mark, no later page of
         * the list is needed. */
        may_follow = object->mark != self->mark;
        uint64_t end = object->first > self->offset ? object->first : object->last + 1;
        self->end = !may_follow && end < self->end ? end : self->end;
        self->count += !may_follow && object->first <= self->offset;
    }
    if (self->count == 0 && listed.more && may_follow) {
        ask_list(self);
    } else {
        ask_head(self);
    }
}

static void ask_list(struct load *self)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_folder(&self->stream, folder);
    if (store_list(self->loader->store, folder, self->after, LIST_MAX, on_list, self) != 0) {
        (void) fail(self, PAUSE_MS, "");
    }
}

static struct source *find_source(struct loader *self, const struct shipped_mark *mark,
                                  uint64_t offset)
{
    for (size_t i = 0; i < OBJECTS_MAX; i++) {
        struct source *source = &self->sources[i];
        if (source->used != 0 && source->object.mark == mark->mark &&
            uuid_equal(&source->object.stream, &mark->stream) && source->object.first <= offset &&
            offset <= source->object.last) {
            return source;
        }
    }
    return NULL;
}

/* Take the objects with the offset from an earlier list. Returns false if none has any. */
static bool recall(struct load *self)
{
    for (size_t i = 0; i < PAGES_MAX && self->count == 0; i++) {
        const struct page *page = &self->loader->pages[i];
        for (size_t j = 0; j < page->count; j++) {
            const struct chunk_object *object = &page->objects[j];
            if (object->mark == self->mark && uuid_equal(&object->stream, &self->stream) &&
                object->first <= self->offset && self->offset <= object->last) {
                self->names[self->count++] = *object;
                self->end = object->last < self->end ? object->last + 1 : self->end;
            }
        }
    }
    return self->count != 0;
}

static void begin(struct load *self, struct want *want)
{
    struct loader *loader = self->loader;
    const struct stream *stream = streams_find(loader->logd, want->log_group);
    const struct shipped_mark *mark =
        stream != NULL ? shipped_find(&stream->shipped, want->offset) : NULL;
    want->is_begun = true;
    self->is_active = true;
    self->log_group = want->log_group;
    self->offset = want->offset;
    self->count = 0;
    self->next = 0;
    self->blocks = 0;
    self->source = NULL;
    if (stream == NULL || want->offset < stream->first_offset) {
        end(self, want->offset, want->offset + 1); /* removed meanwhile */
        return;
    }
    self->end = shipped_lacks(&stream->shipped, want->offset).last + 1;
    if (mark == NULL) {
        fail_missing(self);
        return;
    }
    self->end = end_of_mark(&stream->shipped, mark);
    self->mark = mark->mark;
    self->stream = mark->stream;
    chunk_object_before(&mark->stream, want->offset, self->after);
    self->is_recalled = true;
    self->has_doubted = false;
    self->source = find_source(loader, mark, want->offset);
    if (self->source != NULL) {
        ask_records(self);
        return;
    }
    self->is_recalled = recall(self);
    if (self->is_recalled) {
        ask_head(self);
    } else {
        ask_list(self);
    }
}

/* This also asks a store that does not work: its first answer shows that it works again. */
void loader_turn(struct loader *self)
{
    for (size_t i = 0; i < LOADS_MAX && self->logd->wants->count != 0; i++) {
        struct load *load = &self->loads[i];
        bool can_load = !load->is_active && store_master_keys(self->store).size != 0;
        struct want *want = can_load ? wants_next(self->logd) : NULL;
        if (want != NULL) {
            load->loader = self;
            begin(load, want);
        }
    }
}
