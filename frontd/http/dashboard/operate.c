/* operate: see the header. Each route sends one frame, and answers with the fields of its answer as
 * JSON. Must never decide about rights: the session does, as for adminctl. */
#include "frontd/http/dashboard/operate.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/gateways/amqp_show.h"
#include "common/gateways/deleted_topics.h"
#include "common/show/position.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/message_json.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

#include "frontd/http/api/change.h"
#include "frontd/http/api/records.h"
#include "frontd/http/dashboard/dead_records.h"
#include "frontd/http/dashboard/exchange_info.h"
#include "frontd/http/dashboard/mirror_remarks.h"

enum { STATUS_OK = 200, LIMIT_MAX = 10000, CHANNEL = 1 };

WEB_FILE(operate_json, "frontd/http/dashboard/operate.json");

const ProtobufCMessageDescriptor *operate_message_of(uint32_t type)
{
    return protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, type)->descriptor;
}

bool operate_json_append(struct buf *out, const ProtobufCMessageDescriptor *type, struct span body)
{
    LOCAL_MESSAGE(ProtobufCMessage, message);
    if (scan_unpack(body, type, &scan_own, &message) != 0) {
        return false;
    }
    message_json(out, message);
    return true;
}

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    if (answer->corr == 0) {
        return;
    }
    const ProtobufCMessageDescriptor *type = operate_message_of(answer->type);
    struct span body = answer->body;
    struct describe_ok_view wrapper = describe_ok_view(body);
    /* A DescribeOk of a node or an exchange is only a wrapper. */
    if (answer->type == BODY(DESCRIBE_OK) && (wrapper.has_node || wrapper.has_exchange)) {
        type = wrapper.has_node ? &railgun__node_info__descriptor
                                : &railgun__exchange_info__descriptor;
        body = wrapper.has_node ? wrapper.node : wrapper.exchange;
    }
    LOCAL_BUF(json);
    if (operate_json_append(&json, type, body)) {
        buf_append_byte(&json, '\n');
        web_respond(call, STATUS_OK, WEB_JSON, buf_span(&json));
    } else {
        web_fail(call, ERR_INTERNAL, "a daemon has sent a malformed answer");
    }
}

static void ask(struct web_call *call, uint32_t type, const struct buf *body)
{
    static const struct web_events events = {.on_answer = on_answer};
    call->events = &events;
    if (type == BODY(PURGE) || type == BODY(GROUP_CONTROL)) {
        api_ask_change(call, type, buf_span(body));
    } else {
        web_ask(call, 0, type, buf_span(body));
    }
}

/* Append a parameter as a field. If it is absent, the field is empty. */
static void put_text(struct buf *body, uint32_t field, const struct web_call *call,
                     const char *name)
{
    pb_append_bytes(body, field, span_or_empty(web_param(call, name)));
}

/* If the parameter is no number, the call ends, and web_ask will do nothing. */
static void put_number(struct buf *body, uint32_t field, struct web_call *call, const char *name,
                       uint64_t max)
{
    uint64_t value = 0;
    if (web_param_number(call, name, max, &value) && value != 0) {
        pb_append_varint(body, field, value);
    }
}

/* The same for the parameter stream_id. */
static void put_stream_id(struct buf *body, uint32_t field, struct web_call *call)
{
    struct uuid id = {0};
    if (web_param_uuid(call, "stream_id", &id) && !uuid_is_nil(&id)) {
        pb_append_bytes(body, field, uuid_span(&id));
    }
}

/* --- the cluster --- */

static void get_cluster(struct web_call *call)
{
    LOCAL_BUF(body);
    bool with_daemons = false;
    if (web_param_flag(call, "daemons", &with_daemons)) {
        VIEW_WRITE(&body, cluster, WITH(op, RAILGUN__CLUSTER__OP__STATUS),
                   .with_daemons = with_daemons);
        ask(call, BODY(CLUSTER), &body);
    }
}

static void get_plan(struct web_call *call)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, CLUSTER__OP, RAILGUN__CLUSTER__OP__PLAN);
    ask(call, BODY(CLUSTER), &body);
}

static void describe(struct web_call *call, Railgun__Kind kind, const char *parameter)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, DESCRIBE__KIND, kind);
    put_text(&body, DESCRIBE__NAME, call, parameter);
    ask(call, BODY(DESCRIBE), &body);
}

static void on_node_changed(struct web_call *call, const struct gateway_answer *answer)
{
    if (answer->type != BODY(CLUSTER_OK)) {
        return;
    }
    struct cluster_ok_view ok = cluster_ok_view(answer->body);
    LOCAL_BUF(json);
    buf_append_text(&json, "{\"waiting\": ");
    json_quoted(&json, ok.waiting);
    buf_printf(&json, ", \"needed_by_count\": %" PRIu32 ", \"needed_by\": [", ok.needed_by_count);
    struct span stream;
    for (size_t i = 0; view_next_bytes(&ok.needed_by, &stream); i++) {
        buf_append_text(&json, i != 0 ? ", " : "");
        json_quoted(&json, stream);
    }
    buf_append_text(&json, "]}\n");
    web_respond(call, STATUS_OK, WEB_JSON, buf_span(&json));
}

static void change_node(struct web_call *call, Railgun__Cluster__Op op)
{
    static const struct web_events events = {.on_answer = on_node_changed};
    LOCAL_BUF(body);
    bool is_forced = false;
    call->events = &events;
    if (web_param_flag(call, "force", &is_forced)) {
        VIEW_WRITE(&body, cluster, WITH(op, op), .force = is_forced, .can_wait = true);
        put_number(&body, CLUSTER__NODE, call, "node", UINT32_MAX);
        web_ask(call, 0, BODY(CLUSTER), buf_span(&body));
    }
}

static void post_drain(struct web_call *call)
{
    change_node(call, RAILGUN__CLUSTER__OP__DRAIN_NODE);
}

static void post_undrain(struct web_call *call)
{
    change_node(call, RAILGUN__CLUSTER__OP__UNDRAIN_NODE);
}

static void get_daemons(struct web_call *call)
{
    describe(call, RAILGUN__KIND__KIND_CLUSTER, "");
}

static void get_connections(struct web_call *call)
{
    describe(call, RAILGUN__KIND__KIND_CONNECTIONS, "search");
}

static void delete_connection(struct web_call *call)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, CLUSTER__OP, RAILGUN__CLUSTER__OP__CLOSE_CONNECTION);
    put_text(&body, CLUSTER__CONNECTION, call, "id");
    ask(call, BODY(CLUSTER), &body);
}

static void get_topics(struct web_call *call)
{
    describe(call, RAILGUN__KIND__KIND_EXCHANGE, "exchange");
}

static void list(struct web_call *call, Railgun__Kind kind)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, LIST__KIND, kind);
    VIEW_WRITE(&body, list, .details = kind == RAILGUN__KIND__KIND_EXCHANGE);
    put_text(&body, LIST__AFTER, call, "after");
    put_number(&body, LIST__LIMIT, call, "limit", LIMIT_MAX);
    ask(call, BODY(LIST), &body);
}

static void on_exchanges(struct web_call *call, const struct gateway_answer *answer)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    LOCAL_BUF(json);
    if (answer->type != BODY(LIST_OK) || SCAN_UNPACK(answer->body, railgun__list_ok, &page) != 0) {
        on_answer(call, answer);
        return;
    }
    buf_append_text(&json, "{\"items\":[");
    for (size_t i = 0; i < page->n_items; i++) {
        LOCAL_BUF(more);
        Railgun__ListItem item = *page->items[i];
        struct output *out = output_new(OUTPUT_JSON);
        output_object(out, NULL);
        amqp_show_item(out, &item);
        output_render(&out, &more);
        item.spec = NULL;
        buf_append_text(&json, i != 0 ? "," : "");
        message_json(&json, &item.base);
        if (span_find(buf_span(&more), ':') != more.size) { /* join the two objects */
            json.data[json.size - 1] = ',';
            buf_append(&json, span_after(buf_span(&more), 1));
        }
    }
    buf_append_text(&json, page->more ? "],\"more\":true}\n" : "]}\n");
    web_respond(call, STATUS_OK, WEB_JSON, buf_span(&json));
}

static void get_exchanges(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_exchanges};
    list(call, RAILGUN__KIND__KIND_EXCHANGE);
    call->events = &events;
}

static void get_namespaces(struct web_call *call)
{
    list(call, RAILGUN__KIND__KIND_NAMESPACE);
}

static void get_whoami(struct web_call *call)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, ACCESS__OP, RAILGUN__ACCESS__OP__WHOAMI);
    ask(call, BODY(ACCESS), &body);
}

static void on_verdict(struct web_call *call, const struct gateway_answer *answer)
{
    if (answer->type == BODY(ACCESS_OK)) {
        struct access_ok_view ok = access_ok_view(answer->body);
        LOCAL_BUF(json);
        buf_printf(&json, "{\"allowed\": %s, \"reason\": ", ok.allowed ? "true" : "false");
        json_quoted(&json, ok.reason);
        buf_append_text(&json, "}\n");
        web_respond(call, STATUS_OK, WEB_JSON, buf_span(&json));
    }
}

static void get_can_i(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_verdict};
    LOCAL_BUF(body);
    call->events = &events;
    pb_append_varint(&body, ACCESS__OP, RAILGUN__ACCESS__OP__CAN);
    put_text(&body, ACCESS__VERB, call, "verb");
    put_text(&body, ACCESS__RESOURCE, call, "resource");
    web_ask(call, 0, BODY(ACCESS), buf_span(&body));
}

static void get_users(struct web_call *call)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, ACCESS__OP, RAILGUN__ACCESS__OP__USERS);
    put_text(&body, ACCESS__AFTER, call, "after");
    ask(call, BODY(ACCESS), &body);
}

/* --- streams --- */

/* With `before`, a request that is repeated removes nothing more. A topic needs `keep`. */
static void post_purge(struct web_call *call)
{
    LOCAL_BUF(body);
    put_text(&body, PURGE__STREAM, call, "stream");
    size_t size = body.size;
    put_number(&body, PURGE__BEFORE, call, "before", UINT64_MAX);
    uint64_t keep = 0;
    if (web_param(call, "keep") != NULL && web_param_number(call, "keep", UINT64_MAX, &keep)) {
        pb_append_varint(&body, PURGE__KEEP, keep);
    }
    if (body.size == size) {
        web_fail(call, ERR_BAD_REQUEST,
                 "before: must be the first offset that stays. Or give keep, the number of records "
                 "that stay");
    }
    put_stream_id(&body, PURGE__STREAM_ID, call);
    ask(call, BODY(PURGE), &body);
}

/* If the deleted stream is an AMQP queue, add the name that its clients use. */
static void put_queue_name(struct output *out, const struct session *session, const char *name)
{
    const struct catalog_stream *stream =
        catalog_find_deleted(session->frontd->catalog, session->namespace_, span_or_empty(name));
    LOCAL_BUF(gateway);
    LOCAL_BUF(shown);
    if (stream != NULL && stream_spec_view(stream->spec).queue) {
        buf_append(&gateway, stream_spec_view(stream->spec).gateway);
        amqp_show_name(&shown, &(struct amqp_shown){name, buf_text(&gateway), .is_queue = true});
        output_text(out, "queue", buf_span(&shown));
    }
}

static void on_deleted_streams(struct web_call *call, const struct gateway_answer *answer)
{
    LOCAL_MESSAGE(Railgun__ListOk, page);
    if (answer->type != BODY(LIST_OK) ||
        !api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__list_ok, &page))) {
        return;
    }
    struct output *out = output_new(OUTPUT_JSON);
    output_object(out, NULL);
    output_list(out, "items");
    deleted_topics_sort(page);
    for (size_t at = 0; at < page->n_items;) {
        const struct deleted_row row = deleted_topics_next(page, &at);
        if (row.item.timers_of == NULL) { /* a table of timers comes back with its stream */
            output_object(out, NULL);
            deleted_topics_show(out, &row);
            put_queue_name(out, call->session, row.item.name);
            output_end(out);
        }
    }
    output_end(out);
    output_boolean(out, "more", page->more);
    api_respond(call, STATUS_OK, out);
}

static void get_deleted_streams(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_deleted_streams};
    LOCAL_BUF(body);
    call->events = &events;
    web_ask(call, 0, BODY(LIST),
            VIEW_WRITE(&body, list, WITH(kind, RAILGUN__KIND__KIND_STREAM), .deleted = true,
                       .prefix = span_or_empty(web_param(call, "prefix")), .limit = LIMIT_MAX));
}

static void on_undeleted(struct web_call *call, const struct gateway_answer *answer)
{
    const char *name = web_param(call, "as");
    if (answer->type == BODY(UNDELETE_OK)) {
        struct output *out = output_new(OUTPUT_JSON);
        output_object(out, NULL);
        output_text(out, "stream", span_of(name != NULL ? name : web_param(call, "stream")));
        output_text(out, "result", span_of("undeleted"));
        api_respond(call, STATUS_OK, out);
    }
}

static void post_undelete(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_undeleted};
    LOCAL_BUF(body);
    call->events = &events;
    put_text(&body, UNDELETE__NAME, call, "stream");
    put_stream_id(&body, UNDELETE__STREAM_ID, call);
    VIEW_WRITE(&body, undelete, .new_name = span_or_empty(web_param(call, "as")),
               .scope = RAILGUN__SCOPE__SCOPE_TOPIC);
    web_ask(call, 0, BODY(UNDELETE), buf_span(&body));
}

/* --- groups --- */

_Static_assert(PENDING__STREAM == 1 && GROUP_CONTROL__STREAM == 1 && DEAD_LETTERS__STREAM == 1 &&
                   PENDING__GROUP == 2 && GROUP_CONTROL__GROUP == 2 && DEAD_LETTERS__GROUP == 2,
               "ask_group writes all three");

static void ask_group(struct web_call *call, uint32_t type, struct buf *body)
{
    put_text(body, PENDING__STREAM, call, "stream");
    put_text(body, PENDING__GROUP, call, "group");
    ask(call, type, body);
}

static void get_pending(struct web_call *call)
{
    LOCAL_BUF(body);
    put_number(&body, PENDING__AFTER, call, "after", UINT64_MAX);
    put_number(&body, PENDING__LIMIT, call, "limit", LIMIT_MAX);
    ask_group(call, BODY(PENDING), &body);
}

static void post_pause(struct web_call *call)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, GROUP_CONTROL__OP, RAILGUN__GROUP_CONTROL__OP__PAUSE);
    ask_group(call, BODY(GROUP_CONTROL), &body);
}

static void post_resume(struct web_call *call)
{
    LOCAL_BUF(body);
    bool accepts_loss = false;
    if (!web_param_flag(call, "accept_loss", &accepts_loss)) {
        return;
    }
    pb_append_varint(&body, GROUP_CONTROL__ACCEPT_LOSS, accepts_loss);
    pb_append_varint(&body, GROUP_CONTROL__OP, RAILGUN__GROUP_CONTROL__OP__RESUME);
    ask_group(call, BODY(GROUP_CONTROL), &body);
}

/* Without `member`, it releases all that is in flight or delayed. */
static void post_release(struct web_call *call)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, GROUP_CONTROL__OP, RAILGUN__GROUP_CONTROL__OP__RELEASE);
    size_t size = body.size;
    put_number(&body, GROUP_CONTROL__MEMBER, call, "member", UINT64_MAX);
    if (web_param(call, "member") != NULL && body.size == size) {
        web_fail(call, ERR_BAD_REQUEST, "member: must be the number of a member, from 1");
    }
    ask_group(call, BODY(GROUP_CONTROL), &body);
}

static void post_seek(struct web_call *call)
{
    const char *text = web_param(call, "to");
    struct position to;
    LOCAL_BUF(body);
    if (text == NULL || position_parse(text, &to) != 0) {
        web_fail(call, ERR_BAD_REQUEST, "to: must be first, latest, OFFSET, -COUNT or @TIME");
        return;
    }
    pb_append_varint(&body, GROUP_CONTROL__OP, RAILGUN__GROUP_CONTROL__OP__SEEK);
    gateway_put_start(&body, GROUP_CONTROL__TO, to.at, to.value);
    put_stream_id(&body, GROUP_CONTROL__STREAM_ID, call);
    ask_group(call, BODY(GROUP_CONTROL), &body);
}

static void post_floor(struct web_call *call)
{
    const char *note = web_param(call, "note");
    uint64_t floor = 0;
    LOCAL_BUF(body);
    if (web_param(call, "offset") == NULL) {
        web_fail(call, ERR_BAD_REQUEST, "offset: must be the last offset that is done, or 0");
    } else if (web_param_number(call, "offset", INT64_MAX, &floor)) {
        VIEW_WRITE(&body, group_control, WITH(op, RAILGUN__GROUP_CONTROL__OP__SET_FLOOR),
                   WITH(floor, floor), .has_note = note != NULL, .note = span_or_empty(note));
        put_stream_id(&body, GROUP_CONTROL__STREAM_ID, call);
        ask_group(call, BODY(GROUP_CONTROL), &body);
    }
}

static void get_dead_letters(struct web_call *call)
{
    LOCAL_BUF(body);
    pb_append_varint(&body, DEAD_LETTERS__OP, RAILGUN__DEAD_LETTERS__OP__LIST);
    put_number(&body, DEAD_LETTERS__AFTER, call, "after", UINT64_MAX);
    put_number(&body, DEAD_LETTERS__LIMIT, call, "limit", LIMIT_MAX);
    ask_group(call, BODY(DEAD_LETTERS), &body);
}

static void change_dead_letters(struct web_call *call, Railgun__DeadLetters__Op op)
{
    struct span rest = span_or_empty(web_param(call, "offsets"));
    LOCAL_BUF(body);
    bool is_all = span_is(rest, "all");
    if (!is_all && !api_put_ranges(&body, DEAD_LETTERS__RANGES, rest)) {
        web_fail(call, ERR_BAD_REQUEST, "offsets: must be all, or a list such as 7,10-12");
    }
    VIEW_WRITE(&body, dead_letters, WITH(op, op), WITH(all, is_all));
    ask_group(call, BODY(DEAD_LETTERS), &body);
}

static void post_replay(struct web_call *call)
{
    change_dead_letters(call, RAILGUN__DEAD_LETTERS__OP__REPLAY);
}

static void post_drop(struct web_call *call)
{
    change_dead_letters(call, RAILGUN__DEAD_LETTERS__OP__DROP);
}

/* --- events --- */

static void on_events(struct web_call *call, const struct gateway_answer *answer)
{
    LOCAL_BUF(json);
    LOCAL_BUF(out);
    if (answer->type == BODY(WATCH_OK)) {
        web_begin(call, WEB_EVENTS);
    } else if (answer->type == BODY(CANCEL)) {
        web_fail(call, -(int) cancel_view(answer->body).code, "the watch has ended");
    } else if (answer->type == BODY(EVENTS) && !web_has_room(call)) {
        web_fail(call, ERR_OVERLOADED, "the events are read too slowly");
    } else if (answer->type == BODY(EVENTS)) {
        VIEW_EACH (event, event, events_view(answer->body).events) {
            buf_reset(&json);
            if (operate_json_append(&json, &railgun__event__descriptor, event.encoded)) {
                web_event(&out, NULL, buf_span(&json));
            }
        }
        web_write(call, buf_span(&out));
    }
}

static void get_events(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_events};
    LOCAL_BUF(body);
    call->events = &events;
    put_text(&body, WATCH__STREAM, call, "stream");
    put_text(&body, WATCH__GROUP, call, "group");
    web_ask(call, CHANNEL, BODY(WATCH), buf_span(&body));
}

#define GROUP "/v1/streams/{stream}/groups/{group}"

static const struct web_route routes[] = {
    {"GET", "/v1/cluster", get_cluster, "daemons", 0},
    {"GET", "/v1/cluster/plan", get_plan, NULL, 0},
    {"POST", "/v1/nodes/{node}/drain", post_drain, "force", 0},
    {"POST", "/v1/nodes/{node}/undrain", post_undrain, NULL, 0},
    {"GET", "/v1/daemons", get_daemons, NULL, 0},
    {"GET", "/v1/connections", get_connections, "search", 0},
    {"DELETE", "/v1/connections/{id}", delete_connection, NULL, 0},
    {"GET", "/v1/topics", get_topics, "exchange", 0},
    {"GET", "/v1/exchanges", get_exchanges, "after limit", 0},
    {"GET", "/v1/exchanges/info", get_exchange_info, "exchange destinations", 0},
    {"GET", "/v1/mirrors/{mirror}/remarks", get_mirror_remarks, NULL, 0},
    {"GET", "/v1/deleted-streams", get_deleted_streams, "prefix", 0},
    {"POST", "/v1/streams/{stream}/undelete", post_undelete, "stream_id as", 0},
    {"GET", "/v1/namespaces", get_namespaces, "after limit", 0},
    {"GET", "/v1/whoami", get_whoami, NULL, 0},
    {"GET", "/v1/can-i", get_can_i, "verb resource", 0},
    {"GET", "/v1/users", get_users, "after", 0},
    {"GET", "/v1/events", get_events, "stream group", WEB_VIEWER},
    {"POST", "/v1/streams/{stream}/purge", post_purge,
     "before keep stream_id all_partitions dry_run", 0},
    {"GET", GROUP "/pending", get_pending, "after limit", 0},
    {"POST", GROUP "/pause", post_pause, NULL, 0},
    {"POST", GROUP "/resume", post_resume, "accept_loss", 0},
    {"POST", GROUP "/release", post_release, "member", 0},
    {"POST", GROUP "/seek", post_seek, "to stream_id allow_data_loss all_partitions dry_run", 0},
    {"POST", GROUP "/floor", post_floor, "offset note stream_id", 0},
    {"GET", GROUP "/dead-letters", get_dead_letters, "after limit", 0},
    {"GET", GROUP "/dead-letters/records", get_dead_records, "after limit", 0},
    {"POST", GROUP "/dead-letters/replay", post_replay, "offsets", 0},
    {"POST", GROUP "/dead-letters/drop", post_drop, "offsets", 0},
    {0},
};

const struct web_part operate_part = {.routes = routes, .openapi = operate_json};
