/* spec: see the header. Checks only the form; raftd checks the values. */
#include "frontd/http/api/spec.h"

#include "common/base/err.h"
#include "common/base/json_reader.h"
#include "common/base/str.h"
#include "common/base/text.h"

enum { DEPTH_MAX = 3, PATH_SIZE_MAX = 128 };

struct reading {
    struct parser parser;
    ProtobufCMessage *spec;
    struct buf path;
    struct buf value;
    struct buf *problem;
};

/* Append a text, number, true, false or null to the value. Returns true if it was a text. */
static bool take_plain(struct reading *self)
{
    struct parser *parser = &self->parser;
    parser_space(parser);
    const uint8_t *start = parser->at;
    if (start < parser->end && *start == '"') {
        struct text text = parser_text(parser);
        buf_append(&self->value, span_make(text.data, text.size));
        return true;
    }
    if (start < parser->end && (*start == '[' || *start == '{')) {
        return parser_fail(parser, "a list may have only numbers and texts");
    }
    parser_skip(parser);
    buf_append(&self->value, span_make(start, (size_t) (parser->at - start)));
    return false;
}

static void take_value(struct reading *self)
{
    struct parser *parser = &self->parser;
    bool is_text = true;
    buf_reset(&self->value);
    if (parser_take(parser, '[')) {
        do {
            buf_append_text(&self->value, self->value.size != 0 ? "," : "");
            (void) take_plain(self);
        } while (parser_take(parser, ','));
        (void) parser_expect(parser, ']');
    } else {
        is_text = take_plain(self);
    }
    if (parser->problem != NULL || (!is_text && span_is(buf_span(&self->value), "null"))) {
        return;
    }
    if (!is_text && str_ends_with(buf_text(&self->path), "max_bytes")) {
        buf_append_byte(&self->value, 'B'); /* in JSON, a number of bytes needs no unit */
    }
    if (strlen(buf_text(&self->value)) != self->value.size ||
        strlen(buf_text(&self->path)) != self->path.size) {
        (void) parser_fail(parser, "a text contains \\u0000");
    } else if (setting_put(self->spec, buf_text(&self->path), buf_text(&self->value),
                           self->problem) != 0) {
        (void) parser_fail(parser, "");
    }
}

/* Take the rest of the object push.headers, as lines. */
static void take_headers(struct reading *self)
{
    struct parser *parser = &self->parser;
    struct text name;
    size_t lines = 0;
    buf_reset(&self->value);
    for (; parser_next_field(parser, lines == 0, &name); lines++) {
        size_t start = self->value.size;
        buf_append(&self->value, span_make(name.data, name.size));
        bool has_colon = strchr(buf_text(&self->value) + start, ':') != NULL;
        buf_append_text(&self->value, ": ");
        bool is_text = take_plain(self);
        if (has_colon || !is_text ||
            strcspn(buf_text(&self->value) + start, "\n") != self->value.size - start) {
            (void) parser_fail(parser, "a header needs a name, and a text of one line");
        }
        buf_append_byte(&self->value, '\n');
    }
    if (parser->problem == NULL &&
        setting_put(self->spec, "push.headers", buf_text(&self->value), self->problem) != 0) {
        (void) parser_fail(parser, "");
    }
}

/* Take the rest of an object. */
static void take_object(struct reading *self, unsigned depth)
{
    struct parser *parser = &self->parser;
    struct text name;
    size_t before = self->path.size;
    for (bool first = true; parser_next_field(parser, first, &name); first = false) {
        self->path.size = before;
        buf_append_text(&self->path, before != 0 ? "." : "");
        buf_append(&self->path, span_make(name.data, name.size));
        if (self->path.size > PATH_SIZE_MAX || depth > DEPTH_MAX) {
            (void) parser_fail(parser, "a name is too long, or nested too deeply");
        } else if (!parser_take(parser, '{')) {
            take_value(self);
        } else if (span_is(buf_span(&self->path), "push.headers")) {
            take_headers(self);
        } else {
            take_object(self, depth + 1);
        }
    }
}

int api_spec_read(struct span body, ProtobufCMessage *spec, struct buf *problem)
{
    struct reading self = {.spec = spec, .problem = problem};
    LOCAL_BUF(json);
    unsigned bad_line = text_decode(body, &json);
    if (bad_line != 0) {
        buf_printf(problem, "the body, line %u: " TEXT_NOT_UTF8, bad_line);
        return ERR_BAD_CONFIG;
    }
    if (text_trim(buf_span(&json)).size != 0) {
        self.parser = (struct parser){json.data, json.data + json.size, NULL};
        (void) parser_expect(&self.parser, '{');
        take_object(&self, 1);
        parser_space(&self.parser);
    }
    if (self.parser.at != self.parser.end) {
        (void) parser_fail(&self.parser, "something follows the JSON object");
    }
    if (self.parser.problem != NULL && problem->size == 0) {
        buf_printf(problem, "the body must be like {\"max_age\": \"24h\"}: %s",
                   self.parser.problem);
    }
    buf_release(&self.path);
    buf_release(&self.value);
    return self.parser.problem != NULL ? ERR_BAD_CONFIG : 0;
}
