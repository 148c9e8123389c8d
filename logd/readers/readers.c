/* readers: answers each read request with one page. Owns the requests that wait at the end of a
 * stream, each with a timer. Never waits when there is something to read. */
#include "logd/readers/readers.h"

#include "common/wire/client.pb-c.h"
#include "logd/chunk/chunks.h"
#include "logd/stream/body.h"
#include "logd/stream/ends.h"
#include "logd/stream/read_index.h"
#include "logd/keys/key_search.h"
#include "logd/stream/read_rate.h"
#include "logd/readers/scanner.h"
#include "logd/readers/search.h"
#include "logd/readers/sought_keys.h"
#include "logd/readers/last_matches.h"
#include "logd/readers/unsent.h"
#include "logd/stream/table.h"

enum {
    READ_RECORDS_DEFAULT = 10000,
    READ_RECORDS_MAX = 65536,
    SPARSE_RECORDS_MAX = 8192, /* long skips take several bytes each */
    READ_BYTES_DEFAULT = 1 << 20,
    READ_BYTES_MAX = 4 << 20,
    READ_WAIT_MS_MAX = 60000,
    STORE_WAIT_MS = 5000, /* for the object store */
    KEYS_WAIT_MS = 1000,  /* for keys that are being collected */
    TURN_READS = 256,     /* of one queue */
    WATCH_BUCKETS = 8192,
    PICK_KEPT_BYTES = 2 << 20,
};

struct reader {
    struct list link;     /* member of the stream's readers */
    struct list of_queue; /* linked while it waits for room */
    struct list of_key;   /* linked while it is a watcher */
    unsigned account;     /* see unsent.h */
    struct stream *stream;
    uint64_t ticket;
    uint64_t offset;
    uint64_t bytes_max;
    uint64_t forgotten_below; /* as in ReadOk */
    uint64_t fetcher;         /* as in Read */
    uint64_t asked_offset;
    uint32_t records_max;
    uint32_t packed_codecs; /* as in Read */
    uint32_t wait_ms;
    /* the read begins at this time, and its offset is not known yet */
    uint64_t from_ts_us;
    bool is_from_time;
    bool is_from_first;
    bool takes_skips;
    bool is_for_copy;     /* it also gets the records that are kept for copies */
    bool is_relative;     /* the request has named no offset */
    bool is_from_end;     /* its offset was counted from the end of the stream */
    bool may_wait;        /* at the end of the stream */
    bool has_waited;      /* for new records */
    bool waits_for_store; /* for an older record: see read_rate_read and stream_read */
    bool waits_for_keys;  /* see key_search_newest */
    struct search search;
    struct last_matches last; /* while it goes on, `offset` is not the reader's start yet */
    uint64_t last_end;        /* the reader begins here if that search finds nothing */
    struct wheel_timer timer;
};

struct readers {
    struct logd *logd;
    uint32_t waiting;                    /* without those in the queues */
    struct pick pick;                    /* of the current search */
    struct list queues[UNSENT_ACCOUNTS]; /* readers that wait for room */
    struct wheel_timer timer;            /* causes turns while there are some */
    bool has_queued;
    struct list *buckets; /* watchers by their keys; NULL: there has been none */
};

static void readers_on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    readers_turn(ud);
}

static void readers_on_end(void *ud)
{
    struct readers *self = ud;
    pick_release(&self->pick);
    mem_free(self->buckets);
}

struct readers *readers_new(struct logd *logd)
{
    struct readers *self = OWNER_NEW(logd->owner, struct readers);
    self->logd = logd;
    for (unsigned i = 0; i < UNSENT_ACCOUNTS; i++) {
        list_init(&self->queues[i]);
    }
    owner_timer(logd->owner, &self->timer, readers_on_timer, self);
    owner_on_end(logd->owner, readers_on_end, self);
    return self;
}

/* --- the answer --- */

/* Is there nothing to read for now? A reader may begin beyond the stable offset. */
static bool is_at_end(const struct reader *reader)
{
    return reader->offset >= search_end(&reader->search, reader->stream) &&
           reader->offset <= reader->stream->next_offset;
}

/* reader->offset is where the next read begins. */
static void read_answer_page(const struct reader *reader, const struct stream_page *page)
{
    struct stream *stream = reader->stream;
    struct logd *logd = stream->logd;
    struct buf *meta = &logd->scratch;
    buf_reset(meta);
    const struct search *search = &reader->search;
    uint64_t base = search->matches != 0 ? search->first_match : reader->offset;
    uint64_t from = reader->is_from_first ? 0 : reader->asked_offset;
    VIEW_WRITE(
        meta, read_ok, .table = stream->spec.table, .has_matches = search->only_counts,
        .matches = search->matches, WITH(base_offset, page->count != 0 ? page->base_offset : base),
        WITH(count, page->count), WITH(next_offset, reader->offset),
        WITH(first_offset, stream->first_offset), WITH(end_offset, search_end(search, stream)),
        .unkept_end = reader->is_for_copy ? keep_unkept_end(stream, from) : 0,
        .searched = search->compared, .version = reader->takes_skips ? stream->version : 0,
        .forgotten_below = reader->forgotten_below, .stable_offset = stream->txns.hidden_from,
        .uncommitted_end = stream->txns.hidden_from != 0 ? stream->next_offset : 0);
    stream_page_append_times(page, meta, READ_OK__TIMES);
    pb_append_bytes(meta, READ_OK__STREAM_ID, uuid_span(stream_id(stream)));
    pick_append_skips(&logd->readers->pick, meta, READ_OK__SKIPS);
    if (search_is_set(&reader->search)) {
        pb_append_varint(meta, READ_OK__FILTERED, 1);
    }
    /* Records never change. But a page that reaches the end also says that there are no more,
     * unless the reader has waited for it: then a majority has just committed them. The last
     * record of a key says the same, and so does each record of a table. */
    bool is_last = is_at_end(reader) || reader->search.last_per_key || stream->spec.table;
    struct slice batch = unsent_count(reader->account, &page->batch);
    const struct fetch_answer fetch = {reader->fetcher, reader->asked_offset, reader->offset,
                                       reader->ticket,  buf_span(meta),       &batch};
    if (fetch.fetcher != 0 && stream->spec.retention != 0 &&
        logd->listeners->fetches_take(stream, &fetch)) {
        slice_release(&batch);
        return;
    }
    if (page->count == 0 || (!reader->has_waited && (is_last || reader->is_from_end))) {
        read_index_answer(stream, reader->ticket, RAILGUN__BUS_TYPE__BUS_LOG_READ, buf_span(meta),
                          &batch);
    } else {
        answer_ok(logd, reader->ticket, RAILGUN__BUS_TYPE__BUS_LOG_READ, buf_span(meta), &batch);
    }
    slice_release(&batch);
}

static void answer_corrupt(const struct reader *reader, uint64_t last)
{
    struct answer_error answer = {.error = ERR_CORRUPT,
                                  .range_first = reader->offset,
                                  .range_last = last,
                                  /* the client sends it with its next read */
                                  .stream_id = stream_id(reader->stream)};
    answer_error(reader->stream->logd, reader->ticket, &answer);
}

/* Returns 0 after an answer, ERR_AGAIN if the reader goes on waiting, or another error. */
static int search_answer(struct reader *reader, uint64_t *ret_corrupt_last)
{
    struct stream *stream = reader->stream;
    struct pick *pick = &stream->logd->readers->pick;
    int error = search_run(&reader->search, stream, &reader->offset, reader->records_max,
                           reader->bytes_max, pick, ret_corrupt_last);
    reader->waits_for_keys = error == ERR_OVERLOADED;
    if (error == 0 && pick->page.count == 0 && is_at_end(reader) && reader->may_wait &&
        !search_is_spent(&reader->search)) {
        error = ERR_AGAIN;
    } else if (error == 0) {
        read_answer_page(reader, &pick->page);
    }
    pick_reset(pick);
    if (pick->records.capacity > PICK_KEPT_BYTES) {
        pick_release(pick);
    }
    return reader->waits_for_keys ? ERR_AGAIN : error;
}

/* Like search_answer, for a page without gaps. */
static int plain_answer(struct reader *reader, uint64_t *ret_corrupt_last)
{
    struct stream_page page = {0};
    if (!is_at_end(reader)) {
        uint64_t left = search_end(&reader->search, reader->stream) - reader->offset;
        struct stream_ask ask = {.offset = reader->offset,
                                 .records_max = (uint32_t) min_u64(reader->records_max, left),
                                 .bytes_max = reader->bytes_max,
                                 .wants_all = reader->packed_codecs == 0,
                                 .packed_codecs = reader->packed_codecs};
        int error = read_rate_read_as(reader->stream, ask, &page, ret_corrupt_last);
        if (error != 0) {
            return error;
        }
    }
    reader->offset += page.count;
    read_answer_page(reader, &page);
    stream_page_release(&page);
    return 0;
}

/* Move the reader to the next kept record. Returns ERR_AGAIN if it must wait for one. */
static int pass_removed(struct reader *reader)
{
    const struct offset_set *hidden = removal_hidden(reader->stream);
    if (hidden->total == 0) {
        return 0;
    }
    reader->records_max = (uint32_t) min_u64(reader->records_max, SPARSE_RECORDS_MAX);
    reader->offset = offset_set_skip(hidden, reader->offset);
    return is_at_end(reader) && reader->may_wait ? ERR_AGAIN : 0;
}

/* Must the records of the page be copied one by one? */
static bool has_gaps(const struct reader *reader)
{
    struct range run;
    return search_is_set(&reader->search) ||
           (reader->takes_skips &&
            offset_set_find_from(removal_hidden(reader->stream), reader->offset, &run) &&
            run.first - reader->offset < reader->records_max);
}

/* Move the reader to the last N matches. Returns 0, ERR_AGAIN if it must wait, or another error. */
static int find_last_matches(struct reader *reader, uint64_t *ret_corrupt_last)
{
    struct stream *stream = reader->stream;
    struct range damaged = {0};
    int error = last_matches_find(&reader->last, stream, &reader->search, &damaged);
    if (error == 0) {
        uint64_t start = reader->last.offset != 0 ? reader->last.offset : reader->last_end;
        reader->asked_offset = reader->offset = max_u64(start, stream->first_offset);
        reader->is_from_first = false;
    } else if (error == ERR_CORRUPT) {
        reader->offset = damaged.first;
        *ret_corrupt_last = damaged.last;
    } else if (error == ERR_INCOMPLETE) { /* go on in the next turn */
        stream->has_fresh = true;
        logd_mark_dirty(stream->logd, stream);
    }
    reader->waits_for_keys = error == ERR_INCOMPLETE || error == ERR_OVERLOADED;
    return reader->waits_for_keys ? ERR_AGAIN : error;
}

static bool read_answer_visible(struct reader *reader)
{
    struct stream *stream = reader->stream;
    uint64_t corrupt_last = 0;
    int error = table_is_too_large(stream) ? ERR_QUOTA : 0;
    reader->waits_for_keys = table_is_scanning(stream);
    if (reader->waits_for_keys) {
        return false;
    }
    if ((reader->is_from_first || reader->search.order != NULL) &&
        reader->offset < stream->first_offset && search_is_set(&reader->search)) {
        reader->offset = stream->first_offset; /* retention went on while it waited */
    }
    if (error == 0 && reader->is_from_time) {
        error = stream_find_time(stream, reader->from_ts_us, &reader->offset);
        reader->is_from_time = error == ERR_AGAIN;
    }
    if (error == 0 && reader->last.wanted != 0) {
        error = find_last_matches(reader, &corrupt_last);
    }
    if (reader->last.wanted == 0 && reader->offset < removal_forgotten_below(stream)) {
        reader->forgotten_below = removal_forgotten_below(stream);
    }
    error = error == 0 ? pass_removed(reader) : error;
    if (error == 0 && !is_at_end(reader) && has_gaps(reader)) {
        error = search_answer(reader, &corrupt_last);
    } else if (error == 0) {
        error = plain_answer(reader, &corrupt_last);
    }
    if (error == 0 || error == ERR_AGAIN) {
        return error == 0;
    }
    if (error == ERR_CORRUPT) {
        answer_corrupt(reader, corrupt_last);
        return true;
    }
    struct answer_error answer = {.error = error};
    if (error == ERR_QUOTA) {
        answer.detail = stream->spec.table ? TABLE_IS_TOO_LARGE : KEYS_LACK_ROOM;
    }
    if (error == ERR_OUT_OF_RANGE) {
        answer.first_offset = stream->first_offset;
        answer.next_offset = stream->next_offset;
        read_index_error(stream, reader->ticket, &answer);
    } else {
        answer_error(stream->logd, reader->ticket, &answer);
    }
    return true;
}

/* Answer with records from reader->offset on. There must be some. Returns false if nothing was
 * answered: the object store has to send them first, or none of them is wanted. */
static bool read_answer(struct reader *reader)
{
    keep_show(reader->stream, reader->is_for_copy);
    bool has_answered = read_answer_visible(reader);
    keep_show(reader->stream, false);
    return has_answered;
}

/* --- waiting --- */

static void reader_free(struct reader *reader)
{
    struct logd *logd = reader->stream->logd;
    wheel_cancel(loop_wheel(logd->loop), &reader->timer);
    list_remove(&reader->link);
    logd->readers->waiting -= !list_is_linked(&reader->of_queue);
    list_remove(&reader->of_queue);
    list_remove(&reader->of_key);
    search_release(&reader->search);
    mem_free(reader);
}

static void reader_on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    struct reader *reader = ud;
    const struct stream *stream = reader->stream;
    struct stream_page empty = {0};
    uint64_t last;
    if (list_is_linked(&reader->of_key)) {
        reader->offset = stream->next_offset;
    }
    bool is_evicted = chunks_is_evicted(stream->logd->chunks, &stream->id, reader->offset);
    bool waits_for_turn =
        list_is_linked(&stream->read_rate_link) || scan_order_is_pending(reader->search.order);
    if (reader->waits_for_keys && !reader->has_waited) {
        answer_detail(stream->logd, reader->ticket, ERR_OVERLOADED, TABLE_IS_SCANNING);
    } else if (reader->waits_for_store && !is_evicted &&
               stream_is_corrupt(stream, reader->offset, &last)) {
        answer_corrupt(reader, last);
    } else if (reader->waits_for_store && waits_for_turn && !is_evicted) {
        loop_timer_start(stream->logd->loop, timer, STORE_WAIT_MS); /* other reads go first */
        return;
    } else if (reader->waits_for_store && reader->wait_ms != STORE_WAIT_MS) {
        reader->wait_ms = STORE_WAIT_MS; /* it has waited for the keys first */
        loop_timer_start(stream->logd->loop, timer, STORE_WAIT_MS - KEYS_WAIT_MS);
        return;
    } else if (reader->waits_for_store) {
        answer_status(reader->stream->logd, reader->ticket, ERR_TIER_UNAVAILABLE);
    } else {
        read_answer_page(reader, &empty);
    }
    reader_free(reader);
}

static bool reader_has_room(const struct reader *reader)
{
    return list_is_empty(&reader->stream->logd->readers->queues[reader->account]) &&
           unsent_has_room(reader->account);
}

static void reader_queue(struct reader *reader)
{
    struct logd *logd = reader->stream->logd;
    if (!list_is_linked(&reader->of_queue)) {
        wheel_cancel(loop_wheel(logd->loop), &reader->timer);
        list_push_back(&logd->readers->queues[reader->account], &reader->of_queue);
        logd->readers->waiting--;
        logd->readers->has_queued = true;
        loop_timer_start(logd->loop, &logd->readers->timer, 1);
    }
}

static struct list *bucket_of(const struct stream *stream, struct span key)
{
    struct readers *self = stream->logd->readers;
    if (self->buckets == NULL) {
        self->buckets = MEM_NEW_ARRAY(WATCH_BUCKETS, struct list);
        for (size_t i = 0; i < WATCH_BUCKETS; i++) {
            list_init(&self->buckets[i]);
        }
    }
    return &self->buckets[(table_hash(stream, key).words[0] + stream->log_group) % WATCH_BUCKETS];
}

/* Put a reader that goes on waiting into the right list of its stream. */
static void reader_keep(struct reader *reader)
{
    struct stream *stream = reader->stream;
    bool is_watcher = reader->search.key.size != 0 && reader->offset == stream->next_offset &&
                      reader->has_waited && !list_is_linked(&reader->of_queue) &&
                      table_peek(stream) != NULL;
    list_move_back(is_watcher ? &stream->watchers : &stream->readers, &reader->link);
    if (is_watcher) {
        list_push_back(bucket_of(stream, buf_span(&reader->search.key)), &reader->of_key);
    }
}

static void watcher_wake(struct reader *reader, uint64_t offset)
{
    reader->offset = offset;
    list_remove(&reader->of_key);
    list_move_back(&reader->stream->readers, &reader->link);
}

void readers_wake_key(struct stream *stream, struct span key, uint64_t offset)
{
    struct list *bucket = bucket_of(stream, key);
    LIST_EACH (struct reader, reader, bucket, of_key) {
        if (reader->stream == stream && span_equal(buf_span(&reader->search.key), key)) {
            watcher_wake(reader, offset);
        }
    }
}

void readers_wake_watchers(struct stream *stream, uint64_t offset)
{
    LIST_EACH (struct reader, reader, &stream->watchers, link) {
        watcher_wake(reader, offset);
    }
}

void readers_wake(struct stream *stream)
{
    struct list waiting;
    key_search_turn(stream);
    list_take_all(&waiting, &stream->readers);
    LIST_EACH (struct reader, reader, &waiting, link) {
        bool has_records = reader->offset < search_end(&reader->search, stream);
        if (has_records && !reader_has_room(reader)) {
            reader_queue(reader);
        }
        if (has_records && !list_is_linked(&reader->of_queue) && read_answer(reader)) {
            reader_free(reader);
        } else {
            reader_keep(reader);
        }
    }
    read_rate_end_readers(stream);
}

void readers_refuse(struct stream *stream, int error)
{
    ends_note(stream);
    read_index_refuse(stream, error);
    readers_wake_watchers(stream, stream->next_offset);
    LIST_EACH (struct reader, reader, &stream->readers, link) {
        answer_status(stream->logd, reader->ticket, error);
        reader_free(reader);
    }
}

void readers_forget(struct stream *stream)
{
    ends_note(stream);
    read_index_refuse(stream, 0);
    readers_wake_watchers(stream, stream->next_offset);
    LIST_EACH (struct reader, reader, &stream->readers, link) {
        reader_free(reader);
    }
}

/* --- the request --- */

static int read_find_start(struct stream *stream, const struct start_view *start, uint64_t end,
                           uint64_t *ret_offset)
{
    switch ((Railgun__Start__At) start->at) {
    case RAILGUN__START__AT__AT_DEFAULT:
        *ret_offset = start->offset != 0 ? start->offset : stream->first_offset;
        return 0;
    case RAILGUN__START__AT__AT_FIRST:
        *ret_offset = stream->first_offset;
        return 0;
    case RAILGUN__START__AT__AT_LATEST:
        *ret_offset = end;
        return 0;
    case RAILGUN__START__AT__AT_LAST_N:
        *ret_offset = removal_newest(stream, end, start->offset);
        return table_is_scanning(stream) ? ERR_OVERLOADED : 0;
    case RAILGUN__START__AT__AT_OFFSET:
        *ret_offset = start->offset;
        return 0;
    case RAILGUN__START__AT__AT_TIMESTAMP:
        return stream_find_time(stream, start->ts_us, ret_offset);
    case _RAILGUN__START__AT_IS_INT_SIZE:
    default:
        return ERR_BAD_REQUEST;
    }
}

static uint64_t read_bounded(uint64_t wanted, uint64_t absent, uint64_t most)
{
    return wanted == 0 ? absent : wanted < most ? wanted : most;
}

/* With a key or a filter, "the last N" counts the matches. */
static void count_from_end(struct reader *reader, uint64_t count)
{
    const struct search *search = &reader->search;
    if (count == 0 || search->only_counts || (search->key.size == 0 && search->filter == NULL)) {
        return;
    }
    reader->offset = reader->stream->first_offset;
    reader->is_from_first = true;
    if (!search->last_per_key || search->key.size == 0) { /* otherwise at most one record matches */
        reader->last_end = search_end(search, reader->stream);
        reader->last = last_matches_begin(count, reader->last_end);
    }
}

/* Takes the reader's search. Only the bus's credit limits the reads that lack room. */
static void readers_wait(struct readers *self, struct reader *wanted, bool lacks_room)
{
    struct logd *logd = self->logd;
    if (!lacks_room && self->waiting >= logd->options.readers_max) {
        (*logd->count.overloaded)++;
        answer_detail(logd, wanted->ticket, ERR_OVERLOADED, "too many reads wait for new records");
        return;
    }
    struct reader *reader = MEM_NEW(struct reader);
    *reader = *wanted;
    wanted->search = (struct search){0};
    list_init(&reader->of_queue);
    list_init(&reader->of_key);
    list_push_back(&reader->stream->readers, &reader->link);
    wheel_timer_init(&reader->timer, reader_on_timer, reader);
    loop_timer_start(logd->loop, &reader->timer, reader->wait_ms);
    self->waiting++;
    if (lacks_room) {
        reader_queue(reader);
    }
}

static void readers_begin(struct readers *self, struct reader *reader)
{
    if ((reader->is_from_time || !is_at_end(reader)) && read_answer(reader)) {
        return;
    }
    if (reader->is_from_time || !is_at_end(reader)) {
        reader->waits_for_store = true;
        reader->may_wait = false;
        reader->wait_ms = reader->waits_for_keys ? KEYS_WAIT_MS : STORE_WAIT_MS;
        readers_wait(self, reader, false);
    } else if (reader->may_wait) {
        reader->has_waited = true;
        readers_wait(self, reader, false);
    } else {
        struct stream_page empty = {0};
        read_answer_page(reader, &empty);
    }
}

void readers_turn(struct readers *self)
{
    if (!self->has_queued) {
        return;
    }
    self->has_queued = false;
    for (unsigned i = 0; i < UNSENT_ACCOUNTS; i++) {
        struct list *queue = &self->queues[i];
        for (int left = TURN_READS; left != 0 && !list_is_empty(queue) && unsent_has_room(i);
             left--) {
            struct reader *queued = LIST_ENTRY(queue->next, struct reader, of_queue);
            struct reader reader = *queued;
            queued->search = (struct search){0};
            reader_free(queued);
            if (reader.is_relative && !reader.has_waited) { /* retention may have gone on */
                reader.offset = max_u64(reader.offset, reader.stream->first_offset);
            }
            reader.may_wait = false; /* its time must not begin again */
            readers_begin(self, &reader);
            search_release(&reader.search);
        }
        self->has_queued |= !list_is_empty(queue);
    }
    if (self->has_queued) {
        loop_timer_start(self->logd->loop, &self->timer, 1);
    }
}

/* Records never change, and none comes back. So if as many are kept as the reader holds, they are
 * the same ones. */
static bool holds_page(const struct reader *reader, const struct read_view *read)
{
    struct stream *stream = reader->stream;
    return read->held_count != 0 && !reader->is_relative && !search_is_set(&reader->search) &&
           !stream->spec.table && !table_is_scanning(stream) &&
           reader->offset >= stream->first_offset && reader->offset < read->held_end &&
           read->held_end <= search_end(&reader->search, stream) &&
           removal_kept(stream, reader->offset, read->held_end) == read->held_count;
}

void readers_handle(const struct request *request)
{
    struct readers *self = request->logd->readers;
    struct stream *stream = request->stream;
    const struct read_view *read = request->fields;
    struct logd *logd = self->logd;
    (*logd->count.reads)++;
    struct start_view start;
    const char *problem = NULL;
    char detail[100];
    struct answer_error refusal = {0};
    struct reader reader = {.stream = stream, .ticket = request->message->ticket};
    if (start_view_read(read->start, &start) != 0) {
        refusal = (struct answer_error){.error = ERR_BAD_REQUEST, .detail = "Read"};
    } else if ((problem = search_init(&reader.search, read)) != NULL) {
        (void) snprintf(detail, sizeof(detail), "filter or key: %s", problem);
        refusal = (struct answer_error){.error = ERR_BAD_REQUEST, .detail = detail};
    } else if (stream_is_gone(stream)) {
        refusal.error = ERR_STREAM_DELETED;
    } else if (stream_is_other(stream, read->stream_id)) {
        refusal =
            (struct answer_error){.error = ERR_STREAM_CHANGED, .stream_id = stream_id(stream)};
    } else {
        refusal.error =
            read_find_start(stream, &start, search_end(&reader.search, stream), &reader.offset);
        reader.is_from_time = refusal.error == ERR_AGAIN;
        reader.is_from_end = start.at == RAILGUN__START__AT__AT_LAST_N;
        reader.is_from_first = start.at == RAILGUN__START__AT__AT_FIRST ||
                               (start.at == RAILGUN__START__AT__AT_DEFAULT && start.offset == 0);
        reader.is_relative = reader.is_from_first || reader.is_from_end ||
                             start.at == RAILGUN__START__AT__AT_TIMESTAMP;
        reader.from_ts_us = start.ts_us;
        count_from_end(&reader, reader.is_from_end ? start.offset : 0);
        refusal.error = reader.is_from_time ? 0 : refusal.error;
    }
    if (refusal.error != 0) {
        answer_error(logd, request->message->ticket, &refusal);
        search_release(&reader.search);
        return;
    }
    reader.records_max =
        (uint32_t) read_bounded(read->max_records, READ_RECORDS_DEFAULT, READ_RECORDS_MAX);
    reader.bytes_max = read_bounded(read->max_bytes, READ_BYTES_DEFAULT, READ_BYTES_MAX);
    reader.wait_ms = (uint32_t) read_bounded(read->wait_ms, 0, READ_WAIT_MS_MAX);
    reader.packed_codecs = read->packed_codecs;
    reader.fetcher = start.at == RAILGUN__START__AT__AT_OFFSET ? read->fetcher : 0;
    reader.asked_offset = reader.offset;
    reader.takes_skips = read->takes_skips;
    reader.is_for_copy = read->for_copy && !search_is_set(&reader.search);
    reader.may_wait = reader.wait_ms != 0 && !logd->draining && !read->count_matches;
    reader.account = (unsigned) (bus_link_id(request->link) % UNSENT_ACCOUNTS);
    if (read->sought_keys.count != 0) {
        sought_keys_answer(stream, reader.ticket, read->sought_keys);
    } else if (holds_page(&reader, read)) {
        struct stream_page held = {.base_offset =
                                       offset_set_skip(removal_hidden(stream), reader.offset),
                                   .count = read->held_count};
        reader.offset = read->held_end;
        read_answer_page(&reader, &held);
    } else if (is_at_end(&reader) || reader_has_room(&reader)) {
        readers_begin(self, &reader);
    } else {
        readers_wait(self, &reader, true);
    }
    search_release(&reader.search);
}
