/* sieve: see the header. Must judge the whole subject of a message, never its folded topic. */
#include "frontd/topics/switch/sieve.h"

#include "common/base/exclusions.h"
#include "common/base/foreign_name.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/gateways/folded.h"
#include "common/gateways/jet_message.h"
#include "common/gateways/push_copy.h"
#include "common/wire/es.h"
#include "common/wire/router.view.h"

#include "frontd/session/auth.h"
#include "frontd/session/named_rules.h"

static struct rules_wish wish_of(const struct sieve *self, enum rules_kind kind, struct span name)
{
    struct span queue = kind == RULES_SUBJECT ? buf_span(&self->queue) : span_of("");
    return (struct rules_wish){.verb = ACCESS_SUB, .kind = kind, .name = name, .group = queue};
}

static bool is_denied(const struct sieve *self, const struct session *session, enum rules_kind kind,
                      struct span name)
{
    struct rules_wish wish = wish_of(self, kind, name);
    return rules_denial(session->who.rules, &wish) != NULL;
}

/* Is it an inbox that the client uses without a role or a rule? */
static bool is_open_inbox(const struct session *session, struct span topic)
{
    return topic_is_inbox(topic) &&
           !auth_may(session, &(struct rules_wish){ACCESS_SUB, RULES_TOPIC, topic, {0}});
}

/* --- making --- */

static void exclude_topics(void *ud, struct span pattern, bool is_prefix)
{
    struct sieve *self = ud;
    LOCAL_BUF(folded);
    exclusions_add(&self->exclusions, pattern, is_prefix);
    if (!is_prefix) {
        folded_words_append(&folded, pattern);
    }
    if (!is_prefix && !span_equal(buf_span(&folded), pattern)) {
        exclusions_add(&self->exclusions, buf_span(&folded), false);
    }
}

static void exclude_subjects(void *ud, struct span pattern, bool is_prefix)
{
    LOCAL_BUF(matcher);
    while (pattern.size != 0) {
        struct span word = str_take(&pattern, '.');
        if (span_is(word, "#")) {
            return; /* it is no wildcard in a subject */
        }
        buf_append(&matcher, span_is(word, ">") ? span_of("*.#") : word);
        buf_append_text(&matcher, pattern.size != 0 ? "." : "");
    }
    exclude_topics(ud, buf_span(&matcher), is_prefix);
}

/* Returns true if a rule denies a part of the pattern. */
static bool add_pattern(struct sieve *self, const struct session *session, enum rules_kind kind,
                        struct span pattern)
{
    if (!is_denied(self, session, kind, pattern)) {
        return false;
    }
    if (self->has_group) {
        struct rules_wish wish = wish_of(self, kind, pattern);
        rules_each_denial(session->who.rules, &wish,
                          kind == RULES_TOPIC ? exclude_topics : exclude_subjects, self);
    }
    return true;
}

static void add_matchers(struct sieve *self, const struct session *session, struct span matchers)
{
    struct view_list all = route_subscription_view(matchers).matchers;
    for (struct span matcher; view_next_bytes(&all, &matcher);) {
        struct span words[TOPIC_WORDS_MAX];
        /* such a matcher does not show which subjects it stands for */
        bool is_vague = folded_has_hash(matcher) || topic_split(matcher, words) == TOPIC_WORDS_MAX;
        self->judges_topics |=
            add_pattern(self, session, RULES_TOPIC, is_vague ? span_of("#") : matcher) || is_vague;
    }
}

static bool has_open_inbox(const struct session *session, struct span matchers)
{
    struct view_list all = route_subscription_view(matchers).matchers;
    for (struct span matcher; view_next_bytes(&all, &matcher);) {
        if (is_open_inbox(session, matcher)) {
            return true;
        }
    }
    return false;
}

struct sieve *sieve_new(const struct session *session, uint32_t channel, struct span matchers,
                        struct span group)
{
    const struct rules *rules = session->who.rules;
    if (rules == NULL && (session->who.verbs & ACCESS_SUB) != 0) {
        return NULL;
    }
    struct sieve *self = MEM_NEW(struct sieve);
    self->has_group = group.size != 0;
    self->has_open_inbox = has_open_inbox(session, matchers);
    self->judges_streams = rules_have_deny(rules, RULES_STREAM);
    bool denies_names = rules_have_deny(rules, RULES_TOPIC); /* a copy may have any subject */
    if (denies_names) {
        add_matchers(self, session, matchers);
    }
    if (rules_judge_subjects(rules) && session->outlet->subject_of != NULL) {
        foreign_name_decode(&self->queue, group);
        self->queue.size = span_find(buf_span(&self->queue), ' '); /* see is_repeat in switch.c */
        self->judges_subjects = add_pattern(self, session, RULES_SUBJECT,
                                            session->outlet->subject_of(session, channel));
        denies_names |=
            self->judges_subjects || is_denied(self, session, RULES_SUBJECT, span_of(">"));
    }
    if (!denies_names && !self->judges_streams && !self->has_open_inbox) {
        sieve_destroy(&self);
    }
    return self;
}

void sieve_destroy(struct sieve **self)
{
    if (*self != NULL) {
        buf_release(&(*self)->queue);
        buf_release(&(*self)->exclusions);
        MEM_FREE(*self);
    }
}

/* --- judging --- */

static bool is_own_subject_denied(const struct sieve *self, const struct session *session,
                                  struct span subject)
{
    struct span key;
    return (rules_have_deny(session->who.rules, RULES_TOPIC) &&
            is_denied(self, session, RULES_TOPIC, topic_split_inbox(subject, &key))) ||
           (rules_judge_subjects(session->who.rules) &&
            is_denied(self, session, RULES_SUBJECT, subject));
}

static bool copy_passes(const struct sieve *self, const struct session *session, struct span topic,
                        const struct push_copy *copy)
{
    LOCAL_BUF(stream);
    LOCAL_BUF(group);
    if (copy->sequence.size == 0 || is_own_subject_denied(self, session, copy->subject)) {
        return false;
    }
    jet_stream_name(&stream, copy->stream);
    jet_group_name(&group, copy->consumer);
    const struct rules_wish reads = {ACCESS_SUB, RULES_STREAM, buf_span(&stream), {0}};
    const struct rules_wish consumes = {ACCESS_CONSUME, RULES_STREAM, reads.name, buf_span(&group)};
    if (named_rules_deny(named_rules_of(session), &consumes)) { /* `deny sub` includes that */
        return false;
    }
    return !is_open_inbox(session, topic) || auth_may(session, &consumes) ||
           auth_may(session, &reads);
}

bool sieve_passes(const struct sieve *self, const struct session *session, struct span exchange,
                  struct span messages)
{
    struct es_limits limits = es_limits_accepted();
    struct es_message message;
    LOCAL_BUF(joined);
    if (es_next(&messages, &limits, &message) != 1) {
        return false;
    }
    if (span_begins_with(message.topic, span_of(SIEVE_AMQP_REPLIES)) &&
        uuid_parse(span_after(message.topic, strlen(SIEVE_AMQP_REPLIES)), &(struct uuid){0}) == 0 &&
        !session->outlet->checks_direct_replies) {
        return false;
    }
    struct push_copy copy;
    if (message.headers != 0 && push_copy_read(message.raw, &copy) &&
        !copy_passes(self, session, message.topic, &copy)) {
        return false;
    }
    struct span name = message.headers != 0 ? folded_take_subject(&message) : span_of("");
    name = name.size != 0 ? name : message.topic;
    if (self->judges_topics && is_denied(self, session, RULES_TOPIC, name)) {
        return false;
    }
    bool judges_stream = self->judges_streams && exchange.size == 0; /* NATS uses no other */
    if ((self->judges_subjects || judges_stream) && message.key.size != 0 &&
        topic_is_inbox(message.topic)) {
        buf_append(&joined, message.topic);
        buf_append_byte(&joined, '.');
        buf_append(&joined, message.key);
        name = buf_span(&joined);
    }
    if (judges_stream && named_rules_deny_stored(named_rules_of(session), ACCESS_SUB, name)) {
        return false;
    }
    return !self->judges_subjects || !is_denied(self, session, RULES_SUBJECT, name);
}
