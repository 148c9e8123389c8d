/* answer: builds Error messages. Must never send a local error (ERR_CLASS_LOCAL) to a client:
 * clients get INTERNAL instead. */
#include "frontd/base/answer.h"

#include "common/base/err.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "common/wire/pb.h"

enum { RETRY_SOON_MS = 20, RETRY_LATER_MS = 1000 };

void answer_error_body(struct buf *out, int error, const char *detail)
{
    const struct err_info *info = err_find(error);
    if (info == NULL || info->class_ == ERR_CLASS_LOCAL) {
        info = err_find(ERR_INTERNAL);
    }
    VIEW_WRITE(out, error, WITH(code, (uint32_t) info->number), WITH(text, span_of(info->meaning)),
               .has_detail = detail != NULL, .detail = span_of(detail != NULL ? detail : ""));
}

/* How long a client should wait before a retry: short for errors that pass by themselves. */
static unsigned retry_after_ms(int number)
{
    switch (-number) {
    case ERR_GOING_AWAY:
    case ERR_NOT_LEADER:
    case ERR_NO_QUORUM:
    case ERR_OVERLOADED:
        return RETRY_SOON_MS;
    default:
        return RETRY_LATER_MS;
    }
}

void answer_complete_error(struct buf *out, struct span error)
{
    struct error_view known = error_view(error);
    const struct err_info *info = err_find((int) known.code);
    buf_append(out, error);
    if (info == NULL || info->class_ != ERR_CLASS_RETRY) {
        return;
    }
    if (known.detail.size == 0) {
        pb_append_bytes(out, ERROR__DETAIL, span_of(info->meaning));
    }
    if (known.retry_after_ms == 0) {
        pb_append_varint(out, ERROR__RETRY_AFTER_MS, retry_after_ms(info->number));
    }
}

void answer_error_frame(struct buf *out, uint32_t channel, uint64_t corr, int error,
                        const char *detail)
{
    LOCAL_BUF(body);
    LOCAL_BUF(complete);
    answer_error_body(&body, error, detail);
    answer_complete_error(&complete, buf_span(&body));
    frame_append(out, channel, corr, RAILGUN__FRAME__BODY_ERROR, buf_span(&complete));
}

void answer_append_without(struct buf *out, struct span message, uint64_t without)
{
    struct span rest = message;
    struct pb_field field;
    while (pb_next(&rest, &field) == 1) {
        bool is_left_out = field.number < 64 && (without >> field.number & 1) != 0;
        if (!is_left_out) {
            buf_append(out, span_make(message.data, message.size - rest.size));
        }
        message = rest;
    }
}

uint64_t answer_find_number(uint32_t type, struct span body, const char *name)
{
    const ProtobufCFieldDescriptor *wanted = protobuf_c_message_descriptor_get_field_by_name(
        protobuf_c_message_descriptor_get_field(&railgun__frame__descriptor, type)->descriptor,
        name);
    struct pb_field field;
    uint64_t number = 0;
    while (wanted != NULL && pb_next(&body, &field) == 1) {
        number = field.number == wanted->id && field.type == PB_VARINT ? field.value : number;
    }
    return number;
}
