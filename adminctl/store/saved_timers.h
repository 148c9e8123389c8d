/* saved_timers: fits a table of timers to its stream. The two were uploaded at different moments,
 * so the store may lack runs of timers that the table's newest state calls fired. Usually that state
 * has kept them (saved_moves.h). If they were too many, or release 0.5.0 has saved it, then removals,
 * mark and waiting runs come from the newest state whose runs it has, and those timers fire again.
 * The table keeps its newer records, so timers stay set, moved and cancelled. */
#ifndef ADMINCTL_STORE_SAVED_TIMERS_H
#define ADMINCTL_STORE_SAVED_TIMERS_H

#include "adminctl/store/saved_streams.h"

struct output;

/* Call it after the stream has got its records, and before the table does. Returns 0, or an exit
 * code after printing the error. */
int lost_timers_fit(struct ctl *ctl, struct span masters, struct recents *recents,
                    struct lost_stream *table, const struct lost_stream *stream);
/* The records from `first` to before `end` were removed, and cannot come back. */
void lost_timers_give_up(struct lost_stream *table, uint64_t first, uint64_t end);

/* Ask how many timers wait in the streams that were just opened. It gives up at the first error. */
void lost_timers_count(struct ctl *ctl, struct lost_stream *all, size_t count);
/* Add their sum to the report, if there is a table among these. */
void lost_timers_put(const struct lost_stream *all, size_t count, struct output *out);

#endif
