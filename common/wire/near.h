/* near: which sessions the daemons of a large cluster (cluster_is_large) keep without a need. */
#ifndef COMMON_WIRE_NEAR_H
#define COMMON_WIRE_NEAR_H

#include "common/wire/mode.h"

/* The two nodes before a node in the table, and the two after it, are *near*; the table counts as a
 * ring. frontd and logd always connect to their logds. So each logd has witnesses, and the
 * catalogue's leader knows whose reports tell whether it runs. `a` and `b` are indexes. */
static inline bool cluster_is_near(size_t node_count, size_t a, size_t b)
{
    size_t distance = a > b ? a - b : b - a;
    return distance != 0 && (distance <= 2 || node_count - distance <= 2);
}

/* Other sessions end when they were not used for this long. */
static inline uint32_t cluster_idle_ms(const struct cluster_settings *settings)
{
    uint32_t repair_ms = cluster_repair_after_ms(settings);
    return repair_ms < 10 * 60 * 1000 ? repair_ms : 10 * 60 * 1000;
}

#endif
