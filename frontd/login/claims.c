/* claims: see the header. Owns nothing. The order of a token's claims must never decide which user
 * logs in, and one bound claim must never lift the deny rules that another brings. */
#include "frontd/login/claims.h"

#include "common/access/acls.h"
#include "common/access/binding.h"
#include "common/access/roles.h"
#include "common/base/err.h"
#include "common/base/str.h"

#include "frontd/login/jwt_part.h"

enum { DEPTH_MAX = 8, PERSON_BYTES_MAX = 256 };

struct span claims_person(const json_t *claims, struct span subject)
{
    static const char *const names[] = {"email", "preferred_username", "upn"};
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++) {
        struct span name = jwt_text(claims, names[i]);
        if (name.size != 0 && name.size <= PERSON_BYTES_MAX) {
            return name;
        }
    }
    return subject;
}

/* --- the bound claims --- */

struct match {
    const Railgun__User *user;
    const char *binding;
};

struct search {
    const struct users *users;
    const char *issuer;
    struct buf name;    /* "claim:" and the path to the current value */
    struct buf matches; /* struct match, one for each user */
};

/* Remember the user, with the first of its matching bindings in the order of the alphabet. */
static void add_match(struct search *self, struct match found)
{
    struct match *matches = (struct match *) (void *) self->matches.data;
    for (size_t i = 0; i < self->matches.size / sizeof(found); i++) {
        if (matches[i].user == found.user) {
            matches[i] = strcmp(found.binding, matches[i].binding) < 0 ? found : matches[i];
            return;
        }
    }
    buf_append(&self->matches, span_make(&found, sizeof(found)));
}

static void look_up(struct search *self, const json_t *value)
{
    const Railgun__UserBinding *binding = NULL;
    size_t path_size = self->name.size;
    if (!json_is_string(value)) {
        return;
    }
    buf_printf(&self->name, "=%s", json_string_value(value));
    const Railgun__User *user = users_find_binding(self->users, buf_span(&self->name), &binding);
    if (user != NULL && span_is(span_or_empty(binding->issuer), self->issuer)) {
        add_match(self, (struct match){user, binding->name});
    }
    self->name.size = path_size;
}

/* Look up each text in the object, also in its lists and inner objects. A member whose name has a
 * '=' is left out, because that name could pass for another claim with a part of its value. */
static void visit(struct search *self, json_t *object,
                  unsigned depth) /* NOLINT(misc-no-recursion) */
{
    size_t path_size = self->name.size;
    const char *key = NULL;
    json_t *value = NULL;
    json_object_foreach(object, key, value)
    {
        if (strchr(key, '=') != NULL || path_size + strlen(key) >= BINDING_NAME_MAX) {
            continue;
        }
        buf_printf(&self->name, "%s%s", depth != 0 ? "." : "", key);
        look_up(self, value);
        for (size_t i = 0; i < json_array_size(value); i++) {
            look_up(self, json_array_get(value, i));
        }
        if (json_is_object(value) && depth + 1 < DEPTH_MAX) {
            visit(self, value, depth + 1);
        }
        self->name.size = path_size;
    }
}

/* --- the choice between users --- */

static bool has_deny(const Railgun__User *user)
{
    bool denies = false;
    for (size_t i = 0; i < user->n_rules; i++) {
        denies = denies || !span_begins_with(str_trim(span_of(user->rules[i])), span_of("allow"));
    }
    for (size_t i = 0; i < user->n_acls; i++) {
        denies = denies || user->acls[i]->permission == ACL_DENY;
    }
    return denies;
}

/* Does `user` have all roles of `other`, so that no rule of `other` is lost? An operator may do all
 * that an allow rule can give, in every namespace. */
static bool includes(const Railgun__User *user, const Railgun__User *other)
{
    uint32_t verbs = user_verbs(user);
    if (user == other) {
        return true;
    }
    if ((user_verbs(other) & ~verbs) != 0) {
        return false;
    }
    if ((verbs & ACCESS_OPERATE) != 0) {
        return !has_deny(other);
    }
    return other->n_rules + other->n_acls == 0 && strcmp(user->namespace_, other->namespace_) == 0;
}

static int compare_matches(const void *a, const void *b)
{
    return strcmp(((const struct match *) a)->user->name, ((const struct match *) b)->user->name);
}

/* Append the binding of the first user, by name, that includes all others. */
static int choose(struct match *matches, size_t count, struct buf *binding, struct buf *why)
{
    qsort(matches, count, sizeof(*matches), compare_matches);
    const struct match *best = &matches[0];
    for (size_t i = 1; i < count; i++) {
        best = includes(best->user, matches[i].user) ? best : &matches[i];
    }
    for (size_t i = 0; i < count; i++) {
        if (!includes(best->user, matches[i].user)) {
            buf_printf(why,
                       "its claims are bound to several users, such as %s and %s, and none has "
                       "the rights of all: bind its subject to one",
                       matches[i].user->name, best->user->name);
            return ERR_DIFFERS;
        }
    }
    buf_append_text(binding, best->binding);
    return 0;
}

int claims_find_binding(const struct users *users, const char *issuer, json_t *claims,
                        struct buf *binding, struct buf *why)
{
    struct search self = {.users = users, .issuer = issuer};
    buf_append_text(&self.name, "claim:");
    visit(&self, claims, 0);
    size_t count = self.matches.size / sizeof(struct match);
    struct match *matches = (struct match *) (void *) self.matches.data;
    int result = count != 0 ? choose(matches, count, binding, why) : ERR_NOT_FOUND;
    buf_release(&self.name);
    buf_release(&self.matches);
    return result;
}
