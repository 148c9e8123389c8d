/* draft_bindings: decides changes of a user's bindings (draft.h). Owns nothing. Must never let two
 * users have the same identity, or store a field that it has not checked. */
#include "common/access/draft.h"

#include "common/access/binding.h"
#include "common/access/nkey.h"
#include "common/access/password.h"
#include "common/access/principal.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/wire/message.h"
#include "common/wire/mode.h"
#include "common/wire/old_levels.h"

enum { SCRAM_HASHES = 2, ISSUER_SIZE_MAX = 1024 };

/* --- one binding --- */

static char nkey_kind_of(const Railgun__UserBinding *binding)
{
    struct span key = {0};
    if (binding_kind_of(span_of(binding->name), &key) != BINDING_NKEY) {
        return 0;
    }
    return nkey_kind(key);
}

/* Make a binding with only its name and time. *ret_before: the one that the user has, or NULL. */
static int binding_begin(struct draft *self, const Railgun__UserBinding *given,
                         Railgun__UserBinding **ret_binding,
                         const Railgun__UserBinding **ret_before)
{
    LOCAL_BUF(name);
    struct span login = {0};
    self->detail = binding_normalize(span_or_empty(given != NULL ? given->name : NULL), &name);
    if (self->detail != NULL) {
        return ERR_BAD_REQUEST;
    }
    *ret_before = NULL;
    const Railgun__User *owner = users_find_binding(self->users, buf_span(&name), ret_before);
    if (owner != NULL && strcmp(owner->name, self->user.name) != 0) {
        self->detail = (*ret_before)->barred ? "another user has barred this key, for all users"
                                             : "this identity belongs to another user";
        return ERR_DIFFERS;
    }
    if (binding_kind_of(buf_span(&name), &login) == BINDING_PASSWORD &&
        !span_is(login, self->user.name) && users_find(self->users, login) != NULL) {
        self->detail = "this is the name of another user";
        return ERR_DIFFERS;
    }
    *ret_binding = draft_memory(self, sizeof(**ret_binding));
    **ret_binding = (Railgun__UserBinding){MESSAGE(user_binding), WITH(created_us, self->now_us),
                                           .name = draft_memory(self, name.size + 1)};
    span_copy((*ret_binding)->name, buf_span(&name));
    return 0;
}

static int take_password(struct draft *self, const Railgun__UserBinding *given,
                         Railgun__UserBinding *binding)
{
    self->detail = password_problem(given);
    if (self->detail != NULL) {
        return ERR_BAD_REQUEST;
    }
    if (given->has_salted && old_rule_holds(OLD_NO_SALTED_PASSWORDS, self->level)) {
        return draft_refuse(self, ERR_UNSUPPORTED, "a password with RabbitMQ's hash");
    }
    binding->has_salted = given->has_salted;
    binding->salted = given->salted;
    binding->bcrypt = given->bcrypt;
    binding->scram = draft_array(self, given->n_scram);
    for (size_t i = 0; i < given->n_scram; i++) {
        Railgun__UserScram *scram = draft_memory(self, sizeof(*scram));
        *scram = *given->scram[i];
        scram->base.n_unknown_fields = 0;
        binding->scram[binding->n_scram++] = scram;
    }
    return 0;
}

/* Copy the fields that this kind of binding has. */
static int binding_fill(struct draft *self, const Railgun__UserBinding *given,
                        Railgun__UserBinding *binding)
{
    enum binding_kind kind = binding_kind_of(span_of(binding->name), NULL);
    size_t issuer_size = strlen(or_empty(given->issuer));
    bool has_issuer = kind == BINDING_OIDC || kind == BINDING_CLAIM;
    if (kind == BINDING_CLAIM && self->level < CLUSTER_LEVEL_SEVEN) {
        return draft_refuse(self, ERR_UNSUPPORTED, BINDING_CLAIM_OF_LEVEL_7);
    }
    if (given->barred && nkey_kind_of(binding) != 'U') {
        return draft_refuse(self, ERR_BAD_REQUEST, "only the key of a NATS user can be barred");
    }
    if (given->account != NULL && self->level < CLUSTER_LEVEL_SEVEN) {
        return draft_refuse(self, ERR_UNSUPPORTED, BINDING_OF_LEVEL_7);
    }
    if (given->account != NULL &&
        (nkey_kind_of(binding) != 'A' || strlen(given->account) > BINDING_ACCOUNT_MAX)) {
        return draft_refuse(self, ERR_BAD_REQUEST,
                            "account: a JWT of up to 256 KiB, only for the key of a NATS account");
    }
    binding->account = given->account;
    if (kind == BINDING_PASSWORD) {
        return take_password(self, given, binding);
    }
    if (given->n_scram != 0 || given->bcrypt != NULL || given->has_salted) {
        return draft_refuse(self, ERR_BAD_REQUEST, "only password:NAME has a secret");
    }
    if (has_issuer && (issuer_size == 0 || issuer_size > ISSUER_SIZE_MAX)) {
        return draft_refuse(self, ERR_BAD_REQUEST,
                            "oidc: first set oidc.issuer and oidc.audience in frontd.conf");
    }
    binding->issuer = has_issuer ? given->issuer : NULL;
    binding->has_barred = binding->barred = given->barred;
    return 0;
}

/* --- the list --- */

static size_t count_barred(const Railgun__User *user)
{
    size_t count = 0;
    for (size_t i = 0; i < user->n_bindings; i++) {
        count += user->bindings[i]->barred != 0;
    }
    return count;
}

/* Barred keys have their own limit, so that a user with many identities can still revoke them. */
static int check_counts(struct draft *self)
{
    size_t barred = count_barred(&self->user);
    if (self->user.n_bindings - barred > USER_BINDINGS_MAX) {
        return draft_refuse(self, ERR_QUOTA, "a user can have 1,000 identities: unbind one first");
    }
    return barred <= USER_BARRED_MAX
               ? 0
               : draft_refuse(self, ERR_QUOTA,
                              "a user can have 3,000 barred keys: lift the bars of expired "
                              "files with `adminctl user unbind --forget`");
}

/* Each binding may be NULL. */
static int replace(struct draft *self, const Railgun__UserBinding *before,
                   Railgun__UserBinding *after)
{
    Railgun__UserBinding **bindings = draft_array(self, self->user.n_bindings + 1);
    size_t count = 0;
    for (size_t i = 0; i < self->user.n_bindings; i++) {
        bindings[count] = self->user.bindings[i] == before ? after : self->user.bindings[i];
        count += bindings[count] != NULL;
    }
    if (before == NULL && after != NULL) {
        bindings[count++] = after;
    }
    self->user.bindings = bindings;
    self->user.n_bindings = count;
    return check_counts(self);
}

int draft_bind(struct draft *self, const Railgun__UserBinding *given)
{
    Railgun__UserBinding *binding = NULL;
    const Railgun__UserBinding *before = NULL;
    int result = binding_begin(self, given, &binding, &before);
    result = result != 0 ? result : binding_fill(self, given, binding);
    if (result != 0) {
        return result;
    }
    if (principal_is_taken(self->users, &self->user, span_of(binding->name))) {
        return draft_refuse(self, ERR_DIFFERS,
                            "another user has the Kafka ACLs of this name: find it with `adminctl "
                            "user acls`, and bind the name to that user");
    }
    bool is_same = before != NULL && before->barred == binding->barred &&
                   binding_kind_of(span_of(binding->name), NULL) != BINDING_PASSWORD &&
                   strcmp(or_empty(before->account), or_empty(binding->account)) == 0 &&
                   strcmp(or_empty(before->issuer), or_empty(binding->issuer)) == 0;
    return is_same ? 0 : replace(self, before, binding);
}

static bool has_account(const Railgun__User *user)
{
    for (size_t i = 0; i < user->n_bindings; i++) {
        if (nkey_kind_of(user->bindings[i]) == 'A') {
            return true;
        }
    }
    return false;
}

int draft_unbind(struct draft *self, const Railgun__UserBinding *given)
{
    Railgun__UserBinding *binding = NULL;
    const Railgun__UserBinding *before = NULL;
    int result = binding_begin(self, given, &binding, &before);
    if (result != 0) {
        return result;
    }
    bool forgets = given->has_barred && !given->barred;
    if (!forgets && before != NULL && before->barred) {
        return 0;
    }
    /* Even a key that was bound by itself: it may also have a file that the account has signed. */
    if (!forgets && nkey_kind_of(binding) == 'U' && (given->barred || has_account(&self->user))) {
        binding->has_barred = binding->barred = true;
        return replace(self, before, binding);
    }
    return before != NULL ? replace(self, before, NULL)
                          : draft_refuse(self, ERR_NOT_FOUND, "the user has no such identity");
}

/* Deleting a user locks out its accounts' files. Bars for other files may still be needed. */
int draft_delete_user(struct draft *self)
{
    if (count_barred(&self->user) != 0 && !has_account(&self->user)) {
        return draft_refuse(self, ERR_DIFFERS,
                            "the user bars .creds files, which could log in again: lift each bar "
                            "with `adminctl user unbind --forget`");
    }
    self->is_deleted = true;
    return 0;
}

int draft_set_scram(struct draft *self, const Railgun__UserBinding *given)
{
    Railgun__UserBinding *binding = NULL;
    const Railgun__UserBinding *before = NULL;
    Railgun__UserScram *by_hash[SCRAM_HASHES] = {0};
    int result = binding_begin(self, given, &binding, &before);
    if (result != 0) {
        return result;
    }
    for (size_t i = 0; before != NULL && i < before->n_scram; i++) {
        by_hash[before->scram[i]->bits == 512] = before->scram[i];
    }
    for (size_t i = 0; i < given->n_scram; i++) {
        Railgun__UserScram *scram = given->scram[i];
        Railgun__UserScram **place = &by_hash[scram->bits == 512];
        bool is_removed = scram->stored_key.len == 0 && scram->server_key.len == 0;
        if (is_removed && (*place == NULL || (*place)->bits != scram->bits)) {
            return draft_refuse(self, ERR_NOT_FOUND, "there is no password for this mechanism");
        }
        *place = is_removed ? NULL : scram;
    }
    if (before != NULL && password_is_pair(before) && given->n_scram == 1) {
        by_hash[given->scram[0]->bits != 512] = NULL; /* or the old password would still work */
    }
    Railgun__UserBinding merged = {MESSAGE(user_binding), .scram = &by_hash[by_hash[0] == NULL]};
    merged.n_scram = (size_t) (by_hash[0] != NULL) + (by_hash[1] != NULL);
    if (given->n_scram == 0) {
        return draft_refuse(self, ERR_BAD_REQUEST, "binding: it names no mechanism");
    }
    if (merged.n_scram == 0) {
        return replace(self, before, NULL);
    }
    result = binding_fill(self, &merged, binding);
    return result != 0 ? result : replace(self, before, binding);
}

int draft_restore_bindings(struct draft *self, const Railgun__Access *request)
{
    struct hash *names = hash_new();
    int result = 0;
    self->user.bindings = draft_array(self, request->n_bindings);
    for (size_t i = 0; result == 0 && i < request->n_bindings; i++) {
        const Railgun__UserBinding *given = request->bindings[i];
        const Railgun__UserBinding *before = NULL;
        Railgun__UserBinding *binding = NULL;
        result = binding_begin(self, given, &binding, &before);
        result = result != 0 ? result : binding_fill(self, given, binding);
        if (result == 0 && hash_put(names, span_of(binding->name), binding) != NULL) {
            result = draft_refuse(self, ERR_BAD_REQUEST, "bindings: an identity comes twice");
        } else if (result == 0) {
            binding->created_us = given->has_created_us ? given->created_us : self->now_us;
            self->user.bindings[self->user.n_bindings++] = binding;
        }
    }
    hash_destroy(&names);
    return result != 0 ? result : check_counts(self);
}
