/* arrival: finds the earliest time at which a connection's input can have arrived. Input waits in
 * the socket while the loop stands still, or while the connection is blocked. The kernel does not
 * tell how long, so all bytes that are there afterwards count as that old. Owns the backlog. Must
 * make no system call for input that has not waited. */
#include "frontd/conn/private.h"

#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/ioctl.h>

#include "common/base/minmax.h"

enum { WAIT_MS_MIN = 50 }; /* a shorter wait does not count */

uint64_t conn_unread_bytes(const struct conn *self)
{
    int bytes = 0;
    return ioctl(self->fd, FIONREAD, &bytes) == 0 && bytes > 0 ? (uint64_t) bytes : 0;
}

void conn_count_backlog(struct conn *self, uint64_t since_ms)
{
    uint64_t now_ms = conn_now_ms(self);
    if (self->backlog.bytes == 0 && now_ms >= since_ms + WAIT_MS_MIN) {
        self->backlog = (struct conn_backlog){conn_unread_bytes(self), since_ms, now_ms};
    }
}

void conn_count_first_backlog(struct conn *self)
{
    /* Nothing was sent yet, so the time since the last output is the age of the connection. */
    struct tcp_info info = {0};
    socklen_t size = sizeof(info);
    (void) getsockopt(self->fd, IPPROTO_TCP, TCP_INFO, &info, &size); /* fails for Unix sockets */
    uint64_t made_ms = self->opened_ms - min_u64(info.tcpi_last_data_sent, self->opened_ms - 1);
    self->read_ms = self->input_since_ms = min_u64(made_ms, loop_input_since_ms(self->set->loop));
    conn_count_backlog(self, self->read_ms);
}

void conn_note_input(struct conn *self, size_t size)
{
    struct conn_backlog *backlog = &self->backlog;
    self->set->counts.bytes_in += size;
    traffic_add(&self->traffic_in, size, conn_age_ms(self));
    self->received_ms = self->read_ms = conn_now_ms(self);
    if (backlog->bytes == 0) {
        self->input_since_ms = loop_input_since_ms(self->set->loop);
        conn_count_backlog(self, self->input_since_ms);
        return;
    }
    self->input_since_ms = backlog->since_ms;
    /* With TLS, more than `size` bytes have left the socket. */
    backlog->bytes =
        size < backlog->bytes ? min_u64(backlog->bytes - size, conn_unread_bytes(self)) : 0;
    conn_count_backlog(self, backlog->counted_ms);
}

uint64_t conn_input_since_ms(const struct conn *self)
{
    return self->input_since_ms;
}

bool conn_peer_has_closed(const struct conn *self)
{
    struct pollfd peer = {.fd = self->fd, .events = POLLRDHUP};
    return self->is_ended || !conn_is_open(self) || poll(&peer, 1, 0) > 0;
}
