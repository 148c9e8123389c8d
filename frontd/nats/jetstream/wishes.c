/* wishes: checks what the headers of a JetStream publish ask for, such as an expected sequence, a
 * rollup or a schedule, against the settings of the stream and the rights of the user. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/topic.h"

#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/subject_rights.h"

static void wildcards_read(struct jet_wishes *self, struct jet *jet)
{
    struct span subject = self->expect.key;
    buf_reset(&jet->text);
    if (!jet_matcher_append(&jet->text, subject) || span_find(subject, ',') != subject.size) {
        jet_wish_refuse(self, JET_BAD_REQUEST,
                        JET_OF_SUBJECT "-Subject is not valid, or has both a wildcard and a comma");
    }
    self->expect.filter = buf_span(&jet->text);
    self->expect.key = (struct span){0};
}

/* Only one condition fits into Expect.what. */
static void conditions_combine(struct expect_view *expect)
{
    expect->and_next_offset = expect->next_offset;
    expect->and_last_id = expect->last_id;
    expect->has_next_offset = expect->has_last_id = false;
    expect->next_offset = 0;
    expect->last_id = (struct span){0};
}

static bool is_fast_batch(struct span reply)
{
    const size_t size = strlen(".$FI");
    return reply.size > size && memcmp(reply.data + reply.size - size, ".$FI", size) == 0;
}

/* Call it after the last header. */
static void key_wishes_finish(struct jet_wishes *self, struct jet *jet)
{
    const struct jet_traits *traits = &jet->traits;
    struct expect_view *expect = &self->expect;
    if (expect->key.size != 0 && !expect->has_key_offset) {
        jet_wish_refuse(self, JET_NO_EXPECTED_SEQUENCE, "");
    }
    bool expects_new = expect->has_key_offset && expect->key_offset == 0 && expect->key.size == 0;
    if (expect->key.size != 0 && topic_check_subject(expect->key) != NULL) {
        wildcards_read(self, jet);
    }
    if (self->conditions > 1) {
        conditions_combine(expect);
    }
    if (traits->refuses_full_subjects && !self->extras.replaces && !expects_new &&
        !self->is_schedule) {
        expect->new_key = self->conditions++ != 0 || traits->per_subject > 1;
        self->needs_new_subject = !expect->new_key;
        expect->has_key_offset |= self->needs_new_subject;
    }
    batch_extras_append(&jet->headers, &self->extras);
}

/* logd cannot count as nats-server does, so it leaves the limits to the gateway. */
static void sizes_check(struct jet_wishes *self, const struct jet *jet,
                        const struct nats_message *message)
{
    uint64_t bytes_max = jet->traits.message_bytes_max;
    if (bytes_max != 0 && message->headers.size + message->payload.size > bytes_max) {
        jet_wish_refuse(self, JET_TOO_LARGE, "");
    }
    if (message->headers.size > UINT16_MAX) {
        jet_wish_refuse(self, JET_HEADERS_TOO_LARGE, "");
    }
}

static void denial_check(struct jet_wishes *self, struct jet *jet, struct span subject)
{
    struct rules_wish topic = {ACCESS_PUB, RULES_TOPIC, subject, {0}};
    /* storing needs no right for the topic, but a deny rule counts; the second call logs it */
    if (jet->session->who.rules != NULL && !subject_rights_stand_alone(jet->session) &&
        !rules_allow(jet->session->who.rules, ACCESS_PUB, &topic, NULL) &&
        !auth_allows_topic(jet->session, ACCESS_PUB, subject)) {
        jet_wish_refuse(self, JET_BAD_REQUEST, "no permission: a rule denies this subject");
    }
}

/* A schedule may publish only what its author could publish to this stream now. */
static void target_check(struct jet_wishes *self, struct jet *jet, struct span stream)
{
    struct span target = self->schedule_target;
    const char *problem = subject_rights_problem(jet->session, target);
    if (problem != NULL) {
        audit_denial(jet->session, &(struct rules_wish){ACCESS_PUB, RULES_SUBJECT, target, {0}},
                     problem);
        jet_wish_refuse(self, JET_BAD_SCHEDULE_TARGET, "no permission to publish to it");
    } else if (!span_equal(jet_index_stream(jet, target, false), stream)) {
        jet_wish_refuse(self, JET_BAD_SCHEDULE_TARGET, "");
    } else {
        denial_check(self, jet, target);
    }
}

void jet_wishes_read(struct jet_wishes *self, struct jet *jet, struct span stream,
                     const struct nats_message *message)
{
    buf_reset(&jet->headers);
    jet_headers_read(self, &jet->traits, stream, message->headers, message->payload, &jet->headers);
    jet_schedule_read(self, &jet->traits, message->subject, &jet->headers);
    key_wishes_finish(self, jet);
    sizes_check(self, jet, message);
    if (is_fast_batch(message->reply)) {
        jet_wish_refuse(self, JET_NO_FAST_BATCHES, "a fast batch" JET_UNSUPPORTED);
    }
    struct rules_wish purge = {ACCESS_MANAGE, RULES_STREAM, stream, {0}};
    if (self->rolls_up_all && self->refusal == JET_ACCEPTED && !auth_may(jet->session, &purge)) {
        audit_denial(jet->session, &purge, "Nats-Rollup: all needs manage");
        jet_wish_refuse(self, JET_MAY_NOT_ROLL_UP,
                        "no permission: Nats-Rollup: all needs manage, like a purge");
    } else if (self->rolls_up_all && self->refusal == JET_ACCEPTED &&
               !jet_may_roll_up(jet, stream)) {
        audit_denial(jet->session, &purge, "Nats-Rollup: all would remove other subjects");
        jet_wish_refuse(
            self, JET_MAY_NOT_ROLL_UP,
            "no permission: Nats-Rollup: all needs all subjects of the stream, or its purge");
    }
    if (jet->traits.is_sealed) {
        jet_wish_refuse(self, JET_SEALED, "");
    }
    denial_check(self, jet, message->subject);
    if (self->is_schedule && self->refusal == JET_ACCEPTED) {
        target_check(self, jet, stream);
    }
}
