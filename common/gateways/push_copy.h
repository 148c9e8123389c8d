/* push_copy: a push consumer's message on its way to further subscribers. It is published to the
 * deliver_subject, and its first two headers have what the original had. No I/O. */
#ifndef COMMON_GATEWAYS_PUSH_COPY_H
#define COMMON_GATEWAYS_PUSH_COPY_H

#include "common/base/buf.h"

/* It borrows the message. */
struct push_copy {
    struct span subject;
    struct span reply;
    struct span headers; /* as NATS writes them */
    /* These are words of `reply`. They are empty if that is no subject for acknowledgements. */
    struct span stream;
    struct span consumer;
    struct span sequence;
};

/* Append the two headers, for es_append. */
void push_copy_append(struct buf *out, struct span subject, struct span reply, struct span headers);
/* Does this EsMessage look like a copy? A native publisher can forge one. */
bool push_copy_read(struct span message, struct push_copy *ret_copy);

#endif
