/* group_sets: see the header. Owns an entry for each group name, and builds the entry's summary
 * when it is needed. Must never return a summary that is older than a change of its groups. */
#include "frontd/catalog/group_sets.h"

#include <stdlib.h>

#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/gateways/kafka_share.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/client.view.h"

struct group_set_entry {
    struct span path;         /* its bytes follow the struct */
    struct list members;      /* struct group_set_link */
    struct group_set summary; /* `all` is NULL until it is needed */
};

/* --- changes --- */

void group_set_invalidate(const struct group_set_link *self)
{
    struct group_set *summary = &self->entry->summary;
    mem_free(summary->all);
    mem_free(summary->topic_ends);
    *summary = (struct group_set){0};
}

void group_set_add(struct group_set_link *self, struct hash *sets,
                   const struct catalog_stream *stream, const struct catalog_group *group)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    struct span path = name_path(stream->namespace_, group->name, room);
    struct group_set_entry *entry = hash_get(sets, path);
    if (entry == NULL) {
        entry = mem_new(sizeof(*entry) + path.size);
        entry->path = span_make(memcpy(entry + 1, path.data, path.size), path.size);
        list_init(&entry->members);
        (void) hash_put(sets, entry->path, entry); /* the key is new */
    }
    *self = (struct group_set_link){.entry = entry, .stream = stream, .group = group};
    list_push_back(&entry->members, &self->link);
    group_set_invalidate(self);
}

void group_set_remove(struct group_set_link *self, struct hash *sets)
{
    group_set_invalidate(self);
    list_remove(&self->link);
    if (list_is_empty(&self->entry->members)) {
        mem_free(hash_remove(sets, self->entry->path));
    }
}

/* --- summaries --- */

static int member_order(const void *a, const void *b)
{
    return span_compare((*(const struct group_set_link *const *) a)->stream->name,
                        (*(const struct group_set_link *const *) b)->stream->name);
}

/* Returns the topic of a partition above 0. Empty for any other stream. */
static struct span topic_of(const struct catalog_stream *stream)
{
    struct span topic;
    return kafka_partition_in(stream->name, stream->spec, &topic) != 0 ? topic : span_of("");
}

static void summary_fill(struct group_set *self, const struct group_set_link **members)
{
    struct span next_topic = span_of("");
    self->all = MEM_NEW_ARRAY(self->count + 1, const struct catalog_group *);
    self->topic_ends = MEM_NEW_ARRAY(self->count + 1, size_t);
    for (size_t i = self->count; i-- > 0;) {
        struct group_spec_view spec = group_spec_view(members[i]->group->spec);
        struct span topic = topic_of(members[i]->stream);
        self->all[i] = members[i]->group;
        self->topic_ends[i] =
            topic.size != 0 && span_equal(topic, next_topic) ? self->topic_ends[i + 1] : i + 1;
        next_topic = topic;
        self->has_share |= kafka_is_share_group(spec.gateway);
        self->has_rate |= spec.rate != 0;
        self->has_copied |= spec.copied;
        self->has_pull |= spec.push.size == 0;
    }
}

static const struct group_set *summary_of(struct group_set_entry *entry)
{
    struct group_set *summary = &entry->summary;
    if (summary->all != NULL) {
        return summary;
    }
    size_t capacity = 1;
    const struct group_set_link **members = MEM_NEW(const struct group_set_link *);
    LIST_EACH (const struct group_set_link, member, &entry->members, link) {
        if (member->stream->deleted_us == 0) {
            members[summary->count++] = member;
            MEM_GROW(members, summary->count, capacity, 1);
        }
    }
    qsort(members, summary->count, sizeof(struct group_set_link *), member_order);
    summary_fill(summary, members);
    mem_free(members);
    return summary;
}

const struct group_set *catalog_find_group_set(const struct catalog *catalog,
                                               struct span namespace_, struct span name)
{
    static const struct catalog_group *no_groups[] = {NULL};
    static const struct group_set none = {.all = no_groups};
    uint8_t room[NAME_PATH_SIZE_MAX];
    struct group_set_entry *found =
        hash_get(catalog_group_sets(catalog), name_path(namespace_, name, room));
    /* "games/billing" is no name: it must not find "billing" in another namespace */
    return found != NULL && name_path_name(found->path).size == name.size ? summary_of(found)
                                                                          : &none;
}

const struct group_set *catalog_walk_group_sets(const struct catalog *catalog,
                                                struct span namespace_, size_t *cursor)
{
    struct group_set_entry *entry;
    while ((entry = hash_next(catalog_group_sets(catalog), cursor)) != NULL) {
        if (span_equal(name_path_namespace(entry->path), namespace_) &&
            summary_of(entry)->count != 0) {
            return &entry->summary;
        }
    }
    return NULL;
}
