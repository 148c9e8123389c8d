/* Tests of adminctl/child: how adminctl notices that a daemon is ready. */
#include "adminctl/node/child.h"

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/store/fs.h"

#include "tests/lib/test.h"

static bool hear(struct child *child, int daemon, const char *text)
{
    ck_assert_int_gt(send(daemon, text, strlen(text), 0), 0);
    return child_hear(child);
}

TEST(the_end_of_a_long_line_is_no_error)
{
    LOCAL_BUF(text);
    struct child child;
    char error[CHILD_ERROR_SIZE];
    const struct child_place place = {.dir = test_folder(), .to_files = true};
    const char *logs = STR_FORMAT(512, "%s/log", place.dir);
    child_init(&child, "logd", 0);
    buf_printf(&text, "time=1 level=info count=%05000d\ntime=2 level=info\n", 1);
    ck_assert(fs_make_dirs(logs) == 0 && fs_save(logs, "logd.log", buf_span(&text)) == 0);
    child_last_error(&child, &place, error);
    ck_assert_str_eq(error, "");
}

TEST(a_daemon_that_only_waits_for_another_is_not_ready)
{
    int ends[2];
    struct child child;
    child_init(&child, "frontd", 0);
    ck_assert_int_eq(socketpair(AF_UNIX, SOCK_DGRAM | SOCK_NONBLOCK, 0, ends), 0);
    child.notify_fd = ends[0];
    child.pid = getpid();
    ck_assert(!hear(&child, ends[1], "STATUS=not ready: waiting for raftd-0"));
    ck_assert(!hear(&child, ends[1], "READY=1\nSTATUS=not ready: waiting for raftd-0\nMAINPID=1"));
    ck_assert(!child.ready);
    ck_assert(hear(&child, ends[1], "READY=1\nSTATUS=ready\nMAINPID=1"));
    ck_assert(child.ready);
    (void) close(ends[0]);
    (void) close(ends[1]);
}
