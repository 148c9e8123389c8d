/* listen: the listening side: a ROUTER for the daemons of this node, and one for other nodes. */
#include "common/bus/private.h"

#include <netinet/in.h>
#include <sys/socket.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/run/descriptors.h"

/* When to probe the connections after one was lost, in ms. One probe is not enough, because ZeroMQ
 * reports the loss before it drops the connection's queue. */
static const uint64_t bus_probe_ms[] = {2, 10, 50};
enum { BUS_PROBES = sizeof(bus_probe_ms) / sizeof(bus_probe_ms[0]), BUS_BACKLOG = 128 };

/* Send a probe to each accepted connection. If the connection is lost, sending fails and ends its
 * session. */
static void listener_probe(struct bus_listener *self)
{
    /* first read everything that the lost peer had sent */
    bus_receive_listener(self, 4 * BUS_READ_MAX);
    HASH64_EACH (struct bus_link, link, self->routes) {
        if (!link->dying) {
            (void) bus_link_control(link, BUS_KIND_PROBE, self->bus->pulse.extra_rounds);
        }
    }
    if (self->probe_step < BUS_PROBES) {
        loop_timer_start(self->bus->loop, &self->probe_timer, bus_probe_ms[self->probe_step++]);
    }
}

static void listener_on_probe(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    listener_probe(ud);
}

static void listener_on_monitor(void *ud, enum bus_monitor_event event)
{
    struct bus_listener *self = ud;
    if (event != BUS_MONITOR_DISCONNECTED) {
        return;
    }
    /* If a probe is already due within 2 ms, do not send one now. Otherwise strangers could cause a
     * probe with every connection. */
    bool is_soon = self->probe_step == 1 && wheel_timer_is_running(&self->probe_timer);
    self->probe_step = 0;
    if (!is_soon) {
        listener_probe(self);
    }
}

static void listener_on_readable(void *ud, void *socket)
{
    (void) socket;
    bus_receive_listener(ud, BUS_READ_MAX);
}

void bus_listener_init(struct bus_listener *self, struct bus *bus)
{
    self->bus = bus;
    self->routes = hash64_new();
    wheel_timer_init(&self->probe_timer, listener_on_probe, self);
}

static void listener_stop(struct bus_listener *self)
{
    wheel_cancel(loop_wheel(self->bus->loop), &self->probe_timer);
    bus_monitor_stop(&self->monitor);
    loop_socket_remove(&self->watch);
    if (self->router != NULL) {
        (void) zmq_close(self->router); /* fails only if this is not a socket */
        self->router = NULL;
    }
}

/* Accept only known nodes: make ZeroMQ ask zap.c about each key. ZMQ_ZAP_ENFORCE_DOMAIN is needed
 * because ZeroMQ would otherwise admit everybody while zap.c does not run. With this option, ZeroMQ
 * asks only about sockets that have a domain, so set a domain, too. */
static bool listener_set_keys(const struct bus_listener *self)
{
    enum { ENFORCE_DOMAIN = 93 }; /* ZMQ_ZAP_ENFORCE_DOMAIN, which zmq.h hides */
    static const char domain[] = "nodes";
    const struct bus_identity *identity = &self->bus->identity;
    int yes = 1;
    return zmq_setsockopt(self->router, ENFORCE_DOMAIN, &yes, sizeof(yes)) == 0 &&
           zmq_setsockopt(self->router, ZMQ_ZAP_DOMAIN, domain, sizeof(domain) - 1) == 0 &&
           zmq_setsockopt(self->router, ZMQ_CURVE_SERVER, &yes, sizeof(yes)) == 0 &&
           zmq_setsockopt(self->router, ZMQ_CURVE_SECRETKEY, identity->secret_key, BUS_KEY_SIZE) ==
               0;
}

/* Listen on this descriptor, which ZeroMQ then owns. Returns 0; or ERR_IO, and the descriptor is
 * closed. */
static int bus_listener_open(struct bus_listener *self, int fd, const char *endpoint)
{
    struct bus *bus = self->bus;
    bool is_tcp = self == &bus->tcp;

    self->router = bus_socket(bus, ZMQ_ROUTER, is_tcp);
    if (self->router == NULL || (is_tcp && !listener_set_keys(self)) ||
        zmq_setsockopt(self->router, ZMQ_USE_FD, &fd, sizeof(fd)) != 0 ||
        (self->watch = loop_socket_add(bus->loop, self->router, listener_on_readable, self)) ==
            NULL ||
        (self->monitor =
             bus_monitor_start(bus->loop, is_tcp ? bus->context : zsys_init(), self->router,
                               BUS_MONITOR_DISCONNECTED, listener_on_monitor, self)) == NULL ||
        zmq_bind(self->router, endpoint) != 0) {
        listener_stop(self);
        (void) close(fd);
        return ERR_IO;
    }
    return 0;
}

void bus_listener_close(struct bus_listener *self, unsigned accepted)
{
    if (self->router != NULL) {
        /* Each peer gets a BYE after our last answers and disconnects when it has read it. If we
         * disconnected first, ZeroMQ would drop what the peer has not read, because ZMQ_IMMEDIATE
         * is set. */
        bus_monitor_await_lost(self->monitor, accepted, BUS_LINGER_MS);
        listener_stop(self);
    }
}

/* --- for daemons of this node --- */

int bus_lock(struct bus *self)
{
    if (self->lock_fd >= 0) {
        return 0;
    }
    int fd = bus_dir_lock(&self->dir, self->name);
    if (fd < 0) {
        return fd;
    }
    self->lock_fd = fd;
    return 0;
}

int bus_bind(struct bus *self)
{
    LOCAL_BUF(endpoint);

    INVARIANT(self->local.router == NULL);
    int rc = bus_lock(self);
    if (rc < 0) {
        return rc;
    }
    int fd = bus_dir_listen(&self->dir, self->name);
    if (fd < 0) {
        return fd;
    }
    bus_dir_endpoint(&self->dir, self->name, &endpoint);
    rc = bus_listener_open(&self->local, fd, buf_text(&endpoint));
    if (rc < 0) {
        bus_dir_unlink(&self->dir, self->name);
    }
    return rc;
}

/* --- for other nodes --- */

/* Listen on IPv4 and IPv6, or only on IPv4 if the system has no IPv6. */
int bus_listen_tcp(uint16_t port, bool is_local)
{
    struct sockaddr_in6 any6 = {.sin6_family = AF_INET6, .sin6_port = htons(port)};
    struct sockaddr_in any4 = {.sin_family = AF_INET, .sin_port = htons(port)};
    int yes = 1;
    int no = 0;

    any4.sin_addr.s_addr = htonl(is_local ? INADDR_LOOPBACK : INADDR_ANY);
    int fd = is_local ? -1 : socket(AF_INET6, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool has_ipv6 = fd >= 0;
    if (!has_ipv6) {
        fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    }
    if (fd < 0) {
        return ERR_IO;
    }
    /* if this fails, bind reports it */
    (void) setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &yes, sizeof(yes));
    if (has_ipv6) {
        (void) setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &no, sizeof(no));
    }
    const struct sockaddr *any =
        has_ipv6 ? (const struct sockaddr *) &any6 : (const struct sockaddr *) &any4;
    if (bind(fd, any, has_ipv6 ? sizeof(any6) : sizeof(any4)) != 0 ||
        listen(fd, BUS_BACKLOG) != 0) {
        int rc = errno == EADDRINUSE ? ERR_LOCKED : ERR_IO;
        (void) close(fd);
        return rc;
    }
    return fd;
}

int bus_listen(struct bus *self, uint16_t cluster_port, bool is_local)
{
    char endpoint[32];
    uint16_t port = bus_port(cluster_port, self->name);

    INVARIANT(self->context != NULL); /* an identity must be set first */
    if (self->tcp.router != NULL) {
        return 0;
    }
    if (port == 0) {
        return ERR_IO;
    }
    int fd = bus_listen_tcp(port, is_local);
    if (fd < 0) {
        return fd;
    }
    descriptors_protect(DESCRIPTORS_NODES, fd);
    (void) snprintf(endpoint, sizeof(endpoint), "tcp://*:%u", (unsigned) port);
    return bus_listener_open(&self->tcp, fd, endpoint);
}
