/* relatives: see the header. Owns nothing. */
#include "common/chunk/relatives.h"

#include <stdio.h>

enum { DIGITS = 32 };

struct uuid relatives_new(const struct uuid *origin)
{
    struct uuid id = uuid_random();
    memcpy(id.bytes, origin->bytes, RELATIVES_BYTES);
    return id;
}

bool relatives_are(const struct uuid *a, const struct uuid *b)
{
    return memcmp(a->bytes, b->bytes, RELATIVES_BYTES) == 0;
}

struct uuid relatives_first(const struct uuid *stream)
{
    struct uuid id = {{0}};
    memcpy(id.bytes, stream->bytes, RELATIVES_BYTES);
    return id;
}

bool relatives_stream_of(struct span name, struct uuid *ret_stream)
{
    char text[UUID_TEXT_SIZE];
    char folder[CHUNK_OBJECT_NAME_BYTES];
    if (name.size <= 2 + DIGITS + 1 || (name.data[0] != 'h' && name.data[0] != 's')) {
        return false;
    }
    const char *at = (const char *) name.data + 2;
    (void) snprintf(text, sizeof(text), "%.8s-%.4s-%.4s-%.4s-%.12s", at, at + 8, at + 12, at + 16,
                    at + 20);
    if (uuid_parse(span_of(text), ret_stream) != 0) {
        return false;
    }
    chunk_object_folder(ret_stream, folder);
    return memcmp(folder + 1, name.data + 1, strlen(folder) - 1) == 0;
}

void relatives_behind(const struct uuid *stream, char folder,
                      char ret_name[CHUNK_OBJECT_NAME_BYTES])
{
    chunk_object_before(stream, UINT64_MAX, ret_name);
    ret_name[0] = folder;
}
