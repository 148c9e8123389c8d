/* bindings: lists, makes and removes bindings. A caller sees the bindings of each destination that
 * it sees. The path may name a SOURCE, a destination (QUEUE or EXCHANGE), and PROPERTIES. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/search.h"
#include "common/base/str.h"
#include "common/gateways/amqp_binding.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/wire/bindings.h"

#include "frontd/amqp/core/amqp.h"
#include "frontd/amqp/routing/routes.h"
#include "frontd/session/auth.h"

enum { LOOKS_MAX = 500 };   /* in one step */
enum { CHOSEN_MAX = 2000 }; /* destinations of one source that are sorted in one step */
/* The cursor's stage. Its lines are a copy of the bindings of its item, a destination. */
enum { AT_START, OF_CHOSEN, OF_STREAMS, OF_EXCHANGES, OF_NOTHING };

/* --- destinations --- */

struct destination {
    struct span native;
    struct span gateway;
    struct line_set *lines;
    struct amqp_bound bound;
    bool is_exchange;
    bool is_queue;
    bool is_seen;
};

static struct destination of_stream(const struct manage_call *call,
                                    const struct catalog_stream *stream)
{
    struct stream_spec_view spec = stream_spec_view(stream->spec);
    return (struct destination){
        stream->name,           spec.gateway,
        stream->bindings,       .bound.stream = stream,
        .is_queue = spec.queue, .is_seen = auth_sees(manage_session(call), stream->name)};
}

static struct destination of_exchange(const struct manage_call *call,
                                      const struct catalog_exchange *exchange)
{
    struct exchange_spec_view spec = exchange_spec_view(exchange->spec);
    return (struct destination){
        exchange->name,      spec.gateway,
        exchange->bindings,  .bound.exchange = exchange,
        .is_exchange = true, .is_seen = auth_sees_exchange(manage_session(call), exchange)};
}

void bindings_put_stream(struct buf *spec, const struct catalog_stream *stream)
{
    (void) bindings_put_spec(spec, stream->spec, line_set_text(stream->bindings));
}

void bindings_put_exchange(struct buf *spec, const struct catalog_exchange *exchange)
{
    (void) bindings_put_spec(spec, exchange->spec, line_set_text(exchange->bindings));
}

/* `data` is NULL if the path names no destination. */
static struct span name_in_path(const struct manage_call *call)
{
    struct span queue = manage_param(call, "QUEUE");
    return queue.data != NULL ? queue : exchanges_param(call, "EXCHANGE");
}

/* It is not seen if it does not exist. */
static struct destination of_name(const struct manage_call *call, struct span native,
                                  bool is_exchange)
{
    const struct session *session = manage_session(call);
    if (!is_exchange) {
        const struct catalog_stream *stream = session_stream(session, native);
        return stream != NULL ? of_stream(call, stream) : (struct destination){0};
    }
    const struct catalog_exchange *exchange =
        catalog_find_exchange(manage_catalog(call), session->namespace_, native);
    return exchange != NULL ? of_exchange(call, exchange) : (struct destination){0};
}

static struct destination of_path(const struct manage_call *call)
{
    LOCAL_BUF(native);
    if (name_in_path(call).size != 0) {
        amqp_name_encode(&native, name_in_path(call));
    }
    return of_name(call, buf_span(&native), web_param(call->web, "QUEUE") == NULL);
}

static struct span name_of(const struct amqp_bound *bound)
{
    return bound->stream != NULL ? bound->stream->name : bound->exchange->name;
}

/* The order of a walk through the catalogue: by name, and streams first. */
static int compare_bound(const void *a, const void *b)
{
    const struct amqp_bound *one = a;
    const struct amqp_bound *other = b;
    int order = (one->stream == NULL) - (other->stream == NULL);
    return order != 0 ? order : span_compare(name_of(one), name_of(other));
}

/* Note the destinations of the path's source in the cursor, each with the letter 'e' or 's' before
 * its name. Returns false if the whole catalogue must be walked instead. */
static bool choose_destinations(struct manage_call *call)
{
    struct span source = exchanges_param(call, "SOURCE");
    struct amqp_routes *routes = amqp_shared_of(call->web->frontd).routes;
    if (source.size == 0 || !amqp_routes_know_all(routes)) {
        return false;
    }
    struct amqp_bound *all = MEM_NEW_ARRAY(CHOSEN_MAX, struct amqp_bound);
    size_t count =
        amqp_routes_bound(routes, manage_session(call)->namespace_, source, all, CHOSEN_MAX);
    bool has_all = count < CHOSEN_MAX;
    sort_items(all, count, sizeof(all[0]), compare_bound);
    for (size_t i = 0; has_all && i < count; i++) {
        buf_append_byte(&call->cursor.chosen, all[i].stream == NULL ? 'e' : 's');
        buf_append(&call->cursor.chosen, name_of(&all[i]));
        buf_append_byte(&call->cursor.chosen, '\n');
    }
    mem_free(all);
    return has_all;
}

/* --- one binding --- */

/* Append `properties_key`, which tells the bindings between two objects apart. */
static void put_properties(struct buf *out, const struct amqp_binding *binding)
{
    LOCAL_BUF(line);
    for (size_t i = 0; i < binding->key.size; i++) {
        if (binding->key.data[i] == ' ') {
            buf_append_byte(out, '+');
        } else {
            value_escape(out, span_make(binding->key.data + i, 1));
        }
    }
    if (binding->arguments.size != 0) {
        amqp_binding_put(&line, binding);
        buf_printf(out, "~%" PRIx64, hash_bytes(buf_span(&line), 0));
    } else if (binding->key.size == 0) {
        buf_append_byte(out, '~');
    }
}

/* Scripts also give the bare routing key as PROPERTIES. With %, + or ~, that text could be the
 * `properties_key` of another binding. */
static bool may_be_bare_key(struct span properties)
{
    return span_find(properties, '%') == properties.size &&
           span_find(properties, '+') == properties.size &&
           span_find(properties, '~') == properties.size;
}

static bool fits_path(const struct manage_call *call, const struct amqp_binding *binding)
{
    LOCAL_BUF(own);
    struct span source = exchanges_param(call, "SOURCE");
    struct span properties = manage_param(call, "PROPERTIES");
    if (source.data != NULL && !span_equal(source, binding->source)) {
        return false;
    }
    if (properties.data == NULL || (binding->arguments.size == 0 && may_be_bare_key(properties) &&
                                    span_equal(properties, binding->key))) {
        return true;
    }
    put_properties(&own, binding);
    return span_equal(properties, buf_span(&own));
}

/* If PROPERTIES is the key of a binding without arguments, append that line and return true. */
static bool put_plain_line(const struct manage_call *call, struct line_set *lines, struct buf *out)
{
    LOCAL_BUF(key);
    LOCAL_BUF(line);
    struct span properties = manage_param(call, "PROPERTIES");
    if (properties.data == NULL || span_find(properties, '~') != properties.size ||
        !web_decode(&key, properties, true)) {
        return false;
    }
    amqp_binding_put(&line, &(struct amqp_binding){.source = exchanges_param(call, "SOURCE"),
                                                   .key = span_of(buf_text(&key))});
    if (!line_set_would_change(lines, buf_span(&line), span_of(""))) {
        return false;
    }
    buf_append(out, buf_span(&line));
    return true;
}

/* Append those lines of a destination that may fit the path, so that the others are not read. */
static void put_candidates(const struct manage_call *call, const struct destination *destination,
                           struct buf *out)
{
    struct span source = exchanges_param(call, "SOURCE");
    struct amqp_routes *routes = amqp_shared_of(call->web->frontd).routes;
    if (!destination->is_seen || destination->lines == NULL) {
        return;
    }
    if (put_plain_line(call, destination->lines, out)) {
        return;
    }
    if (source.data != NULL && amqp_routes_know_all(routes)) {
        amqp_routes_put_lines_from(routes, destination->bound, source, SIZE_MAX, out);
    } else {
        buf_append(out, line_set_text(destination->lines));
    }
}

static void add(struct manage_call *call, const struct amqp_binding *binding)
{
    LOCAL_BUF(properties);
    if (!fits_path(call, binding) || !listing_wants(call, binding->source)) {
        return;
    }
    json_t *item = amqp_export_binding(call->cursor.item, binding);
    put_properties(&properties, binding);
    value_set(item, "properties_key", value_of_text(buf_span(&properties)));
    listing_add(call, item);
}

/* --- the source --- */

static void begin_destination(struct manage_call *call, struct destination destination)
{
    LOCAL_BUF(room);
    struct manage_cursor *cursor = &call->cursor;
    buf_set(&cursor->after, destination.native);
    if (!destination.is_seen || (line_set_size(destination.lines) == 0 && !destination.is_queue)) {
        return;
    }
    struct amqp_declared declared =
        amqp_declared_read(destination.native, destination.gateway, &room);
    if (call->is_export && declared.owner.size != 0) {
        return;
    }
    buf_reset(&cursor->lines);
    put_candidates(call, &destination, &cursor->lines);
    cursor->at = 0;
    json_decref(cursor->item);
    cursor->item =
        amqp_export_destination(buf_span(&call->vhost), declared.name, destination.is_exchange);
    if (destination.is_queue && !call->is_export) { /* from the default exchange */
        add(call, &(struct amqp_binding){.source = span_of(""), .key = declared.name});
    }
}

static void begin_next_chosen(struct manage_call *call)
{
    struct manage_cursor *cursor = &call->cursor;
    struct span rest = span_after(buf_span(&cursor->chosen), cursor->chosen_at);
    struct span line = str_take(&rest, '\n');
    cursor->chosen_at = cursor->chosen.size - rest.size;
    if (line.size == 0) {
        cursor->stage = OF_NOTHING;
        return;
    }
    begin_destination(call, of_name(call, span_after(line, 1), line.data[0] == 'e'));
}

static void begin_next_destination(struct manage_call *call)
{
    struct manage_cursor *cursor = &call->cursor;
    struct catalog *catalog = manage_catalog(call);
    struct span namespace_ = manage_session(call)->namespace_;
    struct span after = buf_span(&cursor->after);
    if (name_in_path(call).data != NULL) {
        begin_destination(call, of_path(call));
        cursor->stage = OF_NOTHING;
        return;
    }
    if (cursor->stage == AT_START) {
        cursor->stage = choose_destinations(call) ? OF_CHOSEN : OF_STREAMS;
    }
    if (cursor->stage == OF_CHOSEN) {
        begin_next_chosen(call);
        return;
    }
    const struct catalog_stream *stream =
        cursor->stage == OF_STREAMS ? catalog_next_stream(catalog, namespace_, after, span_of(""))
                                    : NULL;
    const struct catalog_exchange *exchange =
        cursor->stage == OF_EXCHANGES
            ? catalog_next_exchange(catalog, namespace_, after, span_of(""))
            : NULL;
    if (stream != NULL) {
        begin_destination(call, of_stream(call, stream));
    } else if (exchange != NULL) {
        begin_destination(call, of_exchange(call, exchange));
    } else {
        cursor->stage++;
        buf_reset(&cursor->after);
    }
}

/* Does the path ask for all bindings of a queue or an exchange that is missing? */
static bool lacks_object(const struct manage_call *call)
{
    struct span source = exchanges_param(call, "SOURCE");
    struct span destination = name_in_path(call);
    if ((source.data != NULL) == (destination.data != NULL)) {
        return false;
    }
    return web_param(call->web, "QUEUE") != NULL
               ? !of_path(call).is_seen
               : !exchanges_have(call, source.data != NULL ? source : destination);
}

bool bindings_source(struct manage_call *call)
{
    LOCAL_BUF(room);
    struct manage_cursor *cursor = &call->cursor;
    if (lacks_object(call)) {
        manage_refuse_missing(call);
        return true;
    }
    for (size_t looks = 0; looks < LOOKS_MAX; looks++) {
        struct span rest = span_after(buf_span(&cursor->lines), cursor->at);
        struct amqp_binding binding;
        bool has_binding = amqp_binding_next(&rest, &room, &binding);
        cursor->at = cursor->lines.size - rest.size;
        if (has_binding) {
            add(call, &binding);
        } else if (cursor->stage == OF_NOTHING) {
            return true;
        } else {
            begin_next_destination(call);
        }
    }
    return false;
}

/* --- changes --- */

static struct amqp_method method_of(const struct manage_call *call, bool binds,
                                    const struct amqp_binding *binding)
{
    struct amqp_method method = {
        .exchange = binding->source, .key = binding->key, .arguments = binding->arguments};
    if (web_param(call->web, "QUEUE") != NULL) {
        method.id = binds ? AMQP_QUEUE_BIND : AMQP_QUEUE_UNBIND;
        method.queue = name_in_path(call);
    } else {
        method.id = binds ? AMQP_EXCHANGE_BIND : AMQP_EXCHANGE_UNBIND;
        method.destination = name_in_path(call);
    }
    return method;
}

void binding_post(struct manage_call *call)
{
    LOCAL_BUF(arguments);
    LOCAL_BUF(properties);
    LOCAL_BUF(location);
    if (!manage_check_fields(call, call->body, "", "routing_key arguments")) {
        return;
    }
    const struct amqp_binding binding = {exchanges_param(call, "SOURCE"),
                                         span_of(item_text(call->body, "routing_key")),
                                         item_table(call->body, "arguments", &arguments)};
    const struct amqp_method method = method_of(call, true, &binding);
    put_properties(&properties, &binding);
    value_escape(&location, name_in_path(call));
    buf_append_byte(&location, '/');
    value_escape(&location, buf_span(&properties));
    web_add_header(call->web, "Location", buf_span(&location));
    inner_run(call, &method, 201);
}

void binding_delete(struct manage_call *call)
{
    LOCAL_BUF(room);
    LOCAL_BUF(lines);
    const struct destination destination = of_path(call);
    put_candidates(call, &destination, &lines);
    struct span rest = buf_span(&lines);
    for (struct amqp_binding binding; amqp_binding_next(&rest, &room, &binding);) {
        if (fits_path(call, &binding)) {
            const struct amqp_method method = method_of(call, false, &binding);
            inner_run(call, &method, 204);
            return;
        }
    }
    manage_refuse_missing(call);
}
