/* paused_members: Kafka's members learn of a pause only with their next heartbeat. */
#ifndef ADMINCTL_STREAM_PAUSED_MEMBERS_H
#define ADMINCTL_STREAM_PAUSED_MEMBERS_H

#include "adminctl/base/ctl.h"

/* After `group pause`: wait until no such member has one of the chosen partitions. Returns 0, or
 * an exit code after printing the error. */
int paused_members_wait(struct ctl *ctl);

#endif
