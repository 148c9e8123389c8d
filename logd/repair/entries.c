/* entries: see the header. Changes nothing in the stream. Must never put a group beyond the
 * stream's end. */
#include "logd/repair/entries.h"

#include "common/wire/log.pb-c.h"
#include "common/wire/rewind.h"
#include "logd/consumers/groups.h"
#include "logd/group/epoch.h"
#include "logd/group/limits.h"
#include "logd/stream/body.h"

enum { LETTERS_BYTES = 128 << 10 }; /* of dead letters in one entry */

/* Returns the payload of a new entry; valid until the next call. */
static struct buf *add(struct repair_entries *self, uint8_t kind, uint64_t ts_us)
{
    self->items = mem_resize(self->items, self->count + 1, sizeof(*self->items));
    self->items[self->count] = (struct repair_entry){.kind = kind, .ts_us = ts_us};
    return &self->items[self->count++].payload;
}

void repair_entries_release(struct repair_entries *self)
{
    for (size_t i = 0; i < self->count; i++) {
        buf_release(&self->items[i].payload);
    }
    mem_free(self->items);
    *self = (struct repair_entries){0};
}

/* `stored` is the configuration of a newer head, or empty. Its records must not meet older
 * limits. */
static void add_config(struct repair_entries *self, const struct stream *stream, struct span stored,
                       const struct placed_repair *repair)
{
    struct buf *out = add(self, LOG_KIND_CONFIG, 0);
    /* The catalogue's configuration is not wanted if it is older than the stream's. */
    struct span own = buf_span(stream->wanted.size != 0 ? &stream->wanted : &stream->config);
    buf_append(out,
               entry_config_view(stored).version > entry_config_view(own).version ? stored : own);
    if (!span_equal(entry_config_view(buf_span(out)).sender_id, uuid_span(&repair->sender_id))) {
        VIEW_WRITE(out, entry_config, WITH(sender_id, uuid_span(&repair->sender_id)),
                   WITH(repairs, repair->count));
    }
}

/* --- records --- */

/* Where the stream is after the entries so far. */
struct progress {
    uint64_t next_offset;
    uint64_t shipped_end;
    uint64_t ts_us; /* of the last record */
};

/* Records that the replica lacks are read from the object. */
static int add_object(struct repair_entries *self, const struct uuid *id, struct saved_piece piece,
                      struct progress *at)
{
    LOCAL_BUF(head);
    int error = 0;
    if (piece.end > at->next_offset) {
        at->ts_us = piece.object.last_ts_us = max_u64(at->ts_us, piece.object.last_ts_us);
        if (piece.state == SAVED_MISSING && piece.object.first < at->next_offset) {
            piece.object.first = at->next_offset; /* do not hide records that are here */
        }
        error = saved_piece_head(&piece, id, &head);
        at->next_offset = piece.end;
    }
    struct shipped_upload upload = {.from = max_u64(piece.from, at->shipped_end),
                                    .end = piece.end,
                                    .mark = piece.object.mark,
                                    .stream = &piece.object.stream,
                                    .head = buf_span(&head)};
    shipped_put_entry(&upload, add(self, LOG_KIND_SHIPPED, head.size != 0 ? at->ts_us : 0));
    at->shipped_end = piece.end;
    return error;
}

/* The records that the replica lacks become entries again. */
static int add_batches(struct repair_entries *self, const struct saved_batches *batches,
                       struct progress *at)
{
    for (size_t i = 0; i < batches->count; i++) {
        struct chunk_batch rest = saved_batches_at(batches, i);
        LOCAL_BUF(plain);
        if (rest.base > at->next_offset ||
            chunk_batch_cut_any(&rest, at->next_offset, UINT64_MAX, &plain) != 0) {
            return ERR_OUT_OF_RANGE;
        }
        if (rest.count != 0) {
            uint8_t kind = rest.batch.size == 0 ? LOG_KIND_BLANK : LOG_KIND_BATCH;
            buf_append(add(self, kind, rest.ts_us), rest.batch);
            self->items[self->count - 1].base = rest.base;
            self->items[self->count - 1].count = rest.count;
            at->ts_us = max_u64(at->ts_us, rest.ts_us);
            at->next_offset += rest.count;
        }
    }
    return 0;
}

static int add_piece(struct repair_entries *self, const struct uuid *id,
                     const struct stored_piece *piece, struct progress *at)
{
    const struct saved_copy *copy = &piece->copy;
    bool begins_in_store = copy->batches.count != 0 && copy->before.end > at->next_offset;
    int error = begins_in_store ? add_object(self, id, copy->before, at) : 0;
    error = error == 0 ? add_batches(self, &copy->batches, at) : error;
    return error == 0 ? add_object(self, id, piece->saved, at) : error;
}

/* A set from before an earlier repair says nothing about the replica's own records. */
static void add_removed(struct repair_entries *self, const struct stream *stream,
                        const struct saved_set *set, const struct placed_repair *repair,
                        bool knows_more)
{
    LOCAL_OFFSET_SET(all);
    offset_set_add_from(&all, &set->chosen, 0, set->end);
    (void) saved_set_add_aborted(
        set, knows_more ? stream_stable_offset(stream) : stream->next_offset, &all);
    uint64_t from = set->repairs + 1 < repair->count ? stream->next_offset : 0;
    for (struct range run; offset_set_find_from(&all, from, &run);) {
        LOCAL_BUF(offsets);
        from = offset_set_write(&all, from, set->end, REMOVAL_ENTRY_BYTES, &offsets);
        struct buf *out = add(self, LOG_KIND_REMOVE, 0);
        /* each of them may have been a tombstone */
        VIEW_WRITE(out, entry_remove, WITH(offsets, buf_span(&offsets)),
                   .forgotten_below = removal_last_of(buf_span(&offsets)) + 1);
    }
}

/* Is the store's state a later one of the replica's own history, or of a repair that kept all of
 * it? */
static bool store_knows_more(const struct stream *stream, const struct stored_stream *stored)
{
    struct stream_state_view state = stored_state(stored);
    struct entry_config_view config = entry_config_view(state.config);
    return span_equal(config.sender_id, entry_config_view(buf_span(&stream->config)).sender_id)
               ? state.applied_index > stream->applied_index
               : config.repairs > stream->repairs && state.next_offset >= stream->next_offset;
}

/* End the replica's open transactions. If the store knows more, add_removed has removed the records
 * that it does not show as committed. The others stay. */
static void add_ends(struct repair_entries *self, const struct stream *stream, bool knows_more)
{
    LIST_EACH (struct producer_txn, each, &stream->txns.open, node) {
        struct buf *out = add(self, LOG_KIND_END, 0);
        VIEW_WRITE(out, entry_end, .commit = knows_more, .transaction = buf_span(&each->bytes));
    }
}

static int add_records(struct repair_entries *self, const struct stream *stream,
                       const struct stored_stream *stored, uint64_t *ts_us)
{
    int error = 0;
    if (stored->first_offset > stream->first_offset) {
        struct buf *out = add(self, LOG_KIND_TRIM, 0);
        VIEW_WRITE(out, entry_trim, WITH(first_offset, stored->first_offset), .skips = true);
    }
    struct shipped_upload key = {.from = stream->shipped.end,
                                 .end = stream->shipped.end,
                                 .key_id = &stored->shipped.key_id,
                                 .key = stored->shipped.key};
    shipped_put_entry(&key, add(self, LOG_KIND_SHIPPED, 0));
    struct progress at = {max_u64(stream->next_offset, stored->first_offset), stream->shipped.end,
                          *ts_us};
    for (size_t i = 0; i < stored->count && error == 0; i++) {
        if (stored->pieces[i].saved.end > at.shipped_end) {
            error = add_piece(self, &stored->id, &stored->pieces[i], &at);
        }
    }
    error = error == 0 ? add_batches(self, &stored->recent, &at) : error;
    *ts_us = at.ts_us;
    return error;
}

/* --- outputs that waited --- */

static uint64_t output_key(uint64_t log_group, uint64_t first, struct span batch)
{
    return hash_bytes(batch, hash_bytes(span_make(&log_group, sizeof(log_group)), first));
}

static void add_lacking(struct repair_entries *self, const struct hash64 *own,
                        struct view_list outputs)
{
    VIEW_EACH (txn_output, item, outputs) {
        /* The inputs of an append are not acknowledged yet, so they come again. */
        if (item.batch.size == 0 || item.has_rest ||
            hash64_get(own, output_key(item.log_group, item.first, item.batch)) != NULL) {
            continue;
        }
        struct buf *out = add(self, LOG_KIND_TXN, 0);
        struct offset_range_view input = {WITH(first, item.first), WITH(last, item.first)};
        struct entry_acks__of_group_view acks = {WITH(group_id, OUTBOX_NO_GROUP),
                                                 .acked_view = &input};
        bool is_round = item.first == 0; /* of timers: it has no inputs */
        VIEW_WRITE(out, entry_txn, .acks_view = is_round ? NULL : &acks, .has_remove = is_round,
                   WITH(revision, item.revision),
                   WITH_MESSAGE(outputs, txn_output, WITH(log_group, item.log_group),
                                WITH(stream_id, item.stream_id), WITH(count, item.count),
                                WITH(batch, item.batch)));
    }
}

/* Enter the outputs of a StreamState that the replica lacks, each as a transaction of no group. */
static void add_outputs(struct repair_entries *self, const struct stream *stream, struct span state)
{
    struct hash64 *own = hash64_new();
    LIST_EACH (struct outbox_target, target, &stream->outbox.targets, node) {
        for (const struct outbox_output *output = outbox_after(target, 0); output != NULL;
             output = outbox_next(target, output)) {
            (void) hash64_put(own,
                              output_key(target->log_group, output->first, output->batch.bytes),
                              target); /* a set */
        }
    }
    add_lacking(self, own, stream_state_view(state).kept_runs); /* their stream may lack them */
    add_lacking(self, own, stream_state_view(state).outbox);
    hash64_destroy(&own);
}

static void add_mark(struct repair_entries *self, struct span timer_mark)
{
    if (timer_mark.size != 0) {
        struct buf *out = add(self, LOG_KIND_REMOVE, 0);
        VIEW_WRITE(out, entry_remove, .timer_mark = timer_mark);
    }
}

/* --- groups --- */

struct grouping {
    struct repair_entries *entries;
    struct span head; /* a StateContent; empty: none */
    bool is_newer;    /* its positions count */
    bool knows_more;  /* also lower ones, and its notes */
    uint64_t last;    /* the stream's last offset */
    bool pauses_pushes;
    struct ranges *own; /* the IDs of the replica's groups */
};

static uint64_t has_nothing(void *ud, struct span stream_id)
{
    (void) ud, (void) stream_id;
    return 0;
}

/* The head may lack the outputs that waited, and its targets may be repaired from older uploads.
 * So the messages above the result must not count as done. */
static uint64_t safe_floor(const struct grouping *self, const struct group_state_view *group)
{
    struct span stream = state_content_view(self->head).stream;
    uint64_t floor = rewind_floor(stream, group->group_id, has_nothing, NULL);
    bool stays_listed = false; /* a dead letter that the stream does not remove can be replayed */
    VIEW_EACH (buried, letters, group->dead) {
        stays_listed |= letters.first - 1 <= floor && floor < letters.last;
    }
    return stays_listed && stream_state_view(stream).kept.size == 0
               ? rewind_floor(stream, group->group_id, NULL, NULL)
               : floor;
}

/* All messages up to the result are settled. Those that were about to become dead letters are
 * delivered again. */
static uint64_t position_of(const struct grouping *self, struct span state)
{
    struct group_state_view group = group_state_view(state);
    uint64_t floor = group.floor;
    VIEW_EACH (dead, dying, group.dying) {
        floor = dying.first != 0 && dying.first <= floor ? dying.first - 1 : floor;
    }
    floor = min_u64(floor, safe_floor(self, &group));
    return floor < self->last ? floor : self->last;
}

/* Read the next GroupState of the head that has a position. */
static bool next_group(struct view_list *rest, struct span *ret_state)
{
    struct group_state_view group;
    while (view_next_bytes(rest, ret_state)) {
        if (group_state_view_read(*ret_state, &group) == 0 && group.has_floor &&
            group.floor != UINT64_MAX) {
            return true;
        }
    }
    return false;
}

static uint64_t epoch_of(struct span state)
{
    return epoch_view(group_state_view(state).epoch).epoch;
}

/* A note has Kafka's committed offset. Its times are of another clock, so it does not expire. */
static void put_note(struct buf *out, struct span own, const struct group_state_view *stored)
{
    struct group_note_view note = group_note_view(stored->note);
    bool holds = note.has_settled && note.settled == stored->floor - stored->gap_records;
    if (note.has_text || note.has_floor) {
        VIEW_WRITE(
            out, entry_acks__of_group,
            WITH_MESSAGE(note, group_note, WITH(text, note.text), .has_floor = note.has_floor,
                         .floor = note.floor, .has_settled = holds,
                         .settled = holds ? stored->floor - group_state_view(own).gap_records : 0));
    }
}

/* Append the next of these Buried as fields of two OfGroups. The first takes them out of the
 * replica's own lists. The second lets them die again, with the copies that they have. */
static void put_letters(const struct grouping *self, struct view_list *rest, bool are_replayed,
                        struct buf *clear, struct buf *enter)
{
    for (struct span item; enter->size < LETTERS_BYTES && view_next_bytes(rest, &item);) {
        struct buried_view letters = buried_view(item);
        letters.last = min_u64(letters.last, self->last);
        if (letters.first > letters.last) {
            continue;
        }
        struct offset_range_view range = {.first = letters.first, .last = letters.last};
        VIEW_WRITE(clear, entry_acks__of_group, .buried_view = &letters, .dropped_view = &range);
        VIEW_WRITE(enter, entry_acks__of_group, .resumed_view = &range, .buried_view = &letters,
                   WITH_MESSAGE(dead, dead, .first = letters.first, .last = letters.last,
                                .reason = letters.reason, .failed = letters.failed,
                                .attempts = letters.attempts, .last_error = letters.last_error),
                   .replayed_view = are_replayed ? &range : NULL);
    }
}

static void add_letters(const struct grouping *self, uint64_t id, struct view_list rest,
                        bool are_replayed)
{
    for (;;) {
        LOCAL_BUF(clear);
        LOCAL_BUF(enter);
        put_letters(self, &rest, are_replayed, &clear, &enter);
        if (enter.size == 0) {
            return;
        }
        pb_append_varint(&clear, ENTRY_ACKS__OF_GROUP__GROUP_ID, id);
        pb_append_varint(&enter, ENTRY_ACKS__OF_GROUP__GROUP_ID, id);
        pb_append_bytes(add(self->entries, LOG_KIND_ACKS, 0), ENTRY_ACKS__GROUPS, buf_span(&clear));
        pb_append_bytes(add(self->entries, LOG_KIND_ACKS, 0), ENTRY_ACKS__GROUPS, buf_span(&enter));
    }
}

/* Let a group continue. `own` and `stored` are its GroupStates; one may be empty. */
static void add_group(const struct grouping *self, uint64_t id, struct span own, struct span stored)
{
    struct group_limits limits;
    struct span state = own.size != 0 ? own : stored;
    uint64_t floor = group_state_view(own).floor;
    uint64_t epoch = epoch_of(own) > epoch_of(stored) ? epoch_of(own) : epoch_of(stored);
    struct buf *out = add(self->entries, LOG_KIND_ACKS, 0);
    size_t group = pb_begin(out, ENTRY_ACKS__GROUPS);
    pb_append_varint(out, ENTRY_ACKS__OF_GROUP__GROUP_ID, id);
    if (self->is_newer && own.size != 0 && position_of(self, stored) > floor) {
        range_append(out, ENTRY_ACKS__OF_GROUP__ACKED, floor + 1, position_of(self, stored));
        pb_append_bytes(out, ENTRY_ACKS__OF_GROUP__BYPASSED, group_state_view(stored).bypassed);
    }
    struct group_state_view later = group_state_view(stored);
    if (self->knows_more && later.has_floor && later.floor < floor) { /* it was set back */
        pb_append_varint(out, ENTRY_ACKS__OF_GROUP__SEEK_FLOOR, later.floor + 1);
    }
    if ((self->knows_more || own.size == 0) && position_of(self, stored) == later.floor) {
        put_note(out, own, &later);
    }
    bool has_limits = group_limits_read(group_state_view(state).spec, &limits) == 0;
    if (epoch != 0 || (has_limits && limits.is_exclusive)) {
        group_epoch_append(out, ENTRY_ACKS__OF_GROUP__EPOCH, epoch + GROUP_EPOCH_REPAIR,
                           (struct span){0});
    }
    if (self->pauses_pushes && has_limits && limits.is_push) {
        pb_append_varint(out, ENTRY_ACKS__OF_GROUP__PAUSED,
                         RAILGUN__GROUP_PAUSE__PAUSED_BY_OPERATOR);
    } else if (self->is_newer && stored.size != 0) {
        pb_append_varint(out, ENTRY_ACKS__OF_GROUP__PAUSED, group_state_view(stored).paused);
    }
    pb_end(out, group);
    if (self->is_newer) {
        struct grouping copied = *self;
        if (stream_state_view(state_content_view(self->head).stream).kept.size != 0) {
            copied.last = min_u64(self->last, safe_floor(self, &later));
        }
        add_letters(&copied, id, later.dead, false);
        add_letters(self, id, later.reopened, true);
    }
}

static int on_group(void *ud, uint64_t group_id, bool dropped, struct span state)
{
    (void) dropped;
    const struct grouping *self = ud;
    struct view_list rest = state_content_view(self->head).groups;
    struct span stored = {0};
    struct span next;
    while (next_group(&rest, &next)) {
        stored = group_state_view(next).group_id == group_id ? next : stored;
    }
    ranges_set(self->own, group_id, group_id, 0);
    add_group(self, group_id, state, stored);
    return 0;
}

static void add_groups(struct grouping *self, const struct stream *stream)
{
    struct view_list rest = state_content_view(self->head).groups;
    struct span state;
    struct range range;
    self->own = ranges_new();
    (void) groups_visit(stream->groups, on_group, self); /* on_group never fails */
    while (self->is_newer && next_group(&rest, &state)) {
        uint64_t id = group_state_view(state).group_id;
        if (id == 0 || ranges_find(self->own, id, &range)) {
            continue;
        }
        struct buf *out = add(self->entries, LOG_KIND_GROUP, 0);
        VIEW_WRITE(out, entry_group, WITH(group_id, id), WITH(name, group_state_view(state).name),
                   WITH(floor, position_of(self, state)), WITH(spec, group_state_view(state).spec),
                   .bypassed = group_state_view(state).bypassed);
        add_group(self, id, (struct span){0}, state);
    }
    ranges_destroy(&self->own);
}

/* --- all --- */

int repair_entries_make(struct repair_entries *self, struct stream *stream,
                        const struct placed *placed, const struct stored_stream *stored,
                        bool is_newer, bool is_old_copy)
{
    uint64_t ts_us = stream->ts_us;
    int error = 0;
    bool knows_more = stored != NULL && store_knows_more(stream, stored);
    struct grouping grouping = {self,        {0}, is_newer, knows_more, stream->next_offset - 1,
                                is_old_copy, NULL};
    add_config(self, stream, is_newer ? stored_state(stored).config : (struct span){0},
               &placed->repair);
    if (stored != NULL && stream->ids == NULL && stored_state(stored).has_ids_forgotten) {
        VIEW_WRITE(add(self, LOG_KIND_IDS, 0), entry_ids, WITH(begins_at, 1));
    }
    if (stored != NULL) {
        error = add_records(self, stream, stored, &ts_us);
        add_removed(self, stream, &stored->removed, &placed->repair, knows_more);
        grouping.head = buf_span(&stored->state);
        grouping.last =
            stored->next_offset > stream->next_offset ? stored->next_offset - 1 : grouping.last;
    }
    add_ends(self, stream, knows_more);
    if (is_newer) { /* before their inputs count as done */
        add_outputs(self, stream, state_content_view(grouping.head).stream);
        add_mark(self, stored_state(stored).timer_mark);
    }
    add_groups(&grouping, stream);
    /* The last entry has the present time. Otherwise the stream's clock would continue from that of
     * the last object. */
    uint64_t now_us = stream_now_us(stream);
    struct buf *out = add(self, REPLICA_KIND_MEMBERS, now_us > ts_us ? now_us : ts_us);
    struct raft_members members = {0};
    (void) raft_members_put(&members, placed->own, RAFT_VOTER, 1); /* the list was empty */
    buf_advance(out, raft_members_encode(&members, buf_reserve(out, RAFT_MEMBERS_BYTES_MAX)));
    return error;
}
