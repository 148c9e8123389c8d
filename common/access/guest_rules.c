/* guest_rules: see the header. Owns nothing. Must never let a rule hold in two namespaces. */
#include "common/access/guest_rules.h"

#include "common/access/roles.h"
#include "common/access/rule.h"
#include "common/base/name.h"
#include "common/base/str.h"

/* Read a rule. A rule that cannot be read names no namespace. */
static struct rule rule_of(const char *text)
{
    struct rule rule;
    return rule_read(span_of(text), &rule) == NULL ? rule : (struct rule){0};
}

enum { ALLOWS = 1, DENIES = 2 };

/* Does a rule of these kinds name the namespace? NULL stands for any namespace. */
static bool has_rule(char *const *texts, size_t count, unsigned kinds,
                     const struct span *namespace_)
{
    for (size_t i = 0; i < count; i++) {
        struct rule rule = rule_of(texts[i]);
        if (rule.namespace_.size != 0 && (kinds & (rule.is_deny ? DENIES : ALLOWS)) != 0 &&
            (namespace_ == NULL || span_equal(rule.namespace_, *namespace_))) {
            return true;
        }
    }
    return false;
}

bool guest_rules_exist(char *const *texts, size_t count)
{
    return has_rule(texts, count, ALLOWS | DENIES, NULL);
}

Railgun__User guest_rules_pick(const Railgun__User *user, struct span namespace_, struct buf *room)
{
    Railgun__User copy = *user;
    for (size_t i = 0; i < user->n_rules; i++) {
        if (span_equal(rule_of(user->rules[i]).namespace_, namespace_)) {
            buf_append(room, span_make(&user->rules[i], sizeof(char *)));
        }
    }
    copy.rules = (char **) (void *) room->data;
    copy.n_rules = room->size / sizeof(char *);
    return copy;
}

bool guest_rules_admit(const Railgun__User *user, struct span namespace_)
{
    return has_rule(user->rules, user->n_rules, ALLOWS, &namespace_);
}

bool guest_rules_have_deny(const Railgun__User *user)
{
    return has_rule(user->rules, user->n_rules, DENIES, NULL);
}

struct rights rights_in_namespace(const struct users *users, const Railgun__User *user,
                                  struct span namespace_)
{
    LOCAL_BUF(room);
    const char *home = or_empty(user->namespace_);
    if ((user_verbs(user) & ACCESS_OPERATE) != 0 || span_is(namespace_, home) ||
        (home[0] == '\0' && span_is(namespace_, NAME_NAMESPACE))) {
        return (struct rights){user_verbs(user), rules_ref(users_rules(users, user))};
    }
    Railgun__User guest = guest_rules_pick(user, namespace_, &room);
    return (struct rights){.rules = rules_new(guest.rules, guest.n_rules)};
}

void rights_release(struct rights *self)
{
    rules_destroy(&self->rules);
}
