/* pace: limits how fast clients read older records while others write new ones. Reading those costs
 * much processor time, in logd and in frontd, which would delay the new records. Without new
 * records there is no limit. The limit grows with the rate of new records, so that a consumer that
 * has fallen behind catches up. */
#ifndef LOGD_STREAM_PACE_H
#define LOGD_STREAM_PACE_H

#include <stdint.h>

struct logd;
struct pace;
struct stream;
struct stream_page;

enum {
    PACE_BYTES = 40 << 10, /* of older records, in each millisecond */
    PACE_TIMES = 8,        /* ... and for each byte of new ones */
    PACE_MS = 100,         /* the limit ends so long after the last new record */
};

struct pace *pace_new(struct logd *logd);
void pace_destroy(struct pace **self);

/* Records of this size were committed. */
void pace_note_new(struct pace *self, uint64_t bytes);

/* Like stream_read. It also returns ERR_AGAIN if older records must wait: then the stream's readers
 * and groups are woken when it is the stream's turn. */
int pace_read(struct stream *stream, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
              struct stream_page *ret_page, uint64_t *ret_corrupt_last);
/* The same for stream_scan. */
int pace_scan(struct stream *stream, uint64_t offset, uint32_t records_max, uint64_t bytes_max,
              struct stream_page *ret_page, uint64_t *ret_corrupt_last);

/* Call these before and after the readers and groups of all dirty streams are woken. */
void pace_begin_turn(struct pace *self);
void pace_end_turn(struct pace *self);

#endif
