/* place: in a whole topic, the library works with *positions*: the partition in the high bits, and
 * the offset in the low ones. A plain stream's offsets may be as large, so the client remembers
 * which names are topics. */
#ifndef CLIENT_BASE_PLACE_H
#define CLIENT_BASE_PLACE_H

#include "client/base/client.h"

#define PLACE_SHIFT       40
#define PLACE_OFFSET_MASK ((UINT64_C(1) << PLACE_SHIFT) - 1)
#define PLACE_PARTITIONS  8192
#define PLACE_END         ((uint64_t) PLACE_PARTITIONS << PLACE_SHIFT) /* behind all positions */

static inline uint64_t position_of(uint64_t partition, uint64_t offset)
{
    return (partition << PLACE_SHIFT) + offset;
}

/* The program is about to get a position of this topic. Lock held. */
void places_note_topic(struct rg_client *client, struct span name);
void places_release(struct rg_client *client);

#endif
