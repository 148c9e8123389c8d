/* queue_bodies: sums the bodies of a queue's waiting messages, for its limits in bytes. The
 * stream's size does not serve: it includes keys, headers and held messages.
 *
 * Owns an index in the leader's memory, with 16 bytes for each message. The index is built only
 * when the stream's size exceeds a limit. It has no state of its own for a message, because the
 * group says which messages wait. Must never count a message that does not wait. */
#include "common/wire/batch.h"
#include "logd/consumers/body.h"
#include "logd/group/behind.h"
#include "logd/group/head.h"
#include "logd/stream/removal.h"
#include "logd/stream/visit.h"

enum { REMOVED_MIN = 1024 }; /* fewer entries of removed records are not worth a pass */

struct entry {
    uint64_t offset;
    uint64_t total; /* the bytes of this body, and of all earlier ones in its list */
};

/* The messages of one priority, by offset. They leave the queue in this order. */
struct body_list {
    uint64_t key; /* group_priority_key */
    struct entry *entries;
    size_t count;
    size_t capacity;
};

struct queue_bodies {
    struct body_list *lists;
    size_t list_count;
    size_t list_capacity;
    uint64_t entry_count;
    uint64_t end; /* the next offset to read */
};

struct body_sum {
    uint64_t count;
    uint64_t bytes;
};

/* --- the index --- */

static uint64_t total_before(const struct body_list *list, size_t index)
{
    return index != 0 ? list->entries[index - 1].total : 0;
}

static void list_add_body(struct body_list *list, uint64_t offset, uint64_t bytes)
{
    MEM_GROW(list->entries, list->count, list->capacity, 16);
    list->entries[list->count] = (struct entry){offset, total_before(list, list->count) + bytes};
    list->count++;
}

static struct body_list *list_of(struct queue_bodies *self, uint64_t key)
{
    for (size_t i = 0; i < self->list_count; i++) {
        if (self->lists[i].key == key) {
            return &self->lists[i];
        }
    }
    MEM_GROW(self->lists, self->list_count, self->list_capacity, 1);
    self->lists[self->list_count] = (struct body_list){.key = key};
    return &self->lists[self->list_count++];
}

static bool add_record(void *ud, const struct page_walk *walk)
{
    struct queue_bodies *self = ud;
    struct span bytes = walk->bytes;
    struct batch_record record;
    if (batch_next(&bytes, &record) == 1) {
        list_add_body(list_of(self, groups_priority_key(walk->bytes)), walk->offset,
                      record.payload.size);
        self->entry_count++;
    }
    return true;
}

enum queue_tidiness queue_bodies_read(struct groups *self)
{
    if (self->queue->bodies == NULL) {
        self->queue->bodies = MEM_NEW(struct queue_bodies);
    }
    struct queue_bodies *bodies = self->queue->bodies;
    struct visit visit = {.stream = self->stream, .on_record = add_record, .ud = bodies};
    if (visit_records(&visit, &bodies->end, stream_stable_offset(self->stream))) {
        return QUEUE_TIDY;
    }
    return visit.work != 0 ? QUEUE_BUSY : QUEUE_STUCK;
}

static void forget_removed(struct queue_bodies *self, const struct stream *stream)
{
    self->entry_count = 0;
    for (size_t i = 0; i < self->list_count; i++) {
        struct body_list *list = &self->lists[i];
        struct body_list kept = {.key = list->key};
        for (size_t at = 0; at < list->count; at++) {
            struct entry entry = list->entries[at];
            if (removal_kept(stream, entry.offset, entry.offset + 1) != 0) {
                list_add_body(&kept, entry.offset, entry.total - total_before(list, at));
            }
        }
        mem_free(list->entries);
        *list = kept;
        self->entry_count += kept.count;
    }
}

void queue_bodies_turn(struct groups *self)
{
    struct queue_bodies *bodies = self->queue->bodies;
    uint64_t kept = bodies != NULL ? removal_kept(self->stream, 0, bodies->end) : 0;
    if (kept == 0) {
        queue_bodies_destroy(&self->queue->bodies);
    } else if (bodies->entry_count > 2 * kept + REMOVED_MIN) {
        forget_removed(bodies, self->stream);
    }
}

void queue_bodies_destroy(struct queue_bodies **self)
{
    if (*self == NULL) {
        return;
    }
    for (size_t i = 0; i < (*self)->list_count; i++) {
        mem_free((*self)->lists[i].entries);
    }
    mem_free((*self)->lists);
    MEM_FREE(*self);
}

/* --- sums --- */

/* How many entries lie below the offset? */
static size_t count_below(const struct body_list *list, uint64_t offset)
{
    size_t low = 0;
    for (size_t high = list->count; low < high;) {
        size_t middle = low + (high - low) / 2;
        if (list->entries[middle].offset < offset) {
            low = middle + 1;
        } else {
            high = middle;
        }
    }
    return low;
}

/* Add the entries from `first` to before `end`. */
static void sum_add(struct body_sum *sum, const struct body_list *list, uint64_t first,
                    uint64_t end)
{
    size_t from = count_below(list, first);
    size_t until = count_below(list, max_u64(first, end));
    sum->count += until - from;
    sum->bytes += total_before(list, until) - total_before(list, from);
}

static void sum_add_ranges(struct body_sum *sum, const struct body_list *list,
                           const struct ranges *ranges, uint64_t end)
{
    RANGE_EACH (run, ranges) {
        sum_add(sum, list, run.first, min_u64(run.last + 1, end));
    }
}

static struct body_sum sum_waiting(const struct groups *self)
{
    const struct queue_bodies *bodies = self->queue->bodies;
    struct group *group = self->queue->hosted->group;
    struct group_returned returned = group_returned(group, bodies->end);
    struct body_sum sum = {0};
    for (size_t i = 0; i < bodies->list_count; i++) {
        const struct body_list *list = &bodies->lists[i];
        uint64_t from = group_waiting_from(group, bodies->end, list->key);
        sum_add(&sum, list, from, bodies->end);
        if (returned.ready != NULL) {
            sum_add_ranges(&sum, list, returned.ready, from);
            sum_add_ranges(&sum, list, returned.delayed, from);
        }
    }
    return sum;
}

uint64_t queue_bodies_waiting(struct groups *self)
{
    struct queue_bodies *bodies = self->queue->bodies;
    struct body_sum sum = sum_waiting(self);
    bool counts_removed = /* an operator has removed records that waited */
        sum.count > queue_waiting(self) + group_numbers(self->queue->hosted->group).delayed &&
        bodies->entry_count > removal_kept(self->stream, 0, bodies->end);
    if (counts_removed) {
        forget_removed(bodies, self->stream);
        sum = sum_waiting(self);
    }
    return sum.bytes;
}

uint64_t queue_bodies_between(const struct groups *self, uint64_t first, uint64_t last)
{
    const struct queue_bodies *bodies = self->queue->bodies;
    struct body_sum sum = {0};
    for (size_t i = 0; i < bodies->list_count; i++) {
        sum_add(&sum, &bodies->lists[i], first, last + 1);
    }
    return sum.bytes;
}
