/* audit: counts the answers of the API, and shows requests and answers to the operators who watch
 * them. Owns the counts. Must never let a stream store what it shows. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/minmax.h"
#include "common/gateways/jet_cluster.h"

#include "frontd/rgp/reply_rights.h"

enum { SHOWN_BYTES_MAX = 256 << 10 }; /* of a request or an answer */

struct account {
    struct jet_api_counts counts;
    uint8_t name[];
};

struct advisory {
    struct json_writer members; /* all but the answer; empty: nobody wants it */
};

static void advisory_release(void *state)
{
    struct advisory *self = state;
    json_writer_release(&self->members);
}

static const struct jet_job job = {sizeof(struct advisory), advisory_release};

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

static void text_put(struct json_writer *out, const char *name, struct span text)
{
    if (text.size != 0) {
        json_put_text(out, name, span_make(text.data, min_u64(text.size, SHOWN_BYTES_MAX)));
    }
}

void jet_audit_begin(struct jet_call *call, const struct nats_message *request)
{
    const struct session *session = call->jet->session;
    struct advisory *self = jet_state(call, &job);
    struct json_writer *out = &self->members;
    call->is_counted = true;
    if (!jet_is_watched(call->jet->shared, session->namespace_, SCREEN_AUDIT)) {
        return;
    }
    const char *host = session->address_text + (session->address_text[0] == '[');
    jet_advisory_put(out, session->frontd, "api_audit");
    jet_server_put(out, "server", session->frontd->node);
    JSON_OBJECT (out, "client") {
        json_put_string(out, "kind", "Client");
        json_put_number(out, "id", session->publisher);
        text_put(out, "host",
                 span_make(host, strcspn(host, host != session->address_text ? "]" : ":")));
        text_put(out, "acc", session->namespace_);
        text_put(out, "user", span_or_empty(session->who.user));
        text_put(out, "name", span_of(session->client));
    }
    text_put(out, "subject", request->subject);
    text_put(out, "request", request->payload);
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
    const struct advisory *self = jet_state(call, &job);
    if (json_written(&self->members).size != 0) {
        LOCAL_JSON(out);
        JSON_OBJECT (&out, NULL) {
            json_put_part(&out, &self->members);
            text_put(&out, "response", answer);
        }
        jet_event_send(shared, name, SCREEN_AUDIT,
                       &(struct nats_message){.subject = span_of(ADVISORY_OF_API),
                                              .payload = json_written(&out)});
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
