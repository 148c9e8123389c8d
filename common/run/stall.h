/* stall: notices that a daemon's loop has stood still, for example because its process was stopped
 * or its machine has slept. The loop's own time would hide both. @thread loop */
#ifndef COMMON_RUN_STALL_H
#define COMMON_RUN_STALL_H

#include "common/base/clock.h"
#include "common/run/owner.h"

struct stall {
    uint64_t awake_ms;
};

/* Call it in each round of regular work. Returns the time since the last call: more than a round
 * means a stall. */
uint64_t stall_note_awake(struct stall *self);

/* A timer that fires in rounds, and reports each stall once. */
struct stall_watch {
    /* The caller sets these members. */
    struct loop *loop;
    uint64_t round_ms;
    uint64_t stall_ms; /* a pause of this length is a stall; more than round_ms */
    void (*on_stall)(void *ud);
    void (*on_round)(void *ud, bool has_stalled); /* since the previous round */
    void *ud;

    struct stall stall;
    bool has_stalled;
    struct wheel_timer timer;
};

void stall_watch_start(struct stall_watch *self, struct owner *owner);
/* Call on_stall now if the loop has stood still. Use it before work that a stall makes unsafe,
 * because that work may come before the next round. */
void stall_watch_check(struct stall_watch *self);

#endif
