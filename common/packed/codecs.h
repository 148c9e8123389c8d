/* codecs: decompresses the records of a Kafka batch, within a limit. @thread any */
#ifndef COMMON_PACKED_CODECS_H
#define COMMON_PACKED_CODECS_H

#include "common/wire/packed_summary.h"

/* Replace the content of `out` by at most `size_max` bytes. Returns 0, ERR_TOO_LARGE, ERR_PROTOCOL,
 * ERR_NO_MEMORY, or ERR_UNSUPPORTED for the codec. *ret_is_usual: the bytes use only those features
 * of the codec that all Kafka clients know. It may be NULL. */
int codecs_decompress(unsigned codec, struct span bytes, size_t size_max, struct buf *out,
                      bool *ret_is_usual);

#endif
