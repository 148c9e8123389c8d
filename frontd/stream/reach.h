/* reach: to which logds of other nodes this frontd connects. In a small cluster: to all. In a large
 * one: to those of the near nodes (cluster_is_near), and to others from their first use until
 * they have been idle for cluster_idle_ms. */
#ifndef FRONTD_STREAM_REACH_H
#define FRONTD_STREAM_REACH_H

#include "common/wire/cluster.h"
#include "frontd/base/frontd.h"
#include "frontd/catalog/catalog.h"

struct reach;

struct reach *reach_new(struct frontd *frontd);

/* The catalogue has changed. `table` NULL: its nodes have not. */
void reach_learn(struct reach *self, const struct cluster_table *table);
bool reach_is_partial(const struct reach *self); /* is the cluster large? */

/* Connect to the nodes of this stream, also to those that it gets later. */
void reach_stream(struct reach *self, const struct catalog_stream *stream);
/* Connect to one node, or for a short time to all. Each returns false while new sessions may still
 * begin: then let the frame wait until frontd_retry. */
bool reach_node(struct reach *self, uint64_t node);
bool reach_all(struct reach *self);

#endif
