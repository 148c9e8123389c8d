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

#define GUEST_RULES_OF_LEVEL_7 "a rule for another namespace"

/* Does any of these rules name a namespace? */
bool guest_rules_exist(char *const *texts, size_t count);
/* Make a copy of the user that has only the rules which name this namespace. An empty name chooses
 * the rules that name none. The copy borrows from `user` and `room`. */
Railgun__User guest_rules_pick(const Railgun__User *user, struct span namespace_, struct buf *room);
/* Has the user an allow rule that names this namespace? */
bool guest_rules_admit(const Railgun__User *user, struct span namespace_);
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

#endif
