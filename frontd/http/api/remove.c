/* remove: DELETE /v1/streams/S/records. Must never remove anything unless the request says what. */
#include "frontd/http/api/records.h"

#include <assert.h>
#include <inttypes.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/offset_set.h"
#include "common/wire/pb.h"

static_assert(ERASE__RANGES == REMOVE__RANGES, "remove_records writes both");

struct removing {
    struct buf request; /* a Remove or an Erase */
    uint64_t removed;
};

bool api_put_ranges(struct buf *out, uint32_t field, struct span list)
{
    do {
        struct span rest = str_take(&list, ',');
        size_t size = rest.size;
        struct span word = str_take(&rest, '-');
        uint64_t first = 0;
        uint64_t last = 0;
        if (str_to_u64(word, &first) != 0 ||
            str_to_u64(word.size != size ? rest : word, &last) != 0 || first == 0 || first > last) {
            return false;
        }
        range_append(out, field, first, last);
    } while (list.size != 0);
    return true;
}

static void on_erased(struct web_call *call, struct erase_ok_view ok)
{
    struct removing *self = call->ud;
    LOCAL_BUF(out);
    self->removed += ok.removed;
    if (ok.has_resume) {
        VIEW_WRITE(&out, erase, WITH(resume, ok.resume));
        web_ask_parts(call, 0, BODY(ERASE), buf_span(&self->request), buf_span(&out));
    } else {
        buf_printf(&out, "{\"removed\": %" PRIu64 ", \"erasure\": %" PRIu64 "}\n", self->removed,
                   ok.erasure);
        web_respond(call, 200, WEB_JSON, buf_span(&out));
    }
}

static void on_answer(struct web_call *call, const struct gateway_answer *answer)
{
    struct removing *self = call->ud;
    LOCAL_BUF(out);
    if (answer->type == BODY(ERASE_OK)) {
        on_erased(call, erase_ok_view(answer->body));
    }
    if (answer->type != BODY(REMOVE_OK)) {
        return;
    }
    struct remove_ok_view ok = remove_ok_view(answer->body);
    self->removed += ok.removed;
    if (ok.has_resume) {
        VIEW_WRITE(&out, remove, WITH(resume, ok.resume));
        web_ask_parts(call, 0, BODY(REMOVE), buf_span(&self->request), buf_span(&out));
    } else {
        buf_printf(&out, "{\"removed\": %" PRIu64 "}\n", self->removed);
        web_respond(call, 200, WEB_JSON, buf_span(&out));
    }
}

static void on_problem(struct web_call *call, struct buf *out)
{
    buf_printf(out, ",\"removed\":%" PRIu64, ((struct removing *) call->ud)->removed);
}

static void on_end(struct web_call *call)
{
    buf_release(&((struct removing *) call->ud)->request);
}

static void remove_records(struct web_call *call)
{
    static const struct web_events events = {
        .on_answer = on_answer, .on_problem = on_problem, .on_end = on_end};
    struct removing *self = web_use_state(call, &events, sizeof(*self));
    const char *offsets = web_param(call, "offsets");
    const char *key = web_param(call, "key");
    const char *filter = web_param(call, "filter");
    uint64_t before = 0;
    uint64_t keep = 0;
    bool erases = false;
    if (!api_check_keys(call) || !web_param_number(call, "before", INT64_MAX, &before) ||
        !web_param_number(call, "keep", INT64_MAX, &keep) ||
        !web_param_flag(call, "erase", &erases)) {
        return;
    }
    if ((offsets != NULL) + (key != NULL) + (filter != NULL) != 1) {
        web_fail(call, ERR_BAD_REQUEST, "give one of the parameters offsets, key and filter");
    } else if (offsets != NULL &&
               !api_put_ranges(&self->request, REMOVE__RANGES, span_of(offsets))) {
        web_fail(call, ERR_BAD_REQUEST, "offsets: must be a list such as 7,10-12");
    } else if (before == 0 && web_param(call, "before") != NULL) {
        web_fail(call, ERR_BAD_REQUEST, "before: must be a number from 1");
    } else if (erases && (before != 0 || web_param(call, "keep") != NULL)) {
        web_fail(call, ERR_BAD_REQUEST, "erase: not with before or keep");
    } else if (erases) {
        VIEW_WRITE(&self->request, erase, WITH(stream, span_of(web_param(call, "stream"))),
                   .has_filter = filter != NULL, .filter = span_or_empty(filter));
        if (key != NULL) {
            pb_append_bytes(&self->request, ERASE__KEYS, span_of(key));
        }
        web_ask(call, 0, BODY(ERASE), buf_span(&self->request));
    } else {
        VIEW_WRITE(&self->request, remove, WITH(stream, span_of(web_param(call, "stream"))),
                   .key = span_or_empty(key), .filter = span_or_empty(filter), .before = before,
                   .keep = keep);
        web_ask(call, 0, BODY(REMOVE), buf_span(&self->request));
    }
}

static const struct web_route routes[] = {
    {"DELETE", "/v1/streams/{stream}/records", remove_records,
     "offsets key filter before keep erase", 0},
    {0},
};

const struct web_part api_remove = {.routes = routes}; /* api_read describes it */
