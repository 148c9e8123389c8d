/* trace: GET /v1/trace, which passes one Trace to the session, and returns its answer as JSON. */
#include "frontd/http/api/trace.h"

#include "common/base/err.h"
#include "common/show/position.h"
#include "common/wire/client.view.h"
#include "common/wire/message.h"
#include "common/wire/message_json.h"
#include "common/wire/scan.h"

WEB_FILE(trace_json, "frontd/http/api/trace.json");

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    LOCAL_MESSAGE(Railgun__TraceOk, ok);
    LOCAL_BUF(json);
    if (answer->type != BODY(TRACE_OK)) {
        return;
    }
    if (SCAN_UNPACK(answer->body, railgun__trace_ok, &ok) != 0) {
        web_fail(call, ERR_INTERNAL, "the answer is malformed");
        return;
    }
    message_json(&json, &ok->base);
    buf_append_byte(&json, '\n');
    web_respond(call, 200, WEB_JSON, buf_span(&json));
}

static void get_trace(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_answer};
    const char *from = web_param(call, "from");
    const char *to = web_param(call, "to");
    uint64_t from_us = 0;
    uint64_t to_us = 0;
    bool in_payload = false;
    if (position_parse_time(from != NULL ? from : TRACE_FROM_DEFAULT, &from_us) != 0 ||
        (to != NULL && (position_parse_time(to, &to_us) != 0 || to_us == 0))) {
        web_fail(call, ERR_BAD_REQUEST, "from: must be first or @TIME; to: must be @TIME");
        return;
    }
    if (!web_param_flag(call, "payload", &in_payload)) {
        return;
    }
    LOCAL_BUF(body);
    call->events = &events;
    VIEW_WRITE(&body, trace,
               WITH_MESSAGE(sought, sought, .value = span_or_empty(web_param(call, "value")),
                            .header = span_or_empty(web_param(call, "header")),
                            .in_payload = in_payload, .before_us = to_us),
               .from_us = from_us, .stream = span_or_empty(web_param(call, "stream")),
               .cursor = span_or_empty(web_param(call, "cursor")));
    web_ask(call, 0, BODY(TRACE), buf_span(&body));
}

static const struct web_route routes[] = {
    {"GET", "/v1/trace", get_trace, "value header payload stream from to cursor", 0},
    {0},
};

const struct web_part api_trace = {.routes = routes, .openapi = trace_json};
