/* changed: see the header. The defaults come from common/wire/settings.txt. */
#include "common/show/changed.h"

#include <inttypes.h>

#include "common/base/str.h"
#include "common/show/fields.h"
#include "common/show/words.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/message.h"
#include "common/wire/settings.h"

enum { VALUES_MAX = 8, TEXT_MAX = 60 };

struct normal {
    const char *path;
    uint64_t values[VALUES_MAX]; /* a list ends with 0 */
};

static const uint64_t *normal_of(const ProtobufCMessageDescriptor *type, const char *path)
{
    static const struct normal streams[] = {SPEC_STREAM_NORMALS{0}};
    static const struct normal groups[] = {SPEC_GROUP_NORMALS{0}};
    static const struct normal exchanges[] = {SPEC_EXCHANGE_NORMALS{0}};
    const struct normal *row = type == &railgun__stream_spec__descriptor  ? streams
                               : type == &railgun__group_spec__descriptor ? groups
                                                                          : exchanges;
    while (row->path != NULL && strcmp(row->path, path) != 0) {
        row++;
    }
    return row->values;
}

bool setting_is_default(const ProtobufCMessageDescriptor *spec_type, const char *path,
                        const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field)
{
    const uint64_t *normal = normal_of(spec_type, path);
    if (!field_is_set(message, field)) {
        return true;
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        size_t count = MEMBER_AT(size_t, message, field->quantifier_offset);
        return count < VALUES_MAX && normal[count] == 0 && normal[count - 1] != 0 &&
               memcmp(MEMBER_AT(uint64_t *, message, field->offset), normal,
                      count * sizeof(*normal)) == 0;
    }
    if (field->type == PROTOBUF_C_TYPE_STRING) {
        return MEMBER_AT(char *, message, field->offset)[0] == '\0';
    }
    if (strcmp(path, "max_in_flight_member") == 0) {
        return field_value(message, field) == ((const Railgun__GroupSpec *) message)->max_in_flight;
    }
    return field_value(message, field) == normal[0];
}

static void put_setting(struct buf *out, const char *path, const ProtobufCMessage *message,
                        const ProtobufCFieldDescriptor *field)
{
    LOCAL_BUF(text);
    bool is_number = !setting_text(message, field, &text);
    words_add(out, path);
    if (is_number && str_ends_with(path, "_ms")) {
        out->size -= strlen("_ms");
        buf_printf(out, " %s", PERIOD_TEXT(field_value(message, field)));
    } else if (is_number && str_ends_with(path, "_bytes")) {
        buf_printf(out, " %s", BYTES_TEXT(field_value(message, field)));
    } else if (is_number && str_ends_with(path, "_us")) {
        buf_printf(out, " %s", TIME_TEXT(field_value(message, field)));
    } else {
        buf_append_byte(out, ' ');
        words_begin(out, buf_span(&text), TEXT_MAX);
    }
}

static void put_level(const ProtobufCMessageDescriptor *type, const ProtobufCMessage *message,
                      const char *prefix, const char *shown, struct buf *out)
{
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        const char *path = STR_FORMAT(128, "%s%s", prefix, field->name);
        if (!field_is_set(message, field) || setting_is_hidden(field) ||
            strstr(shown, STR_FORMAT(132, " %s ", path)) != NULL) {
            continue;
        }
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            put_level(type, MEMBER_AT(ProtobufCMessage *, message, field->offset),
                      STR_FORMAT(132, "%s.", path), shown, out);
        } else if (!setting_is_default(type, path, message, field)) {
            put_setting(out, path, message, field);
        }
    }
}

void setting_of_priorities(const Railgun__GroupSpec *spec, struct buf *out)
{
    buf_append_text(out, spec->priorities && spec->n_weights == 0 ? "strict" : "");
    for (size_t i = 0; i < spec->n_weights; i++) {
        buf_printf(out, "%s%" PRIu64, i != 0 ? "," : "", spec->weights[i]);
    }
}

void setting_of_rate(const Railgun__GroupSpec *spec, struct buf *out)
{
    static const struct {
        uint64_t ms;
        const char *name;
    } units[] = {{86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
    uint64_t period_ms = spec->rate_per_ms != 0 ? spec->rate_per_ms : 1000;
    for (size_t i = 0; spec->rate != 0 && i < sizeof(units) / sizeof(units[0]); i++) {
        if (period_ms % units[i].ms == 0) {
            const char *count = STR_FORMAT(24, "%" PRIu64, period_ms / units[i].ms);
            buf_printf(out, "%" PRIu64 "/%s%s", spec->rate, period_ms != units[i].ms ? count : "",
                       units[i].name);
            return;
        }
    }
}

void setting_list_changed(const ProtobufCMessage *spec, const char *shown, struct buf *out)
{
    put_level(spec->descriptor, spec, "", shown, out);
}
