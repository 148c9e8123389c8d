/* strict: see the header. Owns nothing. */
#include "common/wire/strict.h"

#include "common/base/err.h"

int strict_read(const struct view_type *type, enum strict_fields which, struct span bytes,
                void *view)
{
    int error = view_decode(type, bytes, view);
    for (struct pb_field field; pb_next(&bytes, &field) == 1;) {
        for (uint32_t i = 0; i < type->field_count && type->fields[i].number <= field.number; i++) {
            uint8_t kind = type->fields[i].kind;
            enum pb_type wanted = kind < VIEW_FIXED64    ? PB_VARINT
                                  : kind == VIEW_FIXED64 ? PB_FIXED64
                                                         : PB_BYTES;
            if (type->fields[i].number == field.number && field.type != wanted &&
                (which == STRICT_ALL || kind == VIEW_MESSAGE)) {
                return ERR_PROTOCOL;
            }
        }
    }
    return error;
}
