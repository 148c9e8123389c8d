/* reports: see the header. Owns the pauses, and the questions that wait for the object store. */
#include "logd/repair/reports.h"

#include "common/base/search.h"
#include "common/replica/stop.h"
#include "common/wire/catalog.view.h"
#include "common/wire/repair.view.h"
#include "logd/cluster/replicas.h"
#include "logd/cluster/removed.h"
#include "logd/consumers/groups.h"
#include "logd/recovery/database.h"
#include "logd/repair/stored.h"
#include "logd/repair/survivor.h"
#include "logd/ship/leave.h"
#include "logd/stream/body.h"

enum {
    PAGE_MAX = 256,
    PAGE_BYTES = 1 << 20, /* a report may have 256 KiB of bindings */
    GROUPS_MAX = 1000,    /* in one report */
    CORRUPT_MAX = 1000,   /* ranges of a stream */
    PAUSE_MS = 60000,
    QUESTIONS_MAX = 16,
    PATIENCE_MS = 3000,
    LOOK_MS = 10,
    IDLE_MS = 1000,
};

struct pause {
    struct list link; /* in the order in which they end */
    uint64_t log_group;
    uint64_t until_ms;
};

struct question {
    uint64_t ticket;
    uint64_t log_group;
    uint64_t until_ms; /* then the sender is told to ask again, if there is much to read */
    struct stored_stream *stored; /* NULL: this slot is free */
};

struct reports {
    struct logd *logd;
    struct list pauses;
    struct list stored;
    struct question questions[QUESTIONS_MAX];
    struct wheel_timer timer;
};

/* Returns NULL if the stream has nothing on this disk that counts. */
static struct stream *find(const struct logd *logd, uint64_t log_group)
{
    struct stream *stream = streams_find(logd, log_group);
    return stream != NULL && place_incarnation(stream) != 0 && !stream_is_ending(stream) &&
                   !stream_is_removed(stream)
               ? stream
               : NULL;
}

static void answer(struct logd *logd, uint64_t ticket, struct buf *ok)
{
    LOCAL_BUF(meta);
    pb_append_bytes(ok, REPAIR_OK__DISK, uuid_span(&logd->disk));
    pb_append_bytes(&meta, CLUSTER_OK__REPAIR, buf_span(ok));
    answer_ok(logd, ticket, RAILGUN__BUS_TYPE__BUS_LOG_REPAIR, buf_span(&meta), NULL);
}

/* --- one replica --- */

static Railgun__ReplicaReport__State state_of(const struct stream *stream)
{
    if (stream->replica == NULL) {
        return RAILGUN__REPLICA_REPORT__STATE__DAMAGED;
    }
    if (stream_is_stopped(stream) ||
        (!replica_is_member(stream->replica) && !stream_leads(stream))) {
        return RAILGUN__REPLICA_REPORT__STATE__STOPPED;
    }
    if (stream_leads(stream)) {
        return RAILGUN__REPLICA_REPORT__STATE__LEADS;
    }
    return replica_end(stream->replica).is_suspect ? RAILGUN__REPLICA_REPORT__STATE__SUSPECT
                                                   : RAILGUN__REPLICA_REPORT__STATE__VOTES;
}

static void put_voters(struct buf *out, uint32_t field, const struct raft_members *members,
                       unsigned role)
{
    for (unsigned i = 0; i < members->count; i++) {
        if ((members->member[i].set & role) != 0) {
            size_t voter = pb_begin(out, field);
            VIEW_WRITE(out, catalog_replica, WITH(node, members->member[i].id.node),
                       WITH(incarnation, members->member[i].id.incarnation));
            pb_end(out, voter);
        }
    }
}

/* A replica may not know yet that its first entries are committed. */
static struct span config_of(const struct stream *stream)
{
    struct journal_entry entry;
    for (uint64_t index = stream->applied_index + 1;
         stream->config.size == 0 && stream->replica != NULL &&
         replica_entry(stream->replica, index, &entry);
         index++) {
        if (entry.kind == LOG_KIND_CONFIG) {
            return entry.payload.bytes;
        }
    }
    return buf_span(&stream->config);
}

static void put_log(struct buf *out, const struct stream *stream)
{
    struct replica_end end = replica_end(stream->replica);
    struct raft_members members;
    (void) replica_members(stream->replica, &members); /* the newest ones count in any case */
    VIEW_WRITE(
        out, replica_report, WITH(term, replica_term(stream->replica)), WITH(last_term, end.term),
        WITH(last_index, end.index > stream->applied_index ? end.index : stream->applied_index),
        WITH(busy, end.is_busy), WITH(alone, !replica_is_member(stream->replica)),
        .erasure = stream->erasure.begun);
    put_voters(out, REPLICA_REPORT__VOTERS, &members, RAFT_VOTER);
    put_voters(out, REPLICA_REPORT__OLD_VOTERS, &members, RAFT_OLD);
}

/* The groups whose IDs are above `after`, up to `last`. */
struct listing {
    struct buf *out;
    uint64_t after;
    uint64_t last;
    uint64_t *ids; /* all above `after` */
    size_t count;
    size_t capacity;
};

static int note_group(void *ud, uint64_t group_id, bool dropped, struct span state)
{
    (void) dropped;
    (void) state;
    struct listing *self = ud;
    if (group_id > self->after) {
        MEM_GROW(self->ids, self->count, self->capacity, 16);
        self->ids[self->count++] = group_id;
    }
    return 0;
}

static int put_group(void *ud, uint64_t group_id, bool dropped, struct span state)
{
    struct listing *self = ud;
    if (group_id > self->after && group_id <= self->last) {
        VIEW_WRITE(self->out, replica_report,
                   WITH_MESSAGE(groups, entry_group, WITH(group_id, group_id), .deleted = dropped,
                                WITH(name, group_state_view(state).name),
                                WITH(spec, group_state_view(state).spec)));
    }
    return 0;
}

/* Visit the groups, and then their entries that are not applied yet. */
static void visit_groups(const struct stream *stream, groups_save_fn *visit,
                         struct listing *listing)
{
    struct journal_entry entry;
    (void) groups_visit(stream->groups, visit, listing); /* the visitors return 0 */
    for (uint64_t index = stream->applied_index + 1;
         stream->replica != NULL && replica_entry(stream->replica, index, &entry); index++) {
        if (entry.kind == LOG_KIND_GROUP) {
            struct entry_group_view group = entry_group_view(entry.payload.bytes);
            LOCAL_BUF(state);
            VIEW_WRITE(&state, group_state, .name = group.name, .spec = group.spec);
            (void) visit(listing, group.group_id, group.deleted, buf_span(&state));
        }
    }
}

static void put_groups(struct buf *out, const struct stream *stream, uint64_t after)
{
    struct listing listing = {.out = out, .after = after, .last = UINT64_MAX};
    visit_groups(stream, note_group, &listing);
    if (listing.count > GROUPS_MAX) {
        SORT_NUMBERS(listing.ids, listing.count);
        listing.last = listing.ids[GROUPS_MAX - 1];
        pb_append_varint(out, REPLICA_REPORT__GROUPS_AFTER, listing.last);
    }
    visit_groups(stream, put_group, &listing);
    mem_free(listing.ids);
}

/* If there are too many ranges, the last one covers the rest. */
static void put_corrupt(struct buf *out, const struct ranges *corrupt)
{
    struct range range;
    struct range highest;
    if (corrupt == NULL || !ranges_highest(corrupt, &highest)) {
        return;
    }
    uint64_t from = 0;
    for (unsigned i = 1; i <= CORRUPT_MAX && ranges_find_from(corrupt, from, &range); i++) {
        pb_append_varint(out, REPLICA_REPORT__CORRUPT, range.first);
        pb_append_varint(out, REPLICA_REPORT__CORRUPT, i < CORRUPT_MAX ? range.last : highest.last);
        from = range.last + 1;
    }
}

/* Append the fields of a ReplicaReport. */
static void put_report(struct buf *out, const struct logd *logd, uint64_t log_group)
{
    const struct stream *stream = find(logd, log_group);
    uint32_t incarnation = stream != NULL ? place_incarnation(stream) : 0;
    const struct stream *any = streams_find(logd, log_group);
    bool is_deleted = any != NULL && stream_is_ending(any);
    uint32_t removed = is_deleted ? REMOVED_ALL : removed_upto(logd, log_group);
    uint32_t stopped = removed_stopped_upto(logd, log_group);
    uint32_t highest = removed > stopped ? removed : stopped;
    VIEW_WRITE(out, replica_report, WITH(log_group, log_group),
               WITH(highest_incarnation, highest > incarnation ? highest : incarnation));
    if (stream == NULL) {
        return;
    }
    VIEW_WRITE(out, replica_report, WITH(state, state_of(stream)), WITH(incarnation, incarnation),
               WITH(first_offset, stream->first_offset), WITH(next_offset, stored_own_end(stream)),
               .shipped_end = stream->shipped.end, .last_ts_us = stream->last_ts_us,
               .config = config_of(stream));
    if (stream->replica != NULL) {
        put_log(out, stream);
    }
}

/* --- all replicas --- */

static void put_page(struct buf *out, const struct logd *logd, uint64_t after)
{
    uint64_t *numbers = MEM_NEW_ARRAY(hash64_count(logd->streams) + 1, uint64_t);
    size_t count = 0;
    STREAM_EACH (logd, stream) {
        if (stream->log_group > after && find(logd, stream->log_group) != NULL) {
            numbers[count++] = stream->log_group;
        }
    }
    SORT_NUMBERS(numbers, count);
    size_t listed = 0;
    while (listed < count && listed < PAGE_MAX && out->size < PAGE_BYTES) {
        size_t report = pb_begin(out, REPAIR_OK__REPLICAS);
        put_report(out, logd, numbers[listed++]);
        pb_end(out, report);
    }
    pb_append_varint(out, REPAIR_OK__MORE, listed < count);
    mem_free(numbers);
}

/* --- pauses --- */

static void set_paused(const struct reports *self, uint64_t log_group, bool is_paused)
{
    const struct stream *stream = streams_find(self->logd, log_group);
    if (stream != NULL && stream->replica != NULL) {
        replica_pause(stream->replica, is_paused);
    }
}

static void pause_end(const struct reports *self, struct pause *pause)
{
    set_paused(self, pause->log_group, false);
    list_remove(&pause->link);
    mem_free(pause);
}

/* Returns false if the stream was not paused. */
static bool resume(struct reports *self, uint64_t log_group)
{
    LIST_EACH (struct pause, pause, &self->pauses, link) {
        if (pause->log_group == log_group) {
            pause_end(self, pause);
            return true;
        }
    }
    return false;
}

/* Returns whether the stream was paused already. */
static bool pause_begin(struct reports *self, uint64_t log_group)
{
    bool was_paused = resume(self, log_group);
    if (find(self->logd, log_group) == NULL) {
        return false;
    }
    struct pause *pause = MEM_NEW(struct pause);
    pause->log_group = log_group;
    pause->until_ms = loop_now_ms(self->logd->loop) + PAUSE_MS;
    list_push_back(&self->pauses, &pause->link);
    set_paused(self, log_group, true);
    return was_paused;
}

/* --- the object store --- */

static int ask_store(struct reports *self, const Railgun__Repair *request, uint64_t ticket)
{
    const struct stream *stream = find(self->logd, request->log_group);
    struct uuid id;
    if (uuid_from_bytes(span_make(request->stream_id.data, request->stream_id.len), &id) != 0) {
        return ERR_BAD_REQUEST;
    }
    for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
        if (self->questions[i].stored == NULL) {
            self->questions[i] = (struct question){
                ticket, request->log_group, loop_now_ms(self->logd->loop) + PATIENCE_MS,
                stored_read(self->logd, &self->stored, &id, stream, true)};
            return 0;
        }
    }
    return ERR_OVERLOADED;
}

static void explain(const struct stored_stream *stored, struct buf *out)
{
    switch (stored->error) {
    case ERR_STORAGE_FULL:
        buf_append_text(out, "logd's disk has no room for the store's recent changes");
        break;
    case ERR_TIER_UNAVAILABLE:
        buf_append_text(out, "the object store does not answer");
        break;
    case ERR_NOT_FOUND:
        buf_append_text(out, "the object store has no streams at all. Is it mounted?");
        break;
    case ERR_STREAM_CHANGED:
        buf_append_text(out, "it was restored from the store, and has uploaded nothing since. Run "
                             "`adminctl restore` again, in an empty cluster");
        break;
    default:
        buf_printf(out,
                   "the stream's newest state, %s, is damaged, or needs another master key. If it "
                   "can never be read again, delete it: then the state before it is used",
                   stored->after);
    }
}

static void answer_store(struct logd *logd, const struct question *question)
{
    const struct stored_stream *stored = question->stored;
    LOCAL_BUF(ok);
    if (stored->error == ERR_AGAIN) {
        answer_status(logd, question->ticket, ERR_OVERLOADED);
        return;
    }
    if (stored->error != 0) {
        LOCAL_BUF(why);
        explain(stored, &why);
        answer_detail(logd, question->ticket, ERR_TIER_UNAVAILABLE, buf_text(&why));
        return;
    }
    VIEW_WRITE(&ok, repair_ok,
               WITH_MESSAGE(store, store_verdict,
                            WITH(kind, stored_compare(stored, find(logd, question->log_group))),
                            WITH(first_offset, stored->first_offset),
                            WITH(next_offset, stored->next_offset),
                            WITH(recent_end, stored->recent_end),
                            .repairs = entry_config_view(stored_state(stored).config).repairs,
                            .may_lack_keys = stored->removed.may_lack_keys));
    pb_append_varint(&ok, REPAIR_OK__IS_LOST, stored->has_damage);
    size_t report = pb_begin(&ok, REPAIR_OK__REPLICAS);
    for (size_t i = 0; i < stored->count; i++) {
        const struct saved_piece *piece = &stored->pieces[i].saved;
        uint64_t first =
            offset_set_skip(&stored->removed.chosen, max_u64(piece->from, stored->own_end));
        if (piece->state == SAVED_MISSING && first < piece->end) {
            pb_append_varint(&ok, REPLICA_REPORT__CORRUPT, first);
            pb_append_varint(&ok, REPLICA_REPORT__CORRUPT, piece->end - 1);
        }
    }
    pb_end(&ok, report);
    answer(logd, question->ticket, &ok);
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct reports *self = ud;
    bool is_asking = false;
    for (unsigned i = 0; i < QUESTIONS_MAX; i++) {
        struct question *question = &self->questions[i];
        bool is_late = gatherer_is_busy(self->logd->gatherer) &&
                       loop_now_ms(self->logd->loop) >= question->until_ms;
        if (question->stored != NULL && (question->stored->error != ERR_AGAIN || is_late)) {
            answer_store(self->logd, question);
            stored_drop(&question->stored);
        }
        is_asking = is_asking || question->stored != NULL;
    }
    LIST_EACH (struct pause, pause, &self->pauses, link) {
        if (pause->until_ms > loop_now_ms(self->logd->loop)) {
            break;
        }
        pause_end(self, pause);
    }
    if (is_asking || !list_is_empty(&self->pauses)) {
        loop_timer_start(self->logd->loop, timer, is_asking ? LOOK_MS : IDLE_MS);
    }
}

/* --- requests --- */

static void put_one(struct reports *self, const Railgun__Repair *request, struct buf *out)
{
    struct stream *stream = find(self->logd, request->log_group);
    size_t report = pb_begin(out, REPAIR_OK__REPLICAS);
    if (request->step == RAILGUN__REPAIR__STEP__PAUSE) {
        pb_append_varint(out, REPLICA_REPORT__WAS_PAUSED, pause_begin(self, request->log_group));
    } else if (request->step == RAILGUN__REPAIR__STEP__RESUME) {
        pb_append_varint(out, REPLICA_REPORT__WAS_PAUSED, resume(self, request->log_group));
    }
    put_report(out, self->logd, request->log_group);
    if (request->step == RAILGUN__REPAIR__STEP__RESUME) {
        VIEW_WRITE(out, replica_report,
                   WITH(busy, pending_repairs_read_store(self->logd->pending_repairs, stream)));
    }
    bool asks_time = stream != NULL && stream->replica != NULL && request->offset != 0;
    uint64_t ts_us = asks_time ? stored_own_time_us(stream, request->offset) : 0;
    if (stream != NULL && ts_us == 0 && offset_set_has(&stream->removal.removed, request->offset)) {
        pb_append_varint(out, REPLICA_REPORT__NEXT_KEPT,
                         offset_set_skip(&stream->removal.removed, request->offset));
    } else if (asks_time) {
        /* the last record may be only in the object store */
        bool is_last = request->offset + 1 == stream->next_offset;
        pb_append_varint(out, REPLICA_REPORT__TS_US,
                         ts_us == 0 && is_last ? stream->last_ts_us : ts_us);
    } else if (stream != NULL) {
        put_groups(out, stream, request->after);
        put_corrupt(out, stream->corrupt);
        if (stream_leaving(stream) < STREAM_GIVEN_UP && !self->logd->is_removing) {
            pb_append_varint(out, REPLICA_REPORT__LOCAL_FROM, leave_local_from(stream));
        }
    }
    pb_end(out, report);
}

static int run(struct reports *self, const Railgun__Repair *request, uint64_t ticket)
{
    LOCAL_BUF(ok);
    switch ((int) request->step) {
    case RAILGUN__REPAIR__STEP__STORE:
        return ask_store(self, request, ticket);
    case RAILGUN__REPAIR__STEP__REPORT_ALL:
        put_page(&ok, self->logd, request->after);
        break;
    case RAILGUN__REPAIR__STEP__REPORT:
    case RAILGUN__REPAIR__STEP__PAUSE:
    case RAILGUN__REPAIR__STEP__RESUME:
        put_one(self, request, &ok);
        break;
    default:
        return ERR_BAD_REQUEST;
    }
    answer(self->logd, ticket, &ok);
    return 0;
}

void reports_answer(const struct request *request)
{
    struct reports *self = request->logd->reports;
    struct logd *logd = self->logd;
    const Railgun__Repair *repair = request->fields;
    struct answer_error refusal = {0};
    if (!logd_has_read_catalog(logd) || database_revision(logd->database) < repair->revision) {
        /* Replicas that it has not opened yet would count as lost. */
        refusal.error = ERR_NO_QUORUM;
        refusal.detail = "logd does not have the newest catalogue yet";
    } else {
        refusal.error = run(self, repair, request->message->ticket);
    }
    if (refusal.error != 0) {
        answer_error(logd, request->message->ticket, &refusal);
    }
    loop_timer_start(logd->loop, &self->timer, LOOK_MS);
}

static void reports_on_end(void *ud)
{
    struct reports *self = ud;
    LIST_EACH (struct pause, each, &self->pauses, link) {
        pause_end(self, each);
    }
    stored_destroy_all(&self->stored);
}

struct reports *reports_new(struct logd *logd)
{
    struct reports *self = OWNER_NEW(logd->owner, struct reports);
    self->logd = logd;
    list_init(&self->pauses);
    list_init(&self->stored);
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->workers, reports_on_end, self);
    return self;
}
