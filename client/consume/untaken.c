/* untaken: counts and gives back the messages that have arrived, but that the program has not
 * taken. Must never give back as unseen what the program has taken. */
#include "common/base/minmax.h"

#include "client/consume/consume.h"
#include "client/consume/wakeup.h"

uint64_t untaken_in_current(const struct rg_consumer *self)
{
    struct hot_runs runs = hot_runs_of(&self->busy.current);
    uint64_t from = atomic_load(&self->busy.untaken);
    uint64_t count = 0;
    for (struct hot_range run; from != UINT64_MAX && hot_runs_next(&runs, &run);) {
        count += run.last >= from ? run.last - max_u64(run.first, from) + 1 : 0;
    }
    return count;
}

uint64_t untaken_count(const struct rg_consumer *self)
{
    uint64_t count = untaken_in_current(self);
    LIST_EACH (struct delivery, delivery, &self->deliveries, of_queue) {
        count += delivery->head.base_offset < delivery->limit ? delivery->head.count : 0;
    }
    return count;
}

/* Add the offsets of the queued deliveries to `untaken`, and make these records invalid. */
static void drop_queued(struct rg_consumer *self, struct ranges *untaken)
{
    LIST_EACH (struct delivery, delivery, &self->deliveries, of_queue) {
        struct hot_runs runs = hot_runs_of(&delivery->head);
        for (struct hot_range run; hot_runs_next(&runs, &run) && run.first < delivery->limit;) {
            ranges_set(untaken, run.first, min_u64(run.last, delivery->limit - 1), 0);
        }
        delivery->limit = 0; /* its credit is granted again when the program gets to it */
    }
}

struct ranges *untaken_drop(struct rg_consumer *self)
{
    struct ranges *untaken = ranges_new();
    struct hot_runs runs = hot_runs_of(&self->busy.current);
    uint64_t from = atomic_load(&self->busy.untaken);
    struct hot_range run;
    struct hot_range held;
    acks_send(self);
    while (hot_runs_next(&runs, &run)) {
        for (run.first = max_u64(run.first, from);
             acks_take_held(&self->acks, &run.first, run.last, &held);) {
            ranges_set(untaken, held.first, held.last, 0);
        }
    }
    consumer_skip(self, from, UINT64_MAX - 1);
    self->busy.current.count = 0;
    drop_queued(self, untaken);
    return untaken;
}

void untaken_give_back(struct rg_consumer *self, struct ranges *untaken)
{
    const struct nack_item unseen = {.has_delay = true, .is_unseen = true};
    LOCAL_BUF(body);
    RANGE_EACH (range, untaken) {
        acks_append_nack(&body, &unseen, range.first, range.last);
        acks_queue_if_long(self, &body);
    }
    acks_queue_frame(self, &body);
    ranges_destroy(&untaken);
}

void consumer_give_back_queue(struct rg_consumer *self)
{
    struct ranges *untaken = ranges_new();
    drop_queued(self, untaken);
    untaken_give_back(self, untaken);
    LIST_EACH (struct delivery, delivery, &self->deliveries, of_queue) {
        delivery_free(delivery);
    }
}

/* The book also has the rest of the current delivery, which the program has not taken. */
static bool is_at_work(struct rg_consumer *consumer)
{
    struct range held;
    return acks_find_held(&consumer->acks, 0, &held) &&
           (held.first < atomic_load(&consumer->busy.untaken) ||
            acks_find_held(&consumer->acks, atomic_load(&consumer->walk_last) + 1, &held));
}

bool consumer_has_in_hand(struct rg_consumer *consumer)
{
    if (consumer == NULL) {
        return false;
    }
    client_lock(consumer->client);
    acks_send(consumer); /* until then, the book has them */
    client_wake(consumer->client);
    bool has_some = is_at_work(consumer);
    client_unlock(consumer->client);
    return has_some;
}
