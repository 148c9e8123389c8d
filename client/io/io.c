/* io: the I/O thread. In each turn it does this, in this order:
 *  1 sleeps until something comes or is due
 *  2 reads once and handles the frames, which changes state and lists but calls no callbacks
 *  3 calls callbacks, with the lock released. They run only here, so one at a time. They may take
 *    long; meanwhile the second sender sends
 *  4 does what was due when the socket was read: connecting, heartbeats, deadlines
 *  5 sends acknowledgements, transactions, then batches, including those that callbacks have added
 *  6 writes, with the lock released, so that publishers can go on */
#include <errno.h>
#include <sys/epoll.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/base/minmax.h"

#include "client/conn/conn.h"
#include "client/conn/deadlines.h"
#include "client/conn/outbox.h"
#include "client/consume/consume.h"
#include "client/io/io.h"
#include "client/publish/publish.h"
#include "client/topics/arrival.h"

enum { IO_SLEEP_US_MAX = 60 * 1000 * 1000, IO_DRAIN_LOOK_US = 200 * 1000, IO_EVENTS = 2 };

/* epoll_wait with microseconds if the kernel has it, else rounded up to milliseconds. */
static int io_epoll_wait(int epoll_fd, struct epoll_event *events, uint64_t timeout_us)
{
    struct timespec timeout = {.tv_sec = (time_t) (timeout_us / 1000000),
                               .tv_nsec = (long) (timeout_us % 1000000) * 1000};
    /* glibc has a function for it only since 2.35. */
    int count = (int) syscall(SYS_epoll_pwait2, epoll_fd, events, IO_EVENTS, &timeout, NULL, 0L);
    if (count < 0 && (errno == ENOSYS || errno == EPERM)) {
        count = epoll_wait(epoll_fd, events, IO_EVENTS, (int) ((timeout_us + 999) / 1000));
    }
    return count;
}

/* The latest time for the next turn. `publish_us`: from publish_turn. */
static uint64_t io_next_us(const struct rg_client *self, uint64_t now_us, uint64_t publish_us)
{
    uint64_t at_us =
        min_u64(now_us + (self->has_away ? IO_DRAIN_LOOK_US : IO_SLEEP_US_MAX), publish_us);
    at_us = min_u64(at_us, channels_next_us(self));
    at_us = min_u64(at_us, consumers_next_us(self));
    at_us = min_u64(at_us, outbox_next_us(self));
    at_us = min_u64(at_us, self->deadlines_check_us);
    if (self->conn.lent_until_us > now_us) {
        at_us = min_u64(at_us, self->conn.lent_until_us);
    }
    if (self->wanted_us > now_us) {
        at_us = min_u64(at_us, self->wanted_us);
    }
    if (self->is_closing) {
        at_us = min_u64(at_us, self->close_deadline_us);
    }
    switch (self->state) {
    case CLIENT_BACKOFF:
        at_us = min_u64(at_us, self->retry_at_us);
        break;
    case CLIENT_RESOLVING:
    case CLIENT_CONNECTING:
    case CLIENT_GREETING:
        at_us = min_u64(at_us, self->attempt_deadline_us);
        break;
    case CLIENT_DRAINING:
        /* The last write or timeout ends the drain without waking this thread. */
        at_us = min_u64(at_us, now_us + IO_DRAIN_LOOK_US);
        if (self->drain_deadline_us > now_us) {
            at_us = min_u64(at_us, self->drain_deadline_us);
        }
        /* fallthrough */
    case CLIENT_UP:
        at_us = min_u64(at_us, self->conn.sent_us + self->heartbeat_us);
        at_us = min_u64(at_us, silence_next_us(self));
        if (!subscriptions_are_full(self)) { /* when a queue is full, nothing is read */
            at_us = min_u64(at_us, self->conn.received_us + 3 * self->heartbeat_us);
        }
        break;
    }
    return at_us;
}

/* Sleep; lock held before and after. Returns the socket's events. */
static uint32_t io_sleep(struct rg_client *self, uint64_t until_us)
{
    struct epoll_event events[IO_EVENTS];
    uint64_t now_us = client_now_us();
    uint32_t ready = 0;

    self->is_sleeping = until_us > now_us;
    self->sleep_until_us = until_us;
    client_unlock(self);
    int count = io_epoll_wait(self->epoll_fd, events, until_us > now_us ? until_us - now_us : 0);
    client_lock(self);
    self->is_sleeping = false;
    for (int i = 0; i < count; i++) {
        if (events[i].data.u64 == 0) {
            uint64_t number = 0;
            ssize_t got = read(self->wake_fd, &number, sizeof(number));
            (void) got; /* the value is not needed: the read only resets wake_fd */
        } else {
            ready |= events[i].events;
        }
    }
    return ready;
}

static void io_read(struct rg_client *self)
{
    int result = 0;
    if (!self->conn.has_input) {
        client_unlock(self);
        result = conn_receive(&self->conn);
        client_lock(self);
        if (result == 0) {
            self->conn.received_us = client_now_us();
        }
    }
    self->conn.has_input = false;
    if (result == 0) {
        result = session_take_frames(self);
    }
    if (result < 0 && result != ERR_AGAIN && self->conn.fd != -1) {
        reconnect_lost(self, result,
                       result == ERR_CLOSED ? "the server closed it" : conn_problem(&self->conn));
    }
}

static void io_socket(struct rg_client *self, uint32_t ready)
{
    if (self->conn.fd == -1 || self->is_led) {
        return; /* a caller that reads the socket notices the end of the connection itself */
    }
    if (self->conn.is_lent) {
        self->conn.is_lent = false;
        ready |= EPOLLIN; /* input was not watched */
    }
    if (self->state == CLIENT_CONNECTING) {
        if (ready != 0) {
            reconnect_writable(self);
        }
    } else if (subscriptions_are_full(self)) {
        return; /* read nothing until the queues have space */
    } else if (self->conn.has_input ||
               (ready & (EPOLLIN | EPOLLRDHUP | EPOLLHUP | EPOLLERR)) != 0) {
        io_read(self);
    }
}

static void io_report_state(struct rg_client *self)
{
    struct state_report reports[CLIENT_STATE_REPORTS_MAX];
    size_t count = self->report_count;
    if (count == 0) {
        return;
    }
    memcpy(reports, self->reports, sizeof(reports));
    self->report_count = 0;
    if (self->options.on_state != NULL) {
        client_unlock(self);
        for (size_t i = 0; i < count; i++) {
            self->options.on_state(self->options.ud, reports[i].up, reports[i].reason);
        }
        client_lock(self);
    }
}

/* Are there callbacks to run? */
static bool io_has_calls(const struct rg_client *self)
{
    return consumers_are_busy(self) || arrivals_are_waiting(self) ||
           !list_is_empty(&self->pub.done) || !list_is_empty(&self->committing.done) ||
           self->report_count != 0;
}

static void io_call_back(struct rg_client *self)
{
    if (!io_has_calls(self)) {
        return;
    }
    second_sender_begin(self);
    publish_call_back(self);
    commits_call_back(self);
    io_report_state(self);
    consumers_call_back(self);
    arrivals_call_back(self);
    second_sender_end(self);
    if (self->subs.is_malformed) {
        self->subs.is_malformed = false;
        if (self->conn.fd != -1) {
            reconnect_lost(self, ERR_PROTOCOL, NULL);
        }
    }
}

static void io_due(struct rg_client *self, uint64_t now_us)
{
    reconnect_step(self, now_us);
    session_follow_scout(self);
    int result = self->conn.fd != -1 ? session_check(self, now_us) : 0;
    result = result < 0 ? result : publish_check(self, now_us);
    /* without a connection to close, an error does not matter */
    if (result < 0 && self->conn.fd != -1) {
        reconnect_lost(self, result, NULL);
    }
    deadlines_check(self, now_us);
    consumers_check_away(self, now_us);
    channels_check(self, now_us);
}

static void io_write(struct rg_client *self, uint32_t ready)
{
    if (self->conn.fd == -1 || self->state == CLIENT_CONNECTING) {
        return;
    }
    if (self->conn.is_blocked && (ready & EPOLLOUT) == 0) {
        return;
    }
    int result = conn_write(self, true);
    if (result < 0 && self->conn.fd != -1) {
        reconnect_lost(self, result, NULL);
    }
}

/* Is everything done that must be done before closing? */
static bool io_is_finished(const struct rg_client *self, uint64_t now_us)
{
    if (!self->is_closing) {
        return false;
    }
    bool is_sent = !conn_has_output(self) || self->conn.fd == -1;
    return now_us >= self->close_deadline_us ||
           (publish_is_idle(self) && outbox_is_empty(self) && is_sent &&
            (!self->last_ping.is_open || subscriptions_are_full(self)));
}

void *io_main(void *ud)
{
    struct rg_client *self = ud;
    uint64_t until_us = 0;

    client_lock(self);
    for (;;) {
        uint32_t ready = io_sleep(self, until_us);
        io_socket(self, ready);
        if (self->second_sender.is_wanted) {
            second_sender_start(self);
        }
        uint64_t looked_us = client_now_us();
        acks_follow_publishes(self);
        io_call_back(self);
        uint64_t now_us = client_now_us();
        /* everything that came before this point is handled in this turn */
        self->is_woken = false;
        /* Compare deadlines with the time when the socket was last read: an answer that has arrived
         * during a callback is not late. */
        io_due(self, looked_us);
        consumers_send_acks(self, self->is_closing ? UINT64_MAX : now_us);
        uint64_t publish_us = commits_turn(self, now_us);
        publish_us = min_u64(publish_us, publish_turn(self, now_us));
        io_write(self, ready);
        if (io_is_finished(self, now_us) && !consumers_leave(self)) {
            break;
        }
        conn_update_interest(self);
        bool has_input = self->conn.has_input && !subscriptions_are_full(self);
        bool is_more = self->is_woken || has_input || io_has_calls(self);
        until_us = is_more ? 0 : io_next_us(self, now_us, publish_us);
    }
    reconnect_stop(self);
    (void) commits_turn(self, 0); /* ends those that were not sent */
    io_call_back(self);
    second_sender_stop(self);
    /* keep the client's memory: open consumers and readers may still need it */
    client_close_descriptors(self);
    client_unlock(self);
    return NULL;
}
