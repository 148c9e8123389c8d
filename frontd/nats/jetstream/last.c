/* last: finds the last record that matches a filter, however many subjects do. logd usually finds
 * it in one request. If that request finds nothing in its time, each further step asks for the
 * first match from some offset on. These steps go back from the end, and then bisect. */
#include "frontd/nats/jetstream/private.h"

#include "common/base/err.h"
#include "common/base/minmax.h"

enum { STRIDE_GROWTH = 4 };

struct search {
    jet_done_fn *done;
    uint64_t end;       /* the stream's next offset at the first step */
    uint64_t found;     /* the highest match so far */
    uint64_t none_from; /* no record from here on has matched */
    uint64_t asked;     /* where the current step began */
};

static const struct jet_job job = {sizeof(struct search), NULL};

static void probed(struct jet_call *call, const struct gateway_answer *answer)
{
    struct search *self = jet_state(call, &job);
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
        jet_scan_repeat(call, probed, self->asked);
    } else if (call->scan.count != 0) {
        self->done(call, answer);
    } else if (self->asked > self->found) { /* read it again */
        self->asked = self->found;
        jet_scan_repeat(call, probed, self->asked);
    } else { /* it was removed meanwhile */
        *self = (struct search){.done = self->done};
        jet_scan_repeat(call, probed, 0);
    }
}

/* A logd below level 7 looks only at the stream's last record, so no match proves nothing. */
static void asked_for_last(struct jet_call *call, const struct gateway_answer *answer)
{
    const struct search *self = jet_state(call, &job);
    if (answer->error == ERR_OVERLOADED || (answer->error == 0 && call->scan.count == 0)) {
        jet_scan_repeat(call, probed, 0);
    } else {
        self->done(call, answer);
    }
}

void jet_last_find(struct jet_call *call, jet_done_fn *done, struct jet_scan_options options)
{
    options.needs_one = true;
    options.is_last_per_key = jet_scan_is_by_key(&options); /* then logd knows the last one */
    if (options.is_last_per_key) {
        jet_scan(call, done, options);
    } else {
        struct search *self = jet_state(call, &job);
        *self = (struct search){.done = done};
        options.from_last = true;
        jet_scan(call, asked_for_last, options);
    }
}
