/* mirror: the names of mirrors and of their copiers. A mirror is declared as a stream that has
 * `mirror` in its settings. Only that field makes it one: an old stream may have such a name. */
#ifndef COMMON_WIRE_MIRROR_H
#define COMMON_WIRE_MIRROR_H

#include <stddef.h>

#include "common/base/key_filter.h"

/* The stream of the mirror NAME is MIRROR_PREFIX NAME. All fields that name a mirror have NAME. */
#define MIRROR_PREFIX "_mirror."

/* CopyInfo.verified, when all is compared and nothing differs */
#define MIRROR_VERIFIED (UINT64_C(1) << 63)

/* The detail of the error READ_ONLY. */
#define STREAM_IS_COPY "the stream is a mirror's copy: write to its source, or promote it"

/* A mirror's problem begins with this if no planned promotion may ignore it. */
#define MIRROR_LACKS_OUTCOMES "the outcomes of Kafka's transactions are not copied yet"

/* A copier writes a byte to its standard output at least every MIRROR_BEAT_MS, unless a part of it
 * hangs. pushd replaces a copier that is silent for MIRROR_SILENCE_MS. */
enum { MIRROR_BEAT_MS = 20000, MIRROR_SILENCE_MS = 60000 };

/* The name of the mirror that this stream stands for; empty if it cannot stand for one. */
static inline struct span mirror_name(struct span stream)
{
    size_t size = sizeof(MIRROR_PREFIX) - 1;
    return span_begins_with(stream, span_of(MIRROR_PREFIX)) ? span_after(stream, size)
                                                            : span_of("");
}

/* Do the matchers choose this stream? A Kafka partition, NAME._pN, goes with its topic. */
static inline bool mirror_matches(const struct key_filter *matchers, struct span stream)
{
    size_t end = stream.size;
    while (end > 0 && stream.data[end - 1] >= '0' && stream.data[end - 1] <= '9') {
        end--;
    }
    bool is_partition =
        end > 3 && end < stream.size && span_is(span_make(stream.data + end - 3, 3), "._p");
    return key_filter_matches(matchers, is_partition ? span_make(stream.data, end - 3) : stream);
}

/* The program that copies from this address; NULL: there is none. */
static inline const char *mirror_copier(struct span from)
{
    return span_begins_with(from, span_of("railgun://")) ? "railgun-copier"
           : span_begins_with(from, span_of("kafka://")) ? "railgun-copier-kafka"
           : span_begins_with(from, span_of("nats://"))  ? "railgun-copier-nats"
                                                         : NULL;
}

#endif
