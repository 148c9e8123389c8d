/* repeat: the table that says what happens if a request is sent twice. frontd asks by the type of
 * its request to logd or raftd, and the client library by the field of its frame. */
#ifndef COMMON_WIRE_REPEAT_H
#define COMMON_WIRE_REPEAT_H

#include <stdbool.h>
#include <stdint.h>

#include "common/base/span.h"

/* The traits of a request. Without READS or IDEMPOTENT, a second attempt may act again. */
enum {
    REPEAT_READS = 1,      /* it changes nothing that lasts */
    REPEAT_IDEMPOTENT = 2, /* a second attempt leaves the same state as the first one */
    REPEAT_STAMPED = 4,    /* at level 7, the daemon recognises a repeat by its stamp (stamp.h) */
    REPEAT_DETACHED = 8,   /* it must be carried out even if its client has closed the connection */
    REPEAT_REMOVES = 16,   /* if it acts late, it destroys newer records */
    /* Its connection's later requests wait for its answer, because the daemon might take them
     * first. */
    REPEAT_ALONE = 32,
};

/* `type` is a BusType. A publish has no traits here: its number makes it safe to repeat. */
unsigned repeat_of_request(uint16_t type, struct span meta);
/* `field` is a field of Frame.body. */
unsigned repeat_of_frame(uint32_t field, struct span body);

/* What a change of the catalogue is about: hashes of names. */
struct repeat_object {
    uint64_t name;  /* of a stream or exchange; 0: the request names no single object */
    uint64_t group; /* 0: the stream with all its groups */
};
struct repeat_object repeat_object_of(uint16_t type, struct span meta);
/* Are both known, and different? Then the order of their changes does not matter. */
static inline bool repeat_are_apart(struct repeat_object a, struct repeat_object b)
{
    return a.name != 0 && b.name != 0 &&
           (a.name != b.name || (a.group != 0 && b.group != 0 && a.group != b.group));
}

/* May a request with these traits be sent again without a stamp, although it may have acted? */
static inline bool repeat_is_harmless(unsigned traits)
{
    return (traits & (REPEAT_READS | REPEAT_IDEMPOTENT)) != 0;
}

#endif
