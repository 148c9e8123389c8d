/* reaper: see the header. Owns one timer. Only proposes: whether a stream is removed is decided
 * when the command is applied, by the time in it. */
#include "raftd/leader/reaper.h"

#include "common/base/minmax.h"
#include "common/run/turns.h"
#include "common/store/steady.h"
#include "raftd/base/raftd.h"
#include "raftd/store/catch_up.h"
#include "raftd/store/claim.h"

enum {
    REAPER_BATCH_MAX = 256,     /* streams per command */
    REAPER_WAIT_MAX_MS = 60000, /* also the interval for saving the clock */
    REAPER_RETRY_MS = 1000,
};

struct reaper {
    struct raftd *raftd;
    struct loop *loop;
    struct wheel_timer timer;
};

bool reaper_may_end_streams(struct raftd *raftd)
{
    return raftd_leads(raftd) && !catalog_is_on_hold(raftd_catalog(raftd)) &&
           !catch_up_is_due(claim_catch_up(raftd_claim(raftd)));
}

size_t reaper_end_now(struct raftd *raftd, uint64_t *log_groups, size_t count)
{
    size_t done = 0;
    while (done < count) {
        Railgun__CatalogReap reap = {MESSAGE(catalog_reap), .log_groups = log_groups + done,
                                     .n_log_groups = min_u64(count - done, REAPER_BATCH_MAX)};
        /* At this time, every grace period is over. */
        if (raftd_propose_own(raftd, RAFTD_COMMAND(.reap = &reap, WITH(steady_us, UINT64_MAX))) !=
            0) {
            break;
        }
        done += reap.n_log_groups;
    }
    return done;
}

static void reaper_on_timer(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("removing deleted streams");
    (void) timer;
    struct reaper *self = (struct reaper *) ud;
    uint64_t log_groups[REAPER_BATCH_MAX];
    uint64_t next_us;
    /* Save the clock here, because only grace periods need it to continue after a crash. */
    steady_save(raftd_steady(self->raftd));
    uint64_t now_us = steady_us(raftd_steady(self->raftd));
    size_t count = catalog_reapable(raftd_catalog(self->raftd), now_us, log_groups,
                                    REAPER_BATCH_MAX, &next_us);
    uint64_t wait_ms = next_us == UINT64_MAX ? UINT64_MAX
                       : next_us <= now_us   ? 0
                                             : (next_us - now_us) / 1000 + 1;
    if (count > 0 && !reaper_may_end_streams(self->raftd)) {
        wait_ms = REAPER_WAIT_MAX_MS;
    } else if (count > 0) {
        Railgun__CatalogReap reap = {MESSAGE(catalog_reap), .n_log_groups = count,
                                     .log_groups = log_groups};
        (void) raftd_propose_own(self->raftd, RAFTD_COMMAND(.reap = &reap));
        wait_ms = REAPER_RETRY_MS; /* reaper_look is called earlier if the command is applied */
    }
    if (wait_ms != UINT64_MAX) {
        loop_timer_start(self->loop, &self->timer,
                         wait_ms < REAPER_WAIT_MAX_MS ? wait_ms : REAPER_WAIT_MAX_MS);
    }
}

struct reaper *reaper_new(struct owner *owner, struct raftd *raftd, struct loop *loop)
{
    struct reaper *self = OWNER_NEW(owner, struct reaper);
    self->raftd = raftd;
    self->loop = loop;
    owner_timer(owner, &self->timer, reaper_on_timer, self);
    reaper_look(self);
    return self;
}

void reaper_look(struct reaper *self)
{
    loop_timer_start(self->loop, &self->timer, 0);
}

void reaper_expect(struct reaper *self, uint64_t grace_ms)
{
    if (grace_ms < REAPER_WAIT_MAX_MS || !wheel_timer_is_running(&self->timer)) {
        reaper_look(self);
    }
}
