/* progress: reports at the end of a turn how far a copy is. Owns attempt.goal. Must never call a
 * copy complete that lacks records or groups of that moment. */
#include "copier/copy.h"

enum { FAILING_QUIET_S = 5 };

static void find_problem(struct attempt *attempt, struct buf *problem)
{
    if (attempt->taken.size != 0) {
        buf_printf(problem, "delete the groups of this site whose names the source also has:%s",
                   buf_text(&attempt->taken));
    } else if (attempt->refused.size != 0 && attempt->needs.problem.size == 0) {
        buf_set(problem, buf_span(&attempt->refused));
    } else if (attempt->left_out.size != 0) {
        buf_printf(problem,
                   "its dead letters are not copied: add '%s' to the mirror's --streams, "
                   "and keep it out of --exclude",
                   buf_text(&attempt->left_out));
    } else if (attempt->state_failing_s == 0) {
        buf_set(problem, buf_span(&attempt->state_why));
        buf_append(problem, buf_span(&attempt->needs.problem));
    }
}

int progress_report(struct copy *self, bool has_compared)
{
    struct attempt *attempt = &self->attempt;
    struct copy_view request = {.agreed_us =
                                    has_compared && !attempt->is_passed ? self->sight.stamp_us : 0,
                                .source_end = attempt->info.end};
    LOCAL_BUF(problem);
    if (attempt->hold.since_us != 0 && self->sight.end > request.source_end) {
        request.source_end = self->sight.end; /* nothing is read meanwhile */
    }
    if (self->sight.end != 0 && (attempt->goal.end == 0 || self->sight.end <= self->next)) {
        attempt->goal = self->sight;
    }
    if (attempt->goal.end != 0 && attempt->goal.end <= self->next && !attempt->needs.is_late &&
        attempt->refused.size == 0 && attempt->state_failing_s == 0) {
        request.source_end = attempt->goal.end;
        request.complete_us = attempt->goal.stamp_us;
        attempt->goal = self->sight;
    }
    find_problem(attempt, &problem);
    request.has_problem = true;
    request.problem =
        copy_problem(attempt->state_failing_s > FAILING_QUIET_S ? &attempt->state_why : &problem);
    return copy_tell(self, request);
}
