/* push_secret: the text of a push's secret, as the Standard Webhooks specification has it: "whsec_",
 * then a key in base64. And the text of its secret headers: lines of the form "Name: value". */
#ifndef COMMON_WIRE_PUSH_SECRET_H
#define COMMON_WIRE_PUSH_SECRET_H

#include "common/base/buf.h"
#include "common/base/span.h"

enum { PUSH_SECRET_TEXT_MAX = 128, PUSH_HEADERS_TEXT_MAX = 8192 };
#define PUSH_SECRET_FORM "whsec_, then 24 to 64 bytes in base64"

/* Append the text of a new, random secret. */
void push_secret_make(struct buf *out);
/* Append the key of a secret. Returns 0, or ERR_BAD_FORMAT with nothing appended. */
int push_secret_read(struct span text, struct buf *key);

/* May the name of an HTTP header have this byte? */
bool push_is_name_byte(uint8_t byte);
/* Take the next header; empty lines are left out. Returns false at the end. */
bool push_headers_next(struct span *rest, struct span *ret_name, struct span *ret_value);
/* Returns NULL if pushd can send these headers, or else a reason that quotes none of them. */
const char *push_headers_problem(struct span text);

#endif
