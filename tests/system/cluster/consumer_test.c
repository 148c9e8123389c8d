/* Consumers while the leader of their stream changes: what they have acknowledged stays so, and an
 * exclusive group keeps its active consumer, or chooses by priority. */
#include <stdatomic.h>
#include <stdio.h>
#include <string.h>

#include "client/railgun.h"
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

enum { NODES = 3, LONG = 60, RECORDS = 20, SPARES = 3 };

static struct rg_client *connect_to(const char *address)
{
    struct rg_client *client = NULL;
    const struct rg_options options = {.connect_timeout_ms = 30000, .request_timeout_ms = 60000};
    ck_assert_int_eq(rg_connect(address, &options, &client), 0);
    return client;
}

/* The index of the node that leads the stream "orders". */
static int leader_of(struct cluster *cluster)
{
    int node = 0;
    ck_assert_int_eq(
        cluster_shell(cluster, 0,
                      "until $A stream info orders | awk '$2 == \"leader\" {print $1}' "
                      "| grep .; do sleep 0.1; done"),
        0);
    ck_assert_int_eq(sscanf(buf_text(&cluster->said.out), "%d", &node), 1);
    return node - 1;
}

static bool is_delivered_again(struct cluster *cluster, int index)
{
    return cluster_shell(cluster, index,
                         "$A -o json group info orders shop | grep -q '\"in_flight\": %d'",
                         RECORDS) == 0;
}

TEST_WITHIN(no_message_comes_again_after_its_sync_acknowledgement, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct rg_consumer *consumer = NULL;
    struct rg_record record;
    bool is_acked[RECORDS + 1] = {false};
    cluster_open(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    ck_assert_int_eq(
        cluster_shell(&cluster, 0, "$A stream ensure orders && seq %d | $A pub orders", RECORDS),
        0);
    struct rg_client *client = connect_to(cluster.addresses[0]);
    const struct rg_consume_options options = {.prefetch_messages = 4096};
    ck_assert_int_eq(rg_consume(client, "orders", "shop", &options, &consumer), 0);
    ck_assert_int_eq(rg_consumer_next(consumer, LONG * 1000, &record), 0);
    cluster_kill(&cluster, 0, "logd-0");
    ck_assert(WAIT_FOR(is_delivered_again(&cluster, 0), LONG));
    /* The consumer keeps its copy only if logd had stored the delivery before it was killed. */
    int extended = rg_extend(consumer, 1, 1);
    ck_assert(extended == 0 || extended == RG_ERR_NOT_DELIVERED);
    is_acked[1] = rg_ack_sync(consumer, 1, 1) == 0;
    ck_assert(is_acked[1] == (extended == 0));
    ck_assert_int_eq(rg_consumer_next(consumer, LONG * 1000, &record), 0);
    ck_assert_int_eq(rg_publish(client, "orders", "last", 4, NULL), 0);
    while (record.offset <= RECORDS) {
        ck_assert_msg(!is_acked[record.offset], "%d came again", (int) record.offset);
        is_acked[record.offset] = rg_ack_sync(consumer, record.offset, record.offset) == 0;
        ck_assert_int_eq(rg_consumer_next(consumer, LONG * 1000, &record), 0);
    }
    for (int offset = 1; offset <= RECORDS; offset++) {
        ck_assert(is_acked[offset]);
    }
    rg_consumer_close(&consumer);
    rg_close(&client);
}

struct member {
    struct rg_client *client;
    struct rg_consumer *consumer;
    atomic_uint activations;
    atomic_uint standbys;
    atomic_uint downs;
};

static void on_event(void *ud, struct rg_consumer *consumer, const struct rg_event *event)
{
    struct member *self = ud;
    (void) consumer;
    self->activations += event->type == RG_EVENT_ACTIVE;
    self->standbys += event->type == RG_EVENT_STANDBY;
    self->downs += event->type == RG_EVENT_DOWN;
}

static void join(struct member *self, const char *address, uint32_t priority)
{
    const struct rg_consume_options options = {
        .mode = RG_MODE_EXCLUSIVE, .priority = priority, .on_event = on_event, .ud = self};
    self->client = connect_to(address);
    ck_assert_int_eq(rg_consume(self->client, "orders", "ledger", &options, &self->consumer), 0);
    ck_assert(WAIT_FOR(self->activations + self->standbys > 0, LONG));
}

static void leave(struct member *self)
{
    rg_consumer_close(&self->consumer);
    rg_close(&self->client);
}

static unsigned activations_of(const struct member *members, int count)
{
    unsigned sum = 0;
    for (int i = 0; i < count; i++) {
        sum += members[i].activations;
    }
    return sum;
}

TEST_WITHIN(a_handover_keeps_the_active_consumer_and_a_failover_follows_the_priorities, 300)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    static struct member first;
    static struct member spares[SPARES];
    cluster_open_healthy(&cluster, NODES);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    join(&first, cluster.addresses[1], 0);
    for (int i = 0; i < SPARES; i++) {
        join(&spares[i], cluster.addresses[i], 1 + (uint32_t) i);
    }
    for (int round = 0; round < 6; round++) {
        unsigned before = first.activations;
        int node = leader_of(&cluster) + 1;
        ck_assert_int_eq(
            cluster_shell(&cluster, 0, "$A node drain %d && $A node undrain %d", node, node), 0);
        ck_assert(WAIT_FOR(first.activations + activations_of(spares, SPARES) > before, LONG));
        ck_assert_uint_eq(activations_of(spares, SPARES), 0);
    }
    ck_assert_uint_eq(first.downs + first.standbys, 0);

    /* Its own node stops: it moves to another one, and is still the active one. */
    unsigned before = first.activations;
    cluster_down(&cluster, 1);
    ck_assert(WAIT_FOR(first.activations + activations_of(spares, SPARES) > before, LONG));
    ck_assert_uint_eq(activations_of(spares, SPARES), 0);
    ck_assert_int_eq(cluster_up(&cluster, 1, NULL), 0);
    cluster_wait_ok(&cluster, 0);

    cluster_kill(&cluster, leader_of(&cluster), "logd-0");
    ck_assert(WAIT_FOR(activations_of(spares, SPARES) > 0, LONG));
    ck_assert_uint_eq(activations_of(spares, SPARES - 1), 0);
    for (int i = 0; i < SPARES; i++) {
        leave(&spares[i]);
    }
    leave(&first);
}
