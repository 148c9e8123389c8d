/* tags: many NATS clients may share an inbox, and so a route, while each wants only the keys that
 * begin with its own words. The id of such a subscription has a tag: a hash of these words. So each
 * frontd can choose the receivers of a message from the route alone. It may choose too many,
 * because the NATS connection compares the whole subject. */
#ifndef FRONTD_TOPICS_ROUTES_TAGS_H
#define FRONTD_TOPICS_ROUTES_TAGS_H

#include "common/base/crc32c.h"

/* A tag is the upper 16 bits of an id. Only frontds with an instance below NUMBERS_OWN_MAX give
 * tags: their other ids begin with less than TAG_MIN. Tags include WAIT_ID_BIT. */
enum { TAG_SHIFT = 48, TAG_MIN = 0xc000 };

/* Other nodes and versions must get the same result. */
static inline uint16_t tag_of(struct span words)
{
    return (uint16_t) (crc32c_extend(0, words) | TAG_MIN);
}

#endif
