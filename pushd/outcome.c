/* outcome: what a push does with an answer, and the state that it reports. Must never take a
 * position that may belong to another stream, nor log the body of an answer. */

#include "client/consume/wakeup.h"
#include "common/base/clock.h"
#include "common/run/log.h"
#include "pushd/private.h"

enum {
    MOVES_MAX = 2,   /* in a row without a back-off */
    UNSENT_MAX = 4,  /* failures in a row, until another node tries to reach the receiver */
    IGNORED_MAX = 2, /* the same, if the last one has waited for the connect timeout */
    GROWS_AFTER = 8, /* requests that succeed, until a halved batch is doubled */
};

/* Give back the records of the batch from `first` on. The server keeps the delay, so it outlives
 * this process. */
static void give_back(struct push *self, uint64_t first, struct rg_nack nack)
{
    /* these fail only if the consumer is closed, which gives the records back, too */
    if (first < self->batch.next && self->batch.is_sent) {
        (void) rg_nack_with(self->member.consumer, first, self->batch.next - 1, &nack);
    } else if (first < self->batch.next) {
        (void) consumer_nack_unseen(self->member.consumer, first, self->batch.next - 1,
                                    nack.delay_ms);
    }
    batch_release(&self->batch);
}

void push_try_again(struct push *self, uint64_t delay_ms)
{
    self->probe_at_ms = now_ms(self) + max_u64(delay_ms, AGAIN_MS);
    give_back(self, self->batch.first, (struct rg_nack){.delay_ms = delay_ms, .uncounted = true});
}

void push_count_failure(struct push *self)
{
    give_back(self, self->batch.first,
              (struct rg_nack){.delay_ms = RG_BACKOFF, .reason = self->problem});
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

void push_note_success(struct push *self)
{
    if (self->is_failing) {
        log_info("push works again", NAMES, NAMES_OF(self));
    }
    self->must_report = self->must_report || self->is_failing || self->has_lost_report;
    self->is_failing = false;
    self->failures = 0;
    self->suspect = 0;
    witness_note_success(self);
    self->wait_until_ms = 0;
    if (++self->successes % GROWS_AFTER == 0) {
        self->records_max = min_u64(2 * self->records_max, MEMBER_BATCH_RECORDS_MAX);
    }
}

static void report_work(void *ud)
{
    struct push *self = ud;
    self->error = member_report(&self->member, &self->stored);
}

static void reported(struct push *self)
{
    self->has_lost_report = self->error != 0; /* it is repeated after the next request */
    self->must_report = false;
    if (self->must_pause) { /* if the pause has failed, the receiver says it again */
        self->must_pause = false;
        self->failures = 0;
        self->moves = 0;
        push_try_again(self, self->error == 0 ? 0 : AGAIN_MS);
    }
}

void push_report(struct push *self)
{
    Railgun__PushReport *report = &self->stored;
    railgun__push_report__init(report);
    report->has_failing = report->has_pause = report->has_error_us = true;
    report->has_agreed = report->has_foreign = true;
    report->failing = self->is_failing;
    report->pause = self->must_pause;
    report->error = self->is_failing ? self->problem : NULL;
    report->answer = self->quote;
    report->error_us = self->problem_us;
    report->agreed = self->trust.agreed;
    report->foreign = self->trust.is_foreign;
    call(self, report_work, reported);
}

static void recall_work(void *ud)
{
    struct push *self = ud;
    self->error = member_recall(&self->member, &self->stream_id, &self->stored);
}

static void recalled(struct push *self)
{
    self->has_recalled = self->error == 0;
    if (!self->has_recalled) {
        self->join_at_ms = now_ms(self) + AGAIN_MS;
        return;
    }
    self->is_failing = self->must_report ? self->is_failing : self->stored.failing;
    self->trust.agreed = (uint32_t) max_u64(self->trust.agreed, self->stored.agreed);
    self->trust.is_foreign = self->trust.is_foreign || self->stored.foreign;
}

void push_recall(struct push *self)
{
    const ProtobufCBinaryData *id = &self->target.entry->stream_id;
    (void) uuid_from_bytes(span_make(id->data, id->len), &self->stream_id); /* it was checked */
    call(self, recall_work, recalled);
}

static void pause_because(struct push *self, const char *problem)
{
    self->must_pause = true;
    note_failure(self, problem);
    push_report(self);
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
    push_try_again(self, self->error == 0 ? 0 : AGAIN_MS);
}

uint64_t push_limit(const struct push *self)
{
    return position_limit(&self->trust, self->target.entry, self->batch.from);
}

static void refuse_position(struct push *self, uint64_t offset, uint64_t limit)
{
    char text[ANSWER_TEXT_SIZE];
    (void) snprintf(
        text, sizeof(text),
        "the receiver expects offset %" PRIu64 ", a position in an earlier stream: this "
        "one was restored, repaired or made again, and may have other records from %" PRIu64
        " on. Set the receiver's position to %" PRIu64 ", or skip to it with "
        "`adminctl group seek`; then resume the push",
        offset, limit, limit);
    pause_because(self, text);
}

static void go_on_at(struct push *self, uint64_t offset, bool is_taken)
{
    const struct batch *batch = &self->batch;
    bool is_outside = offset < batch->from || offset > batch->next;
    /* Some receivers answer 200 to every empty batch. But `next` may be the answer to a request
     * that libcurl has repeated by itself. */
    bool is_doubted = batch->from == self->asked_from && offset != batch->next;
    uint64_t limit = min_u64(push_limit(self), is_doubted ? self->asked_limit : POSITION_ANY);
    if (!is_taken && offset > limit && offset != batch->from) {
        refuse_position(self, offset, limit);
        return;
    }
    if (is_outside && is_taken) { /* perhaps a count: going there would repeat or skip records */
        note_failure(self, "the receiver has answered with an 'accepted' outside the batch: it "
                           "must be an offset between 'from' and 'next'");
        push_try_again(self, target_backoff_ms(&self->target, self->failures));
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
    if (offset == batch->from && (!is_taken || (offset != batch->next && !batch->is_question))) {
        note_failure(self, "the receiver has taken nothing");
        push_try_again(self, target_backoff_ms(&self->target, self->failures));
        return;
    }
    if (offset > batch->first) {
        /* if this is lost, the records come again, and the receiver says where it is */
        (void) rg_ack(self->member.consumer, batch->first, offset - 1);
        *self->context->records_total += batch_count_below(batch, offset);
    }
    if (is_taken && !batch->is_single && (batch->from != batch->next || limit == POSITION_ANY) &&
        position_agree(&self->trust, self->target.entry)) {
        self->must_report = true;
        self->asked_from = batch->is_question ? batch->from : 0;
        self->asked_limit = limit;
    }
    self->moves = is_taken && batch->from >= self->refused ? 0 : self->moves;
    push_note_success(self);
    give_back(self, max_u64(offset, batch->first), (struct rg_nack){.uncounted = true});
}

void push_limit_bytes(struct push *self, uint64_t bytes_max)
{
    self->bytes_max = bytes_max;
    memory_put(self->context->memory, self->member.group_id, bytes_max);
    memory_save(self->context->memory);
}

/* The failure brings the record closer to being a dead letter, unless it may be an outage. */
static void failed_alone(struct push *self, long status, bool was_probed)
{
    const Railgun__DlqSpec *dlq = self->target.entry->spec->dlq;
    bool has_dlq = dlq != NULL && or_empty(dlq->stream)[0] != '\0';
    if (has_dlq && self->batch.is_single) {
        witness_judge(self, status);
        return;
    }
    self->suspect = has_dlq ? self->batch.first : 0;
    if (!has_dlq || was_probed) {
        push_count_failure(self);
    } else {
        push_try_again(self, target_backoff_ms(&self->target, self->failures));
    }
}

static void failed(struct push *self, long status, bool was_probed)
{
    uint64_t count = self->batch.is_question ? 0 : batch_count(&self->batch);
    self->refuses_questions = self->refuses_questions || self->batch.is_question;
    if (count == 1) {
        failed_alone(self, status, was_probed);
        return;
    }
    if (count > 1 && status == 413) {
        uint64_t half = self->batch.body.size / 2;
        push_limit_bytes(self, self->bytes_max != 0 ? min_u64(self->bytes_max, half) : half);
        self->records_max = count / 2;
        push_try_again(self, 0);
        return;
    }
    if (count > 1 && (self->failures > 1 || self->records_max < MEMBER_BATCH_RECORDS_MAX)) {
        self->records_max = count / 2;
    }
    /* With longer pauses, it would take an hour to find a bad record. */
    push_try_again(self, target_backoff_ms(&self->target, count > 1 ? 1 : self->failures));
}

void push_take_answer(struct push *self, const struct answer *answer)
{
    const struct batch *batch = &self->batch;
    uint64_t wait_ms = answer->value;
    self->batch.is_sent = !answer->is_unsent && !batch->is_question;
    if (batch->is_sent && batch->from != batch->next && answer->kind != ANSWER_EXPECTS) {
        self->asked_from = 0;
    }
    probe_later(self);
    bool is_taken = answer->kind == ANSWER_TAKEN || answer->kind == ANSWER_ACCEPTED;
    if (self->probe == PROBE_SENT && (is_taken || answer->kind == ANSWER_FAILED)) {
        self->probe = is_taken ? PROBE_TAKEN : PROBE_FAILED;
        push_try_again(self, 0); /* the record decides about the state and the back-off */
        return;
    }
    bool was_probed = self->probe == PROBE_TAKEN && batch->first == self->suspect;
    self->probe = PROBE_DUE;
    memcpy(self->quote, answer->quote, sizeof(self->quote));
    if (self->member.epoch != self->batch.epoch &&
        (answer->kind == ANSWER_EXPECTS || answer->kind == ANSWER_GONE)) {
        push_try_again(self,
                       0); /* too late to seek or pause: the name may belong to another group */
        return;
    }
    switch (answer->kind) {
    case ANSWER_TAKEN:
        go_on_at(self, batch->is_question ? batch->from : batch->next, true);
        break;
    case ANSWER_ACCEPTED:
        go_on_at(self, batch->is_question ? batch->from : answer->value, true);
        break;
    case ANSWER_EXPECTS:
        go_on_at(self, answer->value, false);
        break;
    case ANSWER_GONE:
        self->trust.is_foreign = true;
        pause_because(self, answer->text);
        break;
    case ANSWER_WAIT:
        note_failure(self, answer->text);
        wait_ms = wait_ms != 0 ? wait_ms : target_backoff_ms(&self->target, self->failures);
        self->wait_until_ms = batch_count(batch) == 0 ? now_ms(self) + wait_ms : 0;
        push_try_again(self, wait_ms);
        break;
    case ANSWER_UNSENT:
        note_failure(self, answer->text);
        self->must_yield = self->failures >= (answer->is_ignored ? IGNORED_MAX : UNSENT_MAX);
        push_try_again(self,
                       self->must_yield ? 0 : target_backoff_ms(&self->target, self->failures));
        break;
    case ANSWER_FAILED:
        note_failure(self, answer->text);
        failed(self, answer->status, was_probed);
        break;
    }
}
