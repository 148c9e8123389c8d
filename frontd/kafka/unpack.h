/* unpack: decompresses the records of a Kafka batch, within a limit. */
#ifndef FRONTD_KAFKA_UNPACK_H
#define FRONTD_KAFKA_UNPACK_H

#include "common/base/buf.h"

#include "frontd/kafka/errors.h"

enum kafka_compression { KAFKA_PLAIN, KAFKA_GZIP, KAFKA_SNAPPY, KAFKA_LZ4, KAFKA_ZSTD };

/* Replace the content of `out` by at most `size_max` bytes. Returns KAFKA_OK,
 * KAFKA_MESSAGE_TOO_LARGE, KAFKA_INVALID_RECORD or KAFKA_UNSUPPORTED_COMPRESSION_TYPE. */
enum kafka_error kafka_unpack(unsigned compression, struct span packed, size_t size_max,
                              struct buf *out);

#endif
