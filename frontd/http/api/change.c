/* change: see the header. Owns nothing. Must never decide what a change would do. */
#include "frontd/http/api/change.h"

#include "common/base/err.h"
#include "common/base/text.h"
#include "common/show/info.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

bool api_is_unpacked(struct web_call *call, int result)
{
    if (result != 0) {
        web_fail(call, ERR_INTERNAL, "a daemon has sent a malformed answer");
    }
    return result == 0;
}

void api_respond(struct web_call *call, unsigned status, struct output *out)
{
    LOCAL_BUF(text);
    output_render(&out, &text);
    web_respond(call, status, WEB_JSON, buf_span(&text));
}

static void previewed(struct web_call *call, const struct gateway_answer *answer)
{
    LOCAL_MESSAGE(Railgun__PreviewOk, ok);
    if (answer->type != BODY(PREVIEW_OK) ||
        !api_is_unpacked(call, SCAN_UNPACK(answer->body, railgun__preview_ok, &ok))) {
        return;
    }
    struct output *out = output_new(OUTPUT_JSON);
    output_object(out, NULL);
    show_preview(out, ok);
    api_respond(call, 200, out);
}

void api_ask_change(struct web_call *call, uint32_t type, struct span body)
{
    static const struct web_events events = {.on_answer = previewed};
    bool is_all = false;
    bool allows_loss = false;
    bool is_dry_run = false;
    if (!web_param_flag(call, "all_partitions", &is_all) ||
        !web_param_flag(call, "allow_data_loss", &allows_loss) ||
        !web_param_flag(call, "dry_run", &is_dry_run)) {
        return;
    }
    struct span content = text_trim(call->body);
    if (type != BODY(ENSURE) && content.size != 0 && !span_is(content, "{}")) {
        web_fail(call, ERR_BAD_REQUEST, "this route takes no body: give its options in the query");
        return;
    }
    LOCAL_SECRET(request);
    buf_append(&request, body);
    _Static_assert(DELETE__ALLOW_DATA_LOSS == GROUP_CONTROL__ALLOW_DATA_LOSS, "one serves both");
    pb_append_varint(&request, ENSURE__SCOPE,
                     is_all ? RAILGUN__SCOPE__SCOPE_ALL : RAILGUN__SCOPE__SCOPE_TOPIC);
    if (allows_loss) {
        pb_append_varint(
            &request, type == BODY(ENSURE) ? ENSURE__ALLOW_DATA_LOSS : DELETE__ALLOW_DATA_LOSS, 1);
    }
    if (!is_dry_run) {
        web_ask(call, 0, type, buf_span(&request));
        return;
    }
    LOCAL_SECRET(preview);
    pb_append_bytes(&preview,
                    type == BODY(ENSURE)   ? PREVIEW__ENSURE
                    : type == BODY(DELETE) ? PREVIEW__DELETE
                    : type == BODY(PURGE)  ? PREVIEW__PURGE
                                           : PREVIEW__GROUP_CONTROL,
                    buf_span(&request));
    call->events = &events;
    web_ask(call, 0, BODY(PREVIEW), buf_span(&preview));
}
