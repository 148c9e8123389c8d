/* observer: lets an index outside the catalogue follow its streams and exchanges. */
#ifndef FRONTD_CATALOG_OBSERVER_H
#define FRONTD_CATALOG_OBSERVER_H

#include "frontd/catalog/catalog.h"

/* Both are called in the middle of a change. What changes goes and comes. What has come stays valid
 * until it goes. */
struct catalog_observer {
    catalog_stream_fn *on_stream;
    void (*on_exchange)(void *ud, const struct catalog_exchange *exchange, bool has_come);
    void *ud;
};

/* There is only one; a zeroed one is none. It is not told what the catalogue has already. */
void catalog_observe(struct catalog *self, struct catalog_observer observer);

#endif
