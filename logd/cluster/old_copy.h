/* old_copy: logd's witness (common/daemon/witness.h), and what follows from its verdicts. An old
 * copy's replicas are stopped, and the directory goes on with a new disk ID.
 *
 * A stream with one replica asks no other node before it assigns an offset. So a logd that has such
 * streams serves nobody until it has met the other nodes, or has waited some seconds for them. */
#ifndef LOGD_CLUSTER_OLD_COPY_H
#define LOGD_CLUSTER_OLD_COPY_H

#include <stdbool.h>

struct logd;
struct old_copy;
struct witness;

/* Call it after recovery, before the first turn. Returns 0, or an error that has been logged. */
int old_copy_open(struct logd *logd, struct old_copy **ret_old_copy);
void old_copy_close(struct old_copy **self); /* accepts NULL */

struct witness *old_copy_witness(const struct old_copy *self);
/* May logd become ready? If not, logd_became_ready is called again later. */
bool old_copy_lets_begin(struct old_copy *self);

#endif
