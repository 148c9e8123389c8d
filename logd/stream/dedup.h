/* dedup: requests about the message IDs of a stream. Unless its settings ask for deduplication, a
 * stream has no `ids` until it gets its first ID. So a stream without IDs costs neither its
 * followers nor a recovery anything. */
#ifndef LOGD_STREAM_DEDUP_H
#define LOGD_STREAM_DEDUP_H

#include "logd/base/request.h"

/* BUS_LOG_DEDUP: shows what is remembered, or forgets IDs. */
void dedup_handle(const struct request *request);
/* Propose the entry from which on all replicas remember the IDs of records from `offset` on. Errors
 * as in stream_propose_control. */
int dedup_propose_begin(struct stream *stream, uint64_t offset);

#endif
