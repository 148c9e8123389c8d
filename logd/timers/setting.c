/* timers_setting: see the header. Owns nothing, and changes nothing. Must never confirm the cancel
 * of a timer that has fired. A schedule that is set again with the same times must keep its next
 * run, even an overdue one. */
#include "logd/timers/setting.h"

#include "common/base/causes.h"
#include "common/wire/client.pb-c.h"
#include "logd/stream/single_read.h"
#include "logd/stream/table.h"
#include "logd/timers/date.h"
#include "logd/timers/private.h"

#define CHANGE(name) RAILGUN__TIMER_INFO__CHANGE__##name

struct work {
    struct stream *stream;
    const struct timers_setting *setting;
    const struct key_index *index;
    struct timers_date date;
    struct key_index earlier; /* of this batch: an offset is 1 + the position in setting->batch */
    struct buf room;
    struct buf why;
    const char *missing; /* the detail of ERR_NOT_FOUND */
};

/* The record that a new one replaces. */
struct previous {
    const struct key_record *place; /* NULL: there is none, or nobody has looked */
    bool is_in_batch;
};

/* --- answers --- */

static bool is_run_on_its_way(const struct stream *stream, struct span name)
{
    const struct outbox_output *round = stored_round(stream);
    return round != NULL && timer_runs_may_have(round->batch.bytes, name);
}

static void tell_cancelled(const struct stream *stream, struct span name, struct buf *out)
{
    VIEW_WRITE(out, publish_ok,
               WITH_MESSAGE(timers, timer_info, .name = name, .change = CHANGE(CANCELLED),
                            .run_on_its_way = is_run_on_its_way(stream, name)));
}

static void tell_set(const struct timer_record *timer, uint64_t due_us, uint32_t change,
                     struct buf *out)
{
    size_t info = pb_begin(out, PUBLISH_OK__TIMERS);
    VIEW_WRITE(out, timer_info, .name = timer->record.key, .change = change);
    stored_timer_tell(timer, due_us, TIMERS_TOLD_RUNS, out);
    pb_end(out, info);
}

void timers_tell_repeated(struct stream *stream, struct span batch, uint64_t offset, uint64_t ts_us,
                          bool is_duplicate, struct buf *out)
{
    LOCAL_BUF(room);
    LOCAL_BUF(why);
    struct timer_record sent;
    struct timer_record kept;
    uint64_t due_us = TIMER_NEVER;
    uint32_t change = CHANGE(UNCHANGED);
    int error = timer_record_next(&batch, &why, &sent);
    if (sent.record.is_null) {
        tell_cancelled(stream, sent.record.key, out);
        return;
    }
    bool is_gone = stored_timer_is_gone(stream, offset);
    if (offset < stream->next_offset && !is_gone &&
        stored_timer_read(stream, offset, &room, &why, &kept) == 0) {
        sent = kept;
        if (!is_duplicate && logd_has_level(stream->logd, CLUSTER_LEVEL_SEVEN)) {
            change = kept.timer.change != 0 ? kept.timer.change : CHANGE(CREATED);
        }
        due_us = stored_timer_due_us(stream, &kept, offset, stream_wall_us(stream));
    } else if (!is_gone && error == 0 && ts_us != 0 && !timer_is_schedule(&sent.timer)) {
        due_us = timer_record_begin_us(&sent, ts_us);
    }
    tell_set(&sent, due_us, change, out);
}

/* --- records --- */

/* Returns as stored_timer_read. */
static int read_previous(struct work *self, struct previous previous,
                         struct timer_record *ret_timer)
{
    if (!previous.is_in_batch) {
        return stored_timer_read(self->stream, previous.place->offset, &self->room, &self->why,
                                 ret_timer);
    }
    struct span rest = span_after(buf_span(self->setting->batch), previous.place->offset - 1);
    return timer_record_next(&rest, &self->why, ret_timer);
}

/* A cancel can be repeated. But a plain tombstone may have come after the timer had fired. */
static int check_cancel(struct work *self, struct previous previous)
{
    struct timer_record old;
    struct range damaged;
    if (previous.place == NULL) {
        return table_find_damage(self->stream, 0, &damaged) ? ERR_CORRUPT : ERR_NOT_FOUND;
    }
    int error = previous.place->is_tombstone ? read_previous(self, previous, &old) : 0;
    return error != ERR_BAD_FORMAT ? error : old.record.has_timer ? 0 : ERR_NOT_FOUND;
}

/* Was the timer stored before this time? Returns 1, 0, or ERR_OVERLOADED. */
static int is_stored_before(struct stream *stream, struct previous previous, uint64_t time_us)
{
    struct stream_page page;
    uint64_t last;
    if (previous.place == NULL || previous.place->is_tombstone || previous.is_in_batch) {
        return 0;
    }
    int error = single_read(stream, previous.place->offset, &page, &last);
    if (error != 0) {
        return error == ERR_CORRUPT ? 1 : ERR_OVERLOADED;
    }
    bool is_before = page.times[0].ts_us < time_us;
    stream_page_release(&page);
    return is_before;
}

static int put_tombstone(struct work *self, const struct timer_record *sent,
                         struct previous previous)
{
    const struct timers_setting *setting = self->setting;
    timer_record_append_tombstone(sent, setting->cancels ? self->date.likely_us : 0,
                                  setting->batch);
    if (setting->told != NULL) {
        tell_cancelled(self->stream, sent->record.key, setting->told);
    }
    if (setting->cancels && is_run_on_its_way(self->stream, sent->record.key)) {
        self->missing = "the timer has fired, and " PHRASE_RUN_WAITS;
    }
    return setting->cancels ? check_cancel(self, previous) : 0;
}

static bool is_same_one_off(const struct timer_record *sent, const struct timer_record *old)
{
    return !timer_is_schedule(&sent->timer) && !timer_is_schedule(&old->timer) &&
           sent->record.not_before_us == old->record.not_before_us &&
           timer_record_has_same_runs(sent, old);
}

/* `has_times`: its zone is known here. Only the output of a transaction can lack that. */
static int put_timer(struct work *self, struct timer_record *sent, bool has_times,
                     struct previous previous)
{
    uint64_t begin_us = timer_record_begin_us(sent, self->date.likely_us);
    bool exists = previous.place != NULL && !previous.place->is_tombstone;
    uint32_t change = exists ? CHANGE(MOVED) : CHANGE(CREATED);
    if (exists && (timer_is_schedule(&sent->timer) || self->setting->lacks_room)) {
        struct timer_record old;
        int error = read_previous(self, previous, &old);
        if (error == ERR_OVERLOADED) {
            return error;
        }
        if (error == 0 && timer_record_continues(sent, &old)) {
            uint64_t offset = previous.is_in_batch ? UINT64_MAX : previous.place->offset;
            begin_us = stored_timer_due_us(self->stream, &old, offset, self->date.reached_us);
            change = timer_record_has_same_runs(sent, &old) ? CHANGE(UNCHANGED) : change;
        } else if (error == 0 && is_same_one_off(sent, &old)) {
            change = CHANGE(UNCHANGED);
        }
    }
    self->setting->tally->unchanged += change == CHANGE(UNCHANGED);
    timer_record_stamp(sent, self->date.likely_us, begin_us);
    bool is_noted = change != CHANGE(CREATED) && self->setting->told != NULL &&
                    logd_has_level(self->stream->logd, CLUSTER_LEVEL_SEVEN);
    sent->timer.has_change = is_noted;
    sent->timer.change = is_noted ? change : 0;
    timer_record_append(sent, self->setting->batch);
    if (self->setting->told != NULL) {
        uint64_t due_us =
            has_times ? stored_timer_due_us(self->stream, sent, UINT64_MAX, self->date.reached_us)
                      : TIMER_NEVER;
        tell_set(sent, due_us, change, self->setting->told);
    }
    return 0;
}

static int put_next(struct work *self, struct span *rest)
{
    struct timer_record sent;
    struct previous previous = {0};
    struct key_record own = {.offset = self->setting->batch->size + 1, .has_key = true};
    buf_reset(&self->why);
    int error = timer_record_next(rest, &self->why, &sent);
    bool is_displacing = self->setting->may_skip && timer_record_is_displacing(&sent);
    if (!self->setting->looks && (is_displacing || timer_is_schedule(&sent.timer))) {
        return ERR_INCOMPLETE;
    }
    if (self->setting->looks) {
        own.hash = table_hash(self->stream, sent.record.key);
        own.is_tombstone = sent.record.is_null;
        previous.place = key_index_newest(&self->earlier, own.hash);
        previous.is_in_batch = previous.place != NULL;
        previous.place =
            previous.is_in_batch ? previous.place : key_index_newest(self->index, own.hash);
    }
    int applies = is_displacing ? is_stored_before(self->stream, previous, sent.timer.start_us) : 1;
    if (applies != 1) {
        self->setting->tally->skipped++;
        return applies;
    }
    if (sent.record.is_null) {
        error = put_tombstone(self, &sent, previous);
    } else if (error == ERR_BAD_FORMAT) { /* refusing an output would block its sender for good */
        pb_append_bytes(self->setting->batch, RECORD_BATCH__RECORDS, sent.record.raw);
        error = 0;
    } else {
        error = put_timer(self, &sent, error == 0, previous);
    }
    bool is_needed = error == 0 && self->setting->looks && rest->size != 0;
    return is_needed && !key_index_put(&self->earlier, &own, 1, NULL) ? ERR_NO_MEMORY : error;
}

int timers_set(struct stream *stream, struct span batch, const struct timers_setting *setting,
               const char **ret_detail)
{
    struct work work = {.stream = stream, .setting = setting, .missing = TIMER_IS_MISSING};
    *setting->tally = (struct timers_tally){0};
    int error = setting->looks ? table_get(stream, &work.index) : 0;
    if (error != 0) {
        *ret_detail = error == ERR_QUOTA ? TABLE_IS_TOO_LARGE : TABLE_IS_SCANNING;
        return error;
    }
    if (!timers_date(stream, &work.date)) {
        *ret_detail = TIMERS_LACK_DATE;
        return ERR_OVERLOADED;
    }
    while (error == 0 && batch.size != 0) {
        error = put_next(&work, &batch);
    }
    key_index_release(&work.earlier);
    buf_release(&work.room);
    buf_release(&work.why);
    if (error != 0 && error != ERR_INCOMPLETE) {
        *ret_detail =
            error == ERR_NOT_FOUND ? work.missing : "the timer of this name cannot be read";
    }
    return error;
}
