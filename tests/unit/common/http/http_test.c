/* http: real connections over loopback, with the server's loop and its clients in one thread. */
#include "common/http/http.h"

#include <errno.h>
#include <net/if.h>
#include <poll.h>
#include <sched.h>
#include <stdio.h>
#include <string.h>
#include <sys/ioctl.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/mem.h"
#include "common/run/address.h"

#include "tests/lib/test.h"

enum { LONG_BYTES = 3 << 20, OK = 200, FORBIDDEN = 403, BAD_METHOD = 405 };

struct server {
    struct loop *loop;
    struct http *http;
    struct http_request *waiting;
    size_t left; /* remaining bytes of the long answer */
    bool is_released;
    char file[4096];
};

static void answer_hello(void *ud, struct http_request *request)
{
    const char *name = http_argument(request, "name");
    (void) ud;
    http_answer(request, OK, "text/plain", span_of(name != NULL ? name : "hello"));
}

static void answer_later(void *ud, struct http_request *request)
{
    ((struct server *) ud)->waiting = request;
}

static void long_piece(void *ud, struct buf *out)
{
    struct server *server = ud;
    size_t size = server->left < 1000 ? server->left : 1000;
    memset(buf_reserve(out, size), 'x', size);
    buf_advance(out, size);
    server->left -= size;
}

static void long_release(void *ud)
{
    ((struct server *) ud)->is_released = true;
}

static void answer_long(void *ud, struct http_request *request)
{
    struct server *server = ud;
    server->left = LONG_BYTES;
    http_answer_pieces(request, "text/plain", long_piece, long_release, server);
}

static void server_listen_at(struct server *server, const char *address, uint64_t port,
                             uint64_t time_ms)
{
    int error =
        http_open(server->loop,
                  &(struct http_options){
                      .address = address, .port = port, .file = server->file, .time_ms = time_ms},
                  &server->http);
    ck_assert_int_eq(error, 0);
    http_handle(server->http, "/hello", answer_hello, server);
    http_handle(server->http, "/later", answer_later, server);
    http_handle(server->http, "/long", answer_long, server);
    http_handle_change(server->http, "/change", answer_hello, server);
}

static void server_listen(struct server *server, uint64_t port, uint64_t time_ms)
{
    server_listen_at(server, "127.0.0.1", port, time_ms);
}

static void server_open(struct server *server, uint64_t time_ms)
{
    *server = (struct server){.loop = loop_new()};
    (void) snprintf(server->file, sizeof(server->file), "%s/http", test_folder());
    server_listen(server, 0, time_ms);
}

static void server_close(struct server *server)
{
    http_close(&server->http);
    loop_destroy(&server->loop);
}

static int client_connect(const struct server *server)
{
    union address address;
    socklen_t size = 0;
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(address_parse("127.0.0.1", http_port(server->http), &address, &size), 0);
    ck_assert_int_eq(connect(fd, &address.any, size), 0);
    return fd;
}

static void client_send(int fd, const char *text)
{
    ck_assert_int_eq(send(fd, text, strlen(text), MSG_NOSIGNAL), (ssize_t) strlen(text));
}

/* Run the server's loop and read until it closes the connection. */
static void client_read(struct server *server, int fd, struct buf *out)
{
    ssize_t size = -1;
    while (size != 0) {
        size = recv(fd, buf_reserve(out, 65536), 65536, MSG_DONTWAIT);
        if (size > 0) {
            buf_advance(out, (size_t) size);
        } else if (size < 0 && errno == EAGAIN) {
            loop_turn(server->loop);
        } else {
            break; /* closed, or reset because the server had not read everything */
        }
    }
    (void) close(fd);
}

/* Send a request and return the whole answer, which is valid until the next call. */
static const char *ask(struct server *server, const char *request)
{
    static struct buf answer;
    buf_reset(&answer);
    int fd = client_connect(server);
    client_send(fd, request);
    client_read(server, fd, &answer);
    return buf_text(&answer);
}

static const char *body_of(const char *answer)
{
    const char *end = strstr(answer, "\r\n\r\n");
    return end != NULL ? end + 4 : "";
}

#define GET(path) "GET " path " HTTP/1.0\r\nHost: localhost:1\r\n\r\n"

TEST(a_path_gets_the_answer_of_its_handler)
{
    struct server server;
    server_open(&server, 0);
    ck_assert_str_eq(body_of(ask(&server, GET("/hello"))), "hello");
    ck_assert_str_eq(body_of(ask(&server, GET("/hello?name=a%20b"))), "a b");
    const char *missing = ask(&server, GET("/other"));
    ck_assert(strstr(missing, " 404 ") != NULL && strstr(missing, "/hello\n") != NULL);
    const char *head = ask(&server, "HEAD /hello HTTP/1.0\r\nHost: localhost\r\n\r\n");
    ck_assert(strstr(head, " 200 ") != NULL && strcmp(body_of(head), "") == 0);
    server_close(&server);
}

TEST(only_paths_for_changes_can_be_posted_to)
{
    struct server server;
    server_open(&server, 0);
    ck_assert(strstr(ask(&server, "POST /hello HTTP/1.0\r\nHost: localhost\r\n"
                                  "Content-Length: 0\r\n\r\n"),
                     " 405 ") != NULL);
    const char *refusal = ask(&server, "DELETE /hello HTTP/1.0\r\nHost: localhost\r\n\r\n");
    ck_assert(strstr(refusal, " 405 ") != NULL);
    ck_assert(strstr(refusal, "\r\nAllow: GET, HEAD\r\n") != NULL);
    server_close(&server);
}

/* Returns the status of the answer. */
static int status_of(struct server *server, const char *method_and_path, const char *headers)
{
    char request[512];
    int status = 0;
    (void) snprintf(request, sizeof(request), "%s HTTP/1.0\r\n%s\r\n", method_and_path, headers);
    ck_assert_int_eq(sscanf(ask(server, request), "HTTP/%*s %d", &status), 1);
    return status;
}

static bool is_answered(struct server *server, const char *headers)
{
    int status = status_of(server, "GET /hello", headers);
    ck_assert(status == OK || status == FORBIDDEN);
    return status == OK;
}

TEST(a_web_site_cannot_read_from_loopback)
{
    struct server server;
    server_open(&server, 0);
    ck_assert(is_answered(&server, ""));
    ck_assert(is_answered(&server, "Host: 127.0.0.1:8470\r\n"));
    ck_assert(is_answered(&server, "Host: [::1]:8470\r\n"));
    ck_assert(is_answered(&server, "Host: LocalHost\r\n"));
    ck_assert(!is_answered(&server, "Host: site.example:8470\r\n"));
    ck_assert(!is_answered(&server, "Host: 127.0.0.1.site.example\r\n"));
    ck_assert(!is_answered(&server, "Host: \r\n"));
    ck_assert(!is_answered(&server, "Host: [\r\n"));
    ck_assert(!is_answered(&server, "Host: 192.0.2.1:8470\r\n"));
    ck_assert(is_answered(&server, "Host: localhost:1\r\nOrigin: http://localhost:1\r\n"));
    ck_assert(!is_answered(&server, "Host: localhost:1\r\nOrigin: http://localhost:2\r\n"));
    ck_assert(!is_answered(&server, "Host: localhost:1\r\nOrigin: https://site.example\r\n"));
    ck_assert(!is_answered(&server, "Host: localhost:1\r\nOrigin: null\r\n"));
    server_close(&server);
}

#define OWN_PAGE "Host: localhost:1\r\nOrigin: http://localhost:1\r\n"
#define MARK     "X-Railgun: 1\r\n"

TEST(only_a_page_of_this_server_can_send_changes)
{
    static const char *const refused[] = {
        "",
        MARK,
        OWN_PAGE,
        "Host: localhost:1\r\n" MARK,
        "Origin: http://localhost:1\r\n" MARK,
        "Host: localhost:1\r\nOrigin: null\r\n" MARK,
        "Host: localhost:1\r\nOrigin: \r\n" MARK,
        "Host: localhost:1\r\nOrigin: http://localhost:2\r\n" MARK,
        "Host: localhost:1\r\nOrigin: http://127.0.0.1:1\r\n" MARK,
        "Host: localhost:1\r\nOrigin: https://site.example\r\n" MARK,
        "Host: site.example:1\r\nOrigin: http://site.example:1\r\n" MARK,
    };
    struct server server;
    server_open(&server, 0);
    ck_assert_int_eq(status_of(&server, "POST /change?name=a", OWN_PAGE MARK), OK);
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++) {
        ck_assert_msg(status_of(&server, "POST /change", refused[i]) == FORBIDDEN, "%s",
                      refused[i]);
    }
    ck_assert_int_eq(status_of(&server, "GET /change", OWN_PAGE MARK), BAD_METHOD);
    ck_assert_int_eq(status_of(&server, "HEAD /change", OWN_PAGE MARK), BAD_METHOD);
    ck_assert_int_eq(status_of(&server, "OPTIONS /change", OWN_PAGE), BAD_METHOD);
    server_close(&server);
}

TEST(a_server_that_others_can_reach_accepts_no_changes)
{
    struct server server;
    server_open(&server, 0);
    http_close(&server.http);
    server_listen_at(&server, "0.0.0.0", 0, 0);
    ck_assert_int_eq(status_of(&server, "GET /hello", OWN_PAGE), OK);
    ck_assert_int_eq(status_of(&server, "POST /change", OWN_PAGE MARK), FORBIDDEN);
    server_close(&server);
}

TEST(headers_are_limited)
{
    struct server server;
    struct buf request = {0};
    server_open(&server, 0);
    buf_append_text(&request, "GET /hello HTTP/1.0\r\nHost: localhost\r\nX: ");
    memset(buf_reserve(&request, 9000), 'x', 9000);
    buf_advance(&request, 9000);
    buf_append_text(&request, "\r\n\r\n");
    ck_assert(strstr(ask(&server, buf_text(&request)), " 431 ") != NULL);
    buf_release(&request);
    server_close(&server);
}

TEST(a_client_that_does_not_read_delays_nobody)
{
    struct server server;
    struct buf answer = {0};
    server_open(&server, 0);
    int slow = client_connect(&server);
    client_send(slow, GET("/long"));
    while (server.left == 0) {
        loop_turn(server.loop);
    }
    int silent = client_connect(&server);
    client_send(silent, "GET /hel");
    ck_assert_str_eq(body_of(ask(&server, GET("/hello"))), "hello");
    ck_assert(!server.is_released);
    client_read(&server, slow, &answer);
    ck_assert_uint_eq(strlen(body_of(buf_text(&answer))), LONG_BYTES);
    ck_assert(server.is_released);
    (void) close(silent);
    buf_release(&answer);
    server_close(&server);
}

TEST(a_request_that_takes_too_long_is_cut)
{
    struct server server;
    struct buf answer = {0};
    server_open(&server, 20);
    int slow = client_connect(&server);
    client_send(slow, "GET /hello HTTP/1.1\r\nHost: ");
    client_read(&server, slow, &answer); /* returns when the server closes the connection */
    ck_assert_uint_eq(answer.size, 0);
    buf_release(&answer);
    server_close(&server);
}

TEST(more_clients_than_allowed_wait_for_their_turn)
{
    enum { CLIENTS = 80 };
    struct server server;
    int idle[CLIENTS];
    server_open(&server, 20);
    for (unsigned i = 0; i < CLIENTS; i++) {
        idle[i] = client_connect(&server);
    }
    ck_assert_str_eq(body_of(ask(&server, GET("/hello"))), "hello");
    for (unsigned i = 0; i < CLIENTS; i++) {
        (void) close(idle[i]);
    }
    server_close(&server);
}

TEST(a_handler_may_answer_later)
{
    struct server server;
    struct buf answer = {0};
    server_open(&server, 0);
    int fd = client_connect(&server);
    client_send(fd, GET("/later"));
    while (server.waiting == NULL) {
        loop_turn(server.loop);
    }
    ck_assert_str_eq(body_of(ask(&server, GET("/hello"))), "hello");
    http_answer(server.waiting, OK, "text/plain", span_of("now"));
    client_read(&server, fd, &answer);
    ck_assert_str_eq(body_of(buf_text(&answer)), "now");
    buf_release(&answer);
    server_close(&server);
}

TEST(a_taken_port_is_replaced_by_a_free_one_that_stays)
{
    struct server first;
    struct server second;
    char address[64];
    server_open(&first, 0);
    second = (struct server){.loop = loop_new()};
    (void) snprintf(second.file, sizeof(second.file), "%s/http", test_folder());
    server_listen(&second, http_port(first.http), 0);
    ck_assert_uint_ne(http_port(second.http), http_port(first.http));
    ck_assert_str_eq(body_of(ask(&second, GET("/hello"))), "hello");
    (void) snprintf(address, sizeof(address), "%s", http_address(second.http));
    http_close(&second.http);
    server_listen(&second, http_port(first.http), 0);
    ck_assert_str_eq(http_address(second.http), address);
    server_close(&second);
    server_close(&first);
}

TEST(all_addresses_include_ipv4_whatever_the_system_prefers)
{
    struct ifreq loopback = {.ifr_name = "lo", .ifr_flags = IFF_UP | IFF_RUNNING};
    FILE *file = unshare(CLONE_NEWNET) == 0 ? fopen("/proc/sys/net/ipv6/bindv6only", "we") : NULL;
    if (file == NULL) {
        test_skip("needs root and IPv6");
        return;
    }
    ck_assert_int_ge(fputs("1", file), 0);
    ck_assert_int_eq(fclose(file), 0);
    int fd = socket(AF_INET, SOCK_DGRAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(ioctl(fd, SIOCSIFFLAGS, &loopback), 0);
    ck_assert_int_eq(close(fd), 0);
    struct server server = {.loop = loop_new()};
    (void) snprintf(server.file, sizeof(server.file), "%s/http", test_folder());
    server_listen_at(&server, "::", 0, 60000);
    ck_assert_ptr_nonnull(strstr(ask(&server, "GET /hello HTTP/1.0\r\n\r\n"), "hello"));
    server_close(&server);
}
