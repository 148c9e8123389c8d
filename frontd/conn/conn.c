/* conn: see the header. read.c handles the input, encrypted.c TLS, and set.c all connections. Owns
 * the socket, the start of an incomplete frame, frames that the session could not take yet, the
 * output queue and one timer. Must never allocate memory for a length that a peer only announced,
 * nor do unbounded work in one turn. */
#include "frontd/conn/private.h"
#include "frontd/conn/silence.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/base/minmax.h"
#include "common/wire/client.pb-c.h"
#include "common/wire/frame.h"

#include "frontd/base/answer.h"

enum {
    SILENT_SURPLUS_MS = 1000,
    WRITE_BYTES_MAX = 1 << 20, /* most bytes written per connection and turn */
    CLOSING_MS = 1000,
    BROKEN_MS = 5000, /* later, the peer may have sent the same requests by another connection */
    STALLED_MS = 2000,
    SILENT_INTERVALS = 3,
    UNANSWERED_MAX = 3, /* packets that TCP repeats before the peer's machine counts as gone */
};

static const struct sm_state conn_states[CONN_STATE_COUNT] = {
    [CONN_CONNECTED] = {"connected", SM_TO(CONN_READY) | SM_TO(CONN_CLOSING) | SM_TO(CONN_CLOSED)},
    [CONN_READY] = {"ready", SM_TO(CONN_CONNECTED) | SM_TO(CONN_DRAINING) | SM_TO(CONN_CLOSING) |
                                 SM_TO(CONN_CLOSED)},
    [CONN_DRAINING] = {"draining", SM_TO(CONN_CLOSING) | SM_TO(CONN_CLOSED)},
    [CONN_CLOSING] = {"closing", SM_TO(CONN_CLOSED)},
    [CONN_CLOSED] = {"closed", 0},
};

static void conn_timer_fire(struct wheel_timer *timer, void *ud);

enum conn_state conn_state(const struct conn *self)
{
    return (enum conn_state) self->sm.state;
}

void *conn_ud(const struct conn *self)
{
    return self->ud;
}

int conn_fd(const struct conn *self)
{
    return self->fd;
}

/* --- life cycle --- */

struct conn *conn_new(struct conn_set *set, int fd, const struct conn_events *events, void *ud)
{
    struct conn *self = MEM_NEW(struct conn);
    self->set = set;
    self->events = events;
    self->ud = ud;
    self->fd = fd;
    self->interest = LOOP_READ;
    self->watch = loop_fd_add(set->loop, fd, LOOP_READ, conn_event, self);
    if (self->watch == NULL) {
        (void) close(fd); /* no data was written, so an error does no harm */
        mem_free(self);
        return NULL;
    }
    sm_init(&self->sm, "conn", conn_states, CONN_CONNECTED);
    outq_init(&self->out, set->pool);
    list_init(&self->of_dead);
    list_init(&self->of_dirty);
    list_init(&self->of_stop);
    list_init(&self->of_handshakes);
    list_init(&self->of_strangers);
    list_init(&self->claim.link);
    list_push_back(&set->all, &self->of_all);
    set->count++;
    self->opened_ms = conn_now_ms(self);
    self->received_ms = self->opened_ms;
    self->sent_ms = self->opened_ms;
    conn_count_first_backlog(self);
    self->heartbeat_ms = set->options.heartbeat_ms;
    wheel_timer_init(&self->timer, conn_timer_fire, self);
    loop_timer_start(set->loop, &self->timer, set->options.hello_timeout_ms);
    return self;
}

void conn_use_protocol(struct conn *self, const struct conn_protocol *protocol, void *ud)
{
    self->protocol = protocol;
    self->protocol_ud = ud;
    self->opened_ms = conn_now_ms(self);
    loop_timer_start(self->set->loop, &self->timer, 0);
}

void conn_restart(struct conn *self, void *ud)
{
    if (self->sm.state != CONN_CONNECTED) {
        sm_move(&self->sm, CONN_CONNECTED);
    }
    self->ud = ud;
    self->room_below = 0;
    self->allowed_bytes = 0;
}

static void conn_drop_input(struct conn *self)
{
    conn_unblock(self);
    list_remove(&self->of_stop);
    slice_release(&self->pending[0]);
    slice_release(&self->pending[1]);
    payload_unref(&self->partial);
    self->partial_size = 0;
    self->partial_total = 0;
    self->protocol_bytes = 0;
    budget_leave(self);
    conn_account(self);
}

void conn_abort(struct conn *self)
{
    if (!conn_is_open(self)) {
        return;
    }
    struct conn_set *set = self->set;
    sm_move(&self->sm, CONN_CLOSED);
    wheel_cancel(loop_wheel(set->loop), &self->timer);
    loop_fd_remove(&self->watch);
    (void) close(self->fd); /* the socket is closed even if this fails */
    conn_drop_input(self);
    list_remove(&self->of_dirty);
    outq_release(&self->out);
    list_remove(&self->of_handshakes);
    conn_no_stranger(self);
    tls_close(&self->tls);
    set->count--;
    if (list_is_empty(&set->dead)) {
        loop_defer(set->loop, conn_set_bury, set);
    }
    list_push_back(&set->dead, &self->of_dead);
}

static void conn_watch(struct conn *self, unsigned interest)
{
    self->interest = self->is_broken ? interest & LOOP_READ : interest;
    if (self->is_broken && self->interest == 0) {
        loop_fd_remove(&self->watch); /* or each turn would report the hang-up */
    } else if (self->watch != NULL) {
        loop_fd_change(self->watch, self->interest);
    } else if (conn_is_open(self)) {
        self->watch = loop_fd_add(self->set->loop, self->fd, self->interest, conn_event, self);
    }
}

static bool ends_itself(const struct conn *self)
{
    return self->protocol != NULL && self->protocol->outlives_peer;
}

void conn_break(struct conn *self)
{
    if (!conn_takes_frames(self) || self->sm.state == CONN_CONNECTED) {
        conn_abort(self);
        return;
    }
    if (!self->is_broken) {
        self->is_broken = true;
        self->broken_ms = conn_now_ms(self);
        loop_timer_start(self->set->loop, &self->timer, BROKEN_MS);
    }
    (void) shutdown(self->fd, SHUT_RDWR); /* fails if the peer has reset the connection */
    list_remove(&self->of_dirty);
    outq_release(&self->out);
    conn_update_watch(self, false);
    conn_wake(self);
}

bool conn_is_broken(const struct conn *self)
{
    return self->is_broken;
}

void conn_update_watch(struct conn *self, bool is_full)
{
    unsigned interest = is_full ? LOOP_WRITE : 0;
    if (self->pending[0].owner == NULL && !self->is_ended &&
        !list_is_linked(&self->of_handshakes)) {
        interest |= LOOP_READ;
    }
    if ((interest & ~self->interest & LOOP_READ) != 0) {
        conn_count_backlog(self, self->read_ms);
    }
    conn_watch(self, interest);
}

void conn_touch(struct conn *self)
{
    struct conn_set *set = self->set;
    if (!list_is_linked(&self->of_dirty) && !self->is_broken) {
        if (list_is_empty(&set->dirty)) {
            /* The write hook may have run in this turn already, so start another turn. */
            loop_timer_start(set->loop, &set->write_timer, 0);
        }
        list_push_back(&set->dirty, &self->of_dirty);
    }
}

static void conn_last_word(struct conn *self, int error, const char *detail)
{
    if (self->protocol != NULL && self->protocol->on_last != NULL && conn_takes_frames(self) &&
        !self->had_last_word) {
        self->had_last_word = true;
        self->protocol->on_last(self->protocol_ud, error, detail);
    }
}

void conn_finish(struct conn *self)
{
    conn_last_word(self, 0, NULL);
    if (self->is_broken) {
        conn_abort(self);
    }
    if (!conn_takes_frames(self)) {
        return;
    }
    sm_move(&self->sm, CONN_CLOSING);
    conn_drop_input(self);
    conn_update_watch(self, (self->interest & LOOP_WRITE) != 0);
    loop_timer_start(self->set->loop, &self->timer, CLOSING_MS);
    conn_touch(self);
}

static void conn_set_resets(struct conn *self, bool resets)
{
    struct linger linger = {.l_onoff = resets};
    if (resets != self->resets && conn_is_open(self)) {
        self->resets = resets;
        /* fails only for what is no socket */
        (void) setsockopt(self->fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger));
    }
}

void conn_end_means_whole(struct conn *self, bool is_whole)
{
    self->is_cut = !is_whole;
    conn_set_resets(self, true);
}

void conn_refuse_if_silent(struct conn *self, int error)
{
    self->refusal = error;
    loop_timer_start(self->set->loop, &self->timer, SILENT_SURPLUS_MS);
}

void conn_hold_end(struct conn *self, bool is_held)
{
    self->is_end_held = is_held;
    if (!is_held && self->is_ended) {
        conn_input_ended(self, ERR_CLOSED);
    }
}

void conn_dismiss(struct conn *self, const char *detail)
{
    if (self->protocol == NULL || self->protocol->on_dismiss == NULL || !conn_takes_frames(self) ||
        !self->protocol->on_dismiss(self->protocol_ud, detail)) {
        conn_fail(self, ERR_GOING_AWAY, detail);
    }
}

void conn_fail(struct conn *self, int error, const char *detail)
{
    if (!conn_takes_frames(self)) {
        return;
    }
    const struct err_info *info = err_find(error);
    if (error == ERR_OVERLOADED) {
        self->set->counts.overloaded++;
    } else if (info != NULL && info->class_ == ERR_CLASS_REJECT) {
        self->set->counts.protocol_errors++;
    }
    if (self->tls != NULL && !tls_is_open(self->tls)) {
        conn_abort(self); /* before the TLS handshake is done, the client cannot read an Error */
        return;
    }
    if (self->protocol != NULL) {
        conn_last_word(self, error, detail);
        conn_finish(self);
        return;
    }
    LOCAL_BUF(frame);
    answer_error_frame(&frame, 0, 0, error, detail);
    /* if there is no memory, close without the Error frame */
    (void) outq_put(&self->out, buf_span(&frame));
    conn_finish(self);
}

void conn_greeted(struct conn *self, uint64_t heartbeat_ms)
{
    sm_move(&self->sm, CONN_READY);
    conn_no_stranger(self);
    self->heartbeat_ms = heartbeat_ms;
    loop_timer_start(self->set->loop, &self->timer, heartbeat_ms);
}

void conn_set_draining(struct conn *self)
{
    sm_move(&self->sm, CONN_DRAINING);
}

/* --- output --- */

bool conn_is_stalled(const struct conn *self)
{
    return (self->interest & LOOP_WRITE) != 0 && conn_now_ms(self) >= self->sent_ms + STALLED_MS;
}

struct largest {
    struct conn *conn;
    uint64_t bytes;
    bool is_stalled;
};

static void largest_visit(void *ud, struct conn *conn)
{
    struct largest *largest = ud;
    bool is_stalled = conn_is_stalled(conn);
    if ((is_stalled == largest->is_stalled ? conn->out.bytes > largest->bytes : is_stalled) &&
        conn_takes_frames(conn)) {
        *largest = (struct largest){conn, conn->out.bytes, is_stalled};
    }
}

/* Something was queued: enforce the limits. */
static void conn_queued(struct conn *self, int result)
{
    struct conn_set *set = self->set;
    conn_touch(self);
    if (result != 0) {
        /* no memory, so a frame may be incomplete: nothing more can be sent */
        conn_abort(self);
    } else if (self->out.bytes > set->options.outbound_bytes_max + set->options.frame_bytes_max &&
               self->out.bytes > self->allowed_bytes) {
        conn_fail(self, ERR_OVERLOADED, "replies are not read");
    } else if (outq_pool_bytes(set->pool) > set->options.outbound_total_bytes_max) {
        struct largest largest;
        do { /* a stalled one may have less than what was just queued */
            largest = (struct largest){0};
            conn_set_each(set, largest_visit, &largest);
            if (largest.conn != NULL) {
                set->counts.overloaded++;
                (ends_itself(largest.conn) ? conn_break : conn_abort)(largest.conn);
            }
        } while (largest.is_stalled &&
                 outq_pool_bytes(set->pool) > set->options.outbound_total_bytes_max);
    }
}

void conn_send(struct conn *self, const struct span *parts, size_t part_count,
               const struct slice *tail)
{
    if (!conn_takes_frames(self) || self->is_broken) {
        return;
    }
    int result = 0;
    for (size_t i = 0; i < part_count && result == 0; i++) {
        result = outq_put(&self->out, parts[i]);
    }
    if (tail != NULL && result == 0) {
        result = outq_put_slice(&self->out, tail);
    }
    conn_queued(self, result);
}

void conn_allow_outbound(struct conn *self, uint64_t bytes)
{
    self->allowed_bytes = max_u64(self->allowed_bytes, bytes);
}

void conn_allow_excess(struct conn *self, uint64_t bytes)
{
    conn_allow_outbound(self, self->out.bytes + bytes + self->set->options.outbound_bytes_max);
}

void conn_allow_records(struct conn *self, uint64_t bytes)
{
    if (bytes > self->set->options.outbound_bytes_max / 4) {
        conn_allow_excess(self, bytes);
    }
}

uint64_t conn_outbound_bytes(const struct conn *self)
{
    return self->out.bytes;
}

uint64_t conn_written_bytes(const struct conn *self)
{
    return self->written_bytes;
}

uint64_t conn_sent_ms(const struct conn *self)
{
    return self->sent_ms;
}

void conn_want_room_below(struct conn *self, uint64_t bytes)
{
    self->room_below = max_u64(self->room_below, bytes);
    if (self->out.bytes < self->room_below) {
        /* There is room already: call on_room at the end of this turn, even if nothing is
         * written. */
        conn_touch(self);
    }
}

void conn_want_room(struct conn *self)
{
    conn_want_room_below(self, self->set->options.outbound_bytes_max / 2);
}

void conn_write(struct conn *self)
{
    size_t written = 0;
    uint64_t queued = self->out.bytes;
    int result = self->tls == NULL
                     ? outq_write(&self->out, self->fd, WRITE_BYTES_MAX, &written)
                     : outq_write_encrypted(&self->out, self->tls, WRITE_BYTES_MAX, &written);

    self->set->counts.bytes_out += written;
    traffic_add(&self->traffic_out, written, conn_age_ms(self));
    self->written_bytes += queued - self->out.bytes;
    if (written != 0) {
        self->sent_ms = conn_now_ms(self);
    }
    if (result != 0 && result != ERR_AGAIN) {
        conn_break(self);
        return;
    }
    bool is_done = outq_is_empty(&self->out) && result == 0;
    if (self->sm.state == CONN_CLOSING && is_done) {
        conn_set_resets(self, self->is_cut);
        if (self->is_ended || self->is_cut) {
            conn_abort(self);
            return;
        }
        if (!self->is_shut) {
            /* Only end our side: closing with unread input would reset the connection, and the
             * client might miss the Error. */
            self->is_shut = true;
            if (self->tls != NULL) {
                tls_finish(self->tls);
            }
            /* an error means that the peer is gone: the timer closes the connection */
            (void) shutdown(self->fd, SHUT_WR);
        }
    }
    conn_update_watch(self, !is_done);
    if (self->out.bytes < self->room_below) {
        self->room_below = 0;
        if (self->protocol != NULL && self->protocol->on_room != NULL) {
            self->protocol->on_room(self->protocol_ud);
        }
        self->events->on_room(self->ud);
    }
}

/* --- deadlines --- */

static bool conn_frame_is_slow(const struct conn *self, uint64_t now_ms)
{
    if (self->partial == NULL ||
        now_ms < self->partial_since_ms + self->set->options.frame_grace_ms) {
        return false;
    }
    return self->partial_size < (now_ms - self->partial_since_ms) / 1000 * CONN_FRAME_RATE_MIN;
}

uint64_t conn_heard_ms(const struct conn *self)
{
    return self->is_blocked ? conn_now_ms(self) : self->received_ms;
}

bool conn_ping(struct conn *self)
{
    if (!conn_takes_frames(self) || (self->protocol != NULL && self->protocol->ping == NULL)) {
        return false;
    }
    if (self->protocol != NULL) {
        self->protocol->ping(self->protocol_ud);
    } else {
        LOCAL_BUF(frame);
        frame_append(&frame, 0, 0, RAILGUN__FRAME__BODY_PING, (struct span){0});
        struct span part = buf_span(&frame);
        conn_send(self, &part, 1, NULL);
    }
    return true;
}

static void conn_ping_if_quiet(struct conn *self, uint64_t now_ms)
{
    if (now_ms - self->sent_ms >= self->heartbeat_ms && outq_is_empty(&self->out) &&
        conn_ping(self)) {
        self->sent_ms = now_ms;
    }
}

void conn_allow_silence(struct conn *self, uint64_t patience_ms)
{
    self->patience_ms = patience_ms;
}

/* Does the peer's kernel confirm our heartbeats? That of a Unix socket is our own. */
static bool conn_machine_answers(const struct conn *self)
{
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    return getsockopt(self->fd, IPPROTO_TCP, TCP_INFO, &info, &size) != 0 ||
           info.tcpi_retransmits + info.tcpi_probes < UNANSWERED_MAX ||
           info.tcpi_last_ack_recv < self->heartbeat_ms * SILENT_INTERVALS;
}

uint64_t conn_announced_silence_ms(const struct conn *self)
{
    return self->patience_ms != 0 && conn_machine_answers(self) ? self->patience_ms : 0;
}

uint64_t conn_silence_ms_max(const struct conn *self)
{
    return self->heartbeat_ms * SILENT_INTERVALS + conn_announced_silence_ms(self);
}

static void conn_timer_fire(struct wheel_timer *timer, void *ud)
{
    struct conn *self = ud;
    uint64_t now_ms = conn_now_ms(self);
    uint64_t silent_ms = conn_silence_ms_max(self);
    (void) timer;

    if (self->sm.state == CONN_CLOSING) {
        conn_abort(self);
        return;
    }
    if (self->is_broken && !ends_itself(self)) {
        if (self->is_end_held || now_ms < self->broken_ms + BROKEN_MS) {
            loop_timer_start(self->set->loop, &self->timer, CLOSING_MS);
        } else {
            conn_abort(self);
        }
        return;
    }
    if (self->protocol != NULL && !self->protocol->has_heartbeats) {
        return;
    }
    if (self->sm.state == CONN_CONNECTED && self->is_blocked && conn_gate_is_shut(self)) {
        loop_timer_start(self->set->loop, &self->timer, SILENT_SURPLUS_MS); /* Hello may be here */
        return;
    }
    if (self->sm.state == CONN_CONNECTED && self->refusal != 0 && self->protocol == NULL &&
        self->tls == NULL) {
        conn_fail(self, self->refusal, "too many connections");
        return;
    }
    if (self->sm.state == CONN_CONNECTED &&
        now_ms >= self->opened_ms + self->set->options.hello_timeout_ms) {
        conn_fail(self, ERR_HELLO_REQUIRED, "no Hello in time");
        return;
    }
    if (conn_frame_is_slow(self, now_ms)) {
        conn_fail(self, ERR_PROTOCOL, "a frame must arrive at 1 KiB/s or faster");
        return;
    }
    uint64_t next_ms = self->opened_ms + self->set->options.hello_timeout_ms;
    if (self->sm.state != CONN_CONNECTED) {
        if (!self->is_blocked && now_ms >= self->received_ms + silent_ms) {
            conn_fail(self, ERR_HEARTBEAT_LOST, NULL);
            return;
        }
        conn_ping_if_quiet(self, now_ms);
        if (!conn_takes_frames(self)) {
            return;
        }
        uint64_t ping_ms = self->sent_ms + self->heartbeat_ms;
        uint64_t lost_ms = self->received_ms + silent_ms;
        next_ms = ping_ms < lost_ms ? ping_ms : lost_ms;
    }
    if (self->partial != NULL && next_ms > now_ms + self->set->options.frame_grace_ms) {
        next_ms = now_ms + self->set->options.frame_grace_ms;
    }
    wheel_add(loop_wheel(self->set->loop), &self->timer, next_ms > now_ms ? next_ms : now_ms + 100);
}
