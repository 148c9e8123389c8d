/* fetch: Fetch. It reads without waiting, so all offsets come from the stream's leader. A Fetch
 * that finds nothing waits with tails.h, and ends as soon as any partition has records. There are
 * no fetch sessions. */
#include "frontd/kafka/private.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"

#include "frontd/kafka/epochs.h"
#include "frontd/kafka/old_records.h"
#include "frontd/kafka/partitions.h"
#include "frontd/kafka/records.h"
#include "frontd/session/auth.h"

enum {
    PAGE_BYTES_MIN = 16 << 10, /* if many partitions share the size of a reply */
    MANY_PARTITIONS = 8,
    ROUND_READS = 256, /* then the reply may be full */
    WAIT_MS_MAX = 60000,
    RETRY_MS = 100, /* after the waiting has failed, or a large page has found no room */
};

struct fetch {
    struct kafka_partitions partitions;
    struct buf records; /* of all partitions */
    uint64_t bytes_max;
    uint64_t until_ms;
    bool is_full;
    bool lacks_room;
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

/* Is the consumer beyond the end of a restored stream? Then list_offsets.c has to know. */
static void note_beyond(struct kafka_call *call, struct kafka_partition *partition,
                        const struct kafka_answer *answer)
{
    const struct fetch *self = call->state;
    const struct catalog_stream *stream = kafka_partition_begin(&self->partitions, call, partition);
    if (stream != NULL && kafka_continued_at(stream) >= 0 && partition->offset >= 0 &&
        (uint64_t) partition->offset >= pb_find_varint(answer->body, ERROR__NEXT_OFFSET)) {
        (void) hash64_put(open_call_of(call)->client->beyond, stream->log_group, call->kafka);
    }
}

/* Is the offset one that this connection has seen before a restore, and that is now used again?
 * The client is told only once. Even one that sends epochs may never ask where its own has ended.
 * The connection has the last epoch and end of each stream, as the halves of one number. */
static bool is_reused(struct kafka_call *call, struct kafka_partition *partition,
                      const struct catalog_stream *stream)
{
    struct kafka_client *client = open_call_of(call)->client;
    partition->seen_key = hash_bytes(stream->name, 0); /* a restore changes the topic's ID */
    uint64_t seen = (uintptr_t) hash64_get(client->seen, partition->seen_key);
    if ((int32_t) (seen - (uint64_t) partition->offset) < 0 ||
        partition->offset <= kafka_epoch_end(call, stream, (int64_t) (seen >> 32)) ||
        kafka_continued_at(stream) < 0) {
        return false;
    }
    (void) hash64_remove(client->seen, partition->seen_key);
    (void) hash64_put(client->beyond, stream->log_group, call->kafka);
    return true;
}

/* A Read brings at least one record, even if the reply has no room for it. So the connection also
 * has the size of each stream's last page, and a round asks only for what is likely to fit. */
static uint64_t size_key(const struct kafka_partition *partition)
{
    return ~partition->seen_key;
}

static void on_page(struct kafka_call *call, void *ud, const struct kafka_answer *answer)
{
    struct fetch *self = call->state;
    struct kafka_partition *partition = ud;
    struct hash64 *known = open_call_of(call)->client->seen;
    size_t at = self->records.size;
    if (answer->error == ERR_OUT_OF_RANGE) {
        note_beyond(call, partition, answer);
    }
    partition->error = kafka_error_of(answer->error);
    partition->first_offset = kafka_offset_in(answer, READ_OK__FIRST_OFFSET);
    partition->end_offset = kafka_offset_in(answer, READ_OK__END_OFFSET);
    if (answer->error == 0 && partition->epoch > 0) {
        uintptr_t seen = (uintptr_t) partition->epoch << 32 | (uint32_t) partition->end_offset;
        (void) hash64_put(known, partition->seen_key, (void *) seen);
    }
    if (answer->batch.size != 0 || !self->is_full) {
        (void) hash64_put(known, size_key(partition), (void *) (answer->batch.size + 1));
    }
    if (self->is_full || (at != 0 && at + answer->batch.size > self->bytes_max)) {
        self->is_full = true;
        return; /* the next Fetch gets them */
    }
    if (answer->batch.size > KAFKA_LARGE_BYTES && !kafka_has_room_for_large(call)) {
        self->lacks_room = true;
        return;
    }
    struct kafka_page page =
        kafka_page_make(answer->body, answer->batch, partition->has_append_time);
    page.epoch = partition->epoch;
    int64_t count = call->in.version >= 4
                        ? kafka_records_write(page, &self->records)
                        : kafka_old_records_write(page, call->in.version >= 2,
                                                  (size_t) partition->bytes_max, &self->records);
    *call->kafka->fetched += (uint64_t) count;
    partition->records_at = at;
    partition->records.size = self->records.size - at;
    kafka_call_count(call, partition->records.size);
    kafka_hold_large(call, self->records.size);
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
    if (waits && self->lacks_room) { /* or the client would ask again at once */
        loop_timer_start(loop, &self->timer, RETRY_MS);
        return;
    }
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
    uint64_t first = stream != NULL && partition->offset <=
                                           kafka_epoch_end(call, stream, partition->client_epoch)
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
    uint64_t expected = self->records.size;
    bool is_enough = false;
    self->is_full |= expected != 0 && expected >= self->bytes_max;
    for (size_t i = 0; i < self->partitions.count && !is_enough; i++) {
        const struct catalog_stream *stream =
            all[i].is_read ? NULL : kafka_partition_begin(&self->partitions, call, &all[i]);
        if (stream != NULL && all[i].offset > kafka_epoch_end(call, stream, all[i].client_epoch)) {
            all[i].error = KAFKA_FENCED_LEADER_EPOCH;
        } else if (stream != NULL && is_reused(call, &all[i], stream)) {
            all[i].error = KAFKA_OFFSET_OUT_OF_RANGE;
        } else if (stream != NULL) {
            /* for a full reply, the last 0 records: only the offsets */
            kafka_partition_ask(call, &all[i], self->is_full ? AT(LAST_N) : AT(OFFSET),
                                self->is_full ? 0 : (uint64_t) all[i].offset + 1,
                                min_u64((uint64_t) all[i].bytes_max, share), on_page);
            expected += (uintptr_t) hash64_get(open_call_of(call)->client->seen, size_key(&all[i]));
            is_enough = ++reads == ROUND_READS ||
                        (!self->is_full && expected > max_u64(self->bytes_max, PAGE_BYTES_MIN));
        }
        all[i].is_read = true;
    }
    kafka_then(call, is_enough ? fetch_read : fetch_decide);
}

static void fetch_again(struct wheel_timer *timer, void *ud)
{
    struct kafka_call *call = ud;
    (void) timer;
    if (((const struct fetch *) call->state)->lacks_room) {
        fetch_reply(call, KAFKA_OK);
    } else {
        fetch_read(call);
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
    call->in.is_bad |= self->partitions.count > 1 && kafka_partitions_repeat(&self->partitions);
    self->bytes_max = min_u64((uint64_t) bytes_max, call->frontd->settings->outbound_bytes_max / 2);
    self->until_ms = loop_now_ms(call->frontd->loop) +
                     (wait_ms > 0 && bytes_min > 0 ? min_u64((uint64_t) wait_ms, WAIT_MS_MAX) : 0);
    if (call->in.is_bad) {
        kafka_reply(call);
    } else {
        fetch_read(call);
    }
}
