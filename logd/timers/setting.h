/* timers_setting: turns a publish to a table of timers into what is stored, and into its answer. */
#ifndef LOGD_TIMERS_SETTING_H
#define LOGD_TIMERS_SETTING_H

#include "common/base/buf.h"

struct stream;

struct timers_tally {
    uint32_t skipped;
    uint32_t unchanged;
};

struct timers_setting {
    /* Look at the timers that the batch replaces. Schedules, cancels and `told` need that. Then no
     * removal may be in flight, and no record with one of the batch's names. */
    bool looks;
    bool cancels;    /* as Expect.cancels_timer */
    bool lacks_room; /* also find out which one-off timers are unchanged; needs `looks` */
    bool may_skip;   /* follow timer_record_is_displacing, so `batch` may get fewer records */
    struct timers_tally *tally;
    struct buf *batch; /* gets the records to store */
    struct buf *told;  /* gets PublishOk.timers for each of them; may be NULL */
};
/* Returns 0, or an error and its static *ret_detail. ERR_OVERLOADED: try again soon. Only
 * ERR_INCOMPLETE has no detail: the batch needs `looks`, so call it again with that. */
int timers_set(struct stream *stream, struct span batch, const struct timers_setting *setting,
               const char **ret_detail);

/* Append PublishOk.timers for a batch of one record that was stored before, at this offset and
 * time. Both are 0 if that is not known. A duplicate ID changes nothing, whereas a repeated
 * publish gets the first answer, as long as its timer waits. */
void timers_tell_repeated(struct stream *stream, struct span batch, uint64_t offset, uint64_t ts_us,
                          bool is_duplicate, struct buf *out);

#endif
