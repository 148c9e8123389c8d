/* frame: the outer layer of the client protocol: the length before each Frame, and the Frame's own
 * fields. Owns nothing. Must never allocate memory for a length that a peer announced. */
#include "common/wire/frame.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"

#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

int frame_split(struct span received, uint32_t size_max, struct span *ret_body, size_t *ret_total)
{
    if (received.size < FRAME_PREFIX_SIZE) {
        return ERR_INCOMPLETE;
    }
    uint32_t size = bytes_get_u32(received.data);
    if (size == 0) {
        return ERR_PROTOCOL;
    }
    if (size > size_max || size > FRAME_SIZE_MAX_HARD) {
        return ERR_TOO_LARGE;
    }
    if (received.size - FRAME_PREFIX_SIZE < size) {
        return ERR_INCOMPLETE;
    }
    *ret_body = span_make(received.data + FRAME_PREFIX_SIZE, size);
    *ret_total = (size_t) FRAME_PREFIX_SIZE + size;
    return 0;
}

static size_t put_head(uint8_t out[FRAME_HEAD_SIZE_MAX], uint32_t channel, uint64_t corr,
                       uint32_t timeout_ms, uint32_t field, size_t body_size)
{
    INVARIANT(field != 0);
    INVARIANT(field <= PB_NUMBER_MAX);

    uint8_t *start = out + FRAME_PREFIX_SIZE;
    uint8_t *at = start;
    if (channel != 0) {
        at = pb_put_varint(pb_put_tag(at, FRAME__CHANNEL, PB_VARINT), channel);
    }
    if (corr != 0) {
        at = pb_put_varint(pb_put_tag(at, FRAME__CORR, PB_VARINT), corr);
    }
    if (timeout_ms != 0) {
        at = pb_put_varint(pb_put_tag(at, FRAME__TIMEOUT_MS, PB_VARINT), timeout_ms);
    }
    at = pb_put_varint(pb_put_tag(at, field, PB_BYTES), body_size);
    size_t head = (size_t) (at - start);
    INVARIANT(body_size <= FRAME_SIZE_MAX_HARD - head);
    bytes_put_u32(out, (uint32_t) (head + body_size));
    return FRAME_PREFIX_SIZE + head;
}

size_t frame_put_head(uint8_t out[FRAME_HEAD_SIZE_MAX], uint32_t channel, uint64_t corr,
                      uint32_t field, size_t body_size)
{
    return put_head(out, channel, corr, 0, field, body_size);
}

void frame_append_timed(struct buf *out, uint32_t channel, uint64_t corr, uint32_t timeout_ms,
                        uint32_t field, struct span body)
{
    uint8_t *at = buf_reserve(out, FRAME_HEAD_SIZE_MAX + body.size);
    buf_advance(out, put_head(at, channel, corr, timeout_ms, field, body.size));
    buf_append(out, body);
}

void frame_append(struct buf *out, uint32_t channel, uint64_t corr, uint32_t field,
                  struct span body)
{
    frame_append_timed(out, channel, corr, 0, field, body);
}

/* `number` is neither `channel` nor `corr`. */
static bool field_is_body(uint32_t number)
{
    if (number <= FRAME__REPLY) {
        return true; /* the frequent frames have the first numbers, and need no search */
    }
    const ProtobufCFieldDescriptor *field =
        protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, number);
    return field != NULL && (field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0;
}

int frame_parse(struct span frame, struct frame_view *ret_view)
{
    uint32_t timeout_ms = 0;
    return frame_parse_timed(frame, ret_view, &timeout_ms);
}

int frame_parse_timed(struct span frame, struct frame_view *ret_view, uint32_t *ret_timeout_ms)
{
    struct frame_view view = {0};
    uint32_t timeout_ms = 0;
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&frame, &field)) == 1) {
        if (field.number == FRAME__CHANNEL || field.number == FRAME__CORR ||
            field.number == FRAME__TIMEOUT_MS) {
            if (field.type != PB_VARINT) {
                return ERR_PROTOCOL;
            }
            if (field.number == FRAME__CHANNEL) {
                view.channel = (uint32_t) field.value;
            } else if (field.number == FRAME__CORR) {
                view.corr = field.value;
            } else {
                timeout_ms = (uint32_t) field.value;
            }
        } else if (field_is_body(field.number)) {
            if (field.type != PB_BYTES) {
                return ERR_PROTOCOL;
            }
            view.field = field.number;
            view.body = field.bytes;
        }
    }
    if (result == 0) {
        *ret_view = view;
        *ret_timeout_ms = timeout_ms;
    }
    return result;
}
