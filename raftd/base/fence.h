/* fence: keeps a late change of the catalogue from undoing a later one. A client may give up long
 * before frontd's deadline, and go on to change the same object through another node. So a change
 * that is older than FENCE_LATE_MS is stopped if its object was changed after its arrival at
 * frontd.
 *
 * Objects are named by *subjects*: hashes of 8 bytes, one after the other. Each raftd keeps its own
 * marks, in memory and by its own clock. Pure. */
#ifndef RAFTD_BASE_FENCE_H
#define RAFTD_BASE_FENCE_H

#include "common/wire/stamp.h"

enum {
    FENCE_SUBJECT_SIZE = 8,
    FENCE_LATE_MS = 1000,
    FENCE_MARKS_MAX = 65536, /* beyond this, the oldest mark counts for all subjects */
};

struct fence;

/* When something was changed: a frontd that has `revision` has got its request afterwards. */
struct fence_moment {
    uint64_t ms;
    uint64_t revision;
};

struct fence *fence_new(void);
void fence_destroy(struct fence **self);

/* Append a subject. `kind` tells objects of the same names apart. */
void fence_subject_append(struct buf *subjects, char kind, struct span namespace_, struct span name,
                          struct span group);

/* The change with this stamp has changed the subjects, or has found them as it wants them. */
void fence_mark(struct fence *self, struct span subjects, const struct stamp *stamp,
                struct fence_moment moment);
/* Any subject may have been changed up to this moment. */
void fence_mark_all(struct fence *self, struct fence_moment moment);

/* Must this change be refused? Changes that arrived before it at the same frontd do not count. */
bool fence_stops(const struct fence *self, struct span subjects, const struct stamp *stamp,
                 uint64_t arrival_ms, uint64_t now_ms);

#endif
