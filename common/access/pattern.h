/* pattern: the names that a rule is about. Words are separated by dots, and `*` stands for one of
 * them. No I/O. */
#ifndef COMMON_ACCESS_PATTERN_H
#define COMMON_ACCESS_PATTERN_H

#include "common/base/span.h"

enum pattern_syntax {
    PATTERN_MATCHER, /* as in common/base/topic.h */
    PATTERN_WORDS,   /* the same, but wildcards also match a first word that begins with `$` */
    PATTERN_SUBJECT, /* of NATS: a last word `>` stands for one word or more; `#` is a plain word */
    PATTERN_TEXT,    /* no wildcards */
};

struct pattern {
    struct span text; /* borrowed */
    enum pattern_syntax syntax;
    bool is_prefix; /* any bytes may follow `text`, which does not end with a wildcard */
};

/* `name` is any text, and has no wildcards. */
bool pattern_matches(const struct pattern *self, struct span name);

/* These two compare patterns of one syntax, other than PATTERN_TEXT. */
/* Does `all` match every name that `part` matches? May wrongly say no, but never wrongly yes. */
bool pattern_covers(const struct pattern *all, const struct pattern *part);
/* Is there a name that both match? */
bool pattern_meets(const struct pattern *a, const struct pattern *b);

/* Visit the runs of plain words between the wildcards. *cursor is 0 at first. Empty: the end. */
struct span pattern_next_run(const struct pattern *self, size_t *cursor);
bool pattern_has_wildcard(const struct pattern *self);

#endif
