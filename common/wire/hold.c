/* hold: see the header. Must never read a clock: the catalogue's log is replayed. */
#include "common/wire/hold.h"

#include "common/base/str.h"

bool cluster_hold_is_at_least(const struct cluster_mode *mode, enum hold_cause cause)
{
    return mode->is_on_hold && mode->hold_cause <= cause;
}

void cluster_hold_begin(struct cluster_mode *mode, enum hold_cause cause, uint64_t now_us)
{
    if (!cluster_hold_is_at_least(mode, cause)) {
        mode->is_on_hold = true;
        mode->hold_cause = cause;
        mode->hold_since_us = now_us;
    }
}

void cluster_hold_end(struct cluster_mode *mode, enum hold_cause strongest)
{
    if (mode->hold_cause >= strongest) {
        mode->is_on_hold = false;
        mode->hold_cause = HOLD_RECOVERY;
        mode->hold_since_us = 0;
    }
}

bool cluster_hold_stops_routing(const struct cluster_mode *mode)
{
    return cluster_hold_is_at_least(mode, HOLD_RESTORE);
}

/* The hold of a restore refuses only the users that were created since the hold began.
 * The cluster's earlier users are current, and may be running the restore. */
bool cluster_hold_refuses(const struct cluster_mode *mode, uint64_t user_created_us)
{
    return cluster_hold_is_at_least(mode, HOLD_OLD_COPY) ||
           (cluster_hold_is_at_least(mode, HOLD_RESTORE) && user_created_us >= mode->hold_since_us);
}

void awaits_put_open(struct buf *out, struct span names, awaited_fn *is_back, void *ud)
{
    while (names.size != 0) {
        struct span name = str_take(&names, '\n');
        if (name.size != 0 && (span_is(name, AWAITS_OPERATOR) || !is_back(ud, name))) {
            buf_append_text(out, out->size != 0 ? "\n" : "");
            buf_append(out, name);
        }
    }
}
