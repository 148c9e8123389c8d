/* append_screen: checks the message IDs of a batch and removes duplicates before it is proposed, so
 * that the log never holds a record twice. New IDs are remembered with the offsets their records
 * will get; if the batch is not proposed, they are removed again. Must never leave out a record
 * without an error, unless an equal one is stored. */
#include "common/base/causes.h"
#include "common/base/search.h"
#include "logd/append/private.h"

#include "common/base/bytes.h"
#include "logd/ids/cold.h"
#include "logd/ids/ids.h"
#include "logd/stream/body.h"
#include "logd/stream/dedup.h"

enum {
    AHEAD_HEADS = 24, /* how many records ahead to prefetch */
    AHEAD_ENTRIES = 12,
    AHEAD_FILTERS = 2,
};

struct screen {
    struct append *append;
    struct publish *publish;
    struct ids *ids;
    uint64_t ts_us;
    uint64_t base;
    uint32_t kept;
    bool hashes_records; /* see ids_hashes_records */
    bool keeps_repeats;  /* even a record that equals the one with its ID is stored */
    bool reuses_ids;     /* a kept record has a known ID */
    struct span rest;    /* the batch from the record `rest_at` on */
    uint32_t rest_at;
    size_t exceptions_before;
    struct buf dropped;   /* uint32_t: records of publish->batch that are not stored */
    struct buf refreshed; /* the content of an EntryIds */
    /* why the batch is refused or held */
    struct answer_error error;
    uint64_t held_for;
};

/* --- one record --- */

/* Leave this record out of the batch, and remember the reason. Returns false if the whole batch
 * must be refused. */
static bool screen_drop(struct screen *self, uint32_t at, int error, const struct ids_entry *known)
{
    struct publish *publish = self->publish;
    bool is_remark = error == ERR_DUPLICATE;
    uint64_t offset = known != NULL ? known->offset : 0;
    uint64_t ts_us = known != NULL ? known->ts_us : 0;
    if (publish->atomic && !is_remark) {
        self->error = (struct answer_error){
            .error = error,
            .offset = offset < self->base ? offset : 0,
            .ts_us = ts_us,
            .has_record = true,
            .record = at,
            .retry_after_ms = self->error.retry_after_ms,
            .detail = self->error.detail,
        };
        return false;
    }
    publish_add_exception(publish,
                          &(struct publish_exception){at, error, offset, ts_us,
                                                      is_remark ? NULL : self->error.detail});
    buf_append(&self->dropped, span_make(&at, sizeof(at)));
    return true;
}

static void screen_refresh(struct screen *self, const struct ids_entry *known)
{
    uint8_t key[16];
    bytes_put_u64(key, known->key.low);
    bytes_put_u64(key + 8, known->key.high);
    VIEW_WRITE(&self->refreshed, entry_ids,
               WITH_MESSAGE(refreshed, refreshed_id, WITH(key, span_make(key, sizeof(key))),
                            WITH(payload, known->payload), WITH(offset, known->offset)));
}

static bool screen_keep(struct screen *self, const struct ids_mark *mark)
{
    struct ids_entry entry = {mark->key, self->hashes_records ? mark->record : mark->payload,
                              self->base + self->kept++, self->ts_us};
    ids_hot_put(ids_hot(self->ids), &entry);
    return true;
}

static bool screen_known(struct screen *self, uint32_t at, const struct ids_mark *mark,
                         const struct ids_entry *known)
{
    const struct ids_spec *spec = ids_spec(self->ids);
    bool is_repeat = ids_mark_repeats(mark, known->payload);
    /* The sender of an output or a dead letter has committed, and can no longer be refused. */
    if (self->keeps_repeats || (!is_repeat && self->publish->own != NULL)) {
        self->reuses_ids = true;
        return screen_keep(self, mark);
    }
    if (known->offset >= self->publish->stream->next_offset && known->offset < self->base) {
        /* the first record with this ID is still in flight: wait for it */
        self->held_for = known->offset;
        return false;
    }
    if (!is_repeat) {
        ids_note_mismatch(self->ids, known->offset);
        return screen_drop(self, at, ERR_DUPLICATE_MISMATCH, known);
    }
    ids_note_duplicate(self->ids);
    if (spec->refresh && known->offset < self->base) {
        screen_refresh(self, known);
    }
    bool is_refused = spec->reject && self->publish->own == NULL;
    return screen_drop(self, at, is_refused ? ERR_DUPLICATE_ID : ERR_DUPLICATE, known);
}

static bool screen_full(struct screen *self, uint32_t at, uint64_t retry_us)
{
    ids_note_full(self->ids);
    uint64_t retry_ms = retry_us / 1000 + 1;
    self->error.retry_after_ms =
        retry_us == UINT64_MAX ? 0 : (uint32_t) (retry_ms < UINT32_MAX ? retry_ms : UINT32_MAX);
    return screen_drop(self, at, ERR_DEDUP_FULL, NULL);
}

/* A tombstone needs no ID: the calls that delete a key have none. `at` must rise with each call. */
static bool screen_is_tombstone(struct screen *self, uint32_t at)
{
    struct batch_record record = {0};
    for (; self->rest_at <= at; self->rest_at++) {
        (void) batch_next(&self->rest, &record); /* the batch was checked */
    }
    return record.is_null && record.key.size != 0;
}

/* Returns false if the batch must be refused or held. */
static bool screen_record(struct screen *self, uint32_t at, const struct ids_mark *mark)
{
    struct ids_entry entry;
    uint64_t retry_us;
    if (ids_key_is_none(&mark->key)) {
        if (ids_key_is_reserved(&mark->key)) {
            self->error.detail = "message ids of this form are reserved for dead letters";
            return screen_drop(self, at, ERR_BAD_REQUEST, NULL);
        }
        if (ids_spec(self->ids)->mode == IDS_REQUIRED && self->publish->own == NULL &&
            !screen_is_tombstone(self, at)) {
            self->error.detail = "the stream requires message ids";
            return screen_drop(self, at, ERR_BAD_REQUEST, NULL);
        }
        self->kept++;
        return true;
    }
    if (ids_spec(self->ids)->mode == IDS_OFF && self->publish->own == NULL &&
        !self->publish->is_imported) {
        self->error.detail = "the stream has no deduplication: set dedup.mode, or send no ID";
        return screen_drop(self, at, ERR_BAD_REQUEST, NULL);
    }
    int known = ids_find(self->ids, &mark->key, &entry);
    if (known < 0) {
        self->error = (struct answer_error){.error = known};
        return false;
    }
    if (known == 1) {
        return screen_known(self, at, mark, &entry);
    }
    if (!ids_has_room(self->ids, self->ts_us, &retry_us)) {
        return screen_full(self, at, retry_us);
    }
    return screen_keep(self, mark);
}

/* --- the batch --- */

/* Is this the ID of a dead letter of an existing stream? A client that used it would block the dead
 * letter forever. */
static bool is_reserved(const struct logd *logd, struct span id)
{
    struct uuid stream_id;
    if (!deadletter_id_is(id, &stream_id)) {
        return false;
    }
    const struct stream *origin = hash_get(logd->stream_ids, uuid_span(&stream_id));
    return origin != NULL && !stream_is_ending(origin);
}

static void screen_mark_reserved(const struct append *append, const struct publish *publish)
{
    struct span rest = publish->batch.bytes;
    struct batch_record record;
    for (uint32_t i = 0; batch_next(&rest, &record) == 1; i++) {
        if (record.id.size != 0 && is_reserved(append->logd, record.id)) {
            append->marks[i].key = ids_key_reserved();
        }
    }
}

static const struct ids_mark *screen_read_marks(struct append *append,
                                                const struct publish *publish)
{
    uint32_t suspects;
    if (append->marks_room < publish->count) {
        append->marks = mem_resize(append->marks, publish->count, sizeof(*append->marks));
        append->marks_room = publish->count;
    }
    (void) ids_marks_read(ids_salt(publish->stream->ids), publish->batch.bytes, append->marks,
                          publish->count, &suspects);
    if (suspects > 0 && publish->own == NULL &&
        ids_spec_is_strict(ids_spec(publish->stream->ids))) {
        screen_mark_reserved(append, publish);
    }
    return append->marks;
}

static bool screen_records(struct screen *self)
{
    uint32_t count = self->publish->count;
    const struct ids_mark *marks = screen_read_marks(self->append, self->publish);
    struct ids_hot *hot = ids_hot(self->ids);
    for (uint32_t i = 0; i < count && i < AHEAD_HEADS; i++) {
        ids_prefetch(hot, &marks[i]);
    }
    for (uint32_t i = 0; i < count; i++) {
        if (i + AHEAD_HEADS < count) {
            ids_prefetch(hot, &marks[i + AHEAD_HEADS]);
        }
        if (i + AHEAD_ENTRIES < count) {
            ids_hot_prefetch_entry(hot, &marks[i + AHEAD_ENTRIES].key);
        }
        if (i + AHEAD_FILTERS < count) {
            ids_cold_prefetch(self->ids, &marks[i + AHEAD_FILTERS].key);
        }
        if (!screen_record(self, i, &marks[i])) {
            return false;
        }
    }
    return true;
}

/* The records of an append to a key are stored all or none. So they cannot be partly duplicates. */
static bool screen_whole(struct screen *self, uint64_t hot_end)
{
    struct publish *publish = self->publish;
    if (!screen_records(self)) {
        return false;
    }
    if (self->kept == 0 || self->dropped.size == 0 || !publish->atomic ||
        publish->expect.what_case != EXPECT__KEY_OFFSET) {
        return true;
    }
    if (publish->own == NULL) {
        self->error = (struct answer_error){.error = ERR_DUPLICATE_MISMATCH, .has_record = true};
        self->error.detail = "its ID is known or repeated, but other records of the append are new";
        memcpy(&self->error.record, self->dropped.data, sizeof(self->error.record));
        return false;
    }
    ids_hot_cut(ids_hot(self->ids), hot_end); /* an output cannot be refused: keep all records */
    publish->exceptions.size = self->exceptions_before;
    self->dropped.size = self->refreshed.size = self->kept = 0;
    self->keeps_repeats = true;
    return screen_records(self);
}

/* Copy the records that are left. Returns 0, or ERR_OVERLOADED if there is no memory. */
static int screen_cut(const struct screen *self, struct slice *ret_batch)
{
    const struct publish *publish = self->publish;
    if (self->dropped.size == 0) {
        *ret_batch = slice_ref(&publish->batch);
        return 0;
    }
    struct payload *left = payload_new(publish->batch.bytes.size);
    if (left == NULL) {
        return ERR_OVERLOADED;
    }
    struct span rest = publish->batch.bytes;
    struct batch_record record;
    size_t size = 0;
    size_t next_drop = 0;
    for (uint32_t i = 0; i < publish->count; i++) {
        struct span before = rest;
        int more = batch_next(&rest, &record);
        INVARIANT(more == 1); /* the batch was checked before */
        uint32_t drop = UINT32_MAX;
        if (next_drop < self->dropped.size) {
            memcpy(&drop, self->dropped.data + next_drop, sizeof(drop));
        }
        if (drop == i) {
            next_drop += sizeof(drop);
            continue;
        }
        memcpy(payload_data(left) + size, before.data, before.size - rest.size);
        size += before.size - rest.size;
    }
    *ret_batch = (struct slice){left, span_make(payload_span(left).data, size)};
    return 0;
}

/* Propose a log entry that restarts the time for which the duplicates' IDs are remembered. */
static int screen_propose_refreshed(const struct screen *self)
{
    uint64_t index;
    if (self->refreshed.size == 0) {
        return 0;
    }
    return stream_propose_control(self->publish->stream, LOG_KIND_IDS, buf_span(&self->refreshed),
                                  &index);
}

static void screen_release(struct screen *self)
{
    buf_release(&self->dropped);
    buf_release(&self->refreshed);
}

/* End without storing anything: refuse or hold the batch. */
static enum publish_step screen_stop(struct screen *self, int error, uint64_t hot_end)
{
    struct publish *publish = self->publish;
    ids_hot_cut(ids_hot(self->ids), hot_end);
    publish->exceptions.size = self->exceptions_before;
    screen_release(self);
    if (error == ERR_AGAIN) {
        return PUBLISH_NO_ROOM;
    }
    if (self->held_for != 0) {
        publish->held_for = self->held_for;
        return PUBLISH_HELD;
    }
    if (self->error.error == 0) {
        self->error.error = error;
    }
    if (self->error.has_record) {
        char detail[160];
        (void) snprintf(
            detail, sizeof(detail), "record %" PRIu32 PHRASE_OF_RECORD "%s", self->error.record,
            self->error.detail != NULL ? self->error.detail : err_text(self->error.error));
        self->error.detail = detail; /* a long text is truncated */
        publish_refuse(self->append, publish, &self->error);
    } else {
        publish_refuse(self->append, publish, &self->error);
    }
    return PUBLISH_GONE;
}

static bool publish_needs_screening(const struct publish *publish)
{
    const struct ids *ids = publish->stream->ids;
    return publish->with_id != 0 || (ids != NULL && ids_spec(ids)->mode == IDS_REQUIRED);
}

/* The stream gets its first ID: the publish waits until the log says that IDs are remembered. */
static enum publish_step screen_begin_ids(struct append *self, struct publish *publish)
{
    struct stream *stream = publish->stream;
    int error = publish->has_begun_ids ? 0 : dedup_propose_begin(stream, stream->next_proposed);
    publish->has_begun_ids = error == 0;
    publish->held_for = 0;
    if (error == 0 || stream_waits_alone(stream, error)) {
        return PUBLISH_HELD;
    }
    if (error == ERR_AGAIN) {
        return PUBLISH_NO_ROOM;
    }
    publish_refuse(self, publish, &(struct answer_error){.error = error});
    return PUBLISH_GONE;
}

/* Nobody has asked such a stream to compare IDs that only travel with their records: those of an
 * import, or of a job that a transaction puts back, whose original is acknowledged by then. */
static bool publish_keeps_repeats(const struct publish *publish)
{
    const struct stream *stream = publish->stream;
    const struct ids_spec *spec = ids_spec(stream->ids);
    if (ids_spec_is_strict(spec) || publish->forwarded.index == 0) {
        return !ids_spec_is_strict(spec) && publish->is_imported;
    }
    bool is_run_of_timer = publish->heeds_limits;
    return spec->mode == IDS_OFF || (stream->spec.retention != 0 && !is_run_of_timer) ||
           uuid_equal(&publish->forwarded.sender, stream_id(stream));
}

bool publish_screen(struct append *self, struct publish *publish, uint64_t ts_us,
                    struct screening *ret_screening, enum publish_step *ret_step)
{
    struct stream *stream = publish->stream;
    struct screening result = {.ts_us = ts_us, .count = publish->count};
    result.exceptions_before = publish->exceptions.size;
    if (!publish_needs_screening(publish)) {
        result.batch = slice_ref(&publish->batch);
        *ret_screening = result;
        return true;
    }
    if (stream->ids == NULL) {
        *ret_step = screen_begin_ids(self, publish);
        return false;
    }
    /* A replica that ran version 0.5.0 has ignored the earlier entry. An error delays this one. */
    if (stream->ids_begun_level != self->logd->mode.level &&
        !ids_spec_is_strict(ids_spec(stream->ids))) {
        (void) dedup_propose_begin(stream, stream->next_proposed);
    }
    if (ids_pool_is_behind(self->logd->ids)) {
        publish->held_for = 0; /* it waits for the database, not for a record in flight */
        self->waits_for_ids = true;
        *ret_step = PUBLISH_HELD;
        return false;
    }
    struct screen screen = {
        .append = self,
        .publish = publish,
        .ids = stream->ids,
        .rest = publish->batch.bytes,
        .ts_us = ts_us,
        .base = stream->next_proposed,
        .hashes_records = ids_hashes_records(stream->ids),
        .keeps_repeats = publish_keeps_repeats(publish),
        .exceptions_before = publish->exceptions.size,
    };
    ids_expire(stream->ids, ts_us);
    result.is_screened = true;
    result.hot_end = ids_hot_end(ids_hot(stream->ids));
    int error = 0;
    bool goes_on = screen_whole(&screen, result.hot_end);
    if (goes_on) {
        error = screen_cut(&screen, &result.batch);
        goes_on = error == 0;
    }
    if (goes_on) {
        error = screen_propose_refreshed(&screen);
        goes_on = error == 0;
    }
    if (!goes_on) {
        slice_release(&result.batch);
        *ret_step = screen_stop(&screen, error, result.hot_end);
        return false;
    }
    result.count = screen.kept;
    result.reuses_ids = screen.reuses_ids;
    screen_release(&screen);
    *ret_screening = result;
    return true;
}

/* Sort the exceptions: they come from two checks, each of which goes through the whole batch. */
static void screen_sort(struct publish *publish)
{
    if (publish->picked.size != 0 && publish->exceptions.size != 0) {
        struct publish_exception *all = (void *) publish->exceptions.data;
        SORT_BY(all, publish->exceptions.size / sizeof(*all), record);
    }
}

void screen_find_duplicates(struct append *self, struct publish *publish,
                            const struct origins_stored *stored)
{
    struct ids *ids = publish->stream->ids;
    const struct ids_mark *marks = ids != NULL ? screen_read_marks(self, publish) : NULL;
    for (uint32_t i = 0; marks != NULL && i < publish->count; i++) {
        struct ids_entry known;
        bool is_own = ids_key_is_none(&marks[i].key) || ids_find(ids, &marks[i].key, &known) != 1 ||
                      (known.offset >= stored->base && known.offset < stored->base + stored->count);
        if (!is_own) {
            publish_add_exception(publish, &(struct publish_exception){
                                               i, ERR_DUPLICATE, known.offset, known.ts_us, NULL});
        }
    }
    screen_sort(publish);
}

void screening_keep(struct publish *publish, struct screening *screening)
{
    struct stream *stream = publish->stream;
    if (screening->reuses_ids) { /* as on other replicas, each ID stands for its newest record */
        struct journal_entry entry = {.type = JOURNAL_ENTRY,
                                      .kind = LOG_KIND_BATCH,
                                      .base = stream->next_proposed,
                                      .count = screening->count,
                                      .ts_us = screening->ts_us,
                                      .payload = screening->batch};
        ids_hot_cut(ids_hot(stream->ids), screening->hot_end);
        ids_replay(stream->ids, &entry, entry.base);
    }
    slice_release(&screening->batch);
    publish->count = screening->count;
    screen_sort(publish);
    if (screening->is_screened) {
        ids_settle(stream->ids);
    }
}

void screening_undo(struct publish *publish, struct screening *screening)
{
    slice_release(&screening->batch);
    publish->exceptions.size = screening->exceptions_before;
    if (screening->is_screened) {
        ids_hot_cut(ids_hot(publish->stream->ids), screening->hot_end);
    }
}
