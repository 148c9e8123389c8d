/* set: all connections of a frontd, and which of them write, go on or are freed in a turn. Must
 * never free a connection before the end of the turn in which it was closed. */
#include "common/run/stint.h"
#include "common/run/turns.h"
#include "frontd/base/frontd.h"
#include "frontd/conn/private.h"

#include "common/base/mem.h"

/* One message may go to thousands of clients. Only little output may wait for the next turn, or
 * publishers would outrun their subscribers. */
static void set_write(struct conn_set *self, struct list *conns)
{
    enum { LATE_BYTES_MAX = 4096 };
    struct list due;
    struct stint stint = stint_begin();
    bool is_over = false;
    list_take_all(&due, conns);
    LIST_POP_EACH (struct conn, conn, &due, of_dirty) {
        if (is_over && conn_takes_frames(conn) && conn_outbound_bytes(conn) < LATE_BYTES_MAX) {
            list_push_back(&self->late, &conn->of_dirty);
        } else {
            conn_write(conn);
            is_over = stint_is_over(stint);
        }
    }
}

static void set_turn_end(void *ud)
{
    TURN_JOB("writing to clients");
    struct conn_set *self = ud;
    wheel_cancel(loop_wheel(self->loop), &self->write_timer);
    set_write(self, &self->dirty);
    if (!list_is_empty(&self->late)) {
        loop_timer_start(self->loop, &self->write_timer, 0);
        set_write(self, &self->late);
    }
}

void conn_set_bury(void *ud)
{
    TURN_JOB("closing connections");
    struct conn_set *self = ud;
    LIST_POP_EACH (struct conn, conn, &self->dead, of_dead) {
        list_remove(&conn->of_all);
        if (conn->protocol != NULL) {
            conn->protocol->on_closed(conn->protocol_ud);
            conn->protocol = NULL; /* the session still uses the connection while it closes */
        }
        conn->events->on_closed(conn->ud);
        mem_free(conn);
    }
}

static void set_resume_fire(struct wheel_timer *timer, void *ud)
{
    TURN_JOB("serving clients");
    struct conn_set *self = ud;
    struct list due;
    (void) timer;
    list_take_all(&due, &self->resume);
    LIST_POP_EACH (struct conn, conn, &due, of_stop) {
        conn_show_pending(conn);
    }
}

/* Does nothing: the timer only starts another turn. At its end, the write hook writes output that
 * was queued too late for the previous turn. */
static void set_write_fire(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    (void) ud;
}

struct conn_set *conn_set_new(struct loop *loop, const struct conn_options *options)
{
    struct conn_set *self = MEM_NEW(struct conn_set);
    self->loop = loop;
    self->options = *options;
    self->chunks = chunks_new();
    self->pool = outq_pool_new();
    list_init(&self->all);
    list_init(&self->dirty);
    list_init(&self->late);
    list_init(&self->blocked);
    list_init(&self->parked);
    list_init(&self->resume);
    list_init(&self->dead);
    list_init(&self->handshakes);
    list_init(&self->strangers);
    list_init(&self->budget.reading);
    list_init(&self->budget.waiting);
    list_init(&self->budget.deferred);
    wheel_timer_init(&self->budget.timer, budget_look, self);
    wheel_timer_init(&self->handshake_timer, conn_set_shake, self);
    wheel_timer_init(&self->resume_timer, set_resume_fire, self);
    wheel_timer_init(&self->write_timer, set_write_fire, self);
    loop_on_turn_end(loop, set_turn_end, self);
    loop_notice_stalls(loop); /* for arrival.c */
    return self;
}

void conn_set_destroy(struct conn_set **self)
{
    struct conn_set *set = *self;
    *self = NULL;
    if (set == NULL) {
        return;
    }
    LIST_EACH (struct conn, conn, &set->all, of_all) {
        conn_abort(conn);
    }
    loop_defer_cancel(set->loop, conn_set_bury, set);
    conn_set_bury(set);
    wheel_cancel(loop_wheel(set->loop), &set->resume_timer);
    wheel_cancel(loop_wheel(set->loop), &set->write_timer);
    wheel_cancel(loop_wheel(set->loop), &set->handshake_timer);
    wheel_cancel(loop_wheel(set->loop), &set->budget.timer);
    outq_pool_destroy(&set->pool);
    chunks_destroy(&set->chunks);
    mem_free(set);
}

void conn_set_use_tls(struct conn_set *self, struct tls_context *tls)
{
    self->tls = tls;
}

void conn_set_use_http(struct conn_set *self, conn_visit_fn *begin, void *ud)
{
    self->begin_http = begin;
    self->http_ud = ud;
}

void conn_set_use_gate(struct conn_set *self, conn_gate_fn *is_shut, void *ud)
{
    self->gate = is_shut;
    self->gate_ud = ud;
}

const struct conn_counts *conn_set_counts(const struct conn_set *self)
{
    return &self->counts;
}

size_t conn_set_count(const struct conn_set *self)
{
    return self->count;
}

uint64_t conn_set_outbound_bytes(const struct conn_set *self)
{
    return outq_pool_bytes(self->pool);
}

uint64_t conn_set_inbound_bytes(const struct conn_set *self)
{
    return self->inbound_bytes;
}

size_t conn_set_blocked_count(const struct conn_set *self)
{
    return self->blocked_count;
}

void conn_set_each(struct conn_set *self, conn_visit_fn *visit, void *ud)
{
    LIST_EACH (struct conn, conn, &self->all, of_all) {
        if (conn_is_open(conn)) {
            visit(ud, conn);
        }
    }
}

void conn_resume_soon(struct conn *self)
{
    list_push_once(&self->set->resume, &self->of_stop);
    loop_timer_ensure(self->set->loop, &self->set->resume_timer, 0);
}

void conn_unblock(struct conn *self)
{
    if (self->is_blocked) {
        self->is_blocked = false;
        self->set->blocked_count--;
        list_remove(&self->of_stop);
        /* The peer does not count as silent: it was this frontd that did not read. */
        self->received_ms = conn_now_ms(self);
        self->partial_since_ms = self->received_ms;
    }
}

void conn_retry(struct conn *self)
{
    if (self->is_blocked) {
        conn_unblock(self);
        conn_resume_soon(self);
    }
}

void conn_block(struct conn *self)
{
    if (!list_is_linked(&self->of_stop) && conn_takes_frames(self)) {
        self->is_blocked = true;
        self->set->blocked_count++;
        list_push_back(&self->set->blocked, &self->of_stop);
    }
}

void conn_park(struct conn *self)
{
    conn_block(self);
    if (self->is_blocked) {
        list_move_back(&self->set->parked, &self->of_stop);
    }
}

void conn_wake(struct conn *self)
{
    if (conn_takes_frames(self)) {
        conn_unblock(self);
        conn_resume_soon(self);
    }
}

void conn_set_retry(struct conn_set *self)
{
    LIST_EACH (struct conn, conn, &self->blocked, of_stop) {
        conn_retry(conn);
    }
}

void frontd_retry(void *self)
{
    struct frontd *frontd = self;
    if (frontd->conns != NULL) { /* at a stop, open requests end after the connections */
        conn_set_retry(frontd->conns);
    }
}
