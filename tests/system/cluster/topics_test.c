/* Ephemeral messages and requests between nodes. Once a subscriber has its OK, it gets every
 * message that is published on another node, even while daemons are killed. */
#include "tests/lib/test.h"
#include "tests/system/lib/cluster.h"

#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/railgun.h"
#include "common/base/err.h"
#include "common/base/rand.h"

enum { LONG = 60, LONG_MS = LONG * 1000, STORM_ROUNDS = 40 };

/* Nodes, and a client of each. */
struct nodes {
    struct cluster cluster;
    struct rg_client *clients[CLUSTER_SIZE_MAX];
};

static struct rg_subscription *subscribe(struct nodes *self, int index, const char *topic,
                                         const char *group)
{
    struct rg_subscription *subscription = NULL;
    struct rg_subscribe_options options = {.matchers = &topic, .matcher_count = 1, .group = group};
    int result = rg_subscribe(self->clients[index], &options, &subscription);
    ck_assert_msg(result == 0, "node %d: %s", index + 1, err_name(result));
    return subscription;
}

/* How many subscriptions and groups a message from this node matches. */
static uint32_t matched(struct nodes *self, int index, const char *topic)
{
    struct rg_es_message message = {.topic = topic};
    uint32_t count = 0;
    return rg_es_publish_counted(self->clients[index], NULL, &message, 1, &count) == 0 ? count : 0;
}

static void publish(struct nodes *self, int index, const char *topic, const char *text)
{
    ck_assert_int_eq(rg_es_publish(self->clients[index], topic, text, strlen(text)), 0);
}

static void expect(struct rg_subscription *subscription, const char *text)
{
    struct rg_es_delivery delivery;
    int result = rg_subscription_next(subscription, LONG_MS, &delivery);
    ck_assert_msg(result == 0, "\"%s\": %s", text, err_name(result));
    size_t size = strlen(text);
    /* payload.data may be NULL if the payload is empty */
    ck_assert_msg(delivery.payload.size == size &&
                      (size == 0 || memcmp(delivery.payload.data, text, size) == 0),
                  "expected \"%s\", got \"%.*s\"", text, (int) delivery.payload.size,
                  (const char *) delivery.payload.data);
}

/* Wait until every node knows the subscribers of every other one. */
static void wait_for_sessions(struct nodes *self)
{
    struct rg_subscription *subscriptions[CLUSTER_SIZE_MAX];
    uint32_t count = (uint32_t) self->cluster.count;
    for (int i = 0; i < self->cluster.count; i++) {
        subscriptions[i] = subscribe(self, i, "sessions", NULL);
    }
    for (int i = 0; i < self->cluster.count; i++) {
        ck_assert(WAIT_FOR(matched(self, i, "sessions") == count, LONG));
    }
    for (int i = 0; i < self->cluster.count; i++) {
        rg_subscription_close(&subscriptions[i]);
    }
}

static void nodes_open(struct nodes *self, int count)
{
    *self = (struct nodes){0};
    cluster_open_started(&self->cluster, count);
    for (int i = 0; i < count; i++) {
        ck_assert_int_eq(rg_connect(self->cluster.addresses[i], NULL, &self->clients[i]), 0);
    }
    wait_for_sessions(self);
}

static void nodes_close(struct nodes *self)
{
    for (int i = 0; i < self->cluster.count; i++) {
        rg_close(&self->clients[i]);
    }
    cluster_close(&self->cluster);
}

/* Publish after the subscriber got its OK, and check that it gets the message. An older message
 * with the text "early", which was published before the OK, may arrive first. */
static void publish_to(struct nodes *self, int publisher, const char *topic,
                       struct rg_subscription **subscription)
{
    struct rg_es_delivery delivery = {0};
    publish(self, publisher, topic, "after the ok");
    int result = rg_subscription_next(*subscription, LONG_MS, &delivery);
    if (result == 0 && delivery.payload.size == strlen("early")) {
        result = rg_subscription_next(*subscription, LONG_MS, &delivery);
    }
    ck_assert_msg(result == 0, "%s from node %d: %s", topic, publisher + 1, err_name(result));
    ck_assert_uint_eq(delivery.payload.size, strlen("after the ok"));
    rg_subscription_close(subscription);
}

/* Publish, subscribe, and publish again. So the publisher's node already knows the topic, but not
 * yet this subscriber. */
static void subscribe_and_publish(struct nodes *self, int subscriber, int publisher,
                                  const char *topic)
{
    publish(self, publisher, topic, "early");
    ck_assert_int_eq(rg_es_flush(self->clients[publisher], LONG_MS), 0);
    struct rg_subscription *subscription = subscribe(self, subscriber, topic, NULL);
    publish_to(self, publisher, topic, &subscription);
}

/* Counts the messages with each number. */
struct listener {
    uint8_t seen[STORM_ROUNDS];
};

static void listener_note(void *ud, struct rg_subscription *subscription,
                          const struct rg_es_delivery *delivery)
{
    struct listener *self = ud;
    unsigned number = 0;
    (void) subscription;
    ck_assert_int_eq(sscanf((const char *) delivery->topic.data, "storm.%u", &number), 1);
    ck_assert_uint_lt(number, STORM_ROUNDS);
    if (delivery->payload.size != strlen("early")) {
        ck_assert_msg(self->seen[number]++ == 0, "message %u came twice", number);
    }
}

/* Kill a routerd, or the frontd of a node that neither publishes nor subscribes. */
static void storm_kill(struct nodes *nodes, struct prng *prng, int bystander)
{
    bool is_frontd = prng_below(prng, 3) == 0;
    int index = is_frontd ? bystander : (int) prng_below(prng, 3);
    cluster_kill(&nodes->cluster, index, is_frontd ? "frontd-0" : "routerd-0");
}

static void storm_round(struct nodes *nodes, struct prng *prng, unsigned number)
{
    int subscriber = (int) prng_below(prng, 3);
    int publisher = (subscriber + 1 + (int) prng_below(prng, 2)) % 3;
    int bystander = 3 - subscriber - publisher;
    char topic[32];
    (void) snprintf(topic, sizeof(topic), "storm.%u", number);
    /* from now on, the publisher's node knows the topic */
    publish(nodes, publisher, topic, "early");
    ck_assert_int_eq(rg_es_flush(nodes->clients[publisher], LONG_MS), 0);
    if (number % 8 == 3) {
        storm_kill(nodes, prng, bystander);
    }
    struct rg_subscription *subscription = subscribe(nodes, subscriber, topic, NULL);
    if (number % 8 == 7) {
        storm_kill(nodes, prng, bystander);
    }
    publish_to(nodes, publisher, topic, &subscription);
}

TEST_WITHIN(nothing_is_missed_or_comes_twice_while_daemons_of_three_nodes_are_killed, 180)
{
    static struct listener listeners[3];
    struct nodes nodes;
    struct prng prng;
    prng_init(&prng, 1);
    nodes_open(&nodes, 3);
    for (int i = 0; i < 3; i++) {
        const char *matcher = "storm.*";
        struct rg_subscription *subscription = NULL;
        struct rg_subscribe_options options = {.matchers = &matcher,
                                               .matcher_count = 1,
                                               .on_message = listener_note,
                                               .ud = &listeners[i]};
        ck_assert_int_eq(rg_subscribe(nodes.clients[i], &options, &subscription), 0);
    }
    for (unsigned number = 0; number < STORM_ROUNDS; number++) {
        storm_round(&nodes, &prng, number);
    }
    nodes_close(&nodes);
}

TEST_WITHIN(a_subscriber_misses_nothing_after_the_ok_when_frontds_were_killed, 180)
{
    struct nodes nodes;
    nodes_open(&nodes, 2);
    for (int i = 0; i < 2; i++) {
        cluster_kill(&nodes.cluster, i, "frontd-0");
        for (int round = 0; round < 4; round++) {
            char topic[32];
            (void) snprintf(topic, sizeof(topic), "kill.%d.%d", i, round);
            subscribe_and_publish(&nodes, round % 2, 1 - round % 2, topic);
        }
    }
    nodes_close(&nodes);
}

TEST_WITHIN(a_subscriber_misses_nothing_after_the_ok_while_routerds_are_away, 180)
{
    struct nodes nodes;
    nodes_open(&nodes, 2);
    for (int round = 0; round < 2; round++) {
        char topic[32];
        int publisher = round;
        pid_t routerd = cluster_pid(&nodes.cluster, publisher, "routerd-0");
        (void) snprintf(topic, sizeof(topic), "away.%d", round);
        ck_assert_uint_eq(matched(&nodes, publisher, topic), 0);
        ck_assert_int_eq(kill(routerd, SIGKILL), 0);
        subscribe_and_publish(&nodes, 1 - publisher, publisher, topic);
        ck_assert(WAIT_FOR(CLUSTER_CTL(&nodes.cluster, publisher, "status") == 0, LONG));
    }
    nodes_close(&nodes);
}

static bool is_elsewhere(struct rg_client *client, const char *before)
{
    const char *now = rg_server_address(client);
    return now[0] != '\0' && strcmp(now, before) != 0;
}

TEST_WITHIN(a_removed_node_gets_nothing_more_and_the_others_continue, 120)
{
    struct nodes nodes;
    nodes_open(&nodes, 3);
    struct rg_subscription *moving = subscribe(&nodes, 2, "topic", NULL);
    char before[100];
    (void) snprintf(before, sizeof(before), "%s", rg_server_address(nodes.clients[2]));
    ck_assert_uint_eq(matched(&nodes, 0, "topic"), 1);
    ck_assert_int_eq(CLUSTER_CTL(&nodes.cluster, 0, "node", "remove", "3"), 0);
    /* Its subscriber goes to another node, and must count only there. */
    ck_assert(WAIT_FOR(is_elsewhere(nodes.clients[2], before), LONG));
    for (int i = 0; i < 2; i++) {
        ck_assert(WAIT_FOR(matched(&nodes, i, "topic") == 1, LONG));
    }
    rg_subscription_close(&moving);
    for (int i = 0; i < 2; i++) {
        ck_assert(WAIT_FOR(matched(&nodes, i, "topic") == 0, LONG));
        subscribe_and_publish(&nodes, i, 1 - i, "others");
    }
    nodes_close(&nodes);
}

/* After a restart, the daemons of a node know nothing about the other nodes. */
TEST_WITHIN(a_node_that_was_restarted_knows_the_subscribers_of_others_from_the_first_message, 120)
{
    struct nodes nodes;
    nodes_open(&nodes, 2);
    struct rg_subscription *subscription = subscribe(&nodes, 0, "restarted.*", NULL);
    for (int round = 0; round < 2; round++) {
        char topic[32];
        (void) snprintf(topic, sizeof(topic), "restarted.%d", round);
        rg_close(&nodes.clients[1]);
        cluster_down(&nodes.cluster, 1);
        ck_assert_int_eq(cluster_up(&nodes.cluster, 1, NULL), 0);
        ck_assert_int_eq(rg_connect(nodes.cluster.addresses[1], NULL, &nodes.clients[1]), 0);
        publish(&nodes, 1, topic, topic);
        expect(subscription, topic);
    }
    rg_subscription_close(&subscription);
    nodes_close(&nodes);
}

static void note_missed(void *ud, struct rg_subscription *subscription,
                        const struct rg_es_event *event)
{
    (void) subscription;
    if (event->type == RG_ES_MISSED) {
        (void) __atomic_add_fetch((int *) ud, strstr(event->detail, "node 2") != NULL ? 1 : 100,
                                  __ATOMIC_RELAXED);
    }
}

/* If the routerd of a node hangs, the other nodes treat this node as cut off: they confirm new
 * subscriptions without waiting for it. So the routes in the frontd of this node may lack these
 * subscriptions. The frontd must not use them until the routerd continues. */
TEST_WITHIN(subscribers_are_told_when_another_node_is_cut_off_and_when_it_is_back, 120)
{
    struct nodes nodes;
    int told = 0;
    struct rg_subscription *subscription = NULL;
    struct rg_subscribe_options options = {.on_event = note_missed, .ud = &told};
    nodes_open(&nodes, 2);
    ck_assert_int_eq(rg_subscribe(nodes.clients[0], &options, &subscription), 0);
    publish(&nodes, 1, "topic", "early");
    expect(subscription, "early");
    pid_t routerd = cluster_pid(&nodes.cluster, 1, "routerd-0");
    ck_assert_int_eq(kill(routerd, SIGSTOP), 0);
    ck_assert(WAIT_FOR(__atomic_load_n(&told, __ATOMIC_RELAXED) == 1, LONG));
    struct rg_subscription *late = subscribe(&nodes, 0, "topic", NULL);
    publish(&nodes, 1, "topic", "after the ok");
    ck_assert_int_eq(rg_es_flush(nodes.clients[1], 500), RG_ERR_TIMEOUT); /* it is not routed yet */
    ck_assert_int_eq(kill(routerd, SIGCONT), 0);
    expect(late, "after the ok");
    expect(subscription, "after the ok");
    ck_assert(WAIT_FOR(__atomic_load_n(&told, __ATOMIC_RELAXED) >= 2, LONG));
    /* If it is relayed, the session between the frontds has ended, too. That is told as well. */
    ck_assert_int_le(__atomic_load_n(&told, __ATOMIC_RELAXED),
                     getenv("RAILGUN_FRONTD_MESH_RELAY_ALL") != NULL ? 3 : 2);
    publish(&nodes, 1, "topic", "after the event");
    expect(subscription, "after the event");
    rg_subscription_close(&late);
    rg_subscription_close(&subscription);
    nodes_close(&nodes);
}

TEST_WITHIN(nodes_with_several_frontds_and_routerds_know_all_subscribers, 180)
{
    struct nodes nodes;
    nodes_open(&nodes, 2);
    for (int i = 0; i < 2; i++) {
        ck_assert_int_eq(
            CLUSTER_CTL(&nodes.cluster, i, "up", "--detach", "--frontd", "2", "--routerd", "2"), 0);
        /* fails the test if frontd-1 does not run */
        (void) cluster_pid(&nodes.cluster, i, "frontd-1");
        (void) cluster_pid(&nodes.cluster, i, "routerd-1");
    }
    for (int round = 0; round < 40; round++) {
        char topic[32];
        (void) snprintf(topic, sizeof(topic), "scaled.%d", round);
        /* the next client may be connected to the other frontd */
        rg_close(&nodes.clients[round % 2]);
        ck_assert_int_eq(
            rg_connect(nodes.cluster.addresses[round % 2], NULL, &nodes.clients[round % 2]), 0);
        subscribe_and_publish(&nodes, round % 2, 1 - round % 2, topic);
    }
    nodes_close(&nodes);
}

static struct rg_subscription *join(struct nodes *self, int index,
                                    struct rg_subscribe_options options)
{
    struct rg_subscription *member = NULL;
    options.matchers = (const char *const[]){"work"};
    options.matcher_count = 1;
    options.group = "workers";
    ck_assert_int_eq(rg_subscribe(self->clients[index], &options, &member), 0);
    return member;
}

static void check_group(struct nodes *nodes)
{
    struct rg_subscription *far = subscribe(nodes, 0, "work", "workers");
    publish(nodes, 1, "work", "to the only member");
    expect(far, "to the only member");
    struct rg_subscription *near =
        join(nodes, 1, (struct rg_subscribe_options){.policy = RG_PREFER_NEAR});
    for (int i = 0; i < 10; i++) {
        ck_assert_uint_eq(matched(nodes, 1, "work"), 1);
        expect(near, "");
    }
    rg_subscription_close(&near);
    publish(nodes, 1, "work", "last");
    expect(far, "last"); /* no earlier message arrives */
    rg_subscription_close(&far);
}

TEST_WITHIN(a_group_gives_each_message_to_one_member_and_can_prefer_the_same_node, 120)
{
    struct nodes nodes;
    nodes_open(&nodes, 3);
    check_group(&nodes);
    nodes_close(&nodes);
}

static void answer(void *ud, struct rg_subscription *subscription,
                   const struct rg_es_delivery *delivery)
{
    (void) subscription;
    (void) rg_reply(ud, delivery->reply_to, delivery->payload.data, delivery->payload.size);
}

/* Add what three members have got to their shares. Returns the sum of these. */
static unsigned collect(struct rg_subscription *members[3], unsigned shares[3])
{
    struct rg_es_delivery delivery;
    for (int i = 0; i < 3; i++) {
        while (rg_subscription_next(members[i], 0, &delivery) == 0) {
            shares[i]++;
        }
    }
    return shares[0] + shares[1] + shares[2];
}

TEST_WITHIN(members_on_all_nodes_share_the_messages_and_take_over_from_a_full_one, 120)
{
    struct nodes nodes;
    struct rg_subscription *members[3];
    unsigned shares[3] = {0};
    nodes_open(&nodes, 3);
    for (int i = 0; i < 3; i++) {
        members[i] =
            join(&nodes, i, (struct rg_subscribe_options){.credit_messages = i == 2 ? 5 : 0});
    }
    for (int i = 0; i < 3000; i++) {
        publish(&nodes, 0, "work", "job");
    }
    ck_assert(WAIT_FOR(collect(members, shares) == 3000, LONG));
    ck_assert_uint_gt(shares[0], 750);
    ck_assert_uint_gt(shares[1], 750);
    ck_assert_uint_eq(shares[2], 5);
    for (int i = 0; i < 3; i++) {
        rg_subscription_close(&members[i]);
    }
    nodes_close(&nodes);
}

static void *ask_for_work(void *client)
{
    void *reply = NULL;
    ck_assert_int_eq(rg_request(client, "work", "job", 3, LONG_MS, &reply, NULL), 0);
    rg_free(reply);
    return NULL;
}

static bool has_sent_one(struct nodes *self, int index)
{
    return CLUSTER_CTL(&self->cluster, index, "es", "info") == 0 &&
           cluster_said(&self->cluster, "\"requests\": 1");
}

TEST_WITHIN(requests_avoid_a_busy_responder_and_move_to_another_node_when_it_leaves, 120)
{
    struct nodes nodes;
    pthread_t thread;
    nodes_open(&nodes, 3);
    struct rg_subscription *busy = join(&nodes, 1, (struct rg_subscribe_options){0});
    ck_assert_int_eq(pthread_create(&thread, NULL, ask_for_work, nodes.clients[0]), 0);
    ck_assert(WAIT_FOR(has_sent_one(&nodes, 0), LONG));
    struct rg_subscription *idle = join(
        &nodes, 2, (struct rg_subscribe_options){.on_message = answer, .ud = nodes.clients[2]});
    for (int i = 0; i < 30; i++) {
        (void) ask_for_work(nodes.clients[0]);
    }
    rg_subscription_close(&busy);
    ck_assert_int_eq(pthread_join(thread, NULL), 0);
    rg_subscription_close(&idle);
    nodes_close(&nodes);
}

TEST_WITHIN(nodes_that_advertise_loopback_listen_only_there, 120)
{
    struct nodes nodes;
    ck_assert_int_eq(setenv("RAILGUN_RAFTD_CLUSTER_ADVERTISE", "127.0.0.1", 1), 0);
    nodes_open(&nodes, 2);
    for (int i = 0; i < 2; i++) {
        const char *port = nodes.cluster.ports[i];
        ck_assert_int_eq(
            cluster_shell(&nodes.cluster, i,
                          "ss -Hltn sport ge %s and sport le $((%s + 99)) | "
                          "awk '$4 !~ /^127.0.0.1:/ { open++ } END { exit open || NR < 4 }'",
                          port, port),
            0);
    }
    nodes_close(&nodes);
}

static void check_requests(struct nodes *nodes)
{
    for (int i = 0; i < 2; i++) {
        const char *topic = i == 0 ? "ask.0" : "ask.1";
        struct rg_subscription *responder = NULL;
        struct rg_subscribe_options options = {
            .matchers = &topic, .matcher_count = 1, .on_message = answer, .ud = nodes->clients[i]};
        ck_assert_int_eq(rg_subscribe(nodes->clients[i], &options, &responder), 0);
        for (int k = 0; k < 20; k++) {
            void *reply = NULL;
            size_t size = 0;
            int result =
                rg_request(nodes->clients[1 - i], topic, "hello", 5, LONG_MS, &reply, &size);
            ck_assert_msg(result == 0, "%s: %s", topic, err_name(result));
            ck_assert_str_eq(reply, "hello");
            rg_free(reply);
        }
        rg_subscription_close(&responder);
    }
    void *reply = NULL;
    size_t size = 0;
    ck_assert_int_eq(rg_request(nodes->clients[0], "ask.1", "x", 1, LONG_MS, &reply, &size),
                     RG_ERR_NO_RESPONDERS);
}

TEST_WITHIN(a_request_is_answered_on_another_node, 120)
{
    struct nodes nodes;
    nodes_open(&nodes, 2);
    check_requests(&nodes);
    nodes_close(&nodes);
}

/* A request and its end. */
struct question {
    struct rg_client *client;
    int result;
    bool is_over;
};

static void question_over(void *ud, int result, bool more, const struct rg_es_delivery *reply)
{
    struct question *self = ud;
    (void) reply;
    ck_assert(!more);
    self->result = result;
    __atomic_store_n(&self->is_over, true, __ATOMIC_RELEASE);
}

static void question_ask(struct question *self, const char *response)
{
    struct rg_es_message message = {.topic = "ask"};
    struct rg_request_options options = {.timeout_ms = LONG_MS, .response = response};
    ck_assert_int_eq(rg_request_async(self->client, &message, &options, question_over, self, NULL),
                     0);
}

static bool question_is_over(const struct question *self)
{
    return __atomic_load_n(&self->is_over, __ATOMIC_ACQUIRE);
}

static void check_names(struct nodes *nodes)
{
    struct rg_es_delivery delivery;
    struct rg_subscription *responder = subscribe(nodes, 1, "ask", NULL);
    struct question first = {.client = nodes->clients[0]};
    struct question second = {.client = nodes->clients[1]};
    question_ask(&first, "the-name");
    ck_assert_int_eq(rg_subscription_next(responder, LONG_MS, &delivery), 0);
    question_ask(&second, "the-name");
    ck_assert(WAIT_FOR(question_is_over(&second), LONG));
    ck_assert_int_eq(second.result, RG_ERR_RS_IN_USE);
    ck_assert(!question_is_over(&first));
    struct rg_es_message reply = {.payload = {"yes", 3}};
    struct rg_bytes name = {"the-name", strlen("the-name")};
    ck_assert_int_eq(rg_reply_message(nodes->clients[1], name, &reply), 0);
    ck_assert(WAIT_FOR(question_is_over(&first), LONG));
    ck_assert_int_eq(first.result, 0);
    rg_subscription_close(&responder);
}

TEST_WITHIN(the_name_of_a_response_stream_belongs_to_one_request_in_the_cluster, 120)
{
    struct nodes nodes;
    nodes_open(&nodes, 2);
    check_names(&nodes);
    nodes_close(&nodes);
}

/* The short form. docs/internals/mesh.md says how to run all tests of this file relayed. */
TEST_WITHIN(topics_groups_and_requests_work_when_all_sessions_are_relayed, 180)
{
    struct nodes nodes;
    ck_assert_int_eq(setenv("RAILGUN_FRONTD_MESH_RELAY_ALL", "true", 1), 0);
    nodes_open(&nodes, 3);
    ck_assert_int_eq(cluster_shell(&nodes.cluster, 0,
                                   "curl -s http://$(cat $D/run/frontd-0.http)/metrics | "
                                   "grep '^railgun_mesh_relayed{'"),
                     0);
    for (int i = 0; i < 3; i++) {
        subscribe_and_publish(&nodes, i, (i + 1) % 3, "news");
    }
    check_group(&nodes);
    check_requests(&nodes);
    check_names(&nodes);
    cluster_kill(&nodes.cluster, 1, "routerd-0");
    wait_for_sessions(&nodes);
    subscribe_and_publish(&nodes, 1, 0, "later");
    nodes_close(&nodes);
}
