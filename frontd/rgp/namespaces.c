/* namespaces: finds the namespaces that are in use. The catalogue has no list of them: a namespace
 * exists as soon as something belongs to it. */
#include "frontd/rgp/handle.h"

#include <stdlib.h>

#include "common/access/users.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/name.h"

#include "frontd/catalog/catalog.h"
#include "frontd/session/auth.h"

struct finding {
    const struct session *session;
    struct hash *by_name;        /* struct list_item_view */
    struct list_item_view other; /* counts what the client may not know of */
};

static struct list_item_view *use_of(struct finding *self, struct span name)
{
    if ((self->session->who.verbs & ACCESS_OPERATE) == 0 &&
        !span_equal(name, self->session->namespace_)) {
        return &self->other;
    }
    struct list_item_view *use = hash_get(self->by_name, name);
    if (use == NULL) {
        use = MEM_NEW(struct list_item_view);
        use->name = name;
        (void) hash_put(self->by_name, name, use); /* it was not in the table */
    }
    return use;
}

static void count_all(struct finding *self)
{
    const struct catalog *catalog = self->session->frontd->catalog;
    const struct users *users = catalog_users(catalog);
    bool is_operator = (self->session->who.verbs & ACCESS_OPERATE) != 0;
    /* is listed even if it is empty */
    (void) use_of(self, is_operator ? span_of(NAME_NAMESPACE) : self->session->namespace_);
    struct list_item_view *use = &self->other;
    WALK_EACH (const struct catalog_stream, stream, catalog_walk_streams, catalog) {
        use = span_equal(use->name, stream->namespace_) ? use : use_of(self, stream->namespace_);
        bool is_seen = auth_sees(self->session, stream->name);
        use->streams += is_seen;
        use->groups += is_seen ? stream->group_count : 0;
        use->hides_streams = use->hides_streams || !is_seen;
    }
    WALK_EACH (const struct catalog_stream, stream, catalog_next_deleted, catalog) {
        (void) use_of(self, stream->namespace_); /* is listed, but not counted */
    }
    WALK_EACH (const struct catalog_exchange, exchange, catalog_walk_exchanges, catalog) {
        use_of(self, exchange->namespace_)->exchanges++;
    }
    for (size_t i = 0; i < users_count(users); i++) {
        use_of(self, span_of(users_at(users, i)->namespace_))->users++;
    }
    for (size_t i = 0; i < users_quota_count(users); i++) {
        (void) use_of(self, span_of(users_quota_at(users, i)->namespace_)); /* is listed */
    }
}

static int by_name(const void *a, const void *b)
{
    return span_compare(((const struct list_item_view *) a)->name,
                        ((const struct list_item_view *) b)->name);
}

struct list_item_view *namespaces_find(const struct session *session, size_t *ret_count)
{
    struct finding finding = {.session = session, .by_name = hash_new()};
    count_all(&finding);
    *ret_count = hash_count(finding.by_name);
    struct list_item_view *items = MEM_NEW_ARRAY(*ret_count, struct list_item_view);
    for (size_t i = 0, cursor = 0; i < *ret_count; i++) {
        struct list_item_view *use = hash_next(finding.by_name, &cursor);
        items[i] = *use;
        mem_free(use);
    }
    qsort(items, *ret_count, sizeof(items[0]), by_name);
    hash_destroy(&finding.by_name);
    return items;
}
