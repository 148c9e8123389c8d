/* saved_moves: see the header. Owns nothing. In doubt, a message must come twice. */
#include "adminctl/store/saved_moves.h"

#include <inttypes.h>

#include "common/base/minmax.h"
#include "common/schedule/timer_record.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/rewind.h"

#include "adminctl/backup/dead_list.h"
#include "adminctl/backup/rebuild.h"
#include "adminctl/backup/refill.h"
#include "adminctl/base/ctl.h"

enum { REMOVED_BYTES = 64 << 10 }; /* of the offsets in one request */

/* --- setting groups back --- */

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

/* A stream that this cluster has had all along counts as it is here. */
static uint64_t restored_end(const struct lost_stream *target)
{
    return target->is_read ? target->backup.next_offset : target->end;
}

static uint64_t end_of(void *ud, struct span stream_id)
{
    const struct lost_stream *target = find(ud, stream_id);
    return target != NULL ? restored_end(target) : 0;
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

/* The same for the dead letters that the group lists. Those without a copy leave the list. */
static uint64_t floor_of_dead_list(struct backup_group *group, const struct targets *targets)
{
    struct ranges *used = dead_list_log_groups(group);
    uint64_t floor = UINT64_MAX;
    struct range found;
    for (size_t i = 0; i < targets->count && ranges_count(used) != 0; i++) {
        const struct lost_stream *target = &targets->all[i];
        if (target->log_group != 0 && ranges_find(used, target->log_group, &found)) {
            floor = min_u64(floor, dead_list_cut(group, target->log_group, restored_end(target)));
        }
    }
    ranges_destroy(&used);
    return floor;
}

/* The message after `floor` is one that the group has moved. Returns 0 if the stream still has it.
 * Otherwise, nothing says which of the later removed ones were moved, too. */
static uint64_t count_lost(const struct lost_stream *source, const struct backup_group *group,
                           uint64_t floor)
{
    const struct backup *backup = &source->backup;
    const struct offset_set *removed = &source->removed.chosen;
    if (floor == UINT64_MAX ||
        (floor + 1 >= backup->first_offset && !offset_set_has(removed, floor + 1))) {
        return 0;
    }
    uint64_t first = max_u64(floor + 1, backup->first_offset);
    uint64_t count = first - (floor + 1) + offset_set_count(removed, first, backup->next_offset);
    ctl_note(
        "warning: stream '%s': outputs or dead letters of group '%s' may be missing, and up to "
        "%" PRIu64 " of their inputs were removed, from offset %" PRIu64 " on",
        source->path, group->name, count, floor + 1);
    return count;
}

/* Remove the finished messages that the stream has kept, below `end`. */
static int remove_kept(struct ctl *ctl, struct lost_stream *source, uint64_t end)
{
    const struct backup *backup = &source->backup;
    LOCAL_OFFSET_SET(kept);
    struct range run;
    int result = 0;
    /* with fewer, more are repeated */
    (void) offset_set_read(&kept, stream_state_view(buf_span(&source->outbox)).kept);
    end = min_u64(end, backup->next_offset);
    offset_set_add_from(&source->removed.chosen, &kept, backup->first_offset, end);
    for (uint64_t from = backup->first_offset; result == 0 && !source->is_open &&
                                               offset_set_find_from(&kept, from, &run) &&
                                               run.first < end;) {
        LOCAL_BUF(request);
        uint64_t next = backup->next_offset;
        size_t begin = pb_begin(&request, RESTORE__REMOVED);
        from = offset_set_write(&kept, from, end, REMOVED_BYTES, &request);
        pb_end(&request, begin);
        result = rebuild_send(ctl, backup->name, &source->id, buf_span(&request), &next);
    }
    return result;
}

int lost_moves_rewind(struct ctl *ctl, struct lost_stream *source, const struct lost_stream *all,
                      size_t count, uint64_t *lost)
{
    struct targets targets = {all, count};
    uint64_t lowest = UINT64_MAX - 1;
    *lost += source->timers.changes;
    for (size_t i = 0; i < source->backup.group_count; i++) {
        struct backup_group *group = &source->backup.groups[i];
        uint64_t floor = rewind_floor(buf_span(&source->outbox), group->id, end_of, &targets);
        floor = min_u64(floor, floor_without_target(source, group->id, &targets));
        floor = min_u64(floor, floor_of_dead_list(group, &targets));
        *lost += count_lost(source, group, floor);
        floor = max_u64(floor, source->backup.first_offset - 1);
        if (floor < group->position && !source->is_open) {
            ctl_note(
                "stream '%s': group '%s' gets the messages %" PRIu64 " to %" PRIu64
                " again, because the store may lack their outputs or dead letters. Some may be "
                "published twice",
                source->path, group->name, floor + 1, group->position);
        }
        group->position = min_u64(group->position, floor);
        lowest = min_u64(lowest, floor);
    }
    return remove_kept(ctl, source, lowest + 1);
}

/* --- runs, and outputs that waited --- */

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
    if (output->has_rest) {
        return true; /* the inputs of an append that waits are not acknowledged */
    }
    for (size_t i = 0; i < backup->group_count; i++) {
        if (backup->groups[i].id == output->group_id) {
            return first > backup->groups[i].position && first >= backup->first_offset &&
                   output->last < backup->next_offset && source->holes == 0 &&
                   offset_set_count(&source->removed.chosen, first, output->last + 1) == 0;
        }
    }
    return false;
}

struct appending {
    const struct lost_stream *target;
    struct refill refill;
    struct chunk_batch batch;
};

static void append_lacking(struct appending *self, const struct lost_stream *source,
                           struct view_list outputs)
{
    const struct backup *backup = &self->target->backup;
    struct chunk_batch *batch = &self->batch;
    uint64_t received = outputs.count != 0 ? received_index(self->target, source) : 0;
    VIEW_EACH (txn_output, output, outputs) {
        bool has_it = output.index <= received ||
                      (output.stored_end != 0 && output.stored_end <= backup->next_offset);
        LOCAL_BUF(stamped);
        batch->batch = output.batch;
        batch->count = output.count;
        batch->ts_us = max_u64(batch->ts_us, source->time_us);
        if (!span_equal(output.stream_id, uuid_span(&backup->stream_id)) ||
            output.batch.size == 0 || has_it || is_made_again(source, &output)) {
            continue;
        }
        if (backup_timers_of(backup).size != 0) { /* otherwise they would never be due */
            timer_batch_stamp(output.batch, batch->ts_us, &stamped);
            batch->batch = buf_span(&stamped);
        }
        batch->base += refill_add(&self->refill, batch) ? batch->count : 0;
    }
}

/* A command that is repeated gives the outputs the same offsets, so it sends only the rest. */
int lost_moves_send(struct ctl *ctl, const struct lost_stream *target,
                    const struct lost_stream *all, size_t count)
{
    const struct backup *backup = &target->backup;
    struct appending self = {.target = target,
                             .refill = {.ctl = ctl,
                                        .name = backup->name,
                                        .id = &target->id,
                                        .next = max_u64(target->end, backup->next_offset)},
                             .batch = {.base = backup->next_offset, .ts_us = target->end_us}};
    for (const struct lost_stream *source = all; source < all + count; source++) {
        if (source->outbox.size != 0) {
            struct stream_state_view state = stream_state_view(buf_span(&source->outbox));
            append_lacking(&self, source, state.kept_runs);
            append_lacking(&self, source, state.outbox);
        }
    }
    int result = refill_end(&self.refill);
    if (result == 0 && self.batch.base != backup->next_offset) {
        ctl_note("stream '%s' gets %" PRIu64 " %soutputs of transactions that waited for it",
                 target->path, self.batch.base - backup->next_offset,
                 backup->spec->timers ? "runs of timers or " : "");
    }
    return result;
}
