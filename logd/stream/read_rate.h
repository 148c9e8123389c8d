/* read_rate: limits how fast clients read older records while others write new ones. Reading those
 * costs much processor time, in logd and in frontd, which would delay the new records. Without new
 * records there is no limit, and with rare ones hardly any. The limit grows with the rate of new
 * records, so that a consumer that has fallen behind catches up. */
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
    READ_RATE_BYTES = 40 << 10, /* of older records, in each millisecond */
    READ_RATE_TIMES = 8,        /* ... and for each byte of new ones */
    READ_RATE_BATCH_MS = 20,    /* each new batch lets the limit last so much longer */
    READ_RATE_MS = 100,         /* ... but at most so long; until then, pages are short */
};

struct read_rate *read_rate_new(struct logd *logd);

/* Records of this size were committed. */
void read_rate_note_new(struct read_rate *self, uint64_t bytes);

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

/* While it lends, no read waits for its turn: later ones wait longer instead. That is for a few
 * reads that complete a delivery. */
void read_rate_lend(struct stream *stream, bool is_lending);

/* Call these before and after the readers and groups of all dirty streams are woken. */
void read_rate_begin_turn(struct read_rate *self);
void read_rate_end_turn(struct read_rate *self);

#endif
