/* amqp_permission: see the header. Must never allow a name that the expression does not match. A
 * lone dot is taken for a dot, as its author most likely meant it. */
#include "common/access/amqp_permission.h"

#include <ctype.h>

#include "common/access/rules.h"
#include "common/base/name.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/gateways/amqp_names.h"

enum { EXPRESSION_SIZE_MAX = 16 << 10, EXPANDED_SIZE_MAX = 8 << 20 };

static void put_pattern(struct buf *out, struct span text, bool is_prefix)
{
    if (!is_prefix) {
        amqp_name_encode(out, text);
        return;
    }
    buf_append(out, text);
    buf_append_text(out, text.size == 0 ? "#" : text.data[text.size - 1] == '.' ? "*.#" : "*");
}

static bool is_prefix_of_rules(struct span text)
{
    LOCAL_BUF(rule);
    for (size_t i = 0; i < text.size; i++) {
        if (!name_byte_is_allowed(text.data[i]) && text.data[i] != '.') {
            return false;
        }
    }
    buf_append_text(&rule, "allow pub stream:");
    put_pattern(&rule, text, true);
    return rule_problem(buf_span(&rule)) == NULL;
}

/* Take an expression without groups and alternatives. */
static void take_plain(struct permission *self, struct span rest)
{
    LOCAL_BUF(text);
    bool is_anchored = span_begins_with(rest, span_of("^"));
    for (rest = span_after(rest, is_anchored); rest.size != 0; rest = span_after(rest, 1)) {
        if (strchr("^$*+?", rest.data[0]) != NULL || span_begins_with(rest, span_of(".*")) ||
            span_begins_with(rest, span_of(".+"))) {
            break;
        }
        rest = span_after(rest, rest.data[0] == '\\');
        buf_append_byte(&text, rest.data[0]);
    }
    bool is_prefix = rest.size == 0 || span_is(rest, ".*") || span_is(rest, ".*$") ||
                     (text.size == 0 && (span_is(rest, ".+") || span_is(rest, ".+$")));
    if (is_prefix ? !is_prefix_of_rules(buf_span(&text)) : !span_is(rest, "$")) {
        self->is_narrower = true;
        return;
    }
    self->is_narrower |= !is_anchored && !(is_prefix && text.size == 0);
    if (is_prefix || (text.size != 0 && text.size <= NAME_SIZE_MAX)) {
        buf_printf(&self->names, "%c%s\n", is_prefix ? '*' : '=', buf_text(&text));
    }
}

/* The place of the first of these signs that is not escaped or within a group; else the size. */
static size_t find_sign(struct span text, const char *signs)
{
    size_t at = 0;
    for (int depth = 0; at < text.size && (depth != 0 || strchr(signs, text.data[at]) == NULL);
         at++) {
        depth += (text.data[at] == '(') - (text.data[at] == ')');
        at += text.data[at] == '\\';
    }
    return at;
}

/* Can its groups be replaced by their alternatives? */
static bool is_simple(const char *text)
{
    int depth = 0;
    for (const char *at = text; *at != '\0' && depth >= 0; at++) {
        char sign = *at;
        at += sign == '\\' ? 1 : strncmp(at, "(?:", 3) == 0 ? 2 : 0;
        if (strchr("[{\n", sign) != NULL || (sign == '\\' && !ispunct((unsigned char) *at)) ||
            (strchr("(|)", sign) != NULL && strspn(at + 1, "*+?") != 0)) {
            return false;
        }
        depth += (sign == '(') - (sign == ')');
    }
    return depth == 0;
}

/* Append a line for each alternative of the first group, which begins at `open`. */
static void expand(struct span text, size_t open, struct buf *lines)
{
    struct span rest = span_after(text, open + 1);
    rest = span_after(rest, span_begins_with(rest, span_of("?:")) ? 2 : 0);
    struct span after = span_after(rest, find_sign(rest, ")") + 1);
    while (rest.size > after.size && lines->size < EXPANDED_SIZE_MAX) {
        size_t size = find_sign(rest, "|)");
        buf_append(lines, span_make(text.data, open));
        buf_append(lines, span_make(rest.data, size));
        buf_append(lines, after);
        buf_append_byte(lines, '\n');
        rest = span_after(rest, size + 1);
    }
}

struct permission permission_read(const char *expression)
{
    struct permission self = {0};
    LOCAL_BUF(lines);
    LOCAL_BUF(line);
    if (expression[0] == '\0') { /* for RabbitMQ, this is ^$ */
        return self;
    }
    if (strlen(expression) > EXPRESSION_SIZE_MAX || !is_simple(expression)) {
        return (struct permission){.is_narrower = true};
    }
    buf_printf(&lines, "(?:%s)\n", expression);
    for (size_t at = 0; at < lines.size; at += line.size + 1) {
        struct span rest = span_after(buf_span(&lines), at);
        buf_set(&line, str_take(&rest, '\n'));
        size_t open = find_sign(buf_span(&line), "(");
        if (open < line.size) {
            expand(buf_span(&line), open, &lines);
        } else {
            take_plain(&self, buf_span(&line));
        }
    }
    if (lines.size >= EXPANDED_SIZE_MAX || self.names.size > EXPRESSION_SIZE_MAX) {
        buf_reset(&self.names);
        self.is_narrower = true;
    }
    return self;
}

bool permission_has(const struct permission *self, struct span name)
{
    for (struct span rest = buf_span(&self->names); rest.size != 0;) {
        struct span line = str_take(&rest, '\n');
        if ((line.data[0] == '*' ? span_begins_with : span_equal)(name, span_after(line, 1))) {
            return true;
        }
    }
    return false;
}

void permission_put_rules(const struct permission *self, const char *before, const char *after,
                          struct buf *rules)
{
    for (struct span rest = buf_span(&self->names); rest.size != 0;) {
        struct span line = str_take(&rest, '\n');
        buf_append_text(rules, before);
        put_pattern(rules, span_after(line, 1), line.data[0] == '*');
        buf_append_text(rules, after);
        buf_append_byte(rules, '\0');
    }
}

static void put_escaped(struct buf *out, struct span text)
{
    for (size_t i = 0; i < text.size; i++) {
        buf_append_text(out, strchr("\\.^$*+?()[]{}|", text.data[i]) != NULL ? "\\" : "");
        buf_append_byte(out, text.data[i]);
    }
}

static void put_alternative(struct buf *out, struct span pattern)
{
    LOCAL_BUF(name);
    buf_append_byte(out, '^');
    if (span_find(pattern, '*') == pattern.size && span_find(pattern, '#') == pattern.size) {
        amqp_name_decode(&name, pattern, span_of(""));
        put_escaped(out, buf_span(&name));
        buf_append_byte(out, '$');
        return;
    }
    for (bool is_first = true; pattern.size != 0; is_first = false) {
        bool is_rest = span_is(pattern, "*.#");
        struct span word = str_take(&pattern, '.');
        if (span_is(word, "#")) {
            buf_append_text(out, is_first ? ".*" : "(\\..*)?");
            continue;
        }
        buf_append_text(out, is_first ? "" : "\\.");
        if (is_rest || (word.size > 1 && word.data[word.size - 1] == '*')) {
            put_escaped(out, span_make(word.data, word.size - 1));
            buf_append_text(out, ".*");
            return;
        }
        if (span_is(word, "*")) {
            buf_append_text(out, "[^.]+");
        } else {
            put_escaped(out, word);
        }
    }
    buf_append_byte(out, '$');
}

void permission_add_pattern(struct buf *expression, struct span pattern)
{
    LOCAL_BUF(added);
    LOCAL_BUF(all);
    if (span_is(pattern, "#") || span_is(buf_span(expression), ".*")) {
        buf_set(expression, span_of(".*"));
        return;
    }
    buf_append_byte(&added, '|');
    put_alternative(&added, pattern);
    buf_append_byte(&added, '|');
    buf_printf(&all, "|%s|", buf_text(expression));
    if (strstr(buf_text(&all), buf_text(&added)) == NULL) {
        buf_append(expression,
                   span_after(span_make(added.data, added.size - 1), expression->size == 0));
    }
}

bool permission_allows_all(const char *expression)
{
    return text_is_among(span_of(expression), ".* ^.* .*$ ^.*$");
}
