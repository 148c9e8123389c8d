/* jet_object: see the header. Must never trust the JSON. */
#include "common/gateways/jet_object.h"

#include "common/base/json_reader.h"
#include "common/base/str.h"

bool jet_answer_read(struct jet_object *self, struct span json)
{
    struct text name;
    self->bytes = (struct buf){0};
    self->count = 0;
    if (json.size == 0 || span_is(json, "null")) {
        return true;
    }
    buf_append(&self->bytes, json);
    buf_append(&self->bytes, json);
    struct parser parser = {self->bytes.data + json.size, self->bytes.data + 2 * json.size, NULL};
    (void) parser_expect(&parser, '{');
    while (parser_next_field(&parser, self->count == 0, &name) && self->count < JET_FIELDS_MAX) {
        struct text text = {0};
        parser_space(&parser);
        const uint8_t *start = parser.at;
        if (parser.at < parser.end && *parser.at == '"') {
            text = parser_text(&parser);
        } else {
            parser_skip(&parser);
        }
        self->members[self->count++] = (struct jet_field){
            span_make(name.data, name.size),
            span_make(start - json.size, (size_t) (parser.at - start)),
            span_make(text.data, text.size),
        };
    }
    parser_space(&parser);
    return parser.problem == NULL && parser.at == parser.end;
}

bool jet_object_read(struct jet_object *self, struct span json)
{
    bool fits = json.size <= JET_JSON_SIZE_MAX;
    return jet_answer_read(self, fits ? json : span_of("")) && fits;
}

static const struct jet_field *member_of(const struct jet_object *self, const char *name)
{
    static const struct jet_field absent;
    for (size_t i = self->count; i > 0; i--) {
        if (span_is(self->members[i - 1].name, name)) {
            return &self->members[i - 1];
        }
    }
    return &absent;
}

struct span jet_json(const struct jet_object *self, const char *name)
{
    return member_of(self, name)->json;
}

struct span jet_text(const struct jet_object *self, const char *name)
{
    return member_of(self, name)->text;
}

uint64_t jet_number(const struct jet_object *self, const char *name)
{
    uint64_t number = 0;
    return str_to_u64(jet_json(self, name), &number) == 0 && number <= INT64_MAX ? number : 0;
}

bool jet_flag(const struct jet_object *self, const char *name)
{
    return span_is(jet_json(self, name), "true");
}

uint64_t jet_ms(const struct jet_object *self, const char *name)
{
    return (jet_number(self, name) + JET_NS_PER_MS - 1) / JET_NS_PER_MS;
}

void jet_field_put(struct json_writer *out, const struct jet_field *field)
{
    json_put_name(out, field->name);
    json_put_value(out, NULL, field->json);
}

void jet_object_put_with(struct json_writer *out, const struct jet_object *self, const char *name,
                         struct span json)
{
    JSON_OBJECT (out, NULL) {
        for (size_t i = 0; i < self->count; i++) {
            struct jet_field field = self->members[i];
            field.json = span_is(field.name, name) ? json : field.json;
            jet_field_put(out, &field);
        }
    }
}
