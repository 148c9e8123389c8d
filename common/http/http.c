/* http: see the header. libmicrohttpd parses and writes; it runs in the daemon's loop, without a
 * thread of its own. This module owns the listening socket, and cuts connections that take too
 * long. In one turn, each connection gets at most one read or write. */
#include "common/http/http.h"

#include <microhttpd.h>
#include <openssl/crypto.h>
#include <strings.h>

#include "common/base/err.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "common/base/str.h"
#include "common/run/address.h"
#include "common/run/turns.h"
#include "common/store/fs.h"
#include "common/store/fs_line.h"

enum {
    HTTP_SOCKETS = 2,
    HTTP_CONNECTIONS_MAX = 64, /* of one socket */
    HTTP_HEADERS_MAX = 8 << 10,
    HTTP_MEMORY = 24 << 10, /* memory of a connection: the headers, and the output being written */
    HTTP_TIME_MS = 10000,
    HTTP_PATHS_MAX = 24,
    HTTP_BACKLOG = 256, /* connections that may wait until another one ends */
    HTTP_PIECE_BYTES = 16 << 10,
};

struct http_path {
    const char *path;
    http_handler_fn *handler;
    void *ud;
    bool is_change;
    bool is_public;
};

struct http_socket {
    struct MHD_Daemon *daemon; /* NULL: it does not listen */
    struct loop_fd *watch;
};

struct http {
    struct loop *loop;
    struct http_socket sockets[HTTP_SOCKETS]; /* at `address`, and at its twin */
    struct wheel_timer timer;                 /* runs while there are connections */
    struct list connections; /* struct http_connection, the oldest deadline first */
    union address address;
    char address_text[ADDRESS_TEXT_SIZE];
    struct http_path paths[HTTP_PATHS_MAX];
    unsigned path_count;
    struct http_access access;
    uint64_t time_ms;
    bool runs_again; /* http_run is deferred */
};

struct http_connection {
    struct list link;
    int fd;
    uint64_t due_ms; /* when the connection is closed */
};

struct http_request {
    struct http *http;
    struct MHD_Connection *connection;
    struct MHD_Response *response; /* NULL: no answer yet */
    unsigned status;
    bool is_waiting; /* the request is suspended until there is an answer */
};

struct http_pieces {
    struct buf buf;
    size_t taken; /* how many bytes of `buf` were sent */
    http_piece_fn *piece;
    void (*release)(void *ud);
    void *ud;
};

/* --- the loop --- */

static void http_run(void *ud);

static void http_run_soon(struct http *self)
{
    if (!self->runs_again) {
        self->runs_again = true;
        loop_defer(self->loop, http_run, self);
    }
}

static void http_run(void *ud)
{
    struct http *self = ud;
    MHD_UNSIGNED_LONG_LONG wait_ms = 0;
    self->runs_again = false;
    for (size_t i = 0; i < HTTP_SOCKETS && self->sockets[i].daemon != NULL; i++) {
        (void) MHD_run(self->sockets[i].daemon); /* fails only for a daemon with threads */
        if (MHD_get_timeout(self->sockets[i].daemon, &wait_ms) == MHD_YES && wait_ms == 0) {
            http_run_soon(self);
        }
    }
}

static void http_ready(void *ud, unsigned events)
{
    TURN_JOB("answering a request for metrics or health");
    (void) events;
    http_run(ud);
}

/* --- connections and their time limit --- */

static void http_watch_time(struct http *self)
{
    if (!list_is_empty(&self->connections)) {
        const struct http_connection *first =
            LIST_ENTRY(self->connections.next, struct http_connection, link);
        wheel_add(loop_wheel(self->loop), &self->timer, first->due_ms);
    }
}

static void http_restart_time(struct http *self, struct http_connection *connection)
{
    connection->due_ms = loop_now_ms(self->loop) + self->time_ms;
    list_move_back(&self->connections, &connection->link);
}

static void http_cut(struct wheel_timer *timer, void *ud)
{
    struct http *self = ud;
    (void) timer;
    LIST_EACH (struct http_connection, connection, &self->connections, link) {
        if (connection->due_ms > loop_now_ms(self->loop)) {
            break;
        }
        /* libmicrohttpd notices this, and closes the socket */
        (void) shutdown(connection->fd, SHUT_RDWR);
        http_restart_time(self, connection);
    }
    http_watch_time(self);
}

static void http_on_connection(void *ud, struct MHD_Connection *mhd, void **connection_ud,
                               enum MHD_ConnectionNotificationCode code)
{
    struct http *self = ud;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        struct http_connection *connection = MEM_NEW(struct http_connection);
        list_init(&connection->link);
        connection->fd =
            MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
        http_restart_time(self, connection);
        http_watch_time(self);
        *connection_ud = connection;
    } else if (*connection_ud != NULL) {
        struct http_connection *connection = *connection_ud;
        list_remove(&connection->link);
        mem_free(connection);
        *connection_ud = NULL;
        http_run_soon(self); /* if all connections were in use, the next run accepts a new one */
    }
}

/* --- which requests are allowed --- */

/* Is this the value of a Host header that a browser sends when its user typed a loopback
 * address? */
static bool host_is_loopback(const char *host)
{
    char name[ADDRESS_TEXT_SIZE];
    union address address;
    socklen_t size = 0;
    const char *end = host[0] == '[' ? strchr(host, ']') : strchr(host, ':');
    size_t length = end != NULL ? (size_t) (end - host) : strlen(host);
    size_t skipped = host[0] == '[' ? 1 : 0;
    return length >= skipped &&
           str_copy(name, sizeof(name), span_make(host + skipped, length - skipped)) == 0 &&
           address_parse(name, 0, &address, &size) == 0 && address_is_loopback(&address);
}

static const struct http_path *http_find(const struct http *self, const char *path)
{
    for (unsigned i = 0; i < self->path_count; i++) {
        if (strcmp(self->paths[i].path, path) == 0) {
            return &self->paths[i];
        }
    }
    return NULL;
}

static bool http_is_change(const struct http *self, const char *path)
{
    const struct http_path *found = http_find(self, path);
    return found != NULL && found->is_change;
}

/* Was a change sent by a page of this server? Before calling this, compare Origin with Host, and
 * Host with loopback, as http_check does for every request. Another origin cannot send the header
 * X-Railgun: the browser would first ask with OPTIONS, which is refused. */
static bool change_is_own(const struct http *self, struct MHD_Connection *mhd)
{
    return address_is_loopback(&self->address) &&
           MHD_lookup_connection_value(mhd, MHD_HEADER_KIND, "Origin") != NULL &&
           MHD_lookup_connection_value(mhd, MHD_HEADER_KIND, "X-Railgun") != NULL;
}

/* Check a request. Returns 0, or the HTTP status that refuses it. */
static unsigned http_check(const struct http *self, struct MHD_Connection *mhd, const char *path,
                           const char *method, const char **ret_why)
{
    static const char scheme[] = "http://";
    const char *host = MHD_lookup_connection_value(mhd, MHD_HEADER_KIND, "Host");
    const char *origin = MHD_lookup_connection_value(mhd, MHD_HEADER_KIND, "Origin");
    bool is_change = http_is_change(self, path);
    if (is_change && strcmp(method, "POST") != 0) {
        *ret_why = "only POST is possible here\n";
        return MHD_HTTP_METHOD_NOT_ALLOWED;
    }
    if (!is_change && strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        *ret_why = "only GET and HEAD are possible here\n";
        return MHD_HTTP_METHOD_NOT_ALLOWED;
    }
    if (MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_REQUEST_HEADER_SIZE)->header_size >
        HTTP_HEADERS_MAX) {
        *ret_why = "the headers are longer than 8 KiB\n";
        return MHD_HTTP_REQUEST_HEADER_FIELDS_TOO_LARGE;
    }
    if (host != NULL && address_is_loopback(&self->address) && !host_is_loopback(host)) {
        *ret_why = "the Host header must be localhost or a loopback address\n";
        return MHD_HTTP_FORBIDDEN;
    }
    if (origin != NULL && (host == NULL || strncmp(origin, scheme, strlen(scheme)) != 0 ||
                           strcasecmp(origin + strlen(scheme), host) != 0)) {
        *ret_why = "pages of another origin may not read this\n";
        return MHD_HTTP_FORBIDDEN;
    }
    if (is_change && !change_is_own(self, mhd)) {
        *ret_why = "only a page of this server may do this, and only on loopback; use adminctl\n";
        return MHD_HTTP_FORBIDDEN;
    }
    return 0;
}

static bool has_token(const struct http_request *request)
{
    static const char scheme[] = "Bearer ";
    const char *token = or_empty(request->http->access.token);
    const char *header = or_empty(
        MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "Authorization"));
    size_t size = strlen(token);
    return size != 0 && strlen(header) == strlen(scheme) + size &&
           strncasecmp(header, scheme, strlen(scheme)) == 0 &&
           CRYPTO_memcmp(header + strlen(scheme), token, size) == 0;
}

/* A proxy may run as root, but its clients are on other machines. */
static struct peer_account sender_of(struct MHD_Connection *mhd)
{
    static const char *const marks[] = {HTTP_PROXY_HEADERS};
    for (size_t i = 0; i < sizeof(marks) / sizeof(marks[0]); i++) {
        if (MHD_lookup_connection_value(mhd, MHD_HEADER_KIND, marks[i]) != NULL) {
            return (struct peer_account){0};
        }
    }
    return accounts_peer(
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd);
}

bool http_is_admitted(const struct http_request *request)
{
    return has_token(request) ||
           accounts_admit(request->http->access.scope, sender_of(request->connection));
}

/* --- requests --- */

/* Set the headers. Pages of other sites must not read or frame these pages, nor add scripts to
 * them. */
static void response_finish(struct MHD_Response *response, const char *type)
{
    static const char *const headers[][2] = {
        {"Cache-Control", "no-store"},
        {"Content-Security-Policy",
         "default-src 'none'; script-src 'self'; style-src 'self'; connect-src 'self'; img-src "
         "'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'"},
        {"Cross-Origin-Resource-Policy", "same-origin"},
        {"Referrer-Policy", "no-referrer"},
        {"X-Content-Type-Options", "nosniff"},
    };
    enum MHD_Result result = MHD_add_response_header(response, "Content-Type", type);
    for (size_t i = 0; i < sizeof(headers) / sizeof(headers[0]); i++) {
        result &= MHD_add_response_header(response, headers[i][0], headers[i][1]);
    }
    INVARIANT(result == MHD_YES); /* fails only for bad text or without memory */
}

static struct MHD_Response *response_new(const char *type, struct span body)
{
    /* the library only reads the body */
    struct MHD_Response *response = MHD_create_response_from_buffer(
        body.size, (void *) (uintptr_t) body.data, MHD_RESPMEM_MUST_COPY);
    INVARIANT(response != NULL);
    response_finish(response, type);
    return response;
}

static void request_give(struct http_request *request, unsigned status,
                         struct MHD_Response *response)
{
    struct http *self = request->http;
    INVARIANT(request->response == NULL);
    request->status = status;
    request->response = response;
    if (request->is_waiting) {
        request->is_waiting = false;
        MHD_resume_connection(request->connection);
        http_run_soon(self);
    }
}

void http_answer(struct http_request *request, unsigned status, const char *type, struct span body)
{
    request_give(request, status, response_new(type, body));
}

static ssize_t pieces_read(void *ud, uint64_t position, char *out, size_t capacity)
{
    struct http_pieces *self = ud;
    (void) position;
    if (self->taken == self->buf.size) {
        buf_reset(&self->buf);
        self->taken = 0;
        self->piece(self->ud, &self->buf);
    }
    size_t left = self->buf.size - self->taken;
    size_t size = left < capacity ? left : capacity;
    if (size == 0) {
        return MHD_CONTENT_READER_END_OF_STREAM;
    }
    memcpy(out, self->buf.data + self->taken, size);
    self->taken += size;
    return (ssize_t) size;
}

static void pieces_free(void *ud)
{
    struct http_pieces *self = ud;
    self->release(self->ud);
    buf_release(&self->buf);
    mem_free(self);
}

void http_answer_pieces(struct http_request *request, const char *type, http_piece_fn *piece,
                        void (*release)(void *ud), void *ud)
{
    struct http_pieces *pieces = MEM_NEW(struct http_pieces);
    pieces->piece = piece;
    pieces->release = release;
    pieces->ud = ud;
    struct MHD_Response *response = MHD_create_response_from_callback(
        MHD_SIZE_UNKNOWN, HTTP_PIECE_BYTES, pieces_read, pieces, pieces_free);
    INVARIANT(response != NULL);
    response_finish(response, type);
    request_give(request, MHD_HTTP_OK, response);
}

const char *http_argument(const struct http_request *request, const char *name)
{
    const char *value = NULL;
    size_t size = 0;
    if (MHD_lookup_connection_value_n(request->connection, MHD_GET_ARGUMENT_KIND, name,
                                      strlen(name), &value, &size) != MHD_YES) {
        return NULL;
    }
    return value != NULL ? value : "";
}

static void request_dispatch(struct http_request *request, const char *path)
{
    const struct http *self = request->http;
    const struct http_path *found = http_find(self, path);
    LOCAL_BUF(known);
    if (found != NULL && (found->is_public || http_is_admitted(request))) {
        found->handler(found->ud, request);
        return;
    }
    if (found != NULL) {
        LOCAL_BUF(refusal);
        buf_printf(&refusal,
                   "This page is only for root, and for the node's account and group, on the "
                   "node's machine. %s\n",
                   or_empty(self->access.remedy));
        http_answer(request, MHD_HTTP_FORBIDDEN, "text/plain; charset=utf-8", buf_span(&refusal));
        return;
    }
    for (unsigned i = 0; i < self->path_count; i++) {
        buf_printf(&known, "%s\n", self->paths[i].path);
    }
    http_answer(request, MHD_HTTP_NOT_FOUND, "text/plain; charset=utf-8", buf_span(&known));
}

/* `methods` are those that are possible at this path: status 405 must name them. */
static enum MHD_Result http_refuse(struct MHD_Connection *mhd, unsigned status, const char *why,
                                   const char *methods)
{
    struct MHD_Response *response = response_new("text/plain; charset=utf-8", span_of(why));
    enum MHD_Result result = MHD_add_response_header(response, "Allow", methods);
    INVARIANT(result == MHD_YES); /* fails only for bad text or without memory */
    result = MHD_queue_response(mhd, status, response);
    MHD_destroy_response(response);
    return result;
}

/* Called when the headers were read, when the whole request was read, and again if it had to wait
 * for its answer. */
static enum MHD_Result http_on_request(void *ud, struct MHD_Connection *mhd, const char *path,
                                       const char *method, const char *version, const char *body,
                                       size_t *body_size, void **request_ud)
{
    struct http *self = ud;
    struct http_request *request = *request_ud;
    (void) version;
    (void) body;
    if (request == NULL) {
        const char *why = NULL;
        unsigned status = http_check(self, mhd, path, method, &why);
        if (status != 0) {
            return http_refuse(mhd, status, why, http_is_change(self, path) ? "POST" : "GET, HEAD");
        }
        request = MEM_NEW(struct http_request);
        request->http = self;
        request->connection = mhd;
        *request_ud = request;
        return MHD_YES;
    }
    if (*body_size != 0) { /* ignore the body: all arguments are in the URL */
        *body_size = 0;
        return MHD_YES;
    }
    if (request->response == NULL) {
        request_dispatch(request, path);
    }
    if (request->response == NULL) {
        request->is_waiting = true;
        MHD_suspend_connection(mhd);
        return MHD_YES;
    }
    return MHD_queue_response(mhd, request->status, request->response);
}

static void http_on_completed(void *ud, struct MHD_Connection *mhd, void **request_ud,
                              enum MHD_RequestTerminationCode code)
{
    struct http_request *request = *request_ud;
    struct http_connection *connection =
        MHD_get_connection_info(mhd, MHD_CONNECTION_INFO_SOCKET_CONTEXT)->socket_context;
    (void) code;
    if (connection != NULL) {
        http_restart_time(ud, connection);
    }
    if (request != NULL) {
        if (request->response != NULL) {
            MHD_destroy_response(request->response);
        }
        mem_free(request);
        *request_ud = NULL;
    }
}

/* --- opening and closing --- */

static int socket_listen(union address *address, socklen_t size, uint16_t port)
{
    int on = 1;
    int fd = address_socket(address, SOCK_NONBLOCK);
    if (address->any.sa_family == AF_INET) {
        address->in.sin_port = htons(port);
    } else {
        address->in6.sin6_port = htons(port);
    }
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &on, sizeof(on)) < 0 ||
        bind(fd, &address->any, size) < 0 || listen(fd, HTTP_BACKLOG) < 0 ||
        getsockname(fd, &address->any, &size) < 0) {
        int error = err_from_errno(errno);
        fs_close(fd); /* a failed close loses nothing: nothing was sent */
        return error;
    }
    return fd;
}

static int file_write(const char *path, const char *address)
{
    LOCAL_BUF(temporary);
    buf_printf(&temporary, "%s.new", path);
    FILE *file = fopen(buf_text(&temporary), "we");
    bool is_written = file != NULL && fprintf(file, "%s\n", address) > 0;
    is_written = file != NULL && fclose(file) == 0 && is_written;
    return is_written && rename(buf_text(&temporary), path) == 0 ? 0 : err_from_errno(errno);
}

/* Returns the socket, or an error. */
static int http_listen(struct http *self, const struct http_options *options)
{
    union address address;
    socklen_t size = 0;
    int fd = address_parse(options->address, 0, &address, &size);
    if (fd != 0) {
        return fd;
    }
    const uint64_t ports[] = {options->port, fs_line_port(options->file), 0};
    for (size_t i = 0; i < sizeof(ports) / sizeof(ports[0]); i++) {
        if (ports[i] <= UINT16_MAX && (ports[i] != 0 || i == 2)) {
            fd = socket_listen(&address, size, (uint16_t) ports[i]);
            if (fd >= 0) {
                break;
            }
        }
    }
    self->address = address;
    address_make_local(&address);
    address_format(&address, self->address_text, sizeof(self->address_text));
    int result = fd >= 0 ? file_write(options->file, self->address_text) : 0;
    if (result != 0 && result != ERR_STORAGE_FULL) { /* then the metrics are needed most */
        (void) close(fd); /* a failed close loses nothing: nothing was sent */
        return result;
    }
    return fd;
}

static void http_start(struct http *self, int fd, struct http_socket *ret_socket)
{
    ret_socket->daemon = MHD_start_daemon(
        MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME, 0, NULL, NULL, http_on_request, self,
        MHD_OPTION_LISTEN_SOCKET, fd, MHD_OPTION_CONNECTION_LIMIT, (unsigned) HTTP_CONNECTIONS_MAX,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, (size_t) HTTP_MEMORY, MHD_OPTION_NOTIFY_CONNECTION,
        http_on_connection, self, MHD_OPTION_NOTIFY_COMPLETED, http_on_completed, self,
        MHD_OPTION_END);
    if (ret_socket->daemon != NULL) {
        int epoll_fd = MHD_get_daemon_info(ret_socket->daemon, MHD_DAEMON_INFO_EPOLL_FD)->epoll_fd;
        ret_socket->watch = loop_fd_add(self->loop, epoll_fd, LOOP_READ, http_ready, self);
    } else {
        (void) close(fd); /* a failed close loses nothing: nothing was sent */
    }
}

int http_open(struct loop *loop, const struct http_options *options, struct http **ret_http)
{
    struct http *self = MEM_NEW(struct http);
    self->loop = loop;
    self->time_ms = options->time_ms != 0 ? options->time_ms : HTTP_TIME_MS;
    list_init(&self->connections);
    wheel_timer_init(&self->timer, http_cut, self);
    int fd = http_listen(self, options);
    if (fd >= 0) {
        http_start(self, fd, &self->sockets[0]);
    }
    if (self->sockets[0].watch == NULL) {
        http_close(&self);
        return fd < 0 ? fd : ERR_IO;
    }
    union address twin = self->address;
    socklen_t size = address_make_twin(&twin);
    fd = size != 0 ? socket_listen(&twin, size, address_port(&twin)) : -1;
    if (fd >= 0) { /* else the machine lacks IPv6, or another program has that port */
        http_start(self, fd, &self->sockets[1]);
    }
    *ret_http = self;
    return 0;
}

void http_close(struct http **self)
{
    struct http *http = *self;
    *self = NULL;
    if (http == NULL) {
        return;
    }
    for (size_t i = 0; i < HTTP_SOCKETS && http->sockets[i].daemon != NULL; i++) {
        loop_fd_remove(&http->sockets[i].watch);
        MHD_stop_daemon(http->sockets[i].daemon); /* also closes the socket */
    }
    loop_defer_cancel(http->loop, http_run, http);
    wheel_cancel(loop_wheel(http->loop), &http->timer);
    mem_free(http);
}

const char *http_address(const struct http *self)
{
    return self->address_text;
}

uint16_t http_port(const struct http *self)
{
    return address_port(&self->address);
}

void http_handle(struct http *self, const char *path, http_handler_fn *handler, void *ud)
{
    INVARIANT(self->path_count < HTTP_PATHS_MAX);
    self->paths[self->path_count++] =
        (struct http_path){.path = path, .handler = handler, .ud = ud};
}

void http_handle_public(struct http *self, const char *path, http_handler_fn *handler, void *ud)
{
    http_handle(self, path, handler, ud);
    self->paths[self->path_count - 1].is_public = true;
}

void http_set_access(struct http *self, struct http_access access)
{
    self->access = access;
}

void http_handle_change(struct http *self, const char *path, http_handler_fn *handler, void *ud)
{
    http_handle(self, path, handler, ud);
    self->paths[self->path_count - 1].is_change = true;
}
