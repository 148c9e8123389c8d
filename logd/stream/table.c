/* table: scans streams into their indexes, keeps these up to date, and counts their memory. An
 * index changes only when an entry is applied, so a scan must always find the same. Must never hand
 * out an index that lacks a readable record, or has a removed one. */
#include "logd/stream/table.h"

#include "common/base/name.h"
#include "common/base/rand.h"
#include "common/gateways/jet_message.h"
#include "common/run/loop_chores.h"
#include "common/run/turns.h"
#include "logd/records/unpacked.h"
#include "logd/stream/body.h"
#include "logd/stream/expiry.h"
#include "logd/stream/pick.h"
#include "logd/stream/retention.h"
#include "logd/stream/shed.h"

enum {
    TURN_BYTES = 1 << 20,      /* scanned in one turn of the loop, for each queue */
    PAGE_BYTES_MIN = 16 << 10, /* a page counts at least so much */
    PENDING_MAX = 32,
    RECORD_BYTES_MIN = 64, /* a scanned record counts at least so much */
    REMOVALS_MAX = 65536,  /* from an index between two of its chores */
    DEAD_PARTS = 16,       /* dead records may always take this part of memory.keys */
    TIMERS_PER_RECORD = 4, /* the queue of so many timers takes the memory of one more record */
    SHED_MS = 50,
    FULL_MS = 3000,        /* a disk that is full for so long needs the space of dead records */
    AGAIN_MS = 1000,       /* between two checks of a table that has a problem */
    REPAIR_WAIT_MS = 5000, /* then a scan goes on without the damaged records */
};

struct share { /* the tables of one namespace */
    struct buf name;
    uint64_t tables;
    uint64_t records;
    uint64_t dead;
};

struct table {
    struct stream *stream;
    struct share *share;
    struct list of_queue;
    struct list of_dead;
    struct key_index index;
    struct chore chore;          /* removes records from the index, and tidies it */
    struct offset_set removed;   /* but still in the index. Until they are out, nothing is added */
    uint64_t removals_left;      /* so many records may still leave the index at once */
    struct offset_set displaced; /* not hidden yet */
    struct offset_set damaged;   /* could not be scanned */
    uint64_t next;               /* the records below it are scanned */
    uint64_t expiry_ms;          /* see expiry_turn */
    uint64_t counted;            /* its part of share->records */
    uint64_t dead;               /* its part of share->dead */
    uint64_t shed_ms;            /* see shed_turn */
    uint64_t new_bytes;          /* committed since the last step of the scan */
    uint64_t stalled_ms;         /* since when the scan cannot read; 0: it can */
    uint64_t stopped_at;         /* so many records did not fit; 0: it has not stopped */
    bool is_wanted;              /* a request has waited for the scan */
    bool is_hiding;
    bool delays_retention;
    bool holds_publishes;
};

struct tables {
    struct logd *logd;
    struct list queues[2]; /* tables to scan, by is_wanted */
    struct hash *shares;
    uint64_t records;
    uint64_t dead;         /* of these records */
    struct list with_dead; /* the tables that have some */
    uint64_t with_dead_count;
    struct wheel_timer shed_timer; /* gives them a turn */
    uint64_t full_since_ms;        /* of the disk; 0: it has room */
    uint64_t seeds[2];
    uint64_t *scans;
    struct key_record pending[PENDING_MAX]; /* on their way into an index */
    size_t pending_count;
    bool has_news;
};

/* --- memory --- */

static uint64_t tables_bytes(const struct tables *self)
{
    return self->records * KEY_INDEX_RECORD_BYTES;
}

static uint64_t records_max(const struct table *self)
{
    return self->stream->logd->options.keys_bytes / KEY_INDEX_RECORD_BYTES;
}

/* What so many live records of the table count. */
static uint64_t weigh(const struct table *self, uint64_t records)
{
    return records + (self->stream->spec.is_timers ? records / TIMERS_PER_RECORD : 0);
}

/* Do so many more records fit into `times` memory.keys? A namespace always gets half of an equal
 * share, even if others have taken everything. */
static bool fits(const struct table *self, uint64_t records, uint64_t times)
{
    const struct tables *all = self->stream->logd->tables;
    uint64_t most = times * records_max(self);
    return all->records + records <= most ||
           self->share->records + records <= most / 2 / hash_count(all->shares);
}

/* The same for live records, to which the dead ones give way. */
static bool fits_live(const struct table *self, uint64_t records)
{
    const struct tables *all = self->stream->logd->tables;
    uint64_t most = records_max(self);
    return fits(self, records, 2) && (all->records - all->dead + records <= most ||
                                      self->share->records - self->share->dead + records <=
                                          most / 2 / hash_count(all->shares));
}

bool table_has_room(const struct stream *stream, uint64_t records)
{
    return stream->table == NULL || fits_live(stream->table, weigh(stream->table, records));
}

bool table_has_room_for_dead(const struct stream *stream, uint64_t records)
{
    return stream->table == NULL || fits(stream->table, records, 2);
}

/* How many dead records all tables may have together. */
static uint64_t dead_max(const struct tables *self)
{
    uint64_t most = self->logd->options.keys_bytes / KEY_INDEX_RECORD_BYTES;
    return max_u64(most - min_u64(most, self->records - self->dead), most / DEAD_PARTS);
}

static bool needs_disk(const struct tables *self)
{
    return self->full_since_ms != 0 &&
           loop_now_ms(self->logd->loop) >= self->full_since_ms + FULL_MS;
}

/* How many of its dead records must go. A table keeps at least an equal share, so a busy table
 * does not take the tombstones of a quiet one. Some more go, so that this is seldom needed. */
static uint64_t dead_excess(const struct table *self)
{
    const struct tables *all = self->stream->logd->tables;
    uint64_t most = dead_max(all);
    if (all->dead <= most) {
        return 0;
    }
    most -= most / DEAD_PARTS;
    return min_u64(all->dead - most, self->dead - min_u64(self->dead, most / all->with_dead_count));
}

static void tables_on_shed_timer(struct wheel_timer *timer, void *ud)
{
    struct tables *self = ud;
    LIST_EACH (struct table, table, &self->with_dead, of_dead) {
        if (needs_disk(self) || dead_excess(table) != 0) {
            logd_mark_dirty(self->logd, table->stream);
        }
    }
    if (self->full_since_ms != 0 && !needs_disk(self)) {
        loop_timer_start(self->logd->loop, timer, AGAIN_MS);
    }
}

static void note_disk(struct tables *self)
{
    if (!journal_is_full(self->logd->journal)) {
        self->full_since_ms = 0;
    } else if (self->full_since_ms == 0) {
        self->full_since_ms = loop_now_ms(self->logd->loop);
        loop_timer_ensure(self->logd->loop, &self->shed_timer, SHED_MS);
    }
}

static void count_records(struct table *self)
{
    struct tables *all = self->stream->logd->tables;
    uint64_t dead = self->index.kept - self->index.live.records;
    uint64_t records = weigh(self, self->index.live.records) + dead;
    bool grows = records > self->counted || dead > self->dead;
    if (dead != 0 && self->dead == 0) {
        list_push_back(&all->with_dead, &self->of_dead);
        all->with_dead_count++;
    } else if (dead == 0 && self->dead != 0) {
        list_remove(&self->of_dead);
        all->with_dead_count--;
    }
    all->records += records - self->counted;
    self->share->records += records - self->counted;
    self->counted = records;
    all->dead += dead - self->dead;
    self->share->dead += dead - self->dead;
    self->dead = dead;
    if (grows && all->dead > dead_max(all)) {
        loop_timer_ensure(all->logd->loop, &all->shed_timer, SHED_MS);
    }
}

static void forget_index(struct table *self)
{
    self->stream->logd->listeners->readers_wake_watchers(self->stream, self->next);
    key_index_release(&self->index);
    self->stream->logd->listeners->timers_forget(self->stream);
    offset_set_release(&self->removed);
    offset_set_release(&self->damaged);
    chore_stop(&self->chore);
    list_remove(&self->of_queue);
    count_records(self);
}

static void stop(struct table *self)
{
    self->stopped_at = self->index.kept + 1;
    forget_index(self);
}

uint64_t tables_count_full(const struct tables *self, uint64_t *ret_log_group)
{
    uint64_t count = 0;
    STREAM_EACH (self->logd, stream) {
        /* a batch is refused as a whole, so a little room is always left */
        const struct table *table = stream->table;
        if (table != NULL &&
            (table->stopped_at != 0 || !fits_live(table, table->index.live.records / 50 + 1))) {
            *ret_log_group = stream->log_group;
            count++;
        }
    }
    return count;
}

static void put_metrics(void *ud, const struct metrics_out *out)
{
    uint64_t log_group;
    metrics_put(out, "railgun_tables_bytes", tables_bytes(ud),
                "The part of memory.keys that tables take.");
    metrics_put(out, "railgun_tables_full", tables_count_full(ud, &log_group),
                "Tables that can hardly grow, for lack of memory.keys.");
}

static void tables_on_end(void *ud)
{
    struct tables *self = ud;
    hash_destroy(&self->shares);
}

struct tables *tables_new(struct logd *logd)
{
    struct tables *self = OWNER_NEW(logd->owner, struct tables);
    self->logd = logd;
    self->shares = hash_new();
    list_init(&self->queues[0]);
    list_init(&self->queues[1]);
    list_init(&self->with_dead);
    owner_timer(logd->owner, &self->shed_timer, tables_on_shed_timer, self);
    entropy_fill(self->seeds, sizeof(self->seeds));
    self->scans = metrics_counter(logd->options.metrics, "railgun_table_scans_total",
                                  "Scans of a table for its keys.");
    metrics_source(logd->options.metrics, put_metrics, self);
    owner_on_end(logd->owner, tables_on_end, self);
    return self;
}

/* --- beginning and ending --- */

static chore_step_fn table_chore;

static void table_begin(struct stream *stream)
{
    struct tables *all = stream->logd->tables;
    struct span name = name_path_namespace(stream_path(stream));
    struct share *share = hash_get(all->shares, name);
    if (share == NULL) {
        share = MEM_NEW(struct share);
        buf_append(&share->name, name);
        (void) hash_put(all->shares, buf_span(&share->name), share); /* it is new */
    }
    share->tables++;
    ++*all->scans;
    stream->table = MEM_NEW(struct table);
    *stream->table = (struct table){.stream = stream, .share = share, .next = stream->first_offset};
    stream->table->removals_left = REMOVALS_MAX;
    chore_init(&stream->table->chore, table_chore, stream->table);
    list_init(&stream->table->of_queue);
    list_init(&stream->table->of_dead);
}

void table_drop(struct stream *stream)
{
    struct table *self = stream->table;
    if (self == NULL) {
        return;
    }
    struct tables *all = stream->logd->tables;
    forget_index(self);
    offset_set_release(&self->displaced);
    if (--self->share->tables == 0) {
        (void) hash_remove(all->shares, buf_span(&self->share->name)); /* it is there */
        buf_release(&self->share->name);
        mem_free(self->share);
    }
    all->has_news = true;
    MEM_FREE(stream->table);
}

bool table_find_damage(const struct stream *stream, uint64_t from, struct range *ret_range)
{
    const struct offset_set *hidden = removal_hidden(stream);
    from = max_u64(from, stream->first_offset);
    while (stream->table != NULL &&
           offset_set_find_from(&stream->table->damaged, from, ret_range)) {
        from = ret_range->first = offset_set_skip(hidden, ret_range->first);
        if (from <= ret_range->last) {
            return true;
        }
    }
    return false;
}

/* Would a new scan get further than the last one? */
static bool needs_new_scan(const struct table *self)
{
    const struct stream *stream = self->stream;
    struct range range;
    for (uint64_t last = 0; table_find_damage(stream, last + 1, &range);) {
        if (!stream_is_corrupt(stream, range.first, &last)) {
            return true;
        }
    }
    return self->stopped_at != 0 && fits(self,
                                         weigh(self, min_u64(removal_kept(stream, 0, UINT64_MAX),
                                                             self->stopped_at * 5 / 4 + 1)),
                                         2);
}

/* Begin or end the table as the stream needs it. */
static struct table *table_of(struct stream *stream)
{
    bool is_needed = stream->spec.table && stream_is_open(stream) && !stream_is_gone(stream) &&
                     !stream->is_restoring;
    if (stream->table != NULL && (!is_needed || needs_new_scan(stream->table))) {
        table_drop(stream);
    }
    if (stream->table == NULL && is_needed) {
        table_begin(stream);
    }
    return stream->table;
}

/* --- records --- */

struct key_hash table_hash(const struct stream *stream, struct span key)
{
    return key_hash(stream->logd->tables->seeds, key);
}

bool table_next_record(const struct stream *stream, struct span *rest,
                       struct key_record *ret_record, struct batch_record *ret_fields)
{
    struct span own = *rest;
    if (batch_next(rest, ret_fields) != 1) {
        return false;
    }
    own.size -= rest->size;
    *ret_record = (struct key_record){
        .hash = table_hash(stream, ret_fields->key),
        .size = (uint32_t) batch_measure(own).size,
        .stored_kib = (uint16_t) min_u64(own.size >> 10, UINT16_MAX),
        .has_key = ret_fields->key.size != 0,
        .is_tombstone =
            ret_fields->is_null || (jet_deletes_object(ret_fields) && !stream->spec.is_timers),
        .replaces = ret_fields->replaces};
    return true;
}

static void put_pending(struct table *self)
{
    struct tables *all = self->stream->logd->tables;
    key_index_prefetch(&self->index, all->pending, all->pending_count);
    for (size_t i = 0; i < all->pending_count && self->stopped_at == 0; i++) {
        if (!key_index_put(&self->index, &all->pending[i], removal_per_key(self->stream),
                           &self->displaced)) {
            stop(self);
        }
    }
    all->pending_count = 0;
    if (key_index_is_untidy(&self->index)) {
        chore_start(loop_chores(all->logd->loop), &self->chore);
    }
    count_records(self);
}

/* Call put_pending after the last batch. */
static void put_batch(struct table *self, struct span batch, uint64_t offset, uint64_t ts_us)
{
    struct stream *stream = self->stream;
    struct tables *all = stream->logd->tables;
    struct batch_record fields;
    while (table_next_record(stream, &batch, &all->pending[all->pending_count], &fields)) {
        struct key_record *record = &all->pending[all->pending_count++];
        record->offset = offset++;
        record->expires_ms = expiry_of(stream, &fields, ts_us);
        if (stream->spec.is_timers && self->stopped_at == 0) {
            record->is_schedule =
                stream->logd->listeners->timers_add(stream, &fields, record->offset);
        }
        if (!list_is_empty(&stream->watchers)) {
            stream->logd->listeners->readers_wake_key(stream, fields.key, record->offset);
        }
        if (all->pending_count == PENDING_MAX) {
            put_pending(self);
        }
    }
}

static uint64_t scan_cost(struct span batch, uint64_t records)
{
    return max_u64(batch.size, records * RECORD_BYTES_MIN);
}

void table_add(struct stream *stream, const struct stored *stored)
{
    struct table *self = stream->table;
    if (self != NULL && (self->next != stored->base || self->removed.total != 0)) {
        self->new_bytes += scan_cost(stored->batch.bytes, stored->count);
        stream->logd->listeners->readers_wake_watchers(stream, self->next);
    } else if (self != NULL) {
        if (stream->removal.forgetting_below > stored->base) { /* it concerns every key */
            stream->logd->listeners->readers_wake_watchers(stream, self->next);
        }
        if (unpacked_get(stream->logd->unpacked, stream->log_group, &stored) != 0) {
            offset_set_add(&self->damaged, stored->base, stored->base + stored->count - 1);
        }
        put_batch(self, stored->batch.bytes, stored->base, stored->ts_us);
        put_pending(self);
        self->next += stored->count;
        if (self->stopped_at == 0 && self->share->records > 3 * records_max(self)) {
            stop(self); /* nothing else limits the outputs of transactions */
        }
    }
}

void table_remove(struct stream *stream, uint64_t first, uint64_t last)
{
    struct table *self = stream->table;
    if (self != NULL && !self->is_hiding) {
        first = key_index_remove_some(&self->index, first, last, &self->removals_left);
        offset_set_add(&self->removed, first, last);
        chore_start(loop_chores(stream->logd->loop), &self->chore);
        count_records(self);
    }
}

uint64_t table_deletions_end(const struct stream *stream, struct span offsets)
{
    LOCAL_OFFSET_SET(set);
    const struct key_index *index = table_peek(stream);
    uint64_t end = 0;
    if (index == NULL || index->deleted_keys == 0 || offset_set_read(&set, offsets) != 0) {
        return 0;
    }
    for (struct range run = {0}; offset_set_find_from(&set, run.last + 1, &run);) {
        end = max_u64(end, key_index_deletions_end(index, run.first, run.last));
    }
    return end;
}

bool table_has_displaced(const struct stream *stream, uint64_t from)
{
    struct range run;
    return stream->table != NULL && offset_set_find_from(&stream->table->displaced, from, &run);
}

void table_hide_displaced(struct stream *stream)
{
    struct table *self = stream->table;
    self->is_hiding = true;
    for (struct range run = {0}; offset_set_find_from(&self->displaced, run.last + 1, &run);) {
        removal_hide(stream, run.first, run.last);
    }
    self->is_hiding = false;
    offset_set_release(&self->displaced);
}

/* --- scanning --- */

static bool can_scan(const struct table *self)
{
    return self->stopped_at == 0 && self->removed.total == 0 &&
           self->next < self->stream->next_offset;
}

/* Is the index behind the stream? */
static bool is_scanning(const struct table *self)
{
    return self->removed.total != 0 || can_scan(self);
}

static void wake_waiting(struct stream *stream)
{
    stream->logd->tables->has_news = true;
    stream->has_fresh = true;
    logd_mark_dirty(stream->logd, stream);
}

/* Returns the cost in bytes, or 0 if nothing can be read now. */
static uint64_t scan_page(struct table *self)
{
    struct stream *stream = self->stream;
    struct stream_page page;
    uint64_t now_ms = loop_now_ms(stream->logd->loop);
    uint64_t bytes = PAGE_BYTES_MIN;
    uint64_t last = stream->first_offset - 1;
    /* The stream may have become a table while a transaction was open. */
    int error = self->next <= last ? ERR_REMOVED
                : stream->txns.hidden_from != 0
                    ? ERR_OVERLOADED
                    : stream_scan(stream, self->next, TURN_BYTES / RECORD_BYTES_MIN, TURN_BYTES,
                                  &page, &last);
    bool is_late = self->stalled_ms != 0 && now_ms - self->stalled_ms >= REPAIR_WAIT_MS;
    if (error == 0) {
        for (struct page_walk walk = page_walk_begin(&page); page_walk_next(&walk);) {
            put_batch(self, walk.bytes, walk.offset, walk.ts_us);
        }
        put_pending(self);
        last = self->next + page.count - 1;
        bytes = max_u64(bytes, scan_cost(page.batch.bytes, page.count));
        stream_page_release(&page);
    } else if (error == ERR_CORRUPT ||
               (error == ERR_AGAIN && is_late && stream_is_corrupt(stream, self->next, &last))) {
        last = min_u64(last, stream->next_offset - 1);
        stream_note_corrupt(stream, self->next, last, "a batch is malformed");
        offset_set_add(&self->damaged, self->next, last);
    } else if (error != ERR_REMOVED) {
        self->stalled_ms = self->stalled_ms != 0 ? self->stalled_ms : now_ms;
        logd_flush_at(stream->logd, stream, now_ms + AGAIN_MS);
        return 0;
    }
    self->stalled_ms = self->damaged.total != 0 ? self->stalled_ms : 0; /* wait only once */
    self->next = last + 1;
    if (self->stopped_at == 0 && !fits(self, 0, 2)) {
        stop(self);
    }
    return bytes;
}

static void queue_scan(struct table *self)
{
    struct logd *logd = self->stream->logd;
    if (can_scan(self) && !list_is_linked(&self->of_queue)) {
        list_push_back(&logd->tables->queues[self->is_wanted], &self->of_queue);
        loop_wake(logd->loop);
    }
}

/* Scan more than was published meanwhile, so that a busy stream cannot run away. Returns the
 * cost. */
static uint64_t scan_step(struct table *self)
{
    struct stream *stream = self->stream;
    uint64_t most = TURN_BYTES + 2 * min_u64(self->new_bytes, UINT64_C(8) * TURN_BYTES);
    uint64_t bytes = PAGE_BYTES_MIN;
    uint64_t cost = 1;
    self->new_bytes = 0;
    list_remove(&self->of_queue);
    while (can_scan(self) && bytes < most && (cost = scan_page(self)) != 0) {
        bytes += cost;
    }
    table_hide_displaced(stream);
    if (!is_scanning(self)) {
        wake_waiting(stream);
    } else if (cost != 0) {
        queue_scan(self);
    }
    return bytes;
}

static bool table_chore(void *ud)
{
    struct table *self = ud;
    struct range run;
    TURN_JOB("tidying an index of keys", .stream = self->stream->log_group);
    if (!offset_set_find_from(&self->removed, 0, &run)) {
        self->removals_left = REMOVALS_MAX;
        key_index_tidy(&self->index);
        return key_index_is_untidy(&self->index);
    }
    uint64_t budget = CHORE_ITEMS;
    uint64_t rest;
    do {
        rest = key_index_remove_some(&self->index, run.first, run.last, &budget);
    } while (budget != 0 && offset_set_find_from(&self->removed, rest, &run));
    offset_set_drop_below(&self->removed, rest);
    count_records(self);
    if (self->removed.total == 0) {
        wake_waiting(self->stream); /* its turn begins the scan of what was published meanwhile */
    }
    return true;
}

bool tables_turn(struct tables *self)
{
    TURN_JOB("building indexes of keys");
    note_disk(self);
    for (struct list *queue = self->queues; queue < self->queues + 2; queue++) {
        for (uint64_t bytes = 0; bytes < TURN_BYTES && !list_is_empty(queue);) {
            bytes += scan_step(LIST_ENTRY(queue->next, struct table, of_queue));
        }
        if (!list_is_empty(queue)) {
            loop_wake(self->logd->loop);
        }
    }
    bool had_news = self->has_news;
    self->has_news = false;
    return had_news;
}

const struct key_index *table_peek(const struct stream *stream)
{
    const struct table *self = stream->table;
    return self != NULL && self->stopped_at == 0 && !is_scanning(self) ? &self->index : NULL;
}

int table_get(struct stream *stream, const struct key_index **ret_index)
{
    struct table *self = table_of(stream);
    if (self != NULL && !self->is_wanted) {
        self->is_wanted = true;
        list_remove(&self->of_queue);
        queue_scan(self);
    }
    *ret_index = table_peek(stream);
    return self == NULL || is_scanning(self) ? ERR_OVERLOADED : *ret_index == NULL ? ERR_QUOTA : 0;
}

bool table_is_scanning(struct stream *stream)
{
    const struct key_index *index;
    return stream->spec.table && table_get(stream, &index) == ERR_OVERLOADED &&
           stream->table != NULL;
}

bool table_lacks_records(struct stream *stream)
{
    return table_is_scanning(stream) && stream->table->next < stream->next_offset;
}

bool table_is_too_large(struct stream *stream)
{
    const struct key_index *index;
    return stream->spec.table && table_get(stream, &index) == ERR_QUOTA;
}

/* --- the order of changes --- */

int table_prepare_removal(struct stream *stream, bool is_by_key)
{
    struct range damaged;
    if (table_is_scanning(stream)) {
        return ERR_AGAIN;
    }
    struct table *self = stream->table;
    if (self == NULL) {
        return 0;
    }
    if (is_by_key && table_find_damage(stream, 0, &damaged)) {
        return ERR_CORRUPT;
    }
    if (!list_is_empty(&stream->publishes) || stream->wanted_index != 0) {
        self->holds_publishes = true;
        return ERR_AGAIN;
    }
    table_hide_displaced(stream);
    return 0;
}

bool table_prepare_config(struct stream *stream)
{
    struct stream_spec_view wanted =
        stream_spec_view(entry_config_view(buf_span(&stream->wanted)).spec);
    if (!stream->spec.table || stream_is_ending(stream) ||
        (wanted.table && wanted.per_key == stream->spec.per_key)) {
        return true;
    }
    return table_prepare_removal(stream, false) == 0 && removal_log_due(stream) == 0;
}

bool table_delays_retention(struct stream *stream)
{
    if (table_has_displaced(stream, 0)) {
        stream->table->delays_retention = true;
        return true;
    }
    return stream->spec.table && table_peek(stream) == NULL;
}

bool table_holds_publishes(const struct stream *stream)
{
    return stream->table != NULL && stream->table->holds_publishes;
}

void table_turn(struct stream *stream)
{
    struct logd *logd = stream->logd;
    struct table *self = table_of(stream);
    struct range damaged;
    if (self == NULL) {
        return;
    }
    bool was_idle = list_is_empty(&stream->publishes);
    table_hide_displaced(stream);
    if (self->delays_retention) {
        self->delays_retention = false;
        retention_look(stream);
    }
    queue_scan(self);
    if (self->stopped_at != 0 || table_find_damage(stream, 0, &damaged)) {
        logd_flush_at(logd, stream, loop_now_ms(logd->loop) + AGAIN_MS);
    } else if (!is_scanning(self)) {
        if (self->dead != 0) {
            shed_turn(stream, dead_excess(self), needs_disk(logd->tables), &self->shed_ms);
        }
        expiry_turn(stream, &self->index, &self->expiry_ms);
    }
    if (self->holds_publishes && was_idle) { /* each removal has had its chance */
        self->holds_publishes = false;
        logd->tables->has_news = true;
    }
}
