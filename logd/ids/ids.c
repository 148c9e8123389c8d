/* ids: remembers the message IDs of one stream for the length of its window, within a memory limit
 * that all streams share. Owns the IDs in memory. Must never forget an ID early unless the stream's
 * configuration allows it, and never remember one whose record is not stored. */
#include "logd/ids/ids.h"

#include "common/wire/client.view.h"
#include "common/wire/mode.h"
#include "common/wire/settings.h"
#include "logd/base/core.h"
#include "logd/base/events.h"
#include "logd/ids/private.h"
#include "logd/ids/cold.h"
#include "logd/ids/files.h"
#include "logd/ids/run.h"

enum { TELL_EVERY_MS = 1000 };

/* --- of the daemon --- */

static void put_metrics(void *ud, const struct metrics_out *out)
{
    metrics_put(out, "railgun_dedup_memory_bytes", ids_pool_memory(ud), "Memory for message IDs.");
    metrics_put(out, "railgun_dedup_ids", ids_pool_count(ud), "Message IDs that are remembered.");
}

static void ids_pool_on_end(void *ud)
{
    struct ids_pool *self = ud;
    INVARIANT(list_is_empty(&self->members));
    ids_cold_pool_release(self);
}

struct ids_pool *ids_pool_new(struct logd *logd, uint64_t bytes_max)
{
    struct ids_pool *self = OWNER_NEW(logd->owner, struct ids_pool);
    struct metrics *metrics = logd->options.metrics;
    self->logd = logd;
    self->bytes_max = bytes_max;
    list_init(&self->members);
    list_init(&self->drops);
    list_init(&self->copied);
    self->files = ids_files_new(self);
    self->shrunk = metrics_counter(
        metrics, "railgun_dedup_shrunk_total",
        "Message IDs that were forgotten before the end of their window, for lack of space.");
    self->duplicates =
        metrics_counter(metrics, "railgun_dedup_duplicates_total",
                        "Records that were not stored again, because their message ID was known.");
    self->mismatches = metrics_counter(metrics, "railgun_dedup_mismatches_total",
                                       "Message IDs that were used again for another record.");
    metrics_source(metrics, put_metrics, self);
    owner_on_end(logd->owner, ids_pool_on_end, self);
    return self;
}

uint64_t ids_pool_memory(const struct ids_pool *self)
{
    return self->memory;
}

/* IDs in memory may always take half of the limit, however many are in the database. */
static uint64_t pool_limit(const struct ids_pool *self)
{
    uint64_t least = self->cold_memory + self->bytes_max / 2;
    return least > self->bytes_max ? least : self->bytes_max;
}

bool ids_pool_is_over(const struct ids_pool *self)
{
    return self->memory > pool_limit(self);
}

bool ids_pool_is_behind(const struct ids_pool *self)
{
    return self->spill != NULL && self->memory > pool_limit(self) + self->bytes_max / 4;
}

uint64_t ids_pool_count(struct ids_pool *self)
{
    uint64_t count = 0;
    LIST_EACH (struct ids, each, &self->members, pool_link) {
        count += ids_count(each);
    }
    return count;
}

/* --- configuration --- */

int ids_spec_read(struct span packed, struct ids_spec *ret_spec)
{
    struct dedup_spec_view spec;
    if (dedup_spec_view_read(packed, &spec) != 0) {
        return ERR_BAD_FORMAT;
    }
    uint64_t window_ms = spec.has_window_ms ? spec.window_ms : SPEC_STREAM_DEDUP_WINDOW_DEFAULT;
    bool for_ever = spec.forever || window_ms == 0 || window_ms > UINT64_MAX / 1000;
    *ret_spec = (struct ids_spec){
        .mode = spec.mode > IDS_OFF ? IDS_OPTIONAL : (enum ids_mode) spec.mode,
        .window_us = for_ever ? UINT64_MAX : window_ms * 1000,
        .max_ids = spec.max_ids != 0 ? spec.max_ids : (uint64_t) SPEC_STREAM_DEDUP_MAX_IDS_DEFAULT,
        .reject = spec.reject_duplicates,
        .shrink = spec.shrink_when_full || spec.mode == IDS_AUTO || spec.mode == IDS_OFF,
        .refresh = spec.refresh,
    };
    return 0;
}

struct ids *ids_new(struct ids_pool *pool, const struct ids_stream *of)
{
    struct ids *self = MEM_NEW(struct ids);
    self->of = *of;
    self->pool = pool;
    self->next_run = pool->first_run;
    self->hot = ids_hot_new();
    list_init(&self->pool_link);
    list_init(&self->files_link);
    list_init(&self->runs);
    self->settled_end = ids_hot_end(self->hot);
    list_push_back(&pool->members, &self->pool_link);
    ids_account(self);
    return self;
}

void ids_destroy(struct ids **self)
{
    struct ids *ids = *self;
    if (ids == NULL) {
        return;
    }
    ids_spill_cancel(ids);
    ids_files_forget(ids);
    ids_cold_release(ids);
    /* a new replica of the stream must not use the numbers of runs that are being deleted */
    ids->pool->first_run = max_u64(ids->pool->first_run, ids->next_run);
    list_remove(&ids->pool_link);
    ids->pool->memory -= ids->counted;
    buf_release(&ids->forgotten_rows);
    ids_hot_destroy(&ids->hot);
    MEM_FREE(*self);
}

void ids_configure(struct ids *self, const struct ids_spec *spec)
{
    self->spec = *spec;
}

const struct ids_spec *ids_spec(const struct ids *self)
{
    return &self->spec;
}

const struct uuid *ids_salt(const struct ids *self)
{
    return self->has_salt ? &self->salt : self->of.id;
}

bool ids_hashes_records(const struct ids *self)
{
    /* Version 0.5.0 keeps no IDs for IDS_AUTO. */
    return self->spec.mode == IDS_AUTO || logd_has_level(self->pool->logd, CLUSTER_LEVEL_SEVEN);
}

struct ids_hot *ids_hot(struct ids *self)
{
    return self->hot;
}

uint64_t ids_count(const struct ids *self)
{
    return ids_hot_count(self->hot) + self->cold_count;
}

uint64_t ids_memory(const struct ids *self)
{
    return self->counted;
}

void ids_account(struct ids *self)
{
    uint64_t memory = sizeof(*self) + ids_hot_memory(self->hot) + self->cold_memory;
    self->pool->memory += memory - self->counted;
    self->counted = memory;
}

/* --- the window --- */

uint64_t ids_window_start(const struct ids *self, uint64_t ts_us)
{
    uint64_t steady_us = timeline_steady(self->of.timeline, ts_us);
    return steady_us > self->spec.window_us
               ? timeline_stored(self->of.timeline, steady_us - self->spec.window_us)
               : 0;
}

bool ids_oldest(struct ids *self, struct ids_entry *ret_entry)
{
    uint64_t ts_us;
    if (ids_cold_oldest(self, &ts_us)) {
        *ret_entry = (struct ids_entry){.ts_us = ts_us};
        return true;
    }
    return ids_hot_first(self->hot, ret_entry);
}

/* Pop the oldest pieces of the queue, as far as all their entries are within these limits. */
static void pop_pieces(struct ids *self, uint64_t newest_us, uint64_t highest)
{
    struct ids_bounds bounds;
    uint64_t place = 0;
    for (uint64_t end = 0; ids_hot_next_bounds(self->hot, &end, &bounds) &&
                           bounds.newest_us <= newest_us && bounds.highest <= highest;) {
        place = end;
    }
    ids_hot_pop_to(self->hot, place);
}

void ids_expire(struct ids *self, uint64_t ts_us)
{
    uint64_t start_us = ids_window_start(self, ts_us);
    struct ids_entry entry;
    self->now_us = ts_us;
    self->start_us = start_us;
    if (ts_us > *self->of.ts_us) {
        *self->of.ts_us = ts_us; /* expired IDs stay expired, even if the clock is set back */
    }
    ids_cold_expire(self, start_us);
    pop_pieces(self, start_us, UINT64_MAX);
    while (ids_hot_first(self->hot, &entry) && entry.ts_us <= start_us) {
        ids_hot_pop(self->hot);
    }
}

int ids_find(struct ids *self, const struct ids_key *key, struct ids_entry *ret_entry)
{
    if (ids_hot_find(self->hot, key, ret_entry)) {
        /* IDs are removed only from the front of the queue. When the window of an ID is restarted,
         * the ID may be put behind newer ones. Then it stays in the queue after it has expired. */
        return ret_entry->ts_us > self->start_us;
    }
    return list_is_empty(&self->runs) ? 0 : ids_cold_find(self, key, ret_entry);
}

bool ids_has_room(struct ids *self, uint64_t ts_us, uint64_t *ret_retry_us)
{
    if (ids_count(self) < self->spec.max_ids || self->spec.shrink) {
        return true;
    }
    struct ids_entry entry;
    *ret_retry_us = UINT64_MAX;
    if (self->spec.window_us != UINT64_MAX && ids_oldest(self, &entry)) {
        const struct timeline *timeline = self->of.timeline;
        uint64_t age_us = timeline_steady(timeline, ts_us) - timeline_steady(timeline, entry.ts_us);
        *ret_retry_us = self->spec.window_us > age_us ? self->spec.window_us - age_us : 0;
    }
    return false;
}

void ids_note_duplicate(struct ids *self)
{
    (*self->pool->duplicates)++;
}

void ids_note_mismatch(struct ids *self, uint64_t offset)
{
    struct event event = {
        .type = RAILGUN__EVENT__TYPE__DUPLICATE_MISMATCH, .first = offset, .last = offset};
    (*self->pool->mismatches)++;
    events_note(self->pool->logd->events, self->of.stream, &event);
}

void ids_note_full(struct ids *self)
{
    uint64_t now_ms = loop_now_ms(self->pool->logd->loop);
    if (now_ms >= self->full_told_ms + TELL_EVERY_MS) {
        struct event event = {.type = RAILGUN__EVENT__TYPE__DEDUP_FULL, .count = ids_count(self)};
        self->full_told_ms = now_ms;
        events_note(self->pool->logd->events, self->of.stream, &event);
    }
}

static void ids_tell_shrunk(struct ids *self)
{
    uint64_t now_ms = loop_now_ms(self->pool->logd->loop);
    if (self->shrunk == self->shrunk_told || now_ms < self->told_ms + TELL_EVERY_MS) {
        return;
    }
    struct event event = {.type = RAILGUN__EVENT__TYPE__DEDUP_SHRUNK,
                          .count = self->shrunk - self->shrunk_told};
    events_note(self->pool->logd->events, self->of.stream, &event);
    self->shrunk_told = self->shrunk;
    self->told_ms = now_ms;
}

static void ids_shrink(struct ids *self)
{
    while (ids_count(self) > self->spec.max_ids) {
        uint64_t gone = ids_cold_shrink(self);
        if (gone == 0 && list_is_empty(&self->runs)) {
            ids_hot_pop(self->hot);
            gone = 1;
        }
        self->shrunk += gone;
        *self->pool->shrunk += events_are_own(self->pool->logd->events, self->of.stream) ? gone : 0;
    }
    ids_tell_shrunk(self);
}

void ids_settle(struct ids *self)
{
    if (self->spec.shrink && ids_count(self) > self->spec.max_ids) {
        ids_shrink(self);
    }
    uint64_t end = ids_hot_end(self->hot);
    self->pool->put += end - self->settled_end;
    self->settled_end = end;
    ids_account(self);
    if (ids_pool_is_over(self->pool) && self->pool->logd->recovered) {
        loop_wake(self->pool->logd->loop);
    }
}

void ids_forget_below(struct ids *self, uint64_t offset)
{
    if (offset <= self->forgotten_below) {
        return;
    }
    self->forgotten_below = offset;
    ids_spill_cancel(self);
    ids_cold_forget_below(self, offset);
    struct ids_entry entry;
    struct ids_bounds bounds;
    pop_pieces(self, UINT64_MAX, offset - 1);
    for (uint64_t place = 0, end = 0; ids_hot_next_bounds(self->hot, &end, &bounds); place = end) {
        while (bounds.lowest < offset && ids_hot_next(self->hot, &place, &entry) && place <= end) {
            if (entry.offset < offset) {
                (void) ids_hot_remove(self->hot, &entry.key); /* it was just found */
            }
        }
    }
    (void) ids_hot_first(self->hot, &entry); /* releases the memory if no ID is left */
    ids_account(self);
}

uint64_t ids_keep_target(const struct ids *self)
{
    return self->keep_target == 0 && list_is_linked(&self->files_link) ? self->files_below
                                                                       : self->keep_target;
}

uint64_t ids_forgotten_below(const struct ids *self)
{
    return self->forgotten_below;
}

struct span ids_forgotten_rows(const struct ids *self)
{
    return buf_span(&self->forgotten_rows);
}
