/* definitions: see the header. Owns the JSON. Must never print a password or its hash. */
#include "adminctl/amqp/definitions.h"

#include <stdarg.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_codec.h"
#include "common/gateways/amqp_names.h"
#include "common/show/words.h"

#include "adminctl/base/ctl.h"
#include "adminctl/base/node_conf.h"

enum { FILE_BYTES_MAX = 256 << 20 };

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
        buf_append_text(out, json_string_value(value));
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

/* What the value must be, if it is not; else NULL. */
static const char *field_problem(struct span name, json_t *value)
{
    LOCAL_BUF(table);
    if (text_is_among(name, "durable auto_delete internal")) {
        return json_is_boolean(value) ? NULL : "true or false, without quotes";
    }
    if (text_is_among(name, "arguments definition")) {
        uint8_t type = put_value(&table, value, 1);
        return type == 'F' || (type == 'A' && table.size == 0)
                   ? NULL
                   : "an object of at most 64 levels, whose names have at most 255 bytes";
    }
    if (span_is(name, "priority")) {
        return json_is_integer(value) ? NULL : "a whole number, without quotes";
    }
    struct span text = span_or_empty(json_string_value(value));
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

static int check_item(const struct definitions *self, const struct section *section, size_t index,
                      const json_t *item)
{
    struct span needed = span_of(section->needed);
    for (struct span optional = span_of(section->optional); optional.size != 0;) {
        LOCAL_BUF(name);
        bool is_needed = needed.size != 0;
        buf_append(&name, str_take(is_needed ? &needed : &optional, ' '));
        json_t *value = json_object_get(item, buf_text(&name));
        const char *problem = field_problem(buf_span(&name), value);
        if (problem != NULL && (is_needed || (value != NULL && !json_is_null(value)))) {
            return ctl_refuse(ERR_USAGE, "%s: item %zu of \"%s\": \"%s\" must be %s", self->path,
                              index + 1, section->name, buf_text(&name), problem);
        }
    }
    return 0;
}

static json_t *member(json_t *object, const char *name, json_t *(*make)(void) )
{
    if (json_object_get(object, name) == NULL) {
        int error = json_object_set_new(object, name, make());
        INVARIANT(error == 0); /* fails only without memory */
    }
    return json_object_get(object, name);
}

static int take_section(struct definitions *self, const struct section *section,
                        const char *usual_vhost)
{
    const json_t *list = json_object_get(self->root, section->name);
    if (list != NULL && !json_is_array(list) && !json_is_null(list)) {
        return ctl_refuse(ERR_USAGE, "%s: \"%s\" must be a list", self->path, section->name);
    }
    int result = 0;
    for (size_t i = 0; result == 0 && i < json_array_size(list); i++) {
        json_t *item = json_array_get(list, i);
        const char *vhost =
            item_text(item, strcmp(section->name, "vhosts") == 0 ? "name" : "vhost");
        result = check_item(self, section, i, item);
        if (result == 0 && strcmp(section->name, "users") != 0) {
            json_t *own =
                member(self->by_vhost, vhost[0] != '\0' ? vhost : usual_vhost, json_object);
            int error = json_array_append(member(own, section->name, json_array), item);
            INVARIANT(error == 0); /* fails only without memory */
        }
    }
    return result;
}

static int take_sections(struct definitions *self, const char *usual_vhost)
{
    bool has_any = false;
    for (void *at = json_object_iter(self->root); at != NULL;
         at = json_object_iter_next(self->root, at)) {
        struct span name = span_of(json_object_iter_key(at));
        size_t i = 0;
        while (i < OPTIONS_COUNT(sections) && !span_is(name, sections[i].name)) {
            i++;
        }
        int result = 0;
        if (i < OPTIONS_COUNT(sections)) {
            has_any = true;
            result = take_section(self, &sections[i], usual_vhost);
        } else if (json_is_object(json_array_get(json_object_iter_value(at), 0)) &&
                   !span_is(name, "global_parameters")) {
            result = ctl_refuse(ERR_USAGE, "%s: RabbitMQ has no list \"%s\"", self->path,
                                STR_ESCAPE(100, name));
        }
        if (result != 0) {
            return result;
        }
    }
    return has_any ? 0
                   : ctl_refuse(ERR_USAGE,
                                "%s has no queues, exchanges or users: export the file with "
                                "`rabbitmqctl export_definitions`",
                                self->path);
}

int definitions_load(struct definitions *self, bool has_namespace)
{
    LOCAL_SECRET(text);
    json_error_t fault;
    int error = node_conf_load_text(self->path, self->path, FILE_BYTES_MAX, &text);
    if (error != 0) {
        return error;
    }
    self->root = json_loadb(buf_text(&text), text.size, JSON_REJECT_DUPLICATES, &fault);
    if (self->root == NULL) {
        const char *quote = strstr(fault.text, " near '"); /* it may be a password */
        return ctl_refuse(
            ERR_USAGE, "%s:%d:%d: invalid JSON: %.*s", self->path, fault.line, fault.column,
            quote != NULL ? (int) (quote - fault.text) : (int) sizeof(fault.text), fault.text);
    }
    const char *origin = item_text(self->root, "original_vhost_name");
    const char *vhost = origin[0] != '\0' && !has_namespace ? origin : "/";
    self->by_vhost = json_object();
    if (origin[0] != '\0') { /* the file itself has the vhost's settings */
        error = json_array_append(
            member(member(self->by_vhost, vhost, json_object), "vhosts", json_array), self->root);
        INVARIANT(error == 0); /* fails only without memory */
    }
    return take_sections(self, vhost);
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

/* --- refusals --- */

/* Returns its size without the vhost. */
static size_t put_part(struct buf *out, struct part part)
{
    buf_printf(out, "%s:%s", part.kind, part.name);
    size_t size = out->size;
    if (part.vhost != NULL) {
        buf_printf(out, "@%s", part.vhost);
    }
    return size;
}

bool definitions_skip(struct definitions *self, struct part part)
{
    LOCAL_BUF(whole);
    size_t size = put_part(&whole, part);
    bool is_skipped = false;
    for (size_t i = 0; i < self->skips->count; i++) {
        const char *given = self->skips->values[i];
        if (span_is(buf_span(&whole), given) || span_is(span_make(whole.data, size), given)) {
            is_skipped = self->is_skip_used[i] = true;
        }
    }
    return is_skipped;
}

void definitions_refuse(struct definitions *self, struct part part, const char *format, ...)
{
    LOCAL_BUF(name);
    LOCAL_BUF(line);
    LOCAL_BUF(shown);
    va_list arguments;
    char reason[2048];
    if (definitions_skip(self, part)) {
        return;
    }
    va_start(arguments, format);
    (void) vsnprintf(reason, sizeof(reason), format, arguments); /* it may be cut */
    va_end(arguments);
    (void) put_part(&name, part); /* with the vhost */
    buf_printf(&line, "%s. To go on without it: --skip '", reason);
    for (size_t i = 0; i < name.size; i++) {
        buf_append(&line, name.data[i] == '\'' ? span_of("'\\''") : span_make(name.data + i, 1));
    }
    words_escape(&shown, buf_span(&line), "");
    ctl_note("%s: %s'", self->path, buf_text(&shown));
    self->refusals++;
}
