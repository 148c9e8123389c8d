/* amqp_permission: one of RabbitMQ's regular expressions for names, as far as rules can say the
 * same. No I/O. */
#ifndef COMMON_ACCESS_AMQP_PERMISSION_H
#define COMMON_ACCESS_AMQP_PERMISSION_H

#include "common/base/buf.h"

struct permission {
    struct buf names; /* a line for each: '=' and a name, or '*' and a prefix, which may be empty */
    bool is_narrower; /* the expression allows further names */
};

/* Release `names` afterwards. */
struct permission permission_read(const char *expression);
bool permission_has(const struct permission *self, struct span name);
/* For each of its patterns, append `before`, the pattern, `after` and a NUL. */
void permission_put_rules(const struct permission *self, const char *before, const char *after,
                          struct buf *rules);

/* The reverse: add the pattern of a rule to an expression, as one more alternative. */
void permission_add_pattern(struct buf *expression, struct span pattern);
/* Is it one of the usual ways to allow every name? */
bool permission_allows_all(const char *expression);

#endif
