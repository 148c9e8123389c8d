/* stored: see the header. Owns one request to the store at a time. Only reads there. */
#include "logd/repair/stored.h"

#include "common/base/str.h"
#include "common/chunk/relatives.h"
#include "common/chunk/stream_head.h"
#include "common/replica/stop.h"
#include "common/wire/tier.view.h"
#include "logd/repair/answers.h"
#include "logd/ship/requests.h"
#include "logd/ship/ship.h"
#include "logd/stream/body.h"

enum { LIST_MAX = 1000 };

static void piece_release(struct stored_piece *self)
{
    saved_batches_release(&self->copy.batches);
    saved_piece_close(&self->saved);
}

static void stored_free(struct stored_stream *self)
{
    list_remove(&self->link);
    list_remove(&self->wait.link);
    for (size_t i = 0; i < self->count; i++) {
        piece_release(&self->pieces[i]);
    }
    saved_batches_release(&self->recent);
    saved_batches_release(&self->seam);
    saved_objects_close(&self->objects);
    saved_uploads_release(&self->uploads);
    answers_destroy(&self->answers);
    buf_release(&self->state);
    buf_release(&self->heads);
    saved_set_release(&self->removed);
    shipped_release(&self->shipped);
    mem_free(self->pieces);
    mem_free(self);
}

/* Returns false if reading has ended with this answer. */
static bool goes_on(struct stored_stream *self, int error)
{
    if (self->is_dropped) {
        stored_free(self);
        return false;
    }
    self->error = error == 0 ? ERR_AGAIN : ERR_TIER_UNAVAILABLE;
    return self->error == ERR_AGAIN;
}

/* Ask for the names after the last one, in its folder. */
static void list(struct stored_stream *self, bus_done_fn *done)
{
    char folder[CHUNK_OBJECT_NAME_BYTES];
    chunk_object_folder(&self->id, folder);
    folder[0] = self->after[0];
    if (store_list(shipper_store(self->logd->shipper), folder, self->after, LIST_MAX, done, self) !=
        0) {
        self->error = ERR_TIER_UNAVAILABLE;
    }
}

/* Read the next name of a list into `after`. */
static bool next_name(struct stored_stream *self, struct view_list *rest)
{
    struct span item;
    while (view_next_bytes(rest, &item)) {
        if (str_copy(self->after, sizeof(self->after), tier_object_view(item).name) == 0) {
            return true;
        }
    }
    return false;
}

/* --- histories --- */

/* The replica's history is only known to have lasted until its last record. */
static struct recent_state history_of_replica(const struct stream *stream)
{
    return (struct recent_state){.repairs = stream->repairs,
                                 .history = recent_history(buf_span(&stream->config)),
                                 .last_ts_us = stream->last_ts_us,
                                 .saved_us = stream->last_ts_us};
}

static struct recent_state history_of_store(const struct stored_stream *self)
{
    struct recent_state state;
    (void) recent_state_read(buf_span(&self->state), &state); /* what it lacks is 0 */
    return state;
}

/* Does a repair lie between the two? Then the replica may have other records at any offset. */
static bool has_other_history(const struct stored_stream *self)
{
    struct recent_state saved = history_of_store(self);
    return !recent_is_same_history(&self->own, &saved);
}

/* --- removed records --- */

static void find_set(struct stored_stream *self, bool is_found);

static void on_older_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct stored_stream *self = ud;
    LOCAL_BUF(state);
    if (goes_on(self, request_error(outcome, reply))) {
        struct span masters = store_master_keys(shipper_store(self->logd->shipper));
        find_set(self, stream_head_read(masters, reply->body.bytes, &state) == 0 &&
                           saved_set_offer(&self->removed, buf_span(&state)));
    }
}

/* The last step: read older heads until a set counts. Without one, the replica's own set is the
 * best one for its records. */
static void find_set(struct stored_stream *self, bool is_found)
{
    if (!is_found && self->heads.size != 0) {
        self->heads.size -= sizeof(self->after);
        const char *name = (const char *) self->heads.data + self->heads.size;
        int error = store_get(shipper_store(self->logd->shipper), name, 0, 0, on_older_head, self);
        self->error = error == 0 ? ERR_AGAIN : ERR_TIER_UNAVAILABLE;
        return;
    }
    if (!self->removed.counts) {
        saved_set_force(&self->removed, self->own_end, UINT64_MAX);
    }
    for (size_t i = 0; i < self->count; i++) {
        const struct saved_piece *piece = &self->pieces[i].saved;
        if (piece->state == SAVED_MISSING) {
            saved_set_force(&self->removed, max_u64(piece->from, self->own_end), piece->end);
        }
    }
    self->error = 0;
}

/* --- recent records --- */

static bool add_batch(void *ud, const struct chunk_batch *batch)
{
    struct stored_stream *self = ud;
    saved_batches_add(&self->recent, batch);
    self->next_offset = batch->base + batch->count;
    return true;
}

/* The replica's records may bridge an object that the store has lost. */
static void read_recent(struct stored_stream *self)
{
    struct recents *recents = gatherer_recents(self->logd->gatherer);
    struct recents_walk walk = {self->next_offset, 0, add_batch, self};
    self->error = recents != NULL ? 0 : ERR_TIER_UNAVAILABLE;
    if (recents == NULL) {
        return;
    }
    const struct saved_piece *last = self->count != 0 ? &self->pieces[self->count - 1].saved : NULL;
    walk.ts_us = last != NULL && last->end == last->object.last + 1 ? last->object.last_ts_us : 0;
    if (self->own_end > walk.next && has_other_history(self)) {
        recents_walk(recents, &self->id, &walk);
    }
    if (self->own_end > walk.next) {
        walk.next = self->own_end - 1;
        recents_walk(recents, &self->id, &walk);
        walk.next = max_u64(walk.next, self->own_end);
    }
    recents_walk(recents, &self->id, &walk);
    self->recent_end = recents_end(recents, &self->id);
    self->has_damage = recents_problems(recents)[0] != '\0';
    bool is_found = saved_set_end_at(&self->removed, max_u64(self->next_offset, self->own_end));
    if (!is_found) {
        recents_offer(recents, &self->id, &self->removed);
    }
    find_set(self, is_found);
}

/* --- objects --- */

static int list_objects(struct stored_stream *self)
{
    int error = saved_objects_open(answers_reader(self->answers), &self->uploads, &self->objects);
    saved_objects_unlock(self->objects, store_master_keys(shipper_store(self->logd->shipper)),
                         &self->shipped.key_id, self->shipped.key);
    if (error == 0 && self->own_end > self->offset && has_other_history(self)) {
        error = saved_block_read(self->objects, self->own_end - 1, &self->seam);
    }
    if (error != 0) {
        saved_objects_close(&self->objects);
        return error;
    }
    answers_forget(self->answers);
    if (self->only_compares) {
        answers_only_list(self->answers);
    }
    return 0;
}

/* Returns ERR_NOT_FOUND after the last one. Offsets that were certainly uploaded are not used
 * again, even if their objects are gone. */
static int add_piece(struct stored_stream *self)
{
    struct stored_piece piece = {0};
    int error = saved_find(self->objects, self->offset, &piece.saved);
    uint64_t gap_end = piece.saved.end != 0 ? piece.saved.from : self->shipped.end;
    if (error == 0 && gap_end > self->offset && self->uploads.mark_count != 0) {
        saved_piece_close(&piece.saved);
        piece.saved = saved_gap(&self->uploads, self->offset, gap_end);
    }
    if (error == 0) {
        error = saved_copy_read(self->objects, &piece.saved, max_u64(self->offset, self->own_end),
                                &self->removed.newest, &piece.copy);
    }
    if (error != 0 || piece.saved.end == 0) {
        piece_release(&piece);
        return error != 0 ? error : ERR_NOT_FOUND;
    }
    self->pieces = mem_resize(self->pieces, self->count + 1, sizeof(*self->pieces));
    self->pieces[self->count++] = piece;
    self->offset = piece.saved.end;
    self->next_offset = max_u64(self->next_offset, self->offset);
    answers_forget(self->answers);
    return 0;
}

/* Go on until an answer of the store is missing. */
static void read_objects(void *ud, int error)
{
    struct stored_stream *self = ud;
    if (!goes_on(self, error)) {
        return;
    }
    error = self->objects == NULL ? list_objects(self) : 0;
    while (error == 0) {
        error = add_piece(self);
    }
    self->error = error;
    if (error == ERR_NOT_FOUND) {
        read_recent(self);
    }
}

/* --- the head --- */

struct stream_state_view stored_state(const struct stored_stream *self)
{
    return stream_state_view(state_content_view(buf_span(&self->state)).stream);
}

static void on_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct stored_stream *self = ud;
    if (!goes_on(self, request_error(outcome, reply))) {
        return;
    }
    struct span masters = store_master_keys(shipper_store(self->logd->shipper));
    int error = stream_head_read(masters, reply->body.bytes, &self->state);
    struct recents *recents = gatherer_recents(self->logd->gatherer);
    error = recents != NULL ? error : ERR_TIER_UNAVAILABLE;
    if (error == 0) {
        /* of two histories, a restore takes the same one */
        (void) recents_take_state(recents, &self->id, masters, reply->body.bytes, &self->state);
        error = shipped_read(&self->shipped, stored_state(self).shipped);
        error = error == 0 ? saved_set_read(&self->removed, buf_span(&self->state)) : error;
    }
    if (error == 0) {
        error = saved_uploads_read(&self->uploads, buf_span(&self->state), self->after);
    }
    if (error != 0) {
        self->error = error;
        return;
    }
    /* the key in a recent state may need an older master key */
    memcpy(self->shipped.key, stream_head_view(reply->body.bytes).wrapped.data,
           CHUNK_WRAPPED_BYTES);
    self->first_offset = self->uploads.first_offset;
    self->next_offset = self->uploads.end;
    self->offset = max_u64(self->offset, self->first_offset);
    read_objects(self, 0);
}

static void ask_next_head(struct stored_stream *self, const char *after, bus_done_fn *done)
{
    if (store_list(shipper_store(self->logd->shipper), "h/", after, 1, done, self) != 0) {
        self->error = ERR_TIER_UNAVAILABLE;
    }
}

/* The records of a restored stream are under the ID of its origin. */
static void on_relative(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct stored_stream *self = ud;
    struct uuid id;
    if (goes_on(self, request_error(outcome, reply))) {
        struct view_list names = tier_list_ok_view(reply->meta).objects;
        bool has_relative = next_name(self, &names) &&
                            relatives_stream_of(span_of(self->after), &id) &&
                            relatives_are(&id, &self->id);
        self->error = has_relative && self->own_end <= 1 ? ERR_STREAM_CHANGED : 0;
    }
}

/* An empty store proves nothing: it may not be mounted. */
static void on_any_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct stored_stream *self = ud;
    struct uuid first = relatives_first(&self->id);
    if (!goes_on(self, request_error(outcome, reply))) {
        return;
    }
    if (tier_list_ok_view(reply->meta).objects.count == 0) {
        self->error = ERR_NOT_FOUND;
    } else {
        relatives_behind(&first, 'h', self->after);
        ask_next_head(self, self->after, on_relative);
    }
}

static void on_heads(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct stored_stream *self = ud;
    if (!goes_on(self, request_error(outcome, reply))) {
        return;
    }
    struct tier_list_ok_view listed = tier_list_ok_view(reply->meta);
    while (next_name(self, &listed.objects)) { /* the last one is the newest */
        buf_append(&self->heads, span_make(self->after, sizeof(self->after)));
    }
    if (listed.more) {
        list(self, on_heads);
    } else if (self->after[strlen(self->after) - 1] == '/') {
        ask_next_head(self, "h/", on_any_head); /* only the folder: the stream has none */
    } else if (store_get(shipper_store(self->logd->shipper), self->after, 0, 0, on_head, self) !=
               0) {
        self->error = ERR_TIER_UNAVAILABLE;
    }
}

static void on_gathered(struct gather_wait *wait, int error)
{
    struct stored_stream *self = LIST_ENTRY(&wait->link, struct stored_stream, wait.link);
    if (error != 0) {
        self->error = error;
    } else {
        list(self, on_heads);
    }
}

struct stored_stream *stored_read(struct logd *logd, struct list *all, const struct uuid *id,
                                  const struct stream *stream, bool only_compares)
{
    struct stored_stream *self = MEM_NEW(struct stored_stream);
    self->error = ERR_AGAIN;
    self->logd = logd;
    self->id = *id;
    self->answers = answers_new(shipper_store(logd->shipper), read_objects, self);
    self->only_compares = only_compares;
    if (stream != NULL && stream->replica != NULL) {
        self->offset = stream->shipped.end;
        self->own_end = stream->next_offset;
        self->own = history_of_replica(stream);
    }
    self->wait.done = on_gathered;
    list_init(&self->wait.link);
    list_push_back(all, &self->link);
    chunk_object_folder(id, self->after);
    self->after[0] = 'h';
    gather(logd->gatherer, &self->wait);
    return self;
}

void stored_drop(struct stored_stream **self)
{
    if (*self != NULL && (*self)->error == ERR_AGAIN && !list_is_linked(&(*self)->wait.link)) {
        (*self)->is_dropped = true; /* freed when its request ends */
    } else if (*self != NULL) {
        stored_free(*self);
    }
    *self = NULL;
}

void stored_destroy_all(struct list *all)
{
    LIST_EACH (struct stored_stream, each, all, link) {
        stored_free(each);
    }
}

/* --- comparing --- */

/* Find the batch with this offset among the entries that are not applied; UINT64_MAX: the last
 * batch. Returns false if there is none. */
static bool find_batch(const struct stream *stream, uint64_t offset,
                       struct journal_entry *ret_entry)
{
    uint64_t last = stream->replica != NULL ? replica_end(stream->replica).index : 0;
    for (uint64_t index = last; index > stream->applied_index; index--) {
        if (replica_entry(stream->replica, index, ret_entry) && ret_entry->count != 0 &&
            ret_entry->base <= offset) {
            return offset == UINT64_MAX || offset - ret_entry->base < ret_entry->count;
        }
    }
    return false;
}

uint64_t stored_own_end(const struct stream *stream)
{
    struct journal_entry entry;
    return find_batch(stream, UINT64_MAX, &entry) ? entry.base + entry.count : stream->next_offset;
}

uint64_t stored_own_time_us(struct stream *stream, uint64_t offset)
{
    struct journal_entry entry;
    struct cold_run run;
    uint64_t last;
    if (offset >= stream->next_offset) {
        return find_batch(stream, offset, &entry) && entry.kind != LOG_KIND_BLANK ? entry.ts_us : 0;
    }
    if (offset < stream->first_offset || stream_is_corrupt(stream, offset, &last) ||
        stream_read_run(stream, offset, &run) != 0) {
        return 0;
    }
    for (size_t i = 0; i < run.count; i++) {
        if (offset >= run.items[i].base && offset - run.items[i].base < run.items[i].count) {
            return run.items[i].batch.bytes.size != 0 ? run.items[i].ts_us : 0;
        }
    }
    return 0;
}

enum likeness { LIKENESS_UNKNOWN, LIKENESS_SAME, LIKENESS_OTHER };

/* Compare the times of the last record below `end` that both have. */
static enum likeness compare_batches(const struct saved_batches *batches, struct stream *stream,
                                     uint64_t end)
{
    for (size_t i = batches->count; i-- > 0;) {
        const struct saved_batch *batch = &batches->items[i];
        uint64_t last = min_u64(batch->base + batch->count, end) - 1;
        uint64_t ts_us =
            batch->base < end && batch->records.size != 0 ? stored_own_time_us(stream, last) : 0;
        if (ts_us != 0) {
            return ts_us == batch->ts_us ? LIKENESS_SAME : LIKENESS_OTHER;
        }
    }
    return LIKENESS_UNKNOWN;
}

/* A name tells the time of the object's last record, in microseconds. Another record at that offset
 * has another time. Compares the last recent record below `end`, or the last object that ends
 * there. A removed record may be a blank, whose time is unknown or too low: then an earlier record
 * decides. Uncommitted ones always decide, or they could take the place of uploaded records. */
static bool has_other_record(const struct stored_stream *self, struct stream *stream, uint64_t end)
{
    enum likeness recent = compare_batches(&self->recent, stream, end);
    if (recent != LIKENESS_UNKNOWN) {
        return recent == LIKENESS_OTHER;
    }
    for (size_t i = self->count; i-- > 0;) {
        const struct saved_piece *piece = &self->pieces[i].saved;
        if (piece->state != SAVED_MISSING && piece->end == piece->object.last + 1 &&
            piece->end <= end) {
            uint64_t ts_us = stored_own_time_us(stream, piece->object.last);
            bool may_be_blank = piece->end <= stream->next_offset &&
                                (offset_set_has(&self->removed.newest, piece->object.last) ||
                                 offset_set_has(&stream->removal.removed, piece->object.last));
            if (!may_be_blank || (ts_us != 0 && ts_us <= piece->object.last_ts_us)) {
                return ts_us != 0 && ts_us != piece->object.last_ts_us;
            }
        }
    }
    return false;
}

/* Do the two name other objects for the last record that both count as uploaded? */
static bool has_other_mark(const struct stored_stream *self, const struct stream *stream)
{
    const struct shipped *own = &stream->shipped;
    uint64_t end = own->end < self->shipped.end ? own->end : self->shipped.end;
    if (end <= self->first_offset || end <= stream->first_offset) {
        return false;
    }
    const struct shipped_mark *ours = shipped_find(own, end - 1);
    const struct shipped_mark *theirs = shipped_find(&self->shipped, end - 1);
    return ours != NULL && theirs != NULL && ours->mark != theirs->mark;
}

/* Is the store's state from before an earlier repair of the replica, which has got records since?
 * That repair has given up the store's further records. */
static bool is_outdated(const struct stored_stream *self)
{
    struct recent_state saved = history_of_store(self);
    uint64_t last_us = self->count != 0 ? self->pieces[self->count - 1].saved.object.last_ts_us : 0;
    return has_other_history(self) && recent_is_newer(&self->own, &saved) &&
           self->own.last_ts_us > max_u64(saved.last_ts_us, last_us);
}

Railgun__StoreVerdict__Kind stored_compare(const struct stored_stream *self, struct stream *stream)
{
    if (self->state.size == 0) {
        return RAILGUN__STORE_VERDICT__KIND__NOTHING;
    }
    if (stream == NULL || stream->replica == NULL) {
        return RAILGUN__STORE_VERDICT__KIND__AHEAD;
    }
    bool has_other_key = !uuid_is_nil(&stream->shipped.key_id) &&
                         !uuid_equal(&stream->shipped.key_id, &self->shipped.key_id);
    if (is_outdated(self) || (has_other_key && self->shipped.count == 0)) {
        return RAILGUN__STORE_VERDICT__KIND__NOTHING;
    }
    if (has_other_key || has_other_mark(self, stream) ||
        compare_batches(&self->seam, stream, stream->next_offset) == LIKENESS_OTHER ||
        has_other_record(self, stream, stream->next_offset)) {
        return RAILGUN__STORE_VERDICT__KIND__DIFFERENT;
    }
    bool has_all = self->next_offset <= stream->next_offset ||
                   (self->next_offset <= stored_own_end(stream) &&
                    !has_other_record(self, stream, self->next_offset));
    return has_all ? RAILGUN__STORE_VERDICT__KIND__CONTAINED : RAILGUN__STORE_VERDICT__KIND__AHEAD;
}
