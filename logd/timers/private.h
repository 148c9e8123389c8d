/* timers_private: what the leader of a table of timers has in memory. All of it follows from the
 * table's records, its mark and the date. */
#ifndef LOGD_TIMERS_PRIVATE_H
#define LOGD_TIMERS_PRIVATE_H

#include "common/schedule/timer_record.h"
#include "logd/stream/body.h"
#include "logd/timers/queue.h"

#define TIMER_IS_MISSING "no timer of this name waits: it has fired, or was never set"

enum {
    TIMERS_TOLD_RUNS = 3,
    TIMERS_AGAIN_MS = 1000, /* after a failure; also the longest sleep, because clocks can be set */
    TIMERS_STEP_US = 20000, /* so long may one step read records */
    TIMERS_TOLERATED_US = 60000000, /* dates that differ by more come from a wrong clock */
};

/* One kind of timers. Each kept one is in the queue, or in the round that is proposed. */
struct lane {
    struct timer_queue queue;
    struct buf trouble; /* why its first timer could not fire; empty: it was not tried */
    uint64_t again_ms;  /* then the trouble is forgotten */
};

/* Times in ms are those of the node's steady clock. */
struct timers {
    struct stream *stream;
    struct lane one_offs;
    /* A schedule is queued with a run that has not fired. If the mark has reached what is queued,
     * as for a new schedule, then that run must be found first: the schedule is *unplanned*. */
    struct lane schedules;
    struct timer_queue unusable; /* records that are no timers */
    /* Schedules whose zone this node lacks. The mark passes them, so they miss their runs. */
    struct timer_queue zoneless;
    struct buf lacking_zone; /* of the last one that was read */
    uint64_t zones_again_ms; /* then that zone is looked for again */
    uint64_t added;          /* to the queues since the last turn */

    /* What the plans rely on: */
    uint64_t first_date_us;  /* the first date that was known; 0: none yet */
    uint64_t first_end;      /* the table's next offset at that time */
    uint64_t latest_date_us; /* the highest one */
    uint64_t latest_mark_us;

    uint64_t sweep_us;            /* schedules fire as of this date, until none is due by it */
    const struct lane *last_lane; /* of the last round */
    uint64_t last_due_us;         /* of its first run; 0: an earlier leader has proposed it */
    uint64_t pause_until_ms;
    uint64_t quota_until_ms;
    uint64_t target; /* its log group, when it was last found */

    /* For operators, as of the last turn: */
    struct buf held;
    uint64_t next_due_us;
    uint64_t late_ms;
    uint64_t held_since_ms;   /* 0: they are not held by a fault */
    uint64_t behind_since_ms; /* 0: nothing is due */
    bool was_punctual;
};

static inline uint64_t timers_now_ms(const struct timers *self)
{
    return logd_now(self->stream->logd).steady_us / 1000 + 1;
}

/* --- stored.c --- */

/* A timer_is_gone_fn; `ud` is the stream. Displaced records count only once they are hidden. */
bool stored_timer_is_gone(const void *ud, uint64_t offset);
/* Read a kept record. *ret_timer points into `room`. Returns what timer_record_next does; or
 * ERR_CORRUPT or ERR_OVERLOADED, and then *ret_timer is not set. An error replaces `why`. */
int stored_timer_read(struct stream *stream, uint64_t offset, struct buf *room, struct buf *why,
                      struct timer_record *ret_timer);
/* The mark that counts at this date. */
struct timer_mark_view stored_mark(const struct stream *stream, uint64_t date_us);
/* The oldest run of the timer at this offset that has not fired, or TIMER_NEVER. */
uint64_t stored_timer_due_us(const struct stream *stream, const struct timer_record *timer,
                             uint64_t offset, uint64_t date_us);
/* Append `timer` and `due_us` of a TimerInfo, with at most so many runs. */
void stored_timer_tell(const struct timer_record *timer, uint64_t due_us, unsigned runs,
                       struct buf *info);
/* The round in the outbox; NULL: there is none. */
const struct outbox_output *stored_round(const struct stream *stream);

/* --- round.c --- */

/* Work until the lane's first timer is kept and planned, or the lane has trouble or is empty.
 * Returns false if that needs another turn. */
bool round_prepare(struct timers *self, struct lane *lane, uint64_t date_us);
/* Now and then, plan the zoneless schedules again if a zone was installed. */
void round_retry_zones(struct timers *self);
/* Fire some of the lane's due timers. Nothing may be in flight. A failure becomes its trouble. */
void round_run(struct timers *self, struct lane *lane, uint64_t date_us);

#endif
