/* amqp_definitions: see the header. Owns the JSON. Must never show a password or its hash. */
#include "common/gateways/amqp_definitions.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_codec.h"
#include "common/gateways/amqp_names.h"

/* --- items --- */

const json_t *item_next(const json_t *list, size_t *cursor)
{
    return json_array_get(list, (*cursor)++);
}

const char *item_text(const json_t *item, const char *field)
{
    return or_empty(json_string_value(json_object_get(item, field)));
}

bool item_flag(const json_t *item, const char *field, bool usual)
{
    const json_t *value = json_object_get(item, field);
    return json_is_boolean(value) ? json_is_true(value) : usual;
}

/* Append the value's bytes, and return its type; 0 if AMQP cannot hold it. */
static uint8_t put_value(struct buf *out, json_t *value, unsigned depth)
{
    double real = json_real_value(value);
    uint64_t bits = (uint64_t) json_integer_value(value);
    if (json_is_string(value)) {
        buf_append(out, span_make(json_string_value(value), json_string_length(value)));
        return 'S';
    }
    if (json_is_boolean(value)) {
        buf_append_byte(out, json_is_true(value));
        return 't';
    }
    if (json_is_real(value)) {
        memcpy(&bits, &real, sizeof(bits));
    }
    if (json_is_number(value)) {
        amqp_put_number(out, sizeof(bits), bits);
        return json_is_real(value) ? 'd' : 'l';
    }
    void *at = json_object_iter(value);
    for (size_t i = 0; at != NULL || i < json_array_size(value); i++) {
        LOCAL_BUF(bytes);
        struct span name = span_or_empty(json_object_iter_key(at));
        json_t *inner = at != NULL ? json_object_iter_value(at) : json_array_get(value, i);
        uint8_t type = depth < AMQP_NESTING_MAX ? put_value(&bytes, inner, depth + 1) : 0;
        if (type == 0 || name.size > AMQP_SHORT_MAX) {
            return 0;
        }
        if (at != NULL) {
            amqp_put_short(out, name);
        }
        amqp_put_value(out, (struct amqp_value){type, buf_span(&bytes)});
        at = json_object_iter_next(value, at);
    }
    return json_is_object(value) ? 'F' : json_is_array(value) ? 'A' : 'V';
}

struct span item_table(const json_t *item, const char *field, struct buf *out)
{
    (void) put_value(out, json_object_get(item, field), 1); /* it was checked */
    return buf_span(out);
}

/* --- the form of the file --- */

static const struct section {
    const char *name;
    const char *needed; /* fields */
    const char *optional;
} sections[] = {
    {"users", "name", "password password_hash"},
    {"vhosts", "name", "default_queue_type"},
    {"permissions", "user configure write read", "vhost"},
    {"topic_permissions", "user exchange write read", "vhost"},
    {"parameters", "name component", "vhost"},
    {"policies", "name pattern definition", "vhost apply-to priority"},
    {"queues", "name", "vhost type durable auto_delete arguments"},
    {"exchanges", "name type", "vhost durable auto_delete internal arguments"},
    {"bindings", "source destination destination_type routing_key", "vhost arguments"},
};
enum { SECTION_COUNT = sizeof(sections) / sizeof(sections[0]) };

/* What the value must be, if it is not; else NULL. */
static const char *field_problem(struct span name, json_t *value)
{
    LOCAL_BUF(table);
    if (text_is_among(name, "durable auto_delete internal")) {
        return json_is_boolean(value) ? NULL : "true or false, without quotes";
    }
    if (text_is_among(name, "arguments definition headers")) {
        uint8_t type = put_value(&table, value, 1);
        return type == 'F' || (type == 'A' && table.size == 0)
                   ? NULL
                   : "an object of at most 64 levels, whose names have at most 255 bytes";
    }
    if (span_is(name, "priority")) {
        return json_is_integer(value) ? NULL : "a whole number, without quotes";
    }
    struct span text = span_or_empty(json_string_value(value));
    if (text.size != json_string_length(value) && !span_is(name, "payload")) {
        return "a text without \\u0000";
    }
    if (span_is(name, "destination_type")) {
        return span_is(text, "queue") || span_is(text, "exchange") ? NULL : "queue or exchange";
    }
    if (text_is_among(name, "name vhost user source destination")) {
        return text.size != 0 && text.size <= AMQP_SHORT_MAX ? NULL : "a text of 1 to 255 bytes";
    }
    if (span_is(name, "routing_key") && text.size > AMQP_SHORT_MAX) {
        return "a text of at most 255 bytes";
    }
    return json_is_string(value) ? NULL : "a text";
}

bool item_check(const json_t *item, const char *needed, const char *optional, struct buf *problem)
{
    struct span lists[] = {span_of(needed), span_of(optional)};
    while (lists[0].size + lists[1].size != 0) {
        LOCAL_BUF(name);
        bool is_needed = lists[0].size != 0;
        buf_append(&name, str_take(&lists[!is_needed], ' '));
        json_t *value = json_object_get(item, buf_text(&name));
        const char *wanted = field_problem(buf_span(&name), value);
        if (wanted != NULL && (is_needed || (value != NULL && !json_is_null(value)))) {
            buf_printf(problem, "\"%s\" must be %s", buf_text(&name), wanted);
            return false;
        }
    }
    return true;
}

static json_t *member(json_t *object, const char *name, json_t *(*make)(void) )
{
    if (json_object_get(object, name) == NULL) {
        int error = json_object_set_new(object, name, make());
        INVARIANT(error == 0); /* fails only without memory */
    }
    return json_object_get(object, name);
}

static bool take_section(struct definitions *self, const struct section *section,
                         const char *usual_vhost, struct buf *problem)
{
    const json_t *list = json_object_get(self->root, section->name);
    if (list != NULL && !json_is_array(list) && !json_is_null(list)) {
        buf_printf(problem, "%s: \"%s\" must be a list", self->title, section->name);
        return false;
    }
    for (size_t i = 0; i < json_array_size(list); i++) {
        LOCAL_BUF(reason);
        json_t *item = json_array_get(list, i);
        const char *vhost =
            item_text(item, strcmp(section->name, "vhosts") == 0 ? "name" : "vhost");
        if (!item_check(item, section->needed, section->optional, &reason)) {
            buf_printf(problem, "%s: item %zu of \"%s\": %s", self->title, i + 1, section->name,
                       buf_text(&reason));
            return false;
        }
        if (strcmp(section->name, "users") != 0) {
            json_t *own =
                member(self->by_vhost, vhost[0] != '\0' ? vhost : usual_vhost, json_object);
            int error = json_array_append(member(own, section->name, json_array), item);
            INVARIANT(error == 0); /* fails only without memory */
        }
    }
    return true;
}

static bool take_sections(struct definitions *self, const char *usual_vhost, struct buf *problem)
{
    bool has_any = false;
    for (void *at = json_object_iter(self->root); at != NULL;
         at = json_object_iter_next(self->root, at)) {
        struct span name = span_of(json_object_iter_key(at));
        size_t i = 0;
        while (i < SECTION_COUNT && !span_is(name, sections[i].name)) {
            i++;
        }
        has_any |= i < SECTION_COUNT;
        if (i < SECTION_COUNT && !take_section(self, &sections[i], usual_vhost, problem)) {
            return false;
        }
        if (i == SECTION_COUNT && json_is_object(json_array_get(json_object_iter_value(at), 0)) &&
            !span_is(name, "global_parameters")) {
            buf_printf(problem, "%s: RabbitMQ has no list \"%s\"", self->title,
                       STR_ESCAPE(100, name));
            return false;
        }
    }
    if (!has_any) {
        buf_printf(problem,
                   "%s has no queues, exchanges or users: export the file with `rabbitmqctl "
                   "export_definitions`",
                   self->title);
    }
    return has_any;
}

bool definitions_parse(struct definitions *self, struct span text, struct buf *problem)
{
    json_error_t fault;
    self->root =
        json_loadb(or_empty((const char *) text.data), text.size, JSON_REJECT_DUPLICATES, &fault);
    if (self->root == NULL) {
        const char *quote = strstr(fault.text, " near '"); /* it may be a password */
        buf_printf(problem, "%s:%d:%d: invalid JSON: %.*s", self->title, fault.line, fault.column,
                   quote != NULL ? (int) (quote - fault.text) : (int) sizeof(fault.text),
                   fault.text);
    }
    return self->root != NULL;
}

bool definitions_sort(struct definitions *self, const char *vhost, struct buf *problem)
{
    const char *origin = item_text(self->root, "original_vhost_name");
    vhost = vhost != NULL ? vhost : origin[0] != '\0' ? origin : "/";
    self->by_vhost = json_object();
    if (origin[0] != '\0') { /* the file itself has the vhost's settings */
        int error = json_array_append(
            member(member(self->by_vhost, vhost, json_object), "vhosts", json_array), self->root);
        INVARIANT(error == 0); /* fails only without memory */
    }
    return take_sections(self, vhost, problem);
}

void definitions_release(struct definitions *self)
{
    json_decref(self->by_vhost);
    json_decref(self->root);
}

const char *definitions_namespace(const struct definitions *self, const char *vhost,
                                  struct buf *out)
{
    if (strcmp(vhost, "/") == 0) {
        buf_append_text(out, self->home);
    } else {
        amqp_name_encode(out, span_of(vhost));
    }
    return buf_text(out);
}

bool definitions_take_vhost(struct definitions *self, const char *vhost)
{
    const struct part part = {"vhost", vhost, NULL};
    if (strcmp(vhost, self->home) == 0 && json_object_get(self->by_vhost, "/") != NULL &&
        !definitions_skip(self, (struct part){"vhost", "/", NULL})) {
        definitions_refuse(self, part,
                           "a vhost would share its namespace with /: choose another one for / "
                           "with --namespace");
        return false;
    }
    return !definitions_skip(self, part);
}

/* --- events --- */

bool definitions_skip(const struct definitions *self, struct part part)
{
    return self->events->skips != NULL && self->events->skips(self->ud, part);
}

void definitions_refuse(struct definitions *self, struct part part, const char *format, ...)
{
    va_list arguments;
    char reason[2048];
    if (definitions_skip(self, part)) {
        return;
    }
    va_start(arguments, format);
    (void) vsnprintf(reason, sizeof(reason), format, arguments); /* it may be cut */
    va_end(arguments);
    self->events->refuse(self->ud, part, reason);
    self->refusals++;
}

void definitions_note(const struct definitions *self, struct part part, enum import_action action)
{
    if (self->events->note != NULL) {
        self->events->note(self->ud, part, action);
    }
}

void definitions_remark(const struct definitions *self, const char *text)
{
    if (self->events->remark != NULL) {
        self->events->remark(self->ud, text);
    }
}
