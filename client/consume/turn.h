/* turn: keeps a suspect (logd/group/suspects.h) apart from the work of the other consumers of this
 * process, so that a crash shows which message has caused it.
 *
 * A consumer needs the turn to begin a suspect. It first waits until the others have finished what
 * they work on, and they begin nothing until the suspect is done. Each of these waits ends after
 * Deliver.isolate_ms. A handler loses the turn when they begin again. A batch needs longer, and
 * loses it only to another suspect, after twice that time. */
#ifndef CLIENT_CONSUME_TURN_H
#define CLIENT_CONSUME_TURN_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/list.h"

struct rg_consumer;

/* Part of struct rg_consumer. Only turn.c uses it. */
struct turn {
    struct list of_process;
    uint64_t waits_until_us; /* for the work of the others; 0: it does not wait */
    bool has_company; /* there has been another consumer, which may just have failed and closed */
};

enum turn_state {
    TURN_NONE,
    TURN_OWN,
    TURN_OVERDUE, /* tell the server that a crash does not count, and call turn_end */
};

void turn_join(struct rg_consumer *self);
void turn_leave(struct rg_consumer *self);
/* Has any consumer the turn? Takes no lock. */
bool turn_is_taken(void);

/* The other functions need the client's lock. */

/* May the program begin this message? If not, ask again soon. `isolate_ms` 0: it is no suspect. */
bool turn_allows(struct rg_consumer *self, uint64_t offset, uint32_t isolate_ms);
/* End the consumer's turn if it is not needed any more. Call it often until then. */
enum turn_state turn_check(struct rg_consumer *self);
/* Does nothing unless the consumer has the turn. */
void turn_end(struct rg_consumer *self);
/* The value of Extend.among_others. */
bool turn_is_among_others(const struct rg_consumer *self);

#endif
