/* jwt_part: see the header. */
#include "frontd/login/jwt_part.h"

#include <ctype.h>

#include "common/base/base64.h"

bool jwt_part_is_valid(struct span part)
{
    for (size_t i = 0; i < part.size; i++) {
        if (!isalnum(part.data[i]) && part.data[i] != '-' && part.data[i] != '_') {
            return false;
        }
    }
    return part.size != 0;
}

json_t *jwt_part_read(struct span part, size_t flags)
{
    LOCAL_BUF(json);
    if (!jwt_part_is_valid(part) || base64_decode(part, &json).size == 0) {
        return NULL;
    }
    return json_loadb((const char *) json.data, json.size, JSON_REJECT_DUPLICATES | flags, NULL);
}

struct span jwt_text(const json_t *object, const char *name)
{
    return span_or_empty(json_string_value(json_object_get(object, name)));
}
