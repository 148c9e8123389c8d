/* rights: makes `subject:` rules hold for JetStream. They have judged only a request's subject. So
 * a request must do no more than its subject says, and no other subject may do the same. Owns
 * nothing. Must refuse nothing to a client without such rules. */
#include "frontd/nats/jetstream/private.h"

#include "frontd/session/audit.h"
#include "frontd/session/auth.h"
#include "frontd/session/readers.h"
#include "frontd/session/spec_rights.h"
#include "frontd/session/subject_rights.h"

bool jet_may_consume(const struct jet *self, struct span stream, struct span group)
{
    return auth_may(self->session,
                    &(struct rules_wish){ACCESS_CONSUME, RULES_STREAM, stream, group}) ||
           readers_allow(self->session, stream, group, span_of(""));
}

bool jet_may_request(const struct jet *self, const char *words, struct span shown)
{
    LOCAL_BUF(subject);
    buf_printf(&subject, "$JS.API.%s.", words);
    buf_append(&subject, shown);
    return subject_rights_problem(self->session, buf_span(&subject)) == NULL;
}

static bool may_request_for(const struct jet *self, const char *words, struct span stream)
{
    LOCAL_BUF(shown);
    jet_show_name(&shown, stream, false);
    return jet_may_request(self, words, buf_span(&shown));
}

bool jet_names_are_exact(const struct jet *self, struct span names, size_t words_max)
{
    if (!subject_rights_apply(self->session)) {
        return true;
    }
    struct span given = str_take(&names, '.');
    LOCAL_BUF(stream);
    LOCAL_BUF(shown);
    jet_stream_name(&stream, given);
    jet_show_name(&shown, buf_span(&stream), false);
    for (size_t count = 1; count < words_max && names.size != 0; count++) {
        (void) str_take(&names, '.');
    }
    return names.size == 0 && span_equal(buf_span(&shown), given) &&
           !spec_is_dead_of_queue(jet_find_stream(self, buf_span(&stream)));
}

/* A subject with wildcards for the matcher. It may match more. */
static void subject_append(struct buf *out, struct span matcher)
{
    while (matcher.size != 0) {
        bool is_rest = span_is(matcher, "*.#");
        struct span word = str_take(&matcher, '.');
        if (is_rest || span_is(word, "#")) {
            buf_append_byte(out, '>');
            return;
        }
        buf_append(out, word);
        buf_append_text(out, matcher.size != 0 ? "." : "");
    }
}

bool jet_may_roll_up(const struct jet *self, struct span stream)
{
    struct span matchers = stream_spec_view(jet_spec_of(self, stream)).subjects;
    bool has_all = true;
    while (has_all && matchers.size != 0) {
        LOCAL_BUF(subject);
        subject_append(&subject, str_take(&matchers, ' '));
        has_all = subject_rights_cover(self->session, buf_span(&subject));
    }
    return has_all || may_request_for(self, "STREAM.PURGE", stream);
}

/* --- the body of a request to create a consumer --- */

static bool refuse(struct jet_call *call, enum jet_refusal refusal, const char *text)
{
    struct rules_wish wish = {ACCESS_CONSUME, RULES_STREAM, buf_span(&call->stream),
                              buf_span(&call->group)};
    audit_denial(call->jet->session, &wish, text);
    jet_refuse(call, refusal, text);
    return false;
}

static bool names_agree(struct jet_call *call, const struct jet_object *config)
{
    LOCAL_BUF(durable);
    jet_group_name(&durable, jet_text(config, "durable_name"));
    if (durable.size == 0 || span_equal(buf_span(&durable), buf_span(&call->group))) {
        return true;
    }
    return call->group.size == 0
               ? refuse(call, JET_NOT_EPHEMERAL, "the subject must name a durable consumer")
               : refuse(call, JET_OTHER_DURABLE, "durable_name differs from the consumer's name");
}

static bool filters_agree(struct jet_call *call, const struct jet_object *config,
                          struct span filter)
{
    LOCAL_TEXTS(others);
    if (filter.size == 0) {
        return true;
    }
    if (jet_texts_read(&others, jet_json(config, "filter_subjects"), false) && others.count != 0) {
        return refuse(call, JET_FILTER_AND_MORE,
                      "filter_subjects needs a request whose subject has no filter");
    }
    return span_equal(filter, jet_text(config, "filter_subject")) ||
           refuse(call, JET_OTHER_FILTER, "filter_subject differs from the request's subject");
}

/* Jobs that a consumer gives up go to NAME-dead, which may be an unrelated stream. */
static bool may_give_up(struct jet_call *call, const struct jet_object *config)
{
    LOCAL_BUF(dead);
    buf_printf(&dead, "%s" DEAD_SUFFIX, buf_text(&call->stream));
    return !jet_may_give_up(config) || !jet_retention_is_acked(call) ||
           jet_find_stream(call->jet, buf_span(&dead)) == NULL ||
           jet_dead_exists(call->jet, buf_span(&call->stream)) ||
           may_request_for(call->jet, "STREAM.UPDATE", buf_span(&dead)) ||
           refuse(call, JET_BAD_REQUEST, "no permission: the stream for dead letters");
}

bool jet_consumer_agrees(struct jet_call *call, struct span json, struct span filter,
                         bool is_durable)
{
    LOCAL_OBJECT(request);
    LOCAL_OBJECT(config);
    if (!subject_rights_apply(call->jet->session)) {
        return true;
    }
    if (!jet_object_read(&request, json) ||
        !jet_object_read(&config, jet_json(&request, "config"))) {
        jet_refuse(call, JET_BAD_JSON, "");
        return false;
    }
    if (is_durable && jet_text(&config, "durable_name").size == 0) {
        return refuse(call, JET_NOT_DURABLE, "this subject needs a durable_name");
    }
    return names_agree(call, &config) && filters_agree(call, &config, filter) &&
           may_give_up(call, &config);
}
