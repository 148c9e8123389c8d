/* pace: slows the deliveries of a member down, for rate_limit_bps and replay_policy original. It
 * holds no message: one that is too early goes back to the group, so its ack_wait does not run. */
#include "frontd/nats/jetstream/member.h"

#include "common/base/minmax.h"

enum { US_PER_MS = 1000, BIT_US_PER_BYTE = 8 * 1000 * 1000, CATCH_UP_US = 20000 };
enum { LOOK_MS = 1000 }; /* the settings may change */

/* How long so many bytes take at the member's rate. */
static uint64_t sending_us(const struct jet_pace *self, uint64_t bytes)
{
    return self->bits_per_second != 0 ? bytes * BIT_US_PER_BYTE / self->bits_per_second : 0;
}

bool jet_pace_allows(struct jet_member *member, const struct record_walk *walk)
{
    struct jet_pace *self = &member->pace;
    uint64_t now_us = jet_now(member) * US_PER_MS;
    uint64_t paid_us = max_u64(self->paid_us, now_us) +
                       sending_us(self, walk->record.key.size + walk->record.payload.size);
    /* As in nats-server, the largest message may always go at once. */
    uint64_t burst_us = sending_us(self, member->jet->frontd->settings->record_bytes_max);
    uint64_t due_us = min_u64(self->paid_us, paid_us - min_u64(paid_us, burst_us));
    if (self->is_original && walk->offset < self->replay_end && self->ts_us != 0 &&
        walk->ts_us >= self->ts_us) {
        due_us = max_u64(due_us, self->sent_us + walk->ts_us - self->ts_us);
    }
    if (due_us >= now_us + US_PER_MS) {
        member->retry_ms = min_u64(due_us / US_PER_MS, jet_now(member) + LOOK_MS);
        return false;
    }
    self->paid_us = paid_us;
    self->sent_us = due_us + CATCH_UP_US > now_us ? due_us : now_us;
    self->ts_us = max_u64(self->ts_us, walk->ts_us);
    return true;
}
