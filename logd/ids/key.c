/* ids_key: hashes message IDs. Pure. The hash library is compiled in, because hashing sixteen bytes
 * is faster than a function call. */
#include "logd/ids/key.h"

#include <strings.h>

#define XXH_INLINE_ALL
#include <xxhash.h>

#include "common/base/bytes.h"
#include "common/base/str.h"
#include "common/wire/batch.h"

static struct ids_key key_hash(uint64_t seed, struct span id)
{
    XXH128_hash_t hash = XXH3_128bits_withSeed(id.data, id.size, seed);
    if (hash.high64 == 0) {
        hash.high64 = 1; /* 0 means: no ID */
    }
    return (struct ids_key){hash.low64, hash.high64};
}

static uint64_t seed_of(const struct uuid *stream_id)
{
    return bytes_get_u64(stream_id->bytes) ^ bytes_get_u64(stream_id->bytes + 8);
}

struct ids_key ids_key_make(const struct uuid *stream_id, struct span id)
{
    return key_hash(seed_of(stream_id), id);
}

uint64_t ids_payload_hash(struct span payload)
{
    return XXH3_64bits(payload.data, payload.size);
}

/* A retry may have other values in these headers, and a timer adds two of them to its run.
 * The list is part of the stored hashes. */
static bool header_may_differ(struct span name)
{
    static const char *const names[] = {
        "traceparent",   "tracestate",   "baggage",         "b3",
        "uber-trace-id", "sentry-trace", "x-amzn-trace-id", "x-cloud-trace-context",
        "railgun-timer", "railgun-due"};
    static const char *const prefixes[] = {"x-b3-", "x-datadog-", "rg-dlq-"};
    const char *text = (const char *) name.data;
    for (size_t i = 0; i < sizeof(names) / sizeof(*names); i++) {
        if (name.size == strlen(names[i]) && strncasecmp(text, names[i], name.size) == 0) {
            return true;
        }
    }
    for (size_t i = 0; i < sizeof(prefixes) / sizeof(*prefixes); i++) {
        size_t size = strlen(prefixes[i]);
        if (name.size >= size && strncasecmp(text, prefixes[i], size) == 0) {
            return true;
        }
    }
    return false;
}

/* Never equals the payload's hash, not even without a key and headers. The order of headers does
 * not count, because many programs keep them in a map. */
static uint64_t record_hash(const struct batch_record *record, uint64_t payload_hash)
{
    uint64_t hash =
        XXH3_64bits_withSeed(record->key.data, record->key.size, payload_hash + record->is_null);
    struct span rest = record->raw;
    struct span name;
    struct span value;
    while (record->headers != 0 && batch_header_next(&rest, &name, &value) == 1) {
        if (!header_may_differ(name)) {
            hash += XXH3_64bits_withSeed(value.data, value.size, XXH3_64bits(name.data, name.size));
        }
    }
    return hash;
}

uint32_t ids_marks_read(const struct uuid *stream_id, struct span batch, struct ids_mark *marks,
                        uint32_t count, uint32_t *ret_suspects)
{
    uint64_t seed = seed_of(stream_id);
    uint32_t with_id = 0;
    uint32_t suspects = 0;
    struct span rest = batch;
    struct batch_record record;
    for (uint32_t i = 0; i < count; i++) {
        if (batch_next(&rest, &record) != 1 || record.id.size == 0) {
            marks[i] = (struct ids_mark){0};
            continue;
        }
        marks[i].key = key_hash(seed, record.id);
        marks[i].payload = ids_payload_hash(record.payload);
        marks[i].record = record_hash(&record, marks[i].payload);
        with_id++;
        suspects += record.id.size >= UUID_TEXT_SIZE && record.id.data[UUID_TEXT_SIZE - 1] == '/';
    }
    if (ret_suspects != NULL) {
        *ret_suspects = suspects;
    }
    return with_id;
}

/* The text after the last slash; *ret_rest is the text before it. */
static struct span last_part(struct span text, struct span *ret_rest)
{
    size_t at = text.size;
    while (at > 0 && text.data[at - 1] != '/') {
        at--;
    }
    *ret_rest = span_make(text.data, at > 0 ? at - 1 : 0);
    return span_make(text.data + at, text.size - at);
}

bool deadletter_id_is(struct span id, struct uuid *ret_stream_id)
{
    struct uuid stream_id;
    struct span rest;
    uint64_t number;
    if (id.size < UUID_TEXT_SIZE || id.data[UUID_TEXT_SIZE - 1] != '/' ||
        uuid_parse(span_make(id.data, UUID_TEXT_SIZE - 1), &stream_id) != 0) {
        return false;
    }
    if (memcmp(UUID_TEXT(&stream_id), id.data, UUID_TEXT_SIZE - 1) != 0) {
        return false; /* the UUID has upper-case letters */
    }
    struct span last = last_part(id, &rest);
    if (rest.size <= UUID_TEXT_SIZE || str_to_u64(last, &number) != 0) {
        return false;
    }
    *ret_stream_id = stream_id;
    return true;
}
