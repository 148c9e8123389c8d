/* wants: the records that must be fetched from the object store. A read that needs such a record
 * returns ERR_AGAIN and notes it here; logd/ship fetches the records in this order. Then the
 * stream's readers and groups are woken, and find them in the cache (records/cold.h). */
#ifndef LOGD_STREAM_WANTS_H
#define LOGD_STREAM_WANTS_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct logd;
struct stream;

struct want {
    uint64_t log_group;
    uint64_t offset;
    /* for logd/ship: */
    bool is_begun;
    bool is_needed;         /* since the last failure, somebody has asked for it again */
    uint64_t not_before_ms; /* after a failure */
    uint64_t pause_ms;
};

enum { WANTS_MAX = 1024 };

/* In the order in which they are to be fetched. Zeroed: none. */
struct wants {
    struct want items[WANTS_MAX];
    size_t count;
};

struct wants *wants_new(struct logd *logd);

/* Note an offset, unless the list is full. Readers and groups then try again later. Returns true if
 * nobody has wanted it yet. */
bool wants_add(struct logd *logd, const struct stream *stream, uint64_t offset);
/* Forget the wants from `first` on and below `end`, and wake the stream: the records are in the
 * cache, or do not exist. */
void wants_end(struct logd *logd, uint64_t log_group, uint64_t first, uint64_t end);
/* The records cannot be fetched now: try again after a pause, which grows with each failure. Returns
 * true if it is the first failure. */
bool wants_fail(struct logd *logd, uint64_t log_group, uint64_t offset, uint64_t pause_ms);
/* The first want that may begin now; NULL: none. Forgets those that nobody needs any more. */
struct want *wants_next(struct logd *logd);

#endif
