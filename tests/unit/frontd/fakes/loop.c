/* loop: these definitions replace those in the libraries when the program is linked. */
#include "tests/unit/frontd/fakes/loop.h"

#include <string.h>

#include "tests/lib/test.h"

static void add(struct fake_calls *self, loop_call_fn *call, void *ud)
{
    ck_assert_uint_lt(self->count, FAKE_LOOP_CALLS_MAX);
    self->items[self->count].call = call;
    self->items[self->count++].ud = ud;
}

/* Run the calls that are there now. Returns their number. */
static size_t run(const struct fake_calls *self)
{
    size_t count = self->count;
    for (size_t i = 0; i < count; i++) {
        if (self->items[i].call != NULL) {
            self->items[i].call(self->items[i].ud);
        }
    }
    return count;
}

uint64_t loop_now_ms(const struct loop *self)
{
    return self->now_ms;
}

uint64_t loop_now_us(const struct loop *self)
{
    return self->now_ms * 1000;
}

struct wheel *loop_wheel(struct loop *self)
{
    return self->wheel;
}

struct chores *loop_chores(struct loop *self)
{
    return &self->chores;
}

void loop_timer_start(struct loop *self, struct wheel_timer *timer, uint64_t in_ms)
{
    wheel_add(self->wheel, timer, self->now_ms + in_ms);
}

void loop_on_turn_end(struct loop *self, loop_call_fn *call, void *ud)
{
    add(&self->at_turn_end, call, ud);
}

void loop_defer(struct loop *self, loop_call_fn *call, void *ud)
{
    add(&self->deferred, call, ud);
}

void loop_defer_cancel(struct loop *self, loop_call_fn *call, const void *ud)
{
    for (size_t i = 0; i < self->deferred.count; i++) {
        if (self->deferred.items[i].call == call && self->deferred.items[i].ud == ud) {
            self->deferred.items[i].call = NULL;
        }
    }
}

void fake_loop_begin(struct loop *self, uint64_t now_ms)
{
    *self = (struct loop){.now_ms = now_ms, .wheel = wheel_new(now_ms)};
    chores_init(&self->chores);
}

void fake_loop_pass(struct loop *self, uint64_t ms)
{
    self->now_ms += ms;
    (void) wheel_run(self->wheel, self->now_ms);
}

void fake_loop_turn(struct loop *self)
{
    struct fake_calls *deferred = &self->deferred;
    size_t done = run(deferred);
    deferred->count -= done;
    memmove(deferred->items, deferred->items + done, deferred->count * sizeof(deferred->items[0]));
    (void) run(&self->at_turn_end);
}
