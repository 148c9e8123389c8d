/* wishes: reads what the headers of a publish ask for, and checks that its stream allows that. */
#include "frontd/jetstream/private.h"

#include <openssl/sha.h>

#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/topic.h"

#include "frontd/session/auth.h"

#define EXPECTED   "Nats-Expected-"
#define OF_SUBJECT EXPECTED "Last-Subject-Sequence"
#define TTL_MS_MAX (UINT64_C(100) * 365 * 24 * 3600 * 1000)

enum { ID_SIZE_MAX = 128, TTL_MS_MIN = 1000 };

static struct span id_of(struct span value, uint8_t hash[SHA256_DIGEST_LENGTH])
{
    return value.size <= ID_SIZE_MAX
               ? value
               : span_make(SHA256(value.data, value.size, hash), SHA256_DIGEST_LENGTH);
}

static void wish_refuse(struct jet_wishes *self, enum jet_code code, struct span name,
                        const char *text)
{
    self->code = code;
    buf_reset(&self->problem);
    buf_append(&self->problem, name);
    buf_append_text(&self->problem, text);
}

static void condition_read(struct jet_wishes *self, struct span name, struct span value)
{
    uint64_t last = 0;
    if (self->conditions++ != 0) {
        wish_refuse(self, JET_REFUSED, name, " with another condition" JET_UNSUPPORTED);
    } else if (span_is(name, EXPECTED "Last-Msg-Id")) {
        self->expect.has_last_id = true;
        self->expect.last_id = id_of(value, self->hashes[1]);
    } else if (str_to_u64(value, &last) != 0) {
        wish_refuse(self, JET_BAD_REQUEST, name, " is not a number");
    } else if (span_is(name, OF_SUBJECT)) {
        self->expect.has_key_offset = true;
        self->expect.key_offset = last;
    } else {
        self->expect.has_next_offset = true;
        self->expect.next_offset = last + 1;
    }
}

static void ttl_read(struct jet_wishes *self, const struct jet_traits *traits, struct span value)
{
    uint64_t seconds = 0;
    uint64_t ms = str_to_u64(value, &seconds) == 0 ? min_u64(seconds, TTL_MS_MAX) * 1000
                                                   : jet_duration_ms(value);
    if (!traits->allows_ttl) {
        wish_refuse(self, JET_NO_TTL, span_of("per-message TTL"), " is disabled");
    } else if (ms < TTL_MS_MIN && !span_is(value, "never")) {
        wish_refuse(self, JET_BAD_TTL, span_of("invalid per-message TTL"), "");
    }
    self->extras.has_ttl_ms = true;
    /* Only "never", which is 0, outlasts max_age. */
    self->extras.ttl_ms = min_u64(ms, traits->max_age_ms != 0 ? traits->max_age_ms : TTL_MS_MAX);
}

static void wish_read(struct jet_wishes *self, const struct jet_traits *traits, struct span stream,
                      struct span name, struct span value)
{
    if (span_is(name, "Nats-Msg-Id")) {
        self->id = id_of(value, self->hashes[0]);
    } else if (span_is(name, EXPECTED "Stream")) {
        LOCAL_BUF(expected);
        jet_stream_name(&expected, value);
        if (!span_equal(buf_span(&expected), stream)) {
            wish_refuse(self, JET_WRONG_STREAM, span_of("expected stream"), " does not match");
        }
    } else if (span_is(name, OF_SUBJECT) || span_is(name, EXPECTED "Last-Msg-Id") ||
               span_is(name, EXPECTED "Last-Sequence")) {
        condition_read(self, name, value);
    } else if (span_is(name, OF_SUBJECT "-Subject")) {
        self->expect.key = value;
    } else if (span_is(name, "KV-Operation")) {
        self->extras.is_null = span_is(value, "DEL") || span_is(value, "PURGE");
    } else if (span_is(name, "Nats-TTL") && value.size != 0) {
        ttl_read(self, traits, value);
    } else if (span_is(name, "Nats-Rollup")) {
        self->extras.replaces = true;
        if (!traits->allows_rollup) {
            wish_refuse(self, JET_NO_ROLLUP, span_of("rollup"), " not permitted");
        } else if (!span_is(value, "sub")) {
            wish_refuse(self, JET_REFUSED, name, " other than sub" JET_UNSUPPORTED);
        }
    } else if (span_begins_with(name, span_of(EXPECTED)) ||
               span_begins_with(name, span_of("Nats-Batch-")) ||
               span_begins_with(name, span_of("Nats-Schedule")) || span_is(name, "Nats-Incr")) {
        wish_refuse(self, JET_REFUSED, name, JET_UNSUPPORTED);
    }
}

/* Call it after the last header. */
static void key_wishes_finish(struct jet_wishes *self, struct jet *jet, bool has_payload)
{
    const struct jet_traits *traits = &jet->traits;
    struct expect_view *expect = &self->expect;
    if (expect->has_key_offset && !jet_has_tables(jet)) {
        wish_refuse(self, JET_REFUSED, span_of(OF_SUBJECT), JET_NEEDS_LEVEL);
    }
    if (expect->key.size != 0 && (!expect->has_key_offset || topic_check(expect->key) != NULL)) {
        wish_refuse(self, JET_REFUSED, span_of(OF_SUBJECT "-Subject"),
                    " with a wildcard or without a sequence" JET_UNSUPPORTED);
    }
    bool expects_new = expect->has_key_offset && expect->key_offset == 0 && expect->key.size == 0;
    if (traits->refuses_known_subjects && !self->extras.replaces && !expects_new) {
        self->needs_new_subject = expect->has_key_offset = true;
        if (self->conditions++ != 0) {
            wish_refuse(self, JET_REFUSED, span_of("discard_new_per_subject"),
                        " with a condition" JET_UNSUPPORTED);
        }
    }
    self->extras.is_null &= traits->is_table && !has_payload;
    if (self->extras.is_null && traits->has_markers && !self->extras.has_ttl_ms) {
        self->extras.has_ttl_ms = true; /* an earlier expiry would take the key's history along */
        self->extras.ttl_ms = traits->max_age_ms;
    }
    batch_extras_append(&jet->headers, &self->extras);
}

void jet_wishes_read(struct jet_wishes *self, struct jet *jet, struct span stream,
                     const struct nats_message *message)
{
    struct span lines = message->headers;
    buf_reset(&jet->headers);
    for ((void) str_take(&lines, '\n'); lines.size != 0;) {
        struct span value = str_take(&lines, '\n');
        value.size -= value.size != 0 && value.data[value.size - 1] == '\r';
        struct span name = str_take(&value, ':');
        if (!pb_is_text(name)) {
            wish_refuse(self, JET_BAD_REQUEST, span_of("a header's name"), " is not UTF-8");
        } else if (name.size != 0) {
            wish_read(self, &jet->traits, stream, name, str_trim(value));
            batch_header_append(&jet->headers, name, str_trim(value));
        }
    }
    key_wishes_finish(self, jet, message->payload.size != 0);
    if (jet->traits.is_sealed) {
        wish_refuse(self, JET_SEALED, span_of(JET_IS_SEALED), "");
    }
    const struct catalog_stream *found = self->id.size != 0 ? jet_find_stream(jet, stream) : NULL;
    if (found != NULL && !catalog_stream_has_dedup(found)) {
        wish_refuse(self, JET_REFUSED, span_of("Nats-Msg-Id"),
                    " needs a stream that was created with deduplication");
    }
    struct rules_wish topic = {ACCESS_PUB, RULES_TOPIC, message->subject, {0}};
    /* storing needs no right for the topic, but a deny rule counts; the second call logs it */
    if (jet->session->who.rules != NULL &&
        !rules_allow(jet->session->who.rules, ACCESS_PUB, &topic, NULL) &&
        !auth_allows_topic(jet->session, ACCESS_PUB, message->subject)) {
        wish_refuse(self, JET_BAD_REQUEST, span_of("no permission"),
                    ": a rule denies this subject");
    }
}
