/* records: see the header. Null and empty stay distinct: a null key or value of a header is an
 * absent field, and a null value is Record.is_null. Must never trust a length. */
#include "frontd/kafka/core/records.h"

#include "common/base/crc32c.h"
#include "common/base/minmax.h"
#include "common/base/err.h"
#include "common/wire/fields.h"

#include "frontd/kafka/core/codec.h"
#include "frontd/gateway/publish.h"

enum {
    FORMAT = 2,
    AT_LENGTH = 8,
    AT_CHECKSUM = 17,
    AT_ATTRIBUTES = 21,
    AT_LAST_DELTA = 23,
    AT_FIRST_MS = 27,
    AT_MAX_MS = 35,
    AT_COUNT = 57,
    HEADER_SIZE = 61,
    COMPRESSION_BITS = 7,
    APPEND_TIME_BIT = 8,
    TRANSACTION_BIT = 16,
    MARKER_BIT = 32,
};

/* --- from Kafka --- */

enum kafka_error kafka_records_error(int error)
{
    return error == 0                 ? KAFKA_OK
           : error == ERR_TOO_LARGE   ? KAFKA_MESSAGE_TOO_LARGE
           : error == ERR_NO_MEMORY   ? KAFKA_REQUEST_TIMED_OUT
           : error == ERR_UNSUPPORTED ? KAFKA_UNSUPPORTED_COMPRESSION_TYPE
                                      : KAFKA_INVALID_RECORD;
}

static enum kafka_error refuse(struct kafka_batch *batch, enum kafka_error error, const char *why)
{
    batch->problem = why;
    return error;
}

enum kafka_error kafka_records_open(struct span bytes, struct kafka_batch *ret_batch)
{
    struct kafka_in in = {.rest = bytes};
    int64_t length = 0;
    int64_t format = 0;
    int64_t checksum = 0;
    int64_t attributes = 0;
    int64_t last_delta = 0;
    int64_t first_ms = 0;
    *ret_batch = (struct kafka_batch){.producer = -1};
    KAFKA_READ(&in, SKIP(I64), GET(I32, &length), SKIP(I32), GET(I8, &format));
    if (!in.is_bad && format != FORMAT) {
        return refuse(ret_batch, KAFKA_UNSUPPORTED_FOR_MESSAGE_FORMAT,
                      "this version of Produce needs record format 2");
    }
    KAFKA_READ(&in, GET(I32, &checksum), GET(I16, &attributes), GET(I32, &last_delta),
               GET(I64, &first_ms), SKIP(I64), GET(I64, &ret_batch->producer),
               GET(I16, &ret_batch->epoch), GET(I32, &ret_batch->sequence),
               GET(I32, &ret_batch->count));
    if (in.is_bad || length != (int64_t) bytes.size - AT_LENGTH - 4 || ret_batch->count <= 0) {
        return refuse(ret_batch, KAFKA_INVALID_RECORD, "a partition must get one batch of records");
    }
    if ((uint32_t) checksum != crc32c_extend(0, span_after(bytes, AT_ATTRIBUTES))) {
        return refuse(ret_batch, KAFKA_CORRUPT_MESSAGE, "the checksum is wrong");
    }
    if (last_delta != ret_batch->count - 1) {
        return refuse(ret_batch, KAFKA_INVALID_RECORD,
                      "the last offset does not fit the number of records");
    }
    ret_batch->is_transactional = (attributes & TRANSACTION_BIT) != 0;
    if ((attributes & MARKER_BIT) != 0 ||
        (ret_batch->is_transactional &&
         (ret_batch->producer | ret_batch->epoch | ret_batch->sequence) < 0)) {
        return refuse(ret_batch, KAFKA_INVALID_RECORD,
                      "a marker, or a transaction without a producer");
    }
    ret_batch->source = (struct packed_source){(unsigned) attributes & COMPRESSION_BITS,
                                               (uint32_t) ret_batch->count, first_ms, in.rest};
    return KAFKA_OK;
}

void kafka_records_mark(struct buf *out, size_t begin, bool shows_stored_time)
{
    LOCAL_BUF(old);
    struct batch_record record;
    struct pb_field field;
    buf_append(&old, span_after(buf_span(out), begin));
    out->size = begin;
    for (struct span batch = buf_span(&old); batch_next(&batch, &record) == 1;) {
        size_t at = gateway_field_begin(out, RECORD_BATCH__RECORDS, record.raw.size);
        for (struct span from = record.raw, rest = from; pb_next(&rest, &field) == 1; from = rest) {
            if (!shows_stored_time || field.number != RECORD__EVENT_MS) { /* logd searches by it */
                buf_append(out, span_make(from.data, from.size - rest.size));
            }
        }
        pb_append_varint(out, RECORD__SHOWS_STORED_TIME, shows_stored_time);
        gateway_field_end(out, at, record.raw.size);
    }
}

unsigned kafka_records_codec(struct span bytes)
{
    bool is_new = bytes.size >= HEADER_SIZE && bytes.data[AT_CHECKSUM - 1] == FORMAT;
    return is_new ? bytes.data[AT_ATTRIBUTES + 1] & COMPRESSION_BITS : PACKED_NONE;
}

/* --- to Kafka --- */

static uint8_t *put_bytes(uint8_t *at, struct span bytes, bool is_null)
{
    at = kafka_put_varint(at, is_null ? -1 : (int64_t) bytes.size);
    if (bytes.data != NULL) {
        memcpy(at, bytes.data, bytes.size);
    }
    return at + bytes.size;
}

static void write_record(const struct batch_record *record, int64_t number, int64_t delta_ms,
                         struct buf *out)
{
    /* The length comes first. Most records need two bytes for it; the others are moved. */
    size_t room = record->raw.size + (8 + 2 * (size_t) record->headers) * PB_VARINT_SIZE_MAX;
    uint8_t *begin = buf_reserve(out, room);
    uint8_t *at = begin + 2;
    uint8_t length[PB_VARINT_SIZE_MAX];
    struct span rest = record->raw;
    struct span name;
    struct span value;
    *at++ = 0;
    at = kafka_put_varint(kafka_put_varint(at, delta_ms), number);
    at = put_bytes(at, record->key, record->key.data == NULL);
    at = put_bytes(at, record->payload, record->is_null);
    at = kafka_put_varint(at, record->headers);
    for (uint32_t i = 0; i < record->headers && batch_header_next(&rest, &name, &value) == 1; i++) {
        at = put_bytes(put_bytes(at, name, false), value, value.data == NULL);
    }
    size_t size = (size_t) (at - begin) - 2;
    size_t length_size = (size_t) (kafka_put_varint(length, (int64_t) size) - length);
    if (length_size != 2) {
        memmove(begin + length_size, begin + 2, size);
    }
    memcpy(begin, length, length_size);
    buf_advance(out, length_size + size);
}

/* Read the next time of storing. After the last one, `after` is never reached. */
static struct time_mark_view next_time(struct view_list *times)
{
    struct span mark;
    return view_next_bytes(times, &mark) ? time_mark_view(mark)
                                         : (struct time_mark_view){.after = UINT32_MAX};
}

static int64_t next_skip(struct view_list *skips)
{
    uint64_t skip = 0;
    return skips->count != 0 && view_next_number(skips, &skip) ? (int64_t) skip : 0;
}

struct kafka_page kafka_page_make(struct span meta, struct span batch, bool has_append_time)
{
    struct read_ok_view ok = read_ok_view(meta);
    struct kafka_page self = {
        .times = ok.times, .skips = ok.skips, .batch = batch, .has_append_time = has_append_time};
    self.next_offset = (int64_t) ok.base_offset - 1 + next_skip(&self.skips);
    self.next = next_time(&self.times);
    self.epoch = -1;
    return self;
}

/* Count records that have consecutive offsets, and were stored at one time. */
static void page_advance(struct kafka_page *self, int64_t count)
{
    self->offset = self->next_offset + count - 1;
    self->next_offset += count + next_skip(&self->skips);
    if (self->count == self->next.after) {
        self->stored_ms = (int64_t) (self->next.ts_us / 1000);
        self->next = next_time(&self->times);
    }
    self->count += count;
}

bool kafka_page_next(struct kafka_page *self, struct batch_record *ret_record, int64_t *ret_ms)
{
    if (batch_next(&self->batch, ret_record) != 1) {
        return false;
    }
    page_advance(self, 1);
    self->is_append_time =
        ret_record->has_shows_stored_time ? ret_record->shows_stored_time : self->has_append_time;
    /* A record with both fields was copied: event_ms says when Kafka stored it. */
    *ret_ms = ret_record->has_event_ms && (!self->is_append_time || ret_record->shows_stored_time)
                  ? (int64_t) (ret_record->event_ms & INT64_MAX)
                  : self->stored_ms;
    return true;
}

/* A batch that is being written. */
struct open_batch {
    size_t begin;
    int64_t first_offset;
    int64_t last_offset;
    int64_t first_ms;
    int64_t max_ms;
    int64_t count;
    unsigned codec;
    bool is_append_time;
};

static struct open_batch begin_batch(int64_t offset, int64_t time_ms, struct buf *out)
{
    struct open_batch self = {
        .begin = out->size, .first_offset = offset, .first_ms = time_ms, .max_ms = time_ms};
    memset(buf_reserve(out, HEADER_SIZE), 0xff, HEADER_SIZE); /* no producer */
    buf_advance(out, HEADER_SIZE);
    return self;
}

static void end_batch(const struct open_batch *self, const struct kafka_page *page, struct buf *out)
{
    uint8_t *at = out->data + self->begin;
    size_t size = out->size - self->begin;
    kafka_put_number(at, 8, self->first_offset);
    kafka_put_number(at + AT_LENGTH, 4, (int64_t) size - AT_LENGTH - 4);
    kafka_put_number(at + AT_LENGTH + 4, 4, page->epoch);
    at[AT_CHECKSUM - 1] = FORMAT;
    kafka_put_number(at + AT_ATTRIBUTES, 2,
                     page->is_marker        ? TRANSACTION_BIT | MARKER_BIT
                     : self->is_append_time ? APPEND_TIME_BIT | self->codec
                                            : self->codec);
    kafka_put_number(at + AT_LAST_DELTA, 4, self->last_offset - self->first_offset);
    kafka_put_number(at + AT_FIRST_MS, 8, self->first_ms);
    kafka_put_number(at + AT_MAX_MS, 8, self->max_ms);
    kafka_put_number(at + AT_COUNT, 4, self->count);
    kafka_put_number(at + AT_CHECKSUM, 4,
                     crc32c_extend(0, span_make(at + AT_ATTRIBUTES, size - AT_ATTRIBUTES)));
}

/* A batch has one type of timestamps. With the time of storing, it also has only one time. Its
 * offsets differ by less than 2^31. */
static bool fits_batch(const struct open_batch *self, const struct kafka_page *page,
                       int64_t time_ms)
{
    return page->is_append_time == self->is_append_time &&
           (!self->is_append_time || time_ms == self->first_ms) &&
           page->offset - self->first_offset < INT32_MAX;
}

/* Another thread has received the page, so it is seldom in this core's cache. Ask early for the
 * memory that later records need. */
static void prefetch(struct span rest, const struct buf *out, size_t bytes)
{
    enum { AHEAD_BYTES = 2048, LINE_BYTES = 64 };
    size_t end = min_u64(AHEAD_BYTES + min_u64(bytes, AHEAD_BYTES),
                         min_u64(rest.size, out->capacity - out->size));
    for (size_t at = AHEAD_BYTES; at < end; at += LINE_BYTES) {
        __builtin_prefetch(rest.data + at);
        __builtin_prefetch(out->data + out->size + at, 1);
    }
}

/* Write the records up to the next packed batch. */
static void write_plain(struct kafka_page *page, struct buf *out)
{
    struct batch_record record;
    int64_t time_ms = 0;
    for (bool has_more = kafka_page_next(page, &record, &time_ms); has_more;) {
        struct open_batch batch = begin_batch(page->offset, time_ms, out);
        batch.is_append_time = page->is_append_time;
        do {
            prefetch(page->batch, out, record.raw.size);
            write_record(&record, page->offset - batch.first_offset, time_ms - batch.first_ms, out);
            batch.max_ms = time_ms > batch.max_ms ? time_ms : batch.max_ms;
            batch.last_offset = page->offset;
            batch.count++;
            has_more = kafka_page_next(page, &record, &time_ms);
        } while (has_more && fits_batch(&batch, page, time_ms));
        end_batch(&batch, page, out);
    }
}

/* Only the header is new. Returns false if no packed batch comes next. */
static bool write_packed(struct kafka_page *page, struct buf *out)
{
    struct packed_summary summary;
    if (!packed_take(&page->batch, &summary)) {
        return false;
    }
    struct open_batch batch = begin_batch(page->next_offset, summary.first_ms, out);
    page_advance(page, summary.count);
    batch.last_offset = page->offset;
    batch.max_ms = page->has_append_time ? page->stored_ms : (int64_t) summary.max_ms;
    batch.count = summary.count;
    batch.codec = summary.codec;
    batch.is_append_time = page->has_append_time;
    buf_append(out, summary.records);
    end_batch(&batch, page, out);
    return true;
}

struct kafka_written kafka_records_write(struct kafka_page page, struct buf *out)
{
    struct kafka_written written = {0};
    write_plain(&page, out);
    for (int64_t before = page.count; write_packed(&page, out); before = page.count) {
        written.packed_records += page.count - before;
        write_plain(&page, out);
    }
    written.records = page.count;
    return written;
}

void kafka_records_write_gap(int64_t first, int64_t end, int64_t epoch, bool has_marker,
                             struct buf *out)
{
    LOCAL_BUF(marker);
    struct kafka_page page = {.epoch = epoch};
    if (has_marker) { /* that of a commit, which clients only pass */
        batch_append(&marker, span_make("\0\0\0\0\0\0", 6), span_of(""), span_make("\0\0\0\1", 4),
                     span_of(""));
        page.batch = buf_span(&marker);
        page.next_offset = end - 1;
        page.is_marker = true;
        (void) kafka_records_write(page, out); /* it is one */
    } else {
        struct open_batch batch =
            begin_batch(end - first > INT32_MAX ? end - INT32_MAX : first, -1, out);
        batch.last_offset = end - 1;
        end_batch(&batch, &page, out);
    }
}
