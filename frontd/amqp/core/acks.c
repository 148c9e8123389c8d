/* acks: a channel's delivery tags, and the methods that settle them. Owns the unsettled deliveries,
 * in the order of their tags. A settled one leaves a gap until half of them are gaps.
 *
 * A job often publishes its result without a confirm, perhaps on another channel. So a verdict that
 * ends a job is postponed until the connection's earlier publishes have their outcomes: a crash
 * then repeats the job. The prefetch limits the number of such jobs. If a publish fails, the jobs
 * behind it are given back. If repeating the publish cannot help, that counts as a failure of the
 * first job, so that a delivery limit ends its attempts. */
#include "frontd/amqp/core/consumer.h"

#include <inttypes.h>
#include <stdlib.h>

#include "common/base/str.h"
#include "common/gateways/amqp_queue.h"

#include "frontd/stream/moves.h"

enum { VERDICT_BYTES_MAX = 16 << 10, KEPT_CAPACITY = 1024 };

enum verdict { ACCEPT, REQUEUE, REJECT };

struct amqp_delivery {
    uint64_t tag;                   /* the first member */
    struct amqp_consumer *consumer; /* NULL: a gap */
    uint64_t offset;
    uint64_t sent_ms;
    enum verdict verdict;
    uint64_t serial; /* of the command with the verdict */
};

static void add(struct amqp_deliveries *self, struct amqp_delivery delivery)
{
    MEM_GROW(self->items, self->count, self->capacity, 16);
    self->items[self->count++] = delivery;
}

static void clear(struct amqp_deliveries *self)
{
    mem_free(self->items);
    *self = (struct amqp_deliveries){0};
}

static void close_gaps(struct amqp_deliveries *self)
{
    size_t count = 0;
    for (size_t i = self->first; i < self->count; i++) {
        if (self->items[i].consumer != NULL) {
            self->items[count++] = self->items[i];
        }
    }
    self->count = count;
    self->first = self->settled_count = 0;
    if (count == 0 && self->capacity > KEPT_CAPACITY) {
        clear(self);
    }
}

static void tidy(struct amqp_deliveries *self)
{
    while (self->first < self->count && self->items[self->first].consumer == NULL) {
        self->first++;
    }
    if (self->settled_count > self->count / 2) {
        close_gaps(self);
    }
}

static int tag_compare(const void *a, const void *b)
{
    uint64_t one = *(const uint64_t *) a;
    uint64_t other = *(const uint64_t *) b;
    return (one > other) - (one < other);
}

void amqp_acks_await(struct amqp_consumer *consumer, uint64_t offset)
{
    struct amqp_channel *channel = consumer->channel;
    add(&channel->unacked, (struct amqp_delivery){channel->last_tag, consumer, offset,
                                                  .sent_ms = amqp_now_ms(channel->client)});
    amqp_prefetch_count(consumer, true);
}

static void carry_out(const struct amqp_delivery *delivery)
{
    struct gateway_consumer *member = &delivery->consumer->member;
    struct amqp_client *client = delivery->consumer->channel->client;
    bool follows_failure =
        delivery->serial > client->failed_serial && delivery->serial <= client->failed_until_serial;
    delivery->consumer->has_finished_some |= delivery->verdict != REQUEUE && !follows_failure;
    if (delivery->verdict != REQUEUE && follows_failure && client->blames_next_job) {
        client->blames_next_job = false;
        verdicts_retry(&member->verdicts, delivery->offset, delivery->offset, 0);
    } else if (delivery->verdict != REQUEUE && follows_failure) {
        verdicts_return(&member->verdicts, delivery->offset, delivery->offset);
    } else if (delivery->verdict == ACCEPT) {
        gateway_consumer_accept(member, delivery->offset);
    } else if (delivery->verdict == REQUEUE) {
        verdicts_retry(&member->verdicts, delivery->offset, delivery->offset, 0);
    } else {
        verdicts_reject(&member->verdicts, delivery->offset, delivery->offset);
    }
    if (member->verdicts.ack.size > VERDICT_BYTES_MAX) {
        amqp_consumer_send_verdicts(delivery->consumer);
    }
    amqp_prefetch_count(delivery->consumer, false);
    amqp_consumer_touch(delivery->consumer);
}

/* Verdicts with a higher serial must wait. */
static uint64_t first_unstored(const struct amqp_client *client)
{
    const struct amqp_command *first =
        LIST_PEEK(&client->unstored, struct amqp_command, of_unstored);
    return first != NULL ? first->serial : UINT64_MAX;
}

bool amqp_acks_are_done(struct amqp_channel *self)
{
    return self->postponed.count == 0;
}

void amqp_acks_resume(struct amqp_channel *self)
{
    struct amqp_deliveries *postponed = &self->postponed;
    uint64_t end = first_unstored(self->client);
    for (size_t i = postponed->first; i < postponed->count && postponed->items[i].serial < end;
         i++) {
        struct amqp_delivery *delivery = &postponed->items[i];
        carry_out(delivery);
        delivery->consumer = NULL;
        postponed->settled_count++;
    }
    tidy(postponed);
}

static void take_verdict(struct amqp_channel *channel, const struct amqp_delivery *delivery)
{
    if (delivery->verdict != REQUEUE &&
        (delivery->serial > first_unstored(channel->client) || !amqp_acks_are_done(channel))) {
        add(&channel->postponed, *delivery);
        moves_earn(channel->client->gateway.session, 1, 0); /* for the publish that it awaits */
    } else {
        carry_out(delivery);
    }
}

static void settle(struct amqp_channel *channel, size_t from, size_t end, enum verdict verdict,
                   bool awaits_commit)
{
    struct amqp_deliveries *self = &channel->unacked;
    for (size_t i = from; i < end; i++) {
        struct amqp_delivery *delivery = &self->items[i];
        if (delivery->consumer == NULL) {
            continue;
        }
        delivery->verdict = verdict;
        delivery->serial = channel->running != NULL ? channel->running->serial : 0;
        if (awaits_commit) {
            add(&channel->judged, *delivery);
        } else {
            take_verdict(channel, delivery);
        }
        delivery->consumer = NULL;
        self->settled_count++;
    }
    tidy(self);
}

void amqp_ack(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    const struct amqp_method *method = &channel->method;
    const struct amqp_deliveries *self = &channel->unacked;
    size_t end = self->count;
    if (method->tag != 0 || !method->multiple) {
        const struct amqp_delivery *found =
            end != 0 ? bsearch(&method->tag, self->items, end, sizeof(*found), tag_compare) : NULL;
        if (found == NULL || found->consumer == NULL) {
            amqp_fail(channel, AMQP_PRECONDITION_FAILED, "unknown delivery tag %" PRIu64,
                      method->tag);
            return;
        }
        end = (size_t) (found - self->items) + 1;
    }
    settle(channel, method->multiple ? self->first : end - 1, end,
           method->id == AMQP_BASIC_ACK ? ACCEPT
           : method->requeue            ? REQUEUE
                                        : REJECT,
           channel->mode == AMQP_TRANSACTS);
    amqp_done(channel, NULL);
}

void amqp_acks_requeue(struct amqp_channel *self)
{
    settle(self, 0, self->unacked.count, REQUEUE, false);
}

void amqp_recover(struct gateway_call *call)
{
    struct amqp_channel *channel = amqp_channel_of(call);
    if (!channel->method.requeue) {
        amqp_fail(channel, AMQP_NOT_IMPLEMENTED, "requeue=false");
        return;
    }
    amqp_acks_requeue(channel);
    channel->method.no_wait = channel->method.id == AMQP_BASIC_RECOVER_ASYNC;
    amqp_done(channel, &(struct amqp_method){.id = AMQP_BASIC_RECOVER_OK});
}

void amqp_acks_commit(struct amqp_channel *self)
{
    for (size_t i = 0; i < self->judged.count; i++) {
        take_verdict(self, &self->judged.items[i]);
    }
    clear(&self->judged);
}

void amqp_acks_roll_back(struct amqp_channel *self)
{
    if (self->judged.count == 0) {
        return;
    }
    for (size_t i = 0; i < self->judged.count; i++) {
        add(&self->unacked, self->judged.items[i]);
    }
    clear(&self->judged);
    close_gaps(&self->unacked);
    if (self->unacked.items != NULL) {
        qsort(self->unacked.items, self->unacked.count, sizeof(struct amqp_delivery), tag_compare);
    }
}

/* A policy may change the queue's timeout while the consumer runs. Returns 0 if there is none. */
static uint64_t timeout_ms_of(const struct amqp_consumer *consumer)
{
    LOCAL_BUF(room);
    const struct frontd *frontd = consumer->channel->client->gateway.frontd;
    const struct catalog_stream *stream =
        catalog_find_log_group(frontd->catalog, consumer->log_group);
    struct amqp_declared queue;
    uint64_t ms = consumer->timeout_ms;
    if (ms == 0 && stream != NULL && amqp_queue_read(stream->name, stream->spec, &room, &queue)) {
        ms = amqp_queue_consumer_timeout_ms(&queue);
    }
    return ms != 0 ? ms : frontd->settings->amqp_consumer_timeout_ms;
}

void amqp_acks_check_timeout(struct amqp_channel *self)
{
    if (self->unacked.count == 0) {
        return;
    }
    const struct amqp_delivery *oldest = &self->unacked.items[self->unacked.first];
    const struct amqp_command *waiting = LIST_PEEK(&self->commands, struct amqp_command, link);
    uint64_t timeout_ms = timeout_ms_of(oldest->consumer);
    /* its acknowledgement may be among the commands that wait */
    uint64_t done_until_ms = waiting != NULL ? waiting->read_ms : amqp_now_ms(self->client);
    if (timeout_ms != 0 && done_until_ms >= oldest->sent_ms + timeout_ms) {
        amqp_channel_close(
            self, AMQP_PRECONDITION_FAILED, 0,
            STR_FORMAT(
                256,
                "delivery acknowledgement on channel %u timed out. Timeout value used: %" PRIu64
                " ms. This timeout value can be configured: see amqp.consumer_timeout",
                self->number, timeout_ms));
    }
}

void amqp_acks_free(struct amqp_channel *self)
{
    clear(&self->unacked);
    clear(&self->judged);
    clear(&self->postponed);
    self->last_tag = 0;
}
