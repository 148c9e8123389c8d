/* batch_limit: names the limit that a batch exceeds, for the detail of an Error. */
#ifndef COMMON_WIRE_BATCH_LIMIT_H
#define COMMON_WIRE_BATCH_LIMIT_H

#include "common/wire/batch.h"

/* Call it after batch_check has returned ERR_TOO_LARGE for record number `record`. Returns a static
 * text. */
const char *batch_limit_exceeded(struct span batch, const struct batch_limits *limits,
                                 uint32_t record);

/* The same for an ephemeral message, a request or a reply. */
#define MESSAGE_LIMITS_TEXT                                                                        \
    "a message may have the size of limits.record, a key of 128 bytes, and 32 headers with 16 "    \
    "KiB in all"

#endif
