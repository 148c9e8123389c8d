/* copy_request: a copier fills a copy with the records and the state of its source. */
#ifndef LOGD_COPY_REQUEST_H
#define LOGD_COPY_REQUEST_H

#include "logd/base/request.h"

/* Handle BUS_LOG_COPY. Answers when the effect is durable. */
void copy_request_handle(const struct request *request);
/* Handle BUS_LOG_RESTORE, which may also bring the state of a group. */
void copy_request_handle_restore(const struct request *request);

#endif
