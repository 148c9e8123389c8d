/* group_index: see the header. Each heartbeat of a Kafka consumer asks here, so a search must not
 * compare the group with each rule. */
#include "common/access/group_index.h"

#include "common/base/hash.h"
#include "common/base/mem.h"

struct entry {
    struct pattern group; /* the first member, because the index returns it */
    const struct rule *rule;
    bool covers_all_streams;
    const struct entry *earlier; /* with the same text of the group */
};

struct group_index {
    struct pattern_index *index;
    struct hash *long_denies; /* the last entry for each start that a cut name may have */
    size_t count;
    struct entry entries[];
};

static bool adds_a_verb(const struct entry *self)
{
    uint32_t verbs = self->rule->verbs;
    for (const struct entry *other = self->earlier; other != NULL; other = other->earlier) {
        if (other->rule->is_deny == self->rule->is_deny &&
            other->covers_all_streams == self->covers_all_streams &&
            other->group.is_prefix == self->group.is_prefix) {
            verbs &= ~other->rule->verbs;
        }
    }
    return verbs != 0;
}

/* A long deny may fit the part of a name that was cut off, so it counts by its start alone. */
static void add_long_deny(struct group_index *self, const struct entry *whole)
{
    if (!whole->rule->is_deny || whole->group.text.size < GROUP_CUT_SIZE) {
        return;
    }
    struct entry *entry = &self->entries[self->count];
    *entry = *whole;
    entry->group.text.size = GROUP_CUT_SIZE;
    entry->earlier = hash_get(self->long_denies, entry->group.text);
    if (adds_a_verb(entry)) {
        (void) hash_put(self->long_denies, entry->group.text, entry); /* returns `earlier` */
        self->count++;
    }
}

struct group_index *group_index_new(const struct rule *rules, size_t count)
{
    const struct pattern all_streams = {span_of("#"), PATTERN_MATCHER, false};
    const struct pattern all_groups = {span_of(""), PATTERN_TEXT, true};
    struct group_index *self = mem_new(sizeof(*self) + 2 * count * sizeof(struct entry));
    struct hash *by_text = hash_new();
    self->index = pattern_index_new();
    self->long_denies = hash_new();
    for (const struct rule *rule = rules; rule < rules + count; rule++) {
        if (rule->kind != RULES_STREAM || !pattern_meets(&rule->name, &all_streams)) {
            continue;
        }
        struct entry *entry = &self->entries[self->count];
        entry->group = rule->has_group ? rule->group : all_groups;
        entry->rule = rule;
        entry->covers_all_streams = pattern_covers(&rule->name, &all_streams);
        entry->earlier = hash_get(by_text, entry->group.text);
        if (adds_a_verb(entry)) {
            (void) hash_put(by_text, entry->group.text, entry);   /* returns `earlier` */
            (void) pattern_index_add(self->index, &entry->group); /* it is never removed */
            self->count++;
            add_long_deny(self, entry);
        }
    }
    hash_destroy(&by_text);
    return self;
}

void group_index_destroy(struct group_index **self)
{
    if (*self != NULL) {
        pattern_index_destroy(&(*self)->index);
        hash_destroy(&(*self)->long_denies);
    }
    MEM_FREE(*self);
}

struct visitor {
    group_visit_fn *visit;
    void *ud;
};

static void visit_entry(void *ud, const struct pattern *pattern)
{
    const struct visitor *visitor = ud;
    const struct entry *entry = (const struct entry *) pattern;
    visitor->visit(visitor->ud, entry->rule, entry->covers_all_streams);
}

void group_index_find(const struct group_index *self, const struct group_names *group,
                      group_visit_fn *visit, void *ud)
{
    struct visitor visitor = {visit, ud};
    pattern_index_find(self->index, group->stored, visit_entry, &visitor);
    if (!span_equal(group->written, group->stored)) {
        pattern_index_find(self->index, group->written, visit_entry, &visitor);
    }
    for (const struct entry *entry = group->is_cut ? hash_get(self->long_denies, group->written)
                                                   : NULL;
         entry != NULL; entry = entry->earlier) {
        visit_entry(&visitor, &entry->group);
    }
}
