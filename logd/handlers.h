/* handlers: one row for each type of message that logd takes from the bus. A new request needs only
 * a row and a handler. dispatch.c checks what the row demands. */
#ifndef LOGD_HANDLERS_H
#define LOGD_HANDLERS_H

#include <protobuf-c/protobuf-c.h>

#include "logd/base/request.h"

struct member;

enum {
    AS_REQUEST = 1 << 0,
    AS_EVENT = 1 << 1,
    FROM_NODE = 1 << 2,       /* only the logd of another node may send it */
    TO_LEADER = 1 << 3,       /* its subject is the log group of a stream that this node leads */
    CONFIRMED = 1 << 4,       /* ... which a majority must confirm first (stream/read_index.h) */
    WHILE_RESTORING = 1 << 5, /* the stream takes it while it is being restored */
    LENIENT = 1 << 6,         /* of a malformed meta, the view gets the fields before the fault */
    WHILE_DELETED = 1 << 7,   /* a deleted stream takes it, too */
    CHANGES = 1 << 8,         /* it may have a deadline and a stamp (stream/repeats.h) */
    RESUMES = 1 << 9,         /* ... and its handler also takes a repeat that has a result */
    REMOVES = 1 << 10,        /* it removes records: see stream_why_read_only */
    TO_MEMBER = 1 << 11,      /* its subject is a consumer, and `handle` gets that stream */
};

struct handler {
    unsigned flags;
    void (*handle)(const struct request *request);
    /* The type of request->fields. If both are set, it is the view, and scan_check checks the
     * bytes. If none is set, the handler reads the bytes or passes them on. */
    const struct view_type *view;
    const ProtobufCMessageDescriptor *message;
    const char *malformed; /* the detail of BAD_REQUEST, if the meta cannot be decoded */
    /* Instead of `handle`, if the subject is a consumer. */
    void (*of_member)(struct member *member, struct bus_message *message);
};

/* An unknown type has a row without flags. */
const struct handler *handler_of(uint16_t type);
/* Decode the meta, and call `handle` or refuse the request. */
void handler_run(struct request request);

#endif
