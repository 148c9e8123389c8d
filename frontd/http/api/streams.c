/* streams: see the header. The answers are the JSON of `adminctl -o json` (common/show). */
#include "frontd/http/api/streams.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/gateways/amqp_show.h"
#include "common/gateways/kafka_topic.h"
#include "common/show/info.h"
#include "common/show/items.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"
#include "common/wire/push_secret.h"
#include "common/wire/scan.h"
#include "common/wire/table_spec.h"

#include "frontd/http/api/change.h"
#include "frontd/http/api/records.h"
#include "frontd/http/api/spec.h"

WEB_FILE(streams_json, "frontd/http/api/streams.json");

enum { LIST_PAGE = 1000 };

/* Send `more`, with the kind and the names of the stream or group in the path.
 * Describe, Ensure and Delete have the same numbers for these fields. */
static void ask_about(struct web_call *call, uint32_t type, struct buf *more)
{
    const char *group = web_param(call, "group");
    VIEW_WRITE(more, describe,
               WITH(kind, group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
               WITH(name, span_of(web_param(call, "stream"))));
    if (group != NULL) {
        pb_append_bytes(more, DESCRIBE__GROUP, span_of(group));
    }
    if (type == BODY(DESCRIBE)) {
        web_ask(call, 0, type, buf_span(more));
    } else {
        api_ask_change(call, type, buf_span(more));
    }
}

/* --- describe --- */

static void described(struct web_call *call, const struct gateway_answer *answer)
{
    LOCAL_MESSAGE(Railgun__DescribeOk, ok);
    if (answer->type != BODY(DESCRIBE_OK) ||
        !api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__describe_ok, &ok))) {
        return;
    }
    struct output *out = output_new(OUTPUT_JSON);
    show_described(out, ok);
    if (ok->stream != NULL) {
        const struct amqp_shown shown = amqp_shown_of(ok->stream->name, ok->stream->spec);
        amqp_show(out, &shown);
    }
    api_respond(call, 200, out);
}

static void describe(struct web_call *call)
{
    static const struct web_events events = {.on_answer = described};
    LOCAL_BUF(message);
    call->events = &events;
    VIEW_WRITE(&message, describe, .scope = RAILGUN__SCOPE__SCOPE_TOPIC);
    ask_about(call, BODY(DESCRIBE), &message);
}

static void partitions_listed(struct web_call *call, const struct gateway_answer *answer)
{
    if (answer->type != BODY(DESCRIBE_OK)) {
        return;
    }
    struct stream_info_view info = stream_info_view(describe_ok_view(answer->body).stream);
    struct output *out = output_new(OUTPUT_JSON);
    struct span name;
    output_list(out, NULL);
    for (uint64_t i = 0; view_next_bytes(&info.partition_streams, &name); i++) {
        output_object(out, NULL);
        output_number(out, "partition", i);
        output_text(out, "stream", name);
        output_end(out);
    }
    api_respond(call, 200, out);
}

static void list_partitions(struct web_call *call)
{
    static const struct web_events events = {.on_answer = partitions_listed};
    LOCAL_BUF(message);
    call->events = &events;
    VIEW_WRITE(&message, describe, .only_settings = true, .partitions = true);
    ask_about(call, BODY(DESCRIBE), &message);
}

/* --- ensure --- */

static void put_names(struct output *out, const struct web_call *call, const char *result)
{
    output_text(out, "stream", span_of(web_param(call, "stream")));
    if (web_param(call, "group") != NULL) {
        output_text(out, "group", span_of(web_param(call, "group")));
    }
    output_text(out, "result", span_of(result));
}

static void refuse_differing(struct web_call *call, const Railgun__EnsureOk *ok)
{
    char detail[] = "the stored configuration differs: use it, or give a higher ?version= to "
                    "change it";
    LOCAL_BUF(message);
    Railgun__Error error = {MESSAGE(error), WITH(code, -ERR_DIFFERS), .detail = detail,
                            .n_diff = ok->n_diff, .diff = ok->diff};
    scan_pack(&message, &error.base);
    web_fail_with(call, buf_span(&message));
}

static bool only_creates(const struct web_call *call)
{
    return web_header_has(call, "If-None-Match", "*");
}

/* A push gets a secret from here if it asks for a new one, or if it is new and has none. `ud` keeps
 * it for the answer. */
static void make_secret(struct web_call *call, Railgun__GroupSpec *spec, struct buf *message)
{
    bool is_dry_run = false;
    if (!web_param_flag(call, "dry_run", &is_dry_run) || is_dry_run) {
        return;
    }
    struct span group = span_of(web_param(call, "group"));
    bool is_new = catalog_find_group(call->frontd->catalog, api_stream_of(call), group) == NULL;
    bool is_check = ensure_view(buf_span(message)).mode == RAILGUN__ENSURE__MODE__MODE_CHECK;
    const char *given = spec->push->secret;
    if (given != NULL ? strcmp(given, "new") != 0 : !is_new || is_check) {
        return;
    }
    struct buf *secret = call->ud = MEM_NEW(struct buf);
    LOCAL_BUF(problem);
    push_secret_make(secret);
    (void) setting_put(&spec->base, "push.secret", buf_text(secret), &problem); /* any text fits */
    if (given == NULL) { /* never replace the secret of a push that was made just now */
        pb_append_varint(message, ENSURE__MODE, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY);
    }
    if (is_check) {
        buf_erase(secret);
    }
}

static void put_secret(struct output *out, const struct buf *secret, const Railgun__EnsureOk *ok)
{
    bool is_stored = ok->result == RAILGUN__ENSURE_OK__RESULT__CREATED ||
                     ok->result == RAILGUN__ENSURE_OK__RESULT__UPDATED;
    for (size_t i = 0; i < ok->n_diff; i++) {
        is_stored = is_stored && (strcmp(ok->diff[i]->path, "push.secret") != 0 ||
                                  strcmp(ok->diff[i]->effect, "locked") != 0);
    }
    if (is_stored && secret != NULL && secret->size != 0) {
        output_text(out, "secret", buf_span(secret));
    }
}

static void ensure_end(struct web_call *call)
{
    if (call->ud != NULL) {
        buf_erase(call->ud);
        mem_free(call->ud);
    }
}

static void ensured(struct web_call *call, const struct gateway_answer *answer)
{
    static const char *const results[] = {"unknown", "created",       "unchanged",
                                          "updated", "stale_version", "differs"};
    const char *mode = web_param(call, "mode");
    LOCAL_MESSAGE(Railgun__EnsureOk, ok);
    if (answer->type != BODY(ENSURE_OK) ||
        !api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__ensure_ok, &ok))) {
        return;
    }
    size_t result = (size_t) ok->result < sizeof(results) / sizeof(results[0]) ? ok->result : 0;
    if (only_creates(call) && result != RAILGUN__ENSURE_OK__RESULT__CREATED) {
        web_fail_as(call, 412, ERR_DIFFERS, "If-None-Match: it exists already");
    } else if (result == RAILGUN__ENSURE_OK__RESULT__DIFFERS &&
               (mode == NULL || strcmp(mode, "warn") != 0)) {
        refuse_differing(call, ok);
    } else {
        struct output *out = output_new(OUTPUT_JSON);
        output_object(out, NULL);
        put_names(out, call, results[result]);
        output_number(out, "version", ok->version);
        put_secret(out, call->ud, ok);
        if (ok->has_stream_id) {
            ensure_put_stream_id(out, ok->stream_id);
        }
        if (ok->n_diff != 0) {
            ensure_put_differences(out, ok->diff, ok->n_diff);
        }
        api_respond(call, result == RAILGUN__ENSURE_OK__RESULT__CREATED ? 201 : 200, out);
    }
}

/* Returns false after web_fail. */
static bool read_ensure(struct web_call *call, struct buf *out)
{
    static const char *const modes[] = {"update", "check", "warn", "create-only", "update-only"};
    const char *mode = web_param(call, "mode");
    uint64_t version = 0;
    size_t number = 0;
    while (mode != NULL && strcmp(mode, modes[number]) != 0) {
        if (++number == sizeof(modes) / sizeof(modes[0])) {
            web_fail(call, ERR_BAD_REQUEST,
                     "mode: must be update, check, warn, create-only or update-only");
            return false;
        }
    }
    if (only_creates(call) && number != RAILGUN__ENSURE__MODE__MODE_CHECK) {
        number = RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY;
    }
    pb_append_varint(out, ENSURE__MODE, number);
    if (!web_param_number(call, "version", INT64_MAX, &version)) {
        return false;
    }
    if (web_param(call, "version") != NULL) {
        pb_append_varint(out, ENSURE__VERSION, version);
    }
    return true;
}

/* A request makes only one stream. */
static bool lacks_partitions(const struct web_call *call, const Railgun__StreamSpec *spec)
{
    char room[NAME_SIZE_MAX];
    struct span topic = span_of(web_param(call, "stream"));
    return spec->partitions > 1 && spec->partitions <= KAFKA_PARTITIONS_MAX &&
           catalog_find_stream(call->frontd->catalog, call->session->namespace_,
                               kafka_partition_name(topic, spec->partitions - 1, room)) == NULL;
}

static void ensure(struct web_call *call)
{
    static const struct web_events events = {.on_answer = ensured, .on_end = ensure_end};
    bool is_group = web_param(call, "group") != NULL;
    LOCAL_BUF(message);
    LOCAL_BUF(problem);
    ProtobufCMessage *spec = setting_new(is_group ? &railgun__group_spec__descriptor
                                                  : &railgun__stream_spec__descriptor);
    call->events = &events;
    if (api_spec_read(call->body, spec, &problem) != 0) {
        web_fail(call, ERR_BAD_CONFIG, buf_text(&problem));
    } else if (!is_group && lacks_partitions(call, (Railgun__StreamSpec *) spec)) {
        web_fail(call, ERR_BAD_CONFIG,
                 "partitions: create the streams NAME._p1 and so on first, or use `adminctl stream "
                 "ensure --partitions`");
    } else if (read_ensure(call, &message)) {
        if (is_group && ((Railgun__GroupSpec *) spec)->push != NULL) {
            make_secret(call, (Railgun__GroupSpec *) spec, &message);
        }
        if (!is_group) {
            table_spec_complete((Railgun__StreamSpec *) spec);
        }
        size_t begin = pb_begin(&message, is_group ? ENSURE__GROUP_SPEC : ENSURE__STREAM);
        scan_pack(&message, spec);
        pb_end(&message, begin);
        ask_about(call, BODY(ENSURE), &message);
    }
    SCAN_FREE(&spec);
}

/* --- delete --- */

static void deleted(struct web_call *call, const struct gateway_answer *answer)
{
    LOCAL_MESSAGE(Railgun__DeleteOk, ok);
    if (answer->type != BODY(DELETE_OK) ||
        !api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__delete_ok, &ok))) {
        return;
    }
    struct output *out = output_new(OUTPUT_JSON);
    output_object(out, NULL);
    if (web_param(call, "group") != NULL) {
        put_names(out, call, "deleted");
    } else {
        show_stream_deleted(out, web_param(call, "stream"), ok);
    }
    api_respond(call, 200, out);
}

/* Without reads_unconfirmed, the answer is TIMEOUT while a node may still accept publishes. */
static void delete_one(struct web_call *call)
{
    static const struct web_events events = {.on_answer = deleted};
    LOCAL_BUF(message);
    call->events = &events;
    struct uuid id = {0};
    bool is_now = false;
    if (web_param_uuid(call, "stream_id", &id) && web_param_flag(call, "now", &is_now)) {
        VIEW_WRITE(&message, delete, .now = is_now,
                   .stream_id = uuid_is_nil(&id) ? span_of("") : uuid_span(&id));
        ask_about(call, BODY(DELETE), &message);
    }
}

/* --- list --- */

struct listing {
    bool is_of_groups;
    bool has_sums;
    bool has_parts;
    bool has_counts; /* if a page lacks them, the next one does not wait for them */
    uint64_t left;
    struct buf after;
};

static void list_ask(struct web_call *call)
{
    const struct listing *self = call->ud;
    const char *stream = web_param(call, "stream");
    LOCAL_BUF(message);
    pb_append_varint(&message, LIST__KIND,
                     self->is_of_groups ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM);
    if (stream != NULL) {
        pb_append_bytes(&message, LIST__STREAM, span_of(stream));
    }
    VIEW_WRITE(&message, list, WITH(prefix, span_or_empty(web_param(call, "prefix"))),
               WITH(after, buf_span(&self->after)),
               WITH(limit, (uint32_t) min_u64(self->left, LIST_PAGE)),
               WITH(counts, self->has_counts), .details = true,
               .sums = self->has_sums || self->has_parts, .parts = self->has_parts);
    web_ask(call, 0, BODY(LIST), buf_span(&message));
}

static void listed(struct web_call *call, const struct gateway_answer *answer)
{
    struct listing *self = call->ud;
    LOCAL_MESSAGE(Railgun__ListOk, ok);
    LOCAL_BUF(text);
    if (answer->type != BODY(LIST_OK) ||
        !api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__list_ok, &ok))) {
        return;
    }
    bool is_first = !web_has_begun(call);
    self->has_counts = false;
    buf_append_text(&text, is_first ? "[" : "");
    for (size_t i = 0; i < ok->n_items && self->left != 0; i++, self->left--) {
        const Railgun__ListItem *item = ok->items[i];
        struct output *out = output_new(OUTPUT_JSON);
        output_object(out, NULL);
        (self->is_of_groups ? show_group_item : show_stream_item)(out, item);
        if (!self->is_of_groups && item->has_next_offset) { /* it rises with the stream's rate */
            output_number(out, "next_offset", item->next_offset);
        }
        amqp_show_item(out, item);
        show_item_parts(out, item);
        buf_append_text(&text, is_first && i == 0 ? "\n  " : ",\n  ");
        output_render(&out, &text);
        text.size--; /* its newline */
        self->has_counts |= show_item_is_answered(item);
        buf_reset(&self->after);
        buf_printf(&self->after, "%s%s%s", item->name, item->group != NULL ? "/" : "",
                   item->group != NULL ? item->group : "");
    }
    bool has_more = ok->more && ok->n_items != 0 && self->left != 0;
    buf_append_text(&text, has_more ? "" : is_first && ok->n_items == 0 ? "]\n" : "\n]\n");
    web_begin(call, WEB_JSON);
    web_write(call, buf_span(&text));
    if (!has_more) {
        web_end(call);
    } else if (web_has_room(call)) {
        list_ask(call);
    }
}

static void list_end(struct web_call *call)
{
    struct listing *self = call->ud;
    buf_release(&self->after);
}

static void list(struct web_call *call, bool is_of_groups)
{
    static const struct web_events events = {
        .on_answer = listed, .on_room = list_ask, .on_end = list_end};
    struct listing *self = web_use_state(call, &events, sizeof(*self));
    *self = (struct listing){.is_of_groups = is_of_groups, .has_counts = true, .left = UINT64_MAX};
    buf_append_text(&self->after, or_empty(web_param(call, "after")));
    if (web_param_flag(call, "sums", &self->has_sums) &&
        web_param_flag(call, "parts", &self->has_parts) &&
        web_param_number(call, "limit", UINT64_MAX, &self->left) && self->left == 0) {
        web_fail(call, ERR_BAD_REQUEST, "limit: must be 1 or more");
    }
    list_ask(call);
}

static void list_streams(struct web_call *call)
{
    list(call, false);
}

static void list_groups(struct web_call *call)
{
    list(call, true);
}

static const struct web_route routes[] = {
    {"GET", "/v1/streams", list_streams, "prefix after limit sums parts", 0},
    {"GET", "/v1/streams/{stream}", describe, NULL, 0},
    {"GET", "/v1/streams/{stream}/partitions", list_partitions, NULL, 0},
    {"PUT", "/v1/streams/{stream}", ensure, "version mode allow_data_loss all_partitions dry_run",
     WEB_CREATES},
    {"DELETE", "/v1/streams/{stream}", delete_one, "now stream_id all_partitions dry_run", 0},
    {"GET", "/v1/groups", list_groups, "prefix after limit sums parts", 0},
    {"GET", "/v1/streams/{stream}/groups", list_groups, "prefix after limit sums parts", 0},
    {"GET", "/v1/streams/{stream}/groups/{group}", describe, NULL, 0},
    {"PUT", "/v1/streams/{stream}/groups/{group}", ensure,
     "version mode allow_data_loss all_partitions dry_run", WEB_CREATES},
    {"DELETE", "/v1/streams/{stream}/groups/{group}", delete_one,
     "allow_data_loss all_partitions dry_run", 0},
    {0},
};

const struct web_part api_streams = {.routes = routes, .openapi = streams_json};
