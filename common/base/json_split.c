/* json_split: see the header. Must never pass over anything but blanks and a list's punctuation. */
#include "common/base/json_split.h"

#include "common/base/text.h"

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r' || byte == '\n';
}

/* Returns JSON_SPLIT_VALUE if the text begins with "[", or with "{" alone in its line. */
static enum json_split_result judge_beginning(struct span text, bool is_last)
{
    bool has_brace = false;
    if (!is_last && span_begins_with(span_of("\ufeff"), text)) {
        return JSON_SPLIT_MORE;
    }
    text = text_skip_bom(text);
    for (size_t i = 0; i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte == (has_brace ? '\n' : '[')) {
            return JSON_SPLIT_VALUE;
        }
        if (!is_blank(byte) && (has_brace || byte != '{')) {
            return JSON_SPLIT_LINES;
        }
        has_brace |= byte == '{';
    }
    return is_last ? JSON_SPLIT_LINES : JSON_SPLIT_MORE;
}

/* Count the bytes before the next value. */
static size_t skip_punctuation(struct json_split *self, struct span rest)
{
    size_t at = 0;
    for (; at < rest.size; at++) {
        uint8_t byte = rest.data[at];
        if (byte == (self->is_in_list ? ']' : '[')) {
            self->is_in_list = !self->is_in_list;
        } else if (!is_blank(byte) && !(self->is_in_list && byte == ',')) {
            break;
        }
    }
    return at;
}

/* Go on through a value. Returns true at its end. What is no object ends with its line. */
static bool scan(struct json_split *self, struct span value)
{
    while (self->scanned < value.size) {
        uint8_t byte = value.data[self->scanned++];
        if (self->is_in_string) {
            self->is_in_string = self->is_escaped || byte != '"';
            self->is_escaped = !self->is_escaped && byte == '\\';
        } else if (self->depth == 0 && self->scanned > 1) {
            if (byte == '\n') {
                return true;
            }
        } else if (byte == '}' && self->depth != 0 && --self->depth == 0) {
            return true;
        } else {
            self->depth += byte == '{';
            self->is_in_string = byte == '"';
        }
    }
    return false;
}

enum json_split_result json_split_next(struct json_split *self, struct span rest, bool is_last,
                                       struct span *ret_value, size_t *ret_used)
{
    *ret_used = 0;
    if (!self->has_begun) {
        enum json_split_result beginning = judge_beginning(rest, is_last);
        if (beginning != JSON_SPLIT_VALUE) {
            return beginning;
        }
        self->has_begun = true;
        *ret_used = rest.size - text_skip_bom(rest).size;
    }
    if (self->scanned == 0) {
        *ret_used += skip_punctuation(self, span_after(rest, *ret_used));
    }
    rest = span_after(rest, *ret_used);
    if (!scan(self, rest) && !is_last) {
        return JSON_SPLIT_MORE;
    }
    bool lacks_end = rest.size == 0 && self->is_in_list;
    *ret_value = lacks_end ? span_of("[") : span_make(rest.data, self->scanned);
    *ret_used += self->scanned;
    *self = (struct json_split){.has_begun = true, .is_in_list = self->is_in_list && !lacks_end};
    return ret_value->size != 0 ? JSON_SPLIT_VALUE : JSON_SPLIT_END;
}
