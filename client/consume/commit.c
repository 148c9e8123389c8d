/* commit: checks a transaction, takes its messages from the consumer, and encodes its outputs
 * directly into a frame. Allocates nothing for each record or call. Must never leave out an offset
 * that the consumer does not hold: the outputs for it would be published twice. */
#include "client/consume/commit.h"

#include "client/conn/conn.h"
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"

#include "client/base/headers.h"
#include "client/conn/call.h"
#include "client/consume/consume.h"
#include "client/consume/wakeup.h"
#include "client/publish/publish.h"

enum {
    JOINED_BYTES_MAX = 1 << 20,
    /* the most that each takes in a frame, besides the caller's bytes */
    RANGE_BYTES = 24,
    RECORD_BYTES = 24,
    HEADER_BYTES = 12,
    LOOK_US = 500 * 1000,
};

/* What a call adds to a frame. */
struct call_size {
    uint64_t bytes;
    uint64_t records;
    bool has_append; /* then the call needs a frame of its own, because its failure is usual */
};

static bool is_append(const struct rg_output *output)
{
    return output->count != 0 && headers_find_if_offset(&output->messages[0]) != NULL;
}

static int append_check(const struct rg_txn *txn, const struct rg_output *append)
{
    for (const struct rg_output *other = txn->outputs; other < txn->outputs + txn->output_count;
         other++) {
        bool shares_stream = other->count != 0 && strcmp(other->stream, append->stream) == 0;
        if (other != append && (shares_stream || is_append(other))) {
            return error_note(ERR_USAGE, "a commit has at most one append, and no other output to "
                                         "the stream of that append");
        }
    }
    return 0;
}

static int txn_measure(const struct rg_txn *txn, struct call_size *ret_size)
{
    if (txn == NULL || txn->offsets == NULL || txn->offset_count == 0 ||
        (txn->outputs == NULL && txn->output_count != 0)) {
        return error_note(ERR_USAGE, "rg_commit: an argument is NULL, or there is no offset");
    }
    struct call_size size = {.bytes = RANGE_BYTES};
    for (size_t i = 1; i < txn->offset_count; i++) {
        size.bytes += txn->offsets[i] != txn->offsets[i - 1] + 1 ? RANGE_BYTES : 0;
    }
    for (size_t i = 0; i < txn->output_count; i++) {
        const struct rg_output *output = &txn->outputs[i];
        if (output->stream == NULL || (output->messages == NULL && output->count != 0)) {
            return error_note(ERR_USAGE, "rg_commit: output %zu: an argument is NULL", i);
        }
        for (size_t j = 0; j < output->count; j++) {
            const struct rg_message *message = &output->messages[j];
            if (message_has_null(message)) {
                return error_note(ERR_USAGE, "rg_commit: data is NULL, but its size is not 0");
            }
            size.bytes +=
                RECORD_BYTES + message->payload.size + message->id.size + message->key.size;
            for (size_t k = 0; k < message->header_count && k < HEADERS_MAX; k++) {
                size.bytes +=
                    HEADER_BYTES + message->headers[k].name.size + message->headers[k].value.size;
            }
        }
        size.records += output->count;
    }
    for (size_t i = 0; i < txn->output_count && !size.has_append; i++) {
        size.has_append = is_append(&txn->outputs[i]);
        if (size.has_append && append_check(txn, &txn->outputs[i]) != 0) {
            return ERR_USAGE;
        }
    }
    *ret_size = size;
    return 0;
}

/* --- frames --- */

/* Returns frame->output_count if the frame has nothing for this stream. */
static uint32_t output_find(const struct commit_frame *frame, const char *stream)
{
    uint32_t i = 0;
    while (i < frame->output_count && strcmp(frame->outputs[i].stream, stream) != 0) {
        i++;
    }
    return i;
}

static bool frame_takes(const struct commit_frame *frame, const struct rg_txn *txn,
                        struct call_size size)
{
    const struct rg_client *client = frame->consumer->client;
    uint64_t bytes_max = min_u64(min_u64(JOINED_BYTES_MAX, client->limits.batch_bytes_max),
                                 publish_frame_limit(client) / 2);
    size_t streams = frame->output_count;
    for (size_t i = 0; streams + txn->output_count - i > TXN_OUTPUTS_MAX && i < txn->output_count;
         i++) {
        streams += output_find(frame, txn->outputs[i].stream) == frame->output_count;
    }
    uint64_t first = COMMIT_ITEMS(frame->ranges, const struct hot_range)->first;
    return !frame->is_sealed && !size.has_append && !frame->consumer->commits.is_single &&
           consumer_orders_together(frame->consumer, first, txn->offsets[0]) &&
           frame->generation == atomic_load(&frame->consumer->generation) &&
           frame->epoch == frame->consumer->epoch && frame->bytes + size.bytes <= bytes_max &&
           streams <= TXN_OUTPUTS_MAX &&
           frame->records + size.records <= client->limits.batch_records_max;
}

static struct commit_frame *frame_new(struct rg_consumer *consumer)
{
    struct commit_frame *frame = MEM_NEW(struct commit_frame);
    frame->consumer = consumer;
    frame->generation = atomic_load(&consumer->generation);
    frame->epoch = consumer->epoch;
    frame->begun_us = client_now_us();
    list_init(&frame->life.node);
    list_init(&frame->of_queue);
    return frame;
}

static void frame_queue(struct commit_frame *frame)
{
    struct rg_client *client = frame->consumer->client;
    struct commits *commits = &frame->consumer->commits;
    frame->life.serial = client->pub.next_serial++;
    list_push_back(&client->committing.live, &frame->life.node);
    list_push_back(&commits->queue, &frame->of_queue);
    commits->live++;
    list_push_once(&client->committing.senders, &commits->of_client);
}

/* --- one call --- */

/* Move the offsets that the consumer holds into the frame. Returns an error unless it holds all. */
static int take_offsets(struct commit_frame *frame, const struct rg_txn *txn)
{
    uint64_t missing = 0;
    bool is_whole = true;
    for (size_t i = 0; i < txn->offset_count; i++) {
        struct hot_range run = {txn->offsets[i], txn->offsets[i]};
        struct hot_range held;
        while (i + 1 < txn->offset_count && txn->offsets[i + 1] == run.last + 1 &&
               run.last != UINT64_MAX) {
            run.last = txn->offsets[++i];
        }
        uint64_t next = run.first;
        uint64_t at = next;
        while (acks_take_held(&frame->consumer->acks, &at, run.last, &held)) {
            buf_append(&frame->ranges, span_make(&held, sizeof(held)));
            next = held.first == next ? held.last + 1 : next;
        }
        missing = is_whole ? next : missing;
        is_whole = is_whole && next > run.last;
    }
    return is_whole ? 0
                    : error_note(ERR_STALE_DELIVERY,
                                 "offset %llu: it was taken back, is settled, or was not delivered",
                                 (unsigned long long) missing);
}

/* Encode the first message of an append, which has the condition among its headers. */
static int begin_append(struct commit_frame *frame, struct commit_output *output,
                        struct rg_message message)
{
    const struct rg_header *condition = headers_find_if_offset(&message);
    struct rg_header others[HEADERS_MAX + EXTRAS_MAX];
    size_t count = 0;
    int error = client_check_takes_appends(frame->consumer->client, "an append in a commit");
    if (error != 0) {
        return error;
    }
    if (message.header_count > HEADERS_MAX + EXTRAS_MAX) {
        return error_note(ERR_TOO_LARGE, "more than 32 headers");
    }
    for (size_t i = 0; i < message.header_count; i++) {
        if (&message.headers[i] != condition) {
            others[count++] = message.headers[i];
        }
    }
    message.headers = others;
    message.header_count = count;
    memcpy(&output->if_offset, condition->value.data, sizeof(output->if_offset));
    output->if_offset = output->if_offset != RG_ABSENT ? output->if_offset : 0;
    output->is_append = frame->is_sealed = true;
    return publish_encode(frame->consumer->client, &message, &output->records);
}

static int add_output(struct commit_frame *frame, const struct rg_output *given)
{
    uint32_t at = output_find(frame, given->stream);
    if (at == TXN_OUTPUTS_MAX) {
        return error_note(ERR_TOO_LARGE, "a transaction publishes to at most 16 streams");
    }
    struct commit_output *output = &frame->outputs[at];
    int error = at == frame->output_count ? error_check_names(given->stream, NULL) : 0;
    if (error == 0 && at == frame->output_count) {
        memcpy(output->stream, given->stream, strlen(given->stream) + 1);
        frame->output_count++;
    }
    struct commit_share share = {at, output->count, (uint32_t) given->count};
    for (size_t i = 0; error == 0 && i < given->count; i++) {
        error = i == 0 && is_append(given) ? begin_append(frame, output, given->messages[0])
                                           : publish_encode(frame->consumer->client,
                                                            &given->messages[i], &output->records);
    }
    output->count += share.count;
    buf_append(&frame->shares, span_make(&share, sizeof(share)));
    return error;
}

static uint64_t output_bytes(const struct commit_frame *frame)
{
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < frame->output_count; i++) {
        bytes += frame->outputs[i].records.size;
    }
    return bytes;
}

/* Limits that only a frame with a single call can exceed. */
static int check_size(const struct commit_frame *frame, struct call_size size)
{
    const struct rg_client *client = frame->consumer->client;
    uint64_t ranges = COMMIT_COUNT(frame->ranges, struct hot_range);
    uint64_t bytes = output_bytes(frame);
    if (size.records > client->limits.batch_records_max || bytes > client->limits.batch_bytes_max ||
        ranges > TXN_RANGES_MAX ||
        bytes + ranges * RANGE_BYTES + (uint64_t) (frame->output_count + 1) * HEAD_BYTES_MAX >
            publish_frame_limit(client)) {
        return error_note(ERR_TOO_LARGE, "the transaction is larger than one batch may be");
    }
    return 0;
}

/* After an error, the frame is as it was, and the messages are given back. */
static int frame_add(struct commit_frame *frame, const struct rg_txn *txn, struct call_size size,
                     struct commit_call call)
{
    size_t sizes[TXN_OUTPUTS_MAX];
    uint32_t counts[TXN_OUTPUTS_MAX];
    uint32_t output_count = frame->output_count;
    uint32_t ranges = COMMIT_COUNT(frame->ranges, struct hot_range);
    size_t shares_size = frame->shares.size;
    for (uint32_t i = 0; i < output_count; i++) {
        sizes[i] = frame->outputs[i].records.size;
        counts[i] = frame->outputs[i].count;
    }
    int error = take_offsets(frame, txn);
    for (size_t i = 0; error == 0 && i < txn->output_count; i++) {
        error = txn->outputs[i].count != 0 ? add_output(frame, &txn->outputs[i]) : 0;
    }
    error = error == 0 && frame->calls.size == 0 ? check_size(frame, size) : error;
    call.ranges_end = COMMIT_COUNT(frame->ranges, struct hot_range);
    call.shares_end = COMMIT_COUNT(frame->shares, struct commit_share);
    if (error == 0) {
        buf_append(&frame->calls, span_make(&call, sizeof(call)));
        frame->records += size.records;
        frame->bytes += size.bytes;
        /* Ranges are mostly joined, but calls without outputs must fill the window, too. */
        uint64_t counted = max_u64(output_bytes(frame), (uint64_t) call.ranges_end * RANGE_BYTES);
        frame->consumer->commits.bytes += counted - frame->counted_bytes;
        frame->counted_bytes = counted;
        return 0;
    }
    if (call.ranges_end != ranges && consumer_is_away(frame->consumer)) {
        away_give_up(frame->consumer); /* it cannot give them back now */
    } else if (call.ranges_end != ranges) {
        commits_refuse(frame->consumer, COMMIT_ITEMS(frame->ranges, struct hot_range) + ranges,
                       call.ranges_end - ranges, error);
    }
    for (uint32_t i = 0; i < TXN_OUTPUTS_MAX; i++) {
        frame->outputs[i].records.size = i < output_count ? sizes[i] : 0;
        frame->outputs[i].count = i < output_count ? counts[i] : 0;
    }
    frame->output_count = output_count;
    frame->ranges.size = ranges * sizeof(struct hot_range);
    frame->shares.size = shares_size;
    return error;
}

/* Put the call into a frame of its own. */
static int commit_begin(struct rg_consumer *consumer, const struct rg_txn *txn,
                        struct call_size size, struct commit_call call,
                        struct commit_frame **ret_frame)
{
    struct commit_frame *frame = frame_new(consumer);
    int error = consumer->client->is_closing ? error_note(ERR_CLOSED, "the client is closed")
                                             : frame_add(frame, txn, size, call);
    if (error != 0) {
        commit_frame_free(frame);
        return error;
    }
    frame_queue(frame);
    *ret_frame = frame;
    return 0;
}

static int commit_check(const struct rg_consumer *consumer, const struct rg_txn *txn,
                        struct call_size *ret_size)
{
    if (consumer == NULL) {
        return error_note(ERR_USAGE, "rg_commit: consumer is NULL");
    }
    if ((consumer->flags & RG_CONSUME_TRANSACTIONAL) == 0) {
        return error_note(ERR_USAGE, "rg_commit: the consumer needs RG_CONSUME_TRANSACTIONAL");
    }
    int error = client_check(consumer->client, "rg_commit");
    error = error == 0 ? txn_measure(txn, ret_size) : error;
    for (size_t i = 1; error == 0 && i < txn->offset_count; i++) {
        if (!consumer_orders_together(consumer, txn->offsets[0], txn->offsets[i])) {
            error = error_note(ERR_USAGE, "the messages of a commit must be of one partition");
        }
    }
    return error;
}

int rg_commit(struct rg_consumer *consumer, const struct rg_txn *txn)
{
    struct call_size size = {0};
    struct commit_frame *frame = NULL;
    struct waiter waiter;
    int error = commit_check(consumer, txn, &size);
    error = error == 0 ? client_check_blocking(consumer->client, "rg_commit") : error;
    if (error != 0) {
        return error;
    }
    struct rg_client *client = consumer->client;
    client_lock(client);
    error = commit_begin(consumer, txn, size, (struct commit_call){0}, &frame);
    if (frame != NULL) {
        waiter_init(&waiter);
        frame->is_sealed = frame->is_waited = true;
        frame->call.waiter = &waiter;
        if (commits_send(consumer, frame->begun_us) != UINT64_MAX) {
            client_wake(client); /* it waits for the window */
        }
        if (frame->call.is_open) {
            client_push_out(client);
            lead_wait(client, &waiter, frame->call.pending.corr);
        }
        while (!waiter.is_done) {
            /* the loop checks the condition */
            (void) cond_wait_until(&waiter.cond, &client->lock, client_now_us() + LOOK_US);
        }
        waiter_release(&waiter);
        error = commit_frame_result(frame);
        commit_frame_free(frame);
    }
    client_unlock(client);
    return error;
}

int rg_commit_async(struct rg_consumer *consumer, const struct rg_txn *txn, rg_committed_fn *done,
                    void *ud)
{
    struct call_size size = {0};
    struct commit_call call = {.done = done, .ud = ud};
    int error = commit_check(consumer, txn, &size);
    if (error != 0) {
        return error;
    }
    struct rg_client *client = consumer->client;
    struct commits *commits = &consumer->commits;
    client_lock(client);
    /* Half of the window, so that a target that is stuck leaves room for others. */
    while (commits->bytes > publish_window_bytes(client) / 2 && !client_is_io_thread(client)) {
        if (client->never_waits_for_room) {
            client_unlock(client);
            return error_note(ERR_AGAIN, "the publish window is full");
        }
        client->pub.blocked++;
        /* the loop checks the condition; each frame ends by its deadline */
        (void) cond_wait_until(&client->pub.room, &client->lock, client_now_us() + LOOK_US);
        client->pub.blocked--;
    }
    struct commit_frame *frame =
        list_is_empty(&commits->queue)
            ? NULL
            : LIST_ENTRY(commits->queue.previous, struct commit_frame, of_queue);
    if (frame != NULL && !client->is_closing && frame_takes(frame, txn, size)) {
        error = frame_add(frame, txn, size, call);
    } else {
        error = commit_begin(consumer, txn, size, call, &frame);
        client_wake(client);
    }
    client_unlock(client);
    return error;
}
