/* listener: see the header. Refuses connections beyond the limits, with an Error if the socket
 * takes it at once. Owns the listening socket and the files that contain its address. Must never
 * listen beyond loopback by accident, nor busy-loop when file descriptors run out. */
#include "frontd/conn/listener.h"

#include <limits.h>
#include <linux/filter.h>
#include <netinet/tcp.h>
#include <sys/stat.h>

#include "common/base/err.h"
#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/run/address.h"
#include "common/run/advertise.h"
#include "common/run/descriptors.h"
#include "common/run/log.h"
#include "common/run/networks.h"

#include "common/run/turns.h"
#include "common/store/fs.h"
#include "frontd/base/answer.h"
#include "frontd/conn/lobby.h"
#include "frontd/conn/run_files.h"

enum {
    ACCEPTS_PER_TURN = 8, /* few, because the clients that are connected have to wait */
    BACKLOG = 4096,
    PAUSE_MS = 10, /* pause after accept failed for lack of resources */
    LOG_LINES_PER_SECOND = 2,
};

struct listener {
    struct frontd *frontd;
    listener_accepted_fn *on_accepted; /* NULL: see `gateway` */
    struct listener_gateway gateway;
    struct run_files files;
    uint64_t wanted_port;
    int fd;
    struct loop_fd *watch;
    struct listener *twin; /* accepts at the other address of localhost; owned; may be NULL */
    uint16_t port;         /* 0 until it listens */
    char address[ADVERTISE_HOST_SIZE + 8]; /* the address for connection strings */
    char *path;                            /* path of a Unix socket; owned; NULL: a TCP socket */
    bool is_open;                          /* other hosts may connect */
    bool is_everywhere;                    /* it listens on all addresses */
    struct wheel_timer pause_timer;
    struct log_limit refused_log;
    struct log_limit failed_log;
};

/* --- the socket --- */

static int socket_bind(const union address *address, socklen_t size, int *ret_fd)
{
    int on = 1;
    int fd = address_socket(address, SOCK_NONBLOCK);
    if (fd < 0) {
        return err_from_errno(errno);
    }
    if (setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
        setsockopt(fd, SOL_SOCKET, SO_REUSEPORT, &on, sizeof(on)) < 0 ||
        bind(fd, &address->any, size) < 0) {
        int result = err_from_errno(errno);
        (void) close(fd); /* no data was written, so an error does no harm */
        return result;
    }
    *ret_fd = fd;
    return 0;
}

/* Does another program listen at this address? Finds out by binding without SO_REUSEPORT. */
static bool port_is_taken(const union address *address, socklen_t size)
{
    int on = 1;
    LOCAL_FD(fd, address_socket(address, 0));
    return fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) == 0 &&
           bind(fd, &address->any, size) < 0 && errno == EADDRINUSE;
}

/* The same at either address of localhost, because clients that use this name may try either. */
static bool any_port_is_taken(const union address *address, socklen_t size)
{
    union address twin = *address;
    socklen_t twin_size = address_make_twin(&twin);
    return port_is_taken(address, size) || (twin_size != 0 && port_is_taken(&twin, twin_size));
}

/* Choose the address for connection strings. `local` is the one for clients on this host. */
static void address_choose(struct listener *self, const union address *local)
{
    struct advertised given;
    (void) advertise_parse(self->frontd->settings->listen_advertise, &given); /* it was checked */
    if (self->on_accepted == NULL) {
        given.port = 0;
        if (or_empty(self->gateway.settings->advertise)[0] != '\0') {
            (void) advertise_parse(self->gateway.settings->advertise, &given);
        }
    }
    self->is_everywhere = self->is_open && address_is_loopback(local);
    if (given.host[0] == '\0' && self->is_everywhere) {
        (void) gethostname(given.host, sizeof(given.host) - 1); /* if this fails, it stays empty */
    }
    if (given.host[0] != '\0') {
        advertise_format(&given, self->port, self->address, sizeof(self->address));
    } else {
        address_format(local, self->address, sizeof(self->address));
    }
}

/* --- accepting --- */

static void listener_resume(struct wheel_timer *timer, void *ud)
{
    struct listener *self = ud;
    (void) timer;
    loop_fd_change(self->watch, LOOP_READ);
}

static void listener_pause(struct listener *self, int system_errno)
{
    uint64_t suppressed = 0;
    if (log_limit_pass(&self->failed_log, loop_now_ms(self->frontd->loop), LOG_LINES_PER_SECOND,
                       &suppressed)) {
        log_warn("cannot accept a connection",
                 "error=\"%s\" suppressed=%" PRIu64 " action=\"trying again in %d ms\"",
                 strerror(system_errno), suppressed, PAUSE_MS);
    }
    loop_fd_change(self->watch, 0);
    loop_timer_start(self->frontd->loop, &self->pause_timer, PAUSE_MS);
}

/* Close a connection beyond a limit. The client gets an Error if the socket takes it at once. */
static void listener_refuse(const struct listener *self, int fd, int error)
{
    LOCAL_BUF(frame);
    if (self->on_accepted != NULL) {
        answer_error_frame(&frame, 0, 0, error, "too many connections");
    } else if (self->gateway.refusal != NULL) {
        buf_append_text(&frame, self->gateway.refusal);
    }
    /* the connection is closed even if this fails */
    (void) send(fd, frame.data, frame.size, MSG_NOSIGNAL | MSG_DONTWAIT);
    (void) close(fd);
}

static void listener_note_refusal(struct listener *self, int error, const char *address_text)
{
    uint64_t suppressed = 0;
    ++*self->frontd->counters.refused;
    if (log_limit_pass(&self->refused_log, loop_now_ms(self->frontd->loop), LOG_LINES_PER_SECOND,
                       &suppressed)) {
        log_warn("connection refused",
                 "address=%s error=%s suppressed=%" PRIu64 " action=\"closed\"", address_text,
                 err_name(error), suppressed);
    }
}

/* Describe the client for the log: its address, or its user ID if it uses the Unix socket. */
static void listener_name(const struct listener *self, int fd, const union address *address,
                          char text[ADDRESS_TEXT_SIZE])
{
    struct ucred peer = {.uid = (uid_t) -1};
    socklen_t size = sizeof(peer);
    if (self->path == NULL) {
        address_format(address, text, ADDRESS_TEXT_SIZE);
        return;
    }
    (void) getsockopt(fd, SOL_SOCKET, SO_PEERCRED, &peer, &size); /* if this fails, uid stays -1 */
    (void) snprintf(text, ADDRESS_TEXT_SIZE, "uid:%ld", (long) (int) peer.uid);
}

/* Serve or refuse a new connection. `result` is that of limits_enter. */
static void listener_serve(void *ud, int fd, const union address *address, int result)
{
    struct listener *self = ud;
    struct frontd *frontd = self->frontd;
    struct limits_address from = limits_address_of(&address->any);
    char text[ADDRESS_TEXT_SIZE];
    int on = 1;
    listener_name(self, fd, address, text);
    if (result != 0) {
        listener_note_refusal(self, result, text);
        if (self->gateway.lobby != NULL || !limits_enter_surplus(frontd->limits, &from, result)) {
            listener_refuse(self, fd, result);
            return;
        }
    }
    if (limits_address_is_loopback(&from)) {
        from.account = accounts_peer(fd);
        from.account.is_local = true; /* even if the client has reset the connection */
    }
    /* if this fails, the connection is only slower */
    (void) setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    if (self->on_accepted != NULL ? !self->on_accepted(frontd, fd, &from, text)
                                  : !self->gateway.on_accepted(self->gateway.ud, fd, &from, text)) {
        limits_leave(frontd->limits, &from);
        ++*frontd->counters.refused;
        return;
    }
    *frontd->counters.accepted += result == 0;
}

static void listener_take(struct listener *self, int fd, const union address *address)
{
    if (self->gateway.lobby != NULL) {
        lobby_enter(self->gateway.lobby, fd, address, listener_serve, self);
        return;
    }
    struct limits_address from = limits_address_of(&address->any);
    listener_serve(self, fd, address, limits_enter(self->frontd->limits, &from));
}

static bool has_descriptor(struct listener *self)
{
    struct lobby *lobby = self->gateway.lobby;
    return descriptors_has_for_client() ||
           (lobby != NULL && lobby_shed(lobby) && descriptors_has_for_client());
}

/* Returns false when no connection is waiting. */
static bool listener_accept(struct listener *self)
{
    for (unsigned i = 0; i < ACCEPTS_PER_TURN; i++) {
        union address address = {0};
        socklen_t size = sizeof(address);
        if (!has_descriptor(self)) { /* new connections wait in the system's queue */
            listener_pause(self, EMFILE);
            return false;
        }
        int fd = accept4(self->fd, &address.any, &size, SOCK_NONBLOCK | SOCK_CLOEXEC);
        if (fd < 0 && (errno == EAGAIN || errno == EWOULDBLOCK)) {
            return false;
        }
        if (fd < 0 && (errno == EINTR || errno == ECONNABORTED || errno == EPROTO)) {
            continue; /* the client has closed the connection already */
        }
        if (fd < 0) {
            listener_pause(self, errno);
            return false;
        }
        listener_take(self, fd, &address);
    }
    return true;
}

static void listener_readable(void *ud, unsigned events)
{
    TURN_JOB("accepting connections");
    (void) events;
    (void) listener_accept(ud); /* the other connections follow in the next turn */
}

static struct listener *listener_new(struct frontd *frontd, listener_accepted_fn *on_accepted)
{
    struct listener *self = MEM_NEW(struct listener);
    *self = (struct listener){.frontd = frontd, .on_accepted = on_accepted, .fd = -1};
    self->files.frontd = frontd;
    wheel_timer_init(&self->pause_timer, listener_resume, self);
    return self;
}

static void listener_stop(struct listener *self)
{
    listener_close(&self->twin);
    if (self->gateway.lobby != NULL) {
        lobby_shed_all(self->gateway.lobby, self);
    }
    wheel_cancel(loop_wheel(self->frontd->loop), &self->pause_timer);
    loop_fd_remove(&self->watch);
    fs_close(self->fd); /* no data was written, so an error does no harm */
    self->fd = -1;
}

static bool listener_listen(struct listener *self, const union address *address, socklen_t size)
{
    if (socket_bind(address, size, &self->fd) == 0 && listen(self->fd, BACKLOG) == 0) {
        self->watch = loop_fd_add(self->frontd->loop, self->fd, LOOP_READ, listener_readable, self);
    }
    return self->watch != NULL;
}

/* Also listen at the twin of this address, unless the machine lacks it. */
static void twin_open(struct listener *self, const union address *address)
{
    union address other = *address;
    socklen_t size = address_make_twin(&other);
    if (size == 0) {
        return;
    }
    if (port_is_taken(&other, size) && !run_files_share_port(&self->files, self->wanted_port)) {
        char text[ADDRESS_TEXT_SIZE];
        address_format(&other, text, sizeof(text));
        log_warn("another program has this port at the other address of localhost",
                 "address=%s action=\"not listening there\"", text);
        return;
    }
    struct listener *twin = listener_new(self->frontd, self->on_accepted);
    twin->gateway = self->gateway;
    if (!listener_listen(twin, &other, size)) {
        listener_close(&twin);
    }
    self->twin = twin;
}

bool listener_set_closed(struct listener *self, bool is_closed)
{
    if (self == NULL || is_closed == (self->fd < 0)) {
        return true;
    }
    union address address = {0};
    socklen_t size = 0;
    if (!is_closed &&
        address_parse(self->frontd->settings->listen_address, self->port, &address, &size) == 0 &&
        listener_listen(self, &address, size)) {
        twin_open(self, &address);
        return true;
    }
    listener_stop(self);
    if (!is_closed) {
        log_error("cannot listen again", "port=%u action=\"trying again\"", self->port);
    }
    return is_closed;
}

void listener_ignore_new(struct listener *self)
{
    enum { FLAGS_AT = 13, SYN = 0x02, ACK = 0x10 }; /* offset and bits in the TCP header */
    struct sock_filter steps[] = {
        BPF_STMT(BPF_LD | BPF_B | BPF_ABS, FLAGS_AT),
        BPF_STMT(BPF_ALU | BPF_AND | BPF_K, SYN | ACK),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYN, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, 0),          /* drop */
        BPF_STMT(BPF_RET | BPF_K, UINT32_MAX), /* accept the whole packet */
    };
    struct sock_fprog filter = {.len = sizeof(steps) / sizeof(steps[0]), .filter = steps};
    for (; self != NULL; self = self->twin) {
        /* if this fails, clients that connect at the last moment are reset */
        (void) setsockopt(self->fd, SOL_SOCKET, SO_ATTACH_FILTER, &filter, sizeof(filter));
    }
}

void listener_take_waiting(struct listener *self)
{
    for (; self != NULL && self->fd >= 0; self = self->twin) {
        for (unsigned i = 0; i < BACKLOG / ACCEPTS_PER_TURN && listener_accept(self); i++) {
        }
    }
}

/* --- life cycle --- */

int listener_check(const struct settings *settings, struct buf *problem)
{
    union address address = {0};
    socklen_t size = 0;
    if (address_parse(settings->listen_address, 0, &address, &size) != 0) {
        buf_append_text(problem, "listen.address: must be an IPv4 or IPv6 address, or localhost");
        return ERR_BAD_CONFIG;
    }
    if (settings->listen_trusted_proxies != NULL &&
        !networks_are_valid(settings->listen_trusted_proxies)) {
        buf_append_text(problem, "listen.trusted_proxies: must be addresses or networks, such as "
                                 "10.0.0.5 or 10.0.0.0/28");
        return ERR_BAD_CONFIG;
    }
    const char *keys[][2] = {{"listen", settings->listen_advertise},
                             {"nats", settings->nats.advertise},
                             {"nats_websocket", settings->nats_websocket.advertise},
                             {"kafka", settings->kafka.advertise},
                             {"kafka_published", settings->kafka_published.advertise}};
    for (size_t i = 0; i < sizeof(keys) / sizeof(keys[0]); i++) {
        struct advertised advertised;
        const char *cause = keys[i][1] != NULL ? advertise_parse(keys[i][1], &advertised) : NULL;
        if (cause != NULL) {
            buf_printf(problem, "%s.advertise: %s", keys[i][0], cause);
            return ERR_BAD_CONFIG;
        }
    }
    return 0;
}

/* On a full disk, a gateway does without the files that name its port: its clients know it. */
static int unless_full(const struct listener *self, int error)
{
    return error == ERR_STORAGE_FULL && self->gateway.name != NULL && self->wanted_port != 0
               ? 0
               : error;
}

static int listener_start(struct listener *self, struct frontd *frontd,
                          struct listener **ret_listener)
{
    const struct settings *settings = frontd->settings;
    const char *name = self->gateway.name;
    union address address = {0};
    socklen_t size = 0;

    int result =
        address_parse(settings->listen_address, (uint16_t) self->wanted_port, &address, &size);
    if (result != 0) {
        goto failed; /* cannot happen after listener_check */
    }
    self->is_open = !address_is_loopback(&address);
    /* SO_REUSEPORT is meant for the frontds of one node. Another node's frontd would silently share
     * the port, and chance would decide which node a client reaches. */
    bool is_published = self->gateway.settings == &settings->kafka_published;
    /* a node is one broker */
    bool may_share = !is_published && self->gateway.settings != &settings->kafka;
    if (any_port_is_taken(&address, size) &&
        !(may_share && run_files_share_port(&self->files, self->wanted_port))) {
        char *option =
            STR_FORMAT(64, "adminctl up --%s%sport, or ", or_empty(name), name != NULL ? "-" : "");
        for (char *at = option; (at = strchr(at, '_')) != NULL;) {
            *at = '-';
        }
        log_error(
            "the port is in use",
            "address=%s port=%" PRIu64 " remedy=\"stop the other program%s, or choose another "
            "port: %s%s.port\"",
            settings->listen_address, self->wanted_port,
            span_begins_with(span_or_empty(name), span_of("amqp")) ? ", such as RabbitMQ" : "",
            is_published ? "" : option, name != NULL ? name : "listen");
        result = ERR_BAD_CONFIG;
        goto failed;
    }
    result = socket_bind(&address, size, &self->fd);
    if (result == 0 && getsockname(self->fd, &address.any, &size) < 0) {
        result = err_from_errno(errno);
    }
    const union address bound = address;
    if (result == 0) {
        self->port = address_port(&address);
        address_make_local(&address);
        address_choose(self, &address);
        /* Write the file before listening. If another frontd finds the port in use, it reads this
         * file (run_files_share_port). */
        result = unless_full(self, run_files_write_address(&self->files, &address));
    }
    if (result == 0 && listen(self->fd, BACKLOG) < 0) {
        result = err_from_errno(errno);
    }
    if (result == 0) {
        twin_open(self, &bound);
        result = unless_full(self, run_files_write_port(&self->files, self->port));
    }
    if (result == 0) {
        self->watch = loop_fd_add(frontd->loop, self->fd, LOOP_READ, listener_readable, self);
        result = self->watch != NULL ? 0 : ERR_IO;
    }
    if (result != 0) {
        log_error("cannot listen", "address=%s port=%" PRIu64 " error=%s reason=\"%s\"",
                  settings->listen_address, self->wanted_port, err_name(result),
                  err_reason(result));
        goto failed;
    }
    log_info("listening", "address=%s port=%u%s%s", settings->listen_address, self->port,
             name != NULL ? " protocol=" : "", or_empty(name));
    *ret_listener = self;
    return 0;

failed:
    listener_close(&self);
    return result;
}

int listener_open(struct frontd *frontd, listener_accepted_fn *on_accepted,
                  struct listener **ret_listener)
{
    struct listener *self = listener_new(frontd, on_accepted);
    self->wanted_port = frontd->settings->listen_port;
    return listener_start(self, frontd, ret_listener);
}

int listener_open_gateway(struct frontd *frontd, const struct listener_gateway *gateway,
                          struct listener **ret_listener)
{
    struct listener *self = listener_new(frontd, NULL);
    self->gateway = *gateway;
    self->wanted_port = gateway->settings->port;
    (void) snprintf(self->files.prefix, sizeof(self->files.prefix), "%s.", gateway->name);
    return listener_start(self, frontd, ret_listener);
}

int listener_open_socket(struct frontd *frontd, listener_accepted_fn *on_accepted,
                         struct listener **ret_listener)
{
    struct listener *self = listener_new(frontd, on_accepted);
    struct bus_dir dir = {0};
    char whole[PATH_MAX];
    const struct daemon_conf *conf = &frontd->settings->daemon;
    const char *name = STR_FORMAT(32, "clients-%" PRIu64, conf->instance);
    LOCAL_BUF(path);
    buf_printf(&path, "%s/%s.sock", conf->run_dir, name);
    int result = bus_dir_make(&dir, conf->run_dir);
    self->fd = result == 0 ? bus_dir_listen(&dir, name) : result;
    result = self->fd < 0 ? self->fd : 0;
    bus_dir_close(&dir);
    if (result == 0) {
        (void) listen(self->fd, BACKLOG); /* else the bus's shorter queue stays */
        self->path = mem_strdup(realpath(buf_text(&path), whole) != NULL ? whole : "");
        self->watch = loop_fd_add(frontd->loop, self->fd, LOOP_READ, listener_readable, self);
        result = self->watch != NULL && self->path[0] != '\0' ? 0 : ERR_IO;
    }
    if (result != 0) {
        log_error("cannot listen", "path=\"%s\" error=%s reason=\"%s\"", buf_text(&path),
                  err_name(result), err_reason(result));
        listener_close(&self);
    }
    *ret_listener = self;
    return result;
}

unsigned listener_port(const struct listener *self)
{
    return self != NULL ? self->port : 0;
}

const char *listener_address(const struct listener *self)
{
    return self != NULL ? self->address : "";
}

const char *listener_socket(const struct listener *self)
{
    return self != NULL ? self->path : NULL;
}

void listener_close(struct listener **self)
{
    struct listener *listener = *self;
    *self = NULL;
    if (listener == NULL) {
        return;
    }
    listener_stop(listener);
    if (listener->port != 0) {
        run_files_remove(&listener->files);
    }
    if (listener->path != NULL) {
        (void) unlink(listener->path); /* if this fails, the next start replaces the file */
    }
    mem_free(listener->path);
    mem_free(listener);
}

bool listener_is_everywhere(const struct listener *self)
{
    return self->is_everywhere;
}

bool listener_is_insecure(const struct settings *settings)
{
    union address address = {0};
    socklen_t size = 0;
    return settings->insecure_listen &&
           address_parse(settings->listen_address, 0, &address, &size) == 0 &&
           !address_is_loopback(&address);
}
