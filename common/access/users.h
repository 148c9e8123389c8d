/* users: the table of users with their roles and tokens, and of the quotas of namespaces (User and
 * Quota in client.proto). raftd decides its changes, and every frontd has a copy. Finding or
 * changing one user takes the same time however many there are. */
#ifndef COMMON_ACCESS_USERS_H
#define COMMON_ACCESS_USERS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"
#include "common/wire/client.pb-c.h"

enum {
    USERS_MAX = 20000,
    USERS_QUOTAS_MAX = 20000,
    USERS_BYTES_MAX = 32 << 20, /* size of the table, which a daemon gets in one message */
    /* the limits of OLD_FEW_USERS (common/wire/old_levels.h) */
    USERS_LEVEL_2_MAX = 1000,
    USERS_LEVEL_2_QUOTAS_MAX = 4096,
    USERS_LEVEL_2_BYTES_MAX = 256 << 10,
    USER_TOKENS_MAX = 16,
    USER_ROLES_MAX = 8,
    USER_BINDINGS_MAX = 1000,
    USER_BARRED_MAX = 3000, /* in addition */
};

struct users;
struct users *users_new(void);
void users_destroy(struct users **self);

/* The table as a UserTable (catalog.proto); empty: there are no users and quotas. The first call
 * after a change encodes it. Valid until the next change. */
struct span users_bytes(const struct users *self);
/* The size of users_bytes, without encoding the table. */
size_t users_size(const struct users *self);
/* Equal for tables with the same users and quotas, in any order. Never below 2^33. */
uint64_t users_checksum(const struct users *self);
/* Replace the table. If it returns ERR_BAD_FORMAT, the table stays as it was. */
int users_set(struct users *self, struct span bytes);
/* Apply a UserChange (catalog.proto). Errors as users_set. */
int users_apply(struct users *self, struct span change);

size_t users_count(const struct users *self);
const Railgun__User *users_at(const struct users *self, size_t index);
const Railgun__User *users_find(const struct users *self, struct span name); /* or NULL */
/* Find a token by its name. Returns its user; NULL: there is no such token, or it has expired. */
const Railgun__User *users_find_token(const struct users *self, struct span token_id,
                                      uint64_t now_us, const Railgun__UserToken **ret_token);
/* Find "KIND:NAME" (binding.h), in any spelling. Returns its user, or NULL. Barred keys are found
 * too. `ret_binding` may be NULL. */
const Railgun__User *users_find_binding(const struct users *self, struct span name,
                                        const Railgun__UserBinding **ret_binding);
/* The same, with the kind and the name apart. */
const Railgun__User *users_find_identity(const struct users *self, const char *kind,
                                         struct span name,
                                         const Railgun__UserBinding **ret_binding);
/* The rules of a user of this table, made at the first call. Borrowed until the table changes. */
struct rules *users_rules(const struct users *self, const Railgun__User *user);
/* What all users have reserved (reserved.h). Borrowed in the same way. */
const struct reserved *users_reserved(const struct users *self);
/* The user that has an ACL with this UserAcl.principal, or NULL. See also principal.h. */
const Railgun__User *users_find_principal(const struct users *self, struct span principal);
/* All verbs of the user's roles (common/access/roles.h). */
uint32_t user_verbs(const Railgun__User *user);
bool user_token_is_valid(const Railgun__UserToken *token);
bool user_token_is_over(const Railgun__UserToken *token, uint64_t now_us);

/* The quota of a namespace, or NULL if it has none. */
const Railgun__Quota *users_quota(const struct users *self, struct span namespace_);
size_t users_quota_count(const struct users *self);
const Railgun__Quota *users_quota_at(const struct users *self, size_t index);
/* Increases whenever a quota may have changed. */
uint64_t users_quota_serial(const struct users *self);
bool quota_has_limits(const Railgun__Quota *quota);

/* Decide the change that a request asks for at this level of the cluster, and append it to `out` as
 * a UserChange. Returns 0 or an error. *ret_detail: a text for people, never freed. */
int users_decide(const struct users *self, const Railgun__Access *request, uint64_t now_us,
                 uint32_t level, struct buf *out, const char **ret_detail);

#endif
