/* consume: attaches consumers to groups, and handles their deliveries and events. Owns the
 * consumers. Must never keep more deliveries than it has granted credit for, or deliveries of an
 * earlier connection. */
#include "client/base/to_wire.h"
#include "client/conn/call.h"
#include "client/conn/conn.h"
#include "client/consume/consume.h"

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/base/rand.h"
#include "common/wire/batch.h"
#include "common/wire/fields.h"
#include "common/wire/scan.h"

enum { PREFETCH_BYTES = 4 << 20, PREFETCH_BYTES_WITH_PACE = 8 << 20 };
enum { PUSH_US_MAX = 10 * 1000 };

/* --- events --- */

static void event_free(struct event_item *item)
{
    mem_free(item->detail);
    mem_free(item);
}

/* --- deliveries --- */

static void consumer_drop_deliveries(struct rg_consumer *self)
{
    while (!list_is_empty(&self->deliveries)) {
        delivery_free(LIST_ENTRY(self->deliveries.next, struct delivery, of_queue));
    }
}

/* Are the frame's records complete? Their size is not checked, because the server limits it. */
static bool delivery_is_sound(const struct hot_delivery *head)
{
    struct batch_limits limits = {
        .batch_bytes_max = FRAME_SIZE_MAX_HARD,
        .records_max = UINT32_MAX,
        .record_bytes_max = FRAME_SIZE_MAX_HARD,
        .id_bytes_max = UINT32_MAX,
        .headers_max = UINT32_MAX,
        .header_bytes_max = UINT32_MAX,
    };
    struct batch_summary summary;
    uint32_t record = 0;
    return head->count != 0 && head->base_offset != 0 &&
           head->base_offset <= UINT64_MAX - head->count &&
           batch_check(head->batch, &limits, &summary, &record) == 0 &&
           summary.records == head->count;
}

int consumer_deliver(struct rg_client *client, uint32_t channel, struct span body)
{
    struct hot_delivery head;
    struct rg_consumer *self = consumer_of(channel_find(client, channel));
    int result = hot_deliver_read(body, &head);
    if (result < 0) {
        return result;
    }
    if (self == NULL) {
        return 0; /* the consumer had left before this frame arrived */
    }
    if (!delivery_is_sound(&head)) {
        return ERR_PROTOCOL;
    }
    if (head.count > self->window.granted) {
        return ERR_CREDIT_VIOLATION;
    }
    if (head.base_offset > PLACE_OFFSET_MASK && !atomic_load(&self->is_topic) &&
        deliver_view(body).partition != 0) {
        consumer_note_topic(self);
    }
    self->window.granted -= head.count;
    self->window.expects_until_us = 0;
    self->has_gaps = self->has_gaps || head.skips.size != 0;
    self->is_starved = false;
    struct delivery *delivery = MEM_NEW(struct delivery);
    delivery->body = session_keep(client, body);
    if (delivery->body.bytes.data != body.data) {
        /* parse again, so that `head` points into the copy */
        result = hot_deliver_read(delivery->body.bytes, &head);
        INVARIANT(result == 0);
    }
    delivery->head = head;
    delivery->limit = UINT64_MAX;
    list_push_back(&self->deliveries, &delivery->of_queue);
    consumer_note_copies(self, &head);
    consumer_skip_remembered(self, delivery);
    if (atomic_load(&self->is_draining)) {
        consumer_give_back_queue(self);
        client_wake(client);
        return 0;
    }
    if (self->window.revoke.is_open) { /* it would overtake those that were given back */
        untaken_give_back(self, untaken_drop(self));
        client_wake(client);
    }
    if (self->options.on_message != NULL) {
        consumer_schedule(self);
    } else {
        consumer_wake(self);
    }
    return 0;
}

#define EVENT(name) RAILGUN__GROUP_EVENT__TYPE__EVENT_##name

/* The positions that the event may concern. */
static struct hot_range event_scope(struct rg_consumer *self, const Railgun__GroupEvent *event)
{
    if (!event->has_partition) {
        return (struct hot_range){0, UINT64_MAX};
    }
    consumer_note_topic(self);
    return consumer_partition(self, position_of(event->partition % PLACE_PARTITIONS, 0));
}

void consumer_event(struct rg_consumer *self, const Railgun__GroupEvent *event)
{
    /* 0: this event is not reported to the caller */
    static const enum rg_event_type told[] = {
        [EVENT(ACTIVE)] = RG_EVENT_ACTIVE,   [EVENT(STANDBY)] = RG_EVENT_STANDBY,
        [EVENT(GAP)] = RG_EVENT_GAP,         [EVENT(CORRUPT)] = RG_EVENT_CORRUPT,
        [EVENT(FULL)] = RG_EVENT_FULL,       [EVENT(DEADLINE)] = RG_EVENT_DEADLINE,
        [EVENT(PAUSED)] = RG_EVENT_PAUSED,   [EVENT(BREAKER)] = RG_EVENT_PAUSED,
        [EVENT(RESUMED)] = RG_EVENT_RESUMED, [EVENT(SEEK)] = RG_EVENT_SEEK,
    };
    unsigned type = event->type;
    uint64_t first = event->range != NULL ? event->range->first : 0;
    struct hot_range scope = event_scope(self, event);
    self->away.token = event->has_token ? event->token : self->away.token;
    if (type == EVENT(ACTIVE)) {
        self->is_active = true;
        self->epoch = event->epoch;
    } else if (type == EVENT(STANDBY)) {
        self->is_active = false;
    } else if (type == EVENT(ACK_WAIT)) {
        consumer_set_ack_wait(self, event->count);
    }
    atomic_fetch_add(&self->restarts, type == EVENT(SEEK) || type == EVENT(ACTIVE));
    if ((type == EVENT(GAP) || type == EVENT(CORRUPT)) && event->range != NULL &&
        event->range->last > atomic_load(&self->lost_last)) {
        atomic_store(&self->lost_last, event->range->last);
    }
    if (type == EVENT(SEEK)) {
        self->seeks++;
        ranges_destroy(&self->remembered);
    }
    if (type == EVENT(REWOUND)) {
        consumer_void(self, max_u64(first, scope.first), scope.last);
    } else if (type == EVENT(SEEK)) {
        consumer_void(self, scope.first, scope.last);
    } else if (type == EVENT(STANDBY) ||
               (type == EVENT(ACTIVE) && atomic_load(&self->is_rewinding))) {
        /* ACTIVE: logd was lost before it answered a nack, so everything comes again */
        consumer_void(self, 0, UINT64_MAX);
    } else if (type == EVENT(DEADLINE) && event->range != NULL) {
        consumer_expired(self, first, event->range->last);
    } else if (type == EVENT(PAUSED) || type == EVENT(BREAKER) || event->is_withdrawn) {
        busy_plan_give_back(self);
    }
    if (type < sizeof(told) / sizeof(told[0]) && told[type] != 0) {
        consumer_tell(self,
                      (struct rg_event){
                          .type = told[type],
                          .code = type == EVENT(PAUSED)    ? ERR_PAUSED
                                  : type == EVENT(BREAKER) ? ERR_BREAKER_OPEN
                                                           : 0,
                          .first = first,
                          .last = event->range != NULL ? event->range->last : 0,
                          .epoch = event->epoch,
                      },
                      span_of_text(event->detail));
    }
}

/* --- attaching --- */

/* Drop everything that has arrived, and report the end. */
static void consumer_ended(struct channel *channel, bool was_attached)
{
    struct rg_consumer *self = consumer_of(channel);
    bool is_closed = channel->state == CHANNEL_CLOSED;
    bool is_lost = channel->code == ERR_EPHEMERAL_LOST;
    call_cancel(self->client, &self->drain);
    call_cancel(self->client, &self->reject_check);
    call_cancel(self->client, &self->window.revoke);
    self->window.granted = 0;
    consumer_drop_deliveries(self);
    list_remove(&self->of_acks);
    if (was_attached && !is_closed) {
        atomic_fetch_add(&self->generation, 1);
        away_begin(self);
    }
    if (was_attached && self->epoch != 0) {
        self->claim_epoch = self->is_active ? self->epoch : 0;
        self->has_moved = self->is_moving && !self->client->scout.is_moving;
    }
    if (is_closed || !consumer_is_away(self)) {
        away_lose_all(self);
    }
    busy_reset(self);
    if ((was_attached || is_closed) && !consumer_is_away(self)) {
        struct rg_event event = {
            .type = is_closed ? RG_EVENT_CLOSED
                    : is_lost ? RG_EVENT_LOST
                              : RG_EVENT_DOWN,
            .code = channel->code,
            .first = is_lost ? acks_resume(&self->acks, 0) : 0,
        };
        consumer_tell(self, event, span_of(channel->detail));
    }
    self->is_moving = false;
    if (!is_closed && self->leaves_by_us == 0) {
        atomic_store(&self->is_draining, false);
    } else if (!is_closed && !consumer_is_away(self)) {
        channel_close(channel, 0, "drained");
    }
}

static void consumer_attached(struct channel *channel, struct span answer)
{
    struct rg_consumer *self = consumer_of(channel);
    struct consume_ok_view ok = consume_ok_view(answer);
    bool is_unnoticed = consumer_is_away(self) && ok.kept;
    away_end(self, ok.kept);
    consumer_note_ok(self, &ok);
    window_attached(self);
    if (self->leaves_by_us != 0) {
        consumer_drain_rest(self);
    } else if (!is_unnoticed) {
        consumer_tell(self, (struct rg_event){.type = RG_EVENT_UP}, (struct span){0});
    }
}

static void consumer_encode(struct channel *channel, struct buf *out)
{
    struct rg_consumer *self = consumer_of(channel);
    Railgun__Start start = start_of(self->options.start);
    Railgun__GroupSpec spec = {MESSAGE(group_spec), .filter = self->filter};
    Railgun__Credit credit = {MESSAGE(credit), WITH(messages, window_open(self)),
                              WITH(bytes, self->options.prefetch_bytes)};
    Railgun__Consume consume = {
        MESSAGE(consume),
        .stream = self->stream,
        .group = self->group,
        .consumer = self->name,
        .credit = credit.messages != 0 ? &credit : NULL,
        UNLESS_0(ephemeral, self->options.ephemeral),
        UNLESS_0(transactional, (self->flags & RG_CONSUME_TRANSACTIONAL) != 0),
        UNLESS_0(priority, self->options.priority),
        UNLESS_0(rewinds, self->rewinds && !channel->was_up),
        WITH(identity, self->identity),
        WITH(takes_skips, true),
        WITH(tells_busy, true),
        WITH(returns, true),
        WITH(whole_topic, true),
    };
    consume.has_stream_id = stream_pin_get(&self->pin, &consume.stream_id);
    LOCAL_BUF(resumes);
    uint64_t resume = acks_resume(&self->acks, 0);
    if (resume != 0) { /* a lost in-memory group continues at its old position */
        start = start_of((struct rg_start){.at = RG_START_OFFSET, .value = resume});
        for (uint32_t i = 0; atomic_load(&self->is_topic) && resume != 0;
             resume = acks_resume(&self->acks, ++i)) {
            buf_append(&resumes, span_make(&resume, sizeof(resume)));
        }
        consume.resume = (uint64_t *) (void *) resumes.data;
        consume.n_resume = resumes.size / sizeof(resume);
        consume.start = resumes.size == 0 ? &start : NULL;
        consume.has_on_gap = true;
        consume.on_gap = RAILGUN__CONSUME__ON_GAP__GAP_FIRST;
    } else if (self->options.start.at != RG_START_DEFAULT) {
        consume.start = &start;
        consume.has_on_gap = self->options.on_gap != RG_GAP_ERROR;
        /* both enums have the same numbers */
        consume.on_gap = (Railgun__Consume__OnGap) self->options.on_gap;
    }
    if (self->options.mode != RG_MODE_DEFAULT || self->filter != NULL) {
        mode_fill(&spec, self->options.mode);
        consume.spec = &spec;
        consume.has_strict = consume.strict = !channel->was_up;
    }
    scan_pack(out, &consume.base);
    if (channel->was_up) {
        size_t comeback = pb_begin(out, CONSUME__COMEBACK);
        VIEW_WRITE(out, comeback, WITH(epoch, self->claim_epoch), WITH(planned, self->has_moved),
                   .token = self->away.token);
        buf_append(out, buf_span(&self->away.held));
        buf_append(out, buf_span(&self->away.done));
        pb_end(out, comeback);
    }
}

static const struct channel_kind consumer_kind = {
    .request = RAILGUN__FRAME__BODY_CONSUME,
    .answer = RAILGUN__FRAME__BODY_CONSUME_OK,
    .encode = consumer_encode,
    .attached = consumer_attached,
    .ended = consumer_ended,
};

uint64_t consumers_next_us(const struct rg_client *client)
{
    return list_is_empty(&client->acks)
               ? UINT64_MAX
               : LIST_ENTRY(client->acks.next, struct rg_consumer, of_acks)->acks_due_us;
}

void consumer_lost_group(struct rg_client *client, uint32_t channel, uint64_t last_offset)
{
    struct rg_consumer *self = consumer_of(channel_find(client, channel));
    if (self != NULL) {
        acks_resume_at(&self->acks, 0, last_offset + 1);
        channel_cancelled(client, channel, ERR_EPHEMERAL_LOST, (struct span){0});
    }
}

/* --- creating and closing --- */

static void consumer_free(struct rg_consumer *self)
{
    company_leave(self);
    client_lock(self->client);
    list_remove(&self->of_busy);
    client_unlock(self->client);
    LIST_POP_EACH (struct event_item, item, &self->events, of_queue) {
        event_free(item);
    }
    walk_close(&self->walk);
    ranges_destroy(&self->walk_skipped);
    ranges_destroy(&self->stale);
    ranges_destroy(&self->rewinding);
    ranges_destroy(&self->remembered);
    call_release(&self->drain);
    call_release(&self->reject_check);
    call_release(&self->window.revoke);
    buf_release(&self->busy.skips);
    acks_release(&self->acks);
    away_release(&self->away);
    channel_release(&self->channel);
    mem_free(self->stream);
    mem_free(self->group);
    mem_free(self->name);
    mem_free(self->filter);
    mem_free(self);
}

static struct rg_consumer *consumer_new(struct rg_client *client, const char *stream,
                                        const char *group, const struct rg_consume_options *options)
{
    struct rg_consumer *self = MEM_NEW(struct rg_consumer);
    channel_init(&self->channel, client, &consumer_kind);
    self->client = client;
    self->options = options != NULL ? *options : (struct rg_consume_options){0};
    if (self->options.prefetch_bytes == 0) {
        self->options.prefetch_bytes =
            self->options.prefetch_messages != 0 ? PREFETCH_BYTES : PREFETCH_BYTES_WITH_PACE;
    }
    self->channel.is_pulled = self->options.on_message == NULL;
    self->stream = mem_strdup(stream);
    self->group = mem_strdup(or_empty(group));
    self->options.ephemeral = self->options.ephemeral || self->group[0] == '\0';
    atomic_store(&self->walk_limit, UINT64_MAX);
    self->name = mem_strdup(self->options.consumer != NULL ? self->options.consumer : client->name);
    self->options.consumer = self->name;
    list_init(&self->of_busy);
    list_init(&self->of_acks);
    list_init(&self->deliveries);
    list_init(&self->events);
    acks_init(&self->acks);
    commits_init(&self->commits);
    self->identity = entropy_u64() | 1;
    company_join(self);
    return self;
}

int rg_consume(struct rg_client *client, const char *stream, const char *group,
               const struct rg_consume_options *options, struct rg_consumer **ret_consumer)
{
    return rg_consume_with(client, stream, group, options, NULL, 0, ret_consumer);
}

int rg_consume_with(struct rg_client *client, const char *stream, const char *group,
                    const struct rg_consume_options *options, const char *filter, unsigned flags,
                    struct rg_consumer **ret_consumer)
{
    return rg_consume_pinned(client, stream, NULL, group, options, filter, flags, ret_consumer);
}

int rg_consume_pinned(struct rg_client *client, const char *stream, const uint8_t *stream_id,
                      const char *group, const struct rg_consume_options *options,
                      const char *filter, unsigned flags, struct rg_consumer **ret_consumer)
{
    bool rewinds = stream_id != NULL && options != NULL && options->start.at == RG_START_OFFSET;
    int result = client_check_blocking(client, "rg_consume");
    if (result < 0) {
        return result;
    }
    if (stream == NULL || ret_consumer == NULL) {
        return error_note(ERR_USAGE, "rg_consume: an argument is NULL");
    }
    if ((flags & ~(RG_CONSUME_TRANSACTIONAL | RG_CONSUME_ON_DEMAND)) != 0) {
        return error_note(ERR_USAGE, "rg_consume_with: unknown flags");
    }
    if (options != NULL && options->auto_ack && options->on_message == NULL) {
        return error_note(ERR_USAGE, "rg_consume: auto_ack needs on_message");
    }
    if ((flags & RG_CONSUME_TRANSACTIONAL) != 0 && options != NULL && options->auto_ack) {
        return error_note(ERR_BAD_REQUEST, "auto_ack: not for a transactional consumer");
    }
    if (options != NULL && options->consumer != NULL && !pb_is_text(span_of(options->consumer))) {
        return error_note(ERR_BAD_REQUEST, "consumer: not UTF-8");
    }
    result = error_check_names(stream, group != NULL && group[0] != '\0' ? group : NULL);
    if (result == 0 && filter != NULL) {
        result = filter_check(span_of(filter));
    }
    if (result == 0 && rewinds) {
        client_lock(client);
        result = client_check_takes_appends(client, "a saved position");
        client_unlock(client);
    }
    if (result < 0) {
        return result;
    }
    struct rg_consumer *self = consumer_new(client, stream, group, options);
    self->pin = stream_pin_of(stream_id);
    self->rewinds = rewinds;
    self->filter = filter != NULL ? mem_strdup(filter) : NULL;
    self->flags = flags;
    *ret_consumer = self; /* set it first: callbacks may come before this function returns */
    result = channel_open(&self->channel);
    if (result < 0) {
        *ret_consumer = NULL;
        consumer_free(self);
    }
    return result;
}

const uint8_t *rg_consumer_stream_id(const struct rg_consumer *consumer)
{
    bool is_known = consumer != NULL && consumer->pin.is_set && !atomic_load(&consumer->is_topic);
    return is_known ? consumer->pin.id.bytes : NULL;
}

void rg_consumer_close(struct rg_consumer **consumer)
{
    if (consumer != NULL && *consumer != NULL && (*consumer)->client->is_forked) {
        *consumer = NULL;
    }
    if (consumer == NULL || *consumer == NULL || client_is_io_thread((*consumer)->client)) {
        return;
    }
    struct rg_consumer *self = *consumer;
    struct rg_client *client = self->client;
    *consumer = NULL;
    client_lock(client);
    acks_await_publishes(self);
    if (acks_are_waiting(&self->acks) || self->commits.live != 0) {
        consumer_await_return(self);
    }
    channel_leave(&self->channel);
    commits_close(self);
    acks_send(self);
    struct buf cancel = {0};
    if (self->busy.closes_as_loss && self->channel.state == CHANNEL_UP) {
        if (!self->is_exclusive) {
            busy_give_back(self);
        }
        pb_append_varint(&cancel, CANCEL__COUNT_FAILED, 1);
    }
    (void) channel_ask(&self->channel, RAILGUN__FRAME__BODY_CANCEL, cancel);
    channel_remove(&self->channel);
    client_unlock(client);
    consumer_free(self);
}

/* --- callbacks --- */

bool consumers_are_busy(const struct rg_client *client)
{
    return !list_is_empty(&client->busy);
}

static void consumer_call_events(struct rg_consumer *self)
{
    LIST_POP_EACH (struct event_item, item, &self->events, of_queue) {
        client_unlock(self->client);
        self->options.on_event(self->options.ud, self, &item->event);
        event_free(item);
        client_lock(self->client);
    }
}

/* Exact to a few milliseconds, and much faster than the exact time. */
static uint64_t coarse_now_us(void)
{
    struct timespec now;
    (void) clock_gettime(CLOCK_MONOTONIC_COARSE, &now); /* cannot fail for this clock */
    return (uint64_t) now.tv_sec * 1000000 + (uint64_t) now.tv_nsec / 1000;
}

/* Push the records of one delivery, but stop after some time to send the acknowledgements. Lock not
 * held. */
static int consumer_push(struct rg_consumer *self)
{
    struct rg_record record;
    uint64_t until_us = coarse_now_us() + PUSH_US_MAX;
    int result = 0;
    while ((result = consumer_take(self, &record)) == 1) {
        int answer = self->options.on_message(self->options.ud, self, &record);
        if (self->options.auto_ack && answer == 0) {
            consumer_ack(self, record.offset, record.offset);
        } else if (self->options.auto_ack) {
            struct nack_item nack = {.first = record.offset, .last = record.offset, .count = true};
            consumer_nack(self, &nack);
        }
        if (self->walk.left == 0 || coarse_now_us() >= until_us) {
            break;
        }
    }
    return result;
}

/* Is there a delivery to push? Lock held. */
static bool consumer_can_push(const struct rg_consumer *self)
{
    return self->options.on_message != NULL && !atomic_load(&self->is_rewinding) &&
           (!list_is_empty(&self->deliveries) || self->walk.left != 0);
}

void consumers_call_back(struct rg_client *client)
{
    struct list busy;
    list_take_all(&busy, &client->busy);
    LIST_POP_EACH (struct rg_consumer, self, &busy, of_busy) {
        if (self->channel.is_leaving) {
            continue;
        }
        self->channel.in_callback = true;
        consumer_call_events(self);
        if (consumer_can_push(self)) {
            self->pushing_since_us = client_now_us();
            client_unlock(client);
            (void) consumer_push(self); /* cannot fail: deliveries were checked when they arrived */
            client_lock(client);
            self->pushing_since_us = 0;
            if (!consumer_can_push(self)) {
                acks_hurry(self);
            }
        }
        if (self->options.on_message != NULL && !consumer_can_push(self)) {
            consumer_waits(self);
        }
        self->channel.in_callback = false;
        (void) pthread_cond_broadcast(&self->channel.changed);
        if (consumer_can_push(self) || !list_is_empty(&self->events)) {
            consumer_schedule(self);
        }
    }
}
