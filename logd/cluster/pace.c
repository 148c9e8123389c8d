/* pace: see the header. Must never blame a disk for a few slow syncs, or for having more to write
 * than the others. */
#include "logd/cluster/pace.h"

#include "common/base/invariant.h"
#include "common/base/minmax.h"

enum {
    FINE_US = 30000, /* a healthy spinning disk may need that */
    SLOW_US = 500000,
    FACTOR = 5,
    BYTES_PER_US = 20, /* every healthy disk writes faster */
    DOUBT_MAX = 10,
    IDLE_LOOKS_MAX = 30,
};

void pace_look(struct pace *self, const struct journal_stats *stats, uint64_t others_us)
{
    const struct journal_stats *before = &self->before;
    if (stats->rounds == before->rounds) {
        self->sync_us = ++self->idle_looks < IDLE_LOOKS_MAX ? self->sync_us : 0;
        return;
    }
    uint64_t took_us = stats->sync_us_total - before->sync_us_total + stats->write_us_total -
                       before->write_us_total;
    took_us -= min_u64(took_us, (stats->bytes - before->bytes) / BYTES_PER_US);
    self->sync_us = max_u64(took_us / (stats->rounds - before->rounds), 1);
    self->idle_looks = 0;
    self->before = *stats;

    uint64_t limit_us =
        others_us != 0 ? min_u64(max_u64(FACTOR * others_us, FINE_US), SLOW_US) : SLOW_US;
    if (self->sync_us >= limit_us) {
        self->slow_us = self->sync_us;
        self->doubt += self->doubt < DOUBT_MAX;
    } else {
        self->doubt -= self->doubt != 0;
    }
    INVARIANT(self->doubt <= DOUBT_MAX);
    self->lags = self->lags ? self->doubt != 0 : self->doubt == DOUBT_MAX;
}
