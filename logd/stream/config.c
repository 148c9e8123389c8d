/* stream_config: reads and applies the configuration of a stream (EntryConfig of log.proto), and
 * keeps a new one until it is in the log. */
#include "common/base/name.h"
#include "common/daemon/freshness.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/jet_seal.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/mirror.h"
#include "logd/ids/cold.h"
#include "logd/ids/import.h"
#include "logd/records/unpacked.h"
#include "logd/stream/body.h"
#include "logd/stream/retention.h"
#include "logd/stream/trim.h"
#include "logd/stream/table.h"

struct config_fields {
    struct uuid id;
    struct uuid sender_id;
    struct entry_config_view config;
    struct stream_spec_view spec;
    struct ids_spec ids;
};

static int config_read(struct span packed, struct config_fields *fields)
{
    const struct entry_config_view *config = &fields->config;
    *fields = (struct config_fields){0};
    bool is_good =
        entry_config_view_read(packed, &fields->config) == 0 &&
        (!config->has_stream_id || uuid_from_bytes(config->stream_id, &fields->id) == 0) &&
        (!config->has_sender_id || uuid_from_bytes(config->sender_id, &fields->sender_id) == 0) &&
        stream_spec_view_read(config->spec, &fields->spec) == 0 &&
        ids_spec_read(fields->spec.dedup, &fields->ids) == 0;
    return is_good ? 0 : ERR_BAD_FORMAT;
}

/* Release the records and groups of a deleted stream. The rest follows: catalog/deleted.h. */
static void stream_delete(struct stream *self)
{
    struct logd *logd = self->logd;
    stream_mark_deleted(self);
    STREAM_TELL(self->logd, release, self, ERR_STREAM_DELETED);
    waits_refuse(&self->waits, self->logd, 0, ERR_STREAM_DELETED);
    waits_refuse(&self->restores, self->logd, 0, ERR_STREAM_DELETED);
    retention_forget(logd->retention, self);
    self->logd->listeners->groups_cancel(self->groups, ERR_STREAM_DELETED);
    self->logd->listeners->groups_destroy(&self->groups);
    if (self->ids != NULL) {
        ids_cold_drop_all(self->ids);
    }
    ids_destroy(&self->ids);
    outbox_clear(&self->outbox);
    received_release(&self->received);
    tail_drop(logd->tail, &self->tail);
    cold_drop(logd->cold, self->log_group);
    unpacked_drop(logd->unpacked, self->log_group);
    extents_release(&self->extents);
    if (self->replica != NULL) { /* NULL during recovery: see recovery_finish_stream */
        trim_chunks(self);
    }
    ranges_destroy(&self->corrupt);
    producer_txns_refuse(self, ERR_STREAM_DELETED);
    producer_txns_release(self);
    removal_release(self);
    buf_release(&self->last_id);
    self->first_offset = self->next_offset;
    logd->look_for_unused_files = true;
}

/* Set the fence. Waiting publishes with another fence will be refused. */
static void stream_take_fence(struct stream *self, struct span fence)
{
    if (!span_equal(buf_span(&self->fence), fence)) {
        buf_set(&self->fence, fence);
        self->fence_version++;
    }
}

static void stream_mark_ids_unsaved(struct stream *self)
{
    stream_mark_unsaved(self, STREAM_UNSAVED_OFFSETS);
}

static void stream_make_ids(struct stream *self, const struct ids_spec *spec)
{
    struct ids_stream of = {
        .stream = self,
        .mark_unsaved = stream_mark_ids_unsaved,
        .log_group = self->log_group,
        .id = &self->id,
        .next_offset = &self->next_offset,
        .last_ts_us = &self->last_ts_us,
        .ts_us = &self->ts_us,
        .timeline = &self->timeline,
        .extents = &self->extents,
    };
    self->ids = ids_new(self->logd->ids, &of);
    ids_import_salt(self->ids, copy_info_view(buf_span(&self->copy->applied)).ids, false);
    ids_configure(self->ids, spec);
}

void stream_begin_ids(struct stream *self, uint64_t offset)
{
    struct config_fields fields;
    if (self->ids == NULL && !stream_is_deleted(self) &&
        config_read(buf_span(&self->config), &fields) == 0) {
        stream_make_ids(self, &fields.ids);
        ids_forget_below(self->ids, offset);
    }
}

/* The IDs of the stream's dead letters begin with its sender ID, so it is found by that, too. */
static void stream_take_sender(struct stream *self, const struct uuid *sender_id)
{
    struct hash *streams = self->logd->stream_ids;
    if (!uuid_is_nil(&self->sender_id)) {
        (void) hash_remove(streams, uuid_span(&self->sender_id)); /* it is in the table */
    }
    self->sender_id = *sender_id;
    if (!uuid_is_nil(sender_id)) {
        (void) hash_put(streams, uuid_span(&self->sender_id), self); /* it is random */
    }
}

void stream_take_id(struct stream *self, const struct uuid *id)
{
    if (uuid_is_nil(&self->id) && !uuid_is_nil(id)) {
        self->id = *id; /* the ID never changes again */
        (void) hash_put(self->logd->stream_ids, uuid_span(&self->id),
                        self); /* cannot fail: the stream was not in the table */
    }
}

static void stream_take_role(struct stream *self, bool is_copy)
{
    if (is_copy && self->copy->applied.size == 0) {
        VIEW_WRITE(&copy_to_change(self)->applied, copy_info,
                   .now_us = logd_now(self->logd).real_us);
    }
    if (is_copy) {
        self->is_copy = true;
        timeline_end_slow(&self->timeline);
    }
    if (self->is_copy && self->replica != NULL) { /* also a last time at the promotion */
        stream_assume_clock(self);
    }
    self->is_copy = is_copy;
}

static void stream_take_fields(struct stream *self, const struct config_fields *fields)
{
    stream_take_id(self, &fields->id);
    stream_take_sender(self, &fields->sender_id);
    STREAM_TELL(self->logd, configured, self, self->repairs != fields->config.repairs);
    self->repairs = fields->config.repairs;
    self->version = fields->config.version;
    self->record_bytes_max = fields->spec.record_max_bytes;
    self->is_restoring = fields->spec.restoring;
    stream_take_role(self, fields->spec.copy_of.size != 0 || fields->spec.has_mirror);
    struct retention_limits limits = {
        .max_age_ms = fields->spec.table ? 0 : fields->spec.max_age_ms,
        .max_bytes = fields->spec.refuse_when_full ? 0 : fields->spec.max_bytes,
        .max_records = fields->spec.refuse_when_full ? 0 : fields->spec.max_records,
        .acked = fields->spec.retention != RAILGUN__STREAM_SPEC__RETENTION__LIMITS,
        .interest = fields->spec.retention == RAILGUN__STREAM_SPEC__RETENTION__INTEREST,
        .force = fields->spec.retention_force,
    };
    retention_configure(self->logd->retention, self, &limits);
    if (fields->spec.per_key != 0) { /* also after a start, and although the stream may be idle */
        logd_flush_at(self->logd, self, loop_now_ms(self->logd->loop));
    }
    stream_take_fence(self, fields->spec.fence);
    if (self->ids != NULL) {
        ids_configure(self->ids, &fields->ids);
    } else if (ids_spec_is_strict(&fields->ids) && !stream_is_deleted(self)) {
        stream_make_ids(self, &fields->ids);
    }
}

/* Let a table be scanned again if that would give another result. */
static void stream_take_table(struct stream *self, const struct config_fields *fields)
{
    const struct stream_spec_view *spec = &fields->spec;
    if (spec->table != self->spec.table || spec->per_key != self->spec.per_key ||
        spec->max_age_ms != self->spec.max_age_ms ||
        (spec->timers_of.size != 0) != self->spec.is_timers ||
        (spec->per_key > 1 && spec->copy_of.size != self->spec.copy_of.size) ||
        spec->tombstone_ms != self->spec.tombstone_ms || fields->config.repairs != self->repairs) {
        table_drop(self);
    }
    if (spec->table || spec->queue) {
        logd_mark_dirty(self->logd, self);
    }
}

/* Everything that the leader accepts from now on is after the wanted configuration in the log. */
static void stream_take_wanted(struct stream *self, const struct config_fields *fields)
{
    stream_take_fence(self, fields->spec.fence);
    self->record_bytes_max = fields->spec.record_max_bytes;
    if (self->ids != NULL) {
        ids_configure(self->ids, &fields->ids);
    }
}

static uint64_t ready_bytes_below(struct span spec)
{
    LOCAL_BUF(room);
    struct amqp_declared queue;
    return amqp_queue_read(span_of(""), spec, &room, &queue) ? amqp_queue_ready_bytes_below(&queue)
                                                             : 0;
}

int stream_take_config(struct stream *self, struct span packed)
{
    struct config_fields fields;
    int error = config_read(packed, &fields);
    if (error != 0 ||
        stream_is_deleted(self)) { /* the deletion may be ahead of the log: catalog/deleted.h */
        return error;
    }
    stream_take_table(self, &fields);
    buf_set(&self->config, packed);
    struct stream_spec_view spec =
        stream_spec_view(entry_config_view(buf_span(&self->config)).spec);
    self->spec = (struct stream_settings){
        .copy_of = spec.copy_of,
        .max_age_ms = spec.max_age_ms,
        .max_bytes = spec.max_bytes,
        .max_records = spec.max_records,
        .per_key = spec.per_key,
        .compact_after_ms = spec.compact_after_ms,
        .tombstone_ms = spec.tombstone_ms,
        .epochs_above = spec.epochs_above,
        .restored_end = spec.restored_end,
        .ready_bytes_below = ready_bytes_below(entry_config_view(buf_span(&self->config)).spec),
        .retention = (uint8_t) spec.retention,
        .frozen = (uint8_t) spec.frozen,
        .table = spec.table,
        .refuse_when_full = spec.refuse_when_full,
        .remove_acked = spec.remove_acked,
        .recompress = spec.recompress,
        .restoring = spec.restoring,
        .has_mirror = spec.has_mirror,
        .queue = spec.queue,
        .transient = spec.transient,
        .awaits = spec.awaits.size != 0,
        .is_timers = spec.timers_of.size != 0,
        .is_sealed = jet_is_sealed(entry_config_view(buf_span(&self->config)).spec),
    };
    stream_take_fields(self, &fields);
    if (fields.config.deleted && !stream_is_deleted(self)) {
        stream_delete(self);
    } else if (self->wanted.size != 0 && stream_leads(self) &&
               config_read(buf_span(&self->wanted), &fields) == 0 &&
               fields.config.version > self->version) {
        stream_take_wanted(self, &fields);
    }
    return 0;
}

void stream_want_config(struct stream *self, struct span packed)
{
    struct config_fields fields;
    int error = config_read(packed, &fields);
    INVARIANT(error == 0); /* cannot fail: this process has encoded the entry */

    buf_set(&self->wanted, packed);
    self->wanted_index = 0;
    if (fields.config.deleted) {
        stream_mark_ending(self);
    }
    if (!stream_leads(self)) {
        return; /* stream_lead_config proposes it when this replica leads */
    }
    stream_take_wanted(self, &fields);
    if (self->config.size == 0) {
        /* so that publishes to a new stream are possible before the entry is committed */
        stream_take_fields(self, &fields);
    }
    list_push_once(&self->logd->configs, &self->config_link);
}

bool stream_has_newer_config(const struct stream *self, struct span packed)
{
    struct entry_config_view other = entry_config_view(packed);
    return other.version != self->version || other.deleted
               ? other.version < self->version
               : stream_spec_view(other.spec).epochs_above < self->spec.epochs_above;
}

void stream_lead_config(struct stream *self)
{
    if (self->wanted.size == 0) {
        return;
    }
    struct buf wanted = self->wanted;
    self->wanted = (struct buf){0};
    bool is_known = span_equal(buf_span(&wanted), buf_span(&self->config));
    if (!is_known && !stream_has_newer_config(self, buf_span(&wanted)) &&
        !stream_is_deleted(self)) {
        stream_want_config(self, buf_span(&wanted));
    }
    buf_release(&wanted);
}

void stream_follow_config(struct stream *self)
{
    struct config_fields fields;
    list_remove(&self->config_link);
    self->wanted_index = 0;
    if (self->config.size != 0) {
        int error = config_read(buf_span(&self->config), &fields);
        INVARIANT(error == 0); /* cannot fail: the configuration was applied before */
        stream_take_fields(self, &fields);
    }
}

struct span stream_path(const struct stream *self)
{
    const struct buf *config = self->config.size != 0 ? &self->config : &self->wanted;
    return entry_config_view(buf_span(config)).name;
}

uint64_t stream_epochs_above(const struct stream *self)
{
    struct span spec = entry_config_view(buf_span(&self->config)).spec;
    return stream_spec_view(spec).epochs_above;
}

const struct stream_settings *stream_settings(const struct stream *self)
{
    return &self->spec;
}

const char *stream_why_read_only(const struct stream *self)
{
    if (self->is_restoring) {
        return STREAM_IS_RESTORING;
    }
    if (self->is_copy) {
        return STREAM_IS_COPY;
    }
    return self->spec.frozen == RAILGUN__STREAM_SPEC__FROZEN__FROZEN_YES ? STREAM_IS_FROZEN : NULL;
}

bool stream_is_on_hold(const struct stream *self)
{
    return self->logd->mode.is_on_hold || self->spec.awaits;
}

bool stream_may_expire(const struct stream *self)
{
    return logd_has_read_catalog(self->logd) && !stream_is_on_hold(self);
}

bool stream_may_apply_limits(const struct stream *self)
{
    return logd_catalog_is_leased(self->logd) && !stream_is_on_hold(self);
}

struct span stream_name(const struct stream *self)
{
    return name_path_name(stream_path(self));
}

bool logd_lacks_change(const struct stream *stream)
{
    struct logd *logd = stream->logd;
    if (logd->catalog == NULL || !freshness_lacks_stream(logd->freshness, stream->log_group)) {
        return false;
    }
    logd->catalog_progress.has_held = true;
    return true;
}
