/* problem: turns an Error of the client protocol into a status and application/problem+json
 * (RFC 9457). Must never let a response that broke off look complete. */
#include "frontd/http/web/private.h"

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/wire/message_json.h"
#include "common/wire/scan.h"

#include "frontd/base/answer.h"

/* Errors that are not listed get 503 if they may be retried, else 400. */
static const struct {
    int error;
    unsigned status;
} statuses[] = {
    {ERR_AUTH_FAILED, 401},
    {ERR_AUTH_EXPIRED, 401},
    {ERR_DENIED, 403},
    {ERR_QUOTA, 403},
    {ERR_NOT_FOUND, 404},
    {ERR_ENSURE_FIRST, 404},
    {ERR_NOT_DELIVERED, 409},
    {ERR_DUPLICATE_ID, 409},
    {ERR_STALE_DELIVERY, 409},
    {ERR_FENCED, 409},
    {ERR_VERSION_CONFLICT, 409},
    {ERR_IMMUTABLE, 409},
    {ERR_DIFFERS, 409},
    {ERR_RS_IN_USE, 409},
    {ERR_STREAM_CHANGED, 409},
    {ERR_STREAM_DELETED, 410},
    {ERR_RS_CLOSED, 410},
    {ERR_WRONG_OFFSET, 412},
    {ERR_TOO_LARGE, 413},
    {ERR_OUT_OF_RANGE, 416},
    {ERR_DUPLICATE_MISMATCH, 422},
    {ERR_BAD_CONFIG, 422},
    {ERR_THROTTLED, 429},
    {ERR_INTERNAL, 500},
    {ERR_CORRUPT, 500},
    {ERR_UNSUPPORTED, 501},
    {ERR_RESPONDER_LOST, 502},
    {ERR_TIMEOUT, 504},
    {ERR_RS_TIMEOUT, 504},
    {ERR_STORAGE_FULL, 507},
    {ERR_RESPONDER_FAILED, 502},
};

static unsigned status_of(const struct err_info *info)
{
    for (size_t i = 0; i < sizeof(statuses) / sizeof(statuses[0]); i++) {
        if (statuses[i].error == -info->number) {
            return statuses[i].status;
        }
    }
    return info->class_ == ERR_CLASS_RETRY ? 503 : 400;
}

static void add_text(struct buf *out, const char *name, const char *text)
{
    buf_printf(out, ",\"%s\":", name);
    json_quoted(out, span_of(text));
}

static void add_number(struct buf *out, const char *name, bool is_there, uint64_t number)
{
    if (is_there) {
        buf_printf(out, ",\"%s\":%" PRIu64, name, number);
    }
}

/* Append what an Error says besides its code and texts. */
static void add_facts(struct buf *out, const Railgun__Error *error)
{
    add_number(out, "first_offset", error->has_first_offset, error->first_offset);
    add_number(out, "next_offset", error->has_next_offset, error->next_offset);
    add_number(out, "key_offset", error->has_key_offset, error->key_offset);
    add_number(out, "offset", error->has_offset, error->offset);
    add_number(out, "output", error->has_output, error->output);
    add_number(out, "record", error->has_output && error->has_record, error->record);
    if (error->range != NULL) {
        buf_append_text(out, ",\"range\":");
        message_json(out, &error->range->base);
    }
    for (size_t i = 0; i < error->n_diff; i++) {
        buf_append_text(out, i == 0 ? ",\"diff\":[" : ",");
        message_json(out, &error->diff[i]->base);
    }
    buf_append_text(out, error->n_diff != 0 ? "]" : "");
}

/* `is_fixed`: the status must be sent even to an EventSource. */
static void problem_send(struct web_client *self, unsigned status, bool is_fixed,
                         struct buf *problem)
{
    struct web_call *call = &self->call;
    ++*(status < 500 ? self->web->refused : self->web->failed);
    if ((status == HTTP_STATUS_SERVICE_UNAVAILABLE || status == HTTP_STATUS_GATEWAY_TIMEOUT) &&
        !is_fixed && self->parser.method == HTTP_GET &&
        web_header_has(call, "Accept", WEB_EVENTS)) {
        web_begin(call, WEB_EVENTS); /* after any other status than 200, a browser gives up */
    }
    if (self->now.writing == WRITING_EVENTS) {
        LOCAL_BUF(event);
        web_event(&event, "problem", buf_span(problem));
        web_write(call, buf_span(&event));
        web_end(call);
        return;
    }
    buf_append_byte(problem, '\n');
    if (self->now.writing == WRITING_NOTHING) {
        web_respond(call, status, "application/problem+json", buf_span(problem));
    } else if (self->now.writing == WRITING_PIECES) {
        web_write(call, buf_span(problem));
        self->is_last = true;
        web_response_done(self); /* without the last chunk */
    }
}

/* The clients of a foreign port may ignore the status, and would read JSON as a page of zeros. */
static void problem_send_text(struct web_client *self, unsigned status, const char *detail)
{
    LOCAL_BUF(out);
    ++*(status < 500 ? self->web->refused : self->web->failed);
    if (status == HTTP_STATUS_UNAUTHORIZED) {
        web_add_header(&self->call, "WWW-Authenticate", span_of("Basic realm=\"Railgun\""));
    }
    buf_printf(&out, "%s: %s\n", http_status_str((enum http_status) status), detail);
    web_respond(&self->call, status, "text/plain; charset=utf-8", buf_span(&out));
}

/* `status` is 0 for that of the error. */
static void problem_make(struct web_client *self, unsigned status, struct span message)
{
    struct web_call *call = &self->call;
    LOCAL_MESSAGE(Railgun__Error, error);
    LOCAL_BUF(out);
    if (self->now.writing == WRITING_DONE) {
        return;
    }
    if (SCAN_UNPACK(message, railgun__error, &error) != 0) {
        web_fail(call, ERR_INTERNAL, "a daemon has sent a malformed error");
        return;
    }
    const struct err_info *info = err_find((int) error->code);
    info = info != NULL ? info : err_find(ERR_INTERNAL);
    const char *title = status != 0 ? http_status_str((enum http_status) status) : info->meaning;
    const char *remedy = status != 0 ? "see the detail" : info->remedy;
    if (info->number == -ERR_STALE_DELIVERY) {
        title = "a receipt is stale";
        remedy = "fetch again: the message comes with a new receipt, unless it was acknowledged";
    } else if (error->has_key_offset) {
        remedy = "get the key, then decide again";
    } else if (info->number == -ERR_TIMEOUT && status == 0) {
        remedy = "repeat the request; a publish needs message IDs to be stored only once";
    }
    bool is_fixed = status != 0;
    status = status != 0 ? status : status_of(info);
    if (self->foreign != NULL) {
        problem_send_text(self, status, error->detail != NULL ? error->detail : info->meaning);
        return;
    }
    buf_printf(&out, "{\"status\":%u,\"error\":\"%s\",\"code\":%d", status, info->name,
               info->number);
    buf_append_text(&out, ",\"title\":");
    json_quoted(&out, span_make(title, strcspn(title, ";"))); /* the rest is about one frame */
    add_text(&out, "detail", error->detail != NULL ? error->detail : info->meaning);
    add_text(&out, "remedy", remedy);
    add_facts(&out, error);
    if (call->events != NULL && call->events->on_problem != NULL) {
        call->events->on_problem(call, &out);
    }
    buf_append_byte(&out, '}');
    if (status == HTTP_STATUS_UNAUTHORIZED) {
        web_add_header(call, "WWW-Authenticate", span_of("Bearer"));
    } else if (info->class_ == ERR_CLASS_RETRY || status == HTTP_STATUS_TOO_MANY_REQUESTS) {
        uint64_t seconds = (error->retry_after_ms + UINT64_C(999)) / 1000;
        buf_printf(&self->headers, "Retry-After: %" PRIu64 "\r\n", seconds != 0 ? seconds : 1);
    }
    problem_send(self, status, is_fixed, &out);
}

void web_fail_with(struct web_call *call, struct span error)
{
    problem_make(client_of(call), 0, error);
}

void web_refuse(struct web_client *self, unsigned status, int error, const char *detail)
{
    LOCAL_BUF(message);
    answer_error_body(&message, error, detail);
    problem_make(self, status, buf_span(&message));
}

void web_fail_as(struct web_call *call, unsigned status, int error, const char *detail)
{
    web_refuse(client_of(call), status, error, detail);
}

void web_fail(struct web_call *call, int error, const char *detail)
{
    web_refuse(client_of(call), 0, error, detail);
}
