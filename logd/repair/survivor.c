/* survivor: see the header. Owns the repairs that are under way on this node. Must never let a
 * replica lead whose repair was replaced by a later one, or whose disk has turned out to be old. */
#include "logd/repair/survivor.h"

#include "common/replica/stop.h"
#include "common/wire/catalog.view.h"
#include "logd/chunk/chunks.h"
#include "logd/cluster/removed.h"
#include "logd/repair/entries.h"
#include "logd/stream/body.h"

enum { STEP_MS = 5, RETRY_MS = 1000, READING_MAX = 4 };

enum stage {
    WAITING,  /* to ask the store */
    READING,  /* the store */
    SEALING,  /* the replica's own entries */
    CUTTING,  /* its chunks at the end of these */
    WRITING,  /* the new entries */
    RENAMING, /* until its new hard state is on the disk */
};

struct survivor {
    struct list link;
    struct stream *stream;
    struct placed placed;
    struct uuid id;   /* of the stream: an empty replica does not know it yet */
    struct uuid disk; /* the one that was chosen */
    enum stage stage;
    uint64_t next_ms;
    bool has_warned;
    struct stored_stream *stored; /* NULL: the store adds nothing */
    bool is_behind;               /* the store has records that the replica lacks */
    bool has_newer_head;
    bool is_old_copy; /* it was stopped before this repair */
    struct repair_entries entries;
    size_t written;
};

struct pending_repairs {
    struct logd *logd;
    struct list all;
    struct list stored;
    struct wheel_timer timer;
};

static void survivor_free(struct survivor *self)
{
    list_remove(&self->link);
    stored_drop(&self->stored);
    repair_entries_release(&self->entries);
    mem_free(self);
}

/* --- the stages. Each returns 0 when it is done, or ERR_AGAIN, or why it has to begin again --- */

static int read_store(struct survivor *self)
{
    struct stream *stream = self->stream;
    struct replica_end end = replica_end(stream->replica);
    if (self->stored == NULL) {
        return 0;
    }
    if (self->stored->error != 0 || end.is_busy) {
        return self->stored->error != 0 ? self->stored->error : ERR_AGAIN;
    }
    Railgun__StoreVerdict__Kind verdict = stored_compare(self->stored, stream);
    if (verdict == RAILGUN__STORE_VERDICT__KIND__DIFFERENT) {
        return ERR_DIFFERS; /* the store has changed since this replica was chosen */
    }
    self->is_behind = verdict == RAILGUN__STORE_VERDICT__KIND__AHEAD;
    self->has_newer_head = self->is_behind || stored_state(self->stored).applied_index > end.index;
    if (verdict == RAILGUN__STORE_VERDICT__KIND__NOTHING) {
        self->has_newer_head = false;
        stored_drop(&self->stored);
    }
    return 0;
}

static int seal(struct survivor *self)
{
    struct stream *stream = self->stream;
    uint64_t last = replica_end(stream->replica).index;
    uint64_t upto = self->is_behind || last < stream->applied_index ? stream->applied_index : last;
    int error = replica_seal(stream->replica, upto, self->placed.repair.term, self->placed.own);
    if (error == 0 && stream->groups != NULL) { /* else one of the entries has deleted the stream */
        self->written = 0;
        error = repair_entries_make(&self->entries, stream, &self->placed, self->stored,
                                    self->has_newer_head, self->is_old_copy);
    }
    return error;
}

/* A copy that was interrupted leaves chunks that are ahead of the log. */
static int cut_chunks(const struct survivor *self)
{
    const struct stream *stream = self->stream;
    cold_drop(stream->logd->cold, stream->log_group);
    return stream->holds != 0 ? ERR_AGAIN
                              : chunks_disown(stream->logd->chunks, &self->id, stream->next_offset);
}

static int write_entry(const struct survivor *self, const struct repair_entry *own)
{
    const struct stream *stream = self->stream;
    struct payload *copy = payload_copy(buf_span(&own->payload));
    if (copy == NULL) {
        return ERR_AGAIN;
    }
    struct journal_entry entry = {
        .type = JOURNAL_ENTRY,
        .kind = own->kind,
        .group = stream->log_group,
        .term = self->placed.repair.term,
        .index = replica_copy_begin(stream->replica, stream->applied_index) + 1,
        .ts_us = own->ts_us,
        .base = own->base,
        .count = own->count,
        .payload = {copy, payload_span(copy)}};
    int error = replica_copy(stream->replica, &entry);
    payload_unref(&copy);
    return error == ERR_STORAGE_FULL ? ERR_AGAIN : error;
}

static int write_entries(struct survivor *self)
{
    struct replica *replica = self->stream->replica;
    int error = self->written == 0 && replica_end(replica).is_busy ? ERR_AGAIN : 0;
    while (error == 0 && self->written < self->entries.count) {
        error = write_entry(self, &self->entries.items[self->written]);
        self->written += error == 0;
    }
    error = error == 0 ? replica_rename(replica, self->placed.own) : error;
    stream_mark_stopped(self->stream, error != 0);
    return error;
}

static int note_incarnation(const struct survivor *self)
{
    struct stream *stream = self->stream;
    if (!replica_leads(stream->replica)) {
        return ERR_AGAIN;
    }
    /* Not earlier: a database that is ahead of the journal looks like damage. */
    stream->incarnation = self->placed.own.incarnation;
    stream_mark_unsaved(stream, STREAM_UNSAVED_CONTROL);
    log_warn("a stream was repaired",
             "log_group=%" PRIu64 " incarnation=%" PRIu32 " next_offset=%" PRIu64
             " action=\"it continues with this replica\"",
             stream->log_group, stream->incarnation, stream->next_offset);
    return 0;
}

static int run_stage(struct pending_repairs *all, struct survivor *self, unsigned reading)
{
    switch (self->stage) {
    case WAITING:
        if (self->placed.repair.with_store && reading >= READING_MAX) {
            return ERR_AGAIN;
        }
        if (self->placed.repair.with_store) {
            self->stored = stored_read(all->logd, &all->stored, &self->id, self->stream, false);
        }
        return 0;
    case READING:
        return read_store(self);
    case SEALING:
        return seal(self);
    case CUTTING:
        return cut_chunks(self);
    case WRITING:
        return write_entries(self);
    case RENAMING:
        return note_incarnation(self);
    }
    return 0;
}

/* --- steps --- */

/* Forget what was read and made. Returns false while entries are still being written. */
static bool reset(struct survivor *self)
{
    struct replica *replica = self->stream->replica;
    if (self->stage == WRITING && replica != NULL && replica_copy_end(replica, true) != 0) {
        return false;
    }
    stored_drop(&self->stored);
    repair_entries_release(&self->entries);
    self->is_behind = false;
    self->has_newer_head = false;
    self->stage = WAITING;
    return true;
}

static bool is_void(const struct survivor *self)
{
    const struct stream *stream = self->stream;
    return !self->placed.repair.is_pending || stream->replica == NULL ||
           stream_is_removed(stream) || stream_is_ending(stream) ||
           !uuid_equal(&self->disk, &stream->logd->disk) ||
           removed_stopped_upto(stream->logd, stream->log_group) >= self->placed.own.incarnation;
}

/* Returns false if there is nothing more to do. */
static bool step(struct pending_repairs *all, struct survivor *self, unsigned reading)
{
    uint64_t now_ms = loop_now_ms(all->logd->loop);
    if (self->stage == RENAMING ? self->stream->replica == NULL || stream_is_stopped(self->stream)
                                : is_void(self)) {
        return !reset(self);
    }
    if (now_ms < self->next_ms) {
        return true;
    }
    int error = run_stage(all, self, reading);
    if (error == 0 && self->stage == RENAMING) {
        return false;
    }
    if (error == 0) {
        self->stage++;
    } else if (error != ERR_AGAIN && reset(self)) {
        self->next_ms = now_ms + RETRY_MS;
        if (!self->has_warned) {
            log_error("a stream cannot be repaired now",
                      "log_group=%" PRIu64 " error=%s action=\"tried again\" remedy=\"check the "
                      "object store and the disk, then run `adminctl stream repair` again\"",
                      self->stream->log_group, err_name(error));
        }
        self->has_warned = true;
    }
    return true;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct pending_repairs *self = ud;
    unsigned reading = 0;
    if (self->logd->failed || self->logd->draining) {
        return;
    }
    LIST_EACH (struct survivor, each, &self->all, link) {
        reading += each->stage == READING;
    }
    LIST_EACH (struct survivor, survivor, &self->all, link) {
        bool was_waiting = survivor->stage == WAITING;
        if (!step(self, survivor, reading)) {
            survivor_free(survivor);
        } else {
            reading += was_waiting && survivor->stage == READING;
        }
    }
    if (!list_is_empty(&self->all)) {
        loop_timer_start(self->logd->loop, timer, STEP_MS);
    }
}

/* Has the replica its new incarnation, and a configuration? A fresh one has only the first. */
static bool is_done(const struct stream *stream, const struct placed *placed)
{
    struct raft_members members;
    if (place_incarnation(stream) < placed->own.incarnation) {
        return false;
    }
    (void) replica_members(stream->replica, &members); /* they need not be committed */
    return raft_members_find(&members, placed->own) != NULL;
}

void pending_repairs_take(struct pending_repairs *self, struct stream *stream, struct span told,
                          uint32_t node)
{
    struct placed placed;
    struct catalog_stream_view view = catalog_stream_view(told);
    if (view.repair.size == 0) {
        return;
    }
    placed_read(told, node, &self->logd->disk, &placed);
    stream->lost_from = catalog_repair_view(view.repair).lost_from;
    bool is_known = false;
    LIST_EACH (struct survivor, other, &self->all, link) {
        if (other->stream == stream &&
            other->placed.repair.incarnation == placed.repair.incarnation) {
            is_known = true;
        } else if (other->stream == stream) {
            other->placed.repair.is_pending = false; /* it ends at its next step */
        }
    }
    if (is_known || !placed.repair.is_pending ||
        placed.own.incarnation != placed.repair.incarnation || stream->replica == NULL ||
        is_done(stream, &placed)) {
        return;
    }
    struct survivor *survivor = MEM_NEW(struct survivor);
    survivor->stream = stream;
    survivor->placed = placed;
    survivor->is_old_copy = stream_is_stopped(stream);
    survivor->disk = self->logd->disk;
    /* the caller has checked the ID */
    (void) uuid_from_bytes(view.stream_id, &survivor->id);
    list_push_back(&self->all, &survivor->link);
    stream_mark_stopped(stream, true);
    replica_stop(stream->replica);
    loop_timer_ensure(self->logd->loop, &self->timer, 0);
}

bool pending_repairs_use(const struct pending_repairs *self, const struct stream *stream)
{
    LIST_EACH (struct survivor, each, &self->all, link) {
        if (each->stream == stream) {
            return true;
        }
    }
    return false;
}

bool pending_repairs_read_store(const struct pending_repairs *self, const struct stream *stream)
{
    LIST_EACH (struct survivor, each, &self->all, link) {
        if (each->stream == stream && each->stage <= READING && !each->has_warned) {
            return true;
        }
    }
    return false;
}

static void pending_repairs_on_end(void *ud)
{
    struct pending_repairs *self = ud;
    LIST_EACH (struct survivor, survivor, &self->all, link) {
        survivor_free(survivor);
    }
    stored_destroy_all(&self->stored);
}

struct pending_repairs *pending_repairs_new(struct logd *logd)
{
    struct pending_repairs *self = OWNER_NEW(logd->owner, struct pending_repairs);
    self->logd = logd;
    list_init(&self->all);
    list_init(&self->stored);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->workers, pending_repairs_on_end, self);
    return self;
}
