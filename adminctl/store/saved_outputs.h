/* saved_outputs: for a restore, makes up for the outputs of transactions that the store may lack
 * in their targets. */
#ifndef ADMINCTL_STORE_SAVED_OUTPUTS_H
#define ADMINCTL_STORE_SAVED_OUTPUTS_H

#include "adminctl/store/saved_streams.h"

/* `all` are the streams of a namespace, after their records were restored. Lowers the positions of
 * the groups of `source`, and prints how far. Returns how many of them lack inputs for that. */
uint64_t lost_rewind(struct lost_stream *source, const struct lost_stream *all, size_t count);
/* Append the outputs that waited for `target` to it, except those that their groups make again.
 * Call it after lost_rewind for all streams. Returns 0, or an exit code after printing the
 * error. */
int lost_outputs_send(struct ctl *ctl, const struct lost_stream *target,
                      const struct lost_stream *all, size_t count);

#endif
