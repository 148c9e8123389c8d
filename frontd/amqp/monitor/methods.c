/* methods: the routes that are methods of AMQP: declare, delete, purge, publish and get. Must never
 * tell a caller without a right whether an object exists. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/base64.h"
#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_show.h"

#include "frontd/session/auth.h"

enum { GOT_BYTES_MAX = 16 << 20 }; /* then a get takes no further message */

/* --- fields --- */

/* If the field is absent, *number stays. Returns false if the call was refused. */
static bool read_number(struct manage_call *call, json_t *object, const char *name, uint64_t max,
                        uint64_t *number)
{
    LOCAL_BUF(problem);
    if (!value_read_number(object, name, max, number, &problem)) {
        manage_refuse(call, 400, "%s", buf_text(&problem));
    }
    return problem.size == 0;
}

static bool is_set(const struct manage_call *call, const char *param)
{
    return span_is(manage_param(call, param), "true");
}

/* --- queues and exchanges --- */

/* Complete the declare from the body, and send it. */
static void declare(struct manage_call *call, struct amqp_method method, bool exists)
{
    LOCAL_BUF(arguments);
    value_unquote(call->body, "durable auto_delete internal");
    if (manage_check_fields(call, call->body, "", "type durable auto_delete internal arguments")) {
        method.durable = item_flag(call->body, "durable", true);
        method.auto_delete = item_flag(call->body, "auto_delete", false);
        method.internal = item_flag(call->body, "internal", false);
        method.arguments = item_table(call->body, "arguments", &arguments);
        inner_run(call, &method, exists ? 204 : 201);
    }
}

/* AMQP takes the deletion of what is missing for a success. */
static void delete_unless_missing(struct manage_call *call, struct amqp_method method, bool exists)
{
    enum rules_kind kind = method.id == AMQP_QUEUE_DELETE ? RULES_STREAM : RULES_EXCHANGE;
    method.if_unused = is_set(call, "if-unused");
    method.if_empty = is_set(call, "if-empty");
    if (!exists &&
        auth_may_foreign(manage_session(call), ACCESS_ENSURE, kind, manage_param(call, "NAME"))) {
        manage_refuse_missing(call);
    } else {
        inner_run(call, &method, 204);
    }
}

void queue_put(struct manage_call *call)
{
    struct span name = manage_param(call, "NAME");
    declare(call, (struct amqp_method){.id = AMQP_QUEUE_DECLARE, .queue = name},
            queues_find(call, name) != NULL);
}

void queue_delete(struct manage_call *call)
{
    struct span name = manage_param(call, "NAME");
    delete_unless_missing(call, (struct amqp_method){.id = AMQP_QUEUE_DELETE, .queue = name},
                          queues_find(call, name) != NULL);
}

void queue_purge(struct manage_call *call)
{
    inner_run(call,
              &(struct amqp_method){.id = AMQP_QUEUE_PURGE, .queue = manage_param(call, "NAME")},
              204);
}

void exchange_put(struct manage_call *call)
{
    struct span name = exchanges_param(call, "NAME");
    const char *type = item_text(call->body, "type");
    declare(call,
            (struct amqp_method){.id = AMQP_EXCHANGE_DECLARE,
                                 .exchange = name,
                                 .type = span_of(type[0] != '\0' ? type : "direct")},
            exchanges_have(call, name));
}

void exchange_delete(struct manage_call *call)
{
    struct span name = exchanges_param(call, "NAME");
    delete_unless_missing(call, (struct amqp_method){.id = AMQP_EXCHANGE_DELETE, .exchange = name},
                          exchanges_have(call, name));
}

/* --- properties --- */

static json_t *properties_of(const struct amqp_message *message)
{
    json_t *object = json_object();
    for (size_t i = 0; i < AMQP_PROPERTY_COUNT; i++) {
        struct amqp_reader value = {.rest = message->properties[i]};
        if (value.rest.data != NULL) {
            value_set(
                object, amqp_property_forms[i].name,
                i == AMQP_HEADERS ? value_of_table(value.rest)
                : amqp_property_forms[i].number_size != 0
                    ? value_of_number(amqp_read_number(&value, amqp_property_forms[i].number_size))
                    : value_of_text(value.rest));
        }
    }
    return object;
}

/* The message borrows from `room`. Returns false if the call was refused. */
static bool read_properties(struct manage_call *call, struct buf *room,
                            struct amqp_message *message)
{
    LOCAL_BUF(problem);
    if (!value_read_properties(json_object_get(call->body, "properties"), room, message,
                               &problem)) {
        manage_refuse(call, 400, "%s", buf_text(&problem));
    }
    return problem.size == 0;
}

/* --- publish --- */

static void on_confirm(struct manage_call *call, const struct amqp_method *method,
                       const struct amqp_message *content)
{
    (void) content;
    if (method->id == AMQP_BASIC_RETURN) {
        call->messages.is_returned = true;
    } else if (method->id == AMQP_BASIC_ACK) {
        inner_finish(
            call, 200,
            span_of(call->messages.is_returned ? "{\"routed\":false}" : "{\"routed\":true}"));
    } else if (method->id == AMQP_BASIC_NACK) {
        manage_refuse(call, 400, "Unable to publish message. Check queue limits.");
    }
}

void exchange_publish(struct manage_call *call)
{
    LOCAL_BUF(room);
    LOCAL_BUF(decoded);
    const json_t *payload = json_object_get(call->body, "payload");
    struct span encoding = span_of(item_text(call->body, "payload_encoding"));
    struct amqp_message message = {
        .body = span_make(json_string_value(payload), json_string_length(payload))};
    if (!manage_check_fields(call, call->body, "routing_key payload payload_encoding", "") ||
        !read_properties(call, &room, &message)) {
        return;
    }
    if (span_is(encoding, "base64") &&
        base64_decode_as(BASE64_EITHER, text_trim(message.body), &decoded)) {
        message.body = buf_span(&decoded);
    } else if (!span_is(encoding, "string")) {
        manage_refuse(call, 400, "payload_encoding must be string, or base64 with such a payload");
        return;
    }
    if (inner_open(call, on_confirm)) {
        inner_send(call, &(struct amqp_method){.id = AMQP_CONFIRM_SELECT}, NULL);
        inner_send(call,
                   &(struct amqp_method){.id = AMQP_BASIC_PUBLISH,
                                         .exchange = exchanges_param(call, "NAME"),
                                         .key = span_of(item_text(call->body, "routing_key")),
                                         .mandatory = true},
                   &message);
    }
}

/* --- get --- */

static json_t *message_item(const struct manage_call *call, const struct amqp_method *method,
                            const struct amqp_message *message)
{
    LOCAL_BUF(encoded);
    struct span payload =
        span_make(message->body.data, min_u64(message->body.size, call->messages.truncate));
    bool is_text =
        strcmp(item_text(call->body, "encoding"), "base64") != 0 && utf8_is_valid(payload);
    if (!is_text) {
        base64_encode(&encoded, payload);
    }
    return json_pack("{so sb so so so so so ss}", "payload_bytes",
                     value_of_number(message->body.size), "redelivered", method->redelivered,
                     "exchange", value_of_text(method->exchange), "routing_key",
                     value_of_text(method->key), "message_count", value_of_number(method->count),
                     "properties", properties_of(message), "payload",
                     value_of_text(is_text ? payload : buf_span(&encoded)), "payload_encoding",
                     is_text ? "string" : "base64");
}

static void get_next(struct manage_call *call)
{
    inner_send(call,
               &(struct amqp_method){.id = AMQP_BASIC_GET, .queue = manage_param(call, "NAME")},
               NULL);
}

/* All messages are held until the last one has come, so that none comes twice. */
static void on_message(struct manage_call *call, const struct amqp_method *method,
                       const struct amqp_message *content)
{
    struct manage_messages *self = &call->messages;
    const char *mode = item_text(call->body, "ackmode");
    if (content != NULL) {
        buf_append_text(&self->json, self->last_tag != 0 ? "," : "");
        value_write(&self->json, message_item(call, method, content));
        self->last_tag = method->tag;
    }
    if (content != NULL && self->last_tag < self->count && self->json.size < GOT_BYTES_MAX) {
        get_next(call);
        return;
    }
    if (self->last_tag != 0) {
        inner_send(call,
                   &(struct amqp_method){.id = strcmp(mode, "ack_requeue_false") == 0
                                                   ? AMQP_BASIC_ACK
                                                   : AMQP_BASIC_NACK,
                                         .tag = self->last_tag,
                                         .multiple = true,
                                         .requeue = str_ends_with(mode, "true")},
                   NULL);
    }
    buf_append_text(&self->json, "]");
    inner_finish(call, 200, buf_span(&self->json));
    buf_release(&self->json);
}

void queue_get_messages(struct manage_call *call)
{
    struct manage_messages *self = &call->messages;
    self->count = 1;
    self->truncate = UINT64_MAX;
    if (!read_number(call, call->body, "count", INT64_MAX, &self->count) ||
        !read_number(call, call->body, "truncate", INT64_MAX, &self->truncate)) {
        return;
    }
    if (!text_is_among(
            span_of(item_text(call->body, "ackmode")),
            "ack_requeue_true ack_requeue_false reject_requeue_true reject_requeue_false")) {
        manage_refuse(call, 400,
                      "\"ackmode\" must be ack_requeue_true, ack_requeue_false, "
                      "reject_requeue_true or reject_requeue_false");
    } else if (self->count == 0) {
        manage_respond(call, 200, json_array());
    } else if (inner_open(call, on_message)) {
        buf_append_text(&self->json, "[");
        get_next(call);
    }
}
