/* hot_fuzz: compares the readers of the frequent frames with protobuf-c on the same bytes. Either
 * both accept and agree in every field, or both refuse. If only ours refuses, there must be a
 * reason that hot.h or view.h names. Input: a byte for the message, then its bytes. */
#include "common/wire/hot.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"
#include "common/wire/pb.h"
#include "tests/fuzz/lib/strict.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static bool is_same(struct span ours, protobuf_c_boolean has, ProtobufCBinaryData theirs)
{
    return span_equal(ours, has ? span_make(theirs.data, theirs.len) : span_make(NULL, 0));
}

static bool is_same_text(struct span ours, const char *theirs)
{
    return span_is(ours, theirs != NULL ? theirs : "");
}

/* Returns the next field `number` of a message that the reader has accepted. */
static struct span part_next(struct span *rest, uint32_t number)
{
    struct pb_field field = {0};
    do {
        INVARIANT(pb_next(rest, &field) == 1);
    } while (field.number != number);
    return field.bytes;
}

static void expect_compare(struct span body, const Railgun__Expect *theirs)
{
    struct expect_view expect;
    INVARIANT(expect_view_check(body, &expect) == 0);
    INVARIANT((int) expect.what_case == (int) theirs->what_case);
    switch (expect.what_case) {
    default:
        break;
    case EXPECT__NEXT_OFFSET:
        INVARIANT(expect.next_offset == theirs->next_offset);
        break;
    case EXPECT__NO_STREAM:
        INVARIANT(expect.no_stream == (theirs->no_stream != 0));
        break;
    case EXPECT__STREAM_EXISTS:
        INVARIANT(expect.stream_exists == (theirs->stream_exists != 0));
        break;
    case EXPECT__LAST_ID:
        INVARIANT(is_same(expect.last_id, 1, theirs->last_id));
        break;
    }
}

static int publish_compare(struct span body, const ProtobufCMessage *message,
                           struct span *ret_batch)
{
    struct publish_view publish;
    int result = publish_view_check(body, &publish);
    if (result != 0) {
        return result;
    }
    *ret_batch = publish.batch;
    if (message != NULL) {
        const Railgun__Publish *theirs = (const Railgun__Publish *) message;
        INVARIANT(is_same_text(publish.stream, theirs->stream));
        INVARIANT(publish.has_batch == (theirs->batch != NULL));
        INVARIANT(publish.has_expect == (theirs->expect != NULL));
        INVARIANT(is_same(publish.fence, theirs->has_fence, theirs->fence));
        INVARIANT(is_same(publish.stream_id, theirs->has_stream_id, theirs->stream_id));
        INVARIANT(publish.atomic == (theirs->atomic != 0));
        if (theirs->expect != NULL) {
            expect_compare(publish.expect, theirs->expect);
        }
    }
    return 0;
}

static int publish_ok_compare(struct span body, const ProtobufCMessage *message,
                              struct span *ret_batch)
{
    struct publish_ok_view ok;
    (void) ret_batch;
    int result = publish_ok_view_check(body, &ok);
    if (result != 0) {
        return result;
    }
    INVARIANT(message != NULL);
    const Railgun__PublishOk *theirs = (const Railgun__PublishOk *) message;
    INVARIANT(ok.base_offset == theirs->base_offset);
    INVARIANT(ok.count == theirs->count);
    INVARIANT(ok.ts_us == theirs->ts_us);
    INVARIANT(ok.has_publish_window == (theirs->has_publish_window != 0));
    INVARIANT(ok.publish_window == theirs->publish_window);
    INVARIANT(ok.exceptions.count == theirs->n_exceptions);
    for (size_t i = 0; i < theirs->n_exceptions; i++) {
        const Railgun__RecordResult *expected = theirs->exceptions[i];
        struct record_result_view exception;
        INVARIANT(record_result_view_check(part_next(&body, 4), &exception) == 0);
        INVARIANT(exception.record == expected->record && exception.code == expected->code);
        INVARIANT(exception.has_offset == (expected->has_offset != 0));
        INVARIANT(exception.offset == expected->offset && exception.ts_us == expected->ts_us);
        INVARIANT(is_same_text(exception.detail, expected->detail));
    }
    return 0;
}

static void times_compare(struct span body, uint32_t number, Railgun__TimeMark *const *theirs,
                          size_t count)
{
    for (size_t i = 0; i < count; i++) {
        struct time_mark_view time;
        INVARIANT(time_mark_view_check(part_next(&body, number), &time) == 0);
        INVARIANT(time.after == theirs[i]->after && time.ts_us == theirs[i]->ts_us);
    }
}

static void offsets_compare(const struct hot_delivery *delivery, const uint64_t *skips,
                            size_t count)
{
    struct hot_runs runs = hot_runs_of(delivery);
    struct hot_range run;
    uint64_t offset = delivery->base_offset;
    size_t at = 0;
    INVARIANT(count == (delivery->skips.size != 0 ? delivery->count : 0));
    while (count != 0 && hot_runs_next(&runs, &run)) {
        for (uint64_t i = 0; i <= run.last - run.first; i++) {
            INVARIANT(at < count);
            offset += skips[at++];
            INVARIANT(offset++ == run.first + i);
        }
    }
    INVARIANT(at == count && (count == 0 || delivery->last_offset == offset - 1));
}

static int deliver_compare(struct span body, const ProtobufCMessage *message,
                           struct span *ret_batch)
{
    struct hot_delivery delivery;
    int result = hot_deliver_read(body, &delivery);
    if (result != 0) {
        return result;
    }
    *ret_batch = delivery.batch;
    if (message == NULL) {
        return 0;
    }
    const Railgun__Deliver *theirs = (const Railgun__Deliver *) message;
    INVARIANT(delivery.epoch == theirs->epoch && delivery.base_offset == theirs->base_offset);
    INVARIANT(delivery.count == theirs->count);
    INVARIANT(delivery.times.count == theirs->n_times);
    INVARIANT(delivery.redelivered.count == theirs->n_redelivered);
    offsets_compare(&delivery, theirs->skips, theirs->n_skips);
    times_compare(body, 4, theirs->times, theirs->n_times);
    for (size_t i = 0; i < theirs->n_redelivered; i++) {
        const Railgun__Redelivered *expected = theirs->redelivered[i];
        struct redelivered_view redelivered;
        INVARIANT(redelivered_view_check(part_next(&body, 5), &redelivered) == 0);
        INVARIANT(redelivered.first == expected->first && redelivered.last == expected->last);
        INVARIANT(redelivered.attempt == expected->attempt &&
                  redelivered.failed == expected->failed);
    }
    return 0;
}

static int read_ok_compare(struct span body, const ProtobufCMessage *message,
                           struct span *ret_batch)
{
    struct hot_delivery delivery;
    int result = hot_read_ok_read(body, &delivery);
    if (result != 0) {
        return result;
    }
    *ret_batch = delivery.batch;
    if (message == NULL) {
        return 0;
    }
    const Railgun__ReadOk *theirs = (const Railgun__ReadOk *) message;
    INVARIANT(delivery.base_offset == theirs->base_offset && delivery.count == theirs->count);
    INVARIANT(delivery.next_offset == theirs->next_offset);
    INVARIANT(delivery.first_offset == theirs->first_offset);
    INVARIANT(delivery.end_offset == theirs->end_offset);
    INVARIANT(delivery.times.count == theirs->n_times);
    INVARIANT(is_same(delivery.stream_id, theirs->has_stream_id, theirs->stream_id));
    offsets_compare(&delivery, theirs->skips, theirs->n_skips);
    INVARIANT(delivery.is_filtered == (theirs->filtered != 0));
    times_compare(body, 6, theirs->times, theirs->n_times);
    return 0;
}

static bool is_same_range(const struct hot_range *ours, const Railgun__OffsetRange *theirs)
{
    return ours->first == (theirs != NULL ? theirs->first : 0) &&
           ours->last == (theirs != NULL ? theirs->last : 0);
}

static int ack_compare(struct span body, const ProtobufCMessage *message, struct span *ret_batch)
{
    struct ack_view ack;
    (void) ret_batch;
    int result = ack_view_check(body, &ack);
    if (result != 0) {
        return result;
    }
    INVARIANT(message != NULL);
    const Railgun__Ack *theirs = (const Railgun__Ack *) message;
    INVARIANT(ack.has_up_to == (theirs->has_up_to != 0) && ack.up_to == theirs->up_to);
    INVARIANT(ack.sync == (theirs->sync != 0) && ack.epoch == theirs->epoch);
    INVARIANT(ack.ranges.count == theirs->n_ranges && ack.nacks.count == theirs->n_nacks);
    size_t ranges = 0;
    size_t nacks = 0;
    struct hot_range range;
    while (hot_range_next(&ack.ranges, &range)) {
        INVARIANT(ranges < theirs->n_ranges);
        INVARIANT(is_same_range(&range, theirs->ranges[ranges]));
        ranges++;
    }
    VIEW_EACH (nack, nack, ack.nacks) {
        INVARIANT(nacks < theirs->n_nacks);
        const Railgun__Nack *expected = theirs->nacks[nacks];
        INVARIANT(hot_range_read(nack.range, &range) == 0 &&
                  is_same_range(&range, expected->range));
        INVARIANT(nack.has_delay_ms == (expected->has_delay_ms != 0));
        INVARIANT(nack.delay_ms == expected->delay_ms);
        INVARIANT(nack.no_count == (expected->no_count != 0));
        INVARIANT(nack.reject == (expected->reject != 0));
        INVARIANT(is_same_text(nack.reason, expected->reason));
        nacks++;
    }
    INVARIANT(ranges == theirs->n_ranges && nacks == theirs->n_nacks);
    return 0;
}

static int credit_compare(struct span body, const ProtobufCMessage *message, struct span *ret_batch)
{
    struct credit_view credit;
    (void) ret_batch;
    int result = credit_view_check(body, &credit);
    if (result != 0) {
        return result;
    }
    INVARIANT(message != NULL);
    const Railgun__Credit *theirs = (const Railgun__Credit *) message;
    INVARIANT(credit.messages == theirs->messages && credit.bytes == theirs->bytes);
    return 0;
}

/* Reads the body, compares it with `message` unless that is NULL, and returns what the reader
 * returned. */
typedef int (*hot_compare)(struct span body, const ProtobufCMessage *message,
                           struct span *ret_batch);

static const struct {
    const ProtobufCMessageDescriptor *type;
    hot_compare compare;
} targets[] = {
    {&railgun__publish__descriptor, publish_compare},
    {&railgun__publish_ok__descriptor, publish_ok_compare},
    {&railgun__deliver__descriptor, deliver_compare},
    {&railgun__read_ok__descriptor, read_ok_compare},
    {&railgun__ack__descriptor, ack_compare},
    {&railgun__credit__descriptor, credit_compare},
};

/* Our reader does not look into the batch, because batch_check does that. So it accepts a message
 * with an invalid batch, which protobuf-c refuses. */
static bool batch_is_bad(struct span batch)
{
    Railgun__RecordBatch *theirs = railgun__record_batch__unpack(NULL, batch.size, batch.data);
    if (theirs != NULL) {
        railgun__record_batch__free_unpacked(theirs, NULL);
    }
    return theirs == NULL;
}

/* Our reader also checks that the skips fit the records. */
static bool has_skips(const ProtobufCMessage *message)
{
    return (message->descriptor == &railgun__deliver__descriptor &&
            ((const Railgun__Deliver *) message)->n_skips != 0) ||
           (message->descriptor == &railgun__read_ok__descriptor &&
            ((const Railgun__ReadOk *) message)->n_skips != 0);
}

/* A view's _read finds what protobuf-c finds. It checks no text. */
static void read_compare(struct span body)
{
    struct cancel_view ours;
    int result = cancel_view_read(body, &ours);
    Railgun__Cancel *theirs = railgun__cancel__unpack(NULL, body.size, body.data);
    if (theirs == NULL) {
        return;
    }
    if (!strict_reason(body.data, body.size, &railgun__cancel__descriptor, NULL, 1)) {
        INVARIANT(result == 0 && ours.code == theirs->code &&
                  ours.last_offset == theirs->last_offset);
        INVARIANT(ours.drain == (theirs->drain != 0) && is_same_text(ours.detail, theirs->detail));
    }
    railgun__cancel__free_unpacked(theirs, NULL);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    if (size < 1) {
        return 0;
    }
    size_t target = data[0] % (sizeof(targets) / sizeof(targets[0]));
    const ProtobufCMessageDescriptor *type = targets[target].type;
    struct span body = span_make(data + 1, size - 1);
    struct span batch = {0};
    read_compare(body);
    ProtobufCMessage *message = protobuf_c_message_unpack(type, NULL, body.size, body.data);

    int result = targets[target].compare(body, message, &batch);
    if (result == 0) {
        INVARIANT(message != NULL || batch_is_bad(batch));
        INVARIANT(
            !strict_reason(body.data, body.size, type, &railgun__record_batch__descriptor, 8));
    } else {
        INVARIANT(result == ERR_PROTOCOL);
        INVARIANT(message == NULL || has_skips(message) ||
                  strict_reason(body.data, body.size, type, &railgun__record_batch__descriptor, 8));
    }
    if (message != NULL) {
        protobuf_c_message_free_unpacked(message, NULL);
    }
    return 0;
}
