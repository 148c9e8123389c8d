/* mirror: the names of mirrors and of their copiers. A mirror is declared as a stream that has
 * `mirror` in its settings. Only that field makes it one: an old stream may have such a name. */
#ifndef COMMON_WIRE_MIRROR_H
#define COMMON_WIRE_MIRROR_H

#include <stddef.h>
#include <string.h>

#include "common/base/hash.h"
#include "common/base/key_filter.h"

/* The stream of the mirror NAME is MIRROR_PREFIX NAME. All fields that name a mirror have NAME. */
#define MIRROR_PREFIX "_mirror."

/* CopyInfo.verified, when all is compared and nothing differs */
#define MIRROR_VERIFIED (UINT64_C(1) << 63)

/* The detail of the error READ_ONLY. */
#define STREAM_IS_COPY "the stream is a mirror's copy: write to its source, or promote it"

/* A detail of the error NO_QUORUM. Do not reword it: copiers of other releases look for it. */
#define NODE_IS_OUTDATED "this node's catalogue is outdated: use another node"

#define MIRROR_NAME_TAKEN "the name is taken by another stream at this site"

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

/* The topic of a Kafka partition, NAME._pN; otherwise the stream itself. */
static inline struct span mirror_topic(struct span stream)
{
    size_t end = stream.size;
    while (end > 0 && stream.data[end - 1] >= '0' && stream.data[end - 1] <= '9') {
        end--;
    }
    bool is_partition =
        end > 3 && end < stream.size && span_is(span_make(stream.data + end - 3, 3), "._p");
    return is_partition ? span_make(stream.data, end - 3) : stream;
}

/* The name that matchers see. A table of timers goes with its stream. */
static inline struct span mirror_chosen_as(struct span stream, struct span timers_of)
{
    return timers_of.size != 0 ? timers_of : stream;
}

/* The topic whose timers a table of this name would have; empty: none. */
static inline struct span mirror_timed_topic(struct span stream)
{
    struct span topic = mirror_topic(stream);
    size_t size = strlen("._timers");
    bool may_be = topic.size > size && span_is(span_after(topic, topic.size - size), "._timers");
    return span_make(topic.data, may_be ? topic.size - size : 0);
}

/* Do the matchers choose this stream? A partition goes with its topic. */
static inline bool mirror_matches(const struct key_filter *matchers, struct span stream)
{
    return key_filter_matches(matchers, mirror_topic(stream));
}

/* The streams that get a copy. Zeroed: all. */
struct mirror_choice {
    struct key_filter *streams, *exclude;
};

static inline void mirror_choice_release(struct mirror_choice *self)
{
    key_filter_destroy(&self->streams);
    key_filter_destroy(&self->exclude);
}

/* Returns false if the matchers are not valid. */
static inline bool mirror_choice_set(struct mirror_choice *self, struct span streams,
                                     struct span exclude)
{
    if (key_filter_check(streams) != NULL || key_filter_check(exclude) != NULL) {
        return false;
    }
    mirror_choice_release(self);
    *self = (struct mirror_choice){key_filter_new(streams), key_filter_new(exclude)};
    return true;
}

static inline bool mirror_excludes(const struct mirror_choice *self, struct span stream)
{
    return self->exclude != NULL && mirror_matches(self->exclude, stream);
}

static inline bool mirror_chooses(const struct mirror_choice *self, struct span stream)
{
    return mirror_matches(self->streams, stream) && !mirror_excludes(self, stream);
}

enum { MIRROR_REMARKS_BYTES_MAX = 256 << 10 };

/* CopyInfo.remarks_sum */
static inline uint64_t mirror_remarks_sum(struct span remarks)
{
    return remarks.size != 0 ? hash_bytes(remarks, 0) : 0;
}

/* The program that copies from this address; NULL: there is none. */
static inline const char *mirror_copier(struct span from)
{
    return span_begins_with(from, span_of("railgun://")) ? "railgun-copier"
           : span_begins_with(from, span_of("kafka://")) ? "railgun-copier-kafka"
           : span_begins_with(from, span_of("nats://")) || span_begins_with(from, span_of("tls://"))
               ? "railgun-copier-nats"
               : NULL;
}

#endif
