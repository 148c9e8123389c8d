/* timers_round: takes due timers from a queue, and proposes one entry with their runs. That entry
 * also removes the one-off timers, or moves the mark. Must fire schedules strictly in order of due
 * time and offset, because the mark stands for all earlier runs. */
#include "logd/timers/private.h"

#include "common/schedule/zone.h"
#include "common/store/steady.h"

enum {
    ROUND_RUNS = 4096,
    ROUND_BYTES = 1 << 20,
    FULL_ROUND_BYTES = 128 << 10, /* waiting runs keep space free, which a full disk lacks */
    IN_ROW_MIN = 16,              /* after so many adjacent timers, as many are read at once */
    AHEAD_BYTES = 64 << 10,
    BUSY_MS = 20,  /* until a log without room is tried again */
    FULL_MS = 200, /* the same for a full disk */
    ZONES_AGAIN_MS = 5000,
};

struct round {
    struct timers *timers;
    struct lane *lane;
    uint64_t date_us;
    uint64_t until_us; /* of the steady clock */
    struct buf room;
    struct timer_record timer; /* the one that was read last */
    uint64_t next_offset;      /* after that one */
    uint32_t in_row;           /* so many were adjacent */
    struct span ahead;         /* in `room`: the records from next_offset on */
    struct buf runs;
    struct taken {
        struct timer_run run;
        uint64_t next_us; /* of a schedule */
    } * taken;
    size_t count;
    size_t capacity;
};

static struct round round_begin(struct timers *timers, struct lane *lane, uint64_t date_us)
{
    return (struct round){.timers = timers,
                          .lane = lane,
                          .date_us = date_us,
                          .until_us = steady_us(timers->stream->logd->steady) + TIMERS_STEP_US};
}

static void round_release(struct round *self)
{
    buf_release(&self->room);
    buf_release(&self->runs);
    mem_free(self->taken);
}

static bool has_time(const struct round *self)
{
    return steady_us(self->timers->stream->logd->steady) < self->until_us;
}

static bool is_of_schedules(const struct round *self)
{
    return self->lane == &self->timers->schedules;
}

static bool has_first(const struct lane *lane)
{
    return lane->queue.count != 0 && lane->trouble.size == 0;
}

/* As stored_timer_read, to which it leaves whatever goes wrong. */
static int read_timer(struct round *self, uint64_t offset)
{
    struct stream *stream = self->timers->stream;
    struct buf *why = &self->lane->trouble;
    struct stream_page page;
    uint64_t last;
    if (offset != self->next_offset) {
        self->in_row = 0;
        self->ahead = (struct span){0};
    }
    self->next_offset = offset + 1;
    if (++self->in_row > IN_ROW_MIN && self->ahead.size == 0 &&
        stream_read(stream, offset, self->in_row, AHEAD_BYTES, &page, &last) == 0) {
        buf_set(&self->room, page.batch.bytes);
        stream_page_release(&page);
        self->ahead = buf_span(&self->room);
    }
    return self->ahead.size != 0
               ? timer_record_next(&self->ahead, why, &self->timer)
               : stored_timer_read(stream, offset, &self->room, why, &self->timer);
}

/* Read the lane's first timer. Returns false if it has left the queue, or the lane has trouble. */
static bool read_first(struct round *self)
{
    struct timers *timers = self->timers;
    struct lane *lane = self->lane;
    uint64_t offset = lane->queue.runs[0].offset;
    if (stored_timer_is_gone(timers->stream, offset)) {
        (void) timer_queue_pop(&lane->queue); /* it was moved or cancelled */
        return false;
    }
    int error = read_timer(self, offset);
    if (error == ERR_BAD_FORMAT) {
        timer_queue_push(&timers->unusable, timer_queue_pop(&lane->queue));
        buf_reset(&lane->trouble);
    } else if (error == ERR_NOT_FOUND) {
        timer_queue_push(&timers->zoneless, timer_queue_pop(&lane->queue));
        buf_set(&timers->lacking_zone, self->timer.timer.zone);
        buf_reset(&lane->trouble);
    } else if (error != 0) {
        lane->again_ms = timers_now_ms(timers) + TIMERS_AGAIN_MS;
    }
    return error == 0;
}

void round_retry_zones(struct timers *self)
{
    const struct zone *zone;
    LOCAL_BUF(why);
    if (self->zoneless.count == 0 || timers_now_ms(self) < self->zones_again_ms) {
        return;
    }
    self->zones_again_ms = timers_now_ms(self) + ZONES_AGAIN_MS;
    if (zone_find(buf_span(&self->lacking_zone), &why, &zone) == 0) {
        for (size_t i = 0; i < self->zoneless.count; i++) {
            timer_queue_push(&self->schedules.queue,
                             (struct timer_run){0, self->zoneless.runs[i].offset});
        }
        timer_queue_release(&self->zoneless);
    }
}

static void move_first(struct timer_queue *queue, uint64_t due_us)
{
    timer_queue_push(queue, (struct timer_run){due_us, timer_queue_pop(queue).offset});
}

bool round_prepare(struct timers *self, struct lane *lane, uint64_t date_us)
{
    struct round round __attribute__((cleanup(round_release))) = round_begin(self, lane, date_us);
    struct timer_mark_view mark = stored_mark(self->stream, date_us);
    struct timer_run last = {mark.due_us, mark.offset};
    while (has_first(lane)) {
        struct timer_run first = lane->queue.runs[0];
        bool is_planned =
            !is_of_schedules(&round) || (first.due_us != 0 && timer_run_is_before(last, first));
        if (is_planned && !stored_timer_is_gone(self->stream, first.offset)) {
            break;
        }
        if (read_first(&round)) {
            move_first(&lane->queue,
                       stored_timer_due_us(self->stream, &round.timer, first.offset, date_us));
        }
        if (!has_time(&round)) {
            return false;
        }
    }
    return true;
}

/* Take the timer that was read. Returns false if the round has no room for it. */
static bool take_first(struct round *self, uint64_t upto_us)
{
    struct timer_queue *queue = &self->lane->queue;
    struct taken taken = {.run = queue->runs[0]};
    if (is_of_schedules(self)) {
        uint64_t due_us = stored_timer_due_us(self->timers->stream, &self->timer, taken.run.offset,
                                              self->date_us);
        if (due_us > taken.run.due_us) { /* it was planned while the clock was behind */
            move_first(queue, due_us);
            return true;
        }
        taken.next_us = timer_record_first_us(&self->timer, taken.run.due_us + 1);
        if (taken.next_us <= upto_us) { /* of the runs that it has missed, only the newest fires */
            move_first(queue, max_u64(timer_record_last_us(&self->timer, upto_us), taken.next_us));
            return true;
        }
    }
    size_t size = self->runs.size;
    const struct logd *logd = self->timers->stream->logd;
    uint64_t bytes_max = journal_is_full(logd->journal) ? FULL_ROUND_BYTES : ROUND_BYTES;
    timer_record_append_run(&self->timer, taken.run.offset, taken.run.due_us, &self->runs);
    if (size != 0 && self->runs.size > min_u64(bytes_max, logd->options.limits.batch_bytes_max)) {
        self->runs.size = size;
        return false;
    }
    (void) timer_queue_pop(queue); /* it is in `taken` */
    MEM_GROW(self->taken, self->count, self->capacity, 16);
    self->taken[self->count++] = taken;
    return self->count < ROUND_RUNS;
}

static void collect(struct round *self)
{
    struct timers *timers = self->timers;
    const struct timer_queue *queue = &self->lane->queue;
    uint64_t upto_us = self->date_us;
    if (is_of_schedules(self)) {
        /* With a new date for each round, too many schedules would always begin with the same. */
        bool is_sweeping = queue->runs[0].due_us <= timers->sweep_us && timers->sweep_us <= upto_us;
        upto_us = timers->sweep_us = is_sweeping ? timers->sweep_us : upto_us;
    }
    bool goes_on = true;
    while (goes_on && has_first(self->lane) && queue->runs[0].due_us <= upto_us) {
        goes_on = (!read_first(self) || take_first(self, upto_us)) && has_time(self);
    }
}

static int propose(const struct round *self, const struct uuid *target_id)
{
    struct stream *stream = self->timers->stream;
    struct timer_mark_view mark = stored_mark(stream, self->date_us);
    struct entry_remove_view remove = {0};
    LOCAL_OFFSET_SET(fired);
    LOCAL_BUF(offsets);
    LOCAL_BUF(txn);
    if (is_of_schedules(self)) {
        INVARIANT(
            timer_run_is_before((struct timer_run){mark.due_us, mark.offset}, self->taken[0].run));
        mark.due_us = self->taken[self->count - 1].run.due_us;
        mark.offset = self->taken[self->count - 1].run.offset;
        remove.timer_mark_view = &mark;
    } else {
        for (size_t i = 0; i < self->count; i++) {
            offset_set_add(&fired, self->taken[i].run.offset, self->taken[i].run.offset);
        }
        offset_set_write(&fired, 0, UINT64_MAX, SIZE_MAX, &offsets);
        remove.offsets = buf_span(&offsets);
    }
    VIEW_WRITE(&txn, entry_txn, .revision = stream->logd->catalog_progress.revision,
               WITH_MESSAGE(outputs, txn_output, .log_group = self->timers->target,
                            .stream_id = uuid_span(target_id), .count = (uint32_t) self->count,
                            .batch = buf_span(&self->runs)));
    return removal_propose_round(stream, remove, &txn);
}

static void note_failure(struct timers *self, struct lane *lane, int error)
{
    buf_set(&lane->trouble, span_of(error == ERR_NOT_FOUND      ? "their stream does not exist"
                                    : error == ERR_STORAGE_FULL ? "the disk is full"
                                    : error == ERR_AGAIN        ? "the table's log has no room"
                                                                : err_text(error)));
    lane->again_ms = timers_now_ms(self) + (error == ERR_AGAIN          ? BUSY_MS
                                            : error == ERR_STORAGE_FULL ? FULL_MS
                                                                        : TIMERS_AGAIN_MS);
    self->sweep_us = error == ERR_AGAIN ? self->sweep_us : 0;
}

void round_run(struct timers *self, struct lane *lane, uint64_t date_us)
{
    struct stream *stream = self->stream;
    struct span name =
        stream_spec_view(entry_config_view(buf_span(&stream->config)).spec).timers_of;
    struct uuid target_id;
    if (!stream->logd->listeners->outputs_find_target(stream, name, &self->target, &target_id)) {
        note_failure(self, lane, ERR_NOT_FOUND);
        return;
    }
    if (lane == &self->schedules && replica_is_full(stream->replica)) {
        note_failure(self, lane, ERR_STORAGE_FULL); /* the runs of schedules free no space */
        return;
    }
    struct round round __attribute__((cleanup(round_release))) = round_begin(self, lane, date_us);
    collect(&round);
    if (round.count == 0) {
        return;
    }
    int error = propose(&round, &target_id);
    for (size_t i = 0; i < round.count; i++) {
        struct taken taken = round.taken[i];
        if (error != 0) {
            timer_queue_push(&lane->queue, taken.run);
        } else if (is_of_schedules(&round)) {
            timer_queue_push(&lane->queue, (struct timer_run){taken.next_us, taken.run.offset});
        }
    }
    if (error != 0) {
        note_failure(self, lane, error);
    }
    self->last_due_us = round.taken[0].run.due_us;
}
