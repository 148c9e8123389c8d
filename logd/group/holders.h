/* group_holders: the members and leases of a group as its log knows them. Part of the replicated
 * state. A holder settles nothing: one that is out of date can only make a message wait. */
#ifndef LOGD_GROUP_HOLDERS_H
#define LOGD_GROUP_HOLDERS_H

#include "common/base/buf.h"
#include "common/base/hash.h"
#include "common/wire/view.h"

struct group_holders {
    struct hash64 *by_token; /* each a struct buf with an encoded Holder; NULL: there was none */
};

void group_holders_release(struct group_holders *self);
/* Returns whether the Holders are valid. If `self` is NULL, it only checks them. */
bool group_holders_apply(struct group_holders *self, struct view_list holders);
/* Append each Holder as field `number`. */
void group_holders_append(const struct group_holders *self, struct buf *out, uint32_t number);

#endif
