/* posts: see the header. Owns libcurl's multi handle with its connections. Must never block. */
#include "pushd/posts.h"

#include <curl/curl.h>

#include "common/base/clock.h"
#include "common/base/curl_trust.h"
#include "common/base/invariant.h"
#include "common/base/mem.h"
#include "pushd/allow.h"

enum {
    IDLE_CONNECTIONS_MAX = 1024,
    CA_KEPT_S = 60,
    CONNECTION_KEPT_S = 20, /* a name's new address counts after the sum of these two */
    ADDRESS_KEPT_S = 5,
};

struct posts {
    struct loop *loop;
    const struct settings *settings;
    CURLM *multi;
    struct wheel_timer timer;
    struct list sockets;
    bool allows_loopback;
    uint64_t open_count;
    uint64_t open_bytes;
};

struct post {
    struct posts *posts;
    CURL *curl;
    struct curl_slist *headers;
    post_done_fn *done;
    void *ud;
    const struct batch *batch;
    bool is_sent;
    size_t header_bytes;
    struct answer_body body;
    char refused[ADDRESS_TEXT_SIZE]; /* an address that is not allowed */
    bool has_allowed;
    char problem[CURL_ERROR_SIZE];
};

struct socket {
    struct list node;
    struct posts *posts;
    int fd;
    struct loop_fd *watch;
};

/* --- one request --- */

static bool may_connect(struct post *self, const union address *address)
{
    const struct posts *posts = self->posts;
    bool is_allowed = allow_address(posts->settings->allow, posts->allows_loopback, address);
    self->has_allowed = self->has_allowed || is_allowed;
    if (!is_allowed) {
        address_format(address, self->refused, sizeof(self->refused));
    }
    return is_allowed;
}

static curl_socket_t on_open(void *ud, curlsocktype purpose, struct curl_sockaddr *to)
{
    union address address = {0};
    struct post *self = ud;
    (void) purpose;
    self->is_sent = false; /* libcurl connects again by itself if an old connection was closed */
    if (to->addrlen > sizeof(address)) {
        return CURL_SOCKET_BAD;
    }
    memcpy(&address, (const char *) to + offsetof(struct curl_sockaddr, addr), to->addrlen);
    return may_connect(self, &address)
               ? socket(to->family, to->socktype | SOCK_CLOEXEC, to->protocol)
               : CURL_SOCKET_BAD;
}

/* The connection may be an old one, from when other addresses were allowed. */
/* NOLINTNEXTLINE(readability-non-const-parameter): libcurl's type */
static int on_connected(void *ud, char *ip, char *local_ip, int port, int local_port)
{
    struct post *self = ud;
    union address address = {0};
    socklen_t size = 0;
    (void) local_ip;
    (void) local_port;
    self->is_sent =
        address_parse(ip, (uint16_t) port, &address, &size) == 0 && may_connect(self, &address);
    return self->is_sent ? CURL_PREREQFUNC_OK : CURL_PREREQFUNC_ABORT;
}

static size_t on_header(const char *data, size_t one, size_t size, void *ud)
{
    struct post *self = ud;
    (void) data;
    (void) one;
    self->header_bytes += size;
    return self->header_bytes <= ANSWER_BYTES_MAX ? size : 0;
}

static size_t on_body(const char *data, size_t one, size_t size, void *ud)
{
    struct post *self = ud;
    (void) one;
    return answer_body_add(&self->body, span_make(data, size)) ? size : 0;
}

/* The options are constants, or strings that libcurl copies: setting them cannot fail. */
#define SET(option, value) (void) curl_easy_setopt(self->curl, (option), (value))

static void post_prepare(struct post *self, const char *url, const struct batch *batch)
{
    const struct settings *settings = self->posts->settings;
    self->headers = curl_slist_append(NULL, "Expect:");
    for (size_t at = 0; at < batch->headers.size;) {
        const char *line = (const char *) batch->headers.data + at;
        self->headers = curl_slist_append(self->headers, line);
        at += strlen(line) + 1;
    }
    SET(CURLOPT_URL, url);
    SET(CURLOPT_PROTOCOLS_STR, "http,https");
    SET(CURLOPT_PROXY, ""); /* also none from the environment: it would hide the address */
    SET(CURLOPT_HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1); /* pushes share no open connection */
    SET(CURLOPT_USERAGENT, "railgun/" RAILGUN_VERSION);
    SET(CURLOPT_HTTPHEADER, self->headers);
    SET(CURLOPT_POSTFIELDS, batch->body.size != 0 ? (const char *) batch->body.data : "");
    SET(CURLOPT_POSTFIELDSIZE_LARGE, (curl_off_t) batch->body.size);
    SET(CURLOPT_TIMEOUT_MS, (long) settings->timeout_ms);
    SET(CURLOPT_CONNECTTIMEOUT_MS, (long) settings->connect_timeout_ms);
    SET(CURLOPT_MAXLIFETIME_CONN, (long) CONNECTION_KEPT_S);
    SET(CURLOPT_DNS_CACHE_TIMEOUT, (long) ADDRESS_KEPT_S);
    SET(CURLOPT_NOSIGNAL, 1L);
    SET(CURLOPT_QUICK_EXIT, 1L); /* never wait for a name server that hangs */
    SET(CURLOPT_ERRORBUFFER, self->problem);
    SET(CURLOPT_PRIVATE, (void *) self);
    SET(CURLOPT_OPENSOCKETFUNCTION, on_open);
    SET(CURLOPT_OPENSOCKETDATA, self);
    SET(CURLOPT_PREREQFUNCTION, on_connected);
    SET(CURLOPT_PREREQDATA, self);
    SET(CURLOPT_HEADERFUNCTION, on_header);
    SET(CURLOPT_HEADERDATA, self);
    SET(CURLOPT_WRITEFUNCTION, on_body);
    SET(CURLOPT_WRITEDATA, self);
    curl_trust_system(self->curl);
    char *ca_file = NULL;
    if (settings->ca_file[0] != '\0') {
        SET(CURLOPT_CAINFO, settings->ca_file);
    }
    (void) curl_easy_getinfo(self->curl, CURLINFO_CAINFO, &ca_file); /* the system's, if any */
    if (settings->ca_file[0] != '\0' || ca_file != NULL) {
        /* With its default folder, libcurl would also trust the authorities in there. And it would
         * read the file for each connection, which stops the loop for 30 ms. */
        SET(CURLOPT_CAPATH, (char *) NULL);
        SET(CURLOPT_CA_CACHE_TIMEOUT, (long) CA_KEPT_S);
    }
}

struct post *post_start(struct posts *self, const char *url, const struct batch *batch,
                        post_done_fn *done, void *ud)
{
    struct post *post = MEM_NEW(struct post);
    post->posts = self;
    post->curl = curl_easy_init();
    post->done = done;
    post->ud = ud;
    post->batch = batch;
    INVARIANT(post->curl != NULL);
    post_prepare(post, url, batch);
    CURLMcode code = curl_multi_add_handle(self->multi, post->curl);
    INVARIANT(code == CURLM_OK);
    self->open_count++;
    self->open_bytes += batch->body.size;
    return post;
}

void post_cancel(struct post **self)
{
    struct post *post = *self;
    if (post == NULL) {
        return;
    }
    post->posts->open_count--;
    post->posts->open_bytes -= post->batch->body.size;
    (void) curl_multi_remove_handle(post->posts->multi, post->curl); /* it was added */
    curl_easy_cleanup(post->curl);
    curl_slist_free_all(post->headers);
    answer_body_release(&post->body);
    MEM_FREE(*self);
}

static void post_explain(const struct post *self, CURLcode code, struct answer *ret_answer)
{
    char *text = ret_answer->text;
    bool is_sent = self->is_sent && code != CURLE_COULDNT_RESOLVE_HOST;
    *ret_answer = (struct answer){.kind = is_sent ? ANSWER_FAILED : ANSWER_UNSENT,
                                  .is_unsent = !is_sent,
                                  .is_ignored = !is_sent && code == CURLE_OPERATION_TIMEDOUT};
    if (self->refused[0] != '\0' && !self->has_allowed) {
        (void) snprintf(text, ANSWER_TEXT_SIZE,
                        "%s is not a public address, and push.allow in pushd.conf does not list it",
                        self->refused);
    } else {
        const char *problem = self->header_bytes > ANSWER_BYTES_MAX
                                  ? "the answer has too many headers"
                              : self->problem[0] != '\0' ? self->problem
                                                         : curl_easy_strerror(code);
        answer_put_text(text, problem);
    }
}

static void post_end(struct post *self, CURLcode code)
{
    struct answer answer;
    if (code == CURLE_OK || self->body.is_cut) {
        struct curl_header *header = NULL;
        struct answer_source source = {
            .body = &self->body,
            .now_s = timesource_real_us(timesource_system()) / 1000000,
            .is_to_batch = !self->batch->is_single,
            .secrets = buf_span(&self->batch->secrets),
        };
        (void) curl_easy_getinfo(self->curl, CURLINFO_RESPONSE_CODE, &source.status); /* known */
        if (curl_easy_header(self->curl, "Retry-After", 0, CURLH_HEADER, -1, &header) ==
            CURLHE_OK) {
            source.retry_after = header->value;
        }
        answer_read(&source, &answer);
    } else {
        post_explain(self, code, &answer);
    }
    post_done_fn *done = self->done;
    void *ud = self->ud;
    post_cancel(&self);
    done(ud, &answer);
}

/* --- libcurl on the loop --- */

static void posts_act(struct posts *self, curl_socket_t fd, int events)
{
    int count = 0;
    const CURLMsg *message = NULL;
    /* an error ends the request that it belongs to */
    (void) curl_multi_socket_action(self->multi, fd, events, &count);
    while ((message = curl_multi_info_read(self->multi, &count)) != NULL) {
        char *post = NULL;
        (void) curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &post); /* it was set */
        post_end((struct post *) (void *) post, message->data.result);
    }
}

static void on_ready(void *ud, unsigned events)
{
    const struct socket *socket = ud;
    posts_act(socket->posts, socket->fd,
              ((events & (LOOP_READ | LOOP_HANGUP)) != 0 ? CURL_CSELECT_IN : 0) |
                  ((events & LOOP_WRITE) != 0 ? CURL_CSELECT_OUT : 0));
}

static void socket_free(struct socket *socket)
{
    loop_fd_remove(&socket->watch);
    list_remove(&socket->node);
    mem_free(socket);
}

static int on_socket(CURL *curl, curl_socket_t fd, int what, void *ud, void *known)
{
    struct posts *self = ud;
    struct socket *socket = known;
    unsigned events = ((what & CURL_POLL_IN) != 0 ? LOOP_READ : 0U) |
                      ((what & CURL_POLL_OUT) != 0 ? LOOP_WRITE : 0U);
    (void) curl;
    if (socket == NULL && what != CURL_POLL_REMOVE) {
        socket = MEM_NEW(struct socket);
        *socket = (struct socket){.posts = self, .fd = fd};
        list_push_back(&self->sockets, &socket->node);
        /* if epoll refuses, the request ends with its timeout */
        socket->watch = loop_fd_add(self->loop, fd, events, on_ready, socket);
        (void) curl_multi_assign(self->multi, fd, socket); /* libcurl knows the socket */
    } else if (socket != NULL && what == CURL_POLL_REMOVE) {
        socket_free(socket);
    } else if (socket != NULL && socket->watch != NULL) {
        loop_fd_change(socket->watch, events);
    }
    return 0;
}

static void on_due(struct wheel_timer *timer, void *ud)
{
    (void) timer;
    posts_act(ud, CURL_SOCKET_TIMEOUT, 0);
}

static int on_timeout(CURLM *multi, long in_ms, void *ud)
{
    struct posts *self = ud;
    (void) multi;
    if (in_ms < 0) {
        wheel_cancel(loop_wheel(self->loop), &self->timer);
    } else if (in_ms == 0) {
        loop_timer_start(self->loop, &self->timer, 0);
    } else { /* never early: libcurl would not ask again */
        wheel_add(loop_wheel(self->loop), &self->timer,
                  timesource_monotonic_ms(timesource_system()) + (uint64_t) in_ms + 1);
    }
    return 0;
}

struct posts *posts_new(struct loop *loop, const struct settings *settings)
{
    struct posts *self = MEM_NEW(struct posts);
    CURLcode code = curl_global_init(CURL_GLOBAL_DEFAULT);
    self->loop = loop;
    self->settings = settings;
    self->multi = curl_multi_init();
    INVARIANT(code == CURLE_OK && self->multi != NULL);
    list_init(&self->sockets);
    wheel_timer_init(&self->timer, on_due, self);
    (void) curl_multi_setopt(self->multi, CURLMOPT_SOCKETFUNCTION, on_socket);
    (void) curl_multi_setopt(self->multi, CURLMOPT_SOCKETDATA, self);
    (void) curl_multi_setopt(self->multi, CURLMOPT_TIMERFUNCTION, on_timeout);
    (void) curl_multi_setopt(self->multi, CURLMOPT_TIMERDATA, self);
    (void) curl_multi_setopt(self->multi, CURLMOPT_MAXCONNECTS, (long) IDLE_CONNECTIONS_MAX);
    return self;
}

void posts_destroy(struct posts **self)
{
    struct posts *posts = *self;
    INVARIANT(posts->open_count == 0);
    (void) curl_multi_cleanup(posts->multi); /* the handle is valid */
    LIST_EACH (struct socket, each, &posts->sockets, node) {
        socket_free(each);
    }
    wheel_cancel(loop_wheel(posts->loop), &posts->timer);
    curl_global_cleanup();
    MEM_FREE(*self);
}

void posts_allow_loopback(struct posts *self, bool is_allowed)
{
    self->allows_loopback = is_allowed;
}

bool posts_are_full(const struct posts *self)
{
    return self->open_bytes >= self->settings->bodies_bytes_max;
}

uint64_t posts_open_count(const struct posts *self)
{
    return self->open_count;
}
