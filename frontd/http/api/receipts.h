/* receipts: a receipt as text is the message's offset, a dash, and its lease in hexadecimal. In a
 * whole topic, the offset is a position (frontd/stream/partitions/partitions.h). */
#ifndef FRONTD_HTTP_API_RECEIPTS_H
#define FRONTD_HTTP_API_RECEIPTS_H

#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/json_reader.h"

enum { RECEIPT_LEASE_SIZE = 16, RECEIPTS_MAX = 1000 };

struct receipt {
    uint64_t offset;
    uint8_t lease[RECEIPT_LEASE_SIZE];
};

/* Append the receipt as a JSON string. */
void receipt_append(struct buf *out, const struct receipt *receipt);
/* Read a body: {"receipts": [...]}, such a list alone, or receipts with spaces or line ends between
 * them. Appends each to `out` as a struct receipt. Returns NULL, or what is wrong. */
const char *receipts_read(struct span body, struct buf *out);
/* The same for a list inside other JSON, after its `[`. */
void receipts_take_list(struct parser *parser, struct buf *out);
/* Append each of the receipts that were read as a Receipt, in the field `number`. */
void receipts_encode(struct span read, struct buf *out, uint32_t number);

#endif
