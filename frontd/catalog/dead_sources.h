/* dead_sources: for each dead-letter stream, the streams whose groups send records there. It is a
 * part of the catalogue. A deleted stream counts for as long as it can be restored. */
#ifndef FRONTD_CATALOG_DEAD_SOURCES_H
#define FRONTD_CATALOG_DEAD_SOURCES_H

#include "common/access/rules.h"

#include "frontd/catalog/catalog.h"

struct dead_sources;
struct dead_sources *dead_sources_new(void);
void dead_sources_destroy(struct dead_sources **self); /* after all groups are removed */
struct dead_sources *catalog_dead_sources(const struct catalog *self);

/* A group with this GroupSpec comes or goes. Its stream is borrowed in between. */
void dead_sources_add(struct dead_sources *self, const struct catalog_stream *stream,
                      struct span spec);
void dead_sources_remove(struct dead_sources *self, const struct catalog_stream *stream,
                         struct span spec);
/* Call it when a stream's name or specification may have changed. */
void dead_sources_forget_verdicts(struct dead_sources *self);
/* Has some stream got a source since the last call? */
bool dead_sources_have_grown(struct dead_sources *self);

/* Why the rules deny `verb`, which is sub or consume, for a stream whose dead letters reach the
 * named one, directly or through others. NULL: they do not. */
const char *dead_sources_denial(struct dead_sources *self, struct rules *rules,
                                enum access_verb verb, struct span namespace_, struct span name);
/* The same for the names under which the stream's records were published earlier: its origins. */
const char *dead_sources_former_denial(const struct catalog_stream *stream,
                                       const struct rules *rules, enum access_verb verb);

/* Append StreamInfo.origins as this field, unless the stream has none. */
void dead_sources_put_origins(struct dead_sources *self, const struct catalog_stream *stream,
                              uint32_t field, struct buf *out);

#endif
