/* admit: decides whether a request may start. It counts the request for its client, finds the
 * credential, and logs the session in. Requests with the same credential share a session, which
 * auth ends when the credential is no longer valid. Must never believe X-Forwarded-For unless it
 * comes from a trusted proxy. */
#include "frontd/http/web/private.h"

#include <openssl/crypto.h>
#include <strings.h>

#include "common/base/base64.h"
#include "common/base/err.h"
#include "common/base/json_reader.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/rgp/frames.h"
#include "frontd/session/quotas.h"

/* --- limits --- */

/* Read an item of X-Forwarded-For. Some proxies add the port. */
static bool read_address(struct span item, char text[ADDRESS_TEXT_SIZE], struct limits_address *ret)
{
    union address address;
    socklen_t size = 0;
    struct span rest = item;
    struct span host = str_take(&rest, ':'); /* of IPv4; IPv6 has no dot before its first colon */
    if (span_begins_with(item, span_of("["))) {
        (void) str_take(&item, '[');
        item = str_take(&item, ']');
    } else if (host.size != 0 && memchr(host.data, '.', host.size) != NULL) {
        item = host;
    }
    if (str_copy(text, ADDRESS_TEXT_SIZE, item) != 0 ||
        address_parse(text, 0, &address, &size) != 0) {
        return false;
    }
    *ret = limits_address_of(&address.any);
    return true;
}

/* Each proxy appends the address that it sees. So the client is the last one that is no trusted
 * proxy, and may have invented those before it. Without one, the request is the proxy's own. */
struct limits_use web_find_client(struct web_client *self)
{
    struct session *session = self->call.session;
    const struct limits_use own = {.client = session->address};
    struct limits_use use = own;
    char text[ADDRESS_TEXT_SIZE];
    const char *name = NULL;
    const char *value = NULL;
    for (size_t at = 0; session->is_proxy && web_next_header(&self->call, &at, &name, &value);) {
        struct span rest = span_of(strcasecmp(name, "X-Forwarded-For") == 0 ? value : "");
        while (rest.size != 0) {
            struct limits_address address;
            if (!read_address(text_trim(str_take(&rest, ',')), text, &address)) {
                use = own;
            } else if (!use.is_forwarded || !limits_is_proxy(session->frontd->limits, &address)) {
                use = (struct limits_use){.client = address, .is_forwarded = true};
                memcpy(session->address_text, text, strlen(text) + 1);
            }
        }
    }
    if (!use.is_forwarded) {
        memcpy(session->address_text, self->peer_text, sizeof(self->peer_text));
    }
    return use;
}

static void refuse(struct web_client *self, int error, const char *detail)
{
    self->is_last = true;
    web_refuse(self,
               error == ERR_QUOTA ? HTTP_STATUS_TOO_MANY_REQUESTS : HTTP_STATUS_SERVICE_UNAVAILABLE,
               error, detail);
}

/* Returns false if the request was refused. */
static bool count(struct web_client *self)
{
    struct web_call *call = &self->call;
    struct session *session = call->session;
    unsigned flags = self->now.route->flags;
    struct limits_use use = web_find_client(self);
    int error = session->address.refusal;
    if ((flags & WEB_PUBLIC) != 0 && (error != ERR_OVERLOADED || self->foreign != NULL)) {
        return true; /* a health check is about the node, not about its sender */
    }
    use.is_viewer = (flags & WEB_VIEWER) != 0 || web_param(call, "wait") != NULL ||
                    (self->parser.method == HTTP_GET && web_header_has(call, "Accept", WEB_EVENTS));
    error = error != 0 ? error : limits_begin_use(call->frontd->limits, use, &session->use);
    if (error == ERR_QUOTA) {
        refuse(self, error,
               "too many connections from this address: see limits.connections_per_address and "
               "listen.trusted_proxies");
    } else if (error != 0) {
        refuse(self, error, "too many connections or viewers: see limits.connections");
    }
    return error == 0;
}

void web_logged_in(struct web_client *self)
{
    const struct session *session = self->call.session;
    self->now.is_admitted = !session->use.is_viewer || quotas_allow_viewer(session);
    if (!self->now.is_admitted) {
        refuse(self, ERR_QUOTA, "viewers may not use the last quarter of the namespace's quota");
    }
}

/* --- logging in --- */

void web_log_out(struct web_client *self)
{
    if (self->login.size != 0) {
        buf_erase(&self->login);
        self->call.session = self->gateway.session = session_replace(self->call.session);
    }
}

static void log_in(struct web_client *self)
{
    struct buf *hello = &self->web->scratch;
    const char *namespace_ = web_param(&self->call, "namespace");
    buf_reset(hello);
    pb_append_bytes(hello, HELLO__NAMESPACE, span_of(namespace_ != NULL ? namespace_ : ""));
    gateway_put_hello(hello, span_of(""), self->token.size != 0 ? &self->call.token : NULL);
    if (hello->size == self->login.size && conn_state(self->gateway.conn) == CONN_READY &&
        CRYPTO_memcmp(hello->data, self->login.data, hello->size) == 0) {
        web_logged_in(self);
        return;
    }
    struct buf login = {0};
    buf_append(&login, buf_span(hello));
    web_log_out(self);
    self->login = login;
    web_ask(&self->call, 0, BODY(HELLO), buf_span(&login));
    self->hello_corr = self->gateway.corr;
}

void web_log_in(struct web_call *call, struct span hello)
{
    struct web_client *self = client_of(call);
    buf_append(&self->login, hello);
    buf_append_byte(&self->login, 0); /* no later request may share this session */
    web_ask(call, 0, BODY(HELLO), hello);
    self->hello_corr = self->gateway.corr;
}

void web_use_credential(struct web_client *self)
{
    bool is_late = (self->now.route->flags & WEB_LATE_TOKEN) != 0;
    if (conn_state(self->gateway.conn) == CONN_DRAINING) {
        web_fail(&self->call, ERR_GOING_AWAY, NULL);
    } else if (web_check_origin(self, is_late || self->token.size != 0)) {
        self->call.needs_token = is_late && web_needs_token(self);
        self->call.token = buf_span(&self->token);
        if ((self->now.route->flags & WEB_NO_LOGIN) != 0) {
            web_log_out(self);
            self->now.is_admitted = true;
        } else {
            log_in(self);
        }
    }
}

void web_redeemed(struct web_call *call, struct span token, struct span namespace_)
{
    struct web_client *self = client_of(call);
    buf_append(&self->token, token);
    buf_append(&self->params, span_make("namespace", sizeof("namespace")));
    buf_append(&self->params, namespace_); /* one in the URL comes first */
    buf_append_byte(&self->params, 0);
    self->now.is_redeemed = true;
    web_pause_body(call, false);
}

static void redeem(struct web_client *self, const char *ticket)
{
    const struct web *web = self->web;
    web_pause_body(&self->call, true);
    for (size_t i = 0; i < web->part_count; i++) {
        if (web->parts[i]->redeem != NULL) {
            web->parts[i]->redeem(web->states[i], &self->call, span_of(ticket));
        }
    }
}

bool web_read_login(const char *header, struct buf *out)
{
    static const char scheme[] = "Basic ";
    return strncasecmp(header, scheme, strlen(scheme)) == 0 &&
           base64_decode_as(BASE64_STANDARD, span_of(header + strlen(scheme)), out);
}

bool web_read_password(const char *header, struct buf *out)
{
    LOCAL_SECRET(login);
    if (!web_read_login(header, &login)) {
        return false;
    }
    struct span password = buf_span(&login);
    struct span user = str_take(&password, ':');
    buf_append(out, password.size != 0 ? password : user); /* as in http://TOKEN@host */
    return true;
}

void web_admit(struct web_client *self)
{
    static const char scheme[] = "Bearer ";
    struct web_call *call = &self->call;
    const char *header = web_header(call, "Authorization");
    const char *ticket = web_param(call, "ticket");
    const char *problem = web_condition_problem(self);
    const char *unused = web_unused_header(self);
    if (!count(self)) {
        return;
    }
    if (problem != NULL) {
        web_refuse(self, HTTP_STATUS_PRECONDITION_FAILED, ERR_UNSUPPORTED, problem);
    } else if (unused != NULL) {
        web_refuse(self, HTTP_STATUS_BAD_REQUEST, ERR_BAD_REQUEST,
                   STR_FORMAT(200,
                              "%.64s: this route does not take the header, or takes it only once",
                              unused));
    } else if ((self->now.route->flags & WEB_PUBLIC) != 0) {
        self->now.is_admitted = true;
    } else if ((self->now.route->flags & WEB_LATE_TOKEN) != 0 ||
               (self->foreign != NULL && web_read_password(or_empty(header), &self->token))) {
        web_use_credential(self);
    } else if (ticket != NULL && self->foreign == NULL) {
        redeem(self, ticket);
    } else if (header != NULL && strncasecmp(header, scheme, strlen(scheme)) != 0) {
        web_fail(call, ERR_AUTH_FAILED, "the header must be Authorization: Bearer TOKEN");
    } else {
        buf_append(&self->token, text_trim(span_of(header != NULL ? header + strlen(scheme) : "")));
        web_use_credential(self);
    }
}
