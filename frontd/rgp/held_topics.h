/* held_topics: which Kafka group a freeze still waits for. logd does not know their members. */
#ifndef FRONTD_RGP_HELD_TOPICS_H
#define FRONTD_RGP_HELD_TOPICS_H

#include "frontd/catalog/catalog.h"

/* Append ListItem.waits_for as a text, if the stream is being frozen and members hold its topic.
 * *index serves several streams of one namespace: begin with NULL, and destroy it before the
 * catalogue changes. */
void held_topics_explain(struct hash64 **index, const struct catalog *catalog,
                         const struct catalog_stream *stream, struct buf *reason);
/* Is that so for any stream of the namespace? */
bool held_topics_any(const struct catalog *catalog, struct span namespace_);

#endif
