/* exchanges: adds the AMQP exchanges of a Railgun source to this site, with their bindings: the
 * durable ones, and all that lead to a durable queue, because waiting messages may need them. They
 * are not copies: clients may change them here. @thread main */
#ifndef COPIER_EXCHANGES_H
#define COPIER_EXCHANGES_H

#include "copier/copy.h"

struct exchange_list {
    struct buf items; /* a ListOk */
    uint64_t sum;     /* of their marks */
};

/* Zeroed at first. */
struct exchanges {
    struct exchange_list theirs, ours;
    uint64_t bound_sum; /* of the bindings of the source's streams */
    bool is_compared;   /* since one of these has changed */
    unsigned failures;  /* turns in a row */
    uint64_t retry_us;  /* when refused changes are tried again */
    struct buf remarks; /* on the differences that stay */
};

/* Work until about that time. Returns true if `remarks` has all that differs now. */
bool exchanges_turn(struct exchanges *self, const struct mirror *mirror, uint64_t until_us);

#endif
