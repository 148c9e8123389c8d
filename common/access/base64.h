/* base64: decodes the keys and signatures of logins. @thread any */
#ifndef COMMON_ACCESS_BASE64_H
#define COMMON_ACCESS_BASE64_H

#include "common/base/buf.h"

/* Append the bytes of base64 or base64url, with or without padding; nothing if it is malformed.
 * Returns all of `out`. */
struct span base64_decode(struct span text, struct buf *out);

#endif
