/* fetch: Fetch, without fetch sessions. Its Reads do not wait, so all offsets come from the
 * leader. It reads in rounds, and each round asks only for what is likely to fit into the reply.
 * A partition without records waits with ends.h, and needs no Read until its end moves:
 *
 *   unprobed --Read of its offsets only--> unread
 *
 *   unread --Read--> has records, or an error
 *    ^  |
 *    |  '--at its end--> waits --the end moves--> woken --.
 *    '------------- while the reply has no records -------'
 */
#include "frontd/kafka/private.h"

#include <stdlib.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"

#include "frontd/kafka/epochs.h"
#include "frontd/kafka/old_records.h"
#include "frontd/kafka/partitions.h"
#include "frontd/kafka/records.h"
#include "frontd/session/auth.h"

enum {
    PAGE_BYTES_MIN = 16 << 10, /* if many partitions share the size of a reply */
    SMALL_BYTES = 64 << 10,    /* a Fetch that expects less does not wait for the budget */
    MANY_PARTITIONS = 8,
    ROUND_READS = 256,
    WAIT_MS_MAX = 60000,
    RETRY_MS = 100, /* after the waiting has failed, or a large page has found no room */
    FRESH_MS = 500, /* so long, a partition that is left out is reported with its earlier offsets */
    SLOW_MS = 250,  /* a round that takes longer is the last one, and gives its budget to others */
};

/* What a connection knows about a partition from its earlier Fetches. */
struct fetched {
    uint64_t log_group;
    uint64_t seen_key; /* in the connection's `seen` */
    uint64_t revision; /* of the catalogue, when the client was last allowed to read it */
    int64_t epoch;
    int64_t first_offset;
    int64_t end_offset;    /* -1: not known */
    uint64_t record_bytes; /* the mean size in its last page */
    uint64_t read_ms;      /* when the offsets were read */
    uint64_t page_number;  /* of its last page, among those of the connection */
};

struct fetch {
    struct kafka_partitions partitions;
    struct list unprobed; /* partitions, by the links of their waiters */
    struct list unread;
    struct list woken;
    size_t unread_count; /* when they were sorted; 0: not yet */
    uint64_t bytes;      /* of all pages */
    uint64_t bytes_max;
    uint64_t until_ms;
    uint64_t wake_ms; /* when to read the woken partitions, or to reply */
    bool skips_idle;  /* it may rely on ends.h, whose news take a moment */
    bool takes_turns; /* our limit for a reply is lower than the client's */
    bool is_admitted; /* by the budget */
    bool has_dropped; /* a page, which it reads again when it is admitted */
    bool is_reading;  /* a round is open */
    bool is_waiting;  /* for records */
    bool is_slow;
    bool is_full;
    bool has_news; /* an error, or offsets that the client should get now */
    bool lacks_room;
    struct fetch_claim claim;
};

void kafka_fetched_free(struct kafka_client *client)
{
    struct fetched *each = NULL;
    for (size_t cursor = 0; (each = hash64_next(client->fetched, &cursor)) != NULL;) {
        mem_free(each);
    }
    hash64_destroy(&client->fetched);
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

/* --- restored streams --- */

/* Is the consumer beyond the end of a restored stream? Then list_offsets.c has to know. */
static void note_beyond(struct kafka_call *call, struct kafka_partition *partition,
                        const struct gateway_answer *answer)
{
    const struct fetch *self = call->state;
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    if (stream != NULL && kafka_continued_at(stream) >= 0 && partition->offset >= 0 &&
        (uint64_t) partition->offset >= error_view(answer->body).next_offset) {
        (void) hash64_put(open_call_of(call)->client->beyond, stream->log_group, call->kafka);
    }
}

/* Is the offset one that this connection has seen before a restore, and that is now used again?
 * The client is told only once. Even one that sends epochs may never ask where its own has ended.
 * The connection has the last epoch and end of each stream, as the halves of one number. */
static bool is_reused(struct kafka_call *call, const struct kafka_partition *partition,
                      const struct catalog_stream *stream)
{
    struct kafka_client *client = open_call_of(call)->client;
    uint64_t seen = (uintptr_t) hash64_get(client->seen, partition->known->seen_key);
    if ((int32_t) (seen - (uint64_t) partition->offset) < 0 ||
        partition->offset <= kafka_epoch_end(call, stream, (int64_t) (seen >> 32)) ||
        kafka_continued_at(stream) < 0) {
        return false;
    }
    (void) hash64_remove(client->seen, partition->known->seen_key);
    (void) hash64_put(client->beyond, stream->log_group, call->kafka);
    return true;
}

/* --- waiting --- */

static void fetch_wake(struct end_waiter *waiter, bool has_moved)
{
    struct kafka_call *call = waiter->ud;
    struct fetch *self = call->state;
    struct loop *loop = call->frontd->loop;
    list_push_back(&self->woken, &waiter->link);
    self->wake_ms = min_u64(self->wake_ms, loop_now_ms(loop) + (has_moved ? 0 : RETRY_MS));
    if (self->is_waiting) {
        wheel_add(loop_wheel(loop), &self->claim.timer, self->wake_ms);
    }
}

static bool waits_at_end(const struct kafka_call *call, struct kafka_partition *partition)
{
    const struct fetched *known = partition->known;
    return known->end_offset >= 0 && partition->offset == known->end_offset &&
           ends_wait(call->frontd, known->log_group, (uint64_t) known->first_offset + 1,
                     (uint64_t) known->end_offset + 1, &partition->waiter);
}

/* Use the offsets of an earlier Read, if the partition is idle, or if its records must wait for the
 * next Fetch anyway. */
static bool needs_no_read(struct kafka_call *call, struct kafka_partition *partition)
{
    struct fetch *self = call->state;
    const struct fetched *known = partition->known;
    if (known == NULL || known->revision != catalog_revision(call->frontd->catalog) ||
        (partition->client_epoch > 0 && partition->client_epoch < known->epoch)) {
        return false;
    }
    bool is_behind =
        known->first_offset <= partition->offset && partition->offset < known->end_offset;
    bool is_fresh = loop_now_ms(call->frontd->loop) < known->read_ms + FRESH_MS;
    if (is_behind ? !self->is_full || !is_fresh
                  : !self->skips_idle || !waits_at_end(call, partition)) {
        return false;
    }
    partition->first_offset = known->first_offset;
    partition->end_offset = known->end_offset;
    return true;
}

/* --- answers of Reads --- */

static void note_offsets(struct kafka_call *call, struct kafka_partition *partition,
                         const struct gateway_answer *answer)
{
    struct fetch *self = call->state;
    struct fetched *known = partition->known;
    if (answer->error == ERR_OUT_OF_RANGE) {
        note_beyond(call, partition, answer);
    }
    known->read_ms = loop_now_ms(call->frontd->loop);
    partition->error = kafka_error_of(answer->error);
    partition->first_offset = known->first_offset = kafka_offset_in(answer, READ_OK__FIRST_OFFSET);
    partition->end_offset = known->end_offset = kafka_offset_in(answer, READ_OK__END_OFFSET);
    if (answer->error != 0) {
        self->has_news = true;
        return;
    }
    if (partition->epoch > 0) {
        uintptr_t seen = (uintptr_t) partition->epoch << 32 | (uint32_t) partition->end_offset;
        (void) hash64_put(open_call_of(call)->client->seen, known->seen_key, (void *) seen);
    }
    const struct catalog_stream *stream =
        catalog_find_stream_id(call->frontd->catalog, read_ok_view(answer->body).stream_id);
    if (stream != NULL && (uint64_t) partition->offset + read_ok_view(answer->body).count ==
                              (uint64_t) known->end_offset) {
        ends_watch(call->frontd, stream, (uint64_t) known->first_offset + 1,
                   (uint64_t) known->end_offset + 1);
    }
    if (partition->offset == known->end_offset && !waits_at_end(call, partition)) {
        fetch_wake(&partition->waiter, false);
    }
}

/* Has this Fetch found that the partition lacks the client's offset? */
static bool is_out_of_range(const struct kafka_partition *partition)
{
    return partition->end_offset >= 0 && (partition->offset < partition->first_offset ||
                                          partition->offset > partition->end_offset);
}

static void on_offsets(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct fetch *self = call->state;
    struct kafka_partition *partition = ud;
    note_offsets(call, partition, answer);
    if (is_out_of_range(partition) || (!self->is_full && partition->error == KAFKA_OK &&
                                       partition->offset < partition->end_offset)) {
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

static void on_page(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct fetch *self = call->state;
    struct kafka_partition *partition = ud;
    size_t size = answer->batch.size;
    note_offsets(call, partition, answer);
    self->has_news |= partition->offset != partition->end_offset;
    if (size == 0) {
        return;
    }
    partition->known->record_bytes = open_call_of(call)->client->record_bytes =
        size / max_u64(read_ok_view(answer->body).count, 1);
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
    struct kafka_page page =
        kafka_page_make(answer->body, answer->batch, partition->has_append_time);
    page.epoch = partition->epoch;
    (void) buf_reserve(&partition->page, size + size / 16 + 256); /* so that it seldom moves */
    int64_t count = call->in.version >= 4
                        ? kafka_records_write(page, &partition->page)
                        : kafka_old_records_write(page, call->in.version >= 2,
                                                  (size_t) partition->bytes_max, &partition->page);
    *call->kafka->fetched += (uint64_t) count;
    partition->known->page_number = ++open_call_of(call)->client->page_count;
    self->bytes += partition->page.size;
    kafka_call_count(call, partition->page.size);
    kafka_hold_large(call, self->bytes);
    fetch_budget_set(call->kafka, &self->claim, max_u64(self->claim.bytes, self->bytes));
}

/* --- the reply --- */

static void write_page(struct kafka_call *call, struct kafka_partition *partition)
{
    if (partition->error == KAFKA_OK && partition->end_offset < 0 && partition->known != NULL) {
        partition->first_offset = partition->known->first_offset; /* its Read is too slow */
        partition->end_offset = partition->known->end_offset;
    }
    KAFKA_WRITE(&call->out, PUT(I16, kafka_error_for(partition->error, call->in.version < 6)),
                PUT(I64, partition->end_offset), PUT(I64, partition->end_offset, .since = 4),
                PUT(I64, partition->first_offset, .since = 5), PUT(ARRAY, 0, .since = 4),
                PUT(I32, -1, .since = 11));
    kafka_write_owned(call, &partition->page);
}

static void fetch_reply(struct kafka_call *call, enum kafka_error error)
{
    const struct fetch *self = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1), PUT(I16, error, .since = 7),
                PUT(I32, 0, .since = 7));
    kafka_partitions_write(&self->partitions, call, write_page);
    kafka_reply(call);
}

/* All partitions are read: reply, or wait for records. */
static void fetch_decide(struct kafka_call *call)
{
    struct fetch *self = call->state;
    struct loop *loop = call->frontd->loop;
    bool may_wait = self->bytes == 0 && loop_now_ms(loop) < self->until_ms &&
                    conn_state(call->session->conn) == CONN_READY;
    if (may_wait && self->lacks_room) { /* or the client would ask again at once */
        self->until_ms = 0;
        loop_timer_start(loop, &self->claim.timer, RETRY_MS);
    } else if (may_wait && !self->has_news) {
        self->is_waiting = true;
        wheel_add(loop_wheel(loop), &self->claim.timer, self->wake_ms);
    } else {
        fetch_reply(call, KAFKA_OK);
    }
}

/* --- reading --- */

/* Like kafka_partition_begin, and check the client's position. Returns false after an error. */
static bool begin_read(struct kafka_call *call, struct kafka_partition *partition)
{
    const struct fetch *self = call->state;
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    if (stream == NULL) {
        return false;
    }
    if (partition->known == NULL) {
        partition->known = MEM_NEW(struct fetched);
        (void) hash64_put(open_call_of(call)->client->fetched, kafka_partition_key(partition),
                          partition->known); /* no partition is named twice */
    }
    struct fetched *known = partition->known;
    if (known->log_group != stream->log_group || known->epoch != partition->epoch ||
        !auth_may(call->session,
                  &(struct rules_wish){ACCESS_SUB, RULES_STREAM, stream->name, {0}})) {
        /* by name, because a restore changes the topic's ID */
        *known = (struct fetched){stream->log_group, hash_bytes(stream->name, 0),
                                  .epoch = partition->epoch, .end_offset = -1};
    }
    known->revision = catalog_revision(call->frontd->catalog);
    if (partition->offset > kafka_epoch_end(call, stream, partition->client_epoch)) {
        partition->error = KAFKA_FENCED_LEADER_EPOCH;
    } else if (is_reused(call, partition, stream)) {
        partition->error = KAFKA_OFFSET_OUT_OF_RANGE;
    }
    return partition->error == KAFKA_OK;
}

/* The likely size of the partition's records; 0: not known. */
static uint64_t record_bytes(const struct kafka_call *call, const struct fetched *known)
{
    return known->record_bytes != 0 ? known->record_bytes
                                    : open_call_of(call)->client->record_bytes;
}

/* Without the offsets, nothing says whether its page will be empty or large. */
static bool needs_probe(const struct kafka_call *call, const struct kafka_partition *partition)
{
    const struct fetched *known = partition->known;
    if (known == NULL || known->end_offset < 0) {
        return true;
    }
    uint64_t each = record_bytes(call, known);
    return partition->end_offset < 0 && partition->offset >= known->end_offset &&
           (each == 0 || each > SMALL_BYTES);
}

/* Returns the likely size of the partition's page; *ret_most is the size to ask for. A partition
 * that is behind gets a large page, because logd reads whole batches from the disk. */
static uint64_t plan_page(const struct kafka_call *call, const struct kafka_partition *partition,
                          uint64_t *ret_most)
{
    const struct fetch *self = call->state;
    const struct fetched *known = partition->known;
    uint64_t room = self->bytes_max - min_u64(self->bytes, self->bytes_max / 4 * 3);
    uint64_t most = min_u64((uint64_t) partition->bytes_max, room);
    uint64_t each = record_bytes(call, known);
    uint64_t count = known->end_offset > partition->offset
                         ? (uint64_t) known->end_offset - (uint64_t) partition->offset
                         : 1;
    uint64_t behind = each != 0 ? min_u64(count, INT32_MAX) * each : most;
    uint64_t share = max_u64(self->bytes_max / max_u64(self->unread_count, 1), PAGE_BYTES_MIN);
    *ret_most = min_u64(most, max_u64(share, 2 * behind));
    return max_u64(min_u64(behind, most), each); /* a Read brings at least one record */
}

/* Ask for the partition's records, or only for its offsets. `expected`: the size of the reply after
 * this round. Returns false if the partition must wait for the next round, or for the budget. */
static bool ask_partition(struct kafka_call *call, struct kafka_partition *partition,
                          uint64_t *expected)
{
    struct fetch *self = call->state;
    uint64_t most = 0;
    uint64_t likely = plan_page(call, partition, &most);
    bool fits = *expected == 0 || *expected + likely <= self->bytes_max;
    bool needs_budget =
        !self->is_admitted && (self->has_dropped || *expected + likely > SMALL_BYTES);
    if (self->bytes != 0 && !self->is_reading && (!fits || self->is_slow)) {
        self->is_full = true;
    }
    if (is_out_of_range(partition)) { /* the client needs the error, even in a full reply */
        kafka_partition_ask(call, partition, AT(OFFSET), (uint64_t) partition->offset + 1, 1,
                            on_page);
        return true;
    }
    if (self->is_full || needs_probe(call, partition)) {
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
    kafka_partition_ask(call, partition, AT(OFFSET), (uint64_t) partition->offset + 1, most,
                        on_page);
    return true;
}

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
static void sort_unread(struct fetch *self)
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

static void fetch_round(struct kafka_call *call)
{
    struct fetch *self = call->state;
    uint64_t expected = self->bytes;
    struct list *node = NULL;
    struct list *next = list_is_empty(&self->unprobed) ? &self->unread : &self->unprobed;
    if (next == &self->unread && self->unread_count == 0) {
        sort_unread(self);
    }
    for (size_t reads = 0; reads < ROUND_READS && (node = list_pop_front(next)) != NULL;) {
        struct kafka_partition *partition = LIST_ENTRY(node, struct kafka_partition, waiter.link);
        /* begin_read brings `known` up to date after a change of the catalogue */
        if (needs_no_read(call, partition) || !begin_read(call, partition) ||
            needs_no_read(call, partition)) {
            self->has_news |= partition->error != KAFKA_OK;
        } else if (ask_partition(call, partition, &expected)) {
            self->is_reading = true;
            reads++;
        } else {
            list_push_front(&self->unread, node);
            if (!self->is_reading && !self->is_full) {
                return; /* the budget starts the timer */
            }
            break;
        }
    }
    fetch_budget_set(call->kafka, &self->claim, expected);
    if (self->is_reading || !list_is_empty(&self->unread)) {
        self->is_reading = true;
        loop_timer_start(call->frontd->loop, &self->claim.timer, SLOW_MS);
        kafka_then(call, round_done);
    } else {
        fetch_decide(call);
    }
}

static void round_done(struct kafka_call *call)
{
    struct fetch *self = call->state;
    self->is_reading = false;
    fetch_budget_set(call->kafka, &self->claim, self->bytes);
    wheel_cancel(loop_wheel(call->frontd->loop), &self->claim.timer);
    fetch_round(call);
}

static void fetch_on_timer(struct wheel_timer *timer, void *ud)
{
    struct kafka_call *call = ud;
    struct fetch *self = call->state;
    if (self->is_reading) {
        self->is_slow = true;
        fetch_budget_set(call->kafka, &self->claim, self->bytes);
        if (self->bytes != 0 && !fetch_budget_has_room(call->kafka)) {
            fetch_reply(call, KAFKA_OK); /* or its pages would keep other Fetches waiting */
        } else {
            loop_timer_start(call->frontd->loop, timer, SLOW_MS);
        }
        return;
    }
    if (self->is_waiting) {
        self->is_waiting = self->is_admitted = self->is_slow = false;
        self->wake_ms = self->until_ms;
        self->unread_count = 0;
        list_take_all(&self->unread, &self->woken);
    }
    fetch_round(call);
}

void kafka_fetch_end_wait(struct kafka_call *call)
{
    struct fetch *self = call->state;
    if (call->on_end == fetch_end && self->is_waiting) {
        self->until_ms = self->wake_ms = 0;
        loop_timer_start(call->frontd->loop, &self->claim.timer, 0);
    }
}

/* --- the request --- */

static void list_unread(struct kafka_call *call)
{
    struct fetch *self = call->state;
    struct kafka_client *client = open_call_of(call)->client;
    if (hash64_count(client->fetched) > 2 * catalog_stream_count(call->frontd->catalog)) {
        kafka_fetched_free(client); /* most of its topics were deleted */
        client->fetched = hash64_new();
    }
    for (size_t i = 0; i < self->partitions.count; i++) {
        struct kafka_partition *partition = &self->partitions.all[i];
        partition->known = hash64_get(client->fetched, kafka_partition_key(partition));
        partition->waiter = (struct end_waiter){.wake = fetch_wake, .ud = call};
        list_init(&partition->waiter.link);
        if (!needs_no_read(call, partition)) {
            list_push_back(needs_probe(call, partition) ? &self->unprobed : &self->unread,
                           &partition->waiter.link);
        }
    }
}

static void read_position(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, GET(I32, &partition->client_epoch, .since = 9),
               GET(I64, &partition->offset), SKIP(I32, .since = 12), SKIP(I64, .since = 5),
               GET(I32, &partition->bytes_max));
}

void kafka_fetch(struct kafka_call *call)
{
    struct fetch *self = call->state = KAFKA_NEW(call, 1, struct fetch);
    int64_t wait_ms = 0;
    int64_t bytes_min = 0;
    int64_t bytes_max = INT32_MAX;
    int64_t session_epoch = 0;
    KAFKA_READ(&call->in, SKIP(I32, .before = 15), GET(I32, &wait_ms), GET(I32, &bytes_min),
               GET(I32, &bytes_max, .since = 3), SKIP(I8, .since = 4), SKIP(I32, .since = 7),
               GET(I32, &session_epoch, .since = 7));
    if (session_epoch > 0) { /* it lists only the changes of a session */
        fetch_reply(call, KAFKA_FETCH_SESSION_ID_NOT_FOUND);
        return;
    }
    self->partitions.has_ids = call->in.version >= 13;
    kafka_partitions_read(&self->partitions, call, read_position);
    call->in.is_bad |= self->partitions.count > 1 && kafka_partitions_repeat(&self->partitions);
    self->bytes_max = min_u64((uint64_t) bytes_max, call->frontd->settings->outbound_bytes_max / 2);
    self->until_ms = loop_now_ms(call->frontd->loop) +
                     (wait_ms > 0 && bytes_min > 0 ? min_u64((uint64_t) wait_ms, WAIT_MS_MAX) : 0);
    self->wake_ms = self->until_ms;
    self->skips_idle =
        self->partitions.count >= MANY_PARTITIONS || (wait_ms >= RETRY_MS && bytes_min > 0);
    self->takes_turns = self->bytes_max < (uint64_t) bytes_max;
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
    }
}
