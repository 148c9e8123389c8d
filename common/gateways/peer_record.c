/* peer_record: see the header. Must refuse a message of which the tool has printed only a part, and
 * a field that would be lost. */
#include "common/gateways/peer_record.h"

#include <inttypes.h>

#include "common/base/base64.h"
#include "common/base/json_reader.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_definitions.h"
#include "common/gateways/amqp_json.h"
#include "common/gateways/amqp_show.h"
#include "common/show/record_json.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#define EVENT_MS_MAX (UINT64_MAX / 1000)

static struct span span_of_text(struct text text)
{
    return span_make(text.data, text.size);
}

static enum peer_result refuse_field(struct span name, struct buf *problem)
{
    buf_printf(problem, "the unknown field '%s' would be lost", STR_ESCAPE(48, name));
    return PEER_REFUSED;
}

/* --- Kafka's tools. kcat prints any bytes in its strings, so no JSON library can read them. --- */

struct kafka_record {
    struct parser parser;
    bool is_from_rpk;
    bool has_payload_field;
    struct span key; /* each of these has no `data` if it is null */
    struct span payload;
    struct buf fields; /* of a Record */
    uint64_t partition;
    uint64_t ms; /* UINT64_MAX: it has no time */
};

static struct span take_json(struct parser *parser)
{
    parser_space(parser);
    const uint8_t *start = parser->at;
    parser_skip(parser);
    return span_make(start, (size_t) (parser->at - start));
}

/* Take a string, or null. */
static struct span take_bytes(struct kafka_record *self)
{
    struct parser *parser = &self->parser;
    parser_space(parser);
    if (parser->at == parser->end || *parser->at != '"') {
        if (!span_is(take_json(parser), "null")) {
            (void) parser_fail(parser, "keys, values and headers must be strings or null");
        }
        return (struct span){0};
    }
    struct parser start = *parser;
    bool is_damaged = false;
    for (uint8_t *at = start.at + 1; self->is_from_rpk && at < start.end && *at != '"'; at++) {
        is_damaged |=
            span_begins_with(span_make(at, (size_t) (start.end - at)), span_of("\\ufffd"));
        at += *at == '\\' && at + 1 < start.end;
    }
    if (is_damaged) { /* Go writes this escape only for bytes that are not UTF-8 */
        (void) parser_fail(parser, "rpk has replaced binary bytes by \\ufffd: use kcat -J");
    }
    return span_of_text(parser_text(parser));
}

static void add_header(struct kafka_record *self, struct span name, struct span value)
{
    if (name.data == NULL || !pb_is_text(name)) {
        (void) parser_fail(&self->parser, "the name of a header must be UTF-8");
        return;
    }
    size_t begin = pb_begin(&self->fields, RECORD__HEADERS);
    pb_append_bytes(&self->fields, HEADER__NAME, name);
    if (value.data != NULL) {
        pb_append_bytes(&self->fields, HEADER__VALUE, value);
    }
    pb_end(&self->fields, begin);
}

/* Take the rest of rpk's {"key": NAME, "value": VALUE}. */
static void take_header_object(struct kafka_record *self)
{
    struct span parts[2] = {0};
    struct text field;
    for (bool is_first = true; parser_next_field(&self->parser, is_first, &field);
         is_first = false) {
        if (!text_is_among(span_of_text(field), "key value")) {
            (void) parser_fail(&self->parser, "a header has only a key and a value");
        }
        parts[span_is(span_of_text(field), "value")] = take_bytes(self);
    }
    add_header(self, parts[0], parts[1]);
}

/* Take a list of rpk's objects, or of kcat's names and values in turn. */
static void take_headers(struct kafka_record *self)
{
    struct parser *parser = &self->parser;
    if (!parser_expect(parser, '[') || parser_take(parser, ']')) {
        return;
    }
    do {
        if (parser_take(parser, '{')) {
            take_header_object(self);
        } else {
            struct span name = take_bytes(self);
            (void) parser_expect(parser, ',');
            add_header(self, name, take_bytes(self));
        }
    } while (parser_take(parser, ','));
    (void) parser_expect(parser, ']');
}

/* Take the value of a field. Returns false if the field is unknown. */
static bool take_field(struct kafka_record *self, struct span name)
{
    struct parser *parser = &self->parser;
    if (span_is(name, "headers")) {
        take_headers(self);
    } else if (span_is(name, "key")) {
        self->key = take_bytes(self);
    } else if (span_is(name, self->is_from_rpk ? "value" : "payload") && !self->has_payload_field) {
        self->has_payload_field = true;
        self->payload = take_bytes(self);
    } else if (span_is(name, self->is_from_rpk ? "timestamp" : "ts")) {
        struct span time = take_json(parser);
        if (!span_is(time, "-1") && (str_to_u64(time, &self->ms) != 0 || self->ms > EVENT_MS_MAX)) {
            (void) parser_fail(parser, "its time must be a whole number of milliseconds");
        }
    } else if (span_is(name, "partition")) {
        if (str_to_u64(take_json(parser), &self->partition) != 0) {
            (void) parser_fail(parser, "partition must be a whole number from 0");
        }
    } else if (span_is(name, "value_size")) {
        (void) parser_fail(parser, "it has no value, because rpk ran with --meta-only");
    } else if (text_is_among(name, "topic offset tstype broker")) {
        parser_skip(parser);
    } else {
        return false;
    }
    return true;
}

static enum peer_result translate_kafka(struct kafka_record *self, struct buf *line,
                                        struct buf *problem)
{
    struct parser *parser = &self->parser;
    struct text field;
    (void) parser_expect(parser, '{');
    for (bool is_first = true; parser_next_field(parser, is_first, &field); is_first = false) {
        if (!take_field(self, span_of_text(field))) {
            return refuse_field(span_of_text(field), problem);
        }
    }
    parser_space(parser);
    if (parser->at != parser->end) {
        (void) parser_fail(parser, "something follows the JSON object in its line");
    }
    if (!self->is_from_rpk && !self->has_payload_field) {
        (void) parser_fail(parser, "it has no payload");
    }
    if (parser->problem != NULL) {
        buf_append_text(problem, parser->problem);
        return PEER_REFUSED;
    }
    bool has_time = self->ms != UINT64_MAX;
    batch_extras_append(&self->fields,
                        &(struct batch_record){.has_event_ms = has_time,
                                               .event_ms = self->ms,
                                               .is_null = self->payload.data == NULL});
    if (self->key.data != NULL) {
        pb_append_bytes(&self->fields, RECORD__KEY, self->key); /* even if it is empty */
    }
    buf_printf(line, "{\"partition\": %" PRIu64 ", \"ts_us\": %" PRIu64 ", ", self->partition,
               has_time ? self->ms * 1000 : 0);
    record_json_end(line, self->key, buf_span(&self->fields), self->payload);
    return PEER_TRANSLATED;
}

/* --- RabbitMQ --- */

/* The result may borrow from `room`. Returns false after appending a reason. */
static bool read_body(json_t *item, struct buf *room, struct span *ret_body, struct buf *problem)
{
    const json_t *payload = json_object_get(item, "payload");
    const char *encoding = item_text(item, "payload_encoding");
    *ret_body = span_make(json_string_value(payload), json_string_length(payload));
    if (strcmp(encoding, "base64") == 0 &&
        base64_decode_as(BASE64_EITHER, text_trim(*ret_body), room)) {
        *ret_body = buf_span(room);
    } else if (strcmp(encoding, "string") != 0) {
        buf_append_text(problem, "payload_encoding must be string, or base64 with such a payload");
        return false;
    }
    uint64_t size = ret_body->size;
    if (!value_read_number(item, "payload_bytes", INT64_MAX, &size, problem)) {
        return false;
    }
    if (size != ret_body->size) {
        buf_printf(problem,
                   "the payload has %zu bytes, but payload_bytes is %" PRIu64
                   ": get the messages without `truncate`",
                   ret_body->size, size);
    }
    return size == ret_body->size;
}

/* Return the first member of `object` that is not among the words in `known`, or NULL. */
static const char *find_unknown(json_t *object, const char *known)
{
    for (void *at = json_object_iter(object); at != NULL; at = json_object_iter_next(object, at)) {
        if (!text_is_among(span_of(json_object_iter_key(at)), known)) {
            return json_object_iter_key(at);
        }
    }
    return NULL;
}

/* RabbitMQ shows each string that is not UTF-8 as a sentence that ends in lines of base64. Restore
 * these strings, at any depth. Returns false if one is damaged. */
static bool restore_binary(json_t *value)
{
    LOCAL_BUF(digits);
    LOCAL_BUF(bytes);
    struct span prefix = span_of("Not UTF-8, base64 is: ");
    struct span text = span_make(json_string_value(value), json_string_length(value));
    if (span_begins_with(text, prefix)) {
        struct span rest = span_after(text, prefix.size);
        while (rest.size != 0) {
            buf_append(&digits, str_take(&rest, '\n'));
        }
        return base64_decode_as(BASE64_STANDARD, buf_span(&digits), &bytes) &&
               json_string_setn_nocheck(value, buf_text(&bytes), bytes.size) == 0;
    }
    bool is_ok = true;
    for (size_t i = 0; is_ok && i < json_array_size(value); i++) {
        is_ok = restore_binary(json_array_get(value, i));
    }
    for (void *at = json_object_iter(value); is_ok && at != NULL;
         at = json_object_iter_next(value, at)) {
        is_ok = restore_binary(json_object_iter_value(at));
    }
    return is_ok;
}

static enum peer_result translate_rabbit(struct span text, struct buf *line, struct buf *problem)
{
    LOCAL_BUF(body);
    LOCAL_BUF(names);
    LOCAL_BUF(room);
    LOCAL_BUF(fields);
    json_error_t error;
    json_auto_t *item = json_loadb((const char *) text.data, text.size,
                                   JSON_ALLOW_NUL | JSON_REJECT_DUPLICATES, &error);
    if (item == NULL) {
        buf_printf(problem, "it is no valid JSON: %s", STR_ESCAPE(120, span_of(error.text)));
        return PEER_REFUSED;
    }
    json_t *properties = json_object_get(item, "properties");
    const char *unknown = find_unknown(item, "payload payload_bytes payload_encoding properties "
                                             "exchange routing_key redelivered message_count");
    for (size_t i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        buf_printf(&names, "%s ", amqp_property_forms[i].name);
    }
    unknown = unknown != NULL ? unknown : find_unknown(properties, buf_text(&names));
    if (unknown != NULL) {
        return refuse_field(span_of(unknown), problem);
    }
    struct amqp_message message = {.exchange = span_of(item_text(item, "exchange")),
                                   .key = span_of(item_text(item, "routing_key"))};
    if (message.exchange.size > AMQP_SHORT_MAX || json_is_string(properties)) {
        buf_append_text(problem, "its exchange or its properties are not valid");
        return PEER_REFUSED;
    }
    if (!restore_binary(json_object_get(properties, "headers"))) {
        buf_append_text(problem, "a header that is not UTF-8 has no valid base64");
        return PEER_REFUSED;
    }
    if (!item_check(item, "payload", "routing_key exchange", problem) ||
        !read_body(item, &body, &message.body, problem) ||
        !value_read_properties(properties, &room, &message, problem)) {
        return PEER_REFUSED;
    }
    struct span priority = message.properties[AMQP_PRIORITY];
    amqp_message_put_headers(&message, &fields);
    batch_extras_append(
        &fields, &(struct batch_record){.priority = priority.size != 0 ? priority.data[0] : 0});
    buf_append_byte(line, '{');
    record_json_end(line, message.key, buf_span(&fields), message.body);
    return PEER_TRANSLATED;
}

/* --- telling them apart --- */

enum { TOPIC = 1, PARTITION = 2, BROKER = 4, TIMESTAMP = 8, ENCODING = 16 };

static struct parser parser_of_copy(struct span text, struct buf *copy)
{
    buf_set(copy, text);
    (void) buf_text(copy); /* so that it has memory */
    return (struct parser){copy->data, copy->data + copy->size, NULL};
}

/* Return the set of the fields above that the object has before any mistake. */
static unsigned find_marks(struct span text)
{
    static const char *const names[] = {"topic", "partition", "tstype broker", "timestamp",
                                        "payload_encoding"};
    LOCAL_BUF(copy);
    struct parser parser = parser_of_copy(text, &copy);
    struct text field;
    unsigned marks = 0;
    (void) parser_expect(&parser, '{');
    for (bool is_first = true; parser_next_field(&parser, is_first, &field); is_first = false) {
        for (unsigned i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
            marks |= text_is_among(span_of_text(field), names[i]) ? 1U << i : 0;
        }
        parser_skip(&parser);
    }
    return marks;
}

enum peer_result peer_record_translate(struct span text, struct buf *line, struct buf *problem)
{
    LOCAL_BUF(copy);
    text = text_skip_bom(text);
    unsigned marks = find_marks(text);
    if ((marks & ENCODING) != 0) {
        return translate_rabbit(text, line, problem);
    }
    if (marks != (TOPIC | PARTITION | BROKER) && marks != (TOPIC | PARTITION | TIMESTAMP)) {
        return PEER_UNKNOWN;
    }
    struct kafka_record record = {.parser = parser_of_copy(text, &copy),
                                  .is_from_rpk = (marks & TIMESTAMP) != 0,
                                  .ms = UINT64_MAX};
    enum peer_result result = translate_kafka(&record, line, problem);
    buf_release(&record.fields);
    return result;
}
