/* pub_timers: the part of `pub` that sets a timer for each line, instead of publishing it now. */
#ifndef ADMINCTL_MESSAGES_PUB_TIMERS_H
#define ADMINCTL_MESSAGES_PUB_TIMERS_H

#include "adminctl/base/options.h"
#include "adminctl/messages/pub.h"

/* For `more_options`. */
size_t pub_timers_options(struct option_spec *specs);
/* Check these options, and set pub->sets_timers. Returns 0 or an exit code. */
int pub_timers_prepare(struct pub *pub);
/* Set the timers, and note the results in `pub`. */
void pub_timers_set(struct pub *pub, struct lines *lines);
/* Print what was set. `has_rest`: pub->untried is known. Returns an exit code. */
int pub_timers_show(const struct pub *pub, bool has_rest);

#endif
