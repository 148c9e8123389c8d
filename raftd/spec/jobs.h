/* spec_jobs: the rules for timers, priorities and rates that concern one specification. */
#ifndef RAFTD_SPEC_JOBS_H
#define RAFTD_SPEC_JOBS_H

#include "raftd/spec/spec.h"

bool spec_has_timers(const struct spec *self);
/* The stream whose timers this table holds; empty: it is no such table. */
struct span spec_timers_of(const struct spec *self);
/* For users, `priorities` and `weights` are one setting, and so are `rate` and `rate_per_ms`. A
 * request that gives only the first of them resets the second. */
void spec_jobs_imply(struct spec *wanted);
/* Why these settings do not go together; NULL: they do. */
const char *spec_jobs_problem(const struct spec *self);

#endif
