/* intake: takes the head of a request, and then its body: expands it, and collects it or passes it
 * to the route in pieces. Must never keep more of a body than its limit allows. */
#include "frontd/http/web/private.h"

#include <strings.h>

#include "common/base/err.h"

enum { STRANGER_BODY_BYTES_MAX = 1024 };

static bool body_fits(struct web_client *self, uint64_t size)
{
    char detail[96];
    if (size > self->now.body_max) {
        (void) snprintf(detail, sizeof(detail), "the body is larger than %s, %" PRIu64 " bytes",
                        self->now.body_setting, self->now.body_max);
        web_fail(&self->call, ERR_TOO_LARGE, detail);
    }
    return self->now.writing != WRITING_DONE;
}

void web_collect_body(struct web_call *call, uint64_t size_max, const char *setting)
{
    struct web_client *self = client_of(call);
    self->now.body_max = size_max;
    self->now.body_setting = setting;
    if ((self->parser.flags & F_CONTENTLENGTH) != 0) {
        (void) body_fits(self, self->parser.content_length); /* if not, the call has ended */
    }
}

void web_restart_body_clock(struct web_client *self)
{
    self->now.since_ms = web_now_ms(self);
    self->now.heard_ms = self->now.since_ms;
    self->now.body_bytes = 0;
}

/* Returns false if the body has a coding that is not supported. */
static bool choose_coding(struct web_client *self)
{
    const char *transfer = web_header(&self->call, "Transfer-Encoding");
    const char *coding = web_header(&self->call, "Content-Encoding");
    if (coding != NULL && (strcasecmp(coding, "gzip") == 0 || strcasecmp(coding, "x-gzip") == 0 ||
                           strcasecmp(coding, "deflate") == 0)) {
        self->gzip = gzip_new(self->call.frontd->settings->batch_bytes_max);
    } else if (coding != NULL && strcasecmp(coding, "identity") != 0) {
        return false;
    }
    return transfer == NULL || strcasecmp(transfer, "chunked") == 0;
}

static void take_head(struct web_client *self)
{
    struct web_call *call = &self->call;
    const char *problem = NULL;
    self->now.reading = READING_BODY;
    self->now.first_corr = self->gateway.corr + 1;
    self->is_last |= !http_should_keep_alive(&self->parser);
    self->is_last |= limits_admit(call->frontd->limits, &call->session->address) != 0;
    web_restart_body_clock(self);
    ++*self->web->requests;
    web_allow_origin(self);
    if (self->parser.http_major != 1) {
        self->is_last = true;
        web_refuse(self, HTTP_STATUS_HTTP_VERSION_NOT_SUPPORTED, ERR_VERSION, "use HTTP/1.1");
    } else if ((problem = web_head_problem(self)) != NULL) {
        self->is_last = true;
        web_fail(call, ERR_BAD_REQUEST, problem);
    } else if (!choose_coding(self)) {
        self->is_last = true;
        web_add_header(call, "Accept-Encoding", span_of("gzip, deflate"));
        web_refuse(self, HTTP_STATUS_UNSUPPORTED_MEDIA_TYPE, ERR_UNSUPPORTED,
                   "send the body with Content-Encoding: gzip, or without compression");
    } else if (web_find_route(self)) {
        bool is_stranger = (self->now.route->flags & (WEB_PUBLIC | WEB_NO_LOGIN)) != 0;
        if (!web_starts_early(self)) { /* else the route decides how much it takes */
            web_collect_body(call,
                             is_stranger ? STRANGER_BODY_BYTES_MAX
                                         : call->frontd->settings->batch_bytes_max,
                             is_stranger ? "the limit without a login" : "limits.batch");
        }
        if (self->now.writing == WRITING_NOTHING) {
            web_admit(self);
        }
    }
}

static void take_piece(struct web_client *self, struct span piece)
{
    struct web_call *call = &self->call;
    if (self->now.writing == WRITING_DONE) {
        return;
    }
    if (self->now.body_max == 0) {
        call->events->on_body(call, piece);
    } else if (piece.size == 0 && self->now.is_started) {
        call->events->on_body(call, buf_span(&self->body));
    } else if (piece.size != 0 && body_fits(self, self->body.size + piece.size)) {
        buf_append(&self->body, piece);
        (void) web_keep_body(call, 0); /* if it fails, the call has ended */
    }
}

void web_expand(struct web_client *self)
{
    struct span piece;
    int result = gzip_next(self->gzip, &piece);
    static_assert(GZIP_FACTOR_MAX == 250, "the text names it");
    if (result != 0) {
        web_fail(&self->call, result,
                 result == ERR_TOO_LARGE
                     ? "the body expands more than 250 times: send it without compression"
                     : "the body is not what Content-Encoding says, or it is damaged");
    } else if (piece.size != 0) {
        take_piece(self, piece);
    }
}

static void take_error(struct web_client *self)
{
    enum http_errno error = HTTP_PARSER_ERRNO(&self->parser);
    self->is_last = true;
    if (error == HPE_HEADER_OVERFLOW) {
        web_refuse(self, HTTP_STATUS_REQUEST_HEADER_FIELDS_TOO_LARGE, ERR_TOO_LARGE,
                   "URL and headers are longer than 32 KiB");
    } else {
        bool is_own = error == HPE_CB_header_field || error == HPE_CB_header_value;
        web_fail(&self->call, ERR_BAD_REQUEST,
                 error == HPE_OK
                     ? "a line or a chunk does not end with CRLF"
                     : http_errno_description(is_own ? HPE_INVALID_HEADER_TOKEN : error));
    }
    self->now.reading = READING_DONE;
}

void web_take_input(struct web_client *self, struct span *input)
{
    if (self->now.reading == READING_NOTHING) {
        if (input->data[0] == '\r' || input->data[0] == '\n') { /* some clients end a body so */
            *input = span_make(input->data + 1, input->size - 1);
            return;
        }
        self->now.reading = READING_HEAD;
        self->now.since_ms = web_now_ms(self);
    }
    switch (web_parse(self, input)) {
    case PARSED_NOTHING:
        break;
    case PARSED_HEAD:
        take_head(self);
        break;
    case PARSED_PIECE:
        self->now.heard_ms = web_now_ms(self);
        self->now.body_bytes += self->piece.size;
        if (self->gzip == NULL) {
            take_piece(self, self->piece);
        } else if (self->now.body_max == 0 || body_fits(self, self->now.body_bytes)) {
            gzip_add(self->gzip, self->piece);
        }
        break;
    case PARSED_END:
        self->now.reading = READING_DONE;
        if (self->gzip != NULL && !gzip_is_whole(self->gzip)) {
            web_fail(&self->call, ERR_BAD_REQUEST, "the compressed body is incomplete");
        }
        take_piece(self, (struct span){0});
        break;
    case PARSED_ERROR:
        take_error(self);
        break;
    }
}

void web_pause_body(struct web_call *call, bool is_paused)
{
    struct web_client *self = client_of(call);
    if (call->is_body_paused && !is_paused) {
        gateway_wake(&self->gateway);
    }
    call->is_body_paused = is_paused;
}
