/* histories: finds where two replicas of a stream begin to have different records. After a disk has
 * had two histories, their logs may even have equal terms. But a record has its time from its
 * leader, in microseconds: replicas that agree on it have the same records up to there. Pure. */
#ifndef ADMINCTL_REPAIR_HISTORIES_H
#define ADMINCTL_REPAIR_HISTORIES_H

#include <stdint.h>

#include "adminctl/repair/diagnosis.h"

/* The time of a record in a node's replica; 0: it cannot be read. If the record is a blank, *offset
 * becomes that of the next kept one. */
typedef uint64_t histories_time_fn(void *ud, uint32_t node, uint64_t *offset);

/* The lowest offset at which `other` may have a record that `kept` has not; UINT64_MAX: none. What
 * cannot be compared counts as different. Blanks are not compared. */
uint64_t histories_part(const struct node_answer *kept, const struct node_answer *other,
                        histories_time_fn *time_of, void *ud);

#endif
