/* incarnation: how the replicas of a stream are numbered after a recovery of the catalogue. */
#ifndef COMMON_WIRE_INCARNATION_H
#define COMMON_WIRE_INCARNATION_H

/* After the n-th recovery, new replicas get incarnations above n << CLUSTER_RECOVERY_SHIFT. The lost
 * changes may have given out lower ones. */
enum { CLUSTER_RECOVERY_SHIFT = 16 };

#endif
