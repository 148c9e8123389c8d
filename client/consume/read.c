/* read: reads a stream page by page, and requests pages ahead. A Read asks for a number of records,
 * N, and the next Read begins N records later. If an answer has fewer than N records (large
 * or damaged ones), all later Reads are dropped and sent again. A reader that leaves out records
 * has one Read at a time. So has that of a whole topic, which goes on with the server's cursor; its
 * end is PLACE_END. A reader belongs to its caller; only the pages are added by the I/O
 * thread. Must never keep more pages than its limit. */
#include <string.h>

#include "common/base/err.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/hot.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "client/base/batch_reader.h"
#include "client/base/client.h"
#include "client/base/event_loop.h"
#include "client/base/place.h"
#include "client/base/stream_pin.h"
#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"

enum {
    READ_RECORDS_MAX = 65536,
    READ_BYTES_MAX = 1 << 20, /* largest page; frontd reserves this much for each Read */
    /* The number of records to ask for is chosen so that a page usually has this size. */
    READ_BYTES_USUAL = 512 << 10,
    READ_RECORDS_FIRST = 4096,
    READ_PAGES_GROW = 32,
    READ_RETRY_US = 100 * 1000,
    READS_MAX = 4,             /* requests at the same time */
    READ_WAIT_MS_MAX = 1000,   /* at the end of the stream: longest wait in the server */
    AHEAD_BYTES_MAX = 2 << 20, /* most bytes in pages that wait for the caller */
    AHEAD_PAGES_MAX = 64,
};

struct page {
    struct list of_pages;
    struct slice body;
    struct hot_delivery head; /* points into body */
};

/* A Read request that was sent. */
struct ask {
    struct call call;
    struct rg_reader *reader;
    struct rg_start from;
    uint32_t records; /* that it asks for */
    bool is_answered; /* answered, but not used yet because an earlier Read is not answered */
};

struct rg_reader {
    struct rg_client *client;
    char *stream;
    struct buf selection; /* the fields filter, key and last_per_key of each Read; empty: none */
    uint64_t page_next;   /* where the page after the current one begins */
    uint64_t offset;      /* offset of the caller's next record; 0: unknown */
    /* the stream to which the offset belongs; its name may be given to another stream */
    struct stream_pin pin;
    _Atomic uint64_t end;
    _Atomic uint64_t first_end; /* the end that a page has reached first; 0: none has */
    bool was_caught_up;         /* the positions of a topic's pages rise and fall */
    struct walk walk;
    /* guarded by the client's lock: */
    struct rg_start from;       /* start of the next page to use */
    struct ask asks[READS_MAX]; /* ring buffer, in order: asks[(first + i) % READS_MAX] */
    unsigned first;
    unsigned ask_count;
    uint32_t page_records; /* records to ask for */
    uint32_t page_bytes_max;
    unsigned whole_pages;   /* complete pages since page_records has grown, or a page was short */
    uint32_t last_count;    /* records in the previous page */
    void (*wake)(void *ud); /* may be NULL */
    void *wake_ud;
    struct waiter waiter; /* signalled when one of the following fields changes */
    struct list pages;
    size_t page_count;
    uint64_t page_bytes;
    bool has_failed; /* the first Read has failed: report it after the waiting pages */
    bool is_at_end;  /* the last Read found no records */
    bool has_gaps;   /* the last page left out removed records */
    bool is_table;
    bool is_watcher;       /* with last_per_key */
    uint64_t watches_from; /* deletions below it do not concern the reader; 0: no page has come */
    bool has_missed;       /* a later deletion */
    /* only for a whole topic: */
    struct buf cursor;
    struct buf watches; /* for each partition, a uint64_t like `watches_from` */
};

static void reader_ask(struct rg_reader *self, struct rg_start from, uint32_t wait_ms);

static uint32_t reader_wait_ms(const struct rg_reader *self)
{
    uint32_t half = self->client->options.request_timeout_ms / 2;
    return half < READ_WAIT_MS_MAX ? half : READ_WAIT_MS_MAX;
}

static struct ask *reader_ask_at(struct rg_reader *self, unsigned number)
{
    return &self->asks[(self->first + number) % READS_MAX];
}

/* Compute where the next Read begins if all earlier ones return complete pages. Returns false if
 * that is unknown, or if no more records are known to exist. */
static bool reader_foresee(struct rg_reader *self, struct rg_start *ret_from)
{
    if (self->ask_count == 0) {
        *ret_from = self->from;
        return true;
    }
    const struct ask *last = reader_ask_at(self, self->ask_count - 1);
    uint64_t next = last->from.value + last->records;
    if (last->from.at != RG_START_OFFSET || self->selection.size != 0 || self->has_gaps ||
        next >= atomic_load_explicit(&self->end, memory_order_relaxed)) {
        return false;
    }
    *ret_from = (struct rg_start){RG_START_OFFSET, next};
    return true;
}

static bool reader_has_seen_all(const struct rg_reader *self)
{
    return self->from.at == RG_START_OFFSET &&
           self->from.value >= atomic_load_explicit(&self->end, memory_order_relaxed);
}

/* Send more Reads, as long as there is room. */
static void reader_go_on(struct rg_reader *self)
{
    struct rg_start from;
    while (self->page_bytes < AHEAD_BYTES_MAX &&
           self->page_count + self->ask_count < AHEAD_PAGES_MAX && self->ask_count < READS_MAX &&
           !self->has_failed && !self->client->is_closing && reader_foresee(self, &from)) {
        /* A Read that may wait gets a smaller page. */
        reader_ask(self, from, reader_has_seen_all(self) ? reader_wait_ms(self) : 0);
    }
}

/* Like reader_go_on, but not at the end of the stream: a Read that waits there uses resources of
 * the connection, even after the reader is closed. */
static void reader_go_ahead(struct rg_reader *self)
{
    if (self->ask_count != 0 || !reader_has_seen_all(self)) {
        reader_go_on(self);
    }
}

/* Drop all Reads from number `number` on. */
static void reader_forget(struct rg_reader *self, unsigned number)
{
    for (; self->ask_count > number; self->ask_count--) {
        struct ask *ask = reader_ask_at(self, self->ask_count - 1);
        call_cancel(self->client, &ask->call);
        slice_release(&ask->call.ret_body);
        ask->is_answered = false;
    }
}

/* Adjust the number of records to ask for, after the answer to a Read for `asked` records. If the
 * server returns fewer, for example because it joins only so many small batches, later Reads ask
 * for that number, unless the previous page had more. The number grows again only now and then,
 * because each incomplete page drops the Reads that were sent ahead. */
static void reader_learn(struct rg_reader *self, const struct hot_delivery *head, uint32_t asked)
{
    uint64_t usual = READ_BYTES_USUAL / (head->batch.size / head->count + 1) + 1;
    uint64_t records = self->page_records;
    if (head->count < asked && head->next_offset < head->end_offset) {
        records = min_u64(records, max_u64(head->count, self->last_count));
        self->whole_pages = 0;
    } else if (head->count == asked && ++self->whole_pages == READ_PAGES_GROW) {
        records *= 2;
        self->whole_pages = 0;
    }
    self->last_count = head->count;
    self->page_records = (uint32_t) min_u64(records, min_u64(usual, READ_RECORDS_MAX));
}

/* Call it before the reader moves behind the page. A reader that begins at an offset continues the
 * work of an earlier one. */
static void reader_check_deletions(struct rg_reader *self, const struct hot_delivery *head)
{
    if (self->watches_from == 0) {
        bool continues = self->from.at == RG_START_OFFSET && self->from.value > 1;
        self->watches_from = continues && self->offset == 0 ? self->from.value : head->end_offset;
    }
    self->has_missed |= self->is_watcher && head->forgotten_below > self->watches_from;
}

static void reader_check_partition(struct rg_reader *self, const struct read_ok_view *page)
{
    const uint64_t unknown = 0;
    while (self->watches.size <= page->partition * sizeof(unknown)) {
        buf_append(&self->watches, span_make(&unknown, sizeof(unknown)));
    }
    uint64_t *watches_from = (uint64_t *) (void *) self->watches.data + page->partition;
    *watches_from = *watches_from != 0 ? *watches_from : page->end_offset;
    self->has_missed |= page->forgotten_below > *watches_from;
}

/* If the page is of a whole topic, turn the offsets of its `head` into positions. */
static int reader_place_page(struct rg_reader *self, struct span body, struct hot_delivery *head)
{
    struct read_ok_view page = read_ok_view(body);
    if (page.partition >= PLACE_PARTITIONS) {
        return ERR_PROTOCOL;
    }
    if (page.partition != 0) {
        places_note_topic(self->client, span_of(self->stream));
        head->base_offset = position_of(page.partition, head->base_offset);
        head->last_offset = position_of(page.partition, head->last_offset);
        head->next_offset = position_of(page.partition, head->next_offset);
        head->end_offset = position_of(page.partition, head->end_offset);
        head->stream_id = (struct span){0}; /* a topic has the ID of its partition 0 */
    }
    if (page.has_cursor) {
        buf_set(&self->cursor, page.cursor);
        head->next_offset = page.at_end ? PLACE_END : max_u64(head->next_offset, 1);
        head->end_offset = PLACE_END;
    }
    if (page.has_cursor && self->is_watcher) {
        reader_check_partition(self, &page);
    }
    return 0;
}

/* Store the page that answers the first Read, which ends that Read. Returns 0 or ERR_PROTOCOL. */
static int reader_put_page(struct rg_reader *self, struct ask *ask)
{
    struct call *call = &ask->call;
    struct hot_delivery head;
    if (call->ret_field != RAILGUN__FRAME__BODY_READ_OK ||
        hot_read_ok_read(call->ret_body.bytes, &head) < 0 ||
        reader_place_page(self, call->ret_body.bytes, &head) < 0 || head.next_offset == 0 ||
        (head.count != 0 && head.next_offset <= head.base_offset)) {
        return ERR_PROTOCOL;
    }
    stream_pin_set(&self->pin, head.stream_id);
    uint64_t asked = self->from.at == RG_START_OFFSET ? self->from.value : head.base_offset;
    self->has_gaps =
        self->cursor.size != 0 || (asked != 0 && head.next_offset - asked != head.count);
    self->is_table = head.is_table;
    reader_check_deletions(self, &head);
    if (self->first_end == 0 && head.next_offset >= head.end_offset) {
        self->first_end = head.next_offset;
    }
    self->from = (struct rg_start){RG_START_OFFSET, head.next_offset};
    atomic_store_explicit(&self->end, head.end_offset, memory_order_relaxed);
    self->first = (self->first + 1) % READS_MAX;
    self->ask_count--;
    if (self->ask_count > 0 && reader_ask_at(self, 0)->from.value != head.next_offset) {
        reader_forget(self, 0); /* the page is not complete */
    }
    if (head.count == 0) {
        self->is_at_end = true;
        slice_release(&call->ret_body);
        return 0;
    }
    struct page *page = MEM_NEW(struct page);
    page->body = call->ret_body;
    page->head = head;
    call->ret_body = (struct slice){0};
    list_push_back(&self->pages, &page->of_pages);
    self->page_count++;
    self->page_bytes += page->body.bytes.size;
    if (self->has_gaps && self->ask_count == 0) {
        self->page_records = (uint32_t) max_u64(self->page_records, READ_RECORDS_FIRST);
    } else if (self->selection.size == 0) {
        reader_learn(self, &head, ask->records);
    }
    return 0;
}

/* Handle the answer to a Read. On the I/O thread, lock held. */
static void reader_answered(struct call *call)
{
    struct ask *answered = call->ud;
    struct rg_reader *self = answered->reader;
    bool has_waited = reader_has_seen_all(self);
    answered->is_answered = true;
    while (self->ask_count > 0 && reader_ask_at(self, 0)->is_answered && !self->has_failed) {
        struct ask *ask = reader_ask_at(self, 0);
        if (ask->call.result == 0) {
            ask->call.result = reader_put_page(self, ask);
        }
        if (ask->call.result < 0) {
            reader_forget(self, 1);
            self->has_failed = true;
        } else {
            ask->is_answered = false;
        }
    }
    if (self->wake != NULL && has_waited && self->page_count == 0 && !self->has_failed &&
        !self->has_missed) {
        reader_go_on(self); /* nothing has come: waking an event loop would cost more than this */
        return;
    }
    reader_go_ahead(self); /* the server works while the caller uses this page */
    (void) pthread_cond_signal(&self->waiter.cond);
    if (self->wake != NULL) {
        self->wake(self->wake_ud);
    }
}

void reader_set_wakeup(struct rg_reader *reader, void (*wake)(void *ud), void *ud)
{
    client_lock(reader->client);
    reader->wake = wake;
    reader->wake_ud = ud;
    client_unlock(reader->client);
}

/* Request the page at `from`. Lock held. */
static void reader_ask(struct rg_reader *self, struct rg_start from, uint32_t wait_ms)
{
    struct rg_client *client = self->client;
    struct ask *ask = reader_ask_at(self, self->ask_count++);
    Railgun__Start start = start_of(from);
    Railgun__Read read = {MESSAGE(read),
                          .stream = self->stream,
                          .start = self->cursor.size == 0 ? &start : NULL,
                          .has_cursor = self->cursor.size != 0,
                          .cursor = binary_of(self->cursor.data, self->cursor.size),
                          WITH(whole_topic, true),
                          WITH(max_records, self->page_records),
                          WITH(max_bytes, self->page_bytes_max),
                          WITH(wait_ms, wait_ms),
                          WITH(takes_skips, true)};
    read.has_stream_id = self->cursor.size == 0 && stream_pin_get(&self->pin, &read.stream_id);
    /* With an empty cursor, the reader goes on if the stream becomes a topic. It must have been at
     * the end once: a caller that reads up to that offset would stop at the first position. */
    read.has_cursor |= self->first_end != 0;
    ask->reader = self;
    ask->from = from;
    ask->records = self->page_records;
    ask->is_answered = false;
    ask->call.field = RAILGUN__FRAME__BODY_READ;
    ask->call.may_repeat = true;
    ask->call.on_done = reader_answered;
    ask->call.ud = ask;
    buf_reset(&ask->call.body);
    scan_pack(&ask->call.body, &read.base);
    buf_append(&ask->call.body, buf_span(&self->selection));
    uint64_t deadline_us = client_request_deadline(client, client_now_us());
    call_start(client, &ask->call, deadline_us + (uint64_t) wait_ms * 1000);
}

/* End the first Read, which has failed, and return it. Lock held. */
static struct call *reader_take_failure(struct rg_reader *self)
{
    struct call *call = &reader_ask_at(self, 0)->call;
    self->has_failed = false;
    self->ask_count = 0;
    return call;
}

/* Note why a Read has failed. After damaged data, the next call continues behind it. */
static int reader_refused(struct rg_reader *self, const struct call *call)
{
    struct error_view answer;
    struct span body = call->ret_body.bytes;
    int code = call->result;
    if (call->ret_field != RAILGUN__FRAME__BODY_ERROR || error_read(body, &answer) == 0) {
        return error_note(code, "%s", rg_error_text(code));
    }
    struct offset_range_view range = offset_range_view(answer.range);
    if (code == ERR_CORRUPT && self->cursor.size == 0 && answer.has_range &&
        range.first <= range.last && range.last >= self->offset && range.last != UINT64_MAX) {
        stream_pin_set(&self->pin, answer.stream_id);
        self->from = (struct rg_start){RG_START_OFFSET, range.last + 1};
        self->offset = range.last + 1;
        return error_note(code, "offsets %llu..%llu are damaged%s%.*s",
                          (unsigned long long) range.first, (unsigned long long) range.last,
                          answer.detail.size != 0 ? ": " : "",
                          (int) (answer.detail.size < 300 ? answer.detail.size : 300),
                          answer.detail.size != 0 ? (const char *) answer.detail.data : "");
    }
    return error_note_body(code, body);
}

/* Start to use the next page. Lock held. Returns false if there is none. */
static bool reader_take_page(struct rg_reader *self)
{
    struct page *page = LIST_POP(&self->pages, struct page, of_pages);
    if (page == NULL) {
        return false;
    }
    self->was_caught_up = rg_reader_caught_up(self);
    self->page_count--;
    self->page_bytes -= page->body.bytes.size;
    self->offset = page->head.base_offset;
    self->page_next = page->head.next_offset;
    walk_close(&self->walk);
    walk_open(&self->walk, &page->body, &page->head, WALK_READ_OK);
    mem_free(page);
    reader_go_ahead(self);
    return true;
}

/* Drop all waiting pages. Lock held. */
static void reader_drop_pages(struct rg_reader *self)
{
    LIST_POP_EACH (struct page, page, &self->pages, of_pages) {
        slice_release(&page->body);
        mem_free(page);
    }
    self->page_count = 0;
    self->page_bytes = 0;
}

/* Returns the first offset of the oldest waiting page. If no page waits, returns the first offset
 * of the next page, or 0 if it is unknown. */
static uint64_t reader_first_offset(const struct rg_reader *self)
{
    if (!list_is_empty(&self->pages)) {
        return LIST_ENTRY(self->pages.next, struct page, of_pages)->head.base_offset;
    }
    return self->from.at == RG_START_OFFSET ? self->from.value : 0;
}

/* The first Read has failed. If the error may be temporary (for example while a daemon restarts)
 * and there is time, wait, drop the Read and return true, so that the caller tries again. Lock
 * held. */
static bool reader_forgives(struct rg_reader *self, uint64_t until_us)
{
    int result = reader_ask_at(self, 0)->call.result;
    uint64_t pause_until_us = client_now_us() + READ_RETRY_US;
    if (result == ERR_CORRUPT || !error_is_for_now(result) || pause_until_us >= until_us ||
        self->client->is_closing) {
        return false;
    }
    while (cond_wait_until(&self->waiter.cond, &self->client->lock, pause_until_us)) {
    }
    (void) reader_take_failure(self);
    return true;
}

/* Encode the options as fields of a Read. Returns 0, or an error that is noted. */
static int selection_put(struct buf *out, const struct rg_read_options *options)
{
    struct span filter = span_of_text(options->filter);
    const char *problem = pb_is_text(filter) ? key_filter_check(filter) : "it is not UTF-8";
    if (problem != NULL) {
        return error_note(ERR_BAD_REQUEST, "filter: %s", problem);
    }
    if (options->key.data == NULL && options->key.size != 0) {
        return error_note(ERR_USAGE, "the key's data is NULL, but its size is not 0");
    }
    if (options->key.size > KEY_READ_SIZE_MAX) {
        return error_note(ERR_TOO_LARGE, "a key to read by has at most %d bytes",
                          KEY_READ_SIZE_MAX);
    }
    VIEW_WRITE(out, read, .filter = filter, .key = span_make(options->key.data, options->key.size),
               .last_per_key = options->last_per_key);
    return 0;
}

int rg_reader_open(struct rg_client *client, const char *stream, struct rg_start start,
                   struct rg_reader **ret_reader)
{
    return rg_reader_open_with(client, stream, start, NULL, ret_reader);
}

int rg_reader_open_with(struct rg_client *client, const char *stream, struct rg_start start,
                        const struct rg_read_options *options, struct rg_reader **ret_reader)
{
    return rg_reader_open_pinned(client, stream, NULL, start, options, ret_reader);
}

int rg_reader_open_pinned(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                          struct rg_start start, const struct rg_read_options *options,
                          struct rg_reader **ret_reader)
{
    struct buf selection = {0};
    int result = client_check_blocking(client, "rg_reader_open");
    if (result < 0) {
        return result;
    }
    if (stream == NULL || ret_reader == NULL) {
        return error_note(ERR_USAGE, "rg_reader_open: an argument is NULL");
    }
    result = error_check_names(stream, NULL);
    result = result == 0 && options != NULL ? selection_put(&selection, options) : result;
    if (result < 0) {
        return result;
    }
    struct rg_reader *self = MEM_NEW(struct rg_reader);
    self->client = client;
    self->stream = mem_strdup(stream);
    self->pin = stream_pin_of(stream_id);
    self->from = start;
    self->selection = selection;
    self->is_watcher = options != NULL && options->last_per_key;
    self->page_records = selection.size != 0 ? READ_RECORDS_MAX : READ_RECORDS_FIRST;
    self->page_bytes_max = READ_BYTES_MAX;
    if (options != NULL && options->last_per_key && options->key.size != 0) {
        self->page_bytes_max = 1; /* one record always comes; frontd reserves room for the page */
    }
    if (start.at == RG_START_DEFAULT) {
        self->from.at = RG_START_FIRST;
    }
    waiter_init(&self->waiter);
    list_init(&self->pages);
    client_lock(client);
    client_ref(client);
    if (client->is_closing) {
        result = error_note(ERR_CLOSED, "the client is closed");
    } else {
        uint64_t until_us = client_request_deadline(client, client_now_us());
        do {
            reader_ask(self, self->from, 0);
            while (list_is_empty(&self->pages) && !self->has_failed && !self->is_at_end) {
                (void) pthread_cond_wait(&self->waiter.cond,
                                         &client->lock); /* the loop checks the condition */
            }
        } while (self->has_failed && reader_forgives(self, until_us));
        /* Leave damaged data to rg_reader_next, which reports it and can continue after it. */
        if (self->has_failed && reader_ask_at(self, 0)->call.result != ERR_CORRUPT) {
            result = reader_refused(self, reader_take_failure(self));
        }
        self->offset = reader_first_offset(self);
    }
    client_unlock(client);
    if (result < 0) {
        rg_reader_close(&self);
        return result;
    }
    *ret_reader = self;
    return 0;
}

/* Wait for a page. Lock held. Returns 0, ERR_AGAIN or another error. */
static int reader_fill(struct rg_reader *self, uint64_t until_us)
{
    struct rg_client *client = self->client;
    /* A reader that only lists the keys stops before this. */
    bool is_watching = rg_reader_caught_up(self);
    while (!(is_watching && self->has_missed)) {
        if (reader_take_page(self)) {
            return 0;
        }
        if (self->has_failed && !reader_forgives(self, until_us)) {
            int error = reader_refused(self, reader_take_failure(self));
            if (error != ERR_OVERLOADED || (self->selection.size == 0 && !self->is_table)) {
                return error;
            }
            reader_go_on(self); /* a new leader collects the keys first; its answer wakes us */
            return ERR_AGAIN;
        }
        if (client->is_closing) {
            return error_note(ERR_CLOSED, "the client is closed");
        }
        if (self->is_at_end) {
            bool was_behind = !rg_reader_caught_up(self);
            self->is_at_end = false;
            self->was_caught_up = !was_behind;
            self->offset = self->from.value;
            /* The caller may only be waiting for the end, before which all was removed. */
            if (was_behind && rg_reader_caught_up(self) &&
                (self->is_table || self->selection.size == 0)) {
                until_us = 0;
            }
        }
        reader_go_on(self);
        if (!client_wait(client, &self->waiter.cond, until_us, (struct on_cancel){0}) &&
            list_is_empty(&self->pages) && !self->has_failed &&
            !(is_watching && self->has_missed)) {
            self->offset = self->is_at_end ? self->from.value : self->offset;
            return error_note(ERR_AGAIN, "nothing came");
        }
    }
    return error_note(
        ERR_OUT_OF_RANGE,
        "the watcher may have missed a deletion, whose tombstone is gone: read all keys again");
}

/* No page is usable: read again from the caller's position. */
static void reader_read_again(struct rg_reader *self)
{
    client_lock(self->client);
    walk_close(&self->walk);
    reader_forget(self, 0);
    reader_drop_pages(self);
    self->has_failed = false;
    self->is_at_end = false;
    self->from = (struct rg_start){RG_START_OFFSET, self->offset};
    client_unlock(self->client);
}

int rg_reader_next(struct rg_reader *reader, uint32_t timeout_ms, struct rg_record *ret_record)
{
    if (reader == NULL || ret_record == NULL) {
        return error_note(ERR_USAGE, "rg_reader_next: an argument is NULL");
    }
    int checked = client_check(reader->client, "rg_reader_next");
    if (checked < 0) {
        return checked;
    }
    if (reader->walk.left == 0) {
        struct rg_client *client = reader->client;
        int result = client_check_blocking(client, "rg_reader_next");
        if (result == 0) {
            uint64_t until_us = client_now_us() + (uint64_t) timeout_ms * 1000;
            client_lock(client);
            result = reader_fill(reader, until_us);
            client_unlock(client);
        }
        if (result < 0) {
            return result;
        }
    }
    if (walk_next(&reader->walk, ret_record) != 1) {
        reader_read_again(reader); /* the rest of this page cannot be parsed */
        return error_note(ERR_PROTOCOL, "a page of the stream cannot be read");
    }
    reader->offset = reader->walk.left != 0 ? reader->walk.offset : reader->page_next;
    return 0;
}

uint64_t rg_reader_offset(const struct rg_reader *reader)
{
    return reader != NULL ? reader->offset : 0;
}

uint64_t rg_reader_end(const struct rg_reader *reader)
{
    return reader != NULL ? atomic_load_explicit(&reader->end, memory_order_relaxed) : 0;
}

bool rg_reader_caught_up(const struct rg_reader *reader)
{
    return reader != NULL && (reader->was_caught_up ||
                              (reader->first_end != 0 && reader->offset >= reader->first_end));
}

const uint8_t *rg_reader_stream_id(const struct rg_reader *reader)
{
    return reader != NULL && reader->pin.is_set ? reader->pin.id.bytes : NULL;
}

void rg_reader_close(struct rg_reader **reader)
{
    if (reader == NULL || *reader == NULL) {
        return;
    }
    struct rg_reader *self = *reader;
    struct rg_client *client = self->client;
    *reader = NULL;
    if (client->is_forked) {
        return;
    }
    client_lock(client);
    reader_forget(self, 0);
    reader_drop_pages(self);
    client_unlock(client);
    for (unsigned i = 0; i < READS_MAX; i++) {
        call_release(&self->asks[i].call);
    }
    walk_close(&self->walk);
    waiter_release(&self->waiter);
    buf_release(&self->selection);
    buf_release(&self->cursor);
    buf_release(&self->watches);
    mem_free(self->stream);
    mem_free(self);
    client_unref(client);
}
