/* retention: checks streams with limits and proposes trims. Owns a heap of these streams, sorted by
 * the time of the next check. Ages must never depend on the wall clock, and a stream is never
 * checked more often than options.retention_ms, unless a check could remove only a part. */
#include "logd/stream/retention.h"

#include "common/run/turns.h"
#include "common/store/steady.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"
#include "logd/stream/segments.h"
#include "logd/stream/trim.h"
#include "logd/stream/table.h"
#include "logd/stream/wants.h"

enum {
    RETENTION_LOOKS_PER_TURN = 64,
    RETENTION_SOON_MS = 5,
    RETENTION_AGAIN_MS = 60000,   /* next check if the stream cannot be read */
    RETENTION_NEVER_MS = 3600000, /* longest time between two checks */
    /* Expired records may stay for another 1 % of max_age. These are the smallest and the largest
     * value of this extra time. */
    RETENTION_LATE_MIN_MS = 1000,
    RETENTION_LATE_MAX_MS = 60000,
    RETENTION_LATE_EVICTED_MS = 3600000, /* the largest, if the store has to be read */
    RETENTION_FETCH_MS = 10000,          /* how long to wait for the store */
    RETENTION_MINUTE_MS = 60000,
    RETENTION_RECORDS_MIN = 16, /* the limit of removals per minute is never below this */
};

#define US_PER_MS UINT64_C(1000)

/* The state of a stream with limits. */
struct retained {
    /* A member of retention.looks while a check is due. Must stay the first field. */
    struct heap_node node;
    uint64_t due_ms;
    struct stream *stream;
    struct retention_limits limits;
    uint64_t looked_ms;
    uint64_t proposed;  /* first offset of the trim in flight, or of the last one */
    uint64_t minute_ms; /* when the current minute of the age rule began; 0: never */
    uint64_t minute_base;
    uint64_t minute_removed;
    uint64_t fetch_until_ms; /* the age rule waits for the store */
    uint64_t fetch_after_ms; /* it does not ask the store again before this time */
    bool is_behind;          /* the age rule reached its limit in this minute */
    bool has_more; /* the last check compared only a part of the settled records with filters */
    uint64_t unmatched; /* the record at which it stopped, because no group has got it; 0: none */
};

struct retention {
    struct logd *logd;
    struct heap looks;
    struct wheel_timer timer;
    bool waits_for_catalog; /* a check had to wait for the catalogue: see retention_resume */
};

static struct retained *retained_of(struct heap_node *node)
{
    return (struct retained *) (void *) node; /* `node` is the first field */
}

static uint64_t look_due(const struct heap_node *node)
{
    return ((const struct retained *) (const void *) node)->due_ms;
}

static bool look_less(const struct heap_node *a, const struct heap_node *b)
{
    return look_due(a) < look_due(b);
}

/* --- deciding --- */

uint64_t retention_decide(const struct retention_limits *limits,
                          const struct retention_facts *facts)
{
    uint64_t first = facts->first_offset;
    uint64_t next = facts->next_offset;
    if (limits->acked && facts->has_groups) {
        uint64_t settled = facts->settled_upto < next ? facts->settled_upto + 1 : next;
        first = max_u64(first, settled);
    }
    if (limits->acked && !limits->force) {
        return first;
    }
    if (limits->max_records != 0 && next - first > limits->max_records + facts->removed) {
        first = next - limits->max_records - facts->removed;
    }
    if (limits->max_bytes != 0 && facts->bytes > limits->max_bytes && next > 1) {
        uint64_t cut = facts->bytes_cut < next ? facts->bytes_cut : next - 1;
        first = max_u64(first, cut);
    }
    if (limits->max_age_ms != 0) {
        first = max_u64(first, facts->age_cut < next ? facts->age_cut : next);
    }
    return first;
}

/* How many records the age rule may remove now. */
static uint64_t age_allowance(struct retained *retained, uint64_t now_ms)
{
    const struct stream *stream = retained->stream;
    uint64_t records = stream->next_offset - stream->first_offset;
    if (retained->minute_ms == 0 || now_ms - retained->minute_ms >= RETENTION_MINUTE_MS) {
        retained->minute_base =
            retained->is_behind ? max_u64(retained->minute_base, records) : records;
        retained->minute_ms = max_u64(now_ms, 1);
        retained->minute_removed = 0;
        retained->is_behind = false;
    }
    uint64_t max_age_ms = retained->limits.max_age_ms;
    uint64_t base = retained->minute_base;
    uint64_t allowed = max_u64(base / 10, RETENTION_RECORDS_MIN);
    if (max_age_ms < 20 * (uint64_t) RETENTION_MINUTE_MS) {
        /* Allow twice what normally expires in a minute. */
        uint64_t parts = max_age_ms / 1000 + 1;
        allowed = max_u64(allowed, base / parts * 120 + 120);
    }
    return allowed > retained->minute_removed ? allowed - retained->minute_removed : 0;
}

/* Records that an older version wrote may have a time in the future: treat them as written now. */
static void leave_future(struct stream *stream, uint64_t now_us)
{
    uint64_t lost_us = STEADY_SAVE_MS * US_PER_MS; /* a crash may set the clock back by this much */
    if (timeline_steady(&stream->timeline, stream->ts_us) > now_us + lost_us) {
        (void) stream_stamp_us(stream); /* adds a time mark now, or at the next check */
    }
}

/* This disk knows only when an evicted block begins, and a quiet stream needs hours to fill one.
 * If the block at `cut` is overdue, read it, and return the offset after its expired records. */
static uint64_t cut_evicted(struct retained *retained, uint64_t cut, uint64_t cutoff_us)
{
    struct stream *stream = retained->stream;
    const struct logd *logd = stream->logd;
    uint64_t now_ms = retained->looked_ms;
    uint64_t late_ms = min_u64(retained->limits.max_age_ms / 100, RETENTION_LATE_EVICTED_MS);
    uint64_t kept = offset_set_skip(&stream->removal.removed, cut);
    struct cold_run run;
    if (!chunks_is_evicted(logd->chunks, &stream->id, kept) ||
        stream_ts_us(stream, kept) + late_ms * US_PER_MS >= cutoff_us ||
        logd->wants->count > WANTS_MAX / 16) { /* readers go first */
        return cut;
    }
    if (now_ms >= retained->fetch_after_ms) {
        retained->fetch_until_ms = now_ms + RETENTION_FETCH_MS;
        retained->fetch_after_ms = now_ms + late_ms;
    }
    if (now_ms >= retained->fetch_until_ms || stream_read_run(stream, kept, &run) != 0) {
        return cut;
    }
    for (size_t i = 0; i < run.count && run.items[i].ts_us < cutoff_us; i++) {
        if (run.items[i].batch.bytes.size != 0) { /* the time of a blank may be too low */
            cut = max_u64(cut, run.items[i].base + run.items[i].count);
        }
    }
    if (offset_set_skip(&stream->removal.removed, cut) < run.end) {
        retained->fetch_until_ms = 0; /* else the next block may have more */
    }
    return cut;
}

/* Find the first offset that the age rule keeps, and when the next record expires. */
static uint64_t age_cut(struct retained *retained, uint64_t now_ms, uint64_t *ret_again_ms)
{
    struct stream *stream = retained->stream;
    uint64_t max_age_us = retained->limits.max_age_ms * US_PER_MS;
    uint64_t first = stream->first_offset;
    if (first == stream->next_offset) {
        return first;
    }
    uint64_t now_us = stream_steady_us(stream);
    leave_future(stream, now_us);
    uint64_t due_us = timeline_steady(&stream->timeline, stream_first_ts_us(stream)) + max_age_us;
    if (due_us >= now_us) {
        *ret_again_ms = (due_us - now_us) / US_PER_MS + 1;
        return first;
    }
    uint64_t cutoff_us = stream_too_old(stream, max_age_us);
    uint64_t cut;
    int error = stream_find_expired(stream, cutoff_us, &cut);
    cut = error == 0 ? cut_evicted(retained, cut, cutoff_us) : first;
    if (cut == first) {
        *ret_again_ms = RETENTION_AGAIN_MS;
        return first;
    }
    cut = segments_cut(stream, cut);
    uint64_t allowed = age_allowance(retained, now_ms);
    if (cut - first > allowed) {
        retained->is_behind = true;
        retained->fetch_after_ms = min_u64(retained->fetch_after_ms, now_ms + RETENTION_MINUTE_MS);
        cut = first + allowed;
    }
    retained->minute_removed += cut - first;
    *ret_again_ms = stream->logd->options.retention_ms;
    return cut;
}

/* --- checking --- */

static void look_at(struct retention *self, struct retained *retained, uint64_t at_ms)
{
    bool is_waiting = retained->node.position != 0;
    retained->due_ms = at_ms;
    if (is_waiting) {
        heap_update(&self->looks, &retained->node);
    } else {
        heap_push(&self->looks, &retained->node);
    }
    const struct heap_node *first = heap_peek(&self->looks);
    if (!wheel_timer_is_running(&self->timer) || self->timer.due_ms != look_due(first)) {
        wheel_add(loop_wheel(self->logd->loop), &self->timer, look_due(first));
    }
}

/* Find out what all groups have settled. Groups without a position have settled nothing, and only
 * the catalogue knows them. Returns false if a later check may find more. */
static bool acked_facts(struct stream *stream, struct retention_facts *facts)
{
    const struct logd *logd = stream->logd;
    if (!logd_catalog_is_complete(logd) || logd_lacks_change(stream)) {
        logd->retention->waits_for_catalog = true;
        return true;
    }
    size_t count =
        stream->logd->listeners->groups_settled_upto(stream->groups, &facts->settled_upto);
    facts->has_groups = count != 0 && stream->groups_known <= count;
    if (!facts->has_groups) {
        return true;
    }
    bool is_interest = stream->retained->limits.interest;
    bool are_applied = logd->listeners->groups_apply_filters(stream->groups, is_interest);
    uint64_t settled = min_u64(facts->settled_upto, stream_stable_offset(stream) - 1);
    bool is_complete =
        is_interest || logd->listeners->groups_matched_upto(stream->groups, &facts->settled_upto);
    uint64_t matched = min_u64(facts->settled_upto, stream->next_offset - 1);
    facts->settled_upto = matched;
    if (!logd->listeners->groups_processed_upto(stream->groups, &facts->settled_upto)) {
        is_complete = false;
    } else if (facts->settled_upto < matched) {
        is_complete = true;
    }
    stream->retained->has_more = !is_complete && facts->settled_upto >= stream->first_offset;
    stream->retained->unmatched =
        is_complete && facts->settled_upto < settled ? facts->settled_upto + 1 : 0;
    if (stream->retained->unmatched != 0) { /* later records may be removed one by one */
        logd_mark_dirty(stream->logd, stream);
    }
    uint64_t finished = facts->settled_upto;
    facts->settled_upto = keep_from_trim(stream, finished);
    return is_complete && are_applied && facts->settled_upto == finished;
}

/* How many offsets among the newest `count` records are removed, or are dead in a table? */
static uint64_t count_free_offsets(const struct stream *stream, uint64_t count)
{
    const struct key_index *index = table_peek(stream);
    uint64_t first = removal_newest(stream, UINT64_MAX, count);
    if (index != NULL) {
        uint64_t excess = index->live.records - min_u64(index->live.records, count);
        first = key_index_offset_after(index, (struct key_sum){.records = excess});
    }
    uint64_t offsets = stream->next_offset - max_u64(first, stream->first_offset);
    return offsets - min_u64(offsets, count);
}

static uint64_t age_late_ms(uint64_t max_age_ms)
{
    uint64_t late_ms = max_age_ms / 100;
    late_ms = late_ms > RETENTION_LATE_MIN_MS ? late_ms : RETENTION_LATE_MIN_MS;
    return late_ms < RETENTION_LATE_MAX_MS ? late_ms : RETENTION_LATE_MAX_MS;
}

/* Check a stream and propose what has to be removed. Returns when to check again, in ms;
 * UINT64_MAX: after the next change. */
static uint64_t look(struct retained *retained, uint64_t now_ms)
{
    struct stream *stream = retained->stream;
    struct retention_limits allowed = retained->limits;
    const struct retention_limits *limits = &allowed;
    uint64_t step_ms = stream->logd->options.retention_ms;
    uint64_t again_ms = UINT64_MAX;
    retained->looked_ms = now_ms;
    if (stream_is_gone(stream) || !stream_is_open(stream) || stream_why_read_only(stream) != NULL) {
        return UINT64_MAX;
    }
    if (!stream_may_apply_limits(stream)) {
        stream->logd->retention->waits_for_catalog = true;
        allowed.force = false; /* only finished records go */
        if (!limits->acked) {
            return UINT64_MAX;
        }
    }
    if (stream->wanted.size != 0) {
        return step_ms; /* new limits are proposed: wait until they are applied */
    }
    if (retained->proposed > stream->first_offset) {
        /* a trim is in flight */
        return retained->has_more ? RETENTION_SOON_MS : step_ms;
    }
    if (!stream->logd->listeners->finished_remove(stream->groups)) {
        return step_ms; /* finished records would push out others */
    }
    if (table_delays_retention(stream)) {
        return step_ms; /* displaced records would count */
    }
    retained->has_more = false;
    retained->unmatched = 0;
    struct retention_facts facts = {
        .first_offset = stream->first_offset,
        .next_offset = stream->next_offset,
    };
    if (limits->max_records != 0) {
        facts.removed = count_free_offsets(stream, limits->max_records);
    }
    bool is_complete = !limits->acked || acked_facts(stream, &facts);
    if (limits->max_bytes != 0 && size_at_most(stream) > limits->max_bytes &&
        (!limits->acked || limits->force)) {
        (void) size_count(stream, &facts.bytes); /* if it is too low, another check follows */
        facts.bytes_cut = size_cut(stream, facts.bytes - min_u64(facts.bytes, limits->max_bytes));
    }
    if (limits->max_age_ms != 0 && (!limits->acked || limits->force)) {
        facts.age_cut = age_cut(retained, now_ms, &again_ms);
        is_complete = is_complete && now_ms >= retained->fetch_until_ms;
    }
    struct entry_trim_view trim = {.first_offset = retention_decide(limits, &facts)};
    if (trim.first_offset > stream->first_offset) {
        uint64_t index;
        if (trim_propose(stream, &trim, &index) != 0) {
            return step_ms; /* the journal has no room now */
        }
        retained->proposed = trim.first_offset;
    }
    if (again_ms != UINT64_MAX) {
        again_ms += age_late_ms(limits->max_age_ms);
        again_ms = again_ms < RETENTION_NEVER_MS ? again_ms : RETENTION_NEVER_MS;
    }
    return is_complete ? again_ms : retained->has_more ? RETENTION_SOON_MS : step_ms;
}

bool retention_is_interest(const struct stream *stream)
{
    return stream->retained != NULL && stream->retained->limits.interest;
}

bool retention_is_queue(const struct stream *stream)
{
    return stream->retained != NULL && stream->retained->limits.acked &&
           !stream->retained->limits.interest;
}

uint64_t retention_unmatched(const struct stream *stream)
{
    const struct retained *retained = stream->retained;
    return retained != NULL && retained->unmatched >= stream->first_offset ? retained->unmatched
                                                                           : 0;
}

void retention_look(struct stream *stream)
{
    if (stream->retained != NULL) {
        (void) look(stream->retained, loop_now_ms(stream->logd->loop));
    }
}

static void retention_on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("applying retention limits");
    (void) timer;
    struct retention *self = ud;
    struct logd *logd = self->logd;
    uint64_t now_ms = loop_now_ms(logd->loop);
    for (unsigned i = 0; i < RETENTION_LOOKS_PER_TURN && !logd->failed; i++) {
        struct heap_node *first = heap_peek(&self->looks);
        if (first == NULL || look_due(first) > now_ms) {
            break;
        }
        (void) heap_pop(&self->looks);
        uint64_t again_ms = logd->draining ? UINT64_MAX : look(retained_of(first), now_ms);
        if (again_ms != UINT64_MAX) {
            look_at(self, retained_of(first), now_ms + again_ms);
        }
    }
    const struct heap_node *next = heap_peek(&self->looks);
    if (next != NULL && !wheel_timer_is_running(&self->timer)) {
        wheel_add(loop_wheel(logd->loop), &self->timer, look_due(next));
    }
}

void retention_touch(struct stream *stream)
{
    struct logd *logd = stream->logd;
    struct retained *retained = stream->retained;
    if (!stream_leads(stream)) {
        return;
    }
    uint64_t now_ms = loop_now_ms(logd->loop);
    uint64_t step_ms = logd->options.retention_ms;
    bool is_waiting = retained->node.position != 0;
    const struct retention_limits *limits = &retained->limits;
    bool only_age = limits->max_bytes == 0 && limits->max_records == 0 && !limits->acked;
    if (is_waiting && (only_age || retained->due_ms <= now_ms + step_ms)) {
        return;
    }
    uint64_t at_ms = retained->looked_ms + step_ms;
    look_at(logd->retention, retained, at_ms > now_ms ? at_ms : now_ms);
}

void retention_lead(struct stream *stream)
{
    if (stream->retained != NULL) {
        stream->retained->proposed = 0;
        retention_touch(stream);
    }
}

void retention_resume(struct retention *self)
{
    if (!self->waits_for_catalog) {
        return;
    }
    self->waits_for_catalog = false; /* set again if a check still has to wait */
    STREAM_EACH (self->logd, stream) {
        if (stream->retained != NULL) {
            retention_touch(stream);
        }
    }
}

/* --- the limits --- */

static void retention_on_end(void *ud)
{
    struct retention *self = ud;
    heap_release(&self->looks);
}

struct retention *retention_new(struct logd *logd)
{
    struct retention *self = OWNER_NEW(logd->owner, struct retention);
    self->logd = logd;
    heap_init(&self->looks, look_less);
    owner_timer(logd->owner, &self->timer, retention_on_timer, self);
    owner_on_end(logd->owner, retention_on_end, self);
    return self;
}

void retention_forget(struct retention *self, struct stream *stream)
{
    if (stream->retained == NULL) {
        return;
    }
    if (stream->retained->node.position != 0) {
        heap_remove(&self->looks, &stream->retained->node);
    }
    MEM_FREE(stream->retained);
}

void retention_configure(struct retention *self, struct stream *stream,
                         const struct retention_limits *limits)
{
    if (limits->max_age_ms == 0 && limits->max_bytes == 0 && limits->max_records == 0 &&
        !limits->acked) {
        retention_forget(self, stream);
        return;
    }
    if (stream->retained == NULL) {
        stream->retained = MEM_NEW(struct retained);
        stream->retained->stream = stream;
    }
    stream->retained->limits = *limits;
    stream->retained->fetch_after_ms = 0;
    look_at(self, stream->retained, loop_now_ms(self->logd->loop));
}
