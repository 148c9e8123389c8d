/* kafka_fuzz: any bytes as a Kafka batch of each format, and as a request. A batch that is accepted
 * is a valid RecordBatch, and stays the same on its way to a Kafka client and back. */
#include <zlib.h>

#include "common/base/crc32c.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"
#include "common/wire/record_size.h"

#include "frontd/kafka/core/codec.h"
#include "frontd/kafka/core/convert.h"
#include "frontd/kafka/core/old_records.h"
#include "frontd/kafka/core/records.h"
#include "frontd/kafka/admin/long_list.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

enum { SIZE_MAX_PLAIN = 64 << 10, HEADER_SIZE = 61, AT_ATTRIBUTES = 21 };

/* Records without a time get one when they are fetched. */
static bool have_times(struct span batch)
{
    struct batch_record record = {.has_event_ms = true};
    while (record.has_event_ms && batch_next(&batch, &record) == 1) {
    }
    return record.has_event_ms;
}

/* Replace `stored` by what a Produce stores, without the sizes that depend on the compression.
 * Returns the number of records; 0: the batch is refused. */
static int64_t produce(struct span sent, size_t bytes_max, bool may_pack, struct buf *stored)
{
    struct kafka_conversion conversion = {
        .sent = sent,
        .rules = {bytes_max, UINT64_MAX, .times.last_ms = UINT64_MAX, .may_pack = may_pack}};
    INVARIANT(kafka_convert(&conversion, bytes_max / 16) || kafka_convert(&conversion, bytes_max));
    INVARIANT(conversion.error == KAFKA_OK ||
              (conversion.batch.problem != NULL && conversion.publish.bytes.size == 0));
    INVARIANT(conversion.plain_bytes <= bytes_max);
    buf_reset(stored);
    if (conversion.is_packed) {
        buf_append(stored, buf_span(&conversion.publish.bytes));
    } else {
        record_sizes_drop(buf_span(&conversion.publish.bytes), stored);
    }
    kafka_conversion_release(&conversion);
    return conversion.error == KAFKA_OK ? conversion.batch.count : 0;
}

static void check_fetch(struct span stored, struct span plain, int64_t count)
{
    LOCAL_BUF(fetched);
    LOCAL_BUF(again);
    struct kafka_page page = kafka_page_make(span_of(""), stored, false);
    INVARIANT(kafka_records_write(page, &fetched).records == count);
    INVARIANT(produce(buf_span(&fetched), (size_t) 2 * SIZE_MAX_PLAIN, false, &again) == count);
    INVARIANT(!have_times(plain) || span_equal(plain, buf_span(&again)));
}

static void as_batch(struct span input)
{
    struct batch_limits limits = batch_limits_default();
    struct batch_summary summary;
    uint32_t wrong = 0;
    LOCAL_BUF(bytes);
    LOCAL_BUF(plain);
    LOCAL_BUF(packed);
    buf_append(&bytes, input);
    if (input.size >= HEADER_SIZE) { /* a fuzzer does not guess the length and the checksum */
        struct span checked = span_make(input.data + AT_ATTRIBUTES, input.size - AT_ATTRIBUTES);
        kafka_put_number(bytes.data + 8, 4, (int64_t) input.size - 12);
        kafka_put_number(bytes.data + AT_ATTRIBUTES - 4, 4, crc32c_extend(0, checked));
    }
    int64_t count = produce(buf_span(&bytes), SIZE_MAX_PLAIN, false, &plain);
    INVARIANT(produce(buf_span(&bytes), SIZE_MAX_PLAIN, true, &packed) == count);
    if (count != 0) {
        int result = batch_check(buf_span(&plain), &limits, &summary, &wrong);
        INVARIANT(result == ERR_TOO_LARGE || (result == 0 && summary.records == count));
        check_fetch(buf_span(&plain), buf_span(&plain), count);
        check_fetch(buf_span(&packed), buf_span(&plain), count);
    }
}

/* Give each message of the formats 0 and 1 its right checksum. */
static void mend_checksums(struct buf *bytes)
{
    struct kafka_in in = {.rest = buf_span(bytes)};
    while (in.rest.size != 0 && !in.is_bad) {
        struct span message = {0};
        KAFKA_READ(&in, SKIP(I64), GET_BYTES(BYTES, &message));
        if (message.size > 4) {
            kafka_put_number(bytes->data + (message.data - bytes->data), 4,
                             (int64_t) crc32_z(0, message.data + 4, message.size - 4));
        }
    }
}

static void as_old_batch(struct span input)
{
    struct batch_limits limits = batch_limits_default();
    struct batch_summary summary;
    struct kafka_batch batch;
    uint32_t wrong = 0;
    struct buf bytes = {0};
    struct buf plain = {0};
    struct buf native = {0};
    struct buf again = {0};
    buf_append(&bytes, input);
    mend_checksums(&bytes);
    if (kafka_old_records_read(buf_span(&bytes), SIZE_MAX_PLAIN, &plain, &native, &batch) ==
        KAFKA_OK) {
        int result = batch_check(buf_span(&native), &limits, &summary, &wrong);
        INVARIANT(result == ERR_TOO_LARGE || (result == 0 && summary.records == batch.count));
        struct kafka_page page = kafka_page_make(span_of(""), buf_span(&native), false);
        for (int format = 0; format <= 1; format++) {
            buf_reset(&bytes);
            buf_reset(&again);
            INVARIANT(kafka_old_records_write(page, format, SIZE_MAX, &bytes) == batch.count);
            INVARIANT(kafka_old_records_read(buf_span(&bytes), (size_t) 2 * SIZE_MAX_PLAIN, &plain,
                                             &again, &batch) == KAFKA_OK);
        }
        INVARIANT(!have_times(buf_span(&native)) ||
                  span_equal(buf_span(&native), buf_span(&again)));
    }
    INVARIANT(plain.size <= SIZE_MAX_PLAIN);
    buf_release(&bytes);
    buf_release(&plain);
    buf_release(&native);
    buf_release(&again);
}

/* A byte chooses the kind of the next field. What is read can be written, and read again. */
static void as_request(struct span input, bool is_flexible)
{
    struct kafka_in in = {.rest = input, .is_flexible = is_flexible};
    struct kafka_out out = {.is_flexible = is_flexible};
    while (in.rest.size != 0 && !in.is_bad) {
        struct kafka_field field = {.kind = kafka_take(&in, 1).data[0] % (KAFKA_UUID + 1)};
        int64_t number = 0;
        struct span bytes = {0};
        KAFKA_READ(&in, {field.kind, .to_number = &field.number, .to_bytes = &field.bytes});
        if (field.kind == KAFKA_ARRAY) {
            INVARIANT(field.number >= -1 && field.number <= (int64_t) in.rest.size);
        } else if (!in.is_bad) {
            buf_reset(&out.bytes);
            KAFKA_WRITE(&out, field);
            struct kafka_in back = {.rest = buf_span(&out.bytes), .is_flexible = is_flexible};
            KAFKA_READ(&back, {field.kind, .to_number = &number, .to_bytes = &bytes});
            INVARIANT(!back.is_bad && back.rest.size == 0 && span_equal(bytes, field.bytes));
            INVARIANT(field.kind > KAFKA_I64 || number == field.number);
        }
    }
    buf_release(&out.bytes);
}

/* As a stored list of replicas, and as the brokers of a list that must read back. */
static void as_list(struct span input)
{
    LOCAL_BUF(list);
    LOCAL_BUF(stored);
    LOCAL_BUF(room);
    (void) long_list_unpack(input, &room); /* any result will do */
    buf_reset(&room);
    for (size_t i = 0; i < input.size && i < 3000; i++) {
        buf_printf(&list, "%s%zu:%d", i != 0 ? "," : "", i / 3, input.data[i]);
    }
    buf_append(&stored, buf_span(&list));
    long_list_pack(&stored);
    INVARIANT(span_equal(long_list_unpack(buf_span(&stored), &room), buf_span(&list)));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    as_list(span_make(data, size));
    as_batch(span_make(data, size));
    as_old_batch(span_make(data, size));
    as_request(span_make(data, size), false);
    as_request(span_make(data, size), true);
    return 0;
}
