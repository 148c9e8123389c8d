/* read_rate: shares the node between clients that read older records and those that write new ones.
 * While there are new records, each turn of the loop reads only a few older ones, and the limit of
 * read_limit.h holds. A stream's own new records earn it more, so that its consumers catch up. */
#ifndef LOGD_STREAM_READ_RATE_H
#define LOGD_STREAM_READ_RATE_H

#include <stdbool.h>
#include <stdint.h>

struct logd;
struct read_rate;
struct stream;
struct stream_ask;
struct stream_page;

enum {
    READ_RATE_TIMES = 4, /* bytes of older records that each new byte earns */
    READ_RATE_MS = 1000, /* so long after the last new record, no read waits any more */
};

struct read_rate *read_rate_new(struct logd *logd);

/* Records of this size were committed. */
void read_rate_note_new(const struct stream *stream, uint64_t bytes);
/* A client's publish is committed. `arrived_us`: from loop_now_us. */
void read_rate_note_publish(struct read_rate *self, uint64_t arrived_us);
/* See read_limit_seal_ms. */
uint64_t read_rate_seal_ms(struct read_rate *self, uint64_t bytes);

/* Like stream_read. It also returns ERR_AGAIN if older records must wait: then the stream's readers
 * and groups are woken when it is the stream's turn. */
int read_rate_read(struct stream *stream, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                   struct stream_page *ret_page, uint64_t *ret_corrupt_last);
/* The same for stream_scan. */
int read_rate_scan(struct stream *stream, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
                   struct stream_page *ret_page, uint64_t *ret_corrupt_last);
/* The same for stream_read_as. */
int read_rate_read_as(struct stream *stream, struct stream_ask ask, struct stream_page *ret_page,
                      uint64_t *ret_corrupt_last);

/* Another thread's scan shares the disk with the publishers, so the limit holds for it, too.
 * Returns how many bytes the scan may read now; or 0: it must wait, as after ERR_AGAIN above. */
uint64_t read_rate_allow_scan(struct stream *stream);
/* That scan has read so many bytes. */
void read_rate_note_scan(const struct stream *stream, uint64_t bytes);

/* While it lends, no read waits for its turn: later ones wait longer instead. That is for a few
 * reads that complete a delivery. */
void read_rate_lend(struct stream *stream, bool is_lending);

/* Call these before and after the readers and groups of all dirty streams are woken. */
void read_rate_begin_turn(struct read_rate *self);
void read_rate_end_turn(struct read_rate *self);
/* The stream's readers have been woken. If it is its turn, its groups get a page too. */
void read_rate_end_readers(const struct stream *stream);

#endif
