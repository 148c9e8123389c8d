/* join: see the header. ZeroMQ cannot end a single connection of a ROUTER. So the ROUTER is
 * replaced 5 s after a machine has connected, or when there are too many connections. The listening
 * socket stays, and a machine that was disconnected asks again. */
#include "common/bus/join.h"

#include <netinet/in.h>
#include <poll.h>
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/base/mem.h"
#include "common/bus/keys.h"
#include "common/bus/private.h"
#include "common/run/descriptors.h"
#include "common/store/fs.h"

enum {
    JOIN_ROUTE_SIZE = 5, /* a routing id: a zero byte and a number */
    JOIN_READ_MAX = 16,
    JOIN_ENCRYPTION = 64,
    JOIN_FREE_MS_MAX = 1000,
};

struct join_port {
    struct loop *loop;
    int listen_fd;
    uint16_t port;
    uint8_t secret_key[32];
    void *router;
    struct loop_socket *watch;
    struct bus_monitor *monitor;
    unsigned accepted;        /* connections since the ROUTER was made */
    struct wheel_timer timer; /* replaces the ROUTER when it is due */
    join_ask_fn *ask;
    void *ud;
};

/* Set the socket limits that both sides need. */
static bool join_limit(void *socket)
{
    int64_t size_max = JOIN_MESSAGE_MAX + JOIN_ENCRYPTION; /* ZeroMQ counts the encrypted size */
    int handshake_ms = JOIN_MS_MAX;
    int linger_ms = 1000;
    return zmq_setsockopt(socket, ZMQ_MAXMSGSIZE, &size_max, sizeof(size_max)) == 0 &&
           zmq_setsockopt(socket, ZMQ_HANDSHAKE_IVL, &handshake_ms, sizeof(handshake_ms)) == 0 &&
           zmq_setsockopt(socket, ZMQ_LINGER, &linger_ms, sizeof(linger_ms)) == 0;
}

/* --- the node --- */

static void join_port_stop(struct join_port *self)
{
    wheel_cancel(loop_wheel(self->loop), &self->timer);
    bus_monitor_stop(&self->monitor);
    loop_socket_remove(&self->watch);
    if (self->router != NULL) {
        (void) zmq_close(self->router); /* fails only if this is not a socket */
        self->router = NULL;
    }
    self->accepted = 0;
}

/* Read one message of two frames: routing id and question. Returns false if there is none. */
static bool join_port_read(struct join_port *self)
{
    uint8_t route[JOIN_ROUTE_SIZE];
    uint8_t question[JOIN_MESSAGE_MAX];
    int route_size = zmq_recv(self->router, route, sizeof(route), ZMQ_DONTWAIT);
    if (route_size < 0) {
        return false;
    }
    int size = zmq_recv(self->router, question, sizeof(question), ZMQ_DONTWAIT);
    int more = 0;
    size_t more_size = sizeof(more);
    bool is_one = zmq_getsockopt(self->router, ZMQ_RCVMORE, &more, &more_size) == 0 && more == 0;
    while (more != 0) { /* a message with a third frame is not from join_ask: drop it */
        uint8_t dropped[1];
        (void) zmq_recv(self->router, dropped, sizeof(dropped), ZMQ_DONTWAIT);
        more_size = sizeof(more);
        if (zmq_getsockopt(self->router, ZMQ_RCVMORE, &more, &more_size) != 0) {
            break;
        }
    }
    if (is_one && route_size == JOIN_ROUTE_SIZE && size >= 0 && size <= JOIN_MESSAGE_MAX) {
        self->ask(self->ud, bytes_get_u32(route + 1), span_make(question, (size_t) size));
    }
    return true;
}

static void join_port_on_readable(void *ud, void *socket)
{
    struct join_port *self = ud;
    (void) socket;
    for (int i = 0; i < JOIN_READ_MAX && join_port_read(self); i++) {
    }
}

static void join_port_on_monitor(void *ud, enum bus_monitor_event event)
{
    struct join_port *self = ud;
    (void) event; /* the monitor only reports one kind of event */
    if (++self->accepted > JOIN_CONNECTIONS_MAX) {
        loop_timer_start(self->loop, &self->timer, 0);
    } else if (!wheel_timer_is_running(&self->timer)) {
        loop_timer_start(self->loop, &self->timer, JOIN_MS_MAX);
    }
}

static int join_port_start(struct join_port *self)
{
    char endpoint[32];
    int yes = 1;
    int fd = fcntl(self->listen_fd, F_DUPFD_CLOEXEC, 0); /* ZeroMQ gets a copy, and closes it */
    (void) snprintf(endpoint, sizeof(endpoint), "tcp://*:%u", (unsigned) self->port);
    descriptors_protect(DESCRIPTORS_JOINING, fd);
    self->router = fd >= 0 ? zmq_socket(zsys_init(), ZMQ_ROUTER) : NULL;
    if (self->router == NULL || !join_limit(self->router) ||
        zmq_setsockopt(self->router, ZMQ_CURVE_SERVER, &yes, sizeof(yes)) != 0 ||
        zmq_setsockopt(self->router, ZMQ_CURVE_SECRETKEY, self->secret_key, 32) != 0 ||
        zmq_setsockopt(self->router, ZMQ_USE_FD, &fd, sizeof(fd)) != 0 ||
        (self->watch = loop_socket_add(self->loop, self->router, join_port_on_readable, self)) ==
            NULL ||
        (self->monitor = bus_monitor_start(self->loop, zsys_init(), self->router,
                                           BUS_MONITOR_CONNECTED, join_port_on_monitor, self)) ==
            NULL ||
        zmq_bind(self->router, endpoint) != 0) {
        join_port_stop(self);
        fs_close(fd);
        return ERR_IO;
    }
    return 0;
}

static void join_port_on_timer(struct wheel_timer *timer, void *ud)
{
    struct join_port *self = ud;
    join_port_stop(self);
    if (join_port_start(self) != 0) {
        /* there are no free descriptors: try again */
        loop_timer_start(self->loop, timer, JOIN_MS_MAX);
    }
}

int join_port_open(struct loop *loop, uint16_t port, bool is_local, const uint8_t secret_key[32],
                   join_ask_fn *ask, void *ud, struct join_port **ret_port)
{
    int fd = bus_listen_tcp(port, is_local);
    if (fd < 0) {
        return fd;
    }
    struct join_port *self = MEM_NEW(struct join_port);
    self->loop = loop;
    self->listen_fd = fd;
    self->port = port;
    memcpy(self->secret_key, secret_key, sizeof(self->secret_key));
    self->ask = ask;
    self->ud = ud;
    wheel_timer_init(&self->timer, join_port_on_timer, self);
    int error = join_port_start(self);
    if (error != 0) {
        join_port_close(&self);
        return error;
    }
    *ret_port = self;
    return 0;
}

/* ZeroMQ closes its copy of the listening socket in another thread. */
static void wait_until_free(uint16_t port)
{
    int fd = ERR_LOCKED;
    for (int ms = 0; ms < JOIN_FREE_MS_MAX && (fd = bus_listen_tcp(port, true)) == ERR_LOCKED;
         ms++) {
        (void) poll(NULL, 0, 1);
    }
    fs_close(fd);
}

void join_port_close(struct join_port **self)
{
    struct join_port *port = *self;
    if (port != NULL) {
        join_port_stop(port);
        (void) close(port->listen_fd);
        wait_until_free(port->port);
        MEM_FREE(*self);
    }
}

void join_port_answer(struct join_port *self, uint64_t asker, struct span answer)
{
    uint8_t route[JOIN_ROUTE_SIZE] = {0};
    bytes_put_u32(route + 1, (uint32_t) asker);
    if (self->router != NULL) {
        /* Without ZMQ_ROUTER_MANDATORY, messages for connections that have ended are dropped. */
        (void) zmq_send(self->router, route, sizeof(route), ZMQ_SNDMORE | ZMQ_DONTWAIT);
        (void) zmq_send(self->router, answer.data, answer.size, ZMQ_DONTWAIT);
        loop_socket_used(self->watch);
    }
}

/* --- the machine that wants to join --- */

static bool join_set_keys(void *socket, const uint8_t public_key[32])
{
    uint8_t ours[KEYS_SIZE];
    uint8_t secret[KEYS_SIZE];
    keys_make(ours, secret); /* the node ignores this key */
    return zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, public_key, KEYS_SIZE) == 0 &&
           zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, ours, KEYS_SIZE) == 0 &&
           zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, secret, KEYS_SIZE) == 0;
}

int join_ask(const char *host, uint16_t port, const uint8_t public_key[32], struct span question,
             uint64_t timeout_ms, struct buf *answer)
{
    LOCAL_BUF(endpoint);
    uint8_t text[JOIN_MESSAGE_MAX];
    bool has_colon = strchr(host, ':') != NULL; /* an IPv6 address */
    int ipv6 = 1;
    int wait_ms = (int) timeout_ms;
    int error = ERR_IO;
    buf_printf(&endpoint, has_colon ? "tcp://[%s]:%u" : "tcp://%s:%u", host, (unsigned) port);
    void *socket = zmq_socket(zsys_init(), ZMQ_DEALER);
    if (socket != NULL && join_limit(socket) && join_set_keys(socket, public_key) &&
        zmq_setsockopt(socket, ZMQ_IPV6, &ipv6, sizeof(ipv6)) == 0 &&
        zmq_setsockopt(socket, ZMQ_RCVTIMEO, &wait_ms, sizeof(wait_ms)) == 0 &&
        zmq_connect(socket, buf_text(&endpoint)) == 0 &&
        zmq_send(socket, question.data, question.size, 0) >= 0) {
        int size = zmq_recv(socket, text, sizeof(text), 0);
        error = size < 0 || size > JOIN_MESSAGE_MAX ? ERR_TIMEOUT : 0;
        if (error == 0) {
            buf_append(answer, span_make(text, (size_t) size));
        }
    }
    if (socket != NULL) {
        int now = 0;
        (void) zmq_setsockopt(socket, ZMQ_LINGER, &now, sizeof(now));
        (void) zmq_close(socket); /* fails only if this is not a socket */
    }
    return error;
}
