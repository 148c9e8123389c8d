/* batch: reads and builds the bytes of a RecordBatch in place. A batch is a sequence of (tag,
 * length, Record). So any part of it with whole records is a batch, too, and so are two batches one
 * after the other: cutting and joining copy nothing. */
#ifndef COMMON_WIRE_BATCH_H
#define COMMON_WIRE_BATCH_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"
#include "common/base/span.h"

struct batch_limits {
    uint64_t batch_bytes_max;  /* default 4 MiB */
    uint32_t records_max;      /* default 65,536 */
    uint64_t record_bytes_max; /* default 1 MiB: size of the encoded Record */
    uint32_t id_bytes_max;     /* default 128 */
    uint32_t headers_max;      /* default 32 */
    /* default 16 KiB: size of all encoded headers of a record, without their tags and lengths */
    uint32_t header_bytes_max;
    uint32_t key_bytes_max; /* default 0: no limit */
};
struct batch_limits batch_limits_default(void);

struct batch_record {
    struct span payload;
    struct span id;
    struct span key;        /* `data` is NULL if it is absent, but not if it is empty */
    struct span timer;      /* an encoded Timer; not checked */
    uint64_t not_before_us; /* 0: absent */
    uint64_t event_ms;
    uint64_t ttl_ms;
    uint32_t headers; /* number of headers; read them with batch_header_next */
    uint8_t priority; /* a higher number counts as 255 */
    bool has_timer;
    bool has_event_ms;
    bool has_ttl_ms;
    bool is_null;
    bool replaces;
    bool has_size;
    bool has_shows_stored_time;
    bool shows_stored_time;
    struct span raw; /* the Record's bytes */
};

struct batch_summary {
    uint32_t records;
    uint32_t with_id;
    uint64_t payload_bytes;
    bool needs_table; /* a record has `replaces` or `ttl_ms` */
    bool has_sizes;   /* a record has `size` */
    bool has_timers;
};

/* Check form and limits of the whole batch. If it returns 0, *ret_summary is set. Otherwise
 * *ret_record is the index of the wrong record, or 0 if the batch as a whole is wrong:
 * - ERR_PROTOCOL: malformed, empty, a field other than `records`, or a header name that is not
 *   text;
 * - ERR_TOO_LARGE: over a limit;
 * - ERR_BAD_REQUEST: an empty id, or a payload with is_null.
 * A record with only a payload takes a few nanoseconds. */
int batch_check(struct span batch, const struct batch_limits *limits,
                struct batch_summary *ret_summary, uint32_t *ret_record);

/* Read the next record and advance *rest. Returns 1 for a record, 0 at the end, or ERR_PROTOCOL:
 * then *rest is unchanged. If a field appears twice, the last one counts, as in protobuf. Unknown
 * fields are skipped and stay in `raw`. */
int batch_next(struct span *rest, struct batch_record *ret_record);

/* The same, but faster, for a checked batch: read only the key. It is empty if there is none. */
int batch_next_key(struct span *rest, struct span *ret_key);

struct batch_measure {
    /* What the records count for max_bytes and quotas. A record counts its payload, its key and
     * the names and values of its headers, and at least 1 byte. That is less than Kafka and NATS
     * count without compression. Record.size lowers it. This rule must never count more in a later
     * release, or the upgrade would remove records. Packed batches keep their own copy of it. */
    uint64_t size;
    uint64_t event_ms; /* the highest one */
    bool has_untimed;  /* a record has no event_ms */
    bool has_keys;
};
/* All that a stream must know of a checked batch to append it. The batch may be packed. */
struct batch_measure batch_measure(struct span batch);

/* Walk a record's headers: start with *rest = record->raw. Returns 1 for a header, 0 at the end, or
 * ERR_PROTOCOL. */
int batch_header_next(struct span *rest, struct span *ret_name, struct span *ret_value);

/* Find a part of the batch: skip `skip` records, then take at most `records_max` records and
 * `bytes_max` bytes, but at least one record. Returns 0, or ERR_PROTOCOL if the batch is malformed
 * or has no more records than `skip`. */
int batch_slice(struct span batch, uint32_t skip, uint32_t records_max, uint64_t bytes_max,
                struct span *ret_slice, uint32_t *ret_records);

/* Append one record to a batch. `headers` are encoded fields (batch_header_append). Absent parts
 * have size 0. */
void batch_append(struct buf *batch, struct span payload, struct span id, struct span key,
                  struct span headers);
void batch_header_append(struct buf *headers, struct span name, struct span value);
/* Read only event_ms, is_null, replaces, ttl_ms and priority of a checked Record. */
struct batch_record batch_extras(struct span raw);
/* Append these fields of the record, if it has them, to the `headers` for batch_append. */
void batch_extras_append(struct buf *headers, const struct batch_record *record);
/* How many bytes batch_append will add. */
size_t batch_append_size(struct span payload, struct span id, struct span key, struct span headers);

#endif
