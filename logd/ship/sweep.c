/* sweep: see the header. Owns one request to the store at a time. Must never delete an object
 * before the parts that are still needed are read back from another one. */
#include "logd/ship/sweep.h"

#include "common/base/str.h"
#include "common/chunk/recent.h"
#include "common/chunk/stream_head.h"
#include "logd/base/clocks.h"
#include "logd/consumers/remote.h"
#include "logd/ship/due.h"
#include "logd/ship/parts.h"
#include "logd/ship/requests.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"

enum {
    OTHERS_DAYS = 2,
    DAMAGED_DAYS = 7, /* until then, the store may give the object whole again */
    HOURS = 24,       /* wait an hour for the uploads of a round, and between two rounds */
};
#define OWN_BYTES_MAX (UINT64_C(4) << 30) /* a restore reads them all: begin a round early */

struct head { /* the newest one of a stream */
    struct uuid stream;
    char name[CHUNK_OBJECT_NAME_BYTES];
    bool is_asked;
    bool is_read;
    struct recent_state state;
    uint64_t erasure; /* these three as `begun`, `index` and `end` in struct erasure */
    uint64_t erasure_index;
    uint64_t erasure_end;
};

struct object {
    char name[CHUNK_OBJECT_NAME_BYTES];
    bool stays_if_damaged;
    bool stays;
};

struct sweeper {
    struct logd *logd;
    struct store *store;
    uint64_t *deletes; /* counter */
    bool is_busy;
    struct listing listing;
    struct writing writing;
    uint64_t look_ms;  /* when to use the store again */
    uint64_t swept_ms; /* the round after which everything was swept, see shipper_round_ms */
    uint64_t round_ms; /* the one after which it is being swept */
    bool has_lost;
    struct patrol *patrol;
    enum patrol_reach wanted; /* of the next patrol */
    enum patrol_reach reach;  /* of the last one */
    int patrol_error;
    bool has_damaged;
    uint64_t copied_us; /* when parts were last copied into a new object */
    struct sweep_erasure erasure;
    bool wants_erasing;
    int erase_error;
    /* the sweep: */
    bool is_erasing;
    bool keeps_erased; /* an object that stays, or a copied part, may have erased records */
    uint64_t deleted_until_us;
    struct hash *heads;
    struct buf objects; /* an array of struct object */
    size_t deleted;     /* the objects before this one are done */
    size_t next;        /* the one that is being read */
    struct slice content;
    struct recent_reader reader;
    struct recent_part part;
    struct buf kept; /* the parts that are still needed */
    uint64_t kept_count;
};

static uint64_t days_ago_us(const struct sweeper *self, uint64_t days)
{
    uint64_t now_us = clocks_real_us(self->logd);
    uint64_t age_us = days * self->logd->options.ship_ms * 1000;
    return now_us > age_us ? now_us - age_us : 0;
}

/* A deleted stream is not uploaded again, but can be restored during its grace period. Objects up
 * to this time may have had changes of one. Any node may have led it, and only its present leader
 * knows that its own objects have all its records. */
static uint64_t deleted_until_us(const struct sweeper *self)
{
    const struct logd *logd = self->logd;
    uint64_t last_us = 0;
    if (!logd_catalog_is_current(logd)) {
        return UINT64_MAX;
    }
    STREAM_EACH (logd, stream) {
        if (stream_is_closed(stream) &&
            (!stream_leads(stream) || due_begin(stream) < stream->next_offset)) {
            last_us = max_u64(last_us, stream->closed_us);
        }
    }
    WALK_EACH (const struct remote_stream, away, remote_walk, logd->remote_streams) {
        const struct stream *here = streams_find(logd, away->log_group);
        if (here == NULL || !stream_is_closed(here)) {
            last_us = max_u64(last_us, away->deleted_us);
        }
    }
    uint64_t until_us = last_us + store_max_lag_ms(self->store) * 1000;
    return last_us != 0 ? max_u64(until_us, self->copied_us) : 0;
}

static struct object *object_at(const struct sweeper *self, size_t i)
{
    return (struct object *) (void *) self->objects.data + i;
}

static void end(struct sweeper *self)
{
    hash_destroy_all(&self->heads);
    buf_release(&self->objects);
    buf_release(&self->kept);
    slice_release(&self->content);
    self->kept_count = 0;
    self->is_busy = false;
    self->is_erasing = false;
}

/* --- deleting --- */

static void read_next(struct sweeper *self);
static void delete_next(struct sweeper *self);

static void on_deleted(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct sweeper *self = ud;
    if (request_error(outcome, reply) != 0) {
        end(self);
        return;
    }
    ++*self->deletes;
    delete_next(self);
}

/* Delete the objects that were read. */
static void delete_next(struct sweeper *self)
{
    while (self->deleted < self->next && object_at(self, self->deleted)->stays) {
        self->deleted++;
    }
    if (self->deleted == self->next) {
        read_next(self);
        return;
    }
    const struct object *object = object_at(self, self->deleted++);
    patrol_note_deleted(self->patrol, object->name);
    if (!store_is_usable(self->store) ||
        store_remove(self->store, object->name, on_deleted, self) != 0) {
        end(self);
    }
}

static void on_copied(void *ud, int error)
{
    struct sweeper *self = ud;
    if (error != 0) {
        end(self);
        return;
    }
    sweeper_note_written(self, &self->writing);
    delete_next(self);
}

/* An object was read, or it cannot be read now. */
static void end_object(struct sweeper *self)
{
    slice_release(&self->content);
    self->next++;
    bool is_last = self->next == self->objects.size / sizeof(struct object);
    if (self->kept_count == 0) {
        delete_next(self);
    } else if (is_last || self->kept.size >= PARTS_OBJECT_BYTES) {
        recent_put_end(&self->kept, self->kept_count);
        self->kept_count = 0;
        self->copied_us = clocks_real_us(self->logd);
        recent_name(&self->logd->disk, self->copied_us, self->writing.name);
        writing_start(&self->writing, &self->kept);
    } else {
        read_next(self);
    }
}

/* --- parts --- */

static struct head *head_of_part(const struct sweeper *self)
{
    return hash_get(self->heads, uuid_span(&self->part.stream));
}

/* If a stream that still exists has no head, it gets one again. */
static bool is_needed(const struct sweeper *self)
{
    const struct head *head = head_of_part(self);
    const struct stream *stream = hash_get(self->logd->stream_ids, uuid_span(&self->part.stream));
    if (head == NULL) {
        return stream != NULL && !stream_is_deleted(stream);
    }
    return !head->is_read || !recent_is_replaced(&self->part.state, &head->state);
}

/* Is the part from before an erasure that the cluster has not finished? */
static bool may_have_erased(const struct sweeper *self)
{
    const struct head *head = head_of_part(self);
    const struct recent_state *part = &self->part.state;
    uint64_t wanted = self->erasure.wanted(self->erasure.ud, &self->part.stream);
    if (head == NULL || !head->is_read || head->erasure < wanted) {
        return wanted != 0;
    }
    return head->erasure > self->logd->mode.erasures.done &&
           (part->first < head->erasure_end || part->applied_index < head->erasure_index);
}

static void keep_if_needed(struct sweeper *self)
{
    if (is_needed(self)) {
        self->keeps_erased |= self->is_erasing && may_have_erased(self);
        recent_copy_part(&self->kept, &self->part);
        self->kept_count++;
    }
}

static void sort_parts(struct sweeper *self);

static void on_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct sweeper *self = ud;
    struct head *head = head_of_part(self);
    LOCAL_BUF(state);
    head->is_read =
        request_error(outcome, reply) == 0 &&
        stream_head_read(store_master_keys(self->store), reply->body.bytes, &state) == 0 &&
        recent_state_read(buf_span(&state), &head->state) == 0;
    struct erasure_view erasure =
        erasure_view(stream_state_view(state_content_view(buf_span(&state)).stream).erasure);
    head->erasure = erasure.begun;
    head->erasure_index = erasure.index;
    head->erasure_end = erasure.end;
    keep_if_needed(self);
    sort_parts(self);
}

static void sort_parts(struct sweeper *self)
{
    while (recent_next(&self->reader, &self->part)) {
        struct head *head = head_of_part(self);
        if (head != NULL && !head->is_asked) {
            head->is_asked = true;
            if (!store_is_usable(self->store) ||
                store_get(self->store, head->name, 0, 0, on_head, self) != 0) {
                end(self);
            }
            return;
        }
        keep_if_needed(self);
    }
    end_object(self);
}

static void on_object(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct sweeper *self = ud;
    struct object *object = object_at(self, self->next);
    object->stays =
        request_error(outcome, reply) != 0 ||
        (!recent_is_whole(reply->body.bytes) && object->stays_if_damaged) ||
        (!patrol_is_own(self->patrol, object->name) && recent_has_newer_format(reply->body.bytes));
    if (object->stays) {
        self->keeps_erased = true;
        end_object(self);
        return;
    }
    self->content = slice_ref(&reply->body);
    self->reader = (struct recent_reader){.rest = self->content.bytes};
    sort_parts(self);
}

static void read_next(struct sweeper *self)
{
    if (self->next == self->objects.size / sizeof(struct object)) {
        self->swept_ms = self->round_ms;
        self->erase_error = self->is_erasing && !self->keeps_erased ? 0 : self->erase_error;
        end(self);
    } else if (!store_is_usable(self->store) ||
               store_get(self->store, object_at(self, self->next)->name, 0, 0, on_object, self) !=
                   0) {
        end(self);
    }
}

/* --- lists --- */

static void list(struct sweeper *self, const char *folder,
                 void (*visit)(void *ud, struct span name, uint64_t bytes),
                 void (*done)(void *ud, int error))
{
    self->is_busy = true;
    self->listing.visit = visit;
    self->listing.done = done;
    self->listing.is_erasing = self->is_erasing && strcmp(folder, RECENT_FOLDER) == 0;
    listing_start(&self->listing, folder);
}

static void on_head_name(void *ud, struct span name, uint64_t bytes)
{
    (void) bytes;
    struct sweeper *self = ud;
    struct uuid id;
    uint64_t time_us = 0;
    if (!recent_parse_name(name, ".rgh", &id, &time_us)) {
        return;
    }
    struct head *head = hash_get(self->heads, uuid_span(&id));
    if (head == NULL) {
        head = MEM_NEW(struct head);
        head->stream = id;
        (void) hash_put(self->heads, uuid_span(&head->stream), head); /* it was not there */
    }
    (void) str_copy(head->name, sizeof(head->name), name); /* it fits, and the newest comes last */
}

static void on_head_names(void *ud, int error)
{
    if (error != 0) {
        end(ud);
    } else {
        read_next(ud);
    }
}

static void on_name(void *ud, struct span name, uint64_t bytes)
{
    (void) bytes;
    struct sweeper *self = ud;
    struct object object = {0};
    struct uuid disk;
    uint64_t time_us = 0;
    if (!recent_parse_name(name, ".rgr", &disk, &time_us)) {
        return;
    }
    bool is_orphan = self->is_erasing && !self->erasure.is_member(self->erasure.ud, &disk);
    if (uuid_equal(&disk, &self->logd->disk) || is_orphan ||
        time_us < days_ago_us(self, OTHERS_DAYS)) {
        object.stays_if_damaged =
            time_us > days_ago_us(self, DAMAGED_DAYS) || time_us <= self->deleted_until_us;
        (void) str_copy(object.name, sizeof(object.name), name); /* it fits */
        buf_append(&self->objects, span_make(&object, sizeof(object)));
    }
}

/* The heads are listed last. So the list has the head that each part needs. */
static void on_names(void *ud, int error)
{
    struct sweeper *self = ud;
    self->deleted = 0;
    self->next = 0;
    if (error != 0) {
        end(self);
    } else if (self->objects.size == 0) {
        read_next(self);
    } else {
        self->heads = hash_new();
        list(self, "h/", on_head_name, on_head_names);
    }
}

/* --- lost objects --- */

bool sweeper_has_damaged(const struct sweeper *self)
{
    return self->has_damaged && !self->is_busy;
}

void sweeper_sweep_damaged(struct sweeper *self)
{
    INVARIANT(sweeper_has_damaged(self));
    uint64_t until_us = deleted_until_us(self);
    WALK_EACH (const char, name, patrol_next_damaged, self->patrol) {
        struct object object = {0};
        struct uuid disk;
        uint64_t time_us = 0;
        if (!recent_parse_name(span_of(name), ".rgr", &disk, &time_us) || time_us <= until_us) {
            continue;
        }
        (void) str_copy(object.name, sizeof(object.name), span_of(name)); /* it fits */
        buf_append(&self->objects, span_make(&object, sizeof(object)));
        log_warn("an object with recent changes is damaged",
                 "object=%s action=\"it is deleted: its streams were uploaded again\"", name);
    }
    self->has_damaged = false;
    self->round_ms = self->swept_ms; /* this is not the sweep of a round */
    on_names(self, 0);
}

static bool is_round_young(const struct sweeper *self)
{
    const struct logd *logd = self->logd;
    uint64_t round_ms = shipper_round_ms(logd->shipper);
    return round_ms != 0 && loop_now_ms(logd->loop) < round_ms + logd->options.ship_ms / HOURS;
}

static void on_patrolled(void *ud, const struct patrol_result *result)
{
    struct sweeper *self = ud;
    struct shipper *shipper = self->logd->shipper;
    size_t cursor = 0;
    self->is_busy = false;
    self->patrol_error = result->error != 0 ? ERR_TIER_UNAVAILABLE : 0;
    self->has_lost = self->has_lost || result->has_lost;
    self->has_damaged = result->error == 0 && patrol_next_damaged(self->patrol, &cursor) != NULL;
    if (self->has_damaged && self->reach == PATROL_ALL) {
        sweeper_sweep_damaged(self);
    }
    if ((shipper_round_ms(shipper) == 0 && result->oldest_us < days_ago_us(self, 1)) ||
        (result->own_bytes > OWN_BYTES_MAX && !is_round_young(self))) {
        shipper_begin_round(shipper);
    }
}

void sweeper_check(struct sweeper *self, enum patrol_reach reach)
{
    self->wanted = reach > self->wanted ? reach : self->wanted;
    self->look_ms = 0;
}

int sweeper_check_error(const struct sweeper *self)
{
    bool goes_on = self->wanted != PATROL_SOME || (self->is_busy && self->reach != PATROL_SOME);
    return goes_on ? ERR_INCOMPLETE : self->patrol_error;
}

void sweeper_note_written(struct sweeper *self, const struct writing *written)
{
    patrol_note_written(self->patrol, written->name, written->bytes);
}

/* --- erasures --- */

void sweeper_erase(struct sweeper *self, struct sweep_erasure erasure)
{
    self->erasure = erasure;
    self->wants_erasing = true;
}

int sweeper_erase_error(const struct sweeper *self)
{
    return self->wants_erasing || self->is_erasing ? ERR_INCOMPLETE : self->erase_error;
}

static void begin_erasing(struct sweeper *self)
{
    self->wants_erasing = false;
    self->is_erasing = true;
    self->keeps_erased = false;
    self->erase_error = ERR_AGAIN;
    self->round_ms = self->swept_ms; /* this is not the sweep of a round */
    self->deleted_until_us = deleted_until_us(self);
    list(self, RECENT_FOLDER, on_name, on_names);
}

/* --- turns --- */

static bool is_uploading(const struct logd *logd)
{
    const struct stream *stream;
    size_t at = 0;
    do {
        stream = hash64_next(logd->streams, &at);
    } while (stream != NULL && (!due_can_ship(stream) || stream->is_restoring ||
                                (due_is_done(stream) && !stream->ship.wants_head)));
    return stream != NULL;
}

bool sweeper_look(struct sweeper *self)
{
    struct logd *logd = self->logd;
    bool has_lost = self->has_lost;
    self->has_lost = false;
    if (self->is_busy || !store_is_usable(self->store)) {
        return has_lost;
    }
    if (self->wants_erasing) {
        begin_erasing(self);
    }
    if (self->is_busy || loop_now_ms(logd->loop) < self->look_ms) {
        return has_lost;
    }
    self->look_ms = loop_now_ms(logd->loop) + store_max_lag_ms(self->store);
    self->round_ms = shipper_round_ms(logd->shipper);
    self->reach = self->wanted;
    self->wanted = PATROL_SOME;
    if (self->reach == PATROL_SOME && self->round_ms != self->swept_ms &&
        !(is_round_young(self) && is_uploading(logd))) {
        self->deleted_until_us = deleted_until_us(self);
        list(self, RECENT_FOLDER, on_name, on_names);
    } else {
        self->is_busy = true;
        patrol_begin(self->patrol, self->reach);
    }
    return has_lost;
}

static void sweeper_on_end(void *ud)
{
    struct sweeper *self = ud;
    end(self);
    listing_release(&self->listing);
    writing_release(&self->writing);
}

struct sweeper *sweeper_new(struct logd *logd)
{
    struct sweeper *self = OWNER_NEW(logd->owner, struct sweeper);
    self->logd = logd;
    self->store = shipper_store(logd->shipper);
    self->patrol = patrol_new(logd, self->store, on_patrolled, self);
    self->deletes = metrics_counter(logd->options.metrics, "railgun_ship_deletes_total",
                                    "Objects deleted in the object store.");
    self->listing = (struct listing){.store = self->store, .ud = self};
    self->writing = (struct writing){.store = self->store, .done = on_copied, .ud = self};
    owner_on_end(logd->workers, sweeper_on_end, self);
    return self;
}
