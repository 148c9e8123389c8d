/* saved_users: see the header. Tokens are copied as their hashes, so programs keep theirs. */
#include "adminctl/store/saved_users.h"

#include "common/access/users.h"
#include "common/base/clock.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/request.h"
#include "adminctl/spec/long_bindings.h"

/* Make a change, unless it was made before. */
static int change(struct ctl *ctl, const Railgun__Access *request, const char *what,
                  bool *ret_is_new)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    int error = ASK_QUIETLY(ctl, request, NULL, &refusal);
    *ret_is_new = error == 0;
    if (error != 0 && error != ERR_DIFFERS) {
        return ask_explain(ctl, error, refusal, what);
    }
    return 0;
}

/* --- users --- */

static bool is_over(const Railgun__UserToken *token, uint64_t now_us)
{
    return token->expires_us != 0 && token->expires_us < now_us + 1000;
}

static void put_token(Railgun__Access *request, Railgun__UserToken *token, uint64_t now_us)
{
    request->token = token;
    request->has_ttl_ms = token->expires_us != 0;
    request->ttl_ms = token->expires_us != 0 ? (token->expires_us - now_us) / 1000 : 0;
}

/* A user is also refused as DIFFERS if another one has taken an identity of it. */
static int check_exists(struct ctl *ctl, const Railgun__User *user)
{
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS),
                               .user = user->name};
    int error = ASK_QUIETLY(ctl, &request, NULL, NULL);
    return error != ERR_NOT_FOUND
               ? ask_explain(ctl, error, NULL, "restore a user")
               : ctl_fail_with(ERR_DIFFERS,
                               "its name or one of its identities is bound to another user",
                               "find that with `adminctl user bindings`, and unbind it",
                               "cannot restore user '%s'", user->name);
}

/* A user that exists gets only the tokens that were made after `since_us`. */
static int add_user(struct ctl *ctl, const Railgun__User *user, uint64_t since_us, uint64_t *made)
{
    uint64_t now_us = timesource_real_us(timesource_system());
    Railgun__Access request = {
        MESSAGE(access),
        WITH(op, RAILGUN__ACCESS__OP__ADD_USER),
        .user = user->name,
        .namespace_ = user->namespace_,
        .roles = user->roles,
        .n_roles = user->n_roles,
        .rules = user->rules,
        .n_rules = user->n_rules,
        .acls = user->acls,
        .n_acls = user->n_acls,
        .bindings = user->bindings,
        .n_bindings = user->n_bindings,
        WITH(earlier_rules, !user->current_rules),
    };
    bool is_new = false;
    size_t next = 0;
    while (next < user->n_tokens && is_over(user->tokens[next], now_us)) {
        next++;
    }
    if (next < user->n_tokens) { /* if the command is interrupted, the user has a token */
        put_token(&request, user->tokens[next], now_us);
    }
    int result = change(ctl, &request, "restore a user", &is_new);
    if (result == 0 && !is_new) {
        result = check_exists(ctl, user);
    }
    *made += is_new;
    for (size_t i = is_new ? next + 1 : next; result == 0 && i < user->n_tokens; i++) {
        bool is_added = false;
        if (is_over(user->tokens[i], now_us) ||
            (!is_new && user->tokens[i]->created_us <= since_us)) {
            continue;
        }
        request = (Railgun__Access){MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__ADD_TOKEN),
                                    .user = user->name};
        put_token(&request, user->tokens[i], now_us);
        result = change(ctl, &request, "restore the token of a user", &is_added);
    }
    return result;
}

int lost_access_user(struct ctl *ctl, const Railgun__User *user, uint64_t since_us)
{
    return add_user(ctl, user, since_us, &(uint64_t){0});
}

static int add_quotas(struct ctl *ctl, const struct users *users, uint64_t *made)
{
    LOCAL_MESSAGE(Railgun__AccessOk, known);
    struct hash *names = hash_new();
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__QUOTAS)};
    int result = access_fetch(ctl, &request, "list the quotas", &known);
    for (size_t i = 0; result == 0 && i < known->n_quotas; i++) {
        (void) hash_put(names, span_of(known->quotas[i]->namespace_), known); /* each comes once */
    }
    request.op = RAILGUN__ACCESS__OP__SET_QUOTA;
    for (size_t i = 0; result == 0 && i < users_quota_count(users); i++) {
        Railgun__Quota quota = *users_quota_at(users, i);
        bool is_new = false;
        request.quota = &quota;
        if (hash_get(names, span_of(quota.namespace_)) == NULL) {
            result = change(ctl, &request, "restore a quota", &is_new);
            *made += is_new;
        }
    }
    hash_destroy(&names);
    return result;
}

int lost_access_users(struct ctl *ctl, struct span table, struct lost_access *made)
{
    struct users *users = users_new();
    int result = users_set(users, table) == 0
                     ? 0
                     : ctl_refuse(ERR_BAD_FORMAT, "the copy of the users is damaged");
    for (size_t i = 0; result == 0 && i < users_count(users); i++) {
        result = add_user(ctl, users_at(users, i), UINT64_MAX, &made->users);
    }
    result = result == 0 ? add_quotas(ctl, users, &made->quotas) : result;
    users_destroy(&users);
    return result;
}

/* --- exchanges --- */

int lost_access_exchange(struct ctl *ctl, struct span message, struct lost_access *made)
{
    LOCAL_MESSAGE(Railgun__CatalogExchange, exchange);
    LOCAL_MESSAGE(Railgun__EnsureOk, answer);
    if (SCAN_UNPACK(message, railgun__catalog_exchange, &exchange) != 0) {
        return ctl_refuse(ERR_BAD_FORMAT, "the copy of an exchange is damaged");
    }
    Railgun__Ensure request = {
        MESSAGE(ensure),
        WITH(kind, RAILGUN__KIND__KIND_EXCHANGE),
        WITH(mode, RAILGUN__ENSURE__MODE__MODE_CREATE_ONLY),
        .name = exchange->name,
        WITH(version, exchange->version),
        .exchange = exchange->spec,
    };
    int result = long_bindings_ensure(ctl, &request, "restore an exchange", &answer);
    made->exchanges += result == 0 && answer->result == RAILGUN__ENSURE_OK__RESULT__CREATED;
    return result;
}

/* --- locks --- */

/* `group` is NULL for the locks of the stream. */
static int lock(struct ctl *ctl, char *stream, char *group, char **paths, size_t count)
{
    LOCAL_MESSAGE(Railgun__Error, refusal);
    if (count == 0) {
        return 0;
    }
    Railgun__Lock request = {
        MESSAGE(lock),
        WITH(kind, group != NULL ? RAILGUN__KIND__KIND_GROUP : RAILGUN__KIND__KIND_STREAM),
        .name = stream,
        .group = group,
        .paths = paths,
        .n_paths = count,
    };
    int error = ASK_QUIETLY(ctl, &request, NULL, &refusal);
    if (error != 0 && error != ERR_NOT_FOUND) { /* the state of the stream may lack the group */
        return ask_explain(ctl, error, refusal, "restore locks");
    }
    return 0;
}

int lost_access_locks(struct ctl *ctl, const struct lost_entry *entry)
{
    Railgun__CatalogStream *stream = entry->stream;
    int result = lock(ctl, stream->name, NULL, stream->locked, stream->n_locked);
    for (size_t i = 0; result == 0 && i < entry->group_count; i++) {
        Railgun__CatalogGroup *group = entry->groups[i];
        result = lock(ctl, stream->name, group->name, group->locked, group->n_locked);
    }
    return result;
}

int lost_settings(struct ctl *ctl, const struct cluster_settings *settings)
{
    Railgun__ClusterSettings wanted = {MESSAGE(cluster_settings),
                                       .repair_after_ms = cluster_repair_after_ms(settings)};
    wanted.has_repair_after_ms = wanted.repair_after_ms != CLUSTER_REPAIR_AFTER_MS;
    wanted.leaves = cluster_leaves(settings);
    wanted.has_leaves = wanted.leaves != CLUSTER_LEAVES;
    wanted.has_balance = settings->is_balance_off;
    wanted.copy_rate = cluster_copy_rate(settings);
    wanted.has_copy_rate = wanted.copy_rate != CLUSTER_COPY_RATE;
    wanted.erase_within_ms = cluster_erase_within_ms(settings);
    wanted.has_erase_within_ms = wanted.erase_within_ms != CLUSTER_ERASE_WITHIN_MS;
    Railgun__Cluster request = {MESSAGE(cluster), WITH(op, RAILGUN__CLUSTER__OP__SET),
                                .settings = &wanted};
    return wanted.has_repair_after_ms || wanted.has_leaves || wanted.has_balance ||
                   wanted.has_copy_rate || wanted.has_erase_within_ms
               ? ASK(ctl, &request, "restore the settings of the cluster", NULL)
               : 0;
}
