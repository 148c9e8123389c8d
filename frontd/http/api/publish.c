/* publish: POST /v1/streams/S/records, and setting a timer. The body is one record, or JSON Lines.
 * Lines are stored in batches, of which one is open at a time while the next one is filled. So the
 * stored lines are always the first ones of the body. Must never count a line as stored before its
 * PublishOk. */
#include "frontd/http/api/publish.h"

#include <inttypes.h>
#include <strings.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/show/record_json.h"
#include "common/show/timers.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/http/api/timers.h"
#include "frontd/session/quotas.h"

enum {
    BATCH_BYTES = 1 << 20,
    LINGER_MS = 20,      /* of a body without a length: how long lines wait for more */
    ESCAPED_SIZE = 6,    /* \u0000 for a byte */
    LINE_MORE = 4 << 10, /* names of fields, and spaces */
    TIMER_HEADERS = 2,   /* that each run of a timer gets */
};

/* --- the request --- */

bool api_is_json_lines(const struct web_call *call)
{
    static const char *const types[] = {WEB_JSON_LINES, "application/ndjson", "application/jsonl",
                                        "application/jsonlines", "application/x-jsonlines"};
    const char *type = web_header(call, "Content-Type");
    size_t size = type != NULL ? strcspn(type, "; ") : 0;
    for (size_t i = 0; size != 0 && i < sizeof(types) / sizeof(types[0]); i++) {
        if (strlen(types[i]) == size && strncasecmp(type, types[i], size) == 0) {
            return true;
        }
    }
    return false;
}

uint64_t api_batch_bytes(const struct web_call *call, uint64_t bytes_max)
{
    uint64_t rate = quotas_publish_rate(call->session);
    return rate != 0 ? min_u64(rate, bytes_max) : bytes_max;
}

bool api_key_and_headers(struct web_call *call, struct span *ret_key, struct buf *headers)
{
    static const char prefix[] = "Railgun-Header-";
    const char *key = web_param(call, "key");
    const char *name = NULL;
    const char *value = NULL;
    key = key != NULL ? key : web_header(call, "Railgun-Key");
    *ret_key = key != NULL ? span_of(key) : (struct span){0};
    for (size_t at = 0; web_next_header(call, &at, &name, &value);) {
        if ((name[0] | ' ') != 'r' || strncasecmp(name, prefix, strlen(prefix)) != 0) {
            continue;
        }
        if (name[strlen(prefix)] == 0) {
            web_fail(call, ERR_BAD_REQUEST, "Railgun-Header- must be followed by a name");
            return false;
        }
        batch_header_append(headers, span_of(name + strlen(prefix)), span_of(value));
    }
    return true;
}

/* Returns false after web_fail. */
static bool read_conditions(struct publish *self)
{
    const char *id = web_header(self->call, "Idempotency-Key");
    const char *expected = web_header(self->call, "Railgun-Expected-Offset");
    self->id = id != NULL ? span_of(id) : (struct span){0};
    if (self->id.size >= 2 && id[0] == '"' && id[self->id.size - 1] == '"') {
        self->id = span_make(id + 1, self->id.size - 2);
    }
    if (id != NULL && self->id.size == 0) {
        web_fail(self->call, ERR_BAD_REQUEST, "Idempotency-Key is empty");
        return false;
    }
    if (expected != NULL &&
        (str_to_u64(span_of(expected), &self->expected) != 0 || self->expected == 0)) {
        web_fail(self->call, ERR_BAD_REQUEST, "Railgun-Expected-Offset must be a number from 1 on");
        return false;
    }
    return true;
}

/* Returns false after web_fail. */
static bool read_ttl(struct publish *self)
{
    const char *text = web_header(self->call, "Railgun-TTL");
    struct batch_record extras = {.has_ttl_ms = text != NULL};
    if (text != NULL && (str_to_duration_ms(span_of(text), &extras.ttl_ms) != 0 ||
                         (extras.ttl_ms != 0 && text[strspn(text, "0123456789")] == 0))) {
        web_fail(self->call, ERR_BAD_REQUEST,
                 "Railgun-TTL must be a time with its unit, such as 30s; or 0");
        return false;
    }
    extras.replaces = extras.ttl_ms != 0; /* or an older value would come back */
    if (self->sets_timer) {
        const char *replaces = web_header(self->call, "Railgun-Replaces");
        if (replaces != NULL && strcmp(replaces, "true") != 0) {
            web_fail(self->call, ERR_BAD_REQUEST, "Railgun-Replaces must be true, or left out");
            return false;
        }
        batch_extras_append(&self->headers, &(struct batch_record){.replaces = replaces != NULL});
        self->run = extras;
    } else {
        batch_extras_append(&self->headers, &extras);
    }
    return true;
}

/* Returns false after web_fail. */
static bool read_priority(struct publish *self)
{
    const char *text = web_header(self->call, "Railgun-Priority");
    uint64_t number = 0;
    if (text != NULL && (str_to_u64(span_of(text), &number) != 0 || number > UINT8_MAX)) {
        web_fail(self->call, ERR_BAD_REQUEST, "Railgun-Priority must be a number from 0 to 255");
        return false;
    }
    batch_extras_append(&self->headers, &(struct batch_record){.priority = (uint8_t) number});
    return true;
}

/* Refuse the headers that belong to the other kind of route. Returns false after web_fail. */
static bool check_route(const struct publish *self)
{
    struct web_call *call = self->call;
    if (self->sets_timer && self->expected != 0) {
        web_fail(call, ERR_BAD_REQUEST, "Railgun-Expected-Offset does not work with timers");
        return false;
    }
    if (!self->sets_timer && api_timer_is_meant(call)) {
        web_fail(call, ERR_BAD_REQUEST,
                 "this request cannot wait for a timer: use POST /v1/streams/STREAM/timers");
        return false;
    }
    return true;
}

void publish_send(struct publish *self)
{
    struct web_call *call = self->call;
    struct buf *out = &self->message;
    uint8_t head[PB_TAG_SIZE_MAX + PB_LENGTH_SIZE_MAX];
    const uint8_t *end = pb_put_varint(pb_put_tag(head, PUBLISH__BATCH, PB_BYTES), out->size);
    struct span name = span_of(web_param(call, "stream"));
    const char *fence = web_header(call, "Railgun-Fence");
    VIEW_WRITE(out, publish, WITH(stream, name), .whole_topic = true);
    self->is_of_topic = api_names_topic(call);
    if (self->is_of_topic && self->is_open) { /* the lines may be for several partitions */
        pb_append_varint(out, PUBLISH__ATOMIC, 0);
    }
    if (self->expected != 0) {
        VIEW_WRITE(out, publish, WITH_MESSAGE(expect, expect, WITH(next_offset, self->expected)));
    } else if (self->has_condition) {
        VIEW_WRITE(out, publish, WITH_MESSAGE(expect, expect, WITH(key_offset, self->key_offset)));
    }
    if (fence != NULL) {
        pb_append_bytes(out, PUBLISH__FENCE, span_of(fence));
    }
    if (!uuid_is_nil(&self->stream_id)) {
        pb_append_bytes(out, PUBLISH__STREAM_ID, uuid_span(&self->stream_id));
    }
    web_ask_parts(call, 0, BODY(PUBLISH), span_make(head, (size_t) (end - head)), buf_span(out));
    buf_reset(out);
}

void publish_end(struct web_call *call)
{
    struct publish *self = call->ud;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    api_lines_release(&self->lines);
    buf_release(&self->headers);
    buf_release(&self->message);
    buf_release(&self->record);
    buf_release(&self->scratch);
    buf_release(&self->next);
    buf_release(&self->numbers);
    buf_release(&self->open_numbers);
}

/* --- one record --- */

/* curl and other clients call every body a form, unless they are told otherwise. */
static bool is_false_form(const char *type, struct span body)
{
    bool has_field = false;
    if (strcasecmp(type, "application/x-www-form-urlencoded") != 0) {
        return false;
    }
    for (size_t i = 0; i < body.size; i++) {
        if (body.data[i] <= ' ' || body.data[i] > '~' || strchr("\"<{", body.data[i]) != NULL) {
            return true;
        }
        has_field = has_field || body.data[i] == '=';
    }
    return !has_field;
}

void api_keep_headers(const struct web_call *call, struct span body, struct buf *headers)
{
    static const char *const names[] = {"Railgun-Header-content-type", "Railgun-Header-traceparent",
                                        "Railgun-Header-tracestate"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        const char *name = names[i] + strlen("Railgun-Header-");
        const char *value = web_header(call, name);
        if (value != NULL && !is_false_form(value, body) && web_header(call, names[i]) == NULL) {
            batch_header_append(headers, span_of(name), span_of(value));
        }
    }
}

void api_keep_trace(const struct web_call *call, struct span own, struct buf *headers)
{
    const char *parent = web_header(call, "traceparent");
    const char *state = web_header(call, "tracestate");
    if (parent == NULL) {
        return;
    }
    for (struct span name, value; batch_header_next(&own, &name, &value) == 1;) {
        if (str_is_any_case(name, "traceparent") || str_is_any_case(name, "tracestate")) {
            return;
        }
    }
    batch_header_append(headers, span_of("traceparent"), span_of(parent));
    if (state != NULL) {
        batch_header_append(headers, span_of("tracestate"), span_of(state));
    }
}

/* The limits for a publish to the stream, which may be NULL. */
static struct batch_limits limits_of(const struct web_call *call,
                                     const struct catalog_stream *stream)
{
    uint64_t most = stream != NULL ? stream_spec_view(stream->spec).record_max_bytes : 0;
    struct batch_limits limits = batch_limits_default();
    limits.batch_bytes_max = call->frontd->settings->batch_bytes_max;
    limits.record_bytes_max =
        min_u64(call->frontd->settings->record_bytes_max, most != 0 ? most : UINT64_MAX);
    return limits;
}

static bool is_within(struct span batch, struct batch_limits limits)
{
    struct batch_summary summary;
    uint32_t wrong = 0;
    return batch_check(batch, &limits, &summary, &wrong) == 0;
}

void api_trace_batch(const struct web_call *call, const struct catalog_stream *stream,
                     struct buf *batch)
{
    LOCAL_BUF(traced);
    struct span rest = buf_span(batch);
    if (web_header(call, "traceparent") == NULL) {
        return;
    }
    struct batch_limits limits = limits_of(call, stream);
    for (struct batch_record record; batch_next(&rest, &record) == 1;) {
        struct batch_limits own = limits;
        size_t start = traced.size;
        size_t begin = pb_begin(&traced, RECORD_BATCH__RECORDS);
        buf_append(&traced, record.raw);
        if (!record.has_timer || !record.is_null) { /* a cancellation is no message */
            api_keep_trace(call, record.raw, &traced);
        }
        pb_end(&traced, begin);
        own.headers_max -= record.has_timer ? TIMER_HEADERS : 0;
        if (!is_within(span_after(buf_span(&traced), start), own)) {
            traced.size = start;
            pb_append_bytes(&traced, RECORD_BATCH__RECORDS, record.raw);
        }
    }
    if (rest.size == 0 && traced.size <= limits.batch_bytes_max) {
        buf_set(batch, buf_span(&traced));
    }
}

void publish_add_body(struct publish *self, struct span body)
{
    size_t given = self->headers.size;
    api_keep_headers(self->call, body, &self->headers);
    batch_append(&self->message, body, self->id, self->key, buf_span(&self->headers));
    if (self->headers.size != given && /* clients send them unasked */
        !is_within(buf_span(&self->message), limits_of(self->call, api_stream_of(self->call)))) {
        self->headers.size = given;
        buf_reset(&self->message);
        batch_append(&self->message, body, self->id, self->key, buf_span(&self->headers));
    }
}

static void one_body(struct web_call *call, struct span body)
{
    publish_add_body(call->ud, body);
    publish_send(call->ud);
}

struct publish_ok_view publish_newest(struct span publish_ok)
{
    struct publish_ok_view ok = publish_ok_view(publish_ok);
    if (ok.count != 0) {
        ok.base_offset += ok.count - 1;
        return ok;
    }
    uint64_t newest = 0;
    VIEW_EACH (record_result, original, ok.exceptions) {
        if (original.offset > newest) {
            ok.base_offset = newest = original.offset;
            ok.ts_us = original.has_ts_us ? original.ts_us : ok.ts_us;
        }
    }
    return ok;
}

void publish_respond(struct publish *self, struct publish_ok_view newest)
{
    struct buf *out = &self->message;
    bool is_duplicate = newest.count == 0 && newest.exceptions.count != 0;
    record_json_begin(out, newest.base_offset, newest.ts_us);
    buf_append_text(out, is_duplicate ? "\"duplicate\": true}\n" : "\"duplicate\": false}\n");
    if (self->is_of_topic) {
        api_add_partition(out, newest.partition);
    }
    web_respond(self->call, 200, WEB_JSON, buf_span(out));
}

static void one_answer(struct web_call *call, const struct gateway_answer *answer)
{
    if (answer->type == BODY(PUBLISH_OK)) {
        publish_respond(call->ud, publish_newest(answer->body));
    }
}

static void timer_body(struct web_call *call, struct span body)
{
    struct publish *self = call->ud;
    struct batch_record run = self->run;
    run.payload = body;
    run.id = self->id;
    run.key = self->key;
    api_keep_headers(self->call, body, &self->headers);
    timer_of_run(&self->record, self->timer_name, &self->when, &run, buf_span(&self->headers));
    web_ask(call, 0, BODY(TIMERS),
            VIEW_WRITE(&self->message, timers, WITH(stream, span_of(web_param(call, "stream"))),
                       WITH(op, RAILGUN__TIMERS__OP__SET), WITH(batch, buf_span(&self->record))));
}

/* --- JSON Lines --- */

/* Put the record of the next line into `next`. Returns false if there is none, or it is refused. */
static bool read_line(struct publish *self)
{
    const struct settings *settings = self->call->frontd->settings;
    struct record_json_header headers[RECORD_JSON_HEADERS_MAX];
    struct record_json record;
    if (!api_lines_record(&self->lines, settings->record_bytes_max * ESCAPED_SIZE + LINE_MORE,
                          "limits.record", headers, &record)) {
        return false;
    }
    if (self->is_append && record.key.size != 0 && !span_equal(record.key, self->key)) {
        api_lines_refuse(&self->lines, ERR_BAD_REQUEST, "it has another key than the path");
        return false;
    }
    buf_set(&self->scratch, buf_span(&self->headers));
    for (size_t i = 0; i < record.header_count; i++) {
        batch_header_append(&self->scratch, headers[i].name, headers[i].value);
    }
    batch_extras_append(&self->scratch, &record.extras);
    size_t header_bytes = self->scratch.size;
    if (record.id.size == 0 && self->id.size != 0) {
        buf_append(&self->scratch, self->id);
        buf_append_byte(&self->scratch, ':');
        json_unsigned(&self->scratch, self->lines.number);
        record.id = span_make(self->scratch.data + header_bytes, self->scratch.size - header_bytes);
    }
    batch_append(&self->next, record.payload, record.id,
                 record.key.size != 0 ? record.key : self->key,
                 span_make(self->scratch.data, header_bytes));
    if (self->is_traced) {
        api_trace_batch(self->call, api_stream_of(self->call), &self->next);
    }
    if (self->next.size > settings->record_bytes_max + PB_TAG_SIZE_MAX + PB_LENGTH_SIZE_MAX) {
        api_lines_refuse(&self->lines, ERR_TOO_LARGE, "it is larger than limits.record");
    }
    return self->lines.error == 0;
}

bool publish_add_lines(struct publish *self, struct span body)
{
    api_lines_add(&self->lines, body);
    api_lines_add(&self->lines, (struct span){0});
    while (read_line(self)) {
        buf_append(&self->message, buf_span(&self->next));
        buf_reset(&self->next);
    }
    if (self->lines.error != 0) {
        web_fail(self->call, self->lines.error, buf_text(&self->lines.problem));
        return false;
    }
    if (self->message.size == 0) {
        web_fail(self->call, ERR_BAD_REQUEST, "the body has no record");
        return false;
    }
    return true;
}

/* Add lines to the batch. Returns true if it is full. */
static bool fill_batch(struct publish *self)
{
    const struct settings *settings = self->call->frontd->settings;
    uint64_t bytes_max =
        api_batch_bytes(self->call, min_u64(BATCH_BYTES, settings->batch_bytes_max));
    while (self->lines.error == 0 && (self->next.size != 0 || read_line(self))) {
        if (self->message.size != 0 &&
            (self->message.size + self->next.size > bytes_max ||
             self->numbers.size / sizeof(uint64_t) >= settings->batch_records_max)) {
            return true;
        }
        buf_append(&self->message, buf_span(&self->next));
        buf_append(&self->numbers, span_make(&self->lines.number, sizeof(uint64_t)));
        buf_reset(&self->next);
    }
    return false;
}

static void send_lines(struct publish *self)
{
    struct buf numbers = self->open_numbers;
    self->open_numbers = self->numbers;
    self->numbers = numbers;
    buf_reset(&self->numbers);
    self->sent_lines = self->lines.number - (self->next.size != 0);
    self->is_open = true;
    self->is_due = false;
    publish_send(self);
}

static void add_counts(const struct publish *self, struct buf *out)
{
    buf_printf(out, "\"stored\": %" PRIu64 ", \"records\": %" PRIu64 ", \"duplicates\": %" PRIu64,
               self->stored_lines, self->records, self->duplicates);
}

static void respond_lines(struct publish *self)
{
    struct buf *out = &self->message;
    self->stored_lines = self->lines.number;
    buf_append_byte(out, '{');
    add_counts(self, out);
    if (self->records != 0 && !self->is_of_topic) {
        buf_printf(out, ", \"first_offset\": %" PRIu64 ", \"last_offset\": %" PRIu64,
                   self->first_offset, self->last_offset);
    }
    if (self->lines.ignored.size != 0) {
        buf_printf(out, ", \"ignored\": %s", buf_text(&self->lines.ignored));
    }
    buf_append_text(out, "}\n");
    web_respond(self->call, 200, WEB_JSON, buf_span(out));
}

/* A body without records changes nothing, but a wrong name is still an error. */
static void check_stream(struct publish *self)
{
    struct buf *out = &self->message;
    VIEW_WRITE(out, describe, WITH(kind, RAILGUN__KIND__KIND_STREAM),
               WITH(name, span_of(web_param(self->call, "stream"))));
    web_ask(self->call, 0, BODY(DESCRIBE), buf_span(out));
    buf_reset(out);
    self->is_open = true;
}

static void lines_go_on(struct publish *self)
{
    struct web_call *call = self->call;
    bool is_full = fill_batch(self);
    if (!self->is_open && self->lines.error == 0 && self->message.size != 0 &&
        (is_full || self->lines.is_ended || self->is_due)) {
        send_lines(self);
        is_full = fill_batch(self);
    }
    web_pause_body(call, is_full || self->lines.error != 0);
    if (!self->is_open && self->lines.error != 0) {
        web_fail(call, self->lines.error, buf_text(&self->lines.problem));
    } else if (!self->is_open && self->lines.is_ended) {
        (self->is_answered ? respond_lines : check_stream)(self);
    } else if (!self->has_length && self->message.size != 0 && !self->is_due &&
               !wheel_timer_is_running(&self->timer)) {
        loop_timer_start(call->frontd->loop, &self->timer, LINGER_MS);
    }
    (void) web_keep_body(call, self->lines.text.capacity + self->message.capacity +
                                   self->next.capacity); /* if it fails, the call has ended */
}

static void lines_linger(struct wheel_timer *timer, void *ud)
{
    struct publish *self = ud;
    (void) timer;
    self->is_due = true;
    if (!web_has_begun(self->call)) {
        lines_go_on(self);
    }
}

static void lines_body(struct web_call *call, struct span piece)
{
    struct publish *self = call->ud;
    api_lines_add(&self->lines, piece);
    lines_go_on(self);
}

static void count_stored(struct publish *self, struct publish_ok_view ok)
{
    uint64_t base = ok.base_offset;
    uint64_t count = ok.count;
    uint64_t next = count != 0 ? base + count : 0;
    VIEW_EACH (record_result, duplicate, ok.exceptions) {
        self->duplicates++;
        next = max_u64(next, duplicate.offset + 1);
    }
    if (count != 0) {
        self->first_offset = self->records == 0 ? base : self->first_offset;
        self->last_offset = base + count - 1;
        self->records += count;
    }
    self->expected = self->expected != 0 ? max_u64(self->expected, next) : 0;
    self->stored_lines = self->sent_lines;
}

void publish_pin_stream(struct publish *self)
{
    const struct catalog_stream *stream = api_stream_of(self->call);
    if (stream != NULL && uuid_is_nil(&self->stream_id)) {
        self->stream_id = stream->id;
    }
}

/* In a topic, some lines of a batch may be stored, and others not. Returns false after web_fail. */
static bool check_all_stored(struct publish *self, struct publish_ok_view ok)
{
    VIEW_EACH (record_result, result, ok.exceptions) {
        if (-(int) result.code != ERR_DUPLICATE) {
            LOCAL_BUF(detail);
            if (result.record < self->open_numbers.size / sizeof(uint64_t)) {
                memcpy(&self->lines.bad_line,
                       self->open_numbers.data + result.record * sizeof(uint64_t),
                       sizeof(uint64_t));
            }
            buf_printf(&detail, "other lines of its batch may be stored. As to this line: %s ",
                       err_text(-(int) result.code));
            buf_append(&detail, result.detail);
            web_fail(self->call, -(int) result.code, buf_text(&detail));
            return false;
        }
    }
    return true;
}

static void lines_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct publish *self = call->ud;
    if (answer->type == BODY(PUBLISH_OK)) {
        if (!check_all_stored(self, publish_ok_view(answer->body))) {
            return;
        }
        count_stored(self, publish_ok_view(answer->body));
        publish_pin_stream(self);
    }
    if (answer->corr != 0) {
        self->is_open = false;
        self->is_answered = true;
        lines_go_on(self);
    }
}

static void lines_error(struct web_call *call, const struct gateway_answer *answer)
{
    struct publish *self = call->ud;
    struct error_view refusal = error_view(answer->body);
    uint64_t record = refusal.has_record ? refusal.record : UINT64_MAX;
    if (answer->corr != 0 && answer->error != ERR_TIMEOUT) {
        self->sent_lines = self->stored_lines; /* the batch is not stored */
    }
    self->lines.bad_line = 0;
    if (record < self->open_numbers.size / sizeof(uint64_t)) {
        memcpy(&self->lines.bad_line, self->open_numbers.data + record * sizeof(uint64_t),
               sizeof(uint64_t));
    }
    LOCAL_BUF(error);
    buf_append(&error, answer->body);
    if (self->stored_lines != 0) { /* the detail may say that nothing was stored */
        struct span detail = answer->detail;
        const struct err_info *info = err_find(answer->error);
        size_t begin = pb_begin(&error, ERROR__DETAIL); /* the last one counts */
        buf_printf(&error, "the first %" PRIu64 " lines are stored. As to the next batch: ",
                   self->stored_lines);
        buf_append(&error, detail.size != 0 || info == NULL ? detail : span_of(info->meaning));
        pb_end(&error, begin);
    }
    web_fail_with(call, buf_span(&error));
}

static void lines_problem(struct web_call *call, struct buf *out)
{
    const struct publish *self = call->ud;
    buf_append_byte(out, ',');
    add_counts(self, out);
    buf_printf(out, ", \"unknown\": %" PRIu64, self->sent_lines - self->stored_lines);
    if (self->lines.bad_line != 0) {
        buf_printf(out, ", \"line\": %" PRIu64, self->lines.bad_line);
    }
}

struct publish *publish_new(struct web_call *call, const struct web_events *events)
{
    struct publish *self = web_use_state(call, events, sizeof(*self));
    self->call = call;
    self->is_traced = web_header(call, "traceparent") != NULL;
    self->sets_timer = events->on_body == timer_body;
    wheel_timer_init(&self->timer, lines_linger, self);
    bool is_good = read_priority(self) && read_conditions(self) &&
                   api_key_and_headers(call, &self->key, &self->headers) && read_ttl(self) &&
                   check_route(self) && web_param_uuid(call, "stream_id", &self->stream_id);
    return is_good ? self : NULL;
}

static void set_timer(struct web_call *call)
{
    static const struct web_events events = {
        .on_body = timer_body, .on_answer = api_timer_respond, .on_end = publish_end};
    struct publish *self = publish_new(call, &events);
    if (self != NULL && api_timer_read(call, &self->timer_name, &self->when)) {
        web_collect_body(call, call->frontd->settings->record_bytes_max, "limits.record");
    }
}

static void publish(struct web_call *call)
{
    static const struct web_events one = {
        .on_body = one_body, .on_answer = one_answer, .on_end = publish_end};
    static const struct web_events lines = {
        .on_body = lines_body,
        .on_answer = lines_answer,
        .on_error = lines_error,
        .on_problem = lines_problem,
        .on_end = publish_end,
    };
    struct publish *self = publish_new(call, api_is_json_lines(call) ? &lines : &one);
    if (self == NULL) {
        return;
    }
    if (call->events == &one) {
        web_collect_body(call, call->frontd->settings->record_bytes_max, "limits.record");
    } else {
        self->has_length = web_header(call, "Content-Length") != NULL;
        publish_pin_stream(self);
    }
}

static const struct web_route routes[] = {
    {"POST", "/v1/streams/{stream}/records", publish, "key stream_id", WEB_BODY_IN_PIECES},
    {"POST", "/v1/streams/{stream}/timers", set_timer, "key", WEB_BODY_IN_PIECES},
    {"PUT", "/v1/streams/{stream}/timers/{timer}", set_timer, "key", WEB_BODY_IN_PIECES},
    {0},
};

const struct web_part api_publish = {.routes = routes}; /* see api_read and api_timers */
