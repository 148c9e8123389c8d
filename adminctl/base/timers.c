/* timers: see the header. Changes nothing. */
#include "adminctl/base/timers.h"

#include "common/base/err.h"
#include "common/gateways/timer_table.h"

#include "adminctl/base/request.h"

enum { PAGE_TIMERS = 1000 };

void timers_warn_if_held(const char *stream, const Railgun__TimersState *state)
{
    if (span_or_empty(state->held).size != 0) {
        ctl_note("warning: timers of '%s' are held: %s", stream, state->held);
    }
}

int timers_walk(struct ctl *ctl, const char *stream, const char *what, timers_visit_fn *visit,
                void *ud)
{
    LOCAL_BUF(after);
    do {
        LOCAL_MESSAGE(Railgun__TimersOk, page);
        const Railgun__Timers request = {MESSAGE(timers),
                                         .stream = borrowed(stream),
                                         WITH(op, RAILGUN__TIMERS__OP__LIST),
                                         WITH(limit, PAGE_TIMERS),
                                         .has_after = after.size != 0,
                                         .after = binary_of(after.data, after.size)};
        int result = ASK(ctl, &request, what, &page);
        if (result != 0) {
            return result;
        }
        if (what != NULL && after.size == 0 && page->state != NULL) {
            timers_warn_if_held(stream, page->state);
        }
        for (size_t i = 0; i < page->n_timers; i++) {
            if (!visit(ud, page->timers[i])) {
                return 0;
            }
        }
        buf_set(&after, bytes_of(page->next));
    } while (after.size != 0);
    return 0;
}

struct span timers_chosen_as(struct ctl *ctl, struct span stream, char room[NAME_SIZE_MAX])
{
    LOCAL_BUF(name);
    LOCAL_MESSAGE(Railgun__DescribeOk, answer);
    struct span target = timer_table_target(stream, room);
    if (target.size == 0) {
        return stream;
    }
    buf_append(&name, target);
    Railgun__Describe request = {MESSAGE(describe), WITH(kind, RAILGUN__KIND__KIND_STREAM),
                                 .name = borrowed(buf_text(&name)), WITH(only_settings, true)};
    int error = ASK_QUIETLY(ctl, &request, &answer, NULL);
    if (error != 0 || answer->stream == NULL || answer->stream->spec == NULL) {
        return error == ERR_NOT_FOUND ? stream : target;
    }
    return answer->stream->spec->timers ? target : stream;
}
