/* base64url: the encoding of the parts of a JWT, without padding. @thread any */
#ifndef FRONTD_LOGIN_BASE64URL_H
#define FRONTD_LOGIN_BASE64URL_H

#include "common/base/buf.h"

/* cjose must get nothing else: before version 0.6.2.2, a misplaced '=' ends the process. */
bool base64url_is_valid(struct span text);
/* Appends nothing if the text is invalid. */
void base64url_decode(struct span text, struct buf *out);

#endif
