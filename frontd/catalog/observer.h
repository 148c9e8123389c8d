/* observer: lets an index outside the catalogue follow its streams and exchanges. */
#ifndef FRONTD_CATALOG_OBSERVER_H
#define FRONTD_CATALOG_OBSERVER_H

#include "common/wire/client.view.h"

#include "frontd/catalog/catalog.h"

/* All are called in the middle of a change. What changes goes and comes. What has come stays valid
 * until it goes. */
struct catalog_observer {
    catalog_stream_fn *on_stream;
    void (*on_exchange)(void *ud, const struct catalog_exchange *exchange, bool has_come);
    /* In place of going and coming: a stream has changed, but keeps its name and bindings. */
    void (*on_settings)(void *ud, const struct catalog_stream *stream);
    /* Only some lines of an object's bindings have changed. Either of the two objects is NULL. */
    void (*on_bindings)(void *ud, const struct catalog_stream *stream,
                        const struct catalog_exchange *exchange,
                        const struct binding_change_view *change);
    void *ud;
};

/* There is only one; a zeroed one is none. It is not told what the catalogue has already. */
void catalog_observe(struct catalog *self, struct catalog_observer observer);

#endif
