/* conn: the client's socket. Cuts input into frames without copying, and writes control frames,
 * batches and parcels. Owns the socket and the inbox. Must never allocate memory for a whole frame
 * only because its length was announced, nor write other bytes in the middle of a frame. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <poll.h>
#include <sys/epoll.h>
#include <unistd.h>

#include "common/base/backoff.h"
#include "common/base/bytes.h"
#include "common/base/err.h"

#include "client/conn/conn.h"
#include "client/queue/pack.h"
#include "client/queue/parcel.h"

enum {
    INBOX_CHUNK_BYTES_MIN = 256 << 10,
    INBOX_CHUNK_BYTES_MAX = 4 << 20,
    INBOX_ROOM_MIN = 4096,
    /* while a frame is incomplete, allocate at most this many times the size of the received
     * part */
    INBOX_GROWTH = 8,
    INBOX_FRAME_BYTES_MAX = 64 << 10, /* largest frame before HelloOk */
    WRITE_VECTORS = 64,
    UNREAD_US = 100, /* the I/O thread would not notice new input sooner, either */
};

/* --- inbox --- */

static struct span inbox_span(const struct inbox *self)
{
    if (self->chunk == NULL) {
        return (struct span){0};
    }
    return span_make(payload_span(self->chunk).data + self->start, self->end - self->start);
}

/* Start a new chunk of this size, and copy the remaining bytes of the old one. */
static int inbox_renew(struct inbox *self, size_t size)
{
    struct span left = inbox_span(self);
    struct payload *chunk = payload_new(size);
    if (chunk == NULL) {
        return ERR_NO_MEMORY;
    }
    span_copy(payload_data(chunk), left);
    payload_unref(&self->chunk);
    self->chunk = chunk;
    self->start = 0;
    self->end = left.size;
    return 0;
}

/* Make room for at least `room_min` more bytes, and if possible for a complete frame. */
static int inbox_make_room(struct inbox *self, size_t room_min)
{
    size_t have = self->end - self->start;
    if (self->chunk == NULL) {
        return inbox_renew(self, self->chunk_bytes);
    }
    if (have == 0 && payload_is_sole(self->chunk)) {
        self->start = 0;
        self->end = 0;
    }
    size_t capacity = payload_size(self->chunk);
    size_t total = INBOX_ROOM_MIN;
    if (have >= FRAME_PREFIX_SIZE) {
        total = FRAME_PREFIX_SIZE +
                (size_t) bytes_get_u32(payload_span(self->chunk).data + self->start);
        total = total < have * INBOX_GROWTH ? total : have * INBOX_GROWTH;
    }
    if (capacity - self->start >= total && capacity - self->end >= room_min) {
        return 0;
    }
    total = total > have + room_min ? total : have + room_min;
    return inbox_renew(self, total > self->chunk_bytes ? total : self->chunk_bytes);
}

int inbox_next(struct inbox *self, struct span *ret_frame)
{
    size_t total = 0;
    int result = frame_split(inbox_span(self), self->frame_bytes_max, ret_frame, &total);
    if (result == ERR_INCOMPLETE) {
        return 0;
    }
    if (result < 0) {
        return result;
    }
    self->start += total;
    if (total > self->chunk_bytes && total <= INBOX_CHUNK_BYTES_MAX) {
        self->chunk_bytes = total; /* larger chunks avoid copying further frames of this size */
    }
    return 1;
}

static void inbox_reset(struct inbox *self)
{
    payload_unref(&self->chunk);
    *self = (struct inbox){
        .chunk_bytes = INBOX_CHUNK_BYTES_MIN,
        .frame_bytes_max = INBOX_FRAME_BYTES_MAX,
    };
}

int conn_receive(struct conn *self)
{
    struct inbox *inbox = &self->inbox;
    int result = inbox_make_room(inbox, self->tls != NULL ? TLS_ROOM_MIN : 1);
    if (result < 0) {
        return result;
    }
    uint8_t *at = payload_data(inbox->chunk) + inbox->end;
    size_t room = payload_size(inbox->chunk) - inbox->end;
    if (self->tls != NULL) {
        size_t decrypted = 0;
        result = tls_receive(self->tls, at, room, &decrypted);
        inbox->end += decrypted;
        return result;
    }
    ssize_t received = recv(self->fd, at, room, MSG_DONTWAIT);
    if (received < 0) {
        return errno == EINTR ? ERR_AGAIN : err_from_errno(errno);
    }
    if (received == 0) {
        return ERR_CLOSED;
    }
    inbox->end += (size_t) received;
    return 0;
}

/* --- opening and closing --- */

void conn_init(struct conn *self)
{
    *self = (struct conn){.fd = -1};
    list_init(&self->sending);
    list_init(&self->mail);
    inbox_reset(&self->inbox);
}

void conn_release(struct conn *self)
{
    INVARIANT(self->fd == -1);
    buf_release(&self->control);
    buf_release(&self->writing);
    payload_unref(&self->inbox.chunk);
}

int conn_open(struct rg_client *client, int fd)
{
    struct conn *self = &client->conn;
    int yes = 1;
    /* Without this, small frames would be delayed. If it fails, everything still works. */
    (void) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &yes, sizeof(yes));
    struct epoll_event event = {.events = EPOLLOUT, .data.u64 = 1};
    if (epoll_ctl(client->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        int result = err_from_errno(errno);
        (void) close(fd); /* nothing was sent yet */
        return result;
    }
    self->fd = fd;
    self->interest = EPOLLOUT;
    self->is_blocked = true;
    self->sent_us = client_now_us();
    self->received_us = self->sent_us;
    return 0;
}

int conn_encrypt(struct rg_client *client)
{
    struct conn *self = &client->conn;
    int result = tls_client_new(client->login.ca, &self->tls_context);
    for (size_t i = 0; result == 0 && i < client->login.hosts.count; i++) {
        tls_client_accept(self->tls_context, client->login.hosts.items[i]);
    }
    return result < 0
               ? result
               : tls_connect(self->tls_context, self->fd,
                             client->addresses.items[client->address_index].host, &self->tls);
}

const char *conn_problem(const struct conn *self)
{
    return self->tls != NULL && tls_problem(self->tls)[0] != 0 ? tls_problem(self->tls) : NULL;
}

void conn_close(struct rg_client *client)
{
    struct conn *self = &client->conn;
    if (self->tls != NULL) {
        tls_finish(self->tls);
    }
    tls_close(&self->tls);
    tls_context_free(&self->tls_context);
    if (self->fd != -1) {
        /* While a child process has a copy of the socket, close() does not remove the socket from
         * epoll. So remove it here, which cannot fail. */
        (void) epoll_ctl(client->epoll_fd, EPOLL_CTL_DEL, self->fd, NULL);
        (void) close(self->fd); /* the caller handles what was not sent */
    }
    self->fd = -1;
    self->interest = 0;
    self->has_input = false;
    self->is_lent = false;
    self->is_blocked = false;
    buf_reset(&self->control);
    buf_reset(&self->writing);
    self->written = 0;
    inbox_reset(&self->inbox);
}

void conn_update_interest(struct rg_client *client)
{
    struct conn *self = &client->conn;
    if (self->fd == -1) {
        return;
    }
    uint32_t interest = self->is_blocked ? EPOLLOUT : 0;
    if (subscriptions_are_full(client)) {
        interest |= EPOLLET; /* so that a hang-up is reported only once */
    } else if (client->is_led || self->is_lent) {
        interest |= EPOLLRDHUP;
    } else if (client->state != CLIENT_CONNECTING) {
        interest |= EPOLLIN;
    }
    if (interest == self->interest) {
        return;
    }
    struct epoll_event event = {.events = interest, .data.u64 = 1};
    if (epoll_ctl(client->epoll_fd, EPOLL_CTL_MOD, self->fd, &event) != 0) {
        /* Without events for this socket, the client would hang. End the connection, so that the
         * I/O thread makes a new one. */
        (void) shutdown(self->fd, SHUT_RDWR); /* fails if the connection has ended already */
        return;
    }
    self->interest = interest;
}

void conn_take_back(struct rg_client *client)
{
    struct conn *self = &client->conn;
    struct pollfd pollfd = {.fd = self->fd, .events = POLLIN};
    if (!self->is_lent) {
        return;
    }
    if (client_now_us() > self->received_us + UNREAD_US && poll(&pollfd, 1, 0) != 0) {
        client_wake(client); /* it takes the socket back, and reads */
        return;
    }
    self->is_lent = false;
    conn_update_interest(client);
}

/* --- output --- */

void conn_queue_frame(struct rg_client *client, uint32_t channel, uint64_t corr, uint32_t field,
                      struct span body)
{
    frame_append(&client->conn.control, channel, corr, field, body);
}

bool conn_has_output(const struct rg_client *client)
{
    const struct conn *self = &client->conn;
    return self->control.size != 0 || self->writing.size != 0 || !list_is_empty(&self->sending) ||
           !list_is_empty(&self->mail) || (self->tls != NULL && tls_has_unsent(self->tls)) ||
           (client->state == CLIENT_UP && (publish_may_send(client) || outbox_has_waiting(client)));
}

/* Take the next frames to write, but only when all frames that were taken before are written. */
static void conn_refill(struct rg_client *client)
{
    struct conn *self = &client->conn;
    if (self->writing.size != 0 || !list_is_empty(&self->sending) || !list_is_empty(&self->mail)) {
        return;
    }
    struct buf written = self->writing;
    self->writing = self->control;
    self->control = written;
    self->written = 0;
    if (client->state == CLIENT_UP) {
        publish_take(client, &self->sending);
        if (self->writing.size != 0 || !list_is_empty(&self->sending) || outbox_is_due(client)) {
            outbox_take(client, &self->mail);
        }
    }
}

static size_t conn_gather(const struct conn *self, struct iovec *vectors)
{
    size_t count = 0;
    size_t skip = self->written;
    if (self->writing.size != 0) {
        vectors[count++] = (struct iovec){self->writing.data + skip, self->writing.size - skip};
        skip = 0;
    }
    LIST_EACH (struct pack, pack, &self->sending, of_queue) {
        if (count + 2 > WRITE_VECTORS) {
            break;
        }
        if (skip < pack->head.size) {
            vectors[count++] = (struct iovec){pack->head.data + skip, pack->head.size - skip};
            skip = 0;
        } else {
            skip -= pack->head.size;
        }
        vectors[count++] = (struct iovec){pack->records.data + skip, pack->records.size - skip};
        skip = 0;
    }
    LIST_EACH (const struct parcel, parcel, &self->mail, of_queue) {
        if (count == WRITE_VECTORS) {
            break;
        }
        vectors[count++] = (struct iovec){parcel->bytes.data + parcel->written,
                                          parcel->bytes.size - parcel->written};
    }
    return count;
}

/* The socket has accepted this many bytes. */
static void conn_advance(struct rg_client *client, size_t bytes)
{
    struct conn *self = &client->conn;
    size_t written = self->written + bytes;
    if (self->writing.size != 0) {
        if (written < self->writing.size) {
            self->written = written;
            return;
        }
        written -= self->writing.size;
        buf_reset(&self->writing);
    }
    while (!list_is_empty(&self->sending)) {
        struct pack *pack = LIST_ENTRY(self->sending.next, struct pack, of_queue);
        if (written < pack->head.size + pack->records.size) {
            self->written = written;
            return;
        }
        written -= pack->head.size + pack->records.size;
        publish_sent(client, pack);
    }
    self->written = 0;
    while (!list_is_empty(&self->mail)) {
        struct parcel *parcel = LIST_ENTRY(self->mail.next, struct parcel, of_queue);
        size_t left = parcel->bytes.size - parcel->written;
        if (written < left) {
            parcel->written += written;
            return;
        }
        written -= left;
        outbox_written(client, parcel);
    }
}

/* Give the system these bytes. Always sets *ret_sent. Returns 0, ERR_AGAIN if it takes no more, or
 * another error. */
static int conn_send(struct tls *tls, int fd, struct iovec *vectors, size_t count, size_t *ret_sent)
{
    if (tls != NULL) {
        return tls_send(tls, vectors, count, ret_sent);
    }
    struct msghdr message = {.msg_iov = vectors, .msg_iovlen = count};
    ssize_t sent = sendmsg(fd, &message, MSG_NOSIGNAL | MSG_DONTWAIT);
    *ret_sent = sent > 0 ? (size_t) sent : 0;
    return sent < 0 && errno != EINTR ? err_from_errno(errno) : 0;
}

int conn_write(struct rg_client *client, bool may_unlock)
{
    struct conn *self = &client->conn;
    struct iovec vectors[WRITE_VECTORS];

    self->is_blocked = false;
    for (;;) {
        bool has_unsent = self->tls != NULL && tls_has_unsent(self->tls);
        size_t count = 0;
        size_t sent = 0;
        /* send no frames before the end of the TLS handshake */
        if (self->tls == NULL || tls_is_open(self->tls)) {
            conn_refill(client);
            count = conn_gather(self, vectors);
        }
        if (count == 0 && !has_unsent) {
            return 0;
        }
        int fd = self->fd;
        self->is_writing = true;
        if (may_unlock) {
            client_unlock(client);
        }
        int result = conn_send(self->tls, fd, vectors, count, &sent);
        if (may_unlock) {
            client_lock(client);
        }
        self->is_writing = false;
        if (sent > 0) {
            self->sent_us = client_now_us();
            conn_advance(client, sent);
        }
        if (result == ERR_AGAIN) {
            self->is_blocked = true;
            return 0;
        }
        if (result < 0) {
            return result;
        }
    }
}

void client_push_out(struct rg_client *self)
{
    struct conn *conn = &self->conn;
    conn_take_back(self);
    bool is_free =
        self->is_sleeping && self->state == CLIENT_UP && !conn->is_writing && !conn->is_blocked;
    if (!is_free || conn_write(self, false) < 0 || conn->is_blocked) {
        client_wake(self); /* the I/O thread gets the same error and handles it */
    }
}

void conn_write_soon(struct rg_client *client)
{
    if (!conn_has_output(client)) {
        return;
    }
    if (!client->second_sender.is_calling || client->conn.is_writing) {
        client_push_out(client);
    } else if (conn_write(client, false) == 0 && client->conn.is_blocked) {
        second_sender_hurry(client); /* try again soon; the I/O thread handles the error */
    }
}

enum { KEEP_COPY_BYTES = 2048 };

struct slice session_keep(struct rg_client *client, struct span bytes)
{
    if (bytes.size == 0) {
        return (struct slice){0};
    }
    if (bytes.size < KEEP_COPY_BYTES) {
        struct payload *copy = payload_copy(bytes);
        if (copy != NULL) {
            return (struct slice){copy, payload_span(copy)};
        }
    }
    return slice_make(client->conn.inbox.chunk, bytes);
}

uint64_t reconnect_back_off(struct rg_client *self, uint32_t *backoff_ms)
{
    uint64_t backoff_us = (uint64_t) *backoff_ms * 1000;
    *backoff_ms = (uint32_t) backoff_next(*backoff_ms, 0, self->options.reconnect_max_ms);
    return client_now_us() + backoff_us / 2 + prng_below(&self->prng, backoff_us / 2 + 1);
}
