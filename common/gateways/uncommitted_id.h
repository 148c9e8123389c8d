/* uncommitted_id: a Kafka group has no group in a partition until its first commit there. In
 * messages to logd, this number stands for its ID meanwhile. No real group has such an ID. */
#ifndef COMMON_GATEWAYS_UNCOMMITTED_ID_H
#define COMMON_GATEWAYS_UNCOMMITTED_ID_H

#include "common/base/hash.h"

#define UNCOMMITTED_ID_BIT (UINT64_C(1) << 63)

static inline uint64_t uncommitted_id(struct span group)
{
    return hash_bytes(group, 0) | UNCOMMITTED_ID_BIT;
}

#endif
