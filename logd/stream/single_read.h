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

#endif
