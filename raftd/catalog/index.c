/* catalog_index: see the header. Each object remembers what was counted for it, so a change takes
 * that back and counts the object again. Must never miss a change: all nodes must decide alike,
 * whenever they have started. */
#include "raftd/catalog/private.h"

#include "common/base/invariant.h"
#include "common/base/key_filter.h"
#include "common/base/mem.h"
#include "raftd/spec/queues.h"

enum { SHORT_BINDINGS_SIZE = 1 << 10 };

/* --- orders --- */

static bool is_older(const struct deleted_stream *one, const struct deleted_stream *other)
{
    return one->since_us != other->since_us ? one->since_us < other->since_us
                                            : one->stream->log_group < other->stream->log_group;
}

#define ENTRY(node, member)                                                                        \
    ((const struct deleted_stream *) (const void *) ((const char *) (node) -offsetof(              \
        struct deleted_stream, member)))

static bool is_older_in_cluster(const struct heap_node *a, const struct heap_node *b)
{
    return is_older(ENTRY(a, in_cluster), ENTRY(b, in_cluster));
}

static bool is_older_in_namespace(const struct heap_node *a, const struct heap_node *b)
{
    return is_older(ENTRY(a, in_namespace), ENTRY(b, in_namespace));
}

static bool is_older_queue(const struct heap_node *a, const struct heap_node *b)
{
    return is_older(ENTRY(a, in_queues), ENTRY(b, in_queues));
}

static bool is_due_earlier(const struct heap_node *a, const struct heap_node *b)
{
    return ENTRY(a, by_due)->due_us < ENTRY(b, by_due)->due_us;
}

struct catalog_index *index_new(void)
{
    struct catalog_index *self = MEM_NEW(struct catalog_index);
    heap_init(&self->cluster.by_age, is_older_in_cluster);
    heap_init(&self->by_due, is_due_earlier);
    self->namespaces = hash_new();
    self->deleted = hash64_new();
    self->dead_letters = hash64_new();
    self->subjects = subject_index_new();
    return self;
}

void index_destroy(struct catalog_index **self)
{
    struct catalog_index *index = *self;
    INVARIANT(hash_count(index->namespaces) == 0 && hash64_count(index->deleted) == 0 &&
              hash64_count(index->dead_letters) == 0);
    heap_release(&index->cluster.by_age);
    heap_release(&index->by_due);
    hash_destroy(&index->namespaces);
    hash64_destroy(&index->deleted);
    hash64_destroy(&index->dead_letters);
    subject_index_destroy(&index->subjects);
    MEM_FREE(*self);
}

/* --- lists by name --- */

static uint64_t hash_of(struct span namespace_, struct span name)
{
    return hash_bytes(name, hash_bytes(namespace_, 0));
}

static void lists_add(struct hash64 *lists, uint64_t hash, struct list *node)
{
    struct list *list = hash64_get(lists, hash);
    if (list == NULL) {
        list = MEM_NEW(struct list);
        list_init(list);
        (void) hash64_put(lists, hash, list); /* the key is new */
    }
    list_push_back(list, node);
}

static void lists_remove(struct hash64 *lists, uint64_t hash, struct list *node)
{
    list_remove(node);
    if (list_is_empty(hash64_get(lists, hash))) {
        mem_free(hash64_remove(lists, hash));
    }
}

static const struct list *lists_get(const struct hash64 *lists, uint64_t hash)
{
    static struct list none = {&none, &none};
    const struct list *list = hash64_get(lists, hash);
    return list != NULL ? list : &none;
}

const struct list *index_deleted(const struct catalog_index *self, struct span namespace_,
                                 struct span name)
{
    return lists_get(self->deleted, hash_of(namespace_, name));
}

const struct list *index_dead_letters(const struct catalog_index *self, struct span namespace_,
                                      struct span name)
{
    return lists_get(self->dead_letters, hash_of(namespace_, name));
}

/* --- counting --- */

uint64_t index_filter_bytes(const struct spec *group)
{
    size_t size = strlen(spec_text(group, SPEC_GROUP_FILTER));
    return size > SHORT_FILTER_SIZE ? size : 0;
}

uint64_t index_binding_bytes(size_t size)
{
    return size > SHORT_BINDINGS_SIZE ? size : 0;
}

/* Let the stream use `amount` of the resource. The differences may wrap around. */
static void set_use(struct catalog_index *self, struct catalog_stream *stream,
                    enum catalog_resource resource, uint64_t amount)
{
    uint64_t more = amount - stream->uses[resource];
    struct usage *sums[] = {&self->cluster, &stream->counted_in->usage};
    stream->uses[resource] = amount;
    for (size_t i = 0; i < 2; i++) {
        sums[i]->all[resource] += more;
        sums[i]->deleted[resource] += stream->as_deleted != NULL ? more : 0;
    }
}

/* --- streams --- */

static void add_deleted(struct catalog_index *self, struct catalog_stream *stream)
{
    struct namespace_usage *of = stream->counted_in;
    struct deleted_stream *entry = MEM_NEW(struct deleted_stream);
    *entry = (struct deleted_stream){
        .stream = stream,
        .since_us = stream->deleted_us,
        .due_us = catalog_grace_end_us(stream, stream->deleted_steady_us),
        .name_hash = hash_of(catalog_stream_namespace(stream), span_of(stream->name))};
    stream->as_deleted = entry;
    lists_add(self->deleted, entry->name_hash, &entry->namesakes);
    heap_push(&self->by_due, &entry->by_due);
    heap_push(&self->cluster.by_age, &entry->in_cluster);
    heap_push(&of->usage.by_age, &entry->in_namespace);
    if (stream->spec.numbers[SPEC_STREAM_QUEUE] != 0) {
        heap_push(&of->queues, &entry->in_queues);
    }
    for (unsigned i = 0; i < CATALOG_RESOURCES; i++) {
        self->cluster.deleted[i] += stream->uses[i];
        of->usage.deleted[i] += stream->uses[i];
    }
}

static void remove_deleted(struct catalog_index *self, struct catalog_stream *stream)
{
    struct namespace_usage *of = stream->counted_in;
    struct deleted_stream *entry = stream->as_deleted;
    if (entry == NULL) {
        return;
    }
    lists_remove(self->deleted, entry->name_hash, &entry->namesakes);
    heap_remove(&self->by_due, &entry->by_due);
    heap_remove(&self->cluster.by_age, &entry->in_cluster);
    heap_remove(&of->usage.by_age, &entry->in_namespace);
    if (entry->in_queues.position != 0) {
        heap_remove(&of->queues, &entry->in_queues);
    }
    for (unsigned i = 0; i < CATALOG_RESOURCES; i++) {
        self->cluster.deleted[i] -= stream->uses[i];
        of->usage.deleted[i] -= stream->uses[i];
    }
    MEM_FREE(stream->as_deleted);
}

static struct namespace_usage *namespace_of(struct catalog_index *self, struct span name)
{
    struct namespace_usage *of = hash_get(self->namespaces, name);
    if (of == NULL) {
        of = mem_new(sizeof(*of) + name.size + 1);
        memcpy(of->name, name.data, name.size);
        heap_init(&of->usage.by_age, is_older_in_namespace);
        heap_init(&of->queues, is_older_queue);
        (void) hash_put(self->namespaces, span_of(of->name), of); /* the key is new */
    }
    return of;
}

void index_put_stream(const struct catalog *catalog, const struct catalog_stream *given)
{
    struct catalog_index *self = catalog->index;
    struct catalog_stream *stream = hash64_get(catalog->streams_by_group, given->log_group);
    if (stream != given) {
        return;
    }
    struct span namespace_ = catalog_stream_namespace(stream);
    stream->counted_in = namespace_of(self, namespace_);
    remove_deleted(self, stream);
    set_use(self, stream, CATALOG_STREAMS, 1);
    set_use(self, stream, CATALOG_BINDING_BYTES,
            index_binding_bytes(spec_bindings_size(&stream->spec)));
    if (stream->deleted_us != 0) {
        add_deleted(self, stream);
    }
    subject_index_set(
        self->subjects, stream, namespace_,
        span_of(stream->deleted_us == 0 ? spec_text(&stream->spec, SPEC_STREAM_SUBJECTS) : ""));
}

void index_remove_stream(struct catalog_index *self, struct catalog_stream *stream)
{
    struct namespace_usage *of = stream->counted_in;
    INVARIANT(stream->uses[CATALOG_GROUPS] == 0 && stream->uses[CATALOG_FILTER_BYTES] == 0);
    remove_deleted(self, stream);
    set_use(self, stream, CATALOG_STREAMS, 0);
    set_use(self, stream, CATALOG_BINDING_BYTES, 0);
    subject_index_set(self->subjects, stream, span_of(""), span_of(""));
    stream->counted_in = NULL;
    if (of->usage.all[CATALOG_STREAMS] == 0) {
        (void) hash_remove(self->namespaces, span_of(of->name)); /* returns `of` */
        heap_release(&of->usage.by_age);
        heap_release(&of->queues);
        mem_free(of);
    }
}

/* --- groups and exchanges --- */

void index_remove_group(struct catalog_index *self, struct catalog_group *group)
{
    struct catalog_stream *stream = group->stream;
    if (!group->is_counted) {
        return;
    }
    group->is_counted = false;
    set_use(self, stream, CATALOG_GROUPS, stream->uses[CATALOG_GROUPS] - 1);
    set_use(self, stream, CATALOG_FILTER_BYTES,
            stream->uses[CATALOG_FILTER_BYTES] - group->filter_bytes);
    if (list_is_linked(&group->dlq_link)) {
        lists_remove(self->dead_letters, group->dlq_hash, &group->dlq_link);
    }
}

void index_put_group(const struct catalog *catalog, const struct catalog_group *given)
{
    struct catalog_index *self = catalog->index;
    struct catalog_group *group = hash64_get(catalog->groups_by_id, given->id);
    if (group != given) {
        return;
    }
    struct catalog_stream *stream = group->stream;
    struct span dlq = span_of(spec_text(&group->spec, SPEC_GROUP_DLQ_STREAM));
    index_remove_group(self, group);
    group->is_counted = true;
    group->filter_bytes = index_filter_bytes(&group->spec);
    set_use(self, stream, CATALOG_GROUPS, stream->uses[CATALOG_GROUPS] + 1);
    set_use(self, stream, CATALOG_FILTER_BYTES,
            stream->uses[CATALOG_FILTER_BYTES] + group->filter_bytes);
    list_init(&group->dlq_link);
    if (dlq.size != 0) {
        group->dlq_hash = hash_of(catalog_stream_namespace(stream), dlq);
        lists_add(self->dead_letters, group->dlq_hash, &group->dlq_link);
    }
}

void index_remove_exchange(struct catalog_index *self, struct catalog_exchange *exchange)
{
    self->cluster.all[CATALOG_BINDING_BYTES] -= exchange->binding_bytes;
    exchange->binding_bytes = 0;
}

void index_put_exchange(const struct catalog *catalog, const struct catalog_exchange *given)
{
    struct catalog_exchange *exchange = hash_get(catalog->exchanges, span_of(given->key));
    if (exchange == given) {
        index_remove_exchange(catalog->index, exchange);
        exchange->binding_bytes = index_binding_bytes(spec_bindings_size(&exchange->spec));
        catalog->index->cluster.all[CATALOG_BINDING_BYTES] += exchange->binding_bytes;
    }
}

/* --- the invariant --- */

bool index_has_all(const struct catalog *catalog)
{
    const struct usage *cluster = &catalog->index->cluster;
    return cluster->all[CATALOG_STREAMS] == hash64_count(catalog->streams_by_group) &&
           cluster->all[CATALOG_GROUPS] == hash64_count(catalog->groups_by_id) &&
           cluster->deleted[CATALOG_STREAMS] == catalog_deleted_count(catalog) &&
           cluster->by_age.count == catalog_deleted_count(catalog) &&
           cluster->all[CATALOG_GROUPS] - cluster->deleted[CATALOG_GROUPS] ==
               catalog_group_count(catalog);
}

/* Add what the stream uses to `sum`. Returns whether the stream's own entries are right. */
static bool count_again(const struct catalog_stream *stream, struct usage *sum)
{
    struct span namespace_ = catalog_stream_namespace(stream);
    const struct deleted_stream *entry = stream->as_deleted;
    uint64_t uses[CATALOG_RESOURCES] = {[CATALOG_STREAMS] = 1,
                                        [CATALOG_GROUPS] = stream->group_count,
                                        [CATALOG_BINDING_BYTES] =
                                            index_binding_bytes(spec_bindings_size(&stream->spec))};
    bool is_right =
        entry == NULL
            ? stream->deleted_us == 0
            : entry->since_us == stream->deleted_us &&
                  entry->name_hash == hash_of(namespace_, span_of(stream->name)) &&
                  entry->due_us == catalog_grace_end_us(stream, stream->deleted_steady_us);
    LIST_EACH (const struct catalog_group, group, &stream->groups, link) {
        struct span dlq = span_of(spec_text(&group->spec, SPEC_GROUP_DLQ_STREAM));
        uses[CATALOG_FILTER_BYTES] += index_filter_bytes(&group->spec);
        is_right &= list_is_linked(&group->dlq_link) ? group->dlq_hash == hash_of(namespace_, dlq)
                                                     : dlq.size == 0;
    }
    for (unsigned i = 0; i < CATALOG_RESOURCES; i++) {
        sum->all[i] += uses[i];
        sum->deleted[i] += entry != NULL ? uses[i] : 0;
    }
    return is_right && memcmp(uses, stream->uses, sizeof(uses)) == 0;
}

static bool sums_agree(const struct usage *one, const struct usage *other)
{
    return memcmp(one->all, other->all, sizeof(one->all)) == 0 &&
           memcmp(one->deleted, other->deleted, sizeof(one->deleted)) == 0;
}

bool index_is_exact(const struct catalog *catalog)
{
    struct usage cluster = {0};
    struct hash *sums = hash_new();
    bool is_right = index_has_all(catalog);
    HASH_EACH (const struct namespace_usage, of, catalog->index->namespaces) {
        (void) hash_put(sums, span_of(of->name), MEM_NEW(struct usage)); /* each comes once */
    }
    HASH64_EACH (const struct catalog_stream, stream, catalog->streams_by_group) {
        struct usage *sum = hash_get(sums, catalog_stream_namespace(stream));
        is_right &= sum != NULL && count_again(stream, sum) && count_again(stream, &cluster);
    }
    HASH_EACH (const struct catalog_exchange, exchange, catalog->exchanges) {
        cluster.all[CATALOG_BINDING_BYTES] +=
            index_binding_bytes(spec_bindings_size(&exchange->spec));
    }
    HASH_EACH (const struct namespace_usage, of, catalog->index->namespaces) {
        struct usage *sum = hash_remove(sums, span_of(of->name));
        is_right &= sums_agree(sum, &of->usage);
        mem_free(sum);
    }
    hash_destroy(&sums);
    return is_right && sums_agree(&cluster, &catalog->index->cluster);
}

bool index_is_exact_if_due(const struct catalog *catalog)
{
    struct catalog_index *self = catalog->index;
    size_t objects = self->cluster.all[CATALOG_STREAMS] + self->cluster.all[CATALOG_GROUPS] +
                     hash_count(catalog->exchanges);
    self->unchecked = self->unchecked < objects / 4 ? self->unchecked + 1 : 0;
    return self->unchecked != 0 || index_is_exact(catalog);
}
