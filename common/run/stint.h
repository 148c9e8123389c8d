/* stint: limits a loop over items whose cost is not known, such as requests or streams.
 *
 *     struct stint stint = stint_begin();
 *     while (take_next() && !stint_is_over(stint)) {
 *
 * The caller must go on in the next turn. A stint counts processor time, so a daemon that has stood
 * still catches up as usual. Work that need not begin in this turn is a chore (chore.h).
 * Only the stints of a measured turn (turns.h) end. */
#ifndef COMMON_RUN_STINT_H
#define COMMON_RUN_STINT_H

#include <stdbool.h>
#include <stdint.h>

enum { STINT_US = 6000 }; /* give or take a tick of the coarse clock */

struct stint {
    uint64_t began_us;
};

struct stint stint_begin(void);
bool stint_is_over(struct stint self);

#endif
