/* hint: see the header. Owns nothing. Must never let a shell expand a part of a name. */
#include "common/base/hint.h"

#include <inttypes.h>
#include <stdarg.h>

#include "common/base/buf.h"
#include "common/base/invariant.h"
#include "common/base/name.h"
#include "common/base/str.h"

static bool needs_quotes(struct span word)
{
    for (size_t i = 0; i < word.size; i++) {
        uint8_t byte = word.data[i];
        if (!name_byte_is_allowed(byte) && (byte == 0 || strchr("./:=@%+,", byte) == NULL)) {
            return true;
        }
    }
    return word.size == 0 || word.data[0] == '='; /* zsh expands that */
}

static void put_quoted(struct buf *out, struct span word)
{
    buf_append_byte(out, '\'');
    for (size_t i = 0; i < word.size; i++) {
        if (word.data[i] == '\'') {
            buf_append_text(out, "'\\''");
        } else {
            buf_append_byte(out, word.data[i]);
        }
    }
    buf_append_byte(out, '\'');
}

static bool skip(struct span *rest, const char *start)
{
    bool begins = span_begins_with(*rest, span_of(start));
    if (begins) {
        *rest = span_make(rest->data + strlen(start), rest->size - strlen(start));
    }
    return begins;
}

/* Append a word of the format with its arguments. Returns whether one of them is a text. */
static bool fill_in(struct buf *out, struct span rest, va_list *arguments)
{
    bool has_text = false;
    while (rest.size != 0) {
        if (skip(&rest, "%s")) {
            buf_append_text(out, va_arg(*arguments, const char *));
            has_text = true;
        } else if (skip(&rest, "%.*s")) {
            size_t size = (size_t) va_arg(*arguments, int);
            buf_append(out, span_make(va_arg(*arguments, const char *), size));
            has_text = true;
        } else if (skip(&rest, "%u")) {
            buf_printf(out, "%u", va_arg(*arguments, unsigned));
        } else if (skip(&rest, "%" PRIu64)) {
            buf_printf(out, "%" PRIu64, va_arg(*arguments, uint64_t));
        } else {
            INVARIANT(rest.data[0] != '%');
            buf_append_byte(out, rest.data[0]);
            rest = span_make(rest.data + 1, rest.size - 1);
        }
    }
    return has_text;
}

enum word_kind { WORD_PLAIN, WORD_OPTION, WORD_LIKE_OPTION };

/* Append a word as the shell needs it. */
static enum word_kind put_word(struct buf *out, struct span format, va_list *arguments)
{
    LOCAL_BUF(text);
    bool has_quotes = span_is(format, "'%s'");
    bool is_name = false;
    if (span_is(format, "%-s")) {
        buf_append_text(&text, va_arg(*arguments, const char *));
    } else {
        is_name = fill_in(&text, has_quotes ? span_of("%s") : format, arguments);
    }
    if (has_quotes || (is_name && needs_quotes(buf_span(&text)))) {
        put_quoted(out, buf_span(&text));
    } else {
        buf_append(out, buf_span(&text));
    }
    bool has_dash = text.size > 1 && text.data[0] == '-';
    return !has_dash ? WORD_PLAIN : is_name ? WORD_LIKE_OPTION : WORD_OPTION;
}

const char *hint_format(char out[HINT_SIZE], const char *format, ...)
{
    LOCAL_BUF(command);
    LOCAL_BUF(behind); /* the arguments that follow "--" */
    struct buf *to = &command;
    bool follows_option = false;
    va_list arguments;
    va_start(arguments, format);
    for (struct span rest = span_of(format); rest.size != 0;) {
        LOCAL_BUF(word);
        enum word_kind kind = put_word(&word, str_take(&rest, ' '), &arguments);
        if (word.size == 0) {
            continue;
        }
        if (kind == WORD_OPTION) {
            to = &command;
        } else if (kind == WORD_LIKE_OPTION && !follows_option) {
            to = &behind;
        }
        follows_option = kind == WORD_OPTION;
        buf_printf(to, "%s%s", to->size != 0 ? " " : "", buf_text(&word));
    }
    va_end(arguments);
    if (behind.size != 0) {
        buf_printf(&command, " -- %s", buf_text(&behind));
    }
    (void) str_copy(out, HINT_SIZE, buf_span(&command)); /* or it stays empty */
    return out;
}
