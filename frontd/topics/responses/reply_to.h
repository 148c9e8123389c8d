/* reply_to: the address for replies that a request carries: the frontd that keeps the request, its
 * number there, and a secret, so that only responders can answer. The text is "$" and 23 letters of
 * base64url (RFC 4648), which encode: instance u8, request u64, secret u64, little-endian. In a
 * cluster the node follows as u32, which makes 28 letters. No name starts with "$", so an address
 * cannot be mistaken for the name of a response stream. All frontds must use the same format. */
#ifndef FRONTD_TOPICS_RESPONSES_REPLY_TO_H
#define FRONTD_TOPICS_RESPONSES_REPLY_TO_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

enum { REPLY_TO_ALONE_SIZE = 24, REPLY_TO_SIZE_MAX = 29 };

struct reply_to {
    uint32_t node;   /* 0: the cluster had no other nodes */
    unsigned frontd; /* number of the requester's frontd, below 256 */
    uint64_t request;
    uint64_t secret;
};

/* Returns the size. */
size_t reply_to_write(const struct reply_to *self, uint8_t out[REPLY_TO_SIZE_MAX]);

/* Is this meant to be an address, valid or not, rather than a name? */
bool reply_to_is_address(struct span text);
/* Returns 0, or ERR_BAD_REQUEST if reply_to_write cannot have written the text. */
int reply_to_read(struct span text, struct reply_to *ret_address);

#endif
