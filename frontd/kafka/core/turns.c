/* turns: lets calls that need the same things run one after another. Owns kafka->turns. A call holds
 * all its keys or none, so two calls never wait for each other. */
#include "frontd/kafka/core/private.h"

#include "common/base/invariant.h"

struct kafka_turn {
    struct kafka_call *call;
    const uint64_t *keys;
    size_t count;
    kafka_step_fn *next;
    struct wheel_timer timer; /* runs while it waits */
    bool is_holding;
    struct list waiters;
    struct list of_holder;
};

static void turn_stop_waiting(struct kafka_turn *self)
{
    wheel_cancel(loop_wheel(self->call->frontd->loop), &self->timer);
    list_remove(&self->of_holder);
}

static void turn_go_on(struct wheel_timer *timer, void *ud)
{
    struct kafka_turn *self = ud;
    (void) timer;
    turn_stop_waiting(self);
    kafka_then(self->call, self->next);
}

static void turn_try(struct kafka_turn *self)
{
    struct hash64 *turns = self->call->kafka->turns;
    for (size_t i = 0; i < self->count; i++) {
        struct kafka_turn *holder = hash64_get(turns, self->keys[i]);
        if (holder != NULL) {
            list_push_back(&holder->waiters, &self->of_holder);
            return;
        }
    }
    for (size_t i = 0; i < self->count; i++) {
        (void) hash64_put(turns, self->keys[i], self); /* a key may repeat */
    }
    self->is_holding = true;
    turn_go_on(&self->timer, self);
}

void kafka_take_turn(struct kafka_call *call, const uint64_t *keys, size_t count,
                     kafka_step_fn *next)
{
    INVARIANT(open_call_of(call)->turn == NULL);
    struct kafka_turn *self = open_call_of(call)->turn = KAFKA_NEW(call, 1, struct kafka_turn);
    *self = (struct kafka_turn){.call = call, .keys = keys, .count = count, .next = next};
    wheel_timer_init(&self->timer, turn_go_on, self);
    loop_timer_start(call->frontd->loop, &self->timer, call->frontd->settings->request_timeout_ms);
    list_init(&self->waiters);
    list_init(&self->of_holder);
    turn_try(self);
}

void kafka_end_turn(struct open_call *call)
{
    struct kafka_turn *self = call->turn;
    if (self == NULL) {
        return;
    }
    call->turn = NULL;
    turn_stop_waiting(self);
    for (size_t i = 0; i < self->count && self->is_holding; i++) {
        (void) hash64_remove(self->call->kafka->turns, self->keys[i]); /* a key may repeat */
    }
    LIST_EACH (struct kafka_turn, waiter, &self->waiters, of_holder) {
        list_remove(&waiter->of_holder);
        turn_try(waiter);
    }
}
