/* busy: see the header. Must never give back as unseen what the program has taken. The program
 * takes most records without the lock, so another thread first makes it use the lock, and reads its
 * position only at the next check. */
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
    TURN_CHECK_US = 10000,
    ALONE_WAITS = 15, /* other threads wait so many times isolate_ms for a suspect */
    WRITE_US = 100,   /* an announcement waits so long for the I/O thread, and so often: */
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

/* `body` has the ranges of the Extend, and is released. */
static void busy_tell(struct rg_consumer *self, bool is_busy, struct buf *body)
{
    self->busy.is_told = is_busy;
    self->busy.alone_us = 0;
    pb_append_varint(body, EXTEND__BUSY, is_busy);
    pb_append_varint(body, EXTEND__AMONG_OTHERS, turn_is_among_others(self));
    channel_send(&self->channel, RAILGUN__FRAME__BODY_EXTEND, buf_span(body));
    buf_release(body);
}

/* A thread that collects a batch asks for more itself. If only others ask, the suspect is at work,
 * and the server must not take the program for a batch worker. */
static bool waits_for_suspect(struct rg_consumer *self)
{
    const struct busy *busy = &self->busy;
    return !pthread_equal(busy->taker, pthread_self()) && client_now_us() < busy->alone_us &&
           turn_check(self) == TURN_OWN;
}

void busy_end(struct rg_consumer *self)
{
    self->busy.asks++;
    self->busy.is_overdue = false;
    if (self->busy.is_told) {
        acks_send(self); /* the next message may wait for them */
        self->busy.has_waiters = waits_for_suspect(self);
        if (!self->busy.has_waiters) {
            busy_tell(self, false, &(struct buf){0});
        }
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
    if ((self->flags & RG_CONSUME_ON_DEMAND) == 0) { /* any thread may pull for the taker */
        self->busy.taker = pthread_self();
        self->busy.alone_us =
            client_now_us() + (uint64_t) self->busy.current.isolate_ms * 1000 * ALONE_WAITS;
    }
    conn_write_soon(client);
    for (unsigned i = 0; i < WRITE_TRIES && client->state == CLIENT_UP && conn_has_output(client) &&
                         !client->conn.is_blocked;
         i++) {
        /* a timeout is the usual result */
        (void) cond_wait_until(&self->channel.changed, &client->lock, client_now_us() + WRITE_US);
    }
}

/* --- taking turns --- */

static void try_again(struct rg_consumer *self)
{
    self->busy.awaits_turn = false;
    self->busy.has_waiters = false;
    consumer_wake(self);
    consumer_schedule(self);
    client_wake(self->client);
}

void busy_reset(struct rg_consumer *self)
{
    self->busy.is_told = false;
    self->busy.awaits_turn = false;
    self->busy.current.count = 0;
    turn_end(self);
}

bool busy_may_begin(struct rg_consumer *self)
{
    if (self->busy.current.isolate_ms == 0 && !turn_is_taken()) {
        return true;
    }
    (void) turn_check(self); /* only to end a turn that is done: turn_watch does the rest */
    self->busy.awaits_turn = !turn_allows(self, self->walk.offset, self->busy.current.isolate_ms);
    if (self->busy.turn_us == 0 && (self->busy.awaits_turn || self->busy.current.isolate_ms != 0)) {
        self->busy.turn_us = client_now_us() + TURN_CHECK_US;
        (void) pthread_cond_signal(&self->client->second_sender.changed);
    }
    return !self->busy.awaits_turn;
}

/* Returns when to call it again. */
static uint64_t turn_watch(struct rg_consumer *self, uint64_t now_us)
{
    struct busy *busy = &self->busy;
    if (busy->turn_us != 0 && now_us >= busy->turn_us) {
        enum turn_state state = turn_check(self);
        if (state == TURN_OVERDUE && self->channel.state == CHANNEL_UP) {
            LOCAL_BUF(body);
            pb_append_varint(&body, EXTEND__AMONG_OTHERS, true);
            channel_send(&self->channel, RAILGUN__FRAME__BODY_EXTEND, buf_span(&body));
            conn_write_soon(self->client);
            turn_end(self);
        }
        if (busy->awaits_turn || (busy->has_waiters && !waits_for_suspect(self))) {
            try_again(self);
        }
        busy->turn_us = state != TURN_NONE ? now_us + TURN_CHECK_US : 0;
    }
    return busy->turn_us != 0 ? busy->turn_us : UINT64_MAX;
}

/* --- giving back --- */

static bool has_untaken(const struct rg_consumer *self)
{
    bool has_some = atomic_load(&self->busy.untaken) != UINT64_MAX && self->busy.current.count != 0;
    LIST_EACH (struct delivery, delivery, &self->deliveries, of_queue) {
        has_some = has_some || delivery->limit != 0;
    }
    return has_some;
}

/* Move the untaken records of the current delivery from the book into `untaken`. */
static void current_drop(struct rg_consumer *self, struct ranges *untaken)
{
    struct hot_runs runs = hot_runs_of(&self->busy.current);
    uint64_t from = atomic_load(&self->busy.untaken);
    struct hot_range run;
    struct hot_range held;
    while (hot_runs_next(&runs, &run)) {
        for (run.first = max_u64(run.first, from);
             acks_take_held(&self->acks, &run.first, run.last, &held);) {
            ranges_set(untaken, held.first, held.last, 0);
        }
    }
    consumer_skip(self, from, UINT64_MAX - 1);
    self->busy.current.count = 0;
}

void busy_give_back(struct rg_consumer *self)
{
    struct ranges *untaken = ranges_new();
    LOCAL_BUF(body);
    struct hot_range run;
    struct range range;
    acks_send(self);
    current_drop(self, untaken);
    LIST_EACH (struct delivery, delivery, &self->deliveries, of_queue) {
        struct hot_runs runs = hot_runs_of(&delivery->head);
        while (hot_runs_next(&runs, &run) && run.first < delivery->limit) {
            ranges_set(untaken, run.first, min_u64(run.last, delivery->limit - 1), 0);
        }
        delivery->limit = 0; /* its credit is granted again when the program gets to it */
    }
    if (acks_find_held(&self->acks, 0, &range)) {
        acks_append_range(&body, EXTEND__RANGES, range.first, range.last);
    }
    busy_tell(self, true, &body); /* first, or the messages would come straight back */
    for (uint64_t at = 0; ranges_find_from(untaken, at, &range); at = range.last + 1) {
        const struct nack_item unseen = {.has_delay = true, .is_unseen = true};
        acks_append_nack(&body, &unseen, range.first, range.last);
        acks_queue_if_long(self, &body);
    }
    acks_queue_frame(self, &body);
    ranges_destroy(&untaken);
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
    if (self->channel.state != CHANNEL_UP || atomic_load(&self->is_draining) ||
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
    if (has_asked || (!has_untaken(self) && !busy->is_overdue)) {
        busy->still_us = now_us;
    } else if (!busy->is_guarded) {
        busy->is_guarded = true;
        atomic_store(&self->walk_skipped_last, UINT64_MAX);
    } else if (busy->is_overdue ||
               (!self->is_exclusive && now_us >= busy->still_us + stall_ms * 1000)) {
        busy->is_overdue = false;
        busy_give_back(self);
        /* The program may only wait for a message. Then it must say so, or it never gets one. */
        try_again(self);
    }
    return busy->check_us;
}

uint64_t busy_check(struct rg_consumer *self, uint64_t now_us)
{
    uint64_t turn_us = turn_watch(self, now_us);
    return min_u64(turn_us, progress_check(self, now_us));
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
