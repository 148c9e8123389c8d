/* site: see the header. */
#include "tests/system/push/site.h"

#include <netinet/in.h>
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

enum { WAIT_S = 25 };

int site_listen(bool is_everywhere, unsigned *ret_port)
{
    struct sockaddr_in address = {.sin_family = AF_INET};
    socklen_t size = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    address.sin_addr.s_addr = htonl(is_everywhere ? INADDR_ANY : INADDR_LOOPBACK);
    ck_assert_int_eq(bind(fd, (const struct sockaddr *) &address, size), 0);
    ck_assert_int_eq(listen(fd, 2048), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *) &address, &size), 0);
    *ret_port = ntohs(address.sin_port);
    return fd;
}

void site_begin(struct site *self)
{
    *self = (struct site){.node = NODE_UP(), .connection = -1};
    self->listener = site_listen(false, &self->port);
    site_restart(self, "push.idle_interval=1h");
    node_ensure(self->node, "orders");
}

void site_end(struct site *self)
{
    site_answer(self, NULL, NULL);
    (void) close(self->listener);
    node_down(&self->node);
    process_release(&self->said);
    buf_release(&self->request);
}

void site_restart(struct site *self, const char *assignment)
{
    node_set(self->node, NODE_PUSHD, assignment);
    node_restart(self->node, NODE_PUSHD);
}

void site_run(struct site *self, const char *script, int line)
{
    struct buf all CLOSED_BY(buf_release) = {0};
    buf_printf(&all,
               "set -e; PORT=%u; URL=http://127.0.0.1:$PORT/; "
               "push() { $A push ensure orders shop --url $URL --backoff 10ms \"$@\"; }; "
               "ends() { code=$1; shift; \"$@\" && return 1 || [ $? = $code ]; }; "
               "denied() { ends 6 \"$@\"; }; "
               "as() { user=$1; shift; ${A%%%% *} --server file:$D/$user \"$@\"; }; %s",
               self->port, script);
    int code = node_shell(self->node, &self->said, buf_text(&all));
    ck_assert_msg(code == 0, "line %d: exit code %d: %.1500s%.1500s", line, code,
                  buf_text(&self->said.out), buf_text(&self->said.err));
}

void site_wait_info(struct site *self, const char *text, int line)
{
    bool has = WAIT_FOR(NODE_CTL(self->node, &self->said, "push", "info", "orders", "shop") == OK &&
                            process_said(&self->said, text),
                        WAIT_S);
    ck_assert_msg(has, "line %d: no %s in %s", line, text, buf_text(&self->said.out));
}

static bool is_readable(int fd, int timeout_ms)
{
    return test_in_time(poll(&(struct pollfd){.fd = fd, .events = POLLIN}, 1, timeout_ms) == 1);
}

bool site_has_request(const struct site *self)
{
    return is_readable(self->listener, 0);
}

static bool is_whole(struct buf *request)
{
    static const char name[] = "Content-Length: ";
    const char *text = buf_text(request);
    const char *end = strstr(text, "\r\n\r\n");
    const char *length = strstr(text, name);
    return end != NULL && length != NULL &&
           request->size >= (size_t) (end + 4 - text) + strtoul(length + strlen(name), NULL, 10);
}

static int wait_ms(void)
{
    return (int) (WAIT_S * 1000 * test_slowness());
}

void site_accept(struct site *self)
{
    ck_assert_int_eq(self->connection, -1);
    ck_assert_msg(is_readable(self->listener, wait_ms()), "no request has come");
    self->connection = accept4(self->listener, NULL, NULL, SOCK_CLOEXEC);
}

void site_take(struct site *self)
{
    site_accept(self);
    buf_reset(&self->request);
    while (!is_whole(&self->request)) {
        ck_assert(is_readable(self->connection, wait_ms()));
        ssize_t size = read(self->connection, buf_reserve(&self->request, 65536), 65536);
        ck_assert_int_gt(size, 0);
        buf_advance(&self->request, (size_t) size);
    }
    const char *text = buf_text(&self->request);
    self->from = json_number(text, NULL, "from");
    self->next = json_number(text, NULL, "next");
    self->count = 0;
    for (; (text = strstr(text, "{\"offset\":")) != NULL; text++) {
        self->count++;
    }
}

bool site_got(struct site *self, const char *text)
{
    return strstr(buf_text(&self->request), text) != NULL;
}

void site_answer(struct site *self, const char *head, const char *body)
{
    struct buf answer CLOSED_BY(buf_release) = {0};
    if (head != NULL) {
        buf_printf(&answer,
                   "HTTP/1.1 %.3s Text%s\r\nConnection: close\r\nContent-Length: %zu\r\n\r\n%s",
                   head, head + 3, strlen(body), body);
        /* fails if pushd was killed */
        (void) send(self->connection, answer.data, answer.size, MSG_NOSIGNAL);
    }
    if (self->connection >= 0) {
        (void) close(self->connection);
    }
    self->connection = -1;
}
