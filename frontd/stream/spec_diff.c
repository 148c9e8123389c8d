/* spec_diff: see the header. Walks protobuf-c's descriptors, so that it covers every field. */
#include "frontd/stream/spec_diff.h"

#include "common/show/fields.h"
#include "common/wire/client.view.h"
#include "common/wire/message.h"
#include "common/wire/pb.h"

/* Compare one field that is not a message. */
static unsigned field_diff(struct buf *out, uint32_t number, const char *prefix,
                           const ProtobufCFieldDescriptor *field, const ProtobufCMessage *wanted,
                           const ProtobufCMessage *stored)
{
    LOCAL_BUF(one);
    LOCAL_BUF(other);
    setting_text(wanted, field, &one);
    if (stored != NULL) {
        setting_text(stored, field, &other);
    }
    bool differs = !span_equal(buf_span(&one), buf_span(&other));
    if (differs) {
        bool immutable = strcmp(field->name, "mode") == 0 || strcmp(field->name, "order") == 0 ||
                         strcmp(field->name, "priorities") == 0;
        LOCAL_BUF(path);
        buf_printf(&path, "%s%s%s", prefix, prefix[0] != '\0' ? "." : "", field->name);
        size_t diff = pb_begin(out, number);
        VIEW_WRITE(out, diff, .path = buf_span(&path), WITH(current, buf_span(&other)),
                   WITH(wanted, buf_span(&one)),
                   .effect = span_of(immutable ? "immutable" : "dynamic"));
        pb_end(out, diff);
    }
    return differs;
}

/* Compare two messages. `stored` is NULL if none of its fields are set. */
static unsigned level_diff(struct buf *out, uint32_t number, const char *prefix,
                           const ProtobufCMessage *wanted, const ProtobufCMessage *stored)
{
    unsigned count = 0;
    for (unsigned i = 0; i < wanted->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &wanted->descriptor->fields[i];
        if (!field_is_set(wanted, field) || field->descriptor == &railgun__start__descriptor) {
            continue;
        }
        if (field->type != PROTOBUF_C_TYPE_MESSAGE) {
            count += field_diff(out, number, prefix, field, wanted, stored);
            continue;
        }
        const ProtobufCMessage *one = MEMBER_AT(ProtobufCMessage *, wanted, field->offset);
        const ProtobufCMessage *other =
            stored != NULL ? MEMBER_AT(ProtobufCMessage *, stored, field->offset) : NULL;
        count += level_diff(out, number, field->name, one, other);
    }
    return count;
}

unsigned spec_diff_group(struct buf *out, uint32_t number, const Railgun__GroupSpec *wanted,
                         const Railgun__GroupSpec *stored)
{
    /* As in an Ensure, `rate` alone is for a second, and `priorities` alone are strict. */
    Railgun__GroupSpec asked = *wanted;
    Railgun__GroupSpec known = *stored;
    asked.has_rate_per_ms |= asked.has_rate;
    asked.rate_per_ms = asked.rate_per_ms != 0 ? asked.rate_per_ms : 1000;
    known.rate_per_ms = known.rate_per_ms != 0 ? known.rate_per_ms : 1000;
    unsigned count = level_diff(out, number, "", &asked.base, &known.base);
    if (asked.has_priorities && asked.n_weights == 0) {
        const ProtobufCFieldDescriptor *weights =
            protobuf_c_message_descriptor_get_field_by_name(asked.base.descriptor, "weights");
        count += field_diff(out, number, "", weights, &asked.base, &known.base);
    }
    return count;
}
