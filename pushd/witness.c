/* witness: tells a bad record from an outage, for the format `single`, which has no empty request.
 *
 * The failure that would make a record a dead letter counts only if the receiver takes a later
 * record, the *witness*, and then refuses the first record again. The witness is sent right after a
 * failure, so an outage that ends during a back-off changes no order. Owns push.witness. Must never
 * send a witness again that the receiver has taken. */
#include "common/wire/settings.h"
#include "pushd/private.h"

static void try_later(struct push *self)
{
    push_try_again(self, target_backoff_ms(&self->target, self->failures));
}

static void bury(struct push *self)
{
    self->witness.has_buried = true;
    self->witness.tried = 0;
    push_count_failure(self);
}

static void on_answer(void *ud, const struct answer *answer)
{
    struct push *self = ud;
    struct witness *witness = &self->witness;
    self->post = NULL;
    if (answer->kind == ANSWER_TAKEN) {
        ++*self->context->records_total;
        witness->taken = witness->batch.first;
        witness->vouches = true;
        push_try_again(self, 0);
    } else if (answer->kind == ANSWER_WAIT && answer->value != 0) {
        push_try_again(self, answer->value);
    } else {
        witness->tried = answer->kind == ANSWER_FAILED ? witness->batch.first : witness->tried;
        try_later(self);
    }
    batch_release(&witness->batch);
    task_wake(&self->task);
}

/* Witnesses can be bad, too. So each attempt takes the next one, and the first follows the last. */
static void read_work(void *ud)
{
    struct push *self = ud;
    struct witness *witness = &self->witness;
    uint64_t first = max_u64(self->batch.first, witness->taken);
    self->error = member_read_ahead(&self->member, max_u64(first, witness->tried), &witness->batch);
    if (self->error == 0 && batch_count(&witness->batch) == 0 && witness->tried > first) {
        self->error = member_read_ahead(&self->member, first, &witness->batch);
    }
}

static bool blames_the_content(long status)
{
    return status == 400 || status == 413 || status == 415 || status == 422;
}

static void was_read(struct push *self)
{
    struct witness *witness = &self->witness;
    bool is_last = self->error == 0 && batch_count(&witness->batch) == 0;
    if (is_last && blames_the_content(witness->status) && !witness->has_buried) {
        bury(self); /* only the receiver's word is left */
    } else if (is_last || self->error != 0 || self->member.is_paused ||
               self->member.epoch != self->batch.epoch || self->context->is_draining) {
        batch_release(&witness->batch);
        try_later(self);
    } else {
        witness->batch.from = witness->batch.first;
        witness->batch.epoch = self->batch.epoch;
        push_send(self, &witness->batch, on_answer);
    }
}

void witness_judge(struct push *self, long status)
{
    struct witness *witness = &self->witness;
    const Railgun__DlqSpec *dlq = self->target.entry->spec->dlq;
    uint32_t most = dlq->has_max_failed ? dlq->max_failed : SPEC_GROUP_DLQ_MAX_FAILED_DEFAULT;
    if (most == 0 || self->batch.failed + 1 < most) {
        push_count_failure(self);
    } else if (witness->vouches && self->batch.first < witness->taken) {
        bury(self);
    } else {
        /* With another status, an outage may have ended: the nearest record keeps the order. */
        witness->tried = status == witness->status ? witness->tried : 0;
        witness->status = status;
        call(self, read_work, was_read);
    }
}

bool witness_was_taken(struct push *self)
{
    struct witness *witness = &self->witness;
    if (batch_count(&self->batch) != 1 || self->batch.first != witness->taken) {
        return false;
    }
    (void) rg_ack(self->member.consumer, witness->taken, witness->taken); /* else it comes again */
    batch_release(&self->batch);
    witness->taken = 0;
    push_note_success(self);
    return true;
}

void witness_note_success(struct push *self)
{
    self->witness = (struct witness){.taken = self->witness.taken};
}
