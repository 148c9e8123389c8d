/* fields: see the header. Uses protobuf-c's descriptors, so new fields of the protocol work
 * without a change here. Checks only the form; the server checks the values. */
#include "common/show/fields.h"

#include <ctype.h>
#include <inttypes.h>
#include <stdio.h>
#include <strings.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"

#include "common/show/suggest.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/message.h"
#include "common/wire/scan.h"
#include "common/wire/settings.h"

enum { SETTING_LIST_MAX = 64, RATE_PERIOD_MS = 1000 /* what a rate_per_ms of 0 means */ };

ProtobufCMessage *setting_new(const ProtobufCMessageDescriptor *type)
{
    ProtobufCMessage *message = (ProtobufCMessage *) mem_new(type->sizeof_message);
    protobuf_c_message_init(type, message);
    return message;
}

/* --- finding a field --- */

static const char *const units[] = {"", "_ms", "_us", "_bytes", "_percent"};

bool setting_is_hidden(const ProtobufCFieldDescriptor *field)
{
    static const char *const hidden[] = {SPEC_NAMES_HIDDEN NULL};
    const char *const *name = hidden;
    while (*name != NULL && strcmp(*name, field->name) != 0) {
        name++;
    }
    return *name != NULL;
}

/* Find a field by one word of a path, which may lack the unit ("max_age"). */
static const ProtobufCFieldDescriptor *field_find(const ProtobufCMessageDescriptor *type,
                                                  struct span word)
{
    char name[SETTING_WORD_MAX + 16];
    if (word.size == 0 || word.size > SETTING_WORD_MAX) {
        return NULL;
    }
    for (size_t i = 0; i < sizeof(units) / sizeof(units[0]); i++) {
        (void) snprintf(name, sizeof(name), "%.*s%s", (int) word.size, (const char *) word.data,
                        units[i]);
        for (char *at = name; *at != '\0'; at++) {
            *at = (char) (*at == '-' ? '_' : *at);
        }
        const ProtobufCFieldDescriptor *field =
            protobuf_c_message_descriptor_get_field_by_name(type, name);
        if (field != NULL) {
            return field;
        }
    }
    return NULL;
}

/* Read the next word of a path. *path moves past its dot, or becomes NULL at the end. */
static struct span path_word(const char **path)
{
    const char *begin = *path;
    const char *dot = strchr(begin, '.');
    *path = dot != NULL ? dot + 1 : NULL;
    return dot != NULL ? span_make(begin, (size_t) (dot - begin)) : span_of(begin);
}

void setting_path(const ProtobufCMessageDescriptor *type, const char *path, struct buf *out)
{
    const char *rest = path;
    while (rest != NULL) {
        struct span word = path_word(&rest);
        const ProtobufCFieldDescriptor *field = type != NULL ? field_find(type, word) : NULL;
        buf_append_text(out, out->size > 0 ? "." : "");
        buf_append(out, field != NULL ? span_of(field->name) : word);
        type = field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE ? field->descriptor : NULL;
    }
}

static bool path_exists(const ProtobufCMessageDescriptor *type, const char *path)
{
    do {
        const ProtobufCFieldDescriptor *field = field_find(type, path_word(&path));
        if (field == NULL || (path != NULL) != (field->type == PROTOBUF_C_TYPE_MESSAGE)) {
            return false;
        }
        type = (const ProtobufCMessageDescriptor *) field->descriptor;
    } while (path != NULL);
    return true;
}

/* Suggest the name with and without its unit. The nearest name so far is kept in `best`. */
static void suggest_field(struct suggest *self, const char *name, struct buf *best)
{
    char plain[SETTING_WORD_MAX];
    (void) snprintf(plain, sizeof(plain), "%s", name);
    for (size_t i = 1; i < sizeof(units) / sizeof(units[0]); i++) {
        if (str_ends_with(name, units[i])) {
            plain[strlen(name) - strlen(units[i])] = '\0';
        }
    }
    suggest_try(self, plain);
    suggest_try(self, name);
    if (self->best == plain) {
        buf_set(best, span_of(plain));
        self->best = buf_text(best);
    }
}

static void path_refuse(const ProtobufCMessageDescriptor *type, const char *path,
                        struct buf *problem)
{
    const char *rest = path;
    struct span word = path_word(&rest);
    const ProtobufCFieldDescriptor *field = field_find(type, word);
    while (rest != NULL && field != NULL && field->type == PROTOBUF_C_TYPE_MESSAGE) {
        type = (const ProtobufCMessageDescriptor *) field->descriptor;
        word = path_word(&rest);
        field = field_find(type, word);
    }
    LOCAL_BUF(best);
    struct suggest suggest;
    suggest_start(&suggest, word);
    for (unsigned i = 0; field == NULL && i < type->n_fields; i++) {
        suggest_field(&suggest, type->fields[i].name, &best);
    }
    buf_printf(problem, "%s: no such field", path);
    if (suggest.best != NULL) {
        buf_printf(problem, ": did you mean %.*s%s?", (int) ((const char *) word.data - path), path,
                   suggest.best);
    }
}

/* --- values --- */

static int number_parse(const ProtobufCFieldDescriptor *field, struct span text, uint64_t *ret)
{
    if (str_ends_with(field->name, "_ms")) {
        return str_to_duration_ms(text, ret);
    }
    if (str_ends_with(field->name, "_bytes")) {
        return str_to_size(text, ret);
    }
    return str_to_u64(text, ret);
}

const char *setting_enum_name(const ProtobufCEnumDescriptor *type, unsigned index,
                              char out[SETTING_WORD_MAX])
{
    const char *name = type->values[index].name;
    const char *first = type->values[0].name;
    const char *underscore = strchr(first, '_');
    size_t prefix = underscore != NULL ? (size_t) (underscore - first) + 1 : 0;
    if (prefix > 0 && strncmp(name, first, prefix) == 0) {
        name += prefix;
    }
    size_t size = strlen(name);
    size = size < SETTING_WORD_MAX ? size : SETTING_WORD_MAX - 1;
    for (size_t i = 0; i < size; i++) {
        out[i] = (char) tolower((unsigned char) name[i]);
    }
    out[size] = '\0';
    return out;
}

static int enum_parse(const ProtobufCEnumDescriptor *type, const char *text, uint32_t *ret_value,
                      struct buf *problem)
{
    char name[SETTING_WORD_MAX];
    for (unsigned i = 0; i < type->n_values; i++) {
        if (strcasecmp(setting_enum_name(type, i, name), text) == 0) {
            *ret_value = (uint32_t) type->values[i].value;
            return 0;
        }
    }
    buf_printf(problem, "'%s' is not one of", text);
    for (unsigned i = 0; i < type->n_values; i++) {
        buf_printf(problem, "%s %s", i == 0 ? "" : ",", setting_enum_name(type, i, name));
    }
    return ERR_USAGE;
}

/* Returns true, with an error in `problem`, if a number must have a unit but has none. A name such
 * as "max_age_ms" contains the unit, "max_age" does not. */
static bool unit_is_missing(const ProtobufCFieldDescriptor *field, struct span word,
                            const char *value, struct buf *problem)
{
    enum { BYTES_MEANT = 1 << 20 }; /* a smaller limit was probably meant in another unit */
    bool needs_time = str_ends_with(field->name, "_ms") && word.size < strlen(field->name);
    for (struct span rest = span_of(value); rest.size != 0;) {
        uint64_t number = 0;
        if (str_to_u64(str_take(&rest, ','), &number) < 0 || number == 0) {
            continue;
        }
        if (needs_time || (strcmp(field->name, "max_bytes") == 0 && number < BYTES_MEANT)) {
            buf_printf(problem, "'%" PRIu64 "' has no unit: add %s", number,
                       needs_time ? "ms, s, m, h or d" : "B, k, M or G");
            return true;
        }
    }
    return false;
}

static int value_refuse(const ProtobufCFieldDescriptor *field, const char *value,
                        struct buf *problem)
{
    const char *form = "number";
    if (field->type == PROTOBUF_C_TYPE_BOOL) {
        form = "true or false";
    } else if (str_ends_with(field->name, "_ms")) {
        form = "duration (250ms, 5s, 10m, 24h, 7d)";
    } else if (str_ends_with(field->name, "_bytes")) {
        form = "size (4096, 64k, 1GiB)";
    }
    buf_printf(problem, "'%s' is not a %s", value, form);
    return ERR_USAGE;
}

static int number_put(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                      const char *value, struct buf *problem)
{
    char *at = (char *) message + field->offset;
    uint64_t number = 0;
    uint32_t small = 0;
    bool is_big = field->type == PROTOBUF_C_TYPE_UINT64 || field->type == PROTOBUF_C_TYPE_FIXED64;
    if (field->type == PROTOBUF_C_TYPE_ENUM) {
        int error =
            enum_parse((const ProtobufCEnumDescriptor *) field->descriptor, value, &small, problem);
        if (error != 0) {
            return error;
        }
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        bool flag = false;
        if (str_to_bool(span_of(value), &flag) < 0) {
            return value_refuse(field, value, problem);
        }
        small = flag;
    } else if (number_parse(field, span_of(value), &number) != 0 ||
               (!is_big && number > UINT32_MAX)) {
        return value_refuse(field, value, problem);
    } else {
        small = (uint32_t) number;
    }
    if (is_big) {
        memcpy(at, &number, sizeof(number));
    } else {
        memcpy(at, &small, sizeof(small));
    }
    MEMBER_TO_SET(protobuf_c_boolean, message, field->quantifier_offset) = true;
    return 0;
}

/* Set a list of 64-bit numbers. */
static int list_put(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                    const char *value, struct buf *problem)
{
    uint64_t numbers[SETTING_LIST_MAX];
    size_t count = 0;
    const char *at = value;
    do {
        const char *comma = strchr(at, ',');
        struct span word = comma != NULL ? span_make(at, (size_t) (comma - at)) : span_of(at);
        if (count == SETTING_LIST_MAX || number_parse(field, word, &numbers[count]) != 0) {
            return value_refuse(field, value, problem);
        }
        count++;
        at = comma != NULL ? comma + 1 : NULL;
    } while (at != NULL);
    mem_free(MEMBER_AT(uint64_t *, message, field->offset));
    MEMBER_TO_SET(uint64_t *, message, field->offset) = mem_copy(numbers, count * sizeof(*numbers));
    MEMBER_TO_SET(size_t, message, field->quantifier_offset) = count;
    return 0;
}

/* "strict" and "1,3,9" also set the weights. */
static int priorities_put(Railgun__GroupSpec *spec, const char *value, struct buf *problem)
{
    LOCAL_BUF(ignored);
    bool is_on = true;
    int error = 0;
    if (strchr(value, ',') != NULL) {
        error = setting_put(&spec->base, "weights", value, &ignored);
    } else if (strcmp(value, "strict") == 0) {
        MEM_FREE(spec->weights);
        spec->n_weights = 0;
    } else {
        error = str_to_bool(span_of(value), &is_on);
    }
    if (error != 0) {
        buf_printf(problem, "'%s' is neither strict nor weights such as 1,3,9", value);
        return ERR_USAGE;
    }
    spec->has_priorities = true;
    spec->priorities = is_on;
    return 0;
}

/* "100/m" and "5/10s" also set the period. */
static int rate_put(Railgun__GroupSpec *spec, const char *value, struct buf *problem)
{
    const char *slash = strchr(value, '/');
    uint64_t count = 0;
    uint64_t period_ms = 0;
    bool is_good = str_to_u64(str_trim(span_make(value, strcspn(value, "/"))), &count) == 0;
    if (is_good && slash != NULL) {
        LOCAL_BUF(period);
        buf_printf(&period, "%s%s", isalpha((uint8_t) slash[1]) ? "1" : "", slash + 1);
        is_good = isalpha((uint8_t) value[strlen(value) - 1]) &&
                  str_to_duration_ms(buf_span(&period), &period_ms) == 0 && period_ms != 0;
    }
    if (!is_good) {
        buf_printf(problem, "'%s' is not a rate (10/s, 100/m, 5/10s; 0: no limit)", value);
        return ERR_USAGE;
    }
    spec->has_rate = true;
    spec->rate = count;
    if (slash != NULL) {
        spec->has_rate_per_ms = true;
        spec->rate_per_ms = period_ms != RATE_PERIOD_MS ? period_ms : 0;
    }
    return 0;
}

static int value_put(ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                     const char *value, struct buf *problem)
{
    bool is_of_group = message->descriptor == &railgun__group_spec__descriptor;
    if (is_of_group && strcmp(field->name, "priorities") == 0) {
        return priorities_put((Railgun__GroupSpec *) message, value, problem);
    }
    if (is_of_group && strcmp(field->name, "rate") == 0) {
        return rate_put((Railgun__GroupSpec *) message, value, problem);
    }
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        return list_put(message, field, value, problem);
    }
    if (field->type != PROTOBUF_C_TYPE_STRING) {
        return number_put(message, field, value, problem);
    }
    char *copy = mem_strdup(value);
    mem_free(MEMBER_AT(char *, message, field->offset));
    MEMBER_TO_SET(char *, message, field->offset) = copy;
    return 0;
}

/* The nested message, created if it does not exist. */
static ProtobufCMessage *message_in(ProtobufCMessage *message,
                                    const ProtobufCFieldDescriptor *field)
{
    if (MEMBER_AT(ProtobufCMessage *, message, field->offset) == NULL) {
        MEMBER_TO_SET(ProtobufCMessage *, message, field->offset) = setting_new(field->descriptor);
    }
    return MEMBER_AT(ProtobufCMessage *, message, field->offset);
}

int setting_put(ProtobufCMessage *message, const char *path, const char *value, struct buf *problem)
{
    const char *rest = path;
    if (!path_exists(message->descriptor, path)) {
        path_refuse(message->descriptor, path, problem);
        return ERR_USAGE;
    }
    struct span word = path_word(&rest);
    const ProtobufCFieldDescriptor *field = field_find(message->descriptor, word);
    while (rest != NULL) {
        INVARIANT(field != NULL); /* path_exists has checked the whole path */
        message = message_in(message, field);
        word = path_word(&rest);
        field = field_find(message->descriptor, word);
    }
    INVARIANT(field != NULL); /* path_exists has checked the whole path */
    buf_printf(problem, "%s: ", path);
    int error = unit_is_missing(field, word, value, problem)
                    ? ERR_USAGE
                    : value_put(message, field, value, problem);
    if (error == 0) {
        buf_reset(problem);
    }
    return error;
}

/* Does the field of this path have a value? */
static bool is_set(const ProtobufCMessage *message, const char *path)
{
    const ProtobufCFieldDescriptor *field = field_find(message->descriptor, path_word(&path));
    if (field == NULL || !field_is_set(message, field)) {
        return false;
    }
    return field->type != PROTOBUF_C_TYPE_MESSAGE ||
           (path != NULL && is_set(MEMBER_AT(ProtobufCMessage *, message, field->offset), path));
}

int setting_assign(ProtobufCMessage *message, const char *assignment, struct buf *problem)
{
    const char *equals = strchr(assignment, '=');
    if (equals == NULL) {
        buf_printf(problem, "'%s' is not path=value", assignment);
        return ERR_USAGE;
    }
    LOCAL_BUF(path);
    buf_append(&path, span_make(assignment, (size_t) (equals - assignment)));
    if (!is_set(message, buf_text(&path))) {
        return setting_put(message, buf_text(&path), equals + 1, problem);
    }
    LOCAL_BUF(before);
    LOCAL_BUF(after);
    scan_pack(&before, message);
    int error = setting_put(message, buf_text(&path), equals + 1, problem);
    scan_pack(&after, message);
    if (error == 0 && !span_equal(buf_span(&before), buf_span(&after))) {
        buf_printf(problem, "%s is given more than once", buf_text(&path));
        return ERR_USAGE;
    }
    return error;
}

/* --- printing --- */

static void number_show(struct output *out, const char *path, uint64_t value)
{
    if (str_ends_with(path, "_ms") && value > 0) {
        output_number_as(out, path, value, DURATION_TEXT(value));
    } else if (str_ends_with(path, "_bytes") && value > 0) {
        output_number_as(out, path, value, BYTES_TEXT(value));
    } else {
        output_number(out, path, value);
    }
}

bool setting_text(const ProtobufCMessage *message, const ProtobufCFieldDescriptor *field,
                  struct buf *out)
{
    if (field->label == PROTOBUF_C_LABEL_REPEATED) {
        const uint64_t *values = MEMBER_AT(uint64_t *, message, field->offset);
        for (size_t i = 0; i < MEMBER_AT(size_t, message, field->quantifier_offset); i++) {
            buf_printf(out, "%s%" PRIu64, i == 0 ? "" : ",", values[i]);
        }
    } else if (field->type == PROTOBUF_C_TYPE_STRING) {
        buf_append_text(out, or_empty(MEMBER_AT(char *, message, field->offset)));
    } else if (field->type == PROTOBUF_C_TYPE_BOOL) {
        buf_append_text(out, field_value(message, field) != 0 ? "true" : "false");
    } else {
        char name[SETTING_WORD_MAX];
        const ProtobufCEnumDescriptor *type = field->descriptor;
        for (unsigned i = 0; field->type == PROTOBUF_C_TYPE_ENUM && i < type->n_values; i++) {
            if (type->values[i].value == (int) field_value(message, field)) {
                buf_append_text(out, setting_enum_name(type, i, name));
                return true;
            }
        }
        buf_printf(out, "%" PRIu64, field_value(message, field));
        return false;
    }
    return true;
}

static void level_show(struct output *out, const ProtobufCMessage *message, const char *prefix)
{
    for (unsigned i = 0; i < message->descriptor->n_fields; i++) {
        const ProtobufCFieldDescriptor *field = &message->descriptor->fields[i];
        LOCAL_BUF(path);
        buf_printf(&path, "%s%s%s", prefix, prefix[0] != '\0' ? "." : "", field->name);
        if (setting_is_hidden(field) || !field_is_set(message, field)) {
            continue;
        }
        LOCAL_BUF(text);
        if (field->type == PROTOBUF_C_TYPE_MESSAGE) {
            level_show(out, MEMBER_AT(ProtobufCMessage *, message, field->offset), buf_text(&path));
        } else if (setting_text(message, field, &text)) {
            output_text(out, buf_text(&path), buf_span(&text));
        } else if (field->type != PROTOBUF_C_TYPE_ENUM) {
            number_show(out, buf_text(&path), field_value(message, field));
        }
    }
}

void setting_show(struct output *out, const ProtobufCMessage *message)
{
    level_show(out, message, "");
}
