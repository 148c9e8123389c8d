/* dedup: requests about the message IDs of a stream. */
#ifndef LOGD_STREAM_DEDUP_H
#define LOGD_STREAM_DEDUP_H

#include "logd/base/request.h"

/* BUS_LOG_DEDUP: shows what is remembered, or forgets IDs. */
void dedup_handle(const struct request *request);

#endif
