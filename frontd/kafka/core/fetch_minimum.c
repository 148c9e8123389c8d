/* fetch_minimum: waiting for fetch.min.bytes. A Fetch that waits must hold no records, or it would
 * keep the budget from others. So it counts its pages, drops them, and waits behind them. In the
 * end it goes back to the client's offsets, and reads them again. */
#include "frontd/kafka/core/fetch.h"

#include "common/base/invariant.h"

bool fetch_has_enough(const struct fetch *self)
{
    return self->bytes + self->counted_bytes >= self->bytes_min || self->is_full;
}

void fetch_count_page(struct kafka_call *call, struct kafka_partition *partition)
{
    struct fetch *self = call->state;
    self->counted_bytes += partition->page.size;
    buf_release(&partition->page);
    partition->written = (struct kafka_written){0};
    partition->removed_end = 0;
    partition->offset = partition->page_end;
    list_remove(&partition->waiter.link);
    if (!fetch_waits_at_end(call, partition)) {
        fetch_wake(&partition->waiter, true);
    }
}

void fetch_begin_counting(struct kafka_call *call)
{
    struct fetch *self = call->state;
    for (size_t i = 0; i < self->partitions.count; i++) {
        if (self->partitions.all[i].page.size != 0) {
            fetch_count_page(call, &self->partitions.all[i]);
        }
    }
    INVARIANT(self->counted_bytes == self->bytes);
    kafka_call_uncount(call, self->bytes);
    self->bytes = 0;
    kafka_hold_large(call, 0);
    fetch_budget_set(call->kafka, &self->claim, 0);
}

void fetch_end_counting(struct fetch *self)
{
    self->counted_bytes = self->wake_ms = 0;
    self->bytes_min = 1;
    for (size_t i = 0; i < self->partitions.count; i++) {
        struct kafka_partition *partition = &self->partitions.all[i];
        if (partition->offset != partition->client_offset && partition->error == KAFKA_OK) {
            partition->offset = partition->client_offset;
            partition->removed_end = 0;
            list_remove(&partition->waiter.link);
            list_push_back(&self->woken, &partition->waiter.link);
        }
    }
}
