/* stream: one persistent stream: its offsets, the places of its entries in the journal, the newest
 * records in memory, and its consumer groups. Owns all of these. Runs on the loop. Readers see only
 * committed records. */
#ifndef LOGD_STREAM_STREAM_H
#define LOGD_STREAM_STREAM_H

#include "common/base/payload.h"
#include "common/base/uuid.h"
#include "common/replica/replica.h"
#include "common/store/extent.h"

struct logd;
struct stream;

/* --- for all files --- */
uint64_t stream_log_group(const struct stream *self);
/* The ID by which clients know the stream. It changes with each repair. */
const struct uuid *stream_id(const struct stream *self);
/* The ID that the stream got when it was created. No repair changes this ID. */
const struct uuid *stream_first_id(const struct stream *self);
uint32_t stream_repairs(const struct stream *self);
/* The stream that it was restored from may have used the epochs up to this one. */
uint64_t stream_epochs_above(const struct stream *self);
/* Does the sender of a request mean another stream? That happens when the data here were restored
 * from an older copy and the log group now belongs to a new stream. `id` is the stream's id in the
 * request; it may be empty. */
bool stream_is_other(const struct stream *self, struct span id);
struct logd *stream_logd(const struct stream *self);
/* The lowest offset kept; equals next_offset when the stream is empty. */
uint64_t stream_first_offset(const struct stream *self);
/* The offset after the last committed record. */
uint64_t stream_next_offset(const struct stream *self);
/* Where the stream ends for readers and groups: at the oldest record of an open transaction
 * (producer_txns.h), or else at the next offset. It never decreases. */
uint64_t stream_stable_offset(const struct stream *self);

/* The detail of the error READ_ONLY while a stream is being restored. */
#define STREAM_IS_RESTORING "the stream is being restored from a backup"
#define STREAM_IS_FROZEN    "the stream is frozen"

/* The fields of the StreamSpec that are needed often. A whole view would cost idle streams too
 * much memory. */
struct stream_settings {
    struct span copy_of;
    uint64_t max_age_ms, max_bytes, max_records;
    uint64_t per_key, compact_after_ms, tombstone_ms;
    uint64_t epochs_above, restored_end;
    uint64_t ready_bytes_below; /* of a queue: see amqp_queue_ready_bytes_below */
    uint8_t retention, frozen;
    bool table, refuse_when_full, remove_acked, recompress, restoring, has_mirror, queue, transient;
    bool is_timers; /* it has `timers_of` */
    bool is_sealed; /* by a client of JetStream */
    bool awaits;    /* it is on hold by itself */
};
/* The settings that were applied last. */
const struct stream_settings *stream_settings(const struct stream *self);
/* Why neither clients nor logd itself may add or remove records now; NULL: they may. */
const char *stream_why_read_only(const struct stream *self);
/* Is it on hold, by itself or with its cluster (common/wire/hold.h)? */
bool stream_is_on_hold(const struct stream *self);
/* May messages die of their age? Not on hold, and not while a hold may be unknown. */
bool stream_may_expire(const struct stream *self);
/* May its limits remove records? That also needs a catalogue that is known to be current. */
bool stream_may_apply_limits(const struct stream *self);

/* A page of consecutive committed records. A zeroed struct is empty. */
enum { STREAM_PAGE_TIMES_MAX = 512 };
struct stream_time {
    uint32_t after;  /* how many records of the page come before the first one with this time */
    uint32_t blanks; /* only from stream_scan: so many offsets right before it have no bytes */
    uint64_t ts_us;
};
struct stream_page {
    uint64_t base_offset;
    uint32_t count;
    struct slice batch;              /* an encoded RecordBatch; the page owns one reference */
    const struct offset_set *hidden; /* records to skip; NULL: none. Valid during this turn */
    uint64_t work; /* its bytes, or those that were unpacked for it if they are more */
    uint32_t time_count;
    struct stream_time times[STREAM_PAGE_TIMES_MAX];
};
void stream_page_release(struct stream_page *page);
/* Append a TimeMark for each time. `number` is the number of the repeated field. */
void stream_page_append_times(const struct stream_page *page, struct buf *out, uint32_t number);

/* Read at least one record from `offset` on (first <= offset < next), and at most records_max
 * records and bytes_max bytes. New records are in memory, older ones are read from the journal or
 * a chunk. A batch in memory that fills the page is not copied. Returns 0 or:
 * - ERR_OUT_OF_RANGE;
 * - ERR_REMOVED: the records from `offset` to *ret_corrupt_last are removed (removal.h). Continue
 *   after them. A page ends before a removed record;
 * - ERR_CORRUPT: the records from `offset` to *ret_corrupt_last are lost. Continue after them;
 * - ERR_AGAIN: the object store or another replica has to send the records. When they are here, the
 *   stream's readers and groups are woken. */
int stream_read(struct stream *self, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                struct stream_page *ret_page, uint64_t *ret_corrupt_last);
/* The same for a page that is not sent as it is: fewer batches are worth joining. Such a page
 * may contain removed records: read it with page_walk (pick.h), which skips them. Its count and
 * records_max include them. */
int stream_scan(struct stream *self, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                struct stream_page *ret_page, uint64_t *ret_corrupt_last);

/* Both of the above, for a reader that may know packed batches (common/wire/packed_summary.h). No
 * other page has one. A batch stays packed only if the page has all its records, and none of them
 * is removed. It counts with its stored bytes, and the first one may exceed bytes_max. */
struct stream_ask {
    uint64_t offset;
    uint32_t records_max;
    uint64_t bytes_max;
    bool is_scan;
    /* The reader has asked for the following pages already, so return all records_max records if
     * they fit into bytes_max. Otherwise a page ends with a large batch, which saves a copy. */
    bool wants_all;
    bool takes_rest;        /* of a first batch that must be unpacked, even beyond bytes_max */
    uint32_t packed_codecs; /* not for a scan: a bit for each codec that may stay packed */
    /* For a scan: a batch with only earlier timestamps may stay packed, as the whole page. */
    uint64_t packed_below_ms;
};
int stream_read_as(struct stream *self, struct stream_ask ask, struct stream_page *ret_page,
                   uint64_t *ret_corrupt_last);

/* Is this record only in the object store? */
bool stream_is_evicted(const struct stream *self, uint64_t offset);

/* Find the first kept record with a time >= ts_us; the next offset if there is none. Returns 0,
 * ERR_CORRUPT, ERR_IO, or ERR_AGAIN as stream_read. */
int stream_find_time(struct stream *self, uint64_t ts_us, uint64_t *ret_offset);
/* The same without reading the object store: the result may be a little lower. All records before
 * it are older than ts_us. */
int stream_find_expired(struct stream *self, uint64_t ts_us, uint64_t *ret_offset);

/* The stored time of a record (first <= offset < next), without reading the object store. For a
 * removed record, that of the next kept one, or else of the last one. */
uint64_t stream_ts_us(struct stream *self, uint64_t offset);
/* Returns the time of the first record, or 0 if the stream is empty. If the record is damaged, the
 * result may be too late, but not too early. Reads the journal if the time is unknown. */
uint64_t stream_first_ts_us(struct stream *self);
/* Records with a stored time below this are older than `age_us`. */
uint64_t stream_too_old(const struct stream *self, uint64_t age_us);
/* How long ago a record with this stored time was written. Does not change when the wall clock is
 * set. */
uint64_t stream_age_us(const struct stream *self, uint64_t ts_us);

/* The stream's clock for delays, in ms (logd/records/log_clock.h). stream_date_of_us converts such
 * a time to the wall clock, for people. */
uint64_t stream_wait_ms(const struct stream *self);
uint64_t stream_date_of_us(const struct stream *self, uint64_t wait_ms);

/* Propose a control entry; `payload` is an encoded message of log.proto. When it is committed, it
 * is applied (groups_apply for LOG_KIND_GROUP and LOG_KIND_ACKS). Errors as in replica_propose. */
int stream_propose_control(struct stream *self, uint8_t kind, struct span payload,
                           uint64_t *ret_index);
/* The same without a copy. */
int stream_propose_shared(struct stream *self, uint8_t kind, const struct slice *payload,
                          uint64_t *ret_index);

#endif
