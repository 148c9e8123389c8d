/* fetch_page: chooses the size of a partition's Read, and turns its answer into a page. */
#include "frontd/kafka/core/fetch.h"

#include "common/base/invariant.h"

#include "frontd/kafka/core/old_records.h"
#include "frontd/kafka/core/records.h"

/* --- pages --- */

struct page_form fetch_page_form(const struct kafka_call *call,
                                 const struct kafka_partition *partition)
{
    const struct fetch *self = call->state;
    return (struct page_form){call->in.version,           self->codecs,
                              partition->epoch,           partition->bytes_max,
                              partition->has_append_time, self->bytes_max};
}

struct fetch_page fetch_page_measure(const struct gateway_answer *answer)
{
    struct span rest = answer->batch;
    struct packed_summary first;
    uint64_t each = max_u64(rest.size / max_u64(read_ok_view(answer->body).count, 1), 1);
    return (struct fetch_page){
        .read_bytes = answer->batch.size,
        .sizes = {each, packed_take(&rest, &first) ? first.records.size : each}};
}

void fetch_page_write(struct fetch_page *self, const struct page_form *form,
                      const struct gateway_answer *answer)
{
    struct kafka_page page = kafka_page_make(answer->body, answer->batch, form->has_append_time);
    size_t size = self->read_bytes;
    page.epoch = form->epoch;
    (void) buf_reserve(&self->bytes, size + size / 16 + 256); /* so that it seldom moves */
    if (form->version >= 4) {
        self->written = kafka_records_write(page, &self->bytes);
    } else {
        self->written.records = kafka_old_records_write(page, form->version >= 2,
                                                        (size_t) form->bytes_max, &self->bytes);
    }
}

/* --- answers of Reads --- */

/* Has this Fetch found that the partition lacks the client's offset? */
static bool is_out_of_range(const struct kafka_partition *partition)
{
    return partition->end_offset >= 0 && (partition->offset < partition->first_offset ||
                                          partition->offset > partition->known->true_end);
}

static void on_offsets(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct fetch *self = call->state;
    struct kafka_partition *partition = ud;
    fetch_note_offsets(call, partition, answer);
    if (is_out_of_range(partition) ||
        (!self->is_full && partition->error == KAFKA_OK &&
         (partition->offset < partition->end_offset ||
          (fetch_has_jumped(partition) && partition->removed_end == 0)))) {
        list_remove(&partition->waiter.link); /* at the end, it has begun to wait */
        list_push_back(&self->unread, &partition->waiter.link);
    }
}

/* A page may be much larger than expected, or come after its claim was given to others. Returns
 * whether it must be read again for lack of room. */
static bool drops_page(struct kafka_call *call, struct kafka_partition *partition, size_t size)
{
    struct fetch *self = call->state;
    if (self->bytes + size <= max_u64(2 * self->claim.bytes, SMALL_BYTES) ||
        (self->has_dropped && self->is_admitted) || fetch_budget_has_room(call->kafka)) {
        return false;
    }
    self->has_dropped = true;
    self->is_admitted = false;
    list_push_back(&self->unread, &partition->waiter.link);
    return true;
}

static void on_no_records(struct kafka_call *call, struct kafka_partition *partition,
                          const struct gateway_answer *answer)
{
    struct fetch *self = call->state;
    if (answer->error == 0) {
        int64_t next = kafka_offset_in(answer, read_ok_view(answer->body).next_offset);
        partition->removed_end = next > partition->offset ? next : 0;
    }
    fetch_note_offsets(call, partition, answer);
    bool has_marker = partition->removed_end != 0 && call->in.version >= MARKERS_SINCE;
    self->has_news |= !fetch_is_at_end(partition) || (has_marker && self->bytes_min == 1);
}

static void on_page(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct fetch *self = call->state;
    struct kafka_partition *partition = ud;
    bool is_held =
        answer->batch.size == 0 && answer->error == 0 && read_ok_view(answer->body).count != 0;
    if (answer->error == 0) {
        partition->known->read_end =
            kafka_offset_in(answer, read_ok_view(answer->body).next_offset);
    }
    if (!is_held) {
        fetch_ahead_drop(partition->known);
    } else if (partition->known->ahead == NULL) { /* it has expired meanwhile */
        list_push_back(&self->unread, &partition->waiter.link);
        return;
    }
    if (!is_held && answer->batch.size == 0) {
        on_no_records(call, partition, answer);
        return;
    }
    fetch_note_offsets(call, partition, answer);
    struct fetch_page page =
        is_held ? fetch_ahead_peek(partition->known) : fetch_page_measure(answer);
    size_t size = page.read_bytes;
    partition->known->sizes = open_call_of(call)->client->sizes = page.sizes;
    if (self->bytes != 0 && self->bytes + size > self->bytes_max) {
        self->is_full = true;
        return;
    }
    if (drops_page(call, partition, size)) {
        return;
    }
    if (size > KAFKA_LARGE_BYTES && !kafka_has_room_for_large(call)) {
        self->lacks_room = true;
        return;
    }
    if (is_held) {
        fetch_ahead_take(partition->known);
    } else {
        struct page_form form = fetch_page_form(call, partition);
        fetch_page_write(&page, &form, answer);
    }
    INVARIANT(partition->page.data == NULL);
    partition->page = page.bytes;
    partition->written = page.written;
    partition->page_end = kafka_offset_in(answer, read_ok_view(answer->body).next_offset);
    /* A client that is more than a page behind would only fall further back by waiting. */
    self->has_news |=
        partition->page_end < partition->end_offset && 2 * (int64_t) size > partition->bytes_max;
    if (self->counted_bytes != 0) {
        fetch_count_page(call, partition);
        return;
    }
    partition->known->page_number = ++open_call_of(call)->client->page_count;
    self->bytes += partition->page.size;
    kafka_call_count(call, partition->page.size);
    kafka_hold_large(call, self->bytes);
    fetch_budget_set(call->kafka, &self->claim, max_u64(self->claim.bytes, self->bytes));
}

/* --- asking --- */

static struct page_sizes likely_sizes(const struct kafka_call *call, const struct fetched *known)
{
    return known->sizes.record_bytes != 0 ? known->sizes : open_call_of(call)->client->sizes;
}

bool fetch_needs_probe(const struct kafka_call *call, const struct kafka_partition *partition)
{
    const struct fetched *known = partition->known;
    if (known == NULL || known->end_offset < 0) {
        return true;
    }
    uint64_t each = likely_sizes(call, known).record_bytes;
    return partition->end_offset < 0 && partition->offset >= known->end_offset &&
           (each == 0 || each > SMALL_BYTES);
}

/* A partition that is behind gets a large page, because logd reads whole batches from the disk. */
uint64_t fetch_plan_page(const struct kafka_call *call, const struct kafka_partition *partition,
                         uint64_t *ret_most)
{
    const struct fetch *self = call->state;
    const struct fetched *known = partition->known;
    uint64_t room = self->bytes_max - min_u64(self->bytes, self->bytes_max / 4 * 3);
    uint64_t most = min_u64((uint64_t) partition->bytes_max, room);
    struct page_sizes sizes = likely_sizes(call, known);
    uint64_t each = sizes.record_bytes;
    uint64_t count = known->end_offset > partition->offset
                         ? (uint64_t) known->end_offset - (uint64_t) partition->offset
                         : 1;
    uint64_t behind = each != 0 ? min_u64(count, INT32_MAX) * each : most;
    uint64_t share = max_u64(self->bytes_max / max_u64(self->unread_count, 1), PAGE_BYTES_MIN);
    *ret_most = min_u64(most, max_u64(share, 2 * behind));
    return max_u64(min_u64(behind, most), sizes.piece_bytes); /* a Read brings at least one */
}

static kafka_answer_fn ask_page_again;

static void ask_page(struct kafka_call *call, struct kafka_partition *partition, uint64_t most)
{
    const struct fetch *self = call->state;
    if (fetch_ahead_offer(call, partition, ask_page_again)) {
        VIEW_WRITE(&call->kafka->scratch, read, .packed_codecs = self->codecs,
                   .fetcher = kafka_fetcher(call));
        kafka_partition_ask(call, partition, AT(OFFSET), (uint64_t) partition->offset + 1, most,
                            on_page);
    }
}

static void ask_page_again(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct fetch *self = call->state;
    uint64_t most = 0;
    (void) answer;
    if (fetch_begin_read(call, ud)) {
        (void) fetch_plan_page(call, ud, &most); /* the round has counted it */
        ask_page(call, ud, most);
    } else {
        self->has_news = true;
    }
}

bool fetch_ask_partition(struct kafka_call *call, struct kafka_partition *partition,
                         uint64_t *expected)
{
    struct fetch *self = call->state;
    uint64_t most = 0;
    uint64_t likely = fetch_plan_page(call, partition, &most);
    bool fits = *expected == 0 || *expected + likely <= self->bytes_max;
    bool needs_budget =
        !self->is_admitted && (self->has_dropped || *expected + likely > SMALL_BYTES);
    if (self->bytes != 0 && self->sm.state != FETCH_READS && (!fits || self->is_slow)) {
        self->is_full = true;
    }
    if (is_out_of_range(partition)) { /* the client needs the error, even in a full reply */
        kafka_partition_ask(call, partition, AT(OFFSET), (uint64_t) partition->offset + 1, 1,
                            on_page);
        return true;
    }
    if (self->is_full || fetch_needs_probe(call, partition)) {
        kafka_partition_ask(call, partition, AT(LAST_N), 0, 1, on_offsets);
        return true;
    }
    if (!fits || (needs_budget && !fetch_budget_admit(call->kafka, &self->claim))) {
        if (fits && self->bytes != 0) { /* it must not hold records while it waits */
            self->is_full = true;
        }
        return false;
    }
    self->is_admitted |= needs_budget;
    *expected += likely;
    ask_page(call, partition, most);
    return true;
}
