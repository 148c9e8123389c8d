/* finished: removes each finished record of a stream with remove_acked. A group *wants* the records
 * that its filter matches. A record is finished when all groups that want it have logged their
 * acknowledgement. In a work queue, at least one group must want it. A record that they have only
 * bypassed (bypassed.h) is not finished. While such a record stops retention, a stream behaves as
 * if it had remove_acked.
 *
 * The leader *judges* a record when a group acknowledges it, and all records when the groups or the
 * leader change. It stores nothing: the next leader finds the same in the state of the groups.
 * Judging a record visits only the groups that the record concerns (keepers.h). */
#ifndef LOGD_CONSUMERS_FINISHED_H
#define LOGD_CONSUMERS_FINISHED_H

#include "common/wire/offset_set.h"
#include "logd/consumers/keepers.h"

/* What the leader has while it judges. At first, all records are still to be judged. */
struct judging {
    struct keepers keepers;
    struct offset_set unjudged; /* newly acknowledged by some group */
    uint64_t at;                /* how far the round over all records has come */
    uint32_t retention;         /* these two are the stream's values at the last call */
    uint32_t groups_version;
    bool is_complete;  /* the round has reached the end */
    bool was_complete; /* any round of this leader has */
    bool has_held;     /* a group has kept a record that its filter does not match */
    bool has_owed;     /* a group has still had to acknowledge such a record */
    bool needs_round;  /* another one, after this one */
};

struct finished {
    struct judging *judging; /* NULL: finished records stay, or another replica leads */
    /* The jobs that members have acknowledged to this leader, and its dead letters. They count as
     * wanted, even if their group has another filter by now. */
    struct offset_set handled;
};

/* Is the round complete, and is each applied acknowledgement judged? */
static inline bool finished_are_judged(const struct finished *self)
{
    return self->judging != NULL && self->judging->is_complete &&
           self->judging->unjudged.total == 0;
}

/* Forget everything: the leader changes, or the stream ends. */
void finished_reset(struct groups *self);
/* As keepers_note and keepers_replace. */
void finished_note_group(struct groups *self, uint64_t group_id);
void finished_replace_group(struct groups *self, uint64_t group_id);
/* Judge all records again. */
void finished_need_round(struct groups *self);
/* This encoded OfGroup was applied. */
void finished_note_acks(struct groups *self, struct hosted *hosted, struct span of_group);
/* Call it before a group's deletion or new settings are proposed. After that entry, the group's
 * state would no longer show what it has finished. */
void finished_before_change(struct groups *self);
/* Judge and remove. Returns false if acknowledged records are left for a later turn. */
bool finished_remove(struct groups *self);

#endif
