/* commit_send: sends the frames of transactions in order, and ends them. Must never send one twice.
 * After a failure it nacks the messages: the server lets the consumer keep them. */
#include "client/consume/commit.h"

#include <stdio.h>
#include <string.h>

#include "common/base/causes.h"
#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/search.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/frame.h"
#include "common/wire/pb.h"

#include "client/conn/call.h"
#include "client/consume/consume.h"

enum {
    SENT_FREELY = 2, /* with more frames in flight, the next one waits for further calls */
    JOIN_US = 1000,
    HURRY_CALLS = 256,
    SENT_MAX = 256,
    TEMPORARY_DELAY_MS = 1000,
    LOOK_US = 500 * 1000,
};
#define GHOST_US UINT64_C(3600000000)
#define ABSENT   UINT32_MAX

void commits_init(struct commits *self)
{
    list_init(&self->of_client);
    list_init(&self->queue);
}

void commit_frame_free(struct commit_frame *frame)
{
    for (uint32_t i = 0; i < TXN_OUTPUTS_MAX; i++) {
        buf_release(&frame->outputs[i].records);
    }
    buf_release(&frame->calls);
    buf_release(&frame->ranges);
    buf_release(&frame->shares);
    call_release(&frame->call);
    mem_free(frame);
}

/* --- giving messages back --- */

/* Where an Error points. */
struct fault {
    uint32_t output; /* ABSENT: it is about the whole frame */
    uint32_t record;
};

static struct fault fault_of(const struct commit_frame *frame)
{
    /* A malformed Error has closed the connection instead. */
    struct error_view error = error_view(frame->call.ret_body.bytes);
    struct fault fault = {error.has_output ? error.output : ABSENT,
                          error.has_record ? error.record : ABSENT};
    return fault.output < frame->output_count ? fault : (struct fault){ABSENT, ABSENT};
}

static bool call_is_at_fault(const struct commit_frame *frame, uint32_t number, struct fault fault)
{
    const struct commit_call *calls = COMMIT_ITEMS(frame->calls, const struct commit_call);
    for (uint32_t i = number == 0 ? 0 : calls[number - 1].shares_end; i < calls[number].shares_end;
         i++) {
        const struct commit_share *share = COMMIT_ITEMS(frame->shares, struct commit_share) + i;
        if (share->output == fault.output &&
            (fault.record == ABSENT || fault.record - share->first_record < share->count)) {
            return true;
        }
    }
    return fault.output == ABSENT;
}

/* The nack after this error. `is_of_output`: the error is about a target, not the consumer. */
static struct nack_item nack_for(int error, bool is_of_output)
{
    bool is_taken_back = error == ERR_STALE_DELIVERY || error == ERR_NOT_DELIVERED ||
                         error == ERR_CHANNEL || (error == ERR_FENCED && !is_of_output);
    if (is_taken_back || error == ERR_TIMEOUT || error == ERR_CLOSED || error == ERR_WRONG_OFFSET) {
        return (struct nack_item){.has_delay = true};
    }
    if (error_is_for_now(error) || error == ERR_QUOTA) {
        return (struct nack_item){.has_delay = true, .delay_ms = TEMPORARY_DELAY_MS};
    }
    return (struct nack_item){.count = true};
}

/* Forget the nacks of an earlier attachment. */
static void nacks_renew(struct rg_consumer *consumer)
{
    struct commits *self = &consumer->commits;
    unsigned generation = atomic_load(&consumer->generation);
    if (self->nack_generation != generation || self->blamed.size + self->returned.size == 0) {
        buf_release(&self->blamed);
        buf_release(&self->returned);
        self->lowest_nacked = UINT64_MAX;
        self->nack_generation = generation;
    }
}

static void nacks_add(struct rg_consumer *consumer, const struct hot_range *ranges, size_t count,
                      struct nack_item nack, int error)
{
    struct commits *self = &consumer->commits;
    char reason[64];
    if (nack.count) {
        (void) snprintf(reason, sizeof(reason), "the commit failed: %s",
                        err_name(error)); /* fits */
        nack.reason = reason;
    }
    nacks_renew(consumer);
    for (size_t i = 0; i < count; i++) {
        acks_append_nack(nack.count ? &self->blamed : &self->returned, &nack, ranges[i].first,
                         ranges[i].last);
        self->lowest_nacked = min_u64(self->lowest_nacked, ranges[i].first);
    }
    if (atomic_load(&consumer->is_strict)) {
        atomic_store(&consumer->is_rewinding, true); /* later messages would be refused, too */
    }
}

static void nacks_queue(struct rg_consumer *consumer, struct span nacks)
{
    LOCAL_BUF(body);
    struct view_list list = ack_view(nacks).nacks;
    consumer_skip_returned(consumer, nacks);
    for (struct span item; view_next_bytes(&list, &item);) {
        pb_append_bytes(&body, ACK__NACKS, item);
        acks_queue_if_long(consumer, &body);
    }
    acks_queue_frame(consumer, &body);
    client_wake(consumer->client);
}

/* In strict order, a nack returns all later messages without counting them. So the call at fault
 * comes first, and all wait until the consumer has no other transaction: the group rewinds once. */
static void nacks_send(struct rg_consumer *consumer)
{
    struct commits *self = &consumer->commits;
    bool is_strict = atomic_load(&consumer->is_strict);
    struct hot_range held;
    nacks_renew(consumer);
    if (self->lowest_nacked == UINT64_MAX ||
        (is_strict && (self->sent != 0 || !list_is_empty(&self->queue)))) {
        return;
    }
    acks_send(consumer);
    /* Name the later ones, too: after a timeout, the failed ones may be acknowledged. */
    for (uint64_t at = self->lowest_nacked;
         is_strict && acks_take_held(&consumer->acks, &at, UINT64_MAX - 1, &held);) {
        acks_append_nack(&self->returned, &(struct nack_item){.has_delay = true}, held.first,
                         held.last);
    }
    if (is_strict) {
        atomic_store(&consumer->is_rewinding, true);
    }
    buf_append(&self->blamed, buf_span(&self->returned));
    nacks_queue(consumer, buf_span(&self->blamed));
    buf_release(&self->blamed);
    buf_release(&self->returned);
}

static bool is_attached(const struct rg_consumer *consumer)
{
    return consumer->channel.state == CHANNEL_UP && consumer->client->conn.fd != -1;
}

void commits_refuse(struct rg_consumer *consumer, const struct hot_range *ranges, size_t count,
                    int error)
{
    if (is_attached(consumer)) {
        nacks_add(consumer, ranges, count, nack_for(error, false), error);
        nacks_send(consumer);
    }
}

static void frame_give_back(const struct commit_frame *frame)
{
    const struct commit_call *calls = COMMIT_ITEMS(frame->calls, const struct commit_call);
    const struct hot_range *ranges = COMMIT_ITEMS(frame->ranges, const struct hot_range);
    struct fault fault = fault_of(frame);
    int error = frame->call.result;
    bool has_joined_too_much = error == ERR_TOO_LARGE && fault.record == ABSENT &&
                               COMMIT_COUNT(frame->calls, struct commit_call) > 1;
    frame->consumer->commits.is_single |= has_joined_too_much;
    for (uint32_t i = 0, from = 0; i < COMMIT_COUNT(frame->calls, struct commit_call); i++) {
        struct nack_item nack = nack_for(error, fault.output != ABSENT);
        if (nack.count && (has_joined_too_much || !call_is_at_fault(frame, i, fault))) {
            nack = nack_for(ERR_STALE_DELIVERY, false);
        }
        nacks_add(frame->consumer, ranges + from, calls[i].ranges_end - from, nack, error);
        from = calls[i].ranges_end;
    }
}

/* --- results --- */

static int note_result(const struct commit_frame *frame)
{
    const struct call *call = &frame->call;
    char record[32] = "";
    if (call->result == 0) {
        return 0;
    }
    struct fault fault = fault_of(frame);
    if (call->ret_field != RAILGUN__FRAME__BODY_ERROR) {
        return error_note(call->result, "%s", rg_error_text(call->result));
    }
    if (fault.output == ABSENT) {
        return error_note_body(call->result, call->ret_body.bytes);
    }
    struct span detail = error_view(call->ret_body.bytes).detail;
    if (detail.size == 0) {
        detail = span_of(rg_error_text(call->result));
    }
    if (fault.record != ABSENT && COMMIT_COUNT(frame->calls, struct commit_call) == 1) {
        (void) snprintf(record, sizeof(record), ", message %u", (unsigned) fault.record); /* fits */
    }
    return error_note(call->result, PHRASE_OF_OUTPUT "%s'%s: %.*s",
                      frame->outputs[fault.output].stream, record, (int) detail.size,
                      (const char *) detail.data);
}

int commit_frame_result(const struct commit_frame *frame)
{
    char cause[256];
    int result = note_result(frame);
    if (result != ERR_TIMEOUT) {
        return result;
    }
    (void) snprintf(cause, sizeof(cause), "%s", rg_last_error(NULL)); /* a long one is cut */
    return error_note(result,
                      "%s. Never repeat a commit: take the next message. Either the transaction "
                      "has happened, or its messages come again",
                      cause);
}

static void frame_reported(struct commit_frame *frame)
{
    struct rg_client *client = frame->consumer->client;
    list_remove(&frame->life.node);
    frame->consumer->commits.live--;
    (void) pthread_cond_broadcast(&client->pub.flushed);
}

/* The frame is neither queued nor sent any more, and has its result. */
static void frame_end(struct commit_frame *frame)
{
    struct rg_consumer *consumer = frame->consumer;
    struct rg_client *client = consumer->client;
    consumer->commits.bytes -= frame->counted_bytes;
    if (is_attached(consumer)) {
        if (frame->call.result != 0 && frame->generation == atomic_load(&consumer->generation)) {
            frame_give_back(frame);
        }
        nacks_send(consumer);
    }
    if (client->pub.blocked != 0) {
        (void) pthread_cond_broadcast(&client->pub.room);
    }
    if (frame->is_waited) {
        frame_reported(frame);
        frame->call.waiter->is_done = true;
        (void) pthread_cond_signal(&frame->call.waiter->cond);
    } else {
        list_push_back(&client->committing.done, &frame->of_queue);
    }
    if (!frame->is_waited || !list_is_empty(&client->committing.senders)) {
        client_wake(client);
    }
}

/* A frame that has timed out here, but still counts in the server's window. */
struct ghost {
    struct call call;
    struct rg_client *client;
    uint64_t bytes;
};

static void ghost_on_done(struct call *call)
{
    struct ghost *ghost = call->ud;
    ghost->client->pub.unanswered_bytes -= ghost->bytes;
    call_release(call);
    mem_free(ghost);
}

static void frame_on_done(struct call *call)
{
    struct commit_frame *frame = call->ud;
    struct rg_client *client = frame->consumer->client;
    if (call->ret_field == 0 && client->conn.fd != -1) {
        struct ghost *ghost = MEM_NEW(struct ghost);
        *ghost =
            (struct ghost){{.on_done = ghost_on_done, .ud = ghost}, client, frame->window_bytes};
        call_await(client, &ghost->call, call->pending.corr, client_now_us() + GHOST_US);
    } else {
        client->pub.unanswered_bytes -= frame->window_bytes;
    }
    if (call->ret_field != RAILGUN__FRAME__BODY_ERROR) {
        call->result = call->ret_field == RAILGUN__FRAME__BODY_TXN_OK ? 0 : ERR_TIMEOUT;
    }
    frame->consumer->commits.sent--;
    frame_end(frame);
}

void commits_call_back(struct rg_client *client)
{
    struct list done;
    list_take_all(&done, &client->committing.done);
    LIST_POP_EACH (struct commit_frame, frame, &done, of_queue) {
        const struct commit_call *calls = COMMIT_ITEMS(frame->calls, const struct commit_call);
        client_unlock(client);
        for (uint32_t i = 0; i < COMMIT_COUNT(frame->calls, struct commit_call); i++) {
            if (calls[i].done != NULL) {
                calls[i].done(calls[i].ud, commit_frame_result(frame));
            }
        }
        client_lock(client);
        if (client->pub.first_error == 0) {
            client->pub.first_error = frame->call.result;
        }
        frame_reported(frame);
        commit_frame_free(frame);
    }
}

/* --- sending --- */

/* Returns false if a message is named twice, because it was delivered twice. */
static bool encode_ranges(const struct commit_frame *frame, struct buf *out)
{
    const struct hot_range *ranges = COMMIT_ITEMS(frame->ranges, const struct hot_range);
    uint32_t count = COMMIT_COUNT(frame->ranges, struct hot_range);
    LOCAL_BUF(sorted);
    bool is_sound = true;
    for (uint32_t i = 1; i < count && sorted.size == 0; i++) {
        if (ranges[i].first < ranges[i - 1].first) {
            buf_append(&sorted, buf_span(&frame->ranges));
            SORT_BY(COMMIT_ITEMS(sorted, struct hot_range), count, first);
            ranges = COMMIT_ITEMS(sorted, const struct hot_range);
        }
    }
    for (uint32_t i = 0; i < count; i++) {
        struct hot_range run = ranges[i];
        while (i + 1 < count && ranges[i + 1].first == run.last + 1) {
            run.last = ranges[++i].last;
        }
        acks_append_range(out, TXN__RANGES, run.first, run.last);
        is_sound = is_sound && (i + 1 == count || ranges[i + 1].first > run.last);
    }
    return is_sound;
}

/* The size of a field whose content has `size` bytes. Its number must be below 16. */
static size_t field_size(size_t size)
{
    return 1 + pb_varint_size(size) + size;
}

static size_t output_size(const struct commit_output *output)
{
    return field_size(strlen(output->stream)) + field_size(output->records.size) +
           (output->is_append ? 1 + pb_varint_size(output->if_offset) : 0);
}

/* Copies the records only once, because the lock is held. */
static void frame_send(struct commit_frame *frame)
{
    struct rg_consumer *consumer = frame->consumer;
    struct rg_client *client = consumer->client;
    struct buf *acks = &client->committing.scratch;
    buf_reset(acks);
    if (!encode_ranges(frame, acks)) {
        frame->call.result = ERR_STALE_DELIVERY;
        frame_end(frame);
        return;
    }
    VIEW_WRITE(acks, txn, WITH(epoch, frame->epoch), .whole_topic = true);
    size_t size = acks->size;
    for (uint32_t i = 0; i < frame->output_count; i++) {
        size += field_size(output_size(&frame->outputs[i]));
    }
    acks_send(consumer); /* the earlier ones go first */
    uint64_t corr = client->next_corr++;
    frame->call.on_done = frame_on_done;
    frame->call.ud = frame;
    frame->window_bytes = size;
    client->pub.unanswered_bytes += size;
    consumer->commits.sent++;
    call_await(client, &frame->call, corr, client_request_deadline(client, frame->begun_us));

    struct buf *out = &client->conn.control;
    uint8_t *room = buf_reserve(out, FRAME_HEAD_SIZE_MAX + size);
    uint32_t channel = consumer->channel.number;
    buf_advance(out, frame_put_head(room, channel, corr, RAILGUN__FRAME__BODY_TXN, size));
    size_t end = out->size + size;
    buf_append(out, buf_span(acks));
    for (uint32_t i = 0; i < frame->output_count; i++) {
        struct commit_output *output = &frame->outputs[i];
        uint8_t *start = buf_reserve(out, PB_TAG_SIZE_MAX + PB_VARINT_SIZE_MAX);
        uint8_t *at = pb_put_varint(pb_put_tag(start, TXN__OUTPUTS, PB_BYTES), output_size(output));
        buf_advance(out, (size_t) (at - start));
        VIEW_WRITE(out, output, WITH(stream, span_of(output->stream)),
                   .has_key_offset = output->is_append, .key_offset = output->if_offset,
                   WITH(batch, buf_span(&output->records)));
        buf_release(&output->records);
    }
    INVARIANT(out->size == end);
}

uint64_t commits_send(struct rg_consumer *consumer, uint64_t now_us)
{
    struct rg_client *client = consumer->client;
    struct commits *self = &consumer->commits;
    while (!list_is_empty(&self->queue)) {
        struct commit_frame *frame = LIST_ENTRY(self->queue.next, struct commit_frame, of_queue);
        uint64_t deadline_us = client_request_deadline(client, frame->begun_us);
        if (consumer_is_away(consumer) && frame->generation == atomic_load(&consumer->generation)) {
            consumer->away.until_us = min_u64(consumer->away.until_us, deadline_us);
            return consumer->away.until_us;
        }
        bool is_lost =
            !is_attached(consumer) || frame->generation != atomic_load(&consumer->generation);
        bool may_grow = !frame->is_sealed && frame->of_queue.next == &self->queue;
        if (!is_lost && now_us < deadline_us) {
            if (self->sent >= SENT_MAX ||
                client->pub.unanswered_bytes >= client->limits.publish_window) {
                return deadline_us;
            }
            if (may_grow && self->sent >= SENT_FREELY && now_us < frame->begun_us + JOIN_US) {
                return frame->begun_us + JOIN_US;
            }
        }
        list_remove(&frame->of_queue);
        if (list_is_empty(&self->queue)) {
            list_remove(&self->of_client);
        }
        if (is_lost || now_us >= deadline_us) {
            frame->call.result = is_lost ? ERR_STALE_DELIVERY : ERR_OVERLOADED;
            frame_end(frame);
        } else {
            frame_send(frame);
        }
    }
    return UINT64_MAX;
}

void commits_hurry(struct rg_consumer *consumer)
{
    struct list *queue = &consumer->commits.queue;
    if (list_is_empty(queue)) {
        return;
    }
    struct commit_frame *frame = LIST_ENTRY(queue->previous, struct commit_frame, of_queue);
    if (!frame->is_sealed && COMMIT_COUNT(frame->calls, struct commit_call) >= HURRY_CALLS) {
        frame->is_sealed = true;
        client_wake(consumer->client);
    }
}

uint64_t commits_turn(struct rg_client *client, uint64_t now_us)
{
    uint64_t next_us = UINT64_MAX;
    LIST_EACH (struct rg_consumer, consumer, &client->committing.senders, commits.of_client) {
        next_us = min_u64(next_us, commits_send(consumer, now_us));
    }
    return next_us;
}

void commits_close(struct rg_consumer *consumer)
{
    struct rg_client *client = consumer->client;
    while (consumer->commits.live != 0) {
        /* the loop checks the condition; each frame ends by its deadline */
        (void) cond_wait_until(&client->pub.flushed, &client->lock, client_now_us() + LOOK_US);
    }
    buf_release(&consumer->commits.blamed);
    buf_release(&consumer->commits.returned);
}
