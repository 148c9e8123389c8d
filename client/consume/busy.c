/* busy: see the header. The program takes most records without the lock. So another thread first
 * makes it use the lock, and reads its position only at the next check. */
#include "client/consume/busy.h"

#include "common/base/err.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/fields.h"

#include "client/conn/conn.h"
#include "client/consume/consume.h"
#include "client/consume/wakeup.h"

enum {
    STALL_MS_DEFAULT = 30000, /* for groups without ack_wait */
    CHECKS_IN_WAIT = 4,
    CHECK_US_MIN = 2000,
    WATCH_US = 10000,
    LOOK_US = 250000,
    WRITE_US = 100, /* an announcement waits so long for the I/O thread, and so often: */
    WRITE_TRIES = 200,
};

void busy_open(struct rg_consumer *self, const struct hot_delivery *delivery)
{
    struct busy *busy = &self->busy;
    buf_set(&busy->skips, delivery->skips);
    busy->current = (struct hot_delivery){.base_offset = delivery->base_offset,
                                          .count = delivery->count,
                                          .announce = delivery->announce,
                                          .isolate_ms = delivery->isolate_ms,
                                          .skips = buf_span(&busy->skips)};
    busy->is_guarded = false;
    atomic_store_explicit(&busy->untaken, delivery->base_offset, memory_order_relaxed);
}

/* Threads that share a consumer are handlers, too. One that collects a batch asks again itself. */
static bool is_in_handler(const struct busy *busy)
{
    return atomic_load(&busy->jobs) != 0 ||
           (busy->has_other_takers && busy->watch_us != 0 && client_now_us() < busy->taker_us);
}

/* `body` has the other fields of the Extend, and is released. */
static void handler_tell(struct rg_consumer *self, struct buf *body)
{
    self->busy.told_in_handler = is_in_handler(&self->busy);
    pb_append_varint(body, EXTEND__IN_HANDLER, self->busy.told_in_handler);
    channel_send(&self->channel, RAILGUN__FRAME__BODY_EXTEND, buf_span(body));
    buf_release(body);
}

static void busy_tell(struct rg_consumer *self, bool is_busy, struct buf *body)
{
    self->busy.is_told = is_busy;
    pb_append_varint(body, EXTEND__BUSY, is_busy);
    pb_append_varint(body, EXTEND__AMONG_OTHERS, self->company.has_others);
    handler_tell(self, body);
}

void busy_end(struct rg_consumer *self)
{
    struct busy *busy = &self->busy;
    busy->asks++;
    busy->is_overdue = false;
    busy->has_other_takers = busy->taker_us != 0 && !pthread_equal(busy->taker, pthread_self());
    busy->taker_us = busy->has_other_takers ? busy->taker_us : 0;
    if (busy->is_told) {
        acks_send(self); /* the next message may wait for them */
        busy_tell(self, false, &(struct buf){0});
        conn_write_soon(self->client);
    }
}

void busy_announce(struct rg_consumer *self, uint64_t offset)
{
    struct rg_client *client = self->client;
    struct buf body = {0};
    if (self->channel.state != CHANNEL_UP ||
        self->walk_generation != atomic_load(&self->generation)) {
        return;
    }
    acks_send(self);
    acks_append_range(&body, EXTEND__RANGES, offset, offset);
    busy_tell(self, true, &body);
    /* On demand, any thread may pull for the taker. */
    if ((self->flags & RG_CONSUME_ON_DEMAND) == 0 && self->busy.current.isolate_ms != 0) {
        self->busy.taker = pthread_self();
        self->busy.taker_us = client_now_us() + (uint64_t) self->busy.current.isolate_ms * 1000;
    }
    if (self->busy.current.isolate_ms != 0) {
        self->busy.suspect = offset;
        self->busy.watch_us = client_now_us() + WATCH_US;
        (void) pthread_cond_signal(&client->second_sender.changed);
    }
    conn_write_soon(client);
    for (unsigned i = 0; i < WRITE_TRIES && client->state == CLIENT_UP && conn_has_output(client) &&
                         !client->conn.is_blocked;
         i++) {
        /* a timeout is the usual result */
        (void) cond_wait_until(&self->channel.changed, &client->lock, client_now_us() + WRITE_US);
    }
}

void busy_note_company(struct rg_consumer *self)
{
    bool is_news = !self->company.has_others;
    self->company.has_others = true;
    if (is_news && self->channel.state == CHANNEL_UP) {
        LOCAL_BUF(body);
        pb_append_varint(&body, EXTEND__AMONG_OTHERS, true);
        channel_send(&self->channel, RAILGUN__FRAME__BODY_EXTEND, buf_span(&body));
        conn_write_soon(self->client);
    }
}

void busy_reset(struct rg_consumer *self)
{
    self->busy.is_told = false;
    self->busy.told_in_handler = false;
    self->busy.give_back_us = 0;
    self->busy.watch_us = 0;
    self->busy.current.count = 0;
}

/* While the program has a suspect, tell the server whether a handler runs. Returns when to call it
 * again. */
static uint64_t suspect_watch(struct rg_consumer *self, uint64_t now_us)
{
    struct busy *busy = &self->busy;
    struct range held;
    if (busy->watch_us != 0 && now_us >= busy->watch_us) {
        bool is_held = self->channel.state == CHANNEL_UP &&
                       acks_find_held(&self->acks, busy->suspect, &held) &&
                       held.first <= busy->suspect;
        if (is_held && busy->told_in_handler != is_in_handler(busy)) {
            handler_tell(self, &(struct buf){0});
        }
        busy->watch_us = is_held ? now_us + WATCH_US : 0;
    }
    return busy->watch_us != 0 ? busy->watch_us : UINT64_MAX;
}

/* --- giving back --- */

/* From now on, the program takes the lock for each record of the current delivery. */
static void guard(struct rg_consumer *self)
{
    self->busy.is_guarded = true;
    atomic_store(&self->walk_skipped_last, UINT64_MAX);
}

void busy_give_back(struct rg_consumer *self)
{
    struct ranges *untaken = untaken_drop(self);
    struct buf body = {0};
    struct range held;
    if (acks_find_held(&self->acks, 0, &held)) {
        acks_append_range(&body, EXTEND__RANGES, held.first, held.last);
    }
    busy_tell(self, true, &body); /* first, or the messages would come straight back */
    untaken_give_back(self, untaken);
}

void busy_plan_give_back(struct rg_consumer *self)
{
    if (self->busy.give_back_us == 0 && untaken_count(self) != 0) {
        guard(self);
        self->busy.give_back_us = client_now_us() + CHECK_US_MIN;
        (void) pthread_cond_signal(&self->client->second_sender.changed);
    }
}

void busy_give_back_planned(struct rg_consumer *self)
{
    if (self->busy.give_back_us == 0) {
        return;
    }
    self->busy.give_back_us = 0;
    if (self->is_exclusive || (self->flags & RG_CONSUME_ON_DEMAND) != 0 ||
        atomic_load(&self->is_draining)) {
        struct ranges *untaken = untaken_drop(self);
        if (atomic_load(&self->is_strict) && ranges_count(untaken) != 0) {
            atomic_store(&self->is_rewinding, true); /* later ones may be on their way */
        }
        untaken_give_back(self, untaken);
    } else {
        busy_give_back(self);
        window_revoke(self);
    }
    conn_write_soon(self->client);
    consumer_look_again(self);
}

/* Returns when to call it again. All consumers get the same times, which saves wakeups. */
static uint64_t surplus_check(struct rg_consumer *self, uint64_t now_us)
{
    if (now_us >= self->busy.give_back_us) {
        busy_give_back_planned(self);
    }
    uint64_t most = window_adapts(self) ? window_check(self, now_us) : UINT64_MAX;
    if (most != UINT64_MAX && untaken_count(self) > most) {
        busy_plan_give_back(self);
    }
    return self->busy.give_back_us != 0 ? self->busy.give_back_us
           : window_adapts(self)        ? now_us - now_us % LOOK_US + LOOK_US
                                        : UINT64_MAX;
}

/* --- the regular check --- */

/* Nack what the program has held for longer than its limit. If it has held others for at least half
 * as long, any of them may be the cause, and the group must find out which. */
static void overdue_nack(struct rg_consumer *self, uint64_t now_us)
{
    static char reason[] = "the handler took too long";
    struct busy *busy = &self->busy;
    struct range untaken = {atomic_load(&busy->untaken), self->walk_last, 0};
    struct hot_range overdue;
    LOCAL_BUF(ack);
    acks_send(self);
    acks_note_time(&self->acks, untaken, now_us);
    uint64_t due_us = now_us - min_u64(now_us, busy->work_ms * 1000);
    uint64_t half_us = due_us + (now_us - due_us) / 2;
    if (acks_count_older(&self->acks, due_us) != 0 && acks_count_older(&self->acks, half_us) > 1) {
        busy->batch_us = half_us;
    }
    const struct nack_item nack = {.count = true,
                                   .is_unseen = acks_count_older(&self->acks, busy->batch_us) != 0,
                                   .reason = reason};
    for (uint64_t at = 1; acks_take_older(&self->acks, &at, due_us, &overdue);) {
        acks_append_nack(&ack, &nack, overdue.first, overdue.last);
        acks_queue_if_long(self, &ack);
        consumer_tell(self,
                      (struct rg_event){
                          .type = RG_EVENT_DEADLINE, .first = overdue.first, .last = overdue.last},
                      span_of(reason));
        consumer_note_stale(self, overdue.first, overdue.last);
        busy->is_overdue = true;
    }
    if (ack.size != 0) {
        /* strict order: later messages are delivered again, too, so wait for them */
        atomic_store(&self->is_rewinding, atomic_load(&self->is_strict));
        client_wake(self->client);
    }
    acks_queue_frame(self, &ack);
}

static uint64_t progress_check(struct rg_consumer *self, uint64_t now_us)
{
    struct busy *busy = &self->busy;
    uint64_t stall_ms = self->ack_wait_ms != 0 ? self->ack_wait_ms : STALL_MS_DEFAULT;
    if (self->channel.state != CHANNEL_UP ||
        (self->is_exclusive && busy->work_ms == 0)) { /* nobody else could get the messages */
        return UINT64_MAX;
    }
    if (now_us < busy->check_us) {
        return busy->check_us;
    }
    stall_ms = busy->work_ms != 0 ? min_u64(stall_ms, busy->work_ms) : stall_ms;
    busy->check_us = now_us + max_u64(stall_ms * 1000 / CHECKS_IN_WAIT, CHECK_US_MIN);
    uint64_t position = busy->asks + atomic_load(&busy->untaken);
    bool has_asked = position != busy->seen || busy->still_us == 0; /* opening counts as asking */
    busy->seen = position;
    if (busy->work_ms != 0) {
        overdue_nack(self, now_us);
    }
    busy->is_overdue &= !has_asked;
    if (has_asked || atomic_load(&self->is_draining) ||
        (untaken_count(self) == 0 && !busy->is_overdue)) {
        busy->still_us = now_us;
    } else if (!busy->is_guarded) {
        guard(self);
    } else if (busy->is_overdue ||
               (!self->is_exclusive && now_us >= busy->still_us + stall_ms * 1000)) {
        busy->is_overdue = false;
        busy_give_back(self);
        /* The program may only wait for a message. Then it must say so, or it never gets one. */
        consumer_look_again(self);
    }
    return busy->check_us;
}

uint64_t busy_check(struct rg_consumer *self, uint64_t now_us)
{
    uint64_t next_us = suspect_watch(self, now_us);
    next_us = min_u64(next_us, surplus_check(self, now_us));
    return min_u64(next_us, progress_check(self, now_us));
}

int rg_consumer_limit_work(struct rg_consumer *consumer, uint32_t limit_ms)
{
    if (consumer == NULL) {
        return error_note(ERR_USAGE, "rg_consumer_limit_work: consumer is NULL");
    }
    int result = client_check(consumer->client, "rg_consumer_limit_work");
    if (result == 0) {
        client_lock(consumer->client);
        consumer->busy.work_ms = limit_ms;
        consumer_set_ack_wait(consumer, consumer->ack_wait_ms);
        client_unlock(consumer->client);
    }
    return result;
}

void rg_job_begin(struct rg_consumer *consumer)
{
    if (consumer != NULL) {
        atomic_fetch_add(&consumer->busy.jobs, 1);
    }
}

void rg_job_end(struct rg_consumer *consumer)
{
    if (consumer != NULL) {
        atomic_fetch_sub(&consumer->busy.jobs, 1);
    }
}

void consumer_count_close_as_loss(struct rg_consumer *consumer)
{
    if (consumer != NULL && !consumer->client->is_forked) {
        client_lock(consumer->client);
        consumer->busy.closes_as_loss = true;
        client_unlock(consumer->client);
    }
}
