/* hold: the state of a cluster between a recovery and its end. On hold, nothing expires, no timer
 * fires, and no relay, push or mirror runs. `adminctl cluster resume` ends every hold. Pure.
 *
 * The catalogue has the hold of the whole cluster (struct cluster_mode). Files are restored beside
 * running programs, so they put only their own streams on hold, through StreamSpec.awaits. */
#ifndef COMMON_WIRE_HOLD_H
#define COMMON_WIRE_HOLD_H

#include "common/wire/mode.h"

/* --- a cluster --- */

/* If the cluster is on hold already, the stronger cause remains. */
void cluster_hold_begin(struct cluster_mode *mode, enum hold_cause cause, uint64_t now_us);
/* Is the cluster on hold for this cause, or for a stronger one? */
bool cluster_hold_is_at_least(const struct cluster_mode *mode, enum hold_cause cause);
/* End the hold, unless its cause is stronger than this one. */
void cluster_hold_end(struct cluster_mode *mode, enum hold_cause strongest);

/* May bindings or queues be missing, so that a message must not be routed? */
bool cluster_hold_stops_routing(const struct cluster_mode *mode);
/* Is a client refused that has a user or is on another machine? `user_created_us` is 0 if it has no
 * user in the catalogue. */
bool cluster_hold_refuses(const struct cluster_mode *mode, uint64_t user_created_us);

/* --- a stream --- */

/* In StreamSpec.awaits. No stream has this name, so only an operator ends the hold. */
#define AWAITS_OPERATOR "*"

/* Is the awaited stream back? */
typedef bool awaited_fn(void *ud, struct span name);

/* Append those of the names, one on each line, that a stream must still await. */
void awaits_put_open(struct buf *out, struct span names, awaited_fn *is_back, void *ud);

#endif
