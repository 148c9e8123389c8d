/* kafka_size: see the header. Owns nothing. An estimate that is too high would make retention
 * remove records that Kafka keeps. */
#include "common/gateways/kafka_size.h"

#include <zstd.h>

#include "common/base/buf.h"
#include "common/base/minmax.h"

enum { LEVEL = 3 }; /* Kafka's default */

uint64_t kafka_size_estimate(struct span batch)
{
    LOCAL_BUF(packed);
    size_t room = ZSTD_compressBound(batch.size);
    size_t size = ZSTD_compress(buf_reserve(&packed, room), room, batch.data, batch.size, LEVEL);
    if (ZSTD_isError(size) != 0 || batch.size == 0) {
        return 0;
    }
    /* Other codecs and levels gain nothing on random bytes, and up to half on repetitive ones. */
    uint64_t most = min_u64(size, batch.size);
    return (most + most * most / batch.size) / 2;
}
