/* message_json: see the header. Walks the descriptors that protobuf-c generates. */
#include "common/wire/message_json.h"

#include <inttypes.h>

#include "common/base/hex.h"
#include "common/base/json.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/message.h"

/* One value of any type. */
union value {
    uint32_t u32;
    int32_t i32;
    uint64_t u64;
    protobuf_c_boolean boolean;
    const char *text;
    ProtobufCBinaryData bytes;
    const ProtobufCMessage *message;
};

static size_t value_size(ProtobufCType type)
{
    static const size_t sizes[] = {
        [PROTOBUF_C_TYPE_UINT32] = sizeof(uint32_t),
        [PROTOBUF_C_TYPE_ENUM] = sizeof(int32_t),
        [PROTOBUF_C_TYPE_UINT64] = sizeof(uint64_t),
        [PROTOBUF_C_TYPE_FIXED64] = sizeof(uint64_t),
        [PROTOBUF_C_TYPE_BOOL] = sizeof(protobuf_c_boolean),
        [PROTOBUF_C_TYPE_STRING] = sizeof(char *),
        [PROTOBUF_C_TYPE_BYTES] = sizeof(ProtobufCBinaryData),
        [PROTOBUF_C_TYPE_MESSAGE] = sizeof(ProtobufCMessage *),
    };
    return (size_t) type < sizeof(sizes) / sizeof(sizes[0]) ? sizes[type] : 0;
}

static void put_enum(struct buf *out, const ProtobufCEnumDescriptor *type, int32_t number)
{
    const ProtobufCEnumValue *value = protobuf_c_enum_descriptor_get_value(type, number);
    if (value != NULL) {
        json_quoted(out, span_of(value->name));
    } else {
        buf_printf(out, "%" PRId32, number);
    }
}

/* Write text as text, and other bytes as hexadecimal digits. */
static void put_bytes(struct buf *out, struct span bytes)
{
    if (utf8_is_valid(bytes)) {
        json_quoted(out, bytes);
        return;
    }
    buf_append_byte(out, '"');
    hex_append(out, bytes);
    buf_append_byte(out, '"');
}

static void put_value(struct buf *out, const ProtobufCFieldDescriptor *field, const uint8_t *at)
{
    union value value = {0};
    memcpy(&value, at, value_size(field->type));
    if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        message_json(out, value.message);
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        json_quoted(out, span_of(value.text));
    } else if (field->type == PROTOBUF_C_TYPE_BYTES) {
        put_bytes(out, bytes_of(value.bytes));
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        buf_append_text(out, value.boolean ? "true" : "false");
    } else if (field->type == PROTOBUF_C_TYPE_ENUM) {
        put_enum(out, field->descriptor, value.i32);
    } else if (field->type == PROTOBUF_C_TYPE_UINT32) {
        buf_printf(out, "%" PRIu32, value.u32);
    } else {
        buf_printf(out, "%" PRIu64, value.u64);
    }
}

static void put_list(struct buf *out, const ProtobufCFieldDescriptor *field, const uint8_t *message)
{
    size_t count = MEMBER_AT(size_t, message, field->quantifier_offset);
    const uint8_t *items = MEMBER_AT(void *, message, field->offset);
    buf_append_byte(out, '[');
    for (size_t i = 0; i < count; i++) {
        buf_append_text(out, i > 0 ? ", " : "");
        put_value(out, field, items + i * value_size(field->type));
    }
    buf_append_byte(out, ']');
}

void message_json(struct buf *out, const ProtobufCMessage *message)
{
    const uint8_t *bytes = (const uint8_t *) message;
    const char *separator = "";
    buf_append_byte(out, '{');
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        bool is_list = field->label == PROTOBUF_C_LABEL_REPEATED;
        if (value_size(field->type) == 0 || (!is_list && !field_is_set(message, field))) {
            continue;
        }
        if (message->descriptor == &railgun__list_item__descriptor &&
            (field->id == LIST_ITEM__OWES || field->id == LIST_ITEM__PARTS)) {
            continue; /* only freezes and the lists of topics need these */
        }
        if (message->descriptor == &railgun__describe_ok__descriptor &&
            field->id == DESCRIBE_OK__DIFFERING) {
            continue; /* only a topic has that, and common/show describes topics */
        }
        buf_printf(out, "%s\"%s\": ", separator, field->name);
        separator = ", ";
        if (is_list) {
            put_list(out, field, bytes);
        } else {
            put_value(out, field, bytes + field->offset);
        }
    }
    buf_append_byte(out, '}');
}
