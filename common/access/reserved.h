/* reserved: the transactional IDs and the inboxes that users have reserved, by naming them in a
 * rule that allows something. A pattern of wildcards alone reserves nothing. No I/O. */
#ifndef COMMON_ACCESS_RESERVED_H
#define COMMON_ACCESS_RESERVED_H

#include "common/access/rules.h"

/* NULL is the empty set. Counting a user takes the same time however many others there are. */
struct reserved;
void reserved_add(struct reserved **self, const Railgun__User *user);
void reserved_remove(struct reserved **self, const Railgun__User *user); /* as it was added */
void reserved_destroy(struct reserved **self);

/* `name` is an ID for RULES_TXN. For the other kinds, it is an inbox or a subject in one. */
bool reserved_has(const struct reserved *self, struct span namespace_, enum rules_kind kind,
                  struct span name);
bool reserved_has_inboxes(const struct reserved *self, struct span namespace_);
/* Is this an inbox that is open to all users unless it is reserved? */
bool reserved_is_long_inbox(struct span matcher);

#endif
