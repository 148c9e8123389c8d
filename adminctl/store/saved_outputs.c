/* saved_outputs: see the header. Owns nothing. */
#include "adminctl/store/saved_outputs.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/wire/log.view.h"
#include "common/wire/rewind.h"

#include "adminctl/backup/refill.h"
#include "adminctl/base/ctl.h"

struct targets {
    const struct lost_stream *all;
    size_t count;
};

static const struct lost_stream *find(const struct targets *self, struct span stream_id)
{
    for (size_t i = 0; i < self->count; i++) {
        if (span_equal(uuid_span(&self->all[i].backup.stream_id), stream_id)) {
            return &self->all[i];
        }
    }
    return NULL;
}

static uint64_t end_of(void *ud, struct span stream_id)
{
    const struct lost_stream *target = find(ud, stream_id);
    return target != NULL ? target->backup.next_offset : 0;
}

/* The same as rewind_floor, for outputs whose target is not restored together with the source. */
static uint64_t floor_without_target(const struct lost_stream *source, uint64_t group_id,
                                     const struct targets *targets)
{
    uint64_t floor = UINT64_MAX;
    VIEW_EACH (txn_output, output, stream_state_view(buf_span(&source->outbox)).outbox) {
        if (output.group_id != group_id) {
            continue;
        }
        const struct lost_stream *target = find(targets, output.stream_id);
        if (target == NULL || (target->is_open && !source->is_open)) {
            floor = min_u64(floor, output.floor);
        }
    }
    return floor;
}

uint64_t lost_rewind(struct lost_stream *source, const struct lost_stream *all, size_t count)
{
    struct targets targets = {all, count};
    uint64_t removed = source->backup.first_offset - 1;
    uint64_t lacking = 0;
    for (size_t i = 0; i < source->backup.group_count; i++) {
        struct backup_group *group = &source->backup.groups[i];
        uint64_t floor = rewind_floor(buf_span(&source->outbox), group->id, end_of, &targets);
        floor = min_u64(floor, floor_without_target(source, group->id, &targets));
        if (floor < removed) {
            lacking++;
            ctl_note("stream '%s': outputs of group '%s' may be missing, and their inputs %" PRIu64
                     " to %" PRIu64 " were removed",
                     source->path, group->name, floor + 1, removed);
        }
        floor = max_u64(floor, removed);
        if (floor < group->position && !source->is_open) {
            ctl_note(
                "stream '%s': group '%s' gets the messages %" PRIu64 " to %" PRIu64
                " again, because the store may lack their outputs. Some may be published twice",
                source->path, group->name, floor + 1, group->position);
        }
        group->position = min_u64(group->position, floor);
    }
    return lacking;
}

/* --- outputs that waited --- */

/* The last transaction of the source whose outputs are among the target's records. */
static uint64_t received_index(const struct lost_stream *target, const struct lost_stream *source)
{
    VIEW_EACH (received, received, stream_state_view(buf_span(&target->outbox)).received) {
        if (target->is_whole && span_equal(received.sender, uuid_span(&source->sender))) {
            return received.index;
        }
    }
    return 0;
}

/* Does the group get all inputs of this output again? */
static bool is_made_again(const struct lost_stream *source, const struct txn_output_view *output)
{
    const struct backup *backup = &source->backup;
    uint64_t first = output->first;
    for (size_t i = 0; i < backup->group_count; i++) {
        if (backup->groups[i].id == output->group_id) {
            return first > backup->groups[i].position && first >= backup->first_offset &&
                   output->last < backup->next_offset && source->holes == 0 &&
                   offset_set_count(&source->removed.chosen, first, output->last + 1) == 0;
        }
    }
    return false;
}

/* Each run gives the outputs the same offsets, so one that is repeated sends only the rest. */
int lost_outputs_send(struct ctl *ctl, const struct lost_stream *target,
                      const struct lost_stream *all, size_t count)
{
    const struct backup *backup = &target->backup;
    struct refill refill = {.ctl = ctl,
                            .name = backup->name,
                            .id = &target->id,
                            .next = max_u64(target->end, backup->next_offset)};
    struct chunk_batch batch = {.base = backup->next_offset, .ts_us = target->end_us};
    for (const struct lost_stream *source = all; source < all + count; source++) {
        uint64_t received = source->outbox.size != 0 ? received_index(target, source) : 0;
        VIEW_EACH (txn_output, output, stream_state_view(buf_span(&source->outbox)).outbox) {
            batch.batch = output.batch;
            batch.count = output.count;
            batch.ts_us = max_u64(batch.ts_us, source->time_us);
            if (span_equal(output.stream_id, uuid_span(&backup->stream_id)) &&
                batch.batch.size != 0 && output.index > received &&
                !is_made_again(source, &output) && refill_add(&refill, &batch)) {
                batch.base += batch.count;
            }
        }
    }
    int result = refill_end(&refill);
    if (result == 0 && batch.base != backup->next_offset) {
        ctl_note("stream '%s' gets %" PRIu64 " %soutputs of transactions that waited for it",
                 target->path, batch.base - backup->next_offset,
                 backup->spec->timers ? "runs of timers or " : "");
    }
    return result;
}
