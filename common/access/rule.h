/* rule: the grammar of one rule, and the insides of `struct rules`. Only for common/access. */
#ifndef COMMON_ACCESS_RULE_H
#define COMMON_ACCESS_RULE_H

#include "common/access/pattern_index.h"
#include "common/access/rules.h"
#include "common/base/buf.h"

enum { RULE_VERB_COUNT = 5, RULE_VERBS = (1 << RULE_VERB_COUNT) - 1 };
enum { RULE_KIND_COUNT = RULES_EXCHANGE + 1 };

struct rule {
    struct pattern name; /* the first member, because the index returns it */
    struct pattern group;
    const char *text;       /* borrowed; the patterns point into it */
    struct span namespace_; /* see guest_rules.h; empty: the user's own */
    uint32_t verbs;
    enum rules_kind kind;
    bool is_deny;
    bool has_group;
    bool names_partition; /* "orders._p1"; set only in `struct rules` */
};

/* Returns NULL, or a short reason for people. */
const char *rule_read(struct span text, struct rule *ret_rule);
/* "a" for "a.#.#". */
struct span rule_trim_hashes(struct span matcher);
/* Does it reserve IDs or inboxes (reserved.h), and which? */
bool rule_reserves(const struct rule *self, struct pattern *ret_pattern);

struct rules {
    size_t references;
    /* rules_narrow sets only these two. `base` may be NULL. */
    struct rules *limit;
    struct rules *base;

    struct buf source; /* each rule with a NUL, then the encoded ACLs */
    struct rule *items;
    size_t count;
    bool is_current;    /* User.current_rules */
    bool is_unreadable; /* this version cannot read one of the rules */
    struct rules_of_kind {
        struct pattern_index *publishing; /* the rules with `pub` */
        struct pattern_index *others;
        uint32_t allowed; /* by any rule */
        uint32_t denied;
        bool names_partition; /* any rule does */
    } kinds[RULE_KIND_COUNT];
    struct group_index *groups;
    struct reserved *reserved; /* by this user */
    struct acls *acls;
};

/* The user's own rules, without the limit. */
static inline const struct rules *base_of(const struct rules *self)
{
    return self != NULL && self->limit != NULL ? self->base : self;
}

#endif
