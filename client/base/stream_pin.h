/* stream_pin: the stream that an offset belongs to. A stream's name may be given to another stream,
 * so the stream's ID is kept and sent together with the offset. */
#ifndef CLIENT_BASE_STREAM_PIN_H
#define CLIENT_BASE_STREAM_PIN_H

#include <stdbool.h>
#include <string.h>

#include <protobuf-c/protobuf-c.h>

#include "common/base/span.h"
#include "common/base/uuid.h"

/* Zeroed: unknown. */
struct stream_pin {
    struct uuid id;
    bool is_set;
};

static inline void stream_pin_set(struct stream_pin *self, struct span id)
{
    if (id.size == sizeof(self->id.bytes)) {
        memcpy(self->id.bytes, id.data, id.size);
        self->is_set = true;
    }
}

/* `id`: 16 bytes from the program; NULL: unknown. */
static inline struct stream_pin stream_pin_of(const uint8_t *id)
{
    struct stream_pin self = {0};
    stream_pin_set(&self, span_make(id, id != NULL ? sizeof(self.id.bytes) : 0));
    return self;
}

/* For the fields `stream_id` and `has_stream_id` of a request. */
static inline bool stream_pin_get(struct stream_pin *self, ProtobufCBinaryData *ret_id)
{
    if (self->is_set) {
        *ret_id = (ProtobufCBinaryData){sizeof(self->id.bytes), self->id.bytes};
    }
    return self->is_set;
}

#endif
