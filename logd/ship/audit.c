/* audit: see the header. Owns the queue of streams to check; one is checked at a time. Reading all
 * objects of a stream may take hours, so it goes on beside that, and only notes what is missing.
 * Must never delete a damaged object before it has read intact ones with all its records. */
#include "logd/ship/audit.h"

#include "common/chunk/stream_head.h"
#include "logd/chunk/chunks.h"
#include "logd/ship/proof.h"
#include "logd/ship/resend.h"
#include "logd/stream/body.h"

enum {
    /* The pauses between checks double, from one interval on. */
    WAITING_LOOKS = 64, /* up to this one, the check counts as going on while records may come */
    PAUSE_LOOKS_MAX = 600,
};

enum stage { IDLE, PROVING, PROVING_HOLLOW, RESENDING, PROVING_AGAIN, READING_HEAD };

struct auditor {
    struct logd *logd;
    struct store *store;
    struct due_queue *due;
    struct list streams;
    uint64_t address; /* store_address_hash at the last look */
    bool is_moved;    /* the streams were not checked at this address yet */
    bool has_checked; /* at any address */
    bool was_usable;
    /* the check that is going on: */
    enum stage stage;
    struct stream *stream;
    enum ship_check depth;
    bool is_outdated;  /* the store's state has changed meanwhile */
    uint64_t found;    /* how many records were missing before any were uploaded */
    bool has_progress; /* uploads have made them fewer */
    uint32_t repairs;  /* the stream's `checked_repairs` after this check */
    char head[CHUNK_OBJECT_NAME_BYTES];
    struct proof *proof;
    struct resender *resender;
    /* reading all objects: */
    struct hash64 *to_read; /* streams, including this one: */
    struct stream *reading; /* NULL: none */
    struct proof *reader;
};

static uint64_t count_missing(const struct stream *stream)
{
    return stream->ship.missing != NULL ? ranges_total(stream->ship.missing) : 0;
}

static void clear_missing(struct stream *stream, uint64_t last)
{
    if (stream->ship.missing != NULL) {
        (void) ranges_clear_range(stream->ship.missing, 0, last); /* any number */
        proof_drop_removed(stream, stream->ship.missing);
        if (ranges_count(stream->ship.missing) == 0) {
            ranges_destroy(&stream->ship.missing);
        }
    }
}

static void add_missing(struct stream *stream, uint64_t first, uint64_t last)
{
    stream->ship.missing = stream->ship.missing != NULL ? stream->ship.missing : ranges_new();
    ranges_set(stream->ship.missing, first, last, 0);
}

static void enqueue(struct auditor *self, struct stream *stream, bool is_urgent)
{
    struct list *link = &stream->ship.check_link;
    stream->ship.check_after_ms = 0;
    if (is_urgent) {
        list_remove(link);
        list_push_front(&self->streams, link);
    } else if (!list_is_linked(link)) {
        list_push_back(&self->streams, link);
    }
}

void auditor_check(struct auditor *self, struct stream *stream, enum ship_check depth)
{
    struct ship_state *ship = &stream->ship;
    if (!stream_may_check(stream)) {
        return;
    }
    ship->is_checking = true;
    ship->check_pause_ms = 0;
    ship->check_failed = ship->check_failed && depth == SHIP_CHECK_NAMES;
    if (depth == SHIP_CHECK_ALL) {
        (void) hash64_put(self->to_read, stream->log_group, stream); /* it may be there already */
    } else {
        ship->wants_check = depth > ship->wants_check ? depth : ship->wants_check;
        enqueue(self, stream, depth != SHIP_CHECK_NAMES);
    }
}

/* --- the end of a check --- */

/* `waits`: the check is not complete. */
static void end(struct auditor *self, bool waits)
{
    struct stream *stream = self->stream;
    struct ship_state *ship = &stream->ship;
    uint64_t look_ms = self->logd->options.ship_look_ms;
    self->stage = IDLE;
    if (list_is_linked(&ship->check_link) || ship->check_after_ms != 0) {
        return; /* another check was asked for meanwhile */
    }
    ship->is_checking = waits || hash64_get(self->to_read, stream->log_group) != NULL;
    if (waits || ship->missing != NULL) {
        uint64_t pause_ms = ship->check_pause_ms != 0 ? 2 * ship->check_pause_ms : look_ms;
        ship->check_pause_ms =
            pause_ms < look_ms * PAUSE_LOOKS_MAX ? pause_ms : look_ms * PAUSE_LOOKS_MAX;
        ship->check_after_ms = loop_now_ms(self->logd->loop) + ship->check_pause_ms;
    }
}

static void fail(struct auditor *self)
{
    struct ship_state *ship = &self->stream->ship;
    if (self->is_outdated && store_is_readable(self->store)) {
        enqueue(self, self->stream, true);
    } else {
        ship->check_failed = true;
    }
    ship->wants_check = self->depth > ship->wants_check ? self->depth : ship->wants_check;
    end(self, true);
}

/* Get missing records into chunks on this disk: from the journal, or from the other replicas.
 * Returns whether some are on their way, or are here already. */
static bool fetch_range(struct stream *stream, const struct range *range, bool asks_others)
{
    struct logd *logd = stream->logd;
    bool is_coming = false;
    for (uint64_t offset = range->first; offset <= range->last;) {
        const struct chunk_place *place = chunks_find(logd->chunks, &stream->id, offset);
        if (place == NULL || place->first > offset) { /* it is in the journal */
            stream->ship.upto =
                stream->ship.upto > range->last ? stream->ship.upto : range->last + 1;
            logd_start_saving(logd);
            return true;
        }
        bool is_evicted = chunks_is_evicted(logd->chunks, &stream->id, offset);
        uint64_t last = 0;
        if (is_evicted && asks_others) {
            stream_note_missing(stream, offset, range->last + 1);
        }
        is_coming = is_coming || stream_is_repairing(stream, offset) ||
                    (!is_evicted && !stream_is_corrupt(stream, offset, &last));
        offset = offset_set_skip(&stream->removal.removed, place->last + 1);
    }
    return is_coming;
}

static void finish(struct auditor *self)
{
    struct stream *stream = self->stream;
    struct ship_state *ship = &stream->ship;
    uint64_t look_ms = self->logd->options.ship_look_ms;
    bool asks_others = ship->check_pause_ms == 0 || !ship->is_checking;
    bool is_coming = false;
    struct range range = {0};
    if (ship->missing != NULL && asks_others) {
        cold_drop(self->logd->cold, stream->log_group); /* it would hide that they are not here */
    }
    for (uint64_t from = stream->first_offset;
         ship->missing != NULL && ranges_find_from(ship->missing, from, &range);
         from = range.last + 1) {
        range.first = range.first > from ? range.first : from;
        is_coming = fetch_range(stream, &range, asks_others) || is_coming;
    }
    if (self->has_progress) {
        ship->check_pause_ms = look_ms / 2; /* go on soon */
    }
    bool waits = is_coming && ship->check_pause_ms < look_ms * WAITING_LOOKS;
    if (ship->missing != NULL && ship->is_checking && !waits) {
        (void) ranges_lowest(ship->missing, &range); /* the set is not empty */
        log_error("the object store has lost records",
                  "log_group=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64 " records=%" PRIu64
                  " remedy=\"put their objects back from a copy of the store, or purge them\"",
                  stream->log_group, range.first, range.last, count_missing(stream));
    }
    end(self, waits);
}

/* --- the head --- */

static void want_head(struct auditor *self)
{
    self->stream->ship.head_index = 0;
    self->stream->ship.wants_head = true;
    due_add(self->due, self->stream);
}

/* Only a head of its own term is sure to be the newest: other leaders delete older ones. */
static bool knows_newest_head(const struct stream *stream)
{
    return stream->ship.head_index != 0 && stream->ship.head_term == stream->term;
}

static bool is_own_head(const struct auditor *self, struct span object)
{
    LOCAL_BUF(state);
    struct shipped shipped = {0};
    int error = stream_head_read(store_master_keys(self->store), object, &state);
    struct span saved = state_content_view(buf_span(&state)).stream;
    error = error == 0 ? shipped_read(&shipped, stream_state_view(saved).shipped) : error;
    bool is_own = error == 0 && uuid_equal(&shipped.key_id, &self->stream->shipped.key_id);
    shipped_release(&shipped);
    return is_own;
}

static void on_head(void *ud, enum bus_outcome outcome, const struct bus_message *reply)
{
    struct auditor *self = ud;
    int error = outcome == BUS_OK ? reply->status : ERR_CLOSED;
    bool is_refused = store_has_refused(self->store, error);
    if (error != 0 && error != ERR_NOT_FOUND && !is_refused) {
        fail(self);
        return;
    }
    if (!is_refused && knows_newest_head(self->stream) &&
        strcmp(self->head, self->stream->ship.head) == 0 && due_can_ship(self->stream) &&
        (error != 0 || !is_own_head(self, reply->body.bytes))) {
        log_warn("the object store has lost the state of a stream",
                 "log_group=%" PRIu64 " object=%s action=\"a new one is uploaded\"",
                 self->stream->log_group, self->head);
        want_head(self);
    }
    finish(self);
}

static void check_head(struct auditor *self)
{
    const struct stream *stream = self->stream;
    bool is_needed = due_can_ship(stream) && !stream->is_restoring && store_is_usable(self->store);
    if (is_needed && knows_newest_head(stream)) {
        (void) snprintf(self->head, sizeof(self->head), "%s", stream->ship.head);
        self->stage = READING_HEAD;
        if (store_get(self->store, self->head, 0, 0, on_head, self) != 0) {
            fail(self);
        }
        return;
    }
    if (is_needed && (self->depth != SHIP_CHECK_NAMES || self->found != 0)) {
        want_head(self);
    }
    finish(self);
}

/* --- the records --- */

/* The gaps are missing, except records of which this disk does not even know the place. Those were
 * lost before, and count as damaged. */
static void take_gaps(struct stream *stream, const struct ranges *gaps)
{
    struct cold_stream places = stream_places(stream);
    const struct chunks *chunks = stream->logd->chunks;
    struct range gap = {0};
    if (stream->ship.check_after_ms == 0) { /* else more was noted meanwhile */
        clear_missing(stream, UINT64_MAX);
    }
    for (uint64_t from = 0; ranges_find_from(gaps, from, &gap);) {
        from = gap.first > from ? gap.first : from;
        uint64_t end = cold_covered(chunks, &places, from, gap.last + 1);
        end = end < gap.last + 1 ? end : gap.last + 1;
        if (end > from) {
            add_missing(stream, from, end - 1);
        }
        from = end > from ? end : cold_next(chunks, &places, from, gap.last + 1);
    }
    clear_missing(stream, 0); /* some pieces may have only removed records */
}

/* A hollow object can go only if the others with its records are read. Returns true if the proof
 * may have left some of them out; the next one will not. */
static bool doubt_hollow(struct stream *stream, const struct proof_result *result)
{
    const struct hollow_object *hollow = (const void *) result->hollow.data;
    uint64_t before = count_missing(stream);
    for (size_t i = 0; i < result->hollow.size / sizeof(*hollow); i++) {
        add_missing(stream, hollow[i].valid.first, hollow[i].valid.last);
    }
    return count_missing(stream) != before;
}

static void delete_if_read(const struct auditor *self, const struct proof_result *result,
                           const struct chunk_object *object, uint64_t first, uint64_t last)
{
    char name[CHUNK_OBJECT_NAME_BYTES];
    if (proof_has_kept(self->stream, result->read, first, last) && store_is_usable(self->store)) {
        chunk_object_name(object, name);
        store_delete(self->store, name);
    }
}

/* Delete the damaged and hollow objects whose records were read from other objects.
 *
 * The leader may read a damaged object intact, and delete the others in its favour (rewrite.h). So
 * another node deletes it only after it has uploaded records itself. Only the leader knows for sure
 * which records are kept, and so whether an object is hollow. */
static void delete_replaced(const struct auditor *self, const struct proof_result *result)
{
    const struct chunk_object *damaged = (const void *) result->damaged.data;
    const struct hollow_object *hollow = (const void *) result->hollow.data;
    bool leads = stream_may_upload(self->stream);
    if (!leads && self->stage != PROVING_AGAIN) {
        return;
    }
    for (size_t i = 0; i < result->damaged.size / sizeof(*damaged); i++) {
        delete_if_read(self, result, &damaged[i], damaged[i].first, damaged[i].last);
    }
    for (size_t i = 0; leads && i < result->hollow.size / sizeof(*hollow); i++) {
        delete_if_read(self, result, &hollow[i].object,
                       max_u64(hollow[i].valid.first, self->stream->first_offset),
                       hollow[i].valid.last);
    }
}

/* Nothing more can be uploaded now. What damaged and hollow objects still have is not lost. */
static void end_records(struct auditor *self, const struct proof_result *result)
{
    struct stream *stream = self->stream;
    self->has_progress = count_missing(stream) < self->found;
    RANGE_EACH (range, stream->ship.missing != NULL ? result->readable : NULL) {
        (void) ranges_clear_range(stream->ship.missing, range.first, range.last); /* any number */
    }
    clear_missing(stream, 0); /* some pieces may have only removed records */
    if (stream->ship.checked_repairs != self->repairs && stream_may_upload(stream)) {
        stream->ship.checked_repairs = self->repairs;
        stream_mark_unsaved(stream, STREAM_UNSAVED_OFFSETS);
    }
    delete_replaced(self, result);
    check_head(self);
}

static void prove(struct auditor *self, enum stage stage, enum ship_check depth)
{
    self->stage = stage;
    proof_begin(self->proof, self->stream, self->stream->first_offset, UINT64_MAX, depth);
}

static void begin(struct auditor *self, struct stream *stream)
{
    enum ship_check depth = stream->ship.wants_check;
    self->stream = stream;
    self->depth = depth != SHIP_CHECK_NONE ? depth : SHIP_CHECK_NAMES;
    stream->ship.wants_check = SHIP_CHECK_NONE;
    stream->ship.check_after_ms = 0;
    self->is_outdated = false;
    /* Until the store is taken over, another cluster may still rewrite objects. */
    bool is_final = proof_seeks_blanks(stream) && store_is_usable(self->store);
    self->repairs = is_final ? stream->repairs : stream->ship.checked_repairs;
    if (self->depth == SHIP_CHECK_NAMES && !store_is_readable(self->store)) {
        fail(self); /* a routine check does not try a store that is down */
    } else {
        prove(self, PROVING, self->depth);
    }
}

/* Returns false if it has to wait. */
static bool step(struct auditor *self)
{
    const struct proof_result *result = proof_result(self->proof);
    if (result == NULL || self->stage == READING_HEAD ||
        (self->stage == IDLE && list_is_empty(&self->streams)) ||
        (self->stage == RESENDING && !resender_turn(self->resender))) {
        return false;
    }
    if (self->stage == IDLE) {
        begin(self, LIST_ENTRY(list_pop_front(&self->streams), struct stream, ship.check_link));
    } else if (!stream_may_check(self->stream)) {
        clear_missing(self->stream, UINT64_MAX);
        end(self, false);
    } else if (result->has_failed) {
        fail(self);
    } else if (self->stage == PROVING && doubt_hollow(self->stream, result)) {
        prove(self, PROVING_HOLLOW, self->depth);
    } else if (self->stage == PROVING || self->stage == PROVING_HOLLOW) {
        take_gaps(self->stream, result->gaps);
        self->found = count_missing(self->stream);
        self->stage = RESENDING;
        resender_begin(self->resender, self->stream);
    } else if (self->stage == RESENDING && resender_has_sent(self->resender)) {
        (void) doubt_hollow(self->stream, result); /* a proof follows anyway */
        prove(self, PROVING_AGAIN, SHIP_CHECK_NAMES);
    } else {
        take_gaps(self->stream, result->gaps);
        end_records(self, result);
    }
    return true;
}

/* --- reading all objects --- */

static void end_reading(struct auditor *self, const struct proof_result *result)
{
    struct stream *stream = self->reading;
    struct range gap = {0};
    (void) hash64_remove(self->to_read, stream->log_group); /* it is there */
    self->reading = NULL;
    for (uint64_t from = 0; !result->has_failed && ranges_find_from(result->gaps, from, &gap);
         from = gap.last + 1) {
        proof_note_missing(stream, gap.first, gap.last);
    }
    stream->ship.is_checking = false;
    auditor_check(self, stream, SHIP_CHECK_NEWEST);
    stream->ship.check_failed = result->has_failed;
}

void auditor_turn(struct auditor *self)
{
    const struct proof_result *result;
    while (hash64_count(self->to_read) != 0 && (result = proof_result(self->reader)) != NULL) {
        size_t cursor = 0;
        if (self->reading != NULL) {
            end_reading(self, result);
        } else {
            self->reading = hash64_next(self->to_read, &cursor);
            proof_begin(self->reader, self->reading, self->reading->first_offset, UINT64_MAX,
                        SHIP_CHECK_ALL);
        }
    }
    while (step(self)) {
    }
}

/* --- all streams --- */

void auditor_look(struct auditor *self)
{
    uint64_t now_ms = loop_now_ms(self->logd->loop);
    bool is_usable = store_is_usable(self->store);
    bool is_back = is_usable && !self->was_usable;
    self->is_moved = self->is_moved || store_address_hash(self->store) != self->address;
    self->address = store_address_hash(self->store);
    bool is_moved = is_usable && self->is_moved;
    bool is_first = true; /* of the streams that nobody waits for: their requests cost money */
    STREAM_EACH (self->logd, stream) {
        const struct ship_state *ship = &stream->ship;
        clear_missing(stream, stream_may_check(stream) ? stream->first_offset - 1 : UINT64_MAX);
        if (is_moved && (stream_may_upload(stream) || ship->missing != NULL)) {
            auditor_check(self, stream, self->has_checked ? SHIP_CHECK_NEWEST : SHIP_CHECK_NAMES);
        } else if (is_usable && !ship->is_checking && proof_seeks_blanks(stream)) {
            auditor_check(self, stream, SHIP_CHECK_NAMES);
        } else if (ship->check_after_ms != 0 &&
                   ((ship->is_checking && is_back) ||
                    (ship->check_after_ms <= now_ms && (ship->is_checking || is_first)))) {
            is_first = is_first && ship->is_checking;
            enqueue(self, stream, ship->missing != NULL);
        }
    }
    self->was_usable = is_usable;
    self->is_moved = self->is_moved && !is_moved;
    self->has_checked = self->has_checked || is_moved;
}

/* Readers try the store again for records that it lacked. */
static void forget_corrupt(struct stream *stream)
{
    struct range lacks = {.last = 0};
    while (stream->corrupt != NULL && lacks.last < stream->shipped.end) {
        uint64_t from = lacks.last + 1;
        lacks = shipped_lacks(&stream->shipped, from);
        if (from < lacks.first) {
            (void) ranges_clear_range(stream->corrupt, from, lacks.first - 1); /* any number */
        }
    }
}

void auditor_forget(struct auditor *self)
{
    proof_outdate(self->proof);
    self->is_outdated = true;
    self->was_usable = false;
    STREAM_EACH (self->logd, stream) {
        forget_corrupt(stream);
    }
}

bool auditor_uses(const struct auditor *self, const struct stream *stream)
{
    return (self->stage != IDLE && self->stream == stream) ||
           hash64_get(self->to_read, stream->log_group) != NULL;
}

struct auditor *auditor_new(struct logd *logd, struct store *store, struct due_queue *due)
{
    struct auditor *self = OWNER_NEW(logd->owner, struct auditor);
    self->logd = logd;
    self->store = store;
    self->due = due;
    list_init(&self->streams);
    self->proof = proof_new(logd, store);
    self->resender = resender_new(logd, store);
    self->to_read = owner_hash64(logd->owner, NULL);
    self->reader = proof_new(logd, store);
    return self;
}
