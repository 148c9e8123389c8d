/* request: parses requests with libhttp_parser, and finds their headers and parameters. Must never
 * keep more of a head than its limit. */
#include "frontd/http/web/private.h"

#include <ctype.h>
#include <glib.h>
#include <strings.h>

#include "common/base/err.h"
#include "common/base/json.h"
#include "common/base/str.h"
#include "common/base/text.h"

/* --- parsing --- */

static int stop(http_parser *parser, enum parsed parsed)
{
    struct web_client *self = parser->data;
    self->parsed = parsed;
    http_parser_pause(parser, 1);
    return 0;
}

/* Convert the bytes from `at` on from Latin-1 to UTF-8. */
static void convert_latin1(struct buf *head, size_t at)
{
    LOCAL_BUF(old);
    buf_append(&old, span_make(head->data + at, head->size - at));
    head->size = at;
    for (size_t i = 0; i < old.size; i++) {
        buf_advance(head, utf8_put(buf_reserve(head, 2), old.data[i]));
    }
}

/* End the target or a value. Browsers, Python and Java send values in Latin-1, others in UTF-8. */
static void end_text(struct web_client *self)
{
    struct buf *head = &self->head;
    size_t at = self->now.value_at;
    while (head->size != 0 && isblank(head->data[head->size - 1])) {
        head->size--;
    }
    if (self->now.is_in_value && !utf8_is_valid(span_make(head->data + at, head->size - at))) {
        convert_latin1(head, at);
    }
    buf_append_byte(head, 0);
}

static int on_target(http_parser *parser, const char *at, size_t size)
{
    struct web_client *self = parser->data;
    buf_append(&self->head, span_make(at, size));
    return 0;
}

static int on_name(http_parser *parser, const char *at, size_t size)
{
    struct web_client *self = parser->data;
    if (self->now.reading != READING_HEAD) {
        return 0; /* a trailer */
    }
    if (self->now.headers_at == 0 || self->now.is_in_value) {
        end_text(self);
    }
    if (self->now.headers_at == 0) {
        self->now.headers_at = self->head.size;
    }
    self->now.is_in_value = false;
    buf_append(&self->head, span_make(at, size));
    /* Programs disagree about the meaning of "Content-Length : 5". */
    return memchr(at, ' ', size) != NULL;
}

static int on_value(http_parser *parser, const char *at, size_t size)
{
    struct web_client *self = parser->data;
    if (self->now.reading != READING_HEAD) {
        return 0;
    }
    if (!self->now.is_in_value) {
        buf_append_byte(&self->head, 0);
        self->now.value_at = self->head.size;
    }
    self->now.is_in_value = true;
    buf_append(&self->head, span_make(at, size));
    return size != 0 && memchr(at, 0, size) != NULL;
}

static int on_head(http_parser *parser)
{
    struct web_client *self = parser->data;
    end_text(self);
    if (self->now.headers_at != 0 && !self->now.is_in_value) {
        buf_append_byte(&self->head, 0);
    }
    self->now.is_head = parser->method == HTTP_HEAD;
    self->now.is_old = parser->http_major == 0 || parser->http_minor == 0;
    return stop(parser, PARSED_HEAD);
}

static int on_piece(http_parser *parser, const char *at, size_t size)
{
    struct web_client *self = parser->data;
    self->piece = span_make(at, size);
    return stop(parser, PARSED_PIECE);
}

static int on_end(http_parser *parser)
{
    return stop(parser, PARSED_END);
}

void web_parser_init(struct web_client *self)
{
    http_parser_init(&self->parser, HTTP_REQUEST);
    self->parser.data = self;
}

/* libhttp_parser takes any two bytes as the end of a chunk, any byte after some CRs, and an LF
 * within the line of a chunk. A proxy may read these otherwise, and then takes the body of one
 * request for the next. So check the bytes from `at` to `end`, which are no data of the body. */
static bool check_line_ends(struct web_client *self, const uint8_t *at, const uint8_t *end)
{
    bool is_chunked = (self->parser.flags & F_CHUNKED) != 0;
    uint8_t due = self->now.due_byte;
    for (; at < end && (due != 0 || is_chunked || self->now.reading == READING_HEAD); at++) {
        if (due != 0 ? *at != due : *at == '\n' && is_chunked) {
            return false;
        }
        due = *at == '\r' ? '\n' : 0;
    }
    self->now.due_byte = due;
    return true;
}

enum parsed web_parse(struct web_client *self, struct span *input)
{
    static const http_parser_settings settings = {
        .on_url = on_target,
        .on_header_field = on_name,
        .on_header_value = on_value,
        .on_headers_complete = on_head,
        .on_body = on_piece,
        .on_message_complete = on_end,
    };
    self->parsed = PARSED_NOTHING;
    size_t used =
        http_parser_execute(&self->parser, &settings, (const char *) input->data, input->size);
    const uint8_t *end = input->data + used;
    bool has_piece = self->parsed == PARSED_PIECE;
    bool is_good = check_line_ends(self, input->data, has_piece ? self->piece.data : end);
    if (is_good && has_piece && (self->parser.flags & F_CHUNKED) != 0) {
        self->now.due_byte = self->parser.content_length == 0 ? '\r' : 0;
        is_good = check_line_ends(self, self->piece.data + self->piece.size, end);
    }
    *input = span_make(end, input->size - used);
    if (self->parser.http_errno == HPE_PAUSED) {
        http_parser_pause(&self->parser, 0);
    }
    return is_good && self->parser.http_errno == HPE_OK ? self->parsed : PARSED_ERROR;
}

static bool is_repeated(const struct web_call *call, const char *name)
{
    const char *found = NULL;
    const char *value = NULL;
    unsigned count = 0;
    for (size_t at = 0; web_next_header(call, &at, &found, &value);) {
        count += (found[0] | ' ') == (name[0] | ' ') && strcasecmp(found, name) == 0;
    }
    return count > 1;
}

const char *web_head_problem(const struct web_client *self)
{
    const struct web_call *call = &self->call;
    if (self->parser.method == HTTP_CONNECT) {
        return "this is no proxy"; /* libhttp_parser would take its body for the next request */
    }
    if (is_repeated(call, "Host") || is_repeated(call, "Transfer-Encoding") ||
        is_repeated(call, "Content-Encoding") || is_repeated(call, "Authorization")) {
        return "Host, Transfer-Encoding, Content-Encoding and Authorization may come only once";
    }
    if (self->now.is_old) {
        return web_header(call, "Transfer-Encoding") != NULL ? "HTTP/1.0 has no chunks" : NULL;
    }
    return web_header(call, "Host") == NULL ? "the header Host is missing" : NULL;
}

/* Only keys have entity tags, and nothing has a time of modification. So elsewhere, If-Match with
 * a tag never holds, and If-None-Match with a tag always does. */
const char *web_condition_problem(const struct web_client *self)
{
    const struct web_route *route = self->now.route;
    bool is_get = strcmp(route->method, "GET") == 0;
    bool needs_target = is_get || self->parser.method == HTTP_DELETE;
    bool is_publish = self->parser.method == HTTP_POST && str_ends_with(route->path, "/records");
    const char *name = NULL;
    const char *value = NULL;
    for (size_t at = 0; web_next_header(&self->call, &at, &name, &value);) {
        bool is_any = strcmp(value, "*") == 0;
        if ((route->flags & WEB_TAGS) != 0 &&
            (strcasecmp(name, "If-Match") == 0 || strcasecmp(name, "If-None-Match") == 0)) {
            if (is_repeated(&self->call, name)) {
                return "If-Match and If-None-Match may come only once";
            }
            continue;
        }
        if (strcasecmp(name, "If-Match") == 0 && !(is_any && needs_target)) {
            return "If-Match: only keys have entity tags, and * works only with GET and DELETE";
        }
        if (strcasecmp(name, "If-None-Match") == 0 && is_any && (route->flags & WEB_CREATES) == 0) {
            return "If-None-Match: * works only with keys, and the PUT of a stream or group";
        }
        if (strcasecmp(name, "If-Unmodified-Since") == 0 || strcasecmp(name, "If") == 0 ||
            (strcasecmp(name, "If-Modified-Since") == 0 && !is_get)) {
            return "If, If-Unmodified-Since and If-Modified-Since are not supported";
        }
        if (strcasecmp(name, "Railgun-Expected-Offset") == 0 && !is_get && !is_publish) {
            return "Railgun-Expected-Offset works only with a publish to a stream";
        }
        if (strcasecmp(name, "Railgun-Stream-Id") == 0 && is_get) {
            return "Railgun-Stream-Id is a header of responses: use the parameter stream_id";
        }
    }
    return NULL;
}

/* Is it in a list of names that each have a space before and after? */
static bool is_listed(const char *list, const char *name)
{
    return strlen(name) < 32 && strcasestr(list, STR_FORMAT(40, " %s ", name)) != NULL;
}

const char *web_unused_header(const struct web_client *self)
{
    static const char prefix[] = "Railgun-";
    const struct web_route *route = self->now.route;
    const char *path = route->path;
    bool is_of_stream = span_begins_with(span_of(path), span_of("/v1/streams/"));
    bool is_post = self->parser.method == HTTP_POST;
    bool stores = is_of_stream &&
                  ((route->flags & WEB_BODY_IN_PIECES) != 0 || strstr(path, "/keys/") != NULL);
    bool sends = is_post && (strstr(path, "{topic}") != NULL || strstr(path, "{address}") != NULL);
    const char *known =
        !stores ? (sends ? " Key " : "")
        : strstr(path, "/timers") != NULL
            ? " Key TTL Priority Fence Expected-Offset After At Every Cron Zone Timer Replaces "
            : " Key TTL Priority Fence Expected-Offset After At Every Cron ";
    const char *name = NULL;
    const char *value = NULL;
    for (size_t at = 0;
         strcmp(route->method, "GET") != 0 && web_next_header(&self->call, &at, &name, &value);) {
        if (strncasecmp(name, prefix, strlen(prefix)) != 0) {
            continue;
        }
        const char *rest = name + strlen(prefix);
        bool is_used = strncasecmp(rest, "Header-", strlen("Header-")) == 0
                           ? stores || sends
                           : is_listed(known, rest) && !is_repeated(&self->call, name);
        if (!is_used) {
            return name;
        }
    }
    return NULL;
}

bool web_decode(struct buf *out, struct span text, bool is_query)
{
    g_autofree char *copy = g_strndup(text.size != 0 ? (const char *) text.data : "", text.size);
    g_autofree char *plain =
        g_uri_unescape_string(is_query ? g_strdelimit(copy, "+", ' ') : copy, NULL);
    if (plain == NULL) { /* also for %00 */
        return false;
    }
    buf_append(out, span_make(plain, strlen(plain) + 1));
    return true;
}

/* --- headers and parameters --- */

static bool next_pair(const struct buf *pairs, size_t *at, const char **ret_name,
                      const char **ret_value)
{
    if (*at >= pairs->size) {
        return false;
    }
    *ret_name = (const char *) pairs->data + *at;
    *at += strlen(*ret_name) + 1;
    *ret_value = (const char *) pairs->data + *at;
    *at += strlen(*ret_value) + 1;
    return true;
}

bool web_next_header(const struct web_call *call, size_t *cursor, const char **ret_name,
                     const char **ret_value)
{
    const struct web_client *self = client_of(call);
    if (*cursor == 0) {
        *cursor = self->now.headers_at;
    }
    return *cursor != 0 && self->now.reading > READING_HEAD &&
           next_pair(&self->head, cursor, ret_name, ret_value);
}

const char *web_header(const struct web_call *call, const char *name)
{
    const char *found = NULL;
    const char *value = NULL;
    for (size_t at = 0; web_next_header(call, &at, &found, &value);) {
        if ((found[0] | ' ') == (name[0] | ' ') && strcasecmp(found, name) == 0) {
            return value;
        }
    }
    return NULL;
}

bool web_header_has(const struct web_call *call, const char *name, const char *word)
{
    const char *value = web_header(call, name);
    for (struct span rest = span_or_empty(value); rest.size != 0;) {
        struct span item = str_take(&rest, ',');
        item = text_trim(str_take(&item, ';'));
        if (str_is_any_case(item, word)) {
            return true;
        }
    }
    return false;
}

const char *web_param(const struct web_call *call, const char *name)
{
    const struct web_client *self = client_of(call);
    const char *found = NULL;
    const char *value = NULL;
    for (size_t at = 0; next_pair(&self->params, &at, &found, &value);) {
        if (strcmp(found, name) == 0) {
            return value;
        }
    }
    return NULL;
}

bool web_param_number(struct web_call *call, const char *name, uint64_t max, uint64_t *value)
{
    const char *text = web_param(call, name);
    if (text == NULL || (str_to_u64(span_of(text), value) == 0 && *value <= max)) {
        return true;
    }
    const char *detail = STR_FORMAT(128, "%s: must be a number up to %" PRIu64, name, max);
    web_fail(call, ERR_BAD_REQUEST, detail);
    return false;
}

bool web_param_duration(struct web_call *call, const char *name, uint64_t max_ms, uint64_t *ms)
{
    const char *text = web_param(call, name);
    if (text == NULL || (str_to_duration_ms(span_of(text), ms) == 0 && *ms <= max_ms)) {
        return true;
    }
    const char *detail =
        STR_FORMAT(128, "%s: must be a time such as 5s, up to %" PRIu64 "s", name, max_ms / 1000);
    web_fail(call, ERR_BAD_REQUEST, detail);
    return false;
}

bool web_param_flag(struct web_call *call, const char *name, bool *ret_is_set)
{
    const char *text = web_param(call, name);
    *ret_is_set = text != NULL;
    if (text == NULL || text[0] == 0 || str_to_bool(span_of(text), ret_is_set) == 0) {
        return true;
    }
    web_fail(call, ERR_BAD_REQUEST, STR_FORMAT(128, "%s: must be true or false", name));
    return false;
}

bool web_param_uuid(struct web_call *call, const char *name, struct uuid *id)
{
    const char *text = web_param(call, name);
    if (text == NULL || (uuid_parse(span_of(text), id) == 0 && !uuid_is_nil(id))) {
        return true;
    }
    web_fail(call, ERR_BAD_REQUEST, STR_FORMAT(128, "%s: must be the ID of a stream", name));
    return false;
}
