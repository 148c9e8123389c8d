/* heir: the replica that takes over from a stream's only one. Two voters need each other, so the
 * heir votes only during the transfer of the leadership. Until then, its loss stops nothing. */
#ifndef LOGD_CLUSTER_HEIR_H
#define LOGD_CLUSTER_HEIR_H

#include <stdbool.h>

struct stream;

/* Must this leader leave its stream to the only other member? */
bool heir_exists(const struct stream *stream);
/* Call it again and again while the leader could hand over. Returns true when the heir has got its
 * vote: then begin the transfer at once. */
bool heir_give_vote(struct stream *stream);
/* Call it while no transfer is under way. Returns true if the heir had a vote. */
bool heir_take_vote(struct stream *stream);

#endif
