/* amqp_message: see the header. Owns nothing. Must never trust the header `amqp`, which every
 * native publisher can write. It is stored, so another layout needs another version:
 *
 *     version (1 byte), flags (1 byte), the exchange (a short string)
 *     the properties, as in a content header, but with an empty table and no native content-type
 *     for each field of the table: FIELD_NATIVE, or FIELD_KEPT and the field
 */
#include "common/gateways/amqp_message.h"

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/amqp_text.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#define OWN_HEADER   "amqp"
#define CONTENT_TYPE "content-type"

#define EXPIRATION_MS_MAX UINT64_C(315360000000) /* ten years */

enum { VERSION = 1, HAS_DIED = 1, IGNORES_CC = 2 };
enum { FIELD_NATIVE, FIELD_KEPT };
enum {
    FIRST_FLAG = 0x8000,
    /* What is left of a frame after the class, the weight, the body's size and the flags. */
    PROPERTIES_MAX = AMQP_FRAME_MAX - AMQP_FRAME_OVERHEAD - 14,
};

/* --- properties --- */

/* 0: it begins with its length. */
static const uint8_t fixed_sizes[AMQP_PROPERTY_COUNT] = {
    [AMQP_DELIVERY_MODE] = 1, [AMQP_PRIORITY] = 1, [AMQP_TIMESTAMP] = 8};

static void properties_take(struct amqp_reader *reader, struct amqp_message *message)
{
    uint64_t flags = amqp_read_number(reader, 2);
    for (unsigned i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        struct span *property = &message->properties[i];
        if ((flags << i & FIRST_FLAG) == 0) {
            *property = (struct span){0};
        } else if (i == AMQP_HEADERS) {
            *property = amqp_read_table(reader);
        } else if (fixed_sizes[i] != 0) {
            *property = amqp_read_bytes(reader, fixed_sizes[i]);
        } else {
            *property = amqp_read_short(reader);
        }
    }
}

bool amqp_properties_read(struct span bytes, struct amqp_message *message)
{
    struct amqp_reader reader = {.rest = bytes};
    properties_take(&reader, message);
    return !reader.has_failed && reader.rest.size == 0;
}

void amqp_properties_write(struct buf *out, const struct amqp_message *message)
{
    unsigned flags = 0;
    for (unsigned i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        flags |= message->properties[i].data != NULL ? (unsigned) FIRST_FLAG >> i : 0;
    }
    amqp_put_number(out, 2, flags);
    for (unsigned i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        struct span value = message->properties[i];
        if (value.data == NULL) {
            continue;
        }
        if (i == AMQP_HEADERS) {
            amqp_put_long(out, value);
        } else if (fixed_sizes[i] != 0) {
            buf_append(out, value);
        } else {
            amqp_put_short(out, value);
        }
    }
}

static struct span present(struct span value)
{
    return value.data != NULL ? value : span_of("");
}

void amqp_message_set_header(struct amqp_message *self, const char *name, struct amqp_value value,
                             struct buf *room)
{
    struct span rest = self->properties[AMQP_HEADERS];
    struct amqp_value old;
    buf_reset(room);
    for (struct span found; amqp_table_next(&rest, &found, &old);) {
        if (!span_is(found, name)) {
            amqp_put_field(room, found, old);
        }
    }
    if (value.type != 0) {
        amqp_put_field(room, span_of(name), value);
    }
    if (value.type != 0 || self->properties[AMQP_HEADERS].data != NULL) {
        self->properties[AMQP_HEADERS] = present(buf_span(room));
    }
}

/* --- what RabbitMQ refuses --- */

struct expiration {
    bool is_valid;
    bool is_negative;
    uint64_t ms;
    struct span digits; /* without leading zeros */
    struct span leftover;
};

static struct expiration expiration_of(struct span text)
{
    bool has_minus = span_begins_with(text, span_of("-"));
    size_t first = has_minus || span_begins_with(text, span_of("+")) ? 1 : 0;
    size_t end = first;
    while (end < text.size && text.data[end] >= '0' && text.data[end] <= '9') {
        end++;
    }
    while (first + 1 < end && text.data[first] == '0') {
        first++;
    }
    struct expiration self = {.digits = span_make(text.data + first, end - first),
                              .leftover = span_after(text, end)};
    self.is_negative = has_minus && !span_is(self.digits, "0");
    self.is_valid = !self.is_negative && self.leftover.size == 0 &&
                    str_to_u64(self.digits, &self.ms) == 0 && self.ms <= EXPIRATION_MS_MAX;
    return self;
}

bool amqp_message_expiration(const struct amqp_message *self, uint64_t *ret_ms)
{
    if (self->properties[AMQP_EXPIRATION].data == NULL) {
        return false;
    }
    struct expiration expiration = expiration_of(self->properties[AMQP_EXPIRATION]);
    if (expiration.is_valid) {
        *ret_ms = expiration.ms;
    }
    return expiration.is_valid;
}

static bool expiration_check(struct span text, struct buf *problem)
{
    struct expiration self = expiration_of(text);
    if (self.is_valid) {
        return true;
    }
    buf_printf(problem, "invalid expiration '%.*s': ", (int) text.size, text.data);
    if (self.digits.size == 0) {
        buf_append_text(problem, "no_integer");
    } else if (self.leftover.size != 0) {
        buf_printf(problem, "{leftover_string,\"%.*s\"}", (int) self.leftover.size,
                   self.leftover.data);
    } else {
        buf_printf(problem, "{%s%.*s}", self.is_negative ? "value_negative,-" : "value_too_large,",
                   (int) self.digits.size, self.digits.data);
    }
    return false;
}

static bool keys_check(struct span table, const char *name, struct buf *problem)
{
    uint8_t type = amqp_table_find(table, span_of(name)).type;
    if (type == 0 || type == 'A') {
        return true;
    }
    buf_printf(problem, "invalid message: {unacceptable_type_in_header,\"%s\",%s}", name,
               amqp_text_type(type));
    return false;
}

bool amqp_message_check(const struct amqp_message *self, struct buf *problem)
{
    struct span expiration = self->properties[AMQP_EXPIRATION];
    struct span table = self->properties[AMQP_HEADERS];
    return (expiration.data == NULL || expiration_check(expiration, problem)) &&
           (table.size == 0 ||
            (keys_check(table, "CC", problem) && keys_check(table, "BCC", problem)));
}

/* --- a message becomes a record --- */

static bool begins_in_any_case(struct span name, const char *start)
{
    return str_is_any_case(span_make(name.data, min_u64(name.size, strlen(start))), start);
}

/* The server obeys or replaces native headers with these names. */
static bool is_reserved(struct span name)
{
    return (name.data[0] == 'r' || name.data[0] == 'R') &&
           (begins_in_any_case(name, "rg-") || begins_in_any_case(name, "railgun-"));
}

static bool is_native(struct span name, struct amqp_value value)
{
    return value.type == 'S' && name.size != 0 && !is_reserved(name) &&
           !span_is(name, OWN_HEADER) && !span_is(name, CONTENT_TYPE) && pb_is_text(name);
}

static void own_header_put(const struct amqp_message *self, bool has_native_type, struct buf *out)
{
    struct amqp_message kept = *self;
    struct span rest = self->properties[AMQP_HEADERS];
    struct amqp_value value;
    kept.properties[AMQP_HEADERS].size = 0;
    if (has_native_type) {
        kept.properties[AMQP_CONTENT_TYPE] = (struct span){0};
    }
    buf_append_byte(out, VERSION);
    buf_append_byte(out, (uint8_t) (self->has_died * HAS_DIED | self->ignores_cc * IGNORES_CC));
    amqp_put_short(out, self->exchange);
    amqp_properties_write(out, &kept);
    for (struct span name; rest.size != 0 && amqp_table_next(&rest, &name, &value);) {
        bool is_kept = !is_native(name, value);
        buf_append_byte(out, is_kept ? FIELD_KEPT : FIELD_NATIVE);
        if (is_kept) {
            amqp_put_field(out, name, value);
        }
    }
}

void amqp_message_put_headers(const struct amqp_message *self, struct buf *headers)
{
    struct span type = self->properties[AMQP_CONTENT_TYPE];
    struct span rest = self->properties[AMQP_HEADERS];
    struct amqp_value value;
    bool has_native_type = type.data != NULL && pb_is_text(type);
    size_t header = pb_begin(headers, RECORD__HEADERS);
    pb_append_bytes(headers, HEADER__NAME, span_of(OWN_HEADER));
    size_t content = pb_begin(headers, HEADER__VALUE);
    own_header_put(self, has_native_type, headers);
    pb_end(headers, content);
    pb_end(headers, header);
    if (has_native_type) {
        batch_header_append(headers, span_of(CONTENT_TYPE), type);
    }
    for (struct span name; rest.size != 0 && amqp_table_next(&rest, &name, &value);) {
        if (is_native(name, value)) {
            batch_header_append(headers, name, value.bytes);
        }
    }
}

/* --- a record becomes a message --- */

struct unpacking {
    struct amqp_message message;
    struct span natives; /* the rest of the record */
    const uint8_t *own;  /* the value of the header `amqp`, if that is valid */
    struct buf *table;
    bool is_letter;
};

static bool is_short_text(struct span text)
{
    return text.size <= AMQP_SHORT_MAX && pb_is_text(text);
}

static bool is_added_on_the_way(struct span name)
{
    return span_begins_with(name, span_of("rg-")) || span_is(name, "railgun-timer") ||
           span_is(name, "railgun-due");
}

/* Add the next native header to the table. Returns false at the end. */
static bool native_take(struct unpacking *self)
{
    struct span *type = &self->message.properties[AMQP_CONTENT_TYPE];
    struct span value;
    for (struct span name; batch_header_next(&self->natives, &name, &value) == 1;) {
        if (type->data == NULL && span_is(name, CONTENT_TYPE) && is_short_text(value)) {
            *type = present(value);
        } else if (name.size <= AMQP_SHORT_MAX && (self->own == NULL || value.data != self->own) &&
                   !(self->is_letter && is_added_on_the_way(name))) {
            amqp_put_field(self->table, name, (struct amqp_value){'S', value});
            return true;
        }
    }
    return false;
}

static bool kept_take(struct unpacking *self, struct span *rest)
{
    struct span field = *rest;
    struct span name;
    struct amqp_value value;
    if (!amqp_table_next(rest, &name, &value)) {
        return false;
    }
    field.size -= rest->size;
    if (self->is_letter || !span_is(name, "BCC")) {
        buf_append(self->table, field);
    }
    return (value.type != 'F' && value.type != 'A') || amqp_table_is_valid(field);
}

/* Returns false if the record has no valid header `amqp`. */
static bool own_header_take(struct unpacking *self)
{
    struct amqp_reader reader = {0};
    struct span rest = self->natives;
    for (struct span name = {0}; !span_is(name, OWN_HEADER);) {
        if (batch_header_next(&rest, &name, &reader.rest) != 1) {
            return false;
        }
    }
    self->own = reader.rest.data;
    uint64_t version = amqp_read_number(&reader, 1);
    uint64_t flags = amqp_read_number(&reader, 1);
    self->message.has_died = (flags & HAS_DIED) != 0;
    self->message.ignores_cc = (flags & IGNORES_CC) != 0;
    self->message.exchange = amqp_read_short(&reader);
    properties_take(&reader, &self->message);
    if (reader.has_failed || version != VERSION ||
        self->message.properties[AMQP_HEADERS].size != 0) {
        return false;
    }
    while (reader.rest.size != 0) {
        uint64_t kind = amqp_read_number(&reader, 1);
        if (kind == FIELD_NATIVE) {
            (void) native_take(self); /* a program that passed the record on may have removed it */
        } else if (kind != FIELD_KEPT || !kept_take(self, &reader.rest)) {
            return false;
        }
    }
    return true;
}

/* Leave out each field for which the frame has no room. A client that does not count a frame's
 * overhead gets back all that it has sent. */
static void table_shrink(struct unpacking *self)
{
    struct buf *table = self->table;
    LOCAL_BUF(others);
    struct span rest = buf_span(table);
    struct amqp_message bare = self->message;
    struct amqp_value value;
    struct span name;
    bare.properties[AMQP_HEADERS] = span_of("");
    amqp_properties_write(&others, &bare);
    size_t most =
        PROPERTIES_MAX - (others.size - 2) + (self->own != NULL ? AMQP_FRAME_OVERHEAD : 0);
    table->size = 0;
    for (struct span from = rest; amqp_table_next(&rest, &name, &value); from = rest) {
        size_t size = from.size - rest.size;
        if (size <= most - table->size) {
            memmove(table->data + table->size, from.data, size);
            table->size += size;
        }
    }
}

static struct amqp_message unpack(const struct batch_record *record, struct span queue,
                                  struct buf *room, bool is_letter)
{
    struct unpacking self = {.natives = record->raw, .table = room, .is_letter = is_letter};
    bool has_key = record->key.size <= AMQP_SHORT_MAX;
    buf_reset(room);
    if (!own_header_take(&self)) {
        buf_reset(room);
        self.own = NULL;
        self.natives = record->raw;
        self.message = (struct amqp_message){.exchange = span_of(""),
                                             .properties[AMQP_DELIVERY_MODE] = span_of("\2")};
        has_key = record->key.size != 0 && is_short_text(record->key);
    }
    while (native_take(&self)) {
    }
    if (!is_letter && room->size > PROPERTIES_MAX / 2) {
        table_shrink(&self);
    }
    if (room->size != 0) {
        self.message.properties[AMQP_HEADERS] = buf_span(room);
    }
    self.message.key = has_key ? present(record->key) : queue;
    self.message.body = present(record->payload);
    return self.message;
}

struct amqp_message amqp_message_of_record(const struct batch_record *record, struct span queue,
                                           struct buf *room)
{
    return unpack(record, queue, room, false);
}

struct amqp_message amqp_message_of_letter(const struct batch_record *record, struct span queue,
                                           struct buf *room)
{
    return unpack(record, queue, room, true);
}
