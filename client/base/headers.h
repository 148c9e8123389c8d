/* headers: checks and encodes the headers of a message. */
#ifndef CLIENT_BASE_HEADERS_H
#define CLIENT_BASE_HEADERS_H

#include "common/base/buf.h"

#include "client/railgun.h"

enum { HEADERS_MAX = 32, HEADER_BYTES_MAX = 16 << 10, KEY_BYTES_MAX = 128 };

/* Is the data NULL but the size not 0? */
bool bytes_are_null(const struct rg_bytes *bytes);
bool headers_have_null(const struct rg_header *headers, size_t count);

/* Encode into `out`, replacing its content. Returns 0, or ERR_TOO_LARGE or ERR_BAD_REQUEST, noted
 * for rg_last_error. The message may have rg_with_reply_topic among its headers. */
int headers_encode_message(struct buf *out, const struct rg_es_message *message);
/* The same for a record, which may have rg_with_event_ms and rg_with_null among them. */
int headers_encode_record(struct buf *out, const struct rg_message *message, bool takes_tables);

#endif
