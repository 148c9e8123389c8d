/* pattern: see the header. Compiles a text into steps, and follows all paths through them at once
 * (Thompson's construction). Must never backtrack. */
#include "frontd/kafka_admin/pattern.h"

#include <ctype.h>
#include <wctype.h>

#include "common/base/mem.h"
#include "common/base/str.h"

enum { STEPS_MAX = 10000, DEPTH_MAX = 100, REPEAT_MAX = 1000, ASCII = 128, NO_END = -1 };

__extension__ typedef unsigned __int128 char_set;
#define CHAR(c) ((c) < ASCII ? (char_set) 1 << (c) : 0)

struct step {
    char_set chars; /* of a TAKE */
    enum { TAKE, FORK, AT_BEGIN, AT_END } kind;
    int one, other;   /* where a FORK leads; relative, so that steps can be moved and copied */
    uint64_t reached; /* the last round in which a path has come here */
};

struct pattern {
    struct step steps[STEPS_MAX];
    int count;
    int paths[STEPS_MAX];
    uint64_t round;
    struct span rest; /* of the text */
    bool is_bad;
};

/* --- compiling --- */

static bool skip(struct pattern *self, const char *text)
{
    bool is_next = span_begins_with(self->rest, span_of(text));
    if (is_next) {
        self->rest = span_make(self->rest.data + strlen(text), self->rest.size - strlen(text));
    }
    return is_next;
}

static int take(struct pattern *self)
{
    self->is_bad |= self->rest.size == 0;
    self->rest.size -= !self->is_bad;
    return self->is_bad ? 0 : *self->rest.data++;
}

static void insert(struct pattern *self, int at, struct step step)
{
    self->is_bad |= self->count == STEPS_MAX;
    if (!self->is_bad) {
        memmove(&self->steps[at + 1], &self->steps[at],
                (size_t) (self->count++ - at) * sizeof(step));
        self->steps[at] = step;
    }
}

static struct step fork_to(int one, int other)
{
    return (struct step){.kind = FORK, .one = one, .other = other};
}

static char_set class_named(struct pattern *self, const char *name)
{
    bool is_word = strcmp(name, "word") == 0;
    wctype_t type = wctype(is_word ? "alnum" : name);
    char_set chars = is_word ? CHAR('_') : 0;
    self->is_bad |= type == 0;
    for (wint_t c = 0; c < ASCII && type != 0; c++) {
        chars |= iswctype(c, type) ? CHAR(c) : 0;
    }
    return chars;
}

/* A character, or an escape such as \. or \d. */
static char_set take_chars(struct pattern *self)
{
    bool is_escape = skip(self, "\\");
    int c = take(self);
    if (!is_escape || !isalnum(c)) {
        return CHAR(c);
    }
    int kind = tolower(c);
    char_set chars = class_named(self, kind == 'd'   ? "digit"
                                       : kind == 'w' ? "word"
                                       : kind == 's' ? "space"
                                                     : "");
    return kind == c ? chars : ~chars;
}

static char_set in_both_cases(char_set chars)
{
    char_set letters = (chars >> 'A' | chars >> 'a') & (CHAR(26) - 1);
    return chars | letters << 'A' | letters << 'a';
}

/* What follows a '['. */
static char_set take_class(struct pattern *self, bool ignores_case)
{
    bool is_negated = skip(self, "^");
    char_set chars = 0;
    do {
        char_set low = 0;
        if (skip(self, "[:")) {
            char name[8] = "";
            for (size_t i = 0; i < sizeof(name) - 1 && !skip(self, ":]"); i++) {
                name[i] = (char) take(self);
            }
            chars |= class_named(self, name);
        } else if ((low = take_chars(self), (low & (low - 1)) == 0) &&
                   !span_begins_with(self->rest, span_of("-]")) && skip(self, "-")) {
            char_set high = take_chars(self);
            self->is_bad |= high < low;
            chars |= high | (high - low);
        }
        chars |= low;
    } while (!self->is_bad && !skip(self, "]"));
    chars = ignores_case ? in_both_cases(chars) : chars;
    return is_negated ? ~chars : chars;
}

/* *, +, ?, {2}, {2,} or {2,5}. Any other brace is an ordinary character. */
static bool take_repeat(struct pattern *self, int *ret_least, int *ret_most)
{
    *ret_least = skip(self, "+");
    *ret_most = *ret_least == 1 || skip(self, "*") ? NO_END : skip(self, "?");
    if (*ret_most != 0 || !span_begins_with(self->rest, span_of("{"))) {
        return *ret_most != 0;
    }
    size_t size = 1;
    while (size < self->rest.size &&
           (isdigit(self->rest.data[size]) || self->rest.data[size] == ',')) {
        size++;
    }
    struct span high = span_make(self->rest.data + 1, size - 1);
    struct span low = str_take(&high, ',');
    uint64_t least = 0;
    uint64_t most = 0;
    if (size == self->rest.size || self->rest.data[size] != '}' || str_to_u64(low, &least) != 0 ||
        str_to_u64(high.size != 0 ? high : low, &most) != 0) {
        return false;
    }
    self->is_bad |= least > most || most > REPEAT_MAX;
    *ret_least = (int) least;
    *ret_most = high.size == 0 && low.size != size - 1 ? NO_END : (int) most;
    self->rest = span_make(self->rest.data + size + 1, self->rest.size - size - 1);
    return true;
}

/* Repeat the steps from `begin` on. */
static void repeat(struct pattern *self, int begin, int least, int most)
{
    int size = self->count - begin;
    int copies = most != NO_END ? most : least + (least == 0);
    struct step *once = mem_copy(&self->steps[begin], (size_t) size * sizeof(*once));
    self->count = begin;
    for (int copy = 0; copy < copies && !self->is_bad; copy++) {
        if (copy >= least) {
            insert(self, self->count, fork_to(1, size + 1 + (most == NO_END)));
        }
        for (int i = 0; i < size; i++) {
            insert(self, self->count, once[i]);
        }
    }
    if (most == NO_END) {
        insert(self, self->count, fork_to(-size, 1));
    }
    mem_free(once);
}

static void compile(struct pattern *self, bool ignores_case, int depth);

/* What follows a '('. Returns false if it only sets flags, such as (?i). */
static bool compile_group(struct pattern *self, bool *ignores_case, int depth)
{
    bool inside = *ignores_case;
    if (skip(self, "?P<") || skip(self, "?<")) {
        for (int c = take(self); c != '>' && !self->is_bad; c = take(self)) {
            self->is_bad = !isalnum(c) && c != '_';
        }
    } else if (skip(self, "?")) {
        for (bool sets = true; !self->is_bad && !skip(self, ":");) {
            int flag = take(self);
            if (flag == ')') {
                *ignores_case = inside;
                return false;
            }
            self->is_bad |= flag == 0 || strchr("imsU-", flag) == NULL;
            sets &= flag != '-';
            inside = flag == 'i' ? sets : inside;
        }
    }
    compile(self, inside, depth + 1);
    self->is_bad |= !skip(self, ")");
    return true;
}

static struct step take_step(struct pattern *self, bool ignores_case, bool is_quoted)
{
    if (!is_quoted && (skip(self, "^") || skip(self, "\\A"))) {
        return (struct step){.kind = AT_BEGIN};
    }
    if (!is_quoted && (skip(self, "$") || skip(self, "\\z"))) {
        return (struct step){.kind = AT_END};
    }
    int c = is_quoted ? take(self) : 0;
    char_set chars = is_quoted         ? CHAR(c)
                     : skip(self, ".") ? ~(char_set) 0
                     : skip(self, "[") ? take_class(self, ignores_case)
                                       : take_chars(self);
    return (struct step){.chars = ignores_case ? in_both_cases(chars) : chars};
}

/* Alternatives, up to a ')' or the end. Each ends with a jump to the end of the next one. */
static void compile(struct pattern *self, bool ignores_case, int depth)
{
    int begin = self->count; /* of this alternative */
    int jump = -1;           /* at the end of the one before */
    int last = -1;           /* where the steps begin that may be repeated */
    bool is_quoted = false;
    self->is_bad |= depth > DEPTH_MAX;
    while (!self->is_bad && self->rest.size != 0 && (is_quoted || self->rest.data[0] != ')')) {
        int at = self->count;
        int least = 0;
        int most = 0;
        if (skip(self, is_quoted ? "\\E" : "\\Q")) {
            is_quoted = !is_quoted;
        } else if (!is_quoted && skip(self, "|")) {
            insert(self, begin, fork_to(1, at + 2 - begin));
            insert(self, at + 1, fork_to(1, 1));
            if (jump >= 0) {
                self->steps[jump] = fork_to(at + 1 - jump, at + 1 - jump);
            }
            jump = at + 1;
            begin = self->count;
            last = -1;
        } else if (!is_quoted && take_repeat(self, &least, &most)) {
            self->is_bad |= last < 0;
            if (!self->is_bad) {
                repeat(self, last, least, most);
            }
            (void) skip(self, "?"); /* the shortest match or the longest: both are a match */
            last = -1;
        } else if (!is_quoted && skip(self, "(")) {
            last = compile_group(self, &ignores_case, depth) ? at : -1;
        } else {
            insert(self, last = at, take_step(self, ignores_case, is_quoted));
        }
    }
    if (jump >= 0 && !self->is_bad) {
        self->steps[jump] = fork_to(self->count - jump, self->count - jump);
    }
}

struct pattern *pattern_new(struct span text)
{
    struct pattern *self = MEM_NEW(struct pattern);
    self->rest = text;
    compile(self, false, 0);
    insert(self, self->count, (struct step){.kind = TAKE}); /* the goal */
    if (self->is_bad || self->rest.size != 0) {
        pattern_destroy(&self);
    }
    return self;
}

void pattern_destroy(struct pattern **self)
{
    MEM_FREE(*self);
}

/* --- matching --- */

static void reach(struct pattern *self, int step, int *count)
{
    if (self->steps[step].reached != self->round) {
        self->steps[step].reached = self->round;
        self->paths[(*count)++] = step;
    }
}

bool pattern_matches(struct pattern *self, struct span name, uint64_t *work)
{
    int count = 0;
    self->round++;
    reach(self, 0, &count);
    for (size_t at = 0;; at++) {
        for (int i = 0; i < count; i++) {
            const struct step *step = &self->steps[self->paths[i]];
            if (step->kind == FORK) {
                reach(self, self->paths[i] + step->one, &count);
                reach(self, self->paths[i] + step->other, &count);
            } else if (step->kind != TAKE && at == (step->kind == AT_BEGIN ? 0 : name.size)) {
                reach(self, self->paths[i] + 1, &count);
            }
        }
        *work += (uint64_t) count;
        if (at == name.size || count == 0) {
            return self->steps[self->count - 1].reached == self->round;
        }
        int before = count;
        count = 0;
        self->round++;
        for (int i = 0; i < before; i++) {
            if ((self->steps[self->paths[i]].chars & CHAR(name.data[at])) != 0) {
                reach(self, self->paths[i] + 1, &count);
            }
        }
    }
}
