/* compaction: see the header. Owns the passes and their tables of keys. Must never remove a
 * tombstone while an older record of its key may stay. */
#include "logd/keys/compaction.h"

#include "common/base/rand.h"
#include "logd/stream/body.h"
#include "logd/stream/segments.h"
#include "logd/keys/key_table.h"
#include "logd/stream/trim.h"
#include "logd/stream/visit.h"

enum {
    HASH_VALUES = 1 << 16,
    RECORD_WORK = 256,
    PAUSE_BYTES_PER_MS = 20,
    HURRIED_BYTES_PER_MS = 1000,
    NEEDED_BYTES_PER_MS = 50000,
    HURRIED_BELOW_MS = 3600 * 1000, /* a lower compact_after_ms asks for prompt passes */
    PAUSE_MS_MAX = 24 * 3600 * 1000,
    STUCK_MS = 30000, /* a pass that cannot go on for so long gives way to other streams */
};

/* If per_key is above 1, each key has a ring of its records, and a head that points into it. */
struct link {
    uint64_t number; /* the record's offset; in a head, how many records the ring has */
    size_t next;     /* the next newer record, or else the oldest; in a head, the newest */
};

struct pass {
    struct list node;
    struct stream *stream;
    uint64_t end;
    uint64_t expired_end;     /* the tombstones below it have expired */
    uint64_t first_tombstone; /* of those that stay; UINT64_MAX: none */
    uint64_t moved_ms;
    /* The current scan. It takes the keys with `hash_count` hash values from `hash_first` on. */
    uint64_t at;
    uint64_t seed;
    uint64_t hash_first;
    uint64_t hash_count;
    struct visit visit;
    struct key_table *keys; /* has the offset; if per_key is above 1, the head's index plus 1 */
    struct link *links;
    size_t link_count;
    size_t link_capacity;
};

/* --- one record --- */

/* Accepts 0, and offsets that are gone. */
static void remove_record(struct pass *self, uint64_t offset)
{
    if (offset >= self->stream->first_offset) {
        removal_hide(self->stream, offset, offset);
    }
}

static size_t link_new(struct pass *self)
{
    MEM_GROW(self->links, self->link_count, self->link_capacity, 16);
    self->links[self->link_count] = (struct link){.next = self->link_count};
    return self->link_count++;
}

static void ring_add(struct pass *self, size_t head, uint64_t offset, bool removes_all)
{
    bool is_full = self->links[head].number == self->stream->spec.per_key;
    size_t newest = self->links[head].next;
    size_t added = is_full ? self->links[newest].next : link_new(self);
    struct link *links = self->links;
    if (is_full) {
        remove_record(self, links[added].number);
    } else if (links[head].number++ != 0) {
        links[added].next = links[newest].next;
        links[newest].next = added;
    }
    links[added].number = offset;
    links[head].next = added;
    for (; removes_all && links[head].number != 0; links[head].number--) {
        added = links[added].next;
        remove_record(self, links[added].number);
    }
}

/* Returns false if the keys do not fit. */
static bool take_record(void *ud, const struct page_walk *walk)
{
    struct pass *self = ud;
    if (walk->key.data == NULL ||
        hash_bytes(walk->key, self->seed) % HASH_VALUES - self->hash_first >= self->hash_count) {
        return true;
    }
    uint64_t bytes = key_table_bytes(self->keys) + 2 * self->link_capacity * sizeof(struct link);
    if (bytes + bytes / 16 > self->stream->logd->options.compaction_bytes) { /* both may grow */
        return false;
    }
    struct span rest = walk->bytes;
    struct batch_record record = {0};
    bool is_tombstone = batch_next(&rest, &record) == 1 && record.is_null;
    if (walk->key.size == 0 && !record.has_event_ms && !record.shows_stored_time) {
        return true; /* only Kafka's clients tell an empty key from none, and they give a time */
    }
    bool expires = is_tombstone && walk->offset < self->expired_end && !self->visit.met_damage;
    if (is_tombstone && !expires) {
        self->first_tombstone = min_u64(self->first_tombstone, walk->offset);
    }
    /* The last record stays, as in Kafka: programs read until they get it. Its successor brings
     * another pass. */
    expires &= walk->offset + 1 != self->stream->next_offset;
    if (expires) {
        removal_forget_below(self->stream, walk->offset + 1);
    }
    uint64_t value = key_table_get(self->keys, walk->key);
    if (self->stream->spec.per_key == 1) {
        remove_record(self, value);
        remove_record(self, expires ? walk->offset : 0);
        value = walk->offset;
    } else {
        value = value != 0 ? value : link_new(self) + 1;
        ring_add(self, value - 1, walk->offset, expires);
    }
    self->visit.work += RECORD_WORK;
    return key_table_put(self->keys, walk->key, value);
}

/* --- what earlier passes have done --- */

/* They do not count if per_key has changed, or if offsets may have got other records. */
static struct swept_view swept_of(const struct stream *stream)
{
    struct swept_view swept = swept_view(buf_span(&stream->compaction.swept));
    const struct swept_view none = {.per_key = stream->spec.per_key,
                                    .repairs = stream->repairs,
                                    .restored_end = stream->spec.restored_end};
    bool counts = swept.per_key == none.per_key && swept.repairs == none.repairs &&
                  swept.restored_end == none.restored_end && swept.end <= stream->next_offset;
    return counts ? swept : none;
}

/* How long until this stored time has this age? */
static uint64_t ms_until_age(const struct stream *stream, uint64_t ts_us, uint64_t age_ms)
{
    return age_ms - min_u64(age_ms, stream_age_us(stream, ts_us) / 1000);
}

static uint64_t ms_until_expiry(const struct stream *stream, uint64_t swept_us)
{
    return stream->spec.tombstone_ms != 0 && swept_us != 0 && !stream->is_copy
               ? max_u64(ms_until_age(stream, swept_us, stream->spec.tombstone_ms),
                         segments_tombstone_wait_ms(stream))
               : UINT64_MAX;
}

static uint64_t pause_ms(const struct stream *stream)
{
    uint64_t after_ms = stream->spec.compact_after_ms;
    bool hurries = after_ms != 0 && after_ms < HURRIED_BELOW_MS;
    bool is_needed = stream->compaction.needed_below > swept_of(stream).end ||
                     journal_is_full(stream->logd->journal);
    uint64_t bytes_per_ms = is_needed ? NEEDED_BYTES_PER_MS
                            : hurries ? HURRIED_BYTES_PER_MS
                                      : PAUSE_BYTES_PER_MS;
    return min_u64(max_u64(trim_live_bytes(stream) / bytes_per_ms, after_ms), PAUSE_MS_MAX);
}

static int log_swept(const struct pass *self)
{
    const struct swept_view old = swept_of(self->stream);
    struct swept_view swept = old;
    swept.end = self->end;
    swept.ts_us =
        self->stream->is_copy ? stream_present_us(self->stream) : stream_stamp_us(self->stream);
    if (self->first_tombstone == UINT64_MAX) {
        swept.tombstones_end = swept.tombstones_us = 0;
    } else if (self->first_tombstone >= old.tombstones_end) {
        const struct swept_view *covering = self->first_tombstone < old.end ? &old : &swept;
        swept.tombstones_end = covering->end;
        swept.tombstones_us = covering->ts_us;
    }
    LOCAL_BUF(bytes);
    uint64_t index;
    swept_view_write(&bytes, &swept);
    return removal_propose(self->stream, (struct entry_remove_view){.swept = buf_span(&bytes)},
                           &index);
}

/* --- a pass --- */

static void scan_reset(struct pass *self)
{
    key_table_destroy(&self->keys);
    MEM_FREE(self->links);
    self->link_count = self->link_capacity = 0;
    self->at = 0;
}

void compaction_stop(struct stream *stream)
{
    struct logd *logd = stream->logd;
    if (stream->compaction.pass == NULL) {
        return;
    }
    scan_reset(stream->compaction.pass);
    list_remove(&stream->compaction.pass->node);
    MEM_FREE(stream->compaction.pass);
    if (!list_is_empty(&logd->passes)) {
        logd_mark_dirty(logd, LIST_ENTRY(logd->passes.next, struct pass, node)->stream);
    }
}

static void pass_fail(struct stream *stream, uint64_t now_ms, const char *why)
{
    log_warn("a compaction could not be finished",
             "log_group=%" PRIu64 " why=\"%s\" action=\"it is repeated later\"", stream->log_group,
             why);
    (*stream->logd->count.passes_failed)++;
    stream->compaction.not_before_ms = now_ms + max_u64(pause_ms(stream), STUCK_MS);
    compaction_stop(stream);
}

/* Scan some records. Returns true if a scan has ended. */
static bool pass_scan(struct pass *self)
{
    self->keys = self->keys != NULL ? self->keys : key_table_new();
    self->visit.work = 0;
    if (!visit_records(&self->visit, &self->at, self->end)) {
        return false;
    }
    if (self->at == self->end) {
        self->hash_first += self->hash_count;
    } else { /* take fewer keys, judging by how far the memory has lasted */
        uint64_t sixteenths = 15 * removal_kept(self->stream, 0, self->at) /
                              (removal_kept(self->stream, 0, self->end) + 1);
        self->hash_count = self->hash_count * min_u64(max_u64(sixteenths, 4), 8) / 16;
    }
    scan_reset(self);
    return true;
}

/* Returns the time until the next turn. */
static uint64_t pass_go_on(struct pass *self, uint64_t now_ms, bool may_remove)
{
    struct stream *stream = self->stream;
    uint64_t before = self->at;
    bool has_ended = may_remove && self->hash_first < HASH_VALUES && pass_scan(self);
    bool is_complete = self->hash_first >= HASH_VALUES;
    if (has_ended || self->at != before || self->moved_ms == 0) {
        self->moved_ms = now_ms;
    }
    if (is_complete && self->visit.met_damage) {
        pass_fail(stream, now_ms, "records are damaged, so tombstones stay");
    } else if (is_complete && log_swept(self) == 0) {
        (*stream->logd->count.passes)++;
        compaction_stop(stream);
    } else if (self->hash_count == 0) {
        pass_fail(stream, now_ms, "per_key is too high for memory.compaction");
    } else if (now_ms - self->moved_ms > STUCK_MS) {
        pass_fail(stream, now_ms, "the records, the log or the catalogue are not available");
    }
    return has_ended ? 1 : stream->logd->options.retention_ms;
}

/* The offset before which a pass must stop. Later records displace nothing, so any record that may
 * still be taken back must lie beyond it. */
static int find_end(struct stream *stream, uint64_t *ret_end)
{
    uint64_t age_us = stream->spec.compact_after_ms * 1000;
    *ret_end = stream->next_offset;
    int error =
        age_us != 0 ? stream_find_expired(stream, stream_too_old(stream, age_us), ret_end) : 0;
    *ret_end = min_u64(*ret_end, stream_stable_offset(stream));
    return error;
}

/* Queue a pass if one is due. Returns the time until the next turn; UINT64_MAX: none is needed. */
static uint64_t pass_plan(struct stream *stream)
{
    const struct swept_view swept = swept_of(stream);
    uint64_t end;
    if (removal_is_in_flight(stream) || find_end(stream, &end) != 0) {
        return stream->logd->options.retention_ms;
    }
    uint64_t fresh = removal_kept(stream, swept.end, end);
    uint64_t expiry_ms = ms_until_expiry(stream, swept.tombstones_us);
    uint64_t wait_ms =
        max_u64(fresh != 0 ? 0 : expiry_ms, ms_until_age(stream, swept.ts_us, pause_ms(stream)));
    if (wait_ms != 0 && (fresh == 0 || fresh < removal_kept(stream, 0, swept.end))) {
        bool has_young = removal_kept(stream, end, UINT64_MAX) != 0;
        return min_u64(wait_ms, has_young ? stream->spec.compact_after_ms / 8 + 1 : UINT64_MAX);
    }
    struct pass *self = stream->compaction.pass = MEM_NEW(struct pass);
    *self = (struct pass){
        .stream = stream,
        .end = end,
        .expired_end = ms_until_expiry(stream, swept.ts_us) == 0 ? swept.end
                       : expiry_ms == 0                          ? swept.tombstones_end
                                                                 : 0,
        .first_tombstone = UINT64_MAX,
        .seed = entropy_u64(),
        .hash_count = HASH_VALUES,
        .visit = {.stream = stream, .on_record = take_record, .ud = self, .is_paced = true},
    };
    list_push_back(&stream->logd->passes, &self->node);
    return 1;
}

void compaction_turn(struct stream *stream)
{
    struct compaction *self = &stream->compaction;
    struct logd *logd = stream->logd;
    if (removal_per_key(stream) == 0 || stream->spec.table || stream_is_gone(stream) ||
        stream->is_restoring || stream->frozen_index != 0 || logd->draining) {
        compaction_stop(stream);
        return;
    }
    uint64_t now_ms = loop_now_ms(logd->loop);
    uint64_t wait_ms = logd->options.retention_ms;
    /* The catalogue may have settings that keep more. */
    bool may_remove = stream_is_open(stream) && stream_may_apply_limits(stream) &&
                      stream->wanted.size == 0 && !logd_lacks_change(stream);
    if (self->pass != NULL) {
        bool is_first = logd->passes.next == &self->pass->node;
        wait_ms = is_first ? pass_go_on(self->pass, now_ms, may_remove) : UINT64_MAX;
    } else if (now_ms < self->not_before_ms) {
        wait_ms = self->not_before_ms - now_ms;
    } else if (may_remove) {
        self->not_before_ms = now_ms + wait_ms;
        wait_ms = pass_plan(stream);
    }
    if (wait_ms != UINT64_MAX) {
        logd_flush_at(logd, stream, now_ms + min_u64(wait_ms, PAUSE_MS_MAX));
    }
}
