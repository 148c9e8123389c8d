/* list_topics: see the header. Reads all rosters at most once. Must never name the groups of a
 * partition that the user's rules hide. */
#include "frontd/rgp/list_topics.h"

#include "common/base/mem.h"
#include "common/base/search.h"
#include "common/base/str.h"
#include "common/gateways/kafka_topic.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/group_sets.h"
#include "frontd/rgp/handle.h"
#include "frontd/session/auth.h"

enum { STREAMS_PER_MATCH = 4 }; /* a matching group costs as much as a walk over so many */

struct readers {
    const struct catalog_stream *first; /* of their topic */
    const struct roster **rosters;
    size_t count;
    size_t capacity;
};

void list_topics_release(struct list_topics *self)
{
    HASH64_EACH (struct readers, readers, self->readers) {
        mem_free(readers->rosters);
    }
    hash64_destroy_all(&self->readers);
    hash_destroy_all(&self->members);
}

static const struct catalog_stream *stream_of(const struct list_topics *self, struct span topic,
                                              uint32_t partition)
{
    char room[NAME_SIZE_MAX];
    return catalog_find_stream(self->catalog, self->namespace_,
                               kafka_partition_name(topic, partition, room));
}

struct listed_topic list_topics_find(const struct list_topics *self,
                                     const struct catalog_stream *stream)
{
    struct span name;
    uint32_t partition = (uint32_t) kafka_partition_in(stream->name, stream->spec, &name);
    const struct catalog_stream *first = partition == 0 ? stream : stream_of(self, name, 0);
    uint32_t count = first != NULL ? gateway_state_of(GATEWAY_STREAM, first->spec).partitions : 0;
    return partition < count
               ? (struct listed_topic){first, name, count, partition}
               : (struct listed_topic){stream, partition == 0 ? name : stream->name, 1, 0};
}

const struct catalog_stream *list_topics_partition(const struct list_topics *self,
                                                   const struct listed_topic *topic,
                                                   uint32_t partition)
{
    return partition == 0 ? topic->first : stream_of(self, topic->name, partition);
}

/* --- members --- */

const struct roster *list_topics_roster(const struct list_topics *self, struct span group)
{
    uint8_t room[NAME_PATH_SIZE_MAX];
    return hash_get(catalog_rosters(self->catalog)->by_key,
                    name_path(self->namespace_, group, room));
}

/* A roster may be large, and each partition has the same count. */
uint64_t list_topics_count_members(struct list_topics *self, const struct listed_topic *topic,
                                   struct span group)
{
    struct counted {
        const void *key[2];
        uint64_t members;
    } wanted = {{list_topics_roster(self, group), topic->first}, 0};
    if (wanted.key[0] == NULL) {
        return 0;
    }
    self->members = self->members != NULL ? self->members : hash_new();
    struct counted *found = hash_get(self->members, span_make(wanted.key, sizeof(wanted.key)));
    if (found == NULL) {
        wanted.members = describe_kafka_members(self->session->frontd, self->namespace_,
                                                topic->first->name, group, NULL);
        found = mem_copy(&wanted, sizeof(wanted));
        (void) hash_put(self->members, span_make(found->key, sizeof(found->key)), found);
    }
    return found->members;
}

static struct view_list members_of(const struct roster *roster)
{
    return catalog_roster_view(roster != NULL ? buf_span(&roster->message) : span_of("")).members;
}

struct span *list_topics_owners(const struct listed_topic *topic, const struct roster *roster)
{
    struct span *owners = MEM_NEW_ARRAY(topic->count, struct span);
    VIEW_EACH (roster_member, member, members_of(roster)) {
        VIEW_EACH (roster_topic, held, member.topics) {
            while (span_equal(held.name, topic->name) && held.partitions.size != 0) {
                uint64_t at = 0;
                if (str_to_u64(str_take(&held.partitions, ','), &at) == 0 && at < topic->count) {
                    owners[at] = member.encoded;
                }
            }
        }
    }
    return owners;
}

static void readers_add(struct list_topics *self, const struct roster *roster,
                        const struct roster_topic_view *held)
{
    bool is_read = held->partitions.size != 0 && kafka_topic_problem(held->name) == NULL;
    const struct catalog_stream *first = is_read ? stream_of(self, held->name, 0) : NULL;
    if (first == NULL) {
        return;
    }
    struct readers *readers = hash64_get(self->readers, first->log_group);
    if (readers == NULL) {
        readers = MEM_NEW(struct readers);
        readers->first = first;
        (void) hash64_put(self->readers, first->log_group, readers); /* it was not in the table */
    }
    if (readers->count == 0 || readers->rosters[readers->count - 1] != roster) {
        MEM_GROW(readers->rosters, readers->count, readers->capacity, 2);
        readers->rosters[readers->count++] = roster;
    }
}

static void readers_collect(struct list_topics *self)
{
    if (self->readers != NULL) {
        return;
    }
    self->readers = hash64_new();
    HASH_EACH (const struct roster, roster, catalog_rosters(self->catalog)->by_key) {
        bool is_wanted = roster_has_members(roster) &&
                         span_equal(name_path_namespace(roster->key), self->namespace_);
        VIEW_EACH (roster_member, member, members_of(is_wanted ? roster : NULL)) {
            VIEW_EACH (roster_topic, held, member.topics) {
                readers_add(self, roster, &held);
            }
        }
    }
}

static struct readers readers_of(struct list_topics *self, const struct listed_topic *topic)
{
    readers_collect(self);
    const struct readers *readers = hash64_get(self->readers, topic->first->log_group);
    return readers != NULL ? *readers : (struct readers){0};
}

/* --- groups --- */

static struct span next_in(const struct list_topics *self, const struct catalog_stream *stream,
                           struct span after, struct span prefix)
{
    const struct catalog_group *group =
        stream != NULL && stream->group_count != 0 && auth_sees(self->session, stream->name)
            ? catalog_next_group(self->catalog, self->namespace_, stream->name, after, stream->name,
                                 prefix)
            : NULL;
    return group != NULL ? group->name : span_of("");
}

static struct span earlier(struct span a, struct span b)
{
    return a.size == 0 || (b.size != 0 && span_compare(b, a) < 0) ? b : a;
}

struct span list_topics_next_group(struct list_topics *self, const struct listed_topic *topic,
                                   struct span after, struct span prefix)
{
    struct span next = span_of("");
    struct readers readers = readers_of(self, topic);
    for (uint32_t i = 0; i < topic->count; i++) {
        next = earlier(next, next_in(self, list_topics_partition(self, topic, i), after, prefix));
    }
    for (size_t i = 0; i < readers.count; i++) {
        struct span name = name_path_name(readers.rosters[i]->key);
        if (span_compare(name, after) > 0 && span_begins_with(name, prefix)) {
            next = earlier(next, name);
        }
    }
    return next;
}

size_t list_topics_count_groups(struct list_topics *self, const struct listed_topic *topic)
{
    struct readers readers = readers_of(self, topic);
    if (topic->count == 1 && readers.count == 0) {
        return topic->first->group_count;
    }
    struct hash *names = hash_new(); /* a set: the values mean nothing */
    for (uint32_t i = 0; i < topic->count; i++) {
        const struct catalog_stream *stream = list_topics_partition(self, topic, i);
        struct span name = span_of("");
        while ((name = next_in(self, stream, name, span_of(""))).size != 0) {
            (void) hash_put(names, name, self);
        }
    }
    for (size_t i = 0; i < readers.count; i++) {
        (void) hash_put(names, name_path_name(readers.rosters[i]->key), self);
    }
    size_t count = hash_count(names);
    hash_destroy(&names);
    return count;
}

/* --- the streams of a few groups --- */

/* Stream names in no order; some may be repeated. */
struct names {
    struct span *all;
    size_t count;
    size_t capacity;
};

static void names_add(struct names *self, const struct catalog_stream *stream)
{
    MEM_GROW(self->all, self->count, self->capacity, 16);
    self->all[self->count++] = stream->name;
}

/* Add the streams of the groups that begin with `prefix`, and the first streams of their topics.
 * Returns false if there are too many. */
static bool add_by_groups(const struct list_topics *self, struct span prefix, struct names *names)
{
    size_t left = catalog_stream_count(self->catalog) / STREAMS_PER_MATCH;
    const struct group_set *set;
    size_t cursor = 0;
    while ((set = catalog_walk_group_sets(self->catalog, self->namespace_, &cursor)) != NULL) {
        if (!span_begins_with(set->all[0]->name, prefix)) {
            continue;
        }
        if (set->count > left) {
            return false;
        }
        left -= set->count;
        for (size_t i = 0; i < set->count; i++) {
            const struct catalog_stream *stream =
                catalog_find_log_group(self->catalog, set->all[i]->log_group);
            names_add(names, stream);
            names_add(names, list_topics_find(self, stream).first);
        }
    }
    return true;
}

/* A member may read a topic in which its group has no position yet. */
static void add_by_readers(struct list_topics *self, struct span prefix, struct names *names)
{
    readers_collect(self);
    HASH64_EACH (const struct readers, readers, self->readers) {
        for (size_t i = 0; i < readers->count; i++) {
            if (span_begins_with(name_path_name(readers->rosters[i]->key), prefix)) {
                names_add(names, readers->first);
            }
        }
    }
}

static int by_name(const void *a, const void *b)
{
    return span_compare(*(const struct span *) a, *(const struct span *) b);
}

const struct catalog_stream **list_topics_with_groups(struct list_topics *self, struct span after,
                                                      struct span prefix)
{
    struct names names = {0};
    if (prefix.size == 0 || !add_by_groups(self, prefix, &names)) {
        mem_free(names.all);
        return NULL;
    }
    add_by_readers(self, prefix, &names);
    sort_items(names.all, names.count, sizeof(names.all[0]), by_name);
    const struct catalog_stream **streams =
        MEM_NEW_ARRAY(names.count + 1, const struct catalog_stream *);
    for (size_t i = 0, count = 0; i < names.count; i++) {
        if (span_compare(names.all[i], after) > 0) {
            after = names.all[i];
            streams[count++] = catalog_find_stream(self->catalog, self->namespace_, after);
        }
    }
    mem_free(names.all);
    return streams;
}
