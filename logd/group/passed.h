/* passed: the messages of one priority that were passed over (priorities.h), in the leader's memory.
 * The oldest are *listed*, with about a byte for each. Of the others, only the beginning and the
 * number are known: a second scan must list them. */
#ifndef LOGD_GROUP_PASSED_H
#define LOGD_GROUP_PASSED_H

#include "common/base/buf.h"

/* A zeroed struct is empty. */
struct passed {
    uint64_t listed;
    uint64_t first; /* these two are offsets, if some are listed */
    uint64_t last;
    struct buf steps; /* from `at` on: a varint for the distance to each offset after `first` */
    size_t at;
    uint64_t unlisted_from; /* 0: all are listed */
    uint64_t unlisted;      /* only for reports: it is too high if records were removed */
};

void passed_release(struct passed *self);

/* None has a lower offset; 0: there are none. */
static inline uint64_t passed_from(const struct passed *self)
{
    return self->listed != 0 ? self->first : self->unlisted_from;
}

static inline uint64_t passed_count(const struct passed *self)
{
    return self->listed + self->unlisted;
}

/* Add a new message. `bytes_max` limits the list. */
void passed_add(struct passed *self, uint64_t offset, uint64_t bytes_max);
/* Remove the first listed message, and return its offset. */
uint64_t passed_take(struct passed *self);

/* A second scan has read the offsets from `first` to `at`. Can it go on with the list? */
bool passed_is_reached(const struct passed *self, uint64_t first, uint64_t at, uint64_t bytes_max);
/* This is the first of the unlisted messages. */
void passed_found(struct passed *self, uint64_t offset);

/* In these three, `cursor` is the group's next new offset. */

/* No unlisted message is below `offset`. */
void passed_skip(struct passed *self, uint64_t offset, uint64_t cursor);
/* The records below `offset` are gone. */
void passed_trim(struct passed *self, uint64_t offset, uint64_t cursor);
/* Drop the list, because it may lack messages. */
void passed_doubt(struct passed *self, uint64_t cursor);

#endif
