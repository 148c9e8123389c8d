/* position: which positions of a receiver a push may take. After a restore or a repair, and in a
 * stream that was made again, offsets are used a second time. A position from the earlier stream
 * would skip new records, unless both streams have the same records below it. */
#ifndef PUSHD_POSITION_H
#define PUSHD_POSITION_H

#include <stdbool.h>
#include <stdint.h>

#include "common/wire/client.pb-c.h"

#define POSITION_ANY UINT64_MAX

/* What is known about the receiver; as in PushReport. */
struct position_trust {
    uint32_t agreed;
    bool is_foreign;
};

/* The highest position that may be taken. `from` is the push's own position. */
uint64_t position_limit(const struct position_trust *self, const Railgun__PushEntry *entry,
                        uint64_t from);
/* The receiver has taken a batch, so its position belongs to this stream. Returns true if that is
 * new. */
bool position_agree(struct position_trust *self, const Railgun__PushEntry *entry);

#endif
