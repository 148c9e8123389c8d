/* format: prints a record in a given format. Writes the payload's bytes unchanged, except in
 * JSON. */
#include "adminctl/records/format.h"

#include <inttypes.h>

#include "common/show/record_json.h"
#include "common/base/invariant.h"
#include "common/gateways/amqp_text.h"

static const char *check(const char *format, const char *directives, const char *problem)
{
    for (; *format != 0; format++) {
        if (*format == '%') {
            format++;
            if (*format == 0 || strchr(directives, *format) == NULL) {
                return problem;
            }
        } else if (*format == '\\') {
            format++;
            if (*format == 0 || strchr("nt0\\", *format) == NULL) {
                return "\\ must be followed by one of n t 0 \\";
            }
        }
    }
    return NULL;
}

const char *format_check(const char *format)
{
    return check(format, "optikKahsedP%", "% must be followed by one of o p t i k K a h s e d P %");
}

const char *format_check_delivery(const char *format)
{
    return check(format, "pTkhsr%", "% must be followed by one of T p k h s r %");
}

/* What is printed: a record or a delivery. The other one is NULL. */
struct source {
    const struct rg_record *record;
    const struct rg_es_delivery *delivery;
    uint32_t partition;
};

static bool next_header(const struct source *source, size_t *cursor, struct rg_header *ret_header)
{
    return source->record != NULL ? rg_record_header(source->record, cursor, ret_header)
                                  : rg_es_header(source->delivery, cursor, ret_header);
}

static void append_bytes(struct buf *out, struct rg_bytes bytes)
{
    buf_append(out, span_make(bytes.data, bytes.size));
}

static void append_headers(struct buf *out, const struct source *source)
{
    struct rg_header header;
    size_t cursor = 0;
    for (bool first = true; next_header(source, &cursor, &header); first = false) {
        if (!first) {
            buf_append_byte(out, ' ');
        }
        append_bytes(out, header.name);
        buf_append_byte(out, '=');
        struct span value = span_make(header.value.data, header.value.size);
        /* AMQP's properties are binary, and would break the line. */
        bool is_binary = span_is(span_make(header.name.data, header.name.size), "amqp") &&
                         span_find(value, 0) != value.size;
        (is_binary ? amqp_text_put_word : buf_append)(out, value);
    }
}

static void append_of_record(struct buf *out, char directive, const struct rg_record *record)
{
    switch (directive) {
    case 'o':
        buf_printf(out, "%" PRIu64, record->offset);
        break;
    case 't':
        buf_append_text(out, TIME_TEXT(record->ts_us));
        break;
    case 'i':
        append_bytes(out, record->id);
        break;
    case 'K':
        for (size_t i = 0; i < record->key.size; i++) {
            uint8_t byte = ((const uint8_t *) record->key.data)[i];
            buf_printf(out, byte < ' ' || byte == 0x7f ? "\\x%02x" : "%c", byte);
        }
        break;
    case 'a':
        buf_printf(out, "%" PRIu32, record->attempt);
        break;
    case 'd':
        buf_append_text(out, rg_record_is_null(record) ? "del" : "put");
        break;
    case 'e':
        buf_printf(out, "%" PRIu64, record->epoch);
        break;
    default:
        buf_append_byte(out, (uint8_t) directive);
        break;
    }
}

static void append_of_delivery(struct buf *out, char directive,
                               const struct rg_es_delivery *delivery)
{
    if (directive == 'T') {
        append_bytes(out, delivery->topic);
    } else if (directive == 'r') {
        append_bytes(out, delivery->reply_to);
    } else {
        buf_append_byte(out, (uint8_t) directive);
    }
}

static void append_directive(struct buf *out, char directive, const struct source *source)
{
    INVARIANT(source->record != NULL || source->delivery != NULL);
    struct rg_bytes payload =
        source->record != NULL ? source->record->payload : source->delivery->payload;
    switch (directive) {
    case 'p':
        append_bytes(out, payload);
        break;
    case 'k':
        append_bytes(out, source->record != NULL ? source->record->key : source->delivery->key);
        break;
    case 'P':
        buf_printf(out, "%" PRIu32, source->partition);
        break;
    case 'h':
        append_headers(out, source);
        break;
    case 's':
        buf_printf(out, "%zu", payload.size);
        break;
    default:
        if (source->record != NULL) {
            append_of_record(out, directive, source->record);
        } else {
            append_of_delivery(out, directive, source->delivery);
        }
        break;
    }
}

static void append_formatted(struct buf *out, const char *format, const struct source *source)
{
    for (; *format != 0; format++) {
        if (*format == '%') {
            append_directive(out, *++format, source);
        } else if (*format == '\\') {
            format++;
            buf_append_byte(out, *format == 'n'   ? '\n'
                                 : *format == 't' ? '\t'
                                 : *format == '0' ? 0
                                                  : (uint8_t) *format);
        } else {
            buf_append_byte(out, (uint8_t) *format);
        }
    }
}

static struct span span_from(struct rg_bytes bytes)
{
    return span_make(bytes.data, bytes.size);
}

static void begin_json(struct buf *out, const struct rg_record *record, const uint32_t *partition)
{
    record_json_begin(out, record->offset, record->ts_us);
    if (partition != NULL) {
        buf_printf(out, "\"partition\": %" PRIu32 ", ", *partition);
    }
}

void format_exported(struct buf *out, const struct rg_record *record, const uint32_t *partition)
{
    begin_json(out, record, partition);
    record_json_end_full(out, span_from(record->raw), span_from(record->id), span_from(record->key),
                         span_from(record->payload));
}

static void append_json(struct buf *out, const struct rg_record *record, const uint32_t *partition)
{
    begin_json(out, record, partition);
    if (record->attempt > 0) {
        buf_printf(out, "\"attempt\": %" PRIu32 ", ", record->attempt);
    }
    if (record->epoch > 0) {
        buf_printf(out, "\"epoch\": %" PRIu64 ", ", record->epoch);
    }
    if (record->id.size > 0) {
        record_json_field(out, "id", span_from(record->id));
        buf_append_text(out, ", ");
    }
    record_json_end(out, span_from(record->key), span_from(record->raw),
                    span_from(record->payload));
}

static void format_delivery_json(struct buf *out, const struct rg_es_delivery *delivery)
{
    buf_append_byte(out, '{');
    record_json_field(out, "topic", span_from(delivery->topic));
    buf_append_text(out, ", ");
    if (delivery->reply_to.size > 0) {
        record_json_field(out, "reply_to", span_from(delivery->reply_to));
        buf_append_text(out, ", ");
    }
    record_json_end(out, span_from(delivery->key), span_from(delivery->raw),
                    span_from(delivery->payload));
}

void format_record(struct buf *out, const char *format, const struct rg_record *record)
{
    format_record_in(out, format, record, NULL);
}

void format_record_in(struct buf *out, const char *format, const struct rg_record *record,
                      const uint32_t *partition)
{
    if (format == NULL) {
        append_json(out, record, partition);
    } else {
        append_formatted(
            out, format,
            &(struct source){.record = record, .partition = partition != NULL ? *partition : 0});
    }
}

void format_delivery(struct buf *out, const char *format, const struct rg_es_delivery *delivery)
{
    if (format == NULL) {
        format_delivery_json(out, delivery);
    } else {
        append_formatted(out, format, &(struct source){.delivery = delivery});
    }
}
