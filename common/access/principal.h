/* principal: finds the user that a name in Kafka's requests stands for. That is the user's own
 * name, or that of its password, certificate or OIDC subject. All ACLs of a principal are kept by
 * one user, its holder. No I/O. */
#ifndef COMMON_ACCESS_PRINCIPAL_H
#define COMMON_ACCESS_PRINCIPAL_H

#include "common/access/users.h"

enum { USER_ACLS_MAX = 4000, USER_ACLS_BYTES_MAX = 512 << 10 };
#define USER_ACLS_LIMIT_TEXT "a user can have 4,000 ACLs, in 512 KiB: use prefixes"

/* Returns NULL if the principal has no ACLs. */
const Railgun__User *principal_holder(const struct users *users, struct span principal);

/* Append the name of the user that an ADD_ACLS or SET_SCRAM without `user` is about. That user may
 * not exist yet, or be in another namespace. Returns NULL, or a reason for people. */
const char *principal_find_user(const struct users *users, const Railgun__Access *request,
                                struct buf *out);

/* Would a login of this user as "KIND:NAME" escape ACLs that another user keeps for NAME? */
bool principal_is_taken(const struct users *users, const Railgun__User *user, struct span binding);

#endif
