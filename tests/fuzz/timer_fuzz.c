/* timer_fuzz: any bytes as a batch for a table of timers. What a publisher may send must be a timer
 * once it is stored. Whatever is stored must give runs that a stream accepts, at rising times. */
#include "common/base/invariant.h"
#include "common/schedule/timer_record.h"

#define NOW_US UINT64_C(1700000000000000)

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static void check_runs(const struct timer_record *timer)
{
    struct batch_limits limits = {UINT32_MAX, 1, UINT32_MAX, 128, UINT32_MAX, UINT32_MAX, 0};
    struct batch_summary summary;
    uint32_t at_fault;
    LOCAL_BUF(run);
    timer_record_append_run(timer, INT64_MAX, NOW_US, &run);
    INVARIANT(batch_check(buf_span(&run), &limits, &summary, &at_fault) == 0);
    INVARIANT(!summary.has_timers && timer_runs_may_have(buf_span(&run), timer->record.key));
    if (timer_is_schedule(&timer->timer)) {
        uint64_t due_us = timer_record_first_us(timer, NOW_US);
        INVARIANT(due_us >= NOW_US);
        INVARIANT(due_us == TIMER_NEVER || timer_record_last_us(timer, due_us) == due_us);
    }
}

static void check_stored(const struct timer_record *sent)
{
    struct timer_record stored = *sent;
    LOCAL_BUF(batch);
    LOCAL_BUF(why);
    timer_record_stamp(&stored, NOW_US, timer_record_begin_us(sent, NOW_US));
    timer_record_append(&stored, &batch);
    struct span rest = buf_span(&batch);
    INVARIANT(timer_record_next(&rest, &why, &stored) == 0 && stored.record.not_before_us != 0);
    INVARIANT(timer_record_continues(sent, &stored) == timer_is_schedule(&sent->timer));
    INVARIANT(timer_record_has_same_runs(sent, &stored));
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct span batch = span_make(data, size);
    struct batch_limits limits = batch_limits_default();
    struct batch_summary summary;
    uint32_t at_fault;
    LOCAL_BUF(why);
    if (batch_check(batch, &limits, &summary, &at_fault) != 0) {
        return 0;
    }
    int error = timer_batch_check(batch, &(struct timer_rules){true, &limits, NOW_US, true},
                                  &at_fault, &why);
    INVARIANT((error != 0) == (why.size != 0));
    (void) timer_batch_check(batch, &(struct timer_rules){false, &limits, NOW_US, true}, &at_fault,
                             &why);
    while (batch.size != 0) {
        struct timer_record timer;
        if (timer_record_next(&batch, &why, &timer) == 0) {
            check_runs(&timer);
            check_stored(&timer);
        } else {
            INVARIANT(error != 0 || timer.record.is_null);
        }
    }
    return 0;
}
