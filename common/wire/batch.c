/* batch: reads, checks, cuts and builds the records of a RecordBatch in place. Owns nothing; the
 * spans it returns point into the given bytes.
 *
 * batch_check sees every record before it is stored. It may accept only what every protobuf library
 * can read. Records with only a payload have a fast path; all others go through field_next. */
#include "common/wire/batch.h"

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/packed_summary.h"
#include "common/wire/pb.h"

enum {
    TAG_RECORDS = PB_TAG(RECORD_BATCH__RECORDS, PB_BYTES),
    TAG_PAYLOAD = PB_TAG(RECORD__PAYLOAD, PB_BYTES),
    PREFETCH_BYTES = 2048,
    CACHE_LINE_BYTES = 64,
    /* The most that an ID, numbers, tags and lengths take. Anything beyond it counts as content. */
    RECORD_FRAME_BYTES = 256,
    HEADER_FRAME_BYTES = 16,
};

struct batch_limits batch_limits_default(void)
{
    return (struct batch_limits){
        .batch_bytes_max = UINT64_C(4) << 20,
        .records_max = UINT32_C(1) << 16,
        .record_bytes_max = UINT64_C(1) << 20,
        .id_bytes_max = 128,
        .headers_max = 32,
        .header_bytes_max = UINT32_C(16) << 10,
    };
}

/* Is this byte the whole tag of a field with bytes? */
static inline bool is_simple_tag(uint8_t tag)
{
    return (tag & 0x87) == PB_BYTES && tag >> 3 != 0;
}

/* Find the bytes of the field at the front of [at, end), if it has this tag and its length takes
 * one or two bytes. Returns where they begin, or NULL: use pb_next. */
static inline const uint8_t *simple_field(const uint8_t *at, const uint8_t *end, uint8_t tag,
                                          size_t *ret_size)
{
    if (end - at < 2 || at[0] != tag) {
        return NULL;
    }
    size_t size = at[1];
    at += 2;
    if (size >= 0x80) {
        if (at == end || *at >= 0x80) {
            return NULL;
        }
        size = (size & 0x7f) | (size_t) *at << 7;
        at++;
    }
    if (size > (size_t) (end - at)) {
        return NULL;
    }
    *ret_size = size;
    return at;
}

/* If the record has a payload and nothing else, return where the payload begins, else NULL. */
static inline const uint8_t *plain_payload(const uint8_t *record, size_t record_size,
                                           size_t *ret_size)
{
    size_t size = 0;
    const uint8_t *payload = simple_field(record, record + record_size, TAG_PAYLOAD, &size);
    if (payload == NULL || payload + size != record + record_size) {
        return NULL;
    }
    *ret_size = size;
    return payload;
}

/* Take the bytes of the next record from the front of *rest. Returns 1, 0 at the end, or
 * ERR_PROTOCOL. */
static inline int raw_next(struct span *rest, struct span *ret_raw)
{
    if (rest->size == 0) {
        return 0;
    }
    /* Only a record's length says where the next one is, so the processor cannot read ahead. */
    if (rest->size > PREFETCH_BYTES + CACHE_LINE_BYTES) {
        __builtin_prefetch(rest->data + PREFETCH_BYTES);
        __builtin_prefetch(rest->data + PREFETCH_BYTES + CACHE_LINE_BYTES);
    }
    size_t size = 0;
    const uint8_t *end = rest->data + rest->size;
    const uint8_t *record = simple_field(rest->data, end, TAG_RECORDS, &size);
    if (record != NULL) {
        *ret_raw = span_make(record, size);
        *rest = span_make(record + size, (size_t) (end - record) - size);
        return 1;
    }
    struct span after = *rest;
    struct pb_field field;
    int result = pb_next(&after, &field);
    if (result != 1) {
        return result;
    }
    if (field.number != RECORD_BATCH__RECORDS || field.type != PB_BYTES) {
        return ERR_PROTOCOL;
    }
    *ret_raw = field.bytes;
    *rest = after;
    return 1;
}

/* Like pb_next, but the usual fields of a record stay in registers. */
static inline __attribute__((always_inline)) int field_next(struct span *rest,
                                                            struct pb_field *ret_field)
{
    if (rest->size == 0) {
        return 0;
    }
    size_t size = 0;
    uint8_t tag = rest->data[0];
    const uint8_t *end = rest->data + rest->size;
    const uint8_t *bytes = simple_field(rest->data, end, tag, &size);
    if (bytes != NULL && is_simple_tag(tag)) {
        *ret_field = (struct pb_field){
            .number = tag >> 3U, .type = PB_BYTES, .bytes = span_make(bytes, size)};
        *rest = span_make(bytes + size, (size_t) (end - bytes) - size);
        return 1;
    }
    if (tag == PB_TAG(RECORD__NOT_BEFORE_US, PB_FIXED64) && rest->size > sizeof(uint64_t)) {
        *ret_field = (struct pb_field){.number = RECORD__NOT_BEFORE_US,
                                       .type = PB_FIXED64,
                                       .value = bytes_get_u64(rest->data + 1)};
        *rest = span_after(*rest, 1 + sizeof(uint64_t));
        return 1;
    }
    struct span after = span_make(rest->data, rest->size);
    struct pb_field field = {0};
    int result = pb_next(&after, &field);
    *ret_field = (struct pb_field){.number = field.number,
                                   .type = field.type,
                                   .value = field.value,
                                   .bytes = span_make(field.bytes.data, field.bytes.size)};
    *rest = span_make(after.data, after.size);
    return result;
}

/* To compare number and type one by one, gcc writes both to memory, and waits to read them back. */
static inline uint64_t tag_of(const struct pb_field *field)
{
    return (uint64_t) field->number << 3 | field->type;
}

/* Read the two fields of a Header. Returns 0 or ERR_PROTOCOL. */
static int header_read(struct span bytes, struct span *ret_name, struct span *ret_value)
{
    struct span name = {0};
    struct span value = {0};
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&bytes, &field)) == 1) {
        if (field.number != HEADER__NAME && field.number != HEADER__VALUE) {
            continue;
        }
        if (field.type != PB_BYTES) {
            return ERR_PROTOCOL;
        }
        if (field.number == HEADER__NAME) {
            if (!pb_is_text(field.bytes)) {
                return ERR_PROTOCOL;
            }
            name = field.bytes;
        } else {
            value = field.bytes;
        }
    }
    if (result == 0) {
        *ret_name = name;
        *ret_value = value;
    }
    return result;
}

/* What only batch_check needs to know about a record. */
struct record_extent {
    bool has_id;
    uint64_t header_bytes;
};

/* Earlier releases have stored any field with these numbers, so another type is no error. */
static inline void record_read_extra(const struct pb_field *field, struct batch_record *record)
{
    uint64_t tag = tag_of(field);
    if (tag == PB_TAG(RECORD__EVENT_MS, PB_VARINT)) {
        record->event_ms = field->value;
        record->has_event_ms = true;
    } else if (tag == PB_TAG(RECORD__IS_NULL, PB_VARINT)) {
        record->is_null = field->value != 0;
    } else if (tag == PB_TAG(RECORD__REPLACES, PB_VARINT)) {
        record->replaces = field->value != 0;
    } else if (tag == PB_TAG(RECORD__TTL_MS, PB_VARINT)) {
        record->ttl_ms = field->value;
        record->has_ttl_ms = true;
    } else if (tag == PB_TAG(RECORD__SIZE, PB_VARINT)) {
        record->has_size = true;
    } else if (tag == PB_TAG(RECORD__SHOWS_STORED_TIME, PB_VARINT)) {
        record->has_shows_stored_time = true;
        record->shows_stored_time = field->value != 0;
    } else if (tag == PB_TAG(RECORD__PRIORITY, PB_VARINT)) {
        record->priority = (uint8_t) min_u64(field->value, UINT8_MAX);
    } else if (tag == PB_TAG(RECORD__TIMER, PB_BYTES)) {
        record->timer = field->bytes;
        record->has_timer = true;
    }
}

/* Read and check the fields of a record. Returns 0 or ERR_PROTOCOL. It fills *record in place,
 * because a copy would wait for each of the small writes. */
static inline __attribute__((always_inline)) int
record_read(struct span raw, struct batch_record *record, struct record_extent *ret_extent)
{
    *record = (struct batch_record){.raw = raw};
    struct record_extent extent = {0};
    struct pb_field field;
    struct span name;
    struct span value;
    int result = 0;

    while ((result = field_next(&raw, &field)) == 1) {
        if (field.number == 0 || field.number > RECORD__NOT_BEFORE_US) {
            record_read_extra(&field, record);
            continue;
        }
        if (field.type != (field.number == RECORD__NOT_BEFORE_US ? PB_FIXED64 : PB_BYTES)) {
            return ERR_PROTOCOL;
        }
        switch (field.number) {
        case RECORD__PAYLOAD:
            record->payload = field.bytes;
            break;
        case RECORD__ID:
            record->id = field.bytes;
            extent.has_id = true;
            break;
        case RECORD__KEY:
            record->key = field.bytes;
            break;
        case RECORD__HEADERS:
            if (header_read(field.bytes, &name, &value) < 0) {
                return ERR_PROTOCOL;
            }
            record->headers++;
            extent.header_bytes += field.bytes.size;
            break;
        default:
            record->not_before_us = field.value;
            break;
        }
    }
    if (result == 0) {
        *ret_extent = extent;
    }
    return result;
}

/* Check the form and limits of a record with other fields than the payload, and add it to the
 * summary. */
static __attribute__((noinline)) int
record_check(struct span raw, const struct batch_limits *limits, struct batch_summary *summary)
{
    struct batch_record record;
    struct record_extent extent;
    if (raw.size > limits->record_bytes_max) {
        return ERR_TOO_LARGE;
    }
    int result = record_read(raw, &record, &extent);
    if (result != 0) {
        return result;
    }
    if ((extent.has_id && record.id.size == 0) || (record.is_null && record.payload.size != 0)) {
        return ERR_BAD_REQUEST;
    }
    if (record.id.size > limits->id_bytes_max || record.headers > limits->headers_max ||
        extent.header_bytes > limits->header_bytes_max ||
        (limits->key_bytes_max != 0 && record.key.size > limits->key_bytes_max)) {
        return ERR_TOO_LARGE;
    }
    summary->with_id += extent.has_id ? 1 : 0;
    summary->needs_table |= record.replaces || record.has_ttl_ms;
    summary->has_sizes |= record.has_size;
    summary->has_timers |= record.has_timer;
    summary->payload_bytes += record.payload.size;
    return 0;
}

static int check_failed(int error, uint32_t record, uint32_t *ret_record)
{
    *ret_record = record;
    return error;
}

int batch_check(struct span batch, const struct batch_limits *limits,
                struct batch_summary *ret_summary, uint32_t *ret_record)
{
    if (batch.size == 0) {
        return check_failed(ERR_PROTOCOL, 0, ret_record);
    }
    if (batch.size > limits->batch_bytes_max) {
        return check_failed(ERR_TOO_LARGE, 0, ret_record);
    }
    struct batch_summary summary = {0};
    uint64_t plain_bytes = 0; /* not in the summary, so that it can stay in a register */
    uint64_t record_bytes_max = limits->record_bytes_max;
    uint32_t records_max = limits->records_max;
    uint32_t records = 0;
    struct span rest = batch;
    struct span raw;
    int result = 0;

    while ((result = raw_next(&rest, &raw)) == 1) {
        if (records == records_max) {
            return check_failed(ERR_TOO_LARGE, records, ret_record);
        }
        size_t payload_size = 0;
        if (raw.size <= record_bytes_max &&
            plain_payload(raw.data, raw.size, &payload_size) != NULL) {
            plain_bytes += payload_size;
        } else {
            result = record_check(raw, limits, &summary);
            if (result < 0) {
                return check_failed(result, records, ret_record);
            }
        }
        records++;
    }
    if (result < 0) {
        return check_failed(result, records, ret_record);
    }
    summary.records = records;
    summary.payload_bytes += plain_bytes;
    *ret_summary = summary;
    return 0;
}

int batch_next(struct span *rest, struct batch_record *ret_record)
{
    struct span after = *rest;
    struct span raw;
    int result = raw_next(&after, &raw);
    if (result != 1) {
        return result;
    }
    size_t size = 0;
    const uint8_t *payload = plain_payload(raw.data, raw.size, &size);
    if (payload != NULL) {
        *ret_record = (struct batch_record){.payload = span_make(payload, size), .raw = raw};
    } else {
        struct record_extent extent;
        if (record_read(raw, ret_record, &extent) < 0) {
            return ERR_PROTOCOL;
        }
    }
    *rest = after;
    return 1;
}

int batch_next_key(struct span *rest, struct span *ret_key)
{
    struct span raw;
    struct span key = {0};
    int result = raw_next(rest, &raw);
    if (result != 1) {
        return result;
    }
    const uint8_t *end = raw.data + raw.size;
    for (const uint8_t *at = raw.data; at != end;) {
        size_t size = 0;
        const uint8_t *bytes = simple_field(at, end, at[0], &size);
        if (bytes == NULL || !is_simple_tag(at[0])) {
            key = record_view(raw).key;
            break;
        }
        if (at[0] == PB_TAG(RECORD__KEY, PB_BYTES)) {
            key = span_make(bytes, size);
        }
        at = bytes + size;
    }
    *ret_key = key;
    return 1;
}

static uint64_t header_content(struct span header)
{
    uint64_t size = 0;
    for (struct pb_field field; field_next(&header, &field) == 1;) {
        size += field.type == PB_BYTES ? field.bytes.size : 0;
    }
    return size;
}

static __attribute__((noinline)) void record_measure(struct span raw, struct batch_measure *sum)
{
    uint64_t content = 0;
    uint64_t frame = RECORD_FRAME_BYTES;
    uint64_t most = UINT64_MAX;
    uint64_t event_ms = UINT64_MAX;
    struct span rest = raw;
    for (struct pb_field field; field_next(&rest, &field) == 1;) {
        if (field.type == PB_VARINT) {
            most = field.number == RECORD__SIZE ? field.value : most;
            event_ms = field.number == RECORD__EVENT_MS ? field.value & INT64_MAX : event_ms;
        } else if (tag_of(&field) == PB_TAG(RECORD__HEADERS, PB_BYTES)) {
            content += header_content(field.bytes);
            frame += HEADER_FRAME_BYTES;
        } else if (field.type == PB_BYTES &&
                   (field.number == RECORD__PAYLOAD || field.number == RECORD__KEY)) {
            content += field.bytes.size;
            sum->has_keys |= field.number == RECORD__KEY;
        }
    }
    sum->size += min_u64(max_u64(content, raw.size > frame ? raw.size - frame : 1), most);
    sum->event_ms = max_u64(sum->event_ms, event_ms != UINT64_MAX ? event_ms : 0);
    sum->has_untimed |= event_ms == UINT64_MAX;
}

static struct batch_measure packed_measure(struct span batch)
{
    struct packed_summary summary = {0};
    (void) packed_read(batch, &summary); /* the batch was checked */
    return (struct batch_measure){
        .size = summary.size, .event_ms = summary.max_ms, .has_keys = summary.keys != 0};
}

struct batch_measure batch_measure(struct span batch)
{
    if (batch_is_packed(batch)) {
        return packed_measure(batch);
    }
    struct batch_measure sum = {0};
    uint64_t plain_size = 0;
    for (struct span raw; raw_next(&batch, &raw) == 1;) {
        size_t size = 0;
        if (plain_payload(raw.data, raw.size, &size) != NULL && size != 0) {
            plain_size += size;
        } else {
            record_measure(raw, &sum);
        }
    }
    sum.size += plain_size;
    sum.has_untimed |= plain_size != 0;
    return sum;
}

int batch_header_next(struct span *rest, struct span *ret_name, struct span *ret_value)
{
    struct span after = *rest;
    struct pb_field field;
    int result = 0;

    while ((result = pb_next(&after, &field)) == 1) {
        if (field.number != RECORD__HEADERS) {
            continue;
        }
        if (field.type != PB_BYTES || header_read(field.bytes, ret_name, ret_value) < 0) {
            return ERR_PROTOCOL;
        }
        *rest = after;
        return 1;
    }
    return result;
}

int batch_slice(struct span batch, uint32_t skip, uint32_t records_max, uint64_t bytes_max,
                struct span *ret_slice, uint32_t *ret_records)
{
    struct span rest = batch;
    struct span raw;
    for (uint32_t i = 0; i < skip; i++) {
        if (raw_next(&rest, &raw) != 1) {
            return ERR_PROTOCOL;
        }
    }
    const uint8_t *start = rest.data;
    if (raw_next(&rest, &raw) != 1) {
        return ERR_PROTOCOL;
    }
    uint32_t records = 1;
    const uint8_t *end = rest.data;
    while (records < records_max) {
        int result = raw_next(&rest, &raw);
        if (result < 0) {
            return result;
        }
        if (result == 0 || (uint64_t) (rest.data - start) > bytes_max) {
            break;
        }
        end = rest.data;
        records++;
    }
    *ret_slice = span_make(start, (size_t) (end - start));
    *ret_records = records;
    return 0;
}

static size_t part_size(struct span part)
{
    return part.size != 0 ? 1 + pb_varint_size(part.size) + part.size : 0;
}

static size_t record_size(struct span payload, struct span id, struct span key, struct span headers)
{
    return part_size(payload) + part_size(id) + part_size(key) + headers.size;
}

size_t batch_append_size(struct span payload, struct span id, struct span key, struct span headers)
{
    size_t size = record_size(payload, id, key, headers);
    return 1 + pb_varint_size(size) + size;
}

static uint8_t *part_put(uint8_t *at, uint32_t number, struct span part)
{
    if (part.size == 0) {
        return at;
    }
    at = pb_put_varint(pb_put_tag(at, number, PB_BYTES), part.size);
    memcpy(at, part.data, part.size);
    return at + part.size;
}

void batch_append(struct buf *batch, struct span payload, struct span id, struct span key,
                  struct span headers)
{
    size_t size = record_size(payload, id, key, headers);
    uint8_t *start = buf_reserve(batch, 1 + PB_VARINT_SIZE_MAX + size);
    uint8_t *at = pb_put_varint(pb_put_tag(start, RECORD_BATCH__RECORDS, PB_BYTES), size);
    at = part_put(at, RECORD__PAYLOAD, payload);
    at = part_put(at, RECORD__ID, id);
    at = part_put(at, RECORD__KEY, key);
    if (headers.size != 0) {
        memcpy(at, headers.data, headers.size);
        at += headers.size;
    }
    buf_advance(batch, (size_t) (at - start));
}

void batch_header_append(struct buf *headers, struct span name, struct span value)
{
    size_t size = part_size(name) + part_size(value);
    uint8_t *start = buf_reserve(headers, 1 + PB_VARINT_SIZE_MAX + size);
    uint8_t *at = pb_put_varint(pb_put_tag(start, RECORD__HEADERS, PB_BYTES), size);
    at = part_put(part_put(at, HEADER__NAME, name), HEADER__VALUE, value);
    buf_advance(headers, (size_t) (at - start));
}

struct batch_record batch_extras(struct span raw)
{
    struct batch_record record = {0};
    struct pb_field field;
    while (field_next(&raw, &field) == 1) {
        record_read_extra(&field, &record);
    }
    return record;
}

void batch_extras_append(struct buf *headers, const struct batch_record *record)
{
    if (record->has_event_ms) {
        pb_append_varint(headers, RECORD__EVENT_MS, record->event_ms);
    }
    if (record->is_null) {
        pb_append_varint(headers, RECORD__IS_NULL, 1);
    }
    if (record->replaces) {
        pb_append_varint(headers, RECORD__REPLACES, 1);
    }
    if (record->has_ttl_ms) {
        pb_append_varint(headers, RECORD__TTL_MS, record->ttl_ms);
    }
    if (record->priority != 0) {
        pb_append_varint(headers, RECORD__PRIORITY, record->priority);
    }
}
