/* nats_wire: see the header. Must never trust a length in the input. */
#include "frontd/nats/wire/nats_wire.h"

#include "common/base/err.h"
#include "common/base/json_reader.h"
#include "common/base/minmax.h"
#include "common/base/str.h"
#include "common/base/text.h"
#include "common/base/topic.h"
#include "common/gateways/folded.h"
#include "common/gateways/jet_config.h"
#include "common/gateways/nats_header.h"
#include "common/wire/batch.h"
#include "common/wire/es.h"

enum { WORDS_MAX = 5, LOWER_CASE_BIT = 0x20 };
enum { HEADERS_MAX = 200000 }; /* more than clients fit into 1 MiB; each grows by its encoding */

enum { CONNECT_SIZE_MAX = 64 << 10 }; /* a credentials file lists its subjects */

static const char VERSION[] = "NATS/1.0";

/* --- commands --- */

static bool is_blank(uint8_t byte)
{
    return byte == ' ' || byte == '\t' || byte == '\r';
}

/* Returns the number of words, or WORDS_MAX + 1. */
static size_t split(struct span line, struct span words[WORDS_MAX + 1])
{
    size_t count = 0;
    for (size_t at = 0; at < line.size && count <= WORDS_MAX; at++) {
        size_t begin = at;
        while (at < line.size && (line.data[at] > ' ' || !is_blank(line.data[at]))) {
            at++;
        }
        if (at != begin) {
            words[count++] = span_make(line.data + begin, at - begin);
        }
    }
    return count;
}

static bool begins(struct span word, const char *op)
{
    size_t at = 0;
    while (at < word.size && op[at] != '\0' && (word.data[at] & ~LOWER_CASE_BIT) == op[at]) {
        at++;
    }
    return op[at] == '\0';
}

static inline bool is_op(struct span word, const char *op)
{
    return word.size == strlen(op) && begins(word, op);
}

static int malformed(struct nats_command *self, const char *problem)
{
    self->problem = problem;
    return ERR_PROTOCOL;
}

/* PUB has one size at the end of its line, HPUB two. */
static int parse_pub(struct nats_command *self, struct span input, const struct span *words,
                     size_t count, uint64_t payload_max)
{
    bool has_headers = words[0].size == strlen("HPUB");
    size_t least = has_headers ? 4 : 3;
    uint64_t total = 0;
    uint64_t headers = 0;
    if (count < least || count > least + 1 || str_to_u64(words[count - 1], &total) != 0 ||
        (has_headers && str_to_u64(words[count - 2], &headers) != 0) || headers > total) {
        return malformed(self, "Parser Error");
    }
    if (total > payload_max) {
        return malformed(self, "Maximum Payload Violation");
    }
    const uint8_t *body = input.data + self->size;
    self->size += total + 2;
    if (input.size < self->size) {
        return ERR_INCOMPLETE;
    }
    self->op = NATS_PUB;
    self->message.subject = words[1];
    self->message.reply = count > least ? words[2] : span_make(body, 0);
    self->message.headers = span_make(body, headers);
    self->message.payload = span_make(body + headers, total - headers);
    return body[total] == '\r' && body[total + 1] == '\n' ? 0 : malformed(self, "Parser Error");
}

int nats_parse(struct span input, uint64_t payload_max, struct nats_command *ret_command)
{
    struct nats_command *self = ret_command;
    struct span words[WORDS_MAX + 1];
    bool is_long = input.size >= NATS_LINE_SIZE_MAX && begins(input, "CONNECT");
    size_t size_max = is_long ? (size_t) CONNECT_SIZE_MAX : (size_t) NATS_LINE_SIZE_MAX;
    const uint8_t *end = memchr(input.data, '\n', min_u64(input.size, size_max));
    *self =
        (struct nats_command){.op = is_long ? NATS_CONNECT : NATS_EMPTY, .size = input.size + 1};
    if (end == NULL) {
        return input.size < size_max ? ERR_INCOMPLETE
                                     : malformed(self, "Maximum Control Line Exceeded");
    }
    self->size = (size_t) (end - input.data) + 1;
    size_t count = split(span_make(input.data, self->size - 1), words);
    if (count == 0) {
        return 0;
    }
    if (is_op(words[0], "PUB") || is_op(words[0], "HPUB")) {
        return parse_pub(self, input, words, count, payload_max);
    }
    if (is_op(words[0], "PING") || is_op(words[0], "PONG")) {
        self->op = is_op(words[0], "PING") ? NATS_PING : NATS_PONG;
    } else if (is_op(words[0], "SUB")) {
        if (count != 3 && count != 4) {
            return malformed(self, "Parser Error");
        }
        self->op = NATS_SUB;
        self->message.subject = words[1];
        self->queue = span_make(words[2].data, count == 4 ? words[2].size : 0);
        self->sid = words[count - 1];
    } else if (is_op(words[0], "UNSUB")) {
        if (count != 2 && count != 3) {
            return malformed(self, "Parser Error");
        }
        if (count == 3 && str_to_u64(words[2], &self->max) != 0) {
            self->max = 0; /* such as -1: NATS ends the subscription at once, too */
        }
        self->op = NATS_UNSUB;
        self->sid = words[1];
    } else if (begins(words[0], "CONNECT")) {
        const uint8_t *json = words[0].data + strlen("CONNECT");
        self->op = NATS_CONNECT;
        self->message.payload = span_make(json, (size_t) (end - json));
    } else {
        return malformed(self, "Unknown Protocol Operation");
    }
    return 0;
}

/* --- CONNECT --- */

/* NATS's Java client silently stops at a byte beyond ASCII, and nats-py before 2.15 then drops all
 * headers of the message. The Rust client closes its connection at headers that are not UTF-8. */
static enum nats_charset charset_of(const struct nats_options *options)
{
    struct span version = options->version;
    uint64_t major = 0;
    uint64_t minor = 0;
    bool is_before_2_15 = str_to_u64(str_take(&version, '.'), &major) == 0 &&
                          str_to_u64(str_take(&version, '.'), &minor) == 0 &&
                          (major < 2 || (major == 2 && minor < 15));
    if (span_is(options->language, "java") ||
        (span_is(options->language, "python3") && is_before_2_15)) {
        return NATS_ONLY_ASCII;
    }
    return span_is(options->language, "rust") ? NATS_ONLY_UTF8 : NATS_ANY_BYTES;
}

bool nats_options_read(struct buf *json, struct nats_options *self)
{
    const struct {
        const char *name;
        bool *flag;
        struct span *text;
    } fields[] = {
        {"verbose", &self->is_verbose, NULL},
        {"echo", &self->has_echo, NULL},
        {"headers", &self->takes_headers, NULL},
        {"no_responders", &self->takes_no_responders, NULL},
        {"protocol", &self->takes_info, NULL},
        {"nkey", NULL, &self->nkey},
        {"jwt", NULL, &self->jwt},
        {"sig", NULL, &self->signature},
        {"auth_token", NULL, &self->token},
        {"user", NULL, &self->user},
        {"pass", NULL, &self->token},
        {"name", NULL, &self->name},
        {"lang", NULL, &self->language},
        {"version", NULL, &self->version},
    };
    (void) buf_text(json); /* so that it has memory */
    struct parser parser = {json->data, json->data + json->size, NULL};
    struct text name;
    (void) parser_expect(&parser, '{');
    for (bool is_first = true; parser_next_field(&parser, is_first, &name); is_first = false) {
        parser_space(&parser);
        uint8_t first = parser.at < parser.end ? *parser.at : 0;
        struct text text = {0};
        if (first == '"') {
            text = parser_text(&parser);
        } else {
            parser_skip(&parser);
        }
        for (size_t i = 0; i < sizeof(fields) / sizeof(fields[0]) && first != 'n'; i++) {
            if (!span_is(span_make(name.data, name.size), fields[i].name)) {
                continue;
            }
            if (fields[i].flag != NULL) {
                *fields[i].flag = first == 't' || first == '1' || text.size != 0;
            } else if (text.size != 0) {
                *fields[i].text = span_make(text.data, text.size);
            }
        }
    }
    if (self->language.size != 0) { /* a second CONNECT may leave it out */
        self->charset = charset_of(self);
    }
    return parser.problem == NULL;
}

/* --- headers --- */

const char *nats_headers_read(struct span block, struct buf *fields)
{
    uint32_t count = 0;
    if (!span_begins_with(block, span_of(VERSION))) {
        return "the headers do not begin with NATS/1.0";
    }
    for (bool is_first = true; block.size != 0; is_first = false) {
        struct span value = text_trim(str_take(&block, '\n'));
        size_t size = value.size;
        if (size == (is_first ? strlen(VERSION) : 0)) {
            continue;
        }
        struct span name = span_of(VERSION);
        if (is_first) {
            value = span_make(value.data + name.size, size - name.size);
        } else {
            name = str_take(&value, ':');
        }
        if (name.size == 0 || name.size == size || !pb_is_text(name)) {
            return "a header has no valid name";
        }
        nats_header_append(fields, (struct nats_header){name, text_trim(value), true});
        if (++count > HEADERS_MAX) {
            return "more than 200,000 headers";
        }
    }
    return NULL;
}

/* Clients fail on a status whose first word is not three digits, or that is no text. */
static bool is_status(struct nats_header header)
{
    uint64_t code = 0;
    return span_is(header.name, VERSION) && header.value.size >= 3 &&
           str_to_u64(span_make(header.value.data, 3), &code) == 0 &&
           (header.value.size == 3 || header.value.data[3] == ' ') &&
           (header.is_from_nats || pb_is_text(header.value));
}

void nats_headers_write(struct span message, struct buf *block)
{
    struct nats_header header;
    bool has_header = nats_header_next(&message, &header);
    buf_append_text(block, VERSION);
    if (has_header && is_status(header)) {
        buf_append_byte(block, ' ');
        nats_header_write_text(block, header.value);
        has_header = nats_header_next(&message, &header);
    }
    buf_append_text(block, "\r\n");
    for (; has_header; has_header = nats_header_next(&message, &header)) {
        nats_header_write(block, header);
    }
    buf_append_text(block, "\r\n");
}

/* --- subjects --- */

const char *nats_matcher(struct span subject, struct buf *matcher)
{
    struct span rest = subject;
    bool is_inbox = span_begins_with(subject, span_of(TOPIC_INBOX));
    size_t inbox_size = 0;
    if (subject.size == 0 || subject.data[subject.size - 1] == '.') {
        return "empty word";
    }
    for (size_t count = 1; rest.size != 0; count++) {
        struct span word = str_take(&rest, '.');
        if (span_is(word, "#") || (span_is(word, ">") && rest.size != 0)) {
            return "'#' alone is no word, and '>' must be the last one";
        }
        buf_append_text(matcher, count > 1 ? "." : "");
        buf_append(matcher, span_is(word, ">") ? span_of("*") : word);
        inbox_size = count == 2 ? matcher->size : inbox_size;
        if (span_is(word, ">") && nats_has_room_for_word(count, subject.size)) {
            buf_append_text(matcher, ".#");
        }
    }
    const char *problem = topic_check_matcher(buf_span(matcher));
    matcher->size = is_inbox ? inbox_size : matcher->size;
    return problem;
}

bool nats_matches(struct span pattern, struct span subject)
{
    while (pattern.size != 0 && subject.size != 0) {
        struct span step = str_take(&pattern, '.');
        struct span word = str_take(&subject, '.');
        if (span_is(step, ">")) {
            return true;
        }
        if (!span_is(step, "*") && !span_equal(step, word)) {
            return false;
        }
    }
    return pattern.size == 0 && subject.size == 0;
}

void nats_fold(struct span subject, struct buf *topic, struct buf *fields)
{
    folded_topic_append(topic, subject);
    es_header_append(fields, span_of(FOLDED_HEADER), subject);
}
