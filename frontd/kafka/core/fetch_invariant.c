/* fetch_invariant: what holds for a Fetch between two steps. Only test builds check it. */
#include "frontd/kafka/core/fetch.h"

#include "common/base/invariant.h"

static void check_pages(const struct fetch *self)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < self->partitions.count; i++) {
        const struct kafka_partition *partition = &self->partitions.all[i];
        bytes += partition->page.size;
        /* Only a Fetch that counts records leaves the client's offset, or it would skip them. */
        INVARIANT(partition->offset == partition->client_offset || self->counted_bytes != 0 ||
                  partition->error != KAFKA_OK);
    }
    INVARIANT(bytes == self->bytes);
    INVARIANT(bytes <= self->claim.bytes); /* the budget covers all pages */
    INVARIANT(bytes == 0 || self->counted_bytes == 0);
}

bool fetch_invariant(const struct fetch *self)
{
    enum fetch_state state = self->sm.state;
    INVARIANT(state != FETCH_PLANS);
    if (state == FETCH_REPLIED) {
        return true;
    }
    check_pages(self);
    INVARIANT(list_is_linked(&self->claim.of_queue) == (state == FETCH_AWAITS_BUDGET));
    if (state == FETCH_AWAITS_BUDGET || state == FETCH_AWAITS_RECORDS) {
        INVARIANT(self->claim.bytes == 0); /* a long wait must not keep the budget from others */
    }
    if (state == FETCH_AWAITS_RECORDS || state == FETCH_AWAITS_MEMORY) {
        INVARIANT(list_is_empty(&self->unprobed) && list_is_empty(&self->unread));
    }
    return true;
}
