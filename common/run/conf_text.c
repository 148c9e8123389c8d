/* conf_text: see the header. It has its own parser, because libconfig's cuts integers to 32 bits,
 * opens the files that a text includes, and calls every mistake a syntax error. The tree is
 * libconfig's. No text makes it recurse deeper than DEPTH_MAX. */
#include "common/run/conf_text.h"

#include <ctype.h>
#include <errno.h>
#include <stdlib.h>
#include <strings.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/text.h"
#include "common/base/str.h"

enum {
    DEPTH_MAX = 32,
    MEMBERS_MAX = 256, /* of one group: libconfig compares each new key with all earlier keys */
    NAME_MAX_SIZE = 255,
    LOAD_STEP = 16 << 10,
};

#define LETTERS_AND_DIGITS "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789"
#define NAME_BYTES         LETTERS_AND_DIGITS "_-.*"
#define WORD_BYTES         LETTERS_AND_DIGITS "_-.+:%" /* characters of a value without quotes */
#define BLANKS             " \t\n\f\v"

struct parser {
    const char *at; /* the text that is still to be read; ends with a NUL */
    unsigned line;
    unsigned open_line; /* line where the last value that spans several lines began; 0: none */
    struct buf value;
    struct buf *problem;
};

int conf_text_load(int fd, size_t size_max, struct buf *out)
{
    for (;;) {
        ssize_t got = read(fd, buf_reserve(out, LOAD_STEP), LOAD_STEP);
        if (got < 0 && errno != EINTR) {
            return errno;
        }
        if (got == 0) {
            return 0;
        }
        buf_advance(out, got > 0 ? (size_t) got : 0);
        if (out->size > size_max) {
            return EFBIG;
        }
    }
}

/* --- words --- */

static void move(struct parser *self, size_t size)
{
    for (; size > 0; size--) {
        self->line += *self->at++ == '\n';
    }
}

static bool begins(const struct parser *self, const char *text)
{
    return *self->at == *text && strncmp(self->at, text, strlen(text)) == 0;
}

/* Skip spaces and comments. Stop at a comment without an end, so that it is reported. */
static void skip(struct parser *self)
{
    for (;;) {
        size_t size = strspn(self->at, BLANKS);
        if (size == 0 && (*self->at == '#' || begins(self, "//"))) {
            size = strcspn(self->at, "\n");
        } else if (size == 0 && begins(self, "/*")) {
            const char *end = strstr(self->at + 2, "*/");
            size = end != NULL ? (size_t) (end + 2 - self->at) : 0;
        } else if (size == 0 && begins(self, "\u00a0")) { /* a no-break space */
            size = strlen("\u00a0");
        } else if (size == 0 && begins(self, "\ufeff")) { /* a byte order mark, from joined files */
            size = strlen("\ufeff");
        }
        if (size == 0) {
            return;
        }
        move(self, size);
    }
}

/* The next character, as shown in an error message. */
static const char *shown_next(const struct parser *self, char out[8])
{
    if (!isprint((unsigned char) *self->at)) {
        return str_escape(span_make(self->at, 1), out, 8);
    }
    (void) snprintf(out, 8, "%c", *self->at);
    return out;
}

static int refuse(struct parser *self, const char *wanted)
{
    char shown[8];
    if (*self->at == '@') {
        buf_append_text(self->problem, "@include is not supported; write the keys into this file");
    } else if (begins(self, "/*")) {
        buf_append_text(self->problem, "this comment has no end");
    } else if (*self->at == '\0') {
        buf_printf(self->problem, "the file ends where %s is expected", wanted);
    } else {
        buf_printf(self->problem, "%s is expected here, not '%s'", wanted, shown_next(self, shown));
    }
    if (self->open_line != 0) {
        buf_printf(self->problem, " (is a quote missing in line %u?)", self->open_line);
    }
    return ERR_BAD_FORMAT;
}

static bool is_at_quote(const struct parser *self)
{
    return *self->at == '"' || *self->at == '\'';
}

/* Read one character of a quoted text, or an escape sequence. */
static void character_take(struct parser *self)
{
    static const char escapes[][2] = {{'n', '\n'}, {'r', '\r'},  {'t', '\t'},
                                      {'f', '\f'}, {'a', '\a'},  {'b', '\b'},
                                      {'v', '\v'}, {'\\', '\\'}, {'"', '"'}};
    const char *at = self->at;
    if (at[0] == '\\' && at[1] == 'x' && isxdigit((unsigned char) at[2]) &&
        isxdigit((unsigned char) at[3])) {
        const char digits[] = {at[2], at[3], '\0'};
        buf_append_byte(&self->value, (uint8_t) strtoul(digits, NULL, 16));
        self->at += 4;
        return;
    }
    for (size_t i = 0; at[0] == '\\' && i < sizeof(escapes) / sizeof(escapes[0]); i++) {
        if (at[1] == escapes[i][0]) {
            buf_append_byte(&self->value, (uint8_t) escapes[i][1]);
            self->at += 2;
            return;
        }
    }
    buf_append_byte(&self->value, (uint8_t) *at);
    move(self, 1);
}

/* Read a text in single or double quotes. */
static int quoted_take(struct parser *self)
{
    unsigned line = self->line;
    char quote = *self->at++;
    while (*self->at != quote) {
        if (*self->at == '\0') {
            self->line = line;
            buf_append_text(self->problem, "this text has no closing quote");
            return ERR_BAD_FORMAT;
        }
        character_take(self);
    }
    if (self->value.size != 0 && memchr(self->value.data, '\0', self->value.size) != NULL) {
        buf_append_text(self->problem, "a text cannot hold a NUL");
        return ERR_BAD_FORMAT;
    }
    self->at++;
    self->open_line = self->line != line ? line : self->open_line;
    return 0;
}

/* Normalise numbers as libconfig does: 0x1F is 31, 5L is 5, +5 is 5. */
static void number_tidy(struct buf *value)
{
    char *end = NULL;
    const char *text = buf_text(value);
    bool is_hex = strncasecmp(text, "0x", 2) == 0;
    if (text[0] == '+') {
        buf_consume(value, 1);
        text = buf_text(value);
    }
    errno = 0;
    unsigned long long number = strtoull(text, &end, is_hex ? 16 : 10);
    size_t digits = (size_t) (end - text);
    if (digits == 0 || errno != 0 || strspn(end, "L") != strlen(end) || strlen(end) > 2) {
        return;
    }
    value->size = digits;
    if (is_hex) {
        buf_reset(value);
        buf_printf(value, "%llu", number);
    }
}

/* Does the next word of this line belong to the value ("10 MiB", "1 h 30 m")? Returns its size, or
 * 0 if it is the next key. */
static size_t unit_next(const struct parser *self)
{
    size_t blanks = strspn(self->at, " ");
    size_t size = strspn(self->at + blanks, NAME_BYTES);
    const char *behind = self->at + blanks + size;
    behind += strspn(behind, BLANKS);
    return blanks == 0 || size == 0 || *behind == '=' || *behind == ':' ? 0 : blanks + size;
}

/* Read a word, or a number with its unit. */
static int word_take(struct parser *self)
{
    size_t size = strspn(self->at, WORD_BYTES);
    bool is_number = isdigit((unsigned char) *self->at) != 0;
    if (size == 0 && (*self->at == '\0' || strchr(BLANKS ";,{}()[]@", *self->at) != NULL ||
                      begins(self, "/*"))) {
        return refuse(self, "a value");
    }
    for (; size != 0; size = is_number ? unit_next(self) : 0) {
        buf_append(&self->value, span_make(self->at, size));
        self->at += size;
    }
    if (*self->at != '\0' && strchr(BLANKS ";,})]#@", *self->at) == NULL && !begins(self, "//") &&
        !begins(self, "/*") && !begins(self, "\u00a0")) {
        char shown[8];
        buf_printf(self->problem, "a text with '%s' in it must be in %squotes",
                   shown_next(self, shown), isascii(*self->at) ? "" : "straight (\") ");
        return ERR_BAD_FORMAT;
    }
    number_tidy(&self->value);
    return 0;
}

/* --- the tree --- */

/* Add a setting to a group or list. A group may be given in several parts: listen.port and
 * listen.address make one. Returns NULL if the setting is refused. */
static config_setting_t *setting_add(struct parser *self, config_setting_t *parent,
                                     const char *name, int type, unsigned line)
{
    config_setting_t *setting = name != NULL ? config_setting_get_member(parent, name) : NULL;
    if (setting != NULL && type == CONFIG_TYPE_GROUP && config_setting_is_group(setting)) {
        return setting;
    }
    if (name != NULL && config_setting_length(parent) == MEMBERS_MAX) {
        self->line = line;
        buf_printf(self->problem, "more than %d keys in one group", MEMBERS_MAX);
        return NULL;
    }
    const char *reason = setting != NULL ? "is given twice" : "is not a key";
    setting = setting == NULL ? config_setting_add(parent, name, type) : NULL;
    if (setting == NULL) {
        self->line = line;
        buf_printf(self->problem, "%s: %s", name, reason);
        return NULL;
    }
    setting->line = line;
    return setting;
}

static int value_take(struct parser *self, config_setting_t *parent, const char *name,
                      unsigned line, unsigned depth);

/* Read "key = value;" in a group. */
static int member_take(struct parser *self, config_setting_t *group, unsigned depth)
{
    char name[NAME_MAX_SIZE + 1];
    char *last = name;
    unsigned line = self->line;
    size_t size = strspn(self->at, NAME_BYTES);
    if (size == 0) {
        return refuse(self, "a key");
    }
    if (str_copy(name, sizeof(name), span_make(self->at, size)) < 0) {
        buf_append_text(self->problem, "a key of more than 255 characters");
        return ERR_BAD_FORMAT;
    }
    self->at += size;
    skip(self);
    if (*self->at != '=' && *self->at != ':') {
        return refuse(self, "'='");
    }
    self->at++;
    for (char *dot = strchr(last, '.'); dot != NULL; dot = strchr(last, '.')) {
        *dot = '\0';
        group = setting_add(self, group, last, CONFIG_TYPE_GROUP, line);
        last = dot + 1;
        if (group == NULL || ++depth > DEPTH_MAX) {
            return ERR_BAD_FORMAT;
        }
    }
    int error = value_take(self, group, last, line, depth);
    skip(self);
    while (error == 0 && (*self->at == ';' || *self->at == ',')) {
        self->at++;
        skip(self);
    }
    return error;
}

/* Read members until the character `end`, which is not read. */
static int members_take(struct parser *self, config_setting_t *group, char end, unsigned depth)
{
    int error = 0;
    skip(self);
    while (error == 0 && *self->at != end) {
        error = *self->at == '\0' ? refuse(self, "'}'") : member_take(self, group, depth);
    }
    return error;
}

static int elements_take(struct parser *self, config_setting_t *list, char end, unsigned depth)
{
    int error = 0;
    skip(self);
    while (error == 0 && *self->at != end) {
        error = value_take(self, list, NULL, self->line, depth);
        skip(self);
        if (error == 0 && *self->at != end && *self->at != ',') {
            error = refuse(self, end == ')' ? "',' or ')'" : "',' or ']'");
        }
        if (error == 0 && *self->at == ',') {
            self->at++;
            skip(self);
        }
    }
    return error;
}

/* Read a value. `name` is NULL in a list. */
static int value_take(struct parser *self, config_setting_t *parent, const char *name,
                      unsigned line, unsigned depth)
{
    int error = 0;
    skip(self);
    bool is_group = *self->at == '{';
    if (is_group || *self->at == '(' || *self->at == '[') {
        char end = *self->at == '(' ? ')' : (char) (*self->at + 2); /* ']' or '}' */
        config_setting_t *setting =
            setting_add(self, parent, name, is_group ? CONFIG_TYPE_GROUP : CONFIG_TYPE_LIST, line);
        if (setting == NULL) {
            return ERR_BAD_FORMAT;
        }
        if (depth == DEPTH_MAX) {
            buf_printf(self->problem, "more than %d groups within one another", DEPTH_MAX);
            return ERR_BAD_FORMAT;
        }
        self->at++;
        error = is_group ? members_take(self, setting, end, depth + 1)
                         : elements_take(self, setting, end, depth + 1);
        self->at += error == 0;
        return error;
    }
    buf_reset(&self->value);
    if (!is_at_quote(self)) {
        error = word_take(self);
    }
    while (error == 0 && is_at_quote(self)) { /* join consecutive texts */
        error = quoted_take(self);
        skip(self);
    }
    if (error != 0) {
        return error;
    }
    config_setting_t *setting = setting_add(self, parent, name, CONFIG_TYPE_STRING, line);
    if (setting == NULL) {
        return ERR_BAD_FORMAT;
    }
    /* cannot fail: the setting has this type */
    (void) config_setting_set_string(setting, buf_text(&self->value));
    return 0;
}

int conf_text_parse(struct span text, config_t *ret_config, unsigned *ret_line, struct buf *problem)
{
    LOCAL_BUF(decoded);
    struct parser parser = {.line = 1, .problem = problem};
    *ret_line = text_decode(text, &decoded);
    if (*ret_line != 0) {
        buf_append_text(problem, TEXT_NOT_UTF8);
        return ERR_BAD_FORMAT;
    }
    parser.at = buf_text(&decoded);
    config_init(ret_config);
    int error = members_take(&parser, config_root_setting(ret_config), '\0', 0);
    if (error != 0) {
        *ret_line = parser.line;
        config_destroy(ret_config);
    }
    buf_release(&parser.value);
    return error;
}
