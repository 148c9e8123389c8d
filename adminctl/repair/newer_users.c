/* newer_users: see the header. Must never touch a user that was made before the restore, or after
 * the store's catalogue was saved. */
#include "adminctl/repair/newer_users.h"

#include "common/access/users.h"
#include "common/base/err.h"
#include "common/wire/scan.h"

#include "adminctl/base/access.h"
#include "adminctl/base/request.h"
#include "adminctl/store/saved_users.h"

struct comparison {
    struct users *saved; /* NULL: the store's users are not newer */
    Railgun__AccessOk *own;
    uint64_t parted_us; /* the two clusters have parted then; 0: not known */
    uint64_t saved_us;
    bool is_newer; /* else only what was removed is taken */
};

static void comparison_release(struct comparison *self)
{
    if (self->saved != NULL) {
        users_destroy(&self->saved);
    }
    SCAN_FREE(&self->own);
}

static int compare(const struct left_behind *found, struct comparison *ret)
{
    if (!left_behind_has_removals(found)) {
        return 0;
    }
    const struct lost_copy *copy = found->live.copies[0];
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__USERS)};
    ret->saved = users_new();
    ret->parted_us = found->wish.is_own ? 0 : found->restored_us;
    ret->is_newer = left_behind_has_catalogue(found);
    ret->saved_us = copy->list->saved_us;
    return users_set(ret->saved, copy->users) == 0
               ? access_fetch(found->ctl, &request, "compare the users", &ret->own)
               : ctl_refuse(ERR_BAD_FORMAT, "the store's copy of the users is damaged");
}

static bool has_token(const Railgun__User *user, const char *token_id)
{
    size_t i = 0;
    while (i < user->n_tokens && strcmp(user->tokens[i]->token_id, token_id) != 0) {
        i++;
    }
    return i < user->n_tokens;
}

static bool has_same_rights(const Railgun__User *own, const Railgun__User *saved)
{
    const Railgun__User *both[] = {own, saved};
    struct buf packed[2] = {0};
    for (size_t i = 0; i < 2; i++) {
        Railgun__User rights = {MESSAGE(user),
                                .roles = both[i]->roles,
                                .n_roles = both[i]->n_roles,
                                .rules = both[i]->rules,
                                .n_rules = both[i]->n_rules,
                                .acls = both[i]->acls,
                                .n_acls = both[i]->n_acls};
        scan_pack(&packed[i], &rights.base);
        for (size_t j = 0; j < both[i]->n_bindings; j++) {
            buf_printf(&packed[i], "\n%s", or_empty(both[i]->bindings[j]->name));
        }
    }
    bool is_same = span_equal(buf_span(&packed[0]), buf_span(&packed[1]));
    buf_release(&packed[0]);
    buf_release(&packed[1]);
    return is_same;
}

/* What the last owner has taken from this user; NULL: nothing. */
static const char *find_change(const struct comparison *self, const Railgun__User *own)
{
    const Railgun__User *saved = users_find(self->saved, span_of(own->name));
    if (own->created_us < self->parted_us || own->created_us > self->saved_us) {
        return NULL;
    }
    if (saved == NULL) {
        return "the store's newer catalogue lacks this user, so it is deleted";
    }
    for (size_t i = 0; i < own->n_tokens; i++) {
        if (own->tokens[i]->created_us < self->saved_us &&
            !has_token(saved, own->tokens[i]->token_id)) {
            return "the store's newer catalogue lacks one of its tokens, which is revoked";
        }
    }
    return !self->is_newer || has_same_rights(own, saved)
               ? NULL
               : "it gets the rights in the store's newer catalogue";
}

static int replace_user(struct ctl *ctl, const struct comparison *self, const Railgun__User *own)
{
    const Railgun__User *saved = users_find(self->saved, span_of(own->name));
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__DELETE_USER),
                               .user = own->name};
    ctl_note("user '%s': %s", own->name, find_change(self, own));
    int result = ASK(ctl, &request, "delete a user that the store has changed", NULL);
    return result == 0 && saved != NULL ? lost_access_user(ctl, saved, UINT64_MAX) : result;
}

static bool has_quota(const Railgun__AccessOk *own, const Railgun__Quota *saved)
{
    for (size_t i = 0; i < own->n_quotas; i++) {
        const Railgun__Quota *each = own->quotas[i];
        if (strcmp(each->namespace_, saved->namespace_) == 0) {
            return each->streams == saved->streams && each->groups == saved->groups &&
                   each->bytes == saved->bytes && each->connections == saved->connections &&
                   each->publish_rate == saved->publish_rate;
        }
    }
    return false;
}

/* A quota that only this cluster has stays. */
static int take_quotas(struct ctl *ctl, const struct users *saved)
{
    LOCAL_MESSAGE(Railgun__AccessOk, own);
    Railgun__Access request = {MESSAGE(access), WITH(op, RAILGUN__ACCESS__OP__QUOTAS)};
    int result = access_fetch(ctl, &request, "compare the quotas", &own);
    request.op = RAILGUN__ACCESS__OP__SET_QUOTA;
    for (size_t i = 0; result == 0 && i < users_quota_count(saved); i++) {
        Railgun__Quota quota = *users_quota_at(saved, i);
        quota.has_streams = quota.has_groups = quota.has_bytes = true; /* 0 removes a limit */
        quota.has_connections = quota.has_publish_rate = true;
        request.quota = &quota;
        if (!has_quota(own, &quota)) {
            ctl_note("namespace '%s' gets the quota in the store's newer catalogue",
                     quota.namespace_);
            result = ASK(ctl, &request, "take a quota from the store", NULL);
        }
    }
    return result;
}

int newer_users_take(const struct left_behind *found)
{
    struct comparison self = {0};
    int result = compare(found, &self);
    struct hash *names = hash_new();
    for (size_t i = 0; result == 0 && self.own != NULL && i < self.own->n_users; i++) {
        Railgun__User *own = self.own->users[i];
        (void) hash_put(names, span_of(own->name), own); /* each comes once */
        result = find_change(&self, own) != NULL ? replace_user(found->ctl, &self, own) : 0;
    }
    for (size_t i = 0; result == 0 && self.is_newer && i < users_count(self.saved); i++) {
        const Railgun__User *saved = users_at(self.saved, i);
        const Railgun__User *own = hash_get(names, span_of(saved->name));
        bool is_newer = own == NULL && saved->created_us > self.parted_us;
        for (size_t j = 0; own != NULL && j < saved->n_tokens; j++) {
            is_newer |= saved->tokens[j]->created_us > self.parted_us &&
                        !has_token(own, saved->tokens[j]->token_id);
        }
        if (is_newer) {
            ctl_note("user '%s' and its tokens are taken from the store's newer catalogue",
                     saved->name);
            result = lost_access_user(found->ctl, saved, self.parted_us);
        }
    }
    result = result == 0 && self.is_newer ? take_quotas(found->ctl, self.saved) : result;
    hash_destroy(&names);
    comparison_release(&self);
    return result;
}
