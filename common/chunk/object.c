/* object: see the header. Owns nothing. */
#include "common/chunk/object.h"

#include <inttypes.h>
#include <stdio.h>

#include "common/base/err.h"
#include "common/base/hex.h"
#include "common/chunk/private.h"

enum {
    FOLDER_BYTES = 35, /* s/, 32 digits and a / */
    NUMBERS = 6,
    NUMBER_DIGITS = 16,
};

void chunk_object_folder(const struct uuid *stream, char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    char id[2 * sizeof(stream->bytes) + 1];
    (void) snprintf(ret_name, CHUNK_OBJECT_NAME_BYTES, "s/%s/",
                    hex_format(stream->bytes, sizeof(stream->bytes), id));
}

void chunk_object_before(const struct uuid *stream, uint64_t offset,
                         char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    chunk_object_folder(stream, ret_name);
    (void) snprintf(ret_name + FOLDER_BYTES, CHUNK_OBJECT_NAME_BYTES - FOLDER_BYTES, "%016" PRIx64,
                    offset);
}

void chunk_object_name(const struct chunk_object *self, char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    chunk_object_folder(&self->stream, ret_name);
    (void) snprintf(ret_name + FOLDER_BYTES, CHUNK_OBJECT_NAME_BYTES - FOLDER_BYTES,
                    "%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64 "-%016" PRIx64
                    "-%016" PRIx64 ".rgc",
                    self->last, self->first, self->mark, self->last_ts_us, self->raw_bytes,
                    self->random);
}

bool chunk_read_hex(const uint8_t *text, size_t digits, uint64_t *ret_value)
{
    *ret_value = 0;
    for (size_t i = 0; i < digits; i++) {
        uint8_t c = text[i];
        bool is_digit = c >= '0' && c <= '9';
        if (!is_digit && (c < 'a' || c > 'f')) {
            return false;
        }
        *ret_value = *ret_value << 4 | (uint64_t) (is_digit ? c - '0' : c - 'a' + 10);
    }
    return true;
}

int chunk_object_parse(struct span name, struct chunk_object *ret_object)
{
    char expected[CHUNK_OBJECT_NAME_BYTES];
    uint64_t *numbers[] = {&ret_object->last,       &ret_object->first,     &ret_object->mark,
                           &ret_object->last_ts_us, &ret_object->raw_bytes, &ret_object->random};
    if (name.size != FOLDER_BYTES + NUMBERS * (NUMBER_DIGITS + 1) + 3) {
        return ERR_BAD_FORMAT;
    }
    for (size_t i = 0; i < sizeof(ret_object->stream.bytes); i++) {
        uint64_t byte = 0;
        if (!chunk_read_hex(name.data + 2 + 2 * i, 2, &byte)) {
            return ERR_BAD_FORMAT;
        }
        ret_object->stream.bytes[i] = (uint8_t) byte;
    }
    for (size_t i = 0; i < NUMBERS; i++) {
        if (!chunk_read_hex(name.data + FOLDER_BYTES + i * (NUMBER_DIGITS + 1), NUMBER_DIGITS,
                            numbers[i])) {
            return ERR_BAD_FORMAT;
        }
    }
    /* The rest of the name is right if it is made from these values. */
    chunk_object_name(ret_object, expected);
    return span_is(name, expected) && ret_object->first <= ret_object->last ? 0 : ERR_BAD_FORMAT;
}
