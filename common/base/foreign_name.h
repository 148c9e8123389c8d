/* foreign_name: the names of groups in other protocols, which may have any bytes. */
#ifndef COMMON_BASE_FOREIGN_NAME_H
#define COMMON_BASE_FOREIGN_NAME_H

#include "common/base/buf.h"
#include "common/base/span.h"

/* Append the name here of a foreign group: the same, or "_b64-" and its base64url form. The result
 * may be too long for name_check. */
void foreign_name_encode(struct buf *out, struct span foreign);
/* The reverse. */
void foreign_name_decode(struct buf *out, struct span group);

#endif
