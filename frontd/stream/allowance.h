/* allowance: how many bytes of publishes may be under way on one path (pacer.h). It is as many as
 * logd answers within a goal, because a publish that comes next waits about so long.
 *
 * The goal is a few milliseconds while there are light clients, and longer without them. It also
 * grows if a sync or the network takes long even without a queue, since only large rounds use these
 * well. To see how long that is, a *probe* goes alone now and then. All frontds probe at the same
 * times, so that one does not measure another's queue. */
#ifndef FRONTD_STREAM_ALLOWANCE_H
#define FRONTD_STREAM_ALLOWANCE_H

#include <stdbool.h>
#include <stdint.h>

struct least_time {
    uint64_t us[2]; /* in this span of time, and in the one before */
    uint64_t span_ends_us;
};

/* What all paths know together, because they share disks and links. Begins as zeros. */
struct allowances {
    struct least_time fixed; /* the part of an answer's time that its size cannot explain */
    uint64_t light_client;   /* the last one */
    uint64_t light_until_us;
};

struct allowance {
    struct allowances *all;
    uint64_t bytes;
    uint64_t probe_us[2];   /* the last two; 0: none */
    uint64_t asked_wall_us; /* the last call of allowance_wants_probe */
};

/* A client publishes. `is_light`: it has little open. */
void allowances_note_client(struct allowances *self, uint64_t client, bool is_light,
                            uint64_t now_us);

void allowance_init(struct allowance *self, struct allowances *all);
/* Any publish was stored. */
void allowance_note_answer(struct allowance *self, uint64_t bytes, uint64_t took_us,
                           uint64_t now_us);
void allowance_note_probe(struct allowance *self, uint64_t took_us);
/* A publish that counts was stored. With it, `flight_bytes` were under way when it was sent. */
void allowance_adjust(struct allowance *self, uint64_t bytes, uint64_t flight_bytes,
                      uint64_t took_us, uint64_t now_us);
/* Call for each publish that counts. Returns true once for each probe. */
bool allowance_wants_probe(struct allowance *self, uint64_t wall_us);

#endif
