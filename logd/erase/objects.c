/* objects: see the header. Owns one request or thread at a time. Must never delete an object with a
 * kept record before it has read back the object that replaces it.
 *
 * A task lists the names that it has to look at, and then takes them one by one. `step` begins each
 * action while nothing is awaited. The first error ends the task. Nothing is saved: a new object
 * has no record that is gone, so a repeated task leaves it alone. */
#include "logd/erase/objects.h"

#include "common/base/str.h"
#include "common/chunk/relatives.h"
#include "logd/chunk/remake.h"
#include "logd/chunk/task.h"
#include "logd/consumers/remote.h"
#include "logd/ship/keys.h"
#include "logd/ship/proof.h"
#include "logd/ship/requests.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"

enum { HEAD_BYTES = 16 << 10 }; /* read at first: enough for most heads */

/* What is to be done next with the object `name`. */
enum action { CHOOSE, READ_HEAD, READ, REMAKE, WRITE, DELETE };

struct erase_objects {
    struct logd *logd;
    struct store *store;
    uint64_t *rewrites; /* counter */
    struct listing listing;
    struct writing writing;
    uint64_t told; /* the log group whose failure was logged last */
    /* the task: */
    int error;
    bool is_waiting; /* for the store */
    enum erase_task task;
    uint64_t log_group;
    uint64_t term;
    uint32_t repairs;
    uint64_t mark;      /* of this leader's uploads when the task began */
    bool must_confirm;  /* `names` may have an upload of a successor */
    uint64_t confirmed; /* the task goes on when this entry is applied */
    char head[CHUNK_OBJECT_NAME_BYTES];
    struct offset_set gone;
    struct buf ids;   /* struct uuid: the folders that are still to be listed or dropped */
    struct buf names; /* of CHUNK_OBJECT_NAME_BYTES each: the objects that are left */
    /* the object whose turn it is: */
    char name[CHUNK_OBJECT_NAME_BYTES];
    enum action action;
    size_t head_bytes;
    struct offset_set dead; /* its offsets that need no record */
    struct remake remake;
    struct task thread;
};

/* Returns the stream if this node may still change its objects, else NULL. */
static struct stream *current(const struct erase_objects *self)
{
    struct stream *stream = streams_find(self->logd, self->log_group);
    bool is_right = stream != NULL && stream_may_upload(stream) && stream->term == self->term &&
                    stream->repairs == self->repairs && stream->ship.missing == NULL;
    return is_right && store_is_usable(self->store) && !self->logd->draining ? stream : NULL;
}

/* The first result counts. */
static void end(struct erase_objects *self, int error)
{
    if (self->error != ERR_AGAIN) {
        return;
    }
    self->error = error != ERR_AGAIN ? error : ERR_TIER_UNAVAILABLE;
    self->logd->look_at_erasures = true;
    if (error != 0 && error != ERR_NOT_LEADER && self->told != self->log_group) {
        self->told = self->log_group;
        log_warn(
            "an erasure waits for the object store",
            "log_group=%" PRIu64 " object=\"%s\" error=%s action=\"tried again\" remedy=\"%s\"",
            self->log_group, self->name, err_name(self->error),
            error == ERR_DIFFERS ? "another stream was restored from the same objects: erase "
                                   "the same records there, and delete one of the streams for good"
                                 : "adminctl store check");
    }
}

static void on_done(void *ud, int error)
{
    struct erase_objects *self = ud;
    self->is_waiting = false;
    if (error != 0) {
        end(self, error);
    }
}

static void on_answer(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    on_done(ud, request_error(outcome, reply));
}

static void await(struct erase_objects *self, int error)
{
    self->is_waiting = true;
    if (error != 0) {
        on_done(self, error);
    }
}

/* --- listing --- */

/* Find the offsets of the object that need no record: those that are gone, and those that belong to
 * another history of the stream (chunk/shipped.h). */
static void find_dead(struct erase_objects *self, const struct shipped *shipped,
                      const struct chunk_object *object)
{
    offset_set_release(&self->dead);
    offset_set_add_from(&self->dead, &self->gone, object->first, object->last + 1);
    uint64_t at = object->first;
    for (size_t i = 0; i < shipped->count; i++) {
        const struct shipped_mark *mark = &shipped->marks[i];
        uint64_t mark_end = i + 1 < shipped->count ? mark[1].from : shipped->end;
        bool is_needed = mark->mark == 0 || /* it may have the only copy of these lost records */
                         (mark->mark == object->mark && uuid_equal(&mark->stream, &object->stream));
        if (is_needed && mark->from <= object->last && mark_end > at) {
            if (mark->from > at) {
                offset_set_add(&self->dead, at, mark->from - 1);
            }
            at = mark_end;
        }
    }
    if (at <= object->last) {
        offset_set_add(&self->dead, at, object->last);
    }
}

static bool is_to_be_seen(struct erase_objects *self, const struct stream *stream, const char *name)
{
    struct uuid id;
    struct chunk_object object;
    if (self->task == ERASE_HEADS) {
        return relatives_stream_of(span_of(name), &id) &&
               (!uuid_equal(&id, &stream->id) || strcmp(name, self->head) < 0);
    }
    if (chunk_object_parse(span_of(name), &object) != 0) {
        return false;
    }
    /* A later object counts only if it belongs to no history. This leader may not have committed
     * its own upload yet, and neither may a successor. */
    bool is_later = object.first >= stream->erasure.end;
    find_dead(self, &stream->shipped, &object);
    if (is_later &&
        (object.mark == shipper_mark(self->logd->shipper, stream) || object.mark == self->mark ||
         self->dead.total != object.last + 1 - object.first)) {
        return false;
    }
    self->must_confirm |= is_later;
    return self->dead.total != 0;
}

static void on_name(void *ud, struct span listed, uint64_t bytes)
{
    (void) bytes;
    struct erase_objects *self = ud;
    const struct stream *stream = current(self);
    char name[CHUNK_OBJECT_NAME_BYTES] = "";
    if (stream == NULL) {
        end(self, ERR_NOT_LEADER);
    } else if (str_copy(name, sizeof(name), listed) == 0 && is_to_be_seen(self, stream, name)) {
        buf_append(&self->names, span_make(name, sizeof(name)));
    }
}

static void take_folder(struct erase_objects *self)
{
    struct uuid id;
    char folder[CHUNK_OBJECT_NAME_BYTES];
    self->ids.size -= sizeof(id);
    memcpy(&id, self->ids.data + self->ids.size, sizeof(id));
    chunk_object_folder(&id, folder);
    if (self->task == ERASE_CACHED) {
        await(self, store_uncache(self->store, folder, on_answer, self));
        return;
    }
    folder[0] = self->task == ERASE_HEADS ? 'h' : 's';
    folder[strlen("s/") + 2 * (size_t) RELATIVES_BYTES] = '\0';
    self->is_waiting = true;
    listing_start(&self->listing, folder);
}

/* --- one object --- */

static void choose(struct erase_objects *self, const struct stream *stream)
{
    struct chunk_object *object = &self->remake.sources[0];
    remake_release(&self->remake);
    self->names.size -= sizeof(self->name);
    memcpy(self->name, self->names.data + self->names.size, sizeof(self->name));
    self->action = DELETE;
    if (self->task == ERASE_HEADS) {
        return;
    }
    (void) chunk_object_parse(span_of(self->name), object); /* it was parsed before */
    find_dead(self, &stream->shipped, object);
    if (self->dead.total == object->last + 1 - object->first) {
        return;
    }
    self->action = READ_HEAD;
    self->head_bytes = HEAD_BYTES;
    self->remake.gone = &self->dead;
    self->remake.key_id = stream->shipped.key_id;
    if (keys_open(self->store, stream, self->remake.key) != 0) {
        end(self, ERR_DENIED);
    }
}

/* Has the object as many records as it needs, and so none that is gone? */
static bool is_clean(const struct erase_objects *self, struct span bytes)
{
    const struct chunk_object *object = &self->remake.sources[0];
    __attribute__((cleanup(chunk_close))) struct chunk head = {0};
    return chunk_open(&head, bytes, self->remake.key) == 0 && !head.sum.is_encoded &&
           head.sum.records == object->last + 1 - object->first - self->dead.total;
}

static void on_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct erase_objects *self = ud;
    size_t size = 0;
    on_answer(self, outcome, reply);
    if (self->error != ERR_AGAIN) {
        return;
    }
    if (chunk_heads_bytes(reply->body.bytes, &size) == 0 && size > self->head_bytes) {
        self->head_bytes = size;
    } else {
        self->action = is_clean(self, reply->body.bytes) ? CHOOSE : READ;
    }
}

static void on_object(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct erase_objects *self = ud;
    on_answer(self, outcome, reply);
    if (self->error == ERR_AGAIN) {
        self->remake.contents[self->remake.count++] = slice_ref(&reply->body);
        self->action = REMAKE;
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

static void start_thread(struct erase_objects *self)
{
    self->thread = (struct task){
        .work = work, .work_ud = &self->remake, .done = on_worked, .done_ud = self->logd->loop};
    self->action = WRITE;
    on_done(self, task_start(&self->thread));
}

/* The smaller size in its name makes the new object the heir of the old one (ship/rewrite.h). */
static void write_object(struct erase_objects *self, struct stream *stream)
{
    struct remake *remake = &self->remake;
    const struct chunk_object *old = &remake->sources[0];
    int error = task_end(&self->thread);
    if (error == ERR_CORRUPT) {
        proof_note_missing(stream, old->first, old->last);
    }
    if (error != 0) {
        end(self, error);
        return;
    }
    remake->object.raw_bytes = min_u64(remake->object.raw_bytes, old->raw_bytes - 1);
    remake->object.random = proof_random(remake->content.size);
    chunk_object_name(&remake->object, self->writing.name);
    ++*self->rewrites;
    self->action = DELETE;
    self->is_waiting = true;
    writing_start(&self->writing, &remake->content);
}

/* An entry that is committed after the listing proves that the stream had no other leader. */
static void confirm_lead(struct erase_objects *self, struct stream *stream)
{
    self->must_confirm = false;
    on_done(self, erasure_propose(stream, erasure_fields(stream), &self->confirmed));
}

static void step(struct erase_objects *self)
{
    struct stream *stream = current(self);
    if (stream == NULL) {
        end(self, ERR_NOT_LEADER);
    } else if (self->action == READ_HEAD) {
        await(self, store_get(self->store, self->name, 0, self->head_bytes, on_head, self));
    } else if (self->action == READ) {
        await(self, store_get(self->store, self->name, 0, 0, on_object, self));
    } else if (self->action == REMAKE) {
        start_thread(self);
    } else if (self->action == WRITE) {
        write_object(self, stream);
    } else if (self->action == DELETE) {
        self->action = CHOOSE;
        await(self, store_remove(self->store, self->name, on_answer, self));
    } else if (self->must_confirm) {
        confirm_lead(self, stream);
    } else if (self->names.size != 0) {
        choose(self, stream);
    } else if (self->ids.size != 0) {
        take_folder(self);
    } else {
        end(self, 0);
    }
}

/* --- tasks --- */

static void release_task(struct erase_objects *self)
{
    (void) task_end(&self->thread); /* nobody needs its result */
    remake_release(&self->remake);
    offset_set_release(&self->gone);
    offset_set_release(&self->dead);
    buf_release(&self->ids);
    buf_release(&self->names);
    self->action = CHOOSE;
    self->name[0] = '\0';
    self->must_confirm = false;
    self->confirmed = 0;
}

static bool is_busy(const struct erase_objects *self)
{
    const struct stream *stream = self->error == ERR_AGAIN ? current(self) : NULL;
    return self->is_waiting || (stream != NULL && stream->applied_index < self->confirmed) ||
           (self->thread.is_started && !task_is_done(&self->thread));
}

void erase_objects_turn(struct erase_objects *self)
{
    while (self->error == ERR_AGAIN && !is_busy(self)) {
        step(self);
    }
    if (self->ids.data != NULL && self->error != ERR_AGAIN && !is_busy(self)) {
        release_task(self);
    }
}

/* May another stream of the cluster need objects of this ID? */
static bool has_relative(const struct stream *stream, const struct uuid *id)
{
    STREAM_EACH (stream->logd, other) {
        if (other != stream && !stream_is_deleted(other) && relatives_are(&other->id, id)) {
            return true;
        }
    }
    WALK_EACH (const struct remote_stream, other, remote_walk, stream->logd->remote_streams) {
        if (other->log_group != stream->log_group && relatives_are(&other->id, id)) {
            return true;
        }
    }
    return false;
}

/* One list has the objects of all relatives. */
static void add_folder(struct erase_objects *self, const struct stream *stream,
                       const struct uuid *id)
{
    size_t size = self->task == ERASE_CACHED ? sizeof(*id) : RELATIVES_BYTES;
    for (size_t at = 0; at < self->ids.size; at += sizeof(*id)) {
        if (memcmp(self->ids.data + at, id->bytes, size) == 0) {
            return;
        }
    }
    buf_append(&self->ids, uuid_span(id));
    if (has_relative(stream, id)) {
        end(self, ERR_DIFFERS);
    }
}

bool erase_objects_begin(struct erase_objects *self, const struct stream *stream,
                         enum erase_task task, const char *head, const struct offset_set *gone)
{
    if (is_busy(self) || !logd_catalog_is_current(self->logd)) {
        return false;
    }
    release_task(self);
    self->error = ERR_AGAIN;
    self->task = task;
    self->log_group = stream->log_group;
    self->term = stream->term;
    self->repairs = stream->repairs;
    self->mark = shipper_mark(self->logd->shipper, stream);
    (void) snprintf(self->head, sizeof(self->head), "%s", head);
    offset_set_add_from(&self->gone, gone, 0, task == ERASE_RECORDS ? UINT64_MAX : 0);
    add_folder(self, stream, &stream->id);
    for (size_t i = 0; i < stream->shipped.count; i++) {
        add_folder(self, stream, &stream->shipped.marks[i].stream);
    }
    loop_wake(self->logd->loop);
    return true;
}

int erase_objects_error(const struct erase_objects *self)
{
    return self->error;
}

void erase_objects_give_up(struct erase_objects *self)
{
    end(self, ERR_NOT_LEADER);
}

static void on_end(void *ud)
{
    struct erase_objects *self = ud;
    release_task(self);
    listing_release(&self->listing);
    writing_release(&self->writing);
}

struct erase_objects *erase_objects_new(struct logd *logd)
{
    struct erase_objects *self = OWNER_NEW(logd->owner, struct erase_objects);
    self->logd = logd;
    self->store = shipper_store(logd->shipper);
    self->listing = (struct listing){
        .store = self->store, .visit = on_name, .done = on_done, .ud = self, .is_erasing = true};
    self->writing = (struct writing){.store = self->store, .done = on_done, .ud = self};
    self->rewrites = metrics_counter(logd->options.metrics, "railgun_erase_objects_total",
                                     "Objects that were written again without erased records.");
    owner_on_end(logd->workers, on_end, self);
    return self;
}
