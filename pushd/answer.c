/* answer: see the header. Its input comes from outside. */
#include "pushd/answer.h"

#include <curl/curl.h>
#include <stdio.h>

#include "common/base/json.h"
#include "common/base/json_reader.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"

enum { WAIT_MS_MIN = 100, WAIT_S_MAX = 7 * 24 * 3600, SECRET_PART = 6, PATH_PART = 8 };
enum { OUTLINE_TEXT_MAX = 64, OBJECT_BYTES_MAX = 64 << 20 };

/* --- the body --- */

static void outline_add(struct answer_body *self, uint8_t byte)
{
    struct buf *outline = &self->outline;
    bool is_outer = self->depth <= 1;
    if (self->is_in_text) {
        self->is_in_text = self->is_escaped || byte != '"';
        self->is_escaped = !self->is_escaped && byte == '\\';
        if (is_outer && outline->size > self->text_at + OUTLINE_TEXT_MAX) {
            outline->size = self->is_in_text ? outline->size : self->text_at;
            is_outer = !self->is_in_text;
        }
    } else if (byte == '"') {
        self->is_in_text = true;
        self->text_at = outline->size + 1;
    } else if (byte == '{' || byte == '[') {
        self->depth++;
    } else if ((byte == '}' || byte == ']') && self->depth != 0) {
        is_outer = --self->depth <= 1;
    } else if (byte <= ' ') {
        is_outer = false;
    }
    if (is_outer && outline->size < ANSWER_BYTES_MAX) {
        buf_append_byte(outline, byte);
    }
}

/* The brace may follow a byte order mark. */
static bool begins_object(const struct answer_body *self)
{
    struct span outline = buf_span(&self->outline);
    size_t brace = span_find(outline, '{');
    return brace < outline.size && (brace == 0 || (brace <= 3 && outline.data[0] >= 0xef));
}

bool answer_body_add(struct answer_body *self, struct span bytes)
{
    buf_append(&self->start,
               span_make(bytes.data, min_u64(bytes.size, ANSWER_BYTES_MAX - self->start.size)));
    for (size_t i = 0; i < bytes.size; i++) {
        outline_add(self, bytes.data[i]);
    }
    self->size += bytes.size;
    self->is_cut = self->size > (begins_object(self) ? OBJECT_BYTES_MAX : ANSWER_BYTES_MAX);
    return !self->is_cut;
}

void answer_body_release(struct answer_body *self)
{
    buf_release(&self->start);
    buf_release(&self->outline);
}

enum member { MEMBER_ABSENT, MEMBER_TRUE, MEMBER_OFFSET, MEMBER_UNREADABLE };

/* An offset may be in quotes: languages without 64-bit numbers write it so. */
static enum member take_member(struct parser *parser, uint64_t *ret_offset)
{
    struct span value;
    parser_space(parser);
    if (parser->at < parser->end && *parser->at == '"') {
        struct text text = parser_text(parser);
        value = span_make(text.data, text.size);
    } else {
        const uint8_t *begin = parser->at;
        parser_skip(parser);
        value = text_trim(span_make(begin, (size_t) (parser->at - begin)));
    }
    if (span_is(value, "true")) {
        return MEMBER_TRUE;
    }
    return str_to_u64(value, ret_offset) == 0 ? MEMBER_OFFSET : MEMBER_UNREADABLE;
}

/* Look for a member of the JSON object that is the body. */
static enum member find_member(const struct answer_body *body, const char *name,
                               uint64_t *ret_offset)
{
    LOCAL_BUF(json);
    struct text field;
    enum member found = MEMBER_ABSENT;
    bool is_long = body->size > body->start.size;
    struct span text = text_skip_bom(buf_span(is_long ? &body->outline : &body->start));
    buf_append(&json, text);
    buf_append_byte(&json, ' '); /* an empty buffer has no memory */
    /* An object in UTF-16, which has NULs, must not count as one without the member. */
    bool may_have_it = is_long || span_find(text, '\0') != text.size ||
                       memmem(json.data, json.size, name, strlen(name)) != NULL;
    struct parser parser = {.at = json.data, .end = json.data + json.size};
    if (!parser_take(&parser, '{')) {
        return may_have_it && begins_object(body) ? MEMBER_UNREADABLE : MEMBER_ABSENT;
    }
    for (bool first = true; parser_next_field(&parser, first, &field); first = false) {
        if (span_is(span_make(field.data, field.size), name)) {
            found = take_member(&parser, ret_offset);
        } else {
            parser_skip(&parser);
        }
    }
    return parser.problem != NULL && may_have_it ? MEMBER_UNREADABLE : found;
}

/* --- its meaning --- */

/* Retry-After has seconds or a date. Some services send a fraction, which is rounded up. */
static bool read_wait(const struct answer_source *source, uint64_t *ret_ms)
{
    uint64_t seconds = 0;
    uint64_t fraction = 0;
    if (source->retry_after == NULL) {
        return false;
    }
    struct span rest = text_trim(span_of(source->retry_after));
    if (str_to_u64(str_take(&rest, '.'), &seconds) == 0 &&
        (rest.size == 0 || str_to_u64(rest, &fraction) == 0)) {
        seconds = min_u64(seconds, WAIT_S_MAX) + (fraction != 0);
    } else {
        time_t date = curl_getdate(source->retry_after, NULL);
        if (date < 0) {
            return false;
        }
        seconds = (uint64_t) date > source->now_s ? (uint64_t) date - source->now_s : 0;
    }
    *ret_ms = max_u64(min_u64(seconds, WAIT_S_MAX) * 1000, WAIT_MS_MIN);
    return true;
}

void answer_put_text(char text[ANSWER_TEXT_SIZE], const char *from)
{
    (void) snprintf(text, ANSWER_TEXT_SIZE, "%s", from);
    for (unsigned char *at = (unsigned char *) text; *at != '\0'; at++) {
        *at = *at == '"' ? '\'' : *at < ' ' || *at > '~' || *at == '\\' ? '?' : *at;
    }
}

/* A receiver may repeat a secret, also cut or with escapes. So hide each part of one. A path has
 * longer parts, because its short words, such as "orders", are also those of the error. */
static void hide(char *quote, size_t size, struct span body, struct span word)
{
    size_t part =
        min_u64(word.size, span_begins_with(word, span_of("/")) ? PATH_PART : SECRET_PART);
    for (size_t at = 0; at < size && at + part <= body.size; at++) {
        if (part != 0 && memmem(word.data, word.size, body.data + at, part) != NULL) {
            memset(quote + at, '*', min_u64(part, size - at));
        }
    }
}

static void put_quote(char quote[ANSWER_QUOTE_SIZE], const struct answer_source *source)
{
    struct span body = text_trim(buf_span(&source->body->start));
    size_t size = min_u64(body.size, ANSWER_QUOTE_SIZE - 1);
    for (size_t i = 0; i < size; i++) {
        quote[i] = (char) (body.data[i] < ' ' ? ' ' : body.data[i]);
    }
    for (struct span rest = source->secrets; rest.size != 0;) {
        hide(quote, size, body, str_take(&rest, ' '));
    }
    for (size_t i = 0; i < size;) { /* the cut and the stars may have split a character */
        uint8_t *at = (uint8_t *) quote + i;
        size_t step = utf8_size(span_make(at, size - i));
        if (step == 0 || at[0] == 0x7f || (at[0] == 0xc2 && at[1] < 0xa0)) { /* or a control */
            at[0] = '?';
            step = 1;
        }
        i += step;
    }
}

void answer_read(const struct answer_source *source, struct answer *ret_answer)
{
    long status = source->status;
    const char *more = "";
    *ret_answer = (struct answer){.kind = ANSWER_FAILED, .status = status};
    enum member member =
        source->is_to_batch && (status / 100 == 2 || status == 409)
            ? find_member(source->body, status == 409 ? "expected" : "accepted", &ret_answer->value)
            : MEMBER_ABSENT;
    if (status / 100 == 2 && member == MEMBER_UNREADABLE) {
        ret_answer->kind = ANSWER_WAIT;
        ret_answer->value = 0;
        more =
            " with a body whose 'accepted' cannot be read: it must be an offset, in a JSON object "
            "in UTF-8";
    } else if (status / 100 == 2) {
        ret_answer->kind = member == MEMBER_OFFSET ? ANSWER_ACCEPTED : ANSWER_TAKEN;
    } else if (member == MEMBER_OFFSET) {
        ret_answer->kind = ANSWER_EXPECTS;
    } else if (status == 409 && source->is_to_batch) {
        more = " without an offset in 'expected'";
    } else if ((status == 429 || status == 503) && read_wait(source, &ret_answer->value)) {
        ret_answer->kind = ANSWER_WAIT;
        more = " with Retry-After";
    } else if (status == 429) {
        ret_answer->kind = ANSWER_WAIT;
    } else if (status >= 502 && status <= 504) { /* a proxy, while the application is away */
        ret_answer->kind = ANSWER_UNSENT;
    } else if (status == 410) {
        ret_answer->kind = ANSWER_GONE;
        more = " (Gone)";
    } else if (status == 401) {
        more = ": does it have the secret?";
    } else if (status / 100 == 3) {
        more = ", but pushd follows no redirect";
    }
    if (status / 100 != 2 || member == MEMBER_UNREADABLE) {
        put_quote(ret_answer->quote, source);
    }
    (void) snprintf(ret_answer->text, sizeof(ret_answer->text), "the receiver answered %ld%s",
                    status, more);
}
