/* dead_copies: a removal of records also removes their dead letters. Otherwise `dlq ls` would show
 * a removed record, and a replay would deliver it again.
 *
 * An errand first removes the records, so that none of them can become a dead letter afterwards.
 * Then, for each group, it removes the copies from the dead-letter stream, and last drops the dead
 * letters from the group's list. In this order, a repeated request finds each copy that is left.
 * At the end, it searches the former dead-letter streams, whose origins name the stream. */
#ifndef FRONTD_RGP_DEAD_COPIES_H
#define FRONTD_RGP_DEAD_COPIES_H

#include "frontd/rgp/errand.h"

/* Take a Remove whose stream has or had groups with dead letters. Returns a frame result; 0: the
 * usual handler must take the frame. */
int dead_copies_take(struct session *session, const struct frame_view *view);

/* May some stream have dead letters from former groups of this one, which may be deleted? */
bool dead_copies_may_be_left(struct session *session, struct span stream);

/* The rest is for errands that remove records as one of their steps. */
struct removal {
    struct errand errand;
    struct buf stream;
    struct uuid stream_id;
    bool is_for_erasure; /* the client's rights are checked, and its request is audited */
    bool is_gone;        /* the stream is deleted for good: only its dead letters are removed */
    uint64_t until_ms;   /* the search for copies pauses at this time; 0: never */
    uint64_t removed;    /* the count of records, or of one group's dead letters if higher */
    /* Where the next removal_run with the same selector goes on. All are empty at the end. */
    struct buf resume;  /* of the Remove */
    struct buf group;   /* whose turn it is */
    uint64_t copies_at; /* in its dead-letter stream; 0: the search has not paused */
    /* Private: */
    errand_step_fn *then;
    bool has_paused;       /* this run continues a search for copies */
    struct buf request;    /* the Remove */
    struct ranges *chosen; /* offsets in the stream to which the request may apply */
    uint64_t kept;         /* with `keep`: the matches that are left */
    struct buf dlq;
    struct ranges *originals; /* offsets in the stream that may be dead letters to drop */
    struct ranges *found;     /* offsets in the dead-letter stream of the copies that match */
    struct ranges *copies;    /* those of them that are known to be from this stream */
    struct ranges *letters;   /* offsets in the stream that are to be dropped */
};

/* `self` is zeroed. */
void removal_init(struct removal *self, struct span stream, struct uuid id);
errand_step_fn removal_release;
/* As a step: send a Remove with these fields, remove the dead letters, and then run `then`. After
 * an error, it answers the client instead. */
void removal_run(struct removal *self, struct span fields, errand_step_fn *then);
static inline bool removal_is_complete(const struct removal *self)
{
    return self->resume.size == 0 && self->copies_at == 0;
}

#endif
