/* change: changes a table of users in tests, as the catalogue does at level 3. */
#ifndef TESTS_UNIT_COMMON_ACCESS_CHANGE_H
#define TESTS_UNIT_COMMON_ACCESS_CHANGE_H

#include "common/access/users.h"
#include "common/wire/mode.h"

static inline int users_change(struct users *users, const Railgun__Access *request, uint64_t now_us,
                               const char **ret_detail)
{
    struct buf change = {0};
    int result = users_decide(users, request, now_us, CLUSTER_LEVEL_NEWEST, &change, ret_detail);
    result = result != 0 ? result : users_apply(users, buf_span(&change));
    buf_release(&change);
    return result;
}

#endif
