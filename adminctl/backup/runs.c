/* runs: see the header. Changes nothing. */
#include "adminctl/backup/runs.h"

#include <poll.h>

#include "common/base/err.h"

#include "adminctl/base/request.h"

enum { LOOK_MS = 20, LOOKS = 100 };

static int ask_table(struct ctl *ctl, const struct backup *table, const struct buf *runs_so_far,
                     Railgun__ReadStateOk **ret_answer)
{
    struct uuid id = table->stream_id;
    Railgun__ReadState request = {MESSAGE(read_state),
                                  .stream = table->name,
                                  .has_stream_id = true,
                                  .stream_id = {sizeof(id.bytes), id.bytes},
                                  WITH(head_only, true),
                                  .has_runs_from = runs_so_far != NULL,
                                  .runs_from = runs_so_far != NULL ? runs_so_far->size : 0};
    const char *what = STR_FORMAT(320, "back up the timers of '%.255s'", table->spec->timers_of);
    int result = ASK(ctl, &request, what, ret_answer);
    if (result == 0 && (*ret_answer)->state == NULL) {
        (void) ctl_refuse(ERR_PROTOCOL, "cannot %s: the answer has no state", what); /* prints */
        return CTL_FAILED;
    }
    return result;
}

int runs_read_mark(struct ctl *ctl, struct backup *table)
{
    LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
    int result = ask_table(ctl, table, NULL, &answer);
    if (result == 0 && answer->state->timer_mark != NULL) {
        scan_pack(&table->timer_mark, &answer->state->timer_mark->base);
    }
    return result;
}

/* Wait a moment for the round that is on its way now. If it stays, read it. */
int runs_find(struct ctl *ctl, const struct backup *table, struct runs *ret_runs)
{
    uint64_t round = 0;
    for (unsigned looks = 0;; looks++) {
        LOCAL_MESSAGE(Railgun__ReadStateOk, answer);
        int result = ask_table(ctl, table, looks < LOOKS ? NULL : &ret_runs->waiting, &answer);
        if (result != 0) {
            return result;
        }
        const Railgun__SourceState *state = answer->state;
        round = looks == 0 ? state->round : round;
        ret_runs->end = state->n_needs != 0 ? state->needs[state->n_needs - 1]->end : 0;
        if (round == 0 || round != state->round) {
            buf_reset(&ret_runs->waiting);
            return 0;
        }
        if (looks < LOOKS) {
            (void) poll(NULL, 0, LOOK_MS); /* a shorter pause does no harm */
        } else if (state->runs.len == 0) {
            return 0;
        }
        buf_append(&ret_runs->waiting, bytes_of(state->runs));
    }
}
