/* lost_merge: joins the state of a stream with its entry in a copy of the catalogue. Either may be
 * the newer one. Pure. */
#ifndef ADMINCTL_LOST_MERGE_H
#define ADMINCTL_LOST_MERGE_H

#include "adminctl/lost.h"
#include "adminctl/lost_copy.h"

/* Give the stream the newer configuration and the groups that were not deleted. An empty `stream`
 * becomes one without records. The entry is borrowed. */
void lost_merge(struct lost_stream *stream, const struct lost_entry *entry,
                const struct lost_copy *copy);

#endif
