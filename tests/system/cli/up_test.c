/* adminctl up, down and status, and the options of the daemons that they run. */
#include "tests/system/lib/ctl.h"
#include "tests/system/lib/home.h"

#include <arpa/inet.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "common/base/str.h"
#include "common/bus/dir.h"
#include "common/store/fs.h"

enum { LONG = 60 };

TEST_WITHIN(a_node_goes_up_once_says_its_state_and_goes_down_once, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("down", "--dir", home.dir)), NOT_FOUND);
    ck_assert(process_complained(&said, "no node runs in"));
    ck_assert_int_eq(
        ctl_run(&said, NULL,
                WORDS("up", "--dir", home.dir, "--port", "0", "--detach", "-o", "json")),
        OK);
    ck_assert(json_has_text(buf_text(&said.out), "node", "ready"));

    ck_assert_int_eq(
        ctl_run(&said, NULL, WORDS("--dir", home.dir, "up", "--port", "0", "--detach")), CONFLICT);
    ck_assert(process_complained(&said, "already"));
    ck_assert(process_complained(&said, "adminctl down --dir"));

    ck_assert_msg(ctl_run(&said, NULL, WORDS("--dir", home.dir, "status", "-o", "json")) == OK,
                  "%s", buf_text(&said.out));
    static const char *const names[] = {"frontd-0", "logd-0", "raftd-0", "routerd-0"};
    for (size_t i = 0; i < 4; i++) {
        ck_assert(json_has_text(buf_text(&said.out), "daemon", names[i]));
        ck_assert_uint_gt(json_number(buf_text(&said.out), names[i], "pid"), 1);
    }
    ck_assert_ptr_null(strstr(buf_text(&said.out), "\"down\""));

    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "down", "-o", "json")), OK);
    ck_assert(json_has_text(buf_text(&said.out), "node", "stopped"));
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "down")), NOT_FOUND);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "status")), UNAVAILABLE);
    ck_assert(process_complained(&said, "adminctl up"));
}

TEST_WITHIN(a_supervised_daemon_is_started_again_and_data_survive_down_and_up, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "up", "-p", "0", "-D")), OK);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "stream", "ensure", "kept")),
                     OK);
    ck_assert_int_eq(ctl_run(&said, "one\ntwo\n", WORDS("--dir", home.dir, "pub", "kept")), OK);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "status", "-o", "json")), OK);
    uint64_t pid = json_number(buf_text(&said.out), "\"logd-0\"", "pid");
    ck_assert_int_eq(kill((pid_t) pid, SIGKILL), 0);
    ck_assert_int_eq(ctl_run(&said, "three\n", WORDS("--dir", home.dir, "pub", "kept", "--once")),
                     OK);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "down")), OK);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "up", "-p", "0", "-D")), OK);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "read", "kept")), OK);
    ck_assert_str_eq(buf_text(&said.out), "one\ntwo\nthree\n");
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "down")), OK);
}

/* Returns the lock of frontd's name, or an error if a process has it. */
static int take_name(const struct home *home)
{
    struct bus_dir dir;
    ck_assert_int_eq(bus_dir_open(&dir, STR_FORMAT(512, "%s/run", home->dir)), 0);
    int fd = bus_dir_lock(&dir, "frontd-0");
    bus_dir_close(&dir);
    return fd;
}

/* Kill the supervisor. Returns a process that plays a frontd with much work to finish. */
static pid_t leave_orphan(const struct home *home)
{
    LOCAL_BUF(owner);
    int lock = -1;
    ck_assert_int_eq(fs_load(home->dir, "lock", 32, &owner), 0);
    pid_t pid = (pid_t) strtol(buf_text(&owner), NULL, 10);
    ck_assert_int_gt(pid, 1);
    ck_assert_int_eq(kill(pid, SIGKILL), 0);
    ck_assert(WAIT_FOR(lock >= 0 || (lock = take_name(home)) >= 0, LONG));
    pid = fork();
    if (pid == 0) {
        (void) poll(NULL, 0, 2000);
        _exit(0);
    }
    ck_assert_int_gt(pid, 0);
    fs_close(lock);
    return pid;
}

TEST_WITHIN(up_and_down_wait_for_the_daemons_of_a_killed_supervisor, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    home_open(&home);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "up", "-p", "0", "-D")), OK);
    pid_t orphan = leave_orphan(&home);
    ck_assert_msg(ctl_run(&said, NULL, WORDS("--dir", home.dir, "up", "-p", "0", "-D")) == OK, "%s",
                  buf_text(&said.err));
    ck_assert_int_eq(waitpid(orphan, NULL, 0), orphan);

    orphan = leave_orphan(&home);
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "down")), NOT_FOUND);
    LOCAL_FD(lock, take_name(&home));
    ck_assert_int_ge(lock, 0);
    ck_assert_int_eq(waitpid(orphan, NULL, 0), orphan);
}

/* As on machines whose programs were copied by hand before there was a tierd. */
TEST_WITHIN(a_node_starts_without_tierd, 120)
{
    struct node *node CLOSED_BY(node_destroy) = NODE_UP(); /* only for its shell */
    struct process said CLOSED_BY(process_release) = {0};
    int code = node_shell(node, &said,
                          "mkdir $D/bin && cd \"$(dirname \"$(readlink -f \"$(echo $A | cut -d' ' "
                          "-f1)\")\")\" && cp adminctl frontd routerd logd raftd $D/bin && "
                          "$D/bin/adminctl --dir $D/other up --port 0 --detach && "
                          "$D/bin/adminctl --dir $D/other stream ensure orders && "
                          "$D/bin/adminctl --dir $D/other down");
    ck_assert_msg(code == 0, "%s", buf_text(&said.err));
}

TEST_WITHIN(a_port_in_use_stops_the_node_with_a_reason, 120)
{
    struct home home CLOSED_BY(home_close);
    struct process said CLOSED_BY(process_release) = {0};
    char port[16];
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(address);
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
    ck_assert_int_eq(bind(fd, (const struct sockaddr *) &address, size), 0);
    ck_assert_int_eq(listen(fd, 1), 0);
    ck_assert_int_eq(getsockname(fd, (struct sockaddr *) &address, &size), 0);
    (void) snprintf(port, sizeof(port), "%u", ntohs(address.sin_port));
    home_open(&home);
    int code = ctl_run(&said, NULL, WORDS("--dir", home.dir, "up", "--port", port, "--detach"));
    ck_assert_int_eq(code, FAILED);
    ck_assert_msg(process_complained(&said, "port is in use"), "%s", buf_text(&said.err));
    ck_assert_int_eq(ctl_run(&said, NULL, WORDS("--dir", home.dir, "down")), NOT_FOUND);
    (void) close(fd);

    /* the port may also belong to another node */
    struct node *other CLOSED_BY(node_destroy) = NODE_UP();
    (void) snprintf(port, sizeof(port), "%u", node_port(other));
    code = ctl_run(&said, NULL, WORDS("--dir", home.dir, "up", "--port", port, "--detach"));
    ck_assert_int_eq(code, FAILED);
    ck_assert_msg(process_complained(&said, "port is in use"), "%s", buf_text(&said.err));
}

TEST_WITHIN(every_daemon_explains_itself_and_checks_its_configuration, 60)
{
    struct node *node CLOSED_BY(node_destroy) = node_new();
    struct process said = {0};
    for (int i = 0; i < NODE_DAEMONS; i++) {
        char program[4096];
        char config[4096];
        char part[64];
        (void) snprintf(part, sizeof(part), "bin/%s", node_daemon_name((enum node_daemon) i));
        (void) program_path(part, program);
        (void) snprintf(part, sizeof(part), "etc/%s.conf", node_daemon_name((enum node_daemon) i));
        (void) node_path(node, part, config);
        ck_assert_int_eq(process_run(&said, LONG, WORDS(program, "--help"), NULL), 0);
        ck_assert(process_said(&said, "--config"));
        process_release(&said);
        ck_assert_int_eq(
            process_run(&said, LONG, WORDS(program, "--config", config, "--check-config"), NULL),
            0);
        process_release(&said);
        ck_assert_int_eq(process_run(&said, LONG,
                                     WORDS(program, "--config", config, "--set", "no.such.key=1"),
                                     NULL),
                         2);
        ck_assert(process_complained(&said, "no.such.key"));
        process_release(&said);
    }
}
