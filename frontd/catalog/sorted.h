/* sorted: the streams of a namespace in the order of their names, for a walk over all of them that
 * compares no names. catalog.c keeps the order. */
#ifndef FRONTD_CATALOG_SORTED_H
#define FRONTD_CATALOG_SORTED_H

#include "frontd/catalog/catalog.h"

/* Places in that order. They are valid until the next catalog_apply. */
struct catalog_places {
    size_t first;
    size_t end;
};

/* The places of the namespace's streams whose names come after `after`. */
struct catalog_places catalog_places(struct catalog *self, struct span namespace_,
                                     struct span after);
const struct catalog_stream *catalog_stream_at(const struct catalog *self, size_t place);

#endif
