/* first_match: finds the first new record that a group's filter matches, so that a group without
 * consumers can be called stalled (stall.h). A question searches a few pages. If that is not
 * enough, the search goes on between questions. */
#ifndef LOGD_CONSUMERS_FIRST_MATCH_H
#define LOGD_CONSUMERS_FIRST_MATCH_H

#include <stdint.h>

struct groups;

/* Return the first offset from `at` on that has a record. */
uint64_t groups_kept_from(const struct groups *self, uint64_t at);
/* Return the first record that the group wants, and has never got; 0: none is known so far. */
uint64_t first_match_find(struct groups *self, uint64_t group_id);
/* Continue an open search. Returns when to call this function again. */
uint64_t first_match_turn(struct groups *self);
/* Give up all open searches. */
void first_match_stop(struct groups *self);

#endif
