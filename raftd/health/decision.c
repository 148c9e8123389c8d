/* decision: see the header. Must forget each wait that a decision does not ask about. */
#include "raftd/health/decision.h"

#include "common/base/mem.h"

uint64_t decision_lasted_ms(struct decision *self, enum health_wait wait, uint64_t group)
{
    uint64_t key = group * HEALTH_WAITS + wait;
    const uint64_t *known =
        self->before->since_ms != NULL ? hash64_get(self->before->since_ms, key) : NULL;
    uint64_t since_ms = known != NULL ? *known : self->input->now_ms;
    if (hash64_get(self->after.since_ms, key) == NULL) { /* so it cannot fail */
        (void) hash64_put(self->after.since_ms, key, mem_copy(&since_ms, sizeof(since_ms)));
    }
    return self->input->now_ms - since_ms;
}
