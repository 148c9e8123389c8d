/* pauses: the nodes of a trio share one thread. If it stalls on a busy machine, each node takes the
 * others for dead, and leaders change at random. So the monotonic clock can leave such pauses out.
 * The other clocks go on, as if the machine had slept. */
#ifndef TESTS_UNIT_LOGD_PAUSES_H
#define TESTS_UNIT_LOGD_PAUSES_H

#include <stdbool.h>

/* While pauses are hidden, the clock must be read every few milliseconds, or it runs slowly. */
void pauses_hide(bool hides);

#endif
