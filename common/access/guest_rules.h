/* guest_rules: rules that hold in another namespace than the user's own, such as
 *
 *     allow pub billing/stream:invoices
 *
 * A user may use each namespace in which such a rule allows something. It has only these rules
 * there: its roles, its ACLs and its other rules hold only in its own namespace. No I/O. */
#ifndef COMMON_ACCESS_GUEST_RULES_H
#define COMMON_ACCESS_GUEST_RULES_H

#include "common/access/rules.h"
#include "common/access/users.h"
#include "common/base/buf.h"
#include "common/base/hash.h"

#define GUEST_RULES_OF_LEVEL_7 "a rule for another namespace"

/* Does any of these rules name a namespace? */
bool guest_rules_exist(char *const *texts, size_t count);
/* Make a copy of the user that has only the rules which name this namespace. An empty name chooses
 * the rules that name none. The copy borrows from `user` and `room`. */
Railgun__User guest_rules_pick(const Railgun__User *user, struct span namespace_, struct buf *room);
/* Has a user of this table an allow rule that names this namespace? */
bool guest_rules_admit(const struct users *users, const Railgun__User *user,
                       struct span namespace_);
/* Has the user a deny rule that names a namespace? */
bool guest_rules_have_deny(const Railgun__User *user);

struct rights {
    uint32_t verbs;      /* of the roles */
    struct rules *rules; /* a reference; may be NULL */
};

/* What the user may do in any namespace. Call rights_release afterwards. */
struct rights rights_in_namespace(const struct users *users, const Railgun__User *user,
                                  struct span namespace_);
void rights_release(struct rights *self);

/* --- between guest_rules.c and users.c --- */

/* Sort a user's rules by the namespaces that they name, so that entering a namespace reads no other
 * namespace's rules. The index borrows from `user`. The second function accepts a NULL index. */
struct hash *guest_index_new(const Railgun__User *user);
void guest_index_destroy(struct hash **index);
/* The index of a user of this table, made at the first call. Borrowed until the table changes. */
const struct hash *users_guest_index(const struct users *self, const Railgun__User *user);

#endif
