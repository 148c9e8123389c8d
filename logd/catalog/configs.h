/* configs: gives each replica the configuration that the catalogue has for its stream.
 *
 * The configuration includes a queue's bindings, so that a repair can bring back a queue that the
 * catalogue has lost. Long bindings change line by line (common/wire/bindings.h). They are written
 * later, at a limited rate, and are left out above BINDINGS_REQUEST_MAX. */
#ifndef LOGD_CATALOG_CONFIGS_H
#define LOGD_CATALOG_CONFIGS_H

#include "common/wire/catalog.view.h"

struct configs;
struct logd;
struct stream;

struct configs *configs_new(struct logd *logd);

/* Follow the catalogue's bindings. Call these in the order of its changes, with a CatalogStream or
 * a CatalogBindings. `node` is the number of this node. */
void configs_note_stream(struct configs *self, struct span stream, uint32_t node);
void configs_note_bindings(struct configs *self, struct span bindings);
void configs_forget(struct configs *self, uint64_t log_group);

/* Let the replica propose the configuration of `told`, unless it has that or a newer one. */
void configs_give(struct configs *self, struct stream *stream,
                  const struct catalog_stream_view *told, struct span path);

#endif
