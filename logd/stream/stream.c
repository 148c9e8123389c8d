/* stream: applies committed entries to one persistent stream, in order of index, also during
 * recovery. Nothing else changes its replicated state. Owns its replica, extents, its part of the
 * tail, and its groups. Answers only the requests in `waits`. */
#include "logd/stream/stream.h"

#include "common/run/turns.h"
#include "common/wire/client.pb-c.h"
#include "logd/stream/group_index.h"
#include "logd/ids/import.h"
#include "logd/ids/origins.h"
#include "logd/records/unpacked.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/repeats.h"
#include "logd/stream/restore.h"
#include "logd/stream/retention.h"
#include "logd/stream/snapshot_part.h"
#include "logd/stream/body.h"
#include "logd/stream/ends.h"
#include "logd/stream/trim.h"
#include "logd/stream/table.h"

enum { RATE_PERIOD_US = 30000000 };

static void stream_init(struct stream *self, struct logd *logd, uint64_t log_group)
{
    self->logd = logd;
    self->log_group = log_group;
    self->first_offset = 1;
    self->next_offset = 1;
    self->next_proposed = 1;
    self->copy = &COPY_NONE;
    stream_status_init(&self->status);
    list_init(&self->config_link);
    list_init(&self->publishes);
    list_init(&self->held);
    list_init(&self->held_link);
    list_init(&self->readers);
    list_init(&self->watchers);
    list_init(&self->read_rate_link);
    list_init(&self->waits.all);
    list_init(&self->restores.all);
    list_init(&self->removes);
    list_init(&self->txns.open);
    list_init(&self->txns.requests);
    list_init(&self->unsaved_link);
    list_init(&self->dirty_link);
    outbox_init(&self->outbox, &logd->outboxes);
}

struct stream *stream_new(struct logd *logd, uint64_t log_group)
{
    struct stream *self = MEM_NEW(struct stream);
    stream_init(self, logd, log_group);
    list_init(&self->ship.due_link);
    list_init(&self->ship.check_link);
    self->groups = self->logd->listeners->groups_new(self);
    return self;
}

/* Release everything but the groups. */
static void stream_release(struct stream *stream)
{
    stream->logd->listeners->append_forget(stream);
    STREAM_TELL(stream->logd, release, stream, 0);
    list_remove(&stream->read_rate_link);
    waits_refuse(&stream->waits, stream->logd, 0, 0);
    waits_refuse(&stream->restores, stream->logd, 0, 0);
    repeats_release(stream);
    retention_forget(stream->logd->retention, stream);
    ids_destroy(&stream->ids);
    MEM_FREE(stream->fetches);
    producer_txns_release(stream);
    origins_destroy(&stream->origins);
    outbox_clear(&stream->outbox);
    received_release(&stream->received);
    replica_close(&stream->replica);
    tail_drop(stream->logd->tail, &stream->tail);
    unpacked_drop(stream->logd->unpacked, stream->log_group);
    extents_release(&stream->extents);
    ranges_destroy(&stream->corrupt);
    ranges_destroy(&stream->to_blank);
    removal_release(stream);
    sums_release(&stream->size.sums);
    shipped_release(&stream->shipped);
    ranges_destroy(&stream->ship.missing);
    ranges_destroy(&stream->ship.damaged);
    MEM_FREE(stream->ship.head);
    buf_release(&stream->config);
    buf_release(&stream->wanted);
    buf_release(&stream->fence);
    copy_release(stream);
    buf_release(&stream->last_id);
    buf_release(&stream->erasure.copiers);
    timeline_release(&stream->timeline);
    list_remove(&stream->config_link);
    list_remove(&stream->unsaved_link);
    list_remove(&stream->dirty_link);
    if (stream->flush.node.position != 0) {
        heap_remove(&stream->logd->flushes, &stream->flush.node);
    }
}

void stream_destroy(struct stream **self)
{
    if (*self != NULL) {
        (*self)->logd->listeners->groups_destroy(&(*self)->groups);
        stream_release(*self);
        MEM_FREE(*self);
    }
}

void stream_reset(struct stream *self)
{
    INVARIANT(self->replica == NULL && self->holds == 0 && !stream_is_deleted(self));
    stream_release(self);
    const struct stream old = *self;
    /* Tables and queues refer to the stream, its IDs and its links, so their addresses stay. */
    *self = (struct stream){
        .id = old.id,
        .sender_id = old.sender_id,
        .groups = old.groups,
        .groups_known = old.groups_known,
        .groups_version = old.groups_version,
        .groups_replaced = true,
        .follows = true,
        .ship = {.due_link = old.ship.due_link, .check_link = old.ship.check_link},
    };
    stream_init(self, old.logd, old.log_group);
}

static void stream_count_bytes(struct stream_rate *rate, uint64_t ts_us, uint64_t bytes)
{
    uint64_t period = ts_us / RATE_PERIOD_US;
    if (period != rate->period) {
        *rate = (struct stream_rate){period, 0, period == rate->period + 1 ? rate->bytes : 0};
    }
    rate->bytes += bytes;
}

uint64_t stream_rate(const struct stream *self)
{
    struct stream_rate rate = self->rate;
    uint64_t now_us = stream_now_us(self);
    stream_count_bytes(&rate, now_us, 0);
    uint64_t left_ms = (RATE_PERIOD_US - now_us % RATE_PERIOD_US) / 1000;
    uint64_t period_ms = RATE_PERIOD_US / 1000;
    return (rate.bytes + rate.bytes_before * left_ms / period_ms) * 1000 / period_ms;
}

uint64_t stream_log_group(const struct stream *self)
{
    return self->log_group;
}

const struct uuid *stream_id(const struct stream *self)
{
    return uuid_is_nil(&self->sender_id) ? &self->id : &self->sender_id;
}

const struct uuid *stream_first_id(const struct stream *self)
{
    return &self->id;
}

uint32_t stream_repairs(const struct stream *self)
{
    return self->repairs;
}

bool stream_is_other(const struct stream *self, struct span id)
{
    /* A new stream has no id before its first configuration. */
    return id.size != 0 && !uuid_is_nil(&self->id) && !span_equal(id, uuid_span(stream_id(self)));
}

struct logd *stream_logd(const struct stream *self)
{
    return self->logd;
}

uint64_t stream_first_offset(const struct stream *self)
{
    return self->first_offset;
}

uint64_t stream_next_offset(const struct stream *self)
{
    return self->next_offset;
}

uint64_t stream_stable_offset(const struct stream *self)
{
    return self->txns.hidden_from != 0 ? self->txns.hidden_from : self->next_offset;
}

bool stream_is_open(const struct stream *self)
{
    if (self->follows || self->replica == NULL) {
        return false;
    }
    return self->term != 0 ? self->config.size != 0 || self->wanted_index != 0
                           : replica_last_index(self->replica) > 0;
}

/* --- proposing --- */

int stream_propose_shared(struct stream *self, uint8_t kind, const struct slice *payload,
                          uint64_t *ret_index)
{
    INVARIANT(kind != LOG_KIND_BATCH && kind != LOG_KIND_PUBLISH && kind != LOG_KIND_CONFIG);

    if (!stream_leads(self)) {
        return ERR_NOT_LEADER;
    }
    if (stream_is_ending(self)) {
        return ERR_STREAM_DELETED;
    }
    if (!stream_is_open(self)) {
        return ERR_AGAIN;
    }
    uint64_t ts_us = stream_stamp_us(self);
    /* The outputs take the place of jobs, of timers, or of an append that waits. */
    bool has_jobs = self->spec.retention != RAILGUN__STREAM_SPEC__RETENTION__LIMITS;
    bool is_move = kind == LOG_KIND_TXN &&
                   (has_jobs || self->spec.is_timers || entry_txn_view(payload->bytes).has_decided);
    int error = (is_move ? replica_propose_move : replica_propose)(self->replica, kind, 0, 0, ts_us,
                                                                   payload, ret_index);
    if (error == 0) {
        self->ts_us = ts_us;
    }
    return error == ERR_OVERLOADED ? ERR_AGAIN : error; /* the other replicas are behind */
}

int stream_propose_control(struct stream *self, uint8_t kind, struct span payload,
                           uint64_t *ret_index)
{
    struct payload *copy = payload_copy(payload);
    if (copy == NULL) {
        return ERR_NO_MEMORY;
    }
    int error =
        stream_propose_shared(self, kind, &(struct slice){copy, payload_span(copy)}, ret_index);
    payload_unref(&copy);
    return error;
}

/* --- deleted streams --- */

void stream_set_closed(struct stream *self, bool closed)
{
    if (closed && !stream_is_gone(self)) {
        STREAM_TELL(self->logd, closed, self);
        self->logd->listeners->groups_cancel(self->groups, ERR_STREAM_DELETED);
    }
    if (self->spec.table && stream_is_closed(self) != closed) {
        logd_mark_dirty(self->logd, self);
    }
    stream_mark_closed(self, closed);
    if (!closed && self->groups != NULL) {
        self->logd->listeners->groups_usable_again(self->groups);
        logd_mark_dirty(self->logd, self);
    }
    if (!closed && self->retained != NULL) {
        retention_touch(self); /* checks were not done while the stream was closed */
    }
}

/* --- applying --- */

/* Record which groups belong to the stream, from entries that create and delete them. */
static void stream_note_groups(struct stream *self, struct span entry)
{
    struct entry_group_view group = entry_group_view(entry);
    if (group.group_id != 0 && !group.deleted) {
        group_index_put(self->logd->groups, group.group_id, self, 0);
    } else if (group.group_id != 0) {
        group_index_remove(self->logd->groups, group.group_id);
        outbox_forget_group(&self->outbox, group.group_id);
    }
}

/* Apply one part of a snapshot. When the snapshot is complete, the journal may release the entries
 * it contains. */
static int stream_apply_snapshot(struct stream *stream, const struct journal_entry *entry)
{
    struct entry_state_view part;
    int error = snapshot_part_read(entry->payload.bytes, &part);
    if (error != 0) {
        return error;
    }
    if (part.applied_index >= entry->index) {
        return ERR_BAD_FORMAT;
    }
    if (part.part + 1 == part.parts && part.applied_index > stream->state_index &&
        !stream_is_deleted(stream)) {
        stream->state_index = part.applied_index;
        if (stream->replica != NULL) {
            trim_extents(stream);
            stream->logd->look_for_unused_files = true;
        }
    }
    return 0;
}

/* Apply an entry that changes groups. */
static int stream_apply_groups(struct stream *self, const struct journal_entry *entry)
{
    struct span payload = entry->payload.bytes;
    if (self->groups == NULL) {
        return 0; /* the entry was proposed before the stream was deleted */
    }
    int error =
        self->logd->listeners->groups_apply(self->groups, entry->kind, entry->index, payload);
    if (error == 0 && entry->kind == LOG_KIND_GROUP) {
        stream_note_groups(self, payload);
    } else if (error == 0 && entry->kind == LOG_KIND_TXN) {
        error = outbox_apply_txn(&self->outbox, entry->index, &entry->payload);
    } else if (error == 0) {
        outbox_apply_forwarded(&self->outbox, payload);
    }
    return error;
}

/* A round of timers removes records where a transaction acknowledges them. */
static int stream_apply_txn(struct stream *self, const struct journal_entry *entry,
                            struct buf *counted)
{
    VIEW_WRITE(counted, txn_result, .index = entry->index, .outputs_dropped = self->outbox.dropped);
    struct entry_txn_view txn = entry_txn_view(entry->payload.bytes);
    if (!txn.has_remove || stream_is_deleted(self)) {
        return stream_apply_groups(self, entry);
    }
    int error = removal_apply(self, entry->index, txn.remove);
    stream_narrow_corrupt(self);
    return error == 0 ? outbox_apply_txn(&self->outbox, entry->index, &entry->payload) : error;
}

static int stream_apply_config(struct stream *self, const struct journal_entry *entry)
{
    uint32_t repairs = self->repairs;
    int error = stream_take_config(self, entry->payload.bytes);
    if (self->spec.frozen != RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES) {
        self->frozen_index = 0;
    } else if (self->frozen_index == 0) {
        self->frozen_index = entry->index;
    }
    if (self->repairs != repairs) {
        erasure_note_records(self);
        repeats_apply_repair(self, self->replica != NULL ? stream_present_us(self) : entry->ts_us);
    }
    return error;
}

static int stream_apply_removal(struct stream *self, const struct journal_entry *entry,
                                struct buf *counted)
{
    uint64_t before = self->removal.removed.total;
    int error = removal_apply(self, entry->index, entry->payload.bytes);
    VIEW_WRITE(counted, remove_ok, WITH(removed, self->removal.removed.total - before));
    stream_narrow_corrupt(self);
    return error;
}

static int stream_apply_ids(struct stream *self, const struct journal_entry *entry,
                            struct buf *counted)
{
    if (entry_ids_view(entry->payload.bytes).has_begins_at) {
        stream_begin_ids(self, entry_ids_view(entry->payload.bytes).begins_at);
    }
    /* During recovery, change only the IDs in the database. Those in memory are loaded later, by
     * ids_recover. */
    if (self->ids != NULL && self->replica == NULL) {
        ids_apply_cold(self->ids, entry);
    } else if (self->ids != NULL) {
        return ids_apply(self->ids, entry, counted);
    }
    return 0;
}

/* `counted` gets the fields of the reply that are known only now. */
static int stream_apply_kind(struct stream *self, const struct journal_entry *entry,
                             struct buf *counted)
{
    int error = 0;
    switch ((enum log_kind) entry->kind) {
    case LOG_KIND_CONFIG:
        error = stream_apply_config(self, entry);
        break;
    case LOG_KIND_GROUP:
    case LOG_KIND_ACKS:
        error = stream_apply_groups(self, entry);
        break;
    case LOG_KIND_TXN:
        error = stream_apply_txn(self, entry, counted);
        break;
    case LOG_KIND_FORWARDED: /* all its records were duplicates */
        error = entry_forwarded(entry).index != 0 ? 0 : ERR_BAD_FORMAT;
        stream_apply_origin(self, entry);
        (void) self->logd->listeners->append_applied(self, entry); /* it may be a former leader's */
        break;
    case LOG_KIND_TRIM:
        error = trim_apply(self, entry, counted);
        break;
    case LOG_KIND_REMOVE:
        error = stream_apply_removal(self, entry, counted);
        break;
    case LOG_KIND_OPEN:
    case LOG_KIND_END:
        error = producer_txns_apply(self, entry);
        break;
    case LOG_KIND_COPY:
        copy_apply(self, entry->payload.bytes);
        if (self->ids != NULL) {
            ids_import_salt(self->ids, copy_info_view(entry->payload.bytes).ids,
                            self->replica != NULL);
        }
        break;
    case LOG_KIND_STATE:
        error = stream_apply_snapshot(self, entry);
        break;
    case LOG_KIND_IDS:
        error = stream_apply_ids(self, entry, counted);
        break;
    case LOG_KIND_CLOCK:
        error = stream_apply_clock(self, entry);
        break;
    case LOG_KIND_SHIPPED:
        error = restore_apply(self, entry);
        error = error == 0 ? shipped_apply(&self->shipped, &self->id, entry->payload.bytes) : error;
        if (error == 0 && self->replica != NULL) {
            trim_chunks(self);
        }
        break;
    case LOG_KIND_BATCH:
    case LOG_KIND_BLANK:
    case LOG_KIND_PUBLISH:
    case LOG_KIND_PENDING:
    case LOG_KIND_URGENT:
    default:
        error = ERR_BAD_FORMAT;
        break;
    }
    return error;
}

/* Answer the request that waits for this entry. If entries were copied instead of applied one by
 * one, the outcome of such a request is not known here. */
static void stream_answer_entry(struct stream *self, const struct journal_entry *entry,
                                struct span reply)
{
    uint16_t type = entry->kind == LOG_KIND_TRIM ? RAILGUN__BUS_TYPE__BUS_LOG_PURGE
                                                 : RAILGUN__BUS_TYPE__BUS_LOG_DEDUP;
    for (uint64_t index; (index = waits_first(&self->waits)) <= entry->index;) {
        if (index == entry->index && self->replica != NULL) {
            answer_ok(self->logd, waits_take(&self->waits), type, reply, NULL);
        } else {
            answer_status(self->logd, waits_take(&self->waits), ERR_TIMEOUT);
        }
    }
}

int stream_apply_control(struct stream *self, const struct journal_entry *entry)
{
    if (entry->kind == REPLICA_KIND_BLANK || entry->kind == REPLICA_KIND_MEMBERS) {
        return 0; /* an entry of Raft itself: it changes nothing in the stream */
    }
    LOCAL_BUF(counted);
    int error = stream_apply_kind(self, entry, &counted);
    if (error == 0 && !stream_is_deleted(self)) {
        repeats_apply(self, entry, buf_span(&counted));
        stream_answer_entry(self, entry, buf_span(&counted));
    }
    return error;
}

/* An earlier leader proposed the batch: make the updates that a leader makes when it proposes one
 * itself. */
static void stream_take_batch(struct stream *self, const struct journal_entry *entry)
{
    self->next_proposed = max_u64(self->next_proposed, self->next_offset);
    if (self->ids != NULL) {
        ids_replay(self->ids, entry, entry->base);
    }
}

void stream_apply_origin(struct stream *self, const struct journal_entry *entry)
{
    struct origin origin = entry_origin(entry);
    struct forwarded forwarded = entry_forwarded(entry);
    if (forwarded.index != 0 && !stream_is_deleted(self)) {
        received_raise(&self->received, &forwarded);
    }
    if (origin.producer == 0 || stream_is_deleted(self)) {
        return;
    }
    if (self->origins == NULL) {
        self->origins = origins_new();
    }
    producer_txns_apply_batch(self, origin.producer, entry);
    origins_apply(self->origins, &origin,
                  &(struct origins_stored){.number = origin.number,
                                           .base = entry->base,
                                           .count = entry->count,
                                           .ts_us = entry->ts_us},
                  stream_before_us(self, entry->ts_us, ORIGINS_SILENT_US));
    if (origins_has_resting(self->origins)) {
        origins_end_a_rest(self->origins, stream_before_us(self, entry->ts_us, ORIGINS_REST_US));
    }
}

static void stream_apply_batch(struct stream *self, const struct journal_entry *entry)
{
    if (stream_is_deleted(self)) {
        /* The deletion may be ahead of the log. Entries that skip offsets were then ignored. */
        self->next_offset = entry->base;
    }
    INVARIANT(entry->base == self->next_offset);
    INVARIANT(entry->count > 0);

    self->next_offset += entry->count;
    self->last_ts_us = entry->ts_us;
    if (!stream_is_deleted(self)) {
        struct stored stored = {
            .base = entry->base,
            .count = entry->count,
            .ts_us = entry->ts_us,
            .batch = entry_batch(entry),
        };
        if (entry->kind != LOG_KIND_BLANK) {
            tail_push(self->logd->tail, &self->tail, &stored);
        } else {
            removal_apply_blank(self, entry);
        }
        struct batch_measure measure = batch_measure(stored.batch.bytes);
        *self->logd->count.packed += batch_is_packed(stored.batch.bytes);
        size_add(self, &stored, measure.size);
        STREAM_TELL(self->logd, applied, self, &stored, measure);
        table_add(self, &stored);
    } else {
        self->first_offset = self->next_offset;
    }
    stream_apply_origin(self, entry);
    if (!self->logd->listeners->append_applied(self, entry)) {
        stream_take_batch(self, entry);
    }
    INVARIANT(self->next_proposed >= self->next_offset);
    restore_applied(self, entry->index);
    stream_count_bytes(&self->rate, entry->ts_us, entry->payload.bytes.size);
    self->has_fresh = true;
    ends_note(self);
    read_rate_note_new(self, entry_plain_bytes(entry));
    if (self->retained != NULL) {
        retention_touch(self);
    }
    logd_mark_dirty(self->logd, self);
}

/* The journal has this change, so a large state need not be saved for it yet. */
static void stream_mark_logged(struct stream *self, enum stream_unsaved how, uint32_t frame_bytes)
{
    uint64_t debt = stream_is_deleted(self) ? 0 : self->save_debt;
    stream_mark_unsaved(self, how);
    self->save_debt = debt - min_u64(debt, frame_bytes);
}

void stream_apply(void *group_ud, const struct journal_entry *entry, uint64_t position,
                  uint32_t frame_bytes)
{
    struct stream *self = group_ud;
    TURN_JOB("applying a change of a stream", .stream = self->log_group);
    struct logd *logd = self->logd;
    if (entry->index <= self->applied_index) {
        /* The database contains this entry already; the replica has just learnt that it is
         * committed. If the journal's copy was damaged, `position` is the place of a new copy. */
        if (entry->index > extents_last_index(&self->extents) && !stream_is_deleted(self)) {
            extents_add(&self->extents, entry, position, frame_bytes);
        }
        return;
    }
    INVARIANT(entry->index == self->applied_index + 1);

    self->applied_index = entry->index;
    logd->applied_position = max_u64(logd->applied_position, position + frame_bytes);
    logd->idle_seconds = 0;
    if (!stream_is_deleted(self)) {
        extents_add(&self->extents, entry, position, frame_bytes);
    }
    if (entry->ts_us != 0) {
        self->clock.applied_us = entry->ts_us;
        self->ts_us = self->ts_us > entry->ts_us ? self->ts_us : entry->ts_us;
    }
    if (entry_has_records(entry)) {
        stream_heed_clock(self, entry->term, entry->ts_us, false);
        stream_apply_batch(self, entry);
        /* Saving soon keeps restarts short, because a restart reads the origin of each unsaved
         * publish. */
        stream_mark_logged(
            self, entry->kind != LOG_KIND_BATCH ? STREAM_UNSAVED_CONTROL : STREAM_UNSAVED_OFFSETS,
            frame_bytes);
        INVARIANT_SLOW(stream_invariant(self));
        return;
    }
    if (entry->index == self->wanted_index) {
        buf_release(&self->wanted);
        self->wanted_index = 0;
    }
    bool has_foreign_time = stream_has_foreign_times(self);
    int error = stream_apply_control(self, entry);
    if (error != 0) { /* another replica, of a newer version, wrote the entry */
        logd_fail(logd, "an entry cannot be understood",
                  "the leader of a stream runs a newer version: upgrade this node");
        return;
    }
    restore_applied(self, entry->index);
    stream_heed_clock(self, entry->term, entry->ts_us, has_foreign_time);
    stream_mark_logged(self, STREAM_UNSAVED_CONTROL, frame_bytes);
    /* Saving would copy the outputs, which are gone in a moment. */
    logd->unsaved_bytes += entry->kind != LOG_KIND_TXN ? frame_bytes : 0;
    if (self->retained != NULL) {
        retention_touch(self);
    }
    logd_mark_dirty(logd, self);
    INVARIANT_SLOW(stream_invariant(self));
}

void stream_mark_unsaved(struct stream *self, enum stream_unsaved how)
{
    struct logd *logd = self->logd;
    self->save_debt = 0;
    if (self->unsaved >= how) {
        return;
    }
    self->unsaved = how;
    if (!self->in_sweep) {
        list_remove(&self->unsaved_link);
        list_push_back(how == STREAM_UNSAVED_CONTROL ? &logd->unsaved_control
                                                     : &logd->unsaved_offsets,
                       &self->unsaved_link);
    }
    logd_start_saving(logd);
}

/* --- damage --- */

bool stream_is_corrupt(const struct stream *self, uint64_t offset, uint64_t *ret_last)
{
    struct range range;
    if (self->corrupt == NULL || !ranges_find(self->corrupt, offset, &range)) {
        return false;
    }
    *ret_last = range.last;
    return true;
}

bool stream_is_repairing(const struct stream *self, uint64_t offset)
{
    struct range range;
    return self->corrupt != NULL && ranges_find(self->corrupt, offset, &range) &&
           range.value == CORRUPT_OPEN;
}

void stream_doubt_corrupt(struct stream *self)
{
    RANGE_EACH (range, self->corrupt) {
        ranges_set(self->corrupt, range.first, range.last, CORRUPT_OPEN);
        self->logd->has_damage = true;
    }
}

bool stream_has_removed(const struct stream *self, uint64_t first, uint64_t end)
{
    return offset_set_skip(&self->removal.removed, max_u64(first, self->first_offset)) >= end;
}

/* Uploads and the release of the journal need something readable in the place of these records. */
static void stream_want_blank(struct stream *self, uint64_t first, uint64_t end)
{
    if (first >= end) {
        return;
    }
    self->to_blank = self->to_blank != NULL ? self->to_blank : ranges_new();
    ranges_set(self->to_blank, first, end - 1, 0);
    if (self->corrupt != NULL) {
        (void) ranges_clear_range(self->corrupt, first, end - 1); /* any number */
    }
    logd_start_saving(self->logd);
}

/* Take the removed records off both ends of a damaged range. Returns false if nothing is left. */
static bool stream_narrow(struct stream *self, uint64_t *first, uint64_t *last)
{
    const struct offset_set *removed = &self->removal.removed;
    uint64_t end = *last + 1;
    uint64_t begin = min_u64(offset_set_skip(removed, *first), end);
    stream_want_blank(self, *first, begin);
    *first = begin;
    if (begin < end && offset_set_has(removed, *last)) {
        *last =
            offset_set_pass(removed, begin, *last - begin - offset_set_count(removed, begin, end));
        stream_want_blank(self, *last + 1, end);
    }
    return begin < end;
}

void stream_narrow_corrupt(struct stream *self)
{
    struct range range = {0};
    while (self->corrupt != NULL && ranges_find_from(self->corrupt, range.last + 1, &range)) {
        (void) stream_narrow(self, &range.first, &range.last);
    }
    if (self->corrupt != NULL && ranges_count(self->corrupt) == 0) {
        ranges_destroy(&self->corrupt);
    }
}

void stream_mark_corrupt(struct stream *self, uint64_t first, uint64_t last)
{
    if (!stream_narrow(self, &first, &last)) {
        return;
    }
    bool is_open = self->replica != NULL && replica_is_member(self->replica);
    if (self->corrupt == NULL) {
        self->corrupt = ranges_new();
    }
    ranges_set(self->corrupt, first, last, is_open ? CORRUPT_OPEN : CORRUPT_LOST);
    if (is_open) {
        self->logd->has_damage = true;
        logd_start_saving(self->logd);
    }
}

void stream_note_corrupt(struct stream *self, uint64_t first, uint64_t last, const char *why)
{
    uint64_t known;
    while (first <= last && stream_narrow(self, &first, &last) &&
           stream_is_corrupt(self, first, &known)) {
        first = known + 1;
    }
    if (first > last) {
        return;
    }
    stream_mark_corrupt(self, first, last);
    if (self->logd->recovered) { /* see rereader_save */
        stream_mark_unsaved(self, STREAM_UNSAVED_OFFSETS);
    }
    (*self->logd->count.corrupt_ranges)++;
    log_error(
        "stored records are damaged",
        "log_group=%" PRIu64 " first=%" PRIu64 " last=%" PRIu64
        " why=\"%s\" action=\"the range answers CORRUPT, all else is served\""
        " remedy=\"none if another replica has them; else a backup. adminctl fsck names the file\"",
        self->log_group, first, last, why);
}
