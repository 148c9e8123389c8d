/* summaries: see the header. Owns the summaries and drafts of all streams. It joins small
 * neighbours, and rewrites a summary when half of its records are gone. A summary must never lack
 * a kept record of its range. */
#include "logd/keys/summaries.h"

#include "common/base/rand.h"
#include "common/base/search.h"
#include "common/run/loop_chores.h"
#include "common/run/turns.h"
#include "logd/keys/private.h"
#include "logd/records/unpacked.h"
#include "logd/stream/body.h"
#include "logd/stream/pick.h"
#include "logd/stream/read_rate.h"

enum {
    JOINED_PAGES_MAX = 512, /* half of it for a stream that nobody has asked */
    JOINED_RECORDS_MAX = 1 << 17,
    SAVE_BYTES = 256 << 10, /* fewer bytes of records are not worth a file */
    FILL_BYTES = 1 << 20,
    FILL_PAGE_BYTES = 256 << 10,
    FILL_PAGE_WORK = 4096,
    FILL_KEY_WORK = 128, /* for sorting and joining */
    DISK_PARTS = 20,     /* streams that nobody has asked stop at this part of the disk */
    TICK_MS = 1000,
    TICK_PAGES = 128, /* are rewritten at once */
    FILE_PAGES = 8,   /* a file counts as so many more */
    DROPS_AT_ONCE = 16,
    BUSY_TICK_MS = 5,
    ERASE_MS = 3600 * 1000, /* so long may a file keep the key of a removed record */
    PAUSE_MS = 30000,
    CALM_MS = 600 * 1000, /* so long without a pause, and the next one is short again */
    /* Work that nobody has asked for may take about 3 % of a core. A unit is about 60 ns. */
    UNITS_PER_MS = 500,
    UNITS_MAX = 4000000,
    KEY_UNITS = 10,
    UNPACKED_BYTES_PER_UNIT = 48,
    FILE_UNITS = 5000,
    LARGE_RECORD_BYTES = 512, /* the work for such a record is small beside storing it */
};

struct summaries_pool {
    struct shelf shelf;
    struct list changed;
    struct list unsaved; /* the one that has waited longest is first */
    struct wheel_timer timer;
    struct wheel_timer erase_timer;
    struct chore dropping;
    struct shelved **dropped; /* of deleted streams */
    size_t dropped_count;
    size_t dropped_capacity;
    uint64_t seed;
    uint64_t disk_bytes_max;
    int64_t units;
    uint64_t units_ms;
    uint64_t save_at_ms; /* after a failure */
    uint64_t refused;    /* a log group; 0: there has been room since */
    uint64_t *read_bytes;
    uint64_t *fills;
    uint64_t *refusals;
};

static struct summaries_pool *pool_of(const struct summaries *self)
{
    return self->stream->logd->summaries;
}

static uint64_t now_ms(const struct summaries_pool *pool)
{
    return loop_now_ms(pool->shelf.logd->loop);
}

static uint64_t history_of(const struct stream *stream)
{
    return summary_hash(uuid_span(stream_id(stream))) + stream->repairs;
}

/* The records of a range that no committed entry has removed. */
static struct kept logged_of(const struct stream *stream, uint64_t first, uint64_t end)
{
    first = max_u64(first, stream->first_offset);
    end = max_u64(first, min_u64(end, stream->next_offset));
    return (struct kept){first, end, removal_logged(stream)};
}

static uint64_t count_logged(const struct stream *stream, uint64_t first, uint64_t end)
{
    struct kept kept = logged_of(stream, first, end);
    return kept.end - kept.first - offset_set_count(kept.removed, kept.first, kept.end);
}

static bool has_unlogged(const struct stream *stream, uint64_t first, uint64_t end)
{
    return count_logged(stream, first, end) != removal_kept(stream, first, end);
}

static void note_change(struct summaries *self)
{
    struct summaries_pool *pool = pool_of(self);
    list_push_once(&pool->changed, &self->of_changed);
    list_push_once(&pool->unsaved, &self->of_unsaved);
    loop_timer_ensure(self->stream->logd->loop, &pool->timer, TICK_MS);
}

/* --- the list --- */

static struct summaries *begin(struct stream *stream)
{
    if (stream->summaries == NULL) {
        stream->summaries = MEM_NEW(struct summaries);
        stream->summaries->stream = stream;
        list_init(&stream->summaries->of_changed);
        list_init(&stream->summaries->of_unsaved);
    }
    return stream->summaries;
}

size_t summaries_find(const struct summaries *self, uint64_t offset)
{
    size_t at;
    SEARCH_SORTED(at, self->count, self->items[at]->summary.end <= offset);
    return at;
}

static void delete_at(struct summaries *self, size_t at)
{
    shelved_delete(self->items[at]);
    memmove(self->items + at, self->items + at + 1,
            (--self->count - at) * sizeof(struct shelved *));
}

/* Takes the summary. Returns false if it was of no use. */
static bool insert_at(struct summaries *self, size_t at, struct summary summary, bool is_tentative)
{
    const struct shelved fields = {.summary = summary,
                                   .log_group = self->stream->log_group,
                                   .history = history_of(self->stream),
                                   .kept = count_logged(self->stream, summary.first, summary.end),
                                   .is_tentative = is_tentative};
    struct shelved *item = shelved_new(&pool_of(self)->shelf, fields);
    if (item->kept == 0 || summary.is_broken) {
        shelved_free(item);
        return false;
    }
    INVARIANT(at == 0 || self->items[at - 1]->summary.end <= summary.first);
    INVARIANT(at == self->count || summary.end <= self->items[at]->summary.first);
    MEM_GROW(self->items, self->count, self->capacity, 1);
    memmove(self->items + at + 1, self->items + at,
            (self->count++ - at) * sizeof(struct shelved *));
    self->items[at] = item;
    note_change(self);
    return true;
}

/* Replace one or two summaries by one with only the kept records. Returns false if none is left. */
static bool rewrite(struct summaries *self, size_t at, size_t count)
{
    struct summary *first = &self->items[at]->summary;
    struct summary *last = &self->items[at + count - 1]->summary;
    struct kept kept = logged_of(self->stream, first->first, last->end);
    struct summary made = {.first = kept.first,
                           .end = kept.end,
                           .record_bytes = first->record_bytes + (count - 1) * last->record_bytes};
    bool is_tentative = self->items[at]->is_tentative;
    summary_join(&made, first, count == 2 ? last : NULL, &kept);
    for (; count != 0; count--) {
        delete_at(self, at);
    }
    return insert_at(self, at, made, is_tentative);
}

/* A new summary takes in only a neighbour that is not much larger. So a key is rewritten only a
 * few times. */
static bool may_join(const struct summaries *self, size_t at, size_t other)
{
    const struct summary *a = &self->items[min_u64(at, other)]->summary;
    const struct summary *b = &self->items[max_u64(at, other)]->summary;
    return self->items[other]->summary.pages <= self->items[at]->summary.pages * 3 / 2 + 1 &&
           self->items[other]->is_tentative == self->items[at]->is_tentative &&
           a->pages + b->pages <= JOINED_PAGES_MAX / (self->is_asked ? 1 : 2) &&
           a->records + b->records <= JOINED_RECORDS_MAX &&
           b->end - a->first <= SUMMARY_OFFSETS_MAX &&
           count_logged(self->stream, a->end, b->first) == 0;
}

/* Returns false if it is still in memory. */
static bool save(struct summaries_pool *pool, struct shelved *item, uint64_t bytes_min)
{
    if (item->summary.content != NULL && !item->is_tentative &&
        item->summary.record_bytes >= bytes_min && now_ms(pool) >= pool->save_at_ms &&
        !shelved_save(item)) {
        pool->save_at_ms = now_ms(pool) + TICK_MS;
    }
    return item->summary.content == NULL;
}

/* Join a new summary with its neighbours, and save it. */
static void settle(struct summaries *self, size_t at)
{
    do {
        if (at != 0 && may_join(self, at, at - 1)) {
            at--;
        } else if (at + 1 == self->count || !may_join(self, at, at + 1)) {
            (void) save(pool_of(self), self->items[at], SAVE_BYTES); /* or when memory is short */
            return;
        }
    } while (rewrite(self, at, 2));
}

static void take_draft(struct summaries *self, struct draft *draft, bool is_tentative)
{
    struct kept kept = logged_of(self->stream, draft->first, draft->end);
    size_t at = summaries_find(self, draft->first);
    if (insert_at(self, at, draft_finish(draft, &kept), is_tentative)) {
        settle(self, at);
    }
}

static void end_draft(struct summaries *self)
{
    if (self->draft.first != 0) {
        pool_of(self)->shelf.unsaved_bytes -= draft_memory(&self->draft);
        take_draft(self, &self->draft, false);
    }
}

bool summaries_drop_broken(struct summaries *self)
{
    size_t count = self->count;
    for (size_t i = count; i-- != 0;) {
        if (self->items[i]->summary.is_broken) {
            log_warn("a summary of keys cannot be read",
                     "log_group=%" PRIu64 " offset=%" PRIu64 " action=\"it is made again\"",
                     self->stream->log_group, self->items[i]->summary.first);
            delete_at(self, i);
        }
    }
    return self->count != count;
}

/* --- memory --- */

static bool has_room(const struct summaries_pool *pool)
{
    return pool->shelf.unsaved_bytes <= pool->shelf.logd->options.keys_bytes / 8;
}

/* Returns true if nothing is left in memory. */
static bool save_all(struct summaries *self, uint64_t bytes_min)
{
    bool is_saved = true;
    end_draft(self);
    for (size_t i = 0; i < self->count; i++) {
        is_saved &= save(pool_of(self), self->items[i], bytes_min);
    }
    return is_saved;
}

static bool make_room(struct summaries_pool *pool)
{
    while (!has_room(pool) && !list_is_empty(&pool->unsaved) && now_ms(pool) >= pool->save_at_ms) {
        struct summaries *oldest = LIST_ENTRY(pool->unsaved.next, struct summaries, of_unsaved);
        pool->units -= pool->units > 0 ? FILE_UNITS : 0;
        if (save_all(oldest, 0) || now_ms(pool) >= pool->save_at_ms) {
            list_remove(&oldest->of_unsaved); /* tentative ones return with their commit */
        }
    }
    pool->refused = has_room(pool) ? 0 : pool->refused;
    return has_room(pool);
}

void summaries_note_refusal(const struct summaries *self)
{
    pool_of(self)->refused = self->stream->log_group;
    ++*pool_of(self)->refusals;
}

bool summaries_lack_room(const struct logd *logd, uint64_t *ret_log_group)
{
    bool lacks = logd->summaries != NULL && logd->summaries->refused != 0;
    *ret_log_group = lacks ? logd->summaries->refused : *ret_log_group;
    return lacks;
}

/* --- new records --- */

/* May a stream that nobody has asked go on? Its pauses grow, so that it gets few gaps. */
static bool may_work_unasked(struct summaries *self, bool is_cheap)
{
    struct summaries_pool *pool = pool_of(self);
    uint64_t now = now_ms(pool);
    pool->units += (int64_t) (now - pool->units_ms) * UNITS_PER_MS;
    pool->units = pool->units < UNITS_MAX ? pool->units : UNITS_MAX;
    pool->units_ms = now;
    bool is_over = pool->shelf.disk_bytes > pool->disk_bytes_max ||
                   (pool->units <= 0 && !(is_cheap && has_room(pool)));
    self->pauses = now < self->calm_at_ms ? self->pauses : 0;
    if (is_over && now >= self->paused_until_ms) {
        self->paused_until_ms = now + ((uint64_t) PAUSE_MS << self->pauses++);
        self->calm_at_ms = self->paused_until_ms + CALM_MS;
    }
    return now >= self->paused_until_ms;
}

/* Returns the work in units. */
static int64_t add_keys(struct summaries *self, const struct stored *batch)
{
    struct draft *draft = &self->draft;
    struct span rest = batch->batch.bytes;
    struct span key;
    uint64_t memory = draft_memory(draft);
    size_t keys = draft->key_count;
    for (uint32_t i = 0; i < batch->count && batch_next_key(&rest, &key) == 1; i++) {
        draft_add(draft, key, batch->base + i);
    }
    pool_of(self)->shelf.unsaved_bytes += draft_memory(draft) - memory;
    return (int64_t) (batch->count + (draft->key_count - keys) * KEY_UNITS);
}

void summaries_applied(struct stream *stream, const struct stored *batch,
                       struct batch_measure measure)
{
    struct summaries_pool *pool = stream->logd->summaries;
    bool is_searched = measure.has_keys && !stream->spec.is_timers; /* those go by their index */
    if (pool == NULL || (stream->summaries == NULL && !is_searched)) {
        return;
    }
    struct summaries *self = begin(stream);
    struct draft *draft = &self->draft;
    uint64_t end = batch->base + batch->count;
    if (batch->base < draft->end || summaries_find(self, batch->base) != self->count) {
        summaries_drop(stream); /* the replica was set back */
        return;
    }
    uint64_t bytes = batch_plain_bytes(batch->batch.bytes);
    bool must_unpack = measure.has_keys && batch_is_packed(batch->batch.bytes);
    bool is_cheap =
        !measure.has_keys || (!must_unpack && bytes / batch->count >= LARGE_RECORD_BYTES);
    if (batch->count > SUMMARY_OFFSETS_MAX ||
        !(self->is_asked || may_work_unasked(self, is_cheap)) || !make_room(pool)) {
        return;
    }
    if (must_unpack && unpacked_get(stream->logd->unpacked, stream->log_group, &batch) != 0) {
        return;
    }
    if (draft->end != batch->base || end - draft->first > SUMMARY_OFFSETS_MAX) {
        end_draft(self);
        *draft = (struct draft){.first = batch->base, .seed = pool->seed};
        self->draft_number = ++pool->shelf.numbers;
    }
    int64_t units = measure.has_keys ? add_keys(self, batch) : 0;
    units += must_unpack ? (int64_t) bytes / UNPACKED_BYTES_PER_UNIT : 0;
    pool->units -= is_cheap || self->is_asked ? 0 : units;
    draft->end = end;
    draft->record_bytes += bytes;
    self->added_ms = now_ms(pool);
    note_change(self);
    if (draft_is_full(draft)) {
        end_draft(self);
    }
}

/* --- gaps --- */

struct summaries *summaries_of(struct stream *stream)
{
    struct summaries *self = begin(stream);
    if (self->draft.end != stream->next_offset) {
        end_draft(self);
    }
    loop_timer_ensure(stream->logd->loop, &pool_of(self)->timer, TICK_MS); /* for shelf_age */
    return self;
}

int summaries_fill(struct summaries *self, uint64_t from, uint64_t end, uint64_t *work,
                   uint64_t *ret_corrupt_last)
{
    struct stream *stream = self->stream;
    struct summaries_pool *pool = pool_of(self);
    struct draft draft = {.first = from, .end = from, .seed = pool->seed};
    uint64_t work_max = *work + FILL_BYTES;
    if (!make_room(pool)) {
        return now_ms(pool) < pool->save_at_ms ? ERR_QUOTA : ERR_AGAIN;
    }
    int error = 0;
    end = min_u64(end, from + SUMMARY_OFFSETS_MAX);
    while (error == 0 && draft.end < end && *work < work_max && !draft_is_full(&draft)) {
        struct stream_page page;
        /* Until the next turn, other searches may push an unpacked batch out of the cache. */
        struct stream_ask ask = {.offset = draft.end,
                                 .records_max = (uint32_t) (end - draft.end),
                                 .bytes_max = FILL_PAGE_BYTES,
                                 .is_scan = true,
                                 .takes_rest = true};
        error = read_rate_read_as(stream, ask, &page, ret_corrupt_last);
        if (error == ERR_REMOVED) {
            draft.end = min_u64(*ret_corrupt_last + 1, end);
            error = 0;
        } else if (error == 0) {
            for (struct page_walk walk = page_walk_begin(&page); page_walk_next(&walk);) {
                draft_add(&draft, walk.key, walk.offset);
            }
            draft.end += page.count;
            draft.record_bytes += page.batch.bytes.size;
            *work += page.work + FILL_PAGE_WORK;
            stream_page_release(&page);
        }
    }
    if (draft.end == from) {
        return error;
    }
    self->revelations += from < self->selected_end;
    ++*pool->fills;
    *work += draft_memory(&draft) + draft.key_count * FILL_KEY_WORK;
    *pool->read_bytes += draft.record_bytes;
    take_draft(self, &draft, has_unlogged(stream, from, draft.end));
    return 0;
}

/* --- removed records --- */

void summaries_removed(struct stream *stream, uint64_t index, uint64_t count)
{
    (void) index;
    (void) count;
    if (stream->summaries != NULL) {
        stream->summaries->has_removed = true;
        note_change(stream->summaries);
        loop_timer_ensure(stream->logd->loop, &stream->logd->summaries->erase_timer, ERASE_MS);
    }
}

void summaries_erase(struct stream *stream)
{
    if (stream->summaries != NULL) {
        stream->summaries->erases_all = true;
        stream->summaries->tidy_from = 1;
        note_change(stream->summaries);
    }
}

bool summaries_are_erasing(const struct stream *stream)
{
    const struct summaries *self = stream->summaries;
    return self != NULL && self->erases_all && self->tidy_from != 0;
}

bool summaries_sync_erased(struct logd *logd)
{
    if (logd->summaries->dropped_count != 0) {
        return false;
    }
    shelf_sync(&logd->summaries->shelf);
    return true;
}

static void on_erase_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    const struct logd *logd = ud;
    STREAM_EACH (logd, stream) {
        summaries_erase(stream);
    }
}

/* Returns the work in pages. */
static uint64_t tidy_at(struct summaries *self, size_t at)
{
    struct shelved *item = self->items[at];
    const struct summary *summary = &item->summary;
    uint64_t kept = count_logged(self->stream, summary->first, summary->end);
    uint64_t work = summary->pages + FILE_PAGES;
    if (kept == 0) {
        delete_at(self, at);
        return FILE_PAGES;
    }
    if (item->is_tentative && !has_unlogged(self->stream, summary->first, summary->end)) {
        item->is_tentative = false;
    } else if (kept > (self->erases_all ? item->kept - 1 : item->kept / 2)) {
        return 0;
    }
    if (rewrite(self, at, 1)) {
        settle(self, at);
    }
    return work;
}

/* The next offset from `from` on whose record is gone; 0: none. */
static uint64_t next_gone(const struct stream *stream, uint64_t from)
{
    struct range run;
    if (from < stream->first_offset) {
        return from;
    }
    return offset_set_find_from(removal_logged(stream), from, &run) ? run.first : 0;
}

/* Returns true if nothing is left to do. */
static bool tidy(struct summaries *self, uint64_t *work)
{
    const struct draft *draft = &self->draft;
    bool is_quiet = now_ms(pool_of(self)) - self->added_ms >= TICK_MS;
    if (is_quiet && draft->first != 0 &&
        (draft->record_bytes >= SAVE_BYTES ||
         count_logged(self->stream, draft->first, draft->end) == 0)) {
        *work += draft_memory(draft) / SUMMARY_PAGE_BYTES + FILE_PAGES;
        end_draft(self);
    }
    if (self->tidy_from == 0 && self->has_removed) {
        self->has_removed = self->erases_all = false;
        self->tidy_from = 1;
    }
    while (self->tidy_from != 0 && *work < TICK_PAGES) {
        size_t at = summaries_find(self, self->tidy_from);
        self->tidy_from =
            at < self->count ? next_gone(self->stream, self->items[at]->summary.end) : 0;
        *work += at < self->count ? tidy_at(self, at) : 0;
    }
    return is_quiet && self->tidy_from == 0 && !self->has_removed;
}

/* On a full disk, keep only the files that searches use. */
static void give_way(const struct logd *logd)
{
    STREAM_EACH (logd, stream) {
        struct summaries *self = stream->summaries;
        for (size_t i = self != NULL && !self->is_asked ? self->count : 0; i-- != 0;) {
            if (self->items[i]->summary.content == NULL) {
                delete_at(self, i);
            }
        }
    }
}

static void on_tick(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("summarising keys");
    struct summaries_pool *pool = ud;
    struct list seen;
    uint64_t work = 0;
    list_init(&seen);
    while (work < TICK_PAGES && !list_is_empty(&pool->changed)) {
        struct summaries *self = LIST_ENTRY(pool->changed.next, struct summaries, of_changed);
        list_move_back(&seen, &self->of_changed);
        if (tidy(self, &work)) {
            list_remove(&self->of_changed);
        }
    }
    list_move_all(&pool->changed, &seen);
    if (shelf_is_in_the_way(&pool->shelf)) {
        give_way(pool->shelf.logd);
    }
    bool is_short = !make_room(pool);
    if (shelf_age(&pool->shelf) || is_short || pool->shelf.disk_bytes != 0 ||
        !list_is_empty(&pool->changed)) {
        loop_timer_start(pool->shelf.logd->loop, timer, work < TICK_PAGES ? TICK_MS : BUSY_TICK_MS);
    }
}

/* --- beginning and ending --- */

void summaries_follow(struct stream *stream)
{
    if (stream->summaries != NULL) {
        hash_destroy_all(&stream->summaries->lookups); /* hidden records may come back */
        stream->summaries->revelations++;
    }
    struct summaries *self = stream->summaries;
    for (size_t i = self != NULL ? self->count : 0; i-- != 0;) {
        if (self->items[i]->is_tentative) {
            delete_at(self, i);
        }
    }
}

static void release(struct summaries *self, void (*end_item)(struct shelved *item))
{
    for (size_t i = 0; i < self->count; i++) {
        end_item(self->items[i]);
    }
    for (size_t i = 0; i < self->copied_count; i++) {
        shelved_delete(self->copied[i]);
    }
    mem_free(self->copied);
    pool_of(self)->shelf.unsaved_bytes -= draft_memory(&self->draft);
    draft_release(&self->draft);
    list_remove(&self->of_changed);
    list_remove(&self->of_unsaved);
    buf_release(&self->sought);
    hash_destroy_all(&self->lookups);
    self->stream->summaries = NULL;
    mem_free(self->items);
    mem_free(self);
}

static bool delete_dropped(void *ud)
{
    struct summaries_pool *pool = ud;
    if (pool->dropped_count != 0) {
        shelved_delete(pool->dropped[--pool->dropped_count]);
    }
    return pool->dropped_count != 0;
}

void summaries_drop(struct stream *stream)
{
    struct summaries *self = stream->summaries;
    if (self == NULL) {
        return;
    }
    /* Only the files of a deleted stream may stay for a while: no start would use them. */
    struct summaries_pool *pool = pool_of(self);
    while (stream_is_deleted(stream) && self->count > DROPS_AT_ONCE) {
        MEM_GROW(pool->dropped, pool->dropped_count, pool->dropped_capacity, 16);
        pool->dropped[pool->dropped_count++] = self->items[--self->count];
        chore_start(loop_chores(stream->logd->loop), &pool->dropping);
    }
    release(self, shelved_delete);
}

static void on_found(struct shelved *item)
{
    struct stream *stream = streams_find(item->shelf->logd, item->log_group);
    /* If a damaged journal has lost a removal, the range has more records than the summary. */
    if (stream == NULL || stream_is_deleted(stream) || item->history != history_of(stream) ||
        item->kept < count_logged(stream, item->summary.first, item->summary.end)) {
        shelved_delete(item);
        return;
    }
    struct summaries *self = begin(stream);
    MEM_GROW(self->items, self->count, self->capacity, 1);
    self->items[self->count++] = item;
}

static int compare_items(const void *a, const void *b)
{
    const struct summary *one = &(*(struct shelved *const *) a)->summary;
    const struct summary *other = &(*(struct shelved *const *) b)->summary;
    return one->first != other->first ? (one->first > other->first) - (one->first < other->first)
                                      : (one->end < other->end) - (one->end > other->end);
}

/* After a power loss, deleted files may be back. Offsets beyond the stream's end may get other
 * records. */
static void check_found(struct summaries *self)
{
    sort_items(self->items, self->count, sizeof(struct shelved *), compare_items);
    for (size_t i = 0; i < self->count;) {
        const struct summary *summary = &self->items[i]->summary;
        if (i != 0 && summary->first < self->items[i - 1]->summary.end) {
            delete_at(self, i);
        } else if (summary->end <= self->stream->next_offset) {
            i++;
        } else if (i + 1 != self->count) {
            delete_at(self, i + 1);
        } else if (rewrite(self, i, 1)) {
            settle(self, i);
        }
    }
    summaries_removed(self->stream, 0, 0);
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct summaries_pool *pool = ud;
    metrics_put(out, "railgun_key_tables_bytes", shelf_memory(&pool->shelf),
                "Memory of the summaries of keys.");
    metrics_put(out, "railgun_key_summaries_disk_bytes", pool->shelf.disk_bytes,
                "Size of the files with summaries of keys.");
}

static void on_end(void *ud)
{
    struct summaries_pool *pool = ud;
    struct logd *logd = pool->shelf.logd;
    STREAM_EACH (logd, stream) {
        if (stream->summaries != NULL) {
            (void) save_all(stream->summaries, SAVE_BYTES); /* the rest becomes gaps */
            release(stream->summaries, shelved_free);
        }
    }
    chore_stop(&pool->dropping);
    while (delete_dropped(pool)) {
    }
    mem_free(pool->dropped);
    shelf_close(&pool->shelf);
    logd->summaries = NULL;
}

void summaries_open(struct logd *logd)
{
    struct summaries_pool *pool = logd->summaries = OWNER_NEW(logd->owner, struct summaries_pool);
    pool->seed = entropy_u64();
    pool->units = UNITS_MAX;
    pool->disk_bytes_max = fs_total_bytes(logd->options.data_dir) / DISK_PARTS;
    pool->read_bytes =
        metrics_counter(logd->options.metrics, "railgun_key_summaries_read_bytes_total",
                        "Bytes of records that searches have read for lack of a summary.");
    pool->fills = metrics_counter(logd->options.metrics, "railgun_key_tables_built_total",
                                  "Summaries of keys that searches have made by reading records.");
    pool->refusals = metrics_counter(
        logd->options.metrics, "railgun_key_tables_dropped_total",
        "Searches whose summaries fitted neither on the disk nor into memory.keys.");
    chore_init(&pool->dropping, delete_dropped, pool);
    list_init(&pool->changed);
    list_init(&pool->unsaved);
    owner_timer(logd->owner, &pool->timer, on_tick, pool);
    owner_timer(logd->owner, &pool->erase_timer, on_erase_timer, logd);
    owner_on_end(logd->workers, on_end, pool);
    metrics_source(logd->options.metrics, put_metrics, pool);
    shelf_open(&pool->shelf, logd, on_found);
    STREAM_EACH (logd, stream) {
        if (stream->summaries != NULL) {
            check_found(stream->summaries);
        }
    }
    shelf_sync(&pool->shelf);
}

/* --- copying --- */

uint64_t summaries_end(const struct stream *stream)
{
    const struct summaries *self = stream->summaries;
    return self != NULL && self->count != 0 ? self->items[self->count - 1]->summary.end : 0;
}

void summaries_pack(const struct stream *stream, uint64_t from, struct buf *out)
{
    const struct summaries *self = stream->summaries;
    for (size_t i = self != NULL ? summaries_find(self, from) : 0; self != NULL && i < self->count;
         i++) {
        if (save(pool_of(self), self->items[i], 0) && shelved_pack(self->items[i], out)) {
            return;
        }
        buf_reset(out);
    }
}

uint64_t summaries_unpack(struct stream *stream, uint64_t from, struct span packed)
{
    struct summaries_pool *pool = stream->logd->summaries;
    struct shelved *item = shelved_unpack(&pool->shelf, packed);
    if (item == NULL) {
        return UINT64_MAX;
    }
    if (item->log_group != stream->log_group || item->summary.end <= from || !save(pool, item, 0)) {
        shelved_free(item);
        return UINT64_MAX;
    }
    struct summaries *self = begin(stream);
    MEM_GROW(self->copied, self->copied_count, self->copied_capacity, 16);
    self->copied[self->copied_count++] = item;
    return item->summary.end;
}

void summaries_end_copy(struct stream *stream)
{
    struct summaries *self = stream->summaries;
    if (self == NULL || self->copied_count == 0) {
        return;
    }
    end_draft(self);
    while (self->copied_count != 0) {
        on_found(self->copied[--self->copied_count]);
    }
    check_found(self);
}
