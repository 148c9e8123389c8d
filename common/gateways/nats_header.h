/* nats_header: passes on a header that a NATS client has sent, and writes any header in a form that
 * NATS's clients accept. No I/O.
 *
 * Clients fail on values that are no text, so such a value is percent-encoded. But nats-server
 * returns every value unchanged, so a value that a NATS client has sent stays as it is. In an
 * ephemeral message, that value has a mark (Header.from_nats). For a stored record, the reader
 * judges by the record's other fields. */
#ifndef COMMON_GATEWAYS_NATS_HEADER_H
#define COMMON_GATEWAYS_NATS_HEADER_H

#include "common/base/buf.h"

struct nats_header {
    struct span name;
    struct span value;
    bool is_from_nats;
};

/* What a client can read in a block of headers. */
enum nats_charset { NATS_ANY_BYTES, NATS_ONLY_UTF8, NATS_ONLY_ASCII };

/* Like es_header_append. */
void nats_header_append(struct buf *fields, struct nats_header header);
/* Read the next header of a checked EsMessage. Returns false at the end. */
bool nats_header_next(struct span *rest, struct nats_header *ret_header);

/* Append "NAME: VALUE" and the end of the line. */
void nats_header_write(struct buf *block, struct nats_header header);
/* Append a text with percent-encoding for CR and LF. */
void nats_header_write_text(struct buf *block, struct span text);
/* Return a block of headers for a client. In each line that the client could not read, the bytes
 * beyond ASCII are percent-encoded. The result may borrow from the empty `room`. */
struct span nats_headers_in(enum nats_charset charset, struct span block, struct buf *room);

#endif
