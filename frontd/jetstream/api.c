/* api: finds the function for a request of the JetStream API, and makes the lists. Every request
 * gets an answer. */
#include "frontd/jetstream/member.h"

#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/str.h"

#include "frontd/jetstream/offline.h"
#include "frontd/session/auth.h"

enum { NAMES_PAGE = 1024, LIST_PAGE = 256 };
enum { LIST_WAIT_MS = 4000, LOOK_MS = 200 }; /* clients usually wait for 5 s */

/* --- lists --- */

static bool stream_is_listed(const struct jet *jet, const struct catalog_stream *stream,
                             struct span matcher)
{
    struct span subjects = stream_spec_view(stream->spec).subjects;
    bool matches = matcher.size == 0;
    while (!matches && subjects.size != 0) {
        matches = jet_matchers_overlap(str_take(&subjects, ' '), matcher);
    }
    return matches && jet_stream_is_shown(jet, stream);
}

/* The name after this one in the call's list; empty: none. */
static struct span name_after(const struct jet_call *call, struct span name, struct span matcher)
{
    const struct span none = {0};
    struct catalog *catalog = call->jet->frontd->catalog;
    struct span namespace_ = call->jet->session->namespace_;
    struct span only = buf_span(&call->stream);
    const struct catalog_stream *stream = NULL;
    if (call->lists_groups) {
        const struct catalog_group *group =
            catalog_next_group(catalog, namespace_, name.size != 0 ? only : none, name, only, none);
        return group != NULL ? group->name : none;
    }
    /* if one stream has all these subjects, no other has any */
    struct span owner = matcher.size != 0 ? jet_index_stream(call->jet, matcher, true) : none;
    if (owner.size != 0) {
        stream = catalog_find_stream(catalog, namespace_, owner);
        return name.size == 0 && stream_is_listed(call->jet, stream, matcher) ? owner : none;
    }
    while ((stream = catalog_next_stream(catalog, namespace_, name, none)) != NULL &&
           !stream_is_listed(call->jet, stream, matcher)) {
        name = stream->name;
    }
    return stream != NULL ? stream->name : none;
}

/* The stream that this item of the list is, or belongs to. */
static struct span stream_of(const struct jet_call *call, struct span name)
{
    return call->lists_groups ? buf_span(&call->stream) : name;
}

/* May a restart or an election soon bring back an item? */
static bool awaits_leader(const struct jet_call *call, struct span matcher)
{
    bool awaits = false;
    for (struct span name = {0}; (name = name_after(call, name, matcher)).size != 0;) {
        awaits |= jet_lacks_leader(call->jet, stream_of(call, name)) &&
                  !jet_lacks_majority(call->jet, stream_of(call, name), LIST_WAIT_MS);
    }
    return awaits;
}

static void list_page(struct jet_call *call, uint64_t offset, struct span matcher, bool has_infos)
{
    uint64_t limit = has_infos ? LIST_PAGE : NAMES_PAGE;
    uint64_t total = 0;
    struct span name = {0};
    LOCAL_BUF(names);
    LOCAL_BUF(shown);
    LOCAL_BUF(missing);
    call->describe_item = call->lists_groups ? jet_consumer_info : jet_stream_info;
    while ((name = name_after(call, name, matcher)).size != 0) {
        if (has_infos && jet_lacks_leader(call->jet, stream_of(call, name))) {
            buf_append_text(&missing, missing.size == 0 ? "\"missing\":[\"" : "\",\"");
            jet_show_name(&missing, name, call->lists_groups);
            continue; /* clients ask for pages until they have `total` items */
        }
        if (total >= offset && total - offset < limit && has_infos) {
            buf_append(&call->items, name);
            buf_append_byte(&call->items, ' ');
        } else if (total >= offset && total - offset < limit) {
            buf_reset(&shown);
            jet_show_name(&shown, name, call->lists_groups);
            json_quoted(&names, buf_span(&shown));
            buf_append_byte(&names, ',');
        }
        total++;
    }
    buf_append_text(&missing, missing.size != 0 ? "\"]," : "");
    if (total == 0 && matcher.size != 0 && call->jet->host->is_isolated(call->jet->client)) {
        jet_refuse(call, JET_NO_STREAM, ""); /* it is sent as "unavailable" */
        return;
    }
    buf_printf(&call->data,
               "{%s\"total\":%" PRIu64 ",\"offset\":%" PRIu64 ",\"limit\":%" PRIu64 ",\"%s\":[%s",
               buf_text(&missing), total, offset, limit,
               call->lists_groups ? "consumers" : "streams", buf_text(&names));
    jet_info_done(call);
}

static jet_done_fn list_again;

static void list(struct jet_call *call, struct span json, bool has_infos)
{
    LOCAL_OBJECT(request);
    LOCAL_BUF(matcher);
    call->lists_groups = call->stream.size != 0;
    if (jet_request_read(call, &request, json, "offset subject")) {
        struct span subject = jet_text(&request, "subject");
        if (subject.size != 0 && !jet_matcher_append(&matcher, subject)) {
            jet_refuse(call, JET_BAD_REQUEST, "invalid subject");
        } else if (has_infos && call->count++ < LIST_WAIT_MS / LOOK_MS &&
                   awaits_leader(call, buf_span(&matcher))) {
            jet_pause(call, LOOK_MS, list_again);
        } else {
            list_page(call, jet_number(&request, "offset"), buf_span(&matcher), has_infos);
        }
    }
}

static void list_again(struct jet_call *call, const struct gateway_answer *answer)
{
    (void) answer; /* of a pause */
    list(call, buf_span(&call->spec), true);
}

static void list_names(struct jet_call *call, struct span json)
{
    list(call, json, false);
}

static void list_infos(struct jet_call *call, struct span json)
{
    buf_set(&call->spec, json);
    list(call, json, true);
}

/* --- routes --- */

static void get(struct jet_call *call, struct span json)
{
    jet_get(call, json, (struct span){0});
}

static void get_direct(struct jet_call *call, struct span json)
{
    jet_get(call, json, buf_span(&call->info));
}

static void create_consumer(struct jet_call *call, struct span json)
{
    if (jet_consumer_agrees(call, json, false)) {
        jet_consumer_create(call, json);
    }
}

static void create_durable(struct jet_call *call, struct span json)
{
    if (jet_consumer_agrees(call, json, true)) {
        jet_consumer_create(call, json);
    }
}

/* What follows the words of a route. The names are those of things that exist, unless NEW. */
enum names { NO_NAME, NEW_STREAM, STREAM, NEW_CONSUMER, CONSUMER };

static const struct route {
    const char *words;
    const char *type; /* of the answer */
    enum names names;
    void (*start)(struct jet_call *call, struct span json);
} routes[] = {
    {"API.INFO", "account_info", NO_NAME, jet_account_info},
    {"API.STREAM.NAMES", "stream_names", NO_NAME, list_names},
    {"API.STREAM.LIST", "stream_list", NO_NAME, list_infos},
    {"API.STREAM.CREATE.", "stream_create", NEW_STREAM, jet_stream_create},
    {"API.STREAM.UPDATE.", "stream_update", STREAM, jet_stream_update},
    {"API.STREAM.INFO.", "stream_info", STREAM, jet_stream_info},
    {"API.STREAM.DELETE.", "stream_delete", STREAM, jet_stream_delete},
    {"API.STREAM.PURGE.", "stream_purge", STREAM, jet_stream_purge},
    {"API.STREAM.LEADER.STEPDOWN.", "stream_leader_stepdown", STREAM, jet_step_down},
    {"API.CONSUMER.LEADER.STEPDOWN.", "consumer_leader_stepdown", CONSUMER, jet_step_down},
    {"API.STREAM.MSG.GET.", "stream_msg_get", STREAM, get},
    {"API.STREAM.MSG.DELETE.", "stream_msg_delete", STREAM, jet_message_delete},
    {"API.DIRECT.GET.", "stream_msg_get", STREAM, get_direct},
    {"API.CONSUMER.NAMES.", "consumer_names", STREAM, list_names},
    {"API.CONSUMER.LIST.", "consumer_list", STREAM, list_infos},
    {"API.CONSUMER.CREATE.", "consumer_create", NEW_CONSUMER, create_consumer},
    {"API.CONSUMER.DURABLE.CREATE.", "consumer_create", NEW_CONSUMER, create_durable},
    {"API.CONSUMER.INFO.", "consumer_info", CONSUMER, jet_consumer_info},
    {"API.CONSUMER.PAUSE.", "consumer_pause", CONSUMER, jet_consumer_pause},
    {"API.CONSUMER.RESET.", "consumer_reset", CONSUMER, jet_consumer_reset},
    {"API.CONSUMER.DELETE.", "consumer_delete", CONSUMER, jet_consumer_delete},
};

static void route_fail(struct jet_call *call, int error, const char *detail)
{
    (void) jet_has_failed(call,
                          &(struct gateway_answer){.error = error, .detail = span_of(detail)});
}

static bool works_offline(const struct route *route)
{
    return route->start == list_names || route->start == list_infos ||
           route->start == jet_stream_delete || route->start == jet_consumer_delete ||
           route->start == jet_consumer_pause;
}

/* How many words may follow those of the route. Two requests may end with a filter. */
static size_t words_max_of(const struct route *route)
{
    if (route->start == get_direct || route->start == create_consumer) {
        return SIZE_MAX;
    }
    return route->names >= NEW_CONSUMER ? 2 : 1;
}

static void route_start(struct jet_call *call, const struct route *route, struct span rest,
                        struct span json)
{
    struct jet *jet = call->jet;
    bool is_exact = route->names == NO_NAME || jet_names_are_exact(jet, rest, words_max_of(route));
    jet_stream_name(&call->stream, str_take(&rest, '.'));
    if (route->names >= NEW_CONSUMER) {
        jet_group_name(&call->group, str_take(&rest, '.'));
    }
    buf_append(&call->info, rest);
    struct span stream = buf_span(&call->stream);
    if (!catalog_is_known(jet->frontd->catalog)) {
        route_fail(call, ERR_NO_QUORUM, "");
    } else if (!is_exact) {
        route_fail(call, ERR_DENIED, "this form of the subject");
    } else if (route->names != NO_NAME && !auth_sees(jet->session, stream)) {
        route_fail(call, ERR_DENIED, "this stream");
    } else if (route->names >= STREAM && jet_find_stream(jet, stream) == NULL) {
        route_fail(call, ERR_NOT_FOUND, "");
    } else if (route->names == CONSUMER && call->group.size == 0) {
        jet_refuse(call, JET_NO_CONSUMER, "consumer not found");
    } else if (works_offline(route) || !jet_refuse_offline(call)) {
        route->start(call, json);
    }
}

void jet_api(struct jet *self, struct span subject, const struct nats_message *message)
{
    struct jet_call *call = jet_call_new(self, message->reply);
    const struct route *route = NULL;
    for (size_t i = 0; route == NULL && i < sizeof(routes) / sizeof(routes[0]); i++) {
        if (routes[i].names == NO_NAME ? span_is(subject, routes[i].words)
                                       : span_begins_with(subject, span_of(routes[i].words))) {
            route = &routes[i];
        }
    }
    call->type = route != NULL ? route->type : NULL;
    call->is_direct = span_begins_with(subject, span_of("API.DIRECT.")) ||
                      span_begins_with(subject, span_of("API.CONSUMER.MSG."));
    if (!call->is_direct) {
        jet_audit_begin(call, message);
    }
    if (jet_level_is_too_low(message->headers)) {
        jet_refuse(call, JET_LEVEL_TOO_LOW, "JetStream minimum api level required");
    } else if (route != NULL) {
        size_t size = strlen(route->words);
        route_start(call, route, span_after(subject, size), message->payload);
    } else {
        bool unpins = span_begins_with(subject, span_of("API.CONSUMER.UNPIN."));
        buf_printf(&call->data, "$JS.%s%s" JET_UNSUPPORTED, STR_ESCAPE(128, subject),
                   unpins ? ", a request for priority groups," : "");
        jet_refuse(call, JET_REFUSED, buf_text(&call->data));
    }
    jet_call_leave(call);
}
