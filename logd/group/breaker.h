/* group_breaker: the share of recently settled messages that became dead letters. Kept only in the
 * leader's memory, so it is empty after a restart. The window is divided into 16 slots. */
#ifndef LOGD_GROUP_BREAKER_H
#define LOGD_GROUP_BREAKER_H

#include "logd/group/limits.h"

enum { GROUP_BREAKER_SLOTS = 16 };

/* A zeroed struct is valid and has no messages. */
struct group_breaker {
    struct {
        uint64_t number; /* number of the slot, counted from time 0 */
        uint64_t settled;
        uint64_t dead; /* settled messages that became dead letters */
    } slots[GROUP_BREAKER_SLOTS];
};

void group_breaker_note(struct group_breaker *self, const struct group_dlq_limits *limits,
                        uint64_t now_ms, uint64_t settled, uint64_t dead);
/* Is the share of dead letters above the limit? */
bool group_breaker_is_open(const struct group_breaker *self, const struct group_dlq_limits *limits,
                           uint64_t now_ms);

#endif
