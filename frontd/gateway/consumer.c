/* consumer: see the header. Owns the channels' numbers, and the unsent verdicts. Must
 * never acknowledge a record that was given back. */
#include "frontd/gateway/consumer.h"

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/minmax.h"
#include "common/wire/bus.pb-c.h"
#include "common/wire/client.view.h"
#include "common/wire/fields.h"
#include "common/wire/offset_set.h"

#include "frontd/stream/channel.h"

/* --- verdicts --- */

static void nack_append(struct buf *ack, uint64_t first, uint64_t last, const struct nack_view *how)
{
    size_t begin = pb_begin(ack, ACK__NACKS);
    range_append(ack, NACK__RANGE, first, last);
    nack_view_write(ack, how);
    pb_end(ack, begin);
}

void verdicts_accept(struct verdicts *self, uint64_t first, uint64_t last)
{
    range_append(&self->ack, ACK__RANGES, first, last);
}

void verdicts_retry(struct verdicts *self, uint64_t first, uint64_t last, uint64_t delay_ms)
{
    nack_append(&self->ack, first, last, &(struct nack_view){WITH(delay_ms, delay_ms)});
}

void verdicts_return(struct verdicts *self, uint64_t first, uint64_t last)
{
    nack_append(&self->ack, first, last, &(struct nack_view){WITH(delay_ms, 0), .no_count = true});
}

void verdicts_reject(struct verdicts *self, uint64_t first, uint64_t last)
{
    nack_append(&self->ack, first, last, &(struct nack_view){.reject = true});
}

void verdicts_extend(struct verdicts *self, uint64_t first, uint64_t last)
{
    range_append(&self->extend, EXTEND__RANGES, first, last);
}

bool verdicts_have_failures(const struct verdicts *self)
{
    return ack_view(buf_span(&self->ack)).nacks.count != 0;
}

bool verdicts_are_taken(const struct gateway_answer *answer)
{
    static_assert(ACK_OK__RESULTS == EXTEND_OK__RESULTS, "one reader");
    VIEW_EACH (ack_result, result, ack_ok_view(answer->body).results) {
        if (result.code != 0 && result.code != (uint32_t) -ERR_ALREADY) {
            return false;
        }
    }
    return answer->error == 0;
}

void verdicts_release(struct verdicts *self)
{
    buf_release(&self->ack);
    buf_release(&self->extend);
}

/* --- channels --- */

void gateway_consumers_init(struct gateway_consumers *self)
{
    self->by_channel = hash64_new();
}

void gateway_consumers_release(struct gateway_consumers *self)
{
    HASH64_EACH (struct gateway_consumer, consumer, self->by_channel) {
        gateway_consumer_forget(consumer);
    }
    hash64_destroy(&self->by_channel);
}

struct gateway_consumer *gateway_consumers_find(const struct gateway_consumers *self,
                                                uint32_t channel)
{
    return hash64_get(self->by_channel, channel);
}

uint32_t gateway_consumers_next_channel(struct gateway_consumers *self)
{
    INVARIANT(hash64_count(self->by_channel) < self->channel_count);
    do {
        self->last_number = self->last_number % self->channel_count + 1;
    } while (gateway_consumers_find(self, self->channels_above + self->last_number) != NULL);
    return self->channels_above + self->last_number;
}

void gateway_consumer_begin(struct gateway_consumer *self)
{
    INVARIANT(self->channel == 0);
    self->channel = gateway_consumers_next_channel(self->of);
    (void) hash64_put(self->of->by_channel, self->channel, self); /* the number is free */
}

struct gateway_frame *gateway_consumer_open(const struct gateway_consumer *self,
                                            struct gateway_call *call,
                                            const struct gateway_membership *membership)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, consume, WITH(stream, membership->stream), WITH(group, membership->group),
               .stream_id = membership->stream_id, .consumer = membership->name,
               .spec = membership->spec, .ephemeral = membership->is_in_memory,
               .on_gap = RAILGUN__CONSUME__ON_GAP__GAP_FIRST, .takes_skips = true,
               .priority = membership->priority, .passive = membership->is_passive,
               .sole = membership->is_sole, .counts_remaining = membership->has_strict_deadlines,
               .strict_deadlines = membership->has_strict_deadlines);
    return gateway_ask(call, self->channel, membership->marks, BODY(CONSUME), buf_span(&body));
}

/* Send a frame whose answer goes to on_frame. Returns its corr. */
static uint64_t ask_without_call(const struct gateway_consumer *self, uint32_t type,
                                 struct span body)
{
    uint64_t corr = ++self->of->client->corr;
    gateway_send(self->of->client, self->channel, corr, type, body);
    return corr;
}

void gateway_consumer_drain(const struct gateway_consumer *self)
{
    LOCAL_BUF(body);
    (void) ask_without_call(self, BODY(CANCEL), VIEW_WRITE(&body, cancel, .drain = true));
}

struct gateway_frame *gateway_consumer_abandon(const struct gateway_consumer *self,
                                               struct gateway_call *call)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, cancel, .count_failed = true);
    return gateway_ask(call, self->channel, 0, BODY(CANCEL), buf_span(&body));
}

void gateway_consumer_close(struct gateway_consumer *self)
{
    if (self->channel != 0) {
        (void) ask_without_call(self, BODY(CANCEL), (struct span){0});
    }
    gateway_consumer_forget(self);
}

void gateway_consumer_forget(struct gateway_consumer *self)
{
    (void) hash64_remove(self->of->by_channel, self->channel); /* it may have none */
    gateway_consumer_drop(self);
    self->channel = 0;
    self->pull_corr = 0;
}

void gateway_consumer_grant(const struct gateway_consumer *self, uint64_t messages)
{
    LOCAL_BUF(body);
    gateway_send(self->of->client, self->channel, 0, BODY(CREDIT),
                 VIEW_WRITE(&body, credit, .messages = messages));
}

/* --- pulling --- */

struct gateway_frame *gateway_consumer_pull(struct gateway_consumer *self,
                                            struct gateway_call *call, uint64_t messages,
                                            uint64_t bytes, uint32_t wait_ms)
{
    LOCAL_BUF(body);
    VIEW_WRITE(&body, pull, WITH(messages, messages), WITH(bytes, bytes), .wait_ms = wait_ms);
    if (call == NULL) {
        self->pull_corr = ask_without_call(self, BODY(PULL), buf_span(&body));
        return NULL;
    }
    struct gateway_frame *frame = gateway_ask(call, self->channel, 0, BODY(PULL), buf_span(&body));
    self->pull_corr = frame->corr;
    return frame;
}

void gateway_consumer_hurry(const struct gateway_consumer *self)
{
    if (self->pull_corr != 0) {
        pull_end_now(session_find_channel(self->of->client->session, self->channel));
    }
}

static bool run_goes_on(const struct offset_run *run, uint64_t offset)
{
    return run->last != 0 && offset == run->last + 1;
}

static void returned_encode(struct gateway_consumer *self)
{
    if (self->returned.last != 0) {
        nack_append(&self->returns, self->returned.first, self->returned.last,
                    &(struct nack_view){.no_count = true, .unseen = self->is_returned_unseen});
        self->returned.last = 0;
    }
}

void gateway_consumer_give_back(struct gateway_consumer *self, uint64_t offset, bool is_unseen)
{
    if (!run_goes_on(&self->returned, offset) || is_unseen != self->is_returned_unseen) {
        returned_encode(self);
        self->returned.first = offset;
        self->is_returned_unseen = is_unseen;
    }
    self->returned.last = offset;
}

bool gateway_consumer_has_returns(const struct gateway_consumer *self)
{
    return self->returned.last != 0; /* the newest is never encoded before it leaves */
}

static void returns_move(struct gateway_consumer *self)
{
    if (gateway_consumer_has_returns(self)) {
        returned_encode(self);
        buf_append(&self->verdicts.ack, buf_span(&self->returns));
        buf_release(&self->returns);
    }
}

void gateway_consumer_end_pull(struct gateway_consumer *self)
{
    self->pull_corr = 0;
    returns_move(self);
}

void gateway_consumer_break_pull(struct gateway_consumer *self, uint64_t unseen_from)
{
    struct channel *channel = session_find_channel(self->of->client->session, self->channel);
    if (self->pull_corr == 0 || channel == NULL || channel->sm.state != CHANNEL_OPEN ||
        channel->logd == NULL) {
        return;
    }
    returned_encode(self);
    nack_append(&self->returns, unseen_from, UINT64_MAX,
                &(struct nack_view){.no_count = true, .unseen = true});
    channel_send(channel, RAILGUN__BUS_TYPE__BUS_LOG_ACK_ONEWAY, buf_span(&self->returns));
    buf_release(&self->returns);
}

/* --- acknowledging --- */

static void accepted_encode(struct gateway_consumer *self)
{
    if (self->accepted.last != 0) {
        verdicts_accept(&self->verdicts, self->accepted.first, self->accepted.last);
        self->accepted.last = 0;
    }
}

void gateway_consumer_accept(struct gateway_consumer *self, uint64_t offset)
{
    if (!run_goes_on(&self->accepted, offset)) {
        accepted_encode(self);
        self->accepted.first = offset;
    }
    self->accepted.last = offset;
}

void gateway_consumer_accept_up_to(struct gateway_consumer *self, uint64_t offset)
{
    self->accepted_up_to = max_u64(self->accepted_up_to, offset);
}

void gateway_consumer_adopt(struct gateway_consumer *self, struct verdicts *verdicts)
{
    INVARIANT(self->verdicts.ack.size == 0 && self->verdicts.extend.size == 0);
    verdicts_release(&self->verdicts);
    self->verdicts = *verdicts;
    *verdicts = (struct verdicts){0};
}

void gateway_consumer_note_unsent(struct gateway_consumer *self, uint64_t count)
{
    pb_append_varint(&self->verdicts.ack, ACK__UNSENT, count);
}

void gateway_consumer_note_queued(struct gateway_consumer *self, uint64_t count)
{
    pb_append_varint(&self->verdicts.ack, ACK__QUEUED_PULLS, count);
}

bool gateway_consumer_has_acks(const struct gateway_consumer *self)
{
    return self->verdicts.ack.size != 0 || self->accepted.last != 0 || self->accepted_up_to != 0;
}

static struct gateway_frame *report(const struct gateway_consumer *self, struct gateway_call *call,
                                    uint32_t type, struct buf *body)
{
    if (call == NULL) {
        gateway_send(self->of->client, self->channel, 0, type, buf_span(body));
        buf_reset(body); /* such frames are frequent, so the memory stays */
        return NULL;
    }
    struct gateway_frame *frame = gateway_ask(call, self->channel, 0, type, buf_span(body));
    buf_release(body);
    return frame;
}

struct gateway_frame *gateway_consumer_ack(struct gateway_consumer *self, struct gateway_call *call)
{
    accepted_encode(self);
    if (self->accepted_up_to != 0) {
        returns_move(self); /* or it would cover them */
    }
    VIEW_WRITE(&self->verdicts.ack, ack, .up_to = self->accepted_up_to, .sync = call != NULL,
               .late = self->of->acks_late);
    self->accepted_up_to = 0;
    return report(self, call, BODY(ACK), &self->verdicts.ack);
}

struct gateway_frame *gateway_consumer_extend(struct gateway_consumer *self,
                                              struct gateway_call *call)
{
    VIEW_WRITE(&self->verdicts.extend, extend, .late = self->of->acks_late);
    return report(self, call, BODY(EXTEND), &self->verdicts.extend);
}

void gateway_consumer_drop(struct gateway_consumer *self)
{
    verdicts_release(&self->verdicts);
    buf_release(&self->returns);
    self->accepted.last = self->accepted_up_to = self->returned.last = 0;
}
