/* amqp_show: see the header. Must never show two streams under one name. */
#include "common/gateways/amqp_show.h"

#include <inttypes.h>

#include "common/base/json.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/amqp_text.h"
#include "common/gateways/kafka_topic.h"
#include "common/show/words.h"
#include "common/wire/message.h"

struct amqp_shown amqp_shown_of(const char *native, const Railgun__StreamSpec *spec)
{
    return spec != NULL
               ? (struct amqp_shown){native, spec->gateway, spec->bindings, spec->queue, NULL}
               : (struct amqp_shown){.native = native};
}

/* --- names --- */

static bool is_stream_name(struct span name)
{
    return name_check(name) == NULL || kafka_topic_problem(name) == NULL;
}

static bool is_plain(struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        if (text.data[i] < ' ' || text.data[i] == 0x7f) {
            return false;
        }
    }
    return utf8_is_valid(text) && str_trim(text).size == text.size &&
           !span_begins_with(text, span_of("\""));
}

static void put_text(struct buf *out, struct span text)
{
    (is_plain(text) ? buf_append : amqp_text_put_word)(out, text);
}

void amqp_show_name(struct buf *out, const struct amqp_shown *self)
{
    LOCAL_BUF(name);
    struct span native = span_or_empty(self->native);
    amqp_name_decode(&name, native, span_or_empty(self->gateway));
    if (span_equal(buf_span(&name), native) || amqp_show_type(self).size == 0) {
        buf_append(out, native);
    } else if (is_stream_name(buf_span(&name))) {
        buf_printf(out, "\"%s\"", buf_text(&name));
    } else {
        put_text(out, buf_span(&name));
    }
}

bool amqp_show_parse_name(struct span typed, struct buf *native)
{
    LOCAL_BUF(name);
    struct span rest = typed;
    if (!span_begins_with(typed, span_of("\"")) || amqp_text_take_word(&rest, &name) != NULL ||
        rest.size != 0) {
        buf_set(&name, typed);
    }
    if (name.size == 0 || name.size > UINT8_MAX || is_stream_name(typed)) {
        return false;
    }
    amqp_name_encode(native, buf_span(&name));
    return true;
}

/* --- fields --- */

static struct amqp_declared declared_of(const struct amqp_shown *self, struct buf *room)
{
    return amqp_declared_read(span_or_empty(self->native), span_or_empty(self->gateway), room);
}

struct span amqp_show_type(const struct amqp_shown *self)
{
    LOCAL_BUF(room);
    const struct amqp_declared declared = declared_of(self, &room);
    return self->is_queue ? span_of(amqp_queue_is_quorum(&declared) ? "quorum" : "classic")
                          : declared.type;
}

/* People need not know in how many bytes a client has sent a number. */
static void put_table(struct buf *out, struct span table)
{
    LOCAL_BUF(plain);
    struct span name;
    struct amqp_value value;
    uint8_t room[8];
    while (amqp_table_next(&table, &name, &value)) {
        amqp_put_field(&plain, name, amqp_value_plain(value, room));
    }
    amqp_text_put_table(out, buf_span(&plain));
}

static void add_as(struct output *out, const char *name, struct span value,
                   void (*put)(struct buf *out, struct span value))
{
    LOCAL_BUF(text);
    put(&text, value);
    output_text(out, name, buf_span(&text));
}

/* The name that requests use for this exchange of a binding. */
static void add_native_name(struct output *out, struct span exchange)
{
    LOCAL_BUF(native);
    if (exchange.size != 0) {
        amqp_name_encode(&native, exchange);
    }
    output_json_text(out, "native", buf_span(&native));
}

static void add_declared(struct output *out, const struct amqp_shown *self)
{
    LOCAL_BUF(room);
    const struct amqp_declared declared = declared_of(self, &room);
    const char *flags = STR_FORMAT(64, "%s%s%s%s", declared.is_durable ? "durable" : "transient",
                                   declared.owner.size != 0 ? ", exclusive" : "",
                                   declared.is_auto_delete ? ", auto-delete" : "",
                                   declared.is_internal ? ", internal" : "");
    output_text(out, "type", amqp_show_type(self));
    output_text(out, "flags",
                span_of(self->gateway != NULL && self->gateway[0] != '\0' ? flags : ""));
    add_as(out, "arguments", declared.arguments, put_table);
    add_as(out, "policy", declared.policy, put_table);
}

void amqp_show_fields(struct output *out, const struct amqp_shown *self)
{
    LOCAL_BUF(room);
    struct amqp_binding binding;
    struct span lines = span_or_empty(self->bindings);
    if (self->counts != NULL) {
        output_number(out, "ready", self->counts->ready);
        output_number(out, "held", self->counts->held);
        output_number(out, "consumers", self->counts->consumers);
        output_number(out, "dying", self->counts->dying);
    }
    if (amqp_show_type(self).size != 0) {
        add_declared(out, self);
    }
    if (lines.size == 0) {
        return;
    }
    output_list(out, "bindings");
    while (amqp_binding_next(&lines, &room, &binding)) {
        output_object(out, NULL);
        add_as(out, "exchange", binding.source, put_text);
        add_native_name(out, binding.source);
        add_as(out, "key", binding.key, put_text);
        add_as(out, "arguments", binding.arguments, put_table);
        output_end(out);
    }
    output_end(out);
}

void amqp_show(struct output *out, const struct amqp_shown *self)
{
    LOCAL_BUF(name);
    if (amqp_show_type(self).size != 0 || span_or_empty(self->bindings).size != 0) {
        amqp_show_name(&name, self);
        output_object(out, "amqp");
        output_text(out, "name", buf_span(&name));
        amqp_show_fields(out, self);
        output_end(out);
    }
}

void amqp_show_item(struct output *out, const Railgun__ListItem *item)
{
    struct amqp_shown shown = amqp_shown_of(item->name, item->spec);
    shown.counts = item->queue;
    if (output_is_json(out) &&
        (shown.is_queue || shown.gateway != NULL || shown.bindings != NULL)) {
        amqp_show(out, &shown);
    }
}

size_t amqp_show_bindings_from(struct output *out, const struct amqp_shown *self, bool is_exchange,
                               struct span source)
{
    LOCAL_BUF(room);
    LOCAL_BUF(name);
    struct span lines = span_or_empty(self->bindings);
    size_t count = 0;
    amqp_show_name(&name, self);
    for (struct amqp_binding binding; amqp_binding_next(&lines, &room, &binding);) {
        if (span_equal(binding.source, source)) {
            output_object(out, NULL);
            output_text(out, "destination", buf_span(&name));
            output_json_text(out, "native", span_or_empty(self->native));
            output_text(out, "kind",
                        span_of(is_exchange      ? "exchange"
                                : self->is_queue ? "queue"
                                                 : "stream"));
            add_as(out, "key", binding.key, put_text);
            add_as(out, "arguments", binding.arguments, put_table);
            output_end(out);
            count++;
        }
    }
    return count;
}

void amqp_show_traffic(struct output *out, const Railgun__ExchangeInfo *info)
{
    if (info->has_amqp_published) {
        output_number(out, "amqp_published", info->amqp_published);
        output_number(out, "amqp_unroutable", info->amqp_unroutable);
    }
    if (info->last_unroutable_us != 0) {
        words_put_time(out, "last_unroutable", info->last_unroutable_us);
    }
    if (info->has_last_unroutable_key) {
        add_as(out, "last_unroutable_key", bytes_of(info->last_unroutable_key), put_text);
    }
}

/* --- messages --- */

const struct amqp_property_form amqp_property_forms[AMQP_PROPERTY_COUNT] = {
    {"content_type", 0}, {"content_encoding", 0}, {"headers", 0},  {"delivery_mode", 1},
    {"priority", 1},     {"correlation_id", 0},   {"reply_to", 0}, {"expiration", 0},
    {"message_id", 0},   {"timestamp", 8},        {"type", 0},     {"user_id", 0},
    {"app_id", 0},       {"cluster_id", 0},
};

static bool has_header(const struct batch_record *record, struct span wanted)
{
    struct span rest = record->raw;
    for (struct span name, value; batch_header_next(&rest, &name, &value) == 1;) {
        if (span_equal(name, wanted)) {
            return true;
        }
    }
    return false;
}

static void put_other_headers(struct buf *out, struct span table, const struct batch_record *record)
{
    LOCAL_BUF(others);
    struct amqp_value value;
    for (struct span name; amqp_table_next(&table, &name, &value);) {
        if (!has_header(record, name)) {
            amqp_put_field(&others, name, value);
        }
    }
    put_table(out, buf_span(&others));
}

void amqp_show_record(struct buf *json, const struct batch_record *record)
{
    LOCAL_BUF(room);
    LOCAL_BUF(text);
    if (!has_header(record, span_of("amqp"))) {
        return;
    }
    const struct amqp_message message = amqp_message_of_record(record, span_of(""), &room);
    put_text(&text, message.exchange);
    buf_append_text(json, ", \"amqp\": {\"exchange\": ");
    json_quoted(json, buf_span(&text));
    for (size_t i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        const struct amqp_property_form *form = &amqp_property_forms[i];
        struct amqp_reader value = {.rest = message.properties[i]};
        buf_reset(&text);
        if (i == AMQP_HEADERS) {
            put_other_headers(&text, value.rest, record);
        } else if (form->number_size != 0 && value.rest.size != 0) {
            buf_printf(&text, "%" PRIu64, amqp_read_number(&value, form->number_size));
        } else {
            put_text(&text, value.rest);
        }
        if (text.size != 0) {
            buf_printf(json, ", \"%s\": ", form->name);
            json_quoted(json, buf_span(&text));
        }
    }
    buf_append_byte(json, '}');
}
