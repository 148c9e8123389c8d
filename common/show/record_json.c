/* record_json: see the header. Reading never allocates. */
#include "common/show/record_json.h"

#include <ctype.h>

#include "common/base/base64.h"
#include "common/base/causes.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#define LITERAL(text) span_make((text), sizeof(text) - 1)

/* --- writing --- */

void record_json_field(struct buf *out, const char *name, struct span bytes)
{
    buf_append_byte(out, '"');
    buf_append_text(out, name);
    if (utf8_is_valid(bytes)) {
        buf_append(out, LITERAL("\": "));
        json_quoted(out, bytes);
        return;
    }
    buf_append(out, LITERAL("_base64\": \""));
    base64_encode(out, bytes);
    buf_append_byte(out, '"');
}

void record_json_begin(struct buf *out, uint64_t offset, uint64_t ts_us)
{
    buf_append(out, LITERAL("{\"offset\": "));
    json_unsigned(out, offset);
    buf_append(out, LITERAL(", \"ts_us\": "));
    json_unsigned(out, ts_us);
    buf_append(out, LITERAL(", "));
}

/* Only Kafka's clients tell an empty key or value from none, and they give a time. */
static bool is_kept_empty(struct span bytes, const struct batch_record *extras)
{
    return bytes.data != NULL && bytes.size == 0 && extras->has_event_ms;
}

static struct span key_of(struct span raw)
{
    struct pb_field field;
    while (pb_next(&raw, &field) == 1) {
        if (field.number == RECORD__KEY) {
            return field.bytes;
        }
    }
    return (struct span){0};
}

void record_json_end(struct buf *out, struct span key, struct span raw, struct span payload)
{
    struct span name;
    struct span value;
    bool any = false;
    struct batch_record extras = batch_extras(raw);
    if (extras.has_event_ms) {
        buf_append(out, LITERAL("\"event_ms\": "));
        json_unsigned(out, extras.event_ms);
        buf_append(out, LITERAL(", "));
    }
    if (extras.is_null) {
        buf_append(out, LITERAL("\"is_null\": true, "));
    }
    if (extras.replaces) {
        buf_append(out, LITERAL("\"replaces\": true, "));
    }
    if (extras.has_ttl_ms) {
        buf_append(out, LITERAL("\"ttl_ms\": "));
        json_unsigned(out, extras.ttl_ms);
        buf_append(out, LITERAL(", "));
    }
    if (extras.priority != 0) {
        buf_append(out, LITERAL("\"priority\": "));
        json_unsigned(out, extras.priority);
        buf_append(out, LITERAL(", "));
    }
    if (key.size > 0 || is_kept_empty(key_of(raw), &extras)) {
        record_json_field(out, "key", key);
        buf_append(out, LITERAL(", "));
    }
    while (raw.size != 0 && batch_header_next(&raw, &name, &value) == 1) {
        buf_append_text(out, any ? ", {" : "\"headers\": [{");
        record_json_field(out, "name", name);
        buf_append(out, LITERAL(", "));
        record_json_field(out, "value", value);
        buf_append_text(out, is_kept_empty(value, &extras) ? ", \"is_null\": false}" : "}");
        any = true;
    }
    if (any) {
        buf_append(out, LITERAL("], "));
    }
    record_json_field(out, "payload", payload);
    buf_append(out, LITERAL("}\n"));
}

void record_json_write(struct buf *out, uint64_t offset, uint64_t ts_us,
                       const struct batch_record *record)
{
    record_json_begin(out, offset, ts_us);
    if (record->id.size > 0) {
        record_json_field(out, "id", record->id);
        buf_append(out, LITERAL(", "));
    }
    record_json_end(out, record->key, record->raw, record->payload);
}

/* --- reading --- */

struct reading {
    struct parser parser;
    record_json_unknown_fn *unknown;
    void *ud;
    size_t headers_max;
};

static bool take_null(struct parser *self)
{
    parser_space(self);
    bool is_null = self->end - self->at >= 4 && memcmp(self->at, "null", 4) == 0;
    self->at += is_null ? 4 : 0;
    return is_null;
}

/* Take a text. null is no value. */
static bool take_value(struct parser *self, bool is_base64, struct span *ret_value)
{
    if (take_null(self)) {
        return true;
    }
    if (ret_value->data != NULL) {
        return parser_fail(self, "it has a field twice, or a header with both name and key");
    }
    if (self->at < self->end && *self->at != '"') {
        return parser_fail(self, PHRASE_BAD_PAYLOAD ", id, key and headers must be texts");
    }
    struct text value = is_base64 ? parser_base64(self) : parser_text(self);
    *ret_value = (struct span){value.data, value.size};
    return true;
}

/* Take the value if the field has this name, or this name and "_base64" behind it. */
static bool take_field(struct parser *self, struct text field, const char *name,
                       struct span *ret_value)
{
    size_t length = strlen(name);
    struct span rest = {0};
    if (field.size < length || memcmp(field.data, name, length) != 0) {
        return false;
    }
    rest = span_make(field.data + length, field.size - length);
    if (rest.size != 0 && !span_is(rest, "_base64")) {
        return false;
    }
    (void) take_value(self, rest.size != 0, ret_value); /* the parser keeps the problem */
    return true;
}

static void skip_field(struct reading *self, struct text field, bool is_of_header)
{
    static const char *const given[] = {"offset", "ts_us", "attempt", "epoch"};
    struct span name = span_make(field.data, field.size);
    bool is_known = take_null(&self->parser); /* nothing is lost */
    if (!is_known) {
        parser_skip(&self->parser);
    }
    for (size_t i = 0; !is_of_header && i < sizeof(given) / sizeof(given[0]); i++) {
        is_known = is_known || span_is(name, given[i]);
    }
    if (!is_known && self->parser.problem == NULL) {
        self->unknown(self->ud, name, is_of_header);
    }
}

/* Take the value if the field is event_ms, ttl_ms, is_null or replaces. */
static bool take_extra(struct parser *self, struct text field, struct batch_record *extras)
{
    struct span name = span_make(field.data, field.size);
    bool is_time = span_is(name, "event_ms");
    bool is_ttl = span_is(name, "ttl_ms");
    bool is_null = span_is(name, "is_null");
    if (!is_time && !is_ttl && !is_null && !span_is(name, "replaces")) {
        return false;
    }
    if (take_null(self)) {
        return true;
    }
    const uint8_t *start = self->at;
    parser_skip(self);
    struct span value = text_trim(span_make(start, (size_t) (self->at - start)));
    if (is_time) {
        extras->has_event_ms = str_to_u64(value, &extras->event_ms) == 0 ||
                               parser_fail(self, "event_ms must be a whole number from 0");
    } else if (is_ttl) {
        extras->has_ttl_ms = str_to_u64(value, &extras->ttl_ms) == 0 ||
                             parser_fail(self, "ttl_ms must be a whole number from 0");
    } else if (span_is(value, "true") || span_is(value, "false")) {
        *(is_null ? &extras->is_null : &extras->replaces) = span_is(value, "true");
    } else {
        (void) parser_fail(self, is_null ? "is_null must be true or false"
                                         : "replaces must be true or false");
    }
    return true;
}

/* Take the value if it is a priority. Other programs write words there: those are left out. */
static bool take_priority(struct parser *self, struct text field, struct batch_record *extras)
{
    uint64_t number = 0;
    if (!span_is(span_make(field.data, field.size), "priority")) {
        return false;
    }
    parser_space(self);
    struct parser after = *self;
    if (self->at < self->end && isdigit(*self->at)) { /* a text can be skipped only once */
        parser_skip(&after);
    }
    if (str_to_u64(text_trim(span_make(self->at, (size_t) (after.at - self->at))), &number) != 0 ||
        number > UINT8_MAX) {
        return false;
    }
    *self = after;
    extras->priority = (uint8_t) number;
    return true;
}

static void take_header(struct reading *reading, struct record_json_header *header)
{
    struct parser *self = &reading->parser;
    struct text field;
    *header = (struct record_json_header){0};
    bool is_object = parser_take(self, '{');
    for (bool first = true; is_object && parser_next_field(self, first, &field); first = false) {
        if (span_is(span_make(field.data, field.size), "is_null")) {
            struct batch_record extras = {.is_null = true};
            header->is_not_null = take_extra(self, field, &extras) && !extras.is_null;
        } else if (!take_field(self, field, "name", &header->name) &&
                   !take_field(self, field, "key", &header->name) &&
                   !take_field(self, field, "value", &header->value)) {
            skip_field(reading, field, true);
        }
    }
    if (header->name.data == NULL) {
        (void) parser_fail(self, "a header has no name: write {\"name\": TEXT, \"value\": TEXT}");
    }
}

/* Take the rest of {"NAME": "VALUE"}. Other programs write headers like this. */
static size_t take_header_fields(struct reading *reading, struct record_json_header *headers)
{
    struct parser *self = &reading->parser;
    struct text name;
    size_t count = 0;
    while (parser_next_field(self, count == 0, &name)) {
        if (count == reading->headers_max) {
            (void) parser_fail(self, "it has too many headers");
            break;
        }
        headers[count] = (struct record_json_header){.name = {name.data, name.size}};
        (void) take_value(self, false, &headers[count++].value);
    }
    return count;
}

static void take_headers(struct reading *reading, struct record_json_header *headers,
                         size_t *ret_count)
{
    struct parser *self = &reading->parser;
    size_t count = 0;
    if (take_null(self)) {
        return;
    }
    if (*ret_count != 0) {
        (void) parser_fail(self, "it has the field headers twice");
        return;
    }
    if (parser_take(self, '{')) {
        *ret_count = take_header_fields(reading, headers);
        return;
    }
    if (!parser_expect(self, '[') || parser_take(self, ']')) {
        return;
    }
    do {
        if (count == reading->headers_max) {
            (void) parser_fail(self, "it has too many headers");
            return;
        }
        take_header(reading, &headers[count++]);
    } while (parser_take(self, ','));
    (void) parser_expect(self, ']');
    *ret_count = count;
}

static void take_record(struct parser *from, struct record_json_header *headers, size_t headers_max,
                        struct record_json *ret_record, record_json_unknown_fn *unknown, void *ud)
{
    struct reading reading = {*from, unknown, ud, headers_max};
    struct parser *parser = &reading.parser;
    struct record_json record = {.headers = headers};
    struct text field;
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        if (span_is(span_make(field.data, field.size), "headers")) {
            take_headers(&reading, headers, &record.header_count);
        } else if (!take_field(parser, field, "payload", &record.payload) &&
                   !take_field(parser, field, "id", &record.id) &&
                   !take_field(parser, field, "key", &record.key) &&
                   !take_extra(parser, field, &record.extras) &&
                   !take_priority(parser, field, &record.extras)) {
            const uint8_t *start = parser->at;
            skip_field(&reading, field, false);
            if (span_is(span_make(field.data, field.size), "partition") &&
                parser->problem == NULL) {
                struct span value = text_trim(span_make(start, (size_t) (parser->at - start)));
                record.has_partition = str_to_u64(value, &record.partition) == 0;
            }
        }
    }
    if (record.extras.is_null && record.payload.size != 0) {
        (void) parser_fail(parser, "with is_null, the " PHRASE_BAD_PAYLOAD " must be empty");
    } else if (record.extras.is_null) {
        record.payload = span_of("");
    }
    *from = *parser;
    *ret_record = record;
}

void record_json_take(struct parser *from, struct record_json_header *headers,
                      struct record_json *ret_record, record_json_unknown_fn *unknown, void *ud)
{
    take_record(from, headers, RECORD_JSON_HEADERS_MAX, ret_record, unknown, ud);
}

const char *record_json_parse(uint8_t *line, size_t size, struct record_json_header *headers,
                              struct record_json *ret_record, record_json_unknown_fn *unknown,
                              void *ud)
{
    return record_json_parse_many(line, size, headers, RECORD_JSON_HEADERS_MAX, ret_record, unknown,
                                  ud);
}

const char *record_json_parse_many(uint8_t *line, size_t size, struct record_json_header *headers,
                                   size_t headers_max, struct record_json *ret_record,
                                   record_json_unknown_fn *unknown, void *ud)
{
    struct parser whole = {.at = line, .end = line + size};
    struct parser *parser = &whole;
    struct span text = text_skip_bom(span_make(line, size)); /* files may have been joined */
    if (!text_is_utf8(text)) {
        return "it is " TEXT_NOT_UTF8;
    }
    parser->at += size - text.size;
    if (!parser_take(parser, '{') || span_is(text_trim(text), "{")) {
        (void) parser_fail(parser, RECORD_JSON_NO_OBJECT);
    }
    take_record(parser, headers, headers_max, ret_record, unknown, ud);
    parser_space(parser);
    if (parser->problem == NULL && parser->at != parser->end) {
        (void) parser_fail(parser, "something follows the JSON object: each needs a line of its "
                                   "own, which ends with \\n or \\r\\n");
    }
    if (parser->problem == NULL && ret_record->payload.data == NULL) {
        (void) parser_fail(parser, "it has no " PHRASE_BAD_PAYLOAD);
    }
    return parser->problem;
}
