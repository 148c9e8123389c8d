/* users_decide: turns a request into a change of the table of users (users.h). Owns nothing. Must
 * decide old entries by the rules of their level (common/wire/old_levels.h), because each replica
 * of the catalogue decides for itself. */
#include "common/access/users.h"

#include <string.h>

#include "common/access/draft.h"
#include "common/access/guest_rules.h"
#include "common/access/roles.h"
#include "common/access/rules.h"
#include "common/access/scram.h"
#include "common/access/token.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"
#include "common/wire/mode.h"
#include "common/wire/old_levels.h"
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

/* --- drafts --- */

void *draft_memory(struct draft *self, size_t size)
{
    MEM_GROW(self->blocks, self->block_count, self->block_capacity, 8);
    self->blocks[self->block_count] = mem_new(size);
    return self->blocks[self->block_count++];
}

void *draft_array(struct draft *self, size_t count)
{
    return draft_memory(self, (count + 1) * sizeof(void *));
}

int draft_refuse(struct draft *self, int error, const char *detail)
{
    self->detail = detail;
    return error;
}

static void draft_release(struct draft *self)
{
    for (size_t i = 0; i < self->block_count; i++) {
        mem_free(self->blocks[i]);
    }
    mem_free(self->blocks);
}

/* --- rights and tokens --- */

/* Does the request restore rules that were saved below level 5? Old entries do not say that they
 * restore, but only then their token has a time. */
static bool has_earlier_rules(const Railgun__Access *change)
{
    return change->earlier_rules ||
           (!change->has_earlier_rules && change->token != NULL && change->token->has_created_us);
}

static int check_guest_rules(struct draft *draft)
{
    const Railgun__User *user = &draft->user;
    if (!guest_rules_exist(user->rules, user->n_rules)) {
        return 0;
    }
    if (draft->level < CLUSTER_LEVEL_SEVEN) {
        return draft_refuse(draft, ERR_UNSUPPORTED, GUEST_RULES_OF_LEVEL_7);
    }
    if ((user_verbs(user) & ACCESS_OPERATE) != 0) {
        return draft_refuse(draft, ERR_BAD_REQUEST,
                            "an operator's rules hold in all namespaces: leave out the namespace");
    }
    LOCAL_BUF(room);
    return guest_rules_pick(user, span_of(user->namespace_), &room).n_rules != 0
               ? draft_refuse(draft, ERR_BAD_REQUEST,
                              "a rule names the user's own namespace: leave that out")
               : 0;
}

static int set_roles(struct draft *draft, const Railgun__Access *change)
{
    Railgun__User *user = &draft->user;
    uint32_t verbs = 0;
    bool is_current = !old_rule_holds(OLD_NARROW_ACCESS_RULES, draft->level);
    bool may_have_none = is_current && change->has_earlier_rules; /* a restore */
    bool is_valid = change->n_roles <= USER_ROLES_MAX &&
                    (change->n_roles + change->n_rules > 0 || may_have_none);
    user->has_current_rules = user->current_rules = is_current && !has_earlier_rules(change);
    for (size_t i = 0; is_valid && i < change->n_roles; i++) {
        is_valid = role_find(span_of(change->roles[i]), &verbs) == 0;
    }
    if (!is_valid) {
        return draft_refuse(draft, ERR_BAD_REQUEST, "roles: give one or more of " ROLES_TEXT);
    }
    user->roles = change->roles;
    user->n_roles = change->n_roles;
    user->rules = change->rules;
    user->n_rules = change->n_rules;
    const char *problem = rules_problem(user);
    if (problem != NULL) {
        return draft_refuse(draft, user->n_rules > RULES_MAX ? ERR_QUOTA : ERR_BAD_REQUEST,
                            problem);
    }
    if (old_rule_holds(OLD_NO_EXCHANGE_RULES, draft->level) &&
        rules_need_level_6(user->rules, user->n_rules)) {
        return draft_refuse(draft, ERR_UNSUPPORTED, "a rule with exchange:");
    }
    if (!user->current_rules && rules_need_level_5(user->rules, user->n_rules)) {
        return draft_refuse(draft, ERR_UNSUPPORTED,
                            "a user with over 16 rules, a prefix, txn: or subject:");
    }
    return check_guest_rules(draft);
}

/* Keep the tokens that have not expired, in an array with room for one more. */
static void keep_tokens(struct draft *draft)
{
    Railgun__UserToken **tokens = draft_array(draft, draft->user.n_tokens + 1);
    size_t count = 0;
    for (size_t i = 0; i < draft->user.n_tokens; i++) {
        if (!user_token_is_over(draft->user.tokens[i], draft->now_us)) {
            tokens[count++] = draft->user.tokens[i];
        }
    }
    draft->user.n_tokens = count;
    draft->user.tokens = tokens;
}

static int add_token(struct draft *draft, const Railgun__Access *change)
{
    const Railgun__UserToken *given = change->token;
    const Railgun__UserToken *known = NULL;
    if (given == NULL || !user_token_is_valid(given)) {
        return draft_refuse(draft, ERR_BAD_REQUEST,
                            "token: an id of 8 characters and a hash of 32 bytes are needed");
    }
    if (change->has_ttl_ms && (change->ttl_ms == 0 || change->ttl_ms > TTL_MS_MAX)) {
        return draft_refuse(draft, ERR_BAD_REQUEST, "ttl_ms: from 1 ms to 100 years");
    }
    if (users_find_token(draft->users, span_of(given->token_id), draft->now_us, &known) != NULL) {
        return draft_refuse(draft, ERR_DIFFERS, "this token exists already: make another one");
    }
    keep_tokens(draft);
    if (draft->user.n_tokens >= USER_TOKENS_MAX) {
        return draft_refuse(draft, ERR_QUOTA, "a user can have 16 tokens: revoke one first");
    }
    Railgun__UserToken *token = draft_memory(draft, sizeof(*token));
    *token = (Railgun__UserToken){MESSAGE(user_token), .token_id = given->token_id,
                                  WITH(hash, given->hash), WITH(created_us, draft->now_us)};
    token->has_scram = !old_rule_holds(OLD_TOKENS_LACK_SCRAM, draft->level) &&
                       given->scram.len == SCRAM_VERIFIERS_SIZE;
    token->scram = given->scram;
    token->has_expires_us = change->has_ttl_ms;
    token->expires_us = change->has_ttl_ms ? draft->now_us + change->ttl_ms * 1000 : 0;
    draft->user.tokens[draft->user.n_tokens++] = token;
    return 0;
}

static int revoke_token(struct draft *draft, const Railgun__Access *change)
{
    const char *id = change->token != NULL ? change->token->token_id : NULL;
    Railgun__UserToken **tokens = draft_array(draft, draft->user.n_tokens);
    size_t count = 0;
    for (size_t i = 0; i < draft->user.n_tokens; i++) {
        if (id == NULL || strcmp(draft->user.tokens[i]->token_id, id) != 0) {
            tokens[count++] = draft->user.tokens[i];
        }
    }
    if (count == draft->user.n_tokens) {
        return draft_refuse(draft, ERR_NOT_FOUND, "the user has no such token");
    }
    draft->user.n_tokens = count;
    draft->user.tokens = tokens;
    return 0;
}

/* --- requests --- */

int draft_name_user(struct draft *self, char *name, char *namespace_)
{
    self->detail = name_check(span_or_empty(name));
    if (self->detail != NULL) {
        return ERR_BAD_REQUEST;
    }
    if (namespace_ == NULL || name_check(span_of(namespace_)) != NULL) {
        return draft_refuse(self, ERR_BAD_REQUEST, "namespace: no valid name");
    }
    if (users_find_identity(self->users, "password", span_of(name), NULL) != NULL) {
        return draft_refuse(self, ERR_DIFFERS,
                            "another user logs in with this name and a password");
    }
    self->user = (Railgun__User){MESSAGE(user), .name = name, .namespace_ = namespace_,
                                 WITH(created_us, self->now_us)};
    return 0;
}

static int add_user(struct draft *draft, const Railgun__Access *change)
{
    int result = draft_name_user(draft, change->user, change->namespace_);
    if (result == 0 && !old_rule_holds(OLD_NO_IDENTITIES, draft->level)) {
        result = draft_restore_bindings(draft, change);
        result = result != 0 ? result : draft_add_acls(draft, change);
    }
    result = result != 0 ? result : set_roles(draft, change);
    return result != 0 || change->token == NULL ? result : add_token(draft, change);
}

static int draft_change(struct draft *draft, const Railgun__Access *change)
{
    const Railgun__User *before = users_find(draft->users, span_or_empty(change->user));
    if (change->op == RAILGUN__ACCESS__OP__ADD_USER) {
        return before == NULL ? add_user(draft, change)
                              : draft_refuse(draft, ERR_DIFFERS, "there is a user of this name");
    }
    if (change->op >= RAILGUN__ACCESS__OP__BIND &&
        old_rule_holds(OLD_NO_IDENTITIES, draft->level)) {
        return draft_refuse(draft, ERR_UNSUPPORTED, "a user with an outside identity or an ACL");
    }
    if (change->op >= RAILGUN__ACCESS__OP__ADD_ACLS &&
        change->op <= RAILGUN__ACCESS__OP__SET_SCRAM) {
        return draft_for_kafka(draft, change);
    }
    if (before == NULL) {
        return draft_refuse(draft, ERR_NOT_FOUND, "there is no user of this name");
    }
    draft->user = *before;
    switch ((int) change->op) {
    case RAILGUN__ACCESS__OP__SET_ROLES:
        return set_roles(draft, change);
    case RAILGUN__ACCESS__OP__ADD_TOKEN:
        return add_token(draft, change);
    case RAILGUN__ACCESS__OP__REVOKE_TOKEN:
        return revoke_token(draft, change);
    case RAILGUN__ACCESS__OP__BIND:
        return draft_bind(draft, change->binding);
    case RAILGUN__ACCESS__OP__UNBIND:
        return draft_unbind(draft, change->binding);
    case RAILGUN__ACCESS__OP__DELETE_USER:
        return draft_delete_user(draft);
    default:
        return draft_refuse(draft, ERR_BAD_REQUEST, "op: this is no change");
    }
}

/* Append the user as a change, if the table has room for it. */
static int draft_finish(struct draft *draft, const struct room *room, struct buf *out)
{
    const Railgun__User *before = users_find(draft->users, span_of(draft->user.name));
    if (before == NULL && users_count(draft->users) >= room->users) {
        return draft_refuse(draft, ERR_QUOTA, room->users_text);
    }
    int result = check_size(draft->users, room, before != NULL ? &before->base : NULL,
                            &draft->user.base, &draft->detail);
    if (result == 0) {
        scan_pack_field(out, USER_CHANGE__USER, &draft->user.base);
    }
    return result;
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
    const struct room *room = &rooms[old_rule_holds(OLD_FEW_USERS, level)];
    if (request->op == RAILGUN__ACCESS__OP__SET_QUOTA) {
        return set_quota(self, room, request->quota, out, ret_detail);
    }
    struct draft draft = {.users = self, .level = level, .now_us = now_us};
    int result = draft_change(&draft, request);
    if (result == 0 && draft.is_deleted) {
        pb_append_bytes(out, USER_CHANGE__DELETED, span_of(draft.user.name));
    } else if (result == 0) {
        result = draft_finish(&draft, room, out);
    }
    *ret_detail = draft.detail;
    draft_release(&draft);
    return result;
}
