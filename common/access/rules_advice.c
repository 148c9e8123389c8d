/* rules_advice: see the header. Owns nothing. */
#include "common/access/rules_advice.h"

#include "common/access/rule.h"
#include "common/access/rule_names.h"
#include "common/base/str.h"
#include "common/gateways/amqp_names.h"
#include "common/wire/client.view.h"

/* Does the deny rule refuse all that the allow rule allows with this verb? */
static bool rule_overrides(const struct rule *deny, const struct rule *allow, uint32_t verb)
{
    return deny->is_deny && (deny->verbs & verb) != 0 && deny->kind == allow->kind &&
           pattern_covers(&deny->name, &allow->name) &&
           (!deny->has_group || (allow->has_group && pattern_covers(&deny->group, &allow->group)));
}

static bool is_overridden(const struct rules *self, const struct rule *allow)
{
    uint32_t left = allow->verbs;
    for (size_t i = 0; i < self->count; i++) {
        for (uint32_t verb = 1; verb < UINT32_C(1) << RULE_VERB_COUNT; verb <<= 1) {
            left &= rule_overrides(&self->items[i], allow, verb) ? ~verb : UINT32_MAX;
        }
    }
    return left == 0;
}

/* May the user read some of the streams that this deny rule names? */
static bool is_still_read(const struct rules *self, uint32_t verbs, const struct rule *deny)
{
    bool is_read = (verbs & ACCESS_SUB) != 0;
    for (size_t i = 0; i < self->count; i++) {
        const struct rule *other = &self->items[i];
        if (!other->has_group && rule_overrides(other, deny, ACCESS_SUB)) {
            return false;
        }
        is_read = is_read || (!other->is_deny && (other->verbs & ACCESS_SUB) != 0 &&
                              other->kind == RULES_STREAM && !other->has_group &&
                              pattern_meets(&other->name, &deny->name));
    }
    return is_read;
}

static bool allows_nothing(const struct rules *self, uint32_t verbs)
{
    for (size_t i = 0; i < self->count; i++) {
        verbs |= self->items[i].is_deny ? 0 : self->items[i].verbs;
    }
    return verbs == 0 && self->acls == NULL;
}

static const char *deny_flaw(const struct rules *self, uint32_t verbs, const struct rule *rule)
{
    if ((verbs & ACCESS_OPERATE) != 0) {
        return (verbs & ACCESS_ROOT) != 0
                   ? "a user with the role root can change its own rules"
                   : "it does not limit what the role operator does with nodes and replicas";
    }
    if (allows_nothing(self, verbs)) {
        return "the user may do nothing at all: give it a role, or a rule that allows something";
    }
    if ((rule->verbs & ACCESS_CONSUME) != 0 && !rule->has_group && rule->kind != RULES_EXCHANGE &&
        is_still_read(self, verbs, rule)) {
        return "the user can still read these records without a group: `deny sub` stops both";
    }
    return NULL;
}

static const char *subject_flaw(const struct rules *self, const struct rule *rule)
{
    for (struct span rest = rule->name.text; rest.size != 0;) {
        struct span word = str_take(&rest, '.');
        if (span_is(word, "#") || (word.size > 1 && span_find(word, '*') != word.size)) {
            return "as in NATS, only the whole words * and > are wildcards in a subject";
        }
    }
    if (rule->is_deny && (self->kinds[RULES_SUBJECT].allowed & rule->verbs) == 0) {
        return "no rule allows this verb: for all other subjects, allow it for subject:>";
    }
    return !rule->is_deny && is_overridden(self, rule)
               ? "it allows nothing, because a deny rule covers it and always wins"
               : NULL;
}

/* Beside a role, an allow rule may still reserve an inbox, or open the stream of AMQP's relay. A
 * rule for all names was not meant to limit anything. */
static bool is_undone_by_role(const struct rule *allow, uint32_t verbs)
{
    struct pattern reserved;
    return (allow->verbs & verbs) != 0 && !rule_reserves(allow, &reserved) &&
           !span_is(allow->name.text, AMQP_RELAY_STREAM) &&
           (allow->has_group || !span_is(allow->name.text, "#"));
}

/* Rights are checked for NAME when a client says NAME._p0. */
static bool names_partition_0(const struct rule *rule)
{
    struct span name = rule_trim_hashes(rule->name.text);
    struct span suffix = span_of("._p0");
    return name.size > suffix.size && span_equal(span_after(name, name.size - suffix.size), suffix);
}

const char *rules_flaw(const struct rules *self, uint32_t verbs, size_t index)
{
    const struct rule *rule = &self->items[index];
    if (strstr(rule->text, " #") != NULL) {
        return "# begins no comment here: it is a part of the queue or the ID";
    }
    if (rule->kind == RULES_TXN) {
        return rule->is_deny ? deny_flaw(self, verbs, rule) : NULL;
    }
    if (rule->kind == RULES_SUBJECT) {
        return subject_flaw(self, rule);
    }
    if (rule->kind == RULES_STREAM && names_partition_0(rule)) {
        return "it does not apply to partition 0, whose rights are those of the whole topic: "
               "leave out ._p0";
    }
    if (rule->kind == RULES_TOPIC && (rule->verbs & ~(uint32_t) (ACCESS_PUB | ACCESS_SUB)) != 0) {
        return "only pub and sub apply to topics; a subscriber in a group needs sub";
    }
    if (rule->has_group && (rule->verbs & ACCESS_PUB) != 0) {
        return "pub does not apply to a group: leave out the part from @ on";
    }
    if (rule->has_group && (rule->verbs & ACCESS_SUB) != 0 &&
        (rule->is_deny ? is_still_read(self, verbs, rule) : (rule->verbs & ACCESS_CONSUME) == 0)) {
        return rule->is_deny ? "the user can still read these records without a group"
                             : "with a group, sub allows only its events: a member needs consume";
    }
    if (rule->is_deny) {
        return deny_flaw(self, verbs, rule);
    }
    if (is_overridden(self, rule)) {
        return "it allows nothing, because a deny rule covers it and always wins; `deny sub` also "
               "denies consume";
    }
    return is_undone_by_role(rule, verbs)
               ? "it limits nothing, because a role allows the same for all streams and topics: "
                 "leave out the role"
               : NULL;
}

/* --- `topic:` for a stream --- */

/* The rule that denies reading a subject that the stream stores, or NULL. */
static const char *subjects_denial(const struct rules *self, struct span subjects)
{
    const char *rule = NULL;
    while (rule == NULL && subjects.size != 0) {
        const struct pattern stored = {str_take(&subjects, ' '), PATTERN_MATCHER, false};
        for (size_t i = 0; rule == NULL && i < self->count; i++) {
            const struct rule *each = &self->items[i];
            bool denies = each->is_deny && each->kind == RULES_TOPIC &&
                          (each->verbs & ACCESS_SUB) != 0 && !span_is(each->name.text, "#");
            rule = denies && pattern_meets(&each->name, &stored) ? each->text : NULL;
        }
    }
    return rule;
}

const char *rules_mistaken_for(const struct rules *self, uint32_t verbs, struct span stream,
                               struct span spec)
{
    LOCAL_BUF(room);
    struct span name = stream_names_of(stream, spec, &room).written;
    struct span subjects = stream_spec_view(spec).subjects;
    /* Other users may have reason to use only the topics of that name. */
    bool judges_allows = subjects.size == 0 && rules_stream_verbs(self) == 0;
    for (uint32_t verb = ACCESS_PUB; verb <= ACCESS_SUB; verb <<= 1) {
        const struct rules_wish of_topic = {verb, RULES_TOPIC, name, {0}};
        const struct rules_wish of_stream = {verb, RULES_STREAM, stream, {0}};
        const char *rule = NULL;
        bool allows_topic = rules_allow(self, verbs, &of_topic, &rule);
        if (rule == NULL && verb == ACCESS_SUB) {
            rule = subjects_denial(self, subjects);
            allows_topic = false;
        }
        if (rule == NULL || str_ends_with(rule, ":#")) {
            continue;
        }
        uint32_t reading = verb == ACCESS_SUB ? ACCESS_CONSUME : 0;
        bool allows_stream = (rules_verbs(self, verbs, stream, spec) & (verb | reading)) != 0;
        if (allows_topic ? judges_allows && !allows_stream && rules_denial(self, &of_stream) == NULL
                         : allows_stream) {
            return rule;
        }
    }
    return NULL;
}
