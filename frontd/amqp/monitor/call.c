/* call: one request of the management API: its login, its body, its steps and its response. Must
 * never take a web page or a proxy for a program on this machine, nor let a web page change
 * anything. */
#include "frontd/amqp/monitor/private.h"

#include <stdarg.h>
#include <stdio.h>

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_names.h"

#include "frontd/http/api/health.h"
#include "frontd/login/passwords.h"
#include "frontd/session/audit.h"

/* A body is parsed in one step, at about 50 MB a second. Each value then takes about 100 bytes. */
enum { BODY_BYTES_MAX = 4 << 20, BODY_VALUES_MAX = 100000 };
enum { LARGE_BODY_BYTES_MAX = 20 << 20, LARGE_BODY_VALUES_MAX = 1500000 };

/* --- responses --- */

void manage_respond_text(struct manage_call *call, unsigned status, struct span json)
{
    if (!call->is_over && web_has_begun(call->web)) {
        conn_abort(manage_session(call)->conn); /* half a list must not look complete */
    }
    call->is_over = true;
    web_respond(call->web, status, json.size != 0 ? WEB_JSON : NULL, json);
}

void manage_respond(struct manage_call *call, unsigned status, json_t *value)
{
    LOCAL_BUF(text);
    if (value != NULL) {
        value_write(&text, value);
    }
    manage_respond_text(call, status, buf_span(&text));
}

void manage_refuse(struct manage_call *call, unsigned status, const char *format, ...)
{
    char reason[4096];
    va_list arguments;
    va_start(arguments, format);
    (void) vsnprintf(reason, sizeof(reason), format, arguments); /* it may be cut */
    va_end(arguments);
    const char *error = status == 400   ? "bad_request"
                        : status == 401 ? "not_authorised"
                        : status == 403 ? "forbidden"
                        : status == 404 ? "Object Not Found"
                        : status == 501 ? "not_supported"
                                        : "unavailable";
    manage_respond(call, status,
                   json_pack("{ss so}", "error", error, "reason", value_of_text(span_of(reason))));
}

void manage_refuse_missing(struct manage_call *call)
{
    manage_refuse(call, 404, "Not Found");
}

void manage_fail(struct manage_call *call, int error, struct span detail)
{
    LOCAL_BUF(text);
    const struct err_info *info = err_find(error);
    bool may_pass = error == ERR_TIMEOUT || error == ERR_STORAGE_FULL ||
                    error == ERR_VERSION_CONFLICT ||
                    (info != NULL && info->class_ == ERR_CLASS_RETRY);
    gateway_error_text(&text, error, detail);
    manage_refuse(call,
                  error == ERR_DENIED      ? 401
                  : error == ERR_NOT_FOUND ? 404
                  : may_pass               ? 503
                                           : 400,
                  "%s", buf_text(&text));
}

bool manage_require(struct manage_call *call, enum access_verb verb)
{
    if (manage_has(call, verb)) {
        return true;
    }
    const char *reason = STR_FORMAT(200, "%s %s: this needs the role %s", call->route->method,
                                    call->route->path, role_with(verb));
    audit_denial(manage_session(call), NULL, reason);
    manage_refuse(call, 401, "%s", reason);
    return false;
}

bool manage_check_fields(struct manage_call *call, const json_t *item, const char *needed,
                         const char *optional)
{
    LOCAL_BUF(problem);
    if (!item_check(item, needed, optional, &problem)) {
        manage_refuse(call, 400, "%s", buf_text(&problem));
    }
    return problem.size == 0;
}

/* --- steps --- */

static void schedule(struct manage_call *call)
{
    if (call->next != NULL && list_is_empty(&call->frames.frames)) {
        loop_timer_start(call->web->frontd->loop, &call->timer, call->pause_ms);
        call->pause_ms = 0;
    }
}

void manage_then(struct manage_call *call, manage_step_fn *next)
{
    call->next = next;
    schedule(call);
}

void manage_when_fresh(struct manage_call *call, manage_step_fn *next)
{
    call->needs_catalog = true;
    call->wait = (struct barrier_wait){0};
    manage_then(call, next);
}

static void on_barrier(struct barrier_waiter *waiter)
{
    schedule(LIST_ENTRY(&waiter->link, struct manage_call, waiter.link));
}

/* Returns false while the step has to wait, or if the call has failed. */
static bool has_catalog(struct manage_call *call)
{
    struct barrier *barrier = call->web->frontd->barrier;
    const char *problem = api_health_problem(call->web->frontd);
    enum barrier_state state =
        problem == NULL ? barrier_check(barrier, &call->wait, BARRIER_BRIEF_MS, &call->waiter)
                        : BARRIER_FAILED;
    if (state == BARRIER_FAILED) {
        manage_refuse(call, 503, "%s", problem != NULL ? problem : barrier_problem(barrier));
    }
    return state == BARRIER_PASSED;
}

static void step(struct wheel_timer *timer, void *ud)
{
    struct manage_call *call = ud;
    manage_step_fn *next = call->next;
    (void) timer;
    if (call->is_over || (call->needs_catalog && !has_catalog(call))) {
        return;
    }
    list_remove(&call->waiter.link);
    call->needs_catalog = false;
    call->next = NULL;
    next(call);
}

void manage_ask(struct manage_call *call, uint32_t type, struct span body)
{
    (void) gateway_ask(&call->frames, 0, 0, type, body); /* it needs no note */
}

static void on_frame(struct gateway_call *frames, void *note, const struct gateway_answer *answer)
{
    struct manage_call *call = (struct manage_call *) frames;
    (void) note;
    if (call->is_over) {
        return;
    }
    bool is_taken = call->on_answer != NULL && call->on_answer(call, answer);
    if (!is_taken && answer->error != 0) {
        manage_fail(call, answer->error, answer->detail);
    }
    schedule(call);
}

/* --- the beginning --- */

static void run_route(struct manage_call *call)
{
    if ((call->route->flags & MANAGE_ANY_VHOST) == 0 && !vhost_exists(call)) {
        manage_refuse_missing(call);
    } else {
        call->route->run(call);
    }
}

static void start_route(struct manage_call *call)
{
    call->frames.patience = patience_of_input(manage_session(call), 0);
    ((call->route->flags & MANAGE_PROBE) != 0 ? manage_then : manage_when_fresh)(call, run_route);
}

static size_t count_values(struct span json)
{
    size_t count = 0;
    bool is_in_text = false;
    for (size_t i = 0; i < json.size; i++) {
        uint8_t byte = json.data[i];
        count += !is_in_text && (byte == ',' || byte == '[' || byte == '{');
        is_in_text ^= byte == '"';
        i += byte == '\\';
    }
    return count;
}

/* Callers send any Content-Type, and RabbitMQ does not mind. */
static void on_body(struct web_call *web, struct span body)
{
    struct manage_call *call = web->ud;
    json_error_t fault = {0};
    body = text_trim(text_skip_bom(body));
    bool is_large = (call->route->flags & MANAGE_LARGE_BODY) != 0;
    size_t values_max = is_large ? (size_t) LARGE_BODY_VALUES_MAX : (size_t) BODY_VALUES_MAX;
    if (count_values(body) > values_max) {
        manage_refuse(call, 400, "the body has more than %zu values", values_max);
        return;
    }
    call->body = body.size == 0 || span_is(body, "null")
                     ? json_object()
                     : json_loadb((const char *) body.data, body.size, JSON_ALLOW_NUL, &fault);
    if (json_is_object(call->body)) {
        start_route(call);
    } else { /* the library's words may quote a password */
        manage_refuse(call, 400, "the body is no JSON object: see byte %d", fault.position);
    }
}

static void on_hello(struct web_call *web, const struct gateway_answer *answer)
{
    struct manage_call *call = web->ud;
    if (answer->type != BODY(HELLO_OK) || !manage_require(call, call->route->needs)) {
        return;
    }
    const Railgun__User *user =
        users_find(catalog_users(manage_catalog(call)), span_or_empty(web->session->who.user));
    buf_append_text(&call->home, user != NULL ? user->namespace_ : NAME_NAMESPACE);
    if (strcmp(call->route->method, "GET") == 0) {
        start_route(call);
    } else {
        bool is_large = (call->route->flags & MANAGE_LARGE_BODY) != 0;
        web_collect_body(web, is_large ? LARGE_BODY_BYTES_MAX : BODY_BYTES_MAX,
                         "the limit of this route");
        web_pause_body(web, false);
    }
}

/* Log in as an AMQP client would. The call fails, or on_hello follows. A client that sends its
 * password only after a 401 must get that status, or it would act as a local program. */
static void log_in(struct manage_call *call)
{
    struct web_call *web = call->web;
    LOCAL_SECRET(login);
    LOCAL_SECRET(hello);
    LOCAL_BUF(namespace_);
    const char *header = web_header(web, "Authorization");
    if (header != NULL ? !web_read_login(header, &login)
                       : (call->route->flags & MANAGE_PROBE) == 0) {
        web_fail(web, ERR_AUTH_FAILED, "this needs the header Authorization: Basic");
        return;
    }
    struct span password = buf_span(&login);
    struct span name = str_take(&password, ':');
    struct span token = password.size != 0 ? password : name; /* as in http://TOKEN@host */
    bool is_local = header == NULL || passwords_are_no_login(web->session, name, token);
    if (is_local && web->needs_token) {
        web_fail(web, ERR_AUTH_FAILED,
                 "a request from a web page, through a proxy, or for a host that is not in "
                 "tls.names needs a login other than guest");
        return;
    }
    if (!is_local && token.size == 0) {
        web_fail(web, ERR_AUTH_FAILED, "the login is empty");
        return;
    }
    bool has_token = !is_local && !passwords_offer(web->session, name, password);
    buf_set(&call->login, has_token ? span_of("") : name);
    if (!span_is(buf_span(&call->vhost), "/")) {
        amqp_name_encode(&namespace_, buf_span(&call->vhost));
    }
    VIEW_WRITE(&hello, hello, .namespace_ = buf_span(&namespace_));
    gateway_put_hello(&hello, span_of(""), has_token ? &token : NULL);
    web_log_in(web, buf_span(&hello));
}

/* Returns false if the request was refused. A browser adds a password that it remembers to the
 * requests of any site. This port serves no page, so no page has a reason to change anything. */
static bool check_head(struct manage_call *call)
{
    struct web_call *web = call->web;
    if (strcmp(call->route->method, "GET") != 0 &&
        (web_header(web, "Origin") != NULL || web_header(web, "Sec-Fetch-Site") != NULL)) {
        manage_refuse(call, 403, "a web page may change nothing here");
        return false;
    }
    static const char *const names[] = {"VHOST", "NAME", "SOURCE", "QUEUE", "EXCHANGE", "USER"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        struct span name = manage_param(call, names[i]);
        bool is_in_path = strstr(call->route->path, names[i]) != NULL;
        if (name.data != NULL && (!is_in_path || name.size > AMQP_SHORT_MAX)) {
            manage_refuse(call, 400, "%s must be in the path, and have at most 255 bytes",
                          names[i]);
            return false;
        }
    }
    return true;
}

static void on_room(struct web_call *web)
{
    schedule(web->ud);
}

static void on_end(struct web_call *web)
{
    struct manage_call *call = web->ud;
    wheel_cancel(loop_wheel(web->frontd->loop), &call->timer);
    list_remove(&call->waiter.link);
    gateway_call_end(&call->frames);
    listing_destroy(call);
    inner_destroy(call);
    change_destroy(call);
    json_decref(call->body);
    buf_release(&call->messages.json);
    buf_release(&call->login);
    buf_release(&call->home);
    buf_release(&call->vhost);
}

void manage_begin(struct web_call *web, const struct manage_route *route)
{
    static const struct web_events events = {
        .on_answer = on_hello, .on_body = on_body, .on_room = on_room, .on_end = on_end};
    struct manage_call *call = web_use_state(web, &events, sizeof(*call));
    const char *vhost = web_param(web, "VHOST");
    *call = (struct manage_call){
        .web = web, .monitor = web->part, .route = route, .waiter.wake = on_barrier};
    gateway_call_begin(&call->frames, web_gateway_of(web), on_frame);
    wheel_timer_init(&call->timer, step, call);
    list_init(&call->waiter.link);
    web->ends_with_client = (route->flags & MANAGE_TAKES) != 0;
    buf_append_text(&call->vhost, vhost != NULL ? vhost : "/");
    web_pause_body(web, strcmp(route->method, "GET") != 0); /* until the login */
    if ((route->flags & MANAGE_PUBLIC) != 0) {
        route->run(call);
    } else if (check_head(call)) {
        log_in(call);
    }
}
