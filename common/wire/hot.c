/* hot: reads Publish, PublishOk, Deliver, ReadOk, Ack, Credit and their parts in place. Owns
 * nothing, allocates nothing. Must always read the same values as protobuf-c; hot.h says where it
 * is stricter. */
#include "common/wire/hot.h"

#include "common/base/err.h"

#include "common/wire/fields.h"
#include "common/wire/pb.h"

static bool is_varint(const struct pb_field *field)
{
    return field->type == PB_VARINT;
}

static bool is_fixed64(const struct pb_field *field)
{
    return field->type == PB_FIXED64;
}

static bool is_bytes(const struct pb_field *field)
{
    return field->type == PB_BYTES;
}

static bool is_text(const struct pb_field *field)
{
    return field->type == PB_BYTES && pb_is_text(field->bytes);
}

int hot_expect_read(struct span body, struct hot_expect *ret_expect)
{
    struct hot_expect expect = {0};
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = true;
        switch (field.number) {
        case EXPECT__NEXT_OFFSET:
            valid = is_varint(&field);
            expect =
                (struct hot_expect){.kind = HOT_EXPECT_NEXT_OFFSET, .next_offset = field.value};
            break;
        case EXPECT__NO_STREAM:
        case EXPECT__STREAM_EXISTS:
            valid = is_varint(&field);
            expect = (struct hot_expect){.wanted = field.value != 0};
            expect.kind =
                field.number == EXPECT__NO_STREAM ? HOT_EXPECT_NO_STREAM : HOT_EXPECT_STREAM_EXISTS;
            break;
        case EXPECT__LAST_ID:
            valid = is_bytes(&field);
            expect = (struct hot_expect){.kind = HOT_EXPECT_LAST_ID, .last_id = field.bytes};
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_expect = expect;
    }
    return result;
}

int hot_publish_read(struct span body, struct hot_publish *ret_publish)
{
    struct hot_publish publish = {.atomic = true};
    struct hot_expect expect;
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = true;
        switch (field.number) {
        case PUBLISH__STREAM:
            valid = is_text(&field);
            publish.stream = field.bytes;
            break;
        case PUBLISH__BATCH:
            valid = is_bytes(&field) && !publish.has_batch;
            publish.has_batch = true;
            publish.batch = field.bytes;
            break;
        case PUBLISH__EXPECT:
            valid = is_bytes(&field) && !publish.has_expect &&
                    hot_expect_read(field.bytes, &expect) == 0;
            publish.has_expect = true;
            publish.expect = field.bytes;
            break;
        case PUBLISH__FENCE:
            valid = is_bytes(&field);
            publish.fence = field.bytes;
            break;
        case PUBLISH__ATOMIC:
            valid = is_varint(&field);
            publish.atomic = field.value != 0;
            break;
        case PUBLISH__STREAM_ID:
            valid = is_bytes(&field);
            publish.stream_id = field.bytes;
            break;
        case PUBLISH__NEEDS_DEDUP:
            valid = is_varint(&field);
            publish.needs_dedup = field.value != 0;
            break;
        case PUBLISH__PRODUCER:
            valid = field.type == PB_FIXED64;
            publish.producer = field.value;
            break;
        case PUBLISH__NUMBER:
            valid = is_varint(&field);
            publish.number = field.value;
            break;
        case PUBLISH__OLDEST:
            valid = is_varint(&field);
            publish.oldest = field.value;
            break;
        case PUBLISH__AFTER:
            valid = is_varint(&field);
            publish.has_after = true;
            publish.after = field.value;
            break;
        case PUBLISH__AGAIN:
            valid = is_varint(&field);
            publish.is_again = field.value != 0;
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_publish = publish;
    }
    return result;
}

int hot_result_read(struct span body, struct hot_result *ret_result)
{
    struct hot_result record = {0};
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = true;
        switch (field.number) {
        case RECORD_RESULT__RECORD:
            valid = is_varint(&field);
            record.record = (uint32_t) field.value;
            break;
        case RECORD_RESULT__CODE:
            valid = is_varint(&field);
            record.code = (uint32_t) field.value;
            break;
        case RECORD_RESULT__OFFSET:
            valid = is_varint(&field);
            record.has_offset = true;
            record.offset = field.value;
            break;
        case RECORD_RESULT__TS_US:
            valid = is_fixed64(&field);
            record.ts_us = field.value;
            break;
        case RECORD_RESULT__DETAIL:
            valid = is_text(&field);
            record.detail = field.bytes;
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_result = record;
    }
    return result;
}

int hot_publish_ok_read(struct span body, struct hot_publish_ok *ret_ok)
{
    struct hot_publish_ok ok = {0};
    struct hot_result exception;
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = true;
        switch (field.number) {
        case PUBLISH_OK__BASE_OFFSET:
            valid = is_varint(&field);
            ok.base_offset = field.value;
            break;
        case PUBLISH_OK__COUNT:
            valid = is_varint(&field);
            ok.count = (uint32_t) field.value;
            break;
        case PUBLISH_OK__TS_US:
            valid = is_fixed64(&field);
            ok.ts_us = field.value;
            break;
        case PUBLISH_OK__EXCEPTIONS:
            valid = is_bytes(&field) && hot_result_read(field.bytes, &exception) == 0;
            ok.exceptions++;
            break;
        case PUBLISH_OK__PUBLISH_WINDOW:
            valid = is_varint(&field);
            ok.has_window = true;
            ok.publish_window = field.value;
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_ok = ok;
    }
    return result;
}

int hot_time_read(struct span body, struct hot_time *ret_time)
{
    struct hot_time time = {0};
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        if (field.number == TIME_MARK__AFTER && is_varint(&field)) {
            time.after = (uint32_t) field.value;
        } else if (field.number == TIME_MARK__TS_US && is_fixed64(&field)) {
            time.ts_us = field.value;
        } else if (field.number <= TIME_MARK__TS_US) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_time = time;
    }
    return result;
}

int hot_redelivered_read(struct span body, struct hot_redelivered *ret_redelivered)
{
    struct hot_redelivered redelivered = {0};
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        if (field.number > REDELIVERED__FAILED) {
            continue;
        }
        if (!is_varint(&field)) {
            return ERR_PROTOCOL;
        }
        switch (field.number) {
        case REDELIVERED__FIRST:
            redelivered.first = field.value;
            break;
        case REDELIVERED__LAST:
            redelivered.last = field.value;
            break;
        case REDELIVERED__ATTEMPT:
            redelivered.attempt = (uint32_t) field.value;
            break;
        default:
            redelivered.failed = (uint32_t) field.value;
            break;
        }
    }
    if (result == 0) {
        *ret_redelivered = redelivered;
    }
    return result;
}

static bool is_time(const struct pb_field *field)
{
    struct hot_time time;
    return is_bytes(field) && hot_time_read(field->bytes, &time) == 0;
}

static bool is_redelivered(const struct pb_field *field)
{
    struct hot_redelivered redelivered;
    return is_bytes(field) && hot_redelivered_read(field->bytes, &redelivered) == 0;
}

/* Take the batch of a delivery, which may appear only once. */
static bool batch_take(const struct pb_field *field, bool *has_batch, struct hot_delivery *delivery)
{
    if (!is_bytes(field) || *has_batch) {
        return false;
    }
    *has_batch = true;
    delivery->batch = field->bytes;
    return true;
}

/* Take the skips of a delivery, which may appear only once. */
static bool skips_take(const struct pb_field *field, struct hot_delivery *delivery)
{
    bool valid = is_bytes(field) && delivery->skips.size == 0;
    delivery->skips = field->bytes;
    return valid;
}

/* Check the skips, and find the last offset. */
static int delivery_finish(struct hot_delivery *delivery, struct hot_delivery *ret_delivery)
{
    uint64_t last = delivery->base_offset + delivery->count - 1;
    struct span rest = delivery->skips;
    for (uint32_t i = 0; delivery->skips.size > 0 && i < delivery->count; i++) {
        uint64_t skip = 0;
        if (!pb_take_varint(&rest, &skip) || (i == 0 && skip != 0) || last + skip < last ||
            last < delivery->base_offset) {
            return ERR_PROTOCOL;
        }
        last += skip;
    }
    if (rest.size != 0) {
        return ERR_PROTOCOL;
    }
    delivery->last_offset = last;
    *ret_delivery = *delivery;
    return 0;
}

uint64_t hot_skip_take(struct span *skips)
{
    uint64_t skip = 0;
    return pb_take_varint(skips, &skip) ? skip : 0;
}

struct hot_runs hot_runs_of(const struct hot_delivery *delivery)
{
    struct hot_runs runs = {delivery->base_offset, delivery->count, delivery->skips};
    (void) hot_skip_take(&runs.skips);
    return runs;
}

bool hot_runs_next(struct hot_runs *self, struct hot_range *ret_range)
{
    if (self->left == 0) {
        return false;
    }
    uint32_t count = self->skips.size == 0 ? self->left : 1;
    uint64_t skip = 0;
    while (count < self->left && (skip = hot_skip_take(&self->skips)) == 0) {
        count++;
    }
    *ret_range = (struct hot_range){self->offset, self->offset + count - 1};
    self->offset += count + skip;
    self->left -= count;
    return true;
}

int hot_deliver_read(struct span body, struct hot_delivery *ret_delivery)
{
    struct hot_delivery delivery = {0};
    struct pb_field field;
    bool has_batch = false;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = true;
        switch (field.number) {
        case DELIVER__EPOCH:
            valid = is_varint(&field);
            delivery.epoch = field.value;
            break;
        case DELIVER__BASE_OFFSET:
            valid = is_varint(&field);
            delivery.base_offset = field.value;
            break;
        case DELIVER__COUNT:
            valid = is_varint(&field);
            delivery.count = (uint32_t) field.value;
            break;
        case DELIVER__TIMES:
            valid = is_time(&field);
            delivery.has_times = true;
            break;
        case DELIVER__REDELIVERED:
            valid = is_redelivered(&field);
            delivery.has_redelivered = true;
            break;
        case DELIVER__SKIPS:
            valid = skips_take(&field, &delivery);
            break;
        case DELIVER__BATCH:
            valid = batch_take(&field, &has_batch, &delivery);
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    return result == 0 ? delivery_finish(&delivery, ret_delivery) : result;
}

int hot_read_ok_read(struct span body, struct hot_delivery *ret_delivery)
{
    struct hot_delivery delivery = {0};
    struct pb_field field;
    bool has_batch = false;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = field.number > 5 || is_varint(&field);
        switch (field.number) {
        case READ_OK__BASE_OFFSET:
            delivery.base_offset = field.value;
            break;
        case READ_OK__COUNT:
            delivery.count = (uint32_t) field.value;
            break;
        case READ_OK__NEXT_OFFSET:
            delivery.next_offset = field.value;
            break;
        case READ_OK__FIRST_OFFSET:
            delivery.first_offset = field.value;
            break;
        case READ_OK__END_OFFSET:
            delivery.end_offset = field.value;
            break;
        case READ_OK__TIMES:
            valid = is_time(&field);
            delivery.has_times = true;
            break;
        case READ_OK__STREAM_ID:
            valid = is_bytes(&field);
            delivery.stream_id = field.bytes;
            break;
        case READ_OK__SKIPS:
            valid = skips_take(&field, &delivery);
            break;
        case READ_OK__FILTERED:
            valid = is_varint(&field);
            delivery.is_filtered = field.value != 0;
            break;
        case READ_OK__BATCH:
            valid = batch_take(&field, &has_batch, &delivery);
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    return result == 0 ? delivery_finish(&delivery, ret_delivery) : result;
}

/* Read a message whose fields 1 and 2 are uint64: OffsetRange and Credit. */
static int pair_read(struct span body, uint64_t *ret_first, uint64_t *ret_second,
                     bool *ret_has_second)
{
    uint64_t first = 0;
    uint64_t second = 0;
    bool has_second = false;
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        if (field.number > 2) {
            continue;
        }
        if (!is_varint(&field)) {
            return ERR_PROTOCOL;
        }
        if (field.number == 1) {
            first = field.value;
        } else {
            second = field.value;
            has_second = true;
        }
    }
    if (result == 0) {
        *ret_first = first;
        *ret_second = second;
        *ret_has_second = has_second;
    }
    return result;
}

/* Take a number from the front, if it is the field with this tag. */
static bool tagged_take(struct span *rest, uint8_t tag, uint64_t *ret_value)
{
    if (rest->size == 0 || rest->data[0] != tag) {
        return false;
    }
    *rest = span_make(rest->data + 1, rest->size - 1);
    return pb_take_varint(rest, ret_value);
}

int hot_range_read(struct span body, struct hot_range *ret_range)
{
    bool has_last = false;
    struct span rest = body;
    uint64_t first = 0;
    uint64_t last = 0;
    /* The usual form. With gaps, there is a range for nearly each message. */
    if (tagged_take(&rest, PB_TAG(OFFSET_RANGE__FIRST, PB_VARINT), &first) &&
        tagged_take(&rest, PB_TAG(OFFSET_RANGE__LAST, PB_VARINT), &last) && rest.size == 0) {
        *ret_range = (struct hot_range){first, last};
        return 0;
    }
    return pair_read(body, &ret_range->first, &ret_range->last, &has_last);
}

int hot_credit_read(struct span body, struct hot_credit *ret_credit)
{
    return pair_read(body, &ret_credit->messages, &ret_credit->bytes, &ret_credit->has_bytes);
}

static int nack_read(struct span body, struct hot_nack *ret_nack)
{
    struct hot_nack nack = {0};
    struct pb_field field;
    bool has_range = false;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = true;
        switch (field.number) {
        case NACK__RANGE:
            valid = is_bytes(&field) && !has_range && hot_range_read(field.bytes, &nack.range) == 0;
            has_range = true;
            break;
        case NACK__DELAY_MS:
            valid = is_varint(&field);
            nack.has_delay = true;
            nack.delay_ms = field.value;
            break;
        case NACK__NO_COUNT:
            valid = is_varint(&field);
            nack.no_count = field.value != 0;
            break;
        case NACK__UNSEEN:
            valid = is_varint(&field);
            nack.unseen = field.value != 0;
            break;
        case NACK__REJECT:
            valid = is_varint(&field);
            nack.reject = field.value != 0;
            break;
        case NACK__REASON:
            valid = is_text(&field);
            nack.reason = field.bytes;
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_nack = nack;
    }
    return result;
}

int hot_ack_read(struct span body, struct hot_ack *ret_ack)
{
    struct hot_ack ack = {.body = body};
    struct hot_range range;
    struct hot_nack nack;
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&body, &field)) == 1) {
        bool valid = true;
        switch (field.number) {
        case ACK__RANGES:
            valid = is_bytes(&field) && hot_range_read(field.bytes, &range) == 0;
            ack.ranges++;
            break;
        case ACK__UP_TO:
            valid = is_varint(&field);
            ack.has_up_to = true;
            ack.up_to = field.value;
            break;
        case ACK__NACKS:
            valid = is_bytes(&field) && nack_read(field.bytes, &nack) == 0;
            ack.nacks++;
            break;
        case ACK__SYNC:
            valid = is_varint(&field);
            ack.sync = field.value != 0;
            break;
        case ACK__LATE:
            valid = is_varint(&field);
            ack.late = field.value != 0;
            break;
        case ACK__EPOCH:
            valid = is_varint(&field);
            ack.epoch = field.value;
            break;
        default:
            break;
        }
        if (!valid) {
            return ERR_PROTOCOL;
        }
    }
    if (result == 0) {
        *ret_ack = ack;
    }
    return result;
}

int hot_ack_next(struct span *rest, bool *ret_is_nack, struct hot_range *ret_range,
                 struct hot_nack *ret_nack)
{
    struct span after = *rest;
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&after, &field)) == 1) {
        if (field.number != ACK__RANGES && field.number != ACK__NACKS) {
            continue;
        }
        if (!is_bytes(&field)) {
            return ERR_PROTOCOL;
        }
        result = field.number == ACK__RANGES ? hot_range_read(field.bytes, ret_range)
                                             : nack_read(field.bytes, ret_nack);
        if (result < 0) {
            return result;
        }
        *ret_is_nack = field.number == ACK__NACKS;
        *rest = after;
        return 1;
    }
    return result;
}
