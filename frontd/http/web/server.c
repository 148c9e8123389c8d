/* server: see the header. Owns the parts and their states. Finds the route of a request, and
 * composes the OpenAPI description. */
#include "frontd/http/web/private.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/json_reader.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/show/schema.h"

WEB_FILE(web_openapi, "frontd/http/web/openapi.json");

/* --- routes --- */

/* Does the path fit the route's? If so, and `params` is not NULL, append its parameters. Returns 1,
 * 0, or ERR_BAD_REQUEST for a parameter that cannot be decoded. */
static int path_match(const char *pattern, struct span path, struct buf *params)
{
    while (*pattern != 0 && path.size != 0) {
        size_t size = 1;
        if (*pattern == '{') {
            const uint8_t *slash = memchr(path.data, '/', path.size);
            struct span name = span_make(pattern + 1, strcspn(pattern + 1, "}"));
            size =
                slash != NULL && !span_is(name, "key") ? (size_t) (slash - path.data) : path.size;
            if (params != NULL && (!web_decode(params, name, false) ||
                                   !web_decode(params, span_make(path.data, size), false))) {
                return ERR_BAD_REQUEST;
            }
            pattern += name.size + 1;
        } else if ((uint8_t) *pattern != path.data[0]) {
            return 0;
        }
        if (size == 0) {
            return 0;
        }
        pattern++;
        path = span_after(path, size);
    }
    return *pattern == 0 && path.size == 0;
}

/* Refuse a parameter that would be ignored: an unknown one, or one that is in `seen` already. */
static bool check_param(struct web_client *self, struct span name, struct buf *seen)
{
    const char *known = self->now.route->query;
    if (!text_is_among(name, known) && !text_is_among(name, "namespace ticket")) {
        web_fail(&self->call, ERR_BAD_REQUEST,
                 STR_FORMAT(256, "unknown parameter %s; known: %s", STR_ESCAPE(64, name),
                            known != NULL ? known : "namespace"));
        return false;
    }
    if (text_is_among(name, buf_text(seen))) {
        web_fail(&self->call, ERR_BAD_REQUEST,
                 STR_FORMAT(128, "the parameter %s may be given only once", STR_ESCAPE(64, name)));
        return false;
    }
    buf_append(seen, name);
    buf_append_byte(seen, ' ');
    return true;
}

static bool read_params(struct web_client *self, struct span path, struct span query)
{
    const struct web_route *route = self->now.route;
    bool is_good = path_match(route->path, path, &self->params) == 1;
    LOCAL_BUF(seen); /* names, each with a space after it */
    while (is_good && query.size != 0 &&
           (self->foreign != NULL || (route->flags & WEB_PUBLIC) == 0)) {
        struct span value = str_take(&query, '&');
        struct span name = str_take(&value, '=');
        if (self->foreign == NULL && name.size != 0 && !check_param(self, name, &seen)) {
            return false;
        }
        is_good = web_decode(&self->params, name, true) && web_decode(&self->params, value, true);
    }
    if (!is_good) {
        web_fail(&self->call, ERR_BAD_REQUEST, "the URL has a % without two digits, or %00");
    }
    return is_good;
}

/* Answer a request whose method has no route. `methods` are those that its path has. */
static void answer_other(struct web_client *self, struct span methods)
{
    struct web_call *call = &self->call;
    const char *headers = web_header(call, "Access-Control-Request-Headers");
    if (methods.size == 0) {
        web_refuse(self, HTTP_STATUS_NOT_FOUND, ERR_NOT_FOUND,
                   self->foreign != NULL ? "no such path"
                                         : "no such path; /v1/openapi.json describes all");
        return;
    }
    web_add_header(call, "Allow", methods);
    if (self->parser.method != HTTP_OPTIONS) {
        const char *detail = STR_FORMAT(128, "this path has only the methods %.*s",
                                        (int) methods.size, methods.data);
        web_refuse(self, HTTP_STATUS_METHOD_NOT_ALLOWED, ERR_BAD_REQUEST, detail);
    } else if (web_check_origin(self, true)) { /* a browser asks without the token */
        web_add_header(call, "Access-Control-Allow-Methods", methods);
        web_add_header(call, "Access-Control-Allow-Headers", span_or_empty(headers));
        web_add_header(call, "Access-Control-Allow-Private-Network", span_of("true"));
        web_add_header(call, "Access-Control-Max-Age", span_of("600"));
        web_respond(call, HTTP_STATUS_NO_CONTENT, NULL, (struct span){0});
    }
}

static const struct web_route *routes_of(const struct web_client *self, size_t part)
{
    return self->foreign != NULL ? self->foreign : self->web->parts[part]->routes;
}

static bool route_fits(const struct web_route *route, struct span path, struct span query)
{
    bool fits = (route->flags & WEB_BY_QUERY) == 0;
    while (!fits && query.size != 0) {
        struct span value = str_take(&query, '&');
        fits = text_is_among(str_take(&value, '='), route->query) && value.size != 0;
    }
    return fits && path_match(route->path, path, NULL) == 1;
}

bool web_find_route(struct web_client *self)
{
    const struct web *web = self->web;
    const char *method = self->now.is_head ? "GET" : http_method_str(self->parser.method);
    const char *target = (const char *) self->head.data;
    const char *host = target[0] != '/' ? strstr(target, "://") : NULL;
    struct span query = span_of(host != NULL ? host + 3 + strcspn(host + 3, "/") : target);
    struct span path = str_take(&query, '?');
    size_t count = self->foreign != NULL ? 1 : web->part_count;
    LOCAL_BUF(methods);
    for (size_t i = 0; i < count; i++) {
        for (const struct web_route *route = routes_of(self, i); route->method != NULL; route++) {
            if (strcmp(route->method, method) == 0 && route_fits(route, path, query)) {
                self->now.route = route;
                self->call.part = self->foreign != NULL ? self->foreign_state : web->states[i];
                return read_params(self, path, query);
            }
        }
    }
    for (size_t i = 0; i < count; i++) {
        for (const struct web_route *route = routes_of(self, i); route->method != NULL; route++) {
            if (route_fits(route, path, span_of(""))) {
                buf_printf(&methods, "%s%s%s", methods.size != 0 ? ", " : "", route->method,
                           strcmp(route->method, "GET") == 0 ? ", HEAD" : "");
            }
        }
    }
    answer_other(self, buf_span(&methods));
    return false;
}

const struct web_route *web_route_of(const struct web_call *call)
{
    return client_of(call)->now.route;
}

/* --- OpenAPI --- */

/* Append the members of the object `name` in a part's description. */
static void add_members(struct buf *out, const char *json, const char *name)
{
    LOCAL_BUF(copy); /* the parser overwrites it */
    struct text field;
    buf_append_text(&copy, json);
    struct parser parser = {copy.data, copy.data + copy.size, NULL};
    (void) parser_expect(&parser, '{');
    for (bool first = true; parser_next_field(&parser, first, &field); first = false) {
        bool is_wanted = span_is(span_make(field.data, field.size), name);
        parser_space(&parser);
        size_t begin = (size_t) (parser.at - copy.data) + 1;
        parser_skip(&parser);
        size_t end = (size_t) (parser.at - copy.data) - 1;
        if (is_wanted && strspn(json + begin, " \n") < end - begin) {
            buf_append_text(out, out->data[out->size - 1] == '{' ? "" : ",");
            buf_append(out, span_make(json + begin, end - begin));
        }
    }
    INVARIANT(parser.problem == NULL);
}

static void add_object(struct web *self, const char *before, const char *name)
{
    buf_printf(&self->openapi, "%s\"%s\": {", before, name);
    for (size_t i = 0; i < self->part_count; i++) {
        if (self->parts[i]->openapi != NULL) {
            add_members(&self->openapi, self->parts[i]->openapi, name);
        }
    }
    buf_append_byte(&self->openapi, '}');
}

static void answer_openapi(struct web_call *call)
{
    struct web *self = client_of(call)->web;
    if (self->openapi.size == 0) {
        add_object(self, "{\"openapi\": \"3.1.0\",\n", "info");
        self->openapi.size--;
        buf_append_text(&self->openapi, ", \"version\": \"" RAILGUN_VERSION "\"}");
        buf_append_text(&self->openapi, ",\n\"security\": [{\"token\": []}, {}],\n");
        add_object(self, "", "paths");
        add_object(self, ",\n\"components\": {", "schemas");
        self->openapi.size--;
        buf_append_text(&self->openapi, ",\n\"StreamSettings\": ");
        schema_of_settings(&self->openapi, &railgun__stream_spec__descriptor);
        buf_append_text(&self->openapi, ",\n\"GroupSettings\": ");
        schema_of_settings(&self->openapi, &railgun__group_spec__descriptor);
        buf_append_byte(&self->openapi, '}');
        add_object(self, ",\n", "parameters");
        add_object(self, ",\n", "responses");
        add_object(self, ",\n", "securitySchemes");
        buf_append_text(&self->openapi, "}}\n");
    }
    web_respond(call, HTTP_STATUS_OK, WEB_JSON, buf_span(&self->openapi));
}

static const struct web_route own_routes[] = {
    {"GET", "/v1/openapi.json", answer_openapi, NULL, WEB_PUBLIC},
    {0},
};
static const struct web_part own_part = {.routes = own_routes, .openapi = web_openapi};

/* --- life cycle --- */

static void put_metrics(void *ud, const struct metrics_out *out)
{
    const struct web *self = ud;
    metrics_put(out, "railgun_http_connections", self->connections,
                "Connections on the client port that use HTTP.");
    metrics_put(out, "railgun_http_event_streams", self->event_streams,
                "Open responses with Server-Sent Events.");
}

struct web *web_new(struct frontd *frontd, const struct web_part *const *parts)
{
    struct web *self = OWNER_NEW(frontd->owner, struct web);
    owner_buf(frontd->owner, &self->openapi);
    owner_buf(frontd->owner, &self->scratch);
    struct metrics *metrics = daemon_metrics(frontd->context);
    self->frontd = frontd;
    self->parts[self->part_count++] = &own_part;
    for (; *parts != NULL; parts++) {
        INVARIANT(self->part_count < WEB_PARTS_MAX);
        self->states[self->part_count] = (*parts)->open != NULL ? (*parts)->open(frontd) : NULL;
        self->parts[self->part_count++] = *parts;
    }
    self->requests = metrics_counter(metrics, "railgun_http_requests_total",
                                     "HTTP requests on the client port.");
    self->refused = metrics_counter(metrics, "railgun_http_refused_total",
                                    "HTTP requests that ended with a status from 400 to 499.");
    self->failed = metrics_counter(metrics, "railgun_http_failed_total",
                                   "HTTP requests that ended with a status of 500 or more.");
    metrics_source(metrics, put_metrics, self);
    http_parser_set_max_header_size(WEB_HEAD_BYTES_MAX);
    conn_set_use_http(frontd->conns, web_client_begin, self);
    return self;
}
