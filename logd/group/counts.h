/* counts: what a JetStream consumer shows of its group, and the messages that have used up its
 * max_deliver (they are *spent*). Groups that scan do not count. */
#ifndef LOGD_GROUP_COUNTS_H
#define LOGD_GROUP_COUNTS_H

#include "common/wire/client.view.h"
#include "logd/group/group.h"

/* Number the deliveries from now on (tally.h). The group must have a member. */
void group_begin_counting(struct group *self);
/* The number that the next delivery gets; 0: the group does not count. */
uint64_t group_next_sequence(const struct group *self);
/* So many deliveries have not reached a program: their numbers are used again. */
void group_uncount(struct group *self, uint64_t count);
/* How many messages from `at` on are below the cursor, although no program has got them. */
uint64_t group_unseen_from(const struct group *self, uint64_t at);
/* All but the pulls and the times. Returns false if the group does not count. `clock_ms`: as in
 * group_tick. Looks at all messages that have counters. */
bool group_counts(struct group *self, uint64_t clock_ms, struct group_counts_view *ret_counts);

/* Messages that a program has got equally often, and has yet to acknowledge. */
struct group_open {
    uint64_t first;
    uint64_t last;
    uint64_t deliveries;
    uint64_t
        sequence; /* of the first delivery of `first`; those of the others follow. 0: unknown */
};
/* Find the lowest ones in [first, last]. Only a group that counts, and has ack_wait, has any. */
bool group_find_open(const struct group *self, uint64_t first, uint64_t last,
                     struct group_open *ret_open);

/* When a group without members has its next spent message, by the clock of group_tick.
 * UINT64_MAX: never. */
uint64_t group_spent_at_ms(const struct group *self);
/* Let the member hold at most `max` spent messages, so that it can give them up. That is no
 * delivery, and takes no credit. Returns false if there are none. */
bool group_hand_spent(struct group *self, struct group_member *member, uint64_t max,
                      struct group_again *ret_spent);

#endif
