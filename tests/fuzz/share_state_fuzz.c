/* share_state_fuzz: any keys and values, each after a byte with its size, as records of Kafka's
 * __share_group_state. No position may be a finished offset. */
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "copier/kafka/share_state.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct span take(struct span *rest)
{
    if (rest->size == 0) {
        return *rest;
    }
    struct span part = span_make(rest->data + 1, min_u64(rest->data[0], rest->size - 1));
    *rest = span_after(*rest, part.size + 1);
    return part;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct hash *states = hash_new();
    for (struct span rest = span_make(data, size); rest.size != 0;) {
        struct span key = take(&rest);
        (void) share_states_apply(states, key, take(&rest));
    }
    HASH_EACH (const struct share_state, state, states) {
        INVARIANT(state->start < 0 || !offset_set_has(&state->done, (uint64_t) state->start + 1));
    }
    share_states_destroy(&states);
    return 0;
}
