/* fetch: the request, its rounds and its reply. See the header. */
#include "frontd/kafka/core/fetch.h"

#include "common/base/invariant.h"

#include "frontd/kafka/core/libraries.h"
#include "frontd/kafka/core/records.h"

static const struct sm_state fetch_states[] = {
    [FETCH_PLANS] = {"plans", SM_TO(FETCH_READS) | SM_TO(FETCH_AWAITS_BUDGET) |
                                  SM_TO(FETCH_AWAITS_RECORDS) | SM_TO(FETCH_AWAITS_MEMORY) |
                                  SM_TO(FETCH_REPLIED)},
    [FETCH_READS] = {"reads", SM_TO(FETCH_READS) | SM_TO(FETCH_PLANS) | SM_TO(FETCH_REPLIED)},
    [FETCH_AWAITS_BUDGET] = {"awaits budget", SM_TO(FETCH_PLANS)},
    [FETCH_AWAITS_RECORDS] = {"awaits records", SM_TO(FETCH_PLANS)},
    [FETCH_AWAITS_MEMORY] = {"awaits memory", SM_TO(FETCH_PLANS)},
    [FETCH_REPLIED] = {"replied", 0},
};

/* Change the state, and start the timer. */
static void fetch_wait(struct kafka_call *call, enum fetch_state state, uint64_t wait_ms)
{
    struct fetch *self = call->state;
    sm_move(&self->sm, state);
    loop_timer_start(call->frontd->loop, &self->claim.timer, wait_ms);
}

static void fetch_end(struct kafka_call *call)
{
    struct fetch *self = call->state;
    for (size_t i = 0; i < self->partitions.count; i++) {
        list_remove(&self->partitions.all[i].waiter.link);
        buf_release(&self->partitions.all[i].page);
    }
    fetch_budget_set(call->kafka, &self->claim, 0);
    wheel_cancel(loop_wheel(call->frontd->loop), &self->claim.timer);
    mem_free(self->partitions.all);
}

/* --- the reply --- */

static void finish_page(struct kafka_call *call, struct kafka_partition *partition)
{
    if (partition->error == KAFKA_OK && partition->end_offset < 0 && partition->known != NULL) {
        partition->first_offset = partition->known->first_offset; /* its Read is too slow */
        partition->end_offset = partition->known->end_offset;
    }
    const struct fetched *known = partition->end_offset >= 0 ? partition->known : NULL;
    int64_t end = known != NULL ? known->true_end : -1;
    int64_t stable = known != NULL ? known->stable_offset : -1;
    /* Programs read until their position is the end, so they must pass removed records. kafkajs
     * passes only a marker. An empty batch is no reason to reply early: some clients ask for the
     * same offset again. The old formats have neither, and kafka-go, whose highest version is 10,
     * may go back to offset 1 after an empty batch. Their offset is reported as the end. */
    if (partition->removed_end != 0 && partition->page.size == 0 && partition->error == KAFKA_OK) {
        if (call->in.version >= 4 && call->in.version != 10) {
            kafka_records_write_gap(partition->offset, partition->removed_end, partition->epoch,
                                    call->in.version >= MARKERS_SINCE, &partition->page);
        } else if (partition->removed_end == end) {
            end = partition->offset;
            stable = stable < end ? stable : end;
        }
    }
    partition->shown = (struct kafka_shown){partition->first_offset, stable, end};
    partition->is_left_out = !fetch_session_shows(call, partition);
}

static void write_page(struct kafka_call *call, struct kafka_partition *partition)
{
    const struct kafka_shown *shown = &partition->shown;
    KAFKA_WRITE(&call->out, PUT(I16, kafka_error_for(partition->error, call->in.version < 6)),
                PUT(I64, shown->end), PUT(I64, shown->stable, .since = 4),
                PUT(I64, shown->first, .since = 5),
                PUT(ARRAY, partition->is_committed ? 0 : -1, .since = 4),
                PUT(I32, -1, .since = 11));
    *call->kafka->fetched += (uint64_t) partition->written.records;
    *call->frontd->counters.delivered_records += (uint64_t) partition->written.records;
    *call->kafka->fetched_packed += (uint64_t) partition->written.packed_records;
    kafka_write_owned(call, &partition->page);
}

static void fetch_reply(struct kafka_call *call, enum kafka_error error)
{
    struct fetch *self = call->state;
    INVARIANT(self->counted_bytes == 0);
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1), PUT(I16, error, .since = 7),
                PUT(I32, self->session_id, .since = 7));
    for (size_t i = 0; i < self->partitions.count; i++) {
        finish_page(call, &self->partitions.all[i]);
    }
    conn_allow_records(call->session->conn, self->bytes);
    kafka_partitions_write(&self->partitions, call, write_page);
    kafka_reply(call);
    fetch_ahead_begin(call);
    sm_move(&self->sm, FETCH_REPLIED);
}

/* All partitions are read: reply, or wait for records. */
static void fetch_decide(struct kafka_call *call)
{
    struct fetch *self = call->state;
    struct loop *loop = call->frontd->loop;
    bool may_wait = !fetch_has_enough(self) && loop_now_ms(loop) < self->until_ms &&
                    conn_state(call->session->conn) == CONN_READY;
    bool waits = may_wait && !self->has_news && !self->lacks_room;
    if (waits || self->counted_bytes != 0) {
        if (!waits) {
            fetch_end_counting(self);
        } else if (self->bytes != 0) {
            fetch_begin_counting(call);
        }
        sm_move(&self->sm, FETCH_AWAITS_RECORDS);
        wheel_add(loop_wheel(loop), &self->claim.timer, self->wake_ms);
    } else if (may_wait && self->lacks_room) { /* or the client would ask again at once */
        self->until_ms = 0;
        fetch_wait(call, FETCH_AWAITS_MEMORY, RETRY_MS);
    } else {
        fetch_reply(call, KAFKA_OK);
    }
}

/* --- reading --- */

struct turn {
    uint64_t page_number;
    struct kafka_partition *partition;
};

static int turn_compare(const void *left, const void *right)
{
    const struct turn *a = left;
    const struct turn *b = right;
    if (a->page_number != b->page_number) {
        return a->page_number < b->page_number ? -1 : 1;
    }
    return (a->partition > b->partition) - (a->partition < b->partition);
}

/* Put the unread partitions in the client's order. But a client that expects larger replies might
 * never reach some partitions. Then those come first that have had no page for the longest time. */
void fetch_sort_unread(struct fetch *self)
{
    LIST_FOREACH (&self->unread, node) {
        self->unread_count++;
    }
    if (self->unread_count < 2) {
        return;
    }
    struct turn *turns = mem_new_array(self->unread_count, sizeof(*turns));
    for (size_t i = 0; i < self->unread_count; i++) {
        struct kafka_partition *each =
            LIST_ENTRY(list_pop_front(&self->unread), struct kafka_partition, waiter.link);
        turns[i] = (struct turn){self->takes_turns ? each->known->page_number : 0, each};
    }
    qsort(turns, self->unread_count, sizeof(*turns), turn_compare);
    for (size_t i = 0; i < self->unread_count; i++) {
        list_push_back(&self->unread, &turns[i].partition->waiter.link);
    }
    mem_free(turns);
}

static void round_done(struct kafka_call *call);

/* Send the Reads of the next round. If no partition is left to read, wait or reply. */
static void fetch_round(struct kafka_call *call)
{
    struct fetch *self = call->state;
    uint64_t expected = self->bytes;
    struct list *node = NULL;
    struct list *next = list_is_empty(&self->unprobed) ? &self->unread : &self->unprobed;
    if (next == &self->unread && self->unread_count == 0) {
        fetch_sort_unread(self);
    }
    for (size_t reads = 0; reads < ROUND_READS && (node = list_pop_front(next)) != NULL;) {
        struct kafka_partition *partition = LIST_ENTRY(node, struct kafka_partition, waiter.link);
        /* fetch_begin_read brings `known` up to date after a change of the catalogue */
        if (fetch_needs_no_read(call, partition) || !fetch_begin_read(call, partition) ||
            fetch_needs_no_read(call, partition)) {
            self->has_news |= partition->error != KAFKA_OK;
        } else if (fetch_ask_partition(call, partition, &expected)) {
            sm_move(&self->sm, FETCH_READS);
            reads++;
        } else {
            list_push_front(&self->unread, node);
            if (reads == 0 && !self->is_full) {
                sm_move(&self->sm, FETCH_AWAITS_BUDGET);
                return;
            }
            break;
        }
    }
    fetch_budget_set(call->kafka, &self->claim, expected);
    if (self->sm.state == FETCH_READS || !list_is_empty(&self->unread)) {
        fetch_wait(call, FETCH_READS, SLOW_MS);
        kafka_then(call, round_done);
    } else {
        fetch_decide(call);
    }
}

static void round_done(struct kafka_call *call)
{
    struct fetch *self = call->state;
    sm_move(&self->sm, FETCH_PLANS);
    fetch_budget_set(call->kafka, &self->claim, self->bytes);
    wheel_cancel(loop_wheel(call->frontd->loop), &self->claim.timer);
    fetch_round(call);
    INVARIANT_SLOW(fetch_invariant(self));
}

/* Give the budget of the missing pages to other Fetches. */
static void round_is_slow(struct kafka_call *call)
{
    struct fetch *self = call->state;
    self->is_slow = true;
    fetch_budget_set(call->kafka, &self->claim, self->bytes);
    if (self->bytes != 0 && !fetch_budget_has_room(call->kafka)) {
        fetch_reply(call, KAFKA_OK); /* or its pages would keep other Fetches waiting */
    } else {
        fetch_wait(call, FETCH_READS, SLOW_MS);
    }
}

/* Make the partitions whose ends have moved unread again. */
static void take_woken(struct fetch *self)
{
    self->is_admitted = self->is_slow = false;
    self->wake_ms = self->until_ms;
    self->unread_count = 0;
    list_take_all(&self->unread, &self->woken);
}

static void fetch_on_timer(struct wheel_timer *timer, void *ud)
{
    struct kafka_call *call = ud;
    struct fetch *self = call->state;
    (void) timer;
    INVARIANT_SLOW(fetch_invariant(self));
    switch ((enum fetch_state) self->sm.state) {
    case FETCH_READS:
        round_is_slow(call);
        break;
    case FETCH_AWAITS_RECORDS:
        take_woken(self);
        /* fall through */
    case FETCH_AWAITS_BUDGET:
    case FETCH_AWAITS_MEMORY:
        sm_move(&self->sm, FETCH_PLANS);
        fetch_round(call);
        break;
    case FETCH_PLANS:
    case FETCH_REPLIED:
        break;
    }
    INVARIANT_SLOW(fetch_invariant(self));
}

void kafka_fetch_end_wait(struct kafka_call *call)
{
    struct fetch *self = call->state;
    if (call->on_end == fetch_end && self->sm.state == FETCH_AWAITS_RECORDS) {
        self->until_ms = self->wake_ms = 0;
        loop_timer_start(call->frontd->loop, &self->claim.timer, 0);
    }
}

/* --- the request --- */

static void list_unread(struct kafka_call *call)
{
    struct fetch *self = call->state;
    struct kafka_client *client = open_call_of(call)->client;
    if (hash64_count(client->fetched) > 2 * catalog_stream_count(call->frontd->catalog) ||
        client->fetched_committed != (self->isolation != 0)) {
        kafka_fetched_free(client); /* most of its topics were deleted, or they have other ends */
        client->fetched_committed = self->isolation != 0;
        client->fetched = hash64_new();
    }
    for (size_t i = 0; i < self->partitions.count; i++) {
        struct kafka_partition *partition = &self->partitions.all[i];
        partition->known = hash64_get(client->fetched, kafka_partition_key(partition));
        partition->is_committed = client->fetched_committed;
        partition->waiter = (struct end_waiter){.wake = fetch_wake, .ud = call};
        list_init(&partition->waiter.link);
        if (!fetch_needs_no_read(call, partition)) {
            list_push_back(fetch_needs_probe(call, partition) ? &self->unprobed : &self->unread,
                           &partition->waiter.link);
        }
    }
}

static void read_position(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET(I32, &partition->client_epoch, .since = 9),
               GET(I64, &partition->offset), SKIP(I32, .since = 12), SKIP(I64, .since = 5),
               GET(I32, &partition->bytes_max));
    partition->client_offset = partition->offset;
}

void kafka_fetch(struct kafka_call *call)
{
    struct fetch *self = call->state = KAFKA_NEW(call, 1, struct fetch);
    int64_t wait_ms = 0;
    int64_t bytes_min = 0;
    int64_t bytes_max = INT32_MAX;
    int64_t session_id = 0;
    int64_t session_epoch = -1;
    sm_init(&self->sm, "fetch", fetch_states, FETCH_PLANS);
    KAFKA_READ(&call->in, SKIP(I32, .before = 15), GET(I32, &wait_ms), GET(I32, &bytes_min),
               GET(I32, &bytes_max, .since = 3), GET(I8, &self->isolation, .since = 4),
               GET(I32, &session_id, .since = 7), GET(I32, &session_epoch, .since = 7));
    self->partitions.has_ids = call->in.version >= 13;
    kafka_partitions_read(&self->partitions, call, read_position);
    call->in.is_bad |= self->partitions.count > 1 && kafka_partitions_repeat(&self->partitions);
    enum kafka_error error = fetch_session_read(call, session_id, session_epoch);
    if (error != KAFKA_OK) {
        MEM_FREE(self->partitions.all);
        self->partitions.count = 0;
        fetch_reply(call, error);
        return;
    }
    self->bytes_max =
        min_u64((uint64_t) bytes_max, call->frontd->settings->outbound_bytes_max /
                                          (self->partitions.count < WIDE_PARTITIONS ? 2 : 1));
    self->bytes_min = max_u64(min_u64((uint64_t) bytes_min, self->bytes_max), 1);
    if (self->partitions.count == 0 && self->session_id == 0) { /* a client closes its session */
        wait_ms = 0;
    }
    self->until_ms =
        loop_now_ms(call->frontd->loop) + (wait_ms > 0 && bytes_min > 0 ? (uint64_t) wait_ms : 0);
    self->wake_ms = self->until_ms;
    self->skips_idle =
        self->partitions.count >= MANY_PARTITIONS || (wait_ms >= RETRY_MS && bytes_min > 0);
    self->takes_turns |= self->bytes_max < (uint64_t) bytes_max;
    self->codecs = kafka_library_codecs(call->frontd->settings->kafka_fetch_codecs,
                                        open_call_of(call)->client->library, call->in.version);
    list_init(&self->unprobed);
    list_init(&self->unread);
    list_init(&self->woken);
    list_init(&self->claim.of_queue);
    wheel_timer_init(&self->claim.timer, fetch_on_timer, call);
    list_unread(call);
    call->on_end = fetch_end;
    if (call->in.is_bad) {
        kafka_reply(call);
    } else {
        fetch_round(call);
        INVARIANT_SLOW(fetch_invariant(self));
    }
}
