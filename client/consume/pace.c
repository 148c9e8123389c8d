/* pace: see the header. Must never let the window limit a program that asks for more for long. */
#include "client/consume/pace.h"

#include "common/base/minmax.h"

enum { SPELL_US = 1000 * 1000, GROWTH_MAX = 16 };

static void resize(struct pace *self, uint64_t window)
{
    self->window = min_u64(window, PACE_WINDOW_MAX);
}

void pace_begin(struct pace *self, struct pace_moment moment)
{
    self->since_us = moment.now_us;
    self->takes_before = moment.takes;
    self->ran_dry = false;
}

void pace_ran_dry(struct pace *self, struct pace_moment moment)
{
    uint64_t count = self->since_us != 0 ? moment.takes - self->takes_before : 0;
    if (count != 0 && moment.has_in_hand) { /* it fills a batch, or the places of a pool */
        resize(self, max_u64(self->window, 2 * count));
        self->ran_dry = true;
    } else if (count != 0) {
        uint64_t in_a_second = count * SPELL_US / max_u64(moment.now_us - self->since_us, 1);
        resize(self, min_u64(in_a_second, max_u64(self->window, GROWTH_MAX * count)));
    }
    self->dry_takes = moment.takes;
    self->since_us = moment.has_in_hand ? self->since_us : 0;
}

bool pace_is_due(const struct pace *self, uint64_t now_us)
{
    return self->since_us != 0 && now_us >= self->since_us + SPELL_US;
}

uint64_t pace_go_on(struct pace *self, struct pace_moment moment)
{
    uint64_t count = moment.takes - self->takes_before;
    bool is_one_job = count == 1 && moment.has_in_hand;
    if (count != 0) {
        resize(self, self->ran_dry ? 2 * count : is_one_job ? 0 : count);
    }
    pace_begin(self, moment);
    /* A program that only looks for messages now and then must find some. */
    if (moment.takes == self->dry_takes || (count == 0 && !moment.has_in_hand)) {
        return UINT64_MAX;
    }
    return count != 0 ? 2 * self->window : 0;
}
