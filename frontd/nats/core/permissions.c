/* permissions: checks PUB and SUB against `subject:` rules. Owns nothing. Must refuse in the very
 * words of nats-server: clients find the request or the subscription by them. */
#include "frontd/nats/core/private.h"

#include "frontd/session/audit.h"
#include "frontd/session/subject_rights.h"

static void append_quoted(struct buf *out, const char *before, struct span text)
{
    buf_printf(out, "%s\"", before);
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte < ' ') {
            buf_printf(out, "\\x%02x", byte);
        } else {
            buf_append_text(out, byte == '"' || byte == '\\' ? "\\" : "");
            buf_append_byte(out, byte);
        }
    }
    buf_append_byte(out, '"');
}

void nats_deny(struct nats_client *self, const struct rules_wish *wish, struct span sid)
{
    LOCAL_BUF(line);
    ++*self->nats->refused;
    self->is_denied = true;
    buf_append_text(&line, "-ERR 'Permissions Violation for ");
    append_quoted(&line, wish->verb == ACCESS_PUB ? "Publish to " : "Subscription to ", wish->name);
    if (wish->group.size != 0) {
        append_quoted(&line, " using queue ", wish->group);
    }
    if (sid.size != 0) {
        append_quoted(&line, " (sid ", sid);
        buf_append_byte(&line, ')');
    }
    nats_write(self, buf_span(&line), span_of("'\r\n"), NULL);
}

bool nats_permits_publish(struct nats_client *self, struct span subject)
{
    const struct rules_wish wish = {ACCESS_PUB, RULES_SUBJECT, subject, {0}};
    const char *problem = subject_rights_problem(self->gateway.session, subject);
    if (problem != NULL) {
        audit_denial(self->gateway.session, &wish, problem);
        nats_deny(self, &wish, (struct span){0});
    }
    return problem == NULL;
}

enum rules_reach nats_reach(const struct nats_client *self, const struct rules_wish *wish)
{
    const struct session *session = self->gateway.session;
    const char *reason = NULL;
    if (!subject_rights_apply(session)) {
        return RULES_ALL;
    }
    enum rules_reach reach = rules_reach(session->who.rules, session->who.verbs, wish, &reason);
    if (reach == RULES_NONE) {
        audit_denial(session, wish, reason != NULL ? reason : "no rule allows it");
    }
    return reach;
}
