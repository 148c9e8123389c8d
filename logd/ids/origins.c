/* origins: see the header. Must depend on applied entries only, never on a clock or a setting, or
 * replicas would differ. */
#include "logd/ids/origins.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/list.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/gateways/kafka_txn.h"
#include "common/wire/hot.h"
#include "common/wire/log.view.h"

/* Set in the numbers of Kafka's publishes, because an entry has no other sign of them. */
#define KAFKA_BIT (UINT64_C(1) << (HOT_EPOCH_SHIFT - 1))

enum {
    RESTING_MAX = 4096,
    PRODUCERS_MAX = 65536,
    STORED_MAX = 65536, /* stored publishes of one producer */
    /* Limit for all producers together. It is needed because some producers never report which of
     * their publishes were answered, so all of theirs are kept. */
    STORED_TOTAL_MAX = 4 * STORED_MAX,
    CHAINED_KEPT = 5, /* so many earlier publishes with `after` are kept, even if answered */
};

struct producer {
    /* member of origins.by_age or .resting, where the one that was silent for longest is first */
    struct list link;
    uint64_t id;
    uint64_t newest; /* number of the last publish that was stored */
    uint64_t ts_us;
    /* One item for each stored publish, in order of number. Items before the producer's oldest
     * unanswered publish are removed. */
    struct origins_stored *stored;
    size_t first, count, capacity; /* `stored` has `count` items, from `first` on */
    struct origins_txn txn;
    bool rests;
};

struct origins {
    struct hash64 *producers;
    struct list by_age;
    struct list resting;
    size_t resting_count;
    size_t stored; /* number of stored publishes, of all producers together */
    /* Only in the leader: for each producer, the number of its last publish that is proposed and
     * not applied. The table holds numbers in place of pointers. These numbers are not in
     * `producers`, because other replicas do not know them. */
    struct hash64 *proposed;
};

struct origins *origins_new(void)
{
    struct origins *self = MEM_NEW(struct origins);
    self->producers = hash64_new();
    self->proposed = hash64_new();
    list_init(&self->by_age);
    list_init(&self->resting);
    return self;
}

static struct producer *producer_of(struct list *node)
{
    return LIST_ENTRY(node, struct producer, link);
}

static bool producer_is_writer(const struct producer *self)
{
    bool is_kafka =
        (self->newest & KAFKA_BIT) != 0 || self->txn.ended != 0 || self->txn.open != NULL;
    return self->newest != 0 ? is_kafka : self->txn.ended == KAFKA_TXN_ELSEWHERE;
}

/* Make it the newest of its list. */
static void producer_place(struct origins *self, struct producer *producer, bool rests)
{
    INVARIANT(!rests || producer->txn.open == NULL);
    self->resting_count += (size_t) rests - (size_t) producer->rests;
    producer->rests = rests;
    list_move_back(rests ? &self->resting : &self->by_age, &producer->link);
}

static void producer_drop(struct origins *self, struct producer *producer)
{
    (void) hash64_remove(self->producers, producer->id); /* returns `producer` */
    list_remove(&producer->link);
    self->resting_count -= producer->rests;
    self->stored -= producer->count;
    mem_free(producer->stored);
    mem_free(producer);
}

void origins_destroy(struct origins **self)
{
    if (*self == NULL) {
        return;
    }
    HASH64_EACH (struct producer, each, (*self)->producers) {
        producer_drop(*self, each);
    }
    hash64_destroy(&(*self)->producers);
    hash64_destroy(&(*self)->proposed);
    MEM_FREE(*self);
}

static struct producer *producer_get(struct origins *self, uint64_t id)
{
    struct producer *producer = hash64_get(self->producers, id);
    if (producer == NULL) {
        producer = MEM_NEW(struct producer);
        producer->id = id;
        list_push_back(&self->by_age, &producer->link);
        (void) hash64_put(self->producers, id, producer); /* the producer was not in the table */
    }
    return producer;
}

static uint64_t proposed_number(const struct origins *self, uint64_t id)
{
    return (uintptr_t) hash64_get(self->proposed, id);
}

/* --- applying --- */

static void producer_forget_before(struct producer *self, uint64_t number)
{
    while (self->count > 0 &&
           (self->stored[self->first].number < number || self->count >= STORED_MAX)) {
        self->first++;
        self->count--;
    }
}

static void producer_put(struct producer *self, const struct origins_stored *stored)
{
    if (self->first + self->count == self->capacity) {
        if (self->first < self->count || self->capacity == 0) {
            self->capacity = self->capacity == 0 ? 4 : 2 * self->capacity;
            self->stored = mem_resize(self->stored, self->capacity, sizeof(*self->stored));
        }
        memmove(self->stored, self->stored + self->first, self->count * sizeof(*self->stored));
        self->first = 0;
    }
    self->stored[self->first + self->count++] = *stored;
}

void origins_apply(struct origins *self, const struct origin *origin,
                   const struct origins_stored *stored, uint64_t silent_us)
{
    struct producer *producer = producer_get(self, origin->producer);
    if (proposed_number(self, origin->producer) == origin->number) {
        /* the result is a number, so there is nothing to free */
        (void) hash64_remove(self->proposed, origin->producer);
    }
    producer->newest = origin->number;
    self->stored -= producer->count;
    producer_forget_before(producer, origin->oldest);
    producer_put(producer, stored);
    self->stored += producer->count;
    origins_touch(self, origin->producer, stored->ts_us, silent_us);
}

static bool origins_is_full(const struct origins *self)
{
    return hash64_count(self->producers) > PRODUCERS_MAX || self->stored > STORED_TOTAL_MAX;
}

bool origins_has_resting(const struct origins *self)
{
    return self->resting_count != 0;
}

void origins_end_a_rest(struct origins *self, uint64_t silent_us)
{
    struct producer *oldest = self->resting_count != 0 ? producer_of(self->resting.next) : NULL;
    if (oldest != NULL &&
        (self->resting_count > RESTING_MAX || origins_is_full(self) || oldest->ts_us < silent_us)) {
        producer_drop(self, oldest);
    }
}

static void origins_retire(struct origins *self, struct producer *producer)
{
    if (!origins_is_full(self) && producer_is_writer(producer)) {
        producer_place(self, producer, true);
    } else {
        producer_drop(self, producer);
    }
}

void origins_touch(struct origins *self, uint64_t id, uint64_t ts_us, uint64_t silent_us)
{
    struct producer *producer = producer_get(self, id);
    producer->ts_us = ts_us;
    producer_place(self, producer, false);
    origins_end_a_rest(self, 0);
    struct producer *oldest = producer_of(self->by_age.next);
    bool is_full = origins_is_full(self);
    while (oldest != producer && (is_full || oldest->ts_us < silent_us)) {
        if (oldest->txn.open == NULL) {
            origins_retire(self, oldest); /* one is enough: each entry adds at most one */
            return;
        }
        list_push_back(&self->by_age, list_pop_front(&self->by_age));
        oldest = producer_of(self->by_age.next);
    }
}

struct origins_txn origins_txn(const struct origins *self, uint64_t id)
{
    const struct producer *producer = self != NULL ? hash64_get(self->producers, id) : NULL;
    return producer != NULL ? producer->txn : (struct origins_txn){0};
}

struct origins_txn *origins_edit_txn(struct origins *self, uint64_t id)
{
    struct producer *producer = producer_get(self, id);
    if (producer->rests) {
        producer_place(self, producer, false);
    }
    return &producer->txn;
}

void origins_list_writers(const struct origins *self, uint64_t after, struct buf *out)
{
    if (self == NULL) {
        return;
    }
    HASH64_EACH (const struct producer, each, self->producers) {
        const struct origins_writer writer = {each->id, each->newest, each->ts_us, each->txn};
        if (each->id > after && producer_is_writer(each)) {
            buf_append(out, span_make(&writer, sizeof(writer)));
        }
    }
}

/* --- as leader --- */

static int stored_compare(const void *key, const void *item)
{
    uint64_t number = *(const uint64_t *) key;
    const struct origins_stored *stored = item;
    return number < stored->number ? -1 : number > stored->number;
}

enum origins_state origins_find(const struct origins *self, const struct origin *origin,
                                struct origins_stored *ret_stored)
{
    const struct producer *producer = hash64_get(self->producers, origin->producer);
    if (producer == NULL || origin->number > producer->newest) {
        return origin->number > proposed_number(self, origin->producer) ? ORIGINS_NEW
                                                                        : ORIGINS_PENDING;
    }
    const struct origins_stored *stored =
        producer->count == 0 ? NULL
                             : bsearch(&origin->number, producer->stored + producer->first,
                                       producer->count, sizeof(*stored), stored_compare);
    if (stored == NULL) {
        return ORIGINS_PAST;
    }
    *ret_stored = *stored;
    return ORIGINS_STORED;
}

/* The highest number up to `limit` with these lower bits; 0: there is none. */
static uint64_t unwrap_below(uint32_t low, uint64_t limit)
{
    uint32_t back = (uint32_t) limit - low;
    return back <= limit ? limit - back : 0;
}

/* May the stream have lost publishes after this Kafka producer's newest one? The producer counts
 * them as stored, and no error of Kafka makes librdkafka go on: a gap is always fatal for its
 * oldest batch, and an unknown ID is fatal for a batch that it has repeated. */
static bool may_skip(const struct origins *self, const struct producer *producer,
                     const struct origins_chained *chained)
{
    return chained->is_kafka && (uint32_t) chained->number == chained->oldest && producer != NULL &&
           producer->count != 0 && proposed_number(self, producer->id) <= producer->newest &&
           producer->stored[producer->first + producer->count - 1].base < chained->lost_from;
}

int origins_unwrap(const struct origins *self, const struct origins_chained *chained,
                   uint32_t count, struct origin *origin)
{
    const struct producer *producer = hash64_get(self->producers, origin->producer);
    uint64_t newest =
        max_u64(proposed_number(self, origin->producer), producer != NULL ? producer->newest : 0);
    uint64_t epoch = chained->number >> HOT_EPOCH_SHIFT;
    uint32_t low = (uint32_t) chained->number;
    origin->oldest = 0;
    if (epoch < newest >> HOT_EPOCH_SHIFT) {
        return ERR_FENCED;
    }
    if (newest == 0 || epoch > newest >> HOT_EPOCH_SHIFT) {
        /* Kafka's epochs begin with sequence 0, which follows the highest number. */
        bool has_gap = newest != 0 && chained->is_kafka && chained->after <= INT32_MAX;
        origin->number = origin->oldest = chained->number | (chained->is_kafka ? KAFKA_BIT : 0);
        return (low == chained->oldest && !has_gap) || may_skip(self, producer, chained)
                   ? 0
                   : ERR_WRONG_OFFSET;
    }
    uint32_t gap = (chained->after - (uint32_t) newest) & INT32_MAX; /* Kafka's have 31 bits */
    if (gap != 0 && gap <= INT32_MAX / 2 && may_skip(self, producer, chained)) {
        origin->number = newest + (uint32_t) (low - (uint32_t) newest);
        return origin->number >> HOT_EPOCH_SHIFT == epoch ? 0 : ERR_WRONG_OFFSET;
    }
    if (chained->after != (uint32_t) newest) {
        struct origins_stored stored = {.count = count};
        origin->number = unwrap_below(low, newest);
        bool is_known = origin->number != 0 && origins_find(self, origin, &stored) != ORIGINS_PAST;
        return is_known && (count == 0 || count == stored.count) ? 0 : ERR_WRONG_OFFSET;
    }
    origin->number = newest + (uint32_t) (low - chained->after);
    if (producer != NULL && producer->count >= CHAINED_KEPT) {
        origin->oldest =
            min_u64(producer->stored[producer->first + producer->count - CHAINED_KEPT].number,
                    unwrap_below(chained->oldest, origin->number));
    }
    return origin->number >> HOT_EPOCH_SHIFT == epoch ? 0 : ERR_WRONG_OFFSET; /* too many wraps */
}

void origins_propose(struct origins *self, const struct origin *origin)
{
    (void) hash64_put(self->proposed, origin->producer, (void *) (uintptr_t) origin->number);
}

void origins_lead(struct origins *self)
{
    hash64_destroy(&self->proposed);
    self->proposed = hash64_new();
}

/* --- saving --- */

static void write_list(const struct list *list, uint32_t number, struct buf *out)
{
    LIST_EACH (const struct producer, producer, list, link) {
        size_t packed = pb_begin(out, number);
        VIEW_WRITE(out, producer, WITH(producer, producer->id), WITH(newest, producer->newest),
                   WITH(ts_us, producer->ts_us), .ended = producer->txn.ended,
                   .epoch = producer->txn.epoch, .rests = producer->rests);
        for (size_t i = 0; i < producer->count; i++) {
            const struct origins_stored *stored = &producer->stored[producer->first + i];
            VIEW_WRITE(out, producer,
                       WITH_MESSAGE(stored, stored_publish, WITH(number, stored->number),
                                    WITH(base_offset, stored->base), WITH(count, stored->count),
                                    WITH(ts_us, stored->ts_us)));
        }
        pb_end(out, packed);
    }
}

void origins_write(const struct origins *self, uint32_t number, struct buf *out)
{
    write_list(&self->resting, number, out);
    write_list(&self->by_age, number, out);
}

int origins_read(struct origins *self, struct span message)
{
    struct producer_view view;
    int error = producer_view_read(message, &view);
    if (error != 0 || view.producer == 0 || hash64_get(self->producers, view.producer) != NULL) {
        return ERR_BAD_FORMAT;
    }
    struct producer *producer = producer_get(self, view.producer);
    producer_place(self, producer, view.rests);
    producer->newest = view.newest;
    producer->ts_us = view.ts_us;
    producer->txn = (struct origins_txn){.ended = view.ended, .epoch = view.epoch};
    for (struct span bytes; error == 0 && view_next_bytes(&view.stored, &bytes);) {
        struct stored_publish_view item;
        error = stored_publish_view_read(bytes, &item);
        struct origins_stored stored = {.number = item.number,
                                        .base = item.base_offset,
                                        .count = item.count,
                                        .ts_us = item.ts_us};
        producer_put(producer, &stored);
        self->stored++;
    }
    return error == 0 ? 0 : ERR_BAD_FORMAT;
}
