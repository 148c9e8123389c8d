/* share_pull: gathers the records of a ShareFetch in rounds. In each, some consumers get equal
 * parts of the room that is left in the reply:
 *
 * 1. If there are more consumers than records may come: those whose turn it is, without waiting.
 * 2. Those that have used all their credit, without waiting.
 * 3. While the reply has too little: all, until one of them gets something.
 *
 * Must never keep a record that the client does not get, nor let that count as a delivery. */
#include "frontd/kafka/share/share_session.h"

#include <stdlib.h>

#include "common/wire/fields.h"

#include "frontd/gateway/walk.h"
#include "frontd/kafka/core/partitions.h"
#include "frontd/kafka/core/records.h"

enum {
    REPLY_BYTES_MAX = 4 << 20,
    PULL_BYTES_MIN = 64 << 10,
    REPLY_RECORDS_MAX = 65536,
    HURRY_MS = 20,
    WAIT_AFTER_ERROR_MS = 100,
};

/* An item of share_part.taken. */
struct taken {
    uint64_t offset;
    uint64_t stored_us;
    uint32_t attempt;
    size_t at; /* in share_request.records */
    size_t size;
};

static uint64_t now_ms(const struct share_request *self)
{
    return loop_now_ms(self->call->frontd->loop);
}

/* --- deliveries --- */

/* A record's last attempt is made alone. Otherwise a record that crashes its consumers would use up
 * the attempts of all that come with it. */
static bool take(struct share_request *self, struct share_part *part,
                 const struct record_walk *walk, struct span record)
{
    uint32_t failed = walk->failed;
    bool is_alone = failed >= 2 && failed + 1 == part->max_failed;
    bool fits = self->count < self->records_max &&
                (self->count == 0 ||
                 (!is_alone && (int64_t) (self->records.size + record.size) <= self->bytes_max));
    if (fits) {
        struct taken taken = {walk->offset, walk->ts_us, walk->attempt, self->records.size,
                              record.size};
        buf_append(&self->records, record);
        buf_append(&part->taken, span_make(&taken, sizeof(taken)));
        kafka_call_count(self->call, record.size + sizeof(taken));
        self->count++;
        part->consumer->locked_ms = now_ms(self);
    }
    if (!fits || is_alone) {
        self->records_max = self->count;
    }
    self->session->wants_one |= is_alone;
    return fits;
}

void share_pull_deliver(struct share_request *self, struct share_part *part,
                        const struct gateway_answer *frame)
{
    struct record_walk walk = record_walk_of(frame);
    for (struct span at = walk.batch; record_walk_next(&walk); at = walk.batch) {
        if (!take(self, part, &walk, span_make(at.data, at.size - walk.batch.size))) {
            gateway_consumer_give_back(&part->consumer->inner, walk.offset, true);
        }
    }
    kafka_hold_large(self->call, self->records.size);
    self->until_ms = min_u64(self->until_ms, now_ms(self) + self->lock_ms / 4);
    loop_timer_start(self->call->frontd->loop, &self->timer, 0);
}

/* --- rounds --- */

static void on_pulled(struct kafka_call *call, void *ud, const struct gateway_answer *answer)
{
    struct share_part *part = ud;
    struct share_consumer *consumer = part->consumer;
    (void) call;
    part->has_more = answer->error == 0 && pull_ok_view(answer->body).messages >= part->credit;
    part->credit = 0;
    gateway_consumer_end_pull(&consumer->inner);
    if (gateway_consumer_has_acks(&consumer->inner)) {
        (void) gateway_consumer_ack(&consumer->inner, NULL);
    }
    if (answer->error != 0) {
        part->error = share_error_of(answer->error);
        share_consumer_close(consumer);
    }
}

static bool can_pull(const struct share_consumer *consumer)
{
    return consumer->is_wanted && consumer->inner.channel != 0 && consumer->part->error == 0;
}

static kafka_step_fn next_round;

/* Let the first `count` consumers that may have more records pull. */
static void pull(struct share_request *self, uint64_t count, uint64_t wait_ms)
{
    uint64_t room = (uint64_t) (self->records_max - self->count);
    uint64_t bytes = ((uint64_t) self->bytes_max - self->records.size) / count;
    LIST_EACH (struct share_consumer, consumer, &self->session->consumers, link) {
        struct share_part *part = consumer->part;
        if (count != 0 && can_pull(consumer) && part->has_more) {
            part->credit = max_u64(room / count--, 1);
            room -= min_u64(part->credit, room);
            struct gateway_frame *frame =
                gateway_consumer_pull(&consumer->inner, kafka_inner(self->call), part->credit,
                                      max_u64(bytes, PULL_BYTES_MIN), (uint32_t) wait_ms);
            kafka_await(self->call, frame, &consumer->stream, on_pulled, part);
        }
    }
    kafka_then(self->call, next_round);
}

/* Choose up to `most` consumers for the next round. Returns their number. */
static uint64_t choose(struct share_request *self, uint64_t most)
{
    uint64_t count = 0;
    LIST_EACH (struct share_consumer, consumer, &self->session->consumers, link) {
        if (can_pull(consumer)) {
            consumer->part->has_more = count < most;
            count += count < most;
        }
    }
    return count;
}

static void finish(struct kafka_call *call)
{
    struct share_request *self = call->state;
    struct list *consumers = &self->session->consumers;
    if (!list_is_empty(consumers)) {
        list_move_back(consumers, consumers->next);
    }
    self->session->request = NULL;
    self->next(call);
}

static void next_round(struct kafka_call *call)
{
    struct share_request *self = call->state;
    uint64_t room = (uint64_t) (self->records_max - self->count);
    uint64_t wait_ms = self->until_ms - min_u64(now_ms(self), self->until_ms);
    uint64_t count = 0;
    wheel_cancel(loop_wheel(call->frontd->loop), &self->timer);
    LIST_EACH (struct share_consumer, consumer, &self->session->consumers, link) {
        count += can_pull(consumer) && consumer->part->has_more;
    }
    bool is_over =
        self->session->is_leaving || room == 0 || (int64_t) self->records.size >= self->bytes_max;
    bool has_enough = self->count != 0 && (int64_t) self->records.size >= self->bytes_min;
    if (!is_over && count != 0) {
        pull(self, min_u64(count, room), 0);
    } else if (is_over || has_enough || (self->has_asked_all && wait_ms == 0)) {
        finish(call);
    } else if ((!self->has_asked_all || self->count != self->count_before) &&
               (count = choose(self, UINT64_MAX)) != 0) {
        self->has_asked_all = true;
        self->count_before = self->count;
        pull(self, count, wait_ms);
    } else if (wait_ms == 0) {
        finish(call);
    } else { /* the client would ask again at once */
        self->is_resting = true;
        loop_timer_start(call->frontd->loop, &self->timer, min_u64(wait_ms, WAIT_AFTER_ERROR_MS));
    }
}

/* End the waiting. It is repeated, because a Pull may not have reached its channel yet. */
static void hurry(struct wheel_timer *timer, void *ud)
{
    struct share_request *self = ud;
    if (self->is_resting) {
        kafka_then(self->call, finish);
        return;
    }
    for (const struct share_part *part = self->parts; part != NULL; part = part->next) {
        if (part->credit != 0) {
            gateway_consumer_hurry(&part->consumer->inner);
        }
    }
    loop_timer_start(self->call->frontd->loop, timer, HURRY_MS);
}

void share_pull(struct share_request *self, kafka_step_fn *next)
{
    struct share_session *session = self->session;
    uint64_t bytes_max = kafka_has_room_for_large(self->call) ? REPLY_BYTES_MAX : PULL_BYTES_MIN;
    uint64_t room =
        min_u64((uint64_t) self->records_max, session->wants_one ? 1 : REPLY_RECORDS_MAX);
    self->records_max = (int64_t) room;
    self->bytes_max = (int64_t) min_u64(max_u64((uint64_t) self->bytes_max, 1), bytes_max);
    self->until_ms = now_ms(self) + (uint64_t) (self->wait_ms > 0 ? self->wait_ms : 0);
    self->next = next;
    session->wants_one = false;
    session->request = self;
    wheel_timer_init(&self->timer, hurry, self);
    (void) choose(self, hash_count(session->by_key) > room ? room : 0); /* counted again there */
    next_round(self->call);
}

/* --- the reply --- */

static int taken_compare(const void *one, const void *other)
{
    const struct taken *a = one;
    const struct taken *b = other;
    return a->offset != b->offset ? (a->offset > b->offset) - (a->offset < b->offset)
                                  : (a->at < b->at) - (a->at > b->at);
}

/* Clients need rising offsets. Of a record that has come twice, the later delivery stays. */
static size_t sort(struct taken *all, size_t count)
{
    size_t kept = 0;
    qsort(all, count, sizeof(*all), taken_compare);
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || all[kept - 1].offset != all[i].offset) {
            all[kept++] = all[i];
        }
    }
    return kept;
}

/* Write the records as if a Read had found them. */
static void write_records(struct share_request *self, const struct share_part *part,
                          const struct taken *all, size_t count)
{
    struct kafka_call *call = self->call;
    struct kafka_partition partition = {
        .topic = uuid_span(&part->topic), .index = part->index, .epoch = -1};
    /* only for the epoch and the type of timestamps */
    (void) kafka_partition_begin(&(struct kafka_partitions){.has_ids = true}, call, &partition);
    LOCAL_BUF(meta);
    LOCAL_BUF(skips);
    LOCAL_BUF(batch);
    LOCAL_BUF(bytes);
    pb_append_varint(&meta, READ_OK__BASE_OFFSET, all[0].offset);
    for (size_t i = 0; i < count; i++) {
        uint8_t *at = buf_reserve(&skips, PB_VARINT_SIZE_MAX);
        uint64_t skip = i != 0 ? all[i].offset - all[i - 1].offset - 1 : 0;
        buf_advance(&skips, (size_t) (pb_put_varint(at, skip) - at));
        if (i == 0 || all[i].stored_us != all[i - 1].stored_us) {
            VIEW_WRITE(
                &meta, read_ok,
                WITH_MESSAGE(times, time_mark, .after = (uint32_t) i, .ts_us = all[i].stored_us));
        }
        buf_append(&batch, span_make(self->records.data + all[i].at, all[i].size));
    }
    pb_append_bytes(&meta, READ_OK__SKIPS, buf_span(&skips));
    struct kafka_page page =
        kafka_page_make(buf_span(&meta), buf_span(&batch), partition.has_append_time);
    page.epoch = partition.epoch;
    *call->kafka->fetched += (uint64_t) kafka_records_write(page, &bytes).records;
    kafka_write_owned(call, &bytes);
}

void share_pull_write(struct share_request *self, struct share_part *part)
{
    struct kafka_out *out = &self->call->out;
    struct taken *all = (struct taken *) (void *) part->taken.data;
    if (part->taken.size == 0) {
        KAFKA_WRITE(out, PUT_BYTES(BYTES, span_of("")), PUT(ARRAY, 0));
        return;
    }
    size_t count = sort(all, part->taken.size / sizeof(*all));
    write_records(self, part, all, count);
    size_t begin = kafka_begin_array(out);
    int64_t ranges = 0;
    for (size_t first = 0, i = 0; i < count; i++) {
        if (i + 1 == count || all[i + 1].offset != all[i].offset + 1 ||
            all[i + 1].attempt != all[i].attempt) {
            KAFKA_WRITE(out, PUT(I64, (int64_t) all[first].offset - 1),
                        PUT(I64, (int64_t) all[i].offset - 1),
                        PUT(I16, (int64_t) min_u64(all[i].attempt, INT16_MAX)), PUT_TAGS());
            first = i + 1;
            ranges++;
        }
    }
    kafka_end_array(out, begin, ranges);
}
