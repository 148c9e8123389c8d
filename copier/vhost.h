/* vhost: a mirror that copies an AMQP queue or a bound stream must bring all that routing needs.
 * Otherwise publishers would get confirms for dropped messages after a promotion. @thread main */
#ifndef COPIER_VHOST_H
#define COPIER_VHOST_H

#include "copier/exchanges.h"

/* By the lists of this round. */
struct vhost {
    bool is_copied;     /* the source is in use, and this site stands by */
    bool is_promoted;   /* a queue that has ended here since then must not return as a copy */
    bool is_unsure;     /* whether it is promoted: a leader is missing */
    bool lacks_relay;   /* the source does not list that stream, and it is not excluded */
    bool hides_relay;   /* by the rules of the mirror's user, */
    uint64_t asked_us;  /* as the source has said then */
    struct buf outside; /* remarks on its streams that the matchers do not choose */
    struct exchanges exchanges;
};

/* Append the remarks on what routing would lack at this site, or have in addition. */
void vhost_remark(struct source_list *list, struct buf *out);
/* Bring the exchanges, and put what is missing into an empty `why`. Returns as exchanges_turn. */
bool vhost_turn(struct source_list *list, uint64_t until_us, struct buf *why);

#endif
