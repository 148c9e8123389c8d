/* copied_group_fuzz: any bytes as the state of a group from another cluster. What is taken must be
 * consistent, and must survive being saved. */
#include "common/base/invariant.h"
#include "logd/group/copied.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct group_state state;
    LOCAL_BUF(saved);
    group_state_init(&state, 1);
    group_state_ack(&state, 1, 3); /* a patch meets all these */
    group_state_delay(&state, 5, 7, 1);
    group_state_die(&state, &(struct dead_letters){.first = 9, .last = 14});
    group_state_moved(&state, 9, 14, 1, 1);
    group_state_reopen(&state, 11, 12);
    group_copied_apply(&state, span_make(data, size));
    (void) group_state_trim(&state, size + 1);
    INVARIANT(group_state_invariant(&state));
    group_state_encode(&state, &saved);
    group_state_release(&state);
    INVARIANT(group_state_decode(&state, buf_span(&saved)) == 0);
    group_state_release(&state);
    return 0;
}
