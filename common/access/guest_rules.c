/* guest_rules: see the header. Owns nothing. Must never let a rule hold in two namespaces. */
#include "common/access/guest_rules.h"

#include "common/access/roles.h"
#include "common/access/rule.h"
#include "common/base/name.h"
#include "common/base/str.h"

/* Empty if the rule names none. A rule that cannot be read belongs to the user's own namespace. */
static struct span namespace_of(const char *text)
{
    struct rule rule;
    return rule_read(span_of(text), &rule) == NULL ? rule.namespace_ : span_of("");
}

bool guest_rules_exist(char *const *texts, size_t count)
{
    for (size_t i = 0; i < count; i++) {
        if (namespace_of(texts[i]).size != 0) {
            return true;
        }
    }
    return false;
}

Railgun__User guest_rules_pick(const Railgun__User *user, struct span namespace_, struct buf *room)
{
    Railgun__User copy = *user;
    for (size_t i = 0; i < user->n_rules; i++) {
        if (span_equal(namespace_of(user->rules[i]), namespace_)) {
            buf_append(room, span_make(&user->rules[i], sizeof(char *)));
        }
    }
    copy.rules = (char **) (void *) room->data;
    copy.n_rules = room->size / sizeof(char *);
    return copy;
}

bool guest_rules_admit(const Railgun__User *user, struct span namespace_)
{
    for (size_t i = 0; namespace_.size != 0 && i < user->n_rules; i++) {
        struct rule rule;
        if (rule_read(span_of(user->rules[i]), &rule) == NULL && !rule.is_deny &&
            span_equal(rule.namespace_, namespace_)) {
            return true;
        }
    }
    return false;
}

bool guest_rules_have_deny(const Railgun__User *user)
{
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rule rule;
        if (rule_read(span_of(user->rules[i]), &rule) == NULL && rule.is_deny &&
            rule.namespace_.size != 0) {
            return true;
        }
    }
    return false;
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
