/* libraries: see the header. Must never name a codec that a usual build of a library lacks: its
 * consumers would stop. Every client can read records without compression. */
#include "frontd/kafka/core/libraries.h"

#include "common/base/str.h"
#include "common/wire/packed_summary.h"

enum { BATCHES_SINCE = 4, ZSTD_SINCE = 10 }; /* versions of Fetch */

/* librdkafka contains snappy and lz4, but is often built without zlib or zstd. Its bindings may use
 * any build. */
static const char known[] = "apache-kafka-java=gzip+snappy+lz4+zstd,"
                            "librdkafka=snappy+lz4,"
                            "confluent-kafka-*=snappy+lz4";

static bool read_codecs(struct span list, uint32_t *ret_bits)
{
    static const char *const names[] = {[PACKED_NONE] = "none",
                                        [PACKED_GZIP] = "gzip",
                                        [PACKED_SNAPPY] = "snappy",
                                        [PACKED_LZ4] = "lz4",
                                        [PACKED_ZSTD] = "zstd"};
    uint32_t bits = 1U << PACKED_NONE;
    do {
        struct span name = str_trim(str_take(&list, '+'));
        unsigned codec = PACKED_NONE;
        while (codec <= PACKED_ZSTD && !span_is(name, names[codec])) {
            codec++;
        }
        if (codec > PACKED_ZSTD) {
            return false;
        }
        bits |= 1U << codec;
    } while (list.size != 0);
    *ret_bits = bits;
    return true;
}

static bool matches(struct span pattern, struct span library)
{
    return pattern.size != 0 && pattern.data[pattern.size - 1] == '*'
               ? span_begins_with(library, span_make(pattern.data, pattern.size - 1))
               : span_equal(library, pattern);
}

static bool find_codecs(const char *table, const char *library, uint32_t *ret_bits)
{
    for (struct span rest = span_of(table); rest.size != 0;) {
        struct span entry = str_take(&rest, ',');
        if (matches(str_trim(str_take(&entry, '=')), span_of(library))) {
            return read_codecs(entry, ret_bits);
        }
    }
    return false;
}

bool kafka_libraries_are_valid(const char *setting)
{
    for (struct span rest = span_of(setting); rest.size != 0;) {
        struct span entry = str_take(&rest, ',');
        uint32_t bits = 0;
        if (str_trim(str_take(&entry, '=')).size == 0 || !read_codecs(entry, &bits)) {
            return false;
        }
    }
    return true;
}

uint32_t kafka_library_codecs(const char *setting, const char *library, int fetch_version)
{
    uint32_t bits = 0;
    if (fetch_version < BATCHES_SINCE ||
        (!find_codecs(setting, library, &bits) && !find_codecs(known, library, &bits))) {
        return 1U << PACKED_NONE;
    }
    return fetch_version >= ZSTD_SINCE ? bits : bits & ~(1U << PACKED_ZSTD);
}
