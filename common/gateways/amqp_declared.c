/* amqp_declared: see the header. Owns nothing. Plans write `gateway`, too, so it takes any text. */
#include "common/gateways/amqp_declared.h"

#include <inttypes.h>

#include "common/base/label.h"
#include "common/base/minmax.h"
#include "common/base/text.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_text.h"

enum { OTHERS_BYTES_MAX = 1024 };

/* --- arguments --- */

static struct span without_x(struct span name)
{
    return span_after(name, span_begins_with(name, span_of("x-")) ? 2 : 0);
}

struct amqp_value amqp_declared_argument(const struct amqp_declared *self, const char *name)
{
    return amqp_table_find(self->arguments, span_of(name));
}

struct amqp_value amqp_declared_default(const struct amqp_declared *self, const char *name)
{
    return amqp_table_find(self->policy, without_x(span_of(name)));
}

struct span amqp_declared_text(const struct amqp_declared *self, const char *name)
{
    struct amqp_value value = amqp_declared_argument(self, name);
    value = value.type == 'S' ? value : amqp_declared_default(self, name);
    return value.type == 'S' ? value.bytes : (struct span){0};
}

/* --- the field --- */

struct amqp_declared amqp_declared_read(struct span native, struct span gateway, struct buf *room)
{
    struct amqp_declared self = {.type = label_of(gateway, "amqp.type"),
                                 .owner = label_of(gateway, "amqp.owner")};
    for (struct span flags = label_of(gateway, "amqp.flags"); flags.size != 0;) {
        struct span flag = str_take(&flags, ' ');
        self.is_durable |= span_is(flag, "durable");
        self.is_auto_delete |= span_is(flag, "auto-delete");
        self.is_internal |= span_is(flag, "internal");
    }
    (void) str_to_u64(label_of(gateway, "amqp.binds"), &self.binds); /* else it stays 0 */
    buf_reset(room);
    amqp_name_decode(room, native, gateway);
    size_t name_end = room->size;
    /* What comes before a fault counts. */
    (void) amqp_text_read_table(label_of(gateway, "amqp.arguments"), room);
    size_t arguments_end = room->size;
    (void) amqp_text_read_table(label_of(gateway, "amqp.defaults"), room);
    self.name = span_make(room->data, name_end);
    self.arguments = span_after(span_make(room->data, arguments_end), name_end);
    self.policy = span_after(buf_span(room), arguments_end);
    return self;
}

static void put_line(struct buf *gateway, const char *name, struct span value)
{
    if (value.size != 0) {
        label_append(gateway, "amqp.", span_of(name), value);
    }
}

/* Tools such as Terraform replace a queue whose arguments do not read back as they were given. */
static void put_other_arguments(struct buf *kept, struct span table, const char *names)
{
    LOCAL_BUF(others);
    LOCAL_BUF(text);
    struct amqp_value value;
    for (struct span rest = table, name;
         others.size <= OTHERS_BYTES_MAX && amqp_table_next(&rest, &name, &value);) {
        if (!text_is_among(name, names)) {
            amqp_put_field(&others, name, value);
        }
    }
    amqp_text_put_table(&text, buf_span(&others));
    if (max_u64(others.size, text.size) <= OTHERS_BYTES_MAX) {
        buf_append(kept, buf_span(&others));
    }
}

static void put_table(struct buf *gateway, struct span table, const char *names, bool is_policy)
{
    LOCAL_BUF(kept);
    LOCAL_BUF(text);
    for (struct span rest = span_of(names); rest.size != 0;) {
        struct span name = str_take(&rest, ' ');
        name = is_policy ? without_x(name) : name;
        struct amqp_value value = amqp_table_find(table, name);
        if (value.type != 0) {
            amqp_put_field(&kept, name, value);
        }
    }
    if (!is_policy) {
        put_other_arguments(&kept, table, names);
    }
    amqp_text_put_table(&text, buf_span(&kept));
    put_line(gateway, is_policy ? "defaults" : "arguments", buf_span(&text));
}

void amqp_declared_put(struct buf *gateway, const struct amqp_declared *self, const char *names)
{
    amqp_name_put_line(gateway, self->name);
    put_line(gateway, "type", self->type);
    put_line(gateway, "owner", self->owner);
    put_table(gateway, self->arguments, names, false);
    put_table(gateway, self->policy, names, true);
    if (self->binds != 0) {
        buf_printf(gateway, "amqp.binds=%" PRIu64 "\n", self->binds);
    }
    buf_printf(gateway, "amqp.flags=%s%s%s", self->is_durable ? "durable" : "transient",
               self->is_auto_delete ? " auto-delete" : "", self->is_internal ? " internal" : "");
}

/* --- refusals --- */

void amqp_declared_show(struct buf *out, const struct amqp_declared *self)
{
    buf_append_text(out, self->is_exchange ? "exchange '" : "queue '");
    buf_append(out, self->name);
    buf_append_text(out, "' in vhost '");
    buf_append(out, self->vhost);
    buf_append_byte(out, '\'');
}

bool amqp_declared_check_exchange(const struct amqp_declared *self, const char *name,
                                  struct buf *problem)
{
    struct amqp_value value = amqp_declared_argument(self, name);
    if (value.type != 0 && value.type != 'S') {
        buf_printf(problem, "invalid type '%s' for arg '%s' in ", amqp_text_type(value.type), name);
        amqp_declared_show(problem, self);
        return false;
    }
    if (amqp_declared_text(self, name).size > AMQP_SHORT_MAX) {
        buf_printf(problem, "%s with more than 255 bytes" AMQP_UNSUPPORTED, name);
        return false;
    }
    return true;
}

static void show_side(struct buf *out, struct amqp_value value, struct amqp_value other)
{
    if (value.type == 0) {
        buf_append_text(out, "none");
        return;
    }
    buf_append_text(out, other.type == 0 ? "the value '" : "'");
    amqp_value_show(out, value);
    if (other.type == 0) {
        buf_printf(out, "' of type '%s", amqp_text_type(value.type));
    }
    buf_append_byte(out, '\'');
}

static bool agrees_in(const struct amqp_declared *self, struct span name, struct amqp_value wanted,
                      struct amqp_value stored, struct buf *problem)
{
    if (amqp_values_equal(wanted, stored)) {
        return true;
    }
    buf_printf(problem, "inequivalent arg '%.*s' for ", (int) name.size, (const char *) name.data);
    amqp_declared_show(problem, self);
    buf_append_text(problem, ": received ");
    show_side(problem, wanted, stored);
    buf_append_text(problem, " but current is ");
    show_side(problem, stored, wanted);
    return false;
}

/* A property or an argument, by RabbitMQ's name for it. */
static struct amqp_value property(const struct amqp_declared *self, struct span name)
{
    const bool *flag = span_is(name, "durable")       ? &self->is_durable
                       : span_is(name, "auto_delete") ? &self->is_auto_delete
                       : span_is(name, "internal")    ? &self->is_internal
                                                      : NULL;
    if (flag != NULL) {
        return (struct amqp_value){'S', span_of(*flag ? "true" : "false")};
    }
    if (span_is(name, "type")) {
        return (struct amqp_value){'S', self->type};
    }
    struct amqp_value value = amqp_table_find(self->arguments, name);
    return value.type == 0 && span_is(name, "x-queue-type")
               ? (struct amqp_value){'S', span_of("classic")}
               : value;
}

bool amqp_declared_agrees(const struct amqp_declared *wanted, const struct amqp_declared *stored,
                          const char *names, struct buf *problem)
{
    struct span first = span_of("type durable auto_delete internal");
    for (struct span rest = span_of(names); first.size + rest.size != 0;) {
        struct span name = str_take(first.size != 0 ? &first : &rest, ' ');
        if (!agrees_in(wanted, name, property(wanted, name), property(stored, name), problem)) {
            return false;
        }
    }
    return true;
}
