/* list_bound: finds the streams that are bound to one exchange, for List.bound_to. */
#ifndef FRONTD_RGP_LIST_BOUND_H
#define FRONTD_RGP_LIST_BOUND_H

#include "frontd/rgp/list_items.h"

/* Like catalog_next_stream with the list's prefix. `lines` is replaced by the stream's bindings
 * from the list's exchange. */
const struct catalog_stream *list_bound_next(const struct list_items *items, struct span after,
                                             struct buf *lines);

#endif
