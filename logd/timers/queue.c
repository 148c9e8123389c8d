/* timer_queue: see the header. Owns one array, which the system resizes without copying it. No call
 * may take a time that grows with the number of timers, except by the depth of the heap. */
#include "logd/timers/queue.h"

#include "common/base/chore.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

enum {
    CHILDREN = 4, /* they have the size of a cache line */
    SPARE_MIN = 16,
    SHRINK_RUNS = 65536, /* in one step */
};

void timer_queue_release(struct timer_queue *self)
{
    chore_free(self->runs, self->capacity * sizeof(*self->runs));
    *self = (struct timer_queue){0};
}

static void resize(struct timer_queue *self, size_t capacity)
{
    self->runs = mem_resize(self->runs, capacity, sizeof(*self->runs));
    self->capacity = capacity;
}

/* The position `at` is free. Move it up or down until the run fits there. */
static void settle(struct timer_queue *self, size_t at, struct timer_run run)
{
    struct timer_run *runs = self->runs;
    while (at != 0 && timer_run_is_before(run, runs[(at - 1) / CHILDREN])) {
        runs[at] = runs[(at - 1) / CHILDREN];
        at = (at - 1) / CHILDREN;
    }
    while (at * CHILDREN + 1 < self->count) {
        size_t first = at * CHILDREN + 1;
        size_t end = min_u64(first + CHILDREN, self->count);
        for (size_t child = first + 1; child < end; child++) {
            first = timer_run_is_before(runs[child], runs[first]) ? child : first;
        }
        if (!timer_run_is_before(runs[first], run)) {
            break;
        }
        runs[at] = runs[first];
        at = first;
    }
    runs[at] = run;
}

void timer_queue_push(struct timer_queue *self, struct timer_run run)
{
    if (self->count == self->capacity) {
        resize(self, self->count + self->count / 8 + SPARE_MIN);
    }
    settle(self, self->count++, run);
}

static void remove_at(struct timer_queue *self, size_t at)
{
    if (at != --self->count) {
        settle(self, at, self->runs[self->count]);
    }
    size_t spare = self->capacity - self->count;
    if (spare / 2 > self->count / 8 + SPARE_MIN) {
        resize(self, self->capacity - min_u64(spare / 2, SHRINK_RUNS));
    }
}

struct timer_run timer_queue_pop(struct timer_queue *self)
{
    INVARIANT(self->count != 0);
    struct timer_run first = self->runs[0];
    remove_at(self, 0);
    return first;
}

static void walk_reach(struct timer_walk *self, size_t at)
{
    if (at < self->queue->count) {
        timer_queue_push(&self->frontier, (struct timer_run){self->queue->runs[at].due_us, at});
    }
}

struct timer_walk timer_walk_begin(const struct timer_queue *queue)
{
    struct timer_walk self = {.queue = queue};
    walk_reach(&self, 0);
    return self;
}

const struct timer_run *timer_walk_peek(const struct timer_walk *self)
{
    return self->frontier.count != 0 ? &self->queue->runs[self->frontier.runs[0].offset] : NULL;
}

void timer_walk_advance(struct timer_walk *self)
{
    size_t at = timer_queue_pop(&self->frontier).offset;
    for (size_t i = 1; i <= CHILDREN; i++) {
        walk_reach(self, at * CHILDREN + i);
    }
}

void timer_walk_end(struct timer_walk *self)
{
    timer_queue_release(&self->frontier);
}

/* It goes backwards, because a timer near the end leaves the heap most cheaply. */
void timer_queue_sweep(struct timer_queue *self, size_t steps, timer_is_gone_fn *is_gone,
                       const void *ud)
{
    for (steps = min_u64(steps, self->count); steps != 0; steps--) {
        self->sweep_at = min_u64(self->sweep_at - 1, self->count - 1); /* 0 wraps to the end */
        if (is_gone(ud, self->runs[self->sweep_at].offset)) {
            remove_at(self, self->sweep_at);
        }
    }
}
