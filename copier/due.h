/* due: says what a turn of JOB_FILL has to do. It only looks at the copy: no I/O, and no clock.
 *
 * Records are copied in all phases. A state, which has the groups and the removals, takes a round:
 *
 *   FOLLOWING ──read──► CATCHING_UP ──its records are here──► SETTLING ──stored──► FOLLOWING
 *
 * One turn may pass all three. An error or a lost connection leads back to FOLLOWING. */
#ifndef COPIER_DUE_H
#define COPIER_DUE_H

#include "copier/copy.h"

enum fill_phase {
    FILL_FOLLOWING,   /* no state waits */
    FILL_CATCHING_UP, /* a state waits for its records */
    FILL_SETTLING,    /* it waits only for other copies (needs.h) */
    FILL_HOLDING, /* between these, a table of timers waits with all that it has read (hold.h) */
};

/* The steps of a turn, in their order. Each turn also ends with a report. */
struct due {
    bool probe;  /* ask whether the source still has the stream */
    bool sample; /* read records for `mirror verify`; only with `state` */
    bool state;  /* read a state; only with `page` */
    bool page;   /* read a page, compare the histories, and store all that is ready */
};

enum fill_phase due_phase(const struct copy *copy);
struct due due_in_turn(const struct copy *copy);

/* When this sight calls for the next state, unless the stream changes. */
uint64_t due_state_us(const struct copy *copy, const struct sight *sight);
/* Would a turn with this sight read a state? */
bool due_has_state(const struct copy *copy, const struct sight *sight);
/* The state that was just read shows no new record. Must the histories still be compared? */
bool due_has_comparison(const struct copy *copy, uint64_t now_us);
/* Would the next turn go on with `mirror verify`? */
bool due_has_verifying(const struct copy *copy);

#endif
