/* old_records: see the header. Each record is a message with its own checksum. A compressed message
 * is a wrapper: its value has further messages. Must never unpack a wrapper inside a wrapper. */
#include "frontd/kafka/core/old_records.h"

#define XXH_INLINE_ALL
#include <xxhash.h>
#include <zlib.h>

#include "common/packed/codecs.h"
#include "common/wire/fields.h"

#include "frontd/kafka/core/codec.h"

enum {
    AT_LENGTH = 8,
    AT_CHECKSUM = 12,
    AT_FORMAT = 16,
    FORMAT_MAX = 1,
    COMPRESSION_BITS = 7,
    APPEND_TIME_BIT = 8,
};

static uint32_t checksum_of(const uint8_t *data, size_t size)
{
    return (uint32_t) crc32_z(0, data, size);
}

bool kafka_records_are_old(struct span bytes)
{
    return bytes.size > AT_FORMAT && bytes.data[AT_FORMAT] <= FORMAT_MAX;
}

/* --- from Kafka --- */

struct message {
    int64_t format;
    unsigned compression;
    int64_t time_ms; /* negative: none */
    struct span key;
    struct span value;
};

static enum kafka_error take_message(struct kafka_in *all, struct message *ret_message)
{
    struct kafka_in in = {0};
    struct message message = {.time_ms = -1};
    int64_t checksum = 0;
    int64_t attributes = 0;
    KAFKA_READ(all, SKIP(I64), GET_BYTES(BYTES, &in.rest));
    KAFKA_READ(&in, GET(I32, &checksum));
    struct span checked = in.rest;
    KAFKA_READ(&in, GET(I8, &message.format), GET(I8, &attributes));
    in.version = (int16_t) message.format;
    KAFKA_READ(&in, GET(I64, &message.time_ms, .since = 1), GET_BYTES(BYTES, &message.key),
               GET_BYTES(BYTES, &message.value));
    if (in.is_bad || in.rest.size != 0 || (uint64_t) message.format > FORMAT_MAX) {
        return KAFKA_INVALID_RECORD;
    }
    message.compression = (unsigned) attributes & COMPRESSION_BITS;
    *ret_message = message;
    return (uint32_t) checksum == checksum_of(checked.data, checked.size) ? KAFKA_OK
                                                                          : KAFKA_CORRUPT_MESSAGE;
}

/* In format 0, Kafka computed the checksum of LZ4's header wrongly, and its clients copied that. */
static enum kafka_error unpack(const struct message *wrapper, size_t size_max, struct buf *plain)
{
    enum { AT_FLAGS = 4, HAS_SIZE = 8, LZ4_HEADER_MAX = 15 };
    if (wrapper->format != 0 || wrapper->compression != PACKED_LZ4 ||
        wrapper->value.size < LZ4_HEADER_MAX) {
        return kafka_records_error(
            codecs_decompress(wrapper->compression, wrapper->value, size_max, plain, NULL));
    }
    LOCAL_BUF(mended);
    buf_append(&mended, wrapper->value);
    uint8_t *flags = mended.data + AT_FLAGS;
    size_t size = (*flags & HAS_SIZE) != 0 ? 10 : 2;
    flags[size] = (uint8_t) (XXH32(flags, size, 0) >> 8);
    return kafka_records_error(
        codecs_decompress(PACKED_LZ4, buf_span(&mended), size_max, plain, NULL));
}

static void append_record(const struct message *message, struct buf *out, struct kafka_batch *batch)
{
    size_t record = pb_begin(out, RECORD_BATCH__RECORDS);
    if (message->value.size != 0) {
        pb_append_bytes(out, RECORD__PAYLOAD, message->value);
    }
    if (message->key.data != NULL) {
        pb_append_bytes(out, RECORD__KEY, message->key);
    }
    if (message->time_ms >= 0) {
        pb_append_varint(out, RECORD__EVENT_MS, (uint64_t) message->time_ms);
    }
    if (message->value.data == NULL) {
        pb_append_varint(out, RECORD__IS_NULL, 1);
    }
    pb_end(out, record);
    batch->count++;
}

static enum kafka_error append_wrapped(struct span plain, struct buf *out,
                                       struct kafka_batch *batch)
{
    struct kafka_in in = {.rest = plain};
    do {
        struct message message;
        enum kafka_error error = take_message(&in, &message);
        if (error != KAFKA_OK || message.compression != PACKED_NONE) {
            return error != KAFKA_OK ? error : KAFKA_INVALID_RECORD;
        }
        append_record(&message, out, batch);
    } while (in.rest.size != 0);
    return KAFKA_OK;
}

enum kafka_error kafka_old_records_read(struct span bytes, size_t size_max, struct buf *plain,
                                        struct buf *out, struct kafka_batch *ret_batch)
{
    struct kafka_in in = {.rest = bytes};
    size_t begin = out->size;
    size_t room = size_max;
    enum kafka_error error = KAFKA_OK;
    *ret_batch = (struct kafka_batch){.producer = -1};
    do {
        struct message message;
        error = take_message(&in, &message);
        if (error == KAFKA_OK && message.compression == PACKED_NONE) {
            append_record(&message, out, ret_batch);
        } else if (error == KAFKA_OK && (error = unpack(&message, room, plain)) == KAFKA_OK) {
            room -= plain->size;
            error = append_wrapped(buf_span(plain), out, ret_batch);
        }
        error = out->size - begin > size_max ? KAFKA_MESSAGE_TOO_LARGE : error;
    } while (error == KAFKA_OK && in.rest.size != 0);
    /* the versions that send these formats get no text in their reply */
    ret_batch->problem = error != KAFKA_OK ? "the records are refused" : NULL;
    return error;
}

/* --- to Kafka --- */

static void write_bytes(struct kafka_out *out, struct span bytes, bool is_null)
{
    KAFKA_WRITE(out, PUT(I32, is_null ? -1 : (int64_t) bytes.size));
    if (!is_null) {
        buf_append(&out->bytes, bytes);
    }
}

int64_t kafka_old_records_write(struct kafka_page page, int format, size_t size_max,
                                struct buf *out)
{
    struct kafka_out all = {.bytes = *out, .version = (int16_t) format};
    struct batch_record record;
    int64_t count = 0;
    for (int64_t time_ms = 0; kafka_page_next(&page, &record, &time_ms); count++) {
        size_t begin = all.bytes.size;
        KAFKA_WRITE(&all, PUT(I64, page.offset), PUT(I32, 0), PUT(I32, 0), PUT(I8, format),
                    PUT(I8, format != 0 && page.is_append_time ? APPEND_TIME_BIT : PACKED_NONE),
                    PUT(I64, time_ms, .since = 1));
        write_bytes(&all, record.key, record.key.data == NULL);
        write_bytes(&all, record.payload, record.is_null);
        if (count != 0 && all.bytes.size - out->size > size_max) {
            all.bytes.size = begin;
            break;
        }
        uint8_t *at = all.bytes.data + begin;
        size_t size = all.bytes.size - begin;
        kafka_put_number(at + AT_LENGTH, 4, (int64_t) size - AT_CHECKSUM);
        kafka_put_number(at + AT_CHECKSUM, 4, checksum_of(at + AT_FORMAT, size - AT_FORMAT));
    }
    *out = all.bytes;
    return count;
}
