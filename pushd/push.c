/* push: see the header. It does one thing at a time: a request, or a call on a worker's thread.
 * During a call, the loop's thread touches only the target, the timer and the flags for it.
 *
 * It holds records only for one request: afterwards, each is acknowledged or given back. It takes
 * none meanwhile, so the library drops what it says about records that the server has taken back.
 * Must never send a `from` that skips anything but dead letters and filtered records. */
#include "pushd/push.h"

#include <inttypes.h>
#include <stdio.h>

#include "client/consume/wakeup.h"
#include "common/base/backoff.h"
#include "common/base/clock.h"
#include "common/base/hash.h"
#include "common/base/mem.h"
#include "common/run/log.h"
#include "pushd/member.h"

enum {
    MOVES_MAX = 2,    /* in a row without a back-off */
    UNSENT_MAX = 4,   /* failures in a row, until another node tries to reach the receiver */
    TURN_MS = 600000, /* for so long after that, the push counts as failing when it comes back */
    JOIN_MS_MIN = 100,
    JOIN_MS_MAX = 5000,
    AGAIN_MS = 500,  /* after a call to the server has failed */
    GROWS_AFTER = 8, /* requests that succeed, until a halved batch is doubled */
};

typedef void push_step_fn(struct push *self);

struct push {
    struct list node;
    struct push_context *context;
    struct target target;
    struct member member;
    struct task task;
    struct wheel_timer timer;
    bool is_closing;
    bool has_changed;   /* the target has a new URL or secret */
    push_step_fn *then; /* takes the result of the call */
    int error;          /* of the call */
    struct post *post;  /* NULL: no request is open */
    struct batch batch;

    uint64_t epoch;       /* in which the following was learned; 0: standing by */
    uint64_t last_epoch;  /* the last one in which it was active */
    uint64_t next;        /* the receiver's position; 0: unknown */
    uint64_t restarts;    /* of the consumer, before the batch that led to `next` */
    uint64_t wanted;      /* where the receiver wants to go on */
    uint64_t records_max; /* of the next batch */
    uint64_t failures;    /* in a row */
    uint64_t successes;   /* in a row */
    uint64_t moves;       /* of the position, since the receiver has last come past `refused` */
    uint64_t refused;     /* `from` of the last batch that led to a move */
    uint64_t join_ms;     /* the pause after the last attempt to join */
    uint64_t join_at_ms;
    uint64_t probe_at_ms;   /* when an empty batch is due */
    uint64_t wait_until_ms; /* the next records are given back until then, not sent */
    uint64_t yielded_ms;    /* when it has let another node try; 0: not after the last epoch */

    bool is_failing;
    bool must_yield;
    bool must_pause;
    bool must_report;
    bool has_reported; /* in this epoch */
    char problem[ANSWER_TEXT_SIZE];
    uint64_t problem_us;
};

#define NAMES          "namespace=%s stream=%s push=%s"
#define NAMES_OF(self) (self)->member.namespace_, (self)->member.stream, (self)->member.group

static uint64_t now_ms(const struct push *self)
{
    return loop_now_ms(self->context->loop);
}

static void call(struct push *self, loop_call_fn *work, push_step_fn *then)
{
    self->then = then;
    task_work(&self->task, work);
}

/* Give back the records of the batch from `first` on. The server keeps the delay, so it outlives
 * this process. */
static void give_back(struct push *self, uint64_t first, struct rg_nack nack)
{
    if (first < self->batch.next) {
        /* fails only if the consumer is closed, which gives them back, too */
        (void) rg_nack_with(self->member.consumer, first, self->batch.next - 1, &nack);
    }
    batch_release(&self->batch);
}

static void try_again(struct push *self, uint64_t delay_ms)
{
    self->probe_at_ms = now_ms(self) + max_u64(delay_ms, AGAIN_MS);
    give_back(self, self->batch.first, (struct rg_nack){.delay_ms = delay_ms, .uncounted = true});
}

/* --- the state that people see --- */

static void note_failure(struct push *self, const char *problem)
{
    if (!self->is_failing || self->must_pause) {
        log_warn("push fails", NAMES " reason=\"%s\" action=\"%s\"", NAMES_OF(self), problem,
                 self->must_pause ? "it is paused" : "trying again");
    }
    ++*self->context->failures_total;
    self->failures++;
    self->successes = 0;
    self->is_failing = true;
    self->must_report = true;
    self->problem_us = timesource_real_us(timesource_system());
    (void) snprintf(self->problem, sizeof(self->problem), "%s", problem);
}

static void note_success(struct push *self)
{
    if (self->is_failing) {
        log_info("push works again", NAMES, NAMES_OF(self));
    }
    self->must_report = self->must_report || self->is_failing || !self->has_reported;
    self->is_failing = false;
    self->failures = 0;
    self->wait_until_ms = 0;
    if (++self->successes % GROWS_AFTER == 0) {
        self->records_max = min_u64(2 * self->records_max, MEMBER_BATCH_RECORDS_MAX);
    }
}

static void report_work(void *ud)
{
    struct push *self = ud;
    Railgun__PushReport report = RAILGUN__PUSH_REPORT__INIT;
    report.has_failing = report.has_pause = report.has_error_us = true;
    report.failing = self->is_failing;
    report.pause = self->must_pause;
    report.error = self->is_failing ? self->problem : NULL;
    report.error_us = self->problem_us;
    self->error = member_report(&self->member, &report);
}

static void reported(struct push *self)
{
    self->has_reported = self->error == 0; /* otherwise after the next request */
    self->must_report = false;
    if (self->must_pause) { /* if the pause has failed, the receiver says it again */
        self->must_pause = false;
        self->failures = 0;
        self->moves = 0;
        try_again(self, self->error == 0 ? 0 : AGAIN_MS);
    }
}

static void pause_because(struct push *self, const char *problem)
{
    self->must_pause = true;
    note_failure(self, problem);
    call(self, report_work, reported);
}

/* --- answers --- */

static void move_work(void *ud)
{
    struct push *self = ud;
    bool are_unwanted = false;
    self->error =
        self->wanted < self->batch.first
            ? member_are_unwanted(&self->member, self->wanted, self->batch.first, &are_unwanted)
            : 0;
    if (self->error == 0 && !are_unwanted) {
        self->error = member_seek(&self->member, self->wanted);
    }
}

static void moved(struct push *self)
{
    if (self->error == RG_ERR_OUT_OF_RANGE) {
        pause_because(self, self->member.problem);
        return;
    }
    if (self->error == 0) {
        log_info("push goes on where the receiver is", NAMES " from=%" PRIu64 " to=%" PRIu64,
                 NAMES_OF(self), self->batch.from, self->wanted);
        self->next = self->wanted;
        self->restarts = UINT64_MAX; /* what lies before the next batch is checked */
    }
    if (self->error == 0 && ++self->moves > MOVES_MAX) {
        note_failure(self, "the receiver asks for another offset each time: does it store 'next'?");
        self->wait_until_ms = /* the seek has ended all delays */
            now_ms(self) + target_backoff_ms(&self->target, self->moves - MOVES_MAX);
    }
    try_again(self, self->error == 0 ? 0 : AGAIN_MS);
}

static void go_on_at(struct push *self, uint64_t offset, bool is_taken)
{
    const struct batch *batch = &self->batch;
    bool is_outside = offset < batch->from || offset > batch->next;
    if (is_outside && is_taken) { /* perhaps a count: going there would repeat or skip records */
        note_failure(self, "the receiver has answered with an 'accepted' outside the batch: it "
                           "must be an offset between 'from' and 'next'");
        try_again(self, target_backoff_ms(&self->target, self->failures));
        return;
    }
    if (is_outside) {
        self->wanted = offset;
        self->refused = batch->from;
        call(self, move_work, moved);
        return;
    }
    self->next = offset;
    self->restarts = batch->restarts;
    if (offset == batch->from && (offset != batch->next || !is_taken)) {
        note_failure(self, "the receiver has taken nothing");
        try_again(self, target_backoff_ms(&self->target, self->failures));
        return;
    }
    if (offset > batch->first) {
        /* if this is lost, the records come again, and the receiver says where it is */
        (void) rg_ack(self->member.consumer, batch->first, offset - 1);
        *self->context->records_total += batch_count_below(batch, offset);
    }
    self->moves = is_taken && batch->from >= self->refused ? 0 : self->moves;
    note_success(self);
    give_back(self, max_u64(offset, batch->first), (struct rg_nack){.uncounted = true});
}

/* Only a record that has failed alone counts as failed, on its way to being a dead letter. */
static void failed(struct push *self)
{
    uint64_t count = batch_count(&self->batch);
    if (count == 1) {
        give_back(self, self->batch.first,
                  (struct rg_nack){.delay_ms = RG_BACKOFF, .reason = self->problem});
        return;
    }
    if (count > 1 && (self->failures > 1 || self->records_max < MEMBER_BATCH_RECORDS_MAX)) {
        self->records_max = count / 2;
    }
    /* With longer pauses, it would take an hour to find a bad record. */
    try_again(self, target_backoff_ms(&self->target, count > 1 ? 1 : self->failures));
}

static void step(void *ud);

static void on_answer(void *ud, const struct answer *answer)
{
    struct push *self = ud;
    self->post = NULL;
    self->probe_at_ms = now_ms(self) + self->context->settings->idle_interval_ms;
    if (self->member.epoch != self->batch.epoch &&
        (answer->kind == ANSWER_EXPECTS || answer->kind == ANSWER_GONE)) {
        try_again(self, 0); /* too late to seek or pause: the name may belong to another group */
        step(self);
        return;
    }
    switch (answer->kind) {
    case ANSWER_TAKEN:
        go_on_at(self, self->batch.next, true);
        break;
    case ANSWER_ACCEPTED:
    case ANSWER_EXPECTS:
        go_on_at(self, answer->value, answer->kind == ANSWER_ACCEPTED);
        break;
    case ANSWER_GONE:
        pause_because(self, answer->text);
        break;
    case ANSWER_WAIT:
        note_failure(self, answer->text);
        self->wait_until_ms = batch_count(&self->batch) == 0 ? now_ms(self) + answer->value : 0;
        try_again(self, answer->value);
        break;
    case ANSWER_UNSENT:
        note_failure(self, answer->text);
        self->must_yield = self->failures >= UNSENT_MAX;
        try_again(self, self->must_yield ? 0 : target_backoff_ms(&self->target, self->failures));
        break;
    case ANSWER_FAILED:
        note_failure(self, answer->text);
        failed(self);
        break;
    }
    step(self);
}

/* --- requests --- */

static void post(struct push *self)
{
    batch_finish(&self->batch, &self->target, timesource_real_us(timesource_system()) / 1000000);
    ++*self->context->requests_total;
    self->post = post_start(self->context->posts, self->target.entry->spec->push->url, &self->batch,
                            on_answer, self);
}

static bool leaves_out(const struct push *self)
{
    return !self->batch.is_single && self->next != 0 && self->next < self->batch.first;
}

/* Is it known, without a look at the records, that the group has lost none from `offset` on? Then
 * its filter has left them out, or they are dead letters. They may be removed by now. */
static bool is_only_filtered(const struct push *self, uint64_t offset, uint64_t restarts)
{
    if (self->member.filter == NULL) {
        return false;
    }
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
    } else if (self->error != 0 || self->member.is_paused || self->context->is_draining) {
        try_again(self, self->error != 0 ? AGAIN_MS : 0);
    } else {
        post(self);
    }
}

/* Take records that follow each other, but for those that the filter has left out. */
static void fill(struct push *self)
{
    struct batch *batch = &self->batch;
    struct rg_record record;
    uint64_t most = self->target.is_single ? 1 : self->records_max;
    uint64_t restarts = consumer_losses_of(self->member.consumer).restarts;
    while (batch_count(batch) < most && batch->body.size < MEMBER_BATCH_BYTES &&
           rg_consumer_next(self->member.consumer, 0, &record) == 0) {
        if (record.offset < batch->next || record.epoch != batch->epoch) {
            batch_release(batch); /* the server has taken these back */
        } else if (batch_count(batch) != 0 && record.offset > batch->next &&
                   !is_only_filtered(self, batch->next, restarts)) {
            /* it begins the next batch; fails only if the consumer is closed */
            (void) rg_nack(self->member.consumer, record.offset, record.offset, 0, false);
            break;
        }
        batch_add(batch, &self->target, &record);
    }
    batch->restarts = restarts;
}

static void send_next(struct push *self)
{
    member_set_filter(&self->member, &self->target);
    fill(self);
    if (batch_count(&self->batch) == 0 && self->target.is_single) {
        return;
    }
    if (batch_count(&self->batch) == 0 && now_ms(self) < self->probe_at_ms) {
        wheel_add(loop_wheel(self->context->loop), &self->timer, self->probe_at_ms);
    } else if (batch_count(&self->batch) == 0) {
        /* An empty batch finds a receiver that was set back while no record comes. */
        self->probe_at_ms = now_ms(self) + self->context->settings->idle_interval_ms;
        self->batch.epoch = self->epoch;
        call(self, from_work, from_found);
    } else if (now_ms(self) < self->wait_until_ms) {
        try_again(self, self->wait_until_ms - now_ms(self));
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
    target_release(&self->target);
    list_remove(&self->node);
    mem_free(self);
}

static void follow_epoch(struct push *self)
{
    uint64_t epoch = self->member.epoch;
    if (epoch != self->epoch) {
        /* what another pushd has seen in between is newer */
        bool is_next = epoch == self->last_epoch + 1;
        if (epoch != 0) {
            bool is_turn = self->yielded_ms != 0 && now_ms(self) < self->yielded_ms + TURN_MS;
            self->is_failing = self->is_failing && (is_next || is_turn);
            self->last_epoch = epoch;
            self->yielded_ms = 0;
        }
        self->epoch = epoch;
        self->next = 0;
        self->has_reported = false;
        self->must_report = self->is_failing && is_next; /* a new leader does not know it */
        self->probe_at_ms = now_ms(self) + self->context->settings->idle_interval_ms;
    }
}

static void begin_next(struct push *self)
{
    follow_epoch(self);
    if (self->epoch != 0 && self->must_report) {
        call(self, report_work, reported);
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
        self->yielded_ms = now_ms(self);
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
    task_init(&self->task, context->workers, step, self);
    self->task.key = hash_bytes(span_of(target->stream_id), 0);
    member_init(&self->member, target, &self->task);
    wheel_timer_init(&self->timer, on_timer, self);
    list_push_back(&context->pushes, &self->node);
    task_wake(&self->task);
    return self;
}

void push_update(struct push *self, struct target *target)
{
    const Railgun__PushEntry *old = self->target.entry;
    bool differs = strcmp(old->spec->push->url, target->entry->spec->push->url) != 0 ||
                   strcmp(old->secret, target->entry->secret) != 0;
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
    LIST_FOREACH (&context->pushes, node) {
        push_free(LIST_ENTRY(node, struct push, node));
    }
}

static uint64_t count(const struct push_context *context, bool only_failing)
{
    uint64_t sum = 0;
    LIST_FOREACH (&context->pushes, node) {
        const struct push *push = LIST_ENTRY(node, struct push, node);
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
