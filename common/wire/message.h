/* message: fills and reads protobuf-c's structs. */
#ifndef COMMON_WIRE_MESSAGE_H
#define COMMON_WIRE_MESSAGE_H

#include "common/wire/scan.h"
#include "common/wire/view.h"

/* Begin the initialiser of a message. Fields that it does not name are absent. They read as 0,
 * not as their defaults.
 *
 *     Railgun__Lock request = {MESSAGE(lock), .name = borrowed(name), WITH(unlock, true)};
 */
#define MESSAGE(type) .base = PROTOBUF_C_MESSAGE_INIT(&railgun__##type##__descriptor)
/* Like WITH, but the field is absent if the value is 0. */
#define UNLESS_0(field, value) .has_##field = (value) != 0, .field = (value)

/* A text or bytes for a field. protobuf-c declares them without const, but only reads them. */
static inline char *borrowed(const char *text)
{
    return (char *) (uintptr_t) text;
}

static inline ProtobufCBinaryData binary_of(const void *data, size_t size)
{
    return (ProtobufCBinaryData){size, (uint8_t *) (uintptr_t) data};
}

static inline struct span bytes_of(ProtobufCBinaryData bytes)
{
    return span_make(bytes.data, bytes.len);
}

/* The member of a message at an offset that its descriptor names, to read and to write. */
#define MEMBER_AT(type, message, offset)                                                           \
    (*(type const *) (const void *) ((const char *) (message) + (offset)))
#define MEMBER_TO_SET(type, message, offset) (*(type *) (void *) ((char *) (message) + (offset)))

/* Is the field present? A list is present if it has items. */
static inline bool field_is_set(const ProtobufCMessage *message,
                                const ProtobufCFieldDescriptor *field)
{
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return MEMBER_AT(size_t, message, field->quantifier_offset) != 0;
    }
    if ((field->flags & PROTOBUF_C_FIELD_FLAG_ONEOF) != 0) {
        return MEMBER_AT(uint32_t, message, field->quantifier_offset) == field->id;
    }
    if (field->type == PROTOBUF_C_TYPE_STRING || field->type == PROTOBUF_C_TYPE_MESSAGE) {
        return MEMBER_AT(void *, message, field->offset) != NULL;
    }
    return MEMBER_AT(protobuf_c_boolean, message, field->quantifier_offset);
}

/* The value of a field that is a number, a flag or an enum. */
static inline uint64_t field_value(const ProtobufCMessage *message,
                                   const ProtobufCFieldDescriptor *field)
{
    return field->type == PROTOBUF_C_TYPE_UINT64 || field->type == PROTOBUF_C_TYPE_FIXED64
               ? MEMBER_AT(uint64_t, message, field->offset)
               : MEMBER_AT(uint32_t, message, field->offset);
}

#endif
