/* backlog: decides how much of the journal must be sealed (seal.h), and whether sealing is behind.
 *
 * The journal's goal is options.seal_above, but at most a tenth of the disk. The oldest files
 * beyond the goal are due, except the newest two. During a burst (burst.h), the journal may grow to
 * eight times options.seal_above, within the same tenth of the disk.
 *
 * The oldest files are also due while the extents of all streams take too much memory. So are the
 * files for which an erasure or a full disk waits. */
#ifndef LOGD_RECOVERY_BACKLOG_H
#define LOGD_RECOVERY_BACKLOG_H

#include "logd/recovery/burst.h"

struct logd;

/* It begins as all zero. */
struct backlog {
    struct burst burst;
    uint64_t burst_room;  /* how many bytes beyond its goal the journal may keep now */
    uint64_t burst_bytes; /* how many bytes beyond the goal are there because of a burst */
    uint64_t behind_ms;   /* since when sealing has been behind; 0: it is not */
};

/* Follow the journal's size and rate. While burst_room is not 0, call it about once a second. */
void backlog_look(struct backlog *self, const struct logd *logd);

uint64_t backlog_journal_goal(const struct logd *logd);
/* The journal should be released up to this position; 0: the journal is small enough. */
uint64_t backlog_due_position(const struct backlog *self, const struct logd *logd);
/* Is the journal over twice its goal, without the bytes that a burst has left? */
bool backlog_is_behind(const struct backlog *self, const struct logd *logd);
/* For how many seconds sealing has been behind; 0: it is not, or nothing is sealed. */
uint64_t backlog_behind_s(const struct backlog *self, const struct logd *logd);

#endif
