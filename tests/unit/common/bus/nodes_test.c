/* bus: sessions between nodes over TCP: which are admitted, and what happens when they change. */
#include "common/bus/nodes.h"

#include <arpa/inet.h>
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/tcp.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>
#include <zmq.h>

#include "common/base/err.h"
#include "common/base/rand.h"
#include "common/bus/private.h"

#include "tests/lib/ports.h"
#include "tests/lib/test.h"
#include "tests/unit/common/bus/bus_lib.h"

struct node {
    unsigned workers; /* 0: it does not expect records */
    struct side side;
    struct bus_identity identity;
    uint16_t cluster_port;
};

static void node_make_keys(struct node *self, uint32_t number)
{
    char public_text[41];
    char secret_text[41];
    ck_assert_int_eq(zmq_curve_keypair(public_text, secret_text), 0);
    ck_assert_ptr_nonnull(zmq_z85_decode(self->identity.public_key, public_text));
    ck_assert_ptr_nonnull(zmq_z85_decode(self->identity.secret_key, secret_text));
    self->identity.node = number;
}

/* Open a daemon ("raftd-0") of this node in its own run directory. */
static void node_open(struct node *self, struct loop *loop, uint32_t number, const char *name)
{
    if (self->identity.node == 0) {
        node_make_keys(self, number);
    }
    side_open(&self->side, loop, test_folder(), name, NULL);
    if (self->workers != 0) {
        bus_expect_records(self->side.bus, self->workers);
    }
    ck_assert_int_eq(bus_set_identity(self->side.bus, &self->identity), 0);
}

/* Listen at the node's port, or at any free port if it has none. */
static void node_listen(struct node *self)
{
    int rc = ERR_LOCKED;
    for (unsigned i = 0; i < 100 && rc == ERR_LOCKED; i++) {
        if (self->cluster_port == 0 || i > 0) {
            self->cluster_port = ports_take();
        }
        rc = bus_listen(self->side.bus, self->cluster_port, false);
    }
    ck_assert_int_eq(rc, 0);
}

static int node_know(struct node *self, const struct node *other, const char *host)
{
    struct bus_node node = {
        .node = other->identity.node, .host = host, .cluster_port = other->cluster_port};
    memcpy(node.public_key, other->identity.public_key, BUS_KEY_SIZE);
    return bus_know_node(self->side.bus, &node);
}

/* Node 1 runs raftd-0 and listens; node 2 runs logd-0 and connects to it. */
struct two {
    struct loop *loop;
    struct node server;
    struct node client;
    struct bus_peer *peer;
};

static bool two_are_up(void *ud)
{
    struct two *two = ud;
    return two->server.side.link != NULL && two->client.side.link != NULL;
}

static bool two_are_down(void *ud)
{
    struct two *two = ud;
    return two->server.side.link == NULL && two->client.side.link == NULL;
}

static void two_open(struct two *two, const char *host)
{
    two->loop = loop_new();
    node_open(&two->server, two->loop, 1, "raftd-0");
    node_open(&two->client, two->loop, 2, "logd-0");
    node_listen(&two->server);
    ck_assert_int_eq(node_know(&two->server, &two->client, "127.0.0.1"), 0);
    ck_assert_int_eq(node_know(&two->client, &two->server, host), 0);
    two->peer = bus_connect_node(two->client.side.bus, 1, "raftd-0");
    run_until(two->loop, two_are_up, two);
}

static void two_close(struct two *two)
{
    side_close(&two->client.side);
    side_close(&two->server.side);
    loop_destroy(&two->loop);
}

TEST(a_daemon_that_expects_records_encrypts_with_a_thread_for_each_worker)
{
    enum { BYTES = 3 * BUS_WRITE_BYTES + 1 };
    struct two two = {.server.workers = 3, .client.workers = 1};
    two_open(&two, "127.0.0.1");
    ck_assert_int_eq(zmq_ctx_get(two.server.side.bus->context, ZMQ_IO_THREADS), 3);
    ck_assert_int_eq(zmq_ctx_get(two.client.side.bus->context, ZMQ_IO_THREADS), 1);
    struct payload *body = payload_new(BYTES);
    memset(payload_data(body), 'x', BYTES);
    struct bus_outgoing out = {.type = 7, .body = {body, payload_span(body)}};
    ck_assert_int_eq(bus_event(two.client.side.link, &out), 0);
    payload_unref(&body);
    run_through(two.loop, &two.client.side);
    ck_assert_uint_eq(two.server.side.bus->stats.received_bytes, BYTES);
    two_close(&two);
}

TEST(daemons_of_two_nodes_exchange_messages)
{
    static const char *const hosts[] = {"127.0.0.1", "::1", "localhost"};
    for (size_t i = 0; i < sizeof(hosts) / sizeof(hosts[0]); i++) {
        struct two two = {0};
        two_open(&two, hosts[i]);
        ck_assert_uint_eq(bus_link_node(two.server.side.link), 2);
        ck_assert_uint_eq(bus_link_node(two.client.side.link), 1);
        ck_assert_uint_eq(bus_peer_node(two.peer), 1);
        run_through(two.loop, &two.client.side);
        run_through(two.loop, &two.server.side);
        two_close(&two);
    }
}

/* --- which nodes are admitted --- */

static bool side_is_refused(void *ud)
{
    return ((struct side *) ud)->refusals > 0;
}

TEST(a_node_that_is_not_known_gets_nothing)
{
    struct two two = {0};
    two.loop = loop_new();
    node_open(&two.server, two.loop, 1, "raftd-0");
    node_open(&two.client, two.loop, 2, "logd-0");
    node_listen(&two.server);
    ck_assert_int_eq(node_know(&two.client, &two.server, "127.0.0.1"), 0);
    (void) bus_connect_node(two.client.side.bus, 1, "raftd-0");
    run_until(two.loop, side_is_refused, &two.client.side);
    ck_assert_int_eq(two.client.side.refused, ERR_AUTH_FAILED);
    ck_assert_uint_eq(two.server.side.ups, 0);
    /* As soon as the node is known, it is admitted. */
    ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
    run_until(two.loop, two_are_up, &two);
    two_close(&two);
}

TEST(a_node_cannot_use_the_number_of_another)
{
    struct two two = {0};
    struct node third = {0};
    two.loop = loop_new();
    node_open(&two.server, two.loop, 1, "raftd-0");
    node_open(&two.client, two.loop, 2, "logd-0");
    node_open(&third, two.loop, 3, "logd-0");
    node_listen(&two.server);
    ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
    ck_assert_int_eq(node_know(&two.server, &third, "127.0.0.1"), 0);
    ck_assert_int_eq(node_know(&two.client, &two.server, "127.0.0.1"), 0);
    two.client.side.bus->identity.node = 3; /* claims to be node 3, but has the key of node 2 */
    (void) bus_connect_node(two.client.side.bus, 1, "raftd-0");
    run_until(two.loop, side_is_refused, &two.client.side);
    ck_assert_int_eq(two.client.side.refused, ERR_AUTH_FAILED);
    ck_assert_uint_eq(two.server.side.ups, 0);
    side_close(&third.side);
    two_close(&two);
}

static bool peer_tried_twice(void *ud)
{
    return ((struct bus_peer *) ud)->round >= 2;
}

TEST(a_server_without_the_key_of_its_node_gets_no_session)
{
    struct two two = {0};
    struct node false_one = {0};
    two.loop = loop_new();
    node_open(&two.server, two.loop, 1, "raftd-0");
    node_open(&two.client, two.loop, 2, "logd-0");
    node_open(&false_one, two.loop, 1, "raftd-0");
    node_listen(&false_one);
    two.server.cluster_port = false_one.cluster_port;
    ck_assert_int_eq(node_know(&false_one, &two.client, "127.0.0.1"), 0);
    ck_assert_int_eq(node_know(&two.client, &two.server, "127.0.0.1"), 0);
    struct bus_peer *peer = bus_connect_node(two.client.side.bus, 1, "raftd-0");
    run_until(two.loop, peer_tried_twice, peer);
    ck_assert_uint_eq(false_one.side.ups, 0);
    ck_assert_uint_eq(two.client.side.ups, 0);
    side_close(&false_one.side);
    two_close(&two);
}

TEST(two_nodes_cannot_have_the_same_key)
{
    struct loop *loop = loop_new();
    struct node first = {0};
    node_open(&first, loop, 1, "raftd-0");
    struct bus_node node = {.node = 2, .public_key = {1}, .host = "a", .cluster_port = 7480};
    ck_assert_int_eq(bus_know_node(first.side.bus, &node), 0);
    ck_assert_int_eq(bus_know_node(first.side.bus, &node), 0);
    node.node = 3;
    ck_assert_int_eq(bus_know_node(first.side.bus, &node), ERR_BAD_REQUEST);
    node.public_key[0] = 2;
    node.host = "";
    ck_assert_int_eq(bus_know_node(first.side.bus, &node), ERR_BAD_REQUEST);
    node.host = "b";
    node.node = 0;
    ck_assert_int_eq(bus_know_node(first.side.bus, &node), ERR_BAD_REQUEST);
    first.identity.node = 4;
    ck_assert_int_eq(bus_set_identity(first.side.bus, &first.identity), ERR_IMMUTABLE);
    side_close(&first.side);
    loop_destroy(&loop);
}

/* --- changes --- */

TEST(a_copy_of_a_node_waits_until_the_other_has_gone)
{
    struct two two = {0};
    struct node copy = {0};
    two_open(&two, "127.0.0.1");
    copy.identity = two.client.identity;
    node_open(&copy, two.loop, 2, "logd-0");
    ck_assert_int_eq(node_know(&copy, &two.server, "127.0.0.1"), 0);
    (void) bus_connect_node(copy.side.bus, 1, "raftd-0");
    run_until(two.loop, side_is_refused, &copy.side);
    ck_assert_int_eq(copy.side.refused, ERR_LOCKED);
    ck_assert_uint_eq(two.server.side.downs, 0);
    side_close(&two.client.side);
    run_until(two.loop, side_is_up, &copy.side);
    side_close(&copy.side);
    side_close(&two.server.side);
    loop_destroy(&two.loop);
}

TEST(a_session_begins_whatever_is_known_first)
{
    struct two two = {0};
    two.loop = loop_new();
    node_make_keys(&two.client, 2);
    node_open(&two.server, two.loop, 1, "raftd-0");
    node_listen(&two.server);
    ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
    side_open(&two.client.side, two.loop, test_folder(), "logd-0", NULL);
    (void) bus_connect_node(two.client.side.bus, 1, "raftd-0");
    run_for(two.loop, 20);
    ck_assert_int_eq(node_know(&two.client, &two.server, "127.0.0.1"), 0);
    run_for(two.loop, 20);
    ck_assert_int_eq(bus_set_identity(two.client.side.bus, &two.client.identity), 0);
    run_until(two.loop, two_are_up, &two);
    two_close(&two);
}

TEST(forgetting_a_node_ends_its_sessions)
{
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    two.client.side.refusals = 0;
    bus_forget_node(two.server.side.bus, 2);
    run_until(two.loop, two_are_down, &two);
    run_until(two.loop, side_is_refused, &two.client.side);
    ck_assert_int_eq(two.client.side.refused, ERR_AUTH_FAILED);
    ck_assert_uint_eq(two.server.side.ups, 1);
    ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
    run_until(two.loop, two_are_up, &two);
    /* The client forgets the server's node. It connects only to nodes that it knows, so the
     * connection ends and does not come back. */
    bus_forget_node(two.client.side.bus, 1);
    run_until(two.loop, two_are_down, &two);
    run_for(two.loop, 30);
    ck_assert_ptr_null(two.peer->socket);
    ck_assert_int_eq(node_know(&two.client, &two.server, "127.0.0.1"), 0);
    run_until(two.loop, two_are_up, &two);
    two_close(&two);
}

TEST(a_session_continues_at_the_new_address_of_a_node)
{
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    uint64_t epoch = bus_link_epoch(two.client.side.link);
    side_close(&two.server.side);
    run_until(two.loop, side_is_down, &two.client.side);
    uint16_t port = two.server.cluster_port;
    two.server.cluster_port = 0;
    node_open(&two.server, two.loop, 1, "raftd-0");
    node_listen(&two.server);
    ck_assert_uint_ne(two.server.cluster_port, port);
    ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
    ck_assert_int_eq(node_know(&two.client, &two.server, "localhost"), 0);
    run_until(two.loop, two_are_up, &two);
    ck_assert_uint_ne(bus_link_epoch(two.client.side.link), epoch);
    two_close(&two);
}

/* A name server for "one.test". It is silent while a test holds the lock. */
static pthread_mutex_t names_lock = PTHREAD_MUTEX_INITIALIZER;
static atomic_uint names_asked;

int getaddrinfo(const char *host, const char *port, const struct addrinfo *hints,
                struct addrinfo **ret)
{
    int (*real)(const char *, const char *, const struct addrinfo *, struct addrinfo **) = NULL;
    void *found = dlsym(RTLD_NEXT, "getaddrinfo");
    memcpy(&real, &found, sizeof(real));
    if (host != NULL && strcmp(host, "one.test") == 0 && (hints->ai_flags & AI_NUMERICHOST) == 0) {
        names_asked++;
        pthread_mutex_lock(&names_lock);
        pthread_mutex_unlock(&names_lock);
        host = "127.0.0.1";
    }
    return real(host, port, hints, ret);
}

TEST(a_node_is_reached_at_its_last_address_while_the_name_server_is_silent)
{
    struct two two = {0};
    two_open(&two, "one.test");
    unsigned asked = names_asked;
    pthread_mutex_lock(&names_lock);
    for (int i = 0; i < 2; i++) {
        bus_link_close(two.client.side.link);
        run_until(two.loop, side_is_down, &two.client.side);
        run_until(two.loop, two_are_up, &two);
    }
    ck_assert_uint_le(names_asked, asked + 1); /* a late answer would still be used */
    pthread_mutex_unlock(&names_lock);
    two_close(&two);
}

TEST(a_node_is_found_at_a_suggested_address_among_wrong_ones)
{
    struct two two = {0};
    struct node other = {0};
    uint16_t port = 0;
    two.loop = loop_new();
    node_open(&two.server, two.loop, 1, "raftd-0");
    node_open(&two.client, two.loop, 2, "logd-0");
    node_open(&other, two.loop, 3, "raftd-0");
    node_listen(&two.server);
    node_listen(&other);
    struct node before = {.identity = two.server.identity, .cluster_port = other.cluster_port};
    ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
    ck_assert_int_eq(node_know(&other, &two.client, "127.0.0.1"), 0);
    ck_assert_int_eq(node_know(&two.client, &before, "127.0.0.1"), 0);
    (void) bus_connect_node(two.client.side.bus, 1, "raftd-0");
    bus_suggest_address(two.client.side.bus, 1, "127.0.0.2", 0, true);
    bus_suggest_address(two.client.side.bus, 1, "127.0.0.3", two.server.cluster_port, false);
    run_until(two.loop, two_are_up, &two);
    ck_assert_str_eq(bus_link_address(two.client.side.link, &port), "127.0.0.3");
    ck_assert_uint_eq(port, two.server.cluster_port);
    ck_assert_str_eq(two.server.side.link->source, "127.0.0.1");
    ck_assert_uint_eq(other.side.ups, 0);
    side_close(&other.side);
    two_close(&two);
}

static bool peer_was_put_off(void *ud)
{
    return ((struct bus_peer *) ud)->delay_ms == (uint64_t) 2 * BUS_ADMIT_AGAIN_MS;
}

TEST(a_daemon_that_is_not_admitted_yet_tries_again_without_an_error)
{
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    bus_admit_only(two.server.side.bus, "raftd-0");
    bus_link_close(two.client.side.link);
    run_until(two.loop, peer_was_put_off, two.peer);
    ck_assert_uint_eq(two.server.side.ups, 1);
    bus_admit_only(two.server.side.bus, NULL);
    run_until(two.loop, two_are_up, &two);
    ck_assert_uint_eq(two.client.side.refusals, 0);
    two_close(&two);
}

TEST(a_node_that_restarts_gets_a_new_session)
{
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    for (unsigned i = 0; i < 3; i++) {
        side_close(&two.server.side);
        run_until(two.loop, side_is_down, &two.client.side);
        node_open(&two.server, two.loop, 1, "raftd-0");
        ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
        ck_assert_int_eq(bus_listen(two.server.side.bus, two.server.cluster_port, false), 0);
        run_until(two.loop, two_are_up, &two);
        run_through(two.loop, &two.client.side);
    }
    two_close(&two);
}

static bool peer_is_up(void *ud)
{
    return bus_peer_link(ud) != NULL;
}

static bool peer_is_waiting(void *ud)
{
    const struct bus_peer *peer = ud;
    return peer->sm.state == BUS_PEER_WAITING && wheel_timer_is_running(&peer->timer);
}

TEST(a_daemon_that_connects_to_us_is_connected_at_once)
{
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    node_listen(&two.client);
    ck_assert_int_eq(node_know(&two.server, &two.client, "127.0.0.1"), 0);
    struct bus_peer *back = bus_connect_node(two.server.side.bus, 2, "logd-0");
    run_until(two.loop, peer_is_up, back);
    side_close(&two.client.side);
    run_until(two.loop, peer_is_waiting, back);
    loop_timer_start(two.loop, &back->timer, 3600000); /* after many attempts, the pause is long */
    node_open(&two.client, two.loop, 2, "logd-0");
    ck_assert_int_eq(bus_listen(two.client.side.bus, two.client.cluster_port, false), 0);
    ck_assert_int_eq(node_know(&two.client, &two.server, "127.0.0.1"), 0);
    (void) bus_connect_node(two.client.side.bus, 1, "raftd-0");
    run_until(two.loop, peer_is_up, back);
    two_close(&two);
}

TEST(a_new_key_ends_the_sessions_of_the_old_one)
{
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    struct node renewed = {.cluster_port = two.client.cluster_port};
    node_open(&renewed, two.loop, 2, "logd-0");
    ck_assert_int_eq(node_know(&two.server, &renewed, "127.0.0.1"), 0);
    run_until(two.loop, two_are_down, &two);
    ck_assert_int_eq(node_know(&renewed, &two.server, "127.0.0.1"), 0);
    (void) bus_connect_node(renewed.side.bus, 1, "raftd-0");
    run_until(two.loop, side_is_up, &renewed.side);
    ck_assert_uint_eq(two.client.side.ups, 1);
    side_close(&renewed.side);
    two_close(&two);
}

/* --- processes --- */

/* Fork a process that listens as node 1 and knows node 2. Call this before the test's process
 * creates its first socket. The new process sends its port through a pipe. */
static pid_t start_node(struct two *two)
{
    int port[2];
    node_make_keys(&two->server, 1);
    node_make_keys(&two->client, 2);
    ck_assert_int_eq(pipe(port), 0);
    pid_t pid = fork();
    ck_assert_int_ge(pid, 0);
    if (pid == 0) {
        (void) prctl(PR_SET_PDEATHSIG, SIGKILL);
        struct loop *loop = loop_new();
        node_open(&two->server, loop, 1, "raftd-0");
        node_listen(&two->server);
        ck_assert_int_eq(node_know(&two->server, &two->client, "127.0.0.1"), 0);
        ck_assert_int_eq(write(port[1], &two->server.cluster_port, 2), 2);
        (void) loop_run(loop);
        _exit(0);
    }
    ck_assert_int_eq(read(port[0], &two->server.cluster_port, 2), 2);
    return pid;
}

static void expect_end_after(int signal_number)
{
    struct two two = {0};
    int status;
    pid_t pid = start_node(&two);
    two.loop = loop_new();
    node_open(&two.client, two.loop, 2, "logd-0");
    ck_assert_int_eq(node_know(&two.client, &two.server, "127.0.0.1"), 0);
    (void) bus_connect_node(two.client.side.bus, 1, "raftd-0");
    run_until(two.loop, side_is_up, &two.client.side);
    struct bus_outgoing out = {.type = 7};
    ck_assert_int_eq(
        bus_request(two.client.side.link, &out, 600000, side_done, &two.client.side, NULL), 0);
    ck_assert_int_eq(kill(pid, signal_number), 0);
    run_until(two.loop, side_is_down, &two.client.side);
    ck_assert_uint_eq(two.client.side.unknown, 1);
    (void) kill(pid, SIGKILL);
    ck_assert_int_eq(waitpid(pid, &status, 0), pid);
    side_close(&two.client.side);
    loop_destroy(&two.loop);
}

TEST(a_killed_process_on_another_node_is_noticed)
{
    expect_end_after(SIGKILL);
}

/* qemu does not say when a connection has last received bytes. The bus then keeps a silent
 * session, because a large message may be on its way. */
static bool skips_without_tcp_times(void)
{
    struct tcp_info info;
    socklen_t size = sizeof(info);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_eq(getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size), 0);
    ck_assert_int_eq(close(fd), 0);
    bool lacks_times = size <= offsetof(struct tcp_info, tcpi_last_data_recv);
    if (lacks_times) {
        test_skip("it needs the times of TCP_INFO");
    }
    return lacks_times;
}

TEST(a_suspended_process_on_another_node_is_noticed)
{
    if (skips_without_tcp_times()) {
        return;
    }
    expect_end_after(SIGSTOP);
}

/* That is sooner than the missing probes show it. */
TEST(connections_between_nodes_end_when_nothing_that_was_sent_arrives_for_a_second)
{
    enum { DESCRIPTORS = 256, ESTABLISHED = 1 };
    struct two two = {0};
    unsigned ends = 0;
    two_open(&two, "127.0.0.1");
    for (int fd = 0; fd < DESCRIPTORS; fd++) {
        struct tcp_info info;
        int timeout_ms = 0;
        socklen_t size = sizeof(info);
        if (getsockopt(fd, IPPROTO_TCP, TCP_INFO, &info, &size) == 0 &&
            info.tcpi_state == ESTABLISHED) {
            size = sizeof(timeout_ms);
            ck_assert_int_eq(getsockopt(fd, IPPROTO_TCP, TCP_USER_TIMEOUT, &timeout_ms, &size), 0);
            ck_assert_int_eq(timeout_ms, 1000);
            ends++;
        }
    }
    ck_assert_uint_eq(ends, 2);
    two_close(&two);
}

TEST(a_node_whose_threads_run_but_whose_loop_sends_nothing_loses_its_session)
{
    if (skips_without_tcp_times()) {
        return;
    }
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    wheel_cancel(loop_wheel(two.loop), &two.server.side.bus->pulse.timer);
    run_until(two.loop, side_is_down, &two.client.side);
    ck_assert_uint_eq(two.client.side.bus->stats.silent, 1);
    two_close(&two);
}

/* That is all that a slow link with a large message shows, or an earlier release. */
TEST(bytes_that_the_loop_does_not_see_keep_a_session_between_nodes)
{
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    wheel_cancel(loop_wheel(two.loop), &two.server.side.bus->pulse.timer);
    const struct bus_head of_no_session = {.kind = BUS_KIND_PROBE};
    struct bus *bus = two.client.side.bus;
    for (unsigned round = 0; round < 20; round++) {
        ck_assert_int_eq(
            bus_send_inline(&two.server.side.link->path, &of_no_session, (struct span){0}), 0);
        while (bus->stats.stale <= round) {
            loop_turn(two.loop);
        }
        bus_pulse_round(bus, 1000);
        ck_assert_uint_eq(bus->stats.silent, 0);
    }
    two_close(&two);
}

/* --- unknown clients --- */

static int connect_raw(uint16_t port)
{
    struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(port)};
    address.sin_addr.s_addr = htonl(INADDR_LOOPBACK);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    ck_assert_int_ge(fd, 0);
    ck_assert_int_eq(connect(fd, (const struct sockaddr *) &address, sizeof(address)), 0);
    return fd;
}

/* Has the other side closed the connection? */
static bool raw_is_closed(void *ud)
{
    char byte[256];
    ssize_t size = recv(*(int *) ud, byte, sizeof(byte), MSG_DONTWAIT);
    return size == 0 || (size < 0 && errno == ECONNRESET);
}

TEST(strangers_who_speak_something_else_disturb_nobody)
{
    static const char *const texts[] = {
        "GET / HTTP/1.1\r\nHost: localhost\r\n\r\n",
        "\x16\x03\x01\x02\x00\x01\x00\x01\xfc\x03\x03 and so on, as TLS begins",
        "\x01\x00", /* ZMTP 1.0, which knows no authentication */
    };
    struct two two = {0};
    two_open(&two, "127.0.0.1");
    for (size_t i = 0; i < sizeof(texts) / sizeof(texts[0]); i++) {
        int fd = connect_raw(two.server.cluster_port);
        size_t size = i == 2 ? 2 : strlen(texts[i]);
        ck_assert_int_eq(send(fd, texts[i], size, MSG_NOSIGNAL), (ssize_t) size);
        if (i == 2) {
            static const char hello[] = "\x40\x00 a message in ZMTP 1.0";
            (void) send(fd, hello, sizeof(hello), MSG_NOSIGNAL);
        }
        run_until(two.loop, raw_is_closed, &fd);
        (void) close(fd);
        run_through(two.loop, &two.client.side);
    }
    ck_assert_uint_eq(two.server.side.ups, 1);
    ck_assert_uint_eq(two.server.side.downs, 0);
    ck_assert_uint_eq(two.server.side.messages, 0);
    two_close(&two);
}

struct malformed {
    const struct bus *bus;
    uint64_t count;
};

static bool malformed_is_counted(void *ud)
{
    const struct malformed *wanted = ud;
    struct bus_stats stats;
    bus_stats_read(wanted->bus, &stats);
    return stats.malformed == wanted->count;
}

static bool stranger_is_refused(void *ud)
{
    struct bus_stats stats;
    bus_stats_read(((struct node *) ud)->side.bus, &stats);
    return stats.refused > 0;
}

/* ZeroMQ must reject clients without a known key before any of their messages arrives. (The daemon
 * would also refuse their HELLO.) */
TEST(zeromq_without_a_known_key_cannot_send)
{
    for (int has_key = 0; has_key < 2; has_key++) {
        struct two two = {0};
        char endpoint[64];
        uint8_t frame[BUS_HEAD_SIZE];
        struct bus_head head = {.kind = BUS_KIND_REQUEST, .session = 77, .correlation = 1};
        char public_key[41];
        char secret_key[41];
        int none = 0;
        two_open(&two, "127.0.0.1");
        void *context = zmq_ctx_new();
        void *socket = zmq_socket(context, ZMQ_DEALER);
        ck_assert_int_eq(zmq_setsockopt(socket, ZMQ_LINGER, &none, sizeof(none)), 0);
        if (has_key != 0) {
            ck_assert_int_eq(zmq_curve_keypair(public_key, secret_key), 0);
            (void) zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, public_key, 41);
            (void) zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, secret_key, 41);
            (void) zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, two.server.identity.public_key,
                                  BUS_KEY_SIZE);
        }
        (void) snprintf(endpoint, sizeof(endpoint), "tcp://127.0.0.1:%u", two.server.cluster_port);
        ck_assert_int_eq(zmq_connect(socket, endpoint), 0);
        bus_head_write(&head, frame);
        ck_assert_int_eq(zmq_send(socket, frame, sizeof(frame), 0), (int) sizeof(frame));
        if (has_key != 0) {
            run_until(two.loop, stranger_is_refused, &two.server);
        }
        run_for(two.loop, 30);
        run_through(two.loop, &two.client.side);
        struct bus_stats stats;
        bus_stats_read(two.server.side.bus, &stats);
        ck_assert_uint_eq(stats.stale, 0); /* messages outside of a session are counted here */
        (void) zmq_close(socket);
        (void) zmq_ctx_term(context);
        two_close(&two);
    }
}

struct event_reader {
    void *socket;
    uint16_t event;
};

static bool event_has_come(void *ud)
{
    struct event_reader *self = ud;
    uint8_t bytes[64];
    /* a message has two parts: the event's number comes first, then the address */
    if (zmq_recv(self->socket, bytes, sizeof(bytes), ZMQ_DONTWAIT) < 0) {
        return false;
    }
    memcpy(&self->event, bytes, sizeof(self->event));
    return true;
}

TEST(zeromq_admits_nobody_while_nobody_checks_keys)
{
    struct two two = {0};
    char endpoint[64];
    char public_key[41];
    char secret_key[41];
    int none = 0;
    two_open(&two, "127.0.0.1");
    bus_zap_stop(two.server.side.bus);
    void *context = zmq_ctx_new();
    void *socket = zmq_socket(context, ZMQ_DEALER);
    void *events = zmq_socket(context, ZMQ_PAIR);
    ck_assert_int_eq(zmq_curve_keypair(public_key, secret_key), 0);
    (void) zmq_setsockopt(socket, ZMQ_LINGER, &none, sizeof(none));
    (void) zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, public_key, 41);
    (void) zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, secret_key, 41);
    (void) zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, two.server.identity.public_key,
                          BUS_KEY_SIZE);
    ck_assert_int_eq(zmq_socket_monitor(socket, "inproc://events",
                                        ZMQ_EVENT_HANDSHAKE_SUCCEEDED | ZMQ_EVENT_DISCONNECTED |
                                            ZMQ_EVENT_HANDSHAKE_FAILED_NO_DETAIL |
                                            ZMQ_EVENT_HANDSHAKE_FAILED_PROTOCOL |
                                            ZMQ_EVENT_HANDSHAKE_FAILED_AUTH),
                     0);
    ck_assert_int_eq(zmq_connect(events, "inproc://events"), 0);
    (void) snprintf(endpoint, sizeof(endpoint), "tcp://127.0.0.1:%u", two.server.cluster_port);
    ck_assert_int_eq(zmq_connect(socket, endpoint), 0);
    struct event_reader reader = {.socket = events};
    run_until(two.loop, event_has_come, &reader);
    ck_assert_uint_ne(reader.event, ZMQ_EVENT_HANDSHAKE_SUCCEEDED);
    (void) zmq_close(events);
    (void) zmq_close(socket);
    (void) zmq_ctx_term(context);
    two_close(&two);
}

/* A known node sends a message whose pieces do not have the announced size. */
TEST(a_body_whose_pieces_do_not_fit_its_head_is_dropped)
{
    static const struct {
        uint64_t announced;
        unsigned pieces; /* how many pieces of 5 bytes */
    } bad[] = {{10, 3}, {11, 2}, {4, 2}, {0, 2}, {UINT64_MAX, 2}, {UINT64_C(1) << 40, 2}};
    struct two two = {0};
    char endpoint[64];
    int none = 0;
    two_open(&two, "127.0.0.1");
    void *context = zmq_ctx_new();
    void *socket = zmq_socket(context, ZMQ_DEALER);
    const struct bus_identity *identity = &two.client.identity;
    (void) zmq_setsockopt(socket, ZMQ_LINGER, &none, sizeof(none));
    (void) zmq_setsockopt(socket, ZMQ_CURVE_PUBLICKEY, identity->public_key, BUS_KEY_SIZE);
    (void) zmq_setsockopt(socket, ZMQ_CURVE_SECRETKEY, identity->secret_key, BUS_KEY_SIZE);
    (void) zmq_setsockopt(socket, ZMQ_CURVE_SERVERKEY, two.server.identity.public_key,
                          BUS_KEY_SIZE);
    (void) snprintf(endpoint, sizeof(endpoint), "tcp://127.0.0.1:%u", two.server.cluster_port);
    ck_assert_int_eq(zmq_connect(socket, endpoint), 0);
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        uint8_t frame[BUS_HEAD_SIZE];
        struct bus_head head = {.kind = BUS_KIND_EVENT, .body_size = bad[i].announced};
        bus_head_write(&head, frame);
        ck_assert_int_eq(zmq_send(socket, frame, sizeof(frame), ZMQ_SNDMORE), BUS_HEAD_SIZE);
        for (unsigned k = 1; k <= bad[i].pieces; k++) {
            ck_assert_int_eq(zmq_send(socket, "12345", 5, k < bad[i].pieces ? ZMQ_SNDMORE : 0), 5);
        }
        struct malformed malformed = {two.server.side.bus, i + 1};
        run_until(two.loop, malformed_is_counted, &malformed);
    }
    run_through(two.loop, &two.client.side);
    ck_assert_uint_eq(two.server.side.downs, 0);
    (void) zmq_close(socket);
    (void) zmq_ctx_term(context);
    two_close(&two);
}

/* --- large messages and credit --- */

static void count_bytes(struct side *side, struct bus_link *link, struct bus_message *message)
{
    (void) link;
    *(uint64_t *) side->ud += message->body.bytes.size;
}

static void check_parts(struct side *side, struct bus_link *link, struct bus_message *message)
{
    const struct span *sent = side->ud;
    (void) link;
    if (message->type == 7) {
        ck_assert(span_equal(message->meta, sent[0]));
        ck_assert(span_equal(message->body.bytes, sent[1]));
    }
}

TEST(a_large_meta_arrives_in_pieces_with_any_body)
{
    static const size_t sizes[] = {0, 1, BUS_PIECE_BYTES, BUS_PIECE_BYTES + 1, 300000};
    enum { SIZES = sizeof(sizes) / sizeof(sizes[0]) };
    struct two two = {0};
    struct span sent[2];
    two.server.side.on_message = check_parts;
    two.server.side.ud = sent;
    two_open(&two, "127.0.0.1");
    ck_assert(two.client.side.link->path.is_tcp);
    struct payload *payload = payload_new(300001);
    entropy_fill(payload_data(payload), 300001);
    for (size_t i = 0; i < (size_t) SIZES * SIZES; i++) {
        sent[0] = span_make(payload_data(payload), sizes[i / SIZES]);
        sent[1] = span_make(payload_data(payload) + 1, sizes[i % SIZES]);
        struct bus_outgoing out = {.type = 7, .meta = sent[0], .body = {payload, sent[1]}};
        ck_assert_int_eq(bus_event(two.client.side.link, &out), 0);
        run_through(two.loop, &two.client.side);
    }
    ck_assert_uint_eq(two.server.side.downs, 0);
    payload_unref(&payload);
    two_close(&two);
}

TEST(large_messages_and_credit_work_as_within_a_node)
{
    enum { SIZE = 3000000, COUNT = 60 }; /* together more than the window */
    struct two two = {0};
    uint64_t received = 0;
    two.server.side.on_message = count_bytes;
    two.server.side.ud = &received;
    two_open(&two, "127.0.0.1");
    struct payload *payload = payload_new(SIZE);
    memset(payload_data(payload), 7, SIZE);
    struct bus_outgoing out = {.type = 7, .body = {payload, payload_span(payload)}};
    unsigned again = 0;
    for (unsigned i = 0; i < COUNT;) {
        int rc = bus_event(two.client.side.link, &out);
        if (rc == 0) {
            i++;
        } else {
            ck_assert_int_eq(rc, ERR_AGAIN);
            unsigned credits = two.client.side.credits;
            again++;
            while (two.client.side.credits == credits) {
                loop_turn(two.loop);
            }
        }
    }
    run_through(two.loop, &two.client.side);
    ck_assert_uint_gt(again, 0);
    ck_assert_uint_eq(received, (uint64_t) SIZE * COUNT);
    ck_assert_uint_eq(two.client.side.downs, 0);
    payload_unref(&payload);
    two_close(&two);
}

TEST(each_daemon_has_its_port)
{
    ck_assert_uint_eq(bus_port(7480, "raftd-0"), 7480);
    ck_assert_uint_eq(bus_port(7480, "logd-0"), 7481);
    ck_assert_uint_eq(bus_port(7480, "routerd-3"), 7503);
    ck_assert_uint_eq(bus_port(7480, "frontd-15"), 7535);
    ck_assert_uint_eq(bus_port(7480, "frontd-16"), 0);
    ck_assert_uint_eq(bus_port(7480, "logd-1"), 0);
    ck_assert_uint_eq(bus_port(7480, "nobody-0"), 0);
    ck_assert_uint_eq(bus_port(65535, "logd-0"), 0);
}
