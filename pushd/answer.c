/* answer: see the header. Its input comes from outside. */
#include "pushd/answer.h"

#include <curl/curl.h>
#include <stdio.h>

#include "common/base/json.h"
#include "common/base/json_reader.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"

enum { WAIT_MS_MIN = 100, WAIT_S_MAX = 7 * 24 * 3600, SECRET_PART = 6 };

/* Take a whole number, also in quotes: languages without 64-bit numbers write it so. */
static bool take_offset(struct parser *parser, uint64_t *ret_offset)
{
    parser_space(parser);
    if (parser->at < parser->end && *parser->at == '"') {
        struct text text = parser_text(parser);
        return str_to_u64(span_make(text.data, text.size), ret_offset) == 0;
    }
    const uint8_t *begin = parser->at;
    parser_skip(parser);
    return str_to_u64(text_trim(span_make(begin, (size_t) (parser->at - begin))), ret_offset) == 0;
}

/* Is the body a JSON object whose field of this name is an offset? */
static bool find_offset(struct span body, const char *name, uint64_t *ret_offset)
{
    LOCAL_BUF(json);
    struct text field;
    bool is_found = false;
    text_decode(body, &json);
    buf_append_byte(&json, ' '); /* an empty buffer has no memory */
    struct parser parser = {.at = json.data, .end = json.data + json.size};
    bool is_object = parser_take(&parser, '{');
    for (bool first = true; is_object && parser_next_field(&parser, first, &field); first = false) {
        if (span_is(span_make(field.data, field.size), name)) {
            is_found = take_offset(&parser, ret_offset);
        } else {
            parser_skip(&parser);
        }
    }
    return is_found && parser.problem == NULL;
}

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

/* A receiver may repeat a secret, also cut or with escapes. So hide each part of one. */
static void hide(char *quote, size_t size, struct span body, struct span word)
{
    size_t part = min_u64(word.size, SECRET_PART);
    for (size_t at = 0; at < size && at + part <= body.size; at++) {
        if (part != 0 && memmem(word.data, word.size, body.data + at, part) != NULL) {
            memset(quote + at, '*', min_u64(part, size - at));
        }
    }
}

static void put_quote(char quote[ANSWER_QUOTE_SIZE], const struct answer_source *source)
{
    struct span body = text_trim(source->body);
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
    struct span body = source->is_to_batch ? source->body : (struct span){0};
    const char *more = "";
    *ret_answer = (struct answer){.kind = ANSWER_FAILED, .status = status};
    if (status / 100 == 2) {
        bool has_offset = find_offset(body, "accepted", &ret_answer->value);
        ret_answer->kind = has_offset ? ANSWER_ACCEPTED : ANSWER_TAKEN;
    } else if (status == 409 && find_offset(body, "expected", &ret_answer->value)) {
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
    if (status / 100 != 2) {
        put_quote(ret_answer->quote, source);
    }
    (void) snprintf(ret_answer->text, sizeof(ret_answer->text), "the receiver answered %ld%s",
                    status, more);
}
