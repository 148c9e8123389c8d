/* due: see the header. Owns nothing, and must never change the copy. */
#include "copier/due.h"

#include "common/base/minmax.h"

enum {
    RESTING_STATE_US = 300000000,
    REST_US = 100000, /* between two costly descriptions, for each copy of this node */
    REST_US_MAX = 30000000,
};

enum fill_phase due_phase(const struct copy *copy)
{
    if (copy->attempt.hold.since_us != 0) {
        return FILL_HOLDING;
    }
    if (!copy->attempt.has_state) {
        return FILL_FOLLOWING;
    }
    return copy->next < copy->attempt.state.end ? FILL_CATCHING_UP : FILL_SETTLING;
}

bool due_has_verifying(const struct copy *copy)
{
    return due_phase(copy) == FILL_FOLLOWING && copy_awaits_verifying(copy) &&
           copy->attempt.state_failing_s == 0;
}

uint64_t due_state_us(const struct copy *copy, const struct sight *sight)
{
    const struct attempt *attempt = &copy->attempt;
    const struct sight *old = &attempt->state_sight;
    if (sight->asked_us > old->since_us) {
        return sight->asked_us;
    }
    bool rests = attempt->may_rest && sight->activity != 0 && sight->activity == old->activity;
    return rests ? old->since_us + RESTING_STATE_US : attempt->state_due_us;
}

bool due_has_state(const struct copy *copy, const struct sight *sight)
{
    const struct sight *old = &copy->attempt.state_sight;
    bool has_changed =
        (sight->end != 0 && sight->change != old->change) || sight->is_unlisted != old->is_unlisted;
    return due_phase(copy) == FILL_FOLLOWING &&
           (has_changed || sight->has_other_bindings || due_has_verifying(copy) ||
            sight->since_us >= due_state_us(copy, sight));
}

bool due_has_comparison(const struct copy *copy, uint64_t now_us)
{
    const struct attempt *attempt = &copy->attempt;
    if (!copy->mirror->type->is_costly_to_describe || !attempt->has_agreed ||
        sweep_is_in_doubt(copy)) {
        return true;
    }
    bool has_news = max_u64(attempt->still_us, copy->sight.asked_us) >= attempt->agreed_us ||
                    attempt->info.end != attempt->state.end;
    uint64_t rest_us = min_u64((uint64_t) copy->mirror->jobs * REST_US, REST_US_MAX);
    return has_news || now_us - attempt->agreed_us >= rest_us;
}

struct due due_in_turn(const struct copy *copy)
{
    const struct sight *sight = &copy->sight;
    bool has_state = due_has_state(copy, sight);
    bool has_other_end = sight->end != 0 && sight->end != copy->next;
    return (struct due){
        .probe = copy->info.diverged || sight->is_unlisted,
        .sample = due_has_verifying(copy) && copy->attempt.has_agreed,
        .state = has_state,
        .page = has_state || due_phase(copy) != FILL_FOLLOWING || copy->is_behind || has_other_end,
    };
}
