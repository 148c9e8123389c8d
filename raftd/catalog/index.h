/* catalog_index: spares commands a search of all streams or groups. It has what each namespace
 * uses, the deleted streams by name and by age, the groups by their dead-letter stream, and the
 * subjects. Only for the files of the catalogue. */
#ifndef RAFTD_CATALOG_INDEX_H
#define RAFTD_CATALOG_INDEX_H

#include "common/base/heap.h"
#include "raftd/catalog/items.h"

struct catalog;

/* What some streams and their groups use. `all` includes `deleted`. */
struct usage {
    uint64_t all[CATALOG_RESOURCES];
    uint64_t deleted[CATALOG_RESOURCES];
    struct heap by_age; /* the deleted streams, oldest deletion first */
};

struct namespace_usage {
    struct usage usage;
    struct heap queues; /* those of usage.by_age that are queues */
    char name[];
};

/* The entry of a deleted stream. */
struct deleted_stream {
    struct catalog_stream *stream;
    uint64_t since_us;
    uint64_t due_us; /* the end of its grace period, by the steady clock */
    uint64_t name_hash;
    struct list namesakes;
    struct heap_node by_due, in_cluster, in_namespace, in_queues;
};

struct catalog_index {
    struct usage cluster; /* with the bindings of exchanges */
    struct hash *namespaces;
    struct heap by_due;
    struct hash64 *deleted;      /* a list of struct deleted_stream for each hash of a name */
    struct hash64 *dead_letters; /* a list of groups for each hash of their dlq.stream */
    struct subject_index *subjects;
    uint64_t unchecked; /* calls of index_is_exact_if_due since it has counted */
};

struct catalog_index *index_new(void);
/* Every object must have been removed. */
void index_destroy(struct catalog_index **self);

/* The object is new or has changed. One that is not in the catalogue's tables is ignored. */
void index_put_stream(const struct catalog *catalog, const struct catalog_stream *given);
void index_put_group(const struct catalog *catalog, const struct catalog_group *given);
void index_put_exchange(const struct catalog *catalog, const struct catalog_exchange *given);
/* Remove a stream's groups before the stream. */
void index_remove_stream(struct catalog_index *self, struct catalog_stream *stream);
void index_remove_group(struct catalog_index *self, struct catalog_group *group);
void index_remove_exchange(struct catalog_index *self, struct catalog_exchange *exchange);

/* Both lists may have objects of other names, too. The first one links deleted_stream.namesakes,
 * the second one catalog_group.dlq_link. */
const struct list *index_deleted(const struct catalog_index *self, struct span namespace_,
                                 struct span name);
const struct list *index_dead_letters(const struct catalog_index *self, struct span namespace_,
                                      struct span name);

/* The bytes that count towards the limits of filters and of bindings. Short ones are free. */
uint64_t index_filter_bytes(const struct spec *group);
uint64_t index_binding_bytes(size_t size);

/* Are the numbers of objects right? index_is_exact counts everything again. */
bool index_has_all(const struct catalog *catalog);
bool index_is_exact(const struct catalog *catalog);
/* The same, but a larger catalogue is counted less often, so a call costs the same on average. */
bool index_is_exact_if_due(const struct catalog *catalog);

#endif
