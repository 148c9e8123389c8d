/* burst: recognises a burst of writes to the journal, during which sealing waits. Compressing costs
 * about as much processor time as storing, so a burst is faster if it is sealed afterwards.
 *
 * A burst begins when the journal is written at BURST_BYTES_PER_S or faster, and ends after
 * BURST_PAUSE_MS at a lower rate. */
#ifndef LOGD_RECOVERY_BURST_H
#define LOGD_RECOVERY_BURST_H

#include <stdbool.h>
#include <stdint.h>

enum {
    BURST_BYTES_PER_S = 32 << 20,
    BURST_PAUSE_MS = 5000,
};

/* All zero: nothing was written yet. */
struct burst {
    uint64_t sampled_ms;
    uint64_t sampled_bytes;
    uint64_t began_ms;
    uint64_t until_ms; /* the fast writing counts as paused from this time on */
};

/* Note how many bytes the journal has written since the daemon's start. */
void burst_sample(struct burst *self, uint64_t now_ms, uint64_t written_bytes);
/* A load that lasts longer than `longest_ms` is no burst: waiting would gain nothing, and the
 * records would have left the page cache before they are sealed. */
bool burst_is_under_way(const struct burst *self, uint64_t now_ms, uint64_t longest_ms);

#endif
