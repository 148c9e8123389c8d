/* timer_queue: a heap of timers, by due time and then by offset. It knows no positions, so a timer
 * that is gone stays until it is first, or until a sweep comes by. A zeroed struct is empty. */
#ifndef LOGD_TIMERS_QUEUE_H
#define LOGD_TIMERS_QUEUE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct timer_run {
    uint64_t due_us;
    uint64_t offset; /* of the timer's record */
};

static inline bool timer_run_is_before(struct timer_run a, struct timer_run b)
{
    return a.due_us != b.due_us ? a.due_us < b.due_us : a.offset < b.offset;
}

struct timer_queue {
    struct timer_run *runs; /* runs[0] is the first one */
    size_t count;
    size_t capacity;
    size_t sweep_at;
};

void timer_queue_release(struct timer_queue *self);
void timer_queue_push(struct timer_queue *self, struct timer_run run);
/* There must be one. */
struct timer_run timer_queue_pop(struct timer_queue *self);

/* Visits the runs of a queue in order of due time. The queue must not change meanwhile. */
struct timer_walk {
    const struct timer_queue *queue;
    struct timer_queue frontier; /* each `offset` is a position in `queue` */
};

struct timer_walk timer_walk_begin(const struct timer_queue *queue);
/* Returns NULL at the end. */
const struct timer_run *timer_walk_peek(const struct timer_walk *self);
/* Pass the run that timer_walk_peek has returned. */
void timer_walk_advance(struct timer_walk *self);
void timer_walk_end(struct timer_walk *self);

/* Look at so many more timers, and drop those that are gone. */
typedef bool timer_is_gone_fn(const void *ud, uint64_t offset);
void timer_queue_sweep(struct timer_queue *self, size_t steps, timer_is_gone_fn *is_gone,
                       const void *ud);

#endif
