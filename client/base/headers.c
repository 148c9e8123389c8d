/* headers: checks headers as the server does, so that a message with bad headers is refused alone,
 * and not together with its batch. */
#include "client/base/headers.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/base/topic.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "client/base/client.h"
#include "client/base/when.h"

/* rg_message cannot grow, so further fields of a record are given as headers with these names. Only
 * their addresses count. They are not text, so a copy is refused. */
static const uint8_t EVENT_MS_NAME[] = {0xff, 1};
static const uint8_t NULL_NAME[] = {0xff, 2};
static const uint8_t REPLY_TOPIC_NAME[] = {0xff, 3};
static const uint8_t TTL_MS_NAME[] = {0xff, 4};
static const uint8_t REPLACES_NAME[] = {0xff, 5};
static const uint8_t PRIORITY_NAME[] = {0xff, 6};
static const uint8_t TIMER_NAME[] = {0xff, 7};
static const uint8_t IF_OFFSET_NAME[] = {0xff, 8};
/* A priority is the size of its header's value, so the caller need not keep it anywhere. */
static const uint8_t PRIORITY_VALUE[UINT8_MAX + 1] = {0};

struct rg_header rg_with_event_ms(const uint64_t *event_ms)
{
    return (struct rg_header){{EVENT_MS_NAME, sizeof(EVENT_MS_NAME)},
                              {event_ms, sizeof(*event_ms)}};
}

struct rg_header rg_with_null(void)
{
    return (struct rg_header){.name = {NULL_NAME, sizeof(NULL_NAME)}};
}

struct rg_header rg_with_ttl_ms(const uint64_t *ttl_ms)
{
    return (struct rg_header){{TTL_MS_NAME, sizeof(TTL_MS_NAME)}, {ttl_ms, sizeof(*ttl_ms)}};
}

struct rg_header rg_with_replaces(void)
{
    return (struct rg_header){.name = {REPLACES_NAME, sizeof(REPLACES_NAME)}};
}

struct rg_header rg_with_priority(unsigned priority)
{
    return (struct rg_header){{PRIORITY_NAME, sizeof(PRIORITY_NAME)},
                              {PRIORITY_VALUE, min_u64(priority, sizeof(PRIORITY_VALUE))}};
}

struct rg_header rg_with_timer(const struct rg_when *when)
{
    return (struct rg_header){{TIMER_NAME, sizeof(TIMER_NAME)}, {when, sizeof(*when)}};
}

struct rg_header rg_with_if_offset(const uint64_t *if_offset)
{
    return (struct rg_header){{IF_OFFSET_NAME, sizeof(IF_OFFSET_NAME)},
                              {if_offset, sizeof(*if_offset)}};
}

const struct rg_header *headers_find_if_offset(const struct rg_message *message)
{
    for (size_t i = 0; i < message->header_count && i < HEADERS_MAX + EXTRAS_MAX; i++) {
        if (message->headers[i].name.data == IF_OFFSET_NAME) {
            return &message->headers[i];
        }
    }
    return NULL;
}

struct rg_header rg_with_reply_topic(const char *topic)
{
    return (struct rg_header){{REPLY_TOPIC_NAME, sizeof(REPLY_TOPIC_NAME)},
                              {topic, topic != NULL ? strlen(topic) : 0}};
}

bool bytes_are_null(const struct rg_bytes *bytes)
{
    return bytes->data == NULL && bytes->size != 0;
}

bool headers_have_null(const struct rg_header *headers, size_t count)
{
    bool has = headers == NULL && count != 0;
    /* further headers are refused anyway */
    for (size_t i = 0; !has && i < count && i < HEADERS_MAX + EXTRAS_MAX; i++) {
        has = bytes_are_null(&headers[i].name) || bytes_are_null(&headers[i].value);
    }
    return has;
}

static int headers_encode(struct buf *out, const struct rg_header *headers, size_t count)
{
    buf_reset(out);
    if (count > HEADERS_MAX) {
        return error_note(ERR_TOO_LARGE, "more than 32 headers");
    }
    for (size_t i = 0; i < count; i++) {
        struct span name = span_make(headers[i].name.data, headers[i].name.size);
        struct span value = span_make(headers[i].value.data, headers[i].value.size);
        if (!pb_is_text(name)) {
            return error_note(ERR_BAD_REQUEST, "a header's name is not UTF-8 text");
        }
        if (name.size > HEADER_BYTES_MAX || value.size > HEADER_BYTES_MAX ||
            out->size > HEADER_BYTES_MAX) {
            return error_note(ERR_TOO_LARGE, "the headers are larger than 16 KiB");
        }
        batch_header_append(out, name, value);
    }
    if (out->size > HEADER_BYTES_MAX) {
        return error_note(ERR_TOO_LARGE, "the headers are larger than 16 KiB");
    }
    return 0;
}

int headers_encode_message(struct buf *out, const struct rg_es_message *message)
{
    struct rg_header plain[HEADERS_MAX + 1];
    const struct rg_header *reply = NULL;
    size_t count = 0;
    if (message->header_count > HEADERS_MAX + 1) {
        return error_note(ERR_TOO_LARGE, "more than 32 headers");
    }
    for (size_t i = 0; i < message->header_count; i++) {
        if (message->headers[i].name.data == REPLY_TOPIC_NAME) {
            reply = &message->headers[i];
        } else {
            plain[count++] = message->headers[i];
        }
    }
    int result = headers_encode(out, count != 0 ? plain : NULL, count);
    if (result != 0 || reply == NULL) {
        return result;
    }
    struct span topic = span_make(reply->value.data, reply->value.size);
    const char *problem = topic.size != 0 ? topic_check(topic) : "empty";
    if (problem != NULL) {
        return error_note(ERR_BAD_REQUEST, "the reply topic: %s", problem);
    }
    size_t field = pb_begin(out, ES_MESSAGE__REPLY_TO);
    buf_append_byte(out, '>');
    buf_append(out, topic);
    pb_end(out, field);
    return 0;
}

int headers_encode_record(struct buf *out, const struct rg_message *message, struct span *key,
                          struct span *ret_fields)
{
    const struct rg_when *when = NULL;
    struct rg_header plain[HEADERS_MAX + EXTRAS_MAX];
    struct batch_record extras = {0};
    size_t count = 0;
    if (message->header_count > HEADERS_MAX + EXTRAS_MAX) {
        return error_note(ERR_TOO_LARGE, "more than 32 headers");
    }
    for (size_t i = 0; i < message->header_count; i++) {
        const struct rg_header *header = &message->headers[i];
        if (header->name.data == EVENT_MS_NAME && header->value.size == sizeof(extras.event_ms)) {
            memcpy(&extras.event_ms, header->value.data, sizeof(extras.event_ms));
            extras.has_event_ms = true;
        } else if (header->name.data == TTL_MS_NAME && header->value.size == sizeof(uint64_t)) {
            memcpy(&extras.ttl_ms, header->value.data, sizeof(extras.ttl_ms));
            extras.has_ttl_ms = true;
        } else if (header->name.data == REPLACES_NAME) {
            extras.replaces = true;
        } else if (header->name.data == NULL_NAME) {
            extras.is_null = true;
        } else if (header->name.data == TIMER_NAME) {
            when = header->value.data;
        } else if (header->name.data == IF_OFFSET_NAME) {
            return error_note(ERR_USAGE, "rg_with_if_offset: only in a commit, and only once, in "
                                         "the first message of an output");
        } else if (header->name.data == PRIORITY_NAME) {
            if (header->value.size > UINT8_MAX) {
                return error_note(ERR_USAGE, "a priority is a number from 0 to 255");
            }
            extras.priority = (uint8_t) header->value.size;
        } else {
            plain[count++] = *header;
        }
    }
    if (extras.is_null && message->payload.size != 0) {
        return error_note(ERR_BAD_REQUEST, "a null record has no payload");
    }
    int result = headers_encode(out, count != 0 ? plain : NULL, count);
    if (result == 0 && when != NULL) {
        extras.key = *key;
        result = when_append_fields(out, when, &extras);
        extras.has_ttl_ms = false;
    }
    batch_extras_append(out, &extras);
    size_t size = out->size;
    if (result == 0 && when != NULL) {
        when_append_name(out, when, span_make(message->id.data, message->id.size));
        *key = span_make(out->data + size, out->size - size);
    }
    *ret_fields = span_make(out->data, size);
    return result;
}
