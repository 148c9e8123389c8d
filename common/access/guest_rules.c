/* guest_rules: see the header. Must never let a rule hold in two namespaces. */
#include "common/access/guest_rules.h"

#include "common/access/roles.h"
#include "common/access/rule.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/str.h"

/* Read a rule. A rule that cannot be read names no namespace. */
static struct rule rule_of(const char *text)
{
    struct rule rule;
    return rule_read(span_of(text), &rule) == NULL ? rule : (struct rule){0};
}

enum { ALLOWS = 1, DENIES = 2 };

/* Does a rule of these kinds name a namespace? */
static bool has_rule(char *const *texts, size_t count, unsigned kinds)
{
    for (size_t i = 0; i < count; i++) {
        struct rule rule = rule_of(texts[i]);
        if (rule.namespace_.size != 0 && (kinds & (rule.is_deny ? DENIES : ALLOWS)) != 0) {
            return true;
        }
    }
    return false;
}

bool guest_rules_exist(char *const *texts, size_t count)
{
    return has_rule(texts, count, ALLOWS | DENIES);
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

bool guest_rules_have_deny(const Railgun__User *user)
{
    return has_rule(user->rules, user->n_rules, DENIES);
}

/* --- the index --- */

/* A user's rules for one namespace. */
struct guest {
    char **texts; /* they are borrowed from the user */
    size_t count;
    size_t capacity;
    bool has_allow;
    struct rules *rules; /* NULL until they are needed */
};

struct hash *guest_index_new(const Railgun__User *user)
{
    struct hash *index = hash_new();
    for (size_t i = 0; i < user->n_rules; i++) {
        struct rule rule = rule_of(user->rules[i]);
        if (rule.namespace_.size == 0) {
            continue;
        }
        struct guest *guest = hash_get(index, rule.namespace_);
        if (guest == NULL) {
            guest = MEM_NEW(struct guest);
            (void) hash_put(index, rule.namespace_, guest); /* the key is new */
        }
        MEM_GROW(guest->texts, guest->count, guest->capacity, 4);
        guest->texts[guest->count++] = user->rules[i];
        guest->has_allow |= !rule.is_deny;
    }
    return index;
}

void guest_index_destroy(struct hash **index)
{
    HASH_EACH (struct guest, guest, *index) {
        rules_destroy(&guest->rules);
        mem_free(guest->texts);
    }
    hash_destroy_all(index);
}

bool guest_rules_admit(const struct users *users, const Railgun__User *user, struct span namespace_)
{
    const struct guest *guest = hash_get(users_guest_index(users, user), namespace_);
    return guest != NULL && guest->has_allow;
}

struct rights rights_in_namespace(const struct users *users, const Railgun__User *user,
                                  struct span namespace_)
{
    const char *home = or_empty(user->namespace_);
    if ((user_verbs(user) & ACCESS_OPERATE) != 0 || span_is(namespace_, home) ||
        (home[0] == '\0' && span_is(namespace_, NAME_NAMESPACE))) {
        return (struct rights){user_verbs(user), rules_ref(users_rules(users, user))};
    }
    struct guest *guest = hash_get(users_guest_index(users, user), namespace_);
    if (guest == NULL) {
        return (struct rights){0};
    }
    if (guest->rules == NULL) {
        guest->rules = rules_new(guest->texts, guest->count);
    }
    return (struct rights){.rules = rules_ref(guest->rules)};
}

void rights_release(struct rights *self)
{
    rules_destroy(&self->rules);
}
