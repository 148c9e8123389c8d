/* denials: see the header. Owns nothing. */
#include "common/access/denials.h"

#include "common/access/rules.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/wire/message.h"

static bool is_deny(const char *rule)
{
    return span_begins_with(span_of(rule), span_of("deny "));
}

static struct hash *set_of(char *const *texts, size_t count)
{
    struct hash *set = hash_new();
    for (size_t i = 0; i < count; i++) {
        (void) hash_put(set, span_of(texts[i]), texts[i]); /* a text may come twice */
    }
    return set;
}

/* The first rule that the request cannot lift, or NULL. */
static const char *find_unknown(const Railgun__User *user, const Railgun__Access *request)
{
    struct hash *own = set_of(user->rules, user->n_rules);
    const char *unknown = NULL;
    for (size_t i = 0; unknown == NULL && i < request->n_lifted; i++) {
        const char *rule = request->lifted[i];
        unknown = is_deny(rule) && hash_get(own, span_of(rule)) != NULL ? NULL : rule;
    }
    hash_destroy(&own);
    return unknown;
}

static int keep_rules(const Railgun__User *user, Railgun__Access *request, struct buf *room,
                      struct buf *problem)
{
    if (request->n_rules > RULES_MAX || request->n_lifted > RULES_MAX) {
        buf_append_text(problem, "a user has at most 1,000 rules");
        return ERR_QUOTA;
    }
    const char *unknown = find_unknown(user, request);
    if (unknown != NULL) {
        buf_printf(problem, "the user has no deny rule '%.*s'", RULE_SIZE_MAX, unknown);
        return ERR_BAD_REQUEST;
    }
    bool only_lifts = request->n_lifted != 0 && request->n_roles + request->n_rules == 0;
    if (only_lifts) {
        request->roles = user->roles;
        request->n_roles = user->n_roles;
        request->has_earlier_rules = true;
        request->earlier_rules = !user->current_rules;
    } else if (request->n_roles + request->n_rules == 0 && !request->has_earlier_rules) {
        return 0; /* users_decide refuses it */
    }
    struct hash *given = set_of(request->rules, request->n_rules);
    struct hash *lifted = set_of(request->lifted, request->n_lifted);
    buf_append(room, span_make(request->rules, request->n_rules * sizeof(char *)));
    for (size_t i = 0; i < user->n_rules; i++) {
        struct span rule = span_of(user->rules[i]);
        if ((only_lifts || is_deny(user->rules[i])) && hash_get(lifted, rule) == NULL &&
            hash_get(given, rule) == NULL) {
            buf_append(room, span_make(&user->rules[i], sizeof(char *)));
        }
    }
    hash_destroy(&given);
    hash_destroy(&lifted);
    request->rules = (char **) (void *) room->data;
    request->n_rules = room->size / sizeof(char *);
    request->n_lifted = 0;
    return 0;
}

static int check_bind(const struct users *users, const Railgun__User *user,
                      const Railgun__UserBinding *wanted, struct buf *problem)
{
    const Railgun__UserBinding *before = NULL;
    if (users_find_binding(users, span_or_empty(wanted->name), &before) != user) {
        return 0;
    }
    if (before->barred && !wanted->barred) {
        buf_append_text(problem, "the key is barred: first lift the bar with `adminctl user unbind "
                                 "--forget`, which lets its .creds files log in again");
    } else if (before->account != NULL && wanted->account == NULL) {
        buf_append_text(problem, "the key is bound with its account's JWT: give --account-file "
                                 "again, or unbind the key first");
    }
    return problem->size != 0 ? ERR_DIFFERS : 0;
}

/* Bars apply to the whole cluster: an account of another user may have signed for a barred key. */
static int check_delete(const Railgun__User *user, struct buf *problem)
{
    for (size_t i = 0; i < user->n_bindings; i++) {
        if (user->bindings[i]->barred) {
            buf_append_text(problem, "the user bars .creds files, which could log in again: keep "
                                     "the user, or lift each bar with `adminctl user unbind "
                                     "--forget`");
            return ERR_DIFFERS;
        }
    }
    return 0;
}

int denials_keep(const struct users *users, Railgun__Access *request, struct buf *room,
                 struct buf *problem)
{
    const Railgun__User *user = users_find(users, span_or_empty(request->user));
    if (user != NULL && request->op == RAILGUN__ACCESS__OP__SET_ROLES) {
        return keep_rules(user, request, room, problem);
    }
    if (user != NULL && request->op == RAILGUN__ACCESS__OP__DELETE_USER) {
        return check_delete(user, problem);
    }
    return user != NULL && request->op == RAILGUN__ACCESS__OP__BIND && request->binding != NULL
               ? check_bind(users, user, request->binding, problem)
               : 0;
}
