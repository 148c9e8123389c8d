/* timer_table: the name of the table that holds a stream's timers. "jobs" has "jobs._timers", and
 * its partition "jobs._p3" has "jobs._timers._p3", so Kafka's clients see the tables as one topic.
 * Any stream may have such a name: only StreamSpec.timers_of makes it a table of timers. */
#ifndef COMMON_GATEWAYS_TIMER_TABLE_H
#define COMMON_GATEWAYS_TIMER_TABLE_H

#include "common/base/name.h"
#include "common/base/span.h"

#define TIMER_TABLE_SUFFIX "._timers"

/* Returns a text in `room`; an empty one if the name would be too long. */
struct span timer_table_name(struct span stream, char room[NAME_SIZE_MAX]);
/* The reverse. The text is empty if no table could have this name. */
struct span timer_table_target(struct span table, char room[NAME_SIZE_MAX]);
/* Could a table of timers have this name? That is faster to tell than to read its settings. */
bool timer_table_may_be(struct span stream);

#endif
