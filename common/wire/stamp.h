/* stamp: identifies a change across all attempts to send it, so that a leader recognises a repeat
 * (common/replica/results.h). The stamp is one field of the request's meta. It has the same field
 * number in all requests and log entries. Only level 7 uses stamps. */
#ifndef COMMON_WIRE_STAMP_H
#define COMMON_WIRE_STAMP_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/buf.h"

enum {
    STAMP_FIELD = 2000,
    STAMP_LIFE_MS_MAX = 300000, /* no change may have a later deadline, counted from its arrival */
    STAMP_SIZE_MAX = 96,        /* of the whole field */
};

struct stamp {
    uint64_t origin; /* random, and never used again after a restart; 0: there is no stamp */
    uint64_t number; /* rises with each change of the origin */
    /* The origin sends no further attempt with a lower number, and waits for no such answer. */
    uint64_t oldest;
    bool again; /* an earlier attempt may have arrived, or may still arrive */
    /* From the change's arrival at frontd until the latest deadline that any of its attempts can
     * have. The result is kept for this long. The same in all attempts; 0: the maximum. */
    uint64_t life_ms;
    /* From that arrival until the deadline of this attempt. Only the catalogue reads it. */
    uint64_t patience_ms;
    uint64_t term; /* only logd reads it: the leader's term that this attempt is for; 0: any */
    /* Only the catalogue reads these: frontd's revision and clock when the change arrived. A change
     * that has waited for other steps may have a higher number than one that arrived later. */
    uint64_t revision;
    uint64_t arrived_ms;
};

/* Append the stamp to a well-formed message. Appends nothing if its origin is 0. */
void stamp_append(struct buf *message, const struct stamp *stamp);

/* The last stamp of a message; earlier ones are not merged into it. All members are 0 if there is
 * none. */
struct stamp stamp_read(struct span message);

/* Remove all stamps. Call it for a message that has a client's bytes, at every level: a forged
 * stamp would get the results of other clients. */
void stamp_strip(struct buf *message);

#endif
