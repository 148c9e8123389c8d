/* paused_members: Kafka's members learn of a pause only with their next heartbeat. */
#ifndef ADMINCTL_STREAM_PAUSED_MEMBERS_H
#define ADMINCTL_STREAM_PAUSED_MEMBERS_H

#include "adminctl/base/ctl.h"

/* Before `group pause`: give a group with such members a position in each chosen partition. Without
 * one, they would go on at its end, and their first commit there would make a group that is not
 * paused. Errors are printed, but must not prevent the pause. */
void paused_members_prepare(struct ctl *ctl);
/* After `group pause`: wait until no such member has one of the chosen partitions. Returns 0, or
 * an exit code after printing the error. A script that chooses no partitions is only warned. */
int paused_members_wait(struct ctl *ctl);

/* Before `group seek` and `group delete`, which running members would not notice. A person is
 * refused, and a script gets a warning. Return 0, or an exit code after printing the error. */
int paused_members_check_seek(struct ctl *ctl);
int paused_members_check_delete(struct ctl *ctl);

#endif
