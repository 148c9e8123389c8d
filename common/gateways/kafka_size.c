/* kafka_size: see the header. Owns nothing. An estimate that is too high would make retention
 * remove records that Kafka keeps. */
#include "common/gateways/kafka_size.h"

#include <zstd.h>

#include "common/base/buf.h"
#include "common/base/minmax.h"
#include "common/wire/batch.h"

enum {
    LEVEL = 3,            /* Kafka's default */
    OFFSETS_PER_BYTE = 4, /* each record has its own, so they hardly compress */
};

/* Append what Kafka, too, stores of each record. Returns their number. */
static uint64_t append_content(struct span batch, struct buf *out)
{
    uint64_t count = 0;
    for (struct batch_record record; batch_next(&batch, &record) == 1; count++) {
        struct span name;
        struct span value;
        buf_append(out, record.key);
        buf_append(out, record.payload);
        while (record.headers != 0 && batch_header_next(&record.raw, &name, &value) == 1) {
            buf_append(out, name);
            buf_append(out, value);
        }
    }
    return count;
}

uint64_t kafka_size_estimate(struct span batch)
{
    LOCAL_BUF(plain);
    LOCAL_BUF(packed);
    uint64_t offsets = append_content(batch, &plain) / OFFSETS_PER_BYTE;
    size_t room = ZSTD_compressBound(plain.size);
    size_t size = ZSTD_compress(buf_reserve(&packed, room), room, plain.data, plain.size, LEVEL);
    if (ZSTD_isError(size) != 0 || plain.size == 0) {
        return offsets;
    }
    /* Other codecs and levels gain nothing on random bytes. On rows of counters, they were seen to
     * need only a quarter. */
    uint64_t most = min_u64(size, plain.size);
    return offsets + (most + 3 * (most * most / plain.size) * most / plain.size) / 4;
}
