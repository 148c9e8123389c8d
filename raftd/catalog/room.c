/* catalog_room: the limits that streams share, and which deleted streams must end to make room
 * under them. Only chooses: the leader proposes their end (raftd/leader/room_maker.h). Must never
 * choose a stream whose end does not help. */
#include "raftd/catalog/private.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"

/* --- limits --- */

static uint64_t cluster_limit(const struct catalog *self, enum catalog_resource resource)
{
    const uint64_t limits[CATALOG_RESOURCES] = {
        [CATALOG_STREAMS] = CATALOG_STREAMS_MAX,
        [CATALOG_GROUPS] = CATALOG_GROUPS_MAX,
        [CATALOG_FILTER_BYTES] = 16 << 20,
        /* One stream may have them all, and its description must fit into a frame. */
        [CATALOG_BINDING_BYTES] = self->mode.level >= CLUSTER_LEVEL_SEVEN ? 30 << 20 : 16 << 20,
    };
    return limits[resource];
}

static uint64_t counted(const struct catalog *self, const struct usage *usage,
                        enum catalog_resource resource)
{
    return usage->all[resource] - (self->is_applying ? 0 : usage->deleted[resource]);
}

/* 0: none. */
static uint64_t quota_limit(const Railgun__Quota *quota, enum catalog_resource resource)
{
    if (quota == NULL) {
        return 0;
    }
    return resource == CATALOG_STREAMS  ? quota->streams
           : resource == CATALOG_GROUPS ? quota->groups
                                        : 0;
}

bool catalog_fits_cluster(const struct catalog *self, enum catalog_resource resource,
                          uint64_t added, uint64_t freed)
{
    return counted(self, &self->index->cluster, resource) + added <=
           cluster_limit(self, resource) + freed;
}

bool catalog_fits_quota(const struct catalog *self, struct span namespace_,
                        enum catalog_resource resource, uint64_t added)
{
    const struct namespace_usage *of = hash_get(self->index->namespaces, namespace_);
    uint64_t limit = quota_limit(users_quota(self->users, namespace_), resource);
    return limit == 0 || (of != NULL ? counted(self, &of->usage, resource) : 0) + added <= limit;
}

/* --- choosing --- */

/* What must still be freed. */
struct shortage {
    uint64_t of_cluster[CATALOG_RESOURCES];
    uint64_t of_namespace[CATALOG_RESOURCES];
};

static bool is_met(const uint64_t lacks[CATALOG_RESOURCES])
{
    static const uint64_t nothing[CATALOG_RESOURCES];
    return memcmp(lacks, nothing, sizeof(nothing)) == 0;
}

static bool helps(const struct catalog_stream *stream, const uint64_t lacks[CATALOG_RESOURCES])
{
    for (unsigned i = 0; stream != NULL && i < CATALOG_RESOURCES; i++) {
        if (lacks[i] != 0 && stream->uses[i] != 0) {
            return true;
        }
    }
    return false;
}

static void choose(struct catalog_room *room, struct catalog_stream *stream,
                   struct shortage *shortage)
{
    if (stream == NULL || hash64_put(room->chosen, stream->log_group, stream) != NULL) {
        return;
    }
    for (unsigned i = 0; i < CATALOG_RESOURCES; i++) {
        shortage->of_cluster[i] -= min_u64(shortage->of_cluster[i], stream->uses[i]);
        shortage->of_namespace[i] -= min_u64(shortage->of_namespace[i], stream->uses[i]);
    }
}

/* Choose from `heap`, whose nodes are at `offset` in their entries, until `lacks` is met. That is a
 * part of the shortage. A table of timers goes with its stream. */
static void choose_oldest(const struct catalog *self, struct heap *heap, size_t offset,
                          const uint64_t *lacks, struct shortage *shortage,
                          struct catalog_room *room)
{
    struct heap_node **visited = NULL;
    size_t count = 0;
    size_t capacity = 0;
    while (!is_met(lacks) && heap->count != 0) {
        MEM_GROW(visited, count, capacity, 16);
        visited[count] = heap_pop(heap);
        struct catalog_stream *stream =
            ((struct deleted_stream *) (void *) ((char *) visited[count++] - offset))->stream;
        if (catalog_timers_is_bound(self, stream) || !room->may_end(room->ud, stream)) {
            continue;
        }
        struct catalog_stream *table = catalog_timers_table(self, stream);
        if ((helps(stream, lacks) || helps(table, lacks)) &&
            (table == NULL || room->may_end(room->ud, table))) {
            choose(room, stream, shortage);
            choose(room, table, shortage);
        }
    }
    while (count != 0) {
        heap_push(heap, visited[--count]);
    }
    mem_free(visited);
}

/* A limit that the living streams exceed by themselves did not apply to the command. */
static uint64_t excess(const struct usage *usage, enum catalog_resource resource, uint64_t limit)
{
    bool applies = limit != 0 && usage->all[resource] - usage->deleted[resource] <= limit;
    return applies ? usage->all[resource] - min_u64(usage->all[resource], limit) : 0;
}

void catalog_choose_for_trial(const struct catalog *trial, struct span namespace_,
                              const struct usage *before, struct catalog_room *room)
{
    struct usage *cluster = &trial->index->cluster;
    struct namespace_usage *of = hash_get(trial->index->namespaces, namespace_);
    const Railgun__Quota *quota = users_quota(trial->users, namespace_);
    struct shortage shortage = {0};
    for (enum catalog_resource i = 0; i < CATALOG_RESOURCES; i++) {
        if (cluster->all[i] > before->all[i]) {
            shortage.of_cluster[i] = excess(cluster, i, cluster_limit(trial, i));
            shortage.of_namespace[i] =
                of != NULL ? excess(&of->usage, i, quota_limit(quota, i)) : 0;
        }
    }
    if (of != NULL) {
        choose_oldest(trial, &of->usage.by_age, offsetof(struct deleted_stream, in_namespace),
                      shortage.of_namespace, &shortage, room);
    }
    bool fits_quota = is_met(shortage.of_namespace);
    choose_oldest(trial, &cluster->by_age, offsetof(struct deleted_stream, in_cluster),
                  shortage.of_cluster, &shortage, room);
    if (!fits_quota || !is_met(shortage.of_cluster)) {
        hash64_destroy(&room->chosen);
        room->chosen = hash64_new();
    }
}

void catalog_choose_for_queues(const struct catalog *self, const uint64_t *log_groups, size_t count,
                               struct catalog_room *room)
{
    struct newcomers {
        struct namespace_usage *of;
        uint64_t count;
    };
    struct hash *by_namespace = hash_new();
    for (size_t i = 0; i < count; i++) {
        const struct catalog_stream *queue = catalog_find_log_group(self, log_groups[i]);
        if (queue == NULL || queue->counted_in->queues.count <= CATALOG_DELETED_QUEUES) {
            continue;
        }
        struct span name = span_of(queue->counted_in->name);
        struct newcomers *newcomers = hash_get(by_namespace, name);
        if (newcomers == NULL) {
            newcomers = MEM_NEW(struct newcomers);
            newcomers->of = queue->counted_in;
            (void) hash_put(by_namespace, name, newcomers); /* the key is new */
        }
        newcomers->count++;
    }
    HASH_EACH (struct newcomers, newcomers, by_namespace) {
        struct heap *queues = &newcomers->of->queues;
        struct shortage shortage = {.of_namespace[CATALOG_STREAMS] = min_u64(
                                        newcomers->count, queues->count - CATALOG_DELETED_QUEUES)};
        choose_oldest(self, queues, offsetof(struct deleted_stream, in_queues),
                      shortage.of_namespace, &shortage, room);
        mem_free(newcomers);
    }
    hash_destroy(&by_namespace);
}
