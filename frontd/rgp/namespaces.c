/* namespaces: see the header. Copies the names, so the catalogue may change afterwards. */
#include "frontd/rgp/namespaces.h"

#include <stdlib.h>
#include <string.h>

#include "common/access/users.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/base/name.h"

#include "frontd/catalog/catalog.h"
#include "frontd/session/auth.h"

struct finding {
    const struct session *session;
    struct hash *by_name;       /* struct namespace_use */
    struct namespace_use other; /* counts what the client may not know of */
};

static struct namespace_use *use_of(struct finding *self, struct span name)
{
    if ((self->session->who.verbs & ACCESS_OPERATE) == 0 &&
        !span_equal(name, self->session->namespace_)) {
        return &self->other;
    }
    struct namespace_use *use = hash_get(self->by_name, name);
    if (use == NULL) {
        use = MEM_NEW(struct namespace_use);
        use->name = mem_text(name.data, name.size);
        (void) hash_put(self->by_name, span_of(use->name), use); /* it was not in the table */
    }
    return use;
}

static void count_all(struct finding *self)
{
    const struct catalog *catalog = self->session->frontd->catalog;
    const struct users *users = catalog_users(catalog);
    const struct catalog_stream *stream = NULL;
    const struct catalog_exchange *exchange = NULL;
    bool is_operator = (self->session->who.verbs & ACCESS_OPERATE) != 0;
    /* is listed even if it is empty */
    (void) use_of(self, is_operator ? span_of(NAME_NAMESPACE) : self->session->namespace_);
    for (size_t cursor = 0; (stream = catalog_walk_streams(catalog, &cursor)) != NULL;) {
        struct namespace_use *use = use_of(self, stream->namespace_);
        bool is_seen = auth_sees(self->session, stream->name);
        use->streams += is_seen;
        use->groups += is_seen ? stream->group_count : 0;
        use->hides_streams = use->hides_streams || !is_seen;
    }
    for (size_t cursor = 0; (stream = catalog_next_deleted(catalog, &cursor)) != NULL;) {
        (void) use_of(self, stream->namespace_); /* is listed, but not counted */
    }
    for (size_t cursor = 0; (exchange = catalog_walk_exchanges(catalog, &cursor)) != NULL;) {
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
    return strcmp((*(struct namespace_use *const *) a)->name,
                  (*(struct namespace_use *const *) b)->name);
}

void namespaces_find(struct namespaces *self, const struct session *session)
{
    struct finding finding = {.session = session, .by_name = hash_new()};
    struct namespace_use *use = NULL;
    count_all(&finding);
    self->items = MEM_NEW_ARRAY(hash_count(finding.by_name) + 1, struct namespace_use *);
    for (size_t cursor = 0; (use = hash_next(finding.by_name, &cursor)) != NULL;) {
        self->items[self->count++] = use;
    }
    qsort((void *) self->items, self->count, sizeof(struct namespace_use *), by_name);
    hash_destroy(&finding.by_name);
}

void namespaces_release(struct namespaces *self)
{
    for (size_t i = 0; i < self->count; i++) {
        mem_free(self->items[i]->name);
        mem_free(self->items[i]);
    }
    mem_free((void *) self->items);
    *self = (struct namespaces){0};
}
