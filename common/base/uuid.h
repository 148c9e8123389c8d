/* uuid: 128-bit ids (RFC 9562 version 4) and their text form. */
#ifndef COMMON_BASE_UUID_H
#define COMMON_BASE_UUID_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

enum { UUID_TEXT_SIZE = 37 }; /* 8-4-4-4-12 and the NUL */

struct uuid {
    uint8_t bytes[16];
};

/* Returns the 16 bytes of the UUID; borrowed. */
static inline struct span uuid_span(const struct uuid *self)
{
    return span_make(self->bytes, sizeof(self->bytes));
}

struct uuid uuid_random(void);
bool uuid_is_nil(const struct uuid *self);
bool uuid_equal(const struct uuid *a, const struct uuid *b);
/* Returns `ret_text`. The text of UUID_TEXT lives until the block ends. */
const char *uuid_format(const struct uuid *self, char ret_text[UUID_TEXT_SIZE]);
#define UUID_TEXT(uuid) uuid_format((uuid), (char[UUID_TEXT_SIZE]){0})
/* Returns 0 or ERR_BAD_FORMAT. */
int uuid_parse(struct span text, struct uuid *ret_uuid);
/* Read a UUID from 16 bytes. Returns 0, or ERR_BAD_FORMAT if the size is not 16. */
int uuid_from_bytes(struct span bytes, struct uuid *ret_uuid);

#endif
