/* amqp_binding: see the header. Owns nothing. People write lines, too, so it compares only lines
 * that it has rewritten. */
#include "common/gateways/amqp_binding.h"

#include <stdlib.h>

#include "common/base/hash.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_text.h"

/* --- matching headers --- */

struct field {
    struct span name;
    struct amqp_value value;
    size_t place;
};

static int field_order(const void *a, const void *b)
{
    const struct field *one = a;
    const struct field *other = b;
    int order = span_compare(one->name, other->name);
    return order != 0 ? order : (one->place > other->place) - (one->place < other->place);
}

void amqp_binding_sort_fields(struct buf *fields, struct span table)
{
    struct field field = {0};
    for (; amqp_table_next(&table, &field.name, &field.value); field.place++) {
        buf_append(fields, span_make(&field, sizeof(field)));
    }
    if (field.place > 1) {
        qsort(fields->data, field.place, sizeof(field), field_order);
    }
}

/* The last field of this name. */
static struct amqp_value fields_find(const struct buf *fields, struct span name)
{
    const struct field *all = (const void *) fields->data;
    size_t end = 0;
    SEARCH_SORTED(end, fields->size / sizeof(*all), span_compare(all[end].name, name) <= 0);
    return end != 0 && span_equal(all[end - 1].name, name) ? all[end - 1].value
                                                           : (struct amqp_value){0};
}

bool amqp_binding_matches(struct span arguments, const struct buf *fields)
{
    struct span mode = amqp_table_find(arguments, span_of("x-match")).bytes;
    bool takes_x = span_is(mode, "all-with-x") || span_is(mode, "any-with-x");
    bool is_any = span_is(mode, "any") || span_is(mode, "any-with-x");
    struct amqp_value wanted;
    for (struct span name; amqp_table_next(&arguments, &name, &wanted);) {
        if (takes_x ? span_is(name, "x-match") : span_begins_with(name, span_of("x-"))) {
            continue;
        }
        struct amqp_value found = fields_find(fields, name);
        if (is_any == (wanted.type == 'V' ? found.type != 0 : amqp_values_equal(wanted, found))) {
            return is_any;
        }
    }
    return !is_any;
}

/* --- one line --- */

static void put_arguments(struct buf *out, struct span table)
{
    LOCAL_BUF(fields);
    LOCAL_BUF(sorted);
    amqp_binding_sort_fields(&fields, table);
    const struct field *all = (const void *) fields.data;
    for (size_t i = 0; i < fields.size / sizeof(*all); i++) {
        uint8_t room[8];
        amqp_put_field(&sorted, all[i].name, amqp_value_plain(all[i].value, room));
    }
    buf_append_text(out, sorted.size != 0 ? " " : "");
    amqp_text_put_table(out, buf_span(&sorted));
}

void amqp_binding_put(struct buf *out, const struct amqp_binding *self)
{
    amqp_text_put_word(out, self->source);
    if (self->key.size != 0) {
        buf_append_byte(out, ' ');
        amqp_text_put_word(out, self->key);
    }
    put_arguments(out, self->arguments);
}

/* Returns NULL, or a reason for people. */
static const char *line_read(struct span line, struct buf *room, struct amqp_binding *ret_binding)
{
    buf_reset(room);
    line = text_trim(line);
    const char *problem = amqp_text_take_word(&line, room);
    size_t source_size = room->size;
    struct span after_key = line;
    if (amqp_text_take_word(&after_key, room) == NULL) {
        line = after_key;
    } else {
        room->size = source_size;
    }
    size_t key_size = room->size - source_size;
    problem = problem != NULL ? problem : amqp_text_read_table(line, room);
    if (problem != NULL || source_size == 0) {
        return problem != NULL ? problem : "the default exchange has no bindings";
    }
    if (source_size > AMQP_SHORT_MAX || key_size > AMQP_SHORT_MAX) {
        return "an exchange's name or a key has more than 255 bytes";
    }
    *ret_binding = (struct amqp_binding){
        .source = span_make(room->data, source_size),
        .key = span_make(room->data + source_size, key_size),
        .arguments = span_after(buf_span(room), source_size + key_size),
    };
    return NULL;
}

bool amqp_binding_read(struct span line, struct buf *room, struct amqp_binding *ret_binding)
{
    return line_read(line, room, ret_binding) == NULL;
}

bool amqp_binding_next(struct span *rest, struct buf *room, struct amqp_binding *ret_binding)
{
    while (rest->size != 0) {
        if (amqp_binding_read(str_take(rest, '\n'), room, ret_binding)) {
            return true;
        }
    }
    return false;
}

bool amqp_binding_check_match(struct span arguments, struct buf *problem)
{
    struct amqp_value match = amqp_table_find(arguments, span_of("x-match"));
    if (match.type == 0 ||
        (match.type == 'S' && text_is_among(match.bytes, "all any all-with-x any-with-x"))) {
        return true;
    }
    LOCAL_BUF(shown);
    const char *quote = match.bytes.size != 0 ? "\"" : "";
    amqp_value_show(&shown, match);
    if (match.type == 'S') {
        buf_printf(problem,
                   "Invalid x-match field value <<%s%s%s>>; expected all, any, all-with-x, or "
                   "any-with-x",
                   quote, buf_text(&shown), quote);
    } else {
        buf_printf(problem, "Invalid x-match field type %s (value %s); expected longstr",
                   amqp_text_type(match.type), buf_text(&shown));
    }
    return false;
}

/* --- all lines --- */

bool amqp_bindings_check(struct span lines, struct buf *problem)
{
    LOCAL_BUF(room);
    struct amqp_binding binding;
    for (size_t number = 1; lines.size != 0; number++) {
        struct span line = text_trim(str_take(&lines, '\n'));
        const char *reason = line.size != 0 ? line_read(line, &room, &binding) : NULL;
        if (reason != NULL) {
            buf_printf(problem, "line %zu: %s", number, reason);
            return false;
        }
    }
    return true;
}

static void line_append(struct buf *lines, struct span line)
{
    buf_append_text(lines, lines->size != 0 && lines->data[lines->size - 1] != '\n' ? "\n" : "");
    buf_append(lines, line);
}

static void rewrite(struct buf *out, struct span lines)
{
    LOCAL_BUF(room);
    for (struct amqp_binding binding; amqp_binding_next(&lines, &room, &binding);) {
        amqp_binding_put(out, &binding);
        buf_append_byte(out, '\n');
    }
}

bool amqp_bindings_add(struct buf *lines, struct span more)
{
    LOCAL_BUF(all);
    struct hash *seen = hash_new();
    size_t size_before = lines->size;
    rewrite(&all, buf_span(lines));
    size_t old_size = all.size;
    rewrite(&all, more);
    for (struct span rest = buf_span(&all); rest.size != 0;) {
        bool is_more = all.size - rest.size >= old_size;
        struct span line = str_take(&rest, '\n');
        if (hash_put(seen, line, lines) == NULL && is_more) {
            line_append(lines, line);
        }
    }
    hash_destroy(&seen);
    return lines->size != size_before;
}
