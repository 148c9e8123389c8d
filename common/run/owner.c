/* owner: a list of what must be ended, newest first. See owner.h. */
#include "common/run/owner.h"

/* One registration. The members for other kinds are NULL. */
struct owned {
    struct owned *older;
    owner_end_fn *end;
    void *object;
    struct wheel_timer *timer;
    struct buf *buf;
    struct hash *hash;
    struct hash64 *hash64;
    owner_end_fn *free_value;
    void *memory;
};

struct owner {
    struct loop *loop;
    struct owned *newest;
};

struct owner *owner_new(struct loop *loop)
{
    struct owner *self = MEM_NEW(struct owner);
    self->loop = loop;
    return self;
}

static struct owned *owner_add(struct owner *self, struct owned owned)
{
    owned.older = self->newest;
    self->newest = mem_copy(&owned, sizeof(owned));
    return self->newest;
}

void *owner_memory(struct owner *self, void *memory)
{
    return owner_add(self, (struct owned){.memory = memory})->memory;
}

void owner_timer(struct owner *self, struct wheel_timer *timer, wheel_fire_fn *fire, void *ud)
{
    wheel_timer_init(timer, fire, ud);
    owner_add(self, (struct owned){.timer = timer});
}

void owner_buf(struct owner *self, struct buf *buf)
{
    owner_add(self, (struct owned){.buf = buf});
}

struct hash *owner_hash(struct owner *self, owner_end_fn *free_value)
{
    return owner_add(self, (struct owned){.hash = hash_new(), .free_value = free_value})->hash;
}

struct hash64 *owner_hash64(struct owner *self, owner_end_fn *free_value)
{
    struct owned table = {.hash64 = hash64_new(), .free_value = free_value};
    return owner_add(self, table)->hash64;
}

void owner_on_end(struct owner *self, owner_end_fn *end, void *object)
{
    owner_add(self, (struct owned){.end = end, .object = object});
}

static void *next_value(const struct owned *table, size_t *cursor)
{
    return table->hash != NULL ? hash_next(table->hash, cursor)
                               : hash64_next(table->hash64, cursor);
}

static void free_newest(struct owner *self)
{
    struct owned *owned = self->newest;
    void *value = NULL;
    self->newest = owned->older;
    if (owned->timer != NULL) {
        wheel_cancel(loop_wheel(self->loop), owned->timer);
    }
    if (owned->buf != NULL) {
        buf_release(owned->buf);
    }
    for (size_t at = 0; owned->free_value != NULL && (value = next_value(owned, &at)) != NULL;) {
        owned->free_value(value);
    }
    hash_destroy(&owned->hash);
    hash64_destroy(&owned->hash64);
    mem_free(owned->memory);
    mem_free(owned);
}

void owner_destroy(struct owner **self)
{
    struct owner *owner = *self;
    *self = NULL; /* now, because the pointer may be in the owner's memory */
    if (owner == NULL) {
        return;
    }
    for (const struct owned *each = owner->newest; each != NULL; each = each->older) {
        if (each->end != NULL) {
            each->end(each->object);
        }
    }
    while (owner->newest != NULL) {
        free_newest(owner);
    }
    mem_free(owner);
}
