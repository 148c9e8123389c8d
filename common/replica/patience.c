/* patience: see the header. Owns the times of each node's last late answers. */
#include "common/replica/patience.h"

#include "common/base/hash.h"
#include "common/base/mem.h"

enum {
    APART_US = 900000, /* late answers that arrive together count once */
    MEMORY_US = 30000000,
};

struct answers {
    raft_time echo;
    raft_time late_at[PATIENCE_STEPS][2]; /* the newer one first; 0: never */
};

void patience_release(struct patience *self)
{
    hash64_destroy_all(&self->nodes);
}

void patience_note(struct patience *self, raft_time now, const struct raft_beat *beat,
                   uint64_t usual_us)
{
    self->nodes = self->nodes != NULL ? self->nodes : hash64_new();
    struct answers *node = hash64_get(self->nodes, beat->from);
    if (node == NULL) {
        node = MEM_NEW(struct answers);
        (void) hash64_put(self->nodes, beat->from, node); /* it is new */
    }
    if (beat->echo <= node->echo || beat->echo > now) {
        return; /* it has heard nothing new */
    }
    node->echo = beat->echo;
    for (unsigned step = 0; step < PATIENCE_STEPS && now - beat->echo > usual_us << step; step++) {
        raft_time *late_at = node->late_at[step];
        if (now < late_at[0] + APART_US) {
            continue;
        }
        if (now < self->until[step] || (late_at[1] != 0 && now < late_at[1] + MEMORY_US)) {
            self->until[step] = now + MEMORY_US;
        }
        late_at[1] = late_at[0];
        late_at[0] = now;
    }
}

uint32_t patience_factor(const struct patience *self, raft_time now)
{
    unsigned steps = PATIENCE_STEPS;
    while (steps != 0 && now >= self->until[steps - 1]) {
        steps--;
    }
    return UINT32_C(1) << steps;
}
