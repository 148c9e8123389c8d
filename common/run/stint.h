/* stint: the time that one kind of work may take in a turn of the event loop. All clients wait
 * while a turn lasts, so work whose cost is not known stops when its stint is over, and continues
 * in the next turn. There are two ways to use it.
 *
 * Work that must begin in this turn, such as requests or streams with new records, takes a stint of
 * its own. The caller must arrange to go on in the next turn:
 *
 *     struct stint stint = stint_begin();
 *     while (take_next() && !stint_is_over(stint)) {
 *
 * Work that can wait is a chore (common/base/chore.h). The loop runs all chores in one shared
 * stint, and goes on with them in the next turn.
 *
 * A stint counts elapsed time, so a wait for the disk uses it up, too. */
#ifndef COMMON_RUN_STINT_H
#define COMMON_RUN_STINT_H

#include <stdbool.h>
#include <stdint.h>

enum { STINT_US = 6000 };

struct stint {
    uint64_t until_us;
};

/* A stint of STINT_US. Outside a measured turn (turns.h), such as while a daemon starts or stops,
 * it never ends. */
struct stint stint_begin(void);
struct stint stint_begin_for(uint64_t us);
bool stint_is_over(struct stint self);

#endif
