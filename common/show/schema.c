/* schema: see the header. Uses protobuf-c's descriptors, so new fields of the protocol appear
 * without a change here. */
#include "common/show/schema.h"

#include "common/base/str.h"

#include "common/show/fields.h"

/* `number` is the type for a numeric field. */
static void put_value(struct buf *out, const ProtobufCFieldDescriptor *field, const char *number)
{
    char name[SETTING_WORD_MAX];
    if (strcmp(field->name, "headers") == 0) { /* of a push; in JSON it is an object */
        buf_append_text(out,
                        "{\"type\": \"object\", \"additionalProperties\": {\"type\": \"string\"}}");
    } else if (strcmp(field->name, "priorities") == 0) { /* or "strict", or "1,3,9" */
        buf_append_text(out, "{\"type\": [\"boolean\", \"string\"]}");
    } else if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
        schema_of_settings(out, field->descriptor);
    } else if (field->type == PROTOBUF_C_TYPE_ENUM) {
        const ProtobufCEnumDescriptor *type = field->descriptor;
        buf_append_text(out, "{\"type\": \"string\", \"enum\": [");
        for (unsigned i = 0; i < type->n_values; i++) {
            buf_printf(out, "%s\"%s\"", i == 0 ? "" : ", ", setting_enum_name(type, i, name));
        }
        buf_append_text(out, "]}");
    } else if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        buf_printf(out, "{\"type\": [\"array\", \"string\"], \"items\": {\"type\": %s}}", number);
    } else {
        buf_printf(out, "{\"type\": %s}",
                   field->type == PROTOBUF_C_TYPE_STRING ? "\"string\""
                   : field->type == PROTOBUF_C_TYPE_BOOL ? "\"boolean\""
                                                         : number);
    }
}

void schema_of_settings(struct buf *out, const ProtobufCMessageDescriptor *type)
{
    static const char plain[] = "\"integer\"";
    static const char with_unit[] = "[\"string\", \"integer\"]";
    buf_append_text(out, "{\"type\": \"object\", \"properties\": {");
    for (unsigned i = 0; i < type->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &type->fields[i];
        const char *name = field->name;
        if (strcmp(name, "epochs_above") == 0 || strcmp(name, "restored_end") == 0 ||
            strncmp(name, "maker", strlen("maker")) == 0) {
            continue; /* the server sets them */
        }
        bool is_size = str_ends_with(name, "_bytes");
        bool has_unit = is_size || str_ends_with(name, "_ms");
        buf_printf(out, "%s\n  \"%s\": ", i == 0 ? "" : ",", name);
        put_value(out, field, is_size || strcmp(name, "rate") == 0 ? with_unit : plain);
        if ((has_unit || str_ends_with(name, "_percent")) && strcmp(name, "max_bytes") != 0) {
            buf_printf(out, ", \"%.*s\": ", (int) (strrchr(name, '_') - name), name);
            put_value(out, field, has_unit ? with_unit : plain);
        }
    }
    buf_append_text(out, "}}");
}
