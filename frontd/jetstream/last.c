/* last: finds the last record that matches a filter, however many subjects do. Each step asks for
 * the first match from some offset on. The steps go back from the end, and then bisect. */
#include "frontd/jetstream/private.h"

#include "common/base/minmax.h"

enum { STRIDE_GROWTH = 4 };

static void probed(struct jet_call *call, const struct gateway_answer *answer)
{
    struct jet_last *self = &call->last;
    if (self->end == 0) {
        self->end = self->none_from = call->scan.end;
    }
    if (call->scan.count != 0) {
        self->found = call->scan.last;
    } else {
        self->none_from = self->asked;
    }
    if (answer->error != 0 || self->found == 0) {
        self->done(call, answer);
    } else if (self->found + 1 < self->none_from) {
        self->asked = self->none_from - min_u64((self->none_from - self->found) / 2,
                                                (self->end - self->none_from) * STRIDE_GROWTH + 1);
        jet_scan_repeat(call, self->asked);
    } else if (call->scan.count != 0) {
        self->done(call, answer);
    } else if (self->asked > self->found) { /* read it again */
        self->asked = self->found;
        jet_scan_repeat(call, self->asked);
    } else { /* it was removed meanwhile */
        *self = (struct jet_last){.done = self->done};
        jet_scan_repeat(call, 0);
    }
}

void jet_last_find(struct jet_call *call, uint64_t from, struct span filter, jet_done_fn *done)
{
    bool is_by_key = jet_scan_is_by_key(call, filter); /* then logd knows the last one */
    call->last = (struct jet_last){.done = done};
    call->scan.needs_one = true;
    jet_scan(call, from, filter, is_by_key, is_by_key ? done : probed);
}
