/* Programs on a node that cannot serve them: it is removed, cut off, or one of their streams is
 * down. And what they need to find another node. */
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "client/railgun.h"
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

enum { NODES = 3, LONG = 60, NAME_SIZE = 32 };

static const struct rg_options patient = {.connect_timeout_ms = 30000, .request_timeout_ms = 60000};

static void expect_payload(struct rg_consumer *consumer, const char *text)
{
    struct rg_record record;
    ck_assert_int_eq(rg_consumer_next(consumer, LONG * 1000, &record), 0);
    ck_assert(span_is(span_make(record.payload.data, record.payload.size), text));
    ck_assert_int_eq(rg_ack_sync(consumer, record.offset, record.offset), 0);
}

struct answers {
    atomic_uint all;
    atomic_uint refused;
};

static void count_answer(void *ud, int result, const struct rg_published *published)
{
    struct answers *answers = ud;
    (void) published;
    answers->refused += result == RG_ERR_NO_QUORUM;
    answers->all++;
}

/* Make streams with one replica until one is on node 1. */
static void make_on_first_node(struct cluster *cluster, char ret_name[NAME_SIZE])
{
    ck_assert_int_eq(
        cluster_shell(cluster, 0,
                      "until S=s$RANDOM$RANDOM; $A stream ensure $S --replicas 1 > /dev/null && "
                      "[ \"$($A stream info $S | awk '$2 == \"leader\" {print $1}')\" -eq 1 ]; do "
                      ":; done; echo $S"),
        0);
    ck_assert_int_eq(sscanf(buf_text(&cluster->said.out), "%31s", ret_name), 1);
}

TEST_WITHIN(publishers_to_streams_that_are_down_hold_up_nobody_else, 240)
{
    enum { DEAD = 4, BATCHES = 20 };
    static const char bytes[100000];
    static struct answers answers;
    const struct rg_message message = {.payload = {bytes, sizeof(bytes)}};
    struct cluster cluster CLOSED_BY(cluster_close);
    struct rg_client *clients[DEAD] = {NULL};
    char names[DEAD][NAME_SIZE];
    struct rg_consumer *consumer = NULL;
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, NODES);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    cluster_token(&cluster, 0, token);
    /* Requests wait for longer than the test takes, so only shares can make room. */
    ck_assert_int_eq(
        cluster_shell(&cluster, 1,
                      "mkdir -p $D/etc && printf 'run_dir = \"%%s\"; data_dir = \"%%s\"; "
                      "limits = {parked = \"1M\";}; timeouts = {request = \"5m\";};' "
                      "$D/run $D/data/frontd > $D/etc/frontd.conf"),
        0);
    for (int i = 1; i < NODES; i++) {
        ck_assert_int_eq(cluster_up(&cluster, i, token), 0);
    }
    cluster_wait_ok(&cluster, 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    for (int i = 0; i < DEAD; i++) {
        make_on_first_node(&cluster, names[i]);
        ck_assert_int_eq(rg_connect(cluster.addresses[1], &patient, &clients[i]), 0);
    }
    struct rg_client *worker = NULL; /* an acknowledgement waits for its own client's publishes */
    ck_assert_int_eq(rg_connect(cluster.addresses[1], &patient, &worker), 0);
    ck_assert_int_eq(rg_consume(worker, "orders", "shop", NULL, &consumer), 0);
    cluster_wait_ok(&cluster, 1);
    cluster_crash(&cluster, 0);
    for (int i = 0; i < DEAD * BATCHES; i++) {
        ck_assert_int_eq(rg_publish_batch_async(clients[i % DEAD], names[i % DEAD], &message, 1,
                                                count_answer, &answers),
                         0);
    }
    for (int i = 0; i < DEAD; i++) {
        ck_assert_int_eq(rg_publish(clients[i], "orders", "x", 1, NULL), 0);
        expect_payload(consumer, "x");
    }
    ck_assert_uint_lt(answers.all, DEAD * BATCHES); /* those within the shares wait */
    rg_consumer_close(&consumer);
    rg_close(&worker);

    /* The others were refused. The library reports the results of a stream in order, so it tells
     * that only when the batches before them have their results. */
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    ck_assert(WAIT_FOR(answers.all == DEAD * BATCHES, LONG));
    ck_assert_uint_gt(answers.refused, 0);
    ck_assert_uint_lt(answers.refused, DEAD * BATCHES);
    for (int i = 0; i < DEAD; i++) {
        rg_close(&clients[i]);
    }
}

static bool is_closed(const char *address)
{
    struct rg_client *client = NULL;
    int result = rg_connect(address, NULL, &client);
    rg_close(&client);
    return result == RG_ERR_CLOSED && strstr(rg_last_error(NULL), "refused") != NULL;
}

static void expect_closed(struct cluster *cluster, int index)
{
    char address[32];
    cluster_plain_address(cluster, index, address);
    ck_assert(WAIT_FOR(is_closed(address), LONG));
    (void) cluster_shell(cluster, index, "$A stream ls --timeout 1s"); /* says why in any case */
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster->said.err), "was removed from its cluster"));
}

TEST_WITHIN(a_removed_node_sends_its_clients_away_and_keeps_its_port_closed, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct rg_client *client = NULL;
    struct rg_consumer *consumer = NULL;
    cluster_open_healthy(&cluster, 3);
    ck_assert_int_eq(rg_connect(cluster.addresses[1], &patient, &client), 0);
    cluster_down(&cluster, 2);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "node", "remove", "3") == 0, LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    ck_assert_int_eq(rg_consume(client, "orders", "shop", NULL, &consumer), 0);
    ck_assert(WAIT_FOR(CLUSTER_CTL(&cluster, 0, "node", "remove", "2") == 0, LONG));
    ck_assert_int_eq(cluster_shell(&cluster, 0, "$A pub orders x"), 0);
    expect_payload(consumer, "x");
    rg_consumer_close(&consumer);
    rg_close(&client);
    expect_closed(&cluster, 1);
    static const char *const changes[] = {"$A pub orders y", "$A stream ensure other",
                                          "$A consume orders -g shop"};
    for (size_t i = 0; i < sizeof(changes) / sizeof(changes[0]); i++) { /* on the Unix socket */
        ck_assert_int_ne(cluster_shell(&cluster, 1, "%s", changes[i]), 0);
        ck_assert_msg(strstr(buf_text(&cluster.said.err), "DENIED") != NULL, "%s",
                      buf_text(&cluster.said.err));
    }
    cluster_down(&cluster, 1);

    /* This one was down when it was removed. Later it knows even if nobody can tell it. */
    (void) cluster_up(&cluster, 2, NULL); /* fails as soon as it knows */
    expect_closed(&cluster, 2);
    cluster_down(&cluster, 2);
    cluster_down(&cluster, 0);
    ck_assert_int_ne(cluster_up(&cluster, 2, NULL), 0);
    expect_closed(&cluster, 2);
}

struct states {
    atomic_uint connections_lost;
    atomic_uint downs;
};

static void on_state(void *ud, bool up, int reason)
{
    (void) reason;
    ((struct states *) ud)->connections_lost += !up;
}

static void on_event(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    (void) consumer;
    ((struct states *) ud)->downs += event->type == RG_EVENT_DOWN;
}

/* Start the nodes on addresses of their own, which the test reaches whatever links are cut.
 * `ret_login` gets the connection string of a user. */
static void start_open(struct cluster *cluster, struct credential *ret_login)
{
    struct process said CLOSED_BY(process_release) = {0};
    char token[CLUSTER_TOKEN_SIZE] = "";
    const char *const words[] = {"/bin/sh", "-c", "ip addr add 10.9.0.100/24 dev br0", NULL};
    ck_assert_int_eq(process_run(&said, LONG, words, NULL), 0);
    for (int i = 0; i < NODES; i++) {
        ck_assert_int_eq(cluster_shell(cluster, i, "$A up --detach --listen 10.9.0.%d %s %s", i + 1,
                                       i > 0 ? "--join" : "", token),
                         0);
        if (i == 0) {
            ck_assert_int_eq(cluster_shell(cluster, 0, "$A cluster token"), 0);
            ck_assert_int_eq(sscanf(buf_text(&cluster->said.out), "%2047s", token), 1);
        }
    }
    cluster_wait_ok(cluster, 0);
    ck_assert_int_eq(CLUSTER_CTL(cluster, 0, "user", "add", "shop", "--role", CREDENTIAL_ROLES), 0);
    credential_take(ret_login, &cluster->said);
}

TEST_WITHIN(a_client_leaves_a_node_that_is_cut_off_only_for_a_better_one, 300)
{
    static struct states states;
    struct cluster cluster CLOSED_BY(cluster_close);
    struct credential login;
    struct rg_client *client = NULL;
    struct rg_consumer *consumer = NULL;
    struct rg_options options = patient;
    char plain[32];
    char address[CREDENTIAL_ADDRESS_SIZE];
    int leader = 0;
    cluster_open(&cluster, NODES);
    if (!links_open(&cluster)) {
        return;
    }
    start_open(&cluster, &login);
    ck_assert_int_eq(
        cluster_shell(&cluster, 0,
                      "$A stream ensure orders > /dev/null; until $A stream info orders "
                      "| awk '$2 == \"leader\" {print $1 - 1}' | grep .; do sleep 0.1; done"),
        0);
    ck_assert_int_eq(sscanf(buf_text(&cluster.said.out), "%d", &leader), 1);
    int own = (leader + 1) % NODES;
    (void) snprintf(plain, sizeof(plain), "10.9.0.%d:7470", own + 1);
    credential_address(&login, plain, address);
    options.on_state = on_state;
    options.ud = &states;
    ck_assert_int_eq(rg_connect(address, &options, &client), 0);
    const struct rg_consume_options consume = {.on_event = on_event, .ud = &states};
    ck_assert_int_eq(rg_consume(client, "orders", "shop", &consume, &consumer), 0);

    /* Only the link to the leader is cut. The client need not move: the mesh leads around it. */
    links_part(&cluster, own, leader, true);
    ck_assert_int_eq(cluster_shell(&cluster, 3 - own - leader, "$A pub orders x --timeout 60s"), 0);
    expect_payload(consumer, "x");

    /* Now no node has a majority: the consumer is told, and the client stays. */
    unsigned lost = states.connections_lost;
    unsigned downs = states.downs;
    links_part(&cluster, 3 - own - leader, own, true); /* first, so that no new majority forms */
    links_part(&cluster, 3 - own - leader, leader, true);
    ck_assert(WAIT_FOR(states.downs > downs, LONG));
    ck_assert_uint_eq(states.connections_lost, lost);

    /* The two other nodes find each other again. */
    int now = 0;
    ck_assert_int_eq(sscanf(rg_server_address(client), "10.9.0.%d", &now), 1);
    links_part(&cluster, now % NODES, (now + 1) % NODES, false);
    ck_assert(WAIT_FOR(states.connections_lost > lost, LONG));
    ck_assert_int_eq(rg_publish(client, "orders", "y", 1, NULL), 0);
    expect_payload(consumer, "y");
    rg_consumer_close(&consumer);
    rg_close(&client);
}

TEST_WITHIN(nodes_that_join_listen_as_the_cluster_does_and_are_in_connection_strings, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, NODES);
    if (!links_open(&cluster)) {
        return;
    }
    ck_assert_int_eq(cluster_shell(&cluster, 0,
                                   "RAILGUN_FRONTD_LISTEN_ADVERTISE=10.9.0.1 "
                                   "$A up --detach --listen 0.0.0.0"),
                     0);
    cluster_token(&cluster, 0, token);
    ck_assert_int_eq(cluster_shell(&cluster, 1, "$A up --detach --port 7471 --join %s", token), 0);
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster.said.err), "other machines can connect"));
    cluster_down(&cluster, 1);
    ck_assert_int_eq(cluster_shell(&cluster, 1, "$A up --detach"), 0);
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster.said.err), "other machines can connect"));
    ck_assert_int_eq(
        cluster_shell(&cluster, 2, "$A up --detach --listen 127.0.0.1 --join %s", token), 0);
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster.said.err), "listens only on loopback"));
    ck_assert(WAIT_FOR(
        cluster_shell(&cluster, 0,
                      "$A user add shop$RANDOM --role write 2>&1 > $D/string | "
                      "grep 'loopback: 3' && grep '@[^,]*:7470,[^,]*:7471/' $D/string") == 0,
        LONG));
}

TEST_WITHIN(a_connection_string_works_while_its_first_node_hangs_or_is_down, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct rg_client *client = NULL;
    char string[1024];
    cluster_open_started(&cluster, NODES);
    ck_assert(WAIT_FOR(
        cluster_shell(&cluster, 0, "$A user add shop$RANDOM --role write | grep ,.*,") == 0, LONG));
    ck_assert_int_eq(sscanf(buf_text(&cluster.said.out), "%1023s", string), 1);
    cluster_hang(&cluster, 0, "frontd-0");
    ck_assert_int_eq(rg_connect(string, &(struct rg_options){.connect_timeout_ms = 9000}, &client),
                     0);
    rg_close(&client);
    cluster_resume(&cluster, 0, "frontd-0");
    cluster_down(&cluster, 2);

    /* A wrong token is reported as such, although the last node is down. */
    char *letter = strchr(string, '@') - 2;
    *letter = *letter == 'a' ? 'b' : 'a';
    ck_assert_int_eq(rg_connect(string, &patient, &client), RG_ERR_AUTH_FAILED);
}
