/* list_usage: sums of the sizes of streams, for the account info of JetStream. Only the server
 * itself asks for them, with a List of streams that has `counts` and `sums`, but no `details`.
 *
 * Each page of the answer begins with two items: the sum for the streams that claim files, and the
 * sum for those that claim memory. `bytes` counts all replicas. `name` is the page's last stream.
 * Then each stream of the page has an item with only `bytes`: 0 if the stream does not count. */
#ifndef FRONTD_RGP_LIST_USAGE_H
#define FRONTD_RGP_LIST_USAGE_H

#include "frontd/session/session.h"

/* Is the stream included in the usage that this client is shown? */
bool list_usage_counts(const struct session *session, const struct catalog_stream *stream);
/* How many replicas of the stream count. */
uint32_t list_usage_replicas(const struct frontd *frontd, const struct catalog_stream *stream);
/* Prepare the page of the session's streams after this name. `counts` gets the LogCounts for logd,
 * and `page` what list_usage_join needs. */
void list_usage_begin(const struct session *session, struct span after, struct buf *counts,
                      struct buf *page);
/* Append the ListOk. `answers` is as in list_join. */
void list_usage_join(struct span page, struct span answers, struct buf *out);

#endif
