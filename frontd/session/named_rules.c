/* named_rules: see the header. Owns nothing. Must not look into the catalogue to publish to an
 * ordinary name: each publish of a user with rules passes here. */
#include "frontd/session/named_rules.h"

#include "common/access/reserved.h"
#include "common/access/users.h"
#include "common/base/str.h"
#include "common/base/topic.h"
#include "common/gateways/amqp_names.h"
#include "common/gateways/amqp_queue.h"
#include "common/gateways/jet_message.h"
#include "common/gateways/timer_table.h"
#include "common/wire/client.view.h"

#include "frontd/catalog/dead_sources.h"
#include "frontd/catalog/subjects.h"
#include "frontd/catalog/timer_tables.h"
#include "frontd/session/subject_rights.h"

struct named_rules named_rules_of(const struct session *session)
{
    return (struct named_rules){session->who.rules, session->frontd->catalog, session->namespace_,
                                subject_rights_stand_alone(session)};
}

static struct span spec_of(struct named_rules self, struct span name)
{
    const struct catalog_stream *stream =
        self.rules != NULL && rules_need_spec(name)
            ? catalog_find_stream(self.catalog, self.namespace_, name)
            : NULL;
    return stream != NULL ? stream->spec : span_of("");
}

/* If `name` is a table of timers: the stream whose rules cover it. Otherwise empty. The table may
 * be still to come in a restore, or deleted; then its name is free for a new stream. */
static struct span target_of_table(struct named_rules self, struct span name, bool may_create)
{
    if (self.rules == NULL || !timer_table_may_be(name)) {
        return span_of("");
    }
    const struct catalog_stream *table = catalog_find_stream(self.catalog, self.namespace_, name);
    const struct catalog_stream *target =
        table == NULL ? timer_tables_target_by_name(self.catalog, self.namespace_, name) : NULL;
    if (target != NULL && stream_spec_view(target->spec).timers) {
        return target->name;
    }
    if (table == NULL && !may_create) {
        table = catalog_find_deleted(self.catalog, self.namespace_, name);
    }
    return table != NULL ? timer_tables_target(table) : span_of("");
}

bool named_rules_is_reserved(struct named_rules self, enum rules_kind kind, struct span name)
{
    return reserved_has(users_reserved(catalog_users(self.catalog)), self.namespace_, kind, name) &&
           !reserved_has(rules_reserved(self.rules), self.namespace_, kind, name);
}

bool named_rules_is_open_inbox(struct named_rules self, const struct rules_wish *wish)
{
    return wish->kind == RULES_TOPIC && (wish->verb & (ACCESS_PUB | ACCESS_SUB)) != 0 &&
           reserved_is_long_inbox(wish->name) && rules_allow(self.rules, wish->verb, wish, NULL) &&
           !named_rules_is_reserved(self, RULES_TOPIC, wish->name);
}

static bool allow_txn(struct named_rules self, uint32_t verbs, const struct rules_wish *wish,
                      const char **ret_reason)
{
    if ((verbs & ACCESS_OPERATE) != 0) {
        return rules_allow(self.rules, verbs, wish, ret_reason);
    }
    bool is_reserved = named_rules_is_reserved(self, RULES_TXN, wish->name);
    bool is_allowed = rules_allow(
        self.rules, is_reserved ? 0 : rules_open_txn_verbs(self.rules, verbs), wish, ret_reason);
    if (ret_reason != NULL && *ret_reason == NULL && (is_allowed || is_reserved)) {
        *ret_reason =
            is_allowed ? "nobody has reserved the ID" : "another user has reserved the ID";
    }
    return is_allowed;
}

static bool allow_step(struct named_rules self, const struct rules_wish *wish,
                       const char **ret_reason)
{
    bool is_allowed = (wish->verb & (ACCESS_OPERATE | ACCESS_ROOT)) == 0 &&
                      (wish->kind == RULES_TOPIC || named_rules_verbs(self, 0, wish->name) != 0);
    if (ret_reason != NULL) {
        *ret_reason = is_allowed ? NULL : "subject: rules reach only the streams of JetStream";
    }
    return is_allowed;
}

const char *named_rules_given_up_denial(struct named_rules self, struct span matcher)
{
    enum { WORD_STREAM = 5 };
    if (!span_begins_with(matcher, span_of("$JS.")) || !rules_have_deny(self.rules, RULES_STREAM) ||
        !(jet_matchers_overlap(matcher, span_of(ADVISORY_TERMINATED "*.*")) ||
          jet_matchers_overlap(matcher, span_of(ADVISORY_SPENT "*.*")))) {
        return NULL;
    }
    struct span word = {0};
    for (size_t i = 0; i <= WORD_STREAM && !span_is(word, "#"); i++) {
        word = str_take(&matcher, '.');
    }
    LOCAL_BUF(stream);
    jet_stream_name(&stream, word);
    struct span name = topic_word_is_wildcard(word) ? span_of("#") : buf_span(&stream);
    return rules_stream_denial(self.rules, ACCESS_SUB, name, spec_of(self, name));
}

static const char *contents_denial(struct named_rules self, enum access_verb verb, struct span name)
{
    const struct catalog_stream *stream = catalog_find_stream(self.catalog, self.namespace_, name);
    if (stream == NULL) {
        return NULL;
    }
    struct span matchers = stream_spec_view(stream->spec).subjects;
    const char *denial = dead_sources_former_denial(stream, self.rules, verb);
    while (denial == NULL && matchers.size != 0) {
        denial = named_rules_given_up_denial(self, str_take(&matchers, ' '));
    }
    return denial;
}

/* A user who is denied a stream must not read its dead letters, or the advisories about them. */
static bool allow_sources(struct named_rules self, const struct rules_wish *wish,
                          const char **ret_reason)
{
    enum access_verb verb = wish->verb & (ACCESS_SUB | ACCESS_CONSUME);
    if (verb == 0 || wish->kind != RULES_STREAM || !rules_have_deny(self.rules, RULES_STREAM)) {
        return true;
    }
    const char *denial = dead_sources_denial(catalog_dead_sources(self.catalog), self.rules, verb,
                                             self.namespace_, wish->name);
    denial = denial != NULL ? denial : contents_denial(self, verb, wish->name);
    if (denial != NULL && ret_reason != NULL) {
        *ret_reason = denial;
    }
    return denial == NULL;
}

/* Only a rule about the target can allow something, or `pub jobs.*` could write into `jobs`. A
 * denial counts under both names. */
static bool allow_table(struct named_rules self, uint32_t verbs, const struct rules_wish *wish,
                        struct span target, const char **ret_reason)
{
    const struct rules_wish of_target = {wish->verb, RULES_STREAM, target, wish->group};
    const char *denial = rules_denial(self.rules, wish);
    if (denial != NULL && ret_reason != NULL) {
        *ret_reason = denial;
    }
    return denial == NULL &&
           rules_allow_stream(self.rules, verbs, &of_target, spec_of(self, target), ret_reason) &&
           allow_sources(self, &of_target, ret_reason);
}

static bool allow_exchange(struct named_rules self, uint32_t verbs, const struct rules_wish *wish,
                           const char **ret_reason)
{
    const struct catalog_exchange *exchange =
        self.rules != NULL && rules_need_spec(wish->name)
            ? catalog_find_exchange(self.catalog, self.namespace_, wish->name)
            : NULL;
    return rules_allow_stream(self.rules, verbs, wish,
                              exchange != NULL ? exchange->spec : span_of(""), ret_reason);
}

bool named_rules_have_queues(struct named_rules self)
{
    WALK_EACH (const struct catalog_stream, each, catalog_walk_streams, self.catalog) {
        if (span_equal(each->namespace_, self.namespace_) && stream_spec_view(each->spec).queue) {
            return true;
        }
    }
    return false;
}

bool named_rules_is_relay(struct named_rules self, struct span stream)
{
    if (!span_is(stream, AMQP_RELAY_STREAM) &&
        !span_is(stream, AMQP_RELAY_STREAM TIMER_TABLE_SUFFIX)) {
        return false;
    }
    const struct catalog_stream *relay =
        catalog_find_stream(self.catalog, self.namespace_, span_of(AMQP_RELAY_STREAM));
    if (relay != NULL) {
        return amqp_relay_is_marked(stream_spec_view(relay->spec).gateway);
    }
    return catalog_find_stream(self.catalog, self.namespace_, stream) == NULL &&
           named_rules_have_queues(self);
}

/* The relay has messages of all queues and exchanges, also of those that are gone. So a pattern
 * that only happens to match its name opens nothing. */
static const char *relay_problem(struct named_rules self, uint32_t verbs, enum access_verb verb)
{
    const struct rules_wish all_streams = {verb, RULES_STREAM, span_of("#"), {0}};
    const struct rules_wish all_exchanges = {ACCESS_CONSUME, RULES_EXCHANGE, span_of("#"), {0}};
    const struct rules_wish relay = {verb, RULES_STREAM, span_of(AMQP_RELAY_STREAM), {0}};
    const char *rule = NULL;
    if ((verb & ACCESS_PUB) != 0) {
        return RELAY_IS_CLOSED;
    }
    if ((verbs & ACCESS_OPERATE) != 0 || verb == ACCESS_FREE) {
        return NULL;
    }
    if (verb != ACCESS_SUB) {
        return "only operators may consume or change the stream of AMQP's dead letters";
    }
    bool is_named = rules_allow(self.rules, 0, &relay, &rule) && rule != NULL &&
                    strstr(rule, "stream:" AMQP_RELAY_STREAM) != NULL;
    return is_named || (rules_allow(self.rules, verbs, &all_streams, NULL) &&
                        rules_denial(self.rules, &all_exchanges) == NULL)
               ? NULL
               : "AMQP's dead letters need the right to read everything, or a rule that names "
                 "their stream";
}

bool named_rules_read_relay(struct named_rules self, uint32_t verbs)
{
    return relay_problem(self, verbs, ACCESS_SUB) == NULL;
}

bool named_rules_allow(struct named_rules self, uint32_t verbs, const struct rules_wish *wish,
                       const char **ret_reason)
{
    const char *problem = wish->kind == RULES_STREAM && named_rules_is_relay(self, wish->name)
                              ? relay_problem(self, verbs, wish->verb & (ACCESS_OPERATE - 1))
                              : NULL;
    if (problem != NULL) {
        if (ret_reason != NULL) {
            *ret_reason = problem;
        }
        return false;
    }
    if (wish->kind == RULES_EXCHANGE) {
        return allow_exchange(self, verbs, wish, ret_reason);
    }
    if (self.has_checked_subjects && (wish->kind == RULES_STREAM || wish->kind == RULES_TOPIC)) {
        return allow_step(self, wish, ret_reason);
    }
    if (wish->kind == RULES_TXN) {
        return allow_txn(self, verbs, wish, ret_reason);
    }
    struct span target = wish->kind == RULES_STREAM
                             ? target_of_table(self, wish->name, (wish->verb & ACCESS_ENSURE) != 0)
                             : span_of("");
    if (target.size != 0) {
        return allow_table(self, verbs, wish, target, ret_reason);
    }
    struct span spec = wish->kind == RULES_STREAM ? spec_of(self, wish->name) : span_of("");
    return rules_allow_stream(self.rules, verbs, wish, spec, ret_reason) &&
           allow_sources(self, wish, ret_reason);
}

bool named_rules_allow_written(struct named_rules self, uint32_t verbs,
                               const struct rules_wish *wish, struct span written,
                               const char **ret_reason)
{
    return written.size == 0 ? named_rules_allow(self, verbs, wish, ret_reason)
                             : rules_allow_written(self.rules, verbs, wish, written, ret_reason) &&
                                   allow_sources(self, wish, ret_reason);
}

bool named_rules_deny(struct named_rules self, const struct rules_wish *wish)
{
    /* with a role for the verb, only a denial can refuse it */
    return rules_have_deny(self.rules, RULES_STREAM) &&
           !named_rules_allow(self, wish->verb, wish, NULL);
}

bool named_rules_deny_stored(struct named_rules self, enum access_verb verb, struct span subject)
{
    const struct subject_stream *stream =
        rules_have_deny(self.rules, RULES_STREAM)
            ? subjects_find(catalog_subjects(self.catalog), self.namespace_, subject, NULL)
            : NULL;
    if (stream == NULL) {
        return false;
    }
    /* the stream's other sources do not count: this message is from none of them */
    const struct rules_wish wish = {verb, RULES_STREAM, stream->name, {0}};
    return !rules_allow_stream(self.rules, verb, &wish, spec_of(self, wish.name), NULL);
}

uint32_t named_rules_verbs(struct named_rules self, uint32_t verbs, struct span stream)
{
    struct span target = target_of_table(self, stream, false);
    if (self.has_checked_subjects) {
        return subject_rights_stream_verbs(self.catalog, self.namespace_,
                                           target.size != 0 ? target : stream);
    }
    if (target.size != 0) {
        verbs = rules_verbs(self.rules, verbs, target, spec_of(self, target));
        return verbs & rules_verbs(self.rules, verbs, stream, span_of(""));
    }
    return rules_verbs(self.rules, verbs, stream, spec_of(self, stream));
}
