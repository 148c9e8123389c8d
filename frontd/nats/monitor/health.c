/* health: /healthz. Without a login, it must never cause work for another daemon, nor tell whether
 * a stream exists. */
#include "frontd/nats/monitor/private.h"

#include "common/gateways/jet_message.h"

#include "frontd/http/api/health.h"

/* `problem` is NULL if there is none. Probes compare the text of a good answer. */
static void answer(struct web_call *call, unsigned status, const char *type, const char *problem)
{
    LOCAL_JSON(out);
    bool has_details = page_flag(call, "details");
    const char *failure = has_details || status == 400 ? "error" : "unavailable";
    JSON_OBJECT (&out, NULL) {
        json_put_string(&out, "status", problem != NULL ? failure : "ok");
        if (problem != NULL && has_details) {
            JSON_ARRAY (&out, "errors") {
                JSON_OBJECT (&out, NULL) {
                    json_put_string(&out, "type", type);
                    json_put_string(&out, "error", problem);
                }
            }
        } else if (problem != NULL) {
            json_put_string(&out, "error", problem);
        }
    }
    web_respond(call, problem != NULL ? status : 200, WEB_JSON, json_written(&out));
}

/* Probes of liveness use these parameters: no restart helps against the failure of other nodes. */
void monitor_healthz(struct web_call *call)
{
    const struct frontd *frontd = call->frontd;
    bool is_own = page_flag(call, "js-server-only") || page_flag(call, "js-enabled-only") ||
                  page_flag(call, "js-enabled");
    bool is_running = frontd->is_ready && !frontd->is_draining;
    answer(call, 503, "JETSTREAM", is_own && is_running ? NULL : api_health_problem(frontd));
}

static void on_list(struct web_call *call, const struct gateway_answer *list)
{
    const struct catalog *catalog = call->frontd->catalog;
    struct span namespace_ = page_namespace(call, "account");
    struct span consumer = page_param(call, "consumer");
    LOCAL_BUF(name);
    LOCAL_BUF(group);
    if (list->type != BODY(LIST_OK)) {
        return;
    }
    struct list_item_view first = list_item_view(view_last_bytes(list_ok_view(list->body).items));
    const struct catalog_stream *stream = catalog_find_stream(catalog, namespace_, first.name);
    jet_stream_name(&name, page_param(call, "stream"));
    jet_group_name(&group, consumer);
    if (name.size == 0) {
        answer(call, 404, "ACCOUNT",
               span_equal(first.name, namespace_) ? NULL : "account not found");
    } else if (stream == NULL || !span_equal(first.name, buf_span(&name))) {
        answer(call, 404, "STREAM", "stream not found");
    } else if (consumer.size != 0 &&
               catalog_find_group(catalog, stream, buf_span(&group)) == NULL) {
        answer(call, 404, "CONSUMER", "consumer not found");
    } else {
        answer(call, 503, "STREAM", first.has_records ? NULL : "the stream has no leader");
    }
}

void monitor_healthz_of_stream(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_list};
    struct span namespace_ = page_namespace(call, "account");
    const char *problem = api_health_problem(call->frontd);
    LOCAL_BUF(name);
    LOCAL_BUF(body);
    jet_stream_name(&name, page_param(call, "stream"));
    if (namespace_.size == 0 || (name.size == 0 && page_param(call, "consumer").size != 0)) {
        answer(call, 400, "BAD_REQUEST", "a consumer needs its stream, and a stream its account");
    } else if (problem != NULL) {
        answer(call, 503, "JETSTREAM", problem);
    } else {
        VIEW_WRITE(
            &body, list,
            WITH(kind, name.size != 0 ? RAILGUN__KIND__KIND_STREAM : RAILGUN__KIND__KIND_NAMESPACE),
            .prefix = name.size != 0 ? buf_span(&name) : namespace_, .limit = 1, .counts = true,
            .namespace_ = namespace_);
        call->events = &events;
        web_ask(call, 0, BODY(LIST), buf_span(&body));
    }
}
