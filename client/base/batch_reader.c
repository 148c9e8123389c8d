/* batch_reader: reads the records of a batch with their offset, time and attempt. Copies nothing;
 * owns a reference to the bytes. */
#include "client/base/batch_reader.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/wire/batch.h"

static void walk_next_mark(struct walk *self)
{
    struct span bytes;
    self->has_mark =
        view_next_bytes(&self->marks, &bytes) && time_mark_view_check(bytes, &self->mark) == 0;
}

static void walk_next_redelivered(struct walk *self)
{
    struct span bytes;
    self->has_redelivered = view_next_bytes(&self->redeliveries, &bytes) &&
                            redelivered_view_check(bytes, &self->redelivered) == 0;
}

void walk_open(struct walk *self, struct slice *body, const struct hot_delivery *delivery,
               enum walk_source source)
{
    INVARIANT(self->owner.owner == NULL);

    *self = (struct walk){
        .owner = *body,
        .rest = delivery->batch,
        .offset = delivery->base_offset,
        .left = delivery->count,
        .skips = hot_runs_of(delivery).skips,
        .source = source,
        .epoch = delivery->epoch,
        .marks = delivery->times,
        .redeliveries = delivery->redelivered,
    };
    *body = (struct slice){0};
    walk_next_mark(self);
    walk_next_redelivered(self);
}

void walk_close(struct walk *self)
{
    slice_release(&self->owner);
    *self = (struct walk){0};
}

struct hot_runs walk_runs(const struct walk *self)
{
    return (struct hot_runs){self->offset, self->left, self->skips};
}

static void walk_attempt(struct walk *self, struct rg_record *record)
{
    while (self->has_redelivered && self->redelivered.last < record->offset) {
        walk_next_redelivered(self);
    }
    if (self->has_redelivered && self->redelivered.first <= record->offset) {
        record->attempt = self->redelivered.attempt;
        record->failed = self->redelivered.failed;
    }
}

int walk_next(struct walk *self, struct rg_record *ret_record)
{
    struct batch_record record;
    if (self->left == 0) {
        return self->rest.size == 0 ? 0 : ERR_PROTOCOL;
    }
    if (batch_next(&self->rest, &record) != 1) {
        return ERR_PROTOCOL;
    }
    while (self->has_mark && self->mark.after <= self->done) {
        self->ts_us = self->mark.ts_us;
        walk_next_mark(self);
    }
    *ret_record = (struct rg_record){
        .offset = self->offset,
        .ts_us = self->ts_us,
        .payload = {record.payload.data, record.payload.size},
        .id = {record.id.data, record.id.size},
        .key = {record.key.data, record.key.size},
        .raw = {record.raw.data, record.raw.size},
    };
    if (self->source == WALK_DELIVER) {
        ret_record->attempt = 1;
        ret_record->epoch = self->epoch;
        walk_attempt(self, ret_record);
    }
    self->offset += 1 + (self->skips.size != 0 ? hot_skip_take(&self->skips) : 0);
    self->done++;
    self->left--;
    return 1;
}
