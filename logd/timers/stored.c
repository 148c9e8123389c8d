/* timers_stored: reads timers and the mark, and says which run is next. Owns nothing. Setting,
 * listing and firing must all get that answer here. */
#include "logd/timers/private.h"

#include "logd/stream/single_read.h"

#define MARK_AHEAD_US_MAX (UINT64_C(3) * 3600 * 1000000)

bool stored_timer_is_gone(const void *ud, uint64_t offset)
{
    const struct stream *stream = ud;
    return offset < stream->first_offset || offset_set_has(removal_hidden(stream), offset);
}

int stored_timer_read(struct stream *stream, uint64_t offset, struct buf *room, struct buf *why,
                      struct timer_record *ret_timer)
{
    struct stream_page page;
    uint64_t last;
    int error = single_read(stream, offset, &page, &last);
    buf_reset(why);
    if (error != 0) {
        buf_printf(why, "the timer at offset %" PRIu64 " %s", offset,
                   error == ERR_CORRUPT ? "is damaged" : "cannot be read now");
        return error == ERR_CORRUPT ? error : ERR_OVERLOADED;
    }
    buf_set(room, page.batch.bytes);
    stream_page_release(&page);
    struct span rest = buf_span(room);
    return timer_record_next(&rest, why, ret_timer);
}

/* A mark that is far ahead would silence all schedules, so it is reset. But the wrong clock may be
 * the present one. So the former mark counts again when the date reaches it. */
struct timer_mark_view stored_mark(const struct stream *stream, uint64_t date_us)
{
    struct timer_mark_view mark = timer_mark_view(buf_span(&stream->removal.timer_mark));
    struct timer_run last = {mark.due_us, mark.offset};
    struct timer_run former = {mark.former_due_us, mark.former_offset};
    if (last.due_us > date_us + MARK_AHEAD_US_MAX) {
        former = last;
        last = (struct timer_run){date_us, 0};
    } else if (date_us >= former.due_us) {
        last = timer_run_is_before(last, former) ? former : last;
        former = (struct timer_run){0};
    }
    return (struct timer_mark_view){.due_us = last.due_us,
                                    .offset = last.offset,
                                    .former_due_us = former.due_us,
                                    .former_offset = former.offset};
}

/* While a schedule seems to have been set in the future, it begins when the leader noticed that. */
static uint64_t begin_us_of(const struct timers *self, const struct timer_record *timer,
                            uint64_t offset, uint64_t date_us)
{
    uint64_t begin_us = timer->record.not_before_us;
    if (self == NULL || offset >= self->first_end || timer->timer.set_us < date_us ||
        timer->timer.set_us <= self->first_date_us + TIMERS_TOLERATED_US) {
        return begin_us;
    }
    return min_u64(begin_us, max_u64(self->first_date_us + timer->timer.after_ms * 1000,
                                     timer->timer.start_us));
}

uint64_t stored_timer_due_us(const struct stream *stream, const struct timer_record *timer,
                             uint64_t offset, uint64_t date_us)
{
    if (!timer_is_schedule(&timer->timer)) {
        return timer->record.not_before_us;
    }
    struct timer_mark_view mark = stored_mark(stream, date_us);
    uint64_t unfired_us = mark.due_us + (offset <= mark.offset);
    return timer_record_first_us(
        timer, max_u64(begin_us_of(stream->timers, timer, offset, date_us), unfired_us));
}

void stored_timer_tell(const struct timer_record *timer, uint64_t due_us, unsigned runs,
                       struct buf *info)
{
    while (due_us != TIMER_NEVER) {
        pb_append_fixed64(info, TIMER_INFO__DUE_US, due_us);
        bool has_more = --runs != 0 && timer_is_schedule(&timer->timer);
        due_us = has_more ? timer_record_first_us(timer, due_us + 1) : TIMER_NEVER;
    }
    VIEW_WRITE(info, timer_info, .timer_view = &timer->timer);
}

const struct outbox_output *stored_round(const struct stream *stream)
{
    LIST_EACH (const struct outbox_target, target, &stream->outbox.targets, node) {
        if (!list_is_empty(&target->outputs)) {
            return outbox_after(target, 0);
        }
    }
    return NULL;
}
