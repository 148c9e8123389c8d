/* last_keys: scans a stream into its key table, a little in each turn, and drops the least recently
 * used tables when memory is short. Must never hand out a table that lacks a readable record. */
#include "logd/keys/last_keys.h"

#include "logd/stream/body.h"
#include "logd/stream/read_rate.h"
#include "logd/stream/pick.h"
#include "logd/stream/table.h"

enum {
    TURN_BYTES = 1 << 20, /* scanned in one turn of the loop */
    WANTED_MS = 10000,    /* so long after a read, an incomplete table keeps its memory */
    REFUSE_MS = 10000,    /* between two scans for keys that did not fit */
};

struct last_keys {
    struct list of_pool; /* while it has a table */
    struct stream *stream;
    struct uuid stream_id;   /* after a repair, offsets are used again */
    struct key_table *table; /* NULL: the keys did not fit */
    struct ranges *damaged;  /* offsets that could not be scanned */
    uint64_t next;           /* the records below it are scanned */
    uint64_t first;          /* the stream's first offset when the keys did not fit */
    uint64_t bytes;          /* its part of the pool's */
    uint64_t number;         /* counts the tables of the pool */
    uint64_t used_ms;
    bool was_complete;
};

struct last_keys_pool {
    struct list tables; /* the least recently used one is first */
    uint64_t bytes;
    uint64_t *scans;
    uint64_t *dropped;
};

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct last_keys_pool *self = ud;
    metrics_put(out, "railgun_key_tables_bytes", self->bytes,
                "Memory of the tables with the last record of each key.");
}

struct last_keys_pool *last_keys_pool_new(struct logd *logd)
{
    struct last_keys_pool *self = OWNER_NEW(logd->owner, struct last_keys_pool);
    list_init(&self->tables);
    self->scans = metrics_counter(logd->options.metrics, "railgun_key_tables_built_total",
                                  "Scans of a stream for the last record of each key.");
    self->dropped = metrics_counter(logd->options.metrics, "railgun_key_tables_dropped_total",
                                    "Such tables that were dropped for lack of memory.keys.");
    metrics_source(logd->options.metrics, put_metrics, self);
    return self;
}

static void free_table(struct last_keys *self)
{
    self->stream->logd->last_keys->bytes -= self->bytes;
    self->bytes = 0;
    key_table_destroy(&self->table);
    list_remove(&self->of_pool);
}

void last_keys_drop(struct stream *stream)
{
    if (stream->last_keys != NULL) {
        free_table(stream->last_keys);
        ranges_destroy(&stream->last_keys->damaged);
        MEM_FREE(stream->last_keys);
    }
}

/* Choose the table that must go, so that `self` can grow. Of two incomplete tables the older one
 * stays: otherwise each would drop the other for ever. */
static struct last_keys *choose_victim(struct last_keys *self)
{
    struct logd *logd = self->stream->logd;
    LIST_EACH (struct last_keys, other, &logd->last_keys->tables, of_pool) {
        bool is_wanted = loop_now_ms(logd->loop) - other->used_ms < WANTED_MS;
        if (other->was_complete || !is_wanted || other->number > self->number) {
            return other;
        }
    }
    return self;
}

static void refuse(struct last_keys *self)
{
    free_table(self);
    self->first = self->stream->first_offset;
    self->used_ms = loop_now_ms(self->stream->logd->loop);
}

/* Count the table's memory, and make room for it. Returns false if the table itself has gone. */
static bool make_room(struct last_keys *self)
{
    struct logd *logd = self->stream->logd;
    struct last_keys_pool *pool = logd->last_keys;
    pool->bytes += key_table_bytes(self->table) - self->bytes;
    self->bytes = key_table_bytes(self->table);
    /* Streams with the setting `table` come first, but must leave a quarter. */
    uint64_t most = logd->options.keys_bytes;
    most -= min_u64(tables_bytes(logd->tables), most / 4 * 3);
    if (self->bytes > most) {
        ++*pool->dropped;
        refuse(self);
        return false;
    }
    while (pool->bytes > most) {
        struct last_keys *victim = choose_victim(self);
        bool is_self = victim == self;
        ++*pool->dropped;
        last_keys_drop(victim->stream);
        if (is_self) {
            return false;
        }
    }
    return true;
}

/* Returns false if the table has gone. */
static bool put_page(struct last_keys *self, const struct stream_page *page)
{
    for (struct page_walk walk = page_walk_begin(page); page_walk_next(&walk);) {
        if (walk.key.size != 0 &&
            !key_table_put(self->table, walk.key, walk.offset, self->stream->first_offset)) {
            refuse(self);
            return false;
        }
    }
    self->next += page->count;
    return make_room(self);
}

void last_keys_turn(struct stream *stream)
{
    struct last_keys *self = stream->last_keys;
    if (self == NULL || self->table == NULL) {
        return;
    }
    self->next = max_u64(self->next, stream->first_offset);
    uint64_t end = stream_stable_offset(stream);
    for (uint64_t bytes = 0; self->next < end;) {
        struct stream_page page;
        uint64_t last = 0;
        /* New records are all taken at once, so that a busy stream cannot run away. */
        if (bytes >= TURN_BYTES && tail_find(&stream->tail, self->next) == NULL) {
            stream->has_fresh = true;
            logd_mark_dirty(stream->logd, stream);
            return;
        }
        int error =
            read_rate_scan(stream, self->next, (uint32_t) min_u64(end - self->next, UINT32_MAX),
                           TURN_BYTES, &page, &last);
        if (error == ERR_REMOVED) {
            self->next = last + 1;
            continue;
        }
        if (error == ERR_CORRUPT) {
            last = min_u64(last, end - 1);
            ranges_set(self->damaged, self->next, last, 0);
            self->next = last + 1;
            bytes += TURN_BYTES;
            continue;
        }
        if (error != 0) {
            return; /* after ERR_AGAIN the stream is woken; else the next read tries again */
        }
        bytes += page.batch.bytes.size;
        bool is_kept = put_page(self, &page);
        stream_page_release(&page);
        if (!is_kept) {
            return;
        }
    }
    self->was_complete = true;
}

/* Forget damaged records that were removed. Scan again from the first that was repaired. */
static void check_damage(struct last_keys *self)
{
    struct range range;
    uint64_t last = 0;
    if (ranges_count(self->damaged) != 0) {
        (void) ranges_clear_range(self->damaged, 0, self->stream->first_offset - 1);
    }
    for (uint64_t at = 0; ranges_find_from(self->damaged, at, &range); at = last + 1) {
        at = max_u64(at, range.first);
        if (!stream_is_corrupt(self->stream, at, &last)) {
            (void) ranges_clear_range(self->damaged, at, UINT64_MAX);
            self->next = at;
            return;
        }
        last = min_u64(last, range.last);
    }
}

/* Only removed records can make the keys fit. Retention removes a few all the time. */
static bool may_fit_now(const struct last_keys *self, uint64_t now_ms)
{
    uint64_t removed = self->stream->first_offset - self->first;
    return removed > (self->next - self->first) / 2 ||
           (removed != 0 && now_ms - self->used_ms >= REFUSE_MS);
}

/* Was the key's newest record removed? An older one may be left. */
static bool is_outdated(const struct last_keys *self, struct span key)
{
    return self->table != NULL && self->was_complete &&
           self->next >= stream_stable_offset(self->stream) &&
           offset_set_has(removal_hidden(self->stream), key_table_get(self->table, key));
}

int last_keys_get(struct stream *stream, struct span key, const struct key_table **ret_table)
{
    struct last_keys_pool *pool = stream->logd->last_keys;
    if (stream->last_keys != NULL && stream->last_keys->was_complete) {
        last_keys_turn(stream);
    }
    struct last_keys *self = stream->last_keys;
    uint64_t now_ms = loop_now_ms(stream->logd->loop);
    if (self == NULL || !uuid_equal(&self->stream_id, stream_id(stream)) ||
        is_outdated(self, key) || (self->table == NULL && may_fit_now(self, now_ms))) {
        last_keys_drop(stream);
        self = stream->last_keys = MEM_NEW(struct last_keys);
        *self = (struct last_keys){.stream = stream,
                                   .stream_id = *stream_id(stream),
                                   .table = key_table_new(),
                                   .damaged = ranges_new(),
                                   .number = ++*pool->scans};
        list_init(&self->of_pool);
    }
    if (self->table != NULL) {
        self->used_ms = now_ms;
        list_move_back(&pool->tables, &self->of_pool);
        check_damage(self);
    }
    if (!stream->has_fresh || self->was_complete) { /* otherwise its turn comes anyway */
        last_keys_turn(stream);
    }
    self = stream->last_keys;
    *ret_table = self != NULL ? self->table : NULL;
    if (self != NULL && self->table == NULL) {
        return ERR_QUOTA;
    }
    return self != NULL && self->next >= stream_stable_offset(stream) && !is_outdated(self, key)
               ? 0
               : ERR_OVERLOADED;
}

bool last_keys_find_damage(const struct stream *stream, uint64_t from, struct range *ret_range)
{
    bool has = ranges_find_from(stream->last_keys->damaged, from, ret_range);
    ret_range->first = has ? max_u64(from, ret_range->first) : 0;
    return has;
}
