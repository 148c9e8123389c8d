/* plan_text: see the header. Must never round a value. */
#include "adminctl/spec/plan_text.h"

#include <inttypes.h>

#include "common/base/str.h"
#include "common/show/changed.h"
#include "common/show/fields.h"
#include "common/wire/message.h"

/* Paths between spaces. */
static const char left_out[] = " replicas restoring restored_end epochs_above frozen copy_of "
                               "mirror copied push.maker push.maker_created_us push.secret "
                               "push.old_secret push.headers awaits moved_to ";

struct unit {
    uint64_t size;
    const char *name;
};
static const struct unit times[] = {
    {86400000, "d"}, {3600000, "h"}, {60000, "m"}, {1000, "s"}, {1, "ms"}};
static const struct unit sizes[] = {{1 << 30, "GiB"}, {1 << 20, "MiB"}, {1 << 10, "KiB"}, {1, "B"}};

struct writing {
    struct buf *out;
    const ProtobufCMessageDescriptor *type;
    const char *indent;
    const char *kept; /* also if they have their defaults; paths between spaces */
};

static void put_quoted(struct buf *out, struct span text)
{
    buf_append_byte(out, '"');
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte == '\n' || byte == '"' || byte == '\\') {
            buf_printf(out, "\\%c", byte == '\n' ? 'n' : byte);
        } else if (byte == 0xc2 && i + 1 < text.size && (text.data[i + 1] & 0xe0) == 0x80) {
            buf_printf(out, "\\xc2\\x%02x", text.data[++i]); /* a C1 control */
        } else if (byte < ' ' || byte == 0x7f) {
            buf_printf(out, "\\x%02x", byte);
        } else {
            buf_append_byte(out, byte);
        }
    }
    buf_append_byte(out, '"');
}

/* `numbers` are separated by commas. */
static void put_with_units(struct buf *out, struct span numbers, const struct unit *units)
{
    for (char separator = '"'; numbers.size != 0; separator = ',') {
        const struct unit *unit = units;
        uint64_t number = 0;
        (void) str_to_u64(str_take(&numbers, ','), &number); /* setting_text has written it */
        while (number % unit->size != 0) {
            unit++;
        }
        buf_printf(out, "%c%" PRIu64 "%s", separator, number / unit->size,
                   number != 0 ? unit->name : "");
    }
    buf_append_byte(out, '"');
}

static void put_field(const struct writing *self, const char *path, const ProtobufCMessage *message,
                      const ProtobufCFieldDescriptor *field)
{
    LOCAL_BUF(text);
    bool is_text = setting_text(message, field, &text);
    bool is_time = str_ends_with(path, "_ms");
    buf_printf(self->out, "%s%.*s = ", self->indent,
               (int) (strlen(path) - (is_time ? strlen("_ms") : 0)), path);
    if (is_time || str_ends_with(path, "_bytes")) {
        put_with_units(self->out, buf_span(&text), is_time ? times : sizes);
    } else if (is_text && field->type != PROTOBUF_C_TYPE_BOOL) {
        put_quoted(self->out, buf_span(&text));
    } else {
        buf_append(self->out, buf_span(&text));
    }
    buf_append_text(self->out, ";\n");
}

static void put_fields(const struct writing *self, const ProtobufCMessage *message,
                       const char *prefix)
{
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        const char *path = STR_FORMAT(128, "%s%s", prefix, field->name);
        const char *word = STR_FORMAT(130, " %s ", path);
        bool is_set = field_is_set(message, field) && strstr(left_out, word) == NULL;
        if (is_set && field->type == PROTOBUF_C_TYPE_MESSAGE) {
            put_fields(self, MEMBER_AT(ProtobufCMessage *, message, field->offset),
                       STR_FORMAT(130, "%s.", path));
        } else if (strstr(self->kept, word) != NULL ||
                   (is_set && !setting_is_default(self->type, path, message, field))) {
            put_field(self, path, message, field);
        }
    }
}

/* The usual replicas are left out, so that the plan suits a cluster of another size. */
void plan_text_of_stream(struct buf *out, const Railgun__StreamSpec *spec, uint32_t usual_replicas)
{
    bool are_chosen = spec->replicas > 3 || spec->replicas < usual_replicas;
    const char *kept = STR_FORMAT(64, " %s %s ", are_chosen ? "replicas" : "",
                                  spec->table ? "per_key tombstone_ms" : ""); /* table_spec.h */
    put_fields(&(struct writing){out, spec->base.descriptor, "    ", kept}, &spec->base, "");
}

void plan_text_of_group(struct buf *out, const Railgun__GroupSpec *spec)
{
    Railgun__GroupSpec rest = *spec;
    if (spec->priorities && spec->n_weights != 1) { /* one weight has no short form */
        buf_append_text(out, "        priorities = \"");
        setting_of_priorities(spec, out);
        buf_append_text(out, "\";\n");
        rest.has_priorities = false;
        rest.n_weights = 0;
    }
    if (spec->rate != 0) {
        buf_append_text(out, "        rate = \"");
        setting_of_rate(spec, out);
        buf_append_text(out, "\";\n");
        rest.has_rate = rest.has_rate_per_ms = false;
    }
    put_fields(&(struct writing){out, spec->base.descriptor, "        ", ""}, &rest.base, "");
}

void plan_text_of_exchange(struct buf *out, const Railgun__ExchangeSpec *spec)
{
    put_fields(&(struct writing){out, spec->base.descriptor, "    ", ""}, &spec->base, "");
}
