/* outcomes: a program may repeat its last Kafka commit after a planned switch, as Flink does with a
 * savepoint. So when copies have become equal to their frozen sources, a *pass* brings the decided
 * rows of the source's table of transactions into this site's table. It also tells these copies of
 * their producers. A pass can be repeated.
 *
 * The mirror's user may lack the right to read the source's table. The copies are then promoted
 * with a warning, and the pass follows when the user gets the right. */
#ifndef COPIER_OUTCOMES_H
#define COPIER_OUTCOMES_H

#include "copier/copy.h"

/* Zeroed at first. */
struct outcomes {
    uint64_t goal;       /* a hash of this pass's table and equal streams */
    uint64_t next;       /* the offset in the source's table; UINT64_MAX: all rows are here */
    size_t told;         /* so many equal streams know their producers */
    unsigned failures;   /* turns in a row */
    const char *warning; /* for Copy.warning; NULL: the stored one stays */
    uint64_t denied_us;  /* when the pass was first denied */
    uint64_t retry_us;
    bool is_over;
};

/* Work until about that time, after both sites were listed. Returns true if nothing is left. */
bool outcomes_turn(struct outcomes *self, const struct mirror *mirror, struct span home_list,
                   uint64_t until_us, struct buf *why);

#endif
