/* outbox: see the header. Owns targets, outputs, and references to their bytes. Must stay
 * deterministic, and must never drop an output unless an entry says so. */
#include "logd/records/outbox.h"

#include "common/base/err.h"
#include "common/base/hash.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/ranges.h"
#include "common/wire/copier_id.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"

enum { OUTPUT_OVERHEAD_BYTES = 256 }; /* memory of an output besides its batch */

void outbox_init(struct outbox *self, struct outboxes *all)
{
    *self = (struct outbox){.all = all};
    list_init(&self->targets);
}

/* --- finding --- */

struct outbox_target *outbox_find(const struct outbox *self, uint64_t log_group)
{
    return self->index != NULL ? hash64_get(self->index, log_group) : NULL;
}

static struct outbox_output *output_at(const struct outbox_target *target, struct list *node)
{
    return node != &target->outputs ? LIST_ENTRY(node, struct outbox_output, node) : NULL;
}

struct outbox_output *outbox_next(const struct outbox_target *target,
                                  const struct outbox_output *output)
{
    return output_at(target, output->node.next);
}

struct outbox_output *outbox_after(const struct outbox_target *target, uint64_t index)
{
    struct outbox_output *output = output_at(target, target->outputs.next);
    while (output != NULL && output->index <= index) {
        output = outbox_next(target, output);
    }
    return output;
}

static struct outbox_share *share_find(const struct outbox_target *target, uint64_t group_id)
{
    for (size_t i = 0; i < target->share_count; i++) {
        if (target->shares[i].group_id == group_id) {
            return &target->shares[i];
        }
    }
    return NULL;
}

uint64_t outbox_share_bytes(const struct outbox_target *target, uint64_t group_id)
{
    const struct outbox_share *share = share_find(target, group_id);
    return share != NULL ? share->bytes : 0;
}

uint64_t outbox_needed_from(const struct outbox *self)
{
    uint64_t lowest = UINT64_MAX;
    LIST_EACH (const struct outbox_target, target, &self->targets, node) {
        for (size_t i = 0; i < target->share_count; i++) {
            for (unsigned k = 0; k < target->shares[i].rewind_count; k++) {
                lowest = min_u64(lowest, target->shares[i].rewinds[k].floor + 1);
            }
        }
        LIST_EACH (const struct outbox_output, output, &target->outputs, node) {
            lowest = output->group_id != 0 ? min_u64(lowest, output->first) : lowest;
        }
    }
    return lowest;
}

uint64_t outbox_awaited_end(const struct outbox_target *target)
{
    const struct outbox_output *run = LIST_PEEK(&target->kept, struct outbox_output, node);
    uint64_t end = run != NULL ? run->stored_end : UINT64_MAX;
    for (size_t i = 0; i < target->share_count; i++) {
        if (target->shares[i].rewind_count != 0) {
            end = min_u64(end, target->shares[i].rewinds[0].next_offset);
        }
    }
    return end;
}

uint64_t outbox_copied_below(const struct outbox *self)
{
    uint64_t end = UINT64_MAX;
    for (unsigned i = 0; i < self->copier_count; i++) {
        end = min_u64(end, self->copiers[i].end);
    }
    return end;
}

const struct outbox_copier *outbox_find_copier(const struct outbox *self, uint64_t id)
{
    for (unsigned i = 0; i < self->copier_count; i++) {
        if (self->copiers[i].id == id) {
            return &self->copiers[i];
        }
    }
    return NULL;
}

/* --- adding and removing --- */

/* Returns NULL if `id` is no stream ID. */
static struct outbox_target *target_get(struct outbox *self, uint64_t log_group, struct span id,
                                        uint64_t revision)
{
    struct uuid uuid;
    if (log_group == 0 || uuid_from_bytes(id, &uuid) != 0) {
        return NULL;
    }
    struct outbox_target *target = outbox_find(self, log_group);
    if (target == NULL) {
        target = MEM_NEW(struct outbox_target);
        target->outbox = self;
        target->log_group = log_group;
        target->id = uuid;
        list_init(&target->outputs);
        list_init(&target->kept);
        list_push_back(&self->targets, &target->node);
        list_push_back(&self->all->targets, &target->in_all);
        self->index = self->index != NULL ? self->index : hash64_new();
        (void) hash64_put(self->index, log_group, target); /* the key is new */
    }
    target->revision = max_u64(target->revision, revision);
    return target;
}

static struct outbox_share *share_get(struct outbox_target *target, uint64_t group_id)
{
    struct outbox_share *share = share_find(target, group_id);
    if (share == NULL) {
        target->shares = mem_resize(target->shares, target->share_count + 1, sizeof(*share));
        share = &target->shares[target->share_count++];
        *share = (struct outbox_share){.group_id = group_id};
    }
    return share;
}

/* Add `bytes` to all sums. They wrap, so this subtracts, too. */
static void count_bytes(struct outbox *self, struct outbox_target *target, uint64_t group_id,
                        uint64_t bytes)
{
    self->all->bytes += bytes;
    self->bytes += bytes;
    target->bytes += bytes;
    if (group_id != 0) {
        share_get(target, group_id)->bytes += bytes;
    }
}

/* A batch that waits for long must not keep much more memory than its own. */
static struct slice batch_keep(struct payload *owner, struct span batch)
{
    if (owner != NULL && payload_size(owner) <= batch.size + batch.size / 4) {
        return slice_make(owner, batch);
    }
    struct payload *own = payload_copy(batch);
    INVARIANT(own != NULL); /* a committed entry cannot be refused */
    return (struct slice){own, payload_span(own)};
}

static uint64_t memory_of(const struct outbox_output *output)
{
    return output->batch.bytes.size + output->rest.bytes.size + OUTPUT_OVERHEAD_BYTES;
}

static void kept_add(struct outbox *self, struct outbox_target *target, struct outbox_output run)
{
    struct outbox_output *own = mem_copy(&run, sizeof(run));
    list_push_back(&target->kept, &own->node);
    self->kept_bytes += memory_of(own);
    self->all->bytes += memory_of(own); /* the database saves it, like an output that waits */
}

/* Drop the runs that are uploaded, and those that exceed the limit. */
static void kept_drop(struct outbox *self, struct outbox_target *target, uint64_t uploaded)
{
    LIST_EACH (struct outbox_output, run, &target->kept, node) {
        if (run->stored_end > uploaded && self->kept_bytes <= OUTBOX_KEPT_BYTES_MAX) {
            break;
        }
        self->kept_bytes -= memory_of(run);
        self->all->bytes -= memory_of(run);
        list_remove(&run->node);
        slice_release(&run->batch);
        mem_free(run);
    }
}

/* `item` is a TxnOutput, in `owner` if that is not NULL. `output` has what the item may lack. */
static int output_add(struct outbox *self, struct payload *owner, struct span item,
                      struct outbox_output output, uint64_t revision)
{
    struct txn_output_view view;
    int error = txn_output_view_read(item, &view);
    output.count = view.count;
    output.index = view.has_index ? view.index : output.index;
    output.group_id = view.has_group_id ? view.group_id : output.group_id;
    output.floor = view.has_floor ? view.floor : output.floor;
    output.first = view.has_first ? view.first : output.first;
    output.last = view.has_last ? view.last : output.last;
    revision = view.has_revision ? view.revision : revision;
    bool is_good = error == 0 && view.batch.size != 0 && output.index != 0;
    struct outbox_target *target =
        is_good ? target_get(self, view.log_group, view.stream_id, revision) : NULL;
    if (target == NULL ||
        (!list_is_empty(&target->outputs) &&
         LIST_ENTRY(target->outputs.previous, struct outbox_output, node)->index >= output.index)) {
        return ERR_BAD_FORMAT;
    }
    struct outbox_output *own = MEM_NEW(struct outbox_output);
    *own = output;
    own->batch = batch_keep(owner, view.batch);
    own->key_offset = view.key_offset;
    own->rest = view.rest.size != 0 ? batch_keep(owner, view.rest) : (struct slice){0};
    list_push_back(&target->outputs, &own->node);
    count_bytes(self, target, own->group_id, memory_of(own));
    return 0;
}

static void output_remove(struct outbox *self, struct outbox_target *target,
                          struct outbox_output *output)
{
    count_bytes(self, target, output->group_id, 0 - memory_of(output));
    list_remove(&output->node);
    slice_release(&output->batch);
    slice_release(&output->rest);
    mem_free(output);
}

/* Remove the shares that say nothing, and the target if nothing is left. */
static void target_prune(struct outbox *self, struct outbox_target *target)
{
    size_t kept = 0;
    for (size_t i = 0; i < target->share_count; i++) {
        if (target->shares[i].bytes != 0 || target->shares[i].rewind_count != 0) {
            target->shares[kept++] = target->shares[i];
        }
    }
    target->share_count = kept;
    if (kept == 0 && list_is_empty(&target->outputs) && list_is_empty(&target->kept)) {
        (void) hash64_remove(self->index, target->log_group); /* returns the target */
        list_remove(&target->node);
        list_remove(&target->in_all);
        mem_free(target->shares);
        mem_free(target);
    }
}

void outbox_clear(struct outbox *self)
{
    LIST_EACH (struct outbox_target, target, &self->targets, node) {
        LIST_EACH (struct outbox_output, output, &target->outputs, node) {
            output_remove(self, target, output);
        }
        kept_drop(self, target, UINT64_MAX);
        target->share_count = 0;
        target_prune(self, target);
    }
    self->dropped = 0;
    self->copier_count = 0;
    mem_free(self->copiers);
    self->copiers = NULL;
    hash64_destroy(&self->index);
    ranges_destroy(&self->fed);
}

/* --- applying --- */

/* Two are enough: the first one does not grow, so it is uploaded in the end. */
static void rewind_add(struct outbox_share *share, struct outbox_rewind rewind)
{
    struct outbox_rewind *newest = &share->rewinds[share->rewind_count == 2];
    if (share->rewind_count == 0 ||
        (share->rewind_count == 1 && newest->next_offset != rewind.next_offset)) {
        share->rewinds[share->rewind_count++] = rewind;
        return;
    }
    newest->floor = min_u64(newest->floor, rewind.floor);
    newest->next_offset = max_u64(newest->next_offset, rewind.next_offset);
}

static void rewinds_drop(struct outbox_share *share, uint64_t uploaded)
{
    while (share->rewind_count != 0 && share->rewinds[0].next_offset <= uploaded) {
        share->rewinds[0] = share->rewinds[1];
        share->rewind_count--;
    }
}

/* `fed_end`: the target's end after the outputs before these. */
static void target_apply(struct outbox *self, struct outbox_target *target,
                         const struct outbox_stored *stored, uint64_t fed_end)
{
    struct outbox_output *output;
    uint64_t uploaded = stored->is_removed ? UINT64_MAX : stored->uploaded;
    for (size_t i = 0; i < target->share_count; i++) {
        rewinds_drop(&target->shares[i], uploaded);
    }
    while ((output = outbox_after(target, 0)) != NULL && output->index <= stored->index) {
        if (output->group_id != 0 && stored->next_offset > uploaded) {
            rewind_add(share_get(target, output->group_id),
                       (struct outbox_rewind){output->floor, stored->next_offset});
        }
        if (stored->keeps && stored->next_offset > uploaded) {
            kept_add(self, target,
                     (struct outbox_output){.index = output->index,
                                            .stored_from = fed_end,
                                            .stored_end = stored->next_offset,
                                            .count = output->count,
                                            .batch = slice_ref(&output->batch)});
        }
        self->dropped += stored->is_removed ? output->count : 0;
        output_remove(self, target, output);
    }
    kept_drop(self, target, uploaded);
    target_prune(self, target);
}

static void fed_raise(struct outbox *self, uint64_t log_group, uint64_t end)
{
    struct range known;
    if (log_group == 0 || log_group == UINT64_MAX || end <= 1) {
        return;
    }
    self->fed = self->fed != NULL ? self->fed : ranges_new();
    if (ranges_find(self->fed, log_group, &known) ? known.value < end
                                                  : ranges_total(self->fed) < OUTBOX_FED_MAX) {
        ranges_set(self->fed, log_group, log_group, end);
    }
}

static uint64_t fed_end_of(const struct outbox *self, uint64_t log_group)
{
    struct range known;
    return self->fed != NULL && ranges_find(self->fed, log_group, &known) ? known.value : 0;
}

/* `item` is a Rewind. */
static int mark_add(struct outbox *self, struct span item)
{
    struct rewind_view view = rewind_view(item);
    struct outbox_target *target = target_get(self, view.log_group, view.stream_id, view.revision);
    if (target == NULL) {
        return ERR_BAD_FORMAT;
    }
    rewind_add(share_get(target, view.group_id),
               (struct outbox_rewind){view.floor, view.next_offset});
    return 0;
}

/* The one that has advanced last goes last. */
static void copier_set(struct outbox *self, const struct copier_view *copier)
{
    unsigned others = 0; /* of the same user */
    for (unsigned i = 0; i < self->copier_count; i++) {
        uint64_t id = self->copiers[i].id;
        others += id != copier->id && copier_ids_have_same_user(id, copier->id);
    }
    bool lacks_room = others >= OUTBOX_COPIERS_MAX && copier->end != 0;
    unsigned kept = 0;
    for (unsigned i = 0; i < self->copier_count; i++) {
        if (lacks_room && copier_ids_have_same_user(self->copiers[i].id, copier->id)) {
            lacks_room = false;
        } else if (self->copiers[i].id != copier->id) {
            self->copiers[kept++] = self->copiers[i];
        }
    }
    if (copier->end != 0) {
        self->copiers = mem_resize(self->copiers, kept + 1, sizeof(*self->copiers));
        self->copiers[kept++] = (struct outbox_copier){.id = copier->id, .end = copier->end};
    }
    self->copier_count = kept;
}

static void forwarded_apply(struct outbox *self, struct forwarded_view item)
{
    uint64_t fed_end = fed_end_of(self, item.log_group);
    fed_raise(self, item.log_group, item.next_offset);
    struct outbox_stored stored = {
        .index = item.index,
        .next_offset = item.next_offset,
        .uploaded = item.uploaded,
        .is_removed = item.is_removed,
        .keeps = item.keeps,
    };
    struct outbox_target *target = outbox_find(self, item.log_group);
    if (target != NULL) {
        target_apply(self, target, &stored, fed_end);
    }
}

void outbox_apply_forwarded(struct outbox *self, struct span entry)
{
    struct entry_acks_view view = entry_acks_view(entry);
    VIEW_EACH (entry_acks__of_group, acks, view.groups) {
        VIEW_EACH (buried, letters, acks.buried) {
            uint64_t end = letters.dlq_first + (letters.last - letters.first) + 1;
            fed_raise(self, letters.dlq_log_group, letters.dlq_first != 0 ? end : 0);
        }
    }
    VIEW_EACH (rewind, mark, view.moved) {
        (void) mark_add(self, mark.encoded); /* one without a target says nothing */
    }
    VIEW_EACH (copier, copier, view.copiers) {
        copier_set(self, &copier);
    }
    VIEW_EACH (forwarded, item, view.forwarded) {
        forwarded_apply(self, item);
    }
}

int outbox_apply_txn(struct outbox *self, uint64_t index, const struct slice *entry)
{
    struct entry_acks__of_group_view acks;
    struct span item;
    struct entry_txn_view txn;
    int error = entry_txn_view_read(entry->bytes, &txn);
    if (error != 0 || entry_acks__of_group_view_read(txn.acks, &acks) != 0 ||
        (acks.acked.count == 0 && !txn.has_remove &&
         !txn_output_view(view_last_bytes(txn.outputs)).has_rest)) {
        return ERR_BAD_FORMAT;
    }
    if (txn.has_decided) {
        forwarded_apply(self, forwarded_view(txn.decided));
    }
    struct outbox_output output = {.index = index, .group_id = acks.group_id, .floor = txn.floor};
    output.last = offset_range_view(view_last_bytes(acks.acked)).last;
    output.first = view_next_bytes(&acks.acked, &item) ? offset_range_view(item).first : 0;
    while (error == 0 && view_next_bytes(&txn.outputs, &item)) {
        error = output_add(self, entry->owner, item, output, txn.revision);
    }
    return error;
}

void outbox_forget_group(struct outbox *self, uint64_t group_id)
{
    LIST_EACH (struct outbox_target, target, &self->targets, node) {
        struct outbox_share *share = share_find(target, group_id);
        if (share == NULL) {
            continue;
        }
        LIST_EACH (struct outbox_output, output, &target->outputs, node) {
            output->group_id = output->group_id == group_id ? 0 : output->group_id;
        }
        *share = (struct outbox_share){0};
        target_prune(self, target);
    }
}

/* --- for the leader --- */

struct outbox_stored outbox_read_answer(struct span forward_ok, uint64_t last)
{
    struct forward_ok_view ok = forward_ok_view(forward_ok);
    /* A higher index may be of entries that a damaged log has lost, and now has others for. */
    return (struct outbox_stored){
        .index = min_u64(ok.received, last),
        .next_offset = ok.next_offset,
        .uploaded = ok.uploaded,
    };
}

void outbox_append_stored(const struct outbox_target *target, const struct outbox_stored *stored,
                          uint32_t field, struct buf *out)
{
    size_t item = pb_begin(out, field);
    VIEW_WRITE(out, forwarded, WITH(log_group, target->log_group),
               WITH(stream_id, uuid_span(&target->id)), WITH(index, stored->index),
               WITH(next_offset, stored->next_offset), WITH(uploaded, stored->uploaded),
               WITH(is_removed, stored->is_removed), .keeps = stored->keeps);
    pb_end(out, item);
}

/* --- saving --- */

static void write_output(const struct outbox_target *target, const struct outbox_output *output,
                         bool has_batch, struct buf *out)
{
    size_t item =
        pb_begin(out, output->stored_end != 0 ? STREAM_STATE__KEPT_RUNS : STREAM_STATE__OUTBOX);
    VIEW_WRITE(out, txn_output, WITH(log_group, target->log_group),
               WITH(stream_id, uuid_span(&target->id)), WITH(count, output->count),
               WITH(index, output->index), WITH(revision, target->revision),
               WITH(group_id, output->group_id), WITH(floor, output->floor),
               WITH(first, output->first), WITH(last, output->last),
               .stored_from = output->stored_from, .stored_end = output->stored_end);
    if (has_batch) {
        VIEW_WRITE(out, txn_output, .key_offset = output->key_offset, .rest = output->rest.bytes);
        pb_append_bytes(out, TXN_OUTPUT__BATCH, output->batch.bytes);
    }
    pb_end(out, item);
}

/* Of the group's outputs, write only the one with the lowest floor. */
static void write_lowest(const struct outbox_target *target, uint64_t group_id, struct buf *out)
{
    const struct outbox_output *lowest = NULL;
    LIST_EACH (const struct outbox_output, output, &target->outputs, node) {
        if (output->group_id == group_id && (lowest == NULL || output->floor < lowest->floor)) {
            lowest = output;
        }
    }
    if (lowest != NULL) {
        write_output(target, lowest, false, out);
    }
}

static void write_rewinds(const struct outbox_target *target, const struct outbox_share *share,
                          struct buf *out)
{
    for (unsigned i = 0; i < share->rewind_count; i++) {
        VIEW_WRITE(out, stream_state,
                   WITH_MESSAGE(rewinds, rewind, WITH(log_group, target->log_group),
                                WITH(stream_id, uuid_span(&target->id)),
                                WITH(group_id, share->group_id),
                                WITH(floor, share->rewinds[i].floor),
                                WITH(next_offset, share->rewinds[i].next_offset),
                                WITH(revision, target->revision)));
    }
}

void outbox_write(const struct outbox *self, bool has_batches, struct buf *out)
{
    LIST_EACH (const struct outbox_target, target, &self->targets, node) {
        for (size_t i = 0; i < target->share_count; i++) {
            write_rewinds(target, &target->shares[i], out);
            if (!has_batches) {
                write_lowest(target, target->shares[i].group_id, out);
            }
        }
        LIST_EACH (const struct outbox_output, run, &target->kept, node) {
            write_output(target, run, true, out);
        }
        for (const struct outbox_output *output = outbox_after(target, 0);
             has_batches && output != NULL; output = outbox_next(target, output)) {
            write_output(target, output, true, out);
        }
    }
    RANGE_EACH (run, self->fed) {
        for (uint64_t at = run.first; has_batches && at <= run.last; at++) {
            VIEW_WRITE(out, stream_state,
                       WITH_MESSAGE(fed, forwarded, .log_group = at, .next_offset = run.value));
        }
    }
    for (unsigned i = 0; i < self->copier_count; i++) {
        VIEW_WRITE(
            out, stream_state,
            WITH_MESSAGE(copiers, copier, .id = self->copiers[i].id, .end = self->copiers[i].end));
    }
    VIEW_WRITE(out, stream_state, .outputs_dropped = self->dropped);
}

static int read_kept(struct outbox *self, struct span item)
{
    struct txn_output_view view = txn_output_view(item);
    struct outbox_target *target =
        view.batch.size != 0 && view.stored_end != 0
            ? target_get(self, view.log_group, view.stream_id, view.revision)
            : NULL;
    if (target == NULL) {
        return ERR_BAD_FORMAT;
    }
    kept_add(self, target,
             (struct outbox_output){.index = view.index,
                                    .stored_from = view.stored_from,
                                    .stored_end = view.stored_end,
                                    .count = view.count,
                                    .batch = batch_keep(NULL, view.batch)});
    return 0;
}

int outbox_read(struct outbox *self, struct span state)
{
    struct stream_state_view view = stream_state_view(state);
    int error = 0;
    outbox_clear(self);
    /* This keeps the order of the targets, in which they are written again. */
    VIEW_EACH_ITEM (stream_state, item, &view) {
        if (error == 0 && item.list == &view.outbox) {
            error = output_add(self, NULL, item.bytes, (struct outbox_output){0}, 0);
        } else if (error == 0 && item.list == &view.rewinds) {
            error = mark_add(self, item.bytes);
        } else if (error == 0 && item.list == &view.kept_runs) {
            error = read_kept(self, item.bytes);
        }
    }
    VIEW_EACH (copier, copier, stream_state_view(state).copiers) {
        copier_set(self, &copier);
    }
    VIEW_EACH (forwarded, item, stream_state_view(state).fed) {
        fed_raise(self, item.log_group, item.next_offset);
    }
    self->dropped = view.outputs_dropped;
    return error;
}
