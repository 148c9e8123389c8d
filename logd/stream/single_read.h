/* single_read: reads one record at a random offset. stream_read would walk through its whole batch,
 * or read a whole extent of the journal. This does so once, and later reads only a few
 * kilobytes. */
#ifndef LOGD_STREAM_SINGLE_READ_H
#define LOGD_STREAM_SINGLE_READ_H

#include "logd/stream/stream.h"

struct single_reads;

struct single_reads *single_reads_new(struct logd *logd);
/* Like stream_read, for one kept record. */
int single_read(struct stream *stream, uint64_t offset, struct stream_page *ret_page,
                uint64_t *ret_corrupt_last);
/* Get the batch without its first `skip` records. The walk continues where the last call has ended
 * if it can, so reading scattered records in order walks their batch once. Returns 0, or
 * ERR_PROTOCOL if no record is left. */
int single_read_seek(struct logd *logd, const struct slice *batch, uint32_t skip,
                     struct span *ret_rest);

#endif
