/* stall: says why a group is stalled, and what to do. logd has decided that (GroupStall). */
#ifndef COMMON_SHOW_STALL_H
#define COMMON_SHOW_STALL_H

#include "common/show/output.h"
#include "common/wire/client.pb-c.h"

/* For a row of a list. JSON gets `is_stalled`, and the object `stall` if `stall` is not NULL. A
 * table gets the column `stalled`, with the cause. */
void show_stall_briefly(struct output *out, const Railgun__GroupStall *stall, const char *stream,
                        const char *group);
/* For the description of one group. JSON is the same. A table gets `why_stalled` and `remedy` as
 * sentences, if the group is stalled. */
void show_stall(struct output *out, const Railgun__GroupStall *stall, const char *stream,
                const char *group);

#endif
