/* parts: makes one object with the recent changes of streams (common/chunk/recent.h). The loop
 * copies states and records, and a thread compresses and encrypts them. */
#ifndef LOGD_SHIP_PARTS_H
#define LOGD_SHIP_PARTS_H

#include "common/base/buf.h"

struct loop;
struct parts;
struct stream;

enum {
    PARTS_RECORDS_BYTES = 1 << 20, /* more records of one stream are worth an object of their own */
    PARTS_OBJECT_BYTES = 8 << 20,  /* begin another object when one has so much */
};

struct parts *parts_new(void);
void parts_destroy(struct parts **self); /* waits for the thread; accepts NULL */

/* Add the stream's state, and its records from `first` on. Returns 0; ERR_INCOMPLETE: enough is
 * done for this turn, call it again in the next one; or another error, and then nothing is added:
 * there are too many records, they cannot be read now, or no master key opens the stream's
 * key. */
int parts_add(struct parts *self, struct stream *stream, uint64_t series, uint64_t first,
              struct span masters);
size_t parts_count(const struct parts *self);
uint64_t parts_bytes(const struct parts *self); /* before compression */

/* Make the object. The loop is woken when it is done. Returns 0 or ERR_NO_MEMORY. */
int parts_start(struct parts *self, struct loop *loop);
bool parts_is_done(const struct parts *self);
/* Move the object to `out`, which is empty. Returns 0 or an error of recent_put_part. */
int parts_take(struct parts *self, struct buf *out);

#endif
