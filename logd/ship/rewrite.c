/* rewrite: see the header. Owns the queue of folders, and one request or thread at a time. Must
 * never delete an object before it has read one that replaces it.
 *
 * A folder is listed. Then, from the last object down, those that another one replaces are deleted.
 * Then, from the first one up, new objects are written. `step` begins each action while nothing is
 * awaited. What fails is left to the next round. */
#include "logd/ship/rewrite.h"

#include "common/base/rand.h"
#include "common/base/search.h"
#include "logd/chunk/remake.h"
#include "logd/chunk/task.h"
#include "logd/recovery/join.h"
#include "logd/ship/keys.h"
#include "logd/ship/proof.h"
#include "logd/ship/requests.h"
#include "logd/stream/body.h"

enum {
    SMALL_PARTS = 16,        /* of a usual object */
    HEAD_BYTES = 16 << 10,   /* read at first: enough for most heads */
    INLINE_BYTES = 64 << 10, /* need no thread */
    /* Objects that may not be worth it are drawn by lot: about so many bytes of a folder. */
    TRIAL_BYTES = 256 << 20,
};

struct folder {
    struct list link;
    struct uuid id;
    uint64_t log_group;
    uint64_t term;
    uint64_t repairs;
    uint64_t end; /* only objects below this offset are touched */
    struct offset_set gone;
};

struct item {
    struct chunk_object object;
    uint64_t mark_from;
    bool is_out; /* it is no source of a new object */
};

struct rewriter {
    struct logd *logd;
    struct store *store;
    uint64_t *rewrites; /* counters */
    uint64_t *deletes;
    uint64_t *errors;
    struct list queue;
    struct hash *queued; /* the same folders and the current one, by ID */
    struct listing listing;
    /* the folder whose turn it is; NULL: none */
    struct folder *folder;
    bool is_waiting; /* for the store */
    bool is_given_up;
    struct item *items;
    size_t count;
    size_t capacity;
    uint64_t bytes;    /* of all items, before compression */
    size_t unjudged;   /* the items before this one may still be deleted */
    struct item *heir; /* the lowest of the others that no item replaces */
    bool is_heir_read;
    size_t next; /* the items from this one on may still be written again */
    /* the objects that are being read: */
    struct remake remake;
    size_t fetched;
    size_t head_bytes; /* that were asked for */
    bool is_trial;
    bool is_running; /* the task */
    struct task task;
};

/* Returns the stream if this node may still change its objects, else NULL. */
static struct stream *current(const struct rewriter *self)
{
    const struct folder *folder = self->folder;
    struct stream *stream = streams_find(self->logd, folder->log_group);
    bool is_right = stream != NULL && stream_may_upload(stream) && !stream_is_gone(stream) &&
                    stream->term == folder->term && stream->repairs == folder->repairs &&
                    stream->ship.missing == NULL && !erasure_is_open(stream);
    return is_right && !self->is_given_up && store_is_usable(self->store) ? stream : NULL;
}

static void report(const struct rewriter *self, int error)
{
    ++*self->errors;
    log_warn("objects in the store cannot be made smaller",
             "log_group=%" PRIu64 " error=%s action=\"they stay; tried again within a day\"",
             self->folder->log_group, err_name(error));
}

/* The end of a request without which the folder cannot go on. */
static void on_done(void *ud, int error)
{
    struct rewriter *self = ud;
    self->is_waiting = false;
    if (error != 0) {
        self->is_given_up = true;
        report(self, error);
    }
}

static void await(struct rewriter *self, int error)
{
    self->is_waiting = true;
    if (error != 0) {
        on_done(self, error);
    }
}

/* --- the list --- */

static uint64_t small_bytes(const struct rewriter *self)
{
    return self->logd->options.ship_above / SMALL_PARTS;
}

static bool has_gone(const struct rewriter *self, const struct chunk_object *object)
{
    return offset_set_count(&self->folder->gone, object->first, object->last + 1) != 0;
}

/* Keep an object if all its records are the stream's, and there may be something to do. */
static void on_name(void *ud, struct span name, uint64_t bytes)
{
    (void) bytes;
    struct rewriter *self = ud;
    const struct stream *stream = current(self);
    struct chunk_object object;
    if (stream == NULL || chunk_object_parse(name, &object) != 0 ||
        object.last >= self->folder->end) {
        return;
    }
    const struct shipped_mark *mark = shipped_find(&stream->shipped, object.last);
    bool is_own = mark != NULL && mark->mark == object.mark && mark->from <= object.first &&
                  uuid_equal(&mark->stream, &object.stream);
    bool overlaps = self->count != 0 && self->items[self->count - 1].object.last >= object.first;
    if (is_own && (overlaps || object.raw_bytes < small_bytes(self) || has_gone(self, &object))) {
        MEM_GROW(self->items, self->count, self->capacity, 16);
        self->items[self->count++] = (struct item){object, mark->from, false};
        self->bytes += object.raw_bytes;
    }
}

static int order(uint64_t a, uint64_t b)
{
    return (a > b) - (a < b);
}

/* An object can replace only those before it. The order depends on nothing but the names, so two
 * nodes that both believe to lead never delete two objects in favour of each other. */
static int heirs_last(const void *left, const void *right)
{
    const struct chunk_object *a = &((const struct item *) left)->object;
    const struct chunk_object *b = &((const struct item *) right)->object;
    int result = order(a->last, b->last);
    result = result != 0 ? result : order(b->first, a->first);
    result = result != 0 ? result : order(b->raw_bytes, a->raw_bytes);
    return result != 0 ? result : order(a->random, b->random);
}

static void on_listed(void *ud, int error)
{
    struct rewriter *self = ud;
    sort_items(self->items, self->count, sizeof(*self->items), heirs_last);
    self->unjudged = self->count;
    on_done(self, error);
}

/* --- reading objects --- */

static void drop_sources(struct rewriter *self)
{
    remake_release(&self->remake);
    self->fetched = 0;
    self->is_trial = false;
}

static void add_source(struct rewriter *self, const struct item *item)
{
    self->remake.sources[self->remake.count++] = item->object;
}

/* Ask for the first bytes of the next source; 0: for all. */
static void fetch(struct rewriter *self, uint64_t bytes, bus_done_fn *done)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_name(&self->remake.sources[self->fetched], name);
    await(self, store_get(self->store, name, 0, bytes, done, self));
}

/* An object that the store does not give must not hold up the others. */
static bool has_come(struct rewriter *self, int error)
{
    self->is_waiting = false;
    if (error != 0) {
        drop_sources(self);
    }
    if (error != 0 && error != ERR_NOT_FOUND) { /* a list may be out of date */
        report(self, error);
    }
    return error == 0;
}

static void on_source(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct rewriter *self = ud;
    if (has_come(self, request_error(outcome, reply))) {
        self->remake.contents[self->fetched++] = slice_ref(&reply->body);
    }
}

static int work(void *ud)
{
    return remake_run(ud);
}

static void on_worked(void *ud)
{
    loop_wake(ud);
}

static void start_task(struct rewriter *self, const struct stream *stream)
{
    struct remake *remake = &self->remake;
    uint64_t bytes = 0;
    for (size_t i = 0; i < remake->count; i++) {
        bytes += remake->sources[i].raw_bytes;
    }
    remake->gone = &self->folder->gone;
    remake->key_id = stream->shipped.key_id;
    self->task = (struct task){
        .work = work, .work_ud = remake, .done = on_worked, .done_ud = self->logd->loop};
    int error = keys_open(self->store, stream, remake->key) == 0 ? 0 : ERR_DENIED;
    if (error == 0 && bytes <= INLINE_BYTES) {
        task_run(&self->task);
    } else if (error == 0) {
        error = task_start(&self->task);
    }
    self->is_running = error == 0;
    on_done(self, error);
}

static void on_written(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct rewriter *self = ud;
    *self->rewrites += request_error(outcome, reply) == 0;
    on_done(self, request_error(outcome, reply));
}

/* Never take it back, even after an error: the next leader may already have deleted the sources. */
static void put(struct rewriter *self)
{
    struct remake *remake = &self->remake;
    char name[CHUNK_OBJECT_NAME_BYTES];
    struct slice content = {.owner = payload_copy(buf_span(&remake->content))};
    if (content.owner == NULL) {
        on_done(self, ERR_NO_MEMORY);
        return;
    }
    content.bytes = payload_span(content.owner);
    remake->object.random = proof_random(content.bytes.size);
    chunk_object_name(&remake->object, name);
    await(self, store_put(self->store, name, &content, on_written, self));
    slice_release(&content);
}

/* Is the new object smaller than this, and so the heir of its only source? What is left of a packed
 * batch is plain, and has more bytes before compression. Then the name gets the source's number,
 * lowered as the stored bytes are. */
static bool name_as_smaller(struct remake *remake, uint64_t most)
{
    if (remake->object.raw_bytes >= most) {
        remake->object.raw_bytes =
            remake->sources[0].raw_bytes * remake->content.size / remake->contents[0].bytes.size;
    }
    return remake->object.raw_bytes < most;
}

static void end_task(struct rewriter *self, struct stream *stream)
{
    struct remake *remake = &self->remake;
    int error = task_end(&self->task);
    uint64_t most = remake->sources[0].raw_bytes / (self->is_trial ? 2 : 1);
    self->is_running = false;
    if (error == ERR_CORRUPT) {
        const struct chunk_object *damaged = &remake->sources[remake->failed];
        proof_note_missing(stream, damaged->first, damaged->last);
    } else if (error != 0 && error != ERR_INCOMPLETE) { /* that one: its blanks are too young */
        report(self, error);
    } else if (error == 0 && remake->only_checks) {
        self->heir->is_out = false;
    } else if (error == 0 && (remake->count > 1 || name_as_smaller(remake, most))) {
        put(self);
    }
    drop_sources(self);
}

/* --- deleting --- */

static void on_deleted(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct rewriter *self = ud;
    int error = request_error(outcome, reply);
    *self->deletes += error == 0;
    on_done(self, error != ERR_NOT_FOUND ? error : 0);
}

/* The highest goes first: a reader of the list sees a gap if the next object begins later. */
static void judge_next(struct rewriter *self)
{
    struct item *item = &self->items[self->unjudged - 1];
    char name[CHUNK_OBJECT_NAME_BYTES];
    if (self->heir == NULL || item->object.first < self->heir->object.first ||
        heirs_last(item, self->heir) == 0) { /* a list may have a name twice */
        self->heir = item;
        self->is_heir_read = false;
        self->unjudged--;
    } else if (!self->is_heir_read) {
        self->is_heir_read = true;
        self->heir->is_out = true; /* until it is found intact */
        self->remake.only_checks = true;
        add_source(self, self->heir);
    } else {
        item->is_out = true;
        self->unjudged--;
        if (!self->heir->is_out) {
            chunk_object_name(&item->object, name);
            await(self, store_remove(self->store, name, on_deleted, self));
        }
    }
}

/* --- choosing sources --- */

static void on_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct rewriter *self = ud;
    const struct stream *stream = current(self);
    struct chunk head = {0};
    size_t size = 0;
    if (!has_come(self, request_error(outcome, reply)) || stream == NULL) {
        return;
    }
    if (chunk_heads_bytes(reply->body.bytes, &size) == 0 && size > self->head_bytes) {
        self->head_bytes = size;
        fetch(self, size, on_head);
        return;
    }
    enum remake_gain gain = REMAKE_PERHAPS;
    if (keys_open(self->store, stream, self->remake.key) == 0 &&
        chunk_open(&head, reply->body.bytes, self->remake.key) == 0) {
        gain = remake_estimate(&head, &self->folder->gone);
    }
    chunk_close(&head);
    self->is_trial = gain == REMAKE_PERHAPS;
    if (gain == REMAKE_LITTLE ||
        (self->is_trial && entropy_u64() % max_u64(self->bytes, 1) >= TRIAL_BYTES)) {
        drop_sources(self);
    }
}

/* Take a row of small objects from the next one on, or ask whether that one has enough waste. */
static void choose_next(struct rewriter *self, const struct stream *stream)
{
    const struct item *items[REMAKE_SOURCES_MAX];
    struct row_piece pieces[REMAKE_SOURCES_MAX];
    struct row_rule rule = join_rule(stream, small_bytes(self), REMAKE_SOURCES_MAX);
    const struct item *first = &self->items[self->next++];
    const struct item *before = first;
    size_t count = 0;
    if (first->is_out) {
        return;
    }
    for (const struct item *item = first;
         item < self->items + self->count && count < REMAKE_SOURCES_MAX; item++) {
        if (!item->is_out) {
            uint64_t needed = offset_set_skip(&self->folder->gone, before->object.last + 1);
            bool follows = item->mark_from == before->mark_from && item->object.first <= needed;
            pieces[count] =
                (struct row_piece){item->object.raw_bytes, item->object.last_ts_us, follows};
            items[count++] = before = item;
        }
    }
    struct row row = row_find(&rule, pieces, count);
    for (size_t i = 0; i < row.count && i < count; i++) {
        add_source(self, items[i]);
        self->next = (size_t) (items[i] - self->items) + 1;
    }
    if (row.count == 0 && first->object.raw_bytes > ROW_PIECE_BYTES_MIN &&
        has_gone(self, &first->object)) {
        add_source(self, first);
        self->head_bytes = HEAD_BYTES;
        fetch(self, HEAD_BYTES, on_head);
    }
}

/* --- folders --- */

static void free_folder(struct rewriter *self, struct folder *folder)
{
    (void) hash_remove(self->queued, uuid_span(&folder->id)); /* it is there */
    offset_set_release(&folder->gone);
    mem_free(folder);
}

static void begin_folder(struct rewriter *self)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    self->folder = LIST_ENTRY(list_pop_front(&self->queue), struct folder, link);
    self->is_given_up = false;
    self->count = self->capacity = self->unjudged = self->next = 0;
    self->bytes = 0;
    self->heir = NULL;
    if (current(self) != NULL) {
        chunk_object_folder(&self->folder->id, name);
        self->is_waiting = true;
        listing_start(&self->listing, name);
    }
}

static void end_folder(struct rewriter *self)
{
    (void) task_end(&self->task); /* nobody needs its result */
    self->is_running = false;
    drop_sources(self);
    MEM_FREE(self->items);
    free_folder(self, self->folder);
    self->folder = NULL;
}

static void step(struct rewriter *self)
{
    struct stream *stream = current(self);
    INVARIANT(self->unjudged == 0 || self->next == 0);
    if (stream == NULL || (self->remake.count == 0 && self->next == self->count)) {
        end_folder(self);
    } else if (self->is_running) {
        end_task(self, stream);
    } else if (self->fetched < self->remake.count) {
        fetch(self, 0, on_source);
    } else if (self->remake.count != 0) {
        start_task(self, stream);
    } else if (self->unjudged != 0) {
        judge_next(self);
    } else {
        choose_next(self, stream);
    }
}

void rewriter_turn(struct rewriter *self)
{
    while (!rewriter_is_idle(self) && !self->is_waiting && !self->logd->draining &&
           (!self->is_running || task_is_done(&self->task))) {
        if (self->folder != NULL) {
            step(self);
        } else if (store_is_usable(self->store)) {
            begin_folder(self);
        } else {
            return;
        }
    }
}

void rewriter_add(struct rewriter *self, const struct stream *stream, const struct uuid *folder,
                  const struct rewrite_scope *scope)
{
    if (scope->shipped_end <= scope->first_offset ||
        hash_get(self->queued, uuid_span(folder)) != NULL) {
        return;
    }
    struct folder *new = MEM_NEW(struct folder);
    *new = (struct folder){.id = *folder,
                           .log_group = stream->log_group,
                           .term = stream->term,
                           .repairs = stream->repairs,
                           .end = scope->shipped_end};
    if (scope->first_offset > 1) {
        offset_set_add(&new->gone, 1, scope->first_offset - 1);
    }
    /* The stream must have removed them, too: its data directory may have been set back. */
    offset_set_add_from(&new->gone, scope->removed, 0, stream->first_offset);
    for (struct range run = {0}; offset_set_find_from(scope->removed, run.last + 1, &run);) {
        offset_set_add_from(&new->gone, &stream->removal.removed, run.first, run.last + 1);
    }
    (void) hash_put(self->queued, uuid_span(&new->id), new); /* it is new */
    list_push_back(&self->queue, &new->link);
}

void rewriter_forget(struct rewriter *self)
{
    self->is_given_up = true;
}

bool rewriter_uses(const struct rewriter *self, const struct stream *stream)
{
    return self->folder != NULL && self->folder->log_group == stream->log_group;
}

bool rewriter_is_idle(const struct rewriter *self)
{
    return self->folder == NULL && list_is_empty(&self->queue);
}

static void rewriter_on_end(void *ud)
{
    struct rewriter *self = ud;
    if (self->folder != NULL) {
        end_folder(self);
    }
    while (!list_is_empty(&self->queue)) {
        free_folder(self, LIST_ENTRY(list_pop_front(&self->queue), struct folder, link));
    }
    hash_destroy(&self->queued);
    listing_release(&self->listing);
}

struct rewriter *rewriter_new(struct logd *logd, struct store *store)
{
    struct rewriter *self = OWNER_NEW(logd->owner, struct rewriter);
    struct metrics *metrics = logd->options.metrics;
    self->logd = logd;
    self->store = store;
    self->queued = hash_new();
    list_init(&self->queue);
    self->listing =
        (struct listing){.store = store, .visit = on_name, .done = on_listed, .ud = self};
    self->rewrites = metrics_counter(
        metrics, "railgun_ship_rewrites_total",
        "Objects that were written to replace small ones, or one with many removed records.");
    self->errors = metrics_counter(metrics, "railgun_ship_rewrite_errors_total",
                                   "Failures to replace such objects; they are tried again.");
    self->deletes = metrics_counter(metrics, "railgun_ship_deletes_total",
                                    "Objects deleted in the object store.");
    owner_on_end(logd->workers, rewriter_on_end, self);
    return self;
}
