/* guest_rules: see the header. Owns nothing. Must never let a rule hold in two namespaces. */
#include "common/access/guest_rules.h"

#include "common/access/rule.h"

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
    LOCAL_BUF(room);
    return namespace_.size != 0 && guest_rules_pick(user, namespace_, &room).n_rules != 0;
}

struct rules *guest_rules_new(const Railgun__User *user, struct span namespace_)
{
    LOCAL_BUF(room);
    Railgun__User guest = guest_rules_pick(user, namespace_, &room);
    return rules_new(guest.rules, guest.n_rules);
}
