/* The client and the other nodes that it knows: it leaves a silent node only for one that lives,
 * and is not misled by a stranger at a learned address. */
/* @rooms client/io */
#include <stdatomic.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "common/base/err.h"
#include "common/wire/scan.h"

#include "tests/lib/test.h"
#include "tests/unit/client/fake.h"

enum { NODES = 3 };

/* How a fake server greets. It is its `ud`. */
struct role {
    uint64_t node;
    uint8_t cluster[16];
    char *peers[NODES - 1];
    bool refuses;
};

struct nodes {
    struct fake *fakes[NODES];
    struct role roles[NODES];
    struct rg_client *client;
    atomic_uint losses;
    atomic_uint refusals;
};

static void hello_ok_pack(struct role *role, uint64_t corr, struct buf *out)
{
    struct buf body = {0};
    Railgun__HelloOk ok = RAILGUN__HELLO_OK__INIT;
    ok.has_node = ok.has_cluster = ok.has_takes_numbers = ok.has_heartbeat_ms = true;
    ok.node = role->node;
    ok.cluster = (ProtobufCBinaryData){sizeof(role->cluster), role->cluster};
    ok.takes_numbers = true;
    ok.has_takes_jobs = ok.takes_jobs = true;
    ok.heartbeat_ms = 600000; /* heartbeats do not help */
    ok.n_peers = NODES - 1;
    ok.peers = role->peers;
    scan_pack(&body, &ok.base);
    frame_append(out, 0, corr, BODY(HELLO_OK), buf_span(&body));
    buf_release(&body);
}

static bool greet(struct fake *fake, const struct frame_view *view)
{
    struct role *role = fake->ud;
    struct buf frame = {0};
    if (role->refuses) {
        fake_send_error(fake, 0, view->corr, ERR_AUTH_FAILED, "");
        return true;
    }
    hello_ok_pack(role, view->corr, &frame);
    fake_send_raw(fake, buf_span(&frame));
    buf_release(&frame);
    return true;
}

static void on_state(void *ud, bool up, int reason)
{
    struct nodes *self = ud;
    self->losses += !up;
    self->refusals += !up && reason == RG_ERR_AUTH_FAILED;
}

/* Make three nodes of one cluster, and connect to the first. */
static void nodes_open(struct nodes *self)
{
    memset(self, 0, sizeof(*self));
    for (int i = 0; i < NODES; i++) {
        self->fakes[i] = fake_new();
    }
    for (int i = 0; i < NODES; i++) {
        self->roles[i] = (struct role){.node = (uint64_t) i + 1, .cluster = {1}};
        self->roles[i].peers[0] = self->fakes[(i + 1) % NODES]->address;
        self->roles[i].peers[1] = self->fakes[(i + 2) % NODES]->address;
        FAKE_SET(self->fakes[i], ud, &self->roles[i]);
        fake_handle(self->fakes[i], BODY(HELLO), greet);
    }
    self->client = fake_client(self->fakes[0], &(struct rg_options){.request_timeout_ms = 25000,
                                                                    .reconnect_max_ms = 20,
                                                                    .on_state = on_state,
                                                                    .ud = self});
}

static void nodes_close(struct nodes *self)
{
    rg_close(&self->client);
    for (int i = 0; i < NODES; i++) {
        fake_destroy(&self->fakes[i]);
    }
}

#define ROLE_SET(nodes, index, field, value)                                                       \
    do {                                                                                           \
        fake_lock((nodes)->fakes[index]);                                                          \
        (nodes)->roles[index].field = (value);                                                     \
        fake_unlock((nodes)->fakes[index]);                                                        \
    } while (0)

/* A fake serves one connection at a time, so a second one gets no answer either. */
static void fall_silent(struct fake *fake)
{
    fake_handle(fake, BODY(PING), fake_say_nothing);
    fake_handle(fake, BODY(PUBLISH), fake_say_nothing);
}

static void go_down(struct fake *fake)
{
    FAKE_SET(fake, refuse, true);
    fake_hang_up(fake);
}

static bool is_at(struct nodes *self, int index)
{
    fake_ping(self->client);
    return strcmp(rg_server_address(self->client), self->fakes[index]->address) == 0;
}

TEST(a_publish_moves_from_a_silent_node_past_a_stranger_to_a_live_one)
{
    struct nodes nodes;
    nodes_open(&nodes);
    ROLE_SET(&nodes, 1, cluster[0], 2);
    fall_silent(nodes.fakes[0]);
    ck_assert_int_eq(rg_publish(nodes.client, "a", "x", 1, NULL), 0);
    ck_assert_uint_eq(fake_records(nodes.fakes[2]), 1);
    nodes_close(&nodes);
}

TEST(a_waiting_consumer_leaves_a_silent_node)
{
    struct nodes nodes;
    struct rg_consumer *consumer = NULL;
    nodes_open(&nodes);
    ck_assert_int_eq(rg_consume(nodes.client, "a", "g", NULL, &consumer), 0);
    fall_silent(nodes.fakes[0]);
    fake_await_frames(nodes.fakes[1], BODY(CONSUME), 1);
    rg_consumer_close(&consumer);
    nodes_close(&nodes);
}

/* Accept a second connection for a fake that is busy with its first, and greet it. */
static void greet_second(struct fake *fake)
{
    struct buf frame = {0};
    char bytes[512];
    int fd = accept(fake->listen_fd, NULL, NULL);
    ck_assert_int_ge(fd, 0);
    hello_ok_pack(fake->ud, 1, &frame);
    ck_assert_int_eq(send(fd, frame.data, frame.size, MSG_NOSIGNAL), (ssize_t) frame.size);
    while (recv(fd, bytes, sizeof(bytes), 0) > 0) {
    }
    close(fd);
    buf_release(&frame);
}

TEST(a_node_that_does_not_read_but_greets_is_not_left)
{
    struct nodes nodes;
    nodes_open(&nodes);
    fall_silent(nodes.fakes[0]);
    ck_assert_int_eq(rg_es_publish(nodes.client, "a", "x", 1), 0);
    greet_second(nodes.fakes[0]);
    greet_second(nodes.fakes[0]); /* so the first search is over */
    ck_assert_uint_eq(nodes.losses, 0);
    fake_handle(nodes.fakes[0], BODY(PING), NULL);
    nodes_close(&nodes);
}

TEST(a_silent_node_is_not_left_while_no_other_answers)
{
    struct nodes nodes;
    struct rg_consumer *consumer = NULL;
    nodes_open(&nodes);
    ROLE_SET(&nodes, 1, refuses, true);
    ROLE_SET(&nodes, 2, refuses, true);
    ck_assert_int_eq(rg_consume(nodes.client, "a", "g", NULL, &consumer), 0);
    fall_silent(nodes.fakes[0]);
    fake_await_connections(nodes.fakes[2], 2); /* so the first search is over */
    ck_assert_uint_eq(nodes.losses, 0);
    rg_consumer_close(&consumer);
    nodes_close(&nodes);
}

TEST(strangers_at_learned_addresses_neither_end_the_client_nor_get_its_records)
{
    struct nodes nodes;
    nodes_open(&nodes);
    ROLE_SET(&nodes, 1, refuses, true);
    ROLE_SET(&nodes, 2, cluster[0], 2);
    go_down(nodes.fakes[0]);
    fake_await_connections(nodes.fakes[2], 3);
    ck_assert_uint_eq(nodes.refusals, 0);
    ROLE_SET(&nodes, 2, cluster[0], 1);
    ck_assert(is_at(&nodes, 2));
    ck_assert_uint_eq(nodes.refusals, 0);
    nodes_close(&nodes);
}

TEST(a_refusal_at_the_given_address_is_reported_only_if_no_node_accepts)
{
    struct nodes nodes;
    nodes_open(&nodes);
    ROLE_SET(&nodes, 0, refuses, true);
    fake_hang_up(nodes.fakes[0]);
    fake_await_connections(nodes.fakes[1], 1);
    ck_assert(is_at(&nodes, 1));
    ck_assert_uint_eq(nodes.refusals, 0);
    go_down(nodes.fakes[2]);
    go_down(nodes.fakes[1]);
    fake_await_connections(nodes.fakes[0], fake_connections(nodes.fakes[0]) + 3);
    ck_assert_uint_eq(nodes.refusals, 1);
    nodes_close(&nodes);
}
