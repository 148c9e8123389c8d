/* record_json: see the header. Reading never allocates. */
#include "common/show/record_json.h"

#include <ctype.h>

#include "common/base/base64.h"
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

/* Append the fields NAME_base64 and NAME. At least one of them is empty. */
static void put_both_forms(struct buf *out, const char *name, struct span bytes)
{
    bool is_text = utf8_is_valid(bytes);
    buf_append_byte(out, '"');
    buf_append_text(out, name);
    buf_append(out, LITERAL("_base64\": \""));
    if (!is_text) {
        base64_encode(out, bytes);
    }
    buf_append(out, LITERAL("\", \""));
    buf_append_text(out, name);
    buf_append(out, LITERAL("\": "));
    json_quoted(out, is_text ? bytes : LITERAL(""));
}

static void put_optional(struct buf *out, struct span label, bool is_present, uint64_t number)
{
    buf_append(out, label);
    if (is_present) {
        json_unsigned(out, number);
    } else {
        buf_append(out, LITERAL("-1"));
    }
}

static void put_flag(struct buf *out, struct span label, bool flag)
{
    buf_append(out, label);
    buf_append(out, flag ? LITERAL("true") : LITERAL("false"));
}

static void put_full_headers(struct buf *out, struct span raw, const struct batch_record *extras)
{
    struct span name;
    struct span value;
    buf_append(out, LITERAL(", \"headers\": ["));
    for (bool first = true; batch_header_next(&raw, &name, &value) == 1; first = false) {
        buf_append_text(out, first ? "{\"name\": " : ", {\"name\": ");
        json_quoted(out, name); /* a stored name is always text */
        buf_append(out, LITERAL(", "));
        put_both_forms(out, "value", value);
        put_flag(out, LITERAL(", \"is_null\": "), value.size == 0 && !is_kept_empty(value, extras));
        buf_append_byte(out, '}');
    }
    buf_append(out, LITERAL("], "));
}

void record_json_end_full(struct buf *out, struct span raw, struct span id, struct span key,
                          struct span payload)
{
    struct batch_record extras = batch_extras(raw);
    put_both_forms(out, "id", id);
    buf_append(out, LITERAL(", "));
    put_both_forms(out, "key", key);
    put_flag(out, LITERAL(", \"has_empty_key\": "), is_kept_empty(key_of(raw), &extras));
    put_optional(out, LITERAL(", \"event_ms\": "), extras.has_event_ms, extras.event_ms);
    put_optional(out, LITERAL(", \"ttl_ms\": "), extras.has_ttl_ms, extras.ttl_ms);
    buf_append(out, LITERAL(", \"priority\": "));
    json_unsigned(out, extras.priority);
    put_flag(out, LITERAL(", \"is_null\": "), extras.is_null);
    put_flag(out, LITERAL(", \"replaces\": "), extras.replaces);
    put_full_headers(out, raw, &extras);
    put_both_forms(out, "payload", payload);
    buf_append(out, LITERAL("}\n"));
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

/* Skip a value, and return its JSON. */
static struct span take_json(struct parser *self)
{
    parser_space(self);
    const uint8_t *start = self->at;
    parser_skip(self);
    return span_make(start, (size_t) (self->at - start));
}

/* Parse a whole number from 0. pandas writes 5.0 in a column that has gaps. Above 2^53, such a
 * number may have been rounded, so it is refused. */
static bool read_whole(struct span json, uint64_t *ret_number)
{
    size_t point = span_find(json, '.');
    uint64_t number = 0;
    uint64_t fraction = 0;
    if (str_to_u64(span_make(json.data, point), &number) != 0) {
        return false;
    }
    if (point != json.size && (str_to_u64(span_after(json, point + 1), &fraction) != 0 ||
                               fraction != 0 || number >= UINT64_C(1) << 53)) {
        return false;
    }
    *ret_number = number;
    return true;
}

/* Take a whole number. Returns false for null and -1, which both mean that there is none. */
static bool take_optional(struct parser *self, const char *problem, uint64_t *ret_number)
{
    if (take_null(self)) {
        return false;
    }
    struct span json = take_json(self);
    uint64_t below = 0;
    if (span_begins_with(json, LITERAL("-")) && read_whole(span_after(json, 1), &below) &&
        below == 1) {
        return false;
    }
    return read_whole(json, ret_number) || parser_fail(self, problem);
}

/* Take true or false; null leaves *flag as it is. pandas writes 1.0 and 0.0 in a column that has
 * gaps. */
static void take_flag(struct parser *self, const char *problem, bool *flag)
{
    if (take_null(self)) {
        return;
    }
    struct span json = take_json(self);
    uint64_t number = span_is(json, "true");
    if (number == 0 && !span_is(json, "false") && (!read_whole(json, &number) || number > 1)) {
        (void) parser_fail(self, problem);
    }
    *flag = number == 1;
}

/* Take a text. null is no value. An empty text does not replace a value, because a line with all
 * fields has both NAME and NAME_base64. */
static bool take_value(struct parser *self, bool is_base64, struct span *ret_value)
{
    if (take_null(self)) {
        return true;
    }
    if (self->at < self->end && *self->at != '"') {
        return parser_fail(self, RECORD_JSON_NO_TEXT);
    }
    struct text value = is_base64 ? parser_base64(self) : parser_text(self);
    if (ret_value->size == 0) {
        *ret_value = (struct span){value.data, value.size};
    } else if (value.size != 0) {
        return parser_fail(self, "it has a field twice, a field and its _base64 form, or a header "
                                 "with both name and key");
    }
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
    static const char *const given[] = {"offset", "attempt", "epoch"};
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
    if (span_is(name, "event_ms")) {
        extras->has_event_ms = take_optional(
            self, "event_ms must be a whole number of milliseconds since 1970, or -1 for none",
            &extras->event_ms);
    } else if (span_is(name, "ttl_ms")) {
        extras->has_ttl_ms = take_optional(
            self, "ttl_ms must be a whole number of milliseconds, or -1 for none", &extras->ttl_ms);
    } else if (span_is(name, "is_null")) {
        take_flag(self, "is_null must be true or false", &extras->is_null);
    } else if (span_is(name, "replaces")) {
        take_flag(self, "replaces must be true or false", &extras->replaces);
    } else {
        return false;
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
    if (!read_whole(span_make(self->at, (size_t) (after.at - self->at)), &number) ||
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
            bool is_null = true;
            take_flag(self, "is_null must be true or false", &is_null);
            header->is_not_null = !is_null;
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
    if (!parser_take(self, '[')) {
        (void) parser_fail(self, "headers must be a list or an object");
        return;
    }
    if (parser_take(self, ']')) {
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

static void take_partition(struct reading *reading, struct span name, struct record_json *record)
{
    if (take_null(&reading->parser)) {
        return;
    }
    record->has_partition = read_whole(take_json(&reading->parser), &record->partition);
    record->has_bad_partition = !record->has_partition;
    if (reading->parser.problem == NULL) {
        reading->unknown(reading->ud, name, false);
    }
}

static void take_record(struct parser *from, struct record_json_header *headers, size_t headers_max,
                        struct record_json *ret_record, record_json_unknown_fn *unknown, void *ud)
{
    struct reading reading = {*from, unknown, ud, headers_max};
    struct parser *parser = &reading.parser;
    struct record_json record = {.headers = headers};
    struct text field;
    bool keeps_empty_key = true; /* in a line without has_empty_key, "" is an empty key */
    bool has_payload_text = false;
    bool needs_payload_text = false; /* an empty payload_base64 is only an unused field */
    for (bool first = true; parser_next_field(parser, first, &field); first = false) {
        struct span name = span_make(field.data, field.size);
        if (span_is(name, "headers")) {
            take_headers(&reading, headers, &record.header_count);
        } else if (span_is(name, "payload")) {
            needs_payload_text = true;
            has_payload_text = !take_null(parser) && take_value(parser, false, &record.payload);
        } else if (span_is(name, "ts_us")) {
            (void) read_whole(take_json(parser), &record.ts_us); /* most callers ignore the time */
        } else if (span_is(name, "partition")) {
            take_partition(&reading, name, &record);
        } else if (span_is(name, "has_empty_key")) {
            take_flag(parser, "has_empty_key must be true or false", &keeps_empty_key);
            needs_payload_text = true; /* the line is from an export */
        } else if (!take_field(parser, field, "payload", &record.payload) &&
                   !take_field(parser, field, "id", &record.id) &&
                   !take_field(parser, field, "key", &record.key) &&
                   !take_extra(parser, field, &record.extras) &&
                   !take_priority(parser, field, &record.extras)) {
            skip_field(&reading, field, false);
        }
    }
    if (record.key.size == 0 && !keeps_empty_key) {
        record.key = (struct span){0};
    }
    if (record.payload.size == 0 && needs_payload_text && !has_payload_text) {
        record.payload = (struct span){0};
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
