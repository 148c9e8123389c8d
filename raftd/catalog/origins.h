/* origins: a copy of a stream takes the origins of its original (Ensure.origins). */
#ifndef RAFTD_CATALOG_ORIGINS_H
#define RAFTD_CATALOG_ORIGINS_H

#include "raftd/catalog/catalog.h"

/* Could a stream have these origins? Accepts NULL. */
bool catalog_origins_are_valid(const char *origins);
/* Does the request's stream exist, and lack one of these origins? */
bool catalog_origins_are_new(const struct catalog *self, const struct ensure_request *request,
                             const char *origins);
/* Add them to it. */
void catalog_origins_add(struct catalog *self, const struct ensure_request *request,
                         const char *origins);
/* Add those that the stream has in the store's copy of the catalogue. */
void catalog_origins_take(struct catalog_stream *stream, const Railgun__CatalogStream *saved);

#endif
