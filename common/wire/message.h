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

#endif
