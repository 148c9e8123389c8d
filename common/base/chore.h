/* chore: work that grows with the data, done in slices between the other work of an event loop.
 *
 *     chore_init(&self->sweep, sweep_step, self);
 *     chore_start(loop_chores(loop), &self->sweep);
 *
 * All chores of a loop share one slice in each turn, and take their steps in rotation. The slice
 * comes after the timers and before the end-of-turn hooks. @thread the loop's */
#ifndef COMMON_BASE_CHORE_H
#define COMMON_BASE_CHORE_H

#include <stdbool.h>
#include <stddef.h>

#include "common/base/list.h"

enum { CHORE_ITEMS = 1024 }; /* for one step, if an item costs a few cache misses */

/* Do well under a millisecond of work. Returns true if more is left. A step that stops or frees its
 * own chore must return false. */
typedef bool chore_step_fn(void *ud);

struct chore { /* a part of its owner; the members are private */
    struct list link;
    chore_step_fn *step;
    void *ud;
};

struct chores {
    struct list queue;
};

void chore_init(struct chore *self, chore_step_fn *step, void *ud);
/* Call the step until it returns false. A chore that already waits keeps its place. */
void chore_start(struct chores *chores, struct chore *self);
void chore_stop(struct chore *self); /* it need not be running */

/* --- freeing. The first step is taken at once. Outside a turn of a loop, all are. --- */

/* Take something that nobody else refers to. `step` frees a part of it, and finally the rest. */
void chore_discard(chore_step_fn *step, void *ud);
/* Like mem_free, for a block that may be large: the system needs time for each page. */
void chore_free(void *memory, size_t size);

/* --- for the loop --- */

void chores_init(struct chores *self);
/* Free all that was discarded, and stop the other chores. */
void chores_release(struct chores *self);
/* What this thread discards goes to `self`, which may be NULL. Returns the previous value. */
struct chores *chores_enter(struct chores *self);
bool chores_are_waiting(const struct chores *self);
/* Take one step of the next chore. There must be one. */
void chores_step(struct chores *self);

#endif
