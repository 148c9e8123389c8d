/* Sessions that the mesh relays: between nodes that are no leaves, and around a cut link. To run
 * the other tests of topics relayed, set RAILGUN_FRONTD_MESH_RELAY_ALL=true. */
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/railgun.h"
#include "common/base/err.h"
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

enum { LONG = 60, LONG_MS = LONG * 1000, LARGE = 300000, STREAM_SIZE = 32 };

/* The first node publishes and asks. The second one has a subscriber, which also answers. */
struct pair {
    struct cluster cluster;
    struct rg_client *clients[2];
    struct rg_subscription *subscriptions[2];
    unsigned sent;
    atomic_uint received;
    atomic_uint wrong;
    atomic_uint missed; /* events about the first node */
};

static void on_number(void *ud, struct rg_subscription *subscription,
                      const struct rg_es_delivery *delivery)
{
    struct pair *self = ud;
    unsigned number = 0;
    (void) subscription;
    memcpy(&number, delivery->payload.data, sizeof(number));
    self->wrong += number != self->received;
    self->received++;
}

static void on_event(void *ud, struct rg_subscription *subscription,
                     const struct rg_es_event *event)
{
    (void) subscription;
    ((struct pair *) ud)->missed += event->type == RG_ES_MISSED && strstr(event->detail, "node 1");
}

static void on_question(void *ud, struct rg_subscription *subscription,
                        const struct rg_es_delivery *delivery)
{
    (void) subscription;
    (void) rg_reply(ud, delivery->reply_to, delivery->payload.data, delivery->payload.size);
}

static void pair_connect(struct pair *self)
{
    static const char *const topics[] = {"numbers", "ask"};
    const struct rg_options patient = {.connect_timeout_ms = 30000, .request_timeout_ms = LONG_MS};
    for (int i = 0; i < 2; i++) {
        int former = network_enter(self->cluster.networks[i]);
        ck_assert_int_eq(rg_connect(self->cluster.addresses[i], &patient, &self->clients[i]), 0);
        network_leave(former);
    }
    const struct rg_subscribe_options options[] = {
        {.matchers = topics,
         .matcher_count = 1,
         .on_message = on_number,
         .on_event = on_event,
         .ud = self},
        {.matchers = topics + 1,
         .matcher_count = 1,
         .on_message = on_question,
         .ud = self->clients[1]},
    };
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(rg_subscribe(self->clients[1], &options[i], &self->subscriptions[i]), 0);
    }
}

static void pair_close(struct pair *self)
{
    for (int i = 0; i < 2; i++) {
        rg_subscription_close(&self->subscriptions[i]);
    }
    for (int i = 0; i < 2; i++) {
        rg_close(&self->clients[i]);
    }
    cluster_close(&self->cluster);
}

/* Some messages need many frames. */
static void publish(struct pair *self, unsigned count)
{
    static char bytes[LARGE];
    for (unsigned i = 0; i < count; i++, self->sent++) {
        memcpy(bytes, &self->sent, sizeof(self->sent));
        ck_assert_int_eq(
            rg_es_publish(self->clients[0], "numbers", bytes, i % 100 == 50 ? LARGE : 100), 0);
    }
    ck_assert_int_eq(rg_es_flush(self->clients[0], LONG_MS), 0);
}

static int ask(struct pair *self)
{
    void *reply = NULL;
    size_t size = 0;
    int result = rg_request(self->clients[0], "ask", "hello", 5, LONG_MS, &reply, &size);
    ck_assert(result != 0 || strcmp(reply, "hello") == 0);
    rg_free(reply);
    return result;
}

static void expect_served(struct pair *self)
{
    publish(self, 300);
    ck_assert_str_eq(err_name(ask(self)), err_name(0));
    ck_assert(WAIT_FOR(self->received == self->sent, LONG));
    ck_assert_uint_eq(self->wrong, 0);
}

/* How many lines of the metrics of a node's first frontd match. They stay in `said`. */
static unsigned count_metrics(struct pair *self, int index, const char *pattern)
{
    (void) cluster_shell(
        &self->cluster, index,
        "curl -s http://$(cat $D/run/frontd-0.http)/metrics | grep '^railgun_mesh_%s'",
        pattern); /* fails if none does */
    unsigned count = 0;
    for (const char *at = buf_text(&self->cluster.said.out); *at != '\0'; at++) {
        count += *at == '\n';
    }
    return count;
}

/* Wait until each of the two nodes has opened so many relayed sessions to the other. */
static void await_relayed(struct pair *self, unsigned count)
{
    ck_assert(WAIT_FOR(count_metrics(self, 1, "relayed{peer=\"1\"") == count, LONG));
    ck_assert(WAIT_FOR(count_metrics(self, 0, "relayed{peer=\"2\"") == count, LONG));
    ck_assert(WAIT_FOR(ask(self) == 0, LONG));
}

static bool open_with_links(struct pair *self, int count)
{
    cluster_open(&self->cluster, count);
    if (!links_open(&self->cluster)) {
        return false;
    }
    cluster_start(&self->cluster);
    cluster_wait_ok(&self->cluster, 0);
    pair_connect(self);
    return true;
}

/* In a ring of four, the first two nodes are opposite each other. */
TEST_WITHIN(nodes_that_are_no_leaves_exchange_messages_and_requests, 240)
{
    struct pair pair CLOSED_BY(pair_close) = {0};
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&pair.cluster, 4);
    ck_assert_int_eq(cluster_up(&pair.cluster, 0, NULL), 0);
    ck_assert_int_eq(CLUSTER_CTL(&pair.cluster, 0, "cluster", "set", "leaves=2"), 0);
    cluster_token(&pair.cluster, 0, token);
    for (int i = 1; i < 4; i++) {
        ck_assert_int_eq(cluster_up(&pair.cluster, i, token), 0);
    }
    for (int i = 0; i < 2; i++) { /* sessions from the time when they were leaves would stay */
        cluster_kill(&pair.cluster, i, "frontd-0");
    }
    pair_connect(&pair);
    await_relayed(&pair, 2);
    ck_assert_uint_eq(count_metrics(&pair, 0, "relayed"), 2);
    expect_served(&pair);
    cluster_wait_ok(&pair.cluster, 0);

    ck_assert_int_eq(CLUSTER_CTL(&pair.cluster, 1, "up", "--detach", "--routerd", "2"), 0);
    ck_assert(WAIT_FOR(count_metrics(&pair, 0, "relayed.*routerd-1") == 1, LONG));
    expect_served(&pair);
}

/* Make a stream on one of the first two nodes, and return that node's index. It has one replica, so
 * its leader cannot move away from a cut link. */
static int make_stream(struct cluster *cluster, char ret_name[STREAM_SIZE])
{
    int node = 0;
    (void) cluster_shell(cluster, 0,
                         "for S in s{1..9}; do $A stream ensure $S --replicas 1 > /dev/null; "
                         "$A stream info $S | awk -v S=$S '$2 == \"leader\" {print S, $1}' | "
                         "grep ' [12]$' && exit; done; $A stream info s1");
    const char *said = buf_text(&cluster->said.out);
    ck_assert_msg(sscanf(said, "%31s %d", ret_name, &node) == 2, "%s %s", said,
                  buf_text(&cluster->said.err));
    return node - 1;
}

TEST_WITHIN(three_nodes_with_a_cut_link_serve_everybody_and_use_it_again_when_it_heals, 240)
{
    struct pair pair CLOSED_BY(pair_close) = {0};
    struct cluster *cluster = &pair.cluster;
    ck_assert_int_eq(setenv("RAILGUN_FRONTD_MESH_HEALED", "1s", 1), 0);
    if (!open_with_links(&pair, 3)) {
        return;
    }
    char stream[STREAM_SIZE];
    struct rg_client *client = pair.clients[1 - make_stream(cluster, stream)];
    struct rg_consumer *consumer = NULL;
    struct rg_record record;
    ck_assert_int_eq(rg_consume(client, stream, "shop", NULL, &consumer), 0);
    ck_assert_uint_eq(count_metrics(&pair, 0, "relayed"), 0);

    links_part(cluster, 0, 1, true);
    await_relayed(&pair, 3);
    ck_assert_uint_eq(count_metrics(&pair, 0, "link_up{peer=\"2\"} 0"), 1);
    ck_assert(WAIT_FOR(pair.missed > 0, LONG));
    expect_served(&pair);
    ck_assert_int_eq(rg_publish(client, stream, "x", 1, NULL), 0);
    ck_assert_int_eq(rg_consumer_next(consumer, LONG_MS, &record), 0);
    ck_assert_int_eq(rg_ack_sync(consumer, record.offset, record.offset), 0);
    rg_consumer_close(&consumer);
    ck_assert(WAIT_FOR(CLUSTER_CTL(cluster, 2, "cluster", "status") == 3 &&
                           cluster_said(cluster, "cannot reach node"),
                       LONG));

    unsigned missed = pair.missed;
    links_part(cluster, 0, 1, false);
    await_relayed(&pair, 0);
    ck_assert(WAIT_FOR(pair.missed > missed && ask(&pair) == 0, LONG));
    expect_served(&pair);
}

/* The index of the node through which the first one reaches the second. */
static int find_relay(struct pair *self)
{
    int via = 0;
    ck_assert_uint_eq(count_metrics(self, 0, "relayed{peer=\"2\",to=\"frontd-0\""), 1);
    ck_assert_int_eq(sscanf(strstr(buf_text(&self->cluster.said.out), "via"), "via=\"%d", &via), 1);
    ck_assert_int_ge(via, 3);
    return via - 1;
}

TEST_WITHIN(a_relay_that_hangs_or_is_killed_costs_no_message, 240)
{
    struct pair pair CLOSED_BY(pair_close) = {0};
    if (!open_with_links(&pair, 4)) {
        return;
    }
    links_part(&pair.cluster, 0, 1, true);
    await_relayed(&pair, 3);
    int relay = find_relay(&pair);
    cluster_hang(&pair.cluster, relay, "routerd-0");
    expect_served(&pair);
    cluster_resume(&pair.cluster, relay, "routerd-0"); /* passes on old frames */
    ck_assert(WAIT_FOR(count_metrics(&pair, relay, "links 3") == 1, LONG));
    expect_served(&pair);

    pid_t routerd = cluster_pid(&pair.cluster, find_relay(&pair), "routerd-0");
    ck_assert_int_eq(kill(routerd, SIGSTOP), 0); /* so that it certainly dies with frames */
    publish(&pair, 100);
    ck_assert_int_eq(kill(routerd, SIGKILL), 0);
    expect_served(&pair);
}
