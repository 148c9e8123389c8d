/* amqp_json: see the header. Owns nothing. */
#include "common/gateways/amqp_json.h"

#include <ctype.h>
#include <inttypes.h>
#include <math.h>

#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/gateways/amqp_definitions.h"
#include "common/gateways/amqp_show.h"
#include "common/gateways/amqp_text.h"

json_t *value_of_text(struct span text)
{
    LOCAL_BUF(quoted);
    if (utf8_is_valid(text)) {
        return json_stringn_nocheck(or_empty((const char *) text.data), text.size);
    }
    json_quoted(&quoted, text);
    return json_loadb(buf_text(&quoted), quoted.size, JSON_DECODE_ANY | JSON_ALLOW_NUL, NULL);
}

json_t *value_of_number(uint64_t number)
{
    return json_integer((json_int_t) min_u64(number, INT64_MAX));
}

void value_set(json_t *object, const char *name, json_t *value)
{
    (void) json_object_set_new(object, name, value); /* fails only without memory */
}

void value_append(json_t *array, json_t *value)
{
    (void) json_array_append_new(array, value); /* fails only without memory */
}

static json_t *value_of_real(struct amqp_value value)
{
    struct amqp_reader reader = {.rest = value.bytes};
    double real;
    if (value.type == 'D') {
        double divisor = pow(10, (double) amqp_read_number(&reader, 1));
        real = (double) amqp_read_number(&reader, 4) / divisor;
    } else {
        uint64_t bits = amqp_read_number(&reader, sizeof(bits));
        memcpy(&real, &bits, sizeof(real));
    }
    return isfinite(real) ? json_real(real) : json_null();
}

static json_t *value_of_field(struct amqp_value field)
{
    uint8_t room[8];
    int64_t number;
    struct amqp_value value = amqp_value_plain(field, room);
    if (value.type == 'A') {
        json_t *array = json_array();
        for (struct amqp_value item; amqp_array_next(&value.bytes, &item);) {
            value_append(array, value_of_field(item));
        }
        return array;
    }
    switch (value.type) {
    case 'S':
        return value_of_text(value.bytes);
    case 't':
        return json_boolean(value.bytes.data[0] != 0);
    case 'd':
    case 'D':
        return value_of_real(value);
    case 'F':
        return value_of_table(value.bytes);
    default:
        return amqp_value_integer(value, &number) ? json_integer(number) : json_null();
    }
}

json_t *value_of_table(struct span table)
{
    json_t *object = json_object();
    struct amqp_value value;
    for (struct span name; amqp_table_next(&table, &name, &value);) {
        json_t *key = value_of_text(name);
        value_set(object, or_empty(json_string_value(key)), value_of_field(value));
        json_decref(key);
    }
    return object;
}

static int append(const char *bytes, size_t size, void *out)
{
    buf_append(out, span_make(bytes, size));
    return 0;
}

void value_write(struct buf *out, json_t *value)
{
    /* fails only without memory */
    (void) json_dump_callback(value, append, out, JSON_COMPACT);
    json_decref(value);
}

json_t *value_find(json_t *object, struct span path)
{
    LOCAL_BUF(name);
    while (object != NULL && path.size != 0) {
        buf_set(&name, str_take(&path, '.'));
        object = json_object_get(object, buf_text(&name));
    }
    return object;
}

json_t *value_pick(json_t *object, struct span paths)
{
    LOCAL_BUF(name);
    json_t *picked = json_object();
    while (paths.size != 0) {
        struct span path = str_take(&paths, ',');
        json_t *value = value_find(object, path);
        for (json_t *into = picked; value != NULL && path.size != 0;) {
            buf_set(&name, str_take(&path, '.'));
            if (path.size == 0 || json_object_get(into, buf_text(&name)) == NULL) {
                value_set(into, buf_text(&name),
                          path.size == 0 ? json_incref(value) : json_object());
            }
            into = json_object_get(into, buf_text(&name));
        }
    }
    json_decref(object);
    return picked;
}

void value_escape(struct buf *out, struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        bool is_plain = isalnum(byte) || byte == '-' || byte == '.' || byte == '_';
        buf_printf(out, is_plain ? "%c" : "%%%02X", byte);
    }
}

/* --- reading --- */

void value_unquote(json_t *object, const char *names)
{
    for (struct span rest = span_of(names); rest.size != 0;) {
        LOCAL_BUF(name);
        buf_append(&name, str_take(&rest, ' '));
        json_t *value = json_loads(item_text(object, buf_text(&name)), JSON_DECODE_ANY, NULL);
        if (json_is_boolean(value) || json_is_integer(value)) {
            value_set(object, buf_text(&name), json_incref(value));
        }
        json_decref(value);
    }
}

bool value_read_number(json_t *object, const char *name, uint64_t max, uint64_t *number,
                       struct buf *problem)
{
    value_unquote(object, name);
    const json_t *value = json_object_get(object, name);
    if (value == NULL || json_is_null(value)) {
        return true;
    }
    if (!json_is_integer(value) || (uint64_t) json_integer_value(value) > max) {
        buf_printf(problem, "\"%s\" must be a number from 0 to %" PRIu64, name, max);
        return false;
    }
    *number = (uint64_t) json_integer_value(value);
    return true;
}

/* Append a property as it is on the wire, without its length. */
static bool put_property(json_t *given, size_t index, struct buf *out, struct buf *problem)
{
    const struct amqp_property_form *property = &amqp_property_forms[index];
    const json_t *value = json_object_get(given, property->name);
    uint64_t number = 0;
    if (index == AMQP_HEADERS) {
        (void) item_table(given, property->name, out); /* returns `out` */
        return item_check(given, "", property->name, problem);
    }
    if (property->number_size != 0) {
        uint64_t max = property->number_size == 1 ? UINT8_MAX : INT64_MAX;
        bool is_valid = value_read_number(given, property->name, max, &number, problem);
        amqp_put_number(out, property->number_size, number);
        return is_valid;
    }
    if (!json_is_string(value) || json_string_length(value) > AMQP_SHORT_MAX) {
        buf_printf(problem, "\"%s\" must be a text of at most 255 bytes", property->name);
        return false;
    }
    buf_append(out, span_make(json_string_value(value), json_string_length(value)));
    return true;
}

bool value_read_properties(json_t *given, struct buf *room, struct amqp_message *message,
                           struct buf *problem)
{
    size_t starts[AMQP_PROPERTY_COUNT + 1] = {0};
    bool is_given[AMQP_PROPERTY_COUNT];
    for (size_t i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        const json_t *value = json_object_get(given, amqp_property_forms[i].name);
        is_given[i] = value != NULL && !json_is_null(value);
        if (is_given[i] && !put_property(given, i, room, problem)) {
            return false;
        }
        starts[i + 1] = room->size;
    }
    const char *all = buf_text(room);
    for (size_t i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        message->properties[i] =
            is_given[i] ? span_make(all + starts[i], starts[i + 1] - starts[i]) : (struct span){0};
    }
    return true;
}
