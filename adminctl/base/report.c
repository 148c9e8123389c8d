/* report: see the header. */
#include "adminctl/base/report.h"

#include <ctype.h>
#include <stdio.h>

#include "adminctl/base/context.h"
#include "adminctl/base/ctl.h"
#include "adminctl/base/listing.h"
#include "common/base/invariant.h"
#include "common/base/str.h"

struct output *report_object(const struct ctl *ctl)
{
    struct output *out = output_new(ctl->format);
    output_object(out, NULL);
    return out;
}

struct output *report_list(const struct ctl *ctl)
{
    struct output *out = output_new(ctl->format);
    output_list(out, NULL);
    return out;
}

int report_end(struct output **out)
{
    int result = output_is_diverted() ? 0 : listing_arrange(*out);
    if (result != 0) {
        output_discard(out);
        return result;
    }
    return output_finish(out) < 0 ? CTL_FAILED : CTL_OK;
}

int report_result(const struct ctl *ctl, const char *kind, const char *name, const char *result)
{
    struct output *out = report_object(ctl);
    output_text(out, kind, span_of(name));
    output_text(out, "result", span_of(result));
    if (ctl->client != NULL && strcmp(result, "deleted") == 0) {
        context_report(out, ctl);
    }
    return report_end(&out);
}

static void put_number(struct output *out, const char *title, struct span form, bool is_set,
                       uint64_t value)
{
    if (span_is(form, "bytes")) {
        output_number_as(out, title, value, BYTES_TEXT(value));
    } else if (span_is(form, "duration")) {
        output_number_as(out, title, value, DURATION_TEXT(value));
    } else if (span_is(form, "duration_if_set")) {
        output_text(out, title, span_of(is_set ? DURATION_TEXT(value) : ""));
    } else if (span_is(form, "time")) {
        output_text(out, title, span_of(TIME_TEXT(value)));
    } else if (span_is(form, "time_if_set")) {
        output_text(out, title, span_of(value != 0 ? TIME_TEXT(value) : ""));
    } else {
        INVARIANT(form.size == 0);
        output_number(out, title, value);
    }
}

const char *report_word(const ProtobufCEnumDescriptor *type, int value, char word[REPORT_WORD_SIZE])
{
    const ProtobufCEnumValue *found = protobuf_c_enum_descriptor_get_value(type, value);
    (void) snprintf(word, REPORT_WORD_SIZE, "%s", found != NULL ? found->name : "unknown");
    for (char *at = word; *at != '\0'; at++) {
        *at = (char) tolower((unsigned char) *at);
    }
    return word;
}

void report_columns(struct output *out, const ProtobufCMessage *message, const char *columns)
{
    for (struct span rest = span_of(columns); rest.size != 0;) {
        char title[64];
        struct span form = str_take(&rest, ' ');
        struct span names = str_take(&form, ':');
        (void) str_copy(title, sizeof(title), str_take(&names, '=')); /* it fits */
        struct span name = names.size != 0 ? names : span_of(title);
        const ProtobufCFieldDescriptor *field = field_named(message->descriptor, name);
        INVARIANT(field->label == PROTOBUF_C_LABEL_OPTIONAL);
        if (field->type == PROTOBUF_C_TYPE_STRING) {
            output_text(out, title, span_or_empty(MEMBER_AT(char *, message, field->offset)));
        } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
            output_flag(out, title, MEMBER_AT(int, message, field->offset));
        } else if (field->type == PROTOBUF_C_TYPE_ENUM) {
            char word[REPORT_WORD_SIZE];
            output_text(out, title,
                        span_of(report_word(field->descriptor,
                                            MEMBER_AT(int, message, field->offset), word)));
        } else {
            put_number(out, title, form, MEMBER_AT(int, message, field->quantifier_offset),
                       field_number(message, name));
        }
    }
}

void report_number_if(struct output *out, const char *name, bool is_known, uint64_t value)
{
    if (is_known) {
        output_number(out, name, value);
    } else {
        output_unknown(out, name);
    }
}

void report_bytes_if(struct output *out, const char *name, bool is_known, uint64_t value)
{
    if (is_known) {
        output_number_as(out, name, value, BYTES_TEXT(value));
    } else {
        output_unknown(out, name);
    }
}

void report_text(struct output *out, const char *name, const char *text)
{
    if (text != NULL) {
        output_text(out, name, span_of(text));
    } else {
        output_unknown(out, name);
    }
}

void report_time(struct output *out, const char *name, uint64_t time_us)
{
    report_text(out, name, time_us != 0 ? TIME_TEXT(time_us) : NULL);
}

const ProtobufCFieldDescriptor *field_named(const ProtobufCMessageDescriptor *type,
                                            struct span name)
{
    const ProtobufCFieldDescriptor *field = type->fields;
    while (!span_is(name, field->name)) {
        field++;
        INVARIANT(field < type->fields + type->n_fields);
    }
    return field;
}

uint64_t field_number(const ProtobufCMessage *message, struct span name)
{
    const ProtobufCFieldDescriptor *field = field_named(message->descriptor, name);
    INVARIANT(field->type < PROTOBUF_C_TYPE_STRING);
    return field_value(message, field);
}
