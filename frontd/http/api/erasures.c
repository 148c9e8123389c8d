/* erasures: GET /v1/streams/S/erasures, which says how far the cluster's erasures are. */
#include "frontd/http/api/records.h"

#include "common/base/json_writer.h"
#include "common/wire/client.view.h"
#include "common/wire/erasure_places.h"

static void put_rest(struct json_writer *out, const struct erasure_rest_view *rest)
{
    JSON_OBJECT (out, NULL) {
        json_put_number(out, "node", rest->node);
        json_put_string(out, "place", erasure_place(rest->place)->name);
        if (rest->stream.size != 0) {
            json_put_text(out, "stream", rest->stream);
        }
    }
}

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    if (answer->type != BODY(ERASURES_OK)) {
        return;
    }
    struct erasures_ok_view ok = erasures_ok_view(answer->body);
    LOCAL_JSON(out);
    JSON_OBJECT (&out, NULL) {
        json_put_number(&out, "newest", ok.newest);
        json_put_number(&out, "done", ok.done);
        if (ok.due_us != 0) {
            json_put_number(&out, "due_us", ok.due_us);
        }
        JSON_ARRAY (&out, "left") {
            VIEW_EACH (erasure_rest, rest, ok.left) {
                put_rest(&out, &rest);
            }
        }
    }
    web_respond(call, 200, WEB_JSON, json_written(&out));
}

static void show_erasures(struct web_call *call)
{
    static const struct web_events events = {.on_answer = on_answer};
    LOCAL_BUF(request);
    call->events = &events;
    web_ask(call, 0, BODY(ERASURES),
            VIEW_WRITE(&request, erasures, .stream = span_of(web_param(call, "stream"))));
}

static const struct web_route routes[] = {
    {"GET", "/v1/streams/{stream}/erasures", show_erasures, "", 0},
    {0},
};

const struct web_part api_erasures = {.routes = routes}; /* api_read describes it */
