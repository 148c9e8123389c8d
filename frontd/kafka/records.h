/* records: turns a Kafka batch (format 2) into a RecordBatch, and back. No I/O. */
#ifndef FRONTD_KAFKA_RECORDS_H
#define FRONTD_KAFKA_RECORDS_H

#include "common/wire/batch.h"
#include "common/wire/hot.h"

#include "frontd/kafka/errors.h"

struct kafka_batch {
    int64_t producer; /* negative: it is not idempotent */
    int64_t epoch;
    int64_t sequence; /* of the first record */
    int64_t count;
    bool is_transactional;
    const char *problem; /* after an error: the reason, for people */
};

/* Append the records of one Kafka batch to `out`. They may have `size_max` bytes, before and after
 * that. `plain` is room for decompression. After an error, `out` has a part of them. */
enum kafka_error kafka_records_read(struct span bytes, size_t size_max, struct buf *plain,
                                    struct buf *out, struct kafka_batch *ret_batch);

/* Give Record.shows_stored_time to the records in `out` that follow its first `begin` bytes. */
void kafka_records_mark(struct buf *out, size_t begin, bool shows_stored_time);

/* The number of a batch's compression; 0: it has none, or an older format. */
unsigned kafka_records_codec(struct span bytes);

/* The records of a ReadOk that have not been taken yet. */
struct kafka_page {
    struct view_list times;
    struct view_list skips;
    struct span batch;
    bool has_append_time; /* records show the time of storing, unless they say otherwise */
    bool is_append_time;  /* the record that was taken last shows it */
    bool is_marker;
    int64_t offset; /* Kafka's offset of the record that was taken last */
    int64_t next_offset;
    int64_t epoch; /* for kafka_records_write */
    int64_t count; /* of those taken */
    int64_t stored_ms;
    struct time_mark_view next;
};

/* `meta` has the other fields of the ReadOk. */
struct kafka_page kafka_page_make(struct span meta, struct span batch, bool has_append_time);
/* Take a record, with its timestamp. Returns false at the end. */
bool kafka_page_next(struct kafka_page *self, struct batch_record *ret_record, int64_t *ret_ms);
/* Append the records as Kafka's batches, without compression. Returns their number. */
int64_t kafka_records_write(struct kafka_page page, struct buf *out);
/* Append a batch that only moves a consumer from `first` to `end`. It is empty, or has the marker
 * with which Kafka ends a transaction. */
void kafka_records_write_gap(int64_t first, int64_t end, int64_t epoch, bool has_marker,
                             struct buf *out);

/* Like pb_begin and pb_end, with room for a length near `likely`. So the bytes seldom move. */
size_t kafka_begin_sized(struct buf *out, uint32_t number, size_t likely);
void kafka_end_sized(struct buf *out, size_t begin, size_t likely);

#endif
