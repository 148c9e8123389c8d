/* nats_header: stores a header that a NATS client has sent, and writes any header in a form that
 * NATS's clients accept. No I/O.
 *
 * Clients fail on values that are no text, so such a value is percent-encoded. But nats-server
 * returns every value unchanged, so a value that a NATS client has sent is marked and stays as it
 * is (Header.from_nats). */
#ifndef COMMON_GATEWAYS_NATS_HEADER_H
#define COMMON_GATEWAYS_NATS_HEADER_H

#include "common/base/buf.h"

struct nats_header {
    struct span name;
    struct span value;
    bool is_from_nats;
};

/* Like batch_header_append. */
void nats_header_append(struct buf *fields, struct nats_header header);
/* Read the next header of a checked Record or EsMessage. Returns false at the end. */
bool nats_header_next(struct span *rest, struct nats_header *ret_header);

/* Append "NAME: VALUE" and the end of the line. */
void nats_header_write(struct buf *block, struct nats_header header);
/* Append a text with percent-encoding for CR and LF. */
void nats_header_write_text(struct buf *block, struct span text);
/* Return a block of headers with percent-encoding for all bytes beyond ASCII. NATS's Java client
 * needs that: it silently stops at any other block. The result may borrow from the empty `room`. */
struct span nats_headers_in_ascii(struct span block, struct buf *room);

#endif
