/* The nodes of a cluster are drained, and one is restarted, while a program publishes and another
 * one consumes. Both notice nothing: each message comes once, and in order. */
/* @rooms adminctl/cluster */
#include <inttypes.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/railgun.h"
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"
#include "tests/system/lib/links.h"

enum { NODES = 3, LONG = 60, PROGRESS = 30 };

struct traffic {
    struct rg_client *client;
    atomic_uint published;
    atomic_uint consumed;
    atomic_bool is_over;
    atomic_bool has_published_all;
};

static void *publish(void *ud)
{
    struct traffic *self = ud;
    while (!atomic_load(&self->is_over)) {
        char text[16];
        unsigned number = atomic_load(&self->published) + 1;
        int size = snprintf(text, sizeof(text), "%u", number);
        int result = rg_publish(self->client, "orders", text, (size_t) size, NULL);
        ck_assert_msg(result == 0, "publish %u: %s", number, rg_error_name(result));
        atomic_store(&self->published, number);
    }
    atomic_store(&self->has_published_all, true);
    return NULL;
}

static void *consume(void *ud)
{
    struct traffic *self = ud;
    struct rg_consumer *consumer = NULL;
    const struct rg_consume_options options = {.start = {.at = RG_START_FIRST}};
    ck_assert_int_eq(rg_consume(self->client, "orders", "workers", &options, &consumer), 0);
    while (!atomic_load(&self->has_published_all) ||
           atomic_load(&self->consumed) < atomic_load(&self->published)) {
        struct rg_record record;
        int result = rg_consumer_next(consumer, 1000, &record);
        if (result == RG_ERR_AGAIN) {
            continue;
        }
        ck_assert_msg(result == 0, "consume: %s", rg_error_name(result));
        char text[16] = "";
        ck_assert_uint_lt(record.payload.size, sizeof(text));
        memcpy(text, record.payload.data, record.payload.size);
        ck_assert_uint_eq(strtoul(text, NULL, 10), atomic_load(&self->consumed) + 1);

        ck_assert_int_eq(rg_ack(consumer, record.offset, record.offset), 0);
        atomic_fetch_add(&self->consumed, 1);
    }
    rg_consumer_close(&consumer);
    return NULL;
}

static void wait_for_more(struct traffic *self)
{
    unsigned before = atomic_load(&self->consumed);
    ck_assert(WAIT_FOR(atomic_load(&self->consumed) >= before + PROGRESS, LONG));
}

static bool all_are_drained(struct cluster *cluster)
{
    int count = 0;
    ck_assert_int_eq(CLUSTER_CTL(cluster, 0, "node", "ls"), 0);
    for (const char *at = buf_text(&cluster->said.out);
         (at = strstr(at, "\"is_drained\": true")) != NULL; at++) {
        count++;
    }
    return count == NODES;
}

/* Does this condition of jq hold for `node ls`? */
static bool nodes_are(struct cluster *cluster, int index, const char *condition)
{
    return cluster_shell(cluster, index, "$A -o json node ls | jq -en 'input | %s'", condition) ==
           0;
}

/* Nobody can take over what node 1 leads, because the others are drained, too. */
static void interrupt_a_drain(struct cluster *cluster)
{
    struct process drain CLOSED_BY(process_release) = {0};
    char program[4096];
    ck_assert_int_eq(CLUSTER_CTL(cluster, 0, "node", "drain", "2"), 0);
    ck_assert_int_eq(CLUSTER_CTL(cluster, 0, "node", "drain", "3", "--force"), 0);
    process_start(&drain,
                  (const char *const[]){program_path("bin/adminctl", program), "--dir",
                                        cluster->homes[0].dir, "node", "drain", "1", "--force",
                                        NULL},
                  NULL);
    ck_assert(WAIT_FOR(all_are_drained(cluster), LONG));
    ck_assert_int_eq(kill(drain.pid, SIGINT), 0);
    ck_assert(process_wait(&drain, LONG));
    ck_assert_msg(strstr(buf_text(&drain.err), "adminctl node undrain 1") != NULL, "%s",
                  buf_text(&drain.err));
}

TEST_WITHIN(nobody_notices_that_nodes_are_drained_and_restarted, 240)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    struct traffic traffic = {0};
    struct rg_options options = {.request_timeout_ms = 60000};
    pthread_t threads[2];
    cluster_open_started(&cluster, NODES);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    ck_assert_int_eq(rg_connect(cluster.addresses[0], &options, &traffic.client), 0);
    ck_assert_int_eq(pthread_create(&threads[0], NULL, publish, &traffic), 0);
    ck_assert_int_eq(pthread_create(&threads[1], NULL, consume, &traffic), 0);
    wait_for_more(&traffic);
    for (int i = 0; i < NODES; i++) {
        char number[12];
        (void) snprintf(number, sizeof(number), "%d", i + 1);
        ck_assert_int_eq(CLUSTER_CTL(&cluster, i, "node", "drain", number), 0);
        wait_for_more(&traffic);
        if (i == 0) { /* both programs are connected to this node */
            cluster_down(&cluster, i);
            wait_for_more(&traffic);
            ck_assert_int_eq(cluster_up(&cluster, i, NULL), 0);
        }
        /* during an election, nobody leads */
        ck_assert(WAIT_FOR(
            nodes_are(&cluster, i, "map(select(.is_drained).leads) == [0] and any(.leads == 1)"),
            LONG));
        ck_assert_int_eq(CLUSTER_CTL(&cluster, i, "node", "undrain", number), 0);
    }
    atomic_store(&traffic.is_over, true);
    ck_assert_int_eq(pthread_join(threads[0], NULL), 0);
    ck_assert_int_eq(pthread_join(threads[1], NULL), 0);
    ck_assert_uint_eq(atomic_load(&traffic.consumed), atomic_load(&traffic.published));
    rg_close(&traffic.client);
    interrupt_a_drain(&cluster);
}

TEST_WITHIN(a_node_is_drained_and_undrained_without_its_number, 60)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    char token[CLUSTER_TOKEN_SIZE];
    cluster_open(&cluster, 1);
    ck_assert_int_eq(cluster_up(&cluster, 0, NULL), 0);
    cluster_token(&cluster, 0, token); /* a node that can have others knows who is drained */
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "drain", "--local"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "ls"), 0);
    ck_assert_ptr_nonnull(strstr(buf_text(&cluster.said.out), "\"is_drained\": true"));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "undrain", "--local"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "cluster", "status"), 0);
    ck_assert_ptr_null(strstr(buf_text(&cluster.said.out), "\"is_drained\": true"));
}

TEST_WITHIN(a_drain_does_not_wait_for_a_single_replica_that_has_moved, 120)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open_started(&cluster, NODES);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "lone", "--replicas", "1"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "move", "lone", "--to", "2"), 0);
    ck_assert(WAIT_FOR(
        cluster_shell(&cluster, 0,
                      "$A -o json stream info lone | jq -e '"
                      "[.replicas[] | .node, .leads] == [2, true] and (.copying | not)'") == 0,
        LONG));
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "node", "drain", "2"), 0);
}

TEST_WITHIN(a_frontd_that_has_not_heard_a_leader_does_not_show_it_as_drained, 180)
{
    struct cluster cluster CLOSED_BY(cluster_close);
    cluster_open(&cluster, NODES);
    if (!links_open(&cluster)) {
        return;
    }
    cluster_start(&cluster);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "ensure", "orders"), 0);
    ck_assert_int_eq(CLUSTER_CTL(&cluster, 0, "stream", "move", "orders", "--to", "2,1,3"), 0);
    ck_assert(WAIT_FOR(nodes_are(&cluster, 0, ".[1].leads == 1"), LONG));
    links_part(&cluster, 1, 2, true);
    cluster_kill(&cluster, 2, "frontd-0");
    /* Under load, another node may have taken over the stream, or node 3 may not reach the
     * catalogue's leader. */
    ck_assert(
        WAIT_FOR(nodes_are(&cluster, 2, "any(.leads == 1) or (.[0].leads_catalogue | not)"), LONG));
    links_part(&cluster, 1, 2, false);
}
