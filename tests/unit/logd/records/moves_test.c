/* A model of messages that move between work queues, in chains and cycles, while an object store
 * and a mirror copy each stream at moments of its own (logd/stream/keep.h). The outbox decides what
 * is kept, and rewind_floor what a restore delivers again. */
#include "common/base/hash.h"
#include "common/base/minmax.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/log.view.h"
#include "common/wire/rewind.h"
#include "logd/records/outbox.h"
#include "tests/lib/test.h"

enum { STREAMS = 4, TIMERS = STREAMS - 1, MESSAGES = 12, RECORDS = 200, STEPS = 400, RUNS = 300 };
enum { GROUP = 7, COPIER = 9 };

enum fate { BLANK, READY, KEPT };

struct records {
    uint64_t end;
    uint8_t message[RECORDS];
    uint8_t fate[RECORDS];
};

struct queue {
    struct uuid id;
    struct records live;
    struct outbox outbox;
    uint64_t index;
    uint64_t fed[STREAMS];
    bool is_deleted;
    struct records stored;
    struct buf stored_state;
    struct records copied;
    struct records read_state; /* by the mirror; it waits for `needs` */
    uint64_t needs[STREAMS];
};

struct world {
    struct queue queues[STREAMS];
    struct outboxes outboxes;
    uint64_t dice;
    bool keeps;
    unsigned published;
    uint32_t done; /* messages that were consumed, or deleted with their stream */
    uint32_t once_stored, once_copied;
};

static unsigned roll(struct world *self, unsigned below)
{
    self->dice++;
    return (unsigned) (hash_bytes(span_make(&self->dice, sizeof(self->dice)), 1) % below);
}

static uint64_t log_group_of(const struct world *self, const struct queue *queue)
{
    return (uint64_t) (queue - self->queues) + 1;
}

static void append(struct queue *queue, uint8_t message)
{
    queue->live.message[queue->live.end] = message;
    queue->live.fate[queue->live.end++] = READY;
}

/* Returns 0 if the dice find none. */
static uint64_t pick_ready(struct world *self, const struct queue *queue)
{
    uint64_t at = 1 + roll(self, (unsigned) queue->live.end);
    while (at < queue->live.end && queue->live.fate[at] != READY) {
        at++;
    }
    return at < queue->live.end ? at : 0;
}

static void apply(struct queue *queue, const struct buf *entry)
{
    outbox_apply_forwarded(&queue->outbox, buf_span(entry));
}

/* --- the cluster --- */

static void move_with_mark(struct world *self, struct queue *from, struct queue *to,
                           uint64_t offset)
{
    LOCAL_BUF(entry);
    VIEW_WRITE(&entry, entry_acks,
               WITH_MESSAGE(moved, rewind, .log_group = log_group_of(self, to),
                            .stream_id = uuid_span(&to->id), .group_id = GROUP, .floor = offset - 1,
                            .next_offset = to->live.end));
    apply(from, &entry);
}

/* A transaction, or a round of timers. The batch is the message's number. */
static void move_by_outbox(struct world *self, struct queue *from, struct queue *to,
                           uint64_t offset)
{
    bool is_round = from == &self->queues[TIMERS];
    struct offset_range_view input = {.first = offset, .last = offset};
    struct entry_acks__of_group_view acks = {.group_id = GROUP, .acked_view = &input};
    LOCAL_BUF(entry);
    VIEW_WRITE(&entry, entry_txn, .acks_view = is_round ? NULL : &acks, .has_remove = is_round,
               .floor = offset - 1,
               WITH_MESSAGE(outputs, txn_output, .log_group = log_group_of(self, to),
                            .stream_id = uuid_span(&to->id), .count = 1,
                            .batch = span_make(&from->live.message[offset], 1)));
    struct slice bytes = {.bytes = buf_span(&entry)};
    ck_assert_int_eq(outbox_apply_txn(&from->outbox, ++from->index, &bytes), 0);
    buf_reset(&entry);
    outbox_append_stored(outbox_find(&from->outbox, log_group_of(self, to)),
                         &(struct outbox_stored){.index = from->index,
                                                 .next_offset = to->live.end,
                                                 .uploaded = to->stored.end,
                                                 .keeps = is_round && self->keeps},
                         ENTRY_ACKS__FORWARDED, &entry);
    apply(from, &entry);
}

static void move(struct world *self, struct queue *from, struct queue *to)
{
    uint64_t offset = pick_ready(self, from);
    bool is_round = from == &self->queues[TIMERS];
    to = is_round ? &self->queues[0] : to;
    if (offset == 0 || to == from || to->is_deleted || to->live.end == RECORDS) {
        return;
    }
    append(to, from->live.message[offset]);
    if (is_round || roll(self, 2) == 0) {
        move_by_outbox(self, from, to, offset);
    } else if (roll(self, 8) != 0) {
        move_with_mark(self, from, to, offset);
    } else {
        return; /* the leader has ended before it could log the move */
    }
    from->fed[to - self->queues] = to->live.end;
    from->live.fate[offset] = self->keeps && !is_round ? KEPT : BLANK;
}

static void ask_target(struct world *self, struct queue *from, const struct queue *to)
{
    const struct outbox_target *target = outbox_find(&from->outbox, log_group_of(self, to));
    uint64_t uploaded = to->is_deleted ? UINT64_MAX : to->stored.end;
    LOCAL_BUF(entry);
    if (target != NULL && outbox_awaited_end(target) <= uploaded) {
        outbox_append_stored(target, &(struct outbox_stored){.uploaded = uploaded},
                             ENTRY_ACKS__FORWARDED, &entry);
        apply(from, &entry);
    }
}

static void release(struct queue *queue)
{
    uint64_t end = min_u64(outbox_needed_from(&queue->outbox), outbox_copied_below(&queue->outbox));
    for (uint64_t at = 1; at < min_u64(end, queue->live.end); at++) {
        queue->live.fate[at] = queue->live.fate[at] == KEPT ? BLANK : queue->live.fate[at];
    }
}

static void change_leader(struct queue *queue)
{
    LOCAL_BUF(state);
    outbox_write(&queue->outbox, true, &state);
    ck_assert_int_eq(outbox_read(&queue->outbox, buf_span(&state)), 0);
}

static void delete (struct world *self, struct queue *queue)
{
    queue->is_deleted = true;
    for (uint64_t at = 1; at < queue->live.end; at++) {
        self->done |= UINT32_C(1) << queue->live.message[at];
    }
}

/* --- the store --- */

static void upload(struct queue *queue)
{
    queue->stored = queue->live;
    buf_reset(&queue->stored_state);
    outbox_write(&queue->outbox, true, &queue->stored_state);
}

static uint64_t stored_end_of(void *ud, struct span stream_id)
{
    const struct queue *queue = &((struct world *) ud)->queues[stream_id.data[0]];
    return queue->is_deleted ? 0 : queue->stored.end;
}

static uint32_t restored_messages(struct world *self)
{
    uint32_t found = 0;
    for (const struct queue *queue = self->queues; queue < self->queues + STREAMS; queue++) {
        struct span state = buf_span(&queue->stored_state);
        uint64_t floor = rewind_floor(state, GROUP, stored_end_of, self);
        for (uint64_t at = 1; !queue->is_deleted && at < queue->stored.end; at++) {
            uint8_t fate = queue->stored.fate[at];
            found |= (uint32_t) (fate == READY || (fate == KEPT && at > floor))
                     << queue->stored.message[at];
        }
        VIEW_EACH (txn_output, run, stream_state_view(state).kept_runs) {
            found |= (uint32_t) (run.stored_end > stored_end_of(self, run.stream_id))
                     << run.batch.data[0];
        }
    }
    return found;
}

/* --- the mirror --- */

/* A page of timers waits until their runs are copied (copier/hold.h). */
static void copy_page(struct world *self, struct queue *queue)
{
    if (queue == &self->queues[TIMERS] && self->queues[0].copied.end < queue->fed[0]) {
        return;
    }
    for (uint64_t *at = &queue->copied.end; *at < queue->live.end; ++*at) {
        queue->copied.message[*at] = queue->live.message[*at];
        queue->copied.fate[*at] = queue->live.fate[*at] != BLANK ? READY : BLANK;
    }
}

static void read_state(struct queue *queue)
{
    LOCAL_BUF(entry);
    VIEW_WRITE(&entry, entry_acks,
               WITH_MESSAGE(copiers, copier, .id = COPIER, .end = queue->copied.end));
    apply(queue, &entry);
    queue->read_state = queue->live;
    memcpy(queue->needs, queue->fed, sizeof(queue->needs));
}

static void store_state(struct world *self, struct queue *queue)
{
    bool is_met = queue->copied.end >= queue->read_state.end;
    for (unsigned i = 0; i < STREAMS; i++) {
        is_met &= self->queues[i].is_deleted || self->queues[i].copied.end >= queue->needs[i];
    }
    for (uint64_t at = 1; is_met && at < queue->read_state.end; at++) {
        queue->copied.fate[at] =
            queue->read_state.fate[at] != READY ? BLANK : queue->copied.fate[at];
    }
}

static uint32_t promoted_messages(const struct world *self)
{
    uint32_t found = 0;
    for (const struct queue *queue = self->queues; queue < self->queues + STREAMS; queue++) {
        for (uint64_t at = 1; !queue->is_deleted && at < queue->copied.end; at++) {
            found |= (uint32_t) (queue->copied.fate[at] == READY) << queue->copied.message[at];
        }
    }
    return found;
}

/* --- a run --- */

static void step(struct world *self)
{
    struct queue *queue = &self->queues[roll(self, STREAMS)];
    struct queue *other = &self->queues[roll(self, STREAMS)];
    unsigned action = queue->is_deleted ? UINT32_MAX : roll(self, 100);
    uint64_t offset = pick_ready(self, queue);
    if (action < 8 && self->published < MESSAGES && queue->live.end < RECORDS) {
        append(queue, (uint8_t) self->published++);
    } else if (action == 8 && offset != 0) {
        self->done |= UINT32_C(1) << queue->live.message[offset];
        queue->live.fate[offset] = BLANK;
    } else if (action == 9 && queue == &self->queues[1] && roll(self, 4) == 0) {
        delete (self, queue);
    } else if (action < 40) {
        move(self, queue, other);
    } else if (action < 48) {
        upload(queue);
    } else if (action < 62) {
        ask_target(self, queue, other);
    } else if (action < 76) {
        release(queue);
    } else if (action < 79) {
        change_leader(queue);
    } else if (action < 86) {
        copy_page(self, queue);
    } else if (action < 93) {
        read_state(queue);
    } else if (action < 100) {
        store_state(self, queue);
    }
}

/* Once each stream was copied, nothing may be kept, whatever the cycles. */
static void assert_all_is_released(struct world *self)
{
    for (struct queue *queue = self->queues; queue < self->queues + STREAMS; queue++) {
        upload(queue);
        copy_page(self, queue);
        read_state(queue);
    }
    for (struct queue *queue = self->queues; queue < self->queues + STREAMS; queue++) {
        for (unsigned i = 0; i < STREAMS; i++) {
            ask_target(self, queue, &self->queues[i]);
        }
        release(queue);
        ck_assert(list_is_empty(&queue->outbox.targets));
        ck_assert_ptr_null(memchr(queue->live.fate, KEPT, RECORDS));
    }
}

struct losses {
    unsigned store, mirror; /* runs in which that copy has lost a message that it once had */
};

static void run(uint64_t seed, bool keeps, struct losses *losses)
{
    struct world world = {.dice = seed * STEPS * 100, .keeps = keeps};
    bool store_loses = false;
    bool mirror_loses = false;
    list_init(&world.outboxes.targets);
    for (uint8_t i = 0; i < STREAMS; i++) {
        struct queue *queue = &world.queues[i];
        queue->id.bytes[0] = i;
        queue->live.end = queue->stored.end = queue->copied.end = 1;
        outbox_init(&queue->outbox, &world.outboxes);
        read_state(queue);
    }
    for (unsigned i = 0; i < STEPS; i++) {
        step(&world);
        uint32_t restored = restored_messages(&world);
        uint32_t promoted = promoted_messages(&world);
        store_loses |= (world.once_stored & ~(restored | world.done)) != 0;
        mirror_loses |= (world.once_copied & ~(promoted | world.done)) != 0;
        world.once_stored |= restored;
        world.once_copied |= promoted;
    }
    assert_all_is_released(&world);
    for (unsigned i = 0; i < STREAMS; i++) {
        outbox_clear(&world.queues[i].outbox);
        buf_release(&world.queues[i].stored_state);
    }
    losses->store += store_loses;
    losses->mirror += mirror_loses;
}

static struct losses run_all(bool keeps)
{
    struct losses losses = {0};
    for (unsigned i = 0; i < RUNS; i++) {
        run(test_seed() * RUNS + i, keeps, &losses);
    }
    return losses;
}

TEST(no_copy_loses_a_moved_message_while_its_source_keeps_it)
{
    struct losses losses = run_all(true);
    ck_assert_uint_eq(losses.store, 0);
    ck_assert_uint_eq(losses.mirror, 0);
}

TEST(both_copies_lose_moved_messages_if_their_sources_remove_them_at_once)
{
    struct losses losses = run_all(false);
    ck_assert_uint_gt(losses.store, 0);
    ck_assert_uint_gt(losses.mirror, 0);
}
