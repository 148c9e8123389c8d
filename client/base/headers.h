/* headers: checks and encodes the headers of a message. */
#ifndef CLIENT_BASE_HEADERS_H
#define CLIENT_BASE_HEADERS_H

#include "common/base/buf.h"

#include "client/railgun.h"

enum { HEADERS_MAX = 32, HEADER_BYTES_MAX = 16 << 10, KEY_BYTES_MAX = 128 };
enum { EXTRAS_MAX = 7 }; /* of the kind rg_with_... */

struct server_limits;

/* Is the data NULL but the size not 0? */
bool bytes_are_null(const struct rg_bytes *bytes);
bool headers_have_null(const struct rg_header *headers, size_t count);
/* Returns the header from rg_with_if_offset, or NULL. */
const struct rg_header *headers_find_if_offset(const struct rg_message *message);

/* Encode into `out`, replacing its content. Returns 0, or ERR_TOO_LARGE or ERR_BAD_REQUEST, noted
 * for rg_last_error. The message may have rg_with_reply_topic among its headers. */
int headers_encode_message(struct buf *out, const struct rg_es_message *message);
/* The same for a record, which may have the other rg_with_... among them. *ret_fields points
 * into `out`. So does *key if the record is a timer: it is replaced by the timer's name. */
int headers_encode_record(struct buf *out, const struct rg_message *message, struct span *key,
                          struct span *ret_fields);

#endif
