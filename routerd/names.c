/* names: see the header. Owns a record for each name, in a hash table by namespace and name, and in
 * a list for each frontd, oldest first. */
#include "routerd/names.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"

struct name {
    struct list of_row;
    struct name_owner owner;
    uint32_t generation;
    uint32_t size;
    uint8_t key[]; /* one byte for the length of the namespace, the namespace, the name */
};

struct names {
    const uint32_t *floors;
    uint64_t names_max;
    struct hash *by_key;
    unsigned row_count; /* only these rows are initialised */
    struct list rows[TABLE_FRONTDS_MAX];
};

struct names *names_new(const uint32_t *floors, uint64_t names_max)
{
    struct names *self = MEM_NEW(struct names);
    self->floors = floors;
    self->names_max = names_max;
    self->by_key = hash_new();
    return self;
}

static void name_remove(struct names *self, struct name *name)
{
    (void) hash_remove(self->by_key, span_make(name->key, name->size));
    list_remove(&name->of_row);
    mem_free(name);
}

void names_destroy(struct names **self)
{
    if (*self == NULL) {
        return;
    }
    for (unsigned i = 0; i < (*self)->row_count; i++) {
        LIST_EACH (struct name, name, &(*self)->rows[i], of_row) {
            name_remove(*self, name);
        }
    }
    hash_destroy(&(*self)->by_key);
    MEM_FREE(*self);
}

struct span name_key(struct span namespace_, struct span name, uint8_t out[NAME_KEY_MAX])
{
    INVARIANT(namespace_.size <= NAME_BYTES_MAX && name.size <= NAME_BYTES_MAX);
    out[0] = (uint8_t) namespace_.size;
    span_copy(out + 1, namespace_);
    span_copy(out + 1 + namespace_.size, name);
    return span_make(out, 1 + namespace_.size + name.size);
}

static bool name_is_dead(const struct names *self, const struct name *name)
{
    return generation_is_before(name->generation, self->floors[name->owner.frontd]);
}

static bool name_is_of(const struct name *name, const struct name_owner *owner)
{
    return name->owner.frontd == owner->frontd && name->owner.request == owner->request;
}

int names_claim(struct names *self, struct span namespace_, struct span name,
                const struct name_owner *owner, uint32_t generation)
{
    uint8_t bytes[NAME_KEY_MAX];
    struct span key = name_key(namespace_, name, bytes);
    struct name *found = hash_get(self->by_key, key);
    if (found != NULL && !name_is_dead(self, found) && !name_is_of(found, owner)) {
        return ERR_RS_IN_USE;
    }
    if (found == NULL) {
        if (hash_count(self->by_key) >= self->names_max) {
            return ERR_QUOTA;
        }
        found = (struct name *) mem_try_new(sizeof(*found) + key.size);
        if (found == NULL) {
            return ERR_NO_MEMORY;
        }
        list_init(&found->of_row);
        found->size = (uint32_t) key.size;
        memcpy(found->key, key.data, key.size);
        (void) hash_put(self->by_key, span_make(found->key, found->size), found);
    }
    found->owner = *owner;
    found->generation = generation;
    while (self->row_count <= owner->frontd) {
        list_init(&self->rows[self->row_count++]);
    }
    list_move_back(&self->rows[owner->frontd], &found->of_row);
    return 0;
}

void names_release(struct names *self, struct span namespace_, struct span name,
                   const struct name_owner *owner)
{
    uint8_t bytes[NAME_KEY_MAX];
    struct name *found = hash_get(self->by_key, name_key(namespace_, name, bytes));
    if (found != NULL && name_is_of(found, owner)) {
        name_remove(self, found);
    }
}

int names_resolve(const struct names *self, struct span namespace_, struct span name,
                  struct name_owner *ret_owner)
{
    uint8_t bytes[NAME_KEY_MAX];
    const struct name *found = hash_get(self->by_key, name_key(namespace_, name, bytes));
    if (found == NULL || name_is_dead(self, found)) {
        return ERR_NOT_FOUND;
    }
    *ret_owner = found->owner;
    return 0;
}

bool names_reap(struct names *self, unsigned frontd)
{
    if (frontd >= self->row_count || list_is_empty(&self->rows[frontd])) {
        return false;
    }
    struct name *oldest = LIST_ENTRY(self->rows[frontd].next, struct name, of_row);
    if (!name_is_dead(self, oldest)) {
        return false;
    }
    name_remove(self, oldest);
    return true;
}

uint64_t names_count(const struct names *self)
{
    return hash_count(self->by_key);
}
