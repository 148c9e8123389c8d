/* requeued: with RULE_FAILURES_GO_BACK, a message that its member nacks goes to the back of the
 * queue. Only for the files of the group, and only in the leader's memory: with the next leader,
 * the message has its old place again.
 *
 * Such a message is ready. Instead of a due time, it has the *serial* of its nack, so it follows
 * the other ready messages. A *mark* says which new messages go before it, too. */
#ifndef LOGD_GROUP_REQUEUED_H
#define LOGD_GROUP_REQUEUED_H

#include "common/base/ranges.h"
#include "logd/group/dues.h"

struct group;

struct group_requeued {
    uint64_t serial; /* of the last nack; 0: no message is requeued */
    /* The marks, for serials up to `marked`. The value is the stream's end at the nack. */
    struct ranges *ends;
    uint64_t marked;

    /* Only with priorities. There, new messages are ready too, so `ready` lacks the order. */
    struct ranges *line; /* the values are those in `ready`; some messages are no longer there */
    struct group_dues line_dues;
    struct ranges *next; /* the first of the line, as of requeued_mark */
    uint64_t next_end;   /* their mark; 0: the line is empty */
};

/* Move these messages, which are ready, to the back. */
void requeued_add(struct group *self, uint64_t first, uint64_t last);
/* Call it with the stream's end before the next message is chosen. */
void requeued_mark(struct group *self, uint64_t end);
/* After that: the new messages below the returned offset go before all ready ones; 0: none do. */
uint64_t requeued_yield_below(struct group *self);
void requeued_release(struct group *self);

#endif
