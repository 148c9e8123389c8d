/* results: see the header. Owns the replies. Must never drop a result, nor an origin's `oldest`,
 * while an attempt of that change can still be begun. */
#include "common/replica/results.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/fields.h"
#include "common/wire/stamp.view.h"

enum { PRUNE_EVERY_MS = 1000 };

struct results {
    struct hash64 *origins;
    struct hash *changes; /* by their key */
    uint64_t prune_due_ms;
};

struct origin {
    uint64_t id;
    uint64_t oldest;
    uint64_t life_ms;    /* the longest of its changes */
    uint64_t until_ms;   /* the latest of its changes, also of those that `oldest` has passed */
    struct list changes; /* by rising number */
    size_t count;        /* of `changes` */
    size_t bytes;        /* of their replies */
};

struct change_key {
    uint64_t origin;
    uint64_t number;
};

struct change {
    struct list link;
    struct origin *origin;
    struct change_key key;
    bool has_result; /* false: the change has only begun */
    uint64_t life_ms;
    uint64_t until_ms;
    int status;
    uint32_t type;
    uint8_t *reply;
    size_t reply_size;
};

static struct span key_span(const struct change_key *key)
{
    return span_make(key, sizeof(*key));
}

static struct change *change_find(const struct results *self, const struct stamp *stamp)
{
    struct change_key key = {stamp->origin, stamp->number};
    return self != NULL ? hash_get(self->changes, key_span(&key)) : NULL;
}

static void change_drop(struct results *self, struct change *change)
{
    (void) hash_remove(self->changes, key_span(&change->key)); /* it is in the table */
    list_remove(&change->link);
    change->origin->count--;
    change->origin->bytes -= change->reply_size;
    mem_free(change->reply);
    mem_free(change);
}

static struct origin *origin_ensure(struct results **self, uint64_t id)
{
    if (*self == NULL) {
        *self = MEM_NEW(struct results);
        (*self)->origins = hash64_new();
        (*self)->changes = hash_new();
    }
    struct origin *origin = hash64_get((*self)->origins, id);
    if (origin == NULL) {
        origin = MEM_NEW(struct origin);
        origin->id = id;
        list_init(&origin->changes);
        (void) hash64_put((*self)->origins, id, origin); /* it is new */
    }
    return origin;
}

static struct change *change_ensure(struct results *self, struct origin *origin, uint64_t number)
{
    struct change_key key = {origin->id, number};
    struct change *change = hash_get(self->changes, key_span(&key));
    if (change != NULL) {
        return change;
    }
    change = MEM_NEW(struct change);
    change->key = key;
    change->origin = origin;
    origin->count++;
    struct list *next = &origin->changes; /* numbers mostly come in order */
    while (next->previous != &origin->changes &&
           LIST_ENTRY(next->previous, struct change, link)->key.number > number) {
        next = next->previous;
    }
    list_insert_before(next, &change->link);
    (void) hash_put(self->changes, key_span(&change->key), change); /* it is new */
    return change;
}

/* Keep the origin for at least this life. Returns the end of the life. */
static uint64_t origin_prolong(struct origin *origin, uint64_t life_ms, uint64_t now_ms)
{
    uint64_t bounded_ms = life_ms != 0 ? min_u64(life_ms, UINT64_MAX / 4) : STAMP_LIFE_MS_MAX;
    uint64_t until_ms = now_ms + bounded_ms + bounded_ms / 64 + RESULTS_SPARE_MS;
    origin->life_ms = max_u64(origin->life_ms, bounded_ms);
    origin->until_ms = max_u64(origin->until_ms, until_ms);
    return until_ms;
}

static void result_keep(struct results *self, struct origin *origin, const struct stamp *stamp,
                        const struct result *result, uint64_t now_ms)
{
    struct change *change = change_ensure(self, origin, stamp->number);
    struct span reply = result->reply;
    uint8_t *copy = reply.size != 0 ? mem_copy(reply.data, reply.size) : NULL;
    origin->bytes = origin->bytes - change->reply_size + reply.size;
    mem_free(change->reply);
    change->reply = copy;
    change->reply_size = reply.size;
    change->has_result = true;
    change->life_ms = stamp->life_ms;
    change->until_ms = origin_prolong(origin, stamp->life_ms, now_ms);
    change->status = result->status;
    change->type = result->type;
}

enum result_state results_find(const struct results *self, const struct stamp *stamp,
                               struct result *ret_result)
{
    const struct origin *origin = self != NULL ? hash64_get(self->origins, stamp->origin) : NULL;
    if (origin == NULL) {
        return RESULT_NEW;
    }
    if (stamp->number < origin->oldest) {
        return RESULT_ENDED;
    }
    const struct change *change = change_find(self, stamp);
    if (change != NULL && !change->has_result) {
        return RESULT_BEGUN;
    }
    if (change != NULL) {
        *ret_result = (struct result){change->status, change->type,
                                      span_make(change->reply, change->reply_size)};
        return RESULT_KNOWN;
    }
    /* A change whose `oldest` drops a result is admitted: only such changes make room early. */
    const struct change *first = LIST_PEEK(&origin->changes, struct change, link);
    bool makes_room = first != NULL && first->has_result && first->key.number < stamp->oldest;
    bool is_full = origin->count >= RESULTS_COUNT_MAX || origin->bytes >= RESULTS_BYTES_MAX;
    return is_full && !makes_room ? RESULT_FULL : RESULT_NEW;
}

void results_put(struct results **self, const struct stamp *stamp, const struct result *result,
                 uint64_t now_ms)
{
    if (stamp->origin == 0) {
        return;
    }
    struct origin *origin = origin_ensure(self, stamp->origin);
    result_keep(*self, origin, stamp, result, now_ms);
    origin->oldest = max_u64(origin->oldest, stamp->oldest);
    LIST_EACH (struct change, change, &origin->changes, link) {
        if (change->key.number >= origin->oldest) {
            break;
        }
        change_drop(*self, change);
    }
    results_prune(self, now_ms);
}

void results_begin(struct results **self, const struct stamp *stamp)
{
    if (stamp->origin != 0) {
        struct origin *origin = origin_ensure(self, stamp->origin);
        (void) change_ensure(*self, origin, stamp->number); /* a new change has no result */
    }
}

void results_abandon(struct results *self, const struct stamp *stamp)
{
    struct change *change = change_find(self, stamp);
    if (change != NULL && !change->has_result) {
        change_drop(self, change);
    }
}

void results_prune(struct results **self, uint64_t now_ms)
{
    struct results *table = *self;
    if (table == NULL || now_ms < table->prune_due_ms) {
        return;
    }
    table->prune_due_ms = now_ms + PRUNE_EVERY_MS;
    HASH64_EACH (struct origin, origin, table->origins) {
        LIST_EACH (struct change, change, &origin->changes, link) {
            if (change->has_result && change->until_ms <= now_ms) {
                change_drop(table, change);
            }
        }
        if (list_is_empty(&origin->changes) && origin->until_ms <= now_ms) {
            mem_free(hash64_remove(table->origins, origin->id));
        }
    }
    (void) hash_shrink(table->changes); /* it may be small enough */
    if (hash64_count(table->origins) == 0) {
        results_destroy(self);
    }
}

static void origin_write(const struct origin *origin, struct buf *out)
{
    size_t begin = pb_begin(out, KEPT_RESULTS__ORIGINS);
    VIEW_WRITE(out, kept_origin, .origin = origin->id, .oldest = origin->oldest,
               .life_ms = origin->life_ms);
    LIST_EACH (struct change, change, &origin->changes, link) {
        if (change->has_result) {
            VIEW_WRITE(out, kept_origin,
                       WITH_MESSAGE(results, kept_result, .number = change->key.number,
                                    .life_ms = change->life_ms, .error = (uint32_t) -change->status,
                                    .type = change->type,
                                    .reply = span_make(change->reply, change->reply_size)));
        }
    }
    pb_end(out, begin);
}

static int compare_ids(const void *one, const void *other)
{
    uint64_t first = *(const uint64_t *) one;
    uint64_t second = *(const uint64_t *) other;
    return (first > second) - (first < second);
}

void results_write(const struct results *self, struct buf *out)
{
    if (self == NULL) {
        return;
    }
    uint64_t *ids = MEM_NEW_ARRAY(hash64_count(self->origins), uint64_t);
    size_t count = 0;
    HASH64_EACH (struct origin, origin, self->origins) {
        if (origin->until_ms != 0) { /* otherwise its first change has only begun */
            ids[count++] = origin->id;
        }
    }
    qsort(ids, count, sizeof(ids[0]), compare_ids);
    for (size_t i = 0; i < count; i++) {
        origin_write(hash64_get(self->origins, ids[i]), out);
    }
    mem_free(ids);
}

static int origin_read(struct results **self, struct span bytes, uint64_t now_ms)
{
    struct kept_origin_view kept;
    if (kept_origin_view_read(bytes, &kept) != 0 || kept.origin == 0) {
        return ERR_BAD_FORMAT;
    }
    struct origin *origin = origin_ensure(self, kept.origin);
    origin->oldest = kept.oldest;
    (void) origin_prolong(origin, kept.life_ms, now_ms); /* only results need the end */
    for (struct span item; view_next_bytes(&kept.results, &item);) {
        struct kept_result_view view;
        if (kept_result_view_read(item, &view) != 0 || view.error > INT32_MAX) {
            return ERR_BAD_FORMAT;
        }
        result_keep(*self, origin, &(struct stamp){.number = view.number, .life_ms = view.life_ms},
                    &(struct result){-(int) view.error, view.type, view.reply}, now_ms);
    }
    return 0;
}

int results_read(struct results **self, struct span bytes, uint64_t now_ms)
{
    struct kept_results_view kept;
    if (kept_results_view_read(bytes, &kept) != 0) {
        return ERR_BAD_FORMAT;
    }
    struct results *table = NULL;
    for (struct span item; view_next_bytes(&kept.origins, &item);) {
        int error = origin_read(&table, item, now_ms);
        if (error != 0) {
            results_destroy(&table);
            return error;
        }
    }
    results_destroy(self);
    *self = table;
    return 0;
}

void results_destroy(struct results **self)
{
    if (*self == NULL) {
        return;
    }
    HASH_EACH (struct change, change, (*self)->changes) {
        mem_free(change->reply);
    }
    hash_destroy_all(&(*self)->changes);
    hash64_destroy_all(&(*self)->origins);
    MEM_FREE(*self);
}
