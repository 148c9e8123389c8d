/* read: GET /v1/streams/S/records, as JSON Lines or as Server-Sent Events.
 * A reader asks for page after page through its session, which checks its rights. At the end
 * of the stream it joins a *tail*: one waiting Read for all readers at the same offset, whatever
 * their filters, so that idle readers cost logd nothing. A tail has no session, so its
 * readers' rights must be checked for each of its pages. */
#include "frontd/http/api/records.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/show/position.h"
#include "common/show/record_json.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/catalog/topic.h"
#include "frontd/gateway/walk.h"
#include "frontd/stream/partitions/partitions.h"
#include "frontd/session/auth.h"
#include "frontd/stream/crowd.h"
#include "frontd/stream/to_logd.h"

WEB_FILE(records_json, "frontd/http/api/records.json");

enum {
    PAGE_BYTES = 512 << 10,
    PAGE_RECORDS = 8192,
    TAIL_BYTES = 192 << 10,
    TAIL_TURN_BYTES = 16 << 20, /* for all readers of a tail, each of which gets a copy */
    EVENT_BYTES = 128,          /* besides its record */
    TAIL_WAIT_MS = 3000,        /* short: a cut link shows only after it and timeouts.request */
    WAIT_MS_MAX = 300000,
    HELD_BYTES = 2 << 20,
    REVERSED_BYTES_MAX = 16 << 20,
    POSITION_MS = 2000, /* between two IDs that stand for records which a filter has left out */
};

struct readers {
    struct hash *tails; /* by cursor */
    struct buf text;    /* of the current page */
};

/* Where a reader is. The ID is nil before it knows its stream. */
struct cursor {
    struct uuid stream_id;
    uint64_t offset;
};

struct tail {
    struct readers *of;
    struct cursor at;
    struct list readers;
};

struct reader {
    struct web_call *call;
    struct list of_tail;
    struct cursor at;
    uint64_t left; /* how many records it may still get */
    uint64_t end;  /* it stops before this offset */
    uint64_t to;   /* the offset that the parameter `to` stands for; UINT64_MAX: none */
    bool seeks_to; /* the open Read only finds that offset; then it begins at `from` */
    struct position from;
    bool is_newest_first;
    bool shows_amqp;
    bool is_events;
    bool may_wait;            /* JSON Lines: for the first record */
    struct wheel_timer timer; /* ends that wait */

    /* for reads by key; the texts belong to the call */
    const char *filter_text; /* NULL: none */
    struct key_filter *filter;
    const char *key; /* NULL: any */
    bool last_per_key;
    bool has_limit;
    bool has_gaps; /* records are removed, so a limit does not say where the response ends */
    bool has_caught_up;
    bool is_watcher;
    uint64_t start_offset; /* 0: it has named none */
    uint64_t watches_from; /* deletions below it do not concern the reader; 0: no page has come */
    uint64_t forgotten_below; /* the highest of all pages */
    struct buf held;          /* JSON Lines: they wait until Railgun-Next-Offset is known */
    uint64_t told;            /* events: the offset after the last ID */
    uint64_t told_ms;         /* when there was last an ID without an event */

    bool has_event_id; /* `at` comes from one, or events were sent */
    bool is_of_topic;  /* then `topic` does the rest */
    struct api_topic_reader topic;
};

static struct read_ok_view page_of(struct span meta, struct span batch)
{
    struct read_ok_view page = read_ok_view(meta);
    page.batch = batch;
    return page;
}

static bool is_by_key(const struct reader *self)
{
    return self->filter != NULL || self->key != NULL || self->last_per_key;
}

/* Write the records of the page that the reader wants, and move the reader behind them. */
static void page_write(const struct read_ok_view *page, struct reader *reader, struct buf *out)
{
    const struct uuid *events_of = reader->is_events ? &reader->at.stream_id : NULL;
    struct span key = span_or_empty(reader->key);
    struct record_walk walk = record_walk_of_page(page, page->batch);
    char id[UUID_TEXT_SIZE];
    buf_reset(out);
    if (events_of != NULL) {
        uuid_format(events_of, id);
    }
    while (walk.taken < page->count && record_walk_next(&walk)) {
        uint64_t offset = walk.offset;
        if (reader->left == 0 || offset >= reader->end) {
            reader->at.offset = min_u64(offset, reader->end);
            return;
        }
        if ((key.size != 0 && !span_equal(key, walk.record.key)) ||
            !key_filter_matches(reader->filter, walk.record.key)) {
            continue; /* the page is from a tail */
        }
        reader->left--;
        reader->told = offset + 1;
        if (events_of != NULL) {
            buf_append_text(out, "id: ");
            buf_append_text(out, id);
            buf_append_byte(out, ':');
            json_unsigned(out, offset);
            buf_append_text(out, "\ndata: ");
        }
        record_json_write(out, offset, walk.ts_us, &walk.record);
        if (reader->shows_amqp) {
            api_add_amqp(out, &walk.record);
        }
        if (events_of != NULL) {
            buf_append_byte(out, '\n');
        }
    }
    reader->at.offset = min_u64(page->next_offset, reader->end);
}

static void put_read(struct buf *out, struct span name, const struct uuid *stream_id,
                     struct position from, uint64_t records, uint64_t bytes)
{
    pb_append_bytes(out, READ__STREAM, name);
    gateway_put_start(out, READ__START, from.at, from.value);
    VIEW_WRITE(out, read, WITH(max_records, (uint32_t) records), WITH(max_bytes, bytes),
               .takes_skips = true);
    if (!uuid_is_nil(stream_id)) {
        pb_append_bytes(out, READ__STREAM_ID, uuid_span(stream_id));
    }
}

static struct position position_of(const struct cursor *at)
{
    return (struct position){RAILGUN__START__AT__AT_OFFSET, at->offset};
}

/* Events of a plain stream go on in all partitions when the stream becomes a topic. */
static void reader_begin_topic(struct reader *self, struct position from)
{
    struct api_topic_reader *topic = &self->topic;
    self->is_of_topic = true;
    topic->shows_amqp = self->shows_amqp;
    if (web_param(self->call, "to") != NULL || self->is_newest_first) {
        web_fail(self->call, ERR_BAD_REQUEST,
                 "to and newest_first need a single partition, such as NAME._p0");
    }
    if (self->has_event_id) {
        partitions_cursor_at(&topic->cursor, self->at.offset);
        topic->stream_id = self->at.stream_id;
    }
    topic->from = from;
    topic->left = self->left;
    topic->has_limit = self->has_limit;
    topic->is_events = self->is_events;
    topic->last_per_key = self->last_per_key;
    topic->has_caught_up = self->has_caught_up;
    self->call->ends_with_client = true;
}

static void reader_ask(struct reader *self, struct position from)
{
    if (!self->is_of_topic && (self->topic.cursor.size != 0 || api_names_topic(self->call))) {
        reader_begin_topic(self, from);
    }
    if (self->is_of_topic) {
        api_topic_ask(self->call, &self->topic);
        return;
    }
    LOCAL_BUF(read);
    uint64_t records = min_u64(min_u64(self->left, self->end - self->at.offset), PAGE_RECORDS);
    put_read(&read, span_of(web_param(self->call, "stream")), &self->at.stream_id, from,
             max_u64(records, 1), PAGE_BYTES);
    if (self->filter != NULL) {
        pb_append_bytes(&read, READ__FILTER, span_of(self->filter_text));
    }
    if (self->key != NULL) {
        pb_append_bytes(&read, READ__KEY, span_of(self->key));
    }
    VIEW_WRITE(&read, read, .last_per_key = self->last_per_key, .whole_topic = true);
    web_ask(self->call, 0, BODY(READ), buf_span(&read));
}

/* --- tails --- */

static void reader_take(struct reader *self, const struct read_ok_view *page, struct span events);
static void reader_room(struct web_call *call);

/* With many readers, take only the beginning of the page. They get the rest from the next tail. */
static void tail_cut(const struct tail *self, struct read_ok_view *page)
{
    uint64_t readers = 0;
    uint32_t count = 0;
    LIST_FOREACH (&self->readers, node) {
        readers++;
    }
    uint64_t bytes = TAIL_TURN_BYTES / max_u64(readers, 1);
    if (readers != 0 && page->count != 0) {
        (void) batch_slice(page->batch, 0, (uint32_t) (bytes / EVENT_BYTES + 1), bytes,
                           &page->batch, &count); /* it has a record */
    }
    if (count < page->count) {
        struct view_list skips = page->skips;
        uint64_t skip = 0;
        page->count = count;
        page->next_offset = page->base_offset + count;
        for (uint32_t i = 0; i < count && view_next_number(&skips, &skip); i++) {
            page->next_offset += skip;
        }
    }
}

static void tail_done(struct request *request, enum bus_outcome outcome,
                      const struct bus_message *reply)
{
    struct tail *self = request->ud;
    LOCAL_BUF(events);
    bool is_read = outcome == BUS_OK && reply->status == 0;
    struct read_ok_view page =
        is_read ? page_of(reply->meta, reply->body.bytes) : (struct read_ok_view){0};
    (void) hash_remove(self->of->tails, span_make(&self->at, sizeof(self->at)));
    tail_cut(self, &page);
    struct reader all = {.at = self->at, .left = UINT64_MAX, .end = UINT64_MAX, .is_events = true};
    page_write(&page, &all, &events);
    LIST_POP_EACH (struct reader, reader, &self->readers, of_tail) {
        struct span stream =
            topic_real_name(request->frontd->catalog, reader->call->session->namespace_,
                            span_of(web_param(reader->call, "stream")));
        if (!auth_still_allows(reader->call->session, ACCESS_SUB, stream, span_of(""))) {
            web_fail(reader->call, ERR_DENIED, AUTH_RIGHT_LOST);
            continue;
        }
        /* Only logd knows the last records of keys, and only a reader's own Read takes turns. */
        if (page.count != 0 &&
            (reader->last_per_key || crowd_must_wait(reader->call->session, events.size))) {
            reader_room(reader->call);
        } else if (is_read) {
            reader_take(reader, &page, buf_span(&events));
        } else if (outcome == BUS_OK && reply->meta.size != 0) {
            web_fail_with(reader->call, reply->meta);
        } else {
            web_fail(reader->call, outcome == BUS_OK ? reply->status : ERR_NO_QUORUM,
                     outcome == BUS_OK ? NULL : "the stream does not answer");
        }
    }
    mem_free(self);
}

/* Returns false if the stream has changed, which the reader's own Read will tell it. */
static bool tail_join(struct reader *reader)
{
    struct web_call *call = reader->call;
    struct frontd *frontd = call->frontd;
    struct readers *of = call->part;
    const struct catalog_stream *stream = api_stream_of(call);
    if (stream == NULL || !uuid_equal(&stream->id, &reader->at.stream_id) ||
        api_names_topic(call)) {
        return false;
    }
    struct tail *self = hash_get(of->tails, span_make(&reader->at, sizeof(reader->at)));
    if (self != NULL) {
        list_push_back(&self->readers, &reader->of_tail);
        return true;
    }
    self = MEM_NEW(struct tail);
    self->of = of;
    self->at = reader->at;
    list_init(&self->readers);
    list_push_back(&self->readers, &reader->of_tail);
    (void) hash_put(of->tails, span_make(&self->at, sizeof(self->at)), self); /* the key is new */

    LOCAL_BUF(read);
    struct request *request = frontd_request_new(frontd, tail_done);
    request->ud = self;
    put_read(&read, stream->name, &stream->id, position_of(&self->at), PAGE_RECORDS, TAIL_BYTES);
    pb_append_varint(&read, READ__WAIT_MS, TAIL_WAIT_MS);
    to_logd_ask(frontd->logd, request, RAILGUN__BUS_TYPE__BUS_LOG_READ, stream, buf_span(&read),
                TAIL_WAIT_MS);
    return true;
}

/* --- a reader --- */

/* Without data, an ID is no event. But a browser resumes there if it gets no other. */
static void reader_tell_position(struct reader *self)
{
    char text[UUID_TEXT_SIZE + 32];
    const char *id = UUID_TEXT(&self->at.stream_id);
    (void) snprintf(text, sizeof(text), "id: %s:%" PRIu64 "\n\n", id, self->at.offset - 1);
    web_write(self->call, span_of(text));
    self->told = self->at.offset;
    self->told_ms = loop_now_ms(self->call->frontd->loop);
}

static void reader_begin(struct reader *self, uint64_t stream_end)
{
    char text[UUID_TEXT_SIZE + 32];
    const char *id = UUID_TEXT(&self->at.stream_id);
    web_add_header(self->call, "Railgun-Stream-Id", span_of(id));
    if (self->is_events) {
        web_begin(self->call, WEB_EVENTS);
        self->has_event_id = true;
        reader_tell_position(self);
        return;
    }
    uint64_t available = stream_end > self->at.offset ? stream_end - self->at.offset : 0;
    self->end = self->at.offset + min_u64(self->left, available);
    wheel_cancel(loop_wheel(self->call->frontd->loop), &self->timer);
    (void) snprintf(text, sizeof(text), "%" PRIu64, self->end);
    web_add_header(self->call, "Railgun-Next-Offset", span_of(text));
    web_begin(self->call, WEB_JSON_LINES);
}

static void reader_room(struct web_call *call)
{
    struct reader *self = call->ud;
    reader_ask(self, position_of(&self->at));
}

/* Keep the lines of a read by key until it is known where the response ends. */
static void reader_hold(struct reader *self, struct span lines, uint64_t stream_end)
{
    buf_append(&self->held, lines);
    bool has_any = self->held.size != 0;
    bool is_done = self->left == 0 || (self->has_limit && self->held.size >= HELD_BYTES) ||
                   (self->at.offset >= stream_end && (has_any || !self->may_wait));
    if (is_done || (has_any && !self->has_limit)) {
        reader_begin(self, is_done ? self->at.offset : stream_end);
        web_write(self->call, buf_span(&self->held));
        buf_release(&self->held);
    }
}

/* Keep all lines, and at the end send them in reverse order. */
static void reader_hold_all(struct reader *self, struct span lines)
{
    buf_append(&self->held, lines);
    if (self->held.size > REVERSED_BYTES_MAX) {
        web_fail(self->call, ERR_TOO_LARGE,
                 "newest_first: the records have more than 16 MiB. Ask for fewer with from=-N");
        return;
    }
    if (!web_keep_body(self->call, self->held.capacity) || self->at.offset < self->to) {
        return;
    }
    LOCAL_BUF(reversed);
    for (size_t end = self->held.size; end != 0;) {
        const uint8_t *before = memrchr(self->held.data, '\n', end - 1);
        size_t start = before != NULL ? (size_t) (before + 1 - self->held.data) : 0;
        buf_append(&reversed, span_make(self->held.data + start, end - start));
        end = start;
    }
    buf_release(&self->held);
    reader_begin(self, self->at.offset);
    web_write(self->call, buf_span(&reversed));
}

/* A watcher that begins at an offset continues the work of an earlier one. Returns false after
 * web_fail. */
static bool reader_check_deletions(struct reader *self, const struct read_ok_view *page)
{
    if (!self->is_watcher) {
        return true;
    }
    if (self->watches_from == 0) {
        self->watches_from = self->start_offset > 1 ? self->start_offset : page->end_offset;
    }
    self->forgotten_below = max_u64(self->forgotten_below, page->forgotten_below);
    if (self->forgotten_below > self->watches_from) {
        web_fail(
            self->call, ERR_OUT_OF_RANGE,
            "the watcher may have missed a deletion, whose tombstone is gone: read all keys again");
        return false;
    }
    return true;
}

/* `events` is the whole page as events if it comes from a tail, else empty. */
static void reader_take(struct reader *self, const struct read_ok_view *page, struct span events)
{
    struct web_call *call = self->call;
    struct readers *readers = call->part;
    if (!reader_check_deletions(self, page)) {
        return;
    }
    self->has_gaps = self->has_gaps || page->table ||
                     (page->count != 0 ? page->next_offset - page->base_offset != page->count
                                       : page->next_offset < page->end_offset);
    bool holds =
        (is_by_key(self) || self->is_newest_first || (self->has_gaps && self->has_limit)) &&
        !self->is_events && !web_has_begun(call);
    uint64_t end_offset = min_u64(page->end_offset, self->to);
    if (self->is_newest_first) {
        self->end = self->to = end_offset; /* else later records would join the last N */
    }
    self->may_wait = self->may_wait && page->next_offset < self->to;
    if (!web_has_begun(call)) {
        (void) uuid_from_bytes(page->stream_id, &self->at.stream_id); /* logd sends 16 bytes */
        self->at.offset = page->count != 0 ? page->base_offset : page->next_offset;
        if (!holds && (page->count != 0 || !self->may_wait)) {
            reader_begin(self, end_offset);
        }
    } else if (self->last_per_key && !self->is_events) {
        self->end = end_offset; /* else a key that has changed meanwhile would be missing */
    }
    /* Decided before the page is written, so that logd reads while the client does. */
    bool has_room = web_has_room(call);
    bool is_in_step = self->is_events && events.size != 0; /* with the other readers of a tail */
    if (is_in_step && !is_by_key(self) && self->left >= page->count &&
        page->next_offset <= self->end) {
        self->left -= page->count;
        self->told = self->at.offset = page->next_offset;
    } else {
        page_write(page, self, &readers->text);
        events = buf_span(&readers->text);
    }
    if (self->is_newest_first) {
        reader_hold_all(self, events);
    } else if (holds) {
        reader_hold(self, events, end_offset);
    } else {
        web_write(call, events);
    }
    if (self->is_events && self->last_per_key && page->table && !self->has_caught_up &&
        self->at.offset >= page->end_offset) {
        self->has_caught_up = true;
        web_write(call, span_of("event: caught_up\ndata: {}\n\n"));
    }
    if (self->is_events && self->told < self->at.offset &&
        (self->told < self->forgotten_below ||
         loop_now_ms(call->frontd->loop) - self->told_ms >= POSITION_MS)) {
        reader_tell_position(self); /* or retention might pass the offset where it resumes */
    }
    if (web_has_begun(call) && (self->left == 0 || self->at.offset >= self->end)) {
        web_end(call);
    } else if (has_room &&
               ((!is_in_step && self->at.offset < page->end_offset) || !tail_join(self))) {
        reader_room(call);
    }
}

static void reader_stop_waiting(struct reader *self)
{
    self->may_wait = false;
    self->topic.until_ms = 0;
    if (!web_has_begun(self->call) && list_is_linked(&self->of_tail)) {
        list_remove(&self->of_tail);
        reader_room(self->call); /* a silent tail does not prove that there is no record */
    }
}

static void reader_on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    reader_stop_waiting(ud);
}

/* Take the page that begins at the position `to`, and start to read. */
static void reader_found_end(struct reader *self, struct read_ok_view page)
{
    self->seeks_to = false;
    self->end = self->to = page.count != 0 ? page.base_offset : page.next_offset;
    (void) uuid_from_bytes(page.stream_id, &self->at.stream_id); /* logd sends 16 bytes */
    reader_ask(self, self->from);
}

static void reader_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct reader *self = call->ud;
    if (answer->type == BODY(READ_OK) && self->seeks_to) {
        reader_found_end(self, read_ok_view(answer->body));
    } else if (answer->type == BODY(READ_OK) && read_ok_view(answer->body).has_cursor) {
        if (!self->is_of_topic) { /* the catalogue had not shown the topic yet */
            reader_begin_topic(self, self->from);
        }
        api_topic_take(call, &self->topic, answer);
    } else if (answer->type == BODY(READ_OK) && self->is_of_topic) {
        web_fail(call, ERR_BAD_REQUEST, "a cursor belongs to a whole topic: use the topic's name");
    } else if (answer->type == BODY(READ_OK)) {
        struct read_ok_view page = page_of(answer->body, answer->batch);
        reader_take(call->ud, &page, (struct span){0});
    } else if (answer->type == BODY(GO_AWAY)) {
        reader_stop_waiting(call->ud);
    }
}

static void reader_end(struct web_call *call)
{
    struct reader *self = call->ud;
    list_remove(&self->of_tail);
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    key_filter_destroy(&self->filter);
    buf_release(&self->held);
    api_topic_release(&self->topic);
}

/* Read an event's ID, STREAM_ID:OFFSET, as the position after it. */
static bool parse_event_id(const char *text, struct cursor *ret_at)
{
    struct api_tag id;
    if (!api_id_parse(span_of(text), &id)) {
        return false;
    }
    *ret_at = (struct cursor){id.stream_id, id.offset + 1};
    return true;
}

/* Returns false after web_fail. */
static bool read_from(struct reader *self, struct position *ret_from)
{
    const char *last = web_header(self->call, "Last-Event-ID");
    const char *from = web_param(self->call, "from");
    if (last == NULL || last[0] == 0) { /* as libraries that imitate EventSource send it */
        last = web_param(self->call, "lastEventId");
    }
    bool resumes = last != NULL && last[0] != 0;
    from = resumes ? last : from != NULL ? from : "first";
    if (parse_event_id(from, &self->at)) {
        *ret_from = position_of(&self->at);
        self->has_event_id = true;
    } else if (api_topic_cursor_parse(span_of(from), &self->topic)) {
        *ret_from = (struct position){RAILGUN__START__AT__AT_FIRST, 0};
    } else if (resumes || position_parse(from, ret_from) != 0) {
        web_fail(self->call, ERR_BAD_REQUEST,
                 resumes ? "Last-Event-ID is not the ID of an event: STREAM_ID:OFFSET"
                         : "from: must be first, latest, an offset, -N for the last N, @TIME "
                           "(@2026-11-20T21:40:22Z), or the ID of an event");
        return false;
    }
    return true;
}

/* Read the parameter stream_id, after read_from. Returns false after web_fail. */
static bool read_stream_id(struct reader *self)
{
    const struct uuid *known = self->has_event_id ? &self->at.stream_id : &self->topic.stream_id;
    struct uuid id = *known;
    if (!web_param_uuid(self->call, "stream_id", &id)) {
        return false;
    }
    if (!uuid_is_nil(known) && !uuid_equal(known, &id)) {
        web_fail(self->call, ERR_STREAM_CHANGED,
                 "stream_id: the event's ID or the cursor belongs to another stream");
        return false;
    }
    self->at.stream_id = self->topic.stream_id = id;
    return true;
}

/* Read the parameters `to` and newest_first, after all others. Returns false after web_fail. */
static bool read_end(struct reader *self, struct position *ret_to)
{
    struct web_call *call = self->call;
    const char *text = web_param(call, "to");
    bool waits = self->is_events || self->may_wait;
    const char *problem = NULL;
    *ret_to = (struct position){RAILGUN__START__AT__AT_OFFSET, UINT64_MAX};
    if (!web_param_flag(call, "newest_first", &self->is_newest_first)) {
        return false;
    }
    if (text != NULL && position_parse(text, ret_to) != 0) {
        problem = "to: must be latest, an offset, -N or @TIME (@2026-11-20T21:40:22Z)";
    } else if (waits && ret_to->at != RAILGUN__START__AT__AT_OFFSET) {
        problem = "to: with wait or events, it must be an offset";
    } else if (text != NULL && self->last_per_key) {
        problem = "to does not work with last_per_key";
    } else if (self->is_newest_first && (waits || self->has_limit || self->last_per_key)) {
        problem = "newest_first does not work with limit, wait, last_per_key or events. For the "
                  "last N records, give from=-N";
    }
    if (problem != NULL) {
        web_fail(call, ERR_BAD_REQUEST, problem);
    }
    return problem == NULL;
}

static const char *filter_problem(struct span text)
{
    if (text.size == 0 || text.data[text.size - 1] == '.' || text.data[text.size - 1] == ',') {
        return "it seems to be cut off: in a URL, write # as %23";
    }
    return pb_is_text(text) ? key_filter_check(text) : "it is not UTF-8";
}

bool api_check_keys(struct web_call *call)
{
    char detail[100];
    const char *text = web_param(call, "filter");
    const char *problem = text != NULL ? filter_problem(span_of(text)) : NULL;
    const char *key = web_param(call, "key");
    if (problem != NULL || (key != NULL && key[0] == 0)) {
        (void) snprintf(detail, sizeof(detail), "%s: %s", problem != NULL ? "filter" : "key",
                        problem != NULL ? problem : "it is empty");
        web_fail(call, ERR_BAD_REQUEST, detail);
        return false;
    }
    return true;
}

/* Returns false after web_fail. */
static bool read_keys(struct reader *self)
{
    const char *text = self->filter_text = web_param(self->call, "filter");
    self->key = web_param(self->call, "key");
    self->filter = key_filter_new(span_or_empty(text));
    return web_param_flag(self->call, "last_per_key", &self->last_per_key);
}

static struct reader *reader_new(struct web_call *call)
{
    static const struct web_events events = {
        .on_answer = reader_answer, .on_room = reader_room, .on_end = reader_end};
    struct reader *self = web_use_state(call, &events, sizeof(*self));
    *self = (struct reader){.call = call, .left = UINT64_MAX, .end = UINT64_MAX, .to = UINT64_MAX};
    list_init(&self->of_tail);
    wheel_timer_init(&self->timer, reader_on_timer, self);
    return self;
}

static void read_records(struct web_call *call)
{
    struct reader *self = reader_new(call);
    struct position to;
    uint64_t wait_ms = 0;
    if (!read_from(self, &self->from) || !read_stream_id(self) || !api_check_keys(call) ||
        !read_keys(self) || !web_param_number(call, "limit", UINT64_MAX, &self->left) ||
        !web_param_flag(call, "amqp", &self->shows_amqp) ||
        !web_param_duration(call, "wait", WAIT_MS_MAX, &wait_ms)) {
        return;
    }
    self->is_events = web_header_has(call, "Accept", WEB_EVENTS);
    self->may_wait = !self->is_events && wait_ms != 0 && self->left != 0;
    self->has_limit = self->left != UINT64_MAX;
    if (!read_end(self, &to)) {
        return;
    }
    self->is_watcher =
        self->last_per_key && (self->is_events || (self->may_wait && !self->has_limit));
    self->start_offset = self->from.at == RAILGUN__START__AT__AT_OFFSET ? self->from.value : 0;
    /* else a client that gives up counts until the wait or the search is over */
    call->ends_with_client = self->may_wait || is_by_key(self);
    if (self->may_wait) {
        loop_timer_start(call->frontd->loop, &self->timer, wait_ms);
        self->topic.until_ms = loop_now_ms(call->frontd->loop) + wait_ms;
    }
    self->seeks_to = to.at != RAILGUN__START__AT__AT_OFFSET;
    if (self->seeks_to) {
        LOCAL_BUF(read);
        put_read(&read, span_of(web_param(call, "stream")), &self->at.stream_id, to, 1, 1);
        web_ask(call, 0, BODY(READ), buf_span(&read));
        return;
    }
    self->end = self->to = to.value;
    reader_ask(self, self->from);
}

static void *readers_open(struct frontd *frontd)
{
    struct readers *self = OWNER_NEW(frontd->owner, struct readers);
    owner_buf(frontd->owner, &self->text);
    self->tails = owner_hash(frontd->owner, NULL); /* they end with their requests */
    return self;
}

static const struct web_route routes[] = {
    {"GET", "/v1/streams/{stream}/records", read_records,
     "from to stream_id limit wait filter key last_per_key newest_first amqp lastEventId", 0},
    {0},
};

const struct web_part api_read = {.routes = routes, .openapi = records_json, .open = readers_open};
