/* exchanges: see the header. Owns its entries: a table, and a sorted list that is made for paging.
 * Must never keep a span of a message. */
#include "frontd/catalog/exchanges.h"

#include <stdlib.h>

#include "common/base/buf.h"
#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/name.h"
#include "common/base/search.h"
#include "common/wire/bindings.h"
#include "common/wire/catalog.view.h"

#include "frontd/catalog/observer.h"

struct exchange_entry {
    struct catalog_exchange view;
    struct buf bytes; /* key "namespace/name", then the spec; the view's spans point into it */
    struct span key;
    uint64_t generation;
};

struct catalog_exchanges {
    struct hash *by_key;            /* table of struct exchange_entry; owns them */
    struct exchange_entry **sorted; /* NULL until needed */
    const struct catalog_observer *observer;
};

struct catalog_exchanges *catalog_exchanges_new(const struct catalog_observer *observer)
{
    struct catalog_exchanges *self = MEM_NEW(struct catalog_exchanges);
    self->by_key = hash_new();
    self->observer = observer;
    return self;
}

static void announce(const struct catalog_exchanges *self, const struct exchange_entry *entry,
                     bool has_come)
{
    if (self->observer->on_exchange != NULL) {
        self->observer->on_exchange(self->observer->ud, &entry->view, has_come);
    }
}

static void exchange_entry_remove(struct catalog_exchanges *self, struct exchange_entry *entry)
{
    announce(self, entry, false);
    MEM_FREE(self->sorted);
    (void) hash_remove(self->by_key, entry->key);
    line_set_destroy(&entry->view.bindings);
    buf_release(&entry->bytes);
    mem_free(entry);
}

void catalog_exchanges_destroy(struct catalog_exchanges **self)
{
    if (*self != NULL) {
        catalog_exchanges_sweep(*self, UINT64_MAX); /* no entry has this generation */
        mem_free((*self)->sorted);
        hash_destroy(&(*self)->by_key);
        MEM_FREE(*self);
    }
}

static struct exchange_entry *exchange_entry_find(const struct catalog_exchanges *self,
                                                  struct span namespace_, struct span name)
{
    LOCAL_BUF(key);
    name_join(&key, namespace_, name);
    return hash_get(self->by_key, buf_span(&key));
}

int catalog_exchanges_put(struct catalog_exchanges *self, struct span message, uint64_t generation)
{
    if (catalog_exchanges_drop(self, message) != 0) {
        return ERR_PROTOCOL;
    }
    struct catalog_exchange_view view = catalog_exchange_view(message);
    struct exchange_entry *entry = MEM_NEW(struct exchange_entry);
    name_join(&entry->bytes, view.namespace_, view.name);
    size_t key_size = entry->bytes.size;
    struct span lines = exchange_spec_view(view.spec).bindings;
    const uint8_t *bytes = bindings_put_spec(&entry->bytes, view.spec, span_of("")).data;
    entry->key = span_make(bytes, key_size);
    entry->view.version = view.version;
    entry->view.created_us = view.created_us;
    entry->view.namespace_ = span_make(bytes, view.namespace_.size);
    entry->view.name = span_make(bytes + view.namespace_.size + 1, view.name.size);
    entry->view.spec = span_after(buf_span(&entry->bytes), key_size);
    entry->view.bindings = lines.size != 0 ? line_set_new(lines) : NULL;
    entry->generation = generation;
    (void) hash_put(self->by_key, entry->key, entry); /* the key was not in the table */
    MEM_FREE(self->sorted);
    announce(self, entry, true);
    return 0;
}

int catalog_exchanges_drop(struct catalog_exchanges *self, struct span message)
{
    struct catalog_exchange_view view;
    if (catalog_exchange_view_read(message, &view) != 0 || view.namespace_.size == 0 ||
        view.name.size == 0) {
        return ERR_PROTOCOL;
    }
    struct exchange_entry *entry = exchange_entry_find(self, view.namespace_, view.name);
    if (entry != NULL) {
        exchange_entry_remove(self, entry);
    }
    return 0;
}

void catalog_exchanges_sweep(struct catalog_exchanges *self, uint64_t generation)
{
    HASH_EACH (struct exchange_entry, entry, self->by_key) {
        if (entry->generation != generation) {
            exchange_entry_remove(self, entry);
        }
    }
}

size_t catalog_exchanges_count(const struct catalog_exchanges *self)
{
    return hash_count(self->by_key);
}

const struct catalog_exchange *catalog_exchanges_find(const struct catalog_exchanges *self,
                                                      struct span namespace_, struct span name)
{
    const struct exchange_entry *entry = exchange_entry_find(self, namespace_, name);
    return entry != NULL ? &entry->view : NULL;
}

const struct catalog_exchange *catalog_exchanges_walk(const struct catalog_exchanges *self,
                                                      size_t *cursor)
{
    const struct exchange_entry *entry = hash_next(self->by_key, cursor);
    return entry != NULL ? &entry->view : NULL;
}

/* --- in order of name --- */

static int exchange_compare(const struct exchange_entry *entry, struct span namespace_,
                            struct span name)
{
    int order = span_compare(entry->view.namespace_, namespace_);
    return order != 0 ? order : span_compare(entry->view.name, name);
}

static int exchange_order(const void *a, const void *b)
{
    const struct catalog_exchange *other = &(*(struct exchange_entry *const *) b)->view;
    return exchange_compare(*(struct exchange_entry *const *) a, other->namespace_, other->name);
}

static void exchanges_sort(struct catalog_exchanges *self)
{
    size_t count = 0;
    if (self->sorted != NULL) {
        return;
    }
    self->sorted = MEM_NEW_ARRAY(hash_count(self->by_key), struct exchange_entry *);
    HASH_EACH (struct exchange_entry, entry, self->by_key) {
        self->sorted[count++] = entry;
    }
    qsort(self->sorted, count, sizeof(struct exchange_entry *), exchange_order);
}

const struct catalog_exchange *catalog_exchanges_next(struct catalog_exchanges *self,
                                                      struct span namespace_, struct span after,
                                                      struct span prefix)
{
    size_t at = 0;
    exchanges_sort(self);
    SEARCH_SORTED(at, hash_count(self->by_key),
                  exchange_compare(self->sorted[at], namespace_, after) <= 0 ||
                      exchange_compare(self->sorted[at], namespace_, prefix) < 0);
    if (at == hash_count(self->by_key)) {
        return NULL;
    }
    const struct catalog_exchange *found = &self->sorted[at]->view;
    return span_equal(found->namespace_, namespace_) && span_begins_with(found->name, prefix)
               ? found
               : NULL;
}
