/* stream_entry: decodes the catalogue's entry of a stream. Pure. */
#ifndef FRONTD_CATALOG_STREAM_ENTRY_H
#define FRONTD_CATALOG_STREAM_ENTRY_H

#include "frontd/catalog/catalog.h"

/* Read a CatalogStream. The spans of the result point into the message, and `group_count` is 0.
 * Returns 0 or ERR_PROTOCOL. */
int stream_entry_read(struct span message, struct catalog_stream *ret_view);

#endif
