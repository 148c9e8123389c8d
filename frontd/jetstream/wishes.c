/* wishes: checks that the stream and the user's rights allow what a publish asks for. */
#include "frontd/jetstream/private.h"

#include "common/base/topic.h"

#include "frontd/session/auth.h"

/* Call it after the last header. */
static void key_wishes_finish(struct jet_wishes *self, struct jet *jet)
{
    const struct jet_traits *traits = &jet->traits;
    struct expect_view *expect = &self->expect;
    if (expect->has_key_offset && !jet_has_tables(jet)) {
        jet_wish_refuse(self, JET_REFUSED, span_of(JET_OF_SUBJECT), JET_NEEDS_LEVEL);
    }
    if (expect->key.size != 0 &&
        (!expect->has_key_offset || topic_check_subject(expect->key) != NULL)) {
        jet_wish_refuse(self, JET_REFUSED, span_of(JET_OF_SUBJECT "-Subject"),
                        " with a wildcard or without a sequence" JET_UNSUPPORTED);
    }
    bool expects_new = expect->has_key_offset && expect->key_offset == 0 && expect->key.size == 0;
    if (traits->refuses_known_subjects && !self->extras.replaces && !expects_new) {
        self->needs_new_subject = expect->has_key_offset = true;
        if (self->conditions++ != 0) {
            jet_wish_refuse(self, JET_REFUSED, span_of("discard_new_per_subject"),
                            " with a condition" JET_UNSUPPORTED);
        }
    }
    batch_extras_append(&jet->headers, &self->extras);
}

/* logd cannot count as nats-server does, so it leaves the limits to the gateway. */
static void sizes_check(struct jet_wishes *self, const struct jet *jet,
                        const struct nats_message *message)
{
    struct batch_limits limits = batch_limits_default();
    uint64_t bytes_max = jet->traits.message_bytes_max;
    if (bytes_max != 0 && message->headers.size + message->payload.size > bytes_max) {
        jet_wish_refuse(self, JET_TOO_LARGE, span_of("message size"), " exceeds maximum allowed");
    }
    if (self->header_count > limits.headers_max || self->header_bytes > limits.header_bytes_max) {
        jet_wish_refuse(self, JET_TOO_LARGE, span_of("more than 32 headers"),
                        ", or more than 16 KiB of them");
    }
    /* an earlier gateway would deliver the message with another subject */
    if (!jet_has_level(jet, CLUSTER_LEVEL_SIZES) && topic_check(message->subject) != NULL) {
        jet_wish_refuse(self, JET_BAD_REQUEST, span_of("a subject over 255 bytes or 16 words"),
                        " needs cluster level 5");
    }
}

void jet_wishes_read(struct jet_wishes *self, struct jet *jet, struct span stream,
                     const struct nats_message *message)
{
    buf_reset(&jet->headers);
    jet_headers_read(self, &jet->traits, stream, message->headers, message->payload, &jet->headers);
    key_wishes_finish(self, jet);
    sizes_check(self, jet, message);
    if (jet->traits.is_sealed) {
        jet_wish_refuse(self, JET_SEALED, span_of(JET_IS_SEALED), "");
    }
    const struct catalog_stream *found = self->id.size != 0 ? jet_find_stream(jet, stream) : NULL;
    if (found != NULL && !catalog_stream_has_dedup(found)) {
        jet_wish_refuse(self, JET_REFUSED, span_of("Nats-Msg-Id"),
                        " needs a stream that was created with deduplication");
    }
    struct rules_wish topic = {ACCESS_PUB, RULES_TOPIC, message->subject, {0}};
    /* storing needs no right for the topic, but a deny rule counts; the second call logs it */
    if (jet->session->who.rules != NULL &&
        !rules_allow(jet->session->who.rules, ACCESS_PUB, &topic, NULL) &&
        !auth_allows_topic(jet->session, ACCESS_PUB, message->subject)) {
        jet_wish_refuse(self, JET_BAD_REQUEST, span_of("no permission"),
                        ": a rule denies this subject");
    }
}
