/* fetch: Fetch and ListOffsets. Both read without waiting, so all offsets come from the stream's
 * leader. A Fetch that finds nothing waits with tails.h, and ends as soon as any partition has
 * records. There are no fetch sessions. */
#include "frontd/kafka/private.h"

#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/kafka/old_records.h"
#include "frontd/kafka/partitions.h"
#include "frontd/kafka/records.h"
#include "frontd/session/auth.h"

#define AT(name) RAILGUN__START__AT__AT_##name

enum {
    PAGE_RECORDS_MAX = 65536,
    PAGE_BYTES_MIN = 16 << 10, /* if many partitions share the size of a reply */
    MANY_PARTITIONS = 8,
    ROUND_READS = 256, /* then the reply may be full */
    WAIT_MS_MAX = 60000,
    RETRY_MS = 100,              /* after the waiting has failed */
    SEARCH_BEFORE = 1000,        /* see on_offsets */
    SEARCH_BYTES_MAX = 64 << 20, /* for all partitions of a request */
    SEARCH_PAGE_BYTES = 256 << 10,
    /* instead of a time in ListOffsets: */
    TIME_END = -1,
    TIME_FIRST = -2,
    TIME_NEWEST = -3,
    TIME_FIRST_LOCAL = -4,
    TIME_LAST_TIERED = -5,
};

struct fetch {
    struct kafka_partitions partitions;
    struct buf records; /* of all partitions */
    uint64_t bytes_max;
    uint64_t until_ms;
    bool is_full;
    struct wheel_timer timer;
};

static void fetch_end(struct kafka_call *call)
{
    struct fetch *self = call->state;
    for (size_t i = 0; i < self->partitions.count; i++) {
        kafka_tails_forget(&self->partitions.all[i].waiter);
    }
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    buf_release(&self->records);
    mem_free(self->partitions.all);
}

static void fetch_again(struct wheel_timer *timer, void *ud);

static struct fetch *fetch_new(struct kafka_call *call)
{
    struct fetch *self = call->state = KAFKA_NEW(call, 1, struct fetch);
    wheel_timer_init(&self->timer, fetch_again, call);
    call->on_end = fetch_end;
    return self;
}

/* Complete the Read that kafka_partition_begin has begun. `from` is an offset, a count or a
 * time. */
static void ask_read(struct kafka_call *call, struct kafka_partition *partition, unsigned at,
                     uint64_t from, uint64_t bytes_max, kafka_answer_fn *answer)
{
    struct buf *body = &call->kafka->scratch;
    size_t start = pb_begin(body, READ__START);
    pb_append_varint(body, START__AT, at);
    if (at == AT(TIMESTAMP)) {
        pb_append_fixed64(body, START__TS_US, from);
    } else {
        pb_append_varint(body, START__OFFSET, from);
    }
    pb_end(body, start);
    pb_append_varint(body, READ__MAX_RECORDS, PAGE_RECORDS_MAX);
    pb_append_varint(body, READ__MAX_BYTES, max_u64(bytes_max, 1)); /* at least one record comes */
    kafka_ask(call, RAILGUN__FRAME__BODY_READ, buf_span(body), answer, partition);
}

/* One of our offsets in a ReadOk, as Kafka's. */
static int64_t offset_in(const struct kafka_answer *answer, uint32_t field)
{
    return answer->error == 0 ? (int64_t) pb_find_varint(answer->body, field) - 1 : -1;
}

/* --- Fetch --- */

static void on_page(struct kafka_call *call, void *ud, const struct kafka_answer *answer)
{
    struct fetch *self = call->state;
    struct kafka_partition *partition = ud;
    size_t at = self->records.size;
    partition->error = kafka_error_of(answer->error);
    partition->first_offset = offset_in(answer, READ_OK__FIRST_OFFSET);
    partition->end_offset = offset_in(answer, READ_OK__END_OFFSET);
    if (self->is_full || (at != 0 && at + answer->batch.size > self->bytes_max)) {
        self->is_full = true;
        return; /* the next Fetch gets them */
    }
    struct kafka_page page =
        kafka_page_make(answer->body, answer->batch, partition->has_append_time);
    int64_t count = call->in.version >= 4
                        ? kafka_records_write(page, &self->records)
                        : kafka_old_records_write(page, call->in.version >= 2,
                                                  (size_t) partition->bytes_max, &self->records);
    *call->kafka->fetched += (uint64_t) count;
    partition->records_at = at;
    partition->records.size = self->records.size - at;
    kafka_call_count(call, partition->records.size);
}

static void write_page(struct kafka_call *call, struct kafka_partition *partition)
{
    const struct fetch *self = call->state;
    if (partition->records.size != 0) {
        partition->records.data = self->records.data + partition->records_at;
    }
    KAFKA_WRITE(&call->out, PUT(I16, kafka_error_for(partition->error, call->in.version < 6)),
                PUT(I64, partition->end_offset), PUT(I64, partition->end_offset, .since = 4),
                PUT(I64, partition->first_offset, .since = 5), PUT(ARRAY, 0, .since = 4),
                PUT(I32, -1, .since = 11), PUT_BYTES(BYTES, partition->records));
}

static void fetch_reply(struct kafka_call *call, enum kafka_error error)
{
    const struct fetch *self = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 1), PUT(I16, error, .since = 7),
                PUT(I32, 0, .since = 7));
    kafka_partitions_write(&self->partitions, call, write_page);
    kafka_reply(call);
}

static void fetch_wake(struct kafka_waiter *waiter, bool has_grown)
{
    struct kafka_call *call = waiter->ud;
    struct fetch *self = call->state;
    uint64_t due_ms = loop_now_ms(call->frontd->loop) + (has_grown ? 0 : RETRY_MS);
    LIST_ENTRY(waiter, struct kafka_partition, waiter)->is_read = false;
    if (wheel_timer_is_running(&self->timer) && due_ms < self->timer.due_ms) {
        wheel_add(loop_wheel(call->frontd->loop), &self->timer, due_ms);
    }
}

/* All Reads have their answers: reply, or wait for records. */
static void fetch_decide(struct kafka_call *call)
{
    struct fetch *self = call->state;
    struct loop *loop = call->frontd->loop;
    bool waits = self->records.size == 0 && loop_now_ms(loop) < self->until_ms &&
                 conn_state(call->session->conn) == CONN_READY;
    wheel_add(loop_wheel(loop), &self->timer, self->until_ms);
    for (size_t i = 0; i < self->partitions.count; i++) {
        struct kafka_partition *partition = &self->partitions.all[i];
        bool is_at_end = partition->error == KAFKA_OK && partition->offset == partition->end_offset;
        const struct catalog_stream *stream =
            is_at_end ? kafka_partition_begin(&self->partitions, call, partition) : NULL;
        waits = waits && stream != NULL;
        if (stream != NULL && (waits || self->partitions.count >= MANY_PARTITIONS)) {
            partition->waiter.wake = fetch_wake;
            partition->waiter.ud = call;
            kafka_tails_wait(call->kafka, stream, (uint64_t) partition->first_offset + 1,
                             (uint64_t) partition->end_offset + 1, &partition->waiter);
        }
    }
    if (!waits) {
        wheel_cancel(loop_wheel(loop), &self->timer);
        fetch_reply(call, KAFKA_OK);
    }
}

/* One of many partitions needs no Read while a Read waits at its offset. So idle partitions take
 * neither time nor a share of the reply from busy ones. */
static void skip_if_idle(struct kafka_call *call, struct kafka_partition *partition)
{
    const struct fetch *self = call->state;
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    uint64_t first = stream != NULL
                         ? kafka_tails_first(call->kafka, stream, (uint64_t) partition->offset + 1)
                         : 0;
    if (first != 0 && auth_may(call->session,
                               &(struct rules_wish){ACCESS_SUB, RULES_STREAM, stream->name, {0}})) {
        partition->is_read = true;
        partition->first_offset = (int64_t) first - 1;
        partition->end_offset = partition->offset;
    }
}

/* Read the partitions that may have records. */
static void fetch_read(struct kafka_call *call)
{
    struct fetch *self = call->state;
    struct kafka_partition *all = self->partitions.all;
    size_t unread = 0;
    size_t reads = 0;
    for (size_t i = 0; i < self->partitions.count; i++) {
        if (!all[i].is_read && self->partitions.count >= MANY_PARTITIONS) {
            skip_if_idle(call, &all[i]);
        }
        unread += !all[i].is_read;
    }
    uint64_t share = max_u64(self->bytes_max / max_u64(unread, 1), PAGE_BYTES_MIN);
    for (size_t i = 0; i < self->partitions.count && reads < ROUND_READS; i++) {
        if (!all[i].is_read && kafka_partition_begin(&self->partitions, call, &all[i]) != NULL) {
            /* for a full reply, the last 0 records: only the offsets */
            ask_read(call, &all[i], self->is_full ? AT(LAST_N) : AT(OFFSET),
                     self->is_full ? 0 : (uint64_t) all[i].offset + 1,
                     min_u64((uint64_t) all[i].bytes_max, share), on_page);
            reads++;
        }
        all[i].is_read = true;
    }
    kafka_then(call, reads == ROUND_READS ? fetch_read : fetch_decide);
}

static void fetch_again(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    fetch_read(ud);
}

static void read_position(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, SKIP(I32, .since = 9), GET(I64, &partition->offset),
               SKIP(I32, .since = 12), SKIP(I64, .since = 5), GET(I32, &partition->bytes_max));
}

/* With repeats, a short request could cause many large Reads. */
static bool has_repeats(const struct kafka_partitions *partitions)
{
    struct hash64 *seen = hash64_new();
    for (size_t i = 0; i < partitions->count; i++) {
        struct kafka_partition *each = &partitions->all[i];
        uint64_t key = hash_bytes(each->topic, 0) + (uint64_t) each->index;
        (void) hash64_put(seen, key | UINT64_C(1) << 63, each); /* the count tells */
    }
    size_t count = hash64_count(seen);
    hash64_destroy(&seen);
    return count != partitions->count;
}

void kafka_fetch(struct kafka_call *call)
{
    struct fetch *self = fetch_new(call);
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
    call->in.is_bad |= self->partitions.count > 1 && has_repeats(&self->partitions);
    self->bytes_max = min_u64((uint64_t) bytes_max, call->frontd->settings->outbound_bytes_max / 2);
    self->until_ms = loop_now_ms(call->frontd->loop) +
                     (wait_ms > 0 && bytes_min > 0 ? min_u64((uint64_t) wait_ms, WAIT_MS_MAX) : 0);
    if (call->in.is_bad) {
        kafka_reply(call);
    } else {
        fetch_read(call);
    }
}

/* --- ListOffsets --- */

static void on_searched(struct kafka_call *call, void *ud, const struct kafka_answer *answer);

/* When a request has read enough, the partition keeps the result that it has. */
static void search(struct kafka_call *call, struct kafka_partition *partition, int64_t offset)
{
    struct fetch *self = call->state;
    if (self->bytes_max != 0 && kafka_partition_begin(&self->partitions, call, partition) != NULL) {
        uint64_t bytes = min_u64(self->bytes_max / self->partitions.count, SEARCH_PAGE_BYTES);
        ask_read(call, partition, AT(OFFSET), (uint64_t) offset + 1, bytes, on_searched);
    }
}

static void on_searched(struct kafka_call *call, void *ud, const struct kafka_answer *answer)
{
    struct fetch *self = call->state;
    struct kafka_partition *partition = ud;
    struct kafka_page page = kafka_page_make(answer->body, answer->batch, false);
    struct batch_record record;
    bool is_newest = partition->wanted_ms == TIME_NEWEST;
    if (answer->error != 0) { /* such as when retention has overtaken it: the client retries */
        partition->error = KAFKA_NOT_LEADER_OR_FOLLOWER;
        return;
    }
    self->bytes_max -= min_u64(max_u64(answer->batch.size, PAGE_BYTES_MIN), self->bytes_max);
    for (int64_t time_ms = 0; kafka_page_next(&page, &record, &time_ms);) {
        int64_t offset = page.base + page.count - 1;
        if (!is_newest ? time_ms >= partition->wanted_ms
                       : time_ms > partition->time_ms ||
                             (time_ms == partition->time_ms && offset < partition->offset)) {
            partition->offset = offset;
            partition->time_ms = time_ms;
            if (!is_newest) {
                return;
            }
        }
    }
    if (page.count != 0 && page.base + page.count < partition->end_offset) {
        search(call, partition, page.base + page.count);
    } else if (!is_newest) {
        partition->offset = partition->time_ms = -1;
    }
}

/* Streams find only the time of storing. A timestamp is hardly ever later than that, so the search
 * among the timestamps begins a little before the record that the stream has found. */
static void on_offsets(struct kafka_call *call, void *ud, const struct kafka_answer *answer)
{
    struct kafka_partition *partition = ud;
    struct kafka_page page =
        kafka_page_make(answer->body, answer->batch, partition->has_append_time);
    struct batch_record record;
    int64_t first = offset_in(answer, READ_OK__FIRST_OFFSET);
    partition->end_offset = offset_in(answer, READ_OK__END_OFFSET);
    partition->error = kafka_error_of(answer->error);
    if (partition->wanted_ms == TIME_END || partition->wanted_ms == TIME_FIRST) {
        partition->offset = partition->wanted_ms == TIME_END ? partition->end_offset : first;
        return;
    }
    partition->offset = kafka_page_next(&page, &record, &partition->time_ms) ? page.base : -1;
    int64_t from = (page.count != 0 ? page.base : partition->end_offset) - SEARCH_BEFORE;
    if (first < partition->end_offset && !partition->has_append_time) {
        search(call, partition, from > first ? from : first);
    }
}

/* Version 0 has a list of offsets. Its clients want one to read from, also for a late time. */
static void write_old_offset(struct kafka_call *call, struct kafka_partition *partition)
{
    bool has_one = partition->error == KAFKA_OK && partition->offsets_max > 0;
    KAFKA_WRITE(&call->out, PUT(I16, partition->error), PUT(ARRAY, has_one));
    if (has_one) {
        KAFKA_WRITE(&call->out,
                    PUT(I64, partition->offset >= 0 ? partition->offset : partition->end_offset));
    }
}

static void write_offset(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_WRITE(&call->out, PUT(I16, partition->error),
                PUT(I64, partition->error == KAFKA_OK ? partition->time_ms : -1),
                PUT(I64, partition->offset), PUT(I32, -1, .since = 4));
}

static void offsets_reply(struct kafka_call *call)
{
    const struct fetch *self = call->state;
    KAFKA_WRITE(&call->out, PUT(I32, 0, .since = 2));
    kafka_partitions_write(&self->partitions, call,
                           call->in.version == 0 ? write_old_offset : write_offset);
    kafka_reply(call);
}

static void read_time(struct kafka_call *call, struct kafka_partition *partition)
{
    KAFKA_READ(&call->in, SKIP(I32, .since = 4), GET(I64, &partition->wanted_ms),
               GET(I32, &partition->offsets_max, .before = 1));
    /* Clients see no tiers: all records are local. */
    if (partition->wanted_ms == TIME_FIRST_LOCAL && call->in.version >= 8) {
        partition->wanted_ms = TIME_FIRST;
    }
}

void kafka_list_offsets(struct kafka_call *call)
{
    struct fetch *self = fetch_new(call);
    KAFKA_READ(&call->in, SKIP(I32), SKIP(I8, .since = 2));
    kafka_partitions_read(&self->partitions, call, read_time);
    self->bytes_max = SEARCH_BYTES_MAX;
    call->in.is_bad |= self->partitions.count > ROUND_READS && has_repeats(&self->partitions);
    for (size_t i = 0; i < self->partitions.count && !call->in.is_bad; i++) {
        struct kafka_partition *partition = &self->partitions.all[i];
        int64_t time_ms = partition->wanted_ms;
        if (time_ms == TIME_LAST_TIERED && call->in.version >= 9) {
            (void) kafka_partition_begin(&self->partitions, call, partition); /* sets the error */
        } else if (time_ms < TIME_NEWEST) {
            partition->error = KAFKA_UNSUPPORTED_VERSION;
        } else if (kafka_partition_begin(&self->partitions, call, partition) == NULL) {
            continue;
        } else if (time_ms >= 0) {
            ask_read(call, partition, AT(TIMESTAMP),
                     min_u64((uint64_t) time_ms, INT64_MAX / 1000) * 1000, 1, on_offsets);
        } else {
            ask_read(call, partition, AT(LAST_N), time_ms == TIME_NEWEST, 1, on_offsets);
        }
    }
    kafka_then(call, offsets_reply);
}
