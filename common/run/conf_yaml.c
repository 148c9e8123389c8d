/* conf_yaml: see the header. It rewrites libyaml's events in libconfig's language, each in its own
 * line number, so conf_text.c makes all checks of the tree. Must never let a key or a value become
 * syntax of that language. */
#include "common/run/conf_yaml.h"

#include <jansson.h>
#include <strings.h>
#include <yaml.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/str.h"
#include "common/base/text.h"

#define KEY_BYTES "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_-."

enum { DEPTH_MAX = 16, PAIR_SIZE = 12 /* \ud83d\udce8 */ };

struct rewriting {
    struct buf out;
    unsigned line;
    bool has_document;
    size_t depth;
    enum { EXPECTS_KEY, EXPECTS_VALUE, IN_LIST } places[DEPTH_MAX + 1]; /* from 1 on */
};

bool conf_yaml_is_likely(struct span text)
{
    LOCAL_BUF(decoded);
    if (text_decode(text, &decoded) != 0) {
        return false;
    }
    const char *at = buf_text(&decoded);
    for (at += strspn(at, " \t\n"); *at == '#'; at += strspn(at, " \t\n")) {
        at += strcspn(at, "\n");
    }
    if (*at != '\0' && strchr("{[-%\"'", *at) != NULL) {
        return true;
    }
    at += strspn(at, KEY_BYTES);
    at += strspn(at, " ");
    return *at == ':' && at[1 + strspn(at + 1, " \t\n")] != '(';
}

/* JSON writes a character beyond U+FFFF as two escapes, which libyaml refuses. Append the text with
 * the character itself in their place. */
static void join_surrogates(const char *json, struct buf *out)
{
    while (*json != '\0') {
        bool is_pair = strncasecmp(json, "\\ud", 3) == 0 && strnlen(json, PAIR_SIZE) == PAIR_SIZE &&
                       strchr("89abAB", json[3]) != NULL;
        json_auto_t *joined =
            is_pair ? json_loads(STR_FORMAT(16, "\"%.12s\"", json), JSON_DECODE_ANY, NULL) : NULL;
        size_t size = joined != NULL ? PAIR_SIZE : json[0] == '\\' && json[1] != '\0' ? 2 : 1;
        buf_append(out,
                   joined != NULL ? span_of(json_string_value(joined)) : span_make(json, size));
        json += size;
    }
}

/* These return NULL, or what is wrong. */

static const char *put_key(struct rewriting *self, const yaml_event_t *event)
{
    const char *key = event->type == YAML_SCALAR_EVENT ? (char *) event->data.scalar.value : "";
    if (key[0] == '\0' || strspn(key, KEY_BYTES) != event->data.scalar.length) {
        return "a key must be a word of letters, digits, '_' and '.'";
    }
    buf_printf(&self->out, "%s=", key);
    self->places[self->depth] = EXPECTS_VALUE;
    return NULL;
}

static void end_value(struct rewriting *self)
{
    bool is_in_list = self->places[self->depth] == IN_LIST;
    buf_append_byte(&self->out, ',');
    self->places[self->depth] = is_in_list ? IN_LIST : EXPECTS_KEY;
}

static const char *put_scalar(struct rewriting *self, const yaml_event_t *event)
{
    struct span value = span_make(event->data.scalar.value, event->data.scalar.length);
    if (event->data.scalar.style == YAML_PLAIN_SCALAR_STYLE &&
        (value.size == 0 || text_is_among(value, "~ null Null NULL"))) {
        return "a value is empty or null: leave its key out";
    }
    buf_append_byte(&self->out, '"');
    for (size_t i = 0; i < value.size; i++) {
        buf_printf(&self->out, "\\x%02x", value.data[i]);
    }
    buf_append_byte(&self->out, '"');
    end_value(self);
    return NULL;
}

static const char *put_event(struct rewriting *self, const yaml_event_t *event)
{
    yaml_event_type_t type = event->type;
    if (type == YAML_ALIAS_EVENT) {
        return "aliases are not supported: write the value here";
    }
    if (type == YAML_MAPPING_END_EVENT || type == YAML_SEQUENCE_END_EVENT) {
        if (--self->depth != 0) {
            buf_append_byte(&self->out, type == YAML_MAPPING_END_EVENT ? '}' : ')');
            end_value(self);
        }
        return NULL;
    }
    if (type != YAML_SCALAR_EVENT && type != YAML_MAPPING_START_EVENT &&
        type != YAML_SEQUENCE_START_EVENT) {
        return NULL;
    }
    if (self->depth == 0) {
        bool is_first = !self->has_document;
        self->has_document = true;
        self->places[++self->depth] = EXPECTS_KEY;
        return is_first && type == YAML_MAPPING_START_EVENT
                   ? NULL
                   : "the file must be one document with keys and values";
    }
    for (; self->line <= event->start_mark.line; self->line++) {
        buf_append_byte(&self->out, '\n');
    }
    if (self->places[self->depth] == EXPECTS_KEY) {
        return put_key(self, event);
    }
    if (type == YAML_SCALAR_EVENT) {
        return put_scalar(self, event);
    }
    if (self->depth == DEPTH_MAX) {
        return "more than 16 levels within one another";
    }
    buf_append_byte(&self->out, type == YAML_MAPPING_START_EVENT ? '{' : '(');
    self->places[++self->depth] = type == YAML_MAPPING_START_EVENT ? EXPECTS_KEY : IN_LIST;
    return NULL;
}

/* Returns 0, or the line of the reason in `problem`. */
static unsigned rewrite(struct rewriting *self, const char *text, struct buf *problem)
{
    yaml_parser_t parser;
    size_t line = 0;
    int is_ready = yaml_parser_initialize(&parser);
    INVARIANT(is_ready); /* fails only without memory */
    yaml_parser_set_input_string(&parser, (const uint8_t *) text, strlen(text));
    for (bool is_over = false; !is_over && line == 0;) {
        yaml_event_t event;
        bool is_read = yaml_parser_parse(&parser, &event) != 0;
        const char *reason = is_read ? put_event(self, &event) : or_empty(parser.problem);
        if (reason != NULL) {
            buf_append_text(problem, reason);
            line = 1 + (is_read ? event.start_mark.line : parser.problem_mark.line);
        }
        is_over = event.type == YAML_STREAM_END_EVENT;
        yaml_event_delete(&event);
    }
    yaml_parser_delete(&parser);
    return (unsigned) line;
}

int conf_yaml_parse(struct span text, config_t *ret_config, unsigned *ret_line, struct buf *problem)
{
    LOCAL_BUF(decoded);
    LOCAL_BUF(joined);
    struct rewriting rewriting = {.line = 1};
    *ret_line = text_decode(text, &decoded);
    if (*ret_line != 0) {
        buf_append_text(problem, TEXT_NOT_UTF8);
        return ERR_BAD_FORMAT;
    }
    bool is_json = span_begins_with(text_trim(buf_span(&decoded)), span_of("{"));
    if (is_json) {
        join_surrogates(buf_text(&decoded), &joined);
    }
    *ret_line = rewrite(&rewriting, buf_text(is_json ? &joined : &decoded), problem);
    int error = *ret_line != 0
                    ? ERR_BAD_FORMAT
                    : conf_text_parse(buf_span(&rewriting.out), ret_config, ret_line, problem);
    buf_release(&rewriting.out);
    return error;
}
