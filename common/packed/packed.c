/* packed: see the header. One walk checks, summarises and writes the records, so a batch that was
 * accepted can be read. Null and empty stay distinct: a null key or value of a header is an absent
 * field, and a null value is Record.is_null. Must never trust a length. The bytes that it writes for
 * a stored batch must never change: summaries count them, and replicas compare them. */
#include "common/packed/packed.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/packed/codecs.h"
#include "common/wire/fields.h"
#include "common/wire/large.h"
#include "common/wire/pb.h"
#include "common/wire/record_size.h"

enum {
    INT_BYTES_MAX = 5,      /* Java reads no longer varint, except for a time */
    CODEC_BYTES_MAX = 128,  /* what a codec adds to records that it cannot compress */
    SPARE_BYTES = 64 << 10, /* with room for a whole block more, lz4 need not copy the last one */
};

static const char TOO_LARGE[] = "without compression, the batch is too large";

/* --- one of Kafka's records --- */

struct input {
    struct span rest;
    bool is_bad;
    bool is_odd; /* a consumer might read it differently from the Record */
};

struct fields {
    struct span key; /* `data` is NULL for null */
    struct span value;
    struct span headers;
    int64_t time_ms;
    uint64_t content; /* as in batch_measure */
    uint64_t bytes;   /* of the Record, without Record.size */
};

static inline int64_t take_number(struct input *in, size_t usual_bytes_max)
{
    struct span rest = in->rest;
    uint64_t value = 0;
    size_t size = 0;
    if (rest.size >= 1 && rest.data[0] < 0x80) {
        value = rest.data[0];
        size = 1;
    } else if (rest.size >= 2 && rest.data[1] < 0x80) {
        value = (rest.data[0] & 0x7fU) | (uint64_t) rest.data[1] << 7;
        size = 2;
    } else if (pb_take_varint(&rest, &value)) {
        size = in->rest.size - rest.size;
        in->is_odd |= size > usual_bytes_max;
    } else {
        in->is_bad = true;
        return 0;
    }
    in->rest = span_make(in->rest.data + size, in->rest.size - size);
    return (int64_t) ((value >> 1) ^ (0 - (value & 1)));
}

static inline struct span take_bytes(struct input *in)
{
    int64_t size = take_number(in, INT_BYTES_MAX);
    if (in->is_bad || (uint64_t) size > in->rest.size) {
        in->is_bad |= size != -1;
        return (struct span){0};
    }
    struct span bytes = span_make(in->rest.data, (size_t) size);
    in->rest = span_make(bytes.data + bytes.size, in->rest.size - bytes.size);
    return bytes;
}

/* All tags of a Record have one byte. */
static uint64_t field_bytes(uint64_t content)
{
    return 1 + pb_varint_size(content) + content;
}

static uint64_t header_bytes(struct span name, struct span value)
{
    return field_bytes(name.size) + (value.data != NULL ? field_bytes(value.size) : 0);
}

/* Returns NULL, or what is wrong with the record. */
static const char *take_record(struct input *records, int64_t first_ms, uint32_t number,
                               struct fields *self)
{
    static const char malformed[] = "a record is malformed";
    struct span bytes = take_bytes(records);
    if (bytes.size == 0) {
        return malformed;
    }
    struct input in = {.rest = span_after(bytes, 1)}; /* no attributes are defined */
    self->time_ms =
        (int64_t) ((uint64_t) first_ms + (uint64_t) take_number(&in, PB_VARINT_SIZE_MAX));
    bool is_in_order = take_number(&in, INT_BYTES_MAX) == number;
    self->key = take_bytes(&in);
    self->value = take_bytes(&in);
    int64_t headers = take_number(&in, INT_BYTES_MAX);
    if (headers > LARGE_HEADERS) {
        return "a record has more than 65,536 headers";
    }
    self->headers = in.rest;
    self->content = self->key.size + self->value.size;
    self->bytes = (self->value.size != 0 ? field_bytes(self->value.size) : 0) +
                  (self->key.data != NULL ? field_bytes(self->key.size) : 0) +
                  (self->time_ms >= 0 ? 1 + pb_varint_size((uint64_t) self->time_ms) : 0) +
                  (self->value.data == NULL ? 2 : 0);
    for (int64_t i = 0; i < headers && !in.is_bad; i++) {
        struct span name = take_bytes(&in);
        struct span value = take_bytes(&in);
        if (!pb_is_text(name)) {
            return "the name of a header is not UTF-8";
        }
        in.is_odd |= name.data == NULL;
        self->content += name.size + value.size;
        self->bytes += field_bytes(header_bytes(name, value));
    }
    records->is_odd |= in.is_odd || !is_in_order || bytes.data[0] != 0 || self->time_ms < 0;
    return in.is_bad || headers < 0 || in.rest.size != 0 ? malformed : NULL;
}

static uint8_t *put_number(uint8_t *at, unsigned number, unsigned type, uint64_t value)
{
    *at = (uint8_t) PB_TAG(number, type);
    return pb_put_varint(at + 1, value);
}

static uint8_t *put_bytes(uint8_t *at, unsigned number, struct span bytes)
{
    at = put_number(at, number, PB_BYTES, bytes.size);
    if (bytes.size != 0) {
        memcpy(at, bytes.data, bytes.size);
    }
    return at + bytes.size;
}

static uint8_t *put_fields(uint8_t *at, const struct fields *self)
{
    at = self->value.size != 0 ? put_bytes(at, RECORD__PAYLOAD, self->value) : at;
    at = self->key.data != NULL ? put_bytes(at, RECORD__KEY, self->key) : at;
    for (struct input in = {.rest = self->headers}; in.rest.size != 0;) {
        struct span name = take_bytes(&in);
        struct span value = take_bytes(&in);
        at = put_number(at, RECORD__HEADERS, PB_BYTES, header_bytes(name, value));
        at = put_bytes(at, HEADER__NAME, name);
        at = value.data != NULL ? put_bytes(at, HEADER__VALUE, value) : at;
    }
    if (self->time_ms >= 0) {
        at = put_number(at, RECORD__EVENT_MS, PB_VARINT, (uint64_t) self->time_ms);
    }
    return self->value.data == NULL ? put_number(at, RECORD__IS_NULL, PB_VARINT, 1) : at;
}

/* --- the walk --- */

/* Of *summary, it reads count, first_ms and shared_size, and with the last one unsized_bytes. It
 * sets all that follows from the records. `out` may be NULL. Returns NULL, or what is wrong. */
static const char *walk(struct input *in, size_t size_max, struct packed_summary *summary,
                        struct buf *out)
{
    struct record_shares shares = record_shares_make(summary->shared_size, summary->unsized_bytes);
    struct packed_summary sum = {.codec = summary->codec,
                                 .count = summary->count,
                                 .kafka_bytes = (uint32_t) in->rest.size,
                                 .shared_size = summary->shared_size,
                                 .first_ms = summary->first_ms,
                                 .min_ms = UINT64_MAX,
                                 .records = summary->records};
    bool has_sizes = sum.shared_size != 0;
    struct fields record;
    size_max = min_u64(size_max, UINT32_MAX);
    for (uint32_t i = 0; i < sum.count; i++) {
        const char *problem = take_record(in, sum.first_ms, i, &record);
        if (problem != NULL) {
            return problem;
        }
        sum.unsized_bytes += (uint32_t) field_bytes(record.bytes);
        uint64_t share = has_sizes ? record_shares_next(&shares, sum.unsized_bytes) : UINT64_MAX;
        uint64_t bytes = record.bytes + (has_sizes ? 1 + pb_varint_size(share) : 0);
        uint64_t whole = field_bytes(bytes);
        if (whole > size_max - sum.plain_bytes) {
            return TOO_LARGE;
        }
        sum.plain_bytes += (uint32_t) whole;
        sum.keys += record.key.data != NULL;
        sum.largest = (uint32_t) max_u64(sum.largest, record.bytes);
        sum.size += (uint32_t) min_u64(max_u64(record.content, 1), share);
        sum.min_ms = min_u64(sum.min_ms, (uint64_t) record.time_ms);
        sum.max_ms = max_u64(sum.max_ms, (uint64_t) record.time_ms);
        if (out != NULL) {
            uint8_t *begin = buf_reserve(out, whole);
            uint8_t *at = put_number(begin, RECORD_BATCH__RECORDS, PB_BYTES, bytes);
            at = put_fields(at, &record);
            at = has_sizes ? put_number(at, RECORD__SIZE, PB_VARINT, share) : at;
            INVARIANT(at == begin + whole);
            buf_advance(out, whole);
        }
    }
    *summary = sum;
    return in->rest.size == 0 ? NULL : "bytes follow the records";
}

/* --- from a producer --- */

static struct packed_summary summary_of(const struct packed_source *source)
{
    return (struct packed_summary){.codec = source->codec,
                                   .count = source->count,
                                   .first_ms = source->first_ms,
                                   .records = source->records};
}

int packed_convert(const struct packed_source *source, size_t size_max, struct buf *room,
                   struct buf *out, const char **ret_problem)
{
    struct packed_summary summary = summary_of(source);
    struct input in = {.rest = source->records};
    if (source->codec != PACKED_NONE) {
        int error = codecs_decompress(source->codec, source->records, size_max, room, NULL);
        if (error != 0) {
            *ret_problem = error == ERR_TOO_LARGE ? TOO_LARGE : "cannot decompress";
            return error;
        }
        in.rest = buf_span(room);
    }
    *ret_problem = walk(&in, size_max, &summary, out);
    return *ret_problem == NULL ? 0 : *ret_problem == TOO_LARGE ? ERR_TOO_LARGE : ERR_PROTOCOL;
}

bool packed_make(const struct packed_source *source, uint64_t shared_size, size_t size_max,
                 struct buf *room, struct buf *out)
{
    struct packed_summary summary = summary_of(source);
    bool is_usual = false;
    size_max = min_u64(size_max, PACKED_PLAIN_BYTES_MAX);
    if (source->count == 0 || source->first_ms < 0 || shared_size == 0 ||
        source->records.size + CODEC_BYTES_MAX > size_max ||
        codecs_decompress(source->codec, source->records, size_max, room, &is_usual) != 0) {
        return false;
    }
    struct input in = {.rest = buf_span(room)};
    if (!is_usual || walk(&in, size_max, &summary, NULL) != NULL || in.is_odd) {
        return false;
    }
    if (source->records.size > summary.unsized_bytes / 8 * 9 + CODEC_BYTES_MAX) {
        return false; /* no limit would count the padding */
    }
    if (shared_size < summary.unsized_bytes) {
        summary.shared_size = (uint32_t) shared_size;
        in.rest = buf_span(room);
        if (walk(&in, size_max, &summary, NULL) != NULL) {
            return false;
        }
    }
    packed_append(out, &summary);
    return true;
}

/* --- for a reader --- */

static bool sums_are_equal(const struct packed_summary *a, const struct packed_summary *b)
{
    return a->keys == b->keys && a->kafka_bytes == b->kafka_bytes &&
           a->plain_bytes == b->plain_bytes && a->unsized_bytes == b->unsized_bytes &&
           a->largest == b->largest && a->size == b->size && a->min_ms == b->min_ms &&
           a->max_ms == b->max_ms;
}

int packed_unpack(struct span batch, struct buf *room, struct buf *out)
{
    struct packed_summary told;
    if (!packed_read(batch, &told)) {
        return ERR_CORRUPT;
    }
    int error =
        codecs_decompress(told.codec, told.records, told.kafka_bytes + SPARE_BYTES, room, NULL);
    if (error != 0) {
        return error == ERR_NO_MEMORY ? error : ERR_CORRUPT;
    }
    if (buf_try_reserve(out, told.plain_bytes) == NULL) {
        return ERR_NO_MEMORY;
    }
    struct packed_summary found = told;
    struct input in = {.rest = buf_span(room)};
    size_t begin = out->size;
    if (walk(&in, told.plain_bytes, &found, out) != NULL || !sums_are_equal(&told, &found)) {
        out->size = begin;
        return ERR_CORRUPT;
    }
    return 0;
}

int packed_to_plain(struct span *batch, struct buf *plain)
{
    if (!batch_is_packed(*batch)) {
        return 0;
    }
    LOCAL_BUF(room);
    buf_reset(plain);
    int error = packed_unpack(*batch, &room, plain);
    *batch = error == 0 ? buf_span(plain) : *batch;
    return error;
}

int packed_slice_to_plain(struct slice *batch, struct buf *room)
{
    if (!batch_is_packed(batch->bytes)) {
        return 0;
    }
    struct buf plain = {0};
    int error = packed_unpack(batch->bytes, room, &plain);
    struct payload *owner =
        error == 0 ? payload_wrap(plain.data, plain.size, mem_free, plain.data) : NULL;
    if (owner == NULL) {
        buf_release(&plain);
        return error != 0 ? error : ERR_NO_MEMORY;
    }
    slice_release(batch);
    *batch = (struct slice){owner, payload_span(owner)};
    return 0;
}
