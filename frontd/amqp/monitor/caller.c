/* caller: authenticates the sender of each request separately. Must never take a web page or a
 * proxy for a program on this machine. */
#include "frontd/amqp/monitor/private.h"

#include "common/base/err.h"
#include "common/base/json_writer.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/client.view.h"

#include "frontd/login/passwords.h"

struct span caller_vhost(const struct web_call *call)
{
    const char *vhost = web_param(call, "vhost");
    return span_of(vhost != NULL ? vhost : "/");
}

void caller_log_in(struct web_call *call)
{
    LOCAL_SECRET(login);
    LOCAL_SECRET(hello);
    const char *header = web_header(call, "Authorization");
    if (header != NULL && !web_read_login(header, &login)) {
        web_fail(call, ERR_AUTH_FAILED, "the header must be Authorization: Basic");
        return;
    }
    struct span password = buf_span(&login);
    struct span name = str_take(&password, ':');
    struct span token = password.size != 0 ? password : name; /* as in http://TOKEN@host */
    bool is_local = header == NULL || passwords_are_no_login(call->session, name, token);
    if (is_local && call->needs_token) {
        web_fail(call, ERR_AUTH_FAILED,
                 "a request from a web page, through a proxy, or for a host that is not in "
                 "tls.names needs a login other than guest");
        return;
    }
    if (!is_local && token.size == 0) {
        web_fail(call, ERR_AUTH_FAILED, "the login is empty");
        return;
    }
    bool has_token = !is_local && !passwords_offer(call->session, name, password);
    LOCAL_BUF(namespace_);
    if (!span_is(caller_vhost(call), "/")) {
        amqp_name_encode(&namespace_, caller_vhost(call));
    }
    VIEW_WRITE(&hello, hello, .namespace_ = buf_span(&namespace_));
    gateway_put_hello(&hello, span_of(""), has_token ? &token : NULL);
    web_log_in(call, buf_span(&hello));
}

void caller_refuse(struct web_call *call, unsigned status, const char *name, const char *word,
                   struct span reason)
{
    LOCAL_JSON(out);
    JSON_OBJECT (&out, NULL) {
        json_put_string(&out, name, word);
        json_put_text(&out, "reason", reason);
    }
    web_respond(call, status, WEB_JSON, json_written(&out));
}
