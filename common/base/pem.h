/* pem: writes certificates and keys as PEM, in the strict layout that OpenSSL needs. */
#ifndef COMMON_BASE_PEM_H
#define COMMON_BASE_PEM_H

#include "common/base/buf.h"

/* Append a block with a label such as "CERTIFICATE". */
void pem_add(const char *label, struct span der, struct buf *out);
/* Append the blocks of a text, even if they are indented or lack line breaks. Blocks with keys go
 * to `keys`, unless that is NULL, and the other blocks to `others`. */
void pem_mend(struct span text, struct buf *others, struct buf *keys);

#endif
