/* peer_record: translates a message that another broker's tool has printed as JSON into a line of
 * common/show/record_json.h. It knows `kcat -J`, `rpk topic consume`, and an item of a `get` in
 * RabbitMQ's management API. No I/O. */
#ifndef COMMON_GATEWAYS_PEER_RECORD_H
#define COMMON_GATEWAYS_PEER_RECORD_H

#include "common/base/buf.h"

enum peer_result {
    PEER_UNKNOWN, /* the text has none of these forms */
    PEER_REFUSED, /* a reason is in `problem` */
    PEER_TRANSLATED,
};

/* Both buffers must be empty. */
enum peer_result peer_record_translate(struct span text, struct buf *line, struct buf *problem);

#endif
