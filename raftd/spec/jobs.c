/* spec_jobs: see the header. Pure, because decisions are replayed. */
#include "raftd/spec/jobs.h"

#include "raftd/spec/mirror.h"
#include "raftd/spec/push.h"

bool spec_has_timers(const struct spec *self)
{
    return self->kind == SPEC_STREAM && self->numbers[SPEC_STREAM_TIMERS] != 0;
}

struct span spec_timers_of(const struct spec *self)
{
    return span_of(self->kind == SPEC_STREAM ? spec_text(self, SPEC_STREAM_TIMERS_OF) : "");
}

void spec_jobs_imply(struct spec *wanted)
{
    if (spec_is_given(wanted, SPEC_GROUP_PRIORITIES)) {
        wanted->given |= SPEC_BIT(SPEC_GROUP_WEIGHTS);
    }
    if (spec_is_given(wanted, SPEC_GROUP_RATE)) {
        wanted->given |= SPEC_BIT(SPEC_GROUP_RATE_PER);
    }
}

static const char *priorities_problem(const struct spec *self)
{
    const uint64_t *values = self->numbers;
    if (values[SPEC_GROUP_PRIORITIES] == 0) {
        return values[SPEC_GROUP_WEIGHTS] != 0 ? "weights: only for a group with priorities" : NULL;
    }
    if (spec_is_push(self)) {
        return "priorities: not for a push, which posts the records in their order";
    }
    if (spec_is_keyed(self)) {
        return "priorities: not for a keyed group, which keeps the order of each key";
    }
    if (values[SPEC_GROUP_MODE] == RAILGUN__GROUP_SPEC__MODE__MODE_EXCLUSIVE &&
        values[SPEC_GROUP_ORDER] == RAILGUN__GROUP_SPEC__ORDER__ORDER_STRICT) {
        return "priorities: an exclusive group needs the order `relaxed` for them";
    }
    /* Messages of low priority are far behind although nothing is wrong with them. */
    return values[SPEC_GROUP_DLQ_MAX_DISTANCE] != 0
               ? "dlq.max_distance: not for a group with priorities"
               : NULL;
}

const char *spec_jobs_problem(const struct spec *self)
{
    if (self->kind == SPEC_GROUP) {
        return priorities_problem(self);
    }
    if (!spec_has_timers(self)) {
        return NULL;
    }
    if (spec_is_mirror(self) || spec_timers_of(self).size != 0) {
        return "timers: not for a mirror or a table of timers";
    }
    return self->numbers[SPEC_STREAM_FENCE] != 0
               ? "timers and fence do not go together: the fence would refuse the timers' records"
               : NULL;
}
