/* selection_cache: see the header. Owns the selections. Must never drop the two selections that
 * were kept last, because their caller still uses them. */
#include "logd/keys/selection_cache.h"

#include "logd/base/core.h"

enum {
    BUCKETS = 1024,
    BYTES_MAX = 8 << 20, /* a selection takes one bit for each offset */
    UNUSED_MS = 120000,  /* longer than the usual interval of a monitor */
};

struct selections {
    struct loop *loop;
    struct cached_selection *unkept; /* may be NULL */
    struct list used;                /* the least recently used selection first */
    uint64_t bytes;
    struct wheel_timer timer;
    struct list buckets[BUCKETS];
};

static struct list *bucket_of(struct selections *self, struct span name)
{
    return &self->buckets[hash_bytes(name, 0) % BUCKETS];
}

void selection_cache_drop(struct selections *self, struct cached_selection *item)
{
    self->unkept = item == self->unkept ? NULL : self->unkept;
    self->bytes -= item->bytes;
    list_remove(&item->of_bucket);
    list_remove(&item->of_use);
    buf_release(&item->name);
    buf_release(&item->next_key);
    mem_free(item->selection.bits);
    mem_free(item);
}

static void drop_unkept(struct selections *self)
{
    if (self->unkept != NULL) {
        selection_cache_drop(self, self->unkept);
    }
}

struct cached_selection *selection_cache_new(struct selections *self)
{
    drop_unkept(self);
    self->unkept = MEM_NEW(struct cached_selection);
    list_init(&self->unkept->of_bucket);
    list_init(&self->unkept->of_use);
    return self->unkept;
}

void selection_cache_keep(struct selections *self, struct cached_selection *item, struct span name)
{
    if (item == self->unkept) {
        self->unkept = NULL;
        buf_append(&item->name, name);
        list_push_back(bucket_of(self, name), &item->of_bucket);
    }
    self->bytes -= item->bytes;
    item->bytes = sizeof(*item) + item->name.capacity + item->selection.words * sizeof(uint64_t);
    self->bytes += item->bytes;
    item->used_ms = loop_now_ms(self->loop);
    list_move_back(&self->used, &item->of_use);
    LIST_EACH (struct cached_selection, old, &self->used, of_use) {
        if (self->bytes <= BYTES_MAX || old == item || old->of_use.next == &item->of_use) {
            break;
        }
        selection_cache_drop(self, old);
    }
    loop_timer_ensure(self->loop, &self->timer, UNUSED_MS);
}

/* A selection that has the offset is better than a selection that ends before it. */
static bool is_better(const struct cached_selection *one, const struct cached_selection *other,
                      uint64_t from)
{
    bool has_offset = from < one->selection.end;
    return has_offset != (from < other->selection.end) ? has_offset : one->as_of > other->as_of;
}

struct cached_selection *selection_cache_find(struct selections *self, struct span name,
                                              uint64_t from, uint64_t end)
{
    struct cached_selection *best = NULL;
    struct list *bucket = bucket_of(self, name);
    LIST_EACH (struct cached_selection, item, bucket, of_bucket) {
        if (item->selection.first <= from && from <= item->selection.end && item->as_of <= end &&
            span_equal(buf_span(&item->name), name) &&
            (best == NULL || is_better(item, best, from))) {
            best = item;
        }
    }
    return best;
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    struct selections *self = ud;
    LIST_EACH (struct cached_selection, item, &self->used, of_use) {
        if (loop_now_ms(self->loop) - item->used_ms < UNUSED_MS) {
            loop_timer_start(self->loop, timer, UNUSED_MS);
            return;
        }
        selection_cache_drop(self, item);
    }
}

static void on_end(void *ud)
{
    struct selections *self = ud;
    drop_unkept(self);
    LIST_EACH (struct cached_selection, item, &self->used, of_use) {
        selection_cache_drop(self, item);
    }
}

struct selections *selections_new(struct logd *logd)
{
    struct selections *self = OWNER_NEW(logd->owner, struct selections);
    self->loop = logd->loop;
    list_init(&self->used);
    for (size_t i = 0; i < BUCKETS; i++) {
        list_init(&self->buckets[i]);
    }
    owner_timer(logd->owner, &self->timer, on_timer, self);
    owner_on_end(logd->owner, on_end, self);
    return self;
}
