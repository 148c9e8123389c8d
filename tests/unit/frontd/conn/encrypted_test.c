/* encrypted: TLS on the same connections as plaintext. */
/* @rooms frontd/base */
#include "frontd/conn/conn.h"

#include <fcntl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/bytes.h"
#include "common/base/err.h"
#include "common/tls/authority.h"
#include "common/tls/tls.h"

#include "tests/lib/test.h"

enum {
    DAY_MS = 24 * 3600 * 1000,
    MIB = 1 << 20,
    PREFIX = 4,
    HALF_OPEN = 1100,
    HANDSHAKES = 300,
    STRANGERS_MAX = 1000
};

struct server {
    struct loop *loop;
    struct conn_set *set;
    struct tls_context *tls;
    struct tls_context *client;
    struct buf frames; /* all that arrived, one after the other */
    unsigned closed;
};

static int on_frame(void *ud, struct span frame, struct payload *owner)
{
    struct server *self = ud;
    struct span all = payload_span(owner);
    ck_assert(frame.data >= all.data);
    ck_assert(frame.data + frame.size <= all.data + all.size);
    buf_append(&self->frames, frame);
    return 0;
}

static void on_room(void *ud)
{
    (void) ud;
}

static void on_closed(void *ud)
{
    ((struct server *) ud)->closed++;
}

static const struct conn_events events = {on_frame, on_room, on_closed};

static void server_open(struct server *self, uint64_t hello_ms)
{
    const struct conn_options options = {
        .hello_timeout_ms = hello_ms,
        .heartbeat_ms = 60000,
        .frame_grace_ms = 60000,
        .frame_bytes_max = 8 * MIB,
        .inbound_total_bytes_max = 64 * MIB,
        .outbound_bytes_max = 16 * MIB,
        .outbound_total_bytes_max = 64 * MIB,
    };
    *self = (struct server){.loop = loop_new(), .tls = tls_server_new()};
    self->set = conn_set_new(self->loop, &options);
    conn_set_use_tls(self->set, self->tls);
}

/* Give the server a certificate, and make a context for its clients. */
static void server_certify(struct server *self)
{
    struct buf secret CLOSED_BY(buf_release) = {0};
    struct buf key CLOSED_BY(buf_release) = {0};
    struct buf chain CLOSED_BY(buf_release) = {0};
    struct authority *authority CLOSED_BY(authority_close) = NULL;
    ck_assert_int_eq(authority_make(&secret), 0);
    ck_assert_int_eq(authority_open(buf_span(&secret), &authority), 0);
    ck_assert_int_eq(tls_server_make_key(self->tls, &key), 0);
    ck_assert_int_eq(authority_sign(authority, buf_span(&key), NULL, 0, DAY_MS, &chain), 0);
    struct span text = buf_span(&chain);
    ck_assert_int_eq(tls_server_present(self->tls, &text, 1), 0);
    ck_assert_int_eq(tls_client_new(authority_pin(authority), &self->client), 0);
}

static void server_begin(struct server *self)
{
    server_open(self, 60000);
    server_certify(self);
}

static void server_end(struct server *self)
{
    conn_set_destroy(&self->set);
    loop_destroy(&self->loop);
    tls_context_free(&self->tls);
    tls_context_free(&self->client);
    buf_release(&self->frames);
}

/* Run one turn of the loop, even if nothing has arrived. */
static void turn(const struct server *self)
{
    loop_wake(self->loop);
    loop_turn(self->loop);
}

/* Connect, and return the client's socket. */
static int server_accept(struct server *self, struct conn **ret_conn)
{
    int fds[2];
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds), 0);
    *ret_conn = conn_new(self->set, fds[0], &events, self);
    ck_assert_ptr_nonnull(*ret_conn);
    return fds[1];
}

static void append_frame(struct buf *out, size_t size)
{
    uint8_t *at = buf_reserve(out, PREFIX + size);
    bytes_put_u32(at, (uint32_t) size);
    for (size_t i = 0; i < size; i++) {
        at[PREFIX + i] = (uint8_t) (size + i * 13);
    }
    buf_advance(out, PREFIX + size);
}

/* Send and receive until the server has received `arrive` bytes and the client `come_back`
 * bytes. */
static void exchange(struct server *self, struct tls *client, const struct buf *out, size_t arrive,
                     struct buf *in, size_t come_back)
{
    uint8_t *room = buf_reserve(in, come_back + 2 * TLS_ROOM_MIN);
    struct iovec part = {out->data, out->size};
    while (self->frames.size < arrive || in->size < come_back) {
        size_t sent = 0;
        size_t got = 0;
        int result = tls_send(client, &part, part.iov_len != 0, &sent);
        ck_assert(result == 0 || result == ERR_AGAIN);
        part = (struct iovec){(uint8_t *) part.iov_base + sent, part.iov_len - sent};
        turn(self);
        result = tls_receive(client, room + in->size, TLS_ROOM_MIN, &got);
        ck_assert(result == 0 || result == ERR_AGAIN);
        buf_advance(in, got);
    }
}

TEST_WITH(server, frames_of_all_sizes_pass_in_both_directions)
{
    struct conn *conn = NULL;
    struct tls *client CLOSED_BY(tls_close) = NULL;
    struct buf small CLOSED_BY(buf_release) = {0};
    struct buf out CLOSED_BY(buf_release) = {0};
    struct buf in CLOSED_BY(buf_release) = {0};
    struct buf expected CLOSED_BY(buf_release) = {0};
    size_t bytes = 4000;
    int fd = server_accept(server, &conn);
    ck_assert_int_eq(tls_connect(server->client, fd, "", &client), 0);
    append_frame(&small, bytes); /* as large as allowed before Hello */
    exchange(server, client, &small, bytes, &in, 0);
    ck_assert(conn_is_encrypted(conn));
    conn_greeted(conn, 60000);
    for (size_t size = 1; size < MIB; size = size * 7 / 3 + 1) {
        append_frame(&out, size);
        bytes += size;
        struct span part = buf_span(&out);
        conn_send(conn, &part, 1, NULL);
        buf_append(&expected, part);
    }
    exchange(server, client, &out, bytes, &in, expected.size);
    ck_assert_uint_eq(server->frames.size, bytes);
    ck_assert(span_equal(buf_span(&in), buf_span(&expected)));
    (void) close(fd);
}

TEST_WITH(server, a_plain_client_uses_the_same_port)
{
    struct conn *conn = NULL;
    struct buf out CLOSED_BY(buf_release) = {0};
    int fd = server_accept(server, &conn);
    append_frame(&out, 0x16); /* begins like a handshake */
    ck_assert_int_eq(write(fd, out.data, out.size), (ssize_t) out.size);
    turn(server);
    ck_assert_uint_eq(server->frames.size, 0x16);
    ck_assert(!conn_is_encrypted(conn));
    (void) close(fd);
}

/* Take what the client has sent, and give it to the server in pieces. */
TEST_WITH(server, a_handshake_may_arrive_byte_by_byte)
{
    uint8_t bytes[8192];
    uint8_t room[TLS_ROOM_MIN];
    int pair[2];
    size_t got = 0;
    struct conn *conn = NULL;
    struct tls *client CLOSED_BY(tls_close) = NULL;
    int fd = server_accept(server, &conn);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, pair), 0);
    ck_assert_int_eq(tls_connect(server->client, pair[0], "", &client), 0);
    while (!tls_is_open(client)) {
        ssize_t size = read(pair[1], bytes, sizeof(bytes));
        for (ssize_t i = 0; i < size; i++) {
            ck_assert_int_eq(write(fd, bytes + i, 1), 1);
            turn(server);
        }
        turn(server);
        size = read(fd, bytes, sizeof(bytes));
        ck_assert(size <= 0 || write(pair[1], bytes, (size_t) size) == size);
        ck_assert_int_eq(tls_receive(client, room, sizeof(room), &got), ERR_AGAIN);
    }
    ck_assert(conn_is_encrypted(conn));
    (void) close(fd);
    (void) close(pair[0]);
    (void) close(pair[1]);
}

TEST(a_handshake_waits_for_the_first_certificate)
{
    struct server server CLOSED_BY(server_end);
    struct server other CLOSED_BY(server_end);
    struct conn *conn = NULL;
    struct tls *client CLOSED_BY(tls_close) = NULL;
    struct buf none = {0};
    struct buf in CLOSED_BY(buf_release) = {0};
    server_open(&server, 60000);
    server_begin(&other);
    int fd = server_accept(&server, &conn);
    ck_assert_int_eq(tls_connect(other.client, fd, "", &client), 0);
    for (int i = 0; i < 10; i++) {
        turn(&server);
    }
    exchange(&server, client, &none, 0, &in, 0);
    ck_assert(!tls_is_open(client));
    server_certify(&server);
    conn_set_certified(server.set);
    int result = ERR_AGAIN;
    /* the server answers now, with a certificate of another authority */
    while (result == ERR_AGAIN) {
        uint8_t room[TLS_ROOM_MIN];
        size_t got = 0;
        turn(&server);
        result = tls_receive(client, room, sizeof(room), &got);
    }
    ck_assert_int_eq(result, ERR_AUTH_FAILED);
    (void) close(fd);
}

TEST(a_client_that_stops_in_the_handshake_is_closed)
{
    struct server server CLOSED_BY(server_end);
    struct conn *conn = NULL;
    const uint8_t start[] = {0x16, 3, 1, 1, 0, 1, 0};
    server_open(&server, 50);
    int fd = server_accept(&server, &conn);
    ck_assert_int_eq(write(fd, start, sizeof(start)), sizeof(start));
    while (server.closed == 0) {
        loop_turn(server.loop);
    }
    ck_assert_uint_eq(conn_set_count(server.set), 0);
    (void) close(fd);
}

TEST_WITH(server, half_open_handshakes_do_not_lock_others_out)
{
    int fds[HALF_OPEN];
    struct conn *conn = NULL;
    struct tls *client CLOSED_BY(tls_close) = NULL;
    struct buf out CLOSED_BY(buf_release) = {0};
    struct buf in CLOSED_BY(buf_release) = {0};
    const uint8_t start[] = {0x16, 3, 1, 1, 0, 1, 0};
    for (int i = 0; i < HALF_OPEN; i++) {
        fds[i] = server_accept(server, &conn);
        ck_assert_int_eq(write(fds[i], start, sizeof(start)), sizeof(start));
        turn(server);
    }
    int fd = server_accept(server, &conn);
    ck_assert_int_eq(tls_connect(server->client, fd, "", &client), 0);
    append_frame(&out, 100);
    exchange(server, client, &out, 100, &in, 0);
    ck_assert_uint_eq(conn_set_count(server->set), STRANGERS_MAX);
    ck_assert_uint_eq(server->closed, HALF_OPEN + 1 - STRANGERS_MAX);
    (void) close(fd);
    for (int i = 0; i < HALF_OPEN; i++) {
        (void) close(fds[i]);
    }
}

/* If more clients come than can be served, the oldest connections are closed. If clients were
 * served in order of arrival, each would wait until it is one of the oldest, and would be closed
 * before its turn. */
TEST_WITH(server, the_newest_handshake_is_done_first)
{
    enum { COUNT = 8 };
    uint8_t room[TLS_ROOM_MIN];
    int fds[COUNT];
    struct tls *clients[COUNT];
    struct conn *conn = NULL;
    unsigned done = 0;
    for (int i = 0; i < COUNT; i++) {
        fds[i] = server_accept(server, &conn);
        ck_assert_int_eq(tls_connect(server->client, fds[i], "", &clients[i]), 0);
    }
    while (done == 0) {
        turn(server);
        for (int i = 0; i < COUNT; i++) {
            size_t got = 0;
            ck_assert_int_eq(tls_receive(clients[i], room, sizeof(room), &got), ERR_AGAIN);
            done += tls_is_open(clients[i]);
        }
    }
    ck_assert(tls_is_open(clients[COUNT - 1]));
    for (int i = 0; i < COUNT; i++) {
        tls_close(&clients[i]);
        (void) close(fds[i]);
    }
}

/* Handshakes take much time. If all were done in one turn, the other clients would have to wait. */
TEST_WITH(server, only_some_handshakes_are_done_in_a_turn)
{
    uint8_t room[TLS_ROOM_MIN];
    int fds[HANDSHAKES];
    struct tls *clients[HANDSHAKES];
    struct conn *conn = NULL;
    unsigned done = 0;
    for (int i = 0; i < HANDSHAKES; i++) {
        fds[i] = server_accept(server, &conn);
        ck_assert_int_eq(tls_connect(server->client, fds[i], "", &clients[i]), 0);
    }
    for (int i = 0; i < 3; i++) {
        turn(server);
    }
    for (int i = 0; i < HANDSHAKES; i++) {
        size_t got = 0;
        ck_assert_int_eq(tls_receive(clients[i], room, sizeof(room), &got), ERR_AGAIN);
        done += tls_is_open(clients[i]);
        tls_close(&clients[i]);
        (void) close(fds[i]);
    }
    ck_assert_uint_gt(done, 0);
    ck_assert_uint_lt(done, HANDSHAKES);
}
