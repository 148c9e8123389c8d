/* hold: what was read from a table of timers waits until its stream's copy has the runs.
 *
 * A page may show a timer that has fired as a gap, or replace it by a new one of the same name. A
 * state removes it. So both wait in two steps: until the source has stored the runs that were on
 * their way, and until the stream's copy has them. That copy's records wait for nothing. */
#ifndef COPIER_HOLD_H
#define COPIER_HOLD_H

#include "copier/page.h"

struct copy;

struct hold {
    uint64_t since_us; /* 0: nothing is held */
    struct page page;
    uint64_t round; /* the runs that were on their way; 0: none, or not asked yet */
    uint64_t end;   /* the stream's copy must reach it; 0: not known yet */
};

/* Take the page, if this is a table of timers. */
void hold_begin(struct copy *self, struct page *page);
/* If a page is held, and need not wait any longer, give it back. */
int hold_try_to_end(struct copy *self, struct page *ret_page);

#endif
