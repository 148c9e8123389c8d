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

/* Look at so many more timers, and drop those that are gone. */
typedef bool timer_is_gone_fn(const void *ud, uint64_t offset);
void timer_queue_sweep(struct timer_queue *self, size_t steps, timer_is_gone_fn *is_gone,
                       const void *ud);

#endif
