/* publish_reply: the subject of logd's reply to BUS_LOG_PUBLISH. Earlier releases send 0, and
 * ignore it. */
#ifndef COMMON_WIRE_PUBLISH_REPLY_H
#define COMMON_WIRE_PUBLISH_REPLY_H

enum {
    /* Another frontd has just published a small batch, which had to wait behind the receiver's. */
    PUBLISH_REPLY_SHARED = 1,
};

#endif
