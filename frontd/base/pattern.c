/* pattern: see the header. Uses PCRE2's matcher that does not backtrack, and counts its steps. */
#include "frontd/base/pattern.h"

#define PCRE2_CODE_UNIT_WIDTH 8
#include <pcre2.h>

#include "common/base/buf.h"
#include "common/base/mem.h"

enum { WORKSPACE_SIZE = 6000, DEPTH_MAX = 20 };

struct pattern {
    pcre2_code *code;
    pcre2_match_context *context;
    pcre2_match_data *match;
    int workspace[WORKSPACE_SIZE]; /* for 1,000 states at a time */
};

/* Since 10.43, PCRE2 takes {,2} and { 1 } for repeats. In RE2 they are text. */
static bool is_loose_repeat(struct span text)
{
    bool is_loose = false;
    for (size_t i = 1; text.data[0] == '{' && i < text.size; i++) {
        uint8_t byte = text.data[i];
        if (byte == 0 || strchr("0123456789, \t", byte) == NULL) {
            return is_loose && byte == '}';
        }
        is_loose = is_loose || byte == ' ' || byte == '\t' || (byte == ',' && i == 1);
    }
    return false;
}

/* Escape what only RE2 takes as it is: those braces, and the hyphen in [\w-.]. */
static void escape(struct span text, struct buf *out)
{
    bool is_quoted = false; /* between \Q and \E */
    for (size_t i = 0; i < text.size;) {
        if (!is_quoted && is_loose_repeat(span_make(text.data + i, text.size - i))) {
            buf_append_text(out, "\\");
        }
        size_t size = text.data[i] == '\\' && i + 1 < text.size ? 2 : 1;
        if (size == 2) {
            is_quoted = is_quoted ? text.data[i + 1] != 'E' : text.data[i + 1] == 'Q';
        }
        bool is_class =
            size == 2 && text.data[i + 1] != 0 && strchr("dDsSwW", text.data[i + 1]) != NULL;
        buf_append(out, span_make(text.data + i, size));
        i += size;
        if (is_class && !is_quoted && i < text.size && text.data[i] == '-') {
            buf_append_text(out, "\\");
        }
    }
}

struct pattern *pattern_new(struct span text)
{
    /* Not PCRE2_ENDANCHORED: this matcher would also apply it to each lookahead and lookbehind. */
    const uint32_t options = PCRE2_ANCHORED | PCRE2_AUTO_CALLOUT | PCRE2_NO_AUTO_POSSESS |
                             PCRE2_NEVER_UTF | PCRE2_DUPNAMES;
    struct pattern *self = MEM_NEW(struct pattern);
    int error = 0;
    PCRE2_SIZE error_at = 0;
    uint32_t back_references = 0;
    LOCAL_BUF(escaped);
    escape(text, &escaped);
    self->code = pcre2_compile(escaped.data, escaped.size, options, &error, &error_at, NULL);
    self->context = pcre2_match_context_create(NULL);
    self->match = pcre2_match_data_create(1, NULL);
    if (self->code == NULL || self->context == NULL || self->match == NULL ||
        pcre2_pattern_info(self->code, PCRE2_INFO_BACKREFMAX, &back_references) != 0 ||
        back_references != 0 || pcre2_set_depth_limit(self->context, DEPTH_MAX) != 0) {
        pattern_destroy(&self);
    }
    return self;
}

void pattern_destroy(struct pattern **self)
{
    if (*self != NULL) {
        pcre2_code_free((*self)->code);
        pcre2_match_context_free((*self)->context);
        pcre2_match_data_free((*self)->match);
        MEM_FREE(*self);
    }
}

static int count_step(pcre2_callout_block *block, void *ud)
{
    uint64_t *work = ud;
    (void) block;
    return ++*work > PATTERN_WORK_MAX ? PCRE2_ERROR_CALLOUT : 0;
}

bool pattern_accepts(struct pattern *self, struct span name, uint64_t *work)
{
    (void) pcre2_set_callout(self->context, count_step, work); /* always returns 0 */
    /* 0 is a match, too: shorter ones have found no room */
    int result = pcre2_dfa_match(self->code, name.data, name.size, 0, 0, self->match, self->context,
                                 self->workspace, WORKSPACE_SIZE);
    if (result < 0 && result != PCRE2_ERROR_NOMATCH) {
        *work = PATTERN_WORK_MAX + 1;
    }
    return result >= 0 && pcre2_get_ovector_pointer(self->match)[1] == name.size; /* the longest */
}
