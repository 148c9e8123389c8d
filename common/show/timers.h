/* timers: how adminctl and HTTP set timers, and show them. */
#ifndef COMMON_SHOW_TIMERS_H
#define COMMON_SHOW_TIMERS_H

#include "common/schedule/when.h"
#include "common/show/output.h"
#include "common/wire/batch.h"
#include "common/wire/client.pb-c.h"

/* Append the record that sets a timer. `run` gives payload, key, TTL and the setting's ID, and
 * `headers` are as for batch_append. An empty name is made from the ID, or else at random. */
void timer_of_run(struct buf *batch, struct span name, const struct when *when,
                  const struct batch_record *run, struct span headers);

/* All add fields to the open object. Dates are in UTC; a table has them in the schedule's zone. */
void show_timer_item(struct output *out, const Railgun__TimerInfo *info);
void show_timer(struct output *out, const Railgun__TimerInfo *info);
/* Adds nothing for NULL. */
void show_timers_state(struct output *out, const char *name, const Railgun__TimersState *state);

/* Was its ID used before, for a timer that has since fired, or was moved or cancelled? */
bool timer_is_duplicate(const Railgun__TimerInfo *info);
/* "created", "moved", "unchanged", "duplicate" or "cancelled". */
const char *show_timer_change(const Railgun__TimerInfo *info);
/* Append "2030-05-17T09:30:00+02:00 (in 3 d)". `zone` may be NULL. */
void show_timer_due(struct buf *out, uint64_t due_us, const char *zone);

#endif
