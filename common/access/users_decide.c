/* users_decide: turns a request into a change of the table of users (users.h). Owns nothing. Must
 * decide below level 4 as older releases do, because each replica of the catalogue decides for
 * itself. */
#include "common/access/users.h"

#include <string.h>

#include "common/access/roles.h"
#include "common/access/rules.h"
#include "common/access/scram.h"
#include "common/access/token.h"
#include "common/base/err.h"
#include "common/base/name.h"
#include "common/wire/fields.h"
#include "common/wire/mode.h"
#include "common/wire/pb.h"
#include "common/wire/scan.h"

static const uint64_t TTL_MS_MAX = UINT64_C(100) * 365 * 24 * 3600 * 1000;

/* How much the table may hold, and what people are told at the limit. */
struct room {
    size_t users;
    size_t quotas;
    size_t bytes;
    const char *users_text;
    const char *quotas_text;
    const char *bytes_text;
};

static const struct room rooms[] = {
    {USERS_MAX, USERS_QUOTAS_MAX, USERS_BYTES_MAX,
     "a cluster can have 20,000 users: delete some first",
     "20,000 namespaces can have a quota: set the limits of some to 0 first",
     "all users, tokens, rules and quotas together can take 32 MiB: delete some first"},
    {USERS_LEVEL_2_MAX, USERS_LEVEL_2_QUOTAS_MAX, USERS_LEVEL_2_BYTES_MAX,
     "going beyond the 1,000 users of level 2", "going beyond the 4,096 quotas of level 2",
     "going beyond the 256 KiB that level 2 has for users, tokens, rules and quotas"},
};

/* The size of a user or quota in the table; 0 for NULL. */
static size_t field_size(const ProtobufCMessage *message)
{
    size_t size = message != NULL ? protobuf_c_message_get_packed_size(message) : 0;
    return message != NULL ? 1 + pb_varint_size(size) + size : 0;
}

/* Does the table have room for `after` instead of `before`? Each may be NULL. */
static int check_size(const struct users *self, const struct room *room,
                      const ProtobufCMessage *before, const ProtobufCMessage *after,
                      const char **ret_detail)
{
    bool fits = users_size(self) + field_size(after) <= room->bytes + field_size(before);
    *ret_detail = fits ? NULL : room->bytes_text;
    return fits ? 0 : ERR_QUOTA;
}

/* What is needed to change a user. */
struct draft {
    Railgun__User user;
    Railgun__UserToken token; /* the new token */
    Railgun__UserToken *tokens[USER_TOKENS_MAX];
    bool keeps_scram;
};

static int set_roles(Railgun__User *user, const Railgun__Access *change, const char **ret_detail)
{
    uint32_t verbs = 0;
    bool is_valid = change->n_roles <= USER_ROLES_MAX && change->n_roles + change->n_rules > 0;
    for (size_t i = 0; is_valid && i < change->n_roles; i++) {
        is_valid = role_find(span_of(change->roles[i]), &verbs) == 0;
    }
    if (!is_valid) {
        *ret_detail = "roles: give one or more of " ROLES_TEXT;
        return ERR_BAD_REQUEST;
    }
    if (change->n_rules > RULES_MAX) {
        *ret_detail = "a user can have 16 rules";
        return ERR_QUOTA;
    }
    for (size_t i = 0; i < change->n_rules; i++) {
        *ret_detail = rule_problem(span_of(change->rules[i]));
        if (*ret_detail != NULL) {
            return ERR_BAD_REQUEST;
        }
    }
    user->roles = change->roles;
    user->n_roles = change->n_roles;
    user->rules = change->rules;
    user->n_rules = change->n_rules;
    return 0;
}

/* Keep the tokens that have not expired. Returns ERR_QUOTA if there is no room for one more. */
static int keep_tokens(struct draft *draft, uint64_t now_us)
{
    size_t count = 0;
    for (size_t i = 0; i < draft->user.n_tokens; i++) {
        if (!user_token_is_over(draft->user.tokens[i], now_us)) {
            if (count + 1 == USER_TOKENS_MAX) {
                return ERR_QUOTA;
            }
            draft->tokens[count++] = draft->user.tokens[i];
        }
    }
    draft->user.n_tokens = count;
    draft->user.tokens = draft->tokens;
    return 0;
}

static int add_token(const struct users *self, struct draft *draft, const Railgun__Access *change,
                     uint64_t now_us, const char **ret_detail)
{
    const Railgun__UserToken *known = NULL;
    if (change->token == NULL || !user_token_is_valid(change->token)) {
        *ret_detail = "token: an id of 8 characters and a hash of 32 bytes are needed";
        return ERR_BAD_REQUEST;
    }
    if (change->has_ttl_ms && (change->ttl_ms == 0 || change->ttl_ms > TTL_MS_MAX)) {
        *ret_detail = "ttl_ms: from 1 ms to 100 years";
        return ERR_BAD_REQUEST;
    }
    if (users_find_token(self, span_of(change->token->token_id), now_us, &known) != NULL) {
        *ret_detail = "this token exists already: make another one";
        return ERR_DIFFERS;
    }
    if (keep_tokens(draft, now_us) != 0) {
        *ret_detail = "a user can have 16 tokens: revoke one first";
        return ERR_QUOTA;
    }
    draft->token.token_id = change->token->token_id;
    draft->token.has_hash = 1;
    draft->token.hash = change->token->hash;
    draft->token.has_scram = draft->keeps_scram && change->token->scram.len == SCRAM_VERIFIERS_SIZE;
    draft->token.scram = change->token->scram;
    draft->token.has_created_us = 1;
    draft->token.created_us = now_us;
    draft->token.has_expires_us = change->has_ttl_ms;
    draft->token.expires_us = change->has_ttl_ms ? now_us + change->ttl_ms * 1000 : 0;
    draft->tokens[draft->user.n_tokens++] = &draft->token;
    return 0;
}

static int revoke_token(struct draft *draft, const Railgun__Access *change, const char **ret_detail)
{
    const char *id = change->token != NULL ? change->token->token_id : NULL;
    size_t count = 0;
    for (size_t i = 0; i < draft->user.n_tokens && i < USER_TOKENS_MAX; i++) {
        if (id == NULL || strcmp(draft->user.tokens[i]->token_id, id) != 0) {
            draft->tokens[count++] = draft->user.tokens[i];
        }
    }
    if (count == draft->user.n_tokens) {
        *ret_detail = "the user has no such token";
        return ERR_NOT_FOUND;
    }
    draft->user.n_tokens = count;
    draft->user.tokens = draft->tokens;
    return 0;
}

/* Set everything of a new user except roles and tokens. */
static int name_user(const Railgun__Access *change, Railgun__User *user, uint64_t now_us,
                     const char **ret_detail)
{
    *ret_detail = name_check(span_or_empty(change->user));
    if (*ret_detail != NULL) {
        return ERR_BAD_REQUEST;
    }
    if (change->namespace_ == NULL || name_check(span_of(change->namespace_)) != NULL) {
        *ret_detail = "namespace: no valid name";
        return ERR_BAD_REQUEST;
    }
    user->name = change->user;
    user->namespace_ = change->namespace_;
    user->has_created_us = 1;
    user->created_us = now_us;
    return 0;
}

static int draft_change(const struct users *self, const Railgun__Access *change,
                        struct draft *draft, uint64_t now_us, const char **ret_detail)
{
    int result = 0;
    switch ((int) change->op) {
    case RAILGUN__ACCESS__OP__ADD_USER:
        result = name_user(change, &draft->user, now_us, ret_detail);
        result = result != 0 ? result : set_roles(&draft->user, change, ret_detail);
        return result != 0 || change->token == NULL
                   ? result
                   : add_token(self, draft, change, now_us, ret_detail);
    case RAILGUN__ACCESS__OP__SET_ROLES:
        return set_roles(&draft->user, change, ret_detail);
    case RAILGUN__ACCESS__OP__ADD_TOKEN:
        return add_token(self, draft, change, now_us, ret_detail);
    case RAILGUN__ACCESS__OP__REVOKE_TOKEN:
        return revoke_token(draft, change, ret_detail);
    case RAILGUN__ACCESS__OP__DELETE_USER:
        return 0;
    default:
        *ret_detail = "op: this is no change";
        return ERR_BAD_REQUEST;
    }
}

static int set_quota(const struct users *self, const struct room *room, const Railgun__Quota *quota,
                     struct buf *out, const char **ret_detail)
{
    if (quota == NULL || quota->namespace_ == NULL ||
        name_check(span_of(quota->namespace_)) != NULL) {
        *ret_detail = "quota: it needs a namespace with a valid name";
        return ERR_BAD_REQUEST;
    }
    const Railgun__Quota *before = users_quota(self, span_of(quota->namespace_));
    bool stays = quota_has_limits(quota);
    if (stays && before == NULL && users_quota_count(self) >= room->quotas) {
        *ret_detail = room->quotas_text;
        return ERR_QUOTA;
    }
    int result = check_size(self, room, before != NULL ? &before->base : NULL,
                            stays ? &quota->base : NULL, ret_detail);
    if (result == 0) {
        scan_pack_field(out, USER_CHANGE__QUOTA, &quota->base);
    }
    return result;
}

int users_decide(const struct users *self, const Railgun__Access *request, uint64_t now_us,
                 uint32_t level, struct buf *out, const char **ret_detail)
{
    const struct room *room = &rooms[level == CLUSTER_LEVEL_OLDEST];
    if (request->op == RAILGUN__ACCESS__OP__SET_QUOTA) {
        return set_quota(self, room, request->quota, out, ret_detail);
    }
    const char *name = or_empty(request->user);
    const Railgun__User *before = users_find(self, span_of(name));
    struct draft draft = {.user = RAILGUN__USER__INIT, .token = RAILGUN__USER_TOKEN__INIT};
    draft.keeps_scram = level >= CLUSTER_LEVEL_JOBS;
    bool is_new = request->op == RAILGUN__ACCESS__OP__ADD_USER;
    *ret_detail = NULL;
    if ((before == NULL) != is_new) {
        *ret_detail = is_new ? "there is a user of this name" : "there is no user of this name";
        return is_new ? ERR_DIFFERS : ERR_NOT_FOUND;
    }
    if (before != NULL) {
        draft.user = *before;
    }
    int result = draft_change(self, request, &draft, now_us, ret_detail);
    if (result != 0) {
        return result;
    }
    if (request->op == RAILGUN__ACCESS__OP__DELETE_USER) {
        pb_append_bytes(out, USER_CHANGE__DELETED, span_of(name));
        return 0;
    }
    if (is_new && users_count(self) >= room->users) {
        *ret_detail = room->users_text;
        return ERR_QUOTA;
    }
    result =
        check_size(self, room, before != NULL ? &before->base : NULL, &draft.user.base, ret_detail);
    if (result == 0) {
        scan_pack_field(out, USER_CHANGE__USER, &draft.user.base);
    }
    return result;
}
