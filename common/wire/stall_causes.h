/* stall_causes: the values of GroupStall.cause. They also appear in JSON and as a metric's label,
 * so they never change. docs/operate/troubleshooting.md explains them. */
#ifndef COMMON_WIRE_STALL_CAUSES_H
#define COMMON_WIRE_STALL_CAUSES_H

#define STALL_NO_MEMBER      "no_member"
#define STALL_MEMBER_HOLDS   "member_holds"
#define STALL_NOT_READING    "not_reading"
#define STALL_NO_COMMIT      "no_commit"
#define STALL_RETRYING       "retrying"
#define STALL_PAUSED         "paused"
#define STALL_TARGET_FULL    "target_full"
#define STALL_TARGET_MISSING "target_missing"

#endif
