/* descriptors: how the bus and libzmq behave without free file descriptors. */
#include "common/run/descriptors.h"

#include <errno.h>
#include <linux/filter.h>
#include <linux/seccomp.h>
#include <stddef.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/resource.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/un.h>
#include <unistd.h>
#include <zmq.h>

#include "common/base/err.h"
#include "common/bus/bus.h"

#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

enum { LIMIT = 100 };

/* Leave `count` descriptors free in this test's process, which ends soon. */
static void use_up(int *ret_taken, unsigned *ret_count, unsigned count)
{
    struct rlimit limit = {.rlim_cur = LIMIT, .rlim_max = LIMIT};
    int fd = 0;
    *ret_count = 0;
    ck_assert_int_eq(setrlimit(RLIMIT_NOFILE, &limit), 0);
    while ((fd = dup(STDERR_FILENO)) >= 0) {
        ret_taken[(*ret_count)++] = fd;
    }
    for (; count > 0; count--) {
        (void) close(ret_taken[--*ret_count]);
    }
}

static void give_back(const int *taken, unsigned count)
{
    for (unsigned i = 0; i < count; i++) {
        (void) close(taken[i]);
    }
}

/* Create a ROUTER that listens on `path`, and a monitor that reports failed accepts. */
static void *listen_with_monitor(void *context, const char *path, void **ret_monitor)
{
    char endpoint[300];
    void *router = zmq_socket(context, ZMQ_ROUTER);
    (void) snprintf(endpoint, sizeof(endpoint), "ipc://%s", path);
    ck_assert_int_eq(zmq_socket_monitor(router, "inproc://told", ZMQ_EVENT_ACCEPT_FAILED), 0);
    *ret_monitor = zmq_socket(context, ZMQ_PAIR);
    ck_assert_int_eq(zmq_connect(*ret_monitor, "inproc://told"), 0);
    ck_assert_int_eq(zmq_bind(router, endpoint), 0);
    return router;
}

static void expect_failed_accept(void *monitor)
{
    char frame[300];
    /* the first frame has the event */
    ck_assert_int_gt(zmq_recv(monitor, frame, sizeof(frame), 0), 0);
    /* the second frame has the address */
    ck_assert_int_ge(zmq_recv(monitor, frame, sizeof(frame), 0), 0);
}

static void connect_while_few_are_free(unsigned count)
{
    struct sockaddr_un address = {.sun_family = AF_UNIX};
    int taken[LIMIT];
    unsigned taken_count = 0;
    void *monitor = NULL;
    void *context = zmq_ctx_new();
    (void) snprintf(address.sun_path, sizeof(address.sun_path), "%s/s", test_folder());
    void *router = listen_with_monitor(context, address.sun_path, &monitor);
    int client = socket(AF_UNIX, SOCK_STREAM, 0);
    use_up(taken, &taken_count, count);
    ck_assert_int_eq(connect(client, (const struct sockaddr *) &address, sizeof(address)), 0);
    expect_failed_accept(monitor);
    give_back(taken, taken_count);
    (void) close(client);
    (void) zmq_close(monitor);
    (void) zmq_close(router);
    (void) zmq_ctx_term(context);
}

TEST(libzmq_goes_on_when_no_descriptor_is_left_for_a_connection)
{
    connect_while_few_are_free(0);
}

/* Make accept fail in this test's process and its later threads, as a firewall or a security module
 * does. */
static void forbid_accept(void)
{
    struct sock_filter filter[] = {
        BPF_STMT(BPF_LD | BPF_W | BPF_ABS, offsetof(struct seccomp_data, nr)),
        BPF_JUMP(BPF_JMP | BPF_JEQ | BPF_K, SYS_accept4, 0, 1),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ERRNO | EPERM),
        BPF_STMT(BPF_RET | BPF_K, SECCOMP_RET_ALLOW),
    };
    struct sock_fprog program = {sizeof(filter) / sizeof(filter[0]), filter};
    ck_assert_int_eq(prctl(PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0), 0);
    ck_assert_int_eq(prctl(PR_SET_SECCOMP, SECCOMP_MODE_FILTER, &program), 0);
}

TEST(libzmq_goes_on_when_the_system_forbids_a_connection)
{
    if (prctl(PR_GET_SECCOMP) < 0) {
        test_skip("it needs seccomp, which qemu lacks");
        return;
    }
    forbid_accept();
    connect_while_few_are_free(20);
}

TEST(connections_leave_the_last_descriptors_to_files)
{
    connect_while_few_are_free(3);
}

TEST(strangers_get_a_limited_number_of_connections_a_second)
{
    for (unsigned i = 0; i < 3 * DESCRIPTORS_ACCEPTS_MAX; i++) {
        ck_assert_int_eq(descriptors_may_accept(5000 + i), i < DESCRIPTORS_ACCEPTS_MAX);
    }
    ck_assert(descriptors_may_accept(6000));
}

TEST(a_daemon_is_found_as_soon_as_there_are_descriptors_again)
{
    struct side server = {0};
    struct side client = {0};
    int taken[LIMIT];
    unsigned taken_count = 0;
    const char *dir = test_folder();
    struct loop *loop = loop_new();
    side_open(&server, loop, dir, "server", NULL);
    side_open(&client, loop, dir, "client", NULL);
    ck_assert_int_eq(bus_bind(server.bus), 0);
    for (unsigned left = 0; left < 3;
         left++) { /* a connection takes 3: a socket and both ends of its monitor */
        char name[8];
        (void) snprintf(name, sizeof(name), "none-%u", left);
        client.refused = 0;
        use_up(taken, &taken_count, left);
        (void) bus_connect(client.bus, name);
        give_back(taken, taken_count);
        ck_assert_int_eq(client.refused, ERR_IO);
    }
    use_up(taken, &taken_count, 0);
    (void) bus_connect(client.bus, "server");
    give_back(taken, taken_count);
    run_until(loop, side_is_up, &client);
    side_close(&client);
    side_close(&server);
    loop_destroy(&loop);
}
