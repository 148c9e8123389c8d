/* txn_table: see the header. Asks logd without a session, because the work outlives its client.
 * Must never end a stream before the decision is stored, nor drop a stream that has not ended. */
#include "frontd/kafka/txn/txn_table.h"

#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/run/log.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/fields.h"

#include "frontd/catalog/kinds.h"
#include "frontd/kafka/core/records.h"
#include "frontd/stream/ends.h"
#include "frontd/stream/to_logd.h"

enum {
    TICK_MS = 1000,
    OTHERS_MS = 2000, /* other gateways leave a row to its last user for once or twice as long */
    PAGE_BYTES = 256 << 10,
    JOBS_MAX = 1024, /* of a table; with more, its due rows wait */
    TRIES_MAX = 8,
    SETTLE_OFFSETS = 2000, /* the settled offset is stored when it has risen so much */
    PURGE_MS = 600000,
};

struct txn_tables {
    struct frontd *frontd;
    struct hash *by_id; /* struct table */
    uint64_t streams_serial;
    struct wheel_timer timer;
    uint64_t *commits;
    uint64_t *aborts;
    uint64_t *timeouts;
    struct log_limit log;
};

struct table {
    struct txn_tables *tables; /* NULL once the table is deleted, or the gateway stops */
    struct frontd *frontd;
    struct uuid id;
    size_t users; /* `tables`, the watch and the jobs */
    struct hash *unfinished;
    uint64_t watched;  /* the next offset to read; 0: the first one */
    uint64_t settled;  /* as it is stored; 0: that was not read yet */
    uint64_t purge_ms; /* when to look for expired rows */
    struct end_waiter waiter;
    bool is_watching; /* it reads, or waits for a change */
    bool has_caught_up;
};

/* A row that is open, or has streams. */
struct unfinished {
    struct buf id;
    uint64_t offset; /* the table had the row when this was its last offset */
    uint64_t stored_at;
    uint64_t number;
    uint64_t due_ms;
    uint64_t timeout_ms;
    /* This number has ended in all streams. A busy producer's next transaction drops them from the
     * row, which saves a write. */
    uint64_t ended;
    bool is_open;
};

struct txn_job {
    struct table *table;
    struct kafka_call *call; /* NULL: it has ended, or the job is for a due row */
    uint64_t due_number;     /* of the transaction that is due; 0: the job is for a call */
    struct buf id;
    struct buf bytes; /* of the row */
    struct kafka_txn_view row;
    uint64_t offset;
    size_t ends; /* without an answer */
    int failure; /* of one of them */
    int verdict;
    int tries;
    bool was_open;
    bool is_written;
};

/* --- tables --- */

static void unfinished_remove(struct table *self, struct unfinished *entry)
{
    (void) hash_remove(self->unfinished, buf_span(&entry->id)); /* returns `entry` */
    buf_release(&entry->id);
    mem_free(entry);
}

static void table_wake(struct end_waiter *waiter, bool has_moved)
{
    (void) has_moved;
    ((struct table *) waiter->ud)->is_watching = false;
}

static struct table *table_of(struct txn_tables *tables, const struct catalog_stream *stream)
{
    struct table *self = hash_get(tables->by_id, uuid_span(&stream->id));
    if (self == NULL) {
        self = MEM_NEW(struct table);
        *self = (struct table){tables, tables->frontd, stream->id, 1, .unfinished = hash_new()};
        self->waiter = (struct end_waiter){.wake = table_wake, .ud = self};
        list_init(&self->waiter.link);
        (void) hash_put(tables->by_id, uuid_span(&self->id), self); /* the key is new */
    }
    return self;
}

static void table_release(struct table *self)
{
    if (--self->users != 0) {
        return;
    }
    HASH_EACH (struct unfinished, each, self->unfinished) {
        unfinished_remove(self, each);
    }
    hash_destroy(&self->unfinished);
    mem_free(self);
}

static void table_close(struct table *self)
{
    (void) hash_remove(self->tables->by_id, uuid_span(&self->id)); /* returns `self` */
    self->tables = NULL;
    list_remove(&self->waiter.link);
    table_release(self);
}

static const struct catalog_stream *table_stream(const struct table *self)
{
    return self->tables != NULL
               ? catalog_find_stream_id(self->frontd->catalog, uuid_span(&self->id))
               : NULL;
}

/* A timeout counts from the first sight of its transaction, so that the clocks of the nodes may
 * differ. Only a gateway that has just started must trust the row's time. */
static void table_note(struct table *self, struct span id, const struct kafka_txn_view *row,
                       uint64_t stored_at, uint64_t offset, uint64_t delay_ms)
{
    struct unfinished *entry = hash_get(self->unfinished, id);
    bool is_open = row->state == KAFKA_TXN(OPEN);
    if (entry == NULL) {
        entry = MEM_NEW(struct unfinished);
        buf_append(&entry->id, id);
        (void) hash_put(self->unfinished, buf_span(&entry->id), entry); /* the key is new */
    }
    if (offset < entry->offset) {
        return;
    }
    entry->offset = offset;
    entry->stored_at = stored_at;
    if (kafka_txn_is_finished(row)) {
        unfinished_remove(self, entry);
    } else if (entry->number != row->number || entry->is_open != is_open) {
        uint64_t real_ms = self->has_caught_up ? 0 : clock_real_us() / 1000;
        uint64_t used_ms = min_u64(real_ms - min_u64(real_ms, row->began_ms), row->timeout_ms);
        entry->due_ms = loop_now_ms(self->frontd->loop) + delay_ms +
                        (is_open ? row->timeout_ms - used_ms : TICK_MS);
        entry->timeout_ms = row->timeout_ms;
        entry->number = row->number;
        entry->is_open = is_open;
    }
}

bool txn_tables_has_ended(const struct txn_tables *self, struct span key,
                          const struct kafka_txn_view *row)
{
    const struct table *table = hash_get(self->by_id, row->table_id);
    const struct unfinished *entry = table != NULL ? hash_get(table->unfinished, key) : NULL;
    return entry != NULL && entry->ended == row->number;
}

bool txn_row_has_expired(const struct frontd *frontd, const struct kafka_txn_view *row)
{
    return kafka_txn_is_finished(row) && row->changed_ms != 0 &&
           row->changed_ms + frontd->settings->kafka_transactional_id_ms <= clock_real_us() / 1000;
}

static uint64_t table_settled(const struct table *self)
{
    uint64_t offset = self->watched;
    HASH_EACH (const struct unfinished, each, self->unfinished) {
        offset = min_u64(offset, each->stored_at);
    }
    return offset;
}

uint64_t txn_tables_settled(const struct txn_tables *self, const struct catalog_stream *table)
{
    const struct table *known = hash_get(self->by_id, uuid_span(&table->id));
    return known != NULL ? table_settled(known) : 0;
}

static bool is_on_disk(const struct table *self)
{
    const struct stream_spec_view spec = stream_spec_view(table_stream(self)->spec);
    return !spec.table &&
           spec.per_key == 1; /* else it may be a user's stream from before level 4 */
}

static struct request *request_for(const struct table *table, request_done_fn *done, void *ud)
{
    struct request *request = frontd_request_new(table->frontd, done);
    request->ud = ud;
    return request;
}

static int error_of(const struct table *table, enum bus_outcome outcome,
                    const struct bus_message *reply)
{
    return table_stream(table) == NULL ? ERR_STREAM_DELETED
           : outcome == BUS_OK         ? reply->status
                                       : ERR_NO_QUORUM;
}

static void put_read(struct buf *out, const struct catalog_stream *table, struct span key,
                     uint64_t offset, bool last_per_key)
{
    VIEW_WRITE(out, read, .stream = table->name, .stream_id = uuid_span(&table->id), .key = key,
               .last_per_key = last_per_key, .takes_skips = true, .max_bytes = PAGE_BYTES);
    gateway_put_start(out, READ__START,
                      offset != 0 ? RAILGUN__START__AT__AT_OFFSET : RAILGUN__START__AT__AT_FIRST,
                      offset);
}

void txn_table_put_read(struct buf *out, const struct catalog_stream *table, struct span key,
                        uint64_t offset)
{
    put_read(out, table, key, offset, true);
}

/* Returns false if there is no memory. Then `done` is not called. */
static bool table_publish(struct table *self, struct record_view *record,
                          const struct publish_view *publish, request_done_fn *done, void *ud)
{
    LOCAL_BUF(batch);
    VIEW_WRITE(&batch, record_batch, .records_view = record);
    struct payload *copy = payload_copy(buf_span(&batch));
    if (copy == NULL) {
        return false;
    }
    struct slice body = {copy, payload_span(copy)};
    to_logd_publish(self->frontd->logd, request_for(self, done, ud), table_stream(self), publish,
                    &body);
    slice_release(&body);
    return true;
}

/* --- one change of a row --- */

static request_done_fn job_on_row, job_on_written, job_on_ended;

static void job_end(struct txn_job *self, int failure)
{
    struct txn_tables *tables = self->table->tables;
    uint64_t suppressed = 0;
    if (failure != 0 && tables != NULL &&
        log_limit_pass(&tables->log, loop_now_ms(tables->frontd->loop), 1, &suppressed)) {
        log_warn("a step of a Kafka transaction has failed",
                 "in=%s error=\"%s\" suppressed=%" PRIu64 " action=\"it is repeated\"",
                 self->failure != 0 ? "partition" : KAFKA_TXN_TABLE, err_text(failure), suppressed);
    }
    if (self->call != NULL) {
        struct txn_change *change = self->call->state;
        change->error = failure != 0 ? KAFKA_COORDINATOR_NOT_AVAILABLE : self->verdict;
        change->row = self->row;
        self->call->on_end = NULL;
        kafka_then(self->call, change->next);
    }
    table_release(self->table);
    buf_release(&self->id);
    buf_release(&self->bytes);
    mem_free(self);
}

static void job_read(struct txn_job *self)
{
    const struct catalog_stream *stream = table_stream(self->table);
    LOCAL_BUF(read);
    txn_table_put_read(&read, stream, buf_span(&self->id), 0);
    to_logd_ask(self->table->frontd->logd, request_for(self->table, job_on_row, self),
                RAILGUN__BUS_TYPE__BUS_LOG_READ, stream, buf_span(&read), 0);
}

static void job_set_row(struct txn_job *self, struct span bytes)
{
    buf_set(&self->bytes, bytes);
    self->row = kafka_txn_view(buf_span(&self->bytes));
}

static void job_write(struct txn_job *self)
{
    struct record_view record = {.key = buf_span(&self->id)};
    LOCAL_BUF(expect);
    if (is_on_disk(self->table)) {
        LOCAL_BUF(stamped);
        self->row.changed_ms = clock_real_us() / 1000;
        job_set_row(self, kafka_txn_view_write(&stamped, &self->row));
    } else if (kafka_txn_is_finished(&self->row)) {
        record.ttl_ms = self->table->frontd->settings->kafka_transactional_id_ms;
    } else {
        record.has_ttl_ms = true; /* it never expires */
    }
    record.payload = buf_span(&self->bytes);
    pb_append_varint(&expect, EXPECT__KEY_OFFSET, self->offset);
    const struct publish_view publish = {WITH(expect, buf_span(&expect)), .atomic = true};
    if (!table_publish(self->table, &record, &publish, job_on_written, self)) {
        job_end(self, ERR_OVERLOADED);
    }
}

/* A row from before a restore or repair may be outdated: streams would refuse its numbers. */
static bool is_restored(const struct txn_job *self)
{
    return !span_equal(self->row.table_id, uuid_span(&self->table->id));
}

static void job_decide(struct txn_job *self)
{
    struct kafka_txn_view *row = &self->row;
    bool must_clear = self->due_number != 0 && self->offset != 0 &&
                      (is_restored(self) || (!self->was_open && row->streams.size != 0));
    LOCAL_BUF(before);
    LOCAL_BUF(after);
    if (is_restored(self) || txn_row_has_expired(self->table->frontd, row)) {
        *row = (struct kafka_txn_view){.table_id = uuid_span(&self->table->id)};
    } else if (!self->was_open && row->streams.size != 0) {
        row->last_streams = row->state == KAFKA_TXN(COMMIT) ? row->streams : span_of("");
        row->streams.size = row->consumed.size = 0;
    }
    (void) kafka_txn_view_write(&before, row); /* returns `before` */
    if (self->call != NULL) {
        struct txn_change *change = self->call->state;
        change->number = self->offset + 1;
        self->verdict = change->decide(self->call, row);
    } else if (self->was_open && row->number == self->due_number) {
        kafka_txn_fence(row);
    }
    if (row->state != KAFKA_TXN(COMMIT)) {
        row->last_streams.size = 0;
    }
    job_set_row(self, kafka_txn_view_write(&after, row));
    if (must_clear || !span_equal(buf_span(&before), buf_span(&after))) {
        job_write(self);
    } else {
        job_end(self, 0);
    }
}

static void job_after_ends(struct txn_job *self)
{
    struct unfinished *entry = hash_get(self->table->unfinished, buf_span(&self->id));
    if (entry != NULL && self->failure == 0 && self->row.state != KAFKA_TXN(OPEN)) {
        entry->ended = self->row.number;
    }
    if (self->failure != 0 || self->is_written) {
        job_end(self, self->failure);
    } else {
        job_decide(self);
    }
}

/* Also a deleted one, because it may be undeleted. */
static const struct catalog_stream *find_stream(const struct catalog *catalog, struct span id)
{
    const struct catalog_stream *stream = catalog_find_stream_id(catalog, id);
    const struct catalog_stream *each = NULL;
    for (size_t at = 0; stream == NULL && (each = catalog_next_deleted(catalog, &at)) != NULL;) {
        stream = span_equal(uuid_span(&each->id), id) ? each : NULL;
    }
    return stream;
}

/* If the row is decided, tell all its streams at once. */
static void job_end_streams(struct txn_job *self)
{
    const struct frontd *frontd = self->table->frontd;
    const struct kafka_txn_view *row = &self->row;
    bool is_needed = row->state != KAFKA_TXN(OPEN) &&
                     !txn_tables_has_ended(self->table->tables, buf_span(&self->id), row);
    for (size_t at = 0; is_needed && at + UUID_SIZE <= row->streams.size; at += UUID_SIZE) {
        struct span id = span_make(row->streams.data + at, UUID_SIZE);
        const struct catalog_stream *stream = find_stream(frontd->catalog, id);
        LOCAL_BUF(meta);
        if (stream != NULL) {
            VIEW_WRITE(&meta, transact, .stream_id = id,
                       .op = row->state == KAFKA_TXN(COMMIT) ? RAILGUN__TRANSACT__OP__COMMIT
                                                             : RAILGUN__TRANSACT__OP__ABORT,
                       WITH_MESSAGE(transaction, transaction, .producer = row->producer,
                                    .epoch = row->epoch, .number = row->number));
            self->ends++;
            to_logd_ask(frontd->logd, request_for(self->table, job_on_ended, self),
                        RAILGUN__BUS_TYPE__BUS_LOG_TRANSACT, stream, buf_span(&meta), 0);
        } else if (catalog_revision(frontd->catalog) < row->revision) {
            self->failure = ERR_NO_QUORUM; /* the stream may be new, and not gone */
        }
    }
    if (self->ends == 0) {
        job_after_ends(self);
    }
}

static void job_on_ended(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct txn_job *self = request->ud;
    self->failure = self->failure != 0 ? self->failure : error_of(self->table, outcome, reply);
    if (--self->ends == 0) {
        job_after_ends(self);
    }
}

static void job_on_row(struct request *request, enum bus_outcome outcome,
                       const struct bus_message *reply)
{
    struct txn_job *self = request->ud;
    struct batch_record record = {0};
    int error = error_of(self->table, outcome, reply);
    if (error != 0) {
        job_end(self, error);
        return;
    }
    struct read_ok_view page = read_ok_view(reply->meta);
    struct span batch = reply->body.bytes;
    self->offset = batch_next(&batch, &record) == 1 ? page.base_offset : 0;
    job_set_row(self, record.payload);
    if (is_restored(self)) {
        self->row.state = self->row.state == KAFKA_TXN(OPEN) ? KAFKA_TXN(ABORT) : self->row.state;
        self->row.revision = 0; /* it may be that of another catalogue */
    }
    self->was_open = self->row.state == KAFKA_TXN(OPEN);
    table_note(self->table, buf_span(&self->id), &self->row, self->offset, page.end_offset - 1, 0);
    job_end_streams(self);
}

static void job_on_written(struct request *request, enum bus_outcome outcome,
                           const struct bus_message *reply)
{
    struct txn_job *self = request->ud;
    const struct txn_tables *tables = self->table->tables;
    int error = error_of(self->table, outcome, reply);
    if (error == ERR_WRONG_OFFSET && ++self->tries < TRIES_MAX) {
        job_read(self);
    } else if (error != 0) {
        job_end(self, error);
    } else {
        if (self->was_open && self->row.state != KAFKA_TXN(OPEN)) {
            ++*(self->row.state == KAFKA_TXN(COMMIT) ? tables->commits : tables->aborts);
            *tables->timeouts += self->due_number != 0;
        }
        uint64_t offset = publish_ok_view(reply->meta).base_offset;
        self->is_written = true;
        table_note(self->table, buf_span(&self->id), &self->row, offset, offset, 0);
        job_end_streams(self);
    }
}

static struct txn_job *job_begin(struct table *table, struct span id)
{
    struct txn_job *self = MEM_NEW(struct txn_job);
    self->table = table;
    table->users++;
    buf_append(&self->id, id);
    job_read(self);
    return self;
}

static void job_lose_call(struct kafka_call *call)
{
    ((struct txn_change *) call->state)->job->call = NULL;
}

void txn_tables_change(struct txn_tables *self, const struct catalog_stream *table,
                       struct kafka_call *call)
{
    struct txn_change *change = call->state;
    change->job = job_begin(table_of(self, table), change->key);
    change->job->call = call;
    call->on_end = job_lose_call;
}

/* --- expiry --- */

/* `done` must release the table. */
static void table_ask(struct table *self, uint16_t type, const struct buf *meta,
                      request_done_fn *done)
{
    self->users++;
    to_logd_ask(self->frontd->logd, request_for(self, done, self), type, table_stream(self),
                buf_span(meta), 0);
}

/* After a failure, a later round does the work. */
static void tidy_on_done(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    (void) outcome;
    (void) reply;
    table_release(request->ud);
}

/* The page begins with the first row that is too young to expire. */
static void tidy_on_page(struct request *request, enum bus_outcome outcome,
                         const struct bus_message *reply)
{
    struct table *self = request->ud;
    if (error_of(self, outcome, reply) == 0) {
        struct read_ok_view page = read_ok_view(reply->meta);
        uint64_t before =
            min_u64(page.count != 0 ? page.base_offset : page.next_offset, table_settled(self));
        LOCAL_BUF(purge);
        VIEW_WRITE(&purge, purge, .before = before, .stream_id = uuid_span(&self->id));
        if (before > page.first_offset) {
            table_ask(self, RAILGUN__BUS_TYPE__BUS_LOG_PURGE, &purge, tidy_on_done);
        }
    }
    table_release(self);
}

static void tidy(struct table *self, uint64_t now_ms)
{
    uint64_t expiry_ms = self->frontd->settings->kafka_transactional_id_ms;
    uint64_t settled = table_settled(self);
    if (settled >= self->settled + SETTLE_OFFSETS) {
        LOCAL_BUF(row);
        VIEW_WRITE(&row, kafka_txn, .table_id = uuid_span(&self->id), .settled = settled);
        struct record_view record = {.key = span_of(KAFKA_TXN_SETTLED), .payload = buf_span(&row)};
        self->settled = settled;
        self->users += table_publish(self, &record, &(struct publish_view){.atomic = true},
                                     tidy_on_done, self);
    }
    if (now_ms >= self->purge_ms) {
        uint64_t real_us = clock_real_us();
        LOCAL_BUF(read);
        VIEW_WRITE(&read, read, .stream_id = uuid_span(&self->id), .max_records = 1,
                   .takes_skips = true);
        gateway_put_start(&read, READ__START, RAILGUN__START__AT__AT_TIMESTAMP,
                          real_us - min_u64(real_us, expiry_ms * 1000));
        self->purge_ms = now_ms + min_u64(expiry_ms / 4, PURGE_MS);
        table_ask(self, RAILGUN__BUS_TYPE__BUS_LOG_READ, &read, tidy_on_page);
    }
}

/* --- watching --- */

static request_done_fn watch_on_settled, watch_on_page;

static void watch(struct table *self)
{
    bool begins = self->settled == 0;
    LOCAL_BUF(read);
    put_read(&read, table_stream(self), span_of(begins ? KAFKA_TXN_SETTLED : ""), self->watched,
             begins);
    self->is_watching = true;
    table_ask(self, RAILGUN__BUS_TYPE__BUS_LOG_READ, &read,
              begins ? watch_on_settled : watch_on_page);
}

static void watch_on_settled(struct request *request, enum bus_outcome outcome,
                             const struct bus_message *reply)
{
    struct table *self = request->ud;
    int error = error_of(self, outcome, reply);
    self->is_watching = false;
    if (error == 0 || error == ERR_CORRUPT) {
        struct span batch = reply->body.bytes;
        struct batch_record record = {0};
        (void) batch_next(&batch, &record); /* without a record, the payload stays empty */
        struct kafka_txn_view row = kafka_txn_view(record.payload);
        self->watched = span_equal(row.table_id, uuid_span(&self->id)) ? row.settled : 0;
        self->settled = max_u64(self->watched, 1);
        watch(self);
    }
    table_release(self);
}

/* At the end of the table, only the next tick reads on. */
static void watch_on_page(struct request *request, enum bus_outcome outcome,
                          const struct bus_message *reply)
{
    struct table *self = request->ud;
    int error = error_of(self, outcome, reply);
    self->is_watching = false;
    if (error == ERR_OUT_OF_RANGE) {
        self->watched = 0;
    } else if (error == 0) {
        struct read_ok_view ok = read_ok_view(reply->meta);
        struct kafka_page page = kafka_page_make(reply->meta, reply->body.bytes, false);
        struct batch_record record;
        uint64_t delay_ms = OTHERS_MS + entropy_u64() % OTHERS_MS;
        for (int64_t time_ms = 0; kafka_page_next(&page, &record, &time_ms);) {
            struct kafka_txn_view row = kafka_txn_view(record.payload);
            uint64_t offset = (uint64_t) page.offset + 1;
            if (record.key.size != 0) {
                table_note(self, record.key, &row, offset, offset, delay_ms);
            }
        }
        self->watched = ok.next_offset;
        if (ok.next_offset < ok.end_offset) {
            watch(self);
        } else {
            const struct catalog_stream *stream = table_stream(self);
            struct end_offsets offsets = {ok.first_offset, ok.end_offset, ok.end_offset};
            ends_watch(self->frontd, stream, offsets);
            self->is_watching = ends_wait(self->frontd, stream->log_group, offsets, &self->waiter);
            self->has_caught_up = true;
        }
    }
    table_release(self);
}

static void table_tick(struct table *self)
{
    uint64_t now_ms = loop_now_ms(self->frontd->loop);
    if (!self->is_watching) {
        watch(self);
    }
    if (self->has_caught_up && is_on_disk(self)) {
        tidy(self, now_ms);
    }
    bool is_on_hold = catalog_mode(self->frontd->catalog)->is_on_hold;
    HASH_EACH (struct unfinished, each, self->unfinished) {
        if (is_on_hold && each->is_open) { /* its producer is kept away */
            each->due_ms = now_ms + each->timeout_ms;
        } else if (now_ms >= each->due_ms && self->users < JOBS_MAX) {
            each->due_ms = now_ms + self->frontd->settings->request_timeout_ms; /* if it fails */
            job_begin(self, buf_span(&each->id))->due_number = each->number;
        }
    }
}

static void tick(struct wheel_timer *timer, void *ud)
{
    struct txn_tables *self = ud;
    const struct catalog *catalog = self->frontd->catalog;
    const struct catalog_stream *stream = NULL;
    bool has_changed = self->streams_serial != catalog_streams_serial(catalog);
    self->streams_serial = catalog_streams_serial(catalog);
    for (size_t at = 0; has_changed && (stream = catalog_walk_kind(catalog, STREAMS_OF_TRANSACTIONS,
                                                                   &at)) != NULL;) {
        if (stream_spec_view(stream->spec).per_key == 1) {
            (void) table_of(self, stream); /* the next loop uses it */
        }
    }
    HASH_EACH (struct table, each, self->by_id) {
        (table_stream(each) != NULL ? table_tick : table_close)(each);
    }
    loop_timer_start(self->frontd->loop, timer, TICK_MS);
}

struct txn_tables *txn_tables_new(struct frontd *frontd)
{
    struct txn_tables *self = MEM_NEW(struct txn_tables);
    struct metrics *metrics = daemon_metrics(frontd->context);
    self->frontd = frontd;
    self->by_id = hash_new();
    self->commits = metrics_counter(metrics, "railgun_kafka_committed_transactions_total",
                                    "Kafka transactions that this gateway has committed.");
    self->aborts = metrics_counter(metrics, "railgun_kafka_aborted_transactions_total",
                                   "Kafka transactions that this gateway has aborted.");
    self->timeouts = metrics_counter(metrics, "railgun_kafka_expired_transactions_total",
                                     "Aborted Kafka transactions whose timeout had passed.");
    wheel_timer_init(&self->timer, tick, self);
    loop_timer_start(frontd->loop, &self->timer, TICK_MS);
    return self;
}

void txn_tables_free(struct txn_tables *self)
{
    HASH_EACH (struct table, each, self->by_id) {
        table_close(each);
    }
    wheel_cancel(loop_wheel(self->frontd->loop), &self->timer);
    hash_destroy(&self->by_id);
    mem_free(self);
}
