/* finished: removes each finished record of a stream with remove_acked. A group *wants* the records
 * that its filter matches. A record is finished when all groups that want it have logged their
 * acknowledgement. In a work queue, at least one group must want it. A record that they have only
 * bypassed (bypassed.h) is not finished. While such a record stops retention, a stream behaves as
 * if it had remove_acked.
 *
 * The leader *judges* a record when a group acknowledges it, and all records when the groups or the
 * leader change. It stores nothing: the next leader finds the same in the state of the groups. */
#ifndef LOGD_CONSUMERS_FINISHED_H
#define LOGD_CONSUMERS_FINISHED_H

#include "common/wire/offset_set.h"

struct groups;
struct hosted;

struct finished {       /* if it is zeroed, all records are still to be judged */
    uint64_t at;        /* how far the round over all records has come */
    uint32_t retention; /* these two are the stream's values at the last call */
    uint32_t groups_version;
    bool is_complete;  /* the round has reached the end */
    bool was_complete; /* any round of this leader has */
    bool has_held;     /* a group has kept a record that its filter does not match */
    bool has_owed;     /* a group has still had to acknowledge such a record */
    bool needs_round;  /* another one, after this one */
    bool has_acks;     /* some hosted.unjudged is not empty */
    /* The jobs that members have acknowledged to this leader, and its dead letters. They count as
     * wanted, even if their group has another filter by now. */
    struct offset_set handled;
};

/* This encoded OfGroup was applied. */
void finished_note_acks(struct groups *self, struct hosted *hosted, struct span of_group);
/* Call it before a group's deletion or new settings are proposed. After that entry, the group's
 * state would no longer show what it has finished. */
void finished_before_change(struct groups *self);
/* Judge and remove. Returns false if acknowledged records are left for a later turn. */
bool finished_remove(struct groups *self);

#endif
