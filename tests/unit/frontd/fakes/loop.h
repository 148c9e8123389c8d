/* loop: replaces common/run/loop in the tests of frontd's rooms. Time passes, and deferred calls
 * run, only when the test says so. */
#ifndef TESTS_UNIT_FRONTD_FAKES_LOOP_H
#define TESTS_UNIT_FRONTD_FAKES_LOOP_H

#include "common/run/loop.h"
#include "common/run/loop_chores.h"

enum { FAKE_LOOP_CALLS_MAX = 256 };

struct fake_calls {
    struct {
        loop_call_fn *call; /* NULL: cancelled */
        void *ud;
    } items[FAKE_LOOP_CALLS_MAX];
    size_t count;
};

struct loop {
    uint64_t now_ms;
    struct wheel *wheel;
    struct fake_calls deferred;
    struct fake_calls at_turn_end;
    struct chores chores; /* the test takes their steps */
};

void fake_loop_begin(struct loop *self, uint64_t now_ms);
/* Let time pass, and fire the timers that are due. */
void fake_loop_pass(struct loop *self, uint64_t ms);
/* End the turn: run the calls that were deferred so far, then those of loop_on_turn_end. */
void fake_loop_turn(struct loop *self);

#endif
