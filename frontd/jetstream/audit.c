/* audit: counts the answers of the API, and shows requests and answers to the operators who watch
 * them. Owns the counts. Must never let a stream store what it shows. */
#include "frontd/jetstream/private.h"

#include "common/base/json.h"
#include "common/base/minmax.h"
#include "common/gateways/jet_cluster.h"

#include "frontd/rgp/reply_rights.h"

enum { SHOWN_BYTES_MAX = 256 << 10 }; /* of a request or an answer */

struct account {
    struct jet_api_counts counts;
    uint8_t name[];
};

static bool is_watched(struct jet *self)
{
    uint64_t now_us = loop_now_us(self->frontd->loop);
    if (self->unwatched_us != now_us &&
        jet_is_watched(self->shared, self->session->namespace_, SCREEN_REQUESTS)) {
        return true;
    }
    self->unwatched_us = now_us;
    return false;
}

void jet_trace(struct jet *self, const struct nats_message *message)
{
    if (!is_watched(self)) {
        return;
    }
    struct nats_message shown = *message;
    if (shown.reply.size != 0 &&
        (screen_is_request(shown.reply) || topic_check(shown.reply) != NULL ||
         !reply_subject_is_allowed(self->session, shown.reply))) {
        shown.reply.size = 0;
    }
    jet_event_send(self->shared, self->session->namespace_, SCREEN_REQUESTS, &shown);
}

static void text_append(struct buf *out, const char *name, struct span text)
{
    if (text.size != 0) {
        buf_printf(out, ",\"%s\":", name);
        json_quoted(out, span_make(text.data, min_u64(text.size, SHOWN_BYTES_MAX)));
    }
}

void jet_audit_begin(struct jet_call *call, const struct nats_message *request)
{
    const struct session *session = call->jet->session;
    struct buf *out = &call->audit;
    call->is_counted = true;
    if (!jet_is_watched(call->jet->shared, session->namespace_, SCREEN_AUDIT)) {
        return;
    }
    const char *host = session->address_text + (session->address_text[0] == '[');
    jet_advisory_begin(out, session->frontd, "api_audit");
    buf_printf(out, ",\"server\":\"" NATS_SERVER_PREFIX "%" PRIu64 "\"", session->frontd->node);
    buf_printf(out, ",\"client\":{\"kind\":\"Client\",\"id\":%" PRIu64, session->publisher);
    text_append(out, "host",
                span_make(host, strcspn(host, host != session->address_text ? "]" : ":")));
    text_append(out, "acc", session->namespace_);
    text_append(out, "user", span_or_empty(session->who.user));
    text_append(out, "name", span_of(session->client));
    buf_append_byte(out, '}');
    text_append(out, "subject", request->subject);
    text_append(out, "request", request->payload);
}

void jet_audit_end(struct jet_call *call, struct span answer, bool is_error)
{
    struct jetstream *shared = call->jet->shared;
    struct span name = call->jet->session->namespace_;
    if (!call->is_counted) {
        return;
    }
    call->is_counted = false;
    struct account *account = hash_get(shared->api_counts, name);
    if (account == NULL) {
        account = mem_new(sizeof(*account) + name.size);
        span_copy(account->name, name);
        (void) hash_put(shared->api_counts, span_make(account->name, name.size), account);
    }
    account->counts.total++;
    account->counts.errors += is_error;
    if (call->audit.size != 0) {
        text_append(&call->audit, "response", answer);
        buf_append_byte(&call->audit, '}');
        jet_event_send(shared, name, SCREEN_AUDIT,
                       &(struct nats_message){.subject = span_of(ADVISORY_OF_API),
                                              .payload = buf_span(&call->audit)});
    }
}

struct jet_api_counts jetstream_api_counts(const struct jetstream *self, struct span namespace_)
{
    struct jet_api_counts sum = {0};
    if (namespace_.size != 0) {
        const struct account *account = hash_get(self->api_counts, namespace_);
        return account != NULL ? account->counts : sum;
    }
    HASH_EACH (const struct account, account, self->api_counts) {
        sum.total += account->counts.total;
        sum.errors += account->counts.errors;
    }
    return sum;
}
