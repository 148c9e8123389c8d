/* api: finds the function for a request of the JetStream API. Every request gets an answer. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/err.h"
#include "common/base/str.h"

#include "frontd/session/auth.h"

static void get(struct jet_call *call, struct span json)
{
    jet_get(call, json, (struct span){0});
}

static void create_consumer(struct jet_call *call, struct span json, struct span filter)
{
    if (jet_consumer_agrees(call, json, filter, false)) {
        jet_consumer_create(call, json);
    }
}

static void create_durable(struct jet_call *call, struct span json)
{
    if (jet_consumer_agrees(call, json, span_of(""), true)) {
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
    /* Instead, if the subject may end with a filter: */
    void (*filtered)(struct jet_call *call, struct span json, struct span filter);
} routes[] = {
    {"API.INFO", "account_info", NO_NAME, .start = jet_account_info},
    {"API.STREAM.NAMES", "stream_names", NO_NAME, .start = jet_list_names},
    {"API.STREAM.LIST", "stream_list", NO_NAME, .start = jet_list_infos},
    {"API.STREAM.CREATE.", "stream_create", NEW_STREAM, .start = jet_stream_create},
    {"API.STREAM.UPDATE.", "stream_update", STREAM, .start = jet_stream_update},
    {"API.STREAM.INFO.", "stream_info", STREAM, .start = jet_stream_info},
    {"API.STREAM.DELETE.", "stream_delete", STREAM, .start = jet_stream_delete},
    {"API.STREAM.PURGE.", "stream_purge", STREAM, .start = jet_stream_purge},
    {"API.STREAM.LEADER.STEPDOWN.", "stream_leader_stepdown", STREAM, .start = jet_step_down},
    {"API.CONSUMER.LEADER.STEPDOWN.", "consumer_leader_stepdown", CONSUMER, .start = jet_step_down},
    {"API.STREAM.MSG.GET.", "stream_msg_get", STREAM, .start = get},
    {"API.STREAM.MSG.DELETE.", "stream_msg_delete", STREAM, .start = jet_message_delete},
    {"API.DIRECT.GET.", "stream_msg_get", STREAM, .filtered = jet_get},
    {"API.CONSUMER.NAMES.", "consumer_names", STREAM, .start = jet_list_names},
    {"API.CONSUMER.LIST.", "consumer_list", STREAM, .start = jet_list_infos},
    {"API.CONSUMER.CREATE.", "consumer_create", NEW_CONSUMER, .filtered = create_consumer},
    {"API.CONSUMER.DURABLE.CREATE.", "consumer_create", NEW_CONSUMER, .start = create_durable},
    {"API.CONSUMER.INFO.", "consumer_info", CONSUMER, .start = jet_consumer_info},
    {"API.CONSUMER.PAUSE.", "consumer_pause", CONSUMER, .start = jet_consumer_pause},
    {"API.CONSUMER.RESET.", "consumer_reset", CONSUMER, .start = jet_consumer_reset},
    {"API.CONSUMER.DELETE.", "consumer_delete", CONSUMER, .start = jet_consumer_delete},
};

static void route_fail(struct jet_call *call, int error, const char *detail)
{
    (void) jet_has_failed(call,
                          &(struct gateway_answer){.error = error, .detail = span_of(detail)});
}

static bool works_offline(const struct route *route)
{
    return route->start == jet_list_names || route->start == jet_list_infos ||
           route->start == jet_stream_delete || route->start == jet_consumer_delete ||
           route->start == jet_consumer_pause;
}

/* How many words may follow those of the route. */
static size_t words_max_of(const struct route *route)
{
    if (route->filtered != NULL) {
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
    struct span stream = buf_span(&call->stream);
    if (!catalog_is_known(jet->frontd->catalog)) {
        route_fail(call, ERR_NO_QUORUM, "");
    } else if (!is_exact) {
        route_fail(call, ERR_DENIED, "this form of the subject");
    } else if (route->names != NO_NAME && !auth_sees(jet->session, stream)) {
        route_fail(call, ERR_DENIED, "this stream");
    } else if (route->names != NO_NAME && timer_table_may_be(stream) &&
               stream_spec_view(jet_spec_of(jet, stream)).timers_of.size != 0) {
        route_fail(call, ERR_DENIED, "a table of timers"); /* its stream's denials must hold */
    } else if (route->names >= STREAM && jet_find_stream(jet, stream) == NULL) {
        route_fail(call, ERR_NOT_FOUND, "");
    } else if (route->names == CONSUMER && call->group.size == 0) {
        jet_refuse(call, JET_NO_CONSUMER, "");
    } else if (!works_offline(route) && jet_refuse_offline(call)) {
        return;
    } else if (route->filtered != NULL) {
        route->filtered(call, json, rest);
    } else {
        route->start(call, json);
    }
}

static const struct route *route_of(struct span subject)
{
    for (size_t i = 0; i < sizeof(routes) / sizeof(routes[0]); i++) {
        if (routes[i].names == NO_NAME ? span_is(subject, routes[i].words)
                                       : span_begins_with(subject, span_of(routes[i].words))) {
            return &routes[i];
        }
    }
    return NULL;
}

bool jet_may_miss_group(struct jet *self, struct span subject, bool is_pull)
{
    const struct route *route = is_pull ? NULL : route_of(subject);
    if (!is_pull && (route == NULL || route->names != CONSUMER)) {
        return route != NULL && route->names == STREAM &&
               (route->start == jet_list_names || route->start == jet_list_infos);
    }
    LOCAL_BUF(stream);
    LOCAL_BUF(group);
    struct span rest = span_after(subject, is_pull ? 0 : strlen(route->words));
    jet_stream_name(&stream, str_take(&rest, '.'));
    jet_group_name(&group, str_take(&rest, '.'));
    return jet_find_group(self, buf_span(&stream), buf_span(&group)) == NULL;
}

void jet_api(struct jet *self, struct span subject, const struct nats_message *message)
{
    struct jet_call *call = jet_call_new(self, message->reply);
    const struct route *route = route_of(subject);
    call->inner.patience = patience_of_input(self->session, 0);
    call->type = route != NULL ? route->type : NULL;
    call->is_direct = span_begins_with(subject, span_of("API.DIRECT.")) ||
                      span_begins_with(subject, span_of("API.CONSUMER.MSG."));
    if (!call->is_direct) {
        jet_audit_begin(call, message);
    }
    if (jet_level_is_too_low(message->headers)) {
        jet_refuse(call, JET_LEVEL_TOO_LOW, "");
    } else if (route != NULL) {
        size_t size = strlen(route->words);
        route_start(call, route, span_after(subject, size), message->payload);
    } else {
        bool unpins = span_begins_with(subject, span_of("API.CONSUMER.UNPIN."));
        LOCAL_BUF(text);
        buf_printf(&text, "$JS.%s%s" JET_UNSUPPORTED, STR_ESCAPE(128, subject),
                   unpins ? ", a request for priority groups," : "");
        jet_refuse(call, JET_REFUSED, buf_text(&text));
    }
    jet_call_leave(call);
}
