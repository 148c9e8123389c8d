/* base64: base64 and base64url (RFC 4648), for JSON, logins, tokens and names. GLib's decoder skips
 * invalid characters, and OpenSSL's needs padding and a second buffer, so neither is used. */
#ifndef COMMON_BASE_BASE64_H
#define COMMON_BASE_BASE64_H

#include "common/base/buf.h"

enum base64_alphabet {
    BASE64_STANDARD, /* with + and / */
    BASE64_URL,      /* with - and _ */
    BASE64_EITHER,   /* only for decoding */
};

/* Write the digits without padding: four for each three bytes. Returns their number. */
size_t base64_encode_to(enum base64_alphabet alphabet, struct span bytes, uint8_t *out);
/* Append base64, with padding. */
void base64_encode(struct buf *out, struct span bytes);
/* Append base64url, without padding. */
void base64url_encode(struct buf *out, struct span bytes);

/* Decode text with or without padding to `out`, which needs three bytes for each four digits.
 * `out` may be the text itself. Returns false if the text is malformed. */
bool base64_decode_to(enum base64_alphabet alphabet, struct span text, uint8_t *out,
                      size_t *ret_size);
/* The same, but append the bytes. Malformed text appends nothing. */
bool base64_decode_as(enum base64_alphabet alphabet, struct span text, struct buf *out);
/* The same for either alphabet. Returns all of `out`. */
struct span base64_decode(struct span text, struct buf *out);

#endif
