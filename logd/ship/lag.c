/* lag: see the header. Owns the object that is being written. Must never leave a stream without a
 * head: only that has the key for its parts. */
#include "logd/ship/lag.h"

#include "common/chunk/recent.h"
#include "common/wire/store_check.h"
#include "logd/base/clocks.h"
#include "logd/ship/parts.h"
#include "logd/ship/pending.h"
#include "logd/ship/requests.h"
#include "logd/ship/ship.h"
#include "logd/ship/sweep.h"
#include "logd/stream/body.h"

enum {
    INTERVALS = 3, /* in max_lag: one to wait, the others for a restart, an election or a retry */
    LOOKS = 10,    /* in an interval, at least */
    CHECK_LOOK_MS = 50, /* between looks while a command waits */
    CHECK_MS = 60000,   /* how long a check waits for uploads, and how long its result counts */
};

enum stage {
    IDLE,
    LISTING, /* the heads */
    COPYING,
    MAKING, /* a thread makes the object */
    WRITING,
};

struct lag {
    struct logd *logd;
    struct store *store;
    struct pendings *pendings; /* NULL until a store is set */
    struct sweeper *sweeper;
    struct wheel_timer timer;
    uint64_t address;  /* see store_address_hash */
    uint64_t *objects; /* counter */
    uint64_t pause_until_ms;
    bool has_told; /* about an error */
    enum stage stage;
    struct listing listing;
    struct writing writing;
    struct parts *parts;
    uint64_t upload;      /* its number */
    struct pending **due; /* the streams that had changed when the upload began */
    size_t count;
    size_t begin; /* the first one of this object */
    size_t next;
    bool is_renewing; /* the store has lost changes, and not all were uploaded again */
    /* the last check that was asked for: */
    struct hash64 *askers; /* streams by log group */
    bool is_checking;
    uint64_t check_until_ms;
};

static uint64_t interval_ms(const struct lag *self)
{
    return store_max_lag_ms(self->store) / INTERVALS;
}

static bool may_upload(const struct lag *self)
{
    return store_is_usable(self->store) && !self->logd->draining && !self->logd->failed;
}

static void end(struct lag *self, int error)
{
    if (error != 0 && error != ERR_AGAIN && !self->has_told) {
        log_warn("recent changes cannot be uploaded to the object store",
                 "error=%s action=\"they stay on this disk; tried again\"", err_name(error));
        self->has_told = true;
    }
    self->pause_until_ms = loop_now_ms(self->logd->loop) + interval_ms(self) / LOOKS;
    self->stage = IDLE;
    parts_destroy(&self->parts);
}

/* --- one object after the other --- */

static void begin_object(struct lag *self)
{
    parts_destroy(&self->parts);
    self->parts = parts_new();
    self->begin = self->next;
    self->stage = COPYING;
    loop_wake(self->logd->loop);
}

static void on_written(void *ud, int error)
{
    struct lag *self = ud;
    if (error != 0) {
        end(self, error);
        return;
    }
    for (size_t i = self->begin; i < self->next; i++) {
        pendings_store(self->pendings, self->due[i], &self->due[i]->sending);
    }
    ++*self->objects;
    self->has_told = false;
    sweeper_note_written(self->sweeper, &self->writing);
    begin_object(self);
}

static void write_object(struct lag *self)
{
    struct buf object = {0};
    int error = parts_take(self->parts, &object);
    if (error != 0) {
        end(self, error);
        return;
    }
    self->stage = WRITING;
    recent_name(&self->logd->disk, clocks_real_us(self->logd), self->writing.name);
    writing_start(&self->writing, &object);
}

/* Let the uploader store the stream's head; with `all`, its records first. */
static void ask(struct lag *self, struct pending *pending, bool all)
{
    pending->asked = pending_now(pending);
    pending->is_asked_for_all = all;
    if (all) {
        shipper_ship(self->logd->shipper, pending->stream);
    }
    shipper_want_head(self->logd->shipper, pending->stream);
}

/* Returns false if it goes on in the next turn. */
static bool copy_stream(struct lag *self, struct pending *pending)
{
    struct stream *stream = pending->stream;
    pending->sending.series = 0;
    if (!pendings_is_open(self->pendings, pending)) {
        return true;
    }
    /* A restored stream has a key, but no head. Its part goes first: a head alone would hide the
     * recent records of the lost stream. */
    bool has_part = pending->stored.series == pending->series;
    if (uuid_is_nil(&stream->shipped.key_id) || (pending->head != HEAD_STORED && has_part)) {
        ask(self, pending, false);
        return true;
    }
    int error = parts_add(self->parts, stream, pending->series, pending_first(pending),
                          store_master_keys(self->store));
    if (error == 0) {
        pending->sending = pending_now(pending);
    } else if (error != ERR_INCOMPLETE) {
        ask(self, pending, true);
    }
    return error != ERR_INCOMPLETE;
}

static void copy_some(struct lag *self)
{
    while (self->next < self->count && parts_bytes(self->parts) < PARTS_OBJECT_BYTES) {
        if (!copy_stream(self, self->due[self->next])) {
            loop_wake(self->logd->loop);
            return;
        }
        self->next++;
    }
    int error = parts_count(self->parts) != 0 ? parts_start(self->parts, self->logd->loop) : 0;
    self->stage = MAKING;
    if (error != 0 || parts_count(self->parts) == 0) {
        end(self, error);
    }
}

/* --- which streams have a head --- */

static void on_head(void *ud, struct span name, uint64_t bytes)
{
    (void) bytes;
    struct lag *self = ud;
    struct uuid id;
    uint64_t time_us = 0;
    struct stream *stream = recent_parse_name(name, ".rgh", &id, &time_us)
                                ? hash_get(self->logd->stream_ids, uuid_span(&id))
                                : NULL;
    if (stream != NULL && !uuid_is_nil(&stream->shipped.key_id)) {
        pendings_get(self->pendings, stream)->head = HEAD_STORED;
    }
}

static void on_heads(void *ud, int error)
{
    struct lag *self = ud;
    if (error != 0) {
        end(self, error);
        return;
    }
    for (size_t i = 0; i < self->count; i++) {
        self->due[i]->head = self->due[i]->head == HEAD_STORED ? HEAD_STORED : HEAD_MISSING;
    }
    begin_object(self);
}

/* --- lost objects --- */

/* A command asks for one stream after the other. So a check serves each stream once. */
void lag_check(struct lag *self, struct stream *stream, uint32_t check)
{
    bool sweeps = check == STORE_CHECK_SWEEP;
    if ((check != STORE_CHECK_NEWEST && !sweeps) || !wheel_timer_is_running(&self->timer) ||
        !may_upload(self)) {
        return;
    }
    if (sweeps || hash64_get(self->askers, stream->log_group) != NULL ||
        loop_now_ms(self->logd->loop) >= self->check_until_ms) {
        hash64_destroy(&self->askers);
        self->askers = hash64_new();
        self->is_checking = true;
        sweeper_check(self->sweeper, sweeps ? PATROL_ALL : PATROL_OWN);
        loop_timer_start(self->logd->loop, &self->timer, 0);
    }
    (void) hash64_put(self->askers, stream->log_group, stream); /* it was not there */
    stream->ship.is_checking_recent = self->is_checking;
    stream->ship.check_failed = false;
}

static void end_check(struct lag *self, bool has_failed)
{
    self->is_checking = false;
    STREAM_EACH (self->logd, stream) {
        struct ship_state *ship = &stream->ship;
        ship->check_failed = ship->check_failed || (ship->is_checking_recent && has_failed);
        ship->is_checking_recent = false;
    }
}

static void look_at_check(struct lag *self)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    int error = may_upload(self) ? sweeper_check_error(self->sweeper) : ERR_TIER_UNAVAILABLE;
    if (error == ERR_INCOMPLETE) {
        self->check_until_ms = now_ms + CHECK_MS;
    } else if (error != 0 || !self->is_renewing || now_ms >= self->check_until_ms) {
        end_check(self, error != 0 || self->is_renewing);
    }
}

/* A damaged object may also have had streams that others lead now. They upload these within
 * max_lag, or say that they are behind. */
static void mend(struct lag *self)
{
    self->is_renewing = self->is_renewing && !pendings_are_renewed(self->pendings);
    if (sweeper_has_damaged(self->sweeper) && may_upload(self) &&
        pendings_are_renewed(self->pendings) &&
        pendings_settled_ms(self->pendings) >= store_max_lag_ms(self->store)) {
        sweeper_sweep_damaged(self->sweeper);
    }
    if (self->is_checking) {
        look_at_check(self);
    }
}

/* --- turns --- */

static void begin(struct lag *self)
{
    bool lacks_heads = false;
    self->due = mem_resize(self->due, hash64_count(self->logd->streams), sizeof(struct pending *));
    self->upload++;
    self->count = 0;
    self->next = 0;
    STREAM_EACH (self->logd, stream) {
        struct pending *pending = pendings_get(self->pendings, stream);
        if (pendings_is_open(self->pendings, pending)) {
            self->due[self->count++] = pending;
            pending->upload = self->upload;
            lacks_heads = lacks_heads ||
                          (pending->head == HEAD_UNKNOWN && !uuid_is_nil(&stream->shipped.key_id));
        }
    }
    if (lacks_heads) {
        self->stage = LISTING;
        listing_start(&self->listing, "h/");
    } else {
        begin_object(self);
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct lag *self = ud;
    struct logd *logd = self->logd;
    if (interval_ms(self) == 0) { /* the store was unset */
        end_check(self, true);
        return;
    }
    bool has_lost = sweeper_look(self->sweeper);
    if (has_lost) {
        log_warn("the object store has lost recent changes", "%s",
                 "action=\"they are uploaded again\"");
        self->is_renewing = true;
        self->pause_until_ms = 0;
    }
    if (has_lost || self->address != store_address_hash(self->store)) {
        self->address = store_address_hash(self->store);
        pendings_forget(self->pendings);
    }
    bool is_due = pendings_look(self->pendings, interval_ms(self)) || has_lost;
    if (is_due && self->stage == IDLE && may_upload(self) &&
        loop_now_ms(logd->loop) >= self->pause_until_ms) {
        begin(self);
    }
    mend(self);
    uint64_t look_ms = self->is_checking ? CHECK_LOOK_MS : interval_ms(self) / LOOKS;
    loop_timer_start(logd->loop, timer, min_u64(look_ms, logd->options.ship_look_ms));
}

void lag_turn(struct lag *self)
{
    if (self->stage == COPYING && !may_upload(self)) {
        end(self, 0);
    } else if (self->stage == COPYING) {
        copy_some(self);
    } else if (self->stage == MAKING && parts_is_done(self->parts)) {
        write_object(self);
    }
    if (!wheel_timer_is_running(&self->timer) && self->logd->ready && interval_ms(self) != 0) {
        self->pendings = self->pendings != NULL ? self->pendings : pendings_new(self->logd);
        loop_timer_start(self->logd->loop, &self->timer, 0);
    }
}

static uint64_t age_ms(const struct lag *self)
{
    return self->pendings != NULL && interval_ms(self) != 0 ? pendings_age_ms(self->pendings) : 0;
}

struct sweeper *lag_sweeper(const struct lag *self)
{
    return self->sweeper;
}

uint64_t lag_overdue_s(const struct lag *self)
{
    return age_ms(self) > store_max_lag_ms(self->store) ? age_ms(self) / 1000 : 0;
}

bool lag_uses(const struct lag *self, const struct stream *stream)
{
    const struct pending *pending =
        self->stage != IDLE ? pendings_find(self->pendings, stream) : NULL;
    return pending != NULL && pending->upload == self->upload;
}

void lag_forget(struct lag *self, const struct stream *stream)
{
    (void) hash64_remove(self->askers, stream->log_group); /* it may be absent */
    if (self->pendings != NULL) {
        pendings_remove(self->pendings, stream);
    }
}

/* --- life --- */

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct lag *self = ud;
    uint64_t kept = 0;
    STREAM_EACH (self->logd, stream) {
        kept += stream_leads(stream) ? keep_count(stream) : 0;
    }
    metrics_put(out, "railgun_kept_messages", kept,
                "Messages that have moved to another stream, and stay in their source until the "
                "object store, mirrors and backups have them.");
    metrics_put(out, "railgun_store_lag_seconds", age_ms(ud) / 1000,
                "Age of the oldest record, or other change of a stream that this node leads, that "
                "is not in the object store.");
    metrics_put(out, "railgun_store_max_lag_seconds", store_max_lag_ms(self->store) / 1000,
                "The setting store.max_lag; 0 without an object store.");
    metrics_put(out, "railgun_store_pending_streams",
                self->pendings != NULL && interval_ms(self) != 0 ? pendings_count(self->pendings)
                                                                 : 0,
                "Streams that this node leads, with changes that are not in the object store yet.");
}

static void lag_on_end(void *ud)
{
    struct lag *self = ud;
    parts_destroy(&self->parts);
    listing_release(&self->listing);
    writing_release(&self->writing);
    mem_free(self->due);
    hash64_destroy(&self->askers);
}

struct lag *lag_new(struct logd *logd)
{
    struct lag *self = OWNER_NEW(logd->owner, struct lag);
    struct metrics *metrics = logd->options.metrics;
    self->logd = logd;
    self->store = shipper_store(logd->shipper);
    self->sweeper = sweeper_new(logd);
    self->askers = hash64_new();
    self->listing =
        (struct listing){.store = self->store, .visit = on_head, .done = on_heads, .ud = self};
    self->writing = (struct writing){.store = self->store, .done = on_written, .ud = self};
    self->objects =
        metrics_counter(metrics, "railgun_ship_recent_objects_total",
                        "Objects with the recent changes of many streams that were uploaded.");
    metrics_source(metrics, put_metrics, self);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->workers, lag_on_end, self);
    return self;
}
