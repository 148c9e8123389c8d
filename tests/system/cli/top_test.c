/* adminctl top: printed once for programs, and live on a small terminal. */
#include "tests/lib/test.h"
#include "tests/system/lib/node.h"
#include "tests/system/lib/process.h"

#include <fcntl.h>
#include <poll.h>
#include <stdlib.h>
#include <string.h>
#include <sys/ioctl.h>
#include <termios.h>
#include <unistd.h>

enum { OK = 0, LINES = 9, COLUMNS = 40 };

TEST_WITHIN(top_in_a_pipe_prints_streams_groups_and_daemons_once, 120)
{
    struct node *node = NODE_UP();
    struct process said CLOSED_BY(process_release) = {0};
    ck_assert_int_eq(node_shell(node, &said,
                                "$A stream ensure orders && seq 9 | $A pub orders && "
                                "$A consume orders -g shop -n 4 > /dev/null"),
                     OK);
    /* a busy logd may report the numbers too late */
    ck_assert(WAIT_FOR(NODE_CTL(node, &said, "top", "--interval", "100ms") == OK &&
                           json_number(buf_text(&said.out), NULL, "records") == 9,
                       60));
    ck_assert_msg(json_has_text(buf_text(&said.out), "name", "orders"), "%s", buf_text(&said.out));
    ck_assert(json_has_text(buf_text(&said.out), "group", "shop"));
    ck_assert(json_has_text(buf_text(&said.out), "daemon", "logd-0"));
    node_down(&node);
}

/* Read the terminal's output until it contains this text. */
static void wait_for(int terminal, struct buf *shown, const char *text)
{
    uint64_t deadline_ms = deadline_in(60);
    while (strstr(buf_text(shown), text) == NULL) {
        struct pollfd ready = {.fd = terminal, .events = POLLIN};
        ck_assert_msg(test_in_time(now_ms() < deadline_ms), "no '%s' in: %s", text,
                      buf_text(shown));
        if (poll(&ready, 1, 100) == 1) {
            ssize_t size = read(terminal, buf_reserve(shown, 4096), 4096);
            ck_assert_msg(size > 0, "it ended without '%s': %s", text, buf_text(shown));
            buf_advance(shown, (size_t) size);
        }
    }
}

/* Start adminctl on this terminal. */
static pid_t start_on(const struct node *node, const char *terminal)
{
    char program[4096];
    const char *path = program_path("bin/adminctl", program);
    pid_t pid = fork();
    if (pid == 0) {
        (void) setsid();
        int fd = open(terminal, O_RDWR);
        for (int i = 0; i < 3; i++) {
            (void) dup2(fd, i);
        }
        (void) execl(path, path, "-s", node_plain_address(node), "top", "-i", "100ms", NULL);
        _exit(127);
    }
    ck_assert_int_gt(pid, 0);
    return pid;
}

static void leave_with(const struct node *node, char key)
{
    struct buf shown CLOSED_BY(buf_release) = {0};
    static const char picture[] = "\x1b[H"; /* the bytes with which each picture begins */
    struct termios before;
    struct termios after;
    const struct winsize size = {.ws_row = LINES, .ws_col = COLUMNS};
    int status = -1;
    int terminal = posix_openpt(O_RDWR | O_NOCTTY | O_CLOEXEC);
    ck_assert(terminal >= 0 && grantpt(terminal) == 0 && unlockpt(terminal) == 0);
    /* keeps the terminal open */
    int other = open(ptsname(terminal), O_RDWR | O_NOCTTY | O_CLOEXEC);
    ck_assert_int_ge(other, 0);
    ck_assert_int_eq(ioctl(terminal, TIOCSWINSZ, &size), 0);
    ck_assert_int_eq(tcgetattr(other, &before), 0);

    pid_t pid = start_on(node, ptsname(terminal));
    wait_for(terminal, &shown, picture);
    buf_consume(&shown, (size_t) (strstr(buf_text(&shown), picture) + 1 - buf_text(&shown)));
    /* when the next picture begins, the first one is complete */
    wait_for(terminal, &shown, picture);
    const char *end = strstr(buf_text(&shown), picture);
    const char *orders = strstr(buf_text(&shown), "orders");
    ck_assert_msg(orders != NULL && orders < end, "%s", buf_text(&shown));
    unsigned lines = 1;
    for (const char *at = buf_text(&shown); at < end; at++) {
        lines += *at == '\n';
    }
    ck_assert_uint_le(lines, LINES);
    ck_assert_int_eq(write(terminal, &key, 1), 1);
    wait_for(terminal, &shown, "\x1b[?1049l");
    ck_assert(child_wait(pid, deadline_in(60), &status));
    ck_assert_int_eq(status, 0);
    ck_assert_int_eq(tcgetattr(other, &after), 0);
    ck_assert_uint_eq(after.c_lflag, before.c_lflag);
    (void) close(other);
    (void) close(terminal);
}

TEST_WITHIN(top_on_a_small_terminal_ends_with_a_key_and_leaves_it_as_it_was, 120)
{
    enum { CONTROL_C = 3 };
    struct node *node = NODE_UP();
    node_ensure(node, "orders");
    leave_with(node, 'q');
    leave_with(node, CONTROL_C);
    node_down(&node);
}
