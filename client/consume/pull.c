/* pull: takes delivered records one by one. Runs on the thread that pulls, or on the I/O thread
 * when messages are pushed. Takes the client's lock for each delivery, not for each record. */
#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/client.view.h"

#include "client/conn/background.h"
#include "client/consume/consume.h"
#include "client/consume/wakeup.h"

static bool consumer_owes_credit(const struct rg_consumer *self)
{
    return self->window.used_messages >= self->window.renew_at ||
           self->window.used_bytes >= self->options.prefetch_bytes / 2;
}

/* Lock held. */
static void consumer_close_current(struct rg_consumer *self)
{
    unsigned generation = atomic_load(&self->generation);
    walk_close(&self->walk);
    if (self->walk_generation != generation) {
        self->walk_generation = generation;
        self->window.used_messages = 0; /* each attachment begins with its full credit */
        self->window.used_bytes = 0;
    }
}

/* Open the next delivery. Lock held. Returns false if there is none. */
static bool consumer_open_next(struct rg_consumer *self)
{
    consumer_close_current(self);
    struct delivery *delivery = NULL;
    const struct hot_delivery *head = NULL;
    for (;;) {
        struct list *node = list_pop_front(&self->deliveries);
        if (node == NULL) {
            window_ran_dry(self);
            acks_hurry(self);
            commits_hurry(self);
            return false;
        }
        delivery = LIST_ENTRY(node, struct delivery, of_queue);
        head = &delivery->head;
        if (head->base_offset < delivery->limit) {
            break;
        }
        /* the delivery is invalid: grant its credit again */
        self->window.used_messages += head->count;
        self->window.used_bytes += head->batch.size;
        delivery_free(delivery);
    }
    window_renew(self); /* not for its first record: a window of 1 holds nothing beside a job */
    consumer_note_copies(self, head);
    self->walk_stamp = atomic_load(&self->stamp);
    acks_taken(self, hot_runs_of(head), delivery->limit);
    atomic_store(&self->walk_limit, delivery->limit);
    self->walk_first = head->base_offset;
    self->walk_last = head->last_offset;
    consumer_skip_open(self, delivery);
    busy_open(self, head);
    walk_open(&self->walk, &delivery->body, head, WALK_DELIVER);
    mem_free(delivery);
    return true;
}

/* Get the next record of the current delivery. */
static int consumer_walk(struct rg_consumer *self, struct rg_record *ret_record)
{
    if (self->walk.left == 0 || self->walk_generation != atomic_load(&self->generation)) {
        return 0;
    }
    /* the record is invalid: grant its credit again */
    if (self->walk.offset >= atomic_load(&self->walk_limit)) {
        acks_untaken(&self->acks, walk_runs(&self->walk));
        self->window.used_messages += self->walk.left;
        self->window.used_bytes += self->walk.rest.size;
        walk_close(&self->walk);
        atomic_store_explicit(&self->busy.untaken, UINT64_MAX, memory_order_relaxed);
        return 0;
    }
    size_t before = self->walk.rest.size;
    int result = walk_next(&self->walk, ret_record);
    if (result == 1) {
        self->window.used_messages++;
        self->window.used_bytes += before - self->walk.rest.size;
        atomic_store_explicit(&self->busy.untaken,
                              self->walk.left != 0 ? self->walk.offset : UINT64_MAX,
                              memory_order_relaxed);
        atomic_signal_fence(memory_order_seq_cst); /* before walk_skipped_last is read */
    }
    return result;
}

/* consumer_walk has just returned `result`. Go on to the first record that is not skipped, if need
 * be in the next deliveries. Lock held. */
static int consumer_pass_skipped(struct rg_consumer *self, int result, struct rg_record *record)
{
    while (result == 0 || (result == 1 && consumer_skips(self, record->offset))) {
        if (result == 0 && !consumer_open_next(self)) {
            break;
        }
        result = consumer_walk(self, record);
    }
    return result;
}

int consumer_take(struct rg_consumer *self, struct rg_record *ret_record)
{
    if (atomic_load(&self->is_draining)) {
        consumer_give_back_walk(self);
        return 0;
    }
    if (atomic_load(&self->is_rewinding)) {
        return 0;
    }
    bool needs_lock = self->busy.current.announce ||
                      atomic_load_explicit(&self->busy.is_guarded, memory_order_relaxed);
    int result = needs_lock ? 0 : consumer_walk(self, ret_record);
    if (result == 1 && !consumer_owes_credit(self) &&
        ret_record->offset > atomic_load(&self->walk_skipped_last)) {
        window_count_take(&self->window);
        return 1;
    }
    client_lock(self->client);
    busy_give_back_planned(self);
    busy_end(self);
    if (needs_lock) {
        result = consumer_walk(self, ret_record);
    }
    if (result == 1) {
        window_renew(self);
    }
    result = consumer_pass_skipped(self, result, ret_record);
    if (result == 1 && self->busy.current.announce) {
        busy_announce(self, ret_record->offset);
    }
    if (result == 1) {
        window_take(self);
    }
    client_unlock(self->client);
    return result;
}

void consumer_waits(struct rg_consumer *self)
{
    busy_end(self);
    if (atomic_load(&self->is_draining)) {
        consumer_drain_waits(self);
    } else if (self->walk.left == 0 && list_is_empty(&self->deliveries)) {
        consumer_close_current(self);
        window_ran_dry(self);
    }
}

/* Invalid records count, too: their credit is granted again only when they are passed. */
static bool consumer_has_records(const struct rg_consumer *self)
{
    return !atomic_load(&self->is_rewinding) &&
           (!list_is_empty(&self->deliveries) ||
            (self->walk.left != 0 && !atomic_load(&self->is_draining)));
}

/* Wait for a delivery. Lock held. Returns 0, ERR_AGAIN or ERR_CLOSED. */
static int consumer_wait(struct rg_consumer *self, uint64_t until_us)
{
    int result = 0;
    if (list_is_empty(&self->deliveries) && self->channel.state == CHANNEL_UP) {
        lead_wait_for_delivery(self->client, until_us);
    }
    while (result == 0 && !consumer_has_records(self)) {
        consumer_waits(self);
        if (self->wake == NULL) {
            until_us = max_u64(until_us, self->window.expects_until_us);
        }
        result = channel_wait(&self->channel, until_us);
    }
    return result;
}

int rg_consumer_next(struct rg_consumer *consumer, uint32_t timeout_ms,
                     struct rg_record *ret_record)
{
    if (consumer == NULL || ret_record == NULL) {
        return error_note(ERR_USAGE, "rg_consumer_next: an argument is NULL");
    }
    struct rg_client *client = consumer->client;
    int checked = client_check(client, "rg_consumer_next");
    if (checked < 0) {
        return checked;
    }
    if (consumer->options.on_message != NULL) {
        return error_note(ERR_USAGE, "rg_consumer_next: this consumer's messages are pushed");
    }
    uint64_t until_us = 0;
    for (;;) {
        int result = consumer_take(consumer, ret_record);
        if (result != 0) {
            return result == 1 ? 0 : error_note(result, "a delivery cannot be read");
        }
        if (until_us == 0) {
            until_us = client_now_us() + (uint64_t) timeout_ms * 1000;
        }
        if (timeout_ms != 0) {
            pthread_testcancel(); /* a busy consumer may never reach the wait in channel_wait */
        }
        client_lock(client);
        result = consumer_wait(consumer, until_us);
        client_unlock(client);
        if (result < 0) {
            return result;
        }
    }
}

/* --- consumers on demand --- */

struct pull {
    struct background background;
    struct rg_consumer *consumer;
    uint32_t count;
    unsigned generation; /* of the consumer, when the Pull was sent */
    bool is_late;        /* the time was over before the Pull could be sent */
};

/* Encode the Pull. Returns 0, ERR_AGAIN while the consumer cannot pull, or ERR_CLOSED. */
static int pull_encode(struct pull *self)
{
    struct rg_consumer *consumer = self->consumer;
    struct call *call = &self->background.call;
    uint64_t until_us = self->background.waits_until_us;
    uint64_t now_us = client_now_us();
    if (consumer->channel.state != CHANNEL_UP || atomic_load(&consumer->is_draining)) {
        return channel_wait(&consumer->channel, 0);
    }
    call->channel = consumer->channel.number;
    self->generation = atomic_load(&consumer->generation);
    VIEW_WRITE(
        &call->body, pull, WITH(messages, self->count),
        WITH(bytes, consumer->options.prefetch_bytes),
        WITH(wait_ms, (uint32_t) (until_us > now_us ? (until_us - now_us + 999) / 1000 : 0)));
    busy_end(consumer);
    acks_send(consumer); /* they may make room for the next messages */
    consumer->window.granted += self->count;
    return 0;
}

static int pull_prepare(struct background *background)
{
    struct pull *self = LIST_ENTRY(background, struct pull, background);
    int result = pull_encode(self);
    self->is_late = result == ERR_AGAIN && client_now_us() >= background->waits_until_us;
    return self->is_late ? ERR_TIMEOUT : result;
}

/* If the consumer was not attached all the time, nothing has come. */
static int pull_finish(struct background *background, int result)
{
    struct pull *self = LIST_ENTRY(background, struct pull, background);
    bool was_sent = background->call.body.size != 0;
    if (self->is_late ||
        (was_sent && self->generation != atomic_load(&self->consumer->generation))) {
        return 0;
    }
    if (result == 0) {
        self->consumer->window.granted = 0;
    }
    return result;
}

static int pull_init(struct pull *self, struct rg_consumer *consumer, uint32_t count,
                     uint32_t wait_ms)
{
    *self =
        (struct pull){.background = {.call = {.field = RAILGUN__FRAME__BODY_PULL},
                                     .prepare = pull_prepare,
                                     .finish = pull_finish,
                                     .waits_until_us = client_now_us() + (uint64_t) wait_ms * 1000},
                      .consumer = consumer,
                      .count = count};
    if (consumer == NULL || count == 0 || (consumer->flags & RG_CONSUME_ON_DEMAND) == 0) {
        return error_note(ERR_USAGE, "rg_consumer_pull: needs a count and a consumer on demand");
    }
    return client_check_blocking(consumer->client, "rg_consumer_pull");
}

int pull_begin(struct rg_consumer *consumer, uint32_t count, uint32_t wait_ms,
               struct on_answer on_answer)
{
    struct pull pull;
    int result = pull_init(&pull, consumer, count, wait_ms);
    if (result != 0) {
        return result;
    }
    pull.background.on_answer = on_answer;
    return background_start(consumer->client, mem_copy(&pull, sizeof(pull)));
}

int rg_consumer_pull(struct rg_consumer *consumer, uint32_t count, uint32_t wait_ms)
{
    struct pull pull;
    struct call *call = &pull.background.call;
    int result = pull_init(&pull, consumer, count, wait_ms);
    if (result != 0) {
        return result;
    }
    struct rg_client *client = consumer->client;
    client_lock(client);
    while ((result = pull_prepare(&pull.background)) == ERR_AGAIN) {
        (void) channel_wait(&consumer->channel, pull.background.waits_until_us); /* see the loop */
    }
    if (result == 0) {
        struct attempts attempts = attempts_begin(client, pull.background.waits_until_us);
        (void) call_wait(client, call, attempts.deadline_us); /* the call has the result */
        result = attempts_result(client, &attempts, call, 0);
    }
    result = pull_finish(&pull.background, result);
    client_unlock(client);
    call_release(call);
    return result;
}

void consumer_free_taken(struct rg_consumer *consumer)
{
    if (consumer->walk.left == 0) {
        walk_close(&consumer->walk);
    }
}

struct consumer_losses consumer_losses_of(const struct rg_consumer *consumer)
{
    return (struct consumer_losses){atomic_load(&consumer->restarts),
                                    atomic_load(&consumer->lost_last)};
}
