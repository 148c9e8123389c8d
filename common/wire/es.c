/* es: reads frames of ephemeral messages in place. Owns nothing, allocates nothing. Must always
 * read the same values as protobuf-c; es.h says where it is stricter. Messages with topic,
 * payload and key in this order have a fast path; all others go through pb_next. es_write.c writes
 * the frames. */
#include "common/wire/es.h"

#include <assert.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/topic.h"

#include "common/wire/batch.h"
#include "common/wire/fields.h"

static_assert(ES_PUBLISH__MESSAGES == ES_DELIVER__MESSAGES, "one writer and one reader serve both");
static_assert(ES_MESSAGE__HEADERS == RECORD__HEADERS, "batch_header_next reads both");

struct es_limits es_limits_default(void)
{
    return (struct es_limits){
        .message_bytes_max = UINT64_C(1) << 20,
        .messages_max = UINT32_C(1) << 16,
        .key_bytes_max = 128,
        .headers_max = 32,
        .header_bytes_max = UINT32_C(16) << 10,
    };
}

/* --- messages --- */

/* Read a length of at most three bytes, and check that the bytes follow. Returns where they begin,
 * or NULL: then use pb_next. */
static inline const uint8_t *short_bytes(const uint8_t *at, const uint8_t *end, size_t *ret_size)
{
    if (at == end) {
        return NULL;
    }
    size_t size = *at++;
    if (size >= 0x80) {
        if (at == end) {
            return NULL;
        }
        size = (size & 0x7f) | (size_t) (*at & 0x7f) << 7;
        if (*at++ >= 0x80) {
            if (at == end || *at >= 0x80) {
                return NULL;
            }
            size |= (size_t) *at++ << 14;
        }
    }
    if (size > (size_t) (end - at)) {
        return NULL;
    }
    *ret_size = size;
    return at;
}

/* Read the field with this tag, if it comes next. Returns the position after it, or `at` if another
 * field comes next. Returns NULL if the length is too long for this fast path: then use pb_next. */
static inline __attribute__((always_inline)) const uint8_t *
usual_part(const uint8_t *at, const uint8_t *end, uint8_t tag, struct span *ret_part)
{
    *ret_part = (struct span){0};
    if (at == end || *at != tag) {
        return at;
    }
    size_t size = 0;
    at = short_bytes(at + 1, end, &size);
    if (at == NULL) {
        return NULL;
    }
    *ret_part = span_make(at, size);
    return at + size;
}

/* Does the message have only topic, payload and key, all within limits? If true, *message is set,
 * except `field`; otherwise it is undefined. */
static inline __attribute__((always_inline)) bool message_is_usual(const uint8_t *raw, size_t size,
                                                                   const struct es_limits *limits,
                                                                   struct es_message *message)
{
    const uint8_t *end = raw + size;
    const uint8_t *at = usual_part(raw, end, PB_TAG(ES_MESSAGE__TOPIC, PB_BYTES), &message->topic);
    if (at == NULL) {
        return false;
    }
    at = usual_part(at, end, PB_TAG(ES_MESSAGE__PAYLOAD, PB_BYTES), &message->payload);
    if (at == NULL) {
        return false;
    }
    at = usual_part(at, end, PB_TAG(ES_MESSAGE__KEY, PB_BYTES), &message->key);
    message->reply_to = (struct span){0};
    message->headers = 0;
    message->raw = span_make(raw, size);
    return at == end && message->topic.size <= TOPIC_SIZE_MAX &&
           message->key.size <= limits->key_bytes_max && size <= limits->message_bytes_max;
}

/* Read and check all fields. Returns 0 or ERR_PROTOCOL. */
static int message_fields(struct span raw, struct es_message *message, uint64_t *ret_header_bytes)
{
    struct span *const parts[] = {
        [ES_MESSAGE__TOPIC] = &message->topic,
        [ES_MESSAGE__PAYLOAD] = &message->payload,
        [ES_MESSAGE__KEY] = &message->key,
        [ES_MESSAGE__REPLY_TO] = &message->reply_to,
    };
    struct pb_field field;
    uint64_t header_bytes = 0;
    unsigned seen = 0;
    int result = 0;

    for (struct span rest = raw; (result = pb_next(&raw, &field)) == 1; rest = raw) {
        if ((field.number == ES_MESSAGE__TIMEOUT_MS && field.type != PB_VARINT) ||
            (field.number == ES_MESSAGE__DUE_MS && field.type != PB_FIXED64)) {
            return ERR_PROTOCOL; /* a subscriber could not decode the message */
        }
        if (field.number > ES_MESSAGE__REPLY_TO) {
            continue;
        }
        if (field.type != PB_BYTES) {
            return ERR_PROTOCOL;
        }
        if (field.number == ES_MESSAGE__HEADERS) {
            struct span name;
            struct span value;
            if (batch_header_next(&rest, &name, &value) != 1) {
                return ERR_PROTOCOL;
            }
            message->headers++;
            header_bytes += field.bytes.size;
            continue;
        }
        if ((seen >> field.number & 1) != 0) {
            return ERR_PROTOCOL;
        }
        seen |= 1U << field.number;
        *parts[field.number] = field.bytes;
    }
    *ret_header_bytes = header_bytes;
    return result;
}

static __attribute__((noinline)) int
message_read_any(struct span raw, const struct es_limits *limits, struct es_message *ret_message)
{
    struct es_message message = {.raw = raw};
    uint64_t header_bytes = 0;
    if (raw.size > limits->message_bytes_max) {
        return ERR_TOO_LARGE;
    }
    int result = message_fields(raw, &message, &header_bytes);
    if (result < 0) {
        return result;
    }
    if (message.topic.size > TOPIC_SIZE_MAX) {
        return ERR_BAD_REQUEST;
    }
    if (message.key.size > limits->key_bytes_max || message.headers > limits->headers_max ||
        header_bytes > limits->header_bytes_max) {
        return ERR_TOO_LARGE;
    }
    *ret_message = message;
    return 0;
}

int es_message_read(struct span raw, const struct es_limits *limits, struct es_message *ret_message)
{
    struct es_message message;
    if (raw.size == 0 || !message_is_usual(raw.data, raw.size, limits, &message)) {
        return message_read_any(raw, limits, ret_message);
    }
    message.field = (struct span){0};
    *ret_message = message;
    return 0;
}

/* Read a message that has other fields or another order. Skips unknown fields before it. */
static __attribute__((noinline)) int next_any(struct span *rest, const struct es_limits *limits,
                                              struct es_message *ret_message)
{
    struct span after = *rest;
    struct pb_field field;
    int result = 0;
    for (struct span from = after; (result = pb_next(&after, &field)) == 1; from = after) {
        if (field.number == ES_PUBLISH__EXCHANGE) {
            return ERR_PROTOCOL; /* the exchange must come before the messages */
        }
        if (field.number == ES_PUBLISH__MESSAGES) {
            result = field.type == PB_BYTES ? es_message_read(field.bytes, limits, ret_message)
                                            : ERR_PROTOCOL;
            if (result == 0) {
                ret_message->field = span_make(from.data, from.size - after.size);
                result = 1;
            }
            break;
        }
    }
    if (result != ERR_PROTOCOL) {
        *rest = after;
    }
    return result;
}

int es_next(struct span *rest, const struct es_limits *limits, struct es_message *ret_message)
{
    if (rest->size == 0) {
        return 0;
    }
    const uint8_t *start = rest->data;
    const uint8_t *end = start + rest->size;
    size_t size = 0;
    const uint8_t *raw = *start == PB_TAG(ES_PUBLISH__MESSAGES, PB_BYTES)
                             ? short_bytes(start + 1, end, &size)
                             : NULL;
    if (raw != NULL && message_is_usual(raw, size, limits, ret_message)) {
        const uint8_t *after = raw + size;
        ret_message->field = span_make(start, (size_t) (after - start));
        *rest = span_make(after, (size_t) (end - after));
        return 1;
    }
    return next_any(rest, limits, ret_message);
}

/* --- frames --- */

int es_publish_read(struct span body, struct es_publish *ret_publish)
{
    struct es_publish publish = {.messages = body};
    struct pb_field field;
    /* es_next continues with the rest of the body */
    while (body.size != 0 && body.data[0] != PB_TAG(ES_PUBLISH__MESSAGES, PB_BYTES)) {
        if (pb_next(&body, &field) != 1) {
            return ERR_PROTOCOL;
        }
        if (field.number == ES_PUBLISH__MESSAGES) {
            break; /* an unusual tag (too many bytes, or another type): es_next handles it */
        }
        if (field.number == ES_PUBLISH__EXCHANGE) {
            if (field.type != PB_BYTES || !pb_is_text(field.bytes)) {
                return ERR_PROTOCOL;
            }
            publish.exchange = field.bytes;
        }
        publish.messages = body;
    }
    *ret_publish = publish;
    return 0;
}

/* --- blocks --- */

/* The ids must be in one packed field, which is left in ids.packed. */
static int block_read(struct span body, struct es_block_view *ret_block)
{
    struct es_block_view block;
    struct pb_field ids = {.type = PB_BYTES};
    if (es_block_view_check(body, &block) != 0 || pb_next(&block.ids.rest, &ids) < 0 ||
        ids.type != PB_BYTES || block.ids.rest.size != 0) {
        return ERR_PROTOCOL;
    }
    block.ids.packed = ids.bytes;
    *ret_block = block;
    return 0;
}

int es_block_next(struct span *rest, struct es_block_view *ret_block)
{
    struct span after = *rest;
    struct pb_field field;
    int result = 0;
    while ((result = pb_next(&after, &field)) == 1) {
        if (field.number != ES_FORWARD__BLOCKS) {
            continue;
        }
        if (field.type != PB_BYTES || block_read(field.bytes, ret_block) < 0) {
            return ERR_PROTOCOL;
        }
        *rest = after;
        return 1;
    }
    if (result == 0) {
        *rest = after;
    }
    return result;
}

uint64_t es_block_id(const struct es_block_view *block, uint32_t index)
{
    return bytes_get_u64(block->ids.packed.data + (size_t) index * 8);
}

struct es_limits es_limits_accepted(void)
{
    struct es_limits limits = es_limits_default();
    limits.message_bytes_max = UINT64_MAX;
    limits.headers_max = limits.header_bytes_max = UINT32_MAX;
    return limits;
}
