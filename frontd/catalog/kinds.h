/* kinds: the few streams of a kind, so that whoever looks for them after each change of the
 * catalogue need not search all streams. catalog.c keeps them. */
#ifndef FRONTD_CATALOG_KINDS_H
#define FRONTD_CATALOG_KINDS_H

#include "frontd/catalog/catalog.h"

/* Only the first kind has deleted streams. */
enum stream_kind {
    STREAMS_DELETED,
    STREAMS_OF_MIRRORS,      /* each stands for a mirror */
    STREAMS_OF_TRANSACTIONS, /* they have the name of Kafka's table of transactions */
    STREAMS_WITH_EPOCHS,     /* they have `epochs_above` */
    STREAMS_WITH_ORIGINS,    /* they may have dead letters of former groups */
    STREAM_KINDS,
};

/* Iterate in no order: start with *cursor = 0; NULL at the end. */
const struct catalog_stream *catalog_walk_kind(const struct catalog *self, enum stream_kind kind,
                                               size_t *cursor);

#endif
