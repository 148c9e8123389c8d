/* page: see the header. The files are the same for everybody, and need no login. */
#include "frontd/http/dashboard/page.h"

#include "common/base/err.h"
#include "common/base/json.h"

#include "frontd/conn/listener.h"

#define TYPE_html "text/html; charset=utf-8"
#define TYPE_css  "text/css; charset=utf-8"
#define TYPE_js   "text/javascript; charset=utf-8"
#define TYPE_svg  "image/svg+xml"

/* clang-format off */
#define FILES(FILE)                                                                                \
    FILE(index, html) FILE(style, css) FILE(icon, svg) FILE(address, js) FILE(api, js)             \
    FILE(chart, js) FILE(clients, js) FILE(cluster, js) FILE(dom, js) FILE(format, js)             \
    FILE(groups, js) FILE(inputs, js) FILE(main, js) FILE(message, js) FILE(nodes, js)             \
    FILE(overview, js) FILE(poll, js) FILE(rates, js) FILE(records, js) FILE(streams, js)          \
    FILE(table, js) FILE(topics, js) FILE(dialog, js) FILE(dead, js) FILE(removal, js)             \
    FILE(search, js) FILE(settings, js) FILE(partitions, js) FILE(keys, js) FILE(scope, js)        \
    FILE(lists, js) FILE(controls, js) FILE(mirrors, js) FILE(timers, js) FILE(queues, js)         \
    FILE(deleted, js) FILE(drain, js) FILE(exchanges, js) FILE(stalls, js) FILE(kafka_group, js)   \
    FILE(trace, js) FILE(login, js)
/* clang-format on */

#define INCLUDE(name, end) WEB_FILE(page_##name, "frontd/http/dashboard/page/" #name "." #end);
#define ENTRY(name, end)   {#name "." #end, TYPE_##end, page_##name},

FILES(INCLUDE)
WEB_FILE(page_forward_js, "frontd/http/dashboard/page/forward.js");

static const struct {
    const char *name;
    const char *type;
    const char *content;
} files[] = {FILES(ENTRY)};

enum { STATUS_OK = 200 };

/* The page may call only its node, and the origin of the issuer with which people log in. With
 * Trusted Types, the browser refuses to turn any text into markup or script. */
static void add_policy(struct web_call *call)
{
    const struct oidc_settings *oidc = &call->frontd->settings->oidc;
    LOCAL_BUF(policy);
    buf_append_text(&policy, "default-src 'none'; script-src 'self'; style-src 'self'; "
                             "connect-src 'self'");
    if (oidc->client_id[0] != '\0') { /* then discovery_check has seen that the issuer is a URL */
        const char *host = oidc->issuer + strcspn(oidc->issuer, "/");
        host += strspn(host, "/");
        buf_printf(&policy, " %.*s", (int) (host + strcspn(host, "/") - oidc->issuer),
                   oidc->issuer);
    }
    buf_append_text(&policy, "; img-src 'self'; base-uri 'none'; form-action 'none'; "
                             "frame-ancestors 'none'; require-trusted-types-for 'script'; "
                             "trusted-types 'none'");
    web_add_header(call, "Content-Security-Policy", buf_span(&policy));
}

/* Tell the page how people log in with the issuer. Each browser that does so learns all of it. */
static void get_issuer(struct web_call *call)
{
    const struct oidc_settings *oidc = &call->frontd->settings->oidc;
    const char *const members[][2] = {
        {"issuer", oidc->issuer}, {"client_id", oidc->client_id},   {"audience", oidc->audience},
        {"scope", oidc->scope},   {"parameters", oidc->parameters},
    };
    size_t count = oidc->client_id[0] != '\0' ? sizeof(members) / sizeof(members[0]) : 0;
    LOCAL_BUF(json);
    buf_append_byte(&json, '{');
    for (size_t i = 0; i < count; i++) {
        buf_printf(&json, "%s\"%s\": ", i != 0 ? ", " : "", members[i][0]);
        json_quoted(&json, span_of(members[i][1]));
    }
    buf_append_text(&json, "}\n");
    web_respond(call, STATUS_OK, WEB_JSON, buf_span(&json));
}

static void get_file(struct web_call *call)
{
    const char *name = web_param(call, "file");
    if (name != NULL && strcmp(name, "issuer.json") == 0) {
        get_issuer(call);
        return;
    }
    for (size_t i = 0; i < sizeof(files) / sizeof(files[0]); i++) {
        if (strcmp(files[i].name, name != NULL ? name : "index.html") == 0) {
            add_policy(call);
            web_add_header(call, "Referrer-Policy", span_of("same-origin"));
            web_respond(call, STATUS_OK, files[i].type, span_of(files[i].content));
            return;
        }
    }
    web_fail(call, ERR_NOT_FOUND, "the dashboard has no such file");
}

static const struct web_route routes[] = {
    /* The parameters are for the page: the response of an issuer that cannot use the fragment. */
    {"GET", "/", get_file, "code state iss scope session_state error error_description error_uri",
     WEB_PUBLIC},
    {"GET", "/dashboard/{file}", get_file, NULL, WEB_PUBLIC},
    {0},
};

const struct web_part page_part = {.routes = routes};

/* --- the monitoring port --- */

static void forward_html(void *ud, struct http_request *request)
{
    (void) ud;
    http_answer(request, STATUS_OK, TYPE_html,
                span_of("<!doctype html>\n<html lang=\"en\"><title>Railgun</title>\n"
                        "<script type=\"module\" src=\"/page.js\"></script>\n"
                        "<p>The dashboard is on the client port, by default 7470.</html>\n"));
}

static void forward_js(void *ud, struct http_request *request)
{
    const struct frontd *frontd = ud;
    LOCAL_BUF(out);
    buf_printf(&out, "%sforward(", page_forward_js);
    json_quoted(&out, span_of(frontd->settings->listen_address));
    buf_printf(&out, ", %u, %s);\n", listener_port(frontd->listener),
               frontd->settings->insecure_listen ? "true" : "false");
    http_answer(request, STATUS_OK, TYPE_js, buf_span(&out));
}

void page_forward(struct http *http, struct frontd *frontd)
{
    http_handle_public(http, "/", forward_html, NULL);
    http_handle_public(http, "/page.js", forward_js, frontd);
}
