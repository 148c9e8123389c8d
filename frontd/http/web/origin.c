/* origin: keeps out the pages of other web sites. The programs of some accounts on this machine need
 * no token, and a browser is such a program: any site can make it send requests. So a request is
 * refused if it shows that a foreign page has sent it, or if it needs no token and names a host
 * that a stranger could have pointed at this machine (DNS rebinding). */
#include "frontd/http/web/private.h"

#include <arpa/inet.h>
#include <strings.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/str.h"
#include "common/run/advertise.h"

static bool is_same(struct span a, struct span b)
{
    return a.size == b.size &&
           (a.size == 0 || strncasecmp((const char *) a.data, (const char *) b.data, a.size) == 0);
}

/* Cut the next item off http.origins. */
static bool next_origin(const char **rest, struct span *ret_origin)
{
    *rest += strspn(*rest, ", ");
    *ret_origin = span_make(*rest, strcspn(*rest, ", "));
    *rest += ret_origin->size;
    return ret_origin->size != 0;
}

/* The beginning of a URL, up to its path. */
static struct span origin_of(const char *url)
{
    const char *host = strstr(url, "://");
    return host == NULL ? span_of(url)
                        : span_make(url, (size_t) (host - url) + 3 + strcspn(host + 3, "/"));
}

/* HOST:PORT of an origin; empty if it has none, like "null". */
static struct span authority_of(struct span origin)
{
    (void) str_take(&origin, ':');
    return span_begins_with(origin, span_of("//")) ? span_after(origin, 2) : span_of("");
}

int web_check(const struct settings *settings, struct buf *problem)
{
    struct span origin;
    for (const char *rest = settings->http_origins; next_origin(&rest, &origin);) {
        struct span authority = authority_of(origin);
        if (!span_is(origin, "*") &&
            (authority.size == 0 || memchr(authority.data, '/', authority.size) != NULL ||
             memchr(authority.data, '*', authority.size) != NULL)) {
            buf_printf(problem,
                       "http.origins: %.*s must be like https://shop.example or "
                       "http://localhost:3000, without a path; or *",
                       (int) origin.size, origin.data);
            return ERR_BAD_CONFIG;
        }
    }
    return 0;
}

static bool is_listed(const struct web_client *self, struct span origin, bool has_token)
{
    struct span item;
    for (const char *rest = self->call.frontd->settings->http_origins; next_origin(&rest, &item);) {
        if (span_is(item, "*") ? has_token : is_same(item, origin)) {
            return true;
        }
    }
    return false;
}

static bool is_advertised(const char *setting, struct span name)
{
    struct advertised advertised;
    return advertise_parse(setting, &advertised) == NULL && is_same(span_of(advertised.host), name);
}

static bool is_in_tls_names(const struct settings *settings, struct span name)
{
    for (struct span rest = span_of(settings->tls_names); rest.size != 0;) {
        if (is_same(str_trim(str_take(&rest, ',')), name)) {
            return true;
        }
    }
    return false;
}

static bool is_gateway_name(const struct settings *settings, struct span name)
{
    return is_advertised(settings->nats.advertise, name) ||
           is_advertised(settings->amqp.advertise, name) ||
           is_advertised(settings->nats_websocket.advertise, name);
}

/* Is it impossible that a stranger's name server decides where this host is? */
static bool host_is_safe(const struct web_client *self, const char *host)
{
    const struct settings *settings = self->call.frontd->settings;
    struct span name = span_make(host, strcspn(host, ":"));
    char text[ADVERTISE_HOST_SIZE];
    struct in_addr address;
    struct span item;
    if (host[0] == '[' || memchr(name.data, '.', name.size) == NULL) {
        return true;
    }
    if (str_copy(text, sizeof(text), name) != 0) {
        return false;
    }
    if (inet_pton(AF_INET, text, &address) == 1 || str_ends_with(text, ".localhost")) {
        return true;
    }
    for (const char *rest = settings->http_origins; next_origin(&rest, &item);) {
        struct span authority = authority_of(item);
        if (is_same(str_take(&authority, ':'), name)) {
            return true;
        }
    }
    return is_advertised(settings->listen_advertise, name) || is_in_tls_names(settings, name) ||
           (self->foreign != NULL && is_gateway_name(settings, name));
}

/* Why a request without a token cannot count as a local one; NULL: it can. */
static const char *host_problem(const struct web_client *self, const char *host)
{
    const struct web_call *call = &self->call;
    bool is_insecure = call->frontd->settings->insecure_listen;
    static const char *const marks[] = {HTTP_PROXY_HEADERS};
    if (call->session->is_owner || call->session->is_proxy ||
        (!is_insecure && !limits_address_is_loopback(&call->session->address))) {
        return NULL; /* its address gives it nothing */
    }
    for (size_t i = 0; !is_insecure && i < sizeof(marks) / sizeof(marks[0]); i++) {
        if (web_header(call, marks[i]) != NULL) {
            return "a request that comes through a proxy needs a token";
        }
    }
    /* Whoever may make a push chooses its URL. */
    if (!is_insecure && web_header(call, "webhook-signature") != NULL) {
        return "a push is no local program";
    }
    return host_is_safe(self, host) ? NULL
                                    : "without a token, Host must be an address, localhost, or a "
                                      "name in listen.advertise, tls.names or http.origins";
}

void web_allow_origin(struct web_client *self)
{
    const char *origin = web_header(&self->call, "Origin");
    if (origin != NULL && is_listed(self, span_of(origin), true)) {
        web_add_header(&self->call, "Access-Control-Allow-Origin", span_of(origin));
        web_add_header(&self->call, "Access-Control-Expose-Headers", span_of("*"));
        web_add_header(&self->call, "Vary", span_of("Origin"));
    }
}

/* The dashboard shows this text. */
static void refuse_page(struct web_call *call, struct span origin, const char *host)
{
    char texts[2][ADVERTISE_HOST_SIZE];
    LOCAL_BUF(detail);
    buf_printf(&detail,
               "pages of %s " PHRASE_FOREIGN_ORIGIN " %s: add their origin to http.origins, "
               "or let the proxy pass on the header Host with its port",
               str_escape(origin, texts[0], sizeof(texts[0])),
               str_escape(span_of(host), texts[1], sizeof(texts[1])));
    web_fail(call, ERR_DENIED, buf_text(&detail));
}

/* The URL of the page that has sent the request, or NULL. Images, scripts and links have no
 * Origin. */
static const char *page_of(const struct web_call *call)
{
    const char *origin = web_header(call, "Origin");
    return origin != NULL ? origin : web_header(call, "Referer");
}

static bool page_is_allowed(const struct web_client *self, const char *host, bool has_token)
{
    const char *site = web_header(&self->call, "Sec-Fetch-Site");
    const char *page = page_of(&self->call);
    bool is_own = site == NULL || strcmp(site, "none") == 0 || strcmp(site, "same-origin") == 0;
    if (page == NULL) {
        return is_own;
    }
    struct span origin = origin_of(page);
    return (is_own && host[0] != 0 && is_same(authority_of(origin), span_of(host))) ||
           is_listed(self, origin, has_token);
}

bool web_needs_token(const struct web_client *self)
{
    const char *host = or_empty(web_header(&self->call, "Host"));
    return !page_is_allowed(self, host, false) || host_problem(self, host) != NULL;
}

bool web_check_origin(struct web_client *self, bool has_token)
{
    struct web_call *call = &self->call;
    const char *host = or_empty(web_header(call, "Host"));
    if (!page_is_allowed(self, host, has_token)) {
        const char *page = page_of(call);
        refuse_page(call, page != NULL ? origin_of(page) : span_of("this site"), host);
        return false;
    }
    const char *problem = has_token ? NULL : host_problem(self, host);
    if (problem != NULL) {
        web_fail(call, ERR_DENIED, problem);
    }
    return problem == NULL;
}
