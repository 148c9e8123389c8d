/* proposals: see the header. Owns the entries; answers nothing itself. */
#include "raftd/base/proposals.h"

#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"

struct asks {
    struct list all; /* list of asks, sorted by index */
    size_t count;
    struct hash *by_key; /* the first ask for each name; the others are in its same_key */
};

struct asks *asks_new(void)
{
    struct asks *self = MEM_NEW(struct asks);
    list_init(&self->all);
    self->by_key = hash_new();
    return self;
}

size_t asks_count(const struct asks *self)
{
    return self->count;
}

bool asks_is_full(const struct asks *self)
{
    return self->count >= ASKS_MAX;
}

bool asks_has_key(const struct asks *self, struct span key)
{
    return hash_get(self->by_key, key) != NULL;
}

void asks_add(struct asks *self, uint64_t index, uint64_t ticket, struct span key)
{
    struct ask *ask = MEM_NEW(struct ask);
    ask->index = index;
    ask->ticket = ticket;
    ask->key = mem_text(key.data, key.size);
    list_init(&ask->same_key);
    struct ask *first = hash_get(self->by_key, key);
    if (first != NULL) {
        list_push_back(&first->same_key, &ask->same_key);
    } else {
        (void) hash_put(self->by_key, span_of(ask->key), ask); /* the key is new */
    }
    list_push_back(&self->all, &ask->link);
    self->count++;
}

static void asks_drop(struct asks *self, struct ask *ask)
{
    struct span key = span_of(ask->key);
    if (hash_get(self->by_key, key) == ask) {
        (void) hash_remove(self->by_key, key); /* cannot fail: the key is in the table */
        if (list_is_linked(&ask->same_key)) {
            struct ask *next = LIST_ENTRY(ask->same_key.next, struct ask, same_key);
            /* the key was removed just above */
            (void) hash_put(self->by_key, span_of(next->key), next);
        }
    }
    list_remove(&ask->same_key);
    list_remove(&ask->link);
    self->count--;
    mem_free(ask->key);
    mem_free(ask);
}

bool asks_take(struct asks *self, uint64_t index, uint64_t *ret_ticket)
{
    if (list_is_empty(&self->all)) {
        return false;
    }
    struct ask *first = LIST_ENTRY(self->all.next, struct ask, link);
    INVARIANT(first->index >= index); /* asks are answered in order */
    if (first->index != index) {
        return false;
    }
    *ret_ticket = first->ticket;
    asks_drop(self, first);
    return true;
}

bool asks_take_any(struct asks *self, uint64_t first, uint64_t last, uint64_t *ret_ticket)
{
    LIST_EACH (struct ask, ask, &self->all, link) {
        if (ask->index >= first && ask->index <= last) {
            *ret_ticket = ask->ticket;
            asks_drop(self, ask);
            return true;
        }
    }
    return false;
}

void asks_destroy(struct asks **self)
{
    if (*self == NULL) {
        return;
    }
    LIST_EACH (struct ask, ask, &(*self)->all, link) {
        asks_drop(*self, ask);
    }
    hash_destroy(&(*self)->by_key);
    MEM_FREE(*self);
}
