/* packed_fuzz: any bytes as a packed batch, and as what a Kafka producer sends. Whatever is accepted
 * must be readable, with the same result in both forms. */
#include <snappy-c.h>

#include "common/base/invariant.h"
#include "common/packed/packed.h"
#include "common/wire/large.h"
#include "common/wire/record_size.h"

enum { LIMIT = 128 << 10 };

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_plain(struct span batch, uint32_t count)
{
    struct batch_limits limits = large_limits(batch_limits_default(), UINT32_MAX);
    struct batch_summary summary;
    uint32_t wrong;
    limits.records_max = count;
    INVARIANT(batch_check(batch, &limits, &summary, &wrong) == 0 && summary.records == count);
}

static void produce(const struct packed_source *source, uint64_t shared_size)
{
    LOCAL_BUF(room);
    LOCAL_BUF(plain);
    LOCAL_BUF(packed);
    LOCAL_BUF(sized);
    const char *problem;
    int error = packed_convert(source, LIMIT, &room, &plain, &problem);
    if (error == 0) {
        check_plain(buf_span(&plain), source->count);
    }
    if (!packed_make(source, shared_size, LIMIT, &room, &packed)) {
        return;
    }
    struct span batch = buf_span(&packed);
    struct batch_measure told = batch_measure(batch);
    INVARIANT(error == 0 && packed_to_plain(&batch, &room) == 0);
    record_sizes_share(buf_span(&plain), shared_size, &sized);
    INVARIANT(span_equal(batch, buf_span(shared_size < plain.size ? &sized : &plain)));
    struct batch_measure real = batch_measure(batch);
    INVARIANT(told.size == real.size && told.event_ms == real.event_ms);
    INVARIANT(told.has_keys == real.has_keys && !real.has_untimed);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span bytes = span_make(data, size);
    struct packed_summary told;
    LOCAL_BUF(room);
    if (packed_read(bytes, &told)) {
        produce(&(struct packed_source){told.codec, told.count, told.first_ms, told.records},
                told.shared_size);
        if (packed_to_plain(&bytes, &room) == 0) {
            check_plain(bytes, told.count);
        }
    } else if (size > 3 && data[1] != 0) { /* codec, count, size, records */
        struct packed_source source = {data[0] % 8U, data[1], 1000, span_after(bytes, 3)};
        produce(&source, data[2]);
        /* Random changes seldom pass a codec, so compress them here, too. */
        size_t length = snappy_max_compressed_length(size);
        char *to = (char *) buf_reserve(&room, length);
        INVARIANT(snappy_compress((const char *) data + 3, size - 3, to, &length) == SNAPPY_OK);
        source.codec = PACKED_SNAPPY;
        source.records = span_make(to, length);
        produce(&source, data[2]);
    }
    return 0;
}
