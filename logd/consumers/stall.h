/* stall: decides whether a group is stalled, and why. A group is stalled if its messages have
 * waited for groups.stalled_after while it finished none, or if a member has held its oldest
 * message for that long. Only the leader decides, and only when it is asked. A new leader counts
 * the time from its own beginning. All other programs only show the result. */
#ifndef LOGD_CONSUMERS_STALL_H
#define LOGD_CONSUMERS_STALL_H

#include "common/base/buf.h"

struct groups;
struct hosted;
struct member;

/* What is remembered of a group, with or without a position. */
struct stall_watch {
    uint64_t settled;     /* the floor minus gap_records */
    uint64_t floor_ms;    /* when `settled` has last changed */
    uint64_t progress_ms; /* the same, or when a message was last acknowledged */
    uint64_t gap_records; /* at progress_ms */
    uint64_t searched;    /* the filter matches no new record below this offset */
    bool is_found;        /* it matches the record at that offset */
    uint64_t filter_hash; /* of the settings for which `searched` holds */
};

struct stall {
    const char *cause; /* as in GroupStall; NULL: the group is not stalled */
    uint64_t for_ms;
    uint64_t offset;
    const struct member *member; /* may be NULL */
    struct span target;
};

/* Begin to watch a group now. */
struct stall_watch stall_watch_begin(const struct groups *self);
/* Call this function after each change of a group. */
void stall_note_change(struct hosted *hosted);
/* Count acknowledged messages, for the metrics and as progress. */
void stall_note_acked(struct hosted *hosted, uint64_t count);

/* Judge a group with a position, or one that has none yet. `lag` is the group's lag. The
 * result is valid until the group changes. */
struct stall stall_of(struct hosted *hosted, uint64_t lag);
struct stall stall_of_unused(struct groups *self, uint64_t group_id);
/* Append a GroupStall as the field `number`, if the group is stalled. */
void stall_append(const struct stall *stall, uint32_t number, struct buf *out);

#endif
