/* push: see the header. It does one thing at a time: a request, or a call on a worker's thread.
 * During a call, the loop's thread touches only the target, the timer and the flags for it.
 *
 * It holds records only for one request: afterwards, each is acknowledged or given back. It takes
 * none meanwhile, so the library drops what it says about records that the server has taken back.
 * Must never send a `from` that skips anything but dead letters and filtered records. */
#include "pushd/push.h"

#include "client/consume/wakeup.h"
#include "common/base/backoff.h"
#include "common/base/clock.h"
#include "common/base/mem.h"
#include "common/run/log.h"
#include "pushd/private.h"

enum { JOIN_MS_MIN = 100, JOIN_MS_MAX = 5000, FULL_MS_MIN = 500, FULL_MS_MAX = 4000 };

static void step(void *ud);

/* --- requests --- */

static void on_answer(void *ud, const struct answer *answer)
{
    struct push *self = ud;
    self->post = NULL;
    push_take_answer(self, answer);
    step(self);
}

void push_send(struct push *self, struct batch *batch, post_done_fn *done)
{
    batch_finish(batch, &self->target, timesource_real_us(timesource_system()) / 1000000);
    ++*self->context->requests_total;
    self->post =
        post_start(self->context->posts, self->target.entry->spec->push->url, batch, done, self);
}

static void post(struct push *self)
{
    /* If the answer to records were lost, the new position would look like one of the earlier
     * stream. An empty batch moves nothing. */
    bool has_records = !self->batch.is_single && batch_count(&self->batch) != 0;
    self->batch.is_question =
        has_records && !self->refuses_questions && push_limit(self) != POSITION_ANY;
    if (has_records && !self->batch.is_question && self->batch.first == self->suspect &&
        self->probe == PROBE_DUE) {
        self->batch.is_question = true;
        self->probe = PROBE_SENT;
    }
    push_send(self, &self->batch, on_answer);
}

static bool leaves_out(const struct push *self)
{
    return !self->batch.is_single && self->next != 0 && self->next < self->batch.first;
}

/* Is it known, without a look at the records, that the group has lost none from `offset` on? Then
 * they are filtered, dead letters, or removed singly. Retention may have taken them by now. */
static bool is_only_filtered(const struct push *self, uint64_t offset, uint64_t restarts)
{
    struct consumer_losses losses = consumer_losses_of(self->member.consumer);
    return losses.restarts == restarts &&
           offset > max_u64(losses.lost_last, self->member.lost_last);
}

/* If wanted records are left out, `from` jumps: the receiver must notice the loss. */
static void from_work(void *ud)
{
    struct push *self = ud;
    struct batch *batch = &self->batch;
    bool are_unwanted = false;
    self->error = 0;
    if (batch_count(batch) == 0) {
        self->error = member_find_end(&self->member, &batch->first);
        batch->next = batch->first;
    }
    if (self->error == 0 && leaves_out(self)) {
        are_unwanted = is_only_filtered(self, self->next, self->restarts);
        self->error = are_unwanted ? 0
                                   : member_are_unwanted(&self->member, self->next, batch->first,
                                                         &are_unwanted);
    }
    batch->from = are_unwanted ? self->next : batch->first;
}

static void from_found(struct push *self)
{
    if (self->batch.first == 0) { /* records are on their way, or wait for their delay */
        batch_release(&self->batch);
    } else if (self->target.is_single && batch_count(&self->batch) == 0) {
        /* Nothing is left to try again, and no empty batch can show that the receiver works. */
        batch_release(&self->batch);
        self->is_failing = false;
        self->must_report = true;
    } else if (self->error != 0 || self->member.is_paused || self->context->is_draining) {
        push_try_again(self, self->error != 0 ? AGAIN_MS : 0);
    } else {
        post(self);
    }
}

/* After a 413, is there room for another record of the usual size? */
static bool has_room(const struct push *self)
{
    uint64_t size = self->batch.body.size;
    uint64_t count = batch_count(&self->batch);
    return size < MEMBER_BATCH_BYTES &&
           (self->bytes_max == 0 || count == 0 || size + size / count <= self->bytes_max);
}

/* Take records that follow each other, but for filtered and removed ones. */
static void fill(struct push *self)
{
    struct batch *batch = &self->batch;
    struct rg_record record;
    uint64_t most = self->target.is_single ? 1 : self->records_max;
    uint64_t restarts = consumer_losses_of(self->member.consumer).restarts;
    while (batch_count(batch) < most && has_room(self) &&
           rg_consumer_next(self->member.consumer, 0, &record) == 0) {
        if (record.offset < batch->next || record.epoch != batch->epoch) {
            batch_release(batch); /* the server has taken these back */
        } else if (batch_count(batch) != 0 && record.offset > batch->next &&
                   !is_only_filtered(self, batch->next, restarts)) {
            /* it begins the next batch; fails only if the consumer is closed */
            (void) consumer_nack_unseen(self->member.consumer, record.offset, record.offset, 0);
            break;
        }
        if (record.raw.size > MEMBER_BATCH_BYTES && posts_are_full(self->context->posts)) {
            /* It waits in the stream. The delays differ, or all would come again at once. */
            self->full_ms = backoff_next(self->full_ms, FULL_MS_MIN, FULL_MS_MAX);
            (void) consumer_nack_unseen(self->member.consumer, record.offset, record.offset,
                                        self->full_ms +
                                            hash_bytes(span_of(self->member.group), now_ms(self)) %
                                                self->full_ms);
            break;
        }
        self->full_ms = 0;
        batch_add(batch, self->target.is_single, &record);
    }
    consumer_free_taken(self->member.consumer);
    batch->restarts = restarts;
}

static void send_next(struct push *self)
{
    member_set_filter(&self->member, &self->target);
    fill(self);
    if (witness_was_taken(self)) {
        task_wake(&self->task); /* for the next record */
        return;
    }
    if (batch_count(&self->batch) == 0 && self->target.is_single && !self->is_failing) {
        return;
    }
    if (batch_count(&self->batch) == 0 && now_ms(self) < self->probe_at_ms) {
        wheel_add(loop_wheel(self->context->loop), &self->timer, self->probe_at_ms);
    } else if (batch_count(&self->batch) == 0) {
        /* An empty batch finds a receiver that was set back while no record comes. */
        probe_later(self);
        self->batch.epoch = self->epoch;
        call(self, from_work, from_found);
    } else if (now_ms(self) < self->wait_until_ms) {
        push_try_again(self, self->wait_until_ms - now_ms(self));
        self->wait_until_ms = 0; /* the server waits now, and an operator can end that */
    } else if (leaves_out(self) && !is_only_filtered(self, self->next, self->restarts)) {
        call(self, from_work, from_found);
    } else {
        self->batch.from = leaves_out(self) ? self->next : self->batch.first;
        post(self);
    }
}

/* --- membership --- */

static void join_work(void *ud)
{
    struct push *self = ud;
    self->error = member_join(&self->member, self->context->clients);
}

static void joined(struct push *self)
{
    uint64_t before_ms = self->join_ms;
    self->join_ms = self->error != 0 ? backoff_next(before_ms, JOIN_MS_MIN, JOIN_MS_MAX) : 0;
    self->join_at_ms = now_ms(self) + self->join_ms;
    if (self->join_ms == JOIN_MS_MAX && before_ms != JOIN_MS_MAX) {
        log_warn("cannot join the group of a push", NAMES " reason=\"%s\" action=\"trying again\"",
                 NAMES_OF(self), self->member.problem);
    }
}

static void leave_work(void *ud)
{
    struct push *self = ud;
    member_leave(&self->member, self->context->clients);
}

static void end_delay_work(void *ud)
{
    struct push *self = ud;
    (void) member_end_delay(&self->member); /* otherwise the delay ends by itself */
}

static void push_free(struct push *self)
{
    post_cancel(&self->post);
    member_release(&self->member);
    task_release(&self->task);
    wheel_cancel(loop_wheel(self->context->loop), &self->timer);
    batch_release(&self->batch);
    batch_release(&self->witness.batch);
    target_release(&self->target);
    list_remove(&self->node);
    self->context->push_count--;
    mem_free(self);
}

static void follow_epoch(struct push *self)
{
    uint64_t epoch = self->member.epoch;
    if (epoch != self->epoch) {
        /* what another pushd has seen in between is newer */
        if (epoch != 0) {
            self->must_report =
                (self->must_report || self->has_lost_report) && epoch == self->last_epoch + 1;
            self->last_epoch = epoch;
        }
        if (epoch != self->epoch + 1) { /* after a mere seek, the receiver's position still holds */
            self->next = 0;
        }
        self->epoch = epoch;
        self->witness = (struct witness){0};
        self->has_recalled = false;
        probe_later(self);
    }
}

static void begin_next(struct push *self)
{
    follow_epoch(self);
    if (self->epoch != 0 && !self->has_recalled && now_ms(self) >= self->join_at_ms) {
        push_recall(self);
    } else if (self->epoch != 0 && self->must_report) {
        push_report(self);
    } else if (self->epoch != 0 && self->has_changed) {
        self->has_changed = false;
        self->failures = 0;
        self->probe_at_ms = 0;
        self->wait_until_ms = 0;
        call(self, end_delay_work, NULL);
    } else if (now_ms(self) < self->join_at_ms) {
        wheel_add(loop_wheel(self->context->loop), &self->timer, self->join_at_ms);
    } else if (self->must_yield) { /* it joins again, behind the standbys */
        self->must_yield = false;
        self->failures = 0;
        call(self, join_work, joined);
    } else if (self->member.consumer == NULL || self->member.is_closed) {
        call(self, join_work, joined);
    } else if (self->epoch != 0 && !self->member.is_paused) {
        send_next(self);
    }
}

static void step(void *ud)
{
    struct push *self = ud;
    while (self->post == NULL && !task_is_working(&self->task)) {
        push_step_fn *then = self->then;
        self->then = NULL;
        if (self->is_closing && self->member.client == NULL) {
            push_free(self);
            return;
        }
        if (self->is_closing) {
            call(self, leave_work, NULL);
        } else if (then != NULL) {
            then(self);
        } else {
            if (!self->context->is_draining) {
                begin_next(self);
            }
            return;
        }
    }
}

static void on_timer(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    step(ud);
}

struct push *push_new(struct push_context *context, struct target *target)
{
    struct push *self = MEM_NEW(struct push);
    self->context = context;
    self->target = *target;
    self->records_max = MEMBER_BATCH_RECORDS_MAX;
    self->bytes_max = memory_get(context->memory, target->entry->group_id);
    self->trust.is_foreign = target->has_predecessor;
    task_init(&self->task, context->tasks, step, self);
    self->task.key = hash_bytes(span_of(target->stream_id), 0);
    member_init(&self->member, target, &self->task);
    wheel_timer_init(&self->timer, on_timer, self);
    list_push_back(&context->pushes, &self->node);
    context->push_count++;
    task_wake(&self->task);
    return self;
}

void push_update(struct push *self, struct target *target)
{
    const Railgun__PushEntry *old = self->target.entry;
    const Railgun__PushEntry *entry = target->entry;
    bool has_moved = strcmp(old->spec->push->url, entry->spec->push->url) != 0;
    bool differs = has_moved || strcmp(old->secret, entry->secret) != 0 ||
                   strcmp(old->headers != NULL ? old->headers : "",
                          entry->headers != NULL ? entry->headers : "") != 0;
    if (has_moved && self->post != NULL && batch_count(&self->batch) == 0) {
        post_cancel(&self->post); /* the old receiver may hang, and its answer does not matter */
        push_try_again(self, 0);
    }
    if (has_moved) {
        push_limit_bytes(self, 0);
        self->trust.is_foreign = self->trust.is_foreign || target->has_predecessor;
    }
    self->has_changed = self->has_changed || (differs && self->epoch != 0 && self->is_failing);
    target_release(&self->target);
    self->target = *target;
    task_wake(&self->task);
}

void push_close(struct push **self)
{
    (*self)->is_closing = true;
    post_cancel(&(*self)->post);
    task_wake(&(*self)->task);
    *self = NULL;
}

void push_free_all(struct push_context *context)
{
    LIST_EACH (struct push, each, &context->pushes, node) {
        push_free(each);
    }
}

static uint64_t count(const struct push_context *context, bool only_failing)
{
    uint64_t sum = 0;
    LIST_EACH (const struct push, push, &context->pushes, node) {
        sum += push->member.epoch != 0 && !push->is_closing && (push->is_failing || !only_failing);
    }
    return sum;
}

uint64_t push_count_active(const struct push_context *context)
{
    return count(context, false);
}

uint64_t push_count_failing(const struct push_context *context)
{
    return count(context, true);
}
