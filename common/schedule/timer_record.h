/* timer_record: the record of a timer: what a publisher may send, what is stored, when it is due,
 * and what its runs look like. Pure.
 *
 * A stored timer has `set_us` and `not_before_us`. A schedule has no run before that time, and one
 * with a period has a run exactly then. */
#ifndef COMMON_SCHEDULE_TIMER_RECORD_H
#define COMMON_SCHEDULE_TIMER_RECORD_H

#include "common/schedule/cron.h"
#include "common/wire/batch.h"
#include "common/wire/client.view.h"

#define TIMER_NEVER UINT64_MAX

/* What a publish or an output is checked against. */
struct timer_rules {
    bool is_table; /* of timers; other streams take none */
    const struct batch_limits *limits;
    uint64_t now_us;
    bool has_level_seven;
};
/* The batch has passed batch_check. Returns 0, ERR_BAD_REQUEST or ERR_TOO_LARGE. An error sets
 * *ret_record, and appends the reason to `why`. */
int timer_batch_check(struct span batch, const struct timer_rules *rules, uint32_t *ret_record,
                      struct buf *why);

/* It borrows the record's bytes. */
struct timer_record {
    struct batch_record record;
    struct timer_view timer;
    struct cron cron;
};

static inline bool timer_is_schedule(const struct timer_view *timer)
{
    return timer->every_ms != 0 || timer->cron.size != 0;
}

/* Read the next record of a checked batch, and advance *rest. Returns 0; ERR_BAD_FORMAT if it is
 * no timer; or ERR_NOT_FOUND if its zone is unknown here. An error appends the reason to `why`, and
 * leaves only `cron` unset. */
int timer_record_next(struct span *rest, struct buf *why, struct timer_record *ret_timer);

/* The `not_before_us` for a publisher's timer that is set now. */
uint64_t timer_record_begin_us(const struct timer_record *sent, uint64_t now_us);
/* Give it the times with which it is stored, and append it to a batch. */
void timer_record_stamp(struct timer_record *self, uint64_t now_us, uint64_t begin_us);
void timer_record_append(const struct timer_record *self, struct buf *batch);
/* Do both for each record of a checked batch, without regard to the timers that they replace. */
void timer_batch_stamp(struct span batch, uint64_t now_us, struct buf *out);
/* Append a tombstone. Only that of a confirmed cancel has a `timer`: pass 0 for the others. */
void timer_record_append_tombstone(const struct timer_record *sent, uint64_t cancelled_us,
                                   struct buf *batch);

/* A tombstone with Timer.start_us removes only a timer that was stored before that time, and is
 * not stored otherwise. With it, a timer displaces its namesakes in a topic's other partitions. */
static inline bool timer_record_is_displacing(const struct timer_record *sent)
{
    return sent->record.is_null && sent->timer.start_us != 0;
}

/* Are both schedules, and were they given the same times? */
bool timer_record_continues(const struct timer_record *sent, const struct timer_record *stored);
/* Would their runs have the same content? */
bool timer_record_has_same_runs(const struct timer_record *a, const struct timer_record *b);

/* The times of a stored schedule: the first one from `from_us` on, or TIMER_NEVER; and the last one
 * until `until_us`, which must exist. Both also count times before the schedule begins. */
uint64_t timer_record_first_us(const struct timer_record *self, uint64_t from_us);
uint64_t timer_record_last_us(const struct timer_record *self, uint64_t until_us);

/* Append a run of the timer at this offset to a batch. */
void timer_record_append_run(const struct timer_record *self, uint64_t offset, uint64_t due_us,
                             struct buf *batch);
/* Can a batch of runs have one of this name? Seldom true if it has none. */
bool timer_runs_may_have(struct span batch, struct span name);

#endif
