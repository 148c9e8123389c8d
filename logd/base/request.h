/* request: what a handler gets for a message from the bus. The table in logd/handlers.c says which
 * of the members are set. Nothing of it outlives the call. */
#ifndef LOGD_BASE_REQUEST_H
#define LOGD_BASE_REQUEST_H

#include "common/bus/bus.h"

struct request {
    struct logd *logd;
    struct bus_link *link;
    struct bus_message *message;
    const void *fields; /* the decoded meta: a view, or a struct of protobuf-c */
    struct stream *stream;
    struct groups *groups; /* of the stream */
    /* The log has this result of an earlier attempt. Only for a row with RESUMES. */
    bool is_repeat;
    struct span result;
};

#endif
