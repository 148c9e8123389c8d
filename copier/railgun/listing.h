/* listing: the streams of a Railgun source, kept up to date by asking only for differences. */
#ifndef COPIER_RAILGUN_LISTING_H
#define COPIER_RAILGUN_LISTING_H

#include "copier/site.h"

/* Zeroed is empty. */
struct listing {
    struct buf items;   /* a ListOk, sorted by name */
    uint64_t sum;       /* of their marks */
    struct buf counted; /* the MirrorSpec that the source is known to have */
};

/* Only the streams that `counted`, a MirrorSpec, chooses are sure to have counts. `more` is a List
 * from source_list_put_timers. */
int listing_update(struct listing *self, struct rg_client *client, struct span counted,
                   struct span more);

#endif
