/* records: reads the header of a Kafka batch (format 2), and writes such batches. No I/O. */
#ifndef FRONTD_KAFKA_CORE_RECORDS_H
#define FRONTD_KAFKA_CORE_RECORDS_H

#include "common/packed/packed.h"
#include "common/wire/batch.h"
#include "common/wire/hot.h"

#include "frontd/kafka/core/errors.h"

struct kafka_batch {
    int64_t producer; /* negative: it is not idempotent */
    int64_t epoch;
    int64_t sequence; /* of the first record */
    int64_t count;
    bool is_transactional;
    struct packed_source source; /* zero in the old formats */
    const char *problem;         /* after an error: the reason, for people */
};

/* Check the header and the checksum of one Kafka batch. */
enum kafka_error kafka_records_open(struct span bytes, struct kafka_batch *ret_batch);
/* What a result of packed_convert or codecs_decompress means to a producer. */
enum kafka_error kafka_records_error(int error);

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
/* Take a record, with its timestamp. Returns false at the end, and at a packed batch. */
bool kafka_page_next(struct kafka_page *self, struct batch_record *ret_record, int64_t *ret_ms);

struct kafka_written {
    int64_t records;
    int64_t packed_records; /* of these */
};
/* Append the records as Kafka's batches. Only those of packed batches are compressed. */
struct kafka_written kafka_records_write(struct kafka_page page, struct buf *out);
/* Append a batch that only moves a consumer from `first` to `end`. It is empty, or has the marker
 * with which Kafka ends a transaction. */
void kafka_records_write_gap(int64_t first, int64_t end, int64_t epoch, bool has_marker,
                             struct buf *out);

#endif
